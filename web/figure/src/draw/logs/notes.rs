//! Annotates a row of the log table with the node's tallies, or with the leader's search for a matching entry.

use quorumscope_core::types::LogIndex;
use quorumscope_view::View;
use quorumscope_view::view_model::{self, LogNote};

use super::sheet::{MIN_STRIP, Sheet};
use crate::draw::board::described;
use crate::draw::tally::{PITCH, SeatStyle};
use crate::draw::text_fit::{MARGIN, SMALL, label, small};
use crate::draw::wording;
use crate::scene::columns::Column;
use crate::scene::geometry::Point;
use crate::scene::layout::Anchor;
use crate::scene::names::Abbreviations;
use crate::scene::table::Row;
use crate::shape::colour::{BACKGROUND, BAD, FAINT, FOREGROUND, GOOD, SOFT};
use crate::shape::{Font, Layer, Shape, fill, font, stroke, tint};

/// The width and height of a sequence number in a note, before scaling.
const ITEM_WIDTH: f64 = 18.0;
const ITEM_HEIGHT: f64 = 13.0;
/// The space between two texts, before scaling.
const TEXT_GAP: f64 = 4.0;

/// Draws the annotation of a row, if it has one and there is space.
pub(super) fn draw(view: &View, sheet: &Sheet, row: &Row, row_index: usize) -> Option<Shape> {
    if sheet.note_legend.is_none() {
        let has_probe = sheet.options.parts.progress && row.missing.is_none();
        return if has_probe { draw_probe(view, sheet, row, row_index) } else { None };
    }
    let mut shapes = Vec::new();
    let mut width = 0.0;
    for note in view_model::log_notes(view, row.node) {
        let left = if shapes.is_empty() { 0.0 } else { width + 2.0 * TEXT_GAP };
        let (shape, right) = draw_note(view, &note, left);
        shapes.push(shape);
        width = right;
    }
    // In a narrow panel the tallies also use the space below the row header.
    let left = if sheet.is_narrow { MARGIN } else { sheet.row_header_width };
    let scale = (sheet.strip_height / MIN_STRIP).min((sheet.right() - left) / width.max(1.0));
    Some(Shape::placed(Point::new(left, sheet.strip_middle(row_index)), scale, shapes))
}

/// Shades every other row together with its tallies, to show which log they belong to.
pub(super) fn draw_band(sheet: &Sheet, row_index: usize) -> Option<Shape> {
    if sheet.note_legend.is_none() || row_index % 2 == 1 {
        return None;
    }
    let corner = Point::new(TEXT_GAP, sheet.corner(row_index, 0).y - sheet.row_pitch * 0.05);
    let size = (sheet.right() - TEXT_GAP, sheet.row_pitch + sheet.strip_height);
    Some(Shape::rect(corner, size, 5.0, tint(SOFT, 0.08)).on_layer(Layer::Background))
}

/// Draws a note that starts at `left`, and returns its right edge.
fn draw_note(view: &View, note: &LogNote, left: f64) -> (Shape, f64) {
    let colour = match note.is_met {
        Some(true) => GOOD,
        Some(false) => BAD,
        None => SOFT,
    };
    let mut shapes = vec![label(Point::new(left, 0.0), &note.title, small(FOREGROUND))];
    let mut x = left + small(FOREGROUND).width(&note.title) + TEXT_GAP;
    let seat_style = SeatStyle { font_size: SMALL, colour: FOREGROUND };
    let first_seat = Point::new(x + PITCH * SMALL / 2.0, 0.0);
    shapes.extend(seat_style.draw(&note.seats, &Abbreviations::new(view), first_seat));
    x += note.seats.len() as f64 * PITCH * SMALL;
    for (name, is_counted) in &note.slots {
        let font = font(if *is_counted { BACKGROUND } else { SOFT }, SMALL);
        let width = ITEM_WIDTH.max(font.width(name) + 2.0);
        let paint = if *is_counted { fill(FOREGROUND) } else { stroke(FAINT, 0.8) };
        shapes.push(Shape::rect(Point::new(x, -ITEM_HEIGHT / 2.0), (width, ITEM_HEIGHT), 3.0, paint));
        shapes.push(label(Point::new(x + width / 2.0, 0.0), name, font));
        x += width + TEXT_GAP / 2.0;
    }
    x += TEXT_GAP / 2.0;
    shapes.push(label(Point::new(x, 0.0), &note.result, small(colour)));
    let shape = described(Shape::group(shapes).test("log-tally"), wording::log_note(note, &view.names));
    (shape, x + small(colour).width(&note.result))
}

