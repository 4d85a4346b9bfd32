//! Builds a cluster's analysis: leaderships and their endings, marks, arrows, values, checks, and missing information.

use std::collections::{BTreeMap, BTreeSet};

use quorumscope_lab::text::pluralize;

use super::advice::{advice_for_finding, confirmation_advice, missing_log_advice};
use super::cluster::{Cluster, UNNAMED_WRITER};
use super::detail::Detail;
use super::downtime::Downtimes;
use super::event::{Event, EventKind, Failure, MemberIndex, Priority};
use super::graph::PartitionSides;
use super::incident::{Incident, MAX_DETECTION_TIME, MAX_SCANNED_EVENTS};
use super::leaders::{self, LeaderTerm};
use super::record::Layout;
use super::servers::ServerEvent;
use super::stamp::SECOND;
use super::system::System;
use super::votes::{sort_causes_first, voter_changes};
use super::{cause, coverage, impairments, leaderless, outage, roles, warnings};
use crate::time::{format_duration, format_time_of_day};
use crate::{
    Analysis, Arrow, Cause, Check, Ending, LaneId, Leadership, Line, LineId, Mark, MarkKind, Span, SpanKind, Timestamp,
    Value,
};

/// The maximum number of marks, about one per pixel and lane on a wide screen. The merge window widens until they fit.
const MAX_MARKS: usize = 5000;
/// The maximum number of leader changes diagnosed, latest first. Each costs a search and about a kilobyte of text.
const MAX_ENDINGS: usize = 2000;
/// The successive window widths within which similar marks are merged.
const MERGE_WINDOWS: [i64; 6] = [10 * SECOND, 60 * SECOND, 600 * SECOND, 3600 * SECOND, 86_400 * SECOND, i64::MAX];

/// The words of the mark for a member that follows a leader without naming it.
pub(crate) const FOUND_LEADER: &str = "found a leader";

pub(super) fn lane_id(member: MemberIndex) -> LaneId {
    LaneId(member as u32)
}

/// The time at which the process of a leader was found to have exited.
pub(super) struct LeaderExit {
    pub leader: MemberIndex,
    pub at: Timestamp,
}

/// The deduplicated lines that the analysis quotes.
pub(super) struct Quotes<'a> {
    files: &'a [usize],
    ids: BTreeMap<(usize, u64, Box<str>), LineId>,
    pub lines: Vec<Line>,
}

impl<'a> Quotes<'a> {
    pub fn new(cluster: &'a Cluster) -> Self {
        Self { files: &cluster.files, ids: BTreeMap::new(), lines: Vec::new() }
    }

    /// Quotes the lines of `events` in chronological order.
    pub fn quote_all<'e>(&mut self, events: impl IntoIterator<Item = &'e Event>) -> Vec<LineId> {
        let mut events: Vec<&Event> = events.into_iter().collect();
        events.sort_by_key(|event| (event.at, event.source, event.line_number));
        events.dedup_by(|a, b| (a.source, a.line_number, &a.text) == (b.source, b.line_number, &b.text));
        events.into_iter().map(|event| self.quote_event(event)).collect()
    }

    fn quote_event(&mut self, event: &Event) -> LineId {
        let file = self.files[event.source];
        // One line may hold two records, so the text is part of the key.
        let key = (file, event.line_number, event.text.clone());
        if let Some(&id) = self.ids.get(&key) {
            return id;
        }

        let id = LineId(self.lines.len() as u32);
        self.lines.push(Line { file: file as u32, number: event.line_number, text: event.text.to_string() });
        self.ids.insert(key, id);
        id
    }
}

