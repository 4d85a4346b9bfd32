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
use super::script::{Action, Invitation, Script};
use super::world::{Due, World};
use crate::sim::{self, Drive, FOREVER, NodeSet, OUTSIDE};

/// Derives a node's key from its id. Simulated keys need not be secret.
fn signer(node: NodeId) -> Ed25519Signer {
    Ed25519Signer::new(Identity::Node(node), Hash256::of(&node.0.to_le_bytes()).0)
}

fn applicant(script: &Script, node: NodeId, (zone, capacity): (Zone, Resources)) -> Applicant {
    let other = if script.edges.contains(&node) { NodeKind::Edge } else { NodeKind::Observer };
    let votes = script.cluster_voters.contains(&node) || script.data_voters.contains(&node);
    let kind = if votes { NodeKind::Voter } else { other };
    Applicant {
        node,
        key: signer(node).public_key(),
        profile: NodeProfile { zone, kind, capacity },
        permissions: Permissions::ALL,
    }
}

pub(super) fn genesis(script: &Script) -> Genesis {
    let founders = (1..).map(NodeId).zip(&script.founders).map(|(node, machine)| applicant(script, node, *machine));
    Genesis { nonce: script.seed, founders: founders.collect(), topology: script.topology }
}

impl World {
    pub fn add_machine(&mut self, application: Option<Box<JoinRequest>>) {
        let (id, timing) = (NodeId(self.machines.len() as u32 + 1), self.genesis.timing());
        let (cluster_voters, data_voters) = (self.script.cluster_voters.clone(), self.script.data_voters.clone());
        let (rules, runtime) = (self.options.rules, self.options.runtime.clone());
        // Use only the extreme rates and the exact one, because drift does the most harm at its bounds.
        let rate = 1_000_000 - DRIFT_PPM + DRIFT_PPM * if self.script.drift { self.sim.rng.below(3) } else { 1 };
        let config = Config { id, cluster_voters, data_voters, application, timing, rules, runtime };
        let drive = Drive::new(self.script.sync, self.script.seed ^ u64::from(id.0) << 32);
        self.machines.push(SimHost::new(config, rate as u32, drive));
        let start = self.sim.now + self.sim.rng.duration((TimeDelta(0), timing.detection.probe));
        self.sim.at(start, Due::Start(id));
    }

    /// Requests the script's agents if they do not all exist yet.
    pub fn spawn(&mut self) {
        let are_missing = self.cluster().born.0 % AgentId::GLOBAL.0 < self.script.agents.len() as u64;
        if are_missing && (!self.script.uploads || self.upload()) {
            self.operate(&Command::Spawn(self.script.agents.clone()));
        }
    }

    pub fn act(&mut self, action: Action) {
        let now = self.sim.now;
        let lasts = match action {
            Action::Crash(_, lasts) | Action::Isolate(_, lasts) | Action::Pause { lasts, .. } => lasts,
            Action::Stall(_, fault) => fault.lasts,
            Action::Lie(..)
            | Action::Upgrade(_)
            | Action::Skip(_)
            | Action::Promote(_)
            | Action::Demote(_)
            | Action::LoseDisk(_) => TimeDelta::from_secs(1),
            Action::Disturb(_)
            | Action::Restart(_)
            | Action::Cut(_)
            | Action::Heal
            | Action::Start { .. }
            | Action::Jump(..)
            | Action::Migrate(..)
            | Action::Abort(_)
            | Action::Quarantine(_)
            | Action::End(_)
            | Action::Leave(_)
            | Action::Join(_) => TimeDelta(0),
        };
        self.sim.fault_lasts(if lasts == FOREVER { TimeDelta(0) } else { lasts });
        match action {
            Action::Crash(node, lasts) => {
                let Some(machine) = self.machine(node) else { return };
                machine.crash();
                machine.gone |= lasts == FOREVER;
                if !machine.gone {
                    self.sim.at(now + lasts, Due::Start(node));
                }
            }
            Action::Restart(node) => {
                self.machine(node)
                    .into_iter()
                    .for_each(|machine| machine.gone &= machine.process.is_some() || machine.barred);
                self.sim.at(now, Due::Start(node));
            }
            Action::Cut(zones) => self.cuts.extend(Some(zones).filter(|zones| !self.cuts.contains(zones))),
            Action::Isolate(node, lasts) => {
                self.isolated.retain(|(_, end)| end.is_none_or(|end| now < end));
                self.isolated.push((node, (lasts != FOREVER).then(|| now + lasts)));
            }
            Action::Heal => {
                self.cuts.clear();
                self.isolated.clear();
            }
            Action::Start { replicas, zone } => {
                let number = self.script.agents.len() as u32 + 1;
                self.script.agents.push(Spec { replicas, zone, data: Vec::new(), ..named::agent(number) });
                self.spawn();
                for reads_ppm in [0, 1_000_000] {
                    self.add_client((AgentId(number.into()), reads_ppm), false, TimeDelta(0));
                }
            }
            Action::Pause { node, lasts, timers_first } => {
                self.machine(node)
                    .into_iter()
                    .for_each(|machine| machine.paused = (machine.paused.0.max(now + lasts), timers_first));
            }
            Action::Disturb(fault) => {
                self.sim.disturb(fault);
                for (node, machine) in (1..).map(NodeId).zip(&mut self.machines) {
                    machine.gone |= fault.lasts == FOREVER && fault.from.contains(node);
                }
            }
            Action::Jump(node, millis) => {
                self.machine(node).into_iter().for_each(|machine| machine.host.wall_offset += i64::from(millis) * 1_000)
            }
            Action::Migrate(agent, to, mode) => {
                self.operate_on(agent, |epoch| Command::Migrate { agent, epoch, to, mode })
            }
            Action::Abort(agent) => self.operate_on(agent, |epoch| Command::Abort(agent, epoch)),
            Action::Quarantine(node) => self.operate(&Command::Quarantine(node)),
            Action::Join(invitation) => self.join(invitation),
            Action::End(agent) => self.operate(&Command::End(agent)),
            Action::Leave(node) => self.operate(&Command::Leave(node)),
            Action::Promote(node) => self.operate(&Command::Promote(node)),
            Action::Demote(node) => self.operate(&Command::Demote(node)),
            Action::LoseDisk(node) => self.lose_disk(node),
            Action::Stall(node, fault) => self.machine(node).into_iter().for_each(|it| it.host.drive.stall(now, fault)),
            Action::Lie(node, lie) => self.send_forgery(node, lie),
            Action::Upgrade(node) => {
                self.script.old.0 &= !NodeSet::of(&[node.0]).0;
                if self.machine(node).is_some_and(SimHost::crash) {
                    self.sim.at(now, Due::Start(node));
                }
            }
            Action::Skip(span) => self.machines.iter_mut().for_each(|machine| {
                machine.host.wall_offset = machine.host.wall_offset.saturating_add_unsigned(span.0)
            }),
        }
    }

