//! Sharding scenarios: files with a `[shards]` table.

use quorumscope_core::types::{NodeId, Time, TimeDelta};
use quorumscope_federation::shard::{GroupId, Rule, Rules, SLOTS, Slot, Stage};
use serde::Deserialize;
use toml::Spanned;

use super::file::SpannedString;
use super::read::{
    DEFAULT_TAIL, ParseResult, delay, error_at, located, number, numbered, one_of, optional, parse, time,
};
use super::{MAX_TIME, ScenarioError};
use crate::shards::{self, Action, Script};
use crate::sim::{Disturbance, NodeSet, Stall, Traffic, When};

/// The largest number of groups that the visualization can show.
const MAX_GROUPS: u32 = 6;
/// The duration of a fault that does not set `for`.
const FAULT: TimeDelta = TimeDelta::from_secs(3);

/// A parsed and validated sharding scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardScenario {
    /// The scenario's title.
    pub name: String,
    /// The scenario's description.
    pub about: String,
    /// The groups and the steps.
    pub script: Script,
    /// The disabled rules.
    pub without: Vec<Rule>,
    /// The end of the run. No step is later than this.
    pub end: Time,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct File {
    name: String,
    about: String,
    seed: Option<u64>,
    #[serde(rename = "rule-off", alias = "without")]
    without: Vec<SpannedString>,
    shards: Shards,
    step: Vec<Spanned<Step>>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Shards {
    groups: Option<Spanned<u32>>,
    script: Option<SpannedString>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Step {
    at: SpannedString,
    during: Option<SpannedString>,
    crash: Option<SpannedString>,
    cut: Option<SpannedString>,
    stall: Option<SpannedString>,
    delay: Option<SpannedString>,
    #[serde(rename = "for")]
    lasts: Option<SpannedString>,
    split: Option<Spanned<u32>>,
    #[serde(rename = "move")]
    slot: Option<Spanned<u32>>,
    to: Option<SpannedString>,
}

impl ShardScenario {
    /// Returns whether `text` is a sharding scenario, that is, whether a line starts with `[shards]`.
    #[must_use]
    pub fn is_shard_scenario(text: &str) -> bool {
        text.lines().any(|line| line.trim_start().starts_with("[shards]"))
    }

    /// Parses and validates a sharding scenario.
    ///
    /// # Errors
    /// Returns the first error in the file, with its position.
    pub fn read(text: &str) -> Result<Self, ScenarioError> {
        parse(text).and_then(scenario).map_err(|error| located(text, error))
    }
}

fn scenario(file: File) -> ParseResult<ShardScenario> {
    let mut script = match (&file.shards.script, &file.shards.groups) {
        (Some(_), Some(groups)) => return Err(error_at(groups, "`script` defines its own groups: remove this key")),
        (Some(name), None) => shards::named(name.get_ref())
            .ok_or_else(|| error_at(name, format!("unknown script: expected a rule name, or {}", shards::EXAMPLE)))?,
        (None, groups) => shards::small_chunks(1, number(groups, 3, 2..=MAX_GROUPS)? as u16),
    };
    let rules: Vec<_> = Rule::ALL.iter().map(|rule| (rule.name(), *rule)).collect();
    let without: Vec<_> = file.without.iter().map(|name| one_of(name, &rules)).collect::<ParseResult<_>>()?;
    script.seed = file.seed.unwrap_or(script.seed);
    script.settings.rules = without.iter().copied().fold(Rules::default(), Rules::without);
    for step in &file.step {
        let stages = Stage::ALL.map(|stage| (stage.name(), stage));
        let during = optional(&step.get_ref().during, |stage| one_of(stage, &stages))?;
        script.steps.push((When::new(time(&step.get_ref().at)?, during), action(step, &script)?));
    }
    let last_step = script.steps.iter().map(|(when, _)| when.latest()).max().unwrap_or_default();
    let (name, about, end) = (file.name, file.about, (last_step + DEFAULT_TAIL).min(MAX_TIME));
    Ok(ShardScenario { name, about, script, without, end })
}

fn action(table: &Spanned<Step>, script: &Script) -> ParseResult<Action> {
    let (step, nodes) = (table.get_ref(), script.nodes());
    let lasts = optional(&step.lasts, time)?.map_or(FAULT, |time| TimeDelta(time.0));
    let node = |word: &SpannedString| {
        let node = numbered(word, 'n', nodes as usize).map(|number| NodeSet::of(&[number]));
        node.ok_or_else(|| error_at(word, format!("expected a node from n1 to n{nodes}")))
    };
    let slot = |slot: &Option<Spanned<u32>>| number(slot, 0, 0..=SLOTS - 1).map(Slot);
    let one = || {
        error_at(
            table,
            "a step needs exactly one of: crash, cut or stall (optionally with `for`); split; move with `to`",
        )
    };
    let delay = delay(&step.stall, &step.delay)?;
    match (&step.crash, &step.cut, &step.split, &step.slot, &step.to, &step.lasts) {
        (None, None, None, None, None, _) => {
            let node = NodeId(node(step.stall.as_ref().ok_or_else(one)?)?.0.trailing_zeros());
            Ok(Action::Stall(node, Stall { delay, lasts }))
        }
        _ if step.stall.is_some() => Err(one()),
        (Some(word), None, None, None, None, _) => Ok(Action::Crash(node(word)?, lasts)),
        (None, Some(word), None, None, None, _) => {
            let from = node(word)?;
            let to = NodeSet(NodeSet::of(&(1..=nodes).collect::<Vec<_>>()).0 & !from.0);
            Ok(Action::Disturb(Disturbance { from, to, both_ways: true, traffic: Traffic::Any, delay: None, lasts }))
        }
        (None, None, Some(_), None, None, None) => Ok(Action::Split(slot(&step.split)?)),
        (None, None, None, Some(_), Some(to), None) => {
            let last = script.settings.shards;
            let unknown = || error_at(to, format!("expected a group from g1 to {}", GroupId::Shard(last)));
            Ok(Action::Move(slot(&step.slot)?, numbered(to, 'g', last.into()).ok_or_else(unknown)? as u16))
        }
        _ => Err(one()),
    }
}
