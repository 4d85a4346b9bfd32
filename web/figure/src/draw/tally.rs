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
const NAME_WIDTH: f64 = 24.0;
/// The maximum height of one line of a tally, in pixels.
const LINE_HEIGHT: f64 = 13.0;

/// The drawn tallies of a round, each relative to its own origin.
struct Tallies {
    heading: Vec<Shape>,
    /// The legend for half-filled cells, if one is needed.
    legend: Option<Vec<Shape>>,
    nodes: Vec<(NodeId, Vec<Shape>)>,
}

/// Draws the tallies at the position that `layout` has chosen.
pub(super) fn draw(view: &View, chart: &Chart, layout: &RoundLayout) -> Vec<Shape> {
    let half_width = (layout.frame.size.width - MARGIN) / 2.0;
    let (width, line_height) = match layout.aside {
        TallyPosition::Nowhere => return Vec::new(),
        TallyPosition::Chain(corner, size) => {
            let (shapes, height) = chain::without_legend(view, size.width);
            return scaled(shapes, corner, (size.height / height).min(1.0));
        }
        TallyPosition::Beside(_, width) => (width, (layout.frame.pitch() / 2.0).min(LINE_HEIGHT)),
        TallyPosition::Below(_) => (half_width - NAME_WIDTH, LINE_HEIGHT),
    };
    let Some(tallies) = Tallies::new(view, chart, width, line_height) else { return Vec::new() };

    let shapes = if let TallyPosition::Below(top) = layout.aside {
        tallies.place_below(top, half_width)
    } else {
        let left = layout.x(layout.shown.len().max(1)) + 8.0;
        let mut shapes = tallies.place_beside(layout, left);
        if let Some(votes) = &chart.votes {
            shapes.extend(reply_counts(view, votes, layout, left, width));
        }
        shapes
    };
    let is_ahead = !layout.begun && chart.votes.is_some();
    shapes.into_iter().map(|shape| shape.class_if(is_ahead, "ahead")).collect()
}

impl Tallies {
    /// Draws each node's tally, or returns `None` if the protocol has neither votes nor accepted values.
    fn new(view: &View, chart: &Chart, width: f64, line_height: f64) -> Option<Self> {
        let mut tallies = Self { heading: Vec::new(), legend: None, nodes: Vec::new() };
        match view_model::board(view, POSITIONS)? {
            Board::Grids(grids) => {
                if let Some(votes) = &chart.votes {
                    tallies.legend = half_cell_legend(&grids, votes, width);
                    tallies.heading = voters(&view.voters, cell(view.voters.len()));
                }
                for grid in &grids {
                    tallies.nodes.push((grid.node, draw_votes(view, chart, grid, width, line_height)));
                }
            }
            Board::Table(table) => {
                if let Some(latest) = table.columns.last() {
                    tallies.heading.push(label(Point::default(), wording::instance(&latest.label), small(MUTED)));
                }
                for row in &table.rows {
                    tallies.nodes.push((row.node, draw_values(row, width, line_height)));
                }
            }
            Board::Tree(_) => return None,
        }
        Some(tallies)
    }

    /// Arranges the tallies in two columns below `top`, each behind its node's name.
    fn place_below(self, top: f64, column_width: f64) -> Vec<Shape> {
        let left = MARGIN + NAME_WIDTH;
        let mut shapes = vec![Shape::placed(Point::new(left, top + 7.0), 1.0, self.heading).test("tallies")];
        if let Some(legend) = self.legend {
            shapes.push(Shape::placed(Point::new(left + column_width, top + 7.0), 1.0, legend).test("half-cell"));
        }
        let name_font = font(FOREGROUND, 11.0).bold().anchor(Anchor::End);
        for (index, (node, mut parts)) in self.nodes.into_iter().enumerate() {
            let x = left + (index % 2) as f64 * column_width;
            let y = top + 14.0 + ((index / 2) as f64 + 0.5) * TALLY_ROW;
            parts.push(label(Point::new(-5.0, 0.0), node.to_string(), name_font));
            shapes.push(Shape::placed(Point::new(x, y), 1.0, parts).test(format!("tally-{node}")));
        }
        shapes
    }

