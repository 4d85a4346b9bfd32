//! Text for the picture of the cluster.

use std::collections::BTreeSet;

use quorumscope_core::record::Names;
use quorumscope_core::types::NodeId;

use crate::menu;

/// Accessible name of the legend.
pub const LEGEND: &str = "What the shapes mean";
/// Legend label for the timer arc.
pub const TIMER: &str = "timer";
/// Legend label for the threat meter.
pub const THREAT: &str = "threat level";
/// Legend label for the seal on a convicted node.
pub const CONVICTED: &str = "convicted";
/// Legend label for the cross on a lost message.
pub const LOST: &str = "lost";
/// Legend label for the outline of a held message.
pub const HELD: &str = "held";

/// The button that splits the chosen nodes off.
#[must_use]
pub fn partition_button_label(chosen: &BTreeSet<NodeId>, names: &Names) -> String {
    if chosen.is_empty() {
        return menu::text::APPLY_PARTITION.into();
    }
    let nodes: Vec<NodeId> = chosen.iter().copied().collect();
    format!("{} {}", menu::text::APPLY_PARTITION, names.list(&nodes))
}
