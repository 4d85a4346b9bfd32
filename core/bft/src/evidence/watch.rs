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
use super::offence::{self, acknowledged, began, block, subject};
use crate::signed::hotstuff::Header;

/// The recent attestations of all peers in one domain.
#[derive(Clone, Debug)]
pub struct Watch {
    domain: Domain,
    /// The limit on attestations per peer, and on headers.
    capacity: usize,
    peers: LiteMap<NodeId, Peer>,
    /// Headers of proposed blocks, by view.
    headers: Vec<(Term, Hash256, Header)>,
}

/// One peer's recent attestations.
#[derive(Clone, Debug, Default)]
struct Peer {
    /// Sorted by view and sequence number.
    attestations: VecDeque<(SlotKey, SignedAttestation)>,
    /// The peer's view change for the highest view or, in the hybrid's two-round protocol, its vote in the highest
    /// term.
    view_change: Option<SignedAttestation>,
    /// The peer's first stop statement.
    stop: Option<SignedAttestation>,
    /// The peer's timeout for the highest view.
    timeout: Option<SignedAttestation>,
    is_exposed: bool,
}

/// A view and a sequence number. Two attestations with the same pair may conflict.
type SlotKey = (Term, Sequence);

/// The view and sequence number of a short attestation.
fn slot_key(attestation: &Attestation) -> Option<SlotKey> {
    let of_value = subject(attestation).map(|subject| (subject.view, subject.sequence));
    let of_view = || block(attestation).map(|block| (block.view, Sequence(0)));
    let of_begin = || began(attestation).map(|(view, _)| (view, Sequence(0)));
    let of_place = || acknowledged(attestation).map(|mark| mark.rank());
    of_value.or_else(of_view).or_else(of_begin).or_else(of_place)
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
            self.peers.insert(by, Peer::default());
        }
        let peer = self.peers.get_mut(&by).filter(|peer| !peer.is_exposed)?;
        let found = peer.contradiction(&signed, &self.headers);
        let Some((one, other)) = found else {
            peer.store(signed, self.capacity);
            return None;
        };
        *peer = Peer { is_exposed: true, ..Peer::default() };
        Evidence::of(by, &self.domain, one, other)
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
        let index = self.headers.partition_point(|(view, hash, _)| (*view, *hash) < key);
        if self.headers.get(index).is_some_and(|(view, hash, _)| (*view, *hash) == key) {
            return;
        }
        self.headers.insert(index, (key.0, key.1, header));
        if self.headers.len() > self.capacity {
            self.headers.remove(0);
        }
    }

    /// The number of stored attestations.
    #[must_use]
    pub fn len(&self) -> usize {
        let others = |peer: &Peer| [&peer.view_change, &peer.stop, &peer.timeout].into_iter().flatten().count();
        let kept = |peer: &Peer| peer.attestations.len() + others(peer);
        self.peers.iter().map(|(_, peer)| kept(peer)).sum()
    }

    /// Whether no attestations are stored.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl Peer {
    /// The attestations that prove an offence, if `new` is one of them.
    fn contradiction(
        &self,
        new: &SignedAttestation,
        headers: &[(Term, Hash256, Header)],
    ) -> Option<(SignedAttestation, Option<SignedAttestation>)> {
        if offence::proven_by_one(&new.attestation).is_some() {
            return Some((new.clone(), None));
        }
        let against =
            |known: &SignedAttestation| offence::proven_by_pair(&known.attestation, &new.attestation).is_some();
        let pair = |known: &SignedAttestation| (known.clone(), Some(new.clone()));
        let voted_for = |vote: &SignedAttestation| with_header(vote, headers);
        match &new.attestation {
            // These can conflict with a vote from any earlier view, so scan all stored attestations.
            Attestation::ViewChange(_) | Attestation::VotedIn { .. } | Attestation::Stopped { .. } => {
                let attestations = self.attestations.iter().map(|(_, known)| known);
                attestations.chain(&self.stop).find(|known| against(known)).map(pair)
            }
            Attestation::Timeout { high, .. } => {
                // Only the vote for a block with a higher QC can conflict, and there is rarely such a block.
                let higher = headers.iter().filter(|(_, _, header)| header.justify.view > *high);
                let known = higher.flat_map(|(view, ..)| self.at_slot((*view, Sequence(0))));
                known.filter_map(|(_, known)| voted_for(known)).find(against).map(|vote| pair(&vote))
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
                let beside = self.at_slot(slot_key(&new.attestation)?).map(|(_, known)| known);
                let found = beside.chain(&self.view_change).chain(&self.stop).find(|known| against(known)).map(pair);
                let hidden = || {
                    let (vote, timeout) = (voted_for(new)?, self.timeout.as_ref()?);
                    offence::proven_by_pair(&vote.attestation, &timeout.attestation)?;
                    Some((vote, Some(timeout.clone())))
                };
                found.or_else(hidden)
            }
        }
    }

    /// The peer's attestations for this view and sequence number.
    fn at_slot(&self, of: SlotKey) -> impl Iterator<Item = &(SlotKey, SignedAttestation)> {
        let first = self.attestations.partition_point(|(known, _)| *known < of);
        self.attestations.range(first..).take_while(move |(known, _)| *known == of)
    }

    fn store(&mut self, new: SignedAttestation, capacity: usize) {
        match &new.attestation {
            Attestation::ViewChange(left) => {
                let view = |known: &SignedAttestation| {
                    if let Attestation::ViewChange(left) = &known.attestation { left.view } else { Term(0) }
                };
                if self.view_change.as_ref().is_none_or(|known| view(known) <= left.view) {
                    self.view_change = Some(new);
                }
            }
            Attestation::Timeout { view, .. } => {
                let of = |known: &SignedAttestation| {
                    if let Attestation::Timeout { view, .. } = known.attestation { view } else { Term(0) }
                };
                if self.timeout.as_ref().is_none_or(|known| of(known) <= *view) {
                    self.timeout = Some(new);
                }
            }
            Attestation::VotedIn { term, .. } => {
                let of = |known: &SignedAttestation| {
                    if let Attestation::VotedIn { term, .. } = known.attestation { term } else { Term(0) }
                };
                if self.view_change.as_ref().is_none_or(|known| of(known) <= *term) {
                    self.view_change = Some(new);
                }
            }
            Attestation::Stopped { .. } => drop(self.stop.get_or_insert(new)),
            Attestation::PrePrepare(_)
            | Attestation::Prepare(_)
            | Attestation::Commit(_)
            | Attestation::NewView(_)
            | Attestation::Began { .. }
            | Attestation::Proposal(_)
            | Attestation::Vote(_)
            | Attestation::VoteFor(_)
            | Attestation::Acknowledged { .. } => self.store_short(new, capacity),
        }
    }

    fn store_short(&mut self, new: SignedAttestation, capacity: usize) {
        let Some(of) = slot_key(&new.attestation) else { return };
        if self.at_slot(of).any(|(_, known)| known.attestation == new.attestation) {
            return;
        }
        let index = self.attestations.partition_point(|(known, _)| *known <= of);
        self.attestations.insert(index, (of, new));
        if self.attestations.len() > capacity {
            self.attestations.pop_front();
        }
    }
}

/// The long form of a vote, if its block's header is known.
fn with_header(vote: &SignedAttestation, headers: &[(Term, Hash256, Header)]) -> Option<SignedAttestation> {
    let Attestation::Vote(block) = &vote.attestation else { return None };
    let at = headers.binary_search_by(|(view, hash, _)| (*view, *hash).cmp(&(block.view, block.block))).ok()?;
    let (_, _, header) = headers.get(at)?;
    Some(SignedAttestation { attestation: Attestation::VoteFor(Box::new(header.clone())), signature: vote.signature })
}
