//! The interface between a protocol and its executor.
//!
//! A protocol is a deterministic state machine. [`Protocol::step`] takes one input and fills [`Effects`]. The caller
//! supplies the time and the random seed.
//!
//! A message that depends on durable state names the write that stores it (`after`). The executor must hold the message
//! until that write completes.
//!
//! [`Protocol`] states the executor's contract.
//!
//! See `effects` for the effect buffer, `raft` for an implementation, and `record` for the records that executors
//! publish.

mod effects;
mod evaluation;
mod operator;
mod priority;
mod status;

use core::fmt::Debug;
use core::hash::Hash;
use std::sync::Arc;

use bytes::Bytes;
pub use effects::Effects;
pub use evaluation::{Evaluation, Operand, RuleOutcome};
pub use operator::{ChangeOutcome, ChangeRejection, OperatorResponse, TransferRejection};
pub use priority::{BACKLOG_BYTES, LINK_QUEUE_BYTES, Priority};
use serde::{Deserialize, Serialize};
pub use status::{Progress, Role, Status, TableExtent, Timer, TimerKind, TransferProgress};

use crate::client::reply::Reply;
use crate::client::request::Bundle;
use crate::conviction::Conviction;
use crate::crypto::SignatureCheck;
use crate::entry::Proposal;
use crate::membership::{Edge, MembershipChange};
use crate::snapshot::{Snapshot, TakenSnapshot};
use crate::storage::{DiskImage, Hard, Write};
use crate::types::{
    ClientId, Digest, LogIndex, MonoTime, NodeId, Now, RequestNumber, Term, TimeDelta, WallTime, WriteId,
};
use crate::usage::BufferUsage;

/// An effect of protocol `P`.
pub type EffectOf<P> = Effect<<P as Protocol>::Message, <P as Protocol>::Hard, <P as Protocol>::Event>;

/// The effect buffer of protocol `P`.
pub type EffectsOf<P> = Effects<<P as Protocol>::Message, <P as Protocol>::Hard, <P as Protocol>::Event>;

/// A deterministic protocol: the same inputs at the same times give the same effects.
///
/// An *executor* runs the protocol: it starts a node with [`recover`](Self::recover), calls [`step`](Self::step) for
/// each input in turn, and executes the resulting effects in order. A step may produce no effects.
/// `DurableExecutor` is that executor in nodes, tabs and the simulator.
///
/// # Storage
/// - Give a new node [`DiskImage::formatted`] with the cluster's initial members, even if it joins later. It then waits
///   for a leader to send the log. [`DiskImage::empty`] means a lost store. Such a node may have forgotten a vote, so
///   it stays silent.
/// - An *incarnation* lasts from a start to the next crash or shutdown. Increment and sync [`DiskImage::incarnation`]
///   before each call of [`recover`](Self::recover). Write IDs carry it, so that a node can ignore write completions
///   from before a crash.
///
/// # Executor contract
/// 1. Writes complete in ID order and are reported with [`Input::Written`] once they are durable. A report also
///    covers all earlier writes.
/// 2. A message with `after: Some(t)` is sent only after write `t` is durable.
/// 3. Entries are applied in log order, and each [`Effect::Apply`] is reported with [`Input::Applied`] in the same
///    order. One report may cover several effects or a part of one, and other inputs may precede it.
/// 4. The report's `results` are those of the applied commands, in log order. A client whose result is missing gets no
///    response. `results` may be empty if no command was applied, or on a non-leader, which does not respond to
///    clients.
/// 5. The state machine starts from the stored snapshot. [`Effect::Restore`] replaces its state with the durable
///    snapshot and is reported with `Input::Applied`, without results.
/// 6. [`Effect::Snapshot`] may complete asynchronously. It is reported with [`Input::SnapshotTaken`], whose index may
///    be later than the requested one. The same applies to [`Effect::Project`], which is reported with
///    [`Input::Projected`], one at a time. [`Effect::Checkpoint`] is reported like a snapshot, but captures exactly the
///    state at that point of the effects. [`Effect::Stage`] is reported with [`Input::Staged`].
/// 7. [`Input::DeadlineReached`] is delivered once the node's clock reaches [`next_deadline`](Self::next_deadline). An
///    early or repeated delivery is harmless.
/// 8. After [`Effect::Fatal`] or [`Effect::Diverged`] the node is stopped and not stepped again.
/// 9. Entries of every kind advance the state machine's log time. A change of its next expiry time is reported with
///    [`Input::ExpiryAt`], which produces no effects by itself.
/// 10. If the cluster has edges, the executor calls `edge::tag_proposal` on each proposal before
///     delivering it. This overwrites any tags that the client has set.
/// 11. A message or request is delivered only if all signatures listed by [`claims`](Self::claims) and
///     [`request_claims`](Self::request_claims) at the time of delivery are valid. An executor that verifies signatures
///     in advance must call these methods again after a membership change (`epoch`). If
///     verification fails, the executor delivers [`Input::Forged`] with the peer from which the input arrived.
pub trait Protocol: Clone {
    /// The messages between nodes.
    type Message: Clone + Debug + PartialEq + Hash + Serialize + for<'de> Deserialize<'de>;
    /// The durable state apart from the log.
    type Hard: Hard + Debug + PartialEq + Hash + Serialize + for<'de> Deserialize<'de>;
    /// The events in which a node reports its decisions.
    type Event: Clone + Debug;
    /// The protocol-specific part of a node's [`Status`].
    type Detail: Debug;
    /// Validated settings, shared by all nodes.
    type Config: Clone + Debug;

