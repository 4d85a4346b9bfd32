//! Draws a message outside a list of shapes.

use quorumscope_figure::draw::message as draw;
use quorumscope_lab::trace::face::{MessageFace, MessageKind, Subjects};
use yew::prelude::*;

use super::canvas::{canvas, sign};
use crate::scene::geometry::Point;

/// A message at a place of the stage.
pub fn message(face: &MessageFace, at: Point) -> Html {
    canvas(&[draw::symbol(face, draw::ink(face), at, 1.0)], &Callback::noop())
}

/// The subject of a vote, beside its letter.
pub fn tag(subjects: &Subjects, face: &MessageFace, _: Point) -> Html {
    canvas(subjects.tag(face).map(draw::tag).as_slice(), &Callback::noop())
}

/// A message's kind as a legend shows it: without a term.
pub fn sample(kind: MessageKind) -> Html {
    sign(&[draw::sample(kind, Point::default(), 1.0)])
}
