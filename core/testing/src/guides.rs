//! Checks that a guide shows only code that is compiled.

/// Asserts that `source` contains each block of `guide` that has this info string, apart from indentation.
pub fn assert_blocks_come_from(source: &str, guide: &str, info_string: &str) {
    let unindent = |code: &str| code.lines().map(str::trim_start).collect::<Vec<_>>().join("\n");
    for block in guide.split(&format!("```{info_string}\n")).skip(1).filter_map(|rest| rest.split("```").next()) {
        assert!(unindent(source).contains(&unindent(block)), "no example or test contains this code:\n{block}");
    }
}
