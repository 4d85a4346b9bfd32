//! Components of a side-by-side comparison: the menu that opens it, each side's title, the first divergence, and
//! the list of differences between the scenarios. `metrics` has the table below the runs.

use quorumscope_core::internal::small_sort;
use quorumscope_core::rules::{Rule, RuleKind};
use quorumscope_core::types::Time;
use quorumscope_lab::scenario::ProtocolName;
use quorumscope_view::ProtocolExt as _;
use yew::prelude::*;

use super::model::{CompareWith, Difference, PairAction, ScenarioChange, ScenarioDiff, Side};
use super::text;
use crate::model::Action;
use crate::notice;
use crate::parts::click_handler;
use crate::parts::icons::{Icon, glyph};
use crate::shared::Shared;
use crate::text::format_micros;

fn pair_click_handler(on_action: &Callback<Action>, action: PairAction) -> Callback<MouseEvent> {
    click_handler(on_action, Action::Pair(action))
}

/// Renders the letter that identifies a side throughout the page.
pub fn side_badge(side: Side) -> Html {
    html! { <b class="letter-of" data-side={text::side_letter(side)}>{ text::side_letter(side) }</b> }
}

/// The props of the menu.
#[derive(PartialEq)]
pub struct MenuProps {
    /// The protocol of the open run.
    pub protocol: ProtocolName,
    /// The rules that are disabled in the open run.
    pub rules_off: Vec<Rule>,
    /// The reason why comparing with the run before the last action is unavailable, if it is.
    pub before_unavailable: Option<&'static str>,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// The button "Compare" and its menu. The browser opens and closes the menu, and moves the focus.
pub fn menu(props: &MenuProps) -> Html {
    let compare_button = |counterpart: CompareWith, test_id: String, text: &'static str, disabled: bool| {
        let on_click = crate::toolbar::view::close_menus_and_dispatch(
            &props.on_action,
            Action::Pair(PairAction::Open(counterpart)),
        );
        html! { <button data-testid={format!("compare-{test_id}")} {disabled} onclick={on_click}>{ text }</button> }
    };
    let rule_buttons = |is_listed: &dyn Fn(&Rule) -> bool| -> Html {
        let listed_rules = Rule::ALL.into_iter().filter(|rule| props.protocol.has_rule(*rule)).filter(is_listed);
        let button = |rule: Rule| {
            let sentence = rule.description().sentence;
            compare_button(CompareWith::Rule(rule), rule.name().into(), sentence, false)
        };
        listed_rules.map(button).collect()
    };
    let enabled_rule_buttons =
        |kind: RuleKind| rule_buttons(&|rule| rule.kind() == kind && !props.rules_off.contains(rule));
    let other_protocols = ProtocolName::ALL.into_iter().filter(|other| *other != props.protocol);
    html! {
        <span class="comparing">
            <button class="tool" popovertarget="compare" title={text::MENU} aria-label={text::COMPARE} data-testid="compare">{ glyph(Icon::Compare) }<span>{ text::COMPARE }</span></button>
            <section id="compare" popover="auto" aria-label={text::MENU}>
                <h2>{ text::MENU }</h2>
                <div>{ compare_button(CompareWith::Before, "before".into(), text::BEFORE, props.before_unavailable.is_some()) }</div>
                if let Some(reason) = props.before_unavailable { <p class="quiet">{ reason }</p> }
                <h3>{ text::PROTOCOL }</h3>
                <div>{ for other_protocols.map(|other| compare_button(CompareWith::Protocol(other), other.name().into(), other.presentation().title, false)) }</div>
                <h3>{ text::RULE }</h3>
                <div class="of-rules">{ rule_buttons(&|rule| props.rules_off.contains(rule)) }</div>
                { for [RuleKind::Safety, RuleKind::Liveness].map(|kind| html! {
                    <details><summary>{ text::rule_kind_heading(kind) }</summary><div class="of-rules">{ enabled_rule_buttons(kind) }</div></details>
                }) }
            </section>
        </span>
    }
}

