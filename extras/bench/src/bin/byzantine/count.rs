//! Counts and times signing and verification.
//!
//! The signers and the verifier measure thread CPU time. This adds two clock reads per operation, which are attributed
//! to the protocol.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use quorumscope_core::crypto::{
    Identity, InvalidSignature, MIN_BATCH_SIZE, Signature, SignatureCheck, Signer, Statement, Verifier,
};
use quorumscope_core::replica::Signers;
use quorumscope_core::types::{ClientId, NodeId};
use quorumscope_lab::keys::{Keys, Scheme};

/// Returns this thread's CPU time in nanoseconds.
pub fn cpu_nanos() -> u64 {
    quorumscope_bench::computed().as_nanos() as u64
}

/// The count and total time of one kind of operation.
#[derive(Debug, Default)]
pub struct OpCounter {
    operations: AtomicU64,
    nanos: AtomicU64,
}

impl OpCounter {
    fn measure<T>(&self, operations: usize, work: impl FnOnce() -> T) -> T {
        let start = cpu_nanos();
        let result = work();
        self.nanos.fetch_add(cpu_nanos() - start, Relaxed);
        self.operations.fetch_add(operations as u64, Relaxed);
        result
    }

    fn read(&self) -> OperationTotal {
        OperationTotal { operations: self.operations.load(Relaxed), nanos: self.nanos.load(Relaxed) }
    }
}

/// A snapshot of an `OpCounter`'s counters.
#[derive(Clone, Copy, Debug, Default)]
pub struct OperationTotal {
    pub operations: u64,
    pub nanos: u64,
}

impl OperationTotal {
    pub fn since(self, before: Self) -> Self {
        Self { operations: self.operations - before.operations, nanos: self.nanos - before.nanos }
    }
}

/// The totals for client signing, replica signing, single verification and batch verification.
pub type Totals = [OperationTotal; 4];

/// The names of [`Totals`].
pub const OPERATION_NAMES: [&str; 4] = ["client signs", "replica signs", "verified alone", "verified in batches"];

#[derive(Debug, Default)]
pub struct Counts([OpCounter; 4]);

impl Counts {
    pub fn read(&self) -> Totals {
        [0, 1, 2, 3].map(|kind: usize| self.0[kind].read())
    }
}

/// The indexes of [`Totals`].
const CLIENT_SIGNS: usize = 0;
const REPLICA_SIGNS: usize = 1;
pub const VERIFIED_ALONE: usize = 2;
pub const VERIFIED_IN_BATCH: usize = 3;

/// The keys of a cluster and its clients. Counts every operation on them.
#[derive(Debug)]
pub struct CountingKeys {
    keys: Keys,
    verifier: Arc<dyn Verifier>,
    counts: Arc<Counts>,
    signs_replies: bool,
}

#[derive(Debug)]
struct CountedSigner {
    signer: Arc<dyn Signer>,
    counts: Arc<Counts>,
    signs_replies: bool,
}

impl Signer for CountedSigner {
    fn identity(&self) -> Identity {
        self.signer.identity()
    }

    fn sign(&self, statement: &Statement) -> Signature {
        let kind = match self.signer.identity() {
            Identity::Client(_) => CLIENT_SIGNS,
            Identity::Node(_) => REPLICA_SIGNS,
        };
        self.counts.0[kind].measure(1, || self.signer.sign(statement))
    }

    fn signs_replies(&self) -> bool {
        self.signs_replies
    }
}

impl CountingKeys {
    pub fn new(scheme: Scheme, nodes: u32, clients: u64, signs_replies: bool) -> Self {
        let keys = Keys::new(1, scheme);
        let verifier = keys.verifier((1..=nodes).map(NodeId), (1..=clients).map(ClientId));
        Self { keys, verifier, counts: Arc::default(), signs_replies }
    }

    pub fn counted_signer(&self, identity: Identity) -> Arc<dyn Signer> {
        let signer = self.keys.signer(identity);
        Arc::new(CountedSigner { signer, counts: Arc::clone(&self.counts), signs_replies: self.signs_replies })
    }

    pub fn totals(&self) -> Totals {
        self.counts.read()
    }
}

impl Signers for CountingKeys {
    fn signer(&self, node: NodeId) -> Option<Arc<dyn Signer>> {
        Some(self.counted_signer(Identity::Node(node)))
    }
}

impl Verifier for CountingKeys {
    fn verify(&self, claims: &[SignatureCheck]) -> Result<(), InvalidSignature> {
        let kind = if claims.len() >= MIN_BATCH_SIZE { VERIFIED_IN_BATCH } else { VERIFIED_ALONE };
        self.counts.0[kind].measure(claims.len(), || self.verifier.verify(claims))
    }
}
