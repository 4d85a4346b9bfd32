//! Tests of the limits in bytes: checkpoints, the reply cache and the responses to one peer.

use quorumscope_testing::{bundle, sign};

use super::*;
use crate::machine::session::Payload;
use crate::replica::Batch;
use crate::replica::pool::Limits;
use crate::storage::Hard;
use crate::types::{Sequence, Term, WallTime};

/// With this limit, a checkpoint is due after three batches of `write_keys`.
const CHECKPOINT_BYTES: u32 = 500;

fn cluster_with_session<S: TestProtocol>(settings: TestSettings) -> Cluster<S> {
    let mut cluster = Cluster::with_config(4, 1, S::config(settings, Switches::all_on()));
    cluster.submit_to_all(1, 1);
    cluster.complete_all();
    cluster
}

fn checkpoint_bytes_settings() -> TestSettings {
    TestSettings { checkpoint_interval: 8, checkpoint_bytes: CHECKPOINT_BYTES, ..settings(4) }
}

fn reply_bytes_settings(reply_bytes: u32) -> TestSettings {
    TestSettings { limits: Limits { reply_bytes, ..Limits::default() }, ..settings(4) }
}

fn buffer_bytes<S: TestProtocol>(cluster: &Cluster<S>, node: u32, name: &str) -> u64 {
    let mut usage = Vec::new();
    cluster.replica(node).buffers(&mut usage);
    usage.iter().find(|buffer| buffer.name == name).expect("the protocol lists the buffer").bytes
}

/// Overwrites one key `count` times, so that each reply holds the replaced value.
fn overwrite_key<S: TestProtocol>(cluster: &mut Cluster<S>, count: u64) {
    for number in (1..=count).map(|turn| turn * KEY_COUNT) {
        write_keys(cluster, number..number + 1);
    }
    cluster.run_millis(50);
}

under_each_protocol!(checkpoints_by_bytes_survive_restarts_and_transfers);
fn checkpoints_by_bytes_survive_restarts_and_transfers<S: TransferProtocol>() {
    let mut cluster = cluster_with_session::<S>(checkpoint_bytes_settings());
    write_keys(&mut cluster, 2..3);
    cluster.crash(4);
    write_keys(&mut cluster, 3..13);
    cluster.restart(4);
    write_keys(&mut cluster, 13..14);
    cluster.wait_for(10_000, Cluster::has_converged);
    assert!(state_bytes_sent(&mut cluster) > 0, "the peers retain few bytes, so n4 needs a transfer");

    // Each checkpoint now needs the votes of n4 and of the restarted n2.
    cluster.crash(3);
    for number in 14..24 {
        cluster.restart(2);
        write_keys(&mut cluster, number..number + 1);
        cluster.run_millis(200);
        let bytes: usize = cluster.node(1).disk().log.iter().map(|entry| entry.payload.len()).sum();
        assert!(bytes < CHECKPOINT_BYTES as usize, "the log has {bytes} bytes after request {number}");
    }
}

under_each_protocol!(small_limits_survive_random_faults);
fn small_limits_survive_random_faults<S: TransferProtocol>() {
    for seed in costly_seeds(0..60) {
        let snapshot_log_bytes = if seed % 2 == 0 { 0 } else { 30_000 };
        let settings = TestSettings {
            checkpoint_interval: 8,
            checkpoint_bytes: 30,
            snapshot_log_bytes,
            ..reply_bytes_settings(20)
        };
        Cluster::<S>::with_config(4, seed, S::config(settings, Switches::all_on())).run_with_faults(50);
    }
}

under_each_protocol!(entry_shares_payload_with_hard_state);
/// A native store relies on this to write each payload once.
fn entry_shares_payload_with_hard_state<S: TransferProtocol>() {
    let mut cluster = cluster_with_session::<S>(settings(4));
    overwrite_key(&mut cluster, 1);
    let disk = cluster.node(2).disk();
    let mut addresses = Vec::new();
    disk.hard.visit_payloads(&mut |payload| addresses.push(payload.as_ptr()));
    assert!(addresses.contains(&disk.log.last().unwrap().payload.as_ptr()));
}

under_each_protocol!(retry_completes_after_reply_is_evicted);
fn retry_completes_after_reply_is_evicted<S: TransferProtocol>() {
    let mut cluster = cluster_with_session::<S>(reply_bytes_settings(500));
    overwrite_key(&mut cluster, 2);
    let first_reply = cluster.accepted_replies().pop().unwrap();

    // Other clients overwrite the key, and their replies evict the first client's.
    for client in (2..5).map(ClientId) {
        let set = Operation::Set { key: "k0".into(), value: "v".repeat(VALUE_BYTES) }.encode();
        let open = Proposal::open_session(client, RequestNumber(1));
        let set = Proposal::operation(client, RequestNumber(2), LogIndex(0), RequestNumber(0), set);
        let signer = TestSigner(Identity::Client(client));
        cluster.submit(Arc::new(Bundle::signed(CLUSTER, vec![open, set].into(), &signer)));
        cluster.complete_all();
    }

    cluster.assert_bounded(1);
    write_keys(&mut cluster, first_reply.number.0..first_reply.number.0 + 1);
    let second_reply = cluster.accepted_replies().into_iter().find(|reply| reply.number == first_reply.number).unwrap();
    assert!(second_reply.index > first_reply.index, "the request is ordered again");
    assert_eq!(second_reply.result, first_reply.result);
}

