//! Tests with full disks of many sizes. At every start, `World::open` checks that nothing acknowledged is lost.

use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::snapshot::Base;
use quorumscope_core::storage::Write;
use quorumscope_core::types::LogIndex;

use super::simulated::Fate;
use super::world::World;
use super::{Drawn, Parts, append, compact, count, formatted, last};
use crate::storage::disk::folder::BLOCK;
use crate::{Store, StoreError};

const VALUE: usize = 3 * BLOCK;

/// Entries retained in the log before the snapshot index, as in Raft and Paxos.
const RETAINED: u64 = 64;

fn on_disk<H: Drawn>(seed: u64, blocks: u64) -> World<H> {
    let mut world = World::new(seed);
    world.folder.get().machine.capacity = blocks * BLOCK as u64;
    world.init(&formatted(1)).unwrap();
    world.open().unwrap();
    world
}

fn write<H: Drawn>(world: &mut World<H>, bytes: usize) {
    world.write(&[append(world.image(), vec![1; bytes])]).unwrap();
}

/// Stages a snapshot of the whole log and writes the frame that references it. Format 1 does not compress it.
fn snapshot<H: Drawn>(world: &mut World<H>, bytes: usize) -> Result<(), StoreError> {
    let end = last(world.image());
    let base = Base { index: LogIndex(end.index.0.saturating_sub(RETAINED)), ..end };
    let base = if base.index > world.image().base.index { base } else { world.image().base };
    let write = compact(end, base, vec![7; bytes]);
    let made = write.snapshot.clone().unwrap();
    world.store.disk().stage_snapshot(made.meta.index, made.meta.digest, &|out| made.data.write_to(out))?;
    world.write(&[write])
}

/// Simulates another program using up all free space.
fn fill<H: Drawn>(world: &World<H>) {
    let machine = &mut world.folder.get().machine;
    machine.foreign += machine.free();
}

/// Adds values until even a snapshot frees no space for more. Returns the state size in bytes.
fn grow<H: Drawn>(world: &mut World<H>, mut state: usize) -> usize {
    loop {
        let before = state;
        while world.store.disk().admit(VALUE) {
            write(world, VALUE);
            state += VALUE;
            if world.rng.below(3) == 0 {
                world.tend().unwrap();
            }
        }
        if state == before {
            return state;
        }
        snapshot(world, state).expect("the next snapshot has its room");
        world.tend().unwrap();
    }
}

fn fills_and_recovers<H: Drawn>(blocks: u64) {
    let mut world = on_disk::<H>(blocks, blocks);
    for _ in 0..2 {
        let state = grow(&mut world, 0);
        assert!(state as u64 >= blocks * BLOCK as u64 / 4, "{blocks} blocks hold only {state} bytes");
        assert_eq!(world.folder.get().pauses, 0, "no write waits on {blocks} blocks");
        world.crash(|machine, rng| machine.cut(|| Fate::draw(rng)));
        assert!(world.restart());
        (0..5).for_each(|_| write(&mut world, 10));
        snapshot(&mut world, 0).unwrap();
        world.tend().unwrap();
        assert!(world.store.disk().has_room(), "{blocks} blocks have room after the deletes");
        assert_eq!(world.folder.get().pauses, 0, "no delete waits on {blocks} blocks");
    }
}

#[test]
fn filling_store_rejects_early_and_recovers_after_deletes() {
    for blocks in (150..).step_by(23).take(count(20) as usize) {
        if blocks % 2 == 0 { fills_and_recovers::<HardState>(blocks) } else { fills_and_recovers::<Parts>(blocks) }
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
        world.tend().unwrap();
    }
}

#[test]
fn reserve_fits_snapshot_on_externally_filled_disk() {
    let mut world = on_disk::<HardState>(0, 200);
    (0..6).for_each(|_| write(&mut world, VALUE));
    world.tend().unwrap();
    world = world.recorded();
    fill(&world);
    world.tend().unwrap();
    assert!(!world.store.disk().has_room());
    snapshot(&mut world, 6 * VALUE).unwrap();
    write(&mut world, 10);
    assert_eq!(world.folder.get().pauses, 0);
    world.folder.get().machine.foreign = 0;
    world.tend().unwrap();
    assert!(world.store.disk().has_room());
    world.cut_everywhere(false);
}

#[test]
fn oversized_snapshot_does_not_block_log() {
    let mut world = on_disk::<HardState>(0, 100);
    write(&mut world, 10);
    assert!(matches!(snapshot(&mut world, 100 * BLOCK), Err(StoreError::Full(_))));
    assert!(!world.store.disk().has_room());
    write(&mut world, 10);
    snapshot(&mut world, BLOCK).unwrap();
    assert!(world.store.disk().has_room() && world.folder.get().pauses == 0);
}

/// Writes until one write has blocked. Between writes, another program takes all space that the store frees.
fn stall<H: Drawn>(world: &mut World<H>, write: impl Fn(&World<H>) -> Write<H>) {
    while world.folder.get().pauses == 0 {
        fill(world);
        world.write(&[write(world)]).unwrap();
    }
    fill(world);
}

#[test]
fn full_disk_blocks_writes_but_not_restarts() {
    let mut world = on_disk::<Parts>(0, 200);
    world.tend().unwrap();
    // The hard state is larger than the space reserved for startup.
    stall(&mut world, |world| Write { hard: Some(Parts(vec![u64::MAX; 2_000])), ..append(world.image(), vec![1]) });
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
    world.folder.get().sync_fails_after = 0;
    world.folder.get().sync_lacks_space = true;
    let failure = world.write(&[append(world.image(), vec![1])]).unwrap_err();
    assert!(matches!(failure, StoreError::Io(_)), "{failure}");
    assert_eq!((world.store.write(&[]), world.folder.get().pauses), (Err(failure), 0));
}

/// Simulates a follower that applies random writes without admission control while another program
/// keeps filling the disk.
fn drawn_run<H: Drawn>(seed: u64) -> u64 {
    let (mut world, mut pauses) = (on_disk::<H>(seed, 300), 0);
    for _ in 0..3 {
        world.folder.get().killed_after = world.rng.below(400);
        for _ in 0..60 {
            if world.rng.below(4) > 0 {
                fill(&world);
            }
            match world.step() {
                Ok(()) | Err(StoreError::Full(_)) => {}
                Err(error) => {
                    assert!(matches!(error, StoreError::Io(_)) && world.folder.get().failed, "{error}");
                    break;
                }
            }
        }
        pauses += world.folder.get().pauses;
        world.crash(|machine, rng| machine.cut(|| Fate::draw(rng)));
        world.folder.get().machine.foreign = 0;
        assert!(world.restart());
    }
    pauses
}

#[test]
fn power_loss_on_full_disk_keeps_acknowledged_writes() {
    let run = |seed| {
        let run = if seed % 2 == 0 { drawn_run::<HardState> } else { drawn_run::<Parts> };
        std::panic::catch_unwind(|| run(seed)).unwrap_or_else(|_| panic!("run {seed} fails"))
    };
    assert!((0..count(100)).map(run).sum::<u64>() > 0, "some writes waited");
}
