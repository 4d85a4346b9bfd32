//! Extracts the Raft content of a message, tolerating different naming conventions.
//!
//! Unrecognized and ambiguous messages are ignored: a check may miss a bug, but must never report a correct node.

use std::collections::BTreeMap;

use quorumscope_maelstrom::journal::{Entry, Event, Message, NodeIndex};
use quorumscope_maelstrom::{Field, FieldMap};

use super::fields::MessageFields;
use crate::import::slices::Notation::Json;

/// Suffixes of message types that denote a response.
const REPLY_SUFFIXES: [&str; 12] =
    ["answer", "res", "resp", "response", "reply", "result", "ok", "ack", "rsp", "reject", "rejected", "error"];

/// Message types that unambiguously denote an AppendEntries request.
const APPEND_TYPES: [&str; 4] = ["append", "appendentries", "appendentriesreq", "appendentriesrequest"];

/// Substrings of message types that denote a pre-vote (thesis §9.6).
const PRE_VOTE_TYPES: [&str; 4] = ["pre", "poll", "probe", "straw"];

/// The Raft content of one message.
pub(super) struct RaftMessage<'a> {
    /// The index of the message's journal entry.
    pub(super) index: usize,
    pub(super) from: NodeIndex,
    pub(super) to: NodeIndex,
    pub(super) term: i64,
    pub(super) kind: MessageKind<'a>,
}

pub(super) enum MessageKind<'a> {
    /// An AppendEntries request, which implies that the sender leads the term.
    Append(Append<'a>),
    /// A request from the leader of the term that has no recognizable log position.
    Heartbeat { commit: Option<i64> },
    /// A pre-vote request. The sender may not have reached this term yet.
    PreVoteRequest,
    /// A RequestVote request, which implies that the sender voted for itself.
    VoteRequest,
    /// The sender votes for the receiver.
    Vote,
    /// The sender accepts an AppendEntries request.
    Accepted,
    /// The sender rejects a RequestVote or AppendEntries request. This reveals only its term.
    Rejected,
}

pub(super) struct Append<'a> {
    pub(super) prev_index: i64,
    pub(super) prev_term: Option<i64>,
    pub(super) commit: Option<i64>,
    /// A JSON array, or `null`.
    entries: &'a str,
    map: &'a FieldMap,
}

/// One entry of a leader's log.
#[derive(Clone, Copy)]
pub(super) struct LogEntry<'a> {
    pub(super) index: i64,
    pub(super) term: i64,
    /// The entry's JSON text. Empty if the message refers to the entry only through prevLogIndex and prevLogTerm.
    pub(super) text: &'a str,
}

/// Extracts the Raft content of all messages, in order. Skips duplicates created by the network.
pub(super) fn extract_raft_messages<'a>(entries: &'a [Entry], map: &'a FieldMap) -> Vec<RaftMessage<'a>> {
    let mut vote_matcher = VoteMatcher::default();
    let mut messages = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        let Event::Message(message) = &entry.event else { continue };
        if message.is_duplicate {
            continue;
        }
        let fields = MessageFields::from_message(&message.body, map);
        if let Some((term, kind)) = vote_matcher.classify(message, &fields) {
            messages.push(RaftMessage { index, from: message.from, to: message.to, term, kind });
        }
    }
    messages
}

/// Matches votes with their requests. Some nodes flag only a pre-vote's request, and respond to both in the same way.
#[derive(Default)]
struct VoteMatcher {
    has_pre_votes: bool,
    /// Whether any response has been flagged as a pre-vote. If so, an unflagged response is a real vote.
    are_responses_flagged: bool,
    /// The term of each vote request, by candidate, voter and `msg_id`. `None` for a pre-vote, and for an id that was
    /// reused in another term, as happens after a restart.
    requests: BTreeMap<(NodeIndex, NodeIndex, i64), Option<i64>>,
}

impl VoteMatcher {
    fn classify<'a>(&mut self, message: &Message, fields: &MessageFields<'a>) -> Option<(i64, MessageKind<'a>)> {
        let term = fields.number(Field::Term).filter(|term| *term >= 0)?;
        let kind = fields.kind();
        if fields.is_raftpb() {
            return Some((term, kind?));
        }

        let is_vote_response = fields.vote_granted().is_some();
        let is_pre_vote = !kind.as_ref().is_some_and(MessageKind::is_from_leader) && fields.is_pre_vote();
        self.has_pre_votes |= is_pre_vote && !is_vote_response && !fields.is_reply();
        self.are_responses_flagged |= is_pre_vote && is_vote_response;

        let kind = kind?;
        match kind {
            MessageKind::VoteRequest | MessageKind::PreVoteRequest => {
                if let Some(id) = fields.number_by_name("msgid") {
                    let request_term = if is_pre_vote { None } else { Some(term) };
                    let known_term = self.requests.entry((message.from, message.to, id)).or_insert(request_term);
                    if *known_term != request_term {
                        *known_term = None;
                    }
                }
                Some((term, kind))
            }
            MessageKind::Vote | MessageKind::Rejected if is_vote_response => {
                let id = fields.number_by_name("inreplyto");
                let request = id.and_then(|id| self.requests.get(&(message.to, message.from, id)));
                match request.copied().flatten() {
                    // A voter may report the term that it had before the request.
                    Some(request_term) => Some((term.max(request_term), kind)),
                    None if self.has_pre_votes && !self.are_responses_flagged => None,
                    None => Some((term, kind)),
                }
            }
            _ => Some((term, kind)),
        }
    }
}

