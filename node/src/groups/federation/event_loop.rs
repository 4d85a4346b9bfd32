//! The event loop of a federation's node.
//!
//! One turn passes packets to the groups and to the host, and carries out what follows. The API reaches the loop through
//! a [`Handle`]. The state machines believe the node number in a command, so `may_ask` compares it with the link's.
//!
//! A node with a slow disk answers no probe and renews no lease, so its agents move away.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::entry::Proposal;
use quorumscope_core::protocol::{Input, Outcome, ReadRequest, Role};
use quorumscope_core::types::{ClientId, LogIndex, Mono, NodeId, RequestNumber, Span};
use quorumscope_federation::cluster::{Cluster, Command, Decision};
use quorumscope_federation::data::{self, DataGroup, MAILBOX, Operation};
use quorumscope_federation::detector::Probe;
use quorumscope_federation::join::{Departure, Roster};
use quorumscope_federation::node::{Ask, Effect, Event, Group, Message, Node, Reply, Request};
use quorumscope_federation::types::{AgentId, Seq, decode};
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};

use super::calls::Calls;
use super::programs::Installed;
use super::regions::Border;
use super::{CLUSTER, DATA, Replica};
use crate::groups::{self, GroupId, Groups};
use crate::os::clock::Clock;
use crate::storage::writer::SLOW_DISK;

/// Requests of the API that wait for the loop. Further callers wait for room.
const CONTROL_QUEUE: usize = 4_096;

/// The loop looks for missing programs and abandoned requests this often.
const SWEEP_EVERY: Span = Span::from_millis(200);

/// What nodes send each other beside Raft's messages. New variants go last.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Packet {
    Node(Message),
    Ask(Ask),
    /// A voter passes a client's request or an effect to the host.
    Call(Request),
    Reply(ClientId, RequestNumber, Reply),
    /// A host asks for the program of this name.
    Fetch(String),
    Program(Bytes),
    /// The sender leads its region's cluster group.
    Leads,
    /// A region's voter passes this gateway's call to the host.
    Relayed(NodeId, Request),
}

type Control = Box<dyn FnOnce(&mut EventLoop) + Send>;

/// The API's end of the loop.
#[derive(Clone)]
pub(crate) struct Handle(mpsc::Sender<Control>);

/// A node between its start and its end.
pub(crate) struct EventLoop {
    pub(super) id: NodeId,
    /// The nodes whose word counts as a voter's.
    pub(super) voters: Vec<NodeId>,
    pub(crate) clock: Clock,
    pub(crate) node: Node,
    pub(super) groups: Groups<Replica>,
    pub(super) installed: Arc<Installed>,
    /// Each missing program, with the time and the number of the last try.
    pub(super) fetching: BTreeMap<String, (Mono, usize)>,
    pub(super) calls: Calls,
    pub(super) border: Border,
    /// The API's open commands and reads, and the number of the last.
    asked: (BTreeMap<RequestNumber, oneshot::Sender<Outcome>>, u64),
    /// Packets from this node to itself.
    local: VecDeque<Packet>,
    pub(super) effects: Vec<Effect>,
    next_sweep: Mono,
    /// Why the process must end.
    failure: Option<String>,
}

impl Handle {
    /// Runs `work` in the loop. `None` means that the loop has ended.
    pub(crate) async fn with<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut EventLoop) -> T + Send + 'static,
    ) -> Option<T> {
        let (done, result) = oneshot::channel();
        self.0.send(Box::new(move |event_loop| drop(done.send(work(event_loop))))).await.ok()?;
        result.await.ok()
    }
}

impl EventLoop {
    /// Returns the loop, which ends with the reason why the node stopped.
    pub(super) fn start(
        id: NodeId,
        voters: Vec<NodeId>,
        clock: Clock,
        node: Node,
        groups: Groups<Replica>,
        installed: Arc<Installed>,
        border: Border,
    ) -> (Handle, impl Future<Output = String>) {
        let (control, controls) = mpsc::channel(CONTROL_QUEUE);
        let (fetching, calls, asked, local, effects, next_sweep, failure) = Default::default();
        let mut event_loop = Self {
            id,
            voters,
            clock,
            node,
            groups,
            installed,
            fetching,
            calls,
            border,
            asked,
            local,
            effects,
            next_sweep,
            failure,
        };
        event_loop.groups.admit_only(event_loop.voters.clone());
        event_loop.review_voters();
        (Handle(control), event_loop.run(controls))
    }

