//! When is a run calm, and how soon must it go on then?
//!
//! Calm begins once the last step that disturbs is over. How progress is judged
//! is in `check::liveness`.

use quorumscope_core::types::{Span, Time};

use crate::check::liveness::{Calm, ELECTION_TIMEOUTS, byzantine_bound};
use crate::scenario::document::{Action, NodeVerb, Scenario, Step, Which};
use crate::sim::TRUE_RATE_PPM;

/// The bound for a cluster whose nodes may lie.
fn byzantine_within(scenario: &Scenario, view_timer: Span) -> Span {
    let nodes = u32::try_from(scenario.voters.len()).unwrap_or(u32::MAX);
    let retry = scenario.clients.iter().map(|client| client.timeout).max().unwrap_or_default();
    let latencies = scenario.network.between.iter().map(|pair| pair.latency.1).chain([scenario.network.latency.1]);
    byzantine_bound(nodes, view_timer, retry, latencies.max().unwrap_or_default())
}

/// The calm after the last step that disturbs, with the longest election timeout of any node on the slowest clock. Of a
/// step that waits only the earliest time is known here.
pub(super) fn calm(scenario: &Scenario) -> Calm {
    let disturbed = |step: &Step| step.action.as_ref().and_then(|action| disturbs(action, step.at));
    let begins = scenario.steps.iter().filter_map(disturbed).max().unwrap_or_default();
    let rates = scenario.steps.iter().filter_map(|step| match &step.action {
        Some(Action::Drift { rate_ppm, .. }) => Some((*rate_ppm).max(1)),
        _ => None,
    });
    let slowest = rates.chain(scenario.own.iter().map(|own| own.rate_ppm.max(1))).fold(TRUE_RATE_PPM, u32::min);
    let slowed = |span: Span| Span(span.0.saturating_mul(u64::from(TRUE_RATE_PPM)) / u64::from(slowest));
    let settings = scenario.settings.of(scenario.protocol);
    let own = scenario.own.iter().filter_map(|own| own.settings.as_ref());
    let timeouts = own.map(|settings| settings.of(scenario.protocol).longest_timeout());
    let longest = slowed(timeouts.fold(settings.longest_timeout(), Span::max));
    let (usual, hand_over) = if scenario.protocol.signs() {
        (byzantine_within(scenario, longest), None)
    } else {
        (Span(longest.0.saturating_mul(ELECTION_TIMEOUTS)), Some(longest))
    };
    Calm { begins, within: settings.liveness_bound(usual), hand_over }
}

/// When the disturbance is over that an action begins `at` this time, if it disturbs.
pub(super) fn disturbs(action: &Action, at: Time) -> Option<Time> {
    match action {
        Action::Propose { .. }
        | Action::Members { .. }
        | Action::Read { .. }
        | Action::Nodes(NodeVerb::Timeout, _)
        | Action::Expect(_) => None,
        Action::Messages(_, Which::Pattern(pattern)) => Some(at + pattern.lasting.unwrap_or_default()),
        Action::Partition(_)
        | Action::Heal
        | Action::Nodes(..)
        | Action::Bridge(_)
        | Action::Cut(_)
        | Action::Mend(_)
        | Action::Messages(_, Which::Id(_))
        | Action::Subscribe { .. }
        | Action::Skew { .. }
        | Action::Drift { .. }
        | Action::Disk { .. }
        | Action::Loss(_)
        | Action::Duplication(_)
        | Action::Latency(_)
        | Action::Transfer { .. }
        | Action::Byzantine { .. } => Some(at),
    }
}
