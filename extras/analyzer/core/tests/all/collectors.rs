//! Tests that the analysis does not depend on how logs were formatted, collected or split.

use quorumscope_analysis::{Analysis, LogReader, is_log};
use serde_json::{Map, Value, json};

use crate::{Files, analyze, etcd_logs, fault_logs, filter_lines, hashicorp_logs, leader_rows, map_lines};

const SECOND_US: i64 = 1_000_000;

/// The timestamp that a collector adds to each line.
const COLLECTOR_TIME: &str = "2026-12-18T22:53:38.599123456Z";

fn concatenate_files(files: &Files) -> Files {
    vec![("-".to_owned(), files.iter().map(|(_, text)| text.as_str()).collect())]
}

#[test]
fn chunk_size_does_not_change_analysis() {
    let mut files = hashicorp_logs();
    files[0].1 += &format!("2026-12-18T23:29:44.000Z [INFO]  kvd: {}\n", "é".repeat(20_000));
    for size in [1, 7, 4096] {
        let mut logs = LogReader::default();
        for (name, text) in &files {
            logs.begin_file(name);
            for chunk in text.as_bytes().chunks(size) {
                logs.push(chunk);
            }
        }
        assert_eq!(logs.finish(), analyze(&files), "{size}");
    }
}

#[test]
fn collector_wrappers_are_stripped() {
    let wrappings: [fn(&str) -> String; 9] = [
        |line| format!("{line}\r\n"),
        |line| format!("Dec 18 22:53:38 host server[123]: {line}\n"),
        |line| format!("2026-12-18T23:53:38+0100 host server[123]: {line}\n"),
        |line| {
            format!("{}\n", json!({"__REALTIME_TIMESTAMP": "1797634418599123", "_HOSTNAME": "host", "MESSAGE": line}))
        },
        |line| format!("{COLLECTOR_TIME} stderr F {line}\n"),
        |line| format!("{COLLECTOR_TIME} stderr P {}\n{COLLECTOR_TIME} stderr F {}\n", &line[..50], &line[50..]),
        |line| format!("{}\n", json!({"log": format!("{line}\n"), "stream": "stderr", "time": COLLECTOR_TIME})),
        |line| format!("{COLLECTOR_TIME} {line}\n"),
        |line| format!("[pod/server-0/server] {COLLECTOR_TIME} {line}\n"),
    ];

    for files in [fault_logs("etcd-3.4-paused"), hashicorp_logs()] {
        let unwrapped = analyze(&files);
        for (index, wrap) in wrappings.iter().enumerate() {
            let wrapped = map_lines(&files, |_, line| wrap(line));
            let analysis = analyze(&wrapped);
            assert!(is_log(wrapped[0].1.as_bytes()), "{index}");
            assert_eq!(
                (&analysis.leaders, &analysis.marks, &analysis.problems),
                (&unwrapped.leaders, &unwrapped.marks, &unwrapped.problems),
                "{index}"
            );
        }
    }
}

#[test]
fn members_in_one_stream_are_separated() {
    for files in [fault_logs("etcd-3.4-slow-disk"), fault_logs("nomad-json-killed"), hashicorp_logs()] {
        let expected = leader_rows(&analyze(&files));
        let joined = analyze(&concatenate_files(&files));
        assert_eq!((leader_rows(&joined), joined.problems.len()), (expected.clone(), 0));
        // Interleave the files line by line, each line tagged with its host.
        let tagged = map_lines(&files, |index, line| format!("Dec 18 22:53:38 host{index} server[7]: {line}\n"));
        let mut lines: Vec<_> = tagged.iter().flat_map(|(_, text)| text.split_inclusive('\n').enumerate()).collect();
        lines.sort_by_key(|&(number, _)| number);
        let interleaved = String::from_iter(lines.iter().map(|&(_, line)| line));
        assert_eq!(leader_rows(&analyze(&[("-".to_owned(), interleaved)])), expected);
    }
}

