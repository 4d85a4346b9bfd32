//! A simulated disk with sync latency and crashes.
//!
//! A sync covers all writes that were queued when it began (group commit). Writes become durable in ID order. A
//! crash keeps a random prefix of the unsynced writes.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::rng::Rng;
use crate::storage::{DiskImage, Hard, LogGap, Write};
use crate::types::{LogIndex, RecordId, Time, TimeDelta, WriteId};

/// The sync latency of a hung disk: longer than any run.
pub const HUNG_LATENCY: TimeDelta = TimeDelta::from_secs(3_600);

/// A write that is not durable yet, and the record that began it.
#[derive(Clone, Debug)]
pub struct PendingWrite<H> {
    /// The write.
    pub write: Write<H>,
    /// The write's `WriteBegan` record.
    pub began: RecordId,
}

/// One node's disk.
#[derive(Clone, Debug)]
pub struct Disk<H> {
    /// The durable content. Forked simulations share it copy-on-write.
    pub image: Arc<DiskImage<H>>,
    /// The writes that are not yet durable, in ID order.
    pub pending: VecDeque<PendingWrite<H>>,
    /// The number of pending writes that the current sync covers; 0 while the disk is idle.
    syncing_count: usize,
    /// The start time of the current sync, or of its deferral.
    sync_started_at: Time,
    is_deferred: bool,
    /// The completion time of the current sync.
    sync_ends_at: Time,
    /// The minimum and maximum duration of a sync.
    pub latency: (TimeDelta, TimeDelta),
    /// The last durable write of this incarnation.
    pub durable: Option<WriteId>,
    /// Whether a hard state was ever written durably.
    pub has_hard: bool,
    /// Hard states that became durable and that the checkers have not seen yet.
    pub synced: Vec<H>,
}

/// The result of a completed sync.
#[derive(Debug)]
pub struct CompletedSync {
    /// The last write that the sync covered.
    pub write_id: WriteId,
    /// The record that began that write.
    pub began: RecordId,
    /// The lowest index after the log's base that the sync changed, or `None` if the log is unchanged.
    pub from: Option<LogIndex>,
}

impl<H: Hard> Disk<H> {
    /// A disk that holds `image`.
    pub fn new(image: DiskImage<H>, latency: (TimeDelta, TimeDelta)) -> Self {
        Self {
            image: Arc::new(image),
            pending: VecDeque::new(),
            syncing_count: 0,
            sync_started_at: Time(0),
            is_deferred: false,
            sync_ends_at: Time(0),
            latency,
            durable: None,
            has_hard: false,
            synced: Vec::new(),
        }
    }

    /// Queues a write.
    pub fn write(&mut self, write: Write<H>, began: RecordId) {
        self.pending.push_back(PendingWrite { write, began });
    }

    /// Starts a sync if the disk is idle and writes are pending. Returns its completion time.
    pub fn begin_sync(&mut self, now: Time, rng: &mut Rng) -> Option<Time> {
        if self.syncing_count > 0 || self.pending.is_empty() {
            return None;
        }
        self.syncing_count = self.pending.len();
        if !self.is_deferred {
            self.sync_started_at = now;
        }
        self.is_deferred = false;
        self.sync_ends_at = now + rng.duration(self.latency);
        Some(self.sync_ends_at)
    }

    /// Leaves the pending writes to a later [`Self::begin_sync`].
    pub fn defer_sync(&mut self, now: Time) {
        if self.syncing_count == 0 && !self.is_deferred {
            self.is_deferred = true;
            self.sync_started_at = now;
        }
    }

    /// The time since which no pending write has completed, or `None` if no write is pending.
    pub fn pending_since(&self) -> Option<Time> {
        if self.pending.is_empty() { None } else { Some(self.sync_started_at) }
    }

    /// Sets the sync latency. If the current sync would take longer than the new maximum from now, shortens it and
    /// returns its new completion time.
    pub fn set_latency(&mut self, now: Time, latency: (TimeDelta, TimeDelta)) -> Option<Time> {
        self.latency = latency;
        let (_, max_latency) = latency;
        let latest_end = now + max_latency;
        if self.syncing_count == 0 || self.sync_ends_at <= latest_end {
            return None;
        }
        self.sync_ends_at = latest_end;
        Some(latest_end)
    }

    /// Completes the current sync and makes its writes durable. Returns `None` if no sync is due at `now`.
    pub fn complete(&mut self, now: Time) -> Option<Result<CompletedSync, LogGap>> {
        if now < self.sync_ends_at {
            return None;
        }
        let count = std::mem::take(&mut self.syncing_count);
        self.make_durable(count)
    }

