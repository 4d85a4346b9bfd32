//! Simulated storage, which determines when a replica's writes become durable.
//!
//! Each replica has its own store, as on a native node. A disk fault affects all stores of a machine.

use core::fmt::{self, Display, Formatter};
use std::collections::VecDeque;

use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::rng::Rng;
use quorumscope_core::sim::Disk;
use quorumscope_core::storage::{DiskImage, LogGap, Write};
use quorumscope_core::types::{MonoTime, RecordId, Time, TimeDelta, WriteId};

use super::format_duration;

/// The random number stream of a drive, which differs from those of the simulation and the script generators.
const RNG_STREAM: u64 = 13;

/// A disk fault that slows down or blocks syncs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stall {
    /// The additional latency of each sync. If `None`, the disk hangs: no sync completes until the fault ends.
    pub delay: Option<TimeDelta>,
    /// The duration of the fault.
    pub duration: TimeDelta,
}

impl Display for Stall {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.delay {
            Some(delay) => {
                write!(f, "takes {} longer per sync, for {}", format_duration(delay), format_duration(self.duration))
            }
            None => write!(f, "hangs for {}", format_duration(self.duration)),
        }
    }
}

/// The latency model of one machine's disk. It has its own random number generator, so a zero-latency disk does not
/// affect any other random choice.
pub struct Drive {
    latency: (TimeDelta, TimeDelta),
    /// The delay and end time of each stall.
    stalls: Vec<(Option<TimeDelta>, Time)>,
    rng: Rng,
}

impl Drive {
    /// Creates a drive. `latency` is the minimum and maximum duration of a sync.
    pub fn new(latency: (TimeDelta, TimeDelta), seed: u64) -> Self {
        Self { latency, stalls: Vec::new(), rng: Rng::new(seed, RNG_STREAM) }
    }

    /// Injects a stall, which affects syncs that start at or after `now`.
    pub fn stall(&mut self, now: Time, fault: Stall) {
        self.stalls.retain(|(_, end)| now < *end);
        self.stalls.push((fault.delay, now + fault.duration));
    }

    /// Returns the minimum and maximum duration of a sync that starts at `now`.
    fn sync_latency_at(&self, now: Time) -> (TimeDelta, TimeDelta) {
        let mut extra_latency = TimeDelta(0);
        for &(delay, end) in &self.stalls {
            if now < end {
                // No stall delays a sync beyond the stall's own end.
                let remaining = end - now;
                extra_latency = extra_latency.max(delay.unwrap_or(remaining).min(remaining));
            }
        }
        let (min, max) = self.latency;
        (TimeDelta(min.0.saturating_add(extra_latency.0)), TimeDelta(max.0.saturating_add(extra_latency.0)))
    }
}

/// The store of a running replica.
pub struct Store {
    disk: Disk<HardState>,
    /// The completion time of the sync in progress.
    sync_due_at: Option<Time>,
    /// The unsynced writes with their submission times.
    unsynced_writes: VecDeque<(WriteId, MonoTime)>,
}

impl Store {
    pub fn new(image: DiskImage<HardState>) -> Self {
        Self { disk: Disk::new(image, Default::default()), sync_due_at: None, unsynced_writes: VecDeque::new() }
    }

    pub fn write(&mut self, now: MonoTime, write: Write<HardState>) {
        self.unsynced_writes.push_back((write.write_id, now));
        self.disk.write(write, RecordId::default());
    }

    /// Starts a sync if writes are pending, and completes a sync that is due. Returns the last write that the completed
    /// sync made durable.
    pub fn advance(&mut self, now: Time, drive: &mut Drive) -> Option<Result<WriteId, LogGap>> {
        if self.sync_due_at.is_none() && !self.unsynced_writes.is_empty() {
            self.disk.latency = drive.sync_latency_at(now);
            self.sync_due_at = self.disk.begin_sync(now, &mut drive.rng);
        }

        // Stop here unless a sync is due.
        self.sync_due_at.take_if(|due| *due <= now)?;
        let written = self.disk.complete(now)?.map(|completed| completed.write_id);
        self.disk.synced.clear();
        self.unsynced_writes.retain(|(write_id, _)| Some(*write_id) > self.disk.durable);
        Some(written)
    }

    pub fn sync_due_at(&self) -> Option<Time> {
        self.sync_due_at
    }

    /// Returns the age of the oldest unsynced write.
    pub fn oldest_write_age(&self, now: MonoTime) -> TimeDelta {
        self.unsynced_writes.front().map_or(TimeDelta(0), |(_, since)| now - *since)
    }

    /// Simulates a power failure. A prefix of the unsynced writes survives.
    pub fn crash(mut self, drive: &mut Drive) -> DiskImage<HardState> {
        self.disk.crash(&mut drive.rng).expect("the executor has checked that its writes leave no gap");
        std::sync::Arc::unwrap_or_clone(self.disk.image)
    }
}
