//! A manually driven test cluster. Messages and writes stay pending until the test releases them.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use quorumscope_base::edge::Edge;
use quorumscope_base::entry::{DurabilityClass, Proposal};
use quorumscope_base::membership::{Membership, MembershipChange};
use quorumscope_base::protocol::{Input, Outcome, Protocol, ReadConsistency, ReadRequest, Role};
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{ClientId, LogIndex, MonoTime, NodeId, Now, RequestNumber, Term, TimeDelta, WallTime};
use quorumscope_machine::machine::session::Payload;
use quorumscope_testing::executor::{RecordingMachine, TestNode};

use crate::{Config, Event, HardState, Message, Raft, Rule, Switches};

pub(super) type Node = TestNode<Raft<Switches>, RecordingMachine>;

#[derive(Clone, Debug)]
pub(super) struct Envelope {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) message: Message,
}

/// A test cluster. Writes complete immediately unless the node is listed in `slow_disks`.
pub(super) struct Cluster {
    pub(super) nodes: BTreeMap<NodeId, Node>,
    pub(super) network: VecDeque<Envelope>,
    pub(super) slow_disks: Vec<NodeId>,
    /// Size in bytes of the snapshots that nodes create.
    pub(super) snapshot_bytes: usize,
    /// If set, a snapshot stays pending until `finish_snapshot` is called.
    pub(super) snapshots_wait: bool,
    pending_snapshot: Option<(NodeId, Input<Message>)>,
    config: Config<Switches>,
    now: Now,
    last_request_number: u64,
}

/// The promise in a reply under the default settings: 150 ms / 1.02.
pub(super) const PROMISE: TimeDelta = TimeDelta(147_058);

/// Exceeds the default maximum election timeout, and so every vote lease.
const LONG_SILENCE: TimeDelta = TimeDelta::from_millis(400);

/// This many default heartbeat intervals exceed the check-quorum timeout.
const CHECK_QUORUM_HEARTBEATS: u32 = 9;

impl Cluster {
    pub(super) fn new(nodes: u32) -> Self {
        Self::with_config(nodes, |_| {})
    }

    pub(super) fn without_rule(nodes: u32, rule: Rule) -> Self {
        Self::with_config(nodes, |config| config.rules = config.rules.without(rule))
    }

    pub(super) fn with_config(nodes: u32, change: impl FnOnce(&mut Config<Switches>)) -> Self {
        Self::with_spares(nodes, nodes, change)
    }

    /// Creates `nodes` nodes, of which the first `voters` are voters and the rest are not yet members.
    pub(super) fn with_spares(voters: u32, nodes: u32, change: impl FnOnce(&mut Config<Switches>)) -> Self {
        let mut config = Config::new((1..=voters).map(NodeId).collect(), Switches::all_on());
        change(&mut config);
        let initial_members = Membership::from_voters(config.voters.clone());
        let images = (1..=nodes)
            .map(|node| (NodeId(node), DiskImage::formatted(1, NodeId(node), initial_members.clone())))
            .collect();
        Self::from_images(config, images)
    }

    /// Creates a cluster in `term` with the given logs, each written as the terms of its entries.
    pub(super) fn with_logs(term: u64, logs: &[&[u64]], change: impl FnOnce(&mut Config<Switches>)) -> Self {
        let mut config = Config::new((1..).map(NodeId).take(logs.len()).collect(), Switches::all_on());
        change(&mut config);
        let initial_members = Membership::from_voters(config.voters.clone());
        let image_with_log = |(node, terms): (&NodeId, &&[u64])| {
            let mut image = DiskImage::<HardState>::formatted(1, *node, initial_members.clone());
            image.hard.current_term = Term(term);
            image.hard.promise = config.promise();
            image.log = quorumscope_testing::entries::log_of_terms(terms).shared();
            (*node, image)
        };
        let images = config.voters.iter().zip(logs).map(image_with_log).collect();
        let mut cluster = Self::from_images(config, images);

        // Let the post-restart vote lease expire.
        let vote_lease = cluster.config.election_timeout.0;
        cluster.advance(vote_lease);
        cluster
    }

    fn from_images(config: Config<Switches>, images: BTreeMap<NodeId, DiskImage<HardState>>) -> Self {
        let now = Now { mono: MonoTime(0), wall: WallTime(0) };
        let mut cluster = Self {
            nodes: BTreeMap::new(),
            network: VecDeque::new(),
            slow_disks: Vec::new(),
            snapshot_bytes: 10,
            snapshots_wait: false,
            pending_snapshot: None,
            config,
            now,
            last_request_number: 0,
        };
        for (node, image) in images {
            cluster.start(node, image);
        }
        cluster
    }

