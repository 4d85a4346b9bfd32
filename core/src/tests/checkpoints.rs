//! Tests of checkpoints and state transfer, each run under all three protocols.

use std::ops::Range;
use std::sync::Arc;

use quorumscope_testing::adapters::EpochProtocol;
use quorumscope_testing::adapters::{TestProtocol, TestSettings};
use quorumscope_testing::cluster::{Cluster, MachineFaults, node_id, settings};
use quorumscope_testing::epochs::{signed_change, voter_change};
use quorumscope_testing::{CLUSTER, TestSigner, costly_seeds};

use crate::crypto::Identity;
use crate::entry::Proposal;
use crate::machine::kv::Operation;
use crate::protocol::Input;
use crate::protocols::hotstuff::{self, HotStuff};
use crate::protocols::hybrid::{self, Hybrid, rounds};
use crate::protocols::pbft::{self, Pbft};
use crate::replica::epoch::Epochs;
use crate::replica::request::OPERATOR;
use crate::replica::{Bundle, Chunk};
use crate::rules::Switches;
use crate::types::{ClientId, LogIndex, RequestNumber};

/// The size of the state that `fill_state` creates.
const KEY_COUNT: u64 = 400;
const VALUE_BYTES: usize = 200;
const STATE_BYTES: usize = KEY_COUNT as usize * VALUE_BYTES;

/// A protocol whose state transfer a test can observe.
trait TransferProtocol: TestProtocol<Message: 'static> {
    fn as_chunk(message: &mut Self::Message) -> Option<&mut Chunk>;
}

impl TransferProtocol for Pbft<Switches> {
    fn as_chunk(message: &mut pbft::Message) -> Option<&mut Chunk> {
        if let pbft::Message::Chunk(chunk) = message { Some(chunk) } else { None }
    }
}

impl TransferProtocol for HotStuff<Switches> {
    fn as_chunk(message: &mut hotstuff::Message) -> Option<&mut Chunk> {
        if let hotstuff::Message::Chunk(chunk) = message { Some(chunk) } else { None }
    }
}

impl TransferProtocol for Hybrid<Switches> {
    fn as_chunk(message: &mut hybrid::Message) -> Option<&mut Chunk> {
        match message {
            hybrid::Message::Rounds(rounds::Message::Chunk(chunk)) => Some(chunk),
            hybrid::Message::Bft(message) => Pbft::as_chunk(message),
            _ => None,
        }
    }
}

/// Declares a module that runs the generic test of the same name under each protocol.
macro_rules! under_each_protocol {
    ($test:ident) => {
        mod $test {
            use super::{HotStuff, Hybrid, Pbft, Switches};

            #[test]
            fn pbft() {
                super::$test::<Pbft<Switches>>();
            }

            #[test]
            fn hotstuff() {
                super::$test::<HotStuff<Switches>>();
            }

            #[test]
            fn hybrid() {
                super::$test::<Hybrid<Switches>>();
            }
        }
    };
}

// Declared after the macro, which they use.
mod bytes;
mod divergence;
mod slow_machine;

/// A protocol in the tests of faulty state machines.
trait WindowedProtocol: EpochProtocol<Message: 'static> {
    /// Returns settings like a native node's, but with a window of at most 32 batches.
    fn small_window_config(settings: TestSettings) -> Self::Config;

    /// Whether the event shows that a replica wants to replace its leader.
    fn blames_leader(event: &Self::OwnEvent) -> bool;
}

impl WindowedProtocol for Pbft<Switches> {
    fn small_window_config(settings: TestSettings) -> Self::Config {
        let mut config = Self::config(settings, Switches::all_on());
        config.settings.complain_on_timeout = true;
        config
    }

    fn blames_leader(event: &pbft::Event) -> bool {
        use pbft::Event::{Complained, TimedOut, ViewChangeBegan};
        matches!(event, Complained { .. } | TimedOut { .. } | ViewChangeBegan { .. })
    }
}

