//! Draws the logs, with a row for each node and a column for each index or folded range.
//!
//! The cells grow to fill the panel, so a short log looks like Figure 8 of the Raft paper. `sheet` computes that
//! geometry, `slot` draws an entry, `snapshot` a snapshot, `notes` the annotation of a row, and `motion` everything
//! that moves between two events. This module draws the headers and the legend.

mod compared;
#[cfg(test)]
mod content_tests;
#[cfg(test)]
mod folding_tests;
mod motion;
mod notes;
mod sheet;
mod slot;
mod snapshot;
#[cfg(test)]
mod tests;

use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_lab::state::NodeView;
use quorumscope_view::members::MemberStatus;
use quorumscope_view::{View, view_model};

pub use compared::compared_frames;
pub use motion::moving;
pub use sheet::{height, height_with_pitch, scroll_range, scrolled};

use super::cell::EntryStage;
use super::text_fit::{LEADING, MARGIN, SMALL, first_fit, label, legend, shrink_to_fit, small, swatch};
use super::{failure, names, wording, zones};
use crate::scene::columns::Column;
use crate::scene::geometry::Point;
use crate::scene::glyph;
use crate::scene::layout::{Anchor, Size};
use crate::scene::names::{FittedName, LINE_HEIGHT, ShortNames, fit_nodes};
use crate::scene::table::{Cell, Row, Table};
use crate::scene::zones::title_column_width;
use crate::shape::colour::{BAD, FOREGROUND, GOOD, MUTED, SOFT};
use crate::shape::{Font, Layer, Paint, Selection, Shape, fill, font, stroke, tint};
use sheet::{ICON_WIDTH, Sheet};

/// The share of a folded table's width that the legend leaves to the page's scroll bar, `.log-scroll`.
const SCROLL_BAR_SHARE: f64 = 0.3;

/// Draws the logs of all nodes, centred vertically in `size`. [`moving`] adds the parts that change between events.
///
/// If the logs do not fit, the table shows the indexes up to `scroll`, or else the latest.
#[must_use]
pub fn draw(view: &View, size: Size, scroll: Option<LogIndex>, selection: Option<Selection>) -> Vec<Shape> {
    let sheet = Sheet::new(view, size, scroll);
    let mut shapes = vec![index_header(&sheet)];
    let header = RowHeaders::new(view, &sheet, size);
    shapes.extend(header.draw_zones(view, &sheet));
    for (row_index, row) in sheet.table.rows.iter().enumerate() {
        let node_name = view.names.node(row.node);
        shapes.extend(notes::draw_band(&sheet, row_index));
        let mut parts = row_header(view, row, &sheet, &header, row_index, selection);
        parts.extend(snapshot::draw_stored(&sheet, row, row_index));
        let arriving_cells = match row.incoming_snapshot {
            Some(incoming) => incoming.cells_before..incoming.cells_before + incoming.cell_count,
            None => 0..0,
        };
        for (offset, cell) in row.cells.iter().enumerate() {
            if !arriving_cells.contains(&offset) {
                let column = row.compacted_columns as usize + offset;
                parts.push(slot::draw(cell, (row, &node_name), &sheet, (row_index, column), selection, &view.names));
            }
        }
        parts.extend(snapshot::draw_incoming(&sheet, row, row_index));
        parts.extend(notes::draw(view, &sheet, row, row_index));
        if let Some(index) = failure::decisive_entry(view, row.node)
            && let Some(column) = sheet.table.columns.iter().position(|column| *column == Column::Index(index))
        {
            parts.push(failure::highlight((sheet.corner(row_index, column), sheet.cell_size(1))));
        }
        shapes.push(Shape::group(parts).class("row").with("data-of", row.node.to_string()));
    }
    shapes.extend(draw_legend(&sheet, size));
    shapes
}

fn index_header(sheet: &Sheet) -> Shape {
    let Table { columns, decided, divergence, unknown_commits, .. } = &sheet.table;
    let (cell_width, _) = sheet.cell_size(1);
    let middle = sheet.top + sheet.header_height / 2.0;
    let mut shapes = vec![label(Point::new(MARGIN, middle), wording::INDEX, small(MUTED))];
    for (column, (content, decided)) in columns.iter().zip(decided).enumerate() {
        let position = Point::new(sheet.corner(0, column).x + cell_width / 2.0, middle);
        let index = match content {
            Column::Snapshot => continue,
            Column::Index(index) => index,
            Column::Fold(first, last) => {
                let font = font(MUTED, SMALL);
                shapes.push(label(
                    position,
                    first_fit(wording::folded_range(*first, *last), font, sheet.column_pitch - 2.0),
                    font,
                ));
                continue;
            }
        };

        let is_conflict = divergence.conflict == Some(*index);
        let (suffix, colour) = match decided {
            _ if is_conflict => (" ≠", BAD),
            true => (" ✓", GOOD),
            false if divergence.mismatch == Some(*index) => (" ≠", FOREGROUND),
            false => ("", MUTED),
        };
        let is_unknown_commit = unknown_commits.is_some_and(|(first, last)| (first..=last).contains(index));
        if is_conflict || is_unknown_commit {
            let height = sheet.corner(sheet.table.rows.len(), 0).y - sheet.top - 3.0;
            let corner = Point::new(position.x - sheet.column_pitch / 2.0, sheet.top + 2.0);
            let paint = if is_conflict { tint(BAD, 0.22) } else { tint(GOOD, 0.13) };
            shapes.push(Shape::rect(corner, (sheet.column_pitch, height), 5.0, paint));
        }

        let text = first_fit([format!("{}{suffix}", index.0), index.0.to_string()], small(colour), sheet.column_pitch);
        let large_font = font(colour, (sheet.header_height * 0.5).min(sheet.column_pitch * 0.45)).bold();
        let fits = sheet.is_large && large_font.width(&text) < sheet.column_pitch;
        shapes.push(label(position, text, if fits { large_font } else { font(colour, SMALL) }));
    }
    Shape::group(shapes).on_layer(Layer::Background)
}

