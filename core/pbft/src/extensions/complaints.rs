//! Complaints, which extend the paper: the rule `pbft.replace-slow-primary` and `Settings::complain_on_timeout`.
//!
//! A backup that finds the primary persistently slow broadcasts a *complaint*, and goes on voting. A replica that has
//! f+1 complaints adds its own, because one of them is honest. A replica that has a quorum starts the view change.
//!
//! Leaving the view at f+1 complaints would be enough to stop f Byzantine replicas from forcing a view change. But they
//! could complain to one replica only, which would then leave alone. A quorum includes f+1 honest complaints, which
//! reach all replicas, so all leave together.
//!
//! With `complain_on_timeout`, an expired timer also causes only a complaint. Lost messages can still make one replica
//! leave alone, and it cannot prove the unsigned complaints to the others. So each replica persists that it has
//! complained in a view, and renews its complaint once a peer has left that view. At least f+1 honest replicas do so.

use quorumscope_base::explain;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{NodeId, Now, Term, TimeDelta};
use quorumscope_bft::Probe;

use crate::event::{Event, ViewChangeReason};
use crate::message::Message;
use crate::{Effects, Pbft};

/// A complaint expires after this many request timeouts. A backup renews its complaint after each slow round of probes,
/// which lasts for one timeout.
const COMPLAINT_TIMEOUTS: u64 = 16;

impl<R: Rules> Pbft<R> {
    /// On a backup, probes the primary, and complains if it is persistently slow.
    pub(crate) fn monitor_primary(&mut self, now: Now, out: &mut Effects) {
        self.monitor.prober.time_write(now, &self.kernel);
        let Some(primary) = self.primary().filter(|primary| *primary != self.kernel.id) else { return };
        if self.changing || self.is_over() || !self.on(Rule::PbftReplaceSlowPrimary) {
            return;
        }
        if let Some(delay) = self.monitor.evaluate(now, primary, &self.quorum, &self.kernel.pool, &self.timers.timeout)
        {
            if !self.has_complained() {
                out.note(|| Event::Complained { view: self.view, primary, delay }.into());
            }
            self.count_complaint(now, self.kernel.id, out);
            self.resend_complaint(out);
        }
        self.monitor.probe_if_due(now, self.kernel.id, primary, &self.quorum, out);
    }

    pub(crate) fn on_probe(&mut self, now: Now, from: NodeId, probe: Probe, out: &mut Effects) {
        let replica = (&mut self.kernel, &self.quorum, self.config.settings.request_timeout.0);
        self.monitor.prober.on_probe(now, (from, probe), replica, out);
    }

    pub(crate) fn on_complaint(&mut self, now: Now, from: NodeId, view: Term, out: &mut Effects) {
        let replaces_slow_primary = !self.changing && self.on(Rule::PbftReplaceSlowPrimary);
        let accepts_complaints = replaces_slow_primary || self.config.settings.complain_on_timeout;
        if view != self.view || !accepts_complaints {
            return self.drop_unneeded(from, out);
        }
        self.count_complaint(now, from, out);
    }

    /// Complains that pending work or the new-view message has taken longer than `waited`.
    pub(crate) fn complain_of_timeout(&mut self, now: Now, waited: TimeDelta, out: &mut Effects) {
        if !self.has_complained() {
            out.note(|| Event::TimedOut { view: self.view, waited }.into());
        }
        self.count_complaint(now, self.kernel.id, out);
        self.resend_complaint(out);
    }

    /// Renews an earlier complaint about the current view if a peer has left the view, possibly because of it.
    pub(crate) fn renew_complaint(&mut self, now: Now, out: &mut Effects) {
        if self.complained_in == Some(self.view) && self.view_changes.iter().any(|change| change.view > self.view) {
            self.count_complaint(now, self.kernel.id, out);
        }
    }

    fn has_complained(&self) -> bool {
        self.has_complaint_by(self.kernel.id)
    }

    fn has_complaint_by(&self, replica: NodeId) -> bool {
        self.complaints.iter().any(|(by, _)| *by == replica)
    }

    /// Discards old complaints. Otherwise f Byzantine replicas could join an honest one long after the primary has
    /// recovered.
    pub(crate) fn expire_complaints(&mut self, now: Now) {
        self.complaints.retain(|(_, expiry)| now.mono < *expiry);
    }

    /// Broadcasts this replica's complaint about the current view, if it has one.
    pub(crate) fn resend_complaint(&mut self, out: &mut Effects) {
        if !self.has_complained() {
            return;
        }
        let mut after = None;
        if self.config.settings.complain_on_timeout {
            if self.complained_in != Some(self.view) {
                self.complained_in = Some(self.view);
                self.kernel.persist.hard_state_mut().complained_in = self.complained_in;
            }
            after = self.kernel.persist.barrier();
        }
        self.broadcast(&Message::Complaint(self.view), after, out);
    }

    /// Counts a complaint. The replica adds its own at f+1, and leaves the view at a quorum.
    fn count_complaint(&mut self, now: Now, by: NodeId, out: &mut Effects) {
        let lifetime = self.timers.timeout.current().0.saturating_mul(COMPLAINT_TIMEOUTS);
        // An idle replica repeats its complaint only with each status report.
        let min_lifetime = self.config.settings.idle_status.0.saturating_mul(2);
        let expiry = now.mono + TimeDelta(lifetime.max(min_lifetime));
        self.complaints.retain(|(known, _)| *known != by);
        self.complaints.push((by, expiry));
        if !self.has_complained() && self.complainers() >= self.quorum.one_honest() {
            self.complaints.push((self.kernel.id, expiry));
            self.resend_complaint(out);
        }

        let complaints = self.complainers();
        let is_quorum = complaints >= self.quorum.needed();
        explain!(out, "complaint.quorum", is_quorum, [self.view, complaints, self.quorum.needed()]);
        if is_quorum {
            self.send_view_change(now, self.view.next(), ViewChangeReason::Complaints { complaints }, out);
        }
    }

    /// The number of replicas that have complained about the current view or have left it.
    fn complainers(&self) -> u32 {
        let left = self.view_changes.iter().filter(|change| change.view > self.view).map(|change| change.replica);
        let left = left.filter(|replica| !self.has_complaint_by(*replica));
        self.quorum.count_distinct_voters(self.complaints.iter().map(|(by, _)| *by).chain(left))
    }

    /// Discards the complaints and measurements of the previous view.
    pub(crate) fn forget_primary(&mut self) {
        self.complaints.clear();
        self.monitor.on_view_change();
    }
}
