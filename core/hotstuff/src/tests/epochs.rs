//! HotStuff membership changes under message loss, delay, Byzantine behaviour and crashes.
//!
//! `replica::epoch` has the tests that all protocols share.

use std::collections::BTreeMap;

use quorumscope_base::rules::Rule;
use quorumscope_base::types::{ClientId, LogIndex, Term};
use quorumscope_bft::epoch::{self, InvalidChange};
use quorumscope_bft::request::OPERATOR;
use quorumscope_testing::epochs::{node_ids, signed_change, voter_change};
use quorumscope_testing::{costly_seeds, sample_cases, sweep};

use super::super::{Event, Message};
use super::byzantine::ByzantineCluster as _;
use super::cluster::{
    Cluster, ClusterExt as _, node_id, rules_with, split_envelope, start_cluster_with, use_small_limits,
};
use super::random::RandomFaults as _;

/// A membership change.
struct Change<'a> {
    /// The number of the operator's request.
    number: u64,
    /// The epoch that the change ends.
    epoch: u64,
    promote: &'a [u32],
    remove: &'a [u32],
}

/// The first change of most tests.
const REPLACE_N1_WITH_N5: Change<'static> = Change { number: 1, epoch: 0, promote: &[5], remove: &[1] };

/// The pause between two client requests.
const REQUEST_GAP_MS: u64 = 20;

#[easy_ext::ext]
impl Cluster {
    /// Submits a membership change as the operator.
    fn submit_change(&mut self, change: Change<'_>) {
        let Change { number, epoch, promote, remove } = change;
        self.submit(signed_change(OPERATOR, epoch, number, voter_change(promote, remove)));
    }

    /// Asserts that `nodes` are the voters of `epoch`, have started that epoch, and have the same state.
    #[track_caller]
    fn assert_voters_in_epoch(&self, epoch: u64, nodes: &[u32]) {
        assert_eq!(self.voters(), node_ids(nodes));
        assert!(self.is_in_epoch(epoch));
        assert!(self.has_converged());
    }

    fn epochs_begun_without_state(&self, node: u32) -> usize {
        self.count_epoch_events(node, |event| matches!(event, epoch::Event::Begun { with_state: false, .. }))
    }

    /// The last log index of each epoch.
    fn last_index_by_epoch(&self) -> BTreeMap<u64, LogIndex> {
        let epoch_of = |term: Term| (0..).find(|epoch| term < Term(0).in_instance(epoch + 1)).expect("an epoch");
        self.applied.values().map(|entry| (epoch_of(entry.term), entry.index)).collect()
    }

    /// Calls [`Self::assert_safe`], and asserts that the applied entries have no gaps and that their terms never
    /// decrease.
    #[track_caller]
    fn assert_safe_and_ordered(&self) {
        self.assert_safe();
        self.assert_terms_never_decrease();
        assert!(self.applied.keys().is_sorted_by(|a, b| a.next() == **b), "seed {}", self.seed);
    }
}

/// A cluster of four voters that have executed twenty requests, plus `spares` non-member nodes.
fn cluster_with_spares(spares: u32, seed: u64) -> Cluster {
    let mut cluster =
        start_cluster_with(4, seed, |config| config.settings.checkpoint_interval = 8).with_new_nodes(spares);
    cluster.submit_spaced(1..=20, REQUEST_GAP_MS);
    cluster
}

#[test]
fn replaced_voter_set_tolerates_one_silent_replica() {
    for silent in sample_cases(2..=5_u32) {
        let mut cluster = cluster_with_spares(1, u64::from(silent));
        cluster.submit_change(REPLACE_N1_WITH_N5);
        cluster.run_millis(300);
        cluster.assert_voters_in_epoch(1, &[2, 3, 4, 5]);
        assert_eq!((cluster.incomplete_count(), cluster.epoch(1)), (0, 1), "the removed replica knows the new epoch");

        // One of the new voters falls silent.
        let epoch_end = cluster.node(1).applied();
        cluster.crash(silent);
        cluster.submit_spaced(21..=40, REQUEST_GAP_MS);
        cluster.run_millis(3_000);
        for number in sweep::seeds(41..201) {
            cluster.submit_to_all(1, number);
            cluster.run_millis(2_000);
            assert_eq!(cluster.incomplete_count(), 0, "n{silent} is silent: request {number}");
        }

        cluster.assert_safe_and_ordered();
        assert_eq!(cluster.last_index_by_epoch()[&0], epoch_end);
        assert_eq!(cluster.node(1).applied(), epoch_end, "the removed replica applies nothing more");
        assert_eq!(cluster.applied.len(), 41 + sweep::seeds(41..201).count(), "each request is applied once");
    }
}

