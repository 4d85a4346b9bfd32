//! `quorumscope explore`: runs and checks many seeds with generated faults.
//!
//! `search` defines the options, `sweep` runs the seeds on threads, `tally` aggregates the results, and `report` prints
//! them. A sweep can be distributed in two ways: `shard` splits it into fixed parts and merges their reports, and
//! `queue` assigns seed ranges to workers.

#[cfg(feature = "nats")]
mod queue;
mod report;
mod search;
mod shard;
mod sweep;
mod tally;

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use quorumscope_core::types::Time;
use quorumscope_lab::explore::{Outcome, explore, shrink};
use quorumscope_lab::state::Violation;
use quorumscope_server::config::parse_duration;

use crate::failure::Failure;
use crate::number::integer;
use crate::parallel;
use crate::report as output;
use report::{FailureReport, make_report, to_text};
use search::{SearchOptions, SearchPlan, replay_command, validate};
use shard::{Merge, Shard};
use sweep::{SweepResult, sweep};

/// The upper bound for `--jobs`, above any realistic core count.
const MAX_JOBS: u64 = 1_024;

/// A report has about 3 KB, and a file may hold the reports of all shards.
const MAX_REPORT_BYTES: u64 = 64 << 20;

const EXAMPLES: &str = "Examples:
  quorumscope explore --protocol raft --seeds 0..1000
  quorumscope explore --protocol raft --seeds 0..100000 --shard 1/4 --json > part-1.json
  quorumscope explore --merge part-*.json";

const NATS_EXAMPLES: &str = "
  quorumscope explore --protocol raft --seeds 0..100000 --nats nats://host:4222
  quorumscope explore --worker --nats nats://host:4222";

const LACKS_NATS: bool = !cfg!(feature = "nats");

/// Explore many seeds with generated faults and check every run
#[derive(Debug, clap::Args)]
#[command(after_help = [EXAMPLES, if LACKS_NATS { "" } else { NATS_EXAMPLES }].concat())]
pub struct Arguments {
    #[command(flatten)]
    search: SearchOptions,
    /// Number of threads [default: one per core]
    #[arg(long, value_name = "N", value_parser = integer::<usize>(1..=MAX_JOBS))]
    jobs: Option<usize>,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
    /// Shrink the first failing run
    #[arg(long)]
    shrink: bool,
    /// Base URL of the page for the printed link
    #[arg(long, value_name = "URL", default_value = output::DEFAULT_BASE_URL)]
    #[arg(value_parser = output::parse_base_url)]
    base_url: String,
    /// Run only part I of N equal parts of the seeds; I counts from 1
    #[arg(long, value_name = "I/N")]
    shard: Option<Shard>,
    /// Merge the JSON reports of all shards into one report
    #[arg(long, value_name = "FILE", num_args = 1.., conflicts_with_all = SEARCH_OPTION_IDS)]
    #[arg(conflicts_with_all = ["jobs", "shard", "nats", "worker"])]
    merge: Vec<PathBuf>,
    /// Distribute the seeds to workers through this NATS server (requires JetStream)
    #[arg(long, value_name = "URL", conflicts_with = "shard", hide = LACKS_NATS)]
    nats: Option<String>,
    /// Run as a worker: take seeds from the --nats queue until Ctrl-C
    #[arg(long, requires = "nats", conflicts_with_all = SEARCH_OPTION_IDS)]
    #[arg(conflicts_with_all = ["json", "shrink", "base_url", "shard"], hide = LACKS_NATS)]
    worker: bool,
    /// With --worker: exit after being idle for this long
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, hide = LACKS_NATS)]
    idle: Option<Duration>,
}

/// The argument ids of [`SearchOptions`]. `--merge` and `--worker` take these options from the reports or the
/// coordinator.
const SEARCH_OPTION_IDS: [&str; 11] = [
    "protocol",
    "nodes",
    "seeds",
    "faults",
    "liars",
    "profile",
    "until",
    "signer",
    "rule_off",
    "keep_going",
    "property",
];

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    let threads = parallel::thread_count(arguments.jobs);
    if arguments.idle.is_some() && !arguments.worker {
        return Err(Failure::input("--idle needs --worker"));
    }
    if arguments.worker
        && let Some(url) = &arguments.nats
    {
        return queue::run_worker(url, threads, arguments.idle).map(|()| ExitCode::SUCCESS);
    }

    if !arguments.merge.is_empty() {
        let mut merge = Merge::default();
        for path in &arguments.merge {
            merge.add(&path.display().to_string(), &read_report_file(path)?).map_err(Failure::input)?;
        }
        let should_shrink = arguments.shrink || merge.was_shrunk();
        let (search_plan, sweep_result) = merge.finish().map_err(Failure::input)?;
        return print_report(arguments, &search_plan, sweep_result, should_shrink);
    }

    let search_plan = validate(&arguments.search).map_err(Failure::input)?;
    let sweep_result = match &arguments.nats {
        Some(_) if arguments.jobs.is_some() => {
            return Err(Failure::input(
                "--jobs: with --nats, the workers run the seeds; pass it to `explore --worker`",
            ));
        }
        Some(url) => queue::coordinate(url, &search_plan)?,
        None => sweep(&search_plan, arguments.shard.unwrap_or_default().part_of(&search_plan.seeds), threads)
            .map_err(|error| Failure::input(error.to_string()))?,
    };
    print_report(arguments, &search_plan, sweep_result, arguments.shrink)
}