/// Fills in `analysis` from the completed events of `cluster`.
pub(super) fn build_analysis(cluster: &Cluster, analysis: &mut Analysis) {
    let logs = || cluster.members.iter().filter_map(|member| member.log);
    analysis.begin = logs().map(|log| log.start).min().unwrap_or(0);
    analysis.end = logs().map(|log| log.end).max().unwrap_or(0);
    analysis.lanes = cluster.members.iter().map(|member| member.lane.clone()).collect();
    if cluster.format.layouts.contains(&Layout::Log4j) {
        // A ZooKeeper server has two ports. The parser maps both to the quorum port, so show neither.
        for address in analysis.lanes.iter_mut().filter_map(|lane| lane.address.as_mut()) {
            address.truncate(address.rfind(':').unwrap_or(address.len()));
        }
    }

    // The timeline.
    let mut quotes = Quotes::new(cluster);
    let downtimes = Downtimes::new(cluster);
    let leaders = leaders::find_leaderships(cluster, &downtimes);
    let exits = add_leaderships(cluster, &downtimes, &leaders, &mut quotes, analysis);
    roles::add_spans(cluster, &leaders, &exits, &mut quotes, analysis);
    for sync in cluster.events.iter().rev().filter(|event| event.kind == EventKind::SlowSync).take(MAX_MARKS) {
        let start = (sync.at - sync.duration).max(analysis.begin);
        let text = format!("sync took {}", format_duration(sync.duration));
        analysis.spans.push(fault_span(sync.writer, start, sync.at, text, quotes.quote_all([sync])));
    }

    analysis.spans.sort_by_key(|span| span.from);
    analysis.marks = build_marks(cluster, &mut quotes);
    analysis.arrows = build_vote_arrows(cluster, &mut quotes);
    analysis.values = build_values(cluster);
    analysis.values.extend(voter_changes(cluster, analysis.begin));
    analysis.values.sort_by_key(|value| value.at);

    // The findings.
    if let Some(check) = check_election_safety(cluster, &leaders, &mut quotes) {
        analysis.checks.push(check);
    }
    analysis.coverage = coverage::coverage_caveat(cluster, analysis.files.len());
    analysis.leaderless =
        leaderless::explain_missing_leader(cluster, &leaders, !analysis.coverage.is_empty(), &mut quotes);
    impairments::add_impairments(cluster, &leaders, &mut quotes, analysis);
    warnings::add_to_analysis(cluster, &mut quotes, analysis);
    analysis.lines = quotes.lines;

    coverage::list_missing_information(cluster, &leaders, analysis);
    analysis.confirmation_advice = confirmation_advice(cluster, &leaders, analysis);
    capitalize_sentences(analysis);
}

/// Applies [`capitalize_placeholder`] to every text that may start with a member's name.
fn capitalize_sentences(analysis: &mut Analysis) {
    for ending in analysis.leaders.iter_mut().filter_map(|leadership| leadership.ending.as_mut()) {
        capitalize_placeholder(&mut ending.explanation);
    }
    if let Some(leaderless) = &mut analysis.leaderless {
        for fact in &mut leaderless.facts {
            capitalize_placeholder(&mut fact.text);
        }
        capitalize_placeholder(&mut leaderless.explanation);
        capitalize_placeholder(&mut leaderless.advice);
    }

    for mark in &mut analysis.marks {
        capitalize_placeholder(&mut mark.text);
    }
    for text in &mut analysis.missing {
        capitalize_placeholder(text);
    }
}

fn fault_span(member: MemberIndex, from: Timestamp, until: Timestamp, text: String, lines: Vec<LineId>) -> Span {
    Span { lane: lane_id(member), from: from.min(until), until, kind: SpanKind::Fault, term: None, text, lines }
}

