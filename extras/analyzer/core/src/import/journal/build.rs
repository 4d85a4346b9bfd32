//! Converts a journal file into an analysis: clients, faults, messages, and the roles inferred from the messages.

use quorumscope_maelstrom::journal::{DeliveryStatus, Entry, Event, Fault, NodeIndex};

use crate::import::draft::{Draft, truncated};
use crate::import::reader::Document;
use crate::import::slices::Notation::Json;
use crate::import::slices::strip_quoting;
use crate::{Analysis, Arrow, Axis, LaneId, LaneKind, Leadership, LineId, Mark, MarkKind, Span, SpanKind, Timestamp};

use super::body::{self, MessageKind, RaftMessage};
use super::{clients, describe, evaluate_node_checks, read, to_timestamp};

/// A stderr line with this prefix contains the node's state as a JSON object.
const STATE_REPORT_PREFIX: &str = "quorumscope ";

const ROLES_ARE_INFERRED: &str =
    "Roles and terms are inferred from messages, so a change appears only with the node's next message.";
const NO_RAFT_MESSAGES: &str = "No Raft AppendEntries messages (with term, prev_log_index and entries) were found, \
    so leaders are not shown and logs are not checked.";

/// An analysis under construction. The lane of node `n` is `LaneId(n)`.
struct Builder<'a> {
    draft: Draft<'a>,
    /// The time of the last entry. Spans that are still open end here.
    end: Timestamp,
    nodes: Vec<NodeState>,
    /// The current partition, as an index into `Analysis::spans`.
    partition: Option<usize>,
}

/// A node's open spans and leadership, as indexes into `Analysis::spans` and `Analysis::leaders`.
#[derive(Clone, Default)]
struct NodeState {
    role: Option<usize>,
    leadership: Option<usize>,
    pause: Option<usize>,
}

pub(crate) fn read_journal(document: &Document) -> Result<Analysis, String> {
    let mut draft = Draft::new(std::slice::from_ref(document), Axis::Elapsed);
    let mut lines = document.text.lines().map(str::trim).filter(|line| !line.is_empty());
    let (node_count, field_map) = read::parse_header(lines.next().unwrap_or_default())
        .map_err(|reason| format!("{} {reason}.", document.name))?;

    // A truncated file is a valid journal of a shorter run, but a file with a gap is not.
    let mut entries = Vec::<Entry>::new();
    let mut has_skipped = false;
    let mut has_gap = false;

    for line in lines {
        let is_in_order = |entry: &Entry| entries.last().is_none_or(|last| last.at <= entry.at);
        let Some(entry) = read::parse_entry(line, node_count).filter(is_in_order) else {
            draft.report_unreadable(line);
            has_skipped = true;
            continue;
        };
        has_gap |= has_skipped;
        let line_id = draft.quote_source(line);
        if let (Event::Message(_), Some(text)) = (&entry.event, describe::abridged_line(line)) {
            draft.analysis.lines[line_id.0 as usize].text = truncated(&text);
        }
        entries.push(entry);
    }

    let raft_messages = body::extract_raft_messages(&entries, &field_map);
    let operations = clients::operations(&entries);
    let has_leader = raft_messages.iter().any(|message| message.kind.is_from_leader());
    draft.analysis.missing.push(if has_leader { ROLES_ARE_INFERRED } else { NO_RAFT_MESSAGES }.into());

    let mut evaluations = evaluate_node_checks(&entries, &raft_messages, &field_map);
    evaluations.extend(clients::evaluate(&entries, &operations, !has_gap));
    for evaluation in evaluations {
        if evaluation.is_vacuous() {
            let coverage = evaluation.coverage;
            draft.analysis.missing.push(format!("The {} check did not run: {}.", coverage.check, coverage.describe()));
        } else {
            draft.analysis.checks.push(evaluation.check);
        }
    }

    let end = entries.last().map_or(0, |last| to_timestamp(last.at));
    let mut builder = Builder { draft, end, nodes: vec![NodeState::default(); node_count as usize], partition: None };
    for node in (0..node_count).map(NodeIndex) {
        builder.draft.ensure_lane(&node.to_string(), LaneKind::Member);
        builder.change_role(node, 0, SpanKind::Unknown, None, Vec::new());
    }

    let mut raft_messages = raft_messages.iter().peekable();
    for (index, entry) in entries.iter().enumerate() {
        builder.on_entry(entry, LineId(index as u32));
        if let Some(message) = raft_messages.next_if(|message| message.index == index) {
            builder.on_raft_message(message, to_timestamp(entry.at));
        }
    }

    for mut operation in operations {
        operation.lane = builder.draft.ensure_lane(&format!("c{}", operation.process), LaneKind::Client);
        operation.add_to(&mut builder.draft, end);
    }
    builder.draft.finish()
}

