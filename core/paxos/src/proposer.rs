//! The proposer role: running ballots and proposing values.
//!
//! Phases 1a and 2a (§2.2), for many instances at once (§3). A proposer keeps the promises of its ballot. It proposes
//! in an instance once they cover a quorum of that instance's members.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_base::entry::{Entry, EntryKind, Proposal};
use quorumscope_base::membership::MembershipChange;
use quorumscope_base::protocol::{ChangeOutcome, ChangeRejection, OperatorResponse, Outcome, TimerKind};
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::small_sort;
use quorumscope_base::types::{ClientId, LogIndex, NodeId, RequestNumber};

use super::buffers::fits;
use super::leader::{PendingRead, ProgressCheck};
use super::members::{is_quorum, reject_change};
use super::{Ballot, Body, ChangeStage, Effects, Event, LEADER_HAS_BALLOT, Paxos, StepDownReason, ValueOrigin, Vote};

/// The state of one ballot at its proposer.
#[derive(Clone, Debug, Default)]
pub(super) struct Proposer {
    pub ballot: Ballot,
    pub peers: Vec<Peer>,
    /// The highest instance that a promise reported.
    pub reported: LogIndex,
    /// Proposals that have not been executed yet, in instance order. At most α.
    pub slots: Vec<Slot>,
    /// Commands that wait for an instance.
    pub queue: Vec<Proposal>,
    /// The payload bytes in `queue`.
    pub queued_bytes: u64,
    /// A membership change waiting for a free instance.
    pub queued_change: Option<MembershipChange>,
    pub reads: Vec<PendingRead>,
    /// The bytes of the queries in `reads`.
    pub read_bytes: u64,
    /// The number of the last heartbeat.
    pub beat: u64,
    pub check: ProgressCheck,
    /// The instance of the membership change whose outcome an operator is waiting for.
    pub change: Option<LogIndex>,
}

/// The responses of one node, possibly the proposer itself, in this ballot.
#[derive(Clone, Debug, Default)]
pub(super) struct Peer {
    pub node: NodeId,
    /// The node's promise covers all instances after this one. `None` if it has not promised.
    pub promised_after: Option<LogIndex>,
    pub votes: Vec<Vote>,
    /// The latest heartbeat that the node acknowledged.
    pub beat: u64,
    pub durable: LogIndex,
}

/// A proposal for one instance, and the votes for it.
#[derive(Clone, Debug)]
pub(super) struct Slot {
    pub value: Arc<Entry>,
    pub accepted_by: Vec<NodeId>,
    pub chosen: bool,
    /// Whether to retransmit the Accept on the next heartbeat.
    pub overdue: bool,
}

impl Proposer {
    pub(super) fn peer(&mut self, node: NodeId) -> Option<&mut Peer> {
        if !self.has(node, &|_| true) {
            self.peers.push(Peer { node, ..Peer::default() });
        }
        self.peers.iter_mut().find(|peer| peer.node == node)
    }

    /// Whether `node` has responded in this ballot and satisfies `test`.
    pub(super) fn has(&self, node: NodeId, test: &dyn Fn(&Peer) -> bool) -> bool {
        self.peers.iter().any(|peer| peer.node == node && test(peer))
    }

    pub(super) fn slot(&self, instance: LogIndex) -> Option<&Slot> {
        self.slots.iter().find(|slot| slot.value.index == instance)
    }

    pub(super) fn promisers(&self) -> Vec<NodeId> {
        small_sort::distinct(self.peers.iter().filter(|peer| peer.promised_after.is_some()).map(|peer| peer.node))
    }

    pub(super) fn chosen_after(&self, prefix: LogIndex) -> Vec<LogIndex> {
        self.slots.iter().filter(|slot| slot.chosen && slot.value.index > prefix).map(|slot| slot.value.index).collect()
    }
}

impl<R: Rules> Paxos<R> {
    /// Handles an election timeout: no leader has been heard from, or this node's phase 1 did not reach a quorum.
    pub(super) fn on_election_timer(&mut self, out: &mut Effects) {
        self.leader = None;
        self.back_off();
        if !self.membership().is_voter(self.id) {
            self.become_follower(StepDownReason::Removed, out);
            self.poll(out);
        } else if self.persist.barrier().is_some() {
            // A sole voter does not step down, because no other node could take over.
            if self.membership().voters.len() > 1 {
                self.become_follower(StepDownReason::DiskHangs, out);
            }
        } else {
            self.become_candidate(out);
        }
    }

    /// Phase 1a. The ballot is persisted before Prepare is sent, because a proposer that forgot its ballot could reuse
    /// it for a different value.
    fn become_candidate(&mut self, out: &mut Effects) {
        self.highest_round = self.highest_round.next();
        let ballot = Ballot { round: self.highest_round, node: self.id };
        self.reject_waiting(out);
        self.proposer = Some(Box::new(Proposer { ballot, ..Proposer::default() }));
        self.promise(ballot);
        out.note(|| Event::BallotStarted(ballot));
        for to in self.membership().voters.clone() {
            self.send(to, ballot, Body::Prepare, self.write_barrier(Rule::PaxosPersistBeforePrepare), out);
        }
    }

