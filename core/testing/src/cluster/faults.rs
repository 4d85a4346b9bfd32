//! Scripted and random fault injection: crashes, link failures and Byzantine nodes.

use quorumscope_base::rng::Rng;
use quorumscope_base::types::NodeId;

use super::{Cluster, FAULT_FREE, FAULTY, SimEvent, TestProtocol, node_id};

/// The number of messages that Byzantine nodes keep to replay them.
const MAX_REPLAYABLE_MESSAGES: usize = 200;

/// The random stream of the Byzantine nodes. It is separate, so that attacks do not change the network's choices.
const ATTACK_RNG_STREAM: u64 = 99;

/// A protocol whose messages the tests can falsify.
pub trait Falsifiable: TestProtocol<Message: 'static> {
    /// Replaces a message with falsified ones, signed with the key of `by`.
    fn falsify(rng: &mut Rng, by: NodeId, message: Self::Message) -> Vec<Self::Message>;

    /// Whether this kind of message is so rare that a Byzantine node should falsify it every time.
    fn is_rare(_message: &Self::Message) -> bool {
        false
    }
}

/// Selects the Byzantine nodes: one of four, or two of seven. Successive seeds rotate them through all positions.
pub fn pick_byzantine(nodes: u32, seed: u64) -> Vec<NodeId> {
    let first = seed % u64::from(nodes);
    let second = first + 1 + seed / 7 % 5;
    let candidates = [first, second].map(|index| node_id(1 + index as u32 % nodes));
    let max_faulty = (nodes as usize - 1) / 3;
    candidates[..max_faulty].to_vec()
}

impl<S: Falsifiable + 'static> Cluster<S> {
    /// Makes `byzantine_nodes` Byzantine: they drop, falsify and replay messages at random.
    pub fn with_byzantine(mut self, byzantine_nodes: Vec<NodeId>) -> Self {
        self.byzantine.extend(&byzantine_nodes);
        let mut rng = Rng::new(self.seed, ATTACK_RNG_STREAM);
        let mut history = Vec::new();
        self.tamper = Some(Box::new(move |from, _, message| {
            if !byzantine_nodes.contains(&from) {
                return vec![message];
            }
            if history.len() < MAX_REPLAYABLE_MESSAGES {
                history.push(message.clone());
            }

            // Of ten messages, three are dropped, three falsified, and one is followed by a replay.
            let attack = rng.below(10);
            if S::is_rare(&message) {
                return S::falsify(&mut rng, from, message);
            }
            match attack {
                0..=2 => vec![],
                3..=5 => S::falsify(&mut rng, from, message),
                6 => {
                    let replayed = history[rng.below(history.len() as u64) as usize].clone();
                    vec![message, replayed]
                }
                _ => vec![message],
            }
        }));
        self
    }

    /// Makes f replicas Byzantine, the maximum that the cluster tolerates.
    pub fn with_f_byzantine(self) -> Self {
        let byzantine_nodes = pick_byzantine(self.nodes.len() as u32, self.seed);
        self.with_byzantine(byzantine_nodes)
    }
}

impl<S: TestProtocol> Cluster<S> {
    /// Crashes a node. A random prefix of its unsynced writes survives.
    pub fn crash(&mut self, node: u32) {
        let unsynced_count = self.node(node).outbox.writes.len() as u64;
        let survivor_count = self.rng.below(unsynced_count + 1);
        for _ in 0..survivor_count {
            self.node_mut(node_id(node)).sync();
        }
        self.crash_losing_unsynced(node);
    }

    /// Crashes a node. It loses all unsynced writes.
    pub fn crash_losing_unsynced(&mut self, node: u32) {
        let node = self.node_mut(node_id(node));
        node.outbox.writes.clear();
        node.is_down = true;
    }

    /// Crashes a node if it is up, and starts it from its disk.
    pub fn restart(&mut self, node: u32) {
        self.crash(node);
        self.start(node_id(node), self.node(node).disk().clone());
    }

