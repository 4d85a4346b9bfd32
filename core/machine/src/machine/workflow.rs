//! A state machine for versioned workflow cases.
//!
//! A case has a state, policies, overlays, custom facts and a version. Each change specifies the version that it
//! creates, which must be the current version plus one. Any client can therefore repeat a change: the machine applies
//! it once, and rejects a different change for an existing version. Sessions deduplicate one client's retries, while
//! versions deduplicate the same work done by two workers.
//!
//! The machine never removes a case. The workers decide which state may follow which.

use core::fmt;
use core::str::FromStr;

use bytes::Bytes;
use quorumscope_base::entry::Tags;
use quorumscope_base::types::{Digest, LogIndex, WallTime};
use serde::{Deserialize, Serialize};

use super::any::MachineKind;
use super::kv::CommandResult;
use super::lookup::LookupQuery;
use super::name_map::{self, NameMap};
use super::{CommandRejection, InvalidSnapshot, RawStateMachine, decode_state, is_word, range_of};

/// The first byte of every encoded command, which distinguishes it from commands of other state machines.
pub const COMMAND_PREFIX: u8 = 0x57;

/// The number of recent changes per case that are kept to recognize duplicates. Older duplicates are rejected.
pub const MAX_RECENT_CHANGES: usize = 64;

/// A versioned change to one case.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Command {
    /// The name of the case.
    pub case: String,
    /// The version that the change creates. Version 1 creates the case.
    pub version: u64,
    /// The change to apply.
    pub change: CaseChange,
}

/// A change to a case.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum CaseChange {
    /// Creates the case in this state.
    Create(String),
    /// Moves the case to this state.
    Update(String),
    /// Adds a policy.
    Policy(String),
    /// Deploys an overlay.
    Overlay(String),
    /// Sets a custom fact, given as name and value.
    Custom(String, String),
}

/// The error for text that is not a workflow command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "expected \"create case c1 open\", \"update case c1 v2 done\", \"apply policy c1 v3 strict\", \"deploy overlay c1 \
     v4 eu\", \"custom c1 v5 owner ann\" or \"get c1\""
)]
pub struct ParseCommandError;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Case {
    version: u64,
    state: String,
    policies: Vec<String>,
    overlays: Vec<String>,
    #[serde(with = "name_map")]
    facts: NameMap<String>,
    /// The digests of the most recent changes, oldest first. The last one created the current version.
    changes: Vec<u64>,
}

/// The workflow state machine, which holds all cases.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Workflow {
    #[serde(with = "name_map")]
    cases: NameMap<Case>,
}

impl Command {
    /// Encodes the command for a log entry.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        postcard::to_extend(self, vec![COMMAND_PREFIX]).expect("strings always encode").into()
    }

    /// Decodes a command. Each name must be a single word.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let command: Self = postcard::from_bytes(bytes.strip_prefix(&[COMMAND_PREFIX])?).ok()?;
        let (first_argument, second_argument) = command.change.arguments();
        let is_valid = is_word(&command.case) && is_word(first_argument) && second_argument.is_none_or(is_word);
        if is_valid { Some(command) } else { None }
    }

    /// A short label for displaying the command in a log view.
    #[must_use]
    pub fn label(&self) -> String {
        format!("{} v{}", self.case, self.version)
    }

    fn change_digest(&self) -> u64 {
        Digest::of(&self.change).0
    }
}

impl CaseChange {
    fn arguments(&self) -> (&str, Option<&str>) {
        match self {
            Self::Create(word) | Self::Update(word) | Self::Policy(word) | Self::Overlay(word) => (word, None),
            Self::Custom(name, value) => (name, Some(value)),
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { case, version, change } = self;
        let verb = match change {
            CaseChange::Create(state) if *version == 1 => return write!(f, "create case {case} {state}"),
            CaseChange::Create(_) => "create case",
            CaseChange::Update(_) => "update case",
            CaseChange::Policy(_) => "apply policy",
            CaseChange::Overlay(_) => "deploy overlay",
            CaseChange::Custom(..) => "custom",
        };
        let (first_argument, second_argument) = change.arguments();
        write!(f, "{verb} {case} v{version} {first_argument}")?;
        if let Some(second_argument) = second_argument {
            write!(f, " {second_argument}")?;
        }
        Ok(())
    }
}

impl FromStr for Command {
    type Err = ParseCommandError;

