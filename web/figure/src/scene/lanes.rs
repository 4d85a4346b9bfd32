//! The layout of a space-time diagram.
//!
//! Each client and node has a horizontal lane, and time runs to the right. The time window stays fixed while the cursor
//! moves through its middle, then jumps by half its width. This keeps the lines readable during playback.

use quorumscope_core::record::{Endpoint, Names};
use quorumscope_core::types::RecordId;
use quorumscope_view::View;
use quorumscope_view::lanes::{Flight, FlightEnd, Round};

use super::geometry::Point;
use super::layout::Size;
use super::motion::Micros;
use super::ruler::Ruler;
use super::{names, zones};
use crate::shape::colour::FOREGROUND;
use crate::shape::font;

/// The height of a row of phase labels above the lanes, in pixels.
pub const PHASE_ROW_HEIGHT: f64 = 19.0;
/// The number of rows of phase labels.
pub const PHASE_ROW_COUNT: usize = 2;
/// The height of the legend and the buttons above the lanes. On a phone they have separate rows.
const LEGEND_HEIGHT: f64 = 46.0;
/// The height of the time labels below the lanes.
const FOOTER_HEIGHT: f64 = 34.0;
/// Below this width the diagram uses the phone layout.
const NARROW_WIDTH: f64 = 560.0;

/// Returns the visible time window for a cursor at `time`. It is `span` long and never starts before `run_start`.
#[must_use]
pub fn window(time: Micros, span: Micros, run_start: Micros) -> (Micros, Micros) {
    let half = span / 2.0;
    let from = (half * (time / half).floor() - half / 2.0).max(run_start);
    (from, from + span)
}

/// The width of the lane names in a diagram of `width` pixels. IDs need `id_width` pixels, and chosen names get more.
pub(super) fn gutter_width(view: &View, width: f64, id_width: f64) -> f64 {
    const MAX_SHARE: f64 = 0.245;
    const MAX_WIDTH: f64 = 165.0;
    const PADDING: f64 = 13.0;
    let is_drawn = |endpoint: &Endpoint| match endpoint {
        Endpoint::Node(_) => true,
        Endpoint::Client(client) => view.clients.contains_key(client),
    };
    let chosen = view.names.all_given().filter(|(endpoint, _)| is_drawn(endpoint)).map(|(_, name)| name);
    let name_font = font(FOREGROUND, 12.0).bold();
    let mut name_width = names::widest(chosen, name_font);
    // Beside chosen names, a client's default name has no fallback to its ID.
    if name_width > 0.0 {
        let clients = view.clients.keys().filter_map(|client| view.names.client_name(*client));
        name_width = name_width.max(names::widest(clients, name_font));
    }
    let name_width = name_width + PADDING;
    name_width.min(width * MAX_SHARE).min(MAX_WIDTH).max(id_width) + zones::title_column_width(&view.names, width)
}

/// The geometry of the diagram.
#[derive(Clone, Debug, PartialEq)]
pub struct LanesLayout {
    /// The size of the whole diagram.
    pub size: Size,
    /// The width of the left margin that holds the lane names, in pixels.
    pub gutter: f64,
    /// The part of `gutter` that holds the names of the zones.
    pub zone_width: f64,
    /// The names and zones of the run.
    pub names: Names,
    /// The y coordinate of the top of the lane area.
    pub top: f64,
    /// The y coordinate of the bottom of the lane area.
    pub bottom: f64,
    /// The y coordinate of the top of the phase labels.
    pub header_top: f64,
    ruler: Ruler,
    lanes: Vec<Endpoint>,
}

/// The line that represents a message.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct MessageLine {
    /// The point of departure.
    pub from: Point,
    /// The point of arrival or loss, or its known position at the end of the window.
    pub to: Point,
    /// Whether the message was dropped.
    pub is_lost: bool,
    /// Whether the message is still in flight.
    pub is_in_flight: bool,
}

