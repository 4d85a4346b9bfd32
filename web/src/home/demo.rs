//! The cluster on the first screen: a simulation whose clients write in turn for as long as the page is open.
//!
//! Unlike the Laboratory, it keeps no history to seek in. Records are folded into one view and dropped. The simulator's
//! own checkers remember every write, so the cluster is replaced by a new one at a fixed age.

use std::collections::VecDeque;

use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::record::{Body, Command, Endpoint, Record};
use quorumscope_core::types::{ClientId, NodeId, RecordId, Time};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::scenario::{Scenario, ScenarioError};
use quorumscope_lab::sim::Simulation;
use quorumscope_lab::trace::explanation::committed::support;
use quorumscope_lab::trace::view_model;
use quorumscope_lab::view::{Liveness, MessageView, OperationView, View};

use super::narration::Announcements;
use crate::model::cursor::{Recent, instant};
use crate::scene::motion::{Loss, Micros};
use crate::shared::Shared;

/// The protocols on offer, with their scenarios.
pub const PROTOCOLS: [(ProtocolName, &str); 4] = [
    (ProtocolName::Raft, include_str!("raft.toml")),
    (ProtocolName::Paxos, include_str!("paxos.toml")),
    (ProtocolName::Pbft, include_str!("pbft.toml")),
    (ProtocolName::HotStuff, include_str!("hotstuff.toml")),
];

/// The clients, and the key that each writes.
const WRITERS: [(ClientId, &str); 2] = [(ClientId(1), "x"), (ClientId(2), "y")];

/// Simulated microseconds per millisecond on screen: while a message is worth following, and otherwise.
const SLOW: f64 = 13.0;
const FAST: f64 = 80.0;

/// A longer frame means that the tab was in the background, and time must not jump.
const LONGEST_FRAME_MS: f64 = 100.0;

/// The first leader is elected and the first two writes are committed before this time, off screen.
const OPENS_AT: Time = Time(700_000);

/// The age at which the cluster is replaced. That takes about an hour on screen.
pub const MAX_AGE: Time = Time(60_000_000);

/// The time between a response and the next write, and how long a commit or a lost message stays visible.
const THINK: Micros = 12_000.0;
pub const LINGER: Micros = 26_000.0;

/// The number of records kept for explaining a commit and for finding the ends of a lost message.
const RECENT_RECORDS: usize = 512;

/// What the visitor can do to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Crash the leader.
    CrashLeader,
    /// Crash a running node, or restart a crashed one.
    Toggle(NodeId),
    /// Restart all crashed nodes.
    RestartAll,
    /// Put the leader on the minority side of a partition, or heal the partition.
    TogglePartition,
}

/// A running cluster.
pub struct Demo {
    /// The position of the protocol in [`PROTOCOLS`].
    pub protocol: usize,
    /// The cluster's current state.
    pub view: Shared<View>,
    /// The recent commits and lost messages.
    pub recent: Shared<Recent>,
    /// The displayed time.
    pub time: Micros,
    /// The number of committed writes. A write that a retry has put into the log twice counts once.
    pub committed: u64,
    /// The recent changes that the narration has yet to tell.
    pub announcements: Announcements,
    simulation: Simulation,
    folded: View,
    records: VecDeque<Record>,
    /// The number of writes sent so far. It selects the next client and value.
    sent: u64,
    /// The value of `sent` when `committed` last grew.
    counted: u64,
    /// Whether a message that is worth following is in flight or waits for a disk.
    is_busy: bool,
}

