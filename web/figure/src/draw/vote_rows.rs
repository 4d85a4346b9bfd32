//! Draws the votes as one row per replica, for a panel of fixed size.
//!
//! A row shows the batch that its replica is deciding, the votes that it has counted, and the result: a prepared
//! certificate or a commit. Below the rows, a recent new-view message shows which certificates the view change carried
//! (PBFT paper, §4.2 and §4.4). The rows stay legible on a phone, where the grids of `board` would have to shrink.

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
const HEAD: f64 = 15.0;
/// The minimum and maximum row height.
const ROW: (f64, f64) = (29.5, 50.0);
/// The minimum, the preferred and the maximum width, before scaling.
const WIDTH: (f64, f64, f64) = (340.0, 420.0, 620.0);
/// The maximum factor by which a large panel is enlarged.
const MAX_SCALE: f64 = 1.6;
/// The left edge of a row's batch.
const BATCH: f64 = 38.0;

/// The horizontal positions and the height of a row.
struct Columns {
    votes: f64,
    /// The distance between the cells of two voters.
    cell: f64,
    result: f64,
    right: f64,
    row: f64,
}

/// Draws the rows, centred in `size`.
pub(super) fn draw(view: &View, grids: &[Grid], size: Size, compared: Option<&Compared>) -> Vec<Shape> {
    let rows: Vec<&Grid> = grids.iter().filter(|grid| grid.votes).collect();
    let count = rows.len().max(1) as f64;
    let table = HEAD + count * ROW.0;
    // The space below the rows is always reserved, so that they do not move when a view begins.
    let footer = if size.height >= table + VIEW_CHANGES { VIEW_CHANGES } else { 0.0 };
    let by_width = (size.width / WIDTH.0).min((size.width / WIDTH.1).clamp(1.0, MAX_SCALE));
    let scale = by_width.min(size.height / (table + footer)).max(0.01);
    let width = (size.width / scale).min(WIDTH.2);
    let row = ((size.height / scale - HEAD - footer) / count).clamp(ROW.0, ROW.1);
    let (spare, voters) = (width - WIDTH.0, rows.first().map_or(&[][..], |grid| &grid.rows));
    let columns = Columns {
        votes: 112.0 + spare * 0.2,
        cell: ((52.0 + spare * 0.15) / voters.len().max(1) as f64).min(row / 2.0),
        result: 244.0 + spare * 0.6,
        right: width - MARGIN,
        row,
    };
    let mut shapes = vec![Shape::placed(Point::new(columns.votes, 8.0), 1.0, tally::voters(voters, columns.cell))];
    for (number, grid) in rows.iter().enumerate() {
        let middle = Point::new(0.0, HEAD + (number as f64 + 0.5) * row);
        let parts = self::row(view, grids, grid, &columns, compared);
        shapes.push(Shape::placed(middle, 1.0, parts).test(format!("votes-{}", grid.node)));
    }
    let bottom = HEAD + count * row;
    match new_view(view, grids) {
        _ if footer == 0.0 => {}
        Some(begun) => shapes.push(view_changes(begun, Point::new(MARGIN, bottom), width - 2.0 * MARGIN)),
        None => {
            let sample = |of| Some(Shape::group(board::mark(of, false, Point::new(-5.0, -5.0), (10.0, 10.0), SOFT)));
            let key = vec![
                (sample(VoteMark::Received), wording::RECEIVED),
                (sample(VoteMark::Counts), wording::COUNTS),
                (None, wording::SHORT_OF),
            ];
            shapes.push(legend(key, (MARGIN, bottom + 6.0), width, 2));
        }
    }
    let corner = Point::new(size.width - width * scale, size.height - (bottom + footer) * scale);
    scaled(shapes, Point::default().towards(corner, 0.5), scale)
}

/// The group that a replica's row shows: a view change, else a conflict, else the oldest batch that is not committed,
/// else the newest.
fn focus<'a>(view: &View, grids: &[Grid], grid: &'a Grid) -> Option<&'a VoteGroup> {
    let find = |wanted: &dyn Fn(&VoteGroup) -> bool| grid.groups.iter().find(|group| wanted(group));
    find(&|group| group.columns.len() == 1)
        .or_else(|| find(&|group| board::is_conflict(view, grids, grid, group)))
        .or_else(|| find(&|group| group.reached != VoteProgress::Done))
        .or(grid.groups.last())
}

