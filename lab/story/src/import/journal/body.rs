//! Reads what a message says about Raft, in whatever way its author spells it.
//!
//! Names lose their case, `_` and `-`. A message that fits no rule says nothing, and so does a message in doubt: a check
//! may miss a bug, but it must not accuse a correct node.

use std::collections::BTreeMap;

use quorumscope_lab::guest::journal::{Entry, Event, Message, Node};

use crate::import::slices::Notation::Json;
use crate::import::slices::bare;

/// The ends of a type that names an answer.
const REPLY_ENDINGS: [&str; 9] = ["answer", "res", "resp", "response", "reply", "result", "ok", "ack", "rsp"];

/// The types that surely name an append, and not its answer.
const APPEND_TYPES: [&str; 4] = ["append", "appendentries", "appendentriesreq", "appendentriesrequest"];

/// Parts of a type that names a round before the election (thesis §9.6).
const PRE_VOTE_TYPES: [&str; 4] = ["pre", "poll", "probe", "straw"];

/// The statement of one message.
pub(super) struct Said<'a> {
    /// The index of its entry in the journal.
    pub(super) place: usize,
    pub(super) from: Node,
    pub(super) to: Node,
    pub(super) term: i64,
    pub(super) kind: Kind<'a>,
}

pub(super) enum Kind<'a> {
    /// The sender leads the term.
    Append(Append<'a>),
    /// The sender asks whether it could win. The term may be one that it has not reached.
    PreVoteRequest,
    /// The sender stands for election, so it has voted for itself.
    VoteRequest,
    /// The sender votes for the receiver.
    Vote,
    /// The sender accepts an append.
    Accepted,
    /// The sender refuses a vote or an append. This tells only its term.
    Refused,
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
    /// Its JSON text. It is empty if the message names the entry only as the previous one.
    pub(super) text: &'a str,
}

/// The fields of a JSON object, under their plain names.
pub(super) struct Fields<'a>(Vec<(String, &'a str)>);

/// The statements of all messages, in order. A copy that the network made says nothing new.
pub(super) fn read(entries: &[Entry]) -> Vec<Said<'_>> {
    let mut pre_votes = PreVotes::default();
    let said = entries.iter().enumerate().filter_map(|(place, entry)| match &entry.event {
        Event::Message(message) if !message.is_copy => {
            let fields = Fields::of(&message.body);
            let term = fields.number(&["term"]).filter(|term| *term >= 0)?;
            let kind = match fields.append().filter(|_| term > 0) {
                Some(append) => Kind::Append(append),
                None => pre_votes.classify(place, message, &fields)?,
            };
            Some(Said { place, from: message.from, to: message.to, term, kind })
        }
        _ => None,
    });
    said.collect()
}

/// Tells votes from pre-votes. Some nodes mark only the request, and answer both in the same way.
#[derive(Default)]
struct PreVotes {
    are_asked_for: bool,
    /// Whether an answer has been marked as a pre-vote. Then an answer without the mark is a vote.
    are_marked: bool,
    /// The places of the requests for real votes, by candidate and `msg_id`.
    real_requests: BTreeMap<(i64, i64), usize>,
}

impl PreVotes {
    fn classify<'a>(&mut self, place: usize, message: &Message, fields: &Fields<'a>) -> Option<Kind<'a>> {
        let is_about_votes = fields.kind().contains("vote");
        let granted = fields.get(&["votegranted"]).or(fields.get(&["granted"]).filter(|_| is_about_votes));
        let is_request = granted.is_none()
            && !fields.is_reply()
            && fields.get(&["lastlogindex", "lastlogterm", "candidateid", "candidate"]).is_some();
        match (is_request, fields.is_pre_vote()) {
            (true, true) => {
                self.are_asked_for = true;
                Some(Kind::PreVoteRequest)
            }
            (true, false) if is_about_votes => {
                self.real_requests.extend(fields.number(&["msgid"]).map(|id| ((message.from.0.into(), id), place)));
                Some(Kind::VoteRequest)
            }
            (false, true) => {
                self.are_asked_for |= granted.is_none() && !fields.is_reply();
                self.are_marked |= granted.is_some();
                None
            }
            (false, false) if granted.is_some() && !self.answers_a_real_request(message, fields) => None,
            (false, false) if granted == Some("true") => Some(Kind::Vote),
            (false, false) => match fields.get(&["success"]) {
                Some("true") if !is_about_votes => Some(Kind::Accepted),
                success => success.or(granted).map(|_| Kind::Refused),
            },
            (true, false) => None,
        }
    }

    fn answers_a_real_request(&self, message: &Message, fields: &Fields<'_>) -> bool {
        let request = fields.number(&["inreplyto"]).map(|id| (message.to.0.into(), id));
        !self.are_asked_for || self.are_marked || request.is_some_and(|it| self.real_requests.contains_key(&it))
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
        // An answer may repeat its request, and a node may have one type with all fields for all its messages.
        let has_other_fields = self.get(&["success", "votegranted"]).is_some();
        let is_request = !self.is_reply() && self.get(&["success"]) != Some("true");
        (is_request && (!has_other_fields || APPEND_TYPES.contains(&self.kind().as_str()))).then_some(append)
    }
}

impl<'a> Append<'a> {
    /// The entries that it carries, without those whose term cannot be told.
    pub(super) fn entries(&self) -> impl Iterator<Item = LogEntry<'a>> + use<'a> {
        let (prev_index, array) = (self.prev_index, if self.entries.starts_with('[') { self.entries } else { "" });
        (1..).zip(Json.items(array)).filter_map(move |(offset, text)| {
            let index = prev_index.saturating_add(offset);
            if text.starts_with('{') {
                let (_, term) = Json.fields(text).find(|(name, _)| name.eq_ignore_ascii_case("term"))?;
                return Some(LogEntry { index, term: term.parse().ok()?, text });
            }
            // In a pair, the term is the one number. Beside an object with a term, that number may be the index.
            if text.to_ascii_lowercase().contains("\"term\"") {
                return None;
            }
            let mut numbers = Json.items(text).filter_map(|item| item.parse().ok());
            let term = numbers.next().filter(|_| numbers.next().is_none() && Json.items(text).count() == 2)?;
            Some(LogEntry { index, term, text })
        })
    }

    /// The entry before those that it carries. A log may begin with a placeholder, which is no entry.
    pub(super) fn previous(&self) -> Option<LogEntry<'a>> {
        let term = self.prev_term.filter(|term| *term > 0 && self.prev_index > 0)?;
        Some(LogEntry { index: self.prev_index, term, text: "" })
    }
}

impl LogEntry<'_> {
    /// Whether two entries surely hold different commands. A node may keep notes of its own in an entry, such as a
    /// read's result, so only the key and the written value count.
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

/// The number behind the first occurrence of this text, at any depth.
fn number_named(text: &str, name: &str) -> Option<i64> {
    Json.first(text.split_once(name)?.1)?.0.parse().ok()
}

pub(super) fn plain_name(name: &str) -> String {
    name.chars().filter(|letter| !matches!(letter, '_' | '-')).map(|letter| letter.to_ascii_lowercase()).collect()
}
