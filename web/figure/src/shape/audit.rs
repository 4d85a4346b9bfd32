//! Bounding boxes, and a check that no label is clipped or covered.

use super::{Font, Footprint, Geometry, Motion, Shape};
use crate::scene::geometry::Point;
use crate::scene::layout::{Anchor, Size};

/// The height of a text above its baseline, and its whole height, in multiples of the font size.
const TEXT_ASCENT: f64 = 0.76;
const TEXT_HEIGHT: f64 = 0.96;

/// An axis-aligned bounding box.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Bounds {
    /// The upper left corner.
    pub from: Point,
    /// The lower right corner.
    pub to: Point,
}

impl Bounds {
    /// Creates a box from its upper left corner, width and height.
    #[must_use]
    pub fn new(from: Point, width: f64, height: f64) -> Self {
        Self { from, to: from.moved(width, height) }
    }

    /// Estimates the bounding box of `text` with its baseline at `position`.
    #[must_use]
    pub fn of_text(position: Point, text: &str, font: Font) -> Self {
        let width = font.width(text);
        let left = match font.anchor {
            Anchor::Start => 0.0,
            Anchor::Middle => width / 2.0,
            Anchor::End => width,
        };
        Self::new(position.moved(-left, -font.size * TEXT_ASCENT), width, font.size * TEXT_HEIGHT)
    }

    /// Returns this box translated by the given offsets.
    #[must_use]
    pub fn moved(self, right: f64, down: f64) -> Self {
        Self { from: self.from.moved(right, down), to: self.to.moved(right, down) }
    }

    /// Returns this box expanded by `margin` on each side.
    #[must_use]
    pub fn grown(self, margin: f64) -> Self {
        Self { from: self.from.moved(-margin, -margin), to: self.to.moved(margin, margin) }
    }

    /// Returns the smallest box that contains both boxes.
    #[must_use]
    pub fn union(self, other: Self) -> Self {
        let from = Point::new(self.from.x.min(other.from.x), self.from.y.min(other.from.y));
        Self { from, to: Point::new(self.to.x.max(other.to.x), self.to.y.max(other.to.y)) }
    }

    /// Returns the part that both boxes cover. If they do not overlap, no box fits into the result.
    #[must_use]
    pub fn intersection(self, other: Self) -> Self {
        let from = Point::new(self.from.x.max(other.from.x), self.from.y.max(other.from.y));
        Self { from, to: Point::new(self.to.x.min(other.to.x), self.to.y.min(other.to.y)) }
    }

    /// The centre of the box.
    #[must_use]
    pub fn center(self) -> Point {
        self.from.towards(self.to, 0.5)
    }

    /// Whether the two boxes overlap. Touching edges do not count.
    #[must_use]
    pub fn overlaps(self, other: Self) -> bool {
        self.from.x < other.to.x && other.from.x < self.to.x && self.from.y < other.to.y && other.from.y < self.to.y
    }

    /// The distance to `point`, or 0 if the point is inside the box.
    #[must_use]
    pub fn distance(self, point: Point) -> f64 {
        let nearest_x = point.x.max(self.from.x).min(self.to.x);
        let nearest_y = point.y.max(self.from.y).min(self.to.y);
        point.distance(Point::new(nearest_x, nearest_y))
    }

    /// Whether the box lies entirely within a picture of this size.
    #[must_use]
    pub fn is_within(self, size: Size) -> bool {
        self.from.x >= 0.0 && self.from.y >= 0.0 && self.to.x <= size.width && self.to.y <= size.height
    }
}

/// A text or a solid shape in absolute coordinates. A circle is stored as a zero-size box with a `radius`.
struct PlacedShape<'a> {
    bounds: Bounds,
    radius: f64,
    text: Option<&'a str>,
    footprint: Footprint,
}

/// Returns an error message for each label that is clipped or covered. `overlays` are the boxes that lie on top
/// of the picture.
#[must_use]
pub fn legibility_faults(shapes: &[Shape], size: Size, overlays: &[Bounds]) -> Vec<String> {
    let overlay_shape =
        |bounds: &Bounds| PlacedShape { bounds: *bounds, radius: 0.0, text: None, footprint: Footprint::Solid };
    let mut placed_shapes: Vec<PlacedShape<'_>> = overlays.iter().map(overlay_shape).collect();
    placed_shapes.extend(visible_shapes(shapes));
    placed_shapes
        .retain(|shape| shape.text.is_some() || matches!(shape.footprint, Footprint::Solid | Footprint::Beneath));

    let mut faults = Vec::new();
    for (index, label) in placed_shapes.iter().enumerate() {
        let (Some(text), Footprint::Label) = (label.text, label.footprint) else { continue };
        if !label.bounds.is_within(size) {
            faults.push(format!("\"{text}\" at {} is cut off", label.bounds.from));
        }
        let earlier = placed_shapes[..index].iter().filter(|other| other.footprint != Footprint::Beneath);
        let later = &placed_shapes[index + 1..];
        for other in earlier.chain(later) {
            if label.bounds.overlaps(other.bounds) || label.bounds.distance(other.bounds.from) < other.radius {
                let obstacle = other.text.unwrap_or("a shape");
                let position = other.bounds.center();
                faults.push(format!("\"{text}\" at {} is covered by {obstacle} at {position}", label.bounds.center()));
            }
        }
    }
    faults
}

