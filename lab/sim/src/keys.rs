//! Signing keys for simulated clusters.
//!
//! [`Keys`] derives signers and verifiers from the run's seed. The default, [`Scheme::Cheap`], stands for an ideal
//! signature: a 128-bit SipHash-2-4 tag under a secret for each identity. A verifier could forge such tags, so the
//! secrets never leave this module, and a Byzantine node gets only its own signers. [`Scheme::Real`] is Ed25519. The
//! native node does not depend on this crate and cannot use the cheap scheme.

use core::fmt;
use core::hash::Hasher as _;
use std::sync::{Arc, MutexGuard, PoisonError};

use litemap::LiteMap;
use quorumscope_core::crypto::{
    Ed25519Ring, Ed25519Signer, Hasher256, Identity, InvalidSignature, Signature, SignatureCache, SignatureCheck,
    Signer, Statement, Verifier,
};
use quorumscope_core::types::{ClientId, NodeId};
use serde::{Deserialize, Serialize};
use siphasher::sip128::{Hasher128 as _, SipHasher24};
use strum::IntoStaticStr;

/// The number of valid Ed25519 signatures that a run remembers. An older one is verified when it appears again.
const REMEMBERED_SIGNATURES: usize = 8_192;

/// The signature scheme of a simulation run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, IntoStaticStr)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Scheme {
    /// Ed25519.
    Real,
    /// SipHash tags, keyed with secrets that only the simulator knows.
    #[default]
    Cheap,
}

impl Scheme {
    /// All schemes.
    pub const ALL: [Self; 2] = [Self::Real, Self::Cheap];

    /// The name in scenario files.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// The keys of all nodes and clients. They can sign for any identity, so only the simulator holds them.
#[derive(Clone)]
pub struct Keys {
    seed: u64,
    scheme: Scheme,
    valid_signatures: ValidSignatures,
}

impl Keys {
    /// Derives the keys from `seed`. The same seed always yields the same keys.
    #[must_use]
    pub fn new(seed: u64, scheme: Scheme) -> Self {
        Self { seed, scheme, valid_signatures: ValidSignatures::new(0) }
    }

    /// Like [`Self::new`], but the verifiers accept the signatures of the signers without verifying them.
    pub(crate) fn for_run(seed: u64, scheme: Scheme) -> Self {
        Self { seed, scheme, valid_signatures: ValidSignatures::new(REMEMBERED_SIGNATURES) }
    }

    /// Returns a signer that can sign only as `identity`.
    #[must_use]
    pub fn signer(&self, identity: Identity) -> Arc<dyn Signer> {
        match self.scheme {
            Scheme::Real => {
                Arc::new(RealSigner { signer: self.ed25519_signer(identity), valid: self.valid_signatures.clone() })
            }
            Scheme::Cheap => Arc::new(CheapSigner { identity, secret: self.siphash_key(identity) }),
        }
    }

    /// Returns a verifier that knows the keys of `nodes` and `clients`.
    #[must_use]
    pub fn verifier(
        &self,
        nodes: impl IntoIterator<Item = NodeId>,
        clients: impl IntoIterator<Item = ClientId>,
    ) -> Arc<dyn Verifier> {
        let clients = clients.into_iter().map(Identity::Client);
        let identities = nodes.into_iter().map(Identity::Node).chain(clients);
        match self.scheme {
            Scheme::Real => {
                let mut ring = Ed25519Ring::default();
                for identity in identities {
                    // The secret is a hash of the identity, and a clamped scalar is a multiple of 8 below 8 times the
                    // group order. So the key is unique to this identity, canonical and of large order.
                    ring.register(identity, self.ed25519_signer(identity).public_key())
                        .expect("a key derived from a hash is valid");
                }
                Arc::new(RealVerifier { ring, valid: self.valid_signatures.clone() })
            }
            Scheme::Cheap => {
                let secrets = identities.map(|identity| (identity, self.siphash_key(identity)));
                Arc::new(CheapVerifier { secrets: quorumscope_core::internal::small_sort::map(secrets) })
            }
        }
    }

    fn ed25519_signer(&self, identity: Identity) -> Ed25519Signer {
        Ed25519Signer::new(identity, self.derive_secret(identity))
    }

    fn siphash_key(&self, identity: Identity) -> Secret {
        let secret = self.derive_secret(identity);
        let (first_half, _) = secret.split_first_chunk().expect("the array has at least 16 bytes");
        Secret(*first_half)
    }

