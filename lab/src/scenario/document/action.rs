//! What can a step do?
//!
//! To nodes, links, messages, conditions and clients, each as it is written.
//! Whom a word names is found when the step runs (`select`); what the step then
//! does to the run is in `act`.

use quorumscope_core::entry::Class;
use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::protocol::ReadHow;
use quorumscope_core::types::{ClientId, Span};

use super::{Fact, ProtocolName, Selector, Targets};
use crate::adversary::Trick;
use crate::protocols::Feature;

/// What a step does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Only nodes of one group hear each other.
    Partition(Vec<Targets>),
    /// Mend all links.
    Heal,
    /// Something is done to nodes.
    Nodes(NodeVerb, Targets),
    /// Two halves hear each other through this node only.
    Bridge(Selector),
    /// Cut these links.
    Cut(Links),
    /// Mend these links.
    Mend(Links),
    /// Something is done to messages on their way.
    Messages(MessageVerb, Which),
    /// A client proposes an operation.
    Propose {
        /// Which client; `None` for the one that acts by hand.
        client: Option<ClientId>,
        /// Where; the client decides where nothing is said.
        to: Option<Selector>,
        /// What.
        operation: AnyCommand,
        /// Whether it may be answered before a quorum has it; `None` for what the client writes otherwise.
        class: Option<Class>,
    },
    /// An operator asks a node for other members.
    Members {
        /// Which node; the leader where nothing is said.
        to: Selector,
        /// Who joins as a learner.
        add: Targets,
        /// Which learners get a vote.
        promote: Targets,
        /// Who leaves.
        remove: Targets,
        /// Who joins as an observer.
        observe: Targets,
        /// Which voters become learners.
        demote: Targets,
    },
    /// An operator asks a node for edges.
    Subscribe {
        /// Which node; the leader where nothing is said.
        to: Selector,
        /// Who joins as an edge.
        node: Targets,
        /// What they hold: the ranges of these keys.
        keys: Vec<String>,
    },
    /// Moves clocks forward.
    Skew {
        /// Whose.
        node: Targets,
        /// By how much.
        by: Span,
    },
    /// Sets the rate of clocks.
    Drift {
        /// Whose.
        node: Targets,
        /// Parts per million of global time.
        rate_ppm: u32,
    },
    /// Sets the write latency of disks.
    Disk {
        /// Whose.
        node: Targets,
        /// Shortest and longest.
        latency: (Span, Span),
    },
    /// Sets the loss rate of all links, in parts per million.
    Loss(u32),
    /// Sets the duplication rate of all links, in parts per million.
    Duplication(u32),
    /// Sets the latency of all links.
    Latency((Span, Span)),
    /// Leadership is handed over.
    Transfer {
        /// By this node; by the leader where nothing is said.
        from: Option<Selector>,
        /// To this one.
        to: Selector,
    },
    /// Nodes lie from now on, together where they are several.
    Byzantine {
        /// Who.
        node: Targets,
        /// How, in order.
        tricks: Vec<Trick>,
        /// Whom it is meant for, nodes and clients; the seed decides where nobody is named.
        against: Targets,
    },
    /// A client reads beside the log.
    Read {
        /// Which client; `None` for the one that acts by hand.
        client: Option<ClientId>,
        /// Where; the client decides where nothing is said.
        to: Option<Selector>,
        /// What is asked for, by name or key.
        query: AnyCommand,
        /// What the answer rests on.
        how: ReadHow,
    },
    /// Nothing is done: all of this is expected to hold now.
    Expect(Vec<Fact>),
}

impl Action {
    /// What a protocol would need to carry it out, where it has none.
    #[must_use]
    pub fn is_missing_in(&self, protocol: ProtocolName) -> Option<&'static str> {
        let needs = |feature, what| (!protocol.supports(feature)).then_some(what);
        match self {
            Self::Byzantine { .. } if !protocol.signs() => Some("liars: its nodes believe each other"),
            Self::Members { add, observe, demote, .. } => {
                let learners =
                    needs(Feature::Learners, "learners and observers: its voters change at once (promote, remove)");
                if observe.is_empty() {
                    learners.filter(|_| !add.is_empty() || !demote.is_empty())
                } else {
                    learners.or(needs(Feature::Observers, "observers"))
                }
            }
            Self::Subscribe { .. } => needs(Feature::Edges, "edges"),
            Self::Transfer { .. } => needs(Feature::Transfers, "transfer of leadership: a timeout changes the leader"),
            Self::Read { .. } if !protocol.supports(Feature::IndexReads) => Some("reads beside the log"),
            Self::Read { how, .. } if !protocol.reads(*how) => Some("such reads: write how = \"index\""),
            Self::Propose { class: Some(Class::Relaxed), .. } => {
                needs(Feature::EarlyAnswers, "early answers: a client waits for the commit")
            }
            Self::Nodes(NodeVerb::Snapshot, _) => {
                needs(Feature::ManualSnapshots, "snapshots by hand: they are made at checkpoints")
            }
            _ => None,
        }
    }
}

/// Links from each of some nodes and clients to each of others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Links {
    /// From each of these.
    pub from: Targets,
    /// To each of these.
    pub to: Targets,
    /// Whether the way back is meant too.
    pub both_ways: bool,
}

impl Links {
    /// In this direction only.
    #[must_use]
    pub fn one_way(from: Targets, to: Targets) -> Self {
        Self { from, to, both_ways: false }
    }
}

/// The ways to read beside the log.
pub const READS: [ReadHow; 3] = [ReadHow::Index, ReadHow::Lease, ReadHow::Stale];

/// As it is written.
#[must_use]
pub fn read_name(how: ReadHow) -> &'static str {
    match how {
        ReadHow::Index => "index",
        ReadHow::Lease => "lease",
        ReadHow::Stale => "stale",
    }
}

/// What is done to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeVerb {
    /// It crashes.
    Crash,
    /// It starts from its store.
    Restart,
    /// It stops reacting.
    Pause,
    /// It goes on.
    Resume,
    /// Its timer fires.
    Timeout,
    /// Its store is gone.
    LoseDisk,
    /// It makes a snapshot.
    Snapshot,
}

impl NodeVerb {
    /// All of them.
    pub const ALL: [Self; 7] =
        [Self::Crash, Self::Restart, Self::Pause, Self::Resume, Self::Timeout, Self::LoseDisk, Self::Snapshot];

    /// As it is written.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Crash => "crash",
            Self::Restart => "restart",
            Self::Pause => "pause",
            Self::Resume => "resume",
            Self::Timeout => "timeout",
            Self::LoseDisk => "lose-disk",
            Self::Snapshot => "snapshot",
        }
    }
}

/// What is done to a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageVerb {
    /// It is stopped.
    Hold,
    /// It is lost.
    Drop,
    /// It arrives now.
    Deliver,
    /// A second copy is sent.
    Duplicate,
}

impl MessageVerb {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::Hold, Self::Drop, Self::Deliver, Self::Duplicate];

    /// As it is written.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Hold => "hold",
            Self::Drop => "drop",
            Self::Deliver => "deliver",
            Self::Duplicate => "duplicate",
        }
    }
}

/// Which messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Which {
    /// The message of this record.
    Id(u64),
    /// All on their way that fit, and for a while those that leave later.
    Pattern(Pattern),
}

/// A description of messages; what is left out fits all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pattern {
    /// Sent by one of these; empty fits all.
    pub from: Targets,
    /// To one of these; empty fits all.
    pub to: Targets,
    /// Of this kind.
    pub kind: Option<&'static str>,
    /// For how long messages that leave later are treated alike.
    pub lasting: Option<Span>,
}
