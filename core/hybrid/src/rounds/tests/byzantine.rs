//! Tests with up to f Byzantine replicas that send random false messages, signed with their own keys. The honest
//! replicas agree, and make progress once network faults end.

use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Hash256};
use quorumscope_base::rng::Rng;
use quorumscope_base::rules::Switches;
use quorumscope_base::types::{NodeId, Sequence, Term, WallTime};
use quorumscope_bft::Batch;
use quorumscope_testing::cluster::Falsifiable;
use quorumscope_testing::{properties, sign};

use super::safety::domain;
use super::{Cluster, Message, Rounds};
use crate::rounds::{Ack, ChainLink, Mark, TermProof, Vote, Wish};

fn acknowledged(domain: &Domain, by: NodeId, mark: Mark, named: Option<Mark>) -> Ack {
    Ack { mark, named, signature: sign(by, &mark.acknowledge(domain, named)) }
}

/// A copy of `link` with the same requests but a different timestamp.
fn other(link: &Arc<ChainLink>) -> Arc<ChainLink> {
    let time = link.batch().log_time().map(|time| WallTime(time.0 + 1));
    let batch = Batch::new(time, link.batch().bundles().to_vec());
    Arc::new(ChainLink::new(link.origin(), link.sequence(), link.previous(), batch))
}

fn lies_in_mark(rng: &mut Rng, mark: Mark) -> Mark {
    match rng.below(3) {
        0 => Mark { hash: Hash256([7; 32]), ..mark },
        1 => Mark { sequence: mark.sequence.next(), ..mark },
        _ => Mark { term: mark.term.next(), ..mark },
    }
}

/// Replaces `message` with falsified messages, signed by `by` in `domain`.
pub(crate) fn lie(rng: &mut Rng, domain: &Domain, by: NodeId, message: Message) -> Vec<Message> {
    match message {
        Message::Append(mut append) => {
            match rng.below(4) {
                0 if append.links.len() == 1 => {
                    let changed = other(&append.links[0]);
                    let mark = Mark { hash: changed.hash(), ..append.ack.mark };
                    (append.links, append.ack) = (vec![changed], acknowledged(domain, by, mark, append.ack.named));
                }
                1 => append.prepared = None,
                2 => append.committed = None,
                _ => append.ack = acknowledged(domain, by, lies_in_mark(rng, append.ack.mark), append.ack.named),
            }
            vec![Message::Append(append)]
        }
        Message::Ack(ack) => {
            let (mark, named) = match rng.below(3) {
                0 => (lies_in_mark(rng, ack.mark), ack.named),
                1 => (ack.mark, Some(lies_in_mark(rng, ack.mark))),
                _ => (ack.mark, None),
            };
            let mut lie = acknowledged(domain, by, mark, named);
            lie.signature.0[0] ^= u8::from(rng.below(4) == 0);
            vec![Message::Ack(Box::new(lie))]
        }
        Message::Vote(vote) => {
            let mut lie = Vote { prepared: None, ..(*vote).clone() };
            lie.term = Term(lie.term.0 + rng.below(2));
            lie.signature = sign(by, &lie.statement(domain));
            vec![Message::Vote(Arc::new(lie))]
        }
        Message::Lead(lead) => {
            let mut lie = TermProof { ..(*lead).clone() };
            if rng.below(2) == 0 {
                drop(lie.votes.pop());
            } else if let Some(own) = lie.votes.iter_mut().find(|vote| vote.by == by) {
                let mut changed = Vote { prepared: None, ..(**own).clone() };
                changed.signature = sign(by, &changed.statement(domain));
                *own = Arc::new(changed);
            }
            vec![Message::Lead(Arc::new(lie))]
        }
        Message::Wishes(mut wishes) => {
            let term = Term(rng.below(30));
            wishes.retain(|(voter, _)| *voter != by);
            wishes.push((by, Wish { term, signature: sign(by, &Wish::statement(domain, term)) }));
            vec![Message::Wishes(wishes)]
        }
        Message::StatusReport(mut report) => {
            (report.committed, report.last) = (Sequence(rng.below(40)), Sequence(rng.below(40)));
            (report.term, report.stable) = (Term(rng.below(9)), Sequence(rng.below(40)));
            vec![Message::StatusReport(report)]
        }
        Message::Chunk(mut chunk) => {
            chunk.data = chunk.data.iter().map(|byte| byte ^ 1).collect::<Vec<u8>>().into();
            vec![Message::Chunk(chunk)]
        }
        Message::Links(links) => vec![Message::Links(links.iter().map(other).collect())],
        Message::Decided(mut decided) => {
            decided.links.pop();
            vec![Message::Decided(decided)]
        }
        Message::Checkpoint(mut signed) => {
            signed.0.chain = Hash256([9; 32]);
            signed.1 = sign(by, &signed.0.statement(domain));
            vec![Message::Checkpoint(signed)]
        }
        message => vec![message],
    }
}

impl Falsifiable for Rounds<Switches> {
    fn falsify(rng: &mut Rng, by: NodeId, message: Message) -> Vec<Message> {
        lie(rng, &domain(), by, message)
    }

    fn is_rare(message: &Message) -> bool {
        matches!(message, Message::Chunk(_))
    }
}

#[test]
fn tolerates_one_byzantine_replica_of_four() {
    let kinds = ["LinkRejected", "Forged", "Ignored", "InvalidChunk", "TermEntered"];
    properties::rough_runs(300, 25, |seed| Cluster::new(4, seed).with_f_byzantine(), &kinds);
}

#[test]
fn tolerates_two_byzantine_replicas_of_seven() {
    properties::rough_runs(80, 25, |seed| Cluster::new(7, seed).with_f_byzantine(), &[]);
}
