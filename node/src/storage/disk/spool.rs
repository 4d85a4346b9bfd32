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

/// Maximum number of chunks that wait for the disk. After a full queue, the transfer resumes with the next heartbeat.
const QUEUED_CHUNKS: usize = 16;

#[derive(Debug)]
pub(super) struct IncomingFile {
    pub(super) chunks: SyncSender<Bytes>,
    pub(super) status: Arc<Mutex<SpoolStatus>>,
}

impl Spool for Disk {
    /// Declines a snapshot that is not streamed and fits with space to spare. The writer stores that one from memory.
    fn create(&self, meta: &SnapshotMeta, total: u64) -> Option<Arc<dyn SpoolFile>> {
        let files = self.files()?;
        let streams = files.streams(total);
        if !streams && files.account(|account| account.fits(total.saturating_mul(2))) {
            return None;
        }
        let (chunks, queue) = sync_channel(QUEUED_CHUNKS);
        let status = Arc::new(Mutex::new(SpoolStatus::Writing));
        let index = meta.index;
        let digest = meta.digest;
        let thread_status = Arc::clone(&status);
        let write = move || {
            let staged = if streams {
                files.stage_stream(index, digest, total, &|out| forward(&queue, total, out))
            } else {
                let mut data = Vec::new();
                forward(&queue, total, &mut |chunk| data.extend_from_slice(chunk));
                if data.len() as u64 != total {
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
        std::thread::Builder::new().name("spool".into()).spawn(write).ok()?;
        Some(Arc::new(IncomingFile { chunks, status }))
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
