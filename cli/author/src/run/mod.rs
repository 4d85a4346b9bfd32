//! `quorumscope run`: runs one scenario, summarizes it and checks its expectations.

mod collector;
mod text;
mod variant;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

use quorumscope_core::types::Time;
use quorumscope_figure::scenarios;
use quorumscope_lab::check::linearizable::{self, Verdict};
use quorumscope_lab::check::liveness::Unchecked;
use quorumscope_lab::check::property;
use quorumscope_lab::explore::{ProgressMonitor, ProgressResult};
use quorumscope_lab::scenario::{ExpectationResult, Fact, LINEARIZABILITY_BUDGET, Run, Scenario, UNDECIDED};
use quorumscope_lab::state::Violation;
use quorumscope_view::View;
use quorumscope_view::run_summary::{self, Summary, SummaryEvent};
use quorumscope_view::voters::{self, VoterEvent};
use serde::Serialize;

use crate::failure::Failure;
use crate::operator::{ResponseReport, response_reports};
use crate::report::{self, Format, ViolationReport};
use collector::{Collector, TraceWriter};

/// The maximum number of events in a run. Their trace takes several gigabytes.
pub const MAX_EVENTS: u64 = 4_000_000;

/// The status of an expectation after a failed step ended the run.
const NOT_EVALUATED: &str = "not checked: the run ended early";

/// Run one scenario, summarize it and check its expectations
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  quorumscope run leader-crash
  quorumscope run leader-crash --protocol pbft --nodes 4
  quorumscope run scenario.toml --seed 7 --trace run.qs-trace
  quorumscope run --list")]
pub struct Arguments {
    /// A scenario file, or the name of a built-in scenario
    #[arg(value_name = "SCENARIO", required_unless_present = "list")]
    scenario: Option<PathBuf>,
    /// List the built-in scenarios
    #[arg(long, conflicts_with_all = ["scenario", "protocol", "nodes", "seed", "trace", "base_url", "verbose"])]
    list: bool,
    #[command(flatten)]
    overrides: variant::Overrides,
    #[command(flatten)]
    format: Format,
    /// Also say which properties could not be checked, and why
    #[arg(long)]
    verbose: bool,
    /// Write all records to a trace file
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
    /// Base URL of the page for the printed link
    #[arg(long, value_name = "URL", default_value = report::DEFAULT_BASE_URL)]
    #[arg(value_parser = report::parse_base_url)]
    base_url: String,
}

#[derive(Serialize)]
struct Report {
    name: String,
    /// Whether the exit code is 1.
    failed: bool,
    /// The parts of the scenario that do not apply with the given options.
    left_out: Vec<String>,
    /// The main events.
    summary: Vec<EventReport>,
    protocol: &'static str,
    nodes: usize,
    /// The number of nodes that are initially non-voting.
    spares: usize,
    /// The settings profile, before the scenario's overrides. Only Raft has profiles.
    profile: Option<&'static str>,
    seed: u64,
    virtual_ms: f64,
    events: u64,
    committed: usize,
    digest: String,
    violations: Vec<ViolationReport>,
    /// Whether an expectation is undecided, or the linearizability check ran out of budget.
    undecided: bool,
    /// The reason why linearizability is unknown, if it is.
    linearizability_unchecked: Option<&'static str>,
    /// The reason why progress after the last fault could not be checked, if any.
    progress_unchecked: Option<String>,
    /// The violations of progress after the last fault. They fail only a scenario without expectations, because one
    /// with expectations may show a stall on purpose.
    progress_violations: Vec<ViolationReport>,
    expectations: Vec<ExpectationReport>,
    /// The accepted membership changes and leadership transfers, with their outcomes.
    accepted: Vec<ResponseReport>,
    /// The operator requests that were rejected or had no effect.
    rejected: Vec<ResponseReport>,
    /// Why the cluster cannot commit at the end, if it cannot.
    #[serde(rename = "lacks")]
    stall_reason: Option<String>,
    /// Epoch changes, and the times at which the number of Byzantine nodes exceeded f.
    voters: Vec<VotersReport>,
    coverage: BTreeMap<&'static str, u64>,
    replay: String,
}

