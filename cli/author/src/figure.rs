//! `quorumscope figure`: renders a run as an SVG file.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::value_parser;
use quorumscope_cli_system::{self as system, os};
use quorumscope_core::types::Time;
use quorumscope_figure::{
    Control, Error, Figure, FrameOptions, MAX_RECORDS, Overrides, Panel, Script, Theme, read_time,
};

use crate::failure::Failure;
use crate::report::Format;
use crate::{input, report, scenario};

const EXAMPLES: &str = "Examples:
  quorumscope figure split-brain --logs --out split-brain.svg
  quorumscope figure run.toml --at 2s --lanes --theme light --out diagram.svg
  quorumscope figure leader-crash --from 600ms --until 1s --out animation.svg";

/// Render a run as SVG: a single moment, a space-time diagram, or an animation
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// A scenario file, or the name of a built-in scenario
    #[arg(required_unless_present = "list")]
    scenario: Option<String>,
    /// List the built-in scenarios
    #[arg(long, exclusive = true)]
    list: bool,
    /// The moment to draw, such as 2s [default: the middle caption, that of a paper's figure, or else shortly before
    /// the last commit]
    #[arg(long, value_name = "TIME", value_parser = read_time, conflicts_with_all = ["from", "until"])]
    at: Option<Time>,
    /// Start time of the animation, or of the diagram with --lanes
    #[arg(long, value_name = "TIME", value_parser = read_time, requires = "until")]
    from: Option<Time>,
    /// End time of the animation or diagram
    #[arg(long, value_name = "TIME", value_parser = read_time, requires = "from")]
    until: Option<Time>,
    /// Draw only a static space-time diagram
    #[arg(long, conflicts_with_all = ["panels", "logs"])]
    lanes: bool,
    /// Also draw the logs
    #[arg(long)]
    logs: bool,
    /// Comma-separated panels to draw: cluster, timers, round, board, logs, lanes [default: cluster, or those of a
    /// paper's figure]
    #[arg(long, value_parser = Panel::named, value_delimiter = ',')]
    panels: Vec<Panel>,
    /// Colour theme: auto follows the reader's browser; light and dark need no CSS
    #[arg(long, value_parser = Theme::named, default_value = "auto")]
    theme: Theme,
    /// Width in pixels
    #[arg(long, default_value_t = 640, value_parser = value_parser!(u32).range(280..=4_000))]
    width: u32,
    /// Height in pixels, at least half the default [default: cluster 340 + round 340 + board 180 + logs 150 +
    /// lanes 220 + timers 110]
    #[arg(long, value_parser = value_parser!(u32).range(75..=4_000))]
    height: Option<u32>,
    /// Override the scenario's protocol
    #[arg(long)]
    protocol: Option<String>,
    /// Override the scenario's number of nodes
    #[arg(long, value_name = "N")]
    nodes: Option<u64>,
    /// Override the scenario's seed
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// The value of the scenario's slider or switch
    #[arg(long, value_name = "VALUE")]
    select: Option<String>,
    /// The SVG file to write, or with --select a TOML file for that value's scenario [default: standard output]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// Renders the figure, or lists the built-in scenarios.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    let Some(name) = &arguments.scenario else { return scenario::print_names(Format { json: false }) };
    let extension = arguments.out.as_deref().and_then(Path::extension);
    let writes_scenario = arguments.select.is_some() && extension.is_some_and(|extension| extension == "toml");
    if !writes_scenario && extension.is_some_and(|extension| !extension.eq_ignore_ascii_case("svg")) {
        return Err(Failure::input("--out must be an .svg file; use rsvg-convert to convert it to PNG or PDF"));
    }

    let path = Path::new(name);
    let is_file = scenario::is_file(path);
    let source = if is_file { input::read_text(path)? } else { name.clone() };

    let rendered = if writes_scenario { selected_scenario(&source, arguments) } else { render_svg(&source, arguments) };
    let text = rendered.map_err(|error| match error {
        Error::Scenario(error) if is_file => Failure::input(error.in_file(name)),
        other => Failure::input(other.to_string()),
    })?;
    match &arguments.out {
        Some(out) => system::write(out, text.as_bytes()).map_err(|error| Failure::writing(out, &error))?,
        None => report::print(&text)?,
    }
    Ok(ExitCode::SUCCESS)
}

fn selected_scenario(source: &str, arguments: &Arguments) -> Result<String, Error> {
    let script = Script::read(source, &Overrides { selected: arguments.select.clone(), ..Overrides::default() })?;
    Ok(script.control.as_ref().map_or(source, Control::scenario).into())
}

fn render_svg(source: &str, arguments: &Arguments) -> Result<String, Error> {
    let &Arguments { at, from, until, lanes, logs, theme, nodes, seed, .. } = arguments;
    let protocol = arguments.protocol.clone();
    let selected = arguments.select.clone();
    let overrides = Overrides { protocol, nodes, seed, start: from.or(at), end: until, selected };
    let mut figure = Figure::new(Script::read(source, &overrides)?)?;

    // Simulate up to the latest time that the figure can show.
    let horizon = until.or(at).unwrap_or(figure.script().poster_time());
    while !figure.prepare(horizon) {}
    if figure.simulated_until() < horizon {
        let max_ms = report::millis(figure.simulated_until());
        return Err(Error::Option(format!(
            "a figure is limited to {MAX_RECORDS} records: choose a time up to {max_ms}ms"
        )));
    }
    for skipped in figure.skipped() {
        os::print_error(&format!("quorumscope: skipped {skipped}"));
    }

    let at = until.or(arguments.at).unwrap_or_else(|| figure.initial_time());
    let mut panels =
        if arguments.panels.is_empty() { figure.script().panels.clone() } else { arguments.panels.clone() };
    if logs && !panels.contains(&Panel::Logs) {
        panels.push(Panel::Logs);
    }
    let width = arguments.width.into();
    let height = arguments.height.map(f64::from);
    let frame_options = FrameOptions { width, height, panels, theme, ..FrameOptions::default() };

    if lanes {
        let half_span = figure.lanes_span(&frame_options).whole_micros() / 2;
        let default_window = (Time(at.0.saturating_sub(half_span)), Time(at.0.max(half_span) + half_span));
        let window = Some(from.zip(until).unwrap_or(default_window));
        return Ok(figure.frame(at, &FrameOptions { panels: vec![Panel::Lanes], window, ..frame_options }));
    }

    let Some(from) = from else { return Ok(figure.frame(at, &frame_options)) };
    loop {
        if let Some(svg) = figure.animation(from, at, &frame_options)? {
            return Ok(svg);
        }
    }
}
