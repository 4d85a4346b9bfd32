//! The page's state and its reducer.

use quorumscope_analysis::{Analysis, Axis, Timestamp};

use crate::index::Index;
use crate::window::{Scale, Window};
use crate::words;

/// The interval between playback frames.
const FRAME_MS: u32 = 40;
/// At normal speed, playback crosses the visible window in this many frames, so zooming in slows it down.
const FRAMES_PER_WINDOW: f64 = 300.0;
/// The playback time per step on a step axis.
const STEP_MS: u32 = 900;
/// The name of each speed, and its factor.
pub const SPEEDS: [(&str, f64); 3] = [(words::SLOW, 0.25), (words::NORMAL, 1.0), (words::FAST, 4.0)];
/// The position of the normal speed in [`SPEEDS`].
const NORMAL_SPEED: usize = 1;
/// The width of the picture and of the timeline until the browser has measured them.
const DEFAULT_WIDTH_PX: f64 = 800.0;
/// The margin at each end of the timeline.
const STRIP_MARGIN_PX: f64 = 8.0;
/// The snapping distance of a click. A pointer that moves further than this starts a drag.
const SNAP_PX: f64 = 5.0;
/// The minimum time shown before and after a selected leader change: a few election timeouts.
const CONTEXT_US: f64 = 3e6;
/// The equivalent of `CONTEXT_US` on a step axis.
const CONTEXT_STEPS: f64 = 12.0;

#[derive(Default)]
pub struct Model {
    pub view: Option<View>,
    pub notice: Option<Notice>,
    /// The analysis with all its groups. The view shows one of them.
    pub all_groups: Option<Index>,
    /// Whether the box for pasted lines is open above an analysis. Without an analysis it always shows.
    pub is_paste_box_open: bool,
}

/// The content of the banner.
#[derive(Clone, Debug, PartialEq)]
pub enum Notice {
    /// Import progress in bytes. `total` is 0 if unknown.
    Reading {
        done: f64,
        total: f64,
    },
    Problems(Vec<String>),
    /// The server is unreachable.
    Offline(String),
    /// The named file is a trace that must be opened in the laboratory.
    Trace(String),
    /// The cluster was opened in the laboratory as a scenario with this description.
    Continued(String),
}

/// An `Analysis` with the user's cursor, zoom and selection.
#[derive(Clone, PartialEq)]
pub struct View {
    pub index: Index,
    pub is_live: bool,
    /// Whether the browser holds a copy of its files. `None` while it stores them, and for an analysis from a server.
    pub is_stored: Option<bool>,
    pub window: Window,
    pub cursor: Timestamp,
    pub is_playing: bool,
    /// The position in [`SPEEDS`].
    pub speed: usize,
    /// The index of the leader at whose change playback will stop.
    target_leader: Option<usize>,
    pub selected: Option<Finding>,
    /// The picture's width in pixels.
    pub width: f64,
    /// The timeline's width in pixels.
    strip_width: f64,
    /// The currently pressed pointers.
    pointers: Vec<Pointer>,
}

/// An index into the analysis's leaders or checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finding {
    Leader(usize),
    Check(usize),
}

/// A direction along the time axis.
#[derive(Clone, Copy)]
enum Direction {
    Forward,
    Backward,
}

/// The part of the axis that a selected finding occupies.
struct Extent {
    cursor: Timestamp,
    from: Timestamp,
    until: Timestamp,
    /// The minimum time shown before `from` and after `until`.
    min_context_us: f64,
}

/// The surface on which a pointer was pressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Surface {
    Lanes,
    Ruler,
    Overview,
}

#[derive(Clone, Copy, PartialEq)]
struct Pointer {
    id: i32,
    surface: Surface,
    x: f64,
    is_dragging: bool,
}

