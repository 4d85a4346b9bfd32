//! Finds the healthy quorum of a run: nodes that work, and that all reach each other in time.
//!
//! Such a quorum must make progress, whatever the other nodes, links and disks do. The exceptions are the variants of
//! [`Unchecked`]. Read `recovery` next.

use quorumscope_core::protocol::BACKLOG_BYTES;
use quorumscope_core::record::{Endpoint, Role};
use quorumscope_core::types::{NodeId, Term, TimeDelta};

use super::protocol::SimProtocol;
use super::setup::NodeSetup;
use super::world::{SimNode, World};
use crate::check::excuse::{StallRisk, StallScope};
use crate::check::liveness::Unchecked;
use crate::protocols::{ProtocolName, Settings};
use crate::state::Liveness;

/// The longest election timeout must cover this many message delays, each with a sync.
const ELECTION_HOPS: u64 = 4;

/// The same for the longest view timeout, which covers a view change and a request.
const VIEW_HOPS: u64 = 12;

/// The most round trips of a log repair that leave enough of the liveness bound for an election and a request.
const MAX_REPAIR_STEPS: u64 = 16;

/// The most sets that one search examines. The search is exponential, but complete for up to ten nodes.
const MAX_SEARCH_STEPS: usize = 2_048;

impl<P: SimProtocol> World<P> {
    /// A maximal set of healthy, connected nodes that contains a quorum. It may include nodes that are not members.
    pub(super) fn healthy_quorum(&self) -> Result<Vec<&SimNode<P>>, Unchecked> {
        let mut working: Vec<_> = self.nodes.iter().filter(|node| node.is_healthy()).collect();
        if self.find_quorum(&working, &|a, b| self.are_linked(a.id, b.id)).is_none() {
            return Err(Unchecked::NoQuorum);
        }
        if self.links.conditions.drop_ppm > 0 {
            return Err(Unchecked::MessageLoss);
        }

        working.retain(|node| self.is_timely(self.links.conditions.latency.1, node));
        let healthy = self.find_quorum(&working, &|a, b| self.have_timely_link(a, b)).ok_or(Unchecked::Timing)?;
        if self.keeps_slow_leader() {
            return Err(Unchecked::Timing);
        }
        if self.has_cut_client(&healthy) {
            return Err(Unchecked::ClientCutOff);
        }
        if !self.resists_disruption() && self.nodes.iter().any(|node| self.can_disrupt(node, &healthy)) {
            return Err(Unchecked::PartialPartition);
        }
        Ok(healthy)
    }

    /// The conditions under which the cluster may stall, although `healthy` is a quorum.
    pub(super) fn stall_risks(&self, healthy: &[&SimNode<P>]) -> Vec<StallRisk> {
        let mut risks = Vec::from_iter(self.overload_risk());
        if self.setup.protocol != ProtocolName::Raft {
            return risks;
        }
        for node in self.nodes.iter().filter(|node| node.liveness == Liveness::Up) {
            if !self.resists_disruption() && self.is_removed(node, healthy) && node.timer_event.is_some() {
                risks.push(StallRisk { reason: Unchecked::RemovedNode, scope: StallScope::Elections });
            }
            let is_healthy = healthy.iter().any(|other| other.id == node.id);
            if node.role == Role::Leader && !is_healthy && self.keeps_stale_leaders() {
                let followers = healthy.iter().filter(|other| other.term <= node.term);
                let affected: Vec<_> = followers.map(|follower| follower.id).chain([node.id]).collect();
                risks.extend(self.risks_of_nodes(Unchecked::StaleLeader, &affected, healthy));
            }
        }
        let unrepaired = self.slowly_repaired_nodes(healthy);
        risks.extend(self.risks_of_nodes(Unchecked::SlowRepair, &unrepaired, healthy));
        risks
    }

    /// The risk that a large request, or the copies that its retries have left, fill a link of limited bandwidth.
    fn overload_risk(&self) -> Option<StallRisk> {
        self.links.conditions.bandwidth?;
        let operations = self.clients.iter().flat_map(|client| &client.view.operations);
        let mut pending = operations.filter(|operation| operation.completion.is_none());
        let has_large_request = pending.any(|pending| {
            postcard::to_allocvec(&*pending.operation).is_ok_and(|bytes| bytes.len() as u64 > BACKLOG_BYTES)
        });
        let scope = if has_large_request {
            StallScope::Cluster
        } else if self.links.has_any_backlog(self.now) {
            StallScope::Queue
        } else {
            return None;
        };
        Some(StallRisk { reason: Unchecked::Bandwidth, scope })
    }

