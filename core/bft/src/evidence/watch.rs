//! Detection of equivocation and other conflicting statements.
//!
//! A replica compares each new attestation with the signer's recent ones. For each peer, it keeps a bounded number of
//! attestations, plus the latest view change and timeout (in the hybrid protocol, the latest vote and the stop
//! statement). It also keeps a bounded number of block headers. A peer that floods the replica evicts only its own
//! attestations. Each peer is reported at most once.
//!
//! The caller must verify each attestation first. A forged one could evict a real one and would make the evidence
//! invalid.

use std::collections::VecDeque;

use litemap::LiteMap;
use quorumscope_base::crypto::{Domain, Hash256};
use quorumscope_base::types::{NodeId, Sequence, Term};

use super::Evidence;
use super::attestation::{Attestation, SignedAttestation};
use super::offence::{self, acknowledged_mark, new_view_content, vote_target, voted_block};
use crate::signed::hotstuff::Header;

/// The recent attestations of all peers in one domain.
#[derive(Clone, Debug)]
pub struct Watch {
    domain: Domain,
    /// The limit on attestations per peer, and on headers.
    capacity: usize,
    peers: LiteMap<NodeId, PeerHistory>,
    /// Headers of proposed blocks, by view.
    headers: Vec<HashedHeader>,
}

/// A block's header with its hash.
#[derive(Clone, Debug)]
struct HashedHeader {
    hash: Hash256,
    header: Header,
}

impl HashedHeader {
    fn sort_key(&self) -> (Term, Hash256) {
        (self.header.view, self.hash)
    }
}

/// The attestations that prove an offence. Only an unfounded new view needs no second one.
type Contradiction = (SignedAttestation, Option<SignedAttestation>);

/// One peer's recent attestations.
#[derive(Clone, Debug, Default)]
struct PeerHistory {
    /// Sorted by view and sequence number.
    attestations: VecDeque<(SlotKey, SignedAttestation)>,
    /// The peer's view change for the highest view or, in the hybrid's two-round protocol, its vote in the highest
    /// term.
    view_change: Option<SignedAttestation>,
    /// The peer's first stop statement.
    stop: Option<SignedAttestation>,
    /// The peer's timeout for the highest view.
    timeout: Option<SignedAttestation>,
    is_reported: bool,
}

/// A view and a sequence number. Two attestations with the same pair may conflict.
type SlotKey = (Term, Sequence);

/// The view and sequence number of a short attestation.
fn slot_key(attestation: &Attestation) -> Option<SlotKey> {
    if let Some(target) = vote_target(attestation) {
        Some((target.view, target.sequence))
    } else if let Some(block) = voted_block(attestation) {
        Some((block.view, Sequence(0)))
    } else if let Some((view, _)) = new_view_content(attestation) {
        Some((view, Sequence(0)))
    } else {
        acknowledged_mark(attestation).map(|mark| mark.rank())
    }
}

impl Watch {
    /// Creates a watch for `domain` that keeps up to `capacity` attestations per peer.
    #[must_use]
    pub fn new(domain: Domain, capacity: usize) -> Self {
        Self { domain, capacity, peers: LiteMap::new(), headers: Vec::new() }
    }

    /// Records a verified attestation. Returns evidence the first time that `by` is found to have misbehaved.
    pub fn record(&mut self, by: NodeId, signed: SignedAttestation) -> Option<Evidence> {
        if self.peers.get(&by).is_none() {
            self.peers.insert(by, PeerHistory::default());
        }
        let peer = self.peers.get_mut(&by)?;
        if peer.is_reported {
            return None;
        }
        let Some((first, second)) = peer.find_contradiction(&signed, &self.headers) else {
            peer.store(signed, self.capacity);
            return None;
        };
        *peer = PeerHistory { is_reported: true, ..PeerHistory::default() };
        Evidence::from_attestations(by, &self.domain, first, second)
    }

    /// Records a proposed block's header. Call this before passing in the block's votes: the header is needed to prove
    /// that a voter later withheld the parent's QC.
    pub fn record_header(&mut self, header: Header) {
        let hash = header.hash();
        self.record_hashed_header(hash, header);
    }

    /// Like `record_header`, with a precomputed hash.
    pub(super) fn record_hashed_header(&mut self, hash: Hash256, header: Header) {
        let key = (header.view, hash);
        let Err(index) = self.headers.binary_search_by_key(&key, HashedHeader::sort_key) else { return };
        self.headers.insert(index, HashedHeader { hash, header });
        if self.headers.len() > self.capacity {
            self.headers.remove(0);
        }
    }

    /// The number of stored attestations.
    #[must_use]
    pub fn len(&self) -> usize {
        self.peers.iter().map(|(_, peer)| peer.attestation_count()).sum()
    }

    /// Whether no attestations are stored.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl PeerHistory {
    fn attestation_count(&self) -> usize {
        let latest = [&self.view_change, &self.stop, &self.timeout];
        self.attestations.len() + latest.into_iter().flatten().count()
    }

