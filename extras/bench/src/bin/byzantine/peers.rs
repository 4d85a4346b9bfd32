//! Compares the CPU time of PBFT with that of Malachite, a Tendermint core without I/O.
//!
//! Both sides do the same:
//! - Four replicas and their clients run in one thread, with FIFO delivery, no faults and no timeouts.
//! - A decision orders one bundle of 16-byte writes. Its client signs it, and each replica verifies it once.
//! - They use the same Ed25519 signer and verifier. The signatures within one message or certificate are verified as a
//!   batch. Counting adds two clock reads to each call.
//! - Every replica applies every write to the same state machine, and the final states are checked.
//! - Nothing is encoded or written to a disk, and replies are unsigned.
//!
//! They differ in this:
//! - PBFT keeps a log, client sessions and cached replies, sends replies, and makes a checkpoint every 128 decisions.
//!   Malachite leaves storage and clients to its host, and this host does none of that.
//! - PBFT has a fixed primary and four decisions in flight. Tendermint rotates its proposer and decides one height at a
//!   time. Here the bundle reaches each proposer at no cost.
//! - PBFT's pre-prepare stands for the primary's prepare, while Tendermint's proposer also sends a prevote.
//! - PBFT verifies neither its own messages nor votes that it no longer needs. Malachite asks its host to verify both,
//!   so it is measured with each level of [`Checks`].
//!
//! Only Malachite's core runs, without its metrics, actors, networking and write-ahead log. The results say nothing
//! about latency or about behaviour under faults. Samples alternate, so a slow minute affects all contenders equally.
//!
//! Read next: `malachite` and `cluster` for the two loops.

use quorumscope_bench::{Tally, median};
use quorumscope_core::protocols::pbft::Pbft;
use quorumscope_core::replica::epoch::Epochs;
use quorumscope_lab::keys::Scheme;

use crate::cluster::{Cluster, Setup};
use crate::count::{CountingKeys, VERIFIED_ALONE, VERIFIED_IN_BATCH, cpu_nanos};
use crate::malachite::{self, Checks};

const REPLICAS: u32 = 4;
const WARM_UP_DECISIONS: u64 = 16;

#[derive(Clone, Copy)]
enum Contender {
    Pbft,
    Malachite(Checks),
}

/// The ratios are relative to the first contender.
const CONTENDERS: [(&str, Contender); 4] = [
    ("Quorumscope PBFT", Contender::Pbft),
    ("Malachite, every check that it requests", Contender::Malachite(Checks::All)),
    ("Malachite, trusting its own messages and certificate", Contender::Malachite(Checks::SkipOwn)),
    ("Malachite, also dropping late prevotes", Contender::Malachite(Checks::SkipOwnAndLate)),
];

/// The cost of one decision, summed over the replicas and the client.
struct Sample {
    verifications: f64,
    cpu_us: f64,
}

pub fn print(samples: usize, decisions: u64) {
    println!("{REPLICAS} replicas on one core, Ed25519; medians of {samples} samples of {decisions} decisions.\n");
    println!(
        "| batch | contender | verifications per decision | CPU per decision, µs | CPU per write, µs | CPU / PBFT's |"
    );
    println!("| ---: | --- | ---: | ---: | ---: | ---: |");
    for batch in [1, 64] {
        print_rows(batch, samples, decisions);
    }
}

fn print_rows(batch: u64, samples: usize, decisions: u64) {
    let sample_all = || CONTENDERS.map(|(_, contender)| take_sample(contender, batch, decisions));
    let rounds = Vec::from_iter((0..samples).map(|_| sample_all()));
    let median_of = |index: usize, value: fn(&Sample) -> f64| {
        median(&mut Vec::from_iter(rounds.iter().map(|round| value(&round[index]))))
    };
    let pbft_us = median_of(0, |sample| sample.cpu_us);
    for (index, (name, _)) in CONTENDERS.iter().enumerate() {
        let verifications = median_of(index, |sample| sample.verifications);
        let decision_us = median_of(index, |sample| sample.cpu_us);
        let write_us = decision_us / batch as f64;
        let ratio = decision_us / pbft_us;
        println!("| {batch} | {name} | {verifications:.1} | {decision_us:.0} | {write_us:.1} | {ratio:.2} |");
    }
}

fn take_sample(contender: Contender, batch: u64, decisions: u64) -> Sample {
    match contender {
        Contender::Pbft => sample_pbft(batch, decisions),
        Contender::Malachite(checks) => sample_malachite(checks, batch, decisions),
    }
}

fn sample_pbft(batch: u64, decisions: u64) -> Sample {
    let setup = Setup {
        nodes: REPLICAS,
        batch,
        bundled: true,
        signed_replies: false,
        scheme: Scheme::Real,
        checkpoint_interval: 128,
    };
    let mut cluster = Cluster::<Epochs<Pbft>>::new(setup);
    cluster.run(WARM_UP_DECISIONS * batch);
    let sample = measure(&cluster.keys.clone(), decisions, || cluster.run(decisions * batch));
    assert_same_decisions(&cluster.settle(), (WARM_UP_DECISIONS + decisions) * batch);
    sample
}

fn sample_malachite(checks: Checks, batch: u64, decisions: u64) -> Sample {
    let mut cluster = malachite::Cluster::new(REPLICAS, batch, checks);
    cluster.run(WARM_UP_DECISIONS);
    let sample = measure(&cluster.keys.clone(), decisions, || cluster.run(decisions));
    assert_same_decisions(&cluster.tallies(), (WARM_UP_DECISIONS + decisions) * batch);
    sample
}

/// Measures `run`, which makes `decisions` decisions with `keys`.
fn measure(keys: &CountingKeys, decisions: u64, run: impl FnOnce()) -> Sample {
    let count_verifications = || {
        let totals = keys.totals();
        totals[VERIFIED_ALONE].operations + totals[VERIFIED_IN_BATCH].operations
    };
    let verifications_before = count_verifications();
    let start = cpu_nanos();
    run();
    let nanos = cpu_nanos() - start;
    let verifications = count_verifications() - verifications_before;
    Sample { verifications: verifications as f64 / decisions as f64, cpu_us: nanos as f64 / 1e3 / decisions as f64 }
}

/// Asserts that all replicas applied the same writes, at least `min_writes`, once each and in the order of submission.
fn assert_same_decisions(tallies: &[Tally], min_writes: u64) {
    let writes = tallies[0].count();
    assert!(writes >= min_writes, "only {writes} of {min_writes} writes were applied");
    let expected = Tally::expected_after(writes);
    for tally in tallies {
        assert_eq!(*tally, expected, "the replicas decided different values");
    }
}
