//! What runs on one simulated machine?
//!
//! One [`Process`] and, on a voter, the replicas of a [`Host`]. This file stands for the native node's event loop, links
//! and API. It decides nothing about a peer's packet.

use std::sync::Arc;

use quorumscope_core::executor::Output as Executed;
use quorumscope_core::protocol;
use quorumscope_core::protocols::raft::Raft;
use quorumscope_core::sim::Clock;
use quorumscope_core::types::{ClientId, Incarnation, NodeId, RequestNumber, Span, Term, Time};
use quorumscope_federation::cluster::{Cluster, ClusterGroup, Command};
use quorumscope_federation::data::DataGroup;
use quorumscope_federation::node::{Ask, Config, Group, Message, Node, Request};
use quorumscope_federation::process::{self, Input, Origin, Output, Platform, Process, Programs};
use quorumscope_federation::types::decode;
use serde::Serialize;

use super::check::Invariant;
use super::programs::Installed;
use super::regions::ABROAD;
use super::world::World;
use crate::sim::{Drive, Host, RaftMessage, Traffic};

/// A packet on the network.
#[derive(Clone, Debug, Serialize)]
pub enum Packet {
    /// The class is for the faults of the network.
    Peer(#[serde(skip)] Traffic, process::Packet),
    Raft(Group, RaftMessage),
    /// A command for the API of a voter.
    Command(Ask),
    /// A client's request for one host.
    Request(Request),
    /// A client's request for the API of a voter.
    Call(Request),
    /// The client of a call closes its connection.
    Cancel(ClientId, RequestNumber),
    /// A process's own question. It waits for the next turn of its replica.
    #[serde(skip)]
    Submit(Group, protocol::Input<RaftMessage>),
}

/// The output of one event at a machine.
#[derive(Debug, Default)]
pub struct Outbox {
    pub packets: Vec<(NodeId, Packet)>,
    /// All but [`Output::Send`] and [`Output::Submit`].
    pub outputs: Vec<Output>,
}

pub struct Machine {
    config: Config,
    pub host: Host<Group>,
    /// How many disks it has lost.
    pub disk: u32,
    /// The process, while it runs.
    pub process: Option<Box<Process>>,
    /// The runtime of that process.
    pub installed: Arc<Installed>,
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
    pub fn new(config: Config, rate_ppm: u32, drive: Drive) -> Self {
        // Wall clocks begin late enough to jump back.
        let (host, paused) = (Host::new(config.id, Clock::of(Span(0), rate_ppm), 1 << 40, drive), (Time(0), false));
        let installed = Installed::new(config.runtime.clone());
        Self { config, host, disk: 0, process: None, installed, paused, gone: false, barred: false, diskless: false }
    }

    /// Returns the settings of a new process.
    pub fn boot(&mut self, time: Time) -> Config {
        (self.host.starts.0, self.paused) = (self.host.starts.0 + 1, (time, false));
        self.installed = Installed::new(self.config.runtime.clone());
        Config { runtime: self.installed.clone(), ..self.config.clone() }
    }

    /// The host of its process.
    pub fn node(&self) -> Option<&Node> {
        self.process.as_deref().map(Process::node)
    }

    /// Ends its process. Returns whether it had one.
    pub fn crash(&mut self) -> bool {
        self.host.crash();
        self.process.take().is_some()
    }

    /// Ends its process, and formats a new disk.
    pub fn lose_disk(&mut self) {
        self.crash();
        self.host.stores.clear();
        (self.host.starts, self.disk, self.gone, self.barred) = (Incarnation(0), self.disk + 1, true, true);
    }

    pub fn first_voters(&self, group: Group) -> &[NodeId] {
        if group == Group::Cluster { &self.config.cluster_voters } else { &self.config.data_voters }
    }

    /// The true time of its next deadline.
    pub fn deadline(&self) -> Option<Time> {
        let own = self.host.clock.when(self.process.as_ref()?.next_deadline());
        Some(Group::ALL.into_iter().filter_map(|group| self.host.next_wake(group)).fold(own, Time::min))
    }
}

/// A machine in its world, as its process sees it.
pub struct Site<'a>(pub &'a World, pub NodeId);

impl Site<'_> {
    fn machine(&self) -> &Machine {
        &self.0.machines[self.1.0 as usize - 1]
    }
}

impl Platform for Site<'_> {
    fn raft(&self, group: Group) -> Option<&Raft> {
        self.machine().host.raft(group)
    }

    fn cluster(&self) -> Option<&Cluster> {
        self.machine().host.state(Group::Cluster).map(ClusterGroup::state)
    }

    fn data(&self) -> Option<&DataGroup> {
        self.machine().host.state(Group::Data)
    }

    fn programs(&self) -> Option<&Programs> {
        self.machine().host.state(Group::Programs)
    }

    fn disk_wait(&self) -> Span {
        self.machine().host.disk_wait(self.0.sim.now)
    }

    fn has_room(&self) -> bool {
        true
    }

    /// A crash and a cut of zones end a link. Other faults only lose its packets.
    fn is_linked(&self, node: NodeId) -> bool {
        let runs = self.0.machines.get((node.0 as usize).wrapping_sub(1)).is_some_and(|it| it.process.is_some());
        node.0 > ABROAD || runs && !self.0.are_apart(self.1, node)
    }

    fn links(&self) -> Vec<NodeId> {
        (1..=self.0.machines.len() as u32).map(NodeId).filter(|node| self.is_linked(*node)).collect()
    }

    fn origin(&self, node: NodeId) -> Origin {
        self.0.origin(node)
    }

    fn can_run(&self, program: &str) -> bool {
        self.machine().installed.has(program)
    }
}

