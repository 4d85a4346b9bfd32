//! The data model of an analysis: lanes, their events, and the input lines that serve as evidence.
//!
//! Every reader produces an [`Analysis`], which is the only input of the report, the JSON output and the web UI. A
//! value that is absent from the input is `None`; readers never guess.

use serde::{Deserialize, Serialize};

/// A timestamp, in the unit given by the analysis's [`Axis`].
pub type Timestamp = i64;

/// The history of one cluster, reconstructed from the input files.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Analysis {
    /// Display names of the input formats, such as `etcd log` or `Jepsen history`.
    pub formats: Vec<String>,
    /// The unit of every [`Timestamp`].
    pub axis: Axis,
    /// The earliest timestamp.
    pub begin: Timestamp,
    /// The latest timestamp.
    pub end: Timestamp,
    /// The names of the input files.
    pub files: Vec<String>,
    /// One lane per member, client and source of faults.
    pub lanes: Vec<Lane>,
    /// Leaderships, ordered by term.
    pub leaders: Vec<Leadership>,
    /// Why there is no leader, if the input ends without one.
    #[serde(default)]
    pub leaderless: Option<Leaderless>,
    /// Members that are stuck or failing, the most severe first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub impairments: Vec<Impairment>,
    /// The warnings and errors that are not known consensus messages. Fatal ones come first, then those about
    /// consensus, each by level and frequency.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Warning>,
    /// Why the input may not show every leader, in one or two sentences. Empty if no log or log level is known to be
    /// missing. Otherwise `leaders` is a lower bound.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub coverage: String,
    /// The name of this consensus group if the servers run several, each with its own leader. Empty otherwise.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub group: String,
    /// The analyses of the other groups. Each has its own lanes, files and lines, and its latest marks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_groups: Vec<Analysis>,
    /// States and operations that have a duration, ordered by start time.
    pub spans: Vec<Span>,
    /// Events, ordered by time.
    pub marks: Vec<Mark>,
    /// Messages, ordered by send time.
    pub arrows: Vec<Arrow>,
    /// Changes of variables, ordered by time: a model's state variables, or a member's term or lag.
    pub values: Vec<Value>,
    /// The lines that the members wrote to stderr, in order. Only a journal has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stderr: Vec<Mark>,
    /// The results of checks.
    pub checks: Vec<Check>,
    /// Information that is missing from the input, one sentence each.
    pub missing: Vec<String>,
    /// Errors found in the input, one sentence each.
    pub problems: Vec<String>,
    /// Advice on the log or command that would resolve the remaining uncertainty. Empty if there is none.
    #[serde(default, rename = "to_settle")]
    pub confirmation_advice: String,
    /// The input lines that the analysis quotes.
    pub lines: Vec<Line>,
}

/// The unit of time in an analysis.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Axis {
    /// Microseconds since the Unix epoch.
    #[default]
    Wall,
    /// Microseconds since the start of the run.
    Elapsed,
    /// Logical steps, for input that is ordered but has no timestamps.
    Step,
}

/// An index into [`Analysis::lanes`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LaneId(pub u32);

/// An index into [`Analysis::lines`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LineId(pub u32);

/// One line of the input.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    /// An index into [`Analysis::files`].
    pub file: u32,
    /// The line number, starting at 1.
    pub number: u64,
    /// The text, truncated to a bounded length.
    pub text: String,
}

/// A row of the timeline.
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
    /// The estimated offset of this member's clock from the axis. The analysis's timestamps are already corrected for
    /// it.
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
    /// The estimated offset in microseconds; positive if the clock is ahead.
    pub ahead_us: i64,
    /// The error bound of the estimate, in microseconds.
    pub uncertainty_us: i64,
}

/// The period during which one member led one term.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leadership {
    /// The term.
    pub term: Option<u64>,
    /// The leader.
    pub leader: LaneId,
    /// The time at which the member became leader.
    pub from: Timestamp,
    /// The time of the first evidence that the member had stopped leading; `None` if it is still leader at the end of
    /// the input. From here to the next leadership's `from`, the input shows no leader.
    pub until: Option<Timestamp>,
    /// Evidence that the member won the election.
    pub lines: Vec<LineId>,
    /// The reason why the leadership ended.
    pub ending: Option<Ending>,
}

