//! Bugs that other systems shipped, each as a test of our nodes.
//!
//! Each comment says what went wrong there. The tests reproduce the situation in our design; they run no other
//! software.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorumscope_harness::cluster::{Cluster, ClusterPlan, raft_plan};
use quorumscope_harness::{TIMEOUT, eventually, wait_until};
use serde_json::{Value, json};

use super::write_keys;

/// How long a test waits for a response that must not arrive.
const SHORT_TIMEOUT: Duration = Duration::from_secs(1);

/// Waits until a node other than `old_leader` leads and acknowledges a write. Returns the write's index.
fn write_to_new_leader(cluster: &Cluster, old_leader: u16, request: &str, value: &str) -> u64 {
    let mut others = cluster.other_voters(old_leader).into_iter().cycle();
    eventually(&format!("a successor of n{old_leader} acknowledges a write"), || {
        let reply = cluster.connect(others.next()?, SHORT_TIMEOUT).request(request, value).ok()?;
        if reply.status == 200 { reply.json()["index"].as_u64() } else { None }
    })
}

/// Repeats a membership command until every awake node shows its effect. An election may interrupt an attempt.
fn change_membership(cluster: &Cluster, command: &str, has_effect: impl Fn(&Value) -> bool) {
    eventually(&format!("`{command}` takes effect"), || {
        if cluster.active_nodes().iter().all(|node| cluster.status(*node).is_some_and(|status| has_effect(&status))) {
            return Some(());
        }
        if let Err(error) = cluster.try_run_cli(command) {
            eprint!("{command}: {error}");
        }
        None
    });
}

/// Starts n4 with a new key and an empty disk, and adds it as a learner.
fn add_learner(cluster: &mut Cluster) {
    cluster.run_cli("config add-node --dir cluster");
    cluster.format_data_dir(4, "--init");
    cluster.start(4);
    change_membership(cluster, "admin add n4", |status| status["learners"] == json!(["n4"]));
}

/// etcd#13766: the applied index and the data were not saved atomically. After a crash under load, a member differed
/// from the others. Here nodes die while they take snapshots. A skipped entry would lose a key.
#[test]
#[ignore = "starts the executable"]
fn crashes_between_snapshots_skip_no_entry() {
    let mut cluster = Cluster::launch(raft_plan().with_override("CONSENSUS_SNAPSHOT_THRESHOLD", 4));
    let mut connections: Vec<_> =
        cluster.nodes().into_iter().map(|node| cluster.connect(node, SHORT_TIMEOUT)).collect();
    let stop = AtomicBool::new(false);
    let mut pairs = std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut pairs = Vec::new();
            // The bound ends the writer if the test fails.
            for number in 0..10_000 {
                if stop.load(Ordering::Relaxed) {
                    break;
                }
                let key = format!("key/{number}");
                let value = number.to_string();
                match connections[number % 3].request(&format!("PUT /kv/{key}"), &value) {
                    Ok(reply) if reply.status == 200 => pairs.push((key, value)),
                    Ok(_) | Err(_) => std::thread::sleep(Duration::from_millis(1)),
                }
            }
            pairs
        });
        for node in [1, 2, 3, 1, 2, 3] {
            let read_snapshot_index = |cluster: &Cluster| cluster.status(node)?["snapshot_index"].as_u64();
            let before = eventually("the node answers", || read_snapshot_index(&cluster));
            eventually("the node takes a snapshot", || {
                cluster.set("more", "entries");
                read_snapshot_index(&cluster).filter(|index| *index > before)
            });
            cluster.kill(&[node]);
            cluster.start(node);
        }
        stop.store(true, Ordering::Relaxed);
        writer.join().expect("the writer ends")
    });
    let index = write_keys(&cluster, "last", 1, &mut pairs);
    for node in cluster.nodes() {
        cluster.assert_has_keys(node, index, &pairs);
    }
}

/// etcd#14370: a cluster of one node acknowledged a write before it was on disk, and a crash lost it.
#[test]
#[ignore = "starts the executable"]
fn single_node_acknowledges_only_after_fsync() {
    let mut cluster = Cluster::launch(ClusterPlan { nodes: 1, ..raft_plan() });
    let mut pairs = Vec::new();
    cluster.set_faults(1, &json!({ "disk_delay_ms": 50 }));
    let index = write_keys(&cluster, "slow", 3, &mut pairs);
    cluster.set_faults(1, &json!({ "disk_hangs": true }));
    let reply = cluster.connect(1, SHORT_TIMEOUT).request("PUT /kv/unsynced", "value");
    assert!(!reply.as_ref().is_ok_and(|reply| reply.status == 200), "acknowledged without a disk: {reply:?}");
    cluster.kill(&[1]);
    cluster.start(1);
    cluster.assert_has_keys(1, index, &pairs);
}

