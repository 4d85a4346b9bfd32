//! Conflicting blocks from a Byzantine leader.
//!
//! The conflicting block forks the chain or has an invalid log time. Other replicas follow a fork only with a
//! certificate. The attacks supply one by forging signatures, repeating the attacker's signature, or relabelling an old
//! QC.

use std::sync::Arc;

use quorumscope_core::crypto::{Signature, Statement};
use quorumscope_core::protocols::hotstuff::{
    Block, Message, Proposal, QuorumCertificate, TimeoutCertificate, proposal_statement, timeout_statement,
    vote_statement,
};
use quorumscope_core::replica::{Batch, Certificate};
use quorumscope_core::rules::{Rule, Rules as _};
use quorumscope_core::types::{NodeId, Term, WallTime};

use super::attacks::{Replica, known_blocks, sign_vote, signing_domain};
use crate::adversary::Attacker;

/// Builds a certificate for a statement.
type Certify = fn(&mut Attacker<'_, Replica>, &Statement) -> Certificate;

/// Proposes a block that extends genesis, with a QC in which only the attackers' signatures are valid.
pub(super) fn fork_with_forged_signatures(
    message: &Message,
    attacker: &mut Attacker<'_, Replica>,
) -> Option<Vec<Message>> {
    fork_from_genesis(message, attacker, |attacker, statement| attacker.certificate(|_| statement.clone()))
}

/// Like `fork_with_forged_signatures`, but the certificate repeats the attacker's signature.
pub(super) fn fork_with_repeated_signature(
    message: &Message,
    attacker: &mut Attacker<'_, Replica>,
) -> Option<Vec<Message>> {
    fork_from_genesis(message, attacker, |attacker, statement| {
        let needed = attacker.plan.quorum.needed();
        let own_signature = (attacker.me, attacker.sign(statement));
        certificate_with_duplicates(&vec![own_signature; needed as usize])
    })
}

/// A certificate that may repeat signers. An honest certificate has each signer once.
fn certificate_with_duplicates(signatures: &[(NodeId, Signature)]) -> Certificate {
    // The constructor would remove the duplicates, but decoding does not.
    let Ok(bytes) = postcard::to_allocvec(signatures) else { return Certificate::default() };
    postcard::from_bytes(&bytes).unwrap_or_default()
}

fn fork_from_genesis(
    message: &Message,
    attacker: &mut Attacker<'_, Replica>,
    certify: Certify,
) -> Option<Vec<Message>> {
    let honest = own_proposal(message, attacker)?;
    let view = honest.block.view();
    let rival = Block::new(view, Arc::new(QuorumCertificate::genesis()), honest.block.batch().clone());
    if rival.hash() == honest.block.hash() {
        return None;
    }

    let domain = signing_domain(attacker);
    let names_view = attacker.config.rules.on(Rule::HotStuffCertificateNamesView);
    let previous_view = Term(view.0.checked_sub(1)?);
    let entered_by = if previous_view > Term(0) {
        let certificate = certify(attacker, &timeout_statement(&domain, previous_view, Term(0)));
        let highs = certificate.signatures().iter().map(|_| Term(0)).collect();
        Some(Arc::new(TimeoutCertificate { view: previous_view, highs, certificate }))
    } else {
        None
    };

    let certificate = certify(attacker, &vote_statement(&domain, view, &rival.hash(), names_view));
    let quorum_certificate = QuorumCertificate { view, block: rival.hash(), certificate };
    Some(vec![sign_proposal(rival, entered_by, attacker), Message::Certificate(Arc::new(quorum_certificate))])
}

/// Proposes a block that extends the oldest known QC, relabelled with the previous view. The attacker also votes for
/// the block.
pub(super) fn fork_with_relabelled_qc(message: &Message, attacker: &mut Attacker<'_, Replica>) -> Option<Vec<Message>> {
    let honest = own_proposal(message, attacker)?;
    let highest_qc = honest.block.justify();
    let older_qcs = known_blocks(attacker).into_iter().map(|block| block.justify());
    let older_qcs = older_qcs.filter(|qc| Term(0) < qc.view && qc.view < highest_qc.view);
    let oldest_qc = older_qcs.min_by_key(|qc| qc.view)?.as_ref().clone();

    let view = Term(honest.block.view().0.checked_sub(1)?);
    let justify = Arc::new(QuorumCertificate { view, ..oldest_qc });
    let rival = Block::new(honest.block.view(), justify, honest.block.batch().clone());
    let own_vote = sign_vote(rival.view(), rival.hash(), attacker);
    Some(vec![sign_proposal(rival, None, attacker), Message::Vote(own_vote)])
}

/// Proposes the honest block with its log time set to zero.
pub(super) fn propose_with_zero_log_time(
    message: &Message,
    attacker: &mut Attacker<'_, Replica>,
) -> Option<Vec<Message>> {
    let honest = own_proposal(message, attacker)?;
    let block = &honest.block;
    // A batch without a log time has nothing to falsify.
    block.batch().log_time()?;
    let batch = Batch::new(Some(WallTime(0)), block.batch().bundles().to_vec());
    let rival = Block::new(block.view(), Arc::clone(block.justify()), batch);
    Some(vec![sign_proposal(rival, honest.entered_by.clone(), attacker)])
}

/// Returns the proposal if the attacker leads its view. Proposals relayed for other leaders are not altered.
pub(super) fn own_proposal<'a>(message: &'a Message, attacker: &Attacker<'_, Replica>) -> Option<&'a Proposal> {
    let Message::Proposal(honest) = message else { return None };
    let leader = attacker.plan.quorum.primary_of(honest.block.view());
    if leader == Some(attacker.me) { Some(honest.as_ref()) } else { None }
}

pub(super) fn sign_proposal(
    block: Block,
    entered_by: Option<Arc<TimeoutCertificate>>,
    attacker: &mut Attacker<'_, Replica>,
) -> Message {
    let signature = attacker.sign(&proposal_statement(&signing_domain(attacker), block.view(), &block.hash()));
    Message::Proposal(Arc::new(Proposal { block: Arc::new(block), signature, entered_by }))
}
