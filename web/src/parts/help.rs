//! The laboratory's section of the help dialog: the symbol legend. The shell lists the keyboard shortcuts above it.

use quorumscope_figure::draw::message::sample;
use quorumscope_lab::presentation::view_model::MessageKind;
use yew::prelude::*;

use super::canvas::legend_icon;
use crate::scene::geometry::Point;
use crate::words::help as words;

/// Renders the legend of symbols and message kinds.
pub fn symbol_legend() -> Html {
    let message_row = |kind: MessageKind| {
        let icon = legend_icon(&[sample(kind, Point::default(), 1.0)]);
        html! { <div><dt>{ icon }</dt><dd>{ kind.help() }</dd></div> }
    };
    html! {
        <>
            <h3>{ words::SYMBOLS_TITLE }</h3>
            <dl class="signs">
                { for words::SYMBOLS.iter().map(|(symbol, meaning)| html! { <div key={*symbol}><dt>{ *symbol }</dt><dd>{ *meaning }</dd></div> }) }
            </dl>
            <h3>{ words::MESSAGES_TITLE }</h3>
            <dl class="signs messages" data-testid="help-messages">
                { for MessageKind::all().map(message_row) }
            </dl>
        </>
    }
}
