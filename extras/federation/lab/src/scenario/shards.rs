//! Sharding scenarios: files with a `[shards]` table.

use quorumscope_core::types::{NodeId, Time, TimeDelta};
use quorumscope_federation::shard::{GroupId, Rule, Rules, SLOTS, Slot, Stage};
use serde::Deserialize;
use toml::Spanned;

use super::file::SpannedString;
use super::read::{
    DEFAULT_TAIL, ParseResult, error_at, locate_error, number_in_range, parse, parse_keyword, parse_numbered_name,
    parse_optional, parse_stall_delay, parse_time,
};
use super::{MAX_TIME, ScenarioError};
use crate::shards::{self, Action, Script};
use crate::sim::{Disturbance, NodeSet, Stall, Traffic, When};

/// The largest number of groups that the visualization can show.
const MAX_GROUPS: u32 = 6;
/// The duration of a fault that does not set `for`.
const DEFAULT_FAULT_DURATION: TimeDelta = TimeDelta::from_secs(3);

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
    pub disabled_rules: Vec<Rule>,
    /// The end of the run. No step is later than this.
    pub end: Time,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct File {
    name: String,
    about: String,
    seed: Option<u64>,
    #[serde(rename = "rule-off")]
    disabled_rules: Vec<SpannedString>,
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
    duration: Option<SpannedString>,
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
        parse(text).and_then(build_scenario).map_err(|error| locate_error(text, error))
    }
}

fn build_scenario(file: File) -> ParseResult<ShardScenario> {
    let mut script = match (&file.shards.script, &file.shards.groups) {
        (Some(_), Some(groups)) => return Err(error_at(groups, "`script` defines its own groups: remove this key")),
        (Some(name), None) => shards::named(name.get_ref())
            .ok_or_else(|| error_at(name, format!("unknown script: expected a rule name, or {}", shards::EXAMPLE)))?,
        (None, groups) => shards::small_chunks(1, number_in_range(groups, 3, 2..=MAX_GROUPS)? as u16),
    };

    let rules: Vec<_> = Rule::ALL.iter().map(|rule| (rule.name(), *rule)).collect();
    let disabled_rules: Vec<_> =
        file.disabled_rules.iter().map(|name| parse_keyword(name, &rules)).collect::<ParseResult<_>>()?;
    script.seed = file.seed.unwrap_or(script.seed);
    script.settings.rules = disabled_rules.iter().copied().fold(Rules::default(), Rules::without);
    for step in &file.step {
        let stages = Stage::ALL.map(|stage| (stage.name(), stage));
        let during = parse_optional(&step.get_ref().during, |stage| parse_keyword(stage, &stages))?;
        script.steps.push((When::new(parse_time(&step.get_ref().at)?, during), parse_action(step, &script)?));
    }

    let last_step = script.steps.iter().map(|(when, _)| when.latest()).max().unwrap_or_default();
    let name = file.name;
    let about = file.about;
    let end = (last_step + DEFAULT_TAIL).min(MAX_TIME);
    Ok(ShardScenario { name, about, script, disabled_rules, end })
}

fn parse_action(table: &Spanned<Step>, script: &Script) -> ParseResult<Action> {
    let step = table.get_ref();
    let node_count = script.node_count();
    let duration = parse_optional(&step.duration, parse_time)?.map_or(DEFAULT_FAULT_DURATION, |time| TimeDelta(time.0));
    let parse_node = |word: &SpannedString| {
        parse_numbered_name(word, 'n', node_count as usize)
            .ok_or_else(|| error_at(word, format!("expected a node from n1 to n{node_count}")))
    };
    let parse_slot = |slot: &Option<Spanned<u32>>| number_in_range(slot, 0, 0..=SLOTS - 1).map(Slot);
    let delay = parse_stall_delay(&step.stall, &step.delay)?;

    let action_keys =
        [step.crash.is_some(), step.cut.is_some(), step.stall.is_some(), step.split.is_some(), step.slot.is_some()];
    let has_one_action = action_keys.iter().filter(|is_set| **is_set).count() == 1;
    let is_command = step.split.is_some() || step.slot.is_some();
    let has_stray_duration = is_command && step.duration.is_some();
    if !has_one_action || has_stray_duration || step.slot.is_some() != step.to.is_some() {
        return Err(error_at(
            table,
            "a step needs exactly one of: crash, cut or stall (optionally with `for`); split; move with `to`",
        ));
    }

    if let Some(word) = &step.stall {
        Ok(Action::Stall(NodeId(parse_node(word)?), Stall { delay, duration }))
    } else if let Some(word) = &step.crash {
        Ok(Action::Crash(NodeSet::of(&[parse_node(word)?]), duration))
    } else if let Some(word) = &step.cut {
        let isolated_node = parse_node(word)?;
        let other_nodes: Vec<u32> = (1..=node_count).filter(|number| *number != isolated_node).collect();
        let from = NodeSet::of(&[isolated_node]);
        let to = NodeSet::of(&other_nodes);
        Ok(Action::Disturb(Disturbance { from, to, both_ways: true, traffic: Traffic::Any, delay: None, duration }))
    } else if let Some(to) = &step.to {
        let last_group = script.settings.shards;
        let unknown = || error_at(to, format!("expected a group from g1 to {}", GroupId::Shard(last_group)));
        let slot = parse_slot(&step.slot)?;
        let group = parse_numbered_name(to, 'g', last_group.into()).ok_or_else(unknown)?;
        Ok(Action::Move(slot, group as u16))
    } else {
        Ok(Action::Split(parse_slot(&step.split)?))
    }
}
