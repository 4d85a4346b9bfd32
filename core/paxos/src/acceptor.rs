//! The acceptor role: promising ballots and accepting values.
//!
//! Implements phases 1b and 2b (§2.2). A node responds even if it does not consider itself a voter, because the
//! proposer knows the membership of each instance and counts only members.

use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{LogIndex, NodeId};

use super::message::is_bulk;
use super::{Ballot, Body, Effects, Event, Paxos, Vote};

impl<R: Rules> Paxos<R> {
    /// Phase 1b. The promise is persisted before the response is sent. An acceptor that forgot its promise could help a
    /// lower ballot choose a value that this proposer never learns of.
    pub(super) fn on_prepare(&mut self, from: NodeId, ballot: Ballot, proposer_chosen: LogIndex, out: &mut Effects) {
        // A node that missed its own removal must not depose the leader. The rejection prompts it to catch up.
        if proposer_chosen < self.last_chosen() && !self.membership().is_voter(from) {
            out.note(|| Event::RejectedNonVoter(ballot));
            return self.send(from, self.hard.promised, Body::Rejected, None, out);
        }
        if !self.admit_ballot(from, ballot, out) {
            return;
        }

        self.promise_ballot(ballot);
        let later_votes = self.hard.accepted.iter().filter(|vote| vote.value.index > proposer_chosen);
        let votes: Vec<Vote> = later_votes.cloned().collect();
        out.note(|| Event::Promised(ballot, votes.len() as u64));
        let barrier = self.write_barrier(Rule::PaxosPersistPromise);
        let is_large = is_bulk(&votes);
        self.send(from, ballot, Body::Promise(votes), barrier, out);
        if is_large && from != self.id {
            self.send(from, ballot, Body::PromiseSent { is_queued: false }, barrier, out);
        }
    }

    /// Gives a proposer that still waits for a large promise more time, and lets it know whether this acceptor's
    /// promise is queued.
    pub(super) fn on_awaiting_promise(&mut self, from: NodeId, ballot: Ballot, out: &mut Effects) {
        if self.admit_ballot(from, ballot, out) && self.hard.promised == ballot {
            self.send(from, ballot, Body::PromiseSent { is_queued: false }, self.persist.barrier(), out);
        }
    }

    /// Phase 2b. The vote is persisted before the response is sent, because later proposers must find a chosen value in
    /// every quorum.
    pub(super) fn on_accept(&mut self, from: NodeId, vote: Vote, leader_chosen: LogIndex, out: &mut Effects) {
        let ballot = vote.ballot;
        let instance = vote.value.index;
        if !self.follow_leader(from, ballot, leader_chosen, out) {
            return;
        }

        // An acceptor that is far behind must catch up first. This bounds the number of stored votes, and therefore the
        // size of a Promise.
        let is_far_behind = instance.0 > self.last_chosen().0 + 2 * self.window();
        if is_far_behind {
            return;
        }

        let is_duplicate = self.hard.vote(instance) == Some(&vote);
        if !is_duplicate {
            if !self.has_space_for(&vote) {
                return;
            }
            self.persist.hard_state_mut().accepted.push(vote.clone());
            self.hard.accept(vote);
            out.note(|| Event::Accepted(ballot, instance));
        }

        let barrier = self.write_barrier(Rule::PaxosPersistAccepted);
        self.send(from, ballot, Body::Accepted(instance), barrier, out);
    }

    /// Confirms that this acceptor has not promised a higher ballot. A crash cannot invalidate that, so the response
    /// does not wait for the disk.
    pub(super) fn on_heartbeat(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        leader_chosen: LogIndex,
        heartbeat_number: u64,
        out: &mut Effects,
    ) {
        if self.follow_leader(from, ballot, leader_chosen, out) {
            let durable = self.recovered_index.take().unwrap_or(self.persist.durable());
            self.send(from, ballot, Body::HeartbeatReply { beat: heartbeat_number, durable }, None, out);
        }
    }

    /// Handles a keep-alive like a heartbeat that states no chosen prefix.
    pub(super) fn on_keep_alive(&mut self, from: NodeId, ballot: Ballot, heartbeat_number: u64, out: &mut Effects) {
        if self.follow_leader(from, ballot, LogIndex::ZERO, out) {
            self.send(from, ballot, Body::KeepAliveReply(heartbeat_number), None, out);
        }
    }

    /// Runs the ballot check shared by all messages from a leader. Returns whether the ballot is admitted.
    ///
    /// The acceptor may have missed the Prepare, so it promises the ballot here. Otherwise a delayed Accept with a
    /// lower ballot could overwrite its vote.
    pub(super) fn follow_leader(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        leader_chosen: LogIndex,
        out: &mut Effects,
    ) -> bool {
        if !self.admit_ballot(from, ballot, out) {
            return false;
        }
        if self.rules.on(Rule::PaxosAcceptPromises) {
            self.promise_ballot(ballot);
        }
        if from != self.id {
            if self.leader != Some(from) {
                self.leader = Some(from);
                out.note(|| Event::Followed(ballot));
            }
            self.learn_from_votes(ballot, leader_chosen, out);
        }
        true
    }

    /// Rejects a ballot below the promised one (P1a). Otherwise resets the election timer to give the proposer time to
    /// finish.
    fn admit_ballot(&mut self, from: NodeId, ballot: Ballot, out: &mut Effects) -> bool {
        if ballot.node != from {
            return false;
        }

        self.step_down_if_preempted(ballot, out);
        let promised = self.hard.promised;
        if ballot < promised {
            out.note(|| Event::Rejected(ballot, promised));
            // Wait until the promise is durable: a node with a stalled disk cannot use its own ballot, and must not
            // depose a leader with it.
            self.send(from, promised, Body::Rejected, self.persist.barrier(), out);
            return false;
        }

        if !self.is_leader() {
            self.reset_election_timer();
        }
        true
    }

    /// Raises the promised ballot to `ballot`, and adds the promise to this step's write.
    pub(super) fn promise_ballot(&mut self, ballot: Ballot) {
        if ballot > self.hard.promised {
            self.hard.promised = ballot;
            self.persist.hard_state_mut().promised = ballot;
            self.leader = None;
        }
    }
}
