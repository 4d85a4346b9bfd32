//! The names that a scenario may use with each protocol.
//!
//! Roles, properties, counters and message kinds depend on the protocol. An expectation with another protocol's names
//! would be vacuous or could never hold. An error lists the valid names. Roles have their customary names in each
//! protocol.

use quorumscope_core::record::Role;
use quorumscope_core::rules::Rule;

use super::document::ProtocolName;
use super::error::{ScenarioError, ScenarioErrorKind};
use super::properties;
use crate::adversary::Attack;
use crate::check::property;
use crate::sim::Coverage;

/// Finds a word in a protocol's vocabulary. The error lists the vocabulary, or names the nearest word.
fn find_word(
    protocol: ProtocolName,
    noun: &str,
    word: &str,
    words_of: fn(ProtocolName) -> Vec<&'static str>,
) -> Result<usize, ScenarioError> {
    let valid_words = words_of(protocol);
    if let Some(index) = valid_words.iter().position(|known| *known == word) {
        return Ok(index);
    }
    let belongs_to_other_protocol = ProtocolName::ALL.into_iter().any(|other| words_of(other).contains(&word));
    if belongs_to_other_protocol {
        return Err(unsupported_name(protocol, noun, word, &valid_words));
    }
    Err(ScenarioError::unknown_name(noun, word, &valid_words))
}

pub(super) fn parse_role(protocol: ProtocolName, word: &str) -> Result<Role, ScenarioError> {
    let index = find_word(protocol, "role", word, role_names)?;
    let (_, role) = protocol.spec().roles[index];
    Ok(role)
}

fn role_names(protocol: ProtocolName) -> Vec<&'static str> {
    protocol.spec().roles.iter().map(|(name, _)| *name).collect()
}

pub(super) fn check_counter(protocol: ProtocolName, word: &str) -> Result<(), ScenarioError> {
    let counters = |protocol| Coverage::NAMES.iter().copied().filter(|name| has_counter(protocol, name)).collect();
    find_word(protocol, "counter", word, counters).map(drop)
}

pub(super) fn check_message_kind(protocol: ProtocolName, word: &str) -> Result<(), ScenarioError> {
    find_word(protocol, "message kind", word, ProtocolName::message_kinds).map(drop)
}

pub(super) fn check_attack(protocol: ProtocolName, word: &str) -> Result<(), ScenarioError> {
    let (name, _) = Attack::split_delay(word)?;
    find_word(protocol, "attack", name, |protocol| Attack::applicable_to(protocol).map(Attack::name).collect())
        .map(drop)
}

/// The protocol with this name. The error suggests valid names.
pub fn protocol(word: &str) -> Result<ProtocolName, ScenarioError> {
    let known = ProtocolName::ALL.map(ProtocolName::name);
    match ProtocolName::named(word) {
        Some(protocol) => Ok(protocol),
        None => Err(ScenarioError::unknown_name("protocol", word, &known)),
    }
}

/// The rule with this name. The error suggests the nearest name.
pub fn rule(word: &str) -> Result<Rule, ScenarioError> {
    Rule::named(word).ok_or_else(|| ScenarioError::unknown_name("rule", word, &Rule::ALL.map(Rule::name)))
}

/// Looks up a property of `protocol` by name.
///
/// # Errors
/// If the protocol has no such property, the error suggests the nearest name or lists the valid ones.
pub fn property(protocol: ProtocolName, word: &str) -> Result<&'static str, ScenarioError> {
    let property = properties::named(word);
    if let Some(property) = property
        && has_property(protocol, property)
    {
        return Ok(property);
    }

    let slugs: Vec<String> = properties_of(protocol).collect();
    let mut expected: Vec<&str> = slugs.iter().map(String::as_str).collect();
    match property {
        Some(property) => Err(unsupported_name(protocol, "property", &properties::slug(property), &expected)),
        None => {
            expected.push(properties::ANY);
            Err(ScenarioError::unknown_name("property", word, &expected))
        }
    }
}

/// The properties that are checked for this protocol, spelled as in scenario files.
pub fn properties_of(protocol: ProtocolName) -> impl Iterator<Item = String> {
    properties::all().filter(move |property| has_property(protocol, property)).map(properties::slug)
}

/// The error for a name that only other protocols have.
fn unsupported_name(protocol: ProtocolName, noun: &str, word: &str, expected: &[&str]) -> ScenarioError {
    let message = format!("{} has no {noun} \"{word}\"; expected one of: {}", protocol.name(), expected.join(", "));
    ScenarioError::new(message).with_kind(ScenarioErrorKind::unknown_name(word, expected))
}

/// Whether a property applies to this protocol. That includes its own properties, those checked at the end of every
/// run, and the simulator's contracts.
fn has_property(protocol: ProtocolName, name: &str) -> bool {
    if name == property::LATENCY_UNDER_LOAD {
        return protocol.is_bft();
    }
    let is_protocol_specific =
        ProtocolName::ALL.into_iter().any(|protocol| property::checked_in(protocol).contains(&name));
    property::checked_in(protocol).contains(&name) || !is_protocol_specific
}

