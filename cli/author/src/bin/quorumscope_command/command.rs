//! The command line of the npm package. `wasm/package/cli.js` calls it.

use std::panic;
use std::path::Path;
use std::process::ExitCode;

use clap::{CommandFactory as _, Parser, Subcommand};
use quorumscope_author::{HELP_FOOTER, challenge, embed, figure, lesson, run};
use quorumscope_cli_common::failure::Failure;
use quorumscope_cli_system::{self as system, number, os, usage};
use wasm_bindgen::prelude::*;

const OTHER_COMMANDS: &str = "The other commands, such as `serve` and `explore`, need the executable.";

/// Prepare and check figures, lessons and challenges about consensus protocols
#[derive(Debug, Parser)]
#[command(name = "quorumscope", version, after_help = format!("{OTHER_COMMANDS}\n{HELP_FOOTER}"))]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Embed(embed::Arguments),
    Figure(figure::Arguments),
    Run(run::Arguments),
    Lesson(lesson::Arguments),
    Challenge(challenge::Arguments),
}

/// Runs the command in the arguments of this process, and returns its exit code. `package_dir` has the element's files.
#[wasm_bindgen]
pub fn execute(package_dir: &str) -> u8 {
    panic::set_hook(Box::new(|info| os::print_error(&format!("quorumscope: {info}"))));
    let code = dispatch(Path::new(package_dir)).unwrap_or_else(|failure| failure.report());
    // An `ExitCode` can only be compared.
    (0..=u8::MAX).find(|number| ExitCode::from(*number) == code).unwrap_or(1)
}

fn dispatch(package_dir: &Path) -> Result<ExitCode, Failure> {
    let program = number::with_negative_numbers(Arguments::command());
    if let Some(name) = os::arguments().get(1).and_then(|name| name.to_str())
        && !name.starts_with('-')
        && name != "help"
        && program.find_subcommand(name).is_none()
    {
        return Err(Failure::input(format!(
            "the npm package has no command '{name}'; choose embed, figure, run, lesson or challenge, or install the \
             executable"
        )));
    }
    let arguments: Arguments = match usage::parse(program) {
        Ok(arguments) => arguments,
        Err(code) => return Ok(code),
    };
    match &arguments.command {
        Command::Embed(arguments) => {
            let read = |name: &str| system::read(&package_dir.join(name)).ok();
            embed::run(arguments, &embed::Assets { read: &read, remedy: "install the package again" })
        }
        Command::Figure(arguments) => figure::run(arguments),
        Command::Run(arguments) => run::run(arguments),
        Command::Lesson(arguments) => lesson::run(arguments),
        Command::Challenge(arguments) => challenge::run(arguments),
    }
}