#[test]
fn rotated_files_merge_in_any_order() {
    let mut files = hashicorp_logs();
    let cut = files[1].1.find("2026-12-18T23:29:14").unwrap();
    let later = files[1].1.split_off(cut);
    files.insert(0, ("later.log".to_owned(), later));
    let analysis = analyze(&files);
    assert_eq!(
        (leader_rows(&analysis), analysis.lanes.len(), analysis.problems.len()),
        (leader_rows(&analyze(&hashicorp_logs())), 3, 0)
    );
}

#[test]
fn collector_timestamp_supplies_missing_time_zone() {
    let files = fault_logs("etcd-3.4-text-slow-disk");
    let local = map_lines(&files, |_, line| {
        let time = line.trim_start_matches("raft")[..19].replace('/', "-").replace(' ', "T");
        format!("{time}+0200 host etcd[1]: {line}\n")
    });
    let plain = analyze(&files);
    let analysis = analyze(&local);
    assert_eq!(plain.begin - analysis.begin, 2 * 3_600 * SECOND_US);
    let mentions_missing_zone = |missing: &[String]| missing.iter().any(|sentence| sentence.contains("no time zone"));
    assert!(mentions_missing_zone(&plain.missing) && !mentions_missing_zone(&analysis.missing));
}

#[test]
fn zap_console_format_matches_json() {
    let files = fault_logs("etcd-3.4-slow-disk");
    let console = map_lines(&files, |_, line| {
        let mut fields: Map<String, Value> = serde_json::from_str(line).unwrap();
        let head = ["ts", "level", "caller", "msg"].map(|key| fields.remove(key).unwrap().as_str().unwrap().to_owned());
        let rest = if fields.is_empty() { String::new() } else { format!("\t{}", Value::from(fields)) };
        format!("{}{}\n", head.join("\t"), rest.replace("\":", "\": "))
    });
    assert_eq!(analyze(&console).leaders, analyze(&files).leaders);
}

/// The author of a hashicorp/raft JSON log is the one member that the log never mentions as a peer.
#[test]
fn hashicorp_json_author_is_inferred() {
    let files = fault_logs("nomad-json-killed");
    let with_names = analyze(&files);
    let analysis = analyze(&filter_lines(&files, |line| line.contains("nomad.raft")));
    assert_eq!(analysis.leaders.len(), 2);
    let ids_and_causes = |analysis: &Analysis| {
        let causes = analysis
            .leaders
            .iter()
            .map(|leadership| (leadership.leader, leadership.ending.as_ref().map(|ending| ending.cause)));
        (Vec::from_iter(analysis.lanes.iter().map(|lane| lane.id.clone())), Vec::from_iter(causes))
    };
    assert_eq!(ids_and_causes(&analysis), ids_and_causes(&with_names));
}

#[test]
fn is_log_rejects_traces_and_histories() {
    assert!(is_log(&etcd_logs()[0].1.as_bytes()[..300]));
    for name in
        ["etcd-raft-state-trace.ndjson", "jepsen-etcd-register.edn", "govector-shiviz.log", "otlp-rust-http.json"]
    {
        let bytes = std::fs::read(format!("{}/../samples/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap();
        assert!(!is_log(&bytes[..bytes.len().min(4000)]), "{name}");
    }
}

#[test]
fn journal_time_zone_causes_no_clock_jump() {
    let files = fault_logs("etcd-3.4-text-slow-disk");
    // Under systemd, only the Raft library's lines have their own timestamp.
    let journal = map_lines(&files, |_, line| {
        let minutes = &line.trim_start_matches("raft")[13..19];
        let text = if line.starts_with("raft") { line } else { line.split_once(": ").map_or(line, |(_, text)| text) };
        format!("2026-12-25 03{minutes} host etcd[1]: {text}\n")
    });
    let analysis = analyze(&journal);
    assert!(analysis.end - analysis.begin < 600 * SECOND_US, "{:?}", analysis.problems);
}
