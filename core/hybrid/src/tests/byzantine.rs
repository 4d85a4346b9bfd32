//! Tests with Byzantine replicas before, during and after a switch. The honest replicas agree, lose no committed entry,
//! and stay live.

use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Family, Hash256};
use quorumscope_base::rng::Rng;
use quorumscope_base::rules::Switches;
use quorumscope_base::types::{NodeId, Sequence, Term, WallTime};
use quorumscope_bft::{Batch, Checkpoint};
use quorumscope_pbft::testing::pbft_settings;
use quorumscope_pbft::{self as pbft, PrePrepare, Value, Vote, VoteTarget};
use quorumscope_testing::cluster::{self, Falsifiable, node_id, settings};
use quorumscope_testing::{costly_seeds, sign};

use super::switching::run_with_switch;
use super::{Cluster, Hybrid, Message, pbft_instance, rounds_instance};
use crate::config::{OPENING_PHASE, instance_number};
use crate::history::Stop;
use crate::{leave, rounds};

fn pbft_domain(instance: u64) -> Domain {
    Domain { instance, ..pbft_settings(settings(4)).domain() }
}

/// A PRE-PREPARE for the opening instance whose batch contains no stop statements.
pub(super) fn without_stop_statements(pre_prepare: &PrePrepare) -> pbft::Message {
    let time = pre_prepare.value.batch().log_time();
    let value = Arc::new(Value::new(pre_prepare.value.origin(), Batch::new(time, Vec::new())));
    let subject = VoteTarget { hash: value.hash(), ..pre_prepare.target() };
    let signature = sign(node_id(1), &subject.pre_prepare(&pbft_domain(instance_number(0, OPENING_PHASE))));
    pbft::Message::PrePrepare(PrePrepare { value, signature, ..pre_prepare.clone() })
}

fn falsify_pbft(rng: &mut Rng, signer: NodeId, instance: u64, message: pbft::Message) -> Vec<pbft::Message> {
    let domain = pbft_domain(instance);
    let with_false_hash = |subject: VoteTarget| VoteTarget { hash: Hash256([7; 32]), ..subject };
    match message {
        pbft::Message::PrePrepare(pre_prepare) => {
            let time = pre_prepare.value.batch().log_time().map(|time| WallTime(time.0 + 1));
            let batch = Batch::new(time, pre_prepare.value.batch().bundles().to_vec());
            let value = Arc::new(Value::new(pre_prepare.value.origin(), batch));
            let subject = VoteTarget { hash: value.hash(), ..pre_prepare.target() };
            let signature = sign(signer, &subject.pre_prepare(&domain));
            let forgery = pbft::Message::PrePrepare(PrePrepare { value, signature, ..pre_prepare.clone() });
            if rng.below(2) == 0 { vec![forgery] } else { vec![pbft::Message::PrePrepare(pre_prepare), forgery] }
        }
        pbft::Message::Prepare(vote) => {
            let subject = with_false_hash(vote.subject);
            vec![pbft::Message::Prepare(Vote { subject, signature: sign(signer, &subject.prepare(&domain)) })]
        }
        pbft::Message::Commit(vote) => {
            let subject = with_false_hash(vote.subject);
            vec![pbft::Message::Commit(Vote { subject, signature: sign(signer, &subject.commit(&domain)) })]
        }
        message => vec![message],
    }
}

fn falsify_message(rng: &mut Rng, signer: NodeId, era: u64, message: Message) -> Vec<Message> {
    let rounds_domain =
        Domain { instance: rounds_instance(era), family: Family::Hybrid, ..pbft_settings(settings(4)).domain() };
    match message {
        Message::Rounds(message) => {
            rounds::falsify_message(rng, &rounds_domain, signer, message).into_iter().map(Message::Rounds).collect()
        }
        Message::Stop(stop) => {
            let mut forgery: Stop = (*stop).clone();
            forgery.prepared = None;
            forgery.stable = None;
            forgery.signature = sign(signer, &forgery.statement(&rounds_domain));
            vec![Message::Stop(Arc::new(forgery))]
        }
        Message::Opening(message) => falsify_pbft(rng, signer, instance_number(era, OPENING_PHASE), message)
            .into_iter()
            .map(Message::Opening)
            .collect(),
        Message::Bft(message) => {
            falsify_pbft(rng, signer, pbft_instance(era), message).into_iter().map(Message::Bft).collect()
        }
        Message::Root(vote) => {
            let (state, _) = *vote;
            vec![false_final_state(signer, era, state.checkpoint)]
        }
        Message::Later { era, message } => {
            let in_same_era = |message| Message::Later { era, message: Box::new(message) };
            falsify_message(rng, signer, era, *message).into_iter().map(in_same_era).collect()
        }
        message => vec![message],
    }
}

/// A signed but false final state for the PBFT instance of `era`.
pub(super) fn false_final_state(signer: NodeId, era: u64, checkpoint: Checkpoint) -> Message {
    let next_domain =
        Domain { instance: rounds_instance(era + 1), family: Family::Hybrid, ..pbft_settings(settings(4)).domain() };
    let state = leave::era_root_checkpoint(Checkpoint { snapshot: Hash256([7; 32]), ..checkpoint }, &next_domain);
    Message::Root(Box::new((state, sign(signer, &state.statement(&next_domain)))))
}

impl Falsifiable for Hybrid<Switches> {
    fn falsify(rng: &mut Rng, signer: NodeId, message: Message) -> Vec<Message> {
        falsify_message(rng, signer, 0, message)
    }
}

/// A switch loses no committed entry, whatever one Byzantine replica of four sends.
#[test]
fn switch_tolerates_one_byzantine_replica_of_four() {
    for seed in costly_seeds(0..150) {
        run_with_switch(&mut Cluster::new(4, seed).with_f_byzantine());
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn switch_tolerates_two_byzantine_replicas_of_seven() {
    for seed in costly_seeds(0..40) {
        run_with_switch(&mut Cluster::new(7, seed).with_f_byzantine());
    }
}

/// Each vote within the window allocates a slot.
#[test]
fn opening_ignores_votes_beyond_small_window() {
    let config = Cluster::new(4, 1).config.opening_config(0);
    let domain = config.settings.domain();
    let mut opening = cluster::Cluster::<pbft::Pbft<Switches>>::with_config(4, 1, config);
    let is_outside_window =
        |event: &pbft::Event| matches!(event, pbft::Event::Ignored { reason: pbft::IgnoreReason::OutsideWindow, .. });
    for (sequence, is_ignored) in [(1, false), (1_000, true)] {
        let subject = VoteTarget { view: Term(0), sequence: Sequence(sequence), hash: Hash256([7; 32]) };
        let signature = sign(node_id(4), &subject.prepare(&domain));
        opening.deliver(node_id(4), node_id(2), pbft::Message::Prepare(Vote { subject, signature }));
        assert_eq!(opening.has_event(2, is_outside_window), is_ignored);
    }
}
