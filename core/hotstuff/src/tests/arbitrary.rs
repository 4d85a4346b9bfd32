//! Fuzz tests: no message makes a replica panic or exceed its memory bounds, whether or not its signatures are valid.

use std::sync::Arc;

use quorumscope_base::crypto::{Hash256, Signature};
use quorumscope_base::protocol::{Input, Protocol as _};
use quorumscope_base::rng::Rng;
use quorumscope_base::types::{Digest, Incarnation, LogIndex, NodeId, Sequence, Term, WallTime, WriteId};
use quorumscope_bft::{Batch, Certificate, Checkpoint, Chunk, FetchChunk, StableCheckpoint};
use quorumscope_testing::{costly_seeds, sweep};

use super::super::message::SignedCheckpoint;
use super::super::{Block, Fetch, Message, Proposal, QuorumCertificate, Timeout, TimeoutCertificate, Vote};
use super::cluster::{ClusterExt as _, node_id, start_cluster, start_cluster_with};
use super::craft::{numbered_batch, unchecked_certificate};

const VOTERS: usize = 4;
const MAX_BLOCKS: u32 = 24;

/// The default of `max_blocks_per_answer`.
const MAX_BLOCKS_PER_RESPONSE: usize = 64;

/// The largest integer that JavaScript represents exactly.
const MAX_SAFE_INTEGER: u64 = (1 << 53) - 1;

/// A generator of arbitrary messages. Their signatures are not valid.
struct ByzantineNode {
    rng: Rng,
    /// The blocks generated so far. Later messages may request or certify them.
    blocks: Vec<Arc<Block>>,
    batches: Vec<Batch>,
}

impl ByzantineNode {
    /// A small number, or sometimes a boundary value.
    fn random_number(&mut self) -> u64 {
        match self.rng.below(12) {
            0 => u64::MAX,
            1 => MAX_SAFE_INTEGER,
            2 => MAX_SAFE_INTEGER - 1,
            3 => 0,
            _ => self.rng.below(14),
        }
    }

    fn random_hash(&mut self) -> Hash256 {
        let index = self.rng.below(self.blocks.len() as u64 + 3) as usize;
        self.blocks.get(index).map_or(Hash256([index as u8; 32]), |block| block.hash())
    }

    fn random_certificate(&mut self) -> Certificate {
        if self.rng.below(3) > 0 {
            return unchecked_certificate(&[1, 2, 3].map(|voter| (node_id(voter), Signature([3; 64]))));
        }
        let count = self.rng.below(6);
        let signatures: Vec<_> = (0..count).map(|_| (node_id(self.rng.below(7) as u32), Signature([3; 64]))).collect();
        unchecked_certificate(&signatures)
    }

    /// A QC for a generated block, for an arbitrary view and hash, or for the genesis block.
    fn random_qc(&mut self) -> Arc<QuorumCertificate> {
        let index = self.rng.below(self.blocks.len() as u64 + 2) as usize;
        match self.blocks.get(index) {
            Some(block) if self.rng.below(8) > 0 => {
                let view = block.view();
                let block = block.hash();
                Arc::new(QuorumCertificate { view, block, certificate: self.random_certificate() })
            }
            Some(_) => {
                let view = Term(self.random_number());
                let block = self.random_hash();
                Arc::new(QuorumCertificate { view, block, certificate: self.random_certificate() })
            }
            None => Arc::default(),
        }
    }

    fn random_block(&mut self) -> Arc<Block> {
        let justify = self.random_qc();
        let view = if self.rng.below(4) > 0 { justify.view.0.saturating_add(1) } else { self.random_number() };
        let batch = self.batches[self.rng.below(self.batches.len() as u64) as usize].clone();
        let block = Arc::new(Block::new(Term(view), justify, batch));
        self.blocks.push(Arc::clone(&block));
        block
    }

    fn random_tc(&mut self) -> Option<Arc<TimeoutCertificate>> {
        if self.rng.below(3) > 0 {
            return None;
        }
        let view = Term(self.random_number());
        let certificate = self.random_certificate();
        let highs = (0..self.rng.below(5)).map(|_| Term(self.random_number())).collect();
        Some(Arc::new(TimeoutCertificate { view, highs, certificate }))
    }

    fn random_vote(&mut self) -> Vote {
        let index = self.rng.below(self.blocks.len() as u64 + 1) as usize;
        let signature = Signature([1; 64]);
        match self.blocks.get(index) {
            Some(block) => Vote { view: block.view(), block: block.hash(), signature },
            None => Vote { view: Term(self.random_number()), block: self.random_hash(), signature },
        }
    }

    fn random_checkpoint(&mut self) -> Checkpoint {
        Checkpoint {
            sequence: Sequence(self.random_number()),
            index: LogIndex(self.random_number()),
            term: Term(self.random_number()),
            log_time: WallTime(self.random_number()),
            membership: self.random_hash(),
            digest: Digest(self.random_number()),
            bytes: self.random_number(),
            snapshot: self.random_hash(),
        }
    }