#[derive(Serialize)]
struct EventReport {
    at_ms: f64,
    text: String,
}

#[derive(Serialize)]
struct ExpectationReport {
    text: String,
    sentence: String,
    held: bool,
    /// Whether the check is undecided.
    undecided: bool,
    detail: String,
}

#[derive(Serialize)]
struct VotersReport {
    at_ms: f64,
    /// Whether the fault bound is exceeded, so that the protocol's guarantees no longer hold.
    warning: bool,
    text: String,
}

impl From<&SummaryEvent> for EventReport {
    fn from(event: &SummaryEvent) -> Self {
        Self { at_ms: report::millis(event.at), text: event.text.clone() }
    }
}

impl From<VoterEvent> for VotersReport {
    fn from(change: VoterEvent) -> Self {
        Self { at_ms: report::millis(change.at), warning: change.too_many, text: change.text }
    }
}

impl From<&ExpectationResult> for ExpectationReport {
    fn from(result: &ExpectationResult) -> Self {
        let held = result.held == Some(true);
        let undecided = result.is_undecided();
        let detail = if result.settled.is_some() { &result.detail } else { NOT_EVALUATED };
        Self {
            text: result.text.clone(),
            sentence: result.sentence.clone(),
            held,
            undecided,
            detail: detail.to_owned(),
        }
    }
}

/// Runs the simulation up to `until`, processing at most `max_events` events. The limit is checked after each event,
/// because with zero latency any number of events can share one timestamp. Calls `after_step` after each event.
///
/// # Errors
/// Fails if the run exceeds `max_events` events, or if `after_step` fails.
pub fn run_with_event_limit(
    max_events: u64,
    run: &mut Run,
    until: Time,
    file: &str,
    mut after_step: impl FnMut(&mut Run) -> Result<(), Failure>,
) -> Result<(), Failure> {
    while run.next_at().is_some_and(|at| at <= until) {
        run.step();
        after_step(run)?;
        if run.simulation().events() > max_events {
            let now = report::millis(run.simulation().now());
            let end = report::millis(run.until());
            return Err(Failure::input(format!(
                "{file}: the run exceeded the limit of {max_events} events after {now} of {end} ms: \
                 use longer timers, fewer clients, or an earlier \"until\""
            )));
        }
    }
    Ok(())
}

