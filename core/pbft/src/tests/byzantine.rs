//! Tests in which up to f Byzantine replicas send randomly altered, validly signed messages. The honest replicas must
//! agree, and must make progress once network faults stop.

use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Hash256, Statement};
use quorumscope_base::rng::Rng;
use quorumscope_base::rules::Switches;
use quorumscope_base::types::{NodeId, Sequence, Term};
use quorumscope_testing::cluster::Falsifiable;
use quorumscope_testing::{properties, sign};

use super::cluster::Cluster;
use super::safety::{domain, other};
use crate::{Message, NewView, Pbft, ViewChange, Vote, VoteTarget};

fn lies_in_vote(rng: &mut Rng, by: NodeId, vote: Vote, statement: fn(&VoteTarget, &Domain) -> Statement) -> Vote {
    let subject = match rng.below(3) {
        0 => VoteTarget { hash: Hash256([7; 32]), ..vote.subject },
        1 => VoteTarget { sequence: Sequence(vote.subject.sequence.0 + 1), ..vote.subject },
        _ => VoteTarget { view: Term(vote.subject.view.0 + 1), ..vote.subject },
    };
    Vote { subject, signature: sign(by, &statement(&subject, &domain())) }
}

impl Falsifiable for Pbft<Switches> {
    fn falsify(rng: &mut Rng, by: NodeId, message: Message) -> Vec<Message> {
        match message {
            Message::PrePrepare(signed) if signed.view.0 < 1_000 => {
                let changed = other(&signed, by);
                if rng.below(2) == 0 {
                    vec![Message::PrePrepare(changed)]
                } else {
                    vec![Message::PrePrepare(signed), Message::PrePrepare(changed)]
                }
            }
            Message::Prepare(vote) => vec![Message::Prepare(lies_in_vote(rng, by, vote, VoteTarget::prepare))],
            Message::Commit(vote) => vec![Message::Commit(lies_in_vote(rng, by, vote, VoteTarget::commit))],
            Message::ViewChange(change) if change.replica == by => {
                let mut lie = ViewChange { ..(*change).clone() };
                match rng.below(4) {
                    0 => lie.prepared.clear(),
                    1 => drop(lie.prepared.pop()),
                    2 => lie.stable = None,
                    _ => lie.view = Term(lie.view.0 + 3),
                }
                lie.signature = sign(by, &lie.statement(&domain()));
                vec![Message::ViewChange(Arc::new(lie))]
            }
            Message::NewView(new_view) => {
                let mut lie = NewView { ..(*new_view).clone() };
                match rng.below(3) {
                    0 => lie.pre_prepares.clear(),
                    1 => drop(lie.pre_prepares.pop()),
                    _ => drop(lie.view_changes.pop()),
                }
                lie.signature = sign(by, &lie.statement(&domain()));
                vec![Message::NewView(Arc::new(lie))]
            }
            Message::StatusReport(mut report) => {
                (report.executed, report.stable) = (Sequence(rng.below(40)), Sequence(rng.below(40)));
                report.view = Term(rng.below(9));
                vec![Message::StatusReport(report)]
            }
            Message::Chunk(mut chunk) => {
                chunk.data = chunk.data.iter().map(|byte| byte ^ 1).collect::<Vec<u8>>().into();
                vec![Message::Chunk(chunk)]
            }
            Message::Stable(mut stable) => {
                stable.gone = !stable.gone;
                vec![Message::Stable(stable)]
            }
            message => vec![message],
        }
    }

    fn is_rare(message: &Message) -> bool {
        matches!(message, Message::Chunk(_))
    }
}

#[test]
fn tolerates_one_byzantine_replica_of_four() {
    let kinds = ["PrePrepareRejected", "NewViewRejected", "Forged", "Ignored"];
    properties::assert_survives_random_faults(150, 25, |seed| Cluster::new(4, seed).with_f_byzantine(), &kinds);
}

#[test]
fn tolerates_two_byzantine_replicas_of_seven() {
    properties::assert_survives_random_faults(60, 25, |seed| Cluster::new(7, seed).with_f_byzantine(), &[]);
}
