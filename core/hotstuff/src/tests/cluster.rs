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

pub(super) type Cluster = cluster::Cluster<Epochs<HotStuff<Switches>>>;

pub(super) const RELIABLE_NETWORK: Network =
    Network { loss_ppm: 0, duplicate_ppm: 0, delay: (1_000, 3_000), sync: (100, 500) };
pub(super) const FAULTY_NETWORK: Network =
    Network { loss_ppm: 100_000, delay: (100, 400_000), sync: (100, 60_000), ..RELIABLE_NETWORK };

pub(super) fn start(nodes: u32, seed: u64) -> Cluster {
    start_with(nodes, seed, |_| {})
}

pub(super) fn start_with(nodes: u32, seed: u64, change: impl FnOnce(&mut Config<Switches>)) -> Cluster {
    let mut config = Config::new(CLUSTER, (1..=nodes).map(node_id).collect(), Arc::new(TestKeys), Switches::all_on());
    config.settings.view_timeout = TimeDelta::from_millis(60);
    config.settings.max_view_timeout = TimeDelta::from_millis(960);
    config.settings.fetch_retry = TimeDelta::from_millis(30);
    change(&mut config);
    let mut cluster = Cluster::with_config(nodes, seed, config);
    cluster.network = RELIABLE_NETWORK;
    cluster.retry_ms = Some(2_000);
    cluster
}

/// Small blocks and frequent checkpoints, so that a short run reaches state transfer.
pub(super) fn small_limits(config: &mut Config<Switches>) {
    config.settings.checkpoint_interval = 4;
    config.settings.max_blocks = 48;
    config.settings.max_batch_requests = 4;
}

/// The epoch of a message, and the message without its envelope.
pub(super) fn unwrapped(message: &Message) -> (u64, &Message) {
    if let ClassifiedRef::Later(epoch, message) = message.classify_ref() { (epoch, message) } else { (0, message) }
}

#[easy_ext::ext(ClusterExt)]
pub(super) impl Cluster {
    /// The instance of a node's current epoch.
    fn instance(&self, node: u32) -> &HotStuff<Switches> {
        self.replica(node).instance()
    }

    /// Counts the events of `node` that satisfy `predicate`.
    fn count(&self, node: u32, predicate: impl Fn(&Event) -> bool) -> usize {
        self.own_events(node).filter(predicate).count()
    }

    /// Asserts agreement, and that no replica has voted in a view after its timeout for that view.
    #[track_caller]
    fn check(&self) {
        self.assert_agreement();
        let mut timed_out_views = BTreeMap::new();
        for (from, _, message) in &self.sent {
            let (epoch, message) = unwrapped(message);
            let last = timed_out_views.entry((from, epoch)).or_insert(Term(0));
            match message {
                Message::Timeout(timeout) => *last = timeout.view.max(*last),
                Message::Vote(vote) => assert!(vote.view > *last, "seed {}: {from} sent {vote:?}", self.seed),
                _ => {}
            }
        }
    }

    /// Runs for `millis` milliseconds, then calls [`Self::check`] and asserts that every request has a response.
    #[track_caller]
    fn finish(&mut self, millis: u64) {
        self.run_millis(millis);
        self.check();
        assert_eq!(self.incomplete_count(), 0, "seed {}", self.seed);
    }

    /// Heals all faults except Byzantine behaviour, then calls [`Self::finish`].
    #[track_caller]
    fn heal_and_finish(&mut self, millis: u64) {
        self.heal();
        self.network = RELIABLE_NETWORK;
        self.finish(millis);
    }

    /// Sends the given requests from client 1, one every `millis` milliseconds.
    fn submit_spaced(&mut self, numbers: impl Iterator<Item = u64>, millis: u64) {
        for number in numbers {
            self.submit_to_all(1, number);
            self.run_millis(millis);
        }
    }
}
