//! `quorumscope federation run` and `explore` for partitioned state.

use std::process::ExitCode;

use quorumscope_cli_common::failure::Failure;
use quorumscope_cli_common::report::{Format, exit_code};
use quorumscope_federation::shard::Rules;
use quorumscope_federation_lab::shards;

use super::{ExploreOptions, RunOptions, RunSummary, format_timeline, parse_rules, summarize_run};

/// Returns the script selected by `run`, if it is a shard script.
pub fn select_script(run: &RunOptions) -> Option<shards::Script> {
    let seed = run.seed.unwrap_or(1);
    let script = match run.script.as_deref() {
        Some(name) => shards::named(name)?,
        None if run.sharded => shards::heavy(seed),
        None => return None,
    };
    Some(disable_rules(shards::Script { seed, ..script }, &run.rule_off))
}

pub fn run_file(mut script: shards::Script, run: &RunOptions, format: Format) -> Result<ExitCode, Failure> {
    script.seed = run.seed.unwrap_or(script.seed);
    run_script(disable_rules(script, &run.rule_off), false, format)
}

pub fn run_script(script: shards::Script, shrink: bool, format: Format) -> Result<ExitCode, Failure> {
    let report = shards::run(&if shrink { shards::shrink(script) } else { script });
    let totals = format!("{} answers, {} writes", report.coverage.answers, report.coverage.writes);
    format.print(format_timeline(&report, &totals))?;
    Ok(exit_code(report.violation.is_some(), false))
}

pub fn run_seed(explore: &ExploreOptions, seed: u64) -> RunSummary {
    let report = shards::run(&disable_rules(shards::heavy(seed), &explore.rule_off));
    summarize_run(&report, report.coverage.counters())
}

fn disable_rules(mut script: shards::Script, names: &[String]) -> shards::Script {
    script.settings.rules = parse_rules(names).fold(script.settings.rules, Rules::without);
    script
}
