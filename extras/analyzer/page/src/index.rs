//! Lookup tables over an `Analysis`, for the queries that run on every cursor movement.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::rc::Rc;

use quorumscope_analysis::{Analysis, Arrow, Axis, Check, LaneId, LineId, Mark, Span, SpanKind, Timestamp, Value};

/// Overlapping faults and operations of one lane get this many tracks. Further ones share the last.
pub const MAX_TRACKS: u8 = 4;

/// The maximum number of simultaneous marks to scan when ordering a message among them.
const MAX_SIMULTANEOUS_MARKS: usize = 64;

/// A reference-counted index. Equality is by identity, so components compare it in constant time.
#[derive(Clone)]
pub struct Index(Rc<Lookups>);

impl PartialEq for Index {
    fn eq(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }
}

impl Deref for Index {
    type Target = Lookups;

    fn deref(&self) -> &Lookups {
        &self.0
    }
}

pub struct Lookups {
    pub analysis: Analysis,
    /// The marks, the messages and the starts of spans, in order.
    pub events: Vec<(Timestamp, Event)>,
    /// The points at which a step of the cursor stops.
    pub stops: Vec<Timestamp>,
    /// The content of each lane.
    pub lanes: Vec<LaneContent>,
    /// Each span's track in its lane; `None` for a role.
    pub tracks: Vec<Option<u8>>,
    /// The indices of the spans that cite an input line involved in a violation.
    pub violating_spans: Vec<usize>,
    /// The sorted indices of the arrows that cite an input line involved in a violation.
    pub violating_arrows: Vec<usize>,
    /// The positions in `analysis.values` of each variable, by owner and name.
    variables: BTreeMap<Option<LaneId>, BTreeMap<String, Vec<usize>>>,
}

/// An index into the analysis's marks, spans or arrows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    Mark(usize),
    Span(usize),
    Arrow(usize),
}

/// The content of a lane.
#[derive(Clone, Default)]
pub struct LaneContent {
    pub has_roles: bool,
    pub has_marks: bool,
    /// The end of the last span on each track.
    pub tracks: Vec<Timestamp>,
    /// The indices of the lane's spans in `analysis.spans`.
    spans: Vec<usize>,
}

pub fn is_role(kind: SpanKind) -> bool {
    use SpanKind::{Candidate, Done, Down, Failed, Fault, Follower, Indefinite, Leader, PreCandidate, Unknown};
    match kind {
        Follower | PreCandidate | Candidate | Leader | Down | Unknown => true,
        Fault | Done | Failed | Indefinite => false,
    }
}

/// Returns a sort key for simultaneous events: a message follows the mark that reports it and precedes its effect.
fn order_within_instant(analysis: &Analysis, event: Event) -> usize {
    // Marks get the odd keys, so that a message fits before or after each.
    let mark_key = |index: usize| 2 * index + 1;
    let arrow = match event {
        Event::Mark(index) => return mark_key(index),
        Event::Span(_) => return usize::MAX,
        Event::Arrow(index) => &analysis.arrows[index],
    };

    let first = analysis.marks.partition_point(|mark| mark.at < arrow.sent);
    let mut sender_has_mark = false;
    let mut last_receiver_mark = None;
    for (index, mark) in analysis.marks.iter().enumerate().skip(first).take(MAX_SIMULTANEOUS_MARKS) {
        if mark.at != arrow.sent {
            break;
        }
        if mark.lane == Some(arrow.from) {
            let reports_message = mark.lines.iter().any(|line| arrow.lines.contains(line));
            if reports_message {
                return mark_key(index) + 1;
            }
            sender_has_mark = true;
        }
        if mark.lane == Some(arrow.to) {
            last_receiver_mark = Some(index);
        }
    }

    let arrives_instantly = arrow.received == Some(arrow.sent);
    match last_receiver_mark {
        Some(index) if arrives_instantly && !sender_has_mark => mark_key(index) - 1,
        _ => usize::MAX,
    }
}

