//! Runs all replicas of a cluster and its clients in one thread.
//!
//! PBFT, HotStuff and the hybrid run inside the `Epochs` wrapper, as on real nodes, and stay in the first epoch. Raft
//! has no epochs.
//!
//! Messages are delivered in FIFO order. Each message's signatures are batch-verified before the replica sees it.
//! Storage and network take no time, and no timer fires. Clients keep four batches in flight and accept f+1 matching
//! verified replies. Plain Raft's clients sign nothing and trust the leader.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_bench::Tally;
use quorumscope_core::crypto::{Identity, SignatureCache, SignatureCheck, Signer, Verifier};
use quorumscope_core::entry::{DurabilityClass, Proposal, Tags};
use quorumscope_core::executor::{Executor, Output};
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::{Input, Outcome, Protocol};
use quorumscope_core::protocols::raft::{self, Raft};
use quorumscope_core::protocols::{hotstuff, hybrid, pbft};
use quorumscope_core::quorum::one_honest;
use quorumscope_core::replica::epoch::Epochs;
use quorumscope_core::replica::{Bundle, Reply};
use quorumscope_core::rules::AllOn;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{ClientId, MonoTime, NodeId, Now, RequestNumber, WallTime};
use quorumscope_lab::keys::Scheme;
use serde::Serialize;

use crate::count::CountingKeys;

pub const CLUSTER_ID: u64 = 1;

/// The number of batches in flight.
pub const BATCHES_IN_FLIGHT: u64 = 4;

/// The maximum number of clients that sign requests individually. Replicas cache replies for 1,024 clients, so with
/// more requests in flight, each client sends several.
const MAX_CLIENTS: u64 = 1_000;

/// The minimum size of a replica's cache of verified signatures, as in the simulator. Proposals repeat requests that
/// clients have sent to all replicas.
const MIN_CACHE_SIZE: usize = 1_024;

/// The cluster and workload parameters.
#[derive(Clone, Copy, Debug)]
pub struct Setup {
    pub nodes: u32,
    pub batch: u64,
    /// Whether a batch comes from one client under one signature. Otherwise each request is signed separately.
    pub bundled: bool,
    /// Whether replicas sign their replies, and clients verify them.
    pub signed_replies: bool,
    pub scheme: Scheme,
    pub checkpoint_interval: u32,
}

/// A protocol that can be measured.
pub trait BenchProtocol: Protocol<Message: Serialize> {
    const NAME: &'static str;
    /// Whether clients send requests to all replicas, because any of them may be the next leader.
    const SENDS_TO_ALL: bool;
    /// Whether replicas see already verified signatures again, in proposals or certificates.
    const REPEATS_SIGNATURES: bool;
    /// Whether clients sign requests and wait for f+1 matching replies. Otherwise they trust the leader's response.
    const SIGNED: bool = true;
    fn config(setup: &Setup, signers: Arc<CountingKeys>) -> Self::Config;
    /// Returns the sequence number or view of a normal-case message, if it belongs to a single decision.
    fn decision(message: &Self::Message) -> Option<u64>;
}

/// The settings for PBFT and for the hybrid, which builds on it.
fn pbft_settings(setup: &Setup) -> pbft::Settings {
    let interval = setup.checkpoint_interval;
    pbft::Settings {
        max_batch_requests: setup.batch as u32,
        checkpoint_interval: interval,
        window: 4 * interval,
        ..pbft::Settings::new(CLUSTER_ID, voters(setup))
    }
}

fn voters(setup: &Setup) -> Vec<NodeId> {
    (1..=setup.nodes).map(NodeId).collect()
}

impl BenchProtocol for Epochs<pbft::Pbft<AllOn>> {
    const NAME: &'static str = "pbft";
    const SENDS_TO_ALL: bool = false;
    const REPEATS_SIGNATURES: bool = false;

    fn config(setup: &Setup, signers: Arc<CountingKeys>) -> Self::Config {
        pbft::Config::new(pbft_settings(setup), AllOn, signers).expect("valid settings")
    }

    fn decision(message: &pbft::Message) -> Option<u64> {
        match message {
            pbft::Message::PrePrepare(pre_prepare) => Some(pre_prepare.sequence.0),
            pbft::Message::Prepare(vote) | pbft::Message::Commit(vote) => Some(vote.subject.sequence.0),
            _ => None,
        }
    }
}

