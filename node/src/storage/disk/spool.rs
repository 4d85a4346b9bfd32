//! Writes a large snapshot to its file while a peer is still sending it.
//!
//! One thread per snapshot writes the chunks, so the event loop never waits for the disk. The finished file is staged
//! like a snapshot of this node's own, and a crash before a frame references it leaves only a file to delete.
//!
//! If the disk has little space, the thread collects the snapshot in memory and compresses it. The protocol gets the
//! snapshot only once its file exists, because a log write that waits for space cannot be cancelled.

use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::machine::stream::Sink;
use quorumscope_core::snapshot::{SnapshotMeta, Spool, SpoolFile, SpoolStatus};

use super::Disk;
use crate::os::lock;

/// The interval at which a snapshot that does not fit checks the free space.
const SPACE_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Maximum number of chunks that wait for the disk, which is 16 MiB. After a full queue, the transfer resumes with the
/// next heartbeat.
const MAX_QUEUED_CHUNKS: usize = 256;

#[derive(Debug)]
pub(super) struct IncomingFile {
    pub(super) chunks: SyncSender<Bytes>,
    pub(super) status: Arc<Mutex<SpoolStatus>>,
}

impl Spool for Disk {
    /// Declines a snapshot that is not streamed and fits with space to spare. The writer stores that one from memory.
    fn create(&self, meta: &SnapshotMeta, total_bytes: u64) -> Option<Arc<dyn SpoolFile>> {
        let files = self.files()?;
        let should_stream = files.should_stream(total_bytes);
        if !should_stream && files.with_account(|account| account.fits(total_bytes.saturating_mul(2))) {
            return None;
        }

        let (chunks, queue) = sync_channel(MAX_QUEUED_CHUNKS);
        let status = Arc::new(Mutex::new(SpoolStatus::Writing));
        let index = meta.index;
        let digest = meta.digest;
        let thread_status = Arc::clone(&status);
        let write_file = move || {
            let staged = if should_stream {
                files.stage_stream(index, digest, total_bytes, &|out| forward_chunks(&queue, total_bytes, out))
            } else {
                let mut data = Vec::new();
                forward_chunks(&queue, total_bytes, &mut |chunk| data.extend_from_slice(chunk));
                if data.len() as u64 != total_bytes {
                    return;
                }
                files.stage_when_fits(index, digest, data, &|| wait_for_space(&queue, &thread_status))
            };
            let outcome = match staged {
                Ok(data) => SpoolStatus::Complete(data),
                Err(error) => {
                    tracing::debug!(%error, "failed to write a received snapshot");
                    SpoolStatus::Failed
                }
            };
            *lock(&thread_status) = outcome;
        };
        std::thread::Builder::new().name("spool".into()).spawn(write_file).ok()?;
        Some(Arc::new(IncomingFile { chunks, status }))
    }
}

/// Passes `total_bytes` from `queue` to `out`, or fewer if the transfer is abandoned.
fn forward_chunks(queue: &Receiver<Bytes>, total_bytes: u64, out: Sink<'_>) {
    let mut forwarded_bytes = 0;
    while forwarded_bytes < total_bytes
        && let Ok(chunk) = queue.recv()
    {
        forwarded_bytes += chunk.len() as u64;
        out(&chunk);
    }
}

/// Reports that the disk is full, and pauses. Returns `false` if the transfer is abandoned.
fn wait_for_space(queue: &Receiver<Bytes>, status: &Mutex<SpoolStatus>) -> bool {
    let previous = std::mem::replace(&mut *lock(status), SpoolStatus::DiskFull);
    if matches!(previous, SpoolStatus::Writing) {
        tracing::error!("the disk is full; the node cannot store a received snapshot until it has more space");
    }
    queue.recv_timeout(SPACE_POLL_INTERVAL) != Err(RecvTimeoutError::Disconnected)
}

impl SpoolFile for IncomingFile {
    fn try_append(&self, bytes: Bytes) -> bool {
        self.chunks.try_send(bytes).is_ok()
    }

    fn status(&self) -> SpoolStatus {
        lock(&self.status).clone()
    }
}
