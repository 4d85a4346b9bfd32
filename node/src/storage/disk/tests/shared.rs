//! Power loss tests of the shared log, with three groups, the real router and a simulated directory for each store.
//!
//! The tests stand in for the writer threads and complete their writes in random order.

use std::collections::VecDeque;

use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::rng::Rng;
use quorumscope_core::storage::{DiskImage, Write};
use quorumscope_core::types::{Incarnation, WriteId};

use super::damage::is_complete;
use super::simulated::{FileFault, SimDirectory, SimDisk, WriteOutcome};
use super::world::new_store;
use super::{append_write, formatted_image, random_bytes, random_write, run_count, without_incarnation};
use crate::storage::disk::directory::BLOCK_BYTES;
use crate::storage::disk::{DiskFaults, DiskStore, SharedLog};
use crate::storage::disk::{NEWEST_FORMAT, OLDEST_FORMAT};
use crate::storage::router::{Lane, Router};
use crate::storage::store::{Store, StoreError};

const GROUP_COUNT: usize = 3;

/// The index of the shared log in the per-store lists, after the groups.
const SHARED_LOG: usize = GROUP_COUNT;

/// A store with its writer's queue.
struct QueuedStore {
    store: DiskStore<HardState>,
    queue: VecDeque<Write<HardState>>,
    durable_through: Option<WriteId>,
    syncs: u64,
}

/// The state that survives a process restart.
struct Node {
    dirs: Vec<SimDirectory>,
    /// The valid recovery results for each group: the acknowledged contents, then the contents after each later write.
    valid_outcomes: Vec<VecDeque<(u64, DiskImage<HardState>)>>,
    rng: Rng,
}

/// A running process.
struct Process {
    stores: Vec<QueuedStore>,
    lanes: Vec<Lane>,
    router: Router,
}

impl Node {
    /// Formats the groups' directories as a release without a shared log would.
    fn new(seed: u64) -> Self {
        let dirs: Vec<_> = (0..=GROUP_COUNT).map(|_| SimDirectory::new(SimDisk::new(), seed)).collect();
        for (dir, secret) in dirs[..GROUP_COUNT].iter().zip(1..) {
            new_store::<HardState>(dir, NEWEST_FORMAT).format(&formatted_image(1), secret).unwrap();
        }
        Self { dirs, valid_outcomes: vec![[(0, formatted_image(1))].into(); GROUP_COUNT], rng: Rng::new(seed, 0) }
    }

    /// Starts all stores and checks what they recover.
    fn start(&mut self) -> Result<Process, StoreError> {
        let stores = self.dirs[..GROUP_COUNT].iter().map(|dir| new_store(dir, NEWEST_FORMAT)).collect();
        let (log, opened) = SharedLog::start(new_store(&self.dirs[SHARED_LOG], OLDEST_FORMAT), stores, self.rng.bits())
            .map_err(|failure| failure.error)?;
        for (valid_outcomes, (_, image)) in self.valid_outcomes.iter_mut().zip(&opened) {
            let recovered = without_incarnation(image);
            assert!(
                valid_outcomes.iter().any(|(_, image)| *image == recovered),
                "a start finds all acknowledged writes"
            );
            *valid_outcomes = [(0, recovered)].into();
        }

        let router = Router::new(log.last_index, log.round_bytes());
        let stores = opened.into_iter().map(|(store, _)| store).chain([log.store]);
        let stores = stores
            .map(|store| QueuedStore { store, queue: VecDeque::new(), durable_through: None, syncs: 0 })
            .collect();
        Ok(Process { stores, lanes: (0..GROUP_COUNT).map(|_| Lane::default()).collect(), router })
    }

    /// Runs one event loop iteration. `generate_write` may return a new write for each group.
    fn run_turn(
        &mut self,
        process: &mut Process,
        is_space_tight: bool,
        generate_write: impl Fn(usize, &DiskImage<HardState>, &mut Rng) -> Option<Write<HardState>>,
    ) {
        let Process { stores, lanes, router } = process;
        for (group, (lane, valid_outcomes)) in lanes.iter_mut().zip(&mut self.valid_outcomes).enumerate() {
            if let Some(durable) = lane.on_written(stores[group].durable_through, stores[SHARED_LOG].durable_through) {
                valid_outcomes.retain(|(sequence, _)| *sequence >= durable.sequence);
            }

            let (sequence, mut image) = valid_outcomes.back().unwrap().clone();
            let mut writes = Vec::new();
            if let Some(mut write) = generate_write(group, &image, &mut self.rng) {
                write.write_id = WriteId { incarnation: Incarnation(1), sequence: sequence + 1 };
                image.apply(&write).unwrap();
                valid_outcomes.push_back((write.write_id.sequence, image));
                writes.push(write);
            }
            let mark = if is_space_tight { None } else { stores[group].store.disk().last_frame_mark() };
            stores[group].queue.extend(router.route(lane, &mut writes, mark));
        }

        let needed = lanes.iter().filter_map(Lane::first_needed_index).min();
        let shared = &mut stores[SHARED_LOG];
        if let Some(write) = router.end_turn(needed, shared.durable_through, is_space_tight) {
            shared.queue.push_back(write);
        }
    }

