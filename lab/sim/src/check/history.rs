//! The history of client operations.
//!
//! The history records each operation's invocation, its response, and the log time at which it took effect.
//! `linearizable` searches for an order that explains them.

use std::sync::Arc;

use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::machine::kv::{CommandResult, Operation};
use quorumscope_core::record::Names;
use quorumscope_core::types::{ClientId, RequestNumber, Time, WallTime};

/// An operation's outcome, as its client knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The operation may have taken effect, or may still do so.
    Pending,
    /// The operation took effect and returned the key's value (the previous value for a set or delete).
    Completed { order: u64, at: Time, returned: Option<String> },
    /// The operation did not take effect and never will.
    Rejected,
}

/// An invoked client operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Invocation {
    pub(super) client: ClientId,
    pub(super) number: RequestNumber,
    pub(super) operation: AnyCommand,
    /// The position in the sequence of all invocations and responses.
    pub(super) order: u64,
    pub(super) at: Time,
    /// The log time at which the operation took effect, if known.
    pub(super) log_time: Option<WallTime>,
    /// When the client learned that its entry was applied, regardless of the result.
    pub(super) notified_at: Option<Time>,
    pub(super) outcome: Outcome,
    /// The full response to a conditional update or a revision read.
    pub(super) response: Option<CommandResult>,
}

/// The client operations in invocation order. Clones are copy-on-write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The names by which a verdict calls nodes and clients.
    pub(crate) names: Arc<Names>,
    pub(super) operations: Arc<Vec<Invocation>>,
    event_count: u64,
}

impl History {
    /// An empty history of a run with these names.
    pub(crate) fn with_names(names: Arc<Names>) -> Self {
        Self { names, ..Self::default() }
    }

    /// Records the invocation of an operation. Do not call this for retries of the same request number.
    pub fn invoke(&mut self, at: Time, client: ClientId, number: RequestNumber, operation: AnyCommand) {
        let order = self.next_order();
        Arc::make_mut(&mut self.operations).push(Invocation {
            client,
            number,
            operation,
            order,
            at,
            log_time: None,
            notified_at: None,
            outcome: Outcome::Pending,
            response: None,
        });
    }

    /// Records the log time at which the operation took effect or was read, unless one is already recorded. Returns
    /// whether one was already recorded, or `None` if no client invoked the operation.
    pub fn record_execution(&mut self, client: ClientId, number: RequestNumber, log_time: WallTime) -> Option<bool> {
        let position = self.position_of(client, number)?;
        let was_recorded = self.operations.get(position)?.log_time.is_some();
        if !was_recorded {
            Arc::make_mut(&mut self.operations)[position].log_time = Some(log_time);
        }
        Some(was_recorded)
    }

    /// Records the log time of the execution whose result the client accepted. Only a `Get` is affected: sessions do
    /// not store its result, so each retry reads again. A write takes effect at its first execution.
    pub(crate) fn record_accepted_execution(&mut self, client: ClientId, number: RequestNumber, log_time: WallTime) {
        if let Some(position) = self.position_of(client, number)
            && matches!(self.operations[position].operation, AnyCommand::Kv(Operation::Get { .. }))
        {
            Arc::make_mut(&mut self.operations)[position].log_time = Some(log_time);
        }
    }

    /// Records that the client learned that its entry was applied, regardless of the result.
    pub fn record_notification(&mut self, at: Time, client: ClientId, number: RequestNumber) {
        if let Some(position) = self.position_of(client, number) {
            Arc::make_mut(&mut self.operations)[position].notified_at = Some(at);
        }
    }

    /// Records a response. `returned` is the key's value, or its previous value for a set or delete.
    pub fn respond(&mut self, at: Time, client: ClientId, number: RequestNumber, returned: Option<&str>) {
        let order = self.next_order();
        self.set_outcome(client, number, Outcome::Completed { order, at, returned: returned.map(str::to_owned) });
    }

    /// Records the response to a conditional update or a revision read.
    pub fn respond_with(&mut self, at: Time, client: ClientId, number: RequestNumber, response: CommandResult) {
        if let Some(position) = self.position_of(client, number)
            && self.operations[position].outcome == Outcome::Pending
        {
            Arc::make_mut(&mut self.operations)[position].response = Some(response);
            self.respond(at, client, number, None);
        }
    }

    /// Records that the operation was rejected and will never take effect.
    pub fn reject(&mut self, client: ClientId, number: RequestNumber) {
        self.set_outcome(client, number, Outcome::Rejected);
    }

    /// Returns the number of invoked operations.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.operations.len() as u64
    }

    /// Returns whether any key-value operation has a response. The linearizability check judges only those.
    pub(crate) fn has_checkable_response(&self) -> bool {
        self.operations.iter().any(|invocation| {
            matches!((&invocation.operation, &invocation.outcome), (AnyCommand::Kv(_), Outcome::Completed { .. }))
        })
    }

    /// Returns whether no operation was invoked.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }

    /// Yields the operations invoked at or after `since`, in order, with their response time (`None` if pending). Skips
    /// rejected operations.
    pub fn completed_since(&self, since: Time) -> impl Iterator<Item = (&AnyCommand, Option<Time>)> {
        let recent = self.operations.iter().filter(move |invocation| invocation.at >= since);
        recent.filter_map(|invocation| match invocation.outcome {
            Outcome::Pending => Some((&invocation.operation, None)),
            Outcome::Completed { at, .. } => Some((&invocation.operation, Some(at))),
            Outcome::Rejected => None,
        })
    }

    /// For each operation invoked at or after `since`, yields the time at which its client learned that it was applied.
    /// Skips rejected operations.
    pub fn notified_since(&self, since: Time) -> impl Iterator<Item = Option<Time>> {
        let recent = self.operations.iter().filter(move |invocation| invocation.at >= since);
        recent.filter(|invocation| invocation.outcome != Outcome::Rejected).map(|invocation| match invocation.outcome {
            Outcome::Completed { at, .. } => Some(at),
            Outcome::Pending | Outcome::Rejected => invocation.notified_at,
        })
    }

    /// Yields each completed request with the value that its client received.
    pub fn responses(&self) -> impl Iterator<Item = ((ClientId, RequestNumber), Option<&str>)> {
        self.operations.iter().filter_map(|invocation| match &invocation.outcome {
            Outcome::Completed { returned, .. } => Some(((invocation.client, invocation.number), returned.as_deref())),
            Outcome::Pending | Outcome::Rejected => None,
        })
    }

    fn position_of(&self, client: ClientId, number: RequestNumber) -> Option<usize> {
        self.operations.iter().rposition(|invocation| invocation.client == client && invocation.number == number)
    }

    fn next_order(&mut self) -> u64 {
        self.event_count += 1;
        self.event_count
    }

    fn set_outcome(&mut self, client: ClientId, number: RequestNumber, outcome: Outcome) {
        let Some(position) = self.position_of(client, number) else { return };
        let invocation = &mut Arc::make_mut(&mut self.operations)[position];
        if invocation.outcome == Outcome::Pending {
            invocation.outcome = outcome;
        }
    }
}
