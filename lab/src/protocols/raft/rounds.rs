//! A leader's heartbeat rounds, and the last time at which a quorum confirmed its leadership.
//!
//! Each AppendEntries carries a round number, which the reply echoes. A round that a quorum has acknowledged proves
//! that the node was leader when it sent the round (thesis §6.4). The lease and check-quorum are measured from that
//! time. The lease duration is a setting, which this module does not report.

use quorumscope_core::internal::small_sort;
use quorumscope_core::protocols::raft::Message;
use quorumscope_core::quorum::{Majority, QuorumSystem as _};
use quorumscope_core::record::{AnyMessage, Body, Record, Role};
use quorumscope_core::types::{NodeId, RecordId, Term, Time};

use crate::presentation::explanation::LeaderRounds;
use crate::view::View;

/// A leader's rounds, from the records before the cursor; `None` if the node is not a leader.
pub(super) fn rounds<'a>(
    newest_first: impl Iterator<Item = &'a Record>,
    lookup: impl Fn(RecordId) -> Option<&'a Record>,
    view: &View,
    leader: NodeId,
) -> Option<LeaderRounds> {
    let node = view.nodes.get(&leader).filter(|node| node.status.role == Role::Leader)?;
    let term = node.status.term;
    let (mut sent, mut heard) = (Vec::<(u64, Time)>::new(), Vec::<(NodeId, u64, Time)>::new());
    for record in newest_first.filter(|record| record.node == Some(leader)) {
        match &record.body {
            Body::Sent { message, .. } => match (round_of(message, term), sent.last_mut()) {
                // The scan runs backward, so the last message found of a round is the first one sent.
                (Some((round, false)), Some(last)) if last.0 == round => last.1 = record.at,
                (Some((round, false)), _) => sent.push((round, record.at)),
                (Some((_, true)) | None, _) => {}
            },
            Body::Delivered { message } => {
                let Some(Record { node: Some(from), body: Body::Sent { message, .. }, .. }) = lookup(*message) else {
                    continue;
                };
                if let Some((round, true)) = round_of(message, term)
                    && !heard.iter().any(|(node, ..)| node == from)
                {
                    heard.push((*from, round, record.at));
                }
            }
            _ => {}
        }
    }
    let quorum = Majority::of(&view.members_at(node), false);
    let answered = |voter: NodeId, round: u64| {
        voter == leader || heard.iter().any(|(node, own, _)| *node == voter && *own >= round)
    };
    let proven = sent.iter().find(|(round, _)| quorum.is_quorum(|voter| answered(voter, *round))).copied();
    small_sort::sort(&mut heard, |a, b| a.0 < b.0);
    Some(LeaderRounds { latest: sent.first()?.0, acked: heard, proven })
}

/// The round of a message in term `of`, and whether the message is a reply.
fn round_of(message: &AnyMessage, of: Term) -> Option<(u64, bool)> {
    let AnyMessage::Raft(message) = message else { return None };
    let (term, round, response) = match message {
        Message::AppendEntries(append) => (append.term, append.round, false),
        Message::InstallSnapshot(install) => (install.term, install.round, false),
        Message::AppendEntriesReply(reply) => (reply.term, reply.round, true),
        Message::InstallSnapshotReply(reply) => (reply.term, reply.round, true),
        Message::PreVote(_)
        | Message::PreVoteReply(_)
        | Message::RequestVote(_)
        | Message::RequestVoteReply(_)
        | Message::ReadIndex(_)
        | Message::ReadIndexReply(_)
        | Message::TimeoutNow(_)
        // These messages serve only non-voters.
        | Message::FeedEdge(_)
        | Message::Relay(_)
        | Message::Relayed(_) => return None,
    };
    (term == of).then_some((round, response))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::presentation::timeline::Timeline;
    use crate::scenario::{Run, Scenario};

    const CHECK_QUORUM: &str = include_str!("../../../../scenarios/check-quorum.toml");

    fn rounds_at(milliseconds: u64) -> (LeaderRounds, View) {
        let scenario = Scenario::from_toml(CHECK_QUORUM).expect("it is a scenario");
        let mut run = Run::new(&scenario).expect("it can run");
        run.run_until(Time(milliseconds * 1_000));
        let mut timeline = Timeline::default();
        timeline.push(run.take_records());
        let view = run.simulation().view();
        let leader = view.leader().expect("somebody leads");
        let lookup = |id| timeline.find(id).and_then(|found| timeline.record(found));
        let newest_first = (0..timeline.len()).rev().filter_map(|at| timeline.record(at));
        let found = rounds(newest_first, lookup, &view, leader).expect("it leads");
        (found, view)
    }

    #[test]
    fn connected_leader_has_recent_confirmed_round() {
        let (rounds, view) = rounds_at(900);
        let (round, sent) = rounds.proven.expect("a quorum answers");
        assert_eq!(rounds.acked.len(), 4);
        assert!(round + 1 >= rounds.latest && view.at - sent < quorumscope_core::types::TimeDelta::from_millis(120));
    }

    #[test]
    fn isolated_leader_rounds_stay_unconfirmed() {
        let (before, _) = rounds_at(1_000);
        let (cut_off, _) = rounds_at(1_200);
        let (before, after) = (before.proven.expect("one was"), cut_off.proven.expect("one was"));
        assert!(after.0 <= before.0 + 1, "only what was on its way is still answered");
        assert!(cut_off.latest > after.0 + 1);
    }
}
