//! Draws a tally: its subject, its standing, and a row of seats for each phase.
//!
//! The round and a browser tab use this drawing in the [`Form`] that fits, and the table uses its seats. A seat has its
//! voter's number or abbreviated name, and is filled once the vote has arrived. All lengths are in multiples of the font size,
//! unless they say otherwise.

use quorumscope_core::record::Names;
use quorumscope_core::types::NodeId;
use quorumscope_view::step::Compared;
use quorumscope_view::view_model::{Seat, SeatRow, Standing, Tally, Topic};

use super::board::described;
use super::text_fit::label;
use super::wording;
use crate::scene::geometry::Point;
use crate::scene::glyph;
use crate::scene::layout::{Anchor, Size};
use crate::scene::names::Abbreviations;
use crate::shape::colour::{BACKGROUND, BAD, FAINT, FOREGROUND, GOOD, LINE, MUTED, SOFT};
use crate::shape::{Colour, Font, Shape, fill, font, stroke, tint};

/// The distance between two seats, and between two lines.
pub(super) const PITCH: f64 = 1.5;
const SEAT_RADIUS: f64 = 0.66;
/// The space inside the frame, at the sides and at the top and bottom.
const SIDE_PADDING: f64 = 0.5;
const VERTICAL_PADDING: f64 = 0.3;
/// The least space between a text and whatever follows it in its line.
const GAP: f64 = 0.45;
/// The size of all texts but the subject.
const DETAIL_SIZE: f64 = 0.9;
/// The smallest share of its size to which a form shrinks before the next form replaces it.
const MIN_SCALE: f64 = 0.84;

/// The parts of a tally that are drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// The subject, the standing, and all rows with their labels.
    Full,
    /// All rows with their labels. The colour of the frame shows the standing.
    Rows,
    /// Only the latest row that has a vote, with its label.
    LatestRow,
}

/// The appearance of a tally.
#[derive(Clone, Copy, Debug)]
pub(super) struct TallyStyle {
    pub form: Form,
    /// The font size of the subject, in pixels.
    pub font_size: f64,
    /// The colour of a vote.
    pub colour: Colour,
}

impl TallyStyle {
    /// This style in the most complete form with labels that fits `space`, shrunk as far as necessary.
    pub fn fitted(self, tally: &Tally, space: Size) -> Self {
        let mut fitted = self;
        for form in [Form::Full, Form::Rows, Form::LatestRow] {
            let size = Self { form, ..self }.size(tally);
            let scale = (space.width / size.width).min(space.height / size.height).min(1.0);
            fitted = Self { form, font_size: self.font_size * scale, ..self };
            if scale >= MIN_SCALE {
                break;
            }
        }
        fitted
    }

    /// The size of the frame, in pixels.
    pub fn size(self, tally: &Tally) -> Size {
        let rows = self.shown_rows(tally);
        let label_width = rows.iter().map(|row| self.detail_font(SOFT).width(&row.label)).fold(0.0, f64::max);
        let mut width = self.seats_width(tally) + label_width + GAP * self.font_size;
        let mut line_count = rows.len();
        if self.form == Form::Full {
            let standing_font = self.detail_font(SOFT).bold();
            let mut standing_width = standing_font.width(&wording::standing(tally.standing));
            // A batch passes through several standings, and its tally must not move with each.
            if matches!(tally.topic, Topic::Batch(_)) {
                let count = wording::standing(Standing::Short { has: 0, needs: 0, is_lost: false });
                standing_width = standing_width.max(standing_font.width(&count));
            }
            width = width.max(self.subject_font().width(&tally.subject) + GAP * self.font_size + standing_width);
            line_count += 1;
        }
        Size {
            width: width + 2.0 * SIDE_PADDING * self.font_size,
            height: (line_count as f64 * PITCH + 2.0 * VERTICAL_PADDING) * self.font_size,
        }
    }

