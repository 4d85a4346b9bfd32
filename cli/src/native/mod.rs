//! The commands that set up, run and use native nodes.

mod cluster;
mod keys;

use std::process::ExitCode;

use crate::failure::Failure;

/// These commands appear beside the others, at the top level.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    Keys(keys::Arguments),
    Cluster(cluster::Arguments),
}

/// Runs one of the commands.
pub fn run(command: &Command) -> Result<ExitCode, Failure> {
    cluster::follow_supervisor();
    match command {
        Command::Keys(arguments) => keys::run(arguments),
        Command::Cluster(arguments) => cluster::run(arguments),
    }
}