/// Adds the leaderships to the analysis. Returns the times at which leaders were found to have exited.
fn add_leaderships(
    cluster: &Cluster,
    downtimes: &Downtimes,
    leaders: &[LeaderTerm],
    quotes: &mut Quotes,
    analysis: &mut Analysis,
) -> Vec<LeaderExit> {
    let system = System::detect(cluster);
    let silences = cluster.events.iter().filter(|event| event.kind == EventKind::PeerSilent);
    let lease = silences.map(|event| event.duration).min();
    let first_diagnosed = leaders.len().saturating_sub(MAX_ENDINGS);
    if first_diagnosed > 0 {
        analysis.problems.push(format!(
            "Only the last {MAX_ENDINGS} leader changes were diagnosed; open a shorter period for the others."
        ));
    }

    let mut exits = Vec::new();
    for (index, leadership) in leaders.iter().enumerate() {
        let mut ending = None;
        let mut until = leadership.ended_at;
        if index >= first_diagnosed
            && let Some(ended_at) = leadership.ended_at
        {
            let successor = leaders.get(index + 1).filter(|successor| successor.incarnation == leadership.incarnation);
            let incident = Incident::new(cluster, downtimes, leadership, successor, ended_at);
            let mut finding = cause::diagnose_leadership_end(&incident, lease);
            let end = outage::first_evidence_of_end(&incident, &finding, ended_at);
            explain_end_time(&mut finding, end, ended_at);
            until = Some(end);
            ending = Some(record_finding(&incident, finding, end, &system, &mut exits, quotes, analysis));
        }

        let lines = quotes.quote_all([leadership.evidence]);
        analysis.leaders.push(Leadership {
            term: leadership.term,
            leader: lane_id(leadership.leader),
            from: leadership.started_at,
            until,
            lines,
            ending,
        });
    }
    exits
}

/// Adds a sentence about the time `end` of a leadership if the explanation does not account for it.
fn explain_end_time(finding: &mut cause::Finding, end: Timestamp, ended_at: Timestamp) {
    match finding.cause {
        Cause::QuorumLost if end < ended_at => {
            finding.explanation += &format!(" The quorum was lost by {}.", format_time_of_day(end));
        }
        Cause::ProcessEnded if end == ended_at && finding.stopped_at.is_none() => {
            finding.explanation += " No line shows when the process ended, so it may have led for less time.";
        }
        _ => {}
    }
}

/// Converts a finding to an [`Ending`], and records its fault as either an exit or a span. `end` is the time at which
/// the leadership ended.
fn record_finding(
    incident: &Incident,
    finding: cause::Finding,
    end: Timestamp,
    system: &System,
    exits: &mut Vec<LeaderExit>,
    quotes: &mut Quotes,
    analysis: &mut Analysis,
) -> Ending {
    let leadership = incident.leadership;
    let next_step = advice_for_finding(incident, &finding, system);
    if !finding.is_confirmed {
        analysis.confirmation_advice = missing_log_advice(incident, &finding).unwrap_or_else(|| next_step.clone());
    }

    let mut evidence: Vec<&Event> = finding.lines;
    if incident.first_loss.is_none()
        && let Some(end_line) = leadership.end_line
    {
        evidence.push(end_line);
    }

    let lines = quotes.quote_all(evidence);

    if let Some(period) = finding.fault {
        if matches!(finding.cause, Cause::ProcessEnded | Cause::FatalError | Cause::DiskFull) {
            exits.push(LeaderExit { leader: leadership.leader, at: period.start.max(end) });
        } else {
            let start = period.start.max(analysis.begin);
            analysis.spans.push(fault_span(leadership.leader, start, period.end, period.label, lines.clone()));
        }
    }

    let window_start = (incident.onset - MAX_DETECTION_TIME / 2).max(leadership.started_at);
    let mut nearby =
        quotes.quote_all(incident.cluster.warnings.most_severe_between(window_start, incident.lost_at + SECOND));
    nearby.retain(|line| !lines.contains(line));
    let sides = finding.sides.as_ref().map(PartitionSides::lanes).unwrap_or_default();
    Ending {
        cause: finding.cause,
        is_confirmed: finding.is_confirmed,
        explanation: finding.explanation,
        advice: next_step,
        lines,
        sides,
        nearby,
    }
}

