//! Draws the votes in the table. Each node's tally stands in its row, and the header names the position.
//!
//! After a view change, the rows show what each replica has reported as prepared, and the line below them shows what
//! the primary must therefore propose (PBFT paper, §4.4).

use quorumscope_core::types::{NodeId, Term};
use quorumscope_view::View;
use quorumscope_view::step::Compared;
use quorumscope_view::view_model::{
    NewViewTable, Report, ReportColumn, SeatRow, ShownValue, Tally, TallyColumns, Votes,
};

use super::sheet::{Sheet, VOTE_GAP_EM, VoteArea};
use crate::draw::board::described;
use crate::draw::cell::{CellStyle, EntryStage};
use crate::draw::tally::{self, PITCH, SeatStyle};
use crate::draw::text_fit::{MARGIN, first_fit, label, leading};
use crate::draw::{lanes, wording};
use crate::scene::geometry::Point;
use crate::scene::layout::Anchor;
use crate::scene::names::{Abbreviations, ShortNames};
use crate::shape::colour::{BAD, FAINT, FOREGROUND, GOOD, LINE, MUTED, SOFT};
use crate::shape::{Shape, font, stroke};

/// The width of a column of reports, in multiples of the font size.
const REPORT_WIDTH_EM: f64 = 4.6;
/// The width that these columns leave for the remarks beside them.
const HEADING_EM: f64 = 10.0;

/// Draws the headings of the votes.
pub(super) fn draw_header(view: &View, sheet: &Sheet) -> Vec<Shape> {
    let (Some(area), Some(Votes::Tallies(columns))) = (sheet.vote_area, &sheet.votes) else { return Vec::new() };
    let y = sheet.header_middle();
    let position = wording::vote_position(view, columns, sheet.options.focus.as_ref().and_then(|focus| focus.index));
    let groups = shown_groups(area, columns);
    let mut shapes = Vec::new();
    if let [only] = groups[..] {
        let left = group_left(sheet, area, 0);
        let font = sheet.font(FOREGROUND).bold();
        let needed =
            columns.tallies.iter().find_map(|(_, tally)| row_with(tally, &columns.labels[only])).map(|row| row.needed);
        let headings = wording::vote_headings(&position, &columns.labels[only], needed.unwrap_or(0));
        shapes.push(label(Point::new(left, y), first_fit(headings, font, sheet.end() - left), font));
    } else {
        for (group, row) in groups.iter().enumerate() {
            let font = if *row == columns.main_row { sheet.font(FOREGROUND).bold() } else { sheet.font(MUTED) };
            let text = font.fit(&columns.labels[*row], area.seats_em * sheet.em());
            shapes.push(label(Point::new(group_left(sheet, area, group), y), text, font));
        }
        let left = group_left(sheet, area, groups.len());
        let font = sheet.font(FOREGROUND).bold();
        shapes.push(label(Point::new(left, y), first_fit(position, font, sheet.end() - left), font));
    }
    vec![Shape::group(shapes).test("vote-heading")]
}

/// Draws the tally of `node`, or else says why it has none.
pub(super) fn draw_row(view: &View, sheet: &Sheet, node: NodeId, row_index: usize) -> Option<Shape> {
    let area = sheet.vote_area?;
    let y = sheet.row_middle(row_index);
    if let Some(Votes::Tallies(columns)) = &sheet.votes
        && let Some((_, tally)) = columns.tallies.iter().find(|(id, _)| *id == node)
    {
        let style = seat_style(sheet, tally);
        let abbreviations = Abbreviations::new(view);
        let mut shapes = Vec::new();
        for (first_seat, row) in seat_rows(sheet, area, columns, tally, y) {
            shapes.extend(style.draw(&row.seats, &abbreviations, first_seat));
        }
        let left = group_left(sheet, area, shown_groups(area, columns).len());
        let font = sheet.font(tally::standing_colour(tally.standing)).bold();
        let standing = first_fit(wording::standings(tally.standing), font, sheet.end() - left);
        shapes.push(label(Point::new(left, y), standing, font));
        let description = wording::describe_tally(node, tally, &view.names);
        return Some(described(Shape::group(shapes).label(), description).test(format!("tally-{node}")));
    }

    let state = view.nodes.get(&node)?;
    let left = group_left(sheet, area, 0);
    let (texts, colour) = match (&sheet.votes, state.status.voted_for) {
        (Some(Votes::Tallies(_)), _) if state.is_byzantine => (wording::UNTRUSTED.map(String::from).to_vec(), BAD),
        // Without the logs, the row would be empty.
        (_, Some(candidate)) if !sheet.options.parts.logs => {
            let name = ShortNames::new(view, area.standing_em).get(candidate);
            (wording::vote_cast(&name, sheet.term_word, state.status.term).to_vec(), SOFT)
        }
        (_, None) if !sheet.options.parts.logs => (vec![wording::no_vote(sheet.term_word, state.status.term)], MUTED),
        _ => return None,
    };
    let font = sheet.font(colour);
    Some(label(Point::new(left, y), first_fit(texts, font, sheet.end() - left), font))
}

