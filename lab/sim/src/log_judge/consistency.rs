//! The properties of logs that need no search: terms never decrease, and Log Matching (Raft paper, Figure 3).
//!
//! Logs with these properties form a tree, in which the entries of each term lie on one path. `past` and `future` rely
//! on that.

use quorumscope_core::types::Term;

use super::{Impossibility, LogEnd, NodeLog, end_before, term_ends};

/// Checks each log, and each pair of logs.
pub(super) fn check(nodes: &[NodeLog]) -> Result<(), Impossibility> {
    for (position, node) in nodes.iter().enumerate() {
        let blame = |reason| Impossibility { node: Some(node.node), reason };
        check_terms(node).map_err(blame)?;
        for earlier in nodes.iter().take(position) {
            check_log_matching(earlier, node).map_err(blame)?;
        }
    }
    Ok(())
}

fn check_terms(NodeLog { node, log, current_term }: &NodeLog) -> Result<(), String> {
    if log.first() == Some(&Term(0)) {
        return Err("terms start at 1".into());
    }
    if let Some(pair) = log.windows(2).find(|pair| pair[0] > pair[1]) {
        return Err(format!(
            "terms must not decrease, but in the log of {node} term {} follows {}",
            pair[1].0, pair[0].0
        ));
    }
    let last_term = LogEnd::of(log).term;
    if let Some(term) = current_term
        && *term < last_term
    {
        return Err(format!("{node} has an entry of term {} and cannot be in term {}", last_term.0, term.0));
    }
    Ok(())
}

/// Checks that two logs agree on where each term starts and on the term before it.
fn check_log_matching(first: &NodeLog, second: &NodeLog) -> Result<(), String> {
    for LogEnd { term, .. } in term_ends(&first.log) {
        let first_base = end_before(&first.log, term);
        let second_base = end_before(&second.log, term);
        if second.log.get(second_base.length) != Some(&term) {
            continue;
        }
        if first_base.length != second_base.length {
            return Err(format!(
                "term {} starts at index {} in {}'s log but at index {} in {}'s, although one leader wrote both",
                term.0,
                first_base.length + 1,
                first.node,
                second_base.length + 1,
                second.node
            ));
        }
        if first_base.term != second_base.term {
            return Err(format!(
                "term {} follows term {} in {}'s log but term {} in {}'s: logs that share an entry must be identical \
                 up to it (Log Matching)",
                term.0, first_base.term.0, first.node, second_base.term.0, second.node
            ));
        }
    }
    Ok(())
}
