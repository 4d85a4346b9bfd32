//! The `quorumscope` binary, which contains all native commands.
//!
//! Exit codes: 0, success; 1, an expectation or a property failed; 2, invalid input; 3, environment error; 4,
//! *undecided* (nothing failed, but a check did not run or did not finish).

mod completions;
mod explore;
mod extras;
mod help;
mod incidents;
mod judge_logs;
mod model_check;
mod native;
#[cfg(feature = "nats")]
mod nats;
mod reference;
mod relay;
mod show;
#[cfg(test)]
mod tests;
mod trace;

use std::process::ExitCode;

use clap::{CommandFactory as _, Parser, Subcommand};
use quorumscope_author::{HELP_FOOTER, challenge, embed, figure, lesson, run};
use quorumscope_cli_common::{connection, failure, input, parallel, report, runtime, table};
use quorumscope_cli_system::{number, usage};
use quorumscope_serve::{page, process, serve};

use extras::{analyze, federation, test, watch};

/// With glibc's allocator, an exploration spends an eighth of its time allocating.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const EXAMPLES: &str = "Examples:
  quorumscope serve
  quorumscope run leader-crash
  quorumscope explore --protocol raft --seeds 0..20";

const ANALYZER_EXAMPLE: &str = if cfg!(feature = "analyzer") { "\n  quorumscope analyze etcd-slow-disk" } else { "" };

/// A laboratory for consensus protocols
#[derive(Debug, Parser)]
#[command(name = "quorumscope", version, after_help = format!("{EXAMPLES}{ANALYZER_EXAMPLE}\n\n{HELP_FOOTER}"))]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    #[command(hide = true)]
    Reference,
    #[cfg(feature = "tester")]
    #[command(hide = true)]
    BecomeNode(test::BecomeNode),
    Serve(serve::Serve),
    Relay(relay::Arguments),
    Run(run::Arguments),
    Explore(explore::Arguments),
    ModelCheck(model_check::Arguments),
    Test(test::Arguments),
    Analyze(analyze::Arguments),
    Watch(watch::Arguments),
    Trace(trace::Arguments),
    Figure(figure::Arguments),
    Embed(embed::Arguments),
    Lesson(lesson::Arguments),
    Challenge(challenge::Arguments),
    JudgeLogs(judge_logs::Arguments),
    Federation(federation::Arguments),
    #[command(flatten)]
    Native(native::Command),
    Completions(completions::Arguments),
}

/// Builds the parser for the whole command line.
fn program() -> clap::Command {
    help::with_groups(number::with_negative_numbers(Arguments::command()))
}

fn main() -> ExitCode {
    let arguments: Arguments = match usage::parse(program()) {
        Ok(arguments) => arguments,
        Err(code) => return code,
    };
    let result = match &arguments.command {
        Command::Reference => reference::run(program()),
        Command::Serve(arguments) => Ok(serve::run(arguments)),
        Command::Relay(arguments) => relay::run(arguments),
        Command::Run(arguments) => run::run(arguments),
        Command::Explore(arguments) => explore::run(arguments),
        Command::ModelCheck(arguments) => model_check::run(arguments),
        Command::Test(arguments) => test::run(arguments),
        #[cfg(feature = "tester")]
        Command::BecomeNode(arguments) => test::become_node(arguments),
        Command::Analyze(arguments) => analyze::run(arguments),
        Command::Watch(arguments) => watch::run(arguments),
        Command::Trace(arguments) => trace::run(arguments),
        Command::Figure(arguments) => figure::run(arguments),
        Command::Embed(arguments) => {
            let read = |name: &str| page::from_dir_or_default(None).bytes(name);
            embed::run(arguments, &embed::Assets { read: &read, remedy: page::NO_PAGE_HINT })
        }
        Command::Lesson(arguments) => lesson::run(arguments),
        Command::Challenge(arguments) => challenge::run(arguments),
        Command::JudgeLogs(arguments) => judge_logs::run(arguments),
        Command::Federation(arguments) => federation::run(arguments),
        Command::Native(command) => native::run(command),
        Command::Completions(arguments) => completions::run(arguments, &Arguments::command()),
    };
    result.unwrap_or_else(|failure| failure.report())
}
