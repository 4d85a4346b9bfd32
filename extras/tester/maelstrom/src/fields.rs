//! The mapping from Raft's field names to those of a user's program.

use std::collections::BTreeMap;

use quorumscope_lab::scenario::{ScenarioError, read_document};
use strum::{EnumIter, EnumString, IntoEnumIterator as _, IntoStaticStr};

/// A message field that the Raft checks read (Raft paper, Figure 2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, EnumIter, EnumString, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Field {
    /// The sender's term, in every message.
    Term,
    /// The index of the entry before `entries`, in AppendEntries.
    PrevLogIndex,
    /// The term of that entry.
    PrevLogTerm,
    /// The list of entries, in AppendEntries.
    Entries,
    /// The term within an entry.
    EntryTerm,
    /// The command within an entry, which must be identical on all nodes.
    EntryCommand,
    /// The leader's commit index, in AppendEntries.
    LeaderCommit,
    /// The boolean result of AppendEntries.
    Success,
    /// The index of the candidate's last entry, in RequestVote.
    LastLogIndex,
    /// The boolean result of RequestVote.
    VoteGranted,
    /// The boolean that marks a pre-vote (Raft thesis, §9.6).
    PreVote,
}

/// The program's name for each mapped field. Dots separate the names along a path into nested objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FieldMap(pub BTreeMap<Field, String>);

impl Field {
    /// The key in a mapping file.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
}

impl FieldMap {
    /// Parses a mapping file, which has lines such as `prev_log_index = "previous.index"`.
    ///
    /// # Errors
    /// Fails if a key is not a [`Field`], or a value is not a field name.
    pub fn from_toml(text: &str) -> Result<Self, ScenarioError> {
        read_document(text, |document| {
            let keys: Vec<_> = Field::iter().map(Field::name).collect();
            let document = document.table("a field mapping", &keys)?;
            let mut map = Self::default();
            for field in Field::iter() {
                if let Some(path) = document.read(field.name(), |value| value.parse(parse_path))? {
                    map.0.insert(field, path);
                }
            }
            Ok(map)
        })
    }
}

fn parse_path(path: &str) -> Result<String, String> {
    let needs_escape = |character: char| character.is_control() || matches!(character, '"' | '\\');
    if path.split('.').any(str::is_empty) || path.contains(needs_escape) {
        return Err("expected a field name, or names separated by dots, such as \"previous.index\"".into());
    }
    Ok(path.to_owned())
}
