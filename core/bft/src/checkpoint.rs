//! Checkpoint certificates.
//!
//! Replicas sign a [`Checkpoint`], which consists of a sequence number, a log index and the root of the
//! [state tree](quorumscope_base::tree). The tree holds the application state and the client sessions (PBFT §4.3). A
//! quorum of signatures makes the checkpoint *stable* ([`StableCheckpoint`]). A replica may then discard the log up to
//! the checkpoint, and can safely fetch the snapshot from any peer, even a Byzantine one. [`CheckpointVotes`] collects
//! the signatures in bounded memory.
//!
//! This module does not decide when to take snapshots. See `transfer` for fetching them.

use quorumscope_base::crypto::{Domain, Hash256, Identity, Signature, SignatureCheck, Statement};
use quorumscope_base::membership::Membership;
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_base::types::{Digest, LogIndex, NodeId, Sequence, Term, WallTime};
use serde::{Deserialize, Serialize};

use super::Certificate;

/// The statement kind of a checkpoint within a protocol's domain.
pub const CHECKPOINT: u8 = 32;

/// Identifies a state by its position and hashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The sequence number (or block height) of the last executed batch.
    pub sequence: Sequence,
    /// The index of the last applied entry.
    pub index: LogIndex,
    /// The term of the entry at `index`.
    pub term: Term,
    /// The log time of the entry at `index`.
    pub log_time: WallTime,
    /// The hash of the membership.
    pub membership: Hash256,
    /// The [digest](SnapshotMeta::digest) in the snapshot's metadata.
    pub digest: Digest,
    /// The size of the state tree's items in bytes. It bounds the memory of a transfer in advance.
    pub bytes: u64,
    /// The root hash of the state tree.
    pub snapshot: Hash256,
}

impl Checkpoint {
    /// The hash of these members.
    #[must_use]
    pub fn membership_hash(members: &Membership) -> Hash256 {
        Hash256::of(&members.encode())
    }

    /// The checkpoint of this snapshot. Converts the data to a [tree](quorumscope_base::snapshot::Blob::tree) if it is
    /// not one.
    #[must_use]
    pub fn of_snapshot(sequence: Sequence, snapshot: &Snapshot) -> Self {
        let tree = snapshot.data.tree().unwrap_or_default();
        Self::with_hash(sequence, snapshot, tree.bytes(), tree.root())
    }

    /// Describes a backup, which is verified as a whole: `bytes` and `snapshot` are the length and the SHA-256 of its
    /// data.
    #[must_use]
    pub fn of_backup(snapshot: &Snapshot) -> Self {
        Self::with_hash(Sequence(0), snapshot, snapshot.data.len() as u64, snapshot.data.sha256())
    }

    fn with_hash(sequence: Sequence, snapshot: &Snapshot, bytes: u64, hash: Hash256) -> Self {
        let SnapshotMeta { index, term, log_time, membership, digest, .. } = &snapshot.meta;
        Self {
            sequence,
            index: *index,
            term: *term,
            log_time: *log_time,
            membership: Self::membership_hash(membership),
            digest: *digest,
            bytes,
            snapshot: hash,
        }
    }

    /// The metadata of this checkpoint's snapshot, given its members.
    #[must_use]
    pub fn meta(&self, membership: Membership) -> SnapshotMeta {
        let Self { index, term, log_time, digest, .. } = *self;
        SnapshotMeta { index, term, log_time, membership, digest, subscription: None }
    }

    /// The statement that a replica signs.
    #[must_use]
    pub fn statement(&self, domain: &Domain) -> Statement {
        self.statement_of(CHECKPOINT, domain)
    }

    /// Like `statement`, but with the given statement kind.
    #[must_use]
    pub fn statement_of(&self, kind: u8, domain: &Domain) -> Statement {
        Statement::new(domain, kind)
            .number(self.sequence.0)
            .number(self.index.0)
            .number(self.term.0)
            .number(self.log_time.0)
            .number(self.digest.0)
            .number(self.bytes)
            .hash(&self.membership)
            .hash(&self.snapshot)
    }

