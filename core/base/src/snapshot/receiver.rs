//! The receiving side of a pipelined snapshot transfer.
//!
//! [`SnapshotReceiver`] puts chunks in order, and passes them to a file if the node has a [`Spool`], or else to memory.
//! No call blocks: a slow file delays the acknowledgements, and thereby the sender.

use core::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;

use super::{Blob, Snapshot, SnapshotAssembler, SnapshotMeta};
use crate::types::LogIndex;

/// Storage outside memory for snapshots that are being received.
pub trait Spool: Debug + Send + Sync {
    /// Starts a file for a snapshot of `total` bytes, without blocking. Returns `None` if the snapshot should be
    /// assembled in memory instead.
    fn create(&self, meta: &SnapshotMeta, total: u64) -> Option<Arc<dyn SpoolFile>>;

    /// The source of the snapshots to send, if the state machine keeps its state on disk. [`Self::create`] then accepts
    /// every snapshot, whatever its size.
    fn exporter(&self) -> Option<&dyn Exporter> {
        None
    }
}

/// Makes snapshots on demand, for a state machine that keeps its state on disk.
///
/// The stored snapshot of such a node is a *marker*: it has no data, and records that the state is durable up to its
/// index. A peer receives an *export* instead. The peer's spool keeps the export's data, and returns a marker.
pub trait Exporter {
    /// Returns an export at or after `index`, without blocking. If there is none, starts to make one for a later call.
    fn export(&self, index: LogIndex) -> Option<Arc<Snapshot>>;

    /// Whether the last export has failed, and the next has not begun. No log is retained for a waiting peer meanwhile.
    fn has_failed(&self) -> bool;
}

/// The [exporter](Spool::exporter) of a protocol's spool. Always `None` in wasm, which has no files.
#[inline(always)]
pub fn exporter_of(spool: Option<&Arc<dyn Spool>>) -> Option<&dyn Exporter> {
    if cfg!(target_family = "wasm") {
        return None;
    }
    spool?.exporter()
}

/// A file that is written in the background. Dropping an incomplete file deletes it.
pub trait SpoolFile: Debug + Send + Sync {
    /// Queues the next bytes of the snapshot, without blocking. Returns `false` if the queue cannot take them now.
    fn try_append(&self, bytes: Bytes) -> bool;

    /// The progress of the background writes.
    fn status(&self) -> SpoolStatus;
}

/// The state of a [`SpoolFile`].
#[derive(Clone, Debug)]
pub enum SpoolStatus {
    /// Some bytes have not been written yet.
    Writing,
    /// All bytes have been written, and the blob reads them.
    Complete(Blob),
    /// All bytes have arrived, but they do not fit on the disk yet. The receiver reports byte 0 meanwhile, so that the
    /// sender switches to a newer snapshot, which may be smaller.
    DiskFull,
    /// A write failed. The receiver starts again at byte 0, in memory.
    Failed,
}

/// A snapshot that is being received. Its chunks may be lost, duplicated or reordered.
#[derive(Clone, Debug)]
pub struct SnapshotReceiver {
    /// Stays empty while there is a `file`.
    assembler: SnapshotAssembler,
    /// Used once, when the first bytes arrive. A heartbeat alone creates no file.
    spool: Option<Arc<dyn Spool>>,
    file: Option<Arc<dyn SpoolFile>>,
    /// The number of bytes passed to `assembler` or `file`.
    offset: u64,
    /// Chunks that wait for an earlier chunk or for the file.
    waiting: Vec<WaitingChunk>,
}

#[derive(Clone, Debug)]
struct WaitingChunk {
    /// The chunk's offset in the snapshot.
    start: u64,
    bytes: Bytes,
}

