//! HotStuff membership changes under message loss, delay, Byzantine behaviour and crashes.
//!
//! `replica::epoch` has the tests that all protocols share.

use std::collections::BTreeMap;

use quorumscope_base::rules::Rule;
use quorumscope_base::types::{ClientId, LogIndex, Term};
use quorumscope_bft::epoch::{self, InvalidChange};
use quorumscope_bft::request::OPERATOR;
use quorumscope_testing::epochs::{signed_change, node_ids, voter_change};
use quorumscope_testing::{costly_seeds, sample_cases, sweep};

use super::super::{Event, Message};
use super::byzantine::ByzantineCluster as _;
use super::cluster::{Cluster, ClusterExt as _, node_id, small_limits, start_with, rules_with, unwrapped};
use super::random::RandomFaults as _;

#[easy_ext::ext]
impl Cluster {
    /// Submits a membership change that ends `epoch`, as the operator's request `number`.
    fn change(&mut self, number: u64, epoch: u64, promote: &[u32], remove: &[u32]) {
        self.submit(signed_change(OPERATOR, epoch, number, voter_change(promote, remove)));
    }

    /// Asserts that `nodes` are the voters of `epoch`, have started that epoch, and have the same state.
    #[track_caller]
    fn assert_voters_in_epoch(&self, epoch: u64, nodes: &[u32]) {
        assert_eq!(self.voters(), node_ids(nodes));
        assert!(self.is_in_epoch(epoch));
        assert!(self.has_converged());
    }

    fn began_without_state(&self, node: u32) -> usize {
        self.count_epoch_events(node, |event| matches!(event, epoch::Event::Begun { with_state: false, .. }))
    }

    /// The last log index of each epoch.
    fn epoch_ends(&self) -> BTreeMap<u64, LogIndex> {
        let epoch_of = |term: Term| (0..).find(|epoch| term < Term(0).in_instance(epoch + 1)).expect("an epoch");
        self.applied.values().map(|entry| (epoch_of(entry.term), entry.index)).collect()
    }

    /// Calls [`Self::check`], and asserts that the applied entries have no gaps and that their terms never decrease.
    #[track_caller]
    fn check_order(&self) {
        self.check();
        self.assert_terms_never_decrease();
        assert!(self.applied.keys().is_sorted_by(|a, b| a.next() == **b), "seed {}", self.seed);
    }
}

/// A cluster of four voters that have executed twenty requests, plus `spares` non-member nodes.
fn cluster_with_spares(spares: u32, seed: u64) -> Cluster {
    let mut cluster = start_with(4, seed, |config| config.settings.checkpoint_interval = 8).with_new_nodes(spares);
    cluster.submit_spaced(1..=20, 20);
    cluster
}

#[test]
fn replaced_voter_set_tolerates_one_silent_replica() {
    for silent in sample_cases(2..=5_u32) {
        let mut cluster = cluster_with_spares(1, u64::from(silent));
        cluster.change(1, 0, &[5], &[1]);
        cluster.run_millis(300);
        cluster.assert_voters_in_epoch(1, &[2, 3, 4, 5]);
        assert_eq!((cluster.incomplete_count(), cluster.epoch(1)), (0, 1), "the removed replica knows the new epoch");
        let end = cluster.node(1).applied();
        cluster.crash(silent);
        cluster.submit_spaced(21..=40, 20);
        cluster.run_millis(3_000);
        for number in sweep::seeds(41..201) {
            cluster.submit_to_all(1, number);
            cluster.run_millis(2_000);
            assert_eq!(cluster.incomplete_count(), 0, "n{silent} is silent: request {number}");
        }
        cluster.check_order();
        assert_eq!(cluster.epoch_ends()[&0], end);
        assert_eq!(cluster.node(1).applied(), end, "the removed replica applies nothing more");
        assert_eq!(cluster.applied.len(), 41 + sweep::seeds(41..201).count(), "each request is applied once");
    }
}