impl Demo {
    /// Starts the cluster of `PROTOCOLS[protocol]`, at the moment at which a client sends a write.
    ///
    /// # Errors
    /// Fails if the built-in scenario is invalid.
    pub fn new(protocol: usize) -> Result<Self, ScenarioError> {
        let scenario = Scenario::from_toml(PROTOCOLS[protocol % PROTOCOLS.len()].1)?;
        let simulation = Simulation::new(scenario.setup()).map_err(|error| ScenarioError::new(error.to_string()))?;
        let mut demo = Self {
            protocol,
            view: Shared::default(),
            recent: Shared::default(),
            time: 0.0,
            committed: 0,
            announcements: Announcements::default(),
            simulation,
            folded: View::default(),
            records: VecDeque::new(),
            sent: 0,
            counted: 0,
            is_busy: false,
        };
        // n1 is drawn at the top, where the first leader is easiest to follow.
        if !demo.simulation.setup().protocol.signs() {
            demo.command(&Command::Timeout(NodeId(1)));
        }
        for share in [0.4, 0.7, 1.0] {
            demo.run_until(OPENS_AT.0 as f64 * share);
            demo.write();
        }
        Ok(demo)
    }

    /// Plays `elapsed_ms` milliseconds of real time.
    pub fn advance(&mut self, elapsed_ms: f64) {
        let speed = if self.is_busy { SLOW } else { FAST };
        let elapsed_ms = elapsed_ms.clamp(0.0, LONGEST_FRAME_MS);
        self.announcements.advance(elapsed_ms);
        self.run_until(self.time + elapsed_ms * speed);
        if self.simulation.now() >= MAX_AGE {
            return self.renew();
        }
        let answered = self.latest_write().and_then(|(_, write)| write.completion.as_ref());
        if answered.is_some_and(|(at, ..)| self.time >= at.0 as f64 + THINK) {
            self.write();
        }
    }

    /// The latest write and its client. Only one is outstanding at a time.
    pub fn latest_write(&self) -> Option<(ClientId, &OperationView)> {
        let (client, _) = WRITERS[self.sent.checked_sub(1)? as usize % WRITERS.len()];
        Some((client, self.folded.clients.get(&client)?.operations.last()?))
    }

    /// The nodes that have crashed.
    pub fn crashed(&self) -> impl Iterator<Item = NodeId> {
        self.folded.nodes.iter().filter(|(_, node)| node.liveness != Liveness::Up).map(|(id, _)| *id)
    }

    /// Injects or repairs a fault. Does nothing if the fault needs a leader and there is none.
    pub fn inject(&mut self, fault: Fault) {
        self.announcements = Announcements::default();
        let commands = match fault {
            Fault::CrashLeader => self.folded.leader().map(Command::Crash).into_iter().collect(),
            Fault::Toggle(node) if self.crashed().any(|crashed| crashed == node) => vec![Command::Restart(node)],
            Fault::Toggle(node) => vec![Command::Crash(node)],
            Fault::RestartAll => self.crashed().map(Command::Restart).collect(),
            Fault::TogglePartition if self.folded.cut.is_empty() => vec![Command::Partition(self.sides())],
            Fault::TogglePartition => vec![Command::Heal],
        };
        for command in &commands {
            self.command(command);
        }
    }

    /// Splits off the leader with as many nodes as the others can do without. Crashed nodes join the leader first.
    fn sides(&self) -> Vec<Vec<NodeId>> {
        let view = &self.folded;
        let tolerated = (view.nodes.len() - 1) / if view.is_bft() { 3 } else { 2 };
        let mut minority: Vec<NodeId> = Vec::new();
        // A client that times out tries the next node, which must not redirect it to the leader that is cut off.
        let leader = view.leader();
        let (before, after): (Vec<NodeId>, Vec<NodeId>) =
            view.nodes.keys().rev().partition(|node| Some(**node) < leader);
        for node in leader.into_iter().chain(self.crashed()).chain(before).chain(after) {
            if minority.len() < tolerated && !minority.contains(&node) {
                minority.push(node);
            }
        }
        let majority = view.nodes.keys().copied().filter(|node| !minority.contains(node)).collect();
        vec![minority, majority]
    }

    /// Replaces the cluster by a new one with the same faults.
    fn renew(&mut self) {
        let Ok(mut next) = Self::new(self.protocol) else { return };
        next.committed += self.committed;
        for node in self.crashed() {
            next.command(&Command::Crash(node));
        }
        if !self.folded.cut.is_empty() {
            next.command(&Command::Partition(crate::scene::ring::groups(&self.folded)));
        }
        *self = next;
    }

