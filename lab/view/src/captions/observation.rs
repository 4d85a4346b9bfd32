//! The facts that the narrator keeps about a record, in terms that all protocols share.
//!
//! An observation holds types, not sentences. `records` makes observations, and `wording` has their sentences.

use crate::ProtocolExt as _;
use quorumscope_core::crypto::Hash256;
use quorumscope_core::types::{ClientId, NodeId, RequestNumber, Term, Time};
use quorumscope_lab::protocols::ProtocolName;

/// The subject of an observation. If two episodes overlap, the one with the greater topic is the main event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// The phases of a client's request.
    Write,
    /// Nodes take a snapshot or sign a checkpoint, and discard their logs.
    Compaction,
    /// A replica gets the batches that the others have committed without it.
    CatchUp,
    /// A fault begins or ends.
    Fault,
    /// An epoch begins, or the hybrid switches its protocol.
    Reconfiguration,
    /// A snapshot travels to a node that is behind.
    SnapshotTransfer,
    /// An election or a view change.
    LeaderChange,
    /// A Byzantine node contradicts itself.
    Lie,
    /// A checked property is violated.
    Violation,
}

/// The event that was observed. The kinds of a write are in the order of its phases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// A client sent a request for the first time.
    #[default]
    Requested,
    /// A client sent a request again.
    Retried,
    /// The leader assigned the slot to a request.
    Proposed,
    /// The nodes stored the proposal, or voted for it.
    Accepted,
    /// The nodes hold the votes of a quorum.
    Prepared,
    /// The nodes are locked on a HotStuff block.
    Locked,
    /// The nodes know that the slot is committed.
    Committed,
    /// A client accepted a result. The nodes are the replicas whose replies differ from it.
    Answered,
    /// A client finished a request without a confirmed result. The label says how.
    Unanswered,

    /// The nodes signed their state.
    CheckpointSigned,
    /// The nodes took a snapshot, or their checkpoint became stable.
    Compacted,

    /// A replica asked for the batches that others have committed.
    FellBehind,
    /// The peer proved to the replica that a batch is committed.
    CaughtUp,

    /// The nodes stopped. The label says how.
    Stopped,
    /// The leader stopped. The label says how.
    LeaderStopped,
    Resumed,
    Restarted,
    RestartedWithNewDisk,
    /// The nodes have lost their connection to the relay.
    Disconnected,
    /// The same processes report again.
    Reconnected,
    /// The network separated the nodes from the others.
    Partitioned,
    /// Some links were cut, but not between exactly two sides.
    LinksCut,
    Healed,
    AttackBegan,
    AttackEnded,

    EpochBegan,
    SwitchedToPbft,
    ReturnedFromPbft,

    /// The peer's snapshot is in flight to the node. A step that continues another one has a newer checkpoint.
    SnapshotSent,
    /// The node installed a snapshot. The label is an uncommitted entry that it replaced.
    SnapshotInstalled,

    /// The nodes began a pre-vote.
    PreVoted,
    /// The nodes became candidates, or started a ballot.
    Campaigned,
    /// The nodes voted for the peer.
    Voted,
    /// The nodes asked for a new leader, but still follow the old one.
    Complained,
    /// The nodes stopped voting in their view.
    LeftView,
    /// The peer became leader. In PBFT the slot's number is the last one that it proposes again, or 0.
    Elected,
    /// The nodes entered the peer's view.
    EnteredView,
    /// A Paxos leader proposed a value that a promise had reported.
    ValueAdopted,
    /// A leader or a Paxos proposer gave up. The label is the reason.
    SteppedDown,
    /// A follower removed entries that conflict with the peer's log. The label is the first of them.
    EntriesRemoved,

    /// The peer proposed the slot's batch to the nodes, and the rival batch to the others.
    Equivocated,
    /// One of two rival batches has a quorum.
    OneRivalPrepared,
    /// Both rival batches have a quorum. The nodes voted in both.
    BothRivalsPrepared,
    /// The nodes dropped a message of the peer, because it has an invalid signature.
    ForgeryRejected,
    /// The nodes hold evidence against the peer. The label is the offence.
    OffenceProven,

    /// The label is the name of the property.
    Violated,
}

impl Kind {
    pub(super) fn topic(self) -> Topic {
        match self {
            Self::Requested
            | Self::Retried
            | Self::Proposed
            | Self::Accepted
            | Self::Prepared
            | Self::Locked
            | Self::Committed
            | Self::Answered
            | Self::Unanswered => Topic::Write,
            Self::CheckpointSigned | Self::Compacted => Topic::Compaction,
            Self::FellBehind | Self::CaughtUp => Topic::CatchUp,
            Self::Stopped
            | Self::LeaderStopped
            | Self::Resumed
            | Self::Restarted
            | Self::RestartedWithNewDisk
            | Self::Disconnected
            | Self::Reconnected
            | Self::Partitioned
            | Self::LinksCut
            | Self::Healed
            | Self::AttackBegan
            | Self::AttackEnded => Topic::Fault,
            Self::EpochBegan | Self::SwitchedToPbft | Self::ReturnedFromPbft => Topic::Reconfiguration,
            Self::SnapshotSent | Self::SnapshotInstalled => Topic::SnapshotTransfer,
            Self::PreVoted
            | Self::Campaigned
            | Self::Voted
            | Self::Complained
            | Self::LeftView
            | Self::Elected
            | Self::EnteredView
            | Self::ValueAdopted
            | Self::SteppedDown
            | Self::EntriesRemoved => Topic::LeaderChange,
            Self::Equivocated
            | Self::OneRivalPrepared
            | Self::BothRivalsPrepared
            | Self::ForgeryRejected
            | Self::OffenceProven => Topic::Lie,
            Self::Violated => Topic::Violation,
        }
    }