    /// Whether a replica that has signed this checkpoint should report that the states differ. `votes` has at most one
    /// checkpoint per voter, including the replica's own.
    ///
    /// f+1 other states include an honest one. Fewer may all be false, so they count only if a quorum has voted and
    /// requests wait for the checkpoint (`is_blocking`).
    pub fn is_disputed(&self, votes: impl Iterator<Item = Self>, quorum: &ByzantineQuorum, is_blocking: bool) -> bool {
        let mut vote_count = 0;
        let mut differing_count = 0;
        for vote in votes.filter(|vote| vote.sequence == self.sequence) {
            vote_count += 1;
            if vote != *self {
                differing_count += 1;
            }
        }
        let lacks_agreement = vote_count >= quorum.needed() && vote_count - differing_count < quorum.needed();
        differing_count >= quorum.one_honest() || (is_blocking && lacks_agreement)
    }

    /// The claim to verify for one replica's signature of this checkpoint.
    #[must_use]
    pub fn claim(&self, domain: &Domain, by: NodeId, signature: Signature) -> SignatureCheck {
        SignatureCheck { by: Identity::Node(by), statement: self.statement(domain), signature }
    }
}

/// A checkpoint with its quorum certificate.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StableCheckpoint {
    /// The checkpoint.
    pub checkpoint: Checkpoint,
    /// A quorum's signatures over the checkpoint.
    pub certificate: Certificate,
}

impl StableCheckpoint {
    /// Whether a quorum has signed it and its numbers are in range. Does not verify signatures.
    #[must_use]
    pub fn is_proven(&self, quorum: &ByzantineQuorum) -> bool {
        let Checkpoint { sequence, index, term, .. } = self.checkpoint;
        let is_in_range = sequence < Sequence::MAX && index < LogIndex::MAX && term <= Term::MAX;
        is_in_range && sequence > Sequence(0) && self.certificate.is_quorum(quorum)
    }

    /// Appends the certificate's signatures to `claims` for verification.
    pub fn claims(&self, domain: &Domain, claims: &mut Vec<SignatureCheck>) {
        let statement = self.checkpoint.statement(domain);
        self.certificate.claims(|_| statement.clone(), claims);
    }
}

/// One voter's signed checkpoint.
#[derive(Clone, Copy, Debug)]
struct Vote {
    voter: NodeId,
    checkpoint: Checkpoint,
    signature: Signature,
}

/// The votes for checkpoints that are not stable yet. At most one vote is kept per voter and sequence number, so the
/// caller bounds memory use by limiting the range of sequence numbers.
#[derive(Clone, Debug, Default)]
pub struct CheckpointVotes {
    votes: Vec<Vote>,
}

impl CheckpointVotes {
    /// Adds one voter's verified signature. Returns the proof once a quorum has signed the same checkpoint.
    ///
    /// A vote replaces the voter's earlier one for the sequence number, because the voter may have restarted with a
    /// corrected state machine.
    pub fn add(
        &mut self,
        voter: NodeId,
        checkpoint: Checkpoint,
        signature: Signature,
        quorum: &ByzantineQuorum,
    ) -> Option<StableCheckpoint> {
        if !quorum.is_voter(voter) || !self.insert(voter, checkpoint, signature) {
            return None;
        }
        let voters = self.votes.iter().filter(|vote| vote.checkpoint == checkpoint).map(|vote| vote.voter);
        if quorum.is_quorum(voters) { Some(self.proof(checkpoint, quorum)) } else { None }
    }

    /// Like [`add`](Self::add), for a caller that checks the voter and counts the votes. Returns whether it is new.
    pub fn insert(&mut self, voter: NodeId, checkpoint: Checkpoint, signature: Signature) -> bool {
        if self.votes.iter().any(|vote| vote.voter == voter && vote.checkpoint == checkpoint) {
            return false;
        }
        self.votes.retain(|vote| vote.voter != voter || vote.checkpoint.sequence != checkpoint.sequence);
        self.votes.push(Vote { voter, checkpoint, signature });
        true
    }

