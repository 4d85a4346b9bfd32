//! Messages and certificates.
//!
//! Acknowledgements form two kinds of certificate. [`Prepared`] shows that a quorum has the same history in one term,
//! so no conflicting history can be prepared in that term. [`Committed`] shows that a quorum has *confirmed* such a
//! certificate (`Ack::named`) in that same term, so every quorum of votes for a later term reveals it. `Wish`, `Vote`
//! and `Lead` messages change the term. The other messages are requests and responses, which are either
//! self-authenticating or make no promise.
//!
//! See `replicate` for the two rounds and `terms` for term changes.

use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Hash256, Identity, Signature, SignatureCheck, Statement};
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::types::{NodeId, Sequence, Term};
use quorumscope_bft::epoch::Root;
use quorumscope_bft::signed::hybrid::WISH;
pub use quorumscope_bft::signed::hybrid::vote_statement;
use quorumscope_bft::{Bundle, Checkpoint, Chunk, FetchChunk, Probe, StableCheckpoint, bundle_claims};
use serde::{Deserialize, Serialize};

use super::link::{ChainLink, Mark};

/// A signed acknowledgement: the signer has stored a history, and confirms its highest prepare certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Ack {
    /// The acknowledged history.
    pub mark: Mark,
    /// The mark of the signer's highest prepare certificate.
    pub named: Option<Mark>,
    /// The signature over `mark` and `named`.
    pub signature: Signature,
}

impl Ack {
    fn signature_check(&self, domain: &Domain, signer: NodeId) -> SignatureCheck {
        let statement = self.mark.acknowledge(domain, self.named);
        SignatureCheck { by: Identity::Node(signer), statement, signature: self.signature }
    }
}

/// A prepare certificate: proof that a quorum has acknowledged the same history in one term.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Prepared {
    /// The prepared history.
    pub mark: Mark,
    /// Acknowledgements of `mark`, sorted by voter. Their `named` fields may differ.
    pub acks: Vec<(NodeId, Ack)>,
}

/// A commit certificate: proof that a quorum has confirmed a history's prepare certificate in that certificate's term.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Committed {
    /// The committed history.
    pub mark: Mark,
    /// Acknowledgements whose `named` field is `mark`, sorted by voter. They may acknowledge different histories.
    pub acks: Vec<(NodeId, Ack)>,
}

/// Whether the acknowledgements come from a quorum, sorted by voter and without duplicates.
fn is_ack_quorum(acks: &[(NodeId, Ack)], quorum: &ByzantineQuorum) -> bool {
    acks.len() <= quorum.voters().len()
        && acks.is_sorted_by(|(a, _), (b, _)| a < b)
        && quorum.is_quorum(acks.iter().map(|(voter, _)| *voter))
}

impl Prepared {
    /// Whether a quorum acknowledges the mark. Does not verify signatures.
    #[must_use]
    pub fn has_quorum(&self, quorum: &ByzantineQuorum) -> bool {
        self.mark.is_in_range()
            && is_ack_quorum(&self.acks, quorum)
            && self.acks.iter().all(|(_, ack)| ack.mark == self.mark)
    }

    /// Lists the signatures to verify.
    pub fn claims(&self, domain: &Domain, claims: &mut Vec<SignatureCheck>) {
        claims.extend(self.acks.iter().map(|(voter, ack)| ack.signature_check(domain, *voter)));
    }
}

impl Committed {
    /// Whether a quorum confirms the prepare certificate for `mark`. Does not verify signatures. If `requires_own_term`
    /// is set, only acknowledgements from the mark's term count: a node that confirms the certificate in a later term
    /// may have voted without it in between.
    #[must_use]
    pub fn has_quorum(&self, quorum: &ByzantineQuorum, requires_own_term: bool) -> bool {
        let confirms = |ack: &Ack| {
            let is_term_allowed = !requires_own_term || ack.mark.term == self.mark.term;
            ack.named == Some(self.mark) && is_term_allowed
        };
        self.mark.is_in_range() && is_ack_quorum(&self.acks, quorum) && self.acks.iter().all(|(_, ack)| confirms(ack))
    }

