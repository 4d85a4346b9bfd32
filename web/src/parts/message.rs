//! Draws a message.
//!
//! The message's face gives its shape, letter and sign, and its term gives the hue. The legend uses the same drawing.

use quorumscope_lab::trace::face::{MessageFace, MessageKind, Shape, Subjects};
use yew::prelude::*;

use super::nodes::px;
use crate::scene::geometry::Point;
use crate::scene::glyph;
use crate::scene::ring::hue;

/// A message at a place of the stage.
pub fn message(face: &MessageFace, at: Point) -> Html {
    let hue = face.term.map_or_else(|| "client".to_owned(), |term| hue(term).to_string());
    let text = face.sign.map_or(face.letter, |sign| sign.text());
    let class = classes!("glyph", face.filled.then_some("filled"));
    html! {
        <g {class} data-hue={hue} transform={format!("translate({:.1} {:.1})", at.x, at.y)}>
            { outline(face.shape) }
            if !text.is_empty() {
                <text y={letter_height(face.shape)}>{ text }</text>
            }
        </g>
    }
}

/// The subject of a vote, beside its letter.
pub fn tag(subjects: &Subjects, face: &MessageFace, at: Point) -> Html {
    let Some(tag) = subjects.tag(face) else { return Html::default() };
    html! { <text class="tag" x={px(at.x + 13.0)} y={px(at.y + 12.0)}>{ tag }</text> }
}

/// A message's kind as a legend shows it: without a term.
pub fn sample(kind: MessageKind) -> Html {
    let (shape, letter, filled) = kind.look();
    let class = classes!("glyph", "sample", filled.then_some("filled"));
    html! {
        <svg class="legend-glyph" viewBox="-15 -15 30 30" aria-hidden="true">
            <g {class}>
                { outline(shape) }
                if !letter.is_empty() {
                    <text y={letter_height(shape)}>{ if kind.is_answer() { "±" } else { letter } }</text>
                }
            </g>
        </svg>
    }
}

fn letter_height(shape: Shape) -> &'static str {
    match shape {
        Shape::Square | Shape::Diamond | Shape::Dot | Shape::Pill | Shape::Block => "4",
        Shape::Triangle => "5.5",
    }
}

fn outline(shape: Shape) -> Html {
    match shape {
        Shape::Square => html! { <rect x="-10.5" y="-10.5" width="21" height="21" rx="4" /> },
        Shape::Diamond => html! { <path d={glyph::DIAMOND} /> },
        Shape::Triangle => html! { <path d={glyph::TRIANGLE} /> },
        Shape::Dot => html! { <circle r="4.2" /> },
        Shape::Block => html! { <path d={glyph::BLOCK} /> },
        Shape::Pill => html! { <rect x="-13" y="-8.500" width="26" height="17" rx="8.500" /> },
    }
}
