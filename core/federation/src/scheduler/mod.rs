//! Where does a copy of an agent go, and why?
//!
//! The scheduler is a pure function in integers, so each replica of the cluster group computes the same answer.
//!
//! 1. Filter: the node is up, stays, may host, is of an allowed kind, has no copy of the agent yet, and has room.
//! 2. Keep the nodes whose zone has the fewest copies of the agent.
//! 3. Take the highest [`Score`]. The lowest node number breaks a tie.
//!
//! [`Board::explain`] judges each node and is the definition. [`Board::choose`] gives the same answer from an index.
//!
//! Left out: preemption.

#[cfg(test)]
mod tests;

use core::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quorumscope_core::types::NodeId;
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, Rules};
use crate::types::{Kind, Profile, Resources, Zone};

/// The score for a node that has the agent's data. No other single reason outweighs it.
const DATA: u32 = 1_000;
/// The score for a node that runs a related agent.
const AFFINITY: u32 = 500;
/// The score for a node in the preferred zone.
const ZONE: u32 = 400;
/// The score for an empty node. It falls with the free share of the scarcest resource.
const LOAD: u64 = 1_000;

/// A node, as the scheduler sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// Its zone, kind and capacity.
    pub profile: Profile,
    /// The capacity that is not reserved.
    pub free: Resources,
    /// Whether it is up and not suspect.
    pub up: bool,
    /// Whether it has the permission to host.
    pub hosts: bool,
    /// Whether it leaves the cluster.
    pub leaves: bool,
}

impl Candidate {
    fn usable(&self) -> bool {
        self.up && self.hosts && !self.leaves
    }

    fn load(&self) -> u32 {
        let share = |free: u32, of: u32| (LOAD * u64::from(free.min(of))).checked_div(u64::from(of)).unwrap_or(0);
        let (free, all) = (self.free, self.profile.capacity);
        share(free.cpu_milli, all.cpu_milli).min(share(free.memory_mib, all.memory_mib)) as u32
    }
}

/// What one more copy of an agent asks for.
#[derive(Clone, Copy, Debug, Default)]
pub struct Demand<'a> {
    /// What the copy reserves.
    pub need: Resources,
    /// The only kind of node that it runs on.
    pub kind: Option<Kind>,
    /// The zone that it prefers.
    pub zone: Option<Zone>,
    /// The nodes that have its input data.
    pub data: &'a [NodeId],
    /// The nodes that run related agents.
    pub related: &'a [NodeId],
    /// The nodes that have a copy already, even one that is to be deleted.
    pub taken: &'a [NodeId],
    /// The zone of each copy that stays.
    pub zones: &'a [Zone],
}

/// Why a node cannot take a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, thiserror::Error)]
pub enum Filtered {
    /// It is down, suspect or unknown.
    #[error("is not up")]
    NotUp,
    /// Its token did not permit hosting.
    #[error("may not host")]
    NoPermission,
    /// The agent asks for another kind.
    #[error("is of another kind")]
    Kind,
    /// A node holds one copy of an agent at most.
    #[error("has a copy already")]
    HasCopy,
    /// One resource is short.
    #[error("has no room")]
    Full,
    /// It leaves the cluster.
    #[error("is leaving")]
    Leaving,
}

/// The merits of a node that passed the filter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Score {
    /// The copies that its zone has already. Fewer beats any sum.
    pub copies_in_zone: u32,
    /// For having the agent's data.
    pub data: u32,
    /// For being in the preferred zone.
    pub zone: u32,
    /// For running a related agent.
    pub affinity: u32,
    /// For free capacity.
    pub load: u32,
}

impl Score {
    fn of(id: NodeId, node: &Candidate, demand: &Demand) -> Self {
        Self {
            copies_in_zone: demand.zones.iter().filter(|zone| **zone == node.profile.zone).count() as u32,
            data: DATA * u32::from(demand.data.contains(&id)),
            zone: ZONE * u32::from(demand.zone == Some(node.profile.zone)),
            affinity: AFFINITY * u32::from(demand.related.contains(&id)),
            load: node.load(),
        }
    }

    /// The sum of the four scores.
    #[must_use]
    pub fn total(self) -> u32 {
        self.data + self.zone + self.affinity + self.load
    }
}

/// The judgement of every node for one placement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Explanation {
    /// The nodes that passed the filter, best first. The first gets the copy.
    pub ranked: Vec<(NodeId, Score)>,
    /// The other nodes.
    pub filtered: Vec<(NodeId, Filtered)>,
}

