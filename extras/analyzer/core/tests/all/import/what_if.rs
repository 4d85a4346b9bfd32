//! Tests what-if scenarios, which start a simulation from a point in an analysis.

use quorumscope_analysis::import::{WhatIfError, what_if};
use quorumscope_analysis::{Analysis, SpanKind};
use quorumscope_lab::scenario::{Run, Scenario};

use super::{ETCD_TRACE, JEPSEN, import_text, lane_name, load_sample};

fn start_run_at(analysis: &Analysis, at: i64) -> Run {
    let toml = what_if(analysis, at).expect("the cluster has members");
    Run::new(&Scenario::from_toml(&toml).unwrap_or_else(|error| panic!("{error}\n{toml}"))).expect("valid scenario")
}

/// Returns the term and the log length of each node.
fn terms_and_log_lengths(run: &Run) -> Vec<(u64, usize)> {
    run.simulation().state().nodes.iter().map(|(_, node)| (node.status.term.0, node.log.len())).collect()
}

/// The scenario has the terms, the log lengths and the crashed member of that time.
#[test]
fn scenario_starts_from_state_at_given_time() {
    let analysis = import_text(&load_sample(ETCD_TRACE));
    let down = analysis.spans.iter().find(|span| span.kind == SpanKind::Down).expect("member 1 restarts");
    let mut run = start_run_at(&analysis, down.until - 1);
    assert_eq!(terms_and_log_lengths(&run), [(1, 9), (2, 11), (2, 11), (2, 11)]);
    run.run_until(quorumscope_core::types::Time(100_000));
    assert_eq!(run.leader().map(|node| node.0), Some(2));
    assert_eq!(terms_and_log_lengths(&run).iter().map(|&(_, length)| length).collect::<Vec<_>>(), [9, 12, 12, 12]);
}

/// A member that joins later is absent from earlier scenarios.
#[test]
fn every_trace_time_gives_valid_scenario() {
    let analysis = import_text(&load_sample(ETCD_TRACE));
    let sizes: std::collections::BTreeSet<_> =
        analysis.values.iter().map(|value| terms_and_log_lengths(&start_run_at(&analysis, value.at)).len()).collect();
    assert_eq!(Vec::from_iter(sizes), [3, 4]);
}

#[test]
fn long_logs_are_trimmed_or_scaled() {
    for (lengths, expected, comment) in [
        (["5000", "4990", "5000", "5000"], [100, 90, 100, 100], "The first 4900 entries"),
        (["5000", "0", "2500", "1"], [100, 0, 50, 1], "One entry represents 50 entries"),
    ] {
        let mut analysis = import_text(&load_sample(ETCD_TRACE));
        for value in analysis.values.iter_mut().filter(|value| value.name == "last_index") {
            value.value = lengths[value.lane.expect("the value belongs to a member").0 as usize].into();
        }
        assert_eq!(terms_and_log_lengths(&start_run_at(&analysis, analysis.end)), expected.map(|length| (2, length)));
        assert!(what_if(&analysis, analysis.end).is_ok_and(|toml| toml.contains(comment)));
    }
}

#[test]
fn scenario_keeps_leader_and_requires_members() {
    let analysis =
        super::reader_with_files(&[1, 2, 3].map(|member| load_sample(&format!("hashicorp-raft-{member}.log"))))
            .finish();
    let leadership = &analysis.leaders[2];
    let mut run = start_run_at(&analysis, leadership.from + 1_000);
    assert_eq!(
        terms_and_log_lengths(&run)[leadership.leader.0 as usize].0,
        4,
        "the term of {}",
        lane_name(&analysis, leadership.leader)
    );
    run.run_until(quorumscope_core::types::Time(100_000));
    assert_eq!(run.leader().map(|node| node.0), Some(leadership.leader.0 + 1));
    assert_eq!(what_if(&import_text(&load_sample(JEPSEN)), 0), Err(WhatIfError::NoMembers));
}

#[test]
fn log_length_is_not_inferred_from_stale_indexes() {
    let analysis =
        super::reader_with_files(&[1, 2, 3].map(|member| load_sample(&format!("hashicorp-raft-{member}.log"))))
            .finish();
    assert!(analysis.values.iter().any(|value| value.name == "last_index" && value.value != "0"));
    assert!(terms_and_log_lengths(&start_run_at(&analysis, analysis.end)).iter().all(|(_, length)| *length == 0));
    assert!(what_if(&analysis, analysis.end).is_ok_and(|toml| toml.contains("log lengths at this time are unknown")));
}

#[test]
fn match_indexes_require_leader_and_are_capped() {
    let mut analysis = import_text(&load_sample(ETCD_TRACE));
    analysis.formats = vec!["etcd status".into()];
    for value in analysis.values.iter_mut().filter(|value| value.name == "last_index") {
        value.name = "match".into();
        value.value = ["0", "8", "9", "5"][value.lane.expect("the value belongs to a member").0 as usize].into();
    }
    assert_eq!(terms_and_log_lengths(&start_run_at(&analysis, analysis.end)), [5, 8, 8, 5].map(|length| (2, length)));
    analysis.leaders.clear();
    assert_eq!(terms_and_log_lengths(&start_run_at(&analysis, analysis.end)), [(2, 0); 4]);
}
