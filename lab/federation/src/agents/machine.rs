//! What runs on one simulated machine?
//!
//! One process has a [`Node`] and, on a voter, the core's Raft in the core's executor. A crash keeps only the stores. A
//! write is durable at once: the laboratory tests Raft against slow and lossy disks.

use std::cell::RefCell;
use std::rc::Rc;

use bytes::Bytes;
use quorumscope_core::entry::Entry;
use quorumscope_core::executor::{Executor, Machine as StateMachine, Output};
use quorumscope_core::machine::NotAState;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::{Applied, Input, Protocol, Role};
use quorumscope_core::protocols::raft::{self, AllOn, Raft};
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{
    ClientId, Digest, Incarnation, Mono, NodeId, Now, RequestNumber, Span, Term, Time, Wall,
};
use quorumscope_federation::cluster::{ClusterGroup, Decision};
use quorumscope_federation::data::DataGroup;
use quorumscope_federation::node::{Ask, Config, Effect, Group, Message, Node, Reply, counts_before_up};
use serde::Serialize;

use super::check::{Checker, Invariant};

type RaftMessage = <Raft as Protocol>::Message;
type Store = DiskImage<<Raft as Protocol>::Hard>;

/// What travels on the network.
#[derive(Clone, Debug, Serialize)]
pub(super) enum Packet {
    Node(Message),
    /// A voter's [`Message::Told`].
    Told(Group, Message),
    Ask(Ask),
    Raft(Group, RaftMessage),
    Reply(ClientId, RequestNumber, Reply),
}

/// What all replicas of a run report to.
#[derive(Debug)]
pub(super) struct Observer {
    pub checker: Checker,
    /// The decisions that the world has not taken yet.
    pub decisions: Vec<Decision>,
}

/// A group's state machine that shows each applied entry to the observer.
#[derive(Clone, Debug)]
pub(super) enum Observed {
    Cluster(Box<ClusterGroup>, Rc<RefCell<Observer>>),
    Data(DataGroup, Rc<RefCell<Observer>>),
}

impl StateMachine for Observed {
    fn apply(&mut self, entry: &Entry) -> Option<Applied> {
        match self {
            Self::Cluster(group, observer) => {
                let (applied, mut observer) = (group.apply(entry), observer.borrow_mut());
                if observer.checker.cluster_applied(group.state()) {
                    observer.checker.check_members(Group::Cluster, entry);
                    observer.decisions.extend_from_slice(group.decisions());
                }
                applied
            }
            Self::Data(group, observer) => {
                let applied = group.apply(entry);
                observer.borrow_mut().checker.data_applied(entry, applied.as_ref(), group);
                applied
            }
        }
    }

    fn read(&self, query: &[u8]) -> Bytes {
        self.inner().read(query)
    }

    fn snapshot(&self, ranges: Option<&[u64]>) -> (Digest, Bytes) {
        self.inner().snapshot(ranges)
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), NotAState> {
        match self {
            Self::Cluster(group, _) => group.restore(snapshot),
            Self::Data(group, _) => group.restore(snapshot),
        }
    }

    fn next_expiry(&self) -> Option<Wall> {
        self.inner().next_expiry()
    }
}

impl Observed {
    fn inner(&self) -> &dyn StateMachine {
        match self {
            Self::Cluster(group, _) => &**group,
            Self::Data(group, _) => group,
        }
    }
}

/// What the steps of a process produce.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    pub packets: Vec<(NodeId, Packet)>,
    pub effects: Vec<Effect>,
    /// A message for all other nodes.
    pub announcement: Option<Message>,
    pub broken: Option<(Invariant, String)>,
}

#[derive(Debug)]
pub(super) struct Machine {
    config: Config,
    starts: Incarnation,
    /// How many disks it has lost.
    pub disk: u32,
    /// The cluster has refused its process. A real one ends then, so the replicas stop.
    pub refused: bool,
    /// The process, while it runs.
    pub node: Option<Node>,
    /// Its replica of each group. After a crash only the store counts.
    replicas: [Option<Box<Executor<Raft, Observed>>>; 2],
    /// Microseconds of its monotonic clock in a true second.
    rate: u64,
    pub wall_offset: i64,
    /// The end of its pause, and whether its timers then run first.
    pub paused: (Time, bool),
    /// The earliest wake-up in the queue.
    pub wake: Option<Time>,
    /// It will never be up again.
    pub gone: bool,
    /// The cluster refuses it for good, so a restart does not help.
    pub barred: bool,
    /// It has lost its disk, and gets no other.
    pub diskless: bool,
}