/// Labels nextIndex while the leader probes this log, and compares the terms before it (Raft paper, §5.3). A table
/// without space between its rows has the label after the end of the log.
fn draw_probe(view: &View, sheet: &Sheet, row: &Row, row_index: usize) -> Option<Shape> {
    let leader = view.nodes.get(&view.leader()?)?;
    let follower = view.nodes.get(&row.node)?;
    let next_index = leader.status.progress.iter().find(|progress| progress.node == row.node && progress.probing)?.next;
    // The first leader has no earlier entry to look for.
    if !row.is_running || leader.last_index() <= LogIndex(1) {
        return None;
    }
    let cell_corner = |index: LogIndex| {
        let column = sheet.table.columns.iter().position(|column| *column == Column::Index(index))?;
        Some(sheet.corner(row_index, column))
    };

    let text = wording::next_index(next_index);
    let bold_font =
        font(FOREGROUND, sheet.em() * (sheet.strip_height / MIN_STRIP).max(1.0)).bold().anchor(Anchor::Start);
    let max_left = sheet.right() - bold_font.width(&text);
    let (_, cell_height) = sheet.cell_size(1);
    let space_below = sheet.row_pitch + sheet.strip_height - cell_height;
    if space_below < ITEM_HEIGHT {
        let position = cell_corner(follower.last_index().next().max(next_index))?.moved(TEXT_GAP, cell_height / 2.0);
        if position.x > max_left || sheet.row_pitch < MIN_STRIP {
            return None;
        }
        return Some(label(position, text, Font { halo: true, ..bold_font }).test("probe"));
    }

    let position = Point::new(cell_corner(next_index)?.x.min(max_left), sheet.strip_middle(row_index));
    let mut shapes = vec![label(position, text, bold_font)];
    let previous_index = next_index.previous();
    if let Some(leader_term) = leader.term_at(previous_index)
        && previous_index > follower.base.index
    {
        let follower_term = follower.term_at(previous_index);
        let colour = if follower_term == Some(leader_term) { GOOD } else { BAD };
        let comparison = wording::term_comparison(sheet.term_word, follower_term, leader_term);
        shapes.push(label(
            position.moved(-3.0 * TEXT_GAP, 0.0),
            comparison,
            Font { colour, ..bold_font.anchor(Anchor::End) },
        ));
    }
    Some(Shape::group(shapes).test("probe"))
}

#[cfg(test)]
mod tests {
    use crate::draw::TableOptions;
    use quorumscope_core::types::{NodeId, Time};

    use super::*;
    use crate::draw::logs::{self, tests::PANEL_SIZE};
    use crate::draw::round_tests::{find_by_test_id, run_timeline, texts};
    use crate::scene::layout::Size;

    fn view_at(page: &str, ms: u64) -> View {
        let mut timeline = run_timeline(page, ms + 1);
        timeline.view_at(timeline.position_at(Time(ms * 1_000))).clone()
    }

    #[test]
    fn probe_follows_next_index_until_logs_match() {
        for (ms, expected) in [
            (45, &["nextIndex 7", "t3 ≠ t4"][..]),
            (65, &["nextIndex 4", "t2 ≠ t4"]),
            (85, &["nextIndex 2", "t1 = t1"]),
            (110, &[]),
        ] {
            let shapes = logs::draw(&view_at("log-repair/4", ms), &TableOptions::logs(PANEL_SIZE), None, None);
            let drawn: Vec<String> =
                find_by_test_id(&shapes, "probe").iter().flat_map(|probe| texts(probe.children())).collect();
            assert_eq!(drawn, expected, "at {ms} ms");
        }
    }

    #[test]
    fn small_table_labels_next_index_after_log() {
        let view = view_at("log-repair/4", 65);
        let size = Size { height: logs::height(&view, PANEL_SIZE.width), ..PANEL_SIZE };
        assert!(texts(&logs::draw(&view, &TableOptions::logs(size), None, None)).contains(&"nextIndex 4".into()));
    }

    #[test]
    fn tallies_show_what_each_node_counts() {
        for (page, ms, node, expected) in [
            ("membership-change/2", 235, 1, "old: n1 ✓, n2, n3, too few; new: n1 ✓, n2, n3, n4 ✓, n5 ✓, ✓ majority"),
            ("membership-change/2", 235, 2, "voters: n1, n2 ✓, n3 ✓, ✓ majority"),
            ("membership-change/2", 235, 3, "voters: n1, n2, n3"),
            ("membership-change/2", 195, 2, "voters: n1, n2 ✓, n3, too few"),
            ("membership-change/5", 205, 1, "voters: n2 ✓, n3, too few"),
            ("pbft-checkpoints/1", 145, 1, "h=0: s1 ✓, s2 ✓, s3, s4, H=4; checkpoint s2: n1 ✓, n2 ✓, n3, n4, too few"),
            ("pbft-checkpoints/1", 145, 3, "h=2: s3, s4, s5, s6, H=6; checkpoint s2: n1 ✓, n2 ✓, n3 ✓, n4, ✓ stable"),
        ] {
            let view = view_at(page, ms);
            let tallies: Vec<String> = view_model::log_notes(&view, NodeId(node))
                .iter()
                .map(|note| wording::log_note(note, &view.names))
                .collect();
            assert_eq!(tallies.join("; "), expected, "{page}");
            let size = Size { height: logs::height(&view, PANEL_SIZE.width), ..PANEL_SIZE };
            assert!(
                !find_by_test_id(&logs::draw(&view, &TableOptions::logs(size), None, None), "log-tally").is_empty(),
                "{page}"
            );
        }
    }

    #[test]
    fn ordinary_runs_have_no_tallies() {
        for page in ["log-replication/1", "pbft-normal-case/1"] {
            assert_eq!(view_model::log_note_legend(&view_at(page, 450)), None, "{page}");
        }
    }
}
