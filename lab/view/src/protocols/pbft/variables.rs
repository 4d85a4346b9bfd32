//! A PBFT replica's state under the names of the paper, for the debugger.

use quorumscope_core::protocol::Operand;
use quorumscope_core::protocols::pbft::Phase;
use quorumscope_core::record::Detail;
use quorumscope_lab::state::NodeView;

use crate::View;
use crate::paper::format_operand;
use crate::text::{TemplateValue, text};

pub(crate) const PAPER: &str = include_str!("paper.toml");

pub(crate) fn list_variables(view: &View, node: &NodeView) -> Vec<(String, String)> {
    let Some(replica) = node.status.detail.as_deref().and_then(Detail::pbft) else { return Vec::new() };
    let mode = match replica.phase {
        Phase::Normal => "normal case",
        Phase::ViewChange => "view change",
        Phase::StateTransfer => "state transfer",
    };

    let mut variables = Vec::new();
    let mut add_variable =
        |name: &str, value: &dyn TemplateValue| variables.push((name.into(), value.format(&view.names)));
    add_variable("view v", &replica.view);
    add_variable("mode", &mode);
    add_variable("primary", &replica.primary);
    add_variable("stable checkpoint h", &replica.stable);
    add_variable("last executed", &replica.executed);
    add_variable("waiting requests", &replica.waiting);
    add_variable("view-changes from", &replica.view_changes);

    for slot in &replica.slots {
        let slot_variable = |variable: &str| text!("s{sequence} {variable}", sequence = slot.sequence, variable);
        add_variable(&slot_variable("digest d"), &format_operand(Operand::from(slot.hash), view));
        add_variable(&slot_variable("pre-prepare, prepares"), &slot.prepares);
        add_variable(&slot_variable("prepared"), &slot.prepared);
        add_variable(&slot_variable("commits"), &slot.commits);
        add_variable(&slot_variable("committed"), &slot.committed);
    }
    variables
}