impl SnapshotReceiver {
    /// Starts to receive a snapshot of `total` bytes. Returns `None` if `total` exceeds `limit`, which does not
    /// apply to an export.
    pub fn new(meta: SnapshotMeta, total: u64, limit: u32, spool: Option<Arc<dyn Spool>>) -> Option<Self> {
        let assembler = match exporter_of(spool.as_ref()) {
            Some(_) => SnapshotAssembler { meta, total, data: Vec::new() },
            None => SnapshotAssembler::new(meta, total, limit)?,
        };
        Some(Self { assembler, spool, file: None, offset: 0, waiting: Vec::new() })
    }

    /// The metadata of the snapshot being received.
    pub fn meta(&self) -> &SnapshotMeta {
        self.assembler.meta()
    }

    /// Whether a chunk with this metadata and total size belongs to this snapshot.
    pub fn is_same_snapshot(&self, meta: &SnapshotMeta, total: u64) -> bool {
        self.assembler.is_same_snapshot(meta, total)
    }

    /// The number of contiguous bytes received, which is the offset at which the sender should continue. Zero while
    /// the file's status is [`SpoolStatus::DiskFull`].
    pub fn offset(&self) -> u64 {
        let is_disk_full = self.file.as_ref().is_some_and(|file| matches!(file.status(), SpoolStatus::DiskFull));
        if is_disk_full { 0 } else { self.offset }
    }

    /// Adds a chunk. An empty one only retries the waiting chunks. A chunk that leaves a gap waits if it is within the
    /// sender's window of `window` chunks of `chunk_bytes` each.
    pub fn add(&mut self, start: u64, chunk: &Bytes, window: u32, chunk_bytes: u32) {
        let has_failed = self.file.as_ref().is_some_and(|file| matches!(file.status(), SpoolStatus::Failed));
        if has_failed {
            self.file = None;
            self.offset = 0;
            self.waiting.clear();
        }

        let gap = start.saturating_sub(self.offset);
        let is_valid = start.checked_add(chunk.len() as u64).is_some_and(|end| end <= self.assembler.total);
        let is_new = !chunk.is_empty() && self.waiting.iter().all(|waiting| waiting.start != start);
        let is_in_window = gap < u64::from(window) * u64::from(chunk_bytes);
        // The next chunk has a slot of its own, so that later ones cannot lock it out.
        let max_waiting = if gap == 0 { u64::from(window) + 1 } else { u64::from(window) };
        if is_valid && is_new && is_in_window && (self.waiting.len() as u64) < max_waiting {
            self.waiting.push(WaitingChunk { start, bytes: chunk.clone() });
        }

        self.append_waiting();
    }

    /// Appends the waiting chunks that leave no gap, until the file is busy.
    fn append_waiting(&mut self) {
        while let Some(position) = self.waiting.iter().position(|chunk| chunk.start <= self.offset) {
            let chunk = self.waiting.swap_remove(position);
            let overlap = usize::try_from(self.offset - chunk.start).unwrap_or(usize::MAX);
            if overlap < chunk.bytes.len() && !self.try_append(chunk.bytes.slice(overlap..)) {
                self.waiting.push(chunk);
                return;
            }
        }
    }

    /// Passes the next bytes to the file or to memory. Returns `false` if the file cannot take them now.
    fn try_append(&mut self, bytes: Bytes) -> bool {
        if let Some(spool) = self.spool.take() {
            self.file = spool.create(self.assembler.meta(), self.assembler.total);
        }
        let length = bytes.len() as u64;
        if let Some(file) = &self.file {
            if !file.try_append(bytes.clone()) {
                return false;
            }
        } else {
            self.assembler.add(self.offset, &bytes);
        }
        self.offset += length;
        true
    }

    /// Whether all bytes have been received, and written if there is a file.
    pub fn is_fully_received(&self) -> bool {
        match &self.file {
            Some(file) => matches!(file.status(), SpoolStatus::Complete(_)),
            None => self.assembler.has_all_bytes(),
        }
    }