    /// The risks if `reason` delays the `affected` nodes: to them, to their clients, and to a quorum that needs them.
    fn risks_of_nodes(&self, reason: Unchecked, affected: &[NodeId], healthy: &[&SimNode<P>]) -> Vec<StallRisk> {
        let mut scopes: Vec<_> = affected.iter().copied().map(StallScope::Node).collect();
        let mut operations = self.clients.iter().flat_map(|client| &client.view.operations);
        if operations.any(|operation| operation.completion.is_none() && affected.contains(&operation.to)) {
            scopes.push(StallScope::Clients);
        }
        let mut unaffected = healthy.to_vec();
        unaffected.retain(|node| !affected.contains(&node.id));
        if !self.has_quorum(&unaffected) {
            scopes.push(StallScope::Commits);
        }
        scopes.into_iter().map(|scope| StallRisk { reason, scope }).collect()
    }

    fn is_removed(&self, node: &SimNode<P>, healthy: &[&SimNode<P>]) -> bool {
        // A spare node is still in term 0. One that is joining is in a configuration that has not committed yet.
        let members = healthy.iter().filter(|other| self.members.contains(other.id));
        let mut configurations = members.filter_map(|member| member.protocol()?.members());
        let is_joining = configurations.any(|configuration| configuration.contains(node.id));
        !self.members.contains(node.id) && !is_joining && node.term > Term(0)
    }

    /// Whether a Raft leader that has lost its quorum stays in office, because CheckQuorum is off.
    pub(super) fn keeps_stale_leaders(&self) -> bool {
        self.setup.protocol == ProtocolName::Raft
            && self.all_settings().any(|settings| !settings.raft.config.check_quorum)
    }

    /// The members of `healthy` for which a Raft leader without conflict hints may have to step far back.
    fn slowly_repaired_nodes(&self, healthy: &[&SimNode<P>]) -> Vec<NodeId> {
        if self.all_settings().all(|settings| settings.raft.config.conflict_hints) {
            return Vec::new();
        }
        let members = healthy.iter().filter(|node| self.members.contains(node.id));
        let mut logs: Vec<_> = members.filter_map(|node| Some((node.protocol()?.log(), node))).collect();
        let Some(&(best, _)) = logs.iter().max_by_key(|(log, _)| (log.last_term(), log.last_index())) else {
            return Vec::new();
        };
        logs.retain(|(log, node)| {
            let is_prefix = best.term_at(log.last_index()) == Some(log.last_term());
            let matching = if is_prefix { log.last_index() } else { node.commit };
            best.last_index().0.saturating_sub(matching.0) > MAX_REPAIR_STEPS
        });
        logs.iter().map(|(_, node)| node.id).collect()
    }

    /// Whether a leader that has a quorum of its own lacks a timely link to `node`. No protocol replaces such a leader,
    /// and none forwards its messages.
    pub(super) fn is_cut_off_from_leader(&self, node: &SimNode<P>) -> bool {
        let Some(leader) = self.stable_leader() else { return false };
        self.link_latency(leader, node).is_none_or(|latency| !self.is_timely(latency, node))
    }

    /// The leader of the highest term, if it works and has links to a quorum, and leaders do not rotate.
    fn stable_leader(&self) -> Option<&SimNode<P>> {
        // A hung disk has no effect until the first write.
        let is_idle = |node: &SimNode<P>| node.liveness == Liveness::Up && node.disk.pending.is_empty();
        let working = || self.nodes.iter().filter(|node| node.is_healthy() || is_idle(node));
        let leaders = working().filter(|node| node.role == Role::Leader);
        let leader = leaders.max_by_key(|leader| leader.term)?;
        let reachable: Vec<_> = working().filter(|node| self.are_linked(leader.id, node.id)).collect();
        if self.rotates_leaders() || !self.can_commit(&self.members.voters, &reachable) {
            return None;
        }
        Some(leader)
    }

