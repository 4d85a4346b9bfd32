//! Test support that needs only this crate: signatures, requests, entries and sweeps. Requires the feature `testing`.
//! Crates above `quorumscope-machine` import it through `quorumscope-testing`.
//!
//! Most tests use a plain hash as the signature. This is fast but insecure, so it is only suitable for tests.

#![allow(missing_docs, clippy::unwrap_used, reason = "test code")]

pub mod entries;
pub mod spool;
pub mod sweep;

use std::io::Write as _;
use std::ops::Range;
use std::sync::Arc;

use crate::client::request::Bundle;
use crate::crypto::{Hasher256, Identity, InvalidSignature, Signature, SignatureCheck, Signer, Statement, Verifier};
use crate::entry::Proposal;
use crate::types::{ClientId, NodeId, RequestNumber};

/// A shortened sweep runs one of this many cases. The number is prime, so that it follows no period of the cases.
const SHORT_SAMPLE_STRIDE: usize = 19;

/// A shortened sweep runs one of this many of its usual seeds if each run is expensive.
const SHORT_COSTLY_SEED_STRIDE: usize = 3;

/// An insecure signer whose signatures are plain hashes.
#[derive(Debug)]
pub struct TestSigner(pub Identity);

/// Computes the test signature: a hash of the signer's identity and the statement.
fn test_signature(by: Identity, statement: &Statement) -> Signature {
    let hash = Hasher256::new().update(&by.bytes()).update(statement.bytes()).finish();
    let mut bytes = [0; 64];
    bytes[..32].copy_from_slice(&hash.0);
    Signature(bytes)
}

/// Signs `statement` as the node `by`.
pub fn sign(by: NodeId, statement: &Statement) -> Signature {
    test_signature(Identity::Node(by), statement)
}

impl Signer for TestSigner {
    fn identity(&self) -> Identity {
        self.0
    }

    fn sign(&self, statement: &Statement) -> Signature {
        test_signature(self.0, statement)
    }
}

/// Verifies the signatures of [`TestSigner`]s.
#[derive(Debug)]
pub struct TestRing;

impl Verifier for TestRing {
    fn verify(&self, claims: &[SignatureCheck]) -> Result<(), InvalidSignature> {
        let forged = claims.iter().find(|claim| claim.signature != test_signature(claim.by, &claim.statement));
        match forged {
            Some(claim) => Err(InvalidSignature { by: claim.by }),
            None => Ok(()),
        }
    }
}

/// Builds a request with a payload of `bytes` bytes.
pub fn request(client: u64, number: u64, bytes: usize) -> Proposal {
    Proposal::new(ClientId(client), RequestNumber(number), vec![7; bytes])
}

/// Builds a signed bundle with one request per entry of `numbers`, each with a payload of `bytes` bytes.
pub fn bundle(client: u64, numbers: &[u64], bytes: usize) -> Arc<Bundle> {
    let proposals = numbers.iter().map(|number| request(client, *number, bytes)).collect();
    Arc::new(Bundle::signed(CLUSTER, proposals, &TestSigner(Identity::Client(ClientId(client)))))
}

/// The cluster ID used in tests.
pub const CLUSTER: u64 = 1;

/// Yields all cases, or every 19th in a shortened sweep. Unlike a prefix, a stride also covers late crash points.
pub fn sample_cases<T>(cases: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
    cases.step_by(if sweep::is_complete() { 1 } else { SHORT_SAMPLE_STRIDE })
}

/// Yields the seeds of a long sweep whose runs are expensive. If shortened, it uses a third as many as usual.
pub fn costly_seeds(all_seeds: Range<u64>) -> impl Iterator<Item = u64> {
    sweep::long::seeds(all_seeds).step_by(if sweep::long::is_complete() { 1 } else { SHORT_COSTLY_SEED_STRIDE })
}

/// Reports that this machine cannot run the calling test.
///
/// # Panics
/// Panics if the environment variable `CI` is set, because CI must run every test.
#[track_caller]
#[expect(clippy::disallowed_methods, reason = "unlike `eprintln!`, this is not captured by the test harness")]
pub fn skip(reason: &str) {
    assert!(std::env::var_os("CI").is_none_or(|ci| ci.is_empty()), "CI may not skip this test: {reason}");
    writeln!(std::io::stderr(), "skipped: {reason}").expect("standard error is open");
}
