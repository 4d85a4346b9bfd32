//! Draws each node's timer as a bar. All bars have one scale, so that their timeouts can be compared.

use quorumscope_core::types::NodeId;
use quorumscope_view::{View, view_model};

use super::cluster::Details;
use super::text_fit::{MARGIN, label, small};
use super::{names, zones};
use crate::scene::geometry::{FixedDecimal, Point};
use crate::scene::layout::{Anchor, Size};
use crate::scene::motion::{Micros, timer_left};
use crate::scene::names::{fit_nodes, widest_node_name};
use crate::scene::zones::{row_order, title_column_width};
use crate::shape::colour::{FOREGROUND, LINE, SOFT};
use crate::shape::{Layer, Motion, Shape, stroke};

/// The duration of a bar of full width. It doubles as needed, so that a new random timeout rarely changes the scale.
const MIN_SCALE: Micros = Micros(300_000.0);
/// The widths of the texts before and after a bar, in pixels.
const ID_WIDTH: f64 = 30.0;
const LABEL_WIDTH: f64 = 146.0;
/// The space between a name and its bar, in pixels.
const NAME_GAP: f64 = 10.0;

/// Draws a row for each node. The grey bar is the whole timeout, and its filled part is the time left.
pub(super) fn draw(view: &View, size: Size, time: Micros, details: Details) -> Vec<Shape> {
    let mut scale = MIN_SCALE;
    while view.nodes.values().any(|node| timer_left(node, time).is_some_and(|(_, timeout)| timeout > scale)) {
        scale *= 2.0;
    }

    let name_font = small(FOREGROUND).bold();
    let name_width = (widest_node_name(view, name_font) + NAME_GAP + 1.0).min(size.width * 0.25).max(ID_WIDTH);
    let zone_width = title_column_width(&view.names, size.width);
    let left = MARGIN + zone_width;
    let width = size.width - left - name_width - LABEL_WIDTH;
    let pitch = (size.height - MARGIN) / view.nodes.len().max(1) as f64;
    let thickness = (pitch * 0.45).min(10.0);
    let middle_of = |row: usize| MARGIN / 2.0 + pitch * (row as f64 + 0.5);

    let nodes = row_order(view);
    let edges = |(row, node): (usize, &NodeId)| (*node, middle_of(row) - pitch * 0.45, middle_of(row) + pitch * 0.45);
    let rows: Vec<_> = nodes.iter().enumerate().map(edges).collect();
    let mut shapes = zones::draw_behind_rows(&view.names, &rows, zone_width, left + name_width - NAME_GAP + 3.0);
    let fitted_names = fit_nodes(view, &nodes, name_font, Size { width: name_width - NAME_GAP, height: pitch * 0.9 });
    for (row, (id, name)) in nodes.iter().zip(fitted_names).enumerate() {
        let Some(node) = view.nodes.get(id) else { continue };
        let start = Point::new(left + name_width, middle_of(row));
        shapes.extend(names::draw_centred(&name, start.moved(-name_width, 0.0), FOREGROUND, Anchor::Start));
        let Some(timer) = node.status.timer else { continue };
        let Some((remaining, timeout)) = timer_left(node, time) else { continue };

        let end = start.moved(timeout * width / scale, 0.0);
        let length = end.x - start.x;
        let paint = stroke(details.colour(view, Some(node.status.term)), thickness).dashed(length, width * 2.0);
        let bar = Shape::group(vec![Shape::line(start, end, paint)]);
        let text = format!("{} ms {}", FixedDecimal(timeout.0 / 1_000.0, 0), view_model::timer_label(timer.kind));
        shapes.push(Shape::line(start, end, stroke(LINE, thickness)).on_layer(Layer::Background));
        shapes.push(bar.with_motion(Motion::DashOffset(length - remaining * width / scale)));
        shapes.push(label(end.moved(10.0, 0.0), text, small(SOFT)));
    }
    shapes
}

#[cfg(test)]
mod tests {
    use quorumscope_core::types::Time;

    use super::*;
    use crate::shape::{Geometry, legibility_faults};
    use crate::{Figure, Overrides, Script};

    /// The distance in pixels between the ends of the shortest and the longest of five bars.
    fn bar_spread(longest_ms: u32, width: f64) -> f64 {
        let source = format!("nodes = 5\nseed = 5\nprotocol-config.election_timeout = ['150ms', '{longest_ms}ms']");
        let mut figure = Figure::new(Script::read(&source, &Overrides::default()).expect("a script")).expect("a run");
        while !figure.prepare(Time(130_000)) {}
        let size = Size { width, height: 110.0 };
        let shapes = draw(figure.view(Time(130_000)), size, Micros(130_000.0), Details::default());
        assert_eq!(legibility_faults(&shapes, size, &[]), [""; 0]);

        let mut ends = Vec::new();
        for shape in &shapes {
            if let Geometry::Text(position, text, _) = &shape.geometry
                && text.ends_with("election timeout")
            {
                ends.push(position.x);
            }
        }
        assert_eq!(ends.len(), 5);
        ends.sort_by(f64::total_cmp);
        ends[4] - ends[0]
    }

    #[test]
    fn random_timeouts_pull_the_bars_apart() {
        for width in [280.0, 720.0] {
            let spreads = [150, 160, 200, 300].map(|longest_ms| bar_spread(longest_ms, width));
            assert!(spreads[0] < 0.01 && spreads.is_sorted_by(|a, b| a < b), "{spreads:?}");
            assert!(bar_spread(9_000, width) > 0.0);
        }
    }
}
