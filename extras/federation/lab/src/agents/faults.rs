//! Executes a script's steps: faults and operator commands.

use bytes::Bytes;
use quorumscope_core::crypto::{Ed25519Signer, Hash256, Identity};
use quorumscope_core::types::{Incarnation, NodeId, RequestNumber, TimeDelta, WallTime};
use quorumscope_federation::cluster::{Command, Spec};
use quorumscope_federation::join::{Applicant, Genesis, Grant, JoinRequest, Permissions, Token};
use quorumscope_federation::node::{Config, Group, GroupRequest};
use quorumscope_federation::topology::DRIFT_PPM;
use quorumscope_federation::types::{AgentId, Epoch, NodeKind, NodeProfile, Resources, Zone, encode};

use super::machine::{Packet, SimHost};
use super::named;
use super::script::{Action, Invitation, READ_ONLY, Script, WRITE_ONLY};
use super::world::{SimEvent, World};
use crate::sim::{self, Drive, FOREVER, OUTSIDE};

const EXACT_RATE_PPM: u64 = 1_000_000;
/// The rates of the slowest, the exact and the fastest clock.
const CLOCK_RATES_PPM: [u64; 3] = [EXACT_RATE_PPM - DRIFT_PPM, EXACT_RATE_PPM, EXACT_RATE_PPM + DRIFT_PPM];
/// The validity of a join token, which outlasts every run.
const TOKEN_LIFETIME: TimeDelta = TimeDelta::from_secs(12 * 3_600);
/// The time by which a join postpones the fault-free period.
const JOIN_TIME: TimeDelta = TimeDelta::from_secs(2);

/// Derives a node's key from its id. Simulated keys need not be secret.
fn signer_for(node: NodeId) -> Ed25519Signer {
    Ed25519Signer::new(Identity::Node(node), Hash256::of(&node.0.to_le_bytes()).0)
}

fn applicant_for(script: &Script, node: NodeId, (zone, capacity): (Zone, Resources)) -> Applicant {
    let kind = if script.cluster_voters.contains(&node) || script.data_voters.contains(&node) {
        NodeKind::Voter
    } else if script.edges.contains(&node) {
        NodeKind::Edge
    } else {
        NodeKind::Observer
    };
    Applicant {
        node,
        key: signer_for(node).public_key(),
        profile: NodeProfile { zone, kind, capacity },
        permissions: Permissions::ALL,
    }
}

pub(super) fn genesis_for(script: &Script) -> Genesis {
    let founders = (1..).map(NodeId).zip(&script.founders).map(|(node, machine)| applicant_for(script, node, *machine));
    Genesis { nonce: script.seed, founders: founders.collect(), topology: script.topology }
}

/// Returns how long `action` postpones the fault-free period. A disturbance and a join postpone it themselves.
fn disruption_time(action: Action) -> TimeDelta {
    match action {
        Action::Crash(_, duration) | Action::Isolate(_, duration) | Action::Pause { duration, .. } => duration,
        Action::Stall(_, fault) => fault.duration,
        Action::Forge(..)
        | Action::Upgrade(_)
        | Action::AdvanceClocks(_)
        | Action::Promote(_)
        | Action::Demote(_)
        | Action::LoseDisk(_) => TimeDelta::from_secs(1),
        Action::Disturb(_)
        | Action::Restart(_)
        | Action::Cut(_)
        | Action::Heal
        | Action::StartAgent { .. }
        | Action::JumpClock(..)
        | Action::Migrate(..)
        | Action::AbortMigration(_)
        | Action::Quarantine(_)
        | Action::EndAgent(_)
        | Action::Leave(_)
        | Action::Join(_) => TimeDelta(0),
    }
}

impl World {
    pub fn add_machine(&mut self, application: Option<Box<JoinRequest>>) {
        let id = NodeId(self.machines.len() as u32 + 1);
        let timing = self.genesis.timing();
        let cluster_voters = self.script.cluster_voters.clone();
        let data_voters = self.script.data_voters.clone();
        let rules = self.options.rules;
        let runtime = self.options.runtime.clone();
        let config = Config { id, cluster_voters, data_voters, application, timing, rules, runtime };

        // Use only the extreme rates and the exact one, because drift does the most harm at its bounds.
        let rate_ppm =
            if self.script.clocks_drift { CLOCK_RATES_PPM[self.sim.rng.below(3) as usize] } else { EXACT_RATE_PPM };
        let drive = Drive::new(self.script.sync_latency, self.script.seed ^ (u64::from(id.0) << 32));
        self.machines.push(SimHost::new(config, rate_ppm as u32, drive));
        let start = self.sim.now + self.sim.rng.duration((TimeDelta(0), timing.detection.probe));
        self.sim.schedule_at(start, SimEvent::Start(id));
    }

