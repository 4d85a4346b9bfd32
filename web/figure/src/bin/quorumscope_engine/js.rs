//! JavaScript bindings for figures.
//!
//! This file only converts values; [`quorumscope_figure::Figure`] documents the methods. Times are in milliseconds.
//! Errors are `Error` objects with a `code` (`scenario`, `option` or `command`) and, if known, a `line`.

use js_sys::{Array, Object, Reflect};
use quorumscope_core::types::{NodeId, Time};
use quorumscope_figure::draw::{Child, Patch};
use quorumscope_figure::rich_text::{self, Span};
use quorumscope_figure::scene::{motion::Pace, ring};
use quorumscope_figure::shape::Motion;
use quorumscope_figure::{Control, Error, Event, EventKind, FrameOptions, Overrides, Panel, Script, Theme, read_time};
use quorumscope_view::view_model::RingStyle;
use wasm_bindgen::prelude::*;

/// A simulation run that can be rendered at any point in time.
#[wasm_bindgen]
pub struct Figure {
    inner: quorumscope_figure::Figure,
}

#[wasm_bindgen]
impl Figure {
    /// Creates a figure from TOML or a scenario name. `options` is `{protocol, nodes, seed, start, end, selected}`,
    /// all optional strings.
    #[wasm_bindgen(constructor)]
    pub fn new(source: &str, options: &JsValue) -> Result<Figure, ThrownError> {
        let script = Script::read_embedded(source, &read_options(options)?)?;
        Ok(Self { inner: quorumscope_figure::Figure::new(script)? })
    }

    /// Returns the figure's metadata: `{name, about, protocol, nodes, start, end, hasChosenMoment, panels, control?}`.
    /// `about` is rich text, for `spans`. `panels` has the names of the default panels, separated by spaces.
    pub fn info(&self) -> JsValue {
        let script @ Script { scenario, .. } = self.inner.script();
        let nodes: Array = scenario.nodes.iter().map(|node| JsValue::from(node.to_string())).collect();
        let panels: Vec<&str> = script.panels.iter().map(<&str>::from).collect();
        js_object(&[
            ("name", scenario.name.as_str().into()),
            ("about", scenario.about.as_str().into()),
            ("protocol", scenario.protocol.name().into()),
            ("nodes", nodes.into()),
            ("start", to_millis(script.start).into()),
            ("end", to_millis(script.end).into()),
            ("hasChosenMoment", script.chosen_moment.is_some().into()),
            ("control", script.control.as_ref().map(control_object).into()),
            ("panels", panels.join(" ").into()),
        ])
    }

    /// Runs one slice of the simulation towards `at`. Call it repeatedly until it returns true.
    pub fn prepare(&mut self, at: f64) -> bool {
        self.inner.prepare(time_from_millis(at))
    }

    /// Runs one slice of the simulation. Call it repeatedly until it returns the time of the preview.
    pub fn preview(&mut self) -> Option<f64> {
        self.inner.prepare_preview().map(to_millis)
    }

    /// Returns the cursor position after `real_ms` milliseconds of playback from `at`, continuous or `by_steps`.
    pub fn advance(&mut self, at: f64, real_ms: f64, by_steps: bool) -> f64 {
        let at = time_from_millis(at);
        to_millis(if by_steps { self.inner.advance_by_steps(at, real_ms) } else { self.inner.advance(at, real_ms) })
    }

    /// Returns the time of the narrator's step after `at`, or before it if `direction` is negative.
    pub fn step(&mut self, at: f64, direction: i32) -> Option<f64> {
        let at = time_from_millis(at);
        let step = if direction < 0 { self.inner.previous_step(at) } else { self.inner.next_step(at) };
        step.map(to_millis)
    }

    /// Renders the frame at `at` as SVG. `options` is
    /// `{width, height, panels, theme, selected, still, playing, bySteps, from, to}`, all optional.
    pub fn frame(&mut self, at: f64, options: &JsValue) -> Result<String, ThrownError> {
        Ok(self.inner.frame(time_from_millis(at), &read_frame_options(options)?))
    }

    /// Renders the frame at `at` as its differences from the previous call's: `{document?, label, children, motions}`.
    /// A child is its index in that frame, or its markup. `motions` has `[index, attribute, value]` for those that move.
    pub fn patch(&mut self, at: f64, options: &JsValue) -> Result<JsValue, ThrownError> {
        let Patch { document, label, children } = self.inner.patch(time_from_millis(at), &read_frame_options(options)?);
        let sources = Array::new();
        let motions = Array::new();
        for child in children {
            match child {
                Child::New(markup) => sources.push(&markup.into()),
                Child::Kept(index, motion) => {
                    if let Some((name, value)) = motion.and_then(Motion::attribute) {
                        motions.push(&Array::of3(&index.into(), &name.into(), &value.into()));
                    }
                    sources.push(&index.into())
                }
            };
        }
        let fields = [
            ("document", document.into()),
            ("label", label.into()),
            ("children", sources.into()),
            ("motions", motions.into()),
        ];
        Ok(js_object(&fields))
    }

