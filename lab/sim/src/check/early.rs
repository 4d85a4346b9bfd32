//! Tracks whether early-acknowledged commands commit or are lost.
//!
//! An early acknowledgement carries an index and a term. The commit oracle determines its outcome. The request is
//! *safe* once it is committed at any index (a duplicate may have reached another leader). It is *lost* once another
//! entry is committed at that index and the request is not committed elsewhere. Until then it is *open*. A late
//! duplicate can make a lost request safe, but a safe request is never lost.
//!
//! Losing such a command is not a violation. For `linearizable`, the operation stays pending until its result arrives.

use litemap::LiteMap;
use quorumscope_core::record::EarlyAckOutcome;
use quorumscope_core::types::{ClientId, LogIndex, RequestNumber, Term};

/// Identifies a request by client id and request number.
pub type RequestKey = (ClientId, RequestNumber);

/// The oracle's committed log.
pub trait CommittedLog {
    /// Returns the request committed at `index`, or `None` if nothing is committed there yet.
    fn request_at(&self, index: LogIndex) -> Option<RequestKey>;

    /// The last committed index.
    fn last_index(&self) -> LogIndex;

    /// Returns whether the request is committed at any index.
    fn contains(&self, request_key: RequestKey) -> bool {
        (1..=self.last_index().0).rev().any(|index| self.request_at(LogIndex(index)) == Some(request_key))
    }
}

/// An early-acknowledged request and its outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EarlyOutcome {
    /// The client that sent the request.
    pub client: ClientId,
    /// The request's number.
    pub number: RequestNumber,
    /// The index at which the leader appended the request.
    pub index: LogIndex,
    /// The term of that leader.
    pub term: Term,
    /// Whether the request committed or was lost.
    pub fate: EarlyAckOutcome,
}

/// The early-acknowledged requests that are not yet known to be committed.
#[derive(Clone, Debug, Default)]
pub struct EarlyAcks {
    open: LiteMap<RequestKey, (LogIndex, Term)>,
    lost: LiteMap<RequestKey, (LogIndex, Term)>,
}

impl EarlyAcks {
    /// Records an early acknowledgement: the leader of `term` appended the request at `index`. Returns the outcome if
    /// an entry is already committed at that index.
    pub fn record_ack(
        &mut self,
        request_key: RequestKey,
        index: LogIndex,
        term: Term,
        committed: &dyn CommittedLog,
    ) -> Option<EarlyOutcome> {
        self.open.insert(request_key, (index, term));
        let committed_request = committed.request_at(index)?;
        self.resolve(request_key, committed_request, committed)
    }

    /// Returns the outcomes that the commit at `index` determines.
    pub fn on_commit(&mut self, index: LogIndex, committed: &dyn CommittedLog) -> Vec<EarlyOutcome> {
        if self.open.is_empty() && self.lost.is_empty() {
            return Vec::new();
        }
        let Some(committed_request) = committed.request_at(index) else { return Vec::new() };
        let mut outcomes = Vec::new();
        if let Some(position) = self.lost.remove(&committed_request) {
            outcomes.push(outcome_of(committed_request, position, EarlyAckOutcome::Safe));
        }

        let mut resolved = Vec::new();
        for (request_key, (acknowledged_index, _)) in self.open.iter() {
            if *request_key == committed_request || *acknowledged_index == index {
                resolved.push(*request_key);
            }
        }
        for request_key in resolved {
            if let Some(outcome) = self.resolve(request_key, committed_request, committed) {
                outcomes.push(outcome);
            }
        }
        outcomes
    }

    /// Resolves an open request. `committed_request` is the request committed at its index, or the request itself.
    fn resolve(
        &mut self,
        request_key: RequestKey,
        committed_request: RequestKey,
        committed: &dyn CommittedLog,
    ) -> Option<EarlyOutcome> {
        let position = self.open.remove(&request_key)?;
        if request_key == committed_request || committed.contains(request_key) {
            return Some(outcome_of(request_key, position, EarlyAckOutcome::Safe));
        }
        self.lost.insert(request_key, position);
        Some(outcome_of(request_key, position, EarlyAckOutcome::Lost))
    }
}