/// The diagnosis of why a leadership ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ending {
    /// The probable cause.
    pub cause: Cause,
    /// False if the evidence is also consistent with other causes.
    #[serde(rename = "sure")]
    pub is_confirmed: bool,
    /// The explanation, in one to three sentences.
    pub explanation: String,
    /// Advice on what to check next.
    #[serde(rename = "next")]
    pub advice: String,
    /// Evidence for the cause.
    pub lines: Vec<LineId>,
    /// For a partition, the members known to be on the leader's side and on the other side. Otherwise empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sides: Vec<Vec<LaneId>>,
    /// Other warnings and errors that began around the change. They may be unrelated to it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nearby: Vec<LineId>,
}

/// The diagnosis of why a member is stuck or failing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Impairment {
    /// The member; `None` if the writer of the lines is unknown.
    pub lane: Option<LaneId>,
    /// The time of the first evidence.
    pub at: Timestamp,
    /// The probable cause.
    pub cause: Cause,
    /// False if the evidence is also consistent with other causes.
    #[serde(rename = "sure")]
    pub is_confirmed: bool,
    /// Whether the fault is seen to last until the input ends.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_lasting: bool,
    /// The explanation, in a few sentences.
    pub explanation: String,
    /// Advice on what to do next.
    #[serde(rename = "next")]
    pub advice: String,
    /// As [`Ending::sides`].
    pub sides: Vec<Vec<LaneId>>,
    /// Evidence for the cause.
    pub lines: Vec<LineId>,
}

/// The lines that share one message template.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Warning {
    /// The log level.
    pub level: Level,
    /// The first words of the message, with `<*>` for numbers and for words that vary.
    pub template: String,
    /// The message of the first line.
    pub example: String,
    /// The number of lines.
    pub count: u64,
    /// Whether later lines show that the fault is over.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_passed: bool,
    /// The first and the last line.
    pub lines: Vec<LineId>,
}

/// A log level, least severe first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Level {
    /// INFO or below.
    Info,
    /// The line reports a failure but has no level, as with a Java exception.
    Unstated,
    /// A warning.
    Warning,
    /// An error.
    Error,
    /// An error after which the process exits.
    Fatal,
}

impl Level {
    /// Returns the display name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Info => "info or below",
            Self::Unstated => "no level",
            Self::Warning => "warning",
            Self::Error => "error",
            Self::Fatal => "fatal",
        }
    }
}

/// The diagnosis of why the cluster has no leader. Covers only the members whose logs are in the input.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leaderless {
    /// The start of the leaderless period. No later line shows a leader.
    pub since: Timestamp,
    /// The explanation, in one to three sentences.
    pub explanation: String,
    /// Supporting facts: the candidates, rejected votes and their reasons, unreachable peers and missing votes.
    pub facts: Vec<Fact>,
    /// Advice on what to do next.
    #[serde(rename = "next")]
    pub advice: String,
}

/// A statement about one member, with its evidence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fact {
    /// The member that the statement is about.
    pub lane: LaneId,
    /// One or two sentences.
    pub text: String,
    /// Evidence for the statement.
    pub lines: Vec<LineId>,
}

/// The cause of a leader change or of an [`Impairment`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// The leader's process exited unexpectedly.
    ProcessEnded,
    /// The leader was shut down or restarted gracefully.
    Shutdown,
    /// The leader's process was paused or starved.
    Paused,
    /// The leader's disk was slow.
    SlowDisk,
    /// The network was partitioned in both directions, or the direction is unknown.
    NetworkCut,
    /// The network was partitioned in one direction only.
    OneWayCut,
    /// The leader transferred leadership on request.
    Transfer,
    /// A configuration change removed or demoted the leader.
    ConfigurationChange,
    /// The leader lost its quorum because its followers exited.
    QuorumLost,
    /// Another member rejoined with a higher term.
    Disrupted,
    /// A member joined or left the quorum, which always triggers an election in this kind of server.
    QuorumChanged,
    /// A clock jumped.
    Clock,
    /// The member logged that its disk is full.
    DiskFull,
    /// The member logged that its database has reached its size limit.
    QuotaReached,
    /// The member logged another fatal error.
    FatalError,
    /// The member logged that it is behind the leader.
    Lagging,
    /// The member logged another error, which the explanation gives.
    LoggedError,
    /// The input does not reveal the cause.
    Unknown,
}

