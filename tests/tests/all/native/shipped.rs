//! Bugs that other systems shipped, each as a test of our nodes.
//!
//! Each comment says what went wrong there. The tests reproduce the situation in our design; they run no other
//! software.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorumscope_tests::cluster::{Cluster, ClusterPlan};
use quorumscope_tests::{TIMEOUT, eventually, wait_until};
use serde_json::{Value, json};

use super::{fill, raft, session};

/// How long a test waits for a response that must not arrive.
const SILENCE: Duration = Duration::from_secs(1);

/// Waits until a node other than `old_leader` leads and acknowledges a write. Returns the write's index.
fn set_elsewhere(cluster: &Cluster, old_leader: u16, request: &str, value: &str) -> u64 {
    let mut others = cluster.others(old_leader).into_iter().cycle();
    eventually(&format!("a successor of n{old_leader} acknowledges a write"), || {
        let reply = cluster.connect(others.next()?, SILENCE).request(request, value).ok()?;
        if reply.status == 200 { reply.json()["index"].as_u64() } else { None }
    })
}

/// Repeats a membership command until every awake node shows its effect. An election may interrupt an attempt.
fn change_membership(cluster: &Cluster, command: &str, has_effect: impl Fn(&Value) -> bool) {
    eventually(&format!("`{command}` takes effect"), || {
        if cluster.active().iter().all(|node| cluster.status(*node).is_some_and(|status| has_effect(&status))) {
            return Some(());
        }
        if let Err(error) = cluster.try_run(command) {
            eprint!("{command}: {error}");
        }
        None
    });
}

/// Starts n4 with a new key and an empty disk, and adds it as a learner.
fn add_learner(cluster: &mut Cluster) {
    cluster.run("config add-node --dir cluster");
    cluster.format(4, "--init");
    cluster.start(4);
    change_membership(cluster, "admin add n4", |status| status["learners"] == json!(["n4"]));
}

/// etcd#13766: the applied index and the data were not saved atomically. After a crash under load, a member differed
/// from the others. Here nodes die while they take snapshots. A skipped entry would lose a key.
#[test]
fn crashes_between_snapshots_skip_no_entry() {
    let mut cluster = Cluster::launch(raft().with("CONSENSUS_SNAPSHOT_THRESHOLD", 4));
    let mut connections: Vec<_> = cluster.nodes().into_iter().map(|node| cluster.connect(node, SILENCE)).collect();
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
            let snapshot = |cluster: &Cluster| cluster.status(node)?["snapshot_index"].as_u64();
            let before = eventually("the node answers", || snapshot(&cluster));
            eventually("the node takes a snapshot", || {
                cluster.set("more", "entries");
                snapshot(&cluster).filter(|index| *index > before)
            });
            cluster.kill(&[node]);
            cluster.start(node);
        }
        stop.store(true, Ordering::Relaxed);
        writer.join().expect("the writer ends")
    });
    let index = fill(&cluster, "last", 1, &mut pairs);
    for node in cluster.nodes() {
        cluster.assert_holds(node, index, &pairs);
    }
}

/// etcd#14370: a cluster of one node acknowledged a write before it was on disk, and a crash lost it.
#[test]
fn single_node_acknowledges_only_after_fsync() {
    let mut cluster = Cluster::launch(ClusterPlan { nodes: 1, ..raft() });
    let mut pairs = Vec::new();
    cluster.inject(1, &json!({ "disk_delay_ms": 50 }));
    let index = fill(&cluster, "slow", 3, &mut pairs);
    cluster.inject(1, &json!({ "disk_hangs": true }));
    let reply = cluster.connect(1, SILENCE).request("PUT /kv/unsynced", "value");
    assert!(!reply.as_ref().is_ok_and(|reply| reply.status == 200), "acknowledged without a disk: {reply:?}");
    cluster.kill(&[1]);
    cluster.start(1);
    cluster.assert_holds(1, index, &pairs);
}

