//! Finds a stale read in the clients' operations.
//!
//! The linearizability checker runs after a run and leaves no record. This module recognises the case that two
//! intervals prove: a read returns a value that an acknowledged write had replaced before the read began.

use quorumscope_core::record::Verdict;
use quorumscope_core::types::{ClientId, Time};
use quorumscope_lab::presentation::view_model::is_rejection;
use quorumscope_lab::view::{OperationView, View};

/// A longer history is not searched, because the view may have dropped its oldest writes.
const MAX_OPERATIONS: usize = 1_000;
/// The number of each client's latest operations that are examined. The search runs after every event.
const RECENT: usize = 8;
/// The result of reading a key that has no value.
const ABSENT: &str = "nothing";

/// A completed operation.
#[derive(Clone, Copy, Debug)]
pub struct Interval<'a> {
    /// The client.
    pub client: ClientId,
    /// The operation, with the time of its invocation.
    pub operation: &'a OperationView,
    /// The time of the response.
    pub end: Time,
}

/// A read that has missed an earlier write.
#[derive(Clone, Copy, Debug)]
pub struct StaleRead<'a> {
    /// The write, which ends before `read` begins.
    pub write: Interval<'a>,
    /// The read.
    pub read: Interval<'a>,
    /// The key of both.
    pub key: &'a str,
    /// The value that the read returned.
    pub value: &'a str,
    /// Whether the client chose a read mode that permits this.
    pub is_allowed: bool,
}

/// Returns a recent stale read, preferably one that violates linearizability. An allowed one counts only until its
/// client's next request. `view` must have all clients of the run.
#[must_use]
pub fn find(view: &View) -> Option<StaleRead<'_>> {
    let count: usize = view.clients.values().map(|client| client.operations.len()).sum();
    if view.gaps > 0 || count > MAX_OPERATIONS {
        return None;
    }
    let mut allowed = None;
    for (id, client) in &view.clients {
        for (age, operation) in client.operations.iter().rev().take(RECENT).enumerate() {
            let Some(stale) = examine(view, *id, operation) else { continue };
            if !stale.is_allowed {
                return Some(stale);
            }
            if age == 0 {
                allowed = Some(stale);
            }
        }
    }
    allowed
}

fn examine<'a>(view: &'a View, client: ClientId, operation: &'a OperationView) -> Option<StaleRead<'a>> {
    let ("get" | "read", key, mode) = parse(operation)? else { return None };
    let (end, result) = success(operation)?;
    let value = result.strip_suffix(" (stale)").or(result.strip_suffix(" (by lease)")).unwrap_or(result);
    let value = value.split_once(" at revision ").map_or(value, |(value, _)| value);
    // The latest time at which the key can have received `value`.
    let mut written_by = (value == ABSENT).then_some(Time(0));
    let mut latest: Option<Interval<'_>> = None;
    for (writer, history) in &view.clients {
        for write in history.operations.iter().take_while(|write| write.invoked_at <= end) {
            let Some((verb @ ("set" | "delete" | "renew"), written_key, rest)) = parse(write) else { continue };
            if written_key != key {
                continue;
            }
            // The value may have expired.
            if value == ABSENT && write.operation.contains(" for ") {
                return None;
            }
            let written = rest.strip_prefix("= ").unwrap_or(ABSENT);
            if written.strip_prefix(value).is_some_and(|clauses| clauses.is_empty() || clauses.starts_with(' ')) {
                // A write without an acknowledgement can take effect at any time.
                written_by = written_by.max(Some(success(write)?.0));
            } else if let Some((end, _)) = success(write)
                && verb != "renew"
                && has_taken_effect(write)
                && end <= operation.invoked_at
                && (end < operation.invoked_at || *writer == client)
                && latest.is_none_or(|latest| latest.operation.invoked_at < write.invoked_at)
            {
                latest = Some(Interval { client: *writer, operation: write, end });
            }
        }
    }
    let write = latest?;
    let read = Interval { client, operation, end };
    let is_allowed = mode.ends_with("(stale)");
    (written_by? < write.operation.invoked_at).then_some(StaleRead { write, read, key, value, is_allowed })
}

