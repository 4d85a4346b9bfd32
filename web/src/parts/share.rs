//! The share dialog.
//!
//! It offers a link to the current moment, optionally with a note and in lecture mode, or a file of the records. The
//! note is always shown as plain text.

use quorumscope_lab::scenario::share::MAX_NOTE;
use yew::prelude::*;

use super::icons::{Icon, glyph};
use crate::js;
use crate::model::cursor::instant;
use crate::model::selection::Views;
use crate::model::{Action, Model};
use crate::parts::emits;
use crate::words::{inspect, share as words};

/// The dialog, over everything else. A link holds a scenario: a run without one can only be saved.
pub fn share(model: &Model, on: &Callback<Action>) -> Html {
    let (note, lecture, has_scenario) = (model.note.as_str(), model.lecture, model.scenario.parsed().is_some());
    let embed = {
        let (scenario, at, views) = (model.scenario.clone(), instant(model.cursor.time).0, model.views);
        Callback::from(move |_: MouseEvent| js::files::open_snippets(scenario.text(), at, panels(views)))
    };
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
                    <label class="tick"><input type="checkbox" id="in-lecture" data-testid="in-lecture" ~defaultChecked={lecture} />{ words::LECTURE }</label>
                    <button class="primary" type="submit" data-testid="copy-link">{ glyph(Icon::Link) }{ words::COPY }</button>
                    <button type="button" data-testid="save-trace" onclick={save}>{ words::SAVE }</button>
                    <button type="button" data-testid="embed" onclick={embed}>{ words::EMBED }</button>
                </form> }
            </section>
        </div>
    }
}

/// The panels of a figure that come closest to the page's views.
fn panels(views: Views) -> &'static str {
    match views {
        Views::Both => "ring+log",
        Views::Ring | Views::Board => "ring",
        Views::Lanes => "ring+lanes",
        Views::Log => "log",
    }
}
