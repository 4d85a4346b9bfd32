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
const SAMPLE_TIME: Duration = Duration::from_millis(300);
/// A snapshot compacts the log at this length, so that the store recycles segments as a running node does.
const COMPACT_BYTES: u64 = 128 << 20;

fn main() -> Result<()> {
    let mut arguments = std::env::args().skip(1);
    let dir = tempfile::tempdir_in(arguments.next().unwrap_or_else(|| ".".into()))?;
    let megabytes: u64 = arguments.next().map_or(Ok(1000), |text| text.parse())?;

    println!("records of 256 bytes | store, commits/s | append + fdatasync, commits/s | ratio (medians)");
    let mut log = BenchmarkLog::create(&dir.path().join("commits"))?;
    for record_count in [1, 16, 256] {
        let mut bare_file = File::create(dir.path().join("bare"))?;
        let bytes = RECORD.repeat(record_count);
        let mut store_rates = Vec::new();
        let mut bare_rates = Vec::new();
        let mut ratios = Vec::new();
        for _ in 0..ROUNDS {
            let store_rate = commits_per_second(|| log.commit(record_count, COMPACT_BYTES))?;
            let bare_rate = commits_per_second(|| {
                bare_file.write_all(&bytes)?;
                Ok(bare_file.sync_data()?)
            })?;
            store_rates.push(store_rate);
            bare_rates.push(bare_rate);
            ratios.push(store_rate / bare_rate);
        }
        let store_median = median(store_rates);
        let bare_median = median(bare_rates);
        let ratio = median(ratios);
        println!("{record_count:20} | {store_median:16.0} | {bare_median:29.0} | {ratio:.2}");
    }

    // Write a long log without compacting it, and time its recovery.
    log = BenchmarkLog::create(&dir.path().join("long"))?;
    while log.store.disk().usage().log_bytes < megabytes * 1_000_000 {
        log.commit(256, u64::MAX)?;
    }
    let settings = log.settings.clone();
    drop(log);
    let mut store = DiskStore::<HardState>::new(settings);
    let start = Instant::now();
    let image = store.open()?;
    println!("opened {megabytes} MB with {} entries in {:.2?}", image.log.len(), start.elapsed());
    Ok(())
}

/// Measures commits per second for the duration `SAMPLE_TIME`.
fn commits_per_second(mut commit: impl FnMut() -> Result<()>) -> Result<f64> {
    let start = Instant::now();
    let mut commits = 0;
    while start.elapsed() < SAMPLE_TIME {
        commit()?;
        commits += 1;
    }
    Ok(f64::from(commits) / start.elapsed().as_secs_f64())
}

fn median(mut samples: Vec<f64>) -> f64 {
    samples.sort_by(f64::total_cmp);
    samples[samples.len() / 2]
}

struct BenchmarkLog {
    settings: DiskSettings,
    store: DiskStore<HardState>,
    last_index: LogIndex,
}

impl BenchmarkLog {
    fn create(dir: &Path) -> Result<Self> {
        let identity = Identity { cluster: 1, node: NodeId(1), key: [0; 32], protocol: "raft".into() };
        let settings = DiskSettings::new(dir, identity);
        DiskStore::<HardState>::init(
            &settings,
            &DiskImage::formatted(1, NodeId(1), Membership::from_voters(vec![NodeId(1)])),
        )?;
        let mut store = DiskStore::new(settings.clone());
        store.open()?;
        Ok(Self { settings, store, last_index: LogIndex::ZERO })
    }

    fn commit(&mut self, record_count: usize, compact_bytes: u64) -> Result<()> {
        let term = Term(1);
        let log_time = WallTime(0);
        let mut snapshot = None;
        if self.store.disk().usage().log_bytes > compact_bytes {
            let membership = Membership::from_voters(vec![NodeId(1)]);
            let meta = SnapshotMeta {
                index: self.last_index,
                term,
                log_time,
                membership,
                digest: Digest(0),
                subscription: None,
            };
            snapshot = Some(Arc::new(Snapshot { meta, data: RECORD.to_vec().into() }));
        }

        let mut entries = Vec::with_capacity(record_count);
        for _ in 0..record_count {
            self.last_index = self.last_index.next();
            entries.push(Arc::new(Entry {
                index: self.last_index,
                term,
                kind: EntryKind::Command,
                log_time,
                client: ClientId(1),
                number: RequestNumber(self.last_index.0),
                class: DurabilityClass::Critical,
                tags: Tags::new(),
                payload: Bytes::from_static(&RECORD),
            }));
        }

        let append = entries.into_iter().collect();
        let compact = snapshot.as_ref().map(|snapshot| snapshot.meta.base());
        let write_id = WriteId { incarnation: Incarnation(1), sequence: self.last_index.0 };
        Ok(self.store.write(&[Write { write_id, hard: None, truncate: None, append, snapshot, compact }])?)
    }
}
