//! Shows the verdict of each property and expectation.

use quorumscope_lab::check::property::EDGE_STATE;
use quorumscope_lab::state::Violation;
use quorumscope_view::View;
use yew::prelude::*;

use super::text;
use crate::shared::Shared;
use crate::source::{Capabilities, Expectation};

/// The props of the checks.
#[derive(PartialEq)]
pub struct ChecksProps {
    /// The view at the cursor.
    pub view: Shared<View>,
    /// The results of the scenario's expectations.
    pub expectations: Shared<Vec<Expectation>>,
    /// The verdict of each expectation at the cursor.
    pub verdicts: Vec<Option<bool>>,
    /// Whether the run is still being computed. No checks are shown then.
    pub computing: bool,
    /// The source's capabilities. A live cluster is not checked.
    pub capabilities: Capabilities,
}

/// The properties that are checked after every event, and the scenario's expectations.
pub fn checks(props: &ChecksProps) -> Html {
    if !props.capabilities.is_replayable {
        return html! { <section class="checks"><p class="quiet">{ text::LIVE_NOT_CHECKED }</p></section> };
    }
    if props.computing {
        return html! { <section class="checks" data-testid="checks"><h2>{ text::CHECKS }</h2><p class="quiet">{ text::COMPUTING }</p></section> };
    }
    let find_violation =
        |name: &str| props.view.violations.iter().find(|violation| is_same_property(&violation.property, name));
    // Without edge replicas, the edge state property cannot fail, so omit it.
    let has_edges = !props.view.members().edges.is_empty();
    let is_checked = |name: &str| has_edges || name != EDGE_STATE;
    let properties = props.view.checked_properties();

    // Show only the first violation of each property, which is the most informative.
    let mut other_violations: Vec<&Violation> = Vec::new();
    for violation in &props.view.violations {
        let is_listed = other_violations.iter().any(|listed| listed.property == violation.property);
        if !is_listed && !properties.iter().any(|name| is_same_property(&violation.property, name)) {
            other_violations.push(violation);
        }
    }

    let failed = properties.iter().filter_map(|name| Some((*name, find_violation(name)?)));
    let failed = failed.chain(other_violations.into_iter().map(|violation| (violation.property.as_str(), violation)));
    let passed: Vec<&str> =
        properties.iter().filter(|name| is_checked(name) && find_violation(name).is_none()).copied().collect();
    html! {
        <section class="checks" data-testid="checks">
            <h2>{ text::CHECKS }</h2>
            <ul>
                { for failed.map(|(name, violation)| html! {
                    <li class="bad"><i>{ "✕" }</i><b>{ name }</b><span>{ &violation.detail }</span></li>
                }) }
            </ul>
            if !passed.is_empty() {
                <details><summary>{ text::passed_heading(passed.len()) }</summary><p class="quiet">{ passed.join(", ") }</p></details>
            }
            if !props.expectations.is_empty() {
                <h2>{ text::EXPECTED }</h2>
                <ul>{ for props.expectations.iter().zip(&props.verdicts).map(|(expectation, verdict)| expectation_row(expectation, *verdict, &props.view)) }</ul>
            }
        </section>
    }
}

/// Renders an expectation with its `verdict` at the cursor.
fn expectation_row(expectation: &Expectation, verdict: Option<bool>, view: &View) -> Html {
    let is_undecided = expectation.held.is_none() && expectation.settled.is_some_and(|at| at <= view.at);
    let (class, symbol) = match verdict {
        Some(true) => ("ok", "✓"),
        Some(false) => ("bad", "✕"),
        None if is_undecided => ("waits", "?"),
        None => ("waits", "…"),
    };
    html! {
        <li {class}><i>{ symbol }</i><b>{ &expectation.text }</b>
            if verdict == Some(false) || is_undecided { <span>{ &expectation.detail }</span> }
            else if verdict.is_none() { <span>{ text::UNDECIDED }</span> }
        </li>
    }
}

/// Whether two spellings name one property: case, blanks and hyphens do not matter.
fn is_same_property(first: &str, second: &str) -> bool {
    let normalize = |text: &str| -> String {
        text.chars().filter(char::is_ascii_alphabetic).map(|letter| letter.to_ascii_lowercase()).collect()
    };
    let first = normalize(first);
    let second = normalize(second);
    first == second || first.ends_with(&second)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn property_names_match_across_spellings() {
        assert!(is_same_property("raft.leader-append-only", "Leader append-only"));
        assert!(is_same_property("election_safety", "Election safety"));
        assert!(!is_same_property("log matching", "Election safety"));
    }
}
