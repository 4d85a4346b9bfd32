//! What can a person or a scenario ask for?
//!
//! The one way back from what is shown to what runs: each command is recorded
//! like everything else. The simulated world carries out all of them; a native
//! host those that a real machine can, and refuses the others by name.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Endpoint;
use crate::entry::Class;
use crate::membership::MembershipChange;
use crate::protocol::ReadHow;
use crate::types::{ClientId, NodeId, RecordId, Span};

/// How a command names its targets: by id, or by the selectors of a scenario.
pub trait Addressing {
    /// One node.
    type Node;
    /// A node, or several nodes that each get the command.
    type Each;
    /// A set of nodes.
    type Nodes;
    /// A set of nodes and clients.
    type Ends;
    /// A network link, or several that each get the command.
    type Link;
    /// The groups of a partition.
    type Groups;
    /// A message in flight, or several that each get the command.
    type Message;
    /// A change of members.
    type Change;
}

/// Targets by id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Ids;

impl Addressing for Ids {
    type Node = NodeId;
    type Each = NodeId;
    type Nodes = Vec<NodeId>;
    type Ends = Vec<Endpoint>;
    type Link = Direction;
    type Groups = Vec<Vec<NodeId>>;
    type Message = RecordId;
    type Change = MembershipChange;
}

/// One direction of a network link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Direction {
    /// The sender.
    pub from: Endpoint,
    /// The receiver.
    pub to: Endpoint,
}

/// A command that is ready to run.
pub type Command = CommandOf<Ids>;

/// What a person or a scenario asks the world, or a live cluster, to do.
///
/// Digests and wire frames depend on the order of the variants, so a new one goes last.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum CommandOf<A: Addressing> {
    /// A client proposes an operation, at this node or where it believes the leader to be.
    Propose {
        /// Where; `None` leaves it to the client.
        to: Option<A::Node>,
        /// The operation, encoded for the state machine.
        #[serde(with = "crate::readable")]
        operation: Bytes,
    },
    /// Crash a node.
    Crash(A::Each),
    /// Start a crashed node from its store.
    Restart(A::Each),
    /// Stop a node from reacting.
    Pause(A::Each),
    /// Let a paused node go on.
    Resume(A::Each),
    /// Fire a node's timer now.
    Timeout(A::Each),
    /// Cut one direction of a link.
    Cut(A::Link),
    /// Mend one direction of a link.
    Mend(A::Link),
    /// Only nodes of one group hear each other; clients hear all. Replaces all cuts.
    Partition(A::Groups),
    /// Mend all links.
    Heal,
    /// Stop a message on its way.
    Hold(A::Message),
    /// Lose a message on its way.
    Drop(A::Message),
    /// Deliver a message now.
    Deliver(A::Message),
    /// Send a second copy of a message on its way.
    Duplicate(A::Message),
    /// Move a node's clocks forward.
    Skew {
        /// Which node.
        node: A::Each,
        /// By how much.
        by: Span,
    },
    /// Set a node's clock rate, in parts per million of global time.
    Drift {
        /// Which node.
        node: A::Each,
        /// The rate.
        rate_ppm: u32,
    },
    /// Set the write latency of a node's disk, uniform between two values.
    Disk {
        /// Which node.
        node: A::Each,
        /// Shortest and longest.
        latency: (Span, Span),
    },
    /// Set the loss rate of all links, in parts per million.
    Loss {
        /// The rate.
        ppm: u32,
    },
    /// Set the duplication rate of all links, in parts per million.
    Duplication {
        /// The rate.
        ppm: u32,
    },
    /// Set the one-way latency of all links, uniform between two values.
    Latency {
        /// Shortest and longest.
        between: (Span, Span),
    },
    /// A node's store is gone; it must be down.
    LoseDisk(A::Each),
    /// An operator asks a node for other members.
    Reconfigure {
        /// Which node; only the leader changes anything.
        node: A::Node,
        /// What.
        change: A::Change,
    },
    /// Nodes join as edges.
    Subscribe {
        /// Which node is asked: it refuses where it does not lead.
        node: A::Node,
        /// Who joins.
        edges: A::Nodes,
        /// What they hold: the ranges of these names.
        keys: Vec<String>,
    },
    /// A node makes a snapshot of its state now.
    Snapshot(A::Each),
    /// A leader hands its leadership over.
    Transfer {
        /// Which node is asked: it refuses where it does not lead.
        from: A::Node,
        /// The next leader.
        to: A::Node,
    },
    /// A client reads beside the log, at this node or where it believes the leader to be.
    Read {
        /// Where; `None` leaves it to the client.
        to: Option<A::Node>,
        /// What the answer must rest on.
        how: ReadHow,
        /// The question, encoded for the state machine.
        #[serde(with = "crate::readable")]
        query: Bytes,
    },
    /// A client proposes an operation of another class than its own.
    ProposeAs {
        /// Where; `None` leaves it to the client.
        to: Option<A::Node>,
        /// The operation, encoded for the state machine.
        #[serde(with = "crate::readable")]
        operation: Bytes,
        /// Its class.
        class: Class,
    },
    /// Nodes lie from now on; several of them do it together.
    Byzantine {
        /// Who lies.
        nodes: A::Nodes,
        /// How, by name, in the order in which what they send passes through it.
        tricks: Vec<String>,
        /// The target nodes and clients. If empty, the run's seed decides.
        against: A::Ends,
    },
    /// A request from this client instead of the default one.
    Ask {
        /// Which client.
        client: ClientId,
        /// Where; `None` leaves it to the client.
        to: Option<A::Node>,
        /// The operation or question, encoded for the state machine.
        #[serde(with = "crate::readable")]
        operation: Bytes,
        /// Its class; `None` for the client's own.
        class: Option<Class>,
        /// How it reads beside the log; `None` where it asks through the log.
        how: Option<ReadHow>,
    },
    /// A node sends each answer to a client twice, until the next `Heal`.
    AnswerTwice(A::Each),
    /// Set a node's wall clock ahead or back. Its monotonic clock stays.
    Jump {
        /// Which node.
        node: A::Each,
        /// By how much.
        by: Span,
        /// Whether the clock goes back.
        back: bool,
    },
}

