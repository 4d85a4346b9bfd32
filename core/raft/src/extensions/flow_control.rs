//! Flow control: the number of entries that the leader sends to a follower before it waits (thesis §10.2.2).
//!
//! A leader that does not know where a follower's log matches its own *probes*, with one AppendEntries request at a
//! time. Once the logs match, it *replicates*: it pipelines requests up to a window of entries and bytes. A follower
//! that needs compacted entries receives a *snapshot*, in pipelined chunks.
//!
//! The window of bytes follows the rate at which the follower acknowledges them. A longer queue on a slow link would
//! gain nothing, and after a loss or an election the follower would reject all of it.
//!
//! Without `Config::pipelining`, sending leaves `next_index` where it is, as in Figure 2. A new command then travels
//! together with the unacknowledged entries before it, and a heartbeat repeats them all.

use std::sync::Arc;

use quorumscope_base::edge::Edge;
use quorumscope_base::entry::Entries;
use quorumscope_base::explain;
use quorumscope_base::internal::SendWindow;
use quorumscope_base::quorum::QuorumSystem;
use quorumscope_base::rules::Rules;
use quorumscope_base::snapshot::Snapshot;
use quorumscope_base::types::{LogIndex, MonoTime, NodeId};

use super::observers::Feed;
use super::pending_bytes::PendingBytes;
use crate::state::{Progress, Role};
use crate::{Effects, Event, Limit, Raft};

/// The window of a follower that has acknowledged nothing lately. It takes a second at 1 Mbit/s.
const MIN_WINDOW_BYTES: u32 = 128 << 10;

/// The manner in which the leader sends entries to one follower.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Flow {
    pub(crate) mode: Mode,
    /// Selects which entries the node receives.
    pub(crate) feed: Feed,
    /// The node's subscription, if it is an edge.
    pub(crate) edge: Option<Arc<Edge>>,
    /// The nearby voter that forwards committed entries to this node, if any.
    pub(crate) feeder: Option<NodeId>,
    /// Set from the follower's first reply in a snapshot transfer until it has caught up or is silent.
    pub(crate) retention: Option<Retention>,
    /// Unacknowledged bytes in flight. Only valid in `Mode::Replicate`.
    in_flight: PendingBytes,
    /// The bytes acknowledged in about the last maximum election timeout, as a moving sum.
    recent_bytes: u64,
    /// Without pipelining, the last index of the latest request, so that only a heartbeat repeats that request. Zero
    /// otherwise. Only valid in `Mode::Replicate`.
    sent_through: LogIndex,
    /// Whether `WindowFull` has been emitted. Reset once all entries have been sent to the follower.
    full_reported: bool,
}

/// Finds `node` in a list sorted by node ID. Uses linear search for short lists, where it is faster, and binary search
/// otherwise.
pub(crate) fn position_of(sorted: &[Progress], node: NodeId) -> Option<usize> {
    if sorted.len() <= LINEAR_SEARCH_MAX {
        return sorted.iter().position(|progress| progress.node == node);
    }
    sorted.binary_search_by_key(&node, |progress| progress.node).ok()
}

/// Lists up to this length use linear search.
const LINEAR_SEARCH_MAX: usize = 8;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Searching for the last matching index, with at most one request in flight.
    Probe { sent: bool },
    /// Sending new entries without waiting for replies.
    Replicate,
    /// Sending a snapshot. Log replication is paused.
    Snapshot(Box<OutgoingSnapshot>),
}

/// A snapshot transfer in progress. The transfer keeps its original snapshot, because a slow transfer that restarted
/// for every newer snapshot might never finish.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OutgoingSnapshot {
    pub(crate) snapshot: Arc<Snapshot>,
    /// Positions are byte offsets, and stamps are heartbeat rounds.
    pub(crate) window: SendWindow,
}

