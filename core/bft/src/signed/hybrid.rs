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

    /// The statement that a replica signs to acknowledge this history. `prepared` is the replica's highest prepare
    /// certificate. The statement covers the whole prefix: an honest replica never acknowledges two conflicting
    /// histories in one term.
    #[must_use]
    pub fn acknowledge(&self, domain: &Domain, prepared: Option<Self>) -> Statement {
        let statement =
            Statement::new(domain, ACKNOWLEDGE).number(self.term.0).number(self.sequence.0).hash(&self.hash);
        append_mark(statement, prepared)
    }

    /// Whether the term and the sequence number are in range.
    #[must_use]
    pub fn is_in_range(&self) -> bool {
        self.term <= Term::MAX && self.sequence < Sequence::MAX
    }
}

/// The statement that a replica signs to vote in `term` and report the prepare certificate `prepared`.
#[must_use]
pub fn vote_statement(domain: &Domain, term: Term, prepared: Option<Mark>) -> Statement {
    append_mark(Statement::new(domain, VOTE).number(term.0), prepared)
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
    let statement = Statement::new(domain, STOP).number(u64::from(replica.0)).number(sequence.0).hash(&chain);
    append_mark(statement, prepared)
}

/// Appends an optional mark with a fixed width: a flag for its presence, and then its fields or zeros.
fn append_mark(statement: Statement, mark: Option<Mark>) -> Statement {
    match mark {
        Some(mark) => statement.number(1).number(mark.term.0).number(mark.sequence.0).hash(&mark.hash),
        None => statement.number(0).number(0).number(0).hash(&Hash256::ZERO),
    }
}
