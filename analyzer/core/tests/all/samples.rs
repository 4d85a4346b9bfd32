//! Tests that each sample yields the result documented in `tests/samples/README.md`.

use quorumscope_analysis::time::{self, format_time_of_day};
use quorumscope_analysis::{Analysis, Axis, Cause, LaneId, MarkKind, SpanKind};

use crate::{etcd, fault, filter_lines, hashicorp, map_lines, read, row, rows};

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

fn ending(analysis: &Analysis, term: u64) -> Option<(Cause, bool)> {
    rows(analysis).into_iter().find(|row| row.term == Some(term))?.ending
}

fn role(analysis: &Analysis, lane: u32, time: &str) -> SpanKind {
    let holds = |from, until| format_time_of_day(from).as_str() <= time && time < format_time_of_day(until).as_str();
    let mut spans = analysis.spans.iter().filter(|span| span.lane == LaneId(lane) && span.kind != SpanKind::Fault);
    spans.find(|span| holds(span.from, span.until)).unwrap().kind
}

#[test]
fn hashicorp_sample_yields_six_causes() {
    for files in [hashicorp(), filter_lines(&hashicorp(), |line| !line.contains("[DEBUG]"))] {
        let analysis = read(&files);
        let expected = [
            row(2, "n1", Some((Cause::ProcessEnded, true))),
            row(3, "n2", Some((Cause::Paused, true))),
            row(4, "n1", Some((Cause::NetworkCut, true))),
            row(5, "n2", Some((Cause::Transfer, true))),
            row(6, "n1", Some((Cause::Shutdown, true))),
            row(7, "n2", Some((Cause::QuorumLost, true))),
        ];

        assert_eq!(rows(&analysis), expected);
        let election_times: Vec<String> = analysis.leaders.iter().map(|leadership| format_time_of_day(leadership.from)).collect();
        assert_eq!(
            election_times,
            ["23:28:44.203", "23:28:50.450", "23:29:11.169", "23:29:21.937", "23:29:33.327", "23:29:45.184"]
        );
        assert_eq!(time::format(Axis::Wall, analysis.end), "2026-12-18 23:29:50.386");
        let members = analysis.marks.iter().filter(|mark| mark.kind == MarkKind::Members).map(|mark| &mark.text);
        assert_eq!(Vec::from_iter(members), ["The voters became n1 and n2.", "The voters became n1, n2 and n3."]);
        assert_eq!((analysis.checks[0].holds, analysis.lanes.len(), analysis.problems.len()), (Some(true), 3, 0));
        let debug = files[0].1.contains("[DEBUG]");
        assert_eq!(analysis.arrows.len(), if debug { 6 } else { 0 });
        assert_eq!(analysis.missing.iter().any(|sentence| sentence.contains("DEBUG")), !debug);
    }
}

#[test]
fn role_without_evidence_is_unknown() {
    let analysis = read(&hashicorp());
    assert_eq!(role(&analysis, 0, "23:28:48"), SpanKind::Leader);
    assert_eq!(role(&analysis, 0, "23:28:52"), SpanKind::Down);
    assert_eq!(role(&analysis, 1, "23:29:13"), SpanKind::Unknown);
    assert_eq!(role(&analysis, 0, "23:29:25"), SpanKind::PreCandidate);
    assert_eq!(role(&analysis, 2, "23:29:49"), SpanKind::Down);
}

#[test]
fn etcd_sample_shows_kill_without_membership_change() {
    let analysis = read(&etcd());
    let expected = [
        row(2, "e2", Some((Cause::ProcessEnded, true))),
        row(3, "e1", Some((Cause::Transfer, false))),
        row(4, "e3", None),
    ];
    assert_eq!(rows(&analysis), expected);
    assert!(analysis.marks.iter().all(|mark| mark.kind != MarkKind::Members));
    assert_eq!(analysis.arrows.len(), 5);
    let last = |name| {
        &analysis.values.iter().rfind(|value| value.lane == Some(LaneId(1)) && value.name == name).unwrap().value
    };
    assert_eq!([last("term"), last("last_index"), last("commit")], ["4", "63", "32"]);
}

#[test]
fn each_injected_fault_is_identified_with_certainty() {
    for (run, _, term, cause) in FAULTS {
        let analysis = read(&fault(run));
        assert_eq!(ending(&analysis, term), Some((cause, true)), "{run}");
        assert_eq!(
            (analysis.checks[0].holds, analysis.lanes.len(), &analysis.problems[..]),
            (Some(true), 3, &[][..]),
            "{run}"
        );
    }
}

