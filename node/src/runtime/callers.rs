//! The response channels of a replica's pending requests. The driver knows each by its [`RequestId`].

use quorumscope_core::driver::{ProposeError, RequestId, Response};
use quorumscope_core::types::MonoTime;
use tokio::sync::oneshot;

/// The channel for a request's result.
pub(super) type Caller = oneshot::Sender<Result<Response, ProposeError>>;

/// A request's ID is the index of its slot. The driver bounds the number of pending requests.
#[derive(Debug, Default)]
pub(super) struct Callers {
    /// Each caller with the time of its request.
    slots: Vec<Option<(Caller, MonoTime)>>,
    free_slots: Vec<usize>,
}

impl Callers {
    pub(super) fn insert(&mut self, caller: Caller, now: MonoTime) -> RequestId {
        let slot = self.free_slots.pop().unwrap_or(self.slots.len());
        match self.slots.get_mut(slot) {
            Some(vacant) => *vacant = Some((caller, now)),
            None => self.slots.push(Some((caller, now))),
        }
        RequestId(slot as u64)
    }

    /// Returns the time of the request, or `None` if it has no caller.
    pub(super) fn respond(&mut self, request: RequestId, result: Result<Response, ProposeError>) -> Option<MonoTime> {
        let slot = request.0 as usize;
        let (caller, requested_at) = self.slots.get_mut(slot)?.take()?;
        self.free_slots.push(slot);
        // The caller may have dropped its receiver.
        drop(caller.send(result));
        Some(requested_at)
    }

    pub(super) fn is_abandoned(&self, request: RequestId) -> bool {
        match self.slots.get(request.0 as usize) {
            Some(Some((caller, _))) => caller.is_closed(),
            Some(None) | None => true,
        }
    }
}
