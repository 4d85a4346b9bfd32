//! Tests of the progress checks on whole runs.

use super::{Outcome, explore, explore_property};
use crate::check::liveness::Unchecked;
use crate::check::property::{CHANGES_FINISH, KEYS_EXPIRE, REQUESTS_COMPLETE, TERMS_SETTLE};
use crate::scenario::{ProtocolName, Run, Scenario};

const WRITE_STEP: &str = "{ at = '2s', propose = { set = { key = 'x', value = '1' } } }";

fn raft_scenario(steps: &str) -> Scenario {
    Scenario::from_toml(&format!("protocol = 'raft'\nnodes = 3\nuntil = '9s'\nstep = [{steps}]")).expect("a scenario")
}

fn explore_valid(scenario: &Scenario) -> Outcome {
    explore(scenario).expect("valid scenario")
}

#[test]
fn unchecked_progress_gives_its_reason() {
    for (fault, reason) in [
        ("at = '1s', crash = 'n1'", None),
        ("at = '1s', crash = ['n1', 'n2']", Some(Unchecked::NoQuorum)),
        ("at = '1s', cut = { between = 'n1', and = 'n2' }", None),
        ("at = '1s', cut = { from = 'n1', to = ['n2', 'n3'] }", None),
        ("at = '1s', cut = { between = 'c1', and = 'n2' }", Some(Unchecked::ClientCutOff)),
        ("at = '1s', disk = { node = 'any-follower', latency = '200ms' }", None),
        ("at = '1s', disk = { node = 'leader', latency = '200ms' }", Some(Unchecked::Timing)),
        ("at = '1s', disk = { node = 'leader', latency = '600ms' }", None),
        ("at = '1s', loss = 0.01", Some(Unchecked::MessageLoss)),
        ("at = '1s', latency = '200ms'", Some(Unchecked::Timing)),
        ("at = '3s', crash = 'n1'", Some(Unchecked::NoRequest)),
        ("at = '8s', crash = 'n1'", Some(Unchecked::TooShort)),
        ("delay = '6s', crash = 'n1'", Some(Unchecked::TooShort)),
    ] {
        assert_eq!(explore_valid(&raft_scenario(&format!("{WRITE_STEP}, {{ {fault} }}"))).unchecked, reason, "{fault}");
    }
}

/// n3 does not learn of its removal. Under the algorithm of Figure 2, it then deposes every leader (Raft paper, §6).
#[test]
fn removed_node_explains_stall_of_paper_preset() {
    let mut scenario = raft_scenario(&format!(
        "{{ at = '1ms', timeout = 'n1' }}, {{ at = '500ms', crash = 'n3' }}, \
         {{ at = '600ms', members = {{ remove = 'n3' }} }}, {{ at = '1500ms', restart = 'n3' }}, {WRITE_STEP}"
    ));
    let outcome = explore_valid(&scenario);
    assert_eq!((outcome.violations, outcome.unchecked), (Vec::new(), None));

    scenario.settings.use_paper_preset(ProtocolName::Raft);
    let outcome = explore_valid(&scenario);
    assert_eq!((outcome.violations, outcome.unchecked), (Vec::new(), Some(Unchecked::RemovedNode)));
}

/// The large values, whose timeout is too short, are written long before n3 rejects the snapshot that it needs.
#[test]
fn finished_large_writes_excuse_no_later_stall() {
    let text = "protocol = 'raft'
        nodes = 3
        until = '40s'
        protocol-config = { max_snapshot_bytes = 1000, retained_entries = 0 }
        network = { latency = '5ms', bandwidth = 1000000 }
        client = [{}, { operations = 10, keys = 100, value_bytes = 130000, think = '1ms' }]
        step = [
            { at = '0s', crash = 'n3' },
            { at = '5s', snapshot = ['n1', 'n2'] },
            { at = '6s', crash = 'n2' },
            { at = '7s', restart = 'n3' },
            { at = '7s', propose = { command = 'set x = 1' } },
        ]";
    let outcome = explore_valid(&Scenario::from_toml(text).expect("a scenario"));
    assert!(outcome.unchecked.is_none() && !outcome.violations.is_empty(), "{:?}", outcome.unchecked);
}

#[test]
fn load_before_last_fault_does_not_count_as_checked() {
    for latency in ["200ms", "5s"] {
        let text = format!(
            "protocol = 'raft'
            nodes = 3
            until = '9s'
            client = [{{ operations = 'endless' }}]
            step = [{{ at = '1s', disk = {{ node = 'all', latency = '{latency}' }} }}]"
        );
        let scenario = Scenario::from_toml(&text).expect("a scenario");
        assert_eq!(explore_valid(&scenario).unchecked, Some(Unchecked::Timing), "{latency}");
    }
}

#[test]
fn idle_time_postpones_liveness_deadline() {
    let outcome = explore_valid(&raft_scenario(&WRITE_STEP.replace("2s", "5s")));
    assert_eq!((outcome.violations, outcome.unchecked), (Vec::new(), None));
}

