//! Generated client workloads.
//!
//! A client generates one random command at a time for the run's state machine. The distribution makes most commands
//! succeed but triggers every kind of rejection: there are few distinct names, versions come from earlier responses,
//! epochs increase, and some commands come from a controller with an outdated epoch.

use quorumscope_core::entry::DurabilityClass;
use quorumscope_core::machine::CommandRejection;
use quorumscope_core::machine::any::{AnyCommand, MachineKind};
use quorumscope_core::machine::cluster::{self, Verb};
use quorumscope_core::machine::kv::{Action, CommandResult, Condition, Operation, Revisions, Update, WriteResult};
use quorumscope_core::machine::workflow::{self, CaseChange};
use quorumscope_core::types::TimeDelta;
use strum::VariantArray as _;

use super::client::SimClient;
use super::setup::Workload;

/// The TTL range of generated resource allocations.
const ALLOCATION_TTL: (TimeDelta, TimeDelta) = (TimeDelta(200_000), TimeDelta(2_000_000));

/// The number of a client's requests after which its controller epoch increases.
const REQUESTS_PER_EPOCH: u64 = 16;

/// In a workload with large values, one in this many is large, on average.
const VALUES_PER_LARGE_VALUE: u64 = 8;

impl SimClient {
    /// Generates the next command of the workload.
    pub(crate) fn generate_command(&mut self, kind: MachineKind, workload: &Workload) -> AnyCommand {
        match kind {
            MachineKind::Kv if workload.swaps => self.generate_swap(workload).into(),
            MachineKind::Kv => self.generate_operation(workload).into(),
            MachineKind::Workflow => AnyCommand::Workflow(self.generate_workflow_command(workload)),
            MachineKind::Cluster => AnyCommand::Cluster(self.generate_cluster_command()),
        }
    }

    /// Picks a random class for a write.
    pub(crate) fn generate_class(&mut self) -> DurabilityClass {
        if self.rng.below(2) == 0 { DurabilityClass::Critical } else { DurabilityClass::Relaxed }
    }

    /// Generates a set (50%), a delete (10%) or a get. Some values expire if the workload has a TTL. Every value is
    /// unique, so each read identifies the write that it observed.
    fn generate_operation(&mut self, workload: &Workload) -> Operation {
        let key = self.generate_key(workload);
        match self.rng.below(10) {
            0 => Operation::Delete { key },
            choice @ 1..=5 => {
                let value = self.generate_value(workload);
                match workload.ttl {
                    Some(ttl_range) if choice <= 3 => {
                        Operation::SetFor { key, value, ttl: self.rng.duration(ttl_range) }
                    }
                    _ => Operation::Set { key, value },
                }
            }
            _ => Operation::Get { key },
        }
    }

    /// Generates a read (25%) or an update. Most updates are conditional on the last revision that the client saw.
    fn generate_swap(&mut self, workload: &Workload) -> Operation {
        let key = self.generate_key(workload);
        let last_revision = self.versions.get(&key).copied().filter(|revision| *revision > 0);
        let condition = match self.rng.below(12) {
            0..=2 => return Operation::Read { key },
            3 => Condition::default(),
            4 => Condition::exists(),
            5 => Condition { one_of: None, none_of: Some(Revisions::These(last_revision.into_iter().collect())) },
            _ => last_revision.map_or_else(Condition::absent, Condition::revision),
        };
        let value = self.generate_value(workload).into();
        let action = match (self.rng.below(8), workload.ttl) {
            (0, _) => Action::Delete,
            (1, Some(ttl_range)) => Action::Renew { ttl: self.rng.duration(ttl_range) },
            (2, Some(ttl_range)) => Action::Set { value, ttl: Some(self.rng.duration(ttl_range)) },
            _ => Action::Set { value, ttl: None },
        };
        Update { key, action, condition }.into()
    }

    /// Records a key's revision from a response, or 0 if the key is absent.
    fn learn_revision(&mut self, operation: &Operation, response: &CommandResult) {
        let is_delete = matches!(operation, Operation::Update(update) if update.action == Action::Delete);
        let revision = match response {
            CommandResult::Item(item) => item.as_ref().map(|item| item.revision),
            CommandResult::Written { written: WriteResult::Done { .. }, .. } if is_delete => None,
            CommandResult::Written { written: WriteResult::Done { revision, .. }, .. } => Some(*revision),
            CommandResult::Written { written: WriteResult::Unmet { current }, .. } => *current,
            CommandResult::Written { .. }
            | CommandResult::Value(_)
            | CommandResult::Rejected(_)
            | CommandResult::Malformed => return,
        };
        self.versions.insert(operation.key().into(), revision.unwrap_or(0));
    }

    /// Generates a workflow command. Cases are named like keys, so that an edge node can subscribe to some of them.
    fn generate_workflow_command(&mut self, workload: &Workload) -> workflow::Command {
        let case = self.generate_key(workload);
        let version = self.versions.get(&case).copied().unwrap_or(0) + 1;
        let word = format!("w{}", self.rng.below(3));
        let change = match self.rng.below(6) {
            _ if version == 1 => CaseChange::Create(word),
            0 => CaseChange::Create(word),
            1 | 2 => CaseChange::Update(word),
            3 => CaseChange::Policy(word),
            4 => CaseChange::Overlay(word),
            _ => CaseChange::Custom("f".into(), word),
        };
        workflow::Command { case, version, change }
    }

