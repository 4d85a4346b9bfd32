//! Finds Raft's fields in a message body, under the names that implementations commonly use or the user has mapped.
//!
//! Names are compared ignoring case, `_` and `-`. An envelope around the Raft message is skipped.

use quorumscope_maelstrom::{Field, FieldMap};

use crate::import::slices::Notation::Json;
use crate::import::slices::strip_quoting;

/// The maximum number of envelopes around a message. An enum with a header needs two.
const MAX_ENVELOPE_DEPTH: usize = 3;

/// The names of the fields that hold the type of a message.
const TYPE_FIELDS: [&str; 6] = ["type", "msgtype", "kind", "method", "rpc", "tag"];

/// The usual names of the payload, for an envelope that has several inner objects.
const PAYLOAD_FIELDS: [&str; 8] = ["args", "body", "data", "message", "msg", "params", "payload", "reply"];

/// An object with one of these fields is the Raft message itself.
const RAFT_CONTENT_FIELDS: [Field; 5] =
    [Field::Entries, Field::PrevLogIndex, Field::Success, Field::LastLogIndex, Field::VoteGranted];

/// The fields of a JSON object and of its envelopes.
pub(super) struct MessageFields<'a> {
    /// Normalized names with their JSON text, innermost object last.
    values: Vec<(String, &'a str)>,
    /// The normalized types of the message and its envelopes, including the names of the payload fields.
    pub(super) types: Vec<String>,
    pub(super) map: &'a FieldMap,
}

/// The normalized names of a field in the paper, hashicorp/raft, PySyncObj, toydb and Kleppmann's lecture notes, and
/// their usual abbreviations. Earlier names take precedence.
fn known_names(field: Field) -> &'static [&'static str] {
    match field {
        Field::Term => &["term", "currentterm", "leaderterm", "candidateterm"],
        Field::PrevLogIndex => &[
            "prevlogindex",
            "previouslogindex",
            "prevlogidx",
            "prelogindex",
            "previndex",
            "previdx",
            "previousindex",
            "prevlogentry",
            "baseindex",
            "prefixlen",
        ],
        Field::PrevLogTerm => {
            &["prevlogterm", "previouslogterm", "prelogterm", "prevterm", "previousterm", "baseterm", "prefixterm"]
        }
        Field::Entries => &["entries", "logentries", "logs", "suffix"],
        Field::EntryTerm => &["term", "logterm", "entryterm"],
        Field::EntryCommand => &["command", "cmd", "data"],
        Field::LeaderCommit => &[
            "leadercommit",
            "leadercommitindex",
            "leadercommitidx",
            "commitindex",
            "commitidx",
            "commitlength",
            "commit",
        ],
        Field::Success => &["success"],
        Field::LastLogIndex => &["lastlogindex", "lastlogidx", "lastindex", "loglength"],
        Field::VoteGranted => &["votegranted"],
        Field::PreVote => &["prevote", "pre", "ispre", "dryrun"],
    }
}

impl<'a> MessageFields<'a> {
    /// Reads one object.
    pub(super) fn from_object(object: &'a str, map: &'a FieldMap) -> Self {
        let values: Vec<_> = Json.fields(object).map(|(name, value)| (normalize_name(name), value)).collect();
        let types = values.iter().filter(|(name, _)| TYPE_FIELDS.contains(&name.as_str()));
        Self { types: types.map(|(_, value)| normalize_name(strip_quoting(value))).collect(), values, map }
    }

    /// Reads a message body, descending through its envelopes.
    pub(super) fn from_message(body: &'a str, map: &'a FieldMap) -> Self {
        let mut fields = Self::from_object(body, map);
        let mut payload = fields.payload();
        for _ in 0..MAX_ENVELOPE_DEPTH {
            let Some((name, object)) = payload else { break };
            let mut inner = Self::from_object(object, map);
            // A second term belongs to something that the message quotes, such as the request that it rejects.
            if fields.get(Field::Term).is_some() && inner.get(Field::Term).is_some() {
                break;
            }
            payload = inner.payload();
            fields.types.push(name);
            fields.types.append(&mut inner.types);
            fields.values.append(&mut inner.values);
        }
        fields
    }

    /// Returns the name and the text of the inner object, if this object is an envelope.
    fn payload(&self) -> Option<(String, &'a str)> {
        let objects = self.values.iter().filter(|(_, value)| value.starts_with('{'));
        let has_single_object = objects.clone().count() == 1;
        let (name, object) =
            objects.clone().find(|(name, _)| has_single_object || PAYLOAD_FIELDS.contains(&name.as_str()))?;

        // An object with Raft content is the message itself, unless the mapping places that content in the payload.
        let path_prefix = format!("{name}.");
        let is_in_payload =
            |field: &Field| self.map.0.get(field).is_some_and(|path| normalize_name(path).starts_with(&path_prefix));
        let has_own_content =
            RAFT_CONTENT_FIELDS.iter().any(|field| self.get(*field).is_some() && !is_in_payload(field));
        if has_own_content { None } else { Some((name.clone(), *object)) }
    }

    /// Returns the JSON text of a field. A mapped name takes precedence over the known names.
    pub(super) fn get(&self, field: Field) -> Option<&'a str> {
        self.get_mapped(field).or_else(|| self.get_by_name(known_names(field)))
    }

    /// Returns the JSON text of a field, if the user has mapped it.
    pub(super) fn get_mapped(&self, field: Field) -> Option<&'a str> {
        let path = normalize_name(self.map.0.get(&field)?);
        let mut names = path.split('.');
        let first = self.get_by_name(&[names.next()?])?;
        names.try_fold(first, |object, name| Self::from_object(object, self.map).get_by_name(&[name]))
    }

    pub(super) fn number(&self, field: Field) -> Option<i64> {
        // Protobuf's JSON encoding writes 64-bit integers as strings.
        strip_quoting(self.get(field)?).parse().ok()
    }

    /// Returns the JSON text of the first of these normalized names that is present.
    pub(super) fn get_by_name(&self, names: &[&str]) -> Option<&'a str> {
        names.iter().find_map(|wanted| self.values.iter().rfind(|(name, _)| name == wanted)).map(|(_, value)| *value)
    }

    pub(super) fn number_by_name(&self, name: &str) -> Option<i64> {
        strip_quoting(self.get_by_name(&[name])?).parse().ok()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &(String, &'a str)> {
        self.values.iter()
    }
}

pub(super) fn normalize_name(name: &str) -> String {
    let mut name = name.to_ascii_lowercase();
    name.retain(|letter| !matches!(letter, '_' | '-'));
    name
}
