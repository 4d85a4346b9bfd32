//! Tests `Reader`: gzip, saved analyses, size limits and deliberately corrupted input.

use std::io::Write as _;

use quorumscope_analysis::import::{MAX_BUFFERED_BYTES, Reader, Target, what_if};
use quorumscope_analysis::{Analysis, report};
use quorumscope_core::rng::Rng;
use quorumscope_lab::scenario::Scenario;

use super::{ETCD_TRACE, JEPSEN, ccf, convert_text, import_text, load_sample, reader_with_files};

const DOCUMENTS: [&str; 8] = [
    ETCD_TRACE,
    JEPSEN,
    "govector-shiviz.log",
    "tlc-two-leaders.json",
    "tlc-lasso.json",
    "quint-two-leaders.itf.json",
    "porcupine-data.json",
    "otlp-rust-http.json",
];

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    encoder.write_all(bytes).expect("writing to a Vec cannot fail");
    encoder.finish().expect("writing to a Vec cannot fail")
}

fn to_saved_json(analysis: &Analysis) -> String {
    serde_json::to_string(analysis).expect("an analysis is JSON")
}

#[test]
fn multi_member_gzip_reads_in_any_chunk_size() {
    for text in [load_sample(ETCD_TRACE), load_sample("hashicorp-raft-1.log")] {
        let (first, second) = text.as_bytes().split_at(1_000);
        for size in [1, 777, usize::MAX] {
            let mut reader = Reader::default();
            reader.begin_file("file1");
            for chunk in [gzip(first), gzip(second)].concat().chunks(size) {
                reader.push(chunk);
            }
            assert!(reader.finish() == import_text(&text), "chunks of {size}");
        }
    }
}

#[test]
fn truncated_gzip_yields_its_prefix() {
    let compressed = gzip(load_sample(ETCD_TRACE).as_bytes());
    let analysis = reader_with_files(&[&compressed[..compressed.len() / 2]]).finish();
    assert_eq!(analysis.leaders.len(), 1);
    assert!(analysis.problems.iter().any(|problem| problem.starts_with("file1 is a truncated or corrupt gzip file")));
    assert_eq!(reader_with_files(&[b"\x1f\x8bnot gzip at all"]).finish().problems.len(), 1);
}

/// Each bad file is reported as one problem, and the next file is still read.
#[test]
fn oversized_input_and_gzip_bomb_are_skipped() {
    let head = b"{\"quorumscope_trace\":2}";
    let spaces = vec![b' '; 1 << 20];
    let mut reader = Reader::default();
    reader.begin_file("huge");
    reader.push(head);
    for _ in 0..MAX_BUFFERED_BYTES >> 20 {
        reader.push(&spaces);
    }

    reader.begin_file("bomb");
    reader.push(&[gzip(head), gzip(&spaces).repeat(1_000)].concat());
    reader.begin_file("good");
    reader.push(load_sample(JEPSEN).as_bytes());
    let analysis = reader.finish();
    assert!(analysis.problems[0].starts_with("Skipped huge (Quorumscope trace)"), "{:?}", analysis.problems);
    assert!(analysis.problems[1].starts_with("bomb expands to over"));
    assert_eq!(analysis.files, ["good"]);
}

#[test]
fn saved_analysis_round_trips() {
    let logs =
        reader_with_files(&["etcd-server-e1.log", "etcd-server-e2.log", "etcd-server-e3.log", JEPSEN].map(load_sample))
            .finish();
    assert_eq!(super::lane_names(&logs)[..4], ["client 0", "client 1", "client 2", "nemesis"]);
    assert_eq!((logs.lanes.len(), logs.formats.len()), (7, 2));
    for analysis in DOCUMENTS.map(|name| import_text(&load_sample(name))).into_iter().chain([logs]) {
        assert!(import_text(&to_saved_json(&analysis)) == analysis, "{:?}", analysis.formats);
    }
}

#[test]
fn saved_analysis_rejects_out_of_range_values() {
    let damages: [fn(&mut Analysis); 4] = [
        |analysis| analysis.arrows[0].to.0 = 4,
        |analysis| analysis.leaders[0].lines[0].0 = u32::MAX,
        |analysis| analysis.lines[0].file = 1,
        |analysis| analysis.marks[0].at = i64::MIN,
    ];
    let intact = import_text(&load_sample(ETCD_TRACE));
    for damage in damages {
        let mut analysis = intact.clone();
        damage(&mut analysis);
        let opened = import_text(&to_saved_json(&analysis));
        assert!(opened.lanes.is_empty() && opened.problems[0].starts_with("file1 is a corrupt analysis file"));
    }
}

#[test]
fn file_with_incompatible_time_axis_is_skipped() {
    let analysis = reader_with_files(&["tlc-lasso.json", ETCD_TRACE].map(load_sample)).finish();
    assert_eq!(analysis.problems, ["Skipped file1: its times cannot be aligned with file2; open it separately."]);
    assert_eq!(analysis.leaders.len(), 2);
}

#[test]
fn scenario_file_suggests_run_command() {
    let analysis = import_text("# A run.\nname = \"x\"\nprotocol = \"raft\"\nnodes = 3\n");
    assert_eq!(analysis.problems, ["file1 is a Quorumscope scenario; use `quorumscope run`."]);
}

