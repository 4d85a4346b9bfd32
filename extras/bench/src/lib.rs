//! Compares single-core commit throughput with other Rust consensus crates.
//!
//! The benchmark loop runs all nodes of a cluster in one thread. In each round, the leader receives a batch of
//! commands, and messages are delivered until the cluster is idle. There is no network or disk, so only the protocol
//! code and its driver API are measured. Every implementation keeps its own checks enabled, holds its log in memory,
//! stores state before acknowledging it, and applies every command on every node. Each node's applied commands are
//! counted, hashed in order and compared with the proposals, so an incorrectly driven implementation fails instead of
//! looking fast. Samples are interleaved, so that drift in machine speed affects all implementations equally.
//!
//! # Settings
//!
//! Each crate is driven as its documentation shows, with the best settings for this loop. All are compiled with the
//! same profile, `peers`.
//!
//! | contender | pre-vote | check-quorum | settings |
//! | --- | --- | --- | --- |
//! | quorumscope | on | on | all rules enabled at compile time (`AllOn`), 512 entries per append, window of 4,096, a snapshot every 8,192 entries, of which 64 stay in the log; `executor::Cluster`, as in the example |
//! | raft 0.7 | on | on | `batch_append`, 1 MiB per append, window of 4,096 messages, its `MemStorage`, codec `protobuf` |
//! | raft-io 1.0 | on (always) | unsupported | 512 entries per append, its `MemoryLog`; it accepts one command at a time and sends each immediately |
//! | omnipaxos 0.2 | unsupported | part of its election | `batch_size` equal to the loop's batch, its `MemoryStorage`, commands in `Arc<[u8]>` |
//! | sailing-proto 0.0 | on | on | 1 MiB per append, window of 4,096 messages, proposals of a batch flushed together, our stores (it has none) |
//! | openraft 0.10 | off | unsupported | 512 entries per append, our store and network, a single-threaded tokio runtime, no ticks |
//!
//! raft-io and omnipaxos use their log as their store. The others also write each entry to a store.
//!
//! Logs are compacted every 8,192 commands while the cluster is idle, or whenever the crate itself decides to
//! (quorumscope, sailing, openraft).
//!
//! The loop awaits no client replies, except with openraft, which always sends them. A node reports what it has
//! applied. Routing the result to a client is not part of the protocol.
//!
//! The commit index reaches followers either with the next append (quorumscope, raft-io) or in a separate message
//! (raft, omnipaxos, sailing). Each sample ends with a heartbeat, so that every node applies the last command.
//!
//! # Interpreting openraft's results
//!
//! `openraft` is a set of tasks that communicate through channels, so the loop cannot step it until it is idle. The
//! loop sends a batch and awaits the replies. Its results include the cost of tasks, channels and wake-ups, which the
//! other crates leave to the caller. Compare them with care.
//!
//! The results are in `docs/reference/performance.md`.
//!
//! Read next: `ours`, then one of the other crates' adapters, then the binary that prints the tables.

mod median;
#[cfg(feature = "peers")]
mod omni;
mod ours;
#[cfg(not(target_arch = "wasm32"))]
pub mod plot;
#[cfg(feature = "peers")]
mod raft_io;
#[cfg(feature = "peers")]
mod raft_rs;
#[cfg(feature = "sailing")]
mod sailing;
#[cfg(all(feature = "peers", not(target_arch = "wasm32")))]
mod tasks;
#[cfg(target_arch = "wasm32")]
mod wasm;

pub use median::median;

/// Returns this thread's CPU time. Wall time would include other load on the machine.
#[cfg(not(target_arch = "wasm32"))]
#[must_use]
pub fn computed() -> std::time::Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    time.try_into().expect("processor time is not negative")
}

/// The cluster and workload parameters of a benchmark run.
#[derive(Clone, Copy, Debug)]
pub struct Setup {
    /// The number of voters.
    pub nodes: u32,
    /// Size of one command, at least 8 bytes.
    pub payload_bytes: usize,
    /// The number of commands proposed to the leader per round.
    pub batch: usize,
    /// The number of commands between log compactions. `None` disables compaction.
    pub compact_every: Option<u64>,
}

/// A cluster with an elected leader that can be driven through the peer loop.
pub trait Cluster {
    /// Proposes `batch` commands to the leader and delivers messages until the cluster is idle.
    fn round(&mut self, batch: usize, commands: &mut Commands);

    /// Discards applied log entries. Called while the cluster is idle. Implementations that compact automatically use
    /// `Setup::compact_every` instead.
    fn compact(&mut self) {}

    /// Sends the last commit index to all nodes. Returns what each node has applied.
    fn finish(&mut self) -> Vec<Tally>;
}

/// An implementation under benchmark.
#[derive(Clone, Copy)]
pub struct Contender {
    /// The crate's name and version.
    pub name: &'static str,
    /// Creates a cluster with empty logs and elects a leader.
    pub elected: fn(&Setup) -> Box<dyn Cluster>,
    /// The divisor for the number of commands per sample, which keeps slow implementations' samples short.
    pub shorter: usize,
    /// The smallest supported cluster size.
    pub min_nodes: u32,
}

