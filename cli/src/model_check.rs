//! `quorumscope model-check`: model-checks a small cluster and reports a shortest counterexample, if there is one.

use std::fmt::Write as _;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use quorumscope_core::protocols::raft::Rule;
use quorumscope_lab::model_check::{Bounds, Counterexample, Search, SearchStats, SearchStatus};
use quorumscope_lab::scenario::rule;
use serde::Serialize;

use crate::failure::Failure;
use crate::number::integer;
use crate::report;

/// The number of states between two checks of the time limit.
const STATES_PER_CHECK: u32 = 4_096;

/// The maximum value of any bound. The model checker restricts some bounds further.
const MAX_BOUND: u64 = 15;

/// The maximum value of the `--max-*` options. No search reaches it in practice.
const MAX_LIMIT: u64 = 1_000_000_000;

/// Model-check a small Raft cluster by exploring every state
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  quorumscope model-check --terms 1 --commands 1
  quorumscope model-check --terms 2 --commands 0 --rule-off raft.up-to-date-check")]
pub struct Arguments {
    #[command(flatten)]
    bounds: BoundOptions,
    /// Disable a rule; may be repeated
    #[arg(long, value_name = "RULE")]
    rule_off: Vec<String>,
    /// Stop after this many states
    #[arg(long, value_name = "N", value_parser = integer::<u64>(1..=MAX_LIMIT))]
    max_states: Option<u64>,
    /// Stop after this many seconds
    #[arg(long, value_name = "N", value_parser = integer::<u64>(1..=MAX_LIMIT))]
    max_seconds: Option<u64>,
    /// Stop once this much memory is used, in megabytes
    #[arg(long, value_name = "N", default_value_t = 4_096, value_parser = integer::<u64>(1..=MAX_LIMIT))]
    max_megabytes: u64,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

/// The options that bound the state space. The JSON report repeats them.
#[derive(Clone, Copy, Debug, clap::Args, Serialize)]
struct BoundOptions {
    /// Number of nodes
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = integer::<u8>(0..=MAX_BOUND))]
    nodes: u8,
    /// Highest term that an election may start
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = integer::<u8>(0..=MAX_BOUND))]
    terms: u8,
    /// Maximum number of client commands
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = integer::<u8>(0..=MAX_BOUND))]
    commands: u8,
    /// Maximum number of crashes
    #[arg(long = "max-crashes", value_name = "N")]
    #[arg(default_value_t = 0, value_parser = integer::<u8>(0..=MAX_BOUND))]
    crashes: u8,
    /// Maximum number of crashes that lose the disk
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = integer::<u8>(0..=MAX_BOUND))]
    lost_stores: u8,
    /// Maximum number of messages in flight on each link
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = integer::<u8>(0..=MAX_BOUND))]
    in_flight: u8,
    /// Maximum number of pending disk writes per node; with 0, writes are synchronous
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = integer::<u8>(0..=MAX_BOUND))]
    pending: u8,
    /// Maximum number of entries per AppendEntries message
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = integer::<u8>(0..=MAX_BOUND))]
    batch: u8,
}

#[derive(Serialize)]
struct Report {
    #[serde(flatten)]
    bounds: BoundOptions,
    rules_off: Vec<&'static str>,
    /// The disabled rules that do not affect this search.
    #[serde(rename = "outside")]
    irrelevant_rules: Vec<&'static str>,
    states: u64,
    transitions: u64,
    depth: u64,
    waiting: u64,
    seconds: f64,
    states_per_second: u64,
    megabytes: u64,
    #[serde(rename = "ended")]
    stop_reason: &'static str,
    counterexample: Option<CounterexampleReport>,
}

#[derive(Serialize)]
struct CounterexampleReport {
    property: &'static str,
    detail: String,
    steps: Vec<String>,
}

/// Why a search ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum StopReason {
    Exhausted,
    Violated,
    StateLimit,
    TimeLimit,
    MemoryLimit,
}

impl StopReason {
    fn name(self) -> &'static str {
        match self {
            Self::Exhausted => "exhausted",
            Self::Violated => "violated",
            Self::StateLimit => "max-states",
            Self::TimeLimit => "max-seconds",
            Self::MemoryLimit => "max-megabytes",
        }
    }
}

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    let bounds = validate_bounds(arguments).map_err(Failure::input)?;
    let mut search = Search::new(bounds).map_err(|error| Failure::input(format!("--{error}")))?;
    let started = Instant::now();
    let stop_reason = run_search(&mut search, arguments, started);
    let report = make_report(arguments.bounds, &mut search, stop_reason, started.elapsed());
    if arguments.json {
        report::print_json(&report)?;
    } else {
        report::print(&to_text(&report))?;
    }
    Ok(report::exit_code(stop_reason == StopReason::Violated, stop_reason != StopReason::Exhausted))
}

