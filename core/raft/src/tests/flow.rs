//! Tests for the entry and byte limits on batches, in-flight data and proposals. Tests also run with a very high limit,
//! to show that the limit causes the behaviour.

use proptest::prelude::*;
use quorumscope_base::protocol::{Outcome, Protocol as _, ReadConsistency, Role};
use quorumscope_base::types::{LogIndex, NodeId, RequestNumber};
use quorumscope_testing::sweep;

use super::cluster::Cluster;
use crate::{AppendEntries, Event, Limit, Message};

/// A byte limit that no test reaches.
const UNREACHED_LIMIT: u32 = 1 << 20;

/// Returns the payload lengths of each non-empty AppendEntries request in flight to `node`.
fn appends_in_flight(cluster: &Cluster, node: u32) -> Vec<Vec<usize>> {
    let mut appends = Vec::new();
    for envelope in &cluster.network {
        if envelope.to == NodeId(node)
            && let Message::AppendEntries(append) = &envelope.message
            && !append.entries.is_empty()
        {
            appends.push(payload_lengths(append));
        }
    }
    appends
}

fn payload_lengths(append: &AppendEntries) -> Vec<usize> {
    append.entries.iter().map(|entry| entry.payload.len()).collect()
}

fn overloaded_requests(cluster: &Cluster, node: u32) -> Vec<u64> {
    let responses = cluster.responses(node).into_iter();
    responses.filter(|(_, outcome)| *outcome == Outcome::Overloaded).map(|(number, _)| number.0).collect()
}

#[test]
fn append_respects_byte_limit_except_single_entry() {
    for (byte_limit, expected) in [
        (100, vec![vec![40, 40], vec![40], vec![500], vec![40, 40, 0]]),
        (UNREACHED_LIMIT, vec![vec![40, 40, 40, 500, 40, 40, 0]]),
    ] {
        let mut cluster = Cluster::with_config(3, |config| config.max_bytes_per_append = byte_limit);
        cluster.elect(1);
        cluster.propose_batch(1, &[40, 40, 40, 500, 40, 40, 0]);
        assert_eq!(appends_in_flight(&cluster, 2), expected, "the limit truncates the batch");
    }
}

#[test]
fn byte_window_blocks_until_ack() {
    for (byte_limit, expected) in [(100, vec![vec![40], vec![40]]), (UNREACHED_LIMIT, vec![vec![40]; 5])] {
        let mut cluster = Cluster::with_config(3, |config| {
            (config.max_bytes_in_flight, config.max_bytes_per_append) = (byte_limit, 40);
        });
        cluster.elect(1);
        cluster.propose_batch(1, &[40; 5]);
        assert_eq!(appends_in_flight(&cluster, 2), expected, "the limit delays the entries");

        cluster.deliver_all();
        assert_eq!((cluster.log_terms(2).len(), cluster.commit_index(1)), (6, 6));
    }
}

#[test]
fn byte_window_follows_acknowledged_rate() {
    let mut cluster = Cluster::with_config(3, |_| {});
    cluster.elect(1);
    let entries_in_first_window = |cluster: &mut Cluster| {
        cluster.propose_batch(1, &[32 << 10; 32]);
        let entries = appends_in_flight(cluster, 2).concat().len();
        cluster.deliver_all();
        entries
    };
    assert_eq!(entries_in_first_window(&mut cluster), 4);
    assert_eq!(entries_in_first_window(&mut cluster), 32);

    for _ in 0..30 {
        cluster.fire_timer(1);
        cluster.deliver_all();
    }
    assert_eq!(entries_in_first_window(&mut cluster), 4);
}

#[test]
fn oversized_entry_is_sent_when_window_is_empty() {
    let mut cluster = Cluster::with_config(3, |config| {
        (config.max_bytes_in_flight, config.max_bytes_per_append) = (100, 100);
    });
    cluster.elect(1);
    cluster.propose_batch(1, &[40, 500, 40]);
    assert_eq!(appends_in_flight(&cluster, 2), [[40]]);

    cluster.deliver_all();
    assert_eq!(cluster.log_terms(2).len(), 4);
}

/// `WindowFull` is emitted once while the follower lags, and again only if it catches up and then falls behind.
#[test]
fn full_byte_window_is_reported_once() {
    let mut cluster = Cluster::with_config(3, |config| {
        (config.max_bytes_in_flight, config.max_bytes_per_append) = (100, 40);
    });
    cluster.elect(1);
    let report_count = |cluster: &Cluster| {
        let is_window_full =
            |event: &&Event| matches!(event, Event::WindowFull { follower, .. } if *follower == NodeId(2));
        let reports: Vec<Event> = cluster.node(1).hook.events.iter().filter(is_window_full).cloned().collect();
        assert!(
            reports.iter().all(|event| *event == Event::WindowFull { follower: NodeId(2), limit: Limit::Bytes(100) })
        );
        reports.len()
    };
    for _ in 0..9 {
        cluster.propose_batch(1, &[40]);
    }
    assert_eq!(report_count(&cluster), 1);

    cluster.deliver_all();
    assert_eq!((report_count(&cluster), cluster.log_terms(2).len()), (1, 10));
    cluster.propose_batch(1, &[40; 3]);
    assert_eq!(report_count(&cluster), 2);
}