/// A machine during one event. Its process is outside the world meanwhile.
pub struct Turn<'a> {
    pub world: &'a mut World,
    pub id: NodeId,
    pub process: &'a mut Process,
    pub out: &'a mut Outbox,
}

impl Turn<'_> {
    pub fn on_wake(&mut self) {
        self.hear_disks();
        let time = self.world.sim.now;
        for group in Group::ALL {
            if self.host().deadline(group).is_some_and(|due| due <= self.host().now(time).mono) {
                self.run_replica(group, Some(protocol::Input::DeadlineReached));
            }
        }
        self.run_process(Input::Time, None);
    }

    pub fn on_packet(&mut self, from: NodeId, packet: Packet) {
        self.hear_disks();
        match packet {
            Packet::Peer(_, packet) => self.run_process(Input::Packet(from, packet), None),
            Packet::Raft(group, message) => {
                let site = Site(self.world, self.id);
                if site.raft(group).is_some_and(|raft| self.process.admits(from, raft, &message)) {
                    self.run_replica(group, Some(protocol::Input::Receive { from, message }));
                }
            }
            Packet::Command(ask) => self.run_replica(ask.group, Some(ask.input(from))),
            Packet::Request(request) => self.run_process(Input::Request(from, request), None),
            Packet::Call(request) => self.run_process(Input::Call { request, takes_stale: false }, None),
            Packet::Cancel(client, number) => self.run_process(Input::Cancel(client, number), None),
            Packet::Submit(group, input) => self.run_replica(group, Some(input)),
        }
    }

    fn host(&mut self) -> &mut Host<Group> {
        &mut self.world.machines[self.id.0 as usize - 1].host
    }

    /// A sync may have ended during a pause. A native node also hears its disks before its process hears a packet.
    fn hear_disks(&mut self) {
        let time = self.world.sim.now;
        while let Some(group) = self.host().synced(time) {
            self.run_replica(group, None);
        }
    }

    /// `answering` is the group whose answer the input is.
    fn run_process(&mut self, input: Input, answering: Option<Group>) {
        let (time, mut outputs) = (self.world.sim.now, Vec::new());
        let (now, is_question) = (self.host().now(time), matches!(input, Input::Packet(_, process::Packet::Ask(_))));
        self.process.step(now, input, &Site(self.world, self.id), &mut outputs);
        for output in outputs {
            match output {
                // An application goes to the API.
                Output::Send(to, process::Packet::Ask(ask)) if self.is_application(&ask) => {
                    self.out.packets.push((to, Packet::Command(ask)));
                }
                Output::Send(to, packet) => {
                    self.out.packets.push((to, Packet::Peer(traffic(&packet, answering), packet)));
                }
                Output::Submit(group, input @ (protocol::Input::Propose(_) | protocol::Input::Read(_)))
                    if !is_question =>
                {
                    self.out.packets.push((self.id, Packet::Submit(group, input)));
                }
                Output::Submit(group, input) => self.run_replica(group, Some(input)),
                Output::Answered(..) | Output::Install(..) | Output::Note(_) | Output::VotersChanged => {
                    self.out.outputs.push(output);
                }
            }
        }
    }

    fn is_application(&self, ask: &Ask) -> bool {
        self.id.0 as usize > self.world.script.founders.len()
            && (ask.group, ask.read) == (Group::Cluster, false)
            && matches!(decode(&ask.bytes), Some(Command::Join(_)))
    }

    /// Without an input the replica only hears its disk.
    fn run_replica(&mut self, group: Group, input: Option<protocol::Input<RaftMessage>>) {
        let (time, id, applied) = (self.world.sim.now, self.id, self.host().applied(group));
        let (outputs, broken) = self.host().step(time, group, input);
        let has_term = self.host().raft(group).is_some_and(|raft| raft.current_term() > Term(0));
        let (judge, has_lost_disk) = (&self.world.sim.judge, self.world.machines[id.0 as usize - 1].disk > 0);
        judge.check(broken.map_or(Ok(()), |fact| Err((Invariant::RaftRuns, fact))));
        judge.require(!(has_lost_disk && has_term), Invariant::LostDisk, || {
            format!("{id} has a term in the {group:?} group")
        });
        for output in outputs {
            match output {
                Executed::Send(to, message) => self.out.packets.push((to, Packet::Raft(group, message))),
                Executed::Answer(client, number, outcome) => {
                    self.run_process(Input::Answer(client, number, outcome), Some(group));
                }
                Executed::Operator(_) | Executed::Note(_) => {}
            }
        }
        if self.host().applied(group) > applied {
            self.run_process(Input::Applied(group), None);
        }
    }
}

pub fn traffic_of(ask: &Ask) -> Traffic {
    match ask.group {
        Group::Cluster if ask.read => Traffic::Views,
        Group::Cluster => Traffic::Commands,
        Group::Data | Group::Programs => Traffic::Data,
    }
}

fn traffic(packet: &process::Packet, answering: Option<Group>) -> Traffic {
    use process::Packet::{Ask, Call, Fetch, Leads, Node, Program, Relayed, Reply};
    match packet {
        Ask(ask) => traffic_of(ask),
        Node(Message::Probe(_)) => Traffic::Probes,
        Node(Message::Told { .. }) if answering != Some(Group::Cluster) => Traffic::Data,
        Node(Message::Told { .. } | Message::Hint | Message::Voters(_)) => Traffic::Views,
        Node(Message::Rumours(_) | Message::Request(_) | Message::TryData | Message::DataAnswers)
        | Call(_)
        | Reply(..)
        | Fetch(_)
        | Program(_)
        | Leads
        | Relayed(..) => Traffic::Any,
    }
}