#[test]
fn sampling_keeps_digest() {
    let scenario = raft_scenario(WRITE_STEP);
    let mut run = Run::new(&scenario).expect("valid scenario");
    run.run_to_end();
    assert_eq!(explore_valid(&scenario).digest, run.simulation().digest());
}

/// Without timeout certificates, the others never join n3, which has timed out alone. The quorum needs it.
#[test]
fn halted_cluster_violates_each_obligation() {
    let text = "
        protocol = 'hotstuff'
        nodes = 4
        signer = 'cheap'
        until = '20s'
        protocol-config = { view_timeout = ['200ms', '800ms'] }
        rules = { 'hotstuff.timeout-certificates' = false }
        step = [
            { at = '1s', propose = { set = { key = 'x', value = '1', ttl = '10s' } } },
            { at = '2s', crash = 'n4' },
            { at = '2s', cut = { from = 'c1', to = ['n1', 'n2'] } },
            { at = '3s', propose = { set = { key = 'y', value = '1' } } },
            { at = '10s', heal = true },
            { at = '10s', propose = { set = { key = 'y', value = '2' } } },
            { at = '11s', members = { to = 'n1', remove = 'n4' } },
            { at = '11s', members = { to = 'n2', remove = 'n4' } },
        ]";
    let mut scenario = Scenario::from_toml(text).expect("a scenario");
    let halted = explore_valid(&scenario);
    for property in [REQUESTS_COMPLETE, KEYS_EXPIRE, CHANGES_FINISH] {
        assert!(halted.violates(property), "{property}: {:?}", halted.violations);
    }
    scenario.rules_off.clear();
    assert_eq!(explore_valid(&scenario).violations, []);
}

#[test]
fn cut_link_needs_pre_vote_and_check_quorum() {
    for (pre_vote, check_quorum) in [(false, true), (true, false)] {
        let mut scenario =
            raft_scenario(&format!("{{ at = '1s', cut = {{ between = 'n1', and = 'n2' }} }}, {WRITE_STEP}"));
        scenario.settings.raft.config.pre_vote = pre_vote;
        scenario.settings.raft.config.check_quorum = check_quorum;
        assert_eq!(explore_valid(&scenario).unchecked, Some(Unchecked::PartialPartition));
    }
}

/// Asserts that the run meets its expectations, and that its progress is checked and holds.
fn assert_progress(text: &str) {
    let scenario = Scenario::from_toml(text).expect("a scenario");
    let outcome = explore_valid(&scenario);
    assert_eq!((outcome.violations, outcome.unchecked), (Vec::new(), None), "{text}");
    assert_expectations(&scenario);
}

fn assert_expectations(scenario: &Scenario) {
    let mut run = Run::new(scenario).expect("valid scenario");
    run.set_recording(false);
    run.run_to_end();
    assert!(run.succeeded(), "{}{:?}", scenario.to_toml(), run.expectations());
}

#[test]
fn quorum_replaces_hung_leader_with_cut_link() {
    for protocol in ProtocolName::ALL {
        let cluster =
            if protocol.is_bft() { "nodes = 4\nuntil = '99s'\nsigner = 'cheap'" } else { "nodes = 3\nuntil = '9s'" };
        for cut in ["between = 'old', and = 'far'", "from = 'old', to = 'far'", "from = 'far', to = 'old'"] {
            assert_progress(&format!(
                "protocol = '{}'\n{cluster}
                step = [
                    {{ at = '1s', bind = {{ old = 'foremost', far = 'any-follower' }}, cut = {{ {cut} }} }},
                    {{ at = '1s', disk = {{ node = 'old', latency = '3600s' }} }},
                    {WRITE_STEP},
                ]",
                protocol.name()
            ));
        }
    }
}

/// No other leader could be elected, because the slow node's vote would arrive after the election timeout.
#[test]
fn slow_leader_serves_if_quorum_needs_it() {
    for (protocol, sync_latency) in [("raft", "450ms"), ("raft", "4s"), ("paxos", "450ms"), ("paxos", "4s")] {
        let text = format!(
            "protocol = '{protocol}'
            nodes = 3
            until = '60s'
            step = [
                {{ at = '0s', timeout = 'n1' }},
                {{ at = '1s', crash = 'n3' }},
                {{ at = '1s', disk = {{ node = 'n1', latency = '{sync_latency}' }} }},
                {WRITE_STEP},
            ]
            expect = [{{ at = '60s', all_answered = true, leader = 'n1' }}]"
        );
        assert_expectations(&Scenario::from_toml(&text).expect("a scenario"));
    }
}