    /// This node's replica of the cluster group's state. Only a voter's counts.
    pub(crate) fn cluster(&self) -> Option<&Cluster> {
        let Replica::Cluster(group, _) = self.groups.get(CLUSTER)?.machine() else { return None };
        self.votes().then(|| group.state())
    }

    /// The latest decisions about an agent that this replica has applied itself.
    pub(crate) fn reasons(&self, agent: AgentId) -> Option<&VecDeque<(LogIndex, Decision)>> {
        let Replica::Cluster(_, reasons) = self.groups.get(CLUSTER)?.machine() else { return None };
        reasons.0.get(&agent)
    }

    /// The last record of an agent that this node's replica has.
    pub(crate) fn last_record(&self, agent: AgentId) -> Seq {
        self.data().map_or(Seq(0), |data| data.seq(agent))
    }

    /// This node's replica of the data group's state.
    pub(crate) fn data(&self) -> Option<&DataGroup> {
        let Replica::Data(group) = self.groups.get(DATA)?.machine() else { return None };
        Some(group)
    }

    pub(crate) fn leader(&self, group: GroupId) -> Option<NodeId> {
        self.groups.get(group)?.raft().leader()
    }

    pub(crate) fn disks(&self) -> Vec<crate::storage::disk::Disk> {
        self.groups.iter().map(|(_, group)| group.disk().clone()).collect()
    }

    /// Proposes an operator's command to a group. Without a command it makes an empty linearizable read.
    pub(crate) fn ask(&mut self, group: GroupId, command: Option<Bytes>) -> oneshot::Receiver<Outcome> {
        self.asked.1 += 1;
        let (client, number, (answer, outcome)) = (ClientId::OPERATOR, RequestNumber(self.asked.1), oneshot::channel());
        let input = match command {
            Some(command) => Input::Propose(vec![Proposal::new(client, number, command)]),
            None => Input::Read(vec![ReadRequest::linearizable(client, number, Bytes::new())]),
        };
        if self.groups.submit(group, input) {
            self.asked.0.insert(number, answer);
        }
        outcome
    }

    /// Returns `false` if the packet is lost already.
    pub(super) fn send(&mut self, to: NodeId, packet: Packet) -> bool {
        if to != self.id {
            return self.groups.send(to, &packet);
        }
        self.local.push_back(packet);
        true
    }

    async fn run(mut self, mut controls: mpsc::Receiver<Control>) -> String {
        let mut events = Vec::new();
        loop {
            let deadline = self.calls.next_retry().map_or(self.node.next_tick(), |at| at.min(self.node.next_tick()));
            let deadline = if self.node.wants_turn() { Mono(0) } else { deadline };
            tokio::select! {
                () = self.groups.wait(Some(deadline)) => {}
                Some(control) = controls.recv() => control(&mut self),
            }
            std::iter::from_fn(|| controls.try_recv().ok()).take(CONTROL_QUEUE).for_each(|control| control(&mut self));
            self.carry_out();
            self.groups.turn(&mut events);
            self.node.begin_turn(self.clock.now().mono, &mut self.effects);
            events.drain(..).for_each(|event| self.on_event(event));
            self.on_time();
            self.carry_out();
            if let Some(failure) = self.failure.take() {
                return failure;
            }
        }
    }

    fn on_event(&mut self, event: groups::Event) {
        match event {
            groups::Event::Message(from, bytes) => decode(&bytes).into_iter().for_each(|it| self.on_packet(from, it)),
            groups::Event::Answer(_, ClientId::OPERATOR, number, outcome) => {
                // The client may have gone.
                drop(self.asked.0.remove(&number).map(|answer| answer.send(outcome)));
            }
            groups::Event::Answer(_, client, number, outcome) => {
                let (to, told) = Message::told(client, number, outcome);
                self.send(to, Packet::Node(told));
            }
            groups::Event::Applied(CLUSTER) => {
                self.lead();
                self.follow_holders();
            }
            groups::Event::Applied(DATA) => self.deliver(),
            groups::Event::Applied(_) | groups::Event::Operator(..) => {}
            groups::Event::Broken(_, fact) => self.failure = Some(fact),
        }
    }

