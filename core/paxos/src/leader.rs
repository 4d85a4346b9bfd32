//! Leader duties: heartbeats, reads and stepping down.
//!
//! Heartbeats keep the other voters from starting ballots (§2.4). Their replies confirm reads, as ReadIndex does in
//! Raft. A leader that cannot serve clients stops its heartbeats, so another voter takes over.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_base::entry::{EntryKind, TICK_INTERVAL};
use quorumscope_base::protocol::{BACKLOG_BYTES, Outcome, ReadConsistency, ReadRequest, TimerKind};
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{LogIndex, MonoTime, NodeId};

use super::buffers::queue_space;
use super::proposer::{Peer, Slot};
use super::{Ballot, Body, Effects, Event, LEADER_HAS_BALLOT, Paxos, StepDownReason, ValueOrigin};

/// A pending read at the leader.
#[derive(Clone, Debug)]
pub(super) struct PendingRead {
    pub request: ReadRequest,
    /// The number of the first heartbeat sent after the read arrived.
    confirming_heartbeat: u64,
    /// The read index: the end of the chosen prefix when a quorum had acknowledged `confirming_heartbeat`.
    index: Option<LogIndex>,
}

/// The progress that a leader must make within one election timeout to remain leader.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ProgressCheck {
    deadline: MonoTime,
    /// A quorum must acknowledge a heartbeat later than this one.
    start_heartbeat: u64,
    /// The leader's log must be durable up to this instance, if a quorum's logs are.
    pub chosen: LogIndex,
    /// Whether a proposal was waiting to be chosen or executed when the period began.
    has_proposals: bool,
    /// Whether nothing was chosen in the previous period, although a proposal was waiting.
    is_stalled: bool,
    /// The `start_heartbeat` of the previous period.
    previous_start_heartbeat: u64,
}

impl<R: Rules> Paxos<R> {
    pub(super) fn on_heartbeat_timer(&mut self, out: &mut Effects) {
        if let Some(reason) = self.reason_to_step_down() {
            return self.become_follower(reason, out);
        }
        self.set_timer(TimerKind::Heartbeat, self.settings.heartbeat);
        self.resend_prepares(out);
        self.resend_accepts(out);
        self.send_heartbeats(out);
        self.tick_if_due(out);
    }

    fn reason_to_step_down(&mut self) -> Option<StepDownReason> {
        let check = self.proposer.as_ref()?.progress_check;
        let next_instance = self.last_chosen().next();

        // A removed leader steps down only once a quorum of the new members can proceed without the old ones.
        let last_old_instance = self.members.newest_first_instance().previous();
        let can_new_members_proceed = self.has_quorum(next_instance, &|peer| peer.durable >= last_old_instance);
        if can_new_members_proceed && !self.membership().is_voter(self.id) {
            return Some(StepDownReason::Removed);
        }

        if self.now.mono < check.deadline {
            return None;
        }
        self.begin_progress_check();

        if !self.has_quorum(next_instance, &|peer| peer.acknowledged_heartbeat > check.start_heartbeat) {
            return Some(StepDownReason::NoQuorum);
        }

        let is_durable_on_quorum = self.has_quorum(next_instance, &|peer| peer.durable >= check.chosen);
        if is_durable_on_quorum && self.persist.durable() < check.chosen {
            return Some(StepDownReason::DiskHangs);
        }
        None
    }

    /// Whether a stalled leader withholds `body` from a voter that did not respond in the previous period.
    ///
    /// The quorum that responds may include a hung disk, such as the leader's own. A silent voter that can still hear
    /// the leader then times out and takes over. Stepping down would be worse: if the silent voters are down, no new
    /// ballot gets a slow acceptor's promise in time.
    pub(super) fn should_withhold(&self, to: NodeId, body: &Body) -> bool {
        let Some(proposer) = &self.proposer else { return false };
        let check = &proposer.progress_check;
        if !check.is_stalled {
            return false;
        }

        let resets_election_timer = matches!(body, Body::Prepare | Body::Accept(_) | Body::Heartbeat(_));
        let has_responded =
            proposer.peer_satisfies(to, &|peer| peer.acknowledged_heartbeat > check.previous_start_heartbeat);
        resets_election_timer && self.membership().is_voter(to) && !has_responded
    }

