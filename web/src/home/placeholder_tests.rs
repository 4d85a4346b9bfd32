//! Draws the still images and the films that `index.html` shows while the module loads, and keeps them current.
//!
//! `BLESS=1 cargo test -p quorumscope-web placeholder -- --include-ignored` redraws them. The build cannot, because it
//! would need this crate's model as a native program.

use std::fs;
use std::path::Path;

use quorumscope_figure::draw::{FRAME_MS, Film, OPENING_FRAMES, still_image};
use quorumscope_figure::shape::Shape;
use quorumscope_figure::{FrameOptions, Theme, glossary, stylesheet};
use quorumscope_view::captions::Caption;
use serde_json::json;

use super::model::film_frames;
use super::tests::{Frame, RAFT, open_home_page};
use crate::model::Action;
use crate::narration::text;
use crate::scene::geometry::Point;
use crate::scene::layout::Size;

/// The pictures that `index.html` shows while the module loads: the container query that selects each, and its size.
///
/// The layout depends on the shape of the window, so each covers a range of shapes. The last match wins.
const STILLS: [(&str, f64, f64); 8] = [
    ("(width > 0)", 820.0, 820.0),
    ("(aspect-ratio >= 1.3)", 766.0, 580.0),
    ("(aspect-ratio > 1.5)", 1101.0, 655.0),
    ("(aspect-ratio > 1.9)", 978.0, 484.0),
    ("(aspect-ratio > 2.3)", 1044.0, 409.0),
    ("(height < 300px)", 836.0, 238.0),
    ("(width < 500px)", 390.0, 454.0),
    ("(width < 500px) and (height < 400px)", 390.0, 344.0),
];

const LABEL: &str = "A Raft cluster of five servers, and two clients";

/// A film is a `div.film` before the still images, which it replaces on a screen.
const STYLE: &str = "
:host { container-type: size; }
svg { display: none; width: 100%; height: 100%; }
.film { display: none; height: 100%; }
@media screen { .film, .film svg { display: block !important; } .film ~ svg { display: none !important; } }
";

#[test]
fn still_images_are_up_to_date() {
    let page = open_home_page(RAFT);
    let mut css = stylesheet() + STYLE;
    let mut pictures = String::new();
    for (number, (query, width, height)) in (1..).zip(STILLS) {
        css += &format!(
            "@container {query} {{ svg:nth-of-type(n) {{ display: none; }} svg:nth-of-type({number}) {{ display: block; }} }}\n"
        );
        let Frame { background, nodes, table, table_place, .. } = Frame::of_size(&page, Size { width, height });
        let shapes = [background, nodes, vec![Shape::placed(table_place.from, 1.0, table)]].concat();
        pictures += &still_image(at(Point::default(), shapes), &options(width, height), LABEL);
    }
    check_file("still.html", &format!("<style>{css}</style>\n{pictures}"));
}

#[test]
#[ignore = "draws a thousand frames"]
fn films_are_up_to_date() {
    for (number, (_, width, height)) in (1..).zip(STILLS) {
        let mut page = open_home_page(RAFT);
        let mut film = Film::default();
        let mut captions: Vec<(usize, String)> = Vec::new();
        let mut label_history = Default::default();
        for index in 0..OPENING_FRAMES {
            let mut frame = Frame::of_size(&page, Size { width, height });
            let view = &page.home().view;
            let run = page.model.run();
            // A label keeps its place from one frame to the next.
            frame.cluster.label_history = label_history;
            let ring = [
                frame.background,
                frame.cluster.timers(view, run.cursor.time),
                frame.cluster.messages(view, Frame::traffic(&page), &[]),
                frame.nodes,
            ];
            label_history = frame.cluster.label_history;
            let mut shapes = at(Point::default(), ring.concat());
            shapes.extend(at(frame.table_place.from, [frame.table, frame.table_overlay].concat()));
            film.add_frame(shapes, Theme::Page);

            let caption = caption_markup(&run.narration.caption);
            if captions.last().is_none_or(|(_, previous)| *previous != caption) {
                captions.push((index, caption));
            }
            page.dispatch(Action::Frame(FRAME_MS));
        }
        let picture = film.scripted_svg(&options(width, height), LABEL);
        let file = json!({ "picture": picture, "captions": captions, "frames": OPENING_FRAMES });
        check_file(&format!("static/films/{number}.json"), &format!("{file}\n"));
    }
}

#[test]
fn film_frames_add_up_to_the_elapsed_time() {
    assert_eq!(Vec::from_iter(film_frames(230)), [100.0, 100.0, 30.0]);
    assert_eq!(film_frames(0).count(), 0);
    assert_eq!(film_frames(u32::MAX).count(), OPENING_FRAMES);
}

fn options(width: f64, height: f64) -> FrameOptions {
    FrameOptions { width, height: Some(height), theme: Theme::Page, ..FrameOptions::default() }
}

fn at(origin: Point, shapes: Vec<Shape>) -> Vec<(Point, Shape)> {
    shapes.into_iter().map(|shape| (origin, shape)).collect()
}

/// The markup of `narration::view::phase_strip` and `caption`. The link to the rule is invisible, but keeps its space.
fn caption_markup(Caption { headline, detail, principle, phases, phase, rule, .. }: &Caption) -> String {
    let mut strip = String::new();
    for (index, name) in phases.iter().enumerate() {
        let class = if index < *phase { " class=\"past\"" } else { "" };
        let current = if index == *phase { " aria-current=\"step\"" } else { "" };
        strip += &format!("<li{class}{current}>{name}</li>");
    }
    let reason = glossary::plain(principle);
    assert!(![headline, detail, &reason].iter().any(|text| text.contains(['<', '&'])), "escape the caption");
    let detail = if detail.is_empty() { String::new() } else { format!("<span class=\"detail\">{detail} </span>") };
    let link =
        if rule.is_some() { format!("<span class=\"show-rule\">{}</span>", text::SHOW_RULE) } else { String::new() };
    format!(
        "<ol class=\"phases\" aria-label=\"{}\">{strip}</ol><div class=\"narration\"><p class=\"hint\"><b>{headline}</b> \
         {detail}<span class=\"reason\">{reason} </span>{link}</p></div>",
        text::PHASES,
    )
}

fn check_file(name: &str, contents: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(name);
    if std::env::var_os("BLESS").is_some() {
        fs::write(&path, contents).unwrap();
    }
    assert!(fs::read_to_string(path).unwrap() == contents, "{name} is stale; run this test with BLESS=1");
}
