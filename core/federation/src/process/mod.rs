//! One process of a federation, without I/O.
//!
//! A [`Process`] stands between the links, the replicas of the three groups and the host, which is a [`Node`]. The
//! native node and the simulation both run it. The program that runs it repeats three things:
//!
//! 1. It passes an [`Input`] and the time to [`Process::step`]. The process reads its machine through a [`Platform`].
//! 2. It carries out each [`Output`].
//! 3. It runs the replicas, and gives them the Raft messages that [`Process::admits`].
//!
//! The program must authenticate the sender of each packet. The process decides all else:
//!
//! - `trust` decides whose packets count, and `voters` who counts as a voter.
//! - `border` decides what passes between a region and the global level.
//! - `calls` carries a client's request to the agent's host and back.
//! - `programs` brings programs to the hosts.
//! - `disk` has the rules for a slow disk.

mod border;
mod calls;
mod disk;
mod programs;
mod seam;
#[cfg(test)]
mod tests;
mod trust;
mod voters;

use std::collections::VecDeque;

use quorumscope_core::protocol::Role;
use quorumscope_core::types::{Incarnation, Mono, NodeId, Now, Span};

pub use border::Level;
pub use disk::SLOW_DISK;
pub use programs::{MAX_STORED_BYTES, Programs, program_name};
pub use seam::{Answered, Input, Origin, Output, Packet, Platform};

use crate::cluster::Cluster;
use crate::data::MAILBOX;
use crate::node::{Ask, Config, Effect, Group, Message, Node, Reply};
use crate::rules::Rules;
use crate::types::Version;
use border::Border;
use calls::Calls;
use disk::Handover;
use programs::Fetches;

/// The process looks for missing programs and forgets old calls this often.
const SWEEP_EVERY: Span = Span::from_millis(200);

/// A node between its start and its end.
#[derive(Debug)]
pub struct Process {
    id: NodeId,
    rules: Rules,
    node: Node,
    /// The first voters of the cluster group, and those of the other groups.
    founders: [Vec<NodeId>; 2],
    /// The nodes whose word counts as a voter's, sorted.
    voters: Vec<NodeId>,
    border: Border,
    calls: Calls,
    fetches: Fetches,
    handover: Handover,
    next_sweep: Mono,
    /// The host's effects and the packets to this node. Both are empty between two steps.
    effects: Vec<Effect>,
    local: VecDeque<Packet>,
}

/// The arguments of one step.
struct Context<'a> {
    now: Now,
    platform: &'a dyn Platform,
    out: &'a mut Vec<Output>,
}

impl Process {
    /// Starts a process after its replicas. `start` must be higher than at any earlier start of this node, and each
    /// formatting must draw another `disk`.
    #[must_use]
    pub fn start(
        config: Config,
        level: Level,
        (start, disk): (Incarnation, u32),
        now: Mono,
        platform: &dyn Platform,
    ) -> Self {
        let (id, rules) = (config.id, config.rules);
        let founders = [config.cluster_voters.clone(), config.data_voters.clone()];
        let mut process = Self {
            id,
            rules,
            node: level.connect(Node::start(config, start, now).on_disk(disk)),
            founders,
            voters: Vec::new(),
            border: Border::new(level),
            calls: Calls::default(),
            fetches: Fetches::default(),
            handover: Handover::default(),
            next_sweep: now,
            effects: Vec::new(),
            local: VecDeque::new(),
        };
        process.voters = process.count_voters(platform);
        process
    }

    /// Sets the latest scheduler that its program knows. Only a simulation runs older programs.
    #[must_use]
    pub fn with_scheduler(mut self, version: Version) -> Self {
        self.node.program = version;
        self
    }

