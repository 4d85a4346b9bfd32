//! Renders one instant of a run as an SVG document.
//!
//! Panels are stacked vertically: `cluster`, `timers`, `round`, `board`, `logs`, `lanes`. They draw the layouts from
//! `scene` and are protocol-independent. `film` merges many frames into an animation. A document has no ids, scripts or
//! references, so any number of them can share a page.

pub mod board;
mod card;
mod cell;
mod chain;
#[cfg(test)]
mod class_tests;
mod client;
pub mod cluster;
mod compared;
mod details;
mod faces;
pub mod failure;
mod film;
mod label_plan;
mod labels;
pub mod lanes;
pub mod logs;
pub mod names;
#[cfg(test)]
mod names_tests;
pub mod node;
mod node_set;
mod patch;
mod ring;
pub mod round;
mod round_margin;
#[cfg(test)]
mod round_tests;
mod slow_disk;
mod snapshot_card;
pub mod stage;
mod svg;
pub mod tab;
mod tally;
mod text_fit;
mod theme;
mod timers;
pub mod traffic;
mod violation;
pub mod wording;
mod zones;

use quorumscope_core::record::Names;
use quorumscope_core::types::{NodeId, Time};
use quorumscope_lab::scenario::unknown;
use quorumscope_view::View;
use quorumscope_view::chart::Chart;
use quorumscope_view::lanes::Lanes;
use strum::{EnumString, IntoStaticStr};

pub use film::{FRAME_MS, Film, OPENING_FRAMES};
use logs::TableOptions;
pub(crate) use patch::Shown;
pub use patch::{Child, Patch};
pub(crate) use ring::RingInputs;
use svg::escape;
pub use theme::{Theme, stylesheet};

use crate::Error;
use crate::scene::geometry::{FixedDecimal, Point};
use crate::scene::lanes::LanesLayout;
use crate::scene::layout::{Layout, Participants, Size};
use crate::scene::motion::{Loss, Micros, Pace};
use crate::shape::colour::{BACKGROUND, LINE};
use crate::shape::{Layer, Shape, fill, stroke};

/// A section of a figure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Panel {
    /// The nodes with the messages between them, and the table of their logs and votes unless another panel has that.
    Cluster,
    /// The nodes with the messages between them, alone.
    Ring,
    /// The log of each node.
    #[strum(serialize = "logs", serialize = "log")]
    Logs,
    /// A space-time diagram.
    Lanes,
    /// The messages of one round, with a column for each phase.
    Round,
    /// The votes or blocks that the nodes hold. Falls back to the logs if the protocol has no board.
    #[strum(serialize = "board", serialize = "votes", serialize = "blocks")]
    Board,
    /// The timer of each node, as a bar.
    Timers,
}

/// The panels from top to bottom, with their default heights in pixels.
const PANELS: [(Panel, f64); 7] = [
    (Panel::Cluster, 340.0),
    (Panel::Ring, 340.0),
    (Panel::Timers, 110.0),
    (Panel::Round, 340.0),
    (Panel::Board, 180.0),
    (Panel::Logs, 150.0),
    (Panel::Lanes, 220.0),
];

/// The maximum width and height of a figure, in pixels.
const MAX_SIDE: f64 = 4_000.0;

/// Rendering options for a figure.
#[derive(Clone, Debug, PartialEq)]
pub struct FrameOptions {
    /// The width in pixels, clamped to 280..=4000.
    pub width: f64,
    /// The height in pixels, clamped to at least half the default. The default depends only on `panels`.
    pub height: Option<f64>,
    /// The panels to show.
    pub panels: Vec<Panel>,
    /// The colour theme.
    pub theme: Theme,
    /// A node to highlight.
    pub selected: Option<NodeId>,
    /// How messages move.
    pub pace: Pace,
    /// Whether this frame is part of playback. If so, partition changes are animated; otherwise nodes are drawn at
    /// their final positions.
    pub playing: bool,
    /// Whether the cluster panel shows the narrator's step: its arrows stay, and what its sentence does not name recedes.
    pub by_steps: bool,
    /// A fixed time window for the lanes panel. If `None`, the window follows the rendered time and shows a cursor.
    pub window: Option<(Time, Time)>,
}

