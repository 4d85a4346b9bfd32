//! `quorumscope completions`: prints a script that completes commands and options in a shell.

use std::process::ExitCode;

use clap_complete::Shell;

use crate::failure::Failure;
use crate::report;

/// Print a completion script for a shell
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  source <(quorumscope completions bash)")]
pub struct Arguments {
    /// Shell to generate the script for
    shell: Shell,
}

/// Prints the script for the visible commands of `program`.
pub fn run(arguments: &Arguments, program: &clap::Command) -> Result<ExitCode, Failure> {
    // The generators would offer hidden commands too.
    let visible = program.get_subcommands().filter(|command| !command.is_hide_set());
    let mut program = clap::Command::new("quorumscope").version(env!("CARGO_PKG_VERSION")).subcommands(visible);
    let mut script = Vec::new();
    clap_complete::generate(arguments.shell, &mut program, "quorumscope", &mut script);
    report::print(&String::from_utf8_lossy(&script))?;
    Ok(ExitCode::SUCCESS)
}
