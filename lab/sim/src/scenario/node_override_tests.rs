//! Tests of initial logs and per-node settings.

use quorumscope_core::types::{NodeId, Term, Time};

use crate::scenario::{Run, Scenario};

fn parse_scenario(extra_toml: &str) -> Result<Scenario, String> {
    let text = format!("protocol = \"raft\"\nnodes = 5\nuntil = \"2s\"\n{extra_toml}");
    Scenario::from_toml(&text).map_err(|error| error.to_string())
}

fn valid_scenario(extra_toml: &str) -> Scenario {
    parse_scenario(extra_toml).unwrap_or_else(|error| panic!("{error}"))
}

/// Raft paper §5.4.1: "the voter denies its vote if its own log is more up-to-date than that of the candidate".
#[test]
fn initial_logs_determine_election_winner() {
    let logs = "[protocol-config]\nelection_timeout = [\"10s\", \"20s\"]\n[logs]\nn1 = \"1 1 2 2\"\nn2 = \"1 1 2\"\n\
                n3 = \"1 1 3\"\nn4 = \"1 1\"\nn5 = \"1 1\"\n";
    for (candidate, wins) in [(1, true), (2, true), (3, true), (4, false), (5, false)] {
        let mut run = Run::new(&valid_scenario(&format!("{logs}[[step]]\ntimeout = \"n{candidate}\"\n")))
            .expect("valid scenario");
        run.run_until(Time(500_000));
        assert_eq!(run.leader(), wins.then_some(NodeId(candidate)), "n{candidate}");
        assert_eq!(run.simulation().violations(), []);
    }
}

/// In Figure 8, n3 gets entry 2 from the leader of term 4, which commits it in (e) together with an entry of its own.
#[test]
fn nodes_start_in_a_term_that_explains_the_logs() {
    for logs in [
        "n1 = '1 2', n2 = '1 2', n3 = '1 2', n4 = '1', n5 = '1 3'",
        "n1 = '1 2 4', n2 = '1 2 4', n3 = '1 2 4', n4 = '1', n5 = '1 3', committed = 2",
    ] {
        let mut run = Run::new(&valid_scenario(&format!("logs = {{ {logs} }}"))).expect("valid scenario");
        assert_eq!(run.simulation().state().nodes[&NodeId(5)].status.term, Term(4), "{logs}");
        run.run_to_end();
        assert_eq!(run.simulation().violations(), [], "{logs}");
    }
}

#[test]
fn impossible_initial_states_are_rejected() {
    for (extra_toml, expected) in [
        ("[logs]\nn1 = \"1 3 2\"", "line 5: terms must not decrease, but in the log of n1 term 2 follows 3"),
        ("[logs]\nn1 = \"1 x\"", "line 5: n1: \"x\" is not a term: list the term of each log entry, such as \"1 1 2\""),
        ("[logs]\nn1 = 3", "line 5: n1: expected the term of each log entry, such as \"1 1 2\", found integer"),
        ("[logs]\nn6 = \"1\"", "line 5: unknown key \"n6\"; did you mean "),
        (
            "[logs]\nn1 = \"1 1 2\"\nn2 = \"1 2\"",
            "line 6: term 2 starts at index 3 in n1's log but at index 2 in n2's, although one leader wrote both",
        ),
        (
            "[logs]\nn1 = \"1 2 3\"\nn2 = \"1 1 3\"",
            "line 6: term 3 follows term 2 in n1's log but term 1 in n2's: logs that share an entry",
        ),
        (
            "[logs]\nn1 = \"1 1\"\nn2 = \"1 1\"\ncommitted = 2",
            "line 7: index 2 cannot be committed: no quorum of voters has the same entry there",
        ),
        (
            "[logs]\nn1 = \"1 2\"\nn2 = \"1 2\"\nn3 = \"1 2\"\nn4 = \"1 3\"\ncommitted = 2",
            "line 9: index 2 cannot be committed: a leader commits only once a majority has an entry of its own term",
        ),
        (
            "[logs]\nn1 = \"1\"\nn2 = \"2\"\nn3 = \"3\"\nn4 = \"4\"",
            "line 8: term 4 starts at index 1 in n4's log, but its leader could not have been elected",
        ),
        (
            "[logs]\nn1 = \"1 2\"\nn2 = \"1 2\"\nn3 = \"1 2\"\nn4 = \"1 3\"\n\
             [node]\nn1.term = 3\nn2.term = 3\nn3.term = 3",
            "line 5: these logs can occur, but their elections do not fit the given current terms. Raise the term of n1, \
             and any other that is lower, to 4",
        ),
        ("voters = 3\n[logs]\nn4 = \"1\"", "line 6: n4 is not a voter, so no leader has sent it entries"),
        ("[logs]\nn1 = \"1 2\"\n[node.n1]\nterm = 1", "line 5: n1 has an entry of term 2 and cannot be in term 1"),
        (
            "[logs]\nn1 = \"1 2\"\n[node.n2]\nterm = 1",
            "line 6: n2 could become a second leader of term 2, because no quorum has voted in it.",
        ),
        ("[node.n1]\ndsk = \"1ms\"", "line 5: unknown key \"dsk\"; did you mean \"disk\"? (in the per-node settings)"),
        ("[node.n1]\nvoted_for = \"n9\"", "line 5: voted_for: \"n9\" is not a node in this scenario"),
        ("[node.n1]\nheartbeat = \"9s\"", "line 4: "),
    ] {
        let error = parse_scenario(extra_toml).expect_err(extra_toml);
        assert!(error.starts_with(expected), "{extra_toml}: {error}");
    }

    let pbft_error = |extra_toml: &str| {
        Scenario::from_toml(&format!("protocol = \"pbft\"\nnodes = 4\n{extra_toml}")).expect_err(extra_toml)
    };
    let error = pbft_error("[logs]\nn1 = \"1\"").to_string();
    assert!(error.starts_with("line 3: [logs] is only supported for raft: a pbft log needs signatures"), "{error}");
    let error = pbft_error("[node.n1]\nterm = 1").to_string();
    assert_eq!(error, "line 4: term: an initial term or vote requires raft");
    for table in ["[node.n1]", "[[node.n1.restart]]"] {
        let error = pbft_error(&format!("{table}\nwindow = 1024")).to_string();
        assert_eq!(error, "line 4: window: all nodes must share this setting: move it to [protocol-config]");
    }
}

