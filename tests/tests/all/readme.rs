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

#[test]
fn state_machine_guides_show_only_compiled_code() {
    let unindented = |code: &str| code.lines().map(str::trim_start).collect::<Vec<_>>().join("\n");
    let bank = include_str!("../../../node/examples/bank.rs");
    assert!(bank.lines().count() <= 40, "the example must stay short");
    let compiled = unindented(bank) + &unindented(include_str!("../../../node/src/node/tests/tutorial.rs"));
    for guide in [
        include_str!("../../../README.md"),
        include_str!("../../../node/README.md"),
        include_str!("../../../docs/tutorials/state-machine.md"),
    ] {
        assert!(guide.contains(bank), "copy node/examples/bank.rs into the READMEs and the tutorial");
        for block in guide.split("```rust\n").skip(1).filter_map(|rest| rest.split("```").next()) {
            assert!(compiled.contains(&unindented(block)), "no example or test contains this code:\n{block}");
        }
    }
}
