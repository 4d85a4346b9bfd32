//! Agents on real processes. A loaded machine may suspect a node at any moment, and the tests allow for that.

use std::fs;

use quorumscope_federation_tests::{self as federation, AgentClient, agent_status, federation_status};
use quorumscope_harness::cluster::{Cluster, node_number};
use quorumscope_harness::command::binary;
use quorumscope_harness::{eventually, wait_until};
use serde_json::{Value, json};

use super::monitoring::{await_health, await_series};

/// Launches a federation with short logs, so that a restart reads snapshots.
pub(super) fn launch_federation(nodes: u16) -> Cluster {
    let plan = federation::plan(&binary(), nodes, "").with_override("NODE_SEGMENT_BYTES", 1 << 20);
    let cluster = Cluster::launch(plan.with_override("CONSENSUS_SNAPSHOT_THRESHOLD", 16));
    fs::write(cluster.sandbox.dir.join("own.wat"), include_str!("../../core/agents/counter.wat")).unwrap();
    cluster
}

fn await_agent_host(cluster: &Cluster, name: &str) -> u16 {
    eventually("the agent has a host", || node_number(&agent_status(cluster, name)["host"]))
}

pub(super) fn migrate_agent(cluster: &Cluster, name: &str, node: u16) {
    wait_until("the agent has moved", || {
        let _ = cluster.try_run_cli(&format!("agent migrate {name} --to n{node}"));
        await_agent_host(cluster, name) == node
    });
}

pub(super) fn create_invitation(cluster: &Cluster, options: &str) -> String {
    cluster.retry_cli(format!("federation invite {options}").trim())
}

/// Runs `federation join` with two bootstrap addresses, of which the first does not respond.
fn join_with_invitation(cluster: &Cluster, node: u16, invitation: &str) -> Result<String, String> {
    fs::write(cluster.sandbox.dir.join("invitation"), invitation).unwrap();
    let [dead_bootstrap, live_bootstrap] =
        [9, 1].map(|node| format!("--bootstrap http://127.0.0.1:{}", cluster.sandbox.port + node));
    let config = format!("--config cluster/n{node}/node.toml --timeout 60s");
    cluster.try_run_cli(&format!("federation join {config} --invitation invitation {dead_bootstrap} {live_bootstrap}"))
}

/// The counter, with each request counted twice.
pub(super) fn write_doubling_counter(cluster: &Cluster) {
    let counter = include_str!("../../core/agents/counter.wat");
    let doubling = counter.replace("(i64.load (i32.const 16))", "(i64.shl (i64.load (i32.const 16)) (i64.const 1))");
    fs::write(cluster.sandbox.dir.join("doubling.wat"), doubling).unwrap();
}

#[test]
#[ignore = "starts the executable"]
fn agent_state_survives_program_update() {
    let cluster = launch_federation(1);
    cluster.retry_cli("agent run counter");
    assert_eq!(cluster.try_run_cli("agent call counter --number 5 --timeout 60s").unwrap().trim(), "5");
    assert!(cluster.try_run_cli("agent call counter 5 --timeout 60s").unwrap_err().contains("`--number 5`"));
    write_doubling_counter(&cluster);
    cluster.retry_cli("agent upgrade counter doubling.wat");
    assert_eq!(cluster.try_run_cli("agent call counter --number 1 --timeout 60s").unwrap().trim(), "7");
}