impl WindowedProtocol for HotStuff<Switches> {
    fn small_window_config(settings: TestSettings) -> Self::Config {
        let mut config = Self::config(settings, Switches::all_on());
        config.settings.max_blocks = 32;
        config.settings.max_batch_requests = 64;
        config
    }

    fn blames_leader(event: &hotstuff::Event) -> bool {
        matches!(event, hotstuff::Event::TimedOut { .. } | hotstuff::Event::LeaderSkipped { .. })
    }
}

impl WindowedProtocol for Hybrid<Switches> {
    fn small_window_config(settings: TestSettings) -> Self::Config {
        let mut config = Self::config_in_epochs(settings, Switches::all_on());
        config.settings.bft.idle_status = crate::types::TimeDelta::from_secs(2);
        config
    }

    fn blames_leader(event: &hybrid::InnerEvent) -> bool {
        use hybrid::InnerEvent::{Rounds, Switch};
        matches!(event, Rounds(rounds::Event::Wished { .. }) | Switch(hybrid::Event::ThreatChanged { .. }))
    }
}

/// Four replicas with these state machines. Client 1 has opened its session with request 1.
fn cluster_with_machines<P: WindowedProtocol>(
    settings: TestSettings,
    machines: [MachineFaults; 4],
) -> Cluster<Epochs<P>> {
    let mut cluster = Cluster::with_config(4, 1, P::small_window_config(settings));
    cluster.machines = (1..).map(node_id).zip(machines).collect();
    cluster.submit_to_all(1, 1);
    cluster.complete_all();
    cluster
}

/// Submits one request every `pause_ms`, without waiting for the replies.
fn submit_paced<S: TestProtocol>(cluster: &mut Cluster<S>, numbers: Range<u64>, pause_ms: u64) {
    for number in numbers {
        cluster.submit_at(&cluster.voters(), 1, &[number]);
        cluster.run_millis(pause_ms);
    }
}

/// Asks the voters to end the first epoch by adding n5.
fn end_epoch<S: TestProtocol>(cluster: &mut Cluster<S>) {
    let change = signed_change(OPERATOR, 0, 1, voter_change(&[5], &[]));
    for voter in cluster.voters() {
        cluster.request(voter, &change);
    }
}

/// Makes the hybrid switch to PBFT, from which it returns after about two seconds.
fn end_era(cluster: &mut Cluster<Epochs<Hybrid<Switches>>>) {
    for node in [2, 3].repeat(6) {
        cluster.step(node_id(node), Input::Forged { from: node_id(4) });
    }
}

fn is_in_second_era(cluster: &Cluster<Epochs<Hybrid<Switches>>>) -> bool {
    cluster.honest_replicas().all(|node| node.protocol().instance().instance() == 3)
}

#[track_caller]
fn assert_no_blame<P: WindowedProtocol>(cluster: &Cluster<Epochs<P>>) {
    for node in 1..=4 {
        let blame = cluster.own_events(node).find(P::blames_leader);
        assert!(blame.is_none(), "n{node}: {blame:?} with {:?}", cluster.machines);
    }
}

#[track_caller]
fn assert_no_transfer<S: TestProtocol>(cluster: &Cluster<S>) {
    for node in 1..=4 {
        assert_eq!(cluster.node(node).hook.restored, [], "n{node} with {:?}", cluster.machines);
    }
}

/// Submits one bundle that sets a key for each request number.
fn submit_writes<S: TestProtocol>(cluster: &mut Cluster<S>, numbers: Range<u64>) {
    let client = ClientId(1);
    let acknowledged = RequestNumber(numbers.start.saturating_sub(4));
    let set = |number| {
        let set = Operation::Set { key: format!("k{}", number % KEY_COUNT), value: format!("{number:VALUE_BYTES$}") };
        Proposal::operation(client, RequestNumber(number), LogIndex(0), acknowledged, set.encode())
    };
    let signer = TestSigner(Identity::Client(client));
    cluster.submit(Arc::new(Bundle::signed(CLUSTER, numbers.map(set).collect(), &signer)));
}