    /// Runs an iteration in which these groups append, then completes all writes.
    fn append_to_groups(&mut self, process: &mut Process, groups: &[usize]) {
        self.run_turn(process, false, |group, image, _| {
            groups.contains(&group).then(|| append_write(image, vec![1; 100]))
        });
        complete_all_writes(&mut process.stores);
    }

    /// Performs one random operation of a running node.
    fn step(&mut self, process: &mut Process) -> Result<(), StoreError> {
        // The shared log is twice as likely to be chosen as a group's store.
        let store_index = self.rng.below(GROUP_COUNT as u64 + 2).min(SHARED_LOG as u64) as usize;
        let queued = &mut process.stores[store_index];
        match self.rng.below(20) {
            0..2 => return queued.store.open_log()?.log.files.maintain(),
            2 => return queued.store.idle(),
            3..13 => return queued.complete_writes(1 + self.rng.below(6) as usize),
            _ => {}
        }
        let is_space_tight = self.rng.below(40) == 0;
        self.run_turn(process, is_space_tight, |_, image, rng| match rng.below(12) {
            0 => Some(random_write(image, rng)),
            1..6 => Some(append_write(image, random_bytes(rng))),
            _ => None,
        });
        Ok(())
    }

    /// Starts a process, and runs random operations.
    fn run_until_fault(&mut self) -> Result<(), StoreError> {
        let mut process = self.start()?;
        for _ in 0..120 {
            self.step(&mut process)?;
        }
        Ok(())
    }

    fn crash(&mut self, crash: impl Fn(SimDisk, &mut Rng) -> SimDisk) {
        for dir in &mut self.dirs {
            let sim_disk = dir.process().sim_disk.clone();
            *dir = SimDirectory::new(crash(sim_disk, &mut self.rng), self.rng.bits());
        }
    }

    fn is_all_acknowledged(&self) -> bool {
        self.valid_outcomes.iter().all(|valid_outcomes| valid_outcomes.len() == 1)
    }
}

impl QueuedStore {
    /// Makes up to `count` writes durable as one frame.
    fn complete_writes(&mut self, count: usize) -> Result<(), StoreError> {
        let batch: Vec<_> = self.queue.drain(..count.min(self.queue.len())).collect();
        let Some(last) = batch.last() else { return Ok(()) };
        self.store.write(&batch)?;
        self.durable_through = Some(last.write_id);
        self.syncs += 1;
        Ok(())
    }
}

/// Completes all queued writes of `stores`.
fn complete_all_writes(stores: &mut [QueuedStore]) {
    for store in stores {
        store.complete_writes(usize::MAX).unwrap();
    }
}

impl Process {
    fn sync_counts(&self) -> Vec<u64> {
        self.stores.iter().map(|queued| queued.syncs).collect()
    }
}

