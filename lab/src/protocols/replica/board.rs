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
pub(crate) fn grids(view: &View, of: Content<'_>) -> Board {
    let quorum = ByzantineQuorum::of(&view.voters, false);
    let grid = |(id, node): (&NodeId, &NodeView)| {
        let up = is_running(node);
        let votes = quorum.is_voter(*id);
        let told = node.status.detail.as_deref().filter(|_| up).and_then(|detail| of(node, detail, &quorum));
        let (mut words, mut groups) = told.unwrap_or_default();

        let epoch = node.epoch();
        // A non-voter, or a replica in an earlier epoch, has no votes of this epoch to show.
        if !votes || epoch < view.epoch {
            groups.clear();
        }
        words = match view.member_status(*id) {
            part @ (MemberStatus::Standby | MemberStatus::Retired) => member_status_label(part).to_owned(),
            _ if epoch < view.epoch => text!("still in epoch {epoch}", epoch),
            _ if epoch > 0 => text!("epoch {epoch}, {doing}", epoch, doing = words),
            _ => words,
        };
        Grid {
            node: *id,
            up,
            term: node.status.term,
            description: words,
            votes,
            rows: quorum.voters().to_vec(),
            groups,
            certificate: None,
            new_view: None,
        }
    };
    let mut grids: Vec<Grid> = view.nodes.iter().map(grid).collect();
    label_batches(&mut grids);
    Board::Grids(grids)
}

/// Assigns letters to conflicting digests at the same position. A position is scoped to one instance and one protocol,
/// so the same sequence number in another instance or protocol is not a conflict.
fn label_batches(grids: &mut [Grid]) {
    type Position = (u64, String, Option<&'static str>);
    let index = |term: Term, group: &VoteGroup| -> Position {
        (term.instance(), group.label.clone(), group.columns.first().map(|column| column.letter))
    };
    let mut known: Vec<(Position, Vec<Hash256>)> = Vec::new();
    for grid in &*grids {
        for group in &grid.groups {
            let (index, Some(hash)) = (index(grid.term, group), group.hash) else { continue };
            match known.iter_mut().find(|(other, _)| *other == index) {
                Some((_, hashes)) if hashes.contains(&hash) => {}
                Some((_, hashes)) => hashes.push(hash),
                None => known.push((index, vec![hash])),
            }
        }
    }
    // The letters match those of the votes in flight.
    known.iter_mut().for_each(|(_, hashes)| small_sort::sort(hashes, |a, b| a < b));
    for grid in grids {
        let term = grid.term;
        for group in &mut grid.groups {
            let at = index(term, group);
            let hashes =
                known.iter().find(|(other, hashes)| *other == at && hashes.len() > 1).map(|(_, hashes)| hashes);
            let number = hashes.and_then(|hashes| hashes.iter().position(|hash| Some(*hash) == group.hash));
            group.batch = number.and_then(|number| ('A'..='Z').nth(number));
        }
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
    let words = text!("sequence number {sequence}: {requests}, {reached}", sequence, requests, reached = state);
    VoteGroup {
        label: sequence.to_string(),
        description: words,
        value: String::new(),
        hash,
        batch: None,
        reached,
        columns,
    }
}

/// Builds a single-column group that counts the votes for leaving a view or protocol.
pub(crate) fn tally(label: String, words: String, column: VoteColumn) -> VoteGroup {
    let reached = if column.full { VoteProgress::Half } else { VoteProgress::Open };
    VoteGroup {
        label,
        description: words,
        value: String::new(),
        hash: None,
        batch: None,
        reached,
        columns: vec![column],
    }
}
