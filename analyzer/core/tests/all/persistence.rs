//! Tests that the summary reports a fault that lasts until the input ends, and omits one that has passed.

use quorumscope_analysis::{Analysis, report};

use crate::leads::excerpt;
use crate::pasted::open;
use crate::{Files, directory, filter_lines, read};

const LASTS: &str = "until the input ends";

fn summary(analysis: &Analysis) -> String {
    report::text(analysis).lines().take_while(|line| !line.is_empty()).collect::<Vec<_>>().join(" ")
}

/// Returns the logs of ash, elm and oak. elm replaces the leader ash, which then cannot restore a snapshot.
fn stuck() -> Files {
    directory("persistence/stuck-after-change")
}

/// Returns the same leader change, after which elm logs `message` every ten seconds.
fn repeating(message: &str) -> Files {
    let mut files = filter_lines(&stuck(), |line| !line.contains("snapshot"));
    for tens in 0..6 {
        files[1].1 += &format!("2032-05-04T10:01:{tens}0.000Z [ERROR] {message}\n");
    }
    files
}

#[test]
fn lasting_fault_is_reported_with_any_coverage() {
    let files = stuck();
    for part in [&files[..], &files[..2], &files[..1], &files[1..]] {
        let text = summary(&read(part));
        assert!(text.contains("a snapshot could not be") && text.contains(LASTS), "{text}");
    }
    assert!(summary(&read(&files)).contains("Cause: process ended. ash logged"));
}

#[test]
fn lasting_fault_is_reported_after_several_changes() {
    let mut files = stuck();
    files[2].1 += "2032-05-04T10:04:07.000Z [INFO]  raft: election won: term=4 tally=2\n";
    let text = summary(&read(&files));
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
        let mut files = repeating(message);
        let text = summary(&read(&files));
        assert_eq!(text.matches(LASTS).count(), 1, "{text}");

        files[1].1 += "2032-05-04T10:30:00.000Z [INFO]  raft: starting snapshot up to: index=90\n";
        assert_eq!(read(&files).impairments, [], "{message}");
    }
}

#[test]
fn installed_snapshot_ends_the_fault() {
    let mut files = stuck();
    files[0].1 += "2032-05-04T10:04:30.000Z [INFO]  raft: Installed remote snapshot\n";
    assert_eq!(read(&files).impairments, []);
}

#[test]
fn follower_crash_without_restart_is_reported() {
    let mut files = repeating("agent: unrelated");
    files[2].1 += "2032-05-04T10:01:00.000Z [ERROR] agent: segmentation fault\n";
    let text = summary(&read(&files));
    assert!(text.contains("oak logged a crash"), "{text}");
}

#[test]
fn healthy_start_reports_its_outcome() {
    let whole = directory("persistence/healthy-start");
    for files in [filter_lines(&whole, |line| !line.contains("session")), whole] {
        let text = summary(&read(&files));
        assert!(text.starts_with("server.1 found a leader after 840 ms. This rests on"), "{text}");
    }
}

#[test]
fn fault_before_the_first_leader_has_passed() {
    let text = summary(&open(
        "2032-05-04T10:00:00.000Z [WARN]  agent: lookup elm: no such host\n\
         2032-05-04T10:00:02.000Z [INFO]  raft: election won: term=2 tally=2\n\
         2032-05-04T10:30:00.000Z [INFO]  raft: starting snapshot up to: index=90\n",
    ));
    assert!(!text.contains("no such host"), "{text}");
}

#[test]
fn notable_lines_appear_only_without_a_finding() {
    let unknown = " [ERROR] agent: the widget is bent";
    assert!(summary(&excerpt(&[unknown])).contains("Notable lines"));
    for finding in [
        " [ERROR] agent: no space left on device",
        " [WARN]  raft: failed to contact quorum of nodes, stepping down",
        " INFO: 7 became candidate at term 4",
    ] {
        let text = summary(&excerpt(&[unknown, finding]));
        assert!(!text.contains("Notable lines"), "{text}");
    }
}

/// Each of these runs has a series of faults that leave the same warning, and that were all healed.
#[test]
fn separate_incidents_are_not_one_lasting_fault() {
    for run in ["systems/ceph", "systems/ovsdb", "systems/ovsdb-idle", "versions/seaweedfs-4.18"] {
        let files = directory(run);
        for part in files.chunks(1).chain([&files[..]]) {
            let text = summary(&read(part));
            assert!(!text.contains(LASTS), "{run}: {text}");
        }
    }
}

#[test]
fn failed_connection_and_its_exception_are_one_finding() {
    let files = filter_lines(&directory("persistence/healthy-start"), |line| !line.contains("INFO"));
    let text = summary(&read(&files));
    assert_eq!(text.matches("refused").count(), 1, "{text}");
}

/// Returns the logs of three etcd members that run for five minutes under the leader b2. Each of `faults` has a member,
/// the seconds at which it logs, and the message.
fn etcd_with(faults: &[(&str, &[u32], &str)]) -> Files {
    let log = |name: &str| {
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
        let stamp = |second: u32| format!("2032-05-04 10:{:02}:{:02}.000000 ", second / 60, second % 60);
        (format!("{name}.log"), lines.iter().map(|(second, line)| stamp(*second) + line + "\n").collect())
    };
    ["a1", "b2", "c3"].map(log).into()
}

const EARLY: &[u32] = &[60, 70, 80, 90];
const UNTIL_END: &[u32] = &[265, 275, 285, 295];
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
        let text = summary(&read(&etcd_with(&[(member, UNTIL_END, message)])));
        assert!(text.contains(expected) && text.contains(LASTS), "{text}");
        assert_eq!(read(&etcd_with(&[(member, EARLY, message)])).impairments, [], "{message}");
    }
}

#[test]
fn worse_earlier_delay_does_not_hide_a_lasting_one() {
    for member in ["a1", "c3"] {
        let worse = "sync duration of 9s, expected less than 1s";
        let text = summary(&read(&etcd_with(&[(member, &[20], worse), ("c3", UNTIL_END, SLOW_SYNC)])));
        assert!(text.contains("c3 logged a slow disk sync") && text.contains(LASTS), "{text}");
    }
}

#[test]
fn rarely_retried_connection_lasts() {
    let text = summary(&read(&etcd_with(&[("b2", &[70, 130, 190, 250], UNREACHABLE)])));
    assert!(text.contains("cannot reach c3") && text.contains(LASTS), "{text}");
}

#[test]
fn symptom_is_omitted_beside_a_fault_of_its_member() {
    for (member, findings) in [("c3", 1), ("a1", 2)] {
        let analysis = read(&etcd_with(&[("c3", UNTIL_END, SLOW_SYNC), (member, UNTIL_END, SLOW_REQUEST)]));
        assert_eq!(analysis.impairments.len(), findings, "{}", summary(&analysis));
    }
}

#[test]
fn summary_mentions_a_third_lasting_fault() {
    let faults = [UNREACHABLE, SLOW_SYNC, "permission denied"].map(|message| ("b2", UNTIL_END, message));
    assert!(summary(&read(&etcd_with(&faults))).contains("more lasting fault"));
    assert!(!summary(&read(&etcd_with(&faults[1..]))).contains("more lasting fault"));
}
