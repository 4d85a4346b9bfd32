//! When is a replica's write durable?
//!
//! Each replica has a store of its own, as on a native node. A fault of the disk meets all stores of a machine.

use core::fmt::{self, Display, Formatter};
use std::collections::VecDeque;

use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::rng::Rng;
use quorumscope_core::sim::Disk;
use quorumscope_core::storage::{DiskImage, Gap, Write};
use quorumscope_core::types::{Mono, RecordId, Span, Ticket, Time};

use super::length;

/// A fault of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stall {
    /// Each sync takes this much longer. With `None` the disk hangs: no sync ends before the fault does.
    pub delay: Option<Span>,
    /// The length of the fault.
    pub lasts: Span,
}

impl Display for Stall {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.delay {
            Some(delay) => write!(f, "takes {} longer for each sync, for {}", length(delay), length(self.lasts)),
            None => write!(f, "hangs for {}", length(self.lasts)),
        }
    }
}

/// The speed of one machine's disk. It has random draws of its own, so a disk without latency changes no other draw.
pub struct Drive {
    latency: (Span, Span),
    /// The delay and the end of each fault.
    stalls: Vec<(Option<Span>, Time)>,
    rng: Rng,
}

impl Drive {
    /// A sync takes between these times.
    pub fn new(latency: (Span, Span), seed: u64) -> Self {
        Self { latency, stalls: Vec::new(), rng: Rng::new(seed, 13) }
    }

    /// The fault meets the syncs that begin from now on.
    pub fn stall(&mut self, now: Time, fault: Stall) {
        self.stalls.retain(|(_, end)| now < *end);
        self.stalls.push((fault.delay, now + fault.lasts));
    }

    fn latency(&self, now: Time) -> (Span, Span) {
        let stalls = self.stalls.iter().filter(|(_, end)| now < *end);
        let delay = stalls.map(|(delay, end)| delay.map_or(*end - now, |delay| delay.min(*end - now))).max();
        let longer = |span: Span| Span(span.0.saturating_add(delay.unwrap_or_default().0));
        (longer(self.latency.0), longer(self.latency.1))
    }
}

/// The store of a running replica.
pub struct Store {
    disk: Disk<HardState>,
    /// The end of the sync under way.
    due: Option<Time>,
    /// Each unfinished write, and when it began.
    unwritten: VecDeque<(Ticket, Mono)>,
}

impl Store {
    pub fn new(image: DiskImage<HardState>) -> Self {
        Self { disk: Disk::new(image, Default::default()), due: None, unwritten: VecDeque::new() }
    }

    pub fn write(&mut self, now: Mono, write: Write<HardState>) {
        self.unwritten.push_back((write.ticket, now));
        self.disk.write(write, RecordId::default());
    }

    /// Begins a sync if writes wait for one, and ends a sync that is due. Returns the last write of that one.
    pub fn advance(&mut self, now: Time, drive: &mut Drive) -> Option<Result<Ticket, Gap>> {
        if self.due.is_none() && !self.unwritten.is_empty() {
            self.disk.latency = drive.latency(now);
            self.due = self.disk.begin_sync(now, &mut drive.rng);
        }
        self.due.take_if(|due| *due <= now)?;
        let written = self.disk.complete(now)?.map(|completed| completed.ticket);
        self.disk.synced.clear();
        self.unwritten.retain(|(ticket, _)| Some(*ticket) > self.disk.durable);
        Some(written)
    }

    pub fn due(&self) -> Option<Time> {
        self.due
    }

    /// How long the oldest unfinished write has waited.
    pub fn wait(&self, now: Mono) -> Span {
        self.unwritten.front().map_or(Span(0), |(_, since)| now - *since)
    }

    /// The power fails. The store keeps a prefix of the unfinished writes.
    pub fn crash(mut self, drive: &mut Drive) -> DiskImage<HardState> {
        self.disk.crash(&mut drive.rng).expect("the executor has checked that its writes leave no gap");
        std::sync::Arc::unwrap_or_clone(self.disk.image)
    }
}
