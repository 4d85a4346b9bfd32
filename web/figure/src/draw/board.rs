//! Draws the board: a vote grid for each replica, a table of accepted values, or a `chain` of blocks.
//!
//! A grid has one row per voter, one column per phase, a mark for each received vote, and the count below. The lab
//! crate chooses the kind of board and its contents; this module is protocol-independent. Where the size is fixed, as
//! in a figure or a lesson, `vote_rows` replaces the grids.

use quorumscope_core::types::NodeId;
use quorumscope_lab::presentation::step::Compared;
use quorumscope_lab::presentation::view_model::{
    self, Board, Cell, Grid, Table, VoteColumn, VoteGroup, VoteMark, VoteProgress,
};
use quorumscope_lab::view::View;

use super::text_fit::{LEADING, MARGIN, SMALL, label, legend, lines, scaled, small, wrap};
use super::{chain, lanes, logs, vote_rows, wording};
use crate::scene::board::{CELL, GROUP_GAP, ROW_NAMES, grids_that_fit};
use crate::scene::geometry::Point;
use crate::scene::layout::{Anchor, NARROW, Size};
use crate::shape::colour::{ACCENT, BAD, FAINT, FOREGROUND, GOOD, LINE, MUTED, SOFT, SURFACE};
use crate::shape::{Colour, Font, Paint, Selection, Shape, fill, font, stroke, tint};

/// The row height of a vote grid.
const ROW: f64 = 16.0;
/// The height of a grid's header: the replica name, two lines of status, the group's title and value, and the phase
/// letters.
const GRID_HEAD: f64 = 72.0;
/// The column width of the table of accepted values.
const TABLE_COLUMN: f64 = 112.0;
/// The width and height of the mark of one vote.
const MARK_SIZE: (f64, f64) = (16.0, ROW - 3.5);
/// The scales at which a board is tried in a panel of fixed size, in order of preference.
const SCALES: [f64; 5] = [1.0, 0.85, 0.7, 0.55, 0.4];

/// Draws the board at `width` and returns its shapes and height, or `None` if the protocol has no board. If `tall` is
/// true, the grids use two rows, so that each can show more sequence numbers, and a recent new-view message is shown.
/// The votes in `compared` are framed.
#[must_use]
pub fn draw(
    view: &View,
    width: f64,
    tall: bool,
    selection: Option<Selection>,
    compared: Option<&Compared>,
) -> Option<(Vec<Shape>, f64)> {
    let inner_width = width - 2.0 * MARGIN;
    let wanted_per_row = if tall { view.nodes.len().div_ceil(2) } else { view.nodes.len() };
    let (grids_per_row, max_groups) = grids_that_fit(inner_width, wanted_per_row);
    let max_columns = ((inner_width / TABLE_COLUMN) as usize).saturating_sub(1).max(1);

    match view_model::board(view, max_groups.max(max_columns))? {
        Board::Grids(grids) => {
            let selected = selection.and_then(Selection::node);
            let (mut shapes, mut height) =
                draw_grids(view, &grids, width, grids_per_row, max_groups, selected, compared);
            if tall && let Some(new_view) = vote_rows::new_view(view, &grids) {
                shapes.push(vote_rows::view_changes(new_view, Point::new(MARGIN, height), inner_width));
                height += vote_rows::VIEW_CHANGES;
            }
            Some((shapes, height))
        }
        Board::Table(table) => Some(draw_table(&table, width, max_columns)),
        Board::Tree(_) => Some(chain::draw(view, width)),
    }
}

/// Draws the board, scaled to fit `size`. Draws the logs instead if the protocol has no board.
#[must_use]
pub fn within(view: &View, size: Size, compared: Option<&Compared>) -> Vec<Shape> {
    let is_table = match view_model::board(view, vote_rows::POSITIONS) {
        Some(Board::Grids(grids)) => return vote_rows::draw(view, &grids, size, compared),
        Some(Board::Table(_)) => true,
        Some(Board::Tree(_)) | None => false,
    };

    // On a phone, shrink the board slightly so that two Paxos instances fit.
    let is_narrow = is_table && size.width < 2.0 * MARGIN + 3.0 * TABLE_COLUMN;
    let scales = if is_narrow { &SCALES[1..] } else { &SCALES[..] };

    let mut board = Vec::new();
    let mut board_scale = 1.0;
    for &scale in scales {
        let Some((shapes, height)) = draw(view, size.width / scale, false, None, None) else {
            return logs::draw(view, size, None, None);
        };
        board = shapes;
        board_scale = (size.height / height).min(scale);
        if height * scale <= size.height {
            break;
        }
    }
    scaled(board, Point::default(), board_scale)
}

