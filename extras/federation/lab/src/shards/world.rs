//! The state and event handlers of the sharding simulation.
//!
//! Each node runs one replica of each group in which it votes. A crash also stops the node's movers. Clients, the
//! operator and movers are in `callers`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use quorumscope_core::executor::Output;
use quorumscope_core::protocol::{Input, Outcome};
use quorumscope_core::protocols::raft;
use quorumscope_core::sim::Clock;
use quorumscope_core::types::{ClientId, MonoTime, NodeId, RequestNumber, Time, TimeDelta};
use quorumscope_federation::shard::{Command, Group, GroupId, MoveId, Mover, RangeMove, Stage};

use super::callers::{Caller, Job};
use super::check::{Checker, Invariant};
use super::{Action, Report, Script, TimelineEntry};
use crate::sim::{
    self, Drive, LOOPBACK, Network, OUTSIDE, ObservedStateMachine, RaftMessage, ReplicaHost, Sim, Traffic,
};

/// The liveness timeout: the groups must converge within this time after the last fault.
const LIVENESS_TIMEOUT: TimeDelta = TimeDelta::from_secs(30);
/// The interval at which leaders poll for pending moves and the simulation checks whether the run is over.
const POLL_INTERVAL: TimeDelta = TimeDelta::from_millis(100);

#[derive(Clone)]
pub enum SimEvent {
    Input(NodeId, GroupId, Input<RaftMessage>),
    Response(ClientId, RequestNumber, Outcome),
    Timer(ClientId),
    Start(NodeId),
    Poll,
}

/// The progress of a range move.
#[derive(Clone, Copy)]
pub struct ActiveMove {
    /// The move, as its latest mover read it from the shard map.
    pub range_move: RangeMove,
    /// The node of the mover that most recently started or changed the stage.
    pub driver: NodeId,
    /// The stage that this mover requested.
    pub stage: Stage,
    /// When the move reached that stage.
    pub since: Time,
}

pub(crate) struct World {
    pub sim: Sim<Self>,
    pub script: Rc<Script>,
    pub checker: Rc<RefCell<Checker>>,
    pub callers: BTreeMap<ClientId, Caller>,
    /// The number of callers created so far, used to assign IDs.
    pub caller_count: u64,
    pub hosts: BTreeMap<NodeId, ReplicaHost<GroupId>>,
    /// The moves for which a mover has been started, oldest first.
    pub active_moves: BTreeMap<MoveId, ActiveMove>,
}

impl sim::World for World {
    type Event = SimEvent;
    type Process = (NodeId, GroupId);
    type Stage = Stage;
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
            SimEvent::Input(node, group, input) => self.step_replica(node, group, input),
            SimEvent::Response(caller, number, outcome) => self.on_outcome(caller, number, outcome),
            SimEvent::Timer(caller) => self.on_timer(caller),
            SimEvent::Start(node) => self.start_node(node),
            SimEvent::Poll => {
                self.sim.is_settled = self.sim.is_fault_free()
                    && self.sim.check_settled(self.unsettled_reason(), LIVENESS_TIMEOUT, Invariant::Progress);
                self.start_movers();
                self.sim.schedule_after(POLL_INTERVAL, SimEvent::Poll);
            }
        }
    }

    fn on_wake(&mut self, (node, group): (NodeId, GroupId)) {
        self.step_replica(node, group, Input::DeadlineReached);
    }

    fn on_step(&mut self, action: Action) {
        self.sim.add_to_timeline(TimelineEntry::Action(action));
        match action {
            Action::Crash(nodes, duration) => {
                for (node, host) in &mut self.hosts {
                    if !nodes.contains(*node) {
                        continue;
                    }
                    let was_up = host.crash();
                    if was_up {
                        self.callers.retain(|_, caller| caller.node != *node);
                        self.sim.schedule_after(duration, SimEvent::Start(*node));
                    }
                }
                self.sim.extend_fault_period(duration);
            }
            Action::Disturb(fault) => self.sim.disturb(fault),
            Action::Stall(node, fault) => {
                if let Some(host) = self.hosts.get_mut(&node) {
                    host.drive.stall(self.sim.now, fault);
                }
                self.sim.extend_fault_period(fault.duration);
            }
            Action::Split(at) => self.send_operator_command(Command::Split(at)),
            Action::Move(slot, to) => self.send_operator_command(Command::Move(slot, to)),
        }
    }
}

impl World {
    pub fn new(script: &Script) -> Self {
        let sim = Sim::new(script.seed, Network::new(script.latency, script.loss_ppm), &script.steps);
        let checker = Rc::new(RefCell::new(Checker::new(script, sim.violations.clone())));
        let mut world = Self {
            sim,
            script: Rc::new(script.clone()),
            checker,
            callers: BTreeMap::new(),
            caller_count: 0,
            hosts: BTreeMap::new(),
            active_moves: BTreeMap::new(),
        };
        for node in script.groups.iter().flat_map(|(_, voters)| voters) {
            world.start_node(*node);
        }
        world.add_clients();
        world.sim.schedule_at(Time(0), SimEvent::Poll);
        world
    }

