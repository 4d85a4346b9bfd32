//! `quorumscope analyze` measures the time without a leader in the logs of our own nodes.
//!
//! The true time comes from the test's own clock, and not from any log. It starts with the fault that leaves the leader
//! without a quorum, and ends when the status of a node first says that it leads a later term.

use std::thread::sleep;
use std::time::{Duration, Instant};

use quorumscope_core::rng::Rng;
use quorumscope_harness::cluster::{Cluster, ClusterPlan, node_number};
use quorumscope_harness::command::binary;
use quorumscope_harness::process::Signal;
use quorumscope_harness::{eventually, percentile, wait_until};
use serde_json::{Value, json};

use crate::logs::analyze_logs;

/// The minimum election timeout. It is long enough that a loaded machine causes no election.
const MIN_ELECTION_TIMEOUT: Duration = Duration::from_millis(500);
/// One election timeout, which a node draws from between the minimum and twice that.
const ELECTION_TIMEOUT: Duration = MIN_ELECTION_TIMEOUT.saturating_mul(2);
/// How late a timer may fire on a loaded machine. Only a follower's timer reveals a partition, and some pauses.
const TIMER_SLACK: Duration = Duration::from_millis(250);

const PROTOCOLS: [&str; 2] = ["raft", "paxos"];
const FAULTS: [Fault; 5] = [Fault::Kill, Fault::Stop, Fault::Pause, Fault::Partition, Fault::LostQuorum];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    /// The leader gets SIGKILL.
    Kill,
    /// The leader gets SIGTERM.
    Stop,
    /// The leader gets SIGSTOP.
    Pause,
    /// All messages from and to the leader are dropped.
    Partition,
    /// The leader's last necessary follower is killed or stopped.
    LostQuorum,
}

/// An event that the test knows to lie between two of its clock readings.
#[derive(Clone, Copy)]
struct Moment {
    earliest: Instant,
    latest: Instant,
}

/// An outage as the test observed it.
struct Outage {
    fault: Fault,
    old_term: u64,
    new_term: u64,
    start: Moment,
    end: Moment,
}

/// An outage with the analyzer's result.
#[derive(Debug)]
struct Measurement {
    fault: Fault,
    /// The bounds of the true duration.
    shortest: Duration,
    longest: Duration,
    reported: Duration,
}

impl Measurement {
    /// Returns by how much the reported duration lies outside the bounds of the true one.
    fn error(&self) -> Duration {
        self.shortest.saturating_sub(self.reported).max(self.reported.saturating_sub(self.longest))
    }
}

/// Returns the node that reports itself as the leader of a term after `old_term`, and that term.
fn leader_after(cluster: &Cluster, old_term: u64) -> Option<(u16, u64)> {
    cluster.active_nodes().into_iter().find_map(|node| {
        let status = cluster.status(node)?;
        let term = status["term"].as_u64()?;
        (node_number(&status["leader"]) == Some(node) && term > old_term).then_some((node, term))
    })
}

/// Drops the messages between `leader` and the other running nodes, or with `false` delivers them again.
fn set_partition(cluster: &Cluster, leader: u16, is_cut: bool) {
    let names = |nodes: Vec<u16>| -> Vec<String> {
        if is_cut { nodes.iter().map(|node| format!("n{node}")).collect() } else { Vec::new() }
    };
    cluster.set_faults(leader, &json!({ "cut": names(cluster.other_voters(leader)) }));
    for node in cluster.active_nodes().into_iter().filter(|&node| node != leader) {
        // A node that has just restarted may not listen yet.
        wait_until("a follower responds", || cluster.status(node).is_some());
        cluster.set_faults(node, &json!({ "cut": names(vec![leader]) }));
    }
}

/// Injects `fault`, waits for the next leader, and repairs the cluster.
///
/// With a `length`, as many followers as the cluster tolerates are killed first, and return only after that time. No
/// election can succeed before then.
fn run_outage(cluster: &mut Cluster, fault: Fault, length: Option<Duration>, rng: &mut Rng) -> Outage {
    let index = cluster.set("key", "value");
    for node in cluster.nodes() {
        cluster.await_applied(node, index);
    }
    let mut followers = cluster.other_voters(cluster.await_leader());
    let rotation = rng.below(followers.len() as u64) as usize;
    followers.rotate_left(rotation);
    let mut stopped = Vec::new();
    if length.is_some() {
        stopped = followers[..followers.len() / 2].to_vec();
        cluster.kill(&stopped);
    }
    sleep(Duration::from_millis(rng.below(500)));

    let (leader, old_term) = eventually("a node leads", || leader_after(cluster, 0));
    let last_follower = cluster.active_nodes().into_iter().rfind(|&node| node != leader).expect("a follower runs");
    let victim = if fault == Fault::LostQuorum { last_follower } else { leader };
    let signal = match fault {
        Fault::Stop => Signal::TERM,
        Fault::LostQuorum if rng.below(2) == 0 => Signal::TERM,
        _ => Signal::KILL,
    };
    let earliest = Instant::now();
    match fault {
        Fault::Kill | Fault::Stop | Fault::LostQuorum => cluster.process(victim).signal(signal),
        Fault::Pause => cluster.pause(leader),
        Fault::Partition => set_partition(cluster, leader, true),
    }
    let start = Moment { earliest, latest: Instant::now() };

    // The election lies between the start of the last poll without a new leader and the end of the next.
    let mut earliest = start.earliest;
    if let Some(length) = length {
        sleep(length);
        if fault == Fault::LostQuorum {
            wait_until("the leader steps down", || leader_after(cluster, 0).is_none());
        }
        earliest = Instant::now();
        for &node in &stopped {
            cluster.start(node);
        }
    }
    let (_, new_term) = eventually("a node leads a later term", || {
        let poll_start = Instant::now();
        let new_leader = leader_after(cluster, old_term);
        if new_leader.is_none() {
            earliest = poll_start;
        }
        new_leader
    });
    let end = Moment { earliest, latest: Instant::now() };

    match fault {
        Fault::Kill | Fault::Stop | Fault::LostQuorum => {
            cluster.await_exit(victim);
            cluster.start(victim);
        }
        Fault::Pause => cluster.resume(),
        Fault::Partition => set_partition(cluster, leader, false),
    }
    Outage { fault, old_term, new_term, start, end }
}