/// Draws all vote grids and their legend, and returns the shapes and their height.
fn draw_grids(
    view: &View,
    grids: &[Grid],
    width: f64,
    grids_per_row: usize,
    max_groups: usize,
    selected: Option<NodeId>,
    compared: Option<&Compared>,
) -> (Vec<Shape>, f64) {
    let voter_count = grids.first().map_or(0, |grid| grid.rows.len());
    let grid_width = (width - 2.0 * MARGIN) / grids_per_row as f64;
    let grid_height = GRID_HEAD + voter_count as f64 * ROW + 18.0;

    // Non-voters do not take part in voting, so list them last.
    let voters = grids.iter().filter(|grid| grid.is_voter);
    let non_voters = grids.iter().filter(|grid| !grid.is_voter);
    let mut shapes = Vec::new();
    for (index, grid) in voters.chain(non_voters).enumerate() {
        let left = MARGIN + (index % grids_per_row) as f64 * grid_width;
        let top = 4.0 + (index / grids_per_row) as f64 * grid_height;
        let is_selected = selected == Some(grid.node);
        let has_conflict = |group: &VoteGroup| is_conflict(view, grids, grid, group);
        let parts = draw_grid(grid, grid_width - 8.0, max_groups, is_selected, compared, &has_conflict);
        let shape = Shape::placed(Point::new(left, top), 1.0, parts).class("grid").test(format!("grid-{}", grid.node));
        shapes.push(shape.with("role", "group").with("aria-label", wording::grid(grid.node)));
    }

    let legend_top = 4.0 + grids.len().div_ceil(grids_per_row) as f64 * grid_height;
    let legend_lines = if width < NARROW { 2 } else { 1 };
    shapes.push(legend(legend_items(grids), (MARGIN, legend_top), width, legend_lines));
    (shapes, legend_top + legend_lines as f64 * LEADING + 4.0)
}

fn legend_items(grids: &[Grid]) -> Vec<(Option<Shape>, &'static str)> {
    let mut items = vec![
        (Some(legend_sample(VoteMark::Received)), wording::RECEIVED),
        (Some(legend_sample(VoteMark::Awaited)), wording::AWAITED),
    ];
    let has_batch_letters = grids.iter().flat_map(|grid| &grid.groups).any(|group| group.batch.is_some());
    if has_batch_letters {
        items.push((None, wording::BATCHES));
    }
    items.push((Some(legend_sample(VoteMark::CarriedOver)), wording::COUNTS));
    items.push((None, wording::SHORT_OF));
    items
}

/// Draws the mark of `vote` for a legend, centred on the origin.
pub(super) fn legend_sample(vote: VoteMark) -> Shape {
    Shape::group(mark(vote, false, Point::new(-5.0, -5.0), (10.0, 10.0), SOFT))
}

/// Whether `grid` and another honest replica have committed different batches for `group`.
pub(super) fn is_conflict(view: &View, grids: &[Grid], grid: &Grid, group: &VoteGroup) -> bool {
    let is_honest = |grid: &Grid| view.nodes.get(&grid.node).is_some_and(|node| !node.is_byzantine);
    let is_decided = |group: &VoteGroup| group.progress == VoteProgress::Done && group.batch.is_some();
    let mut others = grids.iter().filter(|other| is_honest(other)).flat_map(|other| &other.groups);
    is_decided(group)
        && is_honest(grid)
        && others.any(|other| is_decided(other) && other.label == group.label && other.batch != group.batch)
}

/// Draws one replica's grid with its last `max_groups` groups.
fn draw_grid(
    grid: &Grid,
    width: f64,
    max_groups: usize,
    is_selected: bool,
    compared: Option<&Compared>,
    is_conflict: &dyn Fn(&VoteGroup) -> bool,
) -> Vec<Shape> {
    let mut shapes = grid_header(grid, width, is_selected);
    let first_shown = grid.groups.len().saturating_sub(max_groups);
    let groups = &grid.groups[first_shown..];
    if groups.is_empty() {
        let text = if grid.up && grid.is_voter { wording::NOTHING } else { "" };
        shapes.extend(lines(Point::new(0.0, GRID_HEAD), text, small(MUTED), width, 3));
        return shapes;
    }

    let mut voter_names = Vec::new();
    for (row, voter) in grid.rows.iter().enumerate() {
        let y = GRID_HEAD + (row as f64 + 0.5) * ROW - 1.0;
        voter_names.push(label(Point::new(0.0, y), voter.to_string(), small(SOFT)));
    }
    shapes.push(Shape::group(voter_names).aria_hidden());

    for (index, group) in groups.iter().enumerate() {
        let left = ROW_NAMES + index as f64 * (3.0 * CELL + GROUP_GAP);
        let parts = draw_group(group, grid, is_conflict(group), compared);
        shapes.push(Shape::placed(Point::new(left, 0.0), 1.0, parts));
    }
    shapes
}

