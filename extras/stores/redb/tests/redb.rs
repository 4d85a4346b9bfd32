//! Tests of the redb example, and of the test kit on faulty variants of it.

#[path = "../examples/redb/leases.rs"]
mod leases;

use std::io::{BufRead, Write};
use std::path::Path;
use std::time::Duration;

use leases::{Grant, Leases, Outcome};
use quorumscope_node::testing::{DiskStateMachineTest, Rng, TestCluster};
use quorumscope_node::{Batch, Context, DiskResult, DiskStateMachine, OnDisk, Position, ProtocolKind, WallTime};
use redb::{Durability, ReadTransaction, WriteTransaction};

fn random_grant(rng: &mut Rng) -> Grant {
    Grant { name: format!("lease {}", rng.below(20)), millis: rng.below(20_000) as u32 }
}

#[test]
fn redb_passes_test_kit() {
    DiskStateMachineTest::new(Leases::open, random_grant, Leases::list).seeds(0..2).check();
}

/// The lease is the last change, so no later batch reveals its deadline. After the restart, only the database has it.
#[tokio::test]
async fn lease_in_redb_expires() {
    for restarts in [false, true] {
        let mut cluster = TestCluster::start(ProtocolKind::Raft, 1, || OnDisk::new(Leases::open)).await.unwrap();
        cluster.node(0).propose(Grant { name: "printer".into(), millis: 1_000 }).await.unwrap();
        if restarts {
            cluster.node(0).take_snapshot().await.unwrap();
            cluster.restart(0).await.unwrap();
        }
        let expiry = async {
            while !cluster.node(0).read(|leases| leases.is_empty().unwrap()).await.unwrap() {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(120), expiry).await.expect("the lease expires");
    }
}

// The values of `FAULT`.
const INSTALL_DROPS_ROWS: u8 = 0;
const INSTALL_KEEPS_OLD_ROWS: u8 = 1;
const POSITION_AFTER_DATA: u8 = 2;
const DATA_BEFORE_POSITION: u8 = 3;
const COMMITS_FAILED_BATCH: u8 = 4;
const SYNC_DOES_NOTHING: u8 = 5;
const STALE_EXPIRY: u8 = 6;
const KEEPS_ONE_POSITION: u8 = 7;

struct Faulty<const FAULT: u8>(Leases);

struct FaultyTransaction<'db> {
    leases: &'db Leases,
    /// `None` only while it is replaced.
    inner: Option<WriteTransaction>,
    late_position: Option<Position>,
}

impl FaultyTransaction<'_> {
    fn inner(&mut self) -> &mut WriteTransaction {
        self.inner.as_mut().unwrap()
    }

    /// Commits the open transaction, if there is one, and begins another.
    fn begin_next(&mut self) -> DiskResult {
        if let Some(inner) = self.inner.take() {
            inner.commit()?;
        }
        Ok(self.inner.insert(self.leases.db.begin_write()?).set_durability(Durability::None)?)
    }
}

impl<const FAULT: u8> DiskStateMachine for Faulty<FAULT> {
    type Command = Grant;
    type Output = Outcome;
    type Transaction<'db> = FaultyTransaction<'db>;
    type Snapshot = ReadTransaction;

    fn is_empty(&self) -> DiskResult<bool> {
        self.0.is_empty()
    }

    fn write_batch(&mut self, batch: Batch<'_, Self>) -> DiskResult {
        let mut transaction = FaultyTransaction { leases: &self.0, inner: None, late_position: None };
        transaction.begin_next()?;
        let result = batch.run(&mut transaction);
        if result.is_ok() || FAULT == COMMITS_FAILED_BATCH {
            transaction.begin_next()?;
            if let Some(position) = transaction.late_position.take() {
                Leases::store_position(transaction.inner(), position)?;
                transaction.begin_next()?;
            }
        }
        result
    }

    fn apply(transaction: &mut FaultyTransaction<'_>, grant: Grant, context: &Context) -> DiskResult<Outcome> {
        Leases::apply(transaction.inner(), grant, context)
    }