    /// Whether a Raft or Paxos leader is too slow for the liveness bound, but too fast to be replaced.
    fn keeps_slow_leader(&self) -> bool {
        let Some(leader) = self.stable_leader() else { return false };
        let protocol = self.setup.protocol;
        let avoids_timeout = self
            .all_settings()
            .any(|settings| leader.disk.latency.0 <= settings.for_protocol(protocol).longest_timeout());
        !protocol.is_bft() && avoids_timeout && !self.is_timely(self.links.conditions.latency.1, leader)
    }

    /// Finds a quorum of `nodes` that are all linked to each other. Under Raft, it suffices that they are linked to one
    /// voter for which they would vote.
    fn find_quorum<'a>(
        &self,
        nodes: &[&'a SimNode<P>],
        are_linked: &dyn Fn(&'a SimNode<P>, &'a SimNode<P>) -> bool,
    ) -> Option<Vec<&'a SimNode<P>>> {
        let clique = find_clique(nodes, are_linked, &|nodes| self.has_quorum(nodes));
        if clique.is_some() || self.setup.protocol != ProtocolName::Raft {
            return clique;
        }
        let last_entry =
            |node: &SimNode<P>| node.protocol().map(|raft| (raft.log().last_term(), raft.log().last_index()));
        for candidate in nodes.iter().filter(|node| self.members.is_voter(node.id)) {
            let mut supporters = nodes.to_vec();
            supporters.retain(|node| are_linked(candidate, node) && last_entry(node) <= last_entry(candidate));
            if self.has_quorum(&supporters) {
                return Some(supporters);
            }
        }
        None
    }

    /// Whether the protocol tolerates the number of `voters` that are not among `nodes`.
    pub(super) fn can_commit(&self, voters: &[NodeId], nodes: &[&SimNode<P>]) -> bool {
        let working_voters = nodes.iter().filter(|node| voters.contains(&node.id)).count();
        let tolerated_faults = self.setup.protocol.tolerated_faults(voters.len() as u32) as usize;
        working_voters + tolerated_faults >= voters.len()
    }

    fn has_quorum(&self, nodes: &[&SimNode<P>]) -> bool {
        // In Raft, a configuration takes effect before it commits.
        let longest_log_holder =
            nodes.iter().filter_map(|node| node.protocol()).max_by_key(|node| node.log().last_index());
        let newest_members = longest_log_holder.and_then(SimProtocol::members).unwrap_or(&self.members);
        let voter_sets = [&self.members.voters, &newest_members.voters, &newest_members.outgoing];
        voter_sets.iter().all(|voters| voters.is_empty() || self.can_commit(voters, nodes))
    }

    fn can_send_to(&self, from: NodeId, to: NodeId) -> bool {
        !self.links.is_cut(Endpoint::Node(from), Endpoint::Node(to))
    }

    fn are_linked(&self, a: NodeId, b: NodeId) -> bool {
        self.can_send_to(a, b) && self.can_send_to(b, a)
    }

    /// The longest delay between two nodes, or `None` if either direction is cut.
    fn link_latency(&self, a: &SimNode<P>, b: &SimNode<P>) -> Option<TimeDelta> {
        let (_, latency) = self.links.latency(Endpoint::Node(a.id), Endpoint::Node(b.id));
        self.are_linked(a.id, b.id).then_some(latency)
    }

    fn have_timely_link(&self, a: &SimNode<P>, b: &SimNode<P>) -> bool {
        self.link_latency(a, b).is_some_and(|latency| self.is_timely(latency, a) && self.is_timely(latency, b))
    }

    /// Whether the liveness bound holds for the disk and the state machine of `node`, behind a link of this `latency`.
    fn is_timely(&self, latency: TimeDelta, node: &SimNode<P>) -> bool {
        let protocol = self.setup.protocol;
        let (_, apply_latency) = self.setup.machine.apply_latency.unwrap_or_default();
        // An urgent message waits for a link until the link has a backlog.
        let queue_delay = self.links.conditions.transmission_time(BACKLOG_BYTES);
        let hop_us = (latency.0 + queue_delay.0).saturating_add(node.disk.latency.1.max(apply_latency).0);
        let hops = if protocol.is_bft() { VIEW_HOPS } else { ELECTION_HOPS };
        hop_us.saturating_mul(hops) <= self.setup.settings.for_protocol(protocol).longest_timeout().0
    }

    /// Whether a client is cut off from a node that could lead `healthy`.
    fn has_cut_client(&self, healthy: &[&SimNode<P>]) -> bool {
        let could_lead = |id: NodeId| {
            let is_up = self.nodes.iter().any(|node| node.id == id && node.liveness == Liveness::Up);
            is_up && healthy.iter().any(|node| self.are_linked(id, node.id))
        };
        self.links.cut.iter().any(|link| match *link {
            (Endpoint::Client(_), Endpoint::Node(id)) | (Endpoint::Node(id), Endpoint::Client(_)) => could_lead(id),
            _ => false,
        })
    }

    fn all_settings(&self) -> impl Iterator<Item = &Settings> {
        self.setup.node_overrides.iter().flat_map(NodeSetup::all_settings).chain([&self.setup.settings])
    }

    fn resists_disruption(&self) -> bool {
        self.all_settings().all(|settings| settings.sweep(self.setup.protocol).resists_disruption())
    }

    /// Whether `node` is a voter that can campaign among `healthy`, but has a cut link to another working voter.
    fn can_disrupt(&self, node: &SimNode<P>, healthy: &[&SimNode<P>]) -> bool {
        let can_campaign = |node: &SimNode<P>| {
            let is_working_voter = node.is_healthy() && self.members.is_voter(node.id);
            is_working_voter && healthy.iter().any(|other| self.can_send_to(node.id, other.id))
        };
        can_campaign(node) && self.nodes.iter().any(|other| can_campaign(other) && !self.are_linked(node.id, other.id))
    }
}

