//! The layout of a space-time diagram.
//!
//! Each client and node has a horizontal lane, and time runs to the right. The time window stays fixed while the cursor
//! moves through its middle, then jumps by half its width. This keeps the lines readable during playback.

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::RecordId;
use quorumscope_lab::presentation::lanes::{Flight, FlightEnd, Round};
use quorumscope_lab::view::View;

use super::geometry::Point;
use super::layout::Size;
use super::motion::Micros;
use super::ruler::Ruler;

/// The height of a row of phase labels above the lanes, in pixels.
pub const ROW: f64 = 19.0;
/// The number of rows of phase labels.
pub const ROWS: usize = 2;
/// The height of the legend and the buttons above the lanes. On a phone they have separate rows.
const LEGEND_HEIGHT: f64 = 46.0;
/// The height of the time labels below the lanes.
const FOOTER_HEIGHT: f64 = 34.0;
/// Below this width the diagram uses the phone layout.
const NARROW: f64 = 560.0;

/// Returns the visible time window for a cursor at `time`. It is `span` long and never starts before `run_start`.
#[must_use]
pub fn window(time: Micros, span: Micros, run_start: Micros) -> (Micros, Micros) {
    let half = span / 2.0;
    let from = (half * (time / half).floor() - half / 2.0).max(run_start);
    (from, from + span)
}

/// The geometry of the diagram.
#[derive(Clone, Debug, PartialEq)]
pub struct LanesLayout {
    /// The size of the whole diagram.
    pub size: Size,
    /// The width of the left margin that holds the lane names, in pixels.
    pub gutter: f64,
    /// The y coordinates of the top and bottom of the lane area.
    pub ends: (f64, f64),
    /// The y coordinate of the top of the phase labels.
    pub head: f64,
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
    pub lost: bool,
    /// Whether the message is still in flight.
    pub open: bool,
}

impl LanesLayout {
    /// Lays out the lanes of `view` for the given time window.
    #[must_use]
    pub fn new(size: Size, view: &View, (from, to): (Micros, Micros)) -> Self {
        let clients = view.clients.keys().map(|client| Endpoint::Client(*client));
        let lanes: Vec<Endpoint> = clients.chain(view.nodes.keys().map(|node| Endpoint::Node(*node))).collect();
        let is_narrow = size.width < NARROW;
        let gutter = if is_narrow { 34.0 } else { 92.0 };
        let head = if is_narrow { 6.0 } else { LEGEND_HEIGHT };
        let top = head + ROWS as f64 * ROW + 22.0;
        let bottom = (size.height - FOOTER_HEIGHT).max(top + 10.0);
        Self { size, gutter, ends: (top, bottom), head, ruler: Ruler::new(from, to, size.width - gutter), lanes }
    }

    /// Like `new`, but for a figure: one row of phase labels, and node names without roles.
    #[must_use]
    pub fn compact(size: Size, view: &View, (from, to): (Micros, Micros)) -> Self {
        let gutter = 34.0;
        let head = 6.0;
        let ends = (head + ROW + 12.0, size.height - 20.0);
        Self {
            gutter,
            head,
            ends,
            ruler: Ruler::new(from, to, size.width - gutter),
            ..Self::new(size, view, (from, to))
        }
    }

    /// Whether the diagram uses the phone layout.
    #[must_use]
    pub fn is_narrow(&self) -> bool {
        self.size.width < NARROW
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
        Some(self.ends.0 + self.pitch() * index)
    }

    /// The vertical distance between adjacent lanes, in pixels.
    #[must_use]
    pub fn pitch(&self) -> f64 {
        ((self.ends.1 - self.ends.0 - 14.0) / self.lanes.len().saturating_sub(1).max(1) as f64).max(1.0)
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
    pub fn line(&self, flight: &Flight) -> Option<MessageLine> {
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
            lost: matches!(flight.end, FlightEnd::Lost(..)),
            open: matches!(flight.end, FlightEnd::InFlight(_)),
        })
    }

    /// Returns the line for a message, clipped to the time window.
    #[must_use]
    pub fn visible(&self, flight: &Flight) -> Option<MessageLine> {
        let line = self.line(flight)?;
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
    pub fn rows<'a>(&self, rounds: &'a [Round]) -> Vec<(usize, &'a Round)> {
        let mut row_ends = [Micros(f64::NEG_INFINITY); ROWS];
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

/// Returns the message after `chosen` in `flights`, or the one before it if `forward` is false. If no message is
/// chosen, returns the one nearest to `time` in that direction.
#[must_use]
pub fn neighbour(
    flights: &[&Flight],
    chosen: Option<(RecordId, u32)>,
    time: Micros,
    forward: bool,
) -> Option<(RecordId, u32)> {
    let index = chosen.and_then(|chosen| flights.iter().position(|flight| flight.key == chosen));
    let next = match (index, forward) {
        (Some(index), true) => index + 1,
        (Some(index), false) => index.checked_sub(1)?,
        (None, true) => flights
            .iter()
            .position(|flight| Micros::from(flight.departed) >= time)
            .or_else(|| flights.len().checked_sub(1))?,
        (None, false) => flights.iter().rposition(|flight| Micros::from(flight.departed) <= time).unwrap_or_default(),
    };
    flights.get(next).map(|flight| flight.key)
}

#[cfg(test)]
mod tests {
    use quorumscope_core::record::DropReason;
    use quorumscope_core::types::{ClientId, NodeId, RequestNumber, Time};
    use quorumscope_lab::presentation::lanes::Phase;
    use quorumscope_lab::presentation::view_model;
    use quorumscope_lab::view::{Content, NodeView};

    use super::*;

    fn frame(width: f64) -> LanesLayout {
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
            display: view_model::message_display(&content),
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
        let frame = frame(860.0);
        let top = frame.y(Endpoint::Client(ClientId(1)));
        let bottom = frame.y(Endpoint::Node(NodeId(4)));
        let whole = frame.line(&flight(FlightEnd::Arrived(Time(130_000)))).expect("both have lanes");
        assert_eq!((Some(whole.from.y), Some(whole.to.y)), (top, bottom));
        assert_eq!((whole.from.x, whole.to.x), (frame.x(Micros(120_000.0)), frame.x(Micros(130_000.0))));
        let lost = frame.line(&flight(FlightEnd::Lost(Time(120_000), DropReason::Loss))).expect("both have lanes");
        assert!(lost.lost && lost.to.y > whole.from.y && lost.to.y < whole.to.y && lost.to.x > lost.from.x);
        assert!(frame.line(&flight(FlightEnd::InFlight(None))).expect("both have lanes").open);
    }

    #[test]
    fn lanes_are_ordered_and_in_bounds() {
        for width in [390.0, 860.0, 1_600.0] {
            let frame = frame(width);
            let heights: Vec<f64> = frame.lanes().iter().filter_map(|lane| frame.y(*lane)).collect();
            assert_eq!(heights.len(), 5);
            assert!(heights.is_sorted() && heights.iter().all(|y| *y > 0.0 && *y < frame.size.height));
            assert_eq!(frame.window(), (Micros(100_000.0), Micros(200_000.0)));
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
        let rows: Vec<usize> = frame(860.0).rows(&rounds).iter().map(|(row, _)| *row).collect();
        assert_eq!(rows, [0, 1, 0]);
    }

    #[test]
    fn navigation_selects_previous_or_next_message() {
        let of = |sequence, departed| Flight {
            key: (RecordId { origin: NodeId(0), sequence }, 0),
            departed: Time(departed),
            ..flight(FlightEnd::InFlight(None))
        };
        let flights = [of(1, 10), of(2, 20), of(3, 30)];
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
