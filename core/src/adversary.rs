//! Forgeries that a Byzantine replica can make with the keys that it holds.
//!
//! The simulator's adversary and the attacks of a browser tab share these functions. No native node calls them.

use std::sync::Arc;

use crate::crypto::{Domain, Signature, Signer, Statement};
use crate::protocols::pbft::{CommitCertificate, Committed, Message, Value, VoteTarget};
use crate::quorum::ByzantineQuorum;
use crate::replica::Certificate;
use crate::rng::Rng;
use crate::types::NodeId;

/// Signs in the name of any voter. Only the signatures of `signers` are valid.
#[derive(Debug)]
pub struct Forger<'a> {
    /// The current voters and their quorum size.
    pub quorum: &'a ByzantineQuorum,
    /// The keys that the attacker holds.
    pub signers: &'a [(NodeId, Arc<dyn Signer>)],
    /// The source of the invalid signatures.
    pub rng: &'a mut Rng,
}

impl Forger<'_> {
    /// Signs `statement` as node `voter` if the attacker has that key. Otherwise returns random bytes.
    pub fn signature(&mut self, voter: NodeId, statement: &Statement) -> Signature {
        if let Some((_, signer)) = self.signers.iter().find(|(node, _)| *node == voter) {
            return signer.sign(statement);
        }
        let mut bytes = [0; 64];
        for chunk in bytes.chunks_mut(8) {
            chunk.copy_from_slice(&self.rng.bits().to_le_bytes());
        }
        Signature(bytes)
    }

    /// Forges a quorum certificate. `statement` returns the statement that a given voter allegedly signed.
    pub fn certificate(&mut self, statement: &dyn Fn(NodeId) -> Statement) -> Certificate {
        let mut signatures = Vec::new();
        for node in self.quorum.voters() {
            signatures.push((*node, self.signature(*node, &statement(*node))));
        }
        Certificate::from_signatures(signatures.into_iter(), self.quorum.needed())
    }

    /// Forges a quorum of PBFT commit votes for the null request, in the view and at the sequence number of `slot`.
    pub fn pbft_decision(&mut self, domain: &Domain, slot: VoteTarget) -> Message {
        let value = Arc::new(Value::null());
        let subject = VoteTarget { hash: value.hash(), ..slot };
        let certificate = self.certificate(&|_| subject.commit(domain));
        Message::Committed(Box::new(Committed { value, proof: Arc::new(CommitCertificate { subject, certificate }) }))
    }
}