#[derive(Clone)]
pub enum Action {
    SetNotice(Option<Notice>),
    Offline(String),
    Show {
        index: Index,
        live: bool,
        update: bool,
    },
    SetStored(bool),
    TogglePaste,
    /// Shows a consensus group: 0 is the main one, and `n` is `other_groups[n - 1]`.
    ShowGroup(usize),
    Resize(f64),
    ResizeStrip(f64),
    Select(Finding),
    NextLeader,
    PreviousLeader,
    Seek(Timestamp),
    StepForward,
    StepBack,
    TogglePlay,
    /// Plays to the next leader change, or jumps there if already doing so.
    PlayToNextLeader,
    SetSpeed(usize),
    Faster,
    Slower,
    Tick,
    /// Scales the window's length by a factor, around the given x coordinate or else around the cursor.
    Zoom(f64, Option<f64>),
    /// Moves the window by pixels.
    Pan(f64),
    ZoomToFit,
    Press {
        id: i32,
        surface: Surface,
        x: f64,
    },
    Move {
        id: i32,
        x: f64,
    },
    /// Releases a pointer. `is_click` is false if the browser cancelled it.
    Release {
        id: i32,
        is_click: bool,
    },
}

impl Action {
    pub const ZOOM_IN: Self = Self::Zoom(0.5, None);
    pub const ZOOM_OUT: Self = Self::Zoom(2.0, None);

    /// Maps a shell command to an action. `web/static/shell/keys.js` lists the keys.
    pub fn from_command(name: &str, value: &str) -> Option<Self> {
        Some(match name {
            "step-back" => Self::StepBack,
            "step-forward" => Self::StepForward,
            "start" => Self::Seek(Timestamp::MIN),
            "end" => Self::Seek(Timestamp::MAX),
            "play" => Self::TogglePlay,
            "less-time" => Self::ZOOM_IN,
            "more-time" => Self::ZOOM_OUT,
            "all-time" => Self::ZoomToFit,
            "next-mark" => Self::NextLeader,
            "previous-mark" | "lead-back" => Self::PreviousLeader,
            "lead-on" => Self::PlayToNextLeader,
            "faster" => Self::Faster,
            "slower" => Self::Slower,
            "speed" => Self::SetSpeed(value.parse().ok()?),
            _ => return None,
        })
    }
}

impl Finding {
    /// Finds the same finding in a newer version of the analysis.
    fn relocate(self, old: &Analysis, new: &Analysis) -> Option<Self> {
        match self {
            // A long `watch` session drops its oldest leaders, so indices can shift.
            Self::Leader(leader) => {
                let start = old.leaders.get(leader)?.from;
                new.leaders.iter().position(|leadership| leadership.from == start).map(Self::Leader)
            }
            Self::Check(check) if check < new.checks.len() => Some(self),
            Self::Check(_) => None,
        }
    }
}

impl Model {
    pub fn apply(&mut self, action: Action) {
        match action {
            Action::SetNotice(notice) => self.notice = notice,
            Action::TogglePaste => self.is_paste_box_open = !self.is_paste_box_open,
            Action::Offline(text) => self.notice = Some(Notice::Offline(text)),
            Action::Show { index, .. } if index.is_empty() => {
                let problems = &index.analysis.problems;
                let problems =
                    if problems.is_empty() { vec![words::UNSUPPORTED_FORMAT.into()] } else { problems.clone() };
                self.notice = Some(Notice::Problems(problems));
            }
            Action::Show { index, live, update } => self.show(index, live, update),
            Action::ShowGroup(group) => self.show_group(group),
            other => {
                if let Some(view) = &mut self.view {
                    view.apply(&other);
                }
            }
        }
    }

    fn show(&mut self, index: Index, live: bool, is_update: bool) {
        self.all_groups = Some(index.clone());
        if is_update && let Some(view) = &mut self.view {
            view.update(index, live);
            if !matches!(self.notice, Some(Notice::Trace(_) | Notice::Continued(_))) {
                self.notice = None;
            }
            return;
        }

        let view = match &self.view {
            Some(old) => View::new(index, live, old.width, old.strip_width),
            None => View::new(index, live, DEFAULT_WIDTH_PX, DEFAULT_WIDTH_PX),
        };
        self.view = Some(view);
        self.notice = None;
        self.is_paste_box_open = false;
    }