    fn start(&mut self, node: NodeId, image: DiskImage<HardState>) {
        self.config.validate().expect("the settings are valid");
        let seed = u64::from(image.incarnation.0 + 1);
        self.nodes.insert(node, Node::start(&self.config, node, image, RecordingMachine::default(), seed, self.now));
    }

    /// Crashes and immediately restarts a node, losing its unsynced writes.
    pub(super) fn restart(&mut self, node: NodeId) {
        let image = self.nodes.remove(&node).expect("a member").disk().clone();
        self.start(node, image);
    }

    /// Crashes and restarts a node with a different `voters` setting.
    pub(super) fn restart_with_voters(&mut self, node: NodeId, voters: &[u32]) {
        self.restart_with(node, |config| config.voters = voters.iter().copied().map(NodeId).collect());
    }

    /// Crashes and restarts a node with settings that differ from the cluster's.
    pub(super) fn restart_with(&mut self, node: NodeId, change: impl FnOnce(&mut Config<Switches>)) {
        let cluster_config = self.config.clone();
        change(&mut self.config);
        self.restart(node);
        self.config = cluster_config;
    }

    /// Crashes and restarts a node with an empty store.
    pub(super) fn restart_without_store(&mut self, node: NodeId) {
        self.nodes.remove(&node);
        self.start(node, DiskImage::empty());
    }

    pub(super) fn node(&self, node: u32) -> &Node {
        &self.nodes[&NodeId(node)]
    }

    pub(super) fn role(&self, node: u32) -> Role {
        self.node(node).protocol().role()
    }

    pub(super) fn term(&self, node: u32) -> u64 {
        self.node(node).protocol().current_term().0
    }

    pub(super) fn commit_index(&self, node: u32) -> u64 {
        self.node(node).protocol().commit_index().0
    }

    /// The terms of a node's log.
    pub(super) fn log_terms(&self, node: u32) -> Vec<u64> {
        self.node(node).protocol().log().iter().map(|entry| entry.term.0).collect()
    }

    pub(super) fn advance(&mut self, duration: TimeDelta) {
        self.now.mono = self.now.mono + duration;
        self.now.wall = self.now.wall + duration;
    }

    /// Advances time until no node withholds its vote for the sake of an earlier leader.
    pub(super) fn expire_vote_leases(&mut self) {
        self.advance(LONG_SILENCE);
    }

    /// Passes an input to a node, and queues the messages that it sends.
    pub(super) fn step(&mut self, node: NodeId, input: Input<Message>) {
        let member = self.nodes.get_mut(&node).expect("a member");
        member.step(self.now, input);
        let sent = member.outbox.messages.drain(..);
        self.network.extend(sent.map(|sent| Envelope { from: node, to: sent.to, message: sent.message }));
        for frozen in std::mem::take(&mut member.outbox.snapshots) {
            let snapshot =
                frozen.into_snapshot(RecordingMachine::with_snapshot_bytes(self.snapshot_bytes)).expect("a state");
            self.pending_snapshot = Some((node, Input::SnapshotTaken(Box::new(snapshot))));
            if !self.snapshots_wait {
                self.finish_snapshot();
            }
        }
        if !self.slow_disks.contains(&node) {
            self.sync_all_writes(node);
        }
    }

    /// Completes the pending snapshot, if any.
    pub(super) fn finish_snapshot(&mut self) {
        let Some((node, report)) = self.pending_snapshot.take() else { return };
        self.step(node, report);
    }

    /// Returns a node's responses to clients, excluding read results.
    pub(super) fn responses(&self, node: u32) -> Vec<(RequestNumber, Outcome)> {
        let responses =
            self.node(node).outbox.responses.iter().map(|response| (response.number, response.outcome.clone()));
        responses.filter(|(_, outcome)| !matches!(outcome, Outcome::Read { .. })).collect()
    }

    /// Makes all writes of a node durable.
    pub(super) fn sync_all_writes(&mut self, node: NodeId) {
        while self.sync_next_write(node) {}
    }

    /// Makes the oldest pending write of a node durable.
    pub(super) fn sync_next_write(&mut self, node: NodeId) -> bool {
        let Some(write_id) = self.nodes.get_mut(&node).expect("a member").sync() else { return false };
        self.step(node, Input::Written(write_id));
        true
    }

    /// Advances the monotonic clock to a node's deadline, and fires its timer.
    pub(super) fn fire_timer(&mut self, node: u32) {
        let deadline = self.node(node).protocol().next_deadline().expect("a timer runs");
        self.now.mono = self.now.mono.max(deadline);
        self.step(NodeId(node), Input::DeadlineReached);
    }