    fn on_time(&mut self) {
        let now = self.clock.now().mono;
        if now >= self.node.next_tick() {
            self.node.tick(now, &mut self.effects);
            self.lead();
            self.tend_voters(now);
            self.deliver();
        }
        self.retry_calls(now);
        if now >= self.next_sweep {
            self.next_sweep = now + SWEEP_EVERY;
            self.asked.0.retain(|_, answer| !answer.is_closed());
            self.calls.sweep(now);
            self.tell_gateways();
            let programs: BTreeSet<_> = self.node.copies().filter_map(|agent| self.node.program_of(agent)).collect();
            let programs: Vec<_> = programs.into_iter().map(str::to_owned).collect();
            programs.iter().for_each(|program| self.fetch(program));
        }
    }

    fn lead(&mut self) {
        if let Some(group) = self.groups.get(CLUSTER)
            && let Replica::Cluster(cluster, _) = group.machine()
        {
            let leads = group.raft().role() == Role::Leader;
            self.node.lead(self.clock.now(), leads.then(|| cluster.state()), &mut self.effects);
        }
    }

    fn deliver(&mut self) {
        if let Some(group) = self.groups.get(DATA)
            && let Replica::Data(data) = group.machine()
        {
            let leads = group.raft().role() == Role::Leader;
            self.node.deliver(self.clock.now().mono, leads.then_some(data), &mut self.effects);
        }
    }

    pub(super) fn on_packet(&mut self, from: NodeId, packet: Packet) {
        if self.is_abroad(from) {
            return self.on_packet_from_abroad(from, packet);
        }
        let (votes, roster) = (self.voters.contains(&from), self.cluster().map(|cluster| &cluster.roster));
        // A node without a vote knows no roster. It believes each certified node's probes, which decide nothing.
        let trusted = roster.is_none_or(|roster| is_trusted(roster, from));
        match packet {
            Packet::Node(Message::Probe(Probe::Ping { .. })) if self.groups.disk_wait() >= SLOW_DISK => {}
            Packet::Node(Message::Request(_)) => {}
            Packet::Node(Message::Voters(voters)) => self.on_announcement(from, voters),
            Packet::Node(message) => {
                if if matches!(message, Message::Told { .. } | Message::Hint) { votes } else { trusted } {
                    self.node.receive(self.clock.now().mono, from, message, &mut self.effects);
                }
            }
            Packet::Ask(ask) if may_ask(from, votes, trusted, &ask) => {
                self.groups.submit(group_of(&ask), ask.input(from));
            }
            Packet::Call(request) if votes && trusted => self.on_call(from, request),
            Packet::Relayed(gateway, request) if votes && trusted => self.on_call(gateway, request),
            Packet::Leads | Packet::Relayed(..) => {}
            Packet::Reply(client, number, reply) if trusted => self.on_reply(from, (client, number), reply),
            Packet::Fetch(name) if trusted && self.votes() => self.on_fetch(from, &name),
            Packet::Program(program) if votes => self.install(program),
            Packet::Ask(_) | Packet::Call(_) | Packet::Reply(..) | Packet::Fetch(_) | Packet::Program(_) => {}
        }
    }

    /// Carries out the host's effects and the packets to this node, until none is left.
    fn carry_out(&mut self) {
        while !self.effects.is_empty() || !self.local.is_empty() {
            std::mem::take(&mut self.effects).into_iter().for_each(|effect| self.on_effect(effect));
            std::mem::take(&mut self.local).into_iter().for_each(|packet| self.on_packet(self.id, packet));
        }
    }

    fn on_effect(&mut self, effect: Effect) {
        match effect {
            Effect::Send(to, Message::Request(effect)) if effect.client == MAILBOX => {
                self.send(to, Packet::Call(effect));
            }
            // The voter that holds the client's connection sends the request again, and gets the reply directly.
            Effect::Send(to, Message::Request(request)) => {
                self.reply((request.client, request.number), Reply::Elsewhere(Some(to)));
            }
            Effect::Send(to, message) => drop(self.send(to, Packet::Node(message))),
            Effect::Ask(_, ask) if ask.group == Group::Cluster && self.groups.disk_wait() >= SLOW_DISK => {}
            Effect::Ask(to, ask) if self.is_abroad(to) => drop(self.send(self.entrance(to), Packet::Ask(ask))),
            // A voter knows the leader better than the host's guess does.
            Effect::Ask(guess, ask) => drop(self.send(self.leader(group_of(&ask)).unwrap_or(guess), Packet::Ask(ask))),
            Effect::Reply(client, number, reply) => self.reply((client, number), reply),
            Effect::Note(Event::Refused(refusal)) => self.failure = Some(refusal.to_string()),
            // A host may start thousands of agents at once.
            Effect::Note(event @ Event::Serving(..)) => tracing::debug!("{event}"),
            Effect::Note(event) => tracing::info!("{event}"),
        }
    }
}

