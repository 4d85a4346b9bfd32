//! Tests the import of CCF traces and scenarios. The inputs are hand-written, based on CCF's source code.

use quorumscope_analysis::Axis;
use quorumscope_analysis::import::Target;
use quorumscope_lab::scenario::{Run, Scenario};
use serde_json::json;

use super::{arrow_endpoints, convert_text, failing_checks, import_text, line_numbers, terms_and_leaders};

pub const SCENARIO: &str = "# The leader is cut off, and b takes over.
start_node,a
emit_signature,2
trust_nodes,2,b,c
dispatch_all
replicate,2,first
dispatch_all
assert_state_sync
disconnect_node,a
replicate,2,lost
periodic_one,b,110
assert_detail,b,leadership_state,Candidate # its requests wait in the queue
dispatch_single,b,c
assert_detail,b,leadership_state,Candidate
dispatch_one,c
assert_detail,b,leadership_state,Leader
assert_detail,a,leadership_state,Leader
assert_commit_idx,b,5
replicate,3,second
reconnect_node,a
dispatch_all
dispatch_all
assert_detail,a,leadership_state,Follower
assert_state_sync
";

/// Builds the trace of an election, whose winner becomes leader in `winner_term`.
pub fn election_trace(winner_term: u64) -> String {
    let request = json!({ "msg": "raft_request_vote", "term": 3, "last_committable_idx": 2 });
    let vote = json!({ "msg": "raft_request_vote_response", "term": 3, "vote_granted": true });
    let events = [
        ("0", "Leader", 2, json!({ "function": "become_leader" })),
        ("1", "Candidate", 3, json!({ "function": "become_candidate" })),
        ("1", "Candidate", 3, json!({ "function": "send_request_vote", "to_node_id": "2", "packet": request })),
        ("2", "None", 0, json!({ "function": "recv_request_vote", "from_node_id": "1", "packet": request })),
        ("2", "Follower", 3, json!({ "function": "become_follower" })),
        ("1", "Candidate", 3, json!({ "function": "recv_request_vote_response", "from_node_id": "2", "packet": vote })),
        ("1", "Leader", winner_term, json!({ "function": "become_leader" })),
    ];

    let line = |(step, (node, role, term, mut message)): (u64, (&str, &str, u64, serde_json::Value))| {
        message["state"] = json!({ "node_id": node, "current_view": term, "last_idx": 2, "commit_idx": 2,
            "leadership_state": role, "membership_state": "Active", "committable_indices": [] });
        json!({ "tag": "raft_trace", "h_ts": step.to_string(), "msg": message }).to_string() + "\n"
    };
    "{\"tag\": \"raft_trace\", \"cmd\": \"start_node,0\"}\n".to_owned()
        + &(1..).zip(events).map(line).collect::<String>()
}

/// A vote gets an arrow even though the trace has no send event for it.
#[test]
fn trace_yields_leaders_and_vote_arrows() {
    let analysis = import_text(&election_trace(3));
    assert_eq!(
        (analysis.axis, terms_and_leaders(&analysis), failing_checks(&analysis)),
        (Axis::Step, vec![(2, "0"), (3, "1")], vec![])
    );
    assert_eq!((arrow_endpoints(&analysis), analysis.leaders[0].until), (vec![("1", "2"), ("2", "1")], Some(7)));
    assert_eq!(line_numbers(&analysis, &analysis.arrows[1].lines), [5, 7]);
    assert!(analysis.problems.is_empty() && analysis.missing.is_empty());
    assert_eq!(failing_checks(&import_text(&election_trace(2))), ["election safety", "term monotonicity"]);
}

#[test]
fn translated_scenario_runs_and_checks_assertions() {
    let scenario_succeeds = |script: &str, extra_toml: &str| {
        let toml = convert_text(script, Target::Scenario).expect("the scenario translates").text + extra_toml;
        let mut run = Run::new(&Scenario::from_toml(&toml).expect("the scenario parses")).expect("valid scenario");
        run.run_to_end();
        assert_eq!(run.error(), None);
        run.succeeded()
    };

    assert!(scenario_succeeds(SCENARIO, "[[expect]]\nby = \"100ms\"\nstate = { key = \"x\", value = \"first\" }"));
    assert!(scenario_succeeds(SCENARIO, "[[step]]\nexpect = { state = { key = \"x\", value = \"second\" } }"));
    assert!(!scenario_succeeds(&SCENARIO.replace("dispatch_one,c", "drop_pending,c"), ""));
    assert!(scenario_succeeds(
        "pre_vote_enabled,false\nnodes,0,1\nconnect,0,1\nperiodic_one,1,110\ndispatch_all\nreplicate,1,x\nassert_is_primary,1",
        ""
    ));
    assert!(!scenario_succeeds(
        "pre_vote_enabled,false\nnodes,0,1\nperiodic_one,1,110\ndispatch_all\nassert_is_primary,1",
        ""
    ));
}

#[test]
fn unsupported_command_is_reported_with_line() {
    let translated = convert_text(SCENARIO, Target::Scenario).expect("the scenario translates");
    assert!(translated.notes[0].starts_with("Skipped \"assert_commit_idx\" (1 ×, first at line 18)"));
    assert!(translated.text.contains("# line 3: emit_signature,2 (skipped)"));
    let rejection = convert_text("start_node,0\ndisconnect,0,7", Target::Scenario).expect_err("there is no node 7");
    assert!(rejection.to_string().starts_with("Line 2 of file1"));
}

/// Assertions after a point at which CCF and our Raft legitimately differ are dropped, with a note.
#[test]
fn assertions_after_known_divergence_are_dropped() {
    for (commands, reason) in [
        ("disconnect_node,0\nperiodic_one,0,100", "stepping down without a quorum"),
        ("swap_nodes,2,out,0\ndispatch_all", "retirement"),
        ("pre_vote_enabled,true", "pre-votes"),
        ("periodic_one,1,100\ndispatch_all", "pre-votes"),
        ("periodic_all,100\ndispatch_single,1,0", "pre-votes"),
    ] {
        let script = format!("start_node,0\ntrust_node,2,1\ndispatch_all\n{commands}\nassert_is_backup,0");
        let translated = convert_text(&script, Target::Scenario).expect("the scenario translates");
        assert!(translated.notes[0].contains(reason) && !translated.text.contains("role ="), "{:?}", translated.notes);
    }
}
