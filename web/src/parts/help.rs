//! The laboratory's section of the help dialog: the symbol legend. The shell lists the keyboard shortcuts above it.

use quorumscope_figure::draw::message::sample;
use quorumscope_lab::presentation::view_model::MessageKind;
use yew::prelude::*;

use super::canvas::legend_icon;
use crate::scene::geometry::Point;
use crate::words::help as words;

/// Renders the legend of symbols and message kinds.
pub fn signs() -> Html {
    html! {
        <>
            <h3>{ words::SIGNS_TITLE }</h3>
            <dl class="signs">
                { for words::SIGNS.iter().map(|(sign, what)| html! { <div key={*sign}><dt>{ *sign }</dt><dd>{ *what }</dd></div> }) }
            </dl>
            <h3>{ words::MESSAGES_TITLE }</h3>
            <dl class="signs messages" data-testid="help-messages">
                { for MessageKind::all().map(|kind| html! { <div><dt>{ legend_icon(&[sample(kind, Point::default(), 1.0)]) }</dt><dd>{ kind.help() }</dd></div> }) }
            </dl>
        </>
    }
}
