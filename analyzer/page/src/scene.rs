//! The geometry of the picture. Shapes within a few pixels of each other merge, so the number of shapes is bounded.

use quorumscope_analysis::{LaneId, LaneKind, MarkKind, Span, SpanKind, Timestamp};

use crate::index::{Index, is_role};
use crate::window::Scale;
use crate::words;

/// The maximum number of lanes, which is more than fit on two screens. Beyond it, clients without activity in the
/// window are hidden.
pub const MAX_LANES: usize = 40;
/// The most bars, flags, arrows and outlines of a picture. A browser redraws that many within a frame or two.
pub const MAX_SHAPES: usize = 1200;
/// The minimum width of a bar.
const BAR_PX: f64 = 2.0;
/// The minimum distance between two flags.
const FLAG_PX: f64 = 9.0;
/// A lost message ends this far before its receiver, and is offset sideways by twice as much so that the cursor does
/// not hide it.
const LOST_PX: f64 = 7.0;
/// The width of a letter in a label, a little above the average.
const LETTER_PX: f64 = 6.6;
/// A label that must be truncated to fewer characters than this is omitted.
const MIN_LETTERS: usize = 7;
/// The minimum width at which a truncated sentence is still shown.
const SENTENCE_PX: f64 = 220.0;
const FLAGS_HEIGHT: f64 = 17.0;
const TRACK_HEIGHT: f64 = 19.0;
/// Up to this many lanes get tall rows in a wide picture.
const FEW_LANES: usize = 5;

/// The subject of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowSubject {
    /// The causes of leader changes.
    Changes,
    /// Marks that belong to no lane.
    System,
    Lane(LaneId),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Row {
    pub owner: RowSubject,
    /// The y coordinate of the row's name, line and arrow ends.
    pub middle: f64,
    flags: f64,
    /// The height of the row's role bars.
    role: f64,
    tracks: f64,
}