/// Translates targets from one addressing to another. An error says in one line why a target has no translation.
pub trait Translate<A: Addressing, B: Addressing> {
    /// One node; `purpose` starts the error if there are several.
    fn node(&self, node: &A::Node, purpose: &str) -> Result<B::Node, String>;
    /// The nodes that each get the command.
    fn each(&self, nodes: &A::Each) -> Result<Vec<B::Each>, String>;
    /// A set of nodes.
    fn nodes(&self, nodes: &A::Nodes) -> Result<B::Nodes, String>;
    /// Nodes and clients, in a command that also names `others`.
    fn ends(&self, ends: &A::Ends, others: &A::Nodes) -> Result<B::Ends, String>;
    /// The links that each get the command.
    fn links(&self, links: &A::Link) -> Result<Vec<B::Link>, String>;
    /// The groups of a partition.
    fn groups(&self, groups: &A::Groups) -> Result<B::Groups, String>;
    /// The messages that each get the command.
    fn messages(&self, messages: &A::Message) -> Result<Vec<B::Message>, String>;
    /// A change of members.
    fn change(&self, change: &A::Change) -> Result<B::Change, String>;
}

impl<A: Addressing> CommandOf<A> {
    /// The commands that mean the same in another addressing.
    ///
    /// # Errors
    /// The first target that has no translation.
    pub fn translate<B: Addressing>(&self, with: &impl Translate<A, B>) -> Result<Vec<CommandOf<B>>, String> {
        use CommandOf as To;
        let each = |nodes, make: &dyn Fn(B::Each) -> To<B>| Ok(with.each(nodes)?.into_iter().map(make).collect());
        let links = |links, make: fn(B::Link) -> To<B>| Ok(with.links(links)?.into_iter().map(make).collect());
        let messages = |which, make: fn(B::Message) -> To<B>| Ok(with.messages(which)?.into_iter().map(make).collect());
        let asked = |to: &Option<A::Node>| to.as_ref().map(|to| with.node(to, "a request goes to")).transpose();
        let one = match self {
            Self::Crash(nodes) => return each(nodes, &To::Crash),
            Self::Restart(nodes) => return each(nodes, &To::Restart),
            Self::Pause(nodes) => return each(nodes, &To::Pause),
            Self::Resume(nodes) => return each(nodes, &To::Resume),
            Self::Timeout(nodes) => return each(nodes, &To::Timeout),
            Self::LoseDisk(nodes) => return each(nodes, &To::LoseDisk),
            Self::Snapshot(nodes) => return each(nodes, &To::Snapshot),
            Self::AnswerTwice(nodes) => return each(nodes, &To::AnswerTwice),
            Self::Skew { node, by } => return each(node, &|node| To::Skew { node, by: *by }),
            Self::Jump { node, by, back } => return each(node, &|node| To::Jump { node, by: *by, back: *back }),
            Self::Drift { node, rate_ppm } => return each(node, &|node| To::Drift { node, rate_ppm: *rate_ppm }),
            Self::Disk { node, latency } => return each(node, &|node| To::Disk { node, latency: *latency }),
            Self::Cut(which) => return links(which, To::Cut),
            Self::Mend(which) => return links(which, To::Mend),
            Self::Hold(which) => return messages(which, To::Hold),
            Self::Drop(which) => return messages(which, To::Drop),
            Self::Deliver(which) => return messages(which, To::Deliver),
            Self::Duplicate(which) => return messages(which, To::Duplicate),
            Self::Partition(groups) => To::Partition(with.groups(groups)?),
            Self::Heal => To::Heal,
            Self::Loss { ppm } => To::Loss { ppm: *ppm },
            Self::Duplication { ppm } => To::Duplication { ppm: *ppm },
            Self::Latency { between } => To::Latency { between: *between },
            Self::Propose { to, operation } => To::Propose { to: asked(to)?, operation: operation.clone() },
            Self::ProposeAs { to, operation, class } => {
                To::ProposeAs { to: asked(to)?, operation: operation.clone(), class: *class }
            }
            Self::Read { to, how, query } => To::Read { to: asked(to)?, how: *how, query: query.clone() },
            Self::Ask { client, to, operation, class, how } => {
                To::Ask { client: *client, to: asked(to)?, operation: operation.clone(), class: *class, how: *how }
            }
            Self::Reconfigure { node, change } => {
                To::Reconfigure { change: with.change(change)?, node: with.node(node, "a change of members goes to")? }
            }
            Self::Subscribe { node, edges, keys } => To::Subscribe {
                edges: with.nodes(edges)?,
                node: with.node(node, "a subscription goes to")?,
                keys: keys.clone(),
            },
            Self::Transfer { from, to } => To::Transfer {
                from: with.node(from, "leadership is handed over by")?,
                to: with.node(to, "leadership goes to")?,
            },
            Self::Byzantine { nodes, tricks, against } => {
                To::Byzantine { nodes: with.nodes(nodes)?, tricks: tricks.clone(), against: with.ends(against, nodes)? }
            }
        };
        Ok(vec![one])
    }
}
