//! The logic of a sharded node that spans its groups: the shard map, range moves and membership.

use std::collections::BTreeMap;

use quorumscope_core::protocols::raft::Raft;
use quorumscope_core::types::{LogIndex, MonoTime, TimeDelta};
use quorumscope_federation::shard::{CrossShardView, Group, GroupId, MoveId, ShardMap};
use quorumscope_federation::types::{decode, encode};
use quorumscope_node::runtime::groups::Groups;
use quorumscope_node::runtime::{Event, Extension};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::handle::Handle;
use super::{members, wire_id};

/// Interval at which the global group's leader drives membership changes and restarts range moves, and at
/// which each node limits the history that its watchers hold.
const MAINTENANCE_INTERVAL: TimeDelta = TimeDelta::from_millis(50);

pub(super) struct Coordinator {
    handle: Handle,
    /// The global group's applied index and shard map.
    map: watch::Sender<(LogIndex, ShardMap)>,
    /// Signals that a group has applied entries.
    applied: watch::Sender<()>,
    movers: BTreeMap<MoveId, JoinHandle<()>>,
    next_maintenance: MonoTime,
}

impl Coordinator {
    /// Returns the extension for these groups and the handle that the API uses.
    pub(super) fn new(groups: &Groups, shards: u16) -> (Self, Handle) {
        let map = watch::Sender::new((LogIndex::ZERO, ShardMap::new(shards)));
        let applied = watch::Sender::default();
        let handle = Handle::new(groups, shards, map.subscribe(), applied.subscribe());
        let coordinator = Self {
            handle: handle.clone(),
            map,
            applied,
            movers: BTreeMap::new(),
            next_maintenance: MonoTime::default(),
        };
        (coordinator, handle)
    }

    pub(super) fn publish_map(&self, groups: &Groups) {
        let Some(global) = groups.get(wire_id(GroupId::Global)) else { return };
        self.map.send_if_modified(|(applied, map)| {
            if let Some(new_map) = global.machine().and_then(Group::map)
                && new_map != map
            {
                *map = new_map.clone();
            }
            let has_advanced = *applied != global.applied();
            *applied = global.applied();
            has_advanced
        });
    }

    /// Starts a mover task for each pending range move, if this node leads the global group. A mover keeps running
    /// after a loss of leadership, until its move completes or the node stops.
    fn start_movers(&mut self, groups: &Groups) {
        self.movers.retain(|_, mover| !mover.is_finished());
        let Some(global) = groups.get(wire_id(GroupId::Global)) else { return };
        if global.protocol().leader() == Some(groups.node) {
            let (_, map) = &*self.map.borrow();
            for range_move in map.moves() {
                self.movers
                    .entry(range_move.id)
                    .or_insert_with(|| tokio::spawn(self.handle.clone().run_mover(*range_move)));
            }
        }
    }
}

impl Extension<Raft> for Coordinator {
    fn on_turn(&mut self, groups: &mut Groups, events: &mut Vec<Event>) {
        if events.contains(&Event::Applied(wire_id(GroupId::Global))) {
            self.publish_map(groups);
            self.start_movers(groups);
        }
        if events.iter().any(|event| matches!(event, Event::Applied(_))) {
            self.applied.send_replace(());
        }

        for event in events {
            if let Event::Message(_, message) = event
                && let Some(target) = decode(message)
            {
                members::reconcile(groups, &target);
            }
        }

        let now = groups.clock.now().mono;
        if now >= self.next_maintenance {
            self.next_maintenance = now + MAINTENANCE_INTERVAL;
            broadcast_members(groups);
            let stores = groups.iter().filter_map(|replica| replica.machine::<Group>()).map(|group| &group.store);
            CrossShardView(stores.collect()).limit_holds();
            self.start_movers(groups);
        }
    }
}

fn broadcast_members(groups: &mut Groups) {
    let Some((target, recipients)) = members::target_to_broadcast(groups) else { return };
    members::reconcile(groups, &target);
    let local_node = groups.node;
    let message = encode(&target);
    for node in recipients {
        if node != local_node {
            groups.send(node, message.clone());
        }
    }
}
