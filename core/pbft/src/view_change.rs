//! View changes (PBFT §4.4, with signatures).
//!
//! A replica that leaves a view broadcasts its prepare certificates. The next primary collects a quorum of these
//! view-change messages and proposes the prepared values again. The primary and the backups compute the proposals with
//! the same pure function, [`follows`]. A committed value is prepared at a quorum, so every quorum contains an honest
//! replica that reports it.
//!
//! Implementation choices that the paper leaves open: view-change messages carry only hashes, and replicas fetch
//! missing bodies separately. A certificate counts only if the whole message is valid. An invalid certificate therefore
//! invalidates its own view-change message, but cannot mask a valid certificate in another.

use std::sync::Arc;

use quorumscope_base::crypto::{Hash256, Signature};
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{NodeId, Now, Sequence, Term};

use super::event::{Event, NewViewRejection, ViewChangeReason};
use super::message::Message;
use super::persist::PersistExt as _;
use super::{Assigned, Effects, NewView, NewViewPlan, Pbft, Prepared, ViewChange, VoteTarget, follows};

/// Each voter's latest view-change message, indexed by position in the voter list.
#[derive(Clone, Debug, Default)]
pub(super) struct ViewChanges(Vec<Option<Arc<ViewChange>>>);

impl ViewChanges {
    fn add(&mut self, index: usize, voters: usize, change: Arc<ViewChange>) -> bool {
        if self.0.is_empty() {
            self.0.resize(voters, None);
        }
        let Some(known) = self.0.get_mut(index) else { return false };
        if known.as_ref().is_some_and(|known| known.view >= change.view) {
            return false;
        }
        *known = Some(change);
        true
    }

