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

use super::safety::rounds_domain;
use super::{Cluster, Message, Rounds};
use crate::rounds::{Ack, ChainLink, Mark, Vote, Wish};

fn signed_ack(domain: &Domain, signer: NodeId, mark: Mark, confirmed: Option<Mark>) -> Ack {
    Ack { mark, named: confirmed, signature: sign(signer, &mark.acknowledge(domain, confirmed)) }
}

/// A copy of `link` with the same requests but a different timestamp.
fn conflicting_link(link: &Arc<ChainLink>) -> Arc<ChainLink> {
    let time = link.batch().log_time().map(|time| WallTime(time.0 + 1));
    let batch = Batch::new(time, link.batch().bundles().to_vec());
    Arc::new(ChainLink::new(link.origin(), link.sequence(), link.previous(), batch))
}

fn falsify_mark(rng: &mut Rng, mark: Mark) -> Mark {
    match rng.below(3) {
        0 => Mark { hash: Hash256([7; 32]), ..mark },
        1 => Mark { sequence: mark.sequence.next(), ..mark },
        _ => Mark { term: mark.term.next(), ..mark },
    }
}

/// Replaces `message` with falsified messages, signed by `signer` in `domain`.
pub(crate) fn falsify_message(rng: &mut Rng, domain: &Domain, signer: NodeId, message: Message) -> Vec<Message> {
    match message {
        Message::Append(mut append) => {
            match rng.below(4) {
                0 if append.links.len() == 1 => {
                    let forged_link = conflicting_link(&append.links[0]);
                    let mark = Mark { hash: forged_link.hash(), ..append.ack.mark };
                    append.links = vec![forged_link];
                    append.ack = signed_ack(domain, signer, mark, append.ack.named);
                }
                1 => append.prepared = None,
                2 => append.committed = None,
                _ => append.ack = signed_ack(domain, signer, falsify_mark(rng, append.ack.mark), append.ack.named),
            }
            vec![Message::Append(append)]
        }
        Message::Ack(ack) => {
            let (mark, confirmed) = match rng.below(3) {
                0 => (falsify_mark(rng, ack.mark), ack.named),
                1 => (ack.mark, Some(falsify_mark(rng, ack.mark))),
                _ => (ack.mark, None),
            };
            let mut forgery = signed_ack(domain, signer, mark, confirmed);
            if rng.below(4) == 0 {
                forgery.signature.0[0] ^= 1;
            }
            vec![Message::Ack(Box::new(forgery))]
        }
        Message::Vote(vote) => {
            let mut forgery = Vote { prepared: None, ..(*vote).clone() };
            forgery.term = Term(forgery.term.0 + rng.below(2));
            forgery.signature = sign(signer, &forgery.statement(domain));
            vec![Message::Vote(Arc::new(forgery))]
        }
        Message::Lead(proof) => {
            let mut forgery = (*proof).clone();
            if rng.below(2) == 0 {
                forgery.votes.pop();
            } else if let Some(own_vote) = forgery.votes.iter_mut().find(|vote| vote.by == signer) {
                let mut forged_vote = Vote { prepared: None, ..(**own_vote).clone() };
                forged_vote.signature = sign(signer, &forged_vote.statement(domain));
                *own_vote = Arc::new(forged_vote);
            }
            vec![Message::Lead(Arc::new(forgery))]
        }
        Message::Wishes(mut wishes) => {
            let term = Term(rng.below(30));
            wishes.retain(|(voter, _)| *voter != signer);
            wishes.push((signer, Wish { term, signature: sign(signer, &Wish::statement(domain, term)) }));
            vec![Message::Wishes(wishes)]
        }
        Message::StatusReport(mut report) => {
            report.committed = Sequence(rng.below(40));
            report.last = Sequence(rng.below(40));
            report.term = Term(rng.below(9));
            report.stable = Sequence(rng.below(40));
            vec![Message::StatusReport(report)]
        }
        Message::Chunk(mut chunk) => {
            chunk.data = chunk.data.iter().map(|byte| byte ^ 1).collect::<Vec<u8>>().into();
            vec![Message::Chunk(chunk)]
        }
        Message::Links(links) => vec![Message::Links(links.iter().map(conflicting_link).collect())],
        Message::Decided(mut decided) => {
            decided.links.pop();
            vec![Message::Decided(decided)]
        }
        Message::Checkpoint(mut signed) => {
            let (state, signature) = &mut *signed;
            state.chain = Hash256([9; 32]);
            *signature = sign(signer, &state.statement(domain));
            vec![Message::Checkpoint(signed)]
        }
        message => vec![message],
    }
}

impl Falsifiable for Rounds<Switches> {
    fn falsify(rng: &mut Rng, signer: NodeId, message: Message) -> Vec<Message> {
        falsify_message(rng, &rounds_domain(), signer, message)
    }

    fn is_rare(message: &Message) -> bool {
        matches!(message, Message::Chunk(_))
    }
}

#[test]
fn tolerates_one_byzantine_replica_of_four() {
    let expected_events = ["LinkRejected", "Forged", "Ignored", "InvalidChunk", "TermEntered"];
    properties::assert_survives_random_faults(
        300,
        25,
        |seed| Cluster::new(4, seed).with_f_byzantine(),
        &expected_events,
    );
}

#[test]
#[ignore = "slow without optimisation"]
fn tolerates_two_byzantine_replicas_of_seven() {
    properties::assert_survives_random_faults(80, 25, |seed| Cluster::new(7, seed).with_f_byzantine(), &[]);
}