/// etcd#15247: a leader was stuck in fdatasync. When it came back as a follower, it revoked leases that the new leader
/// had renewed. Here a key's time to live ends, by the old leader's knowledge, after a successor has renewed it.
#[test]
fn deposed_leader_expires_no_keys_after_disk_stall() {
    let mut cluster = Cluster::launch(raft());
    assert_eq!(cluster.retry("PUT /kv/lock?ttl_ms=1000", "", "old").status, 200);
    assert_eq!(cluster.retry("PUT /kv/witness?ttl_ms=1000", "", "old").status, 200);
    let old_leader = cluster.leader();
    cluster.inject(old_leader, &json!({ "disk_hangs": true }));
    // The write gives the disk something to hang on. The cut keeps the renewal from the old leader.
    cluster.connect(old_leader, SILENCE).send("PUT /kv/pending", "", "value").expect("the node listens");
    for node in cluster.others(old_leader) {
        cluster.inject(node, &json!({ "cut": [format!("n{old_leader}")] }));
    }
    set_elsewhere(&cluster, old_leader, "PUT /kv/lock?ttl_ms=3600000", "renewed");
    wait_until("the first time to live has passed", || {
        set_elsewhere(&cluster, old_leader, "PUT /kv/tick", "");
        cluster.get("witness").is_none()
    });
    for node in cluster.nodes() {
        cluster.inject(node, &json!({}));
    }
    cluster.await_applied(old_leader, cluster.set("tick", "healed"));
    let index = cluster.set("tick", "later");
    let pairs = [("lock".into(), "renewed".into())];
    for node in cluster.nodes() {
        cluster.assert_holds(node, index, &pairs);
    }
}

/// etcd#20418: a process that had been paused served stale reads. Here the reads wait in the old leader's sockets when
/// it resumes, and it does not hear of its successor.
#[test]
fn paused_leader_serves_no_stale_read() {
    let mut cluster = Cluster::launch(raft());
    cluster.set("x", "old");
    let old_leader = cluster.leader();
    let mut readers = ["linearizable", "lease"].map(|consistency| (consistency, cluster.connect(old_leader, SILENCE)));
    for (consistency, connection) in &mut readers {
        // The node accepts the connection before the pause. Any answer will do.
        let _ = connection.request(&format!("GET /kv/x?consistency={consistency}"), "");
    }
    cluster.pause(old_leader);
    for node in cluster.others(old_leader) {
        cluster.inject(node, &json!({ "cut": [format!("n{old_leader}")] }));
    }
    set_elsewhere(&cluster, old_leader, "PUT /kv/x", "new");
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
    let stale = eventually("it answers", || {
        cluster.connect(old_leader, SILENCE).request("GET /kv/x?consistency=stale", "").ok()
    });
    assert_ne!(stale.text("value").as_deref(), Some("new"), "the old leader should have been behind");
}

