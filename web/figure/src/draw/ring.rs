//! The cluster panel of a figure: the ring with a legend and a clock, and the table.

use quorumscope_core::types::NodeId;
use quorumscope_view::View;
use quorumscope_view::view_model::Focus;

use super::cluster::{ClusterPicture, Details, Highlights};
use super::stage::Stage;
use super::text_fit::scaled;
use super::traffic::{LabelHistory, TrafficFrame};
use super::{FrameData, FrameOptions, logs};
use crate::scene::geometry::Point;
use crate::scene::layout::{Anchor, Layout, Participants, Size, Space};
use crate::scene::ring::hue_in;
use crate::scene::step::Step;
use crate::scene::table;
use crate::shape::colour::{MUTED, TERMS};
use crate::shape::{Selection, Shape, fill, font};

/// The height of the legend below the nodes, in pixels.
const LEGEND_HEIGHT: f64 = 22.0;

/// The width of the clock next to the legend, in pixels.
const CLOCK_WIDTH: f64 = 66.0;

/// The inputs of the cluster panel that are not part of the view.
#[derive(Default)]
pub(crate) struct RingInputs {
    /// Whether quorums are one vote too small.
    pub weakened: bool,
    /// The optional elements to show.
    pub details: Details,
    /// The partition sides after the next link change, and the progress of the transition to them from 0 to 1. The
    /// transition ends at the time of the change.
    pub next_partition: Option<(Vec<Vec<NodeId>>, f64)>,
    /// The narrator's step. It is empty during continuous playback.
    pub step: Step,
    /// The message labels of the previous frame, if this one continues a playback.
    pub label_history: LabelHistory,
}

pub(super) fn stage(view: &View, size: Size, details: Details, weakened: bool, focus: Option<&Focus>) -> Stage {
    let space = Space { reserved: (2.0, LEGEND_HEIGHT), font_size: 11.5, ..size.into() };
    Stage::new(view, space, details, weakened, focus)
}

pub(super) fn draw(frame: &FrameData<'_>, size: Size, options: &FrameOptions) -> Vec<Shape> {
    let view = frame.view;
    let details = options.ring_details(view, frame.ring_inputs.details);
    let step = &frame.ring_inputs.step;
    let Stage { ring, details, table } = stage(view, size, details, frame.ring_inputs.weakened, step.focus.as_ref());
    let participants = details.participants(frame.view);
    let mut layout = Layout::new(ring, &participants);
    if let Some((groups, share)) = &frame.ring_inputs.next_partition
        && *groups != participants.groups
    {
        let next_layout = Layout::new(ring, &Participants { groups: groups.clone(), ..participants });
        layout = next_layout.interpolated_from(&layout, *share);
    }

    let mut cluster = ClusterPicture::new(view, layout, details, frame.ring_inputs.weakened);
    cluster.label_history = frame.ring_inputs.label_history.clone();
    let selection = options.selected.map(Selection::Node);
    let traffic = TrafficFrame {
        time: frame.time,
        pace: options.pace,
        losses: &frame.losses,
        fade_duration: frame.fade_duration,
        selection,
        step: Some(step),
    };

    let mut shapes = cluster.background(view, None);
    shapes.extend(cluster.timers(view, frame.time));
    let losses = cluster.losses(traffic);
    shapes.extend(cluster.messages(view, traffic, &losses));
    shapes.extend(losses);
    shapes.extend(cluster.nodes(&Highlights { selection, named: step.named_nodes(), ..Highlights::default() }));
    if details.legend || details.commits {
        shapes.extend(draw_legend(view, &cluster, ring.size));
    }
    let corner = Point::new(ring.size.width - 10.0, ring.size.height - 9.0);
    shapes.push(Shape::text(corner, frame.clock_text(), font(MUTED, 11.0).anchor(Anchor::End)).label());
    if let Some((place, mut table)) = table {
        // A figure cannot scroll, so its rows shrink.
        table.space.size.height = place.to.y - place.from.y;
        shapes.extend(scaled(logs::draw(view, &table, None, None), place.from, 1.0));
    }
    shapes
}

/// Draws as many of the terms as fit.
fn draw_legend(view: &View, cluster: &ClusterPicture, size: Size) -> Vec<Shape> {
    let mut items: Vec<(Shape, String)> = Vec::new();
    let max_full_labels = (size.width / 200.0) as usize;
    let terms = if cluster.details.terms { table::legend_terms(view, max_full_labels) } else { Vec::new() };
    for (term, label) in terms {
        let swatch = Shape::rect(Point::new(2.0, -8.5), (9.0, 9.0), 3.0, fill(TERMS[hue_in(view, term) as usize]));
        items.push((swatch, label));
    }

    let text_font = font(MUTED, 11.0).anchor(Anchor::Start);
    let max_width = size.width - CLOCK_WIDTH;
    let mut position = Point::new(10.0, size.height - 9.0);
    let mut shapes = Vec::new();
    for (symbol, text) in items {
        let next_position = position.moved(text_font.width(&text) + 29.0, 0.0);
        if next_position.x > max_width + 12.0 {
            break;
        }
        let text = Shape::text(Point::new(17.0, 0.0), text, text_font).label();
        shapes.push(Shape::placed(position, 1.0, vec![symbol, text]));
        position = next_position;
    }
    shapes
}
