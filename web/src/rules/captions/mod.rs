//! Explains a counterexample in at most five captions.
//!
//! Every caption is derived from the records of the run. `rule` finds the moment at which the disabled rule would have
//! acted, and `values` finds the conflicting commits and the write that a client lost. The narrator adds the last
//! leader change and the last fault before the violation.

use quorumscope_core::internal::small_sort;
use quorumscope_core::record::Record;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{RecordId, Time, TimeDelta};
use quorumscope_lab::check::property;
use quorumscope_lab::scenario::{Run, Scenario};
use quorumscope_view::captions::{Conditions, Episode, Narrator, Topic};
use quorumscope_view::timeline::Timeline;
use quorumscope_view::{ProtocolExt as _, View, causes};
use serde::{Deserialize, Serialize};

use super::search::Counterexample;
use crate::rules;

pub mod playback;
mod rule;
#[cfg(test)]
mod tests;
pub mod text;
mod values;
pub mod view;

/// The maximum number of captions of one counterexample.
pub const MAX_CAPTIONS: usize = 5;
/// How long the run is followed after its violation. A client often notices the damage later than the checker.
const TIME_AFTER_VIOLATION: TimeDelta = TimeDelta::from_millis(1_000);
/// The run is recorded in slices of this length, so that `MAX_RECORDS` can end it early.
const SLICE: TimeDelta = TimeDelta::from_millis(500);
/// A run with more records gets only the caption of its violation. This bounds the memory.
const MAX_RECORDS: usize = 200_000;

/// One step in the explanation of a counterexample.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Caption {
    /// The time at which the text has become true.
    pub at: Time,
    /// The caption's role in the explanation.
    pub kind: CaptionKind,
    /// One or two sentences.
    pub text: String,
}

/// The role of a caption. Captions with the same time appear in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum CaptionKind {
    /// A commit, a leader change or a fault that leads to the violation.
    Context,
    /// The moment at which the disabled rule would have acted.
    Rule,
    /// The violation that the checker reports.
    Violation,
    /// The damage as a client sees it.
    Client,
}

impl Caption {
    /// The caption of the violation itself, which needs no records.
    #[must_use]
    pub fn of_violation(violation: &Counterexample) -> Self {
        let detail = rules::text::violation_detail(violation);
        let text = if detail.is_empty() { rules::text::violation_summary(violation) } else { detail };
        Self { at: violation.at, kind: CaptionKind::Violation, text }
    }
}

/// Runs `scenario` and explains its `violation`, which the rules `blamed` would have prevented.
///
/// Returns one to [`MAX_CAPTIONS`] captions in time order. One of them is the violation.
#[must_use]
pub fn explain(scenario: &Scenario, violation: &Counterexample, blamed: &[Rule]) -> Vec<Caption> {
    let mut captions = vec![Caption::of_violation(violation)];
    let Some(mut history) = History::record(scenario, violation.at + TIME_AFTER_VIOLATION) else { return captions };
    let [first_value, second_value, lost_write] = values::captions(&mut history);
    let rule = rule::caption(&mut history, scenario, blamed, violation.at);

    // If leaders rotate, the one that matters is the one under which the rule would have acted.
    let rotates = scenario.protocol.presentation().rotates_leaders;
    let leader_deadline = match &rule {
        Some(rule) if rotates => rule.at,
        Some(_) | None => violation.at,
    };
    let leader = last_episode(&mut history, leader_deadline, |episode| episode.new_leader.is_some());
    // A leader that goes on to commit the first value before the violation is only part of the setup.
    let leader = match (leader, &first_value) {
        (Some(leader), Some(first_value)) if (leader.at..violation.at).contains(&first_value.at) => None,
        (leader, _) => leader,
    };
    let fault = last_episode(&mut history, violation.at, |episode| episode.topic == Topic::Fault);

    if let Some(rule) = rule {
        captions.push(rule);
    }
    if let Some(client) = client_at_violation(&mut history, violation).or(lost_write) {
        captions.push(client);
    }
    for context in [first_value, leader, second_value, fault].into_iter().flatten() {
        if captions.len() < MAX_CAPTIONS && captions.iter().all(|caption| caption.at != context.at) {
            captions.push(context);
        }
    }
    small_sort::sort(&mut captions, |left, right| (left.at, left.kind) < (right.at, right.kind));
    captions
}

