//! Draws the board: the table of logs and votes, a table of accepted values, or a `chain` of blocks.
//!
//! The lab crate chooses the kind of board and its contents; this module is protocol-independent.

use quorumscope_view::View;
use quorumscope_view::step::Compared;
use quorumscope_view::view_model::{self, Board, Cell, Focus, Table, VoteProgress};

use super::logs::TableOptions;
use super::text_fit::{MARGIN, SMALL, label, lines, scaled, small, wrap};
use super::{chain, lanes, logs, wording};
use crate::scene::geometry::Point;
use crate::scene::layout::{Size, Space};
use crate::scene::names::{ShortNames, widest_node_name};
use crate::shape::colour::{FOREGROUND, GOOD, LINE, MUTED};
use crate::shape::{Selection, Shape, font, stroke, tint};

/// The column width of the table of accepted values.
const TABLE_COLUMN: f64 = 112.0;
/// The width that the first column of that table has for an ID.
const ID_WIDTH: f64 = 15.0;
/// The font size of the table of votes, if its panel is wide enough.
const VOTES_FONT_SIZE: f64 = 13.0;
/// The scales at which a board is tried in a panel of fixed size, in order of preference.
const SCALES: [f64; 5] = [1.0, 0.85, 0.7, 0.55, 0.4];

/// Draws the board at `width` and returns its shapes and height, or `None` if the protocol has no board. `weakened`
/// means that quorums are one vote too small. The votes in `compared` are marked.
#[must_use]
pub fn draw(
    view: &View,
    width: f64,
    weakened: bool,
    selection: Option<Selection>,
    compared: Option<&Compared>,
) -> Option<(Vec<Shape>, f64)> {
    let name_width = extra_name_width(view, width);
    let max_columns = (((width - name_width - 2.0 * MARGIN) / TABLE_COLUMN) as usize).saturating_sub(1).max(1);
    match view_model::board(view, max_columns)? {
        Board::Tallies(_) => {
            let unlimited = TableOptions::votes(view, Size { width, height: f64::INFINITY }, weakened);
            let font_size = unlimited.space.font_size.min(VOTES_FONT_SIZE);
            let mut options = TableOptions { space: Space { font_size, ..unlimited.space }, ..unlimited };
            options.space.size.height = logs::preferred_height(view, &options);
            let height = options.space.size.height;
            Some((draw_votes(view, options, selection, compared), height))
        }
        Board::Table(table) => Some(draw_table(view, &table, width, max_columns)),
        Board::Tree(_) => Some(chain::draw(view, width)),
    }
}

/// Draws the board, scaled to fit `size`. Draws the table of logs and votes if the protocol has no board.
#[must_use]
pub fn within(view: &View, size: Size, weakened: bool, compared: Option<&Compared>) -> Vec<Shape> {
    let is_table = match view_model::board(view, 1) {
        Some(Board::Tallies(_)) | None => {
            return draw_votes(view, TableOptions::votes(view, size, weakened), None, compared);
        }
        Some(Board::Table(_)) => true,
        Some(Board::Tree(_)) => false,
    };

    // On a phone, shrink the board slightly so that two Paxos instances fit.
    let is_narrow = is_table && size.width < 2.0 * MARGIN + 3.0 * TABLE_COLUMN;
    let scales = if is_narrow { &SCALES[1..] } else { &SCALES[..] };

    let mut board = Vec::new();
    let mut board_scale = 1.0;
    for &scale in scales {
        let Some((shapes, height)) = draw(view, size.width / scale, weakened, None, None) else { break };
        board = shapes;
        board_scale = (size.height / height).min(scale);
        if height * scale <= size.height {
            break;
        }
    }
    scaled(board, Point::default(), board_scale)
}

fn draw_votes(
    view: &View,
    options: TableOptions,
    selection: Option<Selection>,
    compared: Option<&Compared>,
) -> Vec<Shape> {
    let options = TableOptions { focus: compared.and_then(|compared| Focus::of_rule(view, compared)), ..options };
    let mut shapes = logs::draw(view, &options, None, selection);
    if let Some(compared) = compared {
        shapes.extend(logs::compared_frames(view, &options, None, compared));
    }
    shapes
}

