//! The content of a story: lanes, their events, and the lines that prove them.
//!
//! Every reader produces a [`Story`]. The report, the JSON output and the page read nothing else. A value that the
//! input does not tell is `None`; no reader guesses one.

use serde::{Deserialize, Serialize};

/// A point on the story's [`Axis`].
pub type At = i64;

/// The history of one cluster, as some files tell it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Story {
    /// The formats that were read, as people name them: `etcd log`, `Jepsen history`.
    pub formats: Vec<String>,
    /// The unit of every [`At`].
    pub axis: Axis,
    /// The earliest point.
    pub begin: At,
    /// The latest point.
    pub end: At,
    /// The names of the input files.
    pub files: Vec<String>,
    /// Members, clients and faults.
    pub lanes: Vec<Lane>,
    /// Leaders, in the order of their terms.
    pub leaders: Vec<Leadership>,
    /// Why there is no leader, if the input ends without one.
    #[serde(default)]
    pub leaderless: Option<Leaderless>,
    /// The group that this story tells of, if the servers run several and each elects its own leader. Empty otherwise.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub group: String,
    /// The stories of the other groups. Each has its own lanes, files and lines, and its latest marks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_groups: Vec<Story>,
    /// States and operations that last, in the order of their starts.
    pub spans: Vec<Span>,
    /// Events, in order.
    pub marks: Vec<Mark>,
    /// Messages, in the order in which they were sent.
    pub arrows: Vec<Arrow>,
    /// Values that change, in order: a model's variables, a member's term or lag.
    pub values: Vec<Value>,
    /// The lines that the members wrote to stderr, in order. Only a journal has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stderr: Vec<Mark>,
    /// The results of checks.
    pub checks: Vec<Check>,
    /// The facts that the input lacks, one sentence each.
    pub missing: Vec<String>,
    /// The input's errors, one sentence each.
    pub problems: Vec<String>,
    /// The one log or command that would settle what is open. Empty if nothing is.
    #[serde(default)]
    pub to_settle: String,
    /// The input lines that the story quotes.
    pub lines: Vec<Line>,
}

/// The unit of a story's time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Axis {
    /// Microseconds since 1970, in UTC.
    #[default]
    Wall,
    /// Microseconds since the start of the run.
    Elapsed,
    /// Steps. The input has an order and no clock.
    Step,
}

/// An index into [`Story::lanes`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LaneId(pub u32);

/// An index into [`Story::lines`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LineId(pub u32);

/// One line of the input.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    /// An index into [`Story::files`].
    pub file: u32,
    /// The line's number, from 1.
    pub number: u64,
    /// Its text, cut to a bounded length.
    pub text: String,
}

/// A row of the picture.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lane {
    /// A short name.
    pub name: String,
    /// The kind of lane.
    pub kind: LaneKind,
    /// The member's id, if it differs from the name.
    pub id: Option<String>,
    /// The member's address.
    pub address: Option<String>,
    /// How far its clock is ahead of the axis. The story's times are already corrected by it.
    pub clock: Option<Offset>,
}

/// The kind of a lane.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LaneKind {
    /// A member of the cluster.
    #[default]
    Member,
    /// A client.
    Client,
    /// Injected faults and annotations.
    Faults,
}

/// An estimate of a clock's offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offset {
    /// The estimate.
    pub ahead_us: i64,
    /// The true offset lies within this distance of the estimate.
    pub uncertainty_us: i64,
}

/// One leader in one term.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leadership {
    /// The term.
    pub term: Option<u64>,
    /// The leader.
    pub leader: LaneId,
    /// When it won.
    pub from: At,
    /// When it stopped leading; `None` if it leads when the input ends.
    pub until: Option<At>,
    /// The lines that show that it won.
    pub lines: Vec<LineId>,
    /// Why it stopped leading.
    pub ending: Option<Ending>,
}

/// Why a leader stopped leading.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ending {
    /// The probable cause.
    pub cause: Cause,
    /// False if other causes fit the lines too.
    pub sure: bool,
    /// The explanation, in one to three sentences.
    pub explanation: String,
    /// The next thing to check.
    pub next: String,
    /// The lines that prove it.
    pub lines: Vec<LineId>,
}

/// The answer to "Why is there no leader?". It holds for the members whose logs are in the input.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leaderless {
    /// The first time at which the lines show no leader. This lasts until [`Story::end`].
    pub since: At,
    /// The answer, in one to three sentences.
    pub explanation: String,
    /// Who campaigns, who refuses and why, whom each member cannot reach, and how many votes are missing.
    pub facts: Vec<Fact>,
    /// The next thing to do.
    pub next: String,
}

/// One statement with its proof.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fact {
    /// The member that it is about.
    pub lane: LaneId,
    /// One or two sentences.
    pub text: String,
    /// The lines that show it.
    pub lines: Vec<LineId>,
}