/// A span, or several merged spans that overlap on screen.
#[derive(Clone, Debug, PartialEq)]
pub struct Bar {
    pub area: Area,
    pub kind: SpanKind,
    pub term: Option<u64>,
    pub label: String,
    pub title: String,
    pub count: usize,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Area {
    pub left: f64,
    pub right: f64,
    pub top: f64,
    pub height: f64,
}

/// A mark or a leader change, or several merged ones that overlap on screen.
#[derive(Clone, Debug, PartialEq)]
pub struct Flag {
    pub x: f64,
    pub y: f64,
    /// `None` for a change of leader.
    pub kind: Option<MarkKind>,
    /// Whether the flag sits on its lane's line, in which case its label goes above.
    pub on_line: bool,
    pub label: String,
    pub title: String,
    pub count: usize,
}

/// The arrow of a message.
#[derive(Clone, Debug, PartialEq)]
pub struct Stroke {
    pub from: (f64, f64),
    pub to: (f64, f64),
    pub received: bool,
    /// Whether the message was lost, in which case the arrow stops short of the receiver.
    pub is_lost: bool,
    /// Whether the message is evidence of a violation.
    pub violates: bool,
    pub title: String,
}

#[derive(Debug, Default, PartialEq)]
pub struct Scene {
    pub height: f64,
    pub rows: Vec<Row>,
    /// The number of lanes that are not shown.
    pub hidden: usize,
    pub bars: Vec<Bar>,
    pub flags: Vec<Flag>,
    pub strokes: Vec<Stroke>,
    /// The outlines of the spans involved in a violation.
    pub outlines: Vec<Area>,
}

impl Scene {
    pub fn new(index: &Index, scale: Scale) -> Self {
        let lanes = shown_lanes(index, scale);
        let (rows, height) = rows(index, &lanes, lanes.len() <= FEW_LANES && scale.right > 800.0);
        let mut positions = vec![None; index.lanes.len()];
        for (position, row) in rows.iter().enumerate() {
            if let RowSubject::Lane(lane) = row.owner {
                positions[lane.0 as usize] = Some(position);
            }
        }
        let layout = Layout { index, scale, rows: &rows, positions };
        let outlines = index.violating.iter().filter_map(|n| Some(layout.area(*n)?.1)).take(MAX_SHAPES).collect();
        let (bars, flags, strokes) = (layout.bars(), layout.flags(), layout.strokes());
        Self { height, hidden: index.lanes.len() - lanes.len(), bars, flags, strokes, outlines, rows }
    }
}

/// The lanes that get a row: faults, then clients, then members.
///
/// In an analysis with messages the members come before the clients, and the clients of a violation before the others.
pub fn shown_lanes(index: &Index, scale: Scale) -> Vec<LaneId> {
    let analysis = &index.analysis;
    let kind = |lane: &LaneId| analysis.lanes[lane.0 as usize].kind;
    let mut lanes: Vec<_> = (0..analysis.lanes.len() as u32).map(LaneId).collect();
    if lanes.len() > MAX_LANES {
        let mut weights = vec![0_u8; lanes.len()];
        let all =
            analysis.spans.iter().map(|span| (span, 1)).chain(index.violating.iter().map(|n| (&analysis.spans[*n], 2)));
        for (span, weight) in all.filter(|(span, _)| scale.window.overlaps(span.from, span.until)) {
            weights.get_mut(span.lane.0 as usize).into_iter().for_each(|old| *old = weight);
        }
        lanes.retain(|lane| kind(lane) != LaneKind::Client || weights[lane.0 as usize] > 0);
        lanes.sort_by_key(|lane| (weights[lane.0 as usize] < 2, kind(lane) == LaneKind::Client));
        lanes.truncate(MAX_LANES);
    }
    let violates = |lane: &LaneId| index.violating.iter().any(|n| analysis.spans[*n].lane == *lane);
    let place = |lane: &LaneId| match kind(lane) {
        LaneKind::Faults => 0,
        LaneKind::Member => 2,
        LaneKind::Client if analysis.arrows.is_empty() => 1,
        LaneKind::Client => 4 - u8::from(violates(lane)),
    };
    lanes.sort_by_key(|lane| (place(lane), *lane));
    lanes
}

/// The rows and their total height.
fn rows(index: &Index, lanes: &[LaneId], tall: bool) -> (Vec<Row>, f64) {
    let (role_height, gap) = if tall { (32.0, 14.0) } else { (24.0, 6.0) };
    let analysis = &index.analysis;
    let changes = analysis.leaders.iter().any(|leadership| leadership.ending.is_some()).then_some(RowSubject::Changes);
    let system = analysis.marks.iter().any(|mark| mark.lane.is_none()).then_some(RowSubject::System);
    let mut top = gap / 2.0;
    let owners = changes.into_iter().chain(system).chain(lanes.iter().map(|lane| RowSubject::Lane(*lane)));
    let rows = owners.map(|owner| {
        let (has_roles, has_marks, tracks) = match owner {
            RowSubject::Lane(lane) => {
                let content = &index.lanes[lane.0 as usize];
                (content.has_roles, content.has_marks, content.tracks.len() as f64)
            }
            RowSubject::Changes | RowSubject::System => (false, false, 0.0),
        };
        let (role, is_bare) = (if has_roles { role_height } else { 0.0 }, !has_roles && tracks == 0.0);
        // In a lane without bars, the flags sit on the line with their labels above it.
        let body = top + if has_marks && !is_bare { FLAGS_HEIGHT } else { 0.0 };
        let first = if is_bare {
            2.0 * FLAGS_HEIGHT
        } else if has_roles {
            role_height
        } else {
            TRACK_HEIGHT
        };
        let middle = body + first / 2.0;
        let row = Row { owner, middle, role, flags: if is_bare { middle } else { body - 8.0 }, tracks: body + role };
        top = body + first.max(role + tracks * TRACK_HEIGHT) + if owner == RowSubject::Changes { -6.0 } else { gap };
        row
    });
    (rows.collect(), top)
}

struct Layout<'a> {
    index: &'a Index,
    scale: Scale,
    rows: &'a [Row],
    /// Each lane's position in `rows`.
    positions: Vec<Option<usize>>,
}

