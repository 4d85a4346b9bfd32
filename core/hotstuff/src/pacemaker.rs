//! The pacemaker: timeouts and view changes.
//!
//! The pacemaker follows DiemBFT v4. When its timer expires, a replica broadcasts a timeout and stops voting in that
//! view. It does the same after receiving f+1 timeouts. Timeouts from a quorum form a timeout certificate (TC), which
//! starts the next view. A replica retransmits its timeout until the view ends.
//!
//! Each timeout carries its sender's highest QC and last vote. The next leader extends the highest QC that a quorum
//! reports. If a leader fails after collecting a quorum of votes, the next leader rebuilds the lost QC. Without this,
//! one silent leader in a cluster of four can prevent all commits.
//!
//! The timeout doubles with each failed view, and a commit resets it to the timeout that the views needed. A cap bounds
//! the delay that an attacker can cause. The timer runs only while work is pending, and only a quorum can restart it.
//!
//! A leader with a stalled disk is replaced like a crashed one, because it sends a proposal only after persisting it.
//!
//! Memory bound: only the latest timeout from each voter is kept.

use std::sync::Arc;

use litemap::LiteMap;
use quorumscope_base::crypto::Signature;
use quorumscope_base::protocol::{Timer, TimerKind};
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{MonoTime, NodeId, Now, Term, TimeDelta};
use quorumscope_bft::Certificate;
use quorumscope_bft::internal::AdaptiveTimeout;

use super::message::{self, Message, QuorumCertificate, Timeout, TimeoutCertificate, Vote};
use super::persist::PersistExt as _;
use super::votes::VoteSource;
use super::{Effects, Event, HotStuff, IgnoreReason, OwnMessage, Settings, ViewReason};

/// The maximum number of times that a timeout is doubled. Keeps the shift from overflowing.
pub(super) const MAX_DOUBLINGS: u32 = 40;

/// A replica's view timer and the timeouts that it has received.
#[derive(Clone, Debug, Default)]
pub(super) struct Pacemaker {
    /// The view timer. Runs only while work is pending.
    pub(super) timer: Option<Timer>,
    /// The timeout of a view that follows a commit.
    pub(super) timeout: AdaptiveTimeout,
    /// When the timer was first started in this view.
    started_at: Option<MonoTime>,
    /// The shortest duration of the views that a QC has ended since the last commit. The longer ones may have waited
    /// for a faulty leader.
    shortest_view: Option<TimeDelta>,
    /// The longest time since the last commit that a view took because of a large block.
    longest_transfer: TimeDelta,
    /// Whether the timer has expired since the last commit. A view can still end with a QC after that.
    has_expired: bool,
    /// The number of failed views since the last commit.
    pub(super) failed_views: u32,
    /// The number of times that the timeout was retransmitted in this view. Each retransmission doubles the timer.
    retransmissions: u32,
    /// The latest timeout from each voter.
    timeouts: LiteMap<NodeId, Timeout>,
    /// When this replica last responded to each voter's retransmitted timeout.
    responded_at: LiteMap<NodeId, MonoTime>,
    /// This replica's last signed timeout.
    last_timeout: Option<SignedTimeout>,
    /// This replica's last signed vote.
    pub(super) last_vote: Option<Vote>,
    /// The time of the next expiry in the state machine, on the node's monotonic clock.
    expiry: Option<MonoTime>,
}

/// The signature of a timeout, with the views that it covers.
#[derive(Clone, Copy, Debug)]
struct SignedTimeout {
    view: Term,
    high_qc_view: Term,
    signature: Signature,
}

impl Pacemaker {
    pub(super) fn new(settings: &Settings) -> Self {
        Self { timeout: AdaptiveTimeout::new((settings.view_timeout, settings.max_view_timeout)), ..Self::default() }
    }

    pub(super) fn deadline(&self) -> Option<MonoTime> {
        [self.timer.map(|timer| timer.deadline), self.expiry].into_iter().flatten().min()
    }

    /// The view of this replica's last timeout.
    pub(super) fn last_timeout_view(&self) -> Option<Term> {
        self.last_timeout.map(|timeout| timeout.view)
    }

    fn has_timed_out(&self, view: Term) -> bool {
        self.last_timeout_view() == Some(view)
    }

