//! The requests and faults of one run, as plain data. `file` has its TOML form.

use quorumscope_core::types::{Span, Time};

use super::journal::{Node, Operation};

/// The most nodes of a run. Each is a process, and each core runs a cluster.
pub const MAX_NODES: u32 = 9;

/// The latest end of requests and faults. A run's journal stays in memory.
pub const MAX_UNTIL: Time = Time(600_000_000);

/// A run without anything left to draw. Its times count from the moment when all nodes have answered `init`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// How many nodes run.
    pub nodes: u32,
    /// Decides the nodes' random numbers and wall clocks.
    pub seed: u64,
    /// When requests and faults end. The run then heals, writes once, and reads every key.
    pub until: Time,
    /// How long a message takes from node to node. It is constant, so that one message less changes no other.
    pub latency: Span,
    /// The steps, in the order of their times.
    pub steps: Vec<Step>,
}

/// A request or a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// When it begins.
    pub at: Time,
    /// What happens.
    pub action: Action,
}

/// What a step does. Each fault ends by itself, so a shrink can drop any step alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// A client asks this node.
    Request(Node, Operation),
    /// These links are cut for a while, each from its first node to its second.
    Cut(Vec<(Node, Node)>, Span),
    /// These nodes take no steps for a while.
    Pause(Vec<Node>, Span),
    /// One message is lost or late.
    Mishap(Mishap),
}

/// The fate of the next message on a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mishap {
    /// The sender and the receiver.
    pub link: (Node, Node),
    /// How many messages pass before the one that is meant.
    pub skip: u32,
    /// How much later the message arrives. `None` loses it.
    pub delay: Option<Span>,
}

impl Scenario {
    /// How many steps are requests.
    #[must_use]
    pub fn requests(&self) -> usize {
        self.steps.iter().filter(|step| matches!(step.action, Action::Request(..))).count()
    }

    /// How many steps are faults.
    #[must_use]
    pub fn faults(&self) -> usize {
        self.steps.len() - self.requests()
    }

    /// Ends requests and faults at this time, and removes the later steps.
    pub fn end_at(&mut self, until: Time) {
        self.until = until;
        self.steps.retain(|step| step.at < until);
    }
}