    /// The attestations that prove an offence, if `incoming` is one of them.
    fn find_contradiction(&self, incoming: &SignedAttestation, headers: &[HashedHeader]) -> Option<Contradiction> {
        if offence::proven_by_one(&incoming.attestation).is_some() {
            return Some((incoming.clone(), None));
        }
        match &incoming.attestation {
            // These can conflict with a vote from any earlier view, so scan all stored attestations.
            Attestation::ViewChange(_) | Attestation::VotedIn { .. } | Attestation::Stopped { .. } => {
                let mut candidates = self.attestations.iter().map(|(_, stored)| stored).chain(&self.stop);
                let stored = candidates.find(|stored| are_in_conflict(stored, incoming))?;
                Some((stored.clone(), Some(incoming.clone())))
            }
            Attestation::Timeout { high, .. } => {
                // Only the vote for a block with a higher QC can conflict, and there is rarely such a block.
                let blocks = headers.iter().filter(|block| block.header.justify.view > *high);
                let votes = blocks.flat_map(|block| self.attestations_at((block.header.view, Sequence(0))));
                let vote = votes
                    .filter_map(|vote| to_long_vote(vote, headers))
                    .find(|vote| are_in_conflict(vote, incoming))?;
                Some((vote, Some(incoming.clone())))
            }
            Attestation::PrePrepare(_)
            | Attestation::Prepare(_)
            | Attestation::Commit(_)
            | Attestation::NewView(_)
            | Attestation::Began { .. }
            | Attestation::Proposal(_)
            | Attestation::Vote(_)
            | Attestation::VoteFor(_)
            | Attestation::Acknowledged { .. } => {
                let same_slot = self.attestations_at(slot_key(&incoming.attestation)?);
                let mut candidates = same_slot.chain(&self.view_change).chain(&self.stop);
                match candidates.find(|stored| are_in_conflict(stored, incoming)) {
                    Some(stored) => Some((stored.clone(), Some(incoming.clone()))),
                    None => self.conflict_with_timeout(incoming, headers),
                }
            }
        }
    }

    /// Checks whether the peer's timeout hides the QC in the block that `vote` is for.
    fn conflict_with_timeout(&self, vote: &SignedAttestation, headers: &[HashedHeader]) -> Option<Contradiction> {
        let vote = to_long_vote(vote, headers)?;
        let timeout = self.timeout.as_ref()?;
        if are_in_conflict(&vote, timeout) { Some((vote, Some(timeout.clone()))) } else { None }
    }

    /// The peer's attestations for this view and sequence number.
    fn attestations_at(&self, slot: SlotKey) -> impl Iterator<Item = &SignedAttestation> {
        let first = self.attestations.partition_point(|(key, _)| *key < slot);
        self.attestations.range(first..).take_while(move |(key, _)| *key == slot).map(|(_, stored)| stored)
    }

    fn store(&mut self, incoming: SignedAttestation, capacity: usize) {
        match &incoming.attestation {
            Attestation::ViewChange(change) => {
                let stored_view = match self.view_change.as_ref().map(|stored| &stored.attestation) {
                    Some(Attestation::ViewChange(stored)) => stored.view,
                    Some(_) | None => Term(0),
                };
                if change.view >= stored_view {
                    self.view_change = Some(incoming);
                }
            }
            Attestation::Timeout { view, .. } => {
                let stored_view = match self.timeout.as_ref().map(|stored| &stored.attestation) {
                    Some(Attestation::Timeout { view, .. }) => *view,
                    Some(_) | None => Term(0),
                };
                if *view >= stored_view {
                    self.timeout = Some(incoming);
                }
            }
            Attestation::VotedIn { term, .. } => {
                let stored_term = match self.view_change.as_ref().map(|stored| &stored.attestation) {
                    Some(Attestation::VotedIn { term, .. }) => *term,
                    Some(_) | None => Term(0),
                };
                if *term >= stored_term {
                    self.view_change = Some(incoming);
                }
            }
            Attestation::Stopped { .. } => {
                if self.stop.is_none() {
                    self.stop = Some(incoming);
                }
            }
            Attestation::PrePrepare(_)
            | Attestation::Prepare(_)
            | Attestation::Commit(_)
            | Attestation::NewView(_)
            | Attestation::Began { .. }
            | Attestation::Proposal(_)
            | Attestation::Vote(_)
            | Attestation::VoteFor(_)
            | Attestation::Acknowledged { .. } => self.store_by_slot(incoming, capacity),
        }
    }

    fn store_by_slot(&mut self, incoming: SignedAttestation, capacity: usize) {
        let Some(slot) = slot_key(&incoming.attestation) else { return };
        if self.attestations_at(slot).any(|stored| stored.attestation == incoming.attestation) {
            return;
        }
        let index = self.attestations.partition_point(|(key, _)| *key <= slot);
        self.attestations.insert(index, (slot, incoming));
        if self.attestations.len() > capacity {
            self.attestations.pop_front();
        }
    }
}

fn are_in_conflict(first: &SignedAttestation, second: &SignedAttestation) -> bool {
    offence::proven_by_pair(&first.attestation, &second.attestation).is_some()
}

/// The long form of a vote, if its block's header is known.
fn to_long_vote(vote: &SignedAttestation, headers: &[HashedHeader]) -> Option<SignedAttestation> {
    let Attestation::Vote(block) = &vote.attestation else { return None };
    let index = headers.binary_search_by_key(&(block.view, block.block), HashedHeader::sort_key).ok()?;
    let header = &headers.get(index)?.header;
    Some(SignedAttestation { attestation: Attestation::VoteFor(Box::new(header.clone())), signature: vote.signature })
}