/// Runs to the end, and checks progress after the last fault.
fn run_monitored(run: &mut Run, file: &str, collector: &mut Collector) -> Result<ProgressResult, Failure> {
    let mut monitor = ProgressMonitor::new(run);
    while let Some(at) = monitor.next_at() {
        run_with_event_limit(MAX_EVENTS, run, at, file, |run| collector.collect(run))?;
        monitor.advance(run);
    }
    let until = run.until();
    run_with_event_limit(MAX_EVENTS, run, until, file, |run| collector.collect(run))?;
    let mut progress = monitor.finish(run);
    collector.collect(run)?;
    // The liveness check assumes that the faults end and requests follow. Only generated runs guarantee that.
    if progress.unchecked.is_some() {
        progress.violations.retain(|violation| property::RECOVERY.contains(&violation.property.as_str()));
    }
    Ok(progress)
}

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    let Some(source) = &arguments.scenario else { return crate::scenario::print_names(arguments.format) };
    let original = crate::scenario::read(source)?;
    let is_built_in = !crate::scenario::is_file(source);
    let scenario = arguments.overrides.apply(&original, is_built_in)?;
    let file = source.display().to_string();
    let mut run = Run::new(&scenario).map_err(|error| Failure::input(error.in_file(&file)))?;
    // As on the page, a built-in step is skipped if the changed run has no leader at its time.
    run.set_lenient(is_built_in && scenario != original);

    let mut collector = Collector { summary: Summary::new(&scenario), ..Collector::default() };
    match &arguments.trace {
        Some(path) => collector.trace = Some(TraceWriter::new(path)?),
        None => run.set_recording_level(collector.summary.recording_level()),
    }
    let progress = run_monitored(&mut run, &file, &mut collector)?;
    if let Some(trace) = collector.trace {
        trace.finish(&run)?;
    }

    // Decide whether the run has failed.
    let (violations, undecided) = find_violations(&run);
    let linearizability_unchecked =
        if undecided { Some(UNDECIDED) } else { run.simulation().why_unchecked(property::LINEARIZABILITY) };
    let expects_violation = original.expect.iter().flat_map(|expect| &expect.facts).any(is_violation);
    let expects_live = scenario.expect.iter().flat_map(|expect| &expect.facts).any(|fact| *fact == Fact::Live);
    let requires_progress = expects_live || run.expectations().is_empty();
    let has_failed_expectation = run.expectations().iter().any(|result| result.held == Some(false));
    let has_unexpected_violation = !violations.is_empty() && !expects_violation;
    let lacks_progress = !progress.violations.is_empty() && requires_progress;
    let failed = run.error().is_some() || has_failed_expectation || has_unexpected_violation || lacks_progress;
    // A changed built-in scenario is only a template, but the author of a file relies on each expectation.
    let dropped = if is_built_in { Vec::new() } else { variant::dropped_expectations(&original, &scenario) };
    let undecided = undecided
        || run.expectations().iter().chain(&dropped).any(ExpectationResult::is_undecided)
        // One early response satisfies `live`, and an overload then hides any stall.
        || (expects_live && progress.unchecked == Some(Unchecked::Bandwidth));

    // Assemble the report.
    let voters = voters::voter_events(&collector.voter_records);
    let responses = response_reports(&collector.responses, scenario.protocol, &scenario.names());
    let events = notable_events(&mut run, collector.summary, &responses, &voters);
    let (rejected, accepted) = responses.into_iter().partition(ResponseReport::is_rejection);
    let mut report = Report {
        failed,
        left_out: variant::describe_omissions(&original, &scenario),
        summary: run_summary::select(&events, text::MAX_LINES).into_iter().map(Into::into).collect(),
        accepted,
        rejected,
        voters: voters.into_iter().map(Into::into).collect(),
        undecided,
        linearizability_unchecked,
        ..make_report(&run, &violations, &progress, &arguments.base_url)
    };
    report.expectations.extend(dropped.iter().map(ExpectationReport::from));

    if arguments.format.json {
        report::print_json(&report)?;
    } else {
        let mut footer = Vec::new();
        if failed || undecided {
            footer.push(format!("again:   {}", arguments.overrides.replay_command(&file)));
        }
        let link = short_link(&scenario, &arguments.base_url);
        footer.push(report::format_view_hint(link.as_ref().unwrap_or(&report.replay)));
        // An unmet expectation of linearizability already has a line of its own.
        let mentions =
            text::Mentions { progress: expects_live || arguments.verbose, linearizability: arguments.verbose };
        report::print(&text::render(&report, &events, mentions, footer))?;
    }
    Ok(report::exit_code(failed, undecided))
}

/// Returns the candidates for the summary. Warnings have rank 0, so they are selected first.
fn notable_events(
    run: &mut Run,
    summary: Summary,
    responses: &[ResponseReport],
    voters: &[VoterEvent],
) -> Vec<SummaryEvent> {
    let mut events = summary.finish();
    let mut ranks = BTreeMap::new();
    for response in responses {
        let rank = ranks.entry(response.outcome).or_insert(0);
        if !response.is_rejection() {
            *rank += 1;
        }
        events.push(SummaryEvent { at: response.at, text: response.text.trim_end_matches('.').into(), rank: *rank });
    }
    for change in voters {
        let (prefix, rank) = if change.too_many { ("warning: ", 0) } else { ("", run_summary::MAJOR_RANK) };
        events.push(SummaryEvent { at: change.at, text: format!("{prefix}{}", change.text), rank });
    }
    for (rank, (at, error)) in run.take_skipped().into_iter().enumerate() {
        events.push(SummaryEvent { at, text: format!("skipped {error}"), rank });
    }
    events
}

