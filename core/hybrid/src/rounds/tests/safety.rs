//! One scenario for each rule of the two-round protocol. Each passes with the rule enabled, and violates safety or
//! liveness with it disabled.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Hash256, Signature};
use quorumscope_base::rules::{Rule, Switches};
use quorumscope_base::types::{ClientId, NodeId, Sequence, Term, WallTime};
use quorumscope_bft::Batch;
use quorumscope_testing::adapters::{TestProtocol as _, settings};
use quorumscope_testing::cluster::{Tamper, node_id};
use quorumscope_testing::properties::{assert_stalls_without, assert_unsafe_without};
use quorumscope_testing::sign;

use super::{Cluster, Message, Rounds};
use crate::rounds::{Ack, Append, ChainLink, Committed, Decided, Mark, Prepared, TermProof, Vote, Wish};

pub(super) fn rounds_domain() -> Domain {
    Rounds::domain(&Rounds::config(settings(4), Switches::all_on()))
}

fn signed_ack(signer: u32, mark: Mark, confirmed: Option<Mark>) -> Ack {
    Ack { mark, named: confirmed, signature: sign(node_id(signer), &mark.acknowledge(&rounds_domain(), confirmed)) }
}

fn signed_vote(signer: u32, term: u64, prepared: Option<Arc<Prepared>>) -> Arc<Vote> {
    let mut vote = Vote { term: Term(term), by: node_id(signer), prepared, signature: Signature([0; 64]) };
    vote.signature = sign(node_id(signer), &vote.statement(&rounds_domain()));
    Arc::new(vote)
}

fn signed_append(signer: u32, mark: Mark, links: &[&Arc<ChainLink>]) -> Append {
    let links = links.iter().map(|link| Arc::clone(link)).collect();
    Append { ack: signed_ack(signer, mark, None), links, prepared: None, committed: None }
}

/// A link for a Byzantine leader to propose, with a timestamp but no requests.
fn empty_link(cluster: &Cluster, origin: u64, parent: Option<&Arc<ChainLink>>, time_offset_us: u64) -> Arc<ChainLink> {
    let batch = Batch::new(Some(WallTime(cluster.now + time_offset_us)), Vec::new());
    let (sequence, previous) = match parent {
        Some(parent) => (parent.sequence().0 + 1, parent.hash()),
        None => (1, Hash256::ZERO),
    };
    Arc::new(ChainLink::new(Term(origin), Sequence(sequence), previous, batch))
}

fn mark_of(term: u64, link: &ChainLink) -> Mark {
    Mark { term: Term(term), sequence: link.sequence(), hash: link.hash() }
}

#[easy_ext::ext]
impl Cluster {
    /// Lets the test impersonate the replica `byzantine`: the test reads its incoming messages and sends messages in
    /// its name.
    fn impersonate(&mut self, byzantine: u32) {
        self.crash(byzantine);
        self.byzantine.insert(node_id(byzantine));
    }

    /// The messages sent to the impersonated replica.
    fn received_messages(&self) -> impl Iterator<Item = (NodeId, &Message)> {
        self.sent.iter().filter(|(_, to, _)| self.byzantine.contains(to)).map(|(from, _, message)| (*from, message))
    }

    fn received_appends(&self) -> impl Iterator<Item = (NodeId, &Append)> {
        self.received_messages().filter_map(|(from, message)| match message {
            Message::Append(append) => Some((from, &**append)),
            _ => None,
        })
    }

    /// The Byzantine node's own acknowledgement, plus the first matching one from each other replica.
    fn collect_acks(&self, byzantine: u32, own_ack: Ack, matches: impl Fn(&Ack) -> bool) -> Vec<(NodeId, Ack)> {
        let mut acks = BTreeMap::from([(node_id(byzantine), own_ack)]);
        for (from, message) in self.received_messages() {
            if let Message::Ack(ack) = message
                && matches(ack)
            {
                acks.entry(from).or_insert(**ack);
            }
        }
        acks.into_iter().collect()
    }

