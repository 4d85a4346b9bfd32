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
use super::world::store;
use super::{append, content, count, formatted, random_bytes, random_write};
use crate::storage::disk::directory::BLOCK;
use crate::storage::disk::{DiskFaults, DiskStore, SharedLog};
use crate::storage::disk::{NEWEST_FORMAT, OLDEST_FORMAT};
use crate::storage::router::{Lane, Router};
use crate::storage::store::{Store, StoreError};

const GROUPS: usize = 3;

/// The index of the shared log in the per-store lists, after the groups.
const SHARED: usize = GROUPS;

/// A store with its writer's queue.
struct QueuedStore {
    store: DiskStore<HardState>,
    queue: VecDeque<Write<HardState>>,
    through: Option<WriteId>,
    syncs: u64,
}

/// The state that survives a process restart.
struct Node {
    dirs: Vec<SimDirectory>,
    /// The valid recovery results for each group: the acknowledged contents, then the contents after each later write.
    allowed: Vec<VecDeque<(u64, DiskImage<HardState>)>>,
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
        let dirs: Vec<_> = (0..=GROUPS).map(|_| SimDirectory::new(SimDisk::new(), seed)).collect();
        for (dir, secret) in dirs[..GROUPS].iter().zip(1..) {
            store::<HardState>(dir, NEWEST_FORMAT).format(&formatted(1), secret).unwrap();
        }
        Self { dirs, allowed: vec![[(0, formatted(1))].into(); GROUPS], rng: Rng::new(seed, 0) }
    }

    /// Starts all stores and checks what they recover.
    fn start(&mut self) -> Result<Process, StoreError> {
        let stores = self.dirs[..GROUPS].iter().map(|dir| store(dir, NEWEST_FORMAT)).collect();
        let (log, opened) = SharedLog::start(store(&self.dirs[SHARED], OLDEST_FORMAT), stores, self.rng.bits())
            .map_err(|failure| failure.error)?;
        for (allowed, (_, image)) in self.allowed.iter_mut().zip(&opened) {
            let recovered = content(image);
            assert!(allowed.iter().any(|(_, image)| *image == recovered), "a start finds all acknowledged writes");
            *allowed = [(0, recovered)].into();
        }
        let router = Router::new(log.last, log.round_bytes());
        let stores = opened.into_iter().map(|(store, _)| store).chain([log.store]);
        let stores =
            stores.map(|store| QueuedStore { store, queue: VecDeque::new(), through: None, syncs: 0 }).collect();
        Ok(Process { stores, lanes: (0..GROUPS).map(|_| Lane::default()).collect(), router })
    }

    /// Runs one event loop iteration. `generate_write` may return a new write for each group.
    fn turn(
        &mut self,
        process: &mut Process,
        is_tight: bool,
        generate_write: impl Fn(usize, &DiskImage<HardState>, &mut Rng) -> Option<Write<HardState>>,
    ) {
        let Process { stores, lanes, router } = process;
        for (group, (lane, allowed)) in lanes.iter_mut().zip(&mut self.allowed).enumerate() {
            if let Some(durable) = lane.on_written(stores[group].through, stores[SHARED].through) {
                allowed.retain(|(sequence, _)| *sequence >= durable.sequence);
            }

            let (sequence, mut image) = allowed.back().unwrap().clone();
            let mut writes = Vec::new();
            if let Some(mut write) = generate_write(group, &image, &mut self.rng) {
                write.write_id = WriteId { incarnation: Incarnation(1), sequence: sequence + 1 };
                image.apply(&write).unwrap();
                allowed.push_back((write.write_id.sequence, image));
                writes.push(write);
            }
            let mark = if is_tight { None } else { stores[group].store.disk().mark() };
            stores[group].queue.extend(router.route(lane, &mut writes, mark));
        }

        let needed = lanes.iter().filter_map(Lane::needs).min();
        let shared = &mut stores[SHARED];
        if let Some(write) = router.end_turn(needed, shared.through, is_tight) {
            shared.queue.push_back(write);
        }
    }

    /// Runs an iteration in which these groups append, then completes all writes.
    fn append(&mut self, process: &mut Process, groups: &[usize]) {
        self.turn(process, false, |group, image, _| groups.contains(&group).then(|| append(image, vec![1; 100])));
        finish_all(&mut process.stores);
    }

    /// Performs one random operation of a running node.
    fn step(&mut self, process: &mut Process) -> Result<(), StoreError> {
        let queued = &mut process.stores[self.rng.below(GROUPS as u64 + 2).min(SHARED as u64) as usize];
        match self.rng.below(20) {
            0..2 => return queued.store.opened()?.log.files.maintain(),
            2 => return queued.store.idle(),
            3..13 => return queued.finish(1 + self.rng.below(6) as usize),
            _ => {}
        }
        let is_tight = self.rng.below(40) == 0;
        self.turn(process, is_tight, |_, image, rng| match rng.below(12) {
            0 => Some(random_write(image, rng)),
            1..6 => Some(append(image, random_bytes(rng))),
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
            let machine = dir.get().machine.clone();
            *dir = SimDirectory::new(crash(machine, &mut self.rng), self.rng.bits());
        }
    }

    fn is_all_acknowledged(&self) -> bool {
        self.allowed.iter().all(|allowed| allowed.len() == 1)
    }
}

