//! The simulated network: message latency, loss, duplication and partitions.

use core::fmt::{self, Display, Formatter};

use quorumscope_core::types::{NodeId, Time, TimeDelta};

use super::{Sim, World};

/// The duration of a permanent fault.
pub const FOREVER: TimeDelta = TimeDelta(u64::MAX);
/// The pseudo-node on which the clients and the operator run.
pub const OUTSIDE: NodeId = NodeId(0);
/// The latency of a node's messages to itself. Faults do not affect these messages.
pub const LOOPBACK: TimeDelta = TimeDelta(50);
/// A duplicate arrives at most this long after the original message.
const MAX_DUPLICATE_DELAY: TimeDelta = TimeDelta::from_secs(3);

/// A bit set of the nodes n1 to n63. Bit 0 represents the clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeSet(pub u64);

impl NodeSet {
    /// Creates a set from node numbers. Numbers above 63 are ignored.
    #[must_use]
    pub fn of(numbers: &[u32]) -> Self {
        let mut bits = 0;
        for number in numbers {
            bits |= 1_u64.checked_shl(*number).unwrap_or(0);
        }
        Self(bits)
    }

    /// Whether the node is in the set.
    #[must_use]
    pub fn contains(self, node: NodeId) -> bool {
        self.0.checked_shr(node.0).is_some_and(|shifted| shifted & 1 == 1)
    }

    /// Removes the node from the set.
    pub(crate) fn remove(&mut self, node: NodeId) {
        self.0 &= !Self::of(&[node.0]).0;
    }

    /// Formats the node names, in braces unless `formatter` has the alternate flag (`{:#}`).
    pub(crate) fn format_names(self, formatter: &Formatter<'_>) -> String {
        let name = |node: NodeId| if node == OUTSIDE { "clients".into() } else { node.to_string() };
        let names: Vec<String> = (0..u64::BITS).map(NodeId).filter(|node| self.contains(*node)).map(name).collect();
        if formatter.alternate() { names.join(" ") } else { format!("{{{}}}", names.join(" ")) }
    }
}

/// A class of messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Traffic {
    /// As a disturbance's filter, matches every message. As a message's class, means none of the other classes.
    Any,
    /// Failure detector probes and their responses.
    Probes,
    /// Commands to the cluster group.
    Commands,
    /// Reads of the cluster group, and all its responses and hints.
    Views,
    /// Requests to the data group, and its responses.
    Data,
    /// A filter that matches probes, commands and views. A host that loses this traffic can still write.
    Control,
}

impl Traffic {
    /// Returns whether a disturbance of this class affects a message of class `message`.
    fn includes(self, message: Self) -> bool {
        match self {
            Self::Any => true,
            Self::Control => matches!(message, Self::Control | Self::Probes | Self::Commands | Self::Views),
            Self::Probes | Self::Commands | Self::Views | Self::Data => self == message,
        }
    }
}

/// A network fault that drops or delays messages between two sets of nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Disturbance {
    /// The senders.
    pub from: NodeSet,
    /// The receivers.
    pub to: NodeSet,
    /// Whether the reverse direction is also affected.
    pub both_ways: bool,
    /// The class of affected messages.
    pub traffic: Traffic,
    /// The additional latency, or `None` to drop the messages.
    pub delay: Option<TimeDelta>,
    /// The duration of the fault.
    pub duration: TimeDelta,
}

impl Disturbance {
    fn affects(&self, sender: NodeId, receiver: NodeId, traffic: Traffic) -> bool {
        let is_forward = self.from.contains(sender) && self.to.contains(receiver);
        let is_reverse = self.from.contains(receiver) && self.to.contains(sender);
        (is_forward || (self.both_ways && is_reverse)) && self.traffic.includes(traffic)
    }
}

impl Display for Disturbance {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let messages = match self.traffic {
            Traffic::Any => "all messages",
            Traffic::Probes => "probes",
            Traffic::Commands => "commands to the cluster group",
            Traffic::Views => "views and hints",
            Traffic::Data => "records, loads and their responses",
            Traffic::Control => "probes, views and commands to the cluster group",
        };
        let effect = self.delay.map_or("are lost".into(), |delay| format!("take {} longer", format_duration(delay)));
        let (preposition, conjunction) = if self.both_ways { ("between", "and") } else { ("from", "to") };
        let from = self.from.format_names(f);
        let to = self.to.format_names(f);
        write!(f, "{messages} {preposition} {from} {conjunction} {to} {effect}, for {}", format_duration(self.duration))
    }
}

/// Formats the duration of a fault to follow the word "for": "250 ms", or "good" if the fault is permanent.
pub fn format_duration(duration: TimeDelta) -> String {
    if duration == FOREVER { "good".into() } else { format!("{} ms", duration.0 / 1_000) }
}

pub struct Network {
    latency: (TimeDelta, TimeDelta),
    /// The message loss rate in parts per million, also used as the duplication rate. Applies until the last fault
    /// ends.
    loss_ppm: u32,
    /// Each disturbance with its end time.
    disturbances: Vec<(Disturbance, Time)>,
}

impl Network {
    pub fn new(latency: (TimeDelta, TimeDelta), loss_ppm: u32) -> Self {
        Self { latency, loss_ppm, disturbances: Vec::new() }
    }
}

impl<W: World> Sim<W> {
    pub fn disturb(&mut self, fault: Disturbance) {
        self.network.disturbances.retain(|(_, end)| self.now < *end);
        self.network.disturbances.push((fault, self.now + fault.duration));
        if fault.duration != FOREVER {
            self.extend_fault_period(TimeDelta(fault.duration.0 + fault.delay.unwrap_or_default().0));
        }
    }

    /// Schedules the delivery of a message, which may be dropped or duplicated.
    pub fn send(&mut self, from: NodeId, to: NodeId, traffic: Traffic, message: W::Event) {
        let mut arrival = self.now + self.rng.duration(self.network.latency);
        for (fault, _) in self.network.disturbances.iter().filter(|(_, end)| self.now < *end) {
            if fault.affects(from, to, traffic) {
                let Some(delay) = fault.delay else { return };
                arrival = arrival + delay;
            }
        }

        // Random loss and duplication are equally likely.
        if self.now < self.fault_free_at && self.rng.chance_ppm(self.network.loss_ppm.saturating_mul(2)) {
            if self.rng.below(2) == 0 {
                return;
            }
            let duplicate_arrival = arrival + self.rng.duration((TimeDelta(0), MAX_DUPLICATE_DELAY));
            self.schedule_at(duplicate_arrival, message.clone());
        }
        self.schedule_at(arrival, message);
    }
}
