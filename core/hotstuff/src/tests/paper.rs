//! Tests of the properties stated in the HotStuff paper, each with its rule enabled and disabled.

use std::sync::Arc;

use quorumscope_base::crypto::Signature;
use quorumscope_base::rules::Rule;
use quorumscope_base::types::{Term, TimeDelta, WallTime};
use quorumscope_testing::{bundle, sample};

use super::super::{Event, IgnoreReason, Message, QuorumCertificate, VoteRejection};
use super::cluster::{Cluster, ClusterExt as _, n, start, start_with, switched};
use super::craft::{
    ALONE, alone, batch, block, certificate_of, certified, certified_as, chain, committed, genesis, given_up, leader,
    proposal, propose, stamped, timeout, vote, votes,
};

fn without(rule: Rule, off: bool) -> Cluster {
    alone(|config| config.rules = switched(rule, !off))
}

fn rejections(cluster: &Cluster) -> Vec<VoteRejection> {
    let of = |event| match event {
        Event::VoteRejected { reason, .. } => Some(reason),
        _ => None,
    };
    cluster.own_events(ALONE).filter_map(of).collect()
}

/// §4, Algorithm 1: "the branch of m.node extends from the currently locked node lockedQC.node" (safety).
#[test]
fn vote_rejects_block_conflicting_with_lock() {
    for off in [false, true] {
        let mut cluster = without(Rule::HotStuffSafeNode, off);
        chain(&mut cluster, &[1, 2, 3]);
        let other = block(5, &genesis(), batch(&cluster, 9));
        let entered_by = given_up(&cluster, 4, 0);
        propose(&mut cluster, &other, Some(entered_by));
        assert_eq!(votes(&cluster).contains(&(5, other.hash())), off);
        let rejected = VoteRejection::Unsafe { justify: Term(0), lock: Term(1) };
        assert_eq!(rejections(&cluster).contains(&rejected), !off);
    }
}

/// §4, Algorithm 1: or "m.justify has a higher view number than the current lockedQC" (liveness).
#[test]
fn higher_qc_overrides_lock() {
    let mut cluster = alone(|_| {});
    chain(&mut cluster, &[1, 2, 3]);
    let other = block(5, &genesis(), batch(&cluster, 8));
    let (by, later) = (certified(&cluster, &other), given_up(&cluster, 4, 0));
    propose(&mut cluster, &other, Some(later));
    let next = block(6, &by, batch(&cluster, 9));
    propose(&mut cluster, &next, None);
    assert!(votes(&cluster).contains(&(6, next.hash())));
}

/// §4: a replica votes at most once per view, and rejects a second block in the same view.
#[test]
fn replica_votes_once_per_view() {
    for off in [false, true] {
        let mut cluster = without(Rule::HotStuffVoteOncePerView, off);
        let two = [1, 2].map(|number| block(1, &genesis(), batch(&cluster, number)));
        for block in &two {
            propose(&mut cluster, block, None);
        }
        assert_eq!(votes(&cluster).len(), 1 + usize::from(off));
    }
}

/// §5: "b is committed" once a three-chain with direct parents follows it. The views must be *consecutive*.
#[test]
fn three_chain_commit_requires_consecutive_views() {
    for (views, off, expected) in [
        (&[1, 2, 3, 5][..], false, 1),
        (&[1, 2, 5, 6], false, 0),
        (&[1, 2, 5, 6], true, 1),
        (&[1, 3, 5, 6, 7, 9], false, 5),
    ] {
        let mut cluster = without(Rule::HotStuffConsecutiveViews, off);
        chain(&mut cluster, views);
        assert_eq!(committed(&cluster), expected, "{views:?}, without the rule: {off}");
    }
}

/// §4: a QC needs n−f votes, so that any two quorums share an honest voter.
#[test]
fn qc_below_quorum_is_rejected() {
    for off in [false, true] {
        let mut cluster = without(Rule::HotStuffQuorum, off);
        let first = chain(&mut cluster, &[1]).remove(0);
        let weak = certified_as(&cluster, 1, first.hash(), &[2, 3]);
        let next = block(2, &weak, batch(&cluster, 2));
        propose(&mut cluster, &next, None);
        assert_eq!(votes(&cluster).len(), 1 + usize::from(off));
    }
}

