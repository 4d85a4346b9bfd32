//! One process of a federation, without I/O.
//!
//! A [`Process`] connects the network, the replicas of the three groups, and the agent host (an [`AgentHost`]). Both
//! the native node and the simulation run it. The caller repeats three steps:
//!
//! 1. Pass an [`Input`] and the time to [`Process::step`], which reads local state through a [`Platform`].
//! 2. Execute each [`Output`].
//! 3. Run the replicas, passing them only the Raft messages that [`Process::admits`].
//!
//! The caller must authenticate the sender of each packet. The process handles everything else:
//!
//! - `trust` authorizes packets, and `voters` tracks which nodes are treated as voters.
//! - `border` filters the traffic between a region and the global level.
//! - `calls` routes client requests to the agent's host, and the replies back.
//! - `programs` distributes programs to the hosts.
//! - `disk` handles a slow disk.

mod border;
mod calls;
mod disk;
mod interface;
mod programs;
#[cfg(test)]
mod tests;
mod trust;
mod voters;

use std::collections::VecDeque;

use quorumscope_core::protocol::Role;
use quorumscope_core::types::{Incarnation, MonoTime, NodeId, Now, TimeDelta};

pub use border::Level;
pub use disk::SLOW_DISK;
pub use interface::{CallResult, Input, Origin, Output, Packet, Platform};
pub use programs::{MAX_STORED_BYTES, Programs, program_name};

use crate::cluster::ClusterState;
use crate::data::MAILBOX;
use crate::node::{AgentHost, Config, Effect, Group, GroupRequest, Message, Reply};
use crate::rules::Rules;
use crate::types::Version;
use border::Border;
use calls::Calls;
use disk::LeaderTransfer;
use programs::Fetches;

/// The interval for fetching missing programs and removing stale calls.
const SWEEP_INTERVAL: TimeDelta = TimeDelta::from_millis(200);

/// A running node, from startup to shutdown.
#[derive(Debug)]
pub struct Process {
    id: NodeId,
    rules: Rules,
    host: AgentHost,
    /// The initial voters of the cluster group.
    initial_cluster_voters: Vec<NodeId>,
    /// The initial voters of the other groups.
    initial_data_voters: Vec<NodeId>,
    /// The nodes that are trusted as voters, sorted.
    voters: Vec<NodeId>,
    border: Border,
    calls: Calls,
    fetches: Fetches,
    transfer: LeaderTransfer,
    next_sweep: MonoTime,
    /// The host's pending effects and the loopback packets. Both are empty between steps.
    effects: Vec<Effect>,
    loopback_packets: VecDeque<Packet>,
}

/// The arguments of one step.
struct Context<'a> {
    now: Now,
    platform: &'a dyn Platform,
    out: &'a mut Vec<Output>,
}

impl Process {
    /// Starts a process. The replicas must already be running. `start` must be higher than on any previous start of
    /// this node, and `disk` must change whenever the disk is formatted.
    #[must_use]
    pub fn start(
        config: Config,
        level: Level,
        (start, disk): (Incarnation, u32),
        now: MonoTime,
        platform: &dyn Platform,
    ) -> Self {
        let id = config.id;
        let rules = config.rules;
        let initial_cluster_voters = config.cluster_voters.clone();
        let initial_data_voters = config.data_voters.clone();
        let host = AgentHost::start(config, start, now).with_disk_id(disk);

        let mut process = Self {
            id,
            rules,
            host: level.configure_host(host),
            initial_cluster_voters,
            initial_data_voters,
            voters: Vec::new(),
            border: Border::new(level),
            calls: Calls::default(),
            fetches: Fetches::default(),
            transfer: LeaderTransfer::default(),
            next_sweep: now,
            effects: Vec::new(),
            loopback_packets: VecDeque::new(),
        };
        process.voters = process.trusted_voters(platform);
        process
    }

    /// Sets the latest scheduler version that this node supports. Used to simulate older builds.
    #[must_use]
    pub fn with_scheduler_version(mut self, version: Version) -> Self {
        self.host.supported_version = version;
        self
    }

    /// Returns the agent host.
    #[must_use]
    pub fn agent_host(&self) -> &AgentHost {
        &self.host
    }

