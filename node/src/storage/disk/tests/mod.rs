//! Tests of the durable store, and their shared helpers.

mod damage;
mod full;
mod large;
mod payloads;
mod power_cut;
mod real;
mod repair;
mod shared;
mod simulated;
mod world;

use std::fmt::Debug;
use std::sync::Arc;

use quorumscope_core::entry::{DurabilityClass, Entry, EntryKind, Tags};
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::rng::Rng;
use quorumscope_core::snapshot::{LogBase, Snapshot, SnapshotMeta};
use quorumscope_core::storage::{DiskImage, Hard, Write};
use quorumscope_core::types::{
    ClientId, Digest, Incarnation, LogIndex, NodeId, RequestNumber, Term, TimeDelta, WallTime, WriteId,
};
use serde::{Deserialize, Serialize};

use super::directory::BLOCK_BYTES;
use super::{DiskSettings, Identity, StorableState};

const CLUSTER: u64 = 7;

/// The number of runs of a test. `QUORUMSCOPE_STORE_EFFORT` multiplies it.
fn run_count(default_runs: u64) -> u64 {
    let effort: u64 =
        std::env::var("QUORUMSCOPE_STORE_EFFORT").map_or(1, |effort| effort.parse().expect("a whole number"));
    default_runs * effort
}

/// Uses segments of four blocks, so that a short run fills and recycles many. Some random snapshots count as large.
fn test_settings(dir: impl Into<std::path::PathBuf>) -> DiskSettings {
    let identity = Identity { cluster: CLUSTER, node: NodeId(1), key: [1; 32], protocol: "raft".into() };
    DiskSettings {
        segment_bytes: 4 * BLOCK_BYTES as u64,
        large_snapshot_bytes: BLOCK_BYTES as u64,
        ..DiskSettings::new(dir, identity)
    }
}

fn formatted_image<H: Hard>(node: u32) -> DiskImage<H> {
    DiskImage::formatted(CLUSTER, NodeId(node), Membership::from_voters([1, 2, 3].map(NodeId).to_vec()))
}

/// The image without its incarnation.
fn without_incarnation<H: Clone>(image: &DiskImage<H>) -> DiskImage<H> {
    DiskImage { incarnation: Incarnation(0), ..image.clone() }
}

/// The index and term of the last entry.
fn last_position<H>(image: &DiskImage<H>) -> LogBase {
    image.log.last().map_or(image.base, |entry| LogBase { index: entry.index, term: entry.term })
}

/// A hard state that tests can generate randomly.
trait RandomHardState: StorableState + Debug + PartialEq {
    fn generate(term: Term, rng: &mut Rng) -> Self;
}

impl RandomHardState for HardState {
    fn generate(current_term: Term, rng: &mut Rng) -> Self {
        let candidate = NodeId(rng.below(4) as _);
        let voted_for = if candidate.0 > 0 { Some(candidate) } else { None };
        Self { current_term, voted_for, promise: TimeDelta(current_term.0) }
    }
}

/// An incrementally written hard state that reveals both lost and duplicated writes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct IncrementalState(Vec<u64>);

impl Hard for IncrementalState {
    fn merge(&mut self, later: Self) {
        self.0.extend(later.0);
    }
}

impl RandomHardState for IncrementalState {
    fn generate(_: Term, rng: &mut Rng) -> Self {
        Self(vec![rng.below(100)])
    }
}

fn empty_write<H>() -> Write<H> {
    let write_id = WriteId { incarnation: Incarnation(1), sequence: 1 };
    Write { write_id, hard: None, truncate: None, append: Default::default(), snapshot: None, compact: None }
}

fn command_entry(index: u64, term: Term, payload: Vec<u8>) -> Arc<Entry> {
    Arc::new(Entry {
        index: LogIndex(index),
        term,
        kind: EntryKind::Command,
        log_time: WallTime(0),
        client: ClientId(1),
        number: RequestNumber(index),
        class: DurabilityClass::Critical,
        tags: Tags::new(),
        payload: payload.into(),
    })
}

/// A write that appends one entry to the image's log.
fn append_write<H>(image: &DiskImage<H>, payload: Vec<u8>) -> Write<H> {
    let LogBase { index, term } = last_position(image);
    Write { append: [command_entry(index.0 + 1, term.max(Term(1)), payload)].into_iter().collect(), ..empty_write() }
}

/// A write of a snapshot through `covered`, which compacts the log up to `base`.
fn snapshot_write<H>(covered: LogBase, base: LogBase, data: Vec<u8>) -> Write<H> {
    let membership = Membership::from_voters(vec![NodeId(1)]);
    let digest = Digest(crc32c::crc32c(&data).into());
    let meta = SnapshotMeta {
        index: covered.index,
        term: covered.term,
        log_time: WallTime(0),
        membership,
        digest,
        subscription: None,
    };
    Write { snapshot: Some(Arc::new(Snapshot { meta, data: data.into() })), compact: Some(base), ..empty_write() }
}

/// Generates a random payload: usually a few bytes, sometimes up to three blocks.
fn random_bytes(rng: &mut Rng) -> Vec<u8> {
    let length = if rng.below(5) == 0 { rng.below(3 * BLOCK_BYTES as u64) } else { rng.below(40) };
    vec![1 + rng.below(255) as u8; length as usize]
}

/// Generates a random write that is valid for `image`: entries, a vote, a truncation, or a local or received snapshot.
fn random_write<H: RandomHardState>(image: &DiskImage<H>, rng: &mut Rng) -> Write<H> {
    let mut write: Write<H> = empty_write();
    let LogBase { index, mut term } = last_position(image);
    let snapshot_index = image.snapshot.as_ref().map_or(0, |snapshot| snapshot.meta.index.0);
    let base_at = |index| match image.entries(LogIndex(index), LogIndex(index)) {
        [entry] => LogBase { index: entry.index, term: entry.term },
        _ => image.base,
    };

    match rng.below(12) {
        // A local snapshot of a recent entry.
        0 | 1 if index.0 > snapshot_index => {
            let new_snapshot_index = index.0 - rng.below((index.0 - snapshot_index).min(3));
            let base_index = new_snapshot_index.saturating_sub(rng.below(4));
            write = snapshot_write(base_at(new_snapshot_index), base_at(base_index), random_bytes(rng));
        }
        // A snapshot from a new leader.
        2 => {
            term.0 += 1;
            let received_index = (index.0 + rng.below(4)).saturating_sub(1).max(snapshot_index + 1);
            let received = LogBase { index: LogIndex(received_index), term };
            write = snapshot_write(received, received, random_bytes(rng));
        }
        // A truncation by a new leader.
        3 | 4 if index.0 > snapshot_index => {
            term.0 += 1;
            write.truncate = Some(LogIndex(index.0 - rng.below(index.0 - snapshot_index)));
        }
        _ => {}
    }
    if rng.below(3) == 0 {
        write.hard = Some(H::generate(term, rng));
    }

    let mut image_after = image.clone();
    image_after.apply(&write).unwrap();
    let last_index = image_after.last_index().0;
    let entry_count = rng.below(4);
    write.append =
        (1..=entry_count).map(|offset| command_entry(last_index + offset, term, random_bytes(rng))).collect();
    write
}

/// Generates one to three random writes and applies them to `image`.
fn random_batch<H: RandomHardState>(image: &mut DiskImage<H>, rng: &mut Rng) -> Vec<Write<H>> {
    let count = 1 + rng.below(5).saturating_sub(2);
    let mut batch = Vec::new();
    for _ in 0..count {
        let write = random_write(image, rng);
        image.apply(&write).unwrap();
        batch.push(write);
    }
    batch
}
