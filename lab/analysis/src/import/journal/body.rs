//! Extracts the Raft content of a message, tolerating different naming conventions.
//!
//! Names are compared ignoring case, `_` and `-`. Unrecognized and ambiguous messages are ignored: a check may miss a
//! bug, but must never report a correct node.

use std::collections::BTreeMap;

use quorumscope_lab::maelstrom::journal::{Entry, Event, Message, NodeIndex};

use crate::import::slices::Notation::Json;
use crate::import::slices::bare;

/// Suffixes of message types that denote a response.
const REPLY_ENDINGS: [&str; 9] = ["answer", "res", "resp", "response", "reply", "result", "ok", "ack", "rsp"];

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
}

/// One entry of a leader's log.
#[derive(Clone, Copy)]
pub(super) struct LogEntry<'a> {
    pub(super) index: i64,
    pub(super) term: i64,
    /// The entry's JSON text. Empty if the message refers to the entry only through prevLogIndex and prevLogTerm.
    pub(super) text: &'a str,
}

/// The fields of a JSON object, with normalized names.
pub(super) struct Fields<'a>(Vec<(String, &'a str)>);

/// Extracts the Raft content of all messages, in order. Skips duplicates created by the network.
pub(super) fn read(entries: &[Entry]) -> Vec<RaftMessage<'_>> {
    let mut pre_votes = PreVotes::default();
    let raft = entries.iter().enumerate().filter_map(|(place, entry)| match &entry.event {
        Event::Message(message) if !message.is_copy => {
            let fields = Fields::of(&message.body);
            let term = fields.number(&["term"]).filter(|term| *term >= 0)?;
            let kind = match fields.append().filter(|_| term > 0) {
                Some(append) => MessageKind::Append(append),
                None => pre_votes.classify(place, message, &fields)?,
            };
            Some(RaftMessage { index: place, from: message.from, to: message.to, term, kind })
        }
        _ => None,
    });
    raft.collect()
}

/// Distinguishes votes from pre-votes. Some nodes flag only the request and respond to both in the same way.
#[derive(Default)]
struct PreVotes {
    are_requested: bool,
    /// Whether any response has been flagged as a pre-vote. If so, an unflagged response is a real vote.
    are_marked: bool,
    /// The journal indexes of real vote requests, keyed by candidate and `msg_id`.
    real_requests: BTreeMap<(i64, i64), usize>,
}

impl PreVotes {
    fn classify<'a>(&mut self, place: usize, message: &Message, fields: &Fields<'a>) -> Option<MessageKind<'a>> {
        let is_about_votes = fields.kind().contains("vote");
        let granted = fields.get(&["votegranted"]).or(fields.get(&["granted"]).filter(|_| is_about_votes));
        let is_request = granted.is_none()
            && !fields.is_reply()
            && fields.get(&["lastlogindex", "lastlogterm", "candidateid", "candidate"]).is_some();
        match (is_request, fields.is_pre_vote()) {
            (true, true) => {
                self.are_requested = true;
                Some(MessageKind::PreVoteRequest)
            }
            (true, false) if is_about_votes => {
                self.real_requests.extend(fields.number(&["msgid"]).map(|id| ((message.from.0.into(), id), place)));
                Some(MessageKind::VoteRequest)
            }
            (false, true) => {
                self.are_requested |= granted.is_none() && !fields.is_reply();
                self.are_marked |= granted.is_some();
                None
            }
            (false, false) if granted.is_some() && !self.is_real_vote_reply(message, fields) => None,
            (false, false) if granted == Some("true") => Some(MessageKind::Vote),
            (false, false) => match fields.get(&["success"]) {
                Some("true") if !is_about_votes => Some(MessageKind::Accepted),
                success => success.or(granted).map(|_| MessageKind::Rejected),
            },
            (true, false) => None,
        }
    }

    fn is_real_vote_reply(&self, message: &Message, fields: &Fields<'_>) -> bool {
        let request = fields.number(&["inreplyto"]).map(|id| (message.to.0.into(), id));
        !self.are_requested || self.are_marked || request.is_some_and(|it| self.real_requests.contains_key(&it))
    }
}

impl<'a> Fields<'a> {
    pub(super) fn of(object: &'a str) -> Self {
        Self(Json.fields(object).map(|(name, value)| (plain_name(name), value)).collect())
    }

