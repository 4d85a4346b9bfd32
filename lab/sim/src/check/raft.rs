//! Checks the five properties of the Raft paper's Figure 3 after each event.
//!
//! Each property is checked where it can first break. Election Safety and Leader Completeness are checked when a node
//! becomes leader, Leader Append-Only and Log Matching when a log changes. State Machine Safety is checked when a node
//! applies an entry, or takes or installs a snapshot (states at one index must be equal). In addition, each node's
//! commit index is compared with the oracle (`oracle`).
//!
//! Log Matching is checked against every entry that any log ever held. An index and a term identify one content and one
//! predecessor forever, as the paper's induction shows. This costs one lookup per entry. An entry's log time is
//! compared with its predecessor's in the same way.

use std::sync::Arc;

use litemap::LiteMap;
use quorumscope_core::edge::without_payload;
use quorumscope_core::entry::{Entry, EntryKind};
use quorumscope_core::log::Log;
use quorumscope_core::machine::any::AnyMachine;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::record::{Names, Role};
use quorumscope_core::types::{Digest, LogIndex, NodeId, Term, Time};

use super::early::{CommittedLog, RequestKey};
use super::edge::ReferenceState;
use super::execution::{Execution, describe_both, describe_content};
use super::oracle::{Finding, Oracle, vec_index};
use super::property::{
    COMMIT_IS_DECIDED, ELECTION_SAFETY, LEADER_APPEND_ONLY, LEADER_COMPLETENESS, LOG_MATCHING, LOG_TIME,
};
use super::{AfterStep, Checks, StoredLog};
use crate::state::Violation;
use crate::text::format_term;

/// The first copy of an entry in any log.
#[derive(Clone, Debug)]
struct FirstCopy {
    entry: Arc<Entry>,
    /// Term of the entry before it.
    previous_term: Term,
    first_holder: NodeId,
}

/// The checker for Raft's safety properties over one run.
#[derive(Clone, Debug)]
pub struct RaftChecks {
    oracle: Oracle,
    /// The first leader of each term.
    first_leaders: LiteMap<Term, NodeId>,
    /// The term of each node that is currently a leader.
    current_leaders: LiteMap<NodeId, Term>,
    /// By index: every entry that any log ever held.
    first_copies: Arc<Vec<Vec<FirstCopy>>>,
    execution: Execution,
    /// The full state at each edge's applied index.
    edges: LiteMap<NodeId, Arc<ReferenceState>>,
}

impl RaftChecks {
    /// Creates the checker for a cluster with the given initial voters.
    #[must_use]
    pub fn new(voters: &[NodeId]) -> Self {
        Self {
            oracle: Oracle::new(voters),
            first_leaders: LiteMap::new(),
            current_leaders: LiteMap::new(),
            first_copies: Arc::default(),
            execution: Execution::new("term"),
            edges: LiteMap::new(),
        }
    }
}

impl Checks for RaftChecks {
    fn set_names(&mut self, names: &Arc<Names>) {
        self.execution.names = Arc::clone(names);
        self.oracle.names = Arc::clone(names);
    }

    fn on_log_changed(&mut self, step: &AfterStep<'_>, truncate: Option<LogIndex>, append: &[Arc<Entry>]) {
        let AfterStep { at, node, is_leader, term, log, members } = *step;
        if let Some(from) = truncate
            && is_leader
        {
            let detail = format!(
                "{node} removed its own entries starting at index {from} while leading term {}",
                term.0,
                node = self.execution.names.node(node)
            );
            self.report(at, Some(node), (LEADER_APPEND_ONLY, detail));
        }
        for entry in append {
            let previous_term = log.term_at(entry.index.previous()).unwrap_or_default();
            if let Some(finding) = self.check_log_matching(node, entry, previous_term) {
                self.report(at, Some(node), finding);
            }
        }
        if let Some(finding) = self.oracle.on_append(node, term, log.base(), truncate, append) {
            self.report(at, Some(node), finding);
        }
        if is_leader && let Some(members) = members {
            for finding in self.oracle.on_configuration(term, members, log) {
                self.report(at, Some(node), finding);
            }
        }
    }

