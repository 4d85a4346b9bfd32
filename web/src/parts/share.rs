//! How is a run given to others?
//!
//! A link that opens this very moment, perhaps with a note and in lecture mode,
//! or a file of what was recorded. The note is plain text wherever it is shown.

use quorumscope_lab::scenario::share::MAX_NOTE;
use yew::prelude::*;

use super::icons::{Icon, glyph};
use crate::js;
use crate::model::Action;
use crate::parts::emits;
use crate::words::{inspect, share as words};

/// The dialog, over everything else. A link holds a scenario: a run without one can only be saved.
pub fn share(note: &str, lecture: bool, has_scenario: bool, on: &Callback<Action>) -> Html {
    let close = emits(on, Action::Sheet(None));
    let submit = {
        let on = on.clone();
        Callback::from(move |event: SubmitEvent| {
            event.prevent_default();
            on.emit(Action::Note(js::text_of("#note")));
            on.emit(Action::Share { lecture: js::is_there("#in-lecture:checked") });
            on.emit(Action::Sheet(None));
        })
    };
    let save = {
        let on = on.clone();
        Callback::from(move |_: MouseEvent| {
            on.emit(Action::Sheet(None));
            on.emit(Action::SaveTrace);
        })
    };
    let stay = Callback::from(|event: MouseEvent| event.stop_propagation());
    html! {
        <div class="veil" onclick={close.clone()}>
            <section class="help share" role="dialog" aria-modal="true" aria-label={words::TITLE} onclick={stay} data-testid="share-dialog">
                <header><h2>{ words::TITLE }</h2>
                    <button class="square" aria-label={inspect::CLOSE} onclick={close}>{ glyph(Icon::Close) }</button>
                </header>
                if !has_scenario { <p data-testid="no-link">{ words::NO_LINK }</p><button class="primary" data-testid="save-trace" onclick={save}>{ words::SAVE }</button> }
                else { <form onsubmit={submit}>
                    <label for="note">{ words::NOTE }</label>
                    <textarea id="note" data-testid="note" rows="3" maxlength={MAX_NOTE.to_string()} placeholder={words::NOTE_EXAMPLE} defaultvalue={note.to_owned()} />
                    <label class="tick"><input type="checkbox" id="in-lecture" data-testid="in-lecture" checked={lecture} />{ words::LECTURE }</label>
                    <button class="primary" type="submit" data-testid="copy-link">{ glyph(Icon::Link) }{ words::COPY }</button>
                    <button type="button" data-testid="save-trace" onclick={save}>{ words::SAVE }</button>
                </form> }
            </section>
        </div>
    }
}
