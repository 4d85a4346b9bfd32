//! Detects that PBFT's agreement is violated.
//!
//! Tabs publish their writes, which contain commit certificates. The host believes no tab: it reports a violation only
//! for two valid certificates that commit different values at one sequence number. These exist only if more than f
//! voters are Byzantine.
//!
//! Caveat: the check covers only the current epoch, and only the records that reach the host.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use quorumscope_core::crypto::{Domain, Verifier};
use quorumscope_core::entry::Proposal;
use quorumscope_core::protocols::pbft::{CommitCertificate, HardState, Value};
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::types::{NodeId, Sequence};
use serde::Serialize;

use crate::tab::describe_command;

/// The number of values, and of certificates, that are kept for each voter. A voter can evict only its own.
const MAX_HISTORY_LEN: usize = 64;

/// Two values that are both committed at one sequence number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Fork {
    /// The sequence number.
    pub sequence: Sequence,
    /// The two values.
    pub branches: [Branch; 2],
    /// The voters whose signatures are in both commit certificates.
    pub signed_both: Vec<NodeId>,
}

/// One value of a [`Fork`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Branch {
    /// A human-readable summary of the first request in which the value differs from the other one.
    pub text: String,
    /// The tabs that report having executed the value.
    pub nodes: Vec<NodeId>,
}

impl core::fmt::Display for Fork {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let [first, second] = &self.branches;
        write!(f, "both “{}” and “{}” are committed at sequence number {}", first.text, second.text, self.sequence.0)
    }
}

/// One voter's latest values and unverified certificates, newest first.
#[derive(Debug, Default)]
struct History {
    values: VecDeque<Arc<Value>>,
    certificates: VecDeque<Arc<CommitCertificate>>,
}

/// The agreement check of one epoch.
#[derive(Debug)]
pub(super) struct AgreementCheck {
    domain: Domain,
    quorum: ByzantineQuorum,
    histories: BTreeMap<NodeId, History>,
}

impl AgreementCheck {
    pub(super) fn new(domain: Domain, quorum: ByzantineQuorum) -> Self {
        Self { domain, quorum, histories: BTreeMap::new() }
    }

    /// Adds a write of `node`. Returns the first fork that one of its certificates is part of.
    pub(super) fn on_write(&mut self, node: NodeId, write: &HardState, keys: &dyn Verifier) -> Option<Fork> {
        if !self.quorum.is_voter(node) {
            return None;
        }
        let slots = || write.slots.iter().take(MAX_HISTORY_LEN).map(|(_, slot)| slot);
        let history = self.histories.entry(node).or_default();
        for slot in slots() {
            for value in &slot.values {
                history.values.push_front(Arc::clone(value));
            }
            if let Some(certificate) = &slot.committed {
                history.certificates.push_front(Arc::clone(certificate));
            }
        }
        history.values.truncate(MAX_HISTORY_LEN);
        history.certificates.truncate(MAX_HISTORY_LEN);
        slots().find_map(|slot| self.find_fork(slot.committed.as_ref()?, keys))
    }

    /// Returns the fork between `commit` and a known certificate, if any. Verifies signatures only if two conflict.
    fn find_fork(&self, commit: &CommitCertificate, keys: &dyn Verifier) -> Option<Fork> {
        let sequence = commit.subject.sequence;
        let certificates = self.histories.values().filter_map(|history| history.certificate_at(sequence));
        let mut conflicting = certificates.filter(|other| other.subject.hash != commit.subject.hash);
        let rival = conflicting.find(|other| self.is_valid_certificate(other, keys))?;
        if !self.is_valid_certificate(commit, keys) {
            return None;
        }

        let mut branches = [self.describe_branch(rival, commit), self.describe_branch(commit, rival)];
        branches.sort_by(|a, b| a.text.cmp(&b.text));
        let rival_signers: Vec<NodeId> = rival.certificate.voters().collect();
        let signed_both = commit.certificate.voters().filter(|voter| rival_signers.contains(voter)).collect();
        Some(Fork { sequence, branches, signed_both })
    }

