//! Renders the first screen, with the Laboratory's picture of the cluster.

use quorumscope_figure::draw::cluster::Details;
use quorumscope_figure::draw::logs::TableParts;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_view::{ProtocolExt as _, View};
use yew::prelude::*;

use super::model::{Home, HomeAction, PROTOCOLS, server_counts};
use super::text;
use crate::cluster_ring::view::Stage;
use crate::fault_buttons::view::FaultButton;
use crate::model::Action;
use crate::model::faults::Fault;
use crate::model::selection::{Selection, Tool};
use crate::parts::click_handler;
use crate::scene::layout::{Size, Space};
use crate::scene::motion::{Micros, Pace};
use crate::scene::viewport::MIN_FONT_SIZE;
use crate::shared::Shared;
use crate::source::Capabilities;
use crate::{fault_buttons, js};

/// The elements of the picture.
pub fn picture_details(pace: Pace) -> Details {
    Details {
        disks: false,
        legend: false,
        actions: false,
        tools: false,
        table: Some(TableParts::LOGS_AND_VOTES),
        timers: pace == Pace::Smooth,
        ..Details::default()
    }
}

/// The space for a picture of this size, with a font that scales with it.
pub fn picture_space(size: Size, is_lecture: bool) -> Space {
    const WIDTH_IN_EMS: f64 = 74.0;
    const HEIGHT_IN_EMS: f64 = 27.0;
    const MAX_FONT_SIZE: f64 = 26.0;
    /// From this width on, lecture mode is taken to be on a projector, whose text needs at least this size.
    const PROJECTOR_WIDTH: f64 = 900.0;
    const MIN_PROJECTED_FONT_SIZE: f64 = 16.0;

    let is_projected = is_lecture && size.width >= PROJECTOR_WIDTH;
    let min_font_size = if is_projected { MIN_PROJECTED_FONT_SIZE } else { MIN_FONT_SIZE };
    let font_size = (size.width / WIDTH_IN_EMS).min(size.height / HEIGHT_IN_EMS).clamp(min_font_size, MAX_FONT_SIZE);
    Space { size, reserved: (0.0, 0.0), font_size, min_font_size }
}

/// Adapts `on_action` for the picture and the timeline: selecting a node crashes or restarts it, and the timeline
/// only seeks.
pub fn picture_callback(on_action: Callback<Action>) -> Callback<Action> {
    Callback::from(move |action| {
        if let Action::Select(Some(Selection::Node(node))) = action {
            on_action.emit(Action::Fault(Fault::Toggle(node)));
        } else if matches!(action, Action::Seek(Micros(_))) {
            on_action.emit(action);
        }
    })
}

/// Renders the cluster.
pub fn render_picture(home: &Home, pace: Pace, space: Space, on_action: &Callback<Action>) -> Html {
    let run = home.player.run();
    html! {
        <Stage key={home.view.protocol_name().name()} view={home.view.clone()} recent={home.recent.clone()} insight={run.insight.clone()} {space} step={run.narration.step.clone()}
            details={picture_details(pace)} weakened=false time={run.cursor.time} linger={home.player.linger()} {pace}
            selection={None} tool={Tool::Select} capabilities={Capabilities::LIVE} can_undo=false can_redo=false on_action={on_action.clone()} />
    }
}

/// Renders the headline.
pub fn render_headline((view, is_slowed): &(Shared<View>, bool)) -> Html {
    let [first_line, second_line, third_line] = text::headline(view);
    html! {
        <div class="pitch">
            <h1><span>{ first_line }</span>{ " " }<span>{ second_line }</span>{ " " }<span>{ third_line }</span></h1>
            <p>{ text::subtitle(view, *is_slowed) }</p>
            <p class="how">{ if js::matches_media("(hover: none)") { text::TAP_HINT } else { text::CLICK_HINT } }</p>
        </div>
    }
}

/// The props of [`render_controls`].
#[derive(PartialEq)]
pub struct ControlsProps {
    /// The view at the cursor.
    pub view: Shared<View>,
    /// The fault buttons.
    pub faults: Vec<FaultButton>,
    /// Whether the visitor can change the number of servers.
    pub is_resizable: bool,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// Renders the protocols, the number of servers and the fault buttons.
pub fn render_controls(ControlsProps { view, faults, is_resizable, on_action }: &ControlsProps) -> Html {
    let on_click = |action| click_handler(on_action, Action::Home(action));
    let protocol_buttons = PROTOCOLS.iter().map(|(name, _)| {
        html! {
            <button aria-pressed={(*name == view.protocol_name()).to_string()} data-testid={format!("protocol-{}", name.name())}
                onclick={on_click(HomeAction::Start(*name))}>{ name.presentation().title }</button>
        }
    });
    let count = view.nodes.len();
    let resize_button = |count: usize, symbol: &'static str, label: &'static str, id: &'static str| {
        let is_disabled = !server_counts(view.protocol_name()).contains(&count);
        html! { <button aria-label={label} aria-disabled={is_disabled.to_string()} data-testid={id} onclick={on_click(HomeAction::Resize(count))}>{ symbol }</button> }
    };
    let is_safe = view.violations.is_empty();
    let mut faults = faults.clone();
    // Without a quorum, only a repair leads on.
    let main_fault = match view.explain_stall() {
        Some(_) if !view.cut.is_empty() => Fault::TogglePartition,
        Some(_) if Fault::RestartAll.commands(view).is_some() => Fault::RestartAll,
        Some(_) | None => Fault::CrashLeader,
    };
    for button in &mut faults {
        button.is_primary = is_safe && button.fault == main_fault;
    }
    html! {
        <div class="actions-row">
            <div class="status">
                <div class="segments" role="group" aria-label={text::PROTOCOL}>{ for protocol_buttons }</div>
                if *is_resizable {
                    <div class="servers">
                        { resize_button(count.saturating_sub(1), "−", text::FEWER_SERVERS, "fewer-servers") }
                        <span aria-live="polite" data-testid="servers">{ text::server_count(count) }</span>
                        { resize_button(count + 1, "+", text::MORE_SERVERS, "more-servers") }
                    </div>
                }
            </div>
            <div class="faults" role="group" aria-label={fault_buttons::text::FAULTS}>
                { fault_buttons::view::buttons(&(faults, on_action.clone())) }
                <button class={(!is_safe).then_some("primary")} data-action="start-over" data-testid="start-over" data-short={text::RESET}
                    onclick={on_click(HomeAction::Start(view.protocol_name()))}><span>{ text::START_OVER }</span></button>
            </div>
        </div>
    }
}

/// Renders the links to the rest of the site.
pub fn render_links(protocol: ProtocolName) -> Html {
    let links = text::links(protocol).map(|(href, title, about)| html! { <a {href} title={about}>{ title }</a> });
    html! { <nav class="next" aria-label={text::NEXT_STEPS}>{ for links }</nav> }
}