    /// Requests the script's agents if they do not all exist yet.
    pub fn spawn_missing_agents(&mut self) {
        let spawned_count = self.cluster().born.0 % AgentId::GLOBAL.0;
        if spawned_count >= self.script.agents.len() as u64 {
            return;
        }
        let is_program_ready = !self.script.uploads_program || self.ensure_uploaded();
        if is_program_ready {
            self.send_operator_command(&Command::Spawn(self.script.agents.clone()));
        }
    }

    pub fn execute_action(&mut self, action: Action) {
        let now = self.sim.now;
        let disruption = disruption_time(action);
        self.sim.extend_fault_period(if disruption == FOREVER { TimeDelta(0) } else { disruption });
        match action {
            Action::Crash(node, duration) => {
                let Some(machine) = self.machine_mut(node) else { return };
                machine.crash();
                if duration == FOREVER {
                    machine.is_permanently_down = true;
                }
                if !machine.is_permanently_down {
                    self.sim.schedule_at(now + duration, SimEvent::Start(node));
                }
            }
            Action::Restart(node) => {
                if let Some(machine) = self.machine_mut(node)
                    && machine.process.is_none()
                    && !machine.is_rejected
                {
                    machine.is_permanently_down = false;
                }
                self.sim.schedule_at(now, SimEvent::Start(node));
            }
            Action::Cut(zones) => {
                if !self.cuts.contains(&zones) {
                    self.cuts.push(zones);
                }
            }
            Action::Isolate(node, duration) => {
                self.isolated.retain(|(_, end)| end.is_none_or(|end| now < end));
                let end = if duration == FOREVER { None } else { Some(now + duration) };
                self.isolated.push((node, end));
            }
            Action::Heal => {
                self.cuts.clear();
                self.isolated.clear();
            }
            Action::StartAgent { replicas, zone } => {
                let number = self.script.agents.len() as u32 + 1;
                self.script.agents.push(Spec { replicas, zone, data: Vec::new(), ..named::counter_spec(number) });
                self.spawn_missing_agents();
                let is_caller = false;
                for reads_ppm in [WRITE_ONLY, READ_ONLY] {
                    self.add_client((AgentId(number.into()), reads_ppm), is_caller, TimeDelta(0));
                }
            }
            Action::Pause { node, duration, timers_first } => {
                if let Some(machine) = self.machine_mut(node) {
                    machine.paused_until = machine.paused_until.max(now + duration);
                    machine.timers_first = timers_first;
                }
            }
            Action::Disturb(fault) => {
                self.sim.disturb(fault);
                for (node, machine) in (1..).map(NodeId).zip(&mut self.machines) {
                    if fault.duration == FOREVER && fault.from.contains(node) {
                        machine.is_permanently_down = true;
                    }
                }
            }
            Action::JumpClock(node, millis) => {
                if let Some(machine) = self.machine_mut(node) {
                    machine.host.wall_offset_us += i64::from(millis) * 1_000;
                }
            }
            Action::Migrate(agent, to, mode) => {
                self.send_agent_command(agent, |epoch| Command::Migrate { agent, epoch, to, mode })
            }
            Action::AbortMigration(agent) => self.send_agent_command(agent, |epoch| Command::Abort(agent, epoch)),
            Action::Quarantine(node) => self.send_operator_command(&Command::Quarantine(node)),
            Action::Join(invitation) => self.add_joining_node(invitation),
            Action::EndAgent(agent) => self.send_operator_command(&Command::End(agent)),
            Action::Leave(node) => self.send_operator_command(&Command::Leave(node)),
            Action::Promote(node) => self.send_operator_command(&Command::Promote(node)),
            Action::Demote(node) => self.send_operator_command(&Command::Demote(node)),
            Action::LoseDisk(node) => self.lose_disk(node),
            Action::Stall(node, fault) => {
                if let Some(machine) = self.machine_mut(node) {
                    machine.host.drive.stall(now, fault);
                }
            }
            Action::Forge(node, forgery) => self.send_forgery(node, forgery),
            Action::Upgrade(node) => {
                self.script.outdated_nodes.remove(node);
                let Some(machine) = self.machine_mut(node) else { return };
                let was_running = machine.crash();
                if was_running {
                    self.sim.schedule_at(now, SimEvent::Start(node));
                }
            }
            Action::AdvanceClocks(duration) => {
                for machine in &mut self.machines {
                    machine.host.wall_offset_us = machine.host.wall_offset_us.saturating_add_unsigned(duration.0);
                }
            }
        }
    }