/// Sets a key for each request number, one batch at a time.
fn write_keys<S: TestProtocol>(cluster: &mut Cluster<S>, numbers: Range<u64>) {
    for number in numbers {
        submit_writes(cluster, number..number + 1);
        cluster.complete_all();
    }
}

/// Sets all keys, and passes some checkpoints. The next request number is 1,000.
fn fill_state<S: TestProtocol>(mut cluster: Cluster<S>) -> Cluster<S> {
    cluster.submit_to_all(1, 1);
    cluster.complete_all();
    for first in (2..KEY_COUNT + 2).step_by(50) {
        submit_writes(&mut cluster, first..first + 50);
        cluster.complete_all();
    }
    write_keys(&mut cluster, 990..1_000);
    cluster
}

/// The bytes of state that `node` has sent.
fn state_bytes_sent_by<S: TransferProtocol>(cluster: &mut Cluster<S>, node: u32) -> usize {
    let sent = cluster.sent.iter_mut().filter(|(from, ..)| *from == node_id(node));
    sent.filter_map(|(.., message)| S::as_chunk(message)).map(|chunk| chunk.data.len()).sum()
}

fn state_bytes_sent<S: TransferProtocol>(cluster: &mut Cluster<S>) -> usize {
    (1..=3).map(|node| state_bytes_sent_by(cluster, node)).sum()
}

under_each_protocol!(returning_replica_fetches_only_changes);
fn returning_replica_fetches_only_changes<S: TransferProtocol>() {
    let mut cluster = fill_state(Cluster::<S>::new(4, 1));
    cluster.crash(4);
    write_keys(&mut cluster, 1_000..1_014);
    cluster.restart(4);
    write_keys(&mut cluster, 1_014..1_015);
    cluster.wait_for(60_000, Cluster::has_converged);
    let bytes = state_bytes_sent(&mut cluster);
    assert!(0 < bytes && bytes < STATE_BYTES / 3, "{bytes} bytes");
}

under_each_protocol!(transfer_outlasts_checkpoints_under_load);
fn transfer_outlasts_checkpoints_under_load<S: TransferProtocol>() {
    let mut cluster = Cluster::<S>::new(4, 1);
    cluster.crash(4);
    let mut cluster = fill_state(cluster);
    cluster.network.delay = (20_000, 25_000);
    cluster.restart(4);
    write_keys(&mut cluster, 1_000..1_060);
    let lagging_applied = cluster.node(4).applied();
    let leader_applied = cluster.node(1).applied();
    assert!(lagging_applied.0 + 4 >= leader_applied.0, "n4 has applied {lagging_applied} of {leader_applied}");
    let bytes = state_bytes_sent(&mut cluster);
    assert!(bytes < 2 * STATE_BYTES, "{bytes} bytes: verified items were fetched again");
}

under_each_protocol!(transfer_completes_despite_forging_peer);
fn transfer_completes_despite_forging_peer<S: TransferProtocol>() {
    let mut cluster = Cluster::<S>::new(4, 1);
    cluster.crash(4);
    let mut cluster = fill_state(cluster);
    cluster.tamper = Some(Box::new(|from, _, mut message| {
        if from == node_id(1)
            && let Some(chunk) = S::as_chunk(&mut message)
        {
            chunk.data = chunk.data.iter().map(|byte| byte ^ 1).collect();
        }
        vec![message]
    }));
    cluster.restart(4);
    write_keys(&mut cluster, 1_000..1_001);
    cluster.wait_for(10_000, Cluster::has_converged);
    assert!(
        0 < state_bytes_sent_by(&mut cluster, 1)
            && state_bytes_sent_by(&mut cluster, 1) < state_bytes_sent(&mut cluster) / 10
    );
}

/// A cluster that stores a stable checkpoint only if the log takes `snapshot_log_bytes` and has outgrown the state.
fn cluster_with_deferred_snapshots<S: TestProtocol>(seed: u64, snapshot_log_bytes: u32) -> Cluster<S> {
    Cluster::with_config(4, seed, S::config(TestSettings { snapshot_log_bytes, ..settings(4) }, Switches::all_on()))
}