    fn operate_on(&mut self, agent: AgentId, command: impl FnOnce(Epoch) -> Command) {
        let epoch = self.cluster().agents.get(&agent).map(|agent| agent.epoch);
        self.operate(&command(epoch.unwrap_or_default()));
    }

    /// Returns the group's leader with the highest term.
    pub fn leader(&self, group: Group) -> Option<NodeId> {
        sim::leader(self.machines.iter().map(|machine| &machine.host), group)
    }

    /// Sends an operator command to the current leader, without retries.
    fn operate(&mut self, command: &Command) {
        if let Some(leader) = self.leader(Group::Cluster) {
            self.propose(leader, Group::Cluster, encode(command));
        }
    }

    /// Sends a command from outside the cluster to a voter.
    pub fn propose(&mut self, voter: NodeId, group: Group, bytes: Bytes) {
        let ask = GroupRequest { group, start: Incarnation(1), number: RequestNumber(1), read: false, bytes };
        self.send(OUTSIDE, voter, Packet::Command(ask));
    }

    /// Wipes a node's disk. The node stays down if a majority of the founders would have empty disks, because they
    /// would bootstrap a second federation.
    fn lose_disk(&mut self, node: NodeId) {
        let is_empty =
            |id: &&NodeId| **id == node || self.machines.get(id.0 as usize - 1).is_some_and(|it| it.disk > 0);
        let founds = |voters: &Vec<NodeId>| 2 * voters.iter().filter(is_empty).count() > voters.len();
        let diskless = founds(&self.script.cluster_voters) || founds(&self.script.data_voters);
        let is_known = self.cluster().members.contains_key(&node);
        if let Some(machine) = self.machine(node).filter(|_| is_known) {
            machine.lose_disk();
            machine.diskless = diskless;
            self.sim.at(self.sim.now, Due::Start(node));
        }
    }

    fn join(&mut self, invitation: Invitation) {
        let (node, roster) = (NodeId(self.machines.len() as u32 + 1), self.cluster().roster.clone());
        let mut entitled = roster.members().iter().filter(|(_, it)| !it.quarantined && it.departure.is_none());
        let issuer = entitled.next().map_or(NodeId(1), |(issuer, _)| *issuer);
        let (Some(first), Some(like)) = (self.machines.first(), self.script.founders.last()) else { return };
        let wall = first.host.now(self.sim.now).wall;
        let expires =
            if invitation == Invitation::Expired { WallTime(0) } else { wall + TimeDelta::from_secs(12 * 3_600) };
        let cluster = if invitation == Invitation::Foreign { Hash256::of(b"another") } else { self.genesis.id() };
        let grant = Grant { cluster, issuer, expires, permissions: Permissions::ALL };
        let secret = Hash256::of(&self.sim.rng.bits().to_le_bytes()).0;
        let token = Token::issue(grant, &signer(if invitation == Invitation::Forged { node } else { issuer }), secret);
        let known = if invitation == Invitation::Stolen { [0; 32] } else { secret };
        self.add_machine(Some(Box::new(token.redeem(known, applicant(&self.script, node, *like)))));
        let is_valid = invitation == Invitation::Valid;
        self.machine(node).into_iter().for_each(|machine| (machine.gone, machine.barred) = (!is_valid, !is_valid));
        self.checker.borrow_mut().invited.extend(is_valid.then_some(node));
        self.sim.fault_lasts(TimeDelta::from_secs(2));
    }
}