#[test]
fn preferred_leader_backs_off_and_returns() {
    for (faults, remedy) in [
        ("{ at = '1s', disk = { node = 'n1', latency = '400ms' } }", "disk = { node = 'n1', latency = '1ms' }"),
        ("{ at = '1s', cut = { between = 'n1', and = ['n3', 'n4', 'n5'] } }", "heal = true"),
        ("{ at = '1s', crash = ['n4', 'n5'] }, { at = '1s', cut = { between = 'n1', and = 'n3' } }", "heal = true"),
    ] {
        let scenario_start = format!(
            "protocol = 'raft'
            nodes = 5
            until = '40s'
            protocol-config = {{ leader_zones = [['n1'], ['n2']] }}
            step = [{{ at = '0s', timeout = 'n1' }}, {faults}, {WRITE_STEP}"
        );
        assert_progress(&format!("{scenario_start}]\nexpect = [{{ at = '30s', term = {{ at_most = 12 }} }}]"));
        let healed =
            format!("{scenario_start}, {{ at = '20s', {remedy} }}]\nexpect = [{{ at = '40s', leader = 'n1' }}]");
        assert_expectations(&Scenario::from_toml(&healed).expect("a scenario"));
    }
}

/// The followers time out only if the leader is silent for longer than ten of its own timeouts.
#[test]
fn quorum_with_longer_timeouts_replaces_hung_leader() {
    assert_progress(&format!(
        "protocol = 'raft'
        nodes = 3
        until = '60s'
        node = {{ n2 = {{ election_timeout = ['3s', '4s'] }} }}
        step = [
            {{ at = '0s', timeout = 'n1' }},
            {{ at = '1s', disk = {{ node = 'n1', latency = '3600s' }} }},
            {{ at = '1s', cut = {{ between = 'n1', and = 'n3' }} }},
            {WRITE_STEP},
        ]"
    ));
}

#[test]
fn hung_leader_that_hears_nobody_yields() {
    for check_quorum in [false, true] {
        assert_progress(&format!(
            "protocol = 'raft'
            nodes = 3
            until = '9s'
            protocol-config = {{ check_quorum = {check_quorum} }}
            step = [
                {{ at = '0s', timeout = 'n1' }},
                {{ at = '1s', disk = {{ node = 'n1', latency = '3600s' }} }},
                {{ at = '1s', cut = {{ from = ['n2', 'n3'], to = 'n1' }} }},
                {WRITE_STEP},
            ]"
        ));
    }
}

#[test]
fn terms_settle_with_several_slow_preferred_nodes() {
    assert_progress(&format!(
        "protocol = 'raft'
        nodes = 7
        until = '300s'
        protocol-config = {{ leader_zones = [['n1', 'n2', 'n3']] }}
        step = [
            {{ at = '0s', timeout = 'n7' }},
            {{ at = '1s', disk = {{ node = ['n1', 'n2', 'n3'], latency = '400ms' }} }},
            {WRITE_STEP},
        ]"
    ));
}

#[test]
fn recovery_property_without_obligation_is_unchecked() {
    let is_checked = |scenario: &Scenario, property| {
        let (_, is_checked) = explore_property(scenario, property).expect("valid scenario");
        is_checked
    };

    let single_write = raft_scenario(WRITE_STEP);
    assert!(is_checked(&single_write, TERMS_SETTLE) && is_checked(&single_write, REQUESTS_COMPLETE));
    assert!(!is_checked(&single_write, KEYS_EXPIRE) && !is_checked(&single_write, CHANGES_FINISH));
    assert!(is_checked(&raft_scenario("{ at = '1s', propose = { command = 'set x = 1 for 2000 ms' } }"), KEYS_EXPIRE));

    let text = format!("protocol = 'hotstuff'\nnodes = 4\nsigner = 'cheap'\nuntil = '99s'\nstep = [{WRITE_STEP}]");
    let rotating_leaders = Scenario::from_toml(&text).expect("a scenario");
    assert!(is_checked(&rotating_leaders, REQUESTS_COMPLETE) && !is_checked(&rotating_leaders, TERMS_SETTLE));
}

/// Clients at the leader refill its queue at once, but a follower's driver retries only in each sweep.
#[test]
fn rejected_requests_have_their_turn() {
    let busy_client = "{ operations = 'endless', think = '1us', timeout = '30s', pause = '5ms' }";
    let busy_clients = [busy_client; 4].join(", ");
    for (protocol, limits) in [("raft", "max_uncommitted = 1"), ("paxos", "max_queued = 1, window = 1")] {
        assert_progress(&format!(
            "protocol = '{protocol}'
            nodes = 3
            until = '8s'
            open_sessions = true
            network.latency = '100us'
            disk = '41ms'
            protocol-config = {{ {limits} }}
            client = [{{ driver = true, timeout = '30s' }}, {busy_clients}]
            step = [
                {{ at = '0s', timeout = 'n1' }},
                {{ at = '1s', propose = {{ client = 'c1', to = 'n2', command = 'set a = 1' }} }},
                {{ at = '1s', propose = {{ client = 'c1', to = 'n3', command = 'set b = 1' }} }},
            ]
            expect = [
                {{ by = '4s', state = {{ key = 'a', value = '1' }} }},
                {{ by = '4s', state = {{ key = 'b', value = '1' }} }},
            ]"
        ));
    }
}