/// Draws a replica's row, vertically centred on the origin.
fn row(view: &View, grids: &[Grid], grid: &Grid, columns: &Columns, compared: Option<&Compared>) -> Vec<Shape> {
    let is_byzantine = view.nodes.get(&grid.node).is_some_and(|node| node.is_byzantine);
    let colour = if is_byzantine {
        BAD
    } else if grid.up {
        FOREGROUND
    } else {
        MUTED
    };
    let top = -columns.row / 2.0;
    let mut shapes = vec![
        Shape::line(Point::new(MARGIN, top), Point::new(columns.right, top), stroke(LINE, 0.6)),
        label(Point::new(MARGIN, 0.0), grid.node.to_string(), font(colour, 12.0).bold().anchor(Anchor::Start)),
    ];
    let group = focus(view, grids, grid);
    let room = columns.votes - BATCH - 4.0;
    let state = match (grid.up, is_byzantine) {
        (false, _) => wording::DOWN.into(),
        (true, true) => wording::BYZANTINE.into(),
        (true, false) => {
            let node = view.nodes.get(&grid.node).filter(|node| view.leads(node));
            let role = node.map(|node| view_model::short_role(view, grid.node, node));
            let term = wording::term(view.era(), grid.term);
            let both = role.as_ref().map(|role| format!("{term}, {role}"));
            first_fit(both.into_iter().chain(role).chain([term]), small(MUTED), room)
        }
    };
    let batch = group.filter(|group| group.columns.len() > 1);
    let value = batch.map(|group| summary(&number(grids, group), &group.value, room)).unwrap_or_default();
    let rise = if value.is_empty() { 0.0 } else { 6.0 };
    shapes.push(label(Point::new(BATCH, -rise), state, small(if is_byzantine { BAD } else { MUTED })));
    shapes.push(label(Point::new(BATCH, rise), value, small(FOREGROUND).mono()));
    shapes.extend(group.map(|group| votes(grid, group, columns, compared)));
    if group.is_none() && grid.up {
        let at = Point::new(columns.votes, 0.0);
        shapes.push(label(at, wording::NO_VOTES, small(MUTED)));
    }
    // A Byzantine replica's own decisions prove nothing.
    if is_byzantine {
        return shapes;
    }
    let height = (columns.row - 4.0).min(36.0);
    let place = (Point::new(columns.result, -height / 2.0), (columns.right - columns.result, height));
    // While a batch collects its first votes, the result of the previous one stays visible.
    let is_decided = |group: &&VoteGroup| group.reached == VoteProgress::Done;
    let previous = || grid.groups.iter().rfind(is_decided).filter(|_| grid.certificate.is_none());
    if let Some(group) = batch.filter(is_decided).or_else(previous) {
        let is_conflict = board::is_conflict(view, grids, grid, group);
        let (titles, paint, test) = match is_conflict {
            true => (&wording::CONFLICT[..], fill(BAD), "conflict"),
            false => (&wording::DECIDED[..], fill(GOOD), "committed"),
        };
        let value = summary(&number(grids, group), &group.value, place.1.0 - 6.0);
        let titles = titles.iter().map(|title| (*title).into()).collect();
        shapes.push(card(place, titles, value, paint, BACKGROUND).test(test));
    } else if let Some(held) = &grid.certificate {
        shapes.push(certificate(place, "", held));
    }
    shapes
}

/// A group's sequence number. It has the batch's letter if a different batch there shows the same value.
fn number(grids: &[Grid], group: &VoteGroup) -> String {
    let mut all = grids.iter().flat_map(|grid| &grid.groups);
    let is_ambiguous =
        all.any(|other| (&other.label, &other.value) == (&group.label, &group.value) && other.batch != group.batch);
    group.label.chars().chain(group.batch.filter(|_| is_ambiguous)).collect()
}

/// A batch's sequence number and value, or as much of that as fits.
fn summary(number: &str, value: &str, room: f64) -> String {
    let font = small(FOREGROUND).mono();
    let both = format!("{number} {value}");
    if font.width(&both) <= room { both } else { font.fit(value, room) }
}

