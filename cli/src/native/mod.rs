//! The commands that set up, run and use native nodes.

mod admin;
mod cluster;
mod keys;
mod kv;
mod node;
mod preflight;
mod roles;
mod voters;

use std::process::ExitCode;

use crate::extras::{agent, shards};
use crate::failure::Failure;

/// These commands appear beside the others, at the top level.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    Node(node::Arguments),
    Config(keys::Arguments),
    Cluster(cluster::Arguments),
    Kv(kv::Arguments),
    Admin(admin::Arguments),
    Agent(agent::Arguments),
    Shards(shards::Arguments),
}

/// Runs one of the commands.
pub fn run(command: &Command) -> Result<ExitCode, Failure> {
    cluster::follow_supervisor();
    match command {
        Command::Node(arguments) => node::run(arguments),
        Command::Config(arguments) => keys::run(arguments),
        Command::Cluster(arguments) => cluster::run(arguments),
        Command::Kv(arguments) => kv::run(arguments),
        Command::Admin(arguments) => admin::run(arguments),
        Command::Agent(arguments) => agent::run(arguments),
        Command::Shards(arguments) => shards::run(arguments),
    }
}