    fn derive_secret(&self, identity: Identity) -> [u8; 32] {
        let mut hasher = Hasher256::new();
        hasher.update(b"quorumscope laboratory key").number(self.seed).number(self.scheme as u64);
        hasher.update(&identity.bytes()).finish().0
    }
}

impl fmt::Debug for Keys {
    /// Omits the seed.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Keys({:?})", self.scheme)
    }
}

/// The Ed25519 signatures that are known to be valid. Copies of a run share them, which cannot change any result.
#[derive(Clone, Debug)]
struct ValidSignatures(
    #[expect(clippy::disallowed_types, reason = "signers must be `Sync`")] Arc<std::sync::Mutex<SignatureCache>>,
);

impl ValidSignatures {
    fn new(capacity: usize) -> Self {
        Self(Arc::new(SignatureCache::new(capacity).into()))
    }

    fn lock(&self) -> MutexGuard<'_, SignatureCache> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug)]
struct RealSigner {
    signer: Ed25519Signer,
    valid: ValidSignatures,
}

impl Signer for RealSigner {
    fn identity(&self) -> Identity {
        self.signer.identity()
    }

    fn sign(&self, statement: &Statement) -> Signature {
        let claim = SignatureCheck::new(&self.signer, statement.clone());
        self.valid.lock().insert_own(&claim);
        claim.signature
    }
}

#[derive(Debug)]
struct RealVerifier {
    ring: Ed25519Ring,
    valid: ValidSignatures,
}

impl Verifier for RealVerifier {
    fn verify(&self, checks: &[SignatureCheck]) -> Result<(), InvalidSignature> {
        // `Keys` can also sign for an identity that this verifier must reject.
        if checks.iter().any(|check| !self.ring.contains(check.by)) {
            return self.ring.verify(checks);
        }
        self.valid.lock().check(&self.ring, checks)
    }
}

/// The SipHash key of one identity.
#[derive(Clone, Copy)]
struct Secret([u8; 16]);

impl Secret {
    fn sign(&self, identity: Identity, statement: &Statement) -> Signature {
        let mut hasher = SipHasher24::new_with_key(&self.0);
        hasher.write(&identity.bytes());
        hasher.write(statement.bytes());
        let mut signature = [0; 64];
        signature[..16].copy_from_slice(&hasher.finish128().as_bytes());
        Signature(signature)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("…")
    }
}

/// Signs for one identity with SipHash tags. Only [`Keys`] can construct one.
#[derive(Debug)]
pub struct CheapSigner {
    identity: Identity,
    secret: Secret,
}

impl Signer for CheapSigner {
    fn identity(&self) -> Identity {
        self.identity
    }

