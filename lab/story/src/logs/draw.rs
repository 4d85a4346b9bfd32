//! Builds a cluster's story: leaderships and their endings, marks, arrows, values, checks, and missing information.

use std::collections::{BTreeMap, BTreeSet};

use super::advice::{advice, to_settle, wanted};
use super::cluster::{Cluster, WRITER};
use super::detail::Detail;
use super::event::{Event, Failure, What, Who, Worth};
use super::leaders::{self, Led};
use super::scene::Scene;
use super::stamp::SECOND;
use super::system::System;
use super::votes::{causes_first, voters};
use super::{cause, leaderless, roles};
use crate::time::{self, count, duration, of_day};
use crate::{
    Arrow, At, Axis, Cause, Check, Ending, LaneId, Leadership, Line, LineId, Mark, MarkKind, Span, SpanKind, Story,
    Value,
};

/// The maximum number of marks, about one per pixel and lane on a wide screen. The merge window widens until they fit.
const MAX_MARKS: usize = 5000;
/// The maximum number of leader changes diagnosed, latest first. Each costs a search and about a kilobyte of text.
const MAX_ENDINGS: usize = 2000;
/// The successive window widths within which similar marks are merged.
const FOLDS: [i64; 6] = [10 * SECOND, 60 * SECOND, 600 * SECOND, 3600 * SECOND, 86_400 * SECOND, i64::MAX];

pub(super) fn lane(who: Who) -> LaneId {
    LaneId(who as u32)
}

/// The deduplicated lines that the story quotes.
pub(super) struct Quotes<'a> {
    files: &'a [usize],
    ids: BTreeMap<(usize, u64, Box<str>), LineId>,
    lines: Vec<Line>,
}

impl Quotes<'_> {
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

pub(super) fn draw(cluster: &Cluster, story: &mut Story) {
    let logs = || cluster.members.iter().filter_map(|member| member.log);
    story.begin = logs().map(|(first, _)| first).min().unwrap_or(0);
    story.end = logs().map(|(_, last)| last).max().unwrap_or(0);
    story.lanes = cluster.members.iter().map(|member| member.lane.clone()).collect();
    let mut quotes = Quotes { files: &cluster.files, ids: BTreeMap::new(), lines: Vec::new() };
    let leaders = leaders::find(cluster);
    let deaths = leaderships(cluster, &leaders, &mut quotes, story);
    roles::draw(cluster, &leaders, &deaths, &mut quotes, story);
    for sync in cluster.events.iter().rev().filter(|event| event.what == What::SlowSync).take(MAX_MARKS) {
        let text = format!("sync took {}", duration(sync.took));
        story.spans.push(fault(sync.me, (sync.at - sync.took).max(story.begin), sync.at, text, quotes.all([sync])));
    }
    story.spans.sort_by_key(|span| span.from);
    story.marks = marks(cluster, &mut quotes);
    story.arrows = votes(cluster, &mut quotes);
    story.values = values(cluster);
    story.values.extend(voters(cluster, story.begin));
    story.values.sort_by_key(|value| value.at);
    story.checks.extend(election_safety(cluster, &leaders, &mut quotes));
    story.leaderless = leaderless::explain(cluster, &leaders, &mut quotes);
    missing(cluster, &leaders, story);
    story.to_settle = to_settle(cluster, &leaders, story);
    story.lines = quotes.lines;
    let endings = story.leaders.iter_mut().filter_map(|led| led.ending.as_mut()).map(|it| &mut it.explanation);
    let leaderless = story
        .leaderless
        .iter_mut()
        .flat_map(|it| it.facts.iter_mut().map(|fact| &mut fact.text).chain([&mut it.explanation]));
    let marks = story.marks.iter_mut().map(|mark| &mut mark.text);
    endings.chain(leaderless).chain(marks).chain(&mut story.missing).for_each(capitalize);
}

fn fault(who: Who, from: At, until: At, text: String, lines: Vec<LineId>) -> Span {
    Span { lane: lane(who), from: from.min(until), until, kind: SpanKind::Fault, term: None, text, lines }
}