    /// Starts `node` from its stored state. `seed` seeds the node's random number generator and must differ between
    /// nodes and between incarnations, or randomized timeouts would repeat.
    ///
    /// The caller has validated the settings, once for all nodes.
    /// `Raft::recover` does both.
    fn recover(config: &Self::Config, node: NodeId, image: &DiskImage<Self::Hard>, seed: u64, now: Now) -> Self;

    /// Handles one input and appends the resulting effects.
    fn step(&mut self, now: Now, input: Input<Self::Message>, out: &mut EffectsOf<Self>);

    /// The node's next deadline, on its own monotonic clock. There are no periodic ticks.
    fn next_deadline(&self) -> Option<MonoTime>;

    /// Notifies the node that its clock skips `time` before the next step, because a user fired its timer early. The
    /// skipped time did not really elapse and must not count as waiting time.
    fn clock_skipped(&mut self, time: TimeDelta) {
        let _ = time;
    }

    /// A leader's term, and the latest heartbeat round that it has started in that term. A request with a higher round
    /// has not been sent yet. `None` on other nodes, and for a protocol without such rounds.
    fn heartbeat_round(&self) -> Option<(Term, u64)> {
        None
    }

    /// Called before a message is delivered to a node whose state machine is far behind. Removes from it whatever would
    /// add to the log, and returns whether to deliver the rest. By default every message is dropped.
    fn throttle(&self, message: &mut Self::Message) -> bool {
        let _ = message;
        false
    }

    /// The bytes of commands, state and padding in a message. The executor limits these while messages wait for a write.
    /// The default of 0 suits a protocol such as Raft, in which no message with a payload waits.
    fn payload_bytes(message: &Self::Message) -> u64 {
        let _ = message;
        0
    }

    /// How a link with a backlog sends this message. An executor may ignore it, but heartbeats and votes then wait for
    /// bulk data, and a slow link causes elections. By default every message waits.
    fn priority(message: &Self::Message) -> Priority<Self::Message> {
        let _ = message;
        Priority::Ordered
    }

    /// The node's current status, for observers.
    fn status(&self) -> Status<Self::Detail>;

    /// Like [`status`](Self::status), but the detail omits its tables of slots, blocks and links, which only a viewer
    /// needs. Cheap enough to call after every step.
    fn status_summary(&self) -> Status<Self::Detail> {
        self.status()
    }

