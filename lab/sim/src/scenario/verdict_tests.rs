//! Tests that an expectation holds only if something was checked.

use super::{ProtocolName, Run, Scenario};

const HELD: Option<bool> = Some(true);
const FAILED: Option<bool> = Some(false);
const UNDECIDED: Option<bool> = None;

/// Runs four nodes, and compares the verdict of each expectation.
#[track_caller]
fn assert_verdicts(protocol: ProtocolName, setup: &str, cases: &[(&str, Option<bool>)]) {
    let expect: Vec<_> = cases.iter().map(|(expect, _)| format!("{{ {expect} }}")).collect();
    let name = protocol.name();
    let signer = if protocol.is_bft() { "signer = 'cheap'" } else { "" };
    let text = format!("protocol = '{name}'\n{signer}\nnodes = 4\n{setup}\nexpect = [{}]", expect.join(", "));
    let mut run = Run::new(&Scenario::from_toml(&text).unwrap()).unwrap();
    run.set_recording(false);
    run.run_to_end();
    assert_eq!(run.error(), None);
    for (result, (_, verdict)) in run.expectations().iter().zip(cases) {
        assert_eq!(result.held, *verdict, "{name}: {result:?}");
    }
}

#[test]
fn crashed_cluster_confirms_nothing() {
    let setup = "step = [{ at = '1s', crash = 'all' }, { at = '1500ms', propose = { command = 'set x = 1' } }]";
    let cases = [
        ("at = '2s', state = { key = 'x', value = 'never written' }", FAILED),
        ("by = '2s', state = { key = 'x', value = 'never written' }", FAILED),
        ("at = '2s', snapshot = { at_least = 9 }", FAILED),
        ("at = '2s', term = { at_most = 9 }", FAILED),
        ("at = '2s', term = { node = 'n1', is = 0 }", FAILED),
        ("at = '2s', role = { node = 'n1', is = 'follower' }", FAILED),
        ("at = '2s', agree = ['n1']", FAILED),
        ("at = '2s', all_answered = true", FAILED),
        ("by = '2s', all_answered = true", FAILED),
        ("at = '1s', all_answered = true", UNDECIDED),
        ("at = '2s', linearizable = true", UNDECIDED),
        ("at = '2s', invariant = 'liveness-after-calm'", UNDECIDED),
        ("at = '2s', invariant = 'client-request-after-calm'", UNDECIDED),
        ("always = true, invariant = 'commits-under-load'", UNDECIDED),
        ("always = true, invariant = 'views-stabilize'", UNDECIDED),
        ("always = true, invariant = 'rejection-is-final'", UNDECIDED),
        ("always = true, state = { key = 'x', absent = true }", HELD),
        ("always = true, invariant = 'any'", HELD),
    ];
    for protocol in ProtocolName::ALL {
        assert_verdicts(protocol, setup, &cases);
    }
}

#[test]
fn idle_cluster_leaves_unused_checks_undecided() {
    let cases = [
        ("at = '9s', invariant = 'liveness-after-calm'", UNDECIDED),
        ("at = '9s', invariant = 'edge-state'", UNDECIDED),
        ("always = true, role = { node = 'down', is = 'leader' }", UNDECIDED),
        ("always = true, role = { node = 'down', is = 'leader' }, term = 0", FAILED),
    ];
    assert_verdicts(ProtocolName::Raft, "", &cases);
}

#[test]
fn initial_state_does_not_meet_a_deadline() {
    let setup = "step = [{ at = '1s', propose = { command = 'set x = 1 for 2000 ms' } }]";
    let cases = [
        ("by = '2s', leaders = 0", FAILED),
        ("by = '2s', state = { key = 'x', absent = true }", FAILED),
        ("by = '5s', state = { key = 'x', absent = true }", HELD),
        ("by = '2s', state = { key = 'y', absent = true }", HELD),
        ("by = '2s', invariant = 'liveness-after-calm'", UNDECIDED),
        ("by = '5s', invariant = 'liveness-after-calm', linearizable = true", HELD),
    ];
    assert_verdicts(ProtocolName::Raft, setup, &cases);
}

#[test]
fn progress_holds_only_while_it_is_checked() {
    let setup = "until = '21s'\nclient = [{ operations = 'endless', think = '200ms' }]\n\
                 step = [{ at = '20s', crash = ['n1', 'n2'] }]";
    let cases = [
        ("at = '100ms', invariant = 'commits-under-load'", UNDECIDED),
        ("at = '19s', invariant = 'commits-under-load'", HELD),
        ("at = '19s', invariant = 'views-stabilize'", HELD),
        ("at = '19s', invariant = 'replicas-converge'", HELD),
        ("always = true, invariant = 'commits-under-load'", UNDECIDED),
    ];
    assert_verdicts(ProtocolName::Raft, setup, &cases);
}

