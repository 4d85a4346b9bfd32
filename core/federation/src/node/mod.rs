//! One node of a federation, without I/O.
//!
//! A [`Node`] hosts agents, probes other nodes, and does the leader's work if it leads the cluster group. A
//! [`Process`](crate::process::Process) runs it. That calls [`Node::tick`] when the node's clock reaches
//! [`Node::next_tick`], passes messages to [`Node::receive`], calls [`Node::lead`], [`Node::deliver`] and
//! [`Node::begin_turn`], and carries out the [`Effect`]s.
//!
//! A node stores nothing but the count of its starts. Its lease comes from a linearizable read of its [`View`], and it
//! guards only reads from memory: the data group fences writes.
//!
//! A node believes each message. The process decides whose messages reach it.

mod copy;
mod deliver;
mod gateway;
mod lead;
mod link;
mod message;
mod reach;
mod region;
mod turn;
mod voters;

use std::collections::BTreeMap;
use std::sync::Arc;

use quorumscope_core::types::{Incarnation, Mono, NodeId};

pub use message::{Ask, Effect, Event, Group, Message, Reply, Request, Step};
pub use region::Global;
pub use voters::counts_before_up;

use crate::agent::{MAX_MESSAGE_BYTES, Runtime};
use crate::cluster::{Command, Health, Refusal, View};
use crate::detector::{Detector, Verdict};
use crate::join::Application;
use crate::rules::{Rule, Rules};
use crate::topology::{Rumours, Timing, Topology};
use crate::types::{AgentId, ProcessId, Version, decode};
use copy::{AgentCopy, Context, reply};
use deliver::Deliveries;
use gateway::Gateway;
use lead::Leadership;
use link::{Link, Topic};
use reach::Reach;
use region::GlobalLease;
use turn::Turn;
use voters::Electorate;

/// The settings of a node.
#[derive(Clone, Debug)]
pub struct Config {
    /// Its number.
    pub id: NodeId,
    /// The first voters of the cluster group, sorted.
    pub cluster_voters: Vec<NodeId>,
    /// The first voters of the data group, sorted. After a change both groups have the same voters.
    pub data_voters: Vec<NodeId>,
    /// Its request to join. A founder needs none.
    pub application: Option<Box<Application>>,
    /// The cluster's time settings.
    pub timing: Timing,
    /// Which guards hold.
    pub rules: Rules,
    /// It runs the programs of agents.
    pub runtime: Arc<dyn Runtime>,
}

/// How far a node has come with the cluster group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    Joining,
    Starting,
    Started,
    /// It has resigned, and waits for an answer of the data group.
    Stranded,
    Refused,
}

/// One process of a node.
#[derive(Clone, Debug)]
pub struct Node {
    config: Config,
    /// The latest version of the scheduler that its program knows. Only a simulation runs older programs.
    pub program: Version,
    process: ProcessId,
    standing: Standing,
    lease_end: Mono,
    /// Whether the lease held at the last tick or renewal. It counts only without the rule `clock-per-read`.
    was_leased: bool,
    next_renewal: Mono,
    next_tick: Mono,
    copies: BTreeMap<AgentId, AgentCopy>,
    link: Link,
    detector: Detector,
    /// The nodes on which the detector had a verdict at the last tick.
    judged: Vec<NodeId>,
    rumours: Rumours,
    /// Empty unless the topology is gossip.
    gossip_peers: Vec<NodeId>,
    leadership: Option<Leadership>,
    deliveries: Deliveries,
    turn: Turn,
    reach: Reach,
    electorate: Electorate,
    global_lease: GlobalLease,
    gateway: Option<Gateway>,
}

impl Node {
    /// Starts a process. `start` must be higher than at any earlier start of this node.
    #[must_use]
    pub fn start(config: Config, start: Incarnation, now: Mono) -> Self {
        Self {
            program: Version::LATEST,
            process: ProcessId { start, deaths: 0, disk: 0 },
            standing: if config.application.is_some() { Standing::Joining } else { Standing::Starting },
            lease_end: now,
            was_leased: false,
            next_renewal: now,
            next_tick: now,
            copies: BTreeMap::new(),
            link: Link::new(start, [config.cluster_voters.clone(), config.data_voters.clone()]),
            detector: Detector::new(config.id, config.timing.detection, config.timing.lease, config.rules, now),
            judged: Vec::new(),
            rumours: Rumours::default(),
            gossip_peers: Vec::new(),
            leadership: None,
            deliveries: Deliveries::default(),
            turn: Turn::default(),
            reach: Reach::default(),
            electorate: Electorate::default(),
            global_lease: GlobalLease::default(),
            gateway: None,
            config,
        }
    }

    /// Its present process.
    #[must_use]
    pub fn process(&self) -> ProcessId {
        self.process
    }

    /// The agents of which it has a copy in memory.
    pub fn copies(&self) -> impl Iterator<Item = AgentId> {
        self.copies.iter().filter(|(_, copy)| copy.has_memory()).map(|(agent, _)| *agent)
    }

