//! Tests that the analysis does not depend on how logs were formatted, collected or split.

use quorumscope_analysis::{Analysis, LogReader, is_log};
use serde_json::{Map, Value, json};

use crate::{Files, etcd, fault, filter_lines, hashicorp, map_lines, read, rows};

const TIME: &str = "2026-12-18T22:53:38.599123456Z";

fn one_file(files: &Files) -> Files {
    vec![("-".to_owned(), files.iter().map(|(_, text)| text.as_str()).collect())]
}

#[test]
fn chunk_size_does_not_change_analysis() {
    let mut files = hashicorp();
    files[0].1 += &format!("2026-12-18T23:29:44.000Z [INFO]  kvd: {}\n", "é".repeat(20_000));
    for size in [1, 7, 4096] {
        let mut logs = LogReader::default();
        for (name, text) in &files {
            logs.begin_file(name);
            for chunk in text.as_bytes().chunks(size) {
                logs.push(chunk);
            }
        }
        assert_eq!(logs.finish(), read(&files), "{size}");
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
        |line| format!("{TIME} stderr F {line}\n"),
        |line| format!("{TIME} stderr P {}\n{TIME} stderr F {}\n", &line[..50], &line[50..]),
        |line| format!("{}\n", json!({"log": format!("{line}\n"), "stream": "stderr", "time": TIME})),
        |line| format!("{TIME} {line}\n"),
        |line| format!("[pod/server-0/server] {TIME} {line}\n"),
    ];

    for files in [fault("etcd-3.4-paused"), hashicorp()] {
        let plain = read(&files);
        for (index, wrap) in wrappings.iter().enumerate() {
            let wrapped = map_lines(&files, |_, line| wrap(line));
            let analysis = read(&wrapped);
            assert!(is_log(wrapped[0].1.as_bytes()), "{index}");
            assert_eq!(
                (&analysis.leaders, &analysis.marks, &analysis.problems),
                (&plain.leaders, &plain.marks, &plain.problems),
                "{index}"
            );
        }
    }
}

#[test]
fn members_in_one_stream_are_separated() {
    for files in [fault("etcd-3.4-slow-disk"), fault("nomad-json-killed"), hashicorp()] {
        let expected = rows(&read(&files));
        let joined = read(&one_file(&files));
        assert_eq!((rows(&joined), joined.problems.len()), (expected.clone(), 0));
        let tagged = map_lines(&files, |index, line| format!("Dec 18 22:53:38 host{index} server[7]: {line}\n"));
        let mut lines: Vec<_> = tagged.iter().flat_map(|(_, text)| text.split_inclusive('\n').enumerate()).collect();
        lines.sort_by_key(|&(number, _)| number);
        assert_eq!(rows(&read(&[("-".to_owned(), String::from_iter(lines.iter().map(|&(_, line)| line)))])), expected);
    }
}

#[test]
fn rotated_files_merge_in_any_order() {
    let mut files = hashicorp();
    let cut = files[1].1.find("2026-12-18T23:29:14").unwrap();
    let later = files[1].1.split_off(cut);
    files.insert(0, ("later.log".to_owned(), later));
    let analysis = read(&files);
    assert_eq!((rows(&analysis), analysis.lanes.len(), analysis.problems.len()), (rows(&read(&hashicorp())), 3, 0));
}

#[test]
fn collector_timestamp_supplies_missing_time_zone() {
    let files = fault("etcd-3.4-text-slow-disk");
    let local = map_lines(&files, |_, line| {
        let time = line.trim_start_matches("raft")[..19].replace('/', "-").replace(' ', "T");
        format!("{time}+0200 host etcd[1]: {line}\n")
    });
    let plain = read(&files);
    let analysis = read(&local);
    assert_eq!(plain.begin - analysis.begin, 7_200_000_000);
    let zoneless = |missing: &[String]| missing.iter().any(|sentence| sentence.contains("no time zone"));
    assert!(zoneless(&plain.missing) && !zoneless(&analysis.missing));
}

#[test]
fn zap_console_format_matches_json() {
    let files = fault("etcd-3.4-slow-disk");
    let console = map_lines(&files, |_, line| {
        let mut fields: Map<String, Value> = serde_json::from_str(line).unwrap();
        let head = ["ts", "level", "caller", "msg"].map(|key| fields.remove(key).unwrap().as_str().unwrap().to_owned());
        let rest = if fields.is_empty() { String::new() } else { format!("\t{}", Value::from(fields)) };
        format!("{}{}\n", head.join("\t"), rest.replace("\":", "\": "))
    });
    assert_eq!(read(&console).leaders, read(&files).leaders);
}

/// The author of a hashicorp/raft JSON log is the one member that the log never mentions as a peer.
#[test]
fn hashicorp_json_author_is_inferred() {
    let files = fault("nomad-json-killed");
    let with_names = read(&files);
    let analysis = read(&filter_lines(&files, |line| line.contains("nomad.raft")));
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
    assert!(is_log(&etcd()[0].1.as_bytes()[..300]));
    for name in
        ["etcd-raft-state-trace.ndjson", "jepsen-etcd-register.edn", "govector-shiviz.log", "otlp-rust-http.json"]
    {
        let bytes = std::fs::read(format!("{}/../../tests/samples/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap();
        assert!(!is_log(&bytes[..bytes.len().min(4000)]), "{name}");
    }
}

#[test]
fn journal_time_zone_causes_no_clock_jump() {
    let files = fault("etcd-3.4-text-slow-disk");
    // Under systemd, only the Raft library's lines have their own timestamp.
    let journal = map_lines(&files, |_, line| {
        let minutes = &line.trim_start_matches("raft")[13..19];
        let text = if line.starts_with("raft") { line } else { line.split_once(": ").map_or(line, |(_, text)| text) };
        format!("2026-12-25 03{minutes} host etcd[1]: {text}\n")
    });
    let analysis = read(&journal);
    assert!(analysis.end - analysis.begin < 600_000_000, "{:?}", analysis.problems);
}
