//! Tests that a salvage contains what its node has voted for.

use quorumscope_testing::adapters::EpochProtocol;
use quorumscope_testing::cluster::{Cluster, node_id};
use quorumscope_testing::entries::entry;
use quorumscope_testing::epochs::{signed_change, voter_change};
use quorumscope_testing::sweep;

use super::*;
use crate::protocol::Input;
use crate::replica::epoch::Epochs;
use crate::replica::request::{self, OPERATOR};
use crate::rules::{Rule, Switches};
use crate::types::Term;

type Salvager<H> = fn(&DiskImage<H>, &[H]) -> Salvage;

/// After every event: once any replica has applied an entry, it can be salvaged from each member of some quorum, even
/// from those whose logs lack it. No salvage contradicts it.
fn assert_quorum_can_salvage_applied_entries<P: EpochProtocol>(salvage: Salvager<P::Hard>) {
    let mut cluster = Cluster::<Epochs<P>>::new(4, 1);
    let mut salvaged_beyond_log = 0;
    for number in 1..=12 {
        cluster.submit_to_all(1, number);
        for _ in 0..150 {
            cluster.process_events(1);
            let Some((index, applied)) = cluster.applied.last_key_value() else { continue };
            let mut holders = 0;
            for node in cluster.nodes.values() {
                let salvaged = salvage(node.disk(), &[]);
                if salvaged.last.index >= *index {
                    holders += 1;
                }
                if let Some(entry) = salvaged.entries.iter().find(|entry| entry.index == *index) {
                    assert_eq!((&entry.payload, entry.log_time), (&applied.payload, applied.log_time));
                    if node.disk().last_index() < *index {
                        salvaged_beyond_log += 1;
                    }
                }
            }
            assert!(holders >= 3, "{holders} nodes hold entry {index}");
        }
    }

    assert!(salvaged_beyond_log > 0);
    let salvaged = salvage(cluster.node(1).disk(), &[]);
    assert_eq!(salvaged.check_lost(node_id(1), &[node_id(2)]), Err(RetireError::QuorumSurvives));
    assert_eq!(salvaged.check_lost(node_id(1), &[node_id(2), node_id(3)]), Ok(vec![node_id(4)]));
}

#[test]
fn pbft_salvage_includes_accepted_batches() {
    assert_quorum_can_salvage_applied_entries::<pbft::Pbft<Switches>>(Salvage::from_pbft);
}

#[test]
fn hotstuff_salvage_includes_uncommitted_blocks() {
    assert_quorum_can_salvage_applied_entries::<hotstuff::HotStuff<Switches>>(Salvage::from_hotstuff);
}

#[test]
fn hybrid_salvage_includes_acknowledged_links() {
    assert_quorum_can_salvage_applied_entries::<hybrid::Hybrid<Switches>>(Salvage::from_hybrid);
}

/// The last index up to which `salvaged` has the entries that the cluster has applied.
fn last_index_matching_applied<P: EpochProtocol>(cluster: &Cluster<Epochs<P>>, salvaged: &Salvage) -> LogIndex {
    for entry in &salvaged.entries {
        let applied = cluster.applied.get(&entry.index);
        if applied.is_none_or(|applied| applied.payload != entry.payload) {
            return entry.index.previous();
        }
    }
    salvaged.last.index
}

/// Loses two of four replicas after every event of a run with message loss and partitions. With the other survivor's
/// hard state, the one with the higher rank salvages every applied entry that either can salvage alone.
///
/// Returns how often it would have missed such an entry without that hard state.
fn count_rescues_by_other_survivor<P: EpochProtocol>(salvage: Salvager<P::Hard>) -> u32 {
    let mut rescue_count = 0;
    for seed in sweep::long::seeds(0..40) {
        let mut cluster = Cluster::<Epochs<P>>::new(4, seed);
        cluster.network.loss_ppm = 100_000;
        for number in 1..=60 {
            if number % 10 == 0 {
                cluster.cut.clear();
                let isolated = cluster.random_node();
                cluster.isolate(&[isolated.0]);
            }
            cluster.submit_to_all(number % 3 + 1, number);
            for _ in 0..40 {
                cluster.process_events(1);
                let applied_through = |salvaged: &Salvage| last_index_matching_applied(&cluster, salvaged);

                let mut nodes =
                    [1, 2, 3, 4].map(|node| (cluster.node(node).disk(), salvage(cluster.node(node).disk(), &[])));
                nodes.sort_by_key(|(_, own_salvage)| own_salvage.rank);
                for (position, (disk, own_salvage)) in nodes.iter().enumerate() {
                    for (other_disk, other_salvage) in &nodes[..position] {
                        let combined = salvage(disk, std::slice::from_ref(&other_disk.hard));
                        let expected = applied_through(own_salvage).max(applied_through(other_salvage));
                        assert!(applied_through(&combined) >= expected, "seed {seed}, at {} µs", cluster.now);
                        if applied_through(own_salvage) < expected {
                            rescue_count += 1;
                        }
                    }
                }
            }
        }
    }
    rescue_count
}

