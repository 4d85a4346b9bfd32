//! Byzantine behaviour of the hybrid's replicas.
//!
//! In the two-round mode, an attacker omits prepare certificates from its votes and stop statements, and sends wishes
//! for terms far ahead. It raises false alarms, falsely claims that PBFT has ended, and sends certificates in which
//! only its own signature is valid. In PBFT mode it uses PBFT's attacks. Leader equivocation is covered by twins.
//!
//! Each attack matches only the messages that it alters. All others pass through unchanged.

use std::collections::VecDeque;
use std::sync::Arc;

use quorumscope_core::crypto::{Domain, Family, Hash256, Signature};
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::hybrid::history::Stop;
use quorumscope_core::protocols::hybrid::rounds::{
    Ack, Append, ChainLink, Committed, Decided, Mark, Message as TwoRoundMessage, Prepared, Rounds, StatusReport, Vote,
    Wish,
};
use quorumscope_core::protocols::hybrid::{Hybrid, Message, alarm_statement, era_root_checkpoint};
use quorumscope_core::protocols::pbft::{self, Pbft, PrePrepare, Value, VoteTarget};
use quorumscope_core::replica::evidence::Attestation;
use quorumscope_core::replica::{Batch, Checkpoint};
use quorumscope_core::rules::Switches;
use quorumscope_core::types::{ClientId, Digest, LogIndex, NodeId, Sequence, Term, WallTime};

use crate::adversary::frame::frame;
use crate::adversary::{Attack, Attackable, Attacker};

/// The replica type under attack.
type Replica = Hybrid<Switches>;

/// The maximum amount by which `Attack::Inflate` raises a term.
const MAX_TERM_INCREASE: u64 = 1_000;

/// A placeholder until the message is signed.
const UNSIGNED: Signature = Signature([0; 64]);

impl Attackable for Hybrid<Switches> {
    fn attack(attack: Attack, message: &Message, attacker: &mut Attacker<'_, Self>) -> Option<Vec<Message>> {
        let Message::Later { era, message } = message else { return attack_in_era(0, attack, message, attacker) };
        let forgeries = attack_in_era(*era, attack, message, attacker)?;
        Some(forgeries.into_iter().map(|forgery| Message::Later { era: *era, message: Box::new(forgery) }).collect())
    }

    fn proposes_requests(message: &Message) -> bool {
        match message {
            Message::Rounds(TwoRoundMessage::Append(append)) => {
                append.links.iter().any(|link| !link.batch().is_empty())
            }
            Message::Bft(message) => Pbft::<Switches>::proposes_requests(message),
            Message::Later { message, .. } => Self::proposes_requests(message),
            _ => false,
        }
    }

    fn censor(message: Message, is_censored: &dyn Fn(ClientId) -> bool) -> Option<Message> {
        match message {
            Message::Rounds(TwoRoundMessage::Requests(mut bundles, committed)) => {
                bundles.retain(|bundle| !is_censored(bundle.client()));
                if bundles.is_empty() {
                    return None;
                }
                Some(Message::Rounds(TwoRoundMessage::Requests(bundles, committed)))
            }
            Message::Bft(message) => Pbft::<Switches>::censor(message, is_censored).map(Message::Bft),
            Message::Later { era, message } => {
                let message = Box::new(Self::censor(*message, is_censored)?);
                Some(Message::Later { era, message })
            }
            _ => Some(message),
        }
    }
}

