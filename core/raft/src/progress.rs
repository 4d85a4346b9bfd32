//! The leader's view of each follower's progress.
//!
//! A leader that does not know where a follower's log matches its own *probes*, with one AppendEntries request at a
//! time. Once the logs match, it *replicates*: it pipelines requests up to a window of entries and bytes. A follower
//! that needs compacted entries receives a *snapshot*, in pipelined chunks.

use std::sync::Arc;

use quorumscope_base::edge::Edge;
use quorumscope_base::internal::SendWindow;
use quorumscope_base::snapshot::Snapshot;
use quorumscope_base::types::{LogIndex, MonoTime, NodeId};

use super::observers::Feed;
use super::pending_bytes::PendingBytes;

/// The leader's replication state for one follower (Figure 2, `nextIndex` and `matchIndex`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Progress {
    pub(super) node: NodeId,
    /// Next index to send.
    pub(super) next: LogIndex,
    /// Highest index known to be durable on the follower.
    pub(super) matched: LogIndex,
    pub(super) mode: Mode,
    /// Selects which entries the node receives.
    pub(super) feed: Feed,
    /// The node's subscription, if it is an edge.
    pub(super) edge: Option<Arc<Edge>>,
    /// The nearby voter that forwards committed entries to this node, if any.
    pub(super) feeder: Option<NodeId>,
    /// Set from the follower's first reply in a snapshot transfer until it has caught up or is silent.
    pub(super) retention: Option<Retention>,
    /// Unacknowledged bytes in flight. Only valid in `Mode::Replicate`.
    in_flight: PendingBytes,
    /// Whether `WindowFull` has been emitted. Reset once all entries have been sent to the follower.
    full_reported: bool,
}

/// Finds `node` in a list sorted by node ID. Uses linear search for short lists, where it is faster, and binary search
/// otherwise.
pub(super) fn position_of(sorted: &[Progress], node: NodeId) -> Option<usize> {
    if sorted.len() <= LINEAR_SEARCH_MAX {
        return sorted.iter().position(|progress| progress.node == node);
    }
    sorted.binary_search_by_key(&node, |progress| progress.node).ok()
}

/// Lists up to this length use linear search.
const LINEAR_SEARCH_MAX: usize = 8;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    /// Searching for the last matching index, with at most one request in flight.
    Probe { sent: bool },
    /// Pipelining entries without waiting for replies.
    Replicate,
    /// Sending a snapshot. Log replication is paused.
    Snapshot(Box<OutgoingSnapshot>),
}

/// A snapshot transfer in progress. The transfer keeps its original snapshot, because a slow transfer that restarted
/// for every newer snapshot might never finish.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct OutgoingSnapshot {
    pub(super) snapshot: Arc<Snapshot>,
    /// Positions are byte offsets, and stamps are heartbeat rounds.
    pub(super) window: SendWindow,
}

/// The leader's promise to retain the log for a follower that is catching up from a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Retention {
    /// The time at which the promise ends, unless the follower acknowledges a chunk or an entry.
    pub(super) until: MonoTime,
    /// The follower's `matchIndex` when `until` was set.
    pub(super) matched: LogIndex,
}

impl Progress {
    pub(super) fn new(node: NodeId, next: LogIndex) -> Self {
        let (mode, in_flight) = (Mode::Probe { sent: false }, PendingBytes::default());
        Self {
            node,
            next,
            matched: LogIndex::ZERO,
            mode,
            feed: Feed::Log,
            edge: None,
            feeder: None,
            retention: None,
            in_flight,
            full_reported: false,
        }
    }

    pub(super) fn with(self, feed: Feed) -> Self {
        Self { feed, ..self }
    }

    /// Clears the feeder, which may have left the cluster. The leader replicates directly until it chooses a new one.
    pub(super) fn without_feeder(self) -> Self {
        Self { feeder: None, ..self }
    }

    /// Returns how many more entries fit in the in-flight window.
    pub(super) fn available_window(&self, window: u32) -> u32 {
        match self.mode {
            Mode::Probe { sent: true } | Mode::Snapshot(_) => 0,
            Mode::Probe { sent: false } => window,
            Mode::Replicate => {
                let in_flight = self.next.0.saturating_sub(self.matched.0 + 1);
                u32::try_from(u64::from(window).saturating_sub(in_flight)).unwrap_or(u32::MAX)
            }
        }
    }