    fn from_str(text: &str) -> Result<Self, ParseCommandError> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let to_string = |word: &&str| String::from(*word);
        let (case, version, change) = match words.as_slice() {
            ["create", "case", case, state] => (case, &"v1", CaseChange::Create(to_string(state))),
            ["create", "case", case, version, state] => (case, version, CaseChange::Create(to_string(state))),
            ["update", "case", case, version, state] => (case, version, CaseChange::Update(to_string(state))),
            ["apply", "policy", case, version, policy] => (case, version, CaseChange::Policy(to_string(policy))),
            ["deploy", "overlay", case, version, overlay] => (case, version, CaseChange::Overlay(to_string(overlay))),
            ["custom", case, version, name, value] => {
                (case, version, CaseChange::Custom(to_string(name), to_string(value)))
            }
            _ => return Err(ParseCommandError),
        };
        let version = version.strip_prefix('v').and_then(|number| number.parse().ok()).ok_or(ParseCommandError)?;
        Ok(Self { case: to_string(case), version, change })
    }
}

impl Case {
    /// Formats the case's state and version.
    fn describe(&self) -> String {
        format!("{} v{}", self.state, self.version)
    }

    fn apply_change(&mut self, command: &Command, digest: u64) {
        let insert_sorted = |list: &mut Vec<String>, word: &String| {
            if let Err(position) = list.binary_search(word) {
                list.insert(position, word.clone());
            }
        };
        match &command.change {
            CaseChange::Create(state) | CaseChange::Update(state) => self.state.clone_from(state),
            CaseChange::Policy(policy) => insert_sorted(&mut self.policies, policy),
            CaseChange::Overlay(overlay) => insert_sorted(&mut self.overlays, overlay),
            CaseChange::Custom(name, value) => {
                self.facts.insert(name.clone(), Box::new(value.clone()));
            }
        }

        self.version = command.version;
        if self.changes.len() == MAX_RECENT_CHANGES {
            self.changes.remove(0);
        }
        self.changes.push(digest);
    }

    /// Whether `command` is a duplicate of the change that created its version.
    fn is_duplicate(&self, command: &Command, digest: u64) -> bool {
        let Some(age) = self.version.checked_sub(command.version) else { return false };
        let Ok(age) = usize::try_from(age) else { return false };
        self.changes.iter().rev().nth(age) == Some(&digest)
    }
}

impl Workflow {
    /// Returns the state and version of a case such as `c1`, the list `c1/policies` or `c1/overlays`, or a custom fact
    /// such as `c1/owner`.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<String> {
        self.lookup(name)
    }

    /// All names that have a value, grouped by case.
    pub(super) fn names(&self) -> Vec<String> {
        let mut names = Vec::new();
        for (name, case) in &self.cases {
            names.push(name.clone());
            if !case.policies.is_empty() {
                names.push(format!("{name}/policies"));
            }
            if !case.overlays.is_empty() {
                names.push(format!("{name}/overlays"));
            }
            for (fact, _) in &case.facts {
                names.push(format!("{name}/{fact}"));
            }
        }
        names
    }

    fn execute(&mut self, command: &Command) -> Result<String, CommandRejection> {
        let digest = command.change_digest();
        let is_create = matches!(command.change, CaseChange::Create(_));
        let Some(case) = self.cases.get_mut(&command.case) else {
            if !is_create || command.version != 1 {
                return Err(CommandRejection::Unknown);
            }
            let mut case = Case::default();
            case.apply_change(command, digest);
            let text = case.describe();
            self.cases.insert(command.case.clone(), Box::new(case));
            return Ok(text);
        };

        if case.is_duplicate(command, digest) {
            return Ok(case.describe());
        }
        if is_create {
            return Err(CommandRejection::Taken);
        }
        if case.version.checked_add(1) != Some(command.version) {
            return Err(CommandRejection::Version(case.version));
        }
        case.apply_change(command, digest);
        Ok(case.describe())
    }
}

