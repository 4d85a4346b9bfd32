//! Text for connecting to a live cluster, and for warnings about stale or missing records.

use quorumscope_core::types::Time;

use super::inspector::at;

/// Heading of the connection page.
pub const TITLE: &str = "Watch a real cluster";
/// Introduction to the live view.
pub const WHAT: &str = "The laboratory simulates its nodes. Here, real nodes run on your machine, and the page shows what they report. Crash one or cut a link, and see why the leader changed.";
/// The first setup step.
pub const START: &str = "Start three nodes";
/// The command that starts the nodes.
pub const COMMAND: &str = "quorumscope serve";
/// An alternative way to start the nodes.
pub const OR_RUN: &str =
    "In the repository, ./run does the same. If either one is serving this page, its nodes are already running.";
/// The second setup step, which also labels the link field.
pub const PASTE: &str = "Paste the link that it prints after “live cluster”";
/// The field's placeholder.
pub const EXAMPLE: &str = "http://127.0.0.1:8080/#live=…&token=…";
/// Opens the link.
pub const JOIN: &str = "Join";
/// Explains why the link is required.
pub const TOKEN: &str = "The link contains a token that lets you crash nodes, so the server never sends it to a page. This tab remembers it until you close the tab.";
/// Error for pasted text that is not a live cluster link.
pub const NO_LINK: &str = "This is not a live cluster link. Copy the entire link, from http to the end of the token.";
/// Error for a link without a token.
pub const NO_TOKEN: &str = "The link has no token. Copy the entire link, from http to the end of the token.";
/// The link to the manual.
pub const OWN_NODES: &str = "Watch nodes that you run yourself";
/// The link to the laboratory.
pub const SIMULATE: &str = "Simulate a cluster instead";
/// The relay did not accept a connection.
pub const NO_RESPONSE: &str = "No cluster responds at this address. Start one, and open the link that it prints.";

/// Formats the relay's reason for rejecting the connection.
#[must_use]
pub fn rejected(reason: &str) -> String {
    format!("The cluster rejected the connection: {reason}.")
}

/// The connection has ended.
#[must_use]
pub fn disconnected(last: Time) -> String {
    format!("The connection ended at {}. You can still rewind through the recording.", at(last))
}

/// Warning shown while the cursor is in a gap in the records.
#[must_use]
pub fn gap((from, to): (Time, Time)) -> String {
    format!("Records from {} to {} are missing, so values may not have been updated since {0}.", at(from), at(to))
}
