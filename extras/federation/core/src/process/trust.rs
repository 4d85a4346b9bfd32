//! Authorizes incoming packets.
//!
//! A certificate proves only the sender's node ID. The sender may be a voter, a non-voting member, a quarantined member
//! or a non-member. The state machines trust the node ID inside a command, so [`may_request`] checks it against the
//! sender's.

use quorumscope_core::protocols::raft::{self, Raft};
use quorumscope_core::types::NodeId;

use super::{Context, Origin, Packet, Process};
use crate::cluster::Command;
use crate::data::{self, Operation};
use crate::detector::Probe;
use crate::join::{Departure, Roster};
use crate::node::{Group, GroupRequest, Message, is_allowed_before_acceptance};
use crate::rules::Rule;
use crate::types::decode;

impl Process {
    /// Returns whether a Raft message may be passed to the replica. Raft itself trusts every sender.
    #[must_use]
    pub fn admits(&self, from: NodeId, raft: &Raft, message: &raft::Message) -> bool {
        self.passes_check(Rule::RaftFromVoters, self.voters.contains(&from))
            && (self.host.is_accepted() || is_allowed_before_acceptance(raft, message))
    }

    pub(super) fn on_packet(&mut self, from: NodeId, packet: Packet, cx: &mut Context) {
        match cx.platform.origin(from) {
            Origin::Home => self.on_local_packet(from, packet, cx),
            Origin::Gateway(region) => self.on_packet_from_gateway(from, region, packet, cx),
            Origin::Region(region) => self.on_packet_from_region(from, region, packet, cx),
        }
    }

    /// Returns whether a check passes, or is skipped because its rule is disabled.
    pub(super) fn passes_check(&self, rule: Rule, is_allowed: bool) -> bool {
        is_allowed || !self.rules.on(rule)
    }

    fn on_local_packet(&mut self, from: NodeId, packet: Packet, cx: &mut Context) {
        let is_voter = self.voters.contains(&from);
        // A non-voter has no roster, so it accepts probes from any authenticated node. Probes cannot decide anything.
        let is_member = self.cluster(cx.platform).map(|cluster| is_in_good_standing(&cluster.roster, from));
        let is_trusted = is_member != Some(false);
        // Accept calls only from voters, because only they verify client tokens.
        let may_call = self.passes_check(Rule::CallsFromVoters, is_voter && is_trusted);

        match packet {
            Packet::Node(Message::Probe(Probe::Ping { .. })) if self.ignores_probes(cx) => {}
            Packet::Node(Message::Request(_)) => {}
            Packet::Node(Message::Voters(voters)) => self.on_announcement(from, voters, cx),
            Packet::Node(message @ (Message::Response { .. } | Message::ViewChanged)) => {
                if self.passes_check(Rule::AnswersFromVoters, is_voter) {
                    self.host.receive(cx.now.mono, from, message, &mut self.effects);
                }
            }
            Packet::Node(
                message @ (Message::Probe(_)
                | Message::Rumours(_)
                | Message::ProbeDataGroup
                | Message::DataGroupReachable),
            ) => {
                if self.passes_check(Rule::ProbesFromMembers, is_trusted) {
                    if matches!(message, Message::Probe(Probe::Ack { origin: None, .. })) {
                        self.on_probe_ack(from, cx);
                    }
                    self.host.receive(cx.now.mono, from, message, &mut self.effects);
                }
            }
            Packet::GroupRequest(request)
                if self.passes_check(Rule::MayAsk, may_request(from, is_voter, is_trusted, &request)) =>
            {
                cx.submit(from, request)
            }
            Packet::Call(request) if may_call => self.on_call(from, request, cx),
            Packet::Relayed(gateway, request) if may_call => self.on_call(gateway, request, cx),
            // A node that was just demoted may still have calls in flight.
            Packet::Reply(client, number, reply)
                if self.passes_check(Rule::RepliesFromMembers, is_member == Some(true)) =>
            {
                self.on_reply(from, (client, number), reply, cx);
            }
            Packet::Fetch(name)
                if self.passes_check(Rule::ProgramsForMembers, is_trusted) && self.is_voter(cx.platform) =>
            {
                self.on_fetch(from, &name, cx);
            }
            Packet::Program(program) if is_voter => self.install(program, cx),
            Packet::GroupRequest(_)
            | Packet::Call(_)
            | Packet::Relayed(..)
            | Packet::Reply(..)
            | Packet::Fetch(_)
            | Packet::Program(_)
            | Packet::RegionLeader => {}
        }
    }
}

fn is_in_good_standing(roster: &Roster, node: NodeId) -> bool {
    roster
        .members()
        .get(&node)
        .is_some_and(|admission| !admission.quarantined && admission.departure != Some(Departure::Left))
}

/// Authorizes a peer's request to a group. A node may act only for itself, and operator commands must use the API.
///
/// An untrusted node may still send requests about itself, so that it learns why the cluster rejects it.
pub(super) fn may_request(from: NodeId, is_voter: bool, is_trusted: bool, request: &GroupRequest) -> bool {
    match (request.group, request.read) {
        (Group::Cluster, true) => {
            let reads_own_view = decode(&request.bytes) == Some(from);
            let reads_voters = request.bytes.is_empty();
            reads_own_view || (is_voter && reads_voters)
        }
        (Group::Cluster, false) => decode(&request.bytes).is_some_and(|command| match command {
            Command::Up(node, _)
            | Command::Refute(node, _)
            | Command::Report(node, ..)
            | Command::Resign(node, _)
            | Command::SupportsVersion(node, _)
            | Command::Done(node, _) => node == from,
            // A gateway reports itself as suspect if its region is unresponsive.
            Command::Suspect(verdict) => is_voter || (verdict.node, verdict.by) == (from, from),
            Command::Confirm(..) => is_voter,
            Command::MembershipApplied(node, ..) => is_voter && node == from,
            Command::Join(_)
            | Command::Promote(_)
            | Command::Demote(_)
            | Command::Spawn(_)
            | Command::Migrate { .. }
            | Command::Abort(..)
            | Command::Quarantine(_)
            | Command::Mirror(_)
            | Command::End(_)
            | Command::Upgrade(..)
            | Command::Leave(_) => false,
        }),
        (Group::Data, true) => is_trusted,
        (Group::Data, false) => {
            if !is_trusted {
                return false;
            }
            let Some(command) = decode::<data::Command>(&request.bytes) else { return false };
            match command.operation {
                Operation::Acquire(_) | Operation::Resume(..) | Operation::Append(_) | Operation::Checkpoint { .. } => {
                    true
                }
                Operation::Drop | Operation::Ban(_) => is_voter,
                Operation::Acknowledge(..) => false,
            }
        }
        (Group::Programs, _) => false,
    }
}