#[test]
fn missing_file_never_gives_wrong_certain_cause() {
    for (run, leader, term, cause) in FAULTS {
        for absent in 0..3 {
            let mut files = fault(run);
            files.remove(absent);
            let analysis = read(&files);
            assert!(analysis.missing[0].starts_with("The input has no log of"), "{run} without {absent}");
            let (found_cause, sure) = ending(&analysis, term).unwrap();
            assert!(found_cause == cause || !sure, "{run} without {absent}: {found_cause:?}");
            assert!(absent != leader || cause == Cause::ConfigurationChange || !sure, "{run}");
        }
    }
}

#[test]
fn log_starting_after_election_identifies_leader() {
    let files = filter_lines(&fault("etcd-3.4-slow-disk"), |line| line[22..41] >= *"2026-12-25T22:13:05");
    let analysis = read(&files);
    assert_eq!(rows(&analysis)[0], row(2, "m1", Some((Cause::SlowDisk, true))));
    assert!(analysis.missing.iter().any(|sentence| sentence.contains("exact start of a leadership of m1")));
}

#[test]
fn rejoining_member_with_higher_term_disrupts_leader() {
    assert_eq!(ending(&read(&fault("etcd-3.4-cut-both-ways")), 3), Some((Cause::Disrupted, true)));
}

#[test]
fn every_finding_quotes_input_lines() {
    for files in FAULTS.map(|(run, ..)| fault(run)).into_iter().chain([etcd(), hashicorp()]) {
        let analysis = read(&files);
        let endings =
            analysis.leaders.iter().filter_map(|leadership| leadership.ending.as_ref().map(|ending| &ending.lines));
        let others =
            analysis.marks.iter().map(|mark| &mark.lines).chain(analysis.arrows.iter().map(|arrow| &arrow.lines));
        assert!(
            endings
                .chain(analysis.leaders.iter().map(|leadership| &leadership.lines))
                .chain(others)
                .all(|lines| !lines.is_empty())
        );
        let texts: Vec<Vec<&str>> = files.iter().map(|(_, text)| text.lines().collect()).collect();
        for line in &analysis.lines {
            assert!(texts[line.file as usize][line.number as usize - 1].contains(line.text.trim_end_matches('…')));
        }
    }
}

#[test]
fn clock_offset_is_measured_and_preserves_causes() {
    // A wrong time zone shifts all timestamps of one file.
    let wrong = |files, member| {
        map_lines(
            &files,
            |index, line| if index == member { line.replacen('Z', "-0007", 1) + "\n" } else { format!("{line}\n") },
        )
    };
    for (files, member) in [(etcd(), 0), (etcd(), 1), (hashicorp(), 0), (hashicorp(), 1)] {
        let right = read(&files);
        let analysis = read(&wrong(files, member));
        assert_eq!(rows(&analysis), rows(&right), "{member}");
        let clock = analysis.lanes[member].clock.unwrap();
        assert!((clock.ahead_us - 420_000_000).abs() <= clock.uncertainty_us.min(10_000), "{member}: {clock:?}");
    }
}

#[test]
fn two_winners_of_one_term_violate_election_safety() {
    let analysis = read(&map_lines(&hashicorp(), |_, line| line.replace("won: term=4", "won: term=3") + "\n"));
    let check = &analysis.checks[0];
    assert_eq!(check.holds, Some(false));
    let quoted = check.lines.iter().map(|id| &analysis.lines[id.0 as usize]).map(|line| (line.file, line.number));
    assert_eq!(Vec::from_iter(quoted), [(1, 27), (0, 47)]);
}

#[test]
fn quiet_leader_log_may_start_at_step_down() {
    let between = |from: &str, to: &str| {
        filter_lines(&hashicorp(), |line| (from..to).contains(&&line[14..19]) && !line.contains("[DEBUG]"))
    };
    assert_eq!(
        rows(&read(&between("29:31", "29:42"))),
        [row(5, "n2", Some((Cause::Transfer, true))), row(6, "n1", None)]
    );
    let analysis = read(&filter_lines(&fault("consul-paused"), |line| line.trim_start()[11..19] >= *"22:24:50"));
    assert_eq!(ending(&analysis, 2), Some((Cause::Paused, true)));
}

#[test]
fn raft_library_lines_distinguish_shutdown_from_kill() {
    let analysis = read(&filter_lines(&hashicorp(), |line| line.contains(" raft: ")));
    assert_eq!(
        [2, 6].map(|term| ending(&analysis, term)),
        [Some((Cause::ProcessEnded, true)), Some((Cause::Shutdown, false))]
    );
}
