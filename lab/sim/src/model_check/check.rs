//! Checks the five properties of the Raft paper's Figure 3 during the search.
//!
//! A state keeps only the history that the properties need: the terms in which a leader was elected, and the committed
//! log. An entry counts as committed once a leader has counted a quorum for it or any node has applied it. This is the
//! nodes' own belief. The independent oracle of `crate::check` keeps too much history to be part of a state.

use quorumscope_core::types::{LogIndex, NodeId};

use super::local::{EntrySummary, Outcome};
use crate::check::property::{
    ELECTION_SAFETY, LEADER_APPEND_ONLY, LEADER_COMPLETENESS, LOG_MATCHING, STATE_MACHINE_SAFETY,
};

/// The property name reported if a node halts on one of its internal invariants.
pub const OWN_INVARIANT: &str = "Own invariant";

/// A violation: the property and a description.
pub(super) type Finding = (&'static str, String);

/// A committed entry, and the term in which it was committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Committed {
    pub(super) entry: EntrySummary,
    pub(super) in_term: u8,
}

/// The history that a state keeps.
#[derive(Clone, Debug, Default)]
pub(super) struct History {
    /// One bit for each term that had a leader.
    pub(super) terms_with_leader: u8,
    pub(super) committed: Vec<Committed>,
}

fn log_position(index: LogIndex) -> usize {
    usize::try_from(index.0.saturating_sub(1)).unwrap_or(usize::MAX)
}

fn describe_entry(entry: EntrySummary) -> String {
    let EntrySummary { term, command } = entry;
    if command == 0 { format!("the no-op of term {term}") } else { format!("command {command} of term {term}") }
}

impl History {
    /// Adds the `outcome` of a step at `node`, which now has `term` and `log`. Returns a violation, if any.
    pub(super) fn record_outcome(
        &mut self,
        node: NodeId,
        term: u8,
        log: &[EntrySummary],
        outcome: &Outcome,
    ) -> Option<Finding> {
        if let Some(invariant) = outcome.broken_invariant {
            return Some((OWN_INVARIANT, format!("{node} halts on a violated invariant: {invariant}")));
        }
        if let Some(from) = outcome.truncated_from {
            return Some((
                LEADER_APPEND_ONLY,
                format!("{node} removes its own entries starting at index {from} while leading term {term}"),
            ));
        }
        if let Some(term) = outcome.elected_term
            && let Some(finding) = self.record_election(node, term, log)
        {
            return Some(finding);
        }
        for (index, entry) in outcome.committed.iter().chain(&outcome.applied) {
            if let Some(finding) = self.record_commit(node, term, *index, *entry) {
                return Some(finding);
            }
        }
        None
    }

    /// Records an election, and checks Election Safety and Leader Completeness.
    fn record_election(&mut self, node: NodeId, term: u8, log: &[EntrySummary]) -> Option<Finding> {
        let term_bit: u8 = 1 << term;
        if self.terms_with_leader & term_bit != 0 {
            return Some((ELECTION_SAFETY, format!("{node} is elected in term {term}, which already had a leader")));
        }
        self.terms_with_leader |= term_bit;

        let earlier_commits = self.committed.iter().take_while(|committed| committed.in_term < term);
        for (position, committed) in earlier_commits.enumerate() {
            let leader_entry = match log.get(position) {
                Some(entry) if *entry == committed.entry => continue,
                Some(entry) => describe_entry(*entry),
                None => "nothing".to_owned(),
            };
            let detail = format!(
                "{node} leads term {term} with {leader_entry} at index {}, but {} was committed there in term {}",
                position + 1,
                describe_entry(committed.entry),
                committed.in_term
            );
            return Some((LEADER_COMPLETENESS, detail));
        }
        None
    }

    fn record_commit(&mut self, node: NodeId, in_term: u8, index: LogIndex, entry: EntrySummary) -> Option<Finding> {
        match self.committed.get(log_position(index)) {
            Some(committed) if committed.entry == entry => None,
            Some(committed) => {
                let detail = format!(
                    "{node} commits or applies {} at index {index}, but {} was committed there in term {}",
                    describe_entry(entry),
                    describe_entry(committed.entry),
                    committed.in_term
                );
                Some((STATE_MACHINE_SAFETY, detail))
            }
            None => {
                self.committed.push(Committed { entry, in_term });
                None
            }
        }
    }
}