impl BenchProtocol for Epochs<hotstuff::HotStuff<AllOn>> {
    const NAME: &'static str = "hotstuff";
    const SENDS_TO_ALL: bool = true;
    const REPEATS_SIGNATURES: bool = true;

    fn config(setup: &Setup, signers: Arc<CountingKeys>) -> Self::Config {
        let mut config = hotstuff::Config::new(CLUSTER_ID, voters(setup), signers, AllOn);
        config.settings.max_batch_requests = setup.batch as u32;
        config.settings.checkpoint_interval = setup.checkpoint_interval;
        config.settings.max_blocks = 4 * setup.checkpoint_interval + 64;
        config.validate().expect("valid settings");
        config
    }

    fn decision(message: &hotstuff::Message) -> Option<u64> {
        match message {
            hotstuff::Message::Proposal(proposal) => Some(proposal.block.view().0),
            hotstuff::Message::Vote(vote) => Some(vote.view.0),
            hotstuff::Message::Certificate(certificate) => Some(certificate.view.0),
            _ => None,
        }
    }
}

impl BenchProtocol for Epochs<hybrid::Hybrid<AllOn>> {
    const NAME: &'static str = "hybrid";
    const SENDS_TO_ALL: bool = false;
    const REPEATS_SIGNATURES: bool = true;

    fn config(setup: &Setup, signers: Arc<CountingKeys>) -> Self::Config {
        let settings = hybrid::Settings { bft: pbft_settings(setup), threat: Default::default() };
        hybrid::Config::new(settings, AllOn, signers).expect("valid settings")
    }

    /// Always `None`, because a batch's commit is piggybacked on the next batch.
    fn decision(_: &hybrid::Message) -> Option<u64> {
        None
    }
}

impl BenchProtocol for Raft<AllOn> {
    const NAME: &'static str = "raft";
    const SENDS_TO_ALL: bool = false;
    const REPEATS_SIGNATURES: bool = false;
    const SIGNED: bool = false;

    fn config(setup: &Setup, _: Arc<CountingKeys>) -> Self::Config {
        // Snapshot as often as the other protocols checkpoint. Their interval is counted in batches.
        let threshold = setup.checkpoint_interval.saturating_mul(setup.batch as u32);
        let snapshots = raft::SnapshotConfig { threshold, ..raft::SnapshotConfig::default() };
        raft::Config { max_entries_per_append: 512, snapshots, ..raft::Config::new(voters(setup), AllOn) }
    }

    fn decision(_: &raft::Message) -> Option<u64> {
        None
    }
}

/// Returns a client's request with a 16-byte command that starts with `number`.
pub fn proposal(client: u64, number: u64) -> Proposal {
    let payload = Bytes::copy_from_slice(&[number.to_le_bytes(), [7; 8]].concat());
    let client = ClientId(client);
    let number = RequestNumber(number);
    Proposal { client, number, class: DurabilityClass::Critical, tags: Tags::new(), payload }
}

struct BenchNode<P: BenchProtocol> {
    replica: Executor<P, Tally>,
    signature_cache: SignatureCache,
}

/// A batch of requests in flight.
struct PendingBatch {
    /// The replies received for each request of the batch.
    replies: Vec<Vec<Reply>>,
    unanswered: usize,
}

/// The traffic between replicas for one decision.
#[derive(Clone, Copy, Default)]
pub struct Traffic {
    pub messages: u64,
    pub bytes: u64,
}

pub struct Cluster<P: BenchProtocol> {
    setup: Setup,
    nodes: Vec<BenchNode<P>>,
    queue: VecDeque<(NodeId, NodeId, P::Message)>,
    pub keys: Arc<CountingKeys>,
    clients: Vec<Arc<dyn Signer>>,
    now: Now,
    submitted_requests: u64,
    /// The batches in flight, each with the number of its first request.
    pending: VecDeque<(u64, PendingBatch)>,
    pub completed_requests: u64,
    reply_quorum: u32,
    signature_checks: Vec<SignatureCheck>,
    /// The traffic of each decision, if counting is enabled.
    pub traffic: Option<Vec<Traffic>>,
}

