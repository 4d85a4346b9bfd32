//! Draws a block tree.
//!
//! Each block has the colour of its view, and fills as it advances from proposed to committed. An arrow points to its
//! parent, whose quorum certificate (QC) it carries. A bracket spans the chain of blocks that caused the latest commit.

use quorumscope_core::record::Names;
use quorumscope_view::View;
use quorumscope_view::view_model::{self, Block, Board, Tree};

use super::text_fit::{LEADING, MARGIN, SMALL, first_fit, label, legend, small};
use super::{lanes, wording};
use crate::scene::board::{TreeLayout, lay_out_tree};
use crate::scene::geometry::{FixedDecimal, Point};
use crate::scene::glyph;
use crate::shape::colour::{BACKGROUND, BAD, FOREGROUND, MUTED, SOFT};
use crate::shape::{Shape, fill, font, stroke, tint};

/// The height above the blocks, which holds the bracket.
const HEADER_HEIGHT: f64 = 30.0;
/// The height of a block, and of a lane of blocks including the labels below them.
const BLOCK_HEIGHT: f64 = 40.0;
const LANE_HEIGHT: f64 = 74.0;
/// The maximum number of views shown, regardless of the available width.
const MAX_VIEWS: usize = 12;

/// Draws the tree and its legend, and returns the shapes and their height.
pub(super) fn draw(view: &View, width: f64) -> (Vec<Shape>, f64) {
    let (mut shapes, height) = without_legend(view, width);
    let arrow = Shape::group(draw_arrow(Point::new(7.0, 0.0), Point::new(-6.0, 0.0)));
    shapes.push(legend(vec![(Some(arrow), wording::QC_LEGEND)], (MARGIN, height), (width, 1), SMALL));
    (shapes, height + LEADING + 4.0)
}

pub(super) fn without_legend(view: &View, width: f64) -> (Vec<Shape>, f64) {
    // Always fit four blocks: a three-chain and the block that carries its last QC.
    let max_width = width - 2.0 * MARGIN;
    let gap = (max_width / 16.0).clamp(20.0, 30.0);
    let pitch = ((max_width + gap) / 4.0).min(106.0);
    let view_count = (((max_width + gap) / pitch + 0.01) as usize).min(MAX_VIEWS);
    let tree = match view_model::board(view, view_count) {
        Some(Board::Tree(tree)) if !tree.blocks.is_empty() => tree,
        Some(_) | None => {
            return (
                vec![label(Point::new(MARGIN, HEADER_HEIGHT + BLOCK_HEIGHT / 2.0), wording::NOTHING, small(MUTED))],
                HEADER_HEIGHT + LANE_HEIGHT,
            );
        }
    };

    let grid = Grid { tree_layout: lay_out_tree(&tree), column_pitch: pitch, block_width: pitch - gap };
    let voter_count = if view.voters.is_empty() { view.nodes.len() } else { view.voters.len() };
    let mut shapes: Vec<Shape> = draw_commit_bracket(&tree, &grid, width).into_iter().collect();
    let mut blocks = Vec::new();
    for (index, block) in tree.blocks.iter().enumerate() {
        let corner = grid.corner(index);
        // Locking a block also locks its ancestors.
        let has_locked_child = tree.blocks.iter().any(|child| child.parent == Some(index) && !child.locked.is_empty());
        let is_locked = !block.locked.is_empty() || has_locked_child;
        blocks.push(draw_block(block, is_locked, corner, &grid, voter_count, &view.names));
        let Some(parent) = block.parent.map(|parent| grid.corner(parent)) else { continue };
        let from = corner.moved(0.0, BLOCK_HEIGHT / 2.0);
        let to = parent.moved(grid.block_width + 1.0, BLOCK_HEIGHT / 2.0);
        // An arrow to a parent in another lane follows the child's lane, and bends in the gap next to the parent.
        let bend = Point::new(to.x + gap - 3.0, from.y);
        shapes.push(Shape::line(from, bend, stroke(SOFT, 1.5)));
        shapes.extend(draw_arrow(bend, to));
        if from.y == to.y {
            shapes.push(label(from.moved(-gap / 2.0, -11.0), wording::QC, font(SOFT, SMALL)));
        }
    }
    shapes.push(Shape::group(blocks).class("tree").with("role", "list").with("aria-label", wording::TREE));
    (shapes, HEADER_HEIGHT + grid.tree_layout.lane_count as f64 * LANE_HEIGHT)
}

