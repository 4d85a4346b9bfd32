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

use quorumscope_base::crypto::{Domain, Family, Hash256, Identity, Signature, SignatureCheck};
use quorumscope_base::entry::{DurabilityClass, Proposal, Tags};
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
use super::message::{Message, Phase, calm};
use super::rounds::{ChainCheckpoint, Stable};
use super::{Effects, Hybrid};

/// Decodes the `Calm` statements in a bundle, without validating them.
pub(super) fn decode(bundle: &Bundle) -> Option<Vec<(NodeId, Signature)>> {
    let [proposal] = bundle.proposals() else { return None };
    let asks = is_from_replica(bundle) && !submission::is_marked(&proposal.payload);
    asks.then(|| postcard::from_bytes(&proposal.payload).ok())?
}

/// Whether the bundle comes from a replica and not from a client.
pub(super) fn is_from_replica(bundle: &Bundle) -> bool {
    request::is_node(bundle.client())
}

/// Whether the batch ends PBFT, i.e. contains `Calm` statements from a quorum. Replicas verify the signatures before
/// they accept the batch.
#[must_use]
pub fn ends_pbft(batch: &Batch, quorum: &ByzantineQuorum) -> bool {
    let is_enough = |words: Vec<(NodeId, Signature)>| {
        words.is_sorted_by(|a, b| a.0 < b.0) && quorum.is_quorum(words.iter().map(|(voter, _)| *voter))
    };
    batch.bundles().iter().filter_map(|bundle| decode(bundle)).any(is_enough)
}

fn ends(value: &Value, quorum: &ByzantineQuorum) -> bool {
    ends_pbft(value.batch(), quorum)
}

/// A deliberately broken variant of `ends` for simulations: one voter's statement is enough.
fn ends_without_quorum(value: &Value, quorum: &ByzantineQuorum) -> bool {
    let is_enough = |words: Vec<(NodeId, Signature)>| words.iter().any(|(voter, _)| quorum.is_voter(*voter));
    value.batch().bundles().iter().filter_map(|bundle| decode(bundle)).any(is_enough)
}

/// Lists the signatures of `Calm` statements for verification.
pub(super) fn claims(words: &[(NodeId, Signature)], domain: &Domain, claims: &mut Vec<SignatureCheck>) {
    let statement = calm(domain);
    let of = |(by, signature): &(NodeId, Signature)| SignatureCheck {
        by: Identity::Node(*by),
        statement: statement.clone(),
        signature: *signature,
    };
    claims.extend(words.iter().map(of));
}

/// Returns the first checkpoint of an era's two-round instance, with the initial chain hash.
#[must_use]
pub fn root(checkpoint: Checkpoint, domain: &Domain) -> ChainCheckpoint {
    ChainCheckpoint { checkpoint, chain: Hash256::of(checkpoint.statement(domain).bytes()) }
}

impl<R: Rules> Hybrid<R> {
    pub(super) fn ending(&self) -> pbft::EndPredicate {
        if self.on(Rule::HybridLeaveOnWordsOfQuorum) { ends } else { ends_without_quorum }
    }

    /// Advances the return from PBFT to the two-round protocol.
    pub(super) fn advance_return(&mut self, now: Now, out: &mut Effects) {
        if self.ended().is_some() {
            // A membership change has ended PBFT. The final state belongs to the next epoch, whose voters differ.
            return;
        }
        self.check_calm(now, out);
        self.broadcast_root(out);
        self.count_roots(now);
        self.enter_next_era(now, out);
    }

    /// When this replica's dwell time ends, or `None` if it is not waiting to sign a `Calm` statement.
    pub(super) fn calm_at(&self) -> Option<MonoTime> {
        let has_ended = self.bft.as_ref()?.ended().is_some();
        let has_said = self.calm.get(self.index_of(self.id)?).is_some_and(Option::is_some);
        let settings = &self.config.settings.threat;
        let dwell =
            settings.dwell_after(self.era.saturating_sub(self.config.first_era()), self.on(Rule::HybridDwellDoubles));
        let is_open = self.has_open_case();
        (!has_ended && !has_said && !is_open && self.era < MAX_ERA).then(|| self.calm_since + dwell)
    }