/// Returns the time that `analysis` shows without a leader during `outage`.
fn reported_time(analysis: &Value, outage: &Outage) -> Duration {
    let terms = outage.old_term..=outage.new_term;
    let leaders = analysis["leaders"].as_array().expect("a list").iter();
    let leaders: Vec<_> =
        leaders.filter(|leader| leader["term"].as_u64().is_some_and(|term| terms.contains(&term))).collect();
    assert!(leaders.len() >= 2, "a leader of the terms {terms:?} is missing in {:#}", analysis["leaders"]);

    let mut total_us = 0;
    for (old, new) in leaders.iter().zip(&leaders[1..]) {
        let until = old["until"].as_u64().expect("the old leadership has ended");
        total_us += new["from"].as_u64().expect("a time").saturating_sub(until);
    }
    Duration::from_micros(total_us)
}

/// Runs one outage for each of `faults` in one cluster, and checks the analysis of its whole logs. The seed selects the
/// protocol, the size of the cluster, the order of the faults and their lengths.
fn check_cluster(seed: u64, faults: &[Fault]) -> Vec<Measurement> {
    const SIZES: [u16; 5] = [3, 5, 3, 4, 7];

    let mut rng = Rng::new(seed, 0);
    let protocol = PROTOCOLS[seed as usize % PROTOCOLS.len()];
    let nodes = SIZES[seed as usize % SIZES.len()];
    let timeout = format!("{}ms", MIN_ELECTION_TIMEOUT.as_millis());
    let plan = ClusterPlan { nodes, ..ClusterPlan::new(&binary(), protocol) };
    let mut cluster = Cluster::launch(plan.with_override("CONSENSUS_ELECTION_TIMEOUT", timeout));

    let mut faults = faults.to_vec();
    let mut outages = Vec::new();
    while !faults.is_empty() {
        let fault = faults.swap_remove(rng.below(faults.len() as u64) as usize);
        // Some outages outlast the period around a leader change that the diagnosis reads.
        let max_extra_ms = if seed % 4 == 3 { 15_000 } else { 1_500 };
        let length = 2 * ELECTION_TIMEOUT + Duration::from_millis(rng.below(max_extra_ms));
        let is_prolonged = match fault {
            // The leader first transfers its leadership, for which it still has a quorum.
            Fault::Stop => false,
            Fault::LostQuorum => true,
            Fault::Kill | Fault::Pause | Fault::Partition => seed < 2 || rng.below(3) > 0,
        };
        outages.push(run_outage(&mut cluster, fault, is_prolonged.then_some(length), &mut rng));
    }

    let analysis = analyze_logs(&cluster);
    let mut measurements = Vec::new();
    for outage in &outages {
        let measurement = Measurement {
            fault: outage.fault,
            shortest: outage.end.earliest.saturating_duration_since(outage.start.latest),
            longest: outage.end.latest - outage.start.earliest,
            reported: reported_time(&analysis, outage),
        };
        let context = format!("seed {seed}, {nodes} nodes of {protocol}, term {}: {measurement:?}", outage.old_term);
        println!("{context}");
        let slack = if matches!(outage.fault, Fault::Partition | Fault::Pause) { TIMER_SLACK } else { Duration::ZERO };
        assert!(measurement.error() <= ELECTION_TIMEOUT + slack, "{context}\n{:#}", analysis["leaders"]);
        measurements.push(measurement);
    }
    measurements
}

#[test]
#[ignore = "starts the executable"]
fn raft_outages_are_measured() {
    check_cluster(0, &[Fault::Kill, Fault::LostQuorum]);
}

#[test]
#[ignore = "starts the executable"]
fn paxos_outages_are_measured() {
    check_cluster(1, &[Fault::Pause, Fault::Partition]);
}

mod nightly {
    use super::{Duration, FAULTS, Measurement, check_cluster, percentile};

    #[test]
    #[ignore = "takes minutes"]
    fn hundred_outages_are_measured() {
        const CLUSTERS: u64 = 20;
        const THREADS: u64 = 2;

        let check_clusters = |first_seed: u64| -> Vec<Measurement> {
            (first_seed..CLUSTERS).step_by(THREADS as usize).flat_map(|seed| check_cluster(seed, &FAULTS)).collect()
        };
        let measurements: Vec<Measurement> = std::thread::scope(|scope| {
            let threads = Vec::from_iter((0..THREADS).map(|seed| scope.spawn(move || check_clusters(seed))));
            threads.into_iter().flat_map(|thread| thread.join().expect("each error is within the tolerance")).collect()
        });

        assert_eq!(measurements.len(), 100);
        for fault in FAULTS {
            let of_fault = measurements.iter().filter(|measurement| measurement.fault == fault);
            let mut errors: Vec<Duration> = of_fault.map(Measurement::error).collect();
            errors.sort();
            let [median, p90, max] = [50, 90, 100].map(|percent| percentile(&errors, percent).unwrap_or_default());
            println!("{fault:?}: the error is {median:.0?} at the median, {p90:.0?} at p90 and {max:.0?} at most");
        }
    }
}
