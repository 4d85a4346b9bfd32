//! The thread that writes to the store.
//!
//! The thread batches all writes that arrived while the store was busy, so one sync covers them (group commit). A hung
//! or full disk blocks only this thread. It exits after an error, because a failed sync is never retried.
//! The executor's backlog limit bounds the queue.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

use quorumscope_core::executor::{FrozenState, LogApplier, StopReason};
use quorumscope_core::machine::stream::Stream;
use quorumscope_core::snapshot::{Blob, Snapshot, TakenSnapshot};
use quorumscope_core::storage::Write;
use quorumscope_core::types::{Digest, LogIndex, MonoTime, WriteId};
use tokio::sync::{Notify, watch};

use super::disk::Disk;
use super::store::{Store, StoreError};
use crate::os::lock;

/// `Store::idle` is called after this long without a write.
const IDLE_AFTER: Duration = Duration::from_millis(100);

/// Writes slower than this are logged. The value is close to the minimum election timeout.
const SLOW_SYNC_THRESHOLD: Duration = Duration::from_millis(100);

/// A batch is closed once its entries reach this many bytes.
const MAX_BATCH_BYTES: usize = 4 << 20;

/// Retry delay for a snapshot that did not fit on disk. Each attempt takes time proportional to the state size.
const SNAPSHOT_RETRY_DELAY: Duration = Duration::from_secs(2);

/// The writer's progress: the last durable write, and the error that stopped it, if any.
#[derive(Clone, Debug, Default)]
pub(crate) struct WriteProgress {
    pub(crate) durable_through: Option<WriteId>,
    pub(crate) error: Option<StoreError>,
}

/// The event loop's handle to the writer thread. Dropping it discards queued writes and ends the thread.
#[derive(Debug)]
pub(crate) struct Writer<H> {
    shared: Arc<SharedQueue<H>>,
    disk: Disk,
    /// The writes that are not durable yet, oldest first.
    pending_writes: VecDeque<PendingWrites>,
    durable_snapshot: StoredSnapshot,
}

/// The index and the size of a snapshot. Both are 0 if there is none.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StoredSnapshot {
    pub(crate) index: LogIndex,
    pub(crate) bytes: u64,
}

impl From<&Snapshot> for StoredSnapshot {
    fn from(snapshot: &Snapshot) -> Self {
        Self { index: snapshot.meta.index, bytes: snapshot.data.len() as u64 }
    }
}

/// The writes of one call to `track`.
#[derive(Debug)]
struct PendingWrites {
    last_write_id: WriteId,
    queued_at: MonoTime,
    /// The last snapshot among them.
    snapshot: Option<StoredSnapshot>,
}

#[derive(Debug)]
struct SharedQueue<H> {
    queue: Mutex<Queue<H>>,
    changed: Condvar,
}

#[derive(Debug)]
struct Queue<H> {
    writes: Vec<Write<H>>,
    format: Option<FormatUpgrade>,
    is_closed: bool,
}

impl<H: Send + 'static> Writer<H> {
    /// Starts the thread, which signals `wakeup` after each report. The channel closes once the thread has released
    /// the store. `snapshot` is the one that the store already holds.
    pub(crate) fn start(
        store: impl Store<H>,
        snapshot: Option<&Snapshot>,
        wakeup: Arc<Notify>,
    ) -> std::io::Result<(Self, watch::Receiver<WriteProgress>)> {
        let queue = Mutex::new(Queue { writes: Vec::new(), format: None, is_closed: false });
        let shared = Arc::new(SharedQueue { queue, changed: Condvar::new() });
        let (progress_sender, progress) = watch::channel(WriteProgress::default());
        let writer = Self {
            shared: Arc::clone(&shared),
            disk: store.disk(),
            pending_writes: VecDeque::new(),
            durable_snapshot: snapshot.map(StoredSnapshot::from).unwrap_or_default(),
        };
        std::thread::Builder::new().name("writer".into()).spawn(move || {
            if let Err(error) = shared.write_batches(store, &progress_sender, &wakeup) {
                progress_sender.send_modify(|progress| progress.error = Some(error));
                wakeup.notify_one();
            }
        })?;
        Ok((writer, progress))
    }
}

impl<H> Writer<H> {
    /// Queues writes.
    pub(crate) fn write(&mut self, now: MonoTime, writes: &mut Vec<Write<H>>) {
        self.track(now, writes);
        self.queue(writes);
    }

    /// Starts tracking writes as pending, whichever store they are routed to.
    pub(crate) fn track(&mut self, now: MonoTime, writes: &[Write<H>]) {
        if let Some(last) = writes.last() {
            let snapshot = writes.iter().rev().find_map(|write| write.snapshot.as_deref()).map(StoredSnapshot::from);
            self.pending_writes.push_back(PendingWrites { last_write_id: last.write_id, queued_at: now, snapshot });
        }
    }

    /// Queues writes that `track` already tracks.
    pub(crate) fn queue(&self, writes: &mut Vec<Write<H>>) {
        if !writes.is_empty() {
            self.update_queue(|queue| queue.writes.append(writes));
        }
    }

    /// Marks all writes up to `write_id` as durable.
    pub(crate) fn on_written(&mut self, write_id: WriteId) {
        while let Some(written) = self.pending_writes.pop_front_if(|pending| pending.last_write_id <= write_id) {
            self.durable_snapshot = written.snapshot.unwrap_or(self.durable_snapshot);
        }
    }

