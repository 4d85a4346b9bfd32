//! The geometry of the picture. Shapes within a few pixels of each other merge, so the number of shapes is bounded.

use quorumscope_analysis::{Arrow, LaneId, LaneKind, MarkKind, Span, SpanKind, Timestamp};

use crate::index::{Index, is_role};
use crate::window::{RIGHT_MARGIN_PX, Scale};
use crate::words;

/// The maximum number of lanes, which is more than fit on two screens. Beyond it, clients without activity in the
/// window are hidden.
pub const MAX_LANES: usize = 40;
/// The maximum number of bars, flags, arrows and outlines. A browser redraws that many within a frame or two.
pub const MAX_SHAPES: usize = 1200;
/// The minimum width of a bar.
const MIN_BAR_PX: f64 = 2.0;
/// The minimum distance between two flags.
const MIN_FLAG_DISTANCE_PX: f64 = 9.0;
/// A lost message ends this far before its receiver, and is offset sideways by twice as much so that the cursor does
/// not hide it.
const LOST_ARROW_GAP_PX: f64 = 7.0;
/// The width of a letter in a label, a little above the average.
const LETTER_PX: f64 = 6.6;
/// A label that must be truncated to fewer characters than this is omitted.
const MIN_LETTERS: usize = 7;
/// The minimum width at which a truncated sentence is still shown.
const MIN_SENTENCE_PX: f64 = 220.0;
const FLAGS_HEIGHT: f64 = 17.0;
const TRACK_HEIGHT: f64 = 19.0;
/// Up to this many lanes get tall rows in a wide picture.
const MAX_TALL_LANES: usize = 5;

/// A picture counts as wide if it extends beyond this x coordinate.
const WIDE_PX: f64 = 800.0;
/// The distance between the end of an arrow and the line of its lane.
const ARROW_INSET_PX: f64 = 5.0;
/// The space around the label of a bar, on both sides together.
const LABEL_PADDING_PX: f64 = 8.0;
/// The width of bold text relative to normal text.
const BOLD_FACTOR: f64 = 1.35;
/// The width of the text of a cause relative to normal text.
const CAUSE_LABEL_FACTOR: f64 = 1.15;
/// The space that a flag and its padding take from the width of its label.
const FLAG_LABEL_GAP_PX: f64 = 14.0;
/// The distance between a flag and the top of the bars below it.
const FLAG_RISE_PX: f64 = 8.0;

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
    pub subject: RowSubject,
    /// The y coordinate of the row's name, line and arrow ends.
    pub middle: f64,
    /// The y coordinate of the row's flags.
    flags_y: f64,
    /// The height of the row's role bars.
    role_height: f64,
    /// The y coordinate at which the first track begins.
    tracks_top: f64,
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
    pub is_on_line: bool,
    pub label: String,
    pub title: String,
    pub count: usize,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Point {
    pub x: f64,
    pub y: f64,
}

/// The arrow of a message.
#[derive(Clone, Debug, PartialEq)]
pub struct ArrowShape {
    pub from: Point,
    pub to: Point,
    pub is_received: bool,
    /// Whether the message was lost, in which case the arrow stops short of the receiver.
    pub is_lost: bool,
    /// Whether the message is evidence of a violation.
    pub is_violating: bool,
    pub title: String,
}

#[derive(Debug, Default, PartialEq)]
pub struct Scene {
    pub height: f64,
    pub rows: Vec<Row>,
    /// The number of lanes that are not shown.
    pub hidden_lane_count: usize,
    pub bars: Vec<Bar>,
    pub flags: Vec<Flag>,
    pub arrow_shapes: Vec<ArrowShape>,
    /// The outlines of the spans involved in a violation.
    pub outlines: Vec<Area>,
}