/// Returns the mark kind and text for an event, or `None` if the timeline does not show it.
fn describe_event(cluster: &Cluster, event: &Event) -> Option<(MarkKind, String)> {
    let writer = cluster.name(event.writer);
    let duration_text = format_duration(event.duration);
    let peer = event.peer.map_or("another member", |peer| cluster.name(peer));
    let term = event.term.map(|term| format!(" in term {term}")).unwrap_or_default();
    Some(match event.kind {
        EventKind::Started => (MarkKind::Process, format!("{writer} started.")),
        EventKind::Stopping => (MarkKind::Process, format!("{writer} began shutting down.")),
        EventKind::PreCandidate => (MarkKind::Election, format!("{writer} requested pre-votes.")),
        EventKind::Candidate => (MarkKind::Election, format!("{writer} started an election{term}.")),
        EventKind::WonElection => (MarkKind::Election, format!("{writer} won the election{term}.")),
        EventKind::Voted => (MarkKind::Election, format!("{writer} voted for {peer}{term}.")),
        EventKind::GotVoteRequest => (
            MarkKind::Election,
            match event.detail {
                Detail::PreVoteGranted => format!("{writer} granted {peer} a pre-vote."),
                Detail::HasLeader => format!("{writer} did not vote for {peer} because it has a leader."),
                Detail::LogBehind => format!("{writer} rejected a vote request from {peer}, whose log is behind."),
                Detail::NonMember => {
                    format!("{writer} rejected a vote request from {peer}, which is not among its voters.")
                }
                _ => format!("{writer} rejected a vote request from {peer}."),
            },
        ),
        EventKind::SteppedDown => (MarkKind::Election, format!("{writer} stepped down without a quorum.")),
        EventKind::Transferring => (MarkKind::Election, format!("{writer} transferred leadership to {peer}.")),
        EventKind::AskedToTakeOver => (MarkKind::Election, format!("{writer} was asked to take over leadership.")),
        EventKind::ElectionTimeout if event.leader.is_none() && cluster.lacks_info_lines(event.writer) => {
            (MarkKind::Election, format!("{writer} timed out and started an election."))
        }
        EventKind::ElectionTimeout | EventKind::LostLeader => {
            let leader = cluster.name(event.leader.filter(|&leader| leader != event.writer)?);
            (MarkKind::Election, format!("{writer} lost its leader {leader}."))
        }
        EventKind::PeerSilent => {
            (MarkKind::Contact, format!("{writer} had not heard from {peer} for {duration_text}."))
        }
        EventKind::PeerUnreachable => match event.failure {
            Failure::Closed => {
                (MarkKind::Contact, format!("{writer} found its connection to {peer} closed or refused."))
            }
            Failure::TimedOut if event.is_unroutable() => {
                (MarkKind::Contact, format!("{writer} had no route to {peer}."))
            }
            Failure::TimedOut => (MarkKind::Contact, format!("The connection from {writer} to {peer} timed out.")),
            Failure::NameResolution => (MarkKind::Contact, format!("{writer} could not resolve the name of {peer}.")),
            Failure::Certificate => {
                (MarkKind::Contact, format!("TLS between {writer} and {peer} failed with a certificate error."))
            }
            Failure::ClusterIdMismatch => {
                (MarkKind::Contact, format!("{writer} found that {peer} has a different cluster id."))
            }
            Failure::Other => (MarkKind::Contact, format!("A connection from {writer} to {peer} failed.")),
        },
        EventKind::RejectedInbound => match event.failure {
            Failure::Certificate => {
                (MarkKind::Contact, format!("A connection to {writer} failed with a TLS certificate error."))
            }
            Failure::ClusterIdMismatch => {
                (MarkKind::Contact, format!("{writer} rejected a request with a different cluster id."))
            }
            Failure::Closed | Failure::TimedOut | Failure::NameResolution | Failure::Other => return None,
        },
        EventKind::VoteRejected => (MarkKind::Election, format!("{writer} was denied a vote by {peer}.")),
        EventKind::NotAVoter => {
            (MarkKind::Election, format!("{writer} did not start an election because {}.", event.abstention_reason()))
        }
        EventKind::NoLeader => (MarkKind::Election, format!("{writer} had no leader.")),
        EventKind::LeaderAnnounced if event.leader.is_none() => {
            (MarkKind::Election, format!("{writer} learned of a new leader."))
        }
        EventKind::GotPreVote
        | EventKind::VoteTally
        | EventKind::LeaderAnnounced
        | EventKind::Resigned
        | EventKind::LowerTerm => return None,
        EventKind::PeerConnected => (MarkKind::Contact, format!("{writer} reached {peer} again.")),
        EventKind::SlowSync => (MarkKind::Slow, format!("The disk of {writer} took {duration_text} to sync.")),
        EventKind::LateHeartbeat => (MarkKind::Slow, format!("{writer} sent a heartbeat {duration_text} late.")),
        EventKind::SlowRequest if event.duration == 0 => {
            (MarkKind::Slow, format!("A request on {writer} took too long."))
        }
        EventKind::SlowRequest => (MarkKind::Slow, format!("A request on {writer} took too long: {duration_text}.")),
        EventKind::ClockDrift => {
            (MarkKind::Step, format!("{writer} found the clock of {peer} off by {duration_text}."))
        }
        EventKind::ClockJump => (MarkKind::Step, format!("The clock of {writer} jumped back by {duration_text}.")),
        EventKind::VotersApplied | EventKind::VotersChanged => {
            (MarkKind::Members, format!("The voters became {}.", cluster.join_names(event.voters.iter().copied())))
        }
        EventKind::MemberAdded => (MarkKind::Members, format!("{peer} was added.")),
        EventKind::MemberRemoved => (MarkKind::Members, format!("{peer} was removed.")),
        EventKind::RemovedSelf => (MarkKind::Members, format!("{writer} was removed.")),
        EventKind::SnapshotSaved => (MarkKind::Snapshot, format!("{writer} saved a snapshot.")),
        EventKind::SnapshotSent => (MarkKind::Snapshot, format!("{writer} sent a snapshot to {peer}.")),
        EventKind::SnapshotInstalled => (MarkKind::Snapshot, format!("{writer} installed a snapshot.")),
        EventKind::Specific(ServerEvent::Following) => {
            let search_note =
                leader_search_duration(cluster, event).map(|time| format!(" after {}", format_duration(time)));
            (MarkKind::Election, format!("{writer} {FOUND_LEADER}{}.", search_note.unwrap_or_default()))
        }
        EventKind::Specific(server_event) => return server_event.describe(event, writer, peer),
        EventKind::Identity
        | EventKind::JoinedGossip
        | EventKind::ReplayFinished
        | EventKind::Initialised
        | EventKind::TransferBegun => return None,
        EventKind::Follower | EventKind::FollowsLeader | EventKind::HigherTerm | EventKind::StoppedReplicating => {
            return None;
        }
        EventKind::Campaign
        | EventKind::PreVoteWon
        | EventKind::RequestedVote
        | EventKind::GotVote
        | EventKind::ActsAsLeader => return None,
    })
}