impl MessageKind<'_> {
    pub(super) fn is_from_leader(&self) -> bool {
        matches!(self, Self::Append(_) | Self::Heartbeat { .. })
    }
}

impl<'a> MessageFields<'a> {
    /// Classifies a message by its own content.
    pub(super) fn kind(&self) -> Option<MessageKind<'a>> {
        if self.is_raftpb() {
            return self.raftpb_kind();
        }
        if self.number(Field::Term) > Some(0)
            && let Some(append) = self.as_append()
        {
            return Some(append);
        }

        let granted = self.vote_granted();
        let candidacy =
            self.get(Field::LastLogIndex).or(self.get_by_name(&["lastlogterm", "candidateid", "candidate"]));
        let is_request = granted.is_none() && !self.is_reply() && candidacy.is_some();
        if self.is_pre_vote() {
            return is_request.then_some(MessageKind::PreVoteRequest);
        }

        if is_request {
            // A response to AppendEntries may have the same field, beside its result.
            let may_be_response = self.type_contains("append") || self.iter().any(|(_, value)| is_boolean(value));
            let is_mapped = self.get_mapped(Field::LastLogIndex).is_some() && !may_be_response;
            let is_vote_request = self.type_contains("vote") || is_mapped;
            return is_vote_request.then_some(MessageKind::VoteRequest);
        }

        let success = self.get(Field::Success);
        if granted == Some("true") {
            Some(MessageKind::Vote)
        } else if success == Some("true") && !self.type_contains("vote") {
            Some(MessageKind::Accepted)
        } else if success.is_some() || granted.is_some() {
            Some(MessageKind::Rejected)
        } else {
            None
        }
    }

    /// Whether this is the single message struct of etcd's raft and its ports, such as raft-rs.
    fn is_raftpb(&self) -> bool {
        ["logterm", "index", "commit", "reject"].iter().all(|name| self.get_by_name(&[name]).is_some())
    }

    /// Classifies by the numbers and names of `MessageType` in etcd's `raft.proto`.
    fn raftpb_kind(&self) -> Option<MessageKind<'a>> {
        let is_rejection = self.get_by_name(&["reject"]) == Some("true");
        self.types.iter().rev().find_map(|kind| match kind.as_str() {
            "3" | "msgapp" | "msgappend" => Some(MessageKind::Append(Append {
                prev_index: self.number_by_name("index")?,
                prev_term: self.number_by_name("logterm"),
                commit: self.number_by_name("commit"),
                entries: self.get(Field::Entries).unwrap_or("null"),
                map: self.map,
            })),
            "5" | "msgvote" | "msgrequestvote" => Some(MessageKind::VoteRequest),
            "6" | "msgvoteresp" | "msgrequestvoteresponse" if is_rejection => Some(MessageKind::Rejected),
            "6" | "msgvoteresp" | "msgrequestvoteresponse" => Some(MessageKind::Vote),
            "8" | "msgheartbeat" => Some(MessageKind::Heartbeat { commit: self.number(Field::LeaderCommit) }),
            "9" | "msgheartbeatresp" | "msgheartbeatresponse" => Some(MessageKind::Accepted),
            "17" | "msgprevote" | "msgrequestprevote" => Some(MessageKind::PreVoteRequest),
            _ => None,
        })
    }

    fn type_contains(&self, part: &str) -> bool {
        self.types.iter().any(|kind| kind.contains(part))
    }

    /// Returns the JSON text of the field that says whether a vote is granted.
    pub(super) fn vote_granted(&self) -> Option<&'a str> {
        if self.type_contains("vote") {
            let short_field = self.get_by_name(&["granted", "grant", "vote"]).filter(|value| is_boolean(value));
            return self.get(Field::VoteGranted).or(short_field);
        }

        // The mapped name may be one that the response to AppendEntries has too.
        let may_be_append_response = self.type_contains("append") || self.get(Field::Success).is_some();
        if may_be_append_response && self.get_mapped(Field::VoteGranted).is_some() {
            return None;
        }
        self.get(Field::VoteGranted)
    }

    fn is_reply(&self) -> bool {
        self.number_by_name("inreplyto").is_some_and(|id| id != 0)
            || self.types.iter().any(|kind| REPLY_SUFFIXES.iter().any(|suffix| kind.ends_with(suffix)))
    }

    fn is_pre_vote(&self) -> bool {
        // RequestVote has no boolean in the paper, so any flag may mean a pre-vote.
        let is_vote_request = self.type_contains("vote")
            && !self.is_reply()
            && self.vote_granted().is_none()
            && self.get(Field::LastLogIndex).is_some();
        let is_flag = |(name, value): &(String, &str)| match *value {
            "true" => is_vote_request || name.contains("prevot"),
            _ => value.get(..4).is_some_and(|start| start.eq_ignore_ascii_case("\"pre")),
        };
        PRE_VOTE_TYPES.iter().any(|part| self.type_contains(part))
            || self.get(Field::PreVote) == Some("true")
            || self.iter().any(is_flag)
    }

    fn as_append(&self) -> Option<MessageKind<'a>> {
        let has_append_type = self.types.iter().any(|kind| APPEND_TYPES.contains(&kind.as_str()));
        // A response may echo its request, and a node may use one struct with all fields for every message.
        let has_result = self.get(Field::Success).or(self.get(Field::VoteGranted)).is_some();
        if self.is_reply() || self.get(Field::Success) == Some("true") || (has_result && !has_append_type) {
            return None;
        }

        // Only an unambiguous request may lack its entries or its log position.
        let is_certain = has_append_type && !has_result;
        let prev_term = self.number(Field::PrevLogTerm);
        let entries = match self.get(Field::Entries) {
            Some(entries) if entries.starts_with('[') || entries == "null" => entries,
            _ if is_certain && prev_term.is_some() => "null",
            _ => return None,
        };

        let commit = self.number(Field::LeaderCommit);
        match self.number(Field::PrevLogIndex) {
            Some(prev_index) => {
                Some(MessageKind::Append(Append { prev_index, prev_term, commit, entries, map: self.map }))
            }
            None if is_certain && entries != "null" => Some(MessageKind::Heartbeat { commit }),
            None => None,
        }
    }
}

