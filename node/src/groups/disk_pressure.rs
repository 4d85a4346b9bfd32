//! Handles low disk space on a multi-group node.
//!
//! The groups share a disk, so the node sends its peers one notice for all of them. Each group takes snapshots to
//! compact its log. Leadership moves through Raft's preferred-leader mechanism, which waits until the leader is idle
//! and a peer has caught up.

use quorumscope_core::executor::LogApplier;
use quorumscope_core::protocol::Input;
use quorumscope_core::quorum;
use quorumscope_core::types::{MonoTime, NodeId, TimeDelta};

use super::{FOR_DISK_NOTICE, GroupId, Groups, send};
use crate::node::disk_pressure::RECLAIM_INTERVAL;
use crate::node::reclaim::connected;

/// Interval between disk space checks.
const DISK_CHECK_INTERVAL: TimeDelta = TimeDelta::from_millis(100);

impl<M: LogApplier + Clone + Send + 'static> Groups<M> {
    /// Whether a group may accept a command that adds `bytes`. This node and a quorum must have enough disk space.
    #[must_use]
    pub fn admits(&self, id: GroupId, bytes: usize) -> bool {
        self.groups.get(&id).is_none_or(|group| {
            let voters = &group.raft().membership().voters;
            !self.pressure.lacks_quorum(voters, quorum::majority(voters.len() as u32)) && group.disk().admit(bytes)
        })
    }

    pub(super) fn on_disk_notice(&mut self, from: NodeId, notice: &[u8]) {
        if let Ok(has_space) = postcard::from_bytes(notice) {
            self.pressure.on_notice(self.clock.now().mono, from, has_space, connected(Some(&self.peers)));
        }
    }

    /// Notifies peers of the disk's state and, if space is low, transfers leadership and compacts the logs.
    pub(super) fn check_disk_space(&mut self, now: MonoTime) {
        if now < self.next_disk_check {
            return;
        }
        self.next_disk_check = now + DISK_CHECK_INTERVAL;
        let has_space = self.groups.values().all(|group| group.disk().has_free_space());
        for peer in self.pressure.poll(now, has_space, || connected(Some(&self.peers))) {
            send(&self.peers, *peer, &(FOR_DISK_NOTICE, has_space));
        }
        for group in self.groups.values_mut() {
            let zones = self.pressure.leader_zones(now, &group.default_zones, &group.raft().membership().voters);
            group.executor.act(|raft, _| raft.prefer_leaders(zones));
            if group.is_snapshotting() {
                group.next_reclaim = now + RECLAIM_INTERVAL;
            } else if now >= group.next_reclaim && group.disk().is_tight() && !group.disk().is_stalled() {
                group.next_reclaim = now + RECLAIM_INTERVAL;
                group.submit(Input::TakeSnapshot);
            }
        }
    }
}
