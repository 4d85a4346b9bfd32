//! The opening sentences of a report: the results of the checks, worst first.

use crate::import::{COUNTEREXAMPLE, has_no_log};
use crate::{Analysis, Check};

/// Summarizes the results of the checks in an analysis.
///
/// Empty for server logs unless a check fails or is undecided, because their summary is about leaders.
pub fn verdict(analysis: &Analysis) -> Vec<String> {
    let with = |holds| analysis.checks.iter().filter(move |check: &&Check| check.holds == holds);
    let (models, own): (Vec<_>, Vec<_>) = with(Some(false)).partition(|check| check.name == COUNTEREXAMPLE);
    let mut sentences = Vec::new();
    match (models.is_empty(), own.is_empty()) {
        (true, _) => {}
        (false, false) => sentences.push("This is a counterexample.".to_owned()),
        (false, true) => sentences.push(
            "This is a counterexample: the model checker found a violation of a property that Quorumscope does not \
             check."
                .to_owned(),
        ),
    }
    sentences.extend(own.iter().map(|check| format!("Violated: {}.", check.name)));
    if sentences.is_empty() {
        sentences.extend(with(None).take(1).map(|check| format!("Undecided: {}. {}", check.name, check.text)));
    }
    if sentences.is_empty() && has_no_log(analysis) {
        let held: Vec<&str> = with(Some(true)).map(|check| check.name.as_str()).collect();
        sentences.push(match held[..] {
            [] => format!("No check applies to this input ({}).", analysis.formats.join(", ")),
            _ => format!("Holds: {}.", held.join(", ")),
        });
    }
    sentences
}
