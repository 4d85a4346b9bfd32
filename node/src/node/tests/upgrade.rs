//! The second release of an application starts on the data of the first.

mod processes;
mod queue;
mod recipes;
mod rehearsal;

use quorumscope_harness::asynchronous::{eventually, with_timeout};
use serde::{Deserialize, Serialize};

use super::{impl_queue_machine, propose_until_snapshot, start_confirmed_cluster, wait_for_status};
use crate::ProtocolKind::{Pbft, Raft};
use crate::testing::TestCluster;
use crate::{Context, Fingerprint, NodeId, Previous, SnapshotError, Snapshotter, StateMachine};
use crate::{Update, WallTime};
use queue::{Command, Queue, v1};

fn push_command(job: &str) -> v1::Command {
    v1::Command::Push { job: job.into() }
}

/// Writes `FORMAT` into its snapshots. `VERSION` may have been forgotten.
#[derive(Default)]
struct Versioned<const FORMAT: u8, const VERSION: u32>(u64);

impl<const FORMAT: u8, const VERSION: u32> StateMachine for Versioned<FORMAT, VERSION> {
    type Command = ();
    type Output = u64;

    const VERSION: u32 = VERSION;

    fn previous() -> Option<Previous<Self>> {
        match VERSION {
            2 => Some(Previous::converting(|state: &Self| Versioned::<1, 1>(state.0))),
            3 => Some(Previous::same_formats()),
            _ => None,
        }
    }

    fn apply(&mut self, (): (), _: &Context) -> u64 {
        self.0 += 1;
        self.0
    }
}

impl<const FORMAT: u8, const VERSION: u32> Snapshotter for Versioned<FORMAT, VERSION> {
    fn save(&self) -> Result<Vec<u8>, SnapshotError> {
        Ok([&[FORMAT][..], &self.0.to_le_bytes()].concat())
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), SnapshotError> {
        self.0 = u64::from_le_bytes(snapshot[1..].try_into()?);
        Ok(())
    }

    /// The first version has none, so the second one adds it.
    fn fingerprint(&self) -> Option<Fingerprint> {
        if VERSION == 1 { None } else { Fingerprint::of(&self.0) }
    }

