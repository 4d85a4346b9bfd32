//! The recipes of `docs/how-to/upgrade-a-state-machine.md`. A test in the workspace checks that the guide agrees.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::ProtocolKind::{self, Pbft, Raft};
use crate::node::tests::{cluster_size, impl_queue_machine, start_confirmed_cluster, wait_for_status};
use crate::testing::TestCluster;
use crate::{Context, Node, Previous, StateMachine};

mod v1 {
    use super::{BTreeMap, Context, Deserialize, Serialize, StateMachine, impl_queue_machine};

    #[derive(Default, Serialize, Deserialize)]
    pub struct Queue {
        pub jobs: Vec<u64>,
        pub done: Vec<u64>,
    }

    impl_queue_machine!(Queue, |queue, job: u64| -> () {
        queue.jobs.push(job);
        queue.done.push(job);
    });

    #[derive(Default, Serialize, Deserialize)]
    pub struct Labelled {
        pub jobs: Vec<u64>,
        #[serde(flatten)]
        pub labels: BTreeMap<String, u64>,
    }

    impl_queue_machine!(Labelled, |queue, job: u64| -> () {
        queue.jobs.push(job);
        queue.labels.insert(format!("label-{job}"), job);
    });
}

/// Implements a later version of a queue with the given methods.
macro_rules! impl_version {
    ($version:literal for $state:ty { $($method:item)* }) => {
        impl StateMachine for $state {
            type Command = u64;
            type Output = ();

            const VERSION: u32 = $version;

            fn name() -> &'static str {
                "Queue"
            }

            $($method)*
        }
    };
}

/// Upgrades the nodes one at a time, with a command after each, and returns them. All have applied the jobs from 0 to
/// the size of the cluster.
async fn roll_out<Old, New>(protocol: ProtocolKind) -> (TestCluster<Old>, Vec<Node<New>>)
where
    Old: StateMachine<Command = u64> + Default,
    New: StateMachine<Command = u64> + Default,
{
    let mut cluster = start_confirmed_cluster(protocol, Old::default).await;
    cluster.node(0).propose(0).await.unwrap();
    let mut upgraded = Vec::new();
    for index in 0..usize::from(cluster_size(protocol)) {
        // One node replays its whole log.
        if index > 0 && !protocol.is_byzantine() {
            cluster.node(index).take_snapshot().await.unwrap();
        }
        let node = cluster.restart_as(index, New::default).await.unwrap();
        node.propose(index as u64 + 1).await.unwrap();
        assert_eq!(node.status().await.unwrap().upgrade_error, None);
        upgraded.push(node);
    }
    for node in &upgraded {
        wait_for_status(node, "runs version 2", |status| status.version == Some(2)).await;
    }
    (cluster, upgraded)
}

fn all_jobs(protocol: ProtocolKind) -> Vec<u64> {
    (0..=cluster_size(protocol).into()).collect()
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn field_is_added() {
    #[derive(Default, Serialize, Deserialize)]
    struct Queue {
        jobs: Vec<u64>,
        done: Vec<u64>,
        #[serde(default)]
        total: u64,
    }

    impl_version!(2 for Queue {
        fn previous() -> Option<Previous<Self>> {
            Some(Previous::<Self>::of::<v1::Queue>().on_activation(|queue, _| queue.total = queue.jobs.iter().sum()))
        }

        fn apply(&mut self, job: u64, _: &Context) {
            self.jobs.push(job);
            self.done.push(job);
            self.total += job;
        }
    });

    for protocol in [Raft, Pbft] {
        let (_cluster, nodes) = roll_out::<v1::Queue, Queue>(protocol).await;
        assert_eq!(nodes[0].read(|queue| queue.total).await, Ok(all_jobs(protocol).iter().sum()));
    }
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn field_is_renamed() {
    #[derive(Default, Serialize, Deserialize)]
    struct Queue {
        jobs: Vec<u64>,
        #[serde(alias = "done")]
        finished: Vec<u64>,
    }

    impl_version!(2 for Queue {
        fn previous() -> Option<Previous<Self>> {
            Some(Previous::converting(|queue: &Self| v1::Queue { jobs: queue.jobs.clone(), done: queue.finished.clone() }))
        }

        fn apply(&mut self, job: u64, _: &Context) {
            self.jobs.push(job);
            self.finished.push(job);
        }
    });

    for protocol in [Raft, Pbft] {
        let (_cluster, nodes) = roll_out::<v1::Queue, Queue>(protocol).await;
        assert_eq!(nodes[0].read(|queue| queue.finished.clone()).await, Ok(all_jobs(protocol)));
    }
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn field_is_removed() {
    #[derive(Default, Serialize, Deserialize)]
    struct Queue {
        jobs: Vec<u64>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        done: Vec<u64>,
    }

    impl_version!(2 for Queue {
        fn previous() -> Option<Previous<Self>> {
            let to_old = |queue: &Self| v1::Queue { jobs: queue.jobs.clone(), done: queue.done.clone() };
            Some(Previous::converting(to_old).on_activation(|queue, _| queue.done.clear()).removing_records(&[".done"]))
        }

        fn apply(&mut self, job: u64, context: &Context) {
            self.jobs.push(job);
            if context.version < 2 {
                self.done.push(job);
            }
        }
    });

    #[derive(Default, Serialize, Deserialize)]
    struct WithoutField {
        jobs: Vec<u64>,
    }

    impl_version!(3 for WithoutField {
        fn previous() -> Option<Previous<Self>> {
            Some(Previous::same_formats())
        }

        fn apply(&mut self, job: u64, _: &Context) {
            self.jobs.push(job);
        }
    });

    for protocol in [Raft, Pbft] {
        let (mut cluster, mut nodes) = roll_out::<v1::Queue, Queue>(protocol).await;
        assert_eq!(nodes[0].read(|queue| queue.done.len()).await, Ok(0));

        let upgrade_index = nodes[0].connection.verification.borrow().agreement.last_upgrade_index();
        wait_for_status(&nodes[0], "has a snapshot of version 2", |status| status.snapshot_index >= upgrade_index)
            .await;
        nodes.remove(0).shutdown().await;
        let third_release = cluster.restart_as(0, WithoutField::default).await.unwrap();
        assert_eq!(third_release.read(|queue| queue.jobs.clone()).await, Ok(all_jobs(protocol)));
    }
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn new_field_beside_flatten() {
    #[derive(Default, Serialize, Deserialize)]
    struct Labelled {
        jobs: Vec<u64>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        owner: Option<String>,
        #[serde(flatten)]
        labels: BTreeMap<String, u64>,
    }

    /// The empty `stock` is written, and has the type of the labels' values.
    #[derive(Default, Serialize, Deserialize)]
    struct Stocked {
        #[serde(default)]
        stock: u64,
        #[serde(flatten)]
        labelled: Labelled,
    }

    impl_version!(2 for Stocked {
        fn previous() -> Option<Previous<Self>> {
            Some(Previous::of::<v1::Labelled>())
        }

        fn apply(&mut self, job: u64, context: &Context) {
            self.labelled.jobs.push(job);
            self.labelled.labels.insert(format!("label-{job}"), job);
            if context.version >= 2 {
                self.labelled.owner = Some("ann".into());
            }
        }
    });

    for protocol in [Raft, Pbft] {
        let (_cluster, nodes) = roll_out::<v1::Labelled, Stocked>(protocol).await;
        let labels = nodes[0].read(|state| Vec::from_iter(state.labelled.labels.values().copied())).await;
        assert_eq!(labels, Ok(all_jobs(protocol)));
    }
}
