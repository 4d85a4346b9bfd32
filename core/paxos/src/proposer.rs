//! The proposer role: running ballots and proposing values.
//!
//! Phases 1a and 2a (§2.2), for many instances at once (§3). A proposer keeps the promises of its ballot. It proposes
//! in an instance once they cover a quorum of that instance's members.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_base::entry::{Entry, EntryKind, Proposal};
use quorumscope_base::internal::Waitlist;
use quorumscope_base::membership::MembershipChange;
use quorumscope_base::protocol::{ChangeOutcome, ChangeRejection, OperatorResponse, Outcome, TimerKind};
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::small_sort;
use quorumscope_base::types::{ClientId, LogIndex, MonoTime, NodeId, RequestNumber};

use super::buffers::{fits_in_buffer, queue_space};
use super::leader::{PendingRead, ProgressCheck};
use super::members::{is_quorum, reject_change};
use super::{Ballot, Body, ChangeStage, Effects, Event, LEADER_HAS_BALLOT, Paxos, StepDownReason, ValueOrigin, Vote};

/// The state of one ballot at its proposer.
#[derive(Clone, Debug, Default)]
pub(super) struct Proposer {
    pub ballot: Ballot,
    pub peers: Vec<Peer>,
    /// The highest instance that a promise reported.
    pub highest_reported: LogIndex,
    /// Proposals that have not been executed yet, in instance order. At most α.
    pub slots: Vec<Slot>,
    /// The proposal that has left `slots` last. Only the status reads it.
    pub last_executed: Option<Slot>,
    /// Commands that wait for an instance.
    pub queue: Vec<Proposal>,
    /// The payload bytes in `queue`.
    pub queued_bytes: u64,
    pub rejected_commands: Waitlist,
    /// A membership change waiting for a free instance.
    pub queued_change: Option<MembershipChange>,
    pub reads: Vec<PendingRead>,
    /// The bytes of the queries in `reads`.
    pub read_bytes: u64,
    pub rejected_reads: Waitlist,
    /// The number of the last heartbeat.
    pub last_heartbeat: u64,
    pub progress_check: ProgressCheck,
    /// The instance of the membership change whose outcome an operator is waiting for.
    pub change_instance: Option<LogIndex>,
    /// The time until which phase 1 waits for a promise that was reported as queued on its link.
    pub promise_deadline: MonoTime,
}

/// The responses of one node, possibly the proposer itself, in this ballot.
#[derive(Clone, Debug, Default)]
pub(super) struct Peer {
    pub node: NodeId,
    /// The node's promise covers all instances after this one. `None` if it has not promised.
    pub promised_after: Option<LogIndex>,
    pub votes: Vec<Vote>,
    /// Whether a message that followed the node's promise on the link has arrived.
    pub has_promise_left_link: bool,
    /// The latest heartbeat that the node acknowledged, possibly by its keep-alive.
    pub acknowledged_heartbeat: u64,
    /// The latest heartbeat that the node received in order. All earlier messages have arrived or are lost.
    pub ordered_heartbeat: u64,
    /// The value of `ordered_heartbeat` one heartbeat interval ago. The node has had that long to store a vote.
    pub settled_heartbeat: u64,
    /// The number of the last heartbeat before the latest retransmission to the node.
    pub retransmitted_after: u64,
    /// The highest index that the node has reported as durable.
    pub durable: LogIndex,
}

/// A proposal for one instance, and the votes for it.
#[derive(Clone, Debug)]
pub(super) struct Slot {
    pub value: Arc<Entry>,
    pub accepted_by: Vec<NodeId>,
    pub is_chosen: bool,
    /// Whether to retransmit the Accept on the next heartbeat.
    pub is_overdue: bool,
    /// The number of the last heartbeat before the first Accept.
    pub proposed_after: u64,
}

impl Proposer {
    /// Returns the responses of `node`, and starts to track them if this is its first.
    pub(super) fn peer_or_insert(&mut self, node: NodeId) -> Option<&mut Peer> {
        if !self.peers.iter().any(|peer| peer.node == node) {
            self.peers.push(Peer { node, ..Peer::default() });
        }
        self.peers.iter_mut().find(|peer| peer.node == node)
    }

    /// Whether `node` has responded in this ballot and satisfies `predicate`.
    pub(super) fn peer_satisfies(&self, node: NodeId, predicate: &dyn Fn(&Peer) -> bool) -> bool {
        self.peers.iter().any(|peer| peer.node == node && predicate(peer))
    }

