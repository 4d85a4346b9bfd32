//! Renders the fault buttons.

use quorumscope_view::View;
use yew::prelude::*;

use super::text;
use crate::model::Action;
use crate::model::faults::Fault;
use crate::parts::click_handler;

/// A button that injects a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultButton {
    /// The fault.
    pub fault: Fault,
    /// The button's text, and its short form.
    pub labels: (String, &'static str),
    /// Whether the fault applies to the cluster now.
    pub is_enabled: bool,
    /// Whether the button is the page's main one.
    pub is_primary: bool,
}

impl FaultButton {
    /// The button for `fault` in the cluster of `view`.
    #[must_use]
    pub fn new(fault: Fault, view: &View) -> Self {
        Self { fault, labels: text::labels(fault, view), is_enabled: fault.commands(view).is_some(), is_primary: false }
    }
}

/// Renders the buttons, without a container.
pub fn buttons((buttons, on_action): &(Vec<FaultButton>, Callback<Action>)) -> Html {
    let button = |FaultButton { fault, labels: (label, short_label), is_enabled, is_primary }: &FaultButton| {
        let id = match fault {
            Fault::CrashLeader | Fault::ReplaceLeader | Fault::Toggle(_) => "crash-leader",
            Fault::TogglePartition => "cut-network",
            Fault::LeaveBehind => "leave-behind",
            Fault::AddByzantine => "lie",
            Fault::RestartAll => "restart-all",
        };
        // A disabled button would lose the focus, so a button that cannot act right now only says so.
        html! {
            <button class={is_primary.then_some("primary")} data-action={id} data-testid={id} data-short={*short_label}
                aria-disabled={(!is_enabled).to_string()} onclick={click_handler(on_action, Action::Fault(*fault))}><span>{ label }</span></button>
        }
    };
    buttons.iter().map(button).collect()
}
