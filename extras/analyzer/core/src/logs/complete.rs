//! Infers missing event fields from neighbouring lines, and drops events that a member merely replays at startup.

use std::collections::{BTreeMap, BTreeSet};

use super::cluster::Cluster;
use super::event::{Event, EventKind, MemberIndex};
use super::incident::MAX_SCANNED_EVENTS;
use super::stamp::SECOND;

/// The assumed duration of the startup replay of old membership changes, if no line marks its end.
const ASSUMED_REPLAY_TIME: i64 = 5 * SECOND;

/// Completes the events of each member.
pub(super) fn infer_missing_fields(cluster: &mut Cluster) {
    let has_pre_vote = uses_pre_vote(cluster);
    let is_win = |event: &&Event| event.kind == EventKind::WonElection;
    let wins: BTreeSet<_> =
        cluster.events.iter().filter(is_win).map(|event| (event.term, Some(event.writer))).collect();

    let mut takeovers = Vec::new();
    for member in &cluster.members {
        drop_false_leaders(&mut cluster.events, &member.events, &wins);
        classify_campaigns(&mut cluster.events, &member.events, has_pre_vote, &mut takeovers);
        infer_lost_terms(&mut cluster.events, &member.events);
        infer_step_down_terms(&mut cluster.events, &member.events);
        drop_replayed_changes(&mut cluster.events, &member.events);
    }

    // In a mixed file, timeouts may have been dropped, which makes every election look like a leadership transfer.
    if cluster.has_interleaved_logs {
        takeovers.clear();
    }
    for takeover in &mut takeovers {
        takeover.peer = transferring_leader(&cluster.events, takeover);
    }

    // If a log starts with the campaign, the timeout may simply be missing.
    takeovers.retain(|takeover| {
        let has_earlier_lines = cluster.members[takeover.writer].log.is_some_and(|log| log.start < takeover.at);
        takeover.peer.is_some() || has_earlier_lines
    });

    // The stable sort keeps each added event before the line that implies it.
    cluster.events.splice(0..0, takeovers);
    cluster.events.retain(|event| event.kind != EventKind::DISCARDED);
    cluster.sort_events();
}

/// Returns the member that stops replicating at the time of `takeover`, and so has transferred its leadership.
fn transferring_leader(events: &[Event], takeover: &Event) -> Option<MemberIndex> {
    let start = events.partition_point(|event| event.at < takeover.at - SECOND);
    let mut nearby_events =
        events[start..].iter().take(MAX_SCANNED_EVENTS).take_while(|event| event.at < takeover.at + SECOND);
    let last_replication =
        nearby_events.find(|event| event.kind == EventKind::StoppedReplicating && event.writer != takeover.writer)?;
    Some(last_replication.writer)
}

/// Drops the leader that etcd 3.1 and 3.2 name after a response with a higher term: they take its sender for one.
fn drop_false_leaders(
    events: &mut [Event],
    member_events: &[usize],
    wins: &BTreeSet<(Option<u64>, Option<MemberIndex>)>,
) {
    let mut higher_term_response = None;
    let mut false_leader = None;
    // A member that knows the leader of a term votes for nobody in that term.
    let votes = member_events.iter().filter(|&&index| events[index].kind == EventKind::Voted);
    let last_vote_by_term: BTreeMap<_, _> = votes.map(|&index| (events[index].term, index)).collect();
    for &index in member_events {
        let event = &mut events[index];
        match event.kind {
            EventKind::HigherTerm => {
                // JSON and the `INFO:` prefix came with 3.4.
                let is_old_version = !event.text.starts_with('{') && !event.text.contains("INFO:");
                let is_old_response = is_old_version && event.text.contains("Resp message");
                higher_term_response = if is_old_response { Some((event.term, event.peer)) } else { None };
            }
            EventKind::FollowsLeader => {
                event.peer.take_if(|peer| Some(*peer) == false_leader);
                let claim = (event.term, event.leader);
                let votes_later = event.peer == Some(event.writer) && last_vote_by_term.get(&event.term) > Some(&index);
                let is_doubtful = event.leader.is_some() && (higher_term_response.take() == Some(claim) || votes_later);
                false_leader = if is_doubtful && !wins.contains(&claim) { event.leader } else { None };
                if false_leader.is_some() {
                    event.kind = EventKind::LostLeader;
                    event.leader = event.peer.take();
                }
            }
            EventKind::LostLeader => {
                event.leader.take_if(|leader| Some(*leader) == false_leader);
                higher_term_response = None;
            }
            _ => {}
        }
    }
}

/// Whether the cluster uses pre-vote. Without pre-vote, every campaign increments the term.
fn uses_pre_vote(cluster: &Cluster) -> bool {
    let repeats_term = |member: usize| {
        let campaigns = cluster.events_since(member, i64::MIN).filter(|event| event.kind == EventKind::Campaign);
        let terms = campaigns.map(|event| event.term);
        let next_terms = terms.clone().skip(1);
        terms.zip(next_terms).any(|(term, next_term)| term.is_some() && term == next_term)
    };
    cluster.events.iter().any(|event| event.kind == EventKind::PreVoteWon)
        || (0..cluster.members.len()).any(repeats_term)
}