/// The leader's promise to retain the log for a follower that is catching up from a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Retention {
    /// The time at which the promise ends, unless the follower acknowledges a chunk or an entry.
    pub(crate) until: MonoTime,
    /// The follower's `matchIndex` when `until` was set.
    pub(crate) matched: LogIndex,
}

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Returns how many entries fit in the next request to a follower, or `None` if no request may be sent.
    #[inline(always)]
    pub(crate) fn free_window(&mut self, position: usize, lacks: bool, out: &mut Effects) -> Option<u32> {
        let Role::Leader(leader) = &mut self.role else { return None };
        if leader.extensions.disk.is_paused {
            return None;
        }
        let progress = leader.progress.get_mut(position)?;
        let config = &*self.config;
        let mut max_entries =
            progress.available_window(config.max_entries_in_flight).min(config.max_entries_per_append);
        let is_full = max_entries == 0;
        if progress.flow.feed != Feed::Log || progress.flow.feeder.is_some() {
            max_entries = progress.committed_window(max_entries, config.max_entries_per_append, self.commit_index);
        }
        if max_entries == 0 {
            if is_full || !lacks {
                note_full(progress, lacks, Limit::Entries(config.max_entries_in_flight), out);
            }
            return None;
        }
        Some(max_entries)
    }

    /// Returns up to `max_entries` from a follower's `next_index` on, and counts them as sent. A probe may have no
    /// entries. Returns `None` if too many bytes are in flight, or if the request would only repeat the previous one.
    #[inline(always)]
    pub(crate) fn fill_window(&mut self, position: usize, max_entries: u32, out: &mut Effects) -> Option<Entries> {
        let Role::Leader(leader) = &mut self.role else { return None };
        let progress = leader.progress.get_mut(position)?;
        let config = &*self.config;
        let lacks = progress.next_index <= self.log.last_index();
        let rate_limit = if config.pipelining { progress.flow.rate_limit_bytes() } else { u32::MAX };
        let window = config.max_bytes_in_flight.min(rate_limit);
        // With two requests in a window, the link stays busy while the first is acknowledged.
        let append = config.max_bytes_per_append.min(rate_limit / 2);
        let (first_bytes, max_bytes) = progress.available_bytes(window, append);
        let (entries, bytes) = self.log.slice(progress.next_index, max_entries, first_bytes, max_bytes);
        if entries.is_empty() && lacks {
            note_full(progress, lacks, Limit::Bytes(window), out);
            return None;
        }
        if config.pipelining || progress.flow.feed != Feed::Log {
            progress.sent(entries.len() as u64, bytes);
        } else if !progress.try_send_unpipelined(entries.len() as u64) {
            explain_wait(progress, out);
            return None;
        }
        Some(entries)
    }

    /// Lets one heartbeat interval pass in the moving sums of acknowledged bytes.
    pub(crate) fn age_windows(&mut self) {
        let Role::Leader(leader) = &mut self.role else { return };
        let (_, max_timeout) = self.config.election_timeout;
        let heartbeats_per_timeout = (max_timeout.0 / self.config.heartbeat.0.max(1)).max(2);
        for progress in &mut leader.progress {
            progress.flow.recent_bytes -= progress.flow.recent_bytes / heartbeats_per_timeout;
        }
    }
}

/// Reports that a follower's window holds back entries, if it `lacks` any.
fn note_full(progress: &mut Progress, lacks: bool, limit: Limit, out: &mut Effects) {
    let follower = progress.node;
    if lacks {
        explain_wait(progress, out);
    }
    if progress.is_newly_full(lacks) {
        out.note(|| Event::WindowFull { follower, limit });
    }
}

/// Reports that flow control holds back entries.
fn explain_wait(progress: &Progress, out: &mut Effects) {
    // The entries wait for a reply. Observers are not reported, because every commit polls them.
    if progress.flow.feed == Feed::Log {
        explain!(out, "replicate.window", false, [progress.node]);
    }
}

impl Flow {
    pub(crate) fn new() -> Self {
        Self {
            mode: Mode::Probe { sent: false },
            feed: Feed::Log,
            edge: None,
            feeder: None,
            retention: None,
            in_flight: PendingBytes::default(),
            recent_bytes: 0,
            sent_through: LogIndex::ZERO,
            full_reported: false,
        }
    }

