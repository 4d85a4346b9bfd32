//! Runs the example through restarts, a snapshot transfer and damaged files.

use std::fs;

use crate::node::SNAPSHOT_THRESHOLD;
use crate::{Bank, Client, Cluster, Result, Storage, VOTERS};

#[test]
fn example_runs() -> Result<()> {
    crate::main()
}

/// n3 misses entries that are then compacted, and is needed for the next quorum. The snapshot has several chunks.
#[test]
fn deposits_survive_restarts_and_snapshot_transfer() -> Result<()> {
    let [n1, n2, n3] = VOTERS;
    let mut cluster = Cluster::create()?;
    for (round, quorum) in (1..).zip([[n1, n2], [n2, n3], [n3, n1]]) {
        cluster.start(&quorum)?;
        let mut client = Client::<Bank>::connect(&cluster.addresses)?;
        for account in 0..2 * SNAPSHOT_THRESHOLD {
            assert_eq!(client.propose(&(format!("{account:3000}"), 1))?, round);
        }
        cluster.stop()?;
        let (_, image) = Storage::open(&cluster.log_path(quorum[1]))?;
        assert!(image.base.index.0 > 0, "the log was not compacted");
    }
    Ok(())
}

#[test]
fn open_drops_torn_record_and_rejects_corruption() -> Result<()> {
    let cluster = Cluster::create()?;
    let path = cluster.log_path(VOTERS[0]);
    let (mut storage, _) = Storage::open(&path)?;
    assert!(Storage::open(&path).is_err(), "the file is locked");
    storage.append(&[])?;
    let synced_bytes = fs::read(&path)?.len();
    storage.append(&[])?;
    drop(storage);
    let intact = fs::read(&path)?;

    // A torn last record is dropped.
    for length in [synced_bytes + 1, intact.len() - 1] {
        fs::write(&path, &intact[..length])?;
        let (mut storage, _) = Storage::open(&path)?;
        storage.append(&[])?;
        drop(storage);
        let (_, image) = Storage::open(&path)?;
        assert_eq!(image.incarnation.0, 3);
    }

    // A flipped bit in an earlier record is an error.
    for position in 0..synced_bytes {
        let mut corrupt = intact.clone();
        corrupt[position] ^= 1;
        fs::write(&path, corrupt)?;
        assert!(Storage::open(&path).is_err(), "byte {position}");
    }
    Ok(())
}
