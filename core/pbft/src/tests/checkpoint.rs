//! Tests of checkpoint votes and of the window that they advance (§4.3).

use quorumscope_base::crypto::Signature;
use quorumscope_base::types::{NodeId, Sequence};

use super::cluster::{Cluster, ClusterExt as _, LoneReplica, SEED};
use super::messages::{committed_batch, stable_checkpoint};
use crate::slots::Slots;
use crate::{Event, IgnoreReason, Message};

/// Until it has executed a batch, a replica cannot know whether a checkpoint is due by bytes.
#[test]
fn unscheduled_checkpoint_is_rejected_only_after_execution() {
    let mut backup = LoneReplica::new(4);
    backup.receive(1, committed_batch(1));
    let malformed = Event::Ignored { from: NodeId(3), reason: IgnoreReason::Malformed };
    for (sequence, is_rejected) in [(1, true), (2, false)] {
        let vote = Message::Checkpoint(Box::new((stable_checkpoint(sequence).checkpoint, Signature([0; 64]))));
        assert_eq!(backup.receive(3, vote).contains(&malformed), is_rejected);
    }
}

#[test]
fn primary_proposes_nothing_above_high_watermark() {
    let mut cluster = Cluster::new(4, SEED);
    cluster.drop_messages(|_, _, message| matches!(message, Message::Checkpoint(_)));
    for number in 1..=18 {
        cluster.submit_to_first_voter(1, &[number]);
        cluster.run_millis(10);
    }
    let proposed = cluster.messages().filter_map(Message::value).map(|(sequence, _)| sequence);
    assert_eq!(proposed.max(), Some(Sequence(16)));
}

/// The fourth batch ends the instance, at a sequence number where a checkpoint is due.
#[test]
fn ended_instance_neither_executes_nor_signs_final_checkpoint() {
    let mut cluster = Cluster::new(4, SEED);
    for node in 1..=4 {
        cluster.act(NodeId(node), |replica, _, _| replica.ends_with(|value, _| value.batch().len() == 2, None));
    }
    let batches: [&[u64]; 5] = [&[1], &[2], &[3], &[4, 5], &[6]];
    for numbers in batches {
        cluster.submit_to_first_voter(1, numbers);
        cluster.run_millis(20);
    }
    assert_eq!(cluster.executed(2), 4);
    assert!(cluster.replica(2).final_state().is_some());
    assert!(!cluster.messages().any(|message| matches!(message, Message::Checkpoint(_))));
}

#[test]
fn slots_can_be_discarded_one_at_a_time() {
    let mut slots = Slots::after(Sequence(4));
    slots.at(Sequence(6));
    for (through, remaining_slots) in [(4, 2), (5, 1), (6, 0)] {
        slots.drop_through(Sequence(through));
        assert_eq!(slots.len(), remaining_slots);
    }
}
