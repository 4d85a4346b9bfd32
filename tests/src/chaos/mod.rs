//! Chaos testing: real processes under a random fault schedule.
//!
//! A run is a series of rounds on one cluster. In each round, clients work on new keys, one fault is injected and
//! healed, and the history is checked for linearizability. Short histories keep the checker within its budget. Every
//! node must then hold each acknowledged unique key. The run ends with SIGKILL for all nodes and a check of all keys.
//! The seed determines the schedule, but not the timing of the processes.
//!
//! Throughout the run, eight clients increment a counter by compare-and-swap, and a watcher follows their changes
//! (`background`). A sharded cluster runs these and the unique-key writers while its ranges move. It records no
//! histories, because its writes do not return the previous value.
//!
//! SIGKILL preserves the page cache, so these runs do not test power loss. The store's own tests do.

mod background;
pub mod clients;
mod counter;
mod faults;
mod report;
mod watcher;

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use quorumscope_harness::cluster::{Cluster, ClusterPlan};
use quorumscope_lab::check::linearizable::Verdict;
use rand_core::{Rng as _, SeedableRng as _};
use rand_xoshiro::Xoshiro256PlusPlus;

use clients::{Client, ClientStyle, Recorder, SessionKind, UniqueWrites};
pub use faults::Fault;
use faults::Nemesis;
pub use report::Report;

/// The value of `Settings::protocol` that selects a sharded cluster.
pub const SHARDS: &str = "shards";

/// The number of entries between snapshots, low enough that a node that is down for a second needs a snapshot.
const SNAPSHOT_THRESHOLD: u32 = 64;
/// The session and read settings of the shared-key clients.
const CLIENT_STYLES: [ClientStyle; 5] = [
    ClientStyle { session: SessionKind::OneOff, read_consistency: "linearizable" },
    ClientStyle { session: SessionKind::Ordinary, read_consistency: "linearizable" },
    ClientStyle { session: SessionKind::Ordinary, read_consistency: "lease" },
    ClientStyle { session: SessionKind::None, read_consistency: "linearizable" },
    ClientStyle { session: SessionKind::None, read_consistency: "lease" },
];

/// The parameters of a chaos run.
#[derive(Clone, Debug)]
pub struct Settings<'a> {
    /// The `quorumscope` program.
    pub binary: &'a Path,
    /// The cluster's protocol, or [`SHARDS`].
    pub protocol: &'a str,
    /// The seed of the fault schedule.
    pub seed: u64,
    /// The minimum duration. The run also continues until every kind of fault has been injected once.
    pub length: Duration,
    /// The maximum time that a fault stays active after the cluster has resumed progress.
    pub hold_time: Duration,
    /// Makes the clients read stale values and record them as linearizable. The run must then fail.
    pub stale_reads: bool,
}

/// A seeded random number generator.
#[derive(Debug)]
pub struct ChaosRng(Xoshiro256PlusPlus);

impl ChaosRng {
    fn new(seed: u64) -> Self {
        Self(Xoshiro256PlusPlus::seed_from_u64(seed))
    }

