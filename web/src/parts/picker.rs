//! The scenario picker.
//!
//! It follows the ARIA combobox pattern: the focus stays in the field, the arrow keys highlight an option, Enter opens
//! it, and Escape closes the list. The filter also matches scenario aliases and the site's other pages.

use core::cell::RefCell;
use std::rc::Rc;

use quorumscope_lab::scenario::ProtocolName;
use yew::prelude::*;

use super::pages;
use crate::document::Document;
use crate::js;
use crate::model::Action;
use crate::scenarios::{self, BuiltInScenario};
use crate::words::bar as texts;

const FIELD: &str = "scenario";

/// The props of the picker.
#[derive(PartialEq)]
pub struct Props {
    /// The name of the run.
    pub name: String,
    /// The filter text and the highlighted index. `None` while the list is closed.
    pub list: Option<(String, usize)>,
    /// Callback that dispatches actions to the model.
    pub on: Callback<Action>,
}

/// The name of a scenario's group.
fn group(built: &BuiltInScenario) -> &'static str {
    built.protocol().presentation().title
}

/// The matching scenarios, in the order of their groups.
fn fitting(typed: &str) -> Vec<&'static BuiltInScenario> {
    let of = |protocol| scenarios::all().filter(move |built| built.protocol() == protocol);
    let all = ProtocolName::ALL.into_iter().flat_map(of);
    all.filter(|built| built.fits(typed)).collect()
}

/// The state that the event handlers of one render share.
struct Handlers {
    name: String,
    /// [`Props::list`], with the changes since the render. Several keys can arrive before the next one.
    list: RefCell<Option<(String, usize)>>,
    on: Callback<Action>,
}

impl Handlers {
    fn is_open(&self) -> bool {
        self.list.borrow().is_some()
    }

    fn set_list(&self, list: Option<(String, usize)>) {
        js::field::set_value(FIELD, list.as_ref().map_or(&self.name, |(typed, _)| typed));
        self.list.replace(list.clone());
        self.on.emit(Action::List(list));
    }

    /// Opens a scenario. The choice is complete, so the keys return to the page, where Space plays the run.
    fn choose(&self, built: &BuiltInScenario) {
        self.set_list(None);
        self.on.emit(Action::Open { scenario: Document::from(built.toml).prolonged(), at: None });
        js::leave_field(&["INPUT"]);
    }

    fn on_key(&self, event: &KeyboardEvent) {
        let key = event.key();
        if !matches!(key.as_str(), "ArrowDown" | "ArrowUp" | "Enter") {
            return;
        }
        let is_open = self.is_open();
        let (typed, marked) = self.list.borrow().clone().unwrap_or_default();
        let found = fitting(&typed);
        let pages = pages::fitting(&typed);
        let last = (found.len() + pages.len()).saturating_sub(1);
        let mark = match key.as_str() {
            "ArrowDown" if is_open && marked < last => marked + 1,
            "ArrowDown" => 0,
            "ArrowUp" if is_open => marked.checked_sub(1).unwrap_or(last),
            "Enter" if is_open => {
                if let Some(built) = found.get(marked) {
                    self.choose(built);
                } else if let Some(page) = pages.get(marked - found.len()) {
                    js::shell::go_to(page.0);
                }
                return;
            }
            _ => return,
        };
        event.prevent_default();
        self.set_list(Some((typed, mark)));
    }
}

/// The field with the name of the run, and below it the list while it is open.
pub fn picker(props: &Props) -> Html {
    let handlers =
        Rc::new(Handlers { name: props.name.clone(), list: RefCell::new(props.list.clone()), on: props.on.clone() });
    let (typed, marked) = props.list.clone().unwrap_or_default();
    let is_open = props.list.is_some();
    let found = if is_open { fitting(&typed) } else { Vec::new() };
    // The pages follow the scenarios in the list.
    let pages = pages::fitting(&typed);
    let page = marked.checked_sub(found.len()).and_then(|place| pages.get(place).copied());
    let input = {
        let handlers = Rc::clone(&handlers);
        Callback::from(move |_: InputEvent| handlers.set_list(Some((js::field::value(FIELD), 0))))
    };
    let click = {
        let handlers = Rc::clone(&handlers);
        Callback::from(move |_: MouseEvent| {
            if !handlers.is_open() {
                handlers.set_list(Some((String::new(), 0)));
            }
        })
    };
    let leave = {
        let handlers = Rc::clone(&handlers);
        Callback::from(move |_: FocusEvent| {
            if handlers.is_open() {
                handlers.set_list(None);
            }
        })
    };
    let key = {
        let handlers = Rc::clone(&handlers);
        Callback::from(move |event: KeyboardEvent| handlers.on_key(&event))
    };
    let running = scenarios::by_name(&props.name).map(|built| built.id);
    let option = |place: usize| {
        let handlers = Rc::clone(&handlers);
        let built = found[place];
        let choose = Callback::from(move |_: MouseEvent| handlers.choose(built));
        html! {
            <div role="option" id={format!("scenario-{}", built.id)} aria-selected={(place == marked).to_string()} onclick={choose}>
                { built.title }
            </div>
        }
    };
    let mut places = 0..found.len();
    let mut groups = found.chunk_by(|one, other| group(one) == group(other)).map(|some| {
        let name = group(some[0]);
        html! {
            <div role="group" aria-label={name}><p aria-hidden="true">{ name }</p>{ for places.by_ref().take(some.len()).map(option) }</div>
        }
    });
    html! {
        <div class="pick scenario"><label for="scenario">{ texts::SCENARIO }</label>
            <input id="scenario" role="combobox" aria-expanded={is_open.to_string()} aria-controls="scenarios" aria-autocomplete="list" autocomplete="off" spellcheck="false"
                aria-activedescendant={found.get(marked).map(|built| format!("scenario-{}", built.id)).or(page.map(pages::id))} data-testid={FIELD} data-running={running}
                placeholder={texts::SEARCH} value={if is_open { typed.clone() } else { props.name.clone() }} oninput={input} onclick={click} onfocusout={leave} onkeydown={key} />
            if is_open {
                // Keep the focus in the field; otherwise the list would close before the click arrives.
                <div id="scenarios" role="listbox" aria-label={texts::SCENARIO} onmousedown={Callback::from(|event: MouseEvent| event.prevent_default())}>
                    { for groups.by_ref() }
                    { pages::options(&pages, page) }
                    if found.is_empty() && pages.is_empty() { <p role="status">{ texts::NOT_FOUND }</p> }
                </div>
            }
        </div>
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filter_narrows_list_and_keeps_groups() {
        let all = fitting("");
        assert_eq!(all.len(), scenarios::all().count());
        let mut groups: Vec<&str> = all.iter().map(|built| group(built)).collect();
        groups.dedup();
        assert_eq!(groups, ["Raft", "PBFT", "HotStuff", "Hybrid", "Multi-Paxos"]);
        let some = fitting("network partition");
        assert!(some.len() > 1 && some.len() < all.len() / 2);
    }
}