    fn on_status_changed(&mut self, at: Time, node: NodeId, role: Role, term: Term, log: &Log) {
        if role != Role::Leader {
            self.current_leaders.remove(&node);
            return;
        }
        if self.current_leaders.insert(node, term) == Some(term) {
            return;
        }

        match self.first_leaders.get(&term) {
            None => {
                self.first_leaders.insert(term, node);
            }
            Some(first) => {
                let detail = if *first == node {
                    format!(
                        "{node} was elected a second time in term {}",
                        term.0,
                        node = self.execution.names.node(node)
                    )
                } else {
                    format!(
                        "{first} and {node} were both elected in term {}",
                        term.0,
                        node = self.execution.names.node(node),
                        first = self.execution.names.node(*first)
                    )
                };
                self.report(at, Some(node), (ELECTION_SAFETY, detail));
            }
        }
        if let Some(finding) = self.check_leader_completeness(node, term, log) {
            self.report(at, Some(node), finding);
        }
    }

    fn on_commit_changed(&mut self, at: Time, node: NodeId, commit: LogIndex, log: &Log) {
        let local_term = log.term_at(commit);
        let decided = self.oracle.decided();
        let committed_term = decided.get(vec_index(commit)).map(|decided| decided.entry.term);
        if commit == LogIndex::ZERO || (committed_term.is_some() && committed_term == local_term) {
            return;
        }

        let local_term = local_term.map_or_else(|| "no entry".to_owned(), format_term);
        let detail = match committed_term.map(format_term) {
            Some(term) => {
                format!(
                    "{node} considers index {commit} committed with {local_term}, but the committed entry has {term}",
                    node = self.execution.names.node(node)
                )
            }
            None => format!(
                "{node} considers index {commit} ({local_term}) committed, but only entries up to {} are committed",
                decided.len(),
                node = self.execution.names.node(node)
            ),
        };
        self.report(at, Some(node), (COMMIT_IS_DECIDED, detail));
    }

    fn on_durable(&mut self, at: Time, node: NodeId, image: StoredLog<'_>, from: LogIndex) {
        for finding in self.oracle.on_durable(node, image, from) {
            self.report(at, Some(node), finding);
        }
    }

    fn on_crash(&mut self, at: Time, node: NodeId, image: StoredLog<'_>) {
        self.current_leaders.remove(&node);
        for finding in self.oracle.on_crash(node, image) {
            self.report(at, Some(node), finding);
        }
    }

    fn on_disk_lost(&mut self, node: NodeId) {
        self.oracle.on_disk_lost(node);
    }

    fn on_applied(&mut self, at: Time, node: NodeId, entry: &Arc<Entry>) {
        self.execution.on_applied(at, node, entry);
    }

    fn on_snapshot_state(&mut self, at: Time, node: NodeId, index: LogIndex, state: Digest) {
        self.execution.on_snapshot_state(at, node, index, state);
    }

    fn on_edge_state(
        &mut self,
        at: Time,
        node: NodeId,
        through: LogIndex,
        state: &Sessions<AnyMachine>,
        new_machine: &dyn Fn() -> Sessions<AnyMachine>,
    ) {
        let previous = self.edges.remove(&node).filter(|reference| reference.is_at_or_before(through));
        let mut reference = previous.unwrap_or_else(|| Arc::new(ReferenceState::new(new_machine())));
        // If the oracle is behind the edge, another check reports it.
        if Arc::make_mut(&mut reference).advance(self.oracle.decided(), through)
            && let Some(finding) = reference.compare(node, state, &self.execution.names)
        {
            self.report(at, Some(node), finding);
        }
        self.edges.insert(node, reference);
    }

    fn set_initial_entries(&mut self, committed: &[Arc<Entry>]) {
        self.oracle.set_initial_entries(committed);
    }

    fn decided_entry(&self, index: LogIndex) -> Option<&Entry> {
        self.oracle.decided().get(vec_index(index)).map(|decided| decided.entry.as_ref())
    }

    fn has_updates(&self) -> bool {
        self.oracle.has_unreported() || self.execution.has_findings()
    }

    fn take_decided(&mut self) -> Vec<(LogIndex, Term)> {
        self.oracle.take_unreported()
    }

