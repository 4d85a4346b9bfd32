//! Command handlers of the cluster group. `reconcile` runs after each of them to advance migrations and placements.

use std::collections::BTreeMap;

use quorumscope_core::types::{LogIndex, NodeId};

use super::{
    AbortCause, Agent, ClusterGroup, ClusterRejection, Command, CompletedStep, DataTask, Decision, Health, MAX_AGENTS,
    MAX_GLOBAL_AGENTS, Member, PlacementNeed, Role, Spec,
};
use crate::agent::MAX_NAME_BYTES;
use crate::join::Departure;
use crate::rules::Rule;
use crate::types::{AgentId, Epoch, NodeKind, ProcessId};

/// Limits on a [`Spec`], because each replica keeps all specs in memory. Keep [`ClusterRejection::BadSpec`]'s text in
/// sync.
const MAX_REPLICAS: u8 = 9;
const MAX_HINTS: usize = 16;

impl ClusterGroup {
    pub(super) fn on_command(&mut self, command: Command) -> Result<(), ClusterRejection> {
        let suspect = Health::Suspect(self.state.index, self.state.log_time);
        match command {
            Command::Join(application) => {
                let known = self.state.roster.members().contains_key(&application.applicant.node);
                self.state.roster.admit(&application, self.state.log_time, self.rules)?;
                self.decisions.extend((!known).then_some(Decision::Joined(application.applicant.node)));
                self.review(application.applicant.node);
            }
            Command::Up(node, process) => self.on_up(node, process)?,
            Command::Refute(node, suspicion) => {
                self.check_trusted(node)?;
                require(self.suspicion(node) == Some(suspicion))?;
                self.set_health(node, Health::Up, Decision::Refuted(node));
            }
            Command::Report(node, agent, fact) => self.on_report(node, agent, fact)?,
            Command::Suspect(verdict) => {
                let member = self.state.members.get(&verdict.node);
                require(member.is_some_and(|member| member.health == Health::Up && member.since == verdict.since))?;
                self.set_health(verdict.node, suspect, Decision::Suspected(verdict));
            }
            Command::Confirm(node, suspicion) => {
                let by_index = self.rules.on(Rule::ConfirmByIndex);
                require(self.suspicion(node).is_some_and(|present| present == suspicion || !by_index))?;
                self.set_health(node, Health::Down, Decision::Confirmed(node));
                self.drop_copies(node, false);
            }
            Command::Spawn(specs) => self.on_spawn(specs)?,
            Command::Migrate { agent, epoch, to, mode } => self.on_migrate(agent, epoch, to, mode)?,
            Command::Abort(id, epoch) => {
                let agent = self.living(id)?;
                require(agent.epoch == epoch && agent.moving.is_some())?;
                self.abort(id, AbortCause::Operator);
            }
            Command::Quarantine(node) => {
                self.check_trusted(node)?;
                self.demote_for_quarantine(node)?;
                self.state.roster.quarantine(node);
                self.queue_task(DataTask::Ban(node));
                match self.state.is_up(node) {
                    true => self.set_health(node, suspect, Decision::Quarantined(node)),
                    false => self.decisions.push(Decision::Quarantined(node)),
                }
            }
            Command::End(agent) => self.on_end(agent)?,
            Command::Upgrade(agent, epoch, program) => self.on_upgrade(agent, epoch, program)?,
            Command::Mirror(mirror) => self.on_mirror(mirror)?,
            Command::Leave(node) => self.on_leave(node)?,
            Command::Promote(node) => self.on_promote(node)?,
            Command::Demote(node) => self.on_demote(node)?,
            Command::Aligned(node, index, group) => self.on_aligned(node, index, group)?,
            Command::Resign(node, process) => {
                self.check_trusted(node)?;
                let member = self.state.members.get(&node);
                require(member.is_some_and(|member| member.process == process && member.health != Health::Down))?;
                self.set_health(node, Health::Down, Decision::Resigned(node));
                self.drop_copies(node, false);
            }
            Command::Knows(node, version) => {
                self.check_trusted(node)?;
                self.on_knows(node, version)?;
            }
            Command::Done(node, task) => {
                self.check_trusted(node)?;
                require(self.state.chores.remove(&task))?;
                self.decisions.push(Decision::Done(task));
                match task {
                    DataTask::Drop(agent) => self.remove_agent(agent),
                    DataTask::Ban(_) => {}
                }
            }
        }
        Ok(())
    }

