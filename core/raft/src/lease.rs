//! Check-quorum and leases.
//!
//! Every AppendEntries request carries the number of the leader's latest heartbeat *round*, and the reply echoes it.
//! Once a quorum has acknowledged a round, the leader knows that no newer leader had been elected when it sent that
//! round. Three mechanisms depend on this:
//! * **Check-quorum** (thesis §6.2): a leader that does not hear from a quorum within the maximum election timeout
//!   steps down, so that clients look for another leader.
//! * **The vote lease** (§4.2.3): after hearing from a leader, a node grants no vote for the minimum election timeout,
//!   except in a leadership transfer. This holds even if the term changes.
//! * **The leader's lease** (§6.4.1): no other leader can be elected for the minimum election timeout after the leader
//!   *sent* a round that a quorum acknowledged. Clock drift must stay within the configured bound.
//!
//! The time of the last leader contact is not persisted. A node that may have had a vote lease therefore grants no vote
//! for the minimum election timeout after a restart.
//!
//! Follower leases are not implemented. Read `reads` next.

use std::collections::VecDeque;

use quorumscope_base::quorum::QuorumSystem;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{LogIndex, MonoTime, NodeId, Now, TimeDelta};
use smallvec::SmallVec;

use super::message::RequestVote;
use super::role::Role;
use super::{Effects, Event, FollowerReason, Raft, VoteRejection};

/// Maximum number of unconfirmed rounds to track. Dropping the oldest is safe, because newer rounds supersede it.
const MAX_OUTSTANDING: usize = 64;

/// The leader's heartbeat rounds in its current term.
#[derive(Clone, Debug)]
pub(super) struct HeartbeatRounds {
    /// The time at which this node became leader.
    since: MonoTime,
    /// The latest round; 0 before the first.
    started: u64,
    /// The latest round that a quorum acknowledged.
    confirmed: u64,
    /// Unconfirmed rounds and their send times.
    outstanding: VecDeque<(u64, MonoTime)>,
    /// Peers that have replied in this term, sorted by node ID.
    contacts: SmallVec<[Contact; 8]>,
    lease_from: Option<MonoTime>,
    lease_given_up: bool,
}

/// The latest contact with a peer.
#[derive(Clone, Copy, Debug)]
struct Contact {
    node: NodeId,
    /// The time of the peer's last reply.
    last_contact: MonoTime,
    /// The latest round that the peer acknowledged.
    round: u64,
}

impl HeartbeatRounds {
    pub(super) fn new(since: MonoTime) -> Self {
        Self {
            since,
            started: 0,
            confirmed: 0,
            outstanding: VecDeque::new(),
            contacts: SmallVec::new(),
            lease_from: None,
            lease_given_up: false,
        }
    }

    /// The round number for outgoing requests.
    pub(super) fn current(&self) -> u64 {
        self.started
    }

    /// The latest round that a quorum acknowledged.
    pub(super) fn confirmed(&self) -> u64 {
        self.confirmed
    }

    /// Starts a new round. The caller must send its requests in the same step.
    pub(super) fn start(&mut self, now: MonoTime) -> u64 {
        self.started += 1;
        if self.outstanding.len() >= MAX_OUTSTANDING {
            self.outstanding.pop_front();
        }
        self.outstanding.push_back((self.started, now));
        self.started
    }

    /// Records a peer's reply to an append of this term. `likely` is the peer's position once all peers have replied,
    /// and is tried first. Returns whether this is the peer's first reply to the round.
    #[inline]
    fn record_reply(&mut self, node: NodeId, likely: usize, round: u64, now: MonoTime) -> bool {
        let round = if round <= self.started { round } else { 0 };
        let is_there = self.contacts.get(likely).is_some_and(|contact| contact.node == node);
        match if is_there { Ok(likely) } else { self.position_of(node) } {
            Ok(position) => {
                let Some(contact) = self.contacts.get_mut(position) else { return false };
                contact.last_contact = now;
                let news = round > contact.round;
                contact.round = contact.round.max(round);
                news
            }
            Err(position) => {
                self.contacts.insert(position, Contact { node, last_contact: now, round });
                round > 0
            }
        }
    }

    fn position_of(&self, node: NodeId) -> Result<usize, usize> {
        self.contacts.binary_search_by_key(&node, |contact| contact.node)
    }

    fn contact(&self, node: NodeId) -> Option<&Contact> {
        self.position_of(node).ok().and_then(|position| self.contacts.get(position))
    }