/// The agent keeps both its state and its sessions.
#[test]
#[ignore = "starts the executable"]
fn agent_survives_migration_kill_and_full_restart() {
    let mut cluster = launch_federation(3);
    cluster.retry_cli("agent run own.wat --replicas 2");
    cluster.retry_cli("agent run queue");
    let mut counter = AgentClient::new(&cluster, "own", "s", 0);
    let mut queue = AgentClient::new(&cluster, "queue", "s", 1);
    // The queue's state needs several loads.
    let job = |number: usize| format!("{number:09}").repeat(7_000);
    for number in 0..20 {
        counter.increment();
        queue.call(json!({ "text": format!("+{}", job(number)) }));
    }
    for name in ["own", "queue"] {
        migrate_agent(&cluster, name, await_agent_host(&cluster, name) % 3 + 1);
    }
    let response_before_kill = counter.increment();
    wait_until("`why` names the holder", || cluster.retry_cli("agent why own").contains("holder"));

    // The agent's host dies.
    let killed_host = await_agent_host(&cluster, "own");
    cluster.kill(&[killed_host]);
    assert_eq!(
        counter.resend(json!({ "number": 1 }))["number"],
        response_before_kill["number"],
        "a retry gets the first response"
    );
    assert_ne!(node_number(&counter.increment()["host"]), Some(killed_host));

    // All other nodes die too, and the whole cluster restarts.
    cluster.kill(&cluster.other_voters(killed_host));
    cluster.start_all();
    assert_eq!(counter.increment()["number"], 23);
    assert_eq!(cluster.run_cli("agent call own --number 7 --timeout 60s"), "30\n");
    assert_eq!(cluster.retry_cli("agent call own --number 7 --read"), "37\n");
    assert_eq!(cluster.retry_cli("agent call own --read"), "30\n");
    for number in 0..20 {
        assert!(queue.call(json!({ "text": "-" }))["text"] == job(number), "job {number}");
    }

    let _ = cluster.try_run_cli("agent delete own --timeout 60s");
    eventually("the list lacks the agent", || (!cluster.try_run_cli("agent list").ok()?.contains("own")).then_some(()));
    assert!(cluster.try_run_cli("agent call own").is_err());
}

#[test]
#[ignore = "starts the executable"]
fn agents_move_off_node_with_hung_disk() {
    let cluster = launch_federation(3);
    cluster.retry_cli("agent run counter");
    let slow_host = await_agent_host(&cluster, "counter");
    let mut counter = AgentClient::new(&cluster, "counter", "s", slow_host.into());
    cluster.set_faults(slow_host, &json!({ "disk_hangs": true }));
    wait_until("another node answers", || node_number(&counter.increment()["host"]) != Some(slow_host));
    await_health(&cluster, slow_host, 503, &[("consensus", "critical")]);
}

/// The hosts join later and must fetch the program first.
#[test]
#[ignore = "starts the executable"]
fn agent_survives_host_departure_and_quarantine() {
    let mut cluster = launch_federation(1);
    cluster.retry_cli("agent run own.wat");
    let mut counter = AgentClient::new(&cluster, "own", "s", 0);
    for (node, command, health) in [(2, "leave", "left"), (3, "quarantine", "quarantined")] {
        cluster.run_cli("config add-node --dir cluster --zone b");
        join_with_invitation(&cluster, node, &create_invitation(&cluster, "")).unwrap();
        cluster.start(node);
        migrate_agent(&cluster, "own", node);
        counter.increment();
        eventually("a node without a vote redirects", || {
            let reply = cluster.connect(node, quorumscope_harness::TIMEOUT).request("GET /federation/status", "");
            reply.ok().filter(|reply| reply.status == 307)
        });

        await_health(&cluster, node, 200, &[("consensus", "healthy"), ("connectivity", "healthy")]);
        migrate_agent(&cluster, "own", node);
        await_series(&cluster, node, &[("consensus_federation_copies", 1.0..=1.0)]);

        cluster.retry_cli(&format!("federation {command} n{node}"));
        assert!(!cluster.await_exit(node).success());
        assert!(cluster.read_log(node).contains("join the machine as a new node"));
        assert_eq!(counter.increment()["host"], "n1");
        assert_eq!(federation_status(&cluster)["nodes"][usize::from(node) - 1]["health"], health);
        // A client whose response was lost retries.
        cluster.run_cli(&format!("federation {command} n{node} --timeout 60s"));
    }
    let last_voter = cluster.try_run_cli("federation quarantine n1 --timeout 60s");
    assert!(last_voter.is_err_and(|rejection| rejection.contains("lose their majority")));
}

