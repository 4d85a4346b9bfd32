//! The `clock` health check.
//!
//! A single wrong clock is outvoted by the others, so it only causes a warning. The check is critical only if clock
//! disagreement prevents the node from reaching a quorum.

use super::{Check, Health};
use crate::net::peers::{ClockFinding, ClockReport};

/// Maximum number of findings listed in the check's detail message.
const MAX_LISTED_FINDINGS: usize = 4;

pub(super) fn check(report: &ClockReport) -> Check {
    let descriptions: Vec<_> =
        report.findings.iter().take(MAX_LISTED_FINDINGS).map(|(_, description)| description.as_str()).collect();
    match report.findings.first() {
        Some((ClockFinding::Opposed, _)) => Health::Critical.with_detail(descriptions.join(". ")),
        Some((ClockFinding::Lead | ClockFinding::Skew(_), _)) => Health::Warning.with_detail(descriptions.join(". ")),
        // The `connectivity` check reports this condition.
        None if report.survey.is_none() => {
            Health::Healthy.with_detail("the node has no clock readings from a majority")
        }
        None => Health::Healthy.with_detail("the clocks agree"),
    }
}
