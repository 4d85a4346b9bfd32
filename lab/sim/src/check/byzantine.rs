//! Checks of agreement, validity and integrity.
//!
//! The checker watches only honest nodes. An entry counts as decided once an honest node considers it committed or
//! appends it to its log. Honest logs must agree on their common prefix, contain only requests that clients sent, and
//! lose nothing.

use std::sync::Arc;

use litemap::LiteMap;
use quorumscope_core::crypto::{Hash256, Identity};
use quorumscope_core::entry::{Entry, EntryKind, Proposal};
use quorumscope_core::log::Log;
use quorumscope_core::record::{Names, Role};
use quorumscope_core::replica::request::identity;

use quorumscope_core::types::{ClientId, Digest, LogIndex, NodeId, RequestNumber, Term, Time};

use super::early::{CommittedLog, RequestKey};
use super::execution::{Execution, describe, describe_both};
use super::oracle::{Finding, vec_index};
use super::property::{AGREEMENT, COMMIT_IS_DECIDED, DURABILITY, INTEGRITY, LOG_TIME, VALIDITY};
use super::{AfterStep, Checks, StoredLog};
use crate::state::Violation;

/// A decided entry, and the first honest node to log it.
#[derive(Clone, Debug)]
struct Decided {
    entry: Arc<Entry>,
    first_node: NodeId,
}

/// The safety checker for Byzantine protocols: agreement, validity and integrity among honest nodes.
#[derive(Clone, Debug)]
pub struct ByzantineChecks {
    /// The decided entries, starting at index 1.
    decided: Arc<Vec<Decided>>,
    /// Decided entries that are not yet reported.
    unreported: Vec<(LogIndex, Term)>,
    /// The client requests, with the hashes of their payloads. A Byzantine client may use a number for several.
    /// The number comes first, so that a new key belongs near the end.
    sent_requests: Arc<LiteMap<(RequestNumber, ClientId, Hash256), ()>>,
    /// The last durable log index of each node.
    last_durable_index: LiteMap<NodeId, LogIndex>,
    execution: Execution,
}

impl ByzantineChecks {
    /// Creates the checker for a protocol that calls its terms `term_noun`, such as `view`.
    #[must_use]
    pub fn new(term_noun: &'static str) -> Self {
        Self {
            decided: Arc::default(),
            unreported: Vec::new(),
            sent_requests: Arc::default(),
            last_durable_index: LiteMap::new(),
            execution: Execution::new(term_noun),
        }
    }

    fn report(&mut self, at: Time, node: NodeId, finding: Finding) {
        self.execution.report(at, Some(node), finding);
    }

    /// Compares an honest node's entry with the decided one at its index. If there is none, the entry becomes decided.
    fn decide(&mut self, node: NodeId, entry: &Arc<Entry>) -> Option<Finding> {
        if let Some(decided) = self.decided.get(vec_index(entry.index)) {
            if Arc::ptr_eq(&decided.entry, entry) || decided.entry == *entry {
                return None;
            }
            let (description, decided_description) =
                describe_both(entry, &decided.entry, self.execution.term_noun, &self.execution.names);
            let detail = format!(
                "{node} decided {description} at index {}, but {} decided {decided_description}",
                entry.index,
                self.execution.names.node(decided.first_node),
                node = self.execution.names.node(node)
            );
            return Some((AGREEMENT, detail));
        }

        if self.decided.len() != vec_index(entry.index) {
            let detail = format!(
                "{node} decided index {}, but no node has decided the previous index",
                entry.index,
                node = self.execution.names.node(node)
            );
            return Some((INTEGRITY, detail));
        }

        let finding = self.check_validity(node, entry).or_else(|| self.check_log_time(node, entry));
        Arc::make_mut(&mut self.decided).push(Decided { entry: Arc::clone(entry), first_node: node });
        self.unreported.push((entry.index, entry.term));
        finding
    }

    /// Finds a command that its client never sent. Ignores the replicas' own requests.
    fn check_validity(&self, node: NodeId, entry: &Entry) -> Option<Finding> {
        if entry.kind != EntryKind::Command || matches!(identity(entry.client), Identity::Node(_)) {
            return None;
        }
        if self.sent_requests.contains_key(&(entry.number, entry.client, Hash256::of(&entry.payload))) {
            return None;
        }
        let description = describe(entry, self.execution.term_noun, &self.execution.names);
        let detail = format!(
            "{node} decided {description} at index {}, which its client never sent",
            entry.index,
            node = self.execution.names.node(node)
        );
        Some((VALIDITY, detail))
    }