/// Returns a link by name, if `scenario` is an unchanged built-in one.
fn short_link(scenario: &Scenario, base_url: &str) -> Option<String> {
    let built_in = scenarios::by_name(&scenario.name)?;
    if Scenario::from_toml(built_in.toml).as_ref() != Ok(scenario) {
        return None;
    }
    Some(format!("{}#scenario={}", base_url.trim_end_matches('#'), built_in.id))
}

fn is_violation(fact: &Fact) -> bool {
    matches!(fact, Fact::Violation(_))
}

/// Returns all violations, including linearizability, and whether that check is undecided.
fn find_violations(run: &Run) -> (Vec<Violation>, bool) {
    let simulation = run.simulation();
    let mut violations = simulation.violations().to_vec();
    let verdict = linearizable::check(simulation.history(), LINEARIZABILITY_BUDGET);
    let undecided = verdict == Verdict::Undecided;
    if let Verdict::NotLinearizable(detail) = verdict {
        let property = property::LINEARIZABILITY.into();
        violations.push(Violation { at: simulation.now(), node: None, property, detail });
    }
    (violations, undecided)
}

fn make_report(run: &Run, violations: &[Violation], progress: &ProgressResult, base_url: &str) -> Report {
    let simulation = run.simulation();
    let mut expectations: Vec<ExpectationReport> = run.expectations().iter().map(Into::into).collect();
    for (expectation, sentence) in expectations.iter_mut().zip(run.expectation_sentences()) {
        expectation.sentence = sentence;
    }
    if let Some(error) = run.error() {
        expectations.push((&ExpectationResult::from_step_error(error, simulation.now())).into());
    }
    let scenario = run.scenario();
    let to_report = |violation: &Violation| ViolationReport::new(violation, &simulation.setup().names);
    let cursor = violations.first().map_or(Time(0), |violation| violation.at);
    Report {
        name: scenario.name.clone(),
        failed: false,
        left_out: Vec::new(),
        summary: Vec::new(),
        protocol: scenario.protocol.name(),
        nodes: scenario.nodes.len(),
        spares: if scenario.voters.is_empty() { 0 } else { scenario.nodes.len() - scenario.voters.len() },
        profile: scenario.settings.profile(scenario.protocol).map(|profile| profile.name()),
        seed: scenario.seed,
        virtual_ms: report::millis(simulation.now()),
        events: simulation.events(),
        committed: simulation.decided().len(),
        digest: simulation.digest().to_string(),
        violations: violations.iter().map(to_report).collect(),
        undecided: false,
        linearizability_unchecked: None,
        progress_unchecked: progress.unchecked.map(|reason| reason.to_string()),
        progress_violations: progress.violations.iter().map(to_report).collect(),
        expectations,
        accepted: Vec::new(),
        stall_reason: View::of(simulation).explain_stall(),
        rejected: Vec::new(),
        voters: Vec::new(),
        coverage: report::counters_by_name(simulation.coverage()),
        replay: report::share_link(base_url, scenario, cursor, Some(simulation.digest())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_limit_stops_run_with_hint() {
        let timers = "nodes = 3\n[protocol-config]\nheartbeat = \"100us\"\n";
        let no_time = "nodes = 1\ndisk = \"0s\"\n[network]\nlatency = \"0s\"\n\
                       [[client]]\noperations = 4000000000\nthink = \"0s\"\nreads = \"lease\"\n";
        for text in [timers, no_time] {
            let scenario = Scenario::from_toml(&format!("protocol = \"raft\"\n{text}")).expect("a scenario");
            let mut run = Run::new(&scenario).expect("valid scenario");
            let message = run_with_event_limit(2_000, &mut run, scenario.until, "x.toml", |_| Ok(()))
                .expect_err("over limit")
                .to_string();
            let start = "x.toml: the run exceeded the limit of 2000 events after ";
            assert!(message.starts_with(start) && message.contains(" of 10000 ms: use longer timers"), "{message}");
        }
    }
}
