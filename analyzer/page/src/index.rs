//! Lookup tables over an `Analysis`, for the queries that run on every cursor movement.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::rc::Rc;

use quorumscope_analysis::{Analysis, Arrow, Axis, Check, LaneId, LineId, Mark, Span, SpanKind, Timestamp, Value};

/// Overlapping faults and operations of one lane get this many tracks. Further ones share the last.
pub const MAX_TRACKS: u8 = 4;

/// The maximum number of simultaneous marks to scan when ordering a message among them.
const MAX_AT_ONCE: usize = 64;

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
    pub lanes: Vec<Content>,
    /// Each span's track in its lane; `None` for a role.
    pub tracks: Vec<Option<u8>>,
    /// The indices of the spans that cite an input line involved in a violation.
    pub violating: Vec<usize>,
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
pub struct Content {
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
fn place_at_instant(analysis: &Analysis, event: Event) -> usize {
    let arrow = match event {
        Event::Mark(n) => return 2 * n + 1,
        Event::Span(_) => return usize::MAX,
        Event::Arrow(n) => &analysis.arrows[n],
    };
    let first = analysis.marks.partition_point(|mark| mark.at < arrow.sent);
    let marks = (first..).zip(&analysis.marks[first..]).take_while(|(_, mark)| mark.at == arrow.sent).take(MAX_AT_ONCE);
    let of = |lane| marks.clone().filter(move |(_, mark)| mark.lane == Some(lane));
    let tells = of(arrow.from).find(|(_, mark)| mark.lines.iter().any(|line| arrow.lines.contains(line)));
    let effect = of(arrow.to).last().filter(|_| arrow.received == Some(arrow.sent) && of(arrow.from).next().is_none());
    tells.map(|(n, _)| 2 * n + 2).or(effect.map(|(n, _)| 2 * n)).unwrap_or(usize::MAX)
}

impl Content {
    /// Adds a span, and returns its track.
    fn place(&mut self, position: usize, span: &Span) -> Option<u8> {
        self.spans.push(position);
        if is_role(span.kind) {
            self.has_roles = true;
            return None;
        }
        let free = self.tracks.iter().position(|end| *end <= span.from).unwrap_or(self.tracks.len());
        let track = free.min(usize::from(MAX_TRACKS) - 1);
        match self.tracks.get_mut(track) {
            Some(end) => *end = span.until.max(*end),
            None => self.tracks.push(span.until),
        }
        Some(track as u8)
    }
}

impl Index {
    pub fn new(analysis: Analysis) -> Self {
        let mut lanes = vec![Content::default(); analysis.lanes.len()];
        let place = |(position, span): (usize, &Span)| lanes.get_mut(span.lane.0 as usize)?.place(position, span);
        let tracks = analysis.spans.iter().enumerate().map(place).collect();
        for lane in analysis.marks.iter().filter_map(|mark| mark.lane) {
            lanes.get_mut(lane.0 as usize).into_iter().for_each(|content| content.has_marks = true);
        }

        let mut events: Vec<_> = analysis.marks.iter().enumerate().map(|(n, mark)| (mark.at, Event::Mark(n))).collect();
        let lasting = analysis.spans.iter().enumerate().filter(|(_, span)| !is_role(span.kind));
        events.extend(lasting.map(|(n, span)| (span.from, Event::Span(n))));
        events.extend(analysis.arrows.iter().enumerate().map(|(n, arrow)| (arrow.sent, Event::Arrow(n))));
        events.sort_by_cached_key(|(at, event)| (*at, place_at_instant(&analysis, *event), *event));

        // A step-based analysis may end after its last step, so that the last state has a width. That end is not a
        // stop.
        let mut stops = vec![analysis.begin, if analysis.axis == Axis::Step { analysis.begin } else { analysis.end }];
        stops.extend(events.iter().map(|(at, _)| *at));
        stops.extend(analysis.spans.iter().map(|span| span.from).chain(analysis.values.iter().map(|value| value.at)));
        stops.extend(analysis.stderr.iter().map(|line| line.at));
        stops.sort();
        stops.dedup();

        let mut variables = BTreeMap::<_, BTreeMap<String, Vec<usize>>>::new();
        for (position, value) in analysis.values.iter().enumerate() {
            variables.entry(value.lane).or_default().entry(value.name.clone()).or_default().push(position);
        }

        let failed = analysis.checks.iter().filter(|check| check.holds == Some(false));
        let mut lines: Vec<LineId> = failed.flat_map(|check| check.lines.iter().copied()).collect();
        lines.sort();
        let violates = |quoted: &[LineId]| quoted.iter().any(|line| lines.binary_search(line).is_ok());
        let violating = (0..analysis.spans.len()).filter(|n| violates(&analysis.spans[*n].lines)).collect();
        let violating_arrows = (0..analysis.arrows.len()).filter(|n| violates(&analysis.arrows[*n].lines)).collect();
        Self(Rc::new(Lookups { analysis, events, stops, lanes, tracks, violating, violating_arrows, variables }))
    }
}

impl Lookups {
    /// Whether the files yielded nothing.
    pub fn is_empty(&self) -> bool {
        self.analysis.lanes.is_empty() && self.analysis.values.is_empty() && self.analysis.marks.is_empty()
    }

