//! Builders for test messages, signed with the keys of the simulated senders.

use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Hash256, Signature};
use quorumscope_base::rules::Switches;
use quorumscope_base::types::{NodeId, Term, WallTime};
use quorumscope_bft::{Batch, Certificate};
use quorumscope_testing::{bundle, sign};

use super::super::message::{proposal_statement, timeout_statement, vote_statement};
use super::super::{Block, Config, Message, Proposal, QuorumCertificate, Timeout, TimeoutCertificate, Vote};
use super::cluster::{Cluster, ClusterExt as _, node_id, start_cluster_with};

/// The replica under test, which leads views 4, 8, and so on. Node 2 leads view 1.
pub(super) const REPLICA: u32 = 1;

/// The sender of crafted messages, if it does not matter which peer sends them.
pub(super) const PEER: u32 = 2;

/// The payload size of each crafted request.
const REQUEST_BYTES: usize = 8;

/// A signature limit that no crafted certificate reaches.
const ALL_SIGNATURES: u32 = 99;

/// A cluster of four in which only node 1 is up.
pub(super) fn lone_replica(configure: impl FnOnce(&mut Config<Switches>)) -> Cluster {
    let mut cluster = start_cluster_with(4, 1, configure);
    for peer in 2..=4 {
        cluster.crash(peer);
    }
    cluster
}

/// The view of the replica's last committed block.
pub(super) fn committed_view(cluster: &Cluster) -> u64 {
    cluster.instance(REPLICA).committed().view.0
}

fn domain(cluster: &Cluster) -> Domain {
    cluster.config.domain()
}

/// A batch with one request numbered `number`, or the null batch if `number` is 0.
pub(super) fn numbered_batch(cluster: &Cluster, number: u64) -> Batch {
    if number == 0 {
        return Batch::null();
    }
    Batch::new(Some(cluster.clock(0).wall), vec![bundle(1, &[number], REQUEST_BYTES)])
}

pub(super) fn batch_stamped_at(stamp: WallTime, number: u64) -> Batch {
    Batch::new(Some(stamp), vec![bundle(1, &[number], REQUEST_BYTES)])
}

pub(super) fn genesis_qc() -> Arc<QuorumCertificate> {
    Arc::new(QuorumCertificate::genesis())
}

pub(super) fn new_block(view: u64, justify: &Arc<QuorumCertificate>, batch: Batch) -> Arc<Block> {
    Arc::new(Block::new(Term(view), Arc::clone(justify), batch))
}

pub(super) fn signed_vote(cluster: &Cluster, signer: u32, view: u64, block: Hash256) -> Vote {
    let statement = vote_statement(&domain(cluster), Term(view), &block, true);
    Vote { view: Term(view), block, signature: sign(node_id(signer), &statement) }
}

/// A QC for `block` in `view`, signed by `voters`.
pub(super) fn qc_signed_by(cluster: &Cluster, view: u64, block: Hash256, voters: &[u32]) -> Arc<QuorumCertificate> {
    let statement = vote_statement(&domain(cluster), Term(view), &block, true);
    let signatures = voters.iter().map(|voter| (node_id(*voter), sign(node_id(*voter), &statement)));
    let certificate = Certificate::from_signatures(signatures, ALL_SIGNATURES);
    Arc::new(QuorumCertificate { view: Term(view), block, certificate })
}

pub(super) fn qc_for(cluster: &Cluster, block: &Block) -> Arc<QuorumCertificate> {
    qc_signed_by(cluster, block.view().0, block.hash(), &[2, 3, 4])
}

/// A certificate with exactly these signatures, including any duplicate signers.
pub(super) fn unchecked_certificate(signatures: &[(NodeId, Signature)]) -> Certificate {
    let bytes = postcard::to_allocvec(signatures).expect("a list");
    postcard::from_bytes(&bytes).expect("the same encoding")
}

/// A TC for `view` from three replicas whose highest QCs are from view `high_qc_view`.
pub(super) fn timeout_certificate(cluster: &Cluster, view: u64, high_qc_view: u64) -> Arc<TimeoutCertificate> {
    let statement = timeout_statement(&domain(cluster), Term(view), Term(high_qc_view));
    let signatures = [2, 3, 4].map(|voter| (node_id(voter), sign(node_id(voter), &statement)));
    let certificate = Certificate::from_signatures(signatures.into_iter(), 3);
    Arc::new(TimeoutCertificate { view: Term(view), highs: vec![Term(high_qc_view); 3], certificate })
}

/// A proposal by the leader of the block's view. `entered_by` proves that the previous view timed out.
pub(super) fn signed_proposal(
    cluster: &Cluster,
    block: &Arc<Block>,
    entered_by: Option<Arc<TimeoutCertificate>>,
) -> Message {
    let statement = proposal_statement(&domain(cluster), block.view(), &block.hash());
    let signature = sign(node_id(leader_of(block.view().0)), &statement);
    Message::Proposal(Arc::new(Proposal { block: Arc::clone(block), entered_by, signature }))
}

/// The leader of `view` in a cluster of four.
pub(super) fn leader_of(view: u64) -> u32 {
    (view % 4) as u32 + 1
}

pub(super) fn signed_timeout(
    cluster: &Cluster,
    signer: u32,
    view: u64,
    high_qc: &Arc<QuorumCertificate>,
    entered_by: Option<Arc<TimeoutCertificate>>,
    vote: Option<Vote>,
) -> Message {
    let signature = sign(node_id(signer), &timeout_statement(&domain(cluster), Term(view), high_qc.view));
    Message::Timeout(Box::new(Timeout { view: Term(view), high: Arc::clone(high_qc), entered_by, vote, signature }))
}

/// Delivers a proposal to the replica, and waits for its write to complete.
pub(super) fn deliver_proposal(cluster: &mut Cluster, block: &Arc<Block>, entered_by: Option<Arc<TimeoutCertificate>>) {
    let message = signed_proposal(cluster, block, entered_by);
    cluster.deliver_to_replica(leader_of(block.view().0), message);
    cluster.run_millis(1);
}

/// The view and block hash of each vote that the replica has sent.
pub(super) fn sent_votes(cluster: &Cluster) -> Vec<(u64, Hash256)> {
    let as_vote = |message: &Message| match message {
        Message::Vote(vote) => Some((vote.view.0, vote.block)),
        _ => None,
    };
    cluster.messages().filter_map(as_vote).collect()
}

/// Proposes a chain of certified blocks in the given views to the replica. Each block contains one request.
pub(super) fn propose_chain(cluster: &mut Cluster, views: &[u64]) -> Vec<Arc<Block>> {
    let mut justify = genesis_qc();
    let mut blocks: Vec<Arc<Block>> = Vec::new();
    for view in views {
        let block = new_block(*view, &justify, numbered_batch(cluster, *view));
        let justify_view = justify.view.0;
        let skips_views = justify_view + 1 < *view;
        let entered_by = if skips_views { Some(timeout_certificate(cluster, view - 1, justify_view)) } else { None };
        deliver_proposal(cluster, &block, entered_by);
        justify = qc_for(cluster, &block);
        blocks.push(block);
    }
    blocks
}
