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
const MAX_ELECTION_TIMEOUT_US: Timestamp = 15_000_000;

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
    /// The last time that the latest leader reported itself as leader.
    last_claimed_at: Option<Timestamp>,
    /// The last time that any member reported the latest leader.
    last_named_at: Timestamp,
    has_dropped: bool,
    changes: Vec<String>,
}

/// A polled address.
#[derive(Debug, Default)]
struct Source {
    url: String,
    poll_count: u64,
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
    pub fn record_poll(&mut self, source: usize, at: Timestamp, result: Result<Status, String>) -> Vec<String> {
        if source >= self.sources.len() {
            return Vec::new();
        }
        self.now = self.now.max(at);
        self.sources[source].poll_count += 1;
        let result = result.and_then(|status| self.check_cluster(status));
        match &result {
            Ok(status) => self.on_status(source, status),
            Err(reason) => self.on_error(source, reason),
        }

        self.sources[source].result = Some(result);
        self.update_leadership();
        self.record_leader_support(source);

        self.has_dropped |= drop_oldest(&mut self.values, MAX_VALUES);
        self.has_dropped |= drop_oldest(&mut self.leaders, MAX_EVENTS);
        self.has_dropped |= drop_oldest(&mut self.spans, MAX_EVENTS);
        self.has_dropped |= drop_oldest(&mut self.marks, MAX_EVENTS);
        std::mem::take(&mut self.changes)
    }

    /// Whether any URL has returned a status.
    pub fn has_response(&self) -> bool {
        !self.members.is_empty()
    }

    /// Whether every URL has been polled at least once.
    pub fn has_polled_all(&self) -> bool {
        self.sources.iter().all(|source| source.poll_count > 0)
    }

    /// Returns the analysis so far.
    pub fn analysis(&self) -> Analysis {
        let current_spans = self.members.iter().map(|member| Span { until: self.now, ..member.span.clone() });
        let mut spans: Vec<Span> = self.spans.iter().cloned().chain(current_spans).collect();
        spans.sort_by_key(|span| span.from);

        let mut leaders = Vec::new();
        for (line, (leadership, _)) in (0..).zip(&self.leaders) {
            leaders.push(Leadership { lines: vec![LineId(line)], ..leadership.clone() });
        }
        if self.statuses().next().is_none()
            && let Some(last) = leaders.last_mut()
            && last.until.is_none()
        {
            let explanation = "No member responds at the end of the recording, so the leader is unknown.".to_owned();
            last.until = Some(self.last_time_as_leader());
            last.ending = Some(unknown_ending(explanation));
        }

        let mut lanes = Vec::new();
        for (index, member) in self.members.iter().enumerate() {
            let source = self.sources.iter().find(|source| source.member == Some(index));
            lanes.push(Lane {
                name: member.name().into(),
                id: if member.name.is_some() { Some(member.id.clone()) } else { None },
                address: source.map(|source| source.url.clone()),
                ..Lane::default()
            });
        }

        let mut problems = Vec::new();
        for source in &self.sources {
            if source.member.is_none()
                && let Some(Err(reason)) = &source.result
            {
                problems.push(format!("{} never returned a status: {reason}.", source.url));
            }
        }

        let mut missing = vec!["The members were polled, so short-lived states may be missing.".to_owned()];
        if self.has_dropped {
            missing.push(format!("Only the newest {MAX_VALUES} values and {MAX_EVENTS} events of each kind are kept."));
        }
        Analysis {
            formats: vec![self.format.clone()],
            begin: self.begin,
            end: self.now,
            files: self.sources.iter().map(|source| source.url.clone()).collect(),
            lanes,
            leaders,
            spans,
            marks: self.marks.iter().cloned().collect(),
            values: self.values.iter().cloned().collect(),
            missing,
            problems,
            lines: self.leaders.iter().map(|(_, line)| line.clone()).collect(),
            ..Analysis::default()
        }
    }

    /// Returns the index and the latest status of each source that responds.
    fn statuses(&self) -> impl Iterator<Item = (usize, &Status)> {
        self.sources.iter().enumerate().filter_map(|(index, source)| match &source.result {
            Some(Ok(status)) => Some((index, status)),
            _ => None,
        })
    }

    /// Rejects a status from another cluster than the first one that responded.
    fn check_cluster(&mut self, status: Status) -> Result<Status, String> {
        match (&self.cluster, &status.cluster) {
            (Some(watched_cluster), Some(other_cluster)) if watched_cluster != other_cluster => {
                return Err(format!(
                    "it belongs to cluster {other_cluster}, not {watched_cluster}; watch one cluster at a time"
                ));
            }
            (None, Some(first_cluster)) => self.cluster = Some(first_cluster.clone()),
            _ => {}
        }
        Ok(status)
    }