/// The only node that campaigns is n2, and only after its second restart.
#[test]
fn each_restart_takes_its_own_settings() {
    for protocol in ["raft", "paxos"] {
        let text = format!(
            "protocol = '{protocol}'
            nodes = 3
            until = '3s'
            protocol-config = {{ election_timeout = ['20s', '30s'] }}
            node.n2.restart = [{{}}, {{ election_timeout = ['150ms', '300ms'] }}]
            step = [
                {{ at = '1s', crash = 'n2' }},
                {{ at = '1s', restart = 'n2' }},
                {{ at = '2s', expect = {{ role = {{ node = 'n2', is = 'follower' }} }} }},
                {{ at = '2s', crash = 'n2' }},
                {{ at = '2s', restart = 'n2' }},
            ]"
        );
        let scenario = Scenario::from_toml(&text).expect("a scenario");
        assert_eq!(Scenario::from_toml(&scenario.to_toml()).as_ref(), Ok(&scenario));
        let mut run = Run::new(&scenario).expect("valid scenario");
        run.run_to_end();
        assert!(run.succeeded(), "{protocol}: {:?}", run.expectations());
        let coverage = run.simulation().coverage();
        assert!(coverage.pre_votes + coverage.elections > 0, "{protocol}");
    }
}

/// The node with the shortest election timeout campaigns first, regardless of the seed.
#[test]
fn node_settings_override_cluster_settings() {
    for seed in 1..6 {
        let overrides = "[node.n4]\nelection_timeout = [\"60ms\", \"70ms\"]\ndisk = [\"1us\", \"1us\"]\n";
        let mut run = Run::new(&valid_scenario(&format!("seed = {seed}\n{overrides}"))).expect("valid scenario");
        run.run_until(Time(140_000));
        assert_eq!(run.leader(), Some(NodeId(4)));
    }
}

/// Recovery may take as long as the longest election timeout of any node.
#[test]
fn liveness_bound_uses_longest_timeout_and_slowest_clock() {
    let overrides = "[node.n1]\nelection_timeout = [\"1s\", \"2s\"]\n[node.n2]\ndrift = 0.5\n\
               [[step]]\nat = \"1s\"\nheal = true\n[[expect]]\nat = \"1900ms\"\nlive = true\n";
    let mut run = Run::new(&valid_scenario(overrides)).expect("valid scenario");
    run.run_to_end();
    // The expectation is evaluated at its own time, not at the time of the last event.
    assert_eq!(
        run.expectations()[0].detail,
        "it is 1900 ms, but the liveness deadline is 41000 ms: check at a later time"
    );
}

#[test]
fn paper_preset_is_overridden_and_written_back() {
    let parse = |tables: &str| Scenario::from_toml(&format!("protocol = 'raft'\nnodes = 3\n{tables}"));
    for (tables, is_preset) in [
        ("protocol-config = { preset = 'paper', profile = 'wan' }\nnode.n2.pipelining = true", true),
        ("protocol-config = { preset = 'paper', pre_vote = true }", false),
    ] {
        let scenario = parse(tables).expect("a valid scenario");
        let config = &scenario.settings.raft.config;
        assert!(!config.pipelining && !config.conflict_hints && !config.check_quorum);
        assert_eq!(config.pre_vote, !is_preset);

        let text = scenario.to_toml();
        assert_eq!(text.contains("preset = \"paper\""), is_preset, "{text}");
        assert_eq!(Scenario::from_toml(&text).expect("a valid scenario"), scenario);
    }
    assert!(parse("node.n2.preset = 'paper'").is_err());
    assert!(parse("protocol-config.preset = 'thesis'").is_err());
}
