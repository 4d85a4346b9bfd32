//! A node's status, counters and tracing spans.
//!
//! The event loop keeps plain counters. Metrics, health checks and exporters read copies of them.

use std::collections::BTreeMap;
use std::time::Duration;

use quorumscope_core::driver::Stall;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::hybrid::threat::Level;
use quorumscope_core::record::{Detail, NodeStatus, Role, SymptomKind};
use quorumscope_core::types::{LogIndex, NodeId};

use super::GroupId;
use super::failed_snapshots::SnapshotFailure;
use crate::storage::disk::Disk;

/// A point-in-time view of a node's state.
#[derive(Clone, Debug)]
pub struct Observation {
    /// The replica's group. `None` on a node with one group.
    pub group: Option<GroupId>,
    /// Role, term, leader, indexes, follower progress (on a leader) and protocol-specific details.
    pub status: NodeStatus,
    /// The index of the last log entry.
    pub last_index: LogIndex,
    /// The index that the node must apply to catch up, or `None` if it has caught up. Equals the applied index while
    /// the target is unknown.
    pub catching_up_to: Option<LogIndex>,
    /// The membership as of the applied index.
    pub members: Membership,
    /// The index of the latest durable snapshot, or 0 if there is none.
    pub snapshot_index: LogIndex,
    /// The size of that snapshot's data in bytes.
    pub snapshot_bytes: u64,
    /// The failure of the latest attempt to take a snapshot, if it has failed.
    pub snapshot_failure: Option<SnapshotFailure>,
    /// Why a state on disk cannot be exported for a peer that needs it.
    pub export_error: Option<String>,
    /// The number of pending client requests.
    pub pending: u64,
    /// How long the oldest pending write has been waiting for the disk.
    pub disk_wait: Duration,
    /// The peers that report low disk space.
    pub full_peers: Vec<NodeId>,
    /// The peers whose last handshake failed, with the reason.
    pub rejected_peers: Vec<(NodeId, String)>,
    /// Why the relay has closed the connection, until it accepts the node again.
    pub relay_error: Option<String>,
    /// The fatal error that halted the node, if any.
    pub fatal: Option<String>,
    /// Totals since the node started.
    pub counters: Counters,
    /// The current epoch number. Only set for Byzantine protocols.
    pub epoch: Option<u64>,
    /// Whether a quorum of the other replicas reports having a leader. Byzantine protocols only.
    pub peers_have_leader: bool,
    /// The last index that each peer acknowledged to this node.
    pub acknowledged: Vec<(NodeId, LogIndex)>,
    /// Why the node is not keeping up with its cluster, or `None` if it is.
    pub stall: Option<Stall>,
    /// The number of symptoms since the start, by the name of their kind. `None` if the node observes none.
    pub symptom_counts: Option<BTreeMap<&'static str, u64>>,
    /// The symptoms that have not ended.
    pub ongoing_symptoms: Vec<SymptomKind>,
    /// The other voters that lack an entry that was committed over 5 s ago. Empty on a Raft or Paxos follower.
    pub lagging_voters: Vec<NodeId>,
}

impl Observation {
    /// Why the node cannot save its state, or export it for a peer.
    pub fn snapshot_error(&self) -> Option<&str> {
        match &self.snapshot_failure {
            Some(failure) => Some(&failure.reason),
            None => self.export_error.as_deref(),
        }
    }

    /// On a leader, the highest index known to be replicated on `peer`.
    pub fn matched_by(&self, peer: NodeId) -> Option<LogIndex> {
        self.status.progress.iter().find(|progress| progress.node == peer).map(|progress| progress.matched)
    }

    /// The last index that `peer` acknowledged to this node, in any term.
    pub fn acknowledged_by(&self, peer: NodeId) -> Option<LogIndex> {
        self.acknowledged.iter().find(|(node, _)| *node == peer).map(|(_, index)| *index)
    }