/// The Byzantine messages to send in place of `message`, which belongs to `era`.
fn attack_in_era(
    era: u64,
    attack: Attack,
    message: &Message,
    attacker: &mut Attacker<'_, Replica>,
) -> Option<Vec<Message>> {
    match message {
        Message::Opening(message) => {
            if attack == Attack::FalseOpening {
                let forgery = forged_opening(message, &attacker.config.opening_config(era), attacker)?;
                return Some(vec![Message::Opening(forgery)]);
            }
            let forgeries = attack_in_pbft(attack, message, &attacker.config.opening_config(era), attacker)?;
            return Some(forgeries.into_iter().map(Message::Opening).collect());
        }
        Message::Bft(message) => {
            if attack == Attack::FalseEnd {
                let forgery = forged_pbft_end(era, message, attacker)?;
                return Some(vec![Message::Bft(message.clone()), forgery]);
            }
            let forgeries = attack_in_pbft(attack, message, &attacker.config.bft_config(era), attacker)?;
            return Some(forgeries.into_iter().map(Message::Bft).collect());
        }
        _ => {}
    }

    let domain = Rounds::domain(&attacker.config.rounds_config(era));
    match attack {
        Attack::HidePrepared => hide_prepared(message, &domain, attacker).map(|message| vec![message]),
        Attack::FalseAlarm => {
            let forgery = Message::Alarms(vec![(attacker.me, attacker.sign(&alarm_statement(&domain)))]);
            Some(vec![forgery, message.clone()])
        }
        Attack::OtherCluster => sign_for_other_cluster(message, &domain, attacker).map(|message| vec![message]),
        Attack::Inflate => with_inflated_term(message, &domain, attacker).map(|forgery| vec![message.clone(), forgery]),
        Attack::Forge => {
            let forgery = with_forged_certificate(message, &domain, attacker)?;
            Some(match forged_evidence(message, &domain, attacker) {
                Some(evidence) => vec![evidence, forgery, message.clone()],
                None => vec![forgery, message.clone()],
            })
        }
        _ => None,
    }
}

/// Proposes an empty batch instead of the stop statements.
fn forged_opening(
    message: &pbft::Message,
    config: &pbft::Config<Switches>,
    attacker: &mut Attacker<'_, Replica>,
) -> Option<pbft::Message> {
    let pbft::Message::PrePrepare(honest) = message else { return None };
    let batch = Batch::new(honest.value.batch().log_time(), Vec::new());
    let value = Arc::new(Value::new(honest.value.origin(), batch));
    let target = VoteTarget { hash: value.hash(), ..honest.target() };
    let signature = attacker.sign(&target.pre_prepare(&config.settings.domain()));
    Some(pbft::Message::PrePrepare(PrePrepare { value, signature, ..honest.clone() }))
}

/// Turns a PBFT commit into a claim that PBFT ended with an empty state, from which the two-round mode would resume.
fn forged_pbft_end(era: u64, message: &pbft::Message, attacker: &mut Attacker<'_, Replica>) -> Option<Message> {
    let pbft::Message::Commit(_) = message else { return None };
    let domain = attacker.config.domain(era.saturating_add(1), 0, Family::Hybrid);
    let empty_state = Checkpoint {
        sequence: Sequence(0),
        index: LogIndex::ZERO,
        term: Term(0),
        log_time: WallTime::default(),
        membership: Checkpoint::membership_hash(&Membership::from_voters(attacker.plan.quorum.voters().to_vec())),
        digest: Digest(0),
        bytes: 0,
        snapshot: Hash256::ZERO,
    };
    let root_checkpoint = era_root_checkpoint(empty_state, &domain);
    let signature = attacker.sign(&root_checkpoint.statement(&domain));
    Some(Message::Root(Box::new((root_checkpoint, signature))))
}

/// Applies PBFT's attacks to a message of this PBFT instance.
fn attack_in_pbft(
    attack: Attack,
    message: &pbft::Message,
    config: &pbft::Config<Switches>,
    attacker: &mut Attacker<'_, Replica>,
) -> Option<Vec<pbft::Message>> {
    let plan = attacker.plan;
    let me = attacker.me;
    let memory = VecDeque::new();
    let mut pbft_attacker: Attacker<'_, Pbft<Switches>> =
        Attacker { config, plan, me, rng: attacker.rng, history: &memory };
    Pbft::attack(attack, message, &mut pbft_attacker)
}

/// Removes the prepare certificate from the attacker's vote or stop statement.
fn hide_prepared(message: &Message, domain: &Domain, attacker: &mut Attacker<'_, Replica>) -> Option<Message> {
    match message {
        Message::Rounds(TwoRoundMessage::Vote(vote)) if vote.by == attacker.me && vote.prepared.is_some() => {
            Some(signed_vote(Vote { prepared: None, ..vote.as_ref().clone() }, domain, attacker))
        }
        Message::Stop(stop) if stop.replica == attacker.me && stop.prepared.is_some() => {
            Some(signed_stop(Stop { prepared: None, ..stop.as_ref().clone() }, domain, attacker))
        }
        _ => None,
    }
}