#[test]
fn cluster_grows_and_shrinks() {
    let mut cluster = cluster_with_spares(3, 3);

    // Grow to seven voters.
    cluster.submit_change(Change { number: 1, epoch: 0, promote: &[5, 6, 7], remove: &[] });
    cluster.run_millis(400);
    cluster.submit_spaced(21..=30, REQUEST_GAP_MS);
    cluster.run_millis(400);
    cluster.assert_voters_in_epoch(1, &[1, 2, 3, 4, 5, 6, 7]);

    // Crash two of them.
    cluster.crash(1);
    cluster.crash(7);
    cluster.submit_spaced(31..=40, REQUEST_GAP_MS);
    cluster.run_millis(4_000);
    assert_eq!(cluster.incomplete_count(), 0, "two of seven may be silent");

    // Shrink to four voters.
    cluster.submit_change(Change { number: 2, epoch: 1, promote: &[], remove: &[1, 6, 7] });
    cluster.run_millis(4_000);
    cluster.submit_spaced(41..=50, REQUEST_GAP_MS);
    cluster.run_millis(400);
    assert_eq!(cluster.incomplete_count(), 0);
    cluster.assert_voters_in_epoch(2, &[2, 3, 4, 5]);

    // The crashed replicas return after their removal.
    cluster.restart(1);
    cluster.restart(7);
    cluster.run_millis(4_000);
    assert_eq!((cluster.epoch(1), cluster.epoch(7)), (2, 2), "lagging replicas learn of the new epoch");
    cluster.assert_safe_and_ordered();
}

#[test]
fn all_voters_are_replaced_at_once() {
    let mut cluster = cluster_with_spares(4, 4);
    cluster.submit_change(Change { number: 1, epoch: 0, promote: &[5, 6, 7, 8], remove: &[1, 2, 3, 4] });
    cluster.run_millis(500);
    assert_eq!(cluster.incomplete_count(), 0);
    cluster.assert_voters_in_epoch(1, &[5, 6, 7, 8]);
    for node in 5..=8 {
        assert_eq!(cluster.epochs_begun_without_state(node), 1);
        assert_eq!(cluster.count_own_events(node, |event| matches!(event, Event::StateInstalled { .. })), 1, "n{node}");
    }

    // The new voters need none of the old ones, and tolerate one crash.
    for node in 1..=4 {
        cluster.crash(node);
    }
    cluster.crash(6);
    cluster.submit_spaced(21..=60, REQUEST_GAP_MS);
    cluster.run_millis(4_000);
    assert_eq!(cluster.incomplete_count(), 0);
    cluster.assert_safe_and_ordered();
}

/// Of two concurrent membership changes, the one ordered first wins. The other refers to an epoch that has ended.
#[test]
fn one_of_two_concurrent_changes_wins() {
    for seed in sweep::seeds(0..40) {
        let mut cluster = cluster_with_spares(2, seed);
        cluster.submit_change(REPLACE_N1_WITH_N5);
        cluster.submit_change(Change { number: 2, epoch: 0, promote: &[6], remove: &[2] });
        cluster.run_millis(500);
        assert_eq!(cluster.epoch(3), 1, "seed {seed}");
        let voters = cluster.replica(3).members().voters.clone();
        let voters_after_first = vec![node_id(2), node_id(3), node_id(4), node_id(5)];
        let voters_after_second = vec![node_id(1), node_id(3), node_id(4), node_id(6)];
        assert!(voters == voters_after_first || voters == voters_after_second, "seed {seed}: {voters:?}");
        cluster.submit_spaced(21..=25, REQUEST_GAP_MS);
        cluster.run_millis(3_000);
        assert_eq!(
            (cluster.incomplete_count(), cluster.epoch(3)),
            (0, 1),
            "seed {seed}: a late duplicate changes nothing"
        );
        cluster.assert_safe_and_ordered();
    }
}

#[test]
fn invalid_membership_change_is_void() {
    let mut cluster = cluster_with_spares(0, 5);
    cluster.submit_change(Change { number: 1, epoch: 0, promote: &[], remove: &[9] });
    cluster.submit_change(Change { number: 2, epoch: 7, promote: &[5], remove: &[1] });
    cluster.submit_spaced(21..=30, REQUEST_GAP_MS);
    cluster.run_millis(300);
    assert_eq!((cluster.incomplete_count(), cluster.epoch(1)), (0, 0));
    let count_void_changes =
        |reason| cluster.count_epoch_events(1, |event| *event == epoch::Event::ChangeVoid { reason });
    assert_eq!(count_void_changes(InvalidChange::IsNoVoter(node_id(9))), 1);
    assert_eq!(count_void_changes(InvalidChange::OtherEpoch { meant: 7, now: 0 }), 1);
    cluster.assert_safe_and_ordered();
}

