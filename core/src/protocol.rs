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
//! Read `effects` next: the buffer; then `raft`, or `record` for what executors publish.

mod effects;
mod operator;
mod status;

use core::fmt::Debug;
use core::hash::Hash;

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::client::reply::Reply;
use crate::client::request::Bundle;
use crate::conviction::Conviction;
use crate::crypto::Claim;
use crate::entry::Proposal;
use crate::membership::{Edge, MembershipChange};
use crate::snapshot::Taken;
use crate::storage::{DiskImage, Hard, Write};
use crate::types::{ClientId, Digest, LogIndex, Mono, NodeId, Now, RequestNumber, Span, Term, Ticket, Wall};

pub use effects::Effects;
pub use operator::{ChangeFate, ChangeRefusal, OperatorAnswer, TransferRefusal};
pub use status::{Progress, Role, Status, Timer, TimerKind, Transfer};

/// An effect of protocol `P`.
pub type EffectOf<P> = Effect<<P as Protocol>::Message, <P as Protocol>::Hard, <P as Protocol>::Event>;

/// The effect buffer of protocol `P`.
pub type EffectsOf<P> = Effects<<P as Protocol>::Message, <P as Protocol>::Hard, <P as Protocol>::Event>;

/// A deterministic protocol: the same inputs at the same times give the same effects.
///
/// An *executor* runs the protocol: it starts a node by [`recover`](Self::recover), calls [`step`](Self::step) with
/// each input, one after the other, and carries out the effects in their order. A step may have none.
/// [`Executor`](crate::executor::Executor) does this in memory, and [`Durable`](crate::executor::Durable) for a real
/// disk.
///
/// # A node's store
/// - Give a new node [`DiskImage::formatted`] with the cluster's initial members, even if it joins later. It then waits
///   for a leader to send the log. [`DiskImage::empty`] means a lost store. Such a node may have forgotten a vote, so
///   it stays silent.
/// - An *incarnation* lasts from a start to the next crash or shutdown. Increment and sync [`DiskImage::incarnation`]
///   before each call of [`recover`](Self::recover). Tickets carry it, so that a node can ignore write completions from
///   before a crash.
///
/// # What the executor promises
/// 1. Writes complete in the order of their tickets and are reported by [`Input::Written`] after they are durable. One
///    report may stand for several: it names the last.
/// 2. A send with `after: Some(t)` leaves once `t` is durable, never before.
/// 3. Entries are applied in the order of the log, and each [`Effect::Apply`] is reported by [`Input::Applied`] in the
///    same order. One report may stand for several.
/// 4. Its `results` are those of the applied commands in the order of the log. A client whose result is missing gets no
///    answer. They may be empty where no command was applied, and at a non-leader, which answers no client.
/// 5. A machine starts from the snapshot of the store. [`Effect::Restore`] puts the durable one in its place and is
///    reported like an application, without results.
/// 6. [`Effect::Snapshot`] may take its time and is reported by [`Input::SnapshotTaken`], with the index of the state
///    that it holds: it may be later than the one asked for. So may [`Effect::Project`], reported by
///    [`Input::Projected`], one at a time.
/// 7. [`Input::DeadlineReached`] comes once the node's clock reaches [`next_deadline`](Self::next_deadline); an early or
///    repeated one is harmless.
/// 8. After [`Effect::Broken`] the node is stopped and not stepped again.
/// 9. Entries of all kinds let the machine's log time pass. Where its next expiry changes, [`Input::ExpiryAt`] says so;
///    it has no effects by itself.
/// 10. Where the cluster has edges, a proposal's tags are set by [`edge::tagged`](crate::edge::tagged) before it is
///     handed in, overwriting any that its client has set.
/// 11. A message or request is handed in once all signatures hold that [`claims`](Self::claims) and
///     [`request_claims`](Self::request_claims) list at that moment: who verifies ahead of a step asks anew where the
///     members ([`epoch`](crate::replica::epoch)) have changed. Of one that fails, [`Input::Forged`] tells whose channel it
///     came on.
pub trait Protocol: Clone {
    /// The messages between nodes.
    type Message: Clone + Debug + PartialEq + Hash + Serialize + for<'de> Deserialize<'de>;
    /// The durable state apart from the log.
    type Hard: Hard + Debug + PartialEq + Hash + Serialize + for<'de> Deserialize<'de>;
    /// What its nodes report about their decisions.
    type Event: Clone + Debug;
    /// The part of a node's [`Status`] that only this protocol has.
    type Detail: Debug;
    /// Validated settings, shared by all nodes.
    type Config: Clone + Debug;

