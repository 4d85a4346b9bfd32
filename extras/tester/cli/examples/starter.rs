//! A skeleton for a Raft node, with messaging, a timer and a key-value store, but no consensus yet.
//!
//! `docs/tutorials/own-raft.md` explains how to build it and what to add. One task owns the node, so no lock is needed.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;
use std::{io, thread};

use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

// Maelstrom error codes. Each tells the client that the request had no effect, as does code 11 ("no leader").
const NO_SUCH_KEY: u64 = 20;
const OTHER_VALUE: u64 = 22;

struct Node {
    name: String,
    peers: Vec<String>,
    store: HashMap<Value, Value>,
    deadline: Option<Instant>,
}

impl Node {
    fn new(name: String, peers: Vec<String>) -> Self {
        let mut node = Self { name, peers, store: HashMap::new(), deadline: None };
        node.set_timer(random_millis(300, 600));
        node
    }

    /// Called once after each `set_timer`. Start an election here, or send the leader's heartbeats.
    fn on_timer(&mut self) {
        // Lines written to stderr appear in the visualization of the run.
        eprintln!("the timer has fired, and {:?} have heard nothing", self.peers);
    }

    /// Handles a message from another node.
    fn on_message(&mut self, peer: &str, body: &Value) {
        eprintln!("{peer} sent {}", body["type"]);
    }

    /// Handles a client's read, write or cas. Serving it from the local store is only correct for a single node.
    fn on_request(&mut self, client: &str, request: &Value) {
        let result = self.execute(request);
        self.respond(client, request, result);
    }

    /// Applies a request to the store and returns the response.
    fn execute(&mut self, request: &Value) -> Value {
        let key = request["key"].clone();
        match (request["type"].as_str(), self.store.get(&key)) {
            (Some("write"), _) => {
                self.store.insert(key, request["value"].clone());
                json!({ "type": "write_ok" })
            }
            (_, None) => json!({ "type": "error", "code": NO_SUCH_KEY }),
            (Some("read"), Some(value)) => json!({ "type": "read_ok", "value": value }),
            (_, Some(value)) if *value != request["from"] => json!({ "type": "error", "code": OTHER_VALUE }),
            (_, Some(_)) => {
                self.store.insert(key, request["to"].clone());
                json!({ "type": "cas_ok" })
            }
        }
    }

    /// Replaces the timer.
    fn set_timer(&mut self, delay: Duration) {
        self.deadline = Some(Instant::now() + delay);
    }

    fn send(&self, dest: &str, body: Value) {
        println!("{}", json!({ "src": self.name, "dest": dest, "body": body }));
    }

    fn respond(&self, client: &str, request: &Value, mut body: Value) {
        body["in_reply_to"] = request["msg_id"].clone();
        self.send(client, body);
    }
}

/// Returns a duration in `min..max` milliseconds. `RandomState`'s keys are random enough for a timeout.
fn random_millis(min: u64, max: u64) -> Duration {
    Duration::from_millis(min + RandomState::new().hash_one(()) % (max - min))
}

/// Returns a channel that yields the sender and body of each message on stdin.
fn spawn_stdin_reader() -> mpsc::Receiver<(String, Value)> {
    let (sender, receiver) = mpsc::channel(64);
    thread::spawn(move || {
        for line in io::stdin().lines().map_while(Result::ok) {
            let mut message: Value = serde_json::from_str(&line).expect("each line is JSON");
            if sender.blocking_send((to_name(&message["src"]), message["body"].take())).is_err() {
                return;
            }
        }
    });
    receiver
}

fn to_name(value: &Value) -> String {
    value.as_str().expect("a name is a string").to_owned()
}

#[tokio::main]
async fn main() {
    let mut messages = spawn_stdin_reader();
    let Some((client, init)) = messages.recv().await else { return };
    let node_ids = init["node_ids"].as_array().expect("the first message is init");
    let peers = node_ids.iter().filter(|id| **id != init["node_id"]).map(to_name).collect();
    let mut node = Node::new(to_name(&init["node_id"]), peers);
    node.respond(&client, &init, json!({ "type": "init_ok" }));

    loop {
        tokio::select! {
            () = sleep_until(node.deadline.unwrap_or_else(Instant::now)), if node.deadline.is_some() => {
                node.deadline = None;
                node.on_timer();
            }
            message = messages.recv() => {
                let Some((src, body)) = message else { return };
                match body["type"].as_str() {
                    Some("read" | "write" | "cas") => node.on_request(&src, &body),
                    _ => node.on_message(&src, &body),
                }
            }
        }
    }
}
