//! Writes a large snapshot to its file while a peer is still sending it.
//!
//! One thread per snapshot writes the chunks, so the event loop never waits for the disk. The finished file is staged
//! like a snapshot of this node's own, and a crash before a frame references it leaves only a file to delete.

use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use quorumscope_core::machine::stream::Sink;
use quorumscope_core::snapshot::{SnapshotMeta, Spool, SpoolFile, SpoolStatus};

use super::Disk;

/// Maximum number of chunks that wait for the disk. After a full queue, the transfer resumes with the next heartbeat.
const QUEUED_CHUNKS: usize = 16;

#[derive(Debug)]
struct IncomingFile {
    chunks: SyncSender<Bytes>,
    outcome: Arc<OnceLock<SpoolStatus>>,
}

impl Spool for Disk {
    /// A small snapshot stays in memory. So does one that has to be compressed, because the disk has little space.
    fn create(&self, meta: &SnapshotMeta, total: u64) -> Option<Arc<dyn SpoolFile>> {
        let files = self.files().filter(|files| files.streams(total))?;
        let (chunks, queue) = sync_channel(QUEUED_CHUNKS);
        let outcome = Arc::new(OnceLock::new());
        let (index, digest, report) = (meta.index, meta.digest, Arc::clone(&outcome));
        let write = move || {
            let staged = files.stage_stream(index, digest, total, &|out| forward(&queue, total, out));
            let staged = staged.inspect_err(|error| tracing::debug!(%error, "a received snapshot was not written"));
            report.get_or_init(|| staged.map_or(SpoolStatus::Failed, SpoolStatus::Complete));
        };
        std::thread::Builder::new().name("spool".into()).spawn(write).ok()?;
        Some(Arc::new(IncomingFile { chunks, outcome }))
    }
}

/// Passes `total` bytes from `queue` to `out`, or fewer if the transfer is abandoned.
fn forward(queue: &Receiver<Bytes>, total: u64, out: Sink<'_>) {
    let mut written = 0;
    while written < total
        && let Ok(chunk) = queue.recv()
    {
        written += chunk.len() as u64;
        out(&chunk);
    }
}

impl SpoolFile for IncomingFile {
    fn try_append(&self, bytes: Bytes) -> bool {
        self.chunks.try_send(bytes).is_ok()
    }

    fn status(&self) -> SpoolStatus {
        self.outcome.get().cloned().unwrap_or(SpoolStatus::Writing)
    }
}