    /// Starts `node` from what its store holds. `seed` feeds its own generator and must differ
    /// between nodes and between incarnations (timeouts would repeat otherwise).
    ///
    /// The caller has validated the settings, once for all nodes.
    /// [`Raft::recover`](crate::protocols::raft::Raft::recover) does both.
    fn recover(config: &Self::Config, node: NodeId, image: &DiskImage<Self::Hard>, seed: u64, now: Now) -> Self;

    /// Handles one input and appends the resulting effects.
    fn step(&mut self, now: Now, input: Input<Self::Message>, out: &mut EffectsOf<Self>);

    /// The node's next deadline, on its own monotonic clock. There are no periodic ticks.
    fn next_deadline(&self) -> Option<Mono>;

    /// A user fires the node's timer early: its clock skips this much time before the next step. The time did
    /// not pass, so nothing has waited for it.
    fn clock_skipped(&mut self, time: Span) {
        let _ = time;
    }

    /// The node's own log, if after each step it is what all writes so far make of the stored log. An executor in memory
    /// then needs no second log.
    fn written_log(&self) -> Option<&crate::log::Log> {
        None
    }

    /// The node's current status, for observers.
    fn status(&self) -> Status<Self::Detail>;

    /// Lists the signatures that the executor must verify before it delivers a message, including those inside
    /// certificates. Crash-tolerant protocols list none.
    fn claims(&self, from: NodeId, message: &Self::Message, claims: &mut Vec<Claim>) {
        let _ = (from, message, claims);
    }

    /// Lists the signatures that the executor must verify before it delivers a client's requests.
    fn request_claims(&self, bundle: &Bundle, claims: &mut Vec<Claim>) {
        let _ = (bundle, claims);
    }
}

/// An input to [`Protocol::step`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Input<M> {
    /// A verified message of a peer.
    Receive {
        /// Who sent it.
        from: NodeId,
        /// The message.
        message: M,
    },
    /// The node's clock has reached the deadline.
    DeadlineReached,
    /// Commands of clients, in order.
    Propose(Vec<Proposal>),
    /// Signed and verified client commands, for Byzantine protocols.
    Requests(Vec<Arc<Bundle>>),
    /// The executor dropped a message with an invalid signature. The peer may have forged it or only forwarded it.
    Forged {
        /// Whose channel it came on.
        from: NodeId,
    },
    /// The write of this ticket, and all before it, are durable.
    Written(Ticket),
    /// The state machine has applied everything up to and including `through`.
    Applied {
        /// Last applied index.
        through: LogIndex,
        /// Results of the applied commands of clients, in log order.
        results: Vec<Applied>,
    },
    /// An operator requests a membership change. Raft answers with [`Effect::AnswerOperator`]. Byzantine protocols
    /// ignore this input and use ordered requests ([`epoch`](crate::replica::epoch)).
    Reconfigure(Box<MembershipChange>),
    /// The snapshot that [`Effect::Snapshot`] asked for is made.
    SnapshotTaken(Box<Taken>),
    /// The part of the state that [`Effect::Project`] asked for.
    Projected {
        /// The last entry applied to the state that it is a part of.
        index: LogIndex,
        /// Digest of the part.
        digest: Digest,
        /// State and sessions, as the machine writes them.
        #[serde(with = "crate::readable")]
        data: Bytes,
    },
    /// An operator asks for a snapshot now.
    TakeSnapshot,
    /// The state machine's next expiry changed to this log time.
    ExpiryAt(Option<Wall>),
    /// All convictions that the state machine records. The executor reports them when the list grows.
    Convicted(Vec<Conviction>),
    /// Client reads that bypass the log, in order.
    Read(Vec<ReadRequest>),
    /// Hand leadership over to this node. Raft answers by [`Effect::AnswerOperator`]; elsewhere leaders take turns, and it
    /// does nothing.
    TransferLeadership {
        /// The next leader.
        to: NodeId,
    },
}

impl<M> Input<M> {
    /// Reports a snapshot whose bytes are not hashed yet.
    pub fn snapshot_taken(index: LogIndex, digest: Digest, data: Bytes) -> Self {
        Self::SnapshotTaken(Box::new(Taken { index, digest, data: data.into(), hash: None }))
    }

    /// Converts the message type. Returns `None` if `own` does.
    pub fn with_message<N>(self, own: impl FnOnce(M) -> Option<N>) -> Option<Input<N>> {
        Some(match self {
            Self::Receive { from, message } => Input::Receive { from, message: own(message)? },
            Self::DeadlineReached => Input::DeadlineReached,
            Self::Propose(proposals) => Input::Propose(proposals),
            Self::Requests(bundles) => Input::Requests(bundles),
            Self::Forged { from } => Input::Forged { from },
            Self::Written(ticket) => Input::Written(ticket),
            Self::Applied { through, results } => Input::Applied { through, results },
            Self::Reconfigure(change) => Input::Reconfigure(change),
            Self::SnapshotTaken(taken) => Input::SnapshotTaken(taken),
            Self::Projected { index, digest, data } => Input::Projected { index, digest, data },
            Self::TakeSnapshot => Input::TakeSnapshot,
            Self::ExpiryAt(at) => Input::ExpiryAt(at),
            Self::Convicted(convictions) => Input::Convicted(convictions),
            Self::Read(reads) => Input::Read(reads),
            Self::TransferLeadership { to } => Input::TransferLeadership { to },
        })
    }
}