/// Prints the report, and chooses the exit code.
fn print_report(
    arguments: &Arguments,
    search_plan: &SearchPlan,
    sweep_result: SweepResult,
    should_shrink: bool,
) -> Result<ExitCode, Failure> {
    let SweepResult { tally, failure, elapsed } = sweep_result;
    let first_failure = match tally.first_failed {
        Some(seed) => Some(describe_failure(arguments, search_plan, seed, failure, should_shrink)?),
        None => None,
    };
    let report = make_report(search_plan, arguments.shard, tally, elapsed, first_failure);
    if arguments.json {
        output::print_json(&report)?;
    } else {
        output::print(&to_text(&report, elapsed))?;
    }
    let failed = report.tally.seeds_failed > 0 || !report.not_covered.is_empty();
    Ok(output::exit_code(failed, report.tally.undecided > 0 || report.is_unchecked()))
}

fn read_report_file(path: &Path) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    let length = File::open(path)
        .and_then(|file| file.take(MAX_REPORT_BYTES + 1).read_to_end(&mut bytes))
        .map_err(|error| Failure::reading(path, &error))?;
    if length as u64 > MAX_REPORT_BYTES {
        let path = path.display();
        let mib = MAX_REPORT_BYTES >> 20;
        return Err(Failure::input(format!("{path} exceeds {mib} MiB; pass the output files of `explore --json`")));
    }
    Ok(bytes)
}

/// Describes the first failure, shrinking it if requested. A seed that ran in another process is replayed first.
fn describe_failure(
    arguments: &Arguments,
    search_plan: &SearchPlan,
    seed: u64,
    outcome: Option<Outcome>,
    should_shrink: bool,
) -> Result<FailureReport, Failure> {
    let mut scenario = search_plan.scenario(seed);
    let mut outcome = match outcome {
        Some(outcome) => outcome,
        None => explore(&scenario).map_err(|error| Failure::input(error.to_string()))?,
    };
    if !search_plan.is_failure(&outcome) {
        return Err(Failure::environment(format!(
            "seed {seed} is reported as failed, but it passes here; compare `{}` on both machines",
            replay_command(search_plan, seed, false)
        )));
    }

    let first_violation = |outcome: &Outcome| match search_plan.property {
        Some(property) => outcome.violations.iter().find(|violation| violation.property == property).cloned(),
        None => outcome.violations.first().cloned(),
    };
    let spares = scenario.nodes.len().saturating_sub(search_plan.search.nodes as usize);
    let mut shrunk = None;
    if should_shrink && let Some(violation) = first_violation(&outcome) {
        scenario = shrink(&scenario, &violation.property).scenario;
        scenario.name = format!("{} (shrunk from seed {seed})", violation.property);
        outcome = explore(&scenario).map_err(|error| Failure::input(error.to_string()))?;
        shrunk = Some(scenario.to_toml());
    }

    let cursor = first_violation(&outcome).map_or(Time(0), |violation| violation.at);
    let mut violations: Vec<&Violation> = outcome.violations.iter().collect();
    if let Some(property) = search_plan.property {
        // List violations of the requested property first.
        violations.sort_by_key(|violation| violation.property != property);
    }
    Ok(FailureReport {
        seed,
        spares,
        violations: violations.into_iter().map(Into::into).collect(),
        undecided: outcome.undecided,
        command: replay_command(search_plan, seed, should_shrink),
        replay: output::share_link(&arguments.base_url, &scenario, cursor, Some(outcome.digest)),
        shrunk,
    })
}

#[cfg(not(feature = "nats"))]
mod queue {
    use super::{Duration, Failure, SearchPlan, SweepResult};
    use crate::extras;

    pub(super) fn run_worker(_: &str, _: usize, _: Option<Duration>) -> Result<(), Failure> {
        Err(extras::missing("--nats", "nats"))
    }

    pub(super) fn coordinate(_: &str, _: &SearchPlan) -> Result<SweepResult, Failure> {
        Err(extras::missing("--nats", "nats"))
    }
}