#[test]
fn only_operator_can_change_membership() {
    for is_enabled in [true, false] {
        let rules = rules_with(Rule::EpochChangeByOperatorOnly, is_enabled);
        let mut cluster = start_cluster_with(4, 6, |config| config.rules = rules).with_new_nodes(1);
        cluster.submit(signed_change(ClientId(9), 0, 1, voter_change(&[5], &[1])));
        cluster.submit_spaced(1..=10, REQUEST_GAP_MS);
        cluster.run_millis(500);
        assert_eq!(cluster.epoch(2), if is_enabled { 0 } else { 1 });
        assert_eq!(cluster.incomplete_count(), if is_enabled { 1 } else { 0 });
    }
}

/// Blocks after a membership change are not executed, however many are in flight. The next epoch executes their
/// requests exactly once.
#[test]
fn requests_after_epoch_end_execute_once_in_next() {
    let run_scenario = |seed: u64, is_enabled: bool| {
        let mut cluster = start_cluster_with(4, seed, |config| {
            config.settings.max_batch_requests = 2;
            config.rules = rules_with(Rule::EpochEndsAtChange, is_enabled);
        })
        .with_new_nodes(1);

        for number in 1..=20 {
            cluster.submit_to_all(1 + number % 4, number);
            if number == 10 {
                cluster.submit_change(REPLACE_N1_WITH_N5);
                cluster.drop_messages(|_, _, message| matches!(message, Message::Epoch(_)));
            }
            cluster.run_random_duration(4);
        }

        // The epoch proof is delayed, so an instance that fails to stop has time to execute more blocks.
        cluster.run_millis(200);
        cluster.tamper = None;
        cluster.run_millis(2_000);
        cluster.submit_spaced(21..=30, REQUEST_GAP_MS);
        cluster.run_millis(5_000);
        cluster
    };

    let mut next_epoch_requests = 0;
    for seed in sweep::seeds(0..60) {
        let cluster = run_scenario(seed, true);
        cluster.assert_safe_and_ordered();
        assert_eq!(
            (cluster.incomplete_count(), cluster.applied.len()),
            (0, 31),
            "seed {seed}: each request is applied once"
        );
        cluster.assert_voters_in_epoch(1, &[2, 3, 4, 5]);
        let epoch_end = cluster.last_index_by_epoch()[&0];
        let change = cluster.applied.values().find(|entry| entry.client == OPERATOR).expect("the change was executed");
        let last_term = cluster.applied[&epoch_end].term;
        assert_eq!(change.term, last_term, "seed {seed}: no later block is applied");
        next_epoch_requests += cluster.applied.len() as u64 - epoch_end.0;
    }
    assert!(
        next_epoch_requests > 660 || !sweep::is_complete(),
        "only {next_epoch_requests} requests in the next epoch"
    );
    assert!(
        (0..60).any(|seed| !run_scenario(seed, false).has_agreement()),
        "without the rule replicas execute different entries"
    );
}

/// A Byzantine node sends each peer a different final state, and forged proofs of an epoch in which only it votes.
///
/// The new voter follows the first proof that it accepts. `is_forger_first` holds back the honest proofs, so that the
/// attack does not depend on which replica ends the epoch first.
#[test]
fn epoch_link_requires_quorum_signatures() {
    let run_scenario = |seed: u64, is_enabled: bool, is_forger_first: bool| {
        let mut cluster = start_cluster_with(4, seed, |config| {
            config.settings.checkpoint_interval = 8;
            config.rules = rules_with(Rule::EpochLinkOfQuorum, is_enabled);
        })
        .with_new_nodes(1);
        cluster.make_byzantine(vec![node_id(2)]);
        cluster.submit_spaced(1..=10, REQUEST_GAP_MS);
        if is_forger_first {
            cluster.cut = [1, 3, 4].map(|node| (node_id(node), node_id(5))).into();
        }
        cluster.submit_change(REPLACE_N1_WITH_N5);
        cluster.submit_spaced(11..=20, REQUEST_GAP_MS);
        cluster.run_millis(1_000);
        cluster.cut.clear();
        cluster.run_millis(7_000);
        cluster
    };

    let follows_forger =
        |cluster: &Cluster| [1, 3, 4, 5].iter().any(|node| cluster.replica(*node).members().voters == [node_id(2)]);
    for seed in sweep::seeds(0..30) {
        for is_forger_first in [false, true] {
            let cluster = run_scenario(seed, true, is_forger_first);
            cluster.assert_safe_and_ordered();
            assert_eq!(cluster.incomplete_count(), 0, "seed {seed}");
            assert!([1, 3, 4, 5].iter().all(|node| cluster.epoch(*node) == 1), "seed {seed}");
            assert!(!follows_forger(&cluster), "seed {seed}");
        }
    }
    assert!(
        (0..30).any(|seed| follows_forger(&run_scenario(seed, false, true))),
        "without the rule, a replica follows"
    );
}

