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
use crate::scene::layout::{Anchor, Size};
use crate::shape::colour::{ACCENT, BAD, FAINT, FOREGROUND, GOOD, LINE, MUTED, SOFT, SURFACE};
use crate::shape::{Colour, Font, Paint, Selection, Shape, fill, font, stroke, tint};

/// The row height of a vote grid.
const ROW: f64 = 16.0;
/// The height of a grid's header: the replica name, two lines of status, the group's title and value, and the phase
/// letters.
const GRID_HEAD: f64 = 72.0;
/// The column width of the table of accepted values.
const TABLE_COLUMN: f64 = 112.0;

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
    let nodes = view.nodes.len();
    let (across, groups) = grids_that_fit(width - 2.0 * MARGIN, if tall { nodes.div_ceil(2) } else { nodes });
    let columns = (((width - 2.0 * MARGIN) / TABLE_COLUMN) as usize).saturating_sub(1).max(1);
    Some(match view_model::board(view, groups.max(columns))? {
        Board::Grids(all) => {
            let (mut shapes, mut height) =
                grids(view, &all, width, (across, groups), selection.and_then(Selection::node), compared);
            if let Some(begun) = vote_rows::new_view(view, &all).filter(|_| tall) {
                shapes.push(vote_rows::view_changes(begun, Point::new(MARGIN, height), width - 2.0 * MARGIN));
                height += vote_rows::VIEW_CHANGES;
            }
            (shapes, height)
        }
        Board::Table(table) => self::table(&table, width, columns),
        Board::Tree(_) => chain::draw(view, width),
    })
}

/// Draws the board, scaled to fit `size`. Draws the logs instead if the protocol has no board.
#[must_use]
pub fn within(view: &View, size: Size, compared: Option<&Compared>) -> Vec<Shape> {
    let is_table = match view_model::board(view, vote_rows::POSITIONS) {
        Some(Board::Grids(grids)) => return vote_rows::draw(view, &grids, size, compared),
        Some(Board::Table(_)) => true,
        Some(Board::Tree(_)) | None => false,
    };
    let mut drawn = (Vec::new(), 1.0);
    // On a phone, shrink the board slightly so that two Paxos instances fit.
    let is_narrow = is_table && size.width < 2.0 * MARGIN + 3.0 * TABLE_COLUMN;
    for scale in [1.0, 0.85, 0.7, 0.55, 0.4].into_iter().skip(is_narrow.into()) {
        let Some((shapes, height)) = draw(view, size.width / scale, false, None, None) else {
            return logs::draw(view, size, None, None);
        };
        drawn = (shapes, (size.height / height).min(scale));
        if height * scale <= size.height {
            break;
        }
    }
    scaled(drawn.0, Point::default(), drawn.1)
}

fn grids(
    view: &View,
    grids: &[Grid],
    width: f64,
    (across, groups): (usize, usize),
    selected: Option<NodeId>,
    compared: Option<&Compared>,
) -> (Vec<Shape>, f64) {
    let voters = grids.first().map_or(0, |grid| grid.rows.len());
    let (wide, high) = ((width - 2.0 * MARGIN) / across as f64, GRID_HEAD + voters as f64 * ROW + 18.0);
    // Non-voters do not take part in voting, so list them last.
    let ordered = grids.iter().filter(|grid| grid.votes).chain(grids.iter().filter(|grid| !grid.votes));
    let place = |(number, of): (usize, &Grid)| {
        let at = Point::new(MARGIN + (number % across) as f64 * wide, 4.0 + (number / across) as f64 * high);
        let shapes = grid(of, wide - 8.0, groups, selected == Some(of.node), compared, &|group| {
            is_conflict(view, grids, of, group)
        });
        let shape = Shape::placed(at, 1.0, shapes).class("grid").test(format!("grid-{}", of.node));
        shape.with("role", "group").with("aria-label", wording::grid(of.node))
    };
    let mut shapes: Vec<Shape> = ordered.enumerate().map(place).collect();
    let sample = |of| Some(Shape::group(mark(of, false, Point::new(-5.0, -5.0), (10.0, 10.0), SOFT)));
    let mut key = vec![(sample(VoteMark::Received), wording::RECEIVED), (sample(VoteMark::Awaited), wording::AWAITED)];
    if grids.iter().flat_map(|grid| &grid.groups).any(|group| group.batch.is_some()) {
        key.push((None, wording::BATCHES));
    }
    key.extend([(sample(VoteMark::Counts), wording::COUNTS), (None, wording::SHORT_OF)]);
    let (top, most) = (4.0 + grids.len().div_ceil(across) as f64 * high, if width < 560.0 { 2 } else { 1 });
    shapes.push(legend(key, (MARGIN, top), width, most));
    (shapes, top + most as f64 * LEADING + 4.0)
}