    /// The prepare certificate that the Byzantine leader can form for `mark`.
    fn form_prepare_certificate(&self, byzantine: u32, mark: Mark) -> Arc<Prepared> {
        Arc::new(Prepared {
            mark,
            acks: self.collect_acks(byzantine, signed_ack(byzantine, mark, None), |ack| ack.mark == mark),
        })
    }

    /// The commit certificate that the Byzantine leader can form for `mark`. Its own acknowledgement is for `tip`.
    fn form_commit_certificate(&self, byzantine: u32, tip: Mark, mark: Mark) -> Arc<Committed> {
        let acks = self.collect_acks(byzantine, signed_ack(byzantine, tip, Some(mark)), |ack| ack.named == Some(mark));
        Arc::new(Committed { mark, acks })
    }

    /// Sends a message from `byzantine` to the replicas in `to`, and waits for their responses.
    fn send_as(&mut self, byzantine: u32, to: &[u32], message: Message) {
        for recipient in to {
            self.inject_message(node_id(byzantine), node_id(*recipient), message.clone());
        }
        self.run_millis(10);
    }

    fn send_append(&mut self, byzantine: u32, to: &[u32], append: Append) {
        self.send_as(byzantine, to, Message::Append(Box::new(append)));
    }
}

/// Any two quorums share an honest replica; two halves do not.
#[test]
fn partitioned_halves_cannot_form_quorums() {
    assert_unsafe_without(Rule::HybridQuorum, |cluster: &mut Cluster| {
        cluster.isolate(&[1, 2]);
        cluster.submit_at(&[1, 2, 3, 4].map(node_id), 1, &[1]);
        cluster.run_millis(5_000);
    });
}

/// docs/reference/hybrid.md: one round of 2f+1 acknowledgements is not enough. A Byzantine leader sends the prepare
/// certificate to only one replica, so the votes of the other three do not contain it.
#[test]
fn commit_requires_two_ack_rounds() {
    assert_unsafe_without(Rule::HybridTwoRounds, |cluster: &mut Cluster| {
        cluster.impersonate(1);

        // n2 and n3 acknowledge a link, but only n2 gets its prepare certificate.
        let first = empty_link(cluster, 0, None, 1);
        let tip = mark_of(0, &first);
        cluster.send_append(1, &[2, 3], signed_append(1, tip, &[&first]));
        let prepared = cluster.form_prepare_certificate(1, tip);
        assert_eq!(prepared.acks.len(), 3);
        cluster.send_append(1, &[2], Append { prepared: Some(prepared), ..signed_append(1, tip, &[]) });

        // The others start a new term without n2.
        cluster.isolate(&[2]);
        cluster.submit_at(&[3, 4].map(node_id), 1, &[1]);
        cluster.run_until(4_000, |cluster| cluster.replica(3).term() == Term(2));
        cluster.inject_message(node_id(1), node_id(3), Message::Vote(signed_vote(1, 2, None)));
        cluster.run_millis(20);

        // The new leader proposes another link at the same sequence number.
        let new_proposal =
            cluster.received_appends().find(|(from, append)| *from == node_id(3) && !append.links.is_empty());
        let (_, new_append) = new_proposal.expect("replica 3 leads, and knows nothing of the first link");
        let new_tip = new_append.ack.mark;
        cluster.inject_message(node_id(1), node_id(3), Message::Ack(Box::new(signed_ack(1, new_tip, None))));
        cluster.run_millis(50);
    });
}

