//! Runs the store on a simulated directory and tracks which recovery results are valid at each point.
//!
//! Tests run the keeper's rounds explicitly, so the seed determines the whole run.

use std::sync::Arc;

use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::rng::Rng;
use quorumscope_core::storage::{DiskImage, Write};

use super::simulated::{SimDirectory, SimDisk, WriteOutcome};
use super::{Generate, append, content, nothing, random_batch, settings};
use crate::storage::disk::watermark::WATERMARK;
use crate::storage::disk::{Disk, DiskSettings, DiskStore};
use crate::storage::disk::{NEWEST_FORMAT, OLDEST_FORMAT};
use crate::storage::store::{Store, StoreError};

/// The valid results of a restart.
#[derive(Clone)]
pub(super) struct ValidOutcomes<H> {
    /// The acknowledged contents, and the contents after the operation in progress.
    pub(super) images: Vec<DiskImage<H>>,
    /// The errors that are acceptable at this point.
    errors: Vec<fn(&StoreError) -> bool>,
    /// The incarnation of the last completed start.
    incarnation: u32,
    /// The last acknowledged format.
    format: u8,
    retired: bool,
}

impl<H> ValidOutcomes<H> {
    pub(super) fn permits(&self, error: &StoreError) -> bool {
        self.errors.iter().any(|is_acceptable| is_acceptable(error))
    }
}

pub(super) struct World<H> {
    pub(super) dir: SimDirectory,
    pub(super) store: DiskStore<H>,
    pub(super) allowed: ValidOutcomes<H>,
    pub(super) rng: Rng,
    /// The machine after each recorded operation, with the valid results of restarting from it.
    history: Vec<(SimDisk, ValidOutcomes<H>)>,
}

impl<H: Generate> World<H> {
    /// Starts with an empty directory.
    pub(super) fn new(seed: u64) -> Self {
        let errors: Vec<fn(&StoreError) -> bool> = vec![|error| *error == StoreError::NotFormatted];
        Self::on(
            SimDisk::new(),
            ValidOutcomes { images: Vec::new(), errors, incarnation: 0, format: OLDEST_FORMAT, retired: false },
            seed,
        )
    }

    /// Starts a new process on `machine`.
    pub(super) fn on(machine: SimDisk, allowed: ValidOutcomes<H>, seed: u64) -> Self {
        let dir = SimDirectory::new(machine, seed);
        Self { store: store(&dir, NEWEST_FORMAT), dir, allowed, rng: Rng::new(seed, 0), history: Vec::new() }
    }

    pub(super) fn recorded(self) -> Self {
        self.dir.get().trace = Some(Vec::new());
        self
    }

    pub(super) fn machine(&self) -> SimDisk {
        self.dir.get().machine.clone()
    }

    pub(super) fn image(&self) -> &DiskImage<H> {
        &self.allowed.images[0]
    }

    /// Pairs the operations since the last call with the currently valid results.
    fn mark(&mut self) {
        let operations = self.dir.get().trace.as_mut().map(std::mem::take).unwrap_or_default();
        self.history.extend(operations.into_iter().map(|machine| (machine, self.allowed.clone())));
    }

    /// Records that an operation has returned. `change` applies its guarantees to the valid results.
    fn on_completed(&mut self, change: impl FnOnce(&mut ValidOutcomes<H>)) {
        self.mark();
        change(&mut self.allowed);
        let process = self.dir.get();
        if process.trace.is_some() {
            self.history.push((process.machine.clone(), self.allowed.clone()));
        }
    }

    /// Runs an operation that atomically changes the store's contents to `image`.
    fn change(
        &mut self,
        image: DiskImage<H>,
        operation: impl FnOnce(&mut Self) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        self.mark();
        self.allowed.images.push(image.clone());
        operation(self)?;
        self.on_completed(|allowed| {
            allowed.images = vec![image];
            allowed.errors.clear();
        });
        Ok(())
    }

