//! Tests for the entry and byte limits on batches, in-flight data and proposals. Tests also run with a very high limit,
//! to show that the limit causes the behaviour.

use proptest::prelude::*;
use quorumscope_base::protocol::{Input, Outcome, Protocol as _, ReadConsistency, Role};
use quorumscope_base::types::{NodeId, RequestNumber};
use quorumscope_testing::sweep;

use super::cluster::{Cluster, n};
use crate::{AppendEntries, Event, Limit, Message};

const FAR: u32 = 1 << 20;

/// Returns the payload lengths of each non-empty AppendEntries request in flight to `node`.
fn in_flight(cluster: &Cluster, node: u32) -> Vec<Vec<usize>> {
    let to = |envelope: &&super::cluster::Envelope| envelope.to == n(node);
    let appends = cluster.network.iter().filter(to).filter_map(|envelope| match &envelope.message {
        Message::AppendEntries(append) if !append.entries.is_empty() => Some(lengths(append)),
        _ => None,
    });
    appends.collect()
}

fn lengths(append: &AppendEntries) -> Vec<usize> {
    append.entries.iter().map(|entry| entry.payload.len()).collect()
}

fn rejected(cluster: &Cluster, node: u32) -> Vec<u64> {
    let responses = cluster.responses(node).into_iter();
    responses.filter(|(_, outcome)| *outcome == Outcome::Overloaded).map(|(number, _)| number.0).collect()
}

#[test]
fn append_respects_byte_limit_except_single_entry() {
    for (bound, expected) in
        [(100, vec![vec![40, 40], vec![40], vec![500], vec![40, 40, 0]]), (FAR, vec![vec![40, 40, 40, 500, 40, 40, 0]])]
    {
        let mut cluster = Cluster::with(3, |config| config.max_bytes_per_append = bound);
        cluster.elect(1);
        cluster.propose_batch(1, &[40, 40, 40, 500, 40, 40, 0]);
        assert_eq!(in_flight(&cluster, 2), expected, "the limit truncates the batch");
    }
}

#[test]
fn byte_window_blocks_until_ack() {
    for (bound, expected) in [(100, vec![vec![40], vec![40]]), (FAR, vec![vec![40]; 5])] {
        let mut cluster = Cluster::with(3, |config| {
            (config.max_bytes_in_flight, config.max_bytes_per_append) = (bound, 40);
        });
        cluster.elect(1);
        cluster.propose_batch(1, &[40; 5]);
        assert_eq!(in_flight(&cluster, 2), expected, "the limit delays the entries");
        cluster.deliver();
        assert_eq!((cluster.terms(2).len(), cluster.commit(1)), (6, 6));
    }
}

#[test]
fn oversized_entry_is_sent_when_window_is_empty() {
    let mut cluster = Cluster::with(3, |config| {
        (config.max_bytes_in_flight, config.max_bytes_per_append) = (100, 100);
    });
    cluster.elect(1);
    cluster.propose_batch(1, &[40, 500, 40]);
    assert_eq!(in_flight(&cluster, 2), [[40]]);
    cluster.deliver();
    assert_eq!(cluster.terms(2).len(), 4);
}

/// `WindowFull` is emitted once while the follower lags, and again only if it catches up and then falls behind.
#[test]
fn full_byte_window_is_reported_once() {
    let mut cluster = Cluster::with(3, |config| {
        (config.max_bytes_in_flight, config.max_bytes_per_append) = (100, 40);
    });
    cluster.elect(1);
    let told = |cluster: &Cluster| {
        let full = |event: &&Event| matches!(event, Event::WindowFull { follower, .. } if *follower == n(2));
        let notes: Vec<Event> = cluster.node(1).hook.events.iter().filter(full).cloned().collect();
        assert!(notes.iter().all(|event| *event == Event::WindowFull { follower: n(2), limit: Limit::Bytes(100) }));
        notes.len()
    };
    for _ in 0..9 {
        cluster.propose_batch(1, &[40]);
    }
    assert_eq!(told(&cluster), 1);
    cluster.deliver();
    assert_eq!((told(&cluster), cluster.terms(2).len()), (1, 10));
    cluster.propose_batch(1, &[40; 3]);
    assert_eq!(told(&cluster), 2);
}