/// A Byzantine leader sends one follower two conflicting histories, one after the other.
#[test]
fn follower_accepts_one_history_per_term() {
    assert_unsafe_without(Rule::HybridOneHashPerIndex, |cluster: &mut Cluster| {
        cluster.impersonate(1);
        let first = empty_link(cluster, 0, None, 1);
        let conflicting = empty_link(cluster, 0, None, 2);
        let second = empty_link(cluster, 0, Some(&conflicting), 3);
        for (links, to, committer) in [(vec![&first], [2, 3], 2), (vec![&conflicting, &second], [3, 4], 4)] {
            let tip = mark_of(0, links.last().expect("a link"));
            cluster.send_append(1, &to, signed_append(1, tip, &links));
            cluster.send_append(
                1,
                &to,
                Append { prepared: Some(cluster.form_prepare_certificate(1, tip)), ..signed_append(1, tip, &[]) },
            );
            let committed = Some(cluster.form_commit_certificate(1, tip, tip));
            cluster.send_append(1, &[committer], Append { committed, ..signed_append(1, tip, &[]) });
        }
    });
}

/// Raft paper, Figure 8, with certificates. A Byzantine node omits a prepare certificate from term 0 in its vote for
/// term 1, and reveals it afterwards, so that the followers confirm it. The same followers then prepare and confirm a
/// conflicting history.
#[test]
fn older_term_certificate_does_not_commit_directly() {
    assert_unsafe_without(Rule::HybridCommitOwnTerm, |cluster: &mut Cluster| {
        cluster.impersonate(2);
        cluster.tamper = Some(Box::new(|from, to, message| match message {
            Message::Append(mut append) if from == node_id(1) && to == node_id(3) => {
                append.prepared = None;
                vec![Message::Append(append)]
            }
            Message::Append(_) if from == node_id(1) && to == node_id(4) => vec![],
            message => vec![message],
        }));

        // The leader of term 0 prepares a link, and only the Byzantine node sees the certificate.
        cluster.submit_to_first_voter(1, &[1]);
        cluster.run_millis(10);
        let first = cluster.received_appends().find_map(|(_, append)| append.links.first().cloned());
        let first = first.expect("the leader's link");
        cluster.send_as(2, &[1], Message::Ack(Box::new(signed_ack(2, mark_of(0, &first), None))));
        let hidden_certificate = cluster.received_appends().find_map(|(_, append)| append.prepared.clone());
        let hidden_certificate = hidden_certificate.expect("the certificate of term 0");

        // The Byzantine node starts term 1 with another link, then reveals the old certificate.
        cluster.isolate(&[1]);
        cluster.submit_at(&[3, 4].map(node_id), 2, &[1]);
        let is_vote = |message: &Message| matches!(message, Message::Vote(vote) if vote.term == Term(1));
        cluster.run_until(2_000, |cluster| {
            cluster.received_messages().filter(|(_, message)| is_vote(message)).count() >= 2
        });
        let second = empty_link(cluster, 1, None, 5_000);
        let tip = mark_of(1, &second);
        let votes = [2, 3, 4].map(|signer| signed_vote(signer, 1, None)).into();
        cluster.send_as(2, &[3, 4], Message::Lead(Arc::new(TermProof { term: Term(1), votes })));
        cluster.send_append(
            2,
            &[3, 4],
            Append { prepared: Some(Arc::clone(&hidden_certificate)), ..signed_append(2, tip, &[&second]) },
        );

        // The confirmations from term 1 make n1 commit the old link.
        let old_term_commit = cluster.form_commit_certificate(2, tip, hidden_certificate.mark);
        cluster.cut.clear();
        cluster.send_as(
            2,
            &[1],
            Message::Decided(Box::new(Decided { links: vec![first], committed: old_term_commit })),
        );

        // The followers commit the new link.
        cluster.isolate(&[1]);
        cluster.send_append(
            2,
            &[3, 4],
            Append { prepared: Some(cluster.form_prepare_certificate(2, tip)), ..signed_append(2, tip, &[]) },
        );
        let committed = Some(cluster.form_commit_certificate(2, tip, tip));
        cluster.send_append(2, &[3, 4], Append { committed, ..signed_append(2, tip, &[]) });
    });
}

