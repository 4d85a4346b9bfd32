//! Tests that valid scenario files run as expected and that invalid ones are rejected.

use super::*;
use crate::agents::Invariant;

fn new_player(text: &str) -> Player {
    Player::new(Scenario::read(text).unwrap(), Options::default().runtime)
}

fn run_to_end(text: &str) -> Player {
    let mut player = new_player(text);
    player.run_until(player.scenario().end);
    player
}

fn unmet_expectations(player: &Player) -> Vec<String> {
    let unmet = player.expectations().filter(|(_, met_at)| met_at.is_none());
    unmet.map(|(expectation, _)| expectation.to_string()).collect()
}

#[test]
fn each_step_kind_takes_effect() {
    let player = run_to_end(
        r#"
        nodes = 7
        edges = 1
        until = "1s"
        agent = [{ data = "n4" }, { kind = "edge" }]
        step = [
            { at = "2s", move = { agent = "a1", to = "n5", mode = "stop-start" } },
            { at = "2500ms", start = { zone = "z3" } },
            { at = "3s", cut = "z2" },
            { at = "3s", crash = "n7" },
            { at = "8s", heal = true },
            { at = "8s", restart = "n7" },
            { at = "9s", quarantine = "n4" },
            { at = "9600ms", end = "a1" },
            { at = "9600ms", leave = "n6" },
        ]
        expect = [
            { at = "2900ms", agent = "a1", on = "n5", epoch = 2 },
            { at = "2900ms", agent = "a3", on = "z3" },
            { by = "8s", node = "n5", is = "down" },
            { at = "7900ms", agent = "a2", on = "none", writes = "waiting" },
            { at = "9500ms", node = "n5", is = "up", agent = "a2", on = "n7", writes = "answered" },
            { at = "9500ms", node = "n4", is = "quarantined", agent = "a3", reads = "answered" },
            { by = "12s", node = "n6", is = "left", agent = "a1", on = "none" },
        ]"#,
    );
    assert_eq!(unmet_expectations(&player), Vec::<String>::new());
    assert_eq!(player.live.violation(), None);
}

#[test]
fn initial_state_meets_no_expectation() {
    let player = run_to_end(
        r#"
        nodes = 4
        until = "2s"
        agent = [{}]
        expect = [
            { by = "2s", node = "n4", is = "down" },
            { by = "2s", leader = "none" },
            { by = "2s", agent = "a1", on = "none" },
            { by = "2s", agent = "a1", on = "none", writes = "answered" },
        ]"#,
    );
    assert_eq!(player.expectations().find(|(_, met)| met.is_some()), None);
}

/// Only a valid invitation admits a node, and that node can then replace a voter.
#[test]
fn join_requires_valid_invitation() {
    let player = run_to_end(
        r#"
        nodes = 4
        until = "1s"
        agent = [{}]
        step = [
            { at = "2s", join = "stolen" },
            { at = "2s", join = "expired" },
            { at = "2s", join = "forged" },
            { at = "2s", join = "foreign" },
            { at = "2s", join = "valid" },
            { at = "3s", lose-disk = "n2" },
            { at = "4s", promote = "n9" },
            { at = "5s", demote = "n2" },
            { at = "6s", crash = "n1" },
        ]
        expect = [{ at = "9s", node = "n9", is = "up", agent = "a1", writes = "answered" }]"#,
    );
    assert!(player.expectations().all(|(_, met)| met.is_some()) && player.live.violation().is_none());

    let lines: String = player.live.sim.timeline.iter().map(|(_, line)| format!("{line}\n")).collect();
    for (node, reason) in
        [(5, "token's secret"), (6, "has expired"), (7, "not signed by a member"), (8, "another cluster")]
    {
        assert!(lines.lines().any(|line| line.starts_with(&format!("n{node} ")) && line.contains(reason)), "{lines}");
    }
}

