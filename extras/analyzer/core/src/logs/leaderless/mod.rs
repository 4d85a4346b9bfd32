//! Explains why there is no leader, for logs that end without one.
//!
//! The explanation covers only the members whose logs are available. It points out that others may have a leader.

mod facts;

use std::cmp::Reverse;

use self::facts::{describe_vote_rejections, member_facts};
pub(super) use self::facts::{format_occurrences, unreachable_peers};
use super::build::{Quotes, lane_id};
use super::cause::Finding;
use super::cluster::Cluster;
use super::detail::Detail;
use super::event::{Event, EventKind, MemberIndex};
use super::impairments::Diagnosis;
use super::incident::MAX_DETECTION_TIME;
use super::leaders::LeaderTerm;
use super::servers::ServerEvent;
use super::stamp::SECOND;
use super::system::System;
use crate::time::format_duration;
use crate::{Cause, Fact, Leaderless, Timestamp};

/// The maximum interval between lines that show a lack of a leader. Consul's election timeout is up to 10 s.
const MAX_CAMPAIGN_INTERVAL: i64 = 30 * SECOND;

/// The same interval for `NoLeader` events. ZooKeeper doubles its wait for votes up to a minute.
const MAX_COMPLAINT_INTERVAL: i64 = 70 * SECOND;

/// The period at the end of a member's log during which it knows no leader.
pub(super) struct LeaderlessPeriod<'a> {
    pub member: MemberIndex,
    pub first_line: &'a Event,
    /// The last line showing that the member has no leader.
    pub last_line: &'a Event,
    /// Whether the member may have found a leader after `last_line` without logging it.
    pub may_have_ended: bool,
}

impl LeaderlessPeriod<'_> {
    /// Returns the time of the last line showing that the member has no leader.
    pub fn end(&self) -> Timestamp {
        self.last_line.last_at
    }
}

/// A fact about one member, with its evidence and optional advice.
struct MemberFinding<'a> {
    member: MemberIndex,
    text: String,
    lines: Vec<&'a Event>,
    reason: Option<Reason>,
}

impl<'a> MemberFinding<'a> {
    /// Creates a finding whose text is the clause of its `reason`.
    fn from_reason(member: MemberIndex, lines: Vec<&'a Event>, reason: Reason) -> Self {
        Self { member, text: format!("{}.", reason.clause), lines, reason: Some(reason) }
    }
}

/// A possible reason why a member has no leader.
struct Reason {
    significance: Significance,
    /// The wording within the explanation.
    clause: String,
    advice: String,
}

/// The significance of a reason, lowest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Significance {
    NoResponse,
    Stalled,
    Rejected,
    Unreachable,
    Misconfigured,
    Stopping,
}

/// Returns the period at the end of the log of `member` during which it knows no leader, if there is one.
pub(super) fn final_period(cluster: &Cluster, member: MemberIndex) -> Option<LeaderlessPeriod<'_>> {
    let mut period = find_period_bounds(cluster, member)?;
    let log = cluster.members[member].log?;
    let length = period.end() - period.first_line.at;
    let is_single_line = length < SECOND && period.last_line.kind != EventKind::NotAVoter;

    // Without INFO lines, a single line counts only if it is a complaint near the end of the input.
    let is_weak = is_single_line && cluster.lacks_info_lines(member) && !cluster.is_untimed;
    let is_old =
        cluster.members.iter().filter_map(|member| member.log).any(|log| log.end > period.end() + MAX_DETECTION_TIME);
    if is_weak && (period.last_line.kind != EventKind::NoLeader || is_old) {
        return None;
    }

    // A member without a leader keeps saying so. If it stops, it may have logged a result that is filtered or unknown.
    // Only the winner logs the election of a NATS stream.
    let max_silence = if !cluster.members[member].has_info_lines || period.last_line.text.contains("NO quorum") {
        0
    } else if is_single_line && period.last_line.group == 0 && period.last_line.kind != EventKind::NoLeader {
        MAX_DETECTION_TIME / 2
    } else {
        MAX_CAMPAIGN_INTERVAL
    };

    let has_gone_silent = log.end - period.end() > max_silence;
    let is_normal_election = cluster.format.server.is_some_and(|server| length < server.elects_within_us);
    period.may_have_ended |= is_normal_election || is_weak || has_gone_silent;
    Some(period)
}

