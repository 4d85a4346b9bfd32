//! The background clients that run through all rounds: the counter clients, the watcher and, on shards, a range mover.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::thread::{self, ScopedJoinHandle, sleep};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::counter::{self, CLIENTS, CounterClient, KEY, PREFIX, Tally};
use super::watcher::{self, Watcher};
use super::{ChaosRng, Report, Stop};
use crate::cluster::Cluster;
use crate::http::Connection;
use crate::{TIMEOUT, wait_until};

/// How long the mover waits for a range move. The move continues after this timeout.
const MOVE_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs `rounds` with the background clients active, then checks the counter and the watcher's events.
pub(super) fn with_background_clients(
    cluster: &mut Cluster,
    seed: u64,
    hold: Duration,
    rounds: impl FnOnce(&mut Cluster) -> Report,
) -> Report {
    let tally = &Tally::default();
    let moves = &AtomicUsize::new(0);
    let groups = cluster.plan.shards;
    let mut watcher = Watcher::new(cluster, seed);
    let pace = Duration::from_millis(if cluster.plan.nodes == 3 { 60 } else { 240 });

    let (report, acknowledged) = thread::scope(|scope| {
        let _fail_on_drop = Stop(&tally.failed);
        let stop_on_drop = Stop(&tally.stop);
        let mut clients = Vec::new();
        for id in 1..=CLIENTS {
            let client = CounterClient::new(cluster, id, tally, seed.wrapping_add(id << 8));
            clients.push(scope.spawn(move || client.work(pace)));
        }
        scope.spawn(|| {
            while !tally.stop.load(Relaxed) {
                watcher.read_stream(if watcher.has_cursor() { usize::MAX } else { 0 });
                tally.watched.store(watcher.has_cursor(), Relaxed);
            }
        });
        if let Some(groups) = groups {
            let mover = Mover::new(cluster, groups, seed);
            scope.spawn(move || mover.work(hold, moves, &tally.stop));
        }

        let report = rounds(cluster);
        wait_until("the counter rises, and a range moves", || {
            tally.increments.load(Relaxed) > 0 && (groups.is_none() || moves.load(Relaxed) > 0)
        });
        drop(stop_on_drop);
        let acknowledged: Vec<_> = clients.into_iter().flat_map(join).collect();
        (report, acknowledged)
    });

    let increments = tally.increments.load(Relaxed);
    let changes = acknowledged.len();
    assert_eq!(cluster.get(KEY).as_deref().map(counter::count_of), Some(increments), "the count is not exact");

    let changes_by_key = counter::by_key(acknowledged);
    let deadline = Instant::now() + TIMEOUT;
    while watcher.events.len() < changes && Instant::now() < deadline {
        watcher.read_stream(changes - watcher.events.len());
    }
    // No event may follow the last change.
    watcher.read_stream(1);
    if let Err(mismatch) = watcher::check(&watcher.events, &changes_by_key, groups.is_none()) {
        panic!("{mismatch}");
    }

    let rejected = tally.rejected.load(Relaxed);
    Report { increments, rejected, changes, streams: watcher.streams, moves: moves.load(Relaxed), ..report }
}

fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Splits and moves the ranges that hold the counter's keys.
struct Mover {
    connections: Vec<Connection>,
    slots: Vec<u64>,
    groups: u16,
    rng: ChaosRng,
}

impl Mover {
    fn new(cluster: &Cluster, groups: u16, seed: u64) -> Self {
        let connections = cluster.nodes().into_iter().map(|node| cluster.connect(node, MOVE_TIMEOUT)).collect();
        let keys = (1..=CLIENTS).map(|id| format!("{PREFIX}by-{id}")).chain([KEY.into()]);
        let slots = keys.map(|key| cluster.run(&format!("shards slot {key}")).trim().parse().expect("a slot"));
        Self { connections, slots: slots.collect(), groups, rng: ChaosRng::new(!seed) }
    }

    fn work(mut self, hold: Duration, moves: &AtomicUsize, stop: &AtomicBool) {
        while !stop.load(Relaxed) {
            if self.move_range().is_some() {
                moves.fetch_add(1, Relaxed);
            }
            sleep(self.rng.up_to(hold));
        }
    }

    /// Tries to move one random range. Returns `None` unless the move is confirmed.
    fn move_range(&mut self) -> Option<()> {
        let node = self.rng.below(self.connections.len());
        let slot = self.rng.pick(&self.slots);
        let connection = &mut self.connections[node];
        let to = format!("g{}", 1 + self.rng.below(self.groups.into()));
        if self.rng.below(8) == 0 {
            connection.request("POST /shards/split", &json!({ "slot": slot }).to_string()).ok()?;
        }
        let map = connection.request("GET /shards", "").ok()?.json();
        let contains_slot = |range: &&Value| range["last"].as_u64() >= Some(slot);
        let range = map["ranges"].as_array()?.iter().find(contains_slot)?;
        if range["group"] == to {
            return None;
        }
        let reply = connection.request("POST /shards/move", &json!({ "slot": slot, "to": to }).to_string()).ok()?;
        assert!(reply.is_rejection() || matches!(reply.status, 200 | 409 | 504), "the move got {reply:?}");
        (reply.status == 200).then_some(())
    }
}