impl LaneContent {
    /// Adds a span, and returns its track.
    fn add_span(&mut self, position: usize, span: &Span) -> Option<u8> {
        self.spans.push(position);
        if is_role(span.kind) {
            self.has_roles = true;
            return None;
        }
        let free_track = self.tracks.iter().position(|end| *end <= span.from).unwrap_or(self.tracks.len());
        let track = free_track.min(usize::from(MAX_TRACKS) - 1);
        match self.tracks.get_mut(track) {
            Some(end) => *end = span.until.max(*end),
            None => self.tracks.push(span.until),
        }
        Some(track as u8)
    }
}

impl Index {
    pub fn new(analysis: Analysis) -> Self {
        let mut lanes = vec![LaneContent::default(); analysis.lanes.len()];
        let mut tracks = Vec::with_capacity(analysis.spans.len());
        for (position, span) in analysis.spans.iter().enumerate() {
            let track = match lanes.get_mut(span.lane.0 as usize) {
                Some(content) => content.add_span(position, span),
                None => None,
            };
            tracks.push(track);
        }
        for lane in analysis.marks.iter().filter_map(|mark| mark.lane) {
            if let Some(content) = lanes.get_mut(lane.0 as usize) {
                content.has_marks = true;
            }
        }

        let events = sorted_events(&analysis);
        let stops = cursor_stops(&analysis, &events);

        let mut variables = BTreeMap::<_, BTreeMap<String, Vec<usize>>>::new();
        for (position, value) in analysis.values.iter().enumerate() {
            let lane_variables = variables.entry(value.lane).or_default();
            lane_variables.entry(value.name.clone()).or_default().push(position);
        }

        let failed_checks = analysis.checks.iter().filter(|check| check.holds == Some(false));
        let mut violating_lines: Vec<LineId> = failed_checks.flat_map(|check| check.lines.iter().copied()).collect();
        violating_lines.sort();
        let cites_violation = |lines: &[LineId]| lines.iter().any(|line| violating_lines.binary_search(line).is_ok());
        let violating_spans =
            (0..analysis.spans.len()).filter(|position| cites_violation(&analysis.spans[*position].lines)).collect();
        let violating_arrows =
            (0..analysis.arrows.len()).filter(|position| cites_violation(&analysis.arrows[*position].lines)).collect();

        Self(Rc::new(Lookups { analysis, events, stops, lanes, tracks, violating_spans, violating_arrows, variables }))
    }
}

fn sorted_events(analysis: &Analysis) -> Vec<(Timestamp, Event)> {
    let mut events = Vec::new();
    for (index, mark) in analysis.marks.iter().enumerate() {
        events.push((mark.at, Event::Mark(index)));
    }
    for (index, span) in analysis.spans.iter().enumerate() {
        if !is_role(span.kind) {
            events.push((span.from, Event::Span(index)));
        }
    }
    for (index, arrow) in analysis.arrows.iter().enumerate() {
        events.push((arrow.sent, Event::Arrow(index)));
    }
    events.sort_by_cached_key(|(at, event)| (*at, order_within_instant(analysis, *event), *event));
    events
}

fn cursor_stops(analysis: &Analysis, events: &[(Timestamp, Event)]) -> Vec<Timestamp> {
    let mut stops = vec![analysis.begin];
    // A step-based analysis may end after its last step, so that the last state has a width. That end is not a stop.
    if analysis.axis != Axis::Step {
        stops.push(analysis.end);
    }
    stops.extend(events.iter().map(|(at, _)| *at));
    stops.extend(analysis.spans.iter().map(|span| span.from));
    stops.extend(analysis.values.iter().map(|value| value.at));
    stops.extend(analysis.stderr.iter().map(|line| line.at));
    stops.sort();
    stops.dedup();
    stops
}

impl Lookups {
    /// Whether the files yielded nothing.
    pub fn is_empty(&self) -> bool {
        self.analysis.lanes.is_empty() && self.analysis.values.is_empty() && self.analysis.marks.is_empty()
    }

    pub fn lane_name(&self, lane: LaneId) -> &str {
        self.analysis.lanes.get(lane.0 as usize).map_or("", |lane| &lane.name)
    }