impl<P: BenchProtocol> Cluster<P> {
    pub fn new(setup: Setup) -> Self {
        let clients =
            if setup.bundled { BATCHES_IN_FLIGHT } else { (BATCHES_IN_FLIGHT * setup.batch).min(MAX_CLIENTS) };
        let keys = Arc::new(CountingKeys::new(setup.scheme, setup.nodes, clients, setup.signed_replies));
        let config = P::config(&setup, Arc::clone(&keys));
        let now = Now { mono: MonoTime(1_000_000), wall: WallTime(1_000_000) };
        let start_node = |node: NodeId| {
            let image = DiskImage::formatted(CLUSTER_ID, node, Membership::from_voters(voters(&setup)));
            let signatures_in_flight = (2 * BATCHES_IN_FLIGHT * setup.batch) as usize;
            let cache_size = if P::REPEATS_SIGNATURES && setup.scheme == Scheme::Real {
                signatures_in_flight.max(MIN_CACHE_SIZE)
            } else {
                0
            };
            let replica = Executor::recover(&config, node, image, Tally::default(), 7, now);
            BenchNode { replica, signature_cache: SignatureCache::new(cache_size) }
        };
        let nodes = voters(&setup).into_iter().map(start_node).collect();
        let clients = (1..=clients).map(|client| keys.counted_signer(Identity::Client(ClientId(client)))).collect();
        let mut cluster = Self {
            setup,
            nodes,
            queue: VecDeque::new(),
            keys,
            clients,
            now,
            submitted_requests: 0,
            pending: VecDeque::new(),
            completed_requests: 0,
            reply_quorum: if P::SIGNED { one_honest(setup.nodes) } else { 1 },
            signature_checks: Vec::new(),
            traffic: None,
        };
        if !P::SIGNED {
            cluster.elect_first_node();
        }
        cluster
    }

    /// Fires the first replica's election timer, so that it becomes the leader.
    fn elect_first_node(&mut self) {
        self.now.mono = self.nodes[0].replica.next_deadline().expect("every node has a timer");
        self.step(0, Input::DeadlineReached);
        while let Some((from, to, message)) = self.queue.pop_front() {
            self.deliver(from, to, message);
        }
    }

    /// Runs until `requests` more requests have completed.
    pub fn run(&mut self, requests: u64) {
        let end = self.completed_requests + requests;
        while self.completed_requests < end {
            while (self.submitted_requests - self.completed_requests) + self.setup.batch
                <= BATCHES_IN_FLIGHT * self.setup.batch
            {
                self.submit_batch();
            }
            let (from, to, message) = self.queue.pop_front().expect("a message is in flight while requests wait");
            self.deliver(from, to, message);
        }
    }

    /// Asserts that replicas that applied as many commands as the first one have the same state.
    pub fn assert_replicas_agree(&self) {
        let tallies = self.nodes.iter().map(|node| node.replica.machine());
        let first = self.nodes[0].replica.machine();
        assert!(tallies.clone().all(|tally| tally.count() != first.count() || tally == first), "replicas differ");
        assert!(tallies.filter(|tally| tally.count() >= self.completed_requests).count() >= self.reply_quorum as usize);
    }

    /// Delivers all messages in flight, and returns the state of each replica.
    #[cfg(feature = "malachite")]
    pub fn settle(&mut self) -> Vec<Tally> {
        while let Some((from, to, message)) = self.queue.pop_front() {
            self.deliver(from, to, message);
        }
        self.nodes.iter().map(|node| *node.replica.machine()).collect()
    }

    /// Submits one batch of client requests.
    fn submit_batch(&mut self) {
        let first_number = self.submitted_requests + 1;
        let batch = self.setup.batch;
        let clients = self.clients.len() as u64;
        self.submitted_requests += batch;
        let replies = (0..batch).map(|_| Vec::new()).collect();
        self.pending.push_back((first_number, PendingBatch { replies, unanswered: batch as usize }));
        if !P::SIGNED {
            let proposals =
                (first_number..first_number + batch).map(|number| proposal(1 + number % clients, number)).collect();
            return self.step(0, Input::Propose(proposals));
        }

        let signed = |client: u64, proposals: Vec<Proposal>| {
            let signer = &*self.clients[client as usize - 1];
            Arc::new(Bundle::signed(CLUSTER_ID, proposals.into_iter().collect(), signer))
        };
        let numbers = first_number..first_number + batch;
        let bundles: Vec<Arc<Bundle>> = if self.setup.bundled {
            let client = 1 + first_number / batch % clients;
            vec![signed(client, numbers.map(|number| proposal(client, number)).collect())]
        } else {
            let client = |number: u64| 1 + number % clients;
            numbers.map(|number| signed(client(number), vec![proposal(client(number), number)])).collect()
        };

        let recipients = if P::SENDS_TO_ALL { self.nodes.len() } else { 1 };
        for index in 0..recipients {
            let BenchNode { replica, signature_cache } = &mut self.nodes[index];
            self.signature_checks.clear();
            for bundle in &bundles {
                replica.protocol().request_claims(bundle, &mut self.signature_checks);
            }
            signature_cache.check(&*self.keys, &self.signature_checks).expect("clients are honest");
            self.step(index, Input::Requests(bundles.clone()));
        }
    }