#[test]
fn pbft_survivors_combine_their_batches() {
    let rescue_count = count_rescues_by_other_survivor::<pbft::Pbft<Switches>>(Salvage::from_pbft);
    assert!(rescue_count > 0 || !sweep::long::is_complete());
}

#[test]
fn hotstuff_survivors_combine_their_blocks() {
    count_rescues_by_other_survivor::<hotstuff::HotStuff<Switches>>(Salvage::from_hotstuff);
}

#[test]
fn hybrid_survivors_combine_their_links() {
    let rescue_count = count_rescues_by_other_survivor::<hybrid::Hybrid<Switches>>(Salvage::from_hybrid);
    assert!(rescue_count > 0 || !sweep::long::is_complete());
}

/// The old leader has missed the switch to PBFT. Its abandoned links give it the higher rank.
#[test]
fn hybrid_salvage_follows_survivor_that_has_switched() {
    let mut cluster = Cluster::<Epochs<hybrid::Hybrid<Switches>>>::new(4, 1);
    cluster.isolate(&[1]);
    cluster.request(node_id(1), &cluster.bundle(1, &[1, 2, 3]));
    for node in [2, 3].repeat(6) {
        cluster.step(node_id(node), Input::Forged { from: node_id(1) });
    }
    cluster.wait_for(20_000, |cluster| cluster.node(2).disk().hard.begun);
    cluster.network.sync = (20_000, 20_000);
    cluster.submit_to_all(2, 1);
    while cluster.applied.is_empty() {
        assert!(cluster.now < 60_000_000, "the request is applied");
        cluster.process_events(1);
    }

    let old_leader = cluster.node(1).disk();
    let switched = cluster.node(2).disk();
    assert!(Salvage::from_hybrid(old_leader, &[]).rank > Salvage::from_hybrid(switched, &[]).rank);
    let combined = Salvage::from_hybrid(old_leader, std::slice::from_ref(&switched.hard));
    assert_eq!(combined.entries[0].payload, cluster.applied[&LogIndex(1)].payload);
    assert_eq!(combined.entries.len(), 1);
}

/// Runs under load until all nodes have logged the entry for which `is_end` holds. No salvage may add a later batch.
/// The cluster runs without the rule that ends the instance, so its leaders keep proposing, as Byzantine ones could.
fn assert_salvage_stops<P: EpochProtocol>(
    cluster: &mut Cluster<Epochs<P>>,
    salvage: Salvager<P::Hard>,
    is_end: fn(&Entry) -> bool,
) {
    let mut salvaged_ends = 0;
    let mut running = vec![1, 2, 3, 4];
    for number in 1..=2_000 {
        cluster.submit_to_all(1, number);
        cluster.run_millis(3);
        running.retain(|node| {
            let disk = cluster.node(*node).disk();
            let salvaged = salvage(disk, &[]);
            let Some(end) = salvaged.entries.iter().find(|entry| is_end(entry)) else { return true };
            // Each batch has its own log time.
            assert!(salvaged.log_time == end.log_time || salvaged.last.index == disk.last_index(), "n{node}");
            let is_beyond_log = end.index > disk.last_index();
            if is_beyond_log {
                salvaged_ends += 1;
            }
            is_beyond_log
        });
        if running.is_empty() {
            break;
        }
    }
    assert!(salvaged_ends > 0);
}

fn assert_salvage_stops_at_membership_change<P: EpochProtocol>(salvage: Salvager<P::Hard>) {
    let mut cluster = Cluster::<Epochs<P>>::without_rule(4, 1, Rule::EpochEndsAtChange);
    cluster.network.delay = (8_000, 8_000);
    // This change is for another epoch, so the salvage continues after it.
    cluster.submit(signed_change(OPERATOR, 7, 1, voter_change(&[], &[4])));
    cluster.run_millis(200);
    cluster.submit(signed_change(OPERATOR, 0, 2, voter_change(&[], &[4])));
    assert_salvage_stops(&mut cluster, salvage, |entry| entry.client == OPERATOR && entry.number.0 == 2);
}

