//! Cumulative metrics of a run: messages, bytes and commit latency.
//!
//! The ledger reads each record once and keeps running totals, so a seek does not recount.

use std::collections::{BinaryHeap, VecDeque};
use std::sync::Arc;

use quorumscope_core::record::{Body, ClientOperation, OperationResult, Record, Verdict};
use quorumscope_core::types::{ClientId, RequestNumber, Time, TimeDelta};
use quorumscope_core::wire::encode_message;
use quorumscope_view::timeline::Timeline;

use super::Traffic;

/// The totals of a run at one position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// The number of node-to-node messages sent, including lost ones, indexed by [`Traffic`].
    pub messages: [u64; Traffic::COUNT],
    /// The number of requests for the log that clients have sent, including those that open a session.
    pub commands: u64,
    /// The total encoded size of those messages, without framing.
    pub bytes: u64,
    /// The number of requests that went through the log and whose client has accepted the result.
    pub committed: u64,
    /// The median time from first attempt to accepted result of those requests (the lower median for an even count).
    pub latency: Option<TimeDelta>,
}

impl Tally {
    /// The number of messages with this purpose.
    #[must_use]
    pub fn message_count(&self, traffic: Traffic) -> u64 {
        self.messages[traffic as usize]
    }

    /// The number of messages that replicate commands.
    #[must_use]
    pub fn replication_messages(&self) -> u64 {
        Traffic::REPLICATION.into_iter().map(|traffic| self.message_count(traffic)).sum()
    }

    /// The number of all messages.
    #[must_use]
    pub fn total_messages(&self) -> u64 {
        self.messages.iter().sum()
    }

    /// `messages` divided by the number of commands, rounded to tenths. `None` if there is no command yet.
    #[must_use]
    pub fn tenths_per_command(&self, messages: u64) -> Option<u64> {
        (messages * 10 + self.commands / 2).checked_div(self.commands)
    }
}

/// A client's request. Positions lie right after a record, and include the records that a timeline has dropped.
#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) client: ClientId,
    number: RequestNumber,
    pub(super) operation: Arc<ClientOperation>,
    pub(crate) sent_at: Time,
    position: u64,
}

/// An outcome that a client has accepted.
#[derive(Clone, Debug)]
pub(super) struct Reply {
    /// The index of the matching request in `Ledger::requests`.
    request: usize,
    pub(super) at: Time,
    pub(super) position: u64,
    pub(super) verdict: Verdict,
    pub(super) result: OperationResult,
}

/// The cumulative counts right after a message was sent.
#[derive(Clone, Copy, Debug, Default)]
struct SentTotals {
    position: u64,
    messages: [u64; Traffic::COUNT],
    bytes: u64,
}

/// A request that opens a session.
#[derive(Debug)]
struct SessionRequest {
    position: u64,
    client: ClientId,
    number: RequestNumber,
}

/// The running totals of one run.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The number of records read.
    records_read: u64,
    /// The totals after each sent message in the timeline.
    sent_totals: VecDeque<SentTotals>,
    sessions: Vec<SessionRequest>,
    pub(super) requests: Vec<Request>,
    pub(super) replies: Vec<Reply>,
}

impl Request {
    /// Returns the operation without its read consistency, because the other protocol may not support that mode.
    pub(super) fn comparable_operation(&self) -> ClientOperation {
        ClientOperation::clone(&self.operation).with_consistency(None)
    }

    fn goes_through_log(&self) -> bool {
        self.operation.consistency().is_none()
    }
}

impl Ledger {
    /// Reads the timeline's new records, and discards data from records that were truncated.
    pub(super) fn read_new_records(&mut self, timeline: &Timeline) {
        let dropped = timeline.dropped();
        let end = dropped + timeline.len();
        if end < self.records_read {
            self.sent_totals.retain(|totals| totals.position <= end);
            self.sessions.retain(|session| session.position <= end);
            self.requests.retain(|request| request.position <= end);
            self.replies.retain(|reply| reply.position <= end);
        }

        for position in self.records_read.max(dropped) + 1..=end {
            if let Some(record) = timeline.record(position - 1 - dropped) {
                self.count_record(&record, position, timeline);
            }
        }
        self.records_read = end;

        // Of the dropped messages, only the last one's totals are still needed.
        while self.sent_totals.get(1).is_some_and(|totals| totals.position <= dropped) {
            self.sent_totals.pop_front();
        }
    }

