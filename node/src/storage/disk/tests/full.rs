//! Tests with full disks of many sizes. At every start, `StoreHarness::open` checks that nothing acknowledged is lost.

use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::snapshot::{LogBase, Spool as _, SpoolStatus};
use quorumscope_core::storage::Write;
use quorumscope_core::types::LogIndex;
use quorumscope_harness::wait_until;

use super::simulated::WriteOutcome;
use super::world::{CrashDepth, StoreHarness};
use super::{
    IncrementalState, RandomHardState, append_write, formatted_image, last_position, run_count, snapshot_write,
};
use crate::storage::disk::directory::BLOCK_BYTES;
use crate::storage::store::{Store, StoreError};

const VALUE_BYTES: usize = 3 * BLOCK_BYTES;

/// Entries retained in the log before the snapshot index, as in Raft and Paxos.
const RETAINED_ENTRIES: u64 = 64;

fn open_on_disk<H: RandomHardState>(seed: u64, blocks: u64) -> StoreHarness<H> {
    let mut harness = StoreHarness::new(seed);
    harness.dir.process().sim_disk.capacity = blocks * BLOCK_BYTES as u64;
    harness.init(&formatted_image(1)).unwrap();
    harness.open().unwrap();
    harness
}

fn append_value<H: RandomHardState>(harness: &mut StoreHarness<H>, bytes: usize) {
    harness.write(&[append_write(harness.image(), vec![1; bytes])]).unwrap();
}

/// Stages a snapshot of the whole log and writes the frame that references it. The oldest format does not compress it.
fn take_snapshot<H: RandomHardState>(harness: &mut StoreHarness<H>, bytes: usize) -> Result<(), StoreError> {
    let end = last_position(harness.image());
    let base = LogBase { index: LogIndex(end.index.0.saturating_sub(RETAINED_ENTRIES)), ..end };
    let base = if base.index > harness.image().base.index { base } else { harness.image().base };
    let write = snapshot_write(end, base, vec![7; bytes]);
    let snapshot = write.snapshot.clone().unwrap();
    harness
        .store
        .disk()
        .stage_snapshot(snapshot.meta.index, snapshot.meta.digest, &|out| snapshot.data.write_to(out))?;
    harness.write(&[write])
}

/// Simulates another program using up all free space.
fn fill_disk<H: RandomHardState>(harness: &StoreHarness<H>) {
    let sim_disk = &mut harness.dir.process().sim_disk;
    sim_disk.foreign_bytes += sim_disk.free_bytes();
}

/// Adds values until even a snapshot frees no space for more. Returns the state size in bytes.
fn grow_until_full<H: RandomHardState>(harness: &mut StoreHarness<H>, mut state_bytes: usize) -> usize {
    loop {
        let bytes_before = state_bytes;
        while harness.store.disk().admit(VALUE_BYTES) {
            append_value(harness, VALUE_BYTES);
            state_bytes += VALUE_BYTES;
            if harness.rng.below(3) == 0 {
                harness.maintain().unwrap();
            }
        }
        if state_bytes == bytes_before {
            return state_bytes;
        }
        take_snapshot(harness, state_bytes).expect("the next snapshot has space");
        harness.maintain().unwrap();
    }
}

fn check_fill_and_recovery<H: RandomHardState>(blocks: u64) {
    let mut harness = open_on_disk::<H>(blocks, blocks);
    for _ in 0..2 {
        let state_bytes = grow_until_full(&mut harness, 0);
        assert!(state_bytes as u64 >= blocks * BLOCK_BYTES as u64 / 4, "{blocks} blocks hold only {state_bytes} bytes");
        assert_eq!(harness.dir.process().pauses, 0, "no write waits on {blocks} blocks");
        harness.crash(|sim_disk, rng| sim_disk.power_loss(|| WriteOutcome::generate(rng)));
        assert!(harness.restart());

        // Deleting everything frees space without blocking.
        for _ in 0..5 {
            append_value(&mut harness, 10);
        }
        take_snapshot(&mut harness, 0).unwrap();
        harness.maintain().unwrap();
        assert!(harness.store.disk().has_free_space(), "{blocks} blocks have space after the deletes");
        assert_eq!(harness.dir.process().pauses, 0, "no delete waits on {blocks} blocks");
    }
}

