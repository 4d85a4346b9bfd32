//! The return from PBFT to the two-round protocol.
//!
//! **Request.** A replica signs a `Calm` statement once its threat level has stayed below *high* for the dwell time. A
//! replica that has a quorum of these statements submits them as a request, signed with its own key. f+1 would be too
//! few: f Byzantine nodes and one replica that sees no attack could force the others to return while they are under
//! attack. f Byzantine nodes alone cannot end PBFT. They can prolong it only by attacking, and messages from a
//! convicted node no longer raise the threat level. A statement may be stale by the time it is used. In that case the
//! cluster soon switches again, and the dwell time doubles.
//!
//! **End position.** PBFT ends at k, the sequence number of the first such request. All honest replicas agree on k and
//! execute nothing after it. Pending requests move to the two-round protocol.
//!
//! **Final state.** Each replica snapshots its state at k, regardless of the checkpoint interval. It signs the state as
//! a checkpoint of the *next two-round instance*, with a chain hash derived from that checkpoint. It never signs the
//! state as a PBFT checkpoint, because a replica that installed one would not know that PBFT has ended. A quorum of
//! these signatures proves that PBFT has ended, and is also the first stable checkpoint of the new instance. A node
//! that has it needs nothing from earlier instances (`era`). The write that executes k also records the end of PBFT,
//! before the replica acts on it.

use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Hash256, Identity, Signature, SignatureCheck};
use quorumscope_base::protocol::{Input, Protocol as _};
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{LogIndex, MonoTime, NodeId, Now, RequestNumber};
use quorumscope_bft::epoch::Instance as _;
use quorumscope_bft::evidence::submission;
use quorumscope_bft::{Batch, Bundle, Certificate, Checkpoint, StableCheckpoint, request};
use quorumscope_pbft::{self as pbft, Value};

use super::config::MAX_ERA;
use super::era::EraProof;
use super::message::{Message, Phase, calm_statement};
use super::rounds::{ChainCheckpoint, Stable};
use super::{Effects, Hybrid};

/// Decodes the `Calm` statements in a bundle, without validating them.
pub(super) fn decode_calm_statements(bundle: &Bundle) -> Option<Vec<(NodeId, Signature)>> {
    let [proposal] = bundle.proposals() else { return None };
    if !is_from_replica(bundle) || submission::is_evidence(&proposal.payload) {
        return None;
    }
    postcard::from_bytes(&proposal.payload).ok()
}

/// Whether the bundle comes from a replica and not from a client.
pub(super) fn is_from_replica(bundle: &Bundle) -> bool {
    request::is_node(bundle.client())
}

/// Whether the batch ends PBFT, i.e. contains `Calm` statements from a quorum. Replicas verify the signatures before
/// they accept the batch.
#[must_use]
pub fn ends_pbft(batch: &Batch, quorum: &ByzantineQuorum) -> bool {
    for statements in batch.bundles().iter().filter_map(|bundle| decode_calm_statements(bundle)) {
        let signers = || statements.iter().map(|(voter, _)| *voter);
        if signers().is_sorted_by(|a, b| a < b) && quorum.is_quorum(signers()) {
            return true;
        }
    }
    false
}

fn has_calm_quorum(value: &Value, quorum: &ByzantineQuorum) -> bool {
    ends_pbft(value.batch(), quorum)
}

/// A deliberately broken variant of `has_calm_quorum` for simulations: one voter's statement is enough.
fn has_calm_voter(value: &Value, quorum: &ByzantineQuorum) -> bool {
    let mut statements = value.batch().bundles().iter().filter_map(|bundle| decode_calm_statements(bundle)).flatten();
    statements.any(|(signer, _)| quorum.is_voter(signer))
}

/// Lists the signatures of `Calm` statements for verification.
pub(super) fn list_calm_claims(statements: &[(NodeId, Signature)], domain: &Domain, claims: &mut Vec<SignatureCheck>) {
    let statement = calm_statement(domain);
    for &(signer, signature) in statements {
        claims.push(SignatureCheck { by: Identity::Node(signer), statement: statement.clone(), signature });
    }
}

/// Returns the first checkpoint of an era's two-round instance, with the initial chain hash.
#[must_use]
pub fn era_root_checkpoint(checkpoint: Checkpoint, domain: &Domain) -> ChainCheckpoint {
    ChainCheckpoint { checkpoint, chain: Hash256::of(checkpoint.statement(domain).bytes()) }
}

