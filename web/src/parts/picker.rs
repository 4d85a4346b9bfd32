//! The scenario picker.
//!
//! It follows the ARIA combobox pattern: the focus stays in the field, the arrow keys highlight an option, Enter opens
//! it, and Escape closes the list. The filter also matches scenario aliases and the site's other pages.

use quorumscope_lab::scenario::ProtocolName;
use yew::prelude::*;

use super::pages;
use crate::document::Document;
use crate::js;
use crate::model::Action;
use crate::scenarios::{self, BuiltInScenario};
use crate::words::bar as texts;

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

fn open(built: &BuiltInScenario) -> Action {
    Action::Open { scenario: Document::from(built.toml).prolonged(), at: None }
}

/// The field with the name of the run, and below it the list while it is open.
pub fn picker(props: &Props) -> Html {
    let on = &props.on;
    let search = |search: Option<(String, usize)>| {
        let on = on.clone();
        move || on.emit(Action::List(search.clone()))
    };
    let (typed, marked) = props.list.clone().unwrap_or_default();
    let is_open = props.list.is_some();
    let found = if is_open { fitting(&typed) } else { Vec::new() };
    // The pages follow the scenarios in the list.
    let pages = pages::fitting(&typed);
    let page = marked.checked_sub(found.len()).and_then(|place| pages.get(place).copied());
    let last = (found.len() + pages.len()).saturating_sub(1);
    let input = {
        let on = on.clone();
        Callback::from(move |event: InputEvent| on.emit(Action::List(Some((js::field_text(&event), 0)))))
    };
    let click = {
        let open = search(Some((String::new(), 0)));
        Callback::from(move |_: MouseEvent| {
            if !is_open {
                open()
            }
        })
    };
    let leave = {
        let close = search(None);
        Callback::from(move |_: FocusEvent| {
            if is_open {
                close()
            }
        })
    };
    let key = {
        let (on, found, typed) = (on.clone(), found.clone(), typed.clone());
        Callback::from(move |event: KeyboardEvent| {
            let mark = match event.key().as_str() {
                "ArrowDown" if !is_open => 0,
                "ArrowDown" if marked < last => marked + 1,
                "ArrowDown" => 0,
                "ArrowUp" if is_open => marked.checked_sub(1).unwrap_or(last),
                "Enter" => {
                    page.into_iter().for_each(|page| js::shell::go_to(page.0));
                    if let Some(built) = found.get(marked) {
                        on.emit(Action::List(None));
                        on.emit(open(built));
                        js::leave_field(&["INPUT"]);
                    }
                    return;
                }
                _ => return,
            };
            event.prevent_default();
            on.emit(Action::List(Some((typed.clone(), mark))));
        })
    };
    let running = scenarios::by_name(&props.name).map(|built| built.id);
    let option = |place: usize| {
        let (on, built) = (on.clone(), found[place]);
        let choose = Callback::from(move |_: MouseEvent| {
            on.emit(Action::List(None));
            on.emit(open(built));
            js::leave_field(&["INPUT"]);
        });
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
                aria-activedescendant={found.get(marked).map(|built| format!("scenario-{}", built.id)).or(page.map(pages::id))} data-testid="scenario" data-running={running}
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
