//! A simulated machine: one [`Process`] and, on a voter, the replicas of a [`ReplicaHost`].
//!
//! This module stands in for the native node's event loop, links and API. It makes no decisions about peers' packets.

use std::sync::Arc;

use quorumscope_core::executor::Output as ReplicaOutput;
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
use super::programs::HostRuntime;
use super::regions::LEVEL_ID_OFFSET;
use super::world::World;
use crate::sim::{Drive, RaftMessage, ReplicaHost, Traffic};

/// Wall clocks start high enough to be able to jump back.
const INITIAL_WALL_OFFSET_US: i64 = 1 << 40;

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
    pub lost_disk_count: u32,
    /// The process, while it runs.
    pub process: Option<Box<Process>>,
    /// The runtime of that process.
    pub runtime: Arc<HostRuntime>,
    /// The end of the current pause.
    pub paused_until: Time,
    /// Whether timers fire before the queued packets when the pause ends.
    pub timers_first: bool,
    /// Whether the machine is permanently down.
    pub is_permanently_down: bool,
    /// Whether the cluster permanently rejects the machine, so that a restart does not help.
    pub is_rejected: bool,
    /// Whether the machine lost its disk and gets no replacement.
    pub is_diskless: bool,
}

impl SimHost {
    pub fn new(config: Config, rate_ppm: u32, drive: Drive) -> Self {
        let host = ReplicaHost::new(config.id, Clock::new(TimeDelta(0), rate_ppm), INITIAL_WALL_OFFSET_US, drive);
        let runtime = HostRuntime::new(config.runtime.clone());
        Self {
            config,
            host,
            lost_disk_count: 0,
            process: None,
            runtime,
            paused_until: Time(0),
            timers_first: false,
            is_permanently_down: false,
            is_rejected: false,
            is_diskless: false,
        }
    }

    /// Starts a new incarnation and returns the configuration of its process.
    pub fn boot(&mut self, time: Time) -> Config {
        self.host.incarnation.0 += 1;
        self.paused_until = time;
        self.timers_first = false;
        self.runtime = HostRuntime::new(self.config.runtime.clone());
        Config { runtime: self.runtime.clone(), ..self.config.clone() }
    }

    /// Returns the running process's `AgentHost`.
    pub fn node(&self) -> Option<&AgentHost> {
        self.process.as_deref().map(Process::agent_host)
    }

    /// Kills the process. Returns whether one was running.
    pub fn crash(&mut self) -> bool {
        self.host.crash();
        self.process.take().is_some()
    }

    /// Kills the process and replaces the disk with an empty one.
    pub fn lose_disk(&mut self) {
        self.crash();
        self.host.disk_images.clear();
        self.host.incarnation = Incarnation(0);
        self.lost_disk_count += 1;
        self.is_permanently_down = true;
        self.is_rejected = true;
    }

    pub fn initial_voters(&self, group: Group) -> &[NodeId] {
        if group == Group::Cluster { &self.config.cluster_voters } else { &self.config.data_voters }
    }

    /// Returns the machine's next deadline in simulation time.
    pub fn deadline(&self) -> Option<Time> {
        let process_deadline = self.host.clock.time_of(self.process.as_ref()?.next_deadline());
        Some(Group::ALL.into_iter().filter_map(|group| self.host.next_wake(group)).fold(process_deadline, Time::min))
    }
}

/// The `Platform` that a machine presents to its process.
pub struct SimPlatform<'a> {
    world: &'a World,
    id: NodeId,
}

impl World {
    pub fn platform(&self, id: NodeId) -> SimPlatform<'_> {
        SimPlatform { world: self, id }
    }
}

