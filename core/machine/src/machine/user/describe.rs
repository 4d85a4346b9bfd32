//! Describes how two instances of an application's state machine differ.
//!
//! The simulator's test and the replay of a node's log share this wording.

use core::fmt::Debug;

use super::{decode_output, is_deferred, split_snapshot};
use crate::machine::StateMachine;
use crate::machine::encoding::first_difference;

/// The usual causes of different results for the same commands.
pub const DETERMINISM_ADVICE: &str = "The state machine must not depend on the system clock (use `Context::time`), \
    random numbers, global variables or the iteration order of a `HashMap` or `HashSet`.";

/// The number of bytes shown of each of two different snapshots.
const EXCERPT_BYTES: usize = 12;

/// The `Debug` text of an encoded output.
#[must_use]
pub fn output<S: StateMachine<Output: Debug>>(result: &[u8]) -> String {
    match decode_output::<S>(result) {
        Some(Ok(output)) => format!("{output:?}"),
        None if is_deferred(result) => "deferred during the activation".into(),
        Some(Err(_)) | None => "an undecodable output".into(),
    }
}

/// Shows where two snapshots first differ.
#[must_use]
pub fn snapshot_difference(first: &[u8], second: &[u8]) -> String {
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
