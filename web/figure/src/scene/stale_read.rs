//! Finds a stale read in the clients' operations.
//!
//! The linearizability checker runs after a run and leaves no record. This module recognises the case that two
//! intervals prove: a read returns a value that an acknowledged write had replaced before the read began.

use quorumscope_core::machine::kv::{Action, Operation};
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::record::{OperationResult, Verdict};
use quorumscope_core::types::{ClientId, Time};
use quorumscope_lab::state::OperationView;
use quorumscope_view::View;

/// A longer history is not searched, because the view may have dropped its oldest writes.
const MAX_OPERATIONS: usize = 1_000;
/// The number of each client's latest operations that are examined. The search runs after every event.
const RECENT_OPERATIONS: usize = 8;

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
    /// The value that the read returned, or `None` if it found no value.
    pub value: Option<&'a str>,
    /// Whether the write is a delete.
    pub is_delete: bool,
    /// Whether the client chose a read mode that permits this.
    pub is_allowed: bool,
}

impl StaleRead<'_> {
    /// The value that the read returned, for display.
    #[must_use]
    pub fn value_text(&self) -> &str {
        self.value.unwrap_or(OperationResult::ABSENT)
    }
}

/// Returns a recent stale read, preferably one that violates linearizability. An allowed one counts only until its
/// client's next request. `view` must have all clients of the run.
#[must_use]
pub fn find(view: &View) -> Option<StaleRead<'_>> {
    let operation_count: usize = view.clients.values().map(|client| client.operations.len()).sum();
    if view.gaps > 0 || operation_count > MAX_OPERATIONS {
        return None;
    }
    let mut allowed_read = None;
    for (id, client) in &view.clients {
        for (age, operation) in client.operations.iter().rev().take(RECENT_OPERATIONS).enumerate() {
            let Some(stale) = as_stale_read(view, *id, operation) else { continue };
            if !stale.is_allowed {
                return Some(stale);
            }
            if age == 0 {
                allowed_read = Some(stale);
            }
        }
    }
    allowed_read
}

/// Returns the write that `read` has missed, if the history proves that there is one.
fn as_stale_read<'a>(view: &'a View, client: ClientId, read: &'a OperationView) -> Option<StaleRead<'a>> {
    let (Operation::Get { key } | Operation::Read { key }) = read.operation.as_kv()? else { return None };
    let (read_end, OperationResult::Value { value, .. }) = successful_response(read)? else { return None };
    let value = value.as_deref();

    // The latest time at which the key can have received `value`. At first it has no value.
    let mut value_written_at = if value.is_none() { Some(Time(0)) } else { None };
    let mut latest_write: Option<Interval<'_>> = None;
    let mut is_delete = false;
    for (writer, history) in &view.clients {
        for write in history.operations.iter().take_while(|write| write.invoked_at <= read_end) {
            let Some(operation) = write.operation.as_kv() else { continue };
            if operation.key() != key || write.operation.is_read() {
                continue;
            }
            // The value may have expired.
            if value.is_none() && has_ttl(operation) {
                return None;
            }
            if is_renewal(operation) {
                continue;
            }
            // A result replaces invalid UTF-8 in the same way.
            if operation.value().map(String::from_utf8_lossy).as_deref() == value {
                // A write without an acknowledgement can take effect at any time.
                let (end, _) = successful_response(write)?;
                value_written_at = value_written_at.max(Some(end));
                continue;
            }
            let Some((end, result)) = successful_response(write) else { continue };
            let precedes_read = end < read.invoked_at || (end == read.invoked_at && *writer == client);
            let is_latest =
                latest_write.is_none_or(|latest_write| latest_write.operation.invoked_at < write.invoked_at);
            if precedes_read && is_latest && !result.is_rejection() {
                latest_write = Some(Interval { client: *writer, operation: write, end });
                is_delete = operation.value().is_none();
            }
        }
    }

    let write = latest_write?;
    if value_written_at? >= write.operation.invoked_at {
        return None;
    }
    let is_allowed = read.operation.consistency() == Some(ReadConsistency::Stale);
    let read = Interval { client, operation: read, end: read_end };
    Some(StaleRead { write, read, key, value, is_delete, is_allowed })
}

/// The time and the result of a successful response.
fn successful_response(operation: &OperationView) -> Option<(Time, &OperationResult)> {
    let Some((at, Verdict::Ok, result)) = &operation.completion else { return None };
    Some((*at, result))
}

fn has_ttl(operation: &Operation) -> bool {
    match operation {
        Operation::SetFor { .. } => true,
        Operation::Update(update) => matches!(update.action, Action::Set { ttl: Some(_), .. } | Action::Renew { .. }),
        Operation::Set { .. } | Operation::Delete { .. } | Operation::Get { .. } | Operation::Read { .. } => false,
    }
}

