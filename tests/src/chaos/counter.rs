//! A counter that eight clients increment by compare-and-swap throughout a run.
//!
//! A client retries each write in its session until it gets a response, so every outcome is known. After each increment
//! it also sets or deletes a key of its own. On shards, these keys are spread over several groups. The acknowledged
//! changes are therefore all the changes under [`PREFIX`], and `watcher` must see exactly those.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::thread::sleep;
use std::time::Duration;

use quorumscope_harness::cluster::{self, Cluster};
use quorumscope_harness::eventually;
use quorumscope_harness::http::{Connection, Reply};

use super::ChaosRng;
use super::clients::TIMEOUT;
use super::watcher::WatchEvent;

/// The number of counter clients.
pub(super) const CLIENTS: u64 = 8;
/// The prefix of all keys that these clients write.
pub(super) const PREFIX: &str = "count/";
/// The counter's key.
pub(super) const KEY: &str = "count/total";

/// The state shared by the counter clients.
#[derive(Debug, Default)]
pub(super) struct CounterState {
    /// The number of successful increments.
    pub(super) increments: AtomicU64,
    /// The number of increments rejected with 412 Precondition Failed.
    pub(super) rejected: AtomicU64,
    /// Set once the watcher has a cursor and clients may start.
    pub(super) is_watched: AtomicBool,
    /// Tells the clients to finish their current request and exit.
    pub(super) stop: AtomicBool,
    /// Set when the run has failed, so that clients stop retrying.
    pub(super) failed: AtomicBool,
}

/// One client of the counter.
pub(super) struct CounterClient<'a> {
    id: u64,
    shared: &'a CounterState,
    connections: Vec<Connection>,
    node: usize,
    /// The session and its last request number.
    session: Option<(String, u64)>,
    rng: ChaosRng,
}

impl<'a> CounterClient<'a> {
    pub(super) fn new(cluster: &Cluster, id: u64, shared: &'a CounterState, seed: u64) -> Self {
        let connections = cluster.nodes().into_iter().map(|node| cluster.connect(node, TIMEOUT)).collect();
        Self { id, shared, connections, node: 0, session: None, rng: ChaosRng::new(seed) }
    }

    /// Returns the changes that the cluster has acknowledged to this client.
    pub(super) fn increment_until_stopped(mut self, pace: Duration) -> Vec<WatchEvent> {
        let mut changes = Vec::new();
        while !self.shared.stop.load(Relaxed) {
            if self.shared.is_watched.load(Relaxed) && self.increment(&mut changes).is_none() {
                break;
            }
            sleep(self.rng.up_to(pace * 2));
        }
        changes
    }

    /// Attempts one increment. Returns `None` if the run has failed.
    fn increment(&mut self, changes: &mut Vec<WatchEvent>) -> Option<()> {
        self.node = self.rng.below(self.connections.len());

        // Read the count, and write the next one on the condition that the key is unchanged.
        let read_reply = self.send_until_answered(&format!("GET /kv/{KEY}"), "", "")?;
        let (count, condition) = match (read_reply.status, &read_reply.etag) {
            (404, _) => (0, "If-None-Match: *\r\n".into()),
            (200, Some(tag)) => (count_of(&read_reply.string_field("value")?), format!("If-Match: {tag}\r\n")),
            _ => panic!("the read of the counter got {read_reply:?}"),
        };
        let value = format!("{} by {}", count + 1, self.id);
        let write_reply = self.write_in_session(&format!("PUT /kv/{KEY}"), &condition, &value)?;
        match write_reply.status {
            200 => self.shared.increments.fetch_add(1, Relaxed),
            412 => {
                self.shared.rejected.fetch_add(1, Relaxed);
                return Some(());
            }
            _ => panic!("the write of the counter got {write_reply:?}"),
        };
        changes.push(WatchEvent { key: KEY.into(), revision: write_reply.revision(), value: Some(value.clone()) });

        // Set or delete this client's own key.
        let key = format!("{PREFIX}by-{}", self.id);
        let exists = changes.iter().rfind(|change| change.key == key).is_some_and(|change| change.value.is_some());
        let should_delete = exists && self.rng.below(4) == 0;
        let value = if should_delete { None } else { Some(value) };
        let method = if value.is_some() { "PUT" } else { "DELETE" };
        let write_reply =
            self.write_in_session(&format!("{method} /kv/{key}"), "", value.as_deref().unwrap_or_default())?;
        assert_eq!(write_reply.status, 200, "the write of {key} got {write_reply:?}");
        changes.push(WatchEvent { key, revision: value.as_ref().and(write_reply.revision()), value });
        Some(())
    }

    fn write_in_session(&mut self, request: &str, condition: &str, body: &str) -> Option<Reply> {
        let (session, last_number) = match self.session.take() {
            Some(session) => session,
            None => (
                self.send_until_answered("POST /sessions", "", "")?.string_field("session").expect("a session opens"),
                1,
            ),
        };
        let headers = format!("Session: {session}\r\nRequest-Number: {}\r\n{condition}", last_number + 1);
        self.session = Some((session, last_number + 1));
        self.send_until_answered(request, &format!("{headers}Acknowledged: {last_number}\r\n"), body)
    }

    /// Retries a request until it gets a definitive response. Returns `None` if the run has failed.
    fn send_until_answered(&mut self, request: &str, headers: &str, body: &str) -> Option<Reply> {
        eventually(&format!("`{request}` is answered"), || {
            if self.shared.failed.load(Relaxed) {
                return Some(None);
            }
            let leader = match self.connections[self.node].request_with_headers(request, headers, body) {
                Ok(reply) if !reply.is_rejection() && reply.status != 504 => return Some(Some(reply)),
                failure => failure.ok().and_then(|reply| cluster::node_number(&reply.json()["leader"])),
            };
            let next_node = match leader {
                Some(leader) => usize::from(leader) - 1,
                None => self.node + 1,
            };
            self.node = next_node % self.connections.len();
            None
        })
    }
}

/// The number in a value of the counter.
pub(super) fn count_of(value: &str) -> u64 {
    value.split(' ').next().and_then(|count| count.parse().ok()).expect("the counter's value starts with a number")
}

/// Groups the acknowledged changes by key, in the order in which they took effect.
///
/// # Panics
/// Panics if two increments wrote the same count, or if revisions do not increase with the count.
pub(super) fn group_by_key(changes: impl IntoIterator<Item = WatchEvent>) -> BTreeMap<String, Vec<WatchEvent>> {
    let mut changes_by_key = BTreeMap::<_, Vec<_>>::new();
    for change in changes {
        changes_by_key.entry(change.key.clone()).or_default().push(change);
    }
    let increments = changes_by_key.entry(KEY.into()).or_default();
    increments.sort_by_key(|increment| increment.revision);
    for (count, increment) in (1..).zip(increments) {
        assert_eq!(
            increment.value.as_deref().map(count_of),
            Some(count),
            "increment {count} of the counter is {increment:?}"
        );
    }
    changes_by_key
}