    fn make_durable(&mut self, count: usize) -> Option<Result<CompletedSync, LogGap>> {
        let mut last_completed: Option<CompletedSync> = None;
        let image = Arc::make_mut(&mut self.image);
        for PendingWrite { write, began } in self.pending.drain(..count) {
            if let Some(hard) = &write.hard {
                self.synced.push(hard.clone());
            }
            if let Err(gap) = image.apply(&write) {
                return Some(Err(gap));
            }
            self.has_hard |= write.hard.is_some();
            self.durable = Some(write.write_id);

            let after_compaction = write.compact.map(|compact| compact.index.next());
            let changed_by_write = lower_index(lowest_changed_index(&write), after_compaction);
            let changed_earlier = last_completed.as_ref().and_then(|completed| completed.from);
            let from = lower_index(changed_by_write, changed_earlier);
            last_completed = Some(CompletedSync { write_id: write.write_id, began, from });
        }
        last_completed.map(Ok)
    }

    /// Simulates a power failure: a random prefix of the pending writes becomes durable and the rest is lost. Returns
    /// the last surviving write (`None` if no write was pending) and the number of lost writes.
    pub fn crash(&mut self, rng: &mut Rng) -> Result<(Option<WriteId>, u64), LogGap> {
        self.syncing_count = 0;
        self.is_deferred = false;
        if self.pending.is_empty() {
            return Ok((None, 0));
        }
        let pending_count = self.pending.len() as u64;
        let survivor_count = rng.below(pending_count + 1);
        let outcome = self.make_durable(usize::try_from(survivor_count).unwrap_or(0));
        self.pending.clear();
        match outcome {
            Some(Err(gap)) => Err(gap),
            Some(Ok(_)) | None => Ok((self.durable, pending_count - survivor_count)),
        }
    }
}

/// The lowest index that a write changes.
pub fn lowest_changed_index<H>(write: &Write<H>) -> Option<LogIndex> {
    lower_index(write.truncate, write.append.first().map(|entry| entry.index))
}

/// The lower of the indexes that are present.
fn lower_index(first: Option<LogIndex>, second: Option<LogIndex>) -> Option<LogIndex> {
    match (first, second) {
        (Some(first), Some(second)) => Some(first.min(second)),
        _ => first.or(second),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::Entries;
    use crate::membership::Membership;
    use crate::types::{Incarnation, NodeId};

    /// A hard state that holds the sequence number of the last write.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    struct LastSequence(u64);

    impl Hard for LastSequence {}

    fn write_numbered(sequence: u64) -> Write<LastSequence> {
        let write_id = WriteId { incarnation: Incarnation(1), sequence };
        let append = Entries::new();
        Write { write_id, hard: Some(LastSequence(sequence)), truncate: None, append, snapshot: None, compact: None }
    }

    fn empty_disk() -> Disk<LastSequence> {
        Disk::new(
            DiskImage::formatted(1, NodeId(1), Membership::from_voters(vec![NodeId(1)])),
            (TimeDelta(5), TimeDelta(5)),
        )
    }

    #[test]
    fn sync_covers_only_writes_queued_before_it() {
        let mut disk = empty_disk();
        let mut rng = Rng::new(1, 1);
        disk.write(write_numbered(1), RecordId::default());
        disk.write(write_numbered(2), RecordId::default());
        assert_eq!(disk.begin_sync(Time(1), &mut rng), Some(Time(6)));
        disk.write(write_numbered(3), RecordId::default());
        assert_eq!(disk.begin_sync(Time(2), &mut rng), None);
        assert!(disk.complete(Time(5)).is_none());
        assert!(matches!(
            disk.complete(Time(6)),
            Some(Ok(CompletedSync { write_id: WriteId { sequence: 2, .. }, .. }))
        ));
        assert_eq!(disk.image.hard, LastSequence(2));
        assert_eq!(disk.pending.len(), 1);
    }

    #[test]
    fn stalled_sync_completes_after_disk_recovers() {
        let mut disk = empty_disk();
        let mut rng = Rng::new(1, 1);
        assert_eq!(disk.set_latency(Time(0), (HUNG_LATENCY, HUNG_LATENCY)), None, "no write is in flight");
        disk.write(write_numbered(1), RecordId::default());
        assert_eq!(disk.begin_sync(Time(0), &mut rng), Some(Time(HUNG_LATENCY.0)));
        assert_eq!(disk.set_latency(Time(70), (TimeDelta(5), TimeDelta(9))), Some(Time(79)));
        assert!(disk.complete(Time(79)).is_some());
        assert!(disk.complete(Time(HUNG_LATENCY.0)).is_none(), "the old completion time is void");
    }

    #[test]
    fn crash_keeps_prefix_of_unsynced_writes() {
        let mut is_prefix_covered = [false; 4];
        for seed in 0..64 {
            let mut disk = empty_disk();
            for sequence in 1..4 {
                disk.write(write_numbered(sequence), RecordId::default());
            }
            let (last_survivor, lost_count) = disk.crash(&mut Rng::new(seed, 1)).expect("no gap");
            assert_eq!(last_survivor.map_or(0, |write_id| write_id.sequence), disk.image.hard.0);
            assert_eq!(disk.image.hard.0 + lost_count, 3);
            is_prefix_covered[usize::try_from(disk.image.hard.0).expect("at most 3")] = true;
        }
        assert_eq!(is_prefix_covered, [true; 4]);
    }
}
