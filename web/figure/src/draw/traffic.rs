//! Draws the parts of the cluster that change every frame: timers, messages and the markers of dropped messages.

use quorumscope_core::internal::small_sort;
use quorumscope_core::record::{DropReason, Endpoint};
use quorumscope_lab::presentation::view_model::MessageKind;
use quorumscope_lab::view::{MessageView, View};

use super::cluster::ClusterPicture;
use super::node;
use crate::scene::geometry::{Lane, Point};
use crate::scene::glyph;
use crate::scene::layout::Anchor;
use crate::scene::motion::{self, Loss, Micros, Pace};
use crate::scene::occupancy::Occupancy;
use crate::scene::route::displace;
use crate::shape::colour::{ACCENT, BAD, FOREGROUND};
use crate::shape::{Bounds, Colour, Layer, Motion, Paint, Selection, Shape, bounding_box, fill, font, stroke};

/// The most labels that are moved apart in one frame. More would find no space.
const MAX_DISPLACED: usize = 32;
/// The most messages that are drawn beside another one. More would seem to be on a different link.
const MAX_COMPANIONS: usize = 2;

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
    pub fade_duration: Micros,
    /// The selection.
    pub selection: Option<Selection>,
}

impl ClusterPicture {
    /// Draws the timers.
    #[must_use]
    pub fn timers(&self, view: &View, time: Micros) -> Vec<Shape> {
        let mut shapes = Vec::new();
        if !self.details.timers {
            return shapes;
        }
        for (id, remaining) in motion::remaining_timer_shares(view, time) {
            let Some(node) = view.nodes.get(&id) else { continue };
            let Some(center) = self.layout.node_position(id) else { continue };
            let colour = self.details.colour(view, Some(node.status.term));
            shapes.push(node::timer(center, self.layout.radius, colour, remaining));
        }
        shapes
    }

    /// Draws the messages in flight, each on an arrow from its sender to its receiver. `view` must be the view that the
    /// picture was made from. The messages keep clear of the shapes in `overlay`.
    #[must_use]
    pub fn messages(&self, view: &View, frame: TrafficFrame<'_>, overlay: &[Shape]) -> Vec<Shape> {
        // From back to front: neither an arrow nor a symbol may cover a name or a value.
        let mut arrows = Vec::new();
        let mut symbols = Vec::new();
        let mut cards = Vec::new();
        let discs = self.layout.nodes().map(|(_, position)| (position, self.layout.radius + 1.0)).collect();
        let mut occupancy = Occupancy { discs, boxes: self.occupancy.boxes.clone() };
        for shape in overlay {
            occupancy.boxes.extend(bounding_box(core::slice::from_ref(shape)));
        }
        let size = self.layout.space.size;
        let picture =
            Bounds { from: Point::new(0.0, self.layout.area.from.y), to: Point::new(size.width, size.height) };

        let mut displaced_count = 0;
        let mut unlabelled_positions: Vec<Point> = Vec::new();
        for card in &self.cards {
            let Some(message) = view.messages.get(&card.key) else { continue };
            let (id, copy) = card.key;
            let selection = Selection::Message(id, copy);
            let key = format!("{id}/{copy}");
            let is_selected = frame.selection == Some(selection);
            let arrow = if is_selected {
                Some((ACCENT, 0.9))
            } else {
                card.arrow_opacity.map(|opacity| (card.colour, opacity))
            };
            if let Some((colour, opacity)) = arrow {
                arrows.push(self.draw_arrow(message, &card.lane, colour, opacity).key(format!("way {key}")));
            }

            let (card_width, _) = card.size;
            let mut parts = draw_outlines(card.size, message.held, is_selected);
            let mut position = motion::position(message, &card.lane, frame.time, frame.pace);
            // Messages that travel together go side by side, so that the user can select each.
            if self.details.controls && card.label_bounds.is_none() && unlabelled_positions.len() < MAX_DISPLACED {
                let Lane { from, to, .. } = card.lane;
                let companion_count =
                    unlabelled_positions.iter().filter(|other| other.distance(position) < 0.5).count();
                let shift = companion_count.min(MAX_COMPANIONS) as f64 * card_width / from.distance(to).max(1.0);
                unlabelled_positions.push(position);
                position = position.moved((from.y - to.y) * shift, (to.x - from.x) * shift);
            }

            let mut is_crowded_out = false;
            if let Some(label) = card.label_bounds
                && displaced_count < MAX_DISPLACED
            {
                displaced_count += 1;
                let preferred_bounds = label.moved(position.x, position.y);
                let free_bounds = displace(preferred_bounds, &occupancy, picture);
                // A label without space becomes a dot, unless it is the only one or the user has chosen its message.
                is_crowded_out = free_bounds.is_none() && !cards.is_empty() && !is_selected && !message.held;
                if !is_crowded_out {
                    let bounds = free_bounds.unwrap_or(preferred_bounds);
                    occupancy.boxes.push(bounds);
                    position = bounds.from.moved(-label.from.x, -label.from.y);
                }
            }

            if is_crowded_out {
                parts.push(Shape::circle(Point::default(), self.layout.space.font_size / 2.0, fill(card.colour)));
            } else {
                parts.extend_from_slice(&card.shapes);
            }
            let shape = Shape::group(parts).class("message").class_if(is_selected, "selected");
            let shape = shape.class_if(message.held, "held").test("message").key(key).selects(selection);
            let layer = if card.label_bounds.is_some() && !is_crowded_out { &mut cards } else { &mut symbols };
            layer.push(shape.with_motion(Motion::At(position)).on_layer(Layer::Background).beneath());
        }
        arrows.extend(symbols);
        arrows.extend(cards);
        arrows
    }