/// The records of a run, from its start. A position is an index into `records`.
struct History {
    records: Vec<Record>,
    /// The same records, for views and lookups.
    timeline: Timeline,
    narrator: Narrator,
}

impl History {
    /// Runs `scenario` up to `until`. Returns `None` if it cannot run or has too many records.
    fn record(scenario: &Scenario, until: Time) -> Option<Self> {
        let mut run = Run::new(&Scenario { until: until + SLICE, ..scenario.clone() }).ok()?;
        // The page runs scenarios in the same way.
        run.set_lenient(true);

        let mut records = Vec::new();
        let mut now = Time(0);
        while now < until {
            now = until.min(now + SLICE);
            run.run_until(now);
            records.extend(run.take_records());
            if records.len() > MAX_RECORDS {
                return None;
            }
        }

        let mut timeline = Timeline::new();
        let mut narrator = Narrator::default();
        timeline.push_observed(records.clone(), &mut |position, record, view| narrator.observe(position, record, view));
        if timeline.dropped() == 0 { Some(Self { records, timeline, narrator }) } else { None }
    }

    /// The number of records up to and including `time`.
    fn position_after(&self, time: Time) -> usize {
        self.records.partition_point(|record| record.at <= time)
    }

    /// The cluster's state just before the record at `position`.
    fn view_before(&mut self, position: usize) -> &View {
        self.timeline.view_at(position as u64)
    }

    fn record_by_id(&self, id: RecordId) -> Option<&Record> {
        self.records.get(self.timeline.find(id)? as usize)
    }

    /// The sentence that the inspector shows for `record`.
    fn describe(&self, record: &Record) -> String {
        causes::explain(record, self.timeline.protocol(), |id| self.record_by_id(id), self.timeline.names()).sentence
    }
}

/// For a property that is judged by responses: the response that violates it, or the request that has waited longest.
fn client_at_violation(history: &mut History, violation: &Counterexample) -> Option<Caption> {
    let names = history.timeline.names().clone();
    let view = history.view_before(history.position_after(violation.at));
    let mut operations = view
        .clients
        .iter()
        .flat_map(|(client, view)| view.operations.iter().map(move |operation| (*client, operation)));

    let text = match violation.property.as_str() {
        property::LINEARIZABILITY => operations.find_map(|(client, operation)| {
            let (_, _, result) = operation.completion.as_ref().filter(|(at, ..)| *at == violation.at)?;
            Some(text::impossible_response(client, &operation.operation, result, &names))
        }),
        property::LIVENESS => operations
            .filter(|(_, operation)| operation.completion.is_none())
            .min_by_key(|(_, operation)| operation.invoked_at)
            .map(|(client, operation)| text::still_waiting(client, &operation.operation, operation.invoked_at, &names)),
        _ => None,
    };
    Some(Caption { at: violation.at, kind: CaptionKind::Client, text: text? })
}

/// The narrator's last episode before `deadline` that `is_wanted`.
fn last_episode(history: &mut History, deadline: Time, is_wanted: fn(&Episode) -> bool) -> Option<Caption> {
    let position = history.records.partition_point(|record| record.at < deadline) as u64;
    let conditions = Conditions { has_rules_off: true, ..Conditions::default() };
    let episodes = history.narrator.episodes(position, usize::MAX, history.timeline.view_at(position), conditions);
    let episode = episodes.into_iter().rfind(is_wanted)?;
    Some(Caption { at: episode.at, kind: CaptionKind::Context, text: episode.text + "." })
}
