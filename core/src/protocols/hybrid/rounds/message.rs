//! Messages and certificates.
//!
//! Acknowledgements form two certificates. [`Prepared`] shows that a quorum has one history in one term, so no
//! conflicting history can be prepared in that term. [`Committed`] shows that a quorum has *named* such a certificate
//! in that same term, so every quorum of votes for a later term reveals it. Wishes, votes and leads change the term.
//! The other messages are requests and replies, which carry their own proofs or promise nothing.
//!
//! Read `replicate` for the rounds and `terms` for the change.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::link::{ChainLink, Mark};
use crate::crypto::{Claim, Domain, Hash256, Identity, Signature, Statement};
use crate::quorum::Byzantine;
use crate::replica::epoch::Root;
use crate::replica::signed::hybrid::WISH;
pub use crate::replica::signed::hybrid::vote_statement;
use crate::replica::{Bundle, Checkpoint, Chunk, FetchChunk, StableCheckpoint};
use crate::types::{NodeId, Sequence, Term};

/// An acknowledgement: the signer has this history, and names its highest prepare certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Ack {
    /// The history.
    pub mark: Mark,
    /// The mark of its highest prepare certificate.
    pub named: Option<Mark>,
    /// The signer's signature.
    pub signature: Signature,
}

impl Ack {
    fn claim(&self, domain: &Domain, by: NodeId) -> Claim {
        let statement = self.mark.acknowledge(domain, self.named);
        Claim { by: Identity::Node(by), statement, signature: self.signature }
    }
}

/// A prepare certificate: a quorum has one history in one term.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Prepared {
    /// The prepared history.
    pub mark: Mark,
    /// Sorted by voter. Each acknowledges this mark and may name any certificate.
    pub acks: Vec<(NodeId, Ack)>,
}

/// Proof that a history is committed: a quorum names its prepare certificate, in its term.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Committed {
    /// The committed history.
    pub mark: Mark,
    /// Sorted by voter. Each names this mark and may acknowledge another.
    pub acks: Vec<(NodeId, Ack)>,
}

/// Whether the acknowledgements come from a quorum, sorted and without repeats.
fn is_quorum(acks: &[(NodeId, Ack)], quorum: &Byzantine) -> bool {
    acks.len() <= quorum.voters().len()
        && acks.is_sorted_by(|a, b| a.0 < b.0)
        && quorum.is_quorum(acks.iter().map(|(voter, _)| *voter))
}

impl Prepared {
    /// Whether a quorum acknowledges the mark. Does not verify signatures.
    #[must_use]
    pub fn is_enough(&self, quorum: &Byzantine) -> bool {
        self.mark.is_possible()
            && is_quorum(&self.acks, quorum)
            && self.acks.iter().all(|(_, ack)| ack.mark == self.mark)
    }

    /// Lists the signatures to verify.
    pub fn claims(&self, domain: &Domain, claims: &mut Vec<Claim>) {
        claims.extend(self.acks.iter().map(|(voter, ack)| ack.claim(domain, *voter)));
    }
}

impl Committed {
    /// Whether a quorum names the mark. Does not verify signatures. With `own_term`, only acknowledgements from the
    /// mark's term count: a node that names it later may have voted without it in between.
    #[must_use]
    pub fn is_enough(&self, quorum: &Byzantine, own_term: bool) -> bool {
        let names = |ack: &Ack| ack.named == Some(self.mark) && (ack.mark.term == self.mark.term || !own_term);
        self.mark.is_possible() && is_quorum(&self.acks, quorum) && self.acks.iter().all(|(_, ack)| names(ack))
    }

    /// Lists the signatures to verify.
    pub fn claims(&self, domain: &Domain, claims: &mut Vec<Claim>) {
        claims.extend(self.acks.iter().map(|(voter, ack)| ack.claim(domain, *voter)));
    }
}

