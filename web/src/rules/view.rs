//! The rule switches, the rule list, and the status bar below the stage.
//!
//! The status bar shows the disabled rules, the progress of the counterexample search, and the pinned counterexample.

use quorumscope_core::internal::small_sort;
use quorumscope_core::rules::{Description, Rule, RuleKind, Topic};
use yew::prelude::*;

use super::captions::CaptionKind;
use super::captions::view::caption_list;
use super::extensions::model::Extension;
use super::model::{PinOrigin, PinnedViolation, Search, SearchAction, fallback_witness_rule};
use super::{catalogue, text};
use crate::compare::model::{CompareWith, PairAction};
use crate::document::Document;
use crate::js;
use crate::model::Action;
use crate::parts::click_handler;
use crate::parts::icons::{Icon, glyph};
use crate::text::CLOSE;

/// The selector of the list's dialog.
pub const LIST_DIALOG: &str = "#rules";

/// The switches of the open run.
#[derive(Clone, PartialEq)]
pub struct Switches {
    /// The scenario, which has the protocol and the rules that are off.
    pub scenario: Document,
    /// Whether the switches are enabled. They are read-only for a trace file.
    pub is_editable: bool,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

impl Switches {
    fn protocol_has_rule(&self, rule: Rule) -> bool {
        self.scenario.parsed().is_some_and(|scenario| scenario.protocol.has_rule(rule))
    }

    fn search_button(&self, text: &'static str, test_id: &'static str, action: SearchAction) -> Html {
        let class = matches!(action, SearchAction::Find | SearchAction::Caption(_)).then_some("primary");
        html! { <button {class} data-testid={test_id} onclick={click_handler(&self.on_action, Action::Search(action))}>{ text }</button> }
    }

    /// Renders a rule's switch and description, followed by its citation if `with_citation`.
    fn render_switch(&self, rule: Rule, with_citation: bool) -> Html {
        let is_on = !self.scenario.disabled_rules().contains(&rule);
        let Description { sentence, citation, .. } = *rule.description();
        let onclick = click_handler(&self.on_action, Action::Search(SearchAction::Switch(rule, !is_on)));
        let is_unused = matches!(rule, Rule::CheckQuorum | Rule::VoteLease)
            && self.scenario.parsed().and_then(|scenario| Extension::CheckQuorum.nodes_using(scenario)) == Some(0);
        html! {
            <button key={rule.name()} class="rule" role="switch" aria-checked={is_on.to_string()} disabled={!self.is_editable} data-rule={rule.name()} title={rule.name()} {onclick}>
                <i></i>
                <span>
                    if !is_on { <b aria-hidden="true">{ text::OFF }</b>{ " " } }
                    { sentence }
                    if with_citation && !citation.is_empty() { { " " }<cite>{ citation }</cite> }
                    if rule.kind() == RuleKind::Liveness { { " " }<em>{ text::LIVENESS }</em> }
                    if is_unused { { " " }<em>{ text::NEEDS_CHECK_QUORUM }</em> }
                </span>
            </button>
        }
    }

    /// The switches of the rules that an explanation names.
    pub fn render_named(&self, names: &[&str]) -> Html {
        let rules = names
            .iter()
            .filter_map(|name| Rule::named(name))
            .filter(|rule| self.is_editable && self.protocol_has_rule(*rule));
        small_sort::distinct(rules).into_iter().map(|rule| self.render_switch(rule, false)).collect()
    }
}

/// The list of the protocol's rules. The browser keeps the dialog closed until `js::dialog::open`.
pub fn list_dialog(switches: &Switches) -> Html {
    if !switches.is_editable {
        return Html::default();
    }
    let Some(scenario) = switches.scenario.parsed() else { return Html::default() };

    let main_rules: Vec<Rule> = catalogue::main_rules(scenario.protocol).collect();
    let other_rules = |topic: &Topic| -> Vec<Rule> {
        topic
            .rules
            .iter()
            .map(|description| description.rule)
            .filter(|rule| switches.protocol_has_rule(*rule) && !main_rules.contains(rule))
            .collect()
    };
    let topics: Vec<_> = Topic::all().map(|topic| (topic.title, other_rules(topic))).collect();
    let folded_rules = || topics.iter().flat_map(|(_, rules)| rules);
    let folded_off_count = folded_rules().filter(|rule| scenario.rules_off.contains(rule)).count();
    let summary = text::folded_rules_label(folded_rules().count(), folded_off_count);

    let group = |topic: &'static str, rules: &[Rule]| {
        html! { <div role="group" aria-label={topic}><h3>{ topic }</h3><div>{ for rules.iter().map(|rule| switches.render_switch(*rule, true)) }</div></div> }
    };
    let on_find = switches.on_action.reform(|_: MouseEvent| {
        js::dialog::close(LIST_DIALOG);
        Action::Search(SearchAction::Find)
    });
    let on_close = Callback::from(|_: MouseEvent| js::dialog::close(LIST_DIALOG));
    // The content fills the dialog, so only a click on the backdrop reaches the dialog's close handler.
    let stop_propagation = Callback::from(|event: MouseEvent| event.stop_propagation());
    html! {
        <dialog id="rules" aria-labelledby="rules-title" onclick={on_close.clone()}><div onclick={stop_propagation}>
            <div class="head">
                <h2 id="rules-title">{ text::list_title(scenario.protocol) }</h2>
                <button class="square" aria-label={CLOSE} data-testid="close-rules" onclick={on_close}>{ glyph(Icon::Close) }</button>
                <p>{ text::INTRODUCTION }</p>
            </div>
            <div class="topics">
                { group(text::MAIN_HEADING, &main_rules) }
                <details><summary data-testid="more-rules">{ summary }</summary>
                    { for topics.iter().filter(|(_, rules)| !rules.is_empty()).map(|(topic, rules)| group(topic, rules)) }
                </details>
            </div>
            <div class="foot">
                if !scenario.rules_off.is_empty() { <b>{ text::disabled_count_label(scenario.rules_off.len()) }</b> }
                <button class="primary" data-testid="find-from-list" onclick={on_find}>{ text::FIND }</button>
            </div>
        </div></dialog>
    }
}

