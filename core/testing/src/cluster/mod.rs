//! A deterministic simulation of replicas, clients and a network, for any Byzantine fault-tolerant protocol.
//!
//! Time is virtual, and one seed determines the whole run. Each replica runs on the durable executor. `world` simulates
//! the network, disks and clock, `clients` sends requests, `faults` injects crashes, link failures and Byzantine
//! behaviour, and `checks` verifies the outcome.

mod checks;
mod clients;
mod faults;
mod world;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use clients::SubmittedBundle;
pub use faults::{Falsifiable, pick_byzantine};
use quorumscope_base::crypto::{Hash256, Identity, Signer, Verifier};
use quorumscope_base::entry::Entry;
use quorumscope_base::membership::Membership;
use quorumscope_base::rng::Rng;
use quorumscope_base::rules::{Rule, Switches};
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{ClientId, LogIndex, MonoTime, NodeId, Now, WallTime};
use quorumscope_bft::ReplicaEvent;
use quorumscope_machine::machine::kv::KeyValue;
use quorumscope_machine::machine::session::Sessions;
use world::SimEvent;

pub use super::adapters::settings;
use super::adapters::{TestProtocol, TestSettings};
use super::{CLUSTER, RealKeys, TestRing, TestSigner};
use crate::executor::TestNode;

/// A node's wall clock is less than this far ahead of the cluster's time.
const MAX_SKEW_US: u64 = 50_000;

/// The virtual time at which a run starts.
const START_TIME_US: u64 = 1_000_000;

/// The random stream of the network, the disks and the injected faults.
const CLUSTER_RNG_STREAM: u64 = 7;

/// The seed that every replica starts with. Runs differ through the cluster's seed.
const REPLICA_SEED: u64 = 7;

/// Replaces a message from one node to another with any number of messages.
pub type Tamper<M> = Box<dyn FnMut(NodeId, NodeId, M) -> Vec<M>>;

/// One incarnation of a replica.
pub struct TestReplica<S: TestProtocol> {
    executor: TestNode<S, Sessions<KeyValue>>,
    pub is_down: bool,
    /// How far the node's wall clock is ahead of the cluster's time, in microseconds.
    skew_us: u64,
    /// The deadline for which a wake-up is queued.
    wake_at: Option<MonoTime>,
    /// The number of writes whose completion is queued.
    syncing_count: usize,
    /// The delivery time of the last queued executor report, used to keep reports in order.
    pub(super) reported_at: u64,
}

/// The behaviour of links and disks. Ranges are in microseconds.
#[derive(Clone, Copy, Debug)]
pub struct Network {
    pub loss_ppm: u32,
    pub duplicate_ppm: u32,
    pub delay: (u64, u64),
    pub sync: (u64, u64),
}

pub const FAULT_FREE: Network = Network { loss_ppm: 0, duplicate_ppm: 0, delay: (500, 2_000), sync: (100, 300) };
pub const FAULTY: Network =
    Network { loss_ppm: 80_000, duplicate_ppm: 50_000, delay: (200, 60_000), sync: (100, 20_000) };

/// The faults of one replica's state machine. Its tasks complete one after another.
#[derive(Clone, Copy, Debug, Default)]
pub struct MachineFaults {
    /// The time to apply one command.
    pub apply_ms: u64,
    /// The time to take one checkpoint.
    pub checkpoint_ms: u64,
    /// A byte that is added to each checkpoint, which then differs from the correct one.
    pub noise: Option<u8>,
}

/// Simulated replicas of the protocol `S`, with their clients, disks and network.
pub struct Cluster<S: TestProtocol> {
    pub nodes: BTreeMap<NodeId, TestReplica<S>>,
    pub config: S::Config,
    settings: TestSettings,
    verifier: Arc<dyn Verifier>,
    client_key: fn(Identity) -> Arc<dyn Signer>,

    pub seed: u64,
    pub rng: Rng,
    /// The virtual time, in microseconds.
    pub now: u64,
    /// Scheduled events, ordered by time and then by insertion order.
    queue: BTreeMap<(u64, u64), SimEvent<S::Message>>,
    scheduled_count: u64,