    /// Returns the local replica of the cluster state, or `None` if this node is not a voter.
    #[must_use]
    pub fn cluster<'a>(&self, platform: &'a dyn Platform) -> Option<&'a ClusterState> {
        if self.is_voter(platform) { platform.cluster() } else { None }
    }

    /// Returns when the process next needs [`Input::Time`].
    #[must_use]
    pub fn next_deadline(&self) -> MonoTime {
        if self.host.wants_turn() {
            // A deadline in the past makes the caller step the process immediately.
            return MonoTime(0);
        }
        let next_tick = self.host.next_tick();
        match self.calls.next_retry() {
            Some(next_retry) => next_retry.min(next_tick),
            None => next_tick,
        }
    }

    /// Handles one input, and all packets that this node then sends to itself.
    pub fn step(&mut self, now: Now, input: Input, platform: &dyn Platform, out: &mut Vec<Output>) {
        let cx = &mut Context { now, platform, out };
        match input {
            Input::Packet(from, packet) => self.on_packet(from, packet, cx),
            Input::Response(client, number, outcome) => {
                let (to, response) = Message::response(client, number, outcome);
                self.send(to, Packet::Node(response), cx);
            }
            Input::Applied(Group::Cluster) => {
                self.run_leader_duties(cx);
                self.reroute_moved_calls(cx);
            }
            Input::Applied(Group::Data) => self.deliver_messages(cx),
            Input::Applied(Group::Programs) => {}
            Input::Call { request, accepts_stale } => self.start_call(request, accepts_stale, cx),
            Input::Cancel(client, number) => self.calls.cancel((client, number)),
            Input::Request(from, request) => self.on_call(from, request, cx),
            Input::Turn => self.host.begin_turn(now.mono, &mut self.effects),
            Input::Time => self.on_time(cx),
        }

        // An effect may send a loopback packet, and a packet may cause further effects.
        while !self.effects.is_empty() || !self.loopback_packets.is_empty() {
            for effect in core::mem::take(&mut self.effects) {
                self.on_effect(effect, cx);
            }
            for packet in core::mem::take(&mut self.loopback_packets) {
                self.on_packet(self.id, packet, cx);
            }
        }
    }

    fn on_time(&mut self, cx: &mut Context) {
        let now = cx.now.mono;
        if now >= self.host.next_tick() {
            self.host.tick(now, &mut self.effects);
            self.run_leader_duties(cx);
            self.maintain_voters(cx);
            self.deliver_messages(cx);
            self.probe_successors(cx);
        }

        self.retry_calls(cx);

        if now >= self.next_sweep {
            self.next_sweep = now + SWEEP_INTERVAL;
            self.calls.remove_stale_callers(now);
            self.notify_gateways(cx);
            self.fetch_missing_programs(cx);
        }
    }

    fn run_leader_duties(&mut self, cx: &Context) {
        let cluster = if cx.is_leader_of(Group::Cluster) { cx.platform.cluster() } else { None };
        self.host.run_leader_duties(cx.now, cluster, &mut self.effects);
    }

    /// Delivers mailbox messages. They may add data, so they stay queued while disk space is low.
    fn deliver_messages(&mut self, cx: &Context) {
        let may_deliver = cx.is_leader_of(Group::Data) && cx.platform.has_free_space();
        let data = if may_deliver { cx.platform.data() } else { None };
        self.host.deliver_messages(cx.now.mono, data, &mut self.effects);
    }

    fn on_effect(&mut self, effect: Effect, cx: &mut Context) {
        match effect {
            Effect::Send(to, Message::Request(request)) if request.client == MAILBOX => {
                self.send(to, Packet::Call(request), cx);
            }
            // Redirect instead of forwarding, so that the client's voter resends and gets the reply directly.
            Effect::Send(to, Message::Request(request)) => {
                self.reply((request.client, request.number), Reply::Elsewhere(Some(to)), cx);
            }
            Effect::Send(to, message) => self.send(to, Packet::Node(message), cx),
            Effect::Submit(_, request) if self.must_drop_request(&request, cx) => {}
            Effect::Submit(to, request) if cx.platform.origin(to) != Origin::Home => {
                let next_hop = self.border.next_hop(to, cx.platform);
                self.send(next_hop, Packet::GroupRequest(request), cx);
            }
            // Prefer the leader known to the local replica over the host's guess.
            Effect::Submit(leader_hint, request) => {
                let leader = cx.leader(request.group).unwrap_or(leader_hint);
                self.send(leader, Packet::GroupRequest(request), cx);
            }
            Effect::Reply(client, number, reply) => self.reply((client, number), reply, cx),
            Effect::Note(event) => cx.out.push(Output::Note(event)),
        }
    }

    fn send(&mut self, to: NodeId, packet: Packet, cx: &mut Context) {
        if to == self.id { self.loopback_packets.push_back(packet) } else { cx.out.push(Output::Send(to, packet)) }
    }

    /// Returns whether `node` is this node or a connected peer.
    fn is_reachable(&self, node: NodeId, cx: &Context) -> bool {
        node == self.id || cx.platform.is_linked(node)
    }
}

impl Context<'_> {
    fn leader(&self, group: Group) -> Option<NodeId> {
        self.platform.raft(group)?.leader()
    }

    fn is_leader_of(&self, group: Group) -> bool {
        self.platform.raft(group).is_some_and(|raft| raft.role() == Role::Leader)
    }

    fn submit(&mut self, from: NodeId, request: GroupRequest) {
        self.out.push(Output::Submit(request.group, request.input(from)));
    }
}
