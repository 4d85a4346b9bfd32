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
use super::{members, number};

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
        let (map, applied) = (watch::Sender::new((LogIndex::ZERO, ShardMap::new(shards))), watch::Sender::default());
        let handle = Handle::new(groups, shards, map.subscribe(), applied.subscribe());
        let (movers, next_maintenance) = Default::default();
        (Self { handle: handle.clone(), map, applied, movers, next_maintenance }, handle)
    }

    pub(super) fn publish_map(&self, groups: &Groups) {
        let Some(global) = groups.get(number(GroupId::Global)) else { return };
        self.map.send_if_modified(|(applied, map)| {
            if let Some(new) = global.machine().and_then(Group::map).filter(|new| *new != map) {
                *map = new.clone();
            }
            std::mem::replace(applied, global.applied()) != *applied
        });
    }

    /// Starts a mover task for each pending range move, if this node leads the global group. A mover keeps running
    /// after a loss of leadership, until its move completes or the node stops.
    fn start_movers(&mut self, groups: &Groups) {
        self.movers.retain(|_, mover| !mover.is_finished());
        if groups.get(number(GroupId::Global)).is_some_and(|global| global.protocol().leader() == Some(groups.node)) {
            for order in self.map.borrow().1.moves() {
                self.movers.entry(order.id).or_insert_with(|| tokio::spawn(self.handle.clone().drive(*order)));
            }
        }
    }
}

impl Extension<Raft> for Coordinator {
    fn on_turn(&mut self, groups: &mut Groups, events: &mut Vec<Event>) {
        if events.contains(&Event::Applied(number(GroupId::Global))) {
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
    let Some((target, nodes)) = members::target(groups) else { return };
    members::reconcile(groups, &target);
    let (own, message) = (groups.node, encode(&target));
    nodes.into_iter().filter(|node| *node != own).for_each(|node| groups.send(node, message.clone()));
}
