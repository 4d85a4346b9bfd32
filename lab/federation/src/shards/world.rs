//! How does a run advance?
//!
//! Each node runs one replica of each group in which it votes. A crash keeps only the stores, and ends the node's
//! movers. `callers` has the clients, the operator and the movers.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bytes::Bytes;
use quorumscope_core::entry::Entry;
use quorumscope_core::executor::{Executor, Machine, Output};
use quorumscope_core::machine::NotAState;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::{Applied, Input, Outcome, Protocol, Role};
use quorumscope_core::protocols::raft::{self, Raft};
use quorumscope_core::rng::Rng;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{ClientId, Digest, Mono, NodeId, Now, RequestNumber, Span, Time, Wall};
use quorumscope_federation::shard::{Command, Group, GroupId, MoveId, Mover, Stage};

use super::callers::{Caller, Job};
use super::check::{Checker, Invariant};
use super::{Action, Progress, Report, Script};
use crate::agents::network::Network;
use crate::agents::raft_settings;
use crate::agents::script::{Disturbance, Traffic};

/// The home of the clients and of the operator.
pub(super) const OUTSIDE: NodeId = NodeId(0);
/// The groups have this long after the last fault.
const PATIENCE: Span = Span::from_secs(30);
/// How often leaders look for moves, and the world looks whether the run is over.
const REVIEW: Span = Span::from_millis(100);

pub(super) type RaftInput = Input<<Raft as Protocol>::Message>;

#[derive(Clone, Debug)]
pub(super) enum Due {
    Input(NodeId, GroupId, RaftInput),
    Answer(ClientId, RequestNumber, Outcome),
    Wake(NodeId, GroupId),
    Timer(ClientId),
    Start(NodeId),
    /// The script's step at this place.
    Step(usize),
    Review,
}

/// The coming events, in the order of their times and then of their arrival. Steps come before the other events of their
/// time, so a step that is added during a run acts like one of the script.
#[derive(Default)]
pub(super) struct Queue {
    events: BTreeMap<(Time, u64), Due>,
    pushed: u64,
}

impl Queue {
    pub fn push(&mut self, time: Time, due: Due) {
        self.pushed += 1;
        self.events.insert((time, (1 << 32) + self.pushed), due);
    }
}

/// A group's state machine that shows each applied entry to the checker.
#[derive(Debug)]
struct Observed(GroupId, Group, Rc<RefCell<Checker>>);

impl Machine for Observed {
    fn apply(&mut self, entry: &Entry) -> Option<Applied> {
        let applied = self.1.apply(entry);
        self.2.borrow_mut().applied(self.0, entry, &self.1, applied.as_ref());
        applied
    }

    fn read(&self, query: &[u8]) -> Bytes {
        self.1.read(query)
    }

    fn snapshot(&self, ranges: Option<&[u64]>) -> (Digest, Bytes) {
        self.1.snapshot(ranges)
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), NotAState> {
        self.1.restore(snapshot)
    }
}

struct Replica {
    executor: Executor<Raft, Observed>,
    /// The earliest wake-up in the queue.
    wake: Option<Time>,
}

pub(super) struct World {
    pub script: Rc<Script>,
    pub now: Time,
    pub rng: Rng,
    pub queue: Queue,
    pub checker: Rc<RefCell<Checker>>,
    pub callers: BTreeMap<ClientId, Caller>,
    /// How many callers there have been.
    pub called: u64,
    replicas: BTreeMap<(NodeId, GroupId), Replica>,
    pub up: BTreeSet<NodeId>,
    /// The steps that have not happened yet.
    steps: Vec<Option<(Option<Stage>, Action)>>,
    disturbances: Vec<(Disturbance, Time)>,
    /// The end of the last fault.
    calm: Time,
    /// The moves that have had a mover.
    pub driven: BTreeMap<MoveId, Progress>,
    settled: bool,
}

impl World {
    pub fn new(script: &Script) -> Self {
        let mut world = Self {
            script: Rc::new(script.clone()),
            now: Time(0),
            rng: Rng::new(script.seed, 1),
            queue: Queue::default(),
            checker: Rc::new(RefCell::new(Checker::new(script))),
            callers: BTreeMap::new(),
            called: 0,
            replicas: BTreeMap::new(),
            up: BTreeSet::new(),
            steps: Vec::new(),
            disturbances: Vec::new(),
            calm: Time(0),
            driven: BTreeMap::new(),
            settled: false,
        };
        script.groups.iter().flat_map(|(_, voters)| voters).for_each(|node| world.start(*node));
        script.steps.iter().for_each(|step| world.add_step(*step));
        world.add_clients();
        world.queue.push(Time(0), Due::Review);
        world
    }

