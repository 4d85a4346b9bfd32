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
            Command::Join(request) => {
                let node = request.applicant.node;
                let was_member = self.state.roster.members().contains_key(&node);
                self.state.roster.admit(&request, self.state.log_time, self.rules)?;
                if !was_member {
                    self.decisions.push(Decision::Joined(node));
                }
                self.refresh_node(node);
            }
            Command::Up(node, process) => self.on_up(node, process)?,
            Command::Refute(node, suspicion) => {
                self.check_trusted(node)?;
                require(self.suspicion_index(node) == Some(suspicion))?;
                self.set_health(node, Health::Up, Decision::Refuted(node));
            }
            Command::Report(node, agent, step) => self.on_report(node, agent, step)?,
            Command::Suspect(verdict) => {
                let member = self.state.members.get(&verdict.node);
                require(member.is_some_and(|member| member.health == Health::Up && member.since == verdict.since))?;
                self.set_health(verdict.node, suspect, Decision::Suspected(verdict));
            }
            Command::Confirm(node, suspicion) => {
                let current_suspicion = self.suspicion_index(node).ok_or(ClusterRejection::Outdated)?;
                require(current_suspicion == suspicion || !self.rules.on(Rule::ConfirmByIndex))?;
                self.set_health(node, Health::Down, Decision::Confirmed(node));
                self.drop_copies(node);
            }
            Command::Spawn(specs) => self.on_spawn(specs)?,
            Command::Migrate { agent, epoch, to, mode } => self.on_migrate(agent, epoch, to, mode)?,
            Command::Abort(id, epoch) => {
                let agent = self.live_agent(id)?;
                require(agent.epoch == epoch && agent.moving.is_some())?;
                self.abort_migration(id, AbortCause::Operator);
            }
            Command::Quarantine(node) => {
                self.check_trusted(node)?;
                self.demote_for_quarantine(node)?;
                self.state.roster.quarantine(node);
                self.queue_task(DataTask::Ban(node));
                if self.state.is_up(node) {
                    self.set_health(node, suspect, Decision::Quarantined(node));
                } else {
                    self.decisions.push(Decision::Quarantined(node));
                }
            }
            Command::End(agent) => self.on_end(agent)?,
            Command::Upgrade(agent, epoch, program) => self.on_upgrade(agent, epoch, program)?,
            Command::Mirror(mirror) => self.on_mirror(mirror)?,
            Command::Leave(node) => self.on_leave(node)?,
            Command::Promote(node) => self.on_promote(node)?,
            Command::Demote(node) => self.on_demote(node)?,
            Command::MembershipApplied(node, index, group) => self.on_membership_applied(node, index, group)?,
            Command::Resign(node, process) => {
                self.check_trusted(node)?;
                let member = self.state.members.get(&node);
                require(member.is_some_and(|member| member.process == process && member.health != Health::Down))?;
                self.set_health(node, Health::Down, Decision::Resigned(node));
                self.drop_copies(node);
            }
            Command::SupportsVersion(node, version) => {
                self.check_trusted(node)?;
                self.on_version_report(node, version)?;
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
        if let Some(member) = self.state.members.get(&node) {
            if member.process.disk != process.disk && self.rules.on(Rule::SameDisk) {
                return Err(ClusterRejection::OtherDisk(node));
            }
            if member.process >= process {
                return require(member.process == process);
            }
        }

        self.state.members.insert(node, Member { process, ..Member::default() });
        self.set_health(node, Health::Up, Decision::Up(node, process));
        // A gateway's restart does not end the leases of its region's hosts.
        if !self.state.is_global() || !self.rules.on(Rule::RegionOutlivesGateway) {
            let keep_holders = !self.rules.on(Rule::RestartNewEpoch);
            self.release_reservations(node, keep_holders);
        }
        Ok(())
    }

    fn on_report(&mut self, node: NodeId, id: AgentId, step: CompletedStep) -> Result<(), ClusterRejection> {
        self.check_trusted(node)?;
        let agent = self.state.agents.get(&id).ok_or(ClusterRejection::NoAgent(id))?;
        let copy = agent.copy_on(node).ok_or(ClusterRejection::Outdated)?;
        let mut moving = agent.moving;
        match (step, copy.role, &mut moving) {
            (CompletedStep::Quiesced(epoch), Role::Holder, Some(moving)) if epoch == agent.epoch => {
                mark_completed(&mut moving.quiesced)?
            }
            (CompletedStep::Serialized(epoch), Role::Holder, Some(moving)) if epoch == agent.epoch => {
                mark_completed(&mut moving.serialized)?
            }
            (CompletedStep::Ready(epoch), Role::Target, Some(moving)) if epoch == agent.epoch => {
                mark_completed(&mut moving.ready)?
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

        self.decisions.push(Decision::Reported(node, id, step));
        self.edit_agent(id, |agent| {
            agent.moving = moving;
            if copy.role == Role::Leaving {
                agent.copies.retain(|(host, _)| *host != node);
            }
        });
        Ok(())
    }

    fn on_spawn(&mut self, specs: Vec<Spec>) -> Result<(), ClusterRejection> {
        let state = &mut self.state;

        // Validate the whole batch first, so that it applies atomically. A repeated spec is not an error.
        let mut new_specs = BTreeMap::new();
        for spec in &specs {
            if !is_valid_spec(spec) {
                return Err(ClusterRejection::BadSpec);
            }
            let is_name_taken = match state.agent_id_by_name(&spec.name).and_then(|id| state.agents.get(&id)) {
                Some(existing_agent) => existing_agent.ended || existing_agent.spec != *spec,
                None => {
                    let earlier_spec = new_specs.insert(&spec.name, spec);
                    earlier_spec.is_some_and(|earlier_spec| earlier_spec != spec)
                }
            };
            if is_name_taken {
                return Err(ClusterRejection::NameTaken);
            }
        }
        let max_agents = if state.is_global() { MAX_GLOBAL_AGENTS } else { MAX_AGENTS };
        if state.agents.len() + new_specs.len() > max_agents {
            return Err(ClusterRejection::TooManyAgents);
        }

        for spec in specs {
            if state.names.contains_key(&spec.name) {
                continue;
            }
            let id = AgentId(state.born.0 + 1);
            state.born = id;
            state.names.insert(spec.name.clone(), id);
            state.agents.insert(id, Agent { spec, ..Agent::default() });
            state.due.insert((PlacementNeed::Holder, id));
        }
        Ok(())
    }

    /// Starts a new epoch, which fences off the old program's records. Idempotent.
    fn on_upgrade(&mut self, id: AgentId, epoch: Epoch, program: String) -> Result<(), ClusterRejection> {
        let agent = self.live_agent(id)?;
        if self.state.is_adopted(id) {
            return Err(ClusterRejection::Global(id));
        }
        if !has_valid_length(&program) {
            return Err(ClusterRejection::BadSpec);
        }
        if agent.spec.program == program {
            return Ok(());
        }
        if agent.moving.is_some() {
            return Err(ClusterRejection::NotSettled(id));
        }
        require(agent.epoch == epoch)?;

        self.edit_agent(id, |agent| {
            agent.spec.program = program;
            agent.epoch = epoch.next();
        });
        Ok(())
    }

    /// Idempotent, even after the agent has been removed from the state.
    fn on_end(&mut self, id: AgentId) -> Result<(), ClusterRejection> {
        if self.state.is_adopted(id) {
            return Err(ClusterRejection::Global(id));
        }
        match self.live_agent(id) {
            Ok(_) => self.decisions.push(Decision::Ended(id)),
            Err(ClusterRejection::Ended(_)) => return Ok(()),
            Err(rejection) => return Err(rejection),
        }
        self.terminate(id);
        Ok(())
    }

    pub(super) fn terminate(&mut self, id: AgentId) {
        self.edit_agent(id, |agent| {
            agent.ended = true;
            agent.moving = None;
            for (_, copy) in &mut agent.copies {
                copy.role = Role::Leaving;
            }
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
            self.drop_copies(node);
        }
        for id in self.state.agents_on(node).collect::<Vec<_>>() {
            self.edit_agent(id, |agent| {
                for (host, copy) in &mut agent.copies {
                    if *host == node && copy.role != Role::Holder {
                        copy.role = Role::Leaving;
                    }
                }
            });
        }
        self.refresh_node(node);
        Ok(())
    }

    /// Returns the agent, or an error if it was terminated or never existed.
    pub(super) fn live_agent(&self, id: AgentId) -> Result<&Agent, ClusterRejection> {
        if let Some(agent) = self.state.agents.get(&id)
            && !agent.ended
        {
            return Ok(agent);
        }
        let first_id = if self.state.is_global() { AgentId::global(1) } else { AgentId(1) };
        let was_spawned = (first_id..=self.state.born).contains(&id);
        if was_spawned { Err(ClusterRejection::Ended(id)) } else { Err(ClusterRejection::NoAgent(id)) }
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

    fn suspicion_index(&self, node: NodeId) -> Option<LogIndex> {
        match self.state.members.get(&node)?.health {
            Health::Suspect(index, _) => Some(index),
            Health::Up | Health::Down => None,
        }
    }

    fn set_health(&mut self, node: NodeId, health: Health, decision: Decision) {
        let Some(member) = self.state.members.get_mut(&node) else { return };
        member.health = health;
        member.changed = self.state.index;
        if health == Health::Up {
            member.since = self.state.index;
            member.up_at = self.state.log_time;
        }
        self.decisions.push(decision);
        self.refresh_node(node);
    }

    /// Releases the reservations of a node that has lost its in-memory state.
    fn drop_copies(&mut self, node: NodeId) {
        self.release_reservations(node, false);
    }

    fn release_reservations(&mut self, node: NodeId, keep_holders: bool) {
        for id in self.state.agents_on(node).collect::<Vec<_>>() {
            self.edit_agent(id, |agent| {
                agent.copies.retain(|(host, copy)| *host != node || (keep_holders && copy.role == Role::Holder));
            });
        }
    }
}

/// Rejects a command as outdated unless its precondition holds.
pub(super) fn require(precondition: bool) -> Result<(), ClusterRejection> {
    if precondition { Ok(()) } else { Err(ClusterRejection::Outdated) }
}

/// Marks a migration step as completed. A second report of the same step is outdated.
fn mark_completed(is_completed: &mut bool) -> Result<(), ClusterRejection> {
    require(!*is_completed)?;
    *is_completed = true;
    Ok(())
}

fn is_valid_spec(spec: &Spec) -> bool {
    has_valid_length(&spec.name)
        && has_valid_length(&spec.program)
        && (1..=MAX_REPLICAS).contains(&spec.replicas)
        && spec.data.len() <= MAX_HINTS
        && spec.related.len() <= MAX_HINTS
}

fn has_valid_length(name: &str) -> bool {
    (1..=MAX_NAME_BYTES).contains(&name.len())
}