    /// The kinds of the messages that are drawn as a symbol without their name, in legend order.
    #[must_use]
    pub fn message_symbols(&self) -> Vec<MessageKind> {
        small_sort::distinct(self.cards.iter().filter_map(|card| card.symbol))
    }

    /// Draws a message's path as an arrow, dashed for client messages.
    fn draw_arrow(&self, message: &MessageView, lane: &Lane, colour: Colour, opacity: f64) -> Shape {
        let scale = (self.layout.radius / 30.0).clamp(0.9, 1.8);
        let is_between_nodes = matches!((message.from, message.to), (Endpoint::Node(_), Endpoint::Node(_)));
        let line = stroke(colour, 1.2 * scale);
        let line = if is_between_nodes { line } else { line.dashed(2.0, 4.0 * scale) };
        // The arrowhead ends outside the receiver's timer.
        let end = (1.0 - 6.0 / lane.from.distance(lane.to).max(1.0)).max(0.5);
        let tip_position = lane.point_at(end);
        let arrowhead = Shape::glyph(
            &glyph::arrowhead(lane.control.moved(-tip_position.x, -tip_position.y), Point::default()),
            tip_position,
            1.25 * scale,
            fill(colour),
        );
        let arrow = vec![Shape::path(lane.path_until(end - (1.0 - end) * scale), line), arrowhead];
        Shape::group(arrow).class("way").with_motion(Motion::Opacity(opacity)).on_layer(Layer::Background)
    }

    /// Draws a cross for each recently dropped message. The latest one is labelled with the reason if there is space.
    #[must_use]
    pub fn losses(&self, frame: TrafficFrame<'_>) -> Vec<Shape> {
        let marks = motion::loss_marks(frame.losses, &self.layout, &self.routes, frame.time, frame.fade_duration);
        let label_font = font(BAD, self.layout.space.font_size * 0.95).anchor(Anchor::Start).halo();
        let mut shapes = Vec::new();
        for (index, loss) in marks.iter().enumerate() {
            let mut parts = vec![Shape::path(glyph::cross(loss.position, 6.0), stroke(BAD, 2.4))];
            let position = loss.position.moved(12.0, 4.0);
            let text = drop_reason_text(loss.reason);
            let is_latest = index + 1 == marks.len();
            // During a partition, the gap between the sides already shows that the link is cut.
            let is_obvious = loss.reason == DropReason::Cut && !self.layout.sides.is_empty();
            let needs_label = is_latest && !is_obvious && self.details.tools;
            if needs_label && self.occupancy.is_free(Bounds::of_text(position, text, label_font), self.layout.area) {
                parts.push(Shape::text(position, text, label_font));
            }
            let mark = Shape::group(parts).class("loss").with_motion(Motion::Opacity(loss.strength.sqrt()));
            shapes.push(mark.on_layer(Layer::Background).beneath());
        }
        shapes
    }
}

/// Draws the click target around a card of the given size, and a rim if its message is held or selected.
fn draw_outlines((card_width, card_height): (f64, f64), is_held: bool, is_selected: bool) -> Vec<Shape> {
    let width = card_width + 9.0;
    let height = card_height + 9.0;
    let outline = |paint| Shape::rect(Point::new(-width / 2.0, -height / 2.0), (width, height), height / 2.0, paint);
    let mut shapes = vec![outline(Paint::default()).class("reach")];
    if is_held {
        shapes.push(outline(stroke(FOREGROUND, 2.0).dashed(2.0, 4.0)));
    } else if is_selected {
        shapes.push(outline(stroke(ACCENT, 1.5)));
    }
    shapes
}

fn drop_reason_text(reason: DropReason) -> &'static str {
    match reason {
        DropReason::Loss => "lost",
        DropReason::Cut => "link is cut",
        DropReason::ReceiverDown => "receiver is down",
        DropReason::SenderCrashed => "sender crashed first",
        DropReason::Manual => "dropped manually",
    }
}