/// The counters that all Byzantine protocols share.
const BYZANTINE_COUNTERS: &[&str] = &[
    "evidence found",
    "evidence heard",
    "evidence unfounded",
    "convictions applied",
    "batches proposed",
    "batches of several requests",
    "checkpoints stable",
    "forged signatures refused",
    "results believed by equal replies",
    "liars",
    "lies of clients",
    "changes of voters",
    "epochs begun without the state",
    "voters retired",
];

/// Whether a run of this protocol can increment `counter`.
fn has_counter(protocol: ProtocolName, counter: &str) -> bool {
    if let Some(attack) = Attack::ALL.into_iter().find(|attack| attack.counter_name() == counter) {
        return attack.applies_to(protocol);
    }
    if BYZANTINE_COUNTERS.contains(&counter) {
        return protocol.is_bft();
    }
    // A counter that no protocol lists is common to all.
    let is_listed_by = |protocol: ProtocolName| protocol.spec().counters.contains(&counter);
    is_listed_by(protocol) || !ProtocolName::ALL.into_iter().any(is_listed_by)
}

#[cfg(test)]
mod tests {
    use quorumscope_core::record::Body;
    use quorumscope_core::types::Time;

    use super::*;
    use crate::explore::explore;
    use crate::scenario::profile::{Profile, SHORTEST_RUN, generate};
    use crate::scenario::{Run, is_kind};
    use crate::state::Content;

    /// A protocol must list every counter that its runs increment.
    #[test]
    #[ignore = "slow without optimisation"]
    fn runs_increment_only_declared_counters() {
        for protocol in ProtocolName::ALL {
            let profile = if protocol.is_bft() { Profile::Byzantine } else { Profile::Heavy };
            let mut total_coverage = Coverage::default();
            for seed in crate::sweep::long::seeds(0..6) {
                let scenario = generate(protocol, 5, seed, &profile.plan(), SHORTEST_RUN, &[]);
                total_coverage.add(&explore(&scenario).expect("valid scenario").coverage);
            }
            let undeclared =
                total_coverage.iter().filter(|(counter, count)| *count > 0 && !has_counter(protocol, counter));
            assert_eq!(undeclared.collect::<Vec<_>>(), [], "{}", protocol.name());
        }
    }

    /// A scenario cannot hold or wait for a message that matches none of its protocol's kinds.
    #[test]
    #[ignore = "slow without optimisation"]
    fn every_message_matches_a_declared_kind() {
        for protocol in ProtocolName::ALL {
            let profile = if protocol.is_bft() { Profile::Byzantine } else { Profile::Heavy };
            let mut run =
                Run::new(&generate(protocol, 4, 1, &profile.plan(), SHORTEST_RUN, &[])).expect("valid scenario");
            run.run_until(Time(10_000_000));
            for record in run.take_records() {
                let Body::Sent { message, .. } = record.body else { continue };
                let content = Content::Peer(message);
                let mut matching_kinds =
                    ProtocolName::all_message_kinds().into_iter().filter(|kind| is_kind(kind, &content)).peekable();
                assert!(matching_kinds.peek().is_some(), "{content:?}");
                let foreign_kind = matching_kinds.find(|kind| !protocol.message_kinds().contains(kind));
                assert_eq!(foreign_kind, None, "{}", protocol.name());
            }
        }
    }

    #[test]
    fn required_counters_and_properties_belong_to_protocol() {
        for protocol in ProtocolName::ALL {
            for profile in Profile::ALL.into_iter().filter(|profile| protocol.is_bft() || !profile.is_byzantine()) {
                let required_counters = profile.required_counters(protocol);
                assert!(
                    required_counters.iter().all(|counter| accepts_counter(protocol, counter)),
                    "{}",
                    protocol.name()
                );
            }
            assert!(property::checked_in(protocol).iter().all(|name| has_property(protocol, name)));
            assert!(has_property(protocol, property::LIVENESS) && has_property(protocol, property::LINEARIZABILITY));
        }
        assert!(!has_property(ProtocolName::Pbft, property::ELECTION_SAFETY));
        assert!(!has_property(ProtocolName::Raft, property::AGREEMENT));
    }

    /// The writer uses the generic name of each role, so every protocol must accept that name.
    #[test]
    fn role_names_round_trip() {
        for protocol in ProtocolName::ALL {
            for (_, expected) in protocol.spec().roles {
                assert_eq!(parse_role(protocol, expected.name()), Ok(*expected));
            }
        }
    }

    fn accepts_counter(protocol: ProtocolName, word: &str) -> bool {
        check_counter(protocol, word).is_ok()
    }

    /// If a name in [`has_counter`] went stale, its counter would count as common to all protocols.
    #[test]
    fn no_protocol_has_every_counter() {
        let count = |protocol| Coverage::NAMES.iter().filter(|name| has_counter(protocol, name)).count();
        let specific_counters = ["elections", "views begun", "certificates formed", "switches to PBFT"];
        for (protocol, name) in ProtocolName::ALL.into_iter().zip(specific_counters) {
            assert!(accepts_counter(protocol, name), "{name}");
        }
        assert!(ProtocolName::ALL.into_iter().all(|protocol| count(protocol) < Coverage::NAMES.len()));
    }
}