    /// Fires a node's timer early, reporting the remaining time to the node as a clock jump.
    pub(super) fn fire_timer_early(&mut self, node: u32) {
        let member = self.nodes.get_mut(&NodeId(node)).expect("a member");
        let remaining = member.next_deadline().expect("a timer runs") - self.now.mono;
        member.act(|raft, _| raft.clock_skipped(remaining));
        self.fire_timer(node);
    }

    /// Delivers messages until none is left.
    pub(super) fn deliver_all(&mut self) {
        self.deliver_where(|_| true);
    }

    /// Delivers the messages that match `wanted` and drops the rest, until the network is empty.
    pub(super) fn deliver_where(&mut self, wanted: impl Fn(&Envelope) -> bool) {
        while let Some(envelope) = self.network.pop_front() {
            if wanted(&envelope) {
                self.deliver_envelope(envelope);
            }
        }
    }

    /// Delivers messages within `group` and drops the rest.
    pub(super) fn deliver_among(&mut self, group: &[u32]) {
        let is_in_group = |node: NodeId| group.contains(&node.0);
        self.deliver_where(|envelope| is_in_group(envelope.from) && is_in_group(envelope.to));
    }

    /// Delivers a message that the test has taken from `network`.
    pub(super) fn deliver_envelope(&mut self, envelope: Envelope) {
        self.step(envelope.to, Input::Receive { from: envelope.from, message: envelope.message });
    }

    /// Delivers a message directly, bypassing the network queue.
    pub(super) fn inject_message(&mut self, from: u32, to: u32, message: Message) {
        self.step(NodeId(to), Input::Receive { from: NodeId(from), message });
    }

    /// Makes `node` the leader with all messages delivered.
    pub(super) fn elect(&mut self, node: u32) {
        self.expire_vote_leases();
        self.fire_timer(node);
        self.deliver_all();
        assert_eq!(self.role(node), Role::Leader);
    }

    pub(super) fn propose(&mut self, node: u32) -> RequestNumber {
        self.propose_with_class(node, DurabilityClass::Critical)
    }

    /// Proposes a command of the given class.
    pub(super) fn propose_with_class(&mut self, node: u32, class: DurabilityClass) -> RequestNumber {
        self.propose_mixed(node, &[class])
    }

    /// Proposes commands of these lengths in one batch. Returns the number of the last one.
    pub(super) fn propose_batch(&mut self, node: u32, lengths: &[usize]) -> RequestNumber {
        let batch = lengths.iter().map(|length| self.next_proposal(vec![0; *length])).collect();
        self.step(NodeId(node), Input::Propose(batch));
        RequestNumber(self.last_request_number)
    }

    /// Proposes one command of each class in one batch. Returns the number of the last one.
    pub(super) fn propose_mixed(&mut self, node: u32, classes: &[DurabilityClass]) -> RequestNumber {
        let batch = classes.iter().map(|class| Proposal { class: *class, ..self.next_proposal("x") }).collect();
        self.step(NodeId(node), Input::Propose(batch));
        RequestNumber(self.last_request_number)
    }

    /// Builds the client's next command.
    fn next_proposal(&mut self, payload: impl Into<Bytes>) -> Proposal {
        self.last_request_number += 1;
        Proposal::new(ClientId(1), RequestNumber(self.last_request_number), payload)
    }

    /// Requests a membership change at `node`, without delivering any messages.
    pub(super) fn reconfigure(&mut self, node: u32, add: &[u32], promote: &[u32], remove: &[u32]) {
        let node_ids = |nodes: &[u32]| nodes.iter().copied().map(NodeId).collect();
        let change = MembershipChange {
            add: node_ids(add),
            promote: node_ids(promote),
            remove: node_ids(remove),
            ..Default::default()
        };
        self.step(NodeId(node), Input::Reconfigure(Box::new(change)));
    }

    /// Asks `node` to add learners, without delivering any messages.
    pub(super) fn add_learners(&mut self, node: u32, learners: &[u32]) {
        self.reconfigure(node, learners, &[], &[]);
    }

    /// Asks `node` to promote learners to voters, without delivering any messages.
    pub(super) fn promote_learners(&mut self, node: u32, learners: &[u32]) {
        self.reconfigure(node, &[], learners, &[]);
    }

    /// Asks `node` to remove members, without delivering any messages.
    pub(super) fn remove_members(&mut self, node: u32, members: &[u32]) {
        self.reconfigure(node, &[], &[], members);
    }

