//! Tests that a slow state machine causes no view change, threat or state transfer. The first timeout is 300 ms.

use super::*;
use crate::protocol::Protocol as _;
use crate::types::{Term, TimeDelta};

fn cluster_with_checkpoint_ms<P: WindowedProtocol>(
    settings: TestSettings,
    checkpoint_times_ms: [u64; 4],
) -> Cluster<Epochs<P>> {
    let machines = checkpoint_times_ms.map(|checkpoint_ms| MachineFaults { checkpoint_ms, ..MachineFaults::default() });
    let mut cluster = cluster_with_machines(settings, machines);
    cluster.retry_ms = None;
    cluster
}

#[track_caller]
fn assert_undisturbed<P: WindowedProtocol>(cluster: &mut Cluster<Epochs<P>>) {
    cluster.wait_for(60_000, |cluster| cluster.all_done() && cluster.has_converged());
    assert_no_blame(cluster);
    assert_no_transfer(cluster);
}

under_each_protocol!(slow_checkpoints_keep_leader);
fn slow_checkpoints_keep_leader<P: WindowedProtocol>() {
    let by_bytes = TestSettings { checkpoint_interval: 6, checkpoint_bytes: 20, ..settings(4) };
    let runs = [
        (settings(4), [4_000, 3_000, 3_000, 3_000]),
        (settings(4), [3_000, 0, 0, 9_000]),
        (settings(4), [0, 0, 1_000, 1_000]),
        (by_bytes, [2_000, 1_000, 1_300, 1_700]),
    ];
    for (settings, checkpoint_times_ms) in runs {
        let mut cluster = cluster_with_checkpoint_ms::<P>(settings, checkpoint_times_ms);
        submit_paced(&mut cluster, 2..20, 20);
        submit_paced(&mut cluster, 20..70, 150);
        assert_undisturbed(&mut cluster);
    }
}

under_each_protocol!(slowest_replica_compacts_under_load);
fn slowest_replica_compacts_under_load<P: WindowedProtocol>() {
    let mut cluster = cluster_with_checkpoint_ms::<P>(settings(4), [600, 0, 0, 0]);
    submit_paced(&mut cluster, 2..60, 50);
    assert!(stored_snapshot_index(&cluster) > LogIndex(4), "{}", stored_snapshot_index(&cluster));
    assert_undisturbed(&mut cluster);
}

under_each_protocol!(burst_of_slow_commands_keeps_leader);
fn burst_of_slow_commands_keeps_leader<P: WindowedProtocol>() {
    let mut cluster =
        cluster_with_machines::<P>(settings(4), [MachineFaults { apply_ms: 125, ..MachineFaults::default() }; 4]);
    cluster.retry_ms = None;
    submit_paced(&mut cluster, 2..42, 10);
    assert_undisturbed(&mut cluster);
}

under_each_protocol!(crashed_leader_is_replaced_despite_full_window);
fn crashed_leader_is_replaced_despite_full_window<P: WindowedProtocol>() {
    let mut cluster = cluster_with_checkpoint_ms::<P>(settings(4), [1_000; 4]);
    submit_paced(&mut cluster, 2..22, 30);
    assert!(cluster.node(2).log().last_index() < LogIndex(21));
    cluster.crash(1);
    cluster.wait_for(30_000, Cluster::all_done);
    assert!(cluster.has_event(2, P::blames_leader));
}

/// The window fills more often than the timeout expires, so the timer must not restart after each checkpoint.
#[test]
fn censoring_primary_is_replaced_despite_full_window() {
    let mut cluster = cluster_with_checkpoint_ms::<Pbft<Switches>>(settings(4), [200; 4]);
    submit_paced(&mut cluster, 2..22, 10);
    cluster.drop_messages(|_, to, message| to == node_id(1) && matches!(message, pbft::Message::Requests(_)));
    cluster.submit_at(&[2, 3, 4].map(node_id), 2, &[1]);
    submit_paced(&mut cluster, 22..80, 25);
    assert_eq!(cluster.replica(2).status().term, Term(1));
}

fn set_with_ttl<S: TestProtocol>(cluster: &mut Cluster<S>, number: u64, ttl_ms: u64) {
    let client = ClientId(1);
    let set = Operation::SetFor { key: "lease".into(), value: String::new(), ttl: TimeDelta::from_millis(ttl_ms) };
    let proposal = Proposal::operation(client, RequestNumber(number), LogIndex(0), RequestNumber(0), set.encode());
    let signer = TestSigner(Identity::Client(client));
    cluster.submit(Arc::new(Bundle::signed(CLUSTER, [proposal].into_iter().collect(), &signer)));
    cluster.complete_all();
}

/// A long read hides a new expiry from the leader, or the renewal of a lease from two backups.
#[test]
fn unapplied_expiry_keeps_leader() {
    fn assert_keeps_leader<P: WindowedProtocol>() {
        for (readers, first_ttl_ms, second_ttl_ms) in [(&[1][..], 60_000, 200), (&[2, 3], 200, 60_000)] {
            let mut cluster = cluster_with_checkpoint_ms::<P>(settings(4), [0; 4]);
            set_with_ttl(&mut cluster, 2, first_ttl_ms);
            cluster.run_millis(20);
            for reader in readers {
                cluster.occupy_machine(node_id(*reader), 3_000);
            }
            set_with_ttl(&mut cluster, 3, second_ttl_ms);
            cluster.run_millis(4_000);
            assert_undisturbed(&mut cluster);
        }
    }
    assert_keeps_leader::<Pbft<Switches>>();
    assert_keeps_leader::<Hybrid<Switches>>();
}

under_each_protocol!(slow_final_state_of_epoch_is_not_fetched);
fn slow_final_state_of_epoch_is_not_fetched<P: WindowedProtocol>() {
    let mut cluster = cluster_with_checkpoint_ms::<P>(settings(4), [1_000, 1_000, 1_000, 2_000]).with_new_nodes(1);
    end_epoch(&mut cluster);
    cluster.run_millis(6_000);
    assert!(cluster.is_in_epoch(1));
    assert_undisturbed(&mut cluster);
}

#[test]
fn slow_final_state_of_era_is_not_fetched() {
    let mut cluster = cluster_with_checkpoint_ms::<Hybrid<Switches>>(settings(4), [0, 0, 0, 1_000]);
    end_era(&mut cluster);
    cluster.run_millis(6_000);
    assert!(is_in_second_era(&cluster));
    assert_no_transfer(&cluster);
}