#[test]
fn cluster_grows_and_shrinks() {
    let mut cluster = cluster_with_spares(3, 3);
    cluster.change(1, 0, &[5, 6, 7], &[]);
    cluster.run_millis(400);
    cluster.submit_spaced(21..=30, 20);
    cluster.run_millis(400);
    cluster.assert_voters_in_epoch(1, &[1, 2, 3, 4, 5, 6, 7]);
    cluster.crash(1);
    cluster.crash(7);
    cluster.submit_spaced(31..=40, 20);
    cluster.run_millis(4_000);
    assert_eq!(cluster.incomplete_count(), 0, "two of seven may be silent");
    cluster.change(2, 1, &[], &[1, 6, 7]);
    cluster.run_millis(4_000);
    cluster.submit_spaced(41..=50, 20);
    cluster.run_millis(400);
    assert_eq!(cluster.incomplete_count(), 0);
    cluster.assert_voters_in_epoch(2, &[2, 3, 4, 5]);
    cluster.restart(1);
    cluster.restart(7);
    cluster.run_millis(4_000);
    assert_eq!((cluster.epoch(1), cluster.epoch(7)), (2, 2), "lagging replicas learn of the new epoch");
    cluster.check_order();
}

#[test]
fn all_voters_are_replaced_at_once() {
    let mut cluster = cluster_with_spares(4, 4);
    cluster.change(1, 0, &[5, 6, 7, 8], &[1, 2, 3, 4]);
    cluster.run_millis(500);
    assert_eq!(cluster.incomplete_count(), 0);
    cluster.assert_voters_in_epoch(1, &[5, 6, 7, 8]);
    for node in 5..=8 {
        assert_eq!(cluster.began_without_state(node), 1);
        assert_eq!(cluster.count(node, |event| matches!(event, Event::StateInstalled { .. })), 1, "n{node}");
    }
    for node in 1..=4 {
        cluster.crash(node);
    }
    cluster.crash(6);
    cluster.submit_spaced(21..=60, 20);
    cluster.run_millis(4_000);
    assert_eq!(cluster.incomplete_count(), 0);
    cluster.check_order();
}

/// Of two concurrent membership changes, the one ordered first wins. The other refers to an epoch that has ended.
#[test]
fn one_of_two_concurrent_changes_wins() {
    for seed in sweep::seeds(0..40) {
        let mut cluster = cluster_with_spares(2, seed);
        cluster.change(1, 0, &[5], &[1]);
        cluster.change(2, 0, &[6], &[2]);
        cluster.run_millis(500);
        assert_eq!(cluster.epoch(3), 1, "seed {seed}");
        let voters = cluster.replica(3).members().voters.clone();
        let first = vec![node_id(2), node_id(3), node_id(4), node_id(5)];
        let second = vec![node_id(1), node_id(3), node_id(4), node_id(6)];
        assert!(voters == first || voters == second, "seed {seed}: {voters:?}");
        cluster.submit_spaced(21..=25, 20);
        cluster.run_millis(3_000);
        assert_eq!((cluster.incomplete_count(), cluster.epoch(3)), (0, 1), "seed {seed}: a late duplicate changes nothing");
        cluster.check_order();
    }
}

#[test]
fn invalid_membership_change_is_void() {
    let mut cluster = cluster_with_spares(0, 5);
    cluster.change(1, 0, &[], &[9]);
    cluster.change(2, 7, &[5], &[1]);
    cluster.submit_spaced(21..=30, 20);
    cluster.run_millis(300);
    assert_eq!((cluster.incomplete_count(), cluster.epoch(1)), (0, 0));
    let void = |reason| cluster.count_epoch_events(1, |event| *event == epoch::Event::ChangeVoid { reason });
    assert_eq!(void(InvalidChange::IsNoVoter(node_id(9))), 1);
    assert_eq!(void(InvalidChange::OtherEpoch { meant: 7, now: 0 }), 1);
    cluster.check_order();
}

#[test]
fn only_operator_can_change_membership() {
    for is_enabled in [true, false] {
        let rules = rules_with(Rule::EpochChangeByOperatorOnly, is_enabled);
        let mut cluster = start_with(4, 6, |config| config.rules = rules).with_new_nodes(1);
        cluster.submit(signed_change(ClientId(9), 0, 1, voter_change(&[5], &[1])));
        cluster.submit_spaced(1..=10, 20);
        cluster.run_millis(500);
        assert_eq!(cluster.epoch(2), if is_enabled { 0 } else { 1 });
        assert_eq!(cluster.incomplete_count(), if is_enabled { 1 } else { 0 });
    }
}

