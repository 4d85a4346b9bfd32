//! The cost of signatures and hashes, and the size at which batch verification pays off.
//!
//! `cargo run --release -p quorumscope-bench --bin crypto` prints medians of 31 samples, in nanoseconds per operation.
//! It measures the thread's CPU time, because wall time would include other load on the machine. Like a vote, a
//! statement has two numbers and a hash. Like a certificate, a batch has distinct signers. Each batch is compared with
//! verifying the same claims one by one. The cheap scheme is the one that the laboratory uses for explorations.

use std::hint::black_box;

use quorumscope_bench::{computed, median};
use quorumscope_core::crypto::{
    Domain, Ed25519Ring, Ed25519Signer, Family, Hash256, Identity, MIN_BATCH_SIZE, SignatureCache, SignatureCheck,
    Signer, Statement, Verifier,
};
use quorumscope_core::types::NodeId;
use quorumscope_lab::keys::{Keys, Scheme};

const SAMPLES: usize = 31;
/// The approximate number of operations per sample. Batches are never split.
const OPERATIONS_PER_SAMPLE: usize = 512;
const SIGNERS: u32 = 256;

fn vote_statement(number: u64) -> Statement {
    let domain = Domain { cluster: 1, configuration: 1, instance: 1, family: Family::Pbft };
    Statement::new(&domain, 1).number(number).number(7).hash(&Hash256::of(&number.to_le_bytes()))
}

/// Returns the median time per operation, where one `call` performs `operations_per_call` operations.
fn median_nanos_per_operation(operations_per_call: usize, mut call: impl FnMut()) -> f64 {
    let calls = (OPERATIONS_PER_SAMPLE / operations_per_call).max(1);
    let mut times = Vec::with_capacity(SAMPLES);
    for _ in 0..SAMPLES {
        let start = computed();
        for _ in 0..calls {
            call();
        }
        times.push((computed() - start).as_nanos() as f64);
    }
    median(&mut times) / (calls * operations_per_call) as f64
}

fn measure_and_print(name: &str, operations_per_call: usize, call: impl FnMut()) {
    println!("{name:<40} {:>10.0}", median_nanos_per_operation(operations_per_call, call));
}

fn main() {
    println!("{:<40} {:>10}", "", "ns");
    for (name, bytes) in [("SHA-256 of 64 bytes", 64), ("SHA-256 of 4 KB", 4096)] {
        let bytes = vec![7; bytes];
        measure_and_print(name, 1, || {
            black_box(Hash256::of(black_box(&bytes)));
        });
    }

    let signers: Vec<_> = (1..=SIGNERS)
        .map(|number| {
            let identity = Identity::Node(NodeId(number));
            Ed25519Signer::new(identity, Hash256::of(&identity.bytes()).0)
        })
        .collect();
    let mut ring = Ed25519Ring::default();
    for signer in &signers {
        ring.register(signer.identity(), signer.public_key()).expect("a new identity with a good key");
    }
    let checks: Vec<_> = signers.iter().map(|signer| SignatureCheck::new(signer, vote_statement(1))).collect();
    let single_signer_checks: Vec<_> =
        (0..u64::from(SIGNERS)).map(|number| SignatureCheck::new(&signers[0], vote_statement(number))).collect();
    measure_and_print("Ed25519 sign", 1, || {
        black_box(signers[0].sign(&checks[0].statement));
    });
    let verify_singly = |checks: &[SignatureCheck]| {
        for check in checks {
            ring.verify(std::slice::from_ref(check)).expect("the signature is valid");
        }
    };
    measure_and_print("Ed25519 verify alone", 1, || verify_singly(&checks[..1]));

    println!("batches from {MIN_BATCH_SIZE} on; a claim of a batch, and one by one");
    for count in [2, 3, 4, 6, 8, 16, 64, 256] {
        let batch_ns =
            median_nanos_per_operation(count, || ring.verify(black_box(&checks[..count])).expect("valid signatures"));
        let single_ns = median_nanos_per_operation(count, || verify_singly(&checks[..count]));
        let single_signer_ns = median_nanos_per_operation(count, || {
            ring.verify(black_box(&single_signer_checks[..count])).expect("valid signatures")
        });
        println!(
            "{:<40} {batch_ns:>10.0} {single_ns:>10.0}   of one signer {single_signer_ns:>6.0}",
            format!("  {count}")
        );
    }

    let mut cache = SignatureCache::new(checks.len());
    cache.check(&ring, &checks).expect("valid signatures");
    measure_and_print("found in the memory", checks.len(), || cache.check(&ring, &checks).expect("valid signatures"));

    let keys = Keys::new(1, Scheme::Cheap);
    let nodes = || (1..=SIGNERS).map(NodeId);
    let signer = keys.signer(Identity::Node(NodeId(1)));
    let ring = keys.verifier(nodes(), []);
    let checks: Vec<_> =
        nodes().map(|node| SignatureCheck::new(&*keys.signer(Identity::Node(node)), vote_statement(1))).collect();
    measure_and_print("cheap sign", 1, || {
        black_box(signer.sign(&checks[0].statement));
    });
    measure_and_print("cheap verify", checks.len(), || ring.verify(black_box(&checks)).expect("valid signatures"));
}
