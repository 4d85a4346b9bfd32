//! Tests of the store on the real file system, with its maintenance thread.

use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::rng::Rng;
use quorumscope_core::snapshot::LogBase;
use quorumscope_core::storage::{DiskImage, Write};
use quorumscope_core::types::{Incarnation, LogIndex, NodeId, Term};

use super::{
    IncrementalState, RandomHardState, append_write, command_entry, empty_write, formatted_image, last_position,
    random_batch, snapshot_write, test_settings, without_incarnation,
};
use crate::storage::disk::{DiskSettings, DiskStore, NEWEST_FORMAT, OLDEST_FORMAT, RepairRejection};
use crate::storage::store::{Store, StoreError};

type RaftStore = DiskStore<HardState>;

fn open_image(settings: &DiskSettings) -> Result<DiskImage<HardState>, StoreError> {
    RaftStore::new(settings.clone()).open()
}

fn check_restarts_recover_writes<H: RandomHardState>() {
    let dir = tempfile::tempdir().unwrap();
    let settings = test_settings(dir.path().join("new/data"));
    let mut image = formatted_image::<H>(1);
    let mut rng = Rng::new(1, 0);
    DiskStore::init(&settings, &image).unwrap();
    for incarnation in 1..=4 {
        let mut store = DiskStore::<H>::new(settings.clone());
        let disk = store.disk();
        assert_eq!(store.open(), Ok(DiskImage { incarnation: Incarnation(incarnation), ..image.clone() }));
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
    check_restarts_recover_writes::<HardState>();
    check_restarts_recover_writes::<IncrementalState>();
}

/// The store has entry 1, and had acknowledged entry 3 in term 2.
#[test]
fn refill_needs_acknowledged_entries_and_spends_vote() {
    let image_of = |node: u32, last_index: u64| {
        let log = (1..=last_index).map(|index| command_entry(index, Term(2), vec![7])).collect();
        let hard = HardState { current_term: Term(node.into()).max(Term(2)), ..HardState::default() };
        DiskImage { log, hard, ..formatted_image(node) }
    };
    let dir = tempfile::tempdir().unwrap();
    let settings = test_settings(dir.path());
    RaftStore::init(&settings, &image_of(1, 1)).unwrap();
    let acknowledged = LogBase { index: LogIndex(3), term: Term(2) };

    let rejected = RaftStore::refill(&settings, acknowledged, image_of(2, 2));
    assert!(matches!(rejected, Err(StoreError::RepairRejected(RepairRejection::Behind(_)))), "{rejected:?}");
    RaftStore::refill(&settings, acknowledged, image_of(3, 3)).unwrap();
    let repaired = open_image(&settings).unwrap();
    assert_eq!(repaired.log, image_of(3, 3).log);
    assert_eq!((repaired.hard.current_term, repaired.hard.voted_for), (Term(3), Some(NodeId(1))));
}

#[test]
fn open_requires_lock_and_matching_identity() {
    let dir = tempfile::tempdir().unwrap();
    let owner = test_settings(dir.path());
    assert_eq!(open_image(&owner), Err(StoreError::NotFormatted));
    assert_eq!(open_image(&test_settings(dir.path().join("missing"))), Err(StoreError::NotFormatted));
    assert!(matches!(RaftStore::init(&owner, &formatted_image(2)), Err(StoreError::Foreign(_))));
    assert_eq!(dir.path().read_dir().unwrap().count(), 0, "only a successful init writes");
    RaftStore::init(&owner, &formatted_image(1)).unwrap();
    assert_eq!(RaftStore::init(&owner, &formatted_image(1)), Err(StoreError::Formatted));

    // A running store holds the lock.
    let mut running = RaftStore::new(owner.clone());
    running.open().unwrap();
    assert_eq!((open_image(&owner), RaftStore::retire(&owner)), (Err(StoreError::Locked), Err(StoreError::Locked)));
    drop(running);

    // Each part of the identity must match.
    let changes: [fn(&mut crate::storage::disk::Identity); 4] = [
        |identity| identity.cluster = 8,
        |identity| identity.node = NodeId(2),
        |identity| identity.key[0] = 9,
        |identity| identity.protocol = "pbft".into(),
    ];
    for change in changes {
        let mut other_owner = owner.clone();
        change(&mut other_owner.identity);
        assert!(matches!(open_image(&other_owner), Err(StoreError::Foreign(_))));
        assert!(matches!(RaftStore::retire(&other_owner), Err(StoreError::Foreign(_))));
    }

    // Retiring is idempotent and final.
    let image = open_image(&owner).unwrap();
    assert_eq!((RaftStore::retire(&owner), RaftStore::retire(&owner)), (Ok(image.clone()), Ok(image)));
    assert_eq!(open_image(&owner), Err(StoreError::Retired));

    // A store without slots is damaged, and must not be formatted again.
    std::fs::remove_file(dir.path().join("slots")).unwrap();
    assert!(matches!(open_image(&owner), Err(StoreError::Unusable(_))));
    assert_eq!(RaftStore::init(&owner, &formatted_image(1)), Err(StoreError::Formatted));
}

#[test]
fn open_store_retains_no_entries_or_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let mut image = formatted_image(1);
    for write in fixture_writes() {
        image.apply(&write).unwrap();
    }
    RaftStore::init(&test_settings(dir.path()), &image).unwrap();
    let mut store = RaftStore::new(test_settings(dir.path()));
    let opened = store.open().unwrap();
    let write = append_write(&opened, vec![1]);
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
    let entries = append_write(&DiskImage { base, ..formatted_image(1) }, b"six".to_vec());
    vec![snapshot_write(base, base, b"state ".repeat(50)), entries, Write { hard, ..empty_write() }]
}

