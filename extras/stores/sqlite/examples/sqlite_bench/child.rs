//! The process of one node. It reads requests from its input and reports events on its output, as lines of JSON.

use std::io::{BufRead, Write};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use quorumscope_node::{Batch, Config, Context, DiskResult, DiskStateMachine, Handle, Node, NodeId, OnDisk, Position};
use rusqlite::Transaction;
use rustix::process::{Signal, getpid, kill_process};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use super::archive::Archive;

/// The environment variable with a child's [`Settings`].
pub const SETTINGS_VARIABLE: &str = "SQLITE_BENCH_NODE";

/// Each document starts with a unique tag of this many digits.
pub const TAG_DIGITS: usize = 20;

const FIRST_PORT: u16 = 17_200;

#[derive(Serialize, Deserialize)]
pub struct Settings {
    pub config: PathBuf,
    pub address: Ipv4Addr,
    pub snapshot_threshold: Option<u64>,
    pub first_tag: u64,
    pub kill_at: Option<KillPoint>,
}

/// The point at which a process kills itself.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub enum KillPoint {
    /// In a batch, after this many commands.
    Apply { commands: u64 },
    /// After this share of an installation.
    Install { percent: u64 },
}

#[derive(Serialize, Deserialize)]
pub enum Request {
    /// Replaces the tasks that add documents without a pause.
    Write {
        writers: usize,
        bytes: usize,
    },
    Read,
    AddVoter(NodeId),
}

#[derive(Serialize, Deserialize)]
pub enum Event {
    Entered(Phase),
    Acknowledged {
        tag: u64,
        id: i64,
    },
    /// A read or a membership change has completed.
    Done,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Phase {
    Idle,
    Apply,
    Install,
}

/// If this process is a child, runs its node, and exits when the parent does.
pub fn run_if_requested() -> DiskResult {
    let Ok(settings) = std::env::var(SETTINGS_VARIABLE) else { return Ok(()) };
    let settings: Settings = serde_json::from_str(&settings)?;
    // A test harness leaves its line unfinished.
    println!();

    let mut config = Config::load(&settings.config)?;
    let address_of = |node: NodeId| std::net::SocketAddr::from((settings.address, FIRST_PORT + node.0 as u16));
    for member in &mut config.cluster.members {
        member.peer = address_of(member.id).to_string();
    }
    config.node.listen_peer = address_of(config.node.id);
    config.consensus.snapshot_threshold = settings.snapshot_threshold;
    config.consensus.request_timeout = Some(Duration::from_secs(3_600));

    let runtime = tokio::runtime::Runtime::new()?;
    let kill_at = settings.kill_at;
    let state = move || OnDisk::new(move |dir| Ok(ObservedArchive { archive: Archive::open(dir)?, kill_at }));
    let node = Arc::new(runtime.block_on(Node::start(config, state))?);
    let handle = node.handle();
    runtime.spawn(async move { exit_with_error(handle.stopped().await) });

    let next_tag = Arc::new(AtomicU64::new(settings.first_tag));
    let mut tasks = JoinSet::new();
    for line in std::io::stdin().lines() {
        let node = Arc::clone(&node);
        match serde_json::from_str(&line?)? {
            Request::Write { writers, bytes } => {
                tasks.abort_all();
                for _ in 0..writers {
                    tasks.spawn_on(write_documents(node.handle(), Arc::clone(&next_tag), bytes), runtime.handle());
                }
            }
            Request::Read => {
                runtime.spawn(async move { report_completion(node.read(|_| ()).await) });
            }
            Request::AddVoter(voter) => {
                runtime.spawn(async move { report_completion(node.change_voters(&[voter], &[], None).await) });
            }
        }
    }
    std::process::exit(0)
}

async fn write_documents(node: Handle<OnDisk<ObservedArchive>>, next_tag: Arc<AtomicU64>, bytes: usize) {
    let padding = "x".repeat(bytes - TAG_DIGITS);
    loop {
        let tag = next_tag.fetch_add(1, Relaxed);
        match node.propose(format!("{tag:0TAG_DIGITS$}{padding}")).await {
            Ok(applied) => print_event(&Event::Acknowledged { tag, id: applied.output }),
            Err(error) => exit_with_error(error),
        }
    }
}

fn report_completion(result: Result<(), impl std::fmt::Display>) {
    match result {
        Ok(()) => print_event(&Event::Done),
        Err(error) => exit_with_error(error),
    }
}

fn exit_with_error(reason: impl std::fmt::Display) {
    eprintln!("{reason}");
    std::process::exit(1);
}

fn print_event(event: &Event) {
    println!("{}", serde_json::to_string(event).expect("an event has no maps"));
}

/// The example's state machine, which also reports its phases.
pub struct ObservedArchive {
    archive: Archive,
    kill_at: Option<KillPoint>,
}

pub struct ObservedTransaction<'db> {
    inner: Transaction<'db>,
    kill_at: &'db mut Option<KillPoint>,
    has_applied: bool,
}

impl DiskStateMachine for ObservedArchive {
    type Command = String;
    type Output = i64;
    type Transaction<'db> = ObservedTransaction<'db>;
    type Snapshot = <Archive as DiskStateMachine>::Snapshot;

    fn is_empty(&self) -> DiskResult<bool> {
        self.archive.is_empty()
    }

    fn write_batch(&mut self, batch: Batch<'_, Self>) -> DiskResult {
        let inner = self.archive.db.transaction()?;
        let mut transaction = ObservedTransaction { inner, kill_at: &mut self.kill_at, has_applied: false };
        batch.run(&mut transaction)?;
        transaction.inner.commit()?;
        print_event(&Event::Entered(Phase::Idle));
        Ok(())
    }

    fn apply(transaction: &mut ObservedTransaction<'_>, text: String, context: &Context) -> DiskResult<i64> {
        if !transaction.has_applied {
            transaction.has_applied = true;
            print_event(&Event::Entered(Phase::Apply));
        }
        let id = Archive::apply(&mut transaction.inner, text, context)?;
        if let Some(KillPoint::Apply { commands }) = transaction.kill_at {
            if *commands == 0 {
                kill_process(getpid(), Signal::KILL)?;
            }
            *commands -= 1;
        }
        Ok(id)
    }

    fn store_position(transaction: &mut ObservedTransaction<'_>, position: Position) -> DiskResult {
        Archive::store_position(&mut transaction.inner, position)
    }

    fn positions(transaction: &mut ObservedTransaction<'_>) -> DiskResult<Vec<Vec<u8>>> {
        Archive::positions(&mut transaction.inner)
    }

    fn sync(&self) -> DiskResult {
        self.archive.sync()
    }

    fn snapshot(&self) -> DiskResult<Self::Snapshot> {
        self.archive.snapshot()
    }

    fn export(snapshot: Self::Snapshot, version: u32, out: &mut dyn Write) -> DiskResult {
        Archive::export(snapshot, version, out)
    }

    fn install(&mut self, version: u32, input: &mut dyn BufRead) -> DiskResult {
        print_event(&Event::Entered(Phase::Install));
        let Some(KillPoint::Install { percent }) = self.kill_at else { return self.archive.install(version, input) };
        let mut bytes = Vec::new();
        input.read_to_end(&mut bytes)?;
        bytes.truncate(bytes.len() * percent as usize / 100);
        // The installation usually fails in the middle of a row, and leaves its transaction open.
        let _ = self.archive.install(version, &mut &bytes[..]);
        Ok(kill_process(getpid(), Signal::KILL)?)
    }
}