/// Blocks after a membership change are not executed, however many are in flight. The next epoch executes their
/// requests exactly once.
#[test]
fn requests_after_epoch_end_execute_once_in_next() {
    let run = |seed: u64, is_enabled: bool| {
        let mut cluster = start_with(4, seed, |config| {
            config.settings.max_batch_requests = 2;
            config.rules = rules_with(Rule::EpochEndsAtChange, is_enabled);
        })
        .with_new_nodes(1);
        for number in 1..=20 {
            cluster.submit_to_all(1 + number % 4, number);
            if number == 10 {
                cluster.change(1, 0, &[5], &[1]);
                cluster.drop_messages(|_, _, message| matches!(message, Message::Epoch(_)));
            }
            cluster.run_random_duration(4);
        }
        // The epoch proof is delayed, so an instance that fails to stop has time to execute more blocks.
        cluster.run_millis(200);
        cluster.tamper = None;
        cluster.run_millis(2_000);
        cluster.submit_spaced(21..=30, 20);
        cluster.run_millis(5_000);
        cluster
    };
    let mut next_epoch_requests = 0;
    for seed in sweep::seeds(0..60) {
        let cluster = run(seed, true);
        cluster.check_order();
        assert_eq!((cluster.incomplete_count(), cluster.applied.len()), (0, 31), "seed {seed}: each request is applied once");
        cluster.assert_voters_in_epoch(1, &[2, 3, 4, 5]);
        let end = cluster.epoch_ends()[&0];
        let change = cluster.applied.values().find(|entry| entry.client == OPERATOR).expect("the change was executed");
        let last = cluster.applied[&end].term;
        assert_eq!(change.term, last, "seed {seed}: no later block is applied");
        next_epoch_requests += cluster.applied.len() as u64 - end.0;
    }
    assert!(next_epoch_requests > 660 || !sweep::is_full_tier(), "only {next_epoch_requests} requests in the next epoch");
    assert!((0..60).any(|seed| !run(seed, false).has_agreement()), "without the rule replicas execute different entries");
}

/// A Byzantine node sends each peer a different final state, and forged proofs of an epoch in which only it votes.
///
/// The new voter follows the first proof that it accepts. `is_forger_first` holds back the honest proofs, so that the
/// attack does not depend on which replica ends the epoch first.
#[test]
fn epoch_link_requires_quorum_signatures() {
    let run = |seed: u64, is_enabled: bool, is_forger_first: bool| {
        let mut cluster = start_with(4, seed, |config| {
            config.settings.checkpoint_interval = 8;
            config.rules = rules_with(Rule::EpochLinkOfQuorum, is_enabled);
        })
        .with_new_nodes(1);
        cluster.make_byzantine(vec![node_id(2)]);
        cluster.submit_spaced(1..=10, 20);
        if is_forger_first {
            cluster.cut = [1, 3, 4].map(|node| (node_id(node), node_id(5))).into();
        }
        cluster.change(1, 0, &[5], &[1]);
        cluster.submit_spaced(11..=20, 20);
        cluster.run_millis(1_000);
        cluster.cut.clear();
        cluster.run_millis(7_000);
        cluster
    };
    let follows_forger =
        |cluster: &Cluster| [1, 3, 4, 5].iter().any(|node| cluster.replica(*node).members().voters == [node_id(2)]);
    for seed in sweep::seeds(0..30) {
        for is_forger_first in [false, true] {
            let cluster = run(seed, true, is_forger_first);
            cluster.check_order();
            assert_eq!(cluster.incomplete_count(), 0, "seed {seed}");
            assert!([1, 3, 4, 5].iter().all(|node| cluster.epoch(*node) == 1), "seed {seed}");
            assert!(!follows_forger(&cluster), "seed {seed}");
        }
    }
    assert!((0..30).any(|seed| follows_forger(&run(seed, false, true))), "without the rule, a replica follows");
}

