//! Draws the table of logs and votes, with a row for each node and a column for each index or folded range.
//!
//! In a panel of its own, the cells grow to fill it, so a short log looks like Figure 8 of the Raft paper. `sheet`
//! computes the geometry, `slot` draws an entry, `snapshot` a snapshot, `blocks` HotStuff's chain, `votes` the tallies,
//! `notes` the annotation of a row, and `motion` everything that moves between two events. This module draws the
//! headers, the highlight of a step and the legend.

mod blocks;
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
mod votes;

use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_lab::state::NodeView;
use quorumscope_view::View;
use quorumscope_view::members::MemberStatus;
use quorumscope_view::view_model::{self, Votes};

pub use compared::compared_frames;
pub use motion::moving;
pub use sheet::{
    TableOptions, TableParts, height, height_with_pitch, min_height, preferred_height, preferred_width, scroll_range,
    scrolled,
};

use super::cell::EntryStage;
use super::text_fit::{LEADING, MARGIN, SMALL, first_fit, label, leading, legend, shrink_to_fit, swatch};
use super::{failure, names, tally, wording, zones};
use crate::scene::columns::Column;
use crate::scene::geometry::Point;
use crate::scene::glyph;
use crate::scene::layout::{Anchor, Size};
use crate::scene::names::{FittedName, LINE_HEIGHT, ShortNames, fit_nodes};
use crate::scene::table::{Cell, Row, Table};
use crate::scene::zones::title_column_width;
use crate::shape::colour::{BAD, FOREGROUND, GOOD, HIGHLIGHT, MUTED, SOFT};
use crate::shape::{Font, Layer, Paint, Selection, Shape, fill, font, stroke, tint};
use sheet::{ICON_WIDTH_EM, Sheet};

/// The share of a folded table's width that the legend leaves to the page's scroll bar, `.log-scroll`.
const SCROLL_BAR_SHARE: f64 = 0.3;

/// Draws the table, centred vertically in its space. [`moving`] adds the parts that change between events.
///
/// If the logs do not fit, the table shows the indexes up to `scroll`, or else those of its focus, or else the latest.
#[must_use]
pub fn draw(view: &View, options: &TableOptions, scroll: Option<LogIndex>, selection: Option<Selection>) -> Vec<Shape> {
    let sheet = Sheet::new(view, options, scroll);
    let mut shapes = vec![Shape::group(draw_focus(&sheet)).on_layer(Layer::Background), header(view, &sheet)];
    let headers = RowHeaders::new(view, &sheet);
    shapes.push(Shape::group(headers.draw_zones(view, &sheet)).on_layer(Layer::Background));
    let colours = slot::RivalColours::new(view);
    for (row_index, row) in sheet.table.rows.iter().enumerate() {
        let node_name = view.names.node(row.node);
        shapes.extend(notes::draw_band(&sheet, row_index));
        let mut parts = row_header(view, row, &sheet, &headers, row_index, selection);
        parts.extend(snapshot::draw_stored(&sheet, row, row_index));
        for (offset, cell) in row.cells.iter().enumerate() {
            let column = row.compacted_columns as usize + offset;
            if row.missing.is_none() && !snapshot::is_incoming(row, column) {
                let hue = colours.of(row.node, cell);
                parts.push(slot::draw(
                    (cell, hue),
                    (row, &node_name),
                    &sheet,
                    (row_index, column),
                    selection,
                    &view.names,
                ));
            }
        }
        parts.extend(slot::draw_missing(&sheet, row, row_index));
        parts.extend(snapshot::draw_incoming(&sheet, row, row_index));
        if let Some(chain) = &sheet.chain {
            parts.extend(chain.draw_row(&sheet, row.node, row_index));
        }
        parts.extend(notes::draw(view, &sheet, row, row_index));
        parts.extend(votes::draw_row(view, &sheet, row.node, row_index));
        if let Some(index) = failure::decisive_entry(view, row.node)
            && let Some(column) = sheet.table.columns.iter().position(|column| *column == Column::Index(index))
        {
            parts.push(failure::highlight((sheet.corner(row_index, column), sheet.cell_size(1))));
        }
        shapes.push(Shape::group(parts).class("row").with("data-of", row.node.to_string()));
    }
    // The proposal of a new view takes the line of the legend.
    shapes.push(votes::draw_reports(view, &sheet).unwrap_or_else(|| Shape::group(draw_legend(view, &sheet))));
    shapes
}

/// The column of the entry or the block that the step is about.
fn focused_column(sheet: &Sheet) -> Option<usize> {
    if let Some(chain) = &sheet.chain {
        return chain.focused_column;
    }
    let index = sheet.options.focus.as_ref()?.index?;
    sheet.table.columns.iter().position(|column| *column == Column::Index(index))
}