    fn check_log_time(&self, node: NodeId, entry: &Entry) -> Option<Finding> {
        let previous = self.decided.last()?.entry.log_time;
        if entry.log_time >= previous {
            return None;
        }
        let detail = format!(
            "index {} in {node}'s log has log time {} µs, but the previous entry has {previous} µs",
            entry.index,
            entry.log_time,
            node = self.execution.names.node(node)
        );
        Some((LOG_TIME, detail))
    }

    /// Checks that a disk lost no entry and agrees with the decided entries.
    fn check_disk(&mut self, at: Time, node: NodeId, image: StoredLog<'_>, from: LogIndex) {
        let last = image.last_index();
        let previous_last = self.last_durable_index.insert(node, last).unwrap_or_default();
        if last < previous_last {
            let detail = format!(
                "{node} had entries up to index {previous_last} on disk, but now only up to {last}",
                node = self.execution.names.node(node)
            );
            self.report(at, node, (DURABILITY, detail));
        }

        let from = from.0.max(image.base.index.next().0);
        let entries = (from..=last.0).filter_map(|index| image.get(LogIndex(index)));
        for entry in entries {
            if let Some(finding) = self.decide(node, entry) {
                self.report(at, node, finding);
            }
        }
    }
}

impl Checks for ByzantineChecks {
    fn set_names(&mut self, names: &Arc<Names>) {
        self.execution.names = Arc::clone(names);
    }

    fn on_request(&mut self, proposal: &Proposal) {
        let key = (proposal.number, proposal.client, Hash256::of(&proposal.payload));
        if !self.sent_requests.contains_key(&key) {
            Arc::make_mut(&mut self.sent_requests).insert(key, ());
        }
    }

    fn on_log_changed(&mut self, step: &AfterStep<'_>, truncate: Option<LogIndex>, append: &[Arc<Entry>]) {
        let AfterStep { at, node, .. } = *step;
        if let Some(from) = truncate {
            let detail = format!(
                "{node} removed decided entries starting at index {from}",
                node = self.execution.names.node(node)
            );
            self.report(at, node, (INTEGRITY, detail));
        }
        for entry in append {
            if let Some(finding) = self.decide(node, entry) {
                self.report(at, node, finding);
            }
        }
    }

    fn on_status_changed(&mut self, _at: Time, _node: NodeId, _role: Role, _term: Term, _log: &Log) {}

    fn on_commit_changed(&mut self, at: Time, node: NodeId, commit: LogIndex, log: &Log) {
        // The node is about to write the entries that it considers committed, and never retracts them.
        let first_undecided = LogIndex(self.decided.len() as u64).next();
        for entry in log.entries(first_undecided.max(log.base().index.next()), commit).shared() {
            if let Some(finding) = self.decide(node, &entry) {
                self.report(at, node, finding);
            }
        }

        let local_term = log.term_at(commit);
        let decided_term = self.decided.get(vec_index(commit)).map(|decided| decided.entry.term);
        if commit == LogIndex::ZERO || (decided_term.is_some() && decided_term == local_term) {
            return;
        }
        let detail = format!(
            "{node} has commit index {commit}, but its log does not match a decided entry at that index",
            node = self.execution.names.node(node)
        );
        self.report(at, node, (COMMIT_IS_DECIDED, detail));
    }

    fn on_durable(&mut self, at: Time, node: NodeId, image: StoredLog<'_>, from: LogIndex) {
        self.check_disk(at, node, image, from);
    }

    fn on_crash(&mut self, at: Time, node: NodeId, image: StoredLog<'_>) {
        self.check_disk(at, node, image, image.base.index.next());
    }

    fn on_disk_lost(&mut self, node: NodeId) {
        self.last_durable_index.remove(&node);
    }

    fn on_applied(&mut self, at: Time, node: NodeId, entry: &Arc<Entry>) {
        self.execution.on_applied(at, node, entry);
    }

    fn on_snapshot_state(&mut self, at: Time, node: NodeId, index: LogIndex, state: Digest) {
        self.execution.on_snapshot_state(at, node, index, state);
    }

    fn decided_entry(&self, index: LogIndex) -> Option<&Entry> {
        self.decided.get(vec_index(index)).map(|decided| decided.entry.as_ref())
    }

    fn has_updates(&self) -> bool {
        !self.unreported.is_empty() || self.execution.has_findings()
    }

    fn take_decided(&mut self) -> Vec<(LogIndex, Term)> {
        std::mem::take(&mut self.unreported)
    }

    fn take_findings(&mut self) -> Vec<Violation> {
        self.execution.take_findings()
    }
}

impl CommittedLog for ByzantineChecks {
    fn request_at(&self, index: LogIndex) -> Option<RequestKey> {
        self.decided_entry(index).map(|entry| (entry.client, entry.number))
    }

    fn last_index(&self) -> LogIndex {
        LogIndex(self.decided.len() as u64)
    }
}

#[cfg(test)]
#[path = "byzantine_tests.rs"]
mod tests;
