//! Tests of entries that refer to payloads in the hard state.

use quorumscope_core::protocols::paxos::{Ballot, HardState, Vote};
use quorumscope_core::rng::Rng;
use quorumscope_core::storage::Write;
use quorumscope_core::types::{LogIndex, Term};

use super::world::{CrashDepth, StoreHarness};
use super::{BLOCK_BYTES, RandomHardState, command_entry, empty_write, formatted_image};
use crate::storage::store::Store;

impl RandomHardState for HardState {
    fn generate(round: Term, _: &mut Rng) -> Self {
        Self { promised: Ballot { round, ..Ballot::default() }, ..Self::default() }
    }
}

fn open_new_store() -> StoreHarness<HardState> {
    let mut harness = StoreHarness::new(1);
    harness.init(&formatted_image(1)).unwrap();
    harness.open().unwrap();
    harness
}

/// Writes a vote for a command of `payload_bytes`, and then its entry in another frame.
fn vote_and_commit(harness: &mut StoreHarness<HardState>, index: u64, payload_bytes: usize) {
    let value = command_entry(index, Term(1), vec![index as u8; payload_bytes]);
    let accepted = vec![Vote { ballot: Ballot::default(), value: value.clone() }];
    let voted = HardState { chosen: LogIndex(index - 1), accepted, ..HardState::default() };
    harness.write(&[Write { hard: Some(voted), ..empty_write() }]).unwrap();
    let chosen = HardState { chosen: LogIndex(index), ..HardState::default() };
    harness.write(&[Write { hard: Some(chosen), append: value.into(), ..empty_write() }]).unwrap();
}

#[test]
fn payload_is_written_once_if_format_allows() {
    const PAYLOAD_BYTES: usize = 20 * BLOCK_BYTES;
    for (is_upgraded, copies) in [(false, 2), (true, 1)] {
        let mut harness = open_new_store();
        if is_upgraded {
            harness.upgrade_format().unwrap();
        }
        vote_and_commit(&mut harness, 1, PAYLOAD_BYTES);
        assert_eq!(harness.store.disk().usage().log_bytes / PAYLOAD_BYTES as u64, copies);
        harness.open().unwrap();
    }
}

#[test]
fn references_survive_crashes_and_new_segments() {
    let mut harness = open_new_store();
    harness.upgrade_format().unwrap();
    let mut harness = harness.with_recording();
    for (index, payload_bytes) in (1..).zip([BLOCK_BYTES / 2, BLOCK_BYTES, BLOCK_BYTES, BLOCK_BYTES / 2]) {
        harness.maintain().unwrap();
        vote_and_commit(&mut harness, index, payload_bytes);
    }
    assert!(harness.check_crash_points(CrashDepth::Single) > 0);
}