/// Extends the leader's history. Without links it is a heartbeat.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Append {
    /// The leader's own acknowledgement of the history.
    pub ack: Ack,
    /// The last links of that history, which the leader believes the receiver lacks.
    pub links: Vec<Arc<ChainLink>>,
    /// The leader's highest prepare certificate, if it is new.
    pub prepared: Option<Arc<Prepared>>,
    /// The newest commit certificate, if it is new.
    pub committed: Option<Arc<Committed>>,
}

/// A replica's request for a new term. It is not a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Wish {
    /// The replica asks for this term or a later one.
    pub term: Term,
    /// The signature of the replica that asks.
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
    /// The term.
    pub term: Term,
    /// The voter.
    pub by: NodeId,
    /// Its highest prepare certificate.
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

    /// Whether an honest replica could send it, ignoring signatures.
    #[must_use]
    pub fn is_well_formed(&self, quorum: &Byzantine) -> bool {
        let fits = |prepared: &Arc<Prepared>| prepared.mark.term < self.term && prepared.is_enough(quorum);
        self.term > Term(0)
            && self.term <= Term::MAX
            && quorum.is_voter(self.by)
            && self.prepared.as_ref().is_none_or(fits)
    }

    fn claims(&self, domain: &Domain, claims: &mut Vec<Claim>) {
        let (by, statement) = (Identity::Node(self.by), self.statement(domain));
        claims.push(Claim { by, statement, signature: self.signature });
        if let Some(prepared) = &self.prepared {
            prepared.claims(domain, claims);
        }
    }
}

/// The proof that starts a term. The leader continues from the highest certificate among the votes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Lead {
    /// The term.
    pub term: Term,
    /// A quorum of votes, sorted by voter.
    pub votes: Vec<Arc<Vote>>,
}

impl Lead {
    /// Whether a quorum has voted for it. Does not verify signatures.
    #[must_use]
    pub fn is_enough(&self, quorum: &Byzantine) -> bool {
        self.votes.len() <= quorum.voters().len()
            && self.votes.is_sorted_by(|a, b| a.by < b.by)
            && quorum.is_quorum(self.votes.iter().map(|vote| vote.by))
            && self.votes.iter().all(|vote| vote.term == self.term && vote.is_well_formed(quorum))
    }

    /// The highest certificate among the votes, by term and then by sequence number.
    #[must_use]
    pub fn start(&self) -> Option<&Arc<Prepared>> {
        self.votes.iter().filter_map(|vote| vote.prepared.as_ref()).max_by_key(|prepared| prepared.mark.rank())
    }
}

/// A checkpoint with the hash of the history up to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Sealed {
    /// The state.
    pub checkpoint: Checkpoint,
    /// The chain hash at its sequence number.
    pub chain: Hash256,
}

impl Sealed {
    /// The statement that a replica signs.
    #[must_use]
    pub fn statement(&self, domain: &Domain) -> Statement {
        self.checkpoint.statement(domain).hash(&self.chain)
    }
}

/// A quorum has signed a checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Stable {
    /// The checkpoint and its signatures.
    pub proof: StableCheckpoint,
    /// The chain hash that they have signed with it.
    pub chain: Hash256,
}

impl Stable {
    /// The checkpoint from which an epoch's first rounds start. No signature of this epoch proves it.
    #[must_use]
    pub(in crate::protocols::hybrid) fn of_epoch(root: &Root, domain: &Domain) -> Self {
        let checkpoint = root.stable.checkpoint;
        Self { proof: (*root.stable).clone(), chain: crate::protocols::hybrid::root(checkpoint, domain).chain }
    }

    /// Whether a quorum has signed it, or it is the epoch's root.
    #[must_use]
    pub fn is_proven_after(&self, root: Option<&Self>, quorum: &Byzantine) -> bool {
        root == Some(self) || self.proof.is_proven(quorum)
    }

    /// Lists the signatures to verify.
    pub fn claims(&self, domain: &Domain, claims: &mut Vec<Claim>) {
        let sealed = Sealed { checkpoint: self.proof.checkpoint, chain: self.chain };
        let statement = sealed.statement(domain);
        self.proof.certificate.claims(|_| statement.clone(), claims);
    }
}

