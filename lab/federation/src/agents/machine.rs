//! What runs on one simulated machine?
//!
//! One process has a [`Node`] and, on a voter, the replicas of a [`Host`].

use quorumscope_core::executor::Output;
use quorumscope_core::protocol::Input;
use quorumscope_core::protocols::raft::Raft;
use quorumscope_core::sim::Clock;
use quorumscope_core::types::{ClientId, Incarnation, Mono, NodeId, RequestNumber, Span, Term, Time};
use quorumscope_federation::cluster::ClusterGroup;
use quorumscope_federation::data::DataGroup;
use quorumscope_federation::node::{Ask, Config, Effect, Group, Message, Node, Reply, counts_before_up};
use serde::Serialize;

use super::check::Invariant;
use crate::sim::{Host, RaftMessage};

pub(super) const GROUPS: [Group; 2] = [Group::Cluster, Group::Data];

/// A packet on the network.
#[derive(Clone, Debug, Serialize)]
pub enum Packet {
    Node(Message),
    /// A voter's [`Message::Told`].
    Told(Group, Message),
    Ask(Ask),
    Raft(Group, RaftMessage),
    Reply(ClientId, RequestNumber, Reply),
}

/// The output of a process's steps.
#[derive(Debug, Default)]
pub struct Outbox {
    pub packets: Vec<(NodeId, Packet)>,
    pub effects: Vec<Effect>,
    /// A message for all other nodes.
    pub announcement: Option<Message>,
    pub broken: Option<(Invariant, String)>,
}

pub struct Machine {
    config: Config,
    pub host: Host<Group>,
    /// How many disks it has lost.
    pub disk: u32,
    /// The cluster has refused its process. A real one ends then, so the replicas stop.
    pub refused: bool,
    /// The process, while it runs.
    pub node: Option<Node>,
    /// The end of its pause, and whether its timers then run first.
    pub paused: (Time, bool),
    /// It will never be up again.
    pub gone: bool,
    /// The cluster refuses it for good, so a restart does not help.
    pub barred: bool,
    /// It has lost its disk, and gets no other.
    pub diskless: bool,
}

impl Machine {
    pub fn new(config: Config, rate_ppm: u32) -> Self {
        // Wall clocks begin late enough to jump back.
        let (host, paused) = (Host::new(config.id, Clock::of(Span(0), rate_ppm), 1 << 40), (Time(0), false));
        Self { config, host, disk: 0, refused: false, node: None, paused, gone: false, barred: false, diskless: false }
    }

    /// Makes the node of a new process.
    pub fn boot(&mut self, time: Time) -> Node {
        (self.host.starts.0, self.refused, self.paused) = (self.host.starts.0 + 1, false, (time, false));
        Node::start(self.config.clone(), self.host.starts, self.host.now(time).mono).on_disk(self.disk)
    }

    /// Ends its process. Returns whether it had one.
    pub fn crash(&mut self) -> bool {
        self.host.crash();
        self.node.take().is_some()
    }

    /// Ends its process, and formats a new disk.
    pub fn lose_disk(&mut self) {
        self.crash();
        self.host.stores.clear();
        (self.host.starts, self.disk, self.gone, self.barred) = (Incarnation(0), self.disk + 1, true, true);
    }

    pub fn first_voters(&self, group: Group) -> &[NodeId] {
        match group {
            Group::Cluster => &self.config.cluster_voters,
            Group::Data => &self.config.data_voters,
        }
    }

    /// The true time of its next deadline.
    pub fn deadline(&self) -> Option<Time> {
        let raft = GROUPS.into_iter().filter(|_| !self.refused).filter_map(|group| self.host.deadline(group));
        Some(self.host.clock.when(raft.fold(self.node.as_ref()?.next_tick(), Mono::min)))
    }

    pub fn on_wake(&mut self, time: Time, out: &mut Outbox) {
        let now = self.host.now(time).mono;
        for group in GROUPS {
            if self.host.deadline(group).is_some_and(|due| due <= now) {
                self.step(time, group, Input::DeadlineReached, out);
            }
        }
        if let Some(node) = self.node.as_mut().filter(|node| node.next_tick() <= now) {
            node.tick(now, &mut out.effects);
            GROUPS.into_iter().for_each(|group| self.lead(time, group, out));
            self.align(time, out);
        }
    }

    fn align(&mut self, time: Time, out: &mut Outbox) {
        let now = self.host.now(time).mono;
        for group in GROUPS {
            let (Some(node), false) = (&mut self.node, self.refused) else { return };
            let raft = self.host.raft(group);
            if let Some(change) = raft.and_then(|raft| node.align(now, group as u8, raft, &mut out.effects)) {
                self.step(time, group, Input::Reconfigure(change.into()), out);
            }
        }
        out.announcement = self.node.as_mut().and_then(|node| node.announcement(now));
    }

    pub fn on_packet(&mut self, time: Time, from: NodeId, packet: Packet, out: &mut Outbox) {
        let now = self.host.now(time).mono;
        let Some(node) = &mut self.node else { return };
        match packet {
            Packet::Node(message) | Packet::Told(_, message) => node.receive(now, from, message, &mut out.effects),
            Packet::Ask(ask) => self.step(time, ask.group, ask.input(from), out),
            Packet::Raft(group, message) => {
                if node.is_accepted() || self.host.raft(group).is_some_and(|raft| counts_before_up(raft, &message)) {
                    self.step(time, group, Input::Receive { from, message }, out);
                }
            }
            Packet::Reply(..) => {}
        }
    }

    fn step(&mut self, time: Time, group: Group, input: Input<RaftMessage>, out: &mut Outbox) {
        let (Some(committed), false) = (self.host.raft(group).map(Raft::commit_index), self.refused) else {
            return;
        };
        let (outputs, broken) = self.host.step(time, group, input);
        out.packets.extend(outputs.into_iter().filter_map(|output| match output {
            Output::Send(to, message) => Some((to, Packet::Raft(group, message))),
            Output::Answer(client, number, outcome) => {
                let (to, told) = Message::told(client, number, outcome);
                Some((to, Packet::Told(group, told)))
            }
            Output::Operator(_) | Output::Note(_) => None,
        }));
        if let Some(broken) = broken {
            out.broken = Some((Invariant::RaftRuns, broken.to_string()));
        }
        let Some(raft) = self.host.raft(group) else { return };
        if self.disk > 0 && raft.current_term() > Term(0) {
            out.broken = Some((Invariant::LostDisk, format!("{} has a term in the {group:?} group", self.config.id)));
        }
        if raft.commit_index() > committed {
            self.lead(time, group, out);
        }
    }

    /// Lets the node do the work of a group's leader, or give it up.
    fn lead(&mut self, time: Time, group: Group, out: &mut Outbox) {
        let (Some(node), Some(_)) = (&mut self.node, self.host.raft(group)) else { return };
        let (now, leader) = (self.host.now(time), self.host.leads(group).filter(|_| !self.refused));
        match group {
            Group::Cluster => {
                node.lead(now, leader.and(self.host.state(group)).map(ClusterGroup::state), &mut out.effects)
            }
            Group::Data => node.deliver(now.mono, leader.and(self.host.state::<DataGroup>(group)), &mut out.effects),
        }
    }
}
