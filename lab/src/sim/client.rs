//! The state of a simulated client.
//!
//! A client opens a session. It then sends one operation at a time if it runs a workload, or any number of manually
//! submitted operations. It retries with the same request number until it knows the outcome. It reports *failed* only
//! if every attempt was rejected before anything was appended, because a timed-out or duplicated attempt may have taken
//! effect. If its session expires, it opens a new one, and the outcomes of pending operations remain unknown.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use litemap::LiteMap;
use quorumscope_core::entry::DurabilityClass;
use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::machine::kv::CommandResult;
use quorumscope_core::machine::session::{Payload, SessionResponse};
use quorumscope_core::membership::MAX_MEMBERS;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::record::Verdict;
use quorumscope_core::replica::ReplyQuorum;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{LogIndex, NodeId, RecordId, RequestNumber};

use super::setup::ClientSetup;
use crate::text::OperationResult;
use crate::view::{ClientView, OPEN_SESSION, OperationView, ReplyView};

/// The maximum number of operations per client that are kept for display.
pub(crate) const VISIBLE_OPERATIONS: usize = 1_024;

/// The maximum number of requests that a client tracks after an early acknowledgement.
const MAX_EARLY: usize = 256;

/// The wait state of a pending request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WaitState {
    /// Waiting for a response.
    Response,
    /// Backing off before a retry.
    Backoff,
    /// Acknowledged early and waiting for the result, which may never arrive. The client does not retry.
    Result,
}

/// A request whose outcome is not yet known.
#[derive(Clone, Debug)]
pub(crate) struct Outstanding {
    pub(crate) number: RequestNumber,
    /// The operation, or `None` for a request that opens a session.
    pub(crate) operation: Option<AnyCommand>,
    /// The read consistency level; `None` if the request goes through the log.
    pub(crate) consistency: Option<ReadConsistency>,
    /// Determines whether the request may be acknowledged before a quorum has it.
    pub(crate) class: DurabilityClass,
    /// The encoded log payload, or the encoded query if the read bypasses the log.
    pub(crate) payload: Bytes,
    /// The operation as text.
    pub(crate) text: Arc<str>,
    /// The number of attempts so far.
    pub(crate) attempt: u32,
    /// The target node of the latest attempt.
    pub(crate) to: NodeId,
    /// Whether every attempt before the current one was definitely rejected.
    pub(crate) rejected_so_far: bool,
    /// The signed replies received from replicas so far.
    pub(crate) replies: ReplyQuorum,
    pub(crate) wait_state: WaitState,
    /// The queue stamp of the request's timer event.
    pub(crate) stamp: u64,
    /// Whether the workload is blocked on this request.
    pub(crate) from_workload: bool,
}

/// An operation to submit. It is queued until the client's session is open.
#[derive(Clone, Debug)]
pub(crate) struct PendingRequest {
    pub(crate) operation: AnyCommand,
    /// The read consistency level; `None` if the operation goes through the log.
    pub(crate) consistency: Option<ReadConsistency>,
    /// The node to try first.
    pub(crate) to: Option<NodeId>,
    /// Determines whether the operation may be acknowledged before a quorum has it; `None` uses the client's default.
    pub(crate) class: Option<DurabilityClass>,
    /// Whether the workload is blocked on this operation.
    pub(crate) from_workload: bool,
}

