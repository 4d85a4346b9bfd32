//! How do the groups and the nodes follow a change of the voters?
//!
//! The leader of each group compares its members with the log's decision. It removes the demoted nodes, adds the
//! promoted ones as learners, and gives them the vote when they have caught up (Ongaro's thesis, §4.2.1). Then it
//! reports to the cluster group. It keeps nothing that the next leader needs.
//!
//! A node stores no list of the voters, so it starts with the founders. Each node that votes or has voted announces
//! the latest decision that it knows. An announcement is only a hint: a leader reads the log before it acts on one.
//!
//! A voter that has lost its disk has forgotten its promises. The log knows each node's disk, and a replica without a
//! term stays silent until the log has accepted its node.

use std::collections::BTreeMap;

use quorumscope_core::entry::EntryKind;
use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::protocol::Role;
use quorumscope_core::protocols::raft::{self, Raft};
use quorumscope_core::types::{LogIndex, Mono, NodeId, Term};

use super::link::Topic;
use super::{Effect, Group, Message, Node};
use crate::cluster::{Command, Voters};
use crate::rules::Rule;
use crate::types::decode;

/// What a node knows about the voters.
#[derive(Clone, Debug, Default)]
pub(super) struct Electorate {
    /// The latest decision that it has heard of.
    voters: Voters,
    /// When it last heard of a decision without a read.
    heard: Mono,
    /// When it sent its latest answered read of them.
    read: Mono,
    next_announcement: Mono,
    /// The latest term in which it has led each group.
    terms: BTreeMap<u8, Tenure>,
    /// Whether the log has accepted an `Up` of this process.
    pub(super) accepted: bool,
}

#[derive(Clone, Copy, Debug)]
struct Tenure {
    term: Term,
    since: Mono,
    /// The decision that it has reported.
    reported: LogIndex,
}

/// Whether a replica may take a message before the log has accepted its node's disk.
///
/// A replica without a term belongs to a new cluster, or its node has lost its disk. So it takes part only in an
/// election among logs that no leader has written to. They are empty, or begin from a backup.
#[must_use]
pub fn counts_before_up(raft: &Raft, message: &raft::Message) -> bool {
    use raft::Message::{PreVote, PreVoteReply, RequestVote};
    raft.current_term() > Term(0)
        || matches!(message, PreVote(request) | RequestVote(request) if request.last_log_term == Term(0))
        || matches!(message, PreVoteReply(reply) if reply.vote_granted)
}

impl Node {
    /// Names the disk of a new process. Each formatting must draw another number.
    #[must_use]
    pub fn on_disk(mut self, disk: u32) -> Self {
        self.process.disk = disk;
        self
    }

    /// Whether its replicas may take every message. Until then they take those that [`counts_before_up`].
    #[must_use]
    pub fn is_accepted(&self) -> bool {
        self.electorate.accepted || !self.config.rules.on(Rule::EmptyStoreWaits)
    }

    /// The latest decision about the voters that this process has heard of. It is empty before the first.
    #[must_use]
    pub fn voters(&self) -> &Voters {
        &self.electorate.voters
    }

    /// A message for all other nodes, if one is due. The program asks after each tick.
    pub fn announcement(&mut self, now: Mono) -> Option<Message> {
        let Electorate { voters, next_announcement, .. } = &mut self.electorate;
        let is_due = now >= *next_announcement && voters.of(self.config.id).is_some();
        (is_due && self.config.rules.on(Rule::AnnounceVoters)).then(|| {
            *next_announcement = now + self.config.timing.renewal();
            Message::Voters(voters.clone())
        })
    }

    /// The next change of a group's members, if this node leads it. The program asks after each tick, for each replica,
    /// and passes the change to Raft. It may ignore a refusal. Group 0 is the cluster group, and each other one begins
    /// with the data group's voters.
    pub fn align(&mut self, now: Mono, group: u8, raft: &Raft, out: &mut Vec<Effect>) -> Option<MembershipChange> {
        if raft.role() != Role::Leader {
            return None;
        }
        let Electorate { voters, heard, read, terms, .. } = &mut self.electorate;
        let fresh = Tenure { term: raft.current_term(), since: now, reported: LogIndex::ZERO };
        let tenure = terms.entry(group).or_insert(fresh);
        if tenure.term != fresh.term {
            *tenure = fresh;
        }
        let wanted = if group == Group::Cluster as u8 { &self.config.cluster_voters } else { &self.config.data_voters };
        let change = next_change(raft.membership(), wanted);
        if change.is_none() && (!voters.are_changing() || tenure.reported == voters.index) {
            return None;
        }
        // An earlier leader may have followed a later decision than this node knows.
        if *read < tenure.since.max(*heard) && self.config.rules.on(Rule::ReadVotersFirst) {
            if !self.link.is_open(Topic::Voters) {
                self.link.read(now, Topic::Voters, &(), out);
            }
            return None;
        }
        if change.is_none() && members_are_committed(raft) {
            tenure.reported = voters.index;
            self.link.command(now, Topic::Aligned(group), &Command::Aligned(self.config.id, voters.index, group), out);
        }
        change
    }

    /// A read replaces all that the node has heard before, also a false announcement with a higher index.
    pub(super) fn on_voters_read(&mut self, sent: Mono, answer: &[u8]) {
        if let Some(voters) = decode::<Voters>(answer).filter(|_| sent >= self.electorate.heard) {
            self.electorate.read = sent;
            if voters.index != self.electorate.voters.index {
                self.take_voters(&voters);
            }
        }
    }

    pub(super) fn hear_voters(&mut self, now: Mono, voters: &Voters) {
        if voters.index > self.electorate.voters.index {
            self.electorate.heard = now;
            self.take_voters(voters);
        }
    }

    fn take_voters(&mut self, voters: &Voters) {
        (self.config.cluster_voters, self.config.data_voters) = (voters.wanted(), voters.wanted());
        self.link.replace_voters(&voters.counted());
        (self.electorate.voters, self.electorate.next_announcement) = (voters.clone(), Mono(0));
    }
}

/// Removals come first, because a dead voter weakens the group and a learner may take long.
fn next_change(members: &Membership, wanted: &[NodeId]) -> Option<MembershipChange> {
    if members.voters == wanted && members.learners.is_empty() {
        return None;
    }
    let remove: Vec<_> = members.members().filter(|node| !wanted.contains(node)).collect();
    let add: Vec<_> = wanted.iter().copied().filter(|node| !members.contains(*node)).collect();
    let promote = if remove.is_empty() && add.is_empty() { members.learners.clone() } else { Vec::new() };
    Some(MembershipChange { add, promote, remove, ..MembershipChange::default() })
}

/// Until a leader has committed in its term, an earlier leader's change may still come back.
fn members_are_committed(raft: &Raft) -> bool {
    let (log, commit) = (raft.log(), raft.commit_index());
    let mut open = log.between(commit.next(), log.last_index());
    !raft.membership().is_joint()
        && log.term_at(commit) == Some(raft.current_term())
        && open.all(|entry| entry.kind != EntryKind::Configuration)
}