    pub fn add_step(&mut self, (time, stage, action): (Time, Option<Stage>, Action)) {
        self.queue.events.insert((time.max(self.now), self.steps.len() as u64), Due::Step(self.steps.len()));
        self.steps.push(Some((stage, action)));
    }

    /// The time of the next event. A violation ends the run.
    pub fn next_time(&self) -> Option<Time> {
        let next = self.queue.events.first_key_value().filter(|_| self.checker.borrow().broken.is_none());
        next.map(|((time, _), _)| *time)
    }

    /// Handles the next event.
    pub fn advance(&mut self) {
        let Some(((time, _), due)) = self.queue.events.pop_first() else { return };
        self.now = time;
        self.checker.borrow_mut().advance(time);
        match due {
            Due::Input(node, group, input) => self.step(node, group, Some(input)),
            Due::Wake(node, group) => self.step(node, group, None),
            Due::Answer(caller, number, outcome) => self.on_outcome(caller, number, outcome),
            Due::Timer(caller) => self.on_timer(caller),
            Due::Start(node) => self.start(node),
            Due::Step(place) => self.on_step(place),
            Due::Review => {
                self.settled = self.has_settled();
                self.start_movers();
                self.queue.push(time + REVIEW, Due::Review);
            }
        }
    }

    pub fn run(mut self) -> Report {
        while !self.settled && self.next_time().is_some() {
            self.advance();
        }
        let waits = self.clients().map(|client| client.longest_wait).collect();
        let checker = &mut *self.checker.borrow_mut();
        let (digest, lines) = (checker.digest(), core::mem::take(&mut checker.lines));
        Report { violation: checker.broken.take(), ended: self.now, digest, coverage: checker.coverage, waits, lines }
    }

    pub fn voters(&self, group: GroupId) -> &[NodeId] {
        self.script.groups.iter().find(|(id, _)| *id == group).map_or(&[], |(_, voters)| voters)
    }

    /// The node that leads a group in the highest term.
    pub fn leader(&self, group: GroupId) -> Option<NodeId> {
        let running =
            self.up.iter().filter_map(|node| Some((self.replicas.get(&(*node, group))?.executor.protocol(), *node)));
        running
            .filter(|(raft, _)| raft.role() == Role::Leader)
            .max_by_key(|(raft, _)| raft.current_term())
            .map(|(_, node)| node)
    }

    pub fn send(&mut self, from: NodeId, to: NodeId, due: Due) {
        if from == to {
            return self.queue.push(self.now + Span(50), due);
        }
        let loss_ppm = (self.now < self.calm).then_some(self.script.loss_ppm);
        let network =
            Network { now: self.now, latency: self.script.latency, loss_ppm, disturbances: &self.disturbances };
        if let Some((arrival, echo)) = network.arrival(&mut self.rng, from, to, Traffic::Any) {
            echo.into_iter().for_each(|echo| self.queue.push(echo, due.clone()));
            self.queue.push(arrival, due);
        }
    }

    /// Sets off each action that waits for this stage. It happens while the mover's question is on its way.
    pub fn trigger(&mut self, stage: Stage) {
        for (place, step) in self.steps.iter_mut().enumerate() {
            if step.as_mut().is_some_and(|(awaited, _)| awaited.take_if(|awaited| *awaited == stage).is_some()) {
                self.checker.borrow_mut().coverage.faults_at_stages += 1;
                self.queue.push(self.now + self.rng.span((Span(0), self.script.latency.0)), Due::Step(place));
            }
        }
    }

    fn clock(&self) -> Now {
        Now { mono: Mono(self.now.0), wall: Wall(self.now.0) }
    }

    fn start(&mut self, node: NodeId) {
        if !self.up.insert(node) {
            return;
        }
        let script = self.script.clone();
        for (cluster, (group, voters)) in (1..).zip(&script.groups).filter(|(_, (_, voters))| voters.contains(&node)) {
            let formatted = || DiskImage::formatted(cluster, node, Membership::of(voters.clone()));
            let mut store =
                self.replicas.get(&(node, *group)).map_or_else(formatted, |old| old.executor.image().clone());
            store.incarnation.0 += 1;
            let leader_zones = vec![group.preferred_leader(voters).into_iter().collect()];
            let config = raft::Config { leader_zones, ..raft_settings(voters) };
            let machine = Observed(*group, Group::new(*group, script.settings), self.checker.clone());
            let executor = Executor::recover(&config, node, store, machine, self.rng.bits(), self.clock());
            self.replicas.insert((node, *group), Replica { executor, wake: Some(self.now) });
            self.queue.push(self.now, Due::Wake(node, *group));
        }
    }

