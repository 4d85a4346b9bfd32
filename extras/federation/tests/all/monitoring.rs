//! Metrics and health of a federation and of a sharded cluster, while their processes die.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use quorumscope_federation_tests::{self as federation, AgentClient, agent_status, send_request};
use quorumscope_harness::cluster::{Cluster, ClusterPlan, node_number, raft_plan};
use quorumscope_harness::command::binary;
use quorumscope_harness::http::{Connection, Reply, sum_metric};
use quorumscope_harness::{TIMEOUT, eventually};
use serde_json::json;

const ZERO: RangeInclusive<f64> = 0.0..=0.0;
const ONE: RangeInclusive<f64> = 1.0..=1.0;
const POSITIVE: RangeInclusive<f64> = f64::MIN_POSITIVE..=f64::MAX;

/// Fetches `/metrics` or `/health`, neither of which needs a token.
fn get_without_token(cluster: &Cluster, node: u16, path: &str) -> Option<Reply> {
    Connection::new(cluster.sandbox.port + node, "", TIMEOUT).request(&format!("GET {path}"), "").ok()
}

/// Waits until one scrape has each series within its range, and returns that scrape.
#[track_caller]
pub fn await_series(cluster: &Cluster, node: u16, expected: &[(&str, RangeInclusive<f64>)]) -> String {
    eventually(&format!("n{node} reports {expected:?}"), || {
        let text = get_without_token(cluster, node, "/metrics")?.body;
        for (name, range) in expected {
            if !range.contains(&sum_metric(&text, name)?) {
                return None;
            }
        }
        Some(text)
    })
}

/// Waits until `/health` has this status, and these checks have these levels.
#[track_caller]
pub fn await_health(cluster: &Cluster, node: u16, status: u16, checks: &[(&str, &str)]) {
    eventually(&format!("n{node} answers {status} with {checks:?}"), || {
        let health = get_without_token(cluster, node, "/health").filter(|reply| reply.status == status)?.json();
        checks.iter().all(|(check, level)| health["checks"][check]["status"] == *level).then_some(())
    });
}

/// Prometheus rejects a page that repeats a header or a series. docs/how-to/monitoring.md must explain each metric.
fn assert_well_formed(text: &str) {
    let mut unique_series = BTreeSet::new();
    let docs = include_str!("../../../../docs/how-to/monitoring.md");
    for (series, _) in text.lines().filter_map(|line| line.rsplit_once(' ')) {
        assert!(unique_series.insert(series), "{series} appears twice");
        let name = series.strip_prefix("# TYPE ").filter(|name| !name.starts_with("consensus_proposals"));
        assert!(name.is_none_or(|name| docs.contains(name)), "the documentation lacks {series}");
    }
}

