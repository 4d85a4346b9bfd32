//! `quorumscope federation`: simulates and manages federations, whose agents survive the failure of their hosts.

mod members;
mod shards;

use std::fmt::{Display, Write as _};
use std::fs::File;
use std::io::Read as _;
use std::ops::Range;
use std::panic::{self, AssertUnwindSafe};
use std::path::Path;
use std::process::ExitCode;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Instant;

use quorumscope_cli_common::failure::Failure;
use quorumscope_cli_common::input::parse_seeds;
use quorumscope_cli_common::parallel;
use quorumscope_cli_common::report::{Format, Output, exit_code, millis};
use quorumscope_cli_system::number::integer;
use quorumscope_core::types::Time;
use quorumscope_federation::agent::Wasm;
use quorumscope_federation::rules::{Rule, Rules, UnknownRule};
use quorumscope_federation::shard;
use quorumscope_federation_lab::agents::{self, Options, Script, generate, named};
use quorumscope_federation_lab::scenario::{self, Player, Scenario};
use quorumscope_federation_lab::sim::Report;
use quorumscope_figure::rich_text;
use serde_json::{Value, json};

/// The column at which the text of a timeline entry starts, after its time and its source.
const TEXT_COLUMN: usize = 21;

/// Simulate a federation of agents, or manage the nodes of a running one
#[derive(Debug, clap::Args)]
pub struct Arguments {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    format: Format,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Simulate one run and print its timeline
    #[command(after_help = "Examples:
  quorumscope federation run host-lost
  quorumscope federation run fence-records --rule-off fence-records")]
    Run(RunOptions),
    /// Check many seeded runs
    #[command(after_help = "Examples:
  quorumscope federation explore --seeds 20
  quorumscope federation explore --sharded --seeds 100..200")]
    Explore(ExploreOptions),
    /// List the rules that --rule-off accepts
    #[command(after_help = "Example:\n  quorumscope federation rules")]
    Rules,
    #[command(flatten)]
    Members(members::Command),
}

#[derive(Debug, clap::Args)]
struct RunOptions {
    /// A scenario FILE.toml, an example such as host-lost, or a rule name to run its witness [default: heavy faults]
    #[arg(value_name = "SCRIPT")]
    script: Option<String>,
    /// The seed [default: 1]
    #[arg(long, value_name = "N", value_parser = integer::<u64>(0..=u64::MAX))]
    seed: Option<u64>,
    /// Run this case of `explore --migration`
    #[arg(long, value_name = "CASE", conflicts_with = "script", value_parser = integer::<usize>(1..=48))]
    kills: Option<usize>,
    /// Run this seed of `explore --multi-region`
    #[arg(long, conflicts_with_all = ["script", "kills", "sharded"])]
    multi_region: bool,
    /// Run this seed of `explore --sharded`
    #[arg(long, conflicts_with_all = ["script", "kills"])]
    sharded: bool,
    /// Disable a rule; may be repeated
    #[arg(long, value_name = "RULE", value_parser = parse_rule_name)]
    rule_off: Vec<String>,
    /// Shrink the run first: drop steps that are not needed to reproduce the failure
    #[arg(long)]
    shrink: bool,
}

#[derive(Debug, clap::Args)]
struct ExploreOptions {
    /// Seeds to run: a range (end exclusive), or a count that starts at 0
    #[arg(long, value_name = "A..B|N", default_value = "0..1000", value_parser = parse_seeds)]
    seeds: Range<u64>,
    /// For each seed, kill the source or target of a migration at each step, and both at each pair of steps (48 cases)
    #[arg(long)]
    migration: bool,
    /// Run three or four regions under a global group
    #[arg(long, conflicts_with_all = ["migration", "sharded"])]
    multi_region: bool,
    /// Check sharded keys, with ranges that split and move
    #[arg(long, conflicts_with = "migration")]
    sharded: bool,
    /// Disable a rule; may be repeated
    #[arg(long, value_name = "RULE", value_parser = parse_rule_name)]
    rule_off: Vec<String>,
    /// Number of threads [default: one per core]
    #[arg(long, value_name = "N", value_parser = integer::<usize>(1..=1_024))]
    jobs: Option<usize>,
}

