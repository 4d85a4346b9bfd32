//! Power loss tests. `docs/explanation/storage.md` lists the invariants, and `StoreHarness::open` checks them at every
//! start.

use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::snapshot::LogBase;
use quorumscope_core::storage::Write;
use quorumscope_core::types::{LogIndex, Term};

use super::simulated::WriteOutcome;
use super::world::{CrashDepth, StoreHarness};
use super::{
    IncrementalState, RandomHardState, append_write, formatted_image, last_position, run_count, snapshot_write,
};
use crate::storage::disk::directory::{BLOCK_BYTES, Directory};
use crate::storage::store::{Store, StoreError};

fn open_new_store<H: RandomHardState>(seed: u64) -> StoreHarness<H> {
    let mut harness = StoreHarness::new(seed);
    harness.init(&formatted_image(1)).unwrap();
    harness.open().unwrap();
    harness
}

fn append_value<H: RandomHardState>(harness: &mut StoreHarness<H>, payload: Vec<u8>) {
    harness.write(&[append_write(harness.image(), payload)]).unwrap();
}

fn take_snapshot<H: RandomHardState>(harness: &mut StoreHarness<H>, bytes: usize) {
    let end = last_position(harness.image());
    harness.write(&[snapshot_write(end, end, vec![7; bytes])]).unwrap();
}

/// Records a run from `init` to `retire`, and simulates a power loss after each operation.
fn check_every_crash_point<H: RandomHardState>() {
    let mut restart_count = 0;
    for seed in 0..run_count(1) {
        let mut harness = StoreHarness::<H>::new(seed).with_recording();
        harness.init(&formatted_image(1)).unwrap();
        for _ in 0..2 {
            harness.open().unwrap();
            for _ in 0..20 {
                harness.step().unwrap();
            }
            harness.upgrade_format().unwrap();
        }
        harness.maintain().unwrap();
        assert!(harness.sim_disk().files().iter().all(|(name, _)| name != "log-0000000001"), "segments were recycled");
        harness.retire();
        restart_count += harness.check_crash_points(CrashDepth::Single);
    }
    println!("{restart_count} restarts");
}

#[test]
fn raft_store_recovers_from_every_crash_point() {
    check_every_crash_point::<HardState>();
}

#[test]
#[ignore = "slow without optimisation"]
fn incremental_store_recovers_from_every_crash_point() {
    check_every_crash_point::<IncrementalState>();
}

#[test]
fn restore_is_atomic() {
    let mut image = formatted_image::<HardState>(1);
    let base = LogBase { index: LogIndex(1 << 32), term: Term(3) };
    image.apply(&snapshot_write(base, base, vec![5; 5000])).unwrap();
    let mut harness = StoreHarness::new(0).with_recording();
    harness.init(&image).unwrap();
    harness.check_crash_points(CrashDepth::Single);
}

/// The start frame must rewrite a frame that is only in the page cache, even if that startup is itself interrupted.
#[test]
fn restart_after_failed_sync_survives_power_loss() {
    let mut restart_count = 0;
    for seed in crate::sweep::seeds(0..run_count(3)) {
        let mut harness = open_new_store::<IncrementalState>(seed);
        for _ in 0..seed % 4 {
            append_value(&mut harness, vec![1]);
        }
        harness.maintain().unwrap();
        harness = harness.with_recording();
        harness.dir.process().syncs_until_failure = 0;
        let batch = [Write { hard: Some(IncrementalState(vec![1])), ..append_write(harness.image(), vec![2; 5000]) }];
        let failure = harness.write(&batch).unwrap_err();
        assert_eq!(harness.store.write(&[]), Err(failure), "a failed sync is never retried");
        restart_count += harness.check_crash_points(CrashDepth::Nested);
    }
    println!("{restart_count} restarts");
}

/// A slot that is only in the page cache must not be the last valid one while the other is being written.
#[test]
fn two_crashes_cannot_corrupt_both_slots() {
    let mut harness = open_new_store::<HardState>(0);
    append_value(&mut harness, vec![1]);
    harness = harness.with_recording();
    harness.store.idle().unwrap();
    harness.check_crash_points(CrashDepth::Nested);
}