/// Draws the replica's name as a button, and its status beside it.
fn grid_header(grid: &Grid, width: f64, is_selected: bool) -> Vec<Shape> {
    let name = grid.node.to_string();
    let name_font = font(if grid.up { FOREGROUND } else { MUTED }, 12.5).bold();
    let button_width = name_font.width(&name) + 8.0;
    let paint = if is_selected { fill(SURFACE).stroke(ACCENT, 1.5) } else { Paint::default() };
    let background = Shape::rect(Point::new(-4.0, 0.0), (button_width, 24.0), 5.0, paint).class("back");
    let button = vec![
        background.button(Selection::Node(grid.node), name.clone(), is_selected),
        label(Point::new(0.0, 12.0), name, name_font.anchor(Anchor::Start)).aria_hidden(),
    ];

    let status = if grid.up { &grid.description } else { wording::DOWN };
    let status_width = width - button_width;
    let needs_two_lines = small(MUTED).width(status) > status_width;
    let status_y = if needs_two_lines { 6.0 } else { 12.0 };
    let status_lines = lines(Point::new(button_width, status_y), status, small(MUTED), status_width, 2);
    vec![
        Shape::group(button).class("lane-name").selects(Selection::Node(grid.node)),
        Shape::group(status_lines).class("says"),
    ]
}

/// Draws the votes on one subject, such as a sequence number, as a group three cells wide.
fn draw_group(group: &VoteGroup, grid: &Grid, is_conflict: bool, compared: Option<&Compared>) -> Vec<Shape> {
    let mut shapes = vec![group_header(group, is_conflict)];
    let indent = (3.0 - group.columns.len() as f64) / 2.0;
    for (index, column) in group.columns.iter().enumerate() {
        let counted = counted_voters(compared, grid, group, column);
        let left = (indent + index as f64) * CELL;
        shapes.push(draw_column(column, &grid.rows, counted, left, lanes::colour(grid.term)));
    }
    shapes
}

/// Draws a group's title and value, and the letter of its batch if it has one.
fn group_header(group: &VoteGroup, is_conflict: bool) -> Shape {
    let (colour, suffix) = match group.progress {
        _ if is_conflict => (BAD, " ≠"),
        VoteProgress::Open => (SOFT, ""),
        VoteProgress::Partial => (FOREGROUND, ""),
        VoteProgress::Done => (GOOD, " ✓"),
    };
    let width = 3.0 * CELL;
    let title_position = Point::new(width / 2.0, GRID_HEAD - 38.0);
    let underline_y = title_position.y + 20.0;
    let value_colour = if is_conflict { BAD } else { FOREGROUND };
    let value_font = font(value_colour, SMALL).mono();
    let value = value_font.fit(&group.value, width + GROUP_GAP - 4.0);
    let mut shapes = vec![
        label(title_position, format!("{}{suffix}", group.label), font(colour, SMALL).bold()),
        label(title_position.moved(0.0, 12.0), value, value_font).class("value"),
        Shape::line(Point::new(0.0, underline_y), Point::new(width, underline_y), stroke(colour, 1.0)),
    ];

    let mut description = group.description.clone();
    if let Some(letter) = group.batch {
        let letter_font = font(value_colour, SMALL).bold().anchor(Anchor::End);
        shapes.push(label(Point::new(width, title_position.y), letter, letter_font).class("batch"));
        description = wording::batch(&group.description, letter);
    }
    described(Shape::group(shapes).class("subject"), description)
}

/// Sets `text` as both the tooltip and the accessible name of `shape`.
pub(super) fn described(shape: Shape, text: String) -> Shape {
    shape.with("role", "img").with("aria-label", text.clone()).title(text)
}