    pub network: Network,
    /// Directed links `(from, to)` that drop all messages.
    pub cut: BTreeSet<(NodeId, NodeId)>,
    /// The additional delay of directed links `(from, to)`, in microseconds.
    pub delays: BTreeMap<(NodeId, NodeId), u64>,
    pub tamper: Option<Tamper<S::Message>>,
    /// The Byzantine replicas. Safety checks exclude them.
    pub byzantine: BTreeSet<NodeId>,
    /// Nodes whose disk writes take ten seconds.
    pub slow: BTreeSet<NodeId>,
    /// Whether a slow disk completes the first write quickly.
    pub slow_after_first_write: bool,
    pub machines: BTreeMap<NodeId, MachineFaults>,
    /// Whether no staged snapshot fits.
    pub are_disks_full: bool,
    /// Crashes this node after the given number of steps, and restarts it 5 ms later.
    pub crash_after: Option<(NodeId, u32)>,
    /// Drops all requests from this client to this replica.
    pub dropped_client: Option<(NodeId, ClientId)>,
    /// The client retry interval, in milliseconds. `None` disables retries.
    pub retry_ms: Option<u64>,

    /// The submitted bundles, keyed by client and first request number.
    submitted: BTreeMap<(u64, u64), SubmittedBundle>,
    /// The entries that honest replicas have applied.
    pub applied: BTreeMap<LogIndex, Arc<Entry>>,
    /// The batch hash that replies report for each log index.
    batches: BTreeMap<LogIndex, Hash256>,
    /// Each replica's first statement for each `Promise` key, used to detect equivocation.
    pub promised: BTreeMap<(NodeId, Vec<u64>), Hash256>,
    /// Every message with its sender and receiver, after tampering and before loss.
    pub sent: Vec<(NodeId, NodeId, S::Message)>,
    /// The number of messages that arrived with an invalid signature.
    pub forged: u64,
    /// The events of earlier incarnations.
    past_events: Vec<S::Event>,
    pub contradictions: Vec<String>,
}

pub fn node_id(number: u32) -> NodeId {
    NodeId(number)
}

/// Enables all rules, except that `rule` is disabled if `is_on` is false.
pub fn rules_with(rule: Rule, is_on: bool) -> Switches {
    if is_on { Switches::all_on() } else { Switches::all_on().without(rule) }
}

/// The state machine accepts any session ID, because test clients open a session and use it in the same bundle, before
/// they know its ID.
fn blank_machine() -> Sessions<KeyValue> {
    Sessions::new(KeyValue::without_history()).accepting_any_session()
}

impl<S: TestProtocol> Cluster<S> {
    pub fn new(node_count: u32, seed: u64) -> Self {
        Self::with_rules(node_count, seed, Switches::all_on())
    }

    pub fn without_rule(node_count: u32, seed: u64, rule: Rule) -> Self {
        Self::with_rules(node_count, seed, rules_with(rule, false))
    }

    pub fn with_rules(node_count: u32, seed: u64, rules: Switches) -> Self {
        Self::with_config(node_count, seed, S::config(settings(node_count), rules))
    }

    pub fn with_config(node_count: u32, seed: u64, config: S::Config) -> Self {
        let cluster = Self {
            nodes: BTreeMap::new(),
            config,
            settings: settings(node_count),
            verifier: Arc::new(TestRing),
            client_key: |identity| Arc::new(TestSigner(identity)),
            seed,
            rng: Rng::new(seed, CLUSTER_RNG_STREAM),
            now: START_TIME_US,
            queue: BTreeMap::new(),
            scheduled_count: 0,
            network: FAULT_FREE,
            cut: BTreeSet::new(),
            delays: BTreeMap::new(),
            tamper: None,
            byzantine: BTreeSet::new(),
            slow: BTreeSet::new(),
            slow_after_first_write: false,
            machines: BTreeMap::new(),
            are_disks_full: false,
            crash_after: None,
            dropped_client: None,
            retry_ms: Some(200),
            submitted: BTreeMap::new(),
            applied: BTreeMap::new(),
            batches: BTreeMap::new(),
            promised: BTreeMap::new(),
            sent: Vec::new(),
            forged: 0,
            past_events: Vec::new(),
            contradictions: Vec::new(),
        };
        cluster.with_new_nodes(node_count)
    }

