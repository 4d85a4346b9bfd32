//! Converts the trace events of a Raft implementation into roles, leaderships and arrows.
//!
//! `etcd_trace` and `ccf_trace` parse the events, and `raft_checks` checks them.

use std::collections::BTreeMap;

use crate::{Analysis, Axis, Cause, Ending, LaneId, LaneKind, Leadership, LineId, MarkKind, Span, SpanKind, Timestamp};

use super::draft::Draft;
use super::raft_checks::RaftChecks;
use super::reader::Document;

/// A member's action, and its state at that point.
pub(crate) struct Event {
    pub(crate) member: String,
    pub(crate) role: SpanKind,
    /// `None` if the traced term is not the member's actual term.
    pub(crate) term: Option<u64>,
    pub(crate) last_index: u64,
    pub(crate) commit: u64,
    pub(crate) action: Action,
}

pub(crate) enum Action {
    Start,
    Send(Message),
    Receive(Message),
    /// The member received the first message and responded with the second, whose sending is not traced.
    Respond(Message, Message),
    /// The member's voter set changed to this list.
    Voters(String),
    Other,
}

pub(crate) struct Message {
    /// The receiver of a message that is sent, or the sender of one that is received.
    pub(crate) peer: String,
    pub(crate) name: String,
    /// Distinguishes this message from others with the same name. Identical at the sender and the receiver.
    pub(crate) content: String,
    pub(crate) kind: MessageKind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum MessageKind {
    /// A vote granted in this term.
    Vote(u64),
    Snapshot,
    Other,
}

/// An event and its timestamp, if the line has one.
pub(crate) type TimedEvent = (Event, Option<(Axis, Timestamp)>);

/// An event's lane, time and source line.
#[derive(Clone, Copy)]
pub(crate) struct EventLocation {
    pub(crate) lane: LaneId,
    pub(crate) at: Timestamp,
    pub(crate) line: LineId,
}

/// Reads all lines for which `is_event` is true. `parse_event` returns `None` for a corrupt line.
pub(crate) fn read(
    documents: &[Document],
    is_event: fn(&str) -> bool,
    mut parse_event: impl FnMut(&serde_json::Value) -> Option<TimedEvent>,
) -> Result<Analysis, String> {
    let mut draft = Draft::new(documents, Axis::Step);
    let mut events = Vec::new();
    for line in documents.iter().flat_map(|document| document.text.lines()) {
        let json = &line[line.find('{').unwrap_or(0)..];
        if is_event(line) {
            match serde_json::from_str(json).ok().and_then(|json| parse_event(&json)) {
                Some((event, time)) => events.push((event, time, line)),
                None => draft.report_unreadable(line),
            }
        } else if json.starts_with('{') && !json.trim_end().ends_with('}') {
            draft.report_unreadable(line);
        }
    }

    // Use the timestamps only if all events have them, in the same unit.
    let first_axis = events.first().and_then(|(_, time, _)| time.map(|(axis, _)| axis));
    let is_timed = events.iter().all(|(_, time, _)| time.is_some_and(|(axis, _)| Some(axis) == first_axis));
    draft.analysis.axis = match first_axis {
        Some(axis) if is_timed => axis,
        _ => Axis::Step,
    };

    // A member's own events keep their order, even if its clock jumps back.
    let mut latest_times = BTreeMap::<LaneId, Timestamp>::new();
    let mut located_events = Vec::new();
    for (step, (event, time, line)) in (1..).zip(events) {
        let lane = draft.ensure_lane(&event.member, LaneKind::Member);
        let stated_at: Timestamp = match time {
            Some((_, at)) if is_timed => at,
            _ => step,
        };
        let at = latest_times.get(&lane).map_or(stated_at, |&latest| latest.max(stated_at));
        latest_times.insert(lane, at);
        located_events.push((EventLocation { lane, at, line: draft.quote_source(line) }, event));
    }

    located_events.sort_by_key(|(location, _)| location.at);
    let end = located_events.last().map_or(0, |(location, _)| location.at);
    let mut trace = TraceBuilder {
        draft,
        members: BTreeMap::new(),
        message_groups: BTreeMap::new(),
        checks: RaftChecks::default(),
    };
    for (location, event) in located_events {
        trace.on_event(location, &event);
    }
    trace.finish(end)
}

struct TraceBuilder<'a> {
    draft: Draft<'a>,
    members: BTreeMap<LaneId, Member>,
    /// Keyed by sender, receiver, message name and content.
    message_groups: BTreeMap<(LaneId, LaneId, String, String), MessageGroup>,
    checks: RaftChecks,
}