/// Tints the row, the column and the votes that the step is about.
fn draw_focus(sheet: &Sheet) -> Vec<Shape> {
    let Some(focus) = &sheet.options.focus else { return Vec::new() };
    let band = |from: Point, to: Point| {
        Shape::rect(from, (to.x - from.x, to.y - from.y), 6.0, tint(HIGHLIGHT, 0.17)).test("focus")
    };
    let margin = sheet.row_pitch * 0.09;
    if let Some(row) = sheet.table.rows.iter().position(|row| Some(row.node) == focus.lagging_node) {
        let top = sheet.corner(row, 0).y - margin;
        return vec![band(Point::new(MARGIN / 2.0, top), Point::new(sheet.end() + 3.0, top + sheet.row_pitch))];
    }

    let mut spans = Vec::new();
    if let Some(column) = focused_column(sheet) {
        let left = sheet.corner(0, column).x - sheet.gap() / 2.0;
        spans.push((left, left + sheet.column_pitch));
    }
    if sheet.votes.is_some() {
        let left = sheet.right() - sheet.gap() / 2.0;
        match spans.last_mut() {
            Some((_, right)) if *right > left - 1.0 => *right = sheet.end() + 3.0,
            Some(_) | None => spans.push((left + 3.0, sheet.end() + 3.0)),
        }
    }
    spans
        .into_iter()
        .map(|(left, right)| band(Point::new(left, sheet.top), Point::new(right, sheet.bottom() - margin)))
        .collect()
}