/// Finds the first and the last line of the period, from the end of the log back to the last sign of a leader.
fn find_period_bounds(cluster: &Cluster, member: MemberIndex) -> Option<LeaderlessPeriod<'_>> {
    let mut first_line: Option<&Event> = None;
    let mut last_line: Option<&Event> = None;
    let mut lost_leader_at: Option<Timestamp> = None;
    let mut ends_as_follower = false;

    for event in cluster.events_before(member, Timestamp::MAX) {
        // A MongoDB secondary starts a takeover while it has a primary.
        let is_takeover =
            matches!(event.kind, EventKind::Specific(ServerEvent::PriorityTakeover | ServerEvent::CatchupTakeover));
        if is_takeover && last_line.is_none_or(|line| line.last_at < event.at + MAX_DETECTION_TIME) {
            return None;
        }

        let is_in_period = last_line.is_some();
        let follows_long_gap = first_line.is_some_and(|line| may_hide_leader(cluster, event, line));
        if follows_long_gap || shows_leader(cluster, event, is_in_period, lost_leader_at) {
            break;
        }
        if event.kind == EventKind::Follower && !is_in_period && !cluster.format.followers_name_leaders {
            ends_as_follower = true;
        }

        let shows_no_leader = event.kind.is_campaign()
            || matches!(event.kind, EventKind::ElectionTimeout | EventKind::NoLeader | EventKind::NotAVoter)
            || (event.kind == EventKind::RequestedVote && is_in_period);
        let max_interval =
            if event.kind == EventKind::NoLeader { MAX_COMPLAINT_INTERVAL } else { MAX_CAMPAIGN_INTERVAL };
        if shows_no_leader && first_line.is_some_and(|line| line.at - event.last_at > max_interval) {
            break;
        }

        if shows_no_leader || (is_in_period && matches!(event.kind, EventKind::LostLeader | EventKind::SteppedDown)) {
            first_line = Some(event);
            last_line = last_line.or(first_line);
        }

        // etcd logs the lost leader after the lines of its first campaign.
        if event.kind == EventKind::LostLeader && lost_leader_at.is_none() {
            lost_leader_at = Some(event.at);
        }
        if event.kind == EventKind::SteppedDown || (event.kind == EventKind::ElectionTimeout && event.leader.is_some())
        {
            break;
        }
    }
    Some(LeaderlessPeriod { member, first_line: first_line?, last_line: last_line?, may_have_ended: ends_as_follower })
}

/// Whether the writer of `event` had a leader or needed none. `is_in_period` is set if a later line shows no leader.
fn shows_leader(cluster: &Cluster, event: &Event, is_in_period: bool, lost_leader_at: Option<Timestamp>) -> bool {
    match event.kind {
        EventKind::Follower => event.leader.is_some(),
        // In some versions of etcd's library, a pre-candidate still ignores requests under its old lease.
        EventKind::GotVoteRequest => event.detail == Detail::HasLeader && !cluster.format.logs_vote_requests,
        EventKind::WonElection | EventKind::FollowsLeader | EventKind::LeaderAnnounced | EventKind::Stopping => true,
        EventKind::PeerSilent | EventKind::LateHeartbeat | EventKind::VotersChanged => true,
        EventKind::Specific(ServerEvent::Following | ServerEvent::InSync | ServerEvent::Leading) => true,
        EventKind::PeerConnected | EventKind::PeerUnreachable
            if event.detail == Detail::SentAsLeader && !is_in_period =>
        {
            event.kind == EventKind::PeerConnected || event.is_refused
        }
        _ => lost_leader_at.is_some_and(|at| event.at < at - SECOND),
    }
}