    /// Returns the snapshot, or `None` if it is incomplete.
    pub fn finish(self) -> Option<Snapshot> {
        match self.file.map(|file| file.status()) {
            Some(SpoolStatus::Complete(data)) => Some(Snapshot { meta: self.assembler.meta, data }),
            Some(SpoolStatus::Writing | SpoolStatus::DiskFull | SpoolStatus::Failed) => None,
            None => self.assembler.finish(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::Membership;
    use crate::testing::spool::TestSpool;
    use crate::types::{Digest, Term, WallTime};

    const DATA: &[u8] = b"abcdefghijkl";

    /// The sender's window, in chunks.
    const WINDOW: u32 = 3;
    const CHUNK_BYTES: u32 = 2;

    fn receiver(spool: Option<&TestSpool>) -> SnapshotReceiver {
        let meta = SnapshotMeta {
            index: LogIndex(9),
            term: Term(1),
            log_time: WallTime(0),
            membership: Membership::default(),
            digest: Digest(9),
            subscription: None,
        };
        let spool = spool.map(|spool| Arc::new(spool.clone()) as Arc<dyn Spool>);
        SnapshotReceiver::new(meta, DATA.len() as u64, u32::MAX, spool).unwrap()
    }

    /// Adds the two-byte chunks at these offsets, with a window of three chunks. Returns the receiver's offset.
    fn add_chunks(receiver: &mut SnapshotReceiver, starts: &[usize]) -> u64 {
        for start in starts {
            receiver.add(*start as u64, &Bytes::from_static(&DATA[*start..*start + 2]), WINDOW, CHUNK_BYTES);
        }
        receiver.offset()
    }

    #[test]
    fn early_chunks_wait_within_window() {
        let mut receiver = receiver(None);
        assert_eq!(add_chunks(&mut receiver, &[4, 2, 4, 6, 8]), 0);
        assert_eq!(add_chunks(&mut receiver, &[0]), 6, "the chunks beyond the window were dropped");
        assert_eq!(add_chunks(&mut receiver, &[10, 7, 8, 9, 0, 6]), 12);
        assert_eq!(receiver.finish().unwrap().data, DATA.to_vec().into());
    }

    #[test]
    fn chunk_beyond_total_is_ignored() {
        let mut receiver = receiver(None);
        receiver.add(0, &vec![0; 13].into(), WINDOW, 20);
        receiver.add(u64::MAX, &vec![0; 2].into(), WINDOW, 20);
        assert_eq!((receiver.offset(), receiver.waiting.len()), (0, 0));
    }

    #[test]
    fn busy_file_delays_acks_within_bounded_memory() {
        let spool = TestSpool::default();
        let mut receiver = receiver(Some(&spool));
        add_chunks(&mut receiver, &[0]);

        spool.file().is_busy = true;
        assert_eq!(add_chunks(&mut receiver, &[2, 4, 6, 3, 5, 7, 1]), 2);
        assert_eq!(receiver.waiting.len(), 4);

        spool.file().is_busy = false;
        receiver.add(2, &Bytes::new(), WINDOW, CHUNK_BYTES);
        assert_eq!(add_chunks(&mut receiver, &[8, 10]), 12);
        assert!(!receiver.is_fully_received());
        assert_eq!(receiver.assembler.offset(), 0);

        spool.file().is_synced = true;
        assert_eq!(receiver.finish().unwrap().data, DATA.to_vec().into());
    }

    #[test]
    fn failed_file_restarts_in_memory() {
        let spool = TestSpool::default();
        let mut receiver = receiver(Some(&spool));
        add_chunks(&mut receiver, &[0, 2, 4, 6]);
        spool.file().has_failed = true;
        assert_eq!(add_chunks(&mut receiver, &[8]), 0);
        add_chunks(&mut receiver, &[0, 2, 4, 6, 8, 10]);
        assert_eq!(receiver.finish().unwrap().data, DATA.to_vec().into());
    }
}
