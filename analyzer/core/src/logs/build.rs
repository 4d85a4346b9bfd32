//! Builds a cluster's analysis: leaderships and their endings, marks, arrows, values, checks, and missing information.

use std::collections::{BTreeMap, BTreeSet};

use super::advice::{advice, log_request, next_evidence};
use super::cluster::{Cluster, WRITER};
use super::detail::Detail;
use super::event::{Event, EventKind, Failure, MemberIndex, Priority};
use super::graph::Sides;
use super::incident::{BEFORE, Incident, MAX_READ};
use super::leaders::{self, LeaderTerm};
use super::record::Layout;
use super::servers::ServerEvent;
use super::stamp::SECOND;
use super::system::System;
use super::votes::{causes_first, voters};
use super::{cause, coverage, impairments, leaderless, roles, warnings};
use crate::time::{count, duration};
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

pub(super) fn lane(who: MemberIndex) -> LaneId {
    LaneId(who as u32)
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
    pub fn all<'e>(&mut self, events: impl IntoIterator<Item = &'e Event>) -> Vec<LineId> {
        let mut events: Vec<&Event> = events.into_iter().collect();
        events.sort_by_key(|event| (event.at, event.source, event.number));
        events.dedup_by(|a, b| (a.source, a.number, &a.text) == (b.source, b.number, &b.text));
        let quote = |event: &Event| {
            let file = self.files[event.source];
            // One line may hold two records.
            *self.ids.entry((file, event.number, event.text.clone())).or_insert_with(|| {
                self.lines.push(Line { file: file as u32, number: event.number, text: event.text.to_string() });
                LineId(self.lines.len() as u32 - 1)
            })
        };
        events.into_iter().map(quote).collect()
    }
}

pub(super) fn build(cluster: &Cluster, analysis: &mut Analysis) {
    let logs = || cluster.members.iter().filter_map(|member| member.log);
    analysis.begin = logs().map(|(first, _)| first).min().unwrap_or(0);
    analysis.end = logs().map(|(_, last)| last).max().unwrap_or(0);
    analysis.lanes = cluster.members.iter().map(|member| member.lane.clone()).collect();
    if cluster.reader.layouts.contains(&Layout::Log4j) {
        // A ZooKeeper server has two ports. Its address here has the quorum port, whichever its lines have.
        for address in analysis.lanes.iter_mut().filter_map(|lane| lane.address.as_mut()) {
            address.truncate(address.rfind(':').unwrap_or(address.len()));
        }
    }
    let mut quotes = Quotes::new(cluster);
    let leaders = leaders::find(cluster);
    let deaths = leaderships(cluster, &leaders, &mut quotes, analysis);
    roles::add_spans(cluster, &leaders, &deaths, &mut quotes, analysis);
    for sync in cluster.events.iter().rev().filter(|event| event.kind == EventKind::SlowSync).take(MAX_MARKS) {
        let text = format!("sync took {}", duration(sync.duration));
        analysis.spans.push(fault(
            sync.me,
            (sync.at - sync.duration).max(analysis.begin),
            sync.at,
            text,
            quotes.all([sync]),
        ));
    }
    analysis.spans.sort_by_key(|span| span.from);
    analysis.marks = marks(cluster, &mut quotes);
    analysis.arrows = votes(cluster, &mut quotes);
    analysis.values = values(cluster);
    analysis.values.extend(voters(cluster, analysis.begin));
    analysis.values.sort_by_key(|value| value.at);
    analysis.checks.extend(election_safety(cluster, &leaders, &mut quotes));
    analysis.coverage = coverage::caveat(cluster, analysis.files.len());
    analysis.leaderless = leaderless::explain(cluster, &leaders, !analysis.coverage.is_empty(), &mut quotes);
    impairments::add(cluster, &leaders, &mut quotes, analysis);
    warnings::list(cluster, &mut quotes, analysis);
    analysis.lines = quotes.lines;
    coverage::missing(cluster, &leaders, analysis);
    analysis.to_settle = next_evidence(cluster, &leaders, analysis);

    let endings = analysis.leaders.iter_mut().filter_map(|led| led.ending.as_mut()).map(|it| &mut it.explanation);
    let leaderless = analysis
        .leaderless
        .iter_mut()
        .flat_map(|it| it.facts.iter_mut().map(|fact| &mut fact.text).chain([&mut it.explanation, &mut it.next]));
    let marks = analysis.marks.iter_mut().map(|mark| &mut mark.text);
    endings.chain(leaderless).chain(marks).chain(&mut analysis.missing).for_each(capitalize);
}

