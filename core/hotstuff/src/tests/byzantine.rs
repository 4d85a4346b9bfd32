//! Tests with up to f Byzantine replicas that sign with their own keys. The honest replicas stay safe and live.
//!
//! A Byzantine replica is simulated by tampering with the outgoing messages of an honest one. It sends different
//! proposals, votes and states to different peers. The simulator in `lab` has more kinds of adversaries.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Hash256};
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::Protocol as _;
use quorumscope_base::rng::Rng;
use quorumscope_base::rules::Rule;
use quorumscope_base::types::{Digest, NodeId, Term, WallTime};
use quorumscope_bft::epoch::{self, EpochProof, proof};
use quorumscope_bft::{Batch, Certificate, Checkpoint, Chunk};
use quorumscope_testing::cluster::{Network, pick_byzantine};
use quorumscope_testing::{bundle, costly_seeds, sign, sweep};

use super::super::message::{SignedCheckpoint, proposal_statement, timeout_statement, vote_statement};
use super::super::{Block, Message, Proposal, Timeout, Vote};
use super::cluster::{
    Cluster, ClusterExt as _, RELIABLE_NETWORK, node_id, rules_with, split_envelope, start_cluster_with,
    use_small_limits,
};
use super::craft;

/// The share of a Byzantine replica's messages that stay honest, in parts per million.
const HONEST_PPM: u32 = 200_000;

/// The share of its other messages that are dropped and not falsified, in parts per million.
const DROP_PPM: u32 = 100_000;

/// State shared by all Byzantine replicas.
struct Adversary {
    domain: Domain,
    /// The conflicting blocks that Byzantine leaders have proposed, with their views.
    conflicting_blocks: Vec<(Term, Hash256)>,
    /// The latest timestamp in any proposal. Conflicting blocks reuse it, so that voters accept them.
    stamp: WallTime,
}

#[easy_ext::ext(ByzantineCluster)]
pub(super) impl Cluster {
    /// Makes the given replicas drop or falsify 80 % of their messages. Returns a counter of the affected messages.
    ///
    /// Their logs and their messages before tampering remain honest, so the cluster still checks them.
    fn make_byzantine(&mut self, nodes: Vec<NodeId>) -> Rc<Cell<u64>> {
        let mut adversary =
            Adversary { domain: self.config.domain(), conflicting_blocks: Vec::new(), stamp: self.clock(0).wall };
        let mut rng = Rng::new(self.seed, 99);
        let tampered_count = Rc::new(Cell::new(0));
        let counter = Rc::clone(&tampered_count);
        self.tamper = Some(Box::new(move |from, to, message| {
            if let (_, Message::Proposal(proposal)) = split_envelope(&message) {
                let stamp = proposal.block.batch().log_time().unwrap_or_default();
                adversary.stamp = adversary.stamp.max(stamp);
            }
            if !nodes.contains(&from) || rng.chance_ppm(HONEST_PPM) {
                return vec![message];
            }
            counter.update(|count| count + 1);
            if rng.chance_ppm(DROP_PPM) { Vec::new() } else { adversary.falsify(0, from, to, message) }
        }));
        tampered_count
    }
}

impl Adversary {
    fn falsify(&mut self, epoch: u64, from: NodeId, to: NodeId, message: Message) -> Vec<Message> {
        let domain = Domain { configuration: epoch, instance: epoch, ..self.domain };
        match message {
            Message::Later { epoch, message } => {
                let forgeries = self.falsify(epoch, from, to, *message).into_iter();
                forgeries.map(|message| Message::Later { epoch, message: Box::new(message) }).collect()
            }
            Message::Epoch(message) => self.falsify_epoch_message(from, to, *message),
            Message::Proposal(proposal) if to.0.is_multiple_of(2) => {
                let Proposal { block, entered_by, .. } = (*proposal).clone();
                let batch =
                    if block.batch().is_null() { Batch::new(Some(self.stamp), Vec::new()) } else { Batch::null() };
                let block = Arc::new(Block::new(block.view(), Arc::clone(block.justify()), batch));
                self.conflicting_blocks.push((block.view(), block.hash()));
                let signature = sign(from, &proposal_statement(&domain, block.view(), &block.hash()));
                vec![Message::Proposal(Arc::new(Proposal { block, entered_by, signature }))]
            }
            Message::Probe(_) => Vec::new(),
            Message::Vote(vote) => {
                let mut votes = Vec::new();
                for &(view, block) in &self.conflicting_blocks {
                    if view == vote.view {
                        let signature = sign(from, &vote_statement(&domain, view, &block, true));
                        votes.push(Message::Vote(Vote { view, block, signature }));
                    }
                }
                votes.push(Message::Vote(vote));
                votes
            }
            Message::Timeout(timeout) => {
                // The Byzantine replica omits its vote and, if possible, its highest QC.
                let Timeout { view, entered_by, .. } = *timeout;
                let can_hide_qc = entered_by.as_ref().is_some_and(|proof| proof.highest_qc_view() == Term(0));
                let high = if can_hide_qc { Arc::default() } else { timeout.high };
                let signature = sign(from, &timeout_statement(&domain, view, high.view));
                vec![Message::Timeout(Box::new(Timeout { view, high, entered_by, vote: None, signature }))]
            }
            Message::Checkpoint(signed) => {
                let mut checkpoint = signed.checkpoint;
                checkpoint.digest = Digest(checkpoint.digest.0 ^ u64::from(to.0));
                let signature = sign(from, &checkpoint.statement(&domain));
                vec![Message::Checkpoint(Box::new(SignedCheckpoint { checkpoint, signature }))]
            }
            Message::Chunk(Chunk { snapshot, request, .. }) => {
                vec![Message::Chunk(Chunk { snapshot, request, data: vec![0; 8].into() })]
            }
            Message::Certificate(_) | Message::TimeoutCertificate(_) | Message::Fetch(_) | Message::FetchChunk(_) => {
                Vec::new()
            }
            Message::Blocks(mut blocks) => {
                blocks.reverse();
                vec![Message::Blocks(blocks)]
            }
            honest @ (Message::Proposal(_) | Message::Stable(_) | Message::Evidence(_)) => vec![honest],
        }
    }

