//! Applies membership changes to the groups, and announces them to all nodes.
//!
//! The leader of each group compares its configuration with the voters recorded in the cluster log. It removes demoted
//! nodes, adds promoted ones as learners, and makes them voters once they have caught up (Ongaro's thesis, §4.2.1). It
//! then reports to the cluster group. A new leader needs no state from the old one.
//!
//! A node does not persist the list of voters, so it starts with the founders. Every current or former voter announces
//! the latest configuration that it knows. Announcements are only hints: a leader confirms them with a linearizable
//! read before acting.
//!
//! A voter that has lost its disk has lost its votes and log. The cluster log therefore records each node's disk ID,
//! and a replica at term 0 stays silent until the cluster group has accepted its node.

use std::collections::BTreeMap;

use quorumscope_core::entry::EntryKind;
use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::protocol::Role;
use quorumscope_core::protocols::raft::{self, Raft};
use quorumscope_core::types::{LogIndex, MonoTime, NodeId, Term};

use super::link::Topic;
use super::{AgentHost, Effect, Group, Message};
use crate::cluster::{Command, Voters};
use crate::rules::Rule;
use crate::types::decode;

/// A node's knowledge of the current voters.
#[derive(Clone, Debug, Default)]
pub(super) struct VoterView {
    /// The latest known configuration.
    voters: Voters,
    /// When a configuration was last learned other than by a linearizable read.
    learned_at: MonoTime,
    /// The send time of the latest completed read of the voters.
    last_read_at: MonoTime,
    next_announcement: MonoTime,
    /// The latest term in which this node led each group.
    tenures: BTreeMap<u8, Tenure>,
    /// Whether the cluster group has accepted this process's `Up` command.
    pub(super) accepted: bool,
}

#[derive(Clone, Copy, Debug)]
struct Tenure {
    term: Term,
    since: MonoTime,
    /// The index of the last configuration reported as applied.
    reported_index: LogIndex,
}

/// Returns whether a replica may process `message` before the cluster group has accepted its node's disk.
///
/// A replica at term 0 either belongs to a new cluster or has lost its disk. It therefore only takes part in an
/// election among logs that no leader has written to, which are empty or restored from a backup.
#[must_use]
pub fn is_allowed_before_acceptance(raft: &Raft, message: &raft::Message) -> bool {
    use raft::Message::{PreVote, PreVoteReply, RequestVote};
    raft.current_term() > Term(0)
        || matches!(message, PreVote(request) | RequestVote(request) if request.last_log_term == Term(0))
        || matches!(message, PreVoteReply(reply) if reply.vote_granted)
}

impl AgentHost {
    /// Sets the disk ID of a newly started node. The ID must change whenever the disk is formatted.
    #[must_use]
    pub fn with_disk_id(mut self, disk: u32) -> Self {
        self.process.disk = disk;
        self
    }

    /// Returns whether the replicas may process all messages, rather than only those that pass
    /// [`is_allowed_before_acceptance`].
    #[must_use]
    pub fn is_accepted(&self) -> bool {
        self.voter_view.accepted || !self.config.rules.on(Rule::EmptyStoreWaits)
    }

    /// Returns the latest voter configuration known to this node. Empty until the first one is learned.
    #[must_use]
    pub fn voters(&self) -> &Voters {
        &self.voter_view.voters
    }

    /// Returns the voter announcement to broadcast, if one is due. Call this after each tick.
    pub fn take_due_announcement(&mut self, now: MonoTime) -> Option<Message> {
        let VoterView { voters, next_announcement, .. } = &mut self.voter_view;
        let is_due = now >= *next_announcement && voters.status_of(self.config.id).is_some();
        if !is_due || !self.config.rules.on(Rule::AnnounceVoters) {
            return None;
        }
        *next_announcement = now + self.config.timing.renewal_interval();
        Some(Message::Voters(voters.clone()))
    }