#[test]
fn pbft_salvage_stops_at_end_of_epoch() {
    assert_salvage_stops_at_membership_change::<pbft::Pbft<Switches>>(Salvage::from_pbft);
}

#[test]
fn hotstuff_salvage_stops_at_end_of_epoch() {
    assert_salvage_stops_at_membership_change::<hotstuff::HotStuff<Switches>>(Salvage::from_hotstuff);
}

#[test]
fn hybrid_salvage_stops_at_end_of_epoch() {
    assert_salvage_stops_at_membership_change::<hybrid::Hybrid<Switches>>(Salvage::from_hybrid);
}

#[test]
fn hybrid_salvage_stops_at_end_of_pbft() {
    let mut cluster = Cluster::<Epochs<hybrid::Hybrid<Switches>>>::without_rule(4, 1, Rule::HybridLeaveEndsInstance);
    cluster.network.delay = (8_000, 8_000);
    for node in [2, 3].repeat(6) {
        cluster.step(node_id(node), Input::Forged { from: node_id(4) });
    }
    cluster.wait_for(20_000, |cluster| cluster.messages().any(|message| matches!(message, hybrid::Message::Calm(_))));
    assert_salvage_stops(&mut cluster, Salvage::from_hybrid, |entry| request::is_node(entry.client));
}

/// A lagging replica stores a stable checkpoint before it has fetched that state.
#[test]
fn pbft_salvage_continues_below_unreached_checkpoint() {
    let mut cluster = Cluster::<Epochs<pbft::Pbft<Switches>>>::new(4, 1);
    let mut disks = Vec::new();
    for number in 1..=u64::from(cluster.config.settings.checkpoint_interval) {
        cluster.submit_to_all(1, number);
        cluster.run_millis(200);
        disks.push(cluster.node(2).disk().clone());
    }

    let mut lagging = disks[0].clone();
    lagging.hard.stable.clone_from(&cluster.node(2).disk().hard.stable);
    assert!(lagging.hard.low_watermark() > disks[1].hard.executed);
    assert_eq!(Salvage::from_pbft(&lagging, std::slice::from_ref(&disks[1].hard)).last.index, LogIndex(2));
}

#[test]
fn paxos_salvage_includes_votes_up_to_gap() {
    let mut image = DiskImage::<paxos::HardState>::formatted(
        1,
        node_id(1),
        Membership::from_voters(vec![node_id(1), node_id(2), node_id(3)]),
    );
    assert_eq!(
        Salvage::from_paxos(&image, &[]).check_lost(node_id(1), &[node_id(2), node_id(3)]),
        Err(RetireError::Empty)
    );
    image.log.push(Arc::new(entry(1, 1)));
    for index in [3, 2, 5] {
        image.hard.accepted.push(paxos::Vote { ballot: paxos::Ballot::default(), value: Arc::new(entry(index, 1)) });
    }
    let salvage = Salvage::from_paxos(&image, &[]);
    assert_eq!(Vec::from_iter(salvage.entries.iter().map(|entry| entry.index.0)), [1, 2, 3]);
    assert_eq!(salvage.rank, (1, 3));
    assert_eq!(salvage.check_lost(node_id(1), &[node_id(1), node_id(2)]), Err(RetireError::NotAMember(node_id(1))));
}

/// A deposed leader has the most votes, and so the highest rank. Another survivor has voted for the chosen value.
#[test]
fn paxos_salvage_prefers_highest_ballot_of_all_survivors() {
    let survivor = |node, votes: &[(u64, u64)]| {
        let mut image = DiskImage::<paxos::HardState>::formatted(
            1,
            node_id(node),
            Membership::from_voters((1..=5).map(node_id).collect()),
        );
        for (index, round) in votes {
            let ballot = paxos::Ballot { round: Term(*round), node: node_id(1) };
            let value = Arc::new(Entry { term: ballot.round, ..entry(*index, 1) });
            image.hard.accepted.push(paxos::Vote { ballot, value });
        }
        image
    };
    let deposed = survivor(1, &[(1, 2), (2, 2), (3, 2), (5, 2)]);
    let other = survivor(2, &[(1, 3), (2, 1), (4, 3), (7, 3)]);
    assert!(Salvage::from_paxos(&deposed, &[]).rank > Salvage::from_paxos(&other, &[]).rank);
    let combined = Salvage::from_paxos(&deposed, &[other.hard]);
    assert_eq!(Vec::from_iter(combined.entries.iter().map(|entry| entry.term.0)), [3, 2, 2, 3, 2]);
}
