//! The state of a simulated client.
//!
//! A client opens a session, then sends one operation at a time (workload) or as many as the user requests (by hand).
//! It retries with the same request number until it knows the outcome. It reports *failed* only if every attempt was
//! refused before anything was appended. An unanswered or duplicated attempt may have taken effect. If its session is
//! gone, it opens a new one, and the outcomes of pending operations stay unknown.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use litemap::LiteMap;
use quorumscope_core::entry::Class;
use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::machine::kv::Answer;
use quorumscope_core::machine::session::{Payload, SessionAnswer};
use quorumscope_core::membership::MAX_MEMBERS;
use quorumscope_core::protocol::ReadHow;
use quorumscope_core::record::Verdict;
use quorumscope_core::replica::Replies;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{LogIndex, NodeId, RecordId, RequestNumber};

use super::setup::ClientSetup;
use crate::text::Recorded;
use crate::view::{ClientView, Heard, OperationView};

/// How many operations of a client stay visible.
pub(crate) const VISIBLE_OPERATIONS: usize = 1_024;

/// How many requests that were answered early a client remembers.
const MAX_EARLY: usize = 256;

/// The event that a request waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Waits {
    /// An answer.
    Answer,
    /// The pause after a refusal.
    Pause,
    /// The result, which may never come: one node has it, and the client does not ask again.
    Result,
}

/// A request without a known outcome.
#[derive(Clone, Debug)]
pub(crate) struct Outstanding {
    /// Its number.
    pub(crate) number: RequestNumber,
    /// The operation; `None` opens the session.
    pub(crate) operation: Option<AnyCommand>,
    /// The read mode; `None` if it goes through the log.
    pub(crate) how: Option<ReadHow>,
    /// Whether it may be answered before a quorum has it.
    pub(crate) class: Class,
    /// The encoded log payload, or the encoded query if the read bypasses the log.
    pub(crate) payload: Bytes,
    /// The operation as text.
    pub(crate) text: Arc<str>,
    /// How often it was sent.
    pub(crate) attempt: u32,
    /// The node it was last sent to.
    pub(crate) to: NodeId,
    /// Whether every attempt before the current one was definitely refused.
    pub(crate) refused_so_far: bool,
    /// The replicas' signed replies so far.
    pub(crate) replies: Replies,
    /// The event that it waits for.
    pub(crate) waits: Waits,
    /// The stamp of its timer event.
    pub(crate) stamp: u64,
    /// Whether the workload waits for it.
    pub(crate) of_workload: bool,
}

/// An operation that waits for the session.
#[derive(Clone, Debug)]
pub(crate) struct Wish {
    /// The operation.
    pub(crate) operation: AnyCommand,
    /// The read mode; `None` if it goes through the log.
    pub(crate) how: Option<ReadHow>,
    /// The node to try first.
    pub(crate) to: Option<NodeId>,
    /// Whether it may be answered before a quorum has it; `None` for the client's default.
    pub(crate) class: Option<Class>,
    /// Whether the workload waits for it.
    pub(crate) of_workload: bool,
}

/// One client.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    /// Its settings.
    pub(crate) setup: ClientSetup,
    /// Its random generator.
    pub(crate) rng: Rng,
    /// The presumed leader, which gets the next request.
    pub(crate) believed: NodeId,
    /// Whether its session is open.
    pub(crate) open: bool,
    /// The request that opens or opened its session. Lower numbers belong to earlier sessions.
    pub(crate) session: RequestNumber,
    /// The index of the entry that opened the session, which is the session's id.
    pub(crate) opened: LogIndex,
    /// The number of its last request.
    pub(crate) last: RequestNumber,
    /// The record of its last action, which is the cause of its next timeout or operation.
    pub(crate) acted: Option<RecordId>,
    /// Requests without a known outcome, oldest first.
    pub(crate) outstanding: Vec<Outstanding>,
    /// Operations that wait for the session.
    pub(crate) wishes: VecDeque<Wish>,
    /// Operations of the workload that are still to come.
    pub(crate) left: u32,
    /// The event that starts the next operation of the workload.
    pub(crate) think: u64,
    /// Its operations, for display.
    pub(crate) view: ClientView,
    /// The versions that it learned from answers, by name.
    pub(crate) versions: LiteMap<String, u64>,
}

impl Client {
    /// A client that has done nothing yet.
    pub(crate) fn new(setup: ClientSetup, seed: u64, believed: NodeId) -> Self {
        Self {
            rng: Rng::new(seed, CLIENT_CONCERN + setup.id.0),
            believed,
            open: false,
            session: RequestNumber(0),
            opened: LogIndex(0),
            last: RequestNumber(0),
            acted: None,
            outstanding: Vec::new(),
            wishes: VecDeque::new(),
            left: setup.workload.map_or(0, |workload| workload.operations),
            think: 0,
            view: ClientView::default(),
            versions: LiteMap::new(),
            setup,
        }
    }

    /// All numbers up to this one are answered.
    fn acknowledged(&self) -> RequestNumber {
        let oldest = self.outstanding.first().map_or(self.last.0, |oldest| oldest.number.0);
        RequestNumber(oldest.saturating_sub(1))
    }

