//! A simulated machine: one [`Process`] and, on a voter, the replicas of a [`ReplicaHost`].
//!
//! This module stands in for the native node's event loop, links and API. It makes no decisions about peers' packets.

use std::sync::Arc;

use quorumscope_core::executor::Output as Executed;
use quorumscope_core::protocol;
use quorumscope_core::protocols::raft::Raft;
use quorumscope_core::sim::Clock;
use quorumscope_core::types::{ClientId, Incarnation, NodeId, RequestNumber, Term, Time, TimeDelta};
use quorumscope_federation::cluster::{ClusterGroup, ClusterState, Command};
use quorumscope_federation::data::DataGroup;
use quorumscope_federation::node::{AgentHost, Config, Group, GroupRequest, Message, Request};
use quorumscope_federation::process::{self, Input, Origin, Output, Platform, Process, Programs};
use quorumscope_federation::types::decode;
use serde::Serialize;

use super::check::Invariant;
use super::programs::Installed;
use super::regions::LEVEL_ID_OFFSET;
use super::world::World;
use crate::sim::{Drive, RaftMessage, ReplicaHost, Traffic};

/// A packet on the network.
#[derive(Clone, Debug, Serialize)]
pub enum Packet {
    /// A packet between processes. The traffic class determines which network faults apply.
    Peer(#[serde(skip)] Traffic, process::Packet),
    Raft(Group, RaftMessage),
    /// A command for the API of a voter.
    Command(GroupRequest),
    /// A client's request for one host.
    Request(Request),
    /// A client's request to the API of a voter.
    Call(Request),
    /// A caller closes its connection.
    Cancel(ClientId, RequestNumber),
    /// A process's request to its local replica, which handles it in the next turn.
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

pub struct SimHost {
    config: Config,
    pub host: ReplicaHost<Group>,
    /// The number of disks that the machine has lost.
    pub disk: u32,
    /// The process, while it runs.
    pub process: Option<Box<Process>>,
    /// The runtime of that process.
    pub installed: Arc<Installed>,
    /// The end of the current pause, and whether timers then fire before queued packets.
    pub paused: (Time, bool),
    /// Whether the machine is permanently down.
    pub gone: bool,
    /// Whether the cluster permanently rejects the machine, so that a restart does not help.
    pub barred: bool,
    /// Whether the machine lost its disk and gets no replacement.
    pub diskless: bool,
}

impl SimHost {
    pub fn new(config: Config, rate_ppm: u32, drive: Drive) -> Self {
        // Wall clocks start high enough to be able to jump back.
        let (host, paused) =
            (ReplicaHost::new(config.id, Clock::of(TimeDelta(0), rate_ppm), 1 << 40, drive), (Time(0), false));
        let installed = Installed::new(config.runtime.clone());
        Self { config, host, disk: 0, process: None, installed, paused, gone: false, barred: false, diskless: false }
    }

    /// Starts a new incarnation and returns the configuration of its process.
    pub fn boot(&mut self, time: Time) -> Config {
        (self.host.starts.0, self.paused) = (self.host.starts.0 + 1, (time, false));
        self.installed = Installed::new(self.config.runtime.clone());
        Config { runtime: self.installed.clone(), ..self.config.clone() }
    }

    /// Returns the running process's `AgentHost`.
    pub fn node(&self) -> Option<&AgentHost> {
        self.process.as_deref().map(Process::node)
    }

    /// Kills the process. Returns whether one was running.
    pub fn crash(&mut self) -> bool {
        self.host.crash();
        self.process.take().is_some()
    }

    /// Kills the process and replaces the disk with an empty one.
    pub fn lose_disk(&mut self) {
        self.crash();
        self.host.stores.clear();
        (self.host.starts, self.disk, self.gone, self.barred) = (Incarnation(0), self.disk + 1, true, true);
    }

    pub fn first_voters(&self, group: Group) -> &[NodeId] {
        if group == Group::Cluster { &self.config.cluster_voters } else { &self.config.data_voters }
    }

    /// Returns the machine's next deadline in simulation time.
    pub fn deadline(&self) -> Option<Time> {
        let own = self.host.clock.time_of(self.process.as_ref()?.next_deadline());
        Some(Group::ALL.into_iter().filter_map(|group| self.host.next_wake(group)).fold(own, Time::min))
    }
}

/// The `Platform` that a machine presents to its process.
pub struct SimPlatform<'a>(pub &'a World, pub NodeId);

impl SimPlatform<'_> {
    fn machine(&self) -> &SimHost {
        &self.0.machines[self.1.0 as usize - 1]
    }
}

impl Platform for SimPlatform<'_> {
    fn raft(&self, group: Group) -> Option<&Raft> {
        self.machine().host.raft(group)
    }

    fn cluster(&self) -> Option<&ClusterState> {
        self.machine().host.state(Group::Cluster).map(ClusterGroup::state)
    }

    fn data(&self) -> Option<&DataGroup> {
        self.machine().host.state(Group::Data)
    }

    fn programs(&self) -> Option<&Programs> {
        self.machine().host.state(Group::Programs)
    }

    fn disk_wait(&self) -> TimeDelta {
        self.machine().host.disk_wait(self.0.sim.now)
    }

    fn has_free_space(&self) -> bool {
        true
    }

    /// Only a crash or a partition closes a link. Other faults merely drop its packets.
    fn is_linked(&self, node: NodeId) -> bool {
        let runs = self.0.machines.get((node.0 as usize).wrapping_sub(1)).is_some_and(|it| it.process.is_some());
        node.0 > LEVEL_ID_OFFSET || runs && !self.0.are_partitioned(self.1, node)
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

/// A machine while it handles one event. Its process is temporarily moved out of the world.
pub struct HostStep<'a> {
    pub world: &'a mut World,
    pub id: NodeId,
    pub process: &'a mut Process,
    pub out: &'a mut Outbox,
}

