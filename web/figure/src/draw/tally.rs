//! Draws each node's vote tally for a round: beside its lane, or below the lanes on a phone.
//!
//! The tallies come from the board, so they show the state that the node reports and are not inferred from the arrows.

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::NodeId;
use quorumscope_lab::presentation::chart::{Chart, VoteLocation};
use quorumscope_lab::presentation::view_model::{self, Board, Grid, Row, VoteColumn, VoteMark, VoteProgress};
use quorumscope_lab::view::View;

use super::text_fit::{MARGIN, SMALL, first_fit, label, lines, scaled, small};
use super::{board, chain, lanes, wording};
use crate::scene::geometry::Point;
use crate::scene::layout::Anchor;
use crate::scene::steps::{RoundLayout, TALLY_ROW, TallyPosition, cell};
use crate::shape::colour::{FOREGROUND, GOOD, MUTED, SOFT};
use crate::shape::{Shape, font};

/// The number of a replica's sequence numbers that are searched for the round's votes.
const POSITIONS: usize = 16;
/// The width of the node name in front of a tally below the lanes, in pixels.
const NAME: f64 = 24.0;

pub(super) fn draw(view: &View, chart: &Chart, steps: &RoundLayout) -> Vec<Shape> {
    let half = (steps.frame.size.width - MARGIN) / 2.0;
    let width = match steps.aside {
        TallyPosition::Nowhere => return Vec::new(),
        TallyPosition::Chain(at, size) => {
            let (shapes, height) = chain::without_legend(view, size.width);
            return scaled(shapes, at, (size.height / height).min(1.0));
        }
        TallyPosition::Beside(_, width) => width,
        TallyPosition::Below(_) => half - NAME,
    };
    let line = if let TallyPosition::Below(_) = steps.aside { 13.0 } else { (steps.frame.pitch() / 2.0).min(13.0) };
    let mut key = None;
    let (heading, tallies): (Vec<Shape>, Vec<(NodeId, Vec<Shape>)>) = match view_model::board(view, POSITIONS) {
        Some(Board::Grids(grids)) => {
            key = chart.votes.as_ref().and_then(|votes| half_cell(&grids, votes, width));
            let tallies = grids.iter().map(|grid| (grid.node, votes(view, chart, grid, (width, line))));
            (
                chart.votes.as_ref().map(|_| voters(&view.voters, cell(view.voters.len()))).unwrap_or_default(),
                tallies.collect(),
            )
        }
        Some(Board::Table(table)) => {
            let name = table.columns.last().map(|last| wording::instance(&last.label));
            let heading = name.map(|name| label(Point::default(), name, small(MUTED)));
            (
                heading.into_iter().collect(),
                table.rows.iter().map(|row| (row.node, values(row, (width, line)))).collect(),
            )
        }
        Some(Board::Tree(_)) | None => return Vec::new(),
    };
    let (mut shapes, is_ahead) = (Vec::new(), !steps.begun && chart.votes.is_some());
    let mut put = |at: Point, parts: Vec<Shape>, test: &str| {
        shapes.push(Shape::placed(at, 1.0, parts).class_if(is_ahead, "ahead").test(test))
    };
    let names = |node: NodeId| format!("tally-{node}");
    if let TallyPosition::Below(top) = steps.aside {
        put(Point::new(MARGIN + NAME, top + 7.0), heading, "tallies");
        if let Some(key) = key {
            put(Point::new(MARGIN + NAME + half, top + 7.0), key, "half-cell");
        }
        for (number, (node, mut parts)) in tallies.into_iter().enumerate() {
            let at = Point::new(MARGIN + NAME + (number % 2) as f64 * half, top + 14.0);
            parts.push(label(
                Point::new(-5.0, 0.0),
                node.to_string(),
                font(FOREGROUND, 11.0).bold().anchor(Anchor::End),
            ));
            put(at.moved(0.0, ((number / 2) as f64 + 0.5) * TALLY_ROW), parts, &names(node));
        }
        return shapes;
    }
    let left = steps.x(steps.shown.len().max(1)) + 8.0;
    let at = |lane: Endpoint| Point::new(left, steps.frame.y(lane).unwrap_or_default());
    put(Point::new(left, steps.top + 13.0), heading, "tallies");
    if let Some(key) = key {
        put(Point::new(left, steps.frame.ends.1 + 7.0), key, "half-cell");
    }
    for (node, parts) in tallies {
        put(at(Endpoint::Node(node)), parts, &names(node));
    }
    for (client, number) in chart.votes.iter().flat_map(|votes| &votes.requests) {
        let operations = view.clients.get(client).map_or(&[][..], |client| &client.operations);
        let heard =
            operations.iter().rfind(|operation| operation.number == *number).map(|operation| &operation.replies);
        let is_first = chart.votes.as_ref().and_then(|votes| votes.requests.iter().find(|(of, _)| of == client));
        let best = heard.and_then(|heard| heard.iter().max_by_key(|heard| heard.equal));
        if let Some(best) = best.filter(|_| is_first == Some(&(*client, *number))) {
            let font = small(if best.equal < best.needed { SOFT } else { GOOD });
            let text = font.fit(&wording::replies(best.equal, best.needed), width);
            put(at(Endpoint::Client(*client)), vec![label(Point::default(), text, font)], "replies");
        }
    }
    shapes
}

