//! Shows a share link's note.

use yew::prelude::*;

use super::text;
use crate::app::App;
use crate::model::Action;
use crate::parts::click_handler;
use crate::parts::icons::{Icon, glyph};
use crate::text::CLOSE;

impl App {
    /// The note attached to a share link, until the user closes it.
    pub(crate) fn note(&self) -> Html {
        if self.model.player().note.is_empty() {
            return Html::default();
        }
        let close = click_handler(&self.on_action, Action::Note(String::new()));
        html! {
            <aside class="from-link" aria-label={text::NOTE_LABEL} data-testid="shared-note">
                <span>{ &self.model.player().note }</span>
                <button class="square small" data-testid="note-close" aria-label={CLOSE} onclick={close}>{ glyph(Icon::Close) }</button>
            </aside>
        }
    }
}