/// etcd#19557: a learner's promotion reached only one of two stores. After an upgrade, voters were learners again.
#[test]
fn promotion_survives_log_replay_snapshot_and_upgrade() {
    let mut cluster = Cluster::launch(raft().with("NODE_MAX_FORMAT", 16));
    let all = [1, 2, 3, 4];
    let voters = json!(["n1", "n2", "n3", "n4"]);
    add_learner(&mut cluster);
    change_membership(&cluster, "admin promote n4", |status| status["voters"] == voters);
    let restart = |cluster: &mut Cluster| {
        cluster.kill(&all);
        for node in all {
            cluster.start(node);
        }
        let index = cluster.set("x", "restarted");
        for node in all {
            cluster.await_applied(node, index);
            let status = eventually("the node answers", || cluster.status(node));
            assert_eq!((&status["voters"], &status["learners"]), (&voters, &json!([])), "n{node}");
        }
        index
    };
    cluster.plan.overrides.remove("NODE_MAX_FORMAT");
    let index = restart(&mut cluster);
    wait_until("the format rises", || cluster.retry("POST /raft/format", "", r#"{"level":17}"#).status < 300);
    for node in all {
        eventually("a snapshot holds the promotion", || {
            cluster.connect(node, TIMEOUT).request("POST /raft/snapshot", "").ok()?;
            cluster.status(node)?["snapshot_index"].as_u64().filter(|snapshot_index| *snapshot_index >= index)
        });
    }
    restart(&mut cluster);
}

/// etcd#16220: a follower whose log was gone panicked at the leader's heartbeat. nats-server#7038: a server with an
/// empty disk voted, and an outdated server could win. Our node refuses to start and is replaced under a new id.
#[test]
fn wiped_follower_fails_to_start_and_is_replaced() {
    let mut cluster = Cluster::launch(raft().with("CONSENSUS_SNAPSHOT_THRESHOLD", 8));
    let mut pairs = Vec::new();
    fill(&cluster, "before", 20, &mut pairs);
    let wiped = cluster.others(cluster.leader())[0];
    cluster.kill(&[wiped]);
    let data = cluster.sandbox.dir.join(format!("cluster/n{wiped}/data"));
    std::fs::remove_dir_all(&data).and_then(|()| std::fs::create_dir(&data)).expect("the node has a data directory");
    cluster.start(wiped);
    assert_eq!(cluster.await_exit(wiped).code(), Some(3));
    assert!(cluster.log(wiped).contains("the data directory contains no store"));

    let survivors = cluster.others(wiped);
    let names = |nodes: &[u16]| json!(nodes.iter().map(|node| format!("n{node}")).collect::<Vec<_>>());
    add_learner(&mut cluster);
    change_membership(&cluster, "admin promote n4", |status| status["voters"] == names(&[1, 2, 3, 4]));
    change_membership(&cluster, &format!("admin remove n{wiped}"), |status| {
        status["voters"] == names(&[survivors[0], survivors[1], 4])
    });
    // Now every commit needs n4.
    cluster.kill(&[survivors[0]]);
    let index = fill(&cluster, "after", 2, &mut pairs);
    cluster.assert_holds(4, index, &pairs);
}

/// hashicorp/raft#696: a transfer never ended after its leader stepped down. When that node led again, it rejected all
/// writes. Here the target dies during the transfer, and the old leader loses its quorum and later leads again.
#[test]
fn transfer_to_crashing_node_terminates() {
    let mut cluster = Cluster::launch(raft());
    let old_leader = cluster.leader();
    let target = cluster.others(old_leader)[0];
    let third = cluster.others(old_leader)[1];
    cluster.pause(target);
    cluster.set("x", "the target is behind");
    let mut transfer = cluster.connect(old_leader, TIMEOUT);
    transfer
        .send("POST /raft/transfer", "", &json!({ "to": format!("n{target}") }).to_string())
        .expect("the node listens");
    cluster.kill(&[target, third]);
    transfer.receive().expect("the transfer gets a response");
    eventually("the leader steps down", || cluster.status(old_leader).filter(|status| status["role"] != "leader"));

    // The target lacks an entry, so only the old leader can win its vote.
    cluster.start(target);
    eventually("the old leader takes writes again", || {
        cluster.connect(old_leader, SILENCE).request("PUT /kv/x", "again").ok().filter(|reply| reply.status == 200)
    });
}

/// hashicorp/raft#503: a leader whose log store hung kept sending heartbeats. Nothing committed and no election began.
#[test]
fn leader_with_hung_disk_is_replaced() {
    let mut cluster = Cluster::launch(raft());
    let headers = session(&cluster);
    let old_leader = cluster.leader();
    cluster.inject(old_leader, &json!({ "disk_hangs": true }));
    cluster.connect(old_leader, SILENCE).send("PUT /kv/x", &headers, "once").expect("the node listens");
    wait_until("another node leads", || {
        cluster.set("y", "gives the disk work");
        cluster.leader() != old_leader
    });
    let retry = cluster.retry("PUT /kv/x", &headers, "once");
    assert_eq!((retry.status, retry.text("previous")), (200, None), "{retry:?}");
    let index = set_elsewhere(&cluster, old_leader, "PUT /kv/y", "while it hangs");
    cluster.inject(old_leader, &json!({}));
    cluster.assert_holds(old_leader, index, &[("x".into(), "once".into()), ("y".into(), "while it hangs".into())]);
}
