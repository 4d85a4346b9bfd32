//! Check-quorum and leases.
//!
//! Every AppendEntries request carries the number of the leader's latest heartbeat *round*, and the reply echoes it.
//! Once a quorum has acknowledged a round, the leader knows that no newer leader had been elected when it sent that
//! round. Three mechanisms depend on this:
//! * **Check-quorum** (thesis §6.2): a leader that does not hear from a quorum within the maximum election timeout
//!   steps down, so that clients look for another leader.
//! * **The vote lease** (§4.2.3): after hearing from a leader, a node grants no vote for the minimum election timeout,
//!   except in a leadership transfer. This holds even if the term changes.
//! * **The leader's lease** (§6.4.1): no other leader can be elected while the vote leases of a quorum last. The leader
//!   measures each from the time that it *sent* the acknowledged round.
//!
//! The thesis assumes equal settings on all nodes. Here each reply states a *promise*: the real time that the voter's
//! vote lease lasts at least. The leader relies only on these promises. Each node allows for the drift of its own
//! clock, which must stay within that node's bound.
//!
//! The length of the promise is persisted, but the time of the last leader contact is not. After a restart, a node
//! therefore neither votes nor campaigns for that whole length, whatever its new settings are.
//!
//! Follower leases are not implemented. Read `reads` next.

use std::collections::VecDeque;

use quorumscope_base::explain;
use quorumscope_base::quorum::QuorumSystem;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{Incarnation, LogIndex, MonoTime, NodeId, Now, Term, TimeDelta};
use smallvec::SmallVec;

use crate::message::{AppendOutcome, KeepAlive};
use crate::report::ignore;
use crate::state::Role;
use crate::{Config, Effects, Event, FollowerReason, HardState, IgnoreReason, Raft, VoteRejection};

/// Maximum number of send times to keep. A reply to an older round does not renew the lease.
const MAX_SEND_TIMES: usize = 64;

/// The leader's heartbeat rounds in its current term.
#[derive(Clone, Debug)]
pub(crate) struct HeartbeatRounds {
    /// The time at which this node became leader.
    since: MonoTime,
    /// The latest round; 0 before the first.
    started: u64,
    /// The latest round that a quorum acknowledged.
    confirmed: u64,
    /// The send times of the latest rounds, newest first.
    send_times: VecDeque<MonoTime>,
    /// Peers that have replied in this term, sorted by node ID.
    contacts: SmallVec<Contact, 8>,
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
    /// The time on the leader's clock before which the peer grants no vote.
    promised_until: MonoTime,
}

impl HeartbeatRounds {
    pub(crate) fn new(since: MonoTime) -> Self {
        Self {
            since,
            started: 0,
            confirmed: 0,
            send_times: VecDeque::new(),
            contacts: SmallVec::new(),
            lease_given_up: false,
        }
    }

    /// The round number for outgoing requests.
    pub(crate) fn current(&self) -> u64 {
        self.started
    }

    /// The latest round that a quorum acknowledged.
    pub(crate) fn confirmed(&self) -> u64 {
        self.confirmed
    }

    /// Starts a new round. The caller must send its requests in the same step.
    pub(crate) fn start(&mut self, now: MonoTime) -> u64 {
        self.started += 1;
        self.send_times.truncate(MAX_SEND_TIMES - 1);
        self.send_times.push_front(now);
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
                self.contacts.insert(position, Contact { node, last_contact: now, round, promised_until: MonoTime(0) });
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
    pub(crate) fn last_contact(&self, node: NodeId) -> MonoTime {
        self.contact(node).map_or(self.since, |contact| contact.last_contact)
    }

    fn round_of(&self, node: NodeId) -> u64 {
        self.contact(node).map_or(0, |contact| contact.round)
    }

    fn sent_at(&self, round: u64) -> Option<MonoTime> {
        let age = usize::try_from(self.started.checked_sub(round)?).ok()?;
        self.send_times.get(age).copied()
    }

    /// Records that `node` grants no vote before `until`. A shorter promise does not revoke an earlier one.
    fn record_promise(&mut self, node: NodeId, until: MonoTime) {
        if let Ok(position) = self.position_of(node)
            && let Some(contact) = self.contacts.get_mut(position)
        {
            contact.promised_until = contact.promised_until.max(until);
        }
    }

    fn promised_until(&self, node: NodeId) -> MonoTime {
        self.contact(node).map_or(MonoTime(0), |contact| contact.promised_until)
    }

    /// Gives up the lease for the rest of the term. Once a transfer starts, a new leader can be elected at any time.
    pub(crate) fn give_up_lease(&mut self) {
        self.lease_given_up = true;
    }
}

/// The period in which a node grants no votes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct VoteLeaseState {
    /// The end of the vote lease under the current settings.
    until: MonoTime,
    /// The leader that the node heard from, or `None` after a restart.
    leader: Option<NodeId>,
    /// The end of any promise from before the restart.
    inherited_until: MonoTime,
    /// Caches [`Config::promise`], which every reply states.
    pub(crate) promise: TimeDelta,
}

