//! Resolution of node selectors.
//!
//! A selector is resolved when its step runs, against the state at that time. A selector that matches no node fails the
//! run with an error.

use core::cmp::Reverse;

use litemap::LiteMap;
use quorumscope_core::internal::small_sort;
use quorumscope_core::record::{Endpoint, Role};
use quorumscope_core::types::NodeId;

use super::document::Selector;
use crate::sim::{NodeRef, Simulation};
use crate::state::Liveness;

/// Maps each bound name to its endpoints.
pub(super) type Bindings = LiteMap<String, Vec<Endpoint>>;

/// The live leader with the highest term. If a safety violation left two leaders in that term, returns the first.
pub(super) fn leader(simulation: &Simulation) -> Option<NodeId> {
    leaders(simulation).first().copied()
}

/// All live leaders in the highest term that has a live leader.
///
/// A deposed leader of an older term does not count.
pub(super) fn leaders(simulation: &Simulation) -> Vec<NodeId> {
    let leaders: Vec<_> = live_nodes(simulation).filter(|(_, state)| state.status.role == Role::Leader).collect();
    let highest_term = leaders.iter().map(|(_, state)| state.status.term).max();
    leaders.iter().filter(|(_, state)| Some(state.status.term) == highest_term).map(|(node, _)| *node).collect()
}

/// The live leader, else the first live node of the highest term.
fn foremost(simulation: &Simulation) -> Option<NodeId> {
    if let Some(leader) = leader(simulation) {
        return Some(leader);
    }
    let (node, _) = live_nodes(simulation).max_by_key(|(node, state)| (state.status.term, Reverse(*node)))?;
    Some(node)
}

/// The running nodes, with their observable state.
pub(super) fn live_nodes(simulation: &Simulation) -> impl Iterator<Item = (NodeId, NodeRef<'_>)> {
    all_nodes(simulation).filter(|(_, state)| state.liveness == Liveness::Up)
}

/// All nodes.
pub(super) fn all_nodes(simulation: &Simulation) -> impl Iterator<Item = (NodeId, NodeRef<'_>)> {
    let nodes = simulation.setup().nodes.iter();
    nodes.filter_map(|node| simulation.node(*node).map(|state| (*node, state)))
}

/// The targets of the selectors, sorted and distinct.
///
/// `other_targets` holds the step's other targets, which `rest` excludes.
pub(super) fn resolve(
    simulation: &Simulation,
    bindings: &Bindings,
    selectors: &[Selector],
    other_targets: &[Endpoint],
) -> Result<Vec<Endpoint>, String> {
    let mut targets = Vec::new();
    for selector in selectors {
        let endpoints = resolve_selector(simulation, bindings, selector, other_targets);
        if endpoints.is_empty() {
            return Err(format!("\"{selector}\" matches no node: {}", no_match_reason(selector)));
        }
        targets.extend(endpoints);
    }
    Ok(small_sort::distinct(targets))
}

/// Resolves selectors that must name only nodes.
pub(super) fn resolve_nodes(
    simulation: &Simulation,
    bindings: &Bindings,
    selectors: &[Selector],
    other_targets: &[Endpoint],
) -> Result<Vec<NodeId>, String> {
    resolve(simulation, bindings, selectors, other_targets)?
        .into_iter()
        .map(|endpoint| match endpoint {
            Endpoint::Node(node) => Ok(node),
            Endpoint::Client(client) => Err(format!("expected a node, but {client} is a client")),
        })
        .collect()
}

fn resolve_selector(
    simulation: &Simulation,
    bindings: &Bindings,
    selector: &Selector,
    other_targets: &[Endpoint],
) -> Vec<Endpoint> {
    let followers = || live_nodes(simulation).filter(|(_, state)| state.status.role == Role::Follower);
    let to_endpoints = |nodes: Vec<NodeId>| nodes.into_iter().map(Endpoint::Node).collect();
    match selector {
        Selector::Node(node) => vec![Endpoint::Node(*node)],
        Selector::Client(client) => vec![Endpoint::Client(*client)],
        Selector::Leader | Selector::Primary => to_endpoints(leader(simulation).into_iter().collect()),
        Selector::Followers => to_endpoints(followers().map(|(node, _)| node).collect()),
        Selector::AnyFollower => to_endpoints(followers().map(|(node, _)| node).take(1).collect()),
        Selector::Foremost => to_endpoints(foremost(simulation).into_iter().collect()),
        Selector::Down => {
            let down =
                all_nodes(simulation).filter(|(_, state)| !matches!(state.liveness, Liveness::Up | Liveness::Paused));
            to_endpoints(down.map(|(node, _)| node).collect())
        }
        Selector::All => to_endpoints(simulation.setup().nodes.clone()),
        Selector::Rest => {
            let nodes = simulation.setup().nodes.iter().map(|node| Endpoint::Node(*node));
            nodes.filter(|node| !other_targets.contains(node)).collect()
        }
        Selector::Bound(name) => bindings.get(name).cloned().unwrap_or_default(),
    }
}

fn no_match_reason(selector: &Selector) -> &'static str {
    match selector {
        Selector::Leader | Selector::Primary => "no running node is leader at that time",
        Selector::Followers | Selector::AnyFollower => "no running node is a follower at that time",
        Selector::Foremost => "no node is running at that time",
        Selector::Down => "no node is down at that time",
        Selector::Rest => "the step already names every node",
        Selector::Bound(_) => "no step has bound it yet",
        Selector::Node(_) | Selector::Client(_) | Selector::All => "there are none",
    }
}
