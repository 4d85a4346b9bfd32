//! `quorumscope federation`: simulates and manages federations, whose agents survive the failure of their hosts.

mod shards;

use std::fmt::{Display, Write as _};
use std::fs::File;
use std::io::Read as _;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Instant;

use quorumscope_core::types::{Time, TimeDelta};
use quorumscope_federation::agent::Wasm;
use quorumscope_federation::detector::Phi;
use quorumscope_federation::rules::{NotARule, Rule, Rules};
use quorumscope_federation::shard;
use quorumscope_federation::topology::Topology;
use quorumscope_federation_lab::agents::measure::detector::{self, Method};
use quorumscope_federation_lab::agents::measure::{scheduler, topology};
use quorumscope_federation_lab::agents::{self, Options, Script, draw, named};
use quorumscope_federation_lab::scenario::{self, Player, Scenario};
use quorumscope_federation_lab::sim::Report;

use crate::failure::Failure;
use crate::number::whole;
use crate::report::{exit_code, print};

/// Simulate a federation of agents, or manage the nodes of a running one
#[derive(Debug, clap::Args)]
pub struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Simulate one run and print its timeline
    Run(Run),
    /// Check many seeded runs
    Explore(Explore),
    /// List the rules that --without accepts
    Rules,
    /// Measure the failure detector, the scheduler or the topologies
    Measure {
        /// What to measure
        #[arg(value_enum)]
        what: Measurement,
        /// Plot the scheduler's timings to this SVG file
        #[arg(long, value_name = "FILE")]
        picture: Option<PathBuf>,
    },
    #[command(flatten)]
    Members(crate::native::members::Command),
}

#[derive(Debug, clap::Args)]
struct Run {
    /// A scenario FILE.toml, an example such as host-lost, or a rule name to run its witness [default: heavy faults]
    #[arg(value_name = "SCRIPT")]
    script: Option<String>,
    /// The seed [default: 1]
    #[arg(long, value_name = "N", value_parser = whole::<u64>(0..=u64::MAX))]
    seed: Option<u64>,
    /// Run this case of `explore --migration`
    #[arg(long, value_name = "CASE", conflicts_with = "script", value_parser = whole::<usize>(1..=48))]
    kills: Option<usize>,
    /// Run this seed of `explore --regions`
    #[arg(long, conflicts_with_all = ["script", "kills", "shards"])]
    regions: bool,
    /// Run this seed of `explore --shards`
    #[arg(long, conflicts_with_all = ["script", "kills"])]
    shards: bool,
    /// Disable a rule
    #[arg(long, value_name = "RULE", value_parser = rule_name)]
    without: Vec<String>,
    /// Shrink the run first: drop steps that are not needed to reproduce the failure
    #[arg(long)]
    shrink: bool,
}

#[derive(Debug, clap::Args)]
struct Explore {
    /// The number of seeds
    #[arg(long, value_name = "N", default_value = "1000", value_parser = whole::<u64>(1..=1 << 32))]
    seeds: u64,
    /// The first seed
    #[arg(long, value_name = "N", default_value = "0", value_parser = whole::<u64>(0..=1 << 53))]
    first: u64,
    /// For each seed, kill the source or target of a migration at each step, and both at each pair of steps (48 cases)
    #[arg(long)]
    migration: bool,
    /// Run three or four regions under a global group
    #[arg(long, conflicts_with_all = ["migration", "shards"])]
    regions: bool,
    /// Check sharded keys, with ranges that split and move
    #[arg(long, conflicts_with = "migration")]
    shards: bool,
    /// Disable a rule
    #[arg(long, value_name = "RULE", value_parser = rule_name)]
    without: Vec<String>,
    /// Number of threads [default: one per core]
    #[arg(long, value_name = "N", value_parser = whole::<usize>(1..=1_024))]
    jobs: Option<usize>,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Measurement {
    /// Detection time versus false positives, for five methods
    Detector,
    /// Time to place agents, by cluster size
    Scheduler,
    /// Messages per node, and the time for a failure verdict to propagate
    Topology,
}

/// Runs a subcommand.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    match &arguments.command {
        Command::Run(run) => return tell(run),
        Command::Explore(explore) => return sweep(explore),
        Command::Members(command) => return crate::native::members::run(command),
        Command::Rules => {
            let of_shards = shard::Rule::ALL.iter().map(|rule| (rule.name(), rule.sentence()));
            let mut rules = Rule::ALL.iter().map(|rule| (rule.name(), rule.sentence())).chain(of_shards);
            rules.try_for_each(|(name, sentence)| print(&format!("{name:<21} {sentence}\n")))
        }
        Command::Measure { what: Measurement::Scheduler, picture } => measure_scheduler(picture.as_deref()),
        Command::Measure { picture: Some(_), .. } => {
            Err(Failure::input("only `measure scheduler` draws a picture; remove --picture"))
        }
        Command::Measure { what: Measurement::Detector, .. } => measure_detector(),
        Command::Measure { what: Measurement::Topology, .. } => measure_topology(),
    }?;
    Ok(ExitCode::SUCCESS)
}