    fn check_calm(&mut self, now: Now, out: &mut Effects) {
        let (Some(signer), Some(index)) = (self.signer.clone(), self.index_of(self.id)) else { return };
        self.calm_since = self.monitor.calm_from().map_or(self.calm_since, |calm| self.calm_since.max(calm));
        if self.calm_since > now.mono {
            self.calm[index] = None;
        }
        if self.calm_at().is_some_and(|at| at <= now.mono) {
            self.calm[index] = Some(signer.sign(&calm(&self.config.domain(self.era, 2, Family::Hybrid))));
            self.broadcast_calm(out);
        }
        if !self.has_requested_leave {
            self.request_leave(now, out);
        }
    }

    /// Broadcasts all `Calm` statements that this replica has collected.
    pub(super) fn broadcast_calm(&self, out: &mut Effects) {
        let known = self.quorum.voters().iter().zip(&self.calm);
        let list: Vec<(NodeId, Signature)> = known.filter_map(|(voter, signed)| Some((*voter, (*signed)?))).collect();
        if !list.is_empty() && self.bft.as_ref().is_some_and(|bft| bft.ended().is_none()) {
            self.broadcast(&Message::Calm(list), None, out);
        }
    }

    pub(super) fn on_calm(&mut self, words: &[(NodeId, Signature)]) {
        for (by, signature) in words {
            if let Some(index) = self.index_of(*by).filter(|_| *by != self.id) {
                self.calm[index] = Some(*signature);
            }
        }
    }

    /// Submits a quorum of `Calm` statements as a request to end PBFT.
    pub(super) fn request_leave(&mut self, now: Now, out: &mut Effects) {
        let Some(signer) = self.signer.clone() else { return };
        if self.bft.as_ref().is_none_or(|bft| bft.ended().is_some()) {
            return;
        }
        let needed = if self.on(Rule::HybridLeaveOnWordsOfQuorum) { self.quorum.needed() as usize } else { 1 };
        let known = self.quorum.voters().iter().zip(&self.calm);
        let mut words: Vec<(NodeId, Signature)> =
            known.filter_map(|(voter, signed)| Some((*voter, (*signed)?))).collect();
        words.truncate(needed);
        let Some(payload) = postcard::to_allocvec(&words).ok().filter(|_| words.len() == needed) else { return };
        let (client, number) = (request::client_of(self.id), RequestNumber(self.era + 1));
        let proposal =
            Proposal { client, number, class: DurabilityClass::Critical, tags: Tags::new(), payload: payload.into() };
        let cluster = self.config.settings.bft.cluster;
        let bundle = Bundle::signed(cluster, core::iter::once(proposal).collect(), &*signer);
        self.has_requested_leave = true;
        self.step_bft(now, Input::Requests(vec![Arc::new(bundle)]), out);
    }

    /// Signs and broadcasts the final state once PBFT has ended on this replica.
    fn broadcast_root(&mut self, out: &mut Effects) {
        let (Some(signer), Some(index)) = (self.signer.clone(), self.index_of(self.id)) else { return };
        let Some((checkpoint, _)) = self.bft.as_ref().and_then(|bft| bft.final_state()) else { return };
        if self.roots[index].is_none() {
            let domain = self.config.domain(self.era + 1, 0, Family::Hybrid);
            let sealed = root(checkpoint, &domain);
            self.roots[index] = Some((sealed, signer.sign(&sealed.statement(&domain))));
            self.resend_root(out);
        }
    }

    pub(super) fn resend_root(&self, out: &mut Effects) {
        if let Some(own) = self.index_of(self.id).and_then(|index| self.roots[index]) {
            self.broadcast(&Message::Root(Box::new(own)), None, out);
        }
    }

