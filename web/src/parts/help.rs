//! The laboratory's part of the help sheet: the meaning of the signs. The shell lists the keys above it.

use quorumscope_figure::draw::message::sample;
use quorumscope_lab::trace::face::MessageKind;
use yew::prelude::*;

use super::canvas::sign;
use crate::scene::geometry::Point;
use crate::words::help as words;

/// The signs and the messages.
pub fn signs() -> Html {
    html! {
        <>
            <h3>{ words::SIGNS_TITLE }</h3>
            <dl class="signs">
                { for words::SIGNS.iter().map(|(sign, what)| html! { <div key={*sign}><dt>{ *sign }</dt><dd>{ *what }</dd></div> }) }
            </dl>
            <h3>{ words::MESSAGES_TITLE }</h3>
            <dl class="signs messages" data-testid="help-messages">
                { for MessageKind::all().map(|kind| html! { <div><dt>{ sign(&[sample(kind, Point::default(), 1.0)]) }</dt><dd>{ kind.help() }</dd></div> }) }
            </dl>
        </>
    }
}
