//! Hooks that feed the checkers.
//!
//! The simulator passes node states, disk images, apply effects and client outcomes to the checkers, but never the
//! events that nodes report about themselves. It records the violations that the checkers find.

use std::sync::Arc;

use quorumscope_core::conviction::Conviction;
use quorumscope_core::entry::{Entry, Proposal};
use quorumscope_core::machine::kv::CommandResult;
use quorumscope_core::record::{Body, EarlyAckOutcome, Role, Verdict};
use quorumscope_core::storage::Write;
use quorumscope_core::types::{ClientId, Digest, LogIndex, NodeId, RecordId, RequestNumber, Term, WallTime};
use quorumscope_core::usage::BufferUsage;
use smallvec::SmallVec;

use super::execute::BUFFER_CHECK_INTERVAL;
use super::protocol::SimProtocol;
use super::recorder::Stamp;
use super::world::{SimNode, World};
use crate::check::early::{EarlyOutcome, RequestKey};
use crate::check::property::{self, BOUNDED_MEMORY, BROKEN_INVARIANT, NO_HONEST_CONVICTED};
use crate::check::{AfterStep, StoredLog, check_conviction};
use crate::state::{ConvictedView, Violation};

/// The maximum number of violations stored per run. Further ones add no information.
pub const MAX_VIOLATIONS: usize = 256;

impl<P: SimProtocol> World<P> {
    /// Reports a change of the node's in-memory log to the checkers.
    pub(crate) fn watch_log(&mut self, index: usize, write: &Write<P::Hard>) {
        if write.truncate.is_none() && write.append.is_empty() {
            return;
        }
        let Some(node) = checked_node(&self.nodes, index) else { return };
        let Some(protocol) = node.protocol() else { return };
        let (role, term) = protocol.role_and_term();
        let log = protocol.log();
        let is_leader = role == Role::Leader;
        let state = AfterStep { at: self.now, node: node.id, is_leader, term, log, members: protocol.members() };
        let append: SmallVec<_, 4> = write.append.shared().collect();
        self.checks.on_log_changed(&state, write.truncate, &append);
    }

    /// Reports completed writes to the checkers. `from` is the lowest log index that may have changed on disk.
    pub(crate) fn watch_durable(&mut self, index: usize, from: Option<LogIndex>) {
        self.watch_hard_states(index);
        let Some(node) = checked_node(&self.nodes, index) else { return };
        let Some(from) = from else { return };
        self.checks.on_durable(self.now, node.id, StoredLog::from_image(&node.disk.image), from);
    }

    /// Reports every hard state that became durable, because a later write in the same sync may have replaced it.
    fn watch_hard_states(&mut self, index: usize) {
        let Some(node) = self.nodes.get_mut(index) else { return };
        let is_checked_node = node.adversary.is_none();
        for hard in node.disk.synced.drain(..) {
            if is_checked_node {
                self.checks.on_hard_state_durable(self.now, node.id, &hard.into());
            }
        }
    }

    /// Reports a node's initial disk to the checkers. Its entries count as appended in term 0, so they commit nothing.
    pub(crate) fn watch_initial_disk(&mut self, index: usize) {
        let Some(node) = checked_node(&self.nodes, index) else { return };
        let Some(protocol) = node.protocol() else { return };
        let image = &node.disk.image;
        let state = AfterStep {
            at: self.now,
            node: node.id,
            is_leader: false,
            term: Term(0),
            log: protocol.log(),
            members: None,
        };
        self.checks.on_log_changed(&state, None, &image.log);
        self.checks.on_durable(self.now, node.id, StoredLog::from_image(image), LogIndex(1));
    }

    /// Reports an applied entry to the checkers.
    pub(crate) fn watch_applied(&mut self, index: usize, entry: &Arc<Entry>) {
        if let Some(node) = checked_node(&self.nodes, index) {
            self.checks.on_applied(self.now, node.id, entry);
        }
    }