    fn random_message(&mut self) -> Message {
        let signature = Signature([2; 64]);
        match self.rng.below(11) {
            0 | 1 => {
                let block = self.random_block();
                let entered_by = self.random_tc();
                Message::Proposal(Arc::new(Proposal { block, entered_by, signature }))
            }
            2 | 3 => Message::Vote(self.random_vote()),
            4 => Message::Certificate(self.random_qc()),
            5 => {
                let high = self.random_qc();
                let entered_by = self.random_tc();
                let view = if self.rng.below(3) > 0 { high.view.0.saturating_add(1) } else { self.random_number() };
                let vote = if self.rng.below(2) == 0 { Some(self.random_vote()) } else { None };
                Message::Timeout(Box::new(Timeout { view: Term(view), high, entered_by, vote, signature }))
            }
            6 => match self.random_tc() {
                Some(proof) => Message::TimeoutCertificate(proof),
                None => Message::Fetch(Fetch {
                    block: self.random_hash(),
                    above: Term(self.random_number()),
                    is_retry: self.random_number().is_multiple_of(2),
                }),
            },
            7 => Message::Blocks((0..self.rng.below(70)).map(|_| self.random_block()).collect()),
            8 => Message::Checkpoint(Box::new(SignedCheckpoint { checkpoint: self.random_checkpoint(), signature })),
            9 => {
                let checkpoint = self.random_checkpoint();
                let certificate = self.random_certificate();
                Message::Stable(Box::new(StableCheckpoint { checkpoint, certificate }))
            }
            _ => {
                let snapshot = self.random_hash();
                let request = self.random_number();
                if self.rng.below(2) == 0 {
                    Message::FetchChunk(FetchChunk { snapshot, request, parts: vec![0; 34].into() })
                } else {
                    Message::Chunk(Chunk { snapshot, request, data: vec![1; 9].into() })
                }
            }
        }
    }
}

#[test]
fn arbitrary_messages_never_panic_or_exhaust_memory() {
    let mut runs_without_halt = 0;
    for seed in costly_seeds(0..400) {
        let mut cluster = start_cluster_with(4, seed, |config| {
            config.settings.checkpoint_interval = 4;
            config.settings.max_blocks = MAX_BLOCKS;
        });
        for peer in 2..=4 {
            cluster.crash(peer);
        }
        cluster.node_mut(node_id(1)).hook.may_halt = false;

        let batches = (0..4).map(|number| numbered_batch(&cluster, number)).collect();
        let mut byzantine = ByzantineNode { rng: Rng::new(seed, 3), blocks: Vec::new(), batches };
        for number in 0..250 {
            let from = node_id(byzantine.rng.below(6) as u32);
            let message = byzantine.random_message();
            let replica = cluster.instance(1);
            let mut claims = Vec::new();
            replica.claims(from, &message, &mut claims);
            cluster.step(node_id(1), Input::Receive { from, message });
            if number % 10 == 0 {
                cluster.run_micros(byzantine.rng.below(50_000));
                cluster.submit_to_all(1, number + 1);
            }

            // The replica's memory stays bounded after every message.
            let replica = cluster.instance(1);
            assert!(replica.votes.len() <= VOTERS, "at most one vote per voter: {}", replica.votes.len());
            assert!(
                replica.pacemaker.stored_timeouts() <= VOTERS,
                "at most one timeout per voter: {}",
                replica.pacemaker.stored_timeouts()
            );
            assert!(
                replica.sync.fetched_blocks() <= MAX_BLOCKS as usize + MAX_BLOCKS_PER_RESPONSE,
                "the fetched chain is bounded: {}",
                replica.sync.fetched_blocks()
            );
            assert!(replica.own_messages.len() <= 16);
            assert!(replica.snapshots.votes.len() <= 4 * VOTERS);
        }
        if cluster.node(1).stop_reason().is_none() {
            runs_without_halt += 1;
        }
    }
    assert!(
        runs_without_halt > 100 || !sweep::long::is_complete(),
        "only {runs_without_halt} runs ended without a halt"
    );
}

#[test]
fn spurious_inputs_are_ignored() {
    let mut cluster = start_cluster(4, 1);
    let write_id = WriteId { incarnation: Incarnation(9), sequence: 1_000 };
    let data = bytes::Bytes::from_static(b"state");
    let inputs = [
        Input::Written(write_id),
        Input::snapshot_taken(LogIndex(7), Digest(1), data),
        Input::Applied { through: LogIndex(0), results: Vec::new() },
        Input::DeadlineReached,
        Input::Forged { from: NodeId(3) },
        Input::TakeSnapshot,
        Input::ExpiryAt(None),
    ];
    for input in inputs {
        cluster.step(node_id(1), input);
        cluster.now += 1;
    }

    cluster.run_millis(5_000);
    cluster.assert_safe();
    assert_eq!(cluster.sent.len(), 0);
}
