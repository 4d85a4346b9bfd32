//! Tests of replicas whose checkpoints differ, and of their recovery with a corrected state machine.

use super::*;
use crate::executor::StopReason;
use crate::protocol::Protocol as _;
use crate::types::Term;

const ONE_DIFFERS: [Option<u8>; 4] = [None, None, None, Some(1)];
const TWO_AGAINST_TWO: [Option<u8>; 4] = [None, None, Some(1), Some(1)];
const ALL_DIFFER: [Option<u8>; 4] = [Some(1), Some(2), Some(3), Some(4)];

fn diverging_cluster<P: WindowedProtocol>(noise: [Option<u8>; 4]) -> Cluster<Epochs<P>> {
    let machines = noise.map(|noise| MachineFaults { noise, ..MachineFaults::default() });
    let mut cluster = cluster_with_machines(settings(4), machines);
    cluster.retry_ms = Some(2_000);
    cluster
}

/// Restarts a replica on its data, with a correct state machine.
fn restart_corrected<S: TestProtocol>(cluster: &mut Cluster<S>, node: u32) {
    assert!(matches!(cluster.node(node).stop_reason(), None | Some(StopReason::Diverged { .. })));
    assert!(cluster.contradictions.is_empty(), "{:?}", cluster.contradictions);
    cluster.machines.remove(&node_id(node));
    cluster.restart(node);
    // The stop and a different vote for a final state are expected.
    cluster.contradictions.clear();
    cluster.promised.retain(|(by, _), _| *by != node_id(node));
}

fn restart_all_corrected<S: TestProtocol>(cluster: &mut Cluster<S>, pause_ms: u64) {
    for node in 1..=4 {
        restart_corrected(cluster, node);
        cluster.run_millis(pause_ms);
    }
}

fn disputed_checkpoints<S: TestProtocol>(cluster: &Cluster<S>) -> [Option<LogIndex>; 4] {
    [1, 2, 3, 4].map(|node| cluster.replica(node).disputed_checkpoint())
}

/// Asserts that all requests complete and are retained, and that nobody is convicted.
#[track_caller]
fn assert_recovers<S: TestProtocol>(cluster: &mut Cluster<S>) {
    cluster.complete_all();
    for number in 100..105 {
        cluster.submit_at(&[1, 2, 3, 4].map(node_id), 1, &[number]);
        cluster.complete_all();
    }
    cluster.wait_for(10_000, Cluster::has_converged);
    cluster.assert_acks_retained(&cluster.accepted_replies());
    assert_eq!(disputed_checkpoints(cluster), [None; 4]);
    assert!(cluster.honest_replicas().all(|node| node.machine().convictions().is_empty()));
}

under_each_protocol!(diverged_replica_stops_and_recovers);
fn diverged_replica_stops_and_recovers<P: WindowedProtocol>() {
    let mut cluster = diverging_cluster::<P>(ONE_DIFFERS);
    submit_paced(&mut cluster, 2..5, 100);
    assert_eq!(cluster.node(4).stop_reason(), Some(&StopReason::Diverged { index: LogIndex(4) }));
    assert_eq!(cluster.node(4).disk().log.len(), 4);
    restart_corrected(&mut cluster, 4);
    assert_recovers(&mut cluster);
    assert_no_transfer(&cluster);
}

under_each_protocol!(false_checkpoint_stops_nobody_else);
fn false_checkpoint_stops_nobody_else<P: WindowedProtocol>() {
    let mut cluster = diverging_cluster::<P>(ONE_DIFFERS);
    // The false vote is among the first three.
    cluster.machines.entry(node_id(3)).or_default().checkpoint_ms = 200;
    submit_paced(&mut cluster, 2..5, 100);
    assert_eq!(disputed_checkpoints(&cluster)[..3], [None; 3]);
    submit_paced(&mut cluster, 5..25, 50);
    assert!(cluster.run_until(10_000, Cluster::all_done));
    assert!((1..=3).all(|node| cluster.node(node).stop_reason().is_none()));
    assert!(stored_snapshot_index(&cluster) > LogIndex::ZERO);
}

/// Submits requests until the window is full, and waits for several timeouts.
fn stalled_cluster<P: WindowedProtocol>(noise: [Option<u8>; 4]) -> Cluster<Epochs<P>> {
    let mut cluster = diverging_cluster::<P>(noise);
    submit_paced(&mut cluster, 2..20, 30);
    cluster.run_millis(1_000);
    assert!(cluster.incomplete_count() > 0);
    assert_eq!(disputed_checkpoints(&cluster), [Some(LogIndex(4)); 4]);
    assert_no_blame(&cluster);
    cluster
}

under_each_protocol!(split_cluster_reports_index_and_recovers);
fn split_cluster_reports_index_and_recovers<P: WindowedProtocol>() {
    for noise in [TWO_AGAINST_TWO, ALL_DIFFER] {
        for pause_ms in [0, 1_000] {
            let mut cluster = stalled_cluster::<P>(noise);
            restart_all_corrected(&mut cluster, pause_ms);
            assert_recovers(&mut cluster);
        }
    }
}

#[test]
fn split_cluster_recovers_during_view_change() {
    let mut cluster = stalled_cluster::<Pbft<Switches>>(ALL_DIFFER);
    cluster.drop_messages(|_, _, message| matches!(message, pbft::Message::NewView(_)));
    for (from, to) in [(1, 3), (2, 3), (1, 4), (2, 4)] {
        cluster.deliver(node_id(from), node_id(to), pbft::Message::Complaint(Term(0)));
    }
    cluster.run_millis(1_000);
    assert_eq!(cluster.replica(1).status().leader, None);
    cluster.tamper = None;
    restart_all_corrected(&mut cluster, 0);
    assert_recovers(&mut cluster);
}

/// Asserts that a differing final state is reported, and corrects the replicas one by one.
fn correct_final_state<S: TestProtocol>(cluster: &mut Cluster<S>, noise: [Option<u8>; 4]) {
    let index = cluster.node(4).applied();
    if noise == ONE_DIFFERS {
        assert_eq!(cluster.node(4).stop_reason(), Some(&StopReason::Diverged { index }));
    } else {
        assert_eq!(disputed_checkpoints(cluster), [Some(index); 4]);
    }
    restart_all_corrected(cluster, 500);
}

under_each_protocol!(epoch_ends_after_correction);
fn epoch_ends_after_correction<P: WindowedProtocol>() {
    for noise in [ONE_DIFFERS, TWO_AGAINST_TWO, ALL_DIFFER] {
        let mut cluster = diverging_cluster::<P>(noise).with_new_nodes(1);
        end_epoch(&mut cluster);
        cluster.run_millis(200);
        correct_final_state(&mut cluster, noise);
        cluster.wait_for(10_000, |cluster| cluster.is_in_epoch(1));
        assert_recovers(&mut cluster);
    }
}

#[test]
fn era_ends_after_correction() {
    for noise in [ONE_DIFFERS, ALL_DIFFER] {
        let mut cluster = diverging_cluster::<Hybrid<Switches>>(noise);
        end_era(&mut cluster);
        cluster.run_millis(3_000);
        correct_final_state(&mut cluster, noise);
        cluster.wait_for(10_000, is_in_second_era);
        assert_recovers(&mut cluster);
    }
}