    /// The voters that have timed out in this view.
    fn timed_out_voters(&self, view: Term) -> impl Iterator<Item = NodeId> {
        self.timeouts.iter().filter(move |(_, timeout)| timeout.view == view).map(|(voter, _)| *voter)
    }

    /// The number of stored timeouts.
    #[cfg(test)]
    pub(super) fn stored_timeouts(&self) -> usize {
        self.timeouts.len()
    }
}

impl<R: Rules> HotStuff<R> {
    /// The timeout for the current view, including backoff.
    pub(super) fn view_timeout(&self) -> TimeDelta {
        let doublings = self.pacemaker.failed_views.saturating_add(self.pacemaker.retransmissions).min(MAX_DOUBLINGS);
        if self.on(Rule::HotStuffTimerIsCapped) {
            self.pacemaker.timeout.after_doublings(doublings)
        } else {
            TimeDelta(self.config.settings.view_timeout.0.saturating_mul(1 << doublings))
        }
    }

    /// Starts the view timer if work is pending, and stops it otherwise.
    pub(super) fn update_timer(&mut self, now: Now) {
        self.pacemaker.expiry = self.next_expiry(now);
        self.pacemaker.timeout.allow_for(&self.kernel.pool);
        let needs_timer = self.needs_view_progress(now) && self.quorum.is_voter(self.kernel.id);
        if !needs_timer {
            self.pacemaker.timer = None;
            self.pacemaker.started_at = None;
        } else if self.pacemaker.timer.is_none() {
            self.pacemaker.started_at.get_or_insert(now.mono);
            let deadline = now.mono + self.view_timeout();
            self.pacemaker.timer = Some(Timer { kind: TimerKind::Pacemaker, armed: now.mono, deadline });
        }
    }

    /// Resets the backoff after a commit.
    pub(super) fn reset_backoff(&mut self) {
        if !self.on(Rule::HotStuffTimerIsCapped) {
            return;
        }
        let keeps_timeout = self.on(Rule::HotStuffKeepTimeout);
        let pacemaker = &mut self.pacemaker;
        let failed_views = std::mem::take(&mut pacemaker.failed_views);
        let has_expired = std::mem::take(&mut pacemaker.has_expired);
        let transfer_time = std::mem::take(&mut pacemaker.longest_transfer);
        let shortest_view = pacemaker.shortest_view.take();
        if keeps_timeout && let Some(shortest_view) = shortest_view {
            // The timeout adds a margin to this time. A measured transfer is an upper bound, so half of it is enough.
            let needed_time = shortest_view.max(TimeDelta(transfer_time.0 / 2));
            // An expired timer counts as a failure even if a QC ended the view afterwards.
            let failed_views = if has_expired { failed_views.max(1) } else { failed_views };
            pacemaker.timeout.record(failed_views, needed_time);
        }
    }

    /// Gives up the current view at once if work is pending and its leader is silent or slow. See `leaders`.
    pub(super) fn skip_view_if_due(&mut self, now: Now, out: &mut Effects) {
        let view = self.view;
        let can_still_vote = self.pacemaker.timer.is_some() && self.voting.voted < view;
        if can_still_vote && self.should_skip_view(view) {
            self.broadcast_timeout(now, out);
        }
    }

    pub(super) fn on_deadline(&mut self, now: Now, out: &mut Effects) {
        self.retry_fetch(now, out);
        self.request_initial_state(out);
        self.resend_checkpoint_vote(now, out);
        if self.pacemaker.timer.is_some_and(|timer| now.mono >= timer.deadline) {
            self.pacemaker.timer = None;
            if self.needs_view_progress(now) {
                self.pacemaker.has_expired = true;
                self.leader_health.has_expired = true;
                self.broadcast_timeout(now, out);
            }
        }
    }