    pub(super) fn slot(&self, instance: LogIndex) -> Option<&Slot> {
        self.slots.iter().find(|slot| slot.value.index == instance)
    }

    /// The acceptors that have promised this ballot.
    pub(super) fn promisers(&self) -> Vec<NodeId> {
        let promising_peers = self.peers.iter().filter(|peer| peer.promised_after.is_some());
        small_sort::distinct(promising_peers.map(|peer| peer.node))
    }

    /// The instances after `prefix` in which this ballot's proposal is chosen.
    pub(super) fn chosen_after(&self, prefix: LogIndex) -> Vec<LogIndex> {
        let chosen_slots = self.slots.iter().filter(|slot| slot.is_chosen && slot.value.index > prefix);
        chosen_slots.map(|slot| slot.value.index).collect()
    }

    /// The reported vote in `instance` with the highest ballot (P2c), or with the lowest if `highest_wins` is false.
    fn reported_vote(&self, instance: LogIndex, highest_wins: bool) -> Option<&Vote> {
        let mut votes = self.peers.iter().flat_map(|peer| &peer.votes).filter(|vote| vote.value.index == instance);
        let mut best_vote = votes.next()?;
        for vote in votes {
            let is_preferred =
                if highest_wins { vote.ballot > best_vote.ballot } else { vote.ballot <= best_vote.ballot };
            if is_preferred {
                best_vote = vote;
            }
        }
        Some(best_vote)
    }
}

