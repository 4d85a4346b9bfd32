//! Which moments of a run does its text name?
//!
//! What a scenario does by itself, with the time of each step, and the times in
//! its words: a click goes there.

use quorumscope_core::types::Time;
use quorumscope_lab::scenario::Step;
use yew::prelude::*;

use crate::document::Document;
use crate::model::Action;
use crate::parts::glossary::explained;
use crate::scene::motion::Micros;
use crate::words::lesson as words;

/// The steps of a scenario; nothing where it has none.
pub fn steps(scenario: &Document, on: &Callback<Action>) -> Html {
    let steps = scenario.steps();
    if steps.is_empty() {
        return Html::default();
    }
    html! {
        <details class="steps"><summary data-testid="steps">{ words::steps(steps.len()) }</summary>
            <ol>{ for steps.iter().map(|step| html! { <li>{ when(step, on) }<span>{ told(step) }</span></li> }) }</ol>
        </details>
    }
}

/// A text in which every time of the run can be clicked, and whose words explain themselves.
pub fn with_moments(text: &str, on: &Callback<Action>) -> Html {
    html! { <>{ for pieces(text).into_iter().map(|(piece, time)| match time {
        Some(time) => moment(piece, time, on),
        None => explained(piece),
    }) }</> }
}

fn moment(text: &str, time: Micros, on: &Callback<Action>) -> Html {
    let on = on.clone();
    let go = Callback::from(move |_: MouseEvent| on.emit(Action::Seek(time)));
    html! { <button class="moment" data-testid="moment" title={words::GO_THERE} onclick={go}>{ text.to_owned() }</button> }
}

/// A step that waits for something has no time of its own.
fn when(step: &Step, on: &Callback<Action>) -> Html {
    match step.wait {
        None => moment(&time_text(step.at), step.at.0 as f64, on),
        Some(_) => html! { <span>{ words::THEN }</span> },
    }
}

fn time_text(time: Time) -> String {
    format!("{} s", time.0 as f64 / 1_000_000.0)
}

/// What a step waits for and does, in the words of scenario files without their signs.
fn told(step: &Step) -> String {
    let text = step.text();
    let told = match (&step.wait, text.split_once(": ")) {
        (None, Some((_, action))) => action,
        (Some(_), _) | (None, None) => text.as_str(),
    };
    told.replace(['"', '{', '}', '='], "").split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The parts of a text, those that are a time of the run with it: `at 1.7 s`, but not `for 2 s`.
fn pieces(text: &str) -> Vec<(&str, Option<Micros>)> {
    /// What stands before a time of the run; before a span stand other words.
    const BEFORE: [&str; 4] = ["at ", "after ", "before ", "until "];
    let mut pieces = Vec::new();
    let mut rest = text;
    let mut looked = 0;
    while let Some(end) = rest[looked..].find(" s").map(|place| looked + place) {
        let number = rest[..end].trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.').len();
        let is_word = rest[end + 2..].starts_with(|letter: char| letter.is_alphanumeric());
        let before = rest[..number].to_lowercase();
        match rest[number..end].parse::<f64>() {
            Ok(seconds) if !is_word && BEFORE.iter().any(|word| before.ends_with(word)) => {
                pieces.extend([(&rest[..number], None), (&rest[number..end + 2], Some(seconds * 1_000_000.0))]);
                rest = &rest[end + 2..];
                looked = 0;
            }
            Ok(_) | Err(_) => looked = end + 2,
        }
    }
    pieces.push((rest, None));
    pieces
}

#[cfg(test)]
mod tests {
    use quorumscope_lab::scenario::Scenario;

    use super::*;
    use crate::scenarios;

    #[test]
    fn a_time_of_the_run_is_told_from_a_span_and_from_a_word() {
        let times =
            |text| pieces(text).into_iter().filter_map(|(piece, time)| Some((piece, time?))).collect::<Vec<_>>();
        assert_eq!(times("At 1.7 s it heals, before 4 s not."), [("1.7 s", 1_700_000.0), ("4 s", 4_000_000.0)]);
        assert_eq!(times("It waits for 2 s at 3 seconds at most."), []);
        assert_eq!(pieces("At 2 s.").iter().map(|(piece, _)| *piece).collect::<String>(), "At 2 s.");
    }

    #[test]
    fn steps_and_the_times_in_the_words_lie_within_the_run() {
        for built in scenarios::all() {
            let scenario = Scenario::from_toml(built.toml).expect("it can be read");
            let until = scenario.until.0 as f64;
            let named = core::iter::once(&*scenario.about)
                .chain(built.tries.iter().copied())
                .flat_map(pieces)
                .filter_map(|(_, time)| time);
            let steps = scenario.steps.iter().map(|step| step.at.0 as f64);
            for time in steps.chain(named) {
                assert!(time < until, "{}: {time} µs, and it ends at {until} µs", built.title);
            }
        }
    }

    #[test]
    fn a_step_is_told_without_the_signs_of_a_file() {
        let scenario =
            "protocol = \"raft\"\nnodes = 3\n[[step]]\nat = \"1s\"\npropose = { set = { key = \"x\", value = \"1\" } }";
        let scenario = Scenario::from_toml(scenario).expect("it can be read");
        assert_eq!(told(&scenario.steps[0]), "propose set key x, value 1");
        let waits = "protocol = \"raft\"\nnodes = 3\n[[step]]\nwhen = \"a node leads\"\ncrash = \"leader\"";
        let scenario = Scenario::from_toml(waits).expect("it can be read");
        assert_eq!(told(&scenario.steps[0]), "when one node leads: crash leader");
    }
}