/// Returns how long the writer of `discovery` had been looking for a leader, if its log shows the start of that search.
fn leader_search_duration(cluster: &Cluster, discovery: &Event) -> Option<i64> {
    if cluster.is_untimed || discovery.is_coarse {
        return None;
    }
    let earlier_events = cluster.events_before(discovery.writer, discovery.at).take(MAX_SCANNED_EVENTS);
    let mut search =
        earlier_events.take_while(|event| event.kind != discovery.kind || discovery.at - event.at < SECOND);
    let start = search.find(|event| event.kind == EventKind::Specific(ServerEvent::NotLeader))?;
    Some(discovery.at - start.at)
}

/// Returns the events worth a mark: each shutdown and membership change once, and a connection only after a failure.
fn notable_events(cluster: &Cluster) -> Vec<&Event> {
    let mut stopping_members = BTreeSet::new();
    let mut broken_connections = BTreeSet::new();
    let mut membership_changes = BTreeSet::new();
    let mut known_voters = None;

    let mut notable = Vec::new();
    for event in &cluster.events {
        let is_new = match event.kind {
            EventKind::Stopping => stopping_members.insert(event.writer),
            EventKind::Started => {
                stopping_members.remove(&event.writer);
                true
            }
            EventKind::PeerSilent | EventKind::PeerUnreachable => {
                broken_connections.insert((event.writer, event.peer));
                true
            }
            EventKind::PeerConnected => broken_connections.remove(&(event.writer, event.peer)),
            EventKind::MemberAdded | EventKind::MemberRemoved => membership_changes.insert((event.kind, event.peer)),
            // ZooKeeper logs this twice in a row.
            EventKind::Specific(ServerEvent::Following) => {
                let next_event = cluster.events_since(event.writer, event.at + 1).next();
                next_event.is_none_or(|next| next.kind != event.kind || next.at - event.at >= SECOND)
            }
            EventKind::VotersApplied => {
                let new_voters = BTreeSet::from_iter(event.voters.iter().copied());
                let old_voters = known_voters.replace(new_voters.clone());
                old_voters.is_some_and(|old_voters| old_voters != new_voters)
            }
            _ => true,
        };

        if is_new && describe_event(cluster, event).is_some() {
            notable.push(event);
        }
    }
    notable
}

