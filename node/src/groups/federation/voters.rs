//! Whom does a node take for a voter, while the voters change?
//!
//! Every node has a replica of each group, which stays empty until a leader adds the node. The crate `federation`
//! decides each step of a change. This file passes the steps to the groups, and decides whose word counts.

use quorumscope_core::protocol::Input;
use quorumscope_core::types::{LogIndex, Mono, NodeId, Span};
use quorumscope_federation::cluster::{Vote, Voters};
use quorumscope_federation::node::{Message, counts_before_up};

use super::event_loop::{EventLoop, Packet};
use super::{CLUSTER, GROUPS};

/// A node that has just started needs this long to reach the voters that it knows.
const LOST_AFTER: Span = Span::from_secs(2);

impl EventLoop {
    /// Whether this node votes in the cluster group. Otherwise its replicas are empty or out of date.
    pub(crate) fn votes(&self) -> bool {
        self.groups.get(CLUSTER).is_some_and(|group| group.raft().membership().is_voter(self.id)) && !self.is_demoted()
    }

    /// The other voters to which this node has a link.
    pub(crate) fn connected_voters(&self) -> impl Iterator<Item = NodeId> {
        let connected = self.groups.peers().list().into_iter().filter(|peer| peer.connected);
        connected.map(|peer| peer.node).filter(|node| self.voters.contains(node))
    }

    /// The index that the cluster group's next entry gets.
    pub(crate) fn next_index(&self) -> Option<LogIndex> {
        Some(self.groups.get(CLUSTER)?.raft().log().last_index().next())
    }

    /// This node, and while it leads the cluster group the followers that have stored the entry at this index.
    pub(crate) fn have_stored(&self, index: LogIndex) -> Vec<NodeId> {
        let progress = self.groups.read(CLUSTER, String::new()).into_iter().flat_map(|it| it.now.status.progress);
        progress.filter(|follower| follower.matched >= index).map(|follower| follower.node).chain([self.id]).collect()
    }

    /// Follows each tick of the host.
    pub(super) fn tend_voters(&mut self, now: Mono) {
        for (id, _) in GROUPS {
            let raft = self.groups.get(id).map(|group| group.raft());
            if let Some(change) = raft.and_then(|raft| self.node.align(now, id.0 as u8, raft, &mut self.effects)) {
                self.groups.submit(id, Input::Reconfigure(Box::new(change)));
            }
        }
        if let Some(message) = self.node.announcement(now) {
            let peers = self.groups.peers().list().into_iter().filter(|peer| peer.connected);
            let neighbours: Vec<_> = peers.map(|peer| peer.node).filter(|node| !self.is_abroad(*node)).collect();
            for node in neighbours {
                self.send(node, Packet::Node(message.clone()));
            }
        }
        self.review_voters();
    }

    /// A voter that knows its leader believes only that one, so a false announcement does not spread. Other nodes believe
    /// each voter. If such a node has long had no lease and reaches no majority, most voters that it knows may have been
    /// replaced. Then it believes each certified node. No node believes one that it knows to be in quarantine.
    pub(super) fn on_announcement(&mut self, from: NodeId, voters: Voters) {
        let now = self.clock.now().mono;
        let reached = || self.connected_voters().count() + usize::from(self.voters.contains(&self.id));
        let is_lost = || now >= self.node.lease_end() + LOST_AFTER && 2 * reached() <= self.voters.len();
        let is_believed = match self.leader(CLUSTER).filter(|_| self.votes()) {
            Some(leader) => from == leader,
            None => self.voters.contains(&from) || is_lost(),
        };
        let admission = self.cluster().and_then(|cluster| cluster.roster.members().get(&from));
        if is_believed && admission.is_none_or(|it| !it.quarantined) {
            self.node.receive(now, from, Message::Voters(voters), &mut self.effects);
            self.review_voters();
        }
    }

    /// A replica's own log may name voters that no announcement has brought, and needs them for an election.
    pub(super) fn review_voters(&mut self) {
        let known = self.node.voters();
        let mut voters = known.counted();
        for members in self.groups.iter().map(|(_, group)| group.raft().membership()) {
            if known.index == LogIndex::ZERO || members.contains(self.id) && !self.is_demoted() {
                voters.extend(members.members());
            }
        }
        voters.sort_unstable();
        voters.dedup();
        if voters != self.voters {
            tracing::info!(voters = ?voters.iter().map(NodeId::to_string).collect::<Vec<_>>(), "the voters have changed");
            self.groups.admit_only(voters.clone());
            self.voters = voters;
        }
        self.groups.guard(if self.node.is_accepted() { |_, _| true } else { counts_before_up });
    }

    /// A node that was down during its demotion still finds itself in its own log.
    fn is_demoted(&self) -> bool {
        self.node.voters().of(self.id) == Some(Vote::Lost)
    }
}