impl<R: Rules> Hybrid<R> {
    /// The test with which PBFT recognizes its final batch.
    pub(super) fn end_predicate(&self) -> pbft::EndPredicate {
        if self.on(Rule::HybridLeaveOnWordsOfQuorum) { has_calm_quorum } else { has_calm_voter }
    }

    /// Advances the return from PBFT to the two-round protocol.
    pub(super) fn advance_return(&mut self, now: Now, out: &mut Effects) {
        if self.ended().is_some() {
            // A membership change has ended PBFT. The final state belongs to the next epoch, whose voters differ.
            return;
        }
        self.update_calm_statement(now, out);
        self.sign_final_state(out);
        self.count_final_state_votes(now);
        self.enter_next_era(now, out);
    }

    /// When this replica's dwell time ends, or `None` if it is not waiting to sign a `Calm` statement.
    pub(super) fn dwell_deadline(&self) -> Option<MonoTime> {
        let has_ended = self.bft.as_ref()?.ended().is_some();
        let own_index = self.voter_index(self.id)?;
        let has_signed = self.calm_signatures.get(own_index).is_some_and(Option::is_some);
        if has_ended || has_signed || self.has_pending_evidence() || self.era >= MAX_ERA {
            return None;
        }

        let return_count = self.era.saturating_sub(self.config.first_era());
        let dwell = self.config.settings.threat.dwell_after(return_count, self.on(Rule::HybridDwellDoubles));
        Some(self.calm_since + dwell)
    }

    /// Signs a `Calm` statement once the dwell time has passed, and withdraws it if the threat level is high again.
    fn update_calm_statement(&mut self, now: Now, out: &mut Effects) {
        let Some(signer) = self.signer.clone() else { return };
        let Some(index) = self.voter_index(self.id) else { return };
        if let Some(below_high_at) = self.monitor.below_high_at() {
            self.calm_since = self.calm_since.max(below_high_at);
        }
        if self.calm_since > now.mono {
            self.calm_signatures[index] = None;
        }
        if self.dwell_deadline().is_some_and(|deadline| deadline <= now.mono) {
            self.calm_signatures[index] = Some(signer.sign(&calm_statement(&self.config.calm_domain(self.era))));
            self.broadcast_calm_statements(out);
        }
        if !self.has_requested_pbft_end {
            self.request_pbft_end(now, out);
        }
    }

    /// Broadcasts all `Calm` statements that this replica has collected.
    pub(super) fn broadcast_calm_statements(&self, out: &mut Effects) {
        let statements = self.pair_with_voters(&self.calm_signatures);
        if !statements.is_empty() && self.is_pbft_running() {
            self.broadcast(&Message::Calm(statements), None, out);
        }
    }

    /// Whether PBFT has started and not yet ended on this replica.
    fn is_pbft_running(&self) -> bool {
        self.bft.as_ref().is_some_and(|bft| bft.ended().is_none())
    }

    /// Records the `Calm` statements of other voters. This replica's own may have been withdrawn since.
    pub(super) fn on_calm(&mut self, statements: &[(NodeId, Signature)]) {
        for &(signer, signature) in statements {
            if signer != self.id
                && let Some(index) = self.voter_index(signer)
            {
                self.calm_signatures[index] = Some(signature);
            }
        }
    }

    /// Submits a quorum of `Calm` statements as a request to end PBFT.
    pub(super) fn request_pbft_end(&mut self, now: Now, out: &mut Effects) {
        let Some(signer) = self.signer.clone() else { return };
        if !self.is_pbft_running() {
            return;
        }
        let needed = if self.on(Rule::HybridLeaveOnWordsOfQuorum) { self.quorum.needed() as usize } else { 1 };
        let mut statements = self.pair_with_voters(&self.calm_signatures);
        if statements.len() < needed {
            return;
        }
        statements.truncate(needed);

        let Ok(payload) = postcard::to_allocvec(&statements) else { return };
        let bundle = self.sign_own_request(RequestNumber(self.era + 1), payload, &*signer);
        self.has_requested_pbft_end = true;
        self.step_bft(now, Input::Requests(vec![Arc::new(bundle)]), out);
    }

    /// Signs and broadcasts the final state once PBFT has ended on this replica.
    fn sign_final_state(&mut self, out: &mut Effects) {
        let Some(signer) = self.signer.clone() else { return };
        let Some(index) = self.voter_index(self.id) else { return };
        let Some((checkpoint, _)) = self.bft.as_ref().and_then(|bft| bft.final_state()) else { return };
        if self.final_state_votes[index].is_none() {
            let domain = self.config.rounds_domain(self.era + 1);
            let state = era_root_checkpoint(checkpoint, &domain);
            self.final_state_votes[index] = Some((state, signer.sign(&state.statement(&domain))));
            self.broadcast_final_state_vote(out);
        }
    }