/// What the headers of all rows share.
struct RowHeaders {
    /// The width of the zones' names, to the left of the headers.
    zone_width: f64,
    font_size: f64,
    /// The name of each row.
    names: Vec<FittedName>,
}

impl RowHeaders {
    fn new(view: &View, sheet: &Sheet, size: Size) -> Self {
        let zone_width = title_column_width(&view.names, size.width);
        let font_size =
            if sheet.is_large { (sheet.row_pitch * 0.2).clamp(12.5, 18.0) } else { sheet.font_size().min(11.5) };
        let (_, cell_height) = sheet.cell_size(1);
        // A large row keeps a line for the role.
        let height = if sheet.is_large { (cell_height - LEADING).min(28.0) } else { sheet.row_pitch * 0.92 };
        let width = sheet.row_header_width - zone_width - MARGIN - ICON_WIDTH - font_size * 0.6;
        let nodes: Vec<NodeId> = sheet.table.rows.iter().map(|row| row.node).collect();
        let name_size = if view.names.nodes.is_empty() { font_size * 1.17 } else { (font_size * 1.17).min(13.5) };
        let names = fit_nodes(view, &nodes, font(FOREGROUND, name_size).bold(), Size { width, height });
        Self { zone_width, font_size, names }
    }

    fn draw_zones(&self, view: &View, sheet: &Sheet) -> Vec<Shape> {
        let (_, cell_height) = sheet.cell_size(1);
        let margin = sheet.row_pitch * 0.04;
        let mut rows = Vec::new();
        for (index, row) in sheet.table.rows.iter().enumerate() {
            let top = sheet.corner(index, 0).y;
            rows.push((row.node, top - margin, top + cell_height + margin));
        }
        zones::draw_behind_rows(&view.names, &rows, self.zone_width, sheet.row_header_width - 4.0)
    }
}

/// Draws a row header: the node's name and status icon. A large row adds its role and term, and a small row its commit
/// index.
fn row_header(
    view: &View,
    row: &Row,
    sheet: &Sheet,
    headers: &RowHeaders,
    row_index: usize,
    selection: Option<Selection>,
) -> Vec<Shape> {
    let (_, cell_height) = sheet.cell_size(1);
    let font_size = headers.font_size;
    let name = &headers.names[row_index];
    let left = MARGIN + headers.zone_width;
    let detail_font = font(MUTED, (font_size * 0.74).max(SMALL)).anchor(Anchor::Start);
    let max_width = sheet.row_header_width - left - 3.0;
    let status = match view.nodes.get(&row.node) {
        Some(node) if sheet.is_large => status_lines(view, row, node, detail_font, max_width),
        Some(_) | None => Vec::new(),
    };
    let extra_name_height = name.height() - name.font.size * LINE_HEIGHT;
    let line_count = status.len().min(if sheet.row_pitch - extra_name_height < 52.0 { 1 } else { 2 });
    let leading = detail_font.size + 2.5;

    let middle = sheet.corner(row_index, 0).y + cell_height / 2.0;
    let name_position = Point::new(left, middle - line_count as f64 * leading / 2.0);
    let is_idle = !row.is_running || matches!(row.membership, MemberStatus::Spare | MemberStatus::Standby);
    let icon_position = name_position.moved(name.width() + font_size * 0.75, 0.0);

    let target = Selection::Node(row.node);
    let button = Shape::rect(
        Point::new(headers.zone_width + 2.0, sheet.corner(row_index, 0).y),
        (sheet.row_header_width - headers.zone_width - 6.0, cell_height),
        5.0,
        Paint::default(),
    );
    let button =
        button.class("row-name").selects(target).button(target, view.names.node(row.node), selection == Some(target));
    let mut shapes = vec![button.with("data-stop", "names")];
    shapes.extend(names::draw_centred(name, name_position, if is_idle { MUTED } else { FOREGROUND }, Anchor::Start));
    if row.is_leader {
        shapes
            .push(Shape::glyph(glyph::CROWN, icon_position, font_size / 20.0, fill(FOREGROUND)).title(wording::LEADER));
    } else if !row.is_running {
        shapes.push(Shape::path(glyph::cross(icon_position, font_size * 0.3), stroke(BAD, 1.8)));
    } else if let Some(badge) = wording::membership_badge(row.membership) {
        shapes.push(
            label(icon_position, badge, font(SOFT, font_size)).title(view_model::member_status_label(row.membership)),
        );
    }

    for (line, text) in status.iter().take(line_count).enumerate() {
        let position =
            name_position.moved(0.0, extra_name_height / 2.0 + font_size * 0.25 + (line + 1) as f64 * leading);
        let font = shrink_to_fit(text, detail_font, max_width);
        shapes.push(label(position, font.fit(text, max_width), font));
    }

    let right = sheet.row_header_width - 8.0;
    let font = font(MUTED, font_size.min(SMALL)).anchor(Anchor::End);
    let commit = first_fit([format!("✓{}", row.commit.0)], font, right - icon_position.x - 7.0);
    if !sheet.is_large && !commit.is_empty() {
        shapes.push(label(Point::new(right, name_position.y), commit, font).title(wording::COMMIT_INDEX));
    }
    shapes
}