/// The leader withholds its commit certificates, and sends no `Append` at all to the replicas in `starved_replicas`.
fn commit_hiding_tamper(starved_replicas: &'static [u32]) -> Tamper<Message> {
    Box::new(move |from, to, message| match message {
        Message::Append(mut append) if from == node_id(1) => {
            append.committed = None;
            if starved_replicas.contains(&to.0) { vec![] } else { vec![Message::Append(append)] }
        }
        Message::Decided(_) if from == node_id(1) => vec![],
        message => vec![message],
    })
}

/// Only the leader has executed a committed link, and it is then partitioned away. Its successor learns of the link
/// from the votes.
fn partition_leader_after_hidden_commit(cluster: &mut Cluster) {
    cluster.tamper = Some(commit_hiding_tamper(&[]));
    cluster.submit_to_first_voter(1, &[1]);
    cluster.run_millis(60);
    cluster.isolate(&[1]);
    cluster.run_millis(3_000);
}

#[test]
fn votes_must_carry_certificates() {
    assert_unsafe_without(Rule::HybridVoteShowsCertificate, partition_leader_after_hidden_commit);
}

#[test]
fn new_term_must_extend_highest_certificate() {
    assert_unsafe_without(Rule::HybridGoesOnFromHighest, partition_leader_after_hidden_commit);
}

/// Two followers acknowledge a link, crash, and lose it.
#[test]
fn ack_is_sent_after_link_is_durable() {
    assert_unsafe_without(Rule::HybridPersistBeforeAck, |cluster: &mut Cluster| {
        cluster.tamper = Some(commit_hiding_tamper(&[4]));
        cluster.slow = [2, 3].map(node_id).into();
        cluster.submit_to_first_voter(1, &[1]);
        cluster.run_millis(40);

        cluster.slow.clear();
        for node in [2, 3] {
            cluster.crash_losing_unsynced(node);
            cluster.restart(node);
        }
        cluster.isolate(&[1]);
        cluster.run_millis(3_000);
    });
}

/// A single-node cluster commits a link only once the link is durable.
#[test]
fn leader_counts_own_ack_only_when_durable() {
    let committed_while_disk_stalls = |mut cluster: Cluster| {
        cluster.slow = [node_id(1)].into();
        cluster.submit_to_first_voter(1, &[1]);
        cluster.run_millis(40);
        let committed = cluster.replica(1).committed();
        cluster.slow.clear();
        cluster.run_millis(20_000);
        assert!(cluster.all_done(), "the disk has it in the end");
        committed
    };
    assert_eq!(committed_while_disk_stalls(Cluster::new(1, 1)), Sequence(0));
    let rule = Rule::HybridPersistBeforeAck;
    assert_eq!(committed_while_disk_stalls(Cluster::without_rule(1, 1, rule)), Sequence(1));
}

/// Two replicas vote, crash, forget the vote, and acknowledge in the term that they had left.
#[test]
fn vote_is_sent_after_state_is_durable() {
    assert_unsafe_without(Rule::HybridPersistBeforeVote, |cluster: &mut Cluster| {
        cluster.tamper = Some(commit_hiding_tamper(&[]));
        cluster.isolate(&[1]);
        cluster.cut.extend([(node_id(2), node_id(3)), (node_id(2), node_id(4))]);
        cluster.slow = [3, 4].map(node_id).into();
        cluster.submit_at(&[3, 4].map(node_id), 1, &[1]);
        cluster.run_until(600, |cluster| cluster.replica(2).term() == Term(1));
        cluster.run_millis(20);

        // The two voters crash before their votes are durable.
        cluster.slow.clear();
        for node in [3, 4] {
            cluster.crash_losing_unsynced(node);
            cluster.restart(node);
        }

        // The old leader continues in its term, and then the new leader does.
        cluster.cut.clear();
        cluster.isolate(&[2]);
        cluster.run_millis(260);
        cluster.cut.clear();
        cluster.isolate(&[1]);
        cluster.run_millis(4_000);
    });
}