    /// Places each tally at the end of its node's lane.
    fn place_beside(self, layout: &RoundLayout, left: f64) -> Vec<Shape> {
        let mut shapes = vec![Shape::placed(Point::new(left, layout.top + 13.0), 1.0, self.heading).test("tallies")];
        if let Some(legend) = self.legend {
            let lanes_bottom = layout.frame.bottom;
            shapes.push(Shape::placed(Point::new(left, lanes_bottom + 7.0), 1.0, legend).test("half-cell"));
        }
        for (node, parts) in self.nodes {
            let y = layout.frame.y(Endpoint::Node(node)).unwrap_or_default();
            shapes.push(Shape::placed(Point::new(left, y), 1.0, parts).test(format!("tally-{node}")));
        }
        shapes
    }
}

/// Draws, at the end of each client's lane, how many matching replies its first request of the round has received.
fn reply_counts(view: &View, votes: &VoteLocation, layout: &RoundLayout, left: f64, width: f64) -> Vec<Shape> {
    let mut shapes = Vec::new();
    for (client, number) in &votes.requests {
        let first_request = votes.requests.iter().find(|(other, _)| other == client);
        if first_request != Some(&(*client, *number)) {
            continue;
        }
        let Some(client_view) = view.clients.get(client) else { continue };
        let Some(operation) = client_view.operations.iter().rfind(|operation| operation.number == *number) else {
            continue;
        };
        let Some(reply) = operation.replies.iter().max_by_key(|reply| reply.equal) else { continue };

        let font = small(if reply.equal < reply.needed { SOFT } else { GOOD });
        let text = font.fit(&wording::replies(reply.equal, reply.needed), width);
        let y = layout.frame.y(Endpoint::Client(*client)).unwrap_or_default();
        let parts = vec![label(Point::default(), text, font)];
        shapes.push(Shape::placed(Point::new(left, y), 1.0, parts).test("replies"));
    }
    shapes
}

/// Draws the legend for half-filled cells, if any tally has one.
fn half_cell_legend(grids: &[Grid], votes: &VoteLocation, width: f64) -> Option<Vec<Shape>> {
    let groups = grids.iter().filter(|grid| grid.up && grid.is_voter).filter_map(|grid| round_group(grid, votes));
    let mut columns = groups.flat_map(|group| group.columns.iter().rev().take(votes.phases.len()));
    let text = first_fit([wording::COUNTS.into(), wording::COUNTS_SHORT.into()], small(MUTED), width - 14.0);
    if text.is_empty() || !columns.any(|column| column.marks.contains(&VoteMark::CarriedOver)) {
        return None;
    }
    let mut shapes = board::mark(VoteMark::CarriedOver, false, Point::new(0.0, -5.0), (10.0, 10.0), SOFT);
    shapes.push(label(Point::new(14.0, 0.0), text, small(MUTED)));
    Some(shapes)
}

/// Draws the voter numbers above tally cells that are `pitch` pixels apart.
pub(super) fn voters(voters: &[NodeId], pitch: f64) -> Vec<Shape> {
    let font = font(SOFT, SMALL);
    let mut shapes = Vec::new();
    for (column, voter) in voters.iter().enumerate() {
        let number = voter.0.to_string();
        if font.width(&number) < pitch {
            shapes.push(label(Point::new((column as f64 + 0.5) * pitch - 1.0, 0.0), number, font));
        }
    }
    shapes.push(label(Point::new(pitch * voters.len() as f64 + 4.0, 0.0), wording::VOTES_FROM, small(MUTED)));
    shapes
}