    fn on_status(&mut self, source: usize, status: &Status) {
        for (id, name) in &status.names {
            if let Some(member) = self.find_or_add_member(id) {
                self.members[member].name = Some(name.clone());
            }
        }
        let Some(member) = self.find_or_add_member(&status.id) else { return };

        // Behind a load balancer, or after a replacement, a different member may respond at the same address.
        let former_member = self.sources[source].member.replace(member);
        if let Some(former_member) = former_member
            && former_member != member
        {
            self.set_role_unknown(former_member);
        }

        if let Some(Err(_)) = self.sources[source].result {
            self.add_contact_mark(member, format!("{} responds", self.members[member].name()));
        }
        if self.set_role(member, self.now, status.role, status.term) {
            let role = match status.role {
                SpanKind::Leader => "reports being leader",
                SpanKind::Follower => "follows",
                SpanKind::Candidate => "requests votes",
                SpanKind::PreCandidate => "requests pre-votes",
                _ => "has no leader",
            };
            self.changes.push(format!("{} {role}{}", self.members[member].name(), term_suffix(status.term)));
        }

        self.members[member].span.until = self.now;
        self.set_value(member, "term", status.term);
        self.set_value(member, "commit", status.commit);
        // A partitioned leader keeps its role for a while, but its progress data is stale.
        if status.term >= self.leaders.back().and_then(|(last, _)| last.term) {
            self.on_progress(status);
        }
    }

    fn on_progress(&mut self, status: &Status) {
        for progress in &status.progress {
            let Some(member) = self.find_or_add_member(&progress.id) else { continue };
            self.set_value(member, "match", progress.matched);
            if self.set_value(member, "lag", progress.lag) && progress.id != status.id {
                let lag = progress.lag.map_or("an unknown lag".into(), |lag| format!("lag {lag}"));
                let matched = progress.matched.map(|index| format!(", match index {index}")).unwrap_or_default();
                self.changes.push(format!("{} has {lag}{matched}", self.members[member].name()));
            }
        }
    }

    fn on_error(&mut self, source: usize, reason: &str) {
        let Source { url, member, result, .. } = &self.sources[source];
        match (result, *member) {
            (Some(Err(_)), _) => {}
            (_, None) => self.changes.push(format!("{url}: {reason}")),
            (_, Some(member)) => {
                self.set_role_unknown(member);
                self.add_contact_mark(member, format!("{} returns no status: {reason}", self.members[member].name()));
            }
        }
    }

    /// Marks the member's state as unknown since its last response.
    fn set_role_unknown(&mut self, member: usize) {
        self.set_role(member, self.members[member].span.until, SpanKind::Unknown, None);
    }

    /// Ends and starts leaderships according to the members' latest statuses.
    fn update_leadership(&mut self) {
        let known_term = self.leaders.back().and_then(|(last, _)| last.term);
        let claims = || self.statuses().filter(|(_, status)| status.leader.is_some() && status.term >= known_term);
        let supporters = |claim: &Status| claims().filter(|(_, status)| status.leader == claim.leader).count();
        let best_claim =
            claims().max_by_key(|(_, status)| (status.term, supporters(status), status.role == SpanKind::Leader));
        let Some((source, status)) = best_claim else {
            // A missing response, or one from an older term, says nothing about the current leader.
            let has_current_status = self.statuses().any(|(_, status)| status.term >= known_term);
            if has_current_status && self.end_leadership() {
                self.changes.push("LEADER none".into());
            }
            return;
        };

        if status.term.is_none() && 2 * supporters(status) <= claims().count() {
            return;
        }
        let line = Line { file: source as u32, number: self.sources[source].poll_count, text: status.quote.clone() };
        let term = status.term;
        let id = status.leader.clone().unwrap_or_default();
        let Some(member) = self.find_or_add_member(&id) else { return };
        let leader = LaneId(member as u32);
        let latest = self.leaders.back_mut().map(|(last, _)| last);
        match latest.filter(|last| last.leader == leader && last.term == term) {
            Some(last) if last.until.is_none() => return,
            // The responding members had temporarily lost contact with a leader that never stepped down.
            Some(last) if term.is_some() => {
                last.until = None;
                last.ending = None;
            }
            _ => {
                self.end_leadership();
                let leadership =
                    Leadership { term, leader, from: self.now, until: None, lines: Vec::new(), ending: None };
                self.leaders.push_back((leadership, line));
                self.last_claimed_at = None;
                self.last_named_at = self.now;
            }
        }
        self.changes.push(format!("LEADER {}{}", self.members[member].name(), term_suffix(term)));
    }

