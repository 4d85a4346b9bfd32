//! The command that makes nodes Byzantine.
//!
//! Nodes named in one command collude: they share keys and victims. A node stays Byzantine for the rest of the run,
//! even after a restart. A later command can change the sides of a twin's copies.

use std::sync::Arc;

use quorumscope_core::internal::small_sort;
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::record::{Body, Command, Endpoint};
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{ClientId, NodeId, TimeDelta};

use super::CommandError;
use crate::adversary::{Attack, AttackPlan, ByzantineNode, check_effective, check_targeted};
use crate::sim::protocol::SimProtocol;
use crate::sim::world::{World, concern};
use crate::suggest::unknown;
use crate::view::Liveness;

impl<P: SimProtocol> World<P> {
    pub(super) fn make_byzantine(
        &mut self,
        nodes: &[NodeId],
        attacks: &[String],
        against: &[Endpoint],
        command: &Command,
    ) -> Result<(), CommandError> {
        let byzantine = small_sort::distinct(nodes.iter().copied());
        let words = attacks;
        let (attacks, delays) = self.attacks(words)?;
        let Some(trust) = &self.signing else {
            return Err(CommandError::Value(format!(
                "{} has no Byzantine nodes: it tolerates only crashes",
                P::name(&self.config)
            )));
        };
        let signers = trust.keys_of(&byzantine);
        for node in &byzantine {
            self.known(*node)?;
        }
        if let Some(victim) = against.iter().find(|victim| !self.is_victim(&byzantine, **victim)) {
            return Err(CommandError::Value(format!(
                "cannot target {victim}: it is not an honest node or client in this run"
            )));
        }
        let nodes: Vec<NodeId> =
            self.nodes.iter().map(|node| node.id).filter(|node| !byzantine.contains(node)).collect();
        let missed =
            |victim: &Endpoint| check_targeted(&attacks, &victim.to_string(), matches!(victim, Endpoint::Client(_)));
        if let Some(reason) =
            against.iter().find_map(missed).or_else(|| check_effective(&attacks, &byzantine, &nodes, against))
        {
            return Err(CommandError::Value(reason));
        }
        self.admit(command);
        let voters = self.voters();
        let others: Vec<NodeId> = voters.iter().filter(|voter| !byzantine.contains(voter)).copied().collect();
        let clients: Vec<ClientId> = self.clients.iter().map(|client| client.setup.id).collect();
        let against = match against {
            [] => AttackPlan::victims(&others, &clients, &mut Rng::new(self.setup.seed, concern::BYZANTINE)),
            given => given.to_vec(),
        };
        let quorum = ByzantineQuorum::of(voters, false);
        let plan = Arc::new(AttackPlan { byzantine, attacks, delays, against, quorum, signers });
        for liar in &plan.byzantine {
            self.make_node_byzantine(*liar, &plan, words);
        }
        Ok(())
    }

    fn make_node_byzantine(&mut self, id: NodeId, plan: &Arc<AttackPlan>, words: &[String]) {
        let Some(index) = self.position(id) else { return };
        let rng = Rng::new(self.setup.seed, concern::BYZANTINE + u64::from(id.0));
        let node = &mut self.nodes[index];
        let goes_on = node.adversary.as_mut().is_some_and(|liar| liar.adopt_plan(plan));
        if !goes_on {
            node.adversary = Some(Box::new(ByzantineNode::new(Arc::clone(plan), id, rng)));
        }
        let starts = matches!(node.liveness, Liveness::Up | Liveness::Paused);
        self.coverage.liars += u64::from(!goes_on);
        let stamp = self.stamp(index, None);
        self.recorder.emit(stamp, || Body::BecameByzantine { attacks: words.to_vec(), against: plan.against.clone() });
        if starts && !goes_on {
            self.start_adversary(index);
            self.arm(index);
        }
    }

    fn is_victim(&self, byzantine: &[NodeId], victim: Endpoint) -> bool {
        match victim {
            Endpoint::Node(node) => self.position(node).is_some() && !byzantine.contains(&node),
            Endpoint::Client(client) => self.clients.iter().any(|known| known.setup.id == client),
        }
    }

    /// Parses attacks as a scenario writes them. Returns the attacks and their delays.
    fn attacks(&self, names: &[String]) -> Result<(Vec<Attack>, Vec<TimeDelta>), CommandError> {
        let protocol = self.setup.protocol;
        let known: Vec<&str> = Attack::of(protocol).map(Attack::name).collect();
        if names.is_empty() {
            return Err(CommandError::Value("a Byzantine node needs at least one attack".into()));
        }
        let (mut attacks, mut delays) = (Vec::new(), Vec::new());
        for word in names {
            let (name, delay) = Attack::split_delay(word).map_err(CommandError::Value)?;
            let attack = Attack::named(name).filter(|attack| attack.applies_to(protocol));
            attacks.push(attack.ok_or_else(|| CommandError::Value(unknown("attack", name, known.iter().copied())))?);
            delays.push(delay);
        }
        Ok((attacks, delays))
    }
}