/// Draws a ring around each seat that the debugger's selected rule has read.
pub(super) fn compared_seats(sheet: &Sheet, compared: &Compared) -> Option<Vec<Shape>> {
    let Votes::Tallies(columns) = sheet.votes.as_ref()? else { return None };
    let (_, tally) = columns.tallies.iter().find(|(id, _)| *id == compared.node)?;
    let row_index = sheet.table.rows.iter().position(|row| row.node == compared.node)?;
    let mut rings = Vec::new();
    for (first_seat, row) in seat_rows(sheet, sheet.vote_area?, columns, tally, sheet.row_middle(row_index)) {
        rings.extend(seat_style(sheet, tally).mark(&row.seats, compared.voters_in(tally.topic, row), first_seat));
    }
    Some(rings)
}

fn seat_style(sheet: &Sheet, tally: &Tally) -> SeatStyle {
    SeatStyle { font_size: sheet.font_size(), colour: lanes::colour(tally.term) }
}

/// The indexes of the labels whose seats are drawn, from left to right.
fn shown_groups(area: VoteArea, columns: &TallyColumns) -> Vec<usize> {
    if area.groups >= columns.labels.len() {
        return (0..columns.labels.len()).collect();
    }
    if area.groups == 0 { Vec::new() } else { vec![columns.main_row] }
}

/// The rows of seats that are drawn, in all tallies.
pub(super) fn shown_rows<'a>(sheet: &Sheet, columns: &'a TallyColumns) -> Vec<&'a SeatRow> {
    let groups = sheet.vote_area.map(|area| shown_groups(area, columns)).unwrap_or_default();
    let rows_of =
        |index: usize| columns.tallies.iter().filter_map(move |(_, tally)| row_with(tally, &columns.labels[index]));
    groups.into_iter().flat_map(rows_of).collect()
}

/// The left edge of the row of seats with this index, or of the standing after the last one.
fn group_left(sheet: &Sheet, area: VoteArea, group: usize) -> f64 {
    sheet.right() + (VOTE_GAP_EM + group as f64 * (area.seats_em + VOTE_GAP_EM)) * sheet.em()
}

fn row_with<'a>(tally: &'a Tally, label: &str) -> Option<&'a SeatRow> {
    tally.rows.iter().find(|row| row.label == label)
}

/// The rows of `tally` that are drawn at the height `y`, each with the centre of its first seat.
fn seat_rows<'a>(
    sheet: &Sheet,
    area: VoteArea,
    columns: &TallyColumns,
    tally: &'a Tally,
    y: f64,
) -> Vec<(Point, &'a SeatRow)> {
    let mut rows = Vec::new();
    for (group, index) in shown_groups(area, columns).into_iter().enumerate() {
        // A node that lags may count in an earlier configuration with more voters.
        if let Some(row) = row_with(tally, &columns.labels[index])
            && row.seats.len() as f64 * PITCH <= area.seats_em
        {
            rows.push((Point::new(group_left(sheet, area, group) + PITCH * sheet.font_size() / 2.0, y), row));
        }
    }
    rows
}