/// A read-only query that needs no log entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReadRequest {
    /// Who asks.
    pub client: ClientId,
    /// The client's number for it.
    pub number: RequestNumber,
    /// The required consistency.
    pub how: ReadHow,
    /// For the state machine.
    #[serde(with = "crate::readable")]
    pub query: Bytes,
}

impl ReadRequest {
    /// A linearizable read: a round of messages proves that the leader still leads. [`Input::Read`] takes it.
    #[must_use]
    pub fn linearizable(client: ClientId, number: RequestNumber, query: impl Into<Bytes>) -> Self {
        Self { client, number, how: ReadHow::Index, query: query.into() }
    }
}

/// The consistency of a read that bypasses the log (thesis §6.4).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ReadHow {
    /// A round of messages proves that the leader still leads. Linearizable.
    Index,
    /// The leader relies on its lease, or on a round if the lease has expired. Linearizable while clock drift stays
    /// within its bound.
    Lease,
    /// The node answers from its applied state, which may be out of date.
    Stale,
}

/// The result of one applied command.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Applied {
    /// Its index.
    pub index: LogIndex,
    /// Whose command it was.
    pub client: ClientId,
    /// The client's number for it.
    pub number: RequestNumber,
    /// What the state machine answered.
    #[serde(with = "crate::readable")]
    pub result: Bytes,
}

/// The answer to a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Outcome {
    /// Committed and applied; the state machine's answer.
    Applied {
        /// Its log index.
        index: LogIndex,
        /// What the state machine answered.
        #[serde(with = "crate::readable")]
        result: Bytes,
    },
    /// Refused before anything was appended: it has not happened and will not.
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// Refused before anything was appended: too much is waiting already.
    Overloaded,
    /// Appended, then the node lost its leadership: it may still happen.
    Unknown,
    /// The result of a read that bypassed the log.
    Read {
        /// The state machine had applied everything up to this index.
        index: LogIndex,
        /// The consistency of the answer. With `Stale`, newer values may exist.
        how: ReadHow,
        /// What the state machine answered.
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
        /// Its index in that leader's log.
        index: LogIndex,
        /// The leader's term: the entry is lost where another term is committed at that index.
        term: Term,
    },
    /// One replica's signed reply. The client waits for f+1 matching replies.
    Replied(Box<Reply>),
}

/// An action for the executor. Execute effects in order.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect<M, H, E> {
    /// Send a message to a peer, not before `after` is durable.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: M,
        /// The write that must be durable first.
        after: Option<Ticket>,
    },
    /// Write to the store; report by [`Input::Written`].
    Write(Write<H>),
    /// Apply the committed entries from `from` to `through`, both included; report by [`Input::Applied`].
    Apply {
        /// First index to apply.
        from: LogIndex,
        /// Last index to apply.
        through: LogIndex,
    },
    /// Make a snapshot of the state as it is now, without stopping; report by [`Input::SnapshotTaken`].
    Snapshot {
        /// The last entry applied to that state.
        index: LogIndex,
    },
    /// Replace the state with the durable snapshot; report by [`Input::Applied`], without results.
    Restore {
        /// The snapshot's index.
        index: LogIndex,
    },
    /// Make a snapshot of these ranges of the state as it is now; report by [`Input::Projected`].
    Project {
        /// The last entry applied to that state.
        index: LogIndex,
        /// The edge and its subscription.
        edge: Arc<Edge>,
    },
    /// Answer a client.
    Answer {
        /// The client.
        client: ClientId,
        /// Which of its requests.
        number: RequestNumber,
        /// The answer.
        outcome: Outcome,
    },
    /// Answer the operator's reconfiguration or leadership transfer.
    AnswerOperator(OperatorAnswer),
    /// An internal invariant is broken: stop the node.
    Broken(&'static str),
    /// An event for observers. The executor may drop it.
    Note(E),
    /// Ask the state machine, which has applied everything up to `index`, and answer the client by
    /// [`Outcome::Read`].
    Read {
        /// The question.
        request: ReadRequest,
        /// The read index, which is already applied.
        index: LogIndex,
        /// The consistency of the answer.
        how: ReadHow,
    },
}