/// Draws the legend for half-filled cells, if any tally has one.
fn half_cell(grids: &[Grid], votes: &VoteLocation, width: f64) -> Option<Vec<Shape>> {
    let groups = grids.iter().filter(|grid| grid.up && grid.votes).filter_map(|grid| group(grid, votes));
    let mut columns = groups.flat_map(|group| group.columns.iter().rev().take(votes.phases.len()));
    let text = first_fit([wording::COUNTS.into(), wording::COUNTS_SHORT.into()], small(MUTED), width - 14.0);
    (!text.is_empty() && columns.any(|column| column.marks.contains(&VoteMark::Counts))).then(|| {
        let mut shapes = board::mark(VoteMark::Counts, false, Point::new(0.0, -5.0), (10.0, 10.0), SOFT);
        shapes.push(label(Point::new(14.0, 0.0), text, small(MUTED)));
        shapes
    })
}

/// Draws the voter numbers above tally cells that are `side` pixels apart.
pub(super) fn voters(voters: &[NodeId], side: f64) -> Vec<Shape> {
    let font = font(SOFT, SMALL);
    let number = |(place, voter): (usize, &NodeId)| {
        let text = voter.0.to_string();
        (font.width(&text) < side).then(|| label(Point::new((place as f64 + 0.5) * side - 1.0, 0.0), text, font))
    };
    let mut shapes: Vec<Shape> = voters.iter().enumerate().filter_map(number).collect();
    shapes.push(label(Point::new(side * voters.len() as f64 + 4.0, 0.0), wording::VOTES_FROM, small(MUTED)));
    shapes
}

/// Draws one row of cells per voting phase, vertically centred on the origin.
fn votes(view: &View, chart: &Chart, grid: &Grid, (width, line): (f64, f64)) -> Vec<Shape> {
    let said = |text: &str| match small(MUTED).width(text) > width && line > 12.0 {
        true => lines(Point::new(0.0, -6.0), text, small(MUTED), width, 2),
        false => lines(Point::default(), text, small(MUTED), width, 1),
    };
    let Some(votes) = chart.votes.as_ref().filter(|_| grid.up && grid.votes) else {
        return said(if grid.up { &grid.description } else { wording::DOWN });
    };
    let group = group(grid, votes);
    // A replica reports no votes for a finished round, or for a view change that it has not requested.
    if group.is_none() && chart.has_reached(grid.node, view.at) {
        return said(&grid.description);
    }
    let (side, count) = (cell(grid.rows.len()), votes.phases.len());
    let mut shapes = Vec::new();
    for (row, (phase, reached)) in votes.phases.iter().enumerate() {
        let column: Option<&VoteColumn> =
            group.and_then(|group| group.columns.get((group.columns.len() + row).checked_sub(count)?));
        let (y, colour) = ((row as f64 - (count - 1) as f64 / 2.0) * line, lanes::colour(votes.term));
        for place in 0..grid.rows.len() {
            let mark = column.and_then(|column| column.marks.get(place).copied()).unwrap_or(VoteMark::Awaited);
            let mark = if mark == VoteMark::Never { VoteMark::Awaited } else { mark };
            let corner = Point::new(place as f64 * side, y - line / 2.0 + 1.5);
            shapes.extend(board::mark(mark, false, corner, (side - 2.5, line - 3.0), colour));
        }
        let text = column.map_or_else(|| (*phase).into(), |column| wording::tally(phase, reached, column));
        let batch = group.and_then(|group| group.batch).map(|letter| format!(" {letter}")).unwrap_or_default();
        let font = if column.is_some_and(|column| column.full) { small(colour).bold() } else { small(MUTED) };
        let left = side * grid.rows.len() as f64 + 4.0;
        let font = if font.width(&text) + font.width(&batch) > width - left { small(font.colour) } else { font };
        let count = column.map(wording::of).unwrap_or_default();
        shapes.push(label(Point::new(left, y), first_fit([text + &batch, count + &batch], font, width - left), font));
    }
    shapes
}

fn group<'a>(grid: &'a Grid, votes: &VoteLocation) -> Option<&'a view_model::VoteGroup> {
    // View-change votes name their view. All other votes belong to the replica's current view.
    let is_in_term = grid.term.within_instance() == votes.term.within_instance();
    grid.groups.iter().find(|group| group.label == votes.label && (is_in_term || group.columns.len() == 1))
}

/// Draws a node's promise and its value for the latest Paxos instance.
fn values(row: &Row, (width, line): (f64, f64)) -> Vec<Shape> {
    let Some(last) = row.cells.last().filter(|_| row.up) else {
        return vec![label(Point::default(), wording::DOWN, small(MUTED))];
    };
    let (font, text) = match last.reached {
        VoteProgress::Done => (small(GOOD), wording::chosen(&last.text)),
        VoteProgress::Half | VoteProgress::Open => {
            (small(if last.text.is_empty() { MUTED } else { FOREGROUND }), wording::accepted(&last.text))
        }
    };
    vec![
        label(Point::new(0.0, -line / 2.0), small(SOFT).fit(&row.note, width), small(SOFT)),
        label(Point::new(0.0, line / 2.0), font.fit(&text, width), font).title(&last.description),
    ]
}
