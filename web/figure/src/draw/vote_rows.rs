//! Draws the votes as one row per replica, for a panel of fixed size.
//!
//! A row shows the batch that its replica is deciding, the votes that it has counted, and the result: a prepared
//! certificate or a commit. Below the rows, a recent new-view message shows which certificates the view change carried
//! (PBFT paper, §4.2 and §4.4). The rows stay legible on a phone, where the grids of `board` would have to shrink.

use quorumscope_core::types::NodeId;
use quorumscope_lab::presentation::step::Compared;
use quorumscope_lab::presentation::view_model::{
    self, Grid, NewViewDisplay, PreparedCertificate, VoteGroup, VoteMark, VoteProgress,
};
use quorumscope_lab::view::View;

use super::board::{self, described};
use super::text_fit::{MARGIN, SMALL, first_fit, label, legend, scaled, small};
use super::{lanes, tally, wording};
use crate::scene::geometry::Point;
use crate::scene::layout::{Anchor, Size};
use crate::shape::colour::{BACKGROUND, BAD, FAINT, FOREGROUND, GOOD, LINE, MUTED, SOFT};
use crate::shape::{Colour, Paint, Shape, fill, font, stroke, tint};

/// The number of a replica's sequence numbers from which its row chooses.
pub(super) const POSITIONS: usize = 4;
/// The height of the view-change messages below the rows.
pub(super) const VIEW_CHANGES: f64 = 47.0;
/// The height of the voter numbers above the rows.
const HEADER_HEIGHT: f64 = 15.0;
/// The minimum and maximum row height.
const MIN_ROW_HEIGHT: f64 = 29.5;
const MAX_ROW_HEIGHT: f64 = 50.0;
/// The minimum, the preferred and the maximum width, before scaling.
const MIN_WIDTH: f64 = 340.0;
const PREFERRED_WIDTH: f64 = 420.0;
const MAX_WIDTH: f64 = 620.0;
/// The maximum factor by which a large panel is enlarged.
const MAX_SCALE: f64 = 1.6;
/// The left edge of a row's batch.
const BATCH_LEFT: f64 = 38.0;

/// The horizontal positions and the height of a row.
struct RowLayout {
    votes_left: f64,
    /// The distance between the cells of two voters.
    cell_pitch: f64,
    result_left: f64,
    right: f64,
    height: f64,
}

/// The box of a card.
#[derive(Clone, Copy)]
struct CardBox {
    corner: Point,
    width: f64,
    height: f64,
}

/// Draws the rows, centred in `size`.
pub(super) fn draw(view: &View, grids: &[Grid], size: Size, compared: Option<&Compared>) -> Vec<Shape> {
    let rows: Vec<&Grid> = grids.iter().filter(|grid| grid.is_voter).collect();
    let row_count = rows.len().max(1) as f64;
    let min_table_height = HEADER_HEIGHT + row_count * MIN_ROW_HEIGHT;
    // The space below the rows is always reserved, so that they do not move when a view begins.
    let footer_height = if size.height >= min_table_height + VIEW_CHANGES { VIEW_CHANGES } else { 0.0 };
    let scale_by_width = (size.width / MIN_WIDTH).min((size.width / PREFERRED_WIDTH).clamp(1.0, MAX_SCALE));
    let scale = scale_by_width.min(size.height / (min_table_height + footer_height)).max(0.01);
    let width = (size.width / scale).min(MAX_WIDTH);
    let row_height =
        ((size.height / scale - HEADER_HEIGHT - footer_height) / row_count).clamp(MIN_ROW_HEIGHT, MAX_ROW_HEIGHT);

    let extra_width = width - MIN_WIDTH;
    let voters: &[NodeId] = match rows.first() {
        Some(grid) => &grid.rows,
        None => &[],
    };
    let layout = RowLayout {
        votes_left: 112.0 + extra_width * 0.2,
        cell_pitch: ((52.0 + extra_width * 0.15) / voters.len().max(1) as f64).min(row_height / 2.0),
        result_left: 244.0 + extra_width * 0.6,
        right: width - MARGIN,
        height: row_height,
    };
    let mut shapes =
        vec![Shape::placed(Point::new(layout.votes_left, 8.0), 1.0, tally::voters(voters, layout.cell_pitch))];
    for (index, grid) in rows.iter().enumerate() {
        let middle = Point::new(0.0, HEADER_HEIGHT + (index as f64 + 0.5) * row_height);
        let parts = draw_row(view, grids, grid, &layout, compared);
        shapes.push(Shape::placed(middle, 1.0, parts).test(format!("votes-{}", grid.node)));
    }
    let bottom = HEADER_HEIGHT + row_count * row_height;
    if footer_height > 0.0 {
        shapes.push(draw_footer(view, grids, bottom, width));
    }

    let unused_space = Point::new(size.width - width * scale, size.height - (bottom + footer_height) * scale);
    scaled(shapes, Point::default().towards(unused_space, 0.5), scale)
}

