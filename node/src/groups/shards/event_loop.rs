//! The event loop of a sharded node.
//!
//! Each command goes to the leader of its group, over the peer links if that is another node. The local replica serves
//! reads. The loop sends each command once; `handle` decides whether to retry.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorumscope_core::entry::Proposal;
use quorumscope_core::protocol::{Input, Outcome, ReadRequest};
use quorumscope_core::types::{ClientId, LogIndex, MonoTime, NodeId, RequestNumber, TimeDelta};
use quorumscope_federation::shard::members::{MemberChange, MemberChangeError};
use quorumscope_federation::shard::{Group, GroupId, MoveId, ShardMap};
use quorumscope_federation::types::decode;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;

use super::handle::{GroupStatus, Handle};
use super::keys::{LocalRead, Shared};
use super::members::{self, ChangeProgress, TargetMembers};
use super::{groups_of, number};
use crate::groups::backup::StateCopy;
use crate::groups::{self, Event, Groups};
use crate::os::clock::Clock;

/// Capacity of the event loop's request queue. Callers wait while it is full.
const CONTROL_QUEUE: usize = 4_096;

/// Interval between checks for requests that will never get a response.
const SWEEP_INTERVAL: TimeDelta = TimeDelta::from_millis(50);

/// The kind of a request to a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum RequestKind {
    Read,
    Command,
    /// A command that adds data. The leader rejects it if it or too many peers are low on disk space.
    Set,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum GroupResponse {
    Outcome(Outcome),
    DiskFull,
}

#[derive(Debug)]
pub(super) enum Control {
    Request(GroupId, RequestKind, Bytes, oneshot::Sender<GroupResponse>),
    Status(oneshot::Sender<Vec<GroupStatus>>),
    LocalRead(LocalRead),
    Copy(GroupId, oneshot::Sender<Option<StateCopy<Group>>>),
    Members(MemberChange, oneshot::Sender<Result<ChangeProgress, MemberChangeError>>),
}

#[derive(Debug, Serialize, Deserialize)]
enum Packet {
    Request(groups::GroupId, RequestNumber, RequestKind, Bytes),
    Response(RequestNumber, GroupResponse),
    Members(TargetMembers),
}

struct PendingCall {
    group: groups::GroupId,
    leader: NodeId,
    caller: oneshot::Sender<GroupResponse>,
}

pub(super) struct EventLoop {
    node: NodeId,
    shards: u16,
    groups: Groups<Group>,
    handle: Handle,
    /// The global group's applied index and shard map.
    map: watch::Sender<(LogIndex, ShardMap)>,
    /// The last request number. Starts at a random value, so that responses to a previous process match no request.
    last_request: RequestNumber,
    /// Pending requests. Those whose caller has given up are removed by the next sweep.
    pending: BTreeMap<RequestNumber, PendingCall>,
    movers: BTreeMap<MoveId, JoinHandle<()>>,
}

impl EventLoop {
    /// Returns a handle and the event loop's future, which resolves to the reason that it stopped.
    pub(super) fn start(
        node: NodeId,
        shards: u16,
        groups: Groups<Group>,
        shared: Shared,
        seed: u64,
    ) -> (Handle, impl Future<Output = String>) {
        let (control, controls) = mpsc::channel(CONTROL_QUEUE);
        let (map, seen) = watch::channel((LogIndex::ZERO, ShardMap::new(shards)));
        let (handle, last_request) = (Handle { control, map: seen, shared: shared.into() }, RequestNumber(seed >> 12));
        let (waiting, movers) = (BTreeMap::new(), BTreeMap::new());
        let event_loop =
            Self { node, shards, groups, handle: handle.clone(), map, last_request, pending: waiting, movers };
        (handle, event_loop.run(controls))
    }

    async fn run(mut self, mut controls: mpsc::Receiver<Control>) -> String {
        let (clock, mut sweep, mut events) = (Clock::since_epoch(0), MonoTime(0), Vec::new());
        loop {
            tokio::select! {
                () = self.groups.wait(None) => {}
                Some(control) = controls.recv() => self.on_control(control),
            }
            for control in std::iter::from_fn(|| controls.try_recv().ok()).take(CONTROL_QUEUE) {
                self.on_control(control);
            }
            self.groups.turn(&mut events);
            if events.contains(&Event::Applied(number(GroupId::Global))) {
                self.publish_map();
                self.start_movers();
            }
            if events.iter().any(|event| matches!(event, Event::Applied(_))) {
                self.handle.shared.applied.send_replace(());
            }
            for event in events.drain(..) {
                match event {
                    Event::Message(from, bytes) => self.on_packet(from, &bytes),
                    Event::Response(_, client, number, outcome) => {
                        self.respond(NodeId(client.0 as u32), number, GroupResponse::Outcome(outcome));
                    }
                    Event::Fatal(group, fact) => return format!("group {}: {fact}", group.0),
                    Event::Operator(..) | Event::Applied(_) => {}
                }
            }
            if clock.now().mono >= sweep {
                sweep = clock.now().mono + SWEEP_INTERVAL;
                self.sweep();
                self.handle.shared.follow_format(&self.groups);
                self.broadcast_members();
                self.start_movers();
            }
        }
    }

