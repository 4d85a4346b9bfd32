#!/bin/sh
# fjall 3.1.13 (crate): keys that are ingested after `clear` are lost at the next
# start.
#
# Expected: `clear` followed by a bulk ingestion replaces a keyspace's contents.
# That is the obvious way to install a snapshot.
#
# Seen: the new keys are readable, and `persist(SyncAll)` succeeds. After a clean
# close, the database opens without an error, and the keyspace is empty. The keys
# survive if they are written with `insert`, or if there was no `clear`.
#
# Takes a minute to compile. Fails if this has changed.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
mkdir "$dir/src"
cat >"$dir/Cargo.toml" <<'TOML'
[package]
name = "ingest"
version = "0.0.0"
edition = "2021"

[dependencies]
fjall = "=3.1.13"

[profile.dev]
debug = false
TOML
cat >"$dir/src/main.rs" <<'RUST'
use fjall::{Database, KeyspaceCreateOptions, PersistMode};

fn write(path: &str, clears: bool, ingests: bool) -> fjall::Result<()> {
    let db = Database::builder(path).open()?;
    let keyspace = db.keyspace("orders", KeyspaceCreateOptions::default)?;
    if clears {
        keyspace.insert("old", "row")?;
        keyspace.clear()?;
    }
    if ingests {
        let mut ingestion = keyspace.start_ingestion()?;
        for number in 0..100u32 {
            ingestion.write(number.to_be_bytes(), "paid")?;
        }
        ingestion.finish()?;
    } else {
        for number in 0..100u32 {
            keyspace.insert(number.to_be_bytes(), "paid")?;
        }
    }
    assert_eq!(keyspace.len()?, 100);
    db.persist(PersistMode::SyncAll)
}

fn main() -> fjall::Result<()> {
    let dir = std::env::args().nth(1).unwrap();
    for (clears, ingests, expected) in [(false, true, 100), (true, false, 100), (true, true, 0)] {
        let path = format!("{dir}/{clears}-{ingests}");
        write(&path, clears, ingests)?;
        let keys = Database::builder(path).open()?.keyspace("orders", KeyspaceCreateOptions::default)?.len()?;
        println!("clear: {clears}, ingestion: {ingests}: {keys} of 100 keys after a restart");
        assert_eq!(keys, expected, "the behaviour has changed");
    }
    Ok(())
}
RUST
cargo run --quiet --manifest-path "$dir/Cargo.toml" -- "$dir"