/// Similar events that share one mark.
struct EventGroup<'a> {
    /// The time of the first event.
    at: Timestamp,
    slowest: &'a Event,
    count: u32,
}

/// Returns the marks of the timeline. Similar events share a mark, so that there are at most about `MAX_MARKS`.
fn build_marks(cluster: &Cluster, quotes: &mut Quotes) -> Vec<Mark> {
    let events = notable_events(cluster);
    let mut groups = Vec::new();
    for window in MERGE_WINDOWS {
        groups = group_similar(&events, window);
        if groups.len() <= MAX_MARKS {
            break;
        }
    }

    for simultaneous in groups.chunk_by_mut(|a, b| a.at == b.at) {
        sort_causes_first(simultaneous, |group| group.slowest);
    }

    let mut marks = Vec::new();
    for EventGroup { at, slowest, count } in groups {
        if let Some((kind, text)) = describe_event(cluster, slowest) {
            marks.push(Mark {
                lane: Some(lane_id(slowest.writer)),
                at,
                kind,
                text,
                count,
                lines: quotes.quote_all([slowest]),
            });
        }
    }
    marks
}

/// Groups the similar events that come within `window` microseconds of the first one.
fn group_similar<'a>(events: &[&'a Event], window: i64) -> Vec<EventGroup<'a>> {
    let mut groups: Vec<EventGroup> = Vec::new();
    let mut latest_groups = BTreeMap::<_, usize>::new();
    for &event in events {
        // Essential events keep their own marks unless there are too many marks.
        let is_essential = event.kind.priority() == Priority::Essential && event.kind != EventKind::PreCandidate;
        let stands_alone = is_essential && window == MERGE_WINDOWS[0];
        let key = (event.writer, event.kind, event.peer, event.failure, event.detail);

        if !stands_alone
            && let Some(&index) = latest_groups.get(&key)
            && event.at - groups[index].at < window
        {
            let group = &mut groups[index];
            group.count = group.count.saturating_add(event.count);
            if event.duration > group.slowest.duration {
                group.slowest = event;
            }
        } else {
            latest_groups.insert(key, groups.len());
            groups.push(EventGroup { at: event.at, slowest: event, count: event.count });
        }
    }
    groups
}

/// The lines about one vote.
#[derive(Default)]
struct VoteLines<'a> {
    by_voter: Option<&'a Event>,
    by_candidate: Option<&'a Event>,
}