impl Layout<'_> {
    fn row(&self, lane: LaneId) -> Option<(usize, &Row)> {
        let position = (*self.positions.get(lane.0 as usize)?)?;
        Some((position, &self.rows[position]))
    }

    /// Returns the minimum shape width at which `lines` full lines stay within `MAX_SHAPES`.
    fn grain(&self, lines: usize, least: f64) -> f64 {
        least.max((self.scale.right - self.scale.left) / (MAX_SHAPES / lines.max(1) - 1) as f64)
    }

    /// Returns a span's row index and area, if it is visible.
    fn area(&self, position: usize) -> Option<(usize, Area)> {
        let span = &self.index.analysis.spans[position];
        let (number, row) = self.row(span.lane).filter(|_| self.scale.window.overlaps(span.from, span.until))?;
        let (top, height) = match self.index.tracks[position] {
            None => (row.middle - row.role / 2.0, row.role),
            Some(track) => (row.tracks + f64::from(track) * TRACK_HEIGHT + 2.0, TRACK_HEIGHT - 3.0),
        };
        Some((number, Area { left: self.scale.clipped(span.from), right: self.scale.clipped(span.until), top, height }))
    }

    fn bars(&self) -> Vec<Bar> {
        let per_row = usize::from(crate::index::MAX_TRACKS) + 1;
        let mut lines: Vec<Vec<(Area, &Span)>> = vec![Vec::new(); self.rows.len() * per_row];
        for (position, span) in self.index.analysis.spans.iter().enumerate() {
            if let Some((row, area)) = self.area(position) {
                let track = self.index.tracks[position].map_or(0, |track| usize::from(track) + 1);
                lines[row * per_row + track].push((area, span));
            }
        }
        // Lines with few spans keep their detail, however crowded the others are.
        let total: usize = lines.iter().map(Vec::len).sum();
        let used = lines.iter().filter(|line| !line.is_empty()).count();
        let grain = |line: &[_]| {
            if total <= MAX_SHAPES || line.len() <= MAX_SHAPES / used { BAR_PX } else { self.grain(used, BAR_PX) }
        };
        let merged = lines.iter().flat_map(|line| merge(line, grain(line), |span| span.kind));
        merged.map(|(area, span, count)| bar(area, span, count)).collect()
    }

    fn flags(&self) -> Vec<Flag> {
        let analysis = &self.index.analysis;
        let mut lines: Vec<Vec<Flag>> = vec![Vec::new(); self.rows.len()];
        let grain = self.grain(self.rows.len(), FLAG_PX);
        let mut add = |row: usize, at: Timestamp, kind: Option<MarkKind>, count: usize, text: &dyn Fn() -> String| {
            let (x, line) = (self.scale.x(at as f64), &mut lines[row]);
            match line.last_mut() {
                _ if !self.scale.window.contains(at) => {}
                Some(last) if x < last.x + grain => {
                    last.count += count;
                    if mark_rank(kind) > mark_rank(last.kind) {
                        (last.kind, last.title) = (kind, text());
                    }
                }
                _ => {
                    let Row { flags: y, middle, .. } = self.rows[row];
                    let on_line = kind.is_some() && y == middle;
                    line.push(Flag { x, y, kind, on_line, label: String::new(), title: text(), count });
                }
            }
        };
        let find = |owner| self.rows.iter().position(|row| row.owner == owner);
        let mut endings: Vec<_> =
            analysis.leaders.iter().filter_map(|one| Some((one.until?, one.ending.as_ref()?))).collect();
        endings.sort_by_key(|(at, _)| *at);
        for (at, ending) in endings {
            find(RowSubject::Changes).into_iter().for_each(|row| add(row, at, None, 1, &|| words::cause(ending)));
        }
        let system = find(RowSubject::System);
        for mark in &analysis.marks {
            if let Some(row) = mark.lane.map_or(system, |lane| Some(self.row(lane)?.0)) {
                add(row, mark.at, Some(mark.kind), mark.count as usize, &|| mark.text.clone());
            }
        }
        for line in &mut lines {
            let mut limit = self.scale.right + 16.0;
            for flag in line.iter_mut().rev() {
                let max_width = limit - flag.x - 14.0;
                flag.label = match flag.kind {
                    None => shorten(&flag.title, max_width / 1.15),
                    Some(_) if max_width >= SENTENCE_PX || fits(&flag.title, max_width) => {
                        shorten(&flag.title, max_width)
                    }
                    Some(_) => String::new(),
                };
                limit = flag.x;
            }
        }
        lines.concat()
    }

    /// Of the messages between two lanes, one is drawn every few pixels. Those of a violation are all drawn.
    fn strokes(&self) -> Vec<Stroke> {
        let (window, count) = (self.scale.window, self.rows.len());
        let visible = self.index.analysis.arrows.iter().enumerate().filter_map(|(n, arrow)| {
            let rows = (self.row(arrow.from)?, self.row(arrow.to)?);
            let is_in = window.overlaps(arrow.sent, arrow.received.unwrap_or(arrow.sent));
            (is_in && arrow.from != arrow.to).then_some((n, arrow, rows))
        });
        let pair = |rows: ((usize, &Row), (usize, &Row))| rows.0.0 * count + rows.1.0;
        let mut last = vec![None; count * count];
        visible.clone().for_each(|(.., rows)| last[pair(rows)] = Some(f64::MIN));
        let grain = self.grain(last.iter().flatten().count().min(MAX_SHAPES / 2), FLAG_PX / 2.0);
        let drawn = visible.filter_map(|(n, arrow, rows)| {
            let (x, violates) = (self.scale.clipped(arrow.sent), self.index.violating_arrows.binary_search(&n).is_ok());
            last[pair(rows)].as_mut().filter(|last| violates || x >= **last + grain).map(|last| *last = x)?;
            let (from, to) = (rows.0.1.middle, rows.1.1.middle);
            let inset = (to - from).signum() * 5.0;
            let (sent, received) = (arrow.sent as f64, arrow.received.unwrap_or(arrow.sent) as f64);
            // An end outside the window is cut off where the message crosses the edge.
            let point = |at: f64, y: f64| {
                let inside = at.max(window.from).min(window.until);
                let y = if inside == at { y } else { from + (to - from) * (inside - sent) / (received - sent) };
                (self.scale.x(inside), y)
            };
            let end = if arrow.is_lost { to - inset.signum() * (rows.1.1.role / 2.0 + LOST_PX) } else { to - inset };
            let (from, mut to, title) = (point(sent, from + inset), point(received, end), arrow.text.clone());
            to.0 += if arrow.is_lost { 2.0 * LOST_PX } else { 0.0 };
            Some(Stroke { from, to, received: arrow.received.is_some(), is_lost: arrow.is_lost, violates, title })
        });
        let (violating, mut others): (Vec<_>, Vec<_>) = drawn.partition(|stroke| stroke.violates);
        others.truncate(MAX_SHAPES.saturating_sub(violating.len()));
        others.extend(violating.into_iter().take(MAX_SHAPES));
        others
    }
}

