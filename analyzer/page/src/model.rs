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
/// The margin at each end of the timeline.
const STRIP_MARGIN_PX: f64 = 8.0;
/// The snapping distance of a click. A pointer that moves further than this starts a drag.
const REACH_PX: f64 = 5.0;
/// The minimum time shown before and after a selected leader change: a few election timeouts.
const CONTEXT_US: f64 = 3e6;
/// The equivalent of `CONTEXT_US` on a step axis.
const CONTEXT_STEPS: f64 = 12.0;

#[derive(Default)]
pub struct Model {
    pub view: Option<View>,
    pub notice: Option<Notice>,
    /// The analysis with all its groups. The view shows one of them.
    pub whole: Option<Index>,
    /// Whether the box for pasted lines is open above an analysis. Without an analysis it always shows.
    pub pasting: bool,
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
    pub live: bool,
    /// Whether the browser holds a copy of its files. `None` while it stores them, and for an analysis from a server.
    pub stored: Option<bool>,
    pub window: Window,
    pub cursor: Timestamp,
    pub playing: bool,
    /// The position in [`SPEEDS`].
    pub speed: usize,
    /// The index of the leader at whose change playback will stop.
    leg: Option<usize>,
    pub selected: Option<Finding>,
    /// The picture's width in pixels.
    pub width: f64,
    /// The timeline's width in pixels.
    strip: f64,
    /// The currently pressed pointers.
    pointers: Vec<Pointer>,
}

/// An index into the analysis's leaders or checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finding {
    Leader(usize),
    Check(usize),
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
    drags: bool,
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
    Stored(bool),
    TogglePaste,
    /// Shows a consensus group: 0 is the main one, and `n` is `other_groups[n - 1]`.
    Group(usize),
    Resize(f64),
    ResizeStrip(f64),
    Select(Finding),
    NextLeader,
    PreviousLeader,
    Seek(Timestamp),
    Forward,
    Back,
    TogglePlay,
    /// Plays to the next leader change, or jumps there if already doing so.
    PlayToMark,
    Speed(usize),
    Faster,
    Slower,
    Tick,
    /// Scales the window's length by a factor, around the given x coordinate or else around the cursor.
    Zoom(f64, Option<f64>),
    /// Moves the window by pixels.
    Pan(f64),
    Fit,
    Press {
        id: i32,
        surface: Surface,
        x: f64,
    },
    Move {
        id: i32,
        x: f64,
    },
    /// Releases a pointer. `clicks` is false if the browser cancelled it.
    Release {
        id: i32,
        clicks: bool,
    },
}

impl Action {
    pub const ZOOM_IN: Self = Self::Zoom(0.5, None);
    pub const ZOOM_OUT: Self = Self::Zoom(2.0, None);

    /// Maps a shell command to an action. `web/static/shell/keys.js` lists the keys.
    pub fn of_command(name: &str, value: &str) -> Option<Self> {
        Some(match name {
            "step-back" => Self::Back,
            "step-forward" => Self::Forward,
            "start" => Self::Seek(Timestamp::MIN),
            "end" => Self::Seek(Timestamp::MAX),
            "play" => Self::TogglePlay,
            "less-time" => Self::ZOOM_IN,
            "more-time" => Self::ZOOM_OUT,
            "all-time" => Self::Fit,
            "next-mark" => Self::NextLeader,
            "previous-mark" | "lead-back" => Self::PreviousLeader,
            "lead-on" => Self::PlayToMark,
            "faster" => Self::Faster,
            "slower" => Self::Slower,
            "speed" => Self::Speed(value.parse().ok()?),
            _ => return None,
        })
    }
}