    /// Asks `node` to add observers, without delivering any messages.
    pub(super) fn add_observers(&mut self, node: u32, observe: &[u32]) {
        let observe = observe.iter().copied().map(NodeId).collect();
        self.step(
            NodeId(node),
            Input::Reconfigure(Box::new(MembershipChange { observe, ..MembershipChange::default() })),
        );
    }

    /// Asks `node` to add an edge that subscribes to `range`, without delivering any messages.
    pub(super) fn add_edge(&mut self, node: u32, edge: u32, range: u64) {
        let edge = vec![Edge::new(NodeId(edge), [range])];
        self.step(NodeId(node), Input::Reconfigure(Box::new(MembershipChange { edge, ..MembershipChange::default() })));
    }

    /// Proposes a command that touches this range.
    pub(super) fn propose_in_range(&mut self, node: u32, range: u64) {
        let command = Bytes::from_static(b"x");
        let payload = Payload::Command { session: LogIndex(2), acknowledged: RequestNumber(0), command }.encode();
        let proposal = Proposal { tags: [range].into_iter().collect(), ..self.next_proposal(payload) };
        self.step(NodeId(node), Input::Propose(vec![proposal]));
    }

    /// Returns the observers in a node's current configuration.
    pub(super) fn observers(&self, node: u32) -> Vec<u32> {
        self.node(node).protocol().membership().observers.iter().map(|node| node.0).collect()
    }

    /// Returns the voters, outgoing voters and learners in a node's current configuration.
    pub(super) fn members(&self, node: u32) -> [Vec<u32>; 3] {
        let Membership { voters, outgoing, learners, .. } = self.node(node).protocol().membership();
        [voters, outgoing, learners].map(|node_ids| node_ids.iter().map(|node| node.0).collect())
    }

    pub(super) fn voters(&self, node: u32) -> Vec<u32> {
        let [voters, _, _] = self.members(node);
        voters
    }

    pub(super) fn outgoing_voters(&self, node: u32) -> Vec<u32> {
        let [_, outgoing, _] = self.members(node);
        outgoing
    }

    pub(super) fn learners(&self, node: u32) -> Vec<u32> {
        let [_, _, learners] = self.members(node);
        learners
    }

    /// Triggers a snapshot on `node`.
    pub(super) fn take_snapshot(&mut self, node: u32) {
        self.step(NodeId(node), Input::TakeSnapshot);
    }

    /// The index of the newest durable snapshot of a node, or 0 if it has none.
    pub(super) fn stored_snapshot_index(&self, node: u32) -> u64 {
        self.node(node).disk().snapshot.as_ref().map_or(0, |snapshot| snapshot.meta.index.0)
    }

    /// Returns the index of the last entry that a node has compacted.
    pub(super) fn compacted_index(&self, node: u32) -> u64 {
        self.node(node).protocol().log().base().index.0
    }

    pub(super) fn last_index(&self, node: u32) -> u64 {
        self.node(node).protocol().log().last_index().0
    }

    /// Returns the last compacted index and the last index of a node's log.
    pub(super) fn log_bounds(&self, node: u32) -> (u64, u64) {
        (self.compacted_index(node), self.last_index(node))
    }

    /// Drops a leader's heartbeats until it steps down or the check-quorum timeout has passed.
    pub(super) fn isolate(&mut self, node: u32) {
        for _ in 0..CHECK_QUORUM_HEARTBEATS {
            if self.role(node) == Role::Leader {
                self.fire_timer(node);
                self.network.clear();
            }
        }
    }

    /// Submits a client read to `node`.
    pub(super) fn read(&mut self, node: u32, consistency: ReadConsistency) -> RequestNumber {
        self.last_request_number += 1;
        let number = RequestNumber(self.last_request_number);
        let request = ReadRequest { client: ClientId(1), number, consistency, query: Bytes::from_static(b"x") };
        self.step(NodeId(node), Input::Read(vec![request]));
        number
    }

    /// Asks `node` to transfer leadership to `to`.
    pub(super) fn transfer_leadership(&mut self, node: u32, to: u32) {
        self.step(NodeId(node), Input::TransferLeadership { to: NodeId(to) });
    }

    /// Returns the index at which a read was served, or `None` if it has not been served.
    pub(super) fn served_index(&self, node: u32, number: RequestNumber) -> Option<u64> {
        self.node(node).hook.reads.iter().find(|(read_number, ..)| *read_number == number).map(|(_, index, _)| index.0)
    }

    /// Whether `node` has emitted an event that matches `wanted`.
    pub(super) fn has_event(&self, node: u32, wanted: impl Fn(&Event) -> bool) -> bool {
        self.node(node).hook.events.iter().any(wanted)
    }
}
