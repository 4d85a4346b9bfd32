//! Counters, tracing spans and log messages of a running node.
//!
//! The monitor compares each status with the previous one. It never affects the protocol, and drops spans if the
//! exporter falls behind. `quorumscope analyze` parses the log messages, which `analyzer/core/src/logs/quorumscope.rs`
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

/// The channel to the span exporter and the sampling interval `n`: one in `n` commands is traced.
pub type Tracing = (mpsc::Sender<TraceSpan>, u64);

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
    campaigns_since: Option<(MonoTime, tracing::Span)>,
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
            rng: Rng::new(seed, 0x5a),
            is_byzantine: false,
            group,
            campaigns_since: None,
            last_leader: None,
        }
    }

    /// Compares `status` with the previous status and reports the changes.
    pub fn observe(&mut self, now: MonoTime, status: NodeStatus) {
        let before = std::mem::replace(&mut self.status, status);
        let NodeStatus { role, term, leader, commit, applied, .. } = self.status;
        self.is_byzantine = matches!(self.detail(), Some(Detail::Pbft(_) | Detail::HotStuff(_) | Detail::Hybrid(_)));
        // HotStuff rotates its leader with every block, which is not worth logging.
        let rotates = matches!(self.detail(), Some(Detail::HotStuff(_)));
        let is_news = !rotates && self.group.is_none();
        if (before.role, before.term) != (role, term) {
            self.hooks.on_state(role, term.within_instance());
            if is_news {
                if (before.role, before.term) == (Role::Leader, term) {
                    tracing::warn!(term = term.0, "stepped down");
                }
                tracing::info!(term = term.0, was = before.role.name(), "became {}", role.name());
            }
            if !rotates {
                self.on_role(now, role, term);
            }
        }
        if before.leader != leader {
            self.hooks.on_leader(leader, term.within_instance());
            if let (None, Some(lost), true) = (leader, before.leader, is_news) {
                tracing::warn!(leader = %lost, term = term.0, "lost the leader");
            }
        }
        self.counters.elections += u64::from(began_election(&before, &self.status));
        if let Some(leader) = leader
            && self.last_leader != Some((leader, term))
        {
            self.last_leader = Some((leader, term));
            self.counters.leader_changes += 1;
            if is_news {
                tracing::info!(%leader, term = term.0, "following a new leader");
            }
        }
        if before.commit < commit {
            self.hooks.on_commit(before.commit, commit);
        }
        if before.applied < applied {
            self.hooks.on_apply(before.applied, applied);
        }
        self.observe_threat(now, before.detail.as_deref());
    }

    fn detail(&self) -> Option<&Detail> {
        self.status.detail.as_deref()
    }

    fn on_role(&mut self, now: MonoTime, role: Role, term: Term) {
        if matches!(role, Role::PreCandidate | Role::Candidate) {
            self.campaigns_since.get_or_insert_with(|| (now, tracing::info_span!("consensus.raft.election")));
        } else if let Some((since, _span)) = self.campaigns_since.take() {
            self.root("consensus.raft.election", (since, now), role == Role::Leader, &[("consensus.term", term.0)]);
        }
    }

    fn observe_threat(&mut self, now: MonoTime, before: Option<&Detail>) {
        let (Some(Detail::Hybrid(before)), Some(Detail::Hybrid(after))) = (before, self.detail()) else { return };
        let (phase, threat, changed) = (after.phase, after.threat, before.threat != after.threat);
        if before.phase != phase && matches!(phase, Phase::Rounds | Phase::Bft) {
            self.counters.switches += 1;
            tracing::warn!(?phase, "switched protocol");
        }
        if changed {
            tracing::warn!(?threat, "the threat level changed");
            let level = [("consensus.threat_level", threat as u64)];
            self.root("consensus.hybrid.threat_detection", (now, now), true, &level);
        }
    }

    /// Records a completed request. `applying` is when the state machine started and finished applying its batch.
    pub fn on_finished(&mut self, now: MonoTime, finished: Completion, applying: (MonoTime, MonoTime)) {
        let (since, index) = match finished {
            Completion::Committed { since, index } => (since, index),
            Completion::Read => return self.counters.reads += 1,
            Completion::Rejected => return self.counters.rejected += 1,
            Completion::Other => return,
        };
        self.counters.on_committed((now - since).0);
        if self.tracing.as_ref().is_some_and(|(_, one_in)| (self.counters.committed - 1).is_multiple_of(*one_in)) {
            let attributes = [("consensus.term", self.status.term.0), ("consensus.index", index.0)];
            let trace = self.root("consensus.propose", (since, now), true, &attributes);
            let ordering = if self.is_byzantine { "consensus.bft.consensus" } else { "consensus.raft.replicate" };
            // A forwarded command can complete before the local replica has applied it.
            let is_applied_here = index <= self.status.applied && applying.0 >= since;
            self.span(
                ordering,
                (trace, false),
                (since, if is_applied_here { applying.0 } else { now }),
                true,
                &attributes,
            );
            if is_applied_here {
                self.span("consensus.replication.apply", (trace, false), applying, true, &attributes);
            }
        }
    }

    /// Records a snapshot that the node created (`made`) or restored.
    pub fn on_snapshot(&mut self, made: bool, time: (MonoTime, MonoTime), index: LogIndex, bytes: u64) {
        self.counters.snapshots += 1;
        let (name, action) =
            if made { ("consensus.raft.snapshot", "created") } else { ("consensus.replication.snapshot", "restored") };
        if self.group.is_none() {
            tracing::info!(index = index.0, bytes, took_ms = (time.1 - time.0).0 / 1_000, "{action} a snapshot");
        }
        self.root(name, time, true, &[("consensus.index", index.0), ("consensus.snapshot.bytes", bytes)]);
    }

    fn root(
        &mut self,
        name: &'static str,
        time: (MonoTime, MonoTime),
        ok: bool,
        attributes: &[(&'static str, u64)],
    ) -> u64 {
        let trace = self.rng.bits().max(1);
        self.span(name, (trace, true), time, ok, attributes);
        trace
    }

    fn span(
        &self,
        name: &'static str,
        (trace, is_root): (u64, bool),
        (start, end): (MonoTime, MonoTime),
        ok: bool,
        attributes: &[(&'static str, u64)],
    ) {
        let Some((spans, _)) = &self.tracing else { return };
        let unix_us = (self.clock.unix_us(start), self.clock.unix_us(end));
        let group = self.group.map(|group| ("consensus.group", group.0.into()));
        let attributes = attributes.iter().copied().chain(group).collect();
        drop(spans.try_send(TraceSpan { name, trace, is_root, unix_us, ok, attributes }));
    }
}