/// A QC's view must match its block's. Here a Byzantine node relabels the QC for view 1 as a QC for view 7.
#[test]
fn qc_signatures_bind_view() {
    for off in [false, true] {
        let mut cluster = without(Rule::HotStuffCertificateNamesView, off);
        let first = chain(&mut cluster, &[1]).remove(0);
        // With the rule disabled, the signature does not cover the view.
        let signed_as = if off { 0 } else { 1 };
        let honest = certified_as(&cluster, signed_as, first.hash(), &[2, 3, 4]);
        let renamed = Arc::new(QuorumCertificate { view: Term(7), ..(*honest).clone() });
        cluster.deliver(n(2), n(ALONE), Message::Certificate(renamed));
        assert_eq!(cluster.instance(ALONE).view(), if off { Term(8) } else { Term(1) });
        assert_eq!(cluster.forged, u64::from(!off));
    }
}

#[test]
fn qc_view_must_match_block_view() {
    let mut cluster = alone(|_| {});
    let first = chain(&mut cluster, &[1]).remove(0);
    let lie = certified_as(&cluster, 7, first.hash(), &[2, 3, 4]);
    cluster.deliver(n(2), n(ALONE), Message::Certificate(lie));
    let rejected = Event::Ignored { from: n(2), reason: IgnoreReason::CertificateOfAnotherView };
    assert_eq!((cluster.count(ALONE, |event| *event == rejected), cluster.instance(ALONE).view()), (1, Term(1)));
}

/// Certificates nested in another message must be verified too.
#[test]
fn forged_embedded_qc_is_detected() {
    for off in [false, true] {
        let mut cluster = without(Rule::HotStuffVerifyCertificates, off);
        let first = chain(&mut cluster, &[1]).remove(0);
        let forged = [2, 3, 4].map(|voter| (n(voter), Signature([9; 64])));
        let (view, certificate) = (Term(1), certificate_of(&forged));
        let forged = Arc::new(QuorumCertificate { view, block: first.hash(), certificate });
        let next = block(2, &forged, batch(&cluster, 2));
        let inside = [
            (3, proposal(&cluster, &next, None)),
            (4, timeout(&cluster, 4, 2, &forged, None, None)),
            (2, Message::Certificate(Arc::clone(&forged))),
        ];
        for (from, message) in inside {
            cluster.deliver(n(from), n(ALONE), message);
        }
        assert_eq!(cluster.forged, if off { 0 } else { 3 });
        assert_eq!(cluster.instance(ALONE).view() > Term(1), off);
    }
}

/// Duplicate signers in a certificate must count only once.
#[test]
fn duplicate_signers_count_once() {
    for off in [false, true] {
        let mut cluster = without(Rule::HotStuffDistinctSigners, off);
        let first = chain(&mut cluster, &[1]).remove(0);
        let own = vote(&cluster, 4, 1, first.hash()).signature;
        let (view, certificate) = (Term(1), certificate_of(&[(n(4), own); 3]));
        let thrice = QuorumCertificate { view, block: first.hash(), certificate };
        cluster.deliver(n(4), n(ALONE), Message::Certificate(Arc::new(thrice)));
        assert_eq!(cluster.instance(ALONE).view() > Term(1), off);
    }
}

/// §4: the locked block and the last voted view must survive a crash.
#[test]
fn vote_is_sent_after_state_is_durable() {
    for off in [false, true] {
        let mut cluster = without(Rule::HotStuffPersistBeforeVote, off);
        cluster.network.sync = (5_000, 5_000);
        let two = [1, 2].map(|number| block(1, &genesis(), batch(&cluster, number)));
        propose(&mut cluster, &two[0], None);
        assert_eq!(votes(&cluster).len(), usize::from(off), "the write is in flight");
        cluster.crash_and_lose(ALONE);
        cluster.restart(ALONE);
        cluster.network.sync = (1, 1);
        propose(&mut cluster, &two[1], None);
        assert_eq!(votes(&cluster).len(), 1 + usize::from(off), "two votes in one view only without the rule");
    }
}

#[test]
fn vote_rejects_log_time_far_from_clock() {
    for off in [false, true] {
        let mut cluster = without(Rule::HotStuffLogTime, off);
        let far = WallTime(cluster.clock(0).wall.0 + TimeDelta::from_secs(60).0);
        let stamped = block(1, &genesis(), stamped(far, 1));
        propose(&mut cluster, &stamped, None);
        assert_eq!(votes(&cluster).len(), usize::from(off));
    }
}