    /// Records a promise. The acceptor has discarded its votes up to `chosen`, so the promise does not count for those
    /// instances.
    pub(super) fn on_promise(&mut self, from: NodeId, ballot: Ballot, chosen: LogIndex, votes: Vec<Vote>) {
        let after = if self.rules.on(Rule::PaxosTrimmedIsChosen) { chosen } else { LogIndex::ZERO };
        let Some(proposer) = self.proposer_of(ballot) else { return };
        proposer.reported = votes.iter().map(|vote| vote.value.index).fold(proposer.reported, LogIndex::max);
        if let Some(peer) = proposer.peer(from).filter(|peer| peer.promised_after.is_none()) {
            (peer.promised_after, peer.votes) = (Some(after), votes);
        }
    }

    /// Whether phase 1 is complete for an instance.
    pub(super) fn is_prepared(&self, instance: LogIndex) -> bool {
        (self.leads() && !self.rules.on(Rule::PaxosPrepareNewMembers))
            || self.quorum_of(instance, &|peer| peer.promised_after.is_some_and(|after| after < instance))
    }

    /// Whether a quorum of the instance's members satisfies `test`.
    pub(super) fn quorum_of(&self, instance: LogIndex, test: &dyn Fn(&Peer) -> bool) -> bool {
        let Some(proposer) = &self.proposer else { return false };
        is_quorum(self.members.at(instance), &|node| proposer.has(node, test))
    }

    /// Advances the ballot: becomes leader once phase 1 completes, then proposes values and serves reads.
    pub(super) fn lead(&mut self, out: &mut Effects) {
        let Some(proposer) = &self.proposer else { return };
        if !self.leads() {
            if !self.is_prepared(self.chosen().next()) {
                return;
            }
            out.note(|| Event::BecameLeader(proposer.ballot, proposer.promisers()));
            self.become_leader(out);
        }
        while let Some(instance) = self.open_instance() {
            let free = self.proposer.as_mut().filter(|proposer| instance > proposer.reported);
            if let Some(change) = free.and_then(|proposer| proposer.queued_change.take()) {
                self.on_reconfigure(&change, out);
                continue;
            }
            let Some((value, origin)) = self.pick_value(instance) else { break };
            self.propose(value, origin, out);
        }
        self.serve_reads(out);
    }

    fn become_leader(&mut self, out: &mut Effects) {
        self.leader = Some(self.id);
        self.arm(TimerKind::Heartbeat, self.settings.heartbeat);
        self.begin_check();
        self.send_heartbeats(out);
    }

    /// Returns the instance that follows both the chosen prefix and this ballot's proposals.
    pub(super) fn next_instance(&self) -> LogIndex {
        let last = self.proposer.as_ref().and_then(|proposer| proposer.slots.last());
        last.map_or(LogIndex::ZERO, |slot| slot.value.index).max(self.chosen()).next()
    }

    /// Returns the next instance if the leader may propose in it. The membership of instances beyond the window is not
    /// yet known.
    pub(super) fn open_instance(&self) -> Option<LogIndex> {
        Some(self.next_instance()).filter(|next| next.0 <= self.applied.0 + self.window() && self.is_prepared(*next))
    }

    /// Selects the value to propose. By P2c, the reported value with the highest ballot takes precedence, because it
    /// may already be chosen.
    fn pick_value(&mut self, instance: LogIndex) -> Option<(Arc<Entry>, ValueOrigin)> {
        let proposer = self.proposer.as_mut()?;
        let highest_wins = self.rules.on(Rule::PaxosHighestBallotWins);
        let votes = proposer.peers.iter().flat_map(|peer| &peer.votes).filter(|vote| vote.value.index == instance);
        if let Some(vote) = votes.reduce(|a, b| if (b.ballot > a.ballot) == highest_wins { b } else { a }) {
            return Some((Arc::clone(&vote.value), ValueOrigin::Adopted(vote.ballot)));
        }
        if instance <= proposer.reported || instance < self.members.newest_from() {
            return Some((self.own_value(instance, EntryKind::NoOp, Bytes::new()), ValueOrigin::Filler));
        }
        if let Some(leap) = self.leap_if_due(instance) {
            return Some((leap, ValueOrigin::Free));
        }
        let proposer = self.proposer.as_mut()?;
        let bytes = proposer.queue.first()?.payload.len();
        let in_flight = proposer.slots.iter().map(|slot| slot.value.payload.len() as u64).sum();
        if !fits(in_flight, bytes, self.settings.max_bytes_in_flight) {
            return None;
        }
        proposer.queued_bytes -= bytes as u64;
        let proposal = proposer.queue.remove(0);
        Some((self.value(instance, EntryKind::Command, proposal), ValueOrigin::Free))
    }