/// A replica's progress. A peer that is ahead answers with what the replica lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StatusReport {
    /// Its term.
    pub term: Term,
    /// Whether it has the proof that started that term.
    pub active: bool,
    /// Its stable checkpoint.
    pub stable: Sequence,
    /// Its last committed sequence number.
    pub committed: Sequence,
    /// The end of its history.
    pub last: Sequence,
}

/// Links that were missed, with the proof that they are committed.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Decided {
    /// In order.
    pub links: Vec<Arc<ChainLink>>,
    /// The commit certificate of the last link.
    pub committed: Arc<Committed>,
}

/// A message between replicas.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Requests of clients for the leader.
    Requests(Vec<Arc<Bundle>>),
    /// From the leader.
    Append(Box<Append>),
    /// For the leader.
    Ack(Box<Ack>),
    /// Wishes of several replicas, including the sender. A replica joins once it sees f+1. Any peer may forward them.
    Wishes(Vec<(NodeId, Wish)>),
    /// For the term's leader.
    Vote(Arc<Vote>),
    /// The proof that starts a term. Any peer may forward it.
    Lead(Arc<Lead>),
    /// A signed vote for a checkpoint.
    Checkpoint(Box<(Sealed, Signature)>),
    /// Reports the sender's progress, so that peers send what it lacks.
    #[serde(rename = "Standing")]
    StatusReport(StatusReport),
    /// Answers a status report with committed links.
    Decided(Box<Decided>),
    /// Answers a status report if the links are pruned.
    Stable(Box<Stable>),
    /// Asks for the links after `after` that lead to this history.
    FetchLinks {
        /// Its chain hash.
        hash: Hash256,
        /// The sender has the links up to here.
        after: Sequence,
    },
    /// The requested links.
    Links(Vec<Arc<ChainLink>>),
    /// Asks for a part of a snapshot.
    FetchChunk(FetchChunk),
    /// A part of a snapshot.
    Chunk(Box<Chunk>),
}

fn bodies(links: &[Arc<ChainLink>], cluster: u64, claims: &mut Vec<Claim>) {
    links.iter().for_each(|link| link.batch().claims(cluster, claims));
}

impl Message {
    /// Lists the signatures to verify.
    pub fn claims(&self, domain: &Domain, from: NodeId, claims: &mut Vec<Claim>) {
        match self {
            Self::Requests(bundles) => bundles.iter().for_each(|bundle| bundle.claims(domain.cluster, claims)),
            Self::Append(append) => {
                claims.push(append.ack.claim(domain, from));
                if let Some(prepared) = &append.prepared {
                    prepared.claims(domain, claims);
                }
                if let Some(committed) = &append.committed {
                    committed.claims(domain, claims);
                }
                bodies(&append.links, domain.cluster, claims);
            }
            Self::Ack(ack) => claims.push(ack.claim(domain, from)),
            Self::Wishes(wishes) => claims.extend(wishes.iter().map(|(by, wish)| Claim {
                by: Identity::Node(*by),
                statement: Wish::statement(domain, wish.term),
                signature: wish.signature,
            })),
            Self::Vote(vote) => vote.claims(domain, claims),
            Self::Lead(lead) => lead.votes.iter().for_each(|vote| vote.claims(domain, claims)),
            Self::Checkpoint(said) => {
                claims.push(Claim { by: Identity::Node(from), statement: said.0.statement(domain), signature: said.1 })
            }
            Self::Decided(decided) => {
                decided.committed.claims(domain, claims);
                bodies(&decided.links, domain.cluster, claims);
            }
            Self::Stable(stable) => stable.claims(domain, claims),
            Self::Links(links) => bodies(links, domain.cluster, claims),
            Self::StatusReport(_) | Self::FetchLinks { .. } | Self::FetchChunk(_) | Self::Chunk(_) => {}
        }
    }
}
