//! Backups of clusters with several groups, and the replacement of a sharded node.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;

use quorumscope_federation_tests::{self as federation, AgentClient, send_request};
use quorumscope_harness::cluster::{Cluster, ClusterPlan, node_number, raft_plan};
use quorumscope_harness::command::binary;
use quorumscope_harness::{TIMEOUT, eventually, wait_until};
use serde_json::{Value, json};

use super::federation::{create_invitation, launch_federation};

fn launch_sharded() -> Cluster {
    let plan = ClusterPlan { shards: Some(3), ..raft_plan() };
    Cluster::launch(plan.with_override("NODE_SEGMENT_BYTES", 65_536).with_override("CONSENSUS_SNAPSHOT_THRESHOLD", 24))
}

fn put_key(cluster: &Cluster, key: &str, value: &str) -> u64 {
    let reply = cluster.retry_request(&format!("PUT /kv/{key}"), "", value);
    reply.json()["revision"].as_u64().unwrap_or_else(|| panic!("{reply:?}"))
}

fn get_value(cluster: &Cluster, path: &str) -> Option<String> {
    cluster.retry_request(&format!("GET {path}"), "", "").string_field("value")
}

/// Stops every node, and restores the file `saved` into a cluster of this plan.
fn restore_into_new_cluster(old: &mut Cluster, plan: ClusterPlan) -> Cluster {
    old.kill(&old.active_nodes());
    Cluster::restore(plan, &old.sandbox.dir.join("saved"))
}

fn assert_restore_fails(cluster: &Cluster, options: &str, expected_error: &str) {
    let error = cluster.try_run_cli(&format!("config generate --dir other {options}")).unwrap_err();
    assert!(error.contains(expected_error) && error.lines().count() == 1, "{error}");
    assert!(!cluster.sandbox.dir.join("other").exists());
}

#[test]
#[ignore = "starts the executable"]
fn backup_during_range_moves_restores_each_key_once() {
    let mut old = launch_sharded();
    let keys: Vec<_> = (0..30).map(|number| format!("k{number}")).collect();
    for key in &keys {
        put_key(&old, key, key);
    }
    let headers = old.open_session();
    let first_response = old.retry_request("PUT /kv/abc", &headers, "first").json();
    old.retry_request("PUT /global/abc", "", "global");
    eventually("n1 has a local key", || {
        old.connect(1, TIMEOUT).request("PUT /local/abc", "local").ok().filter(|reply| reply.status == 200)
    });
    old.retry_cli("shards split 9000");

    // Take the backup while a range keeps moving.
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
        put_key(&old, "abc", "second");
        let output = old.retry_cli("admin backup saved");
        is_done.store(true, Relaxed);
        output
    });
    assert!(output.contains("32 keys of 3 shards, without local keys"), "{output}");
    let lost_revision = put_key(&old, "abc", "after the backup");

    // A truncated backup and a cluster of another shape are rejected.
    let bytes = fs::read(old.sandbox.dir.join("saved")).unwrap();
    fs::write(old.sandbox.dir.join("cut"), &bytes[..bytes.len() - 1]).unwrap();
    assert_restore_fails(&old, "--shards 3 --backup cut", "damaged or incomplete");
    assert_restore_fails(&old, "--shards 2 --backup saved", "--shards 3");
    assert_restore_fails(&old, "--federation --backup saved", "comes from a sharded cluster");
    assert_restore_fails(&old, "--backup saved", "comes from a sharded cluster");

    // The restored cluster has the keys and the sessions.
    let plan = ClusterPlan { nodes: 1, ..old.plan.clone() };
    let mut new = restore_into_new_cluster(&mut old, plan);
    for key in &keys {
        assert_eq!(get_value(&new, &format!("/kv/{key}")).as_ref(), Some(key));
    }
    let shard_map = new.retry_request("GET /shards", "", "").json();
    let key_count: u64 =
        shard_map["groups"].as_array().unwrap().iter().filter_map(|group| group["keys"].as_u64()).sum();
    assert_eq!((key_count, &shard_map["moves"], shard_map["ranges"].as_array().unwrap().len()), (32, &json!(0), 4));
    assert_eq!(
        new.retry_request("PUT /kv/abc", &headers, "first").json(),
        first_response,
        "a retry gets the first response"
    );
    let values = ["/kv/abc", "/global/abc", "/local/abc"].map(|path| get_value(&new, path));
    assert_eq!(values, [Some("second".into()), Some("global".into()), None]);
    assert!(put_key(&new, "abc", "third") > lost_revision, "a revision repeats");

    // The logs of a restored cluster do not begin at the first index, so a new node needs snapshots.
    add_node(&mut new, 2);
    new.retry_cli("admin add n2");
    new.retry_cli("admin remove n1");
    new.kill(&[1]);
    new.retry_cli("shards move 47736 g1");
    assert_eq!(get_value(&new, "/kv/abc").as_deref(), Some("third"));
}