/// Runs workflow cases on a native node. The output is the case's state and version, such as `open v1`.
impl super::StateMachine for Workflow {
    type Command = Command;
    type Output = Result<String, CommandRejection>;

    fn apply(&mut self, command: Command, _: &super::Context) -> Self::Output {
        self.execute(&command)
    }
}

impl RawStateMachine for Workflow {
    fn apply(&mut self, _index: LogIndex, _log_time: WallTime, command: &[u8]) -> Bytes {
        let Some(command) = Command::decode(command) else { return self.query(command) };
        let result = match self.execute(&command) {
            Ok(case_text) => CommandResult::Value(Some(case_text)),
            Err(rejection) => CommandResult::Rejected(rejection),
        };
        result.encode()
    }

    fn digest(&self) -> Digest {
        Digest::of(self)
    }

    fn snapshot(&self) -> Bytes {
        postcard::to_allocvec(self).expect("strings always encode").into()
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), InvalidSnapshot> {
        let Self { cases } = decode_state(bytes)?;
        if cases.values().any(|case| case.changes.len() > MAX_RECENT_CHANGES) {
            return Err(InvalidSnapshot);
        }
        self.cases = cases;
        Ok(())
    }

    /// Cases do not expire.
    fn advance(&mut self, _log_time: WallTime) {}

    fn next_expiry(&self) -> Option<WallTime> {
        None
    }

    fn query(&self, query: &[u8]) -> Bytes {
        let result = match LookupQuery::decode(query) {
            Some(lookup) if lookup.machine() == MachineKind::Workflow => {
                CommandResult::Value(self.lookup(lookup.name()))
            }
            Some(_) | None => CommandResult::Malformed,
        };
        result.encode()
    }

    fn lookup(&self, name: &str) -> Option<String> {
        let (case, field) = name.split_once('/').unwrap_or((name, ""));
        let case = self.cases.get(case)?;
        match field {
            "" => Some(case.describe()),
            "policies" => Some(case.policies.join(", ")),
            "overlays" => Some(case.overlays.join(", ")),
            fact => case.facts.get(fact).map(Box::as_ref).cloned(),
        }
    }

    fn is_read_only(command: &[u8]) -> bool {
        command.first() == Some(&super::lookup::QUERY_PREFIX)
    }

    fn ranges(command: &[u8]) -> Tags {
        if let Some(command) = Command::decode(command) {
            Tags::from_iter([range_of(&command.case)])
        } else if let Some(lookup) = LookupQuery::decode(command) {
            Tags::from_iter([range_of(lookup.name())])
        } else {
            Tags::new()
        }
    }