    fn write(&mut self) {
        let (client, key) = WRITERS[self.sent as usize % WRITERS.len()];
        let operation = Operation::Set { key: key.into(), value: (self.sent % 9 + 1).to_string() };
        self.sent += 1;
        let operation = AnyCommand::from(operation).encode();
        self.command(&Command::Ask { client, to: None, operation, class: None, how: None });
    }

    fn command(&mut self, command: &Command) {
        // A rejected command, such as one for an unknown node, changes nothing.
        if self.simulation.command(command).is_ok() {
            self.run_until(self.time);
        }
    }

    fn run_until(&mut self, time: Micros) {
        self.time = time;
        self.simulation.run_until(instant(time));
        let records = self.simulation.take_records();
        if records.is_empty() {
            return;
        }
        let Recent { losses, decided, support } = &*self.recent;
        let mut recent = Recent { losses: losses.clone(), decided: decided.clone(), support: support.clone() };
        for record in records {
            self.fold(record, &mut recent);
        }
        recent.losses.retain(|loss| loss.at + LINGER > time);
        recent.decided.retain(|(.., at)| at + LINGER > time);
        self.announcements.observe(&self.view, &self.folded);
        self.forget();
        self.is_busy = self.has_news();
        (self.view, self.recent) = (Shared::new(self.folded.clone()), Shared::new(recent));
    }

    fn is_waiting(&self) -> bool {
        self.latest_write().is_some_and(|(_, write)| write.completion.is_none())
    }

    fn fold(&mut self, record: Record, recent: &mut Recent) {
        self.folded.fold(&record);
        let find = |id: RecordId| self.records.iter().rfind(|earlier| earlier.id == id);
        recent.losses.extend(Loss::with_lookup(&record, find));
        if let Body::Decided { index, term } = record.body {
            let entry = self.simulation.decided_entry(index);
            let latest = self.latest_write().map(|(client, write)| (client, write.number));
            // A new leader's no-op is not news, and neither is the second copy of a write.
            if entry.is_some_and(|entry| latest == Some((entry.client, entry.number))) && self.counted < self.sent {
                (self.committed, self.counted) = (self.committed + 1, self.sent);
                recent.decided.push((index, term, record.at.0 as f64));
                recent.support = support(self.records.iter().rev(), &self.folded, index, term);
            }
        }
        if self.records.len() == RECENT_RECORDS {
            self.records.pop_front();
        }
        self.records.push_back(record);
    }

    /// Drops the parts of the view that are no longer shown, because each event clones it.
    fn forget(&mut self) {
        const KEPT_COMMITS: u64 = 64;
        for (_, client) in self.folded.clients.iter_mut() {
            client.operations.drain(..client.operations.len().saturating_sub(1));
        }
        let newest = self.folded.decided.last().map_or(0, |(index, _)| index.0);
        self.folded.decided.retain(|index, _| index.0 + KEPT_COMMITS > newest);
    }

    fn has_news(&self) -> bool {
        let view = &self.folded;
        let has_leader = view.leader().is_some();
        let is_news = |message: &MessageView| {
            let MessageView { from, to, content, .. } = message;
            let is_up = |node: &NodeId| view.nodes.get(node).is_some_and(|node| node.liveness == Liveness::Up);
            // Without a leader, a client's retries lead nowhere and must not delay the election.
            let matters = match (from, to) {
                (Endpoint::Node(_), Endpoint::Node(to)) => is_up(to),
                (Endpoint::Client(_), _) | (_, Endpoint::Client(_)) => has_leader,
            };
            matters && !view_model::message_label(view, message, &view_model::message(content)).name.is_empty()
        };
        // A client that is not waiting has a response to show.
        !self.is_waiting()
            || view.messages.values().any(is_news)
            || view.nodes.values().any(|node| !node.waiting.is_empty())
    }
}
