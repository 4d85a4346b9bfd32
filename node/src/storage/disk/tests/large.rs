//! Tests of large snapshots, which are kept only on disk.

use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;

use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::snapshot::{Blob, LogBase, Snapshot};
use quorumscope_core::storage::Write;
use quorumscope_core::types::{LogIndex, Term};

use super::{compact, formatted, nothing, settings};
use crate::{DiskStore, Store};

/// A state that spans many parts, the last of which is short.
fn state() -> Vec<u8> {
    (0..(14 << 10) + 1).flat_map(|number: u32| number.to_le_bytes().repeat(256)).collect()
}

fn opened(dir: &Path) -> DiskStore<HardState> {
    DiskStore::init(&settings(dir), &formatted::<HardState>(1)).unwrap();
    let mut store = DiskStore::new(settings(dir));
    store.open().unwrap();
    store
}

/// Returns a write of a snapshot with this state at `index`, and the snapshot's data.
fn received(index: u64, state: Vec<u8>) -> (Write<HardState>, Blob) {
    let base = LogBase { index: LogIndex(index), term: Term(1) };
    let write = compact(base, base, state);
    let data = write.snapshot.as_ref().unwrap().data.clone();
    (write, data)
}

/// Stages the state in small pieces, as a node does with its own snapshots.
fn made(store: &DiskStore<HardState>, index: u64) -> (Write<HardState>, Blob) {
    let ((write, _), state) = (received(index, state()), state());
    let meta = write.snapshot.as_ref().unwrap().meta.clone();
    let data = store.disk().stage_snapshot(meta.index, meta.digest, &|out| state.chunks(1_000).for_each(out)).unwrap();
    (Write { snapshot: Some(Arc::new(Snapshot { meta, data: data.clone() })), ..write }, data)
}

/// Reads the data as a protocol does, retrying if a part is not cached yet.
fn transfer(data: &Blob, chunk_bytes: u32) -> Vec<u8> {
    let mut bytes = Vec::new();
    while bytes.len() < data.len() {
        match data.part(bytes.len() as u64, chunk_bytes) {
            Some(part) => bytes.extend_from_slice(&part),
            None => std::thread::yield_now(),
        }
    }
    bytes
}

#[test]
fn replaced_snapshot_still_serves_concurrent_transfers() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = opened(dir.path());
    let (write, data) = made(&store, 5);
    assert_eq!(data.in_memory(), None);
    store.write(&[write, received(9, vec![1]).0]).unwrap();
    store.opened().unwrap().log.files.clean_up().unwrap();
    std::thread::scope(|scope| {
        for chunk_bytes in [1 << 20, 700_001, 65_536, u32::MAX, 300_000] {
            let data = &data;
            scope.spawn(move || assert!(transfer(data, chunk_bytes) == state()));
        }
    });
}

#[test]
fn received_or_recovered_snapshot_can_release_memory() {
    let dir = tempfile::tempdir().unwrap();
    let (mut store, (write, received)) = (opened(dir.path()), received(5, state()));
    store.write(&[write]).unwrap();
    drop(store);
    let image = DiskStore::<HardState>::new(settings(dir.path())).open().unwrap();
    for data in [&received, &image.snapshot.unwrap().data] {
        assert!(data.in_memory().is_some());
        data.release();
        assert!(data.in_memory().is_none() && data.load().unwrap() == state());
    }
}

/// The corrupt data is never sent to a peer.
#[test]
fn corrupt_snapshot_part_stops_store() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = opened(dir.path());
    let (write, data) = made(&store, 5);
    store.write(&[write]).unwrap();
    let file = std::fs::File::options().write(true).open(dir.path().join("snapshot-0000000001")).unwrap();
    file.write_all_at(&[0x80], (3 << 20) + 3).unwrap();
    assert!(data.load().is_err());
    let error = store.write(&[nothing()]).unwrap_err().to_string();
    assert!(error.starts_with("snapshot-0000000001 does not match its checksum; check the disk"), "{error}");

    // A second store must not accept the readable prefix as the whole snapshot either.
    let (other, (write, _)) = (tempfile::tempdir().unwrap(), received(5, state()));
    let snapshot = Snapshot { meta: write.snapshot.as_ref().unwrap().meta.clone(), data };
    assert!(opened(other.path()).write(&[Write { snapshot: Some(Arc::new(snapshot)), ..write }]).is_err());
}
