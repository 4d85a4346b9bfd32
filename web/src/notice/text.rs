//! Text for the notices.

use quorumscope_core::record::{Command, Names};
use quorumscope_core::types::Time;

use crate::text::format_micros;

/// Why a trace cannot be opened.
pub const TRACE_TOO_LARGE: &str = "it is larger than 4 GB";
/// The link was copied.
pub const COPIED: &str = "Link copied. It opens this run at this moment.";
/// The link could not be copied.
pub const NOT_COPIED: &str = "The browser blocked clipboard access. Copy the link from the address bar.";
/// An edit in the past has replaced the rest of the run.
pub const FUTURE_REPLACED: &str = "The run takes a different course from here. Undo restores the original.";
/// The link was created by a different version.
pub const OTHER_VERSION: &str =
    "This link is from another version of Quorumscope; the run may differ from the one that was shared.";
/// The simulation's worker did not start, or has stopped.
pub const WORKER_FAILED: &str =
    "The simulation stopped: it failed to load or ran out of memory. Reload the page to return to this run.";
/// The user tried to open a file while connected to a live cluster.
pub const NO_FILES_WHILE_LIVE: &str =
    "Go to the laboratory first: files cannot be opened while you watch a live cluster.";
/// The module that reads and writes traces cannot be fetched.
pub const TRACE_MODULE_FAILED: &str = "The trace module could not be loaded. Check the connection and try again.";
/// `./run` has not built the trace module yet.
pub const TRACES_NOT_BUILT: &str = "The trace module is not built yet. Try again in a few minutes.";
/// The browser refused to save a file.
pub const NOT_SAVED: &str = "The browser blocked saving the file.";

/// A trace is being opened.
#[must_use]
pub fn opening_file(name: &str) -> String {
    format!("Opening {name}.")
}

/// A trace was saved.
#[must_use]
pub fn trace_saved(name: &str) -> String {
    format!("Saved as {name}. Open it on this page or with quorumscope trace show.")
}

/// A file cannot be read.
#[must_use]
pub fn unreadable_file(name: &str, reason: &str) -> String {
    format!("{name} cannot be opened: {reason}.")
}

/// The shortcut requires a selected node.
pub const SELECT_FIRST: &str = "Select a node first: click it, or press its number.";
/// The shortcut would modify a read-only trace.
pub const READ_ONLY_TRACE: &str = "This run is a recording and cannot be changed.";
/// The live cluster does not support the shortcut's command.
pub const COMMAND_UNSUPPORTED: &str = "This cluster does not accept that command from the page.";
/// The URL fragment is not recognized.
pub const UNKNOWN_ADDRESS: &str = "the URL does not refer to a known run";
/// A link has a part that does not apply to its target.
pub const UNKNOWN_OPTION: &str = "the URL has an unknown option: any link takes &lecture, and a run also &rule=NAME";
/// Appended to an invalid-link error on page load.
pub const OTHER_RUN_OPENED: &str = "Another run is open instead.";
/// Appended to an invalid-link error while a run is open.
pub const RUN_STAYS_OPEN: &str = "The current run stays open.";

/// Joins the reason why a run cannot be opened with the sentence about its replacement.
#[must_use]
pub fn with_fallback(reason: &str, replacement: &str) -> String {
    let mut letters = reason.chars();
    let first = letters.next().map(|letter| String::from(letter.to_ascii_uppercase())).unwrap_or_default();
    let full_stop = if reason.ends_with(['.', '?']) { "" } else { "." };
    format!("{first}{}{full_stop} {replacement}", letters.as_str())
}

/// A step of the scenario was skipped.
#[must_use]
pub fn step_skipped(at: Time, reason: &str) -> String {
    format!("Skipped the scenario's step at {}: {reason}.", format_micros(at.0 as f64))
}

/// A command was applied to a live cluster while the cursor is in the past.
#[must_use]
pub fn command_applied_now(command: &Command, cursor_us: f64, names: &Names) -> String {
    format!("{} now; you are looking at {}.", command_applied(command, names), format_micros(cursor_us))
}

/// A command was applied to a live cluster while the view replays an earlier episode.
#[must_use]
pub fn command_applied_during_replay(command: &Command, names: &Names) -> String {
    format!("{}. You will see it after the slow motion.", command_applied(command, names))
}

fn command_applied(command: &Command, names: &Names) -> String {
    let (subject, predicate) = match command {
        Command::Crash(node) => (names.node(*node), "was crashed"),
        Command::Restart(node) => (names.node(*node), "was restarted"),
        Command::Pause(node) => (names.node(*node), "was paused"),
        Command::Resume(node) => (names.node(*node), "was resumed"),
        Command::Timeout(node) => (names.node(*node), "was timed out"),
        Command::Propose { .. } => ("The cluster".into(), "received the request"),
        _ => ("The action".into(), "was applied"),
    };
    format!("{subject} {predicate}")
}

/// The connection to the live cluster was lost.
pub const DISCONNECTED: &str = "The connection to the live cluster was lost. The recording so far is still available.";
