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
use super::safety::{conflicting_pre_prepare, signing_domain};
use crate::{Message, NewView, Pbft, ViewChange, Vote, VoteTarget};

fn falsify_vote(rng: &mut Rng, sender: NodeId, vote: Vote, statement: fn(&VoteTarget, &Domain) -> Statement) -> Vote {
    let subject = match rng.below(3) {
        0 => VoteTarget { hash: Hash256([7; 32]), ..vote.subject },
        1 => VoteTarget { sequence: Sequence(vote.subject.sequence.0 + 1), ..vote.subject },
        _ => VoteTarget { view: Term(vote.subject.view.0 + 1), ..vote.subject },
    };
    Vote { subject, signature: sign(sender, &statement(&subject, &signing_domain())) }
}

impl Falsifiable for Pbft<Switches> {
    fn falsify(rng: &mut Rng, sender: NodeId, message: Message) -> Vec<Message> {
        match message {
            Message::PrePrepare(pre_prepare) if pre_prepare.view.0 < 1_000 => {
                let conflicting = conflicting_pre_prepare(&pre_prepare, sender);
                if rng.below(2) == 0 {
                    vec![Message::PrePrepare(conflicting)]
                } else {
                    vec![Message::PrePrepare(pre_prepare), Message::PrePrepare(conflicting)]
                }
            }
            Message::Prepare(vote) => vec![Message::Prepare(falsify_vote(rng, sender, vote, VoteTarget::prepare))],
            Message::Commit(vote) => vec![Message::Commit(falsify_vote(rng, sender, vote, VoteTarget::commit))],
            Message::ViewChange(change) if change.replica == sender => {
                let mut forged = ViewChange::clone(&change);
                match rng.below(4) {
                    0 => forged.prepared.clear(),
                    1 => drop(forged.prepared.pop()),
                    2 => forged.stable = None,
                    _ => forged.view = Term(forged.view.0 + 3),
                }
                forged.signature = sign(sender, &forged.statement(&signing_domain()));
                vec![Message::ViewChange(Arc::new(forged))]
            }
            Message::NewView(new_view) => {
                let mut forged = NewView::clone(&new_view);
                match rng.below(3) {
                    0 => forged.pre_prepares.clear(),
                    1 => drop(forged.pre_prepares.pop()),
                    _ => drop(forged.view_changes.pop()),
                }
                forged.signature = sign(sender, &forged.statement(&signing_domain()));
                vec![Message::NewView(Arc::new(forged))]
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
    let required_events = ["PrePrepareRejected", "NewViewRejected", "Forged", "Ignored"];
    properties::assert_survives_random_faults(
        150,
        25,
        |seed| Cluster::new(4, seed).with_f_byzantine(),
        &required_events,
    );
}

#[test]
fn tolerates_two_byzantine_replicas_of_seven() {
    properties::assert_survives_random_faults(60, 25, |seed| Cluster::new(7, seed).with_f_byzantine(), &[]);
}
