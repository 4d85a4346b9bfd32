//! Benchmarks the durable store: commits per second compared with a bare append loop, and the time to open a long log.
//!
//! `cargo run --release -p quorumscope-node --example store -- [DIR] [MEGABYTES]`
//!
//! Runs in a temporary directory inside `DIR` (default `.`). The long log has `MEGABYTES` of frames (default 1000).

use std::error::Error;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorumscope_core::entry::{DurabilityClass, Entry, EntryKind, Tags};
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_core::storage::{DiskImage, Write};
use quorumscope_core::types::{
    ClientId, Digest, Incarnation, LogIndex, NodeId, RequestNumber, Term, WallTime, WriteId,
};
use quorumscope_node::storage::disk::{DiskSettings, DiskStore, Identity};
use quorumscope_node::storage::store::Store;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

static RECORD: [u8; 256] = [b'x'; 256];
/// The store and the bare loop alternate, so that background load affects both equally.
const ROUNDS: usize = 11;
const TURN: Duration = Duration::from_millis(300);
/// A snapshot compacts the log at this length, so that the store recycles segments as a running node does.
const COMPACT_BYTES: u64 = 128 << 20;

fn main() -> Result<()> {
    let mut arguments = std::env::args().skip(1);
    let dir = tempfile::tempdir_in(arguments.next().unwrap_or_else(|| ".".into()))?;
    let megabytes: u64 = arguments.next().map_or(Ok(1000), |text| text.parse())?;

    println!("records of 256 bytes | store, commits/s | append + fdatasync, commits/s | ratio (medians)");
    let mut log = Log::create(&dir.path().join("commits"))?;
    for records in [1, 16, 256] {
        let (mut bare, bytes) = (File::create(dir.path().join("bare"))?, RECORD.repeat(records));
        let mut rounds = Vec::new();
        for _ in 0..ROUNDS {
            let store = rate(|| log.commit(records, COMPACT_BYTES))?;
            let bare = rate(|| Ok(bare.write_all(&bytes).and_then(|()| bare.sync_data())?))?;
            rounds.push([store, bare, store / bare]);
        }
        let [store, bare, ratio] = [0, 1, 2].map(|column| {
            rounds.sort_by(|a, b| a[column].total_cmp(&b[column]));
            rounds[ROUNDS / 2][column]
        });
        println!("{records:20} | {store:16.0} | {bare:29.0} | {ratio:.2}");
    }

    log = Log::create(&dir.path().join("long"))?;
    while log.store.disk().usage().log_bytes < megabytes * 1_000_000 {
        log.commit(256, u64::MAX)?;
    }
    let settings = log.settings.clone();
    drop(log);
    let (mut store, began) = (DiskStore::<HardState>::new(settings), Instant::now());
    let image = store.open()?;
    println!("opened {megabytes} MB with {} entries in {:.2?}", image.log.len(), began.elapsed());
    Ok(())
}

/// Measures commits per second for the duration `TURN`.
fn rate(mut commit: impl FnMut() -> Result<()>) -> Result<f64> {
    let (began, mut commits) = (Instant::now(), 0);
    while began.elapsed() < TURN {
        commit()?;
        commits += 1;
    }
    Ok(f64::from(commits) / began.elapsed().as_secs_f64())
}

struct Log {
    settings: DiskSettings,
    store: DiskStore<HardState>,
    last: LogIndex,
}

impl Log {
    fn create(dir: &Path) -> Result<Self> {
        let identity = Identity { cluster: 1, node: NodeId(1), key: [0; 32], protocol: "raft".into() };
        let settings = DiskSettings::new(dir, identity);
        DiskStore::<HardState>::init(&settings, &DiskImage::formatted(1, NodeId(1), Membership::of(vec![NodeId(1)])))?;
        let mut store = DiskStore::new(settings.clone());
        store.open()?;
        Ok(Self { settings, store, last: LogIndex::ZERO })
    }

    fn commit(&mut self, records: usize, compact_bytes: u64) -> Result<()> {
        let (term, log_time) = (Term(1), WallTime(0));
        let snapshot = (self.store.disk().usage().log_bytes > compact_bytes).then(|| {
            let (membership, digest) = (Membership::of(vec![NodeId(1)]), Digest(0));
            let meta = SnapshotMeta { index: self.last, term, log_time, membership, digest, subscription: None };
            Arc::new(Snapshot { meta, data: RECORD.to_vec().into() })
        });
        let entry = |_| {
            self.last = self.last.next();
            let (index, kind, class, tags) = (self.last, EntryKind::Command, DurabilityClass::Critical, Tags::new());
            let (client, number, payload) = (ClientId(1), RequestNumber(index.0), Bytes::from_static(&RECORD));
            Arc::new(Entry { index, term, kind, log_time, client, number, class, tags, payload })
        };
        let append = (0..records).map(entry).collect();
        let compact = snapshot.as_ref().map(|snapshot| snapshot.meta.base());
        let write_id = WriteId { incarnation: Incarnation(1), sequence: self.last.0 };
        Ok(self.store.write(&[Write { write_id, hard: None, truncate: None, append, snapshot, compact }])?)
    }
}
