//! Tests of the store on the real file system, with its keeper thread.

use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::rng::Rng;
use quorumscope_core::snapshot::LogBase;
use quorumscope_core::storage::{DiskImage, Write};
use quorumscope_core::types::{Incarnation, LogIndex, NodeId, Term};

use super::{Generate, IncrementalState, append, compact, content, formatted, last, nothing, random_batch, settings};
use crate::storage::disk::{DiskSettings, DiskStore, NEWEST_FORMAT, OLDEST_FORMAT};
use crate::storage::store::{Store, StoreError};

type Raft = DiskStore<HardState>;

fn open(settings: &DiskSettings) -> Result<DiskImage<HardState>, StoreError> {
    Raft::new(settings.clone()).open()
}

fn restarts_find_what_was_written<H: Generate>() {
    let dir = tempfile::tempdir().unwrap();
    let settings = settings(dir.path().join("new/data"));
    let mut image = formatted::<H>(1);
    let mut rng = Rng::new(1, 0);
    DiskStore::init(&settings, &image).unwrap();
    for start in 1..=4 {
        let mut store = DiskStore::<H>::new(settings.clone());
        let disk = store.disk();
        assert_eq!(store.open(), Ok(DiskImage { incarnation: Incarnation(start), ..image.clone() }));
        for _ in 0..20 {
            let batch = random_batch(&mut image, &mut rng);
            if let Some(snapshot) = &batch[0].snapshot {
                disk.stage_snapshot(snapshot.meta.index, snapshot.meta.digest, &|out| snapshot.data.write_to(out))
                    .unwrap();
            }
            store.write(&batch).unwrap();
        }
        assert!(disk.has_free_space() && disk.usage().syncs == 20 && disk.usage().free_bytes > 0);
    }
}

#[test]
fn reopen_recovers_full_and_incremental_hard_state() {
    restarts_find_what_was_written::<HardState>();
    restarts_find_what_was_written::<IncrementalState>();
}

#[test]
fn open_requires_lock_and_matching_identity() {
    let dir = tempfile::tempdir().unwrap();
    let owner = settings(dir.path());
    assert_eq!(open(&owner), Err(StoreError::NotFormatted));
    assert_eq!(open(&settings(dir.path().join("missing"))), Err(StoreError::NotFormatted));
    assert!(matches!(Raft::init(&owner, &formatted(2)), Err(StoreError::Foreign(_))));
    assert_eq!(dir.path().read_dir().unwrap().count(), 0, "only a successful init writes");
    Raft::init(&owner, &formatted(1)).unwrap();
    assert_eq!(Raft::init(&owner, &formatted(1)), Err(StoreError::Formatted));

    let mut running = Raft::new(owner.clone());
    running.open().unwrap();
    assert_eq!((open(&owner), Raft::retire(&owner)), (Err(StoreError::Locked), Err(StoreError::Locked)));
    drop(running);

    let changes: [fn(&mut crate::storage::disk::Identity); 4] = [
        |identity| identity.cluster = 8,
        |identity| identity.node = NodeId(2),
        |identity| identity.key[0] = 9,
        |identity| identity.protocol = "pbft".into(),
    ];
    for change in changes {
        let mut other = owner.clone();
        change(&mut other.identity);
        assert!(matches!(open(&other), Err(StoreError::Foreign(_))));
        assert!(matches!(Raft::retire(&other), Err(StoreError::Foreign(_))));
    }

    let image = open(&owner).unwrap();
    assert_eq!((Raft::retire(&owner), Raft::retire(&owner)), (Ok(image.clone()), Ok(image)));
    assert_eq!(open(&owner), Err(StoreError::Retired));

    std::fs::remove_file(dir.path().join("slots")).unwrap();
    assert!(matches!(open(&owner), Err(StoreError::Unusable(_))));
    assert_eq!(Raft::init(&owner, &formatted(1)), Err(StoreError::Formatted));
}

#[test]
fn open_store_retains_no_entries_or_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let mut image = formatted(1);
    for write in fixture_writes() {
        image.apply(&write).unwrap();
    }
    Raft::init(&settings(dir.path()), &image).unwrap();
    let mut store = Raft::new(settings(dir.path()));
    let opened = store.open().unwrap();
    let write = append(&opened, vec![1]);
    store.write(std::slice::from_ref(&write)).unwrap();
    assert!(opened.log.iter().all(|entry| std::sync::Arc::strong_count(entry) == 1));
    assert!(
        write.append.shared().all(|entry| std::sync::Arc::strong_count(&entry) == 2),
        "the entries are shared, not copied"
    );
    let bytes = opened.snapshot.unwrap().data.load().unwrap();
    assert!(bytes.is_unique());
}

fn fixture_writes() -> Vec<Write<HardState>> {
    let base = LogBase { index: LogIndex(5), term: Term(2) };
    let hard = Some(HardState { current_term: Term(3), voted_for: Some(NodeId(2)), ..HardState::default() });
    let entries = append(&DiskImage { base, ..formatted(1) }, b"six".to_vec());
    vec![compact(base, base, b"state ".repeat(50)), entries, Write { hard, ..nothing() }]
}

/// A store with a lower `max_format` stands in for the previous release.
#[test]
fn directory_keeps_format_until_upgraded() {
    let dir = tempfile::tempdir().unwrap();
    let new = settings(dir.path());
    let mut image = formatted(1);
    let old = DiskSettings { max_format: OLDEST_FORMAT, ..new.clone() };
    for write in fixture_writes() {
        image.apply(&write).unwrap();
    }
    Raft::init(&old, &image).unwrap();
    let too_new = StoreError::NewerFormat { found: NEWEST_FORMAT, known: OLDEST_FORMAT };
    let snapshot = |store: &mut Raft, image: &mut DiskImage<HardState>, byte| {
        let write = compact(last(image), last(image), vec![byte; 1000]);
        image.apply(&write).unwrap();
        store.write(&[write]).unwrap();
        (store.disk().usage().format, store.disk().usage().snapshot_bytes < 1000)
    };

    let mut store = Raft::new(new.clone());
    assert_eq!(content(&store.open().unwrap()), image);
    assert_eq!(snapshot(&mut store, &mut image, 1), (OLDEST_FORMAT, false));
    drop(store);
    let mut store = Raft::new(old.clone());
    assert_eq!(content(&store.open().unwrap()), image, "the old release reads what the new one wrote");
    assert_eq!(store.set_format(NEWEST_FORMAT), Err(too_new.clone()));

    store = Raft::new(new.clone());
    store.open().unwrap();
    for level in [NEWEST_FORMAT, NEWEST_FORMAT, OLDEST_FORMAT] {
        store.set_format(level).unwrap();
    }
    assert_eq!(snapshot(&mut store, &mut image, 2), (NEWEST_FORMAT, true));
    drop(store);
    assert_eq!(open(&old), Err(too_new));
    assert_eq!(content(&open(&new).unwrap()), image);
}