/// Draws one row of cells per voting phase, vertically centred on the origin.
fn draw_votes(view: &View, chart: &Chart, grid: &Grid, width: f64, line_height: f64) -> Vec<Shape> {
    let status = |text: &str| {
        let uses_two_lines = small(MUTED).width(text) > width && line_height > 12.0;
        if uses_two_lines {
            lines(Point::new(0.0, -6.0), text, small(MUTED), width, 2)
        } else {
            lines(Point::default(), text, small(MUTED), width, 1)
        }
    };
    if !grid.up {
        return status(wording::DOWN);
    }
    let votes = match &chart.votes {
        Some(votes) if grid.is_voter => votes,
        Some(_) | None => return status(&grid.description),
    };
    let group = round_group(grid, votes);
    // A replica reports no votes for a finished round, or for a view change that it has not requested.
    if group.is_none() && chart.has_reached(grid.node, view.at) {
        return status(&grid.description);
    }
    let pitch = cell(grid.rows.len());
    let phase_count = votes.phases.len();
    let mut shapes = Vec::new();
    for (row, (phase, reached)) in votes.phases.iter().enumerate() {
        let column: Option<&VoteColumn> =
            group.and_then(|group| group.columns.get((group.columns.len() + row).checked_sub(phase_count)?));
        let y = (row as f64 - (phase_count - 1) as f64 / 2.0) * line_height;
        let colour = lanes::colour(votes.term);
        for voter in 0..grid.rows.len() {
            let mark = column.and_then(|column| column.marks.get(voter).copied()).unwrap_or(VoteMark::Awaited);
            let mark = if mark == VoteMark::NotExpected { VoteMark::Awaited } else { mark };
            let corner = Point::new(voter as f64 * pitch, y - line_height / 2.0 + 1.5);
            shapes.extend(board::mark(mark, false, corner, (pitch - 2.5, line_height - 3.0), colour));
        }

        let text: String = match column {
            Some(column) => wording::tally(phase, reached, column),
            None => (*phase).into(),
        };
        let batch = group.and_then(|group| group.batch).map(|letter| format!(" {letter}")).unwrap_or_default();
        let font = if column.is_some_and(|column| column.has_quorum) { small(colour).bold() } else { small(MUTED) };
        let left = pitch * grid.rows.len() as f64 + 4.0;
        let is_too_wide = font.width(&text) + font.width(&batch) > width - left;
        let font = if is_too_wide { small(font.colour) } else { font };
        let count = column.map(wording::of).unwrap_or_default();
        shapes.push(label(Point::new(left, y), first_fit([text + &batch, count + &batch], font, width - left), font));
    }
    shapes
}

fn round_group<'a>(grid: &'a Grid, votes: &VoteLocation) -> Option<&'a view_model::VoteGroup> {
    // View-change votes name their view. All other votes belong to the replica's current view.
    let is_in_term = grid.term.within_instance() == votes.term.within_instance();
    grid.groups.iter().find(|group| group.label == votes.label && (is_in_term || group.columns.len() == 1))
}

/// Draws a node's promise and its value for the latest Paxos instance.
fn draw_values(row: &Row, width: f64, line_height: f64) -> Vec<Shape> {
    let latest = match row.cells.last() {
        Some(cell) if row.up => cell,
        Some(_) | None => return vec![label(Point::default(), wording::DOWN, small(MUTED))],
    };
    let (font, text) = match latest.progress {
        VoteProgress::Done => (small(GOOD), wording::chosen(&latest.text)),
        VoteProgress::Partial | VoteProgress::Open => {
            (small(if latest.text.is_empty() { MUTED } else { FOREGROUND }), wording::accepted(&latest.text))
        }
    };
    vec![
        label(Point::new(0.0, -line_height / 2.0), small(SOFT).fit(&row.note, width), small(SOFT)),
        label(Point::new(0.0, line_height / 2.0), font.fit(&text, width), font).title(&latest.description),
    ]
}