    /// Initializes the store with format 1.
    pub(super) fn init(&mut self, image: &DiskImage<H>) -> Result<(), StoreError> {
        self.change(image.clone(), |world| store(&world.dir, OLDEST_FORMAT).format(image, world.rng.bits()))
    }

    /// Starts the store and checks what it recovers.
    pub(super) fn open(&mut self) -> Result<(), StoreError> {
        self.store = store(&self.dir, NEWEST_FORMAT);
        let image = self.store.start(|_| Ok(()))?;
        let recovered = content(&image);
        let ValidOutcomes { images, incarnation, format, retired, .. } = &self.allowed;
        // If disk space is low, the store drops entries that the snapshot covers.
        let is_shortened = |image: &DiskImage<H>| {
            let compact = image.snapshot.as_ref().map(|snapshot| snapshot.meta.base());
            let mut shortened = image.clone();
            shortened.apply(&Write { compact, ..nothing() }).is_ok() && shortened == recovered
        };
        let has_small_disk = self.dir.get().machine.capacity < SimDisk::new().capacity;
        assert!(
            images.contains(&recovered) || (has_small_disk && images.iter().any(is_shortened)),
            "found {}, not {:?}",
            brief(&recovered),
            images.iter().map(brief).collect::<Vec<_>>()
        );
        assert!(image.incarnation.0 > *incarnation, "each start has a higher incarnation");
        assert!(!retired, "a retired store never starts");
        let level = self.store.disk().usage().format;
        assert!(level >= *format, "the format version never decreases");
        self.on_completed(|allowed| {
            allowed.images = vec![recovered];
            allowed.errors = Vec::new();
            allowed.incarnation = image.incarnation.0;
            allowed.format = level;
        });
        Ok(())
    }

    pub(super) fn write(&mut self, batch: &[Write<H>]) -> Result<(), StoreError> {
        let mut image = self.image().clone();
        for write in batch {
            image.apply(write).unwrap();
        }
        self.change(image, |world| world.store.write(batch))
    }

    /// One round of the keeper.
    pub(super) fn maintain(&mut self) -> Result<(), StoreError> {
        self.store.opened()?.log.files.maintain()
    }

    pub(super) fn upgrade_format(&mut self) -> Result<(), StoreError> {
        self.store.set_format(NEWEST_FORMAT)?;
        self.on_completed(|allowed| allowed.format = NEWEST_FORMAT);
        Ok(())
    }

    pub(super) fn retire(&mut self) {
        self.mark();
        self.allowed.errors.push(|error| *error == StoreError::Retired);
        assert_eq!(&content(&store(&self.dir, NEWEST_FORMAT).mark_retired().unwrap()), self.image());
        self.on_completed(|allowed| allowed.retired = true);
    }

    /// Performs one random operation of a running node.
    pub(super) fn step(&mut self) -> Result<(), StoreError> {
        match self.rng.below(20) {
            0..4 => self.maintain(),
            4 => self.store.idle(),
            5 if self.rng.below(3) == 0 => self.upgrade_format(),
            _ => {
                let batch = random_batch(&mut self.image().clone(), &mut self.rng);
                for snapshot in batch.iter().filter_map(|write| write.snapshot.as_ref()) {
                    for _ in 0..self.rng.below(3) {
                        self.store.disk().stage_snapshot(snapshot.meta.index, snapshot.meta.digest, &|out| {
                            snapshot.data.write_to(out)
                        })?;
                    }
                }
                self.write(&batch)
            }
        }
    }

    /// Ends the process. `crash` computes the machine state that the next process sees.
    pub(super) fn crash(&mut self, crash: impl FnOnce(SimDisk, &mut Rng) -> SimDisk) {
        self.mark();
        let machine = self.machine();
        let trace = self.dir.get().trace.take();
        self.dir = SimDirectory::new(crash(machine, &mut self.rng), self.rng.bits());
        self.dir.get().trace = trace;
    }

