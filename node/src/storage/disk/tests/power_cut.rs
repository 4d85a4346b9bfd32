//! Power loss tests. `docs/explanation/storage.md` lists the invariants, and `World::open` checks them at every start.

use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::snapshot::LogBase;
use quorumscope_core::storage::Write;
use quorumscope_core::types::{LogIndex, Term};

use super::simulated::WriteOutcome;
use super::world::World;
use super::{Generate, IncrementalState, append, compact, count, formatted, last};
use crate::storage::disk::directory::{BLOCK, Directory};
use crate::storage::store::{Store, StoreError};

fn started<H: Generate>(seed: u64) -> World<H> {
    let mut world = World::new(seed);
    world.init(&formatted(1)).unwrap();
    world.open().unwrap();
    world
}

fn write<H: Generate>(world: &mut World<H>, payload: Vec<u8>) {
    world.write(&[append(world.image(), payload)]).unwrap();
}

fn snapshot<H: Generate>(world: &mut World<H>, bytes: usize) {
    let end = last(world.image());
    world.write(&[compact(end, end, vec![7; bytes])]).unwrap();
}

/// Records a run from `init` to `retire`, and simulates a power loss after each operation.
fn every_prefix<H: Generate>() {
    let mut checked = 0;
    for seed in 0..count(1) {
        let mut world = World::<H>::new(seed).recorded();
        world.init(&formatted(1)).unwrap();
        for _ in 0..2 {
            world.open().unwrap();
            for _ in 0..20 {
                world.step().unwrap();
            }
            world.upgrade_format().unwrap();
        }
        world.maintain().unwrap();
        assert!(world.machine().files().iter().all(|(name, _)| name != "log-0000000001"), "segments were recycled");
        world.retire();
        checked += world.crash_everywhere(false);
    }
    println!("{checked} restarts");
}

#[test]
fn raft_store_recovers_from_every_crash_point() {
    every_prefix::<HardState>();
}

#[test]
fn incremental_store_recovers_from_every_crash_point() {
    every_prefix::<IncrementalState>();
}

#[test]
fn restore_is_atomic() {
    let mut image = formatted::<HardState>(1);
    let base = LogBase { index: LogIndex(1 << 32), term: Term(3) };
    image.apply(&compact(base, base, vec![5; 5000])).unwrap();
    let mut world = World::new(0).recorded();
    world.init(&image).unwrap();
    world.crash_everywhere(false);
}

/// The start frame must rewrite a frame that is only in the page cache, even if that startup is itself interrupted.
#[test]
fn restart_after_failed_sync_survives_power_loss() {
    let mut checked = 0;
    for seed in crate::sweep::seeds(0..count(3)) {
        let mut world = started::<IncrementalState>(seed);
        for _ in 0..seed % 4 {
            write(&mut world, vec![1]);
        }
        world.maintain().unwrap();
        world = world.recorded();
        world.dir.get().sync_fails_after = 0;
        let batch = [Write { hard: Some(IncrementalState(vec![1])), ..append(world.image(), vec![2; 5000]) }];
        let failure = world.write(&batch).unwrap_err();
        assert_eq!(world.store.write(&[]), Err(failure), "a failed sync is never retried");
        checked += world.crash_everywhere(true);
    }
    println!("{checked} restarts");
}

/// A slot that is only in the page cache must not be the last valid one while the other is being written.
#[test]
fn two_crashes_cannot_corrupt_both_slots() {
    let mut world = started::<HardState>(0);
    write(&mut world, vec![1]);
    world = world.recorded();
    world.store.idle().unwrap();
    world.crash_everywhere(true);
}

/// Opens the store, formatting it first if necessary, and runs random operations.
fn run_until_fault<H: Generate>(world: &mut World<H>) -> Result<(), StoreError> {
    match world.open() {
        Err(error) if world.allowed.permits(&error) => {
            world.init(&formatted(1))?;
            world.open()?;
        }
        result => result?,
    }
    for _ in 0..40 {
        world.step()?;
    }
    Ok(())
}

/// Runs a node four times. Each run ends in a kill or a failed sync, sometimes followed by a power loss.
fn random_run<H: Generate>(seed: u64) {
    let mut world = if seed % 16 < 2 { World::<H>::new(seed) } else { started(seed) };
    for _ in 0..4 {
        let bound = if world.rng.below(2) == 0 { 12 } else { 80 };
        match world.rng.below(2) {
            0 => world.dir.get().killed_after = world.rng.below(bound),
            _ => world.dir.get().sync_fails_after = world.rng.below(bound / 4),
        }
        if let Err(error) = run_until_fault(&mut world) {
            assert!(matches!(error, StoreError::Io(_)) && world.dir.get().failed, "{error}");
        }
        world.crash(|machine, rng| match rng.below(4) {
            0 => machine,
            1 => machine.evict(),
            _ => machine.power_loss(|| WriteOutcome::generate(rng)),
        });
    }
    world.crash(|machine, rng| machine.power_loss(|| WriteOutcome::generate(rng)));
    assert!(world.restart());
}

#[test]
fn random_power_loss_keeps_acknowledged_writes() {
    for seed in crate::sweep::seeds(0..count(500)) {
        let run = if seed % 2 == 0 { random_run::<HardState> } else { random_run::<IncrementalState> };
        assert!(std::panic::catch_unwind(|| run(seed)).is_ok(), "run {seed} fails");
    }
}

/// A client knows the format and the segment's number, but not the secret.
#[test]
fn recovery_ignores_frame_embedded_in_value() {
    let mut other = started::<HardState>(1);
    for _ in 0..6 {
        write(&mut other, vec![1]);
    }
    let mut frame = vec![0; BLOCK];
    other.dir.open("log-0000000001", false).unwrap().read(7 * BLOCK as u64, &mut frame).unwrap();
    // One of the copies is block-aligned, wherever the value starts.
    let copies = (0..100).flat_map(|_| frame.iter().copied().take(BLOCK - 1)).collect();

    let mut world = started::<HardState>(2);
    world.dir.get().killed_after = 90;
    world.write(&[append(world.image(), copies)]).unwrap_err();
    world.crash(|machine, _| machine);
    assert!(world.restart());
}

#[test]
fn repeated_restarts_keep_directory_bounded() {
    let mut world = started::<HardState>(0);
    write(&mut world, vec![1]);
    snapshot(&mut world, 100);
    for start in 0..1000 {
        // Each run leaves behind a complete or partial snapshot file that no frame references.
        world.dir.get().killed_after = 2 + start % 5;
        let _ = world.store.disk().stage_snapshot(LogIndex(9), Default::default(), &|out| out(&[1; 100]));
        world.crash(|machine, rng| machine.power_loss(|| WriteOutcome::generate(rng)));
        world.open().unwrap();
        world.maintain().unwrap();
        let machine = world.machine();
        assert!(machine.files().len() <= 8 && machine.used() <= 32 * BLOCK as u64, "{:?}", machine.files());
    }
}
