//! Draws each node's state in a round: beside its lane, or below the lanes on a phone.
//!
//! That is the node's tally for the round, or the values of a Paxos acceptor. Both show what the node reports, and are
//! not inferred from the arrows.

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::NodeId;
use quorumscope_view::View;
use quorumscope_view::chart::{Chart, VoteLocation};
use quorumscope_view::step::Compared;
use quorumscope_view::view_model::{self, Board, Row, Tally, Topic, VoteProgress};

use super::tally::{self, Form, TallyStyle};
use super::text_fit::{MARGIN, SMALL, label, legend, lines, scaled, small};
use super::{chain, lanes, names, wording};
use crate::scene::geometry::Point;
use crate::scene::layout::{Anchor, Size};
use crate::scene::names::{Abbreviations, fit_nodes};
use crate::scene::steps::{RoundLayout, TALLY_FONT_SIZE, TALLY_ROW, TallyPosition};
use crate::shape::colour::{FOREGROUND, GOOD, MUTED, SOFT};
use crate::shape::{Shape, font};

/// The width of a node's ID and of a chosen name in front of a tally below the lanes, in pixels.
const ID_WIDTH: f64 = 22.0;
const NAME_WIDTH: f64 = 52.0;
/// The maximum height of one line of text, in pixels.
const LINE_HEIGHT: f64 = 13.0;
/// The maximum height of a tally beside the lanes, in pixels. More would not fit below the last lane.
const MAX_TALLY_HEIGHT: f64 = 58.0;

/// The drawn states of the nodes. Each is vertically centred on its own origin.
#[derive(Default)]
struct NodeStates {
    heading: Vec<Shape>,
    nodes: Vec<(NodeId, Vec<Shape>)>,
}

/// Draws the states at the position that `layout` has chosen. `weakened` means that quorums are one vote too small.
pub(super) fn draw(
    view: &View,
    chart: &Chart,
    layout: &RoundLayout,
    weakened: bool,
    compared: Option<&Compared>,
) -> Vec<Shape> {
    let half_width = (layout.frame.size.width - MARGIN) / 2.0;
    let space = match layout.aside {
        TallyPosition::Nowhere => return Vec::new(),
        TallyPosition::Chain(corner, size) => {
            let (shapes, height) = chain::without_legend(view, size.width);
            return scaled(shapes, corner, (size.height / height).min(1.0));
        }
        TallyPosition::Beside(_, width) => Size { width, height: (layout.frame.pitch() - 2.0).min(MAX_TALLY_HEIGHT) },
        TallyPosition::Below(_) => Size { width: half_width - name_width(view) - 2.0, height: TALLY_ROW - 2.0 },
    };
    let states = match view_model::board(view, 1) {
        Some(Board::Tallies(replicas)) => NodeStates::of_replicas(view, chart, &replicas, space, weakened, compared),
        Some(Board::Table(table)) => NodeStates::of_acceptors(&table, space),
        Some(Board::Tree(_)) | None => return Vec::new(),
    };

    let shapes = if let TallyPosition::Below(top) = layout.aside {
        states.place_below(view, top, half_width)
    } else {
        let left = layout.x(layout.shown.len().max(1)) + 8.0;
        let mut shapes = states.place_beside(layout, left);
        if let Some(votes) = &chart.votes {
            shapes.extend(reply_counts(view, votes, layout, left, space.width));
        }
        shapes
    };
    let is_ahead = !layout.begun && chart.votes.is_some();
    shapes.into_iter().map(|shape| shape.class_if(is_ahead, "ahead")).collect()
}

