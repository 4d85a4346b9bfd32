//! The sentence below the first screen's picture. It is chosen from the cluster's state.

use quorumscope_core::record::Role;
use quorumscope_lab::trace::view_model;
use quorumscope_lab::view::{Liveness, NodeView};

use super::demo::Demo;
use crate::scene::{ring, sides};
use crate::words::home as words;

/// Describes what the cluster is doing now.
pub fn describe(demo: &Demo) -> String {
    let view = &*demo.view;
    if let Some(violation) = view.violations.first() {
        return words::violated(&violation.property);
    }
    let groups = ring::groups(view);
    let has_quorum = |side: &Vec<_>| sides::verdict(view, side, false).has_quorum;
    if !groups.iter().any(has_quorum) {
        return words::no_quorum(view);
    }
    let newest = view.nodes.values().map(|node| node.status.term).max();
    let campaigns = |node: &NodeView| {
        node.liveness == Liveness::Up && node.status.role == Role::Candidate && Some(node.status.term) == newest
    };
    let with_quorum = || groups.iter().filter(|side| has_quorum(side)).flatten();
    if let Some(candidate) = with_quorum().find(|id| view.nodes.get(*id).is_some_and(campaigns)) {
        return words::campaigns(view, *candidate);
    }
    let Some(leader) = view.leader() else { return words::no_leader(view).into() };
    if !with_quorum().any(|node| *node == leader) {
        return words::cut_off(view, leader);
    }
    let Some((client, write)) = demo.latest_write() else { return String::new() };
    let (name, value) =
        (view_model::client_name(client).unwrap_or_default(), view_model::request_status(write).request);
    match write.completion {
        Some(_) => words::acknowledged(name, &value),
        None if write.attempts > 1 => words::retries(view, name, &value, leader),
        None => words::replicates(view, name, &value),
    }
}
