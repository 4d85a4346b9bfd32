//! Tests with flipped bits, read errors, and truncated, zeroed or missing files. The store must recover everything or
//! report an error.

use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::snapshot::LogBase;
use quorumscope_core::storage::{DiskImage, Write};
use quorumscope_core::types::{NodeId, Term};

use super::simulated::{FileFault, SimDirectory, SimDisk, WriteOutcome};
use super::world::{CrashDepth, StoreHarness, new_store};
use super::{
    IncrementalState, RandomHardState, append_write, empty_write, formatted_image, last_position, random_batch,
    run_count, snapshot_write, without_incarnation,
};
use crate::storage::disk::NEWEST_FORMAT;
use crate::storage::disk::RepairRejection;
use crate::storage::disk::directory::{BLOCK_BYTES, Directory};
use crate::storage::store::{Store, StoreError};

#[derive(Clone, Copy, PartialEq)]
enum Crash {
    Kill,
    PowerLoss,
}

/// The number of times that each outcome occurred.
#[derive(Debug, Default)]
struct OutcomeCounts {
    started: u32,
    damaged: u32,
    lost_tail: u32,
    unusable: u32,
    unreadable: u32,
}

fn recover_from<H: RandomHardState>(sim_disk: SimDisk) -> Result<DiskImage<H>, StoreError> {
    new_store(&SimDirectory::new(sim_disk, 0), NEWEST_FORMAT).start(|_| Ok(())).map(|image| without_incarnation(&image))
}

/// Whether `recovered` equals `written`, except for entries that the snapshot covers.
pub(super) fn is_complete<H: RandomHardState>(recovered: &DiskImage<H>, written: &DiskImage<H>) -> bool {
    let mut shortened = written.clone();
    let compact = written.snapshot.as_ref().map(|snapshot| snapshot.meta.base());
    shortened.apply(&Write { compact, ..empty_write() }).unwrap();
    recovered == written || *recovered == shortened
}

fn check_recovery<H: RandomHardState>(sim_disk: SimDisk, written: &DiskImage<H>, counts: &mut OutcomeCounts) {
    let raft = crate::storage::disk::repair::as_raft(&written.hard);
    match recover_from::<H>(sim_disk) {
        Ok(image) => {
            assert!(is_complete(&image, written), "damage changes the content silently");
            counts.started += 1;
        }
        Err(StoreError::Damaged(damage)) => {
            let reported = HardState { current_term: damage.term, voted_for: damage.vote, promise: damage.promise };
            assert_eq!((Some(&reported), damage.last), (raft, last_position(written)));
            counts.damaged += 1;
        }
        Err(StoreError::LostTail { .. }) => counts.lost_tail += 1,
        Err(StoreError::Unusable(reason)) if reason.ends_with("the end of the log may be lost") => {
            counts.lost_tail += 1
        }
        Err(StoreError::Unusable(_)) if raft.is_none() => counts.unusable += 1,
        Err(StoreError::Io(_)) => counts.unreadable += 1,
        Err(error) => panic!("{error}"),
    }
}

/// Corrupts each block of each file in turn, and removes each file.
fn check_damage_to_every_block<H: RandomHardState>() -> OutcomeCounts {
    let mut counts = OutcomeCounts::default();
    for seed in 0..run_count(12) {
        let mut harness = StoreHarness::<H>::new(seed);
        harness.init(&formatted_image(1)).unwrap();
        for _ in 0..2 {
            harness.open().unwrap();
            for _ in 0..10 {
                harness.step().unwrap();
            }
        }

        // A read error must not shorten the log, even before the slots record its last frame.
        let disk_before_idle = harness.sim_disk();
        harness.store.idle().unwrap();
        let disk_after_idle = harness.sim_disk();
        for (name, length) in disk_after_idle.files() {
            for block in 0..length.div_ceil(BLOCK_BYTES as u64) {
                let start = block * BLOCK_BYTES as u64;
                let remaining_bytes = length - start;
                for range_bytes in [16, 100, BLOCK_BYTES as u64] {
                    let bit = 8 * start + harness.rng.below(8 * range_bytes.min(remaining_bytes));
                    check_recovery(disk_after_idle.clone().flip_bit(&name, bit), harness.image(), &mut counts);
                }
                let mut sim_disk = disk_before_idle.clone();
                sim_disk.unreadable = Some((name.clone(), block as usize));
                check_recovery(sim_disk, harness.image(), &mut counts);
            }
            let dir = SimDirectory::new(disk_after_idle.clone(), 0);
            if name != "slots" && dir.remove(&name).is_ok() {
                check_recovery(dir.process().sim_disk.clone(), harness.image(), &mut counts);
            }
        }
    }
    println!("{counts:?}");
    assert!(counts.started > 0 && counts.lost_tail > 0 && counts.unreadable > 0);
    counts
}

