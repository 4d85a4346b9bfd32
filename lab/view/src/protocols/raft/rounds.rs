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

use crate::View;
use crate::causes::LeaderRounds;

/// A leader's rounds, from the records before the cursor; `None` if the node is not a leader.
pub(super) fn heartbeat_rounds<'a>(
    newest_first: impl Iterator<Item = &'a Record>,
    lookup: impl Fn(RecordId) -> Option<&'a Record>,
    view: &View,
    leader: NodeId,
) -> Option<LeaderRounds> {
    let node = view.nodes.get(&leader).filter(|node| node.status.role == Role::Leader)?;
    let term = node.status.term;
    // The start time of each round, newest first, and each peer's latest reply.
    let mut round_starts: Vec<(u64, Time)> = Vec::new();
    let mut replies: Vec<(NodeId, u64, Time)> = Vec::new();
    for record in newest_first.filter(|record| record.node == Some(leader)) {
        match &record.body {
            Body::Sent { message, .. } => {
                let Some(RoundMessage::Request(round)) = round_of(message, term) else { continue };
                match round_starts.last_mut() {
                    // The scan runs backward, so the last message found of a round is the first one sent.
                    Some((last_round, start)) if *last_round == round => *start = record.at,
                    _ => round_starts.push((round, record.at)),
                }
            }
            Body::Delivered { message } => {
                let Some(Record { node: Some(from), body: Body::Sent { message, .. }, .. }) = lookup(*message) else {
                    continue;
                };
                if let Some(RoundMessage::Reply(round)) = round_of(message, term)
                    && !replies.iter().any(|(node, ..)| node == from)
                {
                    replies.push((*from, round, record.at));
                }
            }
            _ => {}
        }
    }

    let quorum = Majority::new(&view.members_at(node), false);
    let has_acked = |voter: NodeId, round: u64| {
        voter == leader || replies.iter().any(|(node, acked_round, _)| *node == voter && *acked_round >= round)
    };
    let proven = round_starts.iter().find(|(round, _)| quorum.is_quorum(|voter| has_acked(voter, *round))).copied();
    let (latest, _) = *round_starts.first()?;
    small_sort::sort(&mut replies, |(node, ..), (other, ..)| node < other);
    Some(LeaderRounds { latest, acked: replies, proven })
}

/// A message's direction and round number.
enum RoundMessage {
    Request(u64),
    Reply(u64),
}

/// The round of a message; `None` if it has no round or is not from `leader_term`.
fn round_of(message: &AnyMessage, leader_term: Term) -> Option<RoundMessage> {
    let AnyMessage::Raft(message) = message else { return None };
    let (term, round) = match message {
        Message::AppendEntries(append) => (append.term, RoundMessage::Request(append.round)),
        Message::InstallSnapshot(install) => (install.term, RoundMessage::Request(install.round)),
        Message::KeepAlive(keep_alive) => (keep_alive.term, RoundMessage::Request(keep_alive.round)),
        Message::AppendEntriesReply(reply) => (reply.term, RoundMessage::Reply(reply.round)),
        Message::InstallSnapshotReply(reply) => (reply.term, RoundMessage::Reply(reply.round)),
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
    (term == leader_term).then_some(round)
}

#[cfg(test)]
mod tests {
    use quorumscope_lab::scenario::{Run, Scenario};

    use super::*;
    use crate::timeline::Timeline;

    const CHECK_QUORUM: &str = include_str!("../../../../../scenarios/check-quorum.toml");

    fn rounds_at(milliseconds: u64) -> (LeaderRounds, View) {
        let scenario = Scenario::from_toml(CHECK_QUORUM).expect("it is a scenario");
        let mut run = Run::new(&scenario).expect("it can run");
        run.run_until(Time(milliseconds * 1_000));
        let mut timeline = Timeline::default();
        timeline.push(run.take_records());
        let view = View::of(run.simulation());
        let leader = view.leader().expect("there is a leader");
        let timeline = timeline.reader();
        let lookup = |id| timeline.record_by_id(id);
        let newest_first = (0..timeline.len()).rev().filter_map(|index| timeline.record(index));
        let leader_rounds = heartbeat_rounds(newest_first, lookup, &view, leader).expect("it leads");
        (leader_rounds, view)
    }

    #[test]
    fn connected_leader_has_recent_confirmed_round() {
        let (rounds, view) = rounds_at(900);
        let (round, sent_at) = rounds.proven.expect("a quorum answers");
        assert_eq!(rounds.acked.len(), 4);
        assert!(round + 1 >= rounds.latest && view.at - sent_at < quorumscope_core::types::TimeDelta::from_millis(120));
    }

    #[test]
    fn isolated_leader_rounds_stay_unconfirmed() {
        let (connected, _) = rounds_at(1_000);
        let (isolated, _) = rounds_at(1_200);
        let (proven_before, _) = connected.proven.expect("a round was confirmed");
        let (proven_after, _) = isolated.proven.expect("a round was confirmed");
        assert!(proven_after <= proven_before + 1, "only the round in flight is still acknowledged");
        assert!(isolated.latest > proven_after + 1);
    }
}