    fn sign(&self, statement: &Statement) -> Signature {
        self.secret.sign(self.identity, statement)
    }
}

/// Verifies SipHash tags. Only [`Keys`] can construct one.
#[derive(Debug)]
pub struct CheapVerifier {
    secrets: LiteMap<Identity, Secret>,
}

impl Verifier for CheapVerifier {
    fn verify(&self, checks: &[SignatureCheck]) -> Result<(), InvalidSignature> {
        for check in checks {
            let secret = self.secrets.get(&check.by);
            let is_valid = secret.is_some_and(|secret| secret.sign(check.by, &check.statement) == check.signature);
            if !is_valid {
                return Err(InvalidSignature { by: check.by });
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::crypto::{Domain, Family};

    use super::*;

    const SEED: u64 = 7;
    const STATEMENT_NUMBER: u64 = 5;
    const SCHEMES: [Scheme; 2] = [Scheme::Real, Scheme::Cheap];
    const DOMAIN: Domain = Domain { cluster: 1, configuration: 1, instance: 1, family: Family::Hybrid };
    const NODE: Identity = Identity::Node(NodeId(1));
    const CLIENT: Identity = Identity::Client(ClientId(1));

    fn statement(number: u64) -> Statement {
        Statement::new(&DOMAIN, 1).number(number)
    }

    fn signature_check(keys: &Keys, by: Identity, number: u64) -> SignatureCheck {
        SignatureCheck::new(&*keys.signer(by), statement(number))
    }

    fn verifier(keys: &Keys) -> Arc<dyn Verifier> {
        keys.verifier([NodeId(1), NodeId(2)], [ClientId(1)])
    }

    #[test]
    fn signature_verifies_only_with_same_seed() {
        for scheme in SCHEMES {
            let checks = [NODE, CLIENT, NODE].map(|by| signature_check(&Keys::new(SEED, scheme), by, STATEMENT_NUMBER));
            assert_eq!(checks[0], checks[2]);
            assert_eq!(verifier(&Keys::new(SEED, scheme)).verify(&checks), Ok(()));
            let other_verifier = verifier(&Keys::new(SEED + 1, scheme));
            assert_eq!(other_verifier.verify(&checks), Err(InvalidSignature { by: NODE }));
        }
    }

    #[test]
    fn signature_rejects_wrong_signer_statement_or_bits() {
        for scheme in SCHEMES {
            let keys = Keys::for_run(SEED, scheme);
            let verifier = verifier(&keys);
            let honest = signature_check(&keys, NODE, STATEMENT_NUMBER);
            for by in [CLIENT, Identity::Node(NodeId(2)), Identity::Node(NodeId(3)), Identity::Client(ClientId(2))] {
                let wrong_signer = SignatureCheck { by, ..honest.clone() };
                assert_eq!(
                    verifier.verify(&[honest.clone(), wrong_signer]),
                    Err(InvalidSignature { by }),
                    "{scheme:?}"
                );
            }

            let wrong_statement = SignatureCheck { statement: statement(STATEMENT_NUMBER + 1), ..honest.clone() };
            assert_eq!(
                verifier.verify(&[honest.clone(), wrong_statement]),
                Err(InvalidSignature { by: NODE }),
                "{scheme:?}"
            );

            for bit in 0..512 {
                let mut flipped = honest.clone();
                flipped.signature.0[bit / 8] ^= 1 << (bit % 8);
                assert_eq!(verifier.verify(&[flipped]), Err(InvalidSignature { by: NODE }), "{scheme:?}, bit {bit}");
            }
        }
    }

    #[test]
    fn run_verifies_only_signatures_that_it_has_not_made() {
        let keys = Keys::for_run(SEED, Scheme::Real);
        let verifier = verifier(&keys);
        let verified_count = || keys.valid_signatures.lock().stats().verified;
        assert_eq!(verifier.verify(&[signature_check(&keys, NODE, 1), signature_check(&keys, CLIENT, 1)]), Ok(()));
        assert_eq!(verified_count(), 0);

        let forgotten = signature_check(&Keys::new(SEED, Scheme::Real), NODE, 2);
        assert_eq!(verifier.verify(&[forgotten]), Ok(()));
        assert_eq!(verified_count(), 1);

        let non_member = Identity::Node(NodeId(3));
        assert_eq!(verifier.verify(&[signature_check(&keys, non_member, 1)]), Err(InvalidSignature { by: non_member }));
    }

    #[test]
    fn verifier_rejects_signatures_of_other_scheme() {
        let [real, cheap] = SCHEMES.map(|scheme| Keys::new(SEED, scheme));
        assert_eq!(
            verifier(&real).verify(&[signature_check(&cheap, NODE, STATEMENT_NUMBER)]),
            Err(InvalidSignature { by: NODE })
        );
        assert_eq!(
            verifier(&cheap).verify(&[signature_check(&real, NODE, STATEMENT_NUMBER)]),
            Err(InvalidSignature { by: NODE })
        );
    }

    #[test]
    fn debug_output_does_not_leak_seed() {
        for scheme in SCHEMES {
            let debug_output = |seed| {
                let keys = Keys::new(seed, scheme);
                format!("{keys:?}")
            };
            assert_eq!(debug_output(1), debug_output(2));
        }
        let debug_output = |seed| {
            let keys = Keys::new(seed, Scheme::Cheap);
            format!("{:?} {:?}", keys.signer(NODE), verifier(&keys))
        };
        assert_eq!(debug_output(1), debug_output(2));
    }

    /// `wasm/tests/node/keys.rs` checks the same golden file in wasm.
    #[test]
    fn signatures_match_golden_file() {
        let actual = SCHEMES.map(|scheme| {
            let signature = signature_check(&Keys::new(SEED, scheme), NODE, STATEMENT_NUMBER).signature;
            format!("{scheme:?} {}", serde_json::to_value(signature).expect("text").as_str().expect("text"))
        });
        let golden: Vec<_> = include_str!("../../../tests/golden/signatures.txt").lines().skip(1).collect();
        assert_eq!(actual[..], golden[..]);
    }
}