/// A withheld prepare certificate appears after all its signers have truncated the link. They must still have the
/// link's contents.
#[test]
fn truncated_acked_links_are_kept_for_later_certificate() {
    assert_stalls_without(Rule::HybridKeepTruncated, |cluster: &mut Cluster| {
        cluster.byzantine.insert(node_id(1));
        cluster.tamper = Some(Box::new(|from, to, message| match message {
            Message::Vote(vote) if from == node_id(4) && vote.term == Term(2) => vec![],
            Message::Append(append) if from == node_id(2) && append.ack.mark.term == Term(1) => vec![],
            message if from != node_id(1) => vec![message],
            Message::Append(mut append) if to != node_id(4) => {
                append.prepared = None;
                append.ack = signed_ack(1, append.ack.mark, None);
                vec![Message::Append(append)]
            }
            Message::Vote(vote) if vote.term != Term(1) => vec![Message::Vote(vote)],
            Message::Wishes(wishes) => vec![Message::Wishes(wishes)],
            _ => vec![],
        }));
        cluster.dropped_client = Some((node_id(4), ClientId(9)));
        cluster.submit_to_first_voter(1, &[1]);
        cluster.run_until(12_000, Cluster::all_done);
    });
}

/// A single Byzantine node sends wishes for ever higher terms.
#[test]
fn wishes_of_one_byzantine_replica_are_ignored() {
    assert_stalls_without(Rule::HybridWishesOfSeveral, |cluster: &mut Cluster| {
        cluster.impersonate(4);
        cluster.submit_at(&[1, 2, 3].map(node_id), 1, &[1]);
        for term in 1..1_000 {
            let wish =
                Wish { term: Term(term), signature: sign(node_id(4), &Wish::statement(&rounds_domain(), Term(term))) };
            for to in [1, 2, 3] {
                cluster.inject_message(node_id(4), node_id(to), Message::Wishes(vec![(node_id(4), wish)]));
            }
            cluster.run_millis(1);
        }
    });
}

/// The replicas replace a leader that serves one client but starves another.
#[test]
fn only_executing_oldest_request_resets_timer() {
    assert_stalls_without(Rule::HybridTimerOfOneRequest, |cluster: &mut Cluster| {
        cluster.byzantine.insert(node_id(1));
        cluster.dropped_client = Some((node_id(1), ClientId(1)));
        cluster.tamper = Some(Box::new(|_, to, message| match message {
            Message::Requests(mut bundles, committed) if to == node_id(1) => {
                bundles.retain(|bundle| bundle.client() != ClientId(1));
                vec![Message::Requests(bundles, committed)]
            }
            message => vec![message],
        }));
        cluster.submit_at(&[2, 3, 4].map(node_id), 1, &[1]);
        for number in 1..=60 {
            cluster.submit_at(&[1, 2, 3, 4].map(node_id), 2, &[number]);
            cluster.run_millis(50);
        }
    });
}

/// A flood of acknowledgements, wishes and votes uses only bounded memory.
#[test]
fn message_flood_uses_bounded_memory() {
    let mut cluster = Cluster::new(4, 1);
    cluster.impersonate(4);
    for number in 1..3_000u64 {
        let empty_history = Mark { term: Term(0), sequence: Sequence(0), hash: Hash256::ZERO };
        let confirmed = Mark { term: Term(0), sequence: Sequence(number), hash: Hash256([7; 32]) };
        let wish =
            Wish { term: Term(number), signature: sign(node_id(4), &Wish::statement(&rounds_domain(), Term(number))) };
        for message in [
            Message::Ack(Box::new(signed_ack(4, empty_history, Some(confirmed)))),
            Message::Wishes(vec![(node_id(4), wish)]),
            Message::Vote(signed_vote(4, number, None)),
        ] {
            cluster.inject_message(node_id(4), node_id(1), message);
        }
        cluster.run_millis(1);
    }

    let replica = cluster.replica(1);
    assert!(replica.tally.len() <= 4 * 12);
    assert!(replica.ballots.len() <= 8);
    assert_eq!(replica.chain.stored_links(), 0);
    cluster.submit_to_first_voter(1, &[1]);
    cluster.wait_for(100, Cluster::all_done);
}
