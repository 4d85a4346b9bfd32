//! Divides a picture between the ring, which shows the messages, and the table, which shows the logs and the votes.
//!
//! Every screen and every figure uses this division. A wide picture has the table beside the ring, and any other has it
//! below. The division depends only on the number of nodes and on the protocol, so nothing moves during a run.

use quorumscope_view::View;
use quorumscope_view::view_model::Focus;

use super::cluster::Details;
use super::logs::{self, TableOptions};
use crate::scene::geometry::Point;
use crate::scene::layout::{Size, Space};
use crate::shape::Bounds;

/// From this ratio of width to height on, and from this width on, the table is beside the ring.
const BESIDE_ASPECT: f64 = 1.3;
const BESIDE_WIDTH: f64 = 520.0;

/// The largest share of the width, and of the height, that the table takes from the ring.
const MAX_WIDTH_SHARE: f64 = 0.54;
const MAX_HEIGHT_SHARE: f64 = 0.53;

/// The share of the height up to which the rows of a table below the ring grow.
const PREFERRED_HEIGHT_SHARE: f64 = 0.38;

/// A picture has no table if that would leave the ring less than this height, in pixels.
const MIN_RING_HEIGHT: f64 = 110.0;

/// The area that a node needs with its notes, in squares of the font size. Without it, the table has to suffice.
const NODE_WITH_NOTES_EM: f64 = 190.0;

/// The parts of a picture.
#[derive(Clone, Debug, PartialEq)]
pub struct Stage {
    /// The space of the ring, which begins in the upper left corner.
    pub ring: Space,
    /// The elements of the ring. They have no table if there is no space for one.
    pub details: Details,
    /// The place of the table, and its options. If their size is higher than that place, the table has to scroll.
    pub table: Option<(Bounds, TableOptions)>,
}

impl Stage {
    /// Divides `space`. `weakened` means that quorums are one vote too small.
    #[must_use]
    pub fn new(view: &View, space: Space, details: Details, weakened: bool, focus: Option<&Focus>) -> Self {
        let only_ring = Self { ring: space, details: Details { table: None, ..details }, table: None };
        let Some(parts) = details.table else { return only_ring };
        let Space { size, reserved: (top, _), .. } = space;
        let table_space = Space { reserved: (0.0, 0.0), ..space };
        let mut options = TableOptions { space: table_space, parts, may_grow: false, weakened, focus: focus.cloned() };

        let is_beside = size.width >= BESIDE_WIDTH && size.width >= BESIDE_ASPECT * size.height;
        let (ring, place) = if is_beside {
            // Many rows need a smaller font than the ring.
            let font_size = space.font_size * (size.height - top) / logs::min_height(view, &options);
            options.space.font_size = font_size.max(space.min_font_size).min(space.font_size);
            let width = logs::preferred_width(view, &options).min(size.width * MAX_WIDTH_SHARE).floor();
            let left = size.width - width;
            (Size { width: left, ..size }, Bounds::new(Point::new(left, top), width, size.height - top))
        } else {
            let preferred = logs::preferred_height(view, &options).min(size.height * PREFERRED_HEIGHT_SHARE);
            let height = preferred.max(logs::min_height(view, &options)).min(size.height * MAX_HEIGHT_SHARE).ceil();
            let ring_height = size.height - height;
            if ring_height - top < MIN_RING_HEIGHT {
                return only_ring;
            }
            (Size { height: ring_height, ..size }, Bounds::new(Point::new(0.0, ring_height), size.width, height))
        };

        let height = (place.to.y - place.from.y).max(logs::min_height(view, &options).floor());
        options.space.size = Size { width: place.to.x - place.from.x, height };
        let node_area_em = ring.width * (ring.height - top) / space.font_size.powi(2) / view.nodes.len().max(1) as f64;
        let details = Details { notes: details.notes && node_area_em >= NODE_WITH_NOTES_EM, ..details };
        Self { ring: Space { size: ring, ..space }, details, table: Some((place, options)) }
    }
}