    fn new_empty() -> Option<Self> {
        Some(Self::default())
    }
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn byzantine_snapshot_format_changes_only_with_version() {
    let mut cluster = start_confirmed_cluster(Pbft, Versioned::<1, 1>::default).await;
    let error = cluster.restart_as(3, Versioned::<2, 1>::default).await.unwrap_err().to_string();
    assert!(error.contains("raise `StateMachine::VERSION`"), "{error}");

    // No quorum runs one binary, so old and new nodes must sign the same checkpoint.
    let mut upgraded_nodes = Vec::new();
    for index in [3, 2] {
        upgraded_nodes.push(cluster.restart_as(index, Versioned::<2, 2>::default).await.unwrap());
    }
    let mut count = 0;
    propose_until_snapshot(cluster.node(1), async || count = upgraded_nodes[0].propose(()).await.unwrap().output).await;
    cluster.take(1).unwrap().shutdown().await;
    assert_eq!(cluster.restart_as(1, Versioned::<2, 1>::default).await.unwrap_err().to_string(), error);

    for index in [1, 0] {
        upgraded_nodes.push(cluster.restart_as(index, Versioned::<2, 2>::default).await.unwrap());
    }
    wait_for_status(&upgraded_nodes[0], "runs version 2", |status| status.version == Some(2)).await;
    let upgrade_index = upgraded_nodes[0].connection.verification.borrow().agreement.last_upgrade_index();
    wait_for_status(&upgraded_nodes[0], "has a snapshot of version 2", |status| status.snapshot_index >= upgrade_index)
        .await;
    upgraded_nodes.remove(0).shutdown().await;
    let third_release = cluster.restart_as(3, Versioned::<2, 3>::default).await.unwrap();
    assert_eq!(third_release.read(|state| state.0).await, Ok(count));
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn raft_snapshot_format_may_differ_between_nodes() {
    let mut cluster = start_confirmed_cluster(Raft, Versioned::<1, 1>::default).await;
    cluster.node(0).propose(()).await.unwrap();
    let upgraded = cluster.restart_as(2, Versioned::<2, 1>::default).await.unwrap();
    assert_eq!(upgraded.propose(()).await.unwrap().output, 2);
}

/// The old cluster's second voter never runs version 2, and must not delay it in the new cluster.
#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn restore_keeps_version_and_forgets_voters() {
    for protocol in [Raft, Pbft] {
        let dir = tempfile::tempdir().unwrap();
        let old_backup = dir.path().join("before");
        let new_backup = dir.path().join("after");
        let old_cluster = TestCluster::start(protocol, 2, Versioned::<1, 1>::default).await.unwrap();
        old_cluster.node(0).propose(()).await.unwrap();
        old_cluster.node(0).backup(&old_backup).await.unwrap();

        let upgraded = TestCluster::restore(protocol, 1, Versioned::<2, 2>::default, &old_backup).await.unwrap();
        wait_for_status(upgraded.node(0), "runs version 2", |status| status.version == Some(2)).await;
        assert_eq!(upgraded.node(0).propose(()).await.unwrap().output, 2);
        upgraded.node(0).backup(&new_backup).await.unwrap();
        let rollback_error =
            TestCluster::restore(protocol, 1, Versioned::<1, 1>::default, &new_backup).await.unwrap_err();
        assert!(rollback_error.to_string().contains("cannot be rolled back"), "{rollback_error}");
    }
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn snapshot_at_shutdown_avoids_replay_after_upgrade() {
    #[derive(Default, Serialize, Deserialize)]
    struct Rejecting(Queue);
    impl_queue_machine!(Rejecting, |_state, _command: Command| -> bool { false });

    let mut cluster = TestCluster::start(Raft, 1, v1::Queue::default).await.unwrap();
    let index = cluster.node(0).propose(push_command("a")).await.unwrap().index;
    // An overloaded node gives up on its last snapshot.
    for _ in 0..10 {
        cluster.node(0).wait_until_ready().await.unwrap();
        cluster.take(0).unwrap().shutdown().await;
        cluster.restart(0).await.unwrap();
        if cluster.node(0).status().await.unwrap().snapshot_index >= index {
            break;
        }
    }
    let upgraded = cluster.restart_as(0, Rejecting::default).await.unwrap();
    assert_eq!(upgraded.read(|state| state.0.jobs.len()).await, Ok(1));
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn start_rejects_unsupported_versions() {
    let mut cluster = TestCluster::start(Raft, 1, Versioned::<1, 1>::default).await.unwrap();
    cluster.node(0).propose(()).await.unwrap();
    let skipped_version_error = cluster.restart_as(0, Versioned::<2, 3>::default).await.unwrap_err().to_string();
    assert!(skipped_version_error.contains("upgrades only from version 2"), "{skipped_version_error}");
    let no_previous_error = cluster.restart_as(0, Versioned::<2, 4>::default).await.unwrap_err().to_string();
    assert!(no_previous_error.contains("`StateMachine::previous`"), "{no_previous_error}");

    let upgraded = cluster.restart_as(0, Versioned::<2, 2>::default).await.unwrap();
    assert_eq!(upgraded.propose(()).await.unwrap().output, 2);
    upgraded.kill().await;
    let rollback_error = cluster.restart(0).await.unwrap_err().to_string();
    assert!(rollback_error.contains("cannot be rolled back"), "{rollback_error}");
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn new_member_replays_old_rules_until_old_voter_leaves() {
    for protocol in [Raft, Pbft] {
        let mut cluster = TestCluster::start(protocol, 1, v1::Queue::default).await.unwrap();
        cluster.node(0).propose(push_command("a job that is too long for version 2")).await.unwrap();
        let index = cluster.start_new_node().await.unwrap();
        let upgraded = cluster.restart_as(index, Queue::default).await.unwrap();
        cluster.change_voters(&[index], &[]).await.unwrap();
        upgraded.wait_until_ready().await.unwrap();
        wait_for_status(&upgraded, "waits only for n1", |status| status.upgrade_waits_for == [NodeId(1)]).await;
        let authority = Some(cluster.authority().key());
        upgraded.change_voters(&[], &[NodeId(1)], authority).await.unwrap();
        wait_for_status(&upgraded, "runs version 2", |status| status.version == Some(2)).await;
        assert_eq!(upgraded.read(|queue| queue.jobs.len()).await, Ok(1), "{protocol}");
    }
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn addition_without_new_version_stops_old_voter_until_upgraded() {
    #[derive(Default, Serialize, Deserialize)]
    struct Unversioned(Queue);
    impl_queue_machine!(Unversioned, |state, command: Command| -> bool { state.0.apply(command, &Context::default()) });

    let mut cluster = start_confirmed_cluster(Raft, v1::Queue::default).await;
    cluster.node(0).propose(push_command("a")).await.unwrap();
    cluster.take(2).unwrap().shutdown().await;
    let upgraded = cluster.restart_as(2, Unversioned::default).await.unwrap();
    upgraded.propose(Command::Push { job: "b".into(), urgent: false }).await.unwrap();
    assert_eq!(cluster.node(0).read(|queue| queue.jobs.concat()).await.unwrap(), "ab");

    let second_upgraded = cluster.restart_as(1, Unversioned::default).await.unwrap();
    second_upgraded.propose(Command::Cancel("a".into())).await.unwrap();
    let reason = with_timeout("the node stops", cluster.node(0).stopped()).await.to_string();
    assert!(reason.contains("unknown variant `Cancel`"), "{reason}");
    let last_upgraded = cluster.restart_as(0, Unversioned::default).await.unwrap();
    assert_eq!(last_upgraded.read(|state| state.0.jobs.concat()).await.unwrap(), "b");
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn reordered_variants_keep_their_meaning() {
    #[derive(Serialize, Deserialize)]
    enum Reordered {
        Cancel { job: String },
        Push { job: String },
    }
    #[derive(Default, Serialize, Deserialize)]
    struct ReorderedQueue(v1::Queue);
    impl_queue_machine!(ReorderedQueue, |state, command: Reordered| -> bool {
        match command {
            Reordered::Cancel { job } => state.0.jobs.retain(|other| *other != job),
            Reordered::Push { job } => state.0.jobs.push(job),
        }
        true
    });

    let mut cluster = TestCluster::start(Raft, 1, v1::Queue::default).await.unwrap();
    cluster.node(0).propose(push_command("a")).await.unwrap();
    let upgraded = cluster.restart_as(0, ReorderedQueue::default).await.unwrap();
    assert_eq!(upgraded.read(|state| state.0.jobs.len()).await, Ok(1));
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn expiry_reports_its_outputs_and_version() {
    #[derive(Default, Serialize, Deserialize)]
    struct Lease(Option<(String, u64)>);

    impl StateMachine for Lease {
        type Command = String;
        type Output = Option<String>;

        const VERSION: u32 = 7;

        fn apply(&mut self, holder: String, context: &Context) -> Option<String> {
            self.0.replace((holder, context.time.0 + 1_000)).map(|(holder, _)| holder)
        }

        fn next_expiry(&self) -> Option<WallTime> {
            self.0.as_ref().map(|(_, expiry)| WallTime(*expiry))
        }

        fn on_expiry(&mut self, _: &Context) -> Vec<Option<String>> {
            vec![self.0.take().map(|(holder, _)| holder)]
        }
    }

    let cluster = TestCluster::start(Raft, 1, Lease::default).await.unwrap();
    let ((), mut updates) = cluster.node(0).subscribe(|_| ()).await.unwrap();
    cluster.node(0).propose("ann".into()).await.unwrap();
    let expiry = eventually("the lease expires", async || {
        if let Ok(Update::Expired(expiry)) = updates.next().await.unwrap() { Some(expiry) } else { None }
    })
    .await;
    assert_eq!((expiry.outputs, expiry.context.version), (vec![Some("ann".into())], 7));
}

/// The release has not raised its version, and the three old voters skip the command.
#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn command_that_quorum_skips_is_not_acknowledged() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum OldCommand {
        Push { jobs: u64 },
    }
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum NewCommand {
        Push { jobs: u64, delay: Option<u64> },
    }
    #[derive(Default, Serialize, Deserialize)]
    struct Counter<const RELEASE: u8>(u64);
    impl_queue_machine!(Counter<1>, |state, _command: OldCommand| -> () { state.0 += 1 });
    impl_queue_machine!(Counter<2>, |state, _command: NewCommand| -> () { state.0 += 1 });

    let mut cluster = start_confirmed_cluster(Pbft, Counter::<1>::default).await;
    let upgraded = cluster.restart_as(3, Counter::<2>::default).await.unwrap();
    upgraded.propose(NewCommand::Push { jobs: 1, delay: None }).await.unwrap();
    let result = upgraded.propose(NewCommand::Push { jobs: 1, delay: Some(5) }).await;
    assert!(matches!(result, Err(crate::RequestError::OutcomeUnknown(_))), "{result:?}");
    assert_eq!(cluster.node(0).read(|state| state.0).await, Ok(1));
}