impl Cause {
    /// Returns the display name.
    pub fn name(self) -> &'static str {
        match self {
            Self::ProcessEnded => "process ended",
            Self::Shutdown => "shutdown",
            Self::Paused => "paused or starved",
            Self::SlowDisk => "slow disk",
            Self::NetworkCut => "network partition",
            Self::OneWayCut => "one-way partition",
            Self::Transfer => "transfer",
            Self::ConfigurationChange => "configuration change",
            Self::QuorumLost => "quorum lost",
            Self::Disrupted => "higher term",
            Self::QuorumChanged => "quorum changed",
            Self::Clock => "clock",
            Self::DiskFull => "full disk",
            Self::QuotaReached => "quota reached",
            Self::FatalError => "fatal error",
            Self::Lagging => "lagging",
            Self::LoggedError => "logged error",
            Self::Unknown => "unknown",
        }
    }

    /// Whether the leader was working until it gave up its term. Otherwise the members notice the end with a delay.
    pub(crate) fn is_orderly(self) -> bool {
        matches!(
            self,
            Self::Shutdown | Self::Transfer | Self::ConfigurationChange | Self::Disrupted | Self::QuorumChanged
        )
    }
}

/// A state or an operation that has a duration. Spans in one lane may overlap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// The lane that contains the span.
    pub lane: LaneId,
    /// The start time.
    pub from: Timestamp,
    /// The end time.
    pub until: Timestamp,
    /// The kind of span.
    pub kind: SpanKind,
    /// The term, if the span represents a role.
    pub term: Option<u64>,
    /// The label, such as `write 3` or `sync took 3.1 s`. Empty for a role.
    pub text: String,
    /// Evidence for the span.
    pub lines: Vec<LineId>,
}

/// The kinds of spans.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SpanKind {
    /// The member is a follower.
    Follower,
    /// The member is requesting pre-votes.
    PreCandidate,
    /// The member is requesting votes.
    Candidate,
    /// The member is the leader.
    Leader,
    /// The member's process is not running.
    Down,
    /// The input does not reveal the member's state.
    Unknown,
    /// An ongoing fault, such as a pause, a slow fsync or a partition. Drawn on top of the role.
    Fault,
    /// An operation that succeeded.
    Done,
    /// An operation that failed.
    Failed,
    /// An operation whose outcome is unknown.
    Indefinite,
}

/// An instantaneous event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// The lane that contains the event; `None` if it concerns the whole system.
    pub lane: Option<LaneId>,
    /// The time of the event.
    pub at: Timestamp,
    /// The kind of mark.
    pub kind: MarkKind,
    /// A one-sentence description.
    pub text: String,
    /// The number of similar events merged into this mark.
    pub count: u32,
    /// Evidence for the event.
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
    /// Contact with a peer was lost or restored.
    Contact,
    /// A disk, a heartbeat or a request was slow.
    Slow,
    /// The membership changed.
    Members,
    /// A snapshot was taken, sent or installed.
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
    /// The send time.
    pub sent: Timestamp,
    /// The receive time; `None` if the input does not record one.
    pub received: Option<Timestamp>,
    /// Whether the input states that the message was lost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_lost: bool,
    /// The label, such as `vote` or `MsgApp`.
    pub text: String,
    /// Evidence for the message.
    pub lines: Vec<LineId>,
}

/// A variable's new value at a point in time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Value {
    /// The lane that owns the variable; `None` for a global variable.
    pub lane: Option<LaneId>,
    /// The time at which the variable took this value.
    pub at: Timestamp,
    /// The variable's name. Raft members use `term`, `last_index`, `commit`, `match` and `lag`.
    pub name: String,
    /// The value, formatted for display.
    pub value: String,
}

impl Value {
    /// The name of the variable that is `true` while a member is a voter and `false` otherwise. Absent for a member
    /// that is always a voter.
    pub const VOTER: &str = "voter";
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// The property: `election safety`, `linearizability`.
    pub name: String,
    /// Whether the property holds; `None` if the check exhausted its budget or does not apply to this input.
    pub holds: Option<bool>,
    /// The result, in one or two sentences.
    pub text: String,
    /// The time of the violation.
    pub at: Option<Timestamp>,
    /// Evidence for the violation. The web UI highlights spans that quote one of these lines.
    pub lines: Vec<LineId>,
}