    /// Like [`status`](Self::status), but a long table may omit rows that are unchanged since the previous call. Only
    /// the node's recorder calls this, and no decision depends on whether it does.
    fn take_status(&mut self) -> (Status<Self::Detail>, TableExtent) {
        (self.status(), TableExtent::Complete)
    }

    /// The index of the oldest checkpoint that is not stable because the replicas have signed different states.
    /// Crash-tolerant protocols have none.
    fn disputed_checkpoint(&self) -> Option<LogIndex> {
        None
    }

    /// Whether the latest step's [`Effect::Apply`] may cover entries that are not durable on this node. After a crash,
    /// the log can then end before an entry that the state machine had applied.
    fn applies_unsynced(&self) -> bool {
        false
    }

    /// Whether the latest write may wait to share a sync with the next one. This ends at a
    /// [deadline](Self::next_deadline). It is only a hint, which an executor may ignore.
    fn may_defer_last_write(&self) -> bool {
        false
    }

    /// Checks the order of the node's indexes, watermarks and views between two steps. Simulators and test clusters
    /// call this after every step, so it must be cheap. With a rule switched off, nothing is promised or checked.
    ///
    /// # Errors
    /// Returns the first invariant that does not hold.
    fn check_invariants(&self) -> Result<(), &'static str>;

    /// Lists the size of each queue and cache, in time proportional to their number of items.
    fn buffers(&self, usage: &mut Vec<BufferUsage>) {
        let _ = usage;
    }

    /// Lists the signatures that the executor must verify before it delivers a message, including those inside
    /// certificates. Crash-tolerant protocols list none.
    fn claims(&self, from: NodeId, message: &Self::Message, claims: &mut Vec<SignatureCheck>) {
        let _ = (from, message, claims);
    }

    /// Lists the signatures that the executor must verify before it delivers a client's requests.
    fn request_claims(&self, bundle: &Bundle, claims: &mut Vec<SignatureCheck>) {
        let _ = (bundle, claims);
    }
}

/// An input to [`Protocol::step`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Input<M> {
    /// A verified message from a peer.
    Receive {
        /// The sender.
        from: NodeId,
        /// The message.
        message: M,
    },
    /// The node's clock has reached the deadline. Also delivered early, if the wall clock has jumped ahead.
    DeadlineReached,
    /// Client commands, in order.
    Propose(Vec<Proposal>),
    /// Signed and verified client commands, for Byzantine protocols.
    Requests(Vec<Arc<Bundle>>),
    /// The executor dropped a message with an invalid signature. The peer may have forged it or only forwarded it.
    Forged {
        /// The peer from which the message arrived.
        from: NodeId,
    },
    /// The write with this ID and all earlier writes are durable.
    Written(WriteId),
    /// The state machine has applied everything up to and including `through`.
    Applied {
        /// Last applied index.
        through: LogIndex,
        /// The results of the applied client commands, in log order.
        results: Vec<ApplyResult>,
    },
    /// An operator requests a membership change. Raft responds with [`Effect::RespondToOperator`]. Byzantine protocols
    /// ignore this input and use ordered requests (`epoch`).
    Reconfigure(Box<MembershipChange>),
    /// The snapshot requested by [`Effect::Snapshot`] or [`Effect::Checkpoint`] is complete.
    SnapshotTaken(Box<TakenSnapshot>),
    /// The partial snapshot requested by [`Effect::Project`] is complete.
    Projected {
        /// The last applied index of the state that was projected.
        index: LogIndex,
        /// The digest of the partial state.
        digest: Digest,
        /// The serialized partial state, including sessions.
        #[serde(with = "crate::readable")]
        data: Bytes,
    },
    /// An operator requests an immediate snapshot. A Byzantine replica stores its newest or its next stable checkpoint.
    TakeSnapshot,
    /// The state machine's next expiry changed to this log time.
    ExpiryAt(Option<WallTime>),
    /// All convictions that the state machine records. The executor reports them when the list grows.
    Convicted(Vec<Conviction>),
    /// Client reads that bypass the log, in order.
    Read(Vec<ReadRequest>),
    /// An operator requests a leadership transfer. Raft responds with [`Effect::RespondToOperator`]. The other
    /// protocols ignore this input.
    TransferLeadership {
        /// The next leader.
        to: NodeId,
    },
    /// The executor has finished an [`Effect::Stage`].
    Staged {
        /// The snapshot's index.
        index: LogIndex,
        /// Whether the disk had space for the snapshot.
        fits: bool,
    },
}

