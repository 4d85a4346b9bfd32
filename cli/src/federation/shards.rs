//! `quorumscope federation run` and `explore` for partitioned state.

use std::process::ExitCode;
use std::str::FromStr;

use quorumscope_federation::rules::{NotARule, Rule};
use quorumscope_federation::shard;
use quorumscope_federation_lab::scenario::ShardScenario;
use quorumscope_federation_lab::shards;

use super::{Explore, Run};
use crate::failure::Failure;
use crate::report::{exit_code, print};

/// A rule of either simulation. It has no effect on the other one.
#[derive(Clone, Copy, Debug)]
pub enum Switch {
    Agents(Rule),
    Shards(shard::Rule),
}

impl Switch {
    pub fn name(self) -> &'static str {
        match self {
            Self::Agents(rule) => rule.name(),
            Self::Shards(rule) => rule.name(),
        }
    }

    pub fn of_agents(&self) -> Option<Rule> {
        if let Self::Agents(rule) = self { Some(*rule) } else { None }
    }

    pub fn of_shards(&self) -> Option<shard::Rule> {
        if let Self::Shards(rule) = self { Some(*rule) } else { None }
    }
}

impl FromStr for Switch {
    type Err = NotARule;

    fn from_str(text: &str) -> Result<Self, NotARule> {
        let of_shards = shard::Rule::ALL.iter().find(|rule| rule.name() == text);
        of_shards.map_or_else(|| text.parse().map(Self::Agents), |rule| Ok(Self::Shards(*rule)))
    }
}

/// The script that `run` names, if it is one with shards.
pub fn script(run: &Run) -> Option<shards::Script> {
    let seed = run.seed.unwrap_or(1);
    let script = run.script.as_deref().map_or_else(|| run.shards.then(|| shards::heavy(seed)), shards::named)?;
    Some(without(shards::Script { seed, ..script }, &run.without))
}

pub fn tell_file(ShardScenario { mut script, without, .. }: ShardScenario, run: &Run) -> Result<ExitCode, Failure> {
    script.seed = run.seed.unwrap_or(script.seed);
    script.settings.off = run.without.iter().filter_map(Switch::of_shards).chain(without).collect();
    tell(script, false)
}

pub fn tell(script: shards::Script, shrink: bool) -> Result<ExitCode, Failure> {
    let report = shards::run(&if shrink { shards::shrink(script) } else { script });
    let shards::Coverage { answers, writes, .. } = report.coverage;
    let last = verdict(&report).map_or_else(
        || format!("all invariants hold: {answers} answers, {writes} writes"),
        |violation| format!("FAILED: {violation}"),
    );
    let lines = report.lines.iter().cloned().chain([(report.ended, last)]);
    print(&lines.map(|(time, line)| format!("{}  {line}\n", super::seconds(time))).collect::<String>())?;
    Ok(exit_code(report.violation.is_some(), false))
}

/// One run of a sweep: its counters, and what failed.
pub fn explore(explore: &Explore, seed: u64) -> (Vec<(String, u64)>, Option<String>) {
    let report = shards::run(&without(shards::heavy(seed), &explore.without));
    (report.coverage.counters(), verdict(&report))
}

fn without(mut script: shards::Script, rules: &[Switch]) -> shards::Script {
    script.settings.off = rules.iter().filter_map(Switch::of_shards).collect();
    script
}

fn verdict(report: &shards::Report) -> Option<String> {
    report.violation.as_ref().map(|(invariant, detail)| format!("this does not hold: {invariant} ({detail})"))
}