#[test]
fn corruption_never_silently_truncates_raft_log() {
    assert!(check_damage_to_every_block::<HardState>().damaged > 0);
}

#[test]
fn corruption_never_silently_loses_hard_state_update() {
    assert!(check_damage_to_every_block::<IncrementalState>().unusable > 0);
}

/// Crashes after a burst of writes that the slots do not record, and then tries each fault of each file.
fn check_damage_after_burst<H: RandomHardState>(crash: Crash) {
    let loses_power = crash == Crash::PowerLoss;
    let mut counts = OutcomeCounts::default();
    for seed in 0..run_count(12) {
        let mut harness = StoreHarness::<H>::new(seed);
        harness.init(&formatted_image(1)).unwrap();
        harness.open().unwrap();
        for _ in 0..seed {
            harness.step().unwrap();
        }

        let mut before_last = harness.image().clone();
        for _ in 0..=seed {
            harness.store.open_log().unwrap().log.files.ensure_spare().unwrap();
            before_last = harness.image().clone();
            let batch = random_batch(&mut before_last.clone(), &mut harness.rng);
            harness.write(&batch).unwrap();
        }

        let preallocated = super::test_settings("").segment_bytes;
        let sim_disk =
            if loses_power { harness.sim_disk().power_loss(|| WriteOutcome::Lost) } else { harness.sim_disk() };
        for (name, fault) in sim_disk.faults() {
            let case = format!("seed {seed}, {name}, {fault:?}");
            match recover_from::<H>(sim_disk.clone().damage(&name, fault)) {
                Ok(image) if is_complete(&image, harness.image()) => counts.started += 1,
                Ok(image) => {
                    let looks_torn = match fault {
                        FileFault::Zeroed(_) => image == before_last,
                        FileFault::ZeroedFrom(_) => true,
                        FileFault::TruncatedTo(length) => length >= preallocated,
                        FileFault::Deleted => false,
                    };
                    assert!(loses_power && name.starts_with("log-") && looks_torn, "{case}: writes are lost");
                }
                Err(StoreError::Damaged(damage)) if !loses_power => {
                    assert_eq!(damage.last, last_position(harness.image()), "{case}");
                }
                Err(error) => {
                    assert!(error.is_loss(), "{case}: {error}");
                    assert!(name != "watermark" && name != "reserve", "{case}: {error}");
                    counts.unusable += 1;
                }
            }
        }
    }
    assert!(counts.started > 0 && counts.unusable > 0);
}

#[test]
fn damage_after_kill_never_loses_writes() {
    check_damage_after_burst::<HardState>(Crash::Kill);
    check_damage_after_burst::<IncrementalState>(Crash::Kill);
}

#[test]
fn damage_after_power_loss_is_detected_unless_it_looks_torn() {
    check_damage_after_burst::<HardState>(Crash::PowerLoss);
    check_damage_after_burst::<IncrementalState>(Crash::PowerLoss);
}