impl NodeStates {
    /// Draws each replica's tally for the round, or else its activity.
    fn of_replicas(
        view: &View,
        chart: &Chart,
        replicas: &[(NodeId, String)],
        space: Size,
        weakened: bool,
        compared: Option<&Compared>,
    ) -> Self {
        let mut states = Self::default();
        let mut tallies = Vec::new();
        for (node, activity) in replicas {
            let Some(tally) = round_tally(view, chart, *node, weakened) else {
                states.nodes.push((*node, draw_activity(activity, space)));
                continue;
            };
            let style = TallyStyle { form: Form::Full, font_size: TALLY_FONT_SIZE, colour: lanes::colour(tally.term) };
            let style = style.fitted(&tally, space);
            let corner = Point::new(0.0, -style.size(&tally).height / 2.0);
            let mut shapes = vec![style.draw(*node, &view.names, &Abbreviations::new(view), &tally, corner)];
            if let Some(compared) = compared {
                shapes.extend(style.compared_seats(*node, &tally, corner, compared));
            }
            states.nodes.push((*node, shapes));
            tallies.push(tally);
        }
        let rows = tallies.iter().flat_map(|tally| &tally.rows).collect();
        states.heading.push(legend(tally::legend_items(rows), (0.0, -8.0), (space.width + MARGIN, 1), SMALL));
        states
    }

    /// Draws each acceptor's state in the latest instance.
    fn of_acceptors(table: &view_model::Table, space: Size) -> Self {
        let mut states = Self::default();
        if let Some(latest) = table.columns.last() {
            states.heading.push(label(Point::default(), wording::instance(&latest.label), small(MUTED)));
        }
        for row in &table.rows {
            states.nodes.push((row.node, draw_values(row, space.width, (space.height / 2.0 + 1.0).min(LINE_HEIGHT))));
        }
        states
    }

    /// Arranges the states in two columns below `top`, each behind its node's name.
    fn place_below(self, view: &View, top: f64, column_width: f64) -> Vec<Shape> {
        let left = MARGIN + name_width(view);
        let mut shapes = vec![Shape::placed(Point::new(left, top + 7.0), 1.0, self.heading)];
        let nodes: Vec<NodeId> = self.nodes.iter().map(|(node, _)| *node).collect();
        let name_space = Size { width: NAME_WIDTH - 4.0, height: TALLY_ROW - 2.0 };
        let fitted_names = fit_nodes(view, &nodes, font(FOREGROUND, 11.0).bold(), name_space);
        for (index, ((_, mut parts), name)) in self.nodes.into_iter().zip(fitted_names).enumerate() {
            let x = left + (index % 2) as f64 * column_width;
            let y = top + 14.0 + ((index / 2) as f64 + 0.5) * TALLY_ROW;
            parts.extend(names::draw_centred(&name, Point::new(-4.0, 0.0), FOREGROUND, Anchor::End));
            shapes.push(Shape::placed(Point::new(x, y), 1.0, parts));
        }
        shapes
    }

    /// Places each state at the end of its node's lane.
    fn place_beside(self, layout: &RoundLayout, left: f64) -> Vec<Shape> {
        let mut shapes = vec![Shape::placed(Point::new(left, layout.top + 3.0), 1.0, self.heading)];
        for (node, parts) in self.nodes {
            let y = layout.frame.y(Endpoint::Node(node)).unwrap_or_default();
            shapes.push(Shape::placed(Point::new(left, y), 1.0, parts));
        }
        shapes
    }
}

fn name_width(view: &View) -> f64 {
    if view.names.nodes.is_empty() { ID_WIDTH } else { NAME_WIDTH }
}

/// The tally in which `node` counts the votes of the chart's round.
fn round_tally(view: &View, chart: &Chart, node: NodeId, weakened: bool) -> Option<Tally> {
    let Some(votes) = &chart.votes else { return view_model::tally(view, node, Some(Topic::ModeSwitch), weakened) };
    let tally = view_model::tally(view, node, Some(votes.topic), weakened)?;
    if tally.term.within_instance() == votes.term.within_instance() { Some(tally) } else { None }
}

fn draw_activity(activity: &str, space: Size) -> Vec<Shape> {
    let uses_two_lines = small(MUTED).width(activity) > space.width && space.height > 2.0 * LINE_HEIGHT;
    if uses_two_lines {
        lines(Point::new(0.0, -6.0), activity, small(MUTED), space.width, 2)
    } else {
        lines(Point::default(), activity, small(MUTED), space.width, 1)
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
        label(Point::new(0.0, line_height / 2.0), font.fit_value(&text, width), font).title(&latest.description),
    ]
}
