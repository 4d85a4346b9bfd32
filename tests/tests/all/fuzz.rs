//! Short runs of the fuzz targets' entry points on random bytes.

#[path = "../../fuzz/src/lib.rs"]
mod entry_points;

use quorumscope_core::membership::Membership;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::NodeId;
use quorumscope_core::wire::Frame;

use crate::sweep;

fn bytes(rng: &mut Rng, most: u64) -> Vec<u8> {
    (0..rng.below(most)).map(|_| rng.bits() as u8).collect()
}

#[test]
fn random_bytes_round_trip_or_fail_to_decode() {
    for seed in sweep::seeds(0..100_000) {
        let mut rng = Rng::new(seed, 11);
        let mut bytes = bytes(&mut rng, 64);
        if let Some(first) = bytes.first_mut().filter(|_| rng.below(2) == 0) {
            *first = quorumscope_core::wire::VERSION;
        }
        entry_points::decode(&bytes);
    }
    entry_points::decode(&Frame::Joined(NodeId(1)).encode());
    entry_points::decode(&Membership::of(vec![NodeId(1)]).encode());
}

/// Covers peer messages, reads, transfers, snapshots, membership changes and slow disks. A node may halt, because
/// these messages can violate invariants, but most runs continue.
#[test]
fn random_inputs_cause_no_panic_or_unbounded_growth() {
    let (mut inputs, mut halted) = (0, 0);
    for seed in sweep::seeds(0..20_000) {
        let (steps, stopped) = entry_points::step(&bytes(&mut Rng::new(seed, 12), 4_096));
        inputs += u64::from(steps);
        halted += u64::from(stopped);
    }
    let covered = inputs > 500_000 && halted < 19_000;
    assert!(covered || !sweep::is_whole(), "{inputs} inputs, {halted} of 20000 nodes halted");
}
