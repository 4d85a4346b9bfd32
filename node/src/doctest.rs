//! Setup code shared by the documentation examples of methods.

/// Expands to the hidden first lines of an example. They import the crate, and define the `Counter` of its front page.
macro_rules! counter {
    () => {
        concat!(
            "# use quorumscope_node::*;\n",
            "# #[derive(Default, serde::Serialize, serde::Deserialize)]\n",
            "# struct Counter(u64);\n",
            "# impl StateMachine for Counter {\n",
            "#     type Command = u64;\n",
            "#     type Output = u64;\n",
            "#     fn apply(&mut self, step: u64, _: &Context) -> u64 { self.0 += step; self.0 }\n",
            "# }",
        )
    };
}
