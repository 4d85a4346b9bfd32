//! The interface between a driver and its host: settings, the replica's state, packets and outputs.

use core::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::gateway::Completion;
use super::load::MachineLoad;
use super::reports::ProgressReport;
use super::request::RequestId;
use super::response::{ProposeError, Response};
use super::tracker::LogLoss;
use crate::entry::Proposal;
use crate::log::Log;
use crate::protocol::{Outcome, ReadRequest};
use crate::record::{NodeStatus, Role};
use crate::types::{ClientId, LogIndex, MonoTime, NodeId, RequestNumber, Term, TimeDelta};

/// The kinds of protocol that a driver treats differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProtocolFamily {
    /// The log contains uncommitted entries, followers serve linearizable reads, and a leader can transfer leadership.
    Raft,
    /// The log contains only chosen entries, and only the leader serves linearizable reads.
    Paxos,
    /// A Byzantine protocol with a stable primary: PBFT or the hybrid.
    Pbft,
    /// A Byzantine protocol whose leaders rotate, and that is silent while it is idle.
    HotStuff,
}

impl ProtocolFamily {
    /// Whether the protocol tolerates Byzantine faults. If so, replicas sign requests and exchange progress reports.
    #[must_use]
    pub const fn is_byzantine(self) -> bool {
        matches!(self, Self::Pbft | Self::HotStuff)
    }
}

/// The settings of a driver.
#[derive(Clone, Debug)]
pub struct Settings {
    /// This node's ID.
    pub node: NodeId,
    /// The replica's protocol.
    pub family: ProtocolFamily,
    /// Whether commands in the internal session are retried until their deadline. A Raft or Paxos follower then also
    /// forwards them to the leader.
    pub retries: bool,
    /// How long a replica waits for a silent leader at first.
    pub leader_timeout: TimeDelta,
    /// The log size in bytes above which the driver requests a snapshot.
    pub log_limit_bytes: Option<u64>,
    /// On a node with several groups, the preferred leaders while no disk is low on space. Otherwise `None`.
    pub leader_zones: Option<Vec<Vec<NodeId>>>,
}

impl Settings {
    /// How long a Byzantine replica first waits before it sends a request to all voters. The backoff ends at eight
    /// times this interval.
    #[must_use]
    pub fn resubmission_interval(&self) -> TimeDelta {
        TimeDelta(self.leader_timeout.0.saturating_mul(2) / 3)
    }
}

/// The replica's state at the time of a call.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The node's monotonic time.
    pub now: MonoTime,
    /// The replica's status, at most one turn old.
    pub status: &'a NodeStatus,
    /// The log, including entries that are not yet durable.
    pub log: &'a Log,
    /// The index of the last applied entry.
    pub applied: LogIndex,
    /// The voters of the latest known configuration, or of the current epoch.
    pub voters: &'a [NodeId],
    /// The replica's snapshots.
    pub snapshots: SnapshotState,
    /// How long the oldest pending write has been waiting for the disk.
    pub disk_wait: Duration,
    /// Whether the node is shutting down and accepts no new work.
    pub is_draining: bool,
    /// The state that is too expensive to collect for every call.
    pub host: &'a dyn Host,
}

impl Context<'_> {
    pub(super) fn is_leader(&self) -> bool {
        self.status.role == Role::Leader
    }
}

/// The state of a replica's snapshots.
#[derive(Clone, Copy, Debug, Default)]
pub struct SnapshotState {
    /// The index of the stored snapshot, or 0 if there is none.
    pub index: LogIndex,
    /// The size of the latest snapshot or checkpoint in bytes.
    pub bytes: u64,
    /// Whether a snapshot is being built or staged.
    pub is_busy: bool,
    /// When the last attempt to build or stage a snapshot ended.
    pub finished: Option<MonoTime>,
    /// The index of the latest checkpoint, if the last staged snapshot did not fit on the disk.
    pub oversized: Option<LogIndex>,
}

/// The queries that a driver makes of the program that runs it. None of them may block.
pub trait Host {
    /// The peers to which the node has a connection.
    fn connected(&self) -> Vec<NodeId>;

    /// Evaluates a query on the applied state.
    fn read(&self, query: &[u8]) -> Bytes;

    /// The protocol's [disputed checkpoint](crate::protocol::Protocol::disputed_checkpoint).
    fn disputed_checkpoint(&self) -> Option<LogIndex>;

    /// Whether the caller has stopped waiting for this request.
    fn is_abandoned(&self, request: RequestId) -> bool;

    /// Reserves disk space for a command of this size. Returns `false` if there is not enough.
    fn reserve_space(&self, bytes: usize) -> bool;

    /// Whether disk space is so low that a snapshot should compact the log.
    fn is_disk_tight(&self) -> bool;

    /// Whether a write is blocked for lack of disk space.
    fn is_disk_blocked(&self) -> bool;

    /// The size of the stored log and snapshot in bytes.
    fn stored_bytes(&self) -> u64;

    /// The load of a state machine that runs beside the event loop. `None` if the machine runs on it.
    fn machine_load(&self) -> Option<MachineLoad> {
        None
    }
}

/// A packet between the drivers of two nodes. The transport may lose, delay and reorder packets, but must not
/// duplicate them: the rejection of one copy of a command would say nothing about the other.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Packet {
    /// Asks the receiver to start an election, because the sender is a leader that is low on disk space or whose state
    /// machine hangs.
    TakeOver,
    /// A Byzantine replica's progress.
    Progress(ProgressReport),
    /// A command that a follower forwards to its leader.
    Forward {
        /// The command.
        proposal: Proposal,
        /// Whether the command may make the state larger.
        adds_data: bool,
    },
    /// The outcome of a forwarded command.
    Response {
        /// The command's client ID and request number.
        name: (ClientId, RequestNumber),
        /// The leader's response.
        outcome: Outcome,
        /// The term of the command's entry, if it was applied.
        term: Option<Term>,
    },
    /// Rejects the forwarded command with this client ID and request number, for lack of disk space.
    DiskFull((ClientId, RequestNumber)),
    /// The load of a busy leader's state machine.
    Load(MachineLoad),
}

/// An action for the host.
#[derive(Clone, Debug)]
pub enum Output {
    /// Give the caller its result. Each request gets exactly one.
    Respond(RequestId, Result<Response, ProposeError>),
    /// Send a packet. If it certainly did not leave the node, call [`on_unsent`](super::Driver::on_unsent).
    Send(NodeId, Packet),
    /// Pass these proposals to the replica.
    Propose(Vec<Proposal>),
    /// Pass these reads to the replica.
    Read(Vec<ReadRequest>),
    /// Sign one bundle with the node's key, and pass it to the replica.
    Sign {
        /// The proposals of one client, in ascending order.
        proposals: Vec<Proposal>,
        /// Whether to send the bundle to the other voters too.
        broadcast: bool,
    },
    /// Request a snapshot from the replica.
    TakeSnapshot,
    /// Request a leadership transfer to this node.
    TransferLeadership(NodeId),
    /// Fire the replica's timer, so that it starts an election.
    StartElection,
    /// Set the replica's preferred leaders, best first.
    PreferLeaders(Vec<Vec<NodeId>>),
    /// For metrics: a command has arrived.
    Submitted,
    /// For metrics: a request has completed.
    Completed(Completion),
    /// A peer has lost entries that it had acknowledged, and must not vote until it is repaired. Each message that shows
    /// the loss repeats this output.
    PeerLostEntries(LogLoss),
}