    /// The newest snapshot that would survive a crash.
    pub(crate) fn durable_snapshot(&self) -> StoredSnapshot {
        self.durable_snapshot
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.pending_writes.is_empty()
    }

    /// How long the oldest unfinished write has waited.
    pub(crate) fn oldest_wait(&self, now: MonoTime) -> Duration {
        let Some(oldest) = self.pending_writes.front() else { return Duration::ZERO };
        Duration::from_micros((now - oldest.queued_at).0)
    }

    pub(crate) fn set_format(&self, upgrade: FormatUpgrade) {
        self.update_queue(|queue| queue.format = Some(upgrade));
    }

    fn update_queue<T>(&self, change: impl FnOnce(&mut Queue<H>) -> T) -> T {
        let result = change(&mut lock(&self.shared.queue));
        self.shared.changed.notify_one();
        result
    }
}

impl<H> Drop for Writer<H> {
    fn drop(&mut self) {
        self.update_queue(|queue| queue.is_closed = true);
        self.disk.abandon();
    }
}

/// A committed request to raise the disk format.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FormatUpgrade {
    pub(crate) level: u8,
    /// False if a Byzantine replica could have proposed it. An unsupported level must then not stop the node.
    pub(crate) is_trusted: bool,
}

impl FormatUpgrade {
    fn apply<H>(self, store: &mut impl Store<H>) -> Result<(), StoreError> {
        match store.set_format(self.level) {
            Err(StoreError::NewerFormat { found, known }) if !self.is_trusted => {
                tracing::warn!(requested = found, used = known, "a replica requested an unsupported disk format");
                store.set_format(known)
            }
            result => result,
        }
    }
}

impl<H> SharedQueue<H> {
    fn write_batches(
        &self,
        mut store: impl Store<H>,
        progress_sender: &watch::Sender<WriteProgress>,
        wakeup: &Notify,
    ) -> Result<(), StoreError> {
        let mut batch = Vec::new();
        loop {
            let is_empty = |queue: &mut Queue<H>| queue.writes.is_empty() && queue.format.is_none() && !queue.is_closed;
            let waited = self.changed.wait_timeout_while(lock(&self.queue), IDLE_AFTER, is_empty);
            let (mut queue, _) = waited.unwrap_or_else(PoisonError::into_inner);
            if queue.is_closed {
                drop(queue);
                return store.idle();
            }

            let upgrade = queue.format.take();
            let count = batch_length(&queue.writes);
            batch.extend(queue.writes.drain(..count));
            drop(queue);
            if let Some(upgrade) = upgrade {
                upgrade.apply(&mut store)?;
            }

            let Some(write_id) = batch.last().map(|last| last.write_id) else {
                store.idle()?;
                continue;
            };
            let start = Instant::now();
            store.write(&batch)?;
            if start.elapsed() > SLOW_SYNC_THRESHOLD {
                tracing::warn!(took = ?start.elapsed(), "slow sync");
            }
            progress_sender.send_modify(|progress| progress.durable_through = Some(write_id));
            wakeup.notify_one();
            batch.clear();
        }
    }
}

/// Builds a snapshot and stages its file. Blocks, so call it on a background thread.
///
/// Returns `None` if the file does not fit. The caller then retries with a newer state, which deletes may have shrunk.
pub(crate) fn make_snapshot<M: LogApplier>(
    state: FrozenState<M>,
    blank: M,
    disk: &Disk,
) -> Result<Option<TakenSnapshot>, StopReason> {
    state.stream(blank, |index, digest, write| stage_snapshot(index, digest, &write, disk))?
}

/// Like [`make_snapshot`], for a Byzantine replica's checkpoint in memory. Returns whether the file fits.
pub(crate) fn stage_checkpoint(index: LogIndex, digest: Digest, data: &Blob, disk: &Disk) -> Result<bool, StopReason> {
    let write: Stream<'_> = Box::new(|out| data.write_to(out));
    Ok(stage_snapshot(index, digest, &write, disk)?.is_some())
}

fn stage_snapshot(
    index: LogIndex,
    digest: Digest,
    write: &Stream<'_>,
    disk: &Disk,
) -> Result<Option<TakenSnapshot>, StopReason> {
    match disk.stage_snapshot(index, digest, write) {
        Ok(data) => return Ok(Some(TakenSnapshot { index, digest, data })),
        Err(StoreError::Full(error)) => tracing::debug!(error, "a snapshot is waiting for free space"),
        Err(error) => return Err(StopReason::Storage(error.to_string())),
    }
    let start = Instant::now();
    while start.elapsed() < SNAPSHOT_RETRY_DELAY && !disk.is_abandoned() {
        std::thread::sleep(IDLE_AFTER);
    }
    Ok(None)
}

/// The number of leading `writes` that form the next batch.
fn batch_length<H>(writes: &[Write<H>]) -> usize {
    let mut bytes = 0;
    for (position, write) in writes.iter().enumerate() {
        bytes += write.append.iter().map(|entry| entry.payload.len()).sum::<usize>();
        if bytes >= MAX_BATCH_BYTES {
            return position + 1;
        }
    }
    writes.len()
}
