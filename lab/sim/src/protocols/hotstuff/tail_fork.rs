//! A Byzantine leader that leaves out the last certified block (tail forking).
//!
//! Only the previous leader and the attacker have that block's QC. The attacker keeps it back and proposes a block that
//! extends the block's parent. Replicas reject this proposal, because it does not prove that the previous view has
//! ended. They then time out in that view, and the attacker proposes again with a certificate of their timeouts. The
//! second proposal is valid. It orphans a block that no replica has committed.

use std::sync::Arc;

use quorumscope_core::protocols::hotstuff::{Block, Message, Timeout, TimeoutCertificate, timeout_statement};
use quorumscope_core::replica::{Batch, Certificate};
use quorumscope_core::types::{NodeId, Term};

use super::attacks::{Replica, known_blocks, sign_vote, signing_domain};
use super::rival::{own_proposal, sign_proposal};
use crate::adversary::Attacker;

/// Moves the attacker's proposal from its parent to its grandparent.
pub(super) fn skip_parent(message: &Message, attacker: &mut Attacker<'_, Replica>) -> Option<Vec<Message>> {
    let honest = own_proposal(message, attacker)?;
    let parent = known_blocks(attacker).into_iter().find(|block| block.hash() == honest.block.parent())?;
    let fork = Block::new(honest.block.view(), Arc::clone(parent.justify()), honest.block.batch().clone());
    Some(vec![sign_proposal(fork, honest.entered_by.clone(), attacker)])
}

/// Proposes a sibling of the block of `view` and votes for it. Returns `None` unless the attacker leads the next view
/// and can complete the received timeouts of `view` to a certificate.
pub(super) fn fork_after_timeouts(view: Term, attacker: &mut Attacker<'_, Replica>) -> Option<Vec<(NodeId, Message)>> {
    let plan = attacker.plan;
    let leads_next = view < Term::MAX && plan.quorum.primary_of(view.next()) == Some(attacker.me);
    if !leads_next {
        return None;
    }
    let omitted_block = known_blocks(attacker).into_iter().find(|block| block.view() == view)?;
    let justify = Arc::clone(omitted_block.justify());
    let own_statement = timeout_statement(&signing_domain(attacker), view, justify.view);

    // Collect each voter's highest certified view and timeout signature.
    let memory = attacker.history;
    let mut signatures = Vec::new();
    for voter in plan.quorum.voters().iter().copied() {
        if plan.byzantine.contains(&voter) {
            signatures.push((voter, justify.view, attacker.signature(voter, &own_statement)));
            continue;
        }
        let received = (0..).map_while(|index| memory.sender_at(index).zip(memory.message_at(index)));
        let mut timeouts =
            received.filter(|(sender, _)| *sender == voter).filter_map(|(_, message)| timeout_in(message));
        if let Some(timeout) = timeouts.find(|timeout| timeout.view == view && timeout.high.view <= justify.view) {
            signatures.push((voter, timeout.high.view, timeout.signature));
        }
    }

    let needed = plan.quorum.needed();
    let signatures = signatures.get(..needed as usize)?;
    let certificate =
        Certificate::from_signatures(signatures.iter().map(|(voter, _, signature)| (*voter, *signature)), needed);
    let timeout_certificate =
        TimeoutCertificate { view, highs: signatures.iter().map(|(_, high, _)| *high).collect(), certificate };

    let fork = Block::new(view.next(), justify, Batch::null());
    let own_vote = Message::Vote(sign_vote(fork.view(), fork.hash(), attacker));
    let proposal = sign_proposal(fork, Some(Arc::new(timeout_certificate)), attacker);
    let peers = plan.quorum.voters().iter().filter(|voter| **voter != attacker.me);
    Some(peers.flat_map(|peer| [(*peer, proposal.clone()), (*peer, own_vote.clone())]).collect())
}

/// The timeout in a message of any epoch.
fn timeout_in(message: &Message) -> Option<&Timeout> {
    match message {
        Message::Timeout(timeout) => Some(timeout),
        Message::Later { message, .. } => timeout_in(message),
        _ => None,
    }
}
