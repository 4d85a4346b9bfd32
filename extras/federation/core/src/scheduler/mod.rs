//! The scheduler, which chooses a node for each copy of an agent.
//!
//! Scheduling is a pure function that uses only integers, so every replica of the cluster group gets the same result.
//!
//! 1. Filter: keep nodes that are up, not leaving, allowed to host and of the right kind, with capacity and no copy.
//! 2. Keep the nodes whose zone has the fewest copies of the agent.
//! 3. Take the highest [`Score`]. Ties go to the lowest node ID.
//!
//! [`Scheduler::explain`] evaluates every node and is the reference implementation. [`Scheduler::choose`] computes the
//! same result using an index.
//!
//! Preemption is not supported.

#[cfg(test)]
mod tests;

use core::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quorumscope_core::types::NodeId;
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, Rules};
use crate::types::{NodeKind, NodeProfile, Resources, Zone};

/// The score for a node that has the agent's data. No other single component exceeds it.
const DATA_SCORE: u32 = 1_000;
/// The score for a node that runs a related agent.
const AFFINITY_SCORE: u32 = 500;
/// The score for a node in the preferred zone.
const ZONE_SCORE: u32 = 400;
/// The score for an empty node. It is scaled by the free fraction of the node's scarcest resource.
const LOAD_SCORE: u64 = 1_000;

/// A node, as the scheduler sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The node's zone, kind and total capacity.
    pub profile: NodeProfile,
    /// The capacity that is not reserved.
    pub free: Resources,
    /// Whether the node is up and not suspect.
    pub up: bool,
    /// Whether the node has permission to host agents.
    pub may_host: bool,
    /// Whether the node is leaving the cluster.
    pub is_leaving: bool,
}

impl Candidate {
    fn is_usable(&self) -> bool {
        self.up && self.may_host && !self.is_leaving
    }

    fn load_score(&self) -> u32 {
        let capacity = self.profile.capacity;
        let cpu_score = free_share(self.free.cpu_milli, capacity.cpu_milli);
        let memory_score = free_share(self.free.memory_mib, capacity.memory_mib);
        cpu_score.min(memory_score) as u32
    }
}

/// Returns the free fraction of one resource, from 0 to [`LOAD_SCORE`]. Zero if the node has none of that resource.
fn free_share(free: u32, capacity: u32) -> u64 {
    let scaled_free = LOAD_SCORE * u64::from(free.min(capacity));
    scaled_free.checked_div(u64::from(capacity)).unwrap_or(0)
}

/// The placement requirements and preferences for one new copy of an agent.
#[derive(Clone, Copy, Debug, Default)]
pub struct Demand<'a> {
    /// The resources to reserve.
    pub need: Resources,
    /// If set, restricts the copy to nodes of this kind.
    pub kind: Option<NodeKind>,
    /// The preferred zone.
    pub zone: Option<Zone>,
    /// The nodes that store the agent's input data.
    pub data: &'a [NodeId],
    /// The nodes that run related agents.
    pub related: &'a [NodeId],
    /// The nodes that already have a copy, including one that is awaiting deletion.
    pub hosts_with_copy: &'a [NodeId],
    /// The zone of each copy that will be kept.
    pub zones: &'a [Zone],
}

/// The reason a node is not eligible for a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, thiserror::Error)]
pub enum FilterReason {
    /// The node is down, suspect or unknown.
    #[error("is not up")]
    NotUp,
    /// The node lacks permission to host agents.
    #[error("may not host agents")]
    NoPermission,
    /// The agent requires a different kind of node.
    #[error("is the wrong kind of node")]
    Kind,
    /// The node already has a copy of the agent.
    #[error("already has a copy")]
    HasCopy,
    /// The node has insufficient CPU or memory.
    #[error("lacks capacity")]
    Full,
    /// The node is leaving the cluster.
    #[error("is leaving")]
    Leaving,
}

/// The score of an eligible node, by component.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Score {
    /// The number of copies already in the node's zone. A lower count takes precedence over any total.
    pub copies_in_zone: u32,
    /// The score for data locality.
    pub data: u32,
    /// The score for being in the preferred zone.
    pub zone: u32,
    /// The score for running a related agent.
    pub affinity: u32,
    /// The score for free capacity, from 0 to 1,000.
    pub load: u32,
}

impl Score {
    fn compute(id: NodeId, node: &Candidate, demand: &Demand) -> Self {
        Self {
            copies_in_zone: demand.zones.iter().filter(|zone| **zone == node.profile.zone).count() as u32,
            data: if demand.data.contains(&id) { DATA_SCORE } else { 0 },
            zone: if demand.zone == Some(node.profile.zone) { ZONE_SCORE } else { 0 },
            affinity: if demand.related.contains(&id) { AFFINITY_SCORE } else { 0 },
            load: node.load_score(),
        }
    }

    /// The sum of the four scores.
    #[must_use]
    pub fn total(self) -> u32 {
        self.data + self.zone + self.affinity + self.load
    }
}

/// The evaluation of every node for one placement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Explanation {
    /// The eligible nodes, best first. The first one gets the copy.
    pub ranked: Vec<(NodeId, Score)>,
    /// The ineligible nodes, each with the reason.
    pub filtered: Vec<(NodeId, FilterReason)>,
}

