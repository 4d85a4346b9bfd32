//! The meanings of log lines. They are the same for every server, and all code after the tables reads only them.

use super::detail::Detail;
use super::servers::Sign;
use super::stamp::SECOND;
use crate::At;

/// The meaning of a sentence. The comments name the holes that it fills besides `me`, the writer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum What {
    /// The line only tells who is who.
    Names,
    /// `peer` has joined the gossip. After a start, the first to join is the writer.
    Joined,
    /// The process has started; `term`, `index` and `commit` are what it found on its disk.
    Started,
    /// It has applied its old log. Changes of members before this line are old ones.
    Replayed,
    /// It has set up a new cluster, and starts its Raft library again.
    Initialised,
    /// It was told to stop.
    Stopping,
    /// It has become a follower in `term`.
    Follower,
    /// It follows `leader` in `term`.
    Follows,
    /// Its election timer has run out, in term `was`. It had followed `leader`.
    TimedOut,
    /// It no longer follows `leader`.
    LostLeader,
    /// It asks for pre-votes or for votes in `term`; the lines around it tell which.
    Campaign,
    /// It asks for pre-votes.
    PreCandidate,
    /// It asks for votes in `term`.
    Candidate,
    /// It has won a pre-vote, and asks for votes in `term`.
    PreVoteWon,
    /// It has asked `peer` for its vote in `term`; its log ends at `index`.
    Asked,
    /// It has voted for `peer` in `term`.
    Voted,
    /// It has the vote of `peer` in `term`.
    GotVote,
    /// It has the pre-vote of `peer`.
    GotPreVote,
    /// `peer` has refused its vote or its pre-vote.
    Refused,
    /// Its campaign has failed with `got` of the `needed` votes.
    Tally,
    /// It does not stand for election, because it is no voter.
    NoVoter,
    /// A request has failed, because it knows no leader.
    NoLeader,
    /// The application has learnt of a new `leader`, and knows no term. Consul knows only its name.
    Announced,
    /// The application has noticed that it no longer leads.
    Resigned,
    /// In term `was`, it has ignored a message of the lower `term` from `peer`.
    LowerTerm,
    /// It has rejected a connection or a request because of `error`.
    Rejected,
    /// It has answered or ignored the request of `peer` without a vote: a refusal, a pre-vote. It follows `leader`.
    Heard,
    /// It leads `term`.
    Won,
    /// It leads. The line only tells who wrote the victory before it.
    Leads,
    /// In term `was`, it has learnt of the higher `term` from `peer`.
    HigherTerm,
    /// It has stopped leading, since it does not hear a quorum.
    SteppedDown,
    /// It hands its leadership of term `was` to `peer`.
    HandsOver,
    /// The server has asked its Raft library to hand over. A signal before that would be in the log too.
    TransferBegun,
    /// In term `was`, `peer` has told it to take over.
    TakesOver,
    /// It leads, and has not heard `peer` for `took`.
    Silent,
    /// Its connection to `peer` has failed with `error`.
    Unreachable,
    /// It has stopped sending its log to `peer`. Only a leader does, mostly as its term ends.
    StopsSending,
    /// It has reached `peer`.
    Reached,
    /// A sync of its log `took` long.
    SlowSync,
    /// It leads, and has sent a heartbeat `took` too late.
    LateHeartbeat,
    /// A request `took` long.
    SlowRequest,
    /// Its clock and that of `peer` differ by `took`.
    Drift,
    /// The time of its lines has jumped back by `took`. No table has this meaning.
    ClockJump,
    /// The `voters` that it applies. It writes the old ones again at each start.
    Voters,
    /// It leads, and has made `voters` the voters.
    Configured,
    /// It has applied the addition of `peer`. It writes the old ones again at each start.
    Added,
    /// It has applied the removal of `peer`. It writes the old ones again at each start.
    Removed,
    /// It has learnt of its own removal.
    RemovedSelf,
    /// It has saved a snapshot at `index`.
    SnapshotSaved,
    /// It sends a snapshot to `peer`.
    SnapshotSent,
    /// It has installed a snapshot at `index`.
    SnapshotInstalled,
    /// A meaning that only some servers have.
    Sign(Sign),
}

/// The importance of an event to a story.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Worth {
    /// A mark.
    Noise,
    /// A cause.
    Evidence,
    /// A leader or a role.
    Plot,
}

/// A fold of lines that bear on causes lasts no longer than this, so that its time stays meaningful.
pub(super) const MAX_FOLD: i64 = 10 * SECOND;

impl What {
    /// How long like lines are folded into the first one; `None` if each counts.
    pub fn folds_for(self) -> Option<i64> {
        match self {
            Self::SlowRequest | Self::Drift | Self::SnapshotSaved => Some(60 * SECOND),
            Self::Silent | Self::Unreachable | Self::Reached => Some(MAX_FOLD),
            Self::NoLeader | Self::LowerTerm | Self::Rejected => Some(MAX_FOLD),
            // One line for each follower.
            Self::LateHeartbeat => Some(SECOND / 100),
            Self::Sign(sign) => sign.folds_for(),
            _ => None,
        }
    }