    /// Draws the tally of `node` with its upper left corner at `corner`.
    pub fn draw(
        self,
        node: NodeId,
        names: &Names,
        abbreviations: &Abbreviations,
        tally: &Tally,
        corner: Point,
    ) -> Shape {
        let size = self.size(tally);
        let left = SIDE_PADDING * self.font_size;
        let mut shapes = vec![frame(size, self.font_size, frame_colour(tally.standing))];
        if self.form == Form::Full {
            let y = self.line_middle(0);
            let standing_font = self.detail_font(standing_colour(tally.standing)).bold().anchor(Anchor::End);
            shapes.push(label(Point::new(left, y), &tally.subject, self.subject_font()));
            shapes.push(label(Point::new(size.width - left, y), wording::standing(tally.standing), standing_font));
        }

        for (index, row) in self.shown_rows(tally).iter().enumerate() {
            let first_seat = self.first_seat(tally, index);
            let label_font = self.detail_font(if row.has_quorum() { GOOD } else { MUTED });
            shapes.push(label(Point::new(left, first_seat.y), &row.label, label_font));
            shapes.extend(self.seat_style().draw(&row.seats, abbreviations, first_seat));
        }
        described(Shape::placed(corner, 1.0, shapes), wording::describe_tally(node, tally, names))
            .test(format!("tally-{node}"))
    }

    /// Draws a ring around each seat that the debugger's selected rule has read, if that rule ran on `node`.
    pub fn compared_seats(self, node: NodeId, tally: &Tally, corner: Point, compared: &Compared) -> Vec<Shape> {
        let mut rings = Vec::new();
        for (index, row) in self.shown_rows(tally).iter().enumerate() {
            let first_seat = self.first_seat(tally, index).moved(corner.x, corner.y);
            if compared.node == node {
                rings.extend(self.seat_style().mark(&row.seats, compared.voters_in(tally.topic, row), first_seat));
            }
        }
        rings
    }

    fn seat_style(self) -> SeatStyle {
        SeatStyle { font_size: self.font_size, colour: self.colour }
    }

    fn shown_rows(self, tally: &Tally) -> &[SeatRow] {
        if self.form != Form::LatestRow {
            return &tally.rows;
        }
        // Rows without a phase stand beside each other, and do not follow each other.
        let latest = tally.rows.iter().rposition(|row| row.count() > 0 && row.phase.is_some()).unwrap_or(0);
        tally.rows.get(latest..=latest).unwrap_or_default()
    }

    /// The width of the longest row of seats, in pixels.
    fn seats_width(self, tally: &Tally) -> f64 {
        let seat_count = tally.rows.iter().map(|row| row.seats.len()).max().unwrap_or(0);
        seat_count as f64 * PITCH * self.font_size
    }

    /// The centre of the first seat in the shown row at `index`, relative to the frame.
    fn first_seat(self, tally: &Tally, index: usize) -> Point {
        let seats_left = self.size(tally).width - SIDE_PADDING * self.font_size - self.seats_width(tally);
        let line = if self.form == Form::Full { index + 1 } else { index };
        Point::new(seats_left + PITCH / 2.0 * self.font_size, self.line_middle(line))
    }

    fn line_middle(self, line: usize) -> f64 {
        (VERTICAL_PADDING + (line as f64 + 0.5) * PITCH) * self.font_size
    }

    fn subject_font(self) -> Font {
        font(FOREGROUND, self.font_size).bold().anchor(Anchor::Start)
    }

    fn detail_font(self, colour: Colour) -> Font {
        font(colour, DETAIL_SIZE * self.font_size).anchor(Anchor::Start)
    }
}

/// The appearance of a row of seats.
#[derive(Clone, Copy)]
pub(super) struct SeatStyle {
    /// The font size of a voter's number, in pixels.
    pub font_size: f64,
    /// The colour of a vote.
    pub colour: Colour,
}