#[test]
fn write_syncs_once_even_across_segments() {
    let mut harness = StoreHarness::<HardState>::new(0);
    harness.init(&formatted_image(1)).unwrap();
    harness.open().unwrap();
    for _ in 0..12 {
        harness.maintain().unwrap();
        let before = harness.dir.process().syncs_until_failure;
        harness.write(&[append_write(harness.image(), vec![1])]).unwrap();
        assert_eq!(before - harness.dir.process().syncs_until_failure, 1);
    }
    assert!(harness.sim_disk().files().iter().any(|(name, _)| name == "log-0000000004"));
}

#[test]
fn corrupt_slot_cannot_undo_upgrade_or_retirement() {
    let bit_in_first_slot = 200;
    let bit_in_second_slot = 8 * BLOCK_BYTES as u64 + 200;
    for bit in [bit_in_first_slot, bit_in_second_slot] {
        let mut harness = StoreHarness::<HardState>::new(0);
        harness.init(&formatted_image(1)).unwrap();
        harness.open().unwrap();
        harness.upgrade_format().unwrap();
        harness.crash(|sim_disk, _| sim_disk.flip_bit("slots", bit));
        harness.open().unwrap();
        harness.retire();
        harness.crash(|sim_disk, _| sim_disk.flip_bit("slots", bit));
        assert_eq!(harness.open(), Err(StoreError::Retired));
    }
}

/// Builds a store with a vote for n2 in term 4 and three entries, one block each, then corrupts the
/// second entry's frame.
fn store_with_hole(before_crash: impl FnOnce(&mut StoreHarness<HardState>)) -> StoreHarness<HardState> {
    let mut harness = StoreHarness::new(0);
    harness.init(&formatted_image(1)).unwrap();
    harness.open().unwrap();
    for number in 0..3 {
        let mut write = append_write(harness.image(), vec![number]);
        if number == 1 {
            write.hard = Some(HardState { current_term: Term(4), voted_for: Some(NodeId(2)), ..HardState::default() });
        }
        harness.write(&[write]).unwrap();
    }

    before_crash(&mut harness);
    let bit_in_second_entry = 8 * (3 * BLOCK_BYTES as u64 + 20);
    harness.crash(|sim_disk, _| sim_disk.flip_bit("log-0000000001", bit_in_second_entry));
    harness
}

#[test]
fn store_opens_if_snapshot_covers_hole() {
    let base_at = |harness: &StoreHarness<HardState>, position: usize| LogBase {
        index: harness.image().log[position].index,
        term: Term(1),
    };
    let with_snapshot_at = |position| {
        store_with_hole(|harness| {
            harness.write(&[snapshot_write(base_at(harness, position), LogBase::NONE, vec![1])]).unwrap()
        })
    };
    assert!(matches!(with_snapshot_at(0).open(), Err(StoreError::Damaged(_))));

    let mut harness = with_snapshot_at(1).with_recording();
    let compact = Some(base_at(&harness, 1));
    harness.valid_outcomes.images[0].apply(&Write { compact, ..empty_write() }).unwrap();
    harness.open().unwrap();
    assert_eq!(harness.image().log.len(), 1);
    harness.check_crash_points(CrashDepth::Single);
}

#[test]
fn repair_survives_power_loss_at_any_point() {
    let mut harness = store_with_hole(|_| {}).with_recording();
    let mut peer = DiskImage { format: formatted_image::<HardState>(3).format, ..harness.image().clone() };
    peer.hard.voted_for = Some(NodeId(3));
    let mut behind = peer.clone();
    let end = last_position(&peer);
    behind.log.pop();
    let rejected = new_store(&SimDirectory::new(harness.sim_disk(), 0), NEWEST_FORMAT).repair_from(behind.clone());
    assert_eq!(rejected, Err(RepairRejection::Behind(last_position(&behind)).into()));

    peer.apply(&snapshot_write(end, LogBase::NONE, vec![3; 5000])).unwrap();
    peer.apply(&append_write(&peer, vec![4; 5000])).unwrap();
    let DiskImage { format, hard, .. } = harness.image().clone();
    harness.repair(peer.clone(), DiskImage { format, hard, ..peer });
    harness.check_crash_points(CrashDepth::Single);
}
