//! Decides when a pending request is sent again, and when it times out.
//!
//! Only a one-off write or a request in the internal session may be sent twice, because the session layer deduplicates
//! them. The gateway tracks whether any attempt may have reached a log, so that it never reports such a request as
//! rejected.

use litemap::LiteMap;

use crate::entry::Proposal;
use crate::record::Stage;
use crate::types::{MonoTime, NodeId, TimeDelta};

use super::{Gateway, PendingEntry, PendingRequest, RequestName};
use crate::driver::request::RequestId;
use crate::driver::response::ProposeError;

/// How long a follower waits for the leader's response before it assumes that a packet was lost.
const FORWARD_TIMEOUT: TimeDelta = TimeDelta::from_secs(1);

/// It waits this much longer for each byte of the command, which is the byte's time at 1 Mbit/s. On a slow link,
/// copies of a large command would only queue behind it, and the leader would replicate each of them.
const FORWARD_US_PER_BYTE: u64 = 8;

/// A Byzantine replica allows that time for the previous copy of a command that is larger than this.
const LARGE_COMMAND_BYTES: u64 = 32 << 10;

/// The interval between the resubmissions of a Byzantine replica doubles at most this many times.
const MAX_DOUBLINGS: u32 = 3;

/// The timer for a Byzantine replica's resubmissions. Like TCP's (RFC 6298 §5), it runs for the oldest requests only.
#[derive(Clone, Debug, Default)]
pub(super) struct ResubmissionTimer {
    /// The turn of the oldest pending request.
    oldest_turn: Option<u64>,
    /// The latest turn of which a request has committed.
    committed_turn: u64,
    started_at: MonoTime,
    doublings: u32,
    /// The time of the last call of `resubmit`.
    last_poll: MonoTime,
}

impl ResubmissionTimer {
    pub(super) fn on_committed(&mut self, turn: u64) {
        self.committed_turn = self.committed_turn.max(turn);
    }
}

/// The state of a request's latest attempt.
#[derive(Clone, Debug)]
pub(super) enum Attempt {
    /// Submitted to `leader`, or to the local replica if that is `None`.
    InFlight { sent_at: MonoTime, leader: Option<NodeId> },
    /// Failed with this error. The request waits for a new leader or for the next sweep.
    Failed(ProposeError),
}

impl PendingEntry {
    pub(super) fn is_retryable(&self) -> bool {
        matches!(
            self.request,
            PendingRequest::InInternalSession(..) | PendingRequest::OneOff(_) | PendingRequest::OpenInternal
        )
    }

    /// Returns the proposal for another attempt.
    fn retry(&mut self, now: MonoTime) -> Option<Proposal> {
        let proposal = self.proposal.clone()?;
        self.is_in_doubt |= matches!(self.attempt, Attempt::InFlight { .. });
        self.attempt = Attempt::InFlight { sent_at: now, leader: None };
        Some(proposal)
    }
}

impl Gateway {
    /// Records that a proposal was forwarded to `leader`. Returns whether it adds data.
    pub fn on_sent(&mut self, now: MonoTime, proposal: &Proposal, leader: NodeId) -> bool {
        let Some(pending) = self.pending_requests.get_mut(&(proposal.client, proposal.number)) else { return false };
        pending.attempt = Attempt::InFlight { sent_at: now, leader: Some(leader) };
        pending.adds_data
    }

    /// Keeps a request for another attempt if `error` is temporary. Returns whether it did.
    pub(super) fn keep_for_retry(&mut self, name: RequestName, error: &ProposeError) -> bool {
        let is_temporary =
            matches!(error, ProposeError::NotLeader { .. } | ProposeError::LeadershipLost | ProposeError::Overloaded);
        if !self.retries || !is_temporary {
            return false;
        }
        let Some(pending) = self.pending_requests.get_mut(&name) else { return false };
        if !pending.is_retryable() {
            return false;
        }
        pending.is_in_doubt |= !error.is_rejection();
        pending.attempt = Attempt::Failed(error.clone());
        true
    }

    /// Gives up on the attempts that went to a former leader, which may be dead, and retries at once.
    pub fn on_leader_change(&mut self, now: MonoTime, leader: Option<NodeId>) {
        let is_lost = |pending: &PendingEntry| match pending.attempt {
            Attempt::InFlight { leader: recipient, .. } => recipient.is_some() && recipient != leader,
            Attempt::Failed(_) => false,
        };
        let lost_requests: Vec<_> =
            self.pending_requests.iter().filter(|(_, pending)| is_lost(pending)).map(|(name, _)| *name).collect();
        for name in lost_requests {
            self.on_response(name, Err(ProposeError::LeadershipLost));
        }
        if leader.is_some() {
            self.retry_forwarded(now);
        }
    }

    /// Queues another attempt for each request that has failed, or that the leader has not answered in time.
    pub fn retry_forwarded(&mut self, now: MonoTime) {
        let delay = self.window.response_delay();
        for pending in self.pending_requests.values_mut() {
            let bytes = pending.proposal.as_ref().map_or(0, |proposal| proposal.payload.len() as u64);
            let timeout = TimeDelta(FORWARD_TIMEOUT.0 + bytes * FORWARD_US_PER_BYTE);
            let is_due = match pending.attempt {
                Attempt::InFlight { sent_at, leader } => leader.is_some() && sent_at + timeout + delay < now,
                Attempt::Failed(_) => true,
            };
            if is_due
                && pending.is_retryable()
                && let Some(proposal) = pending.retry(now)
            {
                self.proposals.push(proposal);
            }
        }
    }