impl Model {
    pub fn apply(&mut self, action: Action) {
        match action {
            Action::SetNotice(notice) => self.notice = notice,
            Action::TogglePaste => self.pasting = !self.pasting,
            Action::Offline(text) => self.notice = Some(Notice::Offline(text)),
            Action::Show { index, .. } if index.is_empty() => {
                let problems = &index.analysis.problems;
                let problems = if problems.is_empty() { vec![words::NOTHING.into()] } else { problems.clone() };
                self.notice = Some(Notice::Problems(problems));
            }
            Action::Show { index, live, update } => match &mut self.view {
                Some(view) if update => {
                    self.whole = Some(index.clone());
                    view.update(index, live);
                    self.notice.take_if(|notice| !matches!(notice, Notice::Trace(_) | Notice::Continued(_)));
                }
                view => {
                    self.whole = Some(index.clone());
                    *view = Some(View::new(
                        index,
                        live,
                        view.as_ref().map_or((800.0, 800.0), |old| (old.width, old.strip)),
                    ));
                    (self.notice, self.pasting) = (None, false);
                }
            },
            Action::Group(group) => {
                let (Some(whole), Some(view)) = (&self.whole, &mut self.view) else { return };
                let other = group.checked_sub(1).and_then(|place| whole.analysis.other_groups.get(place));
                let index = other.map_or_else(|| whole.clone(), |analysis| Index::new(analysis.clone()));
                *view = View { stored: view.stored, ..View::new(index, view.live, (view.width, view.strip)) };
            }
            other => self.view.iter_mut().for_each(|view| view.apply(&other)),
        }
    }
}

impl View {
    /// Opens on the first violation, or else on the whole analysis. The cursor starts at the end if the analysis is
    /// live or ends without a leader.
    fn new(index: Index, live: bool, (width, strip): (f64, f64)) -> Self {
        let analysis = &index.analysis;
        let first = analysis.leaders.first().map_or(analysis.begin, |first| first.from);
        let cursor = if live || analysis.leaderless.is_some() { analysis.end } else { first };
        let violation = analysis.checks.iter().position(|check| check.holds == Some(false)).filter(|_| !live);
        let window = Window::whole(analysis);
        let mut view = Self {
            index,
            live,
            stored: None,
            window,
            cursor,
            playing: false,
            speed: 1,
            leg: None,
            selected: None,
            width,
            strip,
            pointers: vec![],
        };
        violation.into_iter().for_each(|check| view.select(Finding::Check(check)));
        view
    }

    /// Switches to a newer version of the analysis. A cursor or window at the end follows the new end; otherwise they
    /// stay.
    fn update(&mut self, index: Index, live: bool) {
        let (old, new) = (&self.index.analysis, &index.analysis);
        if self.window == Window::whole(old) {
            self.window = Window::whole(new);
        } else if self.cursor == old.end && self.window.contains(old.end) {
            self.window = self.window.shifted(new.end as f64 - old.end as f64);
        }
        self.window = self.window.within(new);
        self.cursor = if self.cursor == old.end { new.end } else { self.cursor.min(new.end).max(new.begin) };
        // A long `watch` session drops its oldest leaders, so indices can shift.
        self.selected = self.selected.and_then(|finding| match finding {
            Finding::Leader(n) => {
                let from = old.leaders.get(n)?.from;
                new.leaders.iter().position(|leader| leader.from == from).map(Finding::Leader)
            }
            Finding::Check(n) => new.checks.get(n).map(|_| finding),
        });
        (self.index, self.live) = (index, live);
    }

    pub fn analysis(&self) -> &Analysis {
        &self.index.analysis
    }

    pub fn scale(&self) -> Scale {
        Scale::new(self.window, self.width)
    }

    pub fn overview(&self) -> Scale {
        let right = (self.strip - STRIP_MARGIN_PX).max(STRIP_MARGIN_PX + 1.0);
        Scale { window: Window::whole(self.analysis()), left: STRIP_MARGIN_PX, right }
    }

    /// The period of [`Action::Tick`] in milliseconds, or 0 while paused.
    pub fn tick_ms(&self) -> u32 {
        match (self.playing, self.analysis().axis) {
            (false, _) => 0,
            (true, Axis::Step) => (f64::from(STEP_MS) / SPEEDS[self.speed].1) as u32,
            (true, Axis::Wall | Axis::Elapsed) => FRAME_MS,
        }
    }