/// Draws the reports of a new view across all rows, if they are the table's votes.
pub(super) fn draw_reports(view: &View, sheet: &Sheet) -> Option<Shape> {
    let Votes::Reports(table) = sheet.votes.as_ref()? else { return None };
    let em = sheet.em();
    let left = group_left(sheet, sheet.vote_area?, 0);
    let style = CellStyle { term_word: None, ..sheet.style() };
    let mut wanted_pitch = REPORT_WIDTH_EM * em;
    for column in &table.columns {
        let texts = column.reports.iter().map(|report| wording::report(column, report));
        for text in texts.chain([wording::proposal(column), wording::sequences(column)]) {
            wanted_pitch = wanted_pitch.max(sheet.font(SOFT).bold().width(&text) + sheet.gap() + em * 0.7);
        }
    }
    let columns = shown_reports(table, (sheet.end() - left - HEADING_EM * em) / wanted_pitch);
    let pitch = wanted_pitch.min((sheet.end() - left) / columns.len() as f64);
    let (_, height) = sheet.cell_size(1);
    let proposal_height = height.min(leading(em) + 1.0);
    let proposal_y = sheet.bottom() + 3.0 + proposal_height / 2.0;
    let remark_left = left + pitch * columns.len() as f64;
    let remark = |y: f64, texts: Vec<String>, font| {
        label(Point::new(remark_left, y), first_fit(texts, font, sheet.end() - remark_left), font)
    };
    let cell = |center: Point, height: f64, text: String, term: Option<Term>, stage| {
        let rect @ (corner, size) = (center.moved(-pitch / 2.0, -height / 2.0), (pitch - sheet.gap(), height));
        let Some(term) = term else {
            let text = label(center.moved(-sheet.gap() / 2.0, 0.0), text, font(MUTED, style.font_size));
            return Shape::group(vec![Shape::rect(corner, size, 4.0, stroke(FAINT, 1.0)), text]).test("nothing");
        };
        let value = ShownValue { label: text, ..ShownValue::default() };
        let test_id = if stage == EntryStage::Prepared { "certificate" } else { "proposal" };
        style.draw_coloured_entry(lanes::colour(term), &value, stage, rect).label().test(test_id)
    };

    let heading_font = sheet.font(FOREGROUND).bold();
    let mut shapes =
        vec![remark(sheet.header_middle(), wording::REPORT_HEADINGS.map(String::from).into(), heading_font)];
    for (row_index, row) in sheet.table.rows.iter().enumerate() {
        if !table.reporters.contains(&row.node) {
            let texts = wording::NO_REPORT.map(String::from).into();
            shapes.push(remark(sheet.row_middle(row_index), texts, sheet.font(MUTED)));
        }
    }
    for (index, column) in columns.iter().enumerate() {
        let x = left + pitch * (index as f64 + 0.5);
        let heading_position = Point::new(x - sheet.gap() / 2.0, sheet.header_middle());
        shapes.push(label(heading_position, wording::sequences(column), heading_font.anchor(Anchor::Middle)));
        for (reporter, report) in table.reporters.iter().zip(&column.reports) {
            let Some(row_index) = sheet.table.rows.iter().position(|row| row.node == *reporter) else { continue };
            let y = sheet.row_middle(row_index);
            let text = wording::report(column, report);
            shapes.push(cell(Point::new(x, y), height, text, term_of(report), EntryStage::Prepared));
            if index + 1 == columns.len() {
                let colour = if *report == Report::Nothing { MUTED } else { GOOD };
                shapes.push(remark(y, wording::proof(report, &view.names), sheet.font(colour)));
            }
        }
        let text = wording::proposal(column);
        let center = Point::new(x, proposal_y);
        shapes.push(cell(center, proposal_height, text, term_of(&column.proposal), EntryStage::Uncommitted));
    }

    let rule = Point::new(left, sheet.bottom());
    shapes.push(Shape::line(rule, Point::new(sheet.end(), rule.y), stroke(LINE, 1.2)));
    let conclusion_font = sheet.font(lanes::colour(table.term)).bold().anchor(Anchor::End);
    let conclusions = wording::conclusions(table.term, columns.iter().any(is_kept_without_all_reports));
    let conclusion = first_fit(conclusions, conclusion_font, left - VOTE_GAP_EM * em - MARGIN);
    shapes.push(label(Point::new(left - VOTE_GAP_EM * em, proposal_y), conclusion, conclusion_font));
    if sheet.legend_lines > 1 && !sheet.options.weakened {
        let font = sheet.font(SOFT).anchor(Anchor::End);
        let text = first_fit(wording::overlap(table), font, sheet.end() - MARGIN);
        shapes.push(label(Point::new(sheet.end(), proposal_y + leading(em) + 1.0), text, font));
    }
    Some(described(Shape::group(shapes), wording::describe_new_view(table, &view.names)).test("new-view"))
}

/// Up to `max_count` columns, and at least one. The first in which the reports differ is among them.
fn shown_reports(table: &NewViewTable, max_count: f64) -> &[ReportColumn] {
    let count = (max_count as usize).clamp(1, table.columns.len().max(1));
    let differs = |column: &ReportColumn| column.reports.windows(2).any(|pair| pair[0] != pair[1]);
    let last_start = table.columns.len().saturating_sub(count);
    let single_columns = table.columns.iter().position(|column| column.first == column.last && differs(column));
    let start = single_columns.map_or(last_start, |first| first.min(last_start));
    table.columns.get(start..start + count).unwrap_or_default()
}

/// Whether the primary keeps a batch that some replica has not reported. The table then says that it is not a vote.
fn is_kept_without_all_reports(column: &ReportColumn) -> bool {
    let Report::Batch { label: proposed, .. } = &column.proposal else { return false };
    let is_proof = |report: &Report| matches!(report, Report::Batch { label, .. } if label == proposed);
    column.reports.iter().any(is_proof) && column.reports.contains(&Report::Nothing)
}

fn term_of(report: &Report) -> Option<Term> {
    match report {
        Report::Nothing => None,
        Report::Batch { term, .. } | Report::Matching { term, .. } => Some(*term),
    }
}