#[test]
fn unsupported_conversion_lists_valid_targets() {
    let rejection = |text: &str, target| convert_text(text, target).expect_err("the conversion fails").to_string();
    assert_eq!(
        rejection(&load_sample(JEPSEN), Target::ShiViz),
        "shiviz cannot represent this input; convert it to analysis or porcupine"
    );
    assert_eq!(
        rejection(ccf::SCENARIO, Target::Analysis),
        "analysis cannot represent this input; convert it to scenario"
    );
}

#[test]
fn deep_nesting_does_not_overflow_the_stack() {
    let deep = "[".repeat(50_000) + &"]".repeat(50_000);
    for form in [
        r#"{"states":[{"x":@}]}"#,
        r#"{"counterexample":{"state":[[1,{"x":@}]]}}"#,
        r#"{"resourceSpans":[{"resource":@,"scopeSpans":[{"spans":[@]}]}]}"#,
        r#"{"axis":"wall","other":@}"#,
        "{:process 0, :type :invoke, :f :write, :value @}",
        "(?<clock>@)\n\n",
    ] {
        let analysis = import_text(&form.replace('@', &deep));
        let is_unchecked = analysis.checks.iter().any(|check| check.holds.is_none());
        assert!(!analysis.problems.is_empty() || !analysis.missing.is_empty() || is_unchecked, "{form}");
    }
}

#[test]
fn mutated_input_yields_valid_analysis() {
    const REPLACEMENTS: [&str; 14] = [
        "",
        "\"",
        "\\",
        "{",
        "]",
        "\n",
        ",",
        "é",
        "#",
        "-1",
        "0",
        "9223372036854775807",
        "-9223372036854775808",
        "18446744073709551615",
    ];

    /// The index of the first number in `REPLACEMENTS`.
    const FIRST_NUMBER: u64 = 9;

    let first_lines =
        |text: String| text.lines().take(if text.len() > 10_000 { 30 } else { 999 }).collect::<Vec<_>>().join("\n");
    let generated_inputs =
        [ccf::SCENARIO.to_owned(), ccf::election_trace(3), to_saved_json(&import_text(&ccf::election_trace(3)))];
    for (input_index, text) in
        (0..).zip(DOCUMENTS.map(load_sample).map(first_lines).into_iter().chain(generated_inputs))
    {
        for seed in crate::sweep::seeds(0..20) {
            let mut rng = Rng::new(seed, input_index);
            let mut text = text.clone();
            for _ in 0..=rng.below(4) {
                let mut from = text.floor_char_boundary(rng.below(text.len() as u64) as usize);
                // Half of the mutations replace an entire number, which keeps the syntax valid.
                let next_digit = if seed % 2 == 0 { text[from..].find(|c: char| c.is_ascii_digit()) } else { None };
                let mut length = rng.below(9) as usize;
                let mut replacement = rng.below(REPLACEMENTS.len() as u64);
                if let Some(distance) = next_digit {
                    from += distance;
                    length = text[from..].bytes().take_while(u8::is_ascii_digit).count();
                    replacement = FIRST_NUMBER + rng.below(REPLACEMENTS.len() as u64 - FIRST_NUMBER);
                }
                text.replace_range(from..text.floor_char_boundary(from + length), REPLACEMENTS[replacement as usize]);
            }

            let analysis = import_text(&text);
            assert_eq!(import_text(&to_saved_json(&analysis)).lanes, analysis.lanes, "{text}");
            assert!(!report::text(&analysis).is_empty());
            let scenarios = [
                what_if(&analysis, analysis.end).ok(),
                convert_text(&text, Target::Scenario).ok().map(|scenario| scenario.text),
            ];
            for toml in scenarios.iter().flatten() {
                assert!(Scenario::from_toml(toml).is_ok(), "{toml}");
            }

            for target in [Target::ShiViz, Target::Jepsen, Target::Porcupine, Target::Itf] {
                let _ = convert_text(&text, target);
            }
        }
    }
}

#[test]
fn duplicate_document_counts_once() {
    for text in DOCUMENTS.map(load_sample) {
        let mut once = import_text(&text);
        once.problems.push("file2 has the same content as file1 and was skipped.".into());
        assert!(reader_with_files(&[&text, &text]).finish() == once, "{:?}", once.formats);
    }
}

#[test]
fn member_log_takes_precedence_over_saved_analysis() {
    let log = load_sample("etcd-server-e1.log");
    let changes: [fn(&mut quorumscope_analysis::Lane); 2] = [|lane| lane.id = None, |lane| lane.name.insert(0, 'x')];
    for change in changes {
        let mut watched = import_text(&log);
        for lane in &mut watched.lanes {
            change(lane);
        }
        let analysis = reader_with_files(&[&log, &to_saved_json(&watched)]).finish();
        assert_eq!((analysis.lanes, analysis.leaders), (import_text(&log).lanes, import_text(&log).leaders));
        assert!(analysis.problems.last().is_some_and(|problem| problem.starts_with("Skipped file2")));
    }
    assert_eq!(
        reader_with_files(&[to_saved_json(&import_text(&load_sample(ETCD_TRACE))), log]).finish().formats.len(),
        2
    );
}

#[test]
fn truncated_gzip_log_reports_one_problem() {
    let compressed = gzip(load_sample("etcd-server-e1.log").as_bytes());
    let problems = reader_with_files(&[&compressed[..compressed.len() * 3 / 4]]).finish().problems;
    assert_eq!(problems, ["file1 is a truncated or corrupt gzip file; only its first part was read."]);
}