    /// Whether this is a phase in which the nodes agree on a slot.
    pub(super) fn is_slot_phase(self) -> bool {
        (Self::Proposed..=Self::Committed).contains(&self)
    }

    /// Whether this is a phase of a leader change before its result.
    pub(super) fn precedes_election(self) -> bool {
        (Self::PreVoted..Self::Elected).contains(&self)
    }

    /// Whether the set of cut links has changed.
    pub(super) fn changes_links(self) -> bool {
        matches!(self, Self::Partitioned | Self::LinksCut | Self::Healed)
    }

    /// Whether a list of episodes includes this kind. The others only refine a caption.
    pub(super) fn is_listed(self) -> bool {
        !matches!(self, Self::CheckpointSigned | Self::PreVoted | Self::Voted | Self::EnteredView | Self::FellBehind)
    }
}

/// The position that an observation is about. Unused fields are zero.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Slot {
    /// The term, view or round, within its protocol instance.
    pub(super) term: Term,
    /// A log index, a sequence number or the view of a block.
    pub(super) number: u64,
    /// The digest of the batch or block in a Byzantine protocol.
    pub(super) hash: Option<Hash256>,
}

impl Slot {
    /// Whether `other` is another batch for the same position.
    pub(super) fn is_rival_of(self, other: Self) -> bool {
        self.term == other.term && self.number == other.number && self.hash != other.hash
    }
}

/// One step that one or more nodes have taken. Its [`Kind`] gives the meaning of the optional fields.
#[derive(Clone, Debug)]
pub(super) struct Observation {
    /// The position of the record.
    pub(super) position: u64,
    pub(super) at: Time,
    /// The position at which the first of the nodes took the step. It identifies a line in the list of episodes.
    pub(super) first_position: u64,
    pub(super) first_at: Time,
    /// The protocol that took the step. It is PBFT while the hybrid runs PBFT.
    pub(super) protocol: ProtocolName,
    /// The epoch in which the step was taken. A replica that lags may be in an earlier one than the cluster.
    pub(super) epoch: u64,
    pub(super) kind: Kind,
    pub(super) slot: Slot,
    /// The nodes that have taken the step so far, sorted.
    pub(super) nodes: Vec<NodeId>,
    /// The other party: a leader, a candidate or a sender.
    pub(super) peer: Option<NodeId>,
    /// The quorum that justifies the step, or the other side of a partition or a lie.
    pub(super) others: Vec<NodeId>,
    /// The digest of the batch that competes with that of `slot`.
    pub(super) rival_hash: Option<Hash256>,
    pub(super) request: Option<(ClientId, RequestNumber)>,
    /// The request in short, such as `x=1`, unless the kind says otherwise.
    pub(super) label: Option<String>,
    /// Whether the nodes are Byzantine, and send nothing to any other node.
    pub(super) is_silent: bool,
}

impl Observation {
    pub(super) fn with_kind(mut self, kind: Kind) -> Self {
        self.kind = kind;
        self
    }

    pub(super) fn in_term(mut self, term: Term) -> Self {
        self.slot.term = term.within_instance();
        self
    }

    pub(super) fn numbered(mut self, number: u64) -> Self {
        self.slot.number = number;
        self
    }

    pub(super) fn for_batch(mut self, term: Term, number: u64, hash: Hash256) -> Self {
        self.slot = Slot { term: term.within_instance(), number, hash: Some(hash) };
        self
    }

    pub(super) fn with_peer(mut self, peer: NodeId) -> Self {
        self.peer = Some(peer);
        self
    }

    pub(super) fn with_quorum(mut self, quorum: &[NodeId]) -> Self {
        self.others = quorum.to_vec();
        self
    }

    pub(super) fn with_label(mut self, label: &str) -> Self {
        self.label = Some(label.into());
        self
    }

    /// Whether both observations describe one step, perhaps of different nodes.
    pub(super) fn is_same_step(&self, other: &Self) -> bool {
        self.kind == other.kind && self.slot == other.slot && self.peer == other.peer && self.protocol == other.protocol
    }

    /// Whether this observation does not continue an earlier one.
    pub(super) fn begins_step(&self) -> bool {
        self.first_position == self.position
    }

    /// Whether this step has given the cluster a leader that stays. If leaders rotate, each lasts only one view.
    pub(super) fn elects_lasting_leader(&self) -> bool {
        self.kind == Kind::Elected && !self.protocol.presentation().rotates_leaders
    }

    /// Whether `node` has restarted in this step, and has thus lost any transfer in progress.
    pub(super) fn restarts(&self, node: NodeId) -> bool {
        matches!(self.kind, Kind::Restarted | Kind::RestartedWithNewDisk) && self.nodes.contains(&node)
    }

    /// Whether `other` adds no node to this observation.
    pub(super) fn includes_nodes_of(&self, other: &Self) -> bool {
        other.nodes.iter().all(|node| self.nodes.contains(node))
    }

    /// Makes this observation the continuation of `earlier`, with the nodes of both.
    pub(super) fn continue_from(&mut self, earlier: &Self) {
        self.first_position = earlier.first_position;
        self.first_at = earlier.first_at;
        for node in &earlier.nodes {
            add_node(&mut self.nodes, *node);
        }
    }
}

/// Adds `node` to a sorted list, unless it is there already.
pub(super) fn add_node(nodes: &mut Vec<NodeId>, node: NodeId) {
    if let Err(index) = nodes.binary_search(&node) {
        nodes.insert(index, node);
    }
}
