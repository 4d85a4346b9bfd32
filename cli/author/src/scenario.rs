//! Reads the scenario that a command names: a file, or a built-in scenario.

use std::path::Path;
use std::process::ExitCode;

use quorumscope_cli_system::{FileType, os};
use quorumscope_figure::{catalogue, rich_text, scenarios};
use quorumscope_lab::scenario::Scenario;
use serde_json::json;

use crate::failure::Failure;
use crate::input::read_text;
use crate::report::{Format, Output};

/// Whether an argument is a path rather than a built-in name. An existing file takes precedence over a name.
pub fn is_file(argument: &Path) -> bool {
    argument.extension().is_some() || os::target_type(argument).is_some_and(|found| found != FileType::Directory)
}

/// Reads a scenario file, or the built-in scenario of that name.
pub fn read(argument: &Path) -> Result<Scenario, Failure> {
    let name = argument.display().to_string();
    // A slash belongs to a path, unless the name of a lesson precedes it.
    let could_be_name = name.split_once('/').is_none_or(|(stem, _)| catalogue::is_lesson(stem));
    let text = match catalogue::source_of(&name) {
        Ok(text) if !is_file(argument) => text,
        Err(unknown) if !is_file(argument) && os::target_type(argument).is_none() && could_be_name => {
            return Err(Failure::input(unknown.to_string()));
        }
        Ok(_) | Err(_) => read_text(argument)?,
    };
    Scenario::from_toml(&text).map_err(|error| Failure::input(error.in_file(&name)))
}

/// Prints the name of each built-in scenario. The text adds its title and the first sentence of its description.
pub fn print_names(format: Format) -> Result<ExitCode, Failure> {
    let names: Vec<&str> = catalogue::names().collect();
    let width = names.iter().map(|name| name.len()).max().unwrap_or_default();
    let mut lines = Vec::new();
    for (name, built_in) in names.iter().zip(scenarios::all()) {
        let scenario = Scenario::from_toml(built_in.toml).map_err(|error| Failure::input(error.in_file(name)))?;
        let about = rich_text::plain(&scenario.about).replace('\n', " ");
        let sentence = about.split_inclusive(". ").next().unwrap_or_default().trim_end();
        lines.push(format!("{name:width$}  {:8}  {}. {sentence}", scenario.protocol.name(), built_in.title));
    }
    format.print(Output::new(json!(names), lines.join("\n")))?;
    Ok(ExitCode::SUCCESS)
}
