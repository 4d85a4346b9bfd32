//! Applies the options of `run` that change the scenario.

use quorumscope_core::types::{NodeId, TimeDelta};
use quorumscope_figure::translate::translate;
use quorumscope_lab::scenario::{
    self, ExpectationResult, Fact, MAX_NODES, ProtocolName, Scenario, Selector, Step, StepCommand, Trigger, Wait,
};
use quorumscope_lab::text::pluralize;

use crate::failure::Failure;

/// The time added to a changed built-in scenario, whose end fits only the original run. It allows for a view change.
const EXTRA_TIME: TimeDelta = TimeDelta(3_000_000);

/// The options that change the scenario.
#[derive(Debug, clap::Args)]
pub struct Overrides {
    /// Run under another protocol, with its default settings: raft, paxos, pbft, hotstuff or hybrid
    #[arg(long, value_parser = scenario::protocol)]
    protocol: Option<ProtocolName>,
    /// Override the scenario's number of nodes
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_NODES)))]
    nodes: Option<u32>,
    /// Override the scenario's seed
    #[arg(long, value_name = "N", value_parser = crate::input::parse_seed)]
    seed: Option<u64>,
}

impl Overrides {
    /// Returns the changed scenario. A built-in one loses its expectations, which describe the original run.
    pub fn apply(&self, original: &Scenario, is_built_in: bool) -> Result<Scenario, Failure> {
        let mut scenario = match self.protocol {
            Some(protocol) if protocol != original.protocol => translate(original, protocol).map_err(Failure::input)?,
            Some(_) | None => original.clone(),
        };
        scenario.seed = self.seed.unwrap_or(scenario.seed);

        let new_size = self.nodes.filter(|&count| count as usize != scenario.nodes.len());
        if is_built_in && (scenario != *original || new_size.is_some()) {
            scenario.expect.clear();
            for step in &mut scenario.steps {
                step.expect.clear();
                wait_for_leader(step);
            }
            scenario.until = original.until + EXTRA_TIME;
        }

        let Some(count) = new_size else { return Ok(scenario) };
        resize(&scenario, count).map_err(|reason| {
            let minimum = (count..=MAX_NODES).find(|&larger| resize(&scenario, larger).is_ok());
            let reason = minimum.map_or(reason, |minimum| format!("it needs at least {minimum} nodes"));
            Failure::input(format!("--nodes {count} does not fit the scenario: {reason}"))
        })
    }

    /// Returns the command that repeats the run of `file`.
    pub fn replay_command(&self, file: &str) -> String {
        let mut command = format!("quorumscope run {}", shlex::try_quote(file).unwrap_or(file.into()));
        if let Some(protocol) = self.protocol {
            command += &format!(" --protocol {}", protocol.name());
        }
        if let Some(nodes) = self.nodes {
            command += &format!(" --nodes {nodes}");
        }
        if let Some(seed) = self.seed {
            command += &format!(" --seed {seed}");
        }
        command
    }
}

/// Delays a step that crashes the leader until there is one. HotStuff has none between two views.
fn wait_for_leader(step: &mut Step) {
    if step.wait.is_none() && step.command == Some(StepCommand::Crash(vec![Selector::Leader])) {
        let trigger = Some(Trigger::Facts(vec![Fact::Leaders(1)]));
        step.wait = Some(Wait { trigger, within: None, delay: TimeDelta(0) });
    }
}

/// Sets the number of nodes. A scenario with spare nodes keeps its voters.
fn resize(original: &Scenario, count: u32) -> Result<Scenario, String> {
    let mut scenario = original.clone();
    let has_spares = scenario.voters.len() < scenario.nodes.len();
    scenario.nodes = (1..=count).map(NodeId).collect();
    if !has_spares {
        scenario.voters.clone_from(&scenario.nodes);
    }
    // The parser finds the steps and settings that name a missing node.
    Scenario::from_toml(&scenario.to_toml()).map_err(|error| error.message)?;
    Ok(scenario)
}

/// Returns the expectations that `--protocol` has removed, as undecided.
pub fn dropped_expectations(original: &Scenario, changed: &Scenario) -> Vec<ExpectationResult> {
    if changed.protocol == original.protocol {
        return Vec::new();
    }
    let reason = format!("not checked: it was written for {}; run without --protocol", original.protocol.name());
    ExpectationResult::dropped(original, changed, &reason)
}

/// Lists what `changed` lacks of the `original` scenario.
pub fn describe_omissions(original: &Scenario, changed: &Scenario) -> Vec<String> {
    let count_commands = |scenario: &Scenario| scenario.steps.iter().filter(|step| step.command.is_some()).count();
    let count_expectations = |scenario: &Scenario| {
        scenario.expect.len() + scenario.steps.iter().filter(|step| !step.expect.is_empty()).count()
    };

    let mut parts = Vec::new();
    for (noun, before, after) in [
        ("expectation", count_expectations(original), count_expectations(changed)),
        ("step", count_commands(original), count_commands(changed)),
        ("disabled rule", original.rules_off.len(), changed.rules_off.len()),
    ] {
        if after < before {
            parts.push(pluralize(before - after, noun));
        }
    }
    if original.settings != changed.settings {
        parts.push("the protocol settings".into());
    }
    parts
}
