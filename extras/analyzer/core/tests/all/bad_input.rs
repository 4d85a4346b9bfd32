//! Tests invalid input: each problem is reported once, the rest is still analyzed, and the result has a bounded size.

use proptest::prelude::*;
use proptest::sample::Index;
use quorumscope_analysis::{LogReader, MarkKind, report};

use crate::{analyze, etcd_logs, fault_logs, hashicorp_logs, leader_rows};

/// Returns the problems reported for the etcd sample plus one extra file, which must not change the leaders.
fn problems_with_extra_file(name: &str, bytes: impl Into<Vec<u8>>) -> Vec<String> {
    let mut files: Vec<(String, Vec<u8>)> = etcd_logs().into_iter().map(|(name, text)| (name, text.into())).collect();
    files.push((name.to_owned(), bytes.into()));
    let analysis = analyze(&files);
    let baseline = analyze(&etcd_logs());
    assert_eq!((leader_rows(&analysis), analysis.marks.len()), (leader_rows(&baseline), baseline.marks.len()));
    analysis.problems
}

#[test]
fn non_log_file_reports_one_problem() {
    assert_eq!(problems_with_extra_file("a", ""), ["a is empty; check the command that collected it."]);
    assert_eq!(
        problems_with_extra_file("a", *b"\x7fELF\0\x01\n\xff\xfe"),
        ["a is a binary file and was skipped; provide logs as UTF-8 text."]
    );
    let unknown = "a has no line in a known format (etcd log, hashicorp/raft log, Quorumscope node log, MongoDB log, ovsdb-server log, ZooKeeper log, Ceph monitor log, NATS log, RabbitMQ log) and was skipped; if it is from one of these, use the default format of a current version.";
    assert_eq!(problems_with_extra_file("a", "Dear diary\n"), [unknown]);
}

#[test]
fn duplicate_member_logs_count_once() {
    let expected = "etcd-server-e1.log and copy are overlapping logs of e1; shared lines are counted once.";
    assert_eq!(problems_with_extra_file("copy", etcd_logs().remove(0).1), [expected]);
}

#[test]
fn log_of_other_cluster_is_ignored() {
    let expected = "a has lines from another cluster, which were skipped; open them separately.";
    assert_eq!(problems_with_extra_file("a", fault_logs("etcd-3.4-killed").remove(0).1), [expected]);
    let mut files = hashicorp_logs();
    files.insert(0, ("a".to_owned(), fault_logs("consul-paused").remove(0).1));
    let analysis = analyze(&files);
    assert_eq!(
        (leader_rows(&analysis), analysis.problems),
        (leader_rows(&analyze(&hashicorp_logs())), vec![expected.to_owned()])
    );
}

#[test]
fn log_in_other_format_is_ignored() {
    let expected = "a has lines from another cluster in another format (hashicorp/raft log), which were skipped; open \
                    them separately.";
    assert_eq!(problems_with_extra_file("a", hashicorp_logs().remove(0).1), [expected]);
}

#[test]
fn truncated_line_is_ignored_and_reported() {
    let mut files = etcd_logs();
    files[1].1 = files[1].1.replacen("at term 2\"}", "at te", 1);
    assert_eq!(analyze(&files).problems, ["etcd-server-e2.log:12 is truncated, so it counts at most as a warning."]);

    // The term was truncated from 23 to 2; accepting it would cause a false election safety violation.
    let mut files = hashicorp_logs();
    files[1].1 += "2026-12-18T23:29:51.000Z [INFO]  raft: election won: term=2";
    let analysis = analyze(&files);
    assert_eq!(analysis.problems, ["hashicorp-raft-2.log:217 is truncated, so it counts at most as a warning."]);
    assert_eq!(analysis.checks[0].holds, Some(true));
}

#[test]
fn rebuilt_cluster_is_not_a_violation() {
    // Append the start of each log again, two days later and with another term.
    let mut files = hashicorp_logs();
    for (_, text) in &mut files {
        let end_of_startup = text.find(":28:5").unwrap() - "2026-12-18T23".len();
        let two_days_later =
            text[..end_of_startup].replace("2026-12-18", "2026-12-20").replace("2026-12-19", "2026-12-21");
        text.push_str(&two_days_later.replace("term=2", "term=3"));
    }
    let analysis = analyze(&files);
    assert_eq!(analysis.checks[0].holds, Some(true));
    assert!(analysis.problems[0].starts_with("Terms restart"), "{:?}", analysis.problems);
}