#[test]
fn deadline_after_the_end_is_undecided() {
    let cases = [("by = '20s', state = { key = 'x', absent = true }", UNDECIDED), ("by = '20s', leaders = 1", HELD)];
    assert_verdicts(ProtocolName::Raft, "until = '2s'", &cases);
}

#[test]
fn abandoned_stale_read_is_not_answered() {
    let setup = "until = '2s'\nclient = [{ attempts = 1 }]\nstep = [
        { at = '500ms', propose = { to = 'leader', command = 'set x = 1' } },
        { at = '1s', crash = 'all' },
        { at = '1100ms', read = { to = 'n1', key = 'x', how = 'stale' } },
    ]";
    let cases = [("at = '1s', all_answered = true", HELD), ("at = '2s', all_answered = true", FAILED)];
    assert_verdicts(ProtocolName::Raft, setup, &cases);
}

#[test]
fn late_first_request_postpones_liveness_deadline() {
    let setup = "until = '20s'\nstep = [{ at = '10s', propose = { command = 'set x = 1' } }]";
    let cases = [
        ("at = '11s', invariant = 'liveness-after-calm'", UNDECIDED),
        ("at = '20s', invariant = 'liveness-after-calm'", HELD),
        ("at = '20s', live = true", HELD),
    ];
    assert_verdicts(ProtocolName::Raft, setup, &cases);
}

#[test]
fn response_nothing_matches_only_absent_value() {
    let setup = "until = '3s'\nstep = [{ at = '1s', propose = { command = 'set x = nothing' } }, \
                 { at = '2s', propose = { get = 'x' } }, { at = '2500ms', propose = { get = 'y' } }]";
    let cases = [
        ("at = '3s', told = { operation = 'get y', is = 'nothing' }", HELD),
        ("at = '3s', told = { operation = 'get x', is = 'nothing' }", FAILED),
        ("at = '3s', state = { key = 'x', value = 'nothing' }", HELD),
    ];
    assert_verdicts(ProtocolName::Raft, setup, &cases);
}

#[test]
fn term_restarts_in_each_epoch() {
    let setup = "until = '9s'\nstep = [{ at = '1s', members = { remove = 'n4' } }]";
    let cases = [
        ("at = '9s', members = { voters = ['n1', 'n2', 'n3'] }", HELD),
        ("always = true, term = { at_most = 999 }", HELD),
        ("at = '9s', term = { node = 'n1', at_least = 1000 }", FAILED),
    ];
    for protocol in ProtocolName::ALL.into_iter().filter(|protocol| protocol.is_bft()) {
        assert_verdicts(protocol, setup, &cases);
    }
}

/// With this seed, the switch completes a request that the two-round mode had begun.
#[test]
fn switch_does_not_lengthen_timeout_of_pbft() {
    let text = "protocol = 'hybrid'\nnodes = 10\nseed = 5\nuntil = '12s'\nclient = [{ operations = 30 }]
        step = [
            { at = '2s', crash = ['n1', 'n2', 'n3'] },
            { when = 'n4 is in view 3', expect = { role = { node = 'n4', is = 'primary' } } },
        ]";
    let mut run = Run::new(&Scenario::from_toml(text).unwrap()).unwrap();
    run.run_to_end();
    assert!(run.succeeded(), "{:?}", run.expectations());
}

/// The hybrid passes view 2 twice: in its switch, and under PBFT.
#[test]
fn step_waits_until_view_is_entered() {
    for protocol in ["pbft", "hybrid"] {
        let text = format!(
            "protocol = '{protocol}'\nnodes = 7\nsigner = 'cheap'\nuntil = '8s'
            step = [
                {{ at = '1s', crash = ['n1', 'n2'] }},
                {{ at = '1s', propose = {{ command = 'set x = 1' }} }},
                {{ when = 'n3 is in view 2', expect = {{ role = {{ node = 'n3', is = 'primary' }} }} }},
            ]"
        );
        let mut run = Run::new(&Scenario::from_toml(&text).unwrap()).unwrap();
        run.run_to_end();
        assert!(run.succeeded(), "{protocol}: {:?}", run.expectations());
    }
}
