//! Tests with full disks of many sizes. At every start, `World::open` checks that nothing acknowledged is lost.

use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::snapshot::{LogBase, Spool as _, SpoolStatus};
use quorumscope_core::storage::Write;
use quorumscope_core::types::LogIndex;

use super::simulated::WriteOutcome;
use super::world::World;
use super::{Generate, IncrementalState, append, compact, count, formatted, last};
use crate::storage::disk::directory::BLOCK;
use crate::storage::store::{Store, StoreError};

const VALUE: usize = 3 * BLOCK;

/// Entries retained in the log before the snapshot index, as in Raft and Paxos.
const RETAINED: u64 = 64;

fn on_disk<H: Generate>(seed: u64, blocks: u64) -> World<H> {
    let mut world = World::new(seed);
    world.dir.get().machine.capacity = blocks * BLOCK as u64;
    world.init(&formatted(1)).unwrap();
    world.open().unwrap();
    world
}

fn write<H: Generate>(world: &mut World<H>, bytes: usize) {
    world.write(&[append(world.image(), vec![1; bytes])]).unwrap();
}

/// Stages a snapshot of the whole log and writes the frame that references it. Format 1 does not compress it.
fn snapshot<H: Generate>(world: &mut World<H>, bytes: usize) -> Result<(), StoreError> {
    let end = last(world.image());
    let base = LogBase { index: LogIndex(end.index.0.saturating_sub(RETAINED)), ..end };
    let base = if base.index > world.image().base.index { base } else { world.image().base };
    let write = compact(end, base, vec![7; bytes]);
    let snapshot = write.snapshot.clone().unwrap();
    world.store.disk().stage_snapshot(snapshot.meta.index, snapshot.meta.digest, &|out| snapshot.data.write_to(out))?;
    world.write(&[write])
}

/// Simulates another program using up all free space.
fn fill<H: Generate>(world: &World<H>) {
    let machine = &mut world.dir.get().machine;
    machine.foreign += machine.free();
}

/// Adds values until even a snapshot frees no space for more. Returns the state size in bytes.
fn grow<H: Generate>(world: &mut World<H>, mut state: usize) -> usize {
    loop {
        let before = state;
        while world.store.disk().admit(VALUE) {
            write(world, VALUE);
            state += VALUE;
            if world.rng.below(3) == 0 {
                world.maintain().unwrap();
            }
        }
        if state == before {
            return state;
        }
        snapshot(world, state).expect("the next snapshot has space");
        world.maintain().unwrap();
    }
}

fn fills_and_recovers<H: Generate>(blocks: u64) {
    let mut world = on_disk::<H>(blocks, blocks);
    for _ in 0..2 {
        let state = grow(&mut world, 0);
        assert!(state as u64 >= blocks * BLOCK as u64 / 4, "{blocks} blocks hold only {state} bytes");
        assert_eq!(world.dir.get().pauses, 0, "no write waits on {blocks} blocks");
        world.crash(|machine, rng| machine.power_loss(|| WriteOutcome::generate(rng)));
        assert!(world.restart());
        for _ in 0..5 {
            write(&mut world, 10);
        }
        snapshot(&mut world, 0).unwrap();
        world.maintain().unwrap();
        assert!(world.store.disk().has_free_space(), "{blocks} blocks have space after the deletes");
        assert_eq!(world.dir.get().pauses, 0, "no delete waits on {blocks} blocks");
    }
}

#[test]
fn filling_store_rejects_early_and_recovers_after_deletes() {
    for blocks in (150..).step_by(23).take(count(20) as usize) {
        if blocks % 2 == 0 {
            fills_and_recovers::<HardState>(blocks)
        } else {
            fills_and_recovers::<IncrementalState>(blocks)
        }
    }
}

/// The retained entries alone are larger than the disk.
#[test]
fn overwriting_one_value_never_fills_the_disk() {
    let mut world = on_disk::<HardState>(0, 150);
    for _ in 0..200 {
        assert!(world.store.disk().admit(VALUE));
        write(&mut world, VALUE);
        if world.store.disk().is_tight() {
            snapshot(&mut world, VALUE).unwrap();
        }
        world.maintain().unwrap();
    }
}

#[test]
fn reserve_fits_snapshot_on_externally_filled_disk() {
    let mut world = on_disk::<HardState>(0, 200);
    for _ in 0..6 {
        write(&mut world, VALUE);
    }
    world.maintain().unwrap();
    world = world.recorded();
    fill(&world);
    world.maintain().unwrap();
    assert!(!world.store.disk().has_free_space());
    snapshot(&mut world, 6 * VALUE).unwrap();
    write(&mut world, 10);
    assert_eq!(world.dir.get().pauses, 0);
    world.dir.get().machine.foreign = 0;
    world.maintain().unwrap();
    assert!(world.store.disk().has_free_space());
    world.crash_everywhere(false);
}