fn signed_vote(mut vote: Vote, domain: &Domain, attacker: &mut Attacker<'_, Replica>) -> Message {
    vote.signature = attacker.sign(&vote.statement(domain));
    Message::Rounds(TwoRoundMessage::Vote(Arc::new(vote)))
}

fn signed_stop(mut stop: Stop, domain: &Domain, attacker: &mut Attacker<'_, Replica>) -> Message {
    stop.signature = attacker.sign(&stop.statement(domain));
    Message::Stop(Arc::new(stop))
}

fn signed_ack(ack: &Ack, domain: &Domain, attacker: &mut Attacker<'_, Replica>) -> Ack {
    Ack { signature: attacker.sign(&ack.mark.acknowledge(domain, ack.named)), ..*ack }
}

/// Signs the message for another cluster.
fn sign_for_other_cluster(
    message: &Message,
    own_domain: &Domain,
    attacker: &mut Attacker<'_, Replica>,
) -> Option<Message> {
    let other_domain = Domain { cluster: own_domain.cluster.wrapping_add(1), ..*own_domain };
    Some(match message {
        Message::Rounds(TwoRoundMessage::Append(append)) => {
            let ack = signed_ack(&append.ack, &other_domain, attacker);
            Message::Rounds(TwoRoundMessage::Append(Box::new(Append { ack, ..append.as_ref().clone() })))
        }
        Message::Rounds(TwoRoundMessage::Ack(ack)) => {
            Message::Rounds(TwoRoundMessage::Ack(Box::new(signed_ack(ack, &other_domain, attacker))))
        }
        Message::Rounds(TwoRoundMessage::Vote(vote)) if vote.by == attacker.me => {
            signed_vote(vote.as_ref().clone(), &other_domain, attacker)
        }
        Message::Stop(stop) if stop.replica == attacker.me => {
            signed_stop(stop.as_ref().clone(), &other_domain, attacker)
        }
        Message::Alarms(_) => Message::Alarms(vec![(attacker.me, attacker.sign(&alarm_statement(&other_domain)))]),
        _ => return None,
    })
}

/// A wish, a vote or a history for a term far ahead of the other replicas.
fn with_inflated_term(message: &Message, domain: &Domain, attacker: &mut Attacker<'_, Replica>) -> Option<Message> {
    let inflated = |term: Term, attacker: &mut Attacker<'_, Replica>| {
        let increase = 1 + attacker.rng.below(MAX_TERM_INCREASE);
        Term(term.0.saturating_add(increase).min(Term::MAX.0))
    };
    let Message::Rounds(message) = message else { return None };
    Some(match message {
        TwoRoundMessage::Ack(ack) => {
            let term = inflated(ack.mark.term, attacker);
            let signature = attacker.sign(&Wish::statement(domain, term));
            Message::Rounds(TwoRoundMessage::Wishes(vec![(attacker.me, Wish { term, signature })]))
        }
        TwoRoundMessage::Append(append) => {
            let mark = Mark { term: inflated(append.ack.mark.term, attacker), ..append.ack.mark };
            let ack = signed_ack(&Ack { mark, ..append.ack }, domain, attacker);
            Message::Rounds(TwoRoundMessage::Append(Box::new(Append { ack, ..append.as_ref().clone() })))
        }
        TwoRoundMessage::Vote(vote) if vote.by == attacker.me => {
            signed_vote(Vote { term: inflated(vote.term, attacker), ..vote.as_ref().clone() }, domain, attacker)
        }
        TwoRoundMessage::StatusReport(report) => {
            let committed = Sequence(report.committed.0 + attacker.rng.below(MAX_TERM_INCREASE));
            Message::Rounds(TwoRoundMessage::StatusReport(StatusReport {
                term: inflated(report.term, attacker),
                committed,
                ..*report
            }))
        }
        _ => return None,
    })
}