/// DiemBFT v4, "Safety": a replica never votes in a view after it has timed out in that view.
#[test]
fn replica_does_not_vote_after_view_timeout() {
    let mut cluster = alone(|_| {});
    cluster.submit_to_all(1, 1);
    cluster.run(200);
    let timed_out = |message: &Message| matches!(message, Message::Timeout(timeout) if timeout.view == Term(1));
    assert!(cluster.messages().any(timed_out));
    let late = block(1, &genesis(), batch(&cluster, 1));
    propose(&mut cluster, &late, None);
    assert_eq!(votes(&cluster), []);
    assert!(rejections(&cluster).contains(&VoteRejection::Voted { voted: Term(1) }));
}

/// A leader fails after receiving votes. The next leader rebuilds the QC from the votes in the timeouts.
#[test]
fn votes_in_timeouts_complete_silent_leaders_qc() {
    for off in [false, true] {
        let mut cluster = without(Rule::HotStuffVotesInTimeouts, off);
        let mut blocks = chain(&mut cluster, &[1, 2, 3]);
        let last = blocks.pop().expect("three");
        let high = certified(&cluster, &blocks[1]);
        cluster.submit_to_all(2, 1);
        cluster.run(10);
        for other in [2, 3, 4] {
            let vote = vote(&cluster, other, 3, last.hash());
            let message = timeout(&cluster, other, 3, &high, None, (other != 4).then_some(vote));
            cluster.deliver(n(other), n(ALONE), message);
            cluster.run(2);
        }
        let extends = |message: &Message| match message {
            Message::Proposal(proposal) => Some(proposal.block.parent() == last.hash()),
            _ => None,
        };
        let next = cluster.messages().find_map(extends);
        assert_eq!(next, Some(!off), "the leader of view 4 follows the block of view 3");
    }
}

/// Votes in timeouts are required for liveness in a full cluster. One of four replicas is silent and one link drops
/// votes, so the leader of every fourth view never receives a quorum of votes directly.
#[test]
fn liveness_requires_votes_in_timeouts() {
    for off in [false, true] {
        let mut cluster = start_with(4, 3, |config| config.rules = switched(Rule::HotStuffVotesInTimeouts, !off));
        cluster.crash(4);
        cluster.lose(|from, to, message| (from, to) == (n(1), n(2)) && matches!(message, Message::Vote(_)));
        cluster.submit_to_all(1, 1);
        cluster.run(20_000);
        assert_eq!(cluster.incomplete() > 0, off);
    }
}

/// DiemBFT v4, "Pacemaker": timeout certificates synchronize views. Without them, a replica that times out alone runs
/// ahead, and the others never reach its view.
#[test]
fn view_synchronization_requires_timeout_certificates() {
    for off in [false, true] {
        let mut cluster = start_with(4, 3, |config| config.rules = switched(Rule::HotStuffTimeoutCertificates, !off));
        cluster.crash(4);
        // Only one replica gets a request, so only its timer runs.
        cluster.request(n(3), &bundle(9, &[1], 1));
        cluster.run(10_000);
        cluster.submit_to_all(1, 1);
        cluster.run(20_000);
        assert_eq!(cluster.incomplete() > 0, off);
    }
}

/// Without a cap, an attacker that makes views fail can double the timeout indefinitely.
#[test]
fn liveness_requires_capped_view_timeout() {
    for off in [false, true] {
        // A replica that skips silent leaders would not wait for the timeout.
        let rules = switched(Rule::HotStuffTimerIsCapped, !off).without(Rule::HotStuffSkipFaultyLeader);
        let mut cluster = start_with(4, 3, |config| config.rules = rules);
        cluster.crash(2);
        cluster.request_from_each(1..=40, 1_000);
        assert_eq!(cluster.incomplete() > 0, off);
    }
}

