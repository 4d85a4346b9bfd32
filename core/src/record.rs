//! The records that an executor publishes.
//!
//! A record holds an event, its node, its local and global time, and the record that caused it. Simulations, live
//! clusters and trace files all produce the same records. Every view is computed from records alone.
//!
//! How a view is folded from records (the lab's `trace/view` does it):
//! * a node's volatile log is the fold of `WriteBegan` (whose snapshots come
//!   without their bytes), its durable log that of the writes up to the last `Written`; a crash keeps the durable one and the
//!   prefix that `Crashed` names;
//! * role, term, commit index, timers, votes and progress come with `Status`,
//!   recorded after each step that changed one of them;
//! * a message is on its way from `Departed` to `Delivered` or `Dropped`; before
//!   that it waits at its sender for a write.
//!
//! Read `command` next for operator commands, `any` for the types that join all protocols.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::event::Event;
use crate::protocol::{Outcome, Status};
use crate::snapshot::{Base, SnapshotMeta};
use crate::storage::Write;
use crate::types::{
    ClientId, Digest, Incarnation, LogIndex, Mono, NodeId, RecordId, RequestNumber, Term, Ticket, Time,
};

mod any;
mod command;

pub use any::{AnyHard, AnyMessage, Detail, Recordable};
pub use command::{Addressing, Command, CommandOf, Direction, Ids, Translate};

pub use crate::protocol::{Progress, Role, Timer, TimerKind, Transfer};

/// One thing that happened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// Its id, which increases within one origin.
    pub id: RecordId,
    /// The record that caused it; `None` for external events.
    pub cause: Option<RecordId>,
    /// Global time.
    pub at: Time,
    /// The node that it happened at; `None` for network, clients and the run itself.
    pub node: Option<NodeId>,
    /// That node's own monotonic clock.
    pub mono: Mono,
    /// What happened.
    pub body: Body,
}

/// The status of a node of any protocol.
pub type NodeStatus = Status<Detail>;

/// A node's complete state, for resynchronization.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeState {
    /// How often it has started.
    pub incarnation: Incarnation,
    /// Whether it runs.
    pub up: bool,
    /// Its status.
    pub status: NodeStatus,
    /// Hard state.
    pub hard: AnyHard,
    /// Its volatile log, after `base`.
    pub log: Vec<Arc<crate::entry::Entry>>,
    /// The last entry that was compacted away.
    #[serde(default)]
    pub base: Base,
    /// The metadata of its newest snapshot.
    #[serde(default)]
    pub snapshot: Option<SnapshotMeta>,
    /// Whether its store was never formatted, or was lost.
    #[serde(default)]
    pub new_disk: bool,
}

/// What happened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    /// A run or a live stream begins.
    Began(Began),
    /// A node started from its store.
    Started {
        /// How often it has started, this time included.
        incarnation: Incarnation,
        /// The offset of its clock: its `mono` was this at global time `at`.
        mono: Mono,
        /// Rate of its clock against global time, in parts per million (1,000,000 = equal).
        rate_ppm: u32,
        /// Whether its store was never formatted, or was lost: then it has forgotten what it promised.
        #[serde(default)]
        new_disk: bool,
    },
    /// A node's clock was moved or given another rate.
    ClockChanged {
        /// Its reading at global time `at`.
        mono: Mono,
        /// Its rate from here on, in parts per million of global time.
        rate_ppm: u32,
    },
    /// A message arrived; it is named by the record that sent it, and the step that follows handles it.
    Delivered {
        /// The `Sent` record.
        message: RecordId,
    },
    /// The node's clock reached its deadline.
    DeadlineReached,
    /// Writes up to this ticket are durable.
    Written {
        /// The last of them.
        ticket: Ticket,
    },
    /// A client's request arrived at the node.
    Proposed {
        /// Who asks.
        client: ClientId,
        /// Its number for it.
        number: RequestNumber,
    },
    /// Entries were applied to the state machine.
    AppliedThrough {
        /// Last applied index.
        through: LogIndex,
        /// Digest of the state after it.
        state: Digest,
    },

    /// A node sent a message. This record's id names the message from here on.
    Sent {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: AnyMessage,
        /// The write that it waits for.
        after: Option<Ticket>,
    },
    /// A node began a write.
    WriteBegan(Write<AnyHard>),
    /// A node answered a client. This record's id names the answer on its way.
    Answered {
        /// The client.
        client: ClientId,
        /// Which request.
        number: RequestNumber,
        /// The answer.
        outcome: Outcome,
    },
    /// A node noted an event.
    Noted(Event),
    /// The node's status changed.
    Status(NodeStatus),
    /// The node stopped: an invariant of its own does not hold.
    Broke {
        /// The fact.
        fact: String,
    },
    /// The whole of a node, sent after telemetry was dropped, or to a late joiner.
    NodeState(Box<NodeState>),

    /// The network took a message up (`Sent`, `Asked` or `Answered`).
    Departed {
        /// The message.
        message: RecordId,
        /// When it will arrive, where that is decided already.
        arrives: Option<Time>,
        /// Whether this is a second copy of one that departed before.
        duplicate: bool,
    },
    /// A message was lost.
    Dropped {
        /// The message.
        message: RecordId,
        /// Why.
        reason: DropReason,
    },
    /// A message on its way was stopped by hand; it arrives only when released.
    Held {
        /// The message.
        message: RecordId,
    },

    /// A client sent a request. This record's id names the request on its way.
    Asked {
        /// Who asks.
        client: ClientId,
        /// Its number for it.
        number: RequestNumber,
        /// Which node.
        to: NodeId,
        /// The operation, as people read it (`set x = 1`).
        operation: String,
        /// 1 for the first try.
        attempt: u32,
    },
    /// A client accepted an outcome and finished the operation.
    Told {
        /// The client.
        client: ClientId,
        /// Which request.
        number: RequestNumber,
        /// The outcome.
        verdict: Verdict,
        /// The result, as people read it.
        result: String,
    },
    /// A client received one replica's signed reply. It needs f+1 matching replies.
    Heard {
        /// The client.
        client: ClientId,
        /// Which request.
        number: RequestNumber,
        /// The replica.
        by: NodeId,
        /// What it says, as people read it.
        result: String,
        /// The number of matching replies so far, including this one.
        equal: u32,
        /// The number required: f+1.
        needed: u32,
    },

    /// A node crashed: volatile state is gone, and so are unsynced writes but for a prefix.
    Crashed {
        /// The last write that survived, synced or lucky; `None` where no write was pending.
        survived: Option<Ticket>,
    },
    /// A node stopped reacting; its clock runs on.
    Paused,
    /// A paused node goes on.
    Resumed,
    /// The cut links changed: these are all cut, each in one direction.
    LinksCut {
        /// From, to; sorted.
        cut: Vec<(Endpoint, Endpoint)>,
    },
    /// A condition of the network or of a disk was changed, in words.
    ConditionChanged {
        /// What, as people read it.
        text: String,
    },
    /// An entry is committed, by the oracle's definition: a quorum has held it durably in its term.
    Decided {
        /// Its index.
        index: LogIndex,
        /// Its term.
        term: Term,
    },
    /// A property does not hold.
    Violated {
        /// Its name.
        property: String,
        /// What contradicts it.
        detail: String,
    },
    /// Records are missing here: the source dropped them.
    Gap {
        /// How many, where known.
        missing: Option<u64>,
    },
    /// The run reached its end.
    Ended,
    /// A node's snapshot is made; the step that follows writes it.
    SnapshotTaken {
        /// The last entry applied to the state that it holds.
        index: LogIndex,
        /// Its length in bytes.
        bytes: u64,
    },
    /// An operator asked the node for a snapshot.
    SnapshotAsked,
    /// The outcome of a request that was answered early, by the oracle's count.
    EarlyJudged {
        /// Whose request.
        client: ClientId,
        /// Which.
        number: RequestNumber,
        /// Where its leader put it.
        index: LogIndex,
        /// In that leader's term.
        term: Term,
        /// The outcome.
        fate: Fate,
    },
    /// The node is Byzantine from now on. Checkers ignore its state.
    Lies {
        /// The names of its tricks.
        tricks: Vec<String>,
        /// The victims.
        against: Vec<Endpoint>,
    },
    /// A native node began a backup for an operator.
    BackupBegan {
        /// The last entry applied to the state that it holds.
        index: LogIndex,
    },
}

