//! Tests of scenarios for the Byzantine protocols.

use quorumscope_core::entry::Entry;
use quorumscope_core::record::Role;
use quorumscope_core::types::{LogIndex, NodeId, Time};

use super::{ProtocolName, Run, Scenario};
use crate::check::linearizable::{self, Verdict};
use crate::check::property::AGREEMENT;

const PBFT: &str = r#"
protocol = "pbft"
signer = "cheap"
nodes = 4
seed = 9
until = "4s"
[protocol-config]
request_timeout = ["300ms", "2s"]
checkpoint_interval = 4
window = 16
clock_tolerance = "5s"
[[client]]
id = "c1"
operations = 20
think = ["20ms", "60ms"]
"#;

const HOTSTUFF: &str = r#"
protocol = "hotstuff"
signer = "cheap"
nodes = 4
seed = 9
until = "4s"
[protocol-config]
view_timeout = ["200ms", "1600ms"]
checkpoint_interval = 4
max_blocks = 64
log_time_jump = "30s"
[[client]]
id = "c1"
operations = 20
think = ["20ms", "60ms"]
"#;

const HYBRID: &str = r#"
protocol = "hybrid"
signer = "cheap"
nodes = 4
seed = 9
until = "4s"
[protocol-config]
request_timeout = ["300ms", "2s"]
checkpoint_interval = 4
window = 16
threat_window = "45s"
dwell = "7s"
longest_dwell = "30s"
[[client]]
id = "c1"
operations = 20
think = ["20ms", "60ms"]
"#;

fn completed_run(text: &str) -> Run {
    let scenario = Scenario::from_toml(text).expect("a scenario");
    let mut run = Run::new(&scenario).expect("valid scenario");
    run.run_to_end();
    assert_eq!(run.error(), None);
    run
}

fn parse_error(text: &str) -> String {
    match Scenario::from_toml(text) {
        Ok(_) => String::new(),
        Err(error) => error.to_string(),
    }
}

#[test]
fn protocol_settings_round_trip() {
    for text in [PBFT, HOTSTUFF, HYBRID] {
        let scenario = Scenario::from_toml(text).expect("a scenario");
        let printed = scenario.to_toml();
        assert_eq!(Scenario::from_toml(&printed).as_ref(), Ok(&scenario), "{printed}");
        assert!(printed.contains("checkpoint_interval = 4"), "{printed}");
    }
}

/// Requests are ordered, executed by all replicas, and accepted by the client as a linearizable history.
#[test]
fn all_replicas_execute_client_requests() {
    for text in [PBFT, HOTSTUFF, HYBRID] {
        let run = completed_run(text);
        let simulation = run.simulation();
        assert_eq!(simulation.violations(), []);
        assert_eq!(simulation.coverage().operations_ok, 20);
        assert_eq!(linearizable::check(simulation.history(), 100_000), Verdict::Linearizable);
        let applied: Vec<_> = (1..=4).filter_map(|id| simulation.node(NodeId(id))).map(|state| state.applied).collect();
        assert!(applied.iter().all(|index| *index == applied[0] && index.0 >= 21), "{applied:?}");
    }
}

#[test]
fn real_and_cheap_signers_decide_alike() {
    for text in [PBFT, HOTSTUFF, HYBRID].into_iter().step_by(crate::sweep::stride()) {
        let cheap = completed_run(text);
        let real = completed_run(&text.replace("cheap", "real"));
        let decided_entries =
            |run: &Run| run.simulation().decided().iter().map(|(index, term)| (*index, *term)).collect::<Vec<_>>();
        assert_eq!(decided_entries(&cheap), decided_entries(&real));
        assert_ne!(cheap.simulation().digest(), real.simulation().digest(), "signatures are in the digest");
    }
}

#[test]
fn fault_free_pbft_keeps_first_primary() {
    let run = completed_run(PBFT);
    let is_leader =
        |id: &u32| run.simulation().node(NodeId(*id)).is_some_and(|state| state.status.role == Role::Leader);
    assert_eq!((1..=4).filter(is_leader).collect::<Vec<_>>(), [1]);
    assert_eq!(run.simulation().now(), Time(4_000_000));
}

#[test]
fn pbft_rejects_raft_only_steps() {
    let cases = [
        ("transfer = { to = \"n2\" }", "pbft has no leadership transfer"),
        (
            "members = { add = \"n2\" }",
            "pbft has no learners or observers: change its voters directly with promote and remove",
        ),
        (
            "members = { observe = \"n2\" }",
            "pbft has no learners or observers: change its voters directly with promote and remove",
        ),
        ("subscribe = { node = \"n2\", keys = [\"x\"] }", "pbft has no edges"),
        ("read = { key = \"x\" }", "pbft has no reads that bypass the log"),
        ("snapshot = \"n1\"", "pbft has no manual snapshots"),
        (
            "propose = { set = { key = \"x\", value = \"1\" }, class = \"relaxed\" }",
            "pbft has no early acknowledgements",
        ),
    ];
    for (step, expected) in cases {
        let error = parse_error(&format!("{PBFT}\n[[step]]\nat = \"1s\"\n{step}\n"));
        assert!(error.contains(expected), "{step}: {error}");
    }
}