impl Scene {
    pub fn new(index: &Index, scale: Scale) -> Self {
        let lanes = shown_lanes(index, scale);
        let is_tall = lanes.len() <= MAX_TALL_LANES && scale.right > WIDE_PX;
        let (rows, height) = lay_out_rows(index, &lanes, is_tall);
        let mut positions = vec![None; index.lanes.len()];
        for (position, row) in rows.iter().enumerate() {
            if let RowSubject::Lane(lane) = row.subject {
                positions[lane.0 as usize] = Some(position);
            }
        }
        let layout = Layout { index, scale, rows: &rows, positions };
        let violating_areas = index.violating_spans.iter().filter_map(|position| layout.span_area(*position));
        let outlines = violating_areas.map(|(_, area)| area).take(MAX_SHAPES).collect();
        let bars = layout.bars();
        let flags = layout.flags();
        let arrow_shapes = layout.arrow_shapes();
        Self { height, hidden_lane_count: index.lanes.len() - lanes.len(), bars, flags, arrow_shapes, outlines, rows }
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
        let relevances = lane_relevances(index, scale);
        let relevance = |lane: &LaneId| relevances[lane.0 as usize];
        lanes.retain(|lane| kind(lane) != LaneKind::Client || relevance(lane) != Relevance::Idle);
        lanes.sort_by_key(|lane| (relevance(lane) != Relevance::Violating, kind(lane) == LaneKind::Client));
        lanes.truncate(MAX_LANES);
    }
    let is_violating =
        |lane: &LaneId| index.violating_spans.iter().any(|position| analysis.spans[*position].lane == *lane);
    let rank = |lane: &LaneId| match kind(lane) {
        LaneKind::Faults => 0,
        LaneKind::Member => 2,
        LaneKind::Client if analysis.arrows.is_empty() => 1,
        LaneKind::Client if is_violating(lane) => 3,
        LaneKind::Client => 4,
    };
    lanes.sort_by_key(|lane| (rank(lane), *lane));
    lanes
}

/// How much a lane matters within the window, which decides whether it gets a row.
#[derive(Clone, Copy, PartialEq)]
enum Relevance {
    Idle,
    Active,
    Violating,
}

fn lane_relevances(index: &Index, scale: Scale) -> Vec<Relevance> {
    let mut relevances = vec![Relevance::Idle; index.analysis.lanes.len()];
    let mut set_if_visible = |span: &Span, relevance: Relevance| {
        if scale.window.overlaps(span.from, span.until)
            && let Some(slot) = relevances.get_mut(span.lane.0 as usize)
        {
            *slot = relevance;
        }
    };
    for span in &index.analysis.spans {
        set_if_visible(span, Relevance::Active);
    }
    for position in &index.violating_spans {
        set_if_visible(&index.analysis.spans[*position], Relevance::Violating);
    }
    relevances
}

/// Returns the rows and their total height.
fn lay_out_rows(index: &Index, lanes: &[LaneId], is_tall: bool) -> (Vec<Row>, f64) {
    let role_bar_height = if is_tall { 32.0 } else { 24.0 };
    let gap = if is_tall { 14.0 } else { 6.0 };

    let mut rows = Vec::new();
    let mut top = gap / 2.0;
    for subject in row_subjects(index, lanes) {
        let (has_roles, has_marks, track_count) = match subject {
            RowSubject::Lane(lane) => {
                let content = &index.lanes[lane.0 as usize];
                (content.has_roles, content.has_marks, content.tracks.len())
            }
            RowSubject::Changes | RowSubject::System => (false, false, 0),
        };
        let has_bars = has_roles || track_count > 0;
        let role_height = if has_roles { role_bar_height } else { 0.0 };

        // In a lane without bars, the flags sit on the line with their labels above it.
        let body_top = if has_marks && has_bars { top + FLAGS_HEIGHT } else { top };
        let first_line_height = if has_roles {
            role_bar_height
        } else if has_bars {
            TRACK_HEIGHT
        } else {
            2.0 * FLAGS_HEIGHT
        };
        let middle = body_top + first_line_height / 2.0;
        let flags_y = if has_bars { body_top - FLAG_RISE_PX } else { middle };
        rows.push(Row { subject, middle, flags_y, role_height, tracks_top: body_top + role_height });

        let body_height = f64::max(first_line_height, role_height + track_count as f64 * TRACK_HEIGHT);
        let gap_below = if subject == RowSubject::Changes { -6.0 } else { gap };
        top = body_top + body_height + gap_below;
    }
    (rows, top)
}

/// The subjects of the rows, from top to bottom.
fn row_subjects(index: &Index, lanes: &[LaneId]) -> Vec<RowSubject> {
    let mut subjects = Vec::new();
    if index.analysis.leaders.iter().any(|leadership| leadership.ending.is_some()) {
        subjects.push(RowSubject::Changes);
    }
    if index.analysis.marks.iter().any(|mark| mark.lane.is_none()) {
        subjects.push(RowSubject::System);
    }
    for lane in lanes {
        subjects.push(RowSubject::Lane(*lane));
    }
    subjects
}

