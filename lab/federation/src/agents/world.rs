//! How does a simulated run advance?
//!
//! One queue holds every coming event in the order of true time. This file has the queue, the network and the end of a
//! run. `faults` carries out the script, and `clients` has the clients.

use core::cmp::Reverse;
use std::cell::RefCell;
use std::collections::BinaryHeap;
use std::rc::Rc;

use quorumscope_core::protocol::Outcome;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{LogIndex, NodeId, Span, Time};
use quorumscope_federation::cluster::{ClusterGroup, Health, Refusal, Role, Vote};
use quorumscope_federation::data::DataGroup;
use quorumscope_federation::detector::Probe;
use quorumscope_federation::join::{Departure, Genesis};
use quorumscope_federation::node::{Effect, Event, Group, Message, Node};
use quorumscope_federation::rules::Rule;
use quorumscope_federation::types::{Resources, Version, Zone, decode, encode};

use super::check::{Checker, Invariant};
use super::clients::Client;
use super::machine::{Machine, Observed, Observer, Outbox, Packet};
use super::network::Network;
use super::regions::{ABROAD, Border, gateway};
use super::script::{Action, Disturbance, Nodes, Promise, Script, Traffic, When, Zones};
use super::tell::Line;
use super::{Coverage, Options, Report, Violation};

/// The sender of the clients' and the operator's messages.
pub(super) const OUTSIDE: NodeId = NodeId(0);
/// The cluster has this long after the last fault. It covers the deadline of a live move after a clock has jumped.
pub(super) const PATIENCE: Span = Span::from_secs(90);
/// How often the world looks whether the run is over.
pub(super) const REVIEW: Span = Span::from_millis(250);
/// Steps come before the other events of their time. So a step that is added during a run acts like one of the script.
const AFTER_STEPS: u64 = 1 << 32;

#[derive(Debug)]
pub(super) enum Due {
    Packet(NodeId, NodeId, Packet),
    Wake(NodeId),
    Start(NodeId),
    Client(usize),
    /// The script's step at this place.
    Step(usize),
    Review,
}

#[derive(Debug)]
pub(super) struct World {
    pub script: Script,
    pub options: Options,
    pub genesis: Genesis,
    pub now: Time,
    pub rng: Rng,
    pub machines: Vec<Machine>,
    pub clients: Vec<Client>,
    pub observer: Rc<RefCell<Observer>>,
    /// The steps that have not happened yet.
    pub steps: Vec<Option<(When, Action)>>,
    /// Each disturbance with its end.
    pub disturbances: Vec<(Disturbance, Time)>,
    /// The nodes that have not been upgraded.
    pub old: Nodes,
    /// The zones that are cut off.
    pub cuts: Vec<Zones>,
    pub border: Border,
    /// The end of the last fault.
    pub calm: Time,
    pub coverage: Coverage,
    pub lines: Vec<(Time, Line)>,
    /// The messages and bytes that each node has sent, while they are counted.
    pub meter: Option<Vec<(u64, u64)>>,
    blank: [Observed; 2],
    /// Time, order of arrival, and place in `slots`.
    queue: BinaryHeap<Reverse<(Time, u64, usize)>>,
    slots: Vec<Option<Due>>,
    free_slots: Vec<usize>,
    queued: u64,
    outbox: Outbox,
    pub settled: bool,
    /// Whether the run goes on after the cluster has settled.
    pub endless: bool,
}