fn stored_snapshot_index<S: TestProtocol>(cluster: &Cluster<S>) -> LogIndex {
    cluster.node(1).disk().snapshot.as_ref().map_or(LogIndex::ZERO, |snapshot| snapshot.meta.index)
}

under_each_protocol!(snapshot_waits_until_log_outgrows_state);
fn snapshot_waits_until_log_outgrows_state<S: TransferProtocol>() {
    let mut cluster = fill_state(cluster_with_deferred_snapshots::<S>(1, 1));
    let mut stored = Vec::new();
    for number in 1_000..1_060 {
        write_keys(&mut cluster, number..number + 1);
        stored.push(stored_snapshot_index(&cluster));
    }
    // There are 15 checkpoints. About 20 batches take as much space as the state.
    stored.dedup();
    assert!((3..=5).contains(&stored.len()), "{stored:?}");
}

under_each_protocol!(restarted_replicas_serve_checkpoint_that_was_not_stored);
fn restarted_replicas_serve_checkpoint_that_was_not_stored<S: TransferProtocol>() {
    let mut cluster = cluster_with_deferred_snapshots::<S>(1, u32::MAX);
    cluster.crash(4);
    let mut cluster = fill_state(cluster);
    cluster.run_millis(100);
    assert_eq!(stored_snapshot_index(&cluster), LogIndex::ZERO);
    for node in 1..=4 {
        cluster.restart(node);
    }
    write_keys(&mut cluster, 1_000..1_001);
    cluster.wait_for(10_000, Cluster::has_converged);
    assert!(state_bytes_sent(&mut cluster) > STATE_BYTES);
}

under_each_protocol!(snapshot_that_does_not_fit_blocks_no_checkpoint);
fn snapshot_that_does_not_fit_blocks_no_checkpoint<S: TransferProtocol>() {
    let mut cluster = fill_state(cluster_with_deferred_snapshots::<S>(1, u32::MAX));
    let applied_when_full = cluster.node(1).applied();
    cluster.are_disks_full = true;
    for node in 1..=4 {
        cluster.step(node_id(node), Input::TakeSnapshot);
    }
    // This is more than the window.
    write_keys(&mut cluster, 1_000..1_020);
    assert_eq!(stored_snapshot_index(&cluster), LogIndex::ZERO);
    cluster.are_disks_full = false;
    cluster.run_millis(10);
    assert!(stored_snapshot_index(&cluster) > applied_when_full, "a later checkpoint is stored");
}

under_each_protocol!(deferred_snapshots_survive_random_faults);
fn deferred_snapshots_survive_random_faults<S: TransferProtocol>() {
    for seed in costly_seeds(0..120) {
        cluster_with_deferred_snapshots::<S>(seed, 30_000).run_with_faults(50);
    }
}

/// PBFT begins although the last checkpoint of the two-round protocol is not stored, and recovers from the log.
#[test]
fn snapshot_that_does_not_fit_blocks_no_switch() {
    let mut cluster = cluster_with_deferred_snapshots::<Hybrid<Switches>>(1, u32::MAX);
    cluster.submit_to_all(1, 1);
    cluster.complete_all();
    write_keys(&mut cluster, 2..11);
    cluster.are_disks_full = true;
    for node in [2, 3].repeat(6) {
        cluster.step(node_id(node), Input::Forged { from: node_id(4) });
    }
    cluster
        .wait_for(1_000, |cluster| cluster.honest_replicas().all(|node| node.protocol().phase() == hybrid::Phase::Bft));
    write_keys(&mut cluster, 11..12);
    assert_eq!(stored_snapshot_index(&cluster), LogIndex::ZERO);
    for node in 1..=2 {
        cluster.restart(node);
    }
    write_keys(&mut cluster, 12..24);
    cluster.wait_for(10_000, Cluster::has_converged);
}