    fn show_group(&mut self, group: usize) {
        let Some(all_groups) = &self.all_groups else { return };
        let Some(view) = &mut self.view else { return };
        let other_group = group.checked_sub(1).and_then(|position| all_groups.analysis.other_groups.get(position));
        let index = match other_group {
            Some(analysis) => Index::new(analysis.clone()),
            None => all_groups.clone(),
        };
        *view = View { is_stored: view.is_stored, ..View::new(index, view.is_live, view.width, view.strip_width) };
    }
}

impl View {
    /// Opens on the first violation, or else on the whole analysis. The cursor starts at the end if the analysis is
    /// live or ends without a leader.
    fn new(index: Index, live: bool, width: f64, strip_width: f64) -> Self {
        let analysis = &index.analysis;
        let first_election = analysis.leaders.first().map_or(analysis.begin, |first| first.from);
        let cursor = if live || analysis.leaderless.is_some() { analysis.end } else { first_election };
        let violation = analysis.checks.iter().position(|check| check.holds == Some(false));
        let window = Window::full_range(analysis);
        let mut view = Self {
            index,
            is_live: live,
            is_stored: None,
            window,
            cursor,
            is_playing: false,
            speed: NORMAL_SPEED,
            target_leader: None,
            selected: None,
            width,
            strip_width,
            pointers: vec![],
        };
        if !live && let Some(check) = violation {
            view.select(Finding::Check(check));
        }
        view
    }

    /// Switches to a newer version of the analysis. A cursor or window at the end follows the new end; otherwise they
    /// stay.
    fn update(&mut self, index: Index, live: bool) {
        let old = &self.index.analysis;
        let new = &index.analysis;
        if self.window == Window::full_range(old) {
            self.window = Window::full_range(new);
        } else if self.cursor == old.end && self.window.contains(old.end) {
            self.window = self.window.shifted(new.end as f64 - old.end as f64);
        }
        self.window = self.window.clamped_to(new);
        self.cursor = if self.cursor == old.end { new.end } else { self.cursor.min(new.end).max(new.begin) };
        self.selected = self.selected.and_then(|finding| finding.relocate(old, new));
        self.index = index;
        self.is_live = live;
    }

    pub fn analysis(&self) -> &Analysis {
        &self.index.analysis
    }

    pub fn scale(&self) -> Scale {
        Scale::new(self.window, self.width)
    }

    pub fn overview(&self) -> Scale {
        let right = (self.strip_width - STRIP_MARGIN_PX).max(STRIP_MARGIN_PX + 1.0);
        Scale { window: Window::full_range(self.analysis()), left: STRIP_MARGIN_PX, right }
    }

    /// The period of [`Action::Tick`] in milliseconds, or 0 while paused.
    pub fn tick_ms(&self) -> u32 {
        match (self.is_playing, self.analysis().axis) {
            (false, _) => 0,
            (true, Axis::Step) => (f64::from(STEP_MS) / self.speed_factor()) as u32,
            (true, Axis::Wall | Axis::Elapsed) => FRAME_MS,
        }
    }