    /// Restarts without faults and asserts that any error is acceptable. Returns whether the store started.
    pub(super) fn restart(&mut self) -> bool {
        let Err(error) = self.open() else { return true };
        assert!(self.allowed.permits(&error), "a crash prevents the start: {error}");
        if error == StoreError::Retired {
            assert_eq!(&content(&store(&self.dir, NEWEST_FORMAT).mark_retired().unwrap()), self.image());
        } else if error == StoreError::NotFormatted {
            self.init(&super::formatted(1)).unwrap();
            return self.restart();
        }
        false
    }

    /// Simulates every kind of crash after each recorded operation and checks the restart. If `crashes_restarts` is
    /// set, also crashes each restart that follows a kill. Returns the number of restarts checked.
    pub(super) fn crash_everywhere(mut self, crashes_restarts: bool) -> usize {
        self.mark();
        let mut checked = 0;
        for (machine, allowed) in std::mem::take(&mut self.history).into_iter().step_by(crate::sweep::stride()) {
            for (position, machine) in crash_states(machine, &mut self.rng).into_iter().enumerate() {
                let mut world = Self::on(machine, allowed.clone(), self.rng.bits());
                if crashes_restarts && position == 0 {
                    world = world.recorded();
                }
                if world.restart() {
                    // The recovered contents must be durable, and the log must accept writes.
                    let write = append(world.image(), vec![1]);
                    if world.rng.below(2) == 0 {
                        world.write(&[write]).unwrap();
                    }
                    let machine = world.machine().power_loss(|| WriteOutcome::Lost);
                    let allowed = world.allowed.clone();
                    assert!(Self::on(machine, allowed, 0).restart());
                }
                checked += 1 + world.crash_everywhere(false);
            }
        }
        checked
    }
}

impl World<HardState> {
    /// Repairs a corrupt store and expects it to contain `repaired`.
    pub(super) fn repair(&mut self, peer: DiskImage<HardState>, repaired: DiskImage<HardState>) {
        self.allowed.images.clear();
        self.allowed.errors.push(|error| matches!(error, StoreError::Damaged(_)));
        self.change(repaired, |world| store(&world.dir, NEWEST_FORMAT).repair_from(peer)).unwrap();
    }
}

pub(super) fn store<H: Generate>(dir: &SimDirectory, max_format: u8) -> DiskStore<H> {
    let settings = DiskSettings { max_format, ..settings("") };
    DiskStore { settings, dir: Arc::new(dir.clone()), disk: Disk::default(), open: None, is_shared: false }
}

/// The machine after a kill, and after power losses that keep each subset of up to four unsynced changes, garble every
/// block, or mix these randomly.
fn crash_states(machine: SimDisk, rng: &mut Rng) -> Vec<SimDisk> {
    let mut states = vec![machine.clone()];
    // The watermark is always unsynced. One random outcome for it avoids doubling the number of subsets.
    let machine = machine.write_back(WATERMARK, WriteOutcome::generate(rng));
    let mut unsynced = 0;
    machine.clone().power_loss(|| {
        unsynced += 1;
        WriteOutcome::Kept
    });
    for number in 0..1 << unsynced.min(4) {
        let mut subset = if unsynced > 4 && number > 0 { rng.bits() } else { number };
        states.push(machine.clone().power_loss(|| {
            subset = subset.rotate_right(1);
            if subset >> 63 == 1 { WriteOutcome::Kept } else { WriteOutcome::Lost }
        }));
    }
    if unsynced > 0 {
        states.push(machine.clone().power_loss(|| WriteOutcome::Torn(0)));
        states.push(machine.power_loss(|| WriteOutcome::generate(rng)));
    }
    states
}

fn brief<H: Generate>(image: &DiskImage<H>) -> String {
    let log: Vec<_> = image.log.iter().map(|entry| (entry.index.0, entry.term.0)).collect();
    let snapshot = image.snapshot.as_ref().map(|snapshot| snapshot.meta.index.0);
    format!("{:?}, snapshot {snapshot:?}, base {}, log {log:?}", image.hard, image.base.index.0)
}
