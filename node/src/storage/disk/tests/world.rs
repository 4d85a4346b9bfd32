//! Runs the store on a simulated directory and tracks which recovery results are valid at each point.
//!
//! Tests run the maintenance thread's rounds explicitly, so the seed determines the whole run.

use std::sync::Arc;

use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::rng::Rng;
use quorumscope_core::storage::{DiskImage, Write};

use super::simulated::{SimDirectory, SimDisk, WriteOutcome};
use super::{RandomHardState, append_write, empty_write, random_batch, test_settings, without_incarnation};
use crate::storage::disk::watermark::WATERMARK_FILE;
use crate::storage::disk::{Disk, DiskSettings, DiskStore};
use crate::storage::disk::{NEWEST_FORMAT, OLDEST_FORMAT};
use crate::storage::store::{Store, StoreError};

#[derive(Clone, Copy, PartialEq)]
pub(super) enum CrashDepth {
    /// The restart after a crash runs undisturbed.
    Single,
    /// The restart after a kill also crashes, at each of its operations.
    Nested,
}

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

pub(super) struct StoreHarness<H> {
    pub(super) dir: SimDirectory,
    pub(super) store: DiskStore<H>,
    pub(super) valid_outcomes: ValidOutcomes<H>,
    pub(super) rng: Rng,
    /// The disk after each recorded operation, with the valid results of restarting from it.
    history: Vec<(SimDisk, ValidOutcomes<H>)>,
}

impl<H: RandomHardState> StoreHarness<H> {
    /// Starts with an empty directory.
    pub(super) fn new(seed: u64) -> Self {
        let errors: Vec<fn(&StoreError) -> bool> = vec![|error| *error == StoreError::NotFormatted];
        Self::on_disk(
            SimDisk::new(),
            ValidOutcomes { images: Vec::new(), errors, incarnation: 0, format: OLDEST_FORMAT, retired: false },
            seed,
        )
    }

    /// Starts a new process on `sim_disk`.
    pub(super) fn on_disk(sim_disk: SimDisk, valid_outcomes: ValidOutcomes<H>, seed: u64) -> Self {
        let dir = SimDirectory::new(sim_disk, seed);
        Self { store: new_store(&dir, NEWEST_FORMAT), dir, valid_outcomes, rng: Rng::new(seed, 0), history: Vec::new() }
    }

    pub(super) fn with_recording(self) -> Self {
        self.dir.process().trace = Some(Vec::new());
        self
    }

    pub(super) fn sim_disk(&self) -> SimDisk {
        self.dir.process().sim_disk.clone()
    }

    pub(super) fn image(&self) -> &DiskImage<H> {
        &self.valid_outcomes.images[0]
    }

    /// Pairs the operations since the last call with the currently valid results.
    fn flush_trace(&mut self) {
        let operations = self.dir.process().trace.as_mut().map(std::mem::take).unwrap_or_default();
        self.history.extend(operations.into_iter().map(|sim_disk| (sim_disk, self.valid_outcomes.clone())));
    }

    /// Records that an operation has returned. `change` applies its guarantees to the valid results.
    fn on_completed(&mut self, change: impl FnOnce(&mut ValidOutcomes<H>)) {
        self.flush_trace();
        change(&mut self.valid_outcomes);
        let process = self.dir.process();
        if process.trace.is_some() {
            self.history.push((process.sim_disk.clone(), self.valid_outcomes.clone()));
        }
    }

    /// Runs an operation that atomically changes the store's contents to `image`.
    fn change_contents(
        &mut self,
        image: DiskImage<H>,
        operation: impl FnOnce(&mut Self) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        self.flush_trace();
        self.valid_outcomes.images.push(image.clone());
        operation(self)?;
        self.on_completed(|valid_outcomes| {
            valid_outcomes.images = vec![image];
            valid_outcomes.errors.clear();
        });
        Ok(())
    }

