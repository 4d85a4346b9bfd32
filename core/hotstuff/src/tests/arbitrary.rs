//! Fuzz tests: no message makes a replica panic or exceed its memory bounds, whether or not its signatures are valid.

use std::sync::Arc;

use quorumscope_base::crypto::{Hash256, Signature};
use quorumscope_base::protocol::{Input, Protocol as _};
use quorumscope_base::rng::Rng;
use quorumscope_base::types::{Digest, LogIndex, NodeId, Sequence, Term, WallTime};
use quorumscope_bft::{Batch, Certificate, Checkpoint, Chunk, FetchChunk, StableCheckpoint};
use quorumscope_testing::{costly_seeds, sweep};

use super::super::message::SignedCheckpoint;
use super::super::{Block, Fetch, Message, Proposal, QuorumCertificate, Timeout, TimeoutCertificate, Vote};
use super::cluster::{ClusterExt as _, node_id, start, start_with};
use super::craft::{batch, certificate_of};

struct ByzantineNode {
    rng: Rng,
    /// The blocks generated so far. Later messages may request or certify them.
    blocks: Vec<Arc<Block>>,
    batches: Vec<Batch>,
}

impl ByzantineNode {
    fn number(&mut self) -> u64 {
        match self.rng.below(12) {
            0 => u64::MAX,
            1 => (1 << 53) - 1,
            2 => (1 << 53) - 2,
            3 => 0,
            _ => self.rng.below(14),
        }
    }

    fn hash(&mut self) -> Hash256 {
        let index = self.rng.below(self.blocks.len() as u64 + 3) as usize;
        self.blocks.get(index).map_or(Hash256([index as u8; 32]), |block| block.hash())
    }

    fn certificate(&mut self) -> Certificate {
        if self.rng.below(3) > 0 {
            return certificate_of(&[1, 2, 3].map(|voter| (node_id(voter), Signature([3; 64]))));
        }
        let count = self.rng.below(6);
        let signatures: Vec<_> = (0..count).map(|_| (node_id(self.rng.below(7) as u32), Signature([3; 64]))).collect();
        certificate_of(&signatures)
    }

    fn justify(&mut self) -> Arc<QuorumCertificate> {
        let index = self.rng.below(self.blocks.len() as u64 + 2) as usize;
        match self.blocks.get(index) {
            Some(block) if self.rng.below(8) > 0 => {
                let view = block.view();
                let block = block.hash();
                Arc::new(QuorumCertificate { view, block, certificate: self.certificate() })
            }
            Some(_) => {
                let view = Term(self.number());
                let block = self.hash();
                Arc::new(QuorumCertificate { view, block, certificate: self.certificate() })
            }
            None => Arc::default(),
        }
    }

    fn block(&mut self) -> Arc<Block> {
        let justify = self.justify();
        let view = if self.rng.below(4) > 0 { justify.view.0.saturating_add(1) } else { self.number() };
        let batch = self.batches[self.rng.below(self.batches.len() as u64) as usize].clone();
        let block = Arc::new(Block::new(Term(view), justify, batch));
        self.blocks.push(Arc::clone(&block));
        block
    }

    fn entered_by(&mut self) -> Option<Arc<TimeoutCertificate>> {
        if self.rng.below(3) > 0 {
            return None;
        }
        let view = Term(self.number());
        let certificate = self.certificate();
        let highs = (0..self.rng.below(5)).map(|_| Term(self.number())).collect();
        Some(Arc::new(TimeoutCertificate { view, highs, certificate }))
    }

    fn vote(&mut self) -> Vote {
        let index = self.rng.below(self.blocks.len() as u64 + 1) as usize;
        let signature = Signature([1; 64]);
        match self.blocks.get(index) {
            Some(block) => Vote { view: block.view(), block: block.hash(), signature },
            None => Vote { view: Term(self.number()), block: self.hash(), signature },
        }
    }