    /// Lists the signatures to verify.
    pub fn claims(&self, domain: &Domain, claims: &mut Vec<SignatureCheck>) {
        claims.extend(self.acks.iter().map(|(voter, ack)| ack.signature_check(domain, *voter)));
    }
}

/// The leader's request to extend a follower's history. Serves as a heartbeat if `links` is empty.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Append {
    /// The leader's own acknowledgement of the history.
    pub ack: Ack,
    /// The suffix of that history that the leader believes the receiver is missing.
    pub links: Vec<Arc<ChainLink>>,
    /// The leader's highest prepare certificate, if not already broadcast. Always included in a heartbeat.
    pub prepared: Option<Arc<Prepared>>,
    /// The latest commit certificate, if not already broadcast. Always included in a heartbeat.
    pub committed: Option<Arc<Committed>>,
}

/// A replica's request for a new term. Unlike a vote, a wish does not end participation in the current term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Wish {
    /// The lowest term that the replica requests.
    pub term: Term,
    /// The signature of the requesting replica.
    pub signature: Signature,
}

impl Wish {
    /// The statement that a replica signs.
    #[must_use]
    pub fn statement(domain: &Domain, term: Term) -> Statement {
        Statement::new(domain, WISH).number(term.0)
    }
}

/// A vote for a term: the replica leaves all lower terms and reports its highest prepare certificate.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Vote {
    /// The term that the vote is for.
    pub term: Term,
    /// The replica that cast the vote.
    pub by: NodeId,
    /// The voter's highest prepare certificate.
    pub prepared: Option<Arc<Prepared>>,
    /// The signature of `by`.
    pub signature: Signature,
}

impl Vote {
    /// The statement that a replica signs.
    #[must_use]
    pub fn statement(&self, domain: &Domain) -> Statement {
        vote_statement(domain, self.term, self.prepared.as_ref().map(|prepared| prepared.mark))
    }

    /// Whether an honest replica could have sent this vote. Does not verify signatures.
    #[must_use]
    pub fn is_well_formed(&self, quorum: &ByzantineQuorum) -> bool {
        if let Some(prepared) = &self.prepared
            && (prepared.mark.term >= self.term || !prepared.has_quorum(quorum))
        {
            return false;
        }
        self.term > Term(0) && self.term <= Term::MAX && quorum.is_voter(self.by)
    }

    fn claims(&self, domain: &Domain, claims: &mut Vec<SignatureCheck>) {
        let statement = self.statement(domain);
        claims.push(SignatureCheck { by: Identity::Node(self.by), statement, signature: self.signature });
        if let Some(prepared) = &self.prepared {
            prepared.claims(domain, claims);
        }
    }
}

/// The quorum of votes that starts a term. The leader continues from the highest prepare certificate among the votes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TermProof {
    /// The term that the votes start.
    pub term: Term,
    /// A quorum of votes, sorted by voter.
    pub votes: Vec<Arc<Vote>>,
}

impl TermProof {
    /// Whether a quorum has voted for `term`. Does not verify signatures.
    #[must_use]
    pub fn has_quorum(&self, quorum: &ByzantineQuorum) -> bool {
        self.votes.len() <= quorum.voters().len()
            && self.votes.is_sorted_by(|a, b| a.by < b.by)
            && quorum.is_quorum(self.votes.iter().map(|vote| vote.by))
            && self.votes.iter().all(|vote| vote.term == self.term && vote.is_well_formed(quorum))
    }

    /// The highest certificate among the votes, by term and then by sequence number.
    #[must_use]
    pub fn highest_prepared(&self) -> Option<&Arc<Prepared>> {
        self.votes.iter().filter_map(|vote| vote.prepared.as_ref()).max_by_key(|prepared| prepared.mark.rank())
    }
}

/// A checkpoint with the hash of the history up to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ChainCheckpoint {
    /// The checkpoint of the state machine.
    pub checkpoint: Checkpoint,
    /// The chain hash at the checkpoint's sequence number.
    pub chain: Hash256,
}

