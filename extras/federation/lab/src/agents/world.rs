//! The event loop of an agent simulation.
//!
//! This module dispatches events to the machines and detects the end of a run. `faults` executes the script, and
//! `clients` simulates the clients.

use std::cell::{Ref, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use quorumscope_core::protocol::Outcome;
use quorumscope_core::types::{LogIndex, NodeId, Time, TimeDelta};
use quorumscope_federation::cluster::{
    ClusterGroup, ClusterRejection, ClusterState, Decision, Health, Role, VoterStatus,
};
use quorumscope_federation::data::DataGroup;
use quorumscope_federation::detector::Probe;
use quorumscope_federation::join::{Departure, Genesis};
use quorumscope_federation::node::{AgentHost, Event, Group, Message, MigrationStep};
use quorumscope_federation::process::{CallResult, Output, Packet as PeerPacket, Process, Programs, SLOW_DISK};
use quorumscope_federation::rules::Rule;
use quorumscope_federation::types::{ProcessId, Resources, Version, Zone, decode, encode};

use super::check::{Checker, Invariant};
use super::clients::Client;
use super::describe::TimelineEntry;
use super::machine::{HostStep, Outbox, Packet, SimHost, request_traffic};
use super::programs::HostRuntime;
use super::regions::{CrossLevelState, LEVEL_ID_OFFSET, gateway_of};
use super::script::{Action, DetectorAssertion, Script, Zones};
use super::{Coverage, Options, Report};
use crate::sim::{self, LOOPBACK, Network, OUTSIDE, ObservedStateMachine, Sim, Traffic};

/// The time allowed for recovery after the last fault. Covers the deadline of a live migration after a clock jump.
pub(super) const RECOVERY_TIMEOUT: TimeDelta = TimeDelta::from_secs(90);
/// The interval at which the world checks whether the run is over.
pub(super) const POLL_INTERVAL: TimeDelta = TimeDelta::from_millis(250);
/// The time of the first poll, which spawns the agents. The groups have leaders by then.
const FIRST_POLL: Time = Time(1_500_000);
/// The time that the clients wait before their first request.
const CLIENT_START_DELAY: TimeDelta = TimeDelta::from_millis(1_600);

#[derive(Clone)]
pub enum SimEvent {
    Packet(NodeId, NodeId, Packet),
    Start(NodeId),
    Client(usize),
    /// A process has compiled the uploaded program.
    Compiled(Arc<HostRuntime>),
    Poll,
}

pub(crate) struct World {
    pub sim: Sim<Self>,
    /// A copy of the script. Steps modify its `outdated_nodes` and its agents.
    pub script: Script,
    pub options: Options,
    pub genesis: Genesis,
    pub machines: Vec<SimHost>,
    pub clients: Vec<Client>,
    pub checker: Rc<RefCell<Checker>>,
    /// The partitioned sets of zones.
    pub cuts: Vec<Zones>,
    /// The isolated nodes, each with the time at which its isolation ends.
    pub isolated: Vec<(NodeId, Option<Time>)>,
    pub cross_level: CrossLevelState,
    pub coverage: Coverage,
    /// The number of messages and bytes that each node has sent, if metering is enabled.
    pub meter: Option<Vec<(u64, u64)>>,
    /// The initial state of the cluster group.
    initial_cluster: ClusterGroup,
    outbox: Outbox,
}

impl sim::World for World {
    type Event = SimEvent;
    type Process = NodeId;
    type Stage = MigrationStep;
    type Action = Action;
    type Invariant = Invariant;
    type TimelineEntry = TimelineEntry;

    fn sim(&self) -> &Sim<Self> {
        &self.sim
    }

    fn sim_mut(&mut self) -> &mut Sim<Self> {
        &mut self.sim
    }

    fn on_event(&mut self, event: SimEvent) {
        match event {
            SimEvent::Packet(_, OUTSIDE, packet) => self.on_packet_for_clients(packet),
            SimEvent::Packet(from, to, packet) if to.0 > LEVEL_ID_OFFSET => self.send_to_other_level(from, to, packet),
            SimEvent::Packet(from, to, packet) => self.step_node(to, Some((from, packet))),
            SimEvent::Start(node) => self.start_machine(node),
            SimEvent::Client(client) => self.on_client_timer(client),
            SimEvent::Compiled(runtime) => runtime.mark_upload_installed(),
            SimEvent::Poll => self.poll(),
        }
    }

    fn on_wake(&mut self, node: NodeId) {
        self.step_node(node, None);
    }

    fn on_step(&mut self, mut action: Action) {
        if let Some(node) = action.leader_placeholder_mut() {
            let Some(leader) = self.leader(Group::Cluster) else { return self.record_entry(TimelineEntry::NoLeader) };
            *node = leader;
        }
        self.record_entry(TimelineEntry::Action(action));
        self.execute_action(action);
    }
}

impl World {
    pub fn new(script: &Script, options: &Options) -> Self {
        let sim = Sim::new(script.seed, Network::new(script.latency, script.loss_ppm), &script.steps);
        let genesis = super::faults::genesis_for(script);
        let cluster = ClusterGroup::new(&genesis, options.rules).with_group_count(group_count(script));
        let cluster = if script.regions.is_empty() { cluster } else { cluster.into_global() };
        let mut checker = Checker::new(cluster.state().clone(), options.runtime.clone(), sim.violations.clone());
        checker.mailboxes.limit_bytes = script.mailbox_bytes;
        let mut world = Self {
            sim,
            script: script.clone(),
            options: options.clone(),
            genesis,
            machines: Vec::new(),
            clients: Vec::new(),
            checker: Rc::new(RefCell::new(checker)),
            cuts: Vec::new(),
            isolated: Vec::new(),
            cross_level: CrossLevelState::default(),
            coverage: Coverage::default(),
            meter: None,
            initial_cluster: if options.timeline { cluster.with_explanations() } else { cluster },
            outbox: Outbox::default(),
        };

        for _ in &script.founders {
            world.add_machine(None);
        }
        for (clients, are_callers) in [(&script.clients, false), (&script.callers, true)] {
            for client in clients {
                world.add_client(*client, are_callers, CLIENT_START_DELAY);
            }
        }
        world.sim.schedule_at(FIRST_POLL, SimEvent::Poll);
        world
    }

    pub fn report(self) -> Report {
        let checker = self.checker.borrow();
        let mut coverage = Coverage { records: checker.record_count(), ..self.coverage };
        coverage.add(&checker.mailboxes.coverage);
        self.sim.report(checker.digest(), coverage)
    }

    /// The latest state that any replica of the cluster group has reached.
    pub fn cluster(&self) -> Ref<'_, ClusterState> {
        Ref::map(self.checker.borrow(), |checker| &checker.cluster)
    }

    pub fn machine_mut(&mut self, node: NodeId) -> Option<&mut SimHost> {
        self.machines.get_mut((node.0 as usize).checked_sub(1)?)
    }

    /// Returns a node's zone and capacity. Nodes that join later use the last founder's values.
    pub fn zone_and_capacity(&self, node: NodeId) -> Option<(Zone, Resources)> {
        let index = (node.0 as usize).checked_sub(1)?;
        let founders = &self.script.founders;
        founders.get(index).or(founders.last()).copied()
    }

    /// Returns the nodes that are currently isolated.
    pub fn isolated_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.isolated.iter().filter(|(_, end)| end.is_none_or(|end| self.sim.now < end)).map(|(node, _)| *node)
    }

    /// Whether a partition separates the two nodes.
    pub fn are_partitioned(&self, first: NodeId, second: NodeId) -> bool {
        let Some((first_zone, _)) = self.zone_and_capacity(first) else { return false };
        let Some((second_zone, _)) = self.zone_and_capacity(second) else { return false };
        let is_isolated = first != second && self.isolated_nodes().any(|node| node == first || node == second);
        is_isolated || self.cuts.iter().any(|cut| cut.contains(first_zone) != cut.contains(second_zone))
    }

    pub fn record_entry(&mut self, entry: TimelineEntry) {
        self.coverage.count(&entry);
        if self.options.timeline {
            self.sim.add_to_timeline(entry);
        }
    }

    pub fn send(&mut self, from: NodeId, to: NodeId, packet: Packet) {
        if self.is_for_other_level(to, &packet) {
            return self.send_to_other_level(from, to, packet);
        }
        if from == to {
            return self.sim.schedule_after(LOOPBACK, SimEvent::Packet(from, to, packet));
        }
        if let Some(meter) = &mut self.meter
            && let Some((message_count, byte_count)) = meter.get_mut(from.0 as usize)
        {
            *message_count += 1;
            *byte_count += encode(&packet).len() as u64;
        }
        if !self.are_partitioned(from, to) {
            self.sim.send(
                gateway_of(from),
                gateway_of(to),
                packet_traffic(&packet),
                SimEvent::Packet(from, to, packet),
            );
        }
    }

    /// Returns the scheduler version that a node supports.
    fn scheduler_version(&self, node: NodeId) -> Version {
        if self.script.outdated_nodes.contains(node) { Version::FIRST } else { Version::LATEST }
    }

    /// Returns the initial state of a node's replica, connected to the checker.
    fn initial_state(&self, node: NodeId, group: Group) -> ObservedStateMachine {
        let checker = self.checker.clone();
        if group == Group::Cluster {
            let mut state = self.initial_cluster.clone();
            state.supported_version = self.scheduler_version(node);
            return ObservedStateMachine::new(state, move |entry, group, _| {
                checker.borrow_mut().on_cluster_entry(entry, group)
            });
        }

        if group == Group::Programs {
            return ObservedStateMachine::new(Programs::default(), move |entry, programs, _| {
                checker.borrow_mut().on_programs_entry(entry, programs)
            });
        }

        // A chunk holds one change or key, or two changes. With the smaller size, even a counter needs two loads.
        let chunk_bytes = if self.script.seed.is_multiple_of(2) { 64 } else { 200 };
        let state =
            DataGroup::new(self.options.rules).with_max_sessions(self.script.sessions).with_chunk_bytes(chunk_bytes);
        let state = state.with_mailbox_bytes(self.script.mailbox_bytes);
        ObservedStateMachine::new(state, move |entry, group, applied| {
            checker.borrow_mut().on_data_entry(entry, applied, group)
        })
    }

    fn start_machine(&mut self, id: NodeId) {
        let now = self.sim.now;
        let seed = self.sim.rng.bits();
        let group_count = usize::from(group_count(&self.script));
        let Some(machine) = self.machine_mut(id) else { return };
        if machine.process.is_some() || machine.is_diskless {
            return;
        }

        let has_replica = |group: &Group| {
            machine.initial_voters(*group).contains(&id) || machine.host.disk_images.contains_key(group)
        };
        let groups: Vec<_> = Group::ALL.into_iter().take(group_count).filter(has_replica).collect();
        let config = machine.boot(now);
        let identity = (machine.host.incarnation, machine.lost_disk_count);
        let now = machine.host.now(now).mono;

        for group in groups {
            self.start_replica(id, group, seed);
        }
        let process = Process::start(config, self.level_of(id), identity, now, &self.platform(id));
        self.machines[id.0 as usize - 1].process =
            Some(Box::new(process.with_scheduler_version(self.scheduler_version(id))));
        self.sim.wake_now(id);
    }

    fn start_replica(&mut self, id: NodeId, group: Group, seed: u64) {
        let now = self.sim.now;
        let salt = group as u64;
        let state = self.initial_state(id, group);
        let Some(machine) = self.machine_mut(id) else { return };
        let config = sim::raft_config(machine.initial_voters(group));
        machine.host.recover(now, (group, salt + 1), &config, state, seed ^ salt);
    }

    /// Delivers a packet to a node, or a wake-up if `input` is `None`. A group's first message creates its replica.
    fn step_node(&mut self, id: NodeId, input: Option<(NodeId, Packet)>) {
        let now = self.sim.now;
        if let Some((_, Packet::Raft(group, _))) = input
            && self
                .machine_mut(id)
                .is_some_and(|machine| machine.process.is_some() && machine.host.raft(group).is_none())
        {
            let seed = self.sim.rng.bits();
            self.start_replica(id, group, seed);
        }
        let Some(machine) = self.machine_mut(id) else { return };

        // When a pause ends, either the timers or the queued packets come one microsecond before the others.
        let pause_end = machine.paused_until;
        let (timers_resume, packets_resume) = if machine.timers_first {
            (pause_end, pause_end + TimeDelta(1))
        } else {
            (pause_end + TimeDelta(1), pause_end)
        };
        let Some(mut process) = machine.process.take() else { return };
        let mut outbox = core::mem::take(&mut self.outbox);
        let mut host_step = HostStep { world: self, id, process: &mut process, out: &mut outbox };
        match input {
            Some((from, packet)) if now < pause_end => {
                self.sim.schedule_at(packets_resume, SimEvent::Packet(from, id, packet));
            }
            Some((from, packet)) => host_step.on_packet(from, packet),
            None if now < pause_end => {}
            None => host_step.on_wake(),
        }

        self.checker.borrow_mut().on_node_stepped(id, process.agent_host());
        let machine = &mut self.machines[id.0 as usize - 1];
        let identity = process.agent_host().process();
        machine.process = Some(process);
        if let Some(deadline) = machine.deadline() {
            self.sim.schedule_wake(id, deadline.max(timers_resume));
        }

        let decisions = core::mem::take(&mut self.checker.borrow_mut().decisions);
        for decision in decisions {
            self.on_decision(decision);
        }
        for (to, packet) in outbox.packets.drain(..) {
            if let Packet::Peer(_, packet) = &packet {
                self.check_packet((id, identity), to, packet);
            }
            self.send(id, to, packet);
        }
        for output in outbox.outputs.drain(..) {
            self.execute_output((id, identity), output);
        }
        self.outbox = outbox;

        self.check_never_suspected();
    }

    fn check_never_suspected(&self) {
        if let Some(DetectorAssertion::NeverSuspected(healthy_node)) = self.script.assertion {
            let checker = self.checker.borrow();
            let is_suspect =
                checker.cluster.members.get(&healthy_node).is_some_and(|member| member.health != Health::Up);
            checker.require(!is_suspect, Invariant::NoFalseSuspicion, || format!("{healthy_node} became suspect"));
        }
    }

    fn on_decision(&mut self, decision: Decision) {
        if let Decision::Suspected(verdict) = decision {
            let now = self.sim.now;
            let is_slow =
                self.machine_mut(verdict.node).is_some_and(|machine| machine.host.disk_wait(now) >= SLOW_DISK);
            if is_slow {
                self.coverage.slow_disk_suspicions += 1;
            }
        }
        self.record_entry(TimelineEntry::Decided(decision));
    }

    /// Checks a packet as a process sends it.
    fn check_packet(&mut self, (id, process): (NodeId, ProcessId), to: NodeId, packet: &PeerPacket) {
        match (packet, self.script.assertion) {
            (
                PeerPacket::Node(Message::Probe(Probe::PingFor(node))),
                Some(DetectorAssertion::NoIndirectProbe(healthy_node, from)),
            ) => {
                let is_allowed = *node != healthy_node || self.sim.now < from;
                self.sim.violations.require(is_allowed, Invariant::NoFalseSuspicion, || {
                    format!("{id} requested an indirect probe of {healthy_node}")
                });
            }
            (PeerPacket::Reply(client, number, reply), _) => {
                self.checker.borrow_mut().on_reply_sent((id, process), (*client, *number), reply);
            }
            (PeerPacket::Program(_), _) => self.check_program_receiver(id, to),
            _ => {}
        }
    }

    fn execute_output(&mut self, (id, process): (NodeId, ProcessId), output: Output) {
        match output {
            Output::Respond(client, number, CallResult { host, reply }) => {
                if host == id {
                    self.checker.borrow_mut().on_reply_sent((id, process), (client, number), &reply);
                } else {
                    self.checker.borrow_mut().on_reply_forwarded(host, (client, number), &reply);
                }
                self.coverage.calls += 1;
                self.on_reply(client, number, &reply);
            }
            Output::Install(name, _) => {
                self.coverage.installs += 1;
                self.begin_install(id, &name);
            }
            Output::Note(event) => {
                if let Event::Began(_, step) = event {
                    self.coverage.faults_at_steps += self.sim.trigger_steps(step, |_| TimeDelta(0));
                }
                // A rejected process exits. A gateway keeps running to inform its region; only simulations remove
                // gateways.
                if matches!(event, Event::Rejected(_))
                    && self.script.regions.is_empty()
                    && let Some(machine) = self.machine_mut(id)
                {
                    machine.crash();
                }
                self.record_entry(TimelineEntry::Node(id, event));
            }
            Output::Send(..) | Output::Submit(..) | Output::VotersChanged => {}
        }
    }

    fn on_packet_for_clients(&mut self, packet: Packet) {
        if let Packet::Peer(_, PeerPacket::Reply(client, number, reply)) = packet {
            self.on_reply(client, number, &reply);
        } else if let Packet::Peer(Traffic::Views, PeerPacket::Node(Message::Response { outcome, .. })) = packet
            && let Outcome::Applied { result, .. } = outcome
            && let Some(Err(rejection)) = decode::<Result<(), ClusterRejection>>(&result)
        {
            self.record_entry(TimelineEntry::Rejected(rejection));
        }
    }

    fn poll(&mut self) {
        self.spawn_missing_agents();
        self.poll_device();
        if let Some(DetectorAssertion::Down(node, time)) = self.script.assertion
            && (time..time + POLL_INTERVAL).contains(&self.sim.now)
        {
            let is_down = self.cluster().members.get(&node).is_some_and(|member| member.health == Health::Down);
            self.sim.violations.require(is_down, Invariant::HungDisk, || format!("{node} was not declared down"));
        }
        if !self.sim.is_settled && self.sim.is_fault_free() && !self.is_exempt_from_progress() {
            self.sim.is_settled =
                self.sim.check_settled(self.unsettled_reason(), RECOVERY_TIMEOUT, Invariant::Progress);
        }
        self.sim.schedule_after(POLL_INTERVAL, SimEvent::Poll);
    }

    /// Whether the cluster is exempt from making progress. An endless run may keep a partition, permanently lose a
    /// majority, or promote a dead node.
    pub fn is_exempt_from_progress(&self) -> bool {
        let is_partitioned = !self.cuts.is_empty() || self.isolated_nodes().next().is_some();
        self.sim.is_endless && (is_partitioned || !self.has_live_quorums())
    }

    /// Whether enough voters are alive for each group to commit, and to finish any membership change.
    fn has_live_quorums(&self) -> bool {
        let cluster = self.cluster();
        let is_alive = |id: &NodeId| {
            let machine = self.machines.get((id.0 as usize).wrapping_sub(1));
            let is_banned = cluster.roster.members().get(id).is_some_and(|admission| admission.quarantined);
            machine.is_some_and(|machine| !machine.is_permanently_down) && !is_banned
        };
        let has_majority = |voters: &[NodeId]| 2 * voters.iter().filter(|id| is_alive(id)).count() > voters.len();

        let voters = &cluster.voters;
        if voters.index == LogIndex::ZERO {
            return has_majority(&self.script.cluster_voters) && has_majority(&self.script.data_voters);
        }
        // With this rule disabled, it is the log's fault if the remaining voters lack a majority.
        if !self.options.rules.on(Rule::KeepMajority) {
            return has_majority(&voters.possible_voters());
        }
        // A change first removes the demoted voters and then adds the promoted ones.
        has_majority(&voters.nodes_with_status(&[VoterStatus::Held, VoterStatus::Losing]))
            && has_majority(&voters.nodes_with_status(&[VoterStatus::Held]))
            && has_majority(&voters.target_voters())
            && voters.nodes_with_status(&[VoterStatus::Gaining]).iter().all(is_alive)
    }

    /// Returns the first reason why the run has not settled, if any.
    pub fn unsettled_reason(&self) -> Option<String> {
        let cluster = &self.cluster();
        for (id, machine) in (1..).map(NodeId).zip(&self.machines) {
            let admission = cluster.roster.members().get(&id);
            let process = machine.node().map(AgentHost::process);
            let member = cluster.members.get(&id).copied().unwrap_or_default();
            let has_left = cluster.roster.departure(id) == Some(Departure::Left);
            if machine.is_permanently_down || has_left || admission.is_some_and(|admission| admission.quarantined) {
                if member.health != Health::Down {
                    return Some(format!("{id} is gone, but the log does not mark it as down"));
                }
            } else if member.health != Health::Up || process != Some(member.process) {
                return Some(format!("{id} is running, but the log does not mark it as up"));
            }
        }

        for (id, agent) in &cluster.agents {
            if agent.moving.is_some() || agent.nodes_with_role(Role::Leaving).next().is_some() {
                return Some(format!("the move of {id} never finishes"));
            }
        }
        if cluster.voters.are_changing() {
            return Some("the membership change never finishes".into());
        }
        if let Some(task) = cluster.chores.first() {
            return Some(format!("the data group never learns that {task}"));
        }
        if let Some(reason) = self.checker.borrow().mailboxes.describe_undelivered(cluster) {
            return Some(reason);
        }

        for client in &self.clients {
            // The checker has already verified that no node has capacity for a pending agent.
            let is_pending_or_ended = match cluster.agents.get(&client.agent) {
                Some(agent) => agent.holder().is_none(),
                None => client.agent <= cluster.born,
            };
            let was_served = client.last_served_at.is_some_and(|invoked_at| invoked_at >= self.sim.fault_free_at);
            if !was_served && !is_pending_or_ended {
                return Some(format!("{} gets no response from {}", client.id, client.agent));
            }
        }
        None
    }
}

/// Returns the number of Raft groups. The programs group runs only if the script uploads a program.
fn group_count(script: &Script) -> u8 {
    if script.uploads_program { 3 } else { 2 }
}

fn packet_traffic(packet: &Packet) -> Traffic {
    match packet {
        Packet::Peer(traffic, _) => *traffic,
        Packet::Command(request) => request_traffic(request),
        Packet::Raft(..) | Packet::Request(_) | Packet::Call(_) | Packet::Cancel(..) | Packet::Submit(..) => {
            Traffic::Any
        }
    }
}
