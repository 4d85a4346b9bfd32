//! `quorumscope reference`: prints the reference data for the documentation site as one JSON object.
//!
//! The command is hidden, and only `docs/site/generated.js` reads its output.

use std::process::ExitCode;

use quorumscope_core::rules::{Rule, RuleKind};
use quorumscope_figure::glossary::WORDS;
use quorumscope_figure::lessons::{self, Lesson};
use quorumscope_figure::rich_text::plain;
use quorumscope_figure::scenarios::{self, BuiltInScenario};
use quorumscope_lab::scenario::{ProtocolName, Scenario};
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::report;

/// Prints the commands, the rules, the glossary, and the built-in scenarios and lessons.
pub fn run(mut program: clap::Command) -> Result<ExitCode, Failure> {
    program.build();
    report::print_json(&json!({
        "repository": env!("CARGO_PKG_REPOSITORY"),
        "commands": describe_commands(&mut program),
        "rules": ProtocolName::switchable_rules().map(describe_rule).collect::<Vec<_>>(),
        "glossary": WORDS,
        "scenarios": scenarios::all().map(describe_scenario).collect::<Result<Vec<_>, _>>()?,
        "lessons": lessons::all().map(|built_in| describe_lesson(&built_in)).collect::<Vec<_>>(),
    }))?;
    Ok(ExitCode::SUCCESS)
}

fn describe_commands(command: &mut clap::Command) -> Vec<Value> {
    let help = command.render_long_help().to_string();
    let mut entries = vec![json!({ "name": command.get_bin_name().unwrap_or(command.get_name()), "help": help })];
    for subcommand in command.get_subcommands_mut() {
        if !subcommand.is_hide_set() && subcommand.get_name() != "help" {
            entries.extend(describe_commands(subcommand));
        }
    }
    entries
}

fn describe_rule(rule: Rule) -> Value {
    let kind = match rule.kind() {
        RuleKind::Safety => "safety",
        RuleKind::Liveness => "liveness",
    };
    let description = rule.description();
    json!({ "name": rule.name(), "kind": kind, "sentence": description.sentence, "citation": description.citation })
}

fn describe_scenario(built_in: &BuiltInScenario) -> Result<Value, Failure> {
    let scenario = Scenario::from_toml(built_in.toml).map_err(|error| Failure::input(error.in_file(built_in.id)))?;
    Ok(json!({
        "id": built_in.id,
        "title": built_in.title,
        "about": plain(&scenario.about),
        "protocol": scenario.protocol.name(),
        "toml": built_in.toml,
    }))
}

/// Serializes a lesson, including the answers computed from its runs.
fn describe_lesson(lesson: &Lesson) -> Value {
    let pages = lesson.file.pages.iter().zip(&lesson.slides).zip(lesson.check()).map(|((page, slide), checked)| {
        json!({
            "text": plain(&page.text.text),
            "question": plain(&page.question.text),
            "choices": page.choices.iter().map(|choice| plain(&choice.statement)).collect::<Vec<_>>(),
            "answer": checked.answer,
            "panels": slide.show.panels,
            "start_ms": report::millis(slide.start),
            "end_ms": report::millis(checked.end),
            "why": plain(&page.explanation.text),
            "source": plain(&page.source.text),
        })
    });
    json!({ "id": lesson.id(), "title": lesson.file.name, "about": lesson.file.about, "pages": pages.collect::<Vec<_>>() })
}
