//! The value that PBFT orders.
//!
//! The primary assigns each [`Value`] a sequence number in a view. Pre-prepares, prepares and commits identify the
//! value by its hash (PBFT §4.2). See `pbft` for the view change.

use quorumscope_base::crypto::{Domain, Hash256, Hasher256, Statement};
use quorumscope_base::types::{Sequence, Term};
use serde::{Deserialize, Serialize};

use crate::Batch;

/// Statement kinds for the three phases.
const PRE_PREPARE: u8 = 1;
const PREPARE: u8 = 2;
const COMMIT: u8 = 3;

/// The value at one sequence number: a batch, and the view of its first proposal (its origin). The origin is the term
/// of the batch's entries, regardless of which view commits it. The null request has origin 0.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "ValueWire", into = "ValueWire")]
pub struct Value {
    origin: Term,
    batch: Batch,
    hash: Hash256,
}

/// The serialized form of a `Value`. The receiver recomputes the hash.
#[derive(Clone, Serialize, Deserialize)]
struct ValueWire {
    origin: Term,
    batch: Batch,
}

impl From<ValueWire> for Value {
    fn from(ValueWire { origin, batch }: ValueWire) -> Self {
        Self::new(origin, batch)
    }
}

impl From<Value> for ValueWire {
    fn from(Value { origin, batch, .. }: Value) -> Self {
        Self { origin, batch }
    }
}

impl Value {
    /// Creates a value for a batch that is first proposed in the view `origin`.
    #[must_use]
    pub fn new(origin: Term, batch: Batch) -> Self {
        let hash = Hasher256::new().number(origin.0).update(&batch.hash().0).finish();
        Self { origin, batch, hash }
    }

    /// The null request, which is a no-op (§4.4).
    #[must_use]
    pub fn null() -> Self {
        Self::new(Term(0), Batch::null())
    }

    /// The view in which the value was first proposed.
    #[must_use]
    pub fn origin(&self) -> Term {
        self.origin
    }

    /// The batch.
    #[must_use]
    pub fn batch(&self) -> &Batch {
        &self.batch
    }

    /// The hash of the origin and the batch.
    #[must_use]
    pub fn hash(&self) -> Hash256 {
        self.hash
    }
}

/// The subject of a pre-prepare, prepare or commit: a value at one sequence number in one view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct VoteTarget {
    /// The view.
    pub view: Term,
    /// The sequence number.
    pub sequence: Sequence,
    /// The hash of the value.
    pub hash: Hash256,
}

impl VoteTarget {
    fn statement(&self, domain: &Domain, kind: u8) -> Statement {
        Statement::new(domain, kind).number(self.view.0).number(self.sequence.0).hash(&self.hash)
    }

    /// The statement that a primary signs to give the value this sequence number in this view.
    #[must_use]
    pub fn pre_prepare(&self, domain: &Domain) -> Statement {
        self.statement(domain, PRE_PREPARE)
    }

    /// The statement that a backup signs after it accepts the pre-prepare.
    #[must_use]
    pub fn prepare(&self, domain: &Domain) -> Statement {
        self.statement(domain, PREPARE)
    }

    /// The statement that a replica signs once the value is prepared.
    #[must_use]
    pub fn commit(&self, domain: &Domain) -> Statement {
        self.statement(domain, COMMIT)
    }
}