    /// Which events go first when memory is full.
    pub fn worth(self) -> Worth {
        match self {
            Self::SlowRequest | Self::Drift | Self::SnapshotSaved | Self::SnapshotSent => Worth::Noise,
            Self::Rejected | Self::NoLeader | Self::LowerTerm => Worth::Noise,
            Self::GotPreVote | Self::Refused | Self::Tally | Self::Asked => Worth::Evidence,
            Self::Silent
            | Self::Unreachable
            | Self::Reached
            | Self::LateHeartbeat
            | Self::SlowSync
            | Self::Heard
            | Self::StopsSending => Worth::Evidence,
            Self::Sign(sign) => sign.worth(),
            _ => Worth::Plot,
        }
    }

    /// Whether the writer asks for votes or pre-votes.
    pub fn is_campaign(self) -> bool {
        matches!(self, Self::Campaign | Self::PreCandidate | Self::Candidate | Self::PreVoteWon)
    }

    /// Whether the writer's role is known from this line on.
    pub fn sets_role(self) -> bool {
        self.is_campaign()
            || matches!(self, Self::Started | Self::Stopping | Self::Follower | Self::SteppedDown | Self::Won)
    }
}

/// How a connection failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Failure {
    /// The other host answered that no process listens, or closed the connection.
    Closed,
    /// The other host did not answer.
    TimedOut,
    /// The other host's name did not resolve.
    Name,
    /// One side did not accept the other's certificate.
    Certificate,
    /// The other side is of another cluster.
    ClusterId,
    #[default]
    Other,
}

impl Failure {
    /// Reads the text of a network error. Go writes the first letter in lower case, and Rust in upper case.
    pub fn of(error: &str) -> Self {
        let has = |words: &[&str]| words.iter().any(|word| error.contains(word));
        if has(&["ID mismatch", "wrong cluster", "set IDs do not match", "set names do not match", "cluster name"]) {
            Self::ClusterId
        } else if has(&["x509", "certificate", "SSLHandshake"]) {
            Self::Certificate
        } else if has(&["no such host", "lookup ", "UnknownHost", "HostNotFound", "Could not find address"]) {
            Self::Name
        } else if has(&[
            "onnection refused",
            "by peer",
            "onnection_closed",
            "actively refused",
            "EOF",
            "onnection reset",
            "roken pipe",
            "it closed the connection",
        ]) {
            Self::Closed
        } else if has(&[
            "timeout",
            "timed out",
            "o route to host",
            "unreachable",
            "deadline exceeded",
            "no ping",
            "inactivity probe",
            "time limit",
        ]) {
            Self::TimedOut
        } else {
            Self::Other
        }
    }
}

/// A member. While files are read, it is the index of an id or an address; afterwards, the index of a lane.
pub(super) type Who = usize;

/// One line with a meaning, or a fold of like lines.
#[derive(Clone, Debug)]
pub(super) struct Event {
    pub what: What,
    pub at: At,
    /// The time of the last line of the fold.
    pub last: At,
    /// The time has whole seconds only.
    pub coarse: bool,
    pub count: u32,
    /// The writer; [`NOBODY`] until it is known.
    pub me: Who,
    /// The line itself names the writer.
    pub signed: bool,
    pub peer: Option<Who>,
    pub leader: Option<Who>,
    pub voters: Box<[Who]>,
    pub term: Option<u64>,
    pub was: Option<u64>,
    pub index: Option<u64>,
    pub commit: Option<u64>,
    /// The duration in the first line; in a fold of slow requests, the longest.
    pub took: i64,
    pub failure: Failure,
    /// The connection was refused, and not only closed.
    pub refused: bool,
    pub detail: Detail,
    /// The votes that it got, and those that it needs.
    pub votes: (u8, u8),
    /// The group, if the server runs several. A line about the whole server has 0.
    pub group: u16,
    pub source: usize,
    pub number: u64,
    pub text: Box<str>,
}

/// The writer of an event before it is known.
pub(super) const NOBODY: Who = Who::MAX;

impl Event {
    /// The latest time at which the first line can have been written.
    pub fn latest(&self) -> At {
        self.at + if self.coarse { SECOND } else { 0 }
    }

    pub fn new(what: What, at: At) -> Self {
        Self {
            what,
            at,
            last: at,
            coarse: false,
            count: 1,
            me: NOBODY,
            signed: false,
            peer: None,
            leader: None,
            voters: Box::default(),
            term: None,
            was: None,
            index: None,
            commit: None,
            took: 0,
            failure: Failure::Other,
            refused: false,
            detail: Detail::Plain,
            votes: (0, 0),
            group: 0,
            source: 0,
            number: 0,
            text: Box::default(),
        }
    }
}
