//! Draws the parts of the log table that move: entries and snapshot chunks in flight, and entries that fold into a
//! snapshot.

use std::sync::Arc;

use quorumscope_core::entry::Entry;
use quorumscope_core::record::Endpoint;
use quorumscope_core::types::LogIndex;
use quorumscope_lab::trace::view_model::{self, ChunkRange};
use quorumscope_lab::view::{MessageView, NodeView, View};

use super::cell::{self, Stage};
use super::sheet::{self, Sheet};
use super::snapshot;
use crate::draw::text_fit::{first_fit, label};
use crate::draw::wording;
use crate::scene::geometry::Point;
use crate::scene::layout::Size;
use crate::scene::motion::{Micros, Pace};
use crate::scene::table::Row;
use crate::shape::colour::{BACKGROUND, SOFT};
use crate::shape::{Layer, Motion, Shape, fill, font};

/// The simulated time in which entries fold into a snapshot. A faster disk ends the fold early.
const FOLD: Micros = 20_000.0;
/// The size of an entry in flight, relative to a cell.
const CARRIED: f64 = 0.62;
/// The maximum number of entries that are drawn for one message.
const MAX_CARRIED: usize = 8;

/// Draws the moving parts at `time`, to be painted over [`draw`](super::draw) of the same view and size.
#[must_use]
pub fn moving(view: &View, size: Size, time: Micros, pace: Pace) -> Vec<Shape> {
    let sends_snapshot = |node: &NodeView| node.status.progress.iter().any(|progress| progress.snapshot.is_some());
    let has_snapshot = view.nodes.values().any(|node| is_folding(node) || sends_snapshot(node));
    // Small cells are below the cluster, which shows the entries in flight.
    let has_entries = sheet::is_large(view, size)
        && view.messages.values().any(|message| view_model::carried_entries(&message.content).next().is_some());
    if !has_snapshot && !has_entries {
        return Vec::new();
    }
    let sheet = Sheet::new(view, size);
    let mut shapes = Vec::new();
    for (number, row) in sheet.table.rows.iter().enumerate().filter(|_| pace == Pace::Smooth) {
        shapes.extend(
            view.nodes.get(&row.node).and_then(|node| folding(&sheet, (number, row), node, time)).unwrap_or_default(),
        );
    }
    let row = |of: Endpoint| sheet.table.rows.iter().enumerate().find(|(_, row)| Endpoint::Node(row.node) == of);
    for ((id, copy), message) in view.messages.iter() {
        let (Some(sender), Some(receiver)) = (row(message.from), row(message.to)) else { continue };
        let share = travelled(message, time, pace);
        if let Some(range) = has_snapshot.then(|| view_model::message(&message.content).chunk).flatten() {
            let chunk = chunk(&sheet, [sender, receiver], range, share);
            shapes.extend(chunk.map(|chunk| chunk.key(format!("{id}/{copy}"))));
        }
        for entry in view_model::carried_entries(&message.content).filter(|_| has_entries).take(MAX_CARRIED) {
            let Some(column) = column_of(&sheet, entry.index) else { continue };
            // The copies for different followers fly side by side.
            let (width, height) = sheet.cells(1);
            let lane = receiver.0 as f64 / (sheet.table.rows.len() - 1).max(1) as f64;
            let inset = Point::new(width * (1.0 - CARRIED) * lane, height * (1.0 - CARRIED) / 2.0);
            let at = sheet.corner(sender.0, column).towards(sheet.corner(receiver.0, column), share);
            let card = Shape::placed(inset, CARRIED, cell::copy(entry, Stage::OnDisk, &sheet));
            shapes.push(sprite(vec![card], at, "carried").key(format!("{id}/{copy}/{}", entry.index.0)));
        }
    }
    shapes
}

fn sprite(shapes: Vec<Shape>, at: Point, test: &str) -> Shape {
    Shape::group(shapes).class("in-motion").test(test).on(Layer::Moving).moving(Motion::At(at))
}

fn column_of(sheet: &Sheet, index: LogIndex) -> Option<usize> {
    sheet.table.columns.iter().position(|column| *column == index)
}

/// The fraction of its way that a message has covered.
fn travelled(message: &MessageView, time: Micros, pace: Pace) -> f64 {
    let left = message.departed.0 as f64;
    let arrives = message.arrives.filter(|_| pace == Pace::Smooth && !message.held);
    arrives.map_or(0.5, |at| ((time - left) / (at.0 as f64 - left).max(1.0)).clamp(0.0, 1.0))
}

/// Whether the node is writing a snapshot, so that its disk still holds the entries that the snapshot replaces.
fn is_folding(node: &NodeView) -> bool {
    node.stored_base.index < node.base.index && node.writing_since.is_some()
}

/// Draws the replaced entries on their way into the snapshot's block. They gather in a pile that then becomes the
/// block.
fn folding(sheet: &Sheet, (number, row): (usize, &Row), node: &NodeView, time: Micros) -> Option<Vec<Shape>> {
    let share = (time - node.writing_since?.0 as f64).max(0.0) / FOLD;
    let (corner, (width, _)) =
        snapshot::stored_block(sheet, row, number).filter(|_| is_folding(node) && share < 1.0)?;
    let replaced = node.stored.iter().filter(|entry| entry.index <= node.base.index);
    let card = |entry: &Arc<Entry>| {
        let column = column_of(sheet, entry.index)?;
        let along = column as f64 / (row.compacted.0 as f64 - 1.0).max(1.0);
        let pile = corner.moved((width - sheet.cells(1).0) * along, 0.0);
        let at = sheet.corner(number, column).towards(pile, share * share * (3.0 - 2.0 * share));
        let card = sprite(cell::copy(entry.borrowed(), Stage::Committed, sheet), at, "folding");
        Some(card.key(format!("{}/{}", row.node, entry.index.0)))
    };
    Some(replaced.filter_map(card).collect())
}

/// Draws a chunk between the sender's block and its offset in the receiver's. A snapshot that fits into one message
/// travels as the whole block.
fn chunk(sheet: &Sheet, [sender, receiver]: [(usize, &Row); 2], range: ChunkRange, share: f64) -> Option<Shape> {
    let (target, (width, height)) = snapshot::arriving_block(sheet, receiver.1, receiver.0)?;
    let source = snapshot::stored_block(sheet, sender.1, sender.0).unwrap_or((sheet.corner(sender.0, 0), (0.0, 0.0)));
    let total = range.total.max(1) as f64;
    let start = (range.offset as f64 / total).min(1.0);
    let size = ((width * range.bytes as f64 / total).max(6.0).min(width), height);
    let (origin, round) = (Point::default(), 4.0 * sheet.weight());
    let mut shapes = vec![Shape::rect(origin, size, round, fill(BACKGROUND).stroke(BACKGROUND, 5.0))];
    if range.bytes >= range.total {
        shapes.extend(snapshot::block(sheet, (origin, size), receiver.1.arriving?.transfer.index));
    } else {
        let font = font(BACKGROUND, sheet.font_size().min(14.0));
        let text = first_fit(wording::CHUNK.map(String::from), font, size.0 - 6.0);
        shapes.push(Shape::rect(origin, size, round, fill(SOFT)));
        shapes.push(label(Point::new(size.0 / 2.0, size.1 / 2.0), text, font));
    }
    let from = source.0.moved(source.1.0 * start, 0.0);
    Some(sprite(shapes, from.towards(target.moved(width * start, 0.0), share), "chunk"))
}