/// All contenders, ours first.
pub const CONTENDERS: &[Contender] = &[
    Contender { name: "quorumscope", elected: ours::elected, shorter: 1, min_nodes: 1 },
    #[cfg(feature = "peers")]
    Contender { name: "raft 0.7", elected: raft_rs::elected, shorter: 1, min_nodes: 1 },
    #[cfg(feature = "peers")]
    Contender { name: "raft-io 1.0", elected: raft_io::elected, shorter: 1, min_nodes: 1 },
    #[cfg(feature = "peers")]
    Contender { name: "omnipaxos 0.2", elected: omni::elected, shorter: 1, min_nodes: 2 },
    #[cfg(feature = "sailing")]
    Contender { name: "sailing 0.0", elected: sailing::elected, shorter: 1, min_nodes: 1 },
    #[cfg(all(feature = "peers", not(target_arch = "wasm32")))]
    Contender { name: "openraft 0.10", elected: tasks::elected, shorter: 10, min_nodes: 1 },
];

/// A generator of commands. Each command holds its sequence number in its first 8 bytes.
#[derive(Clone, Debug)]
pub struct Commands {
    bytes: Vec<u8>,
    number: u64,
}

impl Commands {
    /// Creates a generator for commands of `payload_bytes` (at least 8), numbered from 1.
    #[must_use]
    pub fn new(payload_bytes: usize) -> Self {
        Self { bytes: vec![7; payload_bytes.max(8)], number: 0 }
    }

    /// Returns the next command.
    pub fn take(&mut self) -> &[u8] {
        self.number += 1;
        self.bytes[..8].copy_from_slice(&self.number.to_le_bytes());
        &self.bytes
    }
}

/// The benchmark's state machine: the count and an order-sensitive hash of the applied commands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    count: u64,
    digest: u64,
}

impl Tally {
    /// Applies one command.
    pub fn apply(&mut self, command: &[u8]) {
        let number = command.first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes));
        self.count += 1;
        self.digest = self.digest.wrapping_mul(31).wrapping_add(number);
    }

    /// Returns the number of applied commands.
    #[must_use]
    pub fn count(self) -> u64 {
        self.count
    }

    /// Encodes the tally for a snapshot.
    #[must_use]
    pub fn encode(self) -> [u8; 16] {
        (u128::from(self.count) << 64 | u128::from(self.digest)).to_le_bytes()
    }

    /// Decodes the output of [`Self::encode`]. Returns `None` unless `bytes` is 16 bytes long.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let packed = u128::from_le_bytes(bytes.try_into().ok()?);
        Some(Self { count: (packed >> 64) as u64, digest: packed as u64 })
    }

    /// The tally of a node that has applied the commands 1 to `count` in order, once each.
    #[must_use]
    pub fn expected_after(count: u64) -> Self {
        let mut tally = Self::default();
        for number in 1..=count {
            tally.apply(&number.to_le_bytes());
        }
        tally
    }
}

/// A running benchmark of one implementation.
pub struct Race {
    name: &'static str,
    cluster: Box<dyn Cluster>,
    commands: Commands,
    compact_every: Option<u64>,
    last_compacted_at: u64,
    batch: usize,
}

impl Race {
    /// Starts an empty cluster and elects a leader.
    #[must_use]
    pub fn start(contender: &Contender, setup: &Setup) -> Self {
        Self {
            name: contender.name,
            cluster: (contender.elected)(setup),
            commands: Commands::new(setup.payload_bytes),
            compact_every: setup.compact_every,
            last_compacted_at: 0,
            batch: setup.batch,
        }
    }

    /// Proposes at least `commands` commands in whole batches, and returns the actual number.
    pub fn run(&mut self, commands: usize) -> u64 {
        let proposed_before = self.commands.number;
        for _ in 0..commands.div_ceil(self.batch) {
            self.cluster.round(self.batch, &mut self.commands);
            if self.compact_every.is_some_and(|interval| self.commands.number - self.last_compacted_at >= interval) {
                self.last_compacted_at = self.commands.number;
                self.cluster.compact();
            }
        }
        self.commands.number - proposed_before
    }

    /// Lets all nodes apply the remaining commands.
    ///
    /// # Errors
    /// Fails if a node has not applied every command exactly once and in order.
    pub fn finish(&mut self) -> Result<(), String> {
        let tallies = self.cluster.finish();
        let expected = Tally::expected_after(self.commands.number);
        for (index, actual) in tallies.iter().enumerate() {
            if *actual != expected {
                let node = index + 1;
                return Err(format!("{}: node {node} has applied {actual:?} and should have {expected:?}", self.name));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_contenders_apply_commands_in_order() {
        for contender in CONTENDERS {
            for (nodes, batch) in [(contender.min_nodes, 7), (3, 1), (5, 64)] {
                let setup = Setup { nodes, payload_bytes: 16, batch, compact_every: Some(100) };
                let mut race = Race::start(contender, &setup);
                assert!(race.run(1_000) >= 1_000);
                assert_eq!(race.finish(), Ok(()), "{nodes} nodes, batches of {batch}");
            }
        }
    }

    #[test]
    fn tally_detects_loss_duplication_and_reordering() {
        let tally = |numbers: &[u64]| {
            let mut tally = Tally::default();
            for number in numbers {
                tally.apply(&number.to_le_bytes());
            }
            tally
        };
        assert_eq!(tally(&[1, 2, 3]), Tally::expected_after(3));
        for wrong in [&[1, 3][..], &[1, 2, 2, 3], &[1, 3, 2]] {
            assert_ne!(tally(wrong), Tally::expected_after(3));
        }
    }
}
