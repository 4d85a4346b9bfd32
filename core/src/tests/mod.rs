//! Tests that need several protocols, or a protocol and the wire format.

mod checkpoints;
mod epochs;
mod held_messages;
mod timing;

use crate::protocols::raft::{AllOn, Config, Profile};
use crate::rules::{Rule, RuleKind};
use crate::types::NodeId;
use crate::wire::MAX_FRAME_BYTES;

/// An upper bound on the encoded size of an entry without its payload.
const ENTRY_OVERHEAD_BYTES: u32 = 100;

#[test]
fn profiles_are_valid_and_appends_fit_frame() {
    for profile in Profile::ALL {
        let config = Config::of(profile, vec![NodeId(1)], AllOn);
        assert_eq!(config.validate(), Ok(()), "{}", profile.name());
        let max_payload_bytes = config.max_bytes_per_append.max(config.max_entry_bytes);
        let max_frame_bytes = config.max_entries_per_append * ENTRY_OVERHEAD_BYTES + max_payload_bytes;
        assert!(max_frame_bytes as usize <= MAX_FRAME_BYTES, "{}", profile.name());
    }
}

#[test]
fn every_hotstuff_rule_has_a_test() {
    let hotstuff_rules = Rule::ALL.into_iter().filter(|rule| rule.name().starts_with("hotstuff."));
    let (liveness_rules, safety_rules): (Vec<_>, Vec<_>) =
        hotstuff_rules.partition(|rule| rule.kind() == RuleKind::Liveness);
    assert_eq!((safety_rules.len(), liveness_rules.len()), (9, 5));
    let test_sources = [include_str!("../../hotstuff/src/tests/paper.rs"), include_str!("timing.rs")].concat();
    for rule in safety_rules.iter().chain(&liveness_rules) {
        assert!(test_sources.contains(&format!("Rule::{rule:?}")), "{rule:?}");
    }
}
