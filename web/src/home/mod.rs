//! The first screen: a running cluster, one sentence on what it is, and an invitation to crash its leader.
//!
//! This module renders the parts, with the Laboratory's stage. `model::home` plays and describes the run.

#[cfg(test)]
mod tests;

use quorumscope_figure::draw::cluster::Details;
use quorumscope_lab::view::View;
use yew::prelude::*;

use crate::js;
use crate::model::Action;
use crate::model::home::{Fault, Home, HomeAction, PROTOCOLS};
use crate::model::selection::{Selection, Tool};
use crate::parts::emits;
use crate::parts::stage::Stage;
use crate::scene::layout::{Size, Space};
use crate::scene::motion::{Micros, Pace};
use crate::shared::Shared;
use crate::source::Capabilities;
use crate::words::home as words;

/// The elements of the picture.
fn details(pace: Pace) -> Details {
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
fn space(size: Size) -> Space {
    const WIDTH_IN_EMS: f64 = 52.0;
    const HEIGHT_IN_EMS: f64 = 42.0;
    const MIN_FONT_PX: f64 = 11.5;
    const MAX_FONT_PX: f64 = 24.0;

    let fitting_font_size = (size.width / WIDTH_IN_EMS).min(size.height / HEIGHT_IN_EMS);
    Space { size, reserved: (0.0, 0.0), font_size: fitting_font_size.clamp(MIN_FONT_PX, MAX_FONT_PX) }
}

/// Adapts `on` for the picture and the timeline: selecting a node crashes or restarts it, and the timeline only seeks.
pub fn receiver(on: Callback<Action>) -> Callback<Action> {
    Callback::from(move |action| {
        if let Action::Select(Some(Selection::Node(node))) = action {
            on.emit(Action::Home(HomeAction::Inject(Fault::Toggle(node))));
        } else if matches!(action, Action::Seek(Micros(_))) {
            on.emit(action);
        }
    })
}

/// Renders the cluster.
pub fn picture(home: &Home, pace: Pace, size: Size, on: &Callback<Action>) -> Html {
    let run = home.player.run();
    html! {
        <Stage key={home.view.protocol_name().name()} view={home.view.clone()} recent={home.recent.clone()} insight={run.insight.clone()} space={space(size)}
            details={details(pace)} weakened=false time={run.cursor.time} linger={home.player.linger()} {pace}
            selection={None} tool={Tool::Select} offers={Capabilities::LIVE} can_undo=false can_redo=false on={on.clone()} />
    }
}

/// Renders the headline.
pub fn pitch((view, is_slowed): &(Shared<View>, bool)) -> Html {
    let [first, second, third] = words::headline(view);
    html! {
        <div class="pitch">
            <h1><span>{ first }</span>{ " " }<span>{ second }</span>{ " " }<span>{ third }</span></h1>
            <p>{ words::pitch(view, *is_slowed) }</p>
        </div>
    }
}

/// The props of [`controls`].
#[derive(PartialEq)]
pub struct Controls {
    /// The view at the cursor.
    pub view: Shared<View>,
    /// The number of committed writes.
    pub committed: u64,
    /// Callback that dispatches actions to the model.
    pub on: Callback<Action>,
}

/// Renders the fault buttons, the protocols and the score.
pub fn controls(Controls { view, committed, on }: &Controls) -> Html {
    let protocols = PROTOCOLS.iter().map(|(name, _)| {
        html! {
            <button aria-pressed={(*name == view.protocol_name()).to_string()} data-testid={format!("protocol-{}", name.name())}
                onclick={emits(on, Action::Home(HomeAction::Start(*name)))}>
                { name.presentation().title }
            </button>
        }
    });
    // A disabled button would lose the focus, so the buttons that cannot act right now only say so.
    let button = |fault: Fault, test_id: &'static str, label: &str| {
        html! {
            <button class={(fault == Fault::CrashLeader).then_some("primary")} data-testid={test_id} aria-disabled={fault.commands(view).is_empty().to_string()}
                onclick={emits(on, Action::Home(HomeAction::Inject(fault)))}>{ label }</button>
        }
    };
    let has_byzantine = view.nodes.values().any(|node| node.is_byzantine);
    html! {
        <>
            <div class="faults">
                { button(Fault::CrashLeader, "crash-leader", &words::crash_leader(view)) }
                { button(Fault::TogglePartition, "cut-network", if view.cut.is_empty() { words::CUT } else { words::HEAL }) }
                { button(Fault::RestartAll, "restart-all", words::RESTART) }
                if view.is_bft() { { button(Fault::Lie, "lie", if has_byzantine { words::LIE_AGAIN } else { words::LIE }) } }
                <p>{ if js::media("(hover: none)") { words::TAP } else { words::CLICK } }</p>
            </div>
            <div class="status">
                <div class="segments" role="group" aria-label={words::PROTOCOL}>{ for protocols }</div>
                <p data-testid="score">{ words::score(*committed, view.violations.len()) }</p>
                <p class="aloud" role="status">{ if view.presentation().rotates_leaders { String::new() } else { words::status(view) } }</p>
            </div>
        </>
    }
}

/// Renders the links to the rest of the site.
pub fn links() -> Html {
    let links = words::LINKS
        .iter()
        .map(|(href, title, about)| html! { <a href={*href}><b>{ *title }</b><span>{ *about }</span></a> });
    html! { <nav class="next" aria-label={words::NEXT_STEPS}>{ for links }</nav> }
}