    pub(super) fn restart_later(&mut self, node: u32, delay_us: u64) {
        self.crash(node);
        self.schedule(delay_us, SimEvent::Restart(node_id(node)));
    }

    /// The nodes that are down.
    pub fn down_nodes(&self) -> Vec<NodeId> {
        self.nodes.iter().filter(|(_, node)| node.is_down).map(|(id, _)| *id).collect()
    }

    /// Partitions `group` from the other nodes.
    pub fn isolate(&mut self, group: &[u32]) {
        for outsider in self.nodes.keys().filter(|outsider| !group.contains(&outsider.0)) {
            for node in group {
                self.cut.insert((node_id(*node), *outsider));
                self.cut.insert((*outsider, node_id(*node)));
            }
        }
    }

    /// Delays all messages from `node` by `millis` milliseconds.
    pub fn delay_from(&mut self, node: NodeId, millis: u64) {
        self.delays.extend(self.nodes.keys().map(|to| ((node, *to), millis * 1_000)));
    }

    /// Drops every message for which `is_lost(from, to, message)` is true.
    pub fn drop_messages(&mut self, is_lost: impl Fn(NodeId, NodeId, &S::Message) -> bool + 'static) {
        let tamper = move |from, to, message| if is_lost(from, to, &message) { vec![] } else { vec![message] };
        self.tamper = Some(Box::new(tamper));
    }

    pub fn choose_node(&mut self, nodes: &[NodeId]) -> NodeId {
        nodes[self.rng.below(nodes.len() as u64) as usize]
    }

    pub fn random_node(&mut self) -> NodeId {
        node_id(1 + self.rng.below(self.nodes.len() as u64) as u32)
    }

    /// Submits a bundle of two requests to a random voter.
    pub fn submit_to_random_voter(&mut self, number: u64) {
        let to = self.choose_node(&self.voters());
        self.submit_at(&[to], 1 + number % 3, &[number, number + 1_000]);
    }

    /// Crashes a random node, and restarts it after a random delay of less than `millis` milliseconds.
    pub fn crash_random_node(&mut self, millis: u64) {
        let node = self.random_node();
        let delay_us = self.rng.below(millis * 1_000);
        if !self.nodes[&node].is_down {
            self.restart_later(node.0, delay_us);
        }
    }

    /// Cuts a random link.
    pub fn cut_random_link(&mut self) {
        let link = (self.random_node(), self.random_node());
        self.cut.insert(link);
    }

    /// Runs for a random duration of less than `millis` milliseconds.
    pub fn run_random_duration(&mut self, millis: u64) {
        let micros = self.rng.below(millis * 1_000);
        self.run_micros(micros);
    }

    /// Sends requests under message loss, delay and duplication, link failures, crashes and slow disks. Then calls
    /// [`Self::heal_and_check`].
    pub fn run_with_faults(&mut self, rounds: u64) {
        self.network = FAULTY;
        for number in 1..=rounds {
            match self.rng.below(10) {
                0..=4 => self.submit_to_random_voter(number),
                5 => self.crash_random_node(1_500),
                6 => self.cut_random_link(),
                7 => self.cut.clear(),
                _ => {}
            }
            self.run_random_duration(300);
        }
        self.heal_and_check();
    }

    /// Ends all network, disk and crash faults. Byzantine nodes stay Byzantine.
    pub fn heal(&mut self) {
        self.network = FAULT_FREE;
        self.cut.clear();
        for node in self.down_nodes() {
            self.restart(node.0);
        }
    }

    /// Heals the cluster, then asserts that all requests complete and the replicas converge.
    #[track_caller]
    pub fn heal_and_check(&mut self) {
        self.heal();
        self.complete_all();
        // Replicas may order their own requests after the last client reply. An idle replica learns of them from status
        // reports.
        self.run_millis(1_500);
        self.wait_for(self.liveness_timeout_ms(), Self::have_equal_states);
    }
}