impl Machine {
    pub fn new(config: Config, rate: u64) -> Self {
        let (replicas, paused) = ([None, None], (Time(0), false));
        Self {
            config,
            starts: Incarnation(0),
            disk: 0,
            refused: false,
            node: None,
            replicas,
            rate,
            wall_offset: 0,
            paused,
            wake: None,
            gone: false,
            barred: false,
            diskless: false,
        }
    }

    pub fn now(&self, time: Time) -> Now {
        // Wall clocks begin late enough to jump back.
        let wall = Wall((time.0 + (1 << 40)).saturating_add_signed(self.wall_offset));
        Now { mono: Mono(time.0 * self.rate / 1_000_000), wall }
    }

    /// Starts a process from the stores. `blank` has the first state of each group.
    pub fn start(&mut self, time: Time, blank: &[Observed; 2], seed: u64) {
        (self.starts.0, self.refused) = (self.starts.0 + 1, false);
        self.node = Some(Node::start(self.config.clone(), self.starts, self.now(time).mono).on_disk(self.disk));
        for group in [Group::Cluster, Group::Data] {
            if self.first_voters(group).contains(&self.config.id) || !self.lacks(group) {
                self.start_replica(time, group, blank, seed);
            }
        }
    }

    /// Whether it runs without a replica of this group. Such a node gets one with the group's first message.
    pub fn lacks(&self, group: Group) -> bool {
        self.node.is_some() && self.replicas[group as usize].is_none()
    }

    pub fn start_replica(&mut self, time: Time, group: Group, blank: &[Observed; 2], seed: u64) {
        let (id, voters, salt) = (self.config.id, self.first_voters(group), group as u64);
        let formatted = || Store::formatted(salt + 1, id, Membership::of(voters.to_vec()));
        let mut store = self.replicas[group as usize].as_ref().map_or_else(formatted, |old| old.image().clone());
        store.incarnation = self.starts;
        let blank = blank[group as usize].clone();
        let replica = Executor::recover(&settings(voters), id, store, blank, seed ^ salt, self.now(time));
        self.replicas[group as usize] = Some(Box::new(replica));
    }

    /// Ends its process, and formats a new disk.
    pub fn lose_disk(&mut self) {
        (self.node, self.replicas, self.starts) = (None, [None, None], Incarnation(0));
        (self.disk, self.gone, self.barred) = (self.disk + 1, true, true);
    }

    fn first_voters(&self, group: Group) -> &[NodeId] {
        match group {
            Group::Cluster => &self.config.cluster_voters,
            Group::Data => &self.config.data_voters,
        }
    }

    /// The true time of its next deadline.
    pub fn deadline(&self) -> Option<Time> {
        let raft =
            self.replicas.iter().flatten().filter(|_| !self.refused).filter_map(|replica| replica.next_deadline());
        let earliest = raft.fold(self.node.as_ref()?.next_tick(), Mono::min);
        Some(Time((earliest.0 * 1_000_000).div_ceil(self.rate)))
    }

    /// The term in which it leads a group.
    pub fn leads(&self, group: Group) -> Option<Term> {
        let raft = self.replicas[group as usize].as_ref().filter(|_| self.node.is_some() && !self.refused)?.protocol();
        (raft.role() == Role::Leader).then(|| raft.current_term())
    }

    /// Its replica of the data group, while it runs.
    pub fn data(&self) -> Option<&DataGroup> {
        let replica = self.replicas[Group::Data as usize].as_ref().filter(|_| self.node.is_some())?;
        if let Observed::Data(group, _) = replica.machine() { Some(group) } else { None }
    }

