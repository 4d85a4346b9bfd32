//! Finds a non-deterministic command in the log of a stopped node.
//!
//! The log is applied to one instance of the state machine, and a second later to another. After each change, the two
//! are compared by the hashes that running replicas compare. Only hashes are kept, so a third instance is needed to show
//! how the results differ.

use std::fmt::{self, Debug};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::entry::Entry;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::machine::user::{StateChange, UserMachine, decode_command, describe};
use quorumscope_core::machine::{Fingerprint, RawStateMachine as _, StateMachine};
use quorumscope_core::recovery::Salvage;
use quorumscope_core::types::{Digest, LogIndex};

use super::agreement::replica_info;
use super::{Node, config_for_machine};
use crate::os::lock;
use crate::runtime::{NodeError, offline};
use crate::setup::config::{Config, ReplicaConfig};

/// Slightly more than a second, so that the system clock shows another second in each replay.
const CLOCK_CHANGE_DELAY: Duration = Duration::from_millis(1_050);

/// The result of [`Node::replay`]. `Display` prints the report.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplayReport {
    /// The first entry after which two replays differed, if there is one.
    pub nondeterministic_entry: Option<LogIndex>,
    message: String,
}

impl fmt::Display for ReplayReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// The hash of all commands and outputs so far, and that of the state.
type Hashes = (Digest, Option<Fingerprint>);

/// An instance of the state machine, part of the way through the log.
struct Instance {
    machine: Sessions<UserMachine>,
    changes: Arc<Mutex<Changes>>,
}

/// The effects of the latest entry.
#[derive(Default)]
struct Changes {
    has_changed: bool,
    /// The encoded command and its result.
    command: Option<(Vec<u8>, Bytes)>,
}

impl<S: StateMachine<Command: Debug, Output: Debug>> Node<S> {
    /// Finds the first non-deterministic command in a node's log, for example after [`Stall::Diverged`]. It applies the
    /// log twice, a second apart, and compares the outputs and the state after each command. Blocks until it is done.
    ///
    /// The data directory is only read. [Shut the node down](Node::shutdown) first, or set `config.node.data` to a copy.
    /// `initial` is as for [`Node::start`], and is called several times. Its results must not share state.
    ///
    /// The replay begins at the node's snapshot, and includes entries that were not committed yet. It hashes the whole
    /// state after each command. It cannot find a value that differs only between machines, such as a host name, or a
    /// clock that is read in whole minutes.
    ///
    /// # Errors
    /// Fails if the node is running, if its store cannot be read, or if its state is [on disk](crate::OnDisk). Also
    /// fails if both replays end in the same error, such as a panic or a result that differs from the quorum's.
    ///
    /// # Examples
    ///
    /// ```
    #[doc = counter!()]
    /// # fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// println!("{}", Node::replay(&Config::load("n1/node.toml")?, Counter::default)?);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Stall::Diverged`]: crate::Stall::Diverged
    pub fn replay(config: &Config, initial: impl Fn() -> S) -> Result<ReplayReport, NodeError> {
        if S::IS_ON_DISK {
            return Err(NodeError::input("a state on disk cannot be replayed; test it with `DiskStateMachineTest`"));
        }
        let config = config_for_machine::<S>(config.clone())?;
        let history = offline::read_history(&config)?;
        let new_instance = || Instance::new(initial(), &config, &history);

        let mut first = new_instance()?;
        let expected: Vec<_> = history.entries.iter().map(|entry| first.apply(entry)).collect();
        drop(first);
        std::thread::sleep(CLOCK_CHANGE_DELAY);

        let mut second = new_instance()?;
        let mut commands = 0_u64;
        for (position, (entry, hashes)) in history.entries.iter().zip(expected).enumerate() {
            if second.apply(entry) != hashes {
                std::thread::sleep(CLOCK_CHANGE_DELAY);
                let mut third = new_instance()?;
                for earlier in &history.entries[..=position] {
                    third.apply(earlier);
                }
                let message = describe_difference::<S>(entry.index, &second, &third);
                return Ok(ReplayReport { nondeterministic_entry: Some(entry.index), message });
            }
            offline::check_failure(&second.machine)?;
            commands += u64::from(second.command().is_some());
        }

        let start = match &history.snapshot {
            Some(snapshot) => format!("the snapshot at entry {}", snapshot.meta.index),
            None => "the initial state".into(),
        };
        let message = format!(
            "Two replays of {} had equal results, from {start} through entry {} (commands: {commands}).",
            S::name(),
            history.last.index
        );
        Ok(ReplayReport { nondeterministic_entry: None, message })
    }
}

impl Instance {
    /// An instance in the state before the history's first entry.
    fn new<S: StateMachine>(initial: S, config: &ReplicaConfig, history: &Salvage) -> Result<Self, NodeError> {
        let changes = Arc::new(Mutex::new(Changes::default()));
        let observed = Arc::clone(&changes);
        let machine = UserMachine::in_cluster(initial, replica_info(config)).with_observer(Box::new(move |change| {
            let mut changes = lock(&observed);
            changes.has_changed = true;
            if let StateChange::Applied { command, result, .. } = change {
                changes.command = Some((command.to_vec(), result.clone()));
            }
        }));
        let mut machine = Sessions::new(machine);
        if let Some(snapshot) = &history.snapshot {
            offline::install(&mut machine, snapshot)?;
        }
        Ok(Self { machine, changes })
    }

    /// Applies an entry. Returns `None` if it did not reach the application.
    fn apply(&mut self, entry: &Entry) -> Option<Hashes> {
        *lock(&self.changes) = Changes::default();
        let old_version = self.machine.machine().version();
        self.machine.apply_entry(entry.borrowed());

        // The initial state counts from the activation of the first version.
        let machine = self.machine.machine();
        let has_changed = lock(&self.changes).has_changed || machine.version() != old_version;
        if has_changed { Some((machine.digest(), machine.fingerprint())) } else { None }
    }

    fn command(&self) -> Option<(Vec<u8>, Bytes)> {
        lock(&self.changes).command.clone()
    }
}

/// Words the difference as `StateMachineTest` does. Both instances have just applied the entry at `index`.
fn describe_difference<S>(index: LogIndex, one: &Instance, other: &Instance) -> String
where
    S: StateMachine<Command: Debug, Output: Debug>,
{
    let command = one.command().or(other.command()).and_then(|(command, _)| decode_command::<S>(&command).ok());
    let step = command.map_or("which has no command".into(), |command| format!("{command:?}"));
    let [one_output, other_output] =
        [one, other].map(|instance| instance.command().map(|(_, result)| describe::output::<S>(&result)));
    let (one, other) = (one.machine.machine(), other.machine.machine());

    let difference = if let Some(reason) = one.failure().xor(other.failure()) {
        format!("one replay failed, but another did not: {reason}")
    } else if let (Some(one_output), Some(other_output)) = (one_output, other_output)
        && one.digest() != other.digest()
    {
        format!("one replay returned {one_output}, but another returned {other_output}")
    } else if one.fingerprint() != other.fingerprint() {
        let location = describe::snapshot_difference(&one.snapshot(), &other.snapshot());
        format!("one replay has a different state than another ({location})")
    } else {
        // A random choice has repeated itself.
        "two replays had different results".into()
    };
    format!(
        "{} failed the check \"Determinism\" in a replay of its log:\nAt entry {index}, {step}: {difference}.\n{}",
        S::name(),
        describe::DETERMINISM_ADVICE
    )
}
