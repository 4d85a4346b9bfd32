//! Builds the vote grids that PBFT and the hybrid share.

use quorumscope_core::crypto::Hash256;
use quorumscope_core::internal::small_sort;
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::record::Detail;
use quorumscope_core::types::{NodeId, Sequence, Term};

use crate::presentation::members::MemberStatus;
use crate::presentation::view_model::{
    Board, Grid, VoteColumn, VoteGroup, VoteProgress, is_running, member_status_label,
};
use crate::text::{Count, TemplateValue as _, text};
use crate::view::{NodeView, View};

/// Builds a replica's heading and groups from its status.
type BuildGridContent<'a> = &'a dyn Fn(&NodeView, &Detail, &ByzantineQuorum) -> Option<(String, Vec<VoteGroup>)>;

/// Builds one grid per replica. The grid of a replica that is down is empty.
pub(crate) fn replica_grids(view: &View, build_content: BuildGridContent<'_>) -> Board {
    let quorum = ByzantineQuorum::new(&view.voters, false);
    let mut grids: Vec<Grid> =
        view.nodes.iter().map(|(id, node)| replica_grid(view, *id, node, &quorum, build_content)).collect();
    label_batches(&mut grids);
    Board::Grids(grids)
}

fn replica_grid(
    view: &View,
    id: NodeId,
    node: &NodeView,
    quorum: &ByzantineQuorum,
    build_content: BuildGridContent<'_>,
) -> Grid {
    let is_up = is_running(node);
    let (activity, mut groups) = match node.status.detail.as_deref() {
        Some(detail) if is_up => build_content(node, detail, quorum).unwrap_or_default(),
        _ => (String::new(), Vec::new()),
    };

    // A non-voter, or a replica in an earlier epoch, has no votes of this epoch to show.
    let is_voter = quorum.is_voter(id);
    let epoch = node.epoch();
    if !is_voter || epoch < view.epoch {
        groups.clear();
    }

    let description = match view.member_status(id) {
        status @ (MemberStatus::Standby | MemberStatus::Retired) => member_status_label(status).to_owned(),
        _ if epoch < view.epoch => text!("still in epoch {epoch}", epoch),
        _ if epoch > 0 => text!("epoch {epoch}, {activity}", epoch, activity),
        _ => activity,
    };
    Grid {
        node: id,
        up: is_up,
        term: node.status.term,
        description,
        is_voter,
        rows: quorum.voters().to_vec(),
        groups,
        certificate: None,
        new_view: None,
    }
}

/// Assigns letters to conflicting digests at the same position. A position is scoped to one instance and one protocol,
/// so the same sequence number in another instance or protocol is not a conflict.
fn label_batches(grids: &mut [Grid]) {
    let mut digests: Vec<(Position, Vec<Hash256>)> = Vec::new();
    for grid in &*grids {
        for group in &grid.groups {
            let Some(hash) = group.hash else { continue };
            let position = Position::new(grid.term, group);
            match digests.iter_mut().find(|(other, _)| *other == position) {
                Some((_, hashes)) if hashes.contains(&hash) => {}
                Some((_, hashes)) => hashes.push(hash),
                None => digests.push((position, vec![hash])),
            }
        }
    }

    // The letters match those of the votes in flight.
    for (_, hashes) in &mut digests {
        small_sort::sort(hashes, |a, b| a < b);
    }

    for grid in grids {
        let term = grid.term;
        for group in &mut grid.groups {
            let position = Position::new(term, group);
            let conflict = digests.iter().find(|(other, hashes)| *other == position && hashes.len() > 1);
            let rank = conflict.and_then(|(_, hashes)| hashes.iter().position(|hash| Some(*hash) == group.hash));
            group.batch = rank.and_then(|rank| ('A'..='Z').nth(rank));
        }
    }
}

/// The position of a batch in the agreed order.
#[derive(PartialEq)]
struct Position {
    instance: u64,
    label: String,
    /// The letter of the first column, which identifies the protocol.
    first_column: Option<&'static str>,
}

impl Position {
    fn new(term: Term, group: &VoteGroup) -> Self {
        let first_column = group.columns.first().map(|column| column.letter);
        Self { instance: term.instance(), label: group.label.clone(), first_column }
    }
}

/// Formats the number of requests in a batch or block.
pub(crate) fn format_request_count(request_count: u64) -> String {
    if request_count == 0 { "no requests".into() } else { Count::Requests(request_count).text() }
}

/// Builds the group for one sequence number.
pub(crate) fn sequence_group(
    sequence: Sequence,
    hash: Option<Hash256>,
    request_count: Option<u64>,
    (progress, state): (VoteProgress, &str),
    columns: Vec<VoteColumn>,
) -> VoteGroup {
    let requests = request_count.map_or_else(|| "requests not received yet".into(), format_request_count);
    let description = text!("sequence number {sequence}: {requests}, {state}", sequence, requests, state);
    VoteGroup { label: sequence.to_string(), description, value: String::new(), hash, batch: None, progress, columns }
}

/// Builds a single-column group that counts the votes for leaving a view or protocol.
pub(crate) fn single_column_group(label: String, description: String, column: VoteColumn) -> VoteGroup {
    let progress = if column.has_quorum { VoteProgress::Partial } else { VoteProgress::Open };
    VoteGroup { label, description, value: String::new(), hash: None, batch: None, progress, columns: vec![column] }
}