fn fault(who: MemberIndex, from: Timestamp, until: Timestamp, text: String, lines: Vec<LineId>) -> Span {
    Span { lane: lane(who), from: from.min(until), until, kind: SpanKind::Fault, term: None, text, lines }
}

/// Adds the leaderships to the analysis. Returns the times at which leaders were found to have exited.
fn leaderships(
    cluster: &Cluster,
    leaders: &[LeaderTerm],
    quotes: &mut Quotes,
    analysis: &mut Analysis,
) -> Vec<(MemberIndex, Timestamp)> {
    let lease = cluster.events.iter().filter(|event| event.kind == EventKind::Silent).map(|event| event.duration).min();
    let (mut deaths, skipped) = (Vec::new(), leaders.len().saturating_sub(MAX_ENDINGS));
    let system = System::of(cluster);
    if skipped > 0 {
        analysis.problems.push(format!(
            "Only the last {MAX_ENDINGS} leader changes were diagnosed; open a shorter period for the others."
        ));
    }
    for (n, led) in leaders.iter().enumerate() {
        let ending = led.until.filter(|_| n >= skipped).map(|until| {
            let incident = Incident::new(cluster, led, leaders.get(n + 1).filter(|next| next.life == led.life), until);
            let found = cause::explain(&incident, lease);
            let next = advice(&incident, &found, &system);
            if !found.sure {
                analysis.to_settle = log_request(&incident, &found).unwrap_or_else(|| next.clone());
            }
            let lines =
                quotes.all(found.lines.into_iter().chain(incident.missed.is_none().then_some(led.own_end).flatten()));
            match found.fault {
                Some((from, ..))
                    if matches!(found.cause, Cause::ProcessEnded | Cause::FatalError | Cause::DiskFull) =>
                {
                    deaths.push((led.leader, from))
                }
                Some((from, until, text)) => {
                    analysis.spans.push(fault(led.leader, from.max(analysis.begin), until, text, lines.clone()))
                }
                None => {}
            }
            let mut nearby = quotes
                .all(cluster.warnings.nearby((incident.onset - BEFORE / 2).max(led.from), incident.lost + SECOND));
            nearby.retain(|line| !lines.contains(line));
            let sides = found.sides.as_ref().map(Sides::lanes).unwrap_or_default();
            Ending { cause: found.cause, sure: found.sure, explanation: found.explanation, next, lines, sides, nearby }
        });
        let lines = quotes.all([led.line]);
        analysis.leaders.push(Leadership {
            term: led.term,
            leader: lane(led.leader),
            from: led.from,
            until: led.until,
            lines,
            ending,
        });
    }
    deaths
}