    /// The bytes that the follower's recent rate allows in flight. The factor lets a full window grow with each round
    /// trip, as in TCP's slow start.
    fn rate_limit_bytes(&self) -> u32 {
        u32::try_from(self.recent_bytes.saturating_mul(2)).unwrap_or(u32::MAX).max(MIN_WINDOW_BYTES)
    }
}

impl Progress {
    pub(crate) fn with(mut self, feed: Feed) -> Self {
        self.flow.feed = feed;
        self
    }

    /// Clears the feeder, which may have left the cluster. The leader replicates directly until it chooses a new one.
    pub(crate) fn without_feeder(mut self) -> Self {
        self.flow.feeder = None;
        self
    }

    /// Whether the node gets plain AppendEntries requests from the leader itself.
    #[inline]
    pub(crate) fn is_direct(&self) -> bool {
        self.flow.feeder.is_none() && self.flow.edge.is_none()
    }

    /// Whether the leader has yet to ask if the logs match before `next_index`.
    #[inline]
    pub(crate) fn needs_probe(&self) -> bool {
        matches!(self.flow.mode, Mode::Probe { sent: false })
    }

    /// Records that no entries are waiting, so that the next full window is reported again.
    #[inline]
    pub(crate) fn note_all_sent(&mut self) {
        self.flow.full_reported = false;
    }

    pub(crate) fn is_receiving_snapshot(&self) -> bool {
        matches!(self.flow.mode, Mode::Snapshot(_))
    }

    /// Returns how many more entries fit in the in-flight window.
    pub(crate) fn available_window(&self, window: u32) -> u32 {
        match self.flow.mode {
            Mode::Probe { sent: true } | Mode::Snapshot(_) => 0,
            Mode::Probe { sent: false } => window,
            Mode::Replicate => {
                let in_flight = self.next_index.0.saturating_sub(self.match_index.0 + 1);
                u32::try_from(u64::from(window).saturating_sub(in_flight)).unwrap_or(u32::MAX)
            }
        }
    }

    /// Returns the byte limits for the next request: for its first entry, and for all entries together. If nothing is
    /// in flight, the first entry is unlimited, because an oversized entry could otherwise never be sent.
    pub(crate) fn available_bytes(&self, window: u32, append: u32) -> (u64, u64) {
        let in_flight = match self.flow.mode {
            Mode::Probe { .. } | Mode::Snapshot(_) => 0,
            Mode::Replicate => self.flow.in_flight.bytes(),
        };
        let left = u64::from(window).saturating_sub(in_flight);
        (if in_flight == 0 { u64::MAX } else { left }, left.min(u64::from(append)))
    }

    /// Records that the leader sent an AppendEntries request of this size.
    pub(crate) fn sent(&mut self, entries: u64, bytes: u64) {
        match &mut self.flow.mode {
            Mode::Probe { sent } => *sent = true,
            Mode::Replicate => {
                self.next_index = LogIndex(self.next_index.0 + entries);
                self.flow.in_flight.add(self.next_index.previous(), bytes);
            }
            Mode::Snapshot(_) => {}
        }
    }

    /// Records a request with this many entries from `next_index` on, and leaves `next_index` unchanged. Returns
    /// `false` if the previous request already had all of them.
    fn try_send_unpipelined(&mut self, entries: u64) -> bool {
        match &mut self.flow.mode {
            Mode::Probe { sent } => *sent = true,
            Mode::Replicate => {
                let last = LogIndex(self.next_index.previous().0 + entries);
                if last <= self.flow.sent_through {
                    return false;
                }
                self.flow.sent_through = last;
            }
            Mode::Snapshot(_) => {}
        }
        true
    }

    /// Treats the unacknowledged requests as lost, so that the entries from `next_index` on may be sent again.
    pub(crate) fn forget_sent(&mut self) {
        self.flow.sent_through = LogIndex::ZERO;
        if let Mode::Probe { sent } = &mut self.flow.mode {
            *sent = false;
        }
    }

