//! A state machine that keeps expiring leases in redb.

use std::io::{BufRead, Write};
use std::path::Path;

use quorumscope_node::{Batch, Context, DiskResult, DiskStateMachine, Position, TimeDelta, WallTime};
use redb::{Database, Durability, ReadTransaction, TableDefinition, WriteTransaction};
use redb::{ReadableDatabase as _, ReadableTable as _, ReadableTableMetadata as _};
use serde::{Deserialize, Serialize};

/// The deadline of each lease, in microseconds since the Unix epoch.
const LEASES: TableDefinition<&str, u64> = TableDefinition::new("leases");

/// An index of the leases by their deadlines.
const DEADLINES: TableDefinition<(u64, &str), ()> = TableDefinition::new("deadlines");

const POSITIONS: TableDefinition<u8, &[u8]> = TableDefinition::new("positions");

/// The default cache is 1 GiB.
const CACHE_BYTES: usize = 64 << 20;

/// Creates a lease, or renews it.
#[derive(Debug, Serialize, Deserialize)]
pub struct Grant {
    pub name: String,
    pub millis: u32,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum Outcome {
    Created,
    Renewed,
    Expired(String),
}

pub struct Leases {
    pub db: Database,
}

impl Leases {
    pub fn open(dir: &Path) -> DiskResult<Self> {
        let db = Database::builder().set_cache_size(CACHE_BYTES).create(dir.join("leases.redb"))?;
        // A read transaction cannot create a table.
        let setup = db.begin_write()?;
        setup.open_table(LEASES)?;
        setup.commit()?;
        Ok(Self { db })
    }

    /// Returns the name and the deadline of each lease.
    pub fn list(&self) -> DiskResult<Vec<(String, u64)>> {
        let mut leases = Vec::new();
        for row in self.db.begin_read()?.open_table(LEASES)?.iter()? {
            let (name, deadline) = row?;
            leases.push((name.value().to_owned(), deadline.value()));
        }
        Ok(leases)
    }
}

impl DiskStateMachine for Leases {
    type Command = Grant;
    type Output = Outcome;
    type Transaction<'db> = WriteTransaction;
    type Snapshot = ReadTransaction;

    fn is_empty(&self) -> DiskResult<bool> {
        Ok(self.db.begin_read()?.open_table(LEASES)?.is_empty()?)
    }

    /// Dropping the transaction rolls it back.
    fn write_batch(&mut self, batch: Batch<'_, Self>) -> DiskResult {
        let mut transaction = self.db.begin_write()?;
        transaction.set_durability(Durability::None)?;
        batch.run(&mut transaction)?;
        Ok(transaction.commit()?)
    }

    fn apply(transaction: &mut WriteTransaction, grant: Grant, context: &Context) -> DiskResult<Outcome> {
        let deadline = context.time + TimeDelta::from_millis(grant.millis.into());
        set_deadline(transaction, &grant.name, deadline.0)
    }

    fn store_position(transaction: &mut WriteTransaction, position: Position) -> DiskResult {
        transaction.open_table(POSITIONS)?.insert(position.key, &position.value[..])?;
        Ok(())
    }

    fn positions(transaction: &mut WriteTransaction) -> DiskResult<Vec<Vec<u8>>> {
        let mut values = Vec::new();
        for row in transaction.open_table(POSITIONS)?.iter()? {
            let (_key, value) = row?;
            values.push(value.value().to_vec());
        }
        Ok(values)
    }

    fn next_expiry(transaction: &mut WriteTransaction) -> DiskResult<Option<WallTime>> {
        let deadlines = transaction.open_table(DEADLINES)?;
        let Some((key, _)) = deadlines.first()? else { return Ok(None) };
        let (deadline, _name) = key.value();
        Ok(Some(WallTime(deadline)))
    }

    fn on_expiry(transaction: &mut WriteTransaction, context: &Context) -> DiskResult<Vec<Outcome>> {
        let mut leases = transaction.open_table(LEASES)?;
        let mut expired = Vec::new();
        for row in transaction.open_table(DEADLINES)?.extract_if(..(context.time.0 + 1, ""), |_, ()| true)? {
            let (key, _) = row?;
            let (_deadline, name) = key.value();
            leases.remove(name)?;
            expired.push(Outcome::Expired(name.to_owned()));
        }
        Ok(expired)
    }

    /// A durable commit also persists the ones before it. Without quick repair, redb would read its whole file after a
    /// crash.
    fn sync(&self) -> DiskResult {
        let mut transaction = self.db.begin_write()?;
        transaction.set_quick_repair(true);
        Ok(transaction.commit()?)
    }

    fn snapshot(&self) -> DiskResult<ReadTransaction> {
        Ok(self.db.begin_read()?)
    }

    /// Writes one line of JSON for each lease. `install` rebuilds the index.
    fn export(snapshot: ReadTransaction, _version: u32, out: &mut dyn Write) -> DiskResult {
        for row in snapshot.open_table(LEASES)?.iter()? {
            let (name, deadline) = row?;
            serde_json::to_writer(&mut *out, &(name.value(), deadline.value()))?;
            writeln!(out)?;
        }
        Ok(())
    }

    fn install(&mut self, _version: u32, input: &mut dyn BufRead) -> DiskResult {
        let transaction = self.db.begin_write()?;
        transaction.delete_table(LEASES)?;
        transaction.delete_table(DEADLINES)?;
        transaction.open_table(LEASES)?;
        for line in input.lines() {
            let (name, deadline): (String, u64) = serde_json::from_str(&line?)?;
            set_deadline(&transaction, &name, deadline)?;
        }
        Ok(transaction.commit()?)
    }
}

fn set_deadline(transaction: &WriteTransaction, name: &str, deadline: u64) -> DiskResult<Outcome> {
    let mut deadlines = transaction.open_table(DEADLINES)?;
    let old_deadline = transaction.open_table(LEASES)?.insert(name, deadline)?.map(|old| old.value());
    if let Some(old_deadline) = old_deadline {
        deadlines.remove((old_deadline, name))?;
    }
    deadlines.insert((deadline, name), ())?;
    Ok(if old_deadline.is_some() { Outcome::Renewed } else { Outcome::Created })
}