/// etcd#15247: a leader was stuck in fdatasync. When it came back as a follower, it revoked leases that the new leader
/// had renewed. Here a key's time to live ends, by the old leader's knowledge, after a successor has renewed it.
#[test]
#[ignore = "starts the executable"]
fn deposed_leader_expires_no_keys_after_disk_stall() {
    let mut cluster = Cluster::launch(raft_plan());
    assert_eq!(cluster.retry_request("PUT /kv/lock?ttl_ms=1000", "", "old").status, 200);
    assert_eq!(cluster.retry_request("PUT /kv/witness?ttl_ms=1000", "", "old").status, 200);
    let old_leader = cluster.await_leader();
    cluster.set_faults(old_leader, &json!({ "disk_hangs": true }));

    // The write gives the disk something to hang on. The cut keeps the renewal from the old leader.
    cluster.connect(old_leader, SHORT_TIMEOUT).send("PUT /kv/pending", "", "value").expect("the node listens");
    for node in cluster.other_voters(old_leader) {
        cluster.set_faults(node, &json!({ "cut": [format!("n{old_leader}")] }));
    }
    write_to_new_leader(&cluster, old_leader, "PUT /kv/lock?ttl_ms=3600000", "renewed");
    wait_until("the first time to live has passed", || {
        write_to_new_leader(&cluster, old_leader, "PUT /kv/tick", "");
        cluster.get("witness").is_none()
    });
    for node in cluster.nodes() {
        cluster.set_faults(node, &json!({}));
    }
    cluster.await_applied(old_leader, cluster.set("tick", "healed"));
    let index = cluster.set("tick", "later");
    let pairs = [("lock".into(), "renewed".into())];
    for node in cluster.nodes() {
        cluster.assert_has_keys(node, index, &pairs);
    }
}

/// etcd#20418: a process that had been paused served stale reads. Here the reads wait in the old leader's sockets when
/// it resumes, and it does not hear of its successor.
#[test]
#[ignore = "starts the executable"]
fn paused_leader_serves_no_stale_read() {
    let mut cluster = Cluster::launch(raft_plan());
    cluster.set("x", "old");
    let old_leader = cluster.await_leader();
    let mut readers =
        ["linearizable", "lease"].map(|consistency| (consistency, cluster.connect(old_leader, SHORT_TIMEOUT)));
    for (consistency, connection) in &mut readers {
        // The node accepts the connection before the pause. Any answer will do.
        let _ = connection.request(&format!("GET /kv/x?consistency={consistency}"), "");
    }

    cluster.pause(old_leader);
    for node in cluster.other_voters(old_leader) {
        cluster.set_faults(node, &json!({ "cut": [format!("n{old_leader}")] }));
    }
    write_to_new_leader(&cluster, old_leader, "PUT /kv/x", "new");
    for (consistency, connection) in &mut readers {
        connection.send(&format!("GET /kv/x?consistency={consistency}"), "", "").expect("the kernel takes the request");
    }

    cluster.resume();
    for (consistency, connection) in &mut readers {
        let reply = connection.receive();
        assert!(
            !reply.as_ref().is_ok_and(|reply| matches!(reply.status, 200 | 404)),
            "a {consistency} read got {reply:?}"
        );
    }
    let stale_reply = eventually("it answers", || {
        cluster.connect(old_leader, SHORT_TIMEOUT).request("GET /kv/x?consistency=stale", "").ok()
    });
    assert_ne!(stale_reply.string_field("value").as_deref(), Some("new"), "the old leader should have been behind");
}

