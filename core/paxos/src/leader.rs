//! Leader duties: heartbeats, reads and stepping down.
//!
//! Heartbeats keep the other voters from starting ballots (§2.4). Their replies confirm reads, as ReadIndex does in
//! Raft. A leader that cannot serve clients stops its heartbeats, so another voter takes over.

use bytes::Bytes;
use quorumscope_base::entry::{EntryKind, TICK_INTERVAL};
use quorumscope_base::protocol::{Outcome, ReadConsistency, ReadRequest, TimerKind};
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{LogIndex, MonoTime, NodeId};

use super::buffers::fits;
use super::{Ballot, Body, Effects, Event, LEADER_HAS_BALLOT, Paxos, StepDownReason, ValueOrigin};

/// A pending read at the leader.
#[derive(Clone, Debug)]
pub(super) struct PendingRead {
    pub request: ReadRequest,
    /// The number of the first heartbeat sent after the read arrived.
    beat: u64,
    /// The read index: the end of the chosen prefix when a quorum had acknowledged `beat`.
    index: Option<LogIndex>,
}

/// The progress that a leader must make within one election timeout to remain leader.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ProgressCheck {
    deadline: MonoTime,
    /// A quorum must acknowledge a heartbeat later than this one.
    beat: u64,
    /// The leader's log must be durable up to this instance, if a quorum's logs are.
    pub chosen: LogIndex,
    /// Whether a proposal was waiting to be chosen or executed when the period began.
    has_proposals: bool,
    /// Whether nothing was chosen in the previous period, although a proposal was waiting.
    is_stalled: bool,
    /// `beat` of the previous period.
    previous_beat: u64,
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
        let check = self.proposer.as_ref()?.check;
        let next = self.chosen().next();

        // A removed leader steps down only once a quorum of the new members can proceed without the old ones.
        let is_handed_over = self.has_quorum(next, &|peer| peer.durable >= self.members.newest_start().previous());
        if is_handed_over && !self.membership().is_voter(self.id) {
            return Some(StepDownReason::Removed);
        }

        if self.now.mono < check.deadline {
            return None;
        }
        self.begin_progress_check();
        if !self.has_quorum(next, &|peer| peer.beat > check.beat) {
            return Some(StepDownReason::NoQuorum);
        }
        let is_durable_on_quorum = self.has_quorum(next, &|peer| peer.durable >= check.chosen);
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
    pub(super) fn withholds(&self, to: NodeId, body: &Body) -> bool {
        let Some(proposer) = &self.proposer else { return false };
        proposer.check.is_stalled
            && matches!(body, Body::Prepare | Body::Accept(_) | Body::Heartbeat(_))
            && self.membership().is_voter(to)
            && !proposer.peer_satisfies(to, &|peer| peer.beat > proposer.check.previous_beat)
    }

    pub(super) fn begin_progress_check(&mut self) {
        let chosen = self.chosen();
        let Some(proposer) = &mut self.proposer else { return };
        let previous = proposer.check;
        let has_proposals = !proposer.slots.is_empty();
        proposer.check = ProgressCheck {
            deadline: self.now.mono + self.settings.max_election_timeout(),
            beat: proposer.beat,
            chosen,
            has_proposals,
            is_stalled: previous.has_proposals && has_proposals && previous.chosen == chosen,
            previous_beat: previous.beat,
        };
    }

    /// Extends phase 1 to the members of the next instance, if the promises do not cover them.
    fn resend_prepares(&mut self, out: &mut Effects) {
        let next = self.next_instance();
        if !self.is_prepared(next) {
            for to in self.members.at(next).voters.clone() {
                self.send(to, self.hard.promised, Body::Prepare, None, out);
            }
        }
    }

    /// Retransmits unacknowledged Accepts. The value must stay the same, because it may have been chosen even though no
    /// response arrived.
    fn resend_accepts(&mut self, out: &mut Effects) {
        let Some(proposer) = &mut self.proposer else { return out.fatal(LEADER_HAS_BALLOT) };
        let mut slots = std::mem::take(&mut proposer.slots);
        for slot in slots.iter_mut().filter(|slot| !slot.is_chosen) {
            if !slot.is_overdue {
                slot.is_overdue = true;
                continue;
            }
            if !self.rules.on(Rule::PaxosOneValueABallot) {
                slot.value = self.internal_value(slot.value.index, EntryKind::NoOp, Bytes::new());
                slot.accepted_by.clear();
            }
            self.send_accepts(&slot.value, &slot.accepted_by, out);
        }
        if let Some(proposer) = &mut self.proposer {
            proposer.slots = slots;
        }
    }

    pub(super) fn send_heartbeats(&mut self, out: &mut Effects) {
        let Some(proposer) = &mut self.proposer else { return out.fatal(LEADER_HAS_BALLOT) };
        proposer.beat += 1;
        let ballot = proposer.ballot;
        let beat = proposer.beat;
        for to in self.members.nodes_from(self.chosen().next()) {
            self.send(to, ballot, Body::Heartbeat(beat), None, out);
        }
    }

    pub(super) fn on_heartbeat_reply(&mut self, from: NodeId, ballot: Ballot, beat: u64, durable: LogIndex) {
        if let Some(proposer) = self.proposer_of(ballot)
            && let Some(peer) = proposer.peer_or_insert(from)
        {
            peer.beat = peer.beat.max(beat);
            peer.durable = peer.durable.max(durable);
        }
    }

    /// An idle leader proposes a tick when something expires, or when log time is a whole interval behind its clock.
    fn tick_if_due(&mut self, out: &mut Effects) {
        let Some(log_time) = self.log_time() else { return };
        let Some(instance) = self.open_instance() else { return };
        let is_idle = instance == self.chosen().next();
        let is_expiry_due = self.expiry.is_some_and(|expiry| log_time < expiry && expiry <= self.now.wall);
        if is_idle && (is_expiry_due || self.now.wall - log_time >= TICK_INTERVAL) {
            self.propose(self.internal_value(instance, EntryKind::Tick, Bytes::new()), ValueOrigin::Free, out);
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
        let has_space = proposer.reads.len() < self.settings.max_queued as usize
            && fits(proposer.read_bytes, request.query.len(), self.settings.max_queued_bytes);
        if !has_space {
            return out.respond(request.client, request.number, Outcome::Overloaded);
        }

        proposer.read_bytes += request.query.len() as u64;
        proposer.reads.push(PendingRead { request, beat: proposer.beat + 1, index: None });
    }

    /// Serves the reads that are confirmed and applied.
    ///
    /// A read is linearizable if no node had executed the next instance when the read arrived. No lower ballot chose a
    /// value there, because the promises report none. No higher ballot did, because a quorum acknowledged a later
    /// heartbeat.
    pub(super) fn serve_reads(&mut self, out: &mut Effects) {
        let chosen = self.chosen();
        let Some(proposer) = &mut self.proposer else { return };
        if proposer.reads.is_empty() {
            return;
        }
        let reads = std::mem::take(&mut proposer.reads);
        let last_beat = proposer.beat;
        let has_recovered = proposer.highest_reported <= chosen || !self.rules.on(Rule::PaxosReadAfterRecovery);
        let is_up_to_date = has_recovered && self.is_prepared(chosen.next());
        let is_acknowledged = |beat| self.has_quorum(chosen.next(), &|peer| peer.beat >= beat);

        let mut pending_reads = Vec::new();
        for mut read in reads {
            if read.index.is_none() && is_up_to_date && is_acknowledged(read.beat) {
                read.index = Some(chosen);
                out.note(|| Event::ReadConfirmed(chosen));
            }
            match read.index {
                Some(index) if index <= self.applied => out.read(read.request, index, ReadConsistency::Index),
                Some(_) | None => pending_reads.push(read),
            }
        }

        // Reads that arrive while a heartbeat is in flight share the next one.
        let needs_heartbeat = pending_reads.last().is_some_and(|read| read.beat > last_beat);
        if needs_heartbeat && is_acknowledged(last_beat) {
            self.send_heartbeats(out);
        }
        if let Some(proposer) = &mut self.proposer {
            proposer.read_bytes = pending_reads.iter().map(|read| read.request.query.len() as u64).sum();
            proposer.reads = pending_reads;
        }
    }
}