/// Returns the mark kind and text for an event, or `None` if the timeline does not show it.
fn sentence(cluster: &Cluster, event: &Event) -> Option<(MarkKind, String)> {
    let (me, took) = (cluster.name(event.me), duration(event.duration));
    let peer = event.peer.map_or("another member", |peer| cluster.name(peer));
    let term = event.term.map(|term| format!(" in term {term}")).unwrap_or_default();
    Some(match event.kind {
        EventKind::Started => (MarkKind::Process, format!("{me} started.")),
        EventKind::Stopping => (MarkKind::Process, format!("{me} began shutting down.")),
        EventKind::PreCandidate => (MarkKind::Election, format!("{me} requested pre-votes.")),
        EventKind::Candidate => (MarkKind::Election, format!("{me} started an election{term}.")),
        EventKind::Won => (MarkKind::Election, format!("{me} won the election{term}.")),
        EventKind::Voted => (MarkKind::Election, format!("{me} voted for {peer}{term}.")),
        EventKind::GotVoteRequest => (
            MarkKind::Election,
            match event.detail {
                Detail::Granted => format!("{me} granted {peer} a pre-vote."),
                Detail::HasLeader => format!("{me} did not vote for {peer} because it has a leader."),
                Detail::LogBehind => format!("{me} rejected a vote request from {peer}, whose log is behind."),
                Detail::NonMember => {
                    format!("{me} rejected a vote request from {peer}, which is not among its voters.")
                }
                _ => format!("{me} rejected a vote request from {peer}."),
            },
        ),
        EventKind::SteppedDown => (MarkKind::Election, format!("{me} stepped down without a quorum.")),
        EventKind::Transferring => (MarkKind::Election, format!("{me} transferred leadership to {peer}.")),
        EventKind::TakesOver => (MarkKind::Election, format!("{me} was asked to take over leadership.")),
        EventKind::TimedOut if event.leader.is_none() && cluster.lacks_info(event.me) => {
            (MarkKind::Election, format!("{me} timed out and started an election."))
        }
        EventKind::TimedOut | EventKind::LostLeader => {
            let leader = cluster.name(event.leader.filter(|&leader| leader != event.me)?);
            (MarkKind::Election, format!("{me} lost its leader {leader}."))
        }
        EventKind::Silent => (MarkKind::Contact, format!("{me} had not heard from {peer} for {took}.")),
        EventKind::Unreachable => match event.failure {
            Failure::Closed => (MarkKind::Contact, format!("{me} found its connection to {peer} closed or refused.")),
            Failure::TimedOut if event.is_unroutable() => (MarkKind::Contact, format!("{me} had no route to {peer}.")),
            Failure::TimedOut => (MarkKind::Contact, format!("The connection from {me} to {peer} timed out.")),
            Failure::Name => (MarkKind::Contact, format!("{me} could not resolve the name of {peer}.")),
            Failure::Certificate => {
                (MarkKind::Contact, format!("TLS between {me} and {peer} failed with a certificate error."))
            }
            Failure::ClusterId => (MarkKind::Contact, format!("{me} found that {peer} has a different cluster id.")),
            Failure::Other => (MarkKind::Contact, format!("A connection from {me} to {peer} failed.")),
        },
        EventKind::Rejected => match event.failure {
            Failure::Certificate => {
                (MarkKind::Contact, format!("A connection to {me} failed with a TLS certificate error."))
            }
            Failure::ClusterId => (MarkKind::Contact, format!("{me} rejected a request with a different cluster id.")),
            Failure::Closed | Failure::TimedOut | Failure::Name | Failure::Other => return None,
        },
        EventKind::VoteRejected => (MarkKind::Election, format!("{me} was denied a vote by {peer}.")),
        EventKind::NoVoter => {
            (MarkKind::Election, format!("{me} did not start an election because {}.", event.abstention()))
        }
        EventKind::NoLeader => (MarkKind::Election, format!("{me} had no leader.")),
        EventKind::Announced if event.leader.is_none() => {
            (MarkKind::Election, format!("{me} learned of a new leader."))
        }
        EventKind::GotPreVote
        | EventKind::Tally
        | EventKind::Announced
        | EventKind::Resigned
        | EventKind::LowerTerm => return None,
        EventKind::Reached => (MarkKind::Contact, format!("{me} reached {peer} again.")),
        EventKind::SlowSync => (MarkKind::Slow, format!("The disk of {me} took {took} to sync.")),
        EventKind::LateHeartbeat => (MarkKind::Slow, format!("{me} sent a heartbeat {took} late.")),
        EventKind::SlowRequest if event.duration == 0 => (MarkKind::Slow, format!("A request on {me} took too long.")),
        EventKind::SlowRequest => (MarkKind::Slow, format!("A request on {me} took too long: {took}.")),
        EventKind::Drift => (MarkKind::Step, format!("{me} found the clock of {peer} off by {took}.")),
        EventKind::ClockJump => (MarkKind::Step, format!("The clock of {me} jumped back by {took}.")),
        EventKind::Voters | EventKind::Configured => {
            (MarkKind::Members, format!("The voters became {}.", cluster.names(event.voters.iter().copied())))
        }
        EventKind::Added => (MarkKind::Members, format!("{peer} was added.")),
        EventKind::Removed => (MarkKind::Members, format!("{peer} was removed.")),
        EventKind::RemovedSelf => (MarkKind::Members, format!("{me} was removed.")),
        EventKind::SnapshotSaved => (MarkKind::Snapshot, format!("{me} saved a snapshot.")),
        EventKind::SnapshotSent => (MarkKind::Snapshot, format!("{me} sent a snapshot to {peer}.")),
        EventKind::SnapshotInstalled => (MarkKind::Snapshot, format!("{me} installed a snapshot.")),
        EventKind::Specific(ServerEvent::Following) => {
            let after = search_time(cluster, event).map(|time| format!(" after {}", duration(time)));
            (MarkKind::Election, format!("{me} {FOUND_LEADER}{}.", after.unwrap_or_default()))
        }
        EventKind::Specific(sign) => return sign.sentence(event, me, peer),
        EventKind::Names
        | EventKind::Joined
        | EventKind::Replayed
        | EventKind::Initialised
        | EventKind::TransferBegun => return None,
        EventKind::Follower | EventKind::Follows | EventKind::HigherTerm | EventKind::StopsSending => return None,
        EventKind::Campaign
        | EventKind::PreVoteWon
        | EventKind::RequestedVote
        | EventKind::GotVote
        | EventKind::Leads => return None,
    })
}

