//! A load for the scheduler. The caller holds the clock.

use quorumscope_core::crypto::PublicKey;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{NodeId, Wall};

use crate::cluster::{Agent, ClusterGroup, Command, Spec};
use crate::join::{Applicant, Genesis, Permissions};
use crate::rules::Rules;
use crate::scheduler::Demand;
use crate::sim::named::{agent, room};
use crate::types::{Kind, Life, Profile, Zone};

/// Nodes of four sizes in three zones, and agents of three sizes. Each agent prefers a zone and a node with its data.
#[derive(Clone, Debug)]
pub struct Load {
    group: ClusterGroup,
    specs: Vec<Spec>,
}

impl Load {
    /// A cluster whose nodes are up. Ten agents a node fill about half of it.
    #[must_use]
    pub fn new(nodes: u32, agents: u32) -> Self {
        let founder = |node: u32| {
            let profile = Profile { zone: Zone(node % 3), kind: Kind::Observer, capacity: room(16 + 16 * (node % 4)) };
            Applicant { node: NodeId(node), key: PublicKey([0; 32]), profile, permissions: Permissions::ALL }
        };
        let genesis = Genesis { nonce: 0, founders: (1..=nodes).map(founder).collect(), topology: None };
        let (mut group, mut rng) = (ClusterGroup::new(&genesis, Rules::default()), Rng::new(0, 4));
        (1..=nodes).for_each(|node| apply(&mut group, Some(Command::Up(NodeId(node), Life::default()))));
        let mut below = |bound: u32| rng.below(bound.into()) as u32;
        let spec = |number| Spec {
            need: room(1 + below(3)),
            zone: Some(Zone(below(3))),
            data: vec![NodeId(1 + below(nodes))],
            ..agent(number)
        };
        Self { group, specs: (0..agents).map(spec).collect() }
    }

    /// Places all agents with the scheduler alone. Returns how many found a node.
    #[must_use]
    pub fn schedule(&self) -> usize {
        let mut board = self.group.state().board(Rules::default());
        let place = |spec: &Spec| {
            let (node, _) =
                board.choose(&Demand { need: spec.need, zone: spec.zone, data: &spec.data, ..Demand::default() })?;
            board.reserve(node, spec.need);
            Some(())
        };
        self.specs.iter().filter_map(place).count()
    }

    /// Places all agents as a replica does: one `Spawn`, and further entries until none is left. Returns how many found
    /// a node.
    pub fn spawn(&mut self) -> usize {
        apply(&mut self.group, Some(Command::Spawn(core::mem::take(&mut self.specs))));
        while self.group.state().backlog {
            apply(&mut self.group, None);
        }
        self.group.state().agents.values().filter_map(Agent::holder).count()
    }
}

fn apply(group: &mut ClusterGroup, command: Option<Command>) {
    // A refusal shows in the number of placed agents.
    let _ = group.execute(group.state().index.next(), Wall(0), command);
}

#[cfg(test)]
mod tests {
    #[test]
    fn both_ways_place_every_agent() {
        let mut load = super::Load::new(110, 1_100);
        assert_eq!((load.schedule(), load.spawn()), (1_100, 1_100));
    }
}