    /// Records the time if the newest response names the latest leader.
    fn record_leader_support(&mut self, source: usize) {
        let Some((last, _)) = self.leaders.back() else { return };
        let Some(Ok(status)) = &self.sources[source].result else { return };
        let id = &self.members[last.leader.0 as usize].id;
        if last.until.is_none() && status.term == last.term && status.leader.as_ref() == Some(id) {
            self.last_named_at = self.now;
            if status.id == *id {
                self.last_claimed_at = Some(self.now);
            }
        }
    }

    /// Returns the last time at which the latest leader is known to have led.
    ///
    /// The leader's own report takes precedence, because followers keep naming a dead leader. If they name it for much
    /// longer, only the watcher has lost contact with it.
    fn last_time_as_leader(&self) -> Timestamp {
        match self.last_claimed_at {
            Some(claimed_at) if self.last_named_at - claimed_at <= MAX_ELECTION_TIMEOUT_US => claimed_at,
            _ => self.last_named_at,
        }
    }

    /// Ends the current leadership. Returns whether there was one.
    fn end_leadership(&mut self) -> bool {
        let ended_at = self.last_time_as_leader();
        let Some((last, _)) = self.leaders.back_mut().filter(|(last, _)| last.until.is_none()) else { return false };
        let index = last.leader.0 as usize;
        let name = self.members[index].name();
        let span = &self.members[index].span;
        let is_silent = |source: &Source| source.member == Some(index) && matches!(source.result, Some(Err(_)));
        let explanation = if self.sources.iter().any(is_silent) {
            format!(
                "{name} returned no status after {}, and the others stopped following it.",
                time::format_time_of_day(span.from)
            )
        } else {
            format!("The members stopped reporting {name} as their leader.")
        };
        last.until = Some(ended_at);
        last.ending = Some(unknown_ending(explanation));
        true
    }

    /// Finds or adds a member. Returns `None` if `MAX_MEMBERS` is exceeded.
    fn find_or_add_member(&mut self, id: &str) -> Option<usize> {
        if let Some(index) = self.members.iter().position(|member| member.id == id) {
            return Some(index);
        }
        let index = self.members.len();
        if index >= MAX_MEMBERS {
            return None;
        }

        let span = Span {
            lane: LaneId(index as u32),
            from: self.now,
            until: self.now,
            kind: SpanKind::Unknown,
            term: None,
            text: String::new(),
            lines: Vec::new(),
        };
        self.members.push(Member { id: id.into(), name: None, span, values: BTreeMap::new() });
        Some(index)
    }

    /// Sets the member's role and term. Returns whether they changed.
    fn set_role(&mut self, member: usize, from: Timestamp, kind: SpanKind, term: Option<u64>) -> bool {
        let span = &mut self.members[member].span;
        let is_new = (span.kind, span.term) != (kind, term);
        if is_new {
            if span.from < from {
                self.spans.push_back(Span { until: from, ..span.clone() });
            }
            span.from = from;
            span.kind = kind;
            span.term = term;
        }
        is_new
    }

    /// Sets one of the member's variables. Returns whether it changed.
    fn set_value(&mut self, member: usize, name: &'static str, value: Option<u64>) -> bool {
        let is_new = self.members[member].values.insert(name, value).flatten() != value;
        if is_new {
            let value = value.map_or("unknown".into(), |value| value.to_string());
            self.values.push_back(Value { lane: Some(LaneId(member as u32)), at: self.now, name: name.into(), value });
        }
        is_new
    }

    fn add_contact_mark(&mut self, member: usize, text: String) {
        let lane = Some(LaneId(member as u32));
        let kind = MarkKind::Contact;
        self.marks.push_back(Mark { lane, at: self.now, kind, text: format!("{text}."), count: 1, lines: Vec::new() });
        self.changes.push(text);
    }
}

fn unknown_ending(explanation: String) -> Ending {
    let advice = "Status responses do not show the cause. Open the members' logs for that minute.".to_owned();
    Ending {
        cause: Cause::Unknown,
        is_confirmed: false,
        explanation,
        advice,
        lines: Vec::new(),
        sides: Vec::new(),
        nearby: Vec::new(),
    }
}

fn term_suffix(term: Option<u64>) -> String {
    term.map(|term| format!(" in term {term}")).unwrap_or_default()
}

/// Drops the oldest items beyond `limit`. Returns whether there were any.
fn drop_oldest<T>(items: &mut VecDeque<T>, limit: usize) -> bool {
    let excess = items.len().saturating_sub(limit);
    items.drain(..excess);
    excess > 0
}
