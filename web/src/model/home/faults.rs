//! Translates the first screen's buttons into commands.

use quorumscope_core::record::{Command, Endpoint};
use quorumscope_core::types::NodeId;
use quorumscope_lab::adversary::Attack;
use quorumscope_lab::view::{Liveness, View};

use crate::scene::ring;

/// The most Byzantine nodes: one more than four nodes tolerate.
const MAX_BYZANTINE: usize = 2;

/// A fault that the visitor can inject or repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Crash the leader.
    CrashLeader,
    /// Crash a running node, or restart a crashed one.
    Toggle(NodeId),
    /// Restart all crashed nodes.
    RestartAll,
    /// Put the leader on the minority side of a partition, or heal the partition.
    TogglePartition,
    /// Make one more node Byzantine, the leader if it is still honest.
    AddByzantine,
}

impl Fault {
    /// The commands for the cluster in `view`. There are none if the fault does not apply.
    pub fn commands(self, view: &View) -> Vec<Command> {
        match self {
            Self::CrashLeader => view.leader().map(Command::Crash).into_iter().collect(),
            Self::Toggle(node) if crashed_nodes(view).any(|crashed| crashed == node) => vec![Command::Restart(node)],
            Self::Toggle(node) => vec![Command::Crash(node)],
            Self::RestartAll => crashed_nodes(view).map(Command::Restart).collect(),
            Self::TogglePartition if view.cut.is_empty() => vec![Command::Partition(partition_sides(view))],
            Self::TogglePartition => vec![Command::Heal],
            Self::AddByzantine => add_byzantine_command(view).into_iter().collect(),
        }
    }
}

/// The commands that give a healthy cluster the faults of the one in `view`.
pub fn commands_to_reproduce(view: &View) -> Vec<Command> {
    let mut commands: Vec<Command> = crashed_nodes(view).map(Command::Crash).collect();
    if !view.cut.is_empty() {
        commands.push(Command::Partition(ring::groups(view)));
    }
    if let Some(command) = attack_command(view, byzantine_nodes(view)) {
        commands.push(command);
    }
    commands
}

fn crashed_nodes(view: &View) -> impl Iterator<Item = NodeId> {
    view.nodes.iter().filter(|(_, node)| node.liveness != Liveness::Up).map(|(id, _)| *id)
}

fn byzantine_nodes(view: &View) -> Vec<NodeId> {
    view.nodes.iter().filter(|(_, node)| node.is_byzantine).map(|(id, _)| *id).collect()
}

fn add_byzantine_command(view: &View) -> Option<Command> {
    let mut nodes = byzantine_nodes(view);
    if !view.is_bft() || nodes.len() >= MAX_BYZANTINE {
        return None;
    }
    let is_honest_and_up =
        |id: &NodeId| view.nodes.get(id).is_some_and(|node| node.liveness == Liveness::Up && !node.is_byzantine);
    let mut candidates = view.leader().into_iter().chain(view.nodes.keys().copied());
    nodes.push(candidates.find(is_honest_and_up)?);
    attack_command(view, nodes)
}

/// Gives each of `nodes` a twin, which talks to the last honest node. Twins that receive the same requests may
/// agree, so the nodes also falsify their replies.
fn attack_command(view: &View, nodes: Vec<NodeId>) -> Option<Command> {
    if nodes.is_empty() {
        return None;
    }
    let victim = view.nodes.keys().rfind(|node| !nodes.contains(node))?;
    let against = vec![Endpoint::Node(*victim)];
    Some(Command::Byzantine {
        nodes,
        attacks: vec![Attack::Twins.name().into(), Attack::FalseReply.name().into()],
        against,
    })
}

/// Splits off the leader with as many nodes as the others can do without. Crashed nodes join the leader first.
fn partition_sides(view: &View) -> Vec<Vec<NodeId>> {
    // Tolerating f faults takes 3f + 1 nodes in a Byzantine protocol, and 2f + 1 otherwise.
    let nodes_per_fault = if view.is_bft() { 3 } else { 2 };
    let max_faults = view.nodes.len().saturating_sub(1) / nodes_per_fault;

    let mut minority: Vec<NodeId> = Vec::new();
    // A client that times out tries the next node, which must not redirect it to the leader that is cut off.
    let leader = view.leader();
    let (lower_ids, higher_ids): (Vec<NodeId>, Vec<NodeId>) =
        view.nodes.keys().rev().partition(|node| Some(**node) < leader);
    for node in leader.into_iter().chain(crashed_nodes(view)).chain(lower_ids).chain(higher_ids) {
        if minority.len() < max_faults && !minority.contains(&node) {
            minority.push(node);
        }
    }

    let majority = view.nodes.keys().copied().filter(|node| !minority.contains(node)).collect();
    vec![minority, majority]
}
