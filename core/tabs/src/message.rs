//! The messages that a room's participants exchange over encrypted channels.
//!
//! A tab applies, and the host grants it an ID. The host then sends each node a notice every second, and the node
//! responds with a report. Both carry complete state rather than deltas, so losing one is harmless.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::crypto::{PublicKey, Signature};
use quorumscope_core::entry::Proposal;
use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::protocol::{ReadRequest, Role};
use quorumscope_core::protocols::raft::{self, AllOn, Config, SnapshotConfig};
use quorumscope_core::record::{ClientOperation, OperationResult, Verdict};
use quorumscope_core::types::{ClientId, LogIndex, NodeId, RecordId, RequestNumber, Term, Time, TimeDelta, WallTime};
use quorumscope_core::wire::ClientResponse;
use serde::{Deserialize, Serialize};

use crate::frame::{self, Lane};
use crate::pace::Pace;
use crate::trust::{self, Grant, Key, Room};

/// A tab's snapshot settings, which keep its log small enough to fit easily in one state record.
const SNAPSHOTS: SnapshotConfig = SnapshotConfig {
    threshold: 1_024,
    threshold_bytes: 1 << 20,
    interval: TimeDelta(0),
    retained_entries: 64,
    chunk_bytes: 64 << 10,
    chunks_in_flight: 8,
    catch_up_bytes: 2 << 20,
    max_bytes: 64 << 20,
};

/// The maximum length of a display name in characters, so that it fits next to a node in the live view.
pub const MAX_NAME_CHARS: usize = 16;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Message {
    /// A guest requests an ID. Native nodes are recognized by their key instead of the secret.
    Apply {
        secret: [u8; 16],
    },
    Granted(Box<Admission>),
    Rejected(Rejection),
    Notice(Box<Notice>),
    Report(Box<Report>),
    Command(HostCommand),
    /// Sets the tab's display name.
    Name(String),
    /// A tab gives up its id.
    Leave,
    /// A user's prediction for a lesson's question. Includes the invitation secret, because spectators have no ID.
    Predict {
        secret: [u8; 16],
        /// Identifies the phone's store. The key cannot be used, since a spectator gets a new one after each screen
        /// lock.
        ballot: u64,
        question: u64,
        choice: u8,
    },
    Counted {
        question: u64,
        choice: u8,
    },
    /// A batch of a tab's encoded records. `has_full_state` is set if the batch starts with the tab's full state.
    Records {
        number: u64,
        has_full_state: bool,
        records: Bytes,
    },
    /// A Raft message, with the sequence number of the record that logged its sending.
    Raft(u64, raft::Message),
    /// A client proposal. The host's client includes the ID of the record that logged the request.
    Propose(Option<RecordId>, Proposal),
    Read(Option<RecordId>, ReadRequest),
    Response(ClientResponse),
    /// The progress of a request of a tab's own client, for the live view.
    Activity(ClientId, RequestNumber, Activity),
    /// An encoded [`Packet`](crate::pbft::Packet). It is opaque here, so that a Raft tab links no decoder for PBFT.
    Pbft(Lane, Bytes),
}

/// A step of a client's request. Each becomes the record of the same name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Activity {
    RequestSent { to: NodeId, operation: Arc<ClientOperation> },
    ReplyReceived { by: NodeId, result: OperationResult, equal: u32, needed: u32 },
    RequestCompleted { verdict: Verdict, result: OperationResult },
}

impl Message {
    pub(crate) fn lane(&self) -> Lane {
        match self {
            Self::Records { .. } | Self::Raft(_, raft::Message::InstallSnapshot(_)) => Lane::Bulk,
            Self::Pbft(lane, _) => *lane,
            _ => Lane::Control,
        }
    }
}

/// The grant and cluster parameters that a node needs in order to start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Admission {
    pub(crate) grant: Grant,
    pub(crate) params: ClusterParams,
}

/// A protocol that tabs can run. Each has its own wasm module.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RoomProtocol {
    /// Raft. Tabs without a vote are learners.
    Raft,
    /// PBFT. Tabs without a vote are clients.
    Pbft,
}

/// The cluster parameters shared by all nodes of a room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterParams {
    /// The consensus protocol.
    pub protocol: RoomProtocol,
    /// The cluster's id.
    pub cluster: u64,
    /// The cluster's initial voters.
    pub first_voters: Vec<NodeId>,
    /// The lowest ID of a tab. All native nodes have lower IDs.
    pub first_tab: NodeId,
    /// The shortest election timeout of the native nodes.
    pub election_timeout: TimeDelta,
    /// The heartbeat interval of the native nodes.
    pub heartbeat: TimeDelta,
    /// Whether the room is in classroom mode, in which hiding a tab crashes its node.
    pub is_class: bool,
}

