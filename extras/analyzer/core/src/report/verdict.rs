//! The opening sentences of a report: the results of the checks, worst first.

use crate::import::{COUNTEREXAMPLE, has_no_log};
use crate::{Analysis, Check};

/// Summarizes the results of the checks in an analysis.
///
/// Empty for server logs unless a check fails or is undecided, because their summary is about leaders.
pub fn check_summary(analysis: &Analysis) -> Vec<String> {
    let checks_with_result = |holds| analysis.checks.iter().filter(move |check: &&Check| check.holds == holds);
    let (counterexamples, violations): (Vec<_>, Vec<_>) =
        checks_with_result(Some(false)).partition(|check| check.name == COUNTEREXAMPLE);
    let mut sentences = Vec::new();
    match (counterexamples.is_empty(), violations.is_empty()) {
        (true, _) => {}
        (false, false) => sentences.push("This is a counterexample.".to_owned()),
        (false, true) => sentences.push(
            "This is a counterexample: the model checker found a violation of a property that Quorumscope does not \
             check."
                .to_owned(),
        ),
    }

    sentences.extend(violations.iter().map(|check| format!("Violated: {}.", check.name)));
    if sentences.is_empty()
        && let Some(check) = checks_with_result(None).next()
    {
        sentences.push(format!("Undecided: {}. {}", check.name, check.text));
    }

    if sentences.is_empty() && has_no_log(analysis) {
        let passed_checks: Vec<&str> = checks_with_result(Some(true)).map(|check| check.name.as_str()).collect();
        sentences.push(match passed_checks[..] {
            [] => format!("No check applies to this input ({}).", analysis.formats.join(", ")),
            _ => format!("Holds: {}.", passed_checks.join(", ")),
        });
    }
    sentences
}