/// Opens the store, formatting it first if necessary, and runs random operations.
fn run_until_fault<H: RandomHardState>(harness: &mut StoreHarness<H>) -> Result<(), StoreError> {
    match harness.open() {
        Err(error) if harness.valid_outcomes.permits(&error) => {
            harness.init(&formatted_image(1))?;
            harness.open()?;
        }
        result => result?,
    }
    for _ in 0..40 {
        harness.step()?;
    }
    Ok(())
}

/// Runs a node four times. Each run ends in a kill or a failed sync, sometimes followed by a power loss.
fn run_with_random_crashes<H: RandomHardState>(seed: u64) {
    let mut harness = if seed % 16 < 2 { StoreHarness::<H>::new(seed) } else { open_new_store(seed) };
    for _ in 0..4 {
        let max_operations = if harness.rng.below(2) == 0 { 12 } else { 80 };
        match harness.rng.below(2) {
            0 => harness.dir.process().operations_until_kill = harness.rng.below(max_operations),
            _ => harness.dir.process().syncs_until_failure = harness.rng.below(max_operations / 4),
        }
        if let Err(error) = run_until_fault(&mut harness) {
            assert!(matches!(error, StoreError::Io(_)) && harness.dir.process().has_failed, "{error}");
        }
        harness.crash(|sim_disk, rng| match rng.below(4) {
            0 => sim_disk,
            1 => sim_disk.evict_clean_pages(),
            _ => sim_disk.power_loss(|| WriteOutcome::generate(rng)),
        });
    }
    harness.crash(|sim_disk, rng| sim_disk.power_loss(|| WriteOutcome::generate(rng)));
    assert!(harness.restart());
}

#[test]
fn random_power_loss_keeps_acknowledged_writes() {
    for seed in crate::sweep::seeds(0..run_count(500)) {
        let run = if seed % 2 == 0 {
            run_with_random_crashes::<HardState>
        } else {
            run_with_random_crashes::<IncrementalState>
        };
        assert!(std::panic::catch_unwind(|| run(seed)).is_ok(), "run {seed} fails");
    }
}

/// A client knows the format and the segment's number, but not the secret.
#[test]
fn recovery_ignores_frame_embedded_in_value() {
    let mut other_store = open_new_store::<HardState>(1);
    for _ in 0..6 {
        append_value(&mut other_store, vec![1]);
    }
    let mut frame = vec![0; BLOCK_BYTES];
    other_store.dir.open("log-0000000001", false).unwrap().read(7 * BLOCK_BYTES as u64, &mut frame).unwrap();
    // One of the copies is block-aligned, wherever the value starts.
    let copies = (0..100).flat_map(|_| frame.iter().copied().take(BLOCK_BYTES - 1)).collect();

    let mut harness = open_new_store::<HardState>(2);
    harness.dir.process().operations_until_kill = 90;
    harness.write(&[append_write(harness.image(), copies)]).unwrap_err();
    harness.crash(|sim_disk, _| sim_disk);
    assert!(harness.restart());
}

#[test]
fn repeated_restarts_keep_directory_bounded() {
    let mut harness = open_new_store::<HardState>(0);
    append_value(&mut harness, vec![1]);
    take_snapshot(&mut harness, 100);
    for start in 0..1000 {
        // Each run leaves behind a complete or partial snapshot file that no frame references.
        harness.dir.process().operations_until_kill = 2 + start % 5;
        let _ = harness.store.disk().stage_snapshot(LogIndex(9), Default::default(), &|out| out(&[1; 100]));
        harness.crash(|sim_disk, rng| sim_disk.power_loss(|| WriteOutcome::generate(rng)));
        harness.open().unwrap();
        harness.maintain().unwrap();
        let sim_disk = harness.sim_disk();
        assert!(
            sim_disk.files().len() <= 8 && sim_disk.used_bytes() <= 32 * BLOCK_BYTES as u64,
            "{:?}",
            sim_disk.files()
        );
    }
}
