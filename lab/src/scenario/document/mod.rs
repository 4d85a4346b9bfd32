//! What does a scenario say?
//!
//! A scenario is plain data: where a run starts from, what is done to it and
//! when, and what is expected of it. The same document is a lesson's run, a
//! test, a bug report and the content of a share link, so whatever can happen
//! to a run by hand or by chance can be written here. What is done is in
//! `action`, what is expected in `expect`. Read `read` for how it is read from
//! TOML, `print` for the way back, `run` for what it does.

mod action;
mod expect;

use quorumscope_core::rules::Rule;
use quorumscope_core::types::{ClientId, LogIndex, NodeId, Span, Time};

pub use action::{Action, Links, MessageVerb, NodeVerb, Pattern, READS, Which, read_name};
pub use expect::{Bound, Commit, Expect, Fact, Told, When};

use crate::keys::Scheme;
pub use crate::protocols::ProtocolName;
use crate::protocols::Settings;
use crate::sim::{ClientSetup, MachineSetup, Network, NodeSetup};

/// Most nodes that one run may have: quorums and pictures beyond that teach nothing new.
pub const MAX_NODES: u32 = 99;

/// Most clients that one run may have.
pub const MAX_CLIENTS: u64 = 999;

/// A run, written down.
#[derive(Clone, Debug, PartialEq)]
pub struct Scenario {
    /// What people call it.
    pub name: String,
    /// What there is to see, in a sentence or two; may be empty.
    pub about: String,
    /// Which protocol runs.
    pub protocol: ProtocolName,
    /// The nodes, sorted.
    pub nodes: Vec<NodeId>,
    /// Those of them that vote at first, sorted; the others belong to nothing until they are added.
    pub voters: Vec<NodeId>,
    /// Which nodes stand near each other; each stands in one zone at most.
    pub zones: Vec<Vec<NodeId>>,
    /// Decides every draw of the run.
    pub seed: u64,
    /// When the run ends.
    pub until: Time,
    /// What messages meet on their way.
    pub network: Network,
    /// How long a sync takes, uniform between two values.
    pub disk: (Span, Span),
    /// What the log drives.
    pub machine: MachineSetup,
    /// The protocol's settings.
    pub settings: Settings,
    /// How nodes and clients sign, where they do.
    pub signer: Scheme,
    /// What single nodes have of their own, sorted: settings, disk, clock, and in Raft what stands on their disks.
    pub own: Vec<NodeSetup>,
    /// Up to this index, the logs that the run begins with are committed.
    pub committed: LogIndex,
    /// Rules that are switched off, sorted.
    pub rules_off: Vec<Rule>,
    /// The clients.
    pub clients: Vec<ClientSetup>,
    /// What is done, in the order of time; equal times in the order of the document.
    pub steps: Vec<Step>,
    /// What is expected.
    pub expect: Vec<Expect>,
}

/// Something that is done to the run.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// When; the earliest time, where the step waits.
    pub at: Time,
    /// After how many events of the run, where several fall on the same microsecond: steps by hand say so.
    pub after: Option<u64>,
    /// What it waits for. Such a step begins to wait once the step before it in the list has taken place, where that
    /// one has the same `at`, else at its own `at`.
    pub wait: Option<Wait>,
    /// Names for this step and later ones.
    pub bind: Vec<(String, Selector)>,
    /// What; `None` where the step only binds names.
    pub action: Option<Action>,
}

/// What a step waits for.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Wait {
    /// What has to happen; `None` where only time has to pass.
    pub cue: Option<Cue>,
    /// How long it may take; what has not happened by then is an error of the run.
    pub within: Option<Span>,
    /// How long after the cue the step takes place.
    pub delay: Span,
}

/// Something that happens in a run.
#[derive(Clone, Debug, PartialEq)]
pub enum Cue {
    /// All of this holds; it may hold already.
    Facts(Vec<Fact>),
    /// A message that fits is sent, or arrives.
    Message {
        /// Whether it has to arrive.
        arrives: bool,
        /// Which messages.
        pattern: Pattern,
    },
}

/// A word for nodes or clients, resolved when the step runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selector {
    /// This node.
    Node(NodeId),
    /// This client.
    Client(ClientId),
    /// The live leader of the highest term.
    Leader,
    /// The same, in the words of protocols with views.
    Primary,
    /// The live followers.
    Followers,
    /// The first of the live followers.
    AnyFollower,
    /// The live leader, else the live node of the highest term: names somebody wherever a node lives.
    Foremost,
    /// Nodes that are down.
    Down,
    /// All nodes.
    All,
    /// All nodes that the step does not name otherwise.
    Rest,
    /// What an earlier step bound to this name.
    Bound(String),
}

impl Selector {
    /// The words that are selectors by themselves.
    pub const WORDS: [&'static str; 8] =
        ["leader", "primary", "followers", "any-follower", "foremost", "down", "all", "rest"];
}

/// One or more selectors; together they name all that each names.
pub type Targets = Vec<Selector>;
