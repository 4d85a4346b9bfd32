//! Tests that the scenario reference matches the parser.
//!
//! The tests run the examples in `docs/reference/scenarios.md` and check that it lists every keyword that the parser
//! accepts. They do not check the prose.

use super::document::Selector;
use super::file::{forms, setup, steps};
use super::{ProtocolName, Run, Scenario, properties};
use crate::adversary::{Attack, ClientAttack};

const REFERENCE: &str = include_str!("../../../../docs/reference/scenarios.md");

/// The header that completes a partial example.
const EXAMPLE_HEADER: &str = "protocol = \"raft\"\nnodes = 5\nseed = 11\nuntil = \"5s\"\n";

/// The reference's TOML examples, each completed to a scenario.
fn reference_examples() -> Vec<String> {
    let mut examples = Vec::new();
    for text_after_fence in REFERENCE.split("```toml\n").skip(1) {
        let block = text_after_fence.split("```").next().expect("split gives at least one part");
        let header = if block.contains("protocol = ") { "" } else { EXAMPLE_HEADER };
        examples.push(format!("{header}{block}"));
    }
    examples
}

#[test]
fn reference_examples_parse_and_pass() {
    let examples = reference_examples();
    assert!(examples.len() >= 5, "the reference has lost its examples");
    for example in examples {
        let scenario = Scenario::from_toml(&example).unwrap_or_else(|error| panic!("{error:?}\n{example}"));
        let mut run = Run::new(&scenario).unwrap_or_else(|error| panic!("{error:?}\n{example}"));
        run.run_to_end();
        assert!(run.error().is_none(), "{:?}\n{example}", run.error());
        assert!(run.succeeded(), "{:?}\n{example}", run.expectations());
    }
}

#[test]
fn reference_lists_every_keyword() {
    let words = setup::TOP_LEVEL_KEYS
        .into_iter()
        .chain(ProtocolName::ALL.into_iter().flat_map(setup::settings_keys))
        .chain(setup::NETWORK_KEYS)
        .chain(setup::CLIENT_KEYS)
        .chain(steps::step_keys())
        .chain(steps::fact_keys().iter().copied().chain(steps::EXPECTATION_TIME_KEYS))
        .chain(setup::node_keys(ProtocolName::Raft))
        .chain(steps::MESSAGE_TRIGGER_KEYS)
        .chain(["committed", steps::ANY_KIND])
        .chain(Selector::KEYWORDS.map(|(word, _)| word));
    let words = words.chain(Attack::ALL.into_iter().map(Attack::name));
    let words = words.chain(ClientAttack::ALL.map(ClientAttack::name));
    let words = words.chain(ProtocolName::all_message_kinds());
    let roles = ProtocolName::ALL.into_iter().flat_map(|protocol| protocol.spec().roles.iter().map(|(name, _)| *name));
    let words = words.chain(roles).chain([forms::NOBODY]).map(String::from);
    for word in words.chain(properties::all().map(properties::slug)) {
        assert!(REFERENCE.contains(&format!("`{word}`")), "docs/reference/scenarios.md does not say what `{word}` is");
    }
}
