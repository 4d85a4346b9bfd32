//! Formats an application's commands, outputs and differences for messages and traces.

use core::fmt::Debug;

use quorumscope_core::machine::StateMachine;
use quorumscope_core::machine::user::decode_command;
use quorumscope_core::machine::user::describe::{output, snapshot_difference};
use quorumscope_core::types::WallTime;

use super::observation::{Difference, Fault, Input};

/// The maximum length of a label in characters. Labels travel in every message, so they determine a trace's size.
const MAX_LABEL_CHARS: usize = 120;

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
            format!("{subject} has a different state than another replica ({})", snapshot_difference(actual, expected))
        }
        Difference::Order { expected, actual } => {
            format!(
                "{subject} has another replica's state in another order ({})",
                snapshot_difference(actual, expected)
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
