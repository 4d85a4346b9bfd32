//! A sharded cluster: ranges split and move while clients write and nodes die.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use quorumscope_harness::cluster::{Cluster, ClusterPlan, raft_plan};
use quorumscope_harness::http::{Connection, Reply};
use quorumscope_harness::{TIMEOUT, eventually, wait_until};
use serde_json::Value;

/// Stops the writers, also when the test fails.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Relaxed);
    }
}

fn shard_map(cluster: &Cluster, node: u16) -> Option<Value> {
    cluster.connect(node, TIMEOUT).request("GET /shards", "").ok().map(|reply| reply.json())
}

/// Retries a request at each node in turn, until one gives a final response.
fn retry_on_nodes(nodes: &mut [Connection], request: &str, headers: &str, body: &str) -> Reply {
    eventually(&format!("`{request}` is answered"), || {
        nodes.rotate_left(1);
        nodes[0]
            .request_with_headers(request, headers, body)
            .ok()
            .filter(|reply| !reply.is_rejection() && reply.status != 504)
    })
}

/// Sets new keys to their own names until it is stopped. A write that ran twice would find a previous value.
fn write_until_stopped(
    mut nodes: Vec<Connection>,
    writer: usize,
    stop: &AtomicBool,
    count: &AtomicUsize,
) -> Vec<String> {
    let session =
        retry_on_nodes(&mut nodes, "POST /sessions", "", "").string_field("session").expect("a session opens");
    let mut keys = Vec::new();
    for number in 2.. {
        if stop.load(Relaxed) {
            break;
        }
        let key = format!("w{writer}-{number}");
        let headers = format!("Session: {session}\r\nRequest-Number: {number}\r\n");
        let reply = retry_on_nodes(&mut nodes, &format!("PUT /kv/{key}"), &headers, &key);
        assert!(reply.status == 200 && reply.string_field("previous").is_none(), "{key}: {reply:?}");
        count.fetch_add(1, Relaxed);
        thread::sleep(Duration::from_millis(10));
        keys.push(key);
    }
    keys
}

/// Requests a move until it has ended at its target. On a busy machine the target may reject it.
fn move_range(cluster: &Cluster, slot: u32, to: &str) {
    eventually("the range moves", || cluster.try_run_cli(&format!("shards move {slot} {to}")).ok());
}

#[test]
#[ignore = "starts the executable"]
fn writes_apply_once_during_splits_moves_and_kills() {
    let plan = ClusterPlan { shards: Some(3), ..raft_plan() };
    let mut cluster = Cluster::launch(
        plan.with_override("NODE_SEGMENT_BYTES", 65_536).with_override("CONSENSUS_SNAPSHOT_THRESHOLD", 150),
    );
    let connect_to_all = |cluster: &Cluster| (1..=3).map(|node| cluster.connect(node, TIMEOUT)).collect::<Vec<_>>();
    // The slot of "abc" is 47736, in g3.
    let headers = cluster.open_session();
    let first_response = cluster.retry_request("PUT /kv/abc", &headers, "abc");
    assert_eq!(first_response.string_field("group").as_deref(), Some("g3"), "{first_response:?}");
    assert_eq!(cluster.retry_request("PUT /global/abc", "", "global").status, 200);
    assert_eq!(retry_on_nodes(&mut connect_to_all(&cluster)[..1], "PUT /local/abc", "", "local").status, 200);

    // Four clients write while ranges split and move, and while n1 restarts.
    let stop = &AtomicBool::new(false);
    let count = &AtomicUsize::new(0);
    let await_more_writes = || {
        let target_count = count.load(Relaxed) + 40;
        wait_until("clients write", || count.load(Relaxed) >= target_count);
    };
    let keys: Vec<String> = thread::scope(|scope| {
        let stopper = StopOnDrop(stop);
        let start_writer = |writer| {
            let nodes = connect_to_all(&cluster);
            scope.spawn(move || write_until_stopped(nodes, writer, stop, count))
        };
        let writers: Vec<_> = (0..4).map(start_writer).collect();
        await_more_writes();
        cluster.run_cli("shards split 56000 --timeout 60s");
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
            shard_map(&cluster, 2).filter(|layout| layout["moves"] != 0 || layout["ranges"][0]["group"] == "g2")
        });
        cluster.kill(&[1]);
        move_range(&cluster, 0, "g2");
        await_more_writes();
        cluster.start(1);
        await_more_writes();
        drop(stopper);
        writers.into_iter().flat_map(|writer| writer.join().expect("each write ran once")).collect()
    });

    // After a restart of all nodes, the sessions and all keys are intact.
    cluster.kill(&[1, 2, 3]);
    cluster.start_all();
    let retried = cluster.retry_request("PUT /kv/abc", &headers, "abc").json();
    assert_eq!([&retried["revision"], &retried["previous"]], [&first_response.json()["revision"], &Value::Null]);
    assert_eq!(retried["group"], "g1", "the session moved with its range");
    let mut nodes = connect_to_all(&cluster);
    for key in &keys {
        assert_eq!(
            retry_on_nodes(&mut nodes, &format!("GET /kv/{key}"), "", "").string_field("value").as_ref(),
            Some(key)
        );
    }
    assert_eq!(cluster.retry_request("GET /global/abc", "", "").string_field("value").as_deref(), Some("global"));
    let local_value_at = |node: usize| {
        retry_on_nodes(&mut connect_to_all(&cluster)[node..=node], "GET /local/abc", "", "").string_field("value")
    };
    assert_eq!([local_value_at(0), local_value_at(1)], [Some("local".into()), None]);
    eventually("n1 holds each key once, and each node leads a shard", || {
        let shards = shard_map(&cluster, 1)?["groups"].as_array()?[1..=3].to_vec();
        let key_count: u64 = shards.iter().filter_map(|group| group["keys"].as_u64()).sum();
        let leaders: BTreeSet<_> = shards.iter().filter_map(|group| group["leader"].as_str()).collect();
        (key_count == keys.len() as u64 + 1 && leaders.len() == 3).then_some(())
    });

    // Invalid requests and insufficient tokens are rejected.
    cluster.run_cli("kv delete abc --timeout 60s");
    assert!(cluster.try_run_cli("kv get abc --timeout 60s").is_err_and(|error| error.contains("key not found")));
    assert!(cluster.try_run_cli("shards move 0 g4 --timeout 60s").is_err_and(|error| error.contains("g1 to g3")));
    let invented_session_headers = format!("Session: {}\r\nRequest-Number: 2\r\n", "f".repeat(32));
    assert_eq!(
        cluster.retry_request("PUT /kv/abc", &invented_session_headers, "").string_field("code").as_deref(),
        Some("no-session")
    );
    let token = cluster.run_cli("config token --dir cluster --subject reader --allow get --prefix w");
    let mut reader = [Connection::new(cluster.sandbox.port + 1, token.trim(), TIMEOUT)];
    let requests = ["GET /kv/w0-2", "GET /kv/abc", "PUT /local/w", "POST /shards/split"];
    assert_eq!(requests.map(|request| retry_on_nodes(&mut reader, request, "", "").status), [200, 403, 403, 403]);
}
