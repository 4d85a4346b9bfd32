//! Execution of batches that commit in a view which this replica has left.
//!
//! A replica that starts a view change alone must not vote in the old view again (§4.4), but the others go on in it.
//! Polling them for commit certificates (`catch_up`) is much slower than they can commit. So the replica keeps their
//! pre-prepares, and assembles each commit certificate from their commits. It signs nothing for the old view, and the
//! certificate is the same proof that a peer would send.

use std::sync::Arc;

use quorumscope_base::rules::Rules;
use quorumscope_base::types::Term;
use quorumscope_bft::Certificate;

use crate::event::Event;
use crate::message::{CommitCertificate, PrePrepare};
use crate::slots::Slot;
use crate::{Effects, Pbft, Value, VoteTarget};

impl<R: Rules> Pbft<R> {
    /// The last view that this replica has entered. Never decreases.
    pub(crate) fn entered_view(&self) -> Term {
        if self.changing { self.new_view.as_ref().map_or(Term(0), |new_view| new_view.view) } else { self.view }
    }

    /// Keeps a pre-prepare of an abandoned view for its body. It never evicts one of a later view.
    pub(crate) fn keep_for_body(&mut self, pre_prepare: PrePrepare) {
        let sequence = pre_prepare.sequence;
        if sequence > self.executed
            && self.retains(sequence)
            && self.has_space_for(&pre_prepare)
            && self.may_be_proposed(&pre_prepare)
            && let Some(slot) = self.slots.at(sequence)
            && slot.early.as_ref().is_none_or(|early| early.view < pre_prepare.view)
        {
            slot.early = Some(Box::new(pre_prepare));
        }
    }

    /// During a view change, marks the next batches as committed while a quorum has sent commits for them.
    pub(crate) fn follow_commits(&mut self, out: &mut Effects) {
        let mut sequence = self.executed.next();
        while self.changing
            && self.is_between_watermarks(sequence)
            && let Some(slot) = self.slots.get(sequence)
        {
            if slot.committed().is_none() {
                let Some((value, proof)) = self.assemble_commit(slot) else { return };
                out.note(|| {
                    let VoteTarget { view, hash, .. } = proof.subject;
                    Event::Committed { view, sequence, hash, by: proof.certificate.voters().collect() }.into()
                });
                self.commit_by_proof(&value, &Arc::new(proof), out);
            }
            sequence = sequence.next();
        }
    }

    /// The slot's buffered or accepted value with its commit certificate, if the slot has a quorum of commits for it.
    fn assemble_commit(&self, slot: &Slot) -> Option<(Arc<Value>, CommitCertificate)> {
        let abandoned = slot.early.as_ref().filter(|early| early.view < self.view);
        let subject = match abandoned {
            Some(early) => early.target(),
            None => slot.hard.accepted?.0,
        };
        let value = match abandoned {
            Some(early) => &early.value,
            None => slot.hard.value(subject.hash)?,
        };
        let voters = self.quorum.voters();
        let commits = || {
            let matching = slot.commits.in_view(subject.view).filter(|(_, vote)| vote.hash == subject.hash);
            matching.filter_map(|(index, vote)| Some((*voters.get(index)?, vote.signature)))
        };
        if !self.quorum.is_quorum(commits().map(|(voter, _)| voter)) {
            return None;
        }
        let certificate = Certificate::from_signatures(commits(), self.quorum.needed());
        Some((Arc::clone(value), CommitCertificate { subject, certificate }))
    }
}
