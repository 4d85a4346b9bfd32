//! Describes a frame by its differences from the previous one, so that a browser keeps the unchanged elements.

use core::mem::{discriminant, replace, take};

use super::svg::{LAYERS, motion_attribute, sprite_markup};
use super::theme::Theme;
use crate::scene::geometry::Point;
use crate::shape::{Motion, Shape};

/// One frame, relative to the previous one.
#[derive(Debug)]
pub struct Patch {
    /// An empty SVG document that replaces the previous one. It is set in the first frame and after a change of size.
    pub document: Option<String>,
    /// The document's accessible name.
    pub label: String,
    /// The children of the document, from back to front. All others are removed.
    pub children: Vec<Child>,
}

/// A child element of a frame's document.
#[derive(Debug)]
pub enum Child {
    /// The previous frame's child with this index, and its motion if that has changed.
    Kept(usize, Option<Motion>),
    /// The markup of a new element.
    New(String),
}

/// The contents of the previous frame.
#[derive(Default)]
pub(crate) struct Shown {
    document: String,
    /// The sprites, in the order of their elements. One is `None` once the next frame has taken it.
    sprites: Vec<Option<ShownSprite>>,
}

struct ShownSprite {
    origin: Point,
    /// The shape without its motion.
    shape: Shape,
    markup: String,
    motion: Motion,
}

impl Shown {
    /// Returns the patch that leads to `shapes`, each of which has the origin of its panel. `document` has no children
    /// and no label. The theme must be the same in each call.
    pub fn update(&mut self, document: String, label: String, shapes: Vec<(Point, Shape)>, theme: Theme) -> Patch {
        let mut previous = take(&mut self.sprites);
        let is_new_document = document != self.document;
        if is_new_document {
            previous.clear();
            self.document.clone_from(&document);
        }

        let mut layers = LAYERS.map(|_| Vec::new());
        for (origin, shape) in shapes {
            layers[shape.layer as usize].push((origin, shape));
        }
        let mut children = Vec::new();
        let mut next_index = 0;
        for (origin, mut shape) in layers.into_iter().flatten() {
            let motion = replace(&mut shape.motion, Motion::Rest);
            // Comparing shapes is cheaper than writing their markup, but some differ only in what a figure omits.
            let mut found =
                take_sprite(&mut previous, next_index, motion, &|old| old.origin == origin && old.shape == shape);
            let markup = match &mut found {
                Some((_, old)) => take(&mut old.markup),
                None => sprite_markup(&shape, origin, theme),
            };
            if markup.is_empty() {
                continue;
            }
            match found.or_else(|| take_sprite(&mut previous, next_index, motion, &|old| old.markup == markup)) {
                Some((index, old)) => {
                    children.push(Child::Kept(index, (old.motion != motion).then_some(motion)));
                    next_index = index + 1;
                }
                None => children.push(Child::New(["<g", &motion_attribute(motion), ">", &markup, "</g>"].concat())),
            }
            self.sprites.push(Some(ShownSprite { origin, shape, markup, motion }));
        }
        Patch { document: is_new_document.then_some(document), label, children }
    }
}

/// Takes a sprite that has the same kind of motion and `is_same`, with its index. The search begins at `start`, because
/// most sprites keep their order.
fn take_sprite(
    sprites: &mut [Option<ShownSprite>],
    start: usize,
    motion: Motion,
    is_same: &dyn Fn(&ShownSprite) -> bool,
) -> Option<(usize, ShownSprite)> {
    let fits = |old: &ShownSprite| discriminant(&old.motion) == discriminant(&motion) && is_same(old);
    let index = (start..sprites.len()).chain(0..start).find(|index| sprites[*index].as_ref().is_some_and(fits))?;
    Some((index, sprites[index].take()?))
}