/// A simulated client.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    pub(crate) setup: ClientSetup,
    pub(crate) rng: Rng,
    /// The presumed leader, which gets the next request.
    pub(crate) presumed_leader: NodeId,
    /// Whether the session is open.
    pub(crate) open: bool,
    /// The number of the request that opens the current session. Lower numbers belong to earlier sessions.
    pub(crate) session: RequestNumber,
    /// The index of the entry that opened the session, which is the session's id.
    pub(crate) opened: LogIndex,
    /// The most recently assigned request number.
    pub(crate) last: RequestNumber,
    /// The record of the client's last action. It is recorded as the cause of the next timeout or operation.
    pub(crate) acted: Option<RecordId>,
    /// Requests whose outcome is not yet known, oldest first.
    pub(crate) outstanding: Vec<Outstanding>,
    /// Operations queued until the session is open.
    pub(crate) queued: VecDeque<PendingRequest>,
    /// The number of workload operations that remain to be issued.
    pub(crate) left: u32,
    /// The queue stamp of the event that starts the next workload operation; 0 if none is scheduled.
    pub(crate) think: u64,
    /// Recent operations, for display.
    pub(crate) view: ClientView,
    /// The latest version or revision of each key, as learned from responses.
    pub(crate) versions: LiteMap<String, u64>,
}

impl Client {
    /// Creates a client without a session. `believed` is its initial guess of the leader.
    pub(crate) fn new(setup: ClientSetup, seed: u64, believed: NodeId) -> Self {
        Self {
            rng: Rng::new(seed, CLIENT_RNG_STREAM + setup.id.0),
            presumed_leader: believed,
            open: false,
            session: RequestNumber(0),
            opened: LogIndex(0),
            last: RequestNumber(0),
            acted: None,
            outstanding: Vec::new(),
            queued: VecDeque::new(),
            left: setup.workload.map_or(0, |workload| workload.operations),
            think: 0,
            view: ClientView::default(),
            versions: LiteMap::new(),
            setup,
        }
    }

    /// Returns the request number up to which all requests have completed.
    fn acknowledged(&self) -> RequestNumber {
        let oldest = self.outstanding.first().map_or(self.last.0, |oldest| oldest.number.0);
        RequestNumber(oldest.saturating_sub(1))
    }

    /// Creates a request without sending it. Without an operation, the request opens a session.
    pub(crate) fn begin(
        &mut self,
        operation: Option<AnyCommand>,
        consistency: Option<ReadConsistency>,
        class: Option<DurabilityClass>,
        to: NodeId,
        of_workload: bool,
    ) -> RequestNumber {
        self.last = RequestNumber(self.last.0 + 1);
        let number = self.last;
        let (payload, text): (_, Arc<str>) = match (&operation, consistency) {
            (None, _) => (Payload::Open.encode(), OPEN_SESSION.into()),
            (Some(operation), None) => {
                let (session, acknowledged) = (self.opened, self.acknowledged());
                let payload = Payload::Command { session, acknowledged, command: operation.encode() };
                (payload.encode(), operation.to_string().into())
            }
            (Some(operation), Some(consistency)) => (operation.encode(), read_text(operation, consistency).into()),
        };
        let reads = operation.as_ref().is_none_or(|operation| operation.queried_name().is_some());
        let class = if reads { DurabilityClass::Critical } else { class.unwrap_or(self.setup.class) };
        self.outstanding.push(Outstanding {
            number,
            operation,
            consistency,
            class,
            payload,
            text,
            attempt: 0,
            to,
            rejected_so_far: true,
            replies: ReplyQuorum::default(),
            wait_state: WaitState::Response,
            stamp: 0,
            from_workload: of_workload,
        });
        number
    }

    /// Returns the outstanding request with this number, if any.
    pub(crate) fn request(&mut self, number: RequestNumber) -> Option<&mut Outstanding> {
        self.outstanding.iter_mut().find(|request| request.number == number)
    }

    /// Discards the collected replies after a membership change, because replies from different epochs cannot be
    /// counted together.
    pub(crate) fn forget_replies(&mut self) {
        for open in &mut self.outstanding {
            open.replies = ReplyQuorum::default();
        }
    }

    /// Drops the oldest early-acknowledged requests beyond `MAX_EARLY`, because their results may never arrive.
    pub(crate) fn forget_early(&mut self) {
        let early = |request: &Outstanding| request.wait_state == WaitState::Result;
        let mut surplus = self.outstanding.iter().filter(|request| early(request)).count();
        self.outstanding.retain(|request| {
            let forget = early(request) && surplus > MAX_EARLY;
            surplus -= usize::from(forget);
            !forget
        });
    }

