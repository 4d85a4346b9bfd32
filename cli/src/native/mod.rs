//! The commands that set up, run and use native nodes.

mod admin;
mod cluster;
mod keys;
mod kv;

use std::process::ExitCode;

use crate::failure::Failure;

/// These commands appear beside the others, at the top level.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    Keys(keys::Arguments),
    Cluster(cluster::Arguments),
    Kv(kv::Arguments),
    Admin(admin::Arguments),
}

/// Runs one of the commands.
pub fn run(command: &Command) -> Result<ExitCode, Failure> {
    cluster::follow_supervisor();
    match command {
        Command::Keys(arguments) => keys::run(arguments),
        Command::Cluster(arguments) => cluster::run(arguments),
        Command::Kv(arguments) => kv::run(arguments),
        Command::Admin(arguments) => admin::run(arguments),
    }
}