/// The props of a side's title.
#[derive(PartialEq)]
pub struct TitleProps {
    /// The side.
    pub side: Side,
    /// The titles.
    pub setup: Shared<ScenarioDiff>,
    /// Whether this side is inspected.
    pub inspected: bool,
    /// The properties that this run has violated up to the cursor.
    pub violated: Vec<String>,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// The line above a side's picture.
pub fn title(TitleProps { side, setup, inspected, violated, on_action }: &TitleProps) -> Html {
    let title = &setup.titles[side.index()];
    let violated = small_sort::distinct(violated.iter().map(String::as_str));
    html! {
        <div class="side-title">
            <button class="plain named" aria-pressed={inspected.to_string()} title={text::inspect_tooltip(*side, title)} data-testid="side-title" onclick={pair_click_handler(on_action, PairAction::Inspect(*side))}>{ side_badge(*side) }<span>{ title }</span></button>
            if violated.is_empty() { <span class="verdict" title={text::NO_VIOLATIONS} data-testid="side-safe"><i aria-hidden="true">{ "✓" }</i><span>{ text::NO_VIOLATIONS }</span></span> }
            else { <span class="verdict broken" data-testid="side-broken"><i aria-hidden="true">{ "✕" }</i><span>{ text::violation_list(&violated) }</span></span> }
            <button class="keep" title={text::keep_tooltip(*side)} aria-label={text::keep_tooltip(*side)} data-testid="keep" onclick={pair_click_handler(on_action, PairAction::Keep(*side))}>{ text::KEEP }</button>
        </div>
    }
}

/// The props of the first difference.
#[derive(PartialEq)]
pub struct DivergenceProps {
    /// The first divergence, or a message that says how far the runs were compared without one.
    pub difference: Result<Shared<Difference>, String>,
    /// Whether the runs are compared by what their clients see.
    pub by_responses: bool,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// The first difference: one sentence for each side, and between them the button that goes there.
pub fn divergence(props: &DivergenceProps) -> Html {
    let (name, meaning) = text::difference_definition(props.by_responses);
    let difference = match &props.difference {
        Ok(difference) => difference,
        Err(message) => return html! { <p class="parting none" data-testid="no-difference">{ message }</p> },
    };
    let sentence = |side: Side| {
        html! { <p data-testid="difference">{ side_badge(side) }<span>{ &difference.sentences[side.index()] }</span></p> }
    };
    html! {
        <div class="parting">
            { sentence(Side::A) }
            <button title={meaning} data-testid="to-difference" onclick={pair_click_handler(&props.on_action, PairAction::ToDifference)}>
                <span>{ name }</span><b><i aria-hidden="true">{ "≠" }</i>{ format_micros(difference.at.0 as f64) }</b>
            </button>
            { sentence(Side::B) }
        </div>
    }
}

/// The props of the inspector's comparison section.
#[derive(PartialEq)]
pub struct AboutProps {
    /// The inspected side.
    pub inspected: Side,
    /// The differences between the scenarios.
    pub setup: Shared<ScenarioDiff>,
    /// The steps that each run has skipped.
    pub skipped: [Vec<(Time, String)>; 2],
    /// Whether to show the full section, because nothing is selected.
    pub is_expanded: bool,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// Renders the side selector, the differences between the scenarios, and the definitions of the metrics.
pub fn comparison_details(AboutProps { inspected, setup, skipped, is_expanded, on_action }: &AboutProps) -> Html {
    let change_item = |ScenarioChange { text, reason }: &ScenarioChange| {
        html! { <li>{ text }if let Some(reason) = reason { <small>{ reason }</small> }</li> }
    };
    let side_section = |side: Side| {
        let own_changes = &setup.exclusive[side.index()];
        let skipped = &skipped[side.index()];
        let tolerance = setup.tolerance.as_ref().map(|tolerances| &tolerances[side.index()]);
        html! {
            <>
                <p class="of-side">{ side_badge(side) }{ &setup.titles[side.index()] }</p>
                if let Some(tolerance) = tolerance { <p>{ tolerance }</p> }
                if !own_changes.is_empty() { <p>{ text::only_in_heading(side) }</p><ul>{ for own_changes.iter().map(change_item) }</ul> }
                { for skipped.iter().map(|(at, reason)| html! { <p class="skipped">{ notice::text::step_skipped(*at, reason) }</p> }) }
            </>
        }
    };
    let (name, meaning) = text::difference_definition(setup.tolerance.is_some());
    html! {
        <section class="of-pair" data-testid="about-pair">
            if *is_expanded {
                <details open=true><summary>{ text::DIFFERENCES_HEADING }</summary>
                    { for Side::BOTH.map(side_section) }
                    if setup.tolerance.is_some() { <p class="rest">{ text::SHARED_SETTINGS }</p> }
                    else if setup.count() == 0 { <p class="rest">{ text::SAME_SCENARIOS }</p> }
                </details>
                <details><summary>{ text::DEFINITIONS_HEADING }</summary>
                    <dl>{ for text::METRIC_DEFINITIONS.into_iter().chain([(name, meaning)]).map(|(name, meaning)| html! { <><dt>{ name }</dt><dd>{ meaning }</dd></> }) }</dl>
                </details>
            }
            <div class="which" role="group" aria-label={text::INSPECTED}><span aria-hidden="true">{ text::INSPECTED }</span>
                { for Side::BOTH.map(|side| html! {
                    <button aria-pressed={(side == *inspected).to_string()} aria-label={text::side_label(side, &setup.titles[side.index()])} onclick={pair_click_handler(on_action, PairAction::Inspect(side))}>{ side_badge(side) }</button>
                }) }
            </div>
        </section>
    }
}
