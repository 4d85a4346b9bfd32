//! Tests that the summary reports a fault that lasts until the input ends, and omits one that has passed.

use quorumscope_analysis::{Analysis, report};

use crate::leads::analyze_excerpt;
use crate::pasted::analyze_text;
use crate::{Files, analyze, filter_lines, load_directory};

const LASTING_PHRASE: &str = "until the input ends";

fn report_summary(analysis: &Analysis) -> String {
    report::text(analysis).lines().take_while(|line| !line.is_empty()).collect::<Vec<_>>().join(" ")
}

/// Returns the logs of ash, elm and oak. elm replaces the leader ash, which then cannot restore a snapshot.
fn stuck_member_logs() -> Files {
    load_directory("persistence/stuck-after-change")
}

/// Returns the same leader change, after which elm logs `message` every ten seconds.
fn logs_repeating(message: &str) -> Files {
    let mut files = filter_lines(&stuck_member_logs(), |line| !line.contains("snapshot"));
    for tens in 0..6 {
        files[1].1 += &format!("2032-05-04T10:01:{tens}0.000Z [ERROR] {message}\n");
    }
    files
}

#[test]
fn lasting_fault_is_reported_with_any_coverage() {
    let files = stuck_member_logs();
    for part in [&files[..], &files[..2], &files[..1], &files[1..]] {
        let text = report_summary(&analyze(part));
        assert!(text.contains("a snapshot could not be") && text.contains(LASTING_PHRASE), "{text}");
    }
    let summary = report_summary(&analyze(&files));
    assert!(summary.contains("Cause: process ended.") && summary.contains(". ash logged"), "{summary}");
}

#[test]
fn lasting_fault_is_reported_after_several_changes() {
    let mut files = stuck_member_logs();
    files[2].1 += "2032-05-04T10:04:07.000Z [INFO]  raft: election won: term=4 tally=2\n";
    let text = report_summary(&analyze(&files));
    assert!(text.contains("changed 2 times") && text.contains("snapshot"), "{text}");
}

#[test]
fn repeated_fault_is_reported_unless_it_stops() {
    for message in [
        "agent: cannot write state: permission denied",
        "raft: failed to contact: server-id=oak time=30s",
        "raft: failed to get log: index=4 error=\"log not found\"",
        "raft: rejecting vote request since we have a leader: from=203.0.113.3:8300 leader=203.0.113.2:8300",
        "raft: failed to heartbeat to: peer=203.0.113.3:8300 error=\"x509: certificate has expired\"",
        "raft: failed to heartbeat to: peer=203.0.113.3:8300 error=\"connect: connection refused\"",
    ] {
        let mut files = logs_repeating(message);
        let text = report_summary(&analyze(&files));
        assert_eq!(text.matches(LASTING_PHRASE).count(), 1, "{text}");

        files[1].1 += "2032-05-04T10:30:00.000Z [INFO]  raft: starting snapshot up to: index=90\n";
        assert_eq!(analyze(&files).impairments, [], "{message}");
    }
}

#[test]
fn installed_snapshot_ends_the_fault() {
    let mut files = stuck_member_logs();
    files[0].1 += "2032-05-04T10:04:30.000Z [INFO]  raft: Installed remote snapshot\n";
    assert_eq!(analyze(&files).impairments, []);
}

#[test]
fn follower_crash_without_restart_is_reported() {
    let mut files = logs_repeating("agent: unrelated");
    files[2].1 += "2032-05-04T10:01:00.000Z [ERROR] agent: segmentation fault\n";
    let text = report_summary(&analyze(&files));
    assert!(text.contains("oak logged a crash"), "{text}");
}

#[test]
fn healthy_start_reports_its_outcome() {
    let full_logs = load_directory("persistence/healthy-start");
    for files in [filter_lines(&full_logs, |line| !line.contains("session")), full_logs] {
        let text = report_summary(&analyze(&files));
        assert!(text.starts_with("server.1 found a leader after 840 ms. This rests on"), "{text}");
    }
}

#[test]
fn fault_before_the_first_leader_has_passed() {
    let text = report_summary(&analyze_text(
        "2032-05-04T10:00:00.000Z [WARN]  agent: lookup elm: no such host\n\
         2032-05-04T10:00:02.000Z [INFO]  raft: election won: term=2 tally=2\n\
         2032-05-04T10:30:00.000Z [INFO]  raft: starting snapshot up to: index=90\n",
    ));
    assert!(!text.contains("no such host"), "{text}");
}

#[test]
fn notable_lines_appear_only_without_a_finding() {
    let unknown = " [ERROR] agent: the widget is bent";
    assert!(report_summary(&analyze_excerpt(&[unknown])).contains("Notable lines"));
    for finding in [
        " [ERROR] agent: no space left on device",
        " [WARN]  raft: failed to contact quorum of nodes, stepping down",
        " INFO: 7 became candidate at term 4",
    ] {
        let text = report_summary(&analyze_excerpt(&[unknown, finding]));
        assert!(!text.contains("Notable lines"), "{text}");
    }
}

