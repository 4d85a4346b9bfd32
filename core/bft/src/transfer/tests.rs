//! Tests of one transfer from three scripted peers, in virtual time.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorumscope_base::membership::Membership;
use quorumscope_base::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_base::tree::TreeItem;
use quorumscope_base::types::{LogIndex, Sequence, Term, TimeDelta, WallTime};

use super::*;
use crate::kernel::{CheckpointSettings, Snapshots};
use crate::{Certificate, Checkpoint, StableCheckpoint};

const SETTINGS: TransferSettings =
    TransferSettings { chunk_bytes: 2_000, retry: TimeDelta::from_millis(100), verifies: true };

/// The round-trip time of an honest peer, in milliseconds.
const HONEST_RTT_MS: u64 = 10;

/// A state of 500 items. Its versions differ in one item.
fn tree_version(version: u8) -> StateTree {
    let mut tree = StateTree::default();
    for key in 0..500u16 {
        let fill_byte = if key == 0 { version } else { 0 };
        tree.insert(TreeItem::new(&key.to_le_bytes(), &[], vec![fill_byte; 200].into()));
    }
    tree
}

fn members() -> Membership {
    Membership::from_voters((1..=4).map(NodeId).collect())
}

fn target(sequence: u64, tree: &StateTree) -> Target {
    let meta = SnapshotMeta {
        index: LogIndex(sequence),
        term: Term(1),
        log_time: WallTime(5),
        membership: members(),
        digest: tree.digest(),
        subscription: None,
    };
    let checkpoint = Checkpoint::of_snapshot(Sequence(sequence), &Snapshot { meta, data: tree.clone().into() });
    let proof = Arc::new(StableCheckpoint { checkpoint, certificate: Certificate::default() });
    Target { proof, chain: Hash256::ZERO, sources: (1..=3).map(NodeId).collect() }
}

fn honest_response(fetch: &FetchChunk, tree: &StateTree) -> Chunk {
    fetch.respond(Some(tree), SETTINGS.chunk_bytes)
}

/// The result and the cost of a finished transfer.
struct TransferOutcome {
    root: Hash256,
    millis: u64,
    /// The total size of the responses that arrived.
    bytes: usize,
    forgers: Vec<NodeId>,
}

/// Fetches `tree_version(1)` from nothing. Once requests are under way, `tree_version(2)` is always newer. `respond` is
/// called with the peer's number, and returns the response and its delay in milliseconds, or `None` to lose it.
fn run_transfer(mut respond: impl FnMut(u32, &FetchChunk) -> Option<(Chunk, u64)>) -> TransferOutcome {
    let mut transfer = SnapshotTransfer::new(SETTINGS, target(1, &tree_version(1)));
    transfer.set_local_tree(StateTree::default());
    let mut now = MonoTime(1);
    let mut bytes = 0;
    let mut forgers = Vec::new();
    let mut arrivals = BTreeMap::new();
    let newer = target(2, &tree_version(2));
    loop {
        // Let the peers respond to the new requests.
        for (to, fetch) in transfer.poll(now) {
            if let Some((chunk, delay)) = respond(to.0, &fetch) {
                arrivals.insert((now + TimeDelta::from_millis(delay), fetch.request), (to, chunk));
            }
        }

        if let Some(tree) = transfer.finished_tree() {
            assert_eq!(transfer.progress().offset, transfer.progress().total);
            return TransferOutcome {
                root: tree.root(),
                millis: now.0 / 1_000,
                bytes,
                forgers: quorumscope_base::small_sort::distinct(forgers),
            };
        }
        transfer.set_newer(newer.clone());

        // Advance to the next arrival or to the deadline, whichever is first.
        let deadline = transfer.deadline().filter(|deadline| *deadline > now).expect("an unfinished transfer waits");
        now = deadline;
        assert!(now < MonoTime(600_000_000), "the transfer makes no progress");
        if let Some(arrival) = arrivals.first_entry()
            && let (arrives_at, _) = *arrival.key()
            && arrives_at <= deadline
        {
            now = arrives_at;
            let (from, chunk) = arrival.remove();
            bytes += chunk.data.len();
            if transfer.on_chunk(now, from, &chunk) == ChunkOutcome::Forged {
                forgers.push(from);
            }
        }
    }
}

