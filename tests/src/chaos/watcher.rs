//! A reconnecting watch client, and the check of the events that it received.
//!
//! The watcher disconnects after a random number of events and resumes at a random node with `Last-Event-ID`.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::thread::sleep;
use std::time::Duration;

use serde_json::Value;

use super::ChaosRng;
use super::clients::TIMEOUT;
use super::counter::PREFIX;
use crate::cluster::Cluster;
use crate::http::message;

/// The maximum number of events to read before disconnecting.
const EVENTS: usize = 40;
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
    pub(super) seen: Vec<WatchEvent>,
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
            seen: Vec::new(),
            streams: 0,
        }
    }

    /// Whether the watcher has a cursor to resume from.
    pub(super) fn has_cursor(&self) -> bool {
        self.cursor.is_some()
    }

    /// Reads one stream until it ends, times out, or has delivered a random number of events (at most `most`).
    pub(super) fn visit(&mut self, most: usize) {
        let (port, events) = (self.rng.pick(&self.ports), 1 + self.rng.below(EVENTS));
        self.read(port, events.min(most));
        sleep(BACK_OFF);
    }

    fn read(&mut self, port: u16, events: usize) -> Option<()> {
        let mut stream = TcpStream::connect_timeout(&(Ipv4Addr::LOCALHOST, port).into(), TIMEOUT).ok()?;
        stream.set_read_timeout(Some(TIMEOUT)).ok()?;
        let resume = self.cursor.as_ref().map(|cursor| format!("Last-Event-ID: {cursor}\r\n")).unwrap_or_default();
        let headers = format!("Authorization: Bearer {}\r\n{resume}", self.token);
        // Use HTTP/1.0 to avoid chunked encoding.
        let request = message(port, &format!("GET /watch?prefix={PREFIX}"), &headers, "").replacen("/1.1", "/1.0", 1);
        stream.write_all(request.as_bytes()).ok()?;
        let mut reader = BufReader::new(stream);
        let mut line = || {
            let mut line = String::new();
            reader.read_line(&mut line).ok()?;
            line.strip_suffix('\n').map(|line| line.trim_end().to_owned())
        };
        let status = line()?;
        match status.split(' ').nth(1)? {
            "200" => self.streams += 1,
            "429" | "503" | "504" => return None,
            _ => panic!("the watch after {:?} got {status}", self.cursor),
        }
        while !line()?.is_empty() {}
        let (mut id, mut change, goal) = (None, None, self.seen.len() + events);
        loop {
            match line()?.split_once(": ") {
                Some(("id", text)) => id = Some(text.to_owned()),
                Some(("data", text)) => change = Some(change_of(text)),
                _ => {
                    let moves = id.is_some() && change.is_none() && self.cursor.is_some();
                    self.cursor = id.take().or(self.cursor.take());
                    self.seen.extend(change.take());
                    // Other keys may keep a stream busy forever, so also disconnect at some events that carry only an
                    // id.
                    if self.seen.len() >= goal || moves && self.rng.below(EVENTS) == 0 {
                        return Some(());
                    }
                }
            }
        }
    }
}

fn change_of(data: &str) -> WatchEvent {
    let event: Value = serde_json::from_str(data).expect("an event is JSON");
    let text = |name: &str| event[name].as_str().map(str::to_owned);
    assert_eq!(event["type"], if text("value").is_some() { "set" } else { "delete" }, "{event}");
    WatchEvent {
        key: text("key").expect("an event has a key"),
        revision: event["revision"].as_u64(),
        value: text("value"),
    }
}

/// Compares the events with each key's acknowledged changes. `is_one_log` also requires a total order across keys.
pub(super) fn check(
    seen: &[WatchEvent],
    written: &BTreeMap<String, Vec<WatchEvent>>,
    is_one_log: bool,
) -> Result<(), String> {
    let mut expected: BTreeMap<_, _> = written.iter().map(|(key, changes)| (key, changes.iter())).collect();
    let mut last = BTreeMap::new();
    for event in seen {
        let next = expected.get_mut(&event.key).and_then(Iterator::next);
        if !next.is_some_and(|next| next.value == event.value && next.revision.or(event.revision) == event.revision) {
            return Err(format!("the watcher saw {event:?}, and the next change of that key was {next:?}"));
        }
        let before = last.insert(if is_one_log { "" } else { event.key.as_str() }, event.revision).flatten();
        if before >= event.revision {
            return Err(format!("the watcher saw {event:?} after revision {before:?}"));
        }
    }
    expected.values_mut().find_map(Iterator::next).map_or(Ok(()), |lost| Err(format!("the watcher missed {lost:?}")))
}

#[cfg(test)]
#[test]
fn check_detects_lost_duplicate_and_reordered_events() {
    let change =
        |key: &str, revision| WatchEvent { key: key.into(), revision: Some(revision), value: Some("v".into()) };
    let all = [change("a", 1), change("b", 2), change("a", 3)];
    let written = BTreeMap::from([("a".into(), vec![all[0].clone(), all[2].clone()]), ("b".into(), all[1..2].into())]);
    let passes = |order: &[usize]| {
        let seen: Vec<_> = order.iter().map(|place| all[*place].clone()).collect();
        [true, false].map(|is_one_log| check(&seen, &written, is_one_log).is_ok())
    };
    assert_eq!([passes(&[0, 1, 2]), passes(&[1, 0, 2])], [[true, true], [false, true]]);
    for order in [&[0, 1][..], &[0, 2], &[0, 1, 1, 2], &[2, 1, 0]] {
        assert_eq!(passes(order), [false, false], "{order:?}");
    }
}