/// Maps blocks to pixel positions.
struct Grid {
    tree_layout: TreeLayout,
    column_pitch: f64,
    block_width: f64,
}

impl Grid {
    fn corner(&self, block: usize) -> Point {
        let (column, lane) = self.tree_layout.positions.get(block).copied().unwrap_or_default();
        Point::new(MARGIN + column as f64 * self.column_pitch, HEADER_HEIGHT + lane as f64 * LANE_HEIGHT)
    }
}

fn draw_arrow(from: Point, to: Point) -> Vec<Shape> {
    vec![Shape::line(from, to, stroke(SOFT, 1.5)), Shape::path(glyph::arrowhead(from, to), fill(SOFT))]
}

fn draw_commit_bracket(tree: &Tree, grid: &Grid, width: f64) -> Option<Shape> {
    let proof = tree.proof.as_ref()?;
    let left = grid.corner(proof.first).x;
    let right = grid.corner(proof.last).x + grid.block_width;
    let middle = f64::midpoint(left, right);
    let font = font(FOREGROUND, SMALL).bold();
    let text = first_fit(proof.description.iter().cloned(), font, 2.0 * middle.min(width - middle) - 4.0);
    let path = format!("M{}v-5H{}v5", Point::new(left, HEADER_HEIGHT - 4.0), FixedDecimal(right, 1));
    let shapes =
        vec![Shape::path(path, stroke(FOREGROUND, 1.5)), label(Point::new(middle, HEADER_HEIGHT - 18.0), text, font)];
    Some(Shape::group(shapes).test("chain-of-three"))
}

fn draw_block(block: &Block, is_locked: bool, corner: Point, grid: &Grid, voter_count: usize, names: &Names) -> Shape {
    let width = grid.block_width;
    let hue = lanes::colour(block.term);
    let is_committed = !block.committed.is_empty();
    let (state, state_colour, paint, holders) = if is_committed {
        (wording::COMMITTED, FOREGROUND, fill(hue).stroke(hue, 1.6), &block.committed[..])
    } else if is_locked {
        (wording::LOCKED, FOREGROUND, tint(hue, 0.3).stroke(hue, 3.2), &block.locked[..])
    } else if !block.certified.is_empty() {
        (wording::PREPARED, SOFT, tint(hue, 0.12).stroke(hue, 1.6), &block.high[..])
    } else {
        (wording::PROPOSED, MUTED, stroke(hue, 1.4).dashed(4.0, 4.0), &[][..])
    };
    let is_twin = block.twin > 0;
    let paint = if is_twin { paint.stroke(BAD, 2.4) } else { paint };
    // A committed block is filled, so its text takes the background colour.
    let text_colour = |colour| if is_committed { BACKGROUND } else { colour };

    let view = block.term.within_instance().0;
    let name_font = font(text_colour(if is_twin { BAD } else { SOFT }), SMALL);
    let name = first_fit([format!("view {view}"), view.to_string()], name_font, width);

    let command_font = if block.commands.is_empty() {
        font(text_colour(MUTED), SMALL)
    } else {
        font(text_colour(FOREGROUND), 12.0).bold().mono()
    };
    let commands = match block.commands.as_slice() {
        [] => wording::EMPTY.into(),
        [command] => command_font.fit_value(command, width - 4.0),
        all @ [first, later @ ..] => {
            let candidates = [all.join(" "), format!("{first} +{}", later.len()), format!("{} ×", all.len())];
            first_fit(candidates, command_font, width - 4.0)
        }
    };

    let holders = first_fit(wording::holders(holders, voter_count, names), font(MUTED, SMALL), grid.column_pitch - 2.0);

    let top_middle = corner.moved(width / 2.0, 0.0);
    let shapes = vec![
        Shape::rect(corner, (width, BLOCK_HEIGHT), 6.0, paint),
        label(top_middle.moved(0.0, 11.0), name, name_font),
        label(top_middle.moved(0.0, 27.0), commands, command_font).class("commands"),
        label(top_middle.moved(0.0, BLOCK_HEIGHT + 10.0), state, font(state_colour, SMALL).bold()),
        label(top_middle.moved(0.0, BLOCK_HEIGHT + 23.0), holders, font(MUTED, SMALL)),
    ];
    let shape = Shape::group(shapes).class("block").class(state).test("block").title(&block.description);
    shape.with("role", "listitem").with("aria-label", &block.description).with("data-view", view.to_string())
}
