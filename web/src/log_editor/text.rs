//! Text for editing the logs in place.

use quorumscope_core::types::NodeId;
use quorumscope_lab::log_judge::Answer;
use quorumscope_lab::scenario::Scenario;

use crate::editor;

/// Button that opens the log editor, and the editor's accessible name.
pub const OPEN: &str = "Edit logs";
/// Button that closes the editor.
pub const DONE: &str = "Done";
/// Button that closes the editor while its state is impossible.
pub const DISCARD: &str = "Discard";
/// Explains the editor.
pub const HELP: &str = "Type a term, or several, such as 1\u{a0}1\u{a0}2. An edit starts a new run from these terms, \
    without the commands and steps.";
/// Heading of the nodes' terms.
pub const TERM: &str = "current term";
/// Heading of the nodes' votes.
pub const VOTE: &str = "voted for";
/// Names the button that appends an entry.
pub const APPEND: &str = "append an entry";
/// Names the button that removes an entry.
pub const REMOVE: &str = "remove the last entry";
/// Opens the answers about the logs.
pub const ANSWERS: &str = "Who can win, and what can be lost?";
/// Replaces the answers while the logs are not known to be possible.
pub const NO_ANSWERS: &str = "There are answers only for logs that are known to be possible.";
/// States what the answers leave out.
pub const ANSWERS_SCOPE: &str =
    "Votes are not judged. A run reproduces the logs, but not the current terms or the votes.";
/// Button that opens the run which shows an answer.
pub const SHOW_RUN: &str = "Show a run";
/// The status for an answer whose run exceeds the limits of a scenario.
pub const RUN_TOO_LONG: &str = "This run is too long to show. Use lower terms.";
/// The name of a run that starts from edited logs.
pub const NAME: &str = "Edited logs";
/// The description of such a run.
pub const ABOUT: &str = "The nodes start from the given [[logs|log]]. Time one out to see who votes for it.";

/// The accessible name of a control in a node's row.
#[must_use]
pub fn control_label(node: NodeId, name: &str) -> String {
    format!("{node}: {name}")
}

/// Names the field of the entry at `index`.
#[must_use]
pub fn entry_label(index: usize) -> String {
    format!("term at index {index}")
}

/// Introduces the reason why the run does not follow the draft.
#[must_use]
pub fn impossible_state(reason: &str) -> String {
    format!("Not possible: {}", editor::text::with_full_stop(reason))
}

/// The name of the run that shows an answer.
#[must_use]
pub fn run_name(answer: &Answer) -> String {
    match answer {
        Answer::Occurs | Answer::Safe(..) => Scenario::HISTORY_NAME.into(),
        Answer::Election(candidate) => format!("{} wins the next election", candidate.node),
        Answer::Loss(loss) => format!("Index {} of term {} is lost", loss.first.0, loss.term.0),
    }
}

/// Introduces the limit at which the judge of logs has stopped.
#[must_use]
pub fn undecided_state(limit: &str) -> String {
    format!("It is not decided whether these logs can occur: {limit}.")
}

/// The error for a field that needs a term.
#[must_use]
pub fn not_a_term(node: NodeId, text: &str) -> String {
    format!("“{text}” in the row of {node} is not a term. Type a whole number below 2^53")
}

/// The error for a field that needs a node.
#[must_use]
pub fn not_a_node(node: NodeId, text: &str) -> String {
    format!("“{text}” in the row of {node} is not a node. Type a name such as n1")
}

/// The error for a log with more than `limit` entries.
#[must_use]
pub fn log_too_long(node: NodeId, limit: usize) -> String {
    format!("the log of {node} has more than {limit} entries. Remove some")
}

/// The notice for logs that the editor cannot represent.
#[must_use]
pub fn not_editable(limit: usize) -> String {
    format!(
        "Logs with a snapshot, a membership change or over {limit} entries cannot be edited. Go to an earlier moment."
    )
}
