//! The `clock` health check.
//!
//! A single wrong clock is outvoted by the others, so it only causes a warning. The check is critical only if clock
//! disagreement prevents the node from reaching a quorum.

use super::{Check, Health};
use crate::net::peers::{ClockFinding, ClockReport};

/// Maximum number of findings listed in the check's detail message.
const MAX_LISTED: usize = 4;

pub(super) fn check(report: &ClockReport) -> Check {
    let texts: Vec<_> = report.findings.iter().take(MAX_LISTED).map(|(_, text)| text.as_str()).collect();
    match report.findings.first() {
        Some((ClockFinding::Opposed, _)) => Health::Critical.because(texts.join(". ")),
        Some((ClockFinding::Lead | ClockFinding::Skew(_), _)) => Health::Warning.because(texts.join(". ")),
        // The `connectivity` check reports this condition.
        None if report.survey.is_none() => Health::Healthy.because("the node has no clock readings from a majority"),
        None => Health::Healthy.because("the clocks agree"),
    }
}