fn header(view: &View, sheet: &Sheet) -> Shape {
    let Table { columns, decided, divergence, unknown_commits, .. } = &sheet.table;
    let (cell_width, _) = sheet.cell_size(1);
    let middle = sheet.header_middle();
    let mut shapes = votes::draw_header(view, sheet);
    if let Some(chain) = &sheet.chain {
        shapes.push(label(Point::new(MARGIN, middle), sheet.term_word, sheet.font(MUTED)));
        shapes.extend(chain.draw_header(sheet));
    } else if !columns.is_empty() {
        shapes.push(label(Point::new(MARGIN, middle), wording::INDEX, sheet.font(MUTED)));
    }
    for (column, (content, decided)) in columns.iter().zip(decided).enumerate() {
        let position = Point::new(sheet.corner(0, column).x + cell_width / 2.0, middle);
        let index = match content {
            Column::Snapshot => continue,
            Column::Index(index) => index,
            Column::Fold(first, last) => {
                let font = font(MUTED, sheet.em());
                shapes.push(label(
                    position,
                    first_fit(wording::folded_range(*first, *last), font, sheet.column_pitch - 2.0),
                    font,
                ));
                continue;
            }
        };

        // A step tells of a commit when a node learns of it, and the table must not be ahead of the sentence.
        let is_unknown_commit = unknown_commits.is_some_and(|(first, last)| (first..=last).contains(index));
        let is_untold = is_unknown_commit && sheet.options.focus.is_some();
        let is_conflict = divergence.conflict == Some(*index);
        let is_focused = focused_column(sheet) == Some(column);
        let (suffix, colour) = match decided {
            _ if is_conflict => (" ≠", BAD),
            true if !is_untold => (" ✓", GOOD),
            _ if divergence.mismatch == Some(*index) => (" ≠", FOREGROUND),
            _ => ("", if is_focused { FOREGROUND } else { MUTED }),
        };
        if is_conflict || (is_unknown_commit && !is_untold) {
            let height = sheet.bottom() - sheet.top - 3.0;
            let corner = Point::new(position.x - sheet.column_pitch / 2.0, sheet.top + 2.0);
            let paint = if is_conflict { tint(BAD, 0.22) } else { tint(GOOD, 0.13) };
            shapes.push(Shape::rect(corner, (sheet.column_pitch, height), 5.0, paint));
        }

        let small_font = Font { bold: is_focused, ..font(colour, sheet.em()) };
        let text = first_fit([format!("{}{suffix}", index.0), index.0.to_string()], small_font, sheet.column_pitch);
        let large_font = font(colour, (sheet.header_height * 0.5).min(sheet.column_pitch * 0.45)).bold();
        let fits = sheet.is_large && large_font.width(&text) < sheet.column_pitch;
        shapes.push(label(position, text, if fits { large_font } else { small_font }));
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
    fn new(view: &View, sheet: &Sheet) -> Self {
        let zone_width = title_column_width(&view.names, sheet.options.space.size.width);
        let font_size = match (sheet.is_large, sheet.options.may_grow) {
            (true, _) => (sheet.row_pitch * 0.2).clamp(12.5, 18.0),
            (false, true) => sheet.font_size().min(11.5),
            (false, false) => sheet.font_size(),
        };
        let (_, cell_height) = sheet.cell_size(1);
        // A large row keeps a line for the role.
        let height = if sheet.is_large { (cell_height - LEADING).min(28.0) } else { sheet.row_pitch * 0.92 };
        let width = sheet.row_header_width - zone_width - MARGIN - ICON_WIDTH_EM * sheet.em() - font_size * 0.6;
        let nodes: Vec<NodeId> = sheet.table.rows.iter().map(|row| row.node).collect();
        let name_size = if sheet.options.may_grow { font_size * 1.17 } else { font_size };
        let name_size = if view.names.nodes.is_empty() { name_size } else { name_size.min(sheet.em().max(13.5)) };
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
    let is_byzantine = view.nodes.get(&row.node).is_some_and(|node| node.is_byzantine);
    let colour = match (is_idle, is_byzantine) {
        (true, _) => MUTED,
        (false, true) => BAD,
        (false, false) => FOREGROUND,
    };
    shapes.extend(names::draw_centred(name, name_position, colour, Anchor::Start));
    if row.is_leader {
        shapes.push(Shape::glyph(glyph::CROWN, icon_position, font_size / 20.0, fill(colour)).title(wording::LEADER));
    } else if row.is_unknown {
        shapes.push(Shape::glyph(glyph::QUESTION_MARK, icon_position, font_size / 18.0, stroke(SOFT, 1.8)));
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
    if sheet.options.may_grow && !sheet.is_large && !commit.is_empty() {
        shapes.push(label(Point::new(right, name_position.y), commit, font).title(wording::COMMIT_INDEX));
    }
    shapes
}

/// A node's role and term. While the node knows no leader, its vote replaces the role.
fn status_lines(view: &View, row: &Row, node: &NodeView, font: Font, max_width: f64) -> Vec<String> {
    if !row.is_running {
        return vec![if row.is_unknown { view.role_display(node).text } else { wording::DOWN }.into()];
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
fn draw_legend(view: &View, sheet: &Sheet) -> Vec<Shape> {
    let mut shapes = Vec::new();
    if sheet.legend_lines == 0 {
        return shapes;
    }
    let TableOptions { space, focus, parts, .. } = sheet.options;
    let top = sheet.bottom() + 1.0;
    let mut left = MARGIN;
    if let (Some((first, last)), None, true) = (sheet.table.unknown_commits, focus, parts.logs) {
        let font = sheet.font(GOOD).bold();
        let text = wording::unknown_commits(first, last);
        let max_width = space.size.width - MARGIN;
        let font = if font.width(&text) > max_width { sheet.font(GOOD) } else { font };
        left += font.width(&text) + 14.0;
        let position = Point::new(MARGIN, top + leading(sheet.em()) / 2.0);
        shapes.push(label(position, font.fit(&text, max_width), font).test("unknown"));
    }

    let mut cells = sheet.table.rows.iter().flat_map(|row| &row.cells);
    let example = cells.find_map(|cell| cell.entry.as_ref()?.1.term).unwrap_or_default();
    let cell_legend = wording::cell_legend(sheet.term_word, example.within_instance());
    let items = legend_items(view, sheet, &cell_legend);
    let has_scroll_bar = parts.progress && scroll_range(view, sheet.options).is_some();
    let width = space.size.width * if has_scroll_bar { 1.0 - SCROLL_BAR_SHARE } else { 1.0 };
    shapes.push(legend(items, (left, top), (width, sheet.legend_lines), sheet.em()));
    shapes
}

/// The sample and the text for each style that the table uses. `cell_legend` explains the text in a cell.
fn legend_items<'a>(view: &View, sheet: &Sheet, cell_legend: &'a str) -> Vec<(Option<Shape>, &'a str)> {
    let rows = &sheet.table.rows;
    let any_cell = |predicate: &dyn Fn(&Cell) -> bool| rows.iter().flat_map(|row| &row.cells).any(predicate);
    let any_block = |stage| {
        sheet.chain.as_ref().is_some_and(|chain| rows.iter().any(|row| chain.stages(row.node).any(|own| own == stage)))
    };
    let uncommitted = match (view.is_bft(), sheet.options.parts.progress) {
        (true, _) => wording::ACCEPTED,
        (false, true) => wording::STORED_NOT_KNOWN_COMMITTED,
        (false, false) => wording::NOT_KNOWN_COMMITTED,
    };
    let stages = [
        (EntryStage::InMemory, wording::NOT_ON_DISK),
        (EntryStage::Uncommitted, uncommitted),
        (EntryStage::Prepared, if sheet.chain.is_some() { wording::CERTIFIED } else { wording::PREPARED }),
        (EntryStage::Locked, wording::LOCKED),
        (EntryStage::Committed, wording::COMMITTED),
    ];

    let mut items = Vec::new();
    // The committed entries come first, because they stay while the others come and go.
    for (stage, text) in stages.into_iter().rev() {
        if any_block(stage) || any_cell(&|cell| cell.entry.is_some() && slot::stage(cell) == stage) {
            items.push((swatch(stage.paint(SOFT, 0.8)), text));
        }
    }
    if let Some(text) = sheet.note_legend {
        items.push((swatch(fill(FOREGROUND)), text));
    }
    if rows.iter().any(|row| row.retained_columns > 0) {
        items.push((swatch(snapshot::outline()), wording::RETAINED));
    }
    if let Some(Votes::Tallies(columns)) = &sheet.votes {
        items.extend(tally::legend_items(votes::shown_rows(sheet, columns)));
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
