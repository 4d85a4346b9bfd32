//! Tests that a salvage contains what its node has voted for.

use quorumscope_base::testing::cluster::{Cluster, n};
use quorumscope_base::testing::entries::entry;
use quorumscope_base::testing::epochs::EpochProtocol;

use super::*;
use crate::replica::epoch::Epochs;
use crate::rules::Switches;

/// After every event: once any replica has applied an entry, it can be salvaged from each member of some quorum, even
/// from those whose logs lack it. No salvage contradicts it.
fn quorum_can_salvage_applied_entries<P: EpochProtocol>(salvage: fn(&DiskImage<P::Hard>) -> Salvage) {
    let mut cluster = Cluster::<Epochs<P>>::new(4, 1);
    let mut beyond_log = 0;
    for number in 1..=12 {
        cluster.submit_to_all(1, number);
        for _ in 0..150 {
            cluster.tick(1);
            let Some((index, applied)) = cluster.applied.last_key_value() else { continue };
            let mut holders = 0;
            for node in cluster.nodes.values() {
                let salvaged = salvage(node.disk());
                holders += u32::from(salvaged.last.index >= *index);
                if let Some(entry) = salvaged.entries.iter().find(|entry| entry.index == *index) {
                    assert_eq!((&entry.payload, entry.log_time), (&applied.payload, applied.log_time));
                    beyond_log += u32::from(node.disk().last_index() < *index);
                }
            }
            assert!(holders >= 3, "{holders} nodes hold entry {index}");
        }
    }
    assert!(beyond_log > 0);
    let salvaged = salvage(cluster.node(1).disk());
    assert_eq!(salvaged.check_lost(n(1), &[n(2)]), Err(RetireError::QuorumSurvives));
    assert_eq!(salvaged.check_lost(n(1), &[n(2), n(3)]), Ok(vec![n(4)]));
}

#[test]
fn pbft_salvage_includes_accepted_batches() {
    quorum_can_salvage_applied_entries::<pbft::Pbft<Switches>>(Salvage::of_pbft);
}

#[test]
fn hotstuff_salvage_includes_uncommitted_blocks() {
    quorum_can_salvage_applied_entries::<hotstuff::HotStuff<Switches>>(Salvage::of_hotstuff);
}

#[test]
fn hybrid_salvage_includes_acknowledged_links() {
    quorum_can_salvage_applied_entries::<hybrid::Hybrid<Switches>>(Salvage::of_hybrid);
}

#[test]
fn paxos_salvage_includes_votes_up_to_gap() {
    let mut image = DiskImage::<paxos::HardState>::formatted(1, n(1), Membership::of(vec![n(1), n(2), n(3)]));
    assert_eq!(Salvage::of_paxos(&image).check_lost(n(1), &[n(2), n(3)]), Err(RetireError::Empty));
    image.log.push(Arc::new(entry(1, 1)));
    for index in [3, 2, 5] {
        image.hard.accepted.push(paxos::Vote { ballot: paxos::Ballot::default(), value: Arc::new(entry(index, 1)) });
    }
    let salvage = Salvage::of_paxos(&image);
    assert_eq!(Vec::from_iter(salvage.entries.iter().map(|entry| entry.index.0)), [1, 2, 3]);
    assert_eq!(salvage.rank, (1, 3));
    assert_eq!(salvage.check_lost(n(1), &[n(1), n(2)]), Err(RetireError::NotAMember(n(1))));
}