impl SeatStyle {
    /// Draws a row of seats, of which the first is centred on `first_center`.
    pub fn draw(self, seats: &[(NodeId, Seat)], abbreviations: &Abbreviations, first_center: Point) -> Vec<Shape> {
        let mut shapes = Vec::new();
        for (column, (voter, seat)) in seats.iter().enumerate() {
            let center = first_center.moved(column as f64 * PITCH * self.font_size, 0.0);
            let voter = abbreviations.get(*voter).map_or_else(|| voter.0.to_string(), String::from);
            shapes.extend(self.draw_seat(&voter, *seat, center));
        }
        shapes
    }

    fn draw_seat(self, voter: &str, seat: Seat, center: Point) -> [Shape; 2] {
        let radius = SEAT_RADIUS * self.font_size;
        let disc = |paint| Shape::circle(center, radius, paint);
        let text = |text: &str, colour| {
            let full_font = font(colour, self.font_size).bold();
            let scale = (1.7 * radius / full_font.width(text)).min(1.0);
            label(center, text, Font { size: full_font.size * scale, ..full_font })
        };
        match seat {
            Seat::Empty => [disc(stroke(FAINT, 1.0)), text(voter, MUTED)],
            Seat::InFlight => [disc(tint(self.colour, 0.25).stroke(self.colour, 1.2)), text(voter, FOREGROUND)],
            Seat::Vote => [disc(fill(self.colour)), text(voter, BACKGROUND)],
            Seat::Proposal => {
                let side = 2.0 * radius;
                let square = Shape::rect(center.moved(-radius, -radius), (side, side), 1.5, fill(self.colour));
                [square, text(voter, BACKGROUND)]
            }
            Seat::OtherVote => [disc(stroke(BAD, 1.4)), text("≠", BAD)],
            Seat::Rejection => {
                [disc(stroke(BAD, 1.4)), Shape::path(glyph::cross(center, radius * 0.4), stroke(BAD, 1.6))]
            }
        }
    }

    /// Draws a ring around the seat of each of `voters`, in a row that [`draw`](Self::draw) has drawn.
    pub fn mark(self, seats: &[(NodeId, Seat)], voters: &[NodeId], first_center: Point) -> Vec<Shape> {
        let mut rings = Vec::new();
        for (column, _) in seats.iter().enumerate().filter(|(_, (voter, _))| voters.contains(voter)) {
            let center = first_center.moved(column as f64 * PITCH * self.font_size, 0.0);
            let ring = Shape::circle(center, PITCH / 2.0 * self.font_size, stroke(FOREGROUND, 2.0));
            rings.push(ring.class("tag").test("compared-seat"));
        }
        rings
    }
}

/// Draws the opaque frame of a tally, with its upper left corner at the origin.
fn frame(size: Size, font_size: f64, colour: Colour) -> Shape {
    Shape::rect(Point::default(), (size.width, size.height), font_size * 0.55, fill(BACKGROUND).stroke(colour, 1.3))
}

/// The colour of the text that states `standing`.
pub(super) fn standing_colour(standing: Standing) -> Colour {
    if frame_colour(standing) == LINE { SOFT } else { frame_colour(standing) }
}

fn frame_colour(standing: Standing) -> Colour {
    match standing {
        Standing::Reached(_) => GOOD,
        Standing::Short { is_lost: true, .. } | Standing::Conflict => BAD,
        Standing::Short { is_lost: false, .. } | Standing::Waiting(_) => LINE,
    }
}

/// The legend of the seats in `tallies` that do not explain themselves.
pub(super) fn legend_items(rows: Vec<&SeatRow>) -> Vec<(Option<Shape>, &'static str)> {
    let mut has_proposal = false;
    let mut has_other_vote = false;
    for (_, seat) in rows.into_iter().flat_map(|row| &row.seats) {
        has_proposal |= *seat == Seat::Proposal;
        has_other_vote |= *seat == Seat::OtherVote;
    }

    let mut items = Vec::new();
    if has_proposal {
        let square = Shape::rect(Point::new(-5.0, -5.0), (10.0, 10.0), 1.5, fill(SOFT));
        items.push((Some(square), wording::PROPOSAL_SEAT));
    }
    if has_other_vote {
        items.push((None, wording::OTHER_VOTE_SEAT));
    }
    items
}
