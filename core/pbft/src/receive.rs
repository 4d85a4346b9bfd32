//! Dispatch of incoming messages.
//!
//! This module routes client requests (PBFT §4.1) and peer messages. It filters out obsolete ones first, which saves
//! verifying them.

use std::sync::Arc;

use quorumscope_base::replica::{Bundle, batch};
use quorumscope_base::rules::Rules;
use quorumscope_base::types::{NodeId, Now, Sequence, Term};

use super::event::IgnoreReason;
use super::message::{Message, Relayed, Vote};
use super::{Effects, Pbft};

impl<R: Rules> Pbft<R> {
    /// Handles client requests (§4.1). A backup forwards them, because the client got no reply from the primary. It
    /// drops requests that are executed but not yet replied to: the primary would not order them again, so they would
    /// time out and depose an honest primary.
    pub(super) fn on_requests(&mut self, now: Now, mut bundles: Vec<Arc<Bundle>>, out: &mut Effects) {
        if !self.leads() {
            bundles.retain(|bundle| !self.has_pending_replies(&bundle.hash()));
        }
        if self.leads() || self.changing {
            return self.kernel.pool.admit_requests(now.mono, bundles, out);
        }
        let mut new = self.kernel.admit_new(now, bundles, out);
        new.retain(|bundle| !self.is_ordered_after(self.executed, bundle));
        if !new.is_empty() && self.order.through <= self.executed {
            self.monitor.on_forwarded(now);
        }
        self.relay(new, out);
    }

    /// Handles requests forwarded by a peer. A backup drops them: a Byzantine peer could otherwise start its request
    /// timer for a bundle that the primary has executed or never received. An honest peer forwards again at each poll.
    fn on_relayed(&mut self, now: Now, from: NodeId, relayed: Relayed, out: &mut Effects) {
        if self.primary() != Some(self.kernel.id) {
            return self.ignore(from, IgnoreReason::NotNeeded, out);
        }
        for bundle in relayed.bundles {
            if self.is_ordered_after(relayed.executed, &bundle) {
                continue;
            }
            if relayed.reorder {
                self.kernel.pool.admit_again(now.mono, bundle)
            } else {
                self.kernel.pool.admit(now.mono, bundle)
            };
        }
    }

    /// Whether a batch after `sequence` has this bundle, and is committed or accepted in the current view.
    fn is_ordered_after(&self, sequence: Sequence, bundle: &Bundle) -> bool {
        let slots = self.slots.following(sequence.min(self.executed));
        batch::is_among(bundle, slots.filter_map(|(_, slot)| Some(slot.settled_in(self.view)?.batch())))
    }

    pub(super) fn receive(&mut self, now: Now, from: NodeId, message: Message, out: &mut Effects) {
        let serves = matches!(message, Message::Chunk(_)) && self.is_source(from);
        if (self.index_of(from).is_none() && !serves) || from == self.kernel.id {
            return self.ignore(from, IgnoreReason::NotAVoter, out);
        }
        if self.is_obsolete(&message) {
            return self.ignore(from, IgnoreReason::NotNeeded, out);
        }
        self.scan_for_evidence(from, &message);
        match message {
            Message::Requests(relayed) => self.on_relayed(now, from, relayed, out),
            Message::PrePrepare(pre_prepare) => self.on_pre_prepare(now, from, pre_prepare, out),
            Message::Prepare(vote) => self.on_prepare(from, &vote, out),
            Message::Commit(vote) => self.on_commit(from, &vote, out),
            Message::Checkpoint(signed) => self.on_checkpoint(now, from, signed.0, signed.1, out),
            Message::ViewChange(change) => self.on_view_change(now, from, &change, out),
            Message::NewView(new_view) => self.on_new_view(now, from, &new_view, out),
            Message::StatusReport(report) => self.on_status_report(now, from, &report, out),
            Message::Committed(committed) => self.on_committed(from, &committed, out),
            Message::Stable(stable) => self.on_stable(now, from, &stable, out),
            Message::FetchValues(wanted) => self.on_fetch_values(now, from, &wanted, out),
            Message::Body(sequence, value) => self.on_body(from, sequence, &value, out),
            Message::FetchChunk(fetch) => self.on_fetch_chunk(now, from, &fetch, out),
            Message::Chunk(chunk) => self.on_chunk(now, from, &chunk, out),
            Message::Evidence(evidence) => drop(self.accuser.on_evidence(from, evidence, out)),
            Message::Probe(probe) => self.on_probe(now, from, probe, out),
            Message::Complaint(view) => self.on_complaint(now, from, view, out),
            Message::Later { .. } | Message::Epoch(_) => self.ignore(from, IgnoreReason::NotNeeded, out),
        }
    }

    /// Whether a message is obsolete, so that its signatures need not be verified. An obsolete message is still
    /// obsolete on delivery, because the view, the stable checkpoint and execution only advance. An executor never
    /// delivers a message that it checked before a restart.
    pub(super) fn is_obsolete(&self, message: &Message) -> bool {
        let is_over = |sequence: Sequence| !(self.low() < sequence && sequence < Sequence::MAX);
        let left = |view: Term| view < self.view || (view == self.view && !self.changing);
        match message {
            Message::PrePrepare(signed) => signed.view < self.entered_view() || is_over(signed.sequence),
            Message::Prepare(Vote { subject, .. }) => {
                let known = || self.slots.get(subject.sequence).is_some_and(|slot| slot.is_prepared_in(subject.view));
                subject.view < self.view || is_over(subject.sequence) || known()
            }
            Message::Commit(Vote { subject, .. }) => {
                let known = || self.slots.get(subject.sequence).is_some_and(|slot| slot.hard.decided.is_some());
                is_over(subject.sequence) || known()
            }
            Message::Checkpoint(signed) => is_over(signed.0.sequence),
            Message::ViewChange(change) => {
                left(change.view) || change.prepared.len() as u64 > self.window() || change.view > Term::MAX
            }
            Message::NewView(new_view) => {
                let voters = self.quorum.voters().len();
                left(new_view.view)
                    || new_view.view > Term::MAX
                    || new_view.view_changes.len() > voters
                    || new_view.pre_prepares.len() as u64 > self.window()
                    || new_view.view_changes.iter().any(|change| change.prepared.len() as u64 > self.window())
            }
            Message::Committed(committed) => committed.decided.subject.sequence <= self.executed,
            Message::Stable(stable) => {
                let sequence = stable.proof.checkpoint.sequence;
                sequence < self.low() || sequence <= self.executed && sequence == self.low()
            }
            Message::Evidence(evidence) => self.accuser.is_obsolete(evidence),
            Message::Requests(_)
            | Message::Probe(_)
            | Message::Complaint(_)
            | Message::StatusReport(_)
            | Message::FetchValues(_)
            | Message::Body(..)
            | Message::FetchChunk(_)
            | Message::Chunk(_)
            | Message::Later { .. }
            | Message::Epoch(_) => false,
        }
    }
}
