//! Tests of the SQLite example. They start their own executable again for each node's process.

#![cfg(target_os = "linux")]

#[path = "../examples/sqlite/archive.rs"]
mod archive;
#[path = "../examples/sqlite_bench/child.rs"]
mod child;
#[path = "../examples/sqlite_bench/cluster.rs"]
mod cluster;
#[path = "../examples/sqlite_bench/scenarios.rs"]
mod scenarios;

use quorumscope_node::testing::{DiskStateMachineTest, Rng};
use quorumscope_node::{DiskResult, DiskStateMachine as _, ProtocolKind};

#[test]
fn sqlite_passes_test_kit() {
    let command = |rng: &mut Rng| "a".repeat(rng.below(1_000) as usize);
    let all_documents = |archive: &archive::Archive| -> DiskResult<Vec<(i64, String)>> {
        let mut select = archive.db.prepare("SELECT id, text FROM documents ORDER BY id")?;
        Ok(select.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?.collect::<Result<_, _>>()?)
    };
    DiskStateMachineTest::new(archive::Archive::open, command, all_documents).check();
}

#[test]
#[ignore = "runs nodes in processes for many seconds"]
fn sqlite_survives_kills_under_raft() -> DiskResult {
    child::run_if_requested()?;
    scenarios::survive_kills(ProtocolKind::Raft, 7)
}

#[test]
#[ignore = "runs nodes in processes for many seconds"]
fn sqlite_survives_kills_under_paxos() -> DiskResult {
    child::run_if_requested()?;
    scenarios::survive_kills(ProtocolKind::Paxos, 7)
}

/// The database is larger than both the limit on memory and the limit on what a restart reads.
#[test]
#[ignore = "runs nodes in processes for many seconds"]
fn sqlite_state_stays_out_of_memory() -> DiskResult {
    child::run_if_requested()?;
    scenarios::measure_memory(ProtocolKind::Raft, 140, scenarios::DEFAULT_ROW_BYTES)
}

/// Migration tools keep the version of the schema there.
#[test]
fn sqlite_sync_keeps_user_version() -> DiskResult {
    let dir = tempfile::tempdir()?;
    let archive = archive::Archive::open(dir.path())?;
    archive.db.pragma_update(None, "user_version", 7)?;
    archive.sync()?;
    assert_eq!(archive.db.pragma_query_value(None, "user_version", |row| row.get::<_, i32>(0))?, 7);
    Ok(())
}
