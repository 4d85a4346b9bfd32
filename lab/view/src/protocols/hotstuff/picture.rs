//! HotStuff's data in the cluster picture.

use quorumscope_core::crypto::Hash256;
use quorumscope_core::protocols::hotstuff::Message;
use quorumscope_core::record::{AnyHard, AnyMessage, Detail};
use quorumscope_core::replica::Batch;
use quorumscope_lab::state::NodeView;

use crate::View;
use crate::protocols::pbft::picture::{accept_batch, batch_message_label};
use crate::text::text;
use crate::view_model::{AcceptedEntry, MessageContext, MessageLabel};

pub(super) fn message_label(message: &AnyMessage, context: MessageContext<'_>) -> Option<MessageLabel> {
    let AnyMessage::HotStuff(message) = message else { return None };
    let mut message: &Message = message;
    while let Message::Later { message: inner, .. } = message {
        message = inner;
    }
    if let Message::Vote(vote) = message {
        let label = MessageLabel::named(text!("Vote {view}", view = vote.view));
        return Some(label.voting_for(stored_batch(context.view, vote.block)?, context.view));
    }
    let Message::Proposal(proposal) = message else { return None };
    let view = proposal.block.view();
    Some(batch_message_label(&text!("Proposal {view}", view), proposal.block.batch(), view))
}

/// The batch of the block with this `hash`, from any replica that stores it.
pub(super) fn stored_batch(view: &View, hash: Hash256) -> Option<&Batch> {
    for node in view.nodes.values() {
        if let Some(AnyHard::HotStuff(hard)) = &node.hard
            && let Some(block) = hard.blocks.iter().rfind(|block| block.hash() == hash)
        {
            return Some(block.batch());
        }
    }
    None
}

/// The requests in the blocks that a replica holds above its newest committed block.
pub(super) fn accepted_entries(node: &NodeView) -> Vec<AcceptedEntry> {
    let Some(Detail::HotStuff(replica)) = node.status.detail.as_deref() else { return Vec::new() };
    let Some(AnyHard::HotStuff(hard)) = &node.hard else { return Vec::new() };
    let committed_view = replica.blocks.iter().filter(|block| block.committed).map(|block| block.view).max();
    let mut accepted = Vec::new();
    for block in replica.blocks.iter().filter(|block| block.requests > 0 && Some(block.view) > committed_view) {
        if let Some(stored) = hard.blocks.iter().rfind(|stored| stored.hash() == block.hash) {
            accept_batch(&mut accepted, node, (stored.batch(), stored.view()), block.certified);
        }
    }
    accepted
}
