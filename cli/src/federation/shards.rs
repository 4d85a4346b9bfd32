//! `quorumscope federation run` and `explore` for partitioned state.

use std::process::ExitCode;

use quorumscope_federation::shard::Rules;
use quorumscope_federation_lab::shards;

use super::{Explore, Outcome, Run, outcome, rules, time_line};
use crate::failure::Failure;
use crate::report::{exit_code, print};

/// Returns the script selected by `run`, if it is a shard script.
pub fn script(run: &Run) -> Option<shards::Script> {
    let seed = run.seed.unwrap_or(1);
    let script = run.script.as_deref().map_or_else(|| run.shards.then(|| shards::heavy(seed)), shards::named)?;
    Some(without(shards::Script { seed, ..script }, &run.without))
}

pub fn tell_file(mut script: shards::Script, run: &Run) -> Result<ExitCode, Failure> {
    script.seed = run.seed.unwrap_or(script.seed);
    tell(without(script, &run.without), false)
}

pub fn tell(script: shards::Script, shrink: bool) -> Result<ExitCode, Failure> {
    let report = shards::run(&if shrink { shards::shrink(script) } else { script });
    print(&time_line(&report, &format!("{} answers, {} writes", report.coverage.answers, report.coverage.writes)))?;
    Ok(exit_code(report.violation.is_some(), false))
}

pub fn explore(explore: &Explore, seed: u64) -> Outcome {
    let report = shards::run(&without(shards::heavy(seed), &explore.without));
    outcome(&report, report.coverage.counters())
}

fn without(mut script: shards::Script, names: &[String]) -> shards::Script {
    script.settings.rules = rules(names).fold(script.settings.rules, Rules::without);
    script
}