impl<M> Input<M> {
    /// Reports a snapshot whose bytes are not hashed yet.
    pub fn snapshot_taken(index: LogIndex, digest: Digest, data: Bytes) -> Self {
        Self::SnapshotTaken(Box::new(TakenSnapshot { index, digest, data: data.into() }))
    }

    /// Converts the message type with `convert`. Returns `None` if the conversion fails.
    pub fn with_message<N>(self, convert: impl FnOnce(M) -> Option<N>) -> Option<Input<N>> {
        Some(match self {
            Self::Receive { from, message } => Input::Receive { from, message: convert(message)? },
            Self::DeadlineReached => Input::DeadlineReached,
            Self::Propose(proposals) => Input::Propose(proposals),
            Self::Requests(bundles) => Input::Requests(bundles),
            Self::Forged { from } => Input::Forged { from },
            Self::Written(write_id) => Input::Written(write_id),
            Self::Applied { through, results } => Input::Applied { through, results },
            Self::Reconfigure(change) => Input::Reconfigure(change),
            Self::SnapshotTaken(taken) => Input::SnapshotTaken(taken),
            Self::Projected { index, digest, data } => Input::Projected { index, digest, data },
            Self::TakeSnapshot => Input::TakeSnapshot,
            Self::Staged { index, fits } => Input::Staged { index, fits },
            Self::ExpiryAt(expiry) => Input::ExpiryAt(expiry),
            Self::Convicted(convictions) => Input::Convicted(convictions),
            Self::Read(reads) => Input::Read(reads),
            Self::TransferLeadership { to } => Input::TransferLeadership { to },
        })
    }
}

/// A read-only query that needs no log entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReadRequest {
    /// The requesting client.
    pub client: ClientId,
    /// The client's request number.
    pub number: RequestNumber,
    /// The required consistency.
    pub consistency: ReadConsistency,
    /// The query, encoded for the state machine.
    #[serde(with = "crate::readable")]
    pub query: Bytes,
}

impl ReadRequest {
    /// Creates a linearizable read for [`Input::Read`]. The leader confirms its leadership with a round of messages
    /// before it responds.
    #[must_use]
    pub fn linearizable(client: ClientId, number: RequestNumber, query: impl Into<Bytes>) -> Self {
        Self { client, number, consistency: ReadConsistency::Index, query: query.into() }
    }
}

/// The consistency of a read that bypasses the log (thesis §6.4).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ReadConsistency {
    /// ReadIndex: the leader confirms its leadership with a round of messages. Linearizable.
    Index,
    /// The leader relies on its lease, and falls back to ReadIndex if the lease has expired. Linearizable while clock
    /// drift stays within its bound.
    Lease,
    /// The node reads its local applied state, which may be stale.
    Stale,
}

/// The result of one applied command.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ApplyResult {
    /// The command's log index.
    pub index: LogIndex,
    /// The client that proposed the command.
    pub client: ClientId,
    /// The client's request number.
    pub number: RequestNumber,
    /// The state machine's encoded result.
    #[serde(with = "crate::readable")]
    pub result: Bytes,
}