impl ChainCheckpoint {
    /// The statement that a replica signs.
    #[must_use]
    pub fn statement(&self, domain: &Domain) -> Statement {
        self.checkpoint.statement(domain).hash(&self.chain)
    }
}

/// A stable checkpoint, signed by a quorum together with its chain hash.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Stable {
    /// The checkpoint and its signatures.
    pub proof: StableCheckpoint,
    /// The chain hash, which the signatures also cover.
    pub chain: Hash256,
}

impl Stable {
    /// Returns the checkpoint from which an epoch's first two-round instance starts. The voters of this epoch have not
    /// signed it.
    #[must_use]
    pub(crate) fn from_epoch_root(root: &Root, domain: &Domain) -> Self {
        let checkpoint = root.stable.checkpoint;
        Self { proof: (*root.stable).clone(), chain: crate::era_root_checkpoint(checkpoint, domain).chain }
    }

    /// Whether a quorum has signed this checkpoint, or it equals `root`, the epoch's initial checkpoint.
    #[must_use]
    pub fn is_proven_after(&self, root: Option<&Self>, quorum: &ByzantineQuorum) -> bool {
        root == Some(self) || self.proof.is_proven(quorum)
    }

    /// Lists the signatures to verify.
    pub fn claims(&self, domain: &Domain, claims: &mut Vec<SignatureCheck>) {
        let state = ChainCheckpoint { checkpoint: self.proof.checkpoint, chain: self.chain };
        let statement = state.statement(domain);
        self.proof.certificate.claims(|_| statement.clone(), claims);
    }
}

/// A replica's progress report. A peer that is ahead responds with the missing data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StatusReport {
    /// The sender's current term.
    pub term: Term,
    /// Whether the sender has the votes that started that term, and the history from which the term continues.
    pub active: bool,
    /// The sequence number of the sender's stable checkpoint.
    pub stable: Sequence,
    /// The sender's last committed sequence number.
    pub committed: Sequence,
    /// The last sequence number in the sender's history.
    pub last: Sequence,
}

/// Committed links for a lagging replica, with their commit certificate.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Decided {
    /// Consecutive links, in sequence order.
    pub links: Vec<Arc<ChainLink>>,
    /// The commit certificate of the last link.
    pub committed: Arc<Committed>,
}

/// A message between replicas.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Client requests, forwarded to the leader, and the sender's last committed sequence number. The leader drops
    /// the bundles of later links, which the sender will execute anyway.
    Requests(Vec<Arc<Bundle>>, Sequence),
    /// New links and certificates, sent by the leader.
    Append(Box<Append>),
    /// A follower's acknowledgement, sent to the leader.
    Ack(Box<Ack>),
    /// Wishes for a new term from several replicas, including the sender. A replica adopts the term once it sees f+1
    /// wishes. Any peer may forward them.
    Wishes(Vec<(NodeId, Wish)>),
    /// A vote, sent to the leader of the new term.
    Vote(Arc<Vote>),
    /// The quorum of votes that starts a term. Any peer may forward it.
    Lead(Arc<TermProof>),
    /// A signed vote for a checkpoint.
    Checkpoint(Box<(ChainCheckpoint, Signature)>),
    /// Reports the sender's progress, so that peers can send the missing data.
    StatusReport(StatusReport),
    /// A response to a status report: committed links.
    Decided(Box<Decided>),
    /// A response to a status report if the missing links have been pruned: a stable checkpoint.
    Stable(Box<Stable>),
    /// Requests the links after `after` that lead to the history with `hash`.
    FetchLinks {
        /// The chain hash of the last requested link.
        hash: Hash256,
        /// The sender already has the links up to this sequence number.
        after: Sequence,
    },
    /// The response to `FetchLinks`.
    Links(Vec<Arc<ChainLink>>),
    /// Requests a snapshot chunk.
    FetchChunk(FetchChunk),
    /// The response to `FetchChunk`: a snapshot chunk.
    Chunk(Box<Chunk>),
    /// A request or reply that measures a round trip.
    Probe(Probe),
}