    /// Adds one frame to an animated SVG. Call it repeatedly until it returns the document.
    pub fn animation(&mut self, from: f64, to: f64, options: &JsValue) -> Result<Option<String>, ThrownError> {
        Ok(self.inner.animation(time_from_millis(from), time_from_millis(to), &read_frame_options(options)?)?)
    }

    /// Returns the nodes as `[{id, x, y, r, up, leader, label}]`, or an empty array if the cluster panel is not shown.
    pub fn nodes(&mut self, at: f64, options: &JsValue) -> Result<Array, ThrownError> {
        let details = self.inner.script().details;
        let view = self.inner.view(time_from_millis(at));
        let Some(layout) = read_frame_options(options)?.layout(view, details) else { return Ok(Array::new()) };
        let node_object = |shape: &ring::NodeShape| {
            js_object(&[
                ("id", shape.id.to_string().into()),
                ("name", view.names.node(shape.id).into()),
                ("x", shape.position.x.into()),
                ("y", shape.position.y.into()),
                ("r", layout.radius.into()),
                ("up", (shape.role_display.ring != RingStyle::Crossed).into()),
                ("leader", (shape.role_display.ring == RingStyle::Crowned).into()),
                ("label", shape.label().into()),
            ])
        };
        Ok(ring::nodes(view, &layout).iter().map(node_object).collect())
    }

    /// Returns the captions and all events so far except commits, as `[{at, kind, caption}]` sorted by time. Only
    /// the kind `caption` is rich text, for `spans`. The others quote users' data, and are plain text.
    pub fn marks(&self) -> Array {
        let events = self.inner.events().iter().filter(|event| !matches!(event.kind, EventKind::Commit(..)));
        let mut marks: Vec<_> = events.map(|event| (event.at, event.kind.name(), event.text.as_str())).collect();
        for (at, text) in &self.inner.script().captions {
            let position = marks.partition_point(|(mark_at, ..)| mark_at <= at);
            marks.insert(position, (*at, "caption", text));
        }
        let mark_object = |(at, kind, text): (Time, &str, &str)| {
            js_object(&[("at", to_millis(at).into()), ("kind", kind.into()), ("caption", text.into())])
        };
        marks.into_iter().map(mark_object).collect()
    }

    /// Adds a caption at a time such as `600ms`.
    pub fn mark(&mut self, at: &str, caption: &str) -> Result<(), ThrownError> {
        self.inner.add_caption(read_time(at)?, caption);
        Ok(())
    }

    /// Returns the narrator's caption at `at`, or an empty string if nothing has happened yet.
    pub fn narration(&mut self, at: f64, by_steps: bool) -> String {
        self.inner.narration(time_from_millis(at), by_steps)
    }

    /// Returns the events after `from` and up to `to`, as `[{type, at, text, node?, term?, index?, property?}]`.
    pub fn events(&self, from: f64, to: f64) -> Array {
        let is_in_range = |event: &&Event| from < to_millis(event.at) && event.at <= time_from_millis(to);
        self.inner.events().iter().filter(is_in_range).map(event_object).collect()
    }

    /// Returns `{text, violated}`, or `undefined` if the figure reports no outcome. Call `prepare` for the end first.
    pub fn outcome(&mut self) -> JsValue {
        match self.inner.outcome() {
            Some(outcome) => js_object(&[("text", outcome.text.into()), ("violated", outcome.is_violated.into())]),
            None => JsValue::UNDEFINED,
        }
    }

    /// Returns the leader and the state of each node at `at`, as JSON.
    pub fn cluster(&mut self, at: f64) -> String {
        quorumscope_figure::cluster_json(self.inner.view(time_from_millis(at)))
    }

    /// Adds a scenario step at `at` and replays the run. Call it repeatedly until it returns true.
    pub fn command(&mut self, at: f64, step: &str) -> Result<bool, ThrownError> {
        Ok(self.inner.command(time_from_millis(at), step)?)
    }

    /// Returns the URL fragment that opens this run in the web app at time `at`.
    pub fn link(&self, at: f64) -> String {
        self.inner.link(time_from_millis(at))
    }

    /// Returns the scenario as TOML, including the steps added by `command`.
    pub fn toml(&self) -> String {
        self.inner.script().scenario.to_toml()
    }
}

/// Returns the CSS that frames rendered with the `page` theme need.
#[wasm_bindgen]
pub fn stylesheet() -> String {
    quorumscope_figure::stylesheet()
}

/// The names of the built-in scenarios.
#[wasm_bindgen]
pub fn names() -> Array {
    quorumscope_figure::names().map(JsValue::from).collect()
}