fn add_node(cluster: &mut Cluster, node: u16) {
    cluster.run_cli("config add-node --dir cluster");
    cluster.format_data_dir(node, "--init");
    cluster.start(node);
}

/// The node is replaced in all groups, although both the admin command and the leader are killed.
#[test]
#[ignore = "starts the executable"]
fn sharded_node_replacement_survives_crashes() {
    let mut cluster = launch_sharded();
    let keys: Vec<_> = (0..30).map(|number| format!("k{number}")).collect();
    for key in &keys {
        put_key(&cluster, key, key);
    }

    // n3 loses its disk and is removed.
    cluster.kill(&[3]);
    fs::remove_dir_all(cluster.sandbox.dir.join("cluster/n3/data")).unwrap();
    assert!(cluster.try_run_cli("admin status").is_err());
    let await_rejection = |cluster: &Cluster, command: &str, expected_error: &str| {
        wait_until(&format!("`{command}` is rejected"), || {
            cluster.try_run_cli(&format!("admin {command} --timeout 100ms")).unwrap_err().contains(expected_error)
        });
    };
    await_rejection(&cluster, "remove n2", "no majority");
    await_rejection(&cluster, "remove n9", "not a member");
    await_rejection(&cluster, "add n4", "not connected");
    await_rejection(&cluster, "add n4 --observer", "every node of a sharded cluster is a voter");
    cluster.retry_cli("admin remove n3");

    add_node(&mut cluster, 4);
    // n4 cannot catch up while its disks hang. Nothing repeats the request after its restart.
    eventually("n4 answers", || cluster.status(4));
    cluster.set_faults(4, &json!({ "disk_hangs": true }));
    let mut requests = Vec::new();
    let leader = eventually("n4 is a learner", || {
        let leader = node_number(&cluster.status(1)?["leader"])?;
        let mut request = cluster.connect(leader, TIMEOUT);
        request.send("POST /raft/members", "", r#"{"add":["n4"]}"#).ok()?;
        requests.truncate(8);
        requests.insert(0, request);
        let lists_learner = |node| cluster.status(node).is_some_and(|status| status["learners"] == json!(["n4"]));
        (lists_learner(1) && lists_learner(2)).then_some(leader)
    });

    // The change completes although the leader and n4 crash.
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
    assert_eq!(cluster.retry_cli("admin promote n4").trim(), "voters: n1, n2, n4");
    cluster.retry_cli("admin status");

    // n2 and n4 are a majority of a group only if n4 votes and n3 does not.
    cluster.kill(&[1]);
    for key in &keys {
        assert_eq!(get_value(&cluster, &format!("/kv/{key}")).as_ref(), Some(key));
    }
    put_key(&cluster, "abc", "written");
}

/// Each agent keeps its program, its sessions and its effects.
#[test]
#[ignore = "starts the executable"]
fn federation_restore_recovers_all_agents() {
    let mut old = launch_federation(3);
    old.retry_cli("agent run own.wat --replicas 2");
    old.retry_cli("agent run relay");
    let mut counter = AgentClient::new(&old, "own", "s", 0);
    let mut relay = AgentClient::new(&old, "relay", "s", 1);
    for _ in 0..3 {
        counter.increment();
    }
    for text in ["jobs +wash", "lamp on"] {
        relay.call(json!({ "text": text }));
    }

    // Take the backup while an agent migrates.
    let output = thread::scope(|scope| {
        let mut mover = old.cli_command("agent migrate own");
        scope.spawn(move || mover.output());
        old.retry_cli("admin backup saved")
    });
    assert!(output.contains("2 agents"), "{output}");
    relay.call(json!({ "text": "lamp lost" }));
    let lamp_effects =
        |cluster: &Cluster| send_request(cluster, "GET /federation/mailboxes/lamp", &Value::Null)["effects"].clone();
    let lost_number = lamp_effects(&old)[1]["number"].as_u64().unwrap();
    assert_restore_fails(&old, "--shards 2 --backup saved", "comes from a federation");
    assert_restore_fails(&old, "--federation --regions a,b,c --backup saved", "omit --regions");

    let plan = ClusterPlan { nodes: 2, ..old.plan.clone() };
    let new = restore_into_new_cluster(&mut old, plan);
    let call = |agent: &str, body: Value| send_request(&new, &format!("POST /federation/agents/{agent}/call"), &body);
    let numbered_request = |number: u64| json!({ "number": 1, "session": { "id": "s", "number": number } });
    assert_eq!([3, 4].map(|number| call("own", numbered_request(number))["number"].clone()), [3, 4]);
    AgentClient::new(&new, "relay", "t", 0).call(json!({ "text": "lamp off" }));
    let effects = lamp_effects(&new);
    assert_eq!([&effects[0]["text"], &effects[1]["text"], &effects[2]], [&json!("on"), &json!("off"), &Value::Null]);
    assert!(effects[1]["number"].as_u64() > Some(lost_number), "the lamp would skip this message");
    new.retry_cli("agent run queue --name jobs");
    let mut jobs = AgentClient::new(&new, "jobs", "s", 0);
    wait_until("the waiting effect runs", || jobs.call(json!({ "text": "-" }))["text"] == "wash");
}

#[test]
#[ignore = "starts the executable"]
fn corrupt_voter_is_replaced_as_error_advises() {
    let mut cluster = Cluster::launch(federation::plan(&binary(), 3, "").with_override("NODE_SEGMENT_BYTES", 1 << 20));
    cluster.retry_cli("agent run cache");
    let mut cache = AgentClient::new(&cluster, "cache", "s", 0);
    let data = cluster.sandbox.dir.join("cluster/n3/data");
    // A record is in the shared log, in its group's own store, or in both.
    let find_in_store = |store: &str, text: &str| {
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
        eventually("n3 has the record", || find_in_store("shared", text).or_else(|| find_in_store("data", text)));
    }

    // Flip a bit of the first record on n3.
    cluster.kill(&[3]);
    let is_shared = find_in_store("shared", "a=damaged").and(find_in_store("shared", "b=behind it")).is_some();
    for (offset, path, mut bytes) in
        ["shared", "data"].into_iter().filter_map(|store| find_in_store(store, "a=damaged"))
    {
        bytes[offset] ^= 1;
        fs::write(path, bytes).unwrap();
    }
    // A peer could repair the group's own store, but not the shared log.
    if !is_shared {
        fs::remove_dir_all(data.join("shared")).unwrap();
    }
    cluster.start(3);
    assert!(
        !cluster.await_exit(3).success()
            && cluster.read_log(3).contains("`federation demote n3`, `federation leave n3`")
    );

    // Follow the advice of the error message.
    cluster.retry_cli("federation demote n3");
    cluster.retry_cli("federation leave n3");
    cluster.run_cli("config add-node --dir cluster");
    fs::write(cluster.sandbox.dir.join("invitation"), create_invitation(&cluster, "")).unwrap();
    cluster.retry_cli("federation join --config cluster/n4/node.toml --invitation invitation");
    eventually("a promotion waits for the start", || {
        let reply = cluster.connect(1, TIMEOUT).request("POST /federation/promote", r#"{"node":"n4"}"#).ok()?;
        (reply.string_field("code")? == "not-yet").then_some(())
    });
    cluster.start(4);
    cluster.retry_cli("federation promote n4");
    cluster.kill(&[1]);
    assert_eq!(cache.call(json!({ "text": "a" }))["text"], "damaged");
}

#[test]
#[ignore = "starts the executable"]
fn backup_includes_global_and_regional_agents() {
    let mut old =
        Cluster::launch(federation::multi_region_plan(&binary(), "").with_override("NODE_SEGMENT_BYTES", 1 << 20));
    old.retry_cli("agent run counter --name own --client cluster/client-eu.toml");
    old.retry_cli("agent run counter --name visits --global");
    let connect_clients = |cluster: &Cluster, session| {
        [
            AgentClient::with_nodes(cluster, &[4], "own", session),
            AgentClient::with_nodes(cluster, &[1, 2], "visits", session),
        ]
    };
    for client in &mut connect_clients(&old, "s") {
        client.increment();
    }
    // A gateway has no successor, so a restore is the remedy for its disk.
    old.kill(&federation::nodes_in_region(&old, "ap"));
    wait_until("the silent region is named", || {
        let error = old.try_run_cli("admin backup saved --timeout 100ms").unwrap_err();
        error.contains("--skip-region ap")
    });
    let output = old.retry_cli("admin backup saved --skip-region ap");
    assert!(output.contains("1 global agent, 1 agent of eu, 0 agents of us, without ap"), "{output}");
    assert_restore_fails(&old, "--federation --backup saved", "--regions that include eu,us");

    let plan = old.plan.clone();
    let new = restore_into_new_cluster(&mut old, plan);
    assert_eq!(
        connect_clients(&new, "t").map(|mut client| client.call(json!({ "number": 1 }))["number"].clone()),
        [2, 2]
    );
}
