//! Links from a scenario's text to moments of its run.
//!
//! The time of each step, and each time in the scenario's text, is clickable and moves the cursor there.

use quorumscope_core::types::Time;
use quorumscope_lab::scenario::{StepSummary, parse_duration};
use yew::prelude::*;

use crate::model::Action;
use crate::parts::emits;
use crate::parts::glossary::explained;
use crate::scene::motion::Micros;
use crate::words::lesson as words;

/// The steps of a scenario, if it has any.
pub fn steps(steps: &[StepSummary], on: &Callback<Action>) -> Html {
    if steps.is_empty() {
        return Html::default();
    }
    html! {
        <details class="steps"><summary data-testid="steps">{ words::steps(steps.len()) }</summary>
            <ol>{ for steps.iter().map(|step| html! { <li>{ step_time(step, on) }<span>{ &step.sentence }</span></li> }) }</ol>
        </details>
    }
}

/// Renders a text with clickable times and glossary tooltips.
pub fn with_moments(text: &str, on: &Callback<Action>) -> Html {
    let parts = pieces(text).into_iter().map(|(piece, time)| match time {
        Some(time) => moment(piece, time, on),
        None => explained(piece),
    });
    html! { <>{ for parts }</> }
}

fn moment(text: &str, time: Micros, on: &Callback<Action>) -> Html {
    let seek = emits(on, Action::Seek(time));
    html! { <button class="moment" data-testid="moment" title={words::GO_THERE} onclick={seek}>{ text.to_owned() }</button> }
}

/// Renders a step's time as a link. A step that still waits for its condition has no time.
fn step_time(step: &StepSummary, on: &Callback<Action>) -> Html {
    match step.at {
        Some(at) => moment(&time_text(at), Micros::from(at), on),
        None => html! { <span>{ words::THEN }</span> },
    }
}

fn time_text(time: Time) -> String {
    format!("{} s", (time.0 / 1_000) as f64 / 1_000.0)
}

/// Splits a text at its links. A time in brackets, such as `[1.7 s]`, links to that moment of the run.
fn pieces(text: &str) -> Vec<(&str, Option<Micros>)> {
    let mut pieces = Vec::new();
    let mut plain_start = 0;
    for (start, _) in text.match_indices('[') {
        let link = &text[start + 1..];
        if let Some((time, after)) = link.find(['[', ']']).map(|end| link.split_at(end))
            && after.starts_with(']')
            && let Ok(span) = parse_duration(&time.replace(' ', ""))
        {
            pieces.push((&text[plain_start..start], None));
            pieces.push((time, Some(Micros(span.0 as f64))));
            plain_start = start + time.len() + "[]".len();
        }
    }
    pieces.push((&text[plain_start..], None));
    pieces
}

#[cfg(test)]
mod tests {
    use quorumscope_lab::scenario::Scenario;

    use super::*;
    use crate::scenarios;

    #[test]
    fn only_bracketed_times_become_links() {
        let times =
            |text| pieces(text).into_iter().filter_map(|(piece, time)| Some((piece, time?))).collect::<Vec<_>>();
        assert_eq!(
            times("At [1.7 s] it heals, before [4 s] not."),
            [("1.7 s", Micros(1_700_000.0)), ("4 s", Micros(4_000_000.0))]
        );
        assert_eq!(times("It waits for 2 s at [n3]."), []);
        assert_eq!(times("The [[leader]] crashes at [2 s]."), [("2 s", Micros(2_000_000.0))]);
        assert_eq!(pieces("At [2 s].").iter().map(|(piece, _)| *piece).collect::<String>(), "At 2 s.");
    }

    #[test]
    fn steps_and_linked_times_precede_run_end() {
        for built_in in scenarios::all() {
            let scenario = Scenario::from_toml(built_in.toml).expect("it can be read");
            let until = Micros::from(scenario.until);
            let linked_times = core::iter::once(&*scenario.about)
                .chain(built_in.suggestions.iter().copied())
                .flat_map(pieces)
                .filter_map(|(_, time)| time);
            let steps = scenario.steps.iter().map(|step| Micros::from(step.at));
            for time in steps.chain(linked_times) {
                assert!(time < until, "{}: {time:?}, and it ends at {until:?}", built_in.title);
            }
        }
    }

    #[test]
    fn step_text_omits_toml_punctuation() {
        let scenario =
            "protocol = \"raft\"\nnodes = 3\n[[step]]\nat = \"1s\"\npropose = { set = { key = \"x\", value = \"1\" } }";
        let scenario = Scenario::from_toml(scenario).expect("it can be read");
        assert_eq!(scenario.step_summaries()[0].sentence, "Send “set x = 1”.");
        let conditional = "protocol = \"raft\"\nnodes = 3\n[[step]]\nwhen = \"a node leads\"\ncrash = \"leader\"";
        let scenario = Scenario::from_toml(conditional).expect("it can be read");
        assert_eq!(scenario.step_summaries()[0].sentence, "When one node leads: crash the leader.");
    }
}
