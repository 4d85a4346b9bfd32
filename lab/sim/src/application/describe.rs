//! Formats an application's commands, outputs and differences for messages and traces.

use core::fmt::Debug;

use quorumscope_core::machine::StateMachine;
use quorumscope_core::machine::encoding::first_difference;
use quorumscope_core::machine::user::{decode_command, decode_output, is_deferred, split_snapshot};
use quorumscope_core::types::WallTime;

use super::observation::{Difference, Fault, Input};

/// The maximum length of a label in characters. Labels travel in every message, so they determine a trace's size.
const MAX_LABEL_CHARS: usize = 120;

/// The number of bytes shown of each of two different snapshots.
const EXCERPT_BYTES: usize = 12;

/// The `Debug` text of a value, shortened for a trace.
pub(super) fn label(value: &impl Debug) -> String {
    shorten(format!("{value:?}"))
}

pub(super) fn shorten(text: String) -> String {
    match text.char_indices().nth(MAX_LABEL_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// The `Debug` text of an encoded output.
pub(super) fn output<S: StateMachine<Output: Debug>>(result: &[u8]) -> String {
    match decode_output::<S>(result) {
        Some(Ok(output)) => format!("{output:?}"),
        None if is_deferred(result) => "deferred during the activation".into(),
        Some(Err(_)) | None => "an undecodable output".into(),
    }
}

/// Names a step, as the start of a sentence about the state after it.
pub(super) fn step_prefix<S: StateMachine<Command: Debug>>(input: &Input) -> String {
    match input {
        Input::Start => "In the initial state".into(),
        Input::Command { index, command, .. } => match decode_command::<S>(command) {
            Ok(command) => format!("At entry {index}, {command:?}"),
            Err(_) => format!("At entry {index}"),
        },
        Input::Control { index, from, .. } => {
            format!("At entry {index}, a version announcement, a vote or a check by {from}")
        }
        Input::Expiry(log_time) => format!("At the expiry at log time {} µs", log_time.0),
    }
}

/// States how `subject` differs from an instance that applied all commands and was never restored.
pub(super) fn difference<S: StateMachine<Output: Debug>>(subject: &str, difference: &Difference) -> String {
    match difference {
        Difference::Fault(Fault::Fatal(reason)) => format!("{subject} failed, but another replica did not: {reason}"),
        Difference::Fault(Fault::Invariant(reason)) => {
            format!("{subject} violates an invariant that holds on another replica: {reason}")
        }
        Difference::Output { expected, actual } => {
            format!(
                "{subject} returned {}, but another replica returned {}",
                output::<S>(actual),
                output::<S>(expected)
            )
        }
        Difference::State { expected, actual } => {
            format!(
                "{subject} has a different state than another replica ({})",
                describe_snapshot_difference(actual, expected)
            )
        }
        Difference::Order { expected, actual } => {
            format!(
                "{subject} has another replica's state in another order ({})",
                describe_snapshot_difference(actual, expected)
            )
        }
        Difference::Expiry { expected, actual } => {
            format!(
                "{subject} has {}, but another replica has {}",
                describe_expiry(*actual),
                describe_expiry(*expected)
            )
        }
    }
}

fn describe_expiry(at: Option<WallTime>) -> String {
    match at {
        Some(at) => format!("its next expiry at {} µs", at.0),
        None => "no expiry".into(),
    }
}

/// Shows where two snapshots first differ.
fn describe_snapshot_difference(first: &[u8], second: &[u8]) -> String {
    let first = application_state(first);
    let second = application_state(second);

    // The path is `.` if the snapshots have the application's own format.
    if let Some(path) = first_difference(first, second).filter(|path| path != ".") {
        return format!("first at `{path}`");
    }

    let offset = first.iter().zip(second).take_while(|(first, second)| first == second).count();
    let excerpt = |snapshot: &[u8]| format!("{:02x?}", &snapshot[offset..snapshot.len().min(offset + EXCERPT_BYTES)]);
    format!(
        "snapshots of {} and {} bytes, which continue at offset {offset} with {} and {}",
        first.len(),
        second.len(),
        excerpt(first),
        excerpt(second)
    )
}

/// The part of a snapshot that the application wrote.
fn application_state(snapshot: &[u8]) -> &[u8] {
    match split_snapshot(snapshot) {
        Some((_, state)) => state,
        None => snapshot,
    }
}