    pub fn name(&self, lane: LaneId) -> &str {
        self.analysis.lanes.get(lane.0 as usize).map_or("", |lane| &lane.name)
    }

    /// The last point that the cursor reaches.
    pub fn last(&self) -> Timestamp {
        self.stop_before(self.analysis.end.saturating_add(1)).unwrap_or(self.analysis.end)
    }

    pub fn stop_after(&self, at: Timestamp) -> Option<Timestamp> {
        self.stops.get(self.stops.partition_point(|stop| *stop <= at)).copied()
    }

    pub fn stop_before(&self, at: Timestamp) -> Option<Timestamp> {
        self.stops.get(self.stops.partition_point(|stop| *stop < at).checked_sub(1)?).copied()
    }

    /// Snaps `point` to the nearest stop within `reach`, if there is one. On a step axis it always snaps.
    pub fn snap(&self, point: f64, reach: f64) -> Timestamp {
        let at = (point.round() as Timestamp).min(self.analysis.end).max(self.analysis.begin);
        let near = [self.stop_before(at), self.stop_after(at.saturating_sub(1))].into_iter().flatten();
        let reaches = |stop: &Timestamp| self.analysis.axis == Axis::Step || stop.abs_diff(at) as f64 <= reach;
        near.filter(reaches).min_by_key(|stop| stop.abs_diff(at)).unwrap_or(at)
    }

    /// Returns the spans of a lane that are active at `at`. The final spans are still active when the analysis ends.
    pub fn spans_at(&self, lane: LaneId, at: Timestamp) -> Vec<&Span> {
        let positions = self.lanes.get(lane.0 as usize).map_or(&[][..], |content| &content.spans);
        let started = positions.iter().map(|n| &self.analysis.spans[*n]).take_while(|span| span.from <= at);
        let holding = started
            .filter(|span| at < span.until || (at == span.until && (at == self.analysis.end || !is_role(span.kind))));
        let (roles, others): (Vec<_>, Vec<_>) = holding.partition(|span| is_role(span.kind));
        roles.last().into_iter().chain(others.iter().take(MAX_TRACKS.into())).copied().collect()
    }

    /// The messages that show a violation.
    pub fn arrows_of<'a>(&'a self, check: &'a Check) -> impl Iterator<Item = &'a Arrow> {
        let arrows = self.violating_arrows.iter().map(|n| &self.analysis.arrows[*n]);
        arrows.filter(|arrow| arrow.lines.iter().any(|line| check.lines.contains(line)))
    }

    /// Returns the lines that a member has written to stderr up to `at`, newest first.
    pub fn stderr_at(&self, lane: LaneId, at: Timestamp) -> impl Iterator<Item = &Mark> {
        let written = &self.analysis.stderr[..self.analysis.stderr.partition_point(|line| line.at <= at)];
        written.iter().rev().filter(move |line| line.lane == Some(lane))
    }

    /// The variables of a lane at a point, each with whether the last stop changed it.
    pub fn values_at(&self, lane: Option<LaneId>, at: Timestamp) -> impl Iterator<Item = (&Value, bool)> {
        let (values, stop) = (&self.analysis.values, self.stop_before(at.saturating_add(1)));
        self.variables.get(&lane).into_iter().flat_map(BTreeMap::values).filter_map(move |positions| {
            let (last, earlier) = positions[..positions.partition_point(|n| values[*n].at <= at)].split_last()?;
            let now = &values[*last];
            let before = earlier.iter().rev().map(|n| &values[*n]).find(|value| value.at < now.at);
            let differs = before.map_or(now.at > self.analysis.begin, |before| before.value != now.value);
            Some((now, Some(now.at) == stop && differs))
        })
    }
}