impl Builder<'_> {
    fn on_entry(&mut self, entry: &Entry, line: LineId) {
        let at = to_timestamp(entry.at);
        match &entry.event {
            Event::Message(message) => {
                let received = match message.status {
                    DeliveryStatus::Delivered(arrival) => Some(to_timestamp(arrival).max(at)),
                    DeliveryStatus::InFlight | DeliveryStatus::Lost | DeliveryStatus::Cut | DeliveryStatus::Down => {
                        None
                    }
                };
                self.draft.analysis.arrows.push(Arrow {
                    from: lane_of(message.from),
                    to: lane_of(message.to),
                    sent: at,
                    received,
                    is_lost: matches!(
                        message.status,
                        DeliveryStatus::Lost | DeliveryStatus::Cut | DeliveryStatus::Down
                    ),
                    text: truncated(&describe::format_message(entry, message)),
                    lines: vec![line],
                });
            }
            Event::Fault(fault) => self.on_fault(fault, at, line),
            Event::Heal => {
                self.on_fault(&Fault::Cut(Vec::new()), at, line);
                for node in 0..self.nodes.len() as u32 {
                    self.on_fault(&Fault::Resume(NodeIndex(node)), at, line);
                }
                let faults = self.draft.ensure_lane("faults", LaneKind::Faults);
                self.draft.add_mark(Some(faults), at, MarkKind::Step, "All faults end.", line);
            }
            Event::Stderr { node, text } => {
                let lane = Some(lane_of(*node));
                let lines = vec![line];
                for (name, value) in Json.fields(text.strip_prefix(STATE_REPORT_PREFIX).unwrap_or_default()) {
                    self.draft.set_value(lane, at, name, strip_quoting(value).to_owned());
                }
                self.draft.analysis.stderr.push(Mark {
                    lane,
                    at,
                    kind: MarkKind::Step,
                    text: truncated(text),
                    count: 1,
                    lines,
                });
            }
            Event::DataLoss { node, file, bytes } => {
                // The timeline labels only the first mark of an instant, which is the crash.
                if let Some(crash) = self.draft.analysis.marks.last_mut()
                    && crash.text == format!("{node} crashes.")
                {
                    crash.text = format!("{node} loses data.");
                }
                let text = describe::format_data_loss(*node, file, *bytes) + ".";
                self.draft.add_mark(Some(lane_of(*node)), at, MarkKind::Process, &text, line);
            }
            Event::Aborted(reason) => self.draft.analysis.missing.push(format!("The run was stopped early. {reason}")),
            Event::Misbehaviour { node, text, .. } => {
                self.draft.add_mark(Some(lane_of(*node)), at, MarkKind::Process, text, line)
            }
            Event::Request { .. } | Event::Outcome { .. } | Event::Outage(_) | Event::End => {}
        }
    }

    fn on_fault(&mut self, fault: &Fault, at: Timestamp, line: LineId) {
        match *fault {
            Fault::Cut(ref links) => {
                let old_partition = self.partition.take();
                self.end_span(old_partition, at);
                if !links.is_empty() {
                    let faults = self.draft.ensure_lane("faults", LaneKind::Faults);
                    self.partition = Some(self.begin_fault(faults, at, &partition_label(links), line));
                }
            }
            Fault::Pause(node) if self.node_state_mut(node).pause.is_none() => {
                self.node_state_mut(node).pause = Some(self.begin_fault(lane_of(node), at, "paused", line));
            }
            Fault::Pause(_) => {}
            Fault::Resume(node) => {
                let ended = self.node_state_mut(node).pause.take();
                self.end_span(ended, at);
            }
            Fault::Crash(node) => {
                self.on_fault(&Fault::Resume(node), at, line);
                self.change_role(node, at, SpanKind::Down, None, vec![line]);
                self.draft.add_mark(Some(lane_of(node)), at, MarkKind::Process, &format!("{node} crashes."), line);
            }
            Fault::Restart(node) => {
                self.change_role(node, at, SpanKind::Unknown, None, vec![line]);
                self.draft.add_mark(Some(lane_of(node)), at, MarkKind::Process, &format!("{node} restarts."), line);
            }
        }
    }

    fn on_raft_message(&mut self, message: &RaftMessage<'_>, at: Timestamp) {
        let node = message.from;
        let term = Some(message.term.unsigned_abs());
        let line = LineId(message.index as u32);
        let Some(span) = self.node_state_mut(node).role.map(|role| &self.draft.analysis.spans[role]) else { return };
        let old_role = (span.kind, span.term);
        let new_role = match message.kind {
            MessageKind::Append(_) | MessageKind::Heartbeat { .. } => (SpanKind::Leader, term),
            MessageKind::PreVoteRequest => (SpanKind::PreCandidate, span.term),
            // A leader may retransmit a RequestVote that got no response.
            MessageKind::VoteRequest if old_role == (SpanKind::Leader, term) => old_role,
            MessageKind::VoteRequest => (SpanKind::Candidate, term),
            MessageKind::Rejected if term <= span.term => old_role,
            MessageKind::Vote | MessageKind::Accepted | MessageKind::Rejected => (SpanKind::Follower, term),
        };

        if new_role == old_role {
            return;
        }

        let (kind, new_term) = new_role;
        self.change_role(node, at, kind, new_term, vec![line]);
        let verb = match kind {
            SpanKind::Leader => "leads",
            SpanKind::Candidate => "starts an election in",
            _ => return,
        };
        let text = format!("{node} {verb} term {}.", message.term);
        self.draft.add_mark(Some(lane_of(node)), at, MarkKind::Election, &text, line);
    }

    fn change_role(&mut self, node: NodeIndex, at: Timestamp, kind: SpanKind, term: Option<u64>, lines: Vec<LineId>) {
        let NodeState { role, leadership, .. } = self.node_state_mut(node).clone();
        self.end_span(role, at);
        let Analysis { spans, leaders, .. } = &mut self.draft.analysis;
        let state = &mut self.nodes[node.0 as usize];
        if let Some(ended) = leadership {
            leaders[ended].until = Some(at);
        }

        state.role = Some(spans.len());
        state.leadership = (kind == SpanKind::Leader).then_some(leaders.len());
        if kind == SpanKind::Leader {
            leaders.push(Leadership { term, leader: lane_of(node), from: at, until: None, lines, ending: None });
        }

        // A role span quotes no lines. Otherwise a violation in its first message would highlight the whole span.
        spans.push(Span {
            lane: lane_of(node),
            from: at,
            until: self.end,
            kind,
            term,
            text: String::new(),
            lines: vec![],
        });
    }

    fn begin_fault(&mut self, lane: LaneId, at: Timestamp, text: &str, line: LineId) -> usize {
        self.draft.add_span(lane, (at, self.end), SpanKind::Fault, text, vec![line]);
        self.draft.analysis.spans.len() - 1
    }

    fn end_span(&mut self, span: Option<usize>, at: Timestamp) {
        if let Some(span) = span {
            self.draft.analysis.spans[span].until = at;
        }
    }

    fn node_state_mut(&mut self, node: NodeIndex) -> &mut NodeState {
        &mut self.nodes[node.0 as usize]
    }
}

fn lane_of(node: NodeIndex) -> LaneId {
    LaneId(node.0)
}

/// Formats the label of a partition, such as `cut n0 ↔ n1, n0 → n2`.
fn partition_label(links: &[(NodeIndex, NodeIndex)]) -> String {
    // More links would not fit in a label, and the search for reverse links is quadratic.
    const MAX_NAMED_LINKS: usize = 128;

    let mut names = Vec::new();
    for &(from, to) in links.iter().take(MAX_NAMED_LINKS) {
        if !links.contains(&(to, from)) {
            names.push(format!("{from} → {to}"));
        } else if from < to {
            names.push(format!("{from} ↔ {to}"));
        }
    }
    format!("cut {}", names.join(", "))
}