/// Classifies campaigns as pre-votes, elections or leadership transfers, and assigns a term to each election win.
///
/// hashicorp/raft does not log a transfer. The only evidence is a campaign without a preceding timeout.
fn classify_campaigns(events: &mut [Event], member_events: &[usize], has_pre_vote: bool, takeovers: &mut Vec<Event>) {
    let mut pending_timeout = None;
    let mut campaign_term = None;
    let mut is_campaigning = false;
    for &index in member_events {
        match events[index].kind {
            EventKind::ElectionTimeout => pending_timeout = Some(index),
            EventKind::Campaign => {
                campaign_term = events[index].term;
                let old_term = campaign_term.and_then(|term| term.checked_sub(1));
                // A repeated campaign is not a transfer; its timeout line was filtered out.
                let is_transfer = pending_timeout.is_none() && !is_campaigning;
                is_campaigning = true;

                if let Some(timeout) = pending_timeout.take() {
                    events[timeout].old_term = old_term;
                } else if is_transfer {
                    takeovers.push(Event {
                        kind: EventKind::AskedToTakeOver,
                        old_term,
                        term: None,
                        ..events[index].clone()
                    });
                }

                let event = &mut events[index];
                if has_pre_vote && !is_transfer {
                    event.kind = EventKind::PreCandidate;
                    event.term = None;
                    event.old_term = old_term;
                } else {
                    event.kind = EventKind::Candidate;
                }
            }
            EventKind::PreVoteWon => events[index].kind = EventKind::Candidate,
            EventKind::WonElection => {
                events[index].term = events[index].term.or(campaign_term);
                is_campaigning = false;
            }
            EventKind::Follower => is_campaigning = false,
            EventKind::Started => {
                campaign_term = None;
                is_campaigning = false;
            }
            _ => {}
        }
    }
}

/// Sets `old_term` on each `LostLeader` event to the lost leader's term, which is the member's term before the loss.
fn infer_lost_terms(events: &mut [Event], member_events: &[usize]) {
    let mut previous_term = None;
    let mut has_stepped_down = false;
    for &index in member_events {
        let event = &mut events[index];
        match event.kind {
            EventKind::ElectionTimeout | EventKind::HigherTerm | EventKind::AskedToTakeOver => {
                previous_term = event.old_term
            }
            EventKind::LostLeader => {
                // Only a leader that steps down on its own keeps its term.
                let keeps_term = has_stepped_down && event.leader == Some(event.writer);
                let kept_term = if keeps_term { event.term } else { None };
                event.old_term = previous_term.take().or(kept_term);
                has_stepped_down = false;
            }
            EventKind::FollowsLeader => event.old_term = previous_term.take(),
            EventKind::Started | EventKind::SteppedDown => {
                previous_term = None;
                has_stepped_down = event.kind == EventKind::SteppedDown;
            }
            _ => {}
        }
    }
}

/// Sets `old_term` on each `SteppedDown` event from the next line, because stepping down does not change the term.
fn infer_step_down_terms(events: &mut [Event], member_events: &[usize]) {
    for (&index, &next_index) in member_events.iter().zip(member_events.iter().skip(1)) {
        let is_immediate = events[next_index].at - events[index].at <= SECOND;
        if events[index].kind == EventKind::SteppedDown
            && events[next_index].kind == EventKind::Follower
            && is_immediate
        {
            events[index].old_term = events[index].old_term.or(events[next_index].term);
        }
    }
}

/// Drops the membership changes that are replayed at startup, but keeps the last voter list.
fn drop_replayed_changes(events: &mut [Event], member_events: &[usize]) {
    let logs_replay_end = member_events.iter().any(|&index| events[index].kind == EventKind::ReplayFinished);
    let mut replay_end = None;
    let mut latest_voter_list: Option<usize> = None;
    for (position, &index) in member_events.iter().enumerate() {
        let at = events[index].at;
        let is_replaying = replay_end.is_some_and(|end| at <= end);
        match events[index].kind {
            EventKind::Started => {
                replay_end = Some(if logs_replay_end { i64::MAX } else { at + ASSUMED_REPLAY_TIME });
                latest_voter_list = None;

                // etcd's Raft library logs its voters and its role just before its startup line.
                for &earlier in &member_events[position.saturating_sub(2)..position] {
                    let is_startup_state =
                        matches!(events[earlier].kind, EventKind::Follower | EventKind::VotersApplied);
                    if is_startup_state && events[index].term.is_some() && at - events[earlier].at <= SECOND {
                        events[earlier].kind = EventKind::DISCARDED;
                    }
                }
            }
            EventKind::ReplayFinished => replay_end = None,
            EventKind::MemberAdded | EventKind::MemberRemoved if is_replaying => {
                events[index].kind = EventKind::DISCARDED
            }
            EventKind::VotersApplied if events[index].voters.is_empty() => events[index].kind = EventKind::DISCARDED,
            EventKind::VotersApplied => {
                if is_replaying && let Some(superseded) = latest_voter_list {
                    events[superseded].kind = EventKind::DISCARDED;
                }
                latest_voter_list = Some(index);
            }
            _ => {}
        }
    }
}