    /// Passes an input or, without one, a wake-up to a replica.
    fn step(&mut self, node: NodeId, group: GroupId, input: Option<RaftInput>) {
        let (now, clock) = (self.now, self.clock());
        let Some(replica) = self.replicas.get_mut(&(node, group)).filter(|_| self.up.contains(&node)) else { return };
        if input.is_none() && replica.wake.take_if(|wake| *wake == now).is_none() {
            return;
        }
        let mut outputs = Vec::new();
        let input = input.unwrap_or(Input::DeadlineReached);
        if let Err(broken) = replica.executor.step(clock, input, |output| outputs.push(output)) {
            self.checker.borrow_mut().require(false, Invariant::RaftRuns, || broken.to_string());
        }
        let deadline = replica.executor.next_deadline().map(|deadline| Time(deadline.0).max(now + Span(1)));
        if let Some(deadline) = deadline.filter(|deadline| replica.wake.is_none_or(|wake| *deadline < wake)) {
            replica.wake = Some(deadline);
            self.queue.push(deadline, Due::Wake(node, group));
        }
        for output in outputs {
            match output {
                Output::Send(to, message) => {
                    self.send(node, to, Due::Input(to, group, Input::Receive { from: node, message }));
                }
                Output::Answer(id, number, outcome) => {
                    if let Some(home) = self.callers.get(&id).map(|caller| caller.home) {
                        self.send(node, home, Due::Answer(id, number, outcome));
                    }
                }
                Output::Operator(_) | Output::Note(_) => {}
            }
        }
    }

    fn on_step(&mut self, place: usize) {
        let Some((_, action)) = self.steps.get_mut(place).and_then(Option::take) else { return };
        self.checker.borrow_mut().note("script", action);
        let lasts = match action {
            Action::Crash(nodes, lasts) => {
                for node in self.up.extract_if(.., |node| nodes.contains(*node)) {
                    self.callers.retain(|_, caller| caller.home != node);
                    self.queue.push(self.now + lasts, Due::Start(node));
                }
                lasts
            }
            Action::Disturb(fault) => {
                self.disturbances.push((fault, self.now + fault.lasts));
                Span(fault.lasts.0 + fault.delay.unwrap_or_default().0)
            }
            Action::Split(at) => self.operate(Command::Split(at)),
            Action::Move(slot, to) => self.operate(Command::Move(slot, to)),
        };
        self.calm = self.calm.max(self.now + lasts);
    }

    /// Returns how long the clients go on afterwards, at least.
    fn operate(&mut self, command: Command) -> Span {
        self.add_caller(OUTSIDE, Job::Operator(command));
        Span::from_secs(1)
    }

    /// A mover goes on after its node has lost the lead, so several may drive one move.
    fn start_movers(&mut self) {
        for node in self.voters(GroupId::Global).to_vec() {
            let Some(Replica { executor, .. }) = self.replicas.get(&(node, GroupId::Global)) else { continue };
            let leads = self.up.contains(&node) && executor.protocol().role() == Role::Leader;
            let moves = executor.machine().1.map().filter(|_| leads).map(|map| map.moves().to_vec());
            for order in moves.unwrap_or_default() {
                let drives =
                    |caller: &Caller| caller.home == node && matches!(caller.job, Job::Mover(id, _) if id == order.id);
                if !self.callers.values().any(drives) {
                    let progress = Progress { order, driver: node, stage: Stage::Expect, since: self.now };
                    let resumed = self.driven.insert(order.id, progress).is_some();
                    self.checker.borrow_mut().coverage.moves_resumed += u64::from(resumed);
                    self.checker.borrow_mut().note(node, format_args!("drives {}", order.id));
                    let mover = Mover::new(order, self.script.settings.off, self.clock().mono);
                    self.add_caller(node, Job::Mover(order.id, Box::new(mover)));
                }
            }
        }
    }

    fn has_settled(&self) -> bool {
        if self.now < self.calm || self.steps.iter().any(Option::is_some) {
            return false;
        }
        let checker = &mut *self.checker.borrow_mut();
        let waiting = self.callers.iter().find(|(_, caller)| match &caller.job {
            Job::Client(client) => client.served.is_none_or(|began| began < self.calm),
            Job::Operator(_) | Job::Mover(..) => true,
        });
        let Some(what) = checker.unsettled().or(waiting.map(|(id, _)| format!("{id} gets no answer"))) else {
            return true;
        };
        checker.require(self.now < self.calm + PATIENCE, Invariant::Progress, || what);
        false
    }
}
