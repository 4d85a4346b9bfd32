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
    pub(super) led: u8,
    pub(super) committed: Vec<Committed>,
}

fn slot(index: LogIndex) -> usize {
    usize::try_from(index.0.saturating_sub(1)).unwrap_or(usize::MAX)
}

fn describe(entry: EntrySummary) -> String {
    let EntrySummary { term, command } = entry;
    if command == 0 { format!("the no-op of t{term}") } else { format!("command {command} of t{term}") }
}

impl History {
    /// Adds the `outcome` of a step at `node`, which now has `term` and `log`. Returns a violation, if any.
    pub(super) fn add(&mut self, node: NodeId, term: u8, log: &[EntrySummary], outcome: &Outcome) -> Option<Finding> {
        if let Some(fact) = outcome.broken {
            return Some((OWN_INVARIANT, format!("{node} halts on a violated invariant: {fact}")));
        }
        if let Some(from) = outcome.overwrote {
            return Some((
                LEADER_APPEND_ONLY,
                format!("{node} removes its own entries starting at index {from} while leading t{term}"),
            ));
        }
        if let Some(term) = outcome.elected {
            if self.led & 1 << term != 0 {
                return Some((ELECTION_SAFETY, format!("{node} is elected in t{term}, which already had a leader")));
            }
            self.led |= 1 << term;
            let earlier = self.committed.iter().take_while(|committed| committed.in_term < term);
            let missing = earlier.zip(1..).find(|(known, at)| log.get(slot(LogIndex(*at))) != Some(&known.entry));
            if let Some((known, at)) = missing {
                let found = log.get(slot(LogIndex(at))).map_or_else(|| "nothing".to_owned(), |entry| describe(*entry));
                let (entry, in_term) = (describe(known.entry), known.in_term);
                let detail = format!(
                    "{node} leads t{term} with {found} at index {at}, but {entry} was committed there in t{in_term}"
                );
                return Some((LEADER_COMPLETENESS, detail));
            }
        }
        let mut believed = outcome.committed.iter().chain(&outcome.applied);
        believed.find_map(|(index, entry)| self.commit(node, term, *index, *entry))
    }

    fn commit(&mut self, node: NodeId, in_term: u8, index: LogIndex, entry: EntrySummary) -> Option<Finding> {
        match self.committed.get(slot(index)) {
            Some(known) if known.entry == entry => None,
            Some(known) => {
                let detail = format!(
                    "{node} commits or applies {} at index {index}, but {} was committed there in t{}",
                    describe(entry),
                    describe(known.entry),
                    known.in_term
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

/// Whether two logs that share an entry (index and term) are equal up to it.
pub(super) fn logs_match(one: (NodeId, &[EntrySummary]), other: (NodeId, &[EntrySummary])) -> Option<Finding> {
    let shared = one.1.iter().zip(other.1).rposition(|(a, b)| a.term == b.term)?;
    let at = one.1.iter().zip(other.1).take(shared + 1).position(|(a, b)| a != b)?;
    let detail = format!(
        "the logs of {} and {} share an entry of t{} at index {}, but hold {} and {} at index {}",
        one.0,
        other.0,
        one.1[shared].term,
        shared + 1,
        describe(one.1[at]),
        describe(other.1[at]),
        at + 1
    );
    Some((LOG_MATCHING, detail))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(terms: &[u8]) -> Vec<EntrySummary> {
        terms.iter().map(|term| EntrySummary { term: *term, command: 0 }).collect()
    }

    fn past(terms: &[u8]) -> History {
        History {
            led: 0,
            committed: log(terms).into_iter().map(|entry| Committed { entry, in_term: entry.term }).collect(),
        }
    }

    fn property(past: &mut History, log: &[EntrySummary], outcome: Outcome) -> Option<&'static str> {
        past.add(NodeId(1), 3, log, &outcome).map(|(property, _)| property)
    }

    #[test]
    fn second_leader_in_term_violates_election_safety() {
        let (mut past, elected) = (past(&[]), || Outcome { elected: Some(3), ..Outcome::default() });
        assert_eq!(property(&mut past, &[], elected()), None);
        assert_eq!(property(&mut past, &[], elected()), Some(ELECTION_SAFETY));
    }

    #[test]
    fn leader_completeness_covers_only_earlier_terms() {
        for (log_of, found) in
            [(vec![1, 2, 3], None), (vec![1, 3], Some(LEADER_COMPLETENESS)), (vec![1], Some(LEADER_COMPLETENESS))]
        {
            let elected = Outcome { elected: Some(3), ..Outcome::default() };
            assert_eq!(property(&mut past(&[1, 2]), &log(&log_of), elected), found, "{log_of:?}");
        }
        let elected = Outcome { elected: Some(2), ..Outcome::default() };
        assert_eq!(property(&mut past(&[1, 2]), &log(&[1, 2]), elected), None);
        let old = Outcome { elected: Some(2), ..Outcome::default() };
        assert_eq!(property(&mut past(&[1, 2]), &log(&[1]), old), None, "an entry may commit later in the same term");
    }

    #[test]
    fn conflicting_apply_violates_state_machine_safety() {
        let applied =
            |term| Outcome { applied: vec![(LogIndex(2), EntrySummary { term, command: 0 })], ..Outcome::default() };
        assert_eq!(property(&mut past(&[1, 2]), &[], applied(2)), None);
        assert_eq!(property(&mut past(&[1, 2]), &[], applied(3)), Some(STATE_MACHINE_SAFETY));
    }

    #[test]
    fn divergent_prefix_violates_log_matching() {
        let found = |a: &[u8], b: &[u8]| logs_match((NodeId(1), &log(a)), (NodeId(2), &log(b))).is_some();
        assert!(!found(&[1, 1, 2], &[1, 1, 3]));
        assert!(!found(&[1, 2], &[1, 2, 2]));
        assert!(found(&[1, 1, 3], &[1, 2, 3]));
        let same_term = [EntrySummary { term: 1, command: 1 }];
        assert!(logs_match((NodeId(1), &log(&[1])), (NodeId(2), &same_term)).is_some());
    }
}