    fn apply(&mut self, action: &Action) {
        match *action {
            Action::SetNotice(_)
            | Action::Offline(_)
            | Action::Show { .. }
            | Action::TogglePaste
            | Action::ShowGroup(_) => {}
            Action::SetStored(is_kept) => self.is_stored = Some(is_kept),
            Action::Resize(width) => self.width = width,
            Action::ResizeStrip(width) => self.strip_width = width,
            Action::SetSpeed(speed) => self.speed = speed.min(SPEEDS.len() - 1),
            Action::Faster => self.apply(&Action::SetSpeed(self.speed + 1)),
            Action::Slower => self.speed = self.speed.saturating_sub(1),
            Action::PlayToNextLeader if self.is_playing && self.target_leader.is_some() => {
                self.select_adjacent_leader(Direction::Forward)
            }
            Action::PlayToNextLeader => {
                let analysis = self.analysis();
                self.target_leader =
                    (0..analysis.leaders.len()).find(|leader| leader_change_time(analysis, *leader) > self.cursor);
                self.is_playing = self.cursor < self.index.last_stop();
            }
            Action::Select(finding) => self.select(finding),
            Action::NextLeader => self.select_adjacent_leader(Direction::Forward),
            Action::PreviousLeader => self.select_adjacent_leader(Direction::Backward),
            Action::Seek(at) => self.pause_at(at),
            Action::StepForward => self.pause_at(self.index.stop_after(self.cursor).unwrap_or(self.cursor)),
            Action::StepBack => self.pause_at(self.index.stop_before(self.cursor).unwrap_or(self.cursor)),
            Action::TogglePlay => {
                self.is_playing = !self.is_playing;
                self.target_leader = None;
                if self.is_playing && self.cursor >= self.index.last_stop() {
                    self.seek(Timestamp::MIN);
                }
            }
            Action::Tick => self.tick(),
            Action::Zoom(factor, x) => self.zoom(factor, x),
            Action::Pan(pixels) => self.set_window(self.window.shifted(pixels * self.scale().time_per_pixel())),
            Action::ZoomToFit => self.window = Window::full_range(self.analysis()),
            Action::Press { id, surface, x } => {
                self.pointers.retain(|other| other.id != id && other.surface == surface);
                self.pointers.push(Pointer { id, surface, x, is_dragging: false });
                if surface != Surface::Lanes {
                    self.seek_to_pixel(surface, x);
                }
            }
            Action::Move { id, x } => self.drag(id, x),
            Action::Release { id, is_click } => {
                let Some(position) = self.pointers.iter().position(|pointer| pointer.id == id) else { return };
                let Pointer { surface, x, is_dragging, .. } = self.pointers.remove(position);
                if is_click && !is_dragging && surface == Surface::Lanes {
                    self.seek_to_pixel(surface, x);
                }
            }
        }
    }

    fn speed_factor(&self) -> f64 {
        let (_, factor) = SPEEDS[self.speed];
        factor
    }

    fn set_window(&mut self, window: Window) {
        self.window = window.clamped_to(self.analysis());
    }

    /// Moves the cursor, and the window if the cursor leaves it.
    fn seek(&mut self, at: Timestamp) {
        self.cursor = at.min(self.index.last_stop()).max(self.analysis().begin);
        if !self.window.contains(self.cursor) {
            self.set_window(self.window.centred(self.cursor as f64));
        }
    }

    fn pause_at(&mut self, at: Timestamp) {
        self.is_playing = false;
        self.seek(at);
    }

    fn tick(&mut self) {
        if !self.is_playing {
            return;
        }
        let next = match self.analysis().axis {
            Axis::Step => self.index.stop_after(self.cursor).unwrap_or(Timestamp::MAX),
            Axis::Wall | Axis::Elapsed => {
                let frame_length = self.window.length() * self.speed_factor() / FRAMES_PER_WINDOW;
                self.cursor.saturating_add(frame_length.ceil() as Timestamp)
            }
        };
        self.seek(next);
        self.is_playing = self.cursor < self.index.last_stop();
        if let Some(leader) = self.target_leader
            && leader_change_time(self.analysis(), leader) <= self.cursor
        {
            self.select(Finding::Leader(leader));
        }
    }

    fn zoom(&mut self, factor: f64, x: Option<f64>) {
        let anchor = match x {
            Some(x) => self.scale().time_at(x.max(self.scale().left)),
            None if self.window.contains(self.cursor) => self.cursor as f64,
            None => self.window.from + self.window.length() / 2.0,
        };
        self.set_window(self.window.zoomed(factor, anchor, self.analysis().axis));
    }

    fn seek_to_pixel(&mut self, surface: Surface, x: f64) {
        let scale = if surface == Surface::Overview { self.overview() } else { self.scale() };
        let x = x.max(scale.left).min(scale.right);
        let at = self.index.snap(scale.time_at(x), SNAP_PX * scale.time_per_pixel());
        if surface == Surface::Overview {
            self.set_window(self.window.centred(at as f64));
        }
        self.pause_at(at);
    }