/// Lays out sorted areas side by side, each at least `grain` wide. An area that the previous one covers is merged into
/// it.
fn merge<T: Copy>(line: &[(Area, T)], grain: f64, kind: impl Fn(T) -> SpanKind) -> Vec<(Area, T, usize)> {
    let mut merged: Vec<(Area, T, usize)> = Vec::new();
    for &(area, item) in line {
        match merged.last_mut() {
            Some((last, shown, count)) if area.right <= last.right => {
                *count += 1;
                let is_narrow = last.right - last.left < 2.0 * grain;
                if is_narrow && span_rank(kind(item)) > span_rank(kind(*shown)) {
                    *shown = item;
                }
            }
            last => {
                let left = last.map_or(area.left, |(last, ..)| area.left.max(last.right));
                merged.push((Area { left, right: area.right.max(left + grain), ..area }, item, 1));
            }
        }
    }
    merged
}

fn bar(area: Area, span: &Span, count: usize) -> Bar {
    let (title, max_width) = (words::span(span), area.right - area.left - 8.0);
    let label = if is_role(span.kind) {
        let choices =
            [title.clone(), words::role(span.kind).into(), span.term.map(|term| term.to_string()).unwrap_or_default()];
        choices.into_iter().find(|label| fits(label, max_width)).unwrap_or_default()
    } else {
        shorten(&span.text, max_width)
    };
    Bar { area, kind: span.kind, term: span.term, label, title, count }
}