    fn below(&mut self, bound: usize) -> usize {
        (self.0.next_u64() % bound as u64) as usize
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    fn up_to(&mut self, longest: Duration) -> Duration {
        let per_mille = self.below(1001) as u32;
        longest * per_mille / 1000
    }
}

/// Sets a flag when it is dropped. This stops the clients when a round ends, also in a panic.
struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Runs the fault schedule.
///
/// # Panics
/// Panics if a history is not linearizable or undecided, an acknowledged write is lost, the counter is wrong, the
/// watcher misses or repeats a change, a node exits unexpectedly, or the cluster makes no progress despite a healthy
/// quorum.
pub fn run(settings: &Settings<'_>) -> Report {
    let plan = match settings.protocol {
        SHARDS => ClusterPlan { shards: Some(3), ..ClusterPlan::new(settings.binary, "raft") },
        protocol => ClusterPlan::new(settings.binary, protocol).with_override("NODE_MAX_FORMAT", faults::OLD_FORMAT),
    };
    let mut cluster = Cluster::launch(plan.with_snapshots_every(SNAPSHOT_THRESHOLD));
    background::with_background_clients(&mut cluster, settings.seed, settings.hold_time, |cluster| {
        run_rounds(cluster, settings)
    })
}

fn run_rounds(cluster: &mut Cluster, settings: &Settings<'_>) -> Report {
    let mut rng = ChaosRng::new(settings.seed);
    let mut clients = Vec::new();
    if settings.protocol != SHARDS {
        for (id, mut style) in (1_u64..).zip(CLIENT_STYLES) {
            if settings.stale_reads {
                style.read_consistency = "stale";
            }
            clients.push(Client::new(cluster, id, style, settings.seed.wrapping_add(id)));
        }
    }

    // Each pass injects every kind of fault once, in random order.
    let start = Instant::now();
    let mut report = Report::default();
    let mut acknowledged_pairs = Vec::new();
    let mut remaining_faults = Fault::fault_list(settings.protocol, true);
    while !remaining_faults.is_empty() && (report.passes == 0 || start.elapsed() < settings.length) {
        report.rounds += 1;
        let fault = remaining_faults.swap_remove(rng.below(remaining_faults.len()));
        eprintln!("{:>6.1} s  round {}: {}", start.elapsed().as_secs_f64(), report.rounds, fault.name());
        let unique_writes = UniqueWrites::new(report.rounds);
        let nemesis = Nemesis {
            cluster,
            rng: &mut rng,
            unique_writes: &unique_writes,
            report: &mut report,
            hold_time: settings.hold_time,
        };
        run_round(nemesis, fault, &mut clients);

        let pairs = unique_writes.acknowledged_pairs();
        for node in cluster.nodes() {
            cluster.assert_has_keys(node, unique_writes.highest_index(), &pairs);
        }
        acknowledged_pairs.extend(pairs);
        if remaining_faults.is_empty() {
            report.passes += 1;
            remaining_faults = Fault::fault_list(settings.protocol, false);
        }
    }

    // Every acknowledged key must survive a crash of all nodes.
    cluster.kill(&cluster.nodes());
    cluster.start_all();
    let index = cluster.set("end", "of the run");
    for node in cluster.nodes() {
        cluster.assert_has_keys(node, index, &acknowledged_pairs);
    }
    cluster.assert_alive();
    for node in cluster.nodes() {
        report.count_snapshots(&cluster.read_log(node));
    }
    Report { unique_keys: acknowledged_pairs.len(), length: start.elapsed(), ..report }
}

/// Runs the clients through one fault and checks their history.
fn run_round(mut nemesis: Nemesis<'_>, fault: Fault, clients: &mut [Client]) {
    let recorder = Recorder::default();
    let stop = AtomicBool::new(false);
    let unique_writes = nemesis.unique_writes;
    let keys: Vec<_> = (1..=3).map(|key| format!("shared/{}/{key}", nemesis.report.rounds)).collect();
    let is_stopped = || stop.load(Ordering::Relaxed);
    // Write more slowly under the Byzantine protocols, where every node accepts writes and each write costs signatures.
    let pace = Duration::from_millis(if nemesis.cluster.plan.nodes == 3 { 10 } else { 40 });

    std::thread::scope(|scope| {
        let _stop = SetOnDrop(&stop);
        for client in clients.iter_mut() {
            scope.spawn(|| client.run_until_stopped(&recorder, &keys, pace * 2, is_stopped));
        }
        for node in nemesis.cluster.nodes() {
            let connection = nemesis.cluster.connect(node, clients::TIMEOUT);
            scope.spawn(move || unique_writes.write_until_stopped(node, connection, pace, is_stopped));
        }
        nemesis.run_fault(fault);
    });

    let Nemesis { cluster, report, .. } = nemesis;
    cluster.assert_alive();
    // The last values must fit the history too.
    for key in &keys {
        recorder.record_final_read(key, || cluster.get(key));
    }
    match recorder.verdict() {
        Verdict::Linearizable => {}
        Verdict::NotLinearizable(reason) => panic!("round {} is not linearizable: {reason}", report.rounds),
        Verdict::Undecided => panic!("the checker could not decide round {}", report.rounds),
    }
    report.completed += recorder.completed_count();
    report.pending += recorder.pending_count();
    report.times_by_fault.entry(fault).or_default().pauses.push(unique_writes.longest_pause());
}