    /// One pointer on the lanes pans, and two pinch. Elsewhere a pointer scrubs.
    fn drag(&mut self, id: i32, x: f64) {
        let Some(pointer) = self.pointers.iter().find(|pointer| pointer.id == id).copied() else { return };
        let other_x = self.pointers.iter().find(|other| other.id != id).map(|other| other.x);
        match (pointer.surface, other_x) {
            (Surface::Ruler | Surface::Overview, _) => self.seek_to_pixel(pointer.surface, x),
            (Surface::Lanes, Some(other_x)) => {
                let distance = |x: f64| (x - other_x).abs().max(SNAP_PX);
                self.zoom(distance(pointer.x) / distance(x), Some(other_x));
            }
            (Surface::Lanes, None) if pointer.is_dragging || (x - pointer.x).abs() > SNAP_PX => {
                self.apply(&Action::Pan(pointer.x - x));
            }
            (Surface::Lanes, None) => return,
        }
        for pointer in &mut self.pointers {
            if pointer.id == id {
                pointer.x = x;
            }
            pointer.is_dragging = true;
        }
    }

    fn select(&mut self, finding: Finding) {
        self.selected = Some(finding);
        let extent = match finding {
            Finding::Leader(leader) => self.leader_change_extent(leader),
            Finding::Check(check) => self.violation_extent(check),
        };
        let Some(Extent { cursor, from, until, min_context_us }) = extent else { return };

        let min_context = if self.analysis().axis == Axis::Step { CONTEXT_STEPS } else { min_context_us };
        let context = min_context.max((until as f64 - from as f64) / 2.0);
        self.set_window(Window { from: from as f64 - context, until: until as f64 + context });
        self.pause_at(cursor);
    }

    /// The interval from the end of a leadership to the start of the next.
    fn leader_change_extent(&self, leader: usize) -> Option<Extent> {
        let analysis = self.analysis();
        let has_ended = analysis.leaders.get(leader)?.until.is_some();
        let cursor = leader_change_time(analysis, leader);
        let next_start = match analysis.leaders.get(leader + 1) {
            Some(next) if has_ended => next.from,
            _ => cursor,
        };
        Some(Extent { cursor, from: cursor.min(next_start), until: cursor.max(next_start), min_context_us: CONTEXT_US })
    }

    /// The interval that covers a violation and the spans and messages that show it.
    fn violation_extent(&self, check: usize) -> Option<Extent> {
        let analysis = self.analysis();
        let check = analysis.checks.get(check)?;
        let cursor = check.at?;
        let mut from = cursor;
        let mut until = cursor;
        for position in &self.index.violating_spans {
            let span = &analysis.spans[*position];
            if span.lines.iter().any(|line| check.lines.contains(line)) {
                from = from.min(span.from);
                until = until.max(span.until);
            }
        }
        for arrow in self.index.violating_arrows_of(check) {
            from = from.min(arrow.sent);
            until = until.max(arrow.received.unwrap_or(arrow.sent));
        }
        let min_context_us = if from == until { CONTEXT_US } else { 0.0 };
        Some(Extent { cursor, from, until, min_context_us })
    }

    /// Selects the leader change after or before the cursor.
    fn select_adjacent_leader(&mut self, direction: Direction) {
        let analysis = self.analysis();
        let change_time = |leader: usize| leader_change_time(analysis, leader);
        let selected_at_cursor = match self.selected {
            Some(Finding::Leader(leader)) if change_time(leader) == self.cursor => Some(leader),
            _ => None,
        };

        let mut leaders = 0..analysis.leaders.len();
        let neighbour = match (selected_at_cursor, direction) {
            (Some(leader), Direction::Forward) => leaders.nth(leader + 1),
            (Some(leader), Direction::Backward) => leader.checked_sub(1),
            (None, Direction::Forward) => leaders.find(|leader| change_time(*leader) > self.cursor),
            (None, Direction::Backward) => leaders.rfind(|leader| change_time(*leader) < self.cursor),
        };
        if let Some(leader) = neighbour {
            self.select(Finding::Leader(leader));
        }
    }
}

/// When a leadership ended, or when it began if it has not ended.
pub fn leader_change_time(analysis: &Analysis, leader: usize) -> Timestamp {
    match analysis.leaders.get(leader) {
        Some(leadership) => leadership.until.unwrap_or(leadership.from),
        None => analysis.end,
    }
}