/// Draws the votes of one phase, and frames those of the voters in `counted`.
fn draw_column(column: &VoteColumn, voters: &[NodeId], counted: &[NodeId], left: f64, colour: Colour) -> Shape {
    let middle = left + CELL / 2.0;
    let mut shapes = vec![label(Point::new(middle, GRID_HEAD - 10.0), column.letter, font(SOFT, SMALL))];
    for (row, vote) in column.marks.iter().enumerate() {
        let corner = Point::new(middle - 8.0, GRID_HEAD + row as f64 * ROW);
        shapes.extend(mark(*vote, column.has_quorum, corner, MARK_SIZE, colour));
        if voters.get(row).is_some_and(|voter| counted.contains(voter)) {
            shapes.push(frame(corner, MARK_SIZE));
        }
    }

    // Omit the count for a quorum of one, and for a decision from an earlier view, whose votes no longer count.
    if column.needed > 1 {
        let count = wording::of(column);
        let position = Point::new(middle, GRID_HEAD + column.marks.len() as f64 * ROW + 6.0);
        let full_size_font = font(if column.has_quorum { GOOD } else { MUTED }, SMALL);
        let size = SMALL.min(SMALL * (CELL - 1.0) / full_size_font.width(&count));
        let count_label = label(position, count, Font { size, ..full_size_font });
        shapes.push(count_label.class("count").class_if(column.has_quorum, "full"));
    }

    let mut senders = Vec::new();
    for (voter, vote) in voters.iter().zip(&column.marks) {
        if matches!(vote, VoteMark::Received | VoteMark::CarriedOver) {
            senders.push(*voter);
        }
    }
    described(Shape::group(shapes), wording::aria_label(column, &senders))
}

/// The voters whose cells in `column` the debugger's selected rule has read.
pub(super) fn counted_voters<'a>(
    compared: Option<&'a Compared>,
    grid: &Grid,
    group: &VoteGroup,
    column: &VoteColumn,
) -> &'a [NodeId] {
    let Some(compared) = compared else { return &[] };
    let is_same_sequence = compared.sequence.is_none_or(|sequence| group.label == format!("s{sequence}"));
    let is_same_column = compared.node == grid.node && compared.phase == column.name;
    if is_same_sequence && is_same_column { &compared.voters } else { &[] }
}

/// Draws the frame around the cell of a counted vote.
pub(super) fn frame(corner: Point, (width, height): (f64, f64)) -> Shape {
    Shape::rect(corner.moved(-1.0, -1.0), (width + 2.0, height + 2.0), 3.0, stroke(FOREGROUND, 2.2))
        .test("compared-cell")
}

/// Draws one voter's cell. A missing vote is drawn fainter if the quorum is already complete.
pub(super) fn mark(
    vote: VoteMark,
    has_quorum: bool,
    corner: Point,
    (width, height): (f64, f64),
    colour: Colour,
) -> Vec<Shape> {
    let square = |paint| Shape::rect(corner, (width, height), 2.5, paint);
    match vote {
        VoteMark::NotExpected => Vec::new(),
        VoteMark::Awaited => vec![square(stroke(if has_quorum { LINE } else { FAINT }, 1.2))],
        VoteMark::Received => vec![square(fill(colour).stroke(colour, 1.2)).class("heard")],
        VoteMark::CarriedOver => {
            let triangle = format!("M{corner}L{}L{}Z", corner.moved(width, 0.0), corner.moved(0.0, height));
            vec![square(stroke(colour, 1.2)), Shape::path(triangle, fill(colour))]
        }
    }
}

/// Draws the last `max_columns` columns of `table`, and returns the shapes and their height.
fn draw_table(table: &Table, width: f64, max_columns: usize) -> (Vec<Shape>, f64) {
    const HEADER_HEIGHT: f64 = 44.0;
    const ROW_HEIGHT: f64 = 22.0;
    const CELL_WIDTH: f64 = TABLE_COLUMN - 8.0;
    let hidden_columns = table.columns.len().saturating_sub(max_columns);
    let column_left = |column: usize| MARGIN + TABLE_COLUMN + 14.0 + column as f64 * (TABLE_COLUMN - 4.0);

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
    for (index, row) in table.rows.iter().enumerate() {
        let start = Point::new(MARGIN, HEADER_HEIGHT + (index as f64 + 0.5) * ROW_HEIGHT);
        let name = format!("{}{}", row.node, if row.up { "" } else { " ✕" });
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
    let text = label(left_middle.moved(width / 2.0, 0.0), font.fit(&cell.text, width - 4.0), font);
    let shapes = vec![Shape::rect(left_middle.moved(0.0, -9.0), (width, 18.0), 3.0, paint), text];
    described(Shape::group(shapes).class("cell"), cell.description.clone())
}
