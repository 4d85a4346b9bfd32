//! Writes the markup of posters: the first frame of a figure, with its title and its caption.
//!
//! A poster is drawn for a wide page and for a phone, and `poster.css` shows one of the two. The element draws its
//! first frame at the same size, so nothing moves when the engine takes over. The markup has only inline elements,
//! because Markdown puts an element into a paragraph, and no inline styles, which a site's policy may forbid.

use std::collections::BTreeMap;

use quorumscope_core::types::{Digest, Time};
use quorumscope_figure::rich_text::spans;
use quorumscope_figure::{Figure, FrameOptions, Panel, Script, Theme, stylesheet};
use serde_json::json;

use super::files::FILMS;
use super::film;
use super::html::escape;
use super::options::Options;

/// The widths of the two pictures, in CSS pixels.
const WIDE: f64 = 720.0;
const NARROW: f64 = 332.0;
const PICTURE_CLASSES: [&str; 2] = ["qs-wide", "qs-narrow"];

/// The height that a figure has beside its panels, and the height of a frame of the app, as in `options.js`.
const CONTROLS_HEIGHT: f64 = 160.0;
const APP_HEIGHT: f64 = 560.0;

/// The height of the element's top and bottom borders.
const BORDERS: f64 = 2.0;

/// The height of all rows but the picture's, as in `view.css` and `control.css`.
struct Rows {
    wide: f64,
    narrow: f64,
}

const PLAIN_ROWS: Rows = Rows { wide: 158.0, narrow: 174.0 };
const CONTROLLED_ROWS: Rows = Rows { wide: 160.0, narrow: 188.0 };
/// The text of an exercise takes the height that it needs, and the picture shrinks to fit.
const APP_ROWS: Rows = Rows { wide: 218.0, narrow: 218.0 };

/// The first page of a lesson, or a challenge.
pub struct Exercise<'a> {
    pub script: Script,
    /// Panel names, separated by spaces.
    pub panels: &'a str,
    pub name: &'a str,
    pub text: &'a str,
    pub question: &'a str,
    pub choices: Vec<&'a str>,
}

/// A figure's poster.
pub struct Poster {
    pub markup: String,
    /// The contents of the films that the markup refers to, by their paths in the site.
    pub films: BTreeMap<String, String>,
}

struct Parts {
    class: &'static str,
    /// Further attributes, each after a space. `wasm/package/element/poster.js` reads them.
    data: String,
    /// The height of the element, in CSS pixels.
    height: f64,
    title: String,
    /// The markup of the pictures, the caption and the bottom row.
    pictures: String,
    caption: String,
    footer: String,
}

/// The contents of `quorum-scope.css`.
pub fn css() -> String {
    format!("{}{}\n", include_str!("poster.css"), stylesheet())
}

/// Draws the frame on which the element opens `figure`. `mount` in `player.js` chooses the same moment and caption.
pub fn of_figure(figure: &mut Figure, options: &Options, allows_film: bool) -> Result<Poster, String> {
    let control = figure.script().control.clone();
    let has_preview = options.get("start").is_none() || figure.script().chosen_moment.is_some() || control.is_some();
    let is_opening = has_preview && options.get("autoplay").is_none();
    let at = if is_opening { preview_time(figure) } else { figure.script().start };

    let chosen_panels = options.panels("panels")?;
    // The element's height must not depend on its scenario.
    let sized_panels = chosen_panels.clone().unwrap_or(vec![Panel::Cluster]);
    let panel_height = FrameOptions { panels: sized_panels, ..FrameOptions::default() }.size().height;
    let panels = chosen_panels.unwrap_or_else(|| figure.script().panels.clone());
    let narrow_panels = options.panels("narrow-panels")?.unwrap_or_else(|| panels.clone());
    let height = options.height()?.unwrap_or((panel_height + CONTROLS_HEIGHT).max(300.0));
    let rows = if control.is_some() { CONTROLLED_ROWS } else { PLAIN_ROWS };
    let pictures = picture_options([panels, narrow_panels], height, &rows);
    let starts_by_steps = options.get("autoplay").is_some() && options.speed()?.is_none();
    let mut parts = Parts {
        class: "qs-figure",
        data: if is_opening { " data-opening".into() } else { String::new() },
        height,
        title: options.get("label").unwrap_or(&figure.script().scenario.name).into(),
        pictures: draw(figure, at, &pictures),
        caption: caption(figure, at, is_opening, starts_by_steps),
        footer: String::new(),
    };
    if let Some(control) = control {
        let selected = control.selected();
        let description = json!({ "kind": control.kind.name(), "label": control.label, "values": control.values, "selected": selected });
        parts.class = "qs-controlled";
        parts.data += &format!(" data-control=\"{}\"", escape(&description.to_string()));
        parts.footer = escape(&format!("{}: {selected}", control.label));
    }

    let mut films = BTreeMap::new();
    if allows_film && options.get("autoplay").is_some() {
        for (class, contents) in PICTURE_CLASSES.into_iter().zip(film::record(figure.script(), options, &pictures)?) {
            // A name that depends on the contents keeps a cached film from playing for a changed figure.
            let path = format!("{FILMS}/{}.json", Digest::of(&contents));
            parts.data += &format!(" data-{class}-film=\"{path}\"");
            films.insert(path, contents);
        }
    }
    Ok(Poster { markup: parts.markup(), films })
}