    fn apply(&mut self, action: &Action) {
        match *action {
            Action::SetNotice(_)
            | Action::Offline(_)
            | Action::Show { .. }
            | Action::TogglePaste
            | Action::Group(_) => {}
            Action::Stored(is_kept) => self.stored = Some(is_kept),
            Action::Resize(width) => self.width = width,
            Action::ResizeStrip(width) => self.strip = width,
            Action::Speed(speed) => self.speed = speed.min(SPEEDS.len() - 1),
            Action::Faster => self.apply(&Action::Speed(self.speed + 1)),
            Action::Slower => self.speed = self.speed.saturating_sub(1),
            Action::PlayToMark if self.playing && self.leg.is_some() => self.select_neighbour(true),
            Action::PlayToMark => {
                let analysis = self.analysis();
                self.leg = (0..analysis.leaders.len()).find(|n| change(analysis, *n) > self.cursor);
                self.playing = self.cursor < self.index.last();
            }
            Action::Select(finding) => self.select(finding),
            Action::NextLeader => self.select_neighbour(true),
            Action::PreviousLeader => self.select_neighbour(false),
            Action::Seek(at) => self.pause_at(at),
            Action::Forward => self.pause_at(self.index.stop_after(self.cursor).unwrap_or(self.cursor)),
            Action::Back => self.pause_at(self.index.stop_before(self.cursor).unwrap_or(self.cursor)),
            Action::TogglePlay => {
                (self.playing, self.leg) = (!self.playing, None);
                if self.playing && self.cursor >= self.index.last() {
                    self.seek(Timestamp::MIN);
                }
            }
            Action::Tick => self.tick(),
            Action::Zoom(factor, x) => self.zoom(factor, x),
            Action::Pan(pixels) => self.set_window(self.window.shifted(pixels * self.scale().per_pixel())),
            Action::Fit => self.window = Window::whole(self.analysis()),
            Action::Press { id, surface, x } => {
                self.pointers.retain(|other| other.id != id && other.surface == surface);
                self.pointers.push(Pointer { id, surface, x, drags: false });
                if surface != Surface::Lanes {
                    self.point(surface, x);
                }
            }
            Action::Move { id, x } => self.drag(id, x),
            Action::Release { id, clicks } => {
                let Some(position) = self.pointers.iter().position(|pointer| pointer.id == id) else { return };
                let Pointer { surface, x, drags, .. } = self.pointers.remove(position);
                if clicks && !drags && surface == Surface::Lanes {
                    self.point(surface, x);
                }
            }
        }
    }

    fn set_window(&mut self, window: Window) {
        self.window = window.within(self.analysis());
    }

    /// Moves the cursor, and the window if the cursor leaves it.
    fn seek(&mut self, at: Timestamp) {
        self.cursor = at.min(self.index.last()).max(self.analysis().begin);
        if !self.window.contains(self.cursor) {
            self.set_window(self.window.centred(self.cursor as f64));
        }
    }

    fn pause_at(&mut self, at: Timestamp) {
        self.playing = false;
        self.seek(at);
    }

    fn tick(&mut self) {
        if !self.playing {
            return;
        }
        self.seek(match self.analysis().axis {
            Axis::Step => self.index.stop_after(self.cursor).unwrap_or(Timestamp::MAX),
            Axis::Wall | Axis::Elapsed => self
                .cursor
                .saturating_add((self.window.length() * SPEEDS[self.speed].1 / FRAMES_PER_WINDOW).ceil() as Timestamp),
        });
        self.playing = self.cursor < self.index.last();
        if let Some(n) = self.leg.filter(|n| change(self.analysis(), *n) <= self.cursor) {
            self.select(Finding::Leader(n));
        }
    }

    fn zoom(&mut self, factor: f64, x: Option<f64>) {
        let anchor = match x {
            Some(x) => self.scale().at(x.max(self.scale().left)),
            None if self.window.contains(self.cursor) => self.cursor as f64,
            None => self.window.from + self.window.length() / 2.0,
        };
        self.set_window(self.window.zoomed(factor, anchor, self.analysis().axis));
    }