/// Builds a message with a forged certificate.
fn with_forged_certificate(
    message: &Message,
    domain: &Domain,
    attacker: &mut Attacker<'_, Replica>,
) -> Option<Message> {
    match message {
        Message::Rounds(TwoRoundMessage::Append(append)) => {
            let prepared = Some(forged_prepared(append.ack.mark, domain, attacker));
            Some(Message::Rounds(TwoRoundMessage::Append(Box::new(Append { prepared, ..append.as_ref().clone() }))))
        }
        Message::Rounds(TwoRoundMessage::Ack(ack)) => Some(forged_decision(ack.mark, domain, attacker)),
        Message::Rounds(TwoRoundMessage::Vote(vote)) if vote.by == attacker.me => {
            let earlier_mark =
                Mark { term: Term(vote.term.0.saturating_sub(1)), sequence: Sequence(0), hash: Hash256::ZERO };
            let prepared = Some(forged_prepared(earlier_mark, domain, attacker));
            Some(signed_vote(Vote { prepared, ..vote.as_ref().clone() }, domain, attacker))
        }
        Message::Stop(stop) if stop.replica == attacker.me => {
            let base_mark = stop.prepared.as_ref().map(|prepared| prepared.mark);
            let base_mark = base_mark.unwrap_or(Mark { term: Term(0), sequence: Sequence(0), hash: Hash256::ZERO });
            let prepared = Some(forged_prepared(base_mark, domain, attacker));
            Some(signed_stop(Stop { prepared, ..stop.as_ref().clone() }, domain, attacker))
        }
        _ => None,
    }
}

/// Forges evidence that an honest replica has acknowledged two histories.
fn forged_evidence(message: &Message, domain: &Domain, attacker: &mut Attacker<'_, Replica>) -> Option<Message> {
    let Message::Rounds(TwoRoundMessage::Ack(ack)) = message else { return None };
    if !attacker.config.settings.bft.evidence {
        return None;
    }
    let attestation = |mark| Attestation::Acknowledged { mark, named: None };
    let conflicting_mark = Mark { hash: Hash256::of(&ack.mark.hash.0), ..ack.mark };
    frame(domain, [attestation(ack.mark), attestation(conflicting_mark)], attacker).map(Message::Evidence)
}

/// A fabricated history that extends `mark`.
fn fabricated_successor(mark: Mark) -> Mark {
    Mark { sequence: Sequence(mark.sequence.0 + 1), hash: Hash256::of(&mark.hash.0), ..mark }
}

/// Acknowledgements from a quorum, in which only the attackers' signatures are valid.
fn forged_acks(ack: &Ack, domain: &Domain, attacker: &mut Attacker<'_, Replica>) -> Vec<(NodeId, Ack)> {
    let statement = ack.mark.acknowledge(domain, ack.named);
    let certificate = attacker.certificate(|_| statement.clone());
    certificate.signatures().iter().map(|(node, signature)| (*node, Ack { signature: *signature, ..*ack })).collect()
}

fn forged_prepared(base_mark: Mark, domain: &Domain, attacker: &mut Attacker<'_, Replica>) -> Arc<Prepared> {
    let mark = fabricated_successor(base_mark);
    Arc::new(Prepared { mark, acks: forged_acks(&Ack { mark, named: None, signature: UNSIGNED }, domain, attacker) })
}

/// Forges a proof that an empty batch is committed after `base_mark`.
fn forged_decision(base_mark: Mark, domain: &Domain, attacker: &mut Attacker<'_, Replica>) -> Message {
    let link = ChainLink::new(base_mark.term, Sequence(base_mark.sequence.0 + 1), base_mark.hash, Batch::null());
    let mark = Mark { sequence: link.sequence(), hash: link.hash(), ..base_mark };
    let acks = forged_acks(&Ack { mark, named: Some(mark), signature: UNSIGNED }, domain, attacker);
    let committed = Arc::new(Committed { mark, acks });
    Message::Rounds(TwoRoundMessage::Decided(Box::new(Decided { links: vec![Arc::new(link)], committed })))
}
