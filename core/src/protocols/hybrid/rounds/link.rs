//! One link of the hash chain, and its signed part.
//!
//! A [`ChainLink`] holds a batch, its sequence number and the hash of the preceding history. One hash therefore
//! identifies a whole history. A [`Mark`] identifies a link in a term; acknowledgements, votes and certificates refer
//! to marks. A mark has the term of the leader that collected the acknowledgements. A link keeps the term in which it
//! was created. Read `message` next.

use serde::{Deserialize, Serialize};

use crate::crypto::{Hash256, Hasher256};
use crate::replica::Batch;
pub use crate::replica::signed::hybrid::Mark;
use crate::types::{Sequence, Term};

/// One batch in the hash chain.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "Parts", into = "Parts")]
pub struct ChainLink {
    origin: Term,
    sequence: Sequence,
    previous: Hash256,
    batch: Batch,
    hash: Hash256,
}

/// A link on the wire. The receiver computes its hash.
#[derive(Clone, Serialize, Deserialize)]
struct Parts {
    origin: Term,
    sequence: Sequence,
    previous: Hash256,
    batch: Batch,
}

impl From<Parts> for ChainLink {
    fn from(Parts { origin, sequence, previous, batch }: Parts) -> Self {
        Self::new(origin, sequence, previous, batch)
    }
}

impl From<ChainLink> for Parts {
    fn from(ChainLink { origin, sequence, previous, batch, .. }: ChainLink) -> Self {
        Self { origin, sequence, previous, batch }
    }
}

impl ChainLink {
    /// Creates the link that appends `batch` to the history with hash `previous`.
    #[must_use]
    pub fn new(origin: Term, sequence: Sequence, previous: Hash256, batch: Batch) -> Self {
        let mut hasher = Hasher256::new();
        hasher.number(origin.0).number(sequence.0).update(&previous.0).update(&batch.hash().0);
        let hash = hasher.finish();
        Self { origin, sequence, previous, batch, hash }
    }

    /// The term in which it was made: the term of its entries.
    #[must_use]
    pub fn origin(&self) -> Term {
        self.origin
    }

    /// Its sequence number, from 1.
    #[must_use]
    pub fn sequence(&self) -> Sequence {
        self.sequence
    }

    /// The hash of the history before it.
    #[must_use]
    pub fn previous(&self) -> Hash256 {
        self.previous
    }

    /// Its batch.
    #[must_use]
    pub fn batch(&self) -> &Batch {
        &self.batch
    }

    /// The hash of the history up to and including it.
    #[must_use]
    pub fn hash(&self) -> Hash256 {
        self.hash
    }

    /// How many entries it becomes.
    #[must_use]
    pub fn entries(&self) -> u64 {
        (self.batch.len() as u64).max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crypto::{Domain, Family};
    use crate::replica::testing::CLUSTER;
    use crate::types::Wall;

    fn batch(time: u64) -> Batch {
        Batch::new(Some(Wall(time)), Vec::new())
    }

    #[test]
    fn a_links_hash_is_of_all_that_it_holds_and_of_all_before_it() {
        let link = ChainLink::new(Term(1), Sequence(2), Hash256::ZERO, batch(3));
        let others = [
            ChainLink::new(Term(2), Sequence(2), Hash256::ZERO, batch(3)),
            ChainLink::new(Term(1), Sequence(3), Hash256::ZERO, batch(3)),
            ChainLink::new(Term(1), Sequence(2), Hash256([1; 32]), batch(3)),
            ChainLink::new(Term(1), Sequence(2), Hash256::ZERO, batch(4)),
        ];
        assert!(others.iter().all(|other| other.hash() != link.hash()));
        let bytes = postcard::to_allocvec(&link).unwrap();
        assert_eq!(postcard::from_bytes::<ChainLink>(&bytes).unwrap(), link);
    }

    #[test]
    fn an_acknowledgement_signs_all_that_it_says() {
        let domain = Domain { cluster: CLUSTER, configuration: 0, instance: 0, family: Family::Hybrid };
        let mark = Mark { term: Term(0), sequence: Sequence(0), hash: Hash256::ZERO };
        let other = Hash256([1; 32]);
        let marks = [
            mark,
            Mark { term: Term(1), ..mark },
            Mark { sequence: Sequence(1), ..mark },
            Mark { hash: other, ..mark },
        ];
        let named = || [None].into_iter().chain(marks.map(Some));
        let all: Vec<_> = marks.iter().flat_map(|mark| named().map(|named| mark.acknowledge(&domain, named))).collect();
        for (at, one) in all.iter().enumerate() {
            assert!(all.iter().skip(at + 1).all(|other| other != one));
        }
    }
}
