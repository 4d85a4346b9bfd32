//! `quorumscope trace convert`: writes another system's file in another format.

use std::fs;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use quorumscope_analysis::import::{Target, convert};
use quorumscope_cli_common::failure::Failure;
use quorumscope_cli_common::report;

use super::input;

/// Convert another system's logs, trace, history or counterexample to a different format
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorumscope trace convert counterexample.json --format itf --out trace.itf.json")]
pub struct Arguments {
    /// Files or directories; - is standard input
    #[arg(value_name = "IN", required = true)]
    inputs: Vec<PathBuf>,
    /// The format to write
    #[arg(long, value_name = "FORMAT")]
    #[arg(value_parser = format_parser())]
    format: Target,
    /// The file to write [default: standard output]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

fn format_parser() -> impl TypedValueParser<Value = Target> {
    let names = Target::ALL.into_iter().map(|target| PossibleValue::new(target.name()));
    let old_name = PossibleValue::new("story").hide(true);
    PossibleValuesParser::new(names.chain([old_name])).try_map(|name| name.parse::<Target>())
}

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    let (reader, problems) = input::read(&arguments.inputs)?;
    if !problems.is_empty() {
        return Err(Failure::input(problems.join(" ")));
    }
    let converted = convert(reader, arguments.format).map_err(|error| Failure::input(error.to_string()))?;
    for note in &converted.notes {
        eprintln!("quorumscope: {note}");
    }
    match &arguments.out {
        Some(path) => fs::write(path, converted.text).map_err(|error| Failure::writing(path, &error))?,
        None => report::print(&converted.text)?,
    }
    Ok(ExitCode::SUCCESS)
}
