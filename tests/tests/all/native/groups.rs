//! Backups of clusters with several groups, and the replacement of a sharded node.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;

use quorumscope_tests::cluster::{Cluster, ClusterPlan, number};
use quorumscope_tests::federation::{self, AgentClient, send_request};
use quorumscope_tests::{TIMEOUT, eventually, wait_until};
use serde_json::{Value, json};

use super::federation::{invite, launch, retry};
use super::{binary, raft, session};

fn sharded() -> Cluster {
    let plan = ClusterPlan { shards: Some(3), ..raft() };
    Cluster::launch(plan.with("NODE_SEGMENT_BYTES", 65_536).with("CONSENSUS_SNAPSHOT_THRESHOLD", 24))
}

fn put(cluster: &Cluster, key: &str, value: &str) -> u64 {
    let reply = cluster.retry(&format!("PUT /kv/{key}"), "", value);
    reply.json()["revision"].as_u64().unwrap_or_else(|| panic!("{reply:?}"))
}

fn get(cluster: &Cluster, path: &str) -> Option<String> {
    cluster.retry(&format!("GET {path}"), "", "").text("value")
}

/// Stops every node, and restores the file `saved` into a cluster of this plan.
fn restore_successor(old: &mut Cluster, plan: ClusterPlan) -> Cluster {
    old.kill(&old.active());
    Cluster::restore(plan, &old.sandbox.dir.join("saved"))
}

fn assert_rejects(cluster: &Cluster, options: &str, sentence: &str) {
    let error = cluster.try_run(&format!("config generate --dir other {options}")).unwrap_err();
    assert!(error.contains(sentence) && error.lines().count() == 1, "{error}");
    assert!(!cluster.sandbox.dir.join("other").exists());
}

#[test]
fn backup_during_range_moves_restores_each_key_once() {
    let mut old = sharded();
    let keys: Vec<_> = (0..30).map(|number| format!("k{number}")).collect();
    for key in &keys {
        put(&old, key, key);
    }
    let headers = session(&old);
    let first = old.retry("PUT /kv/abc", &headers, "first").json();
    old.retry("PUT /global/abc", "", "global");
    eventually("n1 has a local key", || {
        old.connect(1, TIMEOUT).request("PUT /local/abc", "local").ok().filter(|reply| reply.status == 200)
    });
    retry(&old, "shards split 9000");
    let mut mover = old.connect(1, TIMEOUT);
    let is_done = &AtomicBool::new(false);
    let output = thread::scope(|scope| {
        scope.spawn(move || {
            for to in ["g2", "g3", "g1"].into_iter().cycle().take(300) {
                if is_done.load(Relaxed) {
                    break;
                }
                drop(mover.request("POST /shards/move", &json!({ "slot": 9_000, "to": to }).to_string()));
            }
        });
        put(&old, "abc", "second");
        let output = retry(&old, "admin backup saved");
        is_done.store(true, Relaxed);
        output
    });
    assert!(output.contains("32 keys of 3 shards, without local keys"), "{output}");
    let lost_revision = put(&old, "abc", "after the backup");

    let bytes = fs::read(old.sandbox.dir.join("saved")).unwrap();
    fs::write(old.sandbox.dir.join("cut"), &bytes[..bytes.len() - 1]).unwrap();
    assert_rejects(&old, "--shards 3 --backup cut", "damaged or incomplete");
    assert_rejects(&old, "--shards 2 --backup saved", "--shards 3");
    assert_rejects(&old, "--federation --backup saved", "comes from a sharded cluster");
    assert_rejects(&old, "--backup saved", "comes from a sharded cluster");

    let plan = ClusterPlan { nodes: 1, ..old.plan.clone() };
    let mut new = restore_successor(&mut old, plan);
    for key in &keys {
        assert_eq!(get(&new, &format!("/kv/{key}")).as_ref(), Some(key));
    }
    let map = new.retry("GET /shards", "", "").json();
    let key_count: u64 = map["groups"].as_array().unwrap().iter().filter_map(|group| group["keys"].as_u64()).sum();
    assert_eq!((key_count, &map["moves"], map["ranges"].as_array().unwrap().len()), (32, &json!(0), 4));
    assert_eq!(new.retry("PUT /kv/abc", &headers, "first").json(), first, "a retry gets the first response");
    let values = ["/kv/abc", "/global/abc", "/local/abc"].map(|path| get(&new, path));
    assert_eq!(values, [Some("second".into()), Some("global".into()), None]);
    assert!(put(&new, "abc", "third") > lost_revision, "a revision repeats");

    // The logs of a restored cluster do not begin at the first index, so a new node needs snapshots.
    add_node(&mut new, 2);
    retry(&new, "admin add n2");
    retry(&new, "admin remove n1");
    new.kill(&[1]);
    retry(&new, "shards move 47736 g1");
    assert_eq!(get(&new, "/kv/abc").as_deref(), Some("third"));
}

