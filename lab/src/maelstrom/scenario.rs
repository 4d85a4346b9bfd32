//! The requests and faults of one run, as plain data. `file` has its TOML form.

use quorumscope_core::types::{Time, TimeDelta};

use super::journal::{NodeIndex, Operation};

/// The maximum number of nodes. Each node is a process, and each CPU core runs one cluster.
pub const MAX_NODES: u32 = 9;

/// The maximum value of `Scenario::until`, 10 minutes. It is limited because the journal stays in memory.
pub const MAX_UNTIL: Time = Time(600_000_000);

/// A fully determined run. Times are relative to the moment when all nodes have responded to `init`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// The number of nodes.
    pub nodes: u32,
    /// The seed for the nodes' random numbers and wall clocks.
    pub seed: u64,
    /// When requests and faults end. The run then heals, writes once, and reads every key.
    pub until: Time,
    /// The one-way message latency. It is constant, so that removing one message does not affect the others.
    pub latency: TimeDelta,
    /// The steps, sorted by time.
    pub steps: Vec<Step>,
}

/// A request or a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The start time.
    pub at: Time,
    /// The request to send or the fault to inject.
    pub action: Action,
}

/// The action of a step. Each fault includes its duration, so the shrinker can remove any step independently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// A client sends a request to this node.
    Request(NodeIndex, Operation),
    /// These links, each a pair of sender and receiver, are cut for this duration.
    Cut(Vec<(NodeIndex, NodeIndex)>, TimeDelta),
    /// These nodes are paused for this duration.
    Pause(Vec<NodeIndex>, TimeDelta),
    /// One message is lost or delayed.
    MessageFault(MessageFault),
}

/// The loss or delay of a single message on a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageFault {
    /// The sender and the receiver.
    pub link: (NodeIndex, NodeIndex),
    /// The number of messages on the link to skip before the affected one.
    pub skip: u32,
    /// The extra delay, or `None` to drop the message.
    pub delay: Option<TimeDelta>,
}

impl Scenario {
    /// The number of request steps.
    #[must_use]
    pub fn requests(&self) -> usize {
        self.steps.iter().filter(|step| matches!(step.action, Action::Request(..))).count()
    }

    /// The number of fault steps.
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