    /// A newer process proves that the old one has ended, so its agents can be reassigned without waiting for the lease
    /// to expire.
    fn on_up(&mut self, node: NodeId, process: ProcessId) -> Result<(), ClusterRejection> {
        self.check_trusted(node)?;
        let disk = self.state.members.get(&node).map_or(process.disk, |member| member.process.disk);
        if disk != process.disk && self.rules.on(Rule::SameDisk) {
            return Err(ClusterRejection::OtherDisk(node));
        }
        if let Some(member) = self.state.members.get(&node).filter(|member| member.process >= process) {
            return require(member.process == process);
        }
        self.state.members.insert(node, Member { process, ..Member::default() });
        self.set_health(node, Health::Up, Decision::Up(node, process));
        // A gateway's restart does not end the leases of its region's hosts.
        if !self.state.is_global() || !self.rules.on(Rule::RegionOutlivesGateway) {
            self.drop_copies(node, !self.rules.on(Rule::RestartNewEpoch));
        }
        Ok(())
    }

    fn on_report(&mut self, node: NodeId, id: AgentId, fact: CompletedStep) -> Result<(), ClusterRejection> {
        self.check_trusted(node)?;
        let agent = self.state.agents.get(&id).ok_or(ClusterRejection::NoAgent(id))?;
        let (copy, mut moving) = (agent.copy(node).ok_or(ClusterRejection::Outdated)?, agent.moving);
        let news = |done: &mut bool| require(!core::mem::replace(done, true));
        match (fact, copy.role, &mut moving) {
            (CompletedStep::Quiesced(epoch), Role::Holder, Some(moving)) if epoch == agent.epoch => {
                news(&mut moving.quiesced)?
            }
            (CompletedStep::Serialized(epoch), Role::Holder, Some(moving)) if epoch == agent.epoch => {
                news(&mut moving.serialized)?
            }
            (CompletedStep::Ready(epoch), Role::Target, Some(moving)) if epoch == agent.epoch => {
                news(&mut moving.ready)?
            }
            (CompletedStep::Cleaned(index), Role::Leaving, _) if index == copy.index => {}
            (
                CompletedStep::Quiesced(_)
                | CompletedStep::Serialized(_)
                | CompletedStep::Ready(_)
                | CompletedStep::Cleaned(_),
                ..,
            ) => {
                return Err(ClusterRejection::Outdated);
            }
        }
        self.decisions.push(Decision::Reported(node, id, fact));
        self.edit(id, |agent| {
            agent.moving = moving;
            agent.copies.retain(|(host, _)| *host != node || copy.role != Role::Leaving);
        });
        Ok(())
    }

    fn on_spawn(&mut self, specs: Vec<Spec>) -> Result<(), ClusterRejection> {
        let (state, mut batch) = (&mut self.state, BTreeMap::new());
        for spec in &specs {
            let named = [&spec.name, &spec.program].iter().all(|name| (1..=MAX_NAME_BYTES).contains(&name.len()));
            if !named
                || !(1..=MAX_REPLICAS).contains(&spec.replicas)
                || spec.data.len().max(spec.related.len()) > MAX_HINTS
            {
                return Err(ClusterRejection::BadSpec);
            }
            let taken = match state.named(&spec.name).and_then(|id| state.agents.get(&id)) {
                Some(namesake) => namesake.ended || namesake.spec != *spec,
                None => batch.insert(&spec.name, spec).is_some_and(|other| other != spec),
            };
            if taken {
                return Err(ClusterRejection::NameTaken);
            }
        }
        if state.agents.len() + batch.len() > if state.is_global() { MAX_GLOBAL_AGENTS } else { MAX_AGENTS } {
            return Err(ClusterRejection::TooManyAgents);
        }
        for spec in specs {
            let id = AgentId(state.born.0 + 1);
            if *state.names.entry(spec.name.clone()).or_insert(id) == id {
                state.born = id;
                state.agents.insert(id, Agent { spec, ..Agent::default() });
                state.due.insert((PlacementNeed::Holder, id));
            }
        }
        Ok(())
    }

