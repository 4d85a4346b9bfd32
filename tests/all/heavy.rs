//! The runs on which the claims about heavy faults are based.
//!
//! Each protocol runs its first seeds with all faults enabled, as in
//! `quorumscope explore --protocol raft --nodes 5 --seeds 0..200 --faults heavy`,
//! Multi-Paxos also uses five nodes, and the other protocols use four.

use quorumscope_lab::keys::Scheme;
use quorumscope_lab::scenario::profile::{FaultPlan, Profile, SHORTEST_RUN, generate};
use quorumscope_lab::scenario::{ProtocolName, Run};

/// A protocol, its node count, and the numbers of seeds to run, to fold, and to run with real signatures too.
#[derive(Clone, Copy, Debug)]
pub struct Sweep {
    pub protocol: ProtocolName,
    pub nodes: u32,
    pub seeds: u64,
    pub folded_seeds: u64,
    pub real_signature_seeds: u64,
}

/// The runs of every protocol.
pub const SWEEPS: [Sweep; 5] = [
    Sweep { protocol: ProtocolName::Raft, nodes: 5, seeds: 200, folded_seeds: 200, real_signature_seeds: 0 },
    Sweep { protocol: ProtocolName::Pbft, nodes: 4, seeds: 40, folded_seeds: 16, real_signature_seeds: 1 },
    Sweep { protocol: ProtocolName::HotStuff, nodes: 4, seeds: 40, folded_seeds: 16, real_signature_seeds: 1 },
    Sweep { protocol: ProtocolName::Hybrid, nodes: 4, seeds: 40, folded_seeds: 16, real_signature_seeds: 1 },
    Sweep { protocol: ProtocolName::Paxos, nodes: 5, seeds: 40, folded_seeds: 16, real_signature_seeds: 0 },
];

impl Sweep {
    /// The run of one seed at time 0.
    pub fn start_run(&self, seed: u64, signer: Scheme) -> Run {
        let plan = FaultPlan { signer, ..Profile::Heavy.plan() };
        let scenario = generate(self.protocol, self.nodes, seed, &plan, SHORTEST_RUN, &[]);
        Run::new(&scenario).expect("generated scenarios can run")
    }

    /// The seed and signature scheme of each golden run. A shortened sweep uses the first 8 seeds, with cheap signatures.
    pub fn golden_runs(&self) -> impl Iterator<Item = (u64, Scheme)> {
        let (seeds, real_signature_seeds) =
            if crate::sweep::is_complete() { (self.seeds, self.real_signature_seeds) } else { (8, 0) };
        let cheap_runs = (0..seeds).map(|seed| (seed, Scheme::Cheap));
        cheap_runs.chain((0..real_signature_seeds).map(|seed| (seed, Scheme::Real)))
    }
}