impl SimPlatform<'_> {
    fn machine(&self) -> &SimHost {
        &self.world.machines[self.id.0 as usize - 1]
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
        self.machine().host.disk_wait(self.world.sim.now)
    }

    fn has_free_space(&self) -> bool {
        true
    }

    /// Only a crash or a partition closes a link. Other faults merely drop its packets.
    fn is_linked(&self, node: NodeId) -> bool {
        if node.0 > LEVEL_ID_OFFSET {
            return true;
        }
        let machine = self.world.machines.get((node.0 as usize).wrapping_sub(1));
        let is_running = machine.is_some_and(|machine| machine.process.is_some());
        is_running && !self.world.are_partitioned(self.id, node)
    }

    fn links(&self) -> Vec<NodeId> {
        (1..=self.world.machines.len() as u32).map(NodeId).filter(|node| self.is_linked(*node)).collect()
    }

    fn origin(&self, node: NodeId) -> Origin {
        self.world.origin(node)
    }

    fn can_run(&self, program: &str) -> bool {
        self.machine().runtime.can_run(program)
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
                let platform = self.world.platform(self.id);
                if platform.raft(group).is_some_and(|raft| self.process.admits(from, raft, &message)) {
                    self.run_replica(group, Some(protocol::Input::Receive { from, message }));
                }
            }
            Packet::Command(request) => self.run_replica(request.group, Some(request.input(from))),
            Packet::Request(request) => self.run_process(Input::Request(from, request), None),
            Packet::Call(request) => self.run_process(Input::Call { request, accepts_stale: false }, None),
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
        while let Some(group) = self.host().group_with_finished_sync(time) {
            self.run_replica(group, None);
        }
    }

    /// Steps the process. `responding_group` is set if the input is a response.
    fn run_process(&mut self, input: Input, responding_group: Option<Group>) {
        let time = self.world.sim.now;
        let mut outputs = Vec::new();
        let now = self.host().now(time);
        let is_peer_request = matches!(input, Input::Packet(_, process::Packet::GroupRequest(_)));
        self.process.step(now, input, &self.world.platform(self.id), &mut outputs);
        for output in outputs {
            match output {
                // A join request goes to the API.
                Output::Send(to, process::Packet::GroupRequest(request)) if self.is_join_request(&request) => {
                    self.out.packets.push((to, Packet::Command(request)));
                }
                Output::Send(to, packet) => {
                    self.out.packets.push((to, Packet::Peer(peer_traffic(&packet, responding_group), packet)));
                }
                Output::Submit(group, input @ (protocol::Input::Propose(_) | protocol::Input::Read(_)))
                    if !is_peer_request =>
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

    fn is_join_request(&self, request: &GroupRequest) -> bool {
        self.id.0 as usize > self.world.script.founders.len()
            && (request.group, request.read) == (Group::Cluster, false)
            && matches!(decode(&request.bytes), Some(Command::Join(_)))
    }

    /// Steps a replica. Without an input, it only processes disk completions.
    fn run_replica(&mut self, group: Group, input: Option<protocol::Input<RaftMessage>>) {
        let time = self.world.sim.now;
        let id = self.id;
        let applied_before = self.host().applied_index(group);
        let (outputs, stop_reason) = self.host().step(time, group, input);

        let has_term = self.host().raft(group).is_some_and(|raft| raft.current_term() > Term(0));
        let violations = &self.world.sim.violations;
        let has_lost_disk = self.world.machines[id.0 as usize - 1].lost_disk_count > 0;
        if let Some(reason) = stop_reason {
            violations.require(false, Invariant::NoRaftHalt, || reason);
        }
        violations.require(!(has_lost_disk && has_term), Invariant::LostDisk, || {
            format!("{id} has a term in the {group:?} group")
        });

        for output in outputs {
            match output {
                ReplicaOutput::Send(to, message) => self.out.packets.push((to, Packet::Raft(group, message))),
                ReplicaOutput::Response(client, number, outcome) => {
                    self.run_process(Input::Response(client, number, outcome), Some(group));
                }
                ReplicaOutput::Operator(_) => {}
            }
        }
        if self.host().applied_index(group) > applied_before {
            self.run_process(Input::Applied(group), None);
        }
    }
}

pub fn request_traffic(request: &GroupRequest) -> Traffic {
    match request.group {
        Group::Cluster if request.read => Traffic::Views,
        Group::Cluster => Traffic::Commands,
        Group::Data | Group::Programs => Traffic::Data,
    }
}

fn peer_traffic(packet: &process::Packet, responding_group: Option<Group>) -> Traffic {
    use process::Packet::{Call, Fetch, GroupRequest, Node, Program, RegionLeader, Relayed, Reply};
    match packet {
        GroupRequest(request) => request_traffic(request),
        Node(Message::Probe(_)) => Traffic::Probes,
        Node(Message::Response { .. }) if responding_group != Some(Group::Cluster) => Traffic::Data,
        Node(Message::Response { .. } | Message::ViewChanged | Message::Voters(_)) => Traffic::Views,
        Node(Message::Rumours(_) | Message::Request(_) | Message::ProbeDataGroup | Message::DataGroupReachable)
        | Call(_)
        | Reply(..)
        | Fetch(_)
        | Program(_)
        | RegionLeader
        | Relayed(..) => Traffic::Any,
    }
}