/// A run in which the first peer is the nearest, and responds through `respond`.
fn run_with_first_peer(mut respond: impl FnMut(Chunk) -> Option<(Chunk, u64)>) -> TransferOutcome {
    let tree = tree_version(1);
    let outcome = run_transfer(|peer, fetch| match peer {
        1 => respond(honest_response(fetch, &tree)),
        _ => Some((honest_response(fetch, &tree), HONEST_RTT_MS)),
    });
    assert_eq!(outcome.root, tree.root(), "one peer cannot make the transfer change its checkpoint");
    outcome
}

/// The bound on a transfer that one peer disturbs: that of two honest peers, and three timeouts.
fn max_disturbed_millis() -> u64 {
    run_with_first_peer(|_| None).millis + 300
}

#[test]
fn requests_are_pipelined_over_all_peers() {
    let outcome = run_with_first_peer(|chunk| Some((chunk, HONEST_RTT_MS)));
    let chunks = tree_version(1).bytes() / u64::from(SETTINGS.chunk_bytes);
    assert!(outcome.millis < chunks * HONEST_RTT_MS / 2, "{} ms", outcome.millis);
}

#[test]
fn chunked_transfer_resumes_from_another_source() {
    let mut responses = 0..20;
    let outcome = run_with_first_peer(|chunk| responses.next().map(|_| (chunk, 1)));
    assert!(outcome.millis < max_disturbed_millis(), "{} ms", outcome.millis);
    assert!((outcome.bytes as u64) < tree_version(1).bytes() * 3 / 2, "{} bytes", outcome.bytes);
}

#[test]
fn forged_chunks_are_discarded_and_retry_succeeds() {
    let mut responses = 0..;
    let outcome = run_with_first_peer(|chunk| {
        let mut data = chunk.data.to_vec();
        let is_forged = responses.next()? > 20;
        let last_byte = data.last_mut()?;
        if is_forged {
            *last_byte ^= 1;
        }
        Some((Chunk { data: data.into(), ..chunk }, 1))
    });
    assert_eq!(outcome.forgers, [NodeId(1)]);
    assert!(outcome.millis < max_disturbed_millis(), "{} ms", outcome.millis);
}

/// The peer earns the first rank, and then responds just before the timeout, or ever more slowly.
#[test]
fn transfer_abandons_slow_source() {
    for growth in [0, 30] {
        let mut delays = [1, 1].into_iter().chain((0..).map(|step| 95 + step * growth));
        let outcome = run_with_first_peer(|chunk| Some((chunk, delays.next()?)));
        assert!(outcome.millis < max_disturbed_millis(), "{} ms", outcome.millis);
    }
}

#[test]
fn peer_that_denies_the_state_causes_no_restart() {
    let outcome = run_with_first_peer(|chunk| Some((Chunk { data: Bytes::new(), ..chunk }, 1)));
    assert!(outcome.millis < max_disturbed_millis(), "{} ms", outcome.millis);
}

#[test]
fn timeout_adapts_to_slow_links() {
    let trees = [tree_version(1), tree_version(2)];
    let outcome = run_transfer(|_, fetch| {
        let requested_tree = trees.iter().find(|tree| tree.root() == fetch.snapshot)?;
        Some((honest_response(fetch, requested_tree), 3_000))
    });
    assert!((outcome.bytes as u64) < tree_version(1).bytes() * 3 / 2, "{} bytes", outcome.bytes);
}

/// Under load there is always a newer checkpoint, and each restart would discard the responses in flight.
#[test]
fn late_responses_cause_no_restart() {
    let trees = [tree_version(1), tree_version(2)];
    let outcome = run_transfer(|_, fetch| {
        let chunk = honest_response(fetch, trees.iter().find(|tree| tree.root() == fetch.snapshot)?);
        let delay = HONEST_RTT_MS + chunk.data.len() as u64;
        Some((chunk, delay))
    });
    assert_eq!(outcome.root, trees[0].root());
}