/// Draws the view-change messages of a recent new view, or else the legend.
fn draw_footer(view: &View, grids: &[Grid], top: f64, width: f64) -> Shape {
    if let Some(message) = new_view(view, grids) {
        return view_changes(message, Point::new(MARGIN, top), width - 2.0 * MARGIN);
    }
    let items = vec![
        (Some(board::legend_sample(VoteMark::Received)), wording::RECEIVED),
        (Some(board::legend_sample(VoteMark::CarriedOver)), wording::COUNTS),
        (None, wording::SHORT_OF),
    ];
    legend(items, (MARGIN, top + 6.0), width, 2)
}

/// The group that a replica's row shows: a view change, else a conflict, else the oldest batch that is not committed,
/// else the newest.
fn shown_group<'a>(view: &View, grids: &[Grid], grid: &'a Grid) -> Option<&'a VoteGroup> {
    let find = |wanted: &dyn Fn(&VoteGroup) -> bool| grid.groups.iter().find(|group| wanted(group));
    find(&|group| group.columns.len() == 1)
        .or_else(|| find(&|group| board::is_conflict(view, grids, grid, group)))
        .or_else(|| find(&|group| group.progress != VoteProgress::Done))
        .or(grid.groups.last())
}

/// Draws a replica's row, vertically centred on the origin.
fn draw_row(view: &View, grids: &[Grid], grid: &Grid, layout: &RowLayout, compared: Option<&Compared>) -> Vec<Shape> {
    let is_byzantine = view.nodes.get(&grid.node).is_some_and(|node| node.is_byzantine);
    let colour = if is_byzantine {
        BAD
    } else if grid.up {
        FOREGROUND
    } else {
        MUTED
    };
    let top = -layout.height / 2.0;
    let mut shapes = vec![
        Shape::line(Point::new(MARGIN, top), Point::new(layout.right, top), stroke(LINE, 0.6)),
        label(Point::new(MARGIN, 0.0), grid.node.to_string(), font(colour, 12.0).bold().anchor(Anchor::Start)),
    ];

    let group = shown_group(view, grids, grid);
    // A view change has a single phase, and no batch.
    let batch = group.filter(|group| group.columns.len() > 1);
    let text_width = layout.votes_left - BATCH_LEFT - 4.0;
    let status = status_text(view, grid, is_byzantine, text_width);
    let value = match batch {
        Some(batch) => summary(&sequence_label(grids, batch), &batch.value, text_width),
        None => String::new(),
    };
    let line_offset = if value.is_empty() { 0.0 } else { 6.0 };
    shapes.push(label(Point::new(BATCH_LEFT, -line_offset), status, small(if is_byzantine { BAD } else { MUTED })));
    shapes.push(label(Point::new(BATCH_LEFT, line_offset), value, small(FOREGROUND).mono()));

    if let Some(group) = group {
        shapes.push(draw_votes(grid, group, layout, compared));
    } else if grid.up {
        shapes.push(label(Point::new(layout.votes_left, 0.0), wording::NO_VOTES, small(MUTED)));
    }

    // A Byzantine replica's own decisions prove nothing.
    if is_byzantine {
        return shapes;
    }
    let height = (layout.height - 4.0).min(36.0);
    let corner = Point::new(layout.result_left, -height / 2.0);
    let card_box = CardBox { corner, width: layout.right - layout.result_left, height };
    if let Some(committed) = committed_group(grid, batch) {
        let is_conflict = board::is_conflict(view, grids, grid, committed);
        shapes.push(commit_card(card_box, grids, committed, is_conflict));
    } else if let Some(certificate) = &grid.certificate {
        shapes.push(certificate_card(card_box, "", certificate));
    }
    shapes
}

