//! Chooses the messages that get a label in a frame, and places those labels.
//!
//! A frame has at most [`MAX_LABELS`] labels, and none covers another shape. The other messages are dots. During
//! playback, a [`LabelHistory`] prevents flicker: a bundle keeps its label for as long as there is space, and never gets
//! a lost label back.

use core::cell::RefCell;
use std::rc::Rc;

use quorumscope_core::internal::small_sort;
use quorumscope_core::record::Endpoint;
use quorumscope_lab::state::Liveness;
use quorumscope_view::View;
use quorumscope_view::view_model::{Glyph, MessageKind};

use super::card::{Card, CardForm, CardPainter};
use super::cell::is_byzantine;
use crate::scene::bundle::{Bundle, MessageKey};
use crate::scene::geometry::{Lane, Point};
use crate::scene::motion::Micros;
use crate::scene::occupancy::Occupancy;
use crate::scene::route::displace;
use crate::shape::{Bounds, Shape, bounding_box};

/// The most message labels in a frame.
const MAX_LABELS: usize = 8;

/// The most labels with the same name. This leaves half of the labels to the next phase, or to a conflicting vote.
const MAX_REPEATS: usize = MAX_LABELS / 2;

/// The most searches for space in a frame, which bounds the time that a crowded frame takes.
const MAX_ATTEMPTS: usize = 3 * MAX_LABELS;

/// A dot that has come further than this share of its way stays a dot, because its label would only flash up.
const LATEST_PROGRESS: f64 = 0.6;

/// How far a label may move away from its bundle, in multiples of the font size.
const MAX_DISPLACEMENT: f64 = 3.2;

/// How fast a displaced label returns to its lane, relative to the speed of its bundle.
const RETURN_SPEED: f64 = 0.7;

/// A bundle in one frame.
pub(super) struct MovingBundle<'a> {
    pub bundle: &'a Bundle,
    /// Identifies the bundle across frames.
    pub key: MessageKey,
    /// The message of this bundle that the user has selected.
    pub selected: Option<MessageKey>,
    pub lane: Lane,
    pub progress: f64,
    /// The position on the lane.
    pub position: Point,
    pub label: Option<PlacedLabel>,
}

/// The label of a bundle in one frame.
pub(super) struct PlacedLabel {
    pub card: Card,
    pub position: Point,
    form: CardForm,
}

/// The labels of the previous frame. Clones share them. With an empty history, the labels depend only on the frame.
#[derive(Clone, Debug, Default)]
pub struct LabelHistory(Rc<RefCell<PastFrame>>);

#[derive(Debug, Default)]
struct PastFrame {
    time: Micros,
    bundles: Vec<PastBundle>,
}

#[derive(Clone, Copy, Debug)]
struct PastBundle {
    key: MessageKey,
    position: Point,
    state: LabelState,
}

#[derive(Clone, Copy, Debug)]
enum LabelState {
    /// The bundle has had no label yet.
    Unlabelled,
    /// The bundle has a label at this position.
    Shown(CardForm, Point),
    /// The bundle has lost its label.
    Withdrawn,
}

/// A bundle that may get a label.
struct Candidate {
    /// The index among the frame's bundles.
    index: usize,
    past: Option<PastBundle>,
    /// Candidates with a lower rank choose their space first.
    rank: u8,
}

/// The space for the labels of one frame.
pub(super) struct LabelPlan<'a> {
    pub painter: CardPainter<'a>,
    /// The shapes that no label may cover.
    pub occupancy: Occupancy,
    /// The region that labels must stay in.
    pub picture: Bounds,
}

