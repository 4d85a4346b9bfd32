//! The rules that the list of switches shows first. `quorumscope_core::rules` describes every rule.

use quorumscope_core::rules::Rule;
use quorumscope_lab::scenario::ProtocolName;

/// The rules on which the papers' arguments rest, in the order in which the papers introduce them.
const MAIN_RULES: [Rule; 24] = [
    Rule::MajorityQuorum,
    Rule::OneVotePerTerm,
    Rule::RandomizedTimeout,
    Rule::ConsistencyCheck,
    Rule::UpToDateCheck,
    Rule::CommitOwnTermOnly,
    Rule::PaxosHighestBallotWins,
    Rule::PaxosCountOneBallot,
    Rule::PaxosRandomBackOff,
    Rule::PaxosPersistPromise,
    Rule::PaxosPersistAccepted,
    Rule::PbftQuorum,
    Rule::PbftOneDigestPerSlot,
    Rule::PbftCommitAfterPrepared,
    Rule::PbftViewChangeKeepsPrepared,
    Rule::PbftTimerGrows,
    Rule::HotStuffQuorum,
    Rule::HotStuffVoteOncePerView,
    Rule::HotStuffSafeNode,
    Rule::HotStuffConsecutiveViews,
    Rule::HybridQuorum,
    Rule::HybridTwoRounds,
    Rule::HybridVoteShowsCertificate,
    Rule::HybridStopEndsAcks,
];

/// The main rules of `protocol`, which the list shows first. The hybrid also has PBFT's rules, but lists only its own.
pub fn main_rules(protocol: ProtocolName) -> impl Iterator<Item = Rule> {
    MAIN_RULES.into_iter().filter(move |rule| ProtocolName::best_for_rule(*rule) == protocol)
}

#[cfg(test)]
mod tests {
    use quorumscope_core::rules::Topic;

    use super::*;

    #[test]
    fn each_protocol_has_a_few_main_rules() {
        for protocol in ProtocolName::ALL {
            assert!((4..=6).contains(&main_rules(protocol).count()), "{}", protocol.name());
        }
        for rule in crate::rules::search::MAIN_SAFETY_RULES {
            assert!(MAIN_RULES.contains(&rule), "{}", rule.name());
        }
    }

    #[test]
    fn catalogue_lists_each_rule_once_matching_docs() {
        for rule in Rule::ALL {
            let descriptions = Topic::all().flat_map(|topic| topic.rules);
            assert_eq!(descriptions.filter(|description| description.rule == rule).count(), 1, "{}", rule.name());

            // The page prints a rule's doc comment as plain text.
            let sentence = rule.description().sentence;
            assert!(!sentence.starts_with(' ') && sentence.ends_with('.'), "{sentence}");
            assert!(!sentence.contains(['`', '[', '*']), "{sentence}");
        }
        let documentation = include_str!("../../../docs/reference/rules.md");
        assert!(documentation.contains(&format!("each of the {} rules", Rule::ALL.len())));
    }
}