    /// The end of its latest lease.
    #[must_use]
    pub fn lease_end(&self) -> Mono {
        self.lease_end
    }

    /// Its failure detector.
    #[must_use]
    pub fn detector(&self) -> &Detector {
        &self.detector
    }

    /// When it needs its next tick. Ticks are periodic, because a missing one shows the node its own pause.
    #[must_use]
    pub fn next_tick(&self) -> Mono {
        self.next_tick
    }

    /// The program of an agent of which it has a copy.
    #[must_use]
    pub fn program_of(&self, agent: AgentId) -> Option<&str> {
        self.copies.get(&agent).map(AgentCopy::program)
    }

    /// Does what is due.
    pub fn tick(&mut self, now: Mono, out: &mut Vec<Effect>) {
        self.next_tick = now + self.config.timing.tick();
        self.was_leased = now < self.lease_end;
        self.link.tick(now, out);
        self.detect(now, out);
        self.check_reach(now, out);
        self.renew_global(now, out);
        self.tend_region(now, out);
        self.renew(now, out);
        let dead = if self.config.rules.on(Rule::DecideByLog) { Vec::new() } else { self.judged.clone() };
        let (copies, mut cx) = self.context(now, out);
        for copy in copies.values_mut() {
            copy.take_over(&dead, &mut cx);
            copy.tick(&mut cx);
        }
    }

    /// Handles a message. For a client's request `from` does not matter.
    pub fn receive(&mut self, now: Mono, from: NodeId, message: Message, out: &mut Vec<Effect>) {
        match message {
            Message::Probe(probe) => {
                let answer = self.detector.receive(now, from, probe, now < self.lease_end);
                out.extend(answer.map(|(to, probe)| Effect::Send(to, Message::Probe(probe))));
            }
            Message::Rumours(verdicts) => {
                let news = verdicts.into_iter().filter(|verdict| self.rumours.hear(*verdict));
                out.extend(news.map(|verdict| Effect::Note(Event::Heard(verdict))));
            }
            Message::Hint => self.renew_now(now, out),
            Message::TryData => self.on_try_data(now, from, out),
            Message::DataAnswers => self.on_data_answers(now),
            Message::Voters(voters) => self.hear_voters(now, &voters),
            Message::Request(request) => {
                let (copies, mut cx) = self.context(now, out);
                match copies.get_mut(&request.agent) {
                    _ if request.bytes.len() > MAX_MESSAGE_BYTES => reply(&request, Reply::TooLarge, &mut cx),
                    Some(copy) => copy.on_request(request, &mut cx),
                    None => reply(&request, Reply::Elsewhere(None), &mut cx),
                }
            }
            Message::Told { start, number, outcome } => match self.link.on_told(now, (start, number), outcome, out) {
                Some((Topic::Standing, _, answer)) => self.on_standing(now, decode(&answer), out),
                Some((Topic::View, sent, answer)) => {
                    decode::<Option<View>>(&answer)
                        .flatten()
                        .into_iter()
                        .for_each(|view| self.on_view(now, sent, view, out));
                    self.renew(now, out);
                }
                Some((Topic::History(agent), _, answer)) => {
                    let (copies, mut cx) = self.context(now, out);
                    copies.entry(agent).and_modify(|copy| copy.on_answer(&answer, &mut cx));
                }
                Some((Topic::Chore(chore), _, answer)) => self.on_chore(now, chore, &answer, out),
                Some((Topic::GlobalView, sent, answer)) => self.on_global_view(sent, &answer),
                Some((topic @ (Topic::Mirror | Topic::Region), _, answer)) => {
                    self.on_region_answer(now, topic, &answer, out)
                }
                Some((Topic::Voters, sent, answer)) => self.on_voters_read(sent, &answer),
                Some((Topic::Aligned(_), ..)) => {}
                Some((Topic::Reach, ..)) => self.on_reached(now, out),
                Some((Topic::Report(_) | Topic::Health(_) | Topic::Resign | Topic::Version | Topic::Done(_), ..))
                | None => {}
            },
        }
    }

    fn detect(&mut self, now: Mono, out: &mut Vec<Effect>) {
        self.detector.tick(now, |to, probe| out.push(Effect::Send(to, Message::Probe(probe))));
        let verdicts: Vec<Verdict> = self.detector.verdicts().collect();
        for verdict in &verdicts {
            if !self.judged.contains(&verdict.node) {
                out.push(Effect::Note(Event::Judged(*verdict)));
            }
            // A verdict that the log has not taken up may have been lost on its way to the leader.
            if !self.gossip_peers.is_empty() && !self.rumours.hear(*verdict) && now >= self.next_renewal {
                self.rumours.repeat(verdict.node);
            }
        }
        self.judged = verdicts.iter().map(|verdict| verdict.node).collect();
        self.rumours
            .tick(now, &self.gossip_peers, |to, verdicts| out.push(Effect::Send(to, Message::Rumours(verdicts))));
    }

