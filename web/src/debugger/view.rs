//! The protocol debugger's panel: the rules, the code and the state of one step, or all rules of the paper.

use quorumscope_core::protocol::RuleOutcome;
use quorumscope_core::types::Time;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_view::ProtocolExt as _;
use quorumscope_view::paper::Paper;
use quorumscope_view::step::{RuleRow, Step, Variable};
use yew::prelude::*;
use yew::virtual_dom::VTag;

use super::model::{Moment, StepAction, Tab};
use super::text;
use crate::glossary::view::with_tooltips;
use crate::model::Action;
use crate::model::selection::Selection;
use crate::node_table::text::NONE;
use crate::parts::click_handler;
use crate::scenarios::papers;
use crate::scene::motion::Micros;
use crate::share::link;
use crate::shared::Shared;

/// The selector of the selected rule.
pub const SELECTED_RULE: &str = ".paper-rule.selected";

/// The props of the debugger.
#[derive(PartialEq)]
pub struct Props {
    /// The run's protocol.
    pub protocol: ProtocolName,
    /// The step. Without one, the panel lists all rules.
    pub step: Option<Shared<Step>>,
    /// The open tab.
    pub tab: Tab,
    /// The index of the selected row.
    pub row: Option<usize>,
    /// The purpose of the selected rule, with glossary markup.
    pub reason: String,
    /// The cursor's position at the step.
    pub moment: Option<Moment>,
    /// Whether stepping stays with one node.
    pub is_same_node: bool,
    /// Whether the selected rule's switch is on; `None` if the user cannot toggle it.
    pub is_rule_on: Option<bool>,
    /// If that switch is off, the consequence and the time of its violation.
    pub consequence: Option<(String, Option<Time>)>,
    /// A sentence above the rules.
    pub status: String,
    /// The button that follows the sentence.
    pub status_button: Option<(&'static str, StepAction)>,
    /// A rule that this run never evaluates, for which to offer one of the papers' runs.
    pub absent_rule: Option<&'static str>,
    /// Context that the inspector renders: a step's causes, a node's steps, or a message without a step.
    pub context: Html,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// Renders a button. `is_pressed` makes it a toggle.
pub fn button(
    on_action: &Callback<Action>,
    test_id: &'static str,
    text: &str,
    is_pressed: Option<bool>,
    action: Action,
) -> Html {
    let pressed = is_pressed.map(|is_pressed| is_pressed.to_string());
    html! { <button data-testid={test_id} aria-pressed={pressed} onclick={click_handler(on_action, action)}>{ text }</button> }
}

impl Props {
    fn button(&self, test_id: &'static str, text: &str, action: StepAction) -> Html {
        button(&self.on_action, test_id, text, None, Action::Step(action))
    }

    fn toggle(&self, test_id: &'static str, text: &str, is_pressed: bool, action: StepAction) -> Html {
        button(&self.on_action, test_id, text, Some(is_pressed), Action::Step(action))
    }
}

fn block(class: &'static str, children: Vec<Html>) -> Html {
    html! { <div {class}>{ for children }</div> }
}

fn paragraph(class: &'static str, text: &str) -> Html {
    if text.is_empty() {
        Html::default()
    } else {
        html! { <p {class}>{ text }</p> }
    }
}

fn section(title: &str, mut children: Vec<Html>) -> Html {
    if children.is_empty() {
        children.push(paragraph("quiet", text::NOTHING));
    }
    children.insert(0, html! { <h2>{ title }</h2> });
    block("step-section", children)
}

/// Renders the debugger.
pub fn debugger(props: &Props) -> Html {
    let Some(paper) = props.protocol.paper() else { return Html::default() };
    let step = props.step.as_deref();
    let mut tabs = vec![Tab::Rules];
    if step.is_some() || props.row.is_some() {
        tabs.push(Tab::Code);
    }
    if step.is_some() {
        tabs.push(Tab::State);
    }
    let open_tab = if tabs.contains(&props.tab) { props.tab } else { Tab::Rules };
    let tab_button = |tab: Tab| props.toggle("step-tab", text::tab_name(tab), tab == open_tab, StepAction::Tab(tab));

    let mut tab_buttons: Vec<Html> = tabs.into_iter().map(tab_button).collect();
    let mut step_buttons = vec![
        props.button("previous-step", text::PREVIOUS, StepAction::Previous),
        props.button("next-step", text::NEXT, StepAction::Next),
    ];
    if let Some(step) = step {
        let selected_row = props.row.and_then(|row| step.rules.get(row));
        let selected = selected_row.map_or("", |row| row.rule.name.as_str());
        tab_buttons.push(props.button("all-rules", text::ALL_RULES, StepAction::AllRules(selected)));
        let is_on = props.is_same_node;
        step_buttons.push(props.toggle(
            "same-node",
            &text::same_node_label(step.node, &step.names),
            is_on,
            StepAction::SameNode(!is_on),
        ));
    }

    let content = match (open_tab, step) {
        (Tab::Code, _) => code_tab(paper, props),
        (Tab::Rules, Some(step)) => rules_tab(step, props),
        (Tab::State, Some(step)) => state_tab(step, props),
        (Tab::Rules | Tab::State, None) => all_rules_tab(paper, props),
    };
    let status_button = props.status_button.map(|(text, action)| props.button("step-offer", text, action));
    let status = html! {
        <div class="step-status" role="status">{ paragraph("", &props.status) }{ status_button }{ example_link(paper, props) }</div>
    };
    block("stepper", vec![block("step-tabs", tab_buttons), status, content, block("step-controls", step_buttons)])
}

/// Renders the link to a run that evaluates the absent rule.
fn example_link(paper: &Paper, props: &Props) -> Option<Html> {
    let rule = props.absent_rule?;
    let scenario = &papers::by_rule(paper.protocol, paper.rule(rule)?)?.scenario;
    Some(html! { <a href={link::rule_fragment(scenario.id, rule)}>{ text::example_link_label(scenario.title) }</a> })
}

/// Renders the step's time, and the buttons that move the cursor there.
fn step_origin(step: &Step, props: &Props) -> Html {
    let moment_button = |moment| {
        props.toggle("step-moment", text::moment_label(moment), props.moment == Some(moment), StepAction::Show(moment))
    };
    let moment_buttons = block("segments", vec![moment_button(Moment::Before), moment_button(Moment::After)]);
    block(
        "step-origin",
        vec![paragraph("quiet", &text::step_origin(step)), paragraph("quiet", text::SHOW_CLUSTER), moment_buttons],
    )
}

fn all_rules_tab(paper: &'static Paper, props: &Props) -> Html {
    let mut rows = Vec::new();
    for handler in &paper.handlers {
        for rule in &handler.rules {
            rows.push(RuleRow::unreached(handler, rule));
        }
    }
    block(
        "step-body",
        vec![props.context.clone(), paragraph("quiet", text::INTRODUCTION), handler_sections(&rows, props)],
    )
}

fn rules_tab(step: &Step, props: &Props) -> Html {
    let mut children = vec![
        step_origin(step, props),
        handler_sections(&step.rules, props),
        paragraph("quiet", &text::omitted_evaluations(step)),
    ];
    let mut result = paragraphs(&step.events);
    result.append(&mut sent_messages(step, props));
    if !result.is_empty() {
        children.push(section(text::RESULT, result));
    }
    block("step-body", children)
}

fn handler_sections(rows: &[RuleRow], props: &Props) -> Html {
    let mut sections = Vec::new();
    let mut items = Vec::new();
    for (index, row) in rows.iter().enumerate() {
        items.push(rule_row(index, row, props));
        let ends_handler = rows.get(index + 1).is_none_or(|next| next.handler.name != row.handler.name);
        if ends_handler {
            items.push(paragraph("quiet source", &row.handler.source));
            sections.push(section(&row.handler.title, core::mem::take(&mut items)));
        }
    }
    block("handlers", sections)
}

/// The name of a row's outcome in the style sheet and in the Code tab.
fn outcome_name(row: &RuleRow) -> &'static str {
    match row.outcome {
        Some(RuleOutcome::Passed) => "passed",
        Some(RuleOutcome::Failed) => "failed",
        Some(RuleOutcome::Waived) => "waived",
        None => "unreached",
    }
}

fn rule_row(index: usize, row: &RuleRow, props: &Props) -> Html {
    let is_selected = props.row == Some(index);
    let has_step = props.step.is_some();
    let (symbol, verdict) = if has_step { text::verdict(row) } else { ("›", "") };
    let class =
        classes!("paper-rule", is_selected.then_some("selected"), row.compared.is_violated.then_some("violated"));
    html! {
        <div {class} data-paper-rule={row.rule.name.as_str()} data-outcome={has_step.then(|| outcome_name(row))}>
            <button aria-expanded={is_selected.to_string()} onclick={click_handler(&props.on_action, Action::Step(StepAction::Row(index)))}>
                <i aria-hidden="true">{ symbol }</i>
                <b>{ text::rule_title(row.rule) }if row.rule.is_extension { <em>{ text::EXTENSION }</em> }</b>
                <small>{ verdict }</small>
                <code>{ &row.values }</code>
            </button>
            if is_selected { { rule_detail(row, props) } }
        </div>
    }
}

fn rule_detail(row: &RuleRow, props: &Props) -> Html {
    let rule = row.rule;
    let mut children = vec![html! { <p>{ with_tooltips(&props.reason) }</p> }];
    if let Some(is_on) = props.is_rule_on {
        children.push(props.button("replay-rule", &text::replay_label(rule, is_on), StepAction::Replay));
    }
    let is_enforced = props.is_rule_on != Some(false);
    children.push(props.button(
        "run-until",
        text::run_until_label(rule, is_enforced),
        StepAction::RunUntil(&rule.name),
    ));

    let mut consequence = Vec::new();
    if let Some((text, violation)) = &props.consequence {
        consequence.push(paragraph("", text));
        if let Some(at) = violation {
            let seek = Action::Seek(Micros::from(*at));
            consequence.push(button(&props.on_action, "show-violation", text::SHOW_VIOLATION, None, seek));
        }
    }
    children.push(block("consequence", consequence));
    block("rule-detail", children)
}

fn code_tab(paper: &'static Paper, props: &Props) -> Html {
    let mut marks = String::new();
    let mut selected = props.row.and_then(|row| paper.rules().nth(row));
    if let Some(step) = &props.step {
        for row in &step.rules {
            marks += &format!("{} {} {}\n", row.rule.name, outcome_name(row), row.values);
        }
        selected = props.row.and_then(|row| step.rules.get(row)).map(|row| row.rule);
    }
    // `html!` would treat `selected` as a boolean attribute.
    let mut element = VTag::new("handler-code");
    element.add_attribute("protocol", paper.protocol.name());
    element.add_attribute("selected", selected.map_or("", |rule| rule.name.as_str()));
    element.add_attribute("marks", marks);
    element.into()
}

fn state_tab(step: &Step, props: &Props) -> Html {
    let mut changed = Vec::new();
    let mut unchanged = Vec::new();
    for Variable { name, before, after } in &step.variables {
        let old_value = before.as_deref().unwrap_or(NONE);
        if before == after {
            unchanged.push(value_row(name, old_value));
        } else {
            changed.push(value_row(name, &format!("{old_value} → {}", after.as_deref().unwrap_or(NONE))));
        }
    }
    let mut children = vec![
        step_origin(step, props),
        section(text::CHANGED, changed),
        section(text::EFFECTS, paragraphs(&step.effects)),
        section(text::SENT, sent_messages(step, props)),
    ];
    if !step.input.fields.is_empty() {
        children.push(section(
            text::RECEIVED,
            step.input.fields.iter().map(|(name, text)| value_row(name, text)).collect(),
        ));
    }
    children.push(props.context.clone());
    children.push(section(text::UNCHANGED, unchanged));
    block("step-body", children)
}

fn value_row(name: &str, text: &str) -> Html {
    block("step-value", vec![paragraph("quiet", name), paragraph("", text)])
}

fn paragraphs(texts: &[String]) -> Vec<Html> {
    texts.iter().map(|text| paragraph("", text)).collect()
}

fn sent_messages(step: &Step, props: &Props) -> Vec<Html> {
    let mut items = Vec::new();
    if step.is_byzantine {
        items.push(paragraph("quiet", text::BYZANTINE));
    }
    for message in &step.sent {
        items.push(props.button(
            "follow",
            &text::follow_message_label(message, &step.names),
            StepAction::Go(Selection::Message(message.id, 0)),
        ));
    }
    items
}