    fn take_findings(&mut self) -> Vec<Violation> {
        self.execution.take_findings()
    }
}

impl RaftChecks {
    fn report(&mut self, at: Time, node: Option<NodeId>, finding: Finding) {
        self.execution.report(at, node, finding);
    }

    /// Checks Log Matching: compares an entry with the first copy seen with the same index and term.
    fn check_log_matching(&mut self, node: NodeId, entry: &Arc<Entry>, previous_term: Term) -> Option<Finding> {
        let slot = vec_index(entry.index);
        let Some(first) = self.first_copy(slot, entry.term) else {
            let copies = Arc::make_mut(&mut self.first_copies);
            if copies.len() <= slot {
                copies.resize_with(slot + 1, Vec::new);
            }
            copies[slot].push(FirstCopy { entry: Arc::clone(entry), previous_term, first_holder: node });
            return self.check_log_time(node, entry, previous_term);
        };

        let index = entry.index;
        if first.previous_term != previous_term {
            let detail = format!(
                "index {index} (term {}) follows term {} in {node}'s log, but term {} in {}'s",
                entry.term.0,
                previous_term.0,
                first.previous_term.0,
                self.execution.names.node(first.first_holder),
                node = self.execution.names.node(node)
            );
            return Some((LOG_MATCHING, detail));
        }
        let is_elided_copy =
            || entry.kind == EntryKind::Elided && without_payload(&first.entry).as_ref() == Some(&**entry);
        if Arc::ptr_eq(&first.entry, entry) || first.entry == *entry || is_elided_copy() {
            return None;
        }
        let (description, first_description) =
            describe_both(entry, &first.entry, self.execution.term_noun, &self.execution.names);
        let detail = format!(
            "index {index} is {description} in {node}'s log, but {first_description} in {}'s",
            self.execution.names.node(first.first_holder),
            node = self.execution.names.node(node)
        );
        Some((LOG_MATCHING, detail))
    }

    /// The first copy of the entry of `term` at this 0-based position, if any log has held one.
    fn first_copy(&self, slot: usize, term: Term) -> Option<&FirstCopy> {
        self.first_copies.get(slot)?.iter().find(|copy| copy.entry.term == term)
    }

    /// Checks an entry's log time against its predecessor's, if some log held the predecessor.
    fn check_log_time(&self, node: NodeId, entry: &Entry, previous_term: Term) -> Option<Finding> {
        let previous_slot = vec_index(entry.index).checked_sub(1)?;
        let previous = self.first_copy(previous_slot, previous_term)?.entry.log_time;
        if previous <= entry.log_time {
            return None;
        }
        let detail = format!(
            "log time decreased: index {} in {node}'s log has {} µs, but the previous entry has {previous} µs",
            entry.index,
            entry.log_time,
            node = self.execution.names.node(node)
        );
        Some((LOG_TIME, detail))
    }

    /// Checks Leader Completeness: finds the first entry committed in an earlier term that the new leader lacks.
    fn check_leader_completeness(&self, node: NodeId, term: Term, log: &Log) -> Option<Finding> {
        let base = log.base().index;
        // Compacted entries are in the leader's snapshot, which is checked when it is written.
        let decided = self.oracle.decided().iter().skip_while(|decided| decided.entry.index < base);
        let mut earlier = decided.take_while(|decided| decided.in_term < term);
        let missing = earlier.find(|decided| log.term_at(decided.entry.index) != Some(decided.entry.term))?;
        let index = missing.entry.index;
        let detail = format!(
            "{node} leads term {} without {}, which was committed at index {index} in term {}",
            term.0,
            describe_content(&missing.entry, &self.execution.names),
            missing.in_term.0,
            node = self.execution.names.node(node)
        );
        Some((LEADER_COMPLETENESS, detail))
    }
}

impl CommittedLog for RaftChecks {
    fn request_at(&self, index: LogIndex) -> Option<RequestKey> {
        self.decided_entry(index).map(|entry| (entry.client, entry.number))
    }

    fn last_index(&self) -> LogIndex {
        LogIndex(self.oracle.decided().len() as u64)
    }
}

#[cfg(test)]
#[path = "raft_tests.rs"]
pub(super) mod testing;