/// Returns how long the writer of `found` had been looking for a leader, if its log shows the start of that search.
fn search_time(cluster: &Cluster, found: &Event) -> Option<i64> {
    if cluster.is_untimed || found.coarse {
        return None;
    }
    let earlier = cluster.before(found.me, found.at).take(MAX_READ);
    let mut search = earlier.take_while(|event| event.kind != found.kind || found.at - event.at < SECOND);
    let start = search.find(|event| event.kind == EventKind::Specific(ServerEvent::NotLeader))?;
    Some(found.at - start.at)
}

/// Returns the events worth a mark: each shutdown and membership change once, and a connection only after a failure.
fn notable_events(cluster: &Cluster) -> Vec<&Event> {
    let (mut lost, mut changes, mut voters) = (BTreeSet::new(), BTreeSet::new(), None);
    let mut stopping = BTreeSet::new();
    let is_news = |event: &&Event| match event.kind {
        EventKind::Stopping => stopping.insert(event.me),
        EventKind::Started => {
            stopping.remove(&event.me);
            true
        }
        EventKind::Silent | EventKind::Unreachable => {
            lost.insert((event.me, event.peer));
            true
        }
        EventKind::Reached => lost.remove(&(event.me, event.peer)),
        EventKind::Added | EventKind::Removed => changes.insert((event.kind, event.peer)),
        // ZooKeeper logs this twice in a row.
        EventKind::Specific(ServerEvent::Following) => {
            let next = cluster.since(event.me, event.at + 1).next();
            next.is_none_or(|next| next.kind != event.kind || next.at - event.at >= SECOND)
        }
        EventKind::Configured => true,
        EventKind::Voters => {
            let now = BTreeSet::from_iter(event.voters.iter().copied());
            voters.replace(now.clone()).is_some_and(|before| before != now)
        }
        _ => true,
    };
    cluster.events.iter().filter(is_news).filter(|event| sentence(cluster, event).is_some()).collect()
}

fn marks(cluster: &Cluster, quotes: &mut Quotes) -> Vec<Mark> {
    let news = notable_events(cluster);
    // Each group of merged events: its first timestamp, its slowest event and its count.
    let mut folds: Vec<(Timestamp, &Event, u32)> = Vec::new();
    for width in MERGE_WINDOWS {
        let mut open = BTreeMap::<_, usize>::new();
        folds.clear();
        for &event in &news {
            let single = width == MERGE_WINDOWS[0]
                && event.kind.priority() == Priority::Essential
                && event.kind != EventKind::PreCandidate;
            let key = (event.me, event.kind, event.peer, event.failure, event.detail);
            match open.get(&key).map(|&n| &mut folds[n]).filter(|fold| !single && event.at - fold.0 < width) {
                Some((_, worst, count)) => {
                    *count = count.saturating_add(event.count);
                    *worst = if event.duration > worst.duration { event } else { worst };
                }
                None => {
                    open.insert(key, folds.len());
                    folds.push((event.at, event, event.count));
                }
            }
        }
        if folds.len() <= MAX_MARKS {
            break;
        }
    }
    for instant in folds.chunk_by_mut(|one, other| one.0 == other.0) {
        causes_first(instant, |fold| fold.1);
    }
    let mark = |(at, event, count): (Timestamp, &Event, u32)| {
        let (kind, text) = sentence(cluster, event)?;
        Some(Mark { lane: Some(lane(event.me)), at, kind, text, count, lines: quotes.all([event]) })
    };
    folds.into_iter().filter_map(mark).collect()
}

