//! Handles low disk space on a multi-group node.
//!
//! The groups share a disk, so the node sends its peers one notice for all of them. Each group takes snapshots to
//! compact its log. Leadership moves through Raft's preferred-leader mechanism, which waits until the leader is idle
//! and a peer has caught up.

use quorumscope_core::executor::Machine;
use quorumscope_core::protocol::Input;
use quorumscope_core::quorum;
use quorumscope_core::types::{MonoTime, NodeId, TimeDelta};

use super::{FOR_ROOM, GroupId, Groups, send};
use crate::node::relief::connected;
use crate::node::room::RELIEF_EVERY;

/// Interval between disk space checks.
const LOOK_EVERY: TimeDelta = TimeDelta::from_millis(100);

impl<M: Machine + Clone + Send + 'static> Groups<M> {
    /// Whether a group may accept a command that adds `bytes`. This node and a quorum must have enough disk space.
    #[must_use]
    pub fn admits(&self, id: GroupId, bytes: usize) -> bool {
        self.groups.get(&id).is_none_or(|group| {
            let voters = &group.raft().membership().voters;
            !self.rooms.lacks_quorum(voters, quorum::majority(voters.len() as u32)) && group.disk().admit(bytes)
        })
    }

    pub(super) fn on_room(&mut self, from: NodeId, notice: &[u8]) {
        if let Ok(has_room) = postcard::from_bytes(notice) {
            self.rooms.on_notice(self.clock.now().mono, from, has_room, connected(Some(&self.peers)));
        }
    }

    /// Notifies peers of the disk's state and, if space is low, transfers leadership and compacts the logs.
    pub(super) fn tend_disk(&mut self, now: MonoTime) {
        if now < self.next_look {
            return;
        }
        self.next_look = now + LOOK_EVERY;
        let has_room = self.groups.values().all(|group| group.disk().has_room());
        for peer in self.rooms.look(now, has_room, || connected(Some(&self.peers))) {
            send(&self.peers, *peer, &(FOR_ROOM, has_room));
        }
        for group in self.groups.values_mut() {
            let zones = self.rooms.leader_zones(now, &group.usual_zones, &group.raft().membership().voters);
            group.executor.act(|raft, _| raft.prefer_leaders(zones));
            if group.is_snapshotting() {
                group.next_relief = now + RELIEF_EVERY;
            } else if now >= group.next_relief && group.disk().is_tight() && !group.disk().is_stalled() {
                group.next_relief = now + RELIEF_EVERY;
                group.submit(Input::TakeSnapshot);
            }
        }
    }
}