/// Adds the leaderships to the story. Returns the times at which leaders were found to have exited.
fn leaderships(cluster: &Cluster, leaders: &[Led], quotes: &mut Quotes, story: &mut Story) -> Vec<(Who, At)> {
    let lease = cluster.events.iter().filter(|event| event.what == What::Silent).map(|event| event.took).min();
    let (mut deaths, skipped) = (Vec::new(), leaders.len().saturating_sub(MAX_ENDINGS));
    let system = System::of(cluster);
    if skipped > 0 {
        story.problems.push(format!(
            "Only the last {MAX_ENDINGS} leader changes were diagnosed; open a shorter period for the others."
        ));
    }
    for (n, led) in leaders.iter().enumerate() {
        let ending = led.until.filter(|_| n >= skipped).map(|until| {
            let scene = Scene::new(cluster, led, leaders.get(n + 1).filter(|next| next.life == led.life), until);
            let found = cause::explain(&scene, lease);
            let next = advice(&scene, &found, &system);
            if !found.sure {
                story.to_settle = wanted(&scene, &found).unwrap_or_else(|| next.clone());
            }
            let lines =
                quotes.all(found.lines.into_iter().chain(scene.missed.is_none().then_some(led.own_end).flatten()));
            match found.fault {
                Some((from, ..)) if found.cause == Cause::ProcessEnded => deaths.push((led.leader, from)),
                Some((from, until, text)) => {
                    story.spans.push(fault(led.leader, from.max(story.begin), until, text, lines.clone()))
                }
                None => {}
            }
            Ending { cause: found.cause, sure: found.sure, explanation: found.story, next, lines }
        });
        let lines = quotes.all([led.line]);
        story.leaders.push(Leadership {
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
    let (me, took) = (cluster.name(event.me), duration(event.took));
    let peer = event.peer.map_or("another member", |peer| cluster.name(peer));
    let term = event.term.map(|term| format!(" in term {term}")).unwrap_or_default();
    Some(match event.what {
        What::Started => (MarkKind::Process, format!("{me} started.")),
        What::Stopping => (MarkKind::Process, format!("{me} began shutting down.")),
        What::PreCandidate => (MarkKind::Election, format!("{me} requested pre-votes.")),
        What::Candidate => (MarkKind::Election, format!("{me} started an election{term}.")),
        What::Won => (MarkKind::Election, format!("{me} won the election{term}.")),
        What::Voted => (MarkKind::Election, format!("{me} voted for {peer}{term}.")),
        What::Heard => (
            MarkKind::Election,
            match event.detail {
                Detail::Granted => format!("{me} granted {peer} a pre-vote."),
                Detail::HasLeader => format!("{me} did not vote for {peer} because it has a leader."),
                Detail::LogBehind => format!("{me} rejected a vote request from {peer}, whose log is behind."),
                Detail::Stranger => format!("{me} rejected a vote request from {peer}, which is not among its voters."),
                _ => format!("{me} rejected a vote request from {peer}."),
            },
        ),
        What::SteppedDown => (MarkKind::Election, format!("{me} stepped down without a quorum.")),
        What::HandsOver => (MarkKind::Election, format!("{me} transferred leadership to {peer}.")),
        What::TakesOver => (MarkKind::Election, format!("{me} was asked to take over leadership.")),
        What::TimedOut | What::LostLeader => {
            let leader = cluster.name(event.leader.filter(|&leader| leader != event.me)?);
            (MarkKind::Election, format!("{me} lost its leader {leader}."))
        }
        What::Silent => (MarkKind::Contact, format!("{me} had not heard from {peer} for {took}.")),
        What::Unreachable => match event.failure {
            Failure::Closed => (MarkKind::Contact, format!("{me} found its connection to {peer} closed or refused.")),
            Failure::TimedOut => (MarkKind::Contact, format!("The connection from {me} to {peer} timed out.")),
            Failure::Name => (MarkKind::Contact, format!("{me} could not resolve the name of {peer}.")),
            Failure::Certificate => {
                (MarkKind::Contact, format!("TLS between {me} and {peer} failed with a certificate error."))
            }
            Failure::ClusterId => (MarkKind::Contact, format!("{me} found that {peer} has a different cluster id.")),
            Failure::Other => (MarkKind::Contact, format!("{me} lost its connection to {peer}.")),
        },
        What::Rejected => match event.failure {
            Failure::Certificate => {
                (MarkKind::Contact, format!("{me} rejected a connection because of a TLS certificate error."))
            }
            Failure::ClusterId => (MarkKind::Contact, format!("{me} rejected a request with a different cluster id.")),
            Failure::Closed | Failure::TimedOut | Failure::Name | Failure::Other => return None,
        },
        What::Refused => (MarkKind::Election, format!("{me} was denied a vote by {peer}.")),
        What::NoVoter => (MarkKind::Election, format!("{me} did not start an election because it is not a voter.")),
        What::NoLeader => (MarkKind::Election, format!("{me} had no leader.")),
        What::Announced if event.leader.is_none() => (MarkKind::Election, format!("{me} learned of a new leader.")),
        What::GotPreVote | What::Tally | What::Announced | What::Resigned | What::LowerTerm => return None,
        What::Reached => (MarkKind::Contact, format!("{me} reached {peer} again.")),
        What::SlowSync => (MarkKind::Slow, format!("The disk of {me} took {took} to sync.")),
        What::LateHeartbeat => (MarkKind::Slow, format!("{me} sent a heartbeat {took} late.")),
        What::SlowRequest => (MarkKind::Slow, format!("A request on {me} took too long: {took}.")),
        What::Drift => (MarkKind::Step, format!("{me} found the clock of {peer} off by {took}.")),
        What::ClockJump => (MarkKind::Step, format!("The clock of {me} jumped back by {took}.")),
        What::Voters | What::Configured => {
            (MarkKind::Members, format!("The voters became {}.", cluster.names(event.voters.iter().copied())))
        }
        What::Added => (MarkKind::Members, format!("{peer} was added.")),
        What::Removed => (MarkKind::Members, format!("{peer} was removed.")),
        What::RemovedSelf => (MarkKind::Members, format!("{me} was removed.")),
        What::SnapshotSaved => (MarkKind::Snapshot, format!("{me} saved a snapshot.")),
        What::SnapshotSent => (MarkKind::Snapshot, format!("{me} sent a snapshot to {peer}.")),
        What::SnapshotInstalled => (MarkKind::Snapshot, format!("{me} installed a snapshot.")),
        What::Sign(sign) => return sign.sentence(event, me, peer),
        What::Names | What::Joined | What::Replayed | What::Initialised | What::TransferBegun => return None,
        What::Follower | What::Follows | What::HigherTerm | What::StopsSending => return None,
        What::Campaign | What::PreVoteWon | What::Asked | What::GotVote | What::Leads => return None,
    })
}

/// Returns the events worth a mark: each shutdown and membership change once, and a connection only after a failure.
fn news(cluster: &Cluster) -> Vec<&Event> {
    let (mut lost, mut changes, mut voters) = (BTreeSet::new(), BTreeSet::new(), None);
    let mut stopping = BTreeSet::new();
    let is_news = |event: &&Event| match event.what {
        What::Stopping => stopping.insert(event.me),
        What::Started => {
            stopping.remove(&event.me);
            true
        }
        What::Silent | What::Unreachable => {
            lost.insert((event.me, event.peer));
            true
        }
        What::Reached => lost.remove(&(event.me, event.peer)),
        What::Added | What::Removed => changes.insert((event.what, event.peer)),
        What::Configured => true,
        What::Voters => {
            let now = BTreeSet::from_iter(event.voters.iter().copied());
            voters.replace(now.clone()).is_some_and(|before| before != now)
        }
        _ => true,
    };
    cluster.events.iter().filter(is_news).filter(|event| sentence(cluster, event).is_some()).collect()
}

fn marks(cluster: &Cluster, quotes: &mut Quotes) -> Vec<Mark> {
    let news = news(cluster);
    // Each group of merged events: its first timestamp, its slowest event and its count.
    let mut folds: Vec<(At, &Event, u32)> = Vec::new();
    for width in FOLDS {
        let mut open = BTreeMap::<_, usize>::new();
        folds.clear();
        for &event in &news {
            let single = width == FOLDS[0] && event.what.worth() == Worth::Plot && event.what != What::PreCandidate;
            let key = (event.me, event.what, event.peer, event.failure, event.detail);
            match open.get(&key).map(|&n| &mut folds[n]).filter(|fold| !single && event.at - fold.0 < width) {
                Some((_, worst, count)) => {
                    *count = count.saturating_add(event.count);
                    *worst = if event.took > worst.took { event } else { worst };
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
    let mark = |(at, event, count): (At, &Event, u32)| {
        let (kind, text) = sentence(cluster, event)?;
        Some(Mark { lane: Some(lane(event.me)), at, kind, text, count, lines: quotes.all([event]) })
    };
    folds.into_iter().filter_map(mark).collect()
}

/// Returns one arrow per vote. If only the candidate logged the vote, the arrow starts when it began campaigning.
fn votes(cluster: &Cluster, quotes: &mut Quotes) -> Vec<Arrow> {
    let (mut votes, mut stood) = (BTreeMap::<_, [Option<&Event>; 2]>::new(), BTreeMap::new());
    for event in &cluster.events {
        match (event.what, event.peer.filter(|&peer| peer != event.me)) {
            (What::Candidate, _) => _ = stood.insert((event.me, event.term), event.at),
            (What::Voted, Some(candidate)) => {
                votes.entry((event.term, event.me, candidate)).or_default()[0] = Some(event)
            }
            (What::GotVote, Some(voter)) => votes.entry((event.term, voter, event.me)).or_default()[1] = Some(event),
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
        let (term, index, commit) = match event.what {
            What::Started => (event.term, event.index, event.commit),
            What::SnapshotSaved => (None, None, event.index),
            What::SnapshotInstalled => (None, event.index, event.index),
            What::Asked | What::Voted | What::Heard => (None, event.index, None),
            What::TimedOut | What::TakesOver | What::HandsOver => (event.was, None, None),
            What::Follower | What::Follows | What::Candidate | What::Won => (event.term, None, None),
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
fn election_safety(cluster: &Cluster, leaders: &[Led], quotes: &mut Quotes) -> Option<Check> {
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

fn missing(cluster: &Cluster, leaders: &[Led], story: &mut Story) {
    let members = |test: &dyn Fn(Who) -> bool| cluster.names((0..cluster.members.len()).filter(|&who| test(who)));
    let has = |what: What| cluster.events.iter().any(|event| event.what == what);
    // Servers log a step-down at level WARN.
    let is_info =
        |event: &Event| (event.what.sets_role() && event.what != What::SteppedDown) || event.what == What::Follows;
    let unlogged = members(&|who| cluster.members[who].log.is_none());
    let zoneless = members(&|who| cluster.members[who].zoneless);
    let mut sentences = vec![
        (!unlogged.is_empty()).then(|| format!("The input has no log of {unlogged}; add it to confirm the causes.")),
        (!zoneless.is_empty())
            .then(|| format!("The lines of {zoneless} have no time zone; their local time is shown as UTC.")),
        cluster
            .events
            .iter()
            .any(|event| event.coarse)
            .then(|| "Some timestamps have only one-second resolution.".to_owned()),
        (has(What::Won) && !has(What::GotVote) && story.arrows.is_empty() && cluster.members.len() > 1)
            .then(|| cluster.reader.without_votes.to_owned()),
        (!cluster.verbose && !cluster.events.iter().any(is_info)).then(|| {
            "No role changes found. If the logs contain only warnings, collect them at level INFO.".to_owned()
        }),
        (leaders.is_empty() && story.leaderless.is_none())
            .then(|| "No line names a leader. Members log the leader only when it changes.".to_owned()),
    ];
    let election = leaders.iter().rfind(|led| led.won && !cluster.mixed).map_or(At::MIN, |led| led.from - 2 * SECOND);
    sentences.extend(cluster.members.iter().enumerate().map(|(who, member)| {
        let (_, last) = member.log.filter(|&(_, last)| last < election)?;
        let (name, last) = (cluster.name(who), of_day(last));
        Some(format!(
            "The log of {name} ends at {last}, before the last election. If {name} kept running, add the rest."
        ))
    }));
    for alone in
        leaderless::stretches(cluster, leaders.last()).iter().filter(|it| !it.open && story.leaderless.is_none())
    {
        let (name, since) = (cluster.name(alone.who), of_day(alone.first.at));
        sentences.push(Some(format!("{name} has no leader from {since} until its log ends, but the others have one.")));
    }
    let unseen: Vec<&Led> = leaders.iter().filter(|led| !led.won).collect();
    sentences.push(unseen.first().map(|first| {
        let (name, more) = (cluster.name(first.leader), unseen.len() - 1);
        let more = if more > 0 { format!(" or of {}", count(more, "later leader")) } else { String::new() };
        format!("The logs do not show the election of {name}{more}; each leadership is shown from its first mention.")
    }));
    story.missing.splice(0..0, sentences.into_iter().flatten());
    if let Some(first) = leaders.iter().find(|led| led.life > 0) {
        let at = time::format(Axis::Wall, first.from);
        story
            .problems
            .push(format!("Terms restart at {at}: the cluster was recreated, or the files are from two clusters."));
    }
}

/// Capitalizes the placeholder [`WRITER`] at the start of a sentence. Real names keep their case.
pub(crate) fn capitalize(text: &mut String) {
    let starts = text.match_indices(WRITER).map(|(at, _)| at).filter(|&at| at == 0 || text[..at].ends_with(". "));
    for at in starts.collect::<Vec<_>>() {
        text.replace_range(at..=at, "T");
    }
}
