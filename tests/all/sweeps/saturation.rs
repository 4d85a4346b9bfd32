//! Tests of the Byzantine protocols under a load that saturates the links.
//!
//! The checks of progress make no claim about such runs, so each test states its own bounds. Half of the operations
//! write 1 kB. With their signatures, a link of 100 kB/s carries about 160 operations a second.

use quorumscope_lab::scenario::{Run, Scenario};

const LOW_BANDWIDTH_CLUSTER: &str = "nodes = 4\nnetwork.bandwidth = 100000";

const INFLATE_ATTACK: &str = "{ at = '1s', byzantine = { node = ['n2'], as = ['inflate'] } }";

/// The outcome that a run must have after 15 s.
struct Expected {
    min_operations: u64,
    /// The term of n4, if it matters.
    term: Option<u64>,
}

/// Runs for 15 s with clients that never pause.
#[track_caller]
fn assert_throughput(protocol: &str, cluster: &str, client_count: usize, steps: &str, expected: Expected) {
    let Expected { min_operations, term } = expected;
    let clients = "{ operations = 'endless', think = '1ms', value_bytes = 1000 },".repeat(client_count);
    let term =
        term.map(|term| format!("{{ at = '15s', term = {{ node = ['n4'], is = {term} }} }}")).unwrap_or_default();
    let text = format!(
        "protocol = '{protocol}'\nuntil = '15s'\nsigner = 'cheap'\n{cluster}\nclient = [{clients}]\nstep = [{steps}]\n\
         expect = [{{ at = '15s', counted = {{ what = 'client operations ok', at_least = {min_operations} }} }}, {term}]"
    );

    let mut run = Run::new(&Scenario::from_toml(&text).expect("a scenario")).expect("valid scenario");
    run.set_recording(false);
    run.run_to_end();
    assert!(run.succeeded(), "{protocol}: {:?} {:?}", run.expectations(), run.simulation().violations());
}

/// Replies to probes wait behind the leader's proposals. That must not make an honest backup join the attacker.
#[test]
#[ignore = "slow without optimisation"]
fn attacker_cannot_depose_busy_leader() {
    assert_throughput(
        "pbft",
        LOW_BANDWIDTH_CLUSTER,
        29,
        INFLATE_ATTACK,
        Expected { min_operations: 1_900, term: Some(0) },
    );
    assert_throughput(
        "hybrid",
        LOW_BANDWIDTH_CLUSTER,
        29,
        INFLATE_ATTACK,
        Expected { min_operations: 900, term: Some(0) },
    );
}

/// The padding of probes shares its links with the votes.
#[test]
#[ignore = "slow without optimisation"]
fn padding_causes_no_timeout() {
    assert_throughput(
        "pbft",
        "nodes = 4\nnetwork = { bandwidth = 50000, latency = '1ms' }",
        12,
        INFLATE_ATTACK,
        Expected { min_operations: 700, term: Some(0) },
    );
}

/// Requests take longer than the clients' timeout, and batches longer than the replicas' first timeout.
#[test]
#[ignore = "slow without optimisation"]
fn throughput_survives_overload() {
    for protocol in ["pbft", "hybrid", "hotstuff"] {
        assert_throughput(protocol, LOW_BANDWIDTH_CLUSTER, 128, "", Expected { min_operations: 1_200, term: None });
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn lost_batches_are_retransmitted() {
    let lossy_cluster = format!("{LOW_BANDWIDTH_CLUSTER}\nnetwork.drop = 0.01");
    assert_throughput("pbft", &lossy_cluster, 24, "", Expected { min_operations: 1_500, term: None });
    assert_throughput("hybrid", &lossy_cluster, 24, "", Expected { min_operations: 700, term: None });
}

/// The allowance for queued bytes must not hide a slow disk.
#[test]
#[ignore = "slow without optimisation"]
fn busy_leader_with_slow_disk_is_replaced() {
    let slow_disk_step = "{ at = '1s', disk = { node = 'n1', latency = '150ms' } }";
    for protocol in ["pbft", "hybrid"] {
        assert_throughput(
            protocol,
            "nodes = 7\nnetwork.bandwidth = 300000",
            8,
            slow_disk_step,
            Expected { min_operations: 400, term: Some(1) },
        );
    }
}

/// On links without a bandwidth limit, the allowance must not grow with the latency.
#[test]
#[ignore = "slow without optimisation"]
fn distant_leader_that_delays_messages_is_replaced() {
    let delay_attack = "{ at = '1s', byzantine = { node = ['n1'], as = ['fixed-delay 300ms'] } }";
    for protocol in ["pbft", "hybrid"] {
        assert_throughput(
            protocol,
            "nodes = 4\nnetwork.latency = '30ms'",
            12,
            delay_attack,
            Expected { min_operations: 600, term: Some(1) },
        );
    }
}
