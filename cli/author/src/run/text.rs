//! The text that `run` prints: the failures, the main events, and what was checked.

use quorumscope_lab::scenario::UNDECIDED;
use quorumscope_lab::text::pluralize;
use quorumscope_view::run_summary::{self, SummaryEvent};

use super::Report;
use crate::report;

/// The maximum length of the text.
pub const MAX_LINES: usize = 15;

/// The maximum number of lines for failed expectations and violations.
const MAX_FINDINGS: usize = 5;

/// Up to this many expectations that held are listed even if they displace events.
const MIN_HELD_LINES: usize = 2;

/// The properties that the text mentions if they could not be checked.
#[derive(Clone, Copy)]
pub struct Mentions {
    pub progress: bool,
    pub linearizability: bool,
}

/// Formats the report. `footer` has up to two lines, which say how to repeat the run.
pub fn render(report: &Report, events: &[SummaryEvent], mentions: Mentions, footer: Vec<String>) -> String {
    let mut lines = vec![format_title(report)];
    lines.extend(finding_lines(report));
    let mut closing_lines = outcome_lines(report, mentions);
    closing_lines.extend(footer);

    let available_lines = MAX_LINES.saturating_sub(lines.len() + closing_lines.len());
    let held = held_expectation_lines(report, available_lines.saturating_sub(events.len()).max(MIN_HELD_LINES));
    lines.extend(timeline_lines(events, available_lines.saturating_sub(held.len())));
    lines.extend(held);
    lines.extend(closing_lines);
    // Names and values come from the scenario, and may contain line breaks.
    lines.iter().map(|line| line.replace(char::is_control, " ") + "\n").collect()
}

fn format_title(report: &Report) -> String {
    let nodes = report::format_cluster_size(report.nodes - report.spares, report.spares);
    let profile = report.profile.map(|profile| format!(", profile {profile}")).unwrap_or_default();
    let title = format!("{}: {}, {nodes}{profile}, seed {}", report.name, report.protocol, report.seed);
    if report.left_out.is_empty() {
        return title;
    }
    format!("{title} (without {} of the original)", report.left_out.join(" and "))
}

/// Lists the failures. A failed step and the first violation come first, because they may cause the others.
fn finding_lines(report: &Report) -> Vec<String> {
    let mark = if report.failed { "FAILED" } else { "found " };
    let violations = report::first_of_each_property(&report.violations).into_iter().chain(&report.progress_violations);
    let mut violations = violations.map(|violation| format!("{mark}  {}", violation.to_sentence()));
    let mut lines: Vec<String> = violations.next().into_iter().collect();

    let mut unmet: Vec<_> = report.expectations.iter().filter(|expectation| !expectation.held).collect();
    unmet.sort_by_key(|expectation| expectation.detail == super::NOT_EVALUATED);
    for expectation in &unmet {
        let mark = if expectation.undecided { "undecided" } else { "FAILED" };
        let detail = if expectation.detail.is_empty() { String::new() } else { format!(" ({})", expectation.detail) };
        lines.push(format!("{mark}  {}{detail}", expectation.text));
    }
    if report.undecided && !unmet.iter().any(|expectation| expectation.undecided) {
        lines.push(format!("undecided  linearizability ({UNDECIDED})"));
    }

    lines.extend(violations);
    if lines.len() > MAX_FINDINGS {
        let omitted = lines.split_off(MAX_FINDINGS - 1).len();
        lines.push(format!("        and {omitted} more (--json lists them)"));
    }
    lines
}

fn timeline_lines(events: &[SummaryEvent], max_lines: usize) -> Vec<String> {
    let count = if events.len() > max_lines { max_lines.saturating_sub(1) } else { events.len() };
    let line = |event: &SummaryEvent| format!("{:>7} ms  {}", event.at.0 / 1_000, event.text);
    let mut lines: Vec<String> = run_summary::select(events, count).into_iter().map(line).collect();
    if count < events.len() {
        lines.push(format!("{:12}({} more not shown; --trace records everything)", "", events.len() - count));
    }
    lines
}

fn held_expectation_lines(report: &Report, max_lines: usize) -> Vec<String> {
    let held: Vec<_> = report.expectations.iter().filter(|expectation| expectation.held).collect();
    if held.len() > max_lines {
        return vec![format!(
            "held    {} of {} expectations (--json lists them)",
            held.len(),
            report.expectations.len()
        )];
    }
    held.iter().map(|expectation| format!("held    {}", expectation.sentence)).collect()
}

fn outcome_lines(report: &Report, mentions: Mentions) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(reason) = &report.stall_reason {
        lines.push(format!("stalled at the end: {reason}"));
    }
    let mut parts =
        vec![format!("{} in {} ms of virtual time", pluralize(report.committed, "commit"), report.virtual_ms)];
    if report.violations.is_empty() {
        let checked = if report.linearizability_unchecked.is_some() { "safety" } else { "safety and linearizability" };
        parts.push(format!("{checked} held"));
    }
    if mentions.linearizability
        && let Some(reason) = report.linearizability_unchecked
    {
        parts.push(format!("linearizability not checked: {reason}"));
    }
    if mentions.progress
        && let Some(reason) = &report.progress_unchecked
    {
        parts.push(format!("progress not checked: {reason}"));
    }
    lines.push(parts.join("; "));
    lines
}