/// The status of a replica: why it is faulty, or else as much of its view and its leading role as fits.
fn status_text(view: &View, grid: &Grid, is_byzantine: bool, max_width: f64) -> String {
    if !grid.up {
        return wording::DOWN.into();
    }
    if is_byzantine {
        return wording::BYZANTINE.into();
    }
    let term = wording::term(view.term_noun(), grid.term);
    let candidates = match view.nodes.get(&grid.node) {
        Some(node) if view.is_leader(node) => {
            let role = view_model::short_role(view, grid.node, node);
            vec![format!("{term}, {role}"), role, term]
        }
        Some(_) | None => vec![term],
    };
    first_fit(candidates, small(MUTED), max_width)
}

/// The committed group that a row shows as its result, given the `batch` whose votes the row shows.
fn committed_group<'a>(grid: &'a Grid, batch: Option<&'a VoteGroup>) -> Option<&'a VoteGroup> {
    if batch.is_some_and(|batch| batch.progress == VoteProgress::Done) {
        return batch;
    }
    if grid.certificate.is_some() {
        return None;
    }
    // While a batch collects its first votes, the result of the previous one stays visible.
    grid.groups.iter().rfind(|group| group.progress == VoteProgress::Done)
}

fn commit_card(card_box: CardBox, grids: &[Grid], group: &VoteGroup, is_conflict: bool) -> Shape {
    let (titles, paint, test_id) = if is_conflict {
        (&wording::CONFLICT[..], fill(BAD), "conflict")
    } else {
        (&wording::DECIDED[..], fill(GOOD), "committed")
    };
    let value = summary(&sequence_label(grids, group), &group.value, card_box.width - 6.0);
    let titles = titles.iter().map(|title| (*title).into()).collect();
    card(card_box, titles, value, paint, BACKGROUND).test(test_id)
}

/// A group's sequence number. It has the batch's letter if a different batch there shows the same value.
fn sequence_label(grids: &[Grid], group: &VoteGroup) -> String {
    let looks_equal = |other: &VoteGroup| other.label == group.label && other.value == group.value;
    let mut all_groups = grids.iter().flat_map(|grid| &grid.groups);
    let is_ambiguous = all_groups.any(|other| looks_equal(other) && other.batch != group.batch);
    match group.batch {
        Some(letter) if is_ambiguous => format!("{}{letter}", group.label),
        Some(_) | None => group.label.clone(),
    }
}

/// A batch's sequence number and value, or as much of that as fits.
fn summary(sequence: &str, value: &str, max_width: f64) -> String {
    let font = small(FOREGROUND).mono();
    let full_text = format!("{sequence} {value}");
    if font.width(&full_text) <= max_width { full_text } else { font.fit(value, max_width) }
}