#[test]
fn full_entry_window_is_reported() {
    let mut cluster = Cluster::with_config(3, |config| config.max_entries_in_flight = 2);
    cluster.elect(1);
    cluster.propose_batch(1, &[1; 3]);
    assert!(
        cluster.has_event(1, |event| *event == Event::WindowFull { follower: NodeId(3), limit: Limit::Entries(2) })
    );
}

/// Known pitfall: a commit must release the uncommitted bytes, or the leader rejects proposals forever.
#[test]
fn uncommitted_byte_limit_rejects_until_commit() {
    for (byte_limit, expected) in [(100, vec![3]), (UNREACHED_LIMIT, vec![])] {
        let mut cluster = Cluster::with_config(3, |config| {
            (config.max_uncommitted_bytes, config.max_entry_bytes) = (byte_limit, 100);
        });
        cluster.elect(1);
        for _ in 0..2 {
            cluster.propose_batch(1, &[40]);
        }

        cluster.propose_batch(1, &[40]);
        assert_eq!(overloaded_requests(&cluster, 1), expected, "the limit rejects the proposal");
        let limit = Some(Limit::Bytes(100));
        let is_limit_rejection = |event: &Event| matches!(event, Event::ProposalRejected { limit: reported_limit, .. } if *reported_limit == limit);
        assert_eq!(cluster.has_event(1, is_limit_rejection), byte_limit == 100);

        for _ in 0..5 {
            cluster.deliver_all();
            cluster.propose_batch(1, &[100]);
        }
        assert_eq!(overloaded_requests(&cluster, 1), expected, "committed entries no longer count");
    }
}

#[test]
fn leader_reports_bytes_of_pending_reads_and_commands() {
    let buffers = |cluster: &Cluster| {
        let mut usage = Vec::new();
        cluster.node(1).protocol().buffers(&mut usage);
        Vec::from_iter(usage.iter().map(|buffer| (buffer.name, buffer.bytes)))
    };
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.read(1, ReadConsistency::Index);
    cluster.propose_batch(1, &[40, 2]);
    assert_eq!(buffers(&cluster), [("pending reads", 1), ("uncommitted commands", 42)]);

    cluster.deliver_all();
    assert_eq!(buffers(&cluster), [("pending reads", 0), ("uncommitted commands", 0)]);
}

/// Uncommitted entries of older leaders count at the new leader too.
#[test]
fn new_leader_counts_inherited_uncommitted_bytes() {
    let mut cluster = Cluster::with_config(3, |config| {
        (config.max_uncommitted_bytes, config.max_entry_bytes) = (100, 100);
    });
    cluster.elect(1);
    cluster.propose_batch(1, &[80]);
    cluster.deliver_where(|envelope| envelope.to == NodeId(2));
    cluster.expire_vote_leases();
    cluster.fire_timer(2);
    cluster.deliver_where(|envelope| !matches!(envelope.message, Message::AppendEntries(_)));
    assert_eq!((cluster.role(2), cluster.commit_index(2)), (Role::Leader, 1));

    let number = cluster.propose_batch(2, &[21]);
    assert_eq!(overloaded_requests(&cluster, 2), [number.0]);
    cluster.fire_timer(2);
    cluster.deliver_all();
    cluster.propose_batch(2, &[100]);
    assert_eq!((overloaded_requests(&cluster, 2).len(), cluster.log_terms(2).len()), (1, 4));
}

/// A prefix of an oversized batch is accepted. If the whole batch were rejected, retries could never succeed.
#[test]
fn batch_is_accepted_up_to_limit() {
    for (entries, bytes) in [(3, 100), (9, 35)] {
        let mut cluster = Cluster::with_config(3, |config| {
            (config.max_uncommitted, config.max_uncommitted_bytes, config.max_entry_bytes) = (entries, bytes, 10);
        });
        cluster.elect(1);
        cluster.propose_batch(1, &[10; 5]);
        assert_eq!((overloaded_requests(&cluster, 1), cluster.log_terms(1).len()), (vec![4, 5], 4));
    }
}

#[test]
fn oversized_command_is_rejected_individually() {
    for (byte_limit, expected) in [(100, 3), (UNREACHED_LIMIT, 4)] {
        let mut cluster = Cluster::with_config(3, |config| config.max_entry_bytes = byte_limit);
        cluster.elect(1);
        cluster.propose_batch(1, &[100, 101, 7]);
        let too_large = [(RequestNumber(2), Outcome::TooLarge { bytes: 101, limit: 100 })];
        assert_eq!(cluster.responses(1), too_large[..usize::from(byte_limit == 100)]);
        assert_eq!(cluster.log_terms(1).len(), expected, "the limit rejects the proposal");
    }
}

