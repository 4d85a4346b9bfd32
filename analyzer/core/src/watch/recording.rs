//! Combines the statuses of all members into an analysis of bounded size.
//!
//! A member that does not respond is *unknown*, never *down*, because only the watcher's connection may be broken. The
//! leader is the one that the members report for the highest term. Without terms, it is the one that most of them
//! report.

use std::collections::{BTreeMap, VecDeque};

use super::Status;
use crate::{
    Analysis, Cause, Ending, Lane, LaneId, Leadership, Line, LineId, Mark, MarkKind, Span, SpanKind, Timestamp, Value,
    time,
};

/// The maximum number of stored values. Three busy members polled every second produce this many (2 MB) in an hour.
const MAX_VALUES: usize = 25_000;

/// The maximum number of stored leaders, spans and marks, each. A stable cluster produces none.
const MAX_EVENTS: usize = 2_000;

/// The maximum number of stored members. Real groups have fewer than ten at a time.
const MAX_MEMBERS: usize = 100;

/// An upper bound on the election timeout of etcd and NATS. Followers keep reporting a dead leader until then.
const MAX_MEMORY_US: Timestamp = 15_000_000;

/// The statuses collected so far from one cluster's members.
#[derive(Debug, Default)]
pub struct Recording {
    format: String,
    begin: Timestamp,
    now: Timestamp,
    cluster: Option<String>,
    sources: Vec<Source>,
    members: Vec<Member>,
    /// Each leadership with the response that first showed it.
    leaders: VecDeque<(Leadership, Line)>,
    spans: VecDeque<Span>,
    marks: VecDeque<Mark>,
    values: VecDeque<Value>,
    /// The last time that the latest leader reported itself as leader. `named` is the last time that any member did.
    claimed: Option<Timestamp>,
    named: Timestamp,
    has_dropped: bool,
    changes: Vec<String>,
}

/// A polled address.
#[derive(Debug, Default)]
struct Source {
    url: String,
    polled: u64,
    /// The member that last responded at this address.
    member: Option<usize>,
    /// The result of the last poll.
    result: Option<Result<Status, String>>,
}

#[derive(Debug)]
struct Member {
    id: String,
    name: Option<String>,
    /// The current role. `until` is the time of the member's last response.
    span: Span,
    values: BTreeMap<&'static str, Option<u64>>,
}

impl Member {
    fn name(&self) -> &str {
        self.name.as_deref().unwrap_or(&self.id)
    }
}

impl Recording {
    /// Starts a recording of these URLs. They appear in the analysis, so they must not contain credentials.
    pub fn new(format: &str, urls: impl IntoIterator<Item = String>, begin: Timestamp) -> Self {
        let sources = urls.into_iter().map(|url| Source { url, ..Source::default() }).collect();
        Self { format: format.into(), begin, now: begin, sources, ..Self::default() }
    }

    /// Records the status or error from the URL at index `source`. Returns a message for each resulting change.
    pub fn take(&mut self, source: usize, at: Timestamp, result: Result<Status, String>) -> Vec<String> {
        if source >= self.sources.len() {
            return Vec::new();
        }
        self.now = self.now.max(at);
        self.sources[source].polled += 1;
        let result = result.and_then(|status| self.of_this_cluster(status));
        match &result {
            Ok(status) => self.on_status(source, status),
            Err(reason) => self.on_silence(source, reason),
        }
        self.sources[source].result = Some(result);
        self.follow_leader();
        self.note_support(source);
        self.has_dropped |= trim(&mut self.values, MAX_VALUES)
            | trim(&mut self.leaders, MAX_EVENTS)
            | trim(&mut self.spans, MAX_EVENTS)
            | trim(&mut self.marks, MAX_EVENTS);
        std::mem::take(&mut self.changes)
    }

    /// Whether any URL has returned a status.
    pub fn has_response(&self) -> bool {
        !self.members.is_empty()
    }

    /// Whether every URL has been polled at least once.
    pub fn has_polled_all(&self) -> bool {
        self.sources.iter().all(|source| source.polled > 0)
    }

