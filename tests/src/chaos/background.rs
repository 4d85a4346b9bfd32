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
use crate::{TIMEOUT, eventually};

/// How long the mover waits for a range move. The move continues after this timeout.
const MOVE_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs `rounds` with the background clients active, then checks the counter and the watcher's events.
pub(super) fn around(
    cluster: &mut Cluster,
    seed: u64,
    hold: Duration,
    rounds: impl FnOnce(&mut Cluster) -> Report,
) -> Report {
    let (tally, moves, groups) = (&Tally::default(), &AtomicUsize::new(0), cluster.plan.shards);
    let mut watcher = Watcher::new(cluster, seed);
    let pace = Duration::from_millis(if cluster.plan.nodes == 3 { 60 } else { 240 });
    let (report, acknowledged) = thread::scope(|scope| {
        let (_failed, stop) = (Stop(&tally.failed), Stop(&tally.stop));
        let raisers = (1..=CLIENTS).map(|id| CounterClient::new(cluster, id, tally, seed.wrapping_add(id << 8)));
        let raisers: Vec<_> = raisers.map(|raiser| scope.spawn(move || raiser.work(pace))).collect();
        scope.spawn(|| {
            while !tally.stop.load(Relaxed) {
                watcher.visit(if watcher.has_cursor() { usize::MAX } else { 0 });
                tally.watched.store(watcher.has_cursor(), Relaxed);
            }
        });
        if let Some(groups) = groups {
            let mover = Mover::new(cluster, groups, seed);
            scope.spawn(move || mover.work(hold, moves, &tally.stop));
        }
        let report = rounds(cluster);
        eventually("the counter rises, and a range moves", || {
            (tally.increments.load(Relaxed) > 0 && (groups.is_none() || moves.load(Relaxed) > 0)).then_some(())
        });
        drop(stop);
        (report, raisers.into_iter().flat_map(join).collect::<Vec<_>>())
    });
    let (raised, changes) = (tally.increments.load(Relaxed), acknowledged.len());
    assert_eq!(cluster.get(KEY).as_deref().map(counter::count_of), Some(raised), "the count is not exact");
    let written = counter::by_key(acknowledged);
    let deadline = Instant::now() + TIMEOUT;
    while watcher.seen.len() < changes && Instant::now() < deadline {
        watcher.visit(changes - watcher.seen.len());
    }
    // No event may follow the last change.
    watcher.visit(1);
    watcher::check(&watcher.seen, &written, groups.is_none()).unwrap_or_else(|why| panic!("{why}"));
    let (rejected, streams, moves) = (tally.rejected.load(Relaxed), watcher.streams, moves.load(Relaxed));
    Report { increments: raised, rejected, changes, streams, moves, ..report }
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
            moves.fetch_add(self.move_range().map_or(0, |()| 1), Relaxed);
            sleep(self.rng.up_to(hold));
        }
    }

    /// Tries to move one random range. Returns `None` unless the move is confirmed.
    fn move_range(&mut self) -> Option<()> {
        let (node, slot) = (self.rng.below(self.connections.len()), self.rng.pick(&self.slots));
        let (connection, to) = (&mut self.connections[node], format!("g{}", 1 + self.rng.below(self.groups.into())));
        if self.rng.below(8) == 0 {
            connection.request("POST /shards/split", &json!({ "slot": slot }).to_string()).ok()?;
        }
        let map = connection.request("GET /shards", "").ok()?.json();
        let holds = |range: &&Value| range["last"].as_u64() >= Some(slot);
        map["ranges"].as_array()?.iter().find(holds).filter(|range| range["group"] != to)?;
        let reply = connection.request("POST /shards/move", &json!({ "slot": slot, "to": to }).to_string()).ok()?;
        assert!(reply.is_rejection() || matches!(reply.status, 200 | 409 | 504), "the move got {reply:?}");
        (reply.status == 200).then_some(())
    }
}
