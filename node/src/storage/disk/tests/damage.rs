//! Tests with flipped bits, read errors, and truncated, zeroed or missing files. The store must recover everything or
//! report an error.

use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::snapshot::LogBase;
use quorumscope_core::storage::{DiskImage, Write};
use quorumscope_core::types::{NodeId, Term};

use super::simulated::{FileFault, SimDirectory, SimDisk, WriteOutcome};
use super::world::{World, store};
use super::{Generate, IncrementalState, append, compact, content, count, formatted, last, nothing, random_batch};
use crate::storage::disk::NEWEST_FORMAT;
use crate::storage::disk::RepairRejection;
use crate::storage::disk::directory::{BLOCK, Directory};
use crate::storage::store::{Store, StoreError};

/// The number of times that each outcome occurred.
#[derive(Debug, Default)]
struct OutcomeCounts {
    started: u32,
    damaged: u32,
    lost_tail: u32,
    unusable: u32,
    unreadable: u32,
}

fn open<H: Generate>(machine: SimDisk) -> Result<DiskImage<H>, StoreError> {
    store(&SimDirectory::new(machine, 0), NEWEST_FORMAT).start(|_| Ok(())).map(|image| content(&image))
}

/// Whether `recovered` equals `written`, except for entries that the snapshot covers.
pub(super) fn is_complete<H: Generate>(recovered: &DiskImage<H>, written: &DiskImage<H>) -> bool {
    let mut shortened = written.clone();
    let compact = written.snapshot.as_ref().map(|snapshot| snapshot.meta.base());
    shortened.apply(&Write { compact, ..nothing() }).unwrap();
    recovered == written || *recovered == shortened
}

