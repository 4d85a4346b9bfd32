//! The clients of the `lin-kv` workload: their pending requests, and the final requests after the faults.

use std::collections::{BTreeSet, VecDeque};

use super::journal::{ClientIndex, Operation, Response};
use super::scenario::{Action, Step};
use super::wire::INIT_ID;

/// Maelstrom's error for a key that does not exist.
const KEY_DOES_NOT_EXIST: u64 = 20;

/// Each client has at most one pending request. A new request goes to the first idle client.
#[derive(Default)]
pub(super) struct Clients {
    /// The request of each client, or `None` if the client is idle.
    pending: Vec<Option<PendingRequest>>,
    request_count: u64,
}

struct PendingRequest {
    id: u64,
    operation: Operation,
}

impl Clients {
    /// Assigns a client and a `msg_id` to a request.
    pub(super) fn begin_request(&mut self, operation: Operation) -> (ClientIndex, u64) {
        self.request_count += 1;
        let id = INIT_ID + self.request_count;
        let request = Some(PendingRequest { id, operation });

        let client = self.pending.iter().position(Option::is_none).unwrap_or(self.pending.len());
        match self.pending.get_mut(client) {
            Some(slot) => *slot = request,
            None => self.pending.push(request),
        }
        (ClientIndex(client as u32), id)
    }

    /// Completes a request and returns its operation, if the client is still waiting for it.
    pub(super) fn end_request(&mut self, client: ClientIndex, id: u64) -> Option<Operation> {
        let slot = self.pending.get_mut(client.0 as usize)?;
        let request = slot.take_if(|request| request.id == id)?;
        Some(request.operation)
    }
}

/// The requests after the faults: a write to a new key shows progress, and a read of each key shows lost writes.
pub(super) fn closing_requests<'a>(steps: impl Iterator<Item = &'a Step>) -> VecDeque<Operation> {
    let written_keys = steps.filter_map(|step| match step.action {
        Action::Request(_, Operation::Write { key, .. } | Operation::Cas { key, .. }) => Some(key),
        Action::Request(_, Operation::Read { .. })
        | Action::Cut(..)
        | Action::Hold { .. }
        | Action::Crash { .. }
        | Action::Pause(..)
        | Action::MessageFault(_) => None,
    });
    let mut keys: BTreeSet<u64> = written_keys.collect();
    let new_key = keys.last().map_or(0, |last| last + 1);
    keys.insert(new_key);

    let mut requests = VecDeque::from([Operation::Write { key: new_key, value: 0 }]);
    requests.extend(keys.into_iter().map(|key| Operation::Read { key }));
    requests
}

/// Whether the cluster served the request. A read of a key that does not exist counts.
pub(super) fn is_success(operation: Operation, response: &Response) -> bool {
    match response {
        Response::Value(_) | Response::Ok => true,
        Response::Error { code, .. } => *code == KEY_DOES_NOT_EXIST && matches!(operation, Operation::Read { .. }),
        Response::Timeout => false,
    }
}
