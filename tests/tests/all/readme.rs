//! Checks that the documentation shows the example program unchanged.

/// The program is run by `cargo test`, as an example of the core.
#[test]
fn library_guide_matches_the_example() {
    let program = include_str!("../../../core/examples/three_nodes.rs");
    assert!(program.lines().count() < 80, "the example must stay short");
    let guide = include_str!("../../../docs/tutorials/library.md");
    assert!(
        guide.contains(&format!("```rust\n{program}```")),
        "copy core/examples/three_nodes.rs into docs/tutorials/library.md"
    );
}