impl QueuedStore {
    /// Makes up to `count` writes durable as one frame.
    fn finish(&mut self, count: usize) -> Result<(), StoreError> {
        let batch: Vec<_> = self.queue.drain(..count.min(self.queue.len())).collect();
        let Some(last) = batch.last() else { return Ok(()) };
        self.store.write(&batch)?;
        self.through = Some(last.write_id);
        self.syncs += 1;
        Ok(())
    }
}

/// Completes all queued writes of `stores`.
fn finish_all(stores: &mut [QueuedStore]) {
    for store in stores {
        store.finish(usize::MAX).unwrap();
    }
}

impl Process {
    fn syncs(&self) -> Vec<u64> {
        self.stores.iter().map(|queued| queued.syncs).collect()
    }
}

/// Runs a node five times. Each run ends in a kill or a failed sync of one store, possibly during startup.
fn random_run(seed: u64) {
    let mut node = Node::new(seed);
    for _ in 0..5 {
        let victim = node.rng.below(GROUPS as u64 + 1) as usize;
        let bound = if node.rng.below(2) == 0 { 12 } else { 60 };
        match node.rng.below(2) {
            0 => node.dirs[victim].get().killed_after = node.rng.below(bound),
            _ => node.dirs[victim].get().sync_fails_after = node.rng.below(bound / 3),
        }
        if let Err(error) = node.run_until_fault() {
            assert!(matches!(error, StoreError::Io(_)) && node.dirs[victim].get().failed, "{error}");
        }
        match node.rng.below(4) {
            0 => node.crash(|machine, _| machine),
            1 => node.crash(|machine, _| machine.evict()),
            _ => node.crash(|machine, rng| machine.power_loss(|| WriteOutcome::generate(rng))),
        }
    }
    for _ in 0..2 {
        node.start().unwrap();
        node.crash(|machine, _| machine.power_loss(|| WriteOutcome::Lost));
    }
}

#[test]
fn power_loss_keeps_acknowledged_writes_of_all_groups() {
    for seed in 0..count(150) {
        assert!(std::panic::catch_unwind(|| random_run(seed)).is_ok(), "run {seed} fails");
    }
}

/// Tries each fault of each file of a group's store and of the shared log. The slots record none of the writes.
#[test]
fn damage_to_any_store_is_harmless_or_detected() {
    let mut node = Node::new(0);
    let mut process = node.start().unwrap();
    for round in 0..12 {
        for queued in &mut process.stores {
            queued.store.opened().unwrap().log.files.ensure_spare().unwrap();
        }
        node.append(&mut process, &[0, 1, 2]);
        let loses_power = round % 2 == 0;
        let mut machines: Vec<_> = node.dirs.iter().map(|dir| dir.get().machine.clone()).collect();
        if loses_power {
            machines = machines.into_iter().map(|machine| machine.power_loss(|| WriteOutcome::Lost)).collect();
        }
        for victim in [0, SHARED] {
            for (name, fault) in machines[victim].faults() {
                let is_zeroed = matches!(fault, FileFault::Zeroed(_) | FileFault::ZeroedFrom(_));
                if loses_power && is_zeroed && name.starts_with("log-") {
                    // This may look like a torn write. The tests of a single store check when it does.
                    continue;
                }
                let mut dirs: Vec<_> = machines.iter().map(|machine| SimDirectory::new(machine.clone(), 0)).collect();
                dirs[victim] = SimDirectory::new(machines[victim].clone().damage(&name, fault), 0);
                let stores = dirs[..GROUPS].iter().map(|dir| store(dir, NEWEST_FORMAT)).collect();
                let case = format!("round {round}, store {victim}, {name}, {fault:?}");
                match SharedLog::start(store(&dirs[SHARED], OLDEST_FORMAT), stores, 0) {
                    Ok((_, opened)) => {
                        for ((_, image), allowed) in opened.iter().zip(&node.allowed) {
                            assert!(is_complete(&content(image), &allowed.back().unwrap().1), "{case}");
                        }
                    }
                    Err(failure) => assert!(failure.error.is_loss(), "{case}: {}", failure.error),
                }
            }
        }
    }
    assert!(process.syncs()[0] > 0 && process.syncs()[SHARED] > 4, "both stores hold writes");
}

#[test]
fn one_sync_covers_appends_of_all_groups() {
    let mut node = Node::new(0);
    let mut process = node.start().unwrap();
    node.append(&mut process, &[0, 1, 2]);
    node.append(&mut process, &[]);
    assert_eq!((process.syncs(), node.is_all_acknowledged()), (vec![0, 0, 0, 1], true));
}

#[test]
fn sole_writer_bypasses_shared_log() {
    let mut node = Node::new(0);
    let mut process = node.start().unwrap();
    for _ in 0..50 {
        node.append(&mut process, &[1]);
    }
    let before = process.syncs();
    for _ in 0..10 {
        node.append(&mut process, &[1]);
    }
    assert_eq!(process.syncs(), [0, before[1] + 10, 0, before[SHARED]]);
}