    /// The fast path: whether all entries up to `last` were sent while replicating, and the window is not reported
    /// full.
    #[inline]
    pub(crate) fn is_settled(&self, last: LogIndex) -> bool {
        let is_sent = self.next_index > last || self.flow.sent_through >= last;
        is_sent && !self.flow.full_reported && matches!(self.flow.mode, Mode::Replicate)
    }

    /// Returns whether the window has just become full and should be reported. `lacks` is whether any entries remain to
    /// be sent.
    pub(crate) fn is_newly_full(&mut self, lacks: bool) -> bool {
        let full = lacks && matches!(self.flow.mode, Mode::Replicate);
        let news = full && !self.flow.full_reported;
        self.flow.full_reported = lacks && (self.flow.full_reported || full);
        news
    }

    /// Frees the window up to the acknowledged `index`. `base` is the leader's last compacted index; a snapshot
    /// transfer continues if the follower is still behind it.
    #[inline]
    pub(crate) fn open_window(&mut self, index: LogIndex, base: LogIndex) {
        match &self.flow.mode {
            Mode::Replicate => {
                let bytes_before = self.flow.in_flight.bytes();
                self.flow.in_flight.release(index);
                self.flow.recent_bytes += bytes_before - self.flow.in_flight.bytes();
            }
            Mode::Snapshot(_) if self.next_index <= base => {}
            // A delayed reply may match below the probed index. Later entries are unacknowledged, so resend them.
            Mode::Probe { .. } | Mode::Snapshot(_) => {
                self.next_index = self.match_index.next();
                self.flow.in_flight.clear();
                self.flow.sent_through = LogIndex::ZERO;
                self.flow.mode = Mode::Replicate;
            }
        }
    }

    /// Starts probing after a rejection of `prev_log_index == rejected`. Returns `false` if the rejection is outdated.
    pub(crate) fn start_probe(&mut self, rejected: LogIndex) -> bool {
        let late = match self.flow.mode {
            Mode::Probe { .. } => rejected != self.next_index.previous(),
            Mode::Replicate => rejected <= self.match_index || rejected >= self.next_index,
            Mode::Snapshot(_) => true,
        };
        if late {
            return false;
        }
        self.flow.mode = Mode::Probe { sent: false };
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replicating(matched: u64, next: u64) -> Progress {
        let probing = Progress::new(NodeId(2), LogIndex(next));
        Progress { match_index: LogIndex(matched), flow: Flow { mode: Mode::Replicate, ..Flow::new() }, ..probing }
    }

    #[test]
    fn probing_sends_one_append_at_a_time() {
        let mut progress = Progress::new(NodeId(2), LogIndex(5));
        assert_eq!(progress.available_window(10), 10);
        progress.sent(3, 30);
        assert_eq!((progress.available_window(10), progress.next_index), (0, LogIndex(5)));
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
        assert_eq!((progress.next_index, progress.available_window(10)), (LogIndex(5), 10));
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
        assert_eq!(progress.next_index, LogIndex(5));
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
        let sending = OutgoingSnapshot { snapshot, window: SendWindow::starting_at(0) };
        let mut progress = replicating(0, 3);
        progress.flow.mode = Mode::Snapshot(Box::new(sending));
        assert_eq!((progress.available_window(10), progress.back_up(LogIndex(2), LogIndex(1))), (0, false));
        progress.match_to(LogIndex(4), LogIndex(9));
        assert!(matches!(progress.flow.mode, Mode::Snapshot(_)));
        progress.match_to(LogIndex(9), LogIndex(9));
        assert_eq!((progress.flow.mode, progress.next_index), (Mode::Replicate, LogIndex(10)));
    }

    /// Known pitfall: a follower gets stuck in the probe state after message loss.
    #[test]
    fn heartbeat_rejection_recovers_lost_window() {
        let mut progress = replicating(4, 15);
        assert!(progress.back_up(LogIndex(14), LogIndex(5)));
        assert_eq!((progress.next_index, progress.available_window(10)), (LogIndex(5), 10));
    }
}