pub(super) fn group_of(ask: &Ask) -> GroupId {
    match ask.group {
        Group::Cluster => CLUSTER,
        Group::Data => DATA,
    }
}

fn is_trusted(roster: &Roster, node: NodeId) -> bool {
    roster.members().get(&node).is_some_and(|it| !it.quarantined && it.departure != Some(Departure::Left))
}

/// Whether a peer may ask this. A node speaks only for itself, and an operator's commands come only through the API.
///
/// A node that is not trusted may still ask about itself, so that it learns why the cluster refuses it.
fn may_ask(from: NodeId, votes: bool, trusted: bool, ask: &Ask) -> bool {
    match (ask.group, ask.read) {
        (Group::Cluster, true) => decode(&ask.bytes) == Some(from) || votes && ask.bytes.is_empty(),
        (Group::Cluster, false) => decode(&ask.bytes).is_some_and(|command| match command {
            Command::Up(node, _)
            | Command::Refute(node, _)
            | Command::Report(node, ..)
            | Command::Resign(node, _)
            | Command::Knows(node, _)
            | Command::Done(node, _) => node == from,
            Command::Suspect(_) | Command::Confirm(..) => votes,
            Command::Aligned(node, ..) => votes && node == from,
            Command::Join(_)
            | Command::Promote(_)
            | Command::Demote(_)
            | Command::Spawn(_)
            | Command::Migrate { .. }
            | Command::Abort(..)
            | Command::Quarantine(_)
            | Command::Mirror(_)
            | Command::End(_)
            | Command::Upgrade(..)
            | Command::Leave(_) => false,
        }),
        (Group::Data, true) => trusted,
        (Group::Data, false) => {
            let allowed = |command: data::Command| match command.operation {
                Operation::Acquire(_) | Operation::Resume(..) | Operation::Append(_) | Operation::Checkpoint { .. } => {
                    true
                }
                Operation::Drop | Operation::Ban(_) => votes,
                Operation::Acknowledge(..) => false,
            };
            trusted && decode(&ask.bytes).is_some_and(allowed)
        }
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::types::Incarnation;
    use quorumscope_federation::types::{Epoch, encode};

    use super::*;

    #[test]
    fn a_peer_speaks_only_for_itself_and_within_its_role() {
        let (own, other) = (NodeId(4), NodeId(5));
        // Whether a voter, a member without a vote, and a stranger may ask it.
        let allowed = |group, read, bytes| {
            let ask = Ask { group, start: Incarnation(1), number: RequestNumber(1), read, bytes };
            [(true, true), (false, true), (false, false)].map(|(votes, trusted)| may_ask(own, votes, trusted, &ask))
        };
        let command = |command: Command| allowed(Group::Cluster, false, encode(&command));
        assert_eq!(command(Command::Up(own, Default::default())), [true; 3]);
        assert_eq!(command(Command::Up(other, Default::default())), [false; 3]);
        assert_eq!(command(Command::Confirm(other, LogIndex(1))), [true, false, false]);
        assert_eq!(command(Command::Quarantine(other)), [false; 3]);
        assert_eq!(command(Command::Promote(own)), [false; 3]);
        assert_eq!(command(Command::Aligned(own, LogIndex(1), 0)), [true, false, false]);
        assert_eq!(allowed(Group::Cluster, true, encode(&other)), [false; 3]);
        assert_eq!(allowed(Group::Data, true, Bytes::new()), [true, true, false]);
        let data = |operation| {
            allowed(Group::Data, false, encode(&data::Command { agent: AgentId(1), epoch: Epoch(1), operation }))
        };
        assert_eq!(data(Operation::Acquire(String::new())), [true, true, false]);
        assert_eq!(data(Operation::Acknowledge(String::new(), RequestNumber(1))), [false; 3]);
        assert_eq!(data(Operation::Drop), [true, false, false]);
    }
}