impl HostStep<'_> {
    pub fn on_wake(&mut self) {
        self.poll_disks();
        let time = self.world.sim.now;
        for group in Group::ALL {
            if self.host().deadline(group).is_some_and(|due| due <= self.host().now(time).mono) {
                self.run_replica(group, Some(protocol::Input::DeadlineReached));
            }
        }
        self.run_process(Input::Time, None);
    }

    pub fn on_packet(&mut self, from: NodeId, packet: Packet) {
        self.poll_disks();
        match packet {
            Packet::Peer(_, packet) => self.run_process(Input::Packet(from, packet), None),
            Packet::Raft(group, message) => {
                let site = SimPlatform(self.world, self.id);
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

    fn host(&mut self) -> &mut ReplicaHost<Group> {
        &mut self.world.machines[self.id.0 as usize - 1].host
    }

    /// Delivers completed fsyncs, which may have finished during a pause. A native node also handles these before
    /// packets.
    fn poll_disks(&mut self) {
        let time = self.world.sim.now;
        while let Some(group) = self.host().synced(time) {
            self.run_replica(group, None);
        }
    }

    /// Steps the process. `responding` is the responding group if the input is a response.
    fn run_process(&mut self, input: Input, responding: Option<Group>) {
        let (time, mut outputs) = (self.world.sim.now, Vec::new());
        let (now, is_question) = (self.host().now(time), matches!(input, Input::Packet(_, process::Packet::Ask(_))));
        self.process.step(now, input, &SimPlatform(self.world, self.id), &mut outputs);
        for output in outputs {
            match output {
                // A join request goes to the API.
                Output::Send(to, process::Packet::Ask(ask)) if self.is_application(&ask) => {
                    self.out.packets.push((to, Packet::Command(ask)));
                }
                Output::Send(to, packet) => {
                    self.out.packets.push((to, Packet::Peer(traffic(&packet, responding), packet)));
                }
                Output::Submit(group, input @ (protocol::Input::Propose(_) | protocol::Input::Read(_)))
                    if !is_question =>
                {
                    self.out.packets.push((self.id, Packet::Submit(group, input)));
                }
                Output::Submit(group, input) => self.run_replica(group, Some(input)),
                Output::Respond(..) | Output::Install(..) | Output::Note(_) | Output::VotersChanged => {
                    self.out.outputs.push(output);
                }
            }
        }
    }

    fn is_application(&self, ask: &GroupRequest) -> bool {
        self.id.0 as usize > self.world.script.founders.len()
            && (ask.group, ask.read) == (Group::Cluster, false)
            && matches!(decode(&ask.bytes), Some(Command::Join(_)))
    }

    /// Steps a replica. Without an input, it only processes disk completions.
    fn run_replica(&mut self, group: Group, input: Option<protocol::Input<RaftMessage>>) {
        let (time, id, applied) = (self.world.sim.now, self.id, self.host().applied(group));
        let (outputs, broken) = self.host().step(time, group, input);
        let has_term = self.host().raft(group).is_some_and(|raft| raft.current_term() > Term(0));
        let (judge, has_lost_disk) = (&self.world.sim.violations, self.world.machines[id.0 as usize - 1].disk > 0);
        judge.check(broken.map_or(Ok(()), |fact| Err((Invariant::RaftRuns, fact))));
        judge.require(!(has_lost_disk && has_term), Invariant::LostDisk, || {
            format!("{id} has a term in the {group:?} group")
        });
        for output in outputs {
            match output {
                Executed::Send(to, message) => self.out.packets.push((to, Packet::Raft(group, message))),
                Executed::Response(client, number, outcome) => {
                    self.run_process(Input::Response(client, number, outcome), Some(group));
                }
                Executed::Operator(_) => {}
            }
        }
        if self.host().applied(group) > applied {
            self.run_process(Input::Applied(group), None);
        }
    }
}

pub fn traffic_of(ask: &GroupRequest) -> Traffic {
    match ask.group {
        Group::Cluster if ask.read => Traffic::Views,
        Group::Cluster => Traffic::Commands,
        Group::Data | Group::Programs => Traffic::Data,
    }
}

fn traffic(packet: &process::Packet, responding: Option<Group>) -> Traffic {
    use process::Packet::{Ask, Call, Fetch, Leads, Node, Program, Relayed, Reply};
    match packet {
        Ask(ask) => traffic_of(ask),
        Node(Message::Probe(_)) => Traffic::Probes,
        Node(Message::Response { .. }) if responding != Some(Group::Cluster) => Traffic::Data,
        Node(Message::Response { .. } | Message::Hint | Message::Voters(_)) => Traffic::Views,
        Node(Message::Rumours(_) | Message::Request(_) | Message::TryData | Message::DataAnswers)
        | Call(_)
        | Reply(..)
        | Fetch(_)
        | Program(_)
        | Leads
        | Relayed(..) => Traffic::Any,
    }
}
