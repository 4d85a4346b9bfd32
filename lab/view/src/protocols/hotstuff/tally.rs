//! The tally of a HotStuff replica.
//!
//! Only the leader of a view receives its votes. A quorum of them forms a QC and ends the view, so a replica shows the
//! signers of that QC until it votes in the next view.

use quorumscope_core::protocols::hotstuff::BlockStatus;
use quorumscope_core::record::{AnyHard, Detail, Role};
use quorumscope_core::types::{NodeId, Term};

use super::board::request_labels;
use super::picture::stored_batch;
use crate::View;
use crate::protocols::replica::board::current_quorum;
use crate::text::text;
use crate::view_model::{SeatRow, Standing, Tally, TallyContext, Topic, summarize_requests};

pub(super) fn replica_tally(context: TallyContext<'_>) -> Option<Tally> {
    let TallyContext { view, node, .. } = context;
    let Detail::HotStuff(replica) = node.status.detail.as_deref()? else { return None };
    let quorum = current_quorum(context)?;

    if node.status.role == Role::Leader && !node.status.votes.is_empty() {
        let senders: Vec<NodeId> = node.status.votes.iter().map(|(voter, _)| *voter).collect();
        let row = SeatRow::new("votes", quorum.voters(), &senders, quorum.needed());
        // A quorum for one block would have ended the view.
        let standing = row.standing(Standing::Waiting("votes differ"));
        let block = replica.blocks.iter().find(|block| block.view == replica.view);
        let subject = subject(view, block, replica.view);
        return Some(Tally { topic: Topic::Block, subject, term: node.status.term, rows: vec![row], standing });
    }

    let Some(AnyHard::HotStuff(hard)) = &node.hard else { return None };
    let qc = hard.high.as_ref()?;
    if qc.view == Term(0) || qc.view.next() != replica.view || replica.voted >= replica.view {
        return None;
    }
    let signers: Vec<NodeId> = qc.certificate.voters().collect();
    let row = SeatRow::new("votes", quorum.voters(), &signers, quorum.needed());
    let block = replica.blocks.iter().find(|block| block.hash == qc.block);
    let term = qc.view.in_instance(node.status.term.instance());
    Some(Tally::with_row(Topic::Block, subject(view, block, qc.view), term, row, "QC"))
}

/// The requests of a block, or else its view.
fn subject(view: &View, block: Option<&BlockStatus>, block_view: Term) -> String {
    if let Some(label) = block.and_then(|block| view.disputed_label(stored_batch(view, block.hash)?)) {
        return label;
    }
    let labels = block.map(|block| request_labels(view, block)).unwrap_or_default();
    match labels.first() {
        Some(first) => summarize_requests(first, labels.len()),
        None => text!("view {view}", view = block_view),
    }
}
