//! Byzantine clusters whose checkpoints differ or are slow. The core's tests cover more cases in virtual time.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU8, AtomicU64};
use std::time::Duration;

use futures_util::future::join_all;
use quorumscope_harness::asynchronous::with_timeout;

use crate::testing::TestCluster;
use crate::{Context, ProtocolKind, SnapshotError, Snapshotter, Stall, StateMachine};

#[derive(Default)]
struct Counter {
    count: u64,
    /// Appears in the snapshots of a non-empty state, like the seed of a hash table.
    seed: u8,
    save_delay_ms: Arc<AtomicU64>,
}

impl StateMachine for Counter {
    type Command = ();
    type Output = u64;

    fn apply(&mut self, (): (), _: &Context) -> u64 {
        self.count += 1;
        self.count
    }
}

impl Snapshotter for Counter {
    fn save(&self) -> Result<Vec<u8>, SnapshotError> {
        std::thread::sleep(Duration::from_millis(self.save_delay_ms.load(Relaxed)));
        let seed = if self.count == 0 { 0 } else { self.seed };
        Ok([&[seed][..], &self.count.to_le_bytes()].concat())
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), SnapshotError> {
        self.count = u64::from_le_bytes(snapshot[1..].try_into()?);
        Ok(())
    }
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn differing_snapshots_are_reported_and_corrected() {
    let seed_increment = Arc::new(AtomicU8::new(1));
    let new_counter = {
        let seed_increment = Arc::clone(&seed_increment);
        let next_seed = AtomicU8::new(0);
        move || Counter { seed: next_seed.fetch_add(seed_increment.load(Relaxed), Relaxed), ..Counter::default() }
    };
    let mut cluster = super::start_confirmed_cluster(ProtocolKind::Pbft, new_counter).await;

    // Each replica has its own seed, so their first checkpoints differ.
    for _ in 0..130 {
        cluster.node(0).propose(()).await.unwrap();
    }
    let has_diverged = |status: &crate::Status| matches!(status.stall, Some(Stall::Diverged { .. }));
    super::wait_for_status(cluster.node(0), "reports the divergence", has_diverged).await;

    // Three replicas restart with the same seed, and outvote the fourth.
    seed_increment.store(0, Relaxed);
    for node in 0..3 {
        cluster.kill(node).await;
        cluster.restart(node).await.unwrap();
    }
    let reason = with_timeout("the node stops", cluster.node(3).stopped()).await.to_string();
    assert!(reason.starts_with("this node has diverged"), "{reason}");
    cluster.kill(3).await;
    cluster.restart(3).await.unwrap();
    assert_eq!(cluster.node(3).propose(()).await.unwrap().output, 131);
}

mod nightly {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "takes a minute, and an overloaded machine changes views"]
    async fn slow_checkpoints_keep_view() {
        for protocol in [ProtocolKind::Pbft, ProtocolKind::Hybrid] {
            let save_delay_ms = Arc::new(AtomicU64::new(0));
            let shared_save_ms = Arc::clone(&save_delay_ms);
            let new_counter = move || Counter { save_delay_ms: Arc::clone(&shared_save_ms), ..Counter::default() };
            let cluster = TestCluster::start(protocol, 4, new_counter).await.unwrap();
            cluster.node(0).propose(()).await.unwrap();
            let term = cluster.node(0).status().await.unwrap().term;

            save_delay_ms.store(2_000, Relaxed);
            let propose = async |number: u16| {
                tokio::time::sleep(Duration::from_millis(8) * number.into()).await;
                let node = cluster.node(usize::from(number) % 4).with_timeout(Duration::from_secs(60));
                node.propose(()).await.unwrap();
            };
            join_all((0..1_500).map(propose)).await;
            save_delay_ms.store(0, Relaxed);
            assert_eq!(cluster.node(0).status().await.unwrap().term, term, "{protocol:?}");
        }
    }
}