/// The nodes of a cluster, with an index by load.
#[derive(Clone, Debug)]
pub struct Board {
    rules: Rules,
    nodes: BTreeMap<NodeId, Candidate>,
    /// The usable nodes of each zone and kind.
    by_load: BTreeMap<(Zone, Kind), EmptiestFirst>,
}

type EmptiestFirst = BTreeSet<(Reverse<u32>, NodeId)>;

impl Board {
    /// A board of these nodes.
    pub fn new(nodes: impl IntoIterator<Item = (NodeId, Candidate)>, rules: Rules) -> Self {
        let mut board = Self { rules, nodes: BTreeMap::new(), by_load: BTreeMap::new() };
        nodes.into_iter().for_each(|(id, node)| board.set(id, node));
        board
    }

    /// One node.
    #[must_use]
    pub fn get(&self, id: NodeId) -> Option<Candidate> {
        self.nodes.get(&id).copied()
    }

    /// Adds a node, or replaces it.
    pub fn set(&mut self, id: NodeId, node: Candidate) {
        if let Some(old) = self.nodes.insert(id, node)
            && let Some(nodes) = self.by_load.get_mut(&(old.profile.zone, old.profile.kind))
        {
            nodes.remove(&(Reverse(old.load()), id));
        }
        if node.usable() {
            self.by_load.entry((node.profile.zone, node.profile.kind)).or_default().insert((Reverse(node.load()), id));
        }
    }

    /// Judges one node.
    ///
    /// # Errors
    /// The first filter that the node fails.
    pub fn judge(&self, id: NodeId, demand: &Demand) -> Result<Score, Filtered> {
        let node = self.nodes.get(&id).filter(|node| node.up).ok_or(Filtered::NotUp)?;
        if node.leaves {
            return Err(Filtered::Leaving);
        }
        if !node.hosts {
            return Err(Filtered::NoPermission);
        }
        if demand.kind.is_some_and(|kind| kind != node.profile.kind) {
            return Err(Filtered::Kind);
        }
        if demand.taken.contains(&id) {
            return Err(Filtered::HasCopy);
        }
        if !node.free.covers(demand.need) {
            return Err(Filtered::Full);
        }
        Ok(Score::of(id, node, demand))
    }

    /// The score that a node would get for the copy that it has.
    #[must_use]
    pub fn score_in_place(&self, id: NodeId, demand: &Demand) -> Option<Score> {
        self.get(id).map(|node| Score::of(id, &Candidate { free: node.free.more(demand.need), ..node }, demand))
    }

    /// Judges every node.
    #[must_use]
    pub fn explain(&self, demand: &Demand) -> Explanation {
        let mut explanation = Explanation::default();
        for id in self.nodes.keys() {
            match self.judge(*id, demand) {
                Ok(score) => explanation.ranked.push((*id, score)),
                Err(reason) => explanation.filtered.push((*id, reason)),
            }
        }
        explanation.ranked.sort_by_key(|entry| self.rank(entry));
        explanation
    }

    /// The best node, if any fits.
    ///
    /// Within one zone only load, data and affinity differ. So the best node is one that the demand names, or the
    /// emptiest of its zone that fits.
    #[must_use]
    pub fn choose(&self, demand: &Demand) -> Option<(NodeId, Score)> {
        let judged = |id: &NodeId| Some((*id, self.judge(*id, demand).ok()?));
        let allowed = self.by_load.iter().filter(|((_, kind), _)| demand.kind.is_none_or(|only| only == *kind));
        let emptiest = allowed.filter_map(|(_, nodes)| nodes.iter().find_map(|(_, id)| judged(id)));
        let named = demand.data.iter().chain(demand.related).filter_map(judged);
        emptiest.chain(named).min_by_key(|entry| self.rank(entry))
    }

    /// Takes `need` from a node's free capacity.
    pub fn reserve(&mut self, id: NodeId, need: Resources) {
        if let Some(node) = self.get(id) {
            self.set(id, Candidate { free: node.free.less(need), ..node });
        }
    }

    /// Gives `need` back to a node.
    pub fn release(&mut self, id: NodeId, need: Resources) {
        if let Some(node) = self.get(id) {
            self.set(id, Candidate { free: node.free.more(need), ..node });
        }
    }

    /// Lower is better. As one more term of the sum, the zone would lose against data locality.
    fn rank(&self, (id, score): &(NodeId, Score)) -> (u32, Reverse<u32>, NodeId) {
        if self.rules.on(Rule::ZoneFirst) {
            (score.copies_in_zone, Reverse(score.total()), *id)
        } else {
            (0, Reverse(score.total() + ZONE * u32::from(score.copies_in_zone == 0)), *id)
        }
    }
}