    /// Sends each peer a different final state, and forged proofs of an epoch in which only the sender votes.
    fn falsify_epoch_message(&self, from: NodeId, to: NodeId, message: epoch::Message) -> Vec<Message> {
        let domain = |epoch| Domain { configuration: epoch, instance: epoch, ..self.domain };
        let sign_final_state =
            |checkpoint: &Checkpoint, epoch| sign(from, &proof::statement(checkpoint, &domain(epoch)));
        let forgery = match message {
            epoch::Message::EndVote(mut vote) => {
                vote.checkpoint.digest.0 ^= u64::from(to.0);
                vote.signature = sign_final_state(&vote.checkpoint, vote.epoch);
                epoch::Message::EndVote(vote)
            }
            epoch::Message::Proofs(proofs) => {
                let forge = |proof: &Arc<EpochProof>| {
                    let members = Membership::from_voters(vec![from]);
                    let membership = Checkpoint::membership_hash(&members);
                    let checkpoint = Checkpoint { membership, ..proof.checkpoint };
                    let signed = [(from, sign_final_state(&checkpoint, proof.epoch))];
                    let certificate = Certificate::from_signatures(signed.into_iter(), 1);
                    Arc::new(EpochProof { epoch: proof.epoch, checkpoint, members, certificate })
                };
                epoch::Message::Proofs(proofs.iter().map(forge).collect())
            }
            announcement @ epoch::Message::Here { .. } => announcement,
        };
        vec![Message::Epoch(Box::new(forgery))]
    }
}

/// A random run with f Byzantine replicas, followed by a period without network faults. Returns the cluster and the
/// number of tampered messages.
fn run_and_count_tampered(nodes: u32, seed: u64) -> (Cluster, u64) {
    let mut cluster = start_cluster_with(nodes, seed, use_small_limits);
    let tampered_count = cluster.make_byzantine(pick_byzantine(nodes, seed));
    cluster.network = Network { delay: (100, 2_000 + cluster.rng.below(80_000)), loss_ppm: 20_000, ..RELIABLE_NETWORK };

    for number in 1..=30 {
        cluster.submit_to_all(1 + number % 3, number);
        match cluster.rng.below(4) {
            0 => cluster.cut_random_link(),
            1 => cluster.cut.clear(),
            _ => {}
        }
        if cluster.rng.below(12) == 0 {
            let node = cluster.random_node();
            cluster.restart(node.0);
        }
        cluster.run_random_duration(150);
    }

    cluster.heal_and_assert_complete(12_000);
    (cluster, tampered_count.get())
}

pub(super) fn run_with_byzantine_replicas(nodes: u32, seed: u64) -> Cluster {
    let (cluster, _) = run_and_count_tampered(nodes, seed);
    cluster
}

#[test]
fn f_byzantine_replicas_break_neither_safety_nor_liveness() {
    let mut tampered_count = 0;
    for seed in costly_seeds(0..200) {
        let nodes = if seed % 3 == 2 { 7 } else { 4 };
        let (_, count) = run_and_count_tampered(nodes, seed);
        tampered_count += count;
    }
    assert!(tampered_count > 7_000 || !sweep::long::is_complete(), "{tampered_count}");
}

/// Any two quorums share an honest voter. With quorums that are one vote smaller, they may share none.
#[test]
fn undersized_quorum_allows_split_brain() {
    for is_disabled in [false, true] {
        let mut cluster =
            start_cluster_with(6, 1, |config| config.rules = rules_with(Rule::HotStuffQuorum, !is_disabled));
        cluster.isolate(&[1, 2, 3]);
        for (client, half) in [(1, 1..=3), (2, 4..=6)] {
            for node in half {
                cluster.request(node_id(node), &bundle(client, &[1], 8));
            }
        }
        cluster.run_millis(30_000);
        assert_eq!(cluster.has_agreement(), !is_disabled);
        assert_eq!(cluster.applied.is_empty(), !is_disabled);
    }
}

/// The last f replicas send a timeout for every view. No honest replica joins them, so no TC can form.
#[test]
fn false_timeouts_cannot_end_healthy_view() {
    for (nodes, honest_count) in [(4, 3), (7, 5)] {
        let mut cluster = start_cluster_with(nodes, 1, |_| {});
        cluster.byzantine.extend((honest_count + 1..=nodes).map(node_id));
        cluster.submit_to_all(1, 1);
        for _ in 0..60 {
            for to in 1..=honest_count {
                let view = cluster.instance(to).status().term;
                for byzantine in honest_count + 1..=nodes {
                    let timeout = craft::signed_timeout(&cluster, byzantine, view.0, &craft::genesis_qc(), None, None);
                    cluster.deliver(node_id(byzantine), node_id(to), timeout);
                }
            }
            cluster.run_millis(1);
        }

        assert!(cluster.all_done());
        assert_eq!(cluster.forged, 0);
        assert!(!cluster.messages().any(|message| matches!(message, Message::Timeout(_))), "{nodes} replicas");
    }
}