impl Default for FrameOptions {
    fn default() -> Self {
        Self {
            width: 640.0,
            height: None,
            panels: vec![Panel::Cluster],
            theme: Theme::Auto,
            selected: None,
            pace: Pace::Smooth,
            playing: false,
            by_steps: false,
            window: None,
        }
    }
}

impl Panel {
    /// Parses a panel name. Also accepts the web app's view names `log`, `votes` and `blocks`.
    ///
    /// # Errors
    /// Returns `Error::Option` if the name is unknown.
    pub fn named(name: &str) -> Result<Self, Error> {
        name.parse().map_err(|_| {
            Error::Option(unknown("panel", name, ["cluster", "ring", "logs", "lanes", "round", "board", "timers"]))
        })
    }
}

impl Theme {
    /// Parses a theme name: `auto`, `light`, `dark` or `page`.
    ///
    /// # Errors
    /// Returns `Error::Option` if the name is unknown.
    pub fn named(name: &str) -> Result<Self, Error> {
        name.parse().map_err(|_| Error::Option(unknown("theme", name, ["auto", "light", "dark"])))
    }
}

impl FrameOptions {
    fn shown_panels(&self) -> impl Iterator<Item = (Panel, f64)> {
        let is_repeated = |panel: &Panel| *panel == Panel::Cluster && self.panels.contains(&Panel::Ring);
        PANELS.into_iter().filter(move |(panel, _)| self.panels.contains(panel) && !is_repeated(panel))
    }

    fn default_height(&self) -> f64 {
        self.shown_panels().map(|(_, height)| height).sum()
    }

    /// The size of the whole figure.
    #[must_use]
    pub fn size(&self) -> Size {
        let clamp = |value: f64, min: f64| value.max(min).min(MAX_SIDE);
        let default = self.default_height();
        Size { width: clamp(self.width, 280.0), height: clamp(self.height.unwrap_or(default), default / 2.0) }
    }

    fn panel_sizes(&self) -> impl Iterator<Item = (Panel, Size)> {
        let size = self.size();
        let scale = size.height / self.default_height();
        self.shown_panels().map(move |(panel, height)| (panel, Size { height: height * scale, ..size }))
    }

    /// Returns the node positions for `view`, or `None` if the cluster panel is not shown.
    #[must_use]
    pub fn layout(&self, view: &View, details: cluster::Details) -> Option<Layout> {
        let (_, size) = self.panel_sizes().find(|(panel, _)| matches!(panel, Panel::Cluster | Panel::Ring))?;
        let stage = ring::stage(view, size, self.ring_details(view, details), false, None);
        Some(Layout::new(stage.ring, &stage.details.participants(view)))
    }

    /// The `details` of a script, with a table only if the cluster panel is the place for it.
    fn ring_details(&self, view: &View, details: cluster::Details) -> cluster::Details {
        let has_other_place = [Panel::Ring, Panel::Logs, Panel::Board].iter().any(|panel| self.panels.contains(panel));
        // Names and zones need the whole panel.
        let has_names = !view.names.nodes.is_empty() || !view.names.zones().is_empty();
        if has_other_place || has_names { cluster::Details { table: None, ..details } } else { details }
    }
}

/// The data needed to render one frame.
pub(crate) struct FrameData<'a> {
    pub view: &'a View,
    pub time: Micros,
    /// Recently dropped messages. Their markers are shown for `fade_duration`.
    pub losses: Vec<Loss>,
    pub fade_duration: Micros,
    pub ring_inputs: RingInputs,
    /// The events in `window`.
    pub lanes: &'a Lanes,
    pub window: (Micros, Micros),
    /// The round in progress at `time`.
    pub chart: &'a Chart,
}

