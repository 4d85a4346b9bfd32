//! Collects the attestations of a run, and checks whom they convict.

use std::collections::{BTreeMap, BTreeSet};

use quorumscope_base::crypto::{Domain, Hash256, Identity, SignatureCheck, Verifier as _};
use quorumscope_base::types::NodeId;
use quorumscope_bft::evidence::{Attestation, Evidence, Offence, SignedAttestation, Watch, offence};
use quorumscope_bft::signed::hotstuff::Header;

use super::TestRing;

/// The distinct attestations of each node in a run, without the forged ones.
#[derive(Default)]
pub struct Gathered {
    said: BTreeMap<NodeId, BTreeMap<Vec<u8>, SignedAttestation>>,
    headers: BTreeMap<Hash256, Header>,
    /// All attestations, in the order in which they were sent.
    order: Vec<(NodeId, SignedAttestation)>,
}

impl Gathered {
    pub fn take(&mut self, domain: &Domain, by: NodeId, signed: SignedAttestation) {
        let known = self.said.entry(by).or_default();
        let name = postcard::to_allocvec(&signed.attestation).expect("an attestation always encodes");
        let claim = || SignatureCheck {
            by: Identity::Node(by),
            statement: signed.attestation.statement(domain),
            signature: signed.signature,
        };
        if !known.contains_key(&name) && TestRing.verify(&[claim()]).is_ok() {
            known.insert(name, signed.clone());
            self.order.push((by, signed));
        }
    }

    pub fn show(&mut self, header: Header) {
        self.headers.insert(header.hash(), header);
    }

    /// Asserts that the attestations convict only `byzantine_nodes`, and adds the verdicts to `tally`.
    #[track_caller]
    pub fn judge(&self, domain: &Domain, byzantine_nodes: &[NodeId], seed: u64, tally: &mut Tally) {
        let (verdicts, found) = (self.convicted(domain), self.watched(domain, 64));
        assert!(!self.order.is_empty(), "seed {seed}");
        assert!(
            verdicts.keys().all(|node| byzantine_nodes.contains(node)),
            "seed {seed}: {verdicts:?} of {byzantine_nodes:?}"
        );
        assert!(found.iter().all(|node| verdicts.contains_key(node)), "seed {seed}: {found:?}");
        tally.attestations += self.order.len();
        tally.convicted += verdicts.len();
        tally.watched += found.len();
        tally.offences.extend(verdicts.into_values().flatten());
    }

    /// The offences that one or two attestations prove, by culprit. Checks the signatures of each verdict.
    pub fn convicted(&self, domain: &Domain) -> BTreeMap<NodeId, BTreeSet<Offence>> {
        let mut convicted: BTreeMap<NodeId, BTreeSet<Offence>> = BTreeMap::new();
        for (by, said) in &self.said {
            let long = said.values().filter_map(|signed| self.with_header(signed));
            let attestations: Vec<SignedAttestation> = said.values().cloned().chain(long).collect();
            let mut found = |one: &SignedAttestation, other: Option<&SignedAttestation>, offence: Offence| {
                if convicted.entry(*by).or_default().insert(offence) {
                    let evidence = Evidence::of(*by, domain, one.clone(), other.cloned()).expect("a contradiction");
                    let again = Evidence::decode(&evidence.encode()).expect("its own encoding");
                    let verdict = again.judge(domain.cluster, &TestRing).expect("valid signatures");
                    assert_eq!((verdict.culprit, verdict.offence), (*by, offence));
                }
            };
            for (at, one) in attestations.iter().enumerate() {
                if let Some(offence) = offence::proven_by_one(&one.attestation) {
                    found(one, None, offence);
                }
                for other in &attestations[at + 1..] {
                    if let Some(offence) = offence::proven_by_pair(&one.attestation, &other.attestation) {
                        found(one, Some(other), offence);
                    }
                }
            }
        }
        convicted
    }

    fn with_header(&self, signed: &SignedAttestation) -> Option<SignedAttestation> {
        let Attestation::Vote(block) = &signed.attestation else { return None };
        let header = self.headers.get(&block.block)?.clone();
        Some(SignedAttestation { attestation: Attestation::VoteFor(Box::new(header)), signature: signed.signature })
    }

    /// Returns the culprits that a `Watch` with this `capacity` detects if it receives every attestation.
    fn watched(&self, domain: &Domain, capacity: usize) -> BTreeSet<NodeId> {
        let mut watch = Watch::new(*domain, capacity);
        self.headers.values().for_each(|header| watch.record_header(header.clone()));
        let mut found = BTreeSet::new();
        for (by, signed) in &self.order {
            if let Some(evidence) = watch.record(*by, signed.clone()) {
                assert!(evidence.judge(domain.cluster, &TestRing).is_ok());
                assert!(found.insert(evidence.culprit()), "once");
            }
            assert!(watch.len() <= self.said.len() * (capacity + 3));
        }
        found
    }
}

/// The verdicts of many runs.
#[derive(Debug, Default)]
pub struct Tally {
    attestations: usize,
    convicted: usize,
    watched: usize,
    pub offences: BTreeSet<Offence>,
}

impl Tally {
    /// Asserts that the totals exceed these counts, and that a `Watch` detects at least 90 % of the culprits.
    #[track_caller]
    pub fn assert_above(&self, attestations: usize, convicted: usize) {
        assert!(self.attestations > attestations && self.convicted > convicted, "{self:?}");
        assert!(self.watched * 10 >= self.convicted * 9, "{self:?}");
    }
}
