//! Report sections for stuck or failing members, and for the warnings that no rule interprets.

use quorumscope_lab::text::pluralize;

use super::render::Block;
use super::{MAX_DETAILS, omission_note, quote_lines};
use crate::{Analysis, Cause, Impairment, Level, Warning};

/// The maximum number of impairments, and of warnings, in the summary.
const MAX_SUMMARIZED: usize = 2;

/// Returns the summary's sentences about impairments.
pub(super) fn summarize_impairments(analysis: &Analysis) -> Vec<String> {
    let is_urgent = |impairment: &&Impairment| {
        impairment.is_lasting || matches!(impairment.cause, Cause::FatalError | Cause::DiskFull | Cause::QuotaReached)
    };
    let (mut chosen, less_urgent): (Vec<_>, Vec<_>) = analysis.impairments.iter().partition(is_urgent);
    if analysis.leaders.len() <= 2 {
        chosen.extend(less_urgent);
    }
    chosen.dedup_by(|left, right| left.advice == right.advice);
    let mut sentences: Vec<String> =
        chosen.iter().take(MAX_SUMMARIZED).map(|impairment| impairment.explanation.clone()).collect();
    if chosen.iter().skip(MAX_SUMMARIZED).any(|impairment| impairment.is_lasting) {
        sentences.push("The findings about members include at least one more lasting fault.".to_owned());
    }
    sentences
}

/// Returns a sentence that quotes the main warnings, if the summary has no finding.
pub(super) fn summarize_warnings(analysis: &Analysis) -> Option<String> {
    let has_finding = !analysis.impairments.is_empty()
        || analysis.leaderless.is_some()
        || analysis.leaders.iter().any(|leadership| leadership.until.is_some())
        || analysis.checks.iter().any(|check| check.holds == Some(false));
    if has_finding {
        return None;
    }

    let is_worth_quoting = |warning: &&Warning| {
        let is_notable = !analysis.coverage.is_empty() || warning.level >= Level::Error;
        // A pasted excerpt often ends within a line.
        let is_fragment = !warning.example.contains(' ') || warning.example.starts_with('{');
        is_notable && !is_fragment && !warning.has_passed
    };
    let mut quotations = Vec::new();
    for warning in analysis.warnings.iter().filter(is_worth_quoting).take(MAX_SUMMARIZED) {
        let mut quotation = format!("“{}”", warning.example);
        if warning.count > 1 {
            quotation += &format!(" and {}", pluralize(warning.count as usize - 1, "similar line"));
        }
        quotations.push(quotation);
    }

    if quotations.is_empty() {
        return None;
    }
    Some(format!("Notable lines: {}.", quotations.join("; ")))
}

/// Returns the explanation of an impairment, with its cause if the lines do not state it.
pub fn describe_impairment(impairment: &Impairment) -> String {
    if impairment.sides.is_empty() {
        return impairment.explanation.clone();
    }
    let doubt = if impairment.is_confirmed { "" } else { " (unconfirmed)" };
    format!("{} Cause: {}{doubt}.", impairment.explanation, impairment.cause.name())
}

/// Describes a group of warnings in one line: `3 × error: lease <*> has expired`.
pub fn describe_warning(warning: &Warning) -> String {
    let text = if warning.count == 1 { &warning.example } else { &warning.template };
    format!("{} × {}: {text}", warning.count, warning.level.name())
}

pub(super) fn impairments_section(analysis: &Analysis) -> Vec<Block> {
    let mut blocks = Vec::new();
    let shown = &analysis.impairments[..analysis.impairments.len().min(MAX_DETAILS)];
    for same_advice in shown.chunk_by(|left, right| left.advice == right.advice) {
        for finding in same_advice {
            blocks.push(Block::Paragraph(describe_impairment(finding)));
            blocks.extend(quote_lines(analysis, &finding.lines));
        }
        blocks.push(Block::Paragraph(format!("Next: {}", same_advice[0].advice)));
    }
    blocks.extend(omission_note(analysis.impairments.len() - shown.len(), "more finding"));
    blocks
}

pub(super) fn warnings_section(analysis: &Analysis) -> Vec<Block> {
    let mut blocks = Vec::new();
    for group in analysis.warnings.iter().take(MAX_DETAILS) {
        blocks.push(Block::Paragraph(describe_warning(group)));
        blocks.extend(quote_lines(analysis, &group.lines));
    }
    blocks.extend(omission_note(analysis.warnings.len().saturating_sub(MAX_DETAILS), "more template"));
    blocks
}
