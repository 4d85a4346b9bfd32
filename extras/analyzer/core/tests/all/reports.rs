//! Tests the report's summary and the escaping of untrusted text.

use quorumscope_analysis::{Analysis, Axis, Check, Mark, MarkKind, report};

use crate::{analyze, fault_logs, hashicorp_logs};

#[test]
fn report_starts_with_summary_and_cites_evidence() {
    let analysis = analyze(&fault_logs("etcd-3.4-slow-disk"));
    for report in [report::text(&analysis), report::markdown(&analysis)] {
        assert!(
            report.starts_with("The leader changed once. The last leader was m2 in term 4. Cause: slow disk. There")
        );
        assert!(report.contains("A disk sync on m1 took 3.1 s"));
        assert!(report.lines().any(|line| line.contains("slow-disk/m1.log:") && line.contains("slow fdatasync")));
        assert!(report.contains("Next: Look at etcd"));
    }
}

#[test]
fn report_escapes_control_characters_and_markdown() {
    let mut analysis = analyze(&fault_logs("etcd-3.4-slow-disk"));
    analysis.lanes[0].name = "\u{1b}[2J<b>|[a](b)".to_owned();
    for line in &mut analysis.lines {
        line.text = "\u{9b}\n```\n# title".to_owned();
    }
    let text = report::text(&analysis);
    let markdown = report::markdown(&analysis);
    assert!(!format!("{text}{markdown}").contains(|c: char| c.is_control() && c != '\n'));
    assert!(
        markdown.contains(r"\[2J\<b\>\|\[a\](b)") && markdown.contains("````text\n") && !markdown.contains("\n# title")
    );
}

#[test]
fn report_without_leaders_shows_checks_and_steps() {
    let step = Mark { lane: None, at: 3, kind: MarkKind::Step, text: "Vote".into(), count: 1, lines: Vec::new() };
    let check = Check {
        name: "agreement".into(),
        holds: Some(false),
        text: "Two values.".into(),
        at: Some(3),
        lines: Vec::new(),
    };
    let text =
        report::text(&Analysis { axis: Axis::Step, marks: vec![step], checks: vec![check], ..Analysis::default() });
    assert!(text.starts_with("Violated: agreement.\n") && text.contains("failed at step 3. Two values."));
    assert!(text.contains("Vote") && !text.contains("Leaders"));
}

#[test]
fn leadership_without_election_has_unknown_duration() {
    let markdown = report::markdown(&analyze(&hashicorp_logs()[1..]));
    assert!(markdown.contains("| 2 | n1 | by 2026-12-18 23:28:50.196 | ? |"));
    assert!(markdown.contains("| 5 | n2 | 2026-12-18 23:29:21.937 | up to 11.4 s |"));
}