    /// Records a replica's signature on the final state. It replaces that replica's earlier one, which may be from
    /// before a restart with a corrected state machine.
    pub(super) fn on_root(&mut self, now: Now, from: NodeId, signed: (ChainCheckpoint, Signature)) {
        let is_sound = signed.0 == root(signed.0.checkpoint, &self.config.domain(self.era + 1, 0, Family::Hybrid));
        match self.index_of(from) {
            Some(index) if is_sound => self.roots[index] = Some(signed),
            Some(_) | None => self.suspect(from, now),
        }
    }

    /// Looks for a quorum that has signed the same final state. The next era starts from it.
    fn count_roots(&mut self, now: Now) {
        let voters = self.quorum.voters();
        let known = || voters.iter().zip(&self.roots).filter_map(|(voter, signed)| Some((*voter, (*signed)?)));
        let same = |sealed: ChainCheckpoint| known().filter(move |(_, signed)| signed.0 == sealed);
        let is_enough = |sealed: &ChainCheckpoint| {
            let proven = self.quorum.is_quorum(same(*sealed).map(|(voter, _)| voter));
            proven || !self.on(Rule::HybridReturnFromProven)
        };
        let Some(sealed) = known().map(|(_, signed)| signed.0).find(is_enough) else { return };
        let signatures = same(sealed).map(|(voter, signed)| (voter, signed.1));
        let certificate = Certificate::of(signatures, self.quorum.needed());
        // A sole voter has the state itself.
        let Some(from) = certificate.voters().find(|voter| *voter != self.id || voters.len() == 1) else { return };
        let proof = StableCheckpoint { checkpoint: sealed.checkpoint, certificate };
        let stable = Arc::new(Stable { proof, chain: sealed.chain });
        self.record_era_proof(now, EraProof { era: self.era + 1, from, stable });
    }

    /// Enters the next era immediately if this replica has both its proof and its initial state.
    fn enter_next_era(&mut self, now: Now, out: &mut Effects) {
        let Some((checkpoint, snapshot)) = self.bft.as_ref().and_then(|bft| bft.final_state()) else { return };
        let Some(EraProof { era, stable, .. }) = self.proof_of_end().cloned() else { return };
        if stable.proof.checkpoint == checkpoint {
            self.enter(now, era, Some(&stable), Some(snapshot), out);
        } else if self.on(Rule::HybridReturnFromProven) {
            out.diverged(checkpoint.index);
        }
    }

    /// The proof of the next era, if it is for the sequence number at which PBFT has ended on this replica.
    fn proof_of_end(&self) -> Option<&EraProof> {
        let end = self.bft.as_ref()?.ended()?;
        self.next.as_ref().filter(|next| next.rank() == (self.era + 1, end))
    }

    /// Whether the state machine is computing the proven final state, so that a state transfer is needless.
    pub(super) fn awaits_final_state(&self) -> bool {
        let Some(bft) = &self.bft else { return false };
        let has_ended = self.proof_of_end().is_some() && self.on(Rule::HybridLeaveEndsInstance);
        has_ended && bft.final_state().is_none() && bft.status_summary().durable >= bft.log().last_index()
    }

    /// The index of PBFT's final state, if the replicas have signed different ones.
    pub(super) fn disputed_root(&self) -> Option<LogIndex> {
        let (own, _) = self.bft.as_ref()?.final_state()?;
        let votes = self.roots.iter().flatten().map(|(sealed, _)| sealed.checkpoint);
        own.is_disputed(votes, &self.quorum, true).then_some(own.index)
    }

    /// Whether PBFT has ended on this replica, which is now waiting for a quorum to sign the final state.
    pub(super) fn is_leaving(&self) -> bool {
        self.phase() == Phase::Bft && self.bft.as_ref().is_some_and(|bft| bft.ended().is_some())
    }
}
