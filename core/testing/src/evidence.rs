//! Collects the attestations of a run, and checks whom they convict.

use std::collections::{BTreeMap, BTreeSet};

use quorumscope_base::crypto::{Domain, Hash256, Identity, SignatureCheck, Verifier as _};
use quorumscope_base::types::NodeId;
use quorumscope_bft::evidence::{Attestation, Evidence, Offence, SignedAttestation, Watch, offence};
use quorumscope_bft::signed::hotstuff::Header;

use super::TestRing;

/// The number of attestations per peer that the tested `Watch` keeps.
const WATCH_CAPACITY: usize = 64;

/// The attestations per peer that a `Watch` keeps beyond its capacity: a view change, a timeout and a stop statement.
const LATEST_ATTESTATIONS: usize = 3;

/// The distinct attestations of each node in a run, without the forged ones.
#[derive(Default)]
pub struct AttestationLog {
    /// Each signer's attestations, keyed by their encoding.
    by_signer: BTreeMap<NodeId, BTreeMap<Vec<u8>, SignedAttestation>>,
    headers: BTreeMap<Hash256, Header>,
    /// All attestations, in the order in which they were sent.
    in_order: Vec<(NodeId, SignedAttestation)>,
}

impl AttestationLog {
    /// Records an attestation, unless it is forged or a duplicate.
    pub fn record(&mut self, domain: &Domain, by: NodeId, signed: SignedAttestation) {
        let attestations = self.by_signer.entry(by).or_default();
        let encoding = postcard::to_allocvec(&signed.attestation).expect("an attestation always encodes");
        if attestations.contains_key(&encoding) {
            return;
        }
        let statement = signed.attestation.statement(domain);
        let claim = SignatureCheck { by: Identity::Node(by), statement, signature: signed.signature };
        if TestRing.verify(&[claim]).is_ok() {
            attestations.insert(encoding, signed.clone());
            self.in_order.push((by, signed));
        }
    }

    /// Records the header of a proposed block.
    pub fn record_header(&mut self, header: Header) {
        self.headers.insert(header.hash(), header);
    }

    /// Asserts that the attestations convict only `byzantine_nodes`, and adds the verdicts to `tally`.
    #[track_caller]
    pub fn assert_convicts_only(&self, domain: &Domain, byzantine_nodes: &[NodeId], seed: u64, tally: &mut Tally) {
        let verdicts = self.offences_by_culprit(domain);
        let detected = self.detected_by_watch(domain, WATCH_CAPACITY);
        assert!(!self.in_order.is_empty(), "seed {seed}");
        assert!(
            verdicts.keys().all(|node| byzantine_nodes.contains(node)),
            "seed {seed}: {verdicts:?} of {byzantine_nodes:?}"
        );
        assert!(detected.iter().all(|node| verdicts.contains_key(node)), "seed {seed}: {detected:?}");

        tally.attestations += self.in_order.len();
        tally.convicted += verdicts.len();
        tally.detected_by_watch += detected.len();
        tally.offences.extend(verdicts.into_values().flatten());
    }

    /// The offences that one or two attestations prove, by culprit. Checks the signatures of each verdict.
    pub fn offences_by_culprit(&self, domain: &Domain) -> BTreeMap<NodeId, BTreeSet<Offence>> {
        let mut convicted: BTreeMap<NodeId, BTreeSet<Offence>> = BTreeMap::new();
        for (by, by_encoding) in &self.by_signer {
            let long_votes = by_encoding.values().filter_map(|signed| self.to_long_vote(signed));
            let attestations: Vec<SignedAttestation> = by_encoding.values().cloned().chain(long_votes).collect();
            let mut convict = |first: &SignedAttestation, second: Option<&SignedAttestation>, offence: Offence| {
                if convicted.entry(*by).or_default().insert(offence) {
                    let evidence = Evidence::from_attestations(*by, domain, first.clone(), second.cloned())
                        .expect("a contradiction");
                    let decoded = Evidence::decode(&evidence.encode()).expect("its own encoding");
                    let verdict = decoded.judge(domain.cluster, &TestRing).expect("valid signatures");
                    assert_eq!((verdict.culprit, verdict.offence), (*by, offence));
                }
            };

            for (position, first) in attestations.iter().enumerate() {
                if let Some(offence) = offence::proven_by_one(&first.attestation) {
                    convict(first, None, offence);
                }
                for second in &attestations[position + 1..] {
                    if let Some(offence) = offence::proven_by_pair(&first.attestation, &second.attestation) {
                        convict(first, Some(second), offence);
                    }
                }
            }
        }
        convicted
    }

    fn to_long_vote(&self, signed: &SignedAttestation) -> Option<SignedAttestation> {
        let Attestation::Vote(block) = &signed.attestation else { return None };
        let header = self.headers.get(&block.block)?.clone();
        Some(SignedAttestation { attestation: Attestation::VoteFor(Box::new(header)), signature: signed.signature })
    }

    /// Returns the culprits that a `Watch` with this `capacity` detects if it receives every attestation.
    fn detected_by_watch(&self, domain: &Domain, capacity: usize) -> BTreeSet<NodeId> {
        let mut watch = Watch::new(*domain, capacity);
        for header in self.headers.values() {
            watch.record_header(header.clone());
        }
        let mut detected = BTreeSet::new();
        for (by, signed) in &self.in_order {
            if let Some(evidence) = watch.record(*by, signed.clone()) {
                assert!(evidence.judge(domain.cluster, &TestRing).is_ok());
                assert!(detected.insert(evidence.culprit()), "once");
            }
            assert!(watch.len() <= self.by_signer.len() * (capacity + LATEST_ATTESTATIONS));
        }
        detected
    }
}

/// The verdicts of many runs.
#[derive(Debug, Default)]
pub struct Tally {
    attestations: usize,
    convicted: usize,
    detected_by_watch: usize,
    pub offences: BTreeSet<Offence>,
}

impl Tally {
    /// Asserts that the totals exceed these counts, and that a `Watch` detects at least 90 % of the culprits.
    #[track_caller]
    pub fn assert_above(&self, attestations: usize, convicted: usize) {
        assert!(self.attestations > attestations && self.convicted > convicted, "{self:?}");
        assert!(self.detected_by_watch * 10 >= self.convicted * 9, "{self:?}");
    }
}