    /// Its host.
    #[must_use]
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// This node's replica of the cluster group's state. Only a voter's counts.
    #[must_use]
    pub fn cluster<'a>(&self, platform: &'a dyn Platform) -> Option<&'a Cluster> {
        platform.cluster().filter(|_| self.votes(platform))
    }

    /// When it needs [`Input::Time`].
    #[must_use]
    pub fn next_deadline(&self) -> Mono {
        let tick = self.node.next_tick();
        if self.node.wants_turn() { Mono(0) } else { self.calls.next_retry().map_or(tick, |retry| retry.min(tick)) }
    }

    /// Handles one input, and all packets that this node then sends to itself.
    pub fn step(&mut self, now: Now, input: Input, platform: &dyn Platform, out: &mut Vec<Output>) {
        let cx = &mut Context { now, platform, out };
        match input {
            Input::Packet(from, packet) => self.on_packet(from, packet, cx),
            Input::Answer(client, number, outcome) => {
                let (to, told) = Message::told(client, number, outcome);
                self.send(to, Packet::Node(told), cx);
            }
            Input::Applied(Group::Cluster) => {
                self.lead(cx);
                self.follow_holders(cx);
            }
            Input::Applied(Group::Data) => self.deliver(cx),
            Input::Applied(Group::Programs) => {}
            Input::Call { request, takes_stale } => self.call(request, takes_stale, cx),
            Input::Cancel(client, number) => self.calls.cancel((client, number)),
            Input::Request(from, request) => self.on_call(from, request, cx),
            Input::Turn => self.node.begin_turn(now.mono, &mut self.effects),
            Input::Time => self.on_time(cx),
        }
        while !self.effects.is_empty() || !self.local.is_empty() {
            for effect in core::mem::take(&mut self.effects) {
                self.on_effect(effect, cx);
            }
            for packet in core::mem::take(&mut self.local) {
                self.on_packet(self.id, packet, cx);
            }
        }
    }

    fn on_time(&mut self, cx: &mut Context) {
        let now = cx.now.mono;
        if now >= self.node.next_tick() {
            self.node.tick(now, &mut self.effects);
            self.lead(cx);
            self.tend_voters(cx);
            self.deliver(cx);
            self.seek_successor(cx);
        }
        self.retry_calls(cx);
        if now >= self.next_sweep {
            self.next_sweep = now + SWEEP_EVERY;
            self.calls.sweep(now);
            self.tell_gateways(cx);
            self.fetch_missing(cx);
        }
    }

    fn lead(&mut self, cx: &Context) {
        self.node.lead(cx.now, cx.platform.cluster().filter(|_| cx.leads(Group::Cluster)), &mut self.effects);
    }

    /// An effect may add data, as a call does. Without room it waits in its mailbox.
    fn deliver(&mut self, cx: &Context) {
        let data = cx.platform.data().filter(|_| cx.leads(Group::Data) && cx.platform.has_room());
        self.node.deliver(cx.now.mono, data, &mut self.effects);
    }

    fn on_effect(&mut self, effect: Effect, cx: &mut Context) {
        match effect {
            Effect::Send(to, Message::Request(effect)) if effect.client == MAILBOX => {
                self.send(to, Packet::Call(effect), cx);
            }
            // The voter that holds the client's connection sends the request again, and gets the reply directly.
            Effect::Send(to, Message::Request(request)) => {
                self.reply((request.client, request.number), Reply::Elsewhere(Some(to)), cx);
            }
            Effect::Send(to, message) => self.send(to, Packet::Node(message), cx),
            Effect::Ask(_, ask) if self.withholds(&ask, cx) => {}
            Effect::Ask(to, ask) if cx.platform.origin(to) != Origin::Home => {
                self.send(self.border.entrance(to, cx.platform), Packet::Ask(ask), cx);
            }
            // A voter knows the leader better than the host's guess does.
            Effect::Ask(guess, ask) => self.send(cx.leader(ask.group).unwrap_or(guess), Packet::Ask(ask), cx),
            Effect::Reply(client, number, reply) => self.reply((client, number), reply, cx),
            Effect::Note(event) => cx.out.push(Output::Note(event)),
        }
    }

    fn send(&mut self, to: NodeId, packet: Packet, cx: &mut Context) {
        if to == self.id { self.local.push_back(packet) } else { cx.out.push(Output::Send(to, packet)) }
    }

    /// Whether a packet to this node can leave.
    fn reaches(&self, node: NodeId, cx: &Context) -> bool {
        node == self.id || cx.platform.is_linked(node)
    }
}

impl Context<'_> {
    fn leader(&self, group: Group) -> Option<NodeId> {
        self.platform.raft(group)?.leader()
    }

    fn leads(&self, group: Group) -> bool {
        self.platform.raft(group).is_some_and(|raft| raft.role() == Role::Leader)
    }

    fn submit(&mut self, from: NodeId, ask: Ask) {
        self.out.push(Output::Submit(ask.group, ask.input(from)));
    }
}
