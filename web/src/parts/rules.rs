//! The rule switches, the rule list, and the status bar below the stage.
//!
//! The status bar shows the disabled rules, the progress of the counterexample search, and the pinned counterexample.

use quorumscope_core::rules::{Rule, RuleKind};
use yew::prelude::*;

use super::captions::captions;
use super::emits;
use super::icons::{Icon, glyph};
use crate::document::Document;
use crate::js;
use crate::model::Action;
use crate::model::breaking::{PinOrigin, PinnedViolation, Search, SearchAction, witnessed};
use crate::model::extensions::Extension;
use crate::model::pair::{CompareWith, PairAction};
use crate::source::captions::CaptionKind;
use crate::words::{inspect, rules as words};

/// The selector of the list's dialog.
pub const LIST: &str = "#rules";

/// The switches of the open run.
#[derive(Clone, PartialEq)]
pub struct Switches {
    /// The scenario, which has the protocol and the rules that are off.
    pub scenario: Document,
    /// Whether the switches are enabled. They are read-only for a trace file.
    pub movable: bool,
    /// Callback that dispatches actions to the model.
    pub on: Callback<Action>,
}

impl Switches {
    fn has(&self, rule: Rule) -> bool {
        self.scenario.parsed().is_some_and(|scenario| scenario.protocol.has_rule(rule))
    }

    fn button(&self, text: &'static str, name: &'static str, action: SearchAction) -> Html {
        let class = matches!(action, SearchAction::Find | SearchAction::Caption(_)).then_some("primary");
        html! { <button {class} data-testid={name} onclick={emits(&self.on, Action::Break(action))}>{ text }</button> }
    }

    /// Renders a rule's switch and description, followed by its citation if `with_citation`.
    fn switch(&self, rule: Rule, with_citation: bool) -> Html {
        let (is_on, (sentence, section)) = (!self.scenario.off().contains(&rule), words::description(rule));
        let onclick = emits(&self.on, Action::Break(SearchAction::Switch(rule, !is_on)));
        let is_unused = matches!(rule, Rule::CheckQuorum | Rule::VoteLease)
            && self.scenario.parsed().and_then(|scenario| Extension::CheckQuorum.nodes_using(scenario)) == Some(0);
        html! {
            <button key={rule.name()} class="rule" role="switch" aria-checked={is_on.to_string()} disabled={!self.movable} data-rule={rule.name()} title={rule.name()} {onclick}>
                <i></i>
                <span>
                    if !is_on { <b aria-hidden="true">{ words::OFF }</b>{ " " } }
                    { sentence }
                    if with_citation && !section.is_empty() { { " " }<cite>{ section }</cite> }
                    if rule.kind() == RuleKind::Liveness { { " " }<em>{ words::LIVENESS }</em> }
                    if is_unused { { " " }<em>{ words::NEEDS_CHECK_QUORUM }</em> }
                </span>
            </button>
        }
    }

    /// The switches of the rules that an explanation names.
    pub fn beside(&self, names: &[&str]) -> Html {
        let rules = names.iter().filter_map(|name| Rule::named(name)).filter(|rule| self.movable && self.has(*rule));
        quorumscope_core::internal::small_sort::distinct(rules)
            .into_iter()
            .map(|rule| self.switch(rule, false))
            .collect()
    }
}

/// The list of the protocol's rules. The browser keeps the dialog closed until `js::dialog::open`.
pub fn list(switches: &Switches) -> Html {
    if !switches.movable {
        return Html::default();
    }
    let Some(scenario) = switches.scenario.parsed() else { return Html::default() };

    let main: Vec<Rule> = words::main(scenario.protocol).collect();
    let other_rules = |rules: &[words::RuleText]| -> Vec<Rule> {
        rules.iter().map(|text| text.0).filter(|rule| switches.has(*rule) && !main.contains(rule)).collect()
    };
    let topics: Vec<_> = words::TOPICS.iter().map(|(topic, rules)| (*topic, other_rules(rules))).collect();
    let folded_rules = || topics.iter().flat_map(|(_, rules)| rules);
    let folded_off_count = folded_rules().filter(|rule| scenario.rules_off.contains(rule)).count();
    let summary = words::more(folded_rules().count(), folded_off_count);

    let group = |topic: &'static str, rules: &[Rule]| {
        html! { <div role="group" aria-label={topic}><h3>{ topic }</h3><div>{ for rules.iter().map(|rule| switches.switch(*rule, true)) }</div></div> }
    };
    let find = switches.on.reform(|_: MouseEvent| {
        js::dialog::close(LIST);
        Action::Break(SearchAction::Find)
    });
    let close = Callback::from(|_: MouseEvent| js::dialog::close(LIST));
    // The content fills the dialog, so only a click on the backdrop reaches the dialog's close handler.
    let stop_propagation = Callback::from(|event: MouseEvent| event.stop_propagation());
    html! {
        <dialog id="rules" aria-labelledby="rules-title" onclick={close.clone()}><div onclick={stop_propagation}>
            <div class="head">
                <h2 id="rules-title">{ words::title(scenario.protocol) }</h2>
                <button class="square" aria-label={inspect::CLOSE} data-testid="close-rules" onclick={close}>{ glyph(Icon::Close) }</button>
                <p>{ words::INTRODUCTION }</p>
            </div>
            <div class="topics">
                { group(words::MAIN_HEADING, &main) }
                <details><summary data-testid="more-rules">{ summary }</summary>
                    { for topics.iter().filter(|(_, rules)| !rules.is_empty()).map(|(topic, rules)| group(topic, rules)) }
                </details>
            </div>
            <div class="foot">
                if !scenario.rules_off.is_empty() { <b>{ words::off(scenario.rules_off.len()) }</b> }
                <button class="primary" data-testid="find-from-list" onclick={find}>{ words::FIND }</button>
            </div>
        </div></dialog>
    }
}

