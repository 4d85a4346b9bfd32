//! `quorumscope analyze`: analyzes the logs, traces and histories of other systems.

use std::path::PathBuf;
use std::process::ExitCode;

use quorumscope_analysis::import::what_if;
use quorumscope_analysis::report::{markdown, text};
use quorumscope_analysis::time::parse_wall_time;
use quorumscope_analysis::{Analysis, Timestamp};
use quorumscope_cli_common::failure::Failure;
use quorumscope_cli_common::report;
use quorumscope_cli_common::runtime::block_on;
use quorumscope_relay::PublishedAnalysis;
use quorumscope_serve::process::shutdown_signal;
use tokio::sync::watch;

use super::page::PageOptions;
use super::{input, time, to_json};

const EXAMPLES: &str = "Reads the logs of etcd, Consul, Nomad, Vault, MongoDB, ovsdb-server, ZooKeeper, Ceph's
monitors, NATS JetStream, RabbitMQ and Quorumscope's own nodes.

Examples (etcd-slow-disk is a built-in sample):
  quorumscope analyze etcd-slow-disk
  quorumscope analyze m1.log m2.log m3.log.gz
  quorumscope analyze logs/ --web
  journalctl -u etcd | quorumscope analyze
  quorumscope analyze logs/ --what-if 12:03:07 > what-if.toml";

/// Analyze a real cluster's logs, a trace or a history: who was leader, when, and why that changed
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES, group = clap::ArgGroup::new("output").args(["report", "json", "what_if", "web"]))]
pub struct Arguments {
    /// Files or directories, plain or gzip; the format is detected from the content [default: -, standard input]
    #[arg(value_name = "FILE")]
    inputs: Vec<PathBuf>,
    /// Print the report as Markdown
    #[arg(long)]
    report: bool,
    /// Print the analysis as JSON, which `analyze` and the page can load
    #[arg(long)]
    json: bool,
    /// Print a scenario that continues from this moment: a time as in the report (UTC), or `end`
    #[arg(long, value_name = "TIME")]
    what_if: Option<String>,
    /// Wall-clock time of a history's time 0, such as 2026-12-18T22:53:39.8Z. Aligns client operations with the logs
    #[arg(long, value_name = "TIME", value_parser = parse_history_start)]
    history_start: Option<Timestamp>,
    #[command(flatten)]
    page: PageOptions,
}

fn parse_history_start(text: &str) -> Result<Timestamp, &'static str> {
    parse_wall_time(text).ok_or("expected a date and time, such as 2026-12-18T22:53:39.8Z")
}

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    let wants_page = arguments.page.is_enabled()?;
    let (mut reader, problems) = input::read(&arguments.inputs)?;
    if let Some(start) = arguments.history_start {
        reader.start_history_at(start);
    }
    let mut analysis = reader.finish();
    analysis.problems.extend(problems);
    if analysis.formats.is_empty() {
        return Err(summarize_problems(&analysis.problems));
    }

    if let Some(moment) = &arguments.what_if {
        let timestamp = time::parse_moment(&analysis, moment).map_err(Failure::input)?;
        report::print(&what_if(&analysis, timestamp).map_err(|error| Failure::input(error.to_string()))?)?;
        return Ok(ExitCode::SUCCESS);
    }

    if wants_page {
        let (_sender, published) =
            watch::channel(PublishedAnalysis { json: to_json(&analysis)?.into(), is_live: false });
        block_on(async {
            arguments.page.serve(published).await?;
            shutdown_signal().await;
            Ok(())
        })?;
    } else if arguments.json {
        report::print(&to_json(&analysis)?)?;
    } else {
        report::print(&if arguments.report { markdown(&analysis) } else { text(&analysis) })?;
    }
    Ok(exit_code_for(&analysis))
}

/// Summarizes `problems` in one line, even if a directory holds thousands of unreadable files.
fn summarize_problems(problems: &[String]) -> Failure {
    Failure::input(match problems {
        [] => "the input is empty; pass each member's log file".to_owned(),
        [only] => only.clone(),
        [first, others @ ..] => format!("{first} The other inputs ({}) cannot be read either.", others.len()),
    })
}

fn exit_code_for(analysis: &Analysis) -> ExitCode {
    let groups = std::iter::once(analysis).chain(&analysis.other_groups);
    let checks: Vec<_> = groups.flat_map(|group| &group.checks).collect();
    let has_failed = checks.iter().any(|check| check.holds == Some(false));
    let is_undecided = checks.iter().any(|check| check.holds.is_none());
    report::exit_code(has_failed, is_undecided)
}