/// The causes that a story tells apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// The leader's process ended without notice.
    ProcessEnded,
    /// The leader was stopped or restarted in an orderly way.
    Shutdown,
    /// The leader's process was paused or starved.
    Paused,
    /// The leader's disk was slow.
    SlowDisk,
    /// The network was cut in both directions, or the direction is unknown.
    NetworkCut,
    /// The network was cut in one direction.
    OneWayCut,
    /// The leader handed over on request.
    Transfer,
    /// A configuration change removed or demoted the leader.
    ConfigurationChange,
    /// The leader's followers ended, so it lost its quorum.
    QuorumLost,
    /// Another member came back with a higher term.
    Disrupted,
    /// A member joined or left the quorum, and this server then always elects again.
    QuorumChanged,
    /// A clock jumped.
    Clock,
    /// The input does not tell.
    Unknown,
}

impl Cause {
    /// The cause's name for people.
    pub fn name(self) -> &'static str {
        match self {
            Self::ProcessEnded => "process ended",
            Self::Shutdown => "shutdown",
            Self::Paused => "paused or starved",
            Self::SlowDisk => "slow disk",
            Self::NetworkCut => "network cut",
            Self::OneWayCut => "one-way network cut",
            Self::Transfer => "transfer",
            Self::ConfigurationChange => "configuration change",
            Self::QuorumLost => "quorum lost",
            Self::Disrupted => "higher term",
            Self::QuorumChanged => "quorum changed",
            Self::Clock => "clock",
            Self::Unknown => "unknown",
        }
    }
}

/// A state or an operation that lasts. Spans of one lane may overlap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// Where.
    pub lane: LaneId,
    /// The start.
    pub from: At,
    /// The end.
    pub until: At,
    /// The kind of span.
    pub kind: SpanKind,
    /// The term, for a role.
    pub term: Option<u64>,
    /// Its label: `write 3`, `sync took 3.1 s`. Empty for a role.
    pub text: String,
    /// The lines that show it.
    pub lines: Vec<LineId>,
}

/// The kinds of spans.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SpanKind {
    /// The member follows.
    Follower,
    /// It asks for pre-votes.
    PreCandidate,
    /// It asks for votes.
    Candidate,
    /// It leads.
    Leader,
    /// Its process does not run.
    Down,
    /// The input does not tell its state.
    Unknown,
    /// A fault lasts: a pause, a slow sync, a cut. It lies over the role.
    Fault,
    /// An operation that succeeded.
    Done,
    /// An operation that failed.
    Failed,
    /// An operation whose outcome is unknown.
    Indefinite,
}

/// An event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// Where; `None` for the whole system.
    pub lane: Option<LaneId>,
    /// When.
    pub at: At,
    /// The kind of mark.
    pub kind: MarkKind,
    /// One sentence.
    pub text: String,
    /// How many like events this mark stands for.
    pub count: u32,
    /// The lines that show it.
    pub lines: Vec<LineId>,
}

/// The kinds of marks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MarkKind {
    /// A process started or stopped.
    Process,
    /// An election, a vote, or a change of role.
    Election,
    /// Contact was lost or came back.
    Contact,
    /// A disk, a heartbeat or a request was slow.
    Slow,
    /// The members changed.
    Members,
    /// A snapshot was made, sent or installed.
    Snapshot,
    /// Any other step.
    Step,
}

/// A message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Arrow {
    /// The sender.
    pub from: LaneId,
    /// The receiver.
    pub to: LaneId,
    /// When it was sent.
    pub sent: At,
    /// When it arrived; `None` if the input does not tell.
    pub received: Option<At>,
    /// Whether the input tells that it never arrives.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_lost: bool,
    /// Its label: `vote`, `MsgApp`.
    pub text: String,
    /// The lines that show it.
    pub lines: Vec<LineId>,
}

/// The value that a variable has from a point on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Value {
    /// Whose; `None` for the whole system.
    pub lane: Option<LaneId>,
    /// From when.
    pub at: At,
    /// The variable. Raft members use `term`, `last_index`, `commit`, `match` and `lag`.
    pub name: String,
    /// The value, as people read it.
    pub value: String,
}

impl Value {
    /// The variable that says whether a member votes: `true` or `false`. A member that always votes lacks it.
    pub const VOTER: &str = "voter";
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// The property: `election safety`, `linearizability`.
    pub name: String,
    /// Whether it holds; `None` if the check ran out of its budget, or cannot judge this input.
    pub holds: Option<bool>,
    /// The result, in one or two sentences.
    pub text: String,
    /// The point at which it stops holding.
    pub at: Option<At>,
    /// The lines that show the violation. The page outlines spans that quote one of them.
    pub lines: Vec<LineId>,
}