pub fn of_debugger(figure: &mut Figure, options: &Options) -> Result<Poster, String> {
    let at = if options.get("start").is_some() { figure.script().start } else { preview_time(figure) };
    let name = figure.script().scenario.name.clone();
    while !figure.prepare(at) {}
    let caption = caption(figure, at, true, false);
    of_app(figure, at, vec![Panel::Cluster], &name, caption, options)
}

pub fn of_exercise(exercise: Exercise<'_>, options: &Options) -> Result<Poster, String> {
    let mut caption = format!("<span>{}</span><b>{}</b>", rich_text(exercise.text), rich_text(exercise.question));
    for (number, choice) in (1..).zip(&exercise.choices) {
        caption += &format!("<span>{number}. {}</span>", rich_text(choice));
    }
    let at = exercise.script.start;
    let panels = exercise.panels.split(' ').filter_map(|name| Panel::named(name).ok()).collect();
    let mut figure = Figure::new(exercise.script).map_err(|error| error.to_string())?;
    of_app(&mut figure, at, panels, exercise.name, caption, options)
}

fn of_app(
    figure: &mut Figure,
    at: Time,
    panels: Vec<Panel>,
    name: &str,
    caption: String,
    options: &Options,
) -> Result<Poster, String> {
    let height = options.height()?;
    let class = if height.is_some() { "qs-app" } else { "qs-app qs-responsive" };
    let height = height.unwrap_or(APP_HEIGHT);
    let title = options.get("label").unwrap_or(name).into();
    let pictures = draw(figure, at, &picture_options([panels.clone(), panels], height, &APP_ROWS));
    let parts = Parts { class, data: String::new(), height, title, pictures, caption, footer: String::new() };
    Ok(Poster { markup: parts.markup(), films: BTreeMap::new() })
}

fn preview_time(figure: &mut Figure) -> Time {
    loop {
        if let Some(at) = figure.prepare_preview() {
            return at;
        }
    }
}

/// The options of the wide and the narrow picture, in an element of this `height`.
fn picture_options([wide, narrow]: [Vec<Panel>; 2], height: f64, rows: &Rows) -> [FrameOptions; 2] {
    [(WIDE, wide, rows.wide), (NARROW, narrow, rows.narrow)].map(|(width, panels, rows)| {
        let height = Some(height - BORDERS - rows);
        FrameOptions { width, height, panels, theme: Theme::Page, ..FrameOptions::default() }
    })
}

fn draw(figure: &mut Figure, at: Time, pictures: &[FrameOptions; 2]) -> String {
    while !figure.prepare(at) {}
    let mut markup = String::new();
    for (class, options) in PICTURE_CLASSES.into_iter().zip(pictures) {
        markup += &format!("<span class=\"{class}\">{}</span>", figure.frame(at, options).trim_end());
    }
    markup
}

/// The markup of the figure's outcome, if `at` is its end and it has one.
pub fn outcome(figure: &mut Figure, at: Time) -> Option<String> {
    if at < figure.script().end {
        return None;
    }
    let outcome = figure.outcome().filter(|outcome| !outcome.text.is_empty())?;
    let class = if outcome.is_violated { "qs-outcome qs-violated" } else { "qs-outcome" };
    Some(format!("<span class=\"{class}\">{}</span>", escape(&outcome.text)))
}

fn caption(figure: &mut Figure, at: Time, is_opening: bool, by_steps: bool) -> String {
    if let Some(markup) = outcome(figure, at) {
        return markup;
    }
    let script = figure.script();
    let text = match script.captions.iter().find(|(time, _)| *time == at) {
        Some((_, text)) => rich_text(text),
        None if is_opening && !script.scenario.about.is_empty() => rich_text(&script.scenario.about),
        None => escape(&figure.narration(at, by_steps && at < figure.script().end)),
    };
    format!("<span>{text}</span>")
}

/// Renders an author's text. The parser has checked each link's URL.
pub fn rich_text(text: &str) -> String {
    let mut markup = String::new();
    for span in spans(text) {
        let mut part = escape(&span.text);
        for (tag, applies) in [("code", span.code), ("em", span.emphasis), ("strong", span.strong)] {
            if applies {
                part = format!("<{tag}>{part}</{tag}>");
            }
        }
        if let Some(href) = span.href {
            part = format!("<a href=\"{}\" target=\"_blank\" rel=\"noopener noreferrer\">{part}</a>", escape(&href));
        }
        markup += &part;
    }
    markup
}

impl Parts {
    fn markup(&self) -> String {
        let Self { class, data, height, title, pictures, caption, footer } = self;
        // The strut gives the element its height until the script has loaded. The pictures come last, because a browser
        // paints a page while it arrives, and a later row would move them.
        format!(
            "<span class=\"qs-poster {class}\"{data}>\
             <svg class=\"qs-strut\" width=\"1\" height=\"{}\" aria-hidden=\"true\"></svg>\
             <span class=\"qs-rows\"><span class=\"qs-title\">{}</span><span class=\"qs-footer\">{footer}</span>\
             <span class=\"qs-caption\">{caption}</span>{pictures}</span></span>",
            height - BORDERS,
            escape(title),
        )
    }
}
