//! Tests that each sample yields the result documented in `extras/analyzer/samples/README.md`.

use quorumscope_analysis::time::{self, format_time_of_day};
use quorumscope_analysis::{Analysis, Axis, Cause, LaneId, MarkKind, SpanKind};

use crate::{
    analyze, confirmed, etcd_logs, fault_logs, filter_lines, hashicorp_logs, leader_row, leader_rows, map_lines,
    unconfirmed,
};

/// For each run: its name, the index of the leader's file, the leader's term, and the injected fault.
const FAULTS: [(&str, usize, u64, Cause); 12] = [
    ("etcd-3.4-killed", 0, 2, Cause::ProcessEnded),
    ("etcd-3.4-paused", 0, 3, Cause::Paused),
    ("etcd-3.4-slow-disk", 0, 2, Cause::SlowDisk),
    ("etcd-3.4-cut-to-leader", 0, 3, Cause::OneWayCut),
    ("etcd-3.4-cut-both-ways", 0, 2, Cause::NetworkCut),
    ("etcd-3.4-text-slow-disk", 1, 2, Cause::SlowDisk),
    ("etcd-3.5-cut-from-leader", 1, 2, Cause::OneWayCut),
    ("etcd-3.5-transfer", 0, 2, Cause::Transfer),
    ("etcd-3.5-restarted", 0, 2, Cause::Shutdown),
    ("etcd-3.5-removed", 0, 2, Cause::ConfigurationChange),
    ("consul-paused", 0, 2, Cause::Paused),
    ("nomad-json-killed", 2, 2, Cause::ProcessEnded),
];

fn ending_of_term(analysis: &Analysis, term: u64) -> Option<(Cause, bool)> {
    leader_rows(analysis).into_iter().find(|row| row.term == Some(term))?.ending
}

fn role_at(analysis: &Analysis, lane: u32, time: &str) -> SpanKind {
    let covers_time =
        |from, until| format_time_of_day(from).as_str() <= time && time < format_time_of_day(until).as_str();
    let mut spans = analysis.spans.iter().filter(|span| span.lane == LaneId(lane) && span.kind != SpanKind::Fault);
    spans.find(|span| covers_time(span.from, span.until)).unwrap().kind
}

#[test]
fn hashicorp_sample_yields_six_causes() {
    for files in [hashicorp_logs(), filter_lines(&hashicorp_logs(), |line| !line.contains("[DEBUG]"))] {
        let analysis = analyze(&files);
        let expected = [
            leader_row(2, "n1", confirmed(Cause::ProcessEnded)),
            leader_row(3, "n2", confirmed(Cause::Paused)),
            leader_row(4, "n1", confirmed(Cause::NetworkCut)),
            leader_row(5, "n2", confirmed(Cause::Transfer)),
            leader_row(6, "n1", confirmed(Cause::Shutdown)),
            leader_row(7, "n2", confirmed(Cause::QuorumLost)),
        ];

        assert_eq!(leader_rows(&analysis), expected);
        let election_times: Vec<String> =
            analysis.leaders.iter().map(|leadership| format_time_of_day(leadership.from)).collect();
        assert_eq!(
            election_times,
            ["23:28:44.203", "23:28:50.450", "23:29:11.169", "23:29:21.937", "23:29:33.327", "23:29:45.184"]
        );
        assert_eq!(time::format(Axis::Wall, analysis.end), "2026-12-18 23:29:50.386");
        let membership_marks =
            analysis.marks.iter().filter(|mark| mark.kind == MarkKind::Members).map(|mark| &mark.text);
        assert_eq!(
            Vec::from_iter(membership_marks),
            ["The voters became n1 and n2.", "The voters became n1, n2 and n3."]
        );
        assert_eq!((analysis.checks[0].holds, analysis.lanes.len(), analysis.problems.len()), (Some(true), 3, 0));
        let has_debug_lines = files[0].1.contains("[DEBUG]");
        assert_eq!(analysis.arrows.len(), if has_debug_lines { 6 } else { 0 });
        assert_eq!(analysis.missing.iter().any(|sentence| sentence.contains("DEBUG")), !has_debug_lines);
    }
}

#[test]
fn role_without_evidence_is_unknown() {
    let analysis = analyze(&hashicorp_logs());
    assert_eq!(role_at(&analysis, 0, "23:28:48"), SpanKind::Leader);
    assert_eq!(role_at(&analysis, 0, "23:28:52"), SpanKind::Down);
    assert_eq!(role_at(&analysis, 1, "23:29:13"), SpanKind::Unknown);
    assert_eq!(role_at(&analysis, 0, "23:29:25"), SpanKind::PreCandidate);
    assert_eq!(role_at(&analysis, 2, "23:29:49"), SpanKind::Down);
}

#[test]
fn etcd_sample_shows_kill_without_membership_change() {
    let analysis = analyze(&etcd_logs());
    let expected = [
        leader_row(2, "e2", confirmed(Cause::ProcessEnded)),
        leader_row(3, "e1", unconfirmed(Cause::Transfer)),
        leader_row(4, "e3", None),
    ];
    assert_eq!(leader_rows(&analysis), expected);
    assert!(analysis.marks.iter().all(|mark| mark.kind != MarkKind::Members));
    assert_eq!(analysis.arrows.len(), 5);
    let last_value = |name| {
        &analysis.values.iter().rfind(|value| value.lane == Some(LaneId(1)) && value.name == name).unwrap().value
    };
    assert_eq!([last_value("term"), last_value("last_index"), last_value("commit")], ["4", "63", "32"]);
}

