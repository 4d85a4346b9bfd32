//! Rejects `byzantine` steps that cannot have any effect.
//!
//! The parser rejects attacks that belong to another protocol, victims that no attack targets, and Byzantine nodes that
//! are not voters. The simulator checks selectors such as `leader` when the step runs (`sim::fault::byzantine`).

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::NodeId;

use super::scope::Scope;
use super::value::{Result, Value};
use crate::adversary::{Attack, check_effective, check_targeted};
use crate::scenario::{Scenario, Selector, Step, StepCommand, vocabulary};

pub(super) fn check_attacks(step: Value<'_>) -> Result<()> {
    let protocol = step.scope.protocol;
    if !protocol.is_bft() {
        return Err(step.error(&format!("{} has no Byzantine nodes: it tolerates only crashes", protocol.name())));
    }
    let Some(attacks) = step.get("as") else { return Ok(()) };
    if attacks.list("attacks such as [\"twins\", \"withhold\"]")?.is_empty() {
        return Err(attacks.error("a Byzantine node needs at least one attack, such as [\"twins\"]"));
    }
    for attack in attacks.items() {
        attack.parse(|word| vocabulary::check_attack(protocol, word))?;
    }
    Ok(())
}

pub(super) fn check_victims(
    step: Value<'_>,
    byzantine: &[Selector],
    attacks: &[String],
    against: &[Selector],
) -> Result<()> {
    let Some(value) = step.get("against") else { return Ok(()) };
    let attacks: Vec<Attack> = attacks.iter().filter_map(|name| Attack::from_name(name)).collect();
    for (victim, value) in against.iter().zip(value.items()) {
        let problem = match victim {
            Selector::All => {
                return Err(value.error("\"all\" includes the Byzantine node itself; use \"rest\" for all other nodes"));
            }
            _ if byzantine.contains(victim) => {
                Some(format!("{victim} is the Byzantine node itself: remove it from \"against\""))
            }
            // A bound name may be a node or a client.
            Selector::Bound(_) => None,
            _ => check_targeted(&attacks, &victim.to_string(), matches!(victim, Selector::Client(_))),
        };
        if let Some(message) = problem {
            return Err(value.unprefixed_error(&message));
        }
    }

    let Some(byzantine) = byzantine.iter().map(node_id).collect::<Option<Vec<_>>>() else { return Ok(()) };
    // After a membership change, a node that is not yet a voter may receive messages from the first twin.
    let honest_nodes: Vec<NodeId> = step.scope.nodes.iter().filter(|node| !byzantine.contains(node)).copied().collect();
    let mut victims = Vec::new();
    for victim in against {
        match victim {
            Selector::Node(node) => victims.push(Endpoint::Node(*node)),
            Selector::Client(client) => victims.push(Endpoint::Client(*client)),
            Selector::Rest => victims.extend(honest_nodes.iter().copied().map(Endpoint::Node)),
            _ => return Ok(()),
        }
    }
    match check_effective(&attacks, &byzantine, &honest_nodes, &victims) {
        Some(message) => Err(value.unprefixed_error(&message)),
        None => Ok(()),
    }
}

/// Checks that each Byzantine node is a voter or may be promoted by a step.
pub(super) fn check_nodes_are_voters(step: Value<'_>, scenario: &Scenario) -> Result<()> {
    let scope = Scope::defined_by(scenario);
    for value in step.require("node")?.items() {
        let Selector::Node(node) = scope.selector(value.text()?) else { continue };
        if !scenario.voters.contains(&node) && !scenario.steps.iter().any(|step| may_promote(step, node)) {
            let help = "choose a voter, or promote it in a \"members\" step";
            let node = scope.names.node(node);
            let message = format!("{node} is never a voter in this scenario, so its attacks have no effect: {help}");
            return Err(value.error(&message));
        }
    }
    Ok(())
}

fn may_promote(step: &Step, node: NodeId) -> bool {
    let Some(StepCommand::Reconfigure { change, .. }) = &step.command else { return false };
    change.promote.iter().any(|selector| node_id(selector).is_none_or(|promoted| promoted == node))
}

fn node_id(selector: &Selector) -> Option<NodeId> {
    if let Selector::Node(node) = selector { Some(*node) } else { None }
}
