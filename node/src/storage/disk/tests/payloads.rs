//! Tests of entries that refer to payloads in the hard state.

use quorumscope_core::protocols::paxos::{Ballot, HardState, Vote};
use quorumscope_core::rng::Rng;
use quorumscope_core::storage::Write;
use quorumscope_core::types::{LogIndex, Term};

use super::world::World;
use super::{BLOCK, Generate, entry, formatted, nothing};
use crate::storage::store::Store;

impl Generate for HardState {
    fn generate(round: Term, _: &mut Rng) -> Self {
        Self { promised: Ballot { round, ..Ballot::default() }, ..Self::default() }
    }
}

fn open_world() -> World<HardState> {
    let mut world = World::new(1);
    world.init(&formatted(1)).unwrap();
    world.open().unwrap();
    world
}

/// Writes a vote for a command of `bytes`, and then its entry in another frame.
fn vote_and_commit(world: &mut World<HardState>, index: u64, bytes: usize) {
    let value = entry(index, Term(1), vec![index as u8; bytes]);
    let accepted = vec![Vote { ballot: Ballot::default(), value: value.clone() }];
    let voted = HardState { chosen: LogIndex(index - 1), accepted, ..HardState::default() };
    world.write(&[Write { hard: Some(voted), ..nothing() }]).unwrap();
    let chosen = HardState { chosen: LogIndex(index), ..HardState::default() };
    world.write(&[Write { hard: Some(chosen), append: value.into(), ..nothing() }]).unwrap();
}

#[test]
fn payload_is_written_once_if_format_allows() {
    const BYTES: usize = 20 * BLOCK;
    for (is_upgraded, copies) in [(false, 2), (true, 1)] {
        let mut world = open_world();
        if is_upgraded {
            world.upgrade_format().unwrap();
        }
        vote_and_commit(&mut world, 1, BYTES);
        assert_eq!(world.store.disk().usage().log_bytes / BYTES as u64, copies);
        world.open().unwrap();
    }
}

#[test]
fn references_survive_crashes_and_new_segments() {
    let mut world = open_world();
    world.upgrade_format().unwrap();
    let mut world = world.recorded();
    for (index, bytes) in (1..).zip([BLOCK / 2, BLOCK, BLOCK, BLOCK / 2]) {
        world.maintain().unwrap();
        vote_and_commit(&mut world, index, bytes);
    }
    assert!(world.crash_everywhere(false) > 0);
}