    /// Generates a controller command. Each increase of the epoch temporarily fences off other clients.
    fn generate_cluster_command(&mut self) -> cluster::Command {
        let verb = Verb::VARIANTS[usize::try_from(self.rng.below(Verb::VARIANTS.len() as u64)).unwrap_or(0)];
        let mut random_name = |prefix: char, count: u64| format!("{prefix}{}", self.rng.below(count));
        let node = random_name('n', 3);
        let agent = random_name('a', 4);
        let resource = random_name('r', 5);
        let (name, word, number) = match verb {
            Verb::Join => (node, "z".into(), 8),
            Verb::Leave | Verb::Release => (node, String::new(), 0),
            Verb::Spawn => (agent, node, 0),
            Verb::Kill => (agent, String::new(), 0),
            Verb::Allocate => (resource, agent, 1 + self.rng.below(4)),
            Verb::Free => (resource, String::new(), 0),
            Verb::Configure => ("s".into(), random_name('v', 2), self.versions.get("s").copied().unwrap_or(0) + 1),
            Verb::Quarantine => (node, "q".into(), 0),
            Verb::Slash => (node, random_name('e', 9), 1),
        };
        let ttl = if verb == Verb::Allocate { self.rng.duration(ALLOCATION_TTL) } else { TimeDelta(0) };
        let epoch = self.session.last_number().0 / REQUESTS_PER_EPOCH;
        cluster::Command { epoch, verb, name, text_argument: word, numeric_argument: number, ttl }
    }

    /// Returns a value that is unique to the next request, padded to the workload's length.
    fn generate_value(&mut self, workload: &Workload) -> String {
        let value = format!("{}-{}", self.setup.id, self.session.last_number().0 + 1);
        let is_large = workload.large_value_bytes > 0 && self.rng.below(VALUES_PER_LARGE_VALUE) == 0;
        let length = if is_large { workload.large_value_bytes } else { workload.value_bytes };
        let padding = (length as usize).saturating_sub(value.len());
        value + &".".repeat(padding)
    }

    fn generate_key(&mut self, workload: &Workload) -> String {
        let number = self.rng.below(u64::from(workload.keys.max(1))) + 1;
        if self.setup.is_byzantine() { format!("{}-k{number}", self.setup.id) } else { format!("k{number}") }
    }

    /// Updates `versions` from the response to `command`.
    pub(crate) fn learn_version(&mut self, command: &AnyCommand, response: &CommandResult) {
        let (name, written_version) = match command {
            AnyCommand::Kv(operation) => return self.learn_revision(operation, response),
            AnyCommand::Lookup(_) | AnyCommand::User(_) => return,
            AnyCommand::Workflow(command) => (&command.case, command.version),
            AnyCommand::Cluster(command) if command.verb == Verb::Configure => {
                (&command.name, command.numeric_argument)
            }
            AnyCommand::Cluster(_) => return,
        };
        let version = match response {
            CommandResult::Value(_) => written_version,
            CommandResult::Rejected(CommandRejection::Version(version)) => *version,
            // Another client created the case: continue from its version.
            CommandResult::Rejected(CommandRejection::Taken) => self.versions.get(name).copied().unwrap_or(1),
            CommandResult::Rejected(
                CommandRejection::Unknown
                | CommandRejection::Epoch(_)
                | CommandRejection::InUse
                | CommandRejection::Quarantined
                | CommandRejection::Full(_),
            )
            | CommandResult::Written { .. }
            | CommandResult::Item(_)
            | CommandResult::Malformed => return,
        };
        self.versions.insert(name.clone(), version);
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::machine::RawStateMachine as _;
    use quorumscope_core::machine::any::AnyMachine;
    use quorumscope_core::types::{ClientId, LogIndex, NodeId, RequestNumber, WallTime};

    use super::*;
    use crate::sim::{ClientSetup, Routing};

    /// Every state machine accepts many of the generated commands, and all but the key-value store reject some.
    #[test]
    fn generated_commands_cover_success_and_rejection() {
        for kind in MachineKind::ALL {
            let mut client =
                SimClient::new(ClientSetup::manual(ClientId(1)), 7, vec![NodeId(1)], Routing::PresumedLeader);
            let mut machine = AnyMachine::new(kind);
            let workload = Workload {
                ttl: Some((TimeDelta(1), TimeDelta(9))),
                ..Workload::new(0, 3, (TimeDelta(0), TimeDelta(0)))
            };
            let mut accepted = 0;
            let mut rejected = 0;
            for index in 1..=400 {
                client.session.skip_through(RequestNumber(index));
                let command = client.generate_command(kind, &workload);
                assert_eq!(AnyCommand::decode(&command.encode()).as_ref(), Some(&command));
                let response = machine.apply(LogIndex(index), WallTime(index * 100_000), &command.encode());
                let response = CommandResult::decode(&response).expect("a response");
                client.learn_version(&command, &response);
                match response {
                    CommandResult::Value(_) | CommandResult::Written { .. } | CommandResult::Item(_) => accepted += 1,
                    CommandResult::Rejected(_) => rejected += 1,
                    CommandResult::Malformed => panic!("{command} cannot be read"),
                }
            }
            assert!(accepted > 130, "{}: {accepted} done", kind.name());
            assert_eq!(rejected > 0, kind != MachineKind::Kv, "{}: {rejected} rejected", kind.name());
        }
    }
}