/// Each of these runs has a series of faults that leave the same warning, and that were all healed.
#[test]
fn separate_incidents_are_not_one_lasting_fault() {
    for run in ["systems/ceph", "systems/ovsdb", "systems/ovsdb-idle", "versions/seaweedfs-4.18"] {
        let files = load_directory(run);
        for part in files.chunks(1).chain([&files[..]]) {
            let text = report_summary(&analyze(part));
            assert!(!text.contains(LASTING_PHRASE), "{run}: {text}");
        }
    }
}

#[test]
fn failed_connection_and_its_exception_are_one_finding() {
    let files = filter_lines(&load_directory("persistence/healthy-start"), |line| !line.contains("INFO"));
    let text = report_summary(&analyze(&files));
    assert_eq!(text.matches("refused").count(), 1, "{text}");
}

/// Returns the logs of three etcd members that run for five minutes under the leader b2. Each of `faults` has a member,
/// the seconds at which it logs, and the message.
fn etcd_logs_with_faults(faults: &[(&str, &[u32], &str)]) -> Files {
    let member_log = |name: &str| {
        let role = if name == "b2" { "leader" } else { "follower" };
        let mut lines = vec![
            (
                0,
                format!(
                    "I | raft: newRaft {name} [peers: [], term: 1, commit: 0, applied: 0, lastindex: 0, lastterm: 0]"
                ),
            ),
            (2, format!("I | raft: {name} became {role} at term 2")),
            (2, format!("I | raft: raft.node: {name} elected leader b2 at term 2")),
            (300, "I | etcdserver: saved snapshot at index 9".to_owned()),
        ];
        for (_, seconds, message) in faults.iter().filter(|(member, ..)| *member == name) {
            lines.extend(seconds.iter().map(|&second| (second, format!("W | etcdserver: {message}"))));
        }
        lines.sort_by_key(|(second, _)| *second);
        let format_timestamp = |second: u32| format!("2032-05-04 10:{:02}:{:02}.000000 ", second / 60, second % 60);
        (format!("{name}.log"), lines.iter().map(|(second, line)| format_timestamp(*second) + line + "\n").collect())
    };
    ["a1", "b2", "c3"].map(member_log).into()
}

const EARLY_SECONDS: &[u32] = &[60, 70, 80, 90];
const FINAL_SECONDS: &[u32] = &[265, 275, 285, 295];
const SLOW_SYNC: &str = "sync duration of 1.5s, expected less than 1s";
const SLOW_REQUEST: &str = "request \"put\" took too long (3s) to execute";
const UNREACHABLE: &str = "health check for peer c3 could not connect: dial tcp 203.0.113.3:2380: i/o timeout";

#[test]
fn delays_and_symptoms_are_reported_if_they_last() {
    for (member, message, expected) in [
        ("c3", SLOW_SYNC, "c3 logged a slow disk sync"),
        ("c3", SLOW_REQUEST, "c3 logged a slow request"),
        ("c3", "c3 became pre-candidate at term 2", "c3 requested pre-votes 4 times"),
        ("b2", "the clock difference against peer c3 is too high [3s > 1s]", "b2 logged a clock offset to c3"),
        ("b2", "dropped MsgApp to c3 since streamMsg's sending buffer is full", "b2 logged that it drops messages"),
    ] {
        let text = report_summary(&analyze(&etcd_logs_with_faults(&[(member, FINAL_SECONDS, message)])));
        assert!(text.contains(expected) && text.contains(LASTING_PHRASE), "{text}");
        assert_eq!(analyze(&etcd_logs_with_faults(&[(member, EARLY_SECONDS, message)])).impairments, [], "{message}");
    }
}

#[test]
fn worse_earlier_delay_does_not_hide_a_lasting_one() {
    for member in ["a1", "c3"] {
        let worse = "sync duration of 9s, expected less than 1s";
        let text = report_summary(&analyze(&etcd_logs_with_faults(&[
            (member, &[20], worse),
            ("c3", FINAL_SECONDS, SLOW_SYNC),
        ])));
        assert!(text.contains("c3 logged a slow disk sync") && text.contains(LASTING_PHRASE), "{text}");
    }
}

#[test]
fn rarely_retried_connection_lasts() {
    let text = report_summary(&analyze(&etcd_logs_with_faults(&[("b2", &[70, 130, 190, 250], UNREACHABLE)])));
    assert!(text.contains("cannot reach c3") && text.contains(LASTING_PHRASE), "{text}");
}

#[test]
fn symptom_is_omitted_beside_a_fault_of_its_member() {
    for (member, findings) in [("c3", 1), ("a1", 2)] {
        let analysis =
            analyze(&etcd_logs_with_faults(&[("c3", FINAL_SECONDS, SLOW_SYNC), (member, FINAL_SECONDS, SLOW_REQUEST)]));
        assert_eq!(analysis.impairments.len(), findings, "{}", report_summary(&analysis));
    }
}

#[test]
fn summary_mentions_a_third_lasting_fault() {
    let faults = [UNREACHABLE, SLOW_SYNC, "permission denied"].map(|message| ("b2", FINAL_SECONDS, message));
    assert!(report_summary(&analyze(&etcd_logs_with_faults(&faults))).contains("more lasting fault"));
    assert!(!report_summary(&analyze(&etcd_logs_with_faults(&faults[1..]))).contains("more lasting fault"));
}
