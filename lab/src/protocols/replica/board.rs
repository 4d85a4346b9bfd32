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
use crate::text::{Count, Value as _, text};
use crate::view::{NodeView, View};

/// Builds a replica's heading and groups from its status.
type Content<'a> = &'a dyn Fn(&NodeView, &Detail, &ByzantineQuorum) -> Option<(String, Vec<VoteGroup>)>;

/// Builds one grid per replica. The grid of a replica that is down is empty.
pub(crate) fn grids(view: &View, content: Content<'_>) -> Board {
    let quorum = ByzantineQuorum::new(&view.voters, false);
    let mut grids: Vec<Grid> = view.nodes.iter().map(|(id, node)| grid(view, *id, node, &quorum, content)).collect();
    label_batches(&mut grids);
    Board::Grids(grids)
}

fn grid(view: &View, id: NodeId, node: &NodeView, quorum: &ByzantineQuorum, content: Content<'_>) -> Grid {
    let is_up = is_running(node);
    let (activity, mut groups) = match node.status.detail.as_deref() {
        Some(detail) if is_up => content(node, detail, quorum).unwrap_or_default(),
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
        votes: is_voter,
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
            let position = Position::of(grid.term, group);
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
            let position = Position::of(term, group);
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
    fn of(term: Term, group: &VoteGroup) -> Self {
        let first_column = group.columns.first().map(|column| column.letter);
        Self { instance: term.instance(), label: group.label.clone(), first_column }
    }
}

/// Formats the number of requests in a batch or block.
pub(crate) fn requests(count: u64) -> String {
    if count == 0 { "no requests".into() } else { Count::Requests(count).text() }
}

/// Builds the group for one sequence number.
pub(crate) fn slot(
    sequence: Sequence,
    hash: Option<Hash256>,
    count: Option<u64>,
    (reached, state): (VoteProgress, &str),
    columns: Vec<VoteColumn>,
) -> VoteGroup {
    let requests = count.map_or_else(|| "requests not received yet".into(), requests);
    let description = text!("sequence number {sequence}: {requests}, {state}", sequence, requests, state);
    VoteGroup { label: sequence.to_string(), description, value: String::new(), hash, batch: None, reached, columns }
}

/// Builds a single-column group that counts the votes for leaving a view or protocol.
pub(crate) fn tally(label: String, description: String, column: VoteColumn) -> VoteGroup {
    let reached = if column.full { VoteProgress::Half } else { VoteProgress::Open };
    VoteGroup { label, description, value: String::new(), hash: None, batch: None, reached, columns: vec![column] }
}