#[test]
fn crash_during_membership_change_is_safe_and_live() {
    let points = [1, 2, 5].into_iter().flat_map(|node| (1..160).step_by(2).map(move |steps| (node, steps)));
    for (node, steps) in sample_cases(points) {
        let mut cluster =
            start_with(4, u64::from(steps), |config| config.settings.checkpoint_interval = 4).with_new_nodes(1);
        cluster.network.sync = (100, 4_000);
        cluster.submit_spaced(1..=3, 20);
        cluster.crash_after = Some((node_id(node), steps));
        cluster.crash(4);
        cluster.change(1, 0, &[5], &[1]);
        cluster.submit_spaced(4..=8, 40);
        cluster.run_millis(4_000);
        cluster.check_order();
        assert_eq!(cluster.incomplete_count(), 0, "n{node} after {steps} steps");
        assert!([1, 2, 3, 5].iter().all(|other| cluster.epoch(*other) == 1), "n{node} after {steps} steps");
    }
}

/// A new voter has no state. It votes at once, and executes only after it has fetched the state.
#[test]
fn new_voter_votes_but_waits_for_state_to_execute() {
    let mut cluster = cluster_with_spares(1, 7);
    cluster.crash(4);
    // Drop all messages to the new voter from the replicas that have the state.
    cluster.cut = [1, 2, 3].map(|node| (node_id(node), node_id(5))).into();
    cluster.change(1, 0, &[5], &[1]);
    cluster.run_millis(500);
    assert_eq!((cluster.epoch(2), cluster.epoch(5)), (1, 0), "two of four new voters are not a quorum");
    cluster.submit_to_all(1, 21);
    cluster.run_millis(2_000);
    assert_eq!(cluster.incomplete_count(), 1);
    cluster.drop_messages(|_, _, message| matches!(unwrapped(message).1, Message::Chunk(_)));
    cluster.cut.clear();
    cluster.run_millis(4_000);
    assert_eq!((cluster.epoch(5), cluster.incomplete_count()), (1, 0), "three of four have voted");
    assert_eq!(cluster.node(5).applied(), LogIndex::ZERO);
    cluster.submit_spaced(22..=120, 20);
    cluster.run_millis(1_000);
    assert_eq!(cluster.incomplete_count(), 0);
    assert_eq!(cluster.node(5).applied(), LogIndex::ZERO);
    cluster.tamper = None;
    cluster.run_millis(4_000);
    cluster.submit_spaced(121..=125, 20);
    cluster.run_millis(400);
    assert_eq!(cluster.node(5).machine().digest(), cluster.node(2).machine().digest());
    cluster.check_order();
}

/// Submits a random membership change that replaces, adds or removes voters. At least four voters remain.
fn submit_random_change(cluster: &mut Cluster, number: u64) {
    let voters = cluster.voters();
    let mut remove = Vec::new();
    let mut promote = Vec::new();
    for node in cluster.nodes.keys() {
        if cluster.rng.below(3) > 0 {
            continue;
        }
        if voters.contains(node) {
            remove.push(node.0);
        } else {
            promote.push(node.0);
        }
    }
    promote.truncate(7_usize.saturating_sub(voters.len()).max(1));
    remove.truncate((voters.len() + promote.len()).saturating_sub(4));
    cluster.change(number, cluster.newest_epoch(), &promote, &remove);
}

#[test]
fn membership_changes_are_safe_and_live_under_faults() {
    let mut epochs = 0;
    let mut fetched = 0;
    for seed in costly_seeds(0..300) {
        let mut cluster = start_with(4, seed, small_limits).with_new_nodes(4);
        let mut changes = 0;
        cluster.run_fault_rounds(None, |cluster| {
            if cluster.rng.below(6) == 0 {
                changes += 1;
                submit_random_change(cluster, changes);
            }
        });
        cluster.heal_and_finish(12_000);
        cluster.check_order();
        assert!(cluster.is_in_epoch(cluster.newest_epoch()), "seed {seed}");
        epochs += cluster.newest_epoch();
        fetched += (1..=8).map(|node| cluster.began_without_state(node)).sum::<usize>();
    }
    assert!((epochs > 300 && fetched > 100) || !sweep::is_full_tier(), "{epochs} epochs, {fetched} without the state");
}
