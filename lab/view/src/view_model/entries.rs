//! Display data for log entries.
//!
//! Each entry gets a short label and a full description, decoded from its payload. `outcomes` describes the client's
//! result.

use quorumscope_core::entry::{EntryKind, EntryRef};
use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::machine::session::Payload;
use quorumscope_core::machine::user::Control;
use quorumscope_core::membership::Membership;
use quorumscope_core::record::Names;
use quorumscope_core::replica::epoch::change;
use quorumscope_core::replica::evidence::submission;

use super::labels::{SHORT_LABEL_CHARS, abbreviate_to, is_protocol_entry};
use crate::text::{named_text, printable, text};

/// Whether `entry` only serves the protocol or a session, so that a table that is short of space folds it first. A new
/// leader's no-op does not count, because it may replace a client's entry.
#[must_use]
pub fn is_internal(entry: EntryRef<'_>) -> bool {
    match entry_display(entry, Names::NONE).class {
        EntryClass::Session | EntryClass::Configuration => true,
        // A native node's probes and the library's checks have the form of commands.
        EntryClass::NoOp if entry.kind == EntryKind::Command => true,
        EntryClass::NoOp | EntryClass::Command => is_protocol_entry(entry),
    }
}

/// The purpose of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum EntryClass {
    /// A client's operation.
    Command,
    /// Opens or closes a session.
    Session,
    /// A membership change.
    Configuration,
    /// A new leader's first entry, one that advances log time, or another that no client has asked for.
    NoOp,
}

/// Display data for a log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntryDisplay {
    /// The entry's purpose.
    pub class: EntryClass,
    /// A label that fits a log cell: `x=1`.
    pub label: String,
    /// The full description.
    pub text: String,
}

/// Builds the display data for a log entry.
#[must_use]
pub fn entry_display(entry: EntryRef<'_>, names: &Names) -> EntryDisplay {
    display_within(entry, SHORT_LABEL_CHARS, names)
}

/// Like [`entry_display`], but abbreviates a command's label to `max_chars` characters.
pub(super) fn display_within(entry: EntryRef<'_>, max_chars: usize, names: &Names) -> EntryDisplay {
    match entry.kind {
        // Only the no-ops of a scenario's `[logs]` have a request number but no client.
        EntryKind::NoOp if entry.client.0 == 0 && entry.number.0 > 0 => EntryDisplay {
            class: EntryClass::NoOp,
            label: String::new(),
            text: "an entry of the initial log, given only by its term".into(),
        },
        EntryKind::NoOp => EntryDisplay {
            class: EntryClass::NoOp,
            label: "no-op".into(),
            text: "no-op: a new leader appends it to commit in its own term, or to fill a gap".into(),
        },
        EntryKind::Configuration => {
            let (label, text) = match Membership::decode(entry.payload) {
                Some(members) => {
                    let label = match members.voters.len() {
                        _ if members.is_joint() => "joint".into(),
                        1 => "1 voter".into(),
                        count => text!("{count} voters", count),
                    };
                    (label, named_text!(names, "new membership: {members}", members))
                }
                None => ("members".into(), "a membership change".into()),
            };
            EntryDisplay { class: EntryClass::Configuration, label, text }
        }
        EntryKind::Tick => EntryDisplay {
            class: EntryClass::NoOp,
            label: "tick".into(),
            text: "tick: advances log time, so that values and sessions expire at the same entry on all replicas"
                .into(),
        },
        EntryKind::Command => command_display(entry, max_chars, names),
        EntryKind::Elided => EntryDisplay {
            class: EntryClass::Command,
            label: "·".into(),
            text: named_text!(
                names,
                "a command from {client} for ranges that this node does not store: only index, term and digest",
                client = entry.client
            ),
        },
    }
}

fn command_display(entry: EntryRef<'_>, max_chars: usize, names: &Names) -> EntryDisplay {
    let client = entry.client;
    let session_display = |label, text| EntryDisplay {
        class: EntryClass::Session,
        label: named_text!(names, label, client),
        text: named_text!(names, text, client),
    };
    let undecodable_display = |count: usize| EntryDisplay {
        class: EntryClass::Command,
        label: text!("{count} B", count),
        text: named_text!(names, "{count} bytes from {client} that are not a known operation", count, client),
    };

    if change::is_change(entry.payload) {
        let text = named_text!(
            names,
            "a membership change (request {number} of {client})",
            client,
            number = entry.number.to_string()
        );
        return EntryDisplay { class: EntryClass::Configuration, label: "members".into(), text };
    }
    if submission::is_evidence(entry.payload) {
        let text = "evidence against a replica: it leads to a conviction if it is valid".into();
        return EntryDisplay { class: EntryClass::Command, label: "evidence".into(), text };
    }

    match Payload::decode(entry.payload) {
        Some(Payload::Open | Payload::OpenFor { .. }) => session_display("open {client}", "{client} opens its session"),
        Some(Payload::Close) => session_display("close {client}", "{client} closes its session"),
        Some(Payload::RaiseFormat { .. }) => session_display("upgrade", "{client} upgrades the disk format"),
        Some(Payload::Command { command, .. }) if command.is_empty() => EntryDisplay {
            class: EntryClass::NoOp,
            label: "no-op".into(),
            text: "no-op: an empty command, with which a native node checks that the cluster commits".into(),
        },
        Some(Payload::Command { command, .. }) if Control::has_header(&command) => EntryDisplay {
            class: EntryClass::NoOp,
            label: "internal".into(),
            text: "an entry of the library, with which the replicas agree on a version or compare their results".into(),
        },
        Some(Payload::Command { command, .. }) => match AnyCommand::decode(&command) {
            Some(operation) => EntryDisplay {
                class: EntryClass::Command,
                label: abbreviate_to(&printable(&operation.label()), max_chars),
                text: named_text!(
                    names,
                    "{operation} (request {number} of {client})",
                    operation = operation.to_string(),
                    number = entry.number.to_string(),
                    client
                ),
            },
            None => undecodable_display(command.len()),
        },
        None => undecodable_display(entry.payload.len()),
    }
}