/// Validates a rule name from either the agent or the shard simulation.
fn rule_name(name: &str) -> Result<String, NotARule> {
    Rule::from_str(name).map(drop).or(shard::Rule::from_str(name).map(drop))?;
    Ok(name.to_owned())
}

/// Parses the rules of one simulation from `names`, skipping those of the other simulation.
fn rules<R: FromStr>(names: &[String]) -> impl Iterator<Item = R> {
    names.iter().filter_map(|name| name.parse().ok())
}

fn options(without: &[String]) -> Options {
    Options { rules: rules(without).fold(Rules::default(), Rules::without), ..Options::default() }
}

/// Generates the script for `seed`: the migration crash case `case` (1-based) if given, otherwise heavy faults in one
/// cluster or across regions.
fn drawn(seed: u64, case: Option<usize>, regions: bool) -> Script {
    match case.and_then(|case| draw::kills().nth(case - 1)) {
        Some(kills) => draw::migration(seed, kills),
        None if regions => draw::regions(seed),
        None => draw::heavy(seed),
    }
}

fn tell(run: &Run) -> Result<ExitCode, Failure> {
    if let Some(file) = run.script.as_ref().filter(|name| name.contains(['.', '/'])) {
        return tell_file(Path::new(file), run);
    }
    if let Some(script) = shards::script(run) {
        return shards::tell(script, run.shrink);
    }
    let mut script = match &run.script {
        None => drawn(run.seed.unwrap_or(1), run.kills, run.regions),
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
        script = agents::shrink(script, &options(&run.without));
    }
    let report =
        agents::run(&script, &Options { tell: true, runtime: Arc::new(Wasm::shipped()), ..options(&run.without) });
    print(&time_line(&report, &totals(&report)))?;
    Ok(exit_code(report.violation.is_some(), false))
}

fn tell_file(path: &Path, run: &Run) -> Result<ExitCode, Failure> {
    if run.shrink {
        return Err(Failure::input("--shrink cannot be used with a file, whose expectations need all steps"));
    }
    let mut text = String::new();
    let read = File::open(path).and_then(|file| file.take(scenario::MAX_BYTES as u64 + 1).read_to_string(&mut text));
    read.map_err(|error| Failure::reading(path, &error))?;
    let wrong = |error| Failure::input(format!("{}: {error}", path.display()));
    if scenario::ShardScenario::is_meant(&text) {
        return shards::tell_file(scenario::ShardScenario::read(&text).map_err(wrong)?.script, run);
    }
    let mut scenario = Scenario::read(&text).map_err(wrong)?;
    scenario.script.seed = run.seed.unwrap_or(scenario.script.seed);
    scenario.without.extend(rules::<Rule>(&run.without));
    let mut player = Player::new(scenario, Arc::new(Wasm::shipped()));
    player.run_until(player.scenario().end);
    let (mut text, mut failed) = (String::new(), false);
    for (expectation, outcome) in player.expectations() {
        failed |= outcome.is_none();
        let _ = writeln!(text, "{:<9}  {expectation}", if outcome.is_some() { "met" } else { "NOT MET" });
    }
    for (number, question) in player.scenario().questions.iter().enumerate() {
        let answer = player.answer(number).and_then(|(choice, _)| question.page.choices.get(choice));
        let _ = writeln!(
            text,
            "{:<9}  {} {}",
            "question",
            question.page.ask.text,
            answer.map_or("No choice came true", |it| &it.say)
        );
    }
    let report = player.report();
    print(&(time_line(&report, &totals(&report)) + &text))?;
    Ok(exit_code(failed || report.violation.is_some(), false))
}

fn seconds(time: Time) -> String {
    format!("{:>3}.{:03} s", time.0 / 1_000_000, time.0 / 1_000 % 1_000)
}