fn is_renewal(operation: &Operation) -> bool {
    matches!(operation, Operation::Update(update) if matches!(update.action, Action::Renew { .. }))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorumscope_core::machine::kv::WriteResult;
    use quorumscope_core::types::{NodeId, RequestNumber, TimeDelta};
    use quorumscope_lab::state::ClientView;

    use super::*;

    const WRITTEN: OperationResult = OperationResult::Written(WriteResult::Done { revision: 4, existed: true });
    const UNMET: OperationResult = OperationResult::Written(WriteResult::Unmet { current: Some(2) });

    fn set(key: &str, value: &str) -> Operation {
        Operation::Set { key: key.into(), value: value.into() }
    }

    fn get(key: &str) -> Operation {
        Operation::Get { key: key.into() }
    }

    fn parse_operation(text: &str) -> Operation {
        Operation::from_text(text).expect(text)
    }

    fn value_result(text: &str) -> OperationResult {
        OperationResult::value(Some(text.into()))
    }

    fn absent_result() -> OperationResult {
        OperationResult::value(None)
    }

    fn pending(operation: Operation, start: u64) -> OperationView {
        OperationView {
            number: RequestNumber(1),
            operation: Arc::new(operation.into()),
            invoked_at: Time(start),
            attempts: 1,
            to: NodeId(1),
            replies: Vec::new(),
            completion: None,
            early: None,
        }
    }

    fn completed(operation: Operation, start: u64, end: u64, result: OperationResult) -> OperationView {
        OperationView { completion: Some((Time(end), Verdict::Ok, result)), ..pending(operation, start) }
    }

    /// Each operation has its own client.
    fn is_stale(history: &[&OperationView]) -> bool {
        let mut view = View::default();
        for (id, operation) in (1..).zip(history) {
            view.clients.insert(ClientId(id), ClientView { operations: vec![(*operation).clone().into()] });
        }
        find(&view).is_some()
    }

    #[test]
    fn read_is_stale_only_if_no_order_explains_it() {
        let old_write = completed(set("x", "1"), 1, 3, absent_result());
        let new_write = completed(set("x", "10"), 4, 6, value_result("1"));
        let read = completed(get("x"), 7, 9, value_result("1"));
        let read_absent = completed(get("x"), 7, 9, absent_result());
        let delete = Operation::Delete { key: "x".into() };
        let read_result = OperationResult::Value { value: Some("1".into()), revision: Some(2), consistency: None };

        assert!(is_stale(&[&old_write, &new_write, &read]));
        assert!(is_stale(&[&old_write, &read_absent]));
        assert!(is_stale(&[
            &old_write,
            &completed(delete.clone(), 4, 6, value_result("1")),
            &completed(parse_operation("read x"), 7, 9, read_result)
        ]));
        assert!(is_stale(&[&old_write, &completed(parse_operation("set x = 2 if exists"), 4, 6, WRITTEN), &read]));

        // None of these writes is known to have replaced the value before the read.
        for write in [
            completed(set("x", "2"), 4, 8, value_result("1")),
            completed(set("x", "2"), 2, 6, absent_result()),
            pending(set("x", "2"), 4),
            completed(set("y", "2"), 4, 6, absent_result()),
            completed(set("x (old)", "2"), 4, 6, absent_result()),
            completed(set("x y", "2"), 4, 6, absent_result()),
            completed(parse_operation("set x = 2 if absent"), 4, 6, UNMET),
            completed(parse_operation("renew x for 5 ms"), 4, 6, WRITTEN),
        ] {
            assert!(!is_stale(&[&old_write, &write, &read]), "{write:?}");
        }

        assert!(!is_stale(&[&old_write, &completed(get("x for Bob"), 7, 9, absent_result())]));
        assert!(!is_stale(&[&old_write, &new_write, &pending(set("x", "1"), 2), &read]));
        assert!(!is_stale(&[&old_write, &pending(delete, 8), &read_absent]));
        let expiring = Operation::SetFor { key: "x".into(), value: "1".into(), ttl: TimeDelta::from_millis(1) };
        assert!(!is_stale(&[&completed(expiring, 1, 3, absent_result()), &read_absent]));
    }

    #[test]
    fn absent_value_differs_from_its_text() {
        let write = completed(set("x", OperationResult::ABSENT), 1, 3, absent_result());
        assert!(is_stale(&[&write, &completed(get("x"), 7, 9, absent_result())]));
        assert!(!is_stale(&[&write, &completed(get("x"), 7, 9, value_result(OperationResult::ABSENT))]));
    }
}
