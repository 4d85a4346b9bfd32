//! Draws two line charts side by side as SVG, on log-log axes.

use std::fmt::Write as _;

const WIDTH: f64 = 760.0;
const HEIGHT: f64 = 340.0;
const FRAMES: [Frame; 2] = [
    Frame { left: 56.0, top: 40.0, width: 300.0, height: 240.0 },
    Frame { left: 440.0, top: 40.0, width: 300.0, height: 240.0 },
];
const COLOURS: [&str; 4] = ["#b4451f", "#1f6fb4", "#2a7d46", "#6b6b6b"];

/// The margin on each side of the horizontal axis, as a fraction of its range.
const MARGIN: f64 = 0.07;

/// The rectangle of a panel, in pixels.
struct Frame {
    left: f64,
    top: f64,
    width: f64,
    height: f64,
}

/// One chart. The values of its first series label the horizontal axis.
pub struct Panel {
    /// The text above the chart, which names the vertical axis.
    pub title: String,
    /// The name of the horizontal axis.
    pub x_label: &'static str,
    /// The labelled values of the vertical axis, in ascending order. The first and the last are its limits.
    pub y_ticks: Vec<f64>,
    /// The lines. Colours repeat after four.
    pub series: Vec<Series>,
}

/// One line with its dots.
pub struct Series {
    /// The label at the last dot.
    pub name: String,
    /// The vertical offset of the label from that dot, in pixels. Positive is down.
    pub label_offset: f64,
    /// One point for each measurement.
    pub points: Vec<Point>,
}

/// One measurement. All values are positive.
pub struct Point {
    /// The value on the horizontal axis.
    pub x: f64,
    /// The value at which the dot is drawn.
    pub dot_y: f64,
    /// The value through which the line passes.
    pub line_y: f64,
}

/// Maps `value` to the range 0 to 1 on a logarithmic axis from `from` to `to`.
fn log_scale(value: f64, from: f64, to: f64) -> f64 {
    (value / from).ln() / (to / from).ln()
}

/// Renders the panels. `description` is for screen readers.
#[must_use]
pub fn draw(description: &str, panels: &[Panel; 2]) -> String {
    let mut svg = String::new();
    let style = "text{font:12px sans-serif;fill:#444}.grid{stroke:#ddd}.frame{fill:none;stroke:#888}";
    let _ = writeln!(
        svg,
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {HEIGHT}\" role=\"img\" \
         aria-label=\"{description}\">\n<style>{style}</style>\n\
         <rect width=\"{WIDTH}\" height=\"{HEIGHT}\" fill=\"white\"/>"
    );
    for (panel, frame) in panels.iter().zip(FRAMES) {
        draw_panel(&mut svg, panel, frame);
    }
    svg += "</svg>\n";
    svg
}

fn draw_panel(svg: &mut String, panel: &Panel, frame: Frame) {
    let Frame { left, top, width, height } = frame;
    let x_ticks: Vec<f64> =
        panel.series.iter().take(1).flat_map(|series| &series.points).map(|point| point.x).collect();
    let [x_min, .., x_max] = x_ticks[..] else { return };
    let [y_min, .., y_max] = panel.y_ticks[..] else { return };
    let pixel_x = |value: f64| left + width * (MARGIN + (1.0 - 2.0 * MARGIN) * log_scale(value, x_min, x_max));
    let pixel_y = |value: f64| top + height * (1.0 - log_scale(value, y_min, y_max));

    // The title, the grid with its labels, and the frame.
    let _ = writeln!(svg, "<text x=\"{left}\" y=\"{}\">{}</text>", top - 12.0, panel.title);
    let right = left + width;
    let bottom = top + height;
    for &value in &panel.y_ticks {
        let position = pixel_y(value);
        let _ = writeln!(
            svg,
            "<line class=\"grid\" x1=\"{left}\" x2=\"{right}\" y1=\"{position:.1}\" y2=\"{position:.1}\"/>"
        );
        let name = if value < 1e5 { value.to_string() } else { format!("10^{:.0}", value.log10()) };
        let _ =
            writeln!(svg, "<text x=\"{}\" y=\"{:.1}\" text-anchor=\"end\">{name}</text>", left - 6.0, position + 4.0);
    }
    let _ = writeln!(svg, "<rect class=\"frame\" x=\"{left}\" y=\"{top}\" width=\"{width}\" height=\"{height}\"/>");

    // Each series has a line, dots and a label.
    for (Series { name, label_offset, points }, colour) in panel.series.iter().zip(COLOURS.into_iter().cycle()) {
        let line: Vec<String> =
            points.iter().map(|point| format!("{:.1},{:.1}", pixel_x(point.x), pixel_y(point.line_y))).collect();
        let _ = writeln!(svg, "<polyline fill=\"none\" stroke=\"{colour}\" points=\"{}\"/>", line.join(" "));
        for point in points {
            let _ = writeln!(
                svg,
                "<circle cx=\"{:.1}\" cy=\"{:.1}\" r=\"3.5\" fill=\"{colour}\"/>",
                pixel_x(point.x),
                pixel_y(point.dot_y)
            );
        }
        if let Some(last_point) = points.last() {
            let position = pixel_x(last_point.x) - 12.0;
            let label_y = pixel_y(last_point.dot_y) + label_offset;
            let _ = writeln!(
                svg,
                "<text x=\"{position:.1}\" y=\"{label_y:.1}\" text-anchor=\"end\" style=\"fill:{colour}\">{name}</text>"
            );
        }
    }

    // The labels of the horizontal axis.
    for value in &x_ticks {
        let position = pixel_x(*value);
        let _ =
            writeln!(svg, "<text x=\"{position:.1}\" y=\"{}\" text-anchor=\"middle\">{value}</text>", bottom + 18.0);
    }
    let middle = left + width / 2.0;
    let label = panel.x_label;
    let _ = writeln!(svg, "<text x=\"{middle}\" y=\"{}\" text-anchor=\"middle\">{label}</text>", bottom + 38.0);
}