/// The scheduler's view of all nodes, indexed by load.
#[derive(Clone, Debug)]
pub struct Scheduler {
    rules: Rules,
    nodes: BTreeMap<NodeId, Candidate>,
    /// The usable nodes of each zone and kind.
    by_load: BTreeMap<(Zone, NodeKind), EmptiestFirst>,
}

type EmptiestFirst = BTreeSet<(Reverse<u32>, NodeId)>;

impl Scheduler {
    /// Creates a scheduler with the given nodes.
    pub fn new(nodes: impl IntoIterator<Item = (NodeId, Candidate)>, rules: Rules) -> Self {
        let mut scheduler = Self { rules, nodes: BTreeMap::new(), by_load: BTreeMap::new() };
        for (id, node) in nodes {
            scheduler.set(id, node);
        }
        scheduler
    }

    /// Returns the node with this ID.
    #[must_use]
    pub fn get(&self, id: NodeId) -> Option<Candidate> {
        self.nodes.get(&id).copied()
    }

    /// Adds a node, or replaces it.
    pub fn set(&mut self, id: NodeId, node: Candidate) {
        if let Some(previous) = self.nodes.insert(id, node)
            && let Some(nodes) = self.by_load.get_mut(&(previous.profile.zone, previous.profile.kind))
        {
            nodes.remove(&(Reverse(previous.load_score()), id));
        }
        if node.is_usable() {
            self.by_load
                .entry((node.profile.zone, node.profile.kind))
                .or_default()
                .insert((Reverse(node.load_score()), id));
        }
    }

    /// Filters and scores one node.
    ///
    /// # Errors
    /// Returns the first filter that the node fails.
    pub fn evaluate(&self, id: NodeId, demand: &Demand) -> Result<Score, FilterReason> {
        let node = self.nodes.get(&id).filter(|node| node.up).ok_or(FilterReason::NotUp)?;
        if node.is_leaving {
            return Err(FilterReason::Leaving);
        }
        if !node.may_host {
            return Err(FilterReason::NoPermission);
        }
        if demand.kind.is_some_and(|kind| kind != node.profile.kind) {
            return Err(FilterReason::Kind);
        }
        if demand.hosts_with_copy.contains(&id) {
            return Err(FilterReason::HasCopy);
        }
        if !node.free.covers(demand.need) {
            return Err(FilterReason::Full);
        }
        Ok(Score::compute(id, node, demand))
    }

    /// Returns the score of a node that already hosts the copy, as if the copy's reservation were free.
    #[must_use]
    pub fn score_in_place(&self, id: NodeId, demand: &Demand) -> Option<Score> {
        let mut node = self.get(id)?;
        node.free = node.free.saturating_add(demand.need);
        Some(Score::compute(id, &node, demand))
    }

    /// Filters and ranks every node.
    #[must_use]
    pub fn explain(&self, demand: &Demand) -> Explanation {
        let mut explanation = Explanation::default();
        for id in self.nodes.keys() {
            match self.evaluate(*id, demand) {
                Ok(score) => explanation.ranked.push((*id, score)),
                Err(reason) => explanation.filtered.push((*id, reason)),
            }
        }
        explanation.ranked.sort_by_key(|entry| self.rank(entry));
        explanation
    }

    /// Returns the best eligible node, if any.
    ///
    /// Within a zone, scores differ only in load, data locality and affinity. The best node is therefore either named
    /// in `demand` or the least loaded eligible node of its zone.
    #[must_use]
    pub fn choose(&self, demand: &Demand) -> Option<(NodeId, Score)> {
        let score_if_eligible = |id: &NodeId| Some((*id, self.evaluate(*id, demand).ok()?));
        let allowed_groups =
            self.by_load.iter().filter(|((_, kind), _)| demand.kind.is_none_or(|required_kind| required_kind == *kind));
        let emptiest_nodes =
            allowed_groups.filter_map(|(_, nodes)| nodes.iter().find_map(|(_, id)| score_if_eligible(id)));
        let named_nodes = demand.data.iter().chain(demand.related).filter_map(score_if_eligible);
        emptiest_nodes.chain(named_nodes).min_by_key(|entry| self.rank(entry))
    }

    /// Subtracts `need` from a node's free capacity.
    pub fn reserve(&mut self, id: NodeId, need: Resources) {
        if let Some(node) = self.get(id) {
            self.set(id, Candidate { free: node.free.saturating_sub(need), ..node });
        }
    }

    /// Adds `need` back to a node's free capacity.
    pub fn release(&mut self, id: NodeId, need: Resources) {
        if let Some(node) = self.get(id) {
            self.set(id, Candidate { free: node.free.saturating_add(need), ..node });
        }
    }

    /// Returns the sort key; lower is better. Zone spread is compared first, because as a mere term of the sum it would
    /// be outweighed by data locality.
    fn rank(&self, (id, score): &(NodeId, Score)) -> (u32, Reverse<u32>, NodeId) {
        if self.rules.on(Rule::ZoneFirst) {
            (score.copies_in_zone, Reverse(score.total()), *id)
        } else {
            let spread_bonus = if score.copies_in_zone == 0 { ZONE_SCORE } else { 0 };
            (0, Reverse(score.total() + spread_bonus), *id)
        }
    }
}
