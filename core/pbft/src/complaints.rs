//! Replacement of a slow primary (the rule `pbft.replace-slow-primary`, which extends the paper).
//!
//! A backup that finds the primary persistently slow broadcasts a *complaint*, and goes on voting. A replica that has
//! f+1 complaints adds its own, because one of them is honest. A replica that has a quorum starts the view change.
//!
//! Leaving the view at f+1 complaints would be enough to stop f Byzantine replicas from forcing a view change. But they
//! could complain to one replica only, which would then leave alone. A quorum includes f+1 honest complaints, which
//! reach all replicas, so all leave together.

use quorumscope_base::replica::Probe;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{NodeId, Now, Term, TimeDelta};

use super::event::{Event, IgnoreReason, ViewChangeReason};
use super::message::Message;
use super::{Effects, Pbft};

/// A complaint expires after this many request timeouts. A backup renews its complaint after each slow round of probes,
/// which lasts for one timeout.
const COMPLAINT_TIMEOUTS: u64 = 16;

impl<R: Rules> Pbft<R> {
    /// On a backup, probes the primary, and complains if it is persistently slow.
    pub(super) fn monitor_primary(&mut self, now: Now, out: &mut Effects) {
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

    pub(super) fn on_probe(&mut self, now: Now, from: NodeId, probe: Probe, out: &mut Effects) {
        let replica = (&mut self.kernel, &self.quorum, self.config.settings.request_timeout.0);
        self.monitor.prober.on_probe(now, (from, probe), replica, out);
    }

    pub(super) fn on_complaint(&mut self, now: Now, from: NodeId, view: Term, out: &mut Effects) {
        if view != self.view || self.changing || !self.on(Rule::PbftReplaceSlowPrimary) {
            return self.ignore(from, IgnoreReason::NotNeeded, out);
        }
        self.count_complaint(now, from, out);
    }

    fn has_complained(&self) -> bool {
        self.has_complaint_by(self.kernel.id)
    }

    fn has_complaint_by(&self, replica: NodeId) -> bool {
        self.complaints.iter().any(|(by, _)| *by == replica)
    }

    /// Discards old complaints. Otherwise f Byzantine replicas could join an honest one long after the primary has
    /// recovered.
    pub(super) fn expire_complaints(&mut self, now: Now) {
        self.complaints.retain(|(_, expiry)| now.mono < *expiry);
    }

    /// Broadcasts this replica's complaint about the current view, if it has one.
    pub(super) fn resend_complaint(&self, out: &mut Effects) {
        if self.has_complained() {
            self.broadcast(&Message::Complaint(self.view), None, out);
        }
    }

    fn count_complaint(&mut self, now: Now, by: NodeId, out: &mut Effects) {
        let expiry = now.mono + TimeDelta(self.timers.timeout.after(0).0.saturating_mul(COMPLAINT_TIMEOUTS));
        self.complaints.retain(|(known, _)| *known != by);
        self.complaints.push((by, expiry));
        if !self.has_complained() && self.complainers() >= self.quorum.one_honest() {
            self.complaints.push((self.kernel.id, expiry));
            self.resend_complaint(out);
        }
        let complaints = self.complainers();
        if complaints >= self.quorum.needed() {
            self.begin_view_change(now, self.view.next(), ViewChangeReason::PrimarySlow { complaints }, out);
        }
    }

    /// The number of replicas that have complained about the current view or have left it.
    fn complainers(&self) -> u32 {
        let left = self.view_changes.iter().filter(|change| change.view > self.view).map(|change| change.replica);
        let left = left.filter(|replica| !self.has_complaint_by(*replica));
        self.quorum.distinct(self.complaints.iter().map(|(by, _)| *by).chain(left))
    }

    /// Discards the complaints and measurements of the previous view.
    pub(super) fn forget_primary(&mut self) {
        self.complaints.clear();
        self.monitor.on_view_change();
    }
}