impl World {
    pub fn new(script: &Script, options: &Options) -> Self {
        let genesis = super::faults::genesis(script);
        let cluster = ClusterGroup::new(&genesis, options.rules);
        let cluster = if script.regions.is_empty() { cluster } else { cluster.of_regions() };
        let mut checker = Checker::new(cluster.state().clone(), options.runtime.clone());
        checker.mailboxes.limit = script.mailbox_bytes;
        let observer = Rc::new(RefCell::new(Observer { checker, decisions: Vec::new() }));
        let cluster = Box::new(if options.tell { cluster.explaining() } else { cluster });
        // A chunk holds one change or key, or two changes. With the first size even a counter needs two loads.
        let chunk = if script.seed.is_multiple_of(2) { 64 } else { 200 };
        let mut world = Self {
            script: script.clone(),
            options: options.clone(),
            genesis,
            now: Time(0),
            rng: Rng::new(script.seed, 1),
            machines: Vec::new(),
            clients: Vec::new(),
            blank: [
                Observed::Cluster(cluster, observer.clone()),
                Observed::Data(
                    DataGroup::new(options.rules)
                        .with_sessions(script.sessions)
                        .with_chunks(chunk)
                        .with_mailboxes(script.mailbox_bytes),
                    observer.clone(),
                ),
            ],
            observer,
            steps: Vec::new(),
            disturbances: Vec::new(),
            old: script.old,
            cuts: Vec::new(),
            border: Border::default(),
            calm: Time(0),
            coverage: Coverage::default(),
            lines: Vec::new(),
            meter: None,
            queue: BinaryHeap::new(),
            slots: Vec::new(),
            free_slots: Vec::new(),
            queued: AFTER_STEPS,
            outbox: Outbox::default(),
            settled: false,
            endless: false,
        };
        script.founders.iter().for_each(|_| world.add_machine(None));
        script.steps.iter().for_each(|step| world.add_step(*step));
        script.clients.iter().for_each(|client| world.add_client(*client, Span::from_millis(1_600)));
        world.at(Time(1_500_000), Due::Review);
        world
    }

    /// Runs until this time, the first violation, or the end of the run.
    pub fn run_until(&mut self, end: Time) {
        while (self.endless || !self.settled)
            && self.observer.borrow().checker.broken.is_none()
            && let Some(&Reverse((time, _, slot))) = self.queue.peek()
            && time <= end
        {
            self.queue.pop();
            self.free_slots.push(slot);
            (self.now, self.coverage.events) = (time, self.coverage.events + 1);
            match self.slots[slot].take() {
                Some(Due::Packet(_, OUTSIDE, packet)) => self.on_outside(packet),
                Some(Due::Packet(from, to, packet)) if to.0 > ABROAD => self.export(from, to, packet),
                Some(Due::Packet(from, to, packet)) => self.on_node(to, Some((from, packet))),
                Some(Due::Wake(node)) => self.on_node(node, None),
                Some(Due::Start(node)) => self.start(node),
                Some(Due::Client(client)) => self.on_client_timer(client),
                Some(Due::Step(place)) => self.on_step(place),
                Some(Due::Review) => self.review(),
                None => {}
            }
        }
    }

    /// The time of its next event.
    pub fn next_time(&self) -> Option<Time> {
        self.queue.peek().map(|Reverse((time, ..))| *time)
    }

    pub fn report(mut self) -> Report {
        let checker = &mut self.observer.borrow_mut().checker;
        self.coverage.records = checker.records();
        self.coverage.add(&checker.mailboxes.coverage);
        let violation = checker.broken.take().map(|(invariant, detail)| Violation { invariant, detail });
        Report {
            violation,
            ended: self.now,
            digest: checker.digest(),
            coverage: self.coverage,
            lines: self.lines,
            regions: Vec::new(),
        }
    }

    pub fn add_step(&mut self, step: (When, Action)) {
        let (place, (When::At(time) | When::Step(_, _, time), _)) = (self.steps.len(), step);
        self.steps.push(Some(step));
        self.enqueue(time.max(self.now), place as u64, Due::Step(place));
    }

    pub fn at(&mut self, time: Time, due: Due) {
        self.queued += 1;
        self.enqueue(time, self.queued, due);
    }

    fn enqueue(&mut self, time: Time, order: u64, due: Due) {
        let slot = self.free_slots.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.slots[slot] = Some(due);
        self.queue.push(Reverse((time, order, slot)));
    }

    pub fn machine(&mut self, node: NodeId) -> Option<&mut Machine> {
        self.machines.get_mut((node.0 as usize).checked_sub(1)?)
    }