    fn store_position(transaction: &mut FaultyTransaction<'_>, mut position: Position) -> DiskResult {
        match FAULT {
            POSITION_AFTER_DATA => {
                transaction.late_position = Some(position);
                return Ok(());
            }
            DATA_BEFORE_POSITION => transaction.begin_next()?,
            KEEPS_ONE_POSITION => position.key = 0,
            _ => {}
        }
        Leases::store_position(transaction.inner(), position)
    }

    fn positions(transaction: &mut FaultyTransaction<'_>) -> DiskResult<Vec<Vec<u8>>> {
        Leases::positions(transaction.inner())
    }

    fn next_expiry(transaction: &mut FaultyTransaction<'_>) -> DiskResult<Option<WallTime>> {
        if FAULT == STALE_EXPIRY {
            return Ok(transaction.leases.list()?.into_iter().map(|(_, deadline)| WallTime(deadline)).min());
        }
        Leases::next_expiry(transaction.inner())
    }

    fn on_expiry(transaction: &mut FaultyTransaction<'_>, context: &Context) -> DiskResult<Vec<Outcome>> {
        Leases::on_expiry(transaction.inner(), context)
    }

    fn sync(&self) -> DiskResult {
        if FAULT == SYNC_DOES_NOTHING { Ok(()) } else { self.0.sync() }
    }

    fn snapshot(&self) -> DiskResult<ReadTransaction> {
        self.0.snapshot()
    }

    fn export(snapshot: ReadTransaction, version: u32, out: &mut dyn Write) -> DiskResult {
        Leases::export(snapshot, version, out)
    }

    fn install(&mut self, version: u32, input: &mut dyn BufRead) -> DiskResult {
        let mut rows = Vec::new();
        if FAULT == INSTALL_KEEPS_OLD_ROWS {
            Leases::export(self.snapshot()?, version, &mut rows)?;
        }
        input.read_to_end(&mut rows)?;
        if FAULT == INSTALL_DROPS_ROWS {
            rows.truncate(rows.iter().position(|byte| *byte == b'\n').unwrap_or(0));
        }
        self.0.install(version, &mut &rows[..])
    }
}

#[track_caller]
fn assert_kit_finds<const FAULT: u8>(expected: &str) {
    let open = |dir: &Path| Leases::open(dir).map(Faulty::<FAULT>);
    let test = DiskStateMachineTest::new(open, random_grant, |faulty| faulty.0.list()).seeds(0..1).commands(50);
    let reason = test.run().unwrap_err().reason;
    assert!(reason.contains(expected), "{reason}");
}

#[test]
fn kit_finds_faulty_install() {
    assert_kit_finds::<INSTALL_DROPS_ROWS>("`install` must replace all data");
    assert_kit_finds::<INSTALL_KEEPS_OLD_ROWS>("`install` must replace all data");
}

#[test]
fn kit_finds_position_apart_from_data() {
    assert_kit_finds::<POSITION_AFTER_DATA>("must write to the transaction that has the data");
    assert_kit_finds::<DATA_BEFORE_POSITION>("must be in one transaction");
    assert_kit_finds::<KEEPS_ONE_POSITION>("keep the positions with other keys");
}

#[test]
fn kit_finds_missing_rollback_and_sync() {
    assert_kit_finds::<COMMITS_FAILED_BATCH>("a failed batch must leave no trace");
    assert_kit_finds::<SYNC_DOES_NOTHING>("`sync` must make all commits durable");
}

#[test]
fn kit_finds_expiry_that_ignores_transaction() {
    assert_kit_finds::<STALE_EXPIRY>("must see the transaction's earlier changes");
}

#[test]
fn disk_guide_shows_only_compiled_code() {
    let examples = concat!(include_str!("../../sqlite/examples/sqlite/archive.rs"), include_str!("redb.rs"));
    let guide = include_str!("../../../../docs/how-to/keep-state-on-disk.md");
    quorumscope_testing::guides::assert_blocks_come_from(examples, guide, "rust");
}