/// Returns one arrow per vote. If only the candidate logged the vote, the arrow starts when it began campaigning.
fn votes(cluster: &Cluster, quotes: &mut Quotes) -> Vec<Arrow> {
    let (mut votes, mut stood) = (BTreeMap::<_, [Option<&Event>; 2]>::new(), BTreeMap::new());
    for event in &cluster.events {
        match (event.kind, event.peer.filter(|&peer| peer != event.me)) {
            (EventKind::Candidate, _) => _ = stood.insert((event.me, event.term), event.at),
            (EventKind::Voted, Some(candidate)) => {
                votes.entry((event.term, event.me, candidate)).or_default()[0] = Some(event)
            }
            (EventKind::GotVote, Some(voter)) => {
                votes.entry((event.term, voter, event.me)).or_default()[1] = Some(event)
            }
            _ => {}
        }
    }
    let arrow = |((term, voter, candidate), [cast, got]): (_, [Option<&Event>; 2])| {
        let sent = cast.map(|cast| cast.at).or(stood.get(&(candidate, term)).copied()).or(got.map(|got| got.at))?;
        let (received, lines) = (got.map(|got| got.at.max(sent)), quotes.all(cast.into_iter().chain(got)));
        Some(Arrow {
            from: lane(voter),
            to: lane(candidate),
            sent,
            received,
            is_lost: false,
            text: "vote".to_owned(),
            lines,
        })
    };
    let mut arrows: Vec<Arrow> = votes.into_iter().filter_map(arrow).collect();
    arrows.sort_by_key(|arrow| arrow.sent);
    arrows
}

fn values(cluster: &Cluster) -> Vec<Value> {
    let (mut values, mut known) = (Vec::new(), BTreeMap::new());
    for event in &cluster.events {
        let (term, index, commit) = match event.kind {
            EventKind::Started => (event.term, event.index, event.commit),
            EventKind::SnapshotSaved => (None, None, event.index),
            EventKind::SnapshotInstalled => (None, event.index, event.index),
            EventKind::RequestedVote | EventKind::Voted | EventKind::GotVoteRequest => (None, event.index, None),
            EventKind::TimedOut | EventKind::TakesOver | EventKind::Transferring => (event.old_term, None, None),
            EventKind::Follower | EventKind::Follows | EventKind::Candidate | EventKind::Won => {
                (event.term, None, None)
            }
            _ => continue,
        };
        for (name, number) in [("term", term), ("last_index", index), ("commit", commit)] {
            if let Some(number) = number.filter(|&number| known.insert((event.me, name), number) != Some(number)) {
                values.push(Value {
                    lane: Some(lane(event.me)),
                    at: event.at,
                    name: name.to_owned(),
                    value: number.to_string(),
                });
            }
        }
    }
    values
}

/// Checks that each term has at most one leader (Raft paper, Figure 3). Concurrent leaders of different terms are
/// allowed.
fn election_safety(cluster: &Cluster, leaders: &[LeaderTerm], quotes: &mut Quotes) -> Option<Check> {
    let terms = leaders.iter().filter(|led| led.term.is_some()).count();
    let mut check = Check {
        name: "election safety".to_owned(),
        holds: Some(true),
        text: String::new(),
        at: None,
        lines: Vec::new(),
    };
    check.text = format!("The logs show a leader in {}, and never two in one term.", count(terms, "term"));
    let mut pairs = leaders.iter().zip(leaders.iter().skip(1));
    if let Some((a, b, term)) =
        pairs.find_map(|(a, b)| Some((a, b, a.term.filter(|_| (a.life, a.term) == (b.life, b.term))?)))
    {
        let names = cluster.names([a.leader, b.leader]);
        check.text = format!(
            "{names} both led term {term}. Check that the files are from the same cluster and that no member lost \
             its data."
        );
        (check.holds, check.at, check.lines) = (Some(false), Some(b.from), quotes.all([a.line, b.line]));
    }
    (terms > 0).then_some(check)
}

/// Capitalizes the placeholder [`WRITER`] at the start of a sentence. Real names keep their case.
pub(crate) fn capitalize(text: &mut String) {
    let starts = text.match_indices(WRITER).map(|(at, _)| at).filter(|&at| at == 0 || text[..at].ends_with(". "));
    for at in starts.collect::<Vec<_>>() {
        text.replace_range(at..=at, "T");
    }
}