/// Parses an author's caption into `[{text, code?, strong?, emphasis?, href?}]`. A flag is `true` or absent. `href` is
/// an `http`, `https` or `mailto` URL, or a relative one. Neither `text` nor `href` is escaped for HTML.
#[wasm_bindgen]
pub fn spans(text: &str) -> Array {
    let flag = |is_set: bool| if is_set { JsValue::TRUE } else { JsValue::UNDEFINED };
    let span_object = |span: Span| {
        js_object(&[
            ("text", span.text.into()),
            ("code", flag(span.code)),
            ("strong", flag(span.strong)),
            ("emphasis", flag(span.emphasis)),
            ("href", span.href.into()),
        ])
    };
    rich_text::spans(text).into_iter().map(span_object).collect()
}

/// Wraps an error so that it can be thrown as a JavaScript exception.
pub struct ThrownError(Error);

impl From<Error> for ThrownError {
    fn from(error: Error) -> Self {
        Self(error)
    }
}

impl From<ThrownError> for JsValue {
    fn from(ThrownError(error): ThrownError) -> Self {
        let (code, line) = match &error {
            Error::Scenario(error) => ("scenario", error.line),
            Error::Option(_) => ("option", None),
            Error::Command(_) => ("command", None),
        };
        let fields = [("code", code.into()), ("line", line.into())];
        with_fields(js_sys::Error::new(&error.to_string()).into(), &fields)
    }
}

fn event_object(event: &Event) -> JsValue {
    let (term, index, property) = match &event.kind {
        EventKind::Election(term) => (Some(term), None, None),
        EventKind::Commit(index, term) => (Some(term), Some(index.0 as f64), None),
        EventKind::Violation(property) => (None, None, Some(property.as_str())),
        EventKind::Fault | EventKind::Change => (None, None, None),
    };
    js_object(&[
        ("type", event.kind.name().into()),
        ("at", to_millis(event.at).into()),
        ("text", event.text.as_str().into()),
        ("node", event.node.map(|node| node.to_string()).into()),
        ("term", term.map(|term| term.within_instance().0 as f64).into()),
        ("index", index.into()),
        ("property", property.into()),
    ])
}

fn control_object(control: &Control) -> JsValue {
    let values: Array = control.values.iter().map(JsValue::from).collect();
    js_object(&[
        ("kind", control.kind.name().into()),
        ("label", control.label.as_str().into()),
        ("values", values.into()),
        ("selected", control.selected().into()),
    ])
}

fn read_options(options: &JsValue) -> Result<Overrides, Error> {
    let text_option = |key| match get_field(options, key) {
        value if value.is_null_or_undefined() => Ok(None),
        value => value.as_string().map(Some).ok_or_else(|| Error::Option(format!("{key} must be a string"))),
    };
    let number_option = |key| {
        let not_a_number = |_| Error::Option(format!("{key} must be a whole number"));
        text_option(key)?.map(|text| text.parse().map_err(not_a_number)).transpose()
    };
    let time_option = |key| text_option(key)?.as_deref().map(read_time).transpose();
    let protocol = text_option("protocol")?;
    Ok(Overrides {
        protocol,
        nodes: number_option("nodes")?,
        seed: number_option("seed")?,
        start: time_option("start")?,
        end: time_option("end")?,
        selected: text_option("selected")?,
    })
}

fn read_frame_options(options: &JsValue) -> Result<FrameOptions, Error> {
    let text_option = |key| get_field(options, key).as_string();
    let number_option = |key| get_field(options, key).as_f64();
    let default = FrameOptions::default();
    let names = text_option("panels").unwrap_or_default();
    let names = names.split([' ', ',']).filter(|name| !name.is_empty());
    let panels: Vec<_> = names.map(Panel::named).collect::<Result<_, _>>()?;
    Ok(FrameOptions {
        width: number_option("width").unwrap_or(default.width),
        height: number_option("height"),
        panels: if panels.is_empty() { default.panels } else { panels },
        theme: match text_option("theme") {
            Some(name) => Theme::named(&name)?,
            None => default.theme,
        },
        selected: text_option("selected").and_then(|name| name.strip_prefix('n')?.parse().ok().map(NodeId)),
        pace: if get_field(options, "still").is_truthy() { Pace::Steps } else { Pace::Smooth },
        playing: get_field(options, "playing").is_truthy(),
        by_steps: get_field(options, "bySteps").is_truthy(),
        window: number_option("from").map(time_from_millis).zip(number_option("to").map(time_from_millis)),
    })
}

/// Converts milliseconds to a time, rounded to the nearest microsecond.
fn time_from_millis(millis: f64) -> Time {
    Time((millis * 1_000.0 + 0.5) as u64)
}

fn to_millis(time: Time) -> f64 {
    time.0 as f64 / 1_000.0
}

fn get_field(object: &JsValue, key: &str) -> JsValue {
    Reflect::get(object, &key.into()).unwrap_or_default()
}

fn js_object(fields: &[(&str, JsValue)]) -> JsValue {
    with_fields(Object::new().into(), fields)
}

fn with_fields(target: JsValue, fields: &[(&str, JsValue)]) -> JsValue {
    for (key, value) in fields.iter().filter(|(_, value)| !value.is_undefined()) {
        // Setting a property on a newly created object cannot fail.
        let _ = Reflect::set(&target, &(*key).into(), value);
    }
    target
}
