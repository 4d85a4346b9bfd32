//! Tests how votes and pre-votes are reported and ordered, and which voters a what-if scenario includes.

use quorumscope_analysis::import::what_if;
use quorumscope_analysis::{Analysis, Cause};
use quorumscope_lab::scenario::{Run, Scenario};

use crate::{analyze, etcd_logs, fault_logs, hashicorp_logs};

/// Builds an etcd log whose lines all have the same timestamp.
fn etcd_log(name: &str, messages: &[&str]) -> (String, String) {
    let line = |message| format!("{{\"level\":\"info\",\"ts\":\"2026-01-05T10:00:00.000Z\",\"msg\":\"{message}\"}}\n");
    (name.to_owned(), messages.iter().map(line).collect())
}

fn mark_texts(analysis: &Analysis) -> Vec<&str> {
    analysis.marks.iter().map(|mark| mark.text.as_str()).collect()
}

#[test]
fn simultaneous_election_events_are_in_causal_order() {
    let candidate = etcd_log(
        "m1",
        &["a1 became pre-candidate at term 4", "a1 became candidate at term 5", "a1 became leader at term 5"],
    );
    let voter = etcd_log(
        "m2",
        &[
            "b2 [logterm: 4, index: 9, vote: 0] cast MsgPreVote for a1 [logterm: 4, index: 9] at term 4",
            "b2 [logterm: 4, index: 9, vote: 0] cast MsgVote for a1 [logterm: 4, index: 9] at term 5",
        ],
    );

    for files in [[candidate.clone(), voter.clone()], [voter, candidate]] {
        let expected = [
            "a1 requested pre-votes.",
            "b2 granted a1 a pre-vote.",
            "a1 started an election in term 5.",
            "b2 voted for a1 in term 5.",
            "a1 won the election in term 5.",
        ];
        assert_eq!(mark_texts(&analyze(&files)), expected);
    }
}

#[test]
fn granted_rejected_and_ignored_votes_are_distinguished() {
    let analysis = analyze(&[etcd_log(
        "m2",
        &[
            "b2 [logterm: 4, index: 9, vote: 0] rejected MsgPreVote from a1 [logterm: 3, index: 9] at term 4",
            "b2 [logterm: 4, index: 9, vote: 0] ignored MsgPreVote from a1 [logterm: 4, index: 9] at term 4: lease is \
             not expired (remaining ticks: 9)",
            "b2 [logterm: 4, index: 9, vote: 0] cast MsgPreVote for a1 [logterm: 4, index: 9] at term 4",
        ],
    )]);

    let expected = [
        "b2 rejected a vote request from a1, whose log is behind.",
        "b2 did not vote for a1 because it has a leader.",
        "b2 granted a1 a pre-vote.",
    ];
    assert_eq!(mark_texts(&analysis), expected);
}

#[test]
fn what_if_replays_each_leader_change() {
    let faults = ["consul-paused", "etcd-3.4-cut-both-ways", "etcd-3.4-cut-to-leader", "etcd-3.4-killed"];
    let faults = faults.into_iter().chain(["etcd-3.4-slow-disk", "etcd-3.5-removed", "etcd-3.5-transfer"]);
    for files in faults.map(fault_logs).chain([etcd_logs(), hashicorp_logs()]) {
        let analysis = analyze(&files);
        for leadership in &analysis.leaders {
            let Some(ending) = &leadership.ending else { continue };
            if matches!(ending.cause, Cause::Unknown | Cause::Disrupted) {
                continue;
            }

            let toml = what_if(&analysis, leadership.until.unwrap()).unwrap();
            let scenario = Scenario::from_toml(&toml).unwrap_or_else(|error| panic!("{error}\n{toml}"));
            assert_eq!(scenario.nodes.len(), 3, "{toml}");
            assert!(scenario.about.contains(ending.cause.name()) && scenario.about.contains("is replayed"), "{toml}");

            // Until just before the fault, the same member leads as in the logs.
            let mut run = Run::new(&scenario).unwrap();
            run.run_until(quorumscope_core::types::Time(999_000));
            let old_leader = run.leader().expect(&toml);
            let name = &analysis.lanes[leadership.leader.0 as usize].name;
            assert!(
                *name == old_leader.to_string() || scenario.about.contains(&format!("{old_leader} is {name}")),
                "{toml}"
            );

            // The replayed fault ends its leadership.
            run.run_until(quorumscope_core::types::Time(5_000_000));
            assert!(run.error().is_none() && run.leader() != Some(old_leader), "{toml}");
        }
    }
}

#[test]
fn what_if_includes_only_current_voters() {
    let line = |second: u32, fields: &str| {
        format!("{{\"level\":\"info\",\"ts\":\"2026-01-05T10:00:{second}.000Z\",{fields}}}\n")
    };
    let added = r#""msg":"added member","cluster-id":"f","local-member-id":"1","added-peer-id":"4""#;
    let log = [
        line(10, r#""msg":"1 became leader at term 2""#),
        line(20, r#""msg":"1 switched to configuration voters=(1 2 3) learners=(4)""#),
        line(20, added),
        line(30, r#""msg":"1 switched to configuration voters=(1 2 3 4)""#),
        line(40, r#""msg":"1 switched to configuration voters=(1 4)""#),
    ];

    let analysis = analyze(&[("m1".to_owned(), log.concat())]);
    let scenario_at =
        |second: i64| Scenario::from_toml(&what_if(&analysis, analysis.begin + second * 1_000_000).unwrap()).unwrap();
    assert_eq!([5, 15, 25, 30].map(|second| scenario_at(second).nodes.len()), [3, 3, 4, 2]);
    assert!(
        scenario_at(5).about.contains("Omitted because they were not voters at that time: 4."),
        "{}",
        scenario_at(5).about
    );
}