    fn leader(&self, group: groups::GroupId) -> Option<NodeId> {
        self.groups.get(group)?.raft().leader()
    }

    fn on_control(&mut self, control: Control) {
        let (group, kind, bytes, caller) = match control {
            Control::Request(group, kind, bytes, caller) => (number(group), kind, bytes, caller),
            Control::Status(caller) => return drop(caller.send(self.status())),
            Control::LocalRead(LocalRead(read)) => return read(&self.groups),
            Control::Copy(id, caller) => {
                return drop(caller.send(self.groups.get(number(id)).and_then(|it| it.copy())));
            }
            Control::Members(change, caller) => return drop(caller.send(members::change(&mut self.groups, &change))),
        };
        self.last_request.0 += 1;
        let (number, rejection) = (self.last_request, GroupResponse::Outcome(Outcome::NotLeader { leader: None }));
        let Some(leader) = self.leader(group) else { return drop(caller.send(rejection)) };
        self.pending.insert(number, PendingCall { group, leader, caller });
        if leader == self.node || kind == RequestKind::Read {
            self.submit(self.node, group, number, kind, bytes);
        } else if !self.groups.send(leader, &Packet::Request(group, number, kind, bytes)) {
            self.respond(self.node, number, rejection);
        }
    }

    fn on_packet(&mut self, from: NodeId, bytes: &[u8]) {
        match decode(bytes) {
            Some(Packet::Request(group, number, kind, bytes)) => self.submit(from, group, number, kind, bytes),
            Some(Packet::Response(number, response)) => self.respond(self.node, number, response),
            Some(Packet::Members(wanted)) => members::reconcile(&mut self.groups, &wanted),
            None => {}
        }
    }

    /// Uses the requesting node's ID as the Raft client ID, so that the response can be routed back.
    fn submit(&mut self, from: NodeId, group: groups::GroupId, number: RequestNumber, kind: RequestKind, bytes: Bytes) {
        let client = ClientId(from.0.into());
        let input = match kind {
            RequestKind::Set if !self.groups.admits(group, bytes.len()) => {
                return self.respond(from, number, GroupResponse::DiskFull);
            }
            RequestKind::Set | RequestKind::Command => Input::Propose(vec![Proposal::new(client, number, bytes)]),
            RequestKind::Read => Input::Read(vec![ReadRequest::linearizable(client, number, bytes)]),
        };
        self.groups.submit(group, input);
    }

    fn respond(&mut self, node: NodeId, number: RequestNumber, response: GroupResponse) {
        if node != self.node {
            self.groups.send(node, &Packet::Response(number, response));
        } else if let Some(waiting) = self.pending.remove(&number) {
            // The caller may have given up.
            drop(waiting.caller.send(response));
        }
    }

    /// Fails requests to a former leader with an unknown outcome, since it may be dead. Also drops abandoned requests.
    fn sweep(&mut self) {
        let mut waiting = std::mem::take(&mut self.pending);
        let is_lost = |it: &PendingCall| it.caller.is_closed() || self.leader(it.group) != Some(it.leader);
        for (_, lost) in waiting.extract_if(.., |_, it| is_lost(it)) {
            drop(lost.caller.send(GroupResponse::Outcome(Outcome::Unknown)));
        }
        self.pending = waiting;
    }

    fn broadcast_members(&mut self) {
        let Some((wanted, nodes)) = members::target(&self.groups) else { return };
        members::reconcile(&mut self.groups, &wanted);
        let packet = Packet::Members(wanted);
        for node in nodes.into_iter().filter(|node| *node != self.node) {
            self.groups.send(node, &packet);
        }
    }

    fn publish_map(&self) {
        let Some(global) = self.groups.get(number(GroupId::Global)) else { return };
        self.map.send_modify(|(applied, map)| {
            *applied = global.applied();
            if let Some(new) = global.machine().map().filter(|new| *new != map) {
                *map = new.clone();
            }
        });
    }

    /// Starts a mover task for each pending range move, if this node leads the global group. A mover keeps running
    /// after a loss of leadership, until its move completes or the loop ends.
    fn start_movers(&mut self) {
        self.movers.retain(|_, mover| !mover.is_finished());
        if self.leader(number(GroupId::Global)) == Some(self.node) {
            for order in self.map.borrow().1.moves() {
                self.movers.entry(order.id).or_insert_with(|| tokio::spawn(self.handle.clone().drive(*order)));
            }
        }
    }

    fn status(&self) -> Vec<GroupStatus> {
        let of = |id: GroupId| {
            let usage = self.groups.get(number(id))?.machine().usage();
            Some(GroupStatus { id, usage, reading: self.groups.read(number(id), id.to_string())? })
        };
        groups_of(self.node, self.shards).filter_map(of).collect()
    }
}