    /// Returns the analysis so far.
    pub fn analysis(&self) -> Analysis {
        let present = self.members.iter().map(|member| Span { until: self.now, ..member.span.clone() });
        let mut spans: Vec<Span> = self.spans.iter().cloned().chain(present).collect();
        spans.sort_by_key(|span| span.from);
        let leaders =
            (0..).zip(&self.leaders).map(|(line, (it, _))| Leadership { lines: vec![LineId(line)], ..it.clone() });
        let mut leaders: Vec<Leadership> = leaders.collect();
        let is_silent = !self.sources.iter().any(|source| matches!(source.result, Some(Ok(_))));
        if let Some(last) = leaders.last_mut().filter(|last| is_silent && last.until.is_none()) {
            let explanation = "No member responds at the end of the recording, so the leader is unknown.".to_owned();
            (last.until, last.ending) = (Some(self.last_led()), Some(unknown_ending(explanation)));
        }
        let lanes = self.members.iter().enumerate().map(|(index, member)| Lane {
            name: member.name().into(),
            id: member.name.as_ref().map(|_| member.id.clone()),
            address: self.sources.iter().find(|it| it.member == Some(index)).map(|it| it.url.clone()),
            ..Lane::default()
        });
        let problems = self.sources.iter().filter(|source| source.member.is_none()).filter_map(|source| {
            Some(format!("{} never returned a status: {}.", source.url, source.result.as_ref()?.as_ref().err()?))
        });
        let mut missing = vec!["The members were polled, so short-lived states may be missing.".to_owned()];
        if self.has_dropped {
            missing.push(format!("Only the newest {MAX_VALUES} values and {MAX_EVENTS} events of each kind are kept."));
        }
        Analysis {
            formats: vec![self.format.clone()],
            begin: self.begin,
            end: self.now,
            files: self.sources.iter().map(|source| source.url.clone()).collect(),
            lanes: lanes.collect(),
            leaders,
            spans,
            marks: self.marks.iter().cloned().collect(),
            values: self.values.iter().cloned().collect(),
            missing,
            problems: problems.collect(),
            lines: self.leaders.iter().map(|(_, line)| line.clone()).collect(),
            ..Analysis::default()
        }
    }

    fn of_this_cluster(&mut self, status: Status) -> Result<Status, String> {
        match (&self.cluster, &status.cluster) {
            (Some(own), Some(other)) if own != other => {
                return Err(format!("it belongs to cluster {other}, not {own}; watch one cluster at a time"));
            }
            (None, Some(first)) => self.cluster = Some(first.clone()),
            _ => {}
        }
        Ok(status)
    }

    fn on_status(&mut self, source: usize, status: &Status) {
        for (id, name) in &status.names {
            if let Some(member) = self.member(id) {
                self.members[member].name = Some(name.clone());
            }
        }
        let Some(member) = self.member(&status.id) else { return };
        // Behind a load balancer, or after a replacement, a different member may respond at the same address.
        if let Some(former) = self.sources[source].member.replace(member).filter(|former| *former != member) {
            self.lose(former);
        }
        if let Some(Err(_)) = self.sources[source].result {
            self.mark(member, format!("{} responds", self.members[member].name()));
        }
        if self.enter(member, self.now, status.role, status.term) {
            let role = match status.role {
                SpanKind::Leader => "reports being leader",
                SpanKind::Follower => "follows",
                SpanKind::Candidate => "requests votes",
                SpanKind::PreCandidate => "requests pre-votes",
                _ => "has no leader",
            };
            self.changes.push(format!("{} {role}{}", self.members[member].name(), in_term(status.term)));
        }
        self.members[member].span.until = self.now;
        self.set(member, "term", status.term);
        self.set(member, "commit", status.commit);
        // A partitioned leader keeps its role for a while, but its progress data is stale.
        if status.term >= self.leaders.back().and_then(|(last, _)| last.term) {
            self.on_progress(status);
        }
    }

    fn on_progress(&mut self, status: &Status) {
        for progress in &status.progress {
            let Some(member) = self.member(&progress.id) else { continue };
            self.set(member, "match", progress.matched);
            if self.set(member, "lag", progress.lag) && progress.id != status.id {
                let lag = progress.lag.map_or("an unknown lag".into(), |lag| format!("lag {lag}"));
                let matched = progress.matched.map(|index| format!(", match index {index}")).unwrap_or_default();
                self.changes.push(format!("{} has {lag}{matched}", self.members[member].name()));
            }
        }
    }

    fn on_silence(&mut self, source: usize, reason: &str) {
        let Source { url, member, result, .. } = &self.sources[source];
        match (result, *member) {
            (Some(Err(_)), _) => {}
            (_, None) => self.changes.push(format!("{url}: {reason}")),
            (_, Some(member)) => {
                self.lose(member);
                self.mark(member, format!("{} returns no status: {reason}", self.members[member].name()));
            }
        }
    }

    /// Marks the member's state as unknown since its last response.
    fn lose(&mut self, member: usize) {
        self.enter(member, self.members[member].span.until, SpanKind::Unknown, None);
    }

    /// Ends and starts leaderships according to the members' latest statuses.
    fn follow_leader(&mut self) {
        let responses =
            || self.sources.iter().enumerate().filter_map(|(at, it)| Some((at, it.result.as_ref()?.as_ref().ok()?)));
        let known = self.leaders.back().and_then(|(last, _)| last.term);
        let claims = || responses().filter(|(_, status)| status.leader.is_some() && status.term >= known);
        let supporters = |leader| claims().filter(|(_, status)| status.leader == leader).count();
        let best = claims().max_by_key(|(_, it)| (it.term, supporters(it.leader.clone()), it.role == SpanKind::Leader));
        let Some((source, status)) = best else {
            // A missing response, or one from an older term, says nothing about the current leader.
            if responses().any(|(_, status)| status.term >= known) && self.end_leadership() {
                self.changes.push("LEADER none".into());
            }
            return;
        };
        if status.term.is_none() && 2 * supporters(status.leader.clone()) <= claims().count() {
            return;
        }
        let line = Line { file: source as u32, number: self.sources[source].polled, text: status.quote.clone() };
        let (term, id) = (status.term, status.leader.clone().unwrap_or_default());
        let Some(member) = self.member(&id) else { return };
        let leader = LaneId(member as u32);
        match self.leaders.back_mut().map(|(last, _)| last).filter(|last| (last.leader, last.term) == (leader, term)) {
            Some(last) if last.until.is_none() => return,
            // The responding members had temporarily lost contact with a leader that never stepped down.
            Some(last) if term.is_some() => (last.until, last.ending) = (None, None),
            _ => {
                self.end_leadership();
                let new = Leadership { term, leader, from: self.now, until: None, lines: Vec::new(), ending: None };
                self.leaders.push_back((new, line));
                (self.claimed, self.named) = (None, self.now);
            }
        }
        self.changes.push(format!("LEADER {}{}", self.members[member].name(), in_term(term)));
    }