    /// The zone and the capacity of a node. A node that has joined is like the last founder.
    pub fn site(&self, node: NodeId) -> Option<(Zone, Resources)> {
        self.script.founders.get((node.0 as usize).checked_sub(1)?).or(self.script.founders.last()).copied()
    }

    /// Whether a cut lies between two nodes.
    pub fn are_apart(&self, one: NodeId, other: NodeId) -> bool {
        let (Some((one, _)), Some((other, _))) = (self.site(one), self.site(other)) else { return false };
        self.cuts.iter().any(|cut| cut.contains(one) != cut.contains(other))
    }

    pub fn note(&mut self, line: Line) {
        self.coverage.count(&line);
        if self.options.tell {
            self.lines.push((self.now, line));
        }
    }

    pub fn send(&mut self, from: NodeId, to: NodeId, packet: Packet) {
        if self.crosses(to, &packet) {
            return self.export(from, to, packet);
        }
        if from == to {
            return self.at(self.now + Span(50), Due::Packet(from, to, packet));
        }
        if let Some(sent) = self.meter.as_mut().and_then(|meter| meter.get_mut(from.0 as usize)) {
            *sent = (sent.0 + 1, sent.1 + encode(&packet).len() as u64);
        }
        if self.are_apart(from, to) {
            return;
        }
        let (latency, loss_ppm) = (self.script.latency, (self.now < self.calm).then_some(self.script.loss_ppm));
        let network = Network { now: self.now, latency, loss_ppm, disturbances: &self.disturbances };
        let Some((arrival, echo)) = network.arrival(&mut self.rng, gateway(from), gateway(to), traffic(&packet)) else {
            return;
        };
        if let Some(echo) = echo {
            self.at(echo, Due::Packet(from, to, packet.clone()));
        }
        self.at(arrival, Due::Packet(from, to, packet));
    }

    /// The scheduler that a node's program knows, and the first state of its replicas.
    fn program(&self, node: NodeId) -> (Version, [Observed; 2]) {
        let mut blank = self.blank.clone();
        let program = if self.old.contains(node) { Version::FIRST } else { Version::LATEST };
        if let [Observed::Cluster(group, _), _] = &mut blank {
            group.program = program;
        }
        (program, blank)
    }

    fn start(&mut self, node: NodeId) {
        let (now, seed, (program, blank)) = (self.now, self.rng.bits(), self.program(node));
        let Some(machine) = self.machine(node).filter(|machine| machine.node.is_none() && !machine.diskless) else {
            return;
        };
        machine.start(now, &blank, seed);
        (machine.paused, machine.wake) = ((now, false), Some(now));
        let mut process = machine.node.take().map(|process| self.connect(node, process));
        process.iter_mut().for_each(|process| process.program = program);
        self.machine(node).into_iter().for_each(|machine| machine.node = process.take());
        self.at(now, Due::Wake(node));
    }