/// Whether there may have been a leader between two lines, because the losers of an election log no result.
fn may_hide_leader(cluster: &Cluster, earlier: &Event, later: &Event) -> bool {
    let election_time = cluster.format.server.map_or(0, |server| server.elects_within_us);
    election_time > 0 && later.kind != EventKind::NoLeader && later.at - earlier.last_at > election_time
}

/// Returns the members that know no leader at the end, excluding those that merely missed the last election.
pub(super) fn leaderless_periods<'a>(
    cluster: &'a Cluster,
    last_leadership: Option<&LeaderTerm>,
) -> Vec<LeaderlessPeriod<'a>> {
    let earliest_end = match last_leadership {
        Some(leadership) => leadership.ended_at.unwrap_or(leadership.started_at + SECOND),
        None => Timestamp::MIN,
    };
    let periods = (0..cluster.members.len()).filter_map(|member| final_period(cluster, member));
    periods.filter(|period| period.end() >= earliest_end).collect()
}

/// Explains why the logs end without a leader. The advice is empty if no consensus message gives a reason.
pub(super) fn explain_missing_leader(
    cluster: &Cluster,
    leaders: &[LeaderTerm],
    is_partial: bool,
    quotes: &mut Quotes,
) -> Option<Leaderless> {
    let last_leader_end = match leaders.last() {
        Some(leadership) => leadership.ended_at?,
        None => Timestamp::MIN,
    };
    let (periods, earliest_start) = adjoining_periods(cluster, leaders)?;
    let start = earliest_start.max(last_leader_end);
    let end = periods.iter().map(|period| last_time_without_leader(cluster, period)).max()?.max(start);

    // The most significant reason selects the member that the explanation is about.
    let system = System::detect(cluster);
    let mut facts: Vec<_> = periods.iter().flat_map(|period| member_facts(cluster, period, start, &system)).collect();
    facts.extend(describe_vote_rejections(cluster, start));
    let reasons = facts.iter().filter_map(|fact| Some((fact.member, fact.reason.as_ref()?)));
    let most_significant = reasons.rev().max_by_key(|(_, reason)| reason.significance);
    let main_member = most_significant.map(|(member, _)| member);
    let main_reason = most_significant.map(|(_, reason)| reason);
    let period = periods.iter().find(|period| Some(period.member) == main_member).unwrap_or(&periods[0]);

    let length = end - start;
    let period_text = if cluster.is_untimed {
        String::new()
    } else if length < SECOND {
        format!(" at {}", cluster.format_time(start))
    } else if is_partial && period.first_line.is_coarse && length < MAX_DETECTION_TIME {
        format!(" for about {} or more", format_duration(length))
    } else if is_partial || leaders.is_empty() {
        format!(" for at least {}", format_duration(length))
    } else {
        format!(" for {}", format_duration(length))
    };

    let campaigns = facts.iter().find(|fact| fact.member == period.member)?;
    let mut explanation = format!("No leader{period_text}: {}", campaigns.text);

    let mut advice = String::new();
    if let Some(reason) = main_reason {
        let clause = match reason.clause.strip_prefix(cluster.name(period.member)) {
            Some(predicate) if predicate.starts_with(' ') => format!("it{predicate}"),
            _ => reason.clause.clone(),
        };
        explanation = format!("{}, and {clause}.", explanation.trim_end_matches('.'));
        advice.clone_from(&reason.advice);
        // The ranking of two errors is only a guess, so the second gets its advice too.
        if let Some(second) = second_reason(&facts, period.member, reason) {
            advice += &format!(" {}", second.advice);
        }
    }

    if periods.iter().all(|period| period.may_have_ended) {
        explanation += " It may have found a leader afterwards.";
    } else if others_may_have_quorum(cluster, &periods, start, is_partial) && !is_in_every_quorum(cluster, period) {
        explanation += if cluster.is_excerpt() {
            " Any member without lines here may have a leader."
        } else {
            " The others may have a leader."
        };
    }

    let mut nearby_warnings =
        cluster.warnings.most_severe_between(start - MAX_DETECTION_TIME, start + MAX_DETECTION_TIME);
    nearby_warnings.retain(|line| facts.iter().flat_map(|fact| &fact.lines).all(|quoted| quoted.text != line.text));
    if !nearby_warnings.is_empty() {
        let text = "Other notable lines appear nearby.".to_owned();
        facts.push(MemberFinding { member: period.member, text, lines: nearby_warnings, reason: None });
    }

    let mut quoted_facts = Vec::new();
    for fact in facts {
        quoted_facts.push(Fact { lane: lane_id(fact.member), text: fact.text, lines: quotes.quote_all(fact.lines) });
    }
    Some(Leaderless { since: start, explanation, facts: quoted_facts, advice })
}

