//! Draws a snapshot in transit: the entries that it replaces, its state, its hash and the signers of that hash.

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::{Digest, LogIndex, NodeId};
use quorumscope_view::View;
use quorumscope_view::snapshots::short_hash;
use quorumscope_view::view_model::MessageDisplay;

use super::cell::{CELL_HEIGHT, CellStyle, TWO_LINE_HEIGHT, carried_snapshot, cell_box, is_byzantine};
use super::text_fit::first_fit;
use super::wording;
use crate::scene::geometry::Point;
use crate::scene::layout::Anchor;
use crate::shape::colour::{BACKGROUND, GOOD, SOFT};
use crate::shape::{Shape, fill, font};

/// The maximum width of the state, in multiples of the font size.
const MAX_STATE_WIDTH: f64 = 11.0;

/// The height of the line with the hash, in multiples of the font size.
const HASH_LINE_HEIGHT: f64 = 1.2;

/// The height of the row of signers and the distance between two of them, in multiples of the font size.
const SIGNER_ROW_HEIGHT: f64 = 1.8;
const SIGNER_SPACING: f64 = 1.45;

/// The radius of a signer's seat, in multiples of the font size.
const SIGNER_RADIUS: f64 = 0.65;

/// Draws the snapshot that a message carries, centred on the origin, and returns its size. A compact card has
/// only the range of entries, the hash and the state.
pub(super) fn draw(
    view: &View,
    (from, to): (Endpoint, Endpoint),
    display: &MessageDisplay,
    style: CellStyle,
    is_compact: bool,
) -> (Shape, (f64, f64)) {
    let font_size = style.font_size;
    let (name, contents) = carried_snapshot(view, from, display);
    let title = match display.snapshot.and_then(|digest| last_index(view, from, digest)) {
        Some(index) if is_compact => match display.snapshot {
            // A replica trusts the state for its hash. A Byzantine sender only claims that hash.
            Some(digest) if view.is_bft() && !is_byzantine(view, from) => {
                format!("{} {}", wording::covered_range(index), short_hash(digest))
            }
            Some(_) | None => wording::covered_range(index),
        },
        Some(index) => wording::covering(name, index),
        None => name.into(),
    };
    let (hash, signers) = match (to, display.snapshot) {
        (Endpoint::Node(receiver), Some(digest)) if !is_compact && !is_byzantine(view, from) => {
            (wording::state_hash(digest), view.checkpoint_signers(receiver, digest))
        }
        _ => (String::new(), Vec::new()),
    };

    let bold = font(SOFT, font_size).bold();
    let state =
        contents.map(|contents| first_fit(wording::snapshot_states(contents), bold, font_size * MAX_STATE_WIDTH));
    let block_height = font_size * if state.is_some() { TWO_LINE_HEIGHT } else { CELL_HEIGHT };
    let mut height = block_height;
    let title_width = style.snapshot_title_font().width(&title);
    let mut width = bold.width(&state.unwrap_or_default()).max(title_width) + font_size;
    if !signers.is_empty() {
        let seats_width = signers.len() as f64 * SIGNER_SPACING * font_size;
        width = width.max(font(SOFT, font_size).width(wording::SIGNED_BY) + seats_width + font_size);
        width = width.max(bold.width(&hash) + font_size);
        height += font_size * (HASH_LINE_HEIGHT + SIGNER_ROW_HEIGHT);
    }

    let corner = Point::new(-width / 2.0, -height / 2.0);
    let mut shapes = Vec::new();
    if !signers.is_empty() {
        shapes.push(cell_box((corner, (width, height)), fill(BACKGROUND).stroke(SOFT, 1.4)));
        let hash_bottom = block_height + font_size * HASH_LINE_HEIGHT;
        shapes.push(Shape::text(corner.moved(font_size * 0.35, hash_bottom), hash, bold.anchor(Anchor::Start)));
        let row_middle = corner.moved(0.0, hash_bottom.midpoint(height));
        shapes.push(draw_signers(&signers, row_middle, width, font_size));
    }
    shapes.push(style.draw_snapshot(&[title], contents, (corner, (width, block_height))));
    (Shape::group(shapes), (width, height))
}

/// The last entry that the snapshot with this digest covers, if its sender still has that snapshot.
fn last_index(view: &View, sender: Endpoint, digest: Digest) -> Option<LogIndex> {
    let Endpoint::Node(sender) = sender else { return None };
    let meta = view.nodes.get(&sender)?.snapshot.as_ref()?;
    if meta.digest == digest { Some(meta.index) } else { None }
}

/// Draws a row of the given width, which starts at `left`, with one seat for each signer at its end.
fn draw_signers(signers: &[NodeId], left: Point, width: f64, font_size: f64) -> Shape {
    let text_font = font(SOFT, font_size).anchor(Anchor::Start);
    let mut shapes = vec![Shape::text(left.moved(font_size * 0.35, font_size * 0.35), wording::SIGNED_BY, text_font)];

    let spacing = SIGNER_SPACING * font_size;
    let number_font = font(BACKGROUND, font_size).bold();
    let mut center = left.moved(width - spacing * signers.len() as f64 + font_size * 0.45, 0.0);
    for signer in signers {
        shapes.push(Shape::circle(center, font_size * SIGNER_RADIUS, fill(GOOD)));
        shapes.push(Shape::text(center.moved(0.0, number_font.size * 0.35), signer.0.to_string(), number_font));
        center.x += spacing;
    }
    Shape::group(shapes).test("signers")
}
