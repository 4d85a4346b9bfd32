//! Tests of `[network]`.

use std::num::NonZeroU32;

use quorumscope_core::record::Endpoint;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{NodeId, Time, TimeDelta};

use crate::scenario::{Run, Scenario};
use crate::sim::{Links, Network, ZoneLatency};

const THREE_ZONES: &str = "protocol = \"raft\"\nnodes = 3\nzones = [[\"n1\"], [\"n2\"], [\"n3\"]]\n[network]\n";

fn scenario_with_zone_latencies(pairs: &str) -> Result<Scenario, String> {
    Scenario::from_toml(&format!("{THREE_ZONES}between = {pairs}\n")).map_err(|error| error.to_string())
}

#[test]
fn zone_latencies_round_trip() {
    let pairs = "[{ zones = [2, 1], latency = [\"40ms\", \"60ms\"] }, { zones = [1, 3], latency = \"9ms\" }]";
    let scenario = scenario_with_zone_latencies(pairs).expect("the input is valid");
    let millis = TimeDelta::from_millis;
    let expected = [
        ZoneLatency { zones: (0, 1), latency: (millis(40), millis(60)) },
        ZoneLatency { zones: (0, 2), latency: (millis(9), millis(9)) },
    ];
    assert_eq!(scenario.network.between, expected);
    assert_eq!(Scenario::from_toml(&scenario.to_toml()), Ok(scenario));
}

#[test]
fn invalid_zone_pairs_are_rejected() {
    let pair = |zones: &str| format!("{{ zones = {zones}, latency = \"9ms\" }}");
    let error_of = |pairs: String| scenario_with_zone_latencies(&pairs).expect_err("the input is invalid");
    let out_of_range_error = "line 5: expected zone numbers from 1 to 3, as defined by \"zones\"";
    assert_eq!(error_of(format!("[{}]", pair("[0, 1]"))), out_of_range_error);
    assert_eq!(error_of(format!("[{}]", pair("[1, 4]"))), out_of_range_error);
    let same_zone_error = "line 5: zones: the two zones must differ; links within a zone use the network's \"latency\"";
    assert_eq!(error_of(format!("[{}]", pair("[2, 2]"))), same_zone_error);
    let duplicate_error = error_of(format!("[{}, {}]", pair("[1, 2]"), pair("[2, 1]")));
    assert_eq!(duplicate_error, "line 5: zones: the latency between zones 1 and 2 is set twice");
    for malformed in ["3", "[3]", "[{ zones = [1, 2] }]", "[{ zones = [1, 2, 3], latency = \"9ms\" }]"] {
        assert!(error_of(malformed.into()).starts_with("line 5: "), "{malformed}");
    }
}

/// The time in milliseconds at which three values of 10 kB are committed.
fn replication_time_ms(network: &str) -> u64 {
    let value = "v".repeat(10_000);
    let step = format!("[[step]]\nat = '1s'\npropose = {{ set = {{ key = 'x', value = '{value}' }} }}\n");
    let header =
        "protocol = 'raft'\nnodes = 2\nprotocol-config.election_timeout = ['400ms', '600ms']\nopen_sessions = true";
    let scenario = Scenario::from_toml(&format!("{header}\n{network}\n{}", step.repeat(3))).expect("a scenario");
    assert_eq!(Scenario::from_toml(&scenario.to_toml()).as_ref(), Ok(&scenario));
    let mut run = Run::new(&scenario).expect("valid scenario");
    while run.simulation().coverage().operations_ok < 3 && run.step() {}
    run.simulation().now().0 / 1_000
}

#[test]
fn messages_queue_for_limited_bandwidth() {
    let unlimited = replication_time_ms("");
    let limited = replication_time_ms("network.bandwidth = 200000");
    assert!(unlimited < 1_150 && (unlimited + 120..unlimited + 200).contains(&limited), "{unlimited} and {limited}");
}

/// A network whose links carry 1,000 bytes in a millisecond, and the link from n1 to n2.
fn limited_links() -> (Links<()>, (Endpoint, Endpoint)) {
    let network = Network { bandwidth: NonZeroU32::new(1_000_000), ..Network::default() };
    (Links::new(network, Vec::new(), Rng::new(1, 1)), (Endpoint::Node(NodeId(1)), Endpoint::Node(NodeId(2))))
}

#[test]
fn full_link_queue_drops_messages() {
    let (mut links, (n1, n2)) = limited_links();
    let mut arrival_s = |at_s: u64, link| {
        let arrival = links.enqueue(Time(at_s * 1_000_000), link, 20_000_000, false, TimeDelta(0));
        arrival.map(|time| time.0 / 1_000_000)
    };

    assert_eq!(arrival_s(0, (n1, n2)), Some(20));
    assert_eq!(arrival_s(0, (n1, n2)), Some(40));
    assert_eq!(arrival_s(0, (n1, n2)), None);
    assert_eq!(arrival_s(0, (n2, n1)), Some(20));
    assert_eq!(arrival_s(30, (n1, n2)), Some(60));
}

#[test]
fn only_urgent_messages_bypass_backlog() {
    let (mut links, link) = limited_links();
    let mut arrival_us = |bytes, is_urgent, latency_us| {
        links.enqueue(Time(0), link, bytes, is_urgent, TimeDelta(latency_us)).map(|time| time.0)
    };

    assert_eq!(arrival_us(1_000, false, 500), Some(1_500));
    assert_eq!(arrival_us(100, true, 0), Some(1_500), "without a backlog, the order holds");
    assert_eq!(arrival_us(50_000, false, 0), Some(51_100));
    assert_eq!(arrival_us(100, true, 0), Some(100));
    assert_eq!(arrival_us(100, true, 0), Some(200));
    assert_eq!(arrival_us(100, false, 0), Some(51_400), "urgent messages use bandwidth too");
}
