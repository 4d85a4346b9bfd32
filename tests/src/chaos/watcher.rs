//! A reconnecting watch client, and the check of the events that it received.
//!
//! The watcher disconnects after a random number of events and resumes at a random node with `Last-Event-ID`.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::thread::sleep;
use std::time::Duration;

use quorumscope_harness::cluster::Cluster;
use quorumscope_harness::http::format_request;
use serde_json::Value;

use super::ChaosRng;
use super::clients::TIMEOUT;
use super::counter::PREFIX;

/// The maximum number of events to read before disconnecting.
const MAX_EVENTS: usize = 40;
/// The delay before reconnecting.
const BACK_OFF: Duration = Duration::from_millis(25);

/// A change of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct WatchEvent {
    pub(super) key: String,
    /// `None` for an acknowledged delete, whose response carries no revision.
    pub(super) revision: Option<u64>,
    /// `None` for a delete.
    pub(super) value: Option<String>,
}

/// Watches the counter's prefix.
#[derive(Debug)]
pub(super) struct Watcher {
    ports: Vec<u16>,
    token: String,
    cursor: Option<String>,
    rng: ChaosRng,
    pub(super) events: Vec<WatchEvent>,
    /// The number of streams opened successfully.
    pub(super) streams: usize,
}

impl Watcher {
    /// Creates a watcher that starts at the current revision of the first node that accepts the watch.
    pub(super) fn new(cluster: &Cluster, seed: u64) -> Self {
        let ports = cluster.nodes().into_iter().map(|node| cluster.sandbox.port + node).collect();
        Self {
            ports,
            token: cluster.token.clone(),
            cursor: None,
            rng: ChaosRng::new(seed),
            events: Vec::new(),
            streams: 0,
        }
    }

    /// Whether the watcher has a cursor to resume from.
    pub(super) fn has_cursor(&self) -> bool {
        self.cursor.is_some()
    }

    /// Reads one stream until it ends, times out, or has delivered a random number of events (at most `limit`).
    pub(super) fn read_stream(&mut self, limit: usize) {
        let port = self.rng.pick(&self.ports);
        let event_count = 1 + self.rng.below(MAX_EVENTS);
        self.try_read_events(port, event_count.min(limit));
        sleep(BACK_OFF);
    }

    fn try_read_events(&mut self, port: u16, event_count: usize) -> Option<()> {
        let mut stream = TcpStream::connect_timeout(&(Ipv4Addr::LOCALHOST, port).into(), TIMEOUT).ok()?;
        stream.set_read_timeout(Some(TIMEOUT)).ok()?;
        let resume_header =
            self.cursor.as_ref().map(|cursor| format!("Last-Event-ID: {cursor}\r\n")).unwrap_or_default();
        let headers = format!("Authorization: Bearer {}\r\n{resume_header}", self.token);
        // Use HTTP/1.0 to avoid chunked encoding.
        let request =
            format_request(port, &format!("GET /watch?prefix={PREFIX}"), &headers, "").replacen("/1.1", "/1.0", 1);
        stream.write_all(request.as_bytes()).ok()?;

        let mut reader = BufReader::new(stream);
        let mut read_line = || {
            let mut line = String::new();
            reader.read_line(&mut line).ok()?;
            line.strip_suffix('\n').map(|line| line.trim_end().to_owned())
        };
        let status = read_line()?;
        match status.split(' ').nth(1)? {
            "200" => self.streams += 1,
            "429" | "503" | "504" => return None,
            _ => panic!("the watch after {:?} got {status}", self.cursor),
        }
        // Skip the response headers.
        while !read_line()?.is_empty() {}

        // Read server-sent events. An event has an `id` line and a `data` line, and ends with a blank line.
        let mut id = None;
        let mut change = None;
        let target_count = self.events.len() + event_count;
        loop {
            match read_line()?.split_once(": ") {
                Some(("id", text)) => id = Some(text.to_owned()),
                Some(("data", text)) => change = Some(parse_event(text)),
                _ => {
                    let is_id_only = id.is_some() && change.is_none() && self.cursor.is_some();
                    if let Some(cursor) = id.take() {
                        self.cursor = Some(cursor);
                    }
                    if let Some(event) = change.take() {
                        self.events.push(event);
                    }
                    if self.events.len() >= target_count {
                        return Some(());
                    }
                    // Other keys may keep a stream busy forever, so also disconnect at some events without data.
                    if is_id_only && self.rng.below(MAX_EVENTS) == 0 {
                        return Some(());
                    }
                }
            }
        }
    }
}

fn parse_event(data: &str) -> WatchEvent {
    let event: Value = serde_json::from_str(data).expect("an event is JSON");
    let text = |name: &str| event[name].as_str().map(str::to_owned);
    assert_eq!(event["type"], if text("value").is_some() { "set" } else { "delete" }, "{event}");
    WatchEvent {
        key: text("key").expect("an event has a key"),
        revision: event["revision"].as_u64(),
        value: text("value"),
    }
}

/// Compares the events with each key's acknowledged changes. `is_totally_ordered` also requires a total order
/// across keys.
pub(super) fn check_events(
    events: &[WatchEvent],
    changes_by_key: &BTreeMap<String, Vec<WatchEvent>>,
    is_totally_ordered: bool,
) -> Result<(), String> {
    let mut expected: BTreeMap<_, _> = changes_by_key.iter().map(|(key, changes)| (key, changes.iter())).collect();
    let mut last_revisions = BTreeMap::new();
    for event in events {
        let next = expected.get_mut(&event.key).and_then(Iterator::next);
        let is_expected = next.is_some_and(|change| {
            change.value == event.value && (change.revision.is_none() || change.revision == event.revision)
        });
        if !is_expected {
            return Err(format!("the watcher saw {event:?}, and the next change of that key was {next:?}"));
        }
        let order_scope = if is_totally_ordered { "" } else { event.key.as_str() };
        let previous_revision = last_revisions.insert(order_scope, event.revision).flatten();
        if previous_revision >= event.revision {
            return Err(format!("the watcher saw {event:?} after revision {previous_revision:?}"));
        }
    }
    match expected.values_mut().find_map(Iterator::next) {
        Some(lost) => Err(format!("the watcher missed {lost:?}")),
        None => Ok(()),
    }
}

#[cfg(test)]
#[test]
fn check_detects_lost_duplicate_and_reordered_events() {
    let change =
        |key: &str, revision| WatchEvent { key: key.into(), revision: Some(revision), value: Some("v".into()) };
    let changes = [change("a", 1), change("b", 2), change("a", 3)];
    let changes_by_key = BTreeMap::from([
        ("a".into(), vec![changes[0].clone(), changes[2].clone()]),
        ("b".into(), changes[1..2].into()),
    ]);
    let passes_in_both_modes = |order: &[usize]| {
        let events: Vec<_> = order.iter().map(|index| changes[*index].clone()).collect();
        [true, false].map(|is_totally_ordered| check_events(&events, &changes_by_key, is_totally_ordered).is_ok())
    };
    assert_eq!([passes_in_both_modes(&[0, 1, 2]), passes_in_both_modes(&[1, 0, 2])], [[true, true], [false, true]]);
    for order in [&[0, 1][..], &[0, 2], &[0, 1, 1, 2], &[2, 1, 0]] {
        assert_eq!(passes_in_both_modes(order), [false, false], "{order:?}");
    }
}