    /// Starts `count` more nodes with empty disks. Nodes beyond the initial voters are spares.
    pub fn with_new_nodes(mut self, count: u32) -> Self {
        let first = self.nodes.len() as u32 + 1;
        for node in (first..first + count).map(node_id) {
            self.start(
                node,
                DiskImage::formatted(CLUSTER, node, Membership::from_voters(self.settings.voters.clone())),
            );
        }
        self
    }

    /// Changes to Ed25519 signatures. The configuration must hold [`RealKeys`].
    pub fn with_real_keys(self) -> Self {
        Self {
            verifier: Arc::new(RealKeys::ring()),
            client_key: |identity| Arc::new(RealKeys::secret(identity)),
            ..self
        }
    }

    /// Starts a node from this disk.
    pub fn start(&mut self, node: NodeId, disk: DiskImage<S::Hard>) {
        let skew_us = self.rng.below(MAX_SKEW_US);
        let mut executor =
            TestNode::start(&self.config, node, disk, blank_machine(), REPLICA_SEED, self.clock(skew_us));
        executor.hook.written = Some(executor.disk().clone());
        // With a rule disabled, a replica may violate an invariant and halt. `has_agreement` reports that.
        executor.hook.may_halt = true;
        let replica =
            TestReplica { executor, is_down: false, skew_us, wake_at: None, syncing_count: 0, reported_at: 0 };
        if let Some(mut previous) = self.nodes.insert(node, replica) {
            if let Some(reason) = previous.stop_reason() {
                self.contradictions.push(format!("{node} halted: {reason}"));
            }
            self.past_events.append(&mut previous.executor.hook.events);
        }
        self.dispatch(node);
    }

    /// The current time on a node whose wall clock is `skew_us` microseconds ahead.
    pub fn clock(&self, skew_us: u64) -> Now {
        Now { mono: MonoTime(self.now), wall: WallTime(self.now + skew_us) }
    }

    pub fn node(&self, node: u32) -> &TestReplica<S> {
        &self.nodes[&node_id(node)]
    }

    pub fn node_mut(&mut self, node: NodeId) -> &mut TestReplica<S> {
        self.nodes.get_mut(&node).expect("the node is in the cluster")
    }

    pub fn replica(&self, node: u32) -> &S {
        self.node(node).protocol()
    }

    /// The voters of the latest epoch that any node has started. Clients learn of them immediately.
    pub fn voters(&self) -> Vec<NodeId> {
        let newest = self.nodes.values().filter_map(|node| node.protocol().epoch_and_voters()).max();
        match newest {
            Some((_, voters)) => voters.to_vec(),
            None => self.settings.voters.clone(),
        }
    }

    /// The honest voters that are running.
    pub fn honest_replicas(&self) -> impl Iterator<Item = &TestReplica<S>> {
        let voters = self.voters().into_iter().filter(|voter| !self.byzantine.contains(voter));
        voters.filter_map(|voter| self.nodes.get(&voter)).filter(|node| !node.is_down)
    }

    /// All messages that replicas have sent.
    pub fn messages(&self) -> impl Iterator<Item = &S::Message> {
        self.sent.iter().map(|(.., message)| message)
    }

    /// The events of a node since its last start.
    pub fn events(&self, node: u32) -> &[S::Event] {
        &self.node(node).hook.events
    }

    /// The protocol's own events at a node since its last start.
    pub fn own_events(&self, node: u32) -> impl Iterator<Item = S::OwnEvent> {
        self.node(node).hook.events.iter().filter_map(|event| match event {
            ReplicaEvent::Own(event) => Some(event.clone()),
            ReplicaEvent::Evidence(_) | ReplicaEvent::Epoch(_) => None,
        })
    }

    /// Whether a node has emitted an event of the protocol that satisfies `predicate`, since its last start.
    pub fn has_event(&self, node: u32, predicate: impl Fn(&S::OwnEvent) -> bool) -> bool {
        self.own_events(node).any(|event| predicate(&event))
    }
}

impl<S: TestProtocol> Deref for TestReplica<S> {
    type Target = TestNode<S, Sessions<KeyValue>>;

    fn deref(&self) -> &Self::Target {
        &self.executor
    }
}

impl<S: TestProtocol> DerefMut for TestReplica<S> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.executor
    }
}