impl ClusterParams {
    /// Returns a tab's Raft configuration: the `wan` profile, adapted to the native nodes.
    ///
    /// A shorter election timeout than theirs would shorten their leases, and slower heartbeats would cost a tab its
    /// leadership.
    ///
    /// Like the lessons, a class runs without Pre-Vote and CheckQuorum, so a cut-off leader keeps its role.
    #[must_use]
    pub fn config(&self) -> Config<AllOn> {
        let wan = Config::wan(self.first_voters.clone(), AllOn);
        let (wan_timeout, _) = wan.election_timeout;
        let min_timeout = wan_timeout.max(self.election_timeout);
        let election_timeout = (min_timeout, TimeDelta(min_timeout.0.saturating_mul(2)));
        Config {
            election_timeout,
            heartbeat: wan.heartbeat.min(self.heartbeat),
            snapshots: SNAPSHOTS,
            pre_vote: !self.is_class,
            check_quorum: !self.is_class,
            ..wan
        }
    }
}

/// The reason the host rejects a tab.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Rejection {
    /// The invitation has expired, or a newer one has replaced it.
    Expired,
    Full {
        is_class: bool,
    },
    /// The host has not heard from a leader since it started, so it does not know which IDs are free.
    NoLeader,
    /// The node's ID is no longer in use. The tab may apply again.
    Unknown,
    /// A new round has started. The tab may apply with this secret, regardless of its original invitation.
    NewRound {
        secret: [u8; 16],
    },
    /// The presenter removed the node. The tab must not reapply automatically.
    Removed,
}

/// The host's periodic status update to one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Notice {
    /// The host's clocks. A phone's own wall clock may be wrong and could expire keys early.
    pub(crate) wall: WallTime,
    pub(crate) at: Time,
    /// The admitted tabs. A tab ID below `next_id` that is not listed has been revoked.
    pub(crate) tabs: Vec<NodeId>,
    pub(crate) next_id: NodeId,
    /// The tabs shown in the live view. Only these publish their records.
    pub(crate) shown_tabs: Vec<NodeId>,
    /// Changes whenever the host needs the node to resend its full state.
    pub(crate) resync_token: u64,
    /// The simulated partition: the nodes to which, and from which, messages must be dropped.
    pub(crate) cut_to: Vec<NodeId>,
    pub(crate) cut_from: Vec<NodeId>,
    /// The display names of this node and of the shown tabs.
    pub(crate) names: Vec<(NodeId, String)>,
    pub(crate) pace: Pace,
}

/// A node's periodic status update to the host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) role: Role,
    pub(crate) term: Term,
    pub(crate) commit: LogIndex,
    /// Set by a leader: its latest configuration, and whether that configuration is applied.
    pub(crate) members: Option<(Membership, bool)>,
}

/// A command from the host to a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HostCommand {
    /// Propose this membership change, but only if the current configuration equals the given one.
    Change(Box<(Membership, MembershipChange)>),
    /// Transfer leadership.
    Transfer(NodeId),
    /// Make the node's timer expire immediately.
    Timeout,
    /// Take a snapshot.
    Snapshot,
}

/// The page of a lesson that the presenter shows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Slide {
    /// The URL fragment that opens the page: `#learn=…`.
    pub link: String,
    /// The question, which a phone shows until it has loaded the lesson.
    #[serde(default)]
    pub question: String,
    /// The possible answers to the slide's question.
    pub choices: Vec<String>,
    /// Whether the question is open for predictions. The run plays once it closes.
    pub asks: bool,
    /// The index of the right choice, once the run has decided it.
    pub answer: Option<u8>,
}

impl Slide {
    /// Whether the question is open, and `choice` is the index of one of its answers.
    pub(crate) fn accepts_choice(&self, choice: u8) -> bool {
        self.asks && usize::from(choice) < self.choices.len()
    }
}

/// The host's broadcast to all participants. It is signed but not encrypted, so that a relay can fan it out cheaply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Bulletin {
    /// Increases with each change, so that an old bulletin cannot replace a newer one.
    pub(crate) number: u64,
    /// The slide, and the number of its question.
    pub(crate) slide: Option<(u64, Slide)>,
}

impl Bulletin {
    pub(crate) fn sign(&self, host: &Key) -> Bytes {
        frame::serialize(&(self, host.public(), host.sign("bulletin", self)))
    }

    pub(crate) fn verify(bytes: &[u8], room: &Room) -> Option<Self> {
        let (bulletin, host, signature): (Self, PublicKey, Signature) = frame::deserialize(bytes)?;
        if !room.has_host(&host) || !trust::verify(&host, "bulletin", &bulletin, &signature) {
            return None;
        }
        Some(bulletin)
    }
}

/// Sanitizes a display name: one line, no invisible characters, and at most [`MAX_NAME_CHARS`] characters.
pub(crate) fn sanitize_name(name: &str) -> String {
    // Zero-width characters, line separators, and the marks that change the direction of text.
    let is_invisible = |character: char| {
        character.is_control()
            || matches!(character, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}')
    };
    let single_spaced = name.split_whitespace().flat_map(|word| word.chars().chain([' ']));
    let name: String = single_spaced.filter(|character| !is_invisible(*character)).take(MAX_NAME_CHARS).collect();
    name.trim().into()
}