impl LanesLayout {
    /// Lays out the lanes of `view` for the given time window.
    #[must_use]
    pub fn new(size: Size, view: &View, (from, to): (Micros, Micros)) -> Self {
        let clients = view.clients.keys().map(|client| Endpoint::Client(*client));
        let lanes: Vec<Endpoint> = clients.chain(zones::row_order(view).into_iter().map(Endpoint::Node)).collect();
        let is_narrow = size.width < NARROW_WIDTH;
        let gutter = gutter_width(view, size.width, if is_narrow { 34.0 } else { 92.0 });
        let header_top = if is_narrow { 6.0 } else { LEGEND_HEIGHT };
        let top = header_top + PHASE_ROW_COUNT as f64 * PHASE_ROW_HEIGHT + 22.0;
        let bottom = (size.height - FOOTER_HEIGHT).max(top + 10.0);
        let zone_width = zones::title_column_width(&view.names, size.width);
        let names = view.names.clone();
        Self {
            size,
            gutter,
            zone_width,
            names,
            top,
            bottom,
            header_top,
            ruler: Ruler::new(from, to, size.width - gutter),
            lanes,
        }
    }

    /// Like `new`, but for a figure: one row of phase labels, and node names without roles.
    #[must_use]
    pub fn compact(size: Size, view: &View, (from, to): (Micros, Micros)) -> Self {
        let gutter = gutter_width(view, size.width, 34.0);
        let header_top = 6.0;
        let top = header_top + PHASE_ROW_HEIGHT + 12.0;
        let bottom = size.height - 20.0;
        Self {
            gutter,
            header_top,
            top,
            bottom,
            ruler: Ruler::new(from, to, size.width - gutter),
            ..Self::new(size, view, (from, to))
        }
    }

    /// Whether the diagram uses the phone layout.
    #[must_use]
    pub fn is_narrow(&self) -> bool {
        self.size.width < NARROW_WIDTH
    }

    /// The lanes, from top to bottom.
    #[must_use]
    pub fn lanes(&self) -> &[Endpoint] {
        &self.lanes
    }

    /// The y coordinate of an endpoint's lane, if it has one.
    #[must_use]
    pub fn y(&self, endpoint: Endpoint) -> Option<f64> {
        let index = self.lanes.iter().position(|lane| *lane == endpoint)? as f64;
        Some(self.top + self.pitch() * index)
    }

    /// The vertical distance between adjacent lanes, in pixels.
    #[must_use]
    pub fn pitch(&self) -> f64 {
        let gap_count = self.lanes.len().saturating_sub(1).max(1);
        let height = self.bottom - self.top - 14.0;
        (height / gap_count as f64).max(1.0)
    }

    /// The x coordinate of `time`, which may lie outside the diagram.
    #[must_use]
    pub fn x(&self, time: Micros) -> f64 {
        self.gutter + self.ruler.x(time)
    }

    /// The times of the axis ticks.
    #[must_use]
    pub fn ticks(&self) -> Vec<Micros> {
        self.ruler.ticks()
    }

    /// The start and end of the visible time window.
    #[must_use]
    pub fn window(&self) -> (Micros, Micros) {
        (self.ruler.from, self.ruler.to)
    }

    /// Returns the line for a message, or `None` if its sender or receiver has no lane.
    #[must_use]
    pub fn message_line(&self, flight: &Flight) -> Option<MessageLine> {
        let sender_y = self.y(flight.from)?;
        let receiver_y = self.y(flight.to)?;
        let departure = Micros::from(flight.departed);
        let (end_time, share) = match flight.end {
            FlightEnd::Arrived(arrival) | FlightEnd::InFlight(Some(arrival)) => (Micros::from(arrival), 1.0),
            // The point of loss is unknown, so the line ends halfway.
            FlightEnd::Lost(loss_time, _) => (Micros::from(loss_time).max(departure + self.duration_of(7.0)), 0.5),
            FlightEnd::InFlight(None) => (self.ruler.to.max(departure), 0.5),
        };
        Some(MessageLine {
            from: Point::new(self.x(departure), sender_y),
            to: Point::new(self.x(end_time), sender_y + (receiver_y - sender_y) * share),
            is_lost: matches!(flight.end, FlightEnd::Lost(..)),
            is_in_flight: matches!(flight.end, FlightEnd::InFlight(_)),
        })
    }