/// A store with a lower `max_format` stands in for the previous release.
#[test]
fn directory_keeps_format_until_upgraded() {
    let dir = tempfile::tempdir().unwrap();
    let new_release = test_settings(dir.path());
    let mut image = formatted_image(1);
    let old_release = DiskSettings { max_format: OLDEST_FORMAT, ..new_release.clone() };
    for write in fixture_writes() {
        image.apply(&write).unwrap();
    }
    RaftStore::init(&old_release, &image).unwrap();
    let too_new = StoreError::NewerFormat { found: NEWEST_FORMAT, known: OLDEST_FORMAT };
    // Returns the store's format, and whether the snapshot was compressed.
    let write_snapshot = |store: &mut RaftStore, image: &mut DiskImage<HardState>, byte| {
        let write = snapshot_write(last_position(image), last_position(image), vec![byte; 1000]);
        image.apply(&write).unwrap();
        store.write(&[write]).unwrap();
        (store.disk().usage().format, store.disk().usage().snapshot_bytes < 1000)
    };

    let mut store = RaftStore::new(new_release.clone());
    assert_eq!(without_incarnation(&store.open().unwrap()), image);
    assert_eq!(write_snapshot(&mut store, &mut image, 1), (OLDEST_FORMAT, false));
    drop(store);
    let mut store = RaftStore::new(old_release.clone());
    assert_eq!(without_incarnation(&store.open().unwrap()), image, "the old release reads what the new one wrote");
    assert_eq!(store.set_format(NEWEST_FORMAT), Err(too_new.clone()));

    store = RaftStore::new(new_release.clone());
    store.open().unwrap();
    for level in [NEWEST_FORMAT, NEWEST_FORMAT, OLDEST_FORMAT] {
        store.set_format(level).unwrap();
    }
    assert_eq!(write_snapshot(&mut store, &mut image, 2), (NEWEST_FORMAT, true));
    drop(store);
    assert_eq!(open_image(&old_release), Err(too_new));
    assert_eq!(without_incarnation(&open_image(&new_release).unwrap()), image);
}
