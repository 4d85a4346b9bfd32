#!/bin/sh
# fjall 3.1.13 (crate): a batch made with a capacity is not written when `commit`
# says so.
#
# Expected: `OwnedWriteBatch::with_capacity(db, 100)` is `db.batch()` with room
# for 100 entries. By default what is committed survives the end of the process,
# though not of the machine.
#
# Seen: only `db.batch()` has this default. The other batch stays in a buffer of
# the process after `commit` returned Ok. When the process is killed, all of it is
# gone, and a database that opens without a complaint does not have it. Ask for it
# with `.durability(Some(PersistMode::Buffer))`, or stronger.
#
# Commits 100 entries each way in a process that is then killed. Takes some
# minutes to compile. Fails if this has changed.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
mkdir "$dir/src"
cat >"$dir/Cargo.toml" <<'TOML'
[package]
name = "batches"
version = "0.0.0"
edition = "2021"

[dependencies]
fjall = "=3.1.13"
TOML
cat >"$dir/src/main.rs" <<'RUST'
use fjall::{Database, KeyspaceCreateOptions, OwnedWriteBatch};
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

/// Commits a batch, says so, and waits to be killed.
fn write(path: &str, kind: &str) -> fjall::Result<()> {
    let db = Database::builder(path).open()?;
    let keyspace = db.keyspace("orders", KeyspaceCreateOptions::default)?;
    let mut batch = match kind {
        "batch" => db.batch(),
        _ => OwnedWriteBatch::with_capacity(db.clone(), 100),
    };
    for number in 0..100u32 {
        batch.insert(&keyspace, number.to_be_bytes(), "paid");
    }
    batch.commit()?;
    println!("committed, {} entries", keyspace.len()?);
    std::io::stdout().flush().unwrap();
    loop {
        std::thread::park();
    }
}

/// How many entries are there after the process that committed them was killed.
fn survive(dir: &str, kind: &str) -> fjall::Result<usize> {
    let path = format!("{dir}/{kind}");
    let program = std::env::current_exe().unwrap();
    let mut child = Command::new(program).args([&path, kind]).stdout(Stdio::piped()).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
    child.kill().unwrap();
    child.wait().unwrap();
    assert_eq!(line, "committed, 100 entries\n");
    Database::builder(path).open()?.keyspace("orders", KeyspaceCreateOptions::default)?.len()
}

fn main() -> fjall::Result<()> {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    if let [path, kind] = &arguments[..] {
        return write(path, kind);
    }
    let plain = survive(&arguments[0], "batch")?;
    let capacity = survive(&arguments[0], "with_capacity")?;
    println!("of 100 committed entries there are after kill -9:");
    println!("{plain} from db.batch(), {capacity} from OwnedWriteBatch::with_capacity()");
    assert_eq!((plain, capacity), (100, 0), "the behaviour has changed");
    Ok(())
}
RUST
cargo run --quiet --manifest-path "$dir/Cargo.toml" -- "$dir"
