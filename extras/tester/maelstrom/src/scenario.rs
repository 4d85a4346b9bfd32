//! The requests and faults of one run, as plain data. `file` has its TOML form.

use quorumscope_core::types::{Time, TimeDelta};
use strum::IntoStaticStr;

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
    /// The effect of a crash step.
    pub crashes: CrashMode,
    /// A minority that is isolated at `until`, until the other nodes have served a write. It may be empty.
    pub outage: Vec<NodeIndex>,
    /// The steps, sorted by time.
    pub steps: Vec<Step>,
}

/// The effect of a crash on a node's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum CrashMode {
    /// Nodes do not crash.
    None,
    /// The process is killed. Its files keep everything that it has written.
    Kill,
    /// The machine loses power. Data that was not synced may be lost.
    Power,
}

impl CrashMode {
    /// All modes.
    pub const ALL: [Self; 3] = [Self::None, Self::Kill, Self::Power];

    /// The name used on the command line and in scenario files.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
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
    /// Messages are held back, and delivered in order when the step ends.
    Hold {
        /// The affected links, each a pair of sender and receiver.
        links: Vec<(NodeIndex, NodeIndex)>,
        /// Only messages sent within this time after the start are held. Later ones overtake them.
        window: TimeDelta,
        /// The duration of the step.
        duration: TimeDelta,
    },
    /// Nodes crash, and restart when the step ends.
    Crash {
        /// The affected nodes.
        nodes: Vec<NodeIndex>,
        /// If set, each node crashes during its next sync, or not at all if it does not sync before the step ends.
        at_sync: bool,
        /// The duration of the step.
        duration: TimeDelta,
    },
}

impl Action {
    /// The duration of a fault that has one.
    pub(super) fn duration_mut(&mut self) -> Option<&mut TimeDelta> {
        match self {
            Self::Request(..) | Self::MessageFault(_) => None,
            Self::Cut(_, duration)
            | Self::Pause(_, duration)
            | Self::Hold { duration, .. }
            | Self::Crash { duration, .. } => Some(duration),
        }
    }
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
    pub fn request_count(&self) -> usize {
        self.steps.iter().filter(|step| matches!(step.action, Action::Request(..))).count()
    }

    /// The number of faults, including the outage.
    #[must_use]
    pub fn fault_count(&self) -> usize {
        let fault_steps = self.steps.len() - self.request_count();
        if self.outage.is_empty() { fault_steps } else { fault_steps + 1 }
    }

    /// Ends requests and faults at this time, and removes the later steps.
    pub fn end_at(&mut self, until: Time) {
        self.until = until;
        self.steps.retain(|step| step.at < until);
    }
}