/// Lists the signatures of the requests in `links`.
fn link_claims(links: &[Arc<ChainLink>], cluster: u64, claims: &mut Vec<SignatureCheck>) {
    for link in links {
        link.batch().claims(cluster, claims);
    }
}

impl From<Probe> for Message {
    fn from(probe: Probe) -> Self {
        Self::Probe(probe)
    }
}

impl Message {
    /// Whether the message bypasses the queue of a link with a backlog. Votes and requests for data do.
    pub(crate) fn is_urgent(&self) -> bool {
        match self {
            Self::Requests(..) | Self::Append(_) | Self::Decided(_) | Self::Links(_) | Self::Chunk(_) => false,
            Self::Probe(probe) => probe.is_urgent(),
            Self::Ack(_)
            | Self::Wishes(_)
            | Self::Vote(_)
            | Self::Lead(_)
            | Self::Checkpoint(_)
            | Self::StatusReport(_)
            | Self::Stable(_)
            | Self::FetchLinks { .. }
            | Self::FetchChunk(_) => true,
        }
    }

    /// See [`Protocol::payload_bytes`](quorumscope_base::protocol::Protocol::payload_bytes).
    pub(crate) fn payload_bytes(&self) -> u64 {
        let link_bytes = |links: &[Arc<ChainLink>]| links.iter().map(|link| link.batch().bytes()).sum();
        match self {
            Self::Requests(bundles, _) => bundles.iter().map(|bundle| bundle.bytes()).sum(),
            Self::Append(append) => link_bytes(&append.links),
            Self::Decided(decided) => link_bytes(&decided.links),
            Self::Links(links) => link_bytes(links),
            Self::Chunk(chunk) => chunk.data.len() as u64,
            Self::Probe(probe) => probe.padding_bytes(),
            Self::Ack(_)
            | Self::Wishes(_)
            | Self::Vote(_)
            | Self::Lead(_)
            | Self::Checkpoint(_)
            | Self::StatusReport(_)
            | Self::Stable(_)
            | Self::FetchLinks { .. }
            | Self::FetchChunk(_) => 0,
        }
    }

    /// Lists the signatures to verify.
    pub fn claims(&self, domain: &Domain, from: NodeId, claims: &mut Vec<SignatureCheck>) {
        match self {
            Self::Requests(bundles, _) => {
                for bundle in bundles {
                    bundle_claims(bundle, domain.cluster, claims);
                }
            }
            Self::Append(append) => {
                claims.push(append.ack.signature_check(domain, from));
                if let Some(prepared) = &append.prepared {
                    prepared.claims(domain, claims);
                }
                if let Some(committed) = &append.committed {
                    committed.claims(domain, claims);
                }
                link_claims(&append.links, domain.cluster, claims);
            }
            Self::Ack(ack) => claims.push(ack.signature_check(domain, from)),
            Self::Wishes(wishes) => {
                for (signer, wish) in wishes {
                    let statement = Wish::statement(domain, wish.term);
                    claims.push(SignatureCheck { by: Identity::Node(*signer), statement, signature: wish.signature });
                }
            }
            Self::Vote(vote) => vote.claims(domain, claims),
            Self::Lead(proof) => {
                for vote in &proof.votes {
                    vote.claims(domain, claims);
                }
            }
            Self::Checkpoint(signed) => {
                let (state, signature) = **signed;
                claims.push(SignatureCheck { by: Identity::Node(from), statement: state.statement(domain), signature });
            }
            Self::Decided(decided) => {
                decided.committed.claims(domain, claims);
                link_claims(&decided.links, domain.cluster, claims);
            }
            Self::Stable(stable) => stable.claims(domain, claims),
            Self::Probe(_) => {}
            Self::Links(links) => link_claims(links, domain.cluster, claims),
            Self::StatusReport(_) | Self::FetchLinks { .. } | Self::FetchChunk(_) | Self::Chunk(_) => {}
        }
    }
}