#[test]
fn filling_store_rejects_early_and_recovers_after_deletes() {
    for blocks in (150..).step_by(23).take(run_count(20) as usize) {
        if blocks % 2 == 0 {
            check_fill_and_recovery::<HardState>(blocks)
        } else {
            check_fill_and_recovery::<IncrementalState>(blocks)
        }
    }
}

/// The retained entries alone are larger than the disk.
#[test]
fn overwriting_one_value_never_fills_the_disk() {
    let mut harness = open_on_disk::<HardState>(0, 150);
    for _ in 0..200 {
        assert!(harness.store.disk().admit(VALUE_BYTES));
        append_value(&mut harness, VALUE_BYTES);
        if harness.store.disk().is_space_tight() {
            take_snapshot(&mut harness, VALUE_BYTES).unwrap();
        }
        harness.maintain().unwrap();
    }
}

#[test]
fn reserve_fits_snapshot_on_externally_filled_disk() {
    let mut harness = open_on_disk::<HardState>(0, 200);
    for _ in 0..6 {
        append_value(&mut harness, VALUE_BYTES);
    }
    harness.maintain().unwrap();

    // The reserve has space for a snapshot after another program has filled the disk.
    harness = harness.with_recording();
    fill_disk(&harness);
    harness.maintain().unwrap();
    assert!(!harness.store.disk().has_free_space());
    take_snapshot(&mut harness, 6 * VALUE_BYTES).unwrap();
    append_value(&mut harness, 10);
    assert_eq!(harness.dir.process().pauses, 0);

    // The store accepts data again once the other program frees its space.
    harness.dir.process().sim_disk.foreign_bytes = 0;
    harness.maintain().unwrap();
    assert!(harness.store.disk().has_free_space());
    harness.check_crash_points(CrashDepth::Single);
}

#[test]
fn oversized_snapshot_does_not_block_log() {
    let mut harness = open_on_disk::<HardState>(0, 100);
    append_value(&mut harness, 10);
    assert!(matches!(take_snapshot(&mut harness, 100 * BLOCK_BYTES), Err(StoreError::Full(_))));
    assert!(!harness.store.disk().has_free_space());
    append_value(&mut harness, 10);
    take_snapshot(&mut harness, BLOCK_BYTES).unwrap();
    assert!(harness.store.disk().has_free_space() && harness.dir.process().pauses == 0);
}

/// Writes until one write has blocked. Between writes, another program takes all space that the store frees.
fn write_until_stalled<H: RandomHardState>(
    harness: &mut StoreHarness<H>,
    next_write: impl Fn(&StoreHarness<H>) -> Write<H>,
) {
    while harness.dir.process().pauses == 0 {
        fill_disk(harness);
        harness.write(&[next_write(harness)]).unwrap();
    }
    fill_disk(harness);
}

#[test]
fn full_disk_blocks_writes_but_not_restarts() {
    let mut harness = open_on_disk::<IncrementalState>(0, 200);
    harness.maintain().unwrap();
    // The hard state is larger than the space reserved for startup.
    write_until_stalled(&mut harness, |harness| Write {
        hard: Some(IncrementalState(vec![u64::MAX; 2_000])),
        ..append_write(harness.image(), vec![1])
    });
    assert!(!harness.store.disk().is_stalled());
    harness.store.idle().unwrap();
    for _ in 0..3 {
        harness.crash(|sim_disk, _| sim_disk);
        assert!(harness.restart());
        fill_disk(&harness);
    }
}

