//! Tests of the byte limit on messages that wait for a write.

use std::sync::Arc;

use quorumscope_testing::adapters::EpochProtocol;
use quorumscope_testing::bundle;
use quorumscope_testing::cluster::{Cluster, node_id};
use quorumscope_testing::entries::entry;

use crate::entry::Entry;
use crate::executor::DurableExecutor;
use crate::machine::kv::KeyValue;
use crate::machine::session::Sessions;
use crate::membership::Membership;
use crate::protocol::Protocol;
use crate::protocols::{hotstuff, hybrid, paxos, pbft};
use crate::replica::epoch::Epochs;
use crate::rules::Switches;
use crate::storage::DiskImage;
use crate::types::{Incarnation, LogIndex, Now, WriteId};

/// The limit is 1,024 payloads of this size.
const PAYLOAD_BYTES: usize = 64 << 10;

/// Only the oldest large messages for the flooded peer are dropped.
fn assert_held_bytes_limited<P: Protocol>(config: &P::Config, small_message: &P::Message, large_message: &P::Message) {
    let image = DiskImage::formatted(1, node_id(1), Membership::from_voters((1..=4).map(node_id).collect()));
    let machine = Sessions::<KeyValue>::default();
    let mut node = DurableExecutor::<P, _>::recover(config, node_id(1), &image, machine, (), 7, Now::default());

    // n2 gets six large messages more than the limit allows, so those numbered 3 to 8 are dropped.
    let sends = [(3, large_message), (2, small_message)].into_iter().chain([(2, large_message); 1_030]);
    for (sequence, (to, message)) in (1..).zip(sends) {
        let after = WriteId { incarnation: Incarnation(0), sequence };
        node.act(|_, out| out.send(node_id(to), message.clone(), Some(after)));
    }
    let held: Vec<_> = node.held_messages().map(|held| held.after.unwrap().sequence).collect();
    assert_eq!(held, Vec::from_iter([1, 2].into_iter().chain(9..=1_032)));
}

/// Tries each message with which a real run transmits a large request, in the envelope of a later epoch.
fn assert_proposals_limited<P: EpochProtocol>() {
    let mut cluster = Cluster::<Epochs<P>>::new(4, 1);
    cluster.submit(bundle(1, &[1], PAYLOAD_BYTES));
    cluster.wait_for(1_000, |cluster| !cluster.applied.is_empty());
    let is_large = |message: &&P::Message| postcard::to_allocvec(message).unwrap().len() > PAYLOAD_BYTES;
    let (mut large_messages, small_messages): (Vec<_>, Vec<_>) = cluster.messages().partition(is_large);
    large_messages.dedup();
    assert!(!large_messages.is_empty());
    for message in large_messages {
        assert_held_bytes_limited::<Epochs<P>>(
            &cluster.config,
            small_messages[0],
            &P::in_later_epoch(1, message.clone()),
        );
    }
}

#[test]
fn held_proposals_have_byte_limit() {
    assert_proposals_limited::<pbft::Pbft<Switches>>();
    assert_proposals_limited::<hotstuff::HotStuff<Switches>>();
    assert_proposals_limited::<hybrid::Hybrid<Switches>>();
}

#[test]
fn held_promises_have_byte_limit() {
    let ballot = paxos::Ballot::default();
    let value = Arc::new(Entry { payload: vec![0; PAYLOAD_BYTES].into(), ..entry(1, 1) });
    let promise = |votes| paxos::Message { ballot, chosen: LogIndex::ZERO, body: paxos::Body::Promise(votes) };
    let config = paxos::Config {
        voters: (1..=4).map(node_id).collect(),
        settings: paxos::Settings::default(),
        rules: Switches::all_on(),
    };
    assert_held_bytes_limited::<paxos::Paxos<Switches>>(
        &config,
        &promise(Vec::new()),
        &promise(vec![paxos::Vote { ballot, value }]),
    );
}