struct Layout<'a> {
    index: &'a Index,
    scale: Scale,
    rows: &'a [Row],
    /// Each lane's position in `rows`.
    positions: Vec<Option<usize>>,
}

impl Layout<'_> {
    /// Returns a lane's position in `rows`, if the lane is shown.
    fn row_index(&self, lane: LaneId) -> Option<usize> {
        *self.positions.get(lane.0 as usize)?
    }

    /// Returns the minimum shape width at which `lines` full lines stay within `MAX_SHAPES`.
    fn min_shape_width(&self, lines: usize, min_width: f64) -> f64 {
        let shapes_per_line = MAX_SHAPES / lines.max(1) - 1;
        min_width.max((self.scale.right - self.scale.left) / shapes_per_line as f64)
    }

    /// Returns a span's row index and area, if it is visible.
    fn span_area(&self, position: usize) -> Option<(usize, Area)> {
        let span = &self.index.analysis.spans[position];
        let row_index = self.row_index(span.lane)?;
        if !self.scale.window.overlaps(span.from, span.until) {
            return None;
        }

        let row = &self.rows[row_index];
        let (top, height) = match self.index.tracks[position] {
            None => (row.middle - row.role_height / 2.0, row.role_height),
            Some(track) => (row.tracks_top + f64::from(track) * TRACK_HEIGHT + 2.0, TRACK_HEIGHT - 3.0),
        };
        let left = self.scale.clamped_x(span.from);
        let right = self.scale.clamped_x(span.until);
        Some((row_index, Area { left, right, top, height }))
    }

    fn bars(&self) -> Vec<Bar> {
        let per_row = usize::from(crate::index::MAX_TRACKS) + 1;
        let mut lines: Vec<Vec<(Area, &Span)>> = vec![Vec::new(); self.rows.len() * per_row];
        for (position, span) in self.index.analysis.spans.iter().enumerate() {
            if let Some((row, area)) = self.span_area(position) {
                let track = self.index.tracks[position].map_or(0, |track| usize::from(track) + 1);
                lines[row * per_row + track].push((area, span));
            }
        }

        let span_count: usize = lines.iter().map(Vec::len).sum();
        let used_lines = lines.iter().filter(|line| !line.is_empty()).count();
        let mut bars = Vec::new();
        for line in &lines {
            // Lines with few spans keep their detail, however crowded the others are.
            let keeps_detail = span_count <= MAX_SHAPES || line.len() <= MAX_SHAPES / used_lines;
            let min_shape_width = if keeps_detail { MIN_BAR_PX } else { self.min_shape_width(used_lines, MIN_BAR_PX) };
            for (area, span, count) in merge_overlapping(line, min_shape_width, |span| span.kind) {
                bars.push(labelled_bar(area, span, count));
            }
        }
        bars
    }

    fn flags(&self) -> Vec<Flag> {
        let analysis = &self.index.analysis;
        let mut lines: Vec<Vec<Flag>> = vec![Vec::new(); self.rows.len()];
        let find_row = |subject| self.rows.iter().position(|row| row.subject == subject);

        if let Some(row) = find_row(RowSubject::Changes) {
            let mut endings = Vec::new();
            for leadership in &analysis.leaders {
                if let Some(at) = leadership.until
                    && let Some(ending) = &leadership.ending
                {
                    endings.push((at, ending));
                }
            }
            endings.sort_by_key(|(at, _)| *at);
            for (at, ending) in endings {
                self.add_flag(&mut lines[row], row, at, None, 1, &|| words::cause_label(ending));
            }
        }

        let system_row = find_row(RowSubject::System);
        for mark in &analysis.marks {
            let row = match mark.lane {
                Some(lane) => self.row_index(lane),
                None => system_row,
            };
            if let Some(row) = row {
                self.add_flag(&mut lines[row], row, mark.at, Some(mark.kind), mark.count as usize, &|| {
                    mark.text.clone()
                });
            }
        }

        for line in &mut lines {
            self.label_flags(line);
        }
        lines.concat()
    }

    /// Appends a flag to the flags of a row, or merges it into the last one if that is too close.
    fn add_flag(
        &self,
        line: &mut Vec<Flag>,
        row: usize,
        at: Timestamp,
        kind: Option<MarkKind>,
        count: usize,
        title: &dyn Fn() -> String,
    ) {
        if !self.scale.window.contains(at) {
            return;
        }

        let x = self.scale.x_of(at as f64);
        if let Some(last) = line.last_mut()
            && x < last.x + self.min_shape_width(self.rows.len(), MIN_FLAG_DISTANCE_PX)
        {
            last.count += count;
            if mark_rank(kind) > mark_rank(last.kind) {
                last.kind = kind;
                last.title = title();
            }
            return;
        }

        let Row { flags_y: y, middle, .. } = self.rows[row];
        let is_on_line = kind.is_some() && y == middle;
        line.push(Flag { x, y, kind, is_on_line, label: String::new(), title: title(), count });
    }

    /// Gives each flag of a row the label that fits before the next flag.
    fn label_flags(&self, line: &mut [Flag]) {
        let mut limit = self.scale.right + RIGHT_MARGIN_PX;
        for flag in line.iter_mut().rev() {
            let max_width = limit - flag.x - FLAG_LABEL_GAP_PX;
            if flag.kind.is_none() {
                flag.label = truncate_to_width(&flag.title, max_width / CAUSE_LABEL_FACTOR);
            } else if max_width >= MIN_SENTENCE_PX || fits_width(&flag.title, max_width) {
                flag.label = truncate_to_width(&flag.title, max_width);
            }
            limit = flag.x;
        }
    }

    /// Lays out the messages, at most one every few pixels for each pair of lanes. Violating ones are all kept.
    fn arrow_shapes(&self) -> Vec<ArrowShape> {
        let arrows = &self.index.analysis.arrows;
        let row_count = self.rows.len();

        // The x coordinate of the last arrow for each pair of rows, or `None` if the pair has no visible message.
        let mut last_xs: Vec<Option<f64>> = vec![None; row_count * row_count];
        for (sender, receiver) in arrows.iter().filter_map(|arrow| self.arrow_rows(arrow)) {
            last_xs[sender * row_count + receiver] = Some(f64::MIN);
        }
        let pair_count = last_xs.iter().flatten().count();
        let min_shape_width = self.min_shape_width(pair_count.min(MAX_SHAPES / 2), MIN_FLAG_DISTANCE_PX / 2.0);

        let mut arrow_shapes = Vec::new();
        let mut violating_shapes = Vec::new();
        for (position, arrow) in arrows.iter().enumerate() {
            let Some((sender, receiver)) = self.arrow_rows(arrow) else { continue };
            let Some(last_x) = &mut last_xs[sender * row_count + receiver] else { continue };
            let x = self.scale.clamped_x(arrow.sent);
            let is_violating = self.index.violating_arrows.binary_search(&position).is_ok();
            if is_violating || x >= *last_x + min_shape_width {
                *last_x = x;
                let shape = self.arrow_shape(arrow, &self.rows[sender], &self.rows[receiver], is_violating);
                if is_violating {
                    violating_shapes.push(shape);
                } else {
                    arrow_shapes.push(shape);
                }
            }
        }

        arrow_shapes.truncate(MAX_SHAPES.saturating_sub(violating_shapes.len()));
        arrow_shapes.extend(violating_shapes.into_iter().take(MAX_SHAPES));
        arrow_shapes
    }

    /// Returns the row indices of a message's sender and receiver, if the message is visible.
    fn arrow_rows(&self, arrow: &Arrow) -> Option<(usize, usize)> {
        let is_in_window = self.scale.window.overlaps(arrow.sent, arrow.received.unwrap_or(arrow.sent));
        if !is_in_window || arrow.from == arrow.to {
            return None;
        }
        Some((self.row_index(arrow.from)?, self.row_index(arrow.to)?))
    }

    fn arrow_shape(&self, arrow: &Arrow, sender: &Row, receiver: &Row, is_violating: bool) -> ArrowShape {
        let sent = arrow.sent as f64;
        let received = arrow.received.unwrap_or(arrow.sent) as f64;
        let height = receiver.middle - sender.middle;
        let direction = height.signum();

        // An end outside the window is cut off where the message crosses the edge.
        let clip = |at: f64, y: f64| {
            let clipped_at = at.max(self.scale.window.from).min(self.scale.window.until);
            let y = if clipped_at == at { y } else { sender.middle + height * (clipped_at - sent) / (received - sent) };
            Point { x: self.scale.x_of(clipped_at), y }
        };

        let end_inset = if arrow.is_lost { receiver.role_height / 2.0 + LOST_ARROW_GAP_PX } else { ARROW_INSET_PX };
        let from = clip(sent, sender.middle + direction * ARROW_INSET_PX);
        let mut to = clip(received, receiver.middle - direction * end_inset);
        if arrow.is_lost {
            to.x += 2.0 * LOST_ARROW_GAP_PX;
        }
        let title = arrow.text.clone();
        ArrowShape { from, to, is_received: arrow.received.is_some(), is_lost: arrow.is_lost, is_violating, title }
    }
}