#[test]
fn idle_group_does_not_pin_old_segments() {
    let mut node = Node::new(0);
    let mut process = node.start().unwrap();
    node.append(&mut process, &[0]);
    for _ in 0..300 {
        node.append(&mut process, &[1, 2]);
        process.stores[SHARED].store.opened().unwrap().log.files.maintain().unwrap();
    }
    assert!(process.syncs()[SHARED] >= 200, "the other groups still share the log");
    assert!(process.stores[SHARED].store.disk().usage().log_bytes <= 16 * BLOCK as u64);
    node.crash(|machine, _| machine.power_loss(|| WriteOutcome::Lost));
    node.start().unwrap();
}

/// The shared log also stays bounded.
#[test]
fn hung_store_does_not_block_other_groups() {
    let mut node = Node::new(0);
    let mut process = node.start().unwrap();
    for _ in 0..100 {
        node.turn(&mut process, false, |_, image, _| Some(append(image, vec![1])));
        finish_all(&mut process.stores[1..]);
    }
    assert!(process.syncs()[SHARED] <= 10 && node.allowed[1].len() <= 2, "{:?}", process.syncs());
    node.crash(|machine, _| machine.power_loss(|| WriteOutcome::Lost));
    node.start().unwrap();
}

/// The groups continue with their own stores.
#[test]
fn hung_shared_log_has_bounded_queue() {
    let mut node = Node::new(0);
    let mut process = node.start().unwrap();
    for _ in 0..100 {
        node.turn(&mut process, false, |_, image, _| Some(append(image, vec![1])));
        finish_all(&mut process.stores[..GROUPS]);
    }
    node.append(&mut process, &[]);
    assert!(process.stores[SHARED].through.unwrap().sequence <= 10);
    assert!(node.is_all_acknowledged());
}

#[test]
fn busy_group_does_not_pin_shared_log() {
    let mut node = Node::new(0);
    let mut process = node.start().unwrap();
    node.append(&mut process, &[0]);
    for _ in 0..3 {
        node.turn(&mut process, true, |group, image, _| (group == 0).then(|| append(image, vec![1])));
        process.stores[0].finish(1).unwrap();
    }
    assert_eq!((process.lanes[0].needs(), process.stores[0].queue.len()), (None, 1));
}

#[test]
fn appends_do_not_bypass_injected_fault() {
    let mut node = Node::new(0);
    let mut process = node.start().unwrap();
    process.stores[0].store.disk().set_faults(DiskFaults { full: true, ..DiskFaults::default() });
    node.append(&mut process, &[0, 1]);
    assert_eq!(process.syncs(), [1, 0, 0, 1]);
}

#[test]
fn repair_must_cover_entries_that_are_only_in_shared_log() {
    let mut node = Node::new(0);
    let mut process = node.start().unwrap();
    // Three entries go to the group's own store, and a fourth to the shared log.
    for is_tight in [true, true, true, false] {
        node.turn(&mut process, is_tight, |group, image, _| (group == 0).then(|| append(image, vec![1; 100])));
        finish_all(&mut process.stores);
    }
    assert_eq!(process.syncs(), [3, 0, 0, 1]);
    drop(process);
    let machine = node.dirs[0].get().machine.clone();
    node.dirs[0] = SimDirectory::new(machine.flip("log-0000000001", 8 * (3 * BLOCK as u64 + 20)), 0);
    assert!(matches!(node.start().err(), Some(StoreError::Damaged(_))));

    let peer = DiskImage { format: formatted::<HardState>(3).format, ..node.allowed[0].back().unwrap().1.clone() };
    let mut behind = peer.clone();
    behind.log.pop();
    let repair = |image| {
        SharedLog::repair_store(store(&node.dirs[SHARED], OLDEST_FORMAT), store(&node.dirs[0], NEWEST_FORMAT), image)
    };
    assert!(matches!(repair(behind), Err(StoreError::RepairRejected(_))));
    repair(peer).unwrap();
    node.allowed[0] = node.allowed[0].pop_back().into_iter().collect();
    node.start().unwrap();
}

#[test]
fn start_rejects_missing_shared_log_or_stale_copy() {
    let mut node = Node::new(0);
    node.start().unwrap();
    let old = node.dirs[0].get().machine.clone();
    let mut process = node.start().unwrap();
    node.append(&mut process, &[0, 1]);
    drop(process);
    assert!(matches!(store::<HardState>(&node.dirs[0], NEWEST_FORMAT).open(), Err(StoreError::Foreign(_))));

    node.dirs[0] = SimDirectory::new(old, 0);
    assert!(matches!(node.start().err(), Some(StoreError::LostTail { .. })));
    node.dirs[SHARED] = SimDirectory::new(SimDisk::new(), 0);
    assert!(matches!(node.start().err(), Some(StoreError::Unusable(reason)) if reason.contains("`shared` is missing")));
}