/// etcd#19557: a learner's promotion reached only one of two stores. After an upgrade, voters were learners again.
#[test]
#[ignore = "starts the executable"]
fn promotion_survives_log_replay_snapshot_and_upgrade() {
    let mut cluster = Cluster::launch(raft_plan().with_override("NODE_MAX_FORMAT", 16));
    let all_nodes = [1, 2, 3, 4];
    let voters = json!(["n1", "n2", "n3", "n4"]);
    add_learner(&mut cluster);
    change_membership(&cluster, "admin promote n4", |status| status["voters"] == voters);
    let restart_and_check_voters = |cluster: &mut Cluster| {
        cluster.kill(&all_nodes);
        for node in all_nodes {
            cluster.start(node);
        }
        let index = cluster.set("x", "restarted");
        for node in all_nodes {
            cluster.await_applied(node, index);
            let status = eventually("the node answers", || cluster.status(node));
            assert_eq!((&status["voters"], &status["learners"]), (&voters, &json!([])), "n{node}");
        }
        index
    };
    cluster.plan.overrides.remove("NODE_MAX_FORMAT");
    let index = restart_and_check_voters(&mut cluster);
    wait_until("the format rises", || cluster.retry_request("POST /raft/format", "", r#"{"level":17}"#).status < 300);
    for node in all_nodes {
        eventually("a snapshot holds the promotion", || {
            cluster.connect(node, TIMEOUT).request("POST /raft/snapshot", "").ok()?;
            cluster.status(node)?["snapshot_index"].as_u64().filter(|snapshot_index| *snapshot_index >= index)
        });
    }
    restart_and_check_voters(&mut cluster);
}

/// etcd#16220: a follower whose log was gone panicked at the leader's heartbeat. nats-server#7038: a server with an
/// empty disk voted, and an outdated server could win. Our node refuses to start and is replaced under a new id.
#[test]
#[ignore = "starts the executable"]
fn wiped_follower_fails_to_start_and_is_replaced() {
    let mut cluster = Cluster::launch(raft_plan().with_override("CONSENSUS_SNAPSHOT_THRESHOLD", 8));
    let mut pairs = Vec::new();
    write_keys(&cluster, "before", 20, &mut pairs);
    let wiped_node = cluster.other_voters(cluster.await_leader())[0];
    cluster.kill(&[wiped_node]);
    let data = cluster.sandbox.dir.join(format!("cluster/n{wiped_node}/data"));
    std::fs::remove_dir_all(&data).and_then(|()| std::fs::create_dir(&data)).expect("the node has a data directory");
    cluster.start(wiped_node);
    assert_eq!(cluster.await_exit(wiped_node).code(), Some(3));
    assert!(cluster.read_log(wiped_node).contains("the data directory contains no store"));

    let survivors = cluster.other_voters(wiped_node);
    let node_names = |nodes: &[u16]| json!(nodes.iter().map(|node| format!("n{node}")).collect::<Vec<_>>());
    add_learner(&mut cluster);
    change_membership(&cluster, "admin promote n4", |status| status["voters"] == node_names(&[1, 2, 3, 4]));
    change_membership(&cluster, &format!("admin remove n{wiped_node}"), |status| {
        status["voters"] == node_names(&[survivors[0], survivors[1], 4])
    });
    // Now every commit needs n4.
    cluster.kill(&[survivors[0]]);
    let index = write_keys(&cluster, "after", 2, &mut pairs);
    cluster.assert_has_keys(4, index, &pairs);
}

/// hashicorp/raft#696: a transfer never ended after its leader stepped down. When that node led again, it rejected all
/// writes. Here the target dies during the transfer, and the old leader loses its quorum and later leads again.
#[test]
#[ignore = "starts the executable"]
fn transfer_to_crashing_node_terminates() {
    let mut cluster = Cluster::launch(raft_plan());
    let old_leader = cluster.await_leader();
    let target = cluster.other_voters(old_leader)[0];
    let other_follower = cluster.other_voters(old_leader)[1];
    cluster.pause(target);
    cluster.set("x", "the target is behind");
    let mut transfer = cluster.connect(old_leader, TIMEOUT);
    transfer
        .send("POST /raft/transfer", "", &json!({ "to": format!("n{target}") }).to_string())
        .expect("the node listens");
    cluster.kill(&[target, other_follower]);
    transfer.receive().expect("the transfer gets a response");
    eventually("the leader steps down", || cluster.status(old_leader).filter(|status| status["role"] != "leader"));

    // The target lacks an entry, so only the old leader can win its vote.
    cluster.start(target);
    eventually("the old leader takes writes again", || {
        cluster
            .connect(old_leader, SHORT_TIMEOUT)
            .request("PUT /kv/x", "again")
            .ok()
            .filter(|reply| reply.status == 200)
    });
}

/// hashicorp/raft#503: a leader whose log store hung kept sending heartbeats. Nothing committed and no election began.
#[test]
#[ignore = "starts the executable"]
fn leader_with_hung_disk_is_replaced() {
    let mut cluster = Cluster::launch(raft_plan());
    let headers = cluster.open_session();
    let old_leader = cluster.await_leader();
    cluster.set_faults(old_leader, &json!({ "disk_hangs": true }));
    cluster.connect(old_leader, SHORT_TIMEOUT).send("PUT /kv/x", &headers, "once").expect("the node listens");
    wait_until("another node leads", || {
        cluster.set("y", "gives the disk work");
        cluster.await_leader() != old_leader
    });
    let retried_write = cluster.retry_request("PUT /kv/x", &headers, "once");
    assert_eq!((retried_write.status, retried_write.string_field("previous")), (200, None), "{retried_write:?}");
    let index = write_to_new_leader(&cluster, old_leader, "PUT /kv/y", "while it hangs");
    cluster.set_faults(old_leader, &json!({}));
    cluster.assert_has_keys(old_leader, index, &[("x".into(), "once".into()), ("y".into(), "while it hangs".into())]);
}