    pub fn report(self) -> Report {
        let checker = self.checker.borrow();
        self.sim.report(checker.digest(), checker.coverage)
    }

    pub fn voters(&self, group: GroupId) -> &[NodeId] {
        self.script.groups.iter().find(|(id, _)| *id == group).map_or(&[], |(_, voters)| voters)
    }

    pub fn send(&mut self, from: NodeId, to: NodeId, event: SimEvent) {
        if from == to { self.sim.schedule_after(LOOPBACK, event) } else { self.sim.send(from, to, Traffic::Any, event) }
    }

    fn start_node(&mut self, node: NodeId) {
        let drive = Drive::new(self.script.sync_latency, self.script.seed ^ (u64::from(node.0) << 32));
        let host = self.hosts.entry(node).or_insert_with(|| ReplicaHost::new(node, Clock::default(), 0, drive));
        if host.is_up() {
            return;
        }
        host.incarnation.0 += 1;
        let groups = self.script.groups.iter().zip(1..).filter(|((_, voters), _)| voters.contains(&node));
        for (&(group, ref voters), cluster) in groups {
            let leader_zones = vec![group.preferred_leader(voters).into_iter().collect()];
            let config = raft::Config { leader_zones, ..sim::raft_config(voters) };
            let checker = self.checker.clone();
            let initial_state =
                ObservedStateMachine::new(Group::new(group, self.script.settings), move |entry, state, applied| {
                    checker.borrow_mut().on_entry_applied(group, entry, state, applied);
                });
            host.recover(self.sim.now, (group, cluster), &config, initial_state, self.sim.rng.bits());
            self.sim.wake_now((node, group));
        }
    }

    fn step_replica(&mut self, node: NodeId, group: GroupId, input: Input<RaftMessage>) {
        let Some(host) = self.hosts.get_mut(&node) else { return };
        let (outputs, stop_reason) = host.step(self.sim.now, group, Some(input));
        if let Some(reason) = stop_reason {
            self.sim.violations.require(false, Invariant::NoRaftHalt, || reason);
        }
        for line in self.checker.borrow_mut().timeline.drain(..) {
            self.sim.add_to_timeline(line);
        }
        if let Some(wake) = host.next_wake(group) {
            self.sim.schedule_wake((node, group), wake);
        }
        for output in outputs {
            match output {
                Output::Send(to, message) => {
                    self.send(node, to, SimEvent::Input(to, group, Input::Receive { from: node, message }));
                }
                Output::Response(id, number, outcome) => {
                    if let Some(caller_node) = self.callers.get(&id).map(|caller| caller.node) {
                        self.send(node, caller_node, SimEvent::Response(id, number, outcome));
                    }
                }
                Output::Operator(_) => {}
            }
        }
    }

    /// Submits an operator command. The clients keep running for at least one second afterwards.
    fn send_operator_command(&mut self, command: Command) {
        self.add_caller(OUTSIDE, Job::Operator(command));
        self.sim.extend_fault_period(TimeDelta::from_secs(1));
    }

    /// Starts missing movers on the global group's leader. A mover keeps running after its node loses leadership, so
    /// several movers may drive the same move.
    fn start_movers(&mut self) {
        for node in self.voters(GroupId::Global).to_vec() {
            let Some(host) = self.hosts.get(&node) else { continue };
            if host.leader_term(GroupId::Global).is_none() {
                continue;
            }
            let Some(map) = host.state::<Group>(GroupId::Global).and_then(Group::map) else { continue };
            let moves = map.moves().to_vec();
            for range_move in moves {
                if !self.has_mover(node, range_move.id) {
                    self.start_mover(node, range_move);
                }
            }
        }
    }

    fn has_mover(&self, node: NodeId, move_id: MoveId) -> bool {
        self.callers
            .values()
            .any(|caller| caller.node == node && matches!(caller.job, Job::Mover(id, _) if id == move_id))
    }

    fn start_mover(&mut self, node: NodeId, range_move: RangeMove) {
        let progress = ActiveMove { range_move, driver: node, stage: Stage::Expect, since: self.sim.now };
        let earlier_progress = self.active_moves.insert(range_move.id, progress);
        if earlier_progress.is_some() {
            self.checker.borrow_mut().coverage.moves_resumed += 1;
        }
        self.sim.add_to_timeline(TimelineEntry::MoverStarted(node, range_move.id));
        let mover = Mover::new(range_move, self.script.settings.rules, MonoTime(self.sim.now.0));
        self.add_caller(node, Job::Mover(range_move.id, Box::new(mover)));
    }

    /// Returns the first reason why the run cannot end yet, if any.
    fn unsettled_reason(&self) -> Option<String> {
        let waiting_caller = self.callers.iter().find(|(_, caller)| match &caller.job {
            Job::Client(client) => client.last_served_at.is_none_or(|invoked_at| invoked_at < self.sim.fault_free_at),
            Job::Operator(_) | Job::Mover(..) => true,
        });
        self.checker.borrow().unsettled_reason().or(waiting_caller.map(|(id, _)| format!("{id} gets no response")))
    }
}