    fn send_agent_command(&mut self, agent: AgentId, command: impl FnOnce(Epoch) -> Command) {
        let epoch = self.cluster().agents.get(&agent).map(|agent| agent.epoch);
        self.send_operator_command(&command(epoch.unwrap_or_default()));
    }

    /// Returns the group's leader with the highest term.
    pub fn leader(&self, group: Group) -> Option<NodeId> {
        sim::find_leader(self.machines.iter().map(|machine| &machine.host), group)
    }

    /// Sends an operator command to the current leader, without retries.
    fn send_operator_command(&mut self, command: &Command) {
        if let Some(leader) = self.leader(Group::Cluster) {
            self.propose(leader, Group::Cluster, encode(command));
        }
    }

    /// Sends a command from outside the cluster to a voter.
    pub fn propose(&mut self, voter: NodeId, group: Group, bytes: Bytes) {
        let request = GroupRequest { group, start: Incarnation(1), number: RequestNumber(1), read: false, bytes };
        self.send(OUTSIDE, voter, Packet::Command(request));
    }

    /// Wipes a node's disk. The node stays down if a majority of the founders would have empty disks, because they
    /// would bootstrap a second federation.
    fn lose_disk(&mut self, node: NodeId) {
        if !self.cluster().members.contains_key(&node) {
            return;
        }
        let has_empty_disk = |id: NodeId| {
            id == node || self.machines.get(id.0 as usize - 1).is_some_and(|machine| machine.lost_disk_count > 0)
        };
        let would_bootstrap =
            |voters: &[NodeId]| 2 * voters.iter().filter(|id| has_empty_disk(**id)).count() > voters.len();
        let stays_down = would_bootstrap(&self.script.cluster_voters) || would_bootstrap(&self.script.data_voters);

        let Some(machine) = self.machine_mut(node) else { return };
        machine.lose_disk();
        machine.is_diskless = stays_down;
        self.sim.schedule_at(self.sim.now, SimEvent::Start(node));
    }

    fn add_joining_node(&mut self, invitation: Invitation) {
        let node = NodeId(self.machines.len() as u32 + 1);
        let roster = self.cluster().roster.clone();
        let mut possible_issuers =
            roster.members().iter().filter(|(_, member)| !member.quarantined && member.departure.is_none());
        let issuer = possible_issuers.next().map_or(NodeId(1), |(issuer, _)| *issuer);
        let Some(first_machine) = self.machines.first() else { return };
        let Some(&zone_and_capacity) = self.script.founders.last() else { return };

        // Each kind of invalid invitation differs from a valid one in a single value.
        let wall_time = first_machine.host.now(self.sim.now).wall;
        let expires = if invitation == Invitation::Expired { WallTime(0) } else { wall_time + TOKEN_LIFETIME };
        let cluster = if invitation == Invitation::Foreign { Hash256::of(b"another") } else { self.genesis.id() };
        let grant = Grant { cluster, issuer, expires, permissions: Permissions::ALL };

        let secret = Hash256::of(&self.sim.rng.bits().to_le_bytes()).0;
        let signing_node = if invitation == Invitation::Forged { node } else { issuer };
        let token = Token::issue(grant, &signer_for(signing_node), secret);

        let presented_secret = if invitation == Invitation::Stolen { [0; 32] } else { secret };
        let request = token.redeem(presented_secret, applicant_for(&self.script, node, zone_and_capacity));
        self.add_machine(Some(Box::new(request)));

        if invitation == Invitation::Valid {
            self.checker.borrow_mut().invited_nodes.insert(node);
        } else if let Some(machine) = self.machine_mut(node) {
            machine.is_permanently_down = true;
            machine.is_rejected = true;
        }
        self.sim.extend_fault_period(JOIN_TIME);
    }
}
