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
    due: MonoTime,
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
        self.arm(TimerKind::Heartbeat, self.settings.heartbeat);
        self.resend_prepares(out);
        self.resend_accepts(out);
        self.send_heartbeats(out);
        self.tick_if_due(out);
    }

    fn reason_to_step_down(&mut self) -> Option<StepDownReason> {
        let (check, next) = (self.proposer.as_ref()?.check, self.chosen().next());
        // A removed leader steps down only once a quorum of the new members can proceed without the old ones.
        let handed_over = self.quorum_of(next, &|peer| peer.durable >= self.members.newest_from().previous());
        if handed_over && !self.membership().is_voter(self.id) {
            return Some(StepDownReason::Removed);
        }
        if self.now.mono < check.due {
            return None;
        }
        self.begin_check();
        if !self.quorum_of(next, &|peer| peer.beat > check.beat) {
            return Some(StepDownReason::NoQuorum);
        }
        let others_have_it = self.quorum_of(next, &|peer| peer.durable >= check.chosen);
        (others_have_it && self.persist.durable() < check.chosen).then_some(StepDownReason::DiskHangs)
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
            && !proposer.has(to, &|peer| peer.beat > proposer.check.previous_beat)
    }

    pub(super) fn begin_check(&mut self) {
        let chosen = self.chosen();
        let Some(proposer) = &mut self.proposer else { return };
        let previous = proposer.check;
        let has_proposals = !proposer.slots.is_empty();
        proposer.check = ProgressCheck {
            due: self.now.mono + self.settings.election_timeout.1,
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
        for slot in slots.iter_mut().filter(|slot| !slot.chosen) {
            if !std::mem::replace(&mut slot.overdue, true) {
                continue;
            }
            if !self.rules.on(Rule::PaxosOneValueABallot) {
                slot.value = self.own_value(slot.value.index, EntryKind::NoOp, Bytes::new());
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
        let (ballot, beat) = (proposer.ballot, proposer.beat);
        for to in self.members.nodes_from(self.chosen().next()) {
            self.send(to, ballot, Body::Heartbeat(beat), None, out);
        }
    }

    pub(super) fn on_heartbeat_reply(&mut self, from: NodeId, ballot: Ballot, beat: u64, durable: LogIndex) {
        if let Some(peer) = self.proposer_of(ballot).and_then(|proposer| proposer.peer(from)) {
            (peer.beat, peer.durable) = (peer.beat.max(beat), peer.durable.max(durable));
        }
    }

    /// An idle leader proposes a tick when something expires, or when log time is a whole interval behind its clock.
    fn tick_if_due(&mut self, out: &mut Effects) {
        let (Some(last), Some(instance)) = (self.log_time(), self.open_instance()) else { return };
        let expired = self.expiry.is_some_and(|at| last < at && at <= self.now.wall);
        if instance == self.chosen().next() && (expired || self.now.wall - last >= TICK_INTERVAL) {
            self.propose(self.own_value(instance, EntryKind::Tick, Bytes::new()), ValueOrigin::Free, out);
        }
    }

    /// Handles a client read. Any node serves stale reads; other reads wait for the leader's next heartbeat round.
    pub(super) fn on_read(&mut self, request: ReadRequest, out: &mut Effects) {
        if request.consistency == ReadConsistency::Stale {
            return out.read(request, self.applied, ReadConsistency::Stale);
        }
        let rejection = match &mut self.proposer {
            None => Outcome::NotLeader { leader: self.leader },
            Some(proposer) if proposer.reads.len() >= self.settings.max_queued as usize => Outcome::Overloaded,
            Some(proposer) if !fits(proposer.read_bytes, request.query.len(), self.settings.max_queued_bytes) => {
                Outcome::Overloaded
            }
            Some(proposer) => {
                proposer.read_bytes += request.query.len() as u64;
                return proposer.reads.push(PendingRead { request, beat: proposer.beat + 1, index: None });
            }
        };
        out.respond(request.client, request.number, rejection);
    }

    /// Serves the reads that are confirmed and applied.
    ///
    /// A read is linearizable if no node had executed the next instance when the read arrived. No lower ballot chose a
    /// value there, because the promises report none. No higher ballot did, because a quorum acknowledged a later
    /// heartbeat.
    pub(super) fn serve_reads(&mut self, out: &mut Effects) {
        let chosen = self.chosen();
        let Some(proposer) = self.proposer.as_mut().filter(|proposer| !proposer.reads.is_empty()) else { return };
        let (reads, last_beat) = (std::mem::take(&mut proposer.reads), proposer.beat);
        let recovered = proposer.reported <= chosen || !self.rules.on(Rule::PaxosReadAfterRecovery);
        let current = recovered && self.is_prepared(chosen.next());
        let answered = |beat| self.quorum_of(chosen.next(), &|peer| peer.beat >= beat);
        let mut waiting = Vec::new();
        for mut read in reads {
            if read.index.is_none() && current && answered(read.beat) {
                read.index = Some(chosen);
                out.note(|| Event::ReadConfirmed(chosen));
            }
            match read.index.filter(|index| *index <= self.applied) {
                Some(index) => out.read(read.request, index, ReadConsistency::Index),
                None => waiting.push(read),
            }
        }
        // Reads that arrive while a heartbeat is in flight share the next one.
        if waiting.last().is_some_and(|read| read.beat > last_beat) && answered(last_beat) {
            self.send_heartbeats(out);
        }
        if let Some(proposer) = &mut self.proposer {
            proposer.read_bytes = waiting.iter().map(|read| read.request.query.len() as u64).sum();
            proposer.reads = waiting;
        }
    }
}
