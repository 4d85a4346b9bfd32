//! `quorumscope test`: runs the user's program as a cluster, and finds, reproduces and shrinks failures.
//!
//! `runner` starts the nodes of one run, in virtual time (`supervisor`) or in `real_time`. `sweep` runs the seeds on
//! all cores, `shrink` reduces the first failure, and `report` prints the results.

mod directories;
mod real_time;
mod report;
mod runner;
mod shrink;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod supervisor;
mod sweep;
mod symptoms;

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use quorumscope_cli_common::failure::Failure;
use quorumscope_cli_common::input::{parse_seed, parse_seeds, read_text};
use quorumscope_cli_common::parallel;
use quorumscope_cli_common::report as output;
use quorumscope_cli_system::number::integer;
use quorumscope_core::types::{Time, TimeDelta};
use quorumscope_lab::scenario::{ScenarioError, format_duration, parse_duration};
use quorumscope_maelstrom::{CrashMode, FaultLevel, FaultSource, FieldMap, MAX_NODES, MAX_UNTIL, Scenario};

use report::{FailureReport, Report, ShrinkReport};
use runner::Runner;
pub use runner::{BecomeNode, become_node};

/// The default cluster sizes, which repeat from seed 0. An even size exposes a majority that is rounded down.
const CLUSTER_SIZES: [u32; 4] = [3, 4, 3, 5];

const SHRINK_TIMEOUT: TimeDelta = TimeDelta::from_secs(30);

const EXAMPLES: &str = "The program must speak Maelstrom's protocol and serve the lin-kv workload. It runs with your
privileges and is not sandboxed. Each node starts in an empty working directory.

Examples:
  quorumscope test -- python3 node.py
  quorumscope test --crashes power -- python3 node.py
  quorumscope test --faults none --seed 1 -- ./my-node
  quorumscope test --scenario quorumscope-test/seed-7.toml -- ./my-node";

/// Test your own Raft or Paxos implementation under faults, and find, reproduce and shrink failures
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// Number of nodes [default: 3, 4 or 5, depending on the seed]
    #[arg(long, value_name = "N",  value_parser = integer::<u32>(1..=MAX_NODES.into()))]
    nodes: Option<u32>,
    /// Run only this seed
    #[arg(long, value_name = "N", value_parser = parse_seed, conflicts_with = "seeds")]
    seed: Option<u64>,
    /// Seeds to run: a range (end exclusive), or a count that starts at 0
    #[arg(long, value_name = "A..B|N", default_value = "0..100", value_parser = parse_seeds)]
    seeds: Range<u64>,
    /// Time at which requests and faults stop. The run then isolates a minority, heals, and reads every key
    #[arg(long, value_name = "TIME", default_value = "40s", value_parser = parse_until)]
    until: Time,
    /// Faults to inject: none, light (cut links) or heavy (also node pauses, and lost or delayed messages)
    #[arg(long, value_name = "FAULTS", default_value = "heavy", value_parser = parse_fault_level)]
    faults: FaultLevel,
    /// Crashes to inject: none, kill (files keep all writes) or power (unsynced data is lost)
    #[arg(long, value_name = "MODE", default_value = "none", value_parser = parse_crash_mode)]
    crashes: CrashMode,
    /// TOML file that maps Raft's field names to yours, with lines such as prev_log_index = "pli"
    #[arg(long, value_name = "FILE")]
    fields: Option<PathBuf>,
    /// Abort a run after this many messages [default: 500 per node and second, for --until plus 20s]
    #[arg(long, value_name = "N", value_parser = integer::<u64>(1..=1_000_000_000))]
    max_messages: Option<u64>,
    /// Abort a run in virtual time after this much real time
    #[arg(long, value_name = "DURATION", default_value = "300s", value_parser = parse_duration)]
    #[arg(conflicts_with = "real_time")]
    run_timeout: TimeDelta,
    /// Run the requests and faults of this file
    #[arg(long, value_name = "FILE")]
    #[arg(conflicts_with_all = ["nodes", "seed", "seeds", "until", "faults", "crashes", "keep_going"])]
    scenario: Option<PathBuf>,
    /// Run all seeds, even after one has failed
    #[arg(long)]
    keep_going: bool,
    /// Time limit for shrinking the first failure; 0s disables shrinking [default: 30s, or 0s with --scenario]
    #[arg(long, value_name = "DURATION",  value_parser = parse_duration)]
    shrink_timeout: Option<TimeDelta>,
    /// Use the wall clock. Such a run cannot be reproduced or shrunk
    #[arg(long, conflicts_with = "shrink_timeout")]
    real_time: bool,
    /// Number of parallel runs [default: one per core]
    #[arg(long, value_name = "N", value_parser = integer::<usize>(1..=1_024))]
    jobs: Option<usize>,
    /// Directory for the journal and the shrunk scenario
    #[arg(long, value_name = "DIR", default_value = "quorumscope-test")]
    out_dir: PathBuf,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
    /// The program of one node, and its arguments
    #[arg(value_name = "COMMAND", required = true, trailing_var_arg = true)]
    command: Vec<String>,
}

fn parse_until(text: &str) -> Result<Time, String> {
    let until = Time(parse_duration(text)?.0);
    if until <= MAX_UNTIL {
        Ok(until)
    } else {
        Err(format!("must be at most {}", format_duration(TimeDelta(MAX_UNTIL.0))))
    }
}

fn parse_fault_level(text: &str) -> Result<FaultLevel, &'static str> {
    FaultLevel::ALL.into_iter().find(|faults| faults.name() == text).ok_or("expected none, light or heavy")
}