/// Whether `grid` and another honest replica have committed different batches for `group`.
pub(super) fn is_conflict(view: &View, grids: &[Grid], grid: &Grid, group: &VoteGroup) -> bool {
    let is_honest = |grid: &Grid| view.nodes.get(&grid.node).is_some_and(|node| !node.is_byzantine);
    let is_decided = |group: &VoteGroup| group.reached == VoteProgress::Done && group.batch.is_some();
    let mut others = grids.iter().filter(|other| is_honest(other)).flat_map(|other| &other.groups);
    is_decided(group)
        && is_honest(grid)
        && others.any(|other| is_decided(other) && other.label == group.label && other.batch != group.batch)
}

fn grid(
    grid: &Grid,
    width: f64,
    most: usize,
    selected: bool,
    compared: Option<&Compared>,
    is_conflict: &dyn Fn(&VoteGroup) -> bool,
) -> Vec<Shape> {
    let (name, title) = (grid.node.to_string(), font(if grid.up { FOREGROUND } else { MUTED }, 12.5).bold());
    let button = title.width(&name) + 8.0;
    let paint = if selected { fill(SURFACE).stroke(ACCENT, 1.5) } else { Paint::default() };
    let back = Shape::rect(Point::new(-4.0, 0.0), (button, 24.0), 5.0, paint).class("back");
    let owner = vec![
        back.button(Selection::Node(grid.node), name.clone(), selected),
        label(Point::new(0.0, 12.0), name, title.anchor(Anchor::Start)).aria_hidden(),
    ];
    let (words, max_width) = (if grid.up { &grid.description } else { wording::DOWN }, width - button);
    let rise = if small(MUTED).width(words) > max_width { 6.0 } else { 0.0 };
    let mut shapes = vec![
        Shape::group(owner).class("lane-name").selects(Selection::Node(grid.node)),
        Shape::group(lines(Point::new(button, 12.0 - rise), words, small(MUTED), max_width, 2)).class("says"),
    ];
    let groups = grid.groups.get(grid.groups.len().saturating_sub(most)..).unwrap_or_default();
    if groups.is_empty() {
        let text = if grid.up && grid.votes { wording::NOTHING } else { "" };
        shapes.extend(lines(Point::new(0.0, GRID_HEAD), text, small(MUTED), width, 3));
        return shapes;
    }
    let voter = |(row, voter): (usize, &NodeId)| {
        label(Point::new(0.0, GRID_HEAD + (row as f64 + 0.5) * ROW - 1.0), voter.to_string(), small(SOFT))
    };
    shapes.push(Shape::group(grid.rows.iter().enumerate().map(voter).collect()).aria_hidden());
    for (number, of) in groups.iter().enumerate() {
        let left = ROW_NAMES + number as f64 * (3.0 * CELL + GROUP_GAP);
        shapes.push(Shape::placed(Point::new(left, 0.0), 1.0, group(of, grid, is_conflict(of), compared)));
    }
    shapes
}