    fn is_valid_certificate(&self, commit: &CommitCertificate, keys: &dyn Verifier) -> bool {
        if !commit.certificate.is_quorum(&self.quorum) {
            return false;
        }
        let mut claims = Vec::new();
        commit.certificate.claims(|_| commit.subject.commit(&self.domain), &mut claims);
        keys.verify(&claims).is_ok()
    }

    /// The requests of a committed value. Empty if no voter has published the value.
    fn committed_requests(&self, commit: &CommitCertificate) -> impl Iterator<Item = &Proposal> {
        let mut values = self.histories.values().flat_map(|history| &history.values);
        let value = values.find(|value| value.hash() == commit.subject.hash);
        value.into_iter().flat_map(|value| value.batch().proposals())
    }

    /// Describes the value of `commit` by its first request that differs from the value of `rival`.
    fn describe_branch(&self, commit: &CommitCertificate, rival: &CommitCertificate) -> Branch {
        let hash = commit.subject.hash;
        let mut text = format!("batch {hash:?}");
        let mut rival_requests = self.committed_requests(rival);
        for request in self.committed_requests(commit) {
            if rival_requests.next() != Some(request) {
                text = describe_command(&request.payload);
                break;
            }
        }

        let mut nodes = Vec::new();
        for (node, history) in &self.histories {
            if history.certificate_at(commit.subject.sequence).is_some_and(|executed| executed.subject.hash == hash) {
                nodes.push(*node);
            }
        }
        Branch { text, nodes }
    }
}

impl History {
    fn certificate_at(&self, sequence: Sequence) -> Option<&CommitCertificate> {
        self.certificates.iter().map(Arc::as_ref).find(|certificate| certificate.subject.sequence == sequence)
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::adversary::Forger;
    use quorumscope_core::crypto::{Ed25519Ring, Ed25519Signer, Hash256, Identity, Signer};
    use quorumscope_core::protocols::pbft::{HardSlot, VoteTarget};
    use quorumscope_core::rng::Rng;
    use quorumscope_core::types::Term;

    use super::*;

    #[test]
    fn fork_needs_two_valid_certificates() {
        let domain = crate::pbft::domain(1, 0);
        let quorum = ByzantineQuorum::new(&[1, 2, 3, 4].map(NodeId), false);
        let mut ring = Ed25519Ring::default();
        let mut signers: Vec<(NodeId, Arc<dyn Signer>)> = Vec::new();
        for number in 1..=3 {
            let node = NodeId(number.into());
            let signer = Ed25519Signer::new(Identity::Node(node), [number; 32]);
            ring.register(signer.identity(), signer.public_key()).unwrap();
            signers.push((node, Arc::new(signer)));
        }

        let mut check = AgreementCheck::new(domain, quorum.clone());
        let mut report_commit = |node: u32, value: u8, valid_votes: usize| {
            let subject = VoteTarget { view: Term(0), sequence: Sequence(1), hash: Hash256([value; 32]) };
            let mut forger = Forger { quorum: &quorum, signers: &signers[..valid_votes], rng: &mut Rng::new(1, 1) };
            let certificate = forger.certificate(&|_| subject.commit(&domain));
            let committed = Some(Arc::new(CommitCertificate { subject, certificate }));
            let slots = vec![(Sequence(1), HardSlot { committed, ..HardSlot::default() })];
            check.on_write(NodeId(node), &HardState { slots, ..HardState::default() }, &ring)
        };

        // Each node reports a value with a certificate that has two or three valid votes.
        const FORGED: usize = 2;
        const VALID: usize = 3;
        assert_eq!(report_commit(1, 7, FORGED), None);
        assert_eq!(report_commit(2, 8, VALID), None, "the earlier certificate is forged");
        assert_eq!(report_commit(3, 9, FORGED), None, "the later certificate is forged");
        assert_eq!(report_commit(4, 9, VALID).unwrap().signed_both, [1, 2, 3].map(NodeId));
    }
}