/// Draws a line of cells for each of the group's last two phases.
fn votes(grid: &Grid, group: &VoteGroup, columns: &Columns, compared: Option<&Compared>) -> Shape {
    let phases = group.columns.get(group.columns.len().saturating_sub(2)..).unwrap_or_default();
    let line = (columns.row / 2.0 - 2.0).min(columns.cell + 2.0).max(12.5);
    let left = columns.votes + columns.cell * grid.rows.len() as f64 + 3.0;
    let mut shapes = Vec::new();
    for (number, phase) in phases.iter().enumerate() {
        let y = (number as f64 - (phases.len() - 1) as f64 / 2.0) * line;
        let counted = board::counted_voters(compared, grid, group, phase);
        let size = (columns.cell - 2.5, line - 3.0);
        for (place, mark) in phase.marks.iter().enumerate() {
            let corner = Point::new(columns.votes + place as f64 * columns.cell, y - line / 2.0 + 1.5);
            let mark = if *mark == VoteMark::Never { VoteMark::Awaited } else { *mark };
            shapes.extend(board::mark(mark, false, corner, size, lanes::colour(grid.term)));
            if grid.rows.get(place).is_some_and(|voter| counted.contains(voter)) {
                shapes.push(board::frame(corner, size));
            }
        }
        let (font, count) = (small(if phase.full { FOREGROUND } else { MUTED }), wording::of(phase));
        let name = phase.name.split(':').next().unwrap_or_default();
        let texts = [format!("{name} {count}"), format!("{} {count}", phase.letter)];
        shapes.push(label(Point::new(left, y), first_fit(texts, font, columns.result - left - 2.0), font));
    }
    described(Shape::group(shapes), group.description.clone())
}

/// Draws a box with the first of `titles` that fits above `value`.
fn card((corner, size): (Point, (f64, f64)), titles: Vec<String>, value: String, paint: Paint, text: Colour) -> Shape {
    let middle = corner.moved(size.0 / 2.0, size.1 / 2.0);
    let title = font(text, SMALL).bold();
    Shape::group(vec![
        Shape::rect(corner, size, 4.0, paint),
        label(middle.moved(0.0, -6.0), first_fit(titles, title, size.0 - 4.0), title),
        label(middle.moved(0.0, 6.0), value, font(text, SMALL).mono()),
    ])
}

/// Draws a certificate in the colour of the view in which it was formed. `prefix` precedes its title.
fn certificate(place: (Point, (f64, f64)), prefix: &str, held: &PreparedCertificate) -> Shape {
    let hue = lanes::colour(held.term);
    let titles = wording::CERTIFICATE.iter().map(|title| format!("{prefix}{title}")).chain([prefix.into()]).collect();
    let value = summary(&held.label, &held.value, place.1.0 - 6.0);
    let card = card(place, titles, value, tint(hue, 0.22).stroke(hue, 1.8), FOREGROUND);
    card.test("certificate").title(wording::signed(&held.signers))
}

/// The newest new-view message that an honest replica still shows.
pub(super) fn new_view<'a>(view: &View, grids: &'a [Grid]) -> Option<&'a NewViewDisplay> {
    let honest = grids.iter().filter(|grid| view.nodes.get(&grid.node).is_some_and(|node| !node.is_byzantine));
    honest.filter_map(|grid| grid.new_view.as_ref()).max_by_key(|begun| begun.term)
}

/// Draws the view-change messages of a new view side by side, each with the certificate that it carries.
pub(super) fn view_changes(begun: &NewViewDisplay, corner: Point, width: f64) -> Shape {
    let heading = first_fit(wording::new_view(begun.term), small(SOFT), width);
    let mut shapes = vec![label(corner.moved(0.0, 9.0), heading, small(SOFT))];
    let pitch = (width + 5.0) / begun.view_changes.len().max(1) as f64;
    for (number, (sender, carried)) in begun.view_changes.iter().enumerate() {
        let place = (corner.moved(number as f64 * pitch, 18.0), (pitch - 5.0, 27.0));
        shapes.push(match carried {
            Some(carried) => certificate(place, &format!("{sender}: "), carried),
            None => {
                let value = small(MUTED).mono().fit(wording::NO_CERTIFICATE, pitch - 9.0);
                card(place, vec![sender.to_string()], value, stroke(FAINT, 1.2).dashed(3.0, 3.5), MUTED)
            }
        });
    }
    Shape::group(shapes).test("new-view")
}
