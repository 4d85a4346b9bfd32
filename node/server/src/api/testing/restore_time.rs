//! Tests that every kind of restore starts log time at the present.

use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::TimeDelta;
use quorumscope_harness::asynchronous::{eventually, wait_until};
use quorumscope_node::setup::backup::groups::GroupsBackup;
use quorumscope_node::setup::backup::{self, Layout};
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::keys::ClusterPlan;

use super::fixture::{Nodes, federated, ordinary, sharded};
use super::{TestDaemon, served_plans};

const CLOCK_LEAD: TimeDelta = TimeDelta::from_secs(100 * 86_400);
const HOUR_MS: u64 = 3_600_000;

/// Returns the backup that the cluster would have made if its log time had been `CLOCK_LEAD` ahead.
fn advance_log_time(file: &[u8]) -> bytes::Bytes {
    let advance = |snapshot: &mut Snapshot| snapshot.meta.log_time = snapshot.meta.log_time + CLOCK_LEAD;
    let Some(mut groups_backup) = GroupsBackup::decode(file).unwrap() else {
        let (protocol, mut snapshot) = backup::decode(file).unwrap();
        advance(&mut snapshot);

        // Only `config generate` verifies signatures.
        let layout = if protocol.is_byzantine() { Layout::Signed } else { Layout::Plain };
        return backup::seal(layout, &(protocol.name(), snapshot));
    };
    match &mut groups_backup {
        GroupsBackup::Shards { groups, .. } => {
            for snapshot in groups {
                advance(snapshot);
            }
        }

        GroupsBackup::Federation { parts, .. } => {
            for snapshot in parts.iter_mut().flat_map(|part| &mut part.groups) {
                advance(snapshot);
            }
        }
    }
    groups_backup.encode()
}

async fn assert_restore_rewinds_time<D: TestDaemon>(plan: ClusterPlan) {
    let has_keys = plan.agents.is_none();
    let old_cluster = Nodes::<D>::start(plan.clone(), |_| {}).await;
    if has_keys {
        let line = format!("PUT /kv/lock?ttl_ms={}", CLOCK_LEAD.0 / 1_000 + HOUR_MS);
        wait_until("the lock is written", async || old_cluster.request(0, &line, "1").await.status == 200).await;
    }
    let file = advance_log_time(&old_cluster.client().backup().await.unwrap());
    drop(old_cluster);

    let new_cluster = Nodes::<D>::start_from(Some(&file), plan, |_| {}).await;
    new_cluster.commit_entry().await;
    let metrics = new_cluster.request(0, "GET /metrics", "").await.text;
    let lead_s = metrics.lines().find_map(|line| line.strip_prefix("consensus_clock_lead_seconds ")).unwrap();
    assert!(lead_s.parse::<f64>().unwrap() < 3_600.0, "log time is {lead_s} s ahead");

    if has_keys {
        let lock = eventually("the restored cluster responds to a read", async || {
            Some(new_cluster.request(0, "GET /kv/lock", "").await).filter(|response| response.status < 500)
        })
        .await;
        assert!((1..2 * HOUR_MS).contains(&lock.json["ttl_ms"].as_u64().unwrap_or(0)), "{lock:?}");
    }
}

pub async fn restore_rewinds_log_time_and_deadlines<D: TestDaemon>() {
    let plans = ProtocolKind::ALL.map(|protocol| ordinary(1, protocol));
    let plans = served_plans::<D>(plans.into_iter().chain([sharded(1), federated(1)]));
    futures_util::future::join_all(plans.into_iter().map(assert_restore_rewinds_time::<D>)).await;
}