/// Returns the members' periods that together form the last one without a leader, ordered by member, and its start.
fn adjoining_periods<'a>(
    cluster: &'a Cluster,
    leaders: &[LeaderTerm],
) -> Option<(Vec<LeaderlessPeriod<'a>>, Timestamp)> {
    let mut candidates = leaderless_periods(cluster, leaders.last());
    // A single campaign that ends in the follower state is just a lost election.
    candidates
        .retain(|period| !period.may_have_ended || leaders.is_empty() || period.end() > period.first_line.at + SECOND);
    candidates.sort_by_key(|period| Reverse(period.end()));

    // There may have been a leader between the end of one log and the first campaign in another.
    let mut start = candidates.first()?.first_line.at;
    let mut adjoining = Vec::new();
    for period in candidates {
        if period.end() >= start - MAX_DETECTION_TIME {
            start = start.min(period.first_line.at);
            adjoining.push(period);
        }
    }
    adjoining.sort_by_key(|period| period.member);
    Some((adjoining, start))
}

/// Returns the end of the member's log, unless it may have found a leader before that.
fn last_time_without_leader(cluster: &Cluster, period: &LeaderlessPeriod) -> Timestamp {
    match cluster.members[period.member].log {
        Some(log) if !period.may_have_ended => log.end,
        _ => period.end(),
    }
}

/// Returns the most significant error of `member` that ranks below `main_reason`.
fn second_reason<'f>(facts: &'f [MemberFinding], member: MemberIndex, main_reason: &Reason) -> Option<&'f Reason> {
    let lower_errors = Significance::Rejected..main_reason.significance;
    let reasons = facts.iter().filter(|fact| fact.member == member).filter_map(|fact| fact.reason.as_ref());
    reasons.filter(|reason| lower_errors.contains(&reason.significance)).max_by_key(|reason| reason.significance)
}

/// Whether the members that are neither leaderless nor down, or that the logs do not mention, may form a quorum.
fn others_may_have_quorum(cluster: &Cluster, periods: &[LeaderlessPeriod], start: Timestamp, is_partial: bool) -> bool {
    let is_leaderless = |member: MemberIndex| periods.iter().any(|period| period.member == member);
    let other_count = (0..cluster.members.len())
        .filter(|&member| !is_leaderless(member) && !is_down(cluster, member, periods, start))
        .count();
    let min_cluster_size = if is_partial { 3 } else { 2 };
    2 * other_count >= cluster.members.len() || cluster.members.len() < min_cluster_size
}

/// Whether `member` refuses the connections of a leaderless member, or its log ends with a shutdown.
fn is_down(cluster: &Cluster, member: MemberIndex, periods: &[LeaderlessPeriod], start: Timestamp) -> bool {
    let refuses_connections = periods.iter().any(|period| {
        unreachable_peers(cluster, period.member, start).get(&member).is_some_and(|line| line.is_refused)
    });
    let last_line = cluster.events_before(member, Timestamp::MAX).next();
    refuses_connections || last_line.is_some_and(|line| line.kind == EventKind::Stopping)
}