fn totals(report: &agents::Report) -> String {
    format!("{} answers, {} records", report.coverage.answers, report.coverage.records)
}

/// Formats a run as a timeline. The last line shows the violation, or `totals` if there is none.
fn time_line<C>(report: &Report<impl Display, C, impl Display>, totals: &str) -> String {
    let mut text = String::new();
    let own = (if report.regions.is_empty() { "" } else { "global    " }.to_owned(), &report.lines);
    let regions = (1..).zip(&report.regions).map(|(number, lines)| (format!("region {number}  "), lines));
    let levels: Vec<_> = [own].into_iter().chain(regions).collect();
    let mut lines: Vec<_> =
        levels.iter().flat_map(|(level, lines)| lines.iter().map(move |line| (level, line))).collect();
    lines.sort_by_key(|(_, (time, _))| *time);
    for (level, (time, line)) in lines {
        let indent = format!("\n{}", " ".repeat(21 + level.len()));
        let _ = writeln!(text, "{}  {level}{}", seconds(*time), line.to_string().replace('\n', &indent));
    }
    let _ = match &report.violation {
        Some(violation) => writeln!(text, "{}  FAILED: {violation}", seconds(report.ended)),
        None => writeln!(text, "{}  all invariants hold: {totals}", seconds(report.ended)),
    };
    text
}

/// The result of one run: its coverage counters and its violation, if any.
type Outcome = (Vec<(String, u64)>, Option<String>);

fn outcome<C, L>(report: &Report<impl Display, C, L>, mut counters: Vec<(String, u64)>) -> Outcome {
    counters.insert(0, ("events".into(), report.events));
    (counters, report.violation.as_ref().map(ToString::to_string))
}

fn sweep(explore: &Explore) -> Result<ExitCode, Failure> {
    let cases = if explore.migration { draw::kills().count() as u64 } else { 1 };
    let nth = |run: u64| (explore.first + run / cases, explore.migration.then_some((run % cases) as usize + 1));
    let (next, end, started) = (AtomicU64::new(0), AtomicU64::new(explore.seeds * cases), Instant::now());
    let options = options(&explore.without);
    let check = |(seed, case)| {
        if explore.shards {
            return shards::explore(explore, seed);
        }
        let report = agents::run(&drawn(seed, case, explore.regions), &options);
        outcome(&report, report.coverage.counters())
    };
    // Runs start in order and none starts after a failure, so the first failure is found regardless of scheduling.
    let work = || {
        let mut coverage = Vec::new();
        loop {
            let run = next.fetch_add(1, Ordering::Relaxed);
            if run >= end.load(Ordering::Relaxed) {
                return (coverage, None);
            }
            let (counters, violation) = check(nth(run));
            coverage = sum(coverage, counters);
            if let Some(violation) = violation {
                end.fetch_min(run, Ordering::Relaxed);
                return (coverage, Some((run, violation)));
            }
        }
    };
    let jobs = explore.jobs.unwrap_or_else(|| thread::available_parallelism().map_or(1, NonZeroUsize::get));
    let results: Result<Vec<_>, _> = thread::scope(|scope| {
        let threads: Vec<_> = (0..jobs).map(|_| scope.spawn(work)).collect();
        threads.into_iter().map(thread::ScopedJoinHandle::join).collect()
    });
    let results = results.map_err(|_| Failure::environment("a run panicked: report this as a bug"))?;

    if let Some((run, violation)) = results.iter().filter_map(|(_, failed)| failed.as_ref()).min_by_key(|(run, _)| run)
    {
        let (seed, case) = nth(*run);
        let mut replay = format!("quorumscope federation run --seed {seed}");
        replay.extend(case.map(|case| format!(" --kills {case}")));
        replay.extend(explore.regions.then_some(" --regions"));
        replay.extend(explore.shards.then_some(" --shards"));
        replay.extend(explore.without.iter().map(|rule| format!(" --without {rule}")));
        print(&format!("seed {seed} FAILED: {violation}\nreplay: {replay} --shrink\n"))?;
        return Ok(exit_code(true, false));
    }
    let coverage = results.into_iter().map(|(part, _)| part).fold(Vec::new(), sum);
    let mut text =
        format!("all invariants hold in {} runs ({:.1} s)\n", explore.seeds * cases, started.elapsed().as_secs_f64());
    text.extend(coverage.iter().map(|(name, count)| format!("{count:>12}  {name}\n")));
    print(&text)?;
    Ok(ExitCode::SUCCESS)
}

