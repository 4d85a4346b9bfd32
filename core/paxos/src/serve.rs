//! Serving values and snapshots to peers that are catching up.
//!
//! Each Fetch acknowledges what the peer has, and the responses are pipelined within a window. A transfer at byte 0
//! takes the newest snapshot, and keeps it while it makes progress. The node retains the log after that snapshot
//! until the peer has caught up (`paxos.catch-up-retains-log`). `Log::compaction_point` states the bound.
//!
//! `catch_up` has the fetching side.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_base::internal::{SendWindow, catch_up_deadline};
use quorumscope_base::protocol::BACKLOG_BYTES;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::snapshot::Snapshot;
use quorumscope_base::types::{LogIndex, MonoTime, NodeId};

use super::catch_up::{INSTALLING_OFFSET, TransferPosition};
use super::{Body, Effects, Paxos};

/// Maximum number of values in one message, regardless of their size.
const MAX_VALUES_PER_MESSAGE: u32 = 1_024;

/// Maximum number of peers to track. The peer whose last Fetch is the oldest loses its window and its retained log.
const MAX_FETCHERS: usize = 256;

/// For this many election timeouts, a transfer keeps its snapshot even at byte 0. The first chunk may be in flight that
/// long, and a distant peer could otherwise never acknowledge the current snapshot.
const FIRST_CHUNK_TIMEOUTS: u64 = 4;

/// A peer that is fetching from this node.
#[derive(Clone, Debug)]
pub(super) struct Fetcher {
    node: NodeId,
    /// The time at which the peer is forgotten, unless it fetches again.
    expires_at: MonoTime,
    /// The end of the peer's chosen prefix.
    chosen: LogIndex,
    /// The snapshot that the peer is fetching, or `None` if it is fetching values.
    snapshot: Option<Arc<Snapshot>>,
    /// The time at which `snapshot` was selected.
    started_at: MonoTime,
    /// Positions are byte offsets in `snapshot`, or else instances. Stamps are monotonic times.
    window: SendWindow,
    /// The bytes sent since the window was last empty.
    sent_bytes: u64,
    /// The stamp in the peer's latest Fetch, or 0.
    polled_stamp: u64,
    /// Whether the peer has needed a snapshot. Only then is the log retained for it.
    retains_log: bool,
}

impl Fetcher {
    /// The instance after which the peer needs the log.
    fn catch_up_position(&self) -> LogIndex {
        match &self.snapshot {
            Some(snapshot) => snapshot.meta.index.max(self.chosen),
            None => self.chosen,
        }
    }
}

impl<R: Rules> Paxos<R> {
    /// Responds to a peer that has the values up to `peer_chosen`, and a snapshot up to `peer_position`. `stamp`
    /// is that of the poll which has caused the request, or 0.
    pub(super) fn on_fetch(
        &mut self,
        from: NodeId,
        peer_chosen: LogIndex,
        peer_position: TransferPosition,
        stamp: u64,
        out: &mut Effects,
    ) {
        if peer_chosen >= self.last_chosen() {
            return;
        }

        let expires_at = catch_up_deadline(self.now.mono, self.settings.max_election_timeout());
        let mut fetcher = match self.fetchers.iter().position(|fetcher| fetcher.node == from) {
            Some(position) => {
                Fetcher { expires_at, chosen: peer_chosen, polled_stamp: stamp, ..self.fetchers.remove(position) }
            }
            None => Fetcher {
                node: from,
                expires_at,
                chosen: peer_chosen,
                snapshot: None,
                started_at: self.now.mono,
                window: SendWindow::starting_at(peer_chosen.0),
                sent_bytes: 0,
                polled_stamp: stamp,
                retains_log: false,
            },
        };

        if self.catch_up.exporter().is_some() && peer_position.offset == INSTALLING_OFFSET {
            fetcher.retains_log = true;
        } else if peer_chosen >= self.log.base().index {
            self.send_values(&mut fetcher, out);
        } else if let Some(newest_snapshot) = self.snapshot_for(&mut fetcher) {
            self.send_chunks(&mut fetcher, newest_snapshot, peer_position, out);
        }

        if self.fetchers.len() == MAX_FETCHERS {
            self.fetchers.remove(0);
        }
        self.fetchers.push(fetcher);
    }