/// Finds a maximal subset of `nodes` in which all pairs are linked, and which is large enough.
fn find_clique<T: Copy>(
    nodes: &[T],
    are_linked: &dyn Fn(T, T) -> bool,
    is_enough: &dyn Fn(&[T]) -> bool,
) -> Option<Vec<T>> {
    let are_positions_linked = |a: usize, b: usize| a == b || are_linked(nodes[a], nodes[b]);
    let nodes_at = |set: &[usize]| -> Vec<T> { set.iter().map(|index| nodes[*index]).collect() };
    let mut candidates: Vec<Vec<usize>> = vec![(0..nodes.len()).collect()];
    for _ in 0..MAX_SEARCH_STEPS {
        let mut set = candidates.pop()?;
        if !is_enough(&nodes_at(&set)) {
            continue;
        }

        let missing_links = |node: usize| set.iter().filter(|other| !are_positions_linked(node, **other)).count();
        let least_linked = set.iter().copied().max_by_key(|node| missing_links(*node))?;
        if missing_links(least_linked) > 0 {
            // A clique lacks either this node, or all nodes that have no link to it.
            candidates.push(set.iter().copied().filter(|node| are_positions_linked(least_linked, *node)).collect());
            candidates.push(set.iter().copied().filter(|node| *node != least_linked).collect());
            continue;
        }

        for node in 0..nodes.len() {
            if set.iter().all(|other| *other != node && are_positions_linked(node, *other)) {
                set.push(node);
            }
        }
        return Some(nodes_at(&set));
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Compares the search with an enumeration of all subsets, for every graph of five nodes.
    #[test]
    fn clique_is_found_whenever_one_exists() {
        let nodes = [0_u32, 1, 2, 3, 4];
        for graph in 0..1_u32 << 10 {
            // Each of the ten pairs of nodes has one bit in `graph`.
            let pair_bit = |low: u32, high: u32| high * (high - 1) / 2 + low;
            let are_linked = |a: u32, b: u32| graph >> pair_bit(a.min(b), a.max(b)) & 1 == 1;
            let is_clique = |set: &[u32]| set.iter().all(|a| set.iter().all(|b| a == b || are_linked(*a, *b)));
            let subset = |bits: u32| -> Vec<u32> { nodes.into_iter().filter(|node| bits >> node & 1 == 1).collect() };

            let exists = (0..32).map(subset).any(|set| set.len() >= 3 && is_clique(&set));
            let clique = find_clique(&nodes, &are_linked, &|set| set.len() >= 3);
            assert_eq!(clique.is_some(), exists, "graph {graph:b}");
            assert!(clique.is_none_or(|set| set.len() >= 3 && is_clique(&set)), "graph {graph:b}");
        }
    }
}
