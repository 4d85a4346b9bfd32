//! Orders nodes by their zones, so that the nodes of a zone are neighbours in every panel.

use quorumscope_core::record::Names;
use quorumscope_core::types::NodeId;
use quorumscope_view::View;

use super::names::{self, Name};
use crate::shape::colour::FOREGROUND;
use crate::shape::font;

/// The font size of a zone's name beside its rows, in pixels.
pub const ROW_TITLE_SIZE: f64 = 10.0;

/// The space beside that name, in pixels.
pub const ROW_TITLE_PADDING: f64 = 5.0;

/// Divides `nodes` by the indexes of their zones, in the author's order. The nodes in no zone come last.
#[must_use]
pub fn divide(nodes: &[NodeId], names: &Names) -> Vec<(Option<usize>, Vec<NodeId>)> {
    let mut parts: Vec<_> = (0..names.zones().len()).map(Some).chain([None]).map(|zone| (zone, Vec::new())).collect();
    for node in nodes {
        let (_, members) = &mut parts[names.zone_index(*node).unwrap_or(names.zones().len())];
        members.push(*node);
    }
    parts.retain(|(_, members)| !members.is_empty());
    parts
}

/// The nodes of `view` in the order of the rows of a panel.
#[must_use]
pub fn row_order(view: &View) -> Vec<NodeId> {
    let nodes: Vec<NodeId> = view.nodes.keys().copied().collect();
    divide(&nodes, &view.names).into_iter().flat_map(|(_, members)| members).collect()
}

/// The name of the zone at `index`. A zone without a name gets its number only if it `is_divided`, to show which parts
/// belong together.
#[must_use]
pub fn title(index: usize, names: &Names, is_divided: bool) -> Option<Name> {
    let number = index + 1;
    let text = match &names.zones().get(index)?.name {
        Some(name) => name.clone(),
        None if is_divided => format!("zone {number}"),
        None => return None,
    };
    Some(Name { text, id: number.to_string() })
}

/// The width of the column with the zones' names, in a panel of rows that is `panel_width` pixels wide. It is 0 if there
/// are no names, or no space for them.
#[must_use]
pub fn title_column_width(names: &Names, panel_width: f64) -> f64 {
    const MIN_PANEL_WIDTH: f64 = 620.0;
    const MAX_SHARE: f64 = 0.11;
    let titles = names.zones().iter().filter_map(|zone| zone.name.as_deref());
    let widest = names::widest(titles, font(FOREGROUND, ROW_TITLE_SIZE));
    if widest == 0.0 || panel_width < MIN_PANEL_WIDTH {
        return 0.0;
    }
    (widest + 1.0 + 2.0 * ROW_TITLE_PADDING).min(panel_width * MAX_SHARE)
}