impl VoteLeaseState {
    /// The state at startup. The node may have heard from a leader, and made its stored promise,
    /// just before it stopped.
    pub(crate) fn recover<R: Rules>(config: &Config<R>, image: &DiskImage<HardState>, now: MonoTime) -> Self {
        let stored = image.hard.promise;
        let inherited_until = if stored > TimeDelta(0) { now + config.time_to_keep(stored) } else { MonoTime(0) };
        let has_restarted = image.hard.current_term > Term(0) && image.incarnation > Incarnation(1);
        let until = if has_restarted { now + config.election_timeout.0 } else { now };
        Self { until, leader: None, inherited_until, promise: config.promise() }
    }
}

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Starts the vote lease: the node grants no vote for the shortest election timeout (thesis §4.2.3).
    pub(crate) fn start_vote_lease(&mut self, now: Now, leader: NodeId) {
        self.extensions.vote_lease.until = now.mono + self.config.election_timeout.0;
        self.extensions.vote_lease.leader = Some(leader);
    }

    /// Handles a keep-alive like a heartbeat, but without the consistency check: the entries that it has overtaken would
    /// look lost. The leader of an earlier term gets its rejection from the heartbeat itself.
    pub(crate) fn on_keep_alive(&mut self, now: Now, leader: NodeId, keep_alive: &KeepAlive, out: &mut Effects) {
        if keep_alive.term < self.hard.current_term {
            return ignore(leader, IgnoreReason::StaleTerm, out);
        }
        if self.follow(now, leader, out) {
            // As with a heartbeat, a follower whose disk hangs must not count towards the leader's quorum.
            let write = self.persist.barrier(self.log.last_index());
            self.reply_to_leader(leader, AppendOutcome::Alive, keep_alive.round, write, out);
        }
    }

    /// Updates the promise in the hard state, for which replies wait. A longer promise from before a restart stays
    /// until it has expired, because the node may restart again.
    ///
    /// Also called with each new term, so that the promise needs a write of its own only if the settings have changed.
    pub(crate) fn persist_promise(&mut self, now: Now) {
        let promise = self.extensions.vote_lease.promise;
        let may_shorten = now.mono >= self.extensions.vote_lease.inherited_until;
        if promise > self.hard.promise || (promise < self.hard.promise && may_shorten) {
            self.hard.promise = promise;
            self.persist.hard_changed();
        }
    }

    /// The time by which a promise from before the restart outlasts the minimum election timeout. The election timer
    /// runs this much longer, because a candidate votes for itself.
    pub(crate) fn campaign_delay(&self, now: Now) -> TimeDelta {
        self.extensions.vote_lease.inherited_until - (now.mono + self.config.election_timeout.0)
    }

    /// Returns a rejection reason if the vote lease forbids voting now. Without the vote lease, the leader's lease is
    /// unsafe, and a previously partitioned node can depose a healthy leader.
    pub(crate) fn check_vote_lease(&self, now: Now, out: &mut Effects) -> Option<VoteRejection> {
        let lease = &self.extensions.vote_lease;
        let is_leader = matches!(self.role, Role::Leader(_));
        let is_running = self.config.check_quorum && (is_leader || now.mono < lease.until);
        let leader = if is_leader { Some(self.id) } else { lease.leader };

        // Grant no vote within the minimum election timeout of contact with a leader.
        if is_running && let Some(leader) = leader {
            explain!(out, "lease.leader", self.checked(false, Rule::VoteLease), [leader]);
            return self.on(Rule::VoteLease).then_some(VoteRejection::LeaderAlive(leader));
        }

        // A restarted node does not know the time of its last contact.
        if is_running || now.mono < lease.inherited_until {
            explain!(out, "lease.restart", self.checked(false, Rule::VoteLease), []);
            return self.on(Rule::VoteLease).then_some(VoteRejection::JustRestarted);
        }

        None
    }

    /// The round number for outgoing requests, or 0 if this node is not the leader.
    pub(crate) fn round(&self) -> u64 {
        let Role::Leader(leader) = &self.role else { return 0 };
        leader.extensions.rounds.current()
    }

    /// Records a peer's reply to an append of this leader's term. Returns the peer's position in the progress list.
    pub(crate) fn on_contact(&mut self, now: Now, from: NodeId, round: u64, promise: TimeDelta) -> Option<usize> {
        let from_send = self.on(Rule::LeaseFromSend);
        let anybody = !self.on(Rule::VotersConfirm);
        let Role::Leader(leader) = &mut self.role else { return None };
        // Track only replication targets, which bounds memory use. Replies from observers do not confirm leadership.
        let position = leader.position_of(from)?;
        if !anybody && position >= leader.followers() {
            return Some(position);
        }
        if !leader.extensions.rounds.record_reply(from, position, round, now.mono) {
            return Some(position);
        }
        if let Some(sent) = leader.extensions.rounds.sent_at(round) {
            let start = if from_send { sent } else { now.mono };
            // The leader's own settings cap the lease, so that it ends before check-quorum's timeout.
            let lease = self.config.lease(promise.min(self.extensions.promise()));
            leader.extensions.rounds.record_promise(from, start + lease);
        }
        if round > leader.extensions.rounds.confirmed {
            self.confirm_rounds();
        }
        Some(position)
    }

    /// Confirms the latest round that a quorum, including the leader, has acknowledged. Reuses the quorum calculation
    /// for log indexes.
    pub(crate) fn confirm_rounds(&mut self) {
        let own = self.id;
        let anybody = self.all_members_quorum();
        let Role::Leader(leader) = &mut self.role else { return };
        let rounds = &mut leader.extensions.rounds;
        let quorum = anybody.as_ref().unwrap_or(&self.quorum);
        // Fast path: most replies arrive before the one that completes the quorum.
        let ahead = rounds.contacts.iter().filter(|contact| contact.round > rounds.confirmed).count();
        if !quorum.may_suffice(ahead + usize::from(rounds.started > rounds.confirmed)) {
            return;
        }
        let confirmed =
            quorum.quorum_index(|voter| LogIndex(if voter == own { rounds.started } else { rounds.round_of(voter) }));
        rounds.confirmed = rounds.confirmed.max(confirmed.0);
    }

    /// Returns the time remaining on this leader's lease, or `None` if it has no valid lease.
    pub(crate) fn lease_remaining(&self, now: Now) -> Option<TimeDelta> {
        let Role::Leader(leader) = &self.role else { return None };
        let rounds = &leader.extensions.rounds;
        if !self.config.check_quorum || rounds.lease_given_up {
            return None;
        }
        let own = rounds.sent_at(rounds.started)? + self.config.lease(self.extensions.promise());
        let promised_until = |voter| if voter == self.id { own } else { rounds.promised_until(voter) };
        // The quorum is the current one, because a membership change can remove the voters that promised the most.
        let anybody = self.all_members_quorum();
        let quorum = anybody.as_ref().unwrap_or(&self.quorum);
        let end = MonoTime(quorum.quorum_index(|voter| LogIndex(promised_until(voter).0)).0);
        (now.mono < end).then(|| end - now.mono)
    }

    /// Steps down if no quorum has responded within the maximum election timeout (thesis §6.2). Otherwise clients would
    /// keep waiting on a leader that cannot commit. Returns whether the node is still the leader.
    pub(crate) fn check_quorum(&mut self, now: Now, out: &mut Effects) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        if !self.config.check_quorum || !self.on(Rule::CheckQuorum) {
            return true;
        }
        let within = self.config.election_timeout.1;
        // The followers have nothing to reply to while the leader is paused.
        let disk = &leader.extensions.disk;
        if disk.is_paused || now.mono - disk.resumed_at < within {
            return true;
        }
        let own = self.id;
        let is_heard =
            |voter: NodeId| voter == own || now.mono - leader.extensions.rounds.last_contact(voter) <= within;
        if self.all_members_quorum().as_ref().unwrap_or(&self.quorum).is_quorum(is_heard) {
            return true;
        }

        // This leader cannot commit, so its clients should look for another.
        explain!(out, "heartbeat.quorum", false, [within.0 / 1_000]);
        out.note(|| Event::CheckQuorumFailed {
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

    /// Starts a new heartbeat round. Replies to requests sent from now on confirm leadership as of `now`.
    pub(crate) fn start_round(&mut self, now: Now) -> u64 {
        let Role::Leader(leader) = &mut self.role else { return 0 };
        let round = leader.extensions.rounds.start(now.mono);
        self.confirm_rounds(); // A lone voter is a quorum.
        round
    }

    /// Starts a round, assigns the queued reads to it and sends a heartbeat to every follower. Observers are skipped,
    /// because they cannot confirm leadership.
    pub(crate) fn begin_round(&mut self, now: Now, out: &mut Effects) {
        if matches!(&self.role, Role::Leader(leader) if leader.extensions.disk.is_paused) {
            return;
        }
        let round = self.start_round(now);
        self.batch_reads(round, out);
        self.send_heartbeats(out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
    fn send_times_are_bounded() {
        let mut rounds = HeartbeatRounds::new(MonoTime(0));
        for at in 0..1_000 {
            rounds.start(MonoTime(at));
        }
        assert_eq!(rounds.send_times.len(), MAX_SEND_TIMES);
        let times = [1, 999, 1_000, 1_001].map(|round| rounds.sent_at(round));
        assert_eq!(times, [None, Some(MonoTime(998)), Some(MonoTime(999)), None]);
    }
}