    /// Returns the last point that the cursor can reach.
    pub fn last_stop(&self) -> Timestamp {
        self.stop_before(self.analysis.end.saturating_add(1)).unwrap_or(self.analysis.end)
    }

    pub fn stop_after(&self, at: Timestamp) -> Option<Timestamp> {
        let next = self.stops.partition_point(|stop| *stop <= at);
        self.stops.get(next).copied()
    }

    pub fn stop_before(&self, at: Timestamp) -> Option<Timestamp> {
        let earlier_count = self.stops.partition_point(|stop| *stop < at);
        self.stops[..earlier_count].last().copied()
    }

    /// Snaps `point` to the nearest stop within `max_distance`, if there is one. On a step axis it always snaps.
    pub fn snap(&self, point: f64, max_distance: f64) -> Timestamp {
        let at = (point.round() as Timestamp).min(self.analysis.end).max(self.analysis.begin);
        let neighbours = [self.stop_before(at), self.stop_after(at.saturating_sub(1))].into_iter().flatten();
        let is_near = |stop: &Timestamp| self.analysis.axis == Axis::Step || stop.abs_diff(at) as f64 <= max_distance;
        neighbours.filter(is_near).min_by_key(|stop| stop.abs_diff(at)).unwrap_or(at)
    }

    /// Returns the spans of a lane that are active at `at`. The final spans are still active when the analysis ends.
    pub fn spans_at(&self, lane: LaneId, at: Timestamp) -> Vec<&Span> {
        let Some(content) = self.lanes.get(lane.0 as usize) else { return Vec::new() };
        let mut role = None;
        let mut spans = Vec::new();
        for position in &content.spans {
            let span = &self.analysis.spans[*position];
            if span.from > at {
                break;
            }
            let includes_end = at == self.analysis.end || !is_role(span.kind);
            let is_active = at < span.until || (at == span.until && includes_end);
            if !is_active {
                continue;
            }
            if is_role(span.kind) {
                role = Some(span);
            } else if spans.len() < usize::from(MAX_TRACKS) {
                spans.push(span);
            }
        }
        if let Some(role) = role {
            spans.insert(0, role);
        }
        spans
    }

    /// Returns the messages that are evidence for the violation of `check`.
    pub fn violating_arrows_of<'a>(&'a self, check: &'a Check) -> impl Iterator<Item = &'a Arrow> {
        let arrows = self.violating_arrows.iter().map(|position| &self.analysis.arrows[*position]);
        arrows.filter(|arrow| arrow.lines.iter().any(|line| check.lines.contains(line)))
    }

    /// Returns the lines that a member has written to stderr up to `at`, newest first.
    pub fn stderr_at(&self, lane: LaneId, at: Timestamp) -> impl Iterator<Item = &Mark> {
        let count = self.analysis.stderr.partition_point(|line| line.at <= at);
        self.analysis.stderr[..count].iter().rev().filter(move |line| line.lane == Some(lane))
    }

    /// The variables of a lane at a point, each with whether the last stop changed it.
    pub fn values_at(&self, lane: Option<LaneId>, at: Timestamp) -> impl Iterator<Item = (&Value, bool)> {
        let last_stop = self.stop_before(at.saturating_add(1));
        let variables = self.variables.get(&lane).into_iter().flat_map(BTreeMap::values);
        variables.filter_map(move |positions| {
            let (value, is_change) = self.latest_value(positions, at)?;
            Some((value, is_change && Some(value.at) == last_stop))
        })
    }

    /// Returns a variable's value at `at`, and whether it differs from the previous one. `positions` is its history.
    fn latest_value(&self, positions: &[usize], at: Timestamp) -> Option<(&Value, bool)> {
        let values = &self.analysis.values;
        let count = positions.partition_point(|position| values[*position].at <= at);
        let (last, earlier) = positions[..count].split_last()?;
        let current = &values[*last];
        let previous = earlier.iter().rev().map(|position| &values[*position]).find(|value| value.at < current.at);
        let is_change = match previous {
            Some(previous) => previous.value != current.value,
            None => current.at > self.analysis.begin,
        };
        Some((current, is_change))
    }
}
