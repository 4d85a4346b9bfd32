//! Draws the parts of the cluster that change every frame: timers, messages and the markers of dropped messages.

use core::f64::consts::TAU;

use quorumscope_core::record::{DropReason, Endpoint};
use quorumscope_lab::trace::chart::phase_hue;
use quorumscope_lab::trace::view_model::{self, ChunkRange, MessageDisplay, MessageKind, VoteTags};
use quorumscope_lab::view::{Content, MessageView, View};

use super::cluster::ClusterPicture;
use super::message::{self, REACH};
use crate::scene::geometry::Point;
use crate::scene::glyph;
use crate::scene::layout::{Anchor, RING_LIMIT};
use crate::scene::motion::{self, Loss, Micros, MovingMessage, Pace};
use crate::scene::ring::hue_in;
use crate::shape::colour::{ACCENT, BAD, MUTED, SOFT, TERMS, WARN};
use crate::shape::{Bounds, Colour, Layer, Motion, Paint, Selection, Shape, fill, font, stroke};

/// The maximum number of messages drawn. Any more would only overlap.
const MAX_MESSAGES: usize = 400;

/// The per-frame inputs for drawing messages.
#[derive(Clone, Copy, Debug)]
pub struct TrafficFrame<'a> {
    /// The cursor's time.
    pub time: Micros,
    /// How messages move.
    pub pace: Pace,
    /// Recently dropped messages.
    pub losses: &'a [Loss],
    /// How long the marker of a dropped message stays visible.
    pub linger: Micros,
    /// The selection.
    pub selection: Option<Selection>,
}

impl ClusterPicture {
    /// Draws the timers. Each is a circle with one long dash, so that the dash offset alone animates it.
    #[must_use]
    pub fn timers(&self, view: &View, time: Micros) -> Vec<Shape> {
        let radius = self.layout.radius + 6.0;
        let length = TAU * radius;
        let timer = |(id, left): (_, f64)| {
            let colour = if self.details.terms {
                TERMS[hue_in(view, view.nodes.get(&id)?.status.term) as usize]
            } else {
                TERMS[1]
            };
            let paint = if left < 0.12 { stroke(colour, 4.2) } else { stroke(colour, 2.8).opacity(0.75) };
            let circle = Shape::circle(Point::default(), radius, paint.dashed(length, length + 8.0));
            let timer = Shape::turned(self.layout.node(id)?, -90.0, vec![circle]).class("timer");
            Some(timer.moving(Motion::DashOffset(length * (1.0 - left))).on(Layer::Background))
        };
        motion::timers(view, time).filter(|_| self.details.timers).filter_map(timer).collect()
    }

    /// Draws the messages in flight.
    #[must_use]
    pub fn messages(&self, view: &View, now: TrafficFrame<'_>) -> Vec<Shape> {
        let (subjects, mut shapes) = (VoteTags::at(view), Vec::new());
        let scale =
            (self.layout.radius / 33.0).clamp(0.62, 1.0) * (self.layout.space.font_size / 12.0).clamp(1.0, 1.35);
        let travelling = motion::messages(view, &self.layout, now.time, now.pace);
        let displays: Vec<_> =
            travelling.iter().take(MAX_MESSAGES).map(|moving| view_model::message(&moving.message.content)).collect();
        // Only show tags if they differ, or if a tag's letter identifies one of two conflicting proposals.
        let tags: Vec<_> = displays.iter().map(|display| subjects.tag(display)).collect();
        let first = tags.iter().flatten().next().cloned();
        let is_news = tags.iter().flatten().any(|tag| Some(tag) != first.as_ref() || tag.ends_with(char::is_uppercase));
        for ((moving, display), tag) in travelling.iter().zip(displays).zip(tags) {
            if display.letter.is_empty() && !self.details.heartbeats {
                continue;
            }
            let (id, copy) = moving.key;
            let (selection, key) = (Selection::Message(id, copy), format!("{id}/{copy}"));
            let selected = now.selection == Some(selection);
            let colour = match (phase(view, moving.message), display.term) {
                (Some(colour), _) => colour,
                (None, Some(term)) => TERMS[if self.details.terms { hue_in(view, term) as usize } else { 1 }],
                (None, None) => SOFT,
            };
            if selected || self.details.arrows {
                let strength = if view.nodes.len() > RING_LIMIT { 0.15 } else { 0.5 };
                let way =
                    if selected { route_arrow(moving, ACCENT, 0.9) } else { route_arrow(moving, colour, strength) };
                shapes.push(way.key(format!("way {key}")));
            }
            let rim = match (selected, moving.message.held) {
                (true, _) => stroke(ACCENT, 1.5),
                (false, true) => stroke(WARN, 1.6).dashed(2.0, 4.0),
                (false, false) => Paint::default(),
            };
            let mut parts = vec![
                Shape::circle(Point::default(), REACH * scale + 4.5, rim).class("reach"),
                message::symbol(&display, colour, Point::default(), scale),
            ];
            parts.extend(
                tag.filter(|_| is_news)
                    .map(message::tag)
                    .or_else(|| part_of_snapshot(&display, scale, self.layout.space.font_size)),
            );
            let shape = Shape::group(parts).class("message").class_if(selected, "selected");
            let shape = shape.class_if(moving.message.held, "held").test("message").key(key).selects(selection);
            shapes.push(shape.moving(Motion::At(moving.at)).on(Layer::Background).beneath());
        }
        shapes
    }

