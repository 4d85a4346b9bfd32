//! The help sheet: the keys and the meaning of the signs.

use quorumscope_lab::trace::face::MessageKind;
use yew::prelude::*;

use super::icons::{Icon, glyph};
use super::message::sample;
use crate::model::Action;
use crate::parts::emits;
use crate::words::{help as words, inspect};

/// The help sheet, over everything else.
pub fn help(on: &Callback<Action>) -> Html {
    let close = emits(on, Action::Sheet(None));
    let stay = Callback::from(|event: MouseEvent| event.stop_propagation());
    html! {
        <div class="veil" onclick={close.clone()}>
            <section class="help" role="dialog" aria-modal="true" aria-label={words::TITLE} onclick={stay} data-testid="help">
                <header><h2>{ words::TITLE }</h2>
                    <button class="square" id="help-close" aria-label={inspect::CLOSE} onclick={close}>{ glyph(Icon::Close) }</button>
                </header>
                <p>{ words::ABOUT }{ " " }<a href="docs/" tabindex="0" data-testid="docs">{ words::DOCS }</a>{ " · " }<a href="story.html" tabindex="0" data-testid="story">{ words::STORY }</a>{ " · " }<a href="map.html" tabindex="0" data-testid="map">{ words::MAP }</a></p>
                <dl>
                    { for words::KEYS.iter().map(|(keys, what)| html! {
                        <div key={*keys}><dt>{ for keys.split("  ").map(|key| html! { <kbd>{ key }</kbd> }) }</dt><dd>{ *what }</dd></div>
                    }) }
                </dl>
                <h3>{ words::SIGNS_TITLE }</h3>
                <dl class="signs">
                    { for words::SIGNS.iter().map(|(sign, what)| html! { <div key={*sign}><dt>{ *sign }</dt><dd>{ *what }</dd></div> }) }
                </dl>
                <h3>{ words::MESSAGES_TITLE }</h3>
                <dl class="signs messages" data-testid="help-messages">
                    { for MessageKind::all().map(|kind| html! { <div><dt>{ sample(kind) }</dt><dd>{ kind.help() }</dd></div> }) }
                </dl>
            </section>
        </div>
    }
}