    fn count_record(&mut self, record: &Record, position: u64, timeline: &Timeline) {
        match &record.body {
            Body::Sent { message, .. } => {
                let mut totals = self.sent_totals.back().copied().unwrap_or_default();
                totals.position = position;
                totals.messages[Traffic::classify(message, record, timeline) as usize] += 1;
                totals.bytes += encode_message(message).len() as u64;
                self.sent_totals.push_back(totals);
            }
            // A client may send the same attempt to several nodes.
            Body::RequestSent { client, number, operation, attempt: 1, .. }
                if operation.opens_session() && !self.is_last_session(*client, *number) =>
            {
                self.sessions.push(SessionRequest { position, client: *client, number: *number });
            }
            Body::RequestSent { client, number, operation, attempt: 1, .. }
                if !operation.opens_session() && self.request_index(*client, *number).is_none() =>
            {
                self.requests.push(Request {
                    client: *client,
                    number: *number,
                    operation: Arc::clone(operation),
                    sent_at: record.at,
                    position,
                });
            }
            Body::RequestCompleted { client, number, verdict, result } => {
                let Some(request) = self.request_index(*client, *number) else { return };
                self.replies.push(Reply {
                    request,
                    at: record.at,
                    position,
                    verdict: *verdict,
                    result: result.clone(),
                });
            }
            _ => {}
        }
    }

    fn is_last_session(&self, client: ClientId, number: RequestNumber) -> bool {
        self.sessions.last().is_some_and(|session| session.client == client && session.number == number)
    }

    fn request_index(&self, client: ClientId, number: RequestNumber) -> Option<usize> {
        // A client numbers its requests in ascending order.
        let index = self.requests.iter().rposition(|request| request.client == client && request.number <= number)?;
        if self.requests[index].number == number { Some(index) } else { None }
    }

    /// The request that a reply answers.
    pub(super) fn request_of(&self, reply: &Reply) -> &Request {
        &self.requests[reply.request]
    }

    /// Returns the requests that are outstanding at `time`.
    pub(super) fn outstanding_at(&self, time: Time) -> impl Iterator<Item = &Request> {
        let is_answered =
            move |index: usize| self.replies.iter().any(|reply| reply.request == index && reply.at <= time);
        let sent = self.requests.iter().enumerate().take_while(move |(_, request)| request.sent_at <= time);
        sent.filter(move |(index, _)| !is_answered(*index)).map(|(_, request)| request)
    }

    /// The totals of the records before a position.
    pub(super) fn tally_at(&self, position: u64) -> Tally {
        let last = self.sent_totals.partition_point(|totals| totals.position <= position).checked_sub(1);
        let SentTotals { messages, bytes, .. } = last.map(|last| self.sent_totals[last]).unwrap_or_default();

        let replies = self.replies.iter().take_while(|reply| reply.position <= position);
        let latencies: BinaryHeap<u64> = replies
            .map(|reply| (reply, self.request_of(reply)))
            .filter(|(reply, request)| reply.verdict == Verdict::Ok && request.goes_through_log())
            .map(|(reply, request)| (reply.at - request.sent_at).0)
            .collect();
        // A heap sort adds less to the download than the slice's methods.
        let latencies = latencies.into_sorted_vec();
        let latency = latencies.len().checked_sub(1).map(|last| TimeDelta(latencies[last / 2]));

        let requests = self.requests.iter().take_while(|request| request.position <= position);
        let sessions = self.sessions.partition_point(|session| session.position <= position);
        let commands = (sessions + requests.filter(|request| request.goes_through_log()).count()) as u64;
        Tally { messages, commands, bytes, committed: latencies.len() as u64, latency }
    }
}