/// Draws the votes on one subject, such as a sequence number, as a group three cells wide.
fn group(group: &VoteGroup, grid: &Grid, is_conflict: bool, compared: Option<&Compared>) -> Vec<Shape> {
    let (colour, sign) = match group.reached {
        _ if is_conflict => (BAD, " ≠"),
        VoteProgress::Open => (SOFT, ""),
        VoteProgress::Half => (FOREGROUND, ""),
        VoteProgress::Done => (GOOD, " ✓"),
    };
    let (title, width) = (font(colour, SMALL).bold(), 3.0 * CELL);
    let told =
        group.batch.map_or_else(|| group.description.clone(), |letter| wording::batch(&group.description, letter));
    let at = Point::new(width / 2.0, GRID_HEAD - 38.0);
    let value = font(if is_conflict { BAD } else { FOREGROUND }, SMALL).mono();
    let mut head = vec![
        label(at, format!("{}{sign}", group.label), title),
        label(at.moved(0.0, 12.0), value.fit(&group.value, width + GROUP_GAP - 4.0), value).class("value"),
        Shape::line(Point::new(0.0, at.y + 20.0), Point::new(width, at.y + 20.0), stroke(colour, 1.0)),
    ];
    let letter = font(if is_conflict { BAD } else { FOREGROUND }, SMALL).bold().anchor(Anchor::End);
    head.extend(group.batch.map(|of| label(Point::new(width, at.y), of, letter).class("batch")));
    let mut shapes = vec![described(Shape::group(head).class("subject"), told)];
    let indent = (3.0 - group.columns.len() as f64) / 2.0;
    for (place, of) in group.columns.iter().enumerate() {
        let counted = counted_voters(compared, grid, group, of);
        shapes.push(column(of, &grid.rows, counted, (indent + place as f64) * CELL, lanes::colour(grid.term)));
    }
    shapes
}

/// Sets `text` as both the tooltip and the accessible name of `shape`.
pub(super) fn described(shape: Shape, text: String) -> Shape {
    shape.with("role", "img").with("aria-label", text.clone()).title(text)
}

fn column(column: &VoteColumn, voters: &[NodeId], counted: &[NodeId], left: f64, colour: Colour) -> Shape {
    let middle = left + CELL / 2.0;
    let mut shapes = vec![label(Point::new(middle, GRID_HEAD - 10.0), column.letter, font(SOFT, SMALL))];
    for (row, of) in column.marks.iter().enumerate() {
        let corner = Point::new(middle - 8.0, GRID_HEAD + row as f64 * ROW);
        shapes.extend(mark(*of, column.full, corner, (16.0, ROW - 3.5), colour));
        if voters.get(row).is_some_and(|voter| counted.contains(voter)) {
            shapes.push(frame(corner, (16.0, ROW - 3.5)));
        }
    }
    // Omit the count for a quorum of one, and for a decision from an earlier view, whose votes no longer count.
    if column.needed > 1 {
        let at = Point::new(middle, GRID_HEAD + column.marks.len() as f64 * ROW + 6.0);
        let font = font(if column.full { GOOD } else { MUTED }, SMALL);
        let font = Font { size: SMALL.min(SMALL * (CELL - 1.0) / font.width(&wording::of(column))), ..font };
        shapes.push(label(at, wording::of(column), font).class("count").class_if(column.full, "full"));
    }
    let heard =
        voters.iter().zip(&column.marks).filter(|(_, mark)| matches!(mark, VoteMark::Received | VoteMark::Counts));
    described(Shape::group(shapes), wording::aria_label(column, &heard.map(|(voter, _)| *voter).collect::<Vec<_>>()))
}

/// The voters whose cells in `column` the debugger's selected rule has read.
pub(super) fn counted_voters<'a>(
    compared: Option<&'a Compared>,
    grid: &Grid,
    group: &VoteGroup,
    column: &VoteColumn,
) -> &'a [NodeId] {
    let Some(compared) = compared else { return &[] };
    let is_subject = compared.sequence.is_none_or(|sequence| group.label == format!("s{sequence}"));
    if is_subject && compared.node == grid.node && compared.phase == column.name { &compared.voters } else { &[] }
}

/// Draws the frame around the cell of a counted vote.
pub(super) fn frame(corner: Point, (width, height): (f64, f64)) -> Shape {
    Shape::rect(corner.moved(-1.0, -1.0), (width + 2.0, height + 2.0), 3.0, stroke(FOREGROUND, 2.2))
        .test("compared-cell")
}

