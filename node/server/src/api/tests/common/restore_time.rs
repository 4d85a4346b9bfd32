//! Tests that every kind of restore starts log time at the present.

use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::TimeDelta;

use super::fixture::{Nodes, federated, ordinary, sharded};
use super::{served, until};
use quorumscope_node::setup::backup::groups::GroupsBackup;
use quorumscope_node::setup::backup::{self, Layout};
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::keys::ClusterPlan;

const LEAD: TimeDelta = TimeDelta::from_secs(100 * 86_400);
const HOUR_MS: u64 = 3_600_000;

/// Returns the backup that the cluster would have made if its log time had been `LEAD` ahead.
fn from_future(file: &[u8]) -> bytes::Bytes {
    let advance = |snapshot: &mut Snapshot| snapshot.meta.log_time = snapshot.meta.log_time + LEAD;
    let Some(mut saved) = GroupsBackup::decode(file).unwrap() else {
        let (protocol, mut snapshot) = backup::decode(file).unwrap();
        advance(&mut snapshot);
        // Only `config generate` verifies signatures.
        let layout = if protocol.is_byzantine() { Layout::Signed } else { Layout::Plain };
        return backup::seal(layout, &(protocol.name(), snapshot));
    };
    match &mut saved {
        GroupsBackup::Shards { groups, .. } => groups.iter_mut().for_each(advance),
        GroupsBackup::Federation { parts, .. } => parts.iter_mut().flat_map(|part| &mut part.groups).for_each(advance),
    }
    saved.encode()
}

async fn restores_to_present(plan: ClusterPlan) {
    let has_keys = plan.agents.is_none();
    let old = Nodes::start(plan.clone(), |_| {}).await;
    if has_keys {
        let line = format!("PUT /kv/lock?ttl_ms={}", LEAD.0 / 1_000 + HOUR_MS);
        until(async || (old.request(0, &line, "1").await.status == 200).then_some(())).await;
    }
    let file = from_future(&old.client().backup().await.unwrap());
    drop(old);

    let new = Nodes::start_from(Some(&file), plan, |_| {}).await;
    new.commit().await;
    let metrics = new.request(0, "GET /metrics", "").await.text;
    let lead = metrics.lines().find_map(|line| line.strip_prefix("consensus_clock_lead_seconds ")).unwrap();
    assert!(lead.parse::<f64>().unwrap() < 3_600.0, "log time is {lead} s ahead");
    if has_keys {
        let lock =
            until(async || Some(new.request(0, "GET /kv/lock", "").await).filter(|response| response.status < 500))
                .await;
        assert!((1..2 * HOUR_MS).contains(&lock.json["ttl_ms"].as_u64().unwrap_or(0)), "{lock:?}");
    }
}

#[tokio::test]
async fn restore_rewinds_log_time_and_deadlines() {
    let plans = ProtocolKind::ALL.map(|protocol| ordinary(1, protocol));
    let plans = served(plans.into_iter().chain([sharded(1), federated(1)]));
    futures_util::future::join_all(plans.into_iter().map(restores_to_present)).await;
}
