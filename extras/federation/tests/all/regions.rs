//! Regions on real processes. A loaded machine may suspect a region at any moment, and the test allows for that.

use std::fs;

use quorumscope_federation_tests::{self as federation, AgentClient, nodes_in_region, region_of};
use quorumscope_harness::cluster::{Cluster, node_number};
use quorumscope_harness::command::binary;
use quorumscope_harness::{eventually, wait_until};
use serde_json::{Value, json};

/// Runs a command with the endpoints of one region.
fn run_in_region(cluster: &Cluster, region: &str, command: &str) -> Result<String, String> {
    cluster.try_run_cli(&format!("{command} --client cluster/client-{region}.toml"))
}

/// The command must be safe to repeat.
fn retry_in_region(cluster: &Cluster, region: &str, command: &str) -> String {
    eventually(&format!("`{command}` succeeds in {region}"), || run_in_region(cluster, region, command).ok())
}

fn await_rejection(cluster: &Cluster, command: &str, expected_error: &str) {
    wait_until(&format!("`{command}` is rejected with `{expected_error}`"), || {
        cluster.try_run_cli(command).unwrap_err().contains(expected_error)
    });
}

fn serving_region(response: &Value) -> &'static str {
    region_of(node_number(&response["host"]).expect("a response names its host"))
}

/// Moves the global agent until a write is answered in this region.
fn move_global_agent(cluster: &Cluster, global_client: &mut AgentClient, region: &str) {
    wait_until(&format!("the global agent serves in {region}"), || {
        let _ = run_in_region(cluster, region, &format!("agent migrate visits --to {region}"));
        serving_region(&global_client.increment()) == region
    });
}

/// A global agent survives the loss of its region, and a regional agent survives the loss of the global level.
#[test]
#[ignore = "starts the executable"]
fn agents_survive_outage_of_other_level() {
    let mut cluster = launch_regions();
    join_unlisted_node(&mut cluster);

    // Start a regional agent in eu, and a global agent.
    retry_in_region(&cluster, "eu", "agent run counter --name own");
    retry_in_region(&cluster, "ap", "agent run visits.wat --global");
    let mut regional_client = AgentClient::with_nodes(&cluster, &[4], "own", "s");
    let mut global_client = AgentClient::with_nodes(&cluster, &[1, 2, 3], "visits", "s");
    regional_client.increment();

    let count = move_global_agent_between_regions(&cluster, &mut global_client);
    assert_wrong_level_is_rejected(&cluster);

    // The global agent survives the loss of its region.
    let eu_nodes = nodes_in_region(&cluster, "eu");
    cluster.kill(&eu_nodes);
    assert_global_agent_left_eu(&cluster, &mut global_client, &count);

    // The region returns with its own agent, and gives up the global one.
    for node in &eu_nodes {
        cluster.start(*node);
    }
    regional_client.increment();
    wait_until("eu has released the global agent", || {
        move_global_agent(&cluster, &mut global_client, "us");
        !retry_in_region(&cluster, "eu", "agent list").contains("g1")
    });

    // The regional agent survives the loss of two gateways, and so of the global quorum.
    cluster.kill(&[2, 3]);
    wait_until("the last gateway has lost its lease", || !cluster.has_applied(1, 0));
    regional_client.increment();
    retry_in_region(&cluster, "eu", "agent run queue");
    assert_eq!(run_in_region(&cluster, "eu", "agent call queue +job --timeout 60s").map(drop), Ok(()));

    // With the quorum restored, the global agent can be upgraded and deleted.
    cluster.start(3);
    global_client.increment();
    upgrade_and_delete_global_agent(&cluster);
}

/// Launches the regions, and writes the global agent's program to `visits.wat`.
fn launch_regions() -> Cluster {
    let plan = federation::multi_region_plan(&binary(), "--latency 5ms")
        .with_override("NODE_SEGMENT_BYTES", 1 << 20)
        .with_override("CONSENSUS_SNAPSHOT_THRESHOLD", 16);
    let cluster = Cluster::launch(plan);

    let counter_program = include_str!("../../core/agents/counter.wat");
    fs::write(cluster.sandbox.dir.join("visits.wat"), counter_program).unwrap();
    cluster
}

