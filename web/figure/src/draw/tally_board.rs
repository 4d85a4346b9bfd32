//! Arranges the tallies of all replicas side by side, with the table of a new view beside or below them.
//!
//! Each replica has a cell with its name, its activity and its tally. The board takes the number of columns at which
//! everything is largest. If that is still too small to read, the tallies shrink to their rows of seats.

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::NodeId;
use quorumscope_view::View;
use quorumscope_view::step::Compared;
use quorumscope_view::view_model::{self, NewViewTable, Tally};

use super::new_view::TableDrawing;
use super::tally::{self, Form, MIN_SCALE, TallyStyle};
use super::text_fit::{LEADING, MARGIN, first_fit, label, legend, scaled, small};
use super::{lanes, wording};
use crate::scene::geometry::Point;
use crate::scene::layout::{Anchor, Size};
use crate::scene::names::{Abbreviations, ShortNames};
use crate::shape::colour::{ACCENT, FOREGROUND, GOOD, MUTED, SURFACE};
use crate::shape::{Paint, Selection, Shape, fill, font};

/// The font size of the tallies and the table before scaling, in pixels.
const FONT_SIZE: f64 = 12.0;
/// The height of a cell's heading, and the space between two cells, in pixels.
const HEADING_HEIGHT: f64 = 19.0;
const GAP: f64 = 8.0;
/// The least size of a tally in each form, in pixels. It keeps the cells from moving whenever a tally changes.
const MIN_FULL_SIZE: Size = Size { width: 168.0, height: 62.0 };
const MIN_SEATS_SIZE: Size = Size { width: 60.0, height: 44.0 };
/// The maximum factor by which a large panel is enlarged.
const MAX_SCALE: f64 = 1.6;

/// The maximum width of a name, in multiples of the font size.
const MAX_NAME_WIDTH: f64 = 7.5;

/// The contents of the board.
pub(super) struct TallyBoard<'a> {
    replicas: Vec<Replica>,
    table: Option<NewViewTable>,
    compared: Option<&'a Compared>,
    view: &'a View,
    table_names: ShortNames,
}

struct Replica {
    node: NodeId,
    /// The name in the heading. A chosen name is followed by the ID, whose number is on the seats.
    name: String,
    activity: String,
    /// The label of the last log entry. The Byzantine protocols append an entry when they execute it.
    last_executed: Option<String>,
    tally: Option<Tally>,
}

/// How the names of the replicas are drawn.
#[derive(Clone, Copy)]
enum Names {
    Plain,
    Buttons { selected: Option<NodeId> },
}

/// One way to arrange the board. All lengths are before scaling.
#[derive(Clone, Copy)]
struct Arrangement {
    form: Form,
    /// The size of a cell, with the gap after it.
    cell: Size,
    columns: usize,
    table_corner: Point,
    size: Size,
    scale: f64,
}

impl<'a> TallyBoard<'a> {
    /// `replicas` has each replica with its activity. The replica in `compared` shows the tally that the rule has read.
    pub fn new(
        view: &'a View,
        replicas: Vec<(NodeId, String)>,
        weakened: bool,
        compared: Option<&'a Compared>,
    ) -> Self {
        let mut board =
            Self { replicas: Vec::new(), table: None, compared, view, table_names: TableDrawing::short_names(view) };
        let names = ShortNames::new(view, MAX_NAME_WIDTH);
        let abbreviations = Abbreviations::new(view);
        for (node, activity) in replicas {
            let focus = compared.filter(|compared| compared.node == node).and_then(Compared::topic);
            let tally = view_model::tally(view, node, focus, weakened);
            let last_entry = view.nodes.get(&node).and_then(|node| node.log.last());
            let last_executed = last_entry.map(|entry| view_model::entry_display(entry.borrowed(), &view.names).label);
            // Without an abbreviation, the seats have the number of the ID.
            let needs_id = view.names.given(Endpoint::Node(node)).is_some() && abbreviations.get(node).is_none();
            let name = if needs_id { format!("{} ({node})", names.get(node)) } else { names.get(node) };
            board.replicas.push(Replica { node, name, activity, last_executed, tally });
            if let Some(table) = view_model::new_view_table(view, node)
                && board.table.as_ref().is_none_or(|other| other.term < table.term)
            {
                board.table = Some(table);
            }
        }
        board
    }

    /// Draws the board at `width`, and returns its shapes and height.
    pub fn draw_at_width(&self, width: f64, selected: Option<NodeId>) -> (Vec<Shape>, f64) {
        let space = Size { width: width - 2.0 * MARGIN, height: f64::INFINITY };
        let arrangement = self.arrange(Form::Full, space, 1.0);
        let height = arrangement.size.height * arrangement.scale + GAP + LEADING;
        (self.draw(arrangement, Size { width, height }, Names::Buttons { selected }), height)
    }

    /// Draws the board, centred in `size`.
    pub fn draw_within(&self, size: Size) -> Vec<Shape> {
        let space = Size { width: size.width - GAP, height: size.height - LEADING - 2.0 };
        let mut arrangement = self.arrange(Form::Full, space, MAX_SCALE);
        if arrangement.scale < MIN_SCALE {
            arrangement = self.arrange(Form::Seats, space, MAX_SCALE);
        }
        self.draw(arrangement, size, Names::Plain)
    }