    pub fn on_wake(&mut self, time: Time, out: &mut Outbox) {
        let now = self.now(time);
        for group in [Group::Cluster, Group::Data] {
            if self.replicas[group as usize]
                .as_ref()
                .and_then(|replica| replica.next_deadline())
                .is_some_and(|due| due <= now.mono)
            {
                self.step(now, group, Input::DeadlineReached, out);
            }
        }
        if let Some(node) = self.node.as_mut().filter(|node| node.next_tick() <= now.mono) {
            node.tick(now.mono, &mut out.effects);
            self.lead(now, out);
            self.deliver(now, out);
            self.align(now, out);
        }
    }

    fn align(&mut self, now: Now, out: &mut Outbox) {
        for group in [Group::Cluster, Group::Data] {
            let (Some(node), false) = (&mut self.node, self.refused) else { return };
            let raft = self.replicas[group as usize].as_ref().map(|replica| replica.protocol());
            if let Some(change) = raft.and_then(|raft| node.align(now.mono, group as u8, raft, &mut out.effects)) {
                self.step(now, group, Input::Reconfigure(change.into()), out);
            }
        }
        out.announcement = self.node.as_mut().and_then(|node| node.announcement(now.mono));
    }

    pub fn on_packet(&mut self, time: Time, from: NodeId, packet: Packet, out: &mut Outbox) {
        let now = self.now(time);
        let Some(node) = &mut self.node else { return };
        match packet {
            Packet::Node(message) | Packet::Told(_, message) => node.receive(now.mono, from, message, &mut out.effects),
            Packet::Ask(ask) => self.step(now, ask.group, ask.input(from), out),
            Packet::Raft(group, message) => {
                let replica = self.replicas[group as usize].as_ref();
                if node.is_accepted() || replica.is_some_and(|it| counts_before_up(it.protocol(), &message)) {
                    self.step(now, group, Input::Receive { from, message }, out);
                }
            }
            Packet::Reply(..) => {}
        }
    }

    fn step(&mut self, now: Now, group: Group, input: Input<RaftMessage>, out: &mut Outbox) {
        let (Some(replica), false) = (&mut self.replicas[group as usize], self.refused) else { return };
        let committed = replica.protocol().commit_index();
        let stepped = replica.step(now, input, |output| match output {
            Output::Send(to, message) => out.packets.push((to, Packet::Raft(group, message))),
            Output::Answer(client, number, outcome) => {
                let (to, told) = Message::told(client, number, outcome);
                out.packets.push((to, Packet::Told(group, told)));
            }
            Output::Operator(_) | Output::Note(_) => {}
        });
        if let Err(broken) = stepped {
            out.broken = Some((Invariant::RaftRuns, broken.to_string()));
        }
        if self.disk > 0 && replica.protocol().current_term() > Term(0) {
            out.broken = Some((Invariant::LostDisk, format!("{} has a term in the {group:?} group", self.config.id)));
        }
        match group {
            _ if replica.protocol().commit_index() <= committed => {}
            Group::Cluster => self.lead(now, out),
            Group::Data => self.deliver(now, out),
        }
    }

    fn deliver(&mut self, now: Now, out: &mut Outbox) {
        let leads = self.leads(Group::Data).is_some();
        if let (Some(node), Some(replica)) = (&mut self.node, &self.replicas[Group::Data as usize])
            && let Observed::Data(group, _) = replica.machine()
        {
            node.deliver(now.mono, leads.then_some(group), &mut out.effects);
        }
    }

    fn lead(&mut self, now: Now, out: &mut Outbox) {
        let leads = self.leads(Group::Cluster).is_some();
        if let (Some(node), Some(replica)) = (&mut self.node, &self.replicas[Group::Cluster as usize])
            && let Observed::Cluster(group, _) = replica.machine()
        {
            node.lead(now, leads.then(|| group.state()), &mut out.effects);
        }
    }
}

/// Snapshots are frequent, so that short runs restore and transfer them.
pub(crate) fn settings(voters: &[NodeId]) -> raft::Config {
    raft::Config {
        election_timeout: (Span::from_millis(300), Span::from_millis(600)),
        heartbeat: Span::from_millis(100),
        snapshots: raft::Snapshots { threshold: 32, retained_entries: 4, ..raft::Snapshots::default() },
        ..raft::Config::new(voters.to_vec(), AllOn)
    }
}
