//! Short runs of the fuzz targets' entry points on random bytes.

use quorumscope_core::membership::Membership;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::NodeId;
use quorumscope_core::wire::Frame;
use quorumscope_tests::fuzz;

use crate::sweep;

fn random_bytes(rng: &mut Rng, max_length: u64) -> Vec<u8> {
    (0..rng.below(max_length)).map(|_| rng.bits() as u8).collect()
}

#[test]
fn random_bytes_round_trip_or_fail_to_decode() {
    for seed in sweep::long::seeds(0..100_000) {
        let mut rng = Rng::new(seed, 11);
        let mut bytes = random_bytes(&mut rng, 64);

        // Half of the inputs get a valid version byte, so that the decoder reads further.
        if let Some(first) = bytes.first_mut()
            && rng.below(2) == 0
        {
            *first = quorumscope_core::wire::VERSION;
        }
        fuzz::fuzz_decoders(&bytes);
    }
    fuzz::fuzz_decoders(&Frame::Joined(NodeId(1)).encode());
    fuzz::fuzz_decoders(&Membership::from_voters(vec![NodeId(1)]).encode());
}

/// Covers peer messages, reads, transfers, snapshots, membership changes and slow disks. A node may halt, because
/// these messages can violate invariants, but most runs continue.
#[test]
fn random_inputs_cause_no_panic_or_unbounded_growth() {
    let mut input_count = 0;
    let mut halted_nodes = 0;
    for seed in sweep::long::seeds(0..20_000) {
        let bytes = random_bytes(&mut Rng::new(seed, 12), 4_096);
        let fuzz::FuzzOutcome { steps, has_halted } = fuzz::fuzz_node(&bytes);
        input_count += u64::from(steps);
        if has_halted {
            halted_nodes += 1;
        }
    }
    let has_coverage = input_count > 500_000 && halted_nodes < 19_000;
    assert!(has_coverage || !sweep::long::is_complete(), "{input_count} inputs, {halted_nodes} of 20000 nodes halted");
}
