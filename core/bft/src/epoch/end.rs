//! The transition from one epoch to the next.
//!
//! Once the instance has ended and its final snapshot is taken, each voter signs the final state and broadcasts its
//! vote. A quorum of matching votes forms the epoch proof. A replica that has the final state starts the next epoch
//! immediately. A replica that receives the proof first waits briefly to reach that state through normal execution,
//! which avoids a state transfer. Once it has stored the last batch, it waits for as long as its state machine needs.
//!
//! The write that starts the new epoch **discards the old epoch's protocol state**, except for pending requests. This
//! is safe, because a quorum has left the old epoch and executes nothing after its end.

use std::sync::Arc;

use quorumscope_base::crypto::Signature;
use quorumscope_base::entry::Entries;
use quorumscope_base::protocol::{EffectsOf, Input};
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::rules::Rule;
use quorumscope_base::snapshot::Snapshot;
use quorumscope_base::storage::Write;
use quorumscope_base::types::{LogIndex, NodeId, Now};

use super::catch_up::Announcer;
use super::message::Message;
use super::{
    EndVote, EpochProof, EpochStorage as _, Epochs, Event, HardState, Instance, NextEpoch, change,
    identity_with_members,
};
use crate::{Certificate, Checkpoint};

impl<P: Instance> Epochs<P> {
    /// Advances the transition if the epoch has ended locally or a proof of its end has arrived.
    pub(super) fn advance_transition(&mut self, now: Now, out: &mut EffectsOf<P>) {
        if self.instance.ended().is_some() && self.next.is_none() {
            self.send_vote(now, out);
            self.count_votes(now);
        }
        if self.next.is_some() {
            self.enter_next_epoch(now, out);
        }
    }

    /// Signs and broadcasts the final state, once.
    fn send_vote(&mut self, now: Now, out: &mut EffectsOf<P>) {
        let Some(signer) = self.signer.clone() else { return };
        let Some(index) = self.voter_position(self.id) else { return };
        let may_vote = matches!(self.votes.get(index), Some(None));
        if !may_vote {
            return;
        }
        let Some((checkpoint, _)) = self.instance.final_state() else { return };
        let epoch = self.epoch() + 1;
        let signature = signer.sign(&super::proof::statement(&checkpoint, &self.settings.domain_of(epoch)));
        self.votes[index] = Some(EndVote { epoch, checkpoint, signature });
        out.note(|| Event::ProofSigned { epoch, sequence: checkpoint.sequence }.into());
        self.announcer.on_vote_sent(now, &self.settings);
        self.resend_vote(out);
    }

    /// Sends this replica's vote to the other voters.
    pub(super) fn resend_vote(&self, out: &mut EffectsOf<P>) {
        let Some(index) = self.voter_position(self.id) else { return };
        let Some(&Some(vote)) = self.votes.get(index) else { return };
        for to in self.quorum.voters().iter().filter(|voter| **voter != self.id) {
            out.send(*to, P::epoch_control(Message::EndVote(Box::new(vote))), None);
        }
    }

    /// Handles a vote for the end of the epoch. It replaces the voter's earlier one, which may be from before a
    /// restart with a corrected state machine.
    pub(super) fn on_vote(&mut self, now: Now, from: NodeId, vote: EndVote, out: &mut EffectsOf<P>) {
        if vote.epoch <= self.epoch() {
            return self.send_missing_proofs(now, from, vote.epoch.saturating_sub(1), out);
        }
        if vote.epoch > self.epoch() + 1 {
            return self.request_proofs(now, from, vote.epoch - 1, out);
        }
        if let Some(index) = self.voter_position(from)
            && let Some(slot) = self.votes.get_mut(index)
        {
            *slot = Some(vote);
        }
    }

    /// Builds the proof once a quorum has signed the same final state.
    fn count_votes(&mut self, now: Now) {
        let Some((_, members)) = self.instance.ended() else { return };
        let members = members.clone();
        let membership_hash = Checkpoint::membership_hash(&members);
        let mut candidates = self.votes.iter().flatten().map(|vote| vote.checkpoint);
        let is_proven = |state: &Checkpoint| state.membership == membership_hash && self.has_enough_votes(*state);
        let Some(checkpoint) = candidates.find(is_proven) else { return };

        let certificate = Certificate::from_signatures(self.signatures_of(checkpoint), self.quorum.needed());
        let proof = EpochProof { epoch: self.epoch() + 1, checkpoint, members, certificate };
        self.next = Some(NextEpoch { proof: Arc::new(proof), deadline: now.mono + self.settings.pause });
    }

    fn has_enough_votes(&self, checkpoint: Checkpoint) -> bool {
        let signers = self.signatures_of(checkpoint).map(|(voter, _)| voter);
        self.quorum.is_quorum(signers) || !self.on(Rule::EpochLinkOfQuorum)
    }

    /// The signatures of the voters whose final state is `checkpoint`.
    fn signatures_of(&self, checkpoint: Checkpoint) -> impl Iterator<Item = (NodeId, Signature)> {
        let votes = self.quorum.voters().iter().zip(&self.votes);
        votes.filter_map(move |(voter, vote)| match vote {
            Some(vote) if vote.checkpoint == checkpoint => Some((*voter, vote.signature)),
            Some(_) | None => None,
        })
    }

