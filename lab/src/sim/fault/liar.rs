//! The command that makes nodes Byzantine.
//!
//! Nodes named in one command collude: they share keys and victims. A node stays Byzantine for the rest of the run,
//! even after a restart. A later command can change the sides of a twin's copies.

use std::sync::Arc;

use quorumscope_core::few;
use quorumscope_core::quorum::Byzantine;
use quorumscope_core::record::{Body, Command, Endpoint};
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{ClientId, NodeId};

use super::CommandError;
use crate::adversary::{Attack, Liar, Plan, is_idle, misses};
use crate::sim::subject::SimProtocol;
use crate::sim::world::{World, concern};
use crate::suggest::unknown;
use crate::view::Liveness;

impl<P: SimProtocol> World<P> {
    pub(super) fn make_liars(
        &mut self,
        nodes: &[NodeId],
        tricks: &[String],
        against: &[Endpoint],
        command: &Command,
    ) -> Result<(), CommandError> {
        let liars = few::distinct(nodes.iter().copied());
        let tricks = self.tricks(tricks)?;
        let Some(trust) = &self.trust else {
            return Err(CommandError::Value(format!(
                "{} has no Byzantine nodes: it tolerates only crashes",
                P::name(&self.config)
            )));
        };
        let signers = trust.keys_of(&liars);
        for node in &liars {
            self.known(*node)?;
        }
        if let Some(victim) = against.iter().find(|victim| !self.is_victim(&liars, **victim)) {
            return Err(CommandError::Value(format!(
                "cannot target {victim}: it is not an honest node or client in this run"
            )));
        }
        let nodes: Vec<NodeId> = self.nodes.iter().map(|node| node.id).filter(|node| !liars.contains(node)).collect();
        let missed = |victim: &Endpoint| misses(&tricks, &victim.to_string(), matches!(victim, Endpoint::Client(_)));
        if let Some(why) = against.iter().find_map(missed).or_else(|| is_idle(&tricks, &liars, &nodes, against)) {
            return Err(CommandError::Value(why));
        }
        self.admit(command);
        let voters = self.voters();
        let others: Vec<NodeId> = voters.iter().filter(|voter| !liars.contains(voter)).copied().collect();
        let clients: Vec<ClientId> = self.clients.iter().map(|client| client.setup.id).collect();
        let against = match against {
            [] => Plan::victims(&others, &clients, &mut Rng::new(self.setup.seed, concern::LIARS)),
            given => given.to_vec(),
        };
        let quorum = Byzantine::of(voters, false);
        let plan = Arc::new(Plan { liars, tricks, against, quorum, signers });
        for liar in &plan.liars {
            self.make_liar(*liar, &plan);
        }
        Ok(())
    }

    fn make_liar(&mut self, id: NodeId, plan: &Arc<Plan>) {
        let Some(index) = self.position(id) else { return };
        let rng = Rng::new(self.setup.seed, concern::LIARS + u64::from(id.0));
        let node = &mut self.nodes[index];
        let goes_on = node.liar.as_mut().is_some_and(|liar| liar.goes_on_with(plan));
        if !goes_on {
            node.liar = Some(Box::new(Liar::new(Arc::clone(plan), id, rng)));
        }
        let starts = matches!(node.liveness, Liveness::Up | Liveness::Paused);
        self.coverage.liars += u64::from(!goes_on);
        let stamp = self.stamp(index, None);
        self.recorder.emit(stamp, || Body::Lies {
            tricks: plan.tricks.iter().map(|trick| trick.name().into()).collect(),
            against: plan.against.clone(),
        });
        if starts && !goes_on {
            self.start_liar(index);
            self.arm(index);
        }
    }

    fn is_victim(&self, liars: &[NodeId], victim: Endpoint) -> bool {
        match victim {
            Endpoint::Node(node) => self.position(node).is_some() && !liars.contains(&node),
            Endpoint::Client(client) => self.clients.iter().any(|known| known.setup.id == client),
        }
    }

    fn tricks(&self, names: &[String]) -> Result<Vec<Attack>, CommandError> {
        let protocol = self.setup.protocol;
        let known: Vec<&str> = Attack::of(protocol).map(Attack::name).collect();
        if names.is_empty() {
            return Err(CommandError::Value("a Byzantine node needs at least one attack".into()));
        }
        let read = |name: &String| {
            let trick = Attack::named(name).filter(|trick| trick.fits(protocol));
            trick.ok_or_else(|| CommandError::Value(unknown("attack", name, known.iter().copied())))
        };
        names.iter().map(read).collect()
    }
}
