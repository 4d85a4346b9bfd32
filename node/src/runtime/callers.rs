//! The response channels of a replica's pending requests. The driver knows each by its [`RequestId`].

use quorumscope_core::driver::{ProposeError, RequestId, Response};
use tokio::sync::oneshot;

/// The channel for a request's result.
pub(super) type Caller = oneshot::Sender<Result<Response, ProposeError>>;

/// A request's ID is the index of its slot. The driver bounds the number of pending requests.
#[derive(Debug, Default)]
pub(super) struct Callers {
    slots: Vec<Option<Caller>>,
    free_slots: Vec<usize>,
}

impl Callers {
    pub(super) fn insert(&mut self, caller: Caller) -> RequestId {
        let slot = self.free_slots.pop().unwrap_or(self.slots.len());
        match self.slots.get_mut(slot) {
            Some(vacant) => *vacant = Some(caller),
            None => self.slots.push(Some(caller)),
        }
        RequestId(slot as u64)
    }

    pub(super) fn respond(&mut self, request: RequestId, result: Result<Response, ProposeError>) {
        let slot = request.0 as usize;
        if let Some(caller) = self.slots.get_mut(slot).and_then(Option::take) {
            self.free_slots.push(slot);
            // The caller may have dropped its receiver.
            drop(caller.send(result));
        }
    }

    pub(super) fn is_abandoned(&self, request: RequestId) -> bool {
        match self.slots.get(request.0 as usize) {
            Some(Some(caller)) => caller.is_closed(),
            Some(None) | None => true,
        }
    }
}
