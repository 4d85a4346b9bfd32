//! Checks that the documentation shows only code that is compiled.

use quorumscope_testing::guides::assert_blocks_come_from;

const TUTORIAL: &str = include_str!("../../docs/tutorials/state-machine.md");

#[test]
fn library_guide_matches_the_example() {
    let guide = include_str!("../../docs/tutorials/library.md");
    assert_blocks_come_from(include_str!("../../core/examples/own_io/node.rs"), guide, "rust");
}

#[test]
fn state_machine_guides_show_only_compiled_code() {
    let bank_example = include_str!("../../node/examples/bank.rs");
    assert!(bank_example.lines().count() <= 40, "the example must stay short");
    let readme = include_str!("../../node/README.md");
    assert!(readme.contains(bank_example), "copy node/examples/bank.rs into node/README.md");
    assert_blocks_come_from(bank_example, readme, "rust");
    assert!(TUTORIAL.contains(bank_example), "copy node/examples/bank.rs into the tutorial");
    // The tutorial's other blocks are doctests.
    assert_blocks_come_from(include_str!("../../node/src/node/tests/tutorial.rs"), TUTORIAL, "rust,ignore");
    let upgrade_guide = include_str!("../../docs/how-to/upgrade-a-state-machine.md");
    let upgrade_tests = concat!(
        include_str!("../../node/src/node/tests/upgrade/queue.rs"),
        include_str!("../../node/src/node/tests/upgrade/recipes.rs"),
    );
    assert_blocks_come_from(upgrade_tests, upgrade_guide, "rust");
}

/// rustdoc shows the tutorial too, and cannot resolve relative links. The site makes these links local again.
#[test]
fn tutorial_links_work_in_rustdoc() {
    for link in TUTORIAL.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
        let repository = env!("CARGO_PKG_REPOSITORY");
        assert!(link.starts_with("https://") || link.starts_with('#'), "write {link} as {repository}/blob/main/PATH");
    }
}
