//! What does an acceptor promise, and what does it accept?
//!
//! Phases 1b and 2b (§2.2). A node answers even if it is not a voter in its own view: the proposer knows the members of
//! each instance, and counts only those.

use super::{Ballot, Body, Effects, Event, Paxos, Vote};
use crate::rules::{Rule, Rules};
use crate::types::{LogIndex, NodeId};

impl<R: Rules> Paxos<R> {
    /// Phase 1b. The answer waits for the disk: an acceptor that forgot its promise could help a lower ballot to choose
    /// a value that this proposer never hears of.
    pub(super) fn on_prepare(&mut self, from: NodeId, ballot: Ballot, chosen: LogIndex, out: &mut Effects) {
        // A node that missed its own removal must not depose the leader. The answer makes it catch up.
        if chosen < self.chosen() && !self.membership().is_voter(from) {
            out.note(|| Event::RejectedNonVoter(ballot));
            return self.send(from, self.hard.promised, Body::Rejected, None, out);
        }
        if !self.admit(from, ballot, out) {
            return;
        }
        self.promise(ballot);
        let votes: Vec<Vote> = self.hard.accepted.iter().filter(|vote| vote.value.index > chosen).cloned().collect();
        out.note(|| Event::Promised(ballot, votes.len() as u64));
        self.send(from, ballot, Body::Promise(votes), self.durable_first(Rule::PaxosPersistPromise), out);
    }

    /// Phase 2b. The answer waits for the disk: the next proposer must find a chosen value in every quorum.
    pub(super) fn on_accept(&mut self, from: NodeId, vote: Vote, chosen: LogIndex, out: &mut Effects) {
        let (ballot, instance) = (vote.ballot, vote.value.index);
        // An acceptor that is far behind catches up first. This bounds its votes, and so the size of a promise.
        if !self.follow(from, ballot, chosen, out) || instance.0 > self.chosen().0 + 2 * self.window() {
            return;
        }
        if self.hard.vote(instance) != Some(&vote) {
            self.persist.hard().accepted.push(vote.clone());
            self.hard.accept(vote);
            out.note(|| Event::Accepted(ballot, instance));
        }
        self.send(from, ballot, Body::Accepted(instance), self.durable_first(Rule::PaxosPersistAccepted), out);
    }

    /// Confirms that it has promised no higher ballot. A crash cannot make that false, so the answer does not wait.
    pub(super) fn on_heartbeat(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        chosen: LogIndex,
        beat: u64,
        out: &mut Effects,
    ) {
        if self.follow(from, ballot, chosen, out) {
            self.send(from, ballot, Body::HeartbeatReply { beat, durable: self.persist.durable() }, None, out);
        }
    }

    /// Takes any message of a leader. Returns whether its ballot is admitted.
    ///
    /// The acceptor may have missed the Prepare, so it promises now. Otherwise a late Accept of a lower ballot could
    /// replace its vote.
    pub(super) fn follow(&mut self, from: NodeId, ballot: Ballot, chosen: LogIndex, out: &mut Effects) -> bool {
        if !self.admit(from, ballot, out) {
            return false;
        }
        if self.rules.on(Rule::PaxosAcceptPromises) {
            self.promise(ballot);
        }
        if from != self.id {
            if self.leader.replace(from) != Some(from) {
                out.note(|| Event::Followed(ballot));
            }
            self.learn_from_votes(ballot, chosen, out);
        }
        true
    }

    /// Rejects a ballot below the promise (P1a). The proposer of any other ballot gets time to finish.
    fn admit(&mut self, from: NodeId, ballot: Ballot, out: &mut Effects) -> bool {
        if ballot.node != from {
            return false;
        }
        self.yield_to(ballot, out);
        let promised = self.hard.promised;
        if ballot < promised {
            out.note(|| Event::Rejected(ballot, promised));
            // A node whose disk hangs cannot use its own ballot, and must not depose a leader with it.
            self.send(from, promised, Body::Rejected, self.persist.promise(), out);
            return false;
        }
        if !self.leads() {
            self.back_off();
        }
        true
    }

    pub(super) fn promise(&mut self, ballot: Ballot) {
        if ballot > self.hard.promised {
            self.hard.promised = ballot;
            self.persist.hard().promised = ballot;
            self.leader = None;
        }
    }
}