struct Member {
    /// The current role, as an index into `Analysis::spans`.
    span: usize,
    /// An index into `Analysis::leaders` while the member is leader.
    leadership: Option<usize>,
    last_event: EventLocation,
    voters: String,
}

/// A group of indistinguishable messages.
#[derive(Default)]
struct MessageGroup {
    /// Messages that have not been delivered, each with the sender's term.
    undelivered: Vec<(EventLocation, Option<u64>)>,
    delivered: Vec<EventLocation>,
    received: Vec<EventLocation>,
    unmatched_receives: usize,
}

impl TraceBuilder<'_> {
    fn on_event(&mut self, location: EventLocation, event: &Event) {
        let EventLocation { lane, at, line } = location;
        if let Action::Start = event.action {
            self.on_start(location);
        }
        self.track_role(location, event);
        self.checks.on_event(&self.draft, location, event);
        if let Some(term) = event.term {
            self.draft.set_value(Some(lane), at, "term", term.to_string());
        }
        self.draft.set_value(Some(lane), at, "last_index", event.last_index.to_string());
        self.draft.set_value(Some(lane), at, "commit", event.commit.to_string());

        match &event.action {
            Action::Send(message) => self.on_send(location, event.term, message),
            Action::Receive(message) => self.on_receive(location, message),
            Action::Respond(request, response) => {
                self.on_receive(location, request);
                self.on_send(location, event.term, response);
            }
            Action::Voters(voters) => {
                if let Some(member) = self.members.get_mut(&lane)
                    && member.voters != *voters
                {
                    member.voters.clone_from(voters);
                    let text = format!("The voters of {} are {voters}.", event.member);
                    self.draft.add_mark(Some(lane), at, MarkKind::Members, &text, line);
                }
            }
            Action::Start | Action::Other => {}
        }
    }

    /// Handles a start event. A restarting member is assumed to have been down since its last event.
    fn on_start(&mut self, location: EventLocation) {
        let EventLocation { lane, at, line } = location;
        let name = self.draft.lane_name(lane).to_owned();
        let Some(member) = self.members.remove(&lane) else {
            return self.draft.add_mark(Some(lane), at, MarkKind::Process, &format!("{name} starts."), line);
        };

        let lines = vec![member.last_event.line, line];
        self.draft.analysis.spans[member.span].until = member.last_event.at;
        self.draft.add_span(lane, (member.last_event.at, at), SpanKind::Down, "", lines.clone());
        self.draft.add_mark(Some(lane), at, MarkKind::Process, &format!("{name} restarts."), line);
        if let Some(leadership) = member.leadership {
            let explanation = format!("The events of {name} stop while it is leader, and its next event is a restart.");
            let next = format!("Check the log of {name} for a crash or a graceful shutdown.");
            let ending = Ending {
                cause: Cause::ProcessEnded,
                is_confirmed: false,
                explanation,
                advice: next,
                lines,
                sides: Vec::new(),
                nearby: Vec::new(),
            };
            self.end_leadership(leadership, member.last_event.at, ending);
        }
    }

    fn track_role(&mut self, location: EventLocation, event: &Event) {
        let EventLocation { lane, at, line } = location;
        let mut voters = String::new();
        if let Some(member) = self.members.get_mut(&lane) {
            member.last_event = location;
            let span = &mut self.draft.analysis.spans[member.span];
            span.term = span.term.or(event.term);
            if (span.kind, span.term) == (event.role, event.term) {
                return;
            }
            span.until = at;
            voters = std::mem::take(&mut member.voters);
            if let Some(leadership) = member.leadership {
                let reason =
                    if event.term > span.term { "learned of a higher term" } else { "stepped down in the same term" };
                self.end_leadership(leadership, at, unknown_ending(format!("{} {reason}.", event.member), vec![line]));
            }
        }

        let Analysis { spans, leaders, .. } = &mut self.draft.analysis;
        let kind = event.role;
        let term = event.term;
        let lines = vec![line];
        let leadership = (kind == SpanKind::Leader).then_some(leaders.len());
        self.members.insert(lane, Member { span: spans.len(), leadership, last_event: location, voters });
        spans.push(Span { lane, from: at, until: at, kind, term, text: String::new(), lines: lines.clone() });
        if leadership.is_some() {
            leaders.push(Leadership { term, leader: lane, from: at, until: None, lines, ending: None });
        }

        if let (SpanKind::Candidate | SpanKind::Leader, Some(term)) = (kind, term) {
            let verb = if kind == SpanKind::Leader { "leads" } else { "starts an election in" };
            self.draft.add_mark(
                Some(lane),
                at,
                MarkKind::Election,
                &format!("{} {verb} term {term}.", event.member),
                line,
            );
        }
    }

    fn end_leadership(&mut self, leadership: usize, at: Timestamp, ending: Ending) {
        let leadership = &mut self.draft.analysis.leaders[leadership];
        leadership.until = Some(at);
        leadership.ending = Some(ending);
    }

    fn on_send(&mut self, location: EventLocation, term: Option<u64>, message: &Message) {
        let to = self.draft.ensure_lane(&message.peer, LaneKind::Member);
        if let MessageKind::Vote(term) = message.kind {
            self.checks.on_vote(&self.draft, location, term, to);
        }
        if message.kind == MessageKind::Snapshot {
            let text = format!("{} sends a snapshot to {}.", self.draft.lane_name(location.lane), message.peer);
            self.draft.add_mark(Some(location.lane), location.at, MarkKind::Snapshot, &text, location.line);
        }
        if to != location.lane {
            let key = (location.lane, to, message.name.clone(), message.content.clone());
            self.message_groups.entry(key).or_default().undelivered.push((location, term));
        }
    }

    /// Matches a received message with the latest identical send, because earlier ones may have been lost.
    fn on_receive(&mut self, location: EventLocation, message: &Message) {
        let from = self.draft.ensure_lane(&message.peer, LaneKind::Member);
        if from == location.lane {
            return;
        }
        let group = self
            .message_groups
            .entry((from, location.lane, message.name.clone(), message.content.clone()))
            .or_default();
        let Some((sent, term)) = group.undelivered.pop() else {
            group.unmatched_receives += 1;
            return;
        };
        group.delivered.push(sent);
        group.received.push(location);
        self.checks.on_delivery(sent, term, message.kind);
    }

    fn finish(mut self, end: Timestamp) -> Result<Analysis, String> {
        for member in self.members.values() {
            self.draft.analysis.spans[member.span].until = end;
        }
        self.end_replaced_leaders();
        let mut unmatched_receives = 0;
        for ((from, to, name, _), mut group) in self.message_groups {
            // Assume that identical messages are delivered in the order in which they were sent.
            group.delivered.sort_by_key(|sent| sent.at);
            for (sent, received) in group.delivered.iter().zip(group.received) {
                self.draft.add_arrow((from, sent.at), (to, Some(received.at)), &name, vec![sent.line, received.line]);
            }
            for (sent, _) in &group.undelivered {
                self.draft.add_arrow((from, sent.at), (to, None), &name, vec![sent.line]);
            }
            unmatched_receives += group.unmatched_receives;
        }

        if unmatched_receives > 0 {
            let text = format!("The trace has no send event for {unmatched_receives} of the received messages.");
            self.draft.analysis.missing.push(text);
        }
        self.checks.finish(&mut self.draft);
        self.draft.finish()
    }

    /// Ends the leadership of each leader that never learns of its successor, at the time when the successor wins.
    fn end_replaced_leaders(&mut self) {
        for member in self.members.values() {
            let Some(index) = member.leadership else { continue };
            let leaders = &self.draft.analysis.leaders;
            let term = leaders[index].term;
            let Some(next_leadership) = leaders[index..].iter().find(|later| later.term > term) else { continue };
            let name = self.draft.lane_name(member.last_event.lane);
            let successor = self.draft.lane_name(next_leadership.leader);
            let explanation = format!("{successor} won a higher term, and {name} never learns of it in this trace.");
            let at = next_leadership.from;
            let ending = unknown_ending(explanation, [&[member.last_event.line], &next_leadership.lines[..]].concat());
            let leadership = &mut self.draft.analysis.leaders[index];
            leadership.until = Some(at);
            leadership.ending = Some(ending);
        }
    }
}

fn unknown_ending(explanation: String, lines: Vec<LineId>) -> Ending {
    let next = "Check the last messages received from the leader.".into();
    Ending {
        cause: Cause::Unknown,
        is_confirmed: false,
        explanation,
        advice: next,
        lines,
        sides: Vec::new(),
        nearby: Vec::new(),
    }
}

/// Parses a role name such as `StateLeader`, `PreVoteCandidate` or `follower`.
pub(crate) fn parse_role(word: &str) -> Option<SpanKind> {
    let word = word.to_lowercase().replace(['_', '-'], "");
    match word.trim_start_matches("state").trim_start_matches("role").trim_end_matches("state") {
        "follower" | "backup" | "secondary" | "learner" => Some(SpanKind::Follower),
        "precandidate" | "prevotecandidate" | "prospective" => Some(SpanKind::PreCandidate),
        "candidate" => Some(SpanKind::Candidate),
        "leader" | "primary" => Some(SpanKind::Leader),
        "down" | "crashed" => Some(SpanKind::Down),
        _ => None,
    }
}