    /// Compares a node's state with that of other nodes after it took or installed a snapshot.
    pub(crate) fn watch_state(&mut self, index: usize, through: LogIndex, state: Digest) {
        let Some(node) = checked_node(&self.nodes, index) else { return };
        let has_full_state = node.machine().subscription().is_none();
        if has_full_state {
            self.checks.on_snapshot_state(self.now, node.id, through, state);
        }
    }

    /// Checks an edge node's state after it applied entries or restored a snapshot.
    pub(crate) fn watch_edge(&mut self, index: usize) {
        let Some(node) = checked_node(&self.nodes, index) else { return };
        if node.machine().subscription().is_some() {
            let new_machine = || P::machine(&self.config, self.setup.machine);
            self.checks.on_edge_state(self.now, node.id, node.applied(), node.machine(), &new_machine);
        }
    }

    /// Returns whether the node's active configuration includes an edge node.
    pub(crate) fn has_edges(&self, index: usize) -> bool {
        let protocol = self.nodes.get(index).and_then(|node| node.protocol());
        protocol.and_then(SimProtocol::members).is_some_and(|members| !members.edges.is_empty())
    }

    /// Counts elections, and notifies the checkers if the role, term or commit index changed.
    pub(crate) fn watch_role(&mut self, index: usize) {
        self.watch_epoch(index);
        let Some(node) = self.nodes.get_mut(index) else { return };
        let Some(protocol) = node.executor.as_ref().map(|executor| executor.protocol()) else { return };
        let (role, term) = protocol.role_and_term();
        let commit = protocol.commit();
        let is_checked_node = node.adversary.is_none();

        if role != node.role || term != node.term {
            // A leader that steps down without a term change counts as having lost its quorum.
            if node.role == Role::Leader && role != Role::Leader && term == node.term {
                self.coverage.quorums_lost += 1;
            }
            match role {
                Role::Candidate => self.coverage.elections += 1,
                Role::Leader => self.coverage.leaders += 1,
                Role::Follower | Role::PreCandidate | Role::Learner | Role::Observer | Role::Edge => {}
            }
            node.role = role;
            node.term = term;
            if is_checked_node {
                self.checks.on_status_changed(self.now, node.id, role, term, protocol.log());
            }
        }

        if commit > node.commit {
            if role == Role::Leader && node.disk.image.last_index() < commit {
                self.coverage.commits_ahead_of_disk += 1;
            }
            node.commit = commit;
            if is_checked_node {
                self.checks.on_commit_changed(self.now, node.id, commit, protocol.log());
            }
        }
    }

    /// Records the convictions that a node has newly applied, and checks that no honest node is convicted.
    pub(crate) fn watch_convictions(&mut self, index: usize, cause: RecordId, convictions: &[Conviction]) {
        let Some(node) = self.nodes.get_mut(index) else { return };
        let new_convictions = convictions.get(node.conviction_count..).unwrap_or_default();
        node.conviction_count = convictions.len();
        if node.adversary.is_some() {
            return;
        }
        let id = node.id;
        for conviction in new_convictions {
            if self.nodes.iter().any(|node| node.id == conviction.culprit) {
                let view = ConvictedView { conviction: *conviction, at: self.now, by: id };
                self.convicted.entry(conviction.culprit).or_insert(view);
            }
            let is_honest =
                |suspect: NodeId| self.nodes.iter().any(|node| node.id == suspect && node.adversary.is_none());
            if let Some(detail) = check_conviction(id, conviction, is_honest, &self.setup.names) {
                self.report_violation(Some(index), Some(cause), NO_HONEST_CONVICTED, detail);
            }
        }
        self.coverage.convictions += new_convictions.len() as u64;
    }

    /// Checks the protocol's own invariants until the run's first violation, after which they need not hold.
    pub(super) fn watch_invariants(&mut self, index: usize, cause: RecordId) {
        let Some(protocol) = checked_node(&self.nodes, index).and_then(SimNode::protocol) else {
            return;
        };
        if self.violations.is_empty()
            && let Err(invariant) = protocol.check_invariants()
        {
            self.report_violation(Some(index), Some(cause), BROKEN_INVARIANT, invariant.into());
        }
    }