impl<R: Rules> Paxos<R> {
    /// Handles an election timeout: no leader has been heard from, or this node's phase 1 did not reach a quorum.
    pub(super) fn on_election_timer(&mut self, out: &mut Effects) {
        self.leader = None;
        self.reset_election_timer();

        let has_pending_write = self.persist.barrier().is_some();
        if !self.membership().is_voter(self.id) {
            self.become_follower(StepDownReason::Removed, out);
            self.fetch_from_random_voter(out);
        } else if has_pending_write {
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
        self.reject_pending_requests(out);
        self.proposer = Some(Box::new(Proposer { ballot, ..Proposer::default() }));
        self.promise_ballot(ballot);
        out.note(|| Event::BallotStarted(ballot));

        for to in self.membership().voters.clone() {
            let barrier = self.write_barrier(Rule::PaxosPersistBeforePrepare);
            self.send(to, ballot, Body::Prepare, barrier, out);
        }
    }

    /// Records a promise. The acceptor has discarded its votes up to `acceptor_chosen`, so the promise does not count
    /// for those instances.
    pub(super) fn on_promise(&mut self, from: NodeId, ballot: Ballot, acceptor_chosen: LogIndex, votes: Vec<Vote>) {
        let promised_after = if self.rules.on(Rule::PaxosTrimmedIsChosen) { acceptor_chosen } else { LogIndex::ZERO };
        let Some(proposer) = self.proposer_for_ballot(ballot) else { return };
        for vote in &votes {
            proposer.highest_reported = proposer.highest_reported.max(vote.value.index);
        }
        if let Some(peer) = proposer.peer_or_insert(from)
            && peer.promised_after.is_none()
        {
            peer.promised_after = Some(promised_after);
            peer.votes = votes;
        }
    }

    /// Waits for a promise that is still queued on its link. On a slow link, the values in a promise can take longer
    /// than an election timeout, and each new ballot would only queue them again.
    pub(super) fn on_promise_sent(&mut self, from: NodeId, ballot: Ballot, is_queued: bool) {
        let was_waiting = self.awaits_queued_promise();
        let deadline = self.now.mono + self.settings.max_election_timeout();
        let is_leader = self.is_leader();
        let Some(proposer) = self.proposer_for_ballot(ballot) else { return };
        let Some(peer) = proposer.peer_or_insert(from) else { return };
        peer.has_promise_left_link |= !is_queued;
        if is_leader || peer.has_promise_left_link || peer.promised_after.is_some() {
            return;
        }
        proposer.promise_deadline = deadline;
        if !was_waiting {
            self.set_timer(TimerKind::Heartbeat, self.settings.heartbeat);
        }
    }

    pub(super) fn awaits_queued_promise(&self) -> bool {
        self.proposer.as_ref().is_some_and(|proposer| self.now.mono < proposer.promise_deadline)
    }

    /// Keeps the other voters from starting ballots, and asks whether their promises are still queued.
    pub(super) fn extend_phase_1(&mut self, out: &mut Effects) {
        self.set_timer(TimerKind::Heartbeat, self.settings.heartbeat);
        for to in self.membership().voters.clone() {
            if to != self.id {
                self.send(to, self.hard.promised, Body::AwaitingPromise, None, out);
            }
        }
    }

    /// Whether phase 1 is complete for an instance.
    pub(super) fn is_prepared(&self, instance: LogIndex) -> bool {
        if self.is_leader() && !self.rules.on(Rule::PaxosPrepareNewMembers) {
            return true;
        }
        self.has_quorum(instance, &|peer| peer.promised_after.is_some_and(|prefix| prefix < instance))
    }

    /// Whether a quorum of the instance's members satisfies `predicate`.
    pub(super) fn has_quorum(&self, instance: LogIndex, predicate: &dyn Fn(&Peer) -> bool) -> bool {
        let Some(proposer) = &self.proposer else { return false };
        is_quorum(self.members.membership_at(instance), &|node| proposer.peer_satisfies(node, predicate))
    }

    /// Advances the ballot: becomes leader once phase 1 completes, then proposes values and serves reads.
    pub(super) fn advance_ballot(&mut self, out: &mut Effects) {
        let Some(proposer) = &self.proposer else { return };
        if !self.is_leader() {
            if !self.is_prepared(self.last_chosen().next()) {
                return;
            }
            out.note(|| Event::BecameLeader(proposer.ballot, proposer.promisers()));
            self.become_leader(out);
        }

        while let Some(instance) = self.open_instance() {
            // A queued membership change takes the first instance after all reported values.
            if let Some(proposer) = &mut self.proposer
                && instance > proposer.highest_reported
                && let Some(change) = proposer.queued_change.take()
            {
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
        self.set_timer(TimerKind::Heartbeat, self.settings.heartbeat);
        self.begin_progress_check();
        self.send_heartbeats(out);
    }

    /// Returns the instance that follows both the chosen prefix and this ballot's proposals.
    pub(super) fn next_instance(&self) -> LogIndex {
        let last_slot = self.proposer.as_ref().and_then(|proposer| proposer.slots.last());
        let last_proposed = last_slot.map_or(LogIndex::ZERO, |slot| slot.value.index);
        last_proposed.max(self.last_chosen()).next()
    }

    /// Returns the next instance if the leader may propose in it. The membership of instances beyond the window is not
    /// yet known.
    pub(super) fn open_instance(&self) -> Option<LogIndex> {
        let instance = self.next_instance();
        let is_in_window = instance.0 <= self.applied.0 + self.window();
        if is_in_window && self.is_prepared(instance) { Some(instance) } else { None }
    }

    /// Selects the value to propose. By P2c, the reported value with the highest ballot takes precedence, because it
    /// may already be chosen.
    fn pick_value(&mut self, instance: LogIndex) -> Option<(Arc<Entry>, ValueOrigin)> {
        let proposer = self.proposer.as_ref()?;
        if let Some(vote) = proposer.reported_vote(instance, self.rules.on(Rule::PaxosHighestBallotWins)) {
            return Some((Arc::clone(&vote.value), ValueOrigin::Adopted(vote.ballot)));
        }

        // Fill gaps between reported values, and the window after a membership change, with no-ops (§3).
        if instance <= proposer.highest_reported || instance < self.members.newest_first_instance() {
            return Some((self.internal_value(instance, EntryKind::NoOp, Bytes::new()), ValueOrigin::Filler));
        }
        if let Some(leap) = self.leap_if_due(instance) {
            return Some((leap, ValueOrigin::Free));
        }

        // The instance is free for the oldest queued command.
        let proposer = self.proposer.as_mut()?;
        let command_bytes = proposer.queue.first()?.payload.len();
        let bytes_in_flight = proposer.slots.iter().map(|slot| slot.value.payload.len() as u64).sum();
        if !fits_in_buffer(bytes_in_flight, command_bytes, self.settings.max_bytes_in_flight) {
            return None;
        }
        proposer.queued_bytes -= command_bytes as u64;
        let proposal = proposer.queue.remove(0);
        Some((self.new_value(instance, EntryKind::Command, proposal), ValueOrigin::Free))
    }

    fn new_value(&self, index: LogIndex, kind: EntryKind, proposal: Proposal) -> Arc<Entry> {
        let Proposal { client, number, class, tags, payload } = proposal;
        let term = self.hard.promised.round;
        let log_time = self.now.wall;
        Arc::new(Entry { index, term, kind, log_time, client, number, class, tags, payload })
    }

    /// Builds an internal value, such as a no-op or tick, that has no client.
    pub(super) fn internal_value(&self, instance: LogIndex, kind: EntryKind, payload: Bytes) -> Arc<Entry> {
        self.new_value(instance, kind, Proposal::new(ClientId(0), RequestNumber(0), payload))
    }

    /// Phase 2a. Votes for the same value in earlier ballots do not count, because an intermediate ballot's value could
    /// still be chosen.
    pub(super) fn propose(&mut self, value: Arc<Entry>, origin: ValueOrigin, out: &mut Effects) {
        let Some(proposer) = &mut self.proposer else { return out.fatal(LEADER_HAS_BALLOT) };
        let ballot = proposer.ballot;
        let mut accepted_by = Vec::new();
        if !self.rules.on(Rule::PaxosCountOneBallot) {
            for peer in &proposer.peers {
                if peer.votes.iter().any(|vote| vote.value == value) {
                    accepted_by.push(peer.node);
                }
            }
        }

        let proposed_after = proposer.last_heartbeat;
        let slot = Slot { value: Arc::clone(&value), accepted_by, is_chosen: false, is_overdue: false, proposed_after };
        proposer.slots.push(slot);
        out.note(|| Event::Proposed(ballot, value.index, origin));
        for to in self.members.membership_at(value.index).voters.clone() {
            self.send(to, self.hard.promised, Body::Accept(Arc::clone(&value)), None, out);
        }
    }

    /// Queues a client's command. Commands are also queued during phase 1.
    pub(super) fn on_propose(&mut self, proposal: Proposal, out: &mut Effects) {
        let Some(proposer) = &mut self.proposer else {
            return out.respond(proposal.client, proposal.number, Outcome::NotLeader { leader: self.leader });
        };

        let bytes = proposal.payload.len() as u64;
        let limit = self.settings.max_entry_bytes;
        if bytes > u64::from(limit) {
            return out.respond(proposal.client, proposal.number, Outcome::TooLarge { bytes, limit });
        }
        let space = queue_space(&self.settings, proposer.queue.len(), proposer.queued_bytes, proposal.payload.len());
        if !proposer.rejected_commands.admit(self.now.mono, proposal.client, proposal.number, space) {
            return out.respond(proposal.client, proposal.number, Outcome::Overloaded);
        }

        proposer.queued_bytes += bytes;
        proposer.queue.push(proposal);
    }

    /// The proposer state, if this node is still running `ballot`.
    pub(super) fn proposer_for_ballot(&mut self, ballot: Ballot) -> Option<&mut Proposer> {
        self.proposer.as_deref_mut().filter(|proposer| proposer.ballot == ballot)
    }

    /// Steps down if `ballot` is higher. Retrying immediately could livelock two duelling proposers (§2.4).
    pub(super) fn step_down_if_preempted(&mut self, ballot: Ballot, out: &mut Effects) {
        if self.proposer.as_ref().is_some_and(|proposer| proposer.ballot < ballot) {
            self.become_follower(StepDownReason::Preempted(ballot), out);
            if !self.rules.on(Rule::PaxosRandomBackOff) {
                self.become_candidate(out);
            }
        }
    }

    pub(super) fn become_follower(&mut self, reason: StepDownReason, out: &mut Effects) {
        self.reject_pending_requests(out);
        if let Some(proposer) = self.proposer.take() {
            out.note(|| Event::SteppedDown(proposer.ballot, reason));
            self.leader = None;
            self.reset_election_timer();
        }
    }

    /// Responds to all pending requests when a ballot ends. A value that was already proposed may still be chosen by a
    /// later ballot.
    fn reject_pending_requests(&self, out: &mut Effects) {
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

        if let Some(index) = proposer.change_instance {
            out.note(|| Event::Change(ChangeStage::Abandoned));
            out.respond_to_operator(OperatorResponse::ChangeOver { index, fate: ChangeOutcome::Unknown });
        }
    }
}