    /// Returns the proposals that a Byzantine replica should send to all replicas: the failed ones, or all if the
    /// oldest has been the oldest for `interval`. While requests complete in order, the others are only queued, and
    /// copies would add to the load. If a later request has overtaken the oldest, only the overtaken ones are due
    /// at first.
    ///
    /// Each group was first submitted together. Signing it again yields the same bundles, which replicas recognize.
    pub fn resubmit(&mut self, now: MonoTime, interval: TimeDelta) -> Vec<Vec<Proposal>> {
        let submitted =
            self.pending_requests.values().filter(|pending| pending.proposal.is_some() && pending.turn < self.turn);
        let oldest = submitted.map(|pending| (pending.turn, pending.received_at)).min();
        let timer = &mut self.resubmission;
        let previous_poll = std::mem::replace(&mut timer.last_poll, now);
        let Some((oldest_turn, received_at)) = oldest else { return Vec::new() };

        // A request that a later one has overtaken is lost, not queued, so it does not get a new interval.
        let is_overtaken = oldest_turn < timer.committed_turn;
        if timer.oldest_turn.replace(oldest_turn) != Some(oldest_turn) {
            let earliest_start = if is_overtaken { timer.started_at } else { previous_poll };
            timer.started_at = received_at.max(earliest_start);
            timer.doublings = 0;
        }

        let waited = now - (timer.started_at + self.window.response_delay());
        let mut timeout_us = interval.0.saturating_mul(1 << timer.doublings);
        // The first resubmission must not wait, because it is how the other replicas learn of a dead leader.
        if timer.doublings > 0 {
            let proposals = self.pending_requests.values().filter_map(|pending| pending.proposal.as_ref());
            let sizes = proposals.map(|proposal| proposal.payload.len() as u64);
            let large_bytes: u64 = sizes.filter(|bytes| *bytes > LARGE_COMMAND_BYTES).sum();
            timeout_us = timeout_us.saturating_add(large_bytes * FORWARD_US_PER_BYTE);
        }
        let is_stalled = waited.0 > timeout_us;
        if is_stalled {
            timer.started_at = now;
            timer.doublings = (timer.doublings + 1).min(MAX_DOUBLINGS);
        }

        // A state transfer may have skipped the overtaken requests. Peers then run a timer only for the later ones.
        let end = if is_overtaken && timer.doublings <= 1 { timer.committed_turn } else { self.turn };
        let mut groups = LiteMap::<u64, Vec<Proposal>>::new();
        for pending in self.pending_requests.values_mut() {
            let has_failed = matches!(pending.attempt, Attempt::Failed(_));
            let is_due = has_failed || (is_stalled && pending.turn < end);
            if is_due && let Some(proposal) = pending.retry(now) {
                groups.entry(pending.turn).or_default().push(proposal);
            }
        }
        groups.into_iter().map(|(_, group)| group).collect()
    }

    /// The stage of the oldest write whose caller still waits. `stage_of` locates a submitted one.
    pub fn oldest_stage(
        &self,
        is_abandoned: &dyn Fn(RequestId) -> bool,
        stage_of: &dyn Fn(RequestName) -> Stage,
    ) -> Option<Stage> {
        let is_waiting = |caller: RequestId| !caller.is_reserved() && !is_abandoned(caller);
        let writes = self.pending_requests.iter().filter(|(_, pending)| pending.proposal.is_some());
        let awaited_writes = writes.filter(|(name, _)| self.request_of(**name).is_some_and(is_waiting));
        if let Some((name, _)) = awaited_writes.min_by_key(|(_, pending)| pending.received_at) {
            return Some(stage_of(*name));
        }
        if !self.backlog.iter().any(|queued| is_waiting(queued.caller)) {
            return None;
        }
        // The backlog also waits for the entry that opens its session.
        let opening =
            self.pending_requests.iter().find(|(_, pending)| matches!(pending.request, PendingRequest::OpenInternal));
        Some(opening.map_or(Stage::Admission, |(name, _)| stage_of(*name)))
    }

    /// Fails the requests whose deadline has passed. `stage_of` locates a submitted write.
    pub fn expire(&mut self, now: MonoTime, stage_of: &dyn Fn(RequestName) -> Stage) {
        // A command in the backlog has not been submitted, so it is rejected.
        let has_session = self.internal.as_ref().is_some_and(|internal| internal.opened.is_some());
        let rejection = if has_session { ProposeError::Overloaded } else { ProposeError::NotLeader { leader: None } };
        if self.backlog.iter().any(|queued| queued.deadline < now) {
            let (expired, remaining) = self.backlog.drain(..).partition(|queued| queued.deadline < now);
            self.backlog = remaining;
            self.reject_queued(expired, &rejection);
        }

        let expired_names: Vec<_> =
            self.pending_requests.iter().filter(|(_, pending)| pending.deadline < now).map(|(name, _)| *name).collect();
        for name in expired_names {
            let Some(pending) = self.pending_requests.remove(&name) else { continue };
            let error = match &pending.attempt {
                Attempt::Failed(error) if !pending.is_in_doubt => error.clone(),
                Attempt::Failed(_) | Attempt::InFlight { .. } => {
                    ProposeError::TimedOut(pending.proposal.as_ref().map(|_| stage_of(name)))
                }
            };
            self.finish_request(name, *pending, Err(error));
        }
    }

    /// Fails all requests.
    pub fn fail_pending(&mut self, reason: &ProposeError) {
        let queued = std::mem::take(&mut self.backlog);
        self.reject_queued(queued, reason);
        for (name, pending) in std::mem::take(&mut self.pending_requests) {
            self.finish_request(name, *pending, Err(reason.clone()));
        }
    }
}
