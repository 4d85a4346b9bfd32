//! What a node reports about itself: status, counters and spans.
//!
//! The event loop keeps plain counters. Metrics, health checks and exporters read copies of them.

use std::time::Duration;

use quorumscope_core::executor::Durable;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::hybrid::threat::Level;
use quorumscope_core::record::{Detail, NodeStatus, Recordable, Role};
use quorumscope_core::types::{LogIndex, NodeId, Term};

use crate::node::tracker::{Loss, Tracker};
use crate::storage::disk::Disk;

/// A node's state at one moment.
#[derive(Clone, Debug)]
pub struct Observed {
    /// Role, term, leader, indexes, a leader's view of its followers, and the protocol's own detail.
    pub status: NodeStatus,
    /// The last index of its log.
    pub last_index: LogIndex,
    /// The commit index that it must still apply to have caught up. Its applied index while it knows no such goal.
    pub catching_up_to: Option<LogIndex>,
    /// The members as of its applied index.
    pub members: Membership,
    /// The index of its newest snapshot, or 0.
    pub snapshot_index: LogIndex,
    /// The size of that snapshot's state.
    pub snapshot_bytes: u64,
    /// Requests that wait for an answer.
    pub pending: u64,
    /// How long its oldest unfinished write has waited for the disk.
    pub disk_wait: Duration,
    /// The peers that say that their disks lack room.
    pub full_peers: Vec<NodeId>,
    /// Why the node has stopped, if it has.
    pub broken: Option<String>,
    /// Totals since the node started.
    pub counters: Counters,
    /// The number of its epoch, under a Byzantine protocol.
    pub(crate) epoch: Option<u64>,
    /// Whether a quorum of other Byzantine replicas has a leader.
    pub(crate) others_are_led: bool,
    /// The index that each peer has last acknowledged to it.
    pub(crate) acknowledged: Vec<(NodeId, LogIndex)>,
    /// The peers that have held less than they acknowledged.
    pub(crate) losses: Vec<Loss>,
}

impl Observed {
    pub(crate) fn of<P: Recordable, M, H>(
        node: &Durable<P, M, H>,
        tracker: &Tracker,
        pending: usize,
        disk_wait: Duration,
        counters: Counters,
    ) -> Self {
        Self {
            status: node.protocol().node_status(),
            last_index: node.log().last_index(),
            catching_up_to: tracker.catching_up_to(node.applied()),
            members: node.members().clone(),
            snapshot_index: node.snapshot().map_or(LogIndex::ZERO, |snapshot| snapshot.meta.index),
            snapshot_bytes: node.snapshot().map_or(0, |snapshot| snapshot.data.len() as u64),
            pending: pending as u64,
            disk_wait,
            full_peers: Vec::new(),
            broken: node.broken().map(str::to_owned),
            counters,
            epoch: None,
            others_are_led: false,
            acknowledged: tracker.acknowledged(),
            losses: tracker.losses(),
        }
    }

    /// The hybrid rates its threat. PBFT and `HotStuff` know two levels: a proven lie, or none.
    pub(crate) fn threat(&self) -> Level {
        match self.status.detail.as_deref() {
            Some(Detail::Hybrid(replica)) => replica.threat,
            Some(detail) if !detail.convictions().is_empty() => Level::Critical,
            Some(_) | None => Level::None,
        }
    }
}

/// One replica, as metrics and health checks see it.
#[derive(Clone, Debug)]
pub(crate) struct Reading {
    /// The name of its group, if the node runs several.
    pub(crate) group: Option<String>,
    pub(crate) now: Observed,
    pub(crate) disk: Disk,
}

/// Upper bounds of the commit latency histogram, in microseconds.
pub const LATENCY_BOUNDS_US: [u64; 14] =
    [100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 5_000_000];

/// Totals since a node started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Elections in which it was a candidate.
    pub elections: u64,
    /// Times it learned of a new leader. Under PBFT these are view changes.
    pub leader_changes: u64,
    /// Commands that clients submitted here.
    pub submitted: u64,
    /// Those that committed.
    pub committed: u64,
    /// Those that it refused.
    pub rejected: u64,
    /// Reads that it answered beside the log.
    pub reads: u64,
    /// Committed commands by latency. Element i counts those up to bound i of [`LATENCY_BOUNDS_US`] and above the one
    /// before. The last element counts the rest.
    pub latency: [u64; LATENCY_BOUNDS_US.len() + 1],
    /// The sum of their latencies.
    pub latency_us: u64,
    /// Messages that it could not send or decode.
    pub messages_lost: u64,
    /// Messages that it dropped for a bad signature.
    pub forged: u64,
    /// Snapshots that it made or received.
    pub snapshots: u64,
    /// Switches of the hybrid between its two modes.
    pub switches: u64,
}

impl Counters {
    pub(crate) fn on_committed(&mut self, latency_us: u64) {
        self.committed += 1;
        self.latency_us += latency_us;
        self.latency[LATENCY_BOUNDS_US.partition_point(|bound| *bound < latency_us)] += 1;
    }
}

/// Counts a replica's candidacies and leaders.
#[derive(Debug, Default)]
pub(crate) struct Elections {
    state: Option<(Role, Term)>,
    leader: Option<(NodeId, Term)>,
}

impl Elections {
    /// Takes the replica's state after some steps. Returns the leader if it is new.
    pub(crate) fn count(
        &mut self,
        counters: &mut Counters,
        role: Role,
        term: Term,
        leader: Option<NodeId>,
    ) -> Option<NodeId> {
        let changed = self.state.replace((role, term)) != Some((role, term));
        counters.elections += u64::from(changed && role == Role::Candidate);
        let new = leader.filter(|leader| self.leader.replace((*leader, term)) != Some((*leader, term)));
        counters.leader_changes += u64::from(new.is_some());
        new
    }
}

/// A finished operation, for a tracing backend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    /// One of `consensus.propose`, `consensus.raft.election`, `consensus.raft.replicate`, `consensus.raft.snapshot`,
    /// `consensus.bft.consensus`, `consensus.hybrid.threat_detection`, `consensus.replication.apply` and
    /// `consensus.replication.snapshot`.
    pub name: &'static str,
    /// Spans with the same number belong to one trace.
    pub trace: u64,
    /// Whether this span is the parent of the others in its trace.
    pub is_root: bool,
    /// Start and end, in microseconds of unix time.
    pub unix_us: (u64, u64),
    /// Whether it succeeded.
    pub ok: bool,
    /// Numbers such as `consensus.term` and `consensus.index`.
    pub attributes: Vec<(&'static str, u64)>,
}
