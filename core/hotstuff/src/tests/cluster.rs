//! HotStuff-specific helpers for the shared test cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorumscope_base::rules::Switches;
use quorumscope_base::types::{Term, TimeDelta};
use quorumscope_bft::epoch::{ClassifiedRef, Envelope as _, Epochs};
use quorumscope_testing::cluster::{self, Network};
pub(super) use quorumscope_testing::cluster::{node_id, rules_with};
use quorumscope_testing::{CLUSTER, TestKeys};

use super::super::{Config, Event, HotStuff, Message};
use super::craft::REPLICA;

pub(super) type Cluster = cluster::Cluster<Epochs<HotStuff<Switches>>>;

pub(super) const RELIABLE_NETWORK: Network =
    Network { loss_ppm: 0, duplicate_ppm: 0, delay: (1_000, 3_000), sync: (100, 500) };
pub(super) const FAULTY_NETWORK: Network =
    Network { loss_ppm: 100_000, delay: (100, 400_000), sync: (100, 60_000), ..RELIABLE_NETWORK };

pub(super) fn start_cluster(nodes: u32, seed: u64) -> Cluster {
    start_cluster_with(nodes, seed, |_| {})
}

pub(super) fn start_cluster_with(nodes: u32, seed: u64, configure: impl FnOnce(&mut Config<Switches>)) -> Cluster {
    let mut config = Config::new(CLUSTER, (1..=nodes).map(node_id).collect(), Arc::new(TestKeys), Switches::all_on());
    config.settings.view_timeout = TimeDelta::from_millis(60);
    config.settings.max_view_timeout = TimeDelta::from_millis(960);
    config.settings.fetch_retry = TimeDelta::from_millis(30);
    configure(&mut config);
    let mut cluster = Cluster::with_config(nodes, seed, config);
    cluster.network = RELIABLE_NETWORK;
    cluster.retry_ms = Some(2_000);
    cluster
}

/// Small blocks and frequent checkpoints, so that a short run reaches state transfer.
pub(super) fn use_small_limits(config: &mut Config<Switches>) {
    config.settings.checkpoint_interval = 4;
    config.settings.max_blocks = 48;
    config.settings.max_batch_requests = 4;
}

/// The epoch of a message, and the message without its envelope.
pub(super) fn split_envelope(message: &Message) -> (u64, &Message) {
    let ClassifiedRef::Later(epoch, inner) = message.classify_ref() else { return (0, message) };
    (epoch, inner)
}

#[easy_ext::ext(ClusterExt)]
pub(super) impl Cluster {
    /// The instance of a node's current epoch.
    fn instance(&self, node: u32) -> &HotStuff<Switches> {
        self.replica(node).instance()
    }

    /// Delivers a message from the node `from` to the replica under test.
    fn deliver_to_replica(&mut self, from: u32, message: Message) {
        self.deliver(node_id(from), node_id(REPLICA), message);
    }

    /// Counts the events of `node` that satisfy `predicate`.
    fn count_own_events(&self, node: u32, predicate: impl Fn(&Event) -> bool) -> usize {
        self.own_events(node).filter(predicate).count()
    }

    /// Asserts agreement, and that no replica has voted in a view after its timeout for that view.
    #[track_caller]
    fn assert_safe(&self) {
        self.assert_agreement();
        let mut timed_out_views = BTreeMap::new();
        for (from, _, message) in &self.sent {
            let (epoch, message) = split_envelope(message);
            let last_timeout_view = timed_out_views.entry((from, epoch)).or_insert(Term(0));
            match message {
                Message::Timeout(timeout) => *last_timeout_view = timeout.view.max(*last_timeout_view),
                Message::Vote(vote) => {
                    assert!(vote.view > *last_timeout_view, "seed {}: {from} sent {vote:?}", self.seed)
                }
                _ => {}
            }
        }
    }

    /// Runs for `millis` milliseconds, then calls [`Self::assert_safe`] and asserts that every request has a response.
    #[track_caller]
    fn run_and_assert_complete(&mut self, millis: u64) {
        self.run_millis(millis);
        self.assert_safe();
        assert_eq!(self.incomplete_count(), 0, "seed {}", self.seed);
    }

    /// Heals all faults except Byzantine behaviour, then calls [`Self::run_and_assert_complete`].
    #[track_caller]
    fn heal_and_assert_complete(&mut self, millis: u64) {
        self.heal();
        self.network = RELIABLE_NETWORK;
        self.run_and_assert_complete(millis);
    }

    /// Sends the given requests from client 1, one every `millis` milliseconds.
    fn submit_spaced(&mut self, numbers: impl Iterator<Item = u64>, millis: u64) {
        for number in numbers {
            self.submit_to_all(1, number);
            self.run_millis(millis);
        }
    }
}