    /// The threat level. The hybrid protocol computes its own. For PBFT and `HotStuff` it is `Critical` if there is
    /// proof of misbehaviour and `None` otherwise.
    pub fn threat(&self) -> Level {
        match self.status.detail.as_deref() {
            Some(Detail::Hybrid(replica)) => replica.threat,
            Some(detail) if !detail.convictions().is_empty() => Level::Critical,
            Some(_) | None => Level::None,
        }
    }
}

/// The state of one replica, as input for metrics and health checks.
#[derive(Clone, Debug)]
pub struct ReplicaReading {
    /// The name of the replica's group, if the node runs several.
    pub group: Option<String>,
    pub observation: Observation,
    pub disk: Disk,
}

/// Upper bounds of the commit latency histogram, in microseconds.
pub const LATENCY_BOUNDS_US: [u64; 14] =
    [100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 5_000_000];

/// Totals since a node started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counters {
    /// Elections in which this node was a candidate. Under PBFT and the hybrid, the view changes that it joined. Under
    /// `HotStuff`, the views in which it timed out.
    pub elections: u64,
    /// Leader changes seen by this node. In PBFT these are view changes.
    pub leader_changes: u64,
    /// Commands submitted to this node by clients.
    pub submitted: u64,
    /// Submitted commands that committed.
    pub committed: u64,
    /// Submitted commands that were rejected.
    pub rejected: u64,
    /// Reads served without a log entry.
    pub reads: u64,
    /// Histogram of commit latencies, not cumulative. Bucket `i` counts latencies above bound `i - 1` and up to bound
    /// `i` of [`LATENCY_BOUNDS_US`]. The last bucket counts the rest.
    pub latency: [u64; LATENCY_BOUNDS_US.len() + 1],
    /// The sum of all commit latencies in microseconds.
    pub latency_us: u64,
    /// Messages that could not be sent or decoded.
    pub messages_lost: u64,
    /// Messages dropped because of an invalid signature.
    pub forged: u64,
    /// Snapshots created or received.
    pub snapshots: u64,
    /// Failed attempts to save the state, or to export it for a peer.
    pub snapshot_failures: u64,
    /// Mode switches of the hybrid protocol.
    pub switches: u64,
}

impl Counters {
    pub fn on_committed(&mut self, latency_us: u64) {
        self.committed += 1;
        self.latency_us += latency_us;
        self.latency[LATENCY_BOUNDS_US.partition_point(|bound| *bound < latency_us)] += 1;
    }
}

/// Whether a replica has begun an [election](Counters::elections) between these two states.
pub(super) fn began_election(before: &NodeStatus, after: &NodeStatus) -> bool {
    match (before.detail.as_deref(), after.detail.as_deref()) {
        (Some(Detail::HotStuff(before)), Some(Detail::HotStuff(after))) => before.timed_out < after.timed_out,
        (Some(Detail::Pbft(_) | Detail::Hybrid(_)), _) => {
            before.term < after.term && before.term.instance() == after.term.instance()
        }
        _ => after.role == Role::Candidate && (before.role, before.term) != (after.role, after.term),
    }
}

/// A completed tracing span, ready for export.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceSpan {
    /// One of `consensus.propose`, `consensus.raft.election`, `consensus.raft.replicate`, `consensus.raft.snapshot`,
    /// `consensus.bft.consensus`, `consensus.hybrid.threat_detection`, `consensus.replication.apply` and
    /// `consensus.replication.snapshot`.
    pub name: &'static str,
    /// The trace ID, shared by all spans of one trace.
    pub trace: u64,
    /// Whether this span is the parent of the others in its trace.
    pub is_root: bool,
    /// Start and end, in microseconds since the Unix epoch.
    pub unix_us: (u64, u64),
    /// Whether the operation succeeded.
    pub ok: bool,
    /// Numeric attributes, such as `consensus.term` and `consensus.index`.
    pub attributes: Vec<(&'static str, u64)>,
}