/// A node's role and term. While the node knows no leader, its vote replaces the role.
fn status_lines(view: &View, row: &Row, node: &NodeView, font: Font, max_width: f64) -> Vec<String> {
    if !row.is_running {
        return vec![wording::DOWN.into()];
    }
    let is_vote_for_other = |candidate: &NodeId| *candidate != row.node && node.status.leader.is_none();
    let role = match node.status.voted_for.filter(is_vote_for_other) {
        _ if node.is_byzantine => wording::BYZANTINE.into(),
        Some(candidate) => {
            let name_width = (max_width - font.width(&wording::voted(""))) / font.size;
            wording::voted(&ShortNames::new(view, name_width).get(candidate))
        }
        None => {
            // A role loses its remark, as in `follower, joining`, before it shrinks.
            let role = view_model::short_role(view, row.node, node);
            if font.width(&role) > max_width { view_model::bare_role(view, row.node, node).into() } else { role }
        }
    };
    vec![role, wording::term(view.term_noun(), node.status.term)]
}

/// Draws the legend for the styles in use, preceded by a notice if entries are committed without any node knowing yet.
fn draw_legend(sheet: &Sheet, size: Size) -> Vec<Shape> {
    let top = sheet.corner(sheet.table.rows.len(), 0).y + 1.0;
    let mut shapes = Vec::new();
    let mut left = MARGIN;
    if let Some((first, last)) = sheet.table.unknown_commits {
        let font = small(GOOD).bold();
        let text = wording::unknown_commits(first, last);
        let max_width = size.width - MARGIN;
        let font = if font.width(&text) > max_width { small(GOOD) } else { font };
        left += font.width(&text) + 14.0;
        let position = Point::new(MARGIN, top + LEADING / 2.0);
        shapes.push(label(position, font.fit(&text, max_width), font).test("unknown"));
    }

    let cell_legend = wording::cell_legend(sheet.term_word);
    let items = legend_items(sheet, &cell_legend);
    let is_folded = sheet.table.columns.iter().any(|column| matches!(column, Column::Fold(..)));
    let width = if is_folded { size.width * (1.0 - SCROLL_BAR_SHARE) } else { size.width };
    shapes.push(legend(items, (left, top), width, sheet.legend_lines));
    shapes
}

/// The sample and the text for each style that the table uses. `cell_legend` explains the text in a cell.
fn legend_items<'a>(sheet: &Sheet, cell_legend: &'a str) -> Vec<(Option<Shape>, &'a str)> {
    let any_cell =
        |predicate: &dyn Fn(&Cell) -> bool| sheet.table.rows.iter().flat_map(|row| &row.cells).any(predicate);
    let stages = [
        (EntryStage::InMemory, wording::NOT_ON_DISK),
        (EntryStage::Uncommitted, wording::NOT_KNOWN_COMMITTED),
        (EntryStage::Committed, wording::COMMITTED),
    ];

    let mut items = Vec::new();
    for (stage, text) in stages {
        if any_cell(&|cell| cell.entry.is_some() && slot::stage(cell) == stage) {
            items.push((swatch(stage.paint(SOFT, 0.8)), text));
        }
    }
    if let Some(text) = sheet.tally_legend {
        items.push((swatch(fill(FOREGROUND)), text));
    }
    if sheet.table.rows.iter().any(|row| row.retained_columns > 0) {
        items.push((swatch(snapshot::outline()), wording::RETAINED));
    }
    if any_cell(&|cell| cell.entry.is_some() && cell.is_match_index) {
        items.push((Some(Shape::path("M-6 4h12", stroke(SOFT, 1.8))), wording::MATCH_INDEX));
    }
    if any_cell(&|cell| cell.is_next_index) {
        items.push((Some(Shape::path("M3-5v10", stroke(FOREGROUND, 2.0))), wording::NEXT_INDEX));
    }
    if any_cell(&|cell| cell.entry.is_some()) {
        items.push((None, cell_legend));
    }
    items
}