    /// Broadcasts or retransmits a timeout for the current view. The message is sent only after the promise not to vote
    /// in this view is durable.
    fn broadcast_timeout(&mut self, now: Now, out: &mut Effects) {
        let view = self.view;
        if view >= Term::MAX {
            return;
        }

        let is_retransmission = self.pacemaker.has_timed_out(view);
        if is_retransmission {
            self.pacemaker.retransmissions = self.pacemaker.retransmissions.saturating_add(1);
        } else {
            let waited = self.view_timeout();
            let others = self.quorum.count_distinct_voters(self.pacemaker.timed_out_voters(view));
            out.note(|| match self.leader_of(view) {
                Some(leader) if self.should_skip_view(view) => Event::LeaderSkipped { view, leader }.into(),
                Some(_) | None => Event::TimedOut { view, waited, others }.into(),
            });
        }

        // Stop voting in this view.
        if self.voting.voted < view {
            self.voting.voted = view;
            self.kernel.persist.mark_changed();
        }
        let Some(timeout) = self.signed_timeout() else { return };
        let after = self.kernel.persist.barrier();
        self.broadcast(&Message::Timeout(Box::new(timeout.clone())), after, out);

        if !self.on(Rule::HotStuffTimeoutCertificates) {
            self.pacemaker.failed_views = self.pacemaker.failed_views.saturating_add(1);
            self.enter_view(now, view.next(), ViewReason::Alone, out);
        } else if let Some(write_id) = after {
            self.own_messages.push_back((write_id, OwnMessage::Timeout(Box::new(timeout))));
        } else {
            self.count_timeout(now, self.kernel.id, timeout, out);
        }
    }

    /// Builds this replica's timeout for the current view. Reuses the signature until the highest QC changes.
    fn signed_timeout(&mut self) -> Option<Timeout> {
        let view = self.view;
        let high_qc = Arc::clone(&self.newest_qc);
        let signature = match self.pacemaker.last_timeout {
            Some(last) if last.view == view && last.high_qc_view == high_qc.view => last.signature,
            Some(_) | None => {
                let statement = message::timeout_statement(&self.config.domain(), view, high_qc.view);
                self.kernel.signer.as_ref()?.sign(&statement)
            }
        };
        self.pacemaker.last_timeout = Some(SignedTimeout { view, high_qc_view: high_qc.view, signature });

        // The vote is only useful while its view has no QC.
        let last_vote = if self.on(Rule::HotStuffVotesInTimeouts) { self.signed_vote() } else { None };
        let vote = last_vote.filter(|vote| vote.view > high_qc.view);

        // A QC of the previous view proves the current view, so no TC is needed.
        let entered_by = if high_qc.view.next() == view { None } else { self.last_tc.clone() };
        Some(Timeout { view, high: high_qc, entered_by, vote, signature })
    }

    /// Handles a peer's timeout, after the certificates and the vote that it carries.
    pub(super) fn on_timeout(&mut self, now: Now, from: NodeId, timeout: Timeout, out: &mut Effects) {
        self.learn_certificate(now, &timeout.high, Some(from), out);
        if let Some(tc) = &timeout.entered_by {
            self.learn_timeout_certificate(now, tc, out);
        }
        if self.on(Rule::HotStuffVotesInTimeouts)
            && let Some(vote) = timeout.vote
        {
            self.count_vote(now, from, vote, VoteSource::Timeout, out);
        }

        let is_retransmission = self.pacemaker.timeouts.get(&from).is_some_and(|known| known.view >= timeout.view);
        if timeout.view < self.view {
            // A timeout that was in flight when its view ended needs no response: the certificate is in flight too.
            if is_retransmission || timeout.view.next() < self.view {
                self.send_certificates(from, &timeout.high, out);
            }
            if !is_retransmission {
                self.pacemaker.timeouts.insert(from, timeout);
            }
            return Self::ignore(from, IgnoreReason::Outdated, out);
        }

        if is_retransmission && self.pacemaker.has_timed_out(self.view) && self.admit_response(now, from) {
            // The sender may have missed this replica's timeout.
            let after = self.kernel.persist.barrier();
            if let Some(own_timeout) = self.signed_timeout() {
                out.send(from, Message::Timeout(Box::new(own_timeout)), after);
            }
        }
        self.count_timeout(now, from, timeout, out);
    }

    /// Rate-limits responses to retransmitted timeouts. The receiver treats such a response as a retransmission and
    /// responds in turn, so a Byzantine node or duplicated messages could otherwise cause a message storm.
    pub(super) fn admit_response(&mut self, now: Now, voter: NodeId) -> bool {
        let min_interval = self.config.settings.view_timeout;
        let is_too_soon = self.pacemaker.responded_at.get(&voter).is_some_and(|last| now.mono < *last + min_interval);
        if is_too_soon {
            return false;
        }
        self.pacemaker.responded_at.insert(voter, now.mono);
        true
    }

