//! The background clients that run through all rounds: the counter clients, the watcher and, on shards, a range mover.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::thread::{self, ScopedJoinHandle, sleep};
use std::time::{Duration, Instant};

use quorumscope_harness::cluster::Cluster;
use quorumscope_harness::http::Connection;
use quorumscope_harness::{TIMEOUT, wait_until};
use serde_json::{Value, json};

use super::counter::{self, CLIENTS, CounterClient, CounterState, KEY, PREFIX};
use super::watcher::{self, Watcher};
use super::{ChaosRng, Report, SetOnDrop};

/// How long the mover waits for a range move. The move continues after this timeout.
const MOVE_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs `rounds` with the background clients active, then checks the counter and the watcher's events.
pub(super) fn with_background_clients(
    cluster: &mut Cluster,
    seed: u64,
    max_move_pause: Duration,
    rounds: impl FnOnce(&mut Cluster) -> Report,
) -> Report {
    let counter_state = &CounterState::default();
    let moves = &AtomicUsize::new(0);
    let groups = cluster.plan.shards;
    let mut watcher = Watcher::new(cluster, seed);
    // Byzantine protocols have four nodes and sign each write, so their clients go slower.
    let pace = Duration::from_millis(if cluster.plan.nodes == 3 { 60 } else { 240 });

    let (report, acknowledged) = thread::scope(|scope| {
        let _fail_on_drop = SetOnDrop(&counter_state.failed);
        let stop_on_drop = SetOnDrop(&counter_state.stop);
        let mut clients = Vec::new();
        for id in 1..=CLIENTS {
            let client = CounterClient::new(cluster, id, counter_state, seed.wrapping_add(id << 8));
            clients.push(scope.spawn(move || client.increment_until_stopped(pace)));
        }
        scope.spawn(|| {
            while !counter_state.stop.load(Relaxed) {
                // The first stream only fetches a cursor. The clients wait for it, so that no change is missed.
                let max_events = if watcher.has_cursor() { usize::MAX } else { 0 };
                watcher.read_stream(max_events);
                counter_state.is_watched.store(watcher.has_cursor(), Relaxed);
            }
        });
        if let Some(groups) = groups {
            let mover = RangeMover::new(cluster, groups, seed);
            scope.spawn(move || mover.move_until_stopped(max_move_pause, moves, &counter_state.stop));
        }

        let report = rounds(cluster);
        wait_until("the counter rises, and a range moves", || {
            counter_state.increments.load(Relaxed) > 0 && (groups.is_none() || moves.load(Relaxed) > 0)
        });
        drop(stop_on_drop);
        let acknowledged: Vec<_> = clients.into_iter().flat_map(join_or_propagate_panic).collect();
        (report, acknowledged)
    });

    let increments = counter_state.increments.load(Relaxed);
    let change_count = acknowledged.len();
    assert_eq!(cluster.get(KEY).as_deref().map(counter::count_of), Some(increments), "the count is not exact");

    let changes_by_key = counter::group_by_key(acknowledged);
    let deadline = Instant::now() + TIMEOUT;
    while watcher.events.len() < change_count && Instant::now() < deadline {
        watcher.read_stream(change_count - watcher.events.len());
    }
    // No event may follow the last change.
    watcher.read_stream(1);
    if let Err(mismatch) = watcher::check_events(&watcher.events, &changes_by_key, groups.is_none()) {
        panic!("{mismatch}");
    }

    let rejected = counter_state.rejected.load(Relaxed);
    Report {
        increments,
        rejected,
        changes: change_count,
        streams: watcher.streams,
        moves: moves.load(Relaxed),
        ..report
    }
}

fn join_or_propagate_panic<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Splits and moves the ranges that hold the counter's keys.
struct RangeMover {
    connections: Vec<Connection>,
    slots: Vec<u64>,
    groups: u16,
    rng: ChaosRng,
}

impl RangeMover {
    fn new(cluster: &Cluster, groups: u16, seed: u64) -> Self {
        let connections = cluster.nodes().into_iter().map(|node| cluster.connect(node, MOVE_TIMEOUT)).collect();
        let keys = (1..=CLIENTS).map(|id| format!("{PREFIX}by-{id}")).chain([KEY.into()]);
        let slots = keys.map(|key| cluster.run_cli(&format!("shards slot {key}")).trim().parse().expect("a slot"));
        Self { connections, slots: slots.collect(), groups, rng: ChaosRng::new(!seed) }
    }

    fn move_until_stopped(mut self, max_move_pause: Duration, moves: &AtomicUsize, stop: &AtomicBool) {
        while !stop.load(Relaxed) {
            if self.move_range().is_some() {
                moves.fetch_add(1, Relaxed);
            }
            sleep(self.rng.up_to(max_move_pause));
        }
    }

    /// Tries to move one random range. Returns `None` unless the move is confirmed.
    fn move_range(&mut self) -> Option<()> {
        let node = self.rng.below(self.connections.len());
        let slot = self.rng.pick(&self.slots);
        let connection = &mut self.connections[node];
        let target_group = format!("g{}", 1 + self.rng.below(self.groups.into()));

        if self.rng.below(8) == 0 {
            connection.request("POST /shards/split", &json!({ "slot": slot }).to_string()).ok()?;
        }

        let shard_map = connection.request("GET /shards", "").ok()?.json();
        let contains_slot = |range: &&Value| range["last"].as_u64() >= Some(slot);
        let range = shard_map["ranges"].as_array()?.iter().find(contains_slot)?;
        if range["group"] == target_group {
            return None;
        }
        let reply =
            connection.request("POST /shards/move", &json!({ "slot": slot, "to": target_group }).to_string()).ok()?;
        assert!(reply.is_rejection() || matches!(reply.status, 200 | 409 | 504), "the move got {reply:?}");
        (reply.status == 200).then_some(())
    }
}
