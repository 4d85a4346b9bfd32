//! A state that cannot be saved keeps its log and keeps serving, until a command repairs it.

use std::collections::BTreeMap;

use prometheus_client::encoding::text;
use prometheus_client::registry::Registry;
use quorumscope_harness::asynchronous::{wait_until, with_timeout};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{cluster_size, impl_queue_machine, start_confirmed_cluster, under_each_protocol, wait_for_status};
use crate::testing::TestCluster;
use crate::{Context, LogIndex, ProtocolKind, Rejection, RequestError, StateMachine, TimeDelta, WallTime};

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
        with_timeout("a save fails", async {
            while node.status().await.unwrap().snapshot_error.is_none() {
                count += 1;
                cluster.node(0).propose(("count".into(), Some(count))).await.unwrap();
            }
        })
        .await;
        let status = node.status().await.unwrap();
        assert!(status.snapshot_error.unwrap().contains("duplicate field `name`"));
        assert!(status.snapshot_index == LogIndex::ZERO && status.counters.snapshot_failures > 0);
    }

    cluster.restart(1).await.unwrap();
    assert_eq!(cluster.node(1).read(|profile| profile.attributes["count"]).await, Ok(count));

    cluster.node(1).propose(("name".into(), None)).await.unwrap();
    for node in cluster.running() {
        if protocol.is_byzantine() {
            let propose = async || _ = cluster.node(0).propose(("count".into(), Some(count))).await.unwrap();
            super::propose_until_snapshot(node, propose).await;
        }
        wait_for_status(node, "saves its state again", |status| {
            status.snapshot_error.is_none() && status.snapshot_index > LogIndex::ZERO
        })
        .await;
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

/// `LastRefund`, after a correction that writes a refund of zero without its sign.
#[derive(Default, Serialize, Deserialize)]
struct CorrectedRefund(Option<String>);

impl_queue_machine!(CorrectedRefund, |state, cents: u64| -> () { state.0 = Some((-(cents as i64)).to_string()) });

/// Both the logged checks and the node's own record cover the state that cannot be saved.
#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn corrected_serialization_replays_the_log() {
    for protocol in [ProtocolKind::Raft, ProtocolKind::Pbft] {
        let mut cluster = start_confirmed_cluster(protocol, LastRefund::default).await;
        cluster.node(0).propose(0).await.unwrap();
        // A start causes a check.
        cluster.restart(1).await.unwrap();
        cluster.node(1).propose(0).await.unwrap();

        let size = cluster_size(protocol).into();
        for index in 0..size {
            cluster.kill(index).await;
        }
        let mut nodes = Vec::new();
        for index in 0..size {
            nodes.push(cluster.restart_as(index, CorrectedRefund::default).await.unwrap());
        }
        for node in &nodes {
            assert_eq!(node.read(|state| state.0.clone()).await, Ok(Some("0".into())));
        }
    }
}

/// Has an expiry every 10 ms once `timer` is set.
#[derive(Default, Serialize, Deserialize)]
struct Journal {
    refund: Option<Refund>,
    timer: Option<WallTime>,
}

#[derive(Serialize, Deserialize)]
enum Change {
    Refund(u64),
    StartTimer,
    Nothing,
}

impl StateMachine for Journal {
    type Command = Change;
    type Output = ();

    fn apply(&mut self, change: Change, context: &Context) {
        match change {
            Change::Refund(cents) => self.refund = Some(Refund { is_negative: true, cents }),
            Change::StartTimer => self.timer = Some(context.time),
            Change::Nothing => {}
        }
    }

    fn adds_data(change: &Change) -> bool {
        matches!(change, Change::Refund(_))
    }

    fn next_expiry(&self) -> Option<WallTime> {
        self.timer
    }

    fn expire(&mut self, now: WallTime) {
        self.timer = Some(now + TimeDelta::from_millis(10));
    }
}

/// Neither commands, reads, expiries nor a restart use up the entries that the protocol orders without a checkpoint.
async fn window_stays_open_for_repair(protocol: ProtocolKind) {
    let mut cluster = start_confirmed_cluster(protocol, Journal::default).await;
    let propose_until_rejected = async |change: fn() -> Change| loop {
        match cluster.node(0).propose(change()).await {
            Ok(_) => {}
            Err(RequestError::Rejected(Rejection::Snapshot(reason))) => return reason,
            Err(error) => panic!("{error}"),
        }
    };
    let reason = with_timeout("a refund is rejected", propose_until_rejected(|| Change::Refund(0))).await;
    assert!(reason.contains("`propose_repair`") && reason.contains("`.refund`"), "{reason}");
    assert!(matches!(cluster.node(0).read(|_| ()).await, Err(Rejection::Snapshot(_))));
    cluster.node(0).propose(Change::StartTimer).await.unwrap();
    with_timeout("every command is rejected", propose_until_rejected(|| Change::Nothing)).await;

    let commit_index = async || cluster.node(0).status().await.unwrap().commit_index;
    wait_until("the log comes to rest although the timer is due", async || {
        let before = commit_index().await;
        tokio::time::sleep(std::time::Duration::from_millis(300)).await;
        commit_index().await == before
    })
    .await;

    cluster.restart(1).await.unwrap();
    cluster.node(1).propose_repair(Change::Refund(5)).await.unwrap();
    for node in cluster.running() {
        wait_for_status(node, "saves its state again", |status| {
            status.snapshot_error.is_none() && status.counters.snapshot_failures > 0
        })
        .await;
    }
    let index = cluster.node(0).propose(Change::Refund(6)).await.unwrap().index;
    // Only the timer appends entries now.
    cluster.node(0).wait_for_index(LogIndex(index.0 + 20)).await.unwrap();
}

mod window_stays_open_for_repair {
    use super::{ProtocolKind, window_stays_open_for_repair};

    #[tokio::test]
    #[ignore = "waits for timeouts or restarts"]
    async fn pbft() {
        window_stays_open_for_repair(ProtocolKind::Pbft).await;
    }

    #[tokio::test]
    #[ignore = "waits for timeouts or restarts"]
    async fn hotstuff() {
        window_stays_open_for_repair(ProtocolKind::HotStuff).await;
    }

    #[tokio::test]
    #[ignore = "waits for timeouts or restarts"]
    async fn hybrid() {
        window_stays_open_for_repair(ProtocolKind::Hybrid).await;
    }
}