    /// Draws a cross for each recently dropped message. The latest one is labelled with the reason if there is space.
    #[must_use]
    pub fn losses(&self, now: TrafficFrame<'_>) -> Vec<Shape> {
        let marks = motion::losses(now.losses, &self.layout, now.time, now.linger);
        let plain = font(BAD, self.layout.space.font_size * 0.95).anchor(Anchor::Start).halo();
        let mark = |(index, loss): (usize, &motion::LossMark)| {
            let mut shapes = vec![Shape::path(glyph::cross(loss.at, 6.0), stroke(BAD, 2.4))];
            let (at, why) = (loss.at.moved(12.0, 4.0), reason(loss.reason));
            // During a partition, the gap between the sides already shows that the link is cut.
            let is_news = index + 1 == marks.len() && (loss.reason != DropReason::Cut || self.layout.sides.is_empty());
            if is_news && self.details.controls && self.floor.is_free(Bounds::of_text(at, why, plain), self.layout.area)
            {
                shapes.push(Shape::text(at, why, plain));
            }
            Shape::group(shapes)
                .class("loss")
                .moving(Motion::Opacity(loss.strength.sqrt()))
                .on(Layer::Background)
                .beneath()
        };
        marks.iter().enumerate().map(mark).collect()
    }
}

/// The colour of a message's phase in the round panel. Returns `None` for Raft, and for Paxos from the second ballot
/// on: these use the term's colour, which distinguishes competing leaders.
fn phase(view: &View, message: &MessageView) -> Option<Colour> {
    let (Content::Peer(content), Endpoint::Node(from)) = (&message.content, message.from) else { return None };
    let has_one_ballot = || view.era() == "ballot" && view.nodes.values().all(|node| node.status.term.0 <= 1);
    (view.is_bft() || has_one_ballot())
        .then(|| phase_hue(view.protocol_name(), content, from))
        .flatten()
        .map(Colour::of)
}

/// Draws the legend symbol for a message kind, in the colour of its phase or else in grey.
#[must_use]
pub fn sample(view: &View, kind: MessageKind, at: Point, scale: f64) -> Shape {
    let coloured =
        |message: &MessageView| phase(view, message).filter(|_| view_model::message(&message.content).kind == kind);
    message::sample_in(kind, view.messages.values().find_map(coloured).unwrap_or(MUTED), at, scale)
}

/// Draws a message's path as an arrow, dashed for client messages.
fn route_arrow(MovingMessage { lane, message, .. }: &MovingMessage<'_>, colour: Colour, strength: f64) -> Shape {
    let between_nodes = matches!((message.from, message.to), (Endpoint::Node(_), Endpoint::Node(_)));
    let line = if between_nodes { stroke(colour, 1.2) } else { stroke(colour, 1.2).dashed(2.0, 4.0) };
    let arrow = vec![Shape::path(lane.path(), line), Shape::path(glyph::tip(lane.bend, lane.to), fill(colour))];
    Shape::group(arrow).class("way").moving(Motion::Opacity(strength)).on(Layer::Background)
}

/// Draws a label with the byte range of a snapshot chunk.
fn part_of_snapshot(display: &MessageDisplay, scale: f64, letters: f64) -> Option<Shape> {
    let ChunkRange { offset, bytes, total } = display.chunk?;
    let words = format!("{offset}–{} of {total} B", offset.saturating_add(bytes));
    Some(Shape::text(Point::new(0.0, REACH * scale + letters * 0.8), words, font(SOFT, letters * 0.9).halo()))
}

fn reason(reason: DropReason) -> &'static str {
    match reason {
        DropReason::Loss => "lost",
        DropReason::Cut => "link is cut",
        DropReason::ReceiverDown => "receiver is down",
        DropReason::SenderCrashed => "sender crashed first",
        DropReason::Hand => "dropped manually",
    }
}
