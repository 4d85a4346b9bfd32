//! Counts and times signing and verification.
//!
//! The signers and the verifier measure thread CPU time. This adds two clock reads per operation, which are attributed
//! to the protocol. To compute the limit, the same operations are recorded and replayed back to back; in a real run
//! they are slower, because caches are cold.

use std::hint::black_box;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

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

/// The recorded operations of each kind, for replay.
#[derive(Debug, Default)]
struct Recording {
    signed: [Vec<(Arc<dyn Signer>, Statement)>; 2],
    verified: [Vec<Vec<SignatureCheck>>; 2],
}

/// The indexes of `Recording::verified`.
const ALONE: usize = 0;
const IN_BATCH: usize = 1;

/// The minimum replay time for each kind.
const MIN_REPLAY_NANOS: u64 = 60_000_000;

/// The keys of a cluster and its clients. Counts every operation on them.
#[derive(Debug)]
pub struct CountingKeys {
    keys: Keys,
    verifier: Arc<dyn Verifier>,
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    counts: Counts,
    recording: Mutex<Option<Recording>>,
}

impl Shared {
    fn record(&self, write: impl FnOnce(&mut Recording)) {
        if let Some(recording) = self.recording.lock().expect("one thread").as_mut() {
            write(recording);
        }
    }
}

#[derive(Debug)]
struct CountedSigner {
    signer: Arc<dyn Signer>,
    shared: Arc<Shared>,
}

impl Signer for CountedSigner {
    fn identity(&self) -> Identity {
        self.signer.identity()
    }

    fn sign(&self, statement: &Statement) -> Signature {
        let kind = match self.signer.identity() {
            Identity::Client(_) => 0,
            Identity::Node(_) => 1,
        };
        self.shared.record(|recording| recording.signed[kind].push((Arc::clone(&self.signer), statement.clone())));
        self.shared.counts.0[kind].measure(1, || self.signer.sign(statement))
    }
}

impl CountingKeys {
    pub fn new(scheme: Scheme, nodes: u32, clients: u64) -> Self {
        let keys = Keys::new(1, scheme);
        let verifier = keys.verifier((1..=nodes).map(NodeId), (1..=clients).map(ClientId));
        Self { keys, verifier, shared: Arc::default() }
    }

    pub fn counted_signer(&self, identity: Identity) -> Arc<dyn Signer> {
        Arc::new(CountedSigner { signer: self.keys.signer(identity), shared: Arc::clone(&self.shared) })
    }

    pub fn totals(&self) -> Totals {
        self.shared.counts.read()
    }

    /// Starts recording operations.
    pub fn start_recording(&self) {
        *self.shared.recording.lock().expect("one thread") = Some(Recording::default());
    }

    /// Replays the recorded operations and returns each kind's rate per second, or 0 if none was recorded.
    pub fn replay_rates(&self) -> [f64; 4] {
        let recording = self.shared.recording.lock().expect("one thread").take().expect("recording was started");
        let [client_signatures, replica_signatures] = &recording.signed;
        let [alone, batched] = &recording.verified;
        let sign = |recorded: &Vec<(Arc<dyn Signer>, Statement)>| {
            operations_per_second(recorded.len(), || {
                for (signer, statement) in recorded {
                    black_box(signer.sign(statement));
                }
            })
        };
        let verify = |recorded: &Vec<Vec<SignatureCheck>>| {
            operations_per_second(recorded.iter().map(Vec::len).sum(), || {
                for claims in recorded {
                    self.verifier.verify(claims).expect("valid signatures");
                }
            })
        };
        [sign(client_signatures), sign(replica_signatures), verify(alone), verify(batched)]
    }
}

fn operations_per_second(operations: usize, work: impl Fn()) -> f64 {
    let start = cpu_nanos();
    let mut replayed = 0;
    while operations > 0 && cpu_nanos() - start < MIN_REPLAY_NANOS {
        work();
        replayed += operations;
    }
    replayed as f64 * 1e9 / (cpu_nanos() - start) as f64
}

impl Signers for CountingKeys {
    fn signer(&self, node: NodeId) -> Option<Arc<dyn Signer>> {
        Some(self.counted_signer(Identity::Node(node)))
    }
}

impl Verifier for CountingKeys {
    fn verify(&self, claims: &[SignatureCheck]) -> Result<(), InvalidSignature> {
        let kind = if claims.len() >= MIN_BATCH_SIZE { IN_BATCH } else { ALONE };
        self.shared.record(|recording| recording.verified[kind].push(claims.to_vec()));
        // The counters of verification follow the two counters of signing.
        self.shared.counts.0[2 + kind].measure(claims.len(), || self.verifier.verify(claims))
    }
}