impl<'a> Append<'a> {
    /// Iterates over the carried entries, skipping those whose term cannot be determined.
    pub(super) fn entries(&self) -> impl Iterator<Item = LogEntry<'a>> + use<'a> {
        let Self { prev_index, entries, map, .. } = *self;
        (1..).zip(Json.items(entries)).filter_map(move |(offset, text)| {
            let index = prev_index.saturating_add(offset);
            Some(LogEntry { index, term: entry_term(text, map)?, text })
        })
    }

    pub(super) fn has_entries(&self) -> bool {
        Json.items(self.entries).next().is_some()
    }

    /// Returns the entry at prevLogIndex, unless it is the placeholder with which a log may start.
    pub(super) fn previous_entry(&self) -> Option<LogEntry<'a>> {
        let term = self.prev_term.filter(|term| *term > 0 && self.prev_index > 0)?;
        Some(LogEntry { index: self.prev_index, term, text: "" })
    }
}

impl LogEntry<'_> {
    /// Whether two entries contain the same command, or `None` if their commands cannot be identified.
    ///
    /// A node may store its own data in an entry, such as the result of a read. So only the key and the written value
    /// are compared, unless the command is mapped or is an encoded string.
    pub(super) fn has_same_command(&self, other: &Self, map: &FieldMap) -> Option<bool> {
        let mut comparisons = Vec::new();
        if let Some(command) = command_of(self.text, map)
            && let Some(other_command) = command_of(other.text, map)
        {
            comparisons.push(command == other_command);
        }

        let text = self.text.to_ascii_lowercase();
        let other_text = other.text.to_ascii_lowercase();
        let are_writes = text.contains("\"write\"") && other_text.contains("\"write\"");
        let names: &[&str] = if are_writes { &["\"key\":", "\"value\":"] } else { &["\"key\":"] };
        for name in names {
            if let Some(number) = number_after(&text, name)
                && let Some(other_number) = number_after(&other_text, name)
            {
                comparisons.push(number == other_number);
            }
        }

        if comparisons.is_empty() { None } else { Some(!comparisons.contains(&false)) }
    }
}

/// Returns the number after the first occurrence of `name`, at any nesting depth.
fn number_after(text: &str, name: &str) -> Option<i64> {
    let (_, rest) = text.split_once(name)?;
    let (value, _) = Json.split_first_value(rest)?;
    value.parse().ok()
}

/// Returns the command of a log entry, if it is mapped or is an encoded string.
fn command_of<'a>(entry: &'a str, map: &'a FieldMap) -> Option<&'a str> {
    let fields = MessageFields::from_object(entry, map);
    let encoded = fields.get(Field::EntryCommand).filter(|value| value.starts_with('"'));
    fields.get_mapped(Field::EntryCommand).or(encoded)
}

/// Returns the term of a log entry that is an object or a pair.
fn entry_term(entry: &str, map: &FieldMap) -> Option<i64> {
    if entry.starts_with('{') {
        return MessageFields::from_object(entry, map).number(Field::EntryTerm);
    }

    // In a pair, the only number is the term. If the pair also has an object with a term, it may be the index.
    if entry.to_ascii_lowercase().contains("\"term\"") || Json.items(entry).count() != 2 {
        return None;
    }
    let numbers: Vec<i64> = Json.items(entry).filter_map(|item| item.parse().ok()).collect();
    match numbers[..] {
        [term] => Some(term),
        _ => None,
    }
}

fn is_boolean(value: &str) -> bool {
    matches!(value, "true" | "false")
}