    /// Passes a packet or, without one, a wake-up to a node.
    fn on_node(&mut self, id: NodeId, input: Option<(NodeId, Packet)>) {
        let now = self.now;
        if let Some((_, Packet::Raft(group, _))) = input
            && self.machine(id).is_some_and(|machine| machine.lacks(group))
        {
            let (seed, (_, blank)) = (self.rng.bits(), self.program(id));
            self.machine(id).into_iter().for_each(|machine| machine.start_replica(now, group, &blank, seed));
        }
        let running = self.machines.get_mut((id.0 as usize).wrapping_sub(1)).filter(|machine| machine.node.is_some());
        let Some(machine) = running else { return };
        let (awake, timers_first) = machine.paused;
        match input {
            Some((from, packet)) if now < awake => {
                return self.at(awake + Span(timers_first.into()), Due::Packet(from, id, packet));
            }
            Some((from, packet)) => machine.on_packet(now, from, packet, &mut self.outbox),
            None if machine.wake != Some(now) => return,
            None => {
                machine.wake = None;
                if now >= awake {
                    machine.on_wake(now, &mut self.outbox);
                }
            }
        }
        let Some(node) = &machine.node else { return };
        let life = node.life();
        self.observer.borrow_mut().checker.stepped(id, node);
        let deadline =
            machine.deadline().map(|deadline| deadline.max(now + Span(1)).max(awake + Span((!timers_first).into())));
        if let Some(deadline) = deadline.filter(|deadline| machine.wake.is_none_or(|wake| *deadline < wake)) {
            machine.wake = Some(deadline);
            self.at(deadline, Due::Wake(id));
        }

        let mut outbox = core::mem::take(&mut self.outbox);
        if let Some(broken) = outbox.broken.take() {
            self.observer.borrow_mut().checker.broken.get_or_insert(broken);
        }
        let decisions = core::mem::take(&mut self.observer.borrow_mut().decisions);
        decisions.into_iter().for_each(|decision| self.note(Line::Decided(decision)));
        outbox.packets.drain(..).for_each(|(to, packet)| self.send(id, to, packet));
        if let Some(message) = outbox.announcement.take() {
            let others = (1..=self.machines.len() as u32).map(NodeId).filter(|other| *other != id);
            others.for_each(|other| self.send(id, other, Packet::Node(message.clone())));
        }
        for effect in outbox.effects.drain(..) {
            if let Effect::Reply(client, number, reply) = &effect {
                self.observer.borrow_mut().checker.replied((id, life), (*client, *number), reply);
            }
            self.carry_out(id, effect);
        }
        self.outbox = outbox;
        if let Some(Promise::Unsuspected(steady)) = self.script.promise {
            let checker = &mut self.observer.borrow_mut().checker;
            let suspect = checker.cluster.members.get(&steady).is_some_and(|member| member.health != Health::Up);
            checker.require(!suspect, Invariant::Steady, || format!("{steady} became suspect"));
        }
    }

    fn carry_out(&mut self, id: NodeId, effect: Effect) {
        match effect {
            Effect::Send(to, message) => {
                if let (Message::Probe(Probe::PingFor(node)), Some(Promise::Undoubted(steady, from))) =
                    (&message, self.script.promise)
                {
                    let checker = &mut self.observer.borrow_mut().checker;
                    checker.require(*node != steady || self.now < from, Invariant::Steady, || {
                        format!("{id} doubts {steady}")
                    });
                }
                self.send(id, to, Packet::Node(message));
            }
            Effect::Ask(to, ask) => self.send(id, to, Packet::Ask(ask)),
            Effect::Reply(client, number, reply) => self.send(id, OUTSIDE, Packet::Reply(client, number, reply)),
            Effect::Note(event) => {
                if let Event::Began(_, step) = event {
                    self.trigger(step);
                }
                if let (Event::Refused(_), Some(machine)) = (&event, self.machine(id)) {
                    machine.refused = true;
                }
                self.note(Line::Node(id, event));
            }
        }
    }

    fn on_outside(&mut self, packet: Packet) {
        if let Packet::Reply(client, number, reply) = packet {
            self.on_reply(client, number, &reply);
        } else if let Packet::Told(Group::Cluster, Message::Told { outcome: Outcome::Applied { result, .. }, .. }) =
            packet
            && let Some(Err(refusal)) = decode::<Result<(), Refusal>>(&result)
        {
            self.note(Line::Refused(refusal));
        }
    }

    fn review(&mut self) {
        self.spawn();
        self.review_effects();
        if !self.settled && self.now >= self.calm && self.steps.iter().all(Option::is_none) && !self.is_excused() {
            match self.unsettled() {
                None => self.settled = true,
                Some(what) => self.observer.borrow_mut().checker.require(
                    self.now < self.calm + PATIENCE,
                    Invariant::Progress,
                    || what,
                ),
            }
        }
        self.at(self.now + REVIEW, Due::Review);
    }