/// Draws one voter's cell. A missing vote is drawn fainter if it is no longer needed (`spare`).
pub(super) fn mark(
    mark: VoteMark,
    spare: bool,
    corner: Point,
    (width, height): (f64, f64),
    colour: Colour,
) -> Vec<Shape> {
    let square = |paint| Shape::rect(corner, (width, height), 2.5, paint);
    match mark {
        VoteMark::Never => Vec::new(),
        VoteMark::Awaited => vec![square(stroke(if spare { LINE } else { FAINT }, 1.2))],
        VoteMark::Received => vec![square(fill(colour).stroke(colour, 1.2)).class("heard")],
        VoteMark::Counts => {
            let half = format!("M{corner}L{}L{}Z", corner.moved(width, 0.0), corner.moved(0.0, height));
            vec![square(stroke(colour, 1.2)), Shape::path(half, fill(colour))]
        }
    }
}

/// Draws the last `fit` columns of `table`, and returns the shapes and their height.
fn table(table: &Table, width: f64, fit: usize) -> (Vec<Shape>, f64) {
    const HEAD: f64 = 44.0;
    const PITCH: f64 = 22.0;
    let hidden = table.columns.len().saturating_sub(fit);
    let left = |column: usize| MARGIN + TABLE_COLUMN + 14.0 + column as f64 * (TABLE_COLUMN - 4.0);
    let (wide, mut shapes) = (TABLE_COLUMN - 8.0, Vec::new());
    for (number, heading) in table.columns.iter().skip(hidden).enumerate() {
        let (colour, sign) = match heading.reached {
            VoteProgress::Open => (MUTED, ""),
            VoteProgress::Half => (FOREGROUND, ""),
            VoteProgress::Done => (GOOD, " ✓"),
        };
        let at = Point::new(left(number) + wide / 2.0, 11.0);
        shapes.push(label(at, wording::instance(&heading.label) + sign, font(colour, SMALL).bold()));
        shapes.push(
            Shape::group(lines(at.moved(0.0, 12.5), &heading.state, font(colour, SMALL), wide, 2)).class("state"),
        );
    }
    for (number, row) in table.rows.iter().enumerate() {
        let (at, name) = (Point::new(MARGIN, HEAD + (number as f64 + 0.5) * PITCH), small(FOREGROUND).bold());
        let text = format!("{}{}", row.node, if row.up { "" } else { " ✕" });
        let indent = name.width(&text) + 4.0;
        let note = small(MUTED).fit(&row.note, left(0) - MARGIN - indent - 2.0);
        let mut parts = vec![label(at, text, name), label(at.moved(indent, 0.0), note, small(MUTED))];
        let cells = row.cells.iter().skip(hidden).enumerate();
        parts.extend(cells.map(|(column, of)| cell(of, Point::new(left(column), at.y), wide)));
        shapes.push(Shape::group(parts).test(format!("board-{}", row.node)));
    }
    let top = HEAD + table.rows.len() as f64 * PITCH + 10.0;
    let count = wrap(table.key, small(MUTED), width - 2.0 * MARGIN).len();
    let key = lines(Point::new(MARGIN, top), table.key, small(MUTED), width - 2.0 * MARGIN, count);
    shapes.push(Shape::group(key).class("key"));
    (shapes, top + count as f64 * (SMALL + 2.0))
}

fn cell(cell: &Cell, at: Point, width: f64) -> Shape {
    let colour = cell.term.map_or(LINE, lanes::colour);
    let paint = match cell.reached {
        VoteProgress::Open => stroke(colour, 1.3).dashed(3.0, 3.5),
        VoteProgress::Half => stroke(colour, 1.5),
        VoteProgress::Done => tint(colour, 0.25).stroke(colour, 1.5),
    };
    let font = font(FOREGROUND, SMALL).mono();
    let text = label(at.moved(width / 2.0, 0.0), font.fit(&cell.text, width - 4.0), font);
    let shapes = vec![Shape::rect(at.moved(0.0, -9.0), (width, 18.0), 3.0, paint), text];
    described(Shape::group(shapes).class("cell"), cell.description.clone())
}