    /// Returns the line for a message, clipped to the time window.
    #[must_use]
    pub fn visible_line(&self, flight: &Flight) -> Option<MessageLine> {
        let line = self.message_line(flight)?;
        let left = self.x(self.ruler.from);
        let right = self.x(self.ruler.to);
        let point_at = |x: f64| line.from.towards(line.to, (x - line.from.x) / (line.to.x - line.from.x).max(0.01));
        let from = if line.from.x < left { point_at(left) } else { line.from };
        let to = if line.to.x > right { point_at(right) } else { line.to };
        Some(MessageLine { from, to, ..line })
    }

    /// Converts a width in pixels to a duration.
    fn duration_of(&self, pixels: f64) -> Micros {
        (self.ruler.to - self.ruler.from) * pixels / self.ruler.width
    }

    /// Assigns rounds to the rows above the lanes, without overlaps. A round that fits in no row is omitted.
    #[must_use]
    pub fn assign_rows<'a>(&self, rounds: &'a [Round]) -> Vec<(usize, &'a Round)> {
        let mut row_ends = [Micros(f64::NEG_INFINITY); PHASE_ROW_COUNT];
        let mut assignments = Vec::new();
        for round in rounds {
            let (start, end) = round.span();
            let from = Micros::from(start);
            let to = end.map_or(self.ruler.to, Micros::from);
            if let Some(row) = row_ends.iter().position(|row_end| *row_end <= from) {
                row_ends[row] = to;
                assignments.push((row, round));
            }
        }
        assignments
    }
}

/// Returns the message after `selected` in `flights`, or the one before it if `is_forward` is false. If no message is
/// chosen, returns the one nearest to `time` in that direction.
#[must_use]
pub fn neighbour(
    flights: &[&Flight],
    selected: Option<(RecordId, u32)>,
    time: Micros,
    is_forward: bool,
) -> Option<(RecordId, u32)> {
    let index = selected.and_then(|selected| flights.iter().position(|flight| flight.key == selected));
    let next = match (index, is_forward) {
        (Some(index), true) => index + 1,
        (Some(index), false) => index.checked_sub(1)?,
        (None, true) => match flights.iter().position(|flight| Micros::from(flight.departed) >= time) {
            Some(index) => index,
            None => flights.len().checked_sub(1)?,
        },
        (None, false) => flights.iter().rposition(|flight| Micros::from(flight.departed) <= time).unwrap_or_default(),
    };
    flights.get(next).map(|flight| flight.key)
}

#[cfg(test)]
mod tests {
    use quorumscope_core::record::{DropReason, Names};
    use quorumscope_core::types::{ClientId, NodeId, RequestNumber, Time};
    use quorumscope_lab::state::{Content, NodeView};
    use quorumscope_view::lanes::Phase;
    use quorumscope_view::view_model;

    use super::*;

    fn layout_of_width(width: f64) -> LanesLayout {
        let mut view = View::default();
        view.clients.entry(ClientId(1)).or_default();
        for id in 1..=4 {
            view.nodes.insert(NodeId(id), NodeView::default());
        }
        LanesLayout::new(Size { width, height: 500.0 }, &view, (Micros(100_000.0), Micros(200_000.0)))
    }

    fn flight(end: FlightEnd) -> Flight {
        let content = Content::Request {
            number: RequestNumber(1),
            operation: std::sync::Arc::new(
                quorumscope_core::machine::kv::Operation::Set { key: "x".into(), value: "1".into() }.into(),
            ),
        };
        Flight {
            key: (RecordId::default(), 0),
            from: Endpoint::Client(ClientId(1)),
            to: Endpoint::Node(NodeId(4)),
            departed: Time(120_000),
            end,
            display: view_model::message_display(&content, Names::NONE),
        }
    }