    /// Records the time if the newest response names the latest leader.
    fn note_support(&mut self, source: usize) {
        let (Some((last, _)), Some(Ok(status))) = (self.leaders.back(), &self.sources[source].result) else { return };
        let id = &self.members[last.leader.0 as usize].id;
        if last.until.is_none() && status.term == last.term && status.leader.as_ref() == Some(id) {
            self.named = self.now;
            self.claimed = (status.id == *id).then_some(self.now).or(self.claimed);
        }
    }

    /// Returns the last time at which the latest leader is known to have led.
    ///
    /// The leader's own report takes precedence, because followers keep naming a dead leader. If they name it for much
    /// longer, only the watcher has lost contact with it.
    fn last_led(&self) -> Timestamp {
        self.claimed.filter(|claimed| self.named - claimed <= MAX_MEMORY_US).unwrap_or(self.named)
    }

    /// Ends the current leadership. Returns whether there was one.
    fn end_leadership(&mut self) -> bool {
        let until = self.last_led();
        let Some((last, _)) = self.leaders.back_mut().filter(|(last, _)| last.until.is_none()) else { return false };
        let index = last.leader.0 as usize;
        let (name, span) = (self.members[index].name(), &self.members[index].span);
        let is_silent = |source: &Source| source.member == Some(index) && matches!(source.result, Some(Err(_)));
        let explanation = match self.sources.iter().any(is_silent) {
            true => {
                format!(
                    "{name} returned no status after {}, and the others stopped following it.",
                    time::of_day(span.from)
                )
            }
            false => format!("The members stopped reporting {name} as their leader."),
        };
        (last.until, last.ending) = (Some(until), Some(unknown_ending(explanation)));
        true
    }

    /// Finds or adds a member. Returns `None` if `MAX_MEMBERS` is exceeded.
    fn member(&mut self, id: &str) -> Option<usize> {
        let index = self.members.iter().position(|member| member.id == id).unwrap_or(self.members.len());
        if index == self.members.len() && index < MAX_MEMBERS {
            let (lane, kind) = (LaneId(index as u32), SpanKind::Unknown);
            let span =
                Span { lane, from: self.now, until: self.now, kind, term: None, text: String::new(), lines: vec![] };
            self.members.push(Member { id: id.into(), name: None, span, values: BTreeMap::new() });
        }
        (index < MAX_MEMBERS).then_some(index)
    }

    /// Sets the member's role and term. Returns whether they changed.
    fn enter(&mut self, member: usize, from: Timestamp, kind: SpanKind, term: Option<u64>) -> bool {
        let span = &mut self.members[member].span;
        let is_new = (span.kind, span.term) != (kind, term);
        if is_new {
            if span.from < from {
                self.spans.push_back(Span { until: from, ..span.clone() });
            }
            (span.from, span.kind, span.term) = (from, kind, term);
        }
        is_new
    }

    /// Sets one of the member's variables. Returns whether it changed.
    fn set(&mut self, member: usize, name: &'static str, value: Option<u64>) -> bool {
        let is_new = self.members[member].values.insert(name, value).flatten() != value;
        if is_new {
            let value = value.map_or("unknown".into(), |value| value.to_string());
            self.values.push_back(Value { lane: Some(LaneId(member as u32)), at: self.now, name: name.into(), value });
        }
        is_new
    }

    fn mark(&mut self, member: usize, text: String) {
        let (lane, kind) = (Some(LaneId(member as u32)), MarkKind::Contact);
        self.marks.push_back(Mark { lane, at: self.now, kind, text: format!("{text}."), count: 1, lines: Vec::new() });
        self.changes.push(text);
    }
}

fn unknown_ending(explanation: String) -> Ending {
    let next = "Status responses do not show the cause. Open the members' logs for that minute.".to_owned();
    Ending {
        cause: Cause::Unknown,
        sure: false,
        explanation,
        next,
        lines: Vec::new(),
        sides: Vec::new(),
        nearby: Vec::new(),
    }
}

fn in_term(term: Option<u64>) -> String {
    term.map(|term| format!(" in term {term}")).unwrap_or_default()
}

/// Drops the oldest items beyond `most`. Returns whether there were any.
fn trim<T>(items: &mut VecDeque<T>, most: usize) -> bool {
    items.drain(..items.len().saturating_sub(most)).count() > 0
}
