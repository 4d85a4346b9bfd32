//! The labels of the fault buttons. Each has a short form for a narrow window.

use quorumscope_core::record::Role;
use quorumscope_lab::state::Liveness;
use quorumscope_view::{View, view_model};

use crate::model::faults::Fault;

/// Accessible name of the group of buttons.
pub const FAULTS: &str = "Faults";
/// Notice that a server will turn Byzantine after the repairs.
pub const LIE_PENDING: &str = "The lie begins once the cluster has recovered.";

/// The label of the button for `fault`, and its short form.
pub fn labels(fault: Fault, view: &View) -> (String, &'static str) {
    let leader = view_model::role_display(view.protocol_name(), Liveness::Up, Role::Leader).text;
    let liar_count = view.nodes.values().filter(|node| node.is_byzantine).count();
    match fault {
        Fault::CrashLeader | Fault::ReplaceLeader | Fault::Toggle(_) => (format!("Crash the {leader}"), "Crash"),
        Fault::TogglePartition if view.cut.is_empty() => ("Cut the network".into(), "Cut"),
        Fault::TogglePartition => ("Heal the network".into(), "Heal"),
        Fault::LeaveBehind => ("Leave a server behind".into(), "Leave behind"),
        Fault::RestartAll => ("Restart all".into(), "Restart"),
        Fault::AddByzantine if liar_count == 1 => ("Make a second server lie".into(), "Lie"),
        Fault::AddByzantine if liar_count > 1 => ("Make another server lie".into(), "Lie"),
        Fault::AddByzantine if view.presentation().rotates_leaders => ("Make a server lie".into(), "Lie"),
        Fault::AddByzantine => (format!("Make the {leader} lie"), "Lie"),
    }
}