    fn value(&self, index: LogIndex, kind: EntryKind, proposal: Proposal) -> Arc<Entry> {
        let Proposal { client, number, class, tags, payload } = proposal;
        let (term, log_time) = (self.hard.promised.round, self.now.wall);
        Arc::new(Entry { index, term, kind, log_time, client, number, class, tags, payload })
    }

    /// Builds an internal value, such as a no-op or tick, that has no client.
    pub(super) fn own_value(&self, instance: LogIndex, kind: EntryKind, payload: Bytes) -> Arc<Entry> {
        self.value(instance, kind, Proposal::new(ClientId(0), RequestNumber(0), payload))
    }

    /// Phase 2a. Votes for the same value in earlier ballots do not count, because an intermediate ballot's value could
    /// still be chosen.
    pub(super) fn propose(&mut self, value: Arc<Entry>, origin: ValueOrigin, out: &mut Effects) {
        let Some(proposer) = &mut self.proposer else { return out.fatal(LEADER_HAS_BALLOT) };
        let ballot = proposer.ballot;
        let mut accepted_by = Vec::new();
        if !self.rules.on(Rule::PaxosCountOneBallot) {
            let holders = proposer.peers.iter().filter(|peer| peer.votes.iter().any(|vote| vote.value == value));
            holders.for_each(|peer| accepted_by.push(peer.node));
        }
        proposer.slots.push(Slot { value: Arc::clone(&value), accepted_by, chosen: false, overdue: false });
        out.note(|| Event::Proposed(ballot, value.index, origin));
        self.send_accepts(&value, &[], out);
    }

    pub(super) fn send_accepts(&mut self, value: &Arc<Entry>, except: &[NodeId], out: &mut Effects) {
        for to in self.members.at(value.index).voters.clone() {
            if !except.contains(&to) {
                self.send(to, self.hard.promised, Body::Accept(Arc::clone(value)), None, out);
            }
        }
    }

    /// Queues a client's command. Commands are also queued during phase 1.
    pub(super) fn on_propose(&mut self, proposal: Proposal, out: &mut Effects) {
        let (bytes, limit) = (proposal.payload.len() as u64, self.settings.max_entry_bytes);
        let rejection = match &mut self.proposer {
            None => Outcome::NotLeader { leader: self.leader },
            Some(_) if bytes > u64::from(limit) => Outcome::TooLarge { bytes, limit },
            Some(proposer) if proposer.queue.len() >= self.settings.max_queued as usize => Outcome::Overloaded,
            Some(proposer) if !fits(proposer.queued_bytes, proposal.payload.len(), self.settings.max_queued_bytes) => {
                Outcome::Overloaded
            }
            Some(proposer) => {
                proposer.queued_bytes += bytes;
                return proposer.queue.push(proposal);
            }
        };
        out.respond(proposal.client, proposal.number, rejection);
    }

    pub(super) fn proposer_of(&mut self, ballot: Ballot) -> Option<&mut Proposer> {
        self.proposer.as_deref_mut().filter(|proposer| proposer.ballot == ballot)
    }

    /// Steps down if `ballot` is higher. Retrying immediately could livelock two duelling proposers (§2.4).
    pub(super) fn yield_to(&mut self, ballot: Ballot, out: &mut Effects) {
        if self.proposer.as_ref().is_some_and(|proposer| proposer.ballot < ballot) {
            self.become_follower(StepDownReason::Preempted(ballot), out);
            if !self.rules.on(Rule::PaxosRandomBackOff) {
                self.become_candidate(out);
            }
        }
    }

    pub(super) fn become_follower(&mut self, reason: StepDownReason, out: &mut Effects) {
        self.reject_waiting(out);
        if let Some(proposer) = self.proposer.take() {
            out.note(|| Event::SteppedDown(proposer.ballot, reason));
            self.leader = None;
            self.back_off();
        }
    }

    /// Responds to all pending requests when a ballot ends. A value that was already proposed may still be chosen by a
    /// later ballot.
    fn reject_waiting(&self, out: &mut Effects) {
        let Some(proposer) = &self.proposer else { return };
        if proposer.queued_change.is_some() {
            reject_change(ChangeRejection::NotLeader { leader: None }, out);
        }
        for slot in proposer.slots.iter().filter(|slot| slot.value.kind == EntryKind::Command) {
            out.respond(slot.value.client, slot.value.number, Outcome::Unknown);
        }
        let commands = proposer.queue.iter().map(|proposal| (proposal.client, proposal.number));
        let reads = proposer.reads.iter().map(|read| (read.request.client, read.request.number));
        for (client, number) in commands.chain(reads) {
            out.respond(client, number, Outcome::NotLeader { leader: None });
        }
        if let Some(index) = proposer.change {
            out.note(|| Event::Change(ChangeStage::Abandoned));
            out.respond_to_operator(OperatorResponse::ChangeOver { index, fate: ChangeOutcome::Unknown });
        }
    }
}