    /// Returns the byte limits for the next request: for its first entry, and for all entries together. If nothing is
    /// in flight, the first entry is unlimited, because an oversized entry could otherwise never be sent.
    pub(super) fn available_bytes(&self, window: u32, append: u32) -> (u64, u64) {
        let in_flight = match self.mode {
            Mode::Probe { .. } | Mode::Snapshot(_) => 0,
            Mode::Replicate => self.in_flight.bytes(),
        };
        let left = u64::from(window).saturating_sub(in_flight);
        (if in_flight == 0 { u64::MAX } else { left }, left.min(u64::from(append)))
    }

    /// Records that the leader sent an AppendEntries request of this size.
    pub(super) fn sent(&mut self, entries: u64, bytes: u64) {
        match &mut self.mode {
            Mode::Probe { sent } => *sent = true,
            Mode::Replicate => {
                self.next = LogIndex(self.next.0 + entries);
                self.in_flight.add(self.next.previous(), bytes);
            }
            Mode::Snapshot(_) => {}
        }
    }

    /// The fast path: whether all entries up to `last` were sent while replicating, and the window is not reported
    /// full.
    #[inline]
    pub(super) fn is_settled(&self, last: LogIndex) -> bool {
        self.next > last && !self.full_reported && matches!(self.mode, Mode::Replicate)
    }

    /// Returns whether the window has just become full and should be reported. `lacks` is whether any entries remain to
    /// be sent.
    pub(super) fn is_newly_full(&mut self, lacks: bool) -> bool {
        let full = lacks && matches!(self.mode, Mode::Replicate);
        let news = full && !self.full_reported;
        self.full_reported = lacks && (self.full_reported || full);
        news
    }

    /// Records that the follower's log matches up to `index`, and returns whether `matched` advanced. `base` is the
    /// leader's last compacted index; a snapshot transfer continues if the follower is still behind it.
    pub(super) fn match_to(&mut self, index: LogIndex, base: LogIndex) -> bool {
        let news = index > self.matched;
        self.matched = self.matched.max(index);
        self.next = self.next.max(index.next());
        match &self.mode {
            Mode::Replicate => self.in_flight.release(index),
            Mode::Snapshot(_) if self.next <= base => {}
            // A delayed reply may match below the probed index. Later entries are unacknowledged, so resend them.
            Mode::Probe { .. } | Mode::Snapshot(_) => {
                self.next = self.matched.next();
                self.in_flight.clear();
                self.mode = Mode::Replicate;
            }
        }
        news
    }

