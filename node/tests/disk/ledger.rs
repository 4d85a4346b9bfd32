//! A state machine on a simulated disk, which a test can inspect, damage and cut off from power.

use std::collections::BTreeMap;
use std::io::{BufRead, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorumscope_node::{Config, Context, DiskResult, DiskStateMachine, OnDisk, Position, Previous, WallTime};

/// A row with this number expires at once.
pub const TEMPORARY: u64 = u64::MAX;

/// The row that the upgrade to version 2 adds.
pub const MIGRATED: u64 = 2_000_000;

#[derive(Clone, Default)]
pub struct Contents {
    pub rows: Vec<u64>,
    pub positions: BTreeMap<u8, Vec<u8>>,
}

#[derive(Default)]
pub struct DiskState {
    pub committed: Contents,
    pub synced: Contents,
    /// The method that fails, and the method that blocks.
    pub failing: &'static str,
    pub blocking: &'static str,
    pub ignores_positions: bool,
    calls: BTreeMap<&'static str, u64>,
}

#[derive(Clone, Default)]
pub struct Disk(Arc<Mutex<DiskState>>);

impl Disk {
    pub fn of(config: &Config) -> Self {
        Self::at(&config.node.data.join("state"))
    }

    fn at(dir: &Path) -> Self {
        static DISKS: Mutex<BTreeMap<PathBuf, Disk>> = Mutex::new(BTreeMap::new());
        DISKS.lock().unwrap().entry(dir.into()).or_default().clone()
    }

    pub fn state(&self) -> MutexGuard<'_, DiskState> {
        self.0.lock().unwrap()
    }

    pub fn calls(&self, method: &str) -> u64 {
        self.state().calls.get(method).copied().unwrap_or(0)
    }

    /// Returns the number of rows that were lost.
    pub fn lose_power(&self) -> usize {
        let state = &mut *self.state();
        let before = std::mem::replace(&mut state.committed, state.synced.clone());
        before.rows.len().saturating_sub(state.synced.rows.len())
    }

    fn enter(&self, method: &'static str) -> DiskResult {
        *self.state().calls.entry(method).or_default() += 1;
        while self.state().blocking == method {
            std::thread::sleep(Duration::from_millis(5));
        }
        if self.state().failing == method { Err(format!("{method} is broken").into()) } else { Ok(()) }
    }
}

/// Appends numbers, and returns the number of rows. Version 2 doubles each number.
pub struct Ledger<const VERSION: u32 = 1> {
    disk: Disk,
    /// Includes the open transaction.
    pub rows: Vec<u64>,
}

pub fn ledger<const VERSION: u32>() -> OnDisk<Ledger<VERSION>> {
    OnDisk::new(|dir| {
        let disk = Disk::at(dir);
        disk.enter("open")?;
        let rows = disk.state().committed.rows.clone();
        Ok(Ledger { disk, rows })
    })
}

impl<const VERSION: u32> DiskStateMachine for Ledger<VERSION> {
    type Command = u64;
    type Output = u64;
    type Snapshot = (Disk, Contents);

    const VERSION: u32 = VERSION;

    fn is_empty(&self) -> DiskResult<bool> {
        Ok(self.rows.is_empty())
    }

    fn positions(&self) -> DiskResult<Vec<Vec<u8>>> {
        Ok(self.disk.state().committed.positions.values().cloned().collect())
    }

    fn begin(&mut self) -> DiskResult {
        self.disk.enter("begin")
    }

    fn apply(&mut self, number: u64, context: &Context) -> DiskResult<u64> {
        self.disk.enter("apply")?;
        self.rows.push(number * u64::from(context.version));
        Ok(self.rows.len() as u64)
    }

    fn commit(&mut self, position: Position) -> DiskResult {
        self.disk.enter("commit")?;
        let mut state = self.disk.state();
        state.committed.rows.clone_from(&self.rows);
        if !state.ignores_positions {
            state.committed.positions.insert(position.key, position.value);
        }
        Ok(())
    }

    fn sync(&self) -> DiskResult {
        self.disk.enter("sync")?;
        let mut state = self.disk.state();
        state.synced = state.committed.clone();
        Ok(())
    }

    fn snapshot(&self) -> DiskResult<Self::Snapshot> {
        Ok((self.disk.clone(), self.disk.state().committed.clone()))
    }

    /// Includes the positions, as a copy of a database's file would.
    fn export((disk, contents): Self::Snapshot, _: u32, out: &mut dyn Write) -> DiskResult {
        disk.enter("export")?;
        Ok(serde_json::to_writer(out, &(contents.rows, contents.positions))?)
    }

    /// An interruption leaves the exporter's positions without its rows.
    fn install(&mut self, _: u32, input: &mut dyn BufRead) -> DiskResult {
        let (rows, positions) = serde_json::from_reader(input)?;
        self.disk.state().committed = Contents { rows: Vec::new(), positions };
        self.disk.enter("install")?;
        self.rows = rows;
        self.disk.state().committed.rows.clone_from(&self.rows);
        Ok(())
    }

    fn previous() -> Option<Previous<OnDisk<Self>>> {
        (VERSION == 2).then(Previous::commands_of::<OnDisk<Ledger<1>>>)
    }

    fn migrate(&mut self, _: &Context) -> DiskResult {
        self.rows.push(MIGRATED);
        Ok(())
    }

    fn next_expiry(&self) -> DiskResult<Option<WallTime>> {
        Ok((self.rows.last() == Some(&TEMPORARY)).then_some(WallTime(0)))
    }

    fn on_expiry(&mut self, _: &Context) -> DiskResult<Vec<u64>> {
        self.disk.enter("expire")?;
        Ok(self.rows.pop().into_iter().collect())
    }
}