    pub(super) fn begin_progress_check(&mut self) {
        let chosen = self.last_chosen();
        let Some(proposer) = &mut self.proposer else { return };
        let previous = proposer.progress_check;
        let has_proposals = !proposer.slots.is_empty();
        proposer.progress_check = ProgressCheck {
            deadline: self.now.mono + self.settings.max_election_timeout(),
            start_heartbeat: proposer.last_heartbeat,
            chosen,
            has_proposals,
            is_stalled: previous.has_proposals && has_proposals && previous.chosen == chosen,
            previous_start_heartbeat: previous.start_heartbeat,
        };
    }

    /// Extends phase 1 to the members of the next instance, if the promises do not cover them.
    fn resend_prepares(&mut self, out: &mut Effects) {
        let next_instance = self.next_instance();
        if !self.is_prepared(next_instance) {
            for to in self.members.membership_at(next_instance).voters.clone() {
                self.send(to, self.hard.promised, Body::Prepare, None, out);
            }
        }
    }

    /// Retransmits unacknowledged Accepts. The value must stay the same, because it may have been chosen even though no
    /// response arrived.
    fn resend_accepts(&mut self, out: &mut Effects) {
        let Some(proposer) = &mut self.proposer else { return out.fatal(LEADER_HAS_BALLOT) };
        let mut slots = std::mem::take(&mut proposer.slots);
        let mut peers = std::mem::take(&mut proposer.peers);
        let last_heartbeat = proposer.last_heartbeat;
        let pending_values = slots.iter().filter(|slot| !slot.is_chosen).map(|slot| slot.value.payload.len() as u64);
        let is_small = pending_values.sum::<u64>() <= BACKLOG_BYTES;
        let mut retransmissions = Vec::new();
        for slot in slots.iter_mut().filter(|slot| !slot.is_chosen) {
            if !slot.is_overdue {
                slot.is_overdue = true;
                continue;
            }
            if !self.rules.on(Rule::PaxosOneValueABallot) {
                slot.value = self.internal_value(slot.value.index, EntryKind::NoOp, Bytes::new());
                slot.accepted_by.clear();
            }
            for to in &self.members.membership_at(slot.value.index).voters {
                let peer = peers.iter().find(|peer| peer.node == *to);
                // A few bytes cost little even if they were not lost, unless the link has a backlog.
                let is_cheap =
                    is_small && peer.is_none_or(|peer| peer.ordered_heartbeat == peer.acknowledged_heartbeat);
                let is_needed = peer.is_some_and(|peer| self.has_lost_accept(peer, slot));
                if (is_cheap || is_needed) && !slot.accepted_by.contains(to) {
                    retransmissions.push((*to, Arc::clone(&slot.value)));
                }
            }
        }

        for peer in &mut peers {
            peer.settled_heartbeat = peer.ordered_heartbeat;
            if retransmissions.iter().any(|(to, _)| *to == peer.node) {
                peer.retransmitted_after = last_heartbeat;
            }
        }
        if let Some(proposer) = &mut self.proposer {
            proposer.slots = slots;
            proposer.peers = peers;
        }
        for (to, value) in retransmissions {
            self.send(to, self.hard.promised, Body::Accept(value), None, out);
        }
    }

    /// Whether the last Accept for `slot` has left the link to `peer`, and the peer could accept another. Sending a
    /// value that is still queued would lengthen the queue, until the link carried only duplicates.
    fn has_lost_accept(&self, peer: &Peer, slot: &Slot) -> bool {
        let is_far_behind = slot.value.index.0 > peer.durable.0.saturating_add(2 * self.window());
        !is_far_behind && peer.settled_heartbeat > slot.proposed_after.max(peer.retransmitted_after)
    }

    pub(super) fn send_heartbeats(&mut self, out: &mut Effects) {
        let Some(proposer) = &mut self.proposer else { return out.fatal(LEADER_HAS_BALLOT) };
        proposer.last_heartbeat += 1;
        let ballot = proposer.ballot;
        let heartbeat_number = proposer.last_heartbeat;
        for to in self.members.nodes_from(self.last_chosen().next()) {
            self.send(to, ballot, Body::Heartbeat(heartbeat_number), None, out);
        }
    }

