//! Report sections for stuck or failing members, and for the warnings that no rule interprets.

use super::render::Block;
use super::{MAX_DETAILS, omitted, quote};
use crate::time::count;
use crate::{Analysis, Cause, Impairment, Level, Warning};

/// The maximum number of impairments, and of warnings, in the summary.
const MAX_SUMMARIZED: usize = 2;

/// Returns the summary's sentences about impairments.
pub(super) fn summary(analysis: &Analysis) -> Vec<String> {
    let is_urgent = |one: &&Impairment| {
        one.is_lasting || matches!(one.cause, Cause::FatalError | Cause::DiskFull | Cause::QuotaReached)
    };
    let (mut chosen, others): (Vec<_>, Vec<_>) = analysis.impairments.iter().partition(is_urgent);
    if analysis.leaders.len() < 3 {
        chosen.extend(others);
    }
    chosen.dedup_by(|one, other| one.next == other.next);
    let mut sentences: Vec<String> = chosen.iter().take(MAX_SUMMARIZED).map(|one| one.explanation.clone()).collect();
    if chosen.iter().skip(MAX_SUMMARIZED).any(|one| one.is_lasting) {
        sentences.push("The findings about members include at least one more lasting fault.".to_owned());
    }
    sentences
}

/// Returns a sentence that quotes the main warnings, if the summary has no finding.
pub(super) fn notable_lines(analysis: &Analysis) -> Option<String> {
    let has_finding = !analysis.impairments.is_empty()
        || analysis.leaderless.is_some()
        || analysis.leaders.iter().any(|led| led.until.is_some())
        || analysis.checks.iter().any(|check| check.holds == Some(false));
    if has_finding {
        return None;
    }
    let is_news = |warning: &&Warning| {
        let is_notable = !analysis.coverage.is_empty() || warning.level >= Level::Error;
        // A pasted excerpt often ends within a line.
        let is_fragment = !warning.example.contains(' ') || warning.example.starts_with('{');
        is_notable && !is_fragment && !warning.has_passed
    };
    let others = analysis.warnings.iter().filter(is_news).take(MAX_SUMMARIZED);
    let others: Vec<_> = others
        .map(|one| match one.count {
            0 | 1 => format!("“{}”", one.example),
            n => format!("“{}” and {}", one.example, count(n as usize - 1, "similar line")),
        })
        .collect();
    (!others.is_empty()).then(|| format!("Notable lines: {}.", others.join("; ")))
}

/// Returns the explanation of an impairment, with its cause if the lines do not state it.
pub fn impairment(impairment: &Impairment) -> String {
    if impairment.sides.is_empty() {
        return impairment.explanation.clone();
    }
    let doubt = if impairment.sure { "" } else { " (unconfirmed)" };
    format!("{} Cause: {}{doubt}.", impairment.explanation, impairment.cause.name())
}

/// Describes a group of warnings in one line: `3 × error: lease <*> has expired`.
pub fn warning(warning: &Warning) -> String {
    let text = if warning.count == 1 { &warning.example } else { &warning.template };
    format!("{} × {}: {text}", warning.count, warning.level.name())
}

pub(super) fn impairments(analysis: &Analysis) -> Vec<Block> {
    let mut out = Vec::new();
    let shown = &analysis.impairments[..analysis.impairments.len().min(MAX_DETAILS)];
    for alike in shown.chunk_by(|one, other| one.next == other.next) {
        for one in alike {
            out.push(Block::Paragraph(impairment(one)));
            out.extend(quote(analysis, &one.lines));
        }
        out.push(Block::Paragraph(format!("Next: {}", alike[0].next)));
    }
    out.extend(omitted(analysis.impairments.len() - shown.len(), "more finding"));
    out
}

pub(super) fn warnings(analysis: &Analysis) -> Vec<Block> {
    let mut out = Vec::new();
    for one in analysis.warnings.iter().take(MAX_DETAILS) {
        out.push(Block::Paragraph(warning(one)));
        out.extend(quote(analysis, &one.lines));
    }
    out.extend(omitted(analysis.warnings.len().saturating_sub(MAX_DETAILS), "more template"));
    out
}