/// Returns one arrow per vote. If only the candidate logged the vote, the arrow starts when it began campaigning.
fn build_vote_arrows(cluster: &Cluster, quotes: &mut Quotes) -> Vec<Arrow> {
    // By term, voter and candidate.
    let mut votes = BTreeMap::<_, VoteLines>::new();
    let mut campaign_starts = BTreeMap::new();
    for event in &cluster.events {
        match (event.kind, event.peer) {
            (EventKind::Candidate, _) => {
                campaign_starts.insert((event.writer, event.term), event.at);
            }
            (EventKind::Voted, Some(candidate)) if candidate != event.writer => {
                votes.entry((event.term, event.writer, candidate)).or_default().by_voter = Some(event);
            }
            (EventKind::GotVote, Some(voter)) if voter != event.writer => {
                votes.entry((event.term, voter, event.writer)).or_default().by_candidate = Some(event);
            }
            _ => {}
        }
    }

    let mut arrows = Vec::new();
    for ((term, voter, candidate), VoteLines { by_voter, by_candidate }) in votes {
        let cast_at = by_voter.map(|line| line.at);
        let counted_at = by_candidate.map(|line| line.at);
        let campaign_start = campaign_starts.get(&(candidate, term)).copied();
        let Some(sent) = cast_at.or(campaign_start).or(counted_at) else { continue };
        arrows.push(Arrow {
            from: lane_id(voter),
            to: lane_id(candidate),
            sent,
            received: counted_at.map(|at| at.max(sent)),
            is_lost: false,
            text: "vote".to_owned(),
            lines: quotes.quote_all([by_voter, by_candidate].into_iter().flatten()),
        });
    }
    arrows.sort_by_key(|arrow| arrow.sent);
    arrows
}

/// Returns the changes of each member's term, last log index and commit index.
fn build_values(cluster: &Cluster) -> Vec<Value> {
    let mut values = Vec::new();
    let mut current_values = BTreeMap::new();
    for event in &cluster.events {
        let (term, last_index, commit) = match event.kind {
            EventKind::Started => (event.term, event.index, event.commit),
            EventKind::SnapshotSaved => (None, None, event.index),
            EventKind::SnapshotInstalled => (None, event.index, event.index),
            EventKind::RequestedVote | EventKind::Voted | EventKind::GotVoteRequest => (None, event.index, None),
            EventKind::ElectionTimeout | EventKind::AskedToTakeOver | EventKind::Transferring => {
                (event.old_term, None, None)
            }
            EventKind::Follower | EventKind::FollowsLeader | EventKind::Candidate | EventKind::WonElection => {
                (event.term, None, None)
            }
            _ => continue,
        };

        for (name, value) in [("term", term), ("last_index", last_index), ("commit", commit)] {
            let Some(value) = value else { continue };
            let old_value = current_values.insert((event.writer, name), value);
            if old_value != Some(value) {
                values.push(Value {
                    lane: Some(lane_id(event.writer)),
                    at: event.at,
                    name: name.to_owned(),
                    value: value.to_string(),
                });
            }
        }
    }
    values
}

/// Checks that each term has at most one leader (Raft paper, Figure 3). Concurrent leaders of different terms are
/// allowed.
fn check_election_safety(cluster: &Cluster, leaders: &[LeaderTerm], quotes: &mut Quotes) -> Option<Check> {
    let term_count = leaders.iter().filter(|leadership| leadership.term.is_some()).count();
    if term_count == 0 {
        return None;
    }

    let name = "election safety".to_owned();
    for (first, second) in leaders.iter().zip(&leaders[1..]) {
        if let Some(term) = first.term
            && first.term == second.term
            && first.incarnation == second.incarnation
        {
            let names = cluster.join_names([first.leader, second.leader]);
            let text = format!(
                "{names} both led term {term}. Check that the files are from the same cluster and that no member lost \
                 its data."
            );
            let lines = quotes.quote_all([first.evidence, second.evidence]);
            return Some(Check { name, holds: Some(false), text, at: Some(second.started_at), lines });
        }
    }

    let text = format!("The logs show a leader in {}, and never two in one term.", pluralize(term_count, "term"));
    Some(Check { name, holds: Some(true), text, at: None, lines: Vec::new() })
}

/// Capitalizes the placeholder [`UNNAMED_WRITER`] at the start of a sentence. Real names keep their case.
pub(crate) fn capitalize_placeholder(text: &mut String) {
    let offsets: Vec<usize> = text.match_indices(UNNAMED_WRITER).map(|(offset, _)| offset).collect();
    for offset in offsets {
        let starts_sentence = offset == 0 || text[..offset].ends_with(". ");
        if starts_sentence {
            text.replace_range(offset..=offset, "T");
        }
    }
}
