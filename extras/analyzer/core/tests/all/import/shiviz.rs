//! Tests the import and export of ShiViz logs.

use quorumscope_analysis::import::Target;
use quorumscope_lab::scenario::{ProtocolName, Run, Scenario};
use quorumscope_lab::trace;

use super::{
    ETCD_TRACE, arrow_endpoints, convert_text, failing_checks, import_text, lane_names, line_numbers, load_sample,
    reader_with_files,
};

const GOVECTOR_SAMPLE: &str = "govector-shiviz.log";
const SAMPLE_ARROWS: [(&str, &str); 4] = [("n1", "n2"), ("n2", "n1"), ("n1", "n3"), ("n3", "n1")];

#[test]
fn govector_sample_parses_with_lf_and_crlf() {
    for text in [load_sample(GOVECTOR_SAMPLE), load_sample(GOVECTOR_SAMPLE).replace('\n', "\r\n")] {
        let analysis = import_text(&text);
        assert_eq!(
            (analysis.marks.len(), arrow_endpoints(&analysis), failing_checks(&analysis)),
            (13, SAMPLE_ARROWS.to_vec(), vec![])
        );
        assert_eq!(analysis.marks[12].text, "INFO leader of term 1");
        assert_eq!(line_numbers(&analysis, &analysis.arrows[0].lines), [8, 20]);
    }
}

#[test]
fn per_host_files_need_no_regex() {
    let text = load_sample(GOVECTOR_SAMPLE);
    let lines: Vec<_> = text.lines().skip(3).collect();
    assert_eq!(
        arrow_endpoints(
            &reader_with_files(&[&lines[..14], &lines[14..20], &lines[20..]].map(|part| part.join("\n"))).finish()
        ),
        SAMPLE_ARROWS
    );
    assert_eq!(arrow_endpoints(&import_text("sends\na {\"a\":1}\nreceives\nb {\"a\":1, \"b\":1}\n")), [("a", "b")]);
}

#[test]
fn custom_regex_and_delimiter_are_used() {
    let analysis = import_text(
        "\\[(?<id>\\d{1,2})\\] (?<host>\\w+)\\/(?<clock>{[^}]*}) (?<event>.*)\n=== (?<trace>.*) ===\n=== one ===\n\
         [1] a/{\"a\":1} sends\n[22] b/{\"a\":1,\"b\":1} receives\n=== two ===\n[1] c/{\"c\":1} alone\n",
    );
    assert_eq!((lane_names(&analysis), arrow_endpoints(&analysis)), (vec!["a", "b"], vec![("a", "b")]));
    assert_eq!(analysis.problems, ["file1 contains 2 executions, and only the first is shown; split the file."]);
    assert!(import_text("(?=x)(?<host>.)(?<clock>.)\n\n").problems[0].starts_with("The regular expression in file1"));
}

#[test]
fn inconsistent_vector_clocks_are_reported() {
    for (old, new, line) in [
        (r#"{"n1":7,"#, r#"{"n1":8,"#, 16),
        (r#"{"n1":2}"#, r#"{"n1":2, "n2":3}"#, 8),
        (r#"{"n1":5, "n2":3, "n3":2}"#, r#"{"n1":5, "n2":2, "n3":2}"#, 26),
    ] {
        let analysis = import_text(&load_sample(GOVECTOR_SAMPLE).replace(old, new));
        assert_eq!(
            (analysis.marks.len(), line_numbers(&analysis, &analysis.checks[0].lines)),
            (13, vec![line]),
            "{new}"
        );
    }
}

#[test]
fn exported_log_has_header_and_consistent_clocks() {
    let export = |text: &str| convert_text(text, Target::ShiViz).expect("the analysis has arrows").text;
    let log = export(&load_sample(GOVECTOR_SAMPLE));
    assert!(log.starts_with("(?<host>\\S*) (?<clock>{.*})\\n(?<event>.*)\n\nn1 {\"n1\":1}\n"));
    assert_eq!((import_text(&log).marks.len(), arrow_endpoints(&import_text(&log))), (13, SAMPLE_ARROWS.to_vec()));
    let analysis = import_text(&export(&load_sample(ETCD_TRACE)));
    assert_eq!((lane_names(&analysis), failing_checks(&analysis)), (vec!["1", "2", "3", "4"], vec![]));
    assert!(analysis.arrows.len() > 100);
}

#[test]
fn native_trace_converts_but_does_not_open() {
    let mut run = Run::new(&Scenario::new(ProtocolName::Raft, 3, 1)).expect("valid scenario");
    run.set_recording(true);
    run.run_until(quorumscope_core::types::Time(500_000));
    let trace = trace::write(trace::Header::recording("raft", "a run"), &run.take_records());
    let analysis = import_text(&convert_text(&trace, Target::ShiViz).expect("the input converts").text);
    assert_eq!((lane_names(&analysis), failing_checks(&analysis)), (vec!["n1", "n2", "n3"], vec![]));
    assert!(analysis.arrows.iter().any(|arrow| arrow.text.contains("send AppendEntries to")));
    assert_eq!(import_text(&trace).problems, ["file1 is a Quorumscope trace; use `quorumscope trace show`."]);
}

#[test]
fn own_trace_of_other_version_or_truncated_is_rejected() {
    let error = |trace: String| convert_text(&trace, Target::ShiViz).expect_err("the input is rejected").to_string();
    let version = trace::VERSION;
    let old = error(format!("{{\"quorumscope_trace\":{}}}\n", version - 1));
    assert!(old.contains(&format!("this program reads version {version}")), "{old}");
    let truncated = error(format!("{{\"quorumscope_trace\":{version},\"records\":7}}\n"));
    assert!(truncated.ends_with(&trace::Problem::CountMismatch { declared: 7, actual: 0 }.to_string()), "{truncated}");
}

#[test]
fn truncated_log_is_not_a_violation() {
    let analysis = import_text(&load_sample(GOVECTOR_SAMPLE).lines().take(21).collect::<Vec<_>>().join("\n"));
    assert_eq!(failing_checks(&analysis), [""; 0]);
    assert_eq!(analysis.problems, ["Event 3 of n2 is missing; a file may be truncated or missing."]);
}
