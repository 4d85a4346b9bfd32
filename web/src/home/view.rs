//! Renders the first screen, with the Laboratory's picture of the cluster.

use quorumscope_figure::draw::cluster::Details;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_view::{ProtocolExt as _, View};
use yew::prelude::*;

use super::model::{Home, HomeAction, PROTOCOLS};
use super::text;
use crate::cluster_ring::view::Stage;
use crate::js;
use crate::model::Action;
use crate::model::faults::Fault;
use crate::model::selection::{Selection, Tool};
use crate::parts::click_handler;
use crate::scene::layout::{Size, Space};
use crate::scene::motion::{Micros, Pace};
use crate::shared::Shared;
use crate::source::Capabilities;

/// The elements of the picture.
pub fn picture_details(pace: Pace) -> Details {
    Details {
        disks: false,
        legend: false,
        actions: false,
        tools: false,
        entries: true,
        timers: pace == Pace::Smooth,
        ..Details::default()
    }
}

/// The space for a picture of this size, with a font that scales with it.
pub fn picture_space(size: Size) -> Space {
    const WIDTH_IN_EMS: f64 = 52.0;
    const HEIGHT_IN_EMS: f64 = 42.0;
    const MIN_FONT_PX: f64 = 11.5;
    const MAX_FONT_PX: f64 = 24.0;

    let fitting_font_size = (size.width / WIDTH_IN_EMS).min(size.height / HEIGHT_IN_EMS);
    Space { size, reserved: (0.0, 0.0), font_size: fitting_font_size.clamp(MIN_FONT_PX, MAX_FONT_PX) }
}

/// Adapts `on_action` for the picture and the timeline: selecting a node crashes or restarts it, and the timeline
/// only seeks.
pub fn picture_callback(on_action: Callback<Action>) -> Callback<Action> {
    Callback::from(move |action| {
        if let Action::Select(Some(Selection::Node(node))) = action {
            on_action.emit(Action::Home(HomeAction::Inject(Fault::Toggle(node))));
        } else if matches!(action, Action::Seek(Micros(_))) {
            on_action.emit(action);
        }
    })
}

/// Renders the cluster.
pub fn render_picture(home: &Home, pace: Pace, size: Size, on_action: &Callback<Action>) -> Html {
    let run = home.player.run();
    html! {
        <Stage key={home.view.protocol_name().name()} view={home.view.clone()} recent={home.recent.clone()} insight={run.insight.clone()} space={picture_space(size)}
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
        </div>
    }
}

/// The props of [`render_controls`].
#[derive(PartialEq)]
pub struct ControlsProps {
    /// The view at the cursor.
    pub view: Shared<View>,
    /// The number of committed writes.
    pub committed: u64,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// Renders the fault buttons, the protocols and the score.
pub fn render_controls(ControlsProps { view, committed, on_action }: &ControlsProps) -> Html {
    let protocol_buttons = PROTOCOLS.iter().map(|(name, _)| {
        html! {
            <button aria-pressed={(*name == view.protocol_name()).to_string()} data-testid={format!("protocol-{}", name.name())}
                onclick={click_handler(on_action, Action::Home(HomeAction::Start(*name)))}>
                { name.presentation().title }
            </button>
        }
    });
    let is_safe = view.violations.is_empty();
    // A disabled button would lose the focus, so the buttons that cannot act right now only say so.
    let fault_button = |fault: Fault, action: &'static str, label: &str| {
        html! {
            <button class={(fault == Fault::CrashLeader && is_safe).then_some("primary")} data-action={action} data-testid={action} aria-disabled={fault.commands(view).is_none().to_string()}
                onclick={click_handler(on_action, Action::Home(HomeAction::Inject(fault)))}>{ label }</button>
        }
    };
    html! {
        <>
            <div class="faults">
                { fault_button(Fault::CrashLeader, "crash-leader", &text::crash_leader_label(view)) }
                { fault_button(Fault::TogglePartition, "cut-network", if view.cut.is_empty() { text::CUT } else { text::HEAL }) }
                { fault_button(Fault::LeaveBehind, "leave-behind", text::LEAVE_BEHIND) }
                if view.is_bft() { { fault_button(Fault::AddByzantine, "lie", &text::lie_label(view)) } }
                { fault_button(Fault::RestartAll, "restart-all", text::RESTART) }
                <button class={(!is_safe).then_some("primary")} data-action="start-over" data-testid="start-over"
                    onclick={click_handler(on_action, Action::Home(HomeAction::Start(view.protocol_name())))}>{ text::START_OVER }</button>
                <p>{ if js::matches_media("(hover: none)") { text::TAP_HINT } else { text::CLICK_HINT } }</p>
            </div>
            <div class="status">
                <div class="segments" role="group" aria-label={text::PROTOCOL}>{ for protocol_buttons }</div>
                <p data-testid="score">{ text::score_line(*committed, view.violations.len()) }</p>
            </div>
        </>
    }
}

/// Renders the links to the rest of the site.
pub fn render_links(protocol: ProtocolName) -> Html {
    let links = text::links(protocol).map(|(href, title, about)| html! { <a {href} title={about}>{ title }</a> });
    html! { <nav class="next" aria-label={text::NEXT_STEPS}>{ for links }</nav> }
}