/// The props of the status bar.
#[derive(PartialEq)]
pub struct StatusBarProps {
    /// The switches.
    pub switches: Switches,
    /// The search.
    pub search: Option<Search>,
    /// The violation of the open run.
    pub pin: Option<PinnedViolation>,
    /// The number of the pin's captions that the cursor has reached.
    pub reached_captions: usize,
}

/// Renders the status bar below the stage. It is empty while all rules are enabled and there is no search or pin.
pub fn status_bar(props: &StatusBarProps) -> Html {
    let StatusBarProps { switches, search, pin, reached_captions } = props;
    let disabled_rules = switches.scenario.disabled_rules();
    if disabled_rules.is_empty() && search.is_none() && pin.is_none() {
        return Html::default();
    }

    let is_busy = search.as_ref().is_some_and(|search| search.phase.is_busy());
    let pin = if search.is_none() { pin.as_ref() } else { None };
    let rule_with_witness = match pin {
        Some(pin) if matches!(pin.origin, PinOrigin::Search { .. }) => fallback_witness_rule(&pin.blamed),
        Some(_) | None => None,
    };
    let is_witness = pin.is_some_and(|pin| matches!(pin.origin, PinOrigin::Witness { runs: 0 }));
    let is_violated = pin.is_some_and(|pin| {
        pin.counterexample.captions.iter().take(*reached_captions).any(|caption| caption.kind == CaptionKind::Violation)
    });

    // One button changes its function, so that it keeps the keyboard focus from the search to the last caption.
    let main_button = match pin {
        _ if is_busy => switches.search_button(text::CANCEL, "cancel-search", SearchAction::Cancel),
        Some(pin) if *reached_captions == pin.counterexample.captions.len() => {
            switches.search_button(text::REPLAY, "replay", SearchAction::Replay)
        }
        Some(_) => switches.search_button(text::NEXT, "next-caption", SearchAction::Caption(*reached_captions)),
        None => switches.search_button(text::FIND, "find", SearchAction::Find),
    };
    let other_buttons = html! {
        <>
            if let Some(rule) = pin.map_or(disabled_rules, |pin| &pin.blamed).first() {
                <button data-testid="compare-rule" onclick={click_handler(&switches.on_action, Action::Pair(PairAction::Open(CompareWith::Rule(*rule))))}>{ text::COMPARE }</button>
            }
            if let Some(rule) = rule_with_witness {
                <button title={text::WITNESS_TOOLTIP} data-testid="play-witness" onclick={click_handler(&switches.on_action, Action::Search(SearchAction::Witness(rule)))}>{ text::WITNESS }</button>
            }
            if is_witness {
                <button title={text::SEARCH_TOOLTIP} data-testid="search-runs" onclick={click_handler(&switches.on_action, Action::Search(SearchAction::Search))}>{ text::SEARCH }</button>
            }
        </>
    };
    html! {
        <section class={classes!("breaking", pin.map(|_| "pinned"), is_violated.then_some("reached"))} aria-label={text::STATUS_BAR_LABEL} data-testid="breaking">
            <div class="told">
                <div role="status" aria-busy={is_busy.to_string()}>
                    if let Some(pin) = pin { { pin_headline(pin) } }
                    if let Some(search) = search { <p class={classes!("searching", is_busy.then_some("busy"))} data-testid="search-state">{ text::search_status(search) }</p> }
                </div>
                if let Some(pin) = pin { { caption_list(&pin.counterexample.captions, *reached_captions, &switches.on_action) } }
                <div class="rules-off" data-testid="rule-off">{ for disabled_rules.iter().map(|rule| switches.render_switch(*rule, true)) }</div>
            </div>
            if switches.is_editable {
                <div class="doing">
                    { main_button }
                    if let Some(pin) = pin {
                        <details><summary data-testid="pin-origin">{ text::OTHER_RUNS }</summary><div><p class="origin">{ text::origin_description(pin) }</p>{ other_buttons }</div></details>
                    } else if !is_busy { { other_buttons } }
                    if search.is_some() && !is_busy {
                        <button class="square" aria-label={CLOSE} onclick={click_handler(&switches.on_action, Action::Search(SearchAction::Cancel))}>{ glyph(Icon::Close) }</button>
                    }
                </div>
            }
        </section>
    }
}

fn pin_headline(pin: &PinnedViolation) -> Html {
    let origin = match pin.origin {
        PinOrigin::Search { .. } => "search",
        PinOrigin::Witness { .. } => "witness",
        PinOrigin::Expected => "expected",
    };
    html! {
        <div data-testid="pin" data-origin={origin}>
            <p><strong title={text::violation_summary(&pin.counterexample)}>{ text::headline(&pin.counterexample) }</strong></p>
        </div>
    }
}