    pub(super) fn on_heartbeat_reply(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        heartbeat_number: u64,
        durable: LogIndex,
    ) {
        if let Some(proposer) = self.proposer_for_ballot(ballot)
            && let Some(peer) = proposer.peer_or_insert(from)
        {
            peer.acknowledged_heartbeat = peer.acknowledged_heartbeat.max(heartbeat_number);
            peer.ordered_heartbeat = peer.ordered_heartbeat.max(heartbeat_number);
            peer.durable = peer.durable.max(durable);
        }
    }

    pub(super) fn on_keep_alive_reply(&mut self, from: NodeId, ballot: Ballot, heartbeat_number: u64) {
        if let Some(proposer) = self.proposer_for_ballot(ballot)
            && let Some(peer) = proposer.peer_or_insert(from)
        {
            peer.acknowledged_heartbeat = peer.acknowledged_heartbeat.max(heartbeat_number);
        }
    }

    /// An idle leader proposes a tick when something expires, or when log time is a whole interval behind its clock.
    fn tick_if_due(&mut self, out: &mut Effects) {
        let Some(log_time) = self.log_time() else { return };
        let Some(instance) = self.open_instance() else { return };
        let is_idle = instance == self.last_chosen().next();
        let is_expiry_due = self.expiry.is_some_and(|expiry| log_time < expiry && expiry <= self.now.wall);
        let is_log_time_behind = self.now.wall - log_time >= TICK_INTERVAL;
        if is_idle && (is_expiry_due || is_log_time_behind) {
            let tick = self.internal_value(instance, EntryKind::Tick, Bytes::new());
            self.propose(tick, ValueOrigin::Free, out);
        }
    }

    /// Handles a client read. Any node serves stale reads; other reads wait for the leader's next heartbeat round.
    pub(super) fn on_read(&mut self, request: ReadRequest, out: &mut Effects) {
        if request.consistency == ReadConsistency::Stale {
            return out.read(request, self.applied, ReadConsistency::Stale);
        }
        let Some(proposer) = &mut self.proposer else {
            return out.respond(request.client, request.number, Outcome::NotLeader { leader: self.leader });
        };

        let space = queue_space(&self.settings, proposer.reads.len(), proposer.read_bytes, request.query.len());
        if !proposer.rejected_reads.admit(self.now.mono, request.client, request.number, space) {
            return out.respond(request.client, request.number, Outcome::Overloaded);
        }

        proposer.read_bytes += request.query.len() as u64;
        proposer.reads.push(PendingRead { request, confirming_heartbeat: proposer.last_heartbeat + 1, index: None });
    }

    /// Serves the reads that are confirmed and applied.
    ///
    /// A read is linearizable if no node had executed the next instance when the read arrived. No lower ballot chose a
    /// value there, because the promises report none. No higher ballot did, because a quorum acknowledged a later
    /// heartbeat.
    pub(super) fn serve_reads(&mut self, out: &mut Effects) {
        let chosen = self.last_chosen();
        let Some(proposer) = &mut self.proposer else { return };
        if proposer.reads.is_empty() {
            return;
        }

        let reads = std::mem::take(&mut proposer.reads);
        let last_heartbeat = proposer.last_heartbeat;
        let has_recovered = proposer.highest_reported <= chosen || !self.rules.on(Rule::PaxosReadAfterRecovery);
        let is_up_to_date = has_recovered && self.is_prepared(chosen.next());
        let is_acknowledged =
            |heartbeat_number| self.has_quorum(chosen.next(), &|peer| peer.acknowledged_heartbeat >= heartbeat_number);

        let mut pending_reads = Vec::new();
        for mut read in reads {
            if read.index.is_none() && is_up_to_date && is_acknowledged(read.confirming_heartbeat) {
                read.index = Some(chosen);
                out.note(|| Event::ReadConfirmed(chosen));
            }
            match read.index {
                Some(index) if index <= self.applied => out.read(read.request, index, ReadConsistency::Index),
                Some(_) | None => pending_reads.push(read),
            }
        }

        // Reads that arrive while a heartbeat is in flight share the next one.
        let needs_heartbeat = pending_reads.last().is_some_and(|read| read.confirming_heartbeat > last_heartbeat);
        if needs_heartbeat && is_acknowledged(last_heartbeat) {
            self.send_heartbeats(out);
        }
        if let Some(proposer) = &mut self.proposer {
            proposer.read_bytes = pending_reads.iter().map(|read| read.request.query.len() as u64).sum();
            proposer.reads = pending_reads;
        }
    }
}
