//! The scenario picker.
//!
//! It follows the ARIA combobox pattern: the focus stays in the field, the arrow keys highlight an option, Enter opens
//! it, and Escape closes the list. `search` finds the options.

use core::cell::RefCell;
use std::rc::Rc;

use yew::prelude::*;

use super::search::{Hit, Target, search};
use super::text;
use crate::document::Document;
use crate::lesson::model::LessonAction;
use crate::model::Action;
use crate::{js, lessons, scenarios};

const SEARCH_FIELD: &str = "scenario";

/// The props of the picker.
#[derive(PartialEq)]
pub struct Props {
    /// The field's label.
    pub label: &'static str,
    /// The name of the run.
    pub name: String,
    /// The filter text and the highlighted index. `None` while the list is closed.
    pub list: Option<(String, usize)>,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// The state that the event handlers of one render share.
struct Handlers {
    name: String,
    /// [`Props::list`], with the changes since the render. Several keys can arrive before the next one.
    list: RefCell<Option<(String, usize)>>,
    on_action: Callback<Action>,
}

impl Handlers {
    fn is_open(&self) -> bool {
        self.list.borrow().is_some()
    }

    fn set_list(&self, list: Option<(String, usize)>) {
        js::field::set_value(SEARCH_FIELD, list.as_ref().map_or(&self.name, |(query, _)| query));
        self.list.replace(list.clone());
        self.on_action.emit(Action::ScenarioList(list));
    }

    /// Opens a result. The choice is complete, so the keys return to the page, where Space plays the run.
    fn choose(&self, target: &Target) {
        self.set_list(None);
        match target {
            Target::Scenario(built_in) => {
                self.on_action.emit(Action::Open { scenario: Document::from(built_in.toml).prolonged(), at: None });
            }
            Target::Link(url) => {
                // The address does not change if its page is already open behind the list of lessons.
                if url.starts_with(lessons::link::PREFIX) {
                    self.on_action.emit(Action::Lesson(LessonAction::List(false)));
                }
                js::shell::navigate(url);
            }
        }
        js::blur_if_matching("input");
    }

    fn on_key(&self, event: &KeyboardEvent) {
        let key = event.key();
        if !matches!(key.as_str(), "ArrowDown" | "ArrowUp" | "Enter") {
            return;
        }
        let is_open = self.is_open();
        let (query, highlighted) = self.list.borrow().clone().unwrap_or_default();
        let hits = search(&query);
        let last_index = hits.len().saturating_sub(1);
        let next_highlight = match key.as_str() {
            "ArrowDown" if is_open && highlighted < last_index => highlighted + 1,
            "ArrowDown" => 0,
            "ArrowUp" if is_open => highlighted.checked_sub(1).unwrap_or(last_index),
            "Enter" if is_open => {
                if let Some(hit) = hits.get(highlighted) {
                    self.choose(&hit.target);
                }
                return;
            }
            _ => return,
        };
        event.prevent_default();
        self.set_list(Some((query, next_highlight)));
    }
}

/// The field with the name of the run, and below it the list while it is open.
pub fn picker(props: &Props) -> Html {
    let handlers = Rc::new(Handlers {
        name: props.name.clone(),
        list: RefCell::new(props.list.clone()),
        on_action: props.on_action.clone(),
    });
    let (query, highlighted) = props.list.clone().unwrap_or_default();
    let is_open = props.list.is_some();
    let hits = if is_open { search(&query) } else { Vec::new() };
    let on_input = {
        let handlers = Rc::clone(&handlers);
        Callback::from(move |_: InputEvent| handlers.set_list(Some((js::field::value(SEARCH_FIELD), 0))))
    };
    let on_click = {
        let handlers = Rc::clone(&handlers);
        Callback::from(move |_: MouseEvent| {
            if !handlers.is_open() {
                handlers.set_list(Some((String::new(), 0)));
            }
        })
    };
    let on_focus_out = {
        let handlers = Rc::clone(&handlers);
        Callback::from(move |_: FocusEvent| {
            if handlers.is_open() {
                handlers.set_list(None);
            }
        })
    };
    let on_key_down = {
        let handlers = Rc::clone(&handlers);
        Callback::from(move |event: KeyboardEvent| handlers.on_key(&event))
    };
    let running_id = scenarios::by_name(&props.name).map(|built_in| built_in.id);
    let render_option = |index: usize| {
        let handlers = Rc::clone(&handlers);
        let hit = &hits[index];
        let target = hit.target.clone();
        let on_choose = Callback::from(move |_: MouseEvent| handlers.choose(&target));
        html! {
            <div role="option" id={hit.id()} aria-selected={(index == highlighted).to_string()} onclick={on_choose}>
                { &hit.title }
            </div>
        }
    };
    let mut indexes = 0..hits.len();
    let mut groups = hits.chunk_by(|left, right| left.group == right.group).map(|group_hits| {
        let name = group_hits[0].group;
        html! {
            <div role="group" aria-label={name}><p aria-hidden="true">{ name }</p>{ for indexes.by_ref().take(group_hits.len()).map(render_option) }</div>
        }
    });
    html! {
        <div class="pick scenario"><label for="scenario">{ props.label }</label>
            <input id="scenario" role="combobox" aria-expanded={is_open.to_string()} aria-controls="scenarios" aria-autocomplete="list" autocomplete="off" spellcheck="false"
                aria-activedescendant={hits.get(highlighted).map(Hit::id)} data-testid={SEARCH_FIELD} data-running={running_id}
                placeholder={text::SEARCH} value={if is_open { query.clone() } else { props.name.clone() }} oninput={on_input} onclick={on_click} onfocusout={on_focus_out} onkeydown={on_key_down} />
            if is_open {
                // Keep the focus in the field; otherwise the list would close before the click arrives.
                <div id="scenarios" role="listbox" aria-label={props.label} onmousedown={Callback::from(|event: MouseEvent| event.prevent_default())}>
                    { for groups.by_ref() }
                    if hits.is_empty() { <p role="status">{ text::NOT_FOUND }</p> }
                </div>
            }
        </div>
    }
}
