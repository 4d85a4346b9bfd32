//! What does each command change? `settle` draws the consequences.

use std::collections::BTreeMap;

use quorumscope_core::types::{LogIndex, NodeId};

use super::{
    AbortCause, Agent, ClusterGroup, Command, Decision, Fact, Health, MAX_AGENTS, Member, Refusal, Role, Spec,
};
use crate::rules::Rule;
use crate::types::{AgentId, Epoch, Life};

/// The bounds on a [`Spec`]. Each replica keeps all specs in memory. [`Refusal::BadSpec`] quotes the numbers.
const MAX_REPLICAS: u8 = 9;
const MAX_NAME_BYTES: usize = 64;
const MAX_HINTS: usize = 16;

impl ClusterGroup {
    pub(super) fn on_command(&mut self, command: Command) -> Result<(), Refusal> {
        let suspect = Health::Suspect(self.state.index, self.state.log_time);
        match command {
            Command::Join(application) => {
                let known = self.state.roster.members().contains_key(&application.applicant.node);
                self.state.roster.admit(&application, self.state.log_time, self.rules)?;
                self.decisions.extend((!known).then_some(Decision::Joined(application.applicant.node)));
            }
            Command::Up(node, life) => self.on_up(node, life)?,
            Command::Refute(node, suspicion) => {
                self.trust(node)?;
                require(self.suspicion(node) == Some(suspicion))?;
                self.become_health(node, Health::Up, Decision::Refuted(node));
            }
            Command::Report(node, agent, fact) => self.on_report(node, agent, fact)?,
            Command::Suspect(verdict) => {
                let member = self.state.members.get(&verdict.node);
                require(member.is_some_and(|member| member.health == Health::Up && member.since == verdict.since))?;
                self.become_health(verdict.node, suspect, Decision::Suspected(verdict));
            }
            Command::Confirm(node, suspicion) => {
                let by_index = self.rules.on(Rule::ConfirmByIndex);
                require(self.suspicion(node).is_some_and(|present| present == suspicion || !by_index))?;
                self.become_health(node, Health::Down, Decision::Confirmed(node));
                self.drop_copies(node, false);
            }
            Command::Spawn(specs) => self.on_spawn(specs)?,
            Command::Migrate { agent, epoch, to, mode } => self.begin_move(agent, epoch, to, mode)?,
            Command::Abort(id, epoch) => {
                let agent = self.state.agents.get(&id).ok_or(Refusal::NoAgent(id))?;
                require(agent.epoch == epoch && agent.moving.is_some())?;
                self.abort(id, AbortCause::Operator);
            }
            Command::Quarantine(node) => {
                self.trust(node)?;
                self.state.roster.quarantine(node);
                match self.state.is_up(node) {
                    true => self.become_health(node, suspect, Decision::Quarantined(node)),
                    false => self.decisions.push(Decision::Quarantined(node)),
                }
            }
        }
        Ok(())
    }

    /// A later life proves that the earlier one is over, so its agents need not wait for a lease to end.
    fn on_up(&mut self, node: NodeId, life: Life) -> Result<(), Refusal> {
        self.trust(node)?;
        if let Some(member) = self.state.members.get(&node).filter(|member| member.life >= life) {
            return require(member.life == life);
        }
        self.state.members.insert(node, Member { life, ..Member::default() });
        self.become_health(node, Health::Up, Decision::Up(node, life));
        self.drop_copies(node, !self.rules.on(Rule::RestartNewEpoch));
        Ok(())
    }

    fn on_report(&mut self, node: NodeId, id: AgentId, fact: Fact) -> Result<(), Refusal> {
        self.trust(node)?;
        let agent = self.state.agents.get_mut(&id).ok_or(Refusal::NoAgent(id))?;
        let copy = agent.copy(node).ok_or(Refusal::Outdated)?;
        let news = |done: &mut bool| require(!core::mem::replace(done, true));
        match (fact, copy.role, &mut agent.moving) {
            (Fact::Quiesced(epoch), Role::Holder, Some(moving)) if epoch == agent.epoch => news(&mut moving.quiesced)?,
            (Fact::Serialized(epoch), Role::Holder, Some(moving)) if epoch == agent.epoch => {
                news(&mut moving.serialized)?
            }
            (Fact::Ready(epoch), Role::Target, Some(moving)) if epoch == agent.epoch => news(&mut moving.ready)?,
            (Fact::Cleaned(index), Role::Leaving, _) if index == copy.index => {
                agent.copies.retain(|(host, _)| *host != node)
            }
            (Fact::Quiesced(_) | Fact::Serialized(_) | Fact::Ready(_) | Fact::Cleaned(_), ..) => {
                return Err(Refusal::Outdated);
            }
        }
        self.decide(id, Decision::Reported(node, id, fact));
        Ok(())
    }

    fn on_spawn(&mut self, specs: Vec<Spec>) -> Result<(), Refusal> {
        let (state, mut batch) = (&mut self.state, BTreeMap::new());
        for spec in &specs {
            let named = [&spec.name, &spec.program].iter().all(|name| (1..=MAX_NAME_BYTES).contains(&name.len()));
            if !named
                || !(1..=MAX_REPLICAS).contains(&spec.replicas)
                || spec.data.len().max(spec.related.len()) > MAX_HINTS
            {
                return Err(Refusal::BadSpec);
            }
            let namesake = state.names.get(&spec.name).and_then(|id| state.agents.get(id)).map(|agent| &agent.spec);
            if namesake.or_else(|| batch.insert(&spec.name, spec)).is_some_and(|other| other != spec) {
                return Err(Refusal::NameTaken);
            }
        }
        if state.agents.len() + batch.len() > MAX_AGENTS {
            return Err(Refusal::TooManyAgents);
        }
        for spec in specs {
            let id = AgentId(state.agents.len() as u64 + 1);
            if *state.names.entry(spec.name.clone()).or_insert(id) == id {
                let agent = Agent { spec, epoch: Epoch(0), copies: Vec::new(), moving: None, orphaned: state.index };
                state.agents.insert(id, agent);
            }
        }
        Ok(())
    }

    /// Refuses a node whose statements do not count.
    fn trust(&self, node: NodeId) -> Result<(), Refusal> {
        let admission = self.state.roster.members().get(&node).ok_or(Refusal::NotAMember(node))?;
        if admission.quarantined { Err(Refusal::Quarantined(node)) } else { Ok(()) }
    }

    fn suspicion(&self, node: NodeId) -> Option<LogIndex> {
        match self.state.members.get(&node)?.health {
            Health::Suspect(index, _) => Some(index),
            Health::Up | Health::Down => None,
        }
    }

    fn become_health(&mut self, node: NodeId, health: Health, decision: Decision) {
        let Some(member) = self.state.members.get_mut(&node) else { return };
        (member.health, member.changed) = (health, self.state.index);
        if health == Health::Up {
            member.since = self.state.index;
        }
        self.decisions.push(decision);
    }

    /// The node's memory is gone, and with it the reservations.
    fn drop_copies(&mut self, node: NodeId, keep_holders: bool) {
        for agent in self.state.agents.values_mut() {
            if agent.holder() == Some(node) {
                agent.orphaned = self.state.index;
            }
            agent.copies.retain(|(host, copy)| *host != node || keep_holders && copy.role == Role::Holder);
        }
    }
}

pub(super) fn require(still_true: bool) -> Result<(), Refusal> {
    if still_true { Ok(()) } else { Err(Refusal::Outdated) }
}