fn outcome_of((client, number): RequestKey, (index, term): (LogIndex, Term), fate: EarlyAckOutcome) -> EarlyOutcome {
    EarlyOutcome { client, number, index, term, fate }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NO_REQUEST: RequestKey = (ClientId(0), RequestNumber(0));

    impl CommittedLog for Vec<RequestKey> {
        fn request_at(&self, index: LogIndex) -> Option<RequestKey> {
            self.get(usize::try_from(index.0).ok()?.checked_sub(1)?).copied()
        }

        fn last_index(&self) -> LogIndex {
            LogIndex(self.len() as u64)
        }
    }

    fn request(number: u64) -> RequestKey {
        (ClientId(1), RequestNumber(number))
    }

    fn numbered_outcomes(outcomes: impl IntoIterator<Item = EarlyOutcome>) -> Vec<(u64, EarlyAckOutcome)> {
        outcomes.into_iter().map(|outcome| (outcome.number.0, outcome.fate)).collect()
    }

    /// Commits `entries` in order. Returns the outcomes of requests acknowledged early at indexes 2 and 3 of term 1.
    fn outcomes_after_committing(entries: &[RequestKey]) -> Vec<(u64, EarlyAckOutcome)> {
        let mut early_acks = EarlyAcks::default();
        let mut committed = vec![NO_REQUEST];
        assert_eq!(early_acks.record_ack(request(7), LogIndex(2), Term(1), &committed), None);
        assert_eq!(early_acks.record_ack(request(8), LogIndex(3), Term(1), &committed), None);
        let mut outcomes = Vec::new();
        for entry in entries {
            committed.push(*entry);
            outcomes.extend(numbered_outcomes(early_acks.on_commit(committed.last_index(), &committed)));
        }
        outcomes
    }

    #[test]
    fn request_committed_at_acknowledged_index_is_safe() {
        assert_eq!(
            outcomes_after_committing(&[request(7), request(8)]),
            [(7, EarlyAckOutcome::Safe), (8, EarlyAckOutcome::Safe)]
        );
    }

    #[test]
    fn request_replaced_by_other_entry_is_lost() {
        assert_eq!(
            outcomes_after_committing(&[NO_REQUEST, request(9)]),
            [(7, EarlyAckOutcome::Lost), (8, EarlyAckOutcome::Lost)]
        );
    }

    #[test]
    fn duplicate_committed_at_other_index_is_safe() {
        assert_eq!(
            outcomes_after_committing(&[request(8), request(9)]),
            [(7, EarlyAckOutcome::Lost), (8, EarlyAckOutcome::Safe)]
        );
        assert_eq!(
            outcomes_after_committing(&[NO_REQUEST, NO_REQUEST, request(7)]),
            [(7, EarlyAckOutcome::Lost), (8, EarlyAckOutcome::Lost), (7, EarlyAckOutcome::Safe)]
        );
    }

    #[test]
    fn acknowledgement_after_commit_resolves_immediately() {
        let mut early_acks = EarlyAcks::default();
        let committed = vec![NO_REQUEST, request(7), NO_REQUEST];
        assert_eq!(
            numbered_outcomes(early_acks.record_ack(request(7), LogIndex(2), Term(1), &committed)),
            [(7, EarlyAckOutcome::Safe)]
        );
        assert_eq!(
            numbered_outcomes(early_acks.record_ack(request(8), LogIndex(3), Term(1), &committed)),
            [(8, EarlyAckOutcome::Lost)]
        );
        assert_eq!(
            numbered_outcomes(early_acks.record_ack(request(7), LogIndex(3), Term(1), &committed)),
            [(7, EarlyAckOutcome::Safe)]
        );
        assert_eq!(early_acks.record_ack(request(9), LogIndex(4), Term(1), &committed), None);
    }
}