#[test]
fn crash_during_membership_change_is_safe_and_live() {
    let crash_points = [1, 2, 5].into_iter().flat_map(|node| (1..160).step_by(2).map(move |steps| (node, steps)));
    for (node, steps) in sample_cases(crash_points) {
        let mut cluster =
            start_cluster_with(4, u64::from(steps), |config| config.settings.checkpoint_interval = 4).with_new_nodes(1);
        cluster.network.sync = (100, 4_000);
        cluster.submit_spaced(1..=3, REQUEST_GAP_MS);
        cluster.crash_after = Some((node_id(node), steps));
        cluster.crash(4);
        cluster.submit_change(REPLACE_N1_WITH_N5);
        cluster.submit_spaced(4..=8, 40);
        cluster.run_millis(4_000);
        cluster.assert_safe_and_ordered();
        assert_eq!(cluster.incomplete_count(), 0, "n{node} after {steps} steps");
        assert!([1, 2, 3, 5].iter().all(|voter| cluster.epoch(*voter) == 1), "n{node} after {steps} steps");
    }
}

/// A new voter has no state. It votes at once, and executes only after it has fetched the state.
#[test]
fn new_voter_votes_but_waits_for_state_to_execute() {
    let mut cluster = cluster_with_spares(1, 7);
    cluster.crash(4);

    // Drop all messages to the new voter from the replicas that have the state.
    cluster.cut = [1, 2, 3].map(|node| (node_id(node), node_id(5))).into();
    cluster.submit_change(REPLACE_N1_WITH_N5);
    cluster.run_millis(500);
    assert_eq!((cluster.epoch(2), cluster.epoch(5)), (1, 0), "two of four new voters are not a quorum");
    cluster.submit_to_all(1, 21);
    cluster.run_millis(2_000);
    assert_eq!(cluster.incomplete_count(), 1);

    // The new voter gets everything but the state, so it votes without executing.
    cluster.drop_messages(|_, _, message| matches!(split_envelope(message), (_, Message::Chunk(_))));
    cluster.cut.clear();
    cluster.run_millis(4_000);
    assert_eq!((cluster.epoch(5), cluster.incomplete_count()), (1, 0), "three of four have voted");
    assert_eq!(cluster.node(5).applied(), LogIndex::ZERO);
    cluster.submit_spaced(22..=120, REQUEST_GAP_MS);
    cluster.run_millis(1_000);
    assert_eq!(cluster.incomplete_count(), 0);
    assert_eq!(cluster.node(5).applied(), LogIndex::ZERO);

    // The state arrives.
    cluster.tamper = None;
    cluster.run_millis(4_000);
    cluster.submit_spaced(121..=125, REQUEST_GAP_MS);
    cluster.run_millis(400);
    assert_eq!(cluster.node(5).machine().digest(), cluster.node(2).machine().digest());
    cluster.assert_safe_and_ordered();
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

    const MIN_VOTERS: usize = 4;
    const TARGET_MAX_VOTERS: usize = 7;
    promote.truncate(TARGET_MAX_VOTERS.saturating_sub(voters.len()).max(1));
    remove.truncate((voters.len() + promote.len()).saturating_sub(MIN_VOTERS));
    cluster.submit_change(Change { number, epoch: cluster.newest_epoch(), promote: &promote, remove: &remove });
}

#[test]
fn membership_changes_are_safe_and_live_under_faults() {
    let mut epoch_count = 0;
    let mut starts_without_state = 0;
    for seed in costly_seeds(0..300) {
        let mut cluster = start_cluster_with(4, seed, use_small_limits).with_new_nodes(4);
        let mut change_count = 0;
        cluster.run_fault_rounds(None, |cluster| {
            if cluster.rng.below(6) == 0 {
                change_count += 1;
                submit_random_change(cluster, change_count);
            }
        });
        cluster.heal_and_assert_complete(12_000);
        cluster.assert_safe_and_ordered();
        assert!(cluster.is_in_epoch(cluster.newest_epoch()), "seed {seed}");
        epoch_count += cluster.newest_epoch();
        starts_without_state += (1..=8).map(|node| cluster.epochs_begun_without_state(node)).sum::<usize>();
    }
    assert!(
        (epoch_count > 300 && starts_without_state > 100) || !sweep::long::is_complete(),
        "{epoch_count} epochs, {starts_without_state} without the state"
    );
}