    /// Initializes the store in the oldest format.
    pub(super) fn init(&mut self, image: &DiskImage<H>) -> Result<(), StoreError> {
        self.change_contents(image.clone(), |harness| {
            new_store(&harness.dir, OLDEST_FORMAT).format(image, harness.rng.bits())
        })
    }

    /// Starts the store and checks what it recovers.
    pub(super) fn open(&mut self) -> Result<(), StoreError> {
        self.store = new_store(&self.dir, NEWEST_FORMAT);
        let image = self.store.start(|_| Ok(()))?;
        let recovered = without_incarnation(&image);
        let ValidOutcomes { images, incarnation, format, retired, .. } = &self.valid_outcomes;
        // If disk space is low, the store drops entries that the snapshot covers.
        let is_shortened = |image: &DiskImage<H>| {
            let compact = image.snapshot.as_ref().map(|snapshot| snapshot.meta.base());
            let mut shortened = image.clone();
            shortened.apply(&Write { compact, ..empty_write() }).is_ok() && shortened == recovered
        };
        let has_small_disk = self.dir.process().sim_disk.capacity < SimDisk::new().capacity;
        assert!(
            images.contains(&recovered) || (has_small_disk && images.iter().any(is_shortened)),
            "found {}, not {:?}",
            summarize(&recovered),
            images.iter().map(summarize).collect::<Vec<_>>()
        );

        assert!(image.incarnation.0 > *incarnation, "each start has a higher incarnation");
        assert!(!retired, "a retired store never starts");
        let level = self.store.disk().usage().format;
        assert!(level >= *format, "the format version never decreases");
        self.on_completed(|valid_outcomes| {
            valid_outcomes.images = vec![recovered];
            valid_outcomes.errors = Vec::new();
            valid_outcomes.incarnation = image.incarnation.0;
            valid_outcomes.format = level;
        });
        Ok(())
    }

    pub(super) fn write(&mut self, batch: &[Write<H>]) -> Result<(), StoreError> {
        let mut image = self.image().clone();
        for write in batch {
            image.apply(write).unwrap();
        }
        self.change_contents(image, |harness| harness.store.write(batch))
    }

    /// One round of the maintenance thread.
    pub(super) fn maintain(&mut self) -> Result<(), StoreError> {
        self.store.open_log()?.log.files.maintain()
    }

    pub(super) fn upgrade_format(&mut self) -> Result<(), StoreError> {
        self.store.set_format(NEWEST_FORMAT)?;
        self.on_completed(|valid_outcomes| valid_outcomes.format = NEWEST_FORMAT);
        Ok(())
    }

