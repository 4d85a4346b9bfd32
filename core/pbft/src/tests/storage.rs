//! Tests of what a replica writes.

use std::collections::BTreeSet;

use quorumscope_base::storage::Hard as _;
use quorumscope_base::types::NodeId;
use quorumscope_testing::bundle;

use super::cluster::{Cluster, ClusterExt as _, SEED};
use crate::Message;

/// The new view proposes the three executed batches again. Their bodies are not written a second time, and are still
/// on disk.
#[test]
fn view_change_writes_no_stored_body() {
    let mut cluster = Cluster::new(4, SEED);
    for number in 1..=3 {
        cluster.submit_to_first_voter(1, &[number]);
        cluster.run_millis(20);
    }
    cluster.crash(1);
    cluster.submit_at(&[2, 3, 4].map(NodeId), 1, &[4]);
    let mut sequences_with_body = BTreeSet::new();
    for _ in 0..1_000 {
        cluster.process_events(1);
        let writes = (2..=4).flat_map(|node| &cluster.node(node).outbox.writes);
        let slots = writes.filter_map(|write| write.hard.as_ref()).flat_map(|hard| &hard.slots);
        sequences_with_body.extend(slots.filter(|(_, slot)| !slot.values.is_empty()).map(|(sequence, _)| sequence.0));
        assert!(cluster.node(2).disk().hard.slots.iter().all(|(_, slot)| slot.values.len() == 1));
    }
    assert!(cluster.all_done() && cluster.view(2) == 1);
    assert_eq!(sequences_with_body, BTreeSet::from([4]));
}

#[test]
fn hard_state_reports_payloads_of_accepted_batches() {
    let mut cluster = Cluster::new(4, SEED);
    cluster.request(NodeId(1), &bundle(1, &[1, 2], 100));
    cluster.run_millis(20);
    assert_eq!(cluster.node(2).disk().hard.payload_bytes(), 200);
}

#[test]
fn body_learned_from_commit_certificate_is_stored() {
    let mut cluster = Cluster::new(4, SEED);
    cluster.drop_messages(|_, to, message| to == NodeId(4) && matches!(message, Message::PrePrepare(_)));
    cluster.submit_to_first_voter(1, &[1]);
    cluster.run_millis(500);
    let (_, slot) = &cluster.node(4).disk().hard.slots[0];
    assert_eq!((cluster.executed(4), slot.accepted, slot.values.len()), (1, None, 1));
}
