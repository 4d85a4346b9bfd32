//! Draws the two faces of a node that equivocates: each value that it has sent, and who was told that value.
//!
//! Each face is on the side of its recipients. The value that fewer nodes were told is red, and so is that half of the
//! node.

use quorumscope_core::types::NodeId;
use quorumscope_view::View;
use quorumscope_view::equivocation::Face;
use quorumscope_view::view_model::ShownValue;

use super::cell::{CELL_HEIGHT, CellStyle, EntryStage};
use super::cluster::Details;
use super::text_fit::label;
use super::wording;
use crate::scene::geometry::Point;
use crate::scene::layout::{Layout, RIM_WIDTH};
use crate::scene::names::ShortNames;
use crate::scene::occupancy::{Occupancy, PlacementRequest};
use crate::scene::ring;
use crate::shape::colour::BAD;
use crate::shape::{Colour, Shape, font};

/// The font size of a face relative to the node labels.
const TEXT_SCALE: f64 = 0.92;
const SMALL_TEXT_SCALE: f64 = 0.76;

/// The height of the line above a value, in multiples of the font size.
const LINE_HEIGHT: f64 = 1.4;

/// The maximum width of a name, in the same unit.
const MAX_NAME_WIDTH: f64 = 6.5;

/// One way to draw a face.
struct Form<'a> {
    names: &'a ShortNames,
    /// Whether the face has a small font, and may be anywhere in the picture.
    is_small: bool,
}

/// Draws the faces of all nodes, and reserves their space in `occupancy`. A face that finds no space is left out.
pub(super) fn draw(view: &View, layout: &Layout, details: Details, occupancy: &mut Occupancy) -> Vec<Shape> {
    let mut shapes = Vec::new();
    for id in view.nodes.keys().copied() {
        let Some(equivocation) = view.equivocation(id) else { continue };
        let Some(center) = layout.final_position(id) else { continue };
        let names = fitting_names(view, &equivocation.faces, layout);
        let ids = ShortNames::default();
        let second_side = ring::second_face_side(&equivocation, layout);
        let [first, second] = &equivocation.faces;
        let term_colour = details.colour(view, Some(equivocation.term));

        for (face, side, colour) in [(second, second_side, BAD), (first, -second_side, term_colour)] {
            let request = PlacementRequest {
                center,
                distance: layout.radius + RIM_WIDTH + 4.0,
                ring_center: center.moved(-side, 0.0),
                region: layout.area,
                may_face_inward: true,
            };
            let mut forms = vec![Form { names: &names, is_small: false }];
            // Names and zones leave less space than a ring.
            if !view.names.nodes.is_empty() || !layout.zones.is_empty() {
                forms.extend([false, true].map(|is_small| Form { names: &ids, is_small }));
            }
            let shape =
                forms.into_iter().find_map(|form| draw_face(id, face, form, colour, request, layout, occupancy));
            if let Some(shape) = shape {
                shapes.push(shape.test(format!("face-{id}")).key(format!("face {id} {}", face.label)));
            }
        }
    }
    shapes
}

/// The names of the nodes, or else their IDs if a face would be too wide. A node shows its ID in its circle.
fn fitting_names(view: &View, faces: &[Face], layout: &Layout) -> ShortNames {
    let max_chars = if layout.space.is_narrow() { 10 } else { 22 };
    let names = ShortNames::new(view, MAX_NAME_WIDTH);
    let fits = |face: &Face| names.list(&face.recipients).chars().count() <= max_chars;
    if faces.iter().all(fits) { names } else { ShortNames::default() }
}

/// Draws a value below the names of its recipients. If it finds no space next to `liar`, it names that node too.
fn draw_face(
    liar: NodeId,
    face: &Face,
    Form { names, is_small }: Form<'_>,
    colour: Colour,
    request: PlacementRequest,
    layout: &Layout,
    occupancy: &mut Occupancy,
) -> Option<Shape> {
    let font_size = layout.space.text_size(if is_small { SMALL_TEXT_SCALE } else { TEXT_SCALE });
    let style = CellStyle::new(None, font_size, layout.space);
    let value = ShownValue { label: face.label.clone(), ..ShownValue::default() };
    let cell_width = style.width(&value) + font_size;
    let cell_height = font_size * CELL_HEIGHT;
    let mut text = wording::told(&face.recipients, names);
    let text_font = font(colour, font_size).bold().halo();

    let find_space = |text: &str| {
        let size = (cell_width.max(text_font.width(text)), cell_height + font_size * LINE_HEIGHT);
        if is_small {
            return occupancy.find_nearest_space(request.center, size, request.region);
        }
        let beside = occupancy.find_space_beside(request, size);
        beside.or_else(|| occupancy.find_space_near(request.center, size, request.region))
    };
    let mut bounds = find_space(&text)?;
    let own_distance = bounds.distance(request.center);
    if layout.nodes().any(|(other, position)| other != liar && bounds.distance(position) < own_distance) {
        text = format!("{} {text}", names.get(liar));
        bounds = find_space(&text)?;
    }
    occupancy.boxes.push(bounds);

    let middle = bounds.center().x;
    let cell_corner = Point::new(middle - cell_width / 2.0, bounds.to.y - cell_height);
    let text_middle = Point::new(middle, bounds.from.y + font_size * LINE_HEIGHT / 2.0);
    let cell =
        style.draw_coloured_entry(colour, &value, EntryStage::Uncommitted, (cell_corner, (cell_width, cell_height)));
    Some(Shape::group(vec![label(text_middle, text, text_font), cell.label()]).class("face"))
}