fn validate_bounds(arguments: &Arguments) -> Result<Bounds, String> {
    let BoundOptions { nodes, terms, commands, crashes, lost_stores, in_flight, pending, batch } = arguments.bounds;
    if lost_stores > crashes {
        return Err(format!("--lost-stores {lost_stores}: must not exceed --max-crashes, which is {crashes}"));
    }
    let rules_off =
        arguments.rule_off.iter().map(|name| rule(name).map_err(|error| error.message)).collect::<Result<_, _>>()?;
    Ok(Bounds { nodes, terms, commands, crashes, lost_stores, in_flight, pending, batch, rules_off })
}

fn run_search(search: &mut Search, arguments: &Arguments, started: Instant) -> StopReason {
    let bar = progress_spinner();
    let time_limit = arguments.max_seconds.map(Duration::from_secs);
    let stop_reason = loop {
        match search.advance(STATES_PER_CHECK) {
            SearchStatus::Exhausted => break StopReason::Exhausted,
            SearchStatus::Violated => break StopReason::Violated,
            SearchStatus::Running => {}
        }

        let stats = search.stats();
        let megabytes = stats.bytes >> 20;
        bar.set_position(stats.states);
        bar.set_message(format!("depth {}, {} queued, {} MB", stats.depth, stats.queued, megabytes));

        if arguments.max_states.is_some_and(|max_states| stats.states >= max_states) {
            break StopReason::StateLimit;
        }
        if time_limit.is_some_and(|time_limit| started.elapsed() >= time_limit) {
            break StopReason::TimeLimit;
        }
        if megabytes >= arguments.max_megabytes {
            break StopReason::MemoryLimit;
        }
    };
    bar.finish_and_clear();
    stop_reason
}

/// Shows progress on standard error, if that is a terminal.
fn progress_spinner() -> ProgressBar {
    let style = ProgressStyle::with_template("{spinner} {pos} states, {per_sec}, {elapsed}, {msg}");
    ProgressBar::new_spinner().with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()))
}

fn make_report(bounds: BoundOptions, search: &mut Search, stop_reason: StopReason, elapsed: Duration) -> Report {
    let SearchStats { states, transitions, depth, queued, bytes, .. } = search.stats();
    let seconds = elapsed.as_secs_f64().max(1e-6);
    Report {
        bounds,
        rules_off: search.bounds().rules_off.iter().copied().map(Rule::name).collect(),
        irrelevant_rules: search.bounds().irrelevant_rules().map(Rule::name).collect(),
        states,
        transitions,
        depth,
        waiting: queued,
        seconds,
        states_per_second: (states as f64 / seconds) as u64,
        megabytes: bytes >> 20,
        stop_reason: stop_reason.name(),
        counterexample: search
            .counterexample()
            .map(|Counterexample { property, detail, steps }| CounterexampleReport { property, detail, steps }),
    }
}

fn to_text(report: &Report) -> String {
    let mut text = String::new();
    // Writing to a string cannot fail.
    match &report.counterexample {
        Some(counterexample) => {
            let _ = writeln!(
                text,
                "FAILED  {} after {} steps: {}",
                report::describe_violation_of(counterexample.property),
                counterexample.steps.len(),
                counterexample.detail
            );
            for (step, number) in counterexample.steps.iter().zip(1..) {
                let _ = writeln!(text, "  {number:>3}  {step}");
            }
        }
        None if report.stop_reason == StopReason::Exhausted.name() => {
            let _ = writeln!(
                text,
                "explored every state within these bounds, up to {} steps deep; all properties hold",
                report.depth
            );
        }
        None => {
            let _ = writeln!(
                text,
                "undecided: stopped early by {}: all states less than {} steps deep were explored, {} queued; \
                 no violation so far",
                report.stop_reason, report.depth, report.waiting
            );
        }
    }
    let _ = writeln!(
        text,
        "{} nodes, {} terms, {} commands, {} crashes, {} in flight, {} pending: {} states, {} transitions in {:.1} s \
         ({} states/s), {} MB",
        report.bounds.nodes,
        report.bounds.terms,
        report.bounds.commands,
        report.bounds.crashes,
        report.bounds.in_flight,
        report.bounds.pending,
        report.states,
        report.transitions,
        report.seconds,
        report.states_per_second,
        report.megabytes
    );
    for rule in &report.irrelevant_rules {
        let _ = writeln!(text, "{rule} has no effect within these bounds: disabling it cannot cause a violation");
    }
    text
}