/// A random action on a cluster with a stable leader.
#[derive(Clone, Debug)]
enum Step {
    Propose(Vec<usize>),
    /// Delivers the message at this position in the network queue.
    Deliver(usize),
    Lose(usize),
    Duplicate(usize),
    Heartbeat,
    /// Compacts the leader's log.
    Compact,
    Restart(u32),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        4 => prop::collection::vec(0_usize..60, 1..6).prop_map(Step::Propose),
        12 => (0_usize..40).prop_map(Step::Deliver),
        2 => (0_usize..40).prop_map(Step::Lose),
        1 => (0_usize..40).prop_map(Step::Duplicate),
        2 => Just(Step::Heartbeat),
        1 => Just(Step::Compact),
        1 => (2_u32..4).prop_map(Step::Restart),
    ];
    prop::collection::vec(step, 1..120)
}

fn apply_step(cluster: &mut Cluster, step: &Step) {
    let wrap = |position: usize, cluster: &Cluster| position % cluster.network.len().max(1);
    match step {
        Step::Propose(lengths) => {
            cluster.propose_batch(1, lengths);
        }
        Step::Deliver(position) => {
            if let Some(envelope) = cluster.network.remove(wrap(*position, cluster)) {
                cluster.deliver_envelope(envelope);
            }
        }

        Step::Lose(position) => {
            cluster.network.remove(wrap(*position, cluster));
        }
        Step::Duplicate(position) => {
            let copy = cluster.network.get(wrap(*position, cluster)).cloned();
            cluster.network.extend(copy);
        }
        Step::Heartbeat => cluster.fire_timer(1),
        Step::Compact => cluster.take_snapshot(1),
        Step::Restart(node) => cluster.restart(NodeId(*node)),
    }
}

const WINDOW_ENTRIES: u64 = 6;
const WINDOW_BYTES: usize = 100;
const APPEND_ENTRIES: usize = 4;
const APPEND_BYTES: usize = 70;

/// Checks that every in-flight window and request is within its limits, except for a single oversized entry.
fn check_limits(cluster: &Cluster) -> Result<(), TestCaseError> {
    let leader = cluster.node(1).protocol();
    for progress in leader.status().progress {
        if !progress.probing && progress.snapshot.is_none() {
            let indexes = (progress.matched.0 + 1)..progress.next.0;
            let sent_entries = indexes.clone().filter_map(|index| leader.log().get(LogIndex(index)));
            let bytes: usize = sent_entries.map(|entry| entry.payload.len()).sum();
            let entries = indexes.end - indexes.start;
            let is_within_limits =
                entries <= WINDOW_ENTRIES && (bytes <= WINDOW_BYTES || has_single_payload(leader, indexes));
            prop_assert!(is_within_limits, "{entries} entries with {bytes} bytes in flight to {}", progress.node);
        }
    }

    for envelope in &cluster.network {
        if let Message::AppendEntries(append) = &envelope.message {
            let sizes = payload_lengths(append);
            let is_within_limits = sizes.len() <= APPEND_ENTRIES && sizes.iter().sum::<usize>() <= APPEND_BYTES;
            prop_assert!(is_within_limits || sizes.len() == 1, "an append of {sizes:?}");
        }
    }
    Ok(())
}

/// Whether at most one of the entries at `indexes` has a payload.
fn has_single_payload(leader: &crate::Raft<crate::Switches>, indexes: std::ops::Range<u64>) -> bool {
    let entries = indexes.filter_map(|index| leader.log().get(LogIndex(index)));
    entries.filter(|entry| !entry.payload.is_empty()).count() <= 1
}

proptest! {
    #![proptest_config(quorumscope_testing::property_config!(sweep::cases(400)))]

    /// Limits hold under message loss, duplication and delay, compaction and restarts. Once the network recovers, every
    /// follower catches up.
    #[test]
    fn flow_control_respects_windows_and_loses_nothing(steps in steps()) {
        let mut cluster = Cluster::with_config(3, |config| {
            config.check_quorum = false;
            (config.max_entries_in_flight, config.max_bytes_in_flight) = (WINDOW_ENTRIES as u32, WINDOW_BYTES as u32);
            (config.max_entries_per_append, config.max_bytes_per_append) = (APPEND_ENTRIES as u32, APPEND_BYTES as u32);
            (config.snapshots.retained_entries, config.snapshots.chunk_bytes) = (1, 4);
            (config.max_uncommitted_bytes, config.max_entry_bytes) = (400, 400);
        });
        cluster.elect(1);
        for step in &steps {
            apply_step(&mut cluster, step);
            check_limits(&cluster)?;
        }

        for _ in 0..3 {
            cluster.fire_timer(1);
            cluster.deliver_all();
        }
        prop_assert_eq!(cluster.role(1), Role::Leader);

        let last = cluster.last_index(1);
        let status = cluster.node(1).protocol().status();
        prop_assert!((1..=3).all(|node| cluster.last_index(node) == last && cluster.commit_index(node) == last));
        prop_assert!(status.progress.iter().all(|progress| progress.matched.0 == last && !progress.probing));
        cluster.propose_batch(1, &[400]);
        cluster.deliver_all();
        prop_assert_eq!(cluster.last_index(2), last + 1, "all bytes are released");
    }
}
