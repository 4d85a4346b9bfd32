//! Identities, signatures and hashes.
//!
//! A node or client (an [`Identity`]) signs a [`Statement`]: canonical bytes that name the cluster, the configuration,
//! the instance, the protocol and the message kind. The three together are a [`Claim`], and a [`Verifier`] checks
//! claims. Executors verify all claims of a message, in batches, before a protocol sees it. [`Verified`] caches the
//! claims that a node has verified.
//!
//! **One predicate.** A signature is valid by the rules of ZIP 215: canonical `s`, any encoding of `R` that decodes,
//! and the equation times the cofactor. Single and batch verification accept the same set only with the cofactor. If
//! they differed, two honest nodes could disagree about one certificate. Registration is stricter than the predicate:
//! see [`Ed25519Ring::register`].
//!
//! **Why these crates.** `ed25519-dalek` 2 signs (RFC 8032), and `ed25519/predicate.rs` verifies with
//! `curve25519-dalek` 4. Both are maintained (BSD-3-Clause), need no entropy, and use `sha2` 0.10 like the rest of the
//! project; their next major versions use 0.11. The verifier of `ed25519-dalek` omits the cofactor, so a batch and its
//! parts can differ. `ed25519-zebra` 4 has the right predicate, and the tests compare ours with it. But it decodes
//! every key for every batch, assigns coefficients in hash map order, and always includes tables that the page omits.
//! `ed25519-consensus` 2 depends on a fork of the curve and on `sha2` 0.9.
//!
//! Not included: key storage, key generation, aggregate signatures (certificates are lists) and nonces (they belong to
//! the channel). Read `statement` next.

mod ed25519;
mod fixed;
mod hash;
mod identity;
mod statement;
mod verified;

use core::fmt::Debug;

pub use ed25519::{BATCH_FROM, Ed25519Ring, Ed25519Signer, KeyError};
pub use hash::{Hash256, Hasher256};
pub use identity::{Identity, PublicKey, Signature};
pub use statement::{Domain, Family, Statement};
pub use verified::{Counts, Verified};

/// A statement, its alleged signer and the signature.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Claim {
    /// The alleged signer.
    pub by: Identity,
    /// The statement. The verifying node rebuilds it from the message's fields and never takes it from the wire.
    pub statement: Statement,
    /// The signature.
    pub signature: Signature,
}

impl Claim {
    /// Signs the statement with `signer`.
    pub fn new(signer: &dyn Signer, statement: Statement) -> Self {
        Self { by: signer.identity(), signature: signer.sign(&statement), statement }
    }
}

/// Signs for one identity.
pub trait Signer: Debug + Send + Sync {
    /// The signer's identity.
    fn identity(&self) -> Identity;

    /// Signs a statement. The signature is deterministic.
    fn sign(&self, statement: &Statement) -> Signature;
}

/// Knows the keys of a cluster.
pub trait Verifier: Debug + Send + Sync {
    /// Verifies all claims.
    ///
    /// # Errors
    /// Names the signer of the first invalid claim. A claim of an unknown signer is invalid.
    fn verify(&self, claims: &[Claim]) -> Result<(), Forged>;
}

/// An invalid claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a signature that is said to be of {by} does not hold")]
pub struct Forged {
    /// The alleged signer, which need not be the sender.
    pub by: Identity,
}