/// Lays out sorted areas side by side, each at least `min_shape_width` wide.
/// An area that the previous one covers is merged into it.
fn merge_overlapping<T: Copy>(
    line: &[(Area, T)],
    min_shape_width: f64,
    kind: impl Fn(T) -> SpanKind,
) -> Vec<(Area, T, usize)> {
    let mut merged: Vec<(Area, T, usize)> = Vec::new();
    for &(area, item) in line {
        match merged.last_mut() {
            Some((last, representative, count)) if area.right <= last.right => {
                *count += 1;
                let is_narrow = last.right - last.left < 2.0 * min_shape_width;
                if is_narrow && span_rank(kind(item)) > span_rank(kind(*representative)) {
                    *representative = item;
                }
            }
            last => {
                let left = last.map_or(area.left, |(last, ..)| area.left.max(last.right));
                merged.push((Area { left, right: area.right.max(left + min_shape_width), ..area }, item, 1));
            }
        }
    }
    merged
}

fn labelled_bar(area: Area, span: &Span, count: usize) -> Bar {
    let title = words::span_label(span);
    let max_width = area.right - area.left - LABEL_PADDING_PX;
    let label = if is_role(span.kind) {
        let choices = [
            title.clone(),
            words::span_kind_name(span.kind).into(),
            span.term.map(|term| term.to_string()).unwrap_or_default(),
        ];
        choices.into_iter().find(|label| fits_width(label, max_width)).unwrap_or_default()
    } else {
        truncate_to_width(&span.text, max_width)
    };
    Bar { area, kind: span.kind, term: span.term, label, title, count }
}

