//! Tracks which nodes are low on disk space.
//!
//! A node that is low on space notifies its peers. No notice means enough space, so a healthy cluster sends nothing.
//! `reclaim` acts on this knowledge.
//!
//! A node that misreports its disk counts as one faulty node: it cannot make a quorum appear full.

use litemap::LiteMap;

use crate::types::{MonoTime, NodeId, TimeDelta};

/// Interval between notices while disk space is low.
const NOTICE_INTERVAL: TimeDelta = TimeDelta::from_millis(250);

/// A peer's notice expires after this long.
const NOTICE_TTL: TimeDelta = TimeDelta::from_secs(3);

/// How long a leader must be low on space before it transfers leadership. By then a snapshot may have freed space, and
/// peers with similar disks have reported that they are low too.
const TRANSFER_AFTER: TimeDelta = TimeDelta::from_secs(1);

/// One node's view of disk pressure in the cluster. All drivers of a node share it.
#[derive(Clone, Debug)]
pub struct DiskPressure {
    node_id: NodeId,
    /// When this node became low on space. `None` if it has enough.
    full_since: Option<MonoTime>,
    next_notice: MonoTime,
    /// The peers that are low on space, with the time of their last notice.
    last_notices: LiteMap<NodeId, MonoTime>,
    /// The connected peers. Only kept up to date while some node is low on space.
    connected: Vec<NodeId>,
}

impl DiskPressure {
    /// Creates the view of node `node_id`, in which all disks have space.
    #[must_use]
    pub fn new(node_id: NodeId) -> Self {
        Self {
            node_id,
            full_since: None,
            next_notice: MonoTime(0),
            last_notices: LiteMap::new(),
            connected: Vec::new(),
        }
    }

    /// Updates the state of the local disk. Returns the peers to notify now.
    pub fn poll(&mut self, now: MonoTime, has_space: bool, connected: impl FnOnce() -> Vec<NodeId>) -> &[NodeId] {
        self.last_notices.retain(|_, received_at| now - *received_at < NOTICE_TTL);
        let has_changed = self.full_since.is_none() != has_space;
        self.full_since = if has_space { None } else { self.full_since.or(Some(now)) };
        if has_changed || self.is_any_full() {
            self.connected = connected();
        }

        let is_notice_due = !has_space && now >= self.next_notice;
        if has_changed || is_notice_due {
            self.next_notice = now + NOTICE_INTERVAL;
            return &self.connected;
        }
        &[]
    }

    /// Handles a peer's disk space notice.
    pub fn on_notice(&mut self, now: MonoTime, from: NodeId, has_space: bool, connected: Vec<NodeId>) {
        self.connected = connected;
        if has_space {
            self.last_notices.remove(&from);
        } else {
            self.last_notices.insert(from, now);
        }
    }

    /// The peers that are low on space.
    #[must_use]
    pub fn full_peers(&self) -> Vec<NodeId> {
        self.last_notices.keys().copied().collect()
    }

    /// Whether full disks leave fewer than `quorum` usable voters. More data would then consume the
    /// reserve for deletes.
    pub(super) fn lacks_quorum(&self, voters: &[NodeId], quorum: u32) -> bool {
        voters.iter().any(|voter| self.is_full(*voter)) && self.usable_voters(voters).count() < quorum as usize
    }

    /// The voters that could take over leadership. Empty if this node has enough space or no connected voter does.
    pub(super) fn successors(&self, now: MonoTime, voters: &[NodeId]) -> Vec<NodeId> {
        if self.full_since.is_none_or(|since| now - since < TRANSFER_AFTER) {
            return Vec::new();
        }
        self.usable_voters(voters).collect()
    }

    /// A group's leader preference order: `usual_zones` without the full nodes, followed by the successors from
    /// `successors`.
    pub(super) fn leader_zones(
        &self,
        now: MonoTime,
        usual_zones: &[Vec<NodeId>],
        voters: &[NodeId],
    ) -> Vec<Vec<NodeId>> {
        let successors = self.successors(now, voters);
        let may_lead = |node: &NodeId| if *node == self.node_id { successors.is_empty() } else { !self.is_full(*node) };
        let mut zones: Vec<Vec<NodeId>> = Vec::new();
        for zone in usual_zones {
            zones.push(zone.iter().copied().filter(may_lead).collect());
        }

        let is_listed = |node: &NodeId| usual_zones.iter().any(|zone| zone.contains(node));
        zones.push(successors.iter().copied().filter(|successor| !is_listed(successor)).collect());
        zones.retain(|zone| !zone.is_empty());
        zones
    }

