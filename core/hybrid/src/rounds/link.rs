//! Links of the hash chain, and the marks that identify them in signed messages.
//!
//! A [`ChainLink`] holds a batch, its sequence number and the hash of the preceding history. One hash therefore
//! identifies a whole history. A [`Mark`] identifies a link in a term; acknowledgements, votes and certificates refer
//! to marks. A mark has the term of the leader that collected the acknowledgements. A link keeps the term in which it
//! was created. Read `message` next.

use std::sync::Arc;

use quorumscope_base::crypto::{Hash256, Hasher256};
use quorumscope_base::types::{Sequence, Term};
use quorumscope_bft::Batch;
pub use quorumscope_bft::signed::hybrid::Mark;
use serde::{Deserialize, Serialize};

/// One batch in the hash chain.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "LinkWire", into = "LinkWire")]
pub struct ChainLink {
    origin: Term,
    sequence: Sequence,
    previous: Hash256,
    batch: Batch,
    hash: Hash256,
}

/// The serialized form of a link. The receiver recomputes the hash.
#[derive(Clone, Serialize, Deserialize)]
struct LinkWire {
    origin: Term,
    sequence: Sequence,
    previous: Hash256,
    batch: Batch,
}

impl From<LinkWire> for ChainLink {
    fn from(LinkWire { origin, sequence, previous, batch }: LinkWire) -> Self {
        Self::new(origin, sequence, previous, batch)
    }
}

impl From<ChainLink> for LinkWire {
    fn from(ChainLink { origin, sequence, previous, batch, .. }: ChainLink) -> Self {
        Self { origin, sequence, previous, batch }
    }
}

/// An estimate of the bytes that these links take in a message.
pub(super) fn wire_bytes(links: &[Arc<ChainLink>]) -> u64 {
    links.iter().map(|link| link.batch().wire_bytes()).sum()
}

/// Whether each link directly follows the previous one, by both hash and sequence number.
pub(super) fn are_consecutive(links: &[Arc<ChainLink>]) -> bool {
    let mut pairs = links.iter().zip(links.iter().skip(1));
    pairs.all(|(parent, child)| child.previous() == parent.hash() && child.sequence() == parent.sequence().next())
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

    /// Returns the term in which the link was created, which is also the term of its log entries.
    #[must_use]
    pub fn origin(&self) -> Term {
        self.origin
    }

    /// Returns the link's sequence number. Sequence numbers start at 1.
    #[must_use]
    pub fn sequence(&self) -> Sequence {
        self.sequence
    }

    /// Returns the hash of the history before this link.
    #[must_use]
    pub fn previous(&self) -> Hash256 {
        self.previous
    }

    /// Returns the link's batch of requests.
    #[must_use]
    pub fn batch(&self) -> &Batch {
        &self.batch
    }

    /// Returns the hash of the history up to and including this link.
    #[must_use]
    pub fn hash(&self) -> Hash256 {
        self.hash
    }

    /// Returns the number of log entries that the link produces: one per request, or one if the batch is empty.
    #[must_use]
    pub fn entry_count(&self) -> u64 {
        (self.batch.len() as u64).max(1)
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_base::crypto::{Domain, Family};
    use quorumscope_base::types::WallTime;
    use quorumscope_testing::CLUSTER;

    use super::*;

    fn empty_batch_at(time: u64) -> Batch {
        Batch::new(Some(WallTime(time)), Vec::new())
    }

    #[test]
    fn link_hash_covers_all_fields_and_parent() {
        let link = ChainLink::new(Term(1), Sequence(2), Hash256::ZERO, empty_batch_at(3));
        let variants = [
            ChainLink::new(Term(2), Sequence(2), Hash256::ZERO, empty_batch_at(3)),
            ChainLink::new(Term(1), Sequence(3), Hash256::ZERO, empty_batch_at(3)),
            ChainLink::new(Term(1), Sequence(2), Hash256([1; 32]), empty_batch_at(3)),
            ChainLink::new(Term(1), Sequence(2), Hash256::ZERO, empty_batch_at(4)),
        ];
        assert!(variants.iter().all(|variant| variant.hash() != link.hash()));

        let bytes = postcard::to_allocvec(&link).unwrap();
        assert_eq!(postcard::from_bytes::<ChainLink>(&bytes).unwrap(), link);
    }

    #[test]
    fn ack_signature_covers_all_fields() {
        let domain = Domain { cluster: CLUSTER, configuration: 0, instance: 0, family: Family::Hybrid };
        let mark = Mark { term: Term(0), sequence: Sequence(0), hash: Hash256::ZERO };
        let other_hash = Hash256([1; 32]);
        let marks = [
            mark,
            Mark { term: Term(1), ..mark },
            Mark { sequence: Sequence(1), ..mark },
            Mark { hash: other_hash, ..mark },
        ];

        let mut statements = Vec::new();
        for mark in marks {
            statements.push(mark.acknowledge(&domain, None));
            for confirmed in marks {
                statements.push(mark.acknowledge(&domain, Some(confirmed)));
            }
        }
        for (index, statement) in statements.iter().enumerate() {
            assert!(!statements[index + 1..].contains(statement));
        }
    }
}