    fn deliver(&mut self, from: NodeId, to: NodeId, message: P::Message) {
        let index = to.0 as usize - 1;
        let BenchNode { replica, signature_cache } = &mut self.nodes[index];
        self.signature_checks.clear();
        replica.protocol().claims(from, &message, &mut self.signature_checks);
        if !self.signature_checks.is_empty() {
            signature_cache.check(&*self.keys, &self.signature_checks).expect("replicas are honest");
        }
        self.now.mono.0 += 1;
        self.now.wall.0 += 1;
        self.step(index, Input::Receive { from, message });
    }

    fn step(&mut self, index: usize, input: Input<P::Message>) {
        let mut outputs = Vec::new();
        self.nodes[index].replica.step(self.now, input, |output| outputs.push(output)).expect("no replica stops");
        for output in outputs {
            match output {
                Output::Send(to, message) => {
                    self.count_traffic(&message);
                    self.queue.push_back((NodeId(index as u32 + 1), to, message));
                }
                Output::Response(_, _, Outcome::Replied(reply)) => self.on_reply(*reply),
                Output::Response(_, number, Outcome::Applied { .. }) => self.on_applied(number),
                Output::Response(_, _, other) => panic!("a request failed: {other:?}"),
                Output::Operator(_) => {}
            }
        }
    }

    /// Handles a reply. The client verifies the first f+1 matching replies, in one batch for a whole bundle.
    fn on_reply(&mut self, reply: Reply) {
        let oldest = self.pending.front().map_or(u64::MAX, |(first_number, _)| *first_number);
        let reply_quorum = self.reply_quorum as usize;
        let Some(batch_index) = reply.number.0.checked_sub(oldest).map(|offset| offset / self.setup.batch) else {
            return;
        };
        let Some((first_number, pending)) = self.pending.get_mut(batch_index as usize) else { return };
        let replies = &mut pending.replies[(reply.number.0 - *first_number) as usize];
        if replies.len() >= reply_quorum {
            return;
        }
        assert!(replies.first().is_none_or(|first_reply| first_reply.agrees_with(&reply)), "replies differ");
        replies.push(reply);
        if replies.len() < reply_quorum {
            return;
        }

        pending.unanswered -= 1;
        if !self.setup.bundled {
            if self.setup.signed_replies {
                verify_replies(&self.keys, replies.iter());
            }
            self.completed_requests += 1;
        } else if pending.unanswered == 0 {
            if self.setup.signed_replies {
                verify_replies(&self.keys, pending.replies.iter().flatten());
            }
            self.completed_requests += self.setup.batch;
        }
        self.remove_completed();
    }

    /// Handles the Raft leader's response that a request was applied.
    fn on_applied(&mut self, number: RequestNumber) {
        let oldest = self.pending.front().map_or(u64::MAX, |(first_number, _)| *first_number);
        let Some(batch_index) = number.0.checked_sub(oldest).map(|offset| offset / self.setup.batch) else { return };
        let Some((_, pending)) = self.pending.get_mut(batch_index as usize) else { return };
        pending.unanswered -= 1;
        self.completed_requests += 1;
        self.remove_completed();
    }

    fn remove_completed(&mut self) {
        while self.pending.front().is_some_and(|(_, pending)| pending.unanswered == 0) {
            self.pending.pop_front();
        }
    }

    fn count_traffic(&mut self, message: &P::Message) {
        let (Some(traffic), Some(decision)) = (&mut self.traffic, P::decision(message)) else { return };
        let bytes = postcard::to_allocvec(message).expect("messages encode").len();
        let index = decision as usize;
        if traffic.len() <= index {
            traffic.resize(index + 1, Traffic::default());
        }
        traffic[index].messages += 1;
        traffic[index].bytes += bytes as u64;
    }
}

fn verify_replies<'a>(keys: &CountingKeys, replies: impl Iterator<Item = &'a Reply>) {
    let signature_checks: Vec<_> = replies.map(|reply| reply.claim(CLUSTER_ID)).collect();
    keys.verify(&signature_checks).expect("replicas sign their replies");
}