#[test]
fn leader_proposes_once_per_view_across_restart() {
    let mut cluster = alone(|_| {});
    chain(&mut cluster, &[1, 2, 3]);
    let before = cluster.sent.len();
    cluster.submit_to_all(2, 1);
    let third = {
        let blocks = cluster.instance(ALONE).blocks();
        certified(&cluster, blocks.iter().find(|block| block.view() == Term(3)).expect("proposed"))
    };
    cluster.deliver(n(leader(3)), n(ALONE), Message::Certificate(third));
    cluster.run(3);
    cluster.restart(ALONE);
    cluster.submit_to_all(2, 2);
    cluster.run(20);
    let proposed = |message: &Message| match message {
        Message::Proposal(proposal) => Some(proposal.block.hash()),
        _ => None,
    };
    let mut proposed: Vec<_> = cluster.sent[before..].iter().filter_map(|(.., message)| proposed(message)).collect();
    proposed.dedup();
    assert_eq!(proposed.len(), 1, "one block of view 4");
}

/// Without faults a decision takes a proposal, votes to the leader of the same view, and one certificate.
#[test]
fn each_view_takes_2n_minus_1_messages() {
    for nodes in sample([4, 7, 10].into_iter()) {
        let mut cluster = start(nodes, 1);
        for number in 1..=400 {
            cluster.submit_to_all(1 + number % 8, number);
            cluster.run(2);
        }
        cluster.run(100);
        assert_eq!(cluster.incomplete(), 0);
        let mut counts = std::collections::BTreeMap::<u64, [u32; 3]>::new();
        for message in cluster.messages() {
            let (view, kind) = match message {
                Message::Proposal(proposal) => (proposal.block.view(), 0),
                Message::Vote(vote) => (vote.view, 1),
                Message::Certificate(certificate) => (certificate.view, 2),
                other => panic!("nothing else is needed: {other:?}"),
            };
            counts.entry(view.0).or_default()[kind] += 1;
        }
        assert!(counts.len() > 50, "{nodes}: {} views", counts.len());
        assert!(counts.values().all(|count| *count == [nodes - 1, nodes - 1, 1]), "{nodes}: {counts:?}");
    }
}

/// Votes for future views use bounded memory, and an unproven view number does not advance a replica.
#[test]
fn votes_are_bounded_and_view_jump_needs_proof() {
    let mut cluster = alone(|_| {});
    let first = chain(&mut cluster, &[1]).remove(0);
    let high = certified(&cluster, &first);
    for view in 2..200 {
        let vote = vote(&cluster, 2, view, first.hash());
        cluster.deliver(n(2), n(ALONE), Message::Vote(vote));
        let claim = timeout(&cluster, 2, view + 1, &high, None, None);
        cluster.deliver(n(2), n(ALONE), claim);
    }
    let replica = cluster.instance(ALONE);
    assert_eq!((replica.votes.len(), replica.pacemaker.len(), replica.view()), (2, 0, Term(1)));
    let rejected = Event::Ignored { from: n(2), reason: IgnoreReason::Malformed };
    assert_eq!(cluster.count(ALONE, |event| *event == rejected), 198);
    let proven = timeout(&cluster, 2, 40, &high, Some(given_up(&cluster, 39, 1)), None);
    cluster.deliver(n(2), n(ALONE), proven);
    assert_eq!(cluster.instance(ALONE).view(), Term(40), "one message with its proof is enough");
}

/// A replica reports a QC in its timeout even if it lacks the certified block. Otherwise one more silent replica would
/// stall the cluster.
#[test]
fn replica_missing_certified_block_still_times_out() {
    let mut cluster = alone(|_| {});
    let lost = block(2, &certified(&cluster, &block(1, &genesis(), batch(&cluster, 1))), batch(&cluster, 2));
    let unknown = certified(&cluster, &lost);
    cluster.deliver(n(3), n(ALONE), Message::Certificate(Arc::clone(&unknown)));
    cluster.submit_to_all(1, 1);
    cluster.run(300);
    let told = |message: &Message| match message {
        Message::Timeout(timeout) => Some((timeout.view, timeout.high.view)),
        _ => None,
    };
    assert_eq!(cluster.messages().find_map(told), Some((Term(3), Term(2))));
    let asked = cluster.sent.iter().filter(|(.., message)| matches!(message, Message::Fetch(_)));
    let asked: std::collections::BTreeSet<_> = asked.map(|(_, to, _)| *to).collect();
    assert_eq!(asked.len(), 3, "each peer is asked for the block in turn");
}