/// Fills the voter of us and adds n8, so that a global agent runs there on a node that no gateway's configuration lists.
fn join_unlisted_node(cluster: &mut Cluster) {
    retry_in_region(cluster, "us", "agent run counter --name ballast --reserve-cpu-milli 4000");
    cluster.run_cli("config add-node --dir cluster --region us");

    let invitation = retry_in_region(cluster, "us", "federation invite");
    fs::write(cluster.sandbox.dir.join("invitation"), invitation).unwrap();
    cluster.run_cli("federation join --config cluster/n8/node.toml --invitation invitation --timeout 60s");
    cluster.start(8);
}

/// Moves the global agent to us and then to eu. Returns its count after a last increment.
fn move_global_agent_between_regions(cluster: &Cluster, global_client: &mut AgentClient) -> Value {
    move_global_agent(cluster, global_client, "us");

    // From here on the gateway of us knows none of its region's voters.
    for change in ["promote n8", "demote n5"] {
        retry_in_region(cluster, "us", &format!("federation {change}"));
    }
    move_global_agent(cluster, global_client, "eu");

    // Every region reads the latest count, by the name of the agent or by its ID.
    let count = global_client.increment()["number"].clone();
    for (region, agent) in [("eu", "visits"), ("us", "g1"), ("ap", "visits")] {
        assert_eq!(retry_in_region(cluster, region, &format!("agent call {agent} --read")), format!("{count}\n"));
    }
    count
}

/// Asserts that commands which confuse the global and the regional level are rejected.
fn assert_wrong_level_is_rejected(cluster: &Cluster) {
    await_rejection(cluster, "agent run counter", "add --global");
    await_rejection(
        cluster,
        "agent run counter --global --prefer-zone mars",
        "no node of this federation is in this zone",
    );
    await_rejection(
        cluster,
        "agent run counter --data-node n5 --client cluster/client-eu.toml",
        "n5 is not a node of this",
    );
    await_rejection(
        cluster,
        "agent delete visits --client cluster/client-eu.toml",
        "to delete a global agent, use its id",
    );
    await_rejection(cluster, "agent mailboxes", "mailboxes belong to a region");
    await_rejection(cluster, "federation quarantine n2", "the regions and their gateways are fixed");
}

/// Asserts that the global agent serves in another region, and remembers `count` as its last response.
fn assert_global_agent_left_eu(cluster: &Cluster, global_client: &mut AgentClient, count: &Value) {
    let repeated_response = global_client.resend(json!({ "number": 1 }));
    assert_eq!(repeated_response["number"], *count, "a retry gets the first response");
    assert_ne!(serving_region(&global_client.increment()), "eu");

    // Another region reports the outage and the new holder, but cannot call the regional agent of eu.
    await_any_row(cluster, "federation status", &["n1 eu yes down"]);
    await_any_row(cluster, "agent why visits", &["us holder", "ap holder"]);
    await_rejection(cluster, "agent call own --client cluster/client-ap.toml", "no running agent");
}

/// Waits until `command`, run in ap, prints one of `rows`. The padding between columns is ignored.
fn await_any_row(cluster: &Cluster, command: &str, rows: &[&str]) {
    wait_until(&format!("`{command}` shows the global level"), || {
        let output = retry_in_region(cluster, "ap", command);
        let words: Vec<&str> = output.split_whitespace().collect();
        let unpadded_output = words.join(" ");
        rows.iter().any(|row| unpadded_output.contains(row))
    });
}

fn upgrade_and_delete_global_agent(cluster: &Cluster) {
    let read_count = || retry_in_region(cluster, "eu", "agent call g1 --read");
    let count_before_upgrade: u64 = read_count().trim().parse().unwrap();

    // The upgraded program keeps the count, and adds twice the requested number.
    super::federation::write_doubling_counter(cluster);
    retry_in_region(cluster, "eu", "agent upgrade g1 doubling.wat");
    run_in_region(cluster, "eu", "agent call g1 --number 1 --timeout 60s").unwrap();
    assert_eq!(read_count().trim(), (count_before_upgrade + 2).to_string());

    // The deletion may take effect even if the command fails.
    let _ = run_in_region(cluster, "eu", "agent delete g1 --timeout 60s");
    wait_until("the global agent is gone", || !retry_in_region(cluster, "eu", "agent list --global").contains("g1"));
}