/// Whether the member is one of only two voters.
fn is_in_every_quorum(cluster: &Cluster, period: &LeaderlessPeriod) -> bool {
    let events: Vec<&Event> = cluster.events_since(period.member, period.first_line.at).collect();
    facts::infer_voters(cluster, period, &events)
        .is_some_and(|voters| voters.len() == 2 && voters.contains(&period.member))
}

/// Diagnoses each member that has no leader although the others have one.
pub(super) fn diagnose_stuck_members<'a>(
    cluster: &'a Cluster,
    last_leadership: Option<&LeaderTerm>,
) -> Vec<Diagnosis<'a>> {
    let system = System::detect(cluster);
    let mut diagnoses = Vec::new();
    for period in leaderless_periods(cluster, last_leadership).iter().filter(|period| !period.may_have_ended) {
        let mut facts = member_facts(cluster, period, period.first_line.at, &system);
        facts.extend(
            describe_vote_rejections(cluster, period.first_line.at)
                .into_iter()
                .filter(|fact| fact.member == period.member),
        );
        let reasons = facts.iter().filter_map(|fact| Some((fact, fact.reason.as_ref()?)));
        let Some((main_fact, reason)) = reasons.max_by_key(|(_, reason)| reason.significance) else { continue };

        let campaigns = &facts[0];
        let explanation = format!("{} {}", campaigns.text, main_fact.text);
        let lines = campaigns.lines.iter().chain(&main_fact.lines).copied().map(Some);
        diagnoses.push(Diagnosis {
            finding: Finding::new(Cause::Unknown, false, explanation, lines),
            advice: reason.advice.clone(),
        });
    }
    diagnoses
}

/// Like [`diagnose_stuck_members`], but only describes each member's campaigns, so it needs no line that gives a
/// reason.
pub(super) fn diagnose_members_without_leader<'a>(
    cluster: &'a Cluster,
    last_leadership: Option<&LeaderTerm>,
) -> Vec<Diagnosis<'a>> {
    let mut diagnoses = Vec::new();
    for period in leaderless_periods(cluster, last_leadership).iter().filter(|period| !period.may_have_ended) {
        let events: Vec<&Event> = cluster.events_since(period.member, period.first_line.at).collect();
        let fact = facts::describe_campaigns(cluster, period, &events);
        let name = cluster.name(period.member);
        diagnoses.push(Diagnosis {
            finding: Finding::new(Cause::Unknown, false, fact.text, fact.lines.into_iter().map(Some)),
            advice: format!("Check that the leader lists {name} as a member, and can reach it on the peer port."),
        });
    }
    diagnoses
}

/// Diagnoses each candidate whose vote requests were rejected after the last election. Unless `includes_logged` is
/// set, only those whose log is missing.
pub(super) fn diagnose_rejected_candidates<'a>(
    cluster: &'a Cluster,
    last_leadership: Option<&LeaderTerm>,
    includes_logged: bool,
) -> Vec<Diagnosis<'a>> {
    let start = match last_leadership {
        Some(leadership) if leadership.is_win_logged => leadership.started_at + MAX_DETECTION_TIME,
        _ => Timestamp::MIN,
    };

    let mut diagnoses = Vec::new();
    for fact in describe_vote_rejections(cluster, start) {
        let has_won = last_leadership.is_some_and(|leadership| leadership.leader == fact.member);
        if has_won || (cluster.has_log(fact.member) && !includes_logged) {
            continue;
        }
        let Some(reason) = fact.reason else { continue };
        let explanation = format!("{} campaigned, and {}", cluster.name(fact.member), fact.text);
        let lines = fact.lines.into_iter().map(Some);
        diagnoses.push(Diagnosis {
            finding: Finding::new(Cause::Unknown, false, explanation, lines),
            advice: reason.advice,
        });
    }
    diagnoses
}