    /// Restores this replica's own view change after a restart.
    pub(super) fn put(&mut self, index: Option<usize>, voters: usize, change: Arc<ViewChange>) {
        if let Some(index) = index {
            self.add(index, voters, change);
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<ViewChange>> {
        self.0.iter().flatten()
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.iter().count()
    }

    /// The view changes for this view.
    pub(super) fn of(&self, view: Term) -> impl Iterator<Item = &Arc<ViewChange>> {
        self.iter().filter(move |change| change.view == view)
    }

    /// The view change of `replica` for this view.
    pub(super) fn by(&self, replica: NodeId, view: Term) -> Option<&Arc<ViewChange>> {
        self.of(view).find(|change| change.replica == replica)
    }
}

impl<R: Rules> Pbft<R> {
    /// Starts a view change, after which the replica no longer participates in views before `to` (§4.4). The new view
    /// number is persisted before the message is sent; otherwise the replica could participate in both views after a
    /// restart.
    pub(super) fn begin_view_change(&mut self, now: Now, to: Term, reason: ViewChangeReason, out: &mut Effects) {
        if to > Term::MAX {
            return;
        }
        let from = std::mem::replace(&mut self.view, to);
        self.changing = true;
        self.timers.left_view();
        self.forget_primary();
        self.kernel.persist.view_changed();
        self.kernel.pool.unmark_all();
        out.note(|| Event::ViewChangeBegan { from, to, reason }.into());
        let Some(change) = self.own_view_change() else { return };
        let after = if self.on(Rule::PbftPersistBeforeViewChange) { self.kernel.persist.barrier() } else { None };
        self.broadcast(&Message::ViewChange(Arc::clone(&change)), after, out);
        self.count_view_change(now, change, out);
    }

    /// Builds and signs this replica's view change.
    pub(super) fn own_view_change(&self) -> Option<Arc<ViewChange>> {
        let signer = self.kernel.signer.as_ref()?;
        let kept = self.on(Rule::PbftViewChangeKeepsPrepared);
        let prepared = self.slots.following(self.low()).filter_map(|(_, slot)| slot.hard.prepared.clone());
        let mut change = ViewChange {
            view: self.view,
            replica: self.kernel.id,
            stable: self.stable.clone(),
            prepared: if kept { prepared.collect() } else { Vec::new() },
            signature: Signature([0; 64]),
        };
        change.signature = signer.sign(&change.statement(&self.kernel.domain));
        Some(Arc::new(change))
    }

    pub(super) fn on_view_change(&mut self, now: Now, from: NodeId, change: &Arc<ViewChange>, out: &mut Effects) {
        if change.replica != from || !self.is_well_formed(change) {
            return self.ignore(from, super::event::IgnoreReason::Malformed, out);
        }
        if change.view < self.view || (change.view == self.view && !self.changing) {
            return self.ignore(from, super::event::IgnoreReason::OldView, out);
        }
        self.count_view_change(now, Arc::clone(change), out);
        self.join_view_change(now, out);
        self.renew_complaint(now, out);
    }

    /// Counts a view change. A quorum starts the new view's timer (§4.5.2), and lets its primary start the view.
    fn count_view_change(&mut self, now: Now, change: Arc<ViewChange>, out: &mut Effects) {
        let (from, view) = (change.replica, change.view);
        let Some(index) = self.index_of(from) else { return };
        if !self.view_changes.add(index, self.quorum.voters().len(), change) {
            return;
        }
        let count = self.quorum.distinct(self.view_changes.of(self.view).map(|change| change.replica));
        let needed = self.quorum.needed();
        out.note(|| Event::ViewChangeCounted { view, from, count, needed }.into());
        // Messages for later views also count towards starting the timer, because their senders have reached or passed
        // this view. Otherwise replicas that are one view apart would wait for each other forever.
        let at_least = self.view_changes.iter().filter(|change| change.view >= self.view);
        let patient = self.quorum.is_quorum(at_least.map(|change| change.replica));
        if self.changing && patient && self.timers.request.is_none() {
            self.arm_timer(now, None, out);
        }
        if self.changing && view == self.view && count >= needed && self.primary() == Some(self.kernel.id) {
            self.make_new_view(now, out);
        }
    }

    /// Joins a view change before the local timer expires if f+1 replicas have moved to higher views, because at least
    /// one of them is honest. The target is the lowest of those views (§4.5.2).
    fn join_view_change(&mut self, now: Now, out: &mut Effects) {
        if !self.on(Rule::PbftJoinViewChange) {
            return;
        }
        let above =
            || self.view_changes.iter().filter(|change| change.view > self.view && change.replica != self.kernel.id);
        let others = self.quorum.distinct(above().map(|change| change.replica));
        let Some(lowest) = above().map(|change| change.view).min() else { return };
        if others >= self.quorum.one_honest() {
            self.begin_view_change(now, lowest, ViewChangeReason::OthersLeft { others }, out);
        }
    }

    /// Builds and broadcasts the new view from a quorum of view changes (§4.4).
    fn make_new_view(&mut self, now: Now, out: &mut Effects) {
        let Some(signer) = self.kernel.signer.clone() else { return };
        let own = self.view_changes.by(self.kernel.id, self.view).cloned();
        let others = self.view_changes.of(self.view).filter(|change| change.replica != self.kernel.id).cloned();
        let needed = self.quorum.needed() as usize;
        let mut view_changes: Vec<Arc<ViewChange>> = own.into_iter().chain(others).take(needed).collect();
        quorumscope_base::small_sort::sort(&mut view_changes, |a, b| a.replica < b.replica);
        let NewViewPlan { values, stable } = self.follows(&view_changes);
        let view = self.view;
        let assign = |(sequence, hash, _): &(Sequence, Hash256, Option<Arc<Prepared>>)| {
            let subject = VoteTarget { view, sequence: *sequence, hash: *hash };
            Assigned {
                sequence: *sequence,
                hash: *hash,
                signature: signer.sign(&subject.pre_prepare(&self.kernel.domain)),
            }
        };
        let pre_prepares: Vec<Assigned> = values.iter().map(assign).collect();
        let mut new_view = NewView { view, view_changes, pre_prepares, signature: Signature([0; 64]) };
        new_view.signature = signer.sign(&new_view.statement(&self.kernel.domain));
        out.note(|| {
            let after = stable.as_ref().map_or(Sequence(0), |stable| stable.checkpoint.sequence);
            let through = values.last().map_or(after, |(sequence, ..)| *sequence);
            let by = new_view.view_changes.iter().map(|change| change.replica).collect();
            Event::NewViewMade { view, by, after, through }.into()
        });
        let new_view = Arc::new(new_view);
        self.enter_view(now, &new_view, &NewViewPlan { values, stable }, out);
        self.broadcast(&Message::NewView(new_view), self.kernel.persist.barrier(), out);
    }

    fn follows(&self, view_changes: &[Arc<ViewChange>]) -> NewViewPlan {
        follows(view_changes, self.null.hash(), self.on(Rule::PbftNullRequests))
    }

    /// Accepts a new view only if it follows from its view changes (§4.4). Otherwise a primary could omit a value that
    /// is committed elsewhere, and commit another in its place.
    pub(super) fn on_new_view(&mut self, now: Now, from: NodeId, new_view: &Arc<NewView>, out: &mut Effects) {
        let view = new_view.view;
        if view < self.view || (view == self.view && !self.changing) {
            return self.ignore(from, super::event::IgnoreReason::OldView, out);
        }
        let rejected = |reason| Event::NewViewRejected { view, reason }.into();
        if !self.rests_on_view_changes(new_view) {
            return out.note(|| rejected(NewViewRejection::ViewChanges));
        }
        let mut follows = self.follows(&new_view.view_changes);
        let same = {
            let signed = new_view.pre_prepares.iter().map(|assigned| (assigned.sequence, assigned.hash));
            follows.values.iter().map(|(sequence, hash, _)| (*sequence, *hash)).eq(signed)
        };
        if !same && self.on(Rule::PbftNewViewFollows) {
            return out.note(|| rejected(NewViewRejection::DoesNotFollow));
        }
        if !same {
            let signed = new_view.pre_prepares.iter().map(|assigned| (assigned.sequence, assigned.hash, None));
            follows.values = signed.collect();
        }
        self.enter_view(now, new_view, &follows, out);
    }

    fn is_well_formed(&self, change: &ViewChange) -> bool {
        change.is_well_formed(&self.quorum, self.window(), self.config.root().map(|root| &**root))
    }

    fn rests_on_view_changes(&self, new_view: &NewView) -> bool {
        let NewView { view, view_changes, .. } = new_view;
        let fits = |change: &Arc<ViewChange>| change.view == *view && self.is_well_formed(change);
        *view > Term(0)
            && view_changes.len() <= self.quorum.voters().len()
            && view_changes.is_sorted_by(|a, b| a.replica < b.replica)
            && self.quorum.is_quorum(view_changes.iter().map(|change| change.replica))
            && view_changes.iter().all(fits)
    }

    /// Enters a view and accepts the values that it proposes again.
    fn enter_view(&mut self, now: Now, new_view: &Arc<NewView>, follows: &NewViewPlan, out: &mut Effects) {
        let Some(primary) = self.quorum.primary_of(new_view.view) else { return };
        (self.view, self.changing) = (new_view.view, false);
        self.new_view = Some(Arc::clone(new_view));
        self.kernel.persist.began(Arc::clone(new_view));
        self.kernel.pool.unmark_all();
        if let Some(stable) = &follows.stable {
            self.adopt_stable(now, stable, out);
        }
        self.timers.entered_view(now);
        self.forget_primary();
        self.order.reset();
        for (_, slot) in self.slots.after_mut(Sequence(0)) {
            slot.early.take_if(|early| early.view < new_view.view);
        }
        let mut missing: Vec<(Sequence, Hash256)> = Vec::new();
        let mut holders: Option<Arc<Prepared>> = None;
        for (assigned, (_, _, proof)) in new_view.pre_prepares.iter().zip(&follows.values) {
            let Assigned { sequence, hash, signature } = *assigned;
            let subject = VoteTarget { view: self.view, sequence, hash };
            if !self.assign(subject, signature, out) {
                missing.push((sequence, hash));
                holders = holders.or_else(|| proof.clone());
            }
        }
        let (reordered, lacking) = (new_view.pre_prepares.len() as u64, missing.len() as u64);
        out.note(|| Event::ViewEntered { view: self.view, primary, reordered, missing: lacking }.into());
        self.request_values(missing, holders, out);
    }

    /// Accepts a pre-prepare of a new view. Returns false if the body is missing; the replica does not vote until it
    /// has it.
    fn assign(&mut self, subject: VoteTarget, signature: Signature, out: &mut Effects) -> bool {
        let VoteTarget { sequence, hash, .. } = subject;
        if sequence <= self.low() || !self.is_in_window(sequence) {
            return true;
        }
        let null = Arc::clone(&self.null);
        let Some(slot) = self.slots.at(sequence) else { return true };
        if slot.hard.decided.as_ref().is_some_and(|decided| decided.subject.hash != hash) {
            let (view, reason) = (subject.view, super::event::PrePrepareRejection::Decided);
            out.note(|| Event::PrePrepareRejected { view, sequence, reason }.into());
            return true;
        }
        let value = if hash == null.hash() { Some(null) } else { slot.hard.value(hash).cloned() };
        if let Some(value) = value {
            self.accept_value(subject, signature, value, out);
            return true;
        }
        slot.hard.accepted = Some((subject, signature));
        self.kernel.persist.slot(sequence).accepted = slot.hard.accepted;
        false
    }
}
