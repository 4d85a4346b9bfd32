//! A sharded cluster: ranges split and move while clients write and nodes die.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use quorumscope_tests::cluster::{Cluster, ClusterPlan};
use quorumscope_tests::http::{Connection, Reply};
use quorumscope_tests::{TIMEOUT, eventually, wait_until};
use serde_json::Value;

use super::{raft, session};

/// Stops the writers, also when the test fails.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Relaxed);
    }
}

fn map(cluster: &Cluster, node: u16) -> Option<Value> {
    cluster.connect(node, TIMEOUT).request("GET /shards", "").ok().map(|reply| reply.json())
}

/// Retries a request at each node in turn, until one gives a final response.
fn retry(nodes: &mut [Connection], request: &str, headers: &str, body: &str) -> Reply {
    eventually(&format!("`{request}` is answered"), || {
        nodes.rotate_left(1);
        nodes[0].request_with(request, headers, body).ok().filter(|reply| !reply.is_rejection() && reply.status != 504)
    })
}

/// Sets new keys to their own names until it is stopped. A write that ran twice would find a previous value.
fn write(mut nodes: Vec<Connection>, writer: usize, stop: &AtomicBool, count: &AtomicUsize) -> Vec<String> {
    let session = retry(&mut nodes, "POST /sessions", "", "").text("session").expect("a session opens");
    let mut keys = Vec::new();
    for number in 2.. {
        if stop.load(Relaxed) {
            break;
        }
        let key = format!("w{writer}-{number}");
        let headers = format!("Session: {session}\r\nRequest-Number: {number}\r\n");
        let reply = retry(&mut nodes, &format!("PUT /kv/{key}"), &headers, &key);
        assert!(reply.status == 200 && reply.text("previous").is_none(), "{key}: {reply:?}");
        count.fetch_add(1, Relaxed);
        thread::sleep(Duration::from_millis(10));
        keys.push(key);
    }
    keys
}

/// Requests a move until it has ended at its target. On a busy machine the target may reject it.
fn move_range(cluster: &Cluster, slot: u32, to: &str) {
    eventually("the range moves", || cluster.try_run(&format!("shards move {slot} {to}")).ok());
}

#[test]
fn writes_apply_once_during_splits_moves_and_kills() {
    let plan = ClusterPlan { shards: Some(3), ..raft() };
    let mut cluster =
        Cluster::launch(plan.with("NODE_SEGMENT_BYTES", 65_536).with("CONSENSUS_SNAPSHOT_THRESHOLD", 150));
    let connections = |cluster: &Cluster| (1..=3).map(|node| cluster.connect(node, TIMEOUT)).collect::<Vec<_>>();
    // The slot of "abc" is 47736, in g3.
    let headers = session(&cluster);
    let first = cluster.retry("PUT /kv/abc", &headers, "abc");
    assert_eq!(first.text("group").as_deref(), Some("g3"), "{first:?}");
    assert_eq!(cluster.retry("PUT /global/abc", "", "global").status, 200);
    assert_eq!(retry(&mut connections(&cluster)[..1], "PUT /local/abc", "", "local").status, 200);

    let stop = &AtomicBool::new(false);
    let count = &AtomicUsize::new(0);
    let await_more_writes = || {
        let goal = count.load(Relaxed) + 40;
        wait_until("clients write", || count.load(Relaxed) >= goal);
    };
    let keys: Vec<String> = thread::scope(|scope| {
        let stopper = Stop(stop);
        let start = |writer| {
            let nodes = connections(&cluster);
            scope.spawn(move || write(nodes, writer, stop, count))
        };
        let writers: Vec<_> = (0..4).map(start).collect();
        await_more_writes();
        cluster.run("shards split 56000 --timeout 60s");
        move_range(&cluster, 47_736, "g1");
        await_more_writes();
        // n1 prefers to lead the global group, so it drives the move. It dies as soon as n2 shows the order.
        let mut move_requests = Vec::new();
        eventually("the second move begins", || {
            // Closing the connection would cancel the request.
            let mut move_request = cluster.connect(2, TIMEOUT);
            move_request.send("POST /shards/move", "", r#"{"slot":0,"to":"g2"}"#).ok()?;
            move_requests.truncate(8);
            move_requests.insert(0, move_request);
            map(&cluster, 2).filter(|map| map["moves"] != 0 || map["ranges"][0]["group"] == "g2")
        });
        cluster.kill(&[1]);
        move_range(&cluster, 0, "g2");
        await_more_writes();
        cluster.start(1);
        await_more_writes();
        drop(stopper);
        writers.into_iter().flat_map(|writer| writer.join().expect("each write ran once")).collect()
    });

    cluster.kill(&[1, 2, 3]);
    cluster.start_all();
    let retried = cluster.retry("PUT /kv/abc", &headers, "abc").json();
    assert_eq!([&retried["revision"], &retried["previous"]], [&first.json()["revision"], &Value::Null]);
    assert_eq!(retried["group"], "g1", "the session moved with its range");
    let mut nodes = connections(&cluster);
    for key in &keys {
        assert_eq!(retry(&mut nodes, &format!("GET /kv/{key}"), "", "").text("value").as_ref(), Some(key));
    }
    assert_eq!(cluster.retry("GET /global/abc", "", "").text("value").as_deref(), Some("global"));
    let local = |node: usize| retry(&mut connections(&cluster)[node..=node], "GET /local/abc", "", "").text("value");
    assert_eq!([local(0), local(1)], [Some("local".into()), None]);
    eventually("n1 holds each key once, and each node leads a shard", || {
        let shards = map(&cluster, 1)?["groups"].as_array()?[1..=3].to_vec();
        let key_count: u64 = shards.iter().filter_map(|group| group["keys"].as_u64()).sum();
        let leaders: BTreeSet<_> = shards.iter().filter_map(|group| group["leader"].as_str()).collect();
        (key_count == keys.len() as u64 + 1 && leaders.len() == 3).then_some(())
    });

    cluster.run("kv delete abc --timeout 60s");
    assert!(cluster.try_run("kv get abc --timeout 60s").is_err_and(|error| error.contains("key not found")));
    assert!(cluster.try_run("shards move 0 g4 --timeout 60s").is_err_and(|error| error.contains("g1 to g3")));
    let invented = format!("Session: {}\r\nRequest-Number: 2\r\n", "f".repeat(32));
    assert_eq!(cluster.retry("PUT /kv/abc", &invented, "").text("code").as_deref(), Some("no-session"));
    let token = cluster.run("config token --dir cluster --subject reader --allow get --prefix w");
    let mut reader = [Connection::new(cluster.sandbox.port + 1, token.trim(), TIMEOUT)];
    let requests = ["GET /kv/w0-2", "GET /kv/abc", "PUT /local/w", "POST /shards/split"];
    assert_eq!(requests.map(|request| retry(&mut reader, request, "", "").status), [200, 403, 403, 403]);
}