/// Checks that two logs that share an entry (index and term) are equal up to it.
pub(super) fn find_log_mismatch(
    (first_node, first_log): (NodeId, &[EntrySummary]),
    (second_node, second_log): (NodeId, &[EntrySummary]),
) -> Option<Finding> {
    let last_shared = first_log.iter().zip(second_log).rposition(|(a, b)| a.term == b.term)?;
    let mismatch = first_log.iter().zip(second_log).take(last_shared + 1).position(|(a, b)| a != b)?;
    let detail = format!(
        "the logs of {first_node} and {second_node} share an entry of term {} at index {}, but hold {} and {} at index {}",
        first_log[last_shared].term,
        last_shared + 1,
        describe_entry(first_log[mismatch]),
        describe_entry(second_log[mismatch]),
        mismatch + 1
    );
    Some((LOG_MATCHING, detail))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn no_op_log(terms: &[u8]) -> Vec<EntrySummary> {
        terms.iter().map(|term| EntrySummary { term: *term, command: 0 }).collect()
    }

    fn committed_history(terms: &[u8]) -> History {
        History {
            terms_with_leader: 0,
            committed: no_op_log(terms).into_iter().map(|entry| Committed { entry, in_term: entry.term }).collect(),
        }
    }

    fn violated_property(history: &mut History, log: &[EntrySummary], outcome: Outcome) -> Option<&'static str> {
        history.record_outcome(NodeId(1), 3, log, &outcome).map(|(property, _)| property)
    }

    #[test]
    fn second_leader_in_term_violates_election_safety() {
        let mut history = committed_history(&[]);
        let election = || Outcome { elected_term: Some(3), ..Outcome::default() };
        assert_eq!(violated_property(&mut history, &[], election()), None);
        assert_eq!(violated_property(&mut history, &[], election()), Some(ELECTION_SAFETY));
    }

    #[test]
    fn leader_completeness_covers_only_earlier_terms() {
        for (terms, expected) in
            [(vec![1, 2, 3], None), (vec![1, 3], Some(LEADER_COMPLETENESS)), (vec![1], Some(LEADER_COMPLETENESS))]
        {
            let election = Outcome { elected_term: Some(3), ..Outcome::default() };
            assert_eq!(
                violated_property(&mut committed_history(&[1, 2]), &no_op_log(&terms), election),
                expected,
                "{terms:?}"
            );
        }
        let election = Outcome { elected_term: Some(2), ..Outcome::default() };
        assert_eq!(violated_property(&mut committed_history(&[1, 2]), &no_op_log(&[1, 2]), election), None);
        let same_term_election = Outcome { elected_term: Some(2), ..Outcome::default() };
        assert_eq!(
            violated_property(&mut committed_history(&[1, 2]), &no_op_log(&[1]), same_term_election),
            None,
            "an entry may commit later in the same term"
        );
    }

    #[test]
    fn conflicting_apply_violates_state_machine_safety() {
        let applied =
            |term| Outcome { applied: vec![(LogIndex(2), EntrySummary { term, command: 0 })], ..Outcome::default() };
        assert_eq!(violated_property(&mut committed_history(&[1, 2]), &[], applied(2)), None);
        assert_eq!(violated_property(&mut committed_history(&[1, 2]), &[], applied(3)), Some(STATE_MACHINE_SAFETY));
    }

    #[test]
    fn divergent_prefix_violates_log_matching() {
        let is_violation =
            |a: &[u8], b: &[u8]| find_log_mismatch((NodeId(1), &no_op_log(a)), (NodeId(2), &no_op_log(b))).is_some();
        assert!(!is_violation(&[1, 1, 2], &[1, 1, 3]));
        assert!(!is_violation(&[1, 2], &[1, 2, 2]));
        assert!(is_violation(&[1, 1, 3], &[1, 2, 3]));
        let same_term = [EntrySummary { term: 1, command: 1 }];
        assert!(find_log_mismatch((NodeId(1), &no_op_log(&[1])), (NodeId(2), &same_term)).is_some());
    }
}