#[test]
fn steps_can_target_leader_or_isolate_node() {
    let cluster = "nodes = 6\nuntil = '1s'\nagent = [{ data = 'n4' }]\n";
    let leader = |player: &Player| player.live.leader(Group::Cluster).unwrap();
    for fault in ["crash = 'leader', for = '3s'", "pause = 'leader', for = '3s'", "cut = 'leader'"] {
        let mut player = new_player(&format!("{cluster}step = [{{ at = '3s', {fault} }}]"));
        player.run_until(Time(2_999_000));
        let old_leader = leader(&player);
        player.run_until(Time(5_900_000));
        assert_ne!(leader(&player), old_leader, "{fault}");
    }

    // An isolated node is declared down, and returns when its isolation ends.
    let expect = "expect = [{ at = '6900ms', node = 'n4', is = 'down' }, { at = '6900ms', node = 'n1', is = 'up' }, \
                  { at = '9s', node = 'n4', is = 'up', agent = 'a1', writes = 'answered' }]";
    for steps in ["{ at = '3s', cut = 'n4', for = '4s' }", "{ at = '3s', cut = 'n4' }, { at = '7s', heal = true }"] {
        let player = run_to_end(&format!("{cluster}step = [{steps}]\n{expect}"));
        assert!(player.expectations().all(|(_, met)| met.is_some()) && player.live.violation().is_none(), "{steps}");
    }

    // A step that targets the leader is skipped before the first election.
    let early_crash = run_to_end(&format!("{cluster}step = [{{ at = '1ms', crash = 'leader' }}]"));
    assert!(early_crash.live.sim.timeline.iter().any(|(_, line)| line.to_string().contains("there is no leader")));
}

#[test]
fn disk_stall_delays_writes_or_expires_lease() {
    let player = run_to_end(
        r#"
        nodes = 4
        until = "1s"
        agent = [{}]
        step = [
            { at = "2s", stall = "n1", delay = "800ms", for = "3s" },
            { at = "2s", stall = "n2", delay = "800ms", for = "3s" },
            { at = "7s", stall = "n1", for = "7s" },
        ]
        expect = [
            { by = "5s", agent = "a1", epoch = 1, on = "n4", writes = "waiting" },
            { at = "13s", node = "n1", is = "down", agent = "a1", epoch = 1, writes = "answered" },
            { at = "15s", node = "n1", is = "up" },
        ]"#,
    );
    assert_eq!(unmet_expectations(&player), Vec::<String>::new());
    assert_eq!(player.live.violation(), None);
}

#[test]
fn shard_file_errors_give_position_and_hint() {
    let cases = [
        ("groups = 7", "line 2, column 10: expected a number from 2 to 6"),
        ("groups = 2\nscript = 'range-moves'", "line 2, column 10: `script` defines its own groups"),
        ("[[agent]]", "line 2, column 3: unknown field `agent`"),
        ("[[step]]\nat = '1s'\nsplit = 65536", "line 4, column 9: expected a number from 0 to 65535"),
        ("[[step]]\nat = '1s'\nmove = 0\nto = 'g4'", "line 5, column 6: expected a group from g1 to g3"),
        ("[[step]]\nat = '1s'\nmove = 0", "line 2, column 1: a step needs exactly one of"),
        ("[[step]]\nat = '1s'\nstall = 'n1'\ncrash = 'n1'", "line 2, column 1: a step needs exactly one of"),
        ("[[step]]\nat = '1s'\nstall = 'n4'", "line 4, column 9: expected a node from n1 to n3"),
        ("[[step]]\nat = '1s'\ncut = 'n4'", "line 4, column 7: expected a node from n1 to n3"),
    ];
    for (text, expected) in cases {
        let error = ShardScenario::read(&format!("[shards]\n{text}")).unwrap_err().to_string();
        assert!(error.starts_with(expected), "{error} does not begin with {expected}");
    }
}

#[test]
fn expectation_is_unmet_outside_its_interval() {
    let expect = |when| format!("[[expect]]\n{when}\nnode = 'n4'\nis = 'suspect'\n");
    let times = ["by = '2s'", "by = '4s'", "at = '4s'"].map(expect).concat();
    let player =
        run_to_end(&format!("nodes = 4\nuntil = '4s'\n[[step]]\nat = '2s'\npause = 'n4'\nfor = '1500ms'\n{times}"));
    assert_eq!(player.expectations().map(|(_, met)| met.is_some()).collect::<Vec<_>>(), [false, true, false]);
}

#[test]
fn extending_run_matches_longer_scenario() {
    let mut text = String::from("nodes = 5\nuntil = '3s'\n[[agent]]\n");
    let mut extended = new_player(&text);
    // The simulation's periodic review is also due at 2 s, and it also requests missing agents.
    for (ms, step) in [(2_000, "start = {}"), (2_250, "crash = 'n1'")] {
        extended.run_until(Time((ms - 1) * 1_000));
        text += &format!("[[step]]\nat = '{ms}ms'\n{step}\n");
        extended.extend(Scenario::read(&text).unwrap());
    }
    extended.run_until(extended.scenario().end);
    assert_eq!(extended.report(), run_to_end(&text).report());
}