    /// Returns the newest snapshot that can be sent, or `None` while a state on disk is being exported. Until then the
    /// fetcher holds a marker, which retains the log.
    fn snapshot_for(&self, fetcher: &mut Fetcher) -> Option<Arc<Snapshot>> {
        let stored_snapshot = self.catch_up.snapshot.clone()?;
        let Some(exporter) = self.catch_up.exporter() else { return Some(stored_snapshot) };

        let base_index = self.log.base().index;
        fetcher.snapshot.take_if(|current_snapshot| current_snapshot.meta.index < base_index);
        let current_snapshot = fetcher.snapshot.get_or_insert(stored_snapshot);
        if !current_snapshot.data.is_empty() {
            return Some(Arc::clone(current_snapshot));
        }

        fetcher.retains_log = !exporter.has_failed();
        let export = exporter.export(base_index)?;
        fetcher.snapshot = None;
        Some(export)
    }

    /// Advances or rewinds a fetcher's window, and returns whether it was rewound.
    ///
    /// A peer repeats its Fetch if it makes no progress for a heartbeat interval. A single small message is then resent
    /// at once, and several only after a timeout. More bytes may just be queued on a slow link, and copies would only
    /// lengthen that queue. So they count as lost only if a poll that followed them has arrived.
    fn update_window(&mut self, fetcher: &mut Fetcher, position: u64, out: &mut Effects) -> bool {
        let now_us = self.now.mono.0;
        let window = &mut fetcher.window;
        let is_bulk = fetcher.sent_bytes > BACKLOG_BYTES;
        let has_advanced = position > window.acknowledged();
        // Unacknowledged messages that were sent before this time count as lost.
        let lost_before_us = if is_bulk {
            fetcher.polled_stamp
        } else if has_advanced {
            0
        } else if position == window.acknowledged() && window.in_flight() == 1 {
            u64::MAX
        } else {
            now_us.saturating_sub(self.settings.min_election_timeout().0)
        };
        let is_rewound = window.on_ack(self.now.mono, position, now_us, lost_before_us);

        if window.in_flight() == 0 {
            fetcher.sent_bytes = 0;
        } else if is_bulk && !has_advanced && fetcher.polled_stamp == 0 {
            self.send(fetcher.node, self.hard.promised, Body::FetchPoll(Some(now_us)), None, out);
        }
        is_rewound
    }

    /// The time until which the acknowledgement of a message that is sent now grows the window.
    fn ack_due(&self) -> MonoTime {
        self.now.mono + self.settings.min_election_timeout()
    }

    /// Sends as many chosen values as the fetcher's window allows.
    fn send_values(&mut self, fetcher: &mut Fetcher, out: &mut Effects) {
        if fetcher.snapshot.take().is_some() {
            fetcher.window = SendWindow::starting_at(fetcher.chosen.0);
        }
        self.update_window(fetcher, fetcher.chosen.0, out);
        while let Some(position) = fetcher.window.next_start(self.settings.chunks_in_flight) {
            let max_bytes = u64::from(self.settings.chunk_bytes);
            let (values, bytes) =
                self.log.slice(LogIndex(position).next(), MAX_VALUES_PER_MESSAGE, u64::MAX, max_bytes);
            if values.is_empty() {
                return;
            }
            fetcher.sent_bytes += bytes;
            fetcher.window.on_sent(position + values.len() as u64, self.now.mono.0, self.ack_due());
            self.send(fetcher.node, self.hard.promised, Body::Values(values), None, out);
        }
    }

