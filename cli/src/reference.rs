//! `quorumscope reference`: what the documentation site takes from the code, as one JSON object.
//!
//! The command is hidden, and only `docs/site/generated.js` reads its output.

use std::process::ExitCode;

use quorumscope_figure::glossary::{WORDS, plain};
use quorumscope_figure::lessons::Page;
use quorumscope_figure::read_time;
use quorumscope_figure::scenarios::{self, Built};
use quorumscope_lab::scenario::{ProtocolName, Run, Scenario};
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::report;

/// Prints the commands, the rules, the glossary, and the built-in scenarios with their lessons.
pub fn run(mut program: clap::Command) -> Result<ExitCode, Failure> {
    program.build();
    report::print_json(&json!({
        "repository": env!("CARGO_PKG_REPOSITORY"),
        "commands": commands(&mut program),
        "rules": ProtocolName::switchable().map(|rule| rule.name()).collect::<Vec<_>>(),
        "glossary": WORDS,
        "scenarios": scenarios::all().map(scenario).collect::<Result<Vec<_>, _>>()?,
    }))?;
    Ok(ExitCode::SUCCESS)
}

fn commands(command: &mut clap::Command) -> Vec<Value> {
    let help = command.render_long_help().to_string();
    let own = json!({ "name": command.get_bin_name().unwrap_or(command.get_name()), "help": help });
    let below = command.get_subcommands_mut().filter(|below| !below.is_hide_set() && below.get_name() != "help");
    [own].into_iter().chain(below.flat_map(commands)).collect()
}

fn read(built: &Built, toml: &str) -> Result<Scenario, Failure> {
    Scenario::from_toml(toml).map_err(|error| Failure::input(error.in_file(built.id)))
}

fn scenario(built: &Built) -> Result<Value, Failure> {
    let scenario = read(built, built.toml)?;
    Ok(json!({
        "id": built.id,
        "title": built.title,
        "about": plain(&scenario.about),
        "protocol": scenario.protocol.name(),
        "toml": built.toml,
        "lesson": built.lesson.iter().map(|page| answered(built, page)).collect::<Result<Vec<_>, _>>()?,
    }))
}

/// Runs a page of a lesson. The choice that comes true first is its answer.
fn answered(built: &Built, page: &Page) -> Result<Value, Failure> {
    let choices: String = page.choices.iter().map(|(_, comes)| format!("[[expect]]\n{comes}\n")).collect();
    let mut scenario = read(built, &format!("{}\n{}\n{choices}", built.toml, page.with))?;
    scenario.expect.drain(..scenario.expect.len() - page.choices.len());
    let mut run = Run::new(&scenario).map_err(|error| Failure::input(error.in_file(built.id)))?;
    run.set_recording(false);
    run.set_forgiving(true);
    let answer = loop {
        if let Some(choice) = run.expectations().iter().position(|result| result.held == Some(true)) {
            break choice;
        }
        if run.finished() {
            return Err(Failure::input(format!("{}: no choice answers \"{}\"", built.id, page.question)));
        }
        run.step();
    };
    Ok(json!({
        "text": page.text,
        "question": page.question,
        "choices": page.choices.iter().map(|(text, _)| *text).collect::<Vec<_>>(),
        "answer": answer,
        "asked_ms": read_time(page.when).map_or(0.0, report::millis),
        "answered_ms": run.expectations()[answer].settled.map(report::millis),
        "why": page.why,
        "source": page.source,
    }))
}