#[test]
fn liveness_requires_majority_and_no_partition() {
    let violated_invariant = |settings| {
        run_to_end(&format!("until = '95s'\n{settings}")).live.violation().map(|violation| violation.invariant)
    };
    assert_eq!(violated_invariant("nodes = 4\nvoters = 1\nstep = [{ at = '2s', crash = 'z1' }]"), None);
    assert_eq!(
        violated_invariant("script = 'no-lease-is-suspect'\nrule-off = ['no-lease-is-suspect']"),
        Some(Invariant::Progress)
    );
    let cut = "nodes = 4\nvoters = 1\ntopology = 'hub-and-spoke'\nstep = [{ at = '2s', cut = 'z2' }]";
    assert_eq!(violated_invariant(cut), None);
}

#[test]
#[ignore = "slow without optimisation"]
fn operator_mistakes_cause_no_false_violation() {
    for steps in [
        "{ at = '2s', lose-disk = 'n1' }, { at = '3s', lose-disk = 'n2' }, { at = '4s', lose-disk = 'n3' }",
        "{ at = '2s', join = 'expired' }, { at = '3s', crash = 'n5' }, { at = '4s', restart = 'n5' }",
        "{ at = '2s', quarantine = 'n1' }, { at = '4s', join = 'valid' }",
        "{ at = '2s', crash = 'n4' }, { at = '2100ms', promote = 'n4' }",
        "{ at = '2s', lose-disk = 'n1' }, { at = '2100ms', demote = 'n3' }",
    ] {
        assert_eq!(
            run_to_end(&format!("nodes = 4\nuntil = '98s'\nstep = [{steps}]")).live.violation(),
            None,
            "{steps}"
        );
    }
}

#[test]
fn file_errors_give_position_and_hint() {
    let cases = [
        ("nodes = ", "line 1, column 9: "),
        ("\n", "line 1, column 1: the file is empty"),
        ("nodes = 200\n[[step]]\nat = '1s'\njoin = 'valid'", "line 2, column 1: a scenario can have at most 200 nodes"),
        ("\nnode = 9", "line 2, column 1: unknown field `node`"),
        ("nodes = 201", "line 1, column 9: expected a number from 4 to 200"),
        ("nodes = 60\ntopology = 'mesh'", "line 2, column 12: a mesh can have at most 50"),
        ("script = 'host-lost'\nnodes = 9", "line 2, column 9: `script` defines its own cluster"),
        ("rule-off = ['all']", "line 1, column 13: unknown rule"),
        ("rule-off = ['all']", "line 1, column 13: unknown rule"),
        ("regions = [['z1'], ['z1']]", "line 1, column 20: a region needs"),
        ("[[step]]\nat = '1.5ms'\nheal = true", "line 2, column 6: expected a time"),
        ("[[step]]\nat = '1s'\ncrash = 'n10'", "line 3, column 9: expected a node from n1 to n9"),
        ("[[step]]\nat = '1s'\ncut = 'r1'", "line 3, column 7: unknown region"),
        ("[[step]]\nat = '1s'\nstall = 'n1'", "line 3, column 9: a stall needs a duration"),
        ("[[step]]\nat = '1s'\ncrash = 'n1'\ndelay = '1s'", "line 4, column 9: only `stall` takes a delay"),
        ("[[step]]\nat = '1s'\npause = 'n1'", "line 3, column 9: a pause needs a duration"),
        ("[[step]]\nat = '1s'\nmove = { agent = 'a1' }", "line 3, column 18: unknown agent"),
        ("\n[[step]]\nat = '1s'\nheal = true\ncrash = 'n1'", "line 2, column 1: a step needs exactly one of"),
        ("[[expect]]\nat = '1s'\nnode = 'n1'", "line 1, column 1: `node` and `is` must be used together"),
        ("[[expect]]\nleader = 'z1'", "line 1, column 1: an expectation needs exactly one of"),
        (&"[[agent]]\n".repeat(33), "line 33, column 1: a scenario can have at most 32 agents"),
        (&" ".repeat(MAX_BYTES + 1), "line 1, column 1: a scenario must not exceed 65536 bytes"),
    ];
    for (text, expected) in cases {
        let error = Scenario::read(text).unwrap_err().to_string();
        assert!(error.starts_with(expected), "{error} does not begin with {expected}");
    }
}
