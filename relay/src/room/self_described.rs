//! A room whose nodes connect directly, and describe their cluster themselves.
//!
//! The first node names the cluster, and later ones may add members. The room has no host, so the relay executes the
//! only commands that such nodes accept: it tells them which links to cut, if all of them allow that.

use std::collections::BTreeSet;

use quorumscope_core::record::{Command, Direction, Endpoint};
use quorumscope_core::types::NodeId;
use quorumscope_core::wire::{Capability, ClusterInfo, ErrorCode, Frame, MAX_MEMBERS, Problem, links_between};

use super::RoomState;

impl RoomState {
    /// Adds a node's description to the room's. A room that was given its cluster ignores it.
    pub(super) fn on_description(&mut self, node: NodeId, description: ClusterInfo) -> Result<(), Problem> {
        if !self.is_self_described {
            return Ok(());
        }
        let allows_cuts = description.abilities.contains(&Capability::Links);
        let mut cluster = self.merge(node, description)?;
        if let Some(member) = self.nodes.get_mut(&node) {
            member.allows_cuts = Some(allows_cuts);
        }
        let all_allow_cuts = self.nodes.values().all(|member| member.allows_cuts != Some(false));
        cluster.abilities = if all_allow_cuts { vec![Capability::Links] } else { Vec::new() };

        let previous = self.cluster.clone();
        self.set_cluster(cluster.clone());
        match previous {
            Some(previous) if previous.id != cluster.id => {
                self.cut_links.clear();
                if let Some(observation) = &mut self.observation {
                    observation.restart();
                }
            }
            Some(previous) if previous.abilities != cluster.abilities => {
                for (_, viewer) in self.viewers.values() {
                    viewer.send(&Frame::Cluster(cluster.clone()));
                }
            }
            Some(_) | None => {}
        }

        // A node heals its links when it loses the relay.
        if !self.cut_links.is_empty() {
            self.set_cuts(if all_allow_cuts { self.cut_links.clone() } else { BTreeSet::new() });
        }
        Ok(())
    }

    /// The room's cluster with the members that `node` knows. Another cluster replaces it once its nodes have left.
    fn merge(&self, node: NodeId, description: ClusterInfo) -> Result<ClusterInfo, Problem> {
        let mut nodes: BTreeSet<NodeId> = description.nodes.iter().copied().chain([node]).collect();
        let has_described_nodes = self.nodes.values().any(|member| member.allows_cuts.is_some());
        let cluster = match &self.cluster {
            Some(known) if known.id == description.id => known.clone(),
            Some(_) if has_described_nodes => {
                return Err(ErrorCode::WrongCluster.with_message("this room shows another cluster"));
            }
            Some(_) | None => ClusterInfo { epoch_unix_us: self.clock.epoch_unix_us(), ..description },
        };
        nodes.extend(&cluster.nodes);
        if nodes.len() > MAX_MEMBERS {
            return Err(ErrorCode::Full.with_message("the room has reached its node limit"));
        }
        Ok(ClusterInfo { nodes: nodes.into_iter().collect(), ..cluster })
    }

    /// Executes a controller's command.
    pub(super) fn execute(&mut self, command: Command) -> Result<(), Problem> {
        let nodes = match &self.cluster {
            Some(cluster) if cluster.abilities.contains(&Capability::Links) => &cluster.nodes,
            Some(_) | None => {
                let text =
                    "the cluster is read-only; to cut links, allow faults in each application node's relay setting";
                return Err(ErrorCode::NotSupported.with_message(text));
            }
        };
        let check_node = |node: &NodeId| {
            let unknown = || ErrorCode::UnknownNode.with_message(format!("there is no {node} in this cluster"));
            if nodes.contains(node) { Ok(()) } else { Err(unknown()) }
        };

        let mut cut = self.cut_links.clone();
        match command {
            Command::Cut(Direction { from: from @ Endpoint::Node(sender), to: to @ Endpoint::Node(receiver) }) => {
                check_node(&sender)?;
                check_node(&receiver)?;
                cut.insert((from, to));
            }
            Command::HealLink(Direction { from, to }) => {
                cut.remove(&(from, to));
            }
            Command::Partition(groups) => {
                groups.iter().flatten().try_for_each(check_node)?;
                cut = links_between(&groups, nodes);
            }
            Command::Heal => cut.clear(),
            _ => {
                return Err(ErrorCode::NotSupported.with_message("the page can only cut and heal this cluster's links"));
            }
        }
        self.set_cuts(cut);
        Ok(())
    }

    /// Sends the cut links to all nodes, and records them if they have changed.
    fn set_cuts(&mut self, cut: BTreeSet<(Endpoint, Endpoint)>) {
        self.cut_links = cut;
        self.record_cuts();
        let frame = Frame::Links { cut: self.cut_links.iter().copied().collect() };
        for member in self.nodes.values() {
            member.peer.send(&frame);
        }
    }
}