    /// The time of `node`'s last reply, or the start of this leadership if it has not replied.
    pub(super) fn last_contact(&self, node: NodeId) -> MonoTime {
        self.contact(node).map_or(self.since, |contact| contact.last_contact)
    }

    fn round_of(&self, node: NodeId) -> u64 {
        self.contact(node).map_or(0, |contact| contact.round)
    }

    /// Records that a quorum acknowledged `round`, and renews the lease from the time that the round was sent.
    fn confirm(&mut self, round: u64, now: MonoTime, from_send: bool) {
        self.confirmed = self.confirmed.max(round);
        while let Some((outstanding, sent)) = self.outstanding.front().copied()
            && outstanding <= round
        {
            self.outstanding.pop_front();
            self.lease_from = Some(if from_send { sent } else { now });
        }
    }

    /// Gives up the lease for the rest of the term. Once a transfer starts, a new leader can be elected at any time.
    pub(super) fn give_up_lease(&mut self) {
        self.lease_given_up = true;
    }

    /// Returns the time remaining on the lease, or `None` if there is no valid lease.
    fn lease_remaining(&self, now: MonoTime, lease: TimeDelta) -> Option<TimeDelta> {
        let left = self.lease_from.filter(|_| !self.lease_given_up).map(|from| (from + lease) - now)?;
        (left > TimeDelta(0)).then_some(left)
    }
}

