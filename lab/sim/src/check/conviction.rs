//! The check that no honest node is convicted.
//!
//! The simulator knows which nodes are Byzantine, whereas the nodes only see signed statements.

use quorumscope_core::record::Names;
use quorumscope_core::replica::evidence::Conviction;
use quorumscope_core::types::NodeId;

/// Describes the violation if `node` applied a conviction of an honest node.
pub(crate) fn check_conviction(
    node: NodeId,
    conviction: &Conviction,
    is_honest: impl Fn(NodeId) -> bool,
    names: &Names,
) -> Option<String> {
    let Conviction { culprit, offence, .. } = conviction;
    if !is_honest(*culprit) {
        return None;
    }
    Some(format!(
        "{node} records the honest node {culprit} as convicted ({})",
        offence.name(),
        node = names.node(node),
        culprit = names.node(*culprit)
    ))
}

#[cfg(test)]
#[path = "conviction_tests.rs"]
mod tests;