    pub(super) fn retire(&mut self) {
        self.flush_trace();
        self.valid_outcomes.errors.push(|error| *error == StoreError::Retired);
        assert_eq!(&without_incarnation(&new_store(&self.dir, NEWEST_FORMAT).mark_retired().unwrap()), self.image());
        self.on_completed(|valid_outcomes| valid_outcomes.retired = true);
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

    /// Ends the process. `crash` computes the disk state that the next process sees.
    pub(super) fn crash(&mut self, crash: impl FnOnce(SimDisk, &mut Rng) -> SimDisk) {
        self.flush_trace();
        let sim_disk = self.sim_disk();
        let trace = self.dir.process().trace.take();
        self.dir = SimDirectory::new(crash(sim_disk, &mut self.rng), self.rng.bits());
        self.dir.process().trace = trace;
    }

    /// Restarts without faults and asserts that any error is acceptable. Returns whether the store started.
    pub(super) fn restart(&mut self) -> bool {
        let Err(error) = self.open() else { return true };
        assert!(self.valid_outcomes.permits(&error), "a crash prevents the start: {error}");
        if error == StoreError::Retired {
            assert_eq!(
                &without_incarnation(&new_store(&self.dir, NEWEST_FORMAT).mark_retired().unwrap()),
                self.image()
            );
        } else if error == StoreError::NotFormatted {
            self.init(&super::formatted_image(1)).unwrap();
            return self.restart();
        }
        false
    }

    /// Simulates every kind of crash after each recorded operation and checks the restart. Returns the number of
    /// restarts checked.
    pub(super) fn check_crash_points(mut self, depth: CrashDepth) -> usize {
        self.flush_trace();
        let mut restart_count = 0;
        for (sim_disk, valid_outcomes) in std::mem::take(&mut self.history).into_iter().step_by(crate::sweep::stride())
        {
            for (position, sim_disk) in crash_states(sim_disk, &mut self.rng).into_iter().enumerate() {
                let mut harness = Self::on_disk(sim_disk, valid_outcomes.clone(), self.rng.bits());
                if depth == CrashDepth::Nested && position == 0 {
                    harness = harness.with_recording();
                }
                if harness.restart() {
                    // The recovered contents must be durable, and the log must accept writes.
                    let write = append_write(harness.image(), vec![1]);
                    if harness.rng.below(2) == 0 {
                        harness.write(&[write]).unwrap();
                    }
                    let sim_disk = harness.sim_disk().power_loss(|| WriteOutcome::Lost);
                    let valid_outcomes = harness.valid_outcomes.clone();
                    assert!(Self::on_disk(sim_disk, valid_outcomes, 0).restart());
                }
                restart_count += 1 + harness.check_crash_points(CrashDepth::Single);
            }
        }
        restart_count
    }
}

impl StoreHarness<HardState> {
    /// Repairs a corrupt store and expects it to contain `repaired`.
    pub(super) fn repair(&mut self, peer: DiskImage<HardState>, repaired: DiskImage<HardState>) {
        self.valid_outcomes.images.clear();
        self.valid_outcomes.errors.push(|error| matches!(error, StoreError::Damaged(_)));
        self.change_contents(repaired, |harness| new_store(&harness.dir, NEWEST_FORMAT).repair_from(peer)).unwrap();
    }
}

pub(super) fn new_store<H: RandomHardState>(dir: &SimDirectory, max_format: u8) -> DiskStore<H> {
    let settings = DiskSettings { max_format, ..test_settings("") };
    DiskStore { settings, dir: Arc::new(dir.clone()), disk: Disk::default(), open: None, is_shared: false }
}

/// The disk after a kill, and after power losses that keep each subset of up to four unsynced changes, garble every
/// block, or mix these randomly.
fn crash_states(sim_disk: SimDisk, rng: &mut Rng) -> Vec<SimDisk> {
    let mut states = vec![sim_disk.clone()];
    // The watermark is always unsynced. One random outcome for it avoids doubling the number of subsets.
    let sim_disk = sim_disk.write_back(WATERMARK_FILE, WriteOutcome::generate(rng));
    let mut unsynced_changes = 0;
    sim_disk.clone().power_loss(|| {
        unsynced_changes += 1;
        WriteOutcome::Kept
    });
    for number in 0..1 << unsynced_changes.min(4) {
        let mut subset = if unsynced_changes > 4 && number > 0 { rng.bits() } else { number };
        states.push(sim_disk.clone().power_loss(|| {
            subset = subset.rotate_right(1);
            if subset >> 63 == 1 { WriteOutcome::Kept } else { WriteOutcome::Lost }
        }));
    }
    if unsynced_changes > 0 {
        states.push(sim_disk.clone().power_loss(|| WriteOutcome::Torn(0)));
        states.push(sim_disk.power_loss(|| WriteOutcome::generate(rng)));
    }
    states
}

fn summarize<H: RandomHardState>(image: &DiskImage<H>) -> String {
    let log: Vec<_> = image.log.iter().map(|entry| (entry.index.0, entry.term.0)).collect();
    let snapshot = image.snapshot.as_ref().map(|snapshot| snapshot.meta.index.0);
    format!("{:?}, snapshot {snapshot:?}, base {}, log {log:?}", image.hard, image.base.index.0)
}