    /// See [`Simulation::why_unchecked`](super::Simulation::why_unchecked).
    pub(super) fn why_unchecked(&self, name: &str) -> Option<&'static str> {
        let (is_checked, reason) = match name {
            property::LINEARIZABILITY => (self.history.has_checkable_response(), "no key-value request got a response"),
            _ if self.violations.len() >= MAX_VIOLATIONS => (false, "too many other violations"),
            _ if property::UNDER_LOAD.contains(&name) => {
                (self.progress.has_tested(name, self.now), "it needs a long steady period under load")
            }
            property::RESUBMISSION if !self.setup.protocol.is_bft() => (false, "it needs a Byzantine protocol"),
            property::REJECTION_IS_FINAL | property::RESUBMISSION | property::READINESS => {
                (self.setup.has_drivers(), "it needs a driver")
            }
            property::EDGE_STATE => (self.coverage.edge_entries > 0, "no edge applied an entry"),
            BOUNDED_MEMORY => (self.events >= BUFFER_CHECK_INTERVAL, "the run is too short"),
            _ => return None,
        };
        if is_checked { None } else { Some(reason) }
    }

    /// Checks that each of the node's queues and caches is within its limit. Reports only the first violation of a run.
    pub(crate) fn watch_buffers(&mut self, index: usize, cause: RecordId) {
        let Some(executor) = checked_node(&self.nodes, index).and_then(SimNode::running_executor) else {
            return;
        };
        let mut usage = Vec::new();
        executor.buffers(&mut usage);
        self.check_usage(index, cause, &usage);
    }

    /// Reports the first buffer of a run that exceeds its limit.
    pub(super) fn check_usage(&mut self, index: usize, cause: RecordId, usage: &[BufferUsage]) {
        let Some(BufferUsage { name, bytes, limit_bytes }) =
            usage.iter().find(|buffer| buffer.bytes > buffer.limit_bytes)
        else {
            return;
        };
        if self.violations.iter().all(|violation| violation.property != BOUNDED_MEMORY) {
            let detail = format!("the {name} holds {bytes} bytes, but its limit is {limit_bytes}");
            self.report_violation(Some(index), Some(cause), BOUNDED_MEMORY, detail);
        }
    }

    /// Reports a node's disk contents after a crash to the checkers.
    pub(crate) fn watch_crashed(&mut self, index: usize) {
        self.watch_hard_states(index);
        if let Some(node) = checked_node(&self.nodes, index) {
            self.checks.on_crash(self.now, node.id, StoredLog::from_image(&node.disk.image));
        }
    }

    /// Reports the loss of a node's disk to the checkers.
    pub(crate) fn watch_disk_lost(&mut self, index: usize) {
        if let Some(node) = checked_node(&self.nodes, index) {
            self.checks.on_disk_lost(node.id);
        }
    }

    /// Records the commits and violations that the checkers found since the last step.
    #[inline]
    pub(crate) fn watch_findings(&mut self, cause: RecordId) {
        if self.checks.has_updates() {
            self.take_findings(cause);
        }
    }

    fn take_findings(&mut self, cause: RecordId) {
        let stamp = Stamp { at: self.now, cause: Some(cause), node: None };
        for (index, term) in self.checks.take_decided() {
            self.coverage.commits += 1;
            Arc::make_mut(&mut self.decided).insert(index, term);
            self.recorder.emit(stamp, || Body::Decided { index, term });
            self.watch_log_time(index, cause);
            for outcome in self.early_acks.on_commit(index, &*self.checks) {
                self.record_early_outcome(outcome, cause);
            }
        }
        for finding in self.checks.take_findings() {
            let position = finding.node.and_then(|node| self.node_index(node));
            let stamp = position.map_or(stamp, |position| self.stamp(position, Some(cause)));
            self.store_violation(stamp, finding);
        }
    }

    /// Reports a client's request to the checkers. Only the client itself can issue it.
    pub(crate) fn watch_request(&mut self, proposal: &Proposal) {
        self.checks.on_request(proposal);
    }

    /// Records that a client learned that its entry was applied.
    pub(crate) fn watch_notified(&mut self, client: ClientId, number: RequestNumber) {
        self.history.record_notification(self.now, client, number);
    }

    /// Records the log time of a read, which is that of the entry at index `applied`.
    pub(crate) fn watch_read(&mut self, client: ClientId, number: RequestNumber, applied: LogIndex) {
        let log_time = match applied {
            LogIndex::ZERO => Some(WallTime(0)),
            applied => self.checks.decided_entry(applied).map(|entry| entry.log_time),
        };
        if let Some(log_time) = log_time {
            self.history.record_execution(client, number, log_time);
        }
    }

    /// Records that a client accepted the result of the entry at index `applied`.
    pub(crate) fn watch_result(&mut self, client: ClientId, number: RequestNumber, applied: LogIndex) {
        if let Some(entry) = self.checks.decided_entry(applied) {
            self.history.record_accepted_execution(client, number, entry.log_time);
        }
    }

    /// Records a client's verdict in the history. An operation with an unknown outcome stays pending forever.
    pub(crate) fn watch_response(
        &mut self,
        client: ClientId,
        number: RequestNumber,
        verdict: Verdict,
        response: Option<&CommandResult>,
    ) {
        match (verdict, response) {
            (Verdict::Ok, Some(CommandResult::Value(value))) => {
                self.history.respond(self.now, client, number, value.as_deref());
            }
            (Verdict::Ok, Some(CommandResult::Rejected(_))) => self.history.respond(self.now, client, number, None),
            (Verdict::Ok, Some(response @ (CommandResult::Written { .. } | CommandResult::Item(_)))) => {
                self.history.respond_with(self.now, client, number, response.clone());
            }
            (Verdict::Failed, _) => self.history.reject(client, number),
            (Verdict::Ok, Some(CommandResult::Malformed) | None) | (Verdict::Unknown | Verdict::Early, _) => {}
        }
    }

    /// Records an early acknowledgement. The operation stays pending for the linearizability check.
    pub(crate) fn watch_early_response(&mut self, name: RequestKey, index: LogIndex, term: Term, cause: RecordId) {
        if let Some(outcome) = self.early_acks.record_ack(name, index, term, &*self.checks) {
            self.record_early_outcome(outcome, cause);
        }
    }

    /// Records whether an early-acknowledged request committed or was lost.
    fn record_early_outcome(&mut self, outcome: EarlyOutcome, cause: RecordId) {
        let EarlyOutcome { client, number, index, term, fate } = outcome;
        let client = crate::session_ids::owner(client);
        if fate == EarlyAckOutcome::Lost {
            self.coverage.early_lost += 1;
        }
        if let Some(owner) = self.clients.iter_mut().find(|owner| owner.setup.id == client)
            && let Some(operation) = owner.operation_view_mut(number)
        {
            operation.early = Some(fate);
        }
        let stamp = Stamp { at: self.now, cause: Some(cause), node: None };
        self.recorder.emit(stamp, || Body::EarlyAckResolved { client, number, index, term, fate });
    }

    /// Reports a violation of `property`.
    #[cold]
    pub(crate) fn report_violation(
        &mut self,
        node: Option<usize>,
        cause: Option<RecordId>,
        property: &str,
        detail: String,
    ) {
        let stamp = node.map_or(Stamp { at: self.now, cause, node: None }, |node| self.stamp(node, cause));
        let node = node.and_then(|index| self.nodes.get(index)).map(|node| node.id);
        let violation = Violation { at: self.now, node, property: property.into(), detail };
        self.store_violation(stamp, violation);
    }

    /// Records and stores a violation, up to `MAX_VIOLATIONS` per run.
    pub(crate) fn store_violation(&mut self, stamp: Stamp, violation: Violation) {
        if self.violations.len() >= MAX_VIOLATIONS {
            return;
        }
        self.recorder
            .emit(stamp, || Body::Violated { property: violation.property.clone(), detail: violation.detail.clone() });
        self.violations.push(violation);
    }
}

/// The node, if it is honest.
fn checked_node<P: SimProtocol>(nodes: &[SimNode<P>], index: usize) -> Option<&SimNode<P>> {
    nodes.get(index).filter(|node| node.adversary.is_none())
}
