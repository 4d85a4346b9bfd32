//! The bounds of the search.
//!
//! The search visits every state within the bounds. It says nothing about states beyond them.

use quorumscope_core::protocols::raft::{Config, Rule, RuleKind, Switches};
use quorumscope_core::types::NodeId;

/// The largest cluster. States are compared under every permutation of the nodes, and five nodes have 120.
pub(super) const MAX_NODES: usize = 5;

/// The limits of an exhaustive search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The number of nodes, 1 to 5. All are voters.
    pub nodes: u8,
    /// The highest term that an election may start, 1 to 7.
    pub terms: u8,
    /// The maximum number of client commands.
    pub commands: u8,
    /// The maximum number of crashes. A restart follows each.
    pub crashes: u8,
    /// The maximum number of crashes that lose the node's disk. At most `crashes`.
    pub lost_stores: u8,
    /// The capacity of each link in messages, 1 to 4. On a full link, a new message is lost or replaces an older one.
    pub in_flight: u8,
    /// The maximum number of pending writes at a node. A node at the limit waits. With 0, each write completes before
    /// the node's next input, unless the node crashes.
    pub pending: u8,
    /// The maximum number of entries per `AppendEntries`, 1 to 15.
    pub batch: u8,
    /// The disabled rules.
    pub rules_off: Vec<Rule>,
}

impl Default for Bounds {
    /// Bounds that take seconds to explore.
    fn default() -> Self {
        Self {
            nodes: 3,
            terms: 2,
            commands: 1,
            crashes: 0,
            lost_stores: 0,
            in_flight: 1,
            pending: 0,
            batch: 1,
            rules_off: Vec::new(),
        }
    }
}

impl Bounds {
    /// The disabled rules that cannot affect this search. It has no time, membership changes, snapshots, sessions,
    /// reads, leases or transfers, and does not check progress.
    pub fn irrelevant_rules(&self) -> impl Iterator<Item = Rule> + use<> {
        let unmodelled_rules = [
            Rule::ExactlyOnce,
            Rule::EachNumberByItself,
            Rule::NamedByItsOpening,
            Rule::MajorityConfirmsTime,
            Rule::JointConsensus,
            Rule::OneChangeAtATime,
            Rule::ChangeAfterOwnCommit,
            Rule::ConfigurationFollowsLog,
            Rule::SnapshotCarriesSessions,
            Rule::StaleSnapshotIgnored,
            Rule::SnapshotKeepsNewerLog,
            Rule::ReadIndexConfirmsLeadership,
            Rule::ReadWaitsForOwnTermCommit,
            Rule::LeaseFromSend,
            Rule::LeaseDriftBound,
            Rule::LeaseEndsAtTransfer,
            Rule::VoteLease,
            Rule::VotersConfirm,
            Rule::EarlyAnswerIsDurable,
            Rule::EdgeResyncs,
            Rule::FeederSendsCommitted,
        ];
        let is_irrelevant = move |rule: &Rule| rule.kind() == RuleKind::Liveness || unmodelled_rules.contains(rule);
        self.rules_off.clone().into_iter().filter(is_irrelevant)
    }
}

/// The error returned for a bound that is out of range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{name} must be between {min} and {max}, got {actual}")]
pub struct BoundsError {
    /// The name of the bound.
    pub name: &'static str,
    /// The minimum allowed value.
    pub min: u8,
    /// The maximum allowed value.
    pub max: u8,
    /// The requested value.
    pub actual: u8,
}

impl Bounds {
    /// Checks that every bound is in range.
    ///
    /// # Errors
    /// Returns the first bound that is out of range.
    pub fn validate(&self) -> Result<(), BoundsError> {
        let ranges = [
            ("nodes", 1, MAX_NODES as u8, self.nodes),
            ("terms", 1, 7, self.terms),
            ("commands", 0, 15, self.commands),
            ("crashes", 0, 15, self.crashes),
            ("lost-stores", 0, self.crashes, self.lost_stores),
            ("in-flight", 1, 4, self.in_flight),
            ("pending", 0, 15, self.pending),
            ("batch", 1, 15, self.batch),
        ];
        for (name, min, max, actual) in ranges {
            if !(min..=max).contains(&actual) {
                return Err(BoundsError { name, min, max, actual });
            }
        }
        Ok(())
    }

    /// The nodes' settings. Leases, check-quorum, pre-vote and hung disks need time, which the search does not model.
    pub(super) fn raft_config(&self) -> Config<Switches> {
        let voters = (1..=u32::from(self.nodes)).map(NodeId).collect();
        let mut rules = Switches::all_on().without(Rule::LeaderDiskWorks);
        for rule in &self.rules_off {
            rules = rules.without(*rule);
        }
        Config {
            pre_vote: false,
            check_quorum: false,
            max_entries_per_append: u32::from(self.batch),
            // A link cannot hold more anyway.
            max_entries_in_flight: u32::from(self.batch) * u32::from(self.in_flight),
            ..Config::new(voters, rules)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validate_names_out_of_range_bound() {
        assert_eq!(Bounds::default().validate(), Ok(()));
        let error = Bounds { terms: 9, ..Bounds::default() }.validate().expect_err("nine terms");
        assert_eq!(error.to_string(), "terms must be between 1 and 7, got 9");
        let lost_store_without_crash = Bounds { lost_stores: 1, ..Bounds::default() };
        assert!(lost_store_without_crash.validate().is_err(), "losing a store requires a crash");
    }

    #[test]
    fn bounds_give_valid_raft_config() {
        for nodes in 1..=5 {
            let bounds = Bounds { nodes, in_flight: 4, batch: 15, ..Bounds::default() };
            assert_eq!(bounds.raft_config().validate(), Ok(()));
        }
    }
}