/// Returns the box around the texts, circles and rectangles in `shapes`, or `None` if there are none.
#[must_use]
pub fn bounding_box(shapes: &[Shape]) -> Option<Bounds> {
    visible_shapes(shapes).iter().map(|shape| shape.bounds.grown(shape.radius)).reduce(Bounds::union)
}

/// Whether a text or a filled shape in `shapes` overlaps one in `others`. The circles in `shapes` count as squares.
#[must_use]
pub fn overlap(shapes: &[Shape], others: &[Shape]) -> bool {
    let others = visible_shapes(others);
    visible_shapes(shapes).iter().any(|shape| {
        let bounds = shape.bounds.grown(shape.radius);
        others.iter().any(|other| bounds.overlaps(other.bounds) || bounds.distance(other.bounds.from) < other.radius)
    })
}

/// The texts and the filled circles and rectangles in `shapes`.
fn visible_shapes(shapes: &[Shape]) -> Vec<PlacedShape<'_>> {
    let mut placed_shapes = Vec::new();
    flatten(shapes, Point::default(), 1.0, Footprint::Free, &mut placed_shapes);
    placed_shapes
}

/// Appends the texts and the filled shapes in `shapes` to `placed_shapes`, in absolute coordinates.
fn flatten<'a>(
    shapes: &'a [Shape],
    origin: Point,
    scale: f64,
    footprint: Footprint,
    placed_shapes: &mut Vec<PlacedShape<'a>>,
) {
    for shape in shapes {
        let origin = if let Motion::At(position) = shape.motion {
            origin.moved(position.x * scale, position.y * scale)
        } else {
            origin
        };
        let to_absolute = |position: Point| origin.moved(position.x * scale, position.y * scale);
        let footprint = if shape.footprint == Footprint::Free { footprint } else { shape.footprint };
        let is_filled = shape.paint.fill.is_some();
        let mut add = |Bounds { from, to }, radius, text| {
            placed_shapes.push(PlacedShape {
                bounds: Bounds { from: to_absolute(from), to: to_absolute(to) },
                radius,
                text,
                footprint,
            });
        };
        match &shape.geometry {
            Geometry::Group { at: position, scale: group_scale, shapes, .. } => {
                flatten(shapes, to_absolute(*position), scale * group_scale, footprint, placed_shapes)
            }
            Geometry::Text(position, text, font) if !text.is_empty() => {
                add(Bounds::of_text(*position, text, *font), 0.0, Some(text.as_str()));
            }
            Geometry::Circle(position, radius) if is_filled => {
                add(Bounds::new(*position, 0.0, 0.0), radius * scale, None)
            }
            Geometry::Rect(position, (width, height), _) if is_filled => {
                add(Bounds::new(*position, *width, *height), 0.0, None);
            }
            Geometry::Text(..) | Geometry::Circle(..) | Geometry::Rect(..) | Geometry::Path(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shape::colour::FOREGROUND;
    use crate::shape::{fill, font};

    #[test]
    fn overlap_finds_plates_and_discs() {
        let label = [Shape::text(Point::default(), "vote", font(FOREGROUND, 12.0))];
        let plate = |left| [Shape::rect(Point::new(left, -50.0), (100.0, 100.0), 0.0, fill(FOREGROUND))];
        let disc = |x| [Shape::circle(Point::new(x, 0.0), 30.0, fill(FOREGROUND))];
        assert_eq!([plate(50.0), plate(0.0)].map(|plate| overlap(&label, &plate)), [false, true]);
        assert_eq!([disc(50.0), disc(35.0)].map(|disc| overlap(&label, &disc)), [false, true]);
    }

    /// A label is reported if it crosses the edge, or overlaps other text, a solid shape or an overlay.
    #[test]
    fn audit_reports_clipped_and_covered_labels() {
        let position = Point::new(50.0, 50.0);
        let size = Size { width: 100.0, height: 100.0 };
        let name_at = |position| Shape::text(position, "n1", font(FOREGROUND, 12.0));
        let fault_count = |other_shape: Shape, overlays: &[Bounds]| {
            legibility_faults(&[name_at(position).label(), other_shape], size, overlays).len()
        };
        let dot = Shape::circle(Point::default(), 4.0, fill(FOREGROUND));
        assert_eq!(fault_count(dot.clone().with_motion(Motion::At(position)), &[]), 0);
        assert_eq!(fault_count(dot.clone().solid(), &[]), 0);
        assert_eq!(fault_count(dot.clone().solid().with_motion(Motion::At(position)), &[]), 1);
        assert_eq!(fault_count(Shape::placed(position.moved(0.0, 20.0), 6.0, vec![dot.clone()]).solid(), &[]), 1);
        assert_eq!(fault_count(name_at(position).beneath(), &[]), 1);
        assert!(legibility_faults(&[name_at(position).beneath(), name_at(position).label()], size, &[]).is_empty());
        assert_eq!(fault_count(name_at(position.moved(9.0, 4.0)), &[]), 1);
        assert_eq!(fault_count(name_at(Point::new(98.0, 90.0)).label(), &[]), 1);
        assert_eq!(fault_count(dot, &[Bounds::new(position, 30.0, 30.0)]), 1);
    }
}
