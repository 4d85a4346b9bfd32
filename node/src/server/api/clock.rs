//! The health check `clock`.
//!
//! A wrong clock is outvoted, so it is a warning. The check is critical only if the clocks keep the node from a quorum.

use super::health::{Check, Health};
use crate::net::peers::{ClockReport, Finding};

/// One detail names at most this many findings.
const NAMED: usize = 4;

pub(super) fn check(report: &ClockReport) -> Check {
    let texts: Vec<_> = report.findings.iter().take(NAMED).map(|(_, text)| text.as_str()).collect();
    match report.findings.first() {
        Some((Finding::Opposed, _)) => Health::Critical.because(texts.join(". ")),
        Some((Finding::Lead | Finding::Skew(_), _)) => Health::Warning.because(texts.join(". ")),
        // The check `connectivity` reports that.
        None if report.survey.is_none() => Health::Healthy.because("the node hears no majority's clocks"),
        None => Health::Healthy.because("the clocks agree"),
    }
}
