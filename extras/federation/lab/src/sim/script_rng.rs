//! Random choices shared by the script generators.

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{NodeId, TimeDelta};

use super::{Disturbance, NodeSet, Stall, Traffic};

pub struct ScriptRng(pub Rng);

impl ScriptRng {
    /// Returns a number from `low` to `high`, inclusive.
    pub fn number_between(&mut self, low: u32, high: u32) -> u32 {
        low + self.0.below((high - low + 1).into()) as u32
    }

    pub fn one_in(&mut self, count: u32) -> bool {
        self.number_between(1, count) == 1
    }

    pub fn millis_between(&mut self, low: u64, high: u64) -> TimeDelta {
        self.0.duration((TimeDelta::from_millis(low), TimeDelta::from_millis(high)))
    }

    pub fn pick<T: Copy, const N: usize>(&mut self, choices: [T; N]) -> T {
        choices[self.0.below(N as u64) as usize]
    }

    /// A fault duration: either too short for the node to be declared down, or long enough to confirm the failure.
    pub fn fault_duration(&mut self) -> TimeDelta {
        if self.one_in(3) { self.millis_between(20, 1_200) } else { self.millis_between(1_200, 6_000) }
    }

    /// The sync latency range of an instant, fast or slow disk.
    pub fn sync_latency(&mut self) -> (TimeDelta, TimeDelta) {
        self.pick([
            (TimeDelta(0), TimeDelta(0)),
            (TimeDelta(100), TimeDelta(2_000)),
            (TimeDelta(1_000), TimeDelta(20_000)),
        ])
    }

    /// A disk that hangs or syncs slowly. The delay can exceed what a node tolerates.
    pub fn stall(&mut self) -> Stall {
        let delay = if self.one_in(2) { Some(self.millis_between(50, 1_500)) } else { None };
        Stall { delay, duration: self.millis_between(300, 8_000) }
    }

    /// A network fault that usually separates `node` from the other nodes.
    pub fn disturbance(&mut self, node_count: u32, node: NodeId) -> Disturbance {
        use Traffic::{Any, Commands, Control, Data, Probes, Views};

        // These are the bits of a `NodeSet`.
        let clients: u64 = 1;
        let everyone: u64 = (2 << node_count) - 1;
        let from = if self.one_in(4) { self.0.below(everyone) & !clients } else { 1 << node.0 };
        let mut to = everyone & !from;
        // Usually keep the clients connected: an isolated node that clients can still reach does the most harm.
        if !self.one_in(4) {
            to &= !clients;
        }
        if self.one_in(5) {
            to &= self.0.bits();
        }

        let traffic = self.pick([Any, Any, Any, Control, Control, Control, Probes, Commands, Views, Data]);
        let delay = if self.one_in(3) { Some(self.millis_between(50, 3_500)) } else { None };
        let (from, to) = if self.one_in(2) { (from, to) } else { (to, from) };
        let both_ways = !self.one_in(3);
        Disturbance { from: NodeSet(from), to: NodeSet(to), both_ways, traffic, delay, duration: self.fault_duration() }
    }
}