    fn usable_voters(&self, voters: &[NodeId]) -> impl Iterator<Item = NodeId> {
        let is_reachable = |node: &NodeId| *node == self.node_id || self.connected.contains(node);
        voters.iter().copied().filter(move |voter| is_reachable(voter) && !self.is_full(*voter))
    }

    /// Whether `node`, which may be this node, is known to be low on space.
    #[must_use]
    pub fn is_full(&self, node: NodeId) -> bool {
        if node == self.node_id { self.full_since.is_some() } else { self.last_notices.contains_key(&node) }
    }

    fn is_any_full(&self) -> bool {
        self.full_since.is_some() || !self.last_notices.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VOTERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
    const HAS_SPACE: bool = true;
    const FULL: bool = false;

    fn at_ms(ms: u64) -> MonoTime {
        MonoTime(ms * 1_000)
    }

    fn peers() -> Vec<NodeId> {
        VOTERS[1..].to_vec()
    }

    #[test]
    fn notices_repeat_until_disk_space_recovers() {
        let mut pressure = DiskPressure::new(VOTERS[0]);
        // Each poll has its time in milliseconds, the state of the disk, and the number of peers to notify.
        let polls = [
            (0, HAS_SPACE, 0),
            (100, FULL, 2),
            (200, FULL, 0),
            (400, FULL, 2),
            (500, HAS_SPACE, 2),
            (900, HAS_SPACE, 0),
        ];
        for (ms, has_space, notified) in polls {
            assert_eq!(pressure.poll(at_ms(ms), has_space, peers).len(), notified, "at {ms} ms");
        }
    }

    #[test]
    fn full_leader_transfers_only_to_peer_with_space() {
        let mut pressure = DiskPressure::new(VOTERS[0]);
        pressure.poll(at_ms(0), FULL, peers);
        assert_eq!(pressure.successors(at_ms(900), &VOTERS), []);
        pressure.on_notice(at_ms(900), VOTERS[1], FULL, peers());
        assert_eq!(pressure.successors(at_ms(1_000), &VOTERS), [VOTERS[2]]);
        assert_eq!(pressure.leader_zones(at_ms(1_000), &[vec![VOTERS[0]]], &VOTERS), [[VOTERS[2]]]);
        pressure.on_notice(at_ms(1_000), VOTERS[2], FULL, peers());
        assert_eq!(pressure.successors(at_ms(2_000), &VOTERS), []);
        assert_eq!(pressure.leader_zones(at_ms(2_000), &[vec![VOTERS[0]]], &VOTERS), [[VOTERS[0]]]);
    }

    #[test]
    fn preferred_leader_is_skipped_while_full() {
        let mut pressure = DiskPressure::new(VOTERS[0]);
        let usual_zones = [vec![VOTERS[1]]];
        pressure.on_notice(at_ms(0), VOTERS[1], FULL, peers());
        assert!(pressure.leader_zones(at_ms(0), &usual_zones, &VOTERS).is_empty());
        pressure.poll(at_ms(3_000), HAS_SPACE, peers);
        assert_eq!(pressure.leader_zones(at_ms(3_000), &usual_zones, &VOTERS), usual_zones);
    }

    #[test]
    fn quorum_counts_only_connected_voters_with_space() {
        let mut pressure = DiskPressure::new(VOTERS[0]);
        assert!(!pressure.lacks_quorum(&VOTERS, 2));
        pressure.on_notice(at_ms(0), VOTERS[1], FULL, peers());
        assert!(!pressure.lacks_quorum(&VOTERS, 2));
        pressure.poll(at_ms(100), HAS_SPACE, || vec![VOTERS[1]]);
        assert!(pressure.lacks_quorum(&VOTERS, 2));
    }
}