    pub(super) fn broadcast_final_state_vote(&self, out: &mut Effects) {
        if let Some(vote) = self.voter_index(self.id).and_then(|index| self.final_state_votes[index]) {
            self.broadcast(&Message::Root(Box::new(vote)), None, out);
        }
    }

    /// Records a replica's signature on the final state. It replaces that replica's earlier one, which may be from
    /// before a restart with a corrected state machine.
    pub(super) fn on_final_state_vote(&mut self, now: Now, from: NodeId, vote: (ChainCheckpoint, Signature)) {
        let (state, _) = vote;
        let has_valid_chain = state == era_root_checkpoint(state.checkpoint, &self.config.rounds_domain(self.era + 1));
        match self.voter_index(from) {
            Some(index) if has_valid_chain => self.final_state_votes[index] = Some(vote),
            Some(_) | None => self.record_suspicion(from, now),
        }
    }

    /// Looks for a quorum that has signed the same final state. The next era starts from it.
    fn count_final_state_votes(&mut self, now: Now) {
        let votes = self.pair_with_voters(&self.final_state_votes);
        for (_, (state, _)) in &votes {
            let matching_votes = || votes.iter().filter(|(_, (signed_state, _))| signed_state == state);
            let has_quorum = self.quorum.is_quorum(matching_votes().map(|(voter, _)| *voter));
            if has_quorum || !self.on(Rule::HybridReturnFromProven) {
                let signatures = matching_votes().map(|(voter, (_, signature))| (*voter, *signature));
                let certificate = Certificate::from_signatures(signatures, self.quorum.needed());
                return self.on_final_state_proven(now, *state, certificate);
            }
        }
    }

    fn on_final_state_proven(&mut self, now: Now, state: ChainCheckpoint, certificate: Certificate) {
        // A sole voter has the state itself.
        let is_sole_voter = self.quorum.voters().len() == 1;
        let Some(from) = certificate.voters().find(|voter| *voter != self.id || is_sole_voter) else { return };
        let proof = StableCheckpoint { checkpoint: state.checkpoint, certificate };
        let stable = Arc::new(Stable { proof, chain: state.chain });
        self.record_era_proof(now, EraProof { era: self.era + 1, from, stable });
    }

    /// Enters the next era immediately if this replica has both its proof and its initial state.
    fn enter_next_era(&mut self, now: Now, out: &mut Effects) {
        let Some((checkpoint, snapshot)) = self.bft.as_ref().and_then(|bft| bft.final_state()) else { return };
        let Some(EraProof { era, stable, .. }) = self.next_era_proof_at_end().cloned() else { return };
        if stable.proof.checkpoint == checkpoint {
            self.enter_era(now, era, Some(&stable), Some(snapshot), out);
        } else if self.on(Rule::HybridReturnFromProven) {
            out.diverged(checkpoint.index);
        }
    }

    /// The proof of the next era, if it is for the sequence number at which PBFT has ended on this replica.
    fn next_era_proof_at_end(&self) -> Option<&EraProof> {
        let end = self.bft.as_ref()?.ended()?;
        self.next_era.as_ref().filter(|proof| proof.rank() == (self.era + 1, end))
    }

    /// Whether the state machine is computing the proven final state, so that a state transfer is needless.
    pub(super) fn awaits_final_state(&self) -> bool {
        let Some(bft) = &self.bft else { return false };
        let has_ended = self.next_era_proof_at_end().is_some() && self.on(Rule::HybridLeaveEndsInstance);
        has_ended && bft.final_state().is_none() && bft.status_summary().durable >= bft.log().last_index()
    }

    /// The index of PBFT's final state, if the replicas have signed different ones.
    pub(super) fn disputed_final_state(&self) -> Option<LogIndex> {
        let (checkpoint, _) = self.bft.as_ref()?.final_state()?;
        let votes = self.final_state_votes.iter().flatten().map(|(state, _)| state.checkpoint);
        let is_blocking = true; // No era can start without this checkpoint.
        if checkpoint.is_disputed(votes, &self.quorum, is_blocking) { Some(checkpoint.index) } else { None }
    }

    /// Whether PBFT has ended on this replica, which is now waiting for a quorum to sign the final state.
    pub(super) fn has_pbft_ended(&self) -> bool {
        self.phase() == Phase::Bft && self.bft.as_ref().is_some_and(|bft| bft.ended().is_some())
    }
}