/// Sets `text` as both the tooltip and the accessible name of `shape`.
pub(super) fn described(shape: Shape, text: String) -> Shape {
    shape.with("role", "img").with("aria-label", text.clone()).title(text)
}

/// The width that chosen names add to the first column of a table that is `width` pixels wide.
fn extra_name_width(view: &View, width: f64) -> f64 {
    (widest_node_name(view, small(FOREGROUND).bold()) - ID_WIDTH).min(width * 0.2).max(0.0)
}

/// Draws the last `max_columns` columns of `table`, and returns the shapes and their height.
fn draw_table(view: &View, table: &Table, width: f64, max_columns: usize) -> (Vec<Shape>, f64) {
    const HEADER_HEIGHT: f64 = 44.0;
    const ROW_HEIGHT: f64 = 22.0;
    const CELL_WIDTH: f64 = TABLE_COLUMN - 8.0;
    let hidden_columns = table.columns.len().saturating_sub(max_columns);
    let name_width = extra_name_width(view, width);
    let column_left = |column: usize| MARGIN + name_width + TABLE_COLUMN + 14.0 + column as f64 * (TABLE_COLUMN - 4.0);

    let mut shapes = Vec::new();
    for (column, heading) in table.columns.iter().skip(hidden_columns).enumerate() {
        let (colour, suffix) = match heading.progress {
            VoteProgress::Open => (MUTED, ""),
            VoteProgress::Partial => (FOREGROUND, ""),
            VoteProgress::Done => (GOOD, " ✓"),
        };
        let position = Point::new(column_left(column) + CELL_WIDTH / 2.0, 11.0);
        shapes.push(label(position, wording::instance(&heading.label) + suffix, font(colour, SMALL).bold()));
        let state = lines(position.moved(0.0, 12.5), &heading.state, font(colour, SMALL), CELL_WIDTH, 2);
        shapes.push(Shape::group(state).class("state"));
    }

    let name_font = small(FOREGROUND).bold();
    let names = ShortNames::new(view, (name_width + ID_WIDTH + 0.01) / SMALL);
    for (index, row) in table.rows.iter().enumerate() {
        let start = Point::new(MARGIN, HEADER_HEIGHT + (index as f64 + 0.5) * ROW_HEIGHT);
        let name = format!("{}{}", names.get(row.node), if row.up { "" } else { " ✕" });
        let indent = name_font.width(&name) + 4.0;
        let note = small(MUTED).fit(&row.note, column_left(0) - MARGIN - indent - 2.0);
        let mut parts = vec![label(start, name, name_font), label(start.moved(indent, 0.0), note, small(MUTED))];
        for (column, cell) in row.cells.iter().skip(hidden_columns).enumerate() {
            parts.push(draw_cell(cell, Point::new(column_left(column), start.y), CELL_WIDTH));
        }
        shapes.push(Shape::group(parts).test(format!("board-{}", row.node)));
    }

    let legend_top = HEADER_HEIGHT + table.rows.len() as f64 * ROW_HEIGHT + 10.0;
    let legend_width = width - 2.0 * MARGIN;
    let line_count = wrap(table.legend, small(MUTED), legend_width).len();
    let legend_lines = lines(Point::new(MARGIN, legend_top), table.legend, small(MUTED), legend_width, line_count);
    shapes.push(Shape::group(legend_lines).class("key"));
    (shapes, legend_top + line_count as f64 * (SMALL + 2.0))
}

fn draw_cell(cell: &Cell, left_middle: Point, width: f64) -> Shape {
    let colour = cell.term.map_or(LINE, lanes::colour);
    let paint = match cell.progress {
        VoteProgress::Open => stroke(colour, 1.3).dashed(3.0, 3.5),
        VoteProgress::Partial => stroke(colour, 1.5),
        VoteProgress::Done => tint(colour, 0.25).stroke(colour, 1.5),
    };
    let font = font(FOREGROUND, SMALL).mono();
    let text = label(left_middle.moved(width / 2.0, 0.0), font.fit_value(&cell.text, width - 4.0), font);
    let shapes = vec![Shape::rect(left_middle.moved(0.0, -9.0), (width, 18.0), 3.0, paint), text];
    described(Shape::group(shapes).class("cell"), cell.description.clone())
}