    /// Creates a request without sending it. Without an operation, the request opens a session.
    pub(crate) fn begin(
        &mut self,
        operation: Option<AnyCommand>,
        how: Option<ReadHow>,
        class: Option<Class>,
        to: NodeId,
        of_workload: bool,
    ) -> RequestNumber {
        self.last = RequestNumber(self.last.0 + 1);
        let number = self.last;
        let (payload, text): (_, Arc<str>) = match (&operation, how) {
            (None, _) => (Payload::Open.encode(), "open a session".into()),
            (Some(operation), None) => {
                let (session, acknowledged) = (self.opened, self.acknowledged());
                let payload = Payload::Command { session, acknowledged, command: operation.encode() };
                (payload.encode(), operation.to_string().into())
            }
            (Some(operation), Some(how)) => (operation.encode(), read_text(operation, how).into()),
        };
        let reads = operation.as_ref().is_none_or(|operation| operation.asks_for().is_some());
        let class = if reads { Class::Critical } else { class.unwrap_or(self.setup.class) };
        self.outstanding.push(Outstanding {
            number,
            operation,
            how,
            class,
            payload,
            text,
            attempt: 0,
            to,
            refused_so_far: true,
            replies: Replies::default(),
            waits: Waits::Answer,
            stamp: 0,
            of_workload,
        });
        number
    }

    /// The request of this number, while its outcome is not known.
    pub(crate) fn request(&mut self, number: RequestNumber) -> Option<&mut Outstanding> {
        self.outstanding.iter_mut().find(|request| request.number == number)
    }

    /// Discards the replies so far after the voters changed: replies of different epochs do not add up.
    pub(crate) fn forget_replies(&mut self) {
        for open in &mut self.outstanding {
            open.replies = Replies::default();
        }
    }

    /// Drops the oldest early-answered requests beyond `MAX_EARLY`, because their results may never come.
    pub(crate) fn forget_early(&mut self) {
        let early = |request: &Outstanding| request.waits == Waits::Result;
        let mut surplus = self.outstanding.iter().filter(|request| early(request)).count();
        self.outstanding.retain(|request| {
            let forget = early(request) && surplus > MAX_EARLY;
            surplus -= usize::from(forget);
            !forget
        });
    }

    /// The node to try after `node`.
    pub(crate) fn node_after(nodes: &[NodeId], node: NodeId) -> NodeId {
        let next = nodes.iter().position(|candidate| *candidate == node).map_or(0, |position| position + 1);
        nodes.get(next).or(nodes.first()).copied().unwrap_or(node)
    }
}

/// The text of a read that bypasses the log.
fn read_text(operation: &AnyCommand, how: ReadHow) -> String {
    match how {
        ReadHow::Index => format!("{operation} (read index)"),
        ReadHow::Lease => format!("{operation} (lease)"),
        ReadHow::Stale => format!("{operation} (stale)"),
    }
}

/// Generators of clients are numbered from here, so that no other concern shares one.
const CLIENT_CONCERN: u64 = 1 << 32;

/// Decodes a state machine's answer into the client's verdict and its text.
pub(crate) fn read_result(bytes: &[u8]) -> (Verdict, String, Option<Answer>) {
    match SessionAnswer::decode(bytes) {
        Some(SessionAnswer::Opened(_) | SessionAnswer::Closed) => (Verdict::Ok, Recorded::Done.to_string(), None),
        Some(SessionAnswer::Result(result) | SessionAnswer::Bound { result, .. }) => match Answer::decode(&result) {
            Some(Answer::Value(value)) => {
                let text = value.clone().unwrap_or_else(|| Recorded::Nothing.to_string());
                (Verdict::Ok, text, Some(Answer::Value(value)))
            }
            Some(Answer::Refused(refusal)) => {
                (Verdict::Ok, Recorded::Refused(&refusal.to_string()).to_string(), Some(Answer::Refused(refusal)))
            }
            Some(answer @ Answer::Written { written, .. }) => (Verdict::Ok, written.to_string(), Some(answer)),
            Some(Answer::Item(item)) => {
                let text = item.as_ref().map_or_else(|| Recorded::Nothing.to_string(), ToString::to_string);
                (Verdict::Ok, text, Some(Answer::Item(item)))
            }
            Some(Answer::Malformed) | None => (Verdict::Unknown, "unreadable answer".into(), None),
        },
        Some(SessionAnswer::NoSession) => (Verdict::Unknown, "no session".into(), None),
        Some(SessionAnswer::Forgotten) => (Verdict::Unknown, "answered before and forgotten".into(), None),
        Some(SessionAnswer::TooManyOutstanding) => (Verdict::Unknown, "too many requests at once".into(), None),
        Some(SessionAnswer::NotHere) => (Verdict::Failed, "not held there".into(), None),
        Some(SessionAnswer::Malformed) | None => (Verdict::Unknown, "unreadable answer".into(), None),
    }
}

/// Records a replica's reply for display. Keeps only the newest reply of each replica.
pub(crate) fn see_heard(seen: &mut OperationView, word: Heard) {
    seen.heard.retain(|known| known.by != word.by);
    if seen.heard.len() < MAX_MEMBERS {
        seen.heard.push(word);
    }
}

/// Records a sent request for display.
pub(crate) fn see_asked(view: &mut ClientView, seen: OperationView) {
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
