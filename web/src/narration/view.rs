//! The narrator's parts: the strip of phases, the caption and the list of episodes.

use quorumscope_core::types::{NodeId, Time};
use quorumscope_figure::glossary;
use quorumscope_lab::scenario::ProtocolName;
use quorumscope_lab::scenario::share::{self, ShareLink};
use quorumscope_view::captions::{Caption, Episode, Topic};
use quorumscope_view::incidents::Incident;
use yew::prelude::*;

use super::model::NarrationAction;
use super::text;
use crate::glossary::view::with_tooltips;
use crate::js;
use crate::model::Action;
use crate::parts::click_handler;
use crate::shared::Shared;
use crate::toolbar::view::close_menus_and_dispatch;

/// Renders the names of the phases, and marks the one with the index `current`.
pub fn phase_strip((phases, current): &(&'static [&'static str], usize)) -> Html {
    let item = |(index, name): (usize, &&'static str)| {
        html! { <li class={(index < *current).then_some("past")} aria-current={(index == *current).then_some("step")}>{ *name }</li> }
    };
    html! { <ol class="phases" aria-label={text::PHASES} data-testid="phases">{ for phases.iter().enumerate().map(item) }</ol> }
}

/// The props of [`caption`].
#[derive(PartialEq)]
pub struct CaptionProps {
    /// The main event.
    pub caption: Shared<Caption>,
    /// A text with glossary markup that replaces the reason.
    pub suggestion: Option<String>,
    /// Whether the screen has the glossary that explains the marked terms.
    pub has_glossary: bool,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// Renders the headline, and below it the reason with the link to its rule.
pub fn caption(CaptionProps { caption, suggestion, has_glossary, on_action }: &CaptionProps) -> Html {
    let class = classes!("hint", (caption.topic == Some(Topic::Violation)).then_some("violated"));
    let reason = suggestion.as_ref().unwrap_or(&caption.principle);
    html! {
        <p {class} data-testid="hint">
            <b>{ &caption.headline }</b>{ " " }
            if !caption.detail.is_empty() { <span class="detail">{ &caption.detail }{ " " }</span> }
            <span class="reason">if *has_glossary { { with_tooltips(reason) } } else { { glossary::plain(reason) } }{ " " }</span>
            { rule_button(caption, on_action) }
        </p>
    }
}

/// Renders the buttons that go to the previous and the next step.
pub fn step_buttons(on_action: &Callback<Action>) -> Html {
    html! {
        <div class="step-buttons">
            <button data-testid="back" onclick={click_handler(on_action, Action::Back)}><span>{ text::BACK }</span></button>
            <button data-testid="next" onclick={click_handler(on_action, Action::Next)}><span>{ text::NEXT }</span></button>
        </div>
    }
}

/// Renders the link to the rule of `caption`, if it has one.
pub fn rule_button(caption: &Caption, on_action: &Callback<Action>) -> Html {
    let Some(link) = caption.rule else { return Html::default() };
    let onclick = click_handler(on_action, Action::Narration(NarrationAction::ShowRule(link)));
    html! { <button class="show-rule" data-testid="show-rule" {onclick}>{ text::SHOW_RULE }</button> }
}

/// The props of [`episode_list`].
#[derive(PartialEq)]
pub struct EpisodesProps {
    /// The episodes, oldest first.
    pub episodes: Shared<Vec<Episode>>,
    /// The number of episodes that have begun at the cursor.
    pub begun_count: usize,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// Renders one button for each episode, which replays it. A list in a popover closes, so that the replay is visible.
pub fn episode_list(EpisodesProps { episodes, begun_count, on_action }: &EpisodesProps) -> Html {
    let item = |(index, episode): (usize, &Episode)| {
        let is_current = index + 1 == *begun_count;
        let onclick = close_menus_and_dispatch(on_action, Action::Narration(NarrationAction::Replay(episode.at)));
        html! {
            <li><button aria-current={is_current.then_some("step")} data-testid="episode-line" {onclick}>{ &episode.text }{ "." }</button></li>
        }
    };
    html! {
        <div class="episodes">
            <ol>{ for episodes.iter().enumerate().map(item) }</ol>
            <small>{ text::REPLAY_HINT }</small>
        </div>
    }
}

/// The props of [`incident_list`].
#[derive(PartialEq)]
pub struct IncidentsProps {
    /// The incidents, oldest first.
    pub incidents: Shared<Vec<Incident>>,
    /// The cluster's protocol and voters.
    pub cluster: (ProtocolName, Vec<NodeId>),
    /// The wall clock at the run's time 0, in microseconds since the Unix epoch.
    pub start_unix_us: u64,
    /// The time of the first record.
    pub first_time: Time,
    /// The later periods without records.
    pub gaps: Vec<(Time, Time)>,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// Renders each incident with its time of day. One whose records are known is a button that replays it. Its scenario opens
/// in a new tab, because this one would lose its history.
pub fn incident_list(
    IncidentsProps { incidents, cluster, start_unix_us, first_time, gaps, on_action }: &IncidentsProps,
) -> Html {
    let item = |incident: &Incident| {
        let content = html! { <><time>{ js::format_date(incident.unix_us) }</time>{ " " }{ &incident.text }{ "." }</> };
        let is_recorded = |at: &Time| at >= first_time && !gaps.iter().any(|(start, end)| (start..end).contains(&at));
        let line = match incident.unix_us.checked_sub(*start_unix_us).map(Time).filter(is_recorded) {
            Some(at) => {
                let onclick = close_menus_and_dispatch(on_action, Action::Narration(NarrationAction::Replay(at)));
                html! { <button {onclick}>{ content }</button> }
            }
            None => html! { <p tabindex="0">{ content }</p> },
        };
        let (simulated, (protocol, voters)) = (incident.clone(), cluster.clone());
        let onclick = Callback::from(move |_| {
            let link = ShareLink::new(simulated.scenario(protocol, &voters));
            js::open_tab(&share::encode(&ShareLink {
                note: text::NOT_THE_SAME_RUN.into(),
                cursor: Incident::FIRST_FAULT,
                ..link
            }));
        });
        html! {
            <li data-testid="incident">
                { line }
                if incident.has_scenario() { <button class="simulate" {onclick}>{ text::SIMULATE }</button> }
            </li>
        }
    };
    html! {
        <div class="episodes incidents">
            <small>{ text::INCIDENTS }</small>
            <ol>{ for incidents.iter().rev().map(item) }</ol>
        </div>
    }
}