/// The response to a client request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Outcome {
    /// The command was committed and applied.
    Applied {
        /// The command's log index.
        index: LogIndex,
        /// The state machine's encoded result.
        #[serde(with = "crate::readable")]
        result: Bytes,
    },
    /// The node is not the leader. Nothing was appended, so the command will not take effect.
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// Too many requests are pending. Nothing was appended.
    Overloaded,
    /// The node lost leadership after appending the command. The command may still commit.
    Unknown,
    /// The result of a read that bypassed the log.
    Read {
        /// The state machine had applied everything up to this index.
        index: LogIndex,
        /// The consistency of the read. With `Stale`, newer values may exist.
        consistency: ReadConsistency,
        /// The state machine's encoded result.
        #[serde(with = "crate::readable")]
        result: Bytes,
    },
    /// The payload exceeds the entry size limit. Nothing was appended, and a retry cannot succeed.
    TooLarge {
        /// The payload's length in bytes.
        bytes: u64,
        /// The limit in bytes.
        limit: u32,
    },
    /// The leader has stored a relaxed command. The command has no result yet and may be lost with the leader.
    /// [`Outcome::Applied`] follows if it commits.
    Accepted {
        /// The command's index in the leader's log.
        index: LogIndex,
        /// The leader's term. The command is lost if an entry of another term commits at `index`.
        term: Term,
    },
    /// One replica's signed reply. The client waits for f+1 matching replies.
    Replied(Box<Reply>),
}

/// An action for the executor. Execute effects in order.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect<M, H, E> {
    /// Send a message to a peer once `after` is durable.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: M,
        /// The write that must be durable first.
        after: Option<WriteId>,
    },
    /// Write to the store, and report completion with [`Input::Written`].
    Write(Write<H>),
    /// Apply the committed entries in `from..=through`, and report completion with [`Input::Applied`].
    Apply {
        /// First index to apply.
        from: LogIndex,
        /// Last index to apply.
        through: LogIndex,
    },
    /// Snapshot the current state without blocking the node, and report completion with [`Input::SnapshotTaken`].
    Snapshot {
        /// The last applied index.
        index: LogIndex,
    },
    /// Capture the current state as a [tree](crate::tree) in memory, and report it with [`Input::SnapshotTaken`].
    Checkpoint {
        /// The last applied index.
        index: LogIndex,
        /// Whether this is the final state of an instance. A write will store it at once, so stage it before the
        /// report.
        is_final: bool,
    },
    /// Prepare the snapshot's file in the background, so that a later write of the snapshot does not delay the log.
    /// Report completion with [`Input::Staged`].
    Stage(Arc<Snapshot>),
    /// Replace the state with the durable snapshot, and report completion with [`Input::Applied`], without results.
    Restore {
        /// The snapshot's index.
        index: LogIndex,
    },
    /// Snapshot the key ranges that an edge subscribes to, and report completion with [`Input::Projected`].
    Project {
        /// The last applied index.
        index: LogIndex,
        /// The edge and its subscription.
        edge: Arc<Edge>,
    },
    /// Respond to a client.
    Respond {
        /// The client.
        client: ClientId,
        /// The client's request number.
        number: RequestNumber,
        /// The response.
        outcome: Outcome,
    },
    /// Respond to an operator's membership change or leadership transfer request.
    RespondToOperator(OperatorResponse),
    /// Stop the node, because the stated internal invariant is violated.
    Fatal(&'static str),
    /// Stop the node, because its state at this index differs from the checkpoint that a quorum signed.
    Diverged(LogIndex),
    /// An event for observers. The executor may drop it.
    Note(E),
    /// The result of one of the paper's rules, for the protocol debugger. The executor may drop it.
    Evaluated(Evaluation),
    /// Query the state machine, which has applied all entries up to `index`, and respond to the client with
    /// [`Outcome::Read`].
    Read {
        /// The client's read request.
        request: ReadRequest,
        /// The read index, which is already applied.
        index: LogIndex,
        /// The consistency of the read.
        consistency: ReadConsistency,
    },
}