    /// Starts a new epoch, which fences off the old program's records. Idempotent.
    fn on_upgrade(&mut self, id: AgentId, epoch: Epoch, program: String) -> Result<(), ClusterRejection> {
        let agent = self.living(id)?;
        match agent.moving {
            _ if self.state.adopts(id) => return Err(ClusterRejection::Global(id)),
            _ if !(1..=MAX_NAME_BYTES).contains(&program.len()) => return Err(ClusterRejection::BadSpec),
            _ if agent.spec.program == program => return Ok(()),
            Some(_) => return Err(ClusterRejection::NotSettled(id)),
            None => require(agent.epoch == epoch)?,
        }
        self.edit(id, |agent| (agent.spec.program, agent.epoch) = (program, epoch.next()));
        Ok(())
    }

    /// Idempotent, even after the agent has been removed from the state.
    fn on_end(&mut self, id: AgentId) -> Result<(), ClusterRejection> {
        match self.living(id) {
            _ if self.state.adopts(id) => return Err(ClusterRejection::Global(id)),
            Ok(_) => self.decisions.push(Decision::Ended(id)),
            Err(ClusterRejection::Ended(_)) => return Ok(()),
            Err(rejection) => return Err(rejection),
        }
        self.end(id);
        Ok(())
    }

    pub(super) fn end(&mut self, id: AgentId) {
        self.edit(id, |agent| {
            (agent.ended, agent.moving) = (true, None);
            agent.copies.iter_mut().for_each(|(_, copy)| copy.role = Role::Leaving);
        });
    }

    /// The node may still serve its agents under a lease, so they must be migrated. `reconcile` starts the migrations.
    fn on_leave(&mut self, node: NodeId) -> Result<(), ClusterRejection> {
        let admission = self.state.roster.members().get(&node).ok_or(ClusterRejection::NotAMember(node))?;
        if admission.departure.is_some() {
            return Ok(());
        }
        if admission.applicant.profile.kind == NodeKind::Voter {
            return Err(ClusterRejection::Votes(node));
        }
        self.state.roster.depart(node, Departure::Leaving);
        self.decisions.push(Decision::Departed(node, Departure::Leaving));
        if !self.rules.on(Rule::DrainFirst) {
            self.drop_copies(node, false);
        }
        for id in self.state.hosted(node).collect::<Vec<_>>() {
            self.edit(id, |agent| {
                let spare = agent.copies.iter_mut().filter(|(host, copy)| *host == node && copy.role != Role::Holder);
                spare.for_each(|(_, copy)| copy.role = Role::Leaving);
            });
        }
        self.review(node);
        Ok(())
    }

    pub(super) fn living(&self, id: AgentId) -> Result<&Agent, ClusterRejection> {
        let first = if self.state.is_global() { AgentId::global(1) } else { AgentId(1) };
        let was_born = (first..=self.state.born).contains(&id);
        let agent = self.state.agents.get(&id).filter(|agent| !agent.ended);
        agent.ok_or(if was_born { ClusterRejection::Ended(id) } else { ClusterRejection::NoAgent(id) })
    }

    /// Returns an error if the node is not a member, is quarantined or has left.
    pub(super) fn check_trusted(&self, node: NodeId) -> Result<(), ClusterRejection> {
        let admission = self.state.roster.members().get(&node).ok_or(ClusterRejection::NotAMember(node))?;
        match (admission.quarantined, admission.departure) {
            (true, _) => Err(ClusterRejection::Quarantined(node)),
            (false, Some(Departure::Left)) => Err(ClusterRejection::Left(node)),
            (false, Some(Departure::Leaving) | None) => Ok(()),
        }
    }

    fn suspicion(&self, node: NodeId) -> Option<LogIndex> {
        match self.state.members.get(&node)?.health {
            Health::Suspect(index, _) => Some(index),
            Health::Up | Health::Down => None,
        }
    }

    fn set_health(&mut self, node: NodeId, health: Health, decision: Decision) {
        let Some(member) = self.state.members.get_mut(&node) else { return };
        (member.health, member.changed) = (health, self.state.index);
        if health == Health::Up {
            (member.since, member.up_at) = (self.state.index, self.state.log_time);
        }
        self.decisions.push(decision);
        self.review(node);
    }

    /// Releases the reservations of a node that has lost its in-memory state.
    fn drop_copies(&mut self, node: NodeId, keep_holders: bool) {
        for id in self.state.hosted(node).collect::<Vec<_>>() {
            self.edit(id, |agent| {
                agent.copies.retain(|(host, copy)| *host != node || keep_holders && copy.role == Role::Holder)
            });
        }
    }
}

pub(super) fn require(still_true: bool) -> Result<(), ClusterRejection> {
    if still_true { Ok(()) } else { Err(ClusterRejection::Outdated) }
}