/// Returns a bar for each leadership period, for the overview.
pub fn leadership_bars(index: &Index, scale: Scale, top: f64, height: f64) -> Vec<Bar> {
    let mut line = Vec::new();
    for leadership in &index.analysis.leaders {
        let left = scale.clamped_x(leadership.from);
        let right = scale.clamped_x(leadership.until.unwrap_or(index.analysis.end));
        line.push((Area { left, right, top, height }, leadership));
    }
    line.sort_by_key(|(_, leadership)| leadership.from);

    let mut bars = Vec::new();
    for (area, leadership, count) in merge_overlapping(&line, MIN_BAR_PX, |_| SpanKind::Leader) {
        let name = index.lane_name(leadership.leader);
        let label = truncate_to_width(name, area.right - area.left - LABEL_PADDING_PX);
        bars.push(Bar { area, kind: SpanKind::Leader, term: leadership.term, label, title: name.into(), count });
    }
    bars
}

/// Returns the x coordinates of the overview columns that contain events.
pub fn active_columns(index: &Index, scale: Scale) -> Vec<f64> {
    let column_count = ((scale.right - scale.left) / MIN_BAR_PX) as u32;
    let columns = (0..column_count).map(|column| scale.left + f64::from(column) * MIN_BAR_PX);
    let events_before = |x: f64| index.events.partition_point(|(at, _)| (*at as f64) < scale.time_at(x));
    columns.filter(|x| events_before(*x) < events_before(x + MIN_BAR_PX)).collect()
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

fn fits_width(text: &str, max_width: f64) -> bool {
    text.chars().count() as f64 * LETTER_PX <= max_width
}

/// Truncates a text to `max_width` pixels.
pub fn truncate_to_width(text: &str, max_width: f64) -> String {
    if fits_width(text, max_width) {
        return text.into();
    }
    let max_letters = (max_width / LETTER_PX) as usize;
    if max_letters < MIN_LETTERS {
        return String::new();
    }
    text.chars().take(max_letters - 1).chain(['…']).collect()
}

/// Fits a lane's name into `max_width` pixels of bold text. Member names tend to differ at the end, so the middle is
/// elided.
pub fn elide_name(name: &str, max_width: f64) -> String {
    let letters = name.chars().count();
    let max_letters = (max_width / (LETTER_PX * BOLD_FACTOR)) as usize;
    if letters <= max_letters {
        return name.into();
    }
    let head_len = max_letters.saturating_sub(1) / 2;
    let tail_start = letters + head_len + 1 - max_letters;
    name.chars().take(head_len).chain(['…']).chain(name.chars().skip(tail_start)).collect()
}
