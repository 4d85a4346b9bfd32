//! Tracks which nodes a process treats as voters during membership changes.
//!
//! A node's replicas stay empty until a leader adds the node. `AgentHost` computes each step of a membership change.
//! This module submits the steps to the groups and decides which peers to trust as voters.

use quorumscope_core::protocol::Input;
use quorumscope_core::types::{LogIndex, NodeId, TimeDelta};

use super::{Context, Origin, Output, Packet, Platform, Process};
use crate::cluster::{VoterStatus, Voters};
use crate::node::{Group, Message};
use crate::rules::Rule;

/// The grace period that a newly started node gets to connect to the voters that it knows.
const ISOLATION_GRACE_PERIOD: TimeDelta = TimeDelta::from_secs(2);

impl Process {
    /// Returns the nodes that are trusted as voters, sorted.
    #[must_use]
    pub fn voters(&self) -> &[NodeId] {
        &self.voters
    }

    /// Returns whether this node is a voter of the cluster group. If not, its replicas are empty or stale.
    #[must_use]
    pub fn is_voter(&self, platform: &dyn Platform) -> bool {
        platform.raft(Group::Cluster).is_some_and(|raft| raft.membership().is_voter(self.id)) && !self.is_demoted()
    }

    /// Advances membership changes and announces the voters. Called after each tick.
    pub(super) fn maintain_voters(&mut self, cx: &mut Context) {
        let now = cx.now.mono;
        let platform = cx.platform;
        for group in Group::ALL {
            let Some(raft) = platform.raft(group) else { continue };
            if let Some(change) = self.host.next_membership_change(now, group as u8, raft, &mut self.effects) {
                cx.out.push(Output::Submit(group, Input::Reconfigure(Box::new(change))));
            }
        }
        if let Some(message) = self.host.take_due_announcement(now) {
            for node in platform.links().into_iter().filter(|node| platform.origin(*node) == Origin::Home) {
                self.send(node, Packet::Node(message.clone()), cx);
            }
        }
        self.refresh_voters(cx);
    }

    /// Handles a voter announcement. A voter that knows its leader trusts only that leader, so that a false
    /// announcement does not spread. Other nodes trust any voter. Nodes known to be quarantined are never trusted.
    pub(super) fn on_announcement(&mut self, from: NodeId, voters: Voters, cx: &mut Context) {
        let is_sender_trusted = match cx.leader(Group::Cluster) {
            Some(leader) if self.is_voter(cx.platform) => from == leader,
            Some(_) | None => self.voters.contains(&from) || self.is_isolated(cx),
        };
        let admission = self.cluster(cx.platform).and_then(|cluster| cluster.roster.members().get(&from));
        let is_quarantined = admission.is_some_and(|admission| admission.quarantined);
        if self.passes_check(Rule::VotersNameVoters, is_sender_trusted && !is_quarantined) {
            self.host.receive(cx.now.mono, from, Message::Voters(voters), &mut self.effects);
            self.refresh_voters(cx);
        }
    }

    /// Computes the trusted voters. Includes those in the local Raft configurations, which may be needed for an
    /// election before any announcement names them.
    pub(super) fn trusted_voters(&self, platform: &dyn Platform) -> Vec<NodeId> {
        let announced_voters = self.host.voters();
        let has_announcement = announced_voters.index > LogIndex::ZERO;
        let mut voters = announced_voters.possible_voters();
        for group in Group::ALL {
            if self.rules.on(Rule::LogNamesVoters)
                && let Some(raft) = platform.raft(group)
            {
                let membership = raft.membership();
                let is_member = membership.contains(self.id) && !self.is_demoted();
                if !has_announcement || is_member {
                    voters.extend(membership.members());
                }
            } else if !has_announcement {
                let initial_voters =
                    if group == Group::Cluster { &self.initial_cluster_voters } else { &self.initial_data_voters };
                voters.extend(initial_voters);
            }
        }
        voters.sort_unstable();
        voters.dedup();
        voters
    }

    fn refresh_voters(&mut self, cx: &mut Context) {
        let voters = self.trusted_voters(cx.platform);
        if voters != self.voters {
            self.voters = voters;
            cx.out.push(Output::VotersChanged);
        }
    }

    /// Returns whether the node has had no lease for a while and cannot reach a majority. Most of the voters that it
    /// knows may have been replaced, so it then accepts announcements from any authenticated node.
    fn is_isolated(&self, cx: &Context) -> bool {
        let is_in_grace_period = cx.now.mono < self.host.lease_end() + ISOLATION_GRACE_PERIOD;
        if !self.rules.on(Rule::LostNodeListens) || is_in_grace_period {
            return false;
        }
        let reachable_voters = self.voters.iter().filter(|voter| self.is_reachable(**voter, cx)).count();
        2 * reachable_voters <= self.voters.len()
    }

    /// A node that was down while it was demoted is still a voter according to its own Raft log.
    fn is_demoted(&self) -> bool {
        self.host.voters().status_of(self.id) == Some(VoterStatus::Lost)
    }
}
