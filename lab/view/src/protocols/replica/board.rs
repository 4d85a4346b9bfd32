//! The parts of tallies and boards that the Byzantine protocols share.

use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::record::Names;
use quorumscope_core::replica::Batch;
use quorumscope_core::types::{LogIndex, Term};
use quorumscope_lab::state::NodeView;

use crate::View;
use crate::members::MemberStatus;
use crate::text::{Count, PlainValue as _, text};
use crate::view_model::{Board, TallyContext, entry_display, is_running, member_status_label, summarize_requests};

/// Builds the board of tallies. `describe_activity` is called for each running voter.
pub(crate) fn tally_board(view: &View, describe_activity: fn(&NodeView, &Names) -> Option<String>) -> Board {
    let mut replicas = Vec::new();
    for (id, node) in &view.nodes {
        let epoch = node.epoch();
        let activity = describe_activity(node, &view.names).unwrap_or_default();
        let description = match view.member_status(*id) {
            _ if !is_running(node) => "not running".into(),
            status @ (MemberStatus::Standby | MemberStatus::Retired) => member_status_label(status).into(),
            _ if node.is_byzantine => "Byzantine".into(),
            _ if epoch < view.epoch => text!("still in epoch {epoch}", epoch),
            _ if epoch > 0 => text!("epoch {epoch}, {activity}", epoch, activity),
            _ => activity,
        };
        replicas.push((*id, description));
    }
    Board::Tallies(replicas)
}

/// The quorum of the newest epoch, or `None` if the node does not vote in that epoch.
pub(crate) fn current_quorum(context: TallyContext<'_>) -> Option<ByzantineQuorum> {
    let quorum = ByzantineQuorum::new(&context.view.voters, context.is_weakened);
    if quorum.is_voter(context.id) && context.node.epoch() == context.view.epoch { Some(quorum) } else { None }
}

/// Formats the number of requests in a batch or block.
pub(crate) fn format_request_count(request_count: u64) -> String {
    if request_count == 0 { "no requests".into() } else { Count::Requests(request_count).text() }
}

/// The requests of a batch in short form: `x=1`, `x=1 +2`, or `null` if there are none.
pub(crate) fn batch_label(view: &View, batch: &Batch) -> String {
    if let Some(label) = view.disputed_label(batch) {
        return label;
    }
    match batch.entries(LogIndex::ZERO, Term(0)).iter().next() {
        Some(first) => summarize_requests(&entry_display(first, &view.names).label, batch.len()),
        None => "null".into(),
    }
}
