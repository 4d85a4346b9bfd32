//! What the parties of a room say to each other, under seal.
//!
//! A tab applies, and the host grants it an id. From then on the host sends each node a notice every second, and the
//! node answers with a report. Both hold a whole state, so a lost one does no harm.

use bytes::Bytes;
use quorumscope_core::crypto::{PublicKey, Signature};
use quorumscope_core::entry::Proposal;
use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::protocol::{ReadRequest, Role};
use quorumscope_core::protocols::raft::{self, AllOn, Config, Snapshots};
use quorumscope_core::types::{LogIndex, NodeId, RecordId, Span, Term, Time, Wall};
use quorumscope_core::wire::Answer;
use serde::{Deserialize, Serialize};

use crate::frame::{self, Lane};
use crate::trust::{self, Grant, Key, Room};

/// A tab's snapshots keep its log far below what one record of its state can hold.
const SNAPSHOTS: Snapshots = Snapshots {
    threshold: 1_024,
    threshold_bytes: 1 << 20,
    interval: Span(0),
    retained_entries: 64,
    chunk_bytes: 64 << 10,
    max_bytes: 64 << 20,
};

/// The characters of a name. A longer one does not fit beside a node.
pub const MAX_NAME_CHARS: usize = 16;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Message {
    /// A guest asks for an id. The host knows a native node by its key.
    Apply {
        secret: [u8; 16],
    },
    Granted(Box<Admission>),
    Refused(Rejection),
    Notice(Box<Notice>),
    Report(Box<Report>),
    Order(Order),
    /// The name that a tab wants.
    Name(String),
    /// A tab gives up its id.
    Leave,
    /// A prediction. A follower has no id, so it shows its invitation.
    Predict {
        secret: [u8; 16],
        /// Names the phone's store. A follower has a new key after each lock of its phone.
        ballot: u64,
        question: u64,
        choice: u8,
    },
    Counted {
        question: u64,
        choice: u8,
    },
    /// A tab's encoded records. `is_whole` says that they begin with its whole state.
    Records {
        number: u64,
        is_whole: bool,
        records: Bytes,
    },
    /// A message of Raft, and the number of the record that sent it.
    Raft(u64, raft::Message),
    /// A command. The host's client names the record that asked.
    Propose(Option<RecordId>, Proposal),
    Read(Option<RecordId>, ReadRequest),
    Answer(Answer),
}

impl Message {
    pub(crate) fn lane(&self) -> Lane {
        let is_bulk = matches!(self, Self::Records { .. } | Self::Raft(_, raft::Message::InstallSnapshot(_)));
        if is_bulk { Lane::Bulk } else { Lane::Control }
    }
}

/// What a node needs to start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Admission {
    pub(crate) grant: Grant,
    pub(crate) terms: Terms,
}

/// What all nodes of a room share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Terms {
    /// The cluster's id.
    pub cluster: u64,
    /// The voters with which the cluster began.
    pub first_voters: Vec<NodeId>,
    /// Native nodes have lower ids than this, and tabs this or a higher one.
    pub first_tab: NodeId,
    /// The shortest election timeout of the native nodes.
    pub election_timeout: Span,
    /// Their heartbeat interval.
    pub heartbeat: Span,
    /// Whether the room is a class. A tab of a class crashes when it is hidden.
    pub is_class: bool,
}

impl Terms {
    /// A tab's settings: the `wan` profile, adapted to the native nodes.
    ///
    /// A shorter timeout than theirs would break their leases, and slower heartbeats would cost a tab its leadership.
    #[must_use]
    pub fn config(&self) -> Config<AllOn> {
        let wan = Config::wan(self.first_voters.clone(), AllOn);
        let shortest = wan.election_timeout.0.max(self.election_timeout);
        let election_timeout = (shortest, Span(shortest.0.saturating_mul(2)));
        Config { election_timeout, heartbeat: wan.heartbeat.min(self.heartbeat), snapshots: SNAPSHOTS, ..wan }
    }
}

/// Why the host has no place for a tab.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Rejection {
    /// The invitation has expired, or a newer one has replaced it.
    Expired,
    Full {
        is_class: bool,
    },
    /// The host has not heard of a leader since it started, so it does not know which ids are free.
    NoLeader,
    /// The node's id is not in use any more. It may apply again.
    Unknown,
    /// The node's round is over. It may apply with this secret, whatever link it was opened with.
    NewRound {
        secret: [u8; 16],
    },
    /// The presenter has removed the node. It must not apply again by itself.
    Removed,
}

/// The host's state, as far as one node needs it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Notice {
    /// The host's clocks. A phone's own wall clock could expire keys early.
    pub(crate) wall: Wall,
    pub(crate) at: Time,
    /// The tabs that have a place. A lower id than `next_id` that is not among them has lost its grant.
    pub(crate) tabs: Vec<NodeId>,
    pub(crate) next_id: NodeId,
    /// The tabs that the live view draws. They publish their records.
    pub(crate) shown: Vec<NodeId>,
    /// Changes when the host needs the node's whole state.
    pub(crate) resync: u64,
    /// The nodes that it must not reach, and those that it must not hear.
    pub(crate) cut_to: Vec<NodeId>,
    pub(crate) cut_from: Vec<NodeId>,
    /// Its own name, and those of the shown tabs.
    pub(crate) names: Vec<(NodeId, String)>,
}

/// A node's state, as far as the host needs it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) role: Role,
    pub(crate) term: Term,
    pub(crate) commit: LogIndex,
    /// From a leader: its configuration, and whether it has applied that one.
    pub(crate) members: Option<(Membership, bool)>,
}

/// What the host asks of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Order {
    /// Change the members, if they still are those for which the host decided.
    Change(Box<(Membership, MembershipChange)>),
    /// Transfer leadership.
    Transfer(NodeId),
    /// Fire the timer.
    Timeout,
    /// Make a snapshot.
    Snapshot,
}

/// The page of a lesson that the presenter shows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Slide {
    /// The fragment that opens it: `#learn=…`.
    pub link: String,
    /// The choices of its question.
    pub choices: Vec<String>,
    /// Whether the question takes predictions. Afterwards the run plays.
    pub asks: bool,
}

/// What the host tells all parties at once. It is signed and not sealed, so a relay can copy it to thousands.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Bulletin {
    /// Rises with each change, so an old bulletin cannot replace a newer one.
    pub(crate) number: u64,
    /// The slide, and the number of its question.
    pub(crate) slide: Option<(u64, Slide)>,
}

impl Bulletin {
    pub(crate) fn sign(&self, host: &Key) -> Bytes {
        frame::write(&(self, host.public(), host.sign("bulletin", self)))
    }

    pub(crate) fn verify(bytes: &[u8], room: &Room) -> Option<Self> {
        let (bulletin, host, signature): (Self, PublicKey, Signature) = frame::read(bytes)?;
        (room.has_host(&host) && trust::verify(&host, "bulletin", &bulletin, &signature)).then_some(bulletin)
    }
}

/// A name as the host keeps it: one line, without invisible characters, of at most [`MAX_NAME_CHARS`].
pub(crate) fn tidy(name: &str) -> String {
    let is_invisible = |letter: char| {
        letter.is_control()
            || matches!(letter, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}')
    };
    let spaced = name.split_whitespace().flat_map(|word| word.chars().chain([' ']));
    let name: String = spaced.filter(|letter| !is_invisible(*letter)).take(MAX_NAME_CHARS).collect();
    name.trim().into()
}