#[test]
#[ignore = "starts the executable"]
fn invalid_invitations_get_distinct_errors() {
    let cluster = launch_federation(1);
    let other_cluster = launch_federation(1);
    for _ in 0..2 {
        cluster.run_cli("config add-node --dir cluster");
    }
    let valid = create_invitation(&cluster, "");
    let expired = create_invitation(&cluster, "--expires 1ms");
    // This character is in the signature, which precedes the 43 characters of the secret.
    let mut forged = valid.trim().as_bytes().to_vec();
    let offset = forged.len() - 70;
    forged[offset] = if forged[offset] == b'A' { b'B' } else { b'A' };
    join_with_invitation(&cluster, 2, &valid).unwrap();

    let applied_index = || federation_status(&cluster)["applied"].as_u64().unwrap();
    let index_before_rejections = applied_index();
    for (invitation, expected_error) in [
        (expired, "the token has expired"),
        (String::from_utf8(forged).unwrap(), "the token was not signed by a member of this cluster"),
        (create_invitation(&other_cluster, ""), "the token is for another cluster"),
        (valid, "this token was already used by n2"),
        (create_invitation(&cluster, "--no-host"), "the token does not grant the requested permissions"),
    ] {
        let rejection = eventually("the outcome is known", || {
            let error = join_with_invitation(&cluster, 3, &invitation).unwrap_err();
            if error.contains("outcome is unknown") { None } else { Some(error) }
        });
        assert!(
            rejection.starts_with(&format!("quorumscope: {expected_error}")) && rejection.lines().count() == 1,
            "{rejection}"
        );
    }
    assert_eq!(federation_status(&cluster)["nodes"].as_array().map(Vec::len), Some(2));
    assert!(applied_index() < index_before_rejections + 5, "a non-member must not fill the log");
}

#[test]
#[ignore = "starts the executable"]
fn token_is_scoped_to_own_agents_and_sessions() {
    let mut cluster = launch_federation(1);
    for name in ["app-1", "other"] {
        cluster.retry_cli(&format!("agent run counter --name {name}"));
    }
    AgentClient::new(&cluster, "app-1", "s", 0).increment();
    cluster.token = cluster.run_cli("config token --dir cluster --subject app --allow set --prefix app-").trim().into();
    let response: Value = AgentClient::new(&cluster, "app-1", "s", 0).call(json!({ "number": 1 }));
    assert_eq!(response["number"], 2, "sessions are scoped to their subject");
    let outdated_call = r#"{"number":1,"session":{"id":"s","number":0}}"#;
    let outdated_call = cluster.retry_request("POST /federation/agents/app-1/call", "", outdated_call);
    assert_eq!((outdated_call.status, outdated_call.string_field("code").as_deref()), (409, Some("forgotten")));

    // The id of `other` is a2. The token learns nothing about it.
    for (known, unknown, status) in [("other", "nobody", 403), ("a2", "a3", 404)] {
        for request in ["GET /federation/agents/ID", "POST /federation/agents/ID/call"] {
            let [known, unknown] =
                [known, unknown].map(|id| cluster.retry_request(&request.replace("ID", id), "", "{}"));
            assert_eq!((known.status, &known), (status, &unknown), "{request}");
        }
    }
    assert_eq!(
        cluster.retry_request("GET /federation/agents/a1", "", "").string_field("name").as_deref(),
        Some("app-1")
    );
    for (request, body) in [
        ("POST /federation/agents/app-1/call", r#"{"read":true}"#),
        ("POST /federation/agents/app-1/migrate", "{}"),
        ("POST /federation/invitations", "{}"),
    ] {
        assert_eq!(cluster.retry_request(request, "", body).status, 403, "{request}");
    }
    cluster.token.clear();
    assert_eq!(cluster.retry_request("GET /federation/status", "", "").status, 401);
}