    /// Returns the node after `node` in round-robin order.
    pub(crate) fn node_after(nodes: &[NodeId], node: NodeId) -> NodeId {
        let next = nodes.iter().position(|candidate| *candidate == node).map_or(0, |position| position + 1);
        nodes.get(next).or(nodes.first()).copied().unwrap_or(node)
    }
}

/// Formats a read that bypasses the log, including its consistency level.
fn read_text(operation: &AnyCommand, consistency: ReadConsistency) -> String {
    match consistency {
        ReadConsistency::Index => format!("{operation} (read index)"),
        ReadConsistency::Lease => format!("{operation} (lease)"),
        ReadConsistency::Stale => format!("{operation} (stale)"),
    }
}

/// The first RNG stream id for clients. The offset keeps their streams distinct from all others.
const CLIENT_RNG_STREAM: u64 = 1 << 32;

/// Decodes a state machine response into the client's verdict, its display text and the decoded value.
pub(crate) fn read_result(bytes: &[u8]) -> (Verdict, String, Option<CommandResult>) {
    match SessionResponse::decode(bytes) {
        Some(SessionResponse::Opened(_) | SessionResponse::Closed) => {
            (Verdict::Ok, OperationResult::Done.to_string(), None)
        }
        Some(SessionResponse::Result(result) | SessionResponse::Bound { result, .. }) => {
            match CommandResult::decode(&result) {
                Some(CommandResult::Value(value)) => {
                    let text = value.clone().unwrap_or_else(|| OperationResult::Nothing.to_string());
                    (Verdict::Ok, text, Some(CommandResult::Value(value)))
                }
                Some(CommandResult::Refused(rejection)) => (
                    Verdict::Ok,
                    OperationResult::Rejected(&rejection.to_string()).to_string(),
                    Some(CommandResult::Refused(rejection)),
                ),
                Some(response @ CommandResult::Written { written, .. }) => {
                    (Verdict::Ok, written.to_string(), Some(response))
                }
                Some(CommandResult::Item(item)) => {
                    let text = item.as_ref().map_or_else(|| OperationResult::Nothing.to_string(), ToString::to_string);
                    (Verdict::Ok, text, Some(CommandResult::Item(item)))
                }
                Some(CommandResult::Malformed) | None => (Verdict::Unknown, "malformed response".into(), None),
            }
        }
        Some(SessionResponse::NoSession) => (Verdict::Unknown, "no session".into(), None),
        Some(SessionResponse::Forgotten) => (Verdict::Unknown, "already acknowledged, result discarded".into(), None),
        Some(SessionResponse::TooManyOutstanding) => (Verdict::Unknown, "too many outstanding requests".into(), None),
        Some(SessionResponse::NotHere) => (Verdict::Failed, "key not stored on that node".into(), None),
        Some(SessionResponse::Malformed) | None => (Verdict::Unknown, "malformed response".into(), None),
    }
}

/// Records a replica's reply for display. Keeps only the newest reply of each replica.
pub(crate) fn record_reply(seen: &mut OperationView, word: ReplyView) {
    seen.replies.retain(|known| known.by != word.by);
    if seen.replies.len() < MAX_MEMBERS {
        seen.replies.push(word);
    }
}

/// Records a sent request for display.
pub(crate) fn record_request(view: &mut ClientView, seen: OperationView) {
    if let Some(known) = view.operations.iter_mut().rev().find(|operation| operation.number == seen.number) {
        known.attempts = seen.attempts;
        known.to = seen.to;
        return;
    }
    if view.operations.len() >= VISIBLE_OPERATIONS {
        view.operations.remove(0);
    }
    view.operations.push(seen);
}
