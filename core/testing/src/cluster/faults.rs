//! Scripted and random fault injection: crashes, link failures and Byzantine nodes.

use quorumscope_base::rng::Rng;
use quorumscope_base::types::NodeId;

use super::{Cluster, FAULT_FREE, FAULTY, SimEvent, TestProtocol, n};

/// The number of messages that Byzantine nodes keep to replay them.
const MAX_REPLAYABLE_MESSAGES: usize = 200;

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
    let candidates = [first, second].map(|index| n(1 + index as u32 % nodes));
    let max_faulty = (nodes as usize - 1) / 3;
    candidates[..max_faulty].to_vec()
}

impl<S: Falsifiable + 'static> Cluster<S> {
    /// Makes `byzantine_nodes` Byzantine: they drop, falsify and replay messages at random.
    pub fn with_byzantine(mut self, byzantine_nodes: Vec<NodeId>) -> Self {
        self.byzantine.extend(&byzantine_nodes);
        let mut rng = Rng::new(self.seed, 99);
        let mut history = Vec::new();
        self.tamper = Some(Box::new(move |from, _, message| {
            if !byzantine_nodes.contains(&from) {
                return vec![message];
            }
            if history.len() < MAX_REPLAYABLE_MESSAGES {
                history.push(message.clone());
            }
            let attack = rng.below(10);
            if S::is_rare(&message) {
                return S::falsify(&mut rng, from, message);
            }
            match attack {
                0..=2 => vec![],
                3..=5 => S::falsify(&mut rng, from, message),
                6 => vec![message, history[rng.below(history.len() as u64) as usize].clone()],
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
        let unsynced = self.node(node).outbox.writes.len() as u64;
        let survivors = self.rng.below(unsynced + 1);
        for _ in 0..survivors {
            self.node_mut(n(node)).sync();
        }
        self.crash_and_lose(node);
    }

    /// Crashes a node. It loses all unsynced writes.
    pub fn crash_and_lose(&mut self, node: u32) {
        let node = self.node_mut(n(node));
        node.outbox.writes.clear();
        node.is_down = true;
    }

    /// Crashes a node if it is up, and starts it from its disk.
    pub fn restart(&mut self, node: u32) {
        self.crash(node);
        self.start(n(node), self.node(node).disk().clone());
    }

    pub(super) fn restart_later(&mut self, node: u32, delay: u64) {
        self.crash(node);
        self.schedule(delay, SimEvent::Restart(n(node)));
    }

    /// The nodes that are down.
    pub fn down(&self) -> Vec<NodeId> {
        self.nodes.iter().filter(|(_, node)| node.is_down).map(|(id, _)| *id).collect()
    }

    /// Partitions `group` from the other nodes.
    pub fn cut_off(&mut self, group: &[u32]) {
        for other in self.nodes.keys().filter(|other| !group.contains(&other.0)) {
            for node in group {
                self.cut.insert((n(*node), *other));
                self.cut.insert((*other, n(*node)));
            }
        }
    }

    /// Delays all messages from `node` by `millis` milliseconds.
    pub fn delay_from(&mut self, node: NodeId, millis: u64) {
        self.delays.extend(self.nodes.keys().map(|to| ((node, *to), millis * 1_000)));
    }

    /// Drops every message for which `is_lost(from, to, message)` is true.
    pub fn lose(&mut self, is_lost: impl Fn(NodeId, NodeId, &S::Message) -> bool + 'static) {
        let tamper = move |from, to, message| if is_lost(from, to, &message) { vec![] } else { vec![message] };
        self.tamper = Some(Box::new(tamper));
    }

    pub fn any_of(&mut self, nodes: &[NodeId]) -> NodeId {
        nodes[self.rng.below(nodes.len() as u64) as usize]
    }

    pub fn any_node(&mut self) -> NodeId {
        n(1 + self.rng.below(self.nodes.len() as u64) as u32)
    }

    /// Submits a bundle of two requests to a random voter.
    pub fn submit_any(&mut self, number: u64) {
        let to = self.any_of(&self.voters());
        self.submit_at(&[to], 1 + number % 3, &[number, number + 1_000]);
    }

    /// Crashes a random node, and restarts it after a random delay of less than `millis` milliseconds.
    pub fn crash_any(&mut self, millis: u64) {
        let node = self.any_node();
        let delay = self.rng.below(millis * 1_000);
        if !self.nodes[&node].is_down {
            self.restart_later(node.0, delay);
        }
    }

    /// Cuts a random link.
    pub fn cut_any(&mut self) {
        let link = (self.any_node(), self.any_node());
        self.cut.insert(link);
    }

    /// Runs for a random duration of less than `millis` milliseconds.
    pub fn pause(&mut self, millis: u64) {
        let micros = self.rng.below(millis * 1_000);
        self.run_micros(micros);
    }

    /// Sends requests under message loss, delay and duplication, link failures, crashes and slow disks. Then calls
    /// [`Self::heal_and_check`].
    pub fn run_with_faults(&mut self, rounds: u64) {
        self.network = FAULTY;
        for number in 1..=rounds {
            match self.rng.below(10) {
                0..=4 => self.submit_any(number),
                5 => self.crash_any(1_500),
                6 => self.cut_any(),
                7 => self.cut.clear(),
                _ => {}
            }
            self.pause(300);
        }
        self.heal_and_check();
    }

    /// Ends all network, disk and crash faults. Byzantine nodes stay Byzantine.
    pub fn heal(&mut self) {
        self.network = FAULT_FREE;
        self.cut.clear();
        for node in self.down() {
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
        self.run(1_500);
        self.wait_for(self.liveness_timeout(), Self::has_one_state);
    }
}