impl FrameData<'_> {
    /// Renders this frame as a static SVG document.
    pub fn svg(&self, options: &FrameOptions) -> String {
        still_image(self.shapes(options), options, &self.label(options))
    }

    /// Returns the differences between this frame and the one that is `shown`, which it replaces.
    pub fn patch(&self, shown: &mut Shown, options: &FrameOptions) -> Patch {
        shown.update(svg_document(options, "", ""), self.label(options), self.shapes(options), options.theme)
    }

    /// The picture's accessible name.
    fn label(&self, options: &FrameOptions) -> String {
        let mut label = format!("{} at {}", self.view.name, self.clock_text());
        // The description needs no positions, so spare the search for space for the names.
        let participants = Participants { names: Names::default(), ..self.ring_inputs.details.participants(self.view) };
        let layout = Layout::new(options.size().into(), &participants);
        for node in crate::scene::ring::nodes(self.view, &layout) {
            label += ". ";
            label += &node.label();
        }
        label
    }

    fn clock_text(&self) -> String {
        format!("{} ms", FixedDecimal(self.time.0 / 1_000.0, 0))
    }

    /// The top-level shapes, each with the upper left corner of its panel.
    pub fn shapes(&self, options: &FrameOptions) -> Vec<(Point, Shape)> {
        let figure_size = options.size();
        let mut corner = Point::default();
        let background = Shape::rect(corner, (figure_size.width, figure_size.height), 0.0, fill(BACKGROUND))
            .on_layer(Layer::Background);
        let mut placed = vec![(corner, background)];
        for (panel, size) in options.panel_sizes() {
            let mut shapes = self.draw_panel(panel, size, options);
            if corner.y > 0.0 {
                let separator = Shape::line(Point::new(0.0, 0.5), Point::new(size.width, 0.5), stroke(LINE, 0.6));
                shapes.push(separator.on_layer(Layer::Background));
            }
            placed.extend(shapes.into_iter().map(|shape| (corner, shape)));
            corner.y += size.height;
        }
        placed
    }

    fn draw_panel(&self, panel: Panel, size: Size, options: &FrameOptions) -> Vec<Shape> {
        let Self { view, time, .. } = *self;
        match panel {
            Panel::Cluster | Panel::Ring => ring::draw(self, size, options),
            Panel::Logs => {
                let table = TableOptions::logs(size);
                [logs::draw(view, &table, None, None), logs::moving(view, &table, None, time, options.pace)].concat()
            }
            Panel::Lanes => {
                let layout = LanesLayout::compact(size, view, self.window);
                let cursor = if options.window.is_none() { Some(time) } else { None };
                lanes::draw(view, self.lanes, &layout, cursor)
            }
            Panel::Round => round::draw(view, self.chart, size, 0.0, time, options.pace, self.ring_inputs.weakened),
            Panel::Timers => timers::draw(view, size, time, self.ring_inputs.details),
            Panel::Board => board::within(view, size, self.ring_inputs.weakened, None),
        }
    }
}

/// Renders `shapes`, each with the corner of its panel, as a static SVG document. `label` is its accessible name.
#[must_use]
pub fn still_image(shapes: Vec<(Point, Shape)>, options: &FrameOptions, label: &str) -> String {
    svg_document(options, label, &svg::layered_markup(&svg::sprites(shapes, options.theme)))
}

fn svg_document(options: &FrameOptions, label: &str, body: &str) -> String {
    let size = options.size();
    let width = FixedDecimal(size.width, 0);
    let height = FixedDecimal(size.height, 0);
    let style = if options.theme == Theme::Auto { format!("<style>{}</style>", stylesheet()) } else { String::new() };
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" class=\"qs\" width=\"{width}\" height=\"{height}\" \
         viewBox=\"0 0 {width} {height}\" role=\"img\" aria-label=\"{}\" font-family=\"{}\" direction=\"ltr\" \
         fill=\"none\" stroke-linecap=\"round\" stroke-linejoin=\"round\">{style}{body}</svg>\n",
        escape(label),
        theme::FONT,
    )
}