impl Body {
    /// Whether a record begins an event of its own; others follow from the one before.
    #[must_use]
    pub fn begins_an_event(&self) -> bool {
        match self {
            Self::Began(_)
            | Self::Started { .. }
            | Self::Delivered { .. }
            | Self::DeadlineReached
            | Self::Written { .. }
            | Self::Proposed { .. }
            | Self::NodeState(_)
            | Self::Held { .. }
            | Self::Asked { .. }
            | Self::Told { .. }
            | Self::Crashed { .. }
            | Self::Paused
            | Self::Resumed
            | Self::ClockChanged { .. }
            | Self::LinksCut { .. }
            | Self::ConditionChanged { .. }
            | Self::Lies { .. }
            | Self::Gap { .. }
            | Self::SnapshotTaken { .. }
            | Self::SnapshotAsked
            | Self::BackupBegan { .. }
            | Self::Ended => true,
            Self::AppliedThrough { .. }
            | Self::Heard { .. }
            | Self::Sent { .. }
            | Self::WriteBegan(_)
            | Self::Answered { .. }
            | Self::Noted(_)
            | Self::Status(_)
            | Self::Broke { .. }
            | Self::Departed { .. }
            | Self::Dropped { .. }
            | Self::Decided { .. }
            | Self::EarlyJudged { .. }
            | Self::Violated { .. } => false,
        }
    }
}

/// The outcome of a request that was answered before a quorum had it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Fate {
    /// Not decided: it is not yet safe.
    Open,
    /// It is committed.
    Safe,
    /// Another entry is committed at its index, and it was committed nowhere else. A late copy of the request may
    /// still make it safe.
    Lost,
}

/// The first record of a stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Began {
    /// The protocol's name, such as `raft`.
    pub protocol: String,
    /// Scenario or cluster, as people call it.
    pub name: String,
    /// Its nodes.
    pub nodes: Vec<NodeId>,
    /// Those of them that vote at first.
    #[serde(default)]
    pub voters: Vec<NodeId>,
    /// Its clients.
    pub clients: Vec<ClientId>,
    /// The seed of a simulated run.
    pub seed: Option<u64>,
}

/// One end of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Endpoint {
    /// A node.
    Node(NodeId),
    /// A client.
    Client(ClientId),
}

impl core::fmt::Display for Endpoint {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Self::Node(node) => node.fmt(f),
            Self::Client(client) => client.fmt(f),
        }
    }
}

/// Why a message was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum DropReason {
    /// Random loss.
    Loss,
    /// The link is cut.
    Cut,
    /// The receiver is down.
    ReceiverDown,
    /// The sender crashed before the write that it waits for was durable.
    SenderCrashed,
    /// By hand.
    Hand,
}

/// What a client believes of its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Verdict {
    /// It happened, with this result.
    Ok,
    /// It did not happen and will not.
    Failed,
    /// It may have happened, or may still happen.
    Unknown,
    /// One node has it durably, and it is not yet safe: it may still be lost with that node.
    Early,
}
