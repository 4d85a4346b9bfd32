//! The cost of Byzantine fault tolerance when all nodes are honest.
//!
//! One loop compares the hybrid in its two-round mode, plain Raft and the Byzantine protocols. Raft's clients sign
//! nothing and trust the leader. Replacing signatures with tags leaves the cost of messages, hashes and bookkeeping.
//! Samples alternate, so a slow minute affects all contenders equally.

use quorumscope_bench::median;
use quorumscope_core::protocols::raft::{AllOn, Raft};
use quorumscope_core::protocols::{hotstuff::HotStuff, hybrid::Hybrid, pbft::Pbft};
use quorumscope_core::replica::epoch::Epochs;
use quorumscope_lab::keys::Scheme;

use crate::cluster::{BenchProtocol, Cluster, Setup};
use crate::count::cpu_nanos;

/// How requests are signed: the scheme, and whether one signature covers a whole batch from one client.
#[derive(Clone, Copy)]
struct Signing {
    label: &'static str,
    scheme: Scheme,
    bundled: bool,
}

const SIGNINGS: [Signing; 3] = [
    Signing { label: "tags", scheme: Scheme::Cheap, bundled: false },
    Signing { label: "Ed25519, one by one", scheme: Scheme::Real, bundled: false },
    Signing { label: "Ed25519, bundled", scheme: Scheme::Real, bundled: true },
];

/// Samples without real signatures run this many times more commands.
const UNSIGNED_FACTOR: u64 = 50;

type Contender = fn(u64, Signing, u64) -> f64;

const CONTENDERS: [Contender; 4] = [
    commands_per_second::<Raft<AllOn>>,
    commands_per_second::<Epochs<Hybrid<AllOn>>>,
    commands_per_second::<Epochs<Pbft<AllOn>>>,
    commands_per_second::<Epochs<HotStuff<AllOn>>>,
];

pub fn print(samples: usize, commands: u64) {
    println!("| batch | signed | Raft, unsigned | hybrid | PBFT | HotStuff | hybrid / PBFT |");
    println!("| ---: | --- | ---: | ---: | ---: | ---: | ---: |");
    for batch in [1, 64, 512] {
        for signing in SIGNINGS.into_iter().filter(|signing| batch > 1 || !signing.bundled) {
            print_row(batch, signing, samples, commands);
        }
    }
}

fn print_row(batch: u64, signing: Signing, samples: usize, commands: u64) {
    let sample_all = || CONTENDERS.map(|contender| contender(batch, signing, commands));
    let rounds: Vec<[f64; CONTENDERS.len()]> = (0..samples).map(|_| sample_all()).collect();
    let [raft, hybrid, pbft, hotstuff] =
        [0, 1, 2, 3].map(|contender: usize| median(&mut Vec::from_iter(rounds.iter().map(|sample| sample[contender]))));
    println!(
        "| {batch} | {} | {raft:.0} | {hybrid:.0} | {pbft:.0} | {hotstuff:.0} | {:.2} |",
        signing.label,
        hybrid / pbft
    );
}

/// Returns the throughput in commands per second of thread CPU time.
fn commands_per_second<P: BenchProtocol>(batch: u64, signing: Signing, commands: u64) -> f64 {
    let Signing { scheme, bundled, .. } = signing;
    let setup = Setup { nodes: 4, batch, bundled, signed_replies: true, scheme, checkpoint_interval: 128 };
    let mut cluster = Cluster::<P>::new(setup);
    let is_signed = P::SIGNED && scheme == Scheme::Real;
    let wanted_commands = if is_signed { commands } else { commands * UNSIGNED_FACTOR };
    let measured_commands = wanted_commands.div_ceil(batch).max(8) * batch;

    // Warm up with an eighth of the commands.
    cluster.run(measured_commands.div_ceil(8).next_multiple_of(batch));

    let completed_before = cluster.completed_requests;
    let start = cpu_nanos();
    cluster.run(measured_commands);
    let nanos = cpu_nanos() - start;
    cluster.assert_replicas_agree();
    (cluster.completed_requests - completed_before) as f64 * 1e9 / nanos as f64
}