/// Runs a subcommand.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    let format = arguments.format;
    match &arguments.command {
        Command::Run(run) => run_script(run, format),
        Command::Explore(explore) => explore_seeds(explore, format),
        Command::Members(command) => members::run(command, format),
        Command::Rules => list_rules(format),
    }
}

fn list_rules(format: Format) -> Result<ExitCode, Failure> {
    let agent_rules = Rule::ALL.iter().map(|rule| (rule.name(), rule.sentence()));
    let shard_rules = shard::Rule::ALL.iter().map(|rule| (rule.name(), rule.sentence()));
    for (name, sentence) in agent_rules.chain(shard_rules) {
        let json = json!({ "name": name, "description": sentence });
        format.print(Output::new(json, format!("{name:<21} {sentence}")))?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Validates a rule name from either the agent or the shard simulation.
fn parse_rule_name(name: &str) -> Result<String, UnknownRule> {
    Rule::from_str(name).map(drop).or(shard::Rule::from_str(name).map(drop))?;
    Ok(name.to_owned())
}

/// Parses the rules of one simulation from `names`, skipping those of the other simulation.
fn parse_rules<R: FromStr>(names: &[String]) -> impl Iterator<Item = R> {
    names.iter().filter_map(|name| name.parse().ok())
}

fn options_without(rules_off: &[String]) -> Options {
    Options { rules: parse_rules(rules_off).fold(Rules::default(), Rules::without), ..Options::default() }
}

/// Generates the script for `seed`: the migration crash case `case` (1-based) if given, otherwise heavy faults in one
/// cluster or across regions.
fn generate_script(seed: u64, case: Option<usize>, regions: bool) -> Script {
    match case.and_then(|case| generate::kills().nth(case - 1)) {
        Some(kills) => generate::migration(seed, kills),
        None if regions => generate::regions(seed),
        None => generate::heavy(seed),
    }
}

fn run_script(run: &RunOptions, format: Format) -> Result<ExitCode, Failure> {
    if let Some(file) = run.script.as_ref().filter(|name| name.contains(['.', '/'])) {
        return run_file(Path::new(file), run, format);
    }
    if let Some(script) = shards::select_script(run) {
        return shards::run_script(script, run.shrink, format);
    }

    let mut script = match &run.script {
        None => generate_script(run.seed.unwrap_or(1), run.kills, run.multi_region),
        Some(name) => named::script(name).ok_or_else(|| {
            Failure::input(format!(
                "unknown script \"{name}\": expected a rule name or one of {}, {}",
                named::EXAMPLES.join(", "),
                quorumscope_federation_lab::shards::EXAMPLE
            ))
        })?,
    };
    script.seed = run.seed.unwrap_or(script.seed);
    if run.shrink {
        script = agents::shrink(script, &options_without(&run.rule_off));
    }
    let report = agents::run(
        &script,
        &Options { timeline: true, runtime: Arc::new(Wasm::builtin()), ..options_without(&run.rule_off) },
    );
    format.print(format_timeline(&report, &format_totals(&report)))?;
    Ok(exit_code(report.violation.is_some(), false))
}

fn run_file(path: &Path, run: &RunOptions, format: Format) -> Result<ExitCode, Failure> {
    if run.shrink {
        return Err(Failure::input("--shrink cannot be used with a file, whose expectations need all steps"));
    }

    let mut text = String::new();
    let read = File::open(path).and_then(|file| file.take(scenario::MAX_BYTES as u64 + 1).read_to_string(&mut text));
    read.map_err(|error| Failure::reading(path, &error))?;
    let invalid_file = |error| Failure::input(format!("{}: {error}", path.display()));
    if scenario::ShardScenario::is_shard_scenario(&text) {
        return shards::run_file(scenario::ShardScenario::read(&text).map_err(invalid_file)?.script, run, format);
    }

    let mut scenario = Scenario::read(&text).map_err(invalid_file)?;
    scenario.script.seed = run.seed.unwrap_or(scenario.script.seed);
    scenario.disabled_rules.extend(parse_rules::<Rule>(&run.rule_off));
    let mut player = Player::new(scenario, Arc::new(Wasm::builtin()));
    player.run_until(player.scenario().end);

    let mut results = String::new();
    let mut failed = false;
    let mut expectations = Vec::new();
    for (expectation, met_at) in player.expectations() {
        failed |= met_at.is_none();
        let _ = writeln!(results, "{:<9}  {expectation}", if met_at.is_some() { "met" } else { "NOT MET" });
        expectations.push(json!({ "text": expectation.to_string(), "held": met_at.is_some() }));
    }

    let mut questions = Vec::new();
    for (number, question) in player.scenario().questions.iter().enumerate() {
        let choice = player.answer(number).and_then(|(choice, _)| question.page.choices.get(choice));
        let answer = choice.map(|choice| rich_text::plain(&choice.statement));
        let text = rich_text::plain(&question.page.question.text);
        let _ = writeln!(results, "{:<9}  {text} {}", "question", answer.as_deref().unwrap_or("No choice came true"));
        questions.push(json!({ "text": text, "answer": answer }));
    }

    let has_settled = player.has_settled();
    let report = player.report();
    let mut output = format_timeline(&report, &format_totals(&report));
    if !has_settled && report.violation.is_none() {
        let reason = "a fault lasts, or the run ends before the cluster has settled";
        let _ = writeln!(output.text, "progress not checked: {reason}");
        output.json["progress_unchecked"] = reason.into();
    }
    output.text += &results;
    output.json["expectations"] = expectations.into();
    output.json["questions"] = questions.into();
    format.print(output)?;
    Ok(exit_code(failed || report.violation.is_some(), false))
}

fn format_seconds(time: Time) -> String {
    format!("{:>3}.{:03} s", time.0 / 1_000_000, time.0 / 1_000 % 1_000)
}

fn format_totals(report: &agents::Report) -> String {
    format!("{} answers, {} records", report.coverage.answers, report.coverage.records)
}

/// Formats a run as a timeline. The last line shows the violation, or `totals` if there is none.
fn format_timeline<C>(report: &Report<impl Display, C, impl Display>, totals: &str) -> Output {
    let mut text = String::new();
    let mut lines = Vec::new();
    for line in &report.timeline {
        lines.push((None::<u32>, line));
    }
    for (number, region_lines) in (1..).zip(&report.regions) {
        for line in region_lines {
            lines.push((Some(number), line));
        }
    }
    lines.sort_by_key(|(_, (time, _))| *time);

    let mut timeline = Vec::new();
    for (region, (time, line)) in lines {
        let level = match region {
            Some(number) => format!("region {number}  "),
            None if report.regions.is_empty() => String::new(),
            None => "global    ".to_owned(),
        };
        let indent = format!("\n{}", " ".repeat(TEXT_COLUMN + level.len()));
        let _ = writeln!(text, "{}  {level}{}", format_seconds(*time), line.to_string().replace('\n', &indent));
        timeline.push(json!({ "at_ms": millis(*time), "region": region, "text": line.to_string() }));
    }
    let _ = match &report.violation {
        Some(violation) => writeln!(text, "{}  FAILED: {violation}", format_seconds(report.ended_at)),
        None => writeln!(text, "{}  all invariants hold: {totals}", format_seconds(report.ended_at)),
    };

    let json = json!({
        "violation": report.violation.as_ref().map(ToString::to_string),
        "virtual_ms": millis(report.ended_at),
        "events": report.events,
        "digest": report.digest.to_string(),
        "timeline": timeline,
    });
    Output::new(json, text)
}

/// The result of one run: its coverage counters and its violation, if any.
type RunSummary = (Vec<(String, u64)>, Option<String>);

fn summarize_run<C, L>(report: &Report<impl Display, C, L>, mut counters: Vec<(String, u64)>) -> RunSummary {
    counters.insert(0, ("events".into(), report.events));
    (counters, report.violation.as_ref().map(ToString::to_string))
}

fn explore_seeds(explore: &ExploreOptions, format: Format) -> Result<ExitCode, Failure> {
    let cases = if explore.migration { generate::kills().count() as u64 } else { 1 };
    let first_seed = explore.seeds.start;
    let runs = (explore.seeds.end - explore.seeds.start) * cases;
    let seed_and_case = |run: u64| {
        let case = if explore.migration { Some((run % cases) as usize + 1) } else { None };
        (first_seed + run / cases, case)
    };

    let started = Instant::now();
    let options = options_without(&explore.rule_off);
    let check = |(seed, case)| {
        if explore.sharded {
            return shards::run_seed(explore, seed);
        }
        let report = agents::run(&generate_script(seed, case, explore.multi_region), &options);
        summarize_run(&report, report.coverage.counters())
    };
    let run_nth = |_, run| match panic::catch_unwind(AssertUnwindSafe(|| check(seed_and_case(run)))) {
        Ok((counters, violation)) => Ok((counters, violation.map(|violation| (run, violation)))),
        Err(_) => Err(Failure::environment("a run panicked: report this as a bug")),
    };

    let mut coverage = Vec::new();
    let mut failures = Vec::new();
    let threads = parallel::thread_count(explore.jobs);
    parallel::sweep(
        0..runs,
        threads,
        run_nth,
        |(_, failure)| failure.is_some(),
        |(counters, failure)| {
            add_counters(&mut coverage, counters);
            if let Some(failure) = failure {
                failures.push(failure);
            }
        },
    )?;

    if let Some((run, violation)) = failures.into_iter().min() {
        let (seed, case) = seed_and_case(run);
        let replay = replay_command(explore, seed, case);
        let json = json!({ "first_failure": { "seed": seed, "violation": violation, "command": replay } });
        format.print(Output::new(json, format!("seed {seed} FAILED: {violation}\nreplay: {replay}")))?;
        return Ok(exit_code(true, false));
    }

    let seconds = started.elapsed().as_secs_f64();
    let mut text = format!("all invariants hold in {runs} runs ({seconds:.1} s)\n");
    text.extend(coverage.iter().map(|(name, count)| format!("{count:>12}  {name}\n")));
    let coverage: Value = coverage.into_iter().map(|(name, count)| (name.replace(' ', "_"), count)).collect();
    let json = json!({ "first_failure": null, "runs": runs, "seconds": seconds, "coverage": coverage });
    format.print(Output::new(json, text))?;
    Ok(ExitCode::SUCCESS)
}

/// Returns the command line that reproduces and shrinks a failed run.
fn replay_command(explore: &ExploreOptions, seed: u64, case: Option<usize>) -> String {
    let mut command = format!("quorumscope federation run --seed {seed}");
    if let Some(case) = case {
        command += &format!(" --kills {case}");
    }
    if explore.multi_region {
        command += " --multi-region";
    }
    if explore.sharded {
        command += " --sharded";
    }
    for rule in &explore.rule_off {
        command += &format!(" --rule-off {rule}");
    }
    command + " --shrink"
}

/// Adds a run's counters to `totals`, which is empty or lists the same counters.
fn add_counters(totals: &mut Vec<(String, u64)>, counters: Vec<(String, u64)>) {
    if totals.is_empty() {
        *totals = counters;
        return;
    }
    for ((_, total), (_, count)) in totals.iter_mut().zip(counters) {
        *total += count;
    }
}