under_each_protocol!(closing_session_frees_replies);
fn closing_session_frees_replies<S: TransferProtocol>() {
    let mut cluster = cluster_with_session::<S>(settings(4));
    overwrite_key(&mut cluster, 3);
    assert!(buffer_bytes(&cluster, 1, "reply cache") > 2 * VALUE_BYTES as u64);
    let close = Proposal::new(ClientId(1), RequestNumber(4 * KEY_COUNT), Payload::Close.encode());
    cluster.submit(Arc::new(Bundle::signed(CLUSTER, [close].into(), &TestSigner(Identity::Client(ClientId(1))))));
    cluster.run_millis(100);
    assert_eq!(buffer_bytes(&cluster, 1, "reply cache"), 1, "only the reply to the close remains");
}

under_each_protocol!(budget_limits_replayed_requests_but_not_transfer);
fn budget_limits_replayed_requests_but_not_transfer<S: TransferProtocol>() {
    let cluster_after_transfer = |response_bytes| {
        let settings =
            TestSettings { limits: Limits { response_bytes, ..Limits::default() }, chunk_bytes: 4_096, ..settings(4) };
        let mut cluster = Cluster::<S>::with_config(4, 1, S::config(settings, Switches::all_on()));
        cluster.crash(4);
        let mut cluster = fill_state(cluster);
        cluster.restart(4);
        write_keys(&mut cluster, 1_000..1_001);
        cluster.wait_for(10_000, Cluster::has_converged);
        cluster
    };
    let mut cluster = cluster_after_transfer(20_000);
    assert_eq!(cluster.now, cluster_after_transfer(u32::MAX).now, "the honest transfer takes no longer");

    let requests: Vec<_> = cluster.sent.iter().filter(|(from, ..)| *from == node_id(4)).cloned().collect();
    let mut replay = |pause_ms| {
        cluster.run_millis(pause_ms);
        cluster.sent.clear();
        for (from, _, request) in requests.iter().cycle().take(8 * requests.len()) {
            cluster.deliver(*from, node_id(1), request.clone());
        }
        state_bytes_sent_by(&mut cluster, 1)
    };
    assert!(replay(0) < 4 * STATE_BYTES);
    assert!((1..30_000).contains(&replay(1_000)), "the budget refills at its rate");
}

#[test]
fn pbft_limits_bytes_of_buffered_pre_prepares() {
    let mut cluster = cluster_with_session::<Pbft<Switches>>(checkpoint_bytes_settings());
    let domain = cluster.config.settings.domain();
    for sequence in (8..20).map(Sequence) {
        let batch = Batch::new(Some(WallTime(cluster.now)), vec![bundle(2, &[sequence.0], 1_000)]);
        let value = Arc::new(pbft::Value::new(Term(0), batch));
        let target = pbft::VoteTarget { view: Term(0), sequence, hash: value.hash() };
        let signature = sign(node_id(1), &target.pre_prepare(&domain));
        let pre_prepare = pbft::PrePrepare { view: Term(0), sequence, value, signature };
        cluster.deliver(node_id(1), node_id(2), pbft::Message::PrePrepare(pre_prepare));
    }
    assert_eq!(buffer_bytes(&cluster, 2, "buffered pre-prepares"), 4 * u64::from(CHECKPOINT_BYTES));
}

/// Without checkpoint votes, ordering stops long before the limit in batches, and resumes once the votes arrive.
fn assert_window_fills_by_bytes<S: TransferProtocol>(is_vote: fn(&S::Message) -> bool) {
    let mut cluster = cluster_with_session::<S>(TestSettings { checkpoint_bytes: 100, ..checkpoint_bytes_settings() });
    cluster.tamper = Some(Box::new(move |_, _, message| if is_vote(&message) { Vec::new() } else { vec![message] }));
    write_keys(&mut cluster, 2..6);
    cluster.run_millis(20);
    submit_writes(&mut cluster, 6..7);
    assert!(!cluster.run_until(200, Cluster::all_done));
    cluster.tamper = None;
    cluster.complete_all();
}

#[test]
fn pbft_window_fills_by_bytes() {
    assert_window_fills_by_bytes::<Pbft<Switches>>(|message| matches!(message, pbft::Message::Checkpoint(_)));
}

#[test]
fn hybrid_window_fills_by_bytes() {
    assert_window_fills_by_bytes::<Hybrid<Switches>>(|message| {
        matches!(message, hybrid::Message::Rounds(rounds::Message::Checkpoint(_)))
    });
}

#[test]
fn hotstuff_window_fills_by_bytes() {
    assert_window_fills_by_bytes::<HotStuff<Switches>>(|message| matches!(message, hotstuff::Message::Checkpoint(_)));
}