    /// Returns the next membership change for `group`, if this node leads it. Call this for each replica after each
    /// tick and propose the change to Raft; a rejection can be ignored. Group 0 is the cluster group. All other groups
    /// start with the data group's voters.
    pub fn next_membership_change(
        &mut self,
        now: MonoTime,
        group: u8,
        raft: &Raft,
        out: &mut Vec<Effect>,
    ) -> Option<MembershipChange> {
        if raft.role() != Role::Leader {
            return None;
        }
        let VoterView { voters, learned_at, last_read_at, tenures, .. } = &mut self.voter_view;
        let new_tenure = Tenure { term: raft.current_term(), since: now, reported_index: LogIndex::ZERO };
        let tenure = tenures.entry(group).or_insert(new_tenure);
        if tenure.term != new_tenure.term {
            *tenure = new_tenure;
        }

        let target_voters =
            if group == Group::Cluster as u8 { &self.config.cluster_voters } else { &self.config.data_voters };
        let change = next_change(raft.membership(), target_voters);
        let needs_report = voters.are_changing() && tenure.reported_index != voters.index;
        if change.is_none() && !needs_report {
            return None;
        }

        // Read the voters first, because a previous leader may have acted on a newer decision than this node knows.
        if *last_read_at < tenure.since.max(*learned_at) && self.config.rules.on(Rule::ReadVotersFirst) {
            if !self.group_client.is_in_flight(Topic::Voters) {
                self.group_client.send_read(now, Topic::Voters, &(), out);
            }
            return None;
        }

        if change.is_none() && members_are_committed(raft) {
            tenure.reported_index = voters.index;
            self.group_client.send_command(
                now,
                Topic::MembershipApplied(group),
                &Command::MembershipApplied(self.config.id, voters.index, group),
                out,
            );
        }
        change
    }

    /// A read overrides all earlier announcements, even a false one with a higher index.
    pub(super) fn on_voters_read(&mut self, sent_at: MonoTime, response: &[u8]) {
        if sent_at < self.voter_view.learned_at {
            return;
        }
        let Some(voters) = decode::<Voters>(response) else { return };
        self.voter_view.last_read_at = sent_at;
        if voters.index != self.voter_view.voters.index {
            self.adopt_voters(&voters);
        }
    }

    pub(super) fn on_voters_announced(&mut self, now: MonoTime, voters: &Voters) {
        if voters.index > self.voter_view.voters.index {
            self.voter_view.learned_at = now;
            self.adopt_voters(voters);
        }
    }

    fn adopt_voters(&mut self, voters: &Voters) {
        self.config.cluster_voters = voters.target_voters();
        self.config.data_voters = voters.target_voters();
        self.group_client.replace_voters(&voters.possible_voters());
        self.voter_view.voters = voters.clone();
        self.voter_view.next_announcement = MonoTime(0);
    }
}

/// Removals come first, because a failed voter reduces fault tolerance and a learner may take long to catch up.
fn next_change(members: &Membership, target_voters: &[NodeId]) -> Option<MembershipChange> {
    if members.voters == target_voters && members.learners.is_empty() {
        return None;
    }
    let remove: Vec<_> = members.members().filter(|node| !target_voters.contains(node)).collect();
    let add: Vec<_> = target_voters.iter().copied().filter(|node| !members.contains(*node)).collect();
    let promote = if remove.is_empty() && add.is_empty() { members.learners.clone() } else { Vec::new() };
    Some(MembershipChange { add, promote, remove, ..MembershipChange::default() })
}

/// Returns whether the configuration is final. Until a leader has committed an entry in its own term, a previous
/// leader's uncommitted change may still take effect.
fn members_are_committed(raft: &Raft) -> bool {
    let log = raft.log();
    let commit = raft.commit_index();
    let mut uncommitted_entries = log.between(commit.next(), log.last_index());
    !raft.membership().is_joint()
        && log.term_at(commit) == Some(raft.current_term())
        && uncommitted_entries.all(|entry| entry.kind != EntryKind::Configuration)
}
