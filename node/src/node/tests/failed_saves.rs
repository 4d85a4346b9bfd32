//! A state that cannot be saved keeps its log and keeps serving, until a command repairs it.

use std::collections::BTreeMap;

use prometheus_client::encoding::text;
use prometheus_client::registry::Registry;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{impl_queue_machine, start_confirmed_cluster, under_each_protocol, wait_for_status};
use crate::testing::TestCluster;
use crate::{Context, LogIndex, ProtocolKind, Rejection, RequestError, StateMachine};

/// An attribute called `name` collides with the field.
#[derive(Default, Serialize, Deserialize)]
struct Profile {
    name: String,
    #[serde(flatten)]
    attributes: BTreeMap<String, u64>,
}

impl_queue_machine!(Profile, |profile, change: (String, Option<u64>)| -> () {
    match change {
        (attribute, Some(value)) => profile.attributes.insert(attribute, value),
        (attribute, None) => profile.attributes.remove(&attribute),
    };
});

/// A Byzantine replica saves its state only at a checkpoint, so the test keeps proposing commands.
async fn unsaveable_state_serves_until_repaired(protocol: ProtocolKind) {
    let mut cluster = start_confirmed_cluster(protocol, Profile::default).await;
    cluster.node(0).propose(("name".into(), Some(7))).await.unwrap();
    let mut count = 0;
    for node in cluster.running() {
        while node.status().await.unwrap().snapshot_error.is_none() {
            count += 1;
            cluster.node(0).propose(("count".into(), Some(count))).await.unwrap();
        }
        let status = node.status().await.unwrap();
        assert!(status.snapshot_error.unwrap().contains("duplicate field `name`"));
        assert!(status.snapshot_index == LogIndex::ZERO && status.counters.snapshot_failures > 0);
    }

    cluster.restart(1).await.unwrap();
    assert_eq!(cluster.node(1).read(|profile| profile.attributes["count"]).await, Ok(count));

    cluster.node(1).propose(("name".into(), None)).await.unwrap();
    for node in cluster.running() {
        while protocol.is_byzantine() && node.status().await.unwrap().snapshot_index == LogIndex::ZERO {
            cluster.node(0).propose(("count".into(), Some(count))).await.unwrap();
        }
        wait_for_status(node, |status| status.snapshot_error.is_none() && status.snapshot_index > LogIndex::ZERO).await;
    }
    cluster.restart(1).await.unwrap();
    assert_eq!(cluster.node(1).read(|profile| profile.attributes["count"]).await, Ok(count));
}

under_each_protocol!(unsaveable_state_serves_until_repaired);

#[tokio::test]
async fn failed_backup_is_reported_and_can_be_repeated() {
    for protocol in [ProtocolKind::Raft, ProtocolKind::Pbft] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("backup");
        let cluster = TestCluster::start(protocol, 1, Profile::default).await.unwrap();
        let node = cluster.node(0);
        node.propose(("name".into(), Some(7))).await.unwrap();
        assert!(matches!(node.backup(&path).await, Err(Rejection::Backup(_))));
        assert!(!path.exists());
        assert!(node.status().await.unwrap().backup_error.unwrap().contains("duplicate field `name`"));

        node.propose(("name".into(), None)).await.unwrap();
        node.backup(&path).await.unwrap();
        assert_eq!(node.status().await.unwrap().backup_error, None);
    }
}

/// Behaves like a decimal type that writes "-0" and reads it as 0. Saving an amount of 13 panics.
struct Refund {
    is_negative: bool,
    cents: u64,
}

impl Serialize for Refund {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        assert!(self.cents != 13, "an unlucky amount");
        let sign = if self.is_negative { "-" } else { "" };
        out.collect_str(&format_args!("{sign}{}", self.cents))
    }
}

impl<'de> Deserialize<'de> for Refund {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let cents: i64 = String::deserialize(input)?.parse().map_err(serde::de::Error::custom)?;
        Ok(Self { is_negative: cents < 0, cents: cents.unsigned_abs() })
    }
}

#[derive(Default, Serialize, Deserialize)]
struct LastRefund(Option<Refund>);

impl_queue_machine!(LastRefund, |state, cents: u64| -> () { state.0 = Some(Refund { is_negative: true, cents }) });

#[tokio::test]
async fn refund_of_zero_appears_in_result_and_metrics() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = TestCluster::start(ProtocolKind::Raft, 1, LastRefund::default).await.unwrap();
    let node = cluster.node(0);
    for (cents, expected) in [(13, "an unlucky amount"), (0, "the value changes")] {
        node.propose(cents).await.unwrap();
        let result = node.take_snapshot().await;
        let Err(RequestError::Rejected(Rejection::Snapshot(reason))) = result else { panic!("{result:?}") };
        assert!(reason.contains(expected), "{reason}");
    }
    node.backup(dir.path().join("backup")).await.unwrap_err();

    let mut registry = Registry::default();
    node.register_metrics(&mut registry).await.unwrap();
    let mut page = String::new();
    text::encode(&mut page, &registry).unwrap();
    assert!(page.contains("consensus_snapshot_failing 1\n"), "{page}");
    assert!(page.contains("consensus_backup_failures_total 1\n"), "{page}");

    let index = node.propose(5).await.unwrap().index;
    assert!(node.take_snapshot().await.unwrap() >= index);
}