    /// Returns the snapshot to send, and positions the fetcher's window in it. The current transfer continues unless it
    /// is obsolete or stuck at byte 0.
    fn select_snapshot(
        &mut self,
        fetcher: &mut Fetcher,
        newest_snapshot: Arc<Snapshot>,
        peer_position: TransferPosition,
        out: &mut Effects,
    ) -> Arc<Snapshot> {
        if let Some(current_snapshot) = fetcher.snapshot.take()
            && current_snapshot.meta.index > fetcher.chosen
        {
            let offset = peer_position.offset_in(&current_snapshot);
            let is_rewound = self.update_window(fetcher, offset, out);
            let timeout_us = self.settings.max_election_timeout().0.saturating_mul(FIRST_CHUNK_TIMEOUTS);
            let elapsed = self.now.mono - fetcher.started_at;
            let is_stuck = offset == 0 && is_rewound && elapsed.0 >= timeout_us;
            if !is_stuck {
                return current_snapshot;
            }
        }
        fetcher.window = SendWindow::starting_at(peer_position.offset_in(&newest_snapshot));
        fetcher.started_at = self.now.mono;
        newest_snapshot
    }

    /// Sends as many snapshot chunks as the fetcher's window allows.
    fn send_chunks(
        &mut self,
        fetcher: &mut Fetcher,
        newest_snapshot: Arc<Snapshot>,
        peer_position: TransferPosition,
        out: &mut Effects,
    ) {
        let snapshot = self.select_snapshot(fetcher, newest_snapshot, peer_position, out);
        let total = snapshot.data.len() as u64;
        let checksum = snapshot.data.checksum();
        let chunk_body =
            |offset, data| Body::Chunk { meta: Box::new(snapshot.meta.clone()), total, checksum, offset, data };

        // A snapshot that a crash loses may be taken again with other bytes, which the peer would append to these.
        // A checksum tells them apart, so then the chunks need not wait for this node's disk, which may hang.
        let pending_write = self.catch_up.snapshot_write.filter(|write_id| !self.persist.is_durable(*write_id));
        let snapshot_write = if checksum.is_some() { None } else { pending_write };
        // If a chunk is not available yet, the next Fetch triggers a retry.
        while let Some(offset) = fetcher.window.next_start(self.settings.chunks_in_flight)
            && let Some(data) = snapshot.data.try_read_chunk(offset, self.settings.chunk_bytes)
            && !data.is_empty()
        {
            fetcher.sent_bytes += data.len() as u64;
            fetcher.window.on_sent(offset + data.len() as u64, self.now.mono.0, self.ack_due());
            self.send(fetcher.node, self.hard.promised, chunk_body(offset, data), snapshot_write, out);
        }

        if fetcher.window.acknowledged() == total {
            // The peer is still writing its file. An empty chunk makes it check again.
            self.send(fetcher.node, self.hard.promised, chunk_body(total, Bytes::new()), None, out);
        }

        fetcher.snapshot = Some(snapshot);
        fetcher.retains_log = true;
    }

    /// Records a peer's chosen prefix, and forgets the peer if it has caught up. Also forgets all silent peers.
    pub(super) fn update_fetchers(&mut self, from: NodeId, peer_chosen: LogIndex) {
        if let Some(fetcher) = self.fetchers.iter_mut().find(|fetcher| fetcher.node == from) {
            fetcher.chosen = fetcher.chosen.max(peer_chosen);
        }
        let local_chosen = self.last_chosen();
        let now = self.now.mono;
        self.fetchers.retain(|fetcher| fetcher.chosen < local_chosen && now < fetcher.expires_at);
    }

    /// Returns, for each peer that is catching up from a snapshot, the instance after which it needs the log.
    #[must_use]
    pub fn catch_up_positions(&self) -> Vec<LogIndex> {
        // Copying a state on disk can take minutes, and only the leader can slow the log's growth meanwhile.
        if self.catch_up.exporter().is_some() && !self.is_leader() {
            return Vec::new();
        }
        if !self.rules.on(Rule::PaxosCatchUpRetainsLog) {
            return Vec::new();
        }
        self.fetchers.iter().filter(|fetcher| fetcher.retains_log).map(Fetcher::catch_up_position).collect()
    }
}