fn check<H: Generate>(machine: SimDisk, written: &DiskImage<H>, counts: &mut OutcomeCounts) {
    let raft = crate::storage::disk::repair::as_raft(&written.hard);
    match open::<H>(machine) {
        Ok(image) => {
            assert!(is_complete(&image, written), "damage changes the content silently");
            counts.started += 1;
        }
        Err(StoreError::Damaged(damage)) => {
            let reported = HardState { current_term: damage.term, voted_for: damage.vote, promise: damage.promise };
            assert_eq!((Some(&reported), damage.last), (raft, last(written)));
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
fn damage_everywhere<H: Generate>() -> OutcomeCounts {
    let mut counts = OutcomeCounts::default();
    for seed in 0..count(12) {
        let mut world = World::<H>::new(seed);
        world.init(&formatted(1)).unwrap();
        for _ in 0..2 {
            world.open().unwrap();
            for _ in 0..10 {
                world.step().unwrap();
            }
        }
        // A read error must not shorten the log, even before the slots record its last frame.
        let unproven = world.machine();
        world.store.idle().unwrap();
        let proven = world.machine();
        for (name, length) in proven.files() {
            for block in 0..length.div_ceil(BLOCK as u64) {
                let start = block * BLOCK as u64;
                let rest = length - start;
                for within in [16, 100, BLOCK as u64] {
                    let bit = 8 * start + world.rng.below(8 * within.min(rest));
                    check(proven.clone().flip(&name, bit), world.image(), &mut counts);
                }
                let mut machine = unproven.clone();
                machine.unreadable = Some((name.clone(), block as usize));
                check(machine, world.image(), &mut counts);
            }
            let dir = SimDirectory::new(proven.clone(), 0);
            if name != "slots" && dir.remove(&name).is_ok() {
                check(dir.get().machine.clone(), world.image(), &mut counts);
            }
        }
    }
    println!("{counts:?}");
    assert!(counts.started > 0 && counts.lost_tail > 0 && counts.unreadable > 0);
    counts
}

#[test]
fn corruption_never_silently_truncates_raft_log() {
    assert!(damage_everywhere::<HardState>().damaged > 0);
}

#[test]
fn corruption_never_silently_loses_hard_state_update() {
    assert!(damage_everywhere::<IncrementalState>().unusable > 0);
}

/// Crashes after a burst of writes that the slots do not record, and then tries each fault of each file.
fn damage_after_burst<H: Generate>(loses_power: bool) {
    let mut counts = OutcomeCounts::default();
    for seed in 0..count(12) {
        let mut world = World::<H>::new(seed);
        world.init(&formatted(1)).unwrap();
        world.open().unwrap();
        for _ in 0..seed {
            world.step().unwrap();
        }
        let mut before_last = world.image().clone();
        for _ in 0..=seed {
            world.store.opened().unwrap().log.files.ensure_spare().unwrap();
            before_last = world.image().clone();
            let batch = random_batch(&mut before_last.clone(), &mut world.rng);
            world.write(&batch).unwrap();
        }
        let preallocated = super::settings("").segment_bytes;
        let machine = if loses_power { world.machine().power_loss(|| WriteOutcome::Lost) } else { world.machine() };
        for (name, fault) in machine.faults() {
            let case = format!("seed {seed}, {name}, {fault:?}");
            match open::<H>(machine.clone().damage(&name, fault)) {
                Ok(image) if is_complete(&image, world.image()) => counts.started += 1,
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
                    assert_eq!(damage.last, last(world.image()), "{case}");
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
    damage_after_burst::<HardState>(false);
    damage_after_burst::<IncrementalState>(false);
}

#[test]
fn damage_after_power_loss_is_detected_unless_it_looks_torn() {
    damage_after_burst::<HardState>(true);
    damage_after_burst::<IncrementalState>(true);
}

#[test]
fn write_syncs_once_even_across_segments() {
    let mut world = World::<HardState>::new(0);
    world.init(&formatted(1)).unwrap();
    world.open().unwrap();
    for _ in 0..12 {
        world.maintain().unwrap();
        let before = world.dir.get().sync_fails_after;
        world.write(&[append(world.image(), vec![1])]).unwrap();
        assert_eq!(before - world.dir.get().sync_fails_after, 1);
    }
    assert!(world.machine().files().iter().any(|(name, _)| name == "log-0000000004"));
}

#[test]
fn corrupt_slot_cannot_undo_upgrade_or_retirement() {
    for bit in [200, 8 * BLOCK as u64 + 200] {
        let mut world = World::<HardState>::new(0);
        world.init(&formatted(1)).unwrap();
        world.open().unwrap();
        world.upgrade_format().unwrap();
        world.crash(|machine, _| machine.flip("slots", bit));
        world.open().unwrap();
        world.retire();
        world.crash(|machine, _| machine.flip("slots", bit));
        assert_eq!(world.open(), Err(StoreError::Retired));
    }
}

/// Builds a store with a vote for n2 in term 4 and three entries, one block each, then corrupts the
/// second entry's frame.
fn with_hole(before_crash: impl FnOnce(&mut World<HardState>)) -> World<HardState> {
    let mut world = World::new(0);
    world.init(&formatted(1)).unwrap();
    world.open().unwrap();
    for number in 0..3 {
        let mut write = append(world.image(), vec![number]);
        if number == 1 {
            write.hard = Some(HardState { current_term: Term(4), voted_for: Some(NodeId(2)), ..HardState::default() });
        }
        world.write(&[write]).unwrap();
    }
    before_crash(&mut world);
    world.crash(|machine, _| machine.flip("log-0000000001", 8 * (3 * BLOCK as u64 + 20)));
    world
}

#[test]
fn store_opens_if_snapshot_covers_hole() {
    let base_at =
        |world: &World<HardState>, position: usize| LogBase { index: world.image().log[position].index, term: Term(1) };
    let covered = |position| {
        with_hole(|world| world.write(&[compact(base_at(world, position), LogBase::NONE, vec![1])]).unwrap())
    };
    assert!(matches!(covered(0).open(), Err(StoreError::Damaged(_))));

    let mut world = covered(1).recorded();
    let compact = Some(base_at(&world, 1));
    world.allowed.images[0].apply(&Write { compact, ..nothing() }).unwrap();
    world.open().unwrap();
    assert_eq!(world.image().log.len(), 1);
    world.crash_everywhere(false);
}

#[test]
fn repair_survives_power_loss_at_any_point() {
    let mut world = with_hole(|_| {}).recorded();
    let mut peer = DiskImage { format: formatted::<HardState>(3).format, ..world.image().clone() };
    peer.hard.voted_for = Some(NodeId(3));
    let mut behind = peer.clone();
    let end = last(&peer);
    behind.log.pop();
    let rejected = store(&SimDirectory::new(world.machine(), 0), NEWEST_FORMAT).repair_from(behind.clone());
    assert_eq!(rejected, Err(RepairRejection::Behind(last(&behind)).into()));

    peer.apply(&compact(end, LogBase::NONE, vec![3; 5000])).unwrap();
    peer.apply(&append(&peer, vec![4; 5000])).unwrap();
    let DiskImage { format, hard, .. } = world.image().clone();
    world.repair(peer.clone(), DiskImage { format, hard, ..peer });
    world.crash_everywhere(false);
}