    /// An endless run may keep a cut, lose a majority for good, or promote a dead node. The cluster then owes no progress.
    pub fn is_excused(&self) -> bool {
        let cluster = &self.observer.borrow().checker.cluster;
        let is_banned = |id: &NodeId| cluster.roster.members().get(id).is_some_and(|it| it.quarantined);
        let runs = |id: &NodeId| {
            self.machines.get((id.0 as usize).wrapping_sub(1)).is_some_and(|it| !it.gone) && !is_banned(id)
        };
        let has_majority = |voters: &[NodeId]| 2 * voters.iter().filter(|id| runs(id)).count() > voters.len();
        let with = |votes: &[Vote]| cluster.voters.with(votes);
        let whole = match cluster.voters.index {
            LogIndex::ZERO => has_majority(&self.script.cluster_voters) && has_majority(&self.script.data_voters),
            // Without this rule the log is to blame if the voters that stay lack a majority.
            _ if !self.options.rules.on(Rule::KeepMajority) => has_majority(&cluster.voters.counted()),
            _ => {
                let stages = [with(&[Vote::Held, Vote::Losing]), with(&[Vote::Held]), cluster.voters.wanted()];
                stages.iter().all(|voters| has_majority(voters)) && with(&[Vote::Gaining]).iter().all(runs)
            }
        };
        self.endless && !(whole && self.cuts.is_empty())
    }

    /// The first thing that keeps the run from ending.
    pub fn unsettled(&self) -> Option<String> {
        let cluster = &self.observer.borrow().checker.cluster;
        for (id, machine) in (1..).map(NodeId).zip(&self.machines) {
            let admission = cluster.roster.members().get(&id);
            let life = machine.node.as_ref().map(Node::life);
            let member = cluster.members.get(&id).copied().unwrap_or_default();
            let left = cluster.roster.departure(id) == Some(Departure::Left);
            if machine.gone || left || admission.is_some_and(|admission| admission.quarantined) {
                if member.health != Health::Down {
                    return Some(format!("{id} is gone, and the log does not say so"));
                }
            } else if member.health != Health::Up || life != Some(member.life) {
                return Some(format!("{id} runs, and the log does not say so"));
            }
        }
        let mut agents = cluster.agents.iter();
        if let Some((id, _)) =
            agents.find(|(_, agent)| agent.moving.is_some() || agent.nodes(Role::Leaving).next().is_some())
        {
            return Some(format!("the move of {id} does not end"));
        }
        if cluster.voters.are_changing() {
            return Some("the change of the voters does not end".into());
        }
        if let Some(chore) = cluster.chores.first() {
            return Some(format!("the data group does not learn that {chore}"));
        }
        if let Some(what) = self.observer.borrow().checker.mailboxes.undelivered(cluster) {
            return Some(what);
        }
        // The checker has seen to it that no node fits a pending agent.
        let pending = |client: &Client| {
            cluster.agents.get(&client.agent).map_or(client.agent <= cluster.born, |agent| agent.holder().is_none())
        };
        let waiting =
            self.clients.iter().find(|client| client.served.is_none_or(|began| began < self.calm) && !pending(client));
        waiting.map(|client| format!("{} gets no answer from {}", client.id, client.agent))
    }
}

fn traffic(packet: &Packet) -> Traffic {
    match packet {
        Packet::Node(Message::Probe(_)) => Traffic::Probes,
        Packet::Ask(ask) if ask.group == Group::Data => Traffic::Data,
        Packet::Told(Group::Data, _) => Traffic::Data,
        Packet::Ask(ask) if !ask.read => Traffic::Commands,
        Packet::Ask(_) | Packet::Told(Group::Cluster, _) | Packet::Node(Message::Hint | Message::Voters(_)) => {
            Traffic::Views
        }
        Packet::Node(
            Message::Rumours(_) | Message::Request(_) | Message::Told { .. } | Message::TryData | Message::DataAnswers,
        )
        | Packet::Raft(..)
        | Packet::Reply(..) => Traffic::Any,
    }
}