#[test]
fn backward_clock_jump_is_marked() {
    let mut files = etcd_logs();
    files[0].1 = files[0].1.replace("22:53:46", "22:53:40");
    assert!(analyze(&files).marks.iter().any(|mark| mark.text == "The clock of e1 jumped back by 2.6 s."));
}

#[test]
fn repeated_lines_are_folded_and_counted() {
    let mut files = etcd_logs();
    let slow_request_line = |ms: u32| {
        let ts = format!("2026-12-18T22:53:47.{ms:03}Z");
        let took = format!("{ms}ms");
        format!(r#"{{"level":"warn","ts":"{ts}","msg":"apply request took too long","took":"{took}"}}"#)
    };
    files[0].1.extend((0..1000).map(|ms| slow_request_line(ms) + "\n"));
    let analysis = analyze(&files);
    let slow_marks =
        analysis.marks.iter().filter(|mark| mark.kind == MarkKind::Slow).map(|mark| (mark.count, mark.text.as_str()));
    assert_eq!(Vec::from_iter(slow_marks), [(1000, "A request on e1 took too long: 999 ms.")]);
}

#[test]
#[ignore = "slow without optimisation"]
fn election_flood_keeps_latest_and_warns() {
    let mut logs = LogReader::default();
    for term in 1..=61_000 {
        let seconds = 1_797_634_418 + term;
        let role = if term % 100 == 0 { "leader" } else { "candidate" };
        logs.push(format!("{{\"ts\":{seconds}.5,\"msg\":\"a1 became {role} at term {term}\"}}\n").as_bytes());
    }
    let analysis = logs.finish();
    assert_eq!((analysis.leaders.len(), analysis.leaders[309].term), (310, Some(61_000)));
    assert!(analysis.problems[0].starts_with("The logs are too large for one analysis"));
    assert!(analysis.marks.len() <= 5000 && report::text(&analysis).lines().count() < 250);
}

/// A file, a target offset, a source offset to copy from, and a byte that selects the mutation.
type Mutation = (Index, Index, Index, u8);

fn mutate(files: &mut [(String, Vec<u8>)], (file, target, source, byte): Mutation) {
    let (_, bytes) = &mut files[file.index(3)];
    let target = target.index(bytes.len());
    let source = source.index(bytes.len());
    let copied: Vec<u8> = bytes[source..].iter().take(byte.into()).copied().collect();
    let next_digit = bytes[target..].iter().position(u8::is_ascii_digit).map_or(target, |distance| target + distance);

    match byte % 4 {
        0 => bytes[target] = byte,
        1 => _ = bytes.splice(target..target, copied),
        2 => _ = bytes.splice(target..target, "é".bytes()),
        _ => bytes[next_digit] = b'0' + byte / 4 % 10,
    }
}

/// Mutated logs cause no panic, no out-of-range ID and no control character in the report.
#[test]
fn mutated_logs_keep_ids_in_range() {
    let samples =
        [etcd_logs(), hashicorp_logs(), fault_logs("etcd-3.4-text-slow-disk"), fault_logs("nomad-json-killed")];
    let config = quorumscope_testing::property_config!(crate::sweep::cases(96));
    proptest!(config, |(sample in 0..samples.len(), mutations in prop::collection::vec(any::<Mutation>(), 1..200))| {
        let mut files = Vec::from_iter(samples[sample].iter().cloned().map(|(name, text)| (name, text.into_bytes())));
        for mutation in mutations {
            mutate(&mut files, mutation);
        }

        let analysis = analyze(&files);
        let lanes = analysis.lanes.len() as u32;
        let lines = analysis.lines.len() as u32;
        prop_assert!(analysis.spans.iter().all(|span| span.from <= span.until && span.lane.0 < lanes));
        prop_assert!(analysis.marks.iter().flat_map(|mark| &mark.lines).all(|id| id.0 < lines));
        prop_assert!(!report::text(&analysis).contains(|c: char| c.is_control() && c != '\n'));
    });
}