    fn point(&mut self, surface: Surface, x: f64) {
        let scale = if surface == Surface::Overview { self.overview() } else { self.scale() };
        let at = self.index.snap(scale.at(x.max(scale.left).min(scale.right)), REACH_PX * scale.per_pixel());
        if surface == Surface::Overview {
            self.set_window(self.window.centred(at as f64));
        }
        self.pause_at(at);
    }

    /// One pointer on the lanes pans, and two pinch. Elsewhere a pointer scrubs.
    fn drag(&mut self, id: i32, x: f64) {
        let Some(pointer) = self.pointers.iter().find(|pointer| pointer.id == id).copied() else { return };
        let other = self.pointers.iter().find(|other| other.id != id).map(|other| other.x);
        match (pointer.surface, other) {
            (Surface::Ruler | Surface::Overview, _) => self.point(pointer.surface, x),
            (Surface::Lanes, Some(other)) => {
                let distance = |x: f64| (x - other).abs().max(REACH_PX);
                self.zoom(distance(pointer.x) / distance(x), Some(other));
            }
            (Surface::Lanes, None) if pointer.drags || (x - pointer.x).abs() > REACH_PX => {
                self.apply(&Action::Pan(pointer.x - x));
            }
            (Surface::Lanes, None) => return,
        }
        for each in &mut self.pointers {
            (each.x, each.drags) = (if each.id == id { x } else { each.x }, true);
        }
    }

    fn select(&mut self, finding: Finding) {
        self.selected = Some(finding);
        let analysis = &self.index.analysis;
        let (at, from, until, least) = match finding {
            Finding::Leader(n) => {
                let Some(leadership) = analysis.leaders.get(n) else { return };
                let at = change(analysis, n);
                let next =
                    analysis.leaders.get(n + 1).filter(|_| leadership.until.is_some()).map_or(at, |next| next.from);
                (at, at.min(next), at.max(next), CONTEXT_US)
            }
            Finding::Check(n) => {
                let Some((check, at)) = analysis.checks.get(n).and_then(|check| Some((check, check.at?))) else {
                    return;
                };
                let spans = self.index.violating.iter().map(|n| &analysis.spans[*n]);
                let spans = spans.filter(|span| span.lines.iter().any(|line| check.lines.contains(line)));
                let arrows =
                    self.index.arrows_of(check).map(|arrow| (arrow.sent, arrow.received.unwrap_or(arrow.sent)));
                let shown = spans.map(|span| (span.from, span.until)).chain(arrows);
                let (from, until) = shown.fold((at, at), |all, one| (all.0.min(one.0), all.1.max(one.1)));
                (at, from, until, if from == until { CONTEXT_US } else { 0.0 })
            }
        };
        let least = if analysis.axis == Axis::Step { CONTEXT_STEPS } else { least };
        let context = least.max((until as f64 - from as f64) / 2.0);
        self.set_window(Window { from: from as f64 - context, until: until as f64 + context });
        self.pause_at(at);
    }

    fn select_neighbour(&mut self, forward: bool) {
        let analysis = self.analysis();
        let mut all = 0..analysis.leaders.len();
        let found = match (self.selected, forward) {
            (Some(Finding::Leader(n)), true) if change(analysis, n) == self.cursor => all.nth(n + 1),
            (Some(Finding::Leader(n)), false) if change(analysis, n) == self.cursor => n.checked_sub(1),
            (_, true) => all.find(|n| change(analysis, *n) > self.cursor),
            (_, false) => all.rfind(|n| change(analysis, *n) < self.cursor),
        };
        found.into_iter().for_each(|n| self.select(Finding::Leader(n)));
    }
}

/// When a leadership ended, or when it began if it has not ended.
pub fn change(analysis: &Analysis, leader: usize) -> Timestamp {
    analysis.leaders.get(leader).map_or(analysis.end, |leadership| leadership.until.unwrap_or(leadership.from))
}