/// Draws a line of cells for each of the group's last two phases.
fn draw_votes(grid: &Grid, group: &VoteGroup, layout: &RowLayout, compared: Option<&Compared>) -> Shape {
    let phases = group.columns.get(group.columns.len().saturating_sub(2)..).unwrap_or_default();
    let line_height = (layout.height / 2.0 - 2.0).min(layout.cell_pitch + 2.0).max(12.5);
    let label_left = layout.votes_left + layout.cell_pitch * grid.rows.len() as f64 + 3.0;
    let mut shapes = Vec::new();
    for (line, phase) in phases.iter().enumerate() {
        let y = (line as f64 - (phases.len() - 1) as f64 / 2.0) * line_height;
        let counted = board::counted_voters(compared, grid, group, phase);
        let mark_size = (layout.cell_pitch - 2.5, line_height - 3.0);
        for (column, mark) in phase.marks.iter().enumerate() {
            let corner = Point::new(layout.votes_left + column as f64 * layout.cell_pitch, y - line_height / 2.0 + 1.5);
            let mark = if *mark == VoteMark::NotExpected { VoteMark::Awaited } else { *mark };
            shapes.extend(board::mark(mark, false, corner, mark_size, lanes::colour(grid.term)));
            if grid.rows.get(column).is_some_and(|voter| counted.contains(voter)) {
                shapes.push(board::frame(corner, mark_size));
            }
        }

        let font = small(if phase.has_quorum { FOREGROUND } else { MUTED });
        let count = wording::of(phase);
        let candidates = [format!("{} {count}", phase.short_name), format!("{} {count}", phase.letter)];
        let text = first_fit(candidates, font, layout.result_left - label_left - 2.0);
        shapes.push(label(Point::new(label_left, y), text, font));
    }
    described(Shape::group(shapes), group.description.clone())
}

/// Draws a box with the first of `titles` that fits above `value`.
fn card(card_box: CardBox, titles: Vec<String>, value: String, paint: Paint, text_colour: Colour) -> Shape {
    let CardBox { corner, width, height } = card_box;
    let middle = corner.moved(width / 2.0, height / 2.0);
    let title_font = font(text_colour, SMALL).bold();
    Shape::group(vec![
        Shape::rect(corner, (width, height), 4.0, paint),
        label(middle.moved(0.0, -6.0), first_fit(titles, title_font, width - 4.0), title_font),
        label(middle.moved(0.0, 6.0), value, font(text_colour, SMALL).mono()),
    ])
}

/// Draws a certificate in the colour of the view in which it was formed. `prefix` precedes its title.
fn certificate_card(card_box: CardBox, prefix: &str, certificate: &PreparedCertificate) -> Shape {
    let colour = lanes::colour(certificate.term);
    let mut titles: Vec<String> = wording::CERTIFICATE.iter().map(|title| format!("{prefix}{title}")).collect();
    titles.push(prefix.into());
    let value = summary(&certificate.label, &certificate.value, card_box.width - 6.0);
    let card = card(card_box, titles, value, tint(colour, 0.22).stroke(colour, 1.8), FOREGROUND);
    card.test("certificate").title(wording::signed(&certificate.signers))
}

/// The newest new-view message that an honest replica still shows.
pub(super) fn new_view<'a>(view: &View, grids: &'a [Grid]) -> Option<&'a NewViewDisplay> {
    let honest_grids = grids.iter().filter(|grid| view.nodes.get(&grid.node).is_some_and(|node| !node.is_byzantine));
    honest_grids.filter_map(|grid| grid.new_view.as_ref()).max_by_key(|message| message.term)
}

/// Draws the view-change messages of a new view side by side, each with the certificate that it carries.
pub(super) fn view_changes(message: &NewViewDisplay, corner: Point, width: f64) -> Shape {
    let heading = first_fit(wording::new_view(message.term), small(SOFT), width);
    let mut shapes = vec![label(corner.moved(0.0, 9.0), heading, small(SOFT))];
    let pitch = (width + 5.0) / message.view_changes.len().max(1) as f64;
    for (index, (sender, certificate)) in message.view_changes.iter().enumerate() {
        let card_box = CardBox { corner: corner.moved(index as f64 * pitch, 18.0), width: pitch - 5.0, height: 27.0 };
        shapes.push(match certificate {
            Some(certificate) => certificate_card(card_box, &format!("{sender}: "), certificate),
            None => {
                let value = small(MUTED).mono().fit(wording::NO_CERTIFICATE, pitch - 9.0);
                card(card_box, vec![sender.to_string()], value, stroke(FAINT, 1.2).dashed(3.0, 3.5), MUTED)
            }
        });
    }
    Shape::group(shapes).test("new-view")
}