#[test]
#[ignore = "starts the executable"]
fn federation_monitoring_tracks_migration_and_quorum_loss() {
    let mut cluster = Cluster::launch(federation::plan(&binary(), 3, "").with_override("NODE_SEGMENT_BYTES", 1 << 20));
    send_request(&cluster, "POST /federation/agents", &json!({ "name": "counter", "program": "counter" }));
    eventually("a move has ended", || {
        let _ = cluster.try_run_cli("agent migrate counter");
        let text = get_without_token(&cluster, 1, "/metrics")?.body;
        sum_metric(&text, r#"consensus_federation_migrations_total{stage="done"}"#).filter(|done| *done > 0.0)
    });
    let mut connection = cluster.connect(1, TIMEOUT);
    eventually("n1 passes a call on", || {
        connection.request("POST /federation/agents/counter/call", "{}").ok().filter(|reply| reply.status == 200)
    });
    assert_eq!(get_without_token(&cluster, 1, "/federation/status").unwrap().status, 401);
    await_health(
        &cluster,
        1,
        200,
        &[("consensus", "healthy"), ("replication", "healthy"), ("connectivity", "healthy")],
    );
    let healthy_series = [
        ("consensus_has_leader", 3.0..=3.0),
        (r#"consensus_commit_index{group="data"}"#, POSITIVE),
        (r#"consensus_view_changes_total{group="programs"}"#, POSITIVE),
        ("consensus_federation_lease_seconds", POSITIVE),
        ("consensus_federation_phi_max", 0.0..=7.9),
        (r#"consensus_federation_nodes{health="up"}"#, 3.0..=3.0),
        (r#"consensus_federation_agents{state="placed"}"#, ONE),
        (r#"consensus_federation_migrations_total{stage="begun"}"#, POSITIVE),
        ("consensus_federation_calls_total", POSITIVE),
        ("consensus_federation_call_latency_seconds_count", ONE),
        (r#"consensus_api_errors_total{status="401"}"#, ONE),
    ];
    assert_well_formed(&await_series(&cluster, 1, &healthy_series));

    // One node dies, and the cluster is degraded.
    let host = eventually("the agent has a host", || node_number(&agent_status(&cluster, "counter")["host"]));
    let [survivor, second_victim] = cluster.other_voters(host)[..] else { panic!("there are three voters") };
    cluster.kill(&[host]);
    AgentClient::new(&cluster, "counter", "s", 0).call(json!({}));
    send_request(
        &cluster,
        "POST /federation/agents",
        &json!({ "name": "large", "program": "counter", "cpu_milli": 1 << 30 }),
    );
    eventually("a call to the pending agent is rejected", || {
        let reply = cluster.connect(survivor, TIMEOUT).request("POST /federation/agents/large/call", "{}").ok()?;
        (reply.status == 503 && reply.string_field("code")? == "no-host").then_some(())
    });
    let degraded_series = [
        (r#"consensus_federation_nodes{health="down"}"#, ONE),
        (r#"consensus_federation_nodes{health="up"}"#, 2.0..=2.0),
        (r#"consensus_federation_suspicions_total{stage="confirmed"}"#, POSITIVE),
        (r#"consensus_federation_agents{state="pending"}"#, ONE),
        ("consensus_peer_connected", ONE),
    ];
    await_series(&cluster, survivor, &degraded_series);
    await_health(
        &cluster,
        survivor,
        200,
        &[("consensus", "healthy"), ("connectivity", "warning"), ("capacity", "warning")],
    );

    // A second node dies, and the quorum is lost.
    cluster.kill(&[second_victim]);
    let no_quorum_series = [
        ("consensus_has_leader", ZERO),
        ("consensus_federation_lease_seconds", ZERO),
        ("consensus_federation_phi_max", 15.0..=15.0),
        ("consensus_rpc_failures_total", POSITIVE),
    ];
    await_series(&cluster, survivor, &no_quorum_series);
    await_health(&cluster, survivor, 503, &[("consensus", "critical"), ("connectivity", "critical")]);

    // The restarted node applies the migration again, and must not count it.
    cluster.start(second_victim);
    let restarted_series = [
        (r#"consensus_federation_agents{state="pending"}"#, ONE),
        (r#"consensus_federation_migrations_total{stage="begun"}"#, ZERO),
    ];
    await_series(&cluster, second_victim, &restarted_series);
}

#[test]
#[ignore = "starts the executable"]
fn shard_monitoring_tracks_writes_and_peer_loss() {
    let mut cluster =
        Cluster::launch(ClusterPlan { shards: Some(2), ..raft_plan() }.with_override("NODE_SEGMENT_BYTES", 65_536));
    // The slot of "abc" is in g2.
    assert_eq!(cluster.retry_request("PUT /kv/abc", "", "1").status, 200);
    let mut connection = cluster.connect(1, TIMEOUT);
    for request in ["PUT /local/abc", "GET /local/abc"] {
        assert_eq!(connection.request(request, "").unwrap().status, 200);
    }
    await_health(
        &cluster,
        1,
        200,
        &[("consensus", "healthy"), ("replication", "healthy"), ("connectivity", "healthy")],
    );
    let healthy_series = [
        ("consensus_has_leader", 4.0..=4.0),
        ("consensus_shard_ranges", 2.0..=2.0),
        (r#"consensus_shard_keys{group="g1"}"#, ZERO),
        (r#"consensus_shard_keys{group="g2"}"#, ONE),
        (r#"consensus_role{group="local-n1",role="leader"}"#, ONE),
        (r#"consensus_proposals_submitted_total{group="local-n1"}"#, POSITIVE),
        (r#"consensus_proposals_committed_total{group="local-n1"}"#, ONE),
        (r#"consensus_commit_latency_seconds_bucket{group="local-n1",le="+Inf"}"#, ONE),
        (r#"consensus_reads_total{group="local-n1"}"#, ONE),
        ("consensus_proposals_pending", ZERO),
    ];
    assert_well_formed(&await_series(&cluster, 1, &healthy_series));

    cluster.kill(&[2]);
    await_health(&cluster, 1, 200, &[("consensus", "healthy"), ("connectivity", "warning")]);
    cluster.kill(&[3]);
    await_health(&cluster, 1, 503, &[("consensus", "critical"), ("connectivity", "critical")]);
    let no_quorum_series = [(r#"consensus_has_leader{group="local-n1"}"#, ONE), ("consensus_has_leader", ONE)];
    await_series(&cluster, 1, &no_quorum_series);
}
