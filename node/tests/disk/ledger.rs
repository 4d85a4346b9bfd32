//! A state machine on a simulated disk, which a test can inspect, damage and cut off from power.

use std::collections::BTreeMap;
use std::io::{BufRead, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorumscope_node::{Batch, Config, Context, DiskResult, DiskStateMachine, OnDisk, Position, Previous, WallTime};

/// A row with this number expires at once.
pub const EXPIRING_ROW: u64 = u64::MAX;

/// The row that the upgrade to version 2 adds.
pub const MIGRATION_ROW: u64 = 2_000_000;

#[derive(Clone, Default)]
pub struct Contents {
    pub rows: Vec<u64>,
    pub positions: BTreeMap<u8, Vec<u8>>,
}

#[derive(Default)]
pub struct DiskState {
    pub committed: Contents,
    pub synced: Contents,
    /// The name of the state machine's method that fails, or "" for none.
    pub failing_method: &'static str,
    /// The name of the method that blocks, or "" for none.
    pub blocking_method: &'static str,
    pub ignores_positions: bool,
    calls: BTreeMap<&'static str, u64>,
}

#[derive(Clone, Default)]
pub struct SimDisk(Arc<Mutex<DiskState>>);

impl SimDisk {
    pub fn of_node(config: &Config) -> Self {
        Self::in_directory(&config.node.data.join("state"))
    }

    fn in_directory(dir: &Path) -> Self {
        static DISKS: Mutex<BTreeMap<PathBuf, SimDisk>> = Mutex::new(BTreeMap::new());
        DISKS.lock().unwrap().entry(dir.into()).or_default().clone()
    }

    pub fn state(&self) -> MutexGuard<'_, DiskState> {
        self.0.lock().unwrap()
    }

    pub fn call_count(&self, method: &str) -> u64 {
        self.state().calls.get(method).copied().unwrap_or(0)
    }

    /// Returns the number of rows that were lost.
    pub fn lose_power(&self) -> usize {
        let state = &mut *self.state();
        let before = std::mem::replace(&mut state.committed, state.synced.clone());
        before.rows.len().saturating_sub(state.synced.rows.len())
    }

    fn intercept_call(&self, method: &'static str) -> DiskResult {
        *self.state().calls.entry(method).or_default() += 1;
        while self.state().blocking_method == method {
            std::thread::sleep(Duration::from_millis(5));
        }
        if self.state().failing_method == method { Err(format!("{method} is broken").into()) } else { Ok(()) }
    }
}

/// Appends numbers, and returns the number of rows. Version 2 doubles each number.
pub struct Ledger<const VERSION: u32 = 1> {
    disk: SimDisk,
    pub rows: Vec<u64>,
}

/// A copy of the contents, which replaces them at the commit.
pub struct Transaction<'db> {
    disk: &'db SimDisk,
    contents: Contents,
}

pub fn ledger<const VERSION: u32>() -> OnDisk<Ledger<VERSION>> {
    OnDisk::new(|dir| {
        let disk = SimDisk::in_directory(dir);
        disk.intercept_call("open")?;
        let rows = disk.state().committed.rows.clone();
        Ok(Ledger { disk, rows })
    })
}

impl<const VERSION: u32> DiskStateMachine for Ledger<VERSION> {
    type Command = u64;
    type Output = u64;
    type Transaction<'db> = Transaction<'db>;
    type Snapshot = (SimDisk, Contents);

    const VERSION: u32 = VERSION;

    fn is_empty(&self) -> DiskResult<bool> {
        Ok(self.rows.is_empty())
    }

    fn write_batch(&mut self, batch: Batch<'_, Self>) -> DiskResult {
        self.disk.intercept_call("begin")?;
        let contents = self.disk.state().committed.clone();
        let mut transaction = Transaction { disk: &self.disk, contents };
        batch.run(&mut transaction)?;
        self.disk.intercept_call("commit")?;
        if transaction.contents.rows.contains(&MIGRATION_ROW) {
            self.disk.intercept_call("commit of the migration")?;
        }
        self.rows.clone_from(&transaction.contents.rows);
        self.disk.state().committed = transaction.contents;
        Ok(())
    }

    fn apply(Transaction { disk, contents }: &mut Transaction<'_>, number: u64, context: &Context) -> DiskResult<u64> {
        disk.intercept_call("apply")?;
        contents.rows.push(number * u64::from(context.version));
        Ok(contents.rows.len() as u64)
    }

    fn store_position(Transaction { disk, contents }: &mut Transaction<'_>, position: Position) -> DiskResult {
        disk.intercept_call("store_position")?;
        if !disk.state().ignores_positions {
            contents.positions.insert(position.key, position.value);
        }
        Ok(())
    }

    fn positions(transaction: &mut Transaction<'_>) -> DiskResult<Vec<Vec<u8>>> {
        Ok(transaction.contents.positions.values().cloned().collect())
    }

    fn sync(&self) -> DiskResult {
        self.disk.intercept_call("sync")?;
        let mut state = self.disk.state();
        state.synced = state.committed.clone();
        Ok(())
    }

    fn snapshot(&self) -> DiskResult<Self::Snapshot> {
        self.disk.intercept_call("snapshot")?;
        Ok((self.disk.clone(), self.disk.state().committed.clone()))
    }

    /// Includes the positions, as a copy of a database's file would.
    fn export((disk, contents): Self::Snapshot, _: u32, out: &mut dyn Write) -> DiskResult {
        disk.intercept_call("export")?;
        Ok(serde_json::to_writer(out, &(contents.rows, contents.positions))?)
    }

    /// An interruption leaves the exporter's positions without its rows.
    fn install(&mut self, _: u32, input: &mut dyn BufRead) -> DiskResult {
        let (rows, positions) = serde_json::from_reader(input)?;
        self.disk.state().committed = Contents { rows: Vec::new(), positions };
        self.disk.intercept_call("install")?;
        self.rows = rows;
        self.disk.state().committed.rows.clone_from(&self.rows);
        Ok(())
    }

    fn previous() -> Option<Previous<OnDisk<Self>>> {
        if VERSION == 2 { Some(Previous::commands_of::<OnDisk<Ledger<1>>>()) } else { None }
    }

    fn migrate(Transaction { disk, contents }: &mut Transaction<'_>, _: &Context) -> DiskResult {
        contents.rows.push(MIGRATION_ROW);
        if disk.state().failing_method == "expire" {
            contents.rows.push(EXPIRING_ROW);
        }
        let panics = disk.state().failing_method == "migrate with a panic";
        assert!(!panics, "migrate with a panic is broken");
        disk.intercept_call("migrate")
    }

    fn next_expiry(transaction: &mut Transaction<'_>) -> DiskResult<Option<WallTime>> {
        let has_expiring_row = transaction.contents.rows.last() == Some(&EXPIRING_ROW);
        Ok(if has_expiring_row { Some(WallTime(0)) } else { None })
    }

    fn on_expiry(Transaction { disk, contents }: &mut Transaction<'_>, _: &Context) -> DiskResult<Vec<u64>> {
        disk.intercept_call("expire")?;
        Ok(contents.rows.pop().into_iter().collect())
    }
}