#[test]
fn out_of_space_sync_failure_stops_store() {
    let mut harness = open_on_disk::<HardState>(0, 200);
    harness.dir.process().syncs_until_failure = 0;
    harness.dir.process().sync_lacks_space = true;
    let failure = harness.write(&[append_write(harness.image(), vec![1])]).unwrap_err();
    assert!(matches!(failure, StoreError::Io(_)), "{failure}");
    assert_eq!((harness.store.write(&[]), harness.dir.process().pauses), (Err(failure), 0));
}

/// Simulates a follower that applies random writes without admission control while another program
/// keeps filling the disk.
fn run_on_filling_disk<H: RandomHardState>(seed: u64) -> u64 {
    let mut harness = open_on_disk::<H>(seed, 300);
    let mut pauses = 0;
    for _ in 0..3 {
        harness.dir.process().operations_until_kill = harness.rng.below(400);
        for _ in 0..60 {
            if harness.rng.below(4) > 0 {
                fill_disk(&harness);
            }
            match harness.step() {
                Ok(()) | Err(StoreError::Full(_)) => {}
                Err(error) => {
                    assert!(matches!(error, StoreError::Io(_)) && harness.dir.process().has_failed, "{error}");
                    break;
                }
            }
        }
        pauses += harness.dir.process().pauses;
        harness.crash(|sim_disk, rng| sim_disk.power_loss(|| WriteOutcome::generate(rng)));
        harness.dir.process().sim_disk.foreign_bytes = 0;
        assert!(harness.restart());
    }
    pauses
}

#[test]
fn power_loss_on_full_disk_keeps_acknowledged_writes() {
    let mut pauses = 0;
    for seed in crate::sweep::seeds(0..run_count(100)) {
        let run =
            if seed % 2 == 0 { run_on_filling_disk::<HardState> } else { run_on_filling_disk::<IncrementalState> };
        pauses += std::panic::catch_unwind(|| run(seed)).unwrap_or_else(|_| panic!("run {seed} fails"));
    }
    assert!(pauses > 0, "some writes waited");
}

/// A state machine may grow by more than its commands, for example by their cached results.
#[test]
fn checkpoint_that_outgrows_its_commands_is_counted() {
    let mut harness = open_on_disk::<IncrementalState>(1, 1_000);
    append_value(&mut harness, 1);
    assert!(harness.store.disk().admit(1));
    harness.store.disk().set_checkpoint_bytes(1_000 * BLOCK_BYTES as u64);
    append_value(&mut harness, 1);
    assert!(!harness.store.disk().admit(1));
}

/// A received snapshot that is larger than the disk waits outside the writer, unless it fits when compressed.
#[test]
fn oversized_received_snapshot_does_not_block_log() {
    for compresses in [false, true] {
        let mut harness = open_on_disk::<HardState>(1, 200);
        if compresses {
            harness.upgrade_format().unwrap();
        }
        append_value(&mut harness, VALUE_BYTES);
        harness.maintain().unwrap();

        // Receive a snapshot that is larger than the disk.
        let end = last_position(harness.image());
        let received: Write<HardState> = snapshot_write(end, end, Vec::new());
        let state = vec![7_u8; 300 * BLOCK_BYTES];
        let file = harness.store.disk().create(&received.snapshot.unwrap().meta, state.len() as u64).unwrap();
        assert!(file.try_append(state.into()));
        wait_until("the file is complete or fills the disk", || !matches!(file.status(), SpoolStatus::Writing));
        assert_eq!(matches!(file.status(), SpoolStatus::DiskFull), !compresses);
        append_value(&mut harness, VALUE_BYTES);

        // The transfer completes once the disk has space.
        harness.dir.process().sim_disk.capacity *= 4;
        harness.maintain().unwrap();
        wait_until("the transfer ends", || !matches!(file.status(), SpoolStatus::DiskFull));
        assert!(matches!(file.status(), SpoolStatus::Complete(_)));
    }
}