    fn renew_now(&mut self, now: Mono, out: &mut Vec<Effect>) {
        self.next_renewal = now;
        self.renew(now, out);
    }

    /// Asks the next question on the way to a lease. One read at a time keeps the views in their order.
    fn renew(&mut self, now: Mono, out: &mut Vec<Effect>) {
        let topic = if self.standing == Standing::Started { Topic::View } else { Topic::Standing };
        if now < self.next_renewal || self.link.is_open(topic) {
            return;
        }
        self.next_renewal = now + self.config.timing.renewal();
        match (self.standing, &self.config.application) {
            (Standing::Starting, _) if self.region_is_silent(now) => {}
            (Standing::Joining, Some(application)) => {
                self.link.command(now, topic, &Command::Join(application.clone()), out)
            }
            (Standing::Joining | Standing::Starting, _) => {
                self.link.command(now, topic, &Command::Up(self.config.id, self.process), out)
            }
            (Standing::Started, _) => self.link.read(now, topic, &self.config.id, out),
            (Standing::Stranded | Standing::Refused, _) => {}
        }
    }

    fn on_standing(&mut self, now: Mono, answer: Option<Result<(), Refusal>>, out: &mut Vec<Effect>) {
        self.standing = match (self.standing, answer) {
            (Standing::Joining, Some(Ok(()))) => Standing::Starting,
            (Standing::Starting, Some(Ok(()))) => Standing::Started,
            (Standing::Joining | Standing::Starting, Some(Err(refusal))) => {
                out.push(Effect::Note(Event::Refused(refusal)));
                Standing::Refused
            }
            (Standing::Started | Standing::Stranded | Standing::Refused, _) | (_, None) => return,
        };
        self.electorate.accepted |= self.standing == Standing::Started;
        self.renew_now(now, out);
    }

    fn on_view(&mut self, now: Mono, sent: Mono, mut view: View, out: &mut Vec<Effect>) {
        self.pass_on(now, &mut view, out);
        if view.left {
            out.push(Effect::Note(Event::Refused(Refusal::Left(self.config.id))));
            self.detector.watch(now, &[], &[]);
            return self.become_new_process(now, Standing::Refused);
        }
        if view.process != self.process || view.health == Health::Down {
            out.push(Effect::Note(Event::FoundDead));
            return self.become_new_process(now, Standing::Starting);
        }
        match view.health {
            // The answer may be old. The leader can rely only on the read coming after its sending.
            Health::Up if self.config.rules.on(Rule::LeaseFromSend) => self.lease_end = sent + self.config.timing.lease,
            Health::Up => self.lease_end = now + self.config.timing.lease,
            Health::Suspect(suspicion, _) if !view.quarantined && !self.region_is_silent(now) => {
                self.link.command(now, Topic::Standing, &Command::Refute(self.config.id, suspicion), out);
            }
            Health::Suspect(..) | Health::Down => {}
        }
        self.was_leased = now < self.lease_end;
        self.detector.watch(now, &view.watched, &view.peers);
        self.gossip_peers = if view.topology == Topology::Gossip { view.peers } else { Vec::new() };
        self.do_chores(now, &view.chores, out);
        if view.knows.is_some_and(|known| known < self.program) && !view.quarantined {
            self.link.command(now, Topic::Version, &Command::Knows(self.config.id, self.program), out);
        }

        let (copies, mut cx) = self.context(now, out);
        let mut former = core::mem::take(copies);
        for assignment in view.assignments {
            let agent = assignment.agent;
            let mut copy = former.remove(&agent).unwrap_or_else(|| AgentCopy::new(assignment.clone()));
            copy.assign(assignment, &mut cx);
            copies.insert(agent, copy);
        }
        cx.link.cancel(
            |topic| matches!(topic, Topic::History(agent) | Topic::Report(agent) if former.contains_key(&agent)),
        );
    }

    /// The node is down. Its reservations are gone, so it starts empty.
    fn become_new_process(&mut self, now: Mono, standing: Standing) {
        self.copies.clear();
        self.link.cancel(|topic| !matches!(topic, Topic::Health(_) | Topic::Aligned(_)));
        self.process.deaths = self.process.deaths.saturating_add(1);
        (self.standing, self.lease_end, self.was_leased, self.next_renewal) = (standing, now, false, now);
    }

    fn context<'a>(
        &'a mut self,
        now: Mono,
        out: &'a mut Vec<Effect>,
    ) -> (&'a mut BTreeMap<AgentId, AgentCopy>, Context<'a>) {
        // A process that wakes from a pause may see a request before its next tick.
        let leased = if self.config.rules.on(Rule::ClockPerRead) { now < self.lease_end } else { self.was_leased };
        let Self { copies, config, global_lease, link, turn, .. } = self;
        (copies, Context { config, now, leased, global_lease, link, turn, out })
    }
}