impl LabelPlan<'_> {
    /// Sets the labels of `bundles` in the frame at `time`, and records them in `history`.
    pub fn assign(&mut self, bundles: &mut [MovingBundle<'_>], time: Micros, history: &LabelHistory) {
        let mut past_frame = history.0.borrow_mut();
        if time < past_frame.time {
            past_frame.bundles.clear();
        }
        let candidates = ranked_candidates(self.painter.view, bundles, &past_frame.bundles);
        past_frame.time = time;
        past_frame.bundles.clear();

        let mut label_count = 0;
        let mut attempt_count = 0;
        for Candidate { index, past, .. } in candidates {
            for form in permitted_forms(self.painter.view, &bundles[index], past, bundles) {
                if bundles[index].label.is_none() && label_count < MAX_LABELS && attempt_count < MAX_ATTEMPTS {
                    attempt_count += 1;
                    bundles[index].label = self.place(&bundles[index], *form, past);
                }
            }

            let MovingBundle { key, position, label, .. } = &bundles[index];
            let state = match (label, past.map(|past| past.state)) {
                (Some(label), _) => {
                    label_count += 1;
                    LabelState::Shown(label.form, label.position)
                }
                (None, None | Some(LabelState::Unlabelled)) => LabelState::Unlabelled,
                (None, Some(LabelState::Shown(..) | LabelState::Withdrawn)) => LabelState::Withdrawn,
            };
            past_frame.bundles.push(PastBundle { key: *key, position: *position, state });
        }
    }

    /// Finds and reserves a space for the label of a bundle that has arrived, in the middle of its `lane`.
    pub fn place_at_rest(&mut self, bundle: &Bundle, lane: &Lane) -> Option<PlacedLabel> {
        let progress = 0.5;
        let position = lane.point_at(progress);
        let moving =
            MovingBundle { bundle, key: bundle.keys[0], selected: None, lane: *lane, progress, position, label: None };
        let forms: &[CardForm] =
            if bundle.carries_data() { &[CardForm::Named, CardForm::DataOnly] } else { &[CardForm::Named] };
        forms.iter().find_map(|form| self.place(&moving, *form, None))
    }

    /// Moves each of `dots` that lies under one of `labels` to a free space nearby.
    pub fn expose_dots(&mut self, dots: &mut [MovingBundle<'_>], labels: &[Shape]) {
        let side = self.painter.dot_target_size();
        let target_of = |dot: &MovingBundle<'_>| Bounds::new(dot.position, 0.0, 0.0).grown(side / 2.0);
        let label_boxes: Vec<Bounds> = labels.chunks(1).filter_map(bounding_box).collect();
        let is_covered = |dot: &MovingBundle<'_>| label_boxes.iter().any(|label| label.overlaps(target_of(dot)));
        for dot in dots.iter().filter(|dot| !is_covered(dot)) {
            self.occupancy.boxes.push(target_of(dot));
        }
        for dot in dots.iter_mut().filter(|dot| is_covered(dot)) {
            let surroundings = self.surroundings(target_of(dot));
            if let Some(target) = self.occupancy.find_space_near(dot.position, (side, side), surroundings) {
                self.occupancy.boxes.push(target);
                dot.position = target.center();
            }
        }
    }

    /// The region within which a shape with these `bounds` may move.
    fn surroundings(&self, bounds: Bounds) -> Bounds {
        bounds.grown(self.painter.layout.space.font_size * MAX_DISPLACEMENT).intersection(self.picture)
    }

    /// Finds and reserves a space for a label near its bundle.
    fn place(&mut self, moving: &MovingBundle<'_>, form: CardForm, past: Option<PastBundle>) -> Option<PlacedLabel> {
        let card = self.painter.draw_label(moving.bundle, moving.selected, form, &moving.lane);
        let bounds_at = |position: Point| card.bounds.moved(position.x, position.y);
        let surroundings = self.surroundings(bounds_at(moving.position));

        let mut bounds = displace(bounds_at(preferred_position(moving.position, past)), &self.occupancy, surroundings);
        // A snapshot is the subject of the picture, so its smallest card goes wherever there is space.
        let is_small_snapshot = moving.bundle.display.snapshot.is_some() && form == CardForm::DataOnly;
        if bounds.is_none() && (moving.selected.is_some() || is_small_snapshot) {
            let size = (card.bounds.to.x - card.bounds.from.x, card.bounds.to.y - card.bounds.from.y);
            bounds = self.occupancy.find_nearest_space(moving.position, size, self.picture);
        }
        let bounds = bounds?;
        self.occupancy.boxes.push(bounds);
        let position = bounds.from.moved(-card.bounds.from.x, -card.bounds.from.y);
        Some(PlacedLabel { card, position, form })
    }
}

/// Returns the bundles that have a name, the most informative first.
fn ranked_candidates(view: &View, bundles: &[MovingBundle<'_>], past_bundles: &[PastBundle]) -> Vec<Candidate> {
    let mut candidates = Vec::new();
    for (index, moving) in bundles.iter().enumerate() {
        if moving.bundle.is_routine() {
            continue;
        }
        let is_same_bundle = |past: &&PastBundle| moving.bundle.position_of(past.key).is_some();
        let past = past_bundles.iter().find(is_same_bundle).copied();
        let had_label = past.is_some_and(|past| matches!(past.state, LabelState::Shown(..)));

        let rank = if moving.selected.is_some() {
            0
        } else if !had_label && is_receiver_crashed(view, moving.bundle) {
            6
        } else if is_decisive(moving.bundle) {
            if had_label { 1 } else { 2 }
        } else if had_label {
            3
        } else if is_outermost_copy(moving, bundles) {
            4
        } else {
            5
        };
        candidates.push(Candidate { index, past, rank });
    }
    small_sort::sort(&mut candidates, |first, second| first.rank < second.rank);
    candidates
}

/// Whether the receiver has crashed. The name of a broadcast belongs on a copy that will arrive.
fn is_receiver_crashed(view: &View, bundle: &Bundle) -> bool {
    let Endpoint::Node(receiver) = bundle.to else { return false };
    view.nodes.get(&receiver).is_some_and(|node| node.liveness == Liveness::Crashed)
}

/// Whether the messages are rare and change the course of the run, so that other labels must make way for them.
fn is_decisive(bundle: &Bundle) -> bool {
    bundle.held
        || bundle.display.glyph == Some(Glyph::Minus)
        || matches!(bundle.display.kind, MessageKind::NewView | MessageKind::Snapshot)
}

/// Whether `moving` travels furthest sideways among the copies of its broadcast. Its name has the most space there.
fn is_outermost_copy(moving: &MovingBundle<'_>, bundles: &[MovingBundle<'_>]) -> bool {
    let width = |moving: &MovingBundle<'_>| (moving.lane.to.x - moving.lane.from.x).abs();
    !bundles.iter().any(|other| width(other) > width(moving) && other.bundle.is_same_broadcast(moving.bundle))
}

/// Whether `bundle` carries a snapshot whose card belongs to another bundle. A replica fetches a state from all its
/// peers at once, and one card shows it. That card is an honest sender's, because only its contents are known.
fn yields_snapshot_card(view: &View, bundle: &Bundle, bundles: &[MovingBundle<'_>]) -> bool {
    if bundle.display.snapshot.is_none() {
        return false;
    }
    let is_untrusted = is_byzantine(view, bundle.from);
    let mut rivals =
        bundles.iter().filter(|other| other.bundle.to == bundle.to && other.bundle.display.snapshot.is_some());
    rivals.any(|other| other.label.is_some() || (is_untrusted && !is_byzantine(view, other.bundle.from)))
}

/// The forms that the label of `moving` may take, in order of preference, given the labels that `bundles` have so far.
fn permitted_forms(
    view: &View,
    moving: &MovingBundle<'_>,
    past: Option<PastBundle>,
    bundles: &[MovingBundle<'_>],
) -> &'static [CardForm] {
    if moving.selected.is_some() {
        return &[CardForm::Named];
    }
    if yields_snapshot_card(view, moving.bundle, bundles) {
        return &[];
    }
    match past.map(|past| past.state) {
        Some(LabelState::Shown(CardForm::Named, _)) if moving.bundle.display.snapshot.is_some() => {
            return &[CardForm::Named, CardForm::DataOnly];
        }
        Some(LabelState::Shown(CardForm::Named, _)) => return &[CardForm::Named],
        Some(LabelState::Shown(CardForm::DataOnly, _)) => return &[CardForm::DataOnly],
        Some(LabelState::Withdrawn) => return &[],
        Some(LabelState::Unlabelled) if moving.progress > LATEST_PROGRESS => return &[],
        Some(LabelState::Unlabelled) | None => {}
    }

    // One copy of a broadcast has the name, because the copies start side by side.
    let mut is_broadcast_named = false;
    let mut repeat_count = 0;
    for other in bundles {
        let is_named = other.label.as_ref().is_some_and(|label| label.form == CardForm::Named);
        if is_named && other.bundle.has_same_name(moving.bundle) {
            is_broadcast_named |= other.bundle.is_same_broadcast(moving.bundle);
            repeat_count += 1;
        }
    }
    let needs_name = !is_broadcast_named && repeat_count < MAX_REPEATS;
    // Each receiver's entries matter, but all copies of a request or of a view change have the same content.
    let is_same_for_all = matches!(moving.bundle.display.kind, MessageKind::ClientRequest | MessageKind::ViewChange);
    let shows_data = moving.bundle.carries_data() && !is_same_for_all;
    match (needs_name, shows_data) {
        (true, true) => &[CardForm::Named, CardForm::DataOnly],
        (true, false) => &[CardForm::Named],
        (false, true) => &[CardForm::DataOnly],
        (false, false) => &[],
    }
}

/// The position from which a label searches for space, if its bundle is at `position`. A label that was displaced in the
/// previous frame returns gradually, so that it does not jump between the two sides of an obstacle.
fn preferred_position(position: Point, past: Option<PastBundle>) -> Point {
    let Some(PastBundle { position: past_position, state: LabelState::Shown(_, past_label), .. }) = past else {
        return position;
    };
    let displaced = position.moved(past_label.x - past_position.x, past_label.y - past_position.y);
    let return_distance = RETURN_SPEED * position.distance(past_position);
    displaced.towards(position, (return_distance / displaced.distance(position).max(1.0)).min(1.0))
}