#[test]
fn each_injected_fault_is_identified_with_certainty() {
    for (run, _, term, cause) in FAULTS {
        let analysis = analyze(&fault_logs(run));
        assert_eq!(ending_of_term(&analysis, term), confirmed(cause), "{run}");
        assert_eq!(
            (analysis.checks[0].holds, analysis.lanes.len(), &analysis.problems[..]),
            (Some(true), 3, &[][..]),
            "{run}"
        );
    }
}

#[test]
fn missing_file_never_gives_wrong_certain_cause() {
    for (run, leader_file, term, cause) in FAULTS {
        for removed_file in 0..3 {
            let mut files = fault_logs(run);
            files.remove(removed_file);
            let analysis = analyze(&files);
            assert!(analysis.missing[0].starts_with("The input has no log of"), "{run} without {removed_file}");
            let (found_cause, sure) = ending_of_term(&analysis, term).unwrap();
            assert!(found_cause == cause || !sure, "{run} without {removed_file}: {found_cause:?}");
            assert!(removed_file != leader_file || cause == Cause::ConfigurationChange || !sure, "{run}");
        }
    }
}

#[test]
fn log_starting_after_election_identifies_leader() {
    let files = filter_lines(&fault_logs("etcd-3.4-slow-disk"), |line| line[22..41] >= *"2026-12-25T22:13:05");
    let analysis = analyze(&files);
    assert_eq!(leader_rows(&analysis)[0], leader_row(2, "m1", confirmed(Cause::SlowDisk)));
    assert!(analysis.missing.iter().any(|sentence| sentence.contains("exact start of a leadership of m1")));
}

#[test]
fn rejoining_member_with_higher_term_disrupts_leader() {
    assert_eq!(ending_of_term(&analyze(&fault_logs("etcd-3.4-cut-both-ways")), 3), confirmed(Cause::Disrupted));
}

#[test]
fn every_finding_quotes_input_lines() {
    for files in FAULTS.map(|(run, ..)| fault_logs(run)).into_iter().chain([etcd_logs(), hashicorp_logs()]) {
        let analysis = analyze(&files);
        for leadership in &analysis.leaders {
            assert!(!leadership.lines.is_empty());
            assert!(leadership.ending.as_ref().is_none_or(|ending| !ending.lines.is_empty()));
        }
        assert!(analysis.marks.iter().all(|mark| !mark.lines.is_empty()));
        assert!(analysis.arrows.iter().all(|arrow| !arrow.lines.is_empty()));

        let texts: Vec<Vec<&str>> = files.iter().map(|(_, text)| text.lines().collect()).collect();
        for line in &analysis.lines {
            assert!(texts[line.file as usize][line.number as usize - 1].contains(line.text.trim_end_matches('…')));
        }
    }
}

#[test]
fn clock_offset_is_measured_and_preserves_causes() {
    /// The seven minutes of the time zone `-0007`.
    const OFFSET_US: i64 = 420_000_000;

    // A wrong time zone shifts all timestamps of one file.
    let with_wrong_zone = |files, member| {
        map_lines(
            &files,
            |index, line| if index == member { line.replacen('Z', "-0007", 1) + "\n" } else { format!("{line}\n") },
        )
    };
    for (files, member) in [(etcd_logs(), 0), (etcd_logs(), 1), (hashicorp_logs(), 0), (hashicorp_logs(), 1)] {
        let reference = analyze(&files);
        let analysis = analyze(&with_wrong_zone(files, member));
        assert_eq!(leader_rows(&analysis), leader_rows(&reference), "{member}");
        let clock = analysis.lanes[member].clock.unwrap();
        assert!((clock.ahead_us - OFFSET_US).abs() <= clock.uncertainty_us.min(10_000), "{member}: {clock:?}");
    }
}

#[test]
fn two_winners_of_one_term_violate_election_safety() {
    let analysis = analyze(&map_lines(&hashicorp_logs(), |_, line| line.replace("won: term=4", "won: term=3") + "\n"));
    let check = &analysis.checks[0];
    assert_eq!(check.holds, Some(false));
    let quoted = check.lines.iter().map(|id| &analysis.lines[id.0 as usize]).map(|line| (line.file, line.number));
    assert_eq!(Vec::from_iter(quoted), [(1, 27), (0, 47)]);
}

#[test]
fn quiet_leader_log_may_start_at_step_down() {
    let between = |from: &str, to: &str| {
        filter_lines(&hashicorp_logs(), |line| (from..to).contains(&&line[14..19]) && !line.contains("[DEBUG]"))
    };
    assert_eq!(
        leader_rows(&analyze(&between("29:31", "29:42"))),
        [leader_row(5, "n2", confirmed(Cause::Transfer)), leader_row(6, "n1", None)]
    );
    let analysis =
        analyze(&filter_lines(&fault_logs("consul-paused"), |line| line.trim_start()[11..19] >= *"22:24:50"));
    assert_eq!(ending_of_term(&analysis, 2), confirmed(Cause::Paused));
}

#[test]
fn raft_library_lines_distinguish_shutdown_from_kill() {
    let analysis = analyze(&filter_lines(&hashicorp_logs(), |line| line.contains(" raft: ")));
    assert_eq!(
        [2, 6].map(|term| ending_of_term(&analysis, term)),
        [confirmed(Cause::ProcessEnded), unconfirmed(Cause::Shutdown)]
    );
}
