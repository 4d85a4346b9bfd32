//! The statements that a replica signs in the hybrid's two-round protocol.
//!
//! Acknowledgements, votes and stop statements each identify a history (a hash chain of batches) by a [`Mark`].

use quorumscope_base::crypto::{Domain, Hash256, Statement};
use quorumscope_base::types::{NodeId, Sequence, Term};
use serde::{Deserialize, Serialize};

// Statement kinds.
const ACKNOWLEDGE: u8 = 1;
/// The statement kind of a wish for a new term.
pub const WISH: u8 = 2;
const VOTE: u8 = 3;
const STOP: u8 = 4;

/// Identifies a history (a hash chain of batches) by a term and the chain's last link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Mark {
    /// The term in which the history is acknowledged.
    pub term: Term,
    /// The sequence number of the last link.
    pub sequence: Sequence,
    /// The chain hash at the last link.
    pub hash: Hash256,
}

impl Mark {
    /// The key by which certificates are compared: first the term, then the sequence number.
    #[must_use]
    pub fn rank(&self) -> (Term, Sequence) {
        (self.term, self.sequence)
    }

    /// The statement that a replica signs to acknowledge this history. `named` is the replica's highest prepare
    /// certificate. The statement covers the whole prefix: an honest replica never acknowledges two conflicting
    /// histories in one term.
    #[must_use]
    pub fn acknowledge(&self, domain: &Domain, named: Option<Self>) -> Statement {
        let none = Self { term: Term(0), sequence: Sequence(0), hash: Hash256::ZERO };
        let (is_named, named) = (u64::from(named.is_some()), named.unwrap_or(none));
        Statement::new(domain, ACKNOWLEDGE)
            .number(self.term.0)
            .number(self.sequence.0)
            .hash(&self.hash)
            .number(is_named)
            .number(named.term.0)
            .number(named.sequence.0)
            .hash(&named.hash)
    }

    /// Whether the term and the sequence number are in range.
    #[must_use]
    pub fn is_possible(&self) -> bool {
        self.term <= Term::MAX && self.sequence < Sequence::MAX
    }
}

/// The statement that a replica signs to vote in `term` and report the prepare certificate `prepared`.
#[must_use]
pub fn vote_statement(domain: &Domain, term: Term, prepared: Option<Mark>) -> Statement {
    let named = prepared.unwrap_or(Mark { term: Term(0), sequence: Sequence(0), hash: Hash256::ZERO });
    Statement::new(domain, VOTE)
        .number(term.0)
        .number(u64::from(prepared.is_some()))
        .number(named.term.0)
        .number(named.sequence.0)
        .hash(&named.hash)
}

/// The statement that a replica signs when it stops. It reports the replica's checkpoint (sequence number and chain
/// hash) and its prepare certificate.
#[must_use]
pub fn stop_statement(
    domain: &Domain,
    replica: NodeId,
    (sequence, chain): (Sequence, Hash256),
    prepared: Option<Mark>,
) -> Statement {
    let mark = prepared.unwrap_or(Mark { term: Term(0), sequence: Sequence(0), hash: Hash256::ZERO });
    Statement::new(domain, STOP)
        .number(u64::from(replica.0))
        .number(sequence.0)
        .hash(&chain)
        .number(u64::from(prepared.is_some()))
        .number(mark.term.0)
        .number(mark.sequence.0)
        .hash(&mark.hash)
}