fn add_node(cluster: &mut Cluster, node: u16) {
    cluster.run("config add-node --dir cluster");
    cluster.format(node, "--init");
    cluster.start(node);
}

/// The node is replaced in all groups, although both the admin command and the leader are killed.
#[test]
fn sharded_node_replacement_survives_crashes() {
    let mut cluster = sharded();
    let keys: Vec<_> = (0..30).map(|number| format!("k{number}")).collect();
    for key in &keys {
        put(&cluster, key, key);
    }
    cluster.kill(&[3]);
    fs::remove_dir_all(cluster.sandbox.dir.join("cluster/n3/data")).unwrap();
    assert!(cluster.try_run("admin status").is_err());
    let await_rejection = |cluster: &Cluster, command: &str, sentence: &str| {
        wait_until(&format!("`{command}` is rejected"), || {
            cluster.try_run(&format!("admin {command} --timeout 100ms")).unwrap_err().contains(sentence)
        });
    };
    await_rejection(&cluster, "remove n2", "no majority");
    await_rejection(&cluster, "remove n9", "not a member");
    await_rejection(&cluster, "add n4", "not connected");
    await_rejection(&cluster, "add n4 --observer", "every node of a sharded cluster is a voter");
    retry(&cluster, "admin remove n3");

    add_node(&mut cluster, 4);
    // n4 cannot catch up while its disks hang. Nothing repeats the request after its restart.
    eventually("n4 answers", || cluster.status(4));
    cluster.inject(4, &json!({ "disk_hangs": true }));
    let mut requests = Vec::new();
    let leader = eventually("n4 is a learner", || {
        let leader = number(&cluster.status(1)?["leader"])?;
        let mut request = cluster.connect(leader, TIMEOUT);
        request.send("POST /raft/members", "", r#"{"add":["n4"]}"#).ok()?;
        requests.truncate(8);
        requests.insert(0, request);
        let lists_learner = |node| cluster.status(node).is_some_and(|status| status["learners"] == json!(["n4"]));
        (lists_learner(1) && lists_learner(2)).then_some(leader)
    });
    cluster.kill(&[leader, 4]);
    drop(requests);
    for node in [leader, 4] {
        cluster.start(node);
    }
    wait_until("n4 is a voter in all groups", || {
        let lists_voters =
            |node| cluster.status(node).is_some_and(|status| status["voters"] == json!(["n1", "n2", "n4"]));
        [1, 2, 4].into_iter().all(lists_voters)
    });
    assert_eq!(retry(&cluster, "admin promote n4").trim(), "voters: n1, n2, n4");
    retry(&cluster, "admin status");

    // n2 and n4 are a majority of a group only if n4 votes and n3 does not.
    cluster.kill(&[1]);
    for key in &keys {
        assert_eq!(get(&cluster, &format!("/kv/{key}")).as_ref(), Some(key));
    }
    put(&cluster, "abc", "written");
}

/// Each agent keeps its program, its sessions and its effects.
#[test]
fn federation_restore_recovers_all_agents() {
    let mut old = launch(3);
    retry(&old, "agent run own.wat --replicas 2");
    retry(&old, "agent run relay");
    let mut counter = AgentClient::new(&old, "own", "s", 0);
    let mut relay = AgentClient::new(&old, "relay", "s", 1);
    for _ in 0..3 {
        counter.increment();
    }
    for text in ["jobs +wash", "lamp on"] {
        relay.call(json!({ "text": text }));
    }
    let output = thread::scope(|scope| {
        let mut mover = old.command("agent migrate own");
        scope.spawn(move || mover.output());
        retry(&old, "admin backup saved")
    });
    assert!(output.contains("2 agents"), "{output}");
    relay.call(json!({ "text": "lamp lost" }));
    let lamp =
        |cluster: &Cluster| send_request(cluster, "GET /federation/mailboxes/lamp", &Value::Null)["effects"].clone();
    let lost_number = lamp(&old)[1]["number"].as_u64().unwrap();
    assert_rejects(&old, "--shards 2 --backup saved", "comes from a federation");
    assert_rejects(&old, "--federation --regions a,b,c --backup saved", "omit --regions");

    let plan = ClusterPlan { nodes: 2, ..old.plan.clone() };
    let new = restore_successor(&mut old, plan);
    let call = |agent: &str, body: Value| send_request(&new, &format!("POST /federation/agents/{agent}/call"), &body);
    let numbered = |number: u64| json!({ "number": 1, "session": { "id": "s", "number": number } });
    assert_eq!([3, 4].map(|number| call("own", numbered(number))["number"].clone()), [3, 4]);
    AgentClient::new(&new, "relay", "t", 0).call(json!({ "text": "lamp off" }));
    let effects = lamp(&new);
    assert_eq!([&effects[0]["text"], &effects[1]["text"], &effects[2]], [&json!("on"), &json!("off"), &Value::Null]);
    assert!(effects[1]["number"].as_u64() > Some(lost_number), "the lamp would skip this message");
    retry(&new, "agent run queue --name jobs");
    let mut jobs = AgentClient::new(&new, "jobs", "s", 0);
    wait_until("the waiting effect runs", || jobs.call(json!({ "text": "-" }))["text"] == "wash");
}

#[test]
fn corrupt_voter_is_replaced_as_error_advises() {
    let mut cluster = Cluster::launch(federation::plan(&binary(), 3, "").with("NODE_SEGMENT_BYTES", 1 << 20));
    retry(&cluster, "agent run cache");
    let mut cache = AgentClient::new(&cluster, "cache", "s", 0);
    let data = cluster.sandbox.dir.join("cluster/n3/data");
    // A record is in the shared log, in its group's own store, or in both.
    let find = |store: &str, text: &str| {
        fs::read_dir(data.join(store)).unwrap().find_map(|file| {
            let path = file.ok()?.path();
            let bytes = fs::read(&path).ok()?;
            let offset = bytes.windows(text.len()).position(|window| window == text.as_bytes())?;
            Some((offset, path, bytes))
        })
    };
    // Only a later frame distinguishes corruption from a torn write.
    for text in ["a=damaged", "b=behind it"] {
        cache.call(json!({ "text": text }));
        eventually("n3 has the record", || find("shared", text).or_else(|| find("data", text)));
    }
    cluster.kill(&[3]);
    let is_shared = find("shared", "a=damaged").and(find("shared", "b=behind it")).is_some();
    for (offset, path, mut bytes) in ["shared", "data"].into_iter().filter_map(|store| find(store, "a=damaged")) {
        bytes[offset] ^= 1;
        fs::write(path, bytes).unwrap();
    }
    // A peer could repair the group's own store, but not the shared log.
    if !is_shared {
        fs::remove_dir_all(data.join("shared")).unwrap();
    }
    cluster.start(3);
    assert!(
        !cluster.await_exit(3).success() && cluster.log(3).contains("`federation demote n3`, `federation leave n3`")
    );

    retry(&cluster, "federation demote n3");
    retry(&cluster, "federation leave n3");
    cluster.run("config add-node --dir cluster");
    fs::write(cluster.sandbox.dir.join("invitation"), invite(&cluster, "")).unwrap();
    retry(&cluster, "federation join --config cluster/n4/node.toml --invitation invitation");
    eventually("a promotion waits for the start", || {
        let reply = cluster.connect(1, TIMEOUT).request("POST /federation/promote", r#"{"node":"n4"}"#).ok()?;
        (reply.text("code")? == "not-yet").then_some(())
    });
    cluster.start(4);
    retry(&cluster, "federation promote n4");
    cluster.kill(&[1]);
    assert_eq!(cache.call(json!({ "text": "a" }))["text"], "damaged");
}

#[test]
fn backup_includes_global_and_regional_agents() {
    let mut old = Cluster::launch(federation::regions(&binary(), "").with("NODE_SEGMENT_BYTES", 1 << 20));
    retry(&old, "agent run counter --name own --client cluster/client-eu.toml");
    retry(&old, "agent run counter --name visits --global");
    let clients = |cluster: &Cluster, session| {
        [AgentClient::through(cluster, &[4], "own", session), AgentClient::through(cluster, &[1, 2], "visits", session)]
    };
    for client in &mut clients(&old, "s") {
        client.increment();
    }
    // A gateway has no successor, so a restore is the remedy for its disk.
    old.kill(&federation::processes(&old, "ap"));
    wait_until("the silent region is named", || {
        let error = old.try_run("admin backup saved --timeout 100ms").unwrap_err();
        error.contains("--skip-region ap")
    });
    let output = retry(&old, "admin backup saved --skip-region ap");
    assert!(output.contains("1 global agent, 1 agent of eu, 0 agents of us, without ap"), "{output}");
    assert_rejects(&old, "--federation --backup saved", "--regions that include eu,us");

    let plan = old.plan.clone();
    let new = restore_successor(&mut old, plan);
    assert_eq!(clients(&new, "t").map(|mut client| client.call(json!({ "number": 1 }))["number"].clone()), [2, 2]);
}