#[test]
fn full_entry_window_is_reported() {
    let mut cluster = Cluster::with(3, |config| config.max_entries_in_flight = 2);
    cluster.elect(1);
    cluster.propose_batch(1, &[1; 3]);
    assert!(cluster.has_event(1, |event| *event == Event::WindowFull { follower: n(3), limit: Limit::Entries(2) }));
}

/// Known pitfall: a commit must release the uncommitted bytes, or the leader rejects proposals forever.
#[test]
fn uncommitted_byte_limit_rejects_until_commit() {
    for (bound, expected) in [(100, vec![3]), (FAR, vec![])] {
        let mut cluster = Cluster::with(3, |config| {
            (config.max_uncommitted_bytes, config.max_entry_bytes) = (bound, 100);
        });
        cluster.elect(1);
        for _ in 0..2 {
            cluster.propose_batch(1, &[40]);
        }
        cluster.propose_batch(1, &[40]);
        assert_eq!(rejected(&cluster, 1), expected, "the limit rejects the proposal");
        let limit = Some(Limit::Bytes(100));
        let noted = |event: &Event| matches!(event, Event::ProposalRejected { limit: found, .. } if *found == limit);
        assert_eq!(cluster.has_event(1, noted), bound == 100);
        for _ in 0..5 {
            cluster.deliver();
            cluster.propose_batch(1, &[100]);
        }
        assert_eq!(rejected(&cluster, 1), expected, "committed entries no longer count");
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
    cluster.deliver();
    assert_eq!(buffers(&cluster), [("pending reads", 0), ("uncommitted commands", 0)]);
}

/// Uncommitted entries of older leaders count at the new leader too.
#[test]
fn new_leader_counts_inherited_uncommitted_bytes() {
    let mut cluster = Cluster::with(3, |config| {
        (config.max_uncommitted_bytes, config.max_entry_bytes) = (100, 100);
    });
    cluster.elect(1);
    cluster.propose_batch(1, &[80]);
    cluster.deliver_where(|envelope| envelope.to == n(2));
    cluster.advance(quorumscope_base::types::TimeDelta::from_millis(400));
    cluster.time_out(2);
    cluster.deliver_where(|envelope| !matches!(envelope.message, Message::AppendEntries(_)));
    assert_eq!((cluster.role(2), cluster.commit(2)), (Role::Leader, 1));
    let number = cluster.propose_batch(2, &[21]);
    assert_eq!(rejected(&cluster, 2), [number.0]);
    cluster.time_out(2);
    cluster.deliver();
    cluster.propose_batch(2, &[100]);
    assert_eq!((rejected(&cluster, 2).len(), cluster.terms(2).len()), (1, 4));
}

/// A prefix of an oversized batch is accepted. If the whole batch were rejected, retries could never succeed.
#[test]
fn batch_is_accepted_up_to_limit() {
    for (entries, bytes) in [(3, 100), (9, 35)] {
        let mut cluster = Cluster::with(3, |config| {
            (config.max_uncommitted, config.max_uncommitted_bytes, config.max_entry_bytes) = (entries, bytes, 10);
        });
        cluster.elect(1);
        cluster.propose_batch(1, &[10; 5]);
        assert_eq!((rejected(&cluster, 1), cluster.terms(1).len()), (vec![4, 5], 4));
    }
}

#[test]
fn oversized_command_is_rejected_individually() {
    for (bound, expected) in [(100, 3), (FAR, 4)] {
        let mut cluster = Cluster::with(3, |config| config.max_entry_bytes = bound);
        cluster.elect(1);
        cluster.propose_batch(1, &[100, 101, 7]);
        let told = [(RequestNumber(2), Outcome::TooLarge { bytes: 101, limit: 100 })];
        assert_eq!(cluster.responses(1), told[..usize::from(bound == 100)]);
        assert_eq!(cluster.terms(1).len(), expected, "the limit rejects the proposal");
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

fn execute(cluster: &mut Cluster, step: &Step) {
    let index = |index: usize, cluster: &Cluster| index % cluster.network.len().max(1);
    match step {
        Step::Propose(lengths) => {
            cluster.propose_batch(1, lengths);
        }
        Step::Deliver(at) => {
            if let Some(envelope) = cluster.network.remove(index(*at, cluster)) {
                cluster.step(envelope.to, Input::Receive { from: envelope.from, message: envelope.message });
            }
        }
        Step::Lose(at) => {
            cluster.network.remove(index(*at, cluster));
        }
        Step::Duplicate(at) => {
            let copy = cluster.network.get(index(*at, cluster)).cloned();
            cluster.network.extend(copy);
        }
        Step::Heartbeat => cluster.time_out(1),
        Step::Compact => cluster.snapshot(1),
        Step::Restart(node) => cluster.restart(NodeId(*node)),
    }
}

const WINDOW: (u64, usize) = (6, 100);
const APPEND: (usize, usize) = (4, 70);

/// Checks that every in-flight window and request is within its limits, except for a single oversized entry.
fn holds_bounds(cluster: &Cluster) -> Result<(), TestCaseError> {
    let leader = cluster.node(1).protocol();
    for progress in leader.status().progress {
        if !progress.probing && progress.snapshot.is_none() {
            let out = (progress.matched.0 + 1)..progress.next.0;
            let sizes = out.clone().filter_map(|index| leader.log().get(quorumscope_base::types::LogIndex(index)));
            let bytes: usize = sizes.map(|entry| entry.payload.len()).sum();
            let entries = out.end - out.start;
            let within = entries <= WINDOW.0 && (bytes <= WINDOW.1 || alone(leader, out));
            prop_assert!(within, "{entries} entries with {bytes} bytes in flight to {}", progress.node);
        }
    }
    for envelope in &cluster.network {
        if let Message::AppendEntries(append) = &envelope.message {
            let sizes = lengths(append);
            let within = sizes.len() <= APPEND.0 && sizes.iter().sum::<usize>() <= APPEND.1;
            prop_assert!(within || sizes.len() == 1, "an append of {sizes:?}");
        }
    }
    Ok(())
}

/// Whether all bytes belong to one entry.
fn alone(leader: &crate::Raft<crate::Switches>, out: std::ops::Range<u64>) -> bool {
    let sizes = out.filter_map(|index| leader.log().get(quorumscope_base::types::LogIndex(index)));
    sizes.filter(|entry| !entry.payload.is_empty()).count() <= 1
}

proptest! {
    #![proptest_config(quorumscope_testing::property_config!(sweep::cases(400)))]

    /// Limits hold under message loss, duplication and delay, compaction and restarts. Once the network recovers, every
    /// follower catches up.
    #[test]
    fn flow_control_respects_windows_and_loses_nothing(steps in steps()) {
        let mut cluster = Cluster::with(3, |config| {
            config.check_quorum = false;
            (config.max_entries_in_flight, config.max_bytes_in_flight) = (WINDOW.0 as u32, WINDOW.1 as u32);
            (config.max_entries_per_append, config.max_bytes_per_append) = (APPEND.0 as u32, APPEND.1 as u32);
            (config.snapshots.retained_entries, config.snapshots.chunk_bytes) = (1, 4);
            (config.max_uncommitted_bytes, config.max_entry_bytes) = (400, 400);
        });
        cluster.elect(1);
        for step in &steps {
            execute(&mut cluster, step);
            holds_bounds(&cluster)?;
        }
        for _ in 0..3 {
            cluster.time_out(1);
            cluster.deliver();
        }
        prop_assert_eq!(cluster.role(1), Role::Leader);
        let last = cluster.extent(1).1;
        let status = cluster.node(1).protocol().status();
        prop_assert!((1..=3).all(|node| cluster.extent(node).1 == last && cluster.commit(node) == last));
        prop_assert!(status.progress.iter().all(|progress| progress.matched.0 == last && !progress.probing));
        cluster.propose_batch(1, &[400]);
        cluster.deliver();
        prop_assert_eq!(cluster.extent(2).1, last + 1, "all bytes are released");
    }
}
