//! Runs the clock-fault scenarios under every protocol.

use quorumscope_core::rules::Rule;

use super::{ProtocolName, Run, Scenario};

const WRONG_CLOCK: &str = include_str!("../../../../scenarios/wrong-clock.toml");

fn run_with_protocol(text: &str, protocol: ProtocolName, rules_off: &[Rule]) -> Run {
    let nodes = if protocol.is_bft() { "nodes = 4" } else { "nodes = 3" };
    let text = text.replace("\"raft\"", &format!("\"{}\"", protocol.name())).replace("nodes = 3", nodes);
    let scenario = Scenario { rules_off: rules_off.to_vec(), ..Scenario::from_toml(&text).expect("valid scenario") };
    let mut run = Run::new(&scenario).expect("valid scenario");
    run.set_recording(false);
    run.run_to_end();
    run
}

fn assert_holds_under_every_protocol(text: &str) {
    for protocol in ProtocolName::ALL {
        let run = run_with_protocol(text, protocol, &[]);
        assert!(run.succeeded(), "{}: {:?} {:?}", protocol.name(), run.error(), run.expectations());
    }
}

#[test]
fn one_wrong_clock_is_outvoted() {
    assert_holds_under_every_protocol(WRONG_CLOCK);
    for protocol in [ProtocolName::Raft, ProtocolName::Paxos] {
        assert!(!run_with_protocol(WRONG_CLOCK, protocol, &[Rule::MajorityConfirmsTime]).succeeded());
    }
}

#[test]
fn first_session_survives_three_idle_days() {
    assert_holds_under_every_protocol(include_str!("../../../../scenarios/weekend.toml"));
}

#[test]
fn keys_expire_after_clocks_jump_back() {
    assert_holds_under_every_protocol(include_str!("../../../../scenarios/clocks-jump-back.toml"));
}

#[test]
fn idle_cluster_expires_keys_after_clocks_jump_ahead() {
    assert_holds_under_every_protocol(include_str!("../../../../scenarios/clocks-jump-ahead.toml"));
}

#[test]
fn keys_expire_after_restart_corrects_clocks() {
    assert_holds_under_every_protocol(include_str!("../../../../tests/scenarios/found/restart-corrects-clocks.toml"));
}

/// The power fails at each stage of the only write with a wrong timestamp, so that few logs or none contain it.
#[test]
fn keys_expire_after_power_loss_corrects_clocks() {
    let text = include_str!("../../../../tests/scenarios/found/power-loss-corrects-clocks.toml");
    let text = text.replace("\"pbft\"", "\"raft\"").replace("nodes = 4", "nodes = 3");
    for at_ms in [4_040, 4_070, 4_140, 4_200] {
        assert_holds_under_every_protocol(&text.replace("4070ms", &format!("{at_ms}ms")));
    }
}

/// The Byzantine protocols under which the scenario `text` fails.
fn failing_byzantine_protocols(text: &str) -> Vec<ProtocolName> {
    let fails = |protocol: &ProtocolName| {
        let text = text.replace("\"pbft\"", &format!("\"{}\"", protocol.name()));
        !run_with_protocol(&text, *protocol, &[]).succeeded()
    };
    ProtocolName::ALL.into_iter().filter(|protocol| protocol.is_bft()).filter(fails).collect()
}

/// A proposal that was in flight for longer than the clock tolerance is not a lie about the time.
#[test]
fn byzantine_protocols_commit_despite_long_delays() {
    assert_eq!(failing_byzantine_protocols(include_str!("../../../../scenarios/late-messages.toml")), []);
}

#[test]
fn byzantine_protocols_commit_despite_slow_disks() {
    assert_eq!(failing_byzantine_protocols(include_str!("../../../../tests/scenarios/found/pbft-slow-disks.toml")), []);
}
