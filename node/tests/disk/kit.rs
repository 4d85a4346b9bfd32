//! The test kit on a small store with one fault at a time. `extras/stores/redb` has further cases.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead, Write};
use std::path::{Path, PathBuf};

use quorumscope_node::testing::DiskStateMachineTest;
use quorumscope_node::{Batch, Context, DiskResult, DiskStateMachine, Position};

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    None,
    TwoFiles,
    TwoRecords,
    StaleCounter,
    ShortRead,
    CutsPosition,
    IgnoresReadError,
}

/// A record of the log. It replaces the rows, stores a position, or does both.
type Record<'a> = (Option<Vec<String>>, Option<(u8, &'a [u8])>);

#[derive(Clone)]
struct Store {
    dir: PathBuf,
    fault: Fault,
    rows: Vec<String>,
    /// Caches the number of rows.
    count: usize,
    positions: BTreeMap<u8, Vec<u8>>,
    last_key: u8,
}

impl Store {
    fn open(dir: &Path, fault: Fault) -> DiskResult<Self> {
        let mut rows = Vec::new();
        let mut positions = BTreeMap::new();
        for name in ["log", "positions"] {
            File::options().create(true).append(true).open(dir.join(name))?;
            let bytes = fs::read(dir.join(name))?;
            let mut rest = &bytes[..];
            // An incomplete record at the end is ignored.
            while let Ok((record, after)) = postcard::take_from_bytes::<Record<'_>>(rest) {
                let (new_rows, position) = record;
                rows = new_rows.unwrap_or(rows);
                if let Some((key, value)) = position {
                    positions.insert(key, value.to_vec());
                }
                rest = after;
            }
        }
        Ok(Self { dir: dir.into(), fault, count: rows.len(), rows, positions, last_key: 0 })
    }

    fn append(&self, name: &str, record: &Record<'_>) -> DiskResult {
        Ok(File::options().append(true).open(self.dir.join(name))?.write_all(&postcard::to_allocvec(record)?)?)
    }

    fn read_row(&self, input: &mut dyn BufRead) -> DiskResult<Option<String>> {
        if input.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let mut length = [0];
        input.read_exact(&mut length)?;
        let mut row = vec![0; length[0].into()];
        if self.fault == Fault::ShortRead {
            let _ignored_length = input.read(&mut row)?;
        } else {
            input.read_exact(&mut row)?;
        }
        Ok(Some(String::from_utf8(row)?))
    }
}

impl DiskStateMachine for Store {
    type Command = String;
    type Output = usize;
    type Transaction<'db> = Self;
    type Snapshot = Vec<String>;

    fn is_empty(&self) -> DiskResult<bool> {
        Ok(self.rows.is_empty())
    }

    fn write_batch(&mut self, batch: Batch<'_, Self>) -> DiskResult {
        let mut transaction = self.clone();
        batch.run(&mut transaction)?;
        *self = transaction;

        let rows = Some(self.rows.clone());
        let position = Some((self.last_key, &self.positions[&self.last_key][..]));
        let position_file = match self.fault {
            Fault::TwoFiles => "positions",
            Fault::TwoRecords => "log",
            _ => return self.append("log", &(rows, position)),
        };
        self.append("log", &(rows, None))?;
        self.append(position_file, &(None, position))
    }

    fn apply(transaction: &mut Self, row: String, _: &Context) -> DiskResult<usize> {
        transaction.rows.push(row);
        transaction.count += 1;
        Ok(transaction.count)
    }

    fn store_position(transaction: &mut Self, mut position: Position) -> DiskResult {
        if transaction.fault == Fault::CutsPosition {
            position.value.truncate(u16::MAX.into());
        }
        transaction.last_key = position.key;
        transaction.positions.insert(position.key, position.value);
        Ok(())
    }

    fn positions(transaction: &mut Self) -> DiskResult<Vec<Vec<u8>>> {
        Ok(transaction.positions.values().cloned().collect())
    }

    fn sync(&self) -> DiskResult {
        Ok(())
    }

    fn snapshot(&self) -> DiskResult<Vec<String>> {
        Ok(self.rows.clone())
    }

    fn export(rows: Vec<String>, _: u32, out: &mut dyn Write) -> DiskResult {
        for row in rows {
            out.write_all(&[row.len().try_into()?])?;
            out.write_all(row.as_bytes())?;
        }
        Ok(())
    }

    fn install(&mut self, _: u32, input: &mut dyn BufRead) -> DiskResult {
        self.rows.clear();
        loop {
            match self.read_row(input) {
                Ok(Some(row)) => self.rows.push(row),
                Err(error) if self.fault != Fault::IgnoresReadError => return Err(error),
                Ok(None) | Err(_) => break,
            }
        }
        if self.fault != Fault::StaleCounter {
            self.count = self.rows.len();
        }
        self.append("log", &(Some(self.rows.clone()), None))
    }
}

fn run_kit(fault: Fault) -> Result<(), String> {
    let open = move |dir: &Path| Store::open(dir, fault);
    let test = DiskStateMachineTest::new(open, |rng| format!("row {}", rng.below(100)), Store::snapshot);
    test.seeds(0..1).commands(50).run().map_err(|failure| failure.reason)
}

#[track_caller]
fn assert_kit_finds(fault: Fault, expected: &str) {
    let reason = run_kit(fault).unwrap_err();
    assert!(reason.contains(expected), "{reason}");
}

#[test]
fn kit_passes_correct_log_store() {
    assert_eq!(run_kit(Fault::None), Ok(()));
}

#[test]
fn kit_finds_two_commits_after_run() {
    assert_kit_finds(Fault::TwoFiles, "between the writes to `log` and `positions`");
    assert_kit_finds(Fault::TwoRecords, "of `log` would separate the data from its position");
}

#[test]
fn kit_finds_stale_cache_after_install() {
    assert_kit_finds(Fault::StaleCounter, "refresh any cached data");
}

#[test]
fn kit_finds_careless_reads_in_install() {
    assert_kit_finds(Fault::ShortRead, "fewer bytes than requested");
    assert_kit_finds(Fault::IgnoresReadError, "although its input failed");
}

#[test]
fn kit_finds_truncated_large_position() {
    assert_kit_finds(Fault::CutsPosition, "store values of any size");
}