/// The end of a node's vote lease, and the leader that it heard from (`None` after a restart).
#[derive(Clone, Copy, Debug)]
pub(super) struct VoteLeaseState {
    pub(super) until: MonoTime,
    pub(super) leader: Option<NodeId>,
}

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Starts the vote lease: the node grants no vote for the shortest election timeout (thesis §4.2.3).
    pub(super) fn start_vote_lease(&mut self, now: Now, leader: Option<NodeId>) {
        self.vote_lease = VoteLeaseState { until: now.mono + self.config.election_timeout.0, leader };
    }

    /// Returns a rejection reason if the vote lease forbids voting now. Without the vote lease, the leader's lease is
    /// unsafe, and a previously partitioned node can depose a healthy leader.
    pub(super) fn vote_lease(&self, now: Now) -> Option<VoteRejection> {
        if !self.config.check_quorum || !self.on(Rule::VoteLease) {
            return None;
        }
        if let Role::Leader(_) = self.role {
            return Some(VoteRejection::LeaderAlive(self.id));
        }
        let rejection = self.vote_lease.leader.map_or(VoteRejection::JustRestarted, VoteRejection::LeaderAlive);
        (now.mono < self.vote_lease.until).then_some(rejection)
    }

    /// Returns the reason to ignore a RequestVote entirely, if any (thesis §4.2.3: "it does not update its term or
    /// grant its vote").
    pub(super) fn ignores_candidate(&self, now: Now, request: &RequestVote) -> Option<VoteRejection> {
        self.vote_lease(now).filter(|_| !request.transfer && request.term > self.hard.current_term)
    }

    /// The round number for outgoing requests, or 0 if this node is not the leader.
    pub(super) fn round(&self) -> u64 {
        let Role::Leader(leader) = &self.role else { return 0 };
        leader.rounds.current()
    }

    /// Records a peer's reply to an append of this leader's term. Returns the peer's position in the progress list.
    pub(super) fn on_contact(&mut self, now: Now, from: NodeId, round: u64) -> Option<usize> {
        let anybody = !self.on(Rule::VotersConfirm);
        let Role::Leader(leader) = &mut self.role else { return None };
        // Track only replication targets, which bounds memory use. Replies from observers do not confirm leadership.
        let position = leader.position_of(from)?;
        if !anybody && position >= leader.followers() {
            return Some(position);
        }
        if leader.rounds.record_reply(from, position, round, now.mono) && round > leader.rounds.confirmed {
            self.confirm_rounds(now);
        }
        Some(position)
    }

    /// Confirms the latest round that a quorum, including the leader, has acknowledged. Reuses the quorum calculation
    /// for log indexes.
    pub(super) fn confirm_rounds(&mut self, now: Now) {
        let from_send = self.on(Rule::LeaseFromSend);
        let own = self.id;
        let anybody = self.all_members_quorum();
        let Role::Leader(leader) = &mut self.role else { return };
        let rounds = &mut leader.rounds;
        let quorum = anybody.as_ref().unwrap_or(&self.quorum);
        // Fast path: most replies arrive before the one that completes the quorum.
        let ahead = rounds.contacts.iter().filter(|contact| contact.round > rounds.confirmed).count();
        if !quorum.may_suffice(ahead + usize::from(rounds.started > rounds.confirmed)) {
            return;
        }
        let confirmed =
            quorum.quorum_index(|voter| LogIndex(if voter == own { rounds.started } else { rounds.round_of(voter) }));
        if confirmed.0 > rounds.confirmed {
            rounds.confirm(confirmed.0, now.mono, from_send);
        }
    }

    /// Returns the time remaining on this leader's lease, or `None` if it has no valid lease.
    pub(super) fn lease_remaining(&self, now: Now) -> Option<TimeDelta> {
        let Role::Leader(leader) = &self.role else { return None };
        if !self.config.check_quorum {
            return None;
        }
        leader.rounds.lease_remaining(now.mono, self.config.lease())
    }

    /// Steps down if no quorum has responded within the maximum election timeout (thesis §6.2). Otherwise clients would
    /// keep waiting on a leader that cannot commit. Returns whether the node is still the leader.
    pub(super) fn check_quorum(&mut self, now: Now, out: &mut Effects) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        if !self.config.check_quorum || !self.on(Rule::CheckQuorum) {
            return true;
        }
        let within = self.config.election_timeout.1;
        let own = self.id;
        let is_heard = |voter: NodeId| voter == own || now.mono - leader.rounds.last_contact(voter) <= within;
        if self.all_members_quorum().as_ref().unwrap_or(&self.quorum).is_quorum(is_heard) {
            return true;
        }
        out.note(|| Event::QuorumUnheard {
            heard: self
                .membership()
                .members()
                .filter(|node| self.membership().is_voter(*node) && is_heard(*node))
                .collect(),
            within,
        });
        self.become_follower(now, None, FollowerReason::QuorumLost, out);
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEASE: TimeDelta = TimeDelta(100);

    #[test]
    fn lease_starts_when_confirmed_round_was_sent() {
        let mut rounds = HeartbeatRounds::new(MonoTime(0));
        rounds.start(MonoTime(10));
        rounds.start(MonoTime(60));
        rounds.confirm(1, MonoTime(90), true);
        assert_eq!(rounds.lease_remaining(MonoTime(90), LEASE), Some(TimeDelta(20)));
        assert_eq!(rounds.lease_remaining(MonoTime(110), LEASE), None);
        rounds.confirm(2, MonoTime(95), true);
        assert_eq!(rounds.lease_remaining(MonoTime(110), LEASE), Some(TimeDelta(50)));
        // With `raft.lease-from-send` disabled, the lease starts when the reply arrives.
        rounds.start(MonoTime(120));
        rounds.confirm(3, MonoTime(150), false);
        assert_eq!(rounds.lease_remaining(MonoTime(240), LEASE), Some(TimeDelta(10)));
    }

    #[test]
    fn relinquished_lease_is_not_renewed() {
        let mut rounds = HeartbeatRounds::new(MonoTime(0));
        rounds.give_up_lease();
        rounds.start(MonoTime(10));
        rounds.confirm(1, MonoTime(20), true);
        assert_eq!(rounds.lease_remaining(MonoTime(20), LEASE), None);
    }

    #[test]
    fn ack_of_unknown_round_is_ignored() {
        let mut rounds = HeartbeatRounds::new(MonoTime(0));
        rounds.start(MonoTime(1));
        assert!(!rounds.record_reply(NodeId(2), 0, 7, MonoTime(2)));
        assert_eq!(rounds.round_of(NodeId(2)), 0);
        assert!(
            rounds.record_reply(NodeId(2), 0, 1, MonoTime(3)) && !rounds.record_reply(NodeId(2), 5, 1, MonoTime(4))
        );
        assert_eq!((rounds.last_contact(NodeId(2)), rounds.last_contact(NodeId(3))), (MonoTime(4), MonoTime(0)));
    }

    #[test]
    fn outstanding_rounds_are_bounded() {
        let mut rounds = HeartbeatRounds::new(MonoTime(0));
        for at in 0..1_000 {
            rounds.start(MonoTime(at));
        }
        assert_eq!(rounds.outstanding.len(), MAX_OUTSTANDING);
        rounds.confirm(1_000, MonoTime(1_000), true);
        assert_eq!((rounds.outstanding.len(), rounds.lease_from), (0, Some(MonoTime(999))));
    }
}
