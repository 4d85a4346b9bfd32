//! A Raft node's state under the names of Figure 2, for the debugger.

use quorumscope_lab::state::NodeView;

use crate::View;
use crate::text::{PlainValue as _, TemplateValue, named_text, text};

pub(crate) const PAPER: &str = include_str!("paper.toml");

/// The number of entries at the end of a log whose terms are listed.
const LISTED_ENTRIES: usize = 12;

pub(crate) fn list_variables(view: &View, node: &NodeView) -> Vec<(String, String)> {
    let status = &node.status;
    let mut variables = Vec::new();
    let mut add_variable =
        |name: &str, value: &dyn TemplateValue| variables.push((name.into(), value.format(&view.names)));
    add_variable("role", &status.role.name());
    add_variable("currentTerm", &status.term);
    add_variable("votedFor", &status.voted_for);
    add_variable("leader", &status.leader);
    add_variable("terms in log[]", &format_log_terms(node));
    add_variable("last index", &node.last_index());
    add_variable("last index on disk", &node.durable);
    add_variable("commitIndex", &status.commit);
    add_variable("lastApplied", &status.applied);
    for (voter, is_granted) in &status.votes {
        add_variable(
            &named_text!(&view.names, "vote of {voter}", voter),
            &if *is_granted { "granted" } else { "denied" },
        );
    }
    for progress in &status.progress {
        add_variable(&named_text!(&view.names, "nextIndex[{node}]", node = progress.node), &progress.next);
        add_variable(&named_text!(&view.names, "matchIndex[{node}]", node = progress.node), &progress.matched);
    }
    variables
}

fn format_log_terms(node: &NodeView) -> String {
    let omitted = node.log.len().saturating_sub(LISTED_ENTRIES);
    let mut terms = Vec::new();
    if omitted > 0 || node.base.index.0 > 0 {
        terms.push("…".into());
    }
    for entry in node.log.iter().skip(omitted) {
        terms.push(entry.term.text());
    }
    text!("[{terms}]", terms = terms.join(" "))
}