#[test]
fn oversized_snapshot_does_not_block_log() {
    let mut world = on_disk::<HardState>(0, 100);
    write(&mut world, 10);
    assert!(matches!(snapshot(&mut world, 100 * BLOCK), Err(StoreError::Full(_))));
    assert!(!world.store.disk().has_free_space());
    write(&mut world, 10);
    snapshot(&mut world, BLOCK).unwrap();
    assert!(world.store.disk().has_free_space() && world.dir.get().pauses == 0);
}

/// Writes until one write has blocked. Between writes, another program takes all space that the store frees.
fn stall<H: Generate>(world: &mut World<H>, write: impl Fn(&World<H>) -> Write<H>) {
    while world.dir.get().pauses == 0 {
        fill(world);
        world.write(&[write(world)]).unwrap();
    }
    fill(world);
}

#[test]
fn full_disk_blocks_writes_but_not_restarts() {
    let mut world = on_disk::<IncrementalState>(0, 200);
    world.maintain().unwrap();
    // The hard state is larger than the space reserved for startup.
    stall(&mut world, |world| Write {
        hard: Some(IncrementalState(vec![u64::MAX; 2_000])),
        ..append(world.image(), vec![1])
    });
    assert!(!world.store.disk().is_stalled());
    world.store.idle().unwrap();
    for _ in 0..3 {
        world.crash(|machine, _| machine);
        assert!(world.restart());
        fill(&world);
    }
}

#[test]
fn out_of_space_sync_failure_stops_store() {
    let mut world = on_disk::<HardState>(0, 200);
    world.dir.get().sync_fails_after = 0;
    world.dir.get().sync_lacks_space = true;
    let failure = world.write(&[append(world.image(), vec![1])]).unwrap_err();
    assert!(matches!(failure, StoreError::Io(_)), "{failure}");
    assert_eq!((world.store.write(&[]), world.dir.get().pauses), (Err(failure), 0));
}

/// Simulates a follower that applies random writes without admission control while another program
/// keeps filling the disk.
fn random_run<H: Generate>(seed: u64) -> u64 {
    let mut world = on_disk::<H>(seed, 300);
    let mut pauses = 0;
    for _ in 0..3 {
        world.dir.get().killed_after = world.rng.below(400);
        for _ in 0..60 {
            if world.rng.below(4) > 0 {
                fill(&world);
            }
            match world.step() {
                Ok(()) | Err(StoreError::Full(_)) => {}
                Err(error) => {
                    assert!(matches!(error, StoreError::Io(_)) && world.dir.get().failed, "{error}");
                    break;
                }
            }
        }
        pauses += world.dir.get().pauses;
        world.crash(|machine, rng| machine.power_loss(|| WriteOutcome::generate(rng)));
        world.dir.get().machine.foreign = 0;
        assert!(world.restart());
    }
    pauses
}

#[test]
fn power_loss_on_full_disk_keeps_acknowledged_writes() {
    let run = |seed| {
        let run = if seed % 2 == 0 { random_run::<HardState> } else { random_run::<IncrementalState> };
        std::panic::catch_unwind(|| run(seed)).unwrap_or_else(|_| panic!("run {seed} fails"))
    };
    assert!(crate::sweep::seeds(0..count(100)).map(run).sum::<u64>() > 0, "some writes waited");
}

/// A state machine may grow by more than its commands, for example by their cached results.
#[test]
fn checkpoint_that_outgrows_its_commands_is_counted() {
    let mut world = on_disk::<IncrementalState>(1, 1_000);
    write(&mut world, 1);
    assert!(world.store.disk().admit(1));
    world.store.disk().set_checkpoint_bytes(1_000 * BLOCK as u64);
    write(&mut world, 1);
    assert!(!world.store.disk().admit(1));
}

/// A received snapshot that is larger than the disk waits outside the writer, unless it fits when compressed.
#[test]
fn oversized_received_snapshot_does_not_block_log() {
    for compresses in [false, true] {
        let mut world = on_disk::<HardState>(1, 200);
        if compresses {
            world.upgrade_format().unwrap();
        }
        write(&mut world, VALUE);
        world.maintain().unwrap();
        let end = last(world.image());
        let received: Write<HardState> = compact(end, end, Vec::new());
        let state = vec![7_u8; 300 * BLOCK];
        let file = world.store.disk().create(&received.snapshot.unwrap().meta, state.len() as u64).unwrap();
        assert!(file.try_append(state.into()));
        while matches!(file.status(), SpoolStatus::Writing) {
            std::thread::yield_now();
        }
        assert_eq!(matches!(file.status(), SpoolStatus::DiskFull), !compresses);
        write(&mut world, VALUE);
        world.dir.get().machine.capacity *= 4;
        world.maintain().unwrap();
        while matches!(file.status(), SpoolStatus::DiskFull) {
            std::thread::yield_now();
        }
        assert!(matches!(file.status(), SpoolStatus::Complete(_)));
    }
}