    /// The arrangement with the largest scale, and among those the lowest one.
    fn arrange(&self, form: Form, space: Size, max_scale: f64) -> Arrangement {
        let mut largest = if form == Form::Full { MIN_FULL_SIZE } else { MIN_SEATS_SIZE };
        for tally in self.tallies() {
            let size = style_of(tally, form).size(tally);
            largest = Size { width: largest.width.max(size.width), height: largest.height.max(size.height) };
        }
        for replica in &self.replicas {
            let activity_width = if form == Form::Full { small(MUTED).width(&replica.activity) } else { 0.0 };
            largest.width = largest.width.max(name_width(&replica.name) + activity_width + 1.0);
        }
        let cell = Size { width: largest.width + GAP, height: HEADING_HEIGHT + largest.height + GAP / 2.0 };
        let table = self.table_drawing().map_or(Size { width: 0.0, height: 0.0 }, TableDrawing::size);

        let mut best = Arrangement { form, cell, columns: 1, table_corner: Point::default(), size: cell, scale: 0.0 };
        for columns in 1..=self.replicas.len() {
            let width = columns as f64 * cell.width;
            let height = self.replicas.len().div_ceil(columns) as f64 * cell.height;
            let beside = Point::new(width, ((height - table.height) / 2.0).max(0.0));
            let below = Point::new(((width - GAP - table.width) / 2.0).max(0.0), height);
            for table_corner in [beside, below] {
                let size = Size {
                    width: width.max(table_corner.x + table.width),
                    height: height.max(table_corner.y + table.height),
                };
                let scale = (space.width / size.width).min(space.height / size.height).min(max_scale);
                if scale > best.scale || (scale == best.scale && size.height < best.size.height) {
                    best = Arrangement { columns, table_corner, size, scale, ..best };
                }
            }
        }
        best
    }

    fn draw(&self, arrangement: Arrangement, size: Size, names: Names) -> Vec<Shape> {
        let Arrangement { cell, columns, scale, .. } = arrangement;
        let mut shapes = Vec::new();
        for (index, replica) in self.replicas.iter().enumerate() {
            let corner = Point::new((index % columns) as f64 * cell.width, (index / columns) as f64 * cell.height);
            let parts = self.draw_cell(replica, arrangement, names);
            shapes.push(Shape::placed(corner, 1.0, parts).class("votes").test(format!("votes-{}", replica.node)));
        }
        if let Some(table) = self.table_drawing() {
            shapes.push(table.draw(arrangement.table_corner, &self.view.names));
        }

        let height = arrangement.size.height * scale;
        let left = (size.width - arrangement.size.width * scale) / 2.0;
        let top = (size.height - LEADING - height) / 2.0;
        let mut shapes = scaled(shapes, Point::new(left, top), scale);
        shapes.push(legend(tally::legend_items(self.tallies()), (left, top + height), size.width, 1));
        shapes
    }

    fn draw_cell(&self, replica: &Replica, arrangement: Arrangement, names: Names) -> Vec<Shape> {
        let Replica { node, name, tally, .. } = replica;
        let name_font = font(FOREGROUND, FONT_SIZE).bold().anchor(Anchor::Start);
        let name_width = name_width(name);
        let y = HEADING_HEIGHT / 2.0;

        let mut name_shape = label(Point::new(GAP / 2.0, y), name.clone(), name_font);
        if let Names::Buttons { selected } = names {
            let is_selected = selected == Some(*node);
            let paint = if is_selected { fill(SURFACE).stroke(ACCENT, 1.5) } else { Paint::default() };
            let background = Shape::rect(Point::default(), (name_width, HEADING_HEIGHT - 1.0), 5.0, paint);
            let button =
                background.class("back").button(Selection::Node(*node), self.view.names.node(*node), is_selected);
            name_shape =
                Shape::group(vec![button, name_shape.aria_hidden()]).class("lane-name").selects(Selection::Node(*node));
        }

        let remark_width = arrangement.cell.width - GAP - name_width;
        let mut shapes = vec![name_shape, draw_remark(replica, Point::new(name_width + 2.0, y), remark_width, names)];

        if let Some(tally) = tally {
            let style = style_of(tally, arrangement.form);
            let corner = Point::new(0.0, HEADING_HEIGHT);
            shapes.push(style.draw(*node, &self.view.names, &Abbreviations::new(self.view), tally, corner));
            if let Some(compared) = self.compared {
                shapes.extend(style.compared_seats(*node, tally, corner, compared));
            }
        }
        shapes
    }

    fn tallies(&self) -> impl Iterator<Item = &Tally> {
        self.replicas.iter().filter_map(|replica| replica.tally.as_ref())
    }

    fn table_drawing(&self) -> Option<TableDrawing<'_>> {
        Some(TableDrawing {
            table: self.table.as_ref()?,
            names: &self.table_names,
            is_compact: false,
            font_size: FONT_SIZE,
        })
    }
}

/// The width of a name with its padding, in pixels.
fn name_width(name: &str) -> f64 {
    font(FOREGROUND, FONT_SIZE).bold().width(name) + GAP
}

/// Draws the text beside a replica's name, if it fits. A panel of fixed size may be the only one on a screen, and its
/// tallies move on to the next batch, so it keeps the last result visible in place of the activity.
fn draw_remark(replica: &Replica, position: Point, max_width: f64, names: Names) -> Shape {
    if let (Names::Plain, Some(request), Some(_)) = (names, &replica.last_executed, &replica.tally) {
        return label(position, first_fit(wording::executed(request), small(GOOD), max_width), small(GOOD));
    }
    label(position, first_fit([replica.activity.clone()], small(MUTED), max_width), small(MUTED)).class("says")
}

fn style_of(tally: &Tally, form: Form) -> TallyStyle {
    TallyStyle { form, font_size: FONT_SIZE, colour: lanes::colour(tally.term) }
}