    fn checkpoint(&mut self) -> Checkpoint {
        Checkpoint {
            sequence: Sequence(self.number()),
            index: LogIndex(self.number()),
            term: Term(self.number()),
            log_time: WallTime(self.number()),
            membership: self.hash(),
            digest: Digest(self.number()),
            bytes: self.number(),
            snapshot: self.hash(),
        }
    }

    fn message(&mut self) -> Message {
        let signature = Signature([2; 64]);
        match self.rng.below(11) {
            0 | 1 => {
                let block = self.block();
                let entered_by = self.entered_by();
                Message::Proposal(Arc::new(Proposal { block, entered_by, signature }))
            }
            2 | 3 => Message::Vote(self.vote()),
            4 => Message::Certificate(self.justify()),
            5 => {
                let high = self.justify();
                let entered_by = self.entered_by();
                let view = if self.rng.below(3) > 0 { high.view.0.saturating_add(1) } else { self.number() };
                let vote = if self.rng.below(2) == 0 { Some(self.vote()) } else { None };
                Message::Timeout(Box::new(Timeout { view: Term(view), high, entered_by, vote, signature }))
            }
            6 => match self.entered_by() {
                Some(proof) => Message::TimeoutCertificate(proof),
                None => Message::Fetch(Fetch {
                    block: self.hash(),
                    above: Term(self.number()),
                    is_retry: self.number().is_multiple_of(2),
                }),
            },
            7 => Message::Blocks((0..self.rng.below(70)).map(|_| self.block()).collect()),
            8 => Message::Checkpoint(Box::new(SignedCheckpoint { checkpoint: self.checkpoint(), signature })),
            9 => {
                let checkpoint = self.checkpoint();
                let certificate = self.certificate();
                Message::Stable(Box::new(StableCheckpoint { checkpoint, certificate }))
            }
            _ => {
                let snapshot = self.hash();
                let request = self.number();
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
        let mut cluster = start_with(4, seed, |config| {
            config.settings.checkpoint_interval = 4;
            config.settings.max_blocks = 24;
        });
        for other in 2..=4 {
            cluster.crash(other);
        }
        cluster.node_mut(node_id(1)).hook.may_halt = false;
        let batches = (0..4).map(|number| batch(&cluster, number)).collect();
        let mut byzantine = ByzantineNode { rng: Rng::new(seed, 3), blocks: Vec::new(), batches };
        for number in 0..250 {
            let from = node_id(byzantine.rng.below(6) as u32);
            let message = byzantine.message();
            let replica = cluster.instance(1);
            let mut claims = Vec::new();
            replica.claims(from, &message, &mut claims);
            cluster.step(node_id(1), Input::Receive { from, message });
            if number % 10 == 0 {
                cluster.run_micros(byzantine.rng.below(50_000));
                cluster.submit_to_all(1, number + 1);
            }
            let replica = cluster.instance(1);
            assert!(replica.votes.len() <= 4, "at most one vote per voter: {}", replica.votes.len());
            assert!(replica.pacemaker.len() <= 4, "at most one timeout per voter: {}", replica.pacemaker.len());
            assert!(replica.sync.len() <= 24 + 64, "the fetched chain is bounded: {}", replica.sync.len());
            assert!(replica.own_messages.len() <= 16 && replica.snapshots.votes.len() <= 4 * 4);
        }
        if cluster.node(1).stop_reason().is_none() {
            runs_without_halt += 1;
        }
    }
    assert!(runs_without_halt > 100 || !sweep::is_full_tier(), "only {runs_without_halt} runs ended without a halt");
}

#[test]
fn spurious_inputs_are_ignored() {
    let mut cluster = start(4, 1);
    let write_id =
        quorumscope_base::types::WriteId { incarnation: quorumscope_base::types::Incarnation(9), sequence: 1_000 };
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
    cluster.check();
    assert_eq!(cluster.sent.len(), 0);
}