#[test]
fn slow_peer_cannot_stretch_timeout_if_another_is_silent() {
    let mut sources = Sources::new(SETTINGS.retry);
    sources.reset(&[1, 2, 3].map(NodeId));
    sources.on_response(NodeId(1), TimeDelta::from_millis(HONEST_RTT_MS));
    sources.on_response(NodeId(2), TimeDelta::from_secs(60));
    assert_eq!(sources.timeout(NodeId(1), 0), SETTINGS.retry);
}

#[test]
fn silent_peer_gets_shortest_timeout_on_slow_links() {
    let mut sources = Sources::new(SETTINGS.retry);
    sources.reset(&[1, 2, 3].map(NodeId));
    sources.on_response(NodeId(1), TimeDelta::from_secs(10));
    sources.on_response(NodeId(2), TimeDelta::from_secs(10));
    assert_eq!(sources.timeout(NodeId(1), 0), TimeDelta::from_secs(40));
    assert_eq!(sources.timeout(NodeId(3), 0), SETTINGS.retry);
}

/// A replica with 10 MB of state has missed 400 writes of 1 kB.
#[test]
fn missed_writes_cost_at_most_three_megabytes() {
    let item = |key: u16, version| TreeItem::new(&key.to_le_bytes(), &[], vec![version; 1_000].into());
    let mut old = StateTree::default();
    for key in 0..10_000 {
        old.insert(item(key, 0));
    }
    let mut new = old.clone();
    for key in 0..400 {
        new.insert(item(key * 25, 1));
    }

    let settings = TransferSettings { chunk_bytes: 64 << 10, ..SETTINGS };
    let mut transfer = SnapshotTransfer::new(settings, target(1, &new));
    transfer.set_local_tree(old);
    let mut bytes = 0;
    for now in (1..100).map(MonoTime) {
        for (to, fetch) in transfer.poll(now) {
            let chunk = fetch.respond(Some(&new), settings.chunk_bytes);
            bytes += chunk.data.len();
            transfer.on_chunk(now, to, &chunk);
        }
    }
    assert_eq!(transfer.finished_tree().map(StateTree::root), Some(new.root()));
    assert!((400_000..=3_000_000).contains(&bytes), "{bytes} bytes");
}

#[test]
fn newer_checkpoint_keeps_verified_items() {
    let old = tree_version(1);
    let new = tree_version(2);
    let mut responses = 0;
    let outcome = run_transfer(|_, fetch| {
        responses += 1;
        let tree = if responses <= 70 { &old } else { &new };
        Some((honest_response(fetch, tree), HONEST_RTT_MS))
    });
    assert_eq!(outcome.root, new.root());
    assert!((outcome.bytes as u64) < new.bytes() * 8 / 5, "{} bytes", outcome.bytes);
}

#[test]
fn unsolicited_and_repeated_chunks_are_ignored() {
    let tree = tree_version(1);
    let now = MonoTime(1);
    let mut transfer = SnapshotTransfer::new(SETTINGS, target(1, &tree));
    transfer.set_local_tree(StateTree::default());
    let (to, fetch) = transfer.poll(now).remove(0);
    let outcomes = [NodeId(9), to, to].map(|from| transfer.on_chunk(now, from, &honest_response(&fetch, &tree)));
    assert_eq!(outcomes, [ChunkOutcome::Ignored, ChunkOutcome::Accepted, ChunkOutcome::Ignored]);
}

#[test]
fn transfer_rejects_oversized_snapshot_or_wrong_membership() {
    let tree = tree_version(1);
    let starts_transfer = |max_bytes, members: &Membership| {
        let settings =
            CheckpointSettings { interval: 1, interval_bytes: 1, max_bytes, log_bytes: 0, transfer: SETTINGS };
        Snapshots::new(settings, None).fetch(target(1, &tree), members)
    };
    let bytes = tree.bytes() as u32;
    assert!(starts_transfer(bytes, &members()));
    assert!(!starts_transfer(bytes - 1, &members()));
    assert!(!starts_transfer(bytes, &Membership::from_voters(vec![NodeId(9)])));
}
