//! A state machine for nodes, agents and resources.
//!
//! The machine tracks nodes, the agents that run on them, resource allocations with an optional TTL, versioned settings
//! and evidence of misbehaviour. Each command carries the epoch of the controller that sent it. A higher epoch takes
//! over and fences off all lower ones, so a stale controller cannot undo the work of its successor.
//!
//! Commands are idempotent. A repeated join or spawn succeeds without effect, and a repeated allocation renews it. The
//! state has no ranges, because placement needs all of it. This module decides neither placement nor the protocol's
//! membership. Read `command` next.

use bytes::Bytes;
use quorumscope_base::conviction::Conviction;
use quorumscope_base::entry::Tags;
use quorumscope_base::types::{Digest, LogIndex, TimeDelta, WallTime};
use serde::{Deserialize, Serialize};

use super::any::MachineKind;
use super::expiry::{ExpiryQueue, ExpiryTime};
use super::kv::CommandResult;
use super::lookup::LookupQuery;
use super::name_map::{self, NameMap};
use super::{CommandRejection, InvalidSnapshot, RawStateMachine, decode_state};

mod command;

pub use command::{COMMAND_PREFIX, Command, ParseCommandError, Verb};

/// The kinds of named objects. A full name has the form `kind/name`.
pub const OBJECT_KINDS: [&str; 5] = ["node", "agent", "resource", "setting", "evidence"];

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct NodeEntry {
    zone: String,
    capacity: u64,
    used: u64,
    slashed: u64,
    quarantine: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Resource {
    agent: String,
    amount: u64,
    expires: Option<ExpiryTime>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Setting {
    value: String,
    /// Starts at 1.
    version: u64,
}

/// The amount by which a node was slashed for one piece of evidence.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Penalty {
    node: String,
    amount: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct State {
    epoch: u64,
    #[serde(with = "name_map")]
    nodes: NameMap<NodeEntry>,
    /// Maps each agent to its node.
    #[serde(with = "name_map")]
    agents: NameMap<String>,
    #[serde(with = "name_map")]
    resources: NameMap<Resource>,
    #[serde(with = "name_map")]
    settings: NameMap<Setting>,
    /// Maps the name of each piece of evidence to its penalty.
    #[serde(with = "name_map")]
    evidence: NameMap<Penalty>,
}

/// The amount by which a convicted node is slashed.
pub const CONVICTION_PENALTY: u64 = 100;

/// The cluster state machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterMachine {
    state: State,
    expiry: ExpiryQueue,
}

impl NodeEntry {
    /// The value that a lookup returns, such as `zone-a 5/8 slashed 5`.
    fn describe(&self) -> String {
        let mut text = format!("{} {}/{}", self.zone, self.used, self.capacity);
        if self.slashed > 0 {
            text += &format!(" slashed {}", self.slashed);
        }
        if let Some(reason) = &self.quarantine {
            text += &format!(" quarantined {reason}");
        }
        text
    }
}

impl ClusterMachine {
    /// All names that have a value, grouped by kind.
    pub(super) fn names(&self) -> Vec<String> {
        let State { nodes, agents, resources, settings, evidence, .. } = &self.state;
        let mut names = vec!["epoch".to_owned()];
        let mut add_name = |kind: &str, name: &str| names.push(format!("{kind}/{name}"));
        for (name, _) in nodes {
            add_name("node", name);
        }
        for (name, _) in agents {
            add_name("agent", name);
        }
        for (name, _) in resources {
            add_name("resource", name);
        }
        for (name, _) in settings {
            add_name("setting", name);
        }
        for (name, _) in evidence {
            add_name("evidence", name);
        }
        names
    }

    /// Frees a resource and returns its capacity to the node. Returns whether the resource was allocated.
    fn free_resource(&mut self, name: &str) -> bool {
        let Some(resource) = self.state.resources.remove(name) else { return false };
        self.expiry.cancel(resource.expires);
        if let Some(node_name) = self.state.agents.get(&resource.agent)
            && let Some(node) = self.state.nodes.get_mut(node_name.as_str())
        {
            node.used = node.used.saturating_sub(resource.amount);
        }
        true
    }

    fn execute(&mut self, index: LogIndex, log_time: WallTime, command: Command) -> Result<(), CommandRejection> {
        if command.epoch < self.state.epoch {
            return Err(CommandRejection::Epoch(self.state.epoch));
        }
        self.state.epoch = command.epoch;

        let Command { verb, name, text_argument, numeric_argument, ttl, .. } = command;
        match verb {
            Verb::Join => self.add_node(name, text_argument, numeric_argument),
            Verb::Leave => self.remove_node(&name),
            Verb::Spawn => self.spawn_agent(name, text_argument),
            Verb::Kill => self.kill_agent(&name),
            Verb::Allocate => {
                let expires = if ttl > TimeDelta(0) {
                    Some(ExpiryTime { log_time: log_time + ttl, set_by: index })
                } else {
                    None
                };
                self.allocate_resource(name, text_argument, numeric_argument, expires)
            }
            Verb::Free => {
                let was_allocated = self.free_resource(&name);
                if was_allocated { Ok(()) } else { Err(CommandRejection::Unknown) }
            }
            Verb::Configure => self.update_setting(name, text_argument, numeric_argument),
            Verb::Quarantine => self.set_quarantine(&name, Some(text_argument)),
            Verb::Release => self.set_quarantine(&name, None),
            Verb::Slash => self.slash_node(name, text_argument, numeric_argument),
        }
    }

    fn add_node(&mut self, name: String, zone: String, capacity: u64) -> Result<(), CommandRejection> {
        if let Some(node) = self.state.nodes.get(&name) {
            let is_retry = node.zone == zone && node.capacity == capacity;
            return if is_retry { Ok(()) } else { Err(CommandRejection::Taken) };
        }
        let node = NodeEntry { zone, capacity, used: 0, slashed: 0, quarantine: None };
        self.state.nodes.insert(name, Box::new(node));
        Ok(())
    }

    fn remove_node(&mut self, name: &str) -> Result<(), CommandRejection> {
        if self.state.agents.iter().any(|(_, node)| node.as_str() == name) {
            return Err(CommandRejection::InUse);
        }
        self.state.nodes.remove(name).ok_or(CommandRejection::Unknown)?;
        Ok(())
    }

    fn spawn_agent(&mut self, agent: String, node_name: String) -> Result<(), CommandRejection> {
        if let Some(current_node) = self.state.agents.get(&agent) {
            let is_retry = **current_node == node_name;
            return if is_retry { Ok(()) } else { Err(CommandRejection::Taken) };
        }
        let node = self.state.nodes.get(&node_name).ok_or(CommandRejection::Unknown)?;
        if node.quarantine.is_some() {
            return Err(CommandRejection::Quarantined);
        }
        self.state.agents.insert(agent, Box::new(node_name));
        Ok(())
    }

    fn set_quarantine(&mut self, name: &str, reason: Option<String>) -> Result<(), CommandRejection> {
        let node = self.state.nodes.get_mut(name).ok_or(CommandRejection::Unknown)?;
        node.quarantine = reason;
        Ok(())
    }

    fn kill_agent(&mut self, agent: &str) -> Result<(), CommandRejection> {
        let mut resource_names = Vec::new();
        for (name, resource) in &self.state.resources {
            if resource.agent == agent {
                resource_names.push(name.clone());
            }
        }
        for name in resource_names {
            self.free_resource(&name);
        }
        self.state.agents.remove(agent).ok_or(CommandRejection::Unknown)?;
        Ok(())
    }

    fn allocate_resource(
        &mut self,
        name: String,
        agent: String,
        amount: u64,
        expires: Option<ExpiryTime>,
    ) -> Result<(), CommandRejection> {
        let node_name = self.state.agents.get(&agent).ok_or(CommandRejection::Unknown)?;
        let node = self.state.nodes.get_mut(node_name.as_str()).ok_or(CommandRejection::Unknown)?;
        match self.state.resources.get_mut(&name) {
            Some(resource) if resource.agent == agent && resource.amount == amount => {
                self.expiry.cancel(resource.expires);
                resource.expires = expires;
            }
            Some(_) => return Err(CommandRejection::Taken),
            None => {
                let free_capacity = node.capacity.saturating_sub(node.used);
                if amount > free_capacity {
                    return Err(CommandRejection::Full(free_capacity));
                }
                if node.quarantine.is_some() {
                    return Err(CommandRejection::Quarantined);
                }
                node.used += amount;
                self.state.resources.insert(name.clone(), Box::new(Resource { agent, amount, expires }));
            }
        }
        self.expiry.schedule(expires, &name);
        Ok(())
    }

    fn update_setting(&mut self, name: String, value: String, version: u64) -> Result<(), CommandRejection> {
        let current_setting = self.state.settings.get(&name);
        let is_retry = current_setting.is_some_and(|setting| setting.value == value && setting.version == version);
        if is_retry {
            return Ok(());
        }

        let current_version = current_setting.map_or(0, |setting| setting.version);
        if current_version.checked_add(1) != Some(version) {
            return Err(CommandRejection::Version(current_version));
        }
        self.state.settings.insert(name, Box::new(Setting { value, version }));
        Ok(())
    }

    fn slash_node(&mut self, name: String, evidence: String, amount: u64) -> Result<(), CommandRejection> {
        let node = self.state.nodes.get_mut(&name).ok_or(CommandRejection::Unknown)?;
        if let Some(penalty) = self.state.evidence.get(&evidence) {
            let is_retry = penalty.node == name && penalty.amount == amount;
            return if is_retry { Ok(()) } else { Err(CommandRejection::Taken) };
        }
        node.slashed = node.slashed.saturating_add(amount);
        self.state.evidence.insert(evidence, Box::new(Penalty { node: name, amount }));
        Ok(())
    }
}

impl RawStateMachine for ClusterMachine {
    fn apply(&mut self, index: LogIndex, log_time: WallTime, command: &[u8]) -> Bytes {
        self.advance(log_time);
        let Some(command) = Command::decode(command) else { return self.query(command) };
        let result = match self.execute(index, log_time, command) {
            Ok(()) => CommandResult::Value(None),
            Err(rejection) => CommandResult::Rejected(rejection),
        };
        result.encode()
    }

    /// Quarantines the node and slashes it by [`CONVICTION_PENALTY`]. Does nothing if no node has joined under that
    /// name.
    fn on_convicted(&mut self, log_time: WallTime, conviction: &Conviction) {
        self.advance(log_time);
        let name = conviction.culprit.to_string();
        let Some(node) = self.state.nodes.get_mut(&name) else { return };
        node.quarantine = Some(conviction.offence.name().to_owned());

        // Any client may have used the evidence's name in a `slash` command. That must not spare the culprit.
        let penalty = Box::new(Penalty { node: name, amount: CONVICTION_PENALTY });
        if self.state.evidence.get(&conviction.name()) != Some(&penalty) {
            self.state.evidence.insert(conviction.name(), penalty);
            node.slashed = node.slashed.saturating_add(CONVICTION_PENALTY);
        }
    }

    fn digest(&self) -> Digest {
        Digest::of(&self.state)
    }

    fn snapshot(&self) -> Bytes {
        postcard::to_allocvec(&self.state).expect("strings always encode").into()
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), InvalidSnapshot> {
        let state: State = decode_state(bytes)?;
        let expiry = ExpiryQueue::from_names(state.resources.iter().map(|(name, resource)| (name, resource.expires)));
        *self = Self { state, expiry };
        Ok(())
    }

    fn advance(&mut self, log_time: WallTime) {
        while let Some(name) = self.expiry.pop_expired(log_time) {
            self.free_resource(&name);
        }
    }

    fn next_expiry(&self) -> Option<WallTime> {
        self.expiry.next_time()
    }

    fn query(&self, query: &[u8]) -> Bytes {
        let result = match LookupQuery::decode(query) {
            Some(lookup) if lookup.machine() == MachineKind::Cluster => {
                CommandResult::Value(self.lookup(lookup.name()))
            }
            Some(_) | None => CommandResult::Malformed,
        };
        result.encode()
    }

    /// Looks up a name such as `epoch`, `node/n1`, `agent/a1`, `resource/r1`, `setting/size` or `evidence/e1`.
    fn lookup(&self, name: &str) -> Option<String> {
        let state = &self.state;
        if name == "epoch" {
            return Some(state.epoch.to_string());
        }
        let (kind, name) = name.split_once('/')?;
        match kind {
            "node" => state.nodes.get(name).map(|node| node.describe()),
            "agent" => state.agents.get(name).map(Box::as_ref).cloned(),
            "resource" => state.resources.get(name).map(|resource| format!("{} {}", resource.agent, resource.amount)),
            "setting" => state.settings.get(name).map(|setting| format!("{} v{}", setting.value, setting.version)),
            "evidence" => state.evidence.get(name).map(|penalty| format!("{} {}", penalty.node, penalty.amount)),
            _ => None,
        }
    }

    fn is_read_only(command: &[u8]) -> bool {
        command.first() == Some(&super::lookup::QUERY_PREFIX)
    }

    fn ranges(_command: &[u8]) -> Tags {
        Tags::new()
    }

    fn project(&self, _ranges: &[u64]) -> Self {
        self.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn apply_text_at(machine: &mut ClusterMachine, log_time: WallTime, text: &str) -> CommandResult {
        let command: Command = text.parse().expect("a command");
        let result = machine.apply(LogIndex(1 + log_time.0), log_time, &command.encode());
        CommandResult::decode(&result).expect("a result")
    }

    /// Applies a command at log time 0.
    fn apply_text(machine: &mut ClusterMachine, text: &str) -> CommandResult {
        apply_text_at(machine, WallTime(0), text)
    }

    const SUCCESS: CommandResult = CommandResult::Value(None);

    fn machine_with_agent() -> ClusterMachine {
        let mut machine = ClusterMachine::default();
        assert_eq!(apply_text(&mut machine, "join node n1 zone-a 8"), SUCCESS);
        assert_eq!(apply_text(&mut machine, "spawn agent a1 n1"), SUCCESS);
        machine
    }

    #[test]
    fn conviction_slashes_once_despite_taken_name() {
        let conviction = Conviction {
            culprit: quorumscope_base::types::NodeId(1),
            offence: quorumscope_base::conviction::Offence::TwoValues,
            evidence: quorumscope_base::crypto::Hash256::ZERO,
            instance: 0,
        };
        for (earlier_amount, expected_total) in [(1, 1 + CONVICTION_PENALTY), (CONVICTION_PENALTY, CONVICTION_PENALTY)]
        {
            let mut machine = machine_with_agent();
            assert_eq!(machine.slash_node("n1".into(), conviction.name(), earlier_amount), Ok(()));
            machine.on_convicted(WallTime(0), &conviction);
            assert_eq!(machine.state.nodes.get("n1").map(|node| node.slashed), Some(expected_total));
        }
    }

    #[test]
    fn stale_controller_epoch_is_fenced() {
        let mut machine = machine_with_agent();
        assert_eq!(apply_text(&mut machine, "epoch 2 configure setting size big 1"), SUCCESS);
        let old_digest = machine.digest();
        assert_eq!(
            apply_text(&mut machine, "epoch 1 kill agent a1"),
            CommandResult::Rejected(CommandRejection::Epoch(2))
        );
        assert_eq!(apply_text(&mut machine, "kill agent a1"), CommandResult::Rejected(CommandRejection::Epoch(2)));
        assert_eq!(machine.digest(), old_digest);
        assert_eq!(machine.lookup("epoch").as_deref(), Some("2"));
    }

    #[test]
    fn allocation_expires_by_log_time_unless_renewed() {
        let mut machine = machine_with_agent();
        assert_eq!(apply_text(&mut machine, "allocate resource r1 a1 5 for 1"), SUCCESS);
        assert_eq!(
            apply_text_at(&mut machine, WallTime(500), "allocate resource r2 a1 4"),
            CommandResult::Rejected(CommandRejection::Full(3))
        );

        // The renewal moves the expiry from 1 ms to 1.5 ms.
        assert_eq!(apply_text_at(&mut machine, WallTime(500), "allocate resource r1 a1 5 for 1"), SUCCESS);
        machine.advance(WallTime(1_499));
        assert_eq!(machine.lookup("node/n1").as_deref(), Some("zone-a 5/8"));
        assert_eq!(machine.next_expiry(), Some(WallTime(1_500)));

        assert_eq!(apply_text_at(&mut machine, WallTime(1_500), "allocate resource r2 a1 4"), SUCCESS);
        assert_eq!(machine.lookup("resource/r1"), None);
        assert_eq!(machine.lookup("resource/r2").as_deref(), Some("a1 4"));
    }

    #[test]
    fn killing_agent_frees_resources_and_node() {
        let mut machine = machine_with_agent();
        apply_text(&mut machine, "allocate resource r1 a1 5 for 9");
        assert_eq!(apply_text(&mut machine, "leave node n1"), CommandResult::Rejected(CommandRejection::InUse));
        assert_eq!(apply_text(&mut machine, "kill agent a1"), SUCCESS);
        assert_eq!(machine.lookup("node/n1").as_deref(), Some("zone-a 0/8"));
        assert_eq!(machine.next_expiry(), None);
        assert_eq!(apply_text(&mut machine, "leave node n1"), SUCCESS);
        assert_eq!(machine, ClusterMachine::default());
    }

    #[test]
    fn lookup_works_as_query_and_as_command() {
        let mut machine = machine_with_agent();
        apply_text(&mut machine, "allocate resource r1 a1 5 for 1");
        apply_text(&mut machine, "epoch 2 configure setting size big 1");

        let query = |machine: &ClusterMachine, name: &str| {
            let lookup = LookupQuery::new(MachineKind::Cluster, name).expect("a name").encode();
            CommandResult::decode(&machine.query(&lookup)).expect("a result")
        };
        let expected_values = [
            ("epoch", "2"),
            ("node/n1", "zone-a 5/8"),
            ("agent/a1", "n1"),
            ("resource/r1", "a1 5"),
            ("setting/size", "big v1"),
        ];
        for (name, value) in expected_values {
            assert_eq!(query(&machine, name), CommandResult::Value(Some(value.into())));
        }
        assert_eq!(query(&machine, "node/n2"), SUCCESS);

        let has_name_by_kind = OBJECT_KINDS.map(|kind| machine.names().iter().any(|name| name.starts_with(kind)));
        assert_eq!(has_name_by_kind, [true, true, true, true, false]);

        // A query through the log first expires due allocations, and is not fenced by the epoch.
        let lookup = LookupQuery::new(MachineKind::Cluster, "resource/r1").expect("a name").encode();
        assert_eq!(machine.apply(LogIndex(9), WallTime(1_000), &lookup), SUCCESS.encode());

        let write_command = "kill agent a1".parse::<Command>().expect("a command").encode();
        assert_eq!(machine.query(&write_command), CommandResult::Malformed.encode());
    }

    #[test]
    fn setting_accepts_only_next_version() {
        let mut machine = ClusterMachine::default();
        assert_eq!(
            apply_text(&mut machine, "configure setting size big 2"),
            CommandResult::Rejected(CommandRejection::Version(0))
        );
        assert_eq!(apply_text(&mut machine, "configure setting size big 1"), SUCCESS);
        assert_eq!(apply_text(&mut machine, "configure setting size big 1"), SUCCESS);
        assert_eq!(
            apply_text(&mut machine, "configure setting size small 1"),
            CommandResult::Rejected(CommandRejection::Version(1))
        );
        assert_eq!(machine.lookup("setting/size").as_deref(), Some("big v1"));
    }

    #[test]
    fn quarantine_blocks_placement_and_evidence_counts_once() {
        let mut machine = machine_with_agent();
        apply_text(&mut machine, "quarantine node n1 lied");
        assert_eq!(
            apply_text(&mut machine, "spawn agent a2 n1"),
            CommandResult::Rejected(CommandRejection::Quarantined)
        );
        assert_eq!(
            apply_text(&mut machine, "allocate resource r1 a1 1"),
            CommandResult::Rejected(CommandRejection::Quarantined)
        );

        assert_eq!(apply_text(&mut machine, "slash node n1 e1 5"), SUCCESS);
        assert_eq!(apply_text(&mut machine, "slash node n1 e1 5"), SUCCESS);
        assert_eq!(apply_text(&mut machine, "slash node n1 e1 6"), CommandResult::Rejected(CommandRejection::Taken));
        assert_eq!(machine.lookup("node/n1").as_deref(), Some("zone-a 0/8 slashed 5 quarantined lied"));

        assert_eq!(apply_text(&mut machine, "release node n1"), SUCCESS);
        assert_eq!(apply_text(&mut machine, "spawn agent a2 n1"), SUCCESS);
    }
}
