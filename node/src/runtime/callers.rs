//! The response channels of a replica's pending requests. The driver knows each by its [`RequestId`].

use bytes::Bytes;
use quorumscope_core::driver::{ProposeError, RequestId, Response};
use quorumscope_core::types::MonoTime;
use tokio::sync::oneshot;

/// The channel for a request's result.
pub(super) type Caller = oneshot::Sender<Result<Response, ProposeError>>;

/// A request without a response.
#[derive(Debug)]
pub(super) struct PendingCall {
    pub(super) caller: Caller,
    pub(super) requested_at: MonoTime,
    /// The command of a write whose timing is recorded.
    pub(super) command: Option<Bytes>,
    /// When the driver first proposed or forwarded that command.
    pub(super) submitted_at: Option<MonoTime>,
}

/// A request's ID is the index of its slot. The driver bounds the number of pending requests.
#[derive(Debug, Default)]
pub(super) struct Callers {
    slots: Vec<Option<PendingCall>>,
    free_slots: Vec<usize>,
}

impl Callers {
    pub(super) fn insert(&mut self, call: PendingCall) -> RequestId {
        let slot = self.free_slots.pop().unwrap_or(self.slots.len());
        match self.slots.get_mut(slot) {
            Some(vacant) => *vacant = Some(call),
            None => self.slots.push(Some(call)),
        }
        RequestId(slot as u64)
    }

    pub(super) fn on_submitted(&mut self, request: RequestId, now: MonoTime) {
        if let Some(Some(call)) = self.slots.get_mut(request.0 as usize) {
            call.submitted_at.get_or_insert(now);
        }
    }

    pub(super) fn remove(&mut self, request: RequestId) -> Option<PendingCall> {
        let slot = request.0 as usize;
        let call = self.slots.get_mut(slot)?.take()?;
        self.free_slots.push(slot);
        Some(call)
    }

    pub(super) fn is_abandoned(&self, request: RequestId) -> bool {
        match self.slots.get(request.0 as usize) {
            Some(Some(call)) => call.caller.is_closed(),
            Some(None) | None => true,
        }
    }
}