fn parse_crash_mode(text: &str) -> Result<CrashMode, &'static str> {
    CrashMode::ALL.into_iter().find(|mode| mode.name() == text).ok_or("expected none, kill or power")
}

impl Arguments {
    fn shrink_timeout(&self) -> TimeDelta {
        self.shrink_timeout.unwrap_or(if self.scenario.is_some() { TimeDelta(0) } else { SHRINK_TIMEOUT })
    }

    /// Generates the requests of a seed.
    fn generate_workload(&self, nodes: u32, seed: u64) -> Scenario {
        Scenario { crashes: self.crashes, ..Scenario::generate(nodes, seed, self.until) }
    }

    fn cluster_size(&self, seed: u64) -> u32 {
        self.nodes.unwrap_or(CLUSTER_SIZES[seed as usize % CLUSTER_SIZES.len()])
    }
}

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    let scenario_file = arguments.scenario.as_deref().map(|path| read_toml(path, Scenario::from_toml)).transpose()?;
    let fields = arguments.fields.as_deref().map(|path| read_toml(path, FieldMap::from_toml)).transpose()?;
    let single_seed = scenario_file.as_ref().map(|file| file.seed).or(arguments.seed);
    let seeds = single_seed.map_or(arguments.seeds.clone(), |seed| seed..seed + 1);

    let runner = Runner::new(arguments, fields.unwrap_or_default())?;
    let run_seed = |seed| match &scenario_file {
        Some(file) => runner.run(file, FaultSource::Replay),
        None => runner.run(
            &arguments.generate_workload(arguments.cluster_size(seed), seed),
            FaultSource::Generate(arguments.faults),
        ),
    };
    let jobs = parallel::thread_count(arguments.jobs);
    let sweep_result = sweep::sweep(&runner, seeds, jobs, arguments.keep_going, &run_seed)?;

    let mut report = Report::new(&sweep_result, runner.is_virtual());
    if let Some(checked_run) = &sweep_result.reported {
        let seed = checked_run.run.scenario.seed;
        let name = if scenario_file.is_some() { "scenario".into() } else { format!("seed-{seed}") };
        // Print the failure first, so that the user sees it during shrinking and even if writing a file fails.
        if !arguments.json
            && let Some(finding) = &checked_run.verdict.failure
        {
            output::print(&finding.to_string())?;
        }

        let journal = write_output_file(arguments, &format!("{name}.jsonl"), &checked_run.run.journal.to_string())?;
        if let Some(finding) = &checked_run.verdict.failure {
            runner.pin_thread(0);
            let is_reproducible = runner.is_virtual() && run_seed(seed)?.run.digest() == checked_run.run.digest();
            let should_shrink = is_reproducible && arguments.shrink_timeout() > TimeDelta(0);
            let mut shrunk = None;
            if should_shrink && let Some(scenario) = shrink::shrink(arguments, &runner, &checked_run.run, finding) {
                let file = write_output_file(arguments, &format!("{name}.toml"), &scenario.to_toml())?;
                shrunk = Some(ShrinkReport::new(&scenario, &file, replay_command(arguments, Some(&file), seed)));
            }
            let command = replay_command(arguments, arguments.scenario.as_deref(), seed);
            report.first_failure = Some(FailureReport::new(checked_run, finding, is_reproducible, command, shrunk));
        }
        report.journal = Some(journal.display().to_string());
    }

    if arguments.json {
        output::print_json(&report)?;
    } else {
        output::print(&report.to_text())?;
    }
    Ok(output::exit_code(sweep_result.seeds_failed > 0, sweep_result.seeds_undecided > 0))
}

fn read_toml<T>(path: &Path, parse: fn(&str) -> Result<T, ScenarioError>) -> Result<T, Failure> {
    parse(&read_text(path)?).map_err(|error| Failure::input(error.in_file(&path.display().to_string())))
}

fn write_output_file(arguments: &Arguments, name: &str, text: &str) -> Result<PathBuf, Failure> {
    let path = arguments.out_dir.join(name);
    fs::create_dir_all(&arguments.out_dir)
        .and_then(|()| fs::write(&path, text))
        .map_err(|error| Failure::writing(&path, &error))?;
    Ok(path)
}

/// Returns the command line that reruns `scenario` if given, otherwise `seed`.
fn replay_command(arguments: &Arguments, scenario: Option<&Path>, seed: u64) -> String {
    let quote_path = |path: &Path| report::shell_quote(&path.to_string_lossy()).into_owned();
    let mut options = Vec::new();
    if let Some(file) = scenario {
        options.push(format!("--scenario {}", quote_path(file)));
    } else {
        options.push(format!("--nodes {}", arguments.cluster_size(seed)));
        options.push(format!("--until {}", format_duration(TimeDelta(arguments.until.0))));
        options.push(format!("--faults {}", arguments.faults.name()));
        if arguments.crashes != CrashMode::None {
            options.push(format!("--crashes {}", arguments.crashes.name()));
        }
        options.push(format!("--seed {seed}"));
    }
    if let Some(file) = &arguments.fields {
        options.push(format!("--fields {}", quote_path(file)));
    }
    if let Some(limit) = arguments.max_messages {
        options.push(format!("--max-messages {limit}"));
    }
    if arguments.real_time {
        options.push("--real-time".into());
    }
    let program: Vec<_> = arguments.command.iter().map(|word| report::shell_quote(word)).collect();
    format!("quorumscope test {} -- {}", options.join(" "), program.join(" "))
}