/// The props of the strip.
#[derive(PartialEq)]
pub struct StripProps {
    /// The switches.
    pub switches: Switches,
    /// The search.
    pub search: Option<Search>,
    /// The violation of the open run.
    pub pin: Option<PinnedViolation>,
    /// The number of the pin's captions that the cursor has reached.
    pub reached: usize,
}

/// Renders the status bar below the stage. It is empty while all rules are enabled and there is no search or pin.
pub fn strip(props: &StripProps) -> Html {
    let StripProps { switches, search, pin, reached } = props;
    let off = switches.scenario.off();
    if off.is_empty() && search.is_none() && pin.is_none() {
        return Html::default();
    }

    let is_busy = search.as_ref().is_some_and(|search| search.phase.is_busy());
    let pin = if search.is_none() { pin.as_ref() } else { None };
    let witness =
        pin.filter(|pin| matches!(pin.origin, PinOrigin::Search { .. })).and_then(|pin| witnessed(&pin.blamed));
    let is_witness = pin.is_some_and(|pin| matches!(pin.origin, PinOrigin::Witness { runs: 0 }));
    let is_violated = pin.is_some_and(|pin| {
        pin.found.captions.iter().take(*reached).any(|caption| caption.kind == CaptionKind::Violation)
    });

    // One button changes its function, so that it keeps the keyboard focus from the search to the last caption.
    let main_button = match pin {
        _ if is_busy => switches.button(words::CANCEL, "cancel-search", SearchAction::Cancel),
        Some(pin) if *reached == pin.found.captions.len() => {
            switches.button(words::REPLAY, "replay", SearchAction::Replay)
        }
        Some(_) => switches.button(words::NEXT, "next-caption", SearchAction::Caption(*reached)),
        None => switches.button(words::FIND, "find", SearchAction::Find),
    };
    let other_buttons = html! {
        <>
            if let Some(rule) = pin.map_or(off, |pin| &pin.blamed).first() {
                <button data-testid="compare-rule" onclick={emits(&switches.on, Action::Pair(PairAction::Open(CompareWith::Rule(*rule))))}>{ words::COMPARE }</button>
            }
            if let Some(rule) = witness {
                <button title={words::WITNESS_TITLE} data-testid="play-witness" onclick={emits(&switches.on, Action::Break(SearchAction::Witness(rule)))}>{ words::WITNESS }</button>
            }
            if is_witness {
                <button title={words::SEARCH_TITLE} data-testid="search-runs" onclick={emits(&switches.on, Action::Break(SearchAction::Search))}>{ words::SEARCH }</button>
            }
        </>
    };
    html! {
        <section class={classes!("breaking", pin.map(|_| "pinned"), is_violated.then_some("reached"))} aria-label={words::REGION} data-testid="breaking">
            <div class="told">
                <div role="status" aria-busy={is_busy.to_string()}>
                    if let Some(pin) = pin { { pinned(pin) } }
                    if let Some(search) = search { <p class={classes!("searching", is_busy.then_some("busy"))} data-testid="search-state">{ words::search(search) }</p> }
                </div>
                if let Some(pin) = pin { { captions(&pin.found.captions, *reached, &switches.on) } }
                <div class="rules-off" data-testid="rule-off">{ for off.iter().map(|rule| switches.switch(*rule, true)) }</div>
            </div>
            if switches.movable {
                <div class="doing">
                    { main_button }
                    if let Some(pin) = pin {
                        <details><summary data-testid="pin-origin">{ words::ORIGIN }</summary><div><p class="origin">{ words::origin(pin) }</p>{ other_buttons }</div></details>
                    } else if !is_busy { { other_buttons } }
                    if search.is_some() && !is_busy {
                        <button class="square" aria-label={inspect::CLOSE} onclick={emits(&switches.on, Action::Break(SearchAction::Cancel))}>{ glyph(Icon::Close) }</button>
                    }
                </div>
            }
        </section>
    }
}

fn pinned(pin: &PinnedViolation) -> Html {
    let origin = match pin.origin {
        PinOrigin::Search { .. } => "search",
        PinOrigin::Witness { .. } => "witness",
        PinOrigin::Expected => "expected",
    };
    html! {
        <div data-testid="pin" data-origin={origin}>
            <p><strong title={words::happens(&pin.found)}>{ words::headline(&pin.found) }</strong></p>
        </div>
    }
}