/// Runs a node five times. Each run ends in a kill or a failed sync of one store, possibly during startup.
fn run_with_random_crashes(seed: u64) {
    let mut node = Node::new(seed);
    for _ in 0..5 {
        let victim = node.rng.below(GROUP_COUNT as u64 + 1) as usize;
        let max_operations = if node.rng.below(2) == 0 { 12 } else { 60 };
        match node.rng.below(2) {
            0 => node.dirs[victim].process().operations_until_kill = node.rng.below(max_operations),
            _ => node.dirs[victim].process().syncs_until_failure = node.rng.below(max_operations / 3),
        }
        if let Err(error) = node.run_until_fault() {
            assert!(matches!(error, StoreError::Io(_)) && node.dirs[victim].process().has_failed, "{error}");
        }
        match node.rng.below(4) {
            0 => node.crash(|sim_disk, _| sim_disk),
            1 => node.crash(|sim_disk, _| sim_disk.evict_clean_pages()),
            _ => node.crash(|sim_disk, rng| sim_disk.power_loss(|| WriteOutcome::generate(rng))),
        }
    }
    for _ in 0..2 {
        node.start().unwrap();
        node.crash(|sim_disk, _| sim_disk.power_loss(|| WriteOutcome::Lost));
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn power_loss_keeps_acknowledged_writes_of_all_groups() {
    for seed in 0..run_count(150) {
        assert!(std::panic::catch_unwind(|| run_with_random_crashes(seed)).is_ok(), "run {seed} fails");
    }
}

/// Tries each fault of each file of a group's store and of the shared log. The slots record none of the writes.
#[test]
fn damage_to_any_store_is_harmless_or_detected() {
    let mut node = Node::new(0);
    let mut process = node.start().unwrap();
    for round in 0..12 {
        for queued in &mut process.stores {
            queued.store.open_log().unwrap().log.files.ensure_spare().unwrap();
        }
        node.append_to_groups(&mut process, &[0, 1, 2]);
        let loses_power = round % 2 == 0;
        let mut sim_disks: Vec<_> = node.dirs.iter().map(|dir| dir.process().sim_disk.clone()).collect();
        if loses_power {
            sim_disks = sim_disks.into_iter().map(|sim_disk| sim_disk.power_loss(|| WriteOutcome::Lost)).collect();
        }

        for victim in [0, SHARED_LOG] {
            for (name, fault) in sim_disks[victim].faults() {
                let is_zeroed = matches!(fault, FileFault::Zeroed(_) | FileFault::ZeroedFrom(_));
                if loses_power && is_zeroed && name.starts_with("log-") {
                    // This may look like a torn write. The tests of a single store check when it does.
                    continue;
                }
                let mut dirs: Vec<_> =
                    sim_disks.iter().map(|sim_disk| SimDirectory::new(sim_disk.clone(), 0)).collect();
                dirs[victim] = SimDirectory::new(sim_disks[victim].clone().damage(&name, fault), 0);
                let stores = dirs[..GROUP_COUNT].iter().map(|dir| new_store(dir, NEWEST_FORMAT)).collect();
                let case = format!("round {round}, store {victim}, {name}, {fault:?}");
                match SharedLog::start(new_store(&dirs[SHARED_LOG], OLDEST_FORMAT), stores, 0) {
                    Ok((_, opened)) => {
                        for ((_, image), valid_outcomes) in opened.iter().zip(&node.valid_outcomes) {
                            assert!(
                                is_complete(&without_incarnation(image), &valid_outcomes.back().unwrap().1),
                                "{case}"
                            );
                        }
                    }
                    Err(failure) => assert!(failure.error.is_loss(), "{case}: {}", failure.error),
                }
            }
        }
    }
    assert!(process.sync_counts()[0] > 0 && process.sync_counts()[SHARED_LOG] > 4, "both stores hold writes");
}

#[test]
fn one_sync_covers_appends_of_all_groups() {
    let mut node = Node::new(0);
    let mut process = node.start().unwrap();
    node.append_to_groups(&mut process, &[0, 1, 2]);
    node.append_to_groups(&mut process, &[]);
    assert_eq!((process.sync_counts(), node.is_all_acknowledged()), (vec![0, 0, 0, 1], true));
}

#[test]
fn sole_writer_bypasses_shared_log() {
    let mut node = Node::new(0);
    let mut process = node.start().unwrap();
    for _ in 0..50 {
        node.append_to_groups(&mut process, &[1]);
    }
    let before = process.sync_counts();
    for _ in 0..10 {
        node.append_to_groups(&mut process, &[1]);
    }
    assert_eq!(process.sync_counts(), [0, before[1] + 10, 0, before[SHARED_LOG]]);
}

#[test]
fn idle_group_does_not_pin_old_segments() {
    let mut node = Node::new(0);
    let mut process = node.start().unwrap();
    node.append_to_groups(&mut process, &[0]);
    for _ in 0..300 {
        node.append_to_groups(&mut process, &[1, 2]);
        process.stores[SHARED_LOG].store.open_log().unwrap().log.files.maintain().unwrap();
    }
    assert!(process.sync_counts()[SHARED_LOG] >= 200, "the other groups still share the log");
    assert!(process.stores[SHARED_LOG].store.disk().usage().log_bytes <= 16 * BLOCK_BYTES as u64);
    node.crash(|sim_disk, _| sim_disk.power_loss(|| WriteOutcome::Lost));
    node.start().unwrap();
}

/// The shared log also stays bounded.
#[test]
fn hung_store_does_not_block_other_groups() {
    let mut node = Node::new(0);
    let mut process = node.start().unwrap();
    for _ in 0..100 {
        node.run_turn(&mut process, false, |_, image, _| Some(append_write(image, vec![1])));
        complete_all_writes(&mut process.stores[1..]);
    }
    assert!(
        process.sync_counts()[SHARED_LOG] <= 10 && node.valid_outcomes[1].len() <= 2,
        "{:?}",
        process.sync_counts()
    );
    node.crash(|sim_disk, _| sim_disk.power_loss(|| WriteOutcome::Lost));
    node.start().unwrap();
}

/// The groups continue with their own stores.
#[test]
fn hung_shared_log_has_bounded_queue() {
    let mut node = Node::new(0);
    let mut process = node.start().unwrap();
    for _ in 0..100 {
        node.run_turn(&mut process, false, |_, image, _| Some(append_write(image, vec![1])));
        complete_all_writes(&mut process.stores[..GROUP_COUNT]);
    }
    node.append_to_groups(&mut process, &[]);
    assert!(process.stores[SHARED_LOG].durable_through.unwrap().sequence <= 10);
    assert!(node.is_all_acknowledged());
}

#[test]
fn busy_group_does_not_pin_shared_log() {
    let mut node = Node::new(0);
    let mut process = node.start().unwrap();
    node.append_to_groups(&mut process, &[0]);
    for _ in 0..3 {
        node.run_turn(&mut process, true, |group, image, _| (group == 0).then(|| append_write(image, vec![1])));
        process.stores[0].complete_writes(1).unwrap();
    }
    assert_eq!((process.lanes[0].first_needed_index(), process.stores[0].queue.len()), (None, 1));
}

#[test]
fn appends_do_not_bypass_injected_fault() {
    let mut node = Node::new(0);
    let mut process = node.start().unwrap();
    process.stores[0].store.disk().set_faults(DiskFaults { full: true, ..DiskFaults::default() });
    node.append_to_groups(&mut process, &[0, 1]);
    assert_eq!(process.sync_counts(), [1, 0, 0, 1]);
}

#[test]
fn repair_must_cover_entries_that_are_only_in_shared_log() {
    let mut node = Node::new(0);
    let mut process = node.start().unwrap();
    // Three entries go to the group's own store, and a fourth to the shared log.
    for is_space_tight in [true, true, true, false] {
        node.run_turn(&mut process, is_space_tight, |group, image, _| {
            (group == 0).then(|| append_write(image, vec![1; 100]))
        });
        complete_all_writes(&mut process.stores);
    }
    assert_eq!(process.sync_counts(), [3, 0, 0, 1]);
    drop(process);

    // Corrupt the frame of the second entry.
    let sim_disk = node.dirs[0].process().sim_disk.clone();
    node.dirs[0] = SimDirectory::new(sim_disk.flip_bit("log-0000000001", 8 * (3 * BLOCK_BYTES as u64 + 20)), 0);
    assert!(matches!(node.start().err(), Some(StoreError::Damaged(_))));

    let peer = DiskImage {
        format: formatted_image::<HardState>(3).format,
        ..node.valid_outcomes[0].back().unwrap().1.clone()
    };
    let mut behind = peer.clone();
    behind.log.pop();
    let repair = |image| {
        SharedLog::repair_store(
            new_store(&node.dirs[SHARED_LOG], OLDEST_FORMAT),
            new_store(&node.dirs[0], NEWEST_FORMAT),
            image,
        )
    };
    assert!(matches!(repair(behind), Err(StoreError::RepairRejected(_))));
    repair(peer).unwrap();
    node.valid_outcomes[0] = node.valid_outcomes[0].pop_back().into_iter().collect();
    node.start().unwrap();
}

#[test]
fn start_rejects_missing_shared_log_or_stale_copy() {
    let mut node = Node::new(0);
    node.start().unwrap();
    let old = node.dirs[0].process().sim_disk.clone();
    let mut process = node.start().unwrap();
    node.append_to_groups(&mut process, &[0, 1]);
    drop(process);
    assert!(matches!(new_store::<HardState>(&node.dirs[0], NEWEST_FORMAT).open(), Err(StoreError::Foreign(_))));

    node.dirs[0] = SimDirectory::new(old, 0);
    assert!(matches!(node.start().err(), Some(StoreError::LostTail { .. })));
    node.dirs[SHARED_LOG] = SimDirectory::new(SimDisk::new(), 0);
    assert!(matches!(node.start().err(), Some(StoreError::Unusable(reason)) if reason.contains("`shared` is missing")));
}
