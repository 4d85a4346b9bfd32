//! Effects on real processes. A loaded machine may suspect a node at any moment, and the tests allow for that.

use std::fs;

use quorumscope_federation_tests::{AgentClient, agent_status, send_request};
use quorumscope_harness::cluster::{Cluster, node_number};
use quorumscope_harness::{eventually, wait_until};
use serde_json::{Value, json};

use super::federation::launch_federation;

/// The number 1, as the counter reads it.
const ENCODED_ONE: &str = "\u{1}\0\0\0\0\0\0\0";

/// The position of a message in a mailbox, and in its sender's history.
#[derive(Debug)]
struct Delivery {
    number: u64,
    epoch: u64,
    record: u64,
}

fn read_mailbox(cluster: &Cluster, name: &str) -> Value {
    send_request(cluster, &format!("GET /federation/mailboxes/{name}"), &Value::Null)
}

/// An agent's count after it has run all its effects.
fn settled_count(cluster: &Cluster, name: &str) -> Value {
    wait_until("the mailbox is empty", || read_mailbox(cluster, name)["waiting"] == 0);
    // A write follows all accepted records, and an empty one changes no count.
    send_request(cluster, &format!("POST /federation/agents/{name}/call"), &json!({}))["number"].clone()
}

#[test]
#[ignore = "starts the executable"]
fn effects_run_exactly_once_despite_host_crashes() {
    let mut cluster = launch_federation(3);
    fs::write(cluster.sandbox.dir.join("own.wat"), include_str!("../../core/agents/relay.wat")).unwrap();
    cluster.retry_cli("agent run own.wat");
    cluster.retry_cli("agent run counter");
    let mut relay = AgentClient::new(&cluster, "own", "s", 0);
    // The relay sends itself 20 effects for each request, so effects are in flight at the kill.
    let request = json!({ "text": format!("{} counter,lamp {ENCODED_ONE}", ["own"; 20].join(",")) });
    for name in ["own", "counter"] {
        let host = eventually("the agent has a host", || node_number(&agent_status(&cluster, name)["host"]));
        for _ in 0..2 {
            relay.call(request.clone());
        }
        wait_until("an effect has run", || read_mailbox(&cluster, "lamp")["waiting"] != 0);
        cluster.kill(&[host]);
        relay.resend(request.clone());
        relay.call(request.clone());
        cluster.start(host);
    }
    assert_eq!([settled_count(&cluster, "own"), settled_count(&cluster, "counter")], [126, 120]);

    // The device's effects outlive their sender and all processes.
    let _ = cluster.try_run_cli("agent delete own --timeout 60s");
    eventually("the list lacks the agent", || (!cluster.try_run_cli("agent list").ok()?.contains("own")).then_some(()));
    cluster.kill(&cluster.nodes());
    cluster.start_all();

    // The device receives each effect once and in order.
    let mut deliveries = Vec::new();
    while let Some(effects) = read_mailbox(&cluster, "lamp")["effects"].as_array().filter(|effects| !effects.is_empty())
    {
        assert_eq!(
            read_mailbox(&cluster, "lamp")["effects"][0],
            effects[0],
            "a message stays until it is acknowledged"
        );
        for effect in effects {
            let field = |name: &str| effect[name].as_u64().unwrap();
            deliveries.push(Delivery { number: field("number"), epoch: field("epoch"), record: field("record") });
        }
        let last_number = deliveries[deliveries.len() - 1].number;
        send_request(&cluster, "POST /federation/mailboxes/lamp/acknowledge", &json!({ "number": last_number }));
    }
    assert_eq!(deliveries.len(), 120);
    let is_in_order = deliveries.is_sorted_by(|a, b| a.number < b.number && a.epoch <= b.epoch && a.record < b.record);
    assert!(is_in_order, "{deliveries:?}");
    assert!(deliveries[0].epoch < deliveries[119].epoch, "the sender had several epochs");
}

/// A full mailbox rejects clients, delays effects, and reports that it is full.
#[test]
#[ignore = "starts the executable"]
fn full_mailbox_applies_backpressure() {
    let mut cluster = launch_federation(1);
    cluster.retry_cli("agent run relay");
    let mut relay = AgentClient::new(&cluster, "relay", "s", 0);
    // Each of these effects sends 8 times 60 kB to an agent that does not exist. The sixth does not fit.
    let flood_request = format!("{} {} {}", ["relay"; 6].join(","), ["late"; 8].join(","), "x".repeat(60_000));
    relay.call(json!({ "text": flood_request }));
    wait_until("the list shows the wait", || cluster.retry_cli("agent list").contains("1, waits for late"));
    assert!(
        cluster.retry_cli("agent mailboxes").lines().any(|row| row.starts_with("late") && row.contains("40, full"))
    );
    let rejected = cluster.retry_request("POST /federation/agents/relay/call", "", r#"{"text":"late x"}"#);
    assert!(rejected.status == 422 && rejected.string_field("detail").unwrap().contains("is full"), "{rejected:?}");

    // Once the recipient exists, the delayed effects run.
    cluster.retry_cli("agent run relay --name late");
    assert_eq!([settled_count(&cluster, "relay"), settled_count(&cluster, "late")], [7, 48]);
    relay.call(json!({ "text": "late no/name x" }));
    wait_until("the list shows the fault", || cluster.retry_cli("agent list").contains("0, 1 failed"));

    let acknowledge = |cluster: &Cluster, name: &str| {
        cluster.retry_request(&format!("POST /federation/mailboxes/{name}/acknowledge"), "", r#"{"number":1}"#).status
    };
    assert_eq!(acknowledge(&cluster, "late"), 409, "a device cannot acknowledge an agent's messages");
    relay.call(json!({ "text": "unplaced x" }));
    let unplaceable_agent = r#"{"name":"unplaced","program":"counter","cpu_milli":1000000}"#;
    cluster.retry_request("POST /federation/agents", "", unplaceable_agent);
    assert_eq!(acknowledge(&cluster, "unplaced"), 409, "an agent without a host keeps its messages too");

    // A device's token gives access only to its own mailbox.
    cluster.token =
        cluster.run_cli("config token --dir cluster --subject lamp --allow get --prefix lamp").trim().into();
    let read_status = |path: &str| cluster.retry_request(&format!("GET /federation/mailboxes{path}"), "", "").status;
    assert_eq!(
        [read_status("/lamp"), read_status("/late"), read_status(""), acknowledge(&cluster, "lamp")],
        [200, 403, 403, 403]
    );
}