/// Splits a command, in the syntax of scenario files, into its verb, its key and the rest.
fn parse(operation: &OperationView) -> Option<(&str, &str, &str)> {
    let (verb, arguments) = operation.operation.split_once(' ')?;
    let (key, rest) = arguments.split_once(' ').unwrap_or((arguments, ""));
    // Anything else is the rest of a key that contains a space.
    let is_whole_key = match verb {
        "get" | "read" => ["", "(lease)", "(stale)", "(read index)"].contains(&rest),
        "set" => rest.starts_with("= "),
        _ => rest.is_empty() || ["if ", "unless ", "for "].iter().any(|start| rest.starts_with(start)),
    };
    is_whole_key.then_some((verb, key, rest))
}

/// The time and the text of a successful response.
fn success(operation: &OperationView) -> Option<(Time, &str)> {
    let Some((at, Verdict::Ok, result)) = &operation.completion else { return None };
    Some((*at, result))
}

/// Whether a write is known to have changed its key. A conditional write then returns its revision.
fn has_taken_effect(write: &OperationView) -> bool {
    let is_conditional = write.operation.contains(" if ") || write.operation.contains(" unless ");
    success(write)
        .is_some_and(|(_, result)| !is_rejection(result) && (!is_conditional || result.starts_with("revision ")))
}

#[cfg(test)]
mod tests {
    use quorumscope_core::types::{NodeId, RequestNumber};
    use quorumscope_lab::view::ClientView;

    use super::*;

    /// A command, the times of its invocation and response, and its result. An empty result means no response.
    type Row = (&'static str, u64, u64, &'static str);

    fn is_stale(history: &[Row]) -> bool {
        let mut view = View::default();
        for (id, (command, start, end, result)) in (1..).zip(history.iter().copied()) {
            let operation = OperationView {
                number: RequestNumber(1),
                operation: command.into(),
                invoked_at: Time(start),
                attempts: 1,
                to: NodeId(1),
                replies: Vec::new(),
                completion: (!result.is_empty()).then(|| (Time(end), Verdict::Ok, result.into())),
                early: None,
            };
            view.clients.insert(ClientId(id), ClientView { operations: vec![operation] });
        }
        find(&view).is_some()
    }

    #[test]
    fn read_is_stale_only_if_no_order_explains_it() {
        let old = ("set x = 1", 1, 3, "nothing");
        let new = ("set x = 10", 4, 6, "1");
        let read = ("get x (lease)", 7, 9, "1");
        let absent = ("get x", 7, 9, "nothing");
        assert!(is_stale(&[old, new, read]));
        assert!(is_stale(&[old, absent]));
        assert!(is_stale(&[old, ("delete x", 4, 6, "1"), ("read x", 7, 9, "1 at revision 2")]));
        assert!(is_stale(&[old, ("set x = 2 if exists", 4, 6, "revision 4"), read]));
        for write in [
            ("set x = 2", 4, 8, "1"),
            ("set x = 2", 2, 6, "nothing"),
            ("set x = 2", 4, 0, ""),
            ("set y = 2", 4, 6, "nothing"),
            ("set x (old) = 2", 4, 6, "nothing"),
            ("set x y = 2", 4, 6, "nothing"),
            ("set x = 2 if absent", 4, 6, "rejected: it exists"),
            ("renew x for 5 ms", 4, 6, "revision 4"),
        ] {
            assert!(!is_stale(&[old, write, read]), "{write:?}");
        }
        assert!(!is_stale(&[old, ("get x for Bob", 7, 9, "nothing")]));
        assert!(!is_stale(&[old, new, ("set x = 1", 2, 0, ""), read]));
        assert!(!is_stale(&[old, ("delete x", 8, 0, ""), absent]));
        assert!(!is_stale(&[("set x = 1 for 1 ms", 1, 3, "nothing"), absent]));
    }
}