    /// Sends a lagging replica the QC and TC that it needs to enter the current view.
    fn send_certificates(&self, lagging_peer: NodeId, high_qc: &QuorumCertificate, out: &mut Effects) {
        if high_qc.view < self.newest_qc.view {
            out.send(lagging_peer, Message::Certificate(Arc::clone(&self.newest_qc)), None);
        }
        if let Some(tc) = &self.last_tc
            && tc.view.next() == self.view
        {
            out.send(lagging_peer, Message::TimeoutCertificate(Arc::clone(tc)), None);
        }
    }

    /// Counts a verified timeout for the current view. With f+1 timeouts this replica also times out; with a quorum it
    /// forms a TC.
    pub(super) fn count_timeout(&mut self, now: Now, voter: NodeId, timeout: Timeout, out: &mut Effects) {
        let view = timeout.view;
        self.pacemaker.timeouts.insert(voter, timeout);
        if view != self.view || !self.on(Rule::HotStuffTimeoutCertificates) {
            return;
        }
        let timeout_count = self.quorum.count_distinct_voters(self.pacemaker.timed_out_voters(view));
        let needed = self.quorum.needed();
        out.note(|| Event::TimeoutCounted { view, voter, have: timeout_count, needed }.into());
        if timeout_count >= needed {
            let tc = Arc::new(self.form_timeout_certificate(view, needed));
            let highest = tc.highest_qc_view();
            out.note(|| Event::TimeoutCertificateFormed { view, highest }.into());
            self.learn_timeout_certificate(now, &tc, out);
        } else if timeout_count >= self.quorum.one_honest() && !self.pacemaker.has_timed_out(view) {
            self.broadcast_timeout(now, out);
        }
    }

    fn form_timeout_certificate(&self, view: Term, needed: u32) -> TimeoutCertificate {
        let timeouts = || self.pacemaker.timeouts.iter().filter(|(_, timeout)| timeout.view == view);
        let signatures = timeouts().map(|(voter, timeout)| (*voter, timeout.signature));
        let certificate = Certificate::from_signatures(signatures, needed);
        // Both lists are sorted by voter.
        let highs = timeouts().map(|(_, timeout)| timeout.high.view).take(needed as usize).collect();
        TimeoutCertificate { view, highs, certificate }
    }

    /// Handles a verified TC by entering the following view, unless the TC is stale.
    pub(super) fn learn_timeout_certificate(&mut self, now: Now, tc: &Arc<TimeoutCertificate>, out: &mut Effects) {
        if tc.view < self.view || !self.on(Rule::HotStuffTimeoutCertificates) {
            return;
        }
        if tc.view == self.view {
            self.record_failed_view();
        }
        self.last_tc = Some(Arc::clone(tc));
        self.kernel.persist.mark_changed();
        self.pacemaker.failed_views = self.pacemaker.failed_views.saturating_add(1);
        self.enter_view(now, tc.view.next(), ViewReason::TimeoutCertificate, out);
    }

    /// Enters a later view.
    pub(super) fn enter_view(&mut self, now: Now, view: Term, reason: ViewReason, out: &mut Effects) {
        if view <= self.view {
            return;
        }

        // Record how long the old view took.
        let duration = self.pacemaker.started_at.take().map(|started_at| now.mono - started_at);
        if reason == ViewReason::Certificate
            && let Some(duration) = duration
        {
            let shortest_view = self.pacemaker.shortest_view.unwrap_or(duration);
            self.pacemaker.shortest_view = Some(shortest_view.min(duration));
        }
        let transfer_time = duration.unwrap_or_default().min(self.leader_health.transfer_time());
        self.pacemaker.longest_transfer = self.pacemaker.longest_transfer.max(transfer_time);
        self.monitor_leaders(now, duration, out);

        self.view = view;
        self.pacemaker.retransmissions = 0;
        self.pacemaker.timer = None;
        self.update_timer(now);
        if let Some(leader) = self.leader_of(view) {
            out.note(|| Event::ViewEntered { view, leader, reason }.into());
        }
    }
}