    /// Builds the proof for a checkpoint that a quorum has signed.
    #[must_use]
    pub fn proof(&self, checkpoint: Checkpoint, quorum: &ByzantineQuorum) -> StableCheckpoint {
        let matching_votes = self.votes.iter().filter(|vote| vote.checkpoint == checkpoint);
        let signatures = matching_votes.map(|vote| (vote.voter, vote.signature));
        StableCheckpoint { checkpoint, certificate: Certificate::from_signatures(signatures, quorum.needed()) }
    }

    /// Returns the vote of `voter` for `sequence`, if any.
    #[must_use]
    pub fn vote_of(&self, voter: NodeId, sequence: Sequence) -> Option<(Checkpoint, Signature)> {
        let vote = self.votes.iter().find(|vote| vote.voter == voter && vote.checkpoint.sequence == sequence)?;
        Some((vote.checkpoint, vote.signature))
    }

    /// The checkpoint of each vote.
    pub fn checkpoints(&self) -> impl Iterator<Item = Checkpoint> {
        self.votes.iter().map(|vote| vote.checkpoint)
    }

    /// Drops all votes up to and including this sequence number.
    pub fn drop_through(&mut self, sequence: Sequence) {
        self.votes.retain(|vote| vote.checkpoint.sequence > sequence);
    }

    /// The number of votes kept.
    #[must_use]
    pub fn len(&self) -> usize {
        self.votes.len()
    }

    /// Whether there are no votes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.votes.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checkpoint(sequence: u64, state: &[u8]) -> Checkpoint {
        let members = Membership::from_voters(vec![NodeId(1)]);
        let meta = SnapshotMeta {
            index: LogIndex(sequence * 2),
            term: Term(1),
            log_time: WallTime(5),
            membership: members,
            digest: Digest(7),
            subscription: None,
        };
        Checkpoint::of_snapshot(Sequence(sequence), &Snapshot { meta, data: state.to_vec().into() })
    }

    #[test]
    fn checkpoint_is_stable_with_matching_quorum() {
        let quorum = ByzantineQuorum::new(&[1, 2, 3, 4].map(NodeId), false);
        let mut votes = CheckpointVotes::default();
        let signature = Signature([0; 64]);
        let mut add_vote = |voter, checkpoint| votes.add(NodeId(voter), checkpoint, signature, &quorum);

        assert_eq!(add_vote(1, checkpoint(8, b"a")), None);
        assert_eq!(add_vote(2, checkpoint(8, b"a")), None);
        assert_eq!(add_vote(2, checkpoint(8, b"b")), None, "another state replaces the first vote");
        assert_eq!(add_vote(3, checkpoint(8, b"b")), None);
        assert_eq!(add_vote(9, checkpoint(8, b"a")), None, "a non-member");
        assert_eq!(add_vote(1, checkpoint(8, b"a")), None, "a duplicate voter");
        assert_eq!(add_vote(4, checkpoint(16, b"a")), None, "another sequence");
        assert_eq!(add_vote(3, checkpoint(8, b"a")), None);

        let proof = add_vote(4, checkpoint(8, b"a")).expect("three of four");
        assert_eq!(proof.certificate.voters().collect::<Vec<_>>(), [1, 3, 4].map(NodeId));
        assert!(proof.is_proven(&quorum));

        assert_eq!(votes.len(), 5);
        votes.drop_through(Sequence(8));
        assert_eq!(votes.len(), 1);
    }

    #[test]
    fn checkpoint_signature_covers_all_fields() {
        let domain = crate::session(1);
        let original = checkpoint(8, b"a");
        let other_hash = Hash256::of(b"other");
        let variations = [
            Checkpoint { sequence: Sequence(9), ..original },
            Checkpoint { index: LogIndex(9), ..original },
            Checkpoint { term: Term(9), ..original },
            Checkpoint { log_time: WallTime(9), ..original },
            Checkpoint { membership: other_hash, ..original },
            Checkpoint { digest: Digest(9), ..original },
            Checkpoint { bytes: 9, ..original },
            Checkpoint { snapshot: other_hash, ..original },
        ];
        assert!(variations.iter().all(|changed| changed.statement(&domain) != original.statement(&domain)));
    }
}
