//! Counters, tracing spans and log messages of a running node.
//!
//! The monitor compares each status with the previous one. It never affects the protocol, and drops spans if the
//! exporter falls behind. `quorumscope analyze` parses the log messages, which `extras/analyzer/core/src/logs/quorumscope.rs`
//! lists.

use quorumscope_core::driver::Completion;
use quorumscope_core::protocols::hybrid::Phase;
use quorumscope_core::record::{Detail, NodeStatus, Role};
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{LogIndex, MonoTime, NodeId, Term};
use tokio::sync::mpsc;

use crate::os::clock::Clock;
use crate::runtime::GroupId;
use crate::runtime::hooks::Hooks;
use crate::runtime::observed::{Counters, TraceSpan, began_election};

/// The random stream for trace IDs, distinct from other users of the same seed.
const TRACE_ID_STREAM: u64 = 0x5a;

/// The start and the end of an operation.
type Interval = (MonoTime, MonoTime);

/// The channel to the span exporter and the sampling interval `n`: one in `n` commands is traced.
pub type Tracing = (mpsc::Sender<TraceSpan>, u64);

/// Observes one replica.
pub struct Monitor {
    pub counters: Counters,
    /// The most recent status.
    pub status: NodeStatus,
    hooks: Box<dyn Hooks>,
    clock: Clock,
    tracing: Option<Tracing>,
    rng: Rng,
    is_byzantine: bool,
    /// `None` on a node with one group. Only such a node logs role changes and snapshots.
    group: Option<GroupId>,
    /// When the current election campaign began, and the `tracing` span that lasts until it ends.
    campaign: Option<(MonoTime, tracing::Span)>,
    /// The last known leader, with its term.
    last_leader: Option<(NodeId, Term)>,
}

impl Monitor {
    pub fn new(
        hooks: Box<dyn Hooks>,
        clock: Clock,
        tracing: Option<Tracing>,
        seed: u64,
        group: Option<GroupId>,
    ) -> Self {
        Self {
            counters: Counters::default(),
            status: NodeStatus::default(),
            hooks,
            clock,
            tracing,
            rng: Rng::new(seed, TRACE_ID_STREAM),
            is_byzantine: false,
            group,
            campaign: None,
            last_leader: None,
        }
    }

    /// Compares `status` with the previous status and reports the changes.
    pub fn observe(&mut self, now: MonoTime, status: NodeStatus) {
        let previous = std::mem::replace(&mut self.status, status);
        let NodeStatus { role, term, leader, commit, applied, .. } = self.status;
        self.is_byzantine = matches!(self.detail(), Some(Detail::Pbft(_) | Detail::HotStuff(_) | Detail::Hybrid(_)));
        // HotStuff rotates its leader with every block, which is not worth logging.
        let rotates_leader = matches!(self.detail(), Some(Detail::HotStuff(_)));
        let should_log = !rotates_leader && self.group.is_none();

        if (previous.role, previous.term) != (role, term) {
            self.hooks.on_state(role, term.within_instance());
            if should_log {
                if (previous.role, previous.term) == (Role::Leader, term) {
                    tracing::warn!(term = term.0, "stepped down");
                }
                tracing::info!(term = term.0, was = previous.role.name(), "became {}", role.name());
            }
            if !rotates_leader {
                self.track_campaign(now, role, term);
            }
        }

        if previous.leader != leader {
            self.hooks.on_leader(leader, term.within_instance());
            if should_log
                && leader.is_none()
                && let Some(old_leader) = previous.leader
            {
                tracing::warn!(leader = %old_leader, term = term.0, "lost the leader");
            }
        }

        if began_election(&previous, &self.status) {
            self.counters.elections += 1;
        }
        if let Some(leader) = leader
            && self.last_leader != Some((leader, term))
        {
            self.last_leader = Some((leader, term));
            self.counters.leader_changes += 1;
            if should_log {
                tracing::info!(%leader, term = term.0, "following a new leader");
            }
        }

        if previous.commit < commit {
            self.hooks.on_commit(previous.commit, commit);
        }
        if previous.applied < applied {
            self.hooks.on_apply(previous.applied, applied);
        }
        self.observe_threat(now, previous.detail.as_deref());
    }

    fn detail(&self) -> Option<&Detail> {
        self.status.detail.as_deref()
    }

    fn track_campaign(&mut self, now: MonoTime, role: Role, term: Term) {
        if matches!(role, Role::PreCandidate | Role::Candidate) {
            self.campaign.get_or_insert_with(|| (now, tracing::info_span!("consensus.raft.election")));
        } else if let Some((started_at, _span)) = self.campaign.take() {
            let has_won = role == Role::Leader;
            self.emit_root_span("consensus.raft.election", (started_at, now), has_won, &[("consensus.term", term.0)]);
        }
    }

