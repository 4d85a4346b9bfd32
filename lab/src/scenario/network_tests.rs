//! Tests of reading and writing `[network]`.

use quorumscope_core::types::TimeDelta;

use crate::scenario::Scenario;
use crate::sim::ZoneLatency;

const ZONES: &str = "protocol = \"raft\"\nnodes = 3\nzones = [[\"n1\"], [\"n2\"], [\"n3\"]]\n[network]\n";

fn between(pairs: &str) -> Result<Scenario, String> {
    Scenario::from_toml(&format!("{ZONES}between = {pairs}\n")).map_err(|error| error.to_string())
}

#[test]
fn zone_latencies_round_trip() {
    let pairs = "[{ zones = [2, 1], latency = [\"40ms\", \"60ms\"] }, { zones = [1, 3], latency = \"9ms\" }]";
    let scenario = between(pairs).expect("the input is valid");
    let millis = TimeDelta::from_millis;
    let wanted = [
        ZoneLatency { zones: (0, 1), latency: (millis(40), millis(60)) },
        ZoneLatency { zones: (0, 2), latency: (millis(9), millis(9)) },
    ];
    assert_eq!(scenario.network.between, wanted);
    assert_eq!(Scenario::from_toml(&scenario.to_toml()), Ok(scenario));
}

#[test]
fn invalid_zone_pairs_are_rejected() {
    let pair = |zones: &str| format!("{{ zones = {zones}, latency = \"9ms\" }}");
    let rejected = |pairs: String| between(&pairs).expect_err("the input is invalid");
    let counted = "line 5: expected zone numbers from 1 to 3, as defined by \"zones\"";
    assert_eq!(rejected(format!("[{}]", pair("[0, 1]"))), counted);
    assert_eq!(rejected(format!("[{}]", pair("[1, 4]"))), counted);
    let own = "line 5: zones: the two zones must differ; links within a zone use the network's \"latency\"";
    assert_eq!(rejected(format!("[{}]", pair("[2, 2]"))), own);
    let twice = rejected(format!("[{}, {}]", pair("[1, 2]"), pair("[2, 1]")));
    assert_eq!(twice, "line 5: zones: the latency between zones 1 and 2 is set twice");
    for wrong in ["3", "[3]", "[{ zones = [1, 2] }]", "[{ zones = [1, 2, 3], latency = \"9ms\" }]"] {
        assert!(rejected(wrong.into()).starts_with("line 5: "), "{wrong}");
    }
}