    #[test]
    fn cursor_stays_in_middle_half_of_window() {
        for time in [60_000.0, 61_234.0, 89_999.0, 90_001.0, 123_456.0, 9_876_543.0].map(Micros) {
            let (from, to) = window(time, Micros(60_000.0), Micros::ZERO);
            let share = (time - from) / (to - from);
            assert!((0.2499..0.7501).contains(&share), "{time:?}: {share}");
        }
        assert_eq!(
            window(Micros(3_000.0), Micros(60_000.0), Micros::ZERO).0,
            Micros::ZERO,
            "nothing is drawn before the run"
        );
    }

    #[test]
    fn message_line_connects_lanes_unless_dropped() {
        let layout = layout_of_width(860.0);
        let top = layout.y(Endpoint::Client(ClientId(1)));
        let bottom = layout.y(Endpoint::Node(NodeId(4)));
        let arrived = layout.message_line(&flight(FlightEnd::Arrived(Time(130_000)))).expect("both have lanes");
        assert_eq!((Some(arrived.from.y), Some(arrived.to.y)), (top, bottom));
        assert_eq!((arrived.from.x, arrived.to.x), (layout.x(Micros(120_000.0)), layout.x(Micros(130_000.0))));
        let lost =
            layout.message_line(&flight(FlightEnd::Lost(Time(120_000), DropReason::Loss))).expect("both have lanes");
        assert!(lost.is_lost && lost.to.y > arrived.from.y && lost.to.y < arrived.to.y && lost.to.x > lost.from.x);
        assert!(layout.message_line(&flight(FlightEnd::InFlight(None))).expect("both have lanes").is_in_flight);
    }

    #[test]
    fn lanes_are_ordered_and_in_bounds() {
        for width in [390.0, 860.0, 1_600.0] {
            let layout = layout_of_width(width);
            let heights: Vec<f64> = layout.lanes().iter().filter_map(|lane| layout.y(*lane)).collect();
            assert_eq!(heights.len(), 5);
            assert!(heights.is_sorted() && heights.iter().all(|y| *y > 0.0 && *y < layout.size.height));
            assert_eq!(layout.window(), (Micros(100_000.0), Micros(200_000.0)));
        }
    }

    /// A round is omitted if all rows are occupied.
    #[test]
    fn overlapping_rounds_use_separate_rows() {
        let round = |from: u64, to: Option<u64>| Round {
            name: "s1".into(),
            phases: vec![Phase { name: "prepare", from: Time(from), to: to.map(Time) }],
        };
        let rounds = [round(110_000, Some(130_000)), round(120_000, None), round(125_000, None), round(130_000, None)];
        let rows: Vec<usize> = layout_of_width(860.0).assign_rows(&rounds).iter().map(|(row, _)| *row).collect();
        assert_eq!(rows, [0, 1, 0]);
    }

    #[test]
    fn navigation_selects_previous_or_next_message() {
        let sent_at = |sequence, departed| Flight {
            key: (RecordId { origin: NodeId(0), sequence }, 0),
            departed: Time(departed),
            ..flight(FlightEnd::InFlight(None))
        };
        let flights = [sent_at(1, 10), sent_at(2, 20), sent_at(3, 30)];
        let lanes = flights.each_ref();
        let key = |sequence| Some((RecordId { origin: NodeId(0), sequence }, 0));
        assert_eq!(neighbour(&lanes, None, Micros(15.0), true), key(2));
        assert_eq!(neighbour(&lanes, None, Micros(15.0), false), key(1));
        assert_eq!(
            (neighbour(&lanes, None, Micros(99.0), true), neighbour(&lanes, None, Micros::ZERO, false)),
            (key(3), key(1))
        );
        assert_eq!(neighbour(&lanes, key(2), Micros::ZERO, true), key(3));
        assert_eq!(neighbour(&lanes, key(3), Micros::ZERO, true), None);
        assert_eq!(neighbour(&lanes, key(1), Micros::ZERO, false), None);
    }
}