#[test]
fn parser_rejects_options_of_other_protocols() {
    let raft = "protocol = \"raft\"\nnodes = 3\n";
    assert!(parse_error(&format!("{raft}signer = \"real\"\n")).contains("raft nodes do not sign"));
    let raft_key_error = parse_error(&PBFT.replace("checkpoint_interval", "heartbeat"));
    assert!(raft_key_error.contains("unknown key \"heartbeat\""), "{raft_key_error}");
    let raft_rule_error = parse_error(&format!("{PBFT}\n[rules]\n\"raft.one-vote-per-term\" = false\n"));
    assert!(raft_rule_error.contains("pbft has no rule \"raft.one-vote-per-term\" to switch off"), "{raft_rule_error}");
    let window_error = parse_error(&PBFT.replace("window = 16", "window = 6"));
    assert!(window_error.contains("window"), "{window_error}");
    let threat_error = parse_error(&PBFT.replace("window = 16", "threat_window = \"9s\""));
    assert!(threat_error.contains("unknown key \"threat_window\""), "{threat_error}");
    let threat_error = parse_error(&HYBRID.replace("\"45s\"", "\"0s\""));
    assert!(threat_error.contains("threat_window must be greater than zero"), "{threat_error}");
}

#[test]
fn bft_clients_must_read_through_log() {
    let text = PBFT.replace("operations = 20", "operations = 20\nreads = \"index\"");
    let line = text.lines().position(|line| line.starts_with("reads")).expect("the text has this line") + 1;
    let error = parse_error(&text);
    assert!(error.starts_with(&format!("line {line}: c1 bypasses the log for reads")), "{error}");
    assert_eq!(ProtocolName::named("pbft").map(ProtocolName::is_bft), Some(true));
}

/// docs/reference/hybrid.md: every entry with commit evidence keeps its index and hash in every later instance. The
/// checker compares by index across all phases, whichever node decided first, so a run without violations shows this.
#[test]
fn hybrid_commits_survive_switch_to_pbft() {
    let text = include_str!("../../../../scenarios/hybrid-under-attack.toml");
    let mut run = Run::new(&Scenario::from_toml(text).expect("a scenario")).expect("valid scenario");
    let decided_entries = |run: &Run| {
        let entries = (1..).map_while(|index| run.simulation().decided_entry(LogIndex(index)).cloned());
        entries.collect::<Vec<_>>()
    };
    let switch_count = |run: &Run| run.simulation().coverage().switches;

    // Note the decided entries at the first switch, and then finish the run.
    while switch_count(&run) == 0 && run.step() {}
    let entries_before = decided_entries(&run);
    run.run_to_end();
    assert!(switch_count(&run) >= 3);
    assert!(entries_before.len() > 3);
    assert_eq!(run.simulation().violations(), []);

    let entries_after = decided_entries(&run);
    assert_eq!(entries_after[..entries_before.len()], entries_before, "by index: terms, commands and log times");
    assert!(entries_after.len() > entries_before.len());
    assert!(entries_after.is_sorted_by(|a, b| a.term <= b.term));

    // The upper half of a term is the number of its instance.
    let instances = |entries: &[Entry]| entries.iter().map(|entry| entry.term.0 >> 32).collect::<Vec<_>>();
    assert!(instances(&entries_before).iter().all(|instance| *instance == 0));
    assert!(instances(&entries_after[entries_before.len()..]).iter().all(|instance| *instance == 2));
    for node in (2..=4).map(NodeId) {
        let state = run.simulation().node(node).expect("a node");
        assert_eq!(state.applied.0, entries_after.len() as u64, "{node}");
    }
}

/// PBFT with four nodes tolerates one Byzantine node. Two can violate agreement.
#[test]
fn two_byzantine_nodes_of_four_violate_agreement() {
    let two_attackers = include_str!("../../../../scenarios/pbft-two-liars.toml");
    let run = completed_run(two_attackers);
    assert!(run.succeeded(), "{:?}", run.expectations());
    assert!(run.simulation().violations().iter().any(|violation| violation.property == AGREEMENT));
    let one_attacker = two_attackers.replace("[\"n1\", \"n2\"]", "\"n1\"");
    assert_eq!(completed_run(&one_attacker).simulation().violations(), []);
}