/// Adds two lists of the same counters element-wise. Either may be empty.
fn sum(mut total: Vec<(String, u64)>, part: Vec<(String, u64)>) -> Vec<(String, u64)> {
    total.iter_mut().zip(&part).for_each(|((_, total), (_, count))| *total += count);
    if total.is_empty() { part } else { total }
}

fn measure_detector() -> Result<(), Failure> {
    const HOURS: u64 = 48;
    print(&format!(
        "{:<32}allowed pause  time to detect  false verdicts in {HOURS} h  an hour  longer pauses an hour\n",
        "method"
    ))?;
    let pauses = [0, 250, 500, 750, 1_000, 1_500, 2_000];
    let usual = Method::ALL.into_iter().flat_map(|(method, name)| pauses.map(|pause| (method, name.to_owned(), pause)));
    let hasty = (1..=6).map(|level| (Method::HastyGossip(Phi(level * 1_000)), format!("φ ≥ {level} over gossip"), 0));
    for (method, name, pause_ms) in usual.chain(hasty) {
        let point = detector::measure(method, TimeDelta::from_millis(pause_ms), TimeDelta::from_secs(HOURS * 3_600));
        let (detection_ms, wrong) = (point.detection.0 / 1_000, point.false_verdicts);
        let [hourly, least] = [wrong, point.long_pauses].map(|count| count as f64 / HOURS as f64);
        print(&format!("{name:<32}{pause_ms:>10} ms{detection_ms:>13} ms{wrong:>24}{hourly:>9.2}{least:>23.2}\n"))?;
    }
    Ok(())
}

fn measure_scheduler(picture: Option<&Path>) -> Result<(), Failure> {
    const RUNS: usize = 21;
    print(&format!(
        "nodes  agents  placed  scheduler alone  in the state machine  slowest  (medians of {RUNS} runs)\n"
    ))?;
    let mut rows = Vec::new();
    for nodes in [100, 250, 500, 1_000, 2_000, 4_000] {
        let (agents, mut placed) = (10 * nodes, usize::MAX);
        let load = scheduler::Load::new(nodes, agents);
        let mut sorted_ms = |place: fn(&mut scheduler::Load) -> usize| {
            let mut times = [(); RUNS].map(|()| {
                let mut load = load.clone();
                let started = Instant::now();
                placed = placed.min(place(&mut load));
                started.elapsed().as_secs_f64() * 1e3
            });
            times.sort_by(f64::total_cmp);
            times
        };
        let (alone, all) = (sorted_ms(|load| load.schedule())[RUNS / 2], sorted_ms(scheduler::Load::spawn));
        let (applied, slowest) = (all[RUNS / 2], all[RUNS - 1]);
        print(&format!("{nodes:>5}{agents:>8}{placed:>8}{alone:>14.1} ms{applied:>19.1} ms{slowest:>6.0} ms\n"))?;
        rows.push((agents, [applied, alone]));
    }
    picture.map_or(Ok(()), |path| {
        std::fs::write(path, scheduler::picture(&rows)).map_err(|error| Failure::writing(path, &error))
    })
}

fn measure_topology() -> Result<(), Failure> {
    print("topology       nodes  messages/s  bytes/s  busiest: messages/s  bytes/s   verdict    to all  confirmed\n")?;
    let (mesh, hub, gossip) =
        ((Topology::Mesh, "mesh"), (Topology::HubAndSpoke, "hub and spoke"), (Topology::Gossip, "gossip"));
    for ((topology, name), nodes) in [(mesh, 9), (hub, 49), (hub, 1_000), (gossip, 50), (gossip, 200), (gossip, 1_000)]
    {
        let figures = topology::measure(nodes, topology)
            .ok_or_else(|| Failure::environment("a run failed: report this as a bug"))?;
        let ms = |span: Option<TimeDelta>| span.map_or("-".into(), |span| format!("{} ms", span.0 / 1_000));
        let [verdict, spread, confirmed] = [Some(figures.verdict), figures.spread, Some(figures.confirmed)].map(ms);
        let ((messages, bytes), (most, most_bytes)) = (figures.mean, figures.busiest);
        let cost = format!("{messages:>12}{bytes:>9}{most:>21}{most_bytes:>9}");
        print(&format!("{name:<14}{nodes:>6}{cost}{verdict:>10}{spread:>10}{confirmed:>11}\n"))?;
    }
    Ok(())
}