    fn observe_threat(&mut self, now: MonoTime, previous: Option<&Detail>) {
        let Some(Detail::Hybrid(previous)) = previous else { return };
        let Some(Detail::Hybrid(current)) = self.detail() else { return };
        let phase = current.phase;
        let threat = current.threat;
        let has_threat_changed = previous.threat != threat;

        if previous.phase != phase && matches!(phase, Phase::Rounds | Phase::Bft) {
            self.counters.switches += 1;
            tracing::warn!(?phase, "switched protocol");
        }
        if has_threat_changed {
            tracing::warn!(?threat, "the threat level changed");
            let level = [("consensus.threat_level", threat as u64)];
            self.emit_root_span("consensus.hybrid.threat_detection", (now, now), true, &level);
        }
    }

    /// Records a completed request. `apply_interval` is when the state machine started and finished applying its batch.
    pub fn on_request_completed(&mut self, now: MonoTime, completion: Completion, apply_interval: Interval) {
        match completion {
            Completion::Committed { since: started_at, index } => {
                self.counters.on_committed((now - started_at).0);
                if let Some((_, sampling_interval)) = &self.tracing
                    && (self.counters.committed - 1).is_multiple_of(*sampling_interval)
                {
                    self.trace_command(started_at, now, index, apply_interval);
                }
            }
            Completion::Read => self.counters.reads += 1,
            Completion::Rejected => self.counters.rejected += 1,
            Completion::Other => {}
        }
    }

    /// Emits the spans of a command that committed at `index`.
    fn trace_command(&mut self, start: MonoTime, end: MonoTime, index: LogIndex, apply_interval: Interval) {
        let attributes = [("consensus.term", self.status.term.0), ("consensus.index", index.0)];
        let trace = self.emit_root_span("consensus.propose", (start, end), true, &attributes);

        // A forwarded command can complete before the local replica has applied it.
        let (apply_start, _) = apply_interval;
        let is_applied_here = index <= self.status.applied && apply_start >= start;
        let ordering_end = if is_applied_here { apply_start } else { end };
        let ordering_span_name = if self.is_byzantine { "consensus.bft.consensus" } else { "consensus.raft.replicate" };
        self.emit_span(ordering_span_name, trace, false, (start, ordering_end), true, &attributes);
        if is_applied_here {
            self.emit_span("consensus.replication.apply", trace, false, apply_interval, true, &attributes);
        }
    }

    pub fn on_snapshot_created(&mut self, interval: Interval, index: LogIndex, bytes: u64) {
        self.record_snapshot(true, interval, index, bytes);
    }

    pub fn on_snapshot_restored(&mut self, interval: Interval, index: LogIndex, bytes: u64) {
        self.record_snapshot(false, interval, index, bytes);
    }

    /// Records a snapshot that the node created or restored during `interval`.
    fn record_snapshot(&mut self, is_created: bool, interval: Interval, index: LogIndex, bytes: u64) {
        self.counters.snapshots += 1;
        let name = if is_created { "consensus.raft.snapshot" } else { "consensus.replication.snapshot" };
        if self.group.is_none() {
            let action = if is_created { "created" } else { "restored" };
            let (start, end) = interval;
            tracing::info!(index = index.0, bytes, took_ms = (end - start).0 / 1_000, "{action} a snapshot");
        }
        self.emit_root_span(name, interval, true, &[("consensus.index", index.0), ("consensus.snapshot.bytes", bytes)]);
    }

    fn emit_root_span(
        &mut self,
        name: &'static str,
        interval: Interval,
        ok: bool,
        attributes: &[(&'static str, u64)],
    ) -> u64 {
        let trace = self.rng.bits().max(1);
        self.emit_span(name, trace, true, interval, ok, attributes);
        trace
    }

    fn emit_span(
        &self,
        name: &'static str,
        trace: u64,
        is_root: bool,
        (start, end): Interval,
        ok: bool,
        attributes: &[(&'static str, u64)],
    ) {
        let Some((spans, _)) = &self.tracing else { return };
        let unix_us = (self.clock.unix_us(start), self.clock.unix_us(end));
        let mut attributes = attributes.to_vec();
        if let Some(group) = self.group {
            attributes.push(("consensus.group", group.0.into()));
        }
        drop(spans.try_send(TraceSpan { name, trace, is_root, unix_us, ok, attributes }));
    }
}