/// Returns a bar for each leadership period, for the overview.
pub fn leadership_bars(index: &Index, scale: Scale, top: f64, height: f64) -> Vec<Bar> {
    let mut line: Vec<_> = (index.analysis.leaders.iter())
        .map(|one| {
            let (left, right) = (scale.clipped(one.from), scale.clipped(one.until.unwrap_or(index.analysis.end)));
            (Area { left, right, top, height }, one)
        })
        .collect();
    line.sort_by_key(|(_, one)| one.from);
    let bars = merge(&line, BAR_PX, |_| SpanKind::Leader).into_iter().map(|(area, one, count)| {
        let name = index.name(one.leader);
        let label = shorten(name, area.right - area.left - 8.0);
        Bar { area, kind: SpanKind::Leader, term: one.term, label, title: name.into(), count }
    });
    bars.collect()
}

/// Returns the x coordinates of the overview columns that contain events.
pub fn activity(index: &Index, scale: Scale) -> Vec<f64> {
    let columns =
        (0..((scale.right - scale.left) / BAR_PX) as u32).map(|column| scale.left + f64::from(column) * BAR_PX);
    let before = |x: f64| index.events.partition_point(|(at, _)| (*at as f64) < scale.at(x));
    columns.filter(|x| before(*x) < before(x + BAR_PX)).collect()
}

/// Of two merged spans, the one with the higher rank is shown.
fn span_rank(kind: SpanKind) -> u8 {
    match kind {
        SpanKind::Follower | SpanKind::Done | SpanKind::Unknown => 0,
        SpanKind::PreCandidate | SpanKind::Failed => 1,
        SpanKind::Candidate | SpanKind::Indefinite => 2,
        SpanKind::Down | SpanKind::Fault => 3,
        SpanKind::Leader => 4,
    }
}

/// Of two merged marks, the one with the higher rank is shown.
fn mark_rank(kind: Option<MarkKind>) -> u8 {
    match kind {
        None | Some(MarkKind::Step) => 0,
        Some(MarkKind::Snapshot | MarkKind::Contact) => 1,
        Some(MarkKind::Election | MarkKind::Members) => 2,
        Some(MarkKind::Slow | MarkKind::Process) => 3,
    }
}

fn fits(text: &str, max_width: f64) -> bool {
    text.chars().count() as f64 * LETTER_PX <= max_width
}

/// Truncates a text to `max_width` pixels.
pub fn shorten(text: &str, max_width: f64) -> String {
    match (max_width / LETTER_PX) as usize {
        _ if fits(text, max_width) => text.into(),
        ..MIN_LETTERS => String::new(),
        letters => text.chars().take(letters - 1).chain(['…']).collect(),
    }
}

/// Fits a lane's name into `max_width` pixels of bold text. Member names tend to differ at the end, so the middle is
/// elided.
pub fn name(name: &str, max_width: f64) -> String {
    let (letters, most) = (name.chars().count(), (max_width / (LETTER_PX * 1.35)) as usize);
    if letters <= most {
        return name.into();
    }
    let head = most.saturating_sub(1) / 2;
    name.chars().take(head).chain(['…']).chain(name.chars().skip(letters + head + 1 - most)).collect()
}
