//! Report sections for stuck or failing members, and for the warnings that no rule interprets.

use super::render::Block;
use super::{MAX_DETAILS, omitted, quote};
use crate::time::count;
use crate::{Analysis, Cause, Impairment, Level, Warning};

/// Returns the summary's sentence about the worst impairment, or about the worst warning if nothing else is known.
pub(super) fn summary(analysis: &Analysis) -> Option<String> {
    let is_quiet = analysis.leaders.len() < 2;
    if let Some(first) = analysis.impairments.first() {
        let is_severe = matches!(first.cause, Cause::FatalError | Cause::DiskFull | Cause::QuotaReached);
        return (is_severe || analysis.leaders.len() < 3).then(|| first.explanation.clone());
    }
    let worst = analysis
        .warnings
        .iter()
        .find(|warning| analysis.leaderless.is_none() || !warning.example.contains("leader"))
        .filter(|worst| is_quiet && (analysis.leaders.is_empty() || worst.level >= Level::Error))?;
    let kind = match worst.level {
        Level::Error | Level::Fatal => "error",
        Level::Warning => "warning",
        Level::Info | Level::Unstated => "failure",
    };
    let other = if super::is_summary_only(analysis) { "" } else { "other " };
    let lines = count(worst.count as usize, "line");
    Some(format!("Most frequent {other}{kind} ({lines}): “{}”.", worst.example.trim_end_matches('.')))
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