    /// Handles a rejection of `prev_log_index == rejected` by probing from `next`. Returns `false` if the rejection is
    /// stale.
    pub(super) fn back_up(&mut self, rejected: LogIndex, next: LogIndex) -> bool {
        let late = match self.mode {
            Mode::Probe { .. } => rejected != self.next.previous(),
            Mode::Replicate => rejected <= self.matched || rejected >= self.next,
            Mode::Snapshot(_) => true,
        };
        if late {
            return false;
        }
        self.next = next.min(rejected).max(self.matched.next());
        self.mode = Mode::Probe { sent: false };
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replicating(matched: u64, next: u64) -> Progress {
        let probing = Progress::new(NodeId(2), LogIndex(next));
        Progress { matched: LogIndex(matched), mode: Mode::Replicate, ..probing }
    }

    #[test]
    fn probing_sends_one_append_at_a_time() {
        let mut progress = Progress::new(NodeId(2), LogIndex(5));
        assert_eq!(progress.available_window(10), 10);
        progress.sent(3, 30);
        assert_eq!((progress.available_window(10), progress.next), (0, LogIndex(5)));
    }

    #[test]
    fn position_of_finds_only_members_at_any_size() {
        for count in [0, 1, 3, 8, 9, 100] {
            let list: Vec<_> = (1..=count).map(|node| Progress::new(NodeId(2 * node), LogIndex(1))).collect();
            for (position, progress) in list.iter().enumerate() {
                assert_eq!(position_of(&list, progress.node), Some(position));
            }
            assert_eq!((position_of(&list, NodeId(1)), position_of(&list, NodeId(2 * count + 1))), (None, None));
        }
    }

    #[test]
    fn window_counts_entries_in_flight() {
        assert_eq!(replicating(4, 8).available_window(10), 7);
        assert_eq!(replicating(4, 15).available_window(10), 0);
    }

    #[test]
    fn window_counts_bytes_in_flight() {
        let mut progress = replicating(4, 5);
        assert_eq!(progress.available_bytes(100, 60), (u64::MAX, 60), "the first entry may exceed the window");
        progress.sent(2, 70);
        assert_eq!(progress.available_bytes(100, 60), (30, 30));
        progress.sent(1, 30);
        assert_eq!(progress.available_bytes(100, 60), (0, 0));
        progress.match_to(LogIndex(6), LogIndex(0));
        assert_eq!(progress.available_bytes(100, 60), (70, 60));
    }

    /// Bytes that were in flight before a rejection no longer count against the window.
    #[test]
    fn probe_resets_window() {
        let mut progress = replicating(4, 5);
        progress.sent(3, 100);
        assert!(progress.back_up(LogIndex(7), LogIndex(5)));
        assert_eq!(progress.available_bytes(100, 60), (u64::MAX, 60));
        progress.sent(1, 10);
        progress.match_to(LogIndex(5), LogIndex(0));
        assert_eq!(progress.available_bytes(100, 60), (u64::MAX, 60));
    }

    /// Otherwise the leader would skip entries that it never sent, until the follower rejected a heartbeat.
    #[test]
    fn late_match_during_probe_resets_next_index() {
        let mut progress = replicating(2, 9);
        assert!(progress.back_up(LogIndex(8), LogIndex(7)));
        progress.match_to(LogIndex(4), LogIndex(0));
        assert_eq!((progress.next, progress.available_window(10)), (LogIndex(5), 10));
    }

    #[test]
    fn full_window_is_reported_once_until_caught_up() {
        let mut progress = replicating(4, 15);
        assert!(progress.is_newly_full(true) && !progress.is_newly_full(true));
        assert!(!progress.is_newly_full(false));
        assert!(progress.is_newly_full(true));
        assert!(!Progress::new(NodeId(2), LogIndex(5)).is_newly_full(true), "a probe waits for its response");
    }

    #[test]
    fn stale_rejection_does_not_decrease_next_index() {
        let mut progress = replicating(7, 9);
        assert!(!progress.back_up(LogIndex(6), LogIndex(3)));
        assert_eq!(progress, replicating(7, 9));
    }

    #[test]
    fn next_index_stays_above_match_index() {
        let mut progress = replicating(4, 9);
        assert!(progress.back_up(LogIndex(8), LogIndex(1)));
        assert_eq!(progress.next, LogIndex(5));
    }

    #[test]
    fn snapshot_mode_ends_only_on_match_at_base() {
        let meta = quorumscope_base::snapshot::SnapshotMeta {
            index: LogIndex(9),
            term: quorumscope_base::types::Term(1),
            log_time: quorumscope_base::types::WallTime(0),
            membership: quorumscope_base::membership::Membership::default(),
            digest: quorumscope_base::types::Digest(0),
            subscription: None,
        };
        let snapshot = Arc::new(Snapshot { meta, data: Default::default() });
        let sending = OutgoingSnapshot { snapshot, window: SendWindow::at(0) };
        let mut progress = Progress { mode: Mode::Snapshot(Box::new(sending)), ..replicating(0, 3) };
        assert_eq!((progress.available_window(10), progress.back_up(LogIndex(2), LogIndex(1))), (0, false));
        progress.match_to(LogIndex(4), LogIndex(9));
        assert!(matches!(progress.mode, Mode::Snapshot(_)));
        progress.match_to(LogIndex(9), LogIndex(9));
        assert_eq!((progress.mode, progress.next), (Mode::Replicate, LogIndex(10)));
    }

    /// Known pitfall: a follower gets stuck in the probe state after message loss.
    #[test]
    fn heartbeat_rejection_recovers_lost_window() {
        let mut progress = replicating(4, 15);
        assert!(progress.back_up(LogIndex(14), LogIndex(5)));
        assert_eq!((progress.next, progress.available_window(10)), (LogIndex(5), 10));
    }
}