    fn get(&self, names: &[&str]) -> Option<&'a str> {
        self.0.iter().find(|(name, _)| names.contains(&name.as_str())).map(|(_, value)| *value)
    }

    fn number(&self, names: &[&str]) -> Option<i64> {
        self.get(names)?.parse().ok()
    }

    fn kind(&self) -> String {
        plain_name(bare(self.get(&["type"]).unwrap_or_default()))
    }

    fn is_reply(&self) -> bool {
        let kind = self.kind();
        self.number(&["inreplyto"]).is_some_and(|id| id != 0) || REPLY_ENDINGS.iter().any(|end| kind.ends_with(end))
    }

    fn is_pre_vote(&self) -> bool {
        let is_mark = |(name, value): &(String, &str)| match *value {
            "true" => ["pre", "ispre", "dryrun"].contains(&name.as_str()) || name.contains("prevot"),
            _ => value.get(..4).is_some_and(|start| start.eq_ignore_ascii_case("\"pre")),
        };
        let kind = self.kind();
        PRE_VOTE_TYPES.iter().any(|part| kind.contains(part)) || self.0.iter().any(is_mark)
    }

    pub(super) fn append(&self) -> Option<Append<'a>> {
        let append = Append {
            prev_index: self.number(&["prevlogindex", "previouslogindex"])?,
            prev_term: self.number(&["prevlogterm", "previouslogterm"]),
            commit: self.number(&["leadercommit", "leadercommitindex"]),
            entries: self.get(&["entries"]).filter(|entries| entries.starts_with('[') || *entries == "null")?,
        };
        // A response may echo its request, and a node may use one struct with all fields for every message.
        let has_other_fields = self.get(&["success", "votegranted"]).is_some();
        let is_request = !self.is_reply() && self.get(&["success"]) != Some("true");
        (is_request && (!has_other_fields || APPEND_TYPES.contains(&self.kind().as_str()))).then_some(append)
    }
}

impl<'a> Append<'a> {
    /// Iterates over the carried entries, skipping those whose term cannot be determined.
    pub(super) fn entries(&self) -> impl Iterator<Item = LogEntry<'a>> + use<'a> {
        let (prev_index, array) = (self.prev_index, if self.entries.starts_with('[') { self.entries } else { "" });
        (1..).zip(Json.items(array)).filter_map(move |(offset, text)| {
            let index = prev_index.saturating_add(offset);
            if text.starts_with('{') {
                let (_, term) = Json.fields(text).find(|(name, _)| name.eq_ignore_ascii_case("term"))?;
                return Some(LogEntry { index, term: term.parse().ok()?, text });
            }
            // In a pair, the only number is the term. If the pair also has an object with a term, it may be the index.
            if text.to_ascii_lowercase().contains("\"term\"") {
                return None;
            }
            let mut numbers = Json.items(text).filter_map(|item| item.parse().ok());
            let term = numbers.next().filter(|_| numbers.next().is_none() && Json.items(text).count() == 2)?;
            Some(LogEntry { index, term, text })
        })
    }

    /// Returns the entry at prevLogIndex, unless it is the placeholder with which a log may start.
    pub(super) fn previous(&self) -> Option<LogEntry<'a>> {
        let term = self.prev_term.filter(|term| *term > 0 && self.prev_index > 0)?;
        Some(LogEntry { index: self.prev_index, term, text: "" })
    }
}

impl LogEntry<'_> {
    /// Whether two entries certainly contain different commands. Only the key and the written value are compared,
    /// because a node may store its own data in an entry, such as the result of a read.
    pub(super) fn differs_from(&self, other: &Self) -> bool {
        if self.text == other.text || self.text.is_empty() || other.text.is_empty() {
            return false;
        }
        let are_writes = [self, other].iter().all(|entry| entry.text.to_ascii_lowercase().contains("\"write\""));
        let differs =
            |name| number_named(self.text, name).zip(number_named(other.text, name)).is_some_and(|(a, b)| a != b);
        differs("\"key\":") || (are_writes && differs("\"value\":"))
    }
}

/// Returns the number after the first occurrence of `name`, at any nesting depth.
fn number_named(text: &str, name: &str) -> Option<i64> {
    Json.first(text.split_once(name)?.1)?.0.parse().ok()
}

pub(super) fn plain_name(name: &str) -> String {
    name.chars().filter(|letter| !matches!(letter, '_' | '-')).map(|letter| letter.to_ascii_lowercase()).collect()
}
