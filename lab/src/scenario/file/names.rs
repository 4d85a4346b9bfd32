//! The nodes, clients and bound names that a scenario file may use.

use quorumscope_core::machine::any::MachineKind;
use quorumscope_core::types::{ClientId, NodeId};

use crate::scenario::{ProtocolName, Scenario, ScenarioError, Selector};

/// The names that are valid at one point of a file.
pub(super) struct Names {
    pub(super) protocol: ProtocolName,
    pub(super) machine: MachineKind,
    pub(super) nodes: Vec<NodeId>,
    clients: Vec<ClientId>,
    /// The names that the steps so far have bound.
    pub(super) bound: Vec<String>,
    /// The names that any step binds.
    pub(super) bound_anywhere: Vec<String>,
}

impl Names {
    /// The names that a scenario has defined so far.
    pub(super) fn of(scenario: &Scenario) -> Self {
        Self {
            protocol: scenario.protocol,
            machine: scenario.machine.kind,
            nodes: scenario.nodes.clone(),
            clients: scenario.clients.iter().map(|client| client.id).collect(),
            bound: Vec::new(),
            bound_anywhere: Vec::new(),
        }
    }

    /// A selector for nodes or a client.
    pub(super) fn selector(&self, word: &str) -> Result<Selector, ScenarioError> {
        let missing = |what, known: Vec<String>| {
            Err(format!("there is no {what} {word} in this scenario; valid {what}s: {}", known.join(", ")).into())
        };
        match Selector::named(word) {
            Selector::Node(node) if !self.nodes.contains(&node) => {
                missing("node", self.nodes.iter().map(ToString::to_string).collect())
            }
            Selector::Client(client) if !self.clients.contains(&client) => {
                missing("client", self.clients.iter().map(ToString::to_string).collect())
            }
            Selector::Bound(name) if !self.bound.contains(&name) => {
                if self.bound_anywhere.contains(&name) {
                    return Err(format!("\"{word}\" is not bound yet: a later step binds it").into());
                }
                let keywords = Selector::WORDS.into_iter().map(|(name, _)| name);
                let nodes: Vec<String> = self.nodes.iter().map(ToString::to_string).collect();
                Err(ScenarioError::unknown_name(
                    "selector",
                    word,
                    &keywords.chain(self.bound.iter().chain(&nodes).map(String::as_str)).collect::<Vec<_>>(),
                ))
            }
            selector => Ok(selector),
        }
    }

    /// A selector for nodes.
    pub(super) fn node(&self, word: &str) -> Result<Selector, ScenarioError> {
        match self.selector(word)? {
            Selector::Client(client) => Err(format!("expected a node, but {client} is a client").into()),
            selector => Ok(selector),
        }
    }

    pub(super) fn client(&self, word: &str) -> Result<ClientId, ScenarioError> {
        match self.selector(word)? {
            Selector::Client(client) => Ok(client),
            other => Err(format!("expected a client such as \"c1\", but {other} is a node").into()),
        }
    }
}
