//! Translates a scenario to another protocol.
//!
//! The network, disks, clients and steps are kept if the target protocol supports them, as determined by the scenario
//! parser.

use quorumscope_core::entry::DurabilityClass;
use quorumscope_core::types::NodeId;
use quorumscope_lab::protocols::{Feature, Settings};
use quorumscope_lab::scenario::{
    CommitTarget, Fact, MAX_NODES, MessageTarget, ProtocolName, Scenario, Selector, Step, StepCommand,
};
use quorumscope_lab::sim::NodeSetup;

/// The fewest voters that tolerate one Byzantine node.
const BYZANTINE_VOTERS: usize = 4;

/// Translates a scenario.
///
/// # Errors
/// One sentence that says why the result would not be the same experiment.
pub fn translate(from: &Scenario, protocol: ProtocolName) -> Result<Scenario, String> {
    if from.own.iter().any(|own| !own.log.is_empty() || own.term.is_some() || own.voted_for.is_some()) {
        return Err(no_given_state(protocol));
    }
    let mut to = setup(from, protocol);
    check(&to).map_err(|reason| cannot_run(protocol, &reason))?;
    for step in &from.steps {
        let mut step = Step { after: None, expect: Vec::new(), ..step.clone() };
        step.command = step.command.and_then(|command| adapted(command, protocol));
        if let Some(reason) = lacks(&to, &step) {
            if matches!(step.command, Some(StepCommand::Byzantine { .. })) {
                return Err(cannot_run(protocol, &reason));
            }
            step.command = None;
        }
        // Keep a step without a command if later steps may rely on its bindings or its wait condition.
        let waits = step.wait.as_ref().is_some_and(|wait| wait.trigger.is_some());
        if step.command.is_some() || !step.bind.is_empty() || waits {
            to.steps.push(step);
        }
    }
    check(&to).map_err(|reason| cannot_run(protocol, &reason))?;
    for expect in from.expect.iter().filter(|expect| expect.facts.iter().all(is_common)) {
        to.expect.push(expect.clone());
        if check(&to).is_err() {
            to.expect.pop();
        }
    }
    Ok(to)
}

/// The scenario without steps and expectations, with the other protocol's default settings.
fn setup(from: &Scenario, protocol: ProtocolName) -> Scenario {
    let steps = Vec::new();
    let expect = Vec::new();
    let about = String::new();
    let settings = Settings::default();
    let name = name_under(&from.name, from.protocol, protocol);
    let mut to = Scenario { name, about, protocol, settings, steps, expect, ..from.clone() };
    to.rules_off.retain(|rule| protocol.has(*rule));
    for own in &mut to.own {
        own.settings = None;
        own.restarts.clear();
    }
    to.own.retain(|own| *own != NodeSetup::of(own.node));
    if !protocol.signs() {
        to.signer = Scenario::new(protocol, 1, 1).signer;
    } else if !from.protocol.signs() {
        let unused = (1..=MAX_NODES).map(NodeId).filter(|node| from.nodes.iter().all(|other| other < node));
        for node in unused.take(BYZANTINE_VOTERS.saturating_sub(from.voters.len())) {
            to.nodes.push(node);
            to.voters.push(node);
        }
    }
    let early = protocol.supports(Feature::EarlyAcks);
    for client in &mut to.clients {
        client.class = if early { client.class } else { DurabilityClass::Critical };
        if let Some(workload) = &mut client.workload {
            workload.reads = workload.reads.filter(|consistency| protocol.reads(*consistency));
            workload.mixed &= early;
        }
    }
    to
}

/// Adapts a command to `protocol`: an unsupported read goes through the log, and an unsupported early response becomes
/// a normal write. Returns `None` for a command that targets a message of the original run.
fn adapted(command: StepCommand, protocol: ProtocolName) -> Option<StepCommand> {
    let early = protocol.supports(Feature::EarlyAcks);
    Some(match command {
        _ if names_a_message(&command) => return None,
        StepCommand::Read { to, consistency, query } if !protocol.reads(consistency) => {
            StepCommand::Propose { to, operation: query }
        }
        StepCommand::ProposeAs { to, operation, .. } if !early => StepCommand::Propose { to, operation },
        StepCommand::Ask { client, to, operation, class, consistency } => {
            let class = class.filter(|_| early);
            let consistency = consistency.filter(|consistency| protocol.reads(*consistency));
            StepCommand::Ask { client, to, operation, class, consistency }
        }
        other => other,
    })
}

/// Whether a command targets a message by its run-specific ID.
#[must_use]
pub fn names_a_message(command: &StepCommand) -> bool {
    use quorumscope_core::record::CommandOf::{Deliver, Drop, Duplicate, Hold};
    matches!(command, Hold(which) | Drop(which) | Deliver(which) | Duplicate(which) if matches!(which, MessageTarget::Id(_)))
}

/// Returns the reason why `step` is invalid in `scenario`, if it is.
#[must_use]
pub fn lacks(scenario: &Scenario, step: &Step) -> Option<String> {
    step.command.as_ref()?;
    // The step may need names that other steps bind, and a Byzantine node may become a voter only in another step.
    let needed = |other: &&Step| {
        !other.bind.is_empty() && other.at <= step.at || matches!(other.command, Some(StepCommand::Reconfigure { .. }))
    };
    let steps = scenario.steps.iter().filter(needed).cloned().chain([Step { wait: None, ..step.clone() }]).collect();
    check(&Scenario { steps, expect: Vec::new(), ..scenario.clone() }).err()
}

fn check(scenario: &Scenario) -> Result<(), String> {
    Scenario::from_toml(&scenario.to_toml()).map(drop).map_err(|error| error.message)
}

/// Whether a fact means the same in every protocol. Terms, roles and log positions do not.
fn is_common(fact: &Fact) -> bool {
    match fact {
        Fact::Linearizable | Fact::Live | Fact::AllAnswered | Fact::AppliedEqual | Fact::Invariant(None) => true,
        Fact::Committed(commit) | Fact::NotCommitted(commit) => matches!(commit, CommitTarget::Operation(_)),
        Fact::State { on, .. } => on.iter().all(|node| !matches!(node, Selector::Bound(_))),
        _ => false,
    }
}

/// The name of a translated scenario.
fn name_under(name: &str, from: ProtocolName, to: ProtocolName) -> String {
    format!(
        "{} under {}",
        name.strip_suffix(&format!(" under {}", from.presentation().title)).unwrap_or(name),
        to.presentation().title
    )
}

/// Error for translating a scenario that presets logs or terms.
fn no_given_state(protocol: ProtocolName) -> String {
    format!(
        "This scenario sets initial logs or terms, which {} does not support: choose another scenario.",
        protocol.presentation().title
    )
}

/// Error for a scenario that cannot be translated to `protocol`.
fn cannot_run(protocol: ProtocolName, reason: &str) -> String {
    format!("This scenario cannot run under {}, so choose another protocol ({reason}).", protocol.presentation().title)
}