    fn project(&self, ranges: &[u64]) -> Self {
        let mut cases = NameMap::new();
        for (name, case) in &self.cases {
            if ranges.contains(&range_of(name)) {
                cases.insert(name.clone(), case.clone());
            }
        }
        Self { cases }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn apply_text(machine: &mut Workflow, text: &str) -> CommandResult {
        let command: Command = text.parse().expect("a command");
        CommandResult::decode(&machine.apply(LogIndex(1), WallTime(0), &command.encode())).expect("a result")
    }

    fn value_result(text: &str) -> CommandResult {
        CommandResult::Value(Some(text.into()))
    }

    #[test]
    fn case_advances_one_version_at_a_time() {
        let mut machine = Workflow::default();
        assert_eq!(
            apply_text(&mut machine, "update case c1 v1 open"),
            CommandResult::Rejected(CommandRejection::Unknown)
        );
        assert_eq!(apply_text(&mut machine, "create case c1 open"), value_result("open v1"));
        assert_eq!(
            apply_text(&mut machine, "update case c1 v3 done"),
            CommandResult::Rejected(CommandRejection::Version(1))
        );
        assert_eq!(apply_text(&mut machine, "update case c1 v2 done"), value_result("done v2"));
        assert_eq!(apply_text(&mut machine, "apply policy c1 v3 strict"), value_result("done v3"));
        assert_eq!(apply_text(&mut machine, "deploy overlay c1 v4 eu"), value_result("done v4"));
        assert_eq!(apply_text(&mut machine, "custom c1 v5 owner ann"), value_result("done v5"));

        assert_eq!(machine.lookup("c1").as_deref(), Some("done v5"));
        assert_eq!(machine.lookup("c1/policies").as_deref(), Some("strict"));
        assert_eq!(machine.lookup("c1/overlays").as_deref(), Some("eu"));
        assert_eq!(machine.lookup("c1/owner").as_deref(), Some("ann"));
        assert_eq!(machine.lookup("c2"), None);
    }

    #[test]
    fn duplicate_update_succeeds_and_conflicting_one_fails() {
        let mut machine = Workflow::default();
        apply_text(&mut machine, "create case c1 open");
        apply_text(&mut machine, "update case c1 v2 done");
        let old_digest = machine.digest();
        assert_eq!(apply_text(&mut machine, "create case c1 open"), value_result("done v2"));
        assert_eq!(apply_text(&mut machine, "update case c1 v2 done"), value_result("done v2"));
        assert_eq!(
            apply_text(&mut machine, "update case c1 v2 lost"),
            CommandResult::Rejected(CommandRejection::Version(2))
        );
        assert_eq!(apply_text(&mut machine, "create case c1 other"), CommandResult::Rejected(CommandRejection::Taken));
        assert_eq!(machine.digest(), old_digest);
    }

    #[test]
    fn duplicate_older_than_history_is_rejected() {
        let mut machine = Workflow::default();
        apply_text(&mut machine, "create case c1 s1");
        for version in 2..=MAX_RECENT_CHANGES + 1 {
            apply_text(&mut machine, &format!("update case c1 v{version} s{version}"));
        }
        let latest_version = MAX_RECENT_CHANGES as u64 + 1;
        assert_eq!(
            apply_text(&mut machine, "update case c1 v2 s2"),
            value_result(&format!("s{latest_version} v{latest_version}"))
        );
        apply_text(&mut machine, &format!("update case c1 v{} late", latest_version + 1));
        assert_eq!(
            apply_text(&mut machine, "update case c1 v2 s2"),
            CommandResult::Rejected(CommandRejection::Version(latest_version + 1))
        );
    }

    #[test]
    fn case_lookup_works_as_query_and_as_command() {
        let mut machine = Workflow::default();
        apply_text(&mut machine, "create case c1 open");
        apply_text(&mut machine, "custom c1 v2 owner ann");
        let old_digest = machine.digest();
        for (name, expected_value) in
            [("c1", Some("open v2")), ("c1/owner", Some("ann")), ("c1/none", None), ("c2", None)]
        {
            let lookup = LookupQuery::new(MachineKind::Workflow, name).expect("a name").encode();
            let expected = CommandResult::Value(expected_value.map(str::to_owned)).encode();
            assert_eq!(machine.query(&lookup), expected, "{name}");
            assert_eq!(machine.apply(LogIndex(9), WallTime(0), &lookup), expected, "{name}");
            assert_eq!(Workflow::ranges(&lookup).iter().copied().collect::<Vec<_>>(), [range_of(name)]);
        }
        assert_eq!(machine.digest(), old_digest);

        let cluster_query = LookupQuery::new(MachineKind::Cluster, "epoch").expect("a name").encode();
        let write_command = "update case c1 v3 done".parse::<Command>().expect("a command").encode();
        for bytes in [cluster_query, write_command] {
            assert_eq!(machine.query(&bytes), CommandResult::Malformed.encode());
        }
    }

    #[test]
    fn parse_rejects_invalid_commands() {
        for text in ["", "create case", "update case c1 2 done", "update case c1 vx done", "drop case c1 v2 x"] {
            assert_eq!(text.parse::<Command>(), Err(ParseCommandError), "{text}");
        }
    }
}
