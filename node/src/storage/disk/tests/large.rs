//! Tests of large snapshots, which are kept only on disk.

use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;

use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::snapshot::{Blob, LogBase, Snapshot, Spool as _, SpoolFile, SpoolStatus};
use quorumscope_core::storage::Write;
use quorumscope_core::types::{LogIndex, Term};
use quorumscope_harness::{eventually, wait_until};

use super::{empty_write, formatted_image, snapshot_write, test_settings};
use crate::storage::disk::DiskStore;
use crate::storage::store::Store;

/// A state that spans many parts, the last of which is short.
fn large_state() -> Vec<u8> {
    (0..(14 << 10) + 1).flat_map(|number: u32| number.to_le_bytes().repeat(256)).collect()
}

fn open_new_store(dir: &Path) -> DiskStore<HardState> {
    DiskStore::init(&test_settings(dir), &formatted_image::<HardState>(1)).unwrap();
    let mut store = DiskStore::new(test_settings(dir));
    store.open().unwrap();
    store
}

/// Returns a write of a snapshot with this state at `index`, and the snapshot's data.
fn received_snapshot_write(index: u64, state: Vec<u8>) -> (Write<HardState>, Blob) {
    let base = LogBase { index: LogIndex(index), term: Term(1) };
    let write = snapshot_write(base, base, state);
    let data = write.snapshot.as_ref().unwrap().data.clone();
    (write, data)
}

/// Stages the state in small pieces, as a node does with its own snapshots.
fn staged_snapshot_write(store: &DiskStore<HardState>, index: u64) -> (Write<HardState>, Blob) {
    let (write, _) = received_snapshot_write(index, large_state());
    let state = large_state();
    let meta = write.snapshot.as_ref().unwrap().meta.clone();
    let data = store.disk().stage_snapshot(meta.index, meta.digest, &|out| state.chunks(1_000).for_each(out)).unwrap();
    (Write { snapshot: Some(Arc::new(Snapshot { meta, data: data.clone() })), ..write }, data)
}

/// Reads the data as a protocol does, retrying if a part is not cached yet.
fn read_in_chunks(data: &Blob, chunk_bytes: u32) -> Vec<u8> {
    let mut bytes = Vec::new();
    while bytes.len() < data.len() {
        let part = eventually("the part is cached", || data.try_read_chunk(bytes.len() as u64, chunk_bytes));
        bytes.extend_from_slice(&part);
    }
    bytes
}

#[test]
#[ignore = "slow without optimisation"]
fn replaced_snapshot_still_serves_concurrent_transfers() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = open_new_store(dir.path());
    let (write, data) = staged_snapshot_write(&store, 5);
    assert_eq!(data.in_memory(), None);
    store.write(&[write, received_snapshot_write(9, vec![1]).0]).unwrap();
    store.open_log().unwrap().log.files.clean_up().unwrap();
    std::thread::scope(|scope| {
        for chunk_bytes in [1 << 20, 700_001, 65_536, u32::MAX, 300_000] {
            let data = &data;
            scope.spawn(move || assert!(read_in_chunks(data, chunk_bytes) == large_state()));
        }
    });
}

#[test]
fn received_or_recovered_snapshot_can_release_memory() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = open_new_store(dir.path());
    let (write, received_data) = received_snapshot_write(5, large_state());
    store.write(&[write]).unwrap();
    drop(store);
    let image = DiskStore::<HardState>::new(test_settings(dir.path())).open().unwrap();
    assert!(received_data.in_memory().is_some());
    received_data.release();
    for data in [&received_data, &image.snapshot.unwrap().data] {
        assert!(data.in_memory().is_none() && data.load().unwrap() == large_state());
    }
}

fn spool_chunks(file: &dyn SpoolFile, bytes: &[u8]) {
    for chunk in bytes.chunks(300_000) {
        wait_until("the file accepts the chunk", || file.try_append(chunk.to_vec().into()));
    }
}

/// Changes one byte in the fourth part of the first snapshot file.
fn corrupt_fourth_part(dir: &Path) {
    let file = std::fs::File::options().write(true).open(dir.join("snapshot-0000000001")).unwrap();
    file.write_all_at(&[0x80], (3 << 20) + 3).unwrap();
}

fn snapshot_files(dir: &Path) -> Vec<String> {
    let names = std::fs::read_dir(dir).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.starts_with("snapshot-")).collect()
}

#[test]
fn spooled_snapshot_is_written_once_and_recovered() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = open_new_store(dir.path());
    let (write, _) = received_snapshot_write(5, large_state());
    let state = large_state();
    let meta = write.snapshot.as_ref().unwrap().meta.clone();
    assert!(store.disk().create(&meta, 100).is_none(), "a small snapshot stays in memory");

    let file = store.disk().create(&meta, state.len() as u64).unwrap();
    spool_chunks(&*file, &state);
    let data = eventually("the file is complete", || match file.status() {
        SpoolStatus::Writing => None,
        SpoolStatus::Complete(data) => Some(data),
        SpoolStatus::DiskFull | SpoolStatus::Failed => panic!("the file is not written"),
    });
    assert_eq!(data.in_memory(), None);

    // The write references the spooled file instead of creating another.
    store.write(&[Write { snapshot: Some(Arc::new(Snapshot { meta, data })), ..write }]).unwrap();
    drop(store);
    assert_eq!(snapshot_files(dir.path()), ["snapshot-0000000001"]);
    let image = DiskStore::<HardState>::new(test_settings(dir.path())).open().unwrap();
    assert!(image.snapshot.unwrap().data.load().unwrap() == state);
}

#[test]
fn abandoned_spool_file_is_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = open_new_store(dir.path());
    let (write, _) = received_snapshot_write(5, vec![1]);
    let file = store.disk().create(&write.snapshot.unwrap().meta, 1 << 20).unwrap();
    spool_chunks(&*file, &[1; 700_000]);
    wait_until("the file exists", || !snapshot_files(dir.path()).is_empty());
    drop(file);
    wait_until("the file is deleted", || snapshot_files(dir.path()).is_empty());
    store.write(&[empty_write()]).unwrap();
}

#[test]
fn corrupt_part_of_recovered_snapshot_stops_store() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = open_new_store(dir.path());
    store.write(&[received_snapshot_write(5, large_state()).0]).unwrap();
    let data = store.open().unwrap().snapshot.unwrap().data.clone();
    corrupt_fourth_part(dir.path());
    assert!(data.load().is_err() && store.write(&[empty_write()]).is_err());
    let error = store.open().unwrap_err().to_string();
    assert!(error.contains("snapshot-0000000001 does not match its checksum"), "{error}");
}

/// The corrupt data is never sent to a peer.
#[test]
fn corrupt_snapshot_part_stops_store() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = open_new_store(dir.path());
    let (write, data) = staged_snapshot_write(&store, 5);
    store.write(&[write]).unwrap();
    corrupt_fourth_part(dir.path());
    assert!(data.load().is_err());
    let error = store.write(&[empty_write()]).unwrap_err().to_string();
    assert!(error.starts_with("snapshot-0000000001 does not match its checksum; check the disk"), "{error}");

    // A second store must not accept the readable prefix as the whole snapshot either.
    let other_dir = tempfile::tempdir().unwrap();
    let (write, _) = received_snapshot_write(5, large_state());
    let snapshot = Snapshot { meta: write.snapshot.as_ref().unwrap().meta.clone(), data };
    assert!(open_new_store(other_dir.path()).write(&[Write { snapshot: Some(Arc::new(snapshot)), ..write }]).is_err());
}