    /// The index of the final state, if the voters have signed different ones.
    pub(super) fn disputed_end(&self) -> Option<LogIndex> {
        let (local_state, _) = self.instance.final_state()?;
        let votes = self.votes.iter().flatten().map(|vote| vote.checkpoint);
        if local_state.is_disputed(votes, &self.quorum, true) { Some(local_state.index) } else { None }
    }

    /// Whether the epoch's whole log is durable, so that the final state waits only for the state machine.
    fn is_computing_final_state(&self) -> bool {
        let has_ended = self.instance.ended().is_some() && self.on(Rule::EpochEndsAtChange);
        has_ended && self.instance.status_summary().durable >= self.instance.last_index()
    }

    /// Starts the proven epoch with the final state, or without it after a timeout.
    fn enter_next_epoch(&mut self, now: Now, out: &mut EffectsOf<P>) {
        let Some(NextEpoch { proof, deadline }) = self.next.clone() else { return };
        if let Some((checkpoint, snapshot)) = self.instance.final_state() {
            if checkpoint != proof.checkpoint {
                return out.diverged(checkpoint.index);
            }
            self.begin_epoch(now, vec![proof], Some(snapshot), out);
        } else if deadline <= now.mono && self.is_computing_final_state() {
            self.next = Some(NextEpoch { proof, deadline: now.mono + self.settings.pause });
        } else if deadline <= now.mono || self.signer.is_none() {
            self.begin_epoch(now, vec![proof], None, out);
        }
    }

    /// Starts the last epoch of this chain of proofs, which continues from the current epoch. `state` is its initial
    /// state, if this replica has it.
    pub(super) fn begin_epoch(
        &mut self,
        now: Now,
        proofs: Vec<Arc<EpochProof>>,
        state: Option<Arc<Snapshot>>,
        out: &mut EffectsOf<P>,
    ) {
        let Some(proof) = proofs.last().cloned() else { return };
        let root = proof.root();
        let pending_bundles = self.instance.waiting();
        let old_last_index = self.instance.last_index();
        let old_members = std::mem::replace(&mut self.members, proof.members.clone());

        // Replace the instance.
        let config = P::in_epoch(&self.config, proof.epoch, &self.members.voters, Some(Arc::clone(&root)));
        let mut image = P::begin(&config, &root, state.as_ref(), &self.instance);
        image.format = identity_with_members(self.format.as_ref(), &self.members);
        image.incarnation = self.incarnation;
        let mut instance = P::recover(&config, self.id, &image, self.seed.wrapping_add(proof.epoch), now);
        instance.take_over_from(&self.instance);
        self.instance = instance;

        // Count votes among the new voters.
        self.quorum = ByzantineQuorum::new(&self.members.voters, false);
        let is_voter = self.quorum.is_voter(self.id);
        self.signer = if is_voter { self.settings.signers.signer(self.id) } else { None };
        self.votes = vec![None; self.members.voters.len()];
        self.next = None;
        let with_state = state.is_some();
        out.note(|| {
            let event = Event::Begun {
                epoch: proof.epoch,
                sequence: proof.checkpoint.sequence,
                voters: proof.members.voters.clone(),
                by: proof.certificate.voters().collect(),
                with_state,
                votes: is_voter,
            };
            event.into()
        });

        *image.hard.epoch_mut() = HardState { number: proof.epoch, proofs: proofs.clone(), ended: None };
        self.proofs.extend(proofs);
        let write_id = self.instance.issue();
        // A single write switches epochs. The old log extends beyond the final state only if the simulator has disabled
        // `EpochEndsAtChange`.
        let compact = state.as_ref().map(|state| state.meta.base());
        let truncate = match compact {
            Some(base) if base.index < old_last_index => Some(base.index.next()),
            Some(_) | None => None,
        };
        let hard = Some(image.hard);
        out.write(|| Write { write_id, hard, truncate, append: Entries::new(), snapshot: state, compact });
        self.epoch_write = Some(write_id);

        // Tell the new voters at once. The others get the proof only if they stay silent.
        self.announcer = Announcer::new(&self.members, self.id, true, now.mono + self.settings.pause);
        self.announce(proof.members.voters.iter().filter(|voter| !old_members.is_voter(**voter)), out);

        // Hand the pending client requests to the new instance. Pending membership changes are obsolete.
        let (changes, pending_bundles): (Vec<_>, Vec<_>) =
            pending_bundles.into_iter().partition(|bundle| change::has_change(bundle));
        // Report pending changes as void only if this replica has the final state. Otherwise one of them may be the
        // change that ended the epoch.
        if with_state {
            for request in changes.iter().filter_map(|bundle| change::ChangeRequest::in_bundle(bundle)) {
                let reason = request.late_rejection(proof.epoch.saturating_sub(1));
                out.note(|| Event::ChangeVoid { reason }.into());
            }
        }
        if is_voter && !pending_bundles.is_empty() {
            self.step_instance(now, Input::Requests(pending_bundles), out);
        }
    }
}
