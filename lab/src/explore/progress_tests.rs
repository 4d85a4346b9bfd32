//! Tests of the progress checks on whole runs.

use super::{Outcome, explore};
use crate::check::liveness::Unchecked;
use crate::check::property::{CHANGES_FINISH, KEYS_EXPIRE, REQUESTS_COMPLETE};
use crate::scenario::{Run, Scenario};

const WRITE: &str = "{ at = '2s', propose = { set = { key = 'x', value = '1' } } }";

fn raft(steps: &str) -> Scenario {
    Scenario::from_toml(&format!("protocol = 'raft'\nnodes = 3\nuntil = '9s'\nstep = [{steps}]")).expect("a scenario")
}

fn outcome(scenario: &Scenario) -> Outcome {
    explore(scenario).expect("valid scenario")
}

#[test]
fn unchecked_progress_gives_its_reason() {
    for (fault, reason) in [
        ("at = '1s', crash = 'n1'", None),
        ("at = '1s', crash = ['n1', 'n2']", Some(Unchecked::NoQuorum)),
        ("at = '1s', loss = 0.01", Some(Unchecked::MessageLoss)),
        ("at = '1s', latency = '200ms'", Some(Unchecked::Timing)),
        ("at = '3s', crash = 'n1'", Some(Unchecked::NoRequest)),
        ("at = '8s', crash = 'n1'", Some(Unchecked::TooShort)),
        ("delay = '6s', crash = 'n1'", Some(Unchecked::TooShort)),
    ] {
        assert_eq!(outcome(&raft(&format!("{WRITE}, {{ {fault} }}"))).unchecked, reason, "{fault}");
    }
}

#[test]
fn idle_time_postpones_liveness_deadline() {
    let found = outcome(&raft(&WRITE.replace("2s", "5s")));
    assert_eq!((found.violations, found.unchecked), (Vec::new(), None));
}

#[test]
fn sampling_keeps_digest() {
    let scenario = raft(WRITE);
    let mut run = Run::new(&scenario).expect("valid scenario");
    run.run_to_end();
    assert_eq!(outcome(&scenario).digest, run.simulation().digest());
}

/// Without timeout certificates, HotStuff never gets past the view of a dead leader.
#[test]
fn halted_cluster_violates_each_obligation() {
    let text = "
        protocol = 'hotstuff'
        nodes = 4
        signer = 'cheap'
        until = '15s'
        protocol-config = { view_timeout = ['200ms', '800ms'] }
        rules = { 'hotstuff.timeout-certificates' = false }
        step = [
            { at = '1s', propose = { set = { key = 'x', value = '1', ttl = '2s' } } },
            { at = '2s', crash = 'n4' },
            { at = '3s', propose = { set = { key = 'y', value = '1' } } },
            { at = '4s', members = { to = 'n1', remove = 'n4' } },
            { at = '4s', members = { to = 'n2', remove = 'n4' } },
        ]";
    let mut scenario = Scenario::from_toml(text).expect("a scenario");
    let halted = outcome(&scenario);
    for property in [REQUESTS_COMPLETE, KEYS_EXPIRE, CHANGES_FINISH] {
        assert!(halted.violates(property), "{property}: {:?}", halted.violations);
    }
    scenario.rules_off.clear();
    assert_eq!(outcome(&scenario).violations, []);
}
