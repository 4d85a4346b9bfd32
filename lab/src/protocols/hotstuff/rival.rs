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

use super::attacks::{Replica, domain, known, vote};
use crate::adversary::Attacker;

/// Builds a certificate for a statement.
type Certify = fn(&mut Attacker<'_, Replica>, &Statement) -> Certificate;

/// Proposes a block that extends genesis, with a QC in which only the attackers' signatures are valid.
pub(super) fn forged(message: &Message, attacker: &mut Attacker<'_, Replica>) -> Option<Vec<Message>> {
    after_nothing(message, attacker, |attacker, statement| attacker.certificate(|_| statement.clone()))
}

/// Like `forged`, but the certificate repeats the attacker's signature.
pub(super) fn signed_thrice(message: &Message, attacker: &mut Attacker<'_, Replica>) -> Option<Vec<Message>> {
    after_nothing(message, attacker, |attacker, statement| {
        let needed = attacker.plan.quorum.needed();
        let own = (attacker.me, attacker.sign(statement));
        repeated(&vec![own; needed as usize])
    })
}

/// A certificate that may repeat signers. An honest certificate has each signer once.
fn repeated(signed: &[(NodeId, Signature)]) -> Certificate {
    let read = postcard::to_allocvec(signed).ok().and_then(|bytes| postcard::from_bytes(&bytes).ok());
    read.unwrap_or_default()
}

fn after_nothing(message: &Message, attacker: &mut Attacker<'_, Replica>, sign: Certify) -> Option<Vec<Message>> {
    let honest = own_proposal(message, attacker)?;
    let view = honest.block.view();
    let lie = Block::new(view, Arc::new(QuorumCertificate::genesis()), honest.block.batch().clone());
    if lie.hash() == honest.block.hash() {
        return None;
    }
    let domain = domain(attacker);
    let names_view = attacker.config.rules.on(Rule::HotStuffCertificateNamesView);
    let before = Term(view.0.checked_sub(1)?);
    let entered_by = (before > Term(0)).then(|| {
        let certificate = sign(attacker, &timeout_statement(&domain, before, Term(0)));
        let highs = certificate.signatures().iter().map(|_| Term(0)).collect();
        Arc::new(TimeoutCertificate { view: before, highs, certificate })
    });
    let certificate = sign(attacker, &vote_statement(&domain, view, &lie.hash(), names_view));
    let certified = QuorumCertificate { view, block: lie.hash(), certificate };
    Some(vec![propose(lie, entered_by, attacker), Message::Certificate(Arc::new(certified))])
}

/// Proposes a block that extends the oldest known QC, relabelled with the previous view. The attacker also votes for
/// the block.
pub(super) fn renamed(message: &Message, attacker: &mut Attacker<'_, Replica>) -> Option<Vec<Message>> {
    let honest = own_proposal(message, attacker)?;
    let highest = honest.block.justify();
    let older = known(attacker).into_iter().map(|block| block.justify());
    let older = older.filter(|proof| Term(0) < proof.view && proof.view < highest.view);
    let oldest = older.min_by_key(|proof| proof.view)?.as_ref().clone();
    let view = Term(honest.block.view().0.checked_sub(1)?);
    let justify = Arc::new(QuorumCertificate { view, ..oldest });
    let lie = Block::new(honest.block.view(), justify, honest.block.batch().clone());
    let own = vote(lie.view(), lie.hash(), attacker);
    Some(vec![propose(lie, None, attacker), Message::Vote(own)])
}

/// Proposes the honest block with its log time set to zero.
pub(super) fn with_zero_log_time(message: &Message, attacker: &mut Attacker<'_, Replica>) -> Option<Vec<Message>> {
    let honest = own_proposal(message, attacker)?;
    let block = &honest.block;
    block.batch().log_time()?;
    let batch = Batch::new(Some(WallTime(0)), block.batch().bundles().to_vec());
    let lie = Block::new(block.view(), Arc::clone(block.justify()), batch);
    Some(vec![propose(lie, honest.entered_by.clone(), attacker)])
}

/// Returns the proposal if the attacker leads its view. Proposals relayed for other leaders are not altered.
pub(super) fn own_proposal<'a>(message: &'a Message, attacker: &Attacker<'_, Replica>) -> Option<&'a Proposal> {
    let Message::Proposal(honest) = message else { return None };
    (attacker.plan.quorum.primary_of(honest.block.view()) == Some(attacker.me)).then_some(honest.as_ref())
}

pub(super) fn propose(
    block: Block,
    entered_by: Option<Arc<TimeoutCertificate>>,
    attacker: &mut Attacker<'_, Replica>,
) -> Message {
    let signature = attacker.sign(&proposal_statement(&domain(attacker), block.view(), &block.hash()));
    Message::Proposal(Arc::new(Proposal { block: Arc::new(block), signature, entered_by }))
}
