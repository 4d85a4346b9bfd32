//! A state machine that keeps documents in SQLite.

use std::io::{BufRead, Write};
use std::path::{Path, PathBuf};

use quorumscope_node::{Batch, Context, DiskResult, DiskStateMachine, Position};
use rusqlite::{Connection, Transaction};

/// With `synchronous = NORMAL`, a power loss may undo the last transactions. The node repeats them from its log.
/// SQLite reads its whole write-ahead log after a crash, so the next two settings keep that short.
const SETUP: &str = "
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = NORMAL;
    PRAGMA wal_autocheckpoint = 250;
    PRAGMA journal_size_limit = 1000000;
    CREATE TABLE IF NOT EXISTS documents (id INTEGER PRIMARY KEY, text TEXT NOT NULL);
    CREATE TABLE IF NOT EXISTS positions (key INTEGER PRIMARY KEY, value BLOB NOT NULL);
";

/// An installation commits after this many bytes, which limits the size of the write-ahead log.
const TRANSACTION_BYTES: usize = 1 << 20;

pub struct Archive {
    pub db: Connection,
    path: PathBuf,
}

impl Archive {
    pub fn open(dir: &Path) -> DiskResult<Self> {
        let path = dir.join("archive.db");
        let db = Connection::open(&path)?;
        db.execute_batch(SETUP)?;
        Ok(Self { db, path })
    }
}

impl DiskStateMachine for Archive {
    /// The text of a new document.
    type Command = String;
    /// The document's ID.
    type Output = i64;
    type Transaction<'db> = Transaction<'db>;
    /// A second connection, in a read transaction.
    type Snapshot = Connection;

    fn is_empty(&self) -> DiskResult<bool> {
        Ok(!self.db.prepare("SELECT 1 FROM documents")?.exists([])?)
    }

    /// Dropping the transaction rolls it back.
    fn write_batch(&mut self, batch: Batch<'_, Self>) -> DiskResult {
        let mut transaction = self.db.transaction()?;
        batch.run(&mut transaction)?;
        Ok(transaction.commit()?)
    }

    fn apply(transaction: &mut Transaction<'_>, text: String, _: &Context) -> DiskResult<i64> {
        transaction.execute("INSERT INTO documents (text) VALUES (?)", [text])?;
        Ok(transaction.last_insert_rowid())
    }

    fn store_position(transaction: &mut Transaction<'_>, position: Position) -> DiskResult {
        transaction.execute("REPLACE INTO positions VALUES (?, ?)", (position.key, position.value))?;
        Ok(())
    }

    fn positions(transaction: &mut Transaction<'_>) -> DiskResult<Vec<Vec<u8>>> {
        let mut select = transaction.prepare("SELECT value FROM positions")?;
        Ok(select.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?)
    }

    /// Commits a trivial write with an fsync. A checkpoint would not do: it may skip the fsync while a snapshot is open.
    fn sync(&self) -> DiskResult {
        let version: i32 = self.db.pragma_query_value(None, "user_version", |row| row.get(0))?;
        self.db.pragma_update(None, "synchronous", "FULL")?;
        self.db.pragma_update(None, "user_version", version)?;
        Ok(self.db.pragma_update(None, "synchronous", "NORMAL")?)
    }

    fn snapshot(&self) -> DiskResult<Connection> {
        let reader = Connection::open(&self.path)?;
        reader.execute_batch("BEGIN")?;
        // Only the first read pins the transaction's view.
        reader.prepare("SELECT 1 FROM positions")?.exists([])?;
        Ok(reader)
    }

    fn export(reader: Connection, _version: u32, out: &mut dyn Write) -> DiskResult {
        let mut select = reader.prepare("SELECT id, text FROM documents")?;
        let mut rows = select.query([])?;
        while let Some(row) = rows.next()? {
            let id: i64 = row.get(0)?;
            let text: String = row.get(1)?;
            out.write_all(&id.to_le_bytes())?;
            out.write_all(&i64::try_from(text.len())?.to_le_bytes())?;
            out.write_all(text.as_bytes())?;
        }
        Ok(())
    }

    fn install(&mut self, _version: u32, input: &mut dyn BufRead) -> DiskResult {
        self.db.execute_batch("BEGIN; DELETE FROM documents")?;
        let mut insert = self.db.prepare("INSERT INTO documents VALUES (?, ?)")?;
        let mut uncommitted_bytes = 0;
        while !input.fill_buf()?.is_empty() {
            let id = read_number(input)?;
            let mut text = vec![0; read_number(input)?.try_into()?];
            input.read_exact(&mut text)?;
            uncommitted_bytes += size_of_val(&id) + text.len();
            insert.execute((id, String::from_utf8(text)?))?;
            if uncommitted_bytes >= TRANSACTION_BYTES {
                self.db.execute_batch("COMMIT; BEGIN")?;
                uncommitted_bytes = 0;
            }
        }
        Ok(self.db.execute_batch("COMMIT")?)
    }
}

fn read_number(input: &mut dyn BufRead) -> DiskResult<i64> {
    let mut bytes = [0; 8];
    input.read_exact(&mut bytes)?;
    Ok(i64::from_le_bytes(bytes))
}
