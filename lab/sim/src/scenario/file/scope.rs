//! The nodes, clients and bound names that a scenario file may use.

use quorumscope_core::machine::any::MachineKind;
use quorumscope_core::record::{Endpoint, Names};
use quorumscope_core::types::{ClientId, NodeId};

use crate::scenario::{ProtocolName, Scenario, ScenarioError, Selector};

/// The names that are valid at one point of a file.
pub(super) struct Scope {
    pub(super) protocol: ProtocolName,
    pub(super) machine: MachineKind,
    pub(super) nodes: Vec<NodeId>,
    clients: Vec<ClientId>,
    /// The display names, each of which can stand for an ID.
    pub(super) names: Names,
    /// The names that the steps so far have bound.
    pub(super) bound: Vec<String>,
    /// The names that any step binds.
    pub(super) bound_anywhere: Vec<String>,
}

impl Scope {
    /// The names that a scenario has defined so far.
    pub(super) fn defined_by(scenario: &Scenario) -> Self {
        Self {
            protocol: scenario.protocol,
            machine: scenario.machine.kind,
            nodes: scenario.nodes.clone(),
            clients: scenario.clients.iter().map(|client| client.id).collect(),
            names: scenario.names(),
            bound: Vec::new(),
            bound_anywhere: Vec::new(),
        }
    }

    /// The selector that `word` stands for, which may not exist in this scenario.
    pub(super) fn selector(&self, word: &str) -> Selector {
        self.names.find(word).map_or_else(|| Selector::from_word(word), Selector::from)
    }

    /// The node that has `word` as its name or its ID. An ID need not exist in this scenario.
    pub(super) fn parse_node_id(&self, word: &str) -> Result<NodeId, ScenarioError> {
        if let Some(Endpoint::Node(node)) = self.names.find(word) {
            return Ok(node);
        }
        match word.parse::<NodeId>() {
            Ok(node) => Ok(node),
            Err(error) if self.names.nodes.is_empty() => Err(error.to_string().into()),
            Err(_) => {
                let known: Vec<String> = self.nodes.iter().map(|node| self.names.node(*node)).collect();
                Err(ScenarioError::unknown_name("node", word, &known.iter().map(String::as_str).collect::<Vec<_>>()))
            }
        }
    }

    /// A selector for nodes or a client.
    pub(super) fn parse_selector(&self, word: &str) -> Result<Selector, ScenarioError> {
        let not_found = |noun, known: Vec<String>| {
            Err(format!("there is no {noun} {word} in this scenario; valid {noun}s: {}", known.join(", ")).into())
        };
        match self.selector(word) {
            Selector::Node(node) if !self.nodes.contains(&node) => {
                not_found("node", self.nodes.iter().map(ToString::to_string).collect())
            }
            Selector::Client(client) if !self.clients.contains(&client) => {
                not_found("client", self.clients.iter().map(ToString::to_string).collect())
            }
            Selector::Bound(name) if !self.bound.contains(&name) => Err(self.unbound_name_error(&name)),
            selector => Ok(selector),
        }
    }

    fn unbound_name_error(&self, name: &str) -> ScenarioError {
        if self.bound_anywhere.iter().any(|bound| bound == name) {
            return format!("\"{name}\" is not bound yet: a later step binds it").into();
        }
        let nodes: Vec<String> = self.nodes.iter().map(ToString::to_string).collect();
        let mut expected: Vec<&str> = Selector::KEYWORDS.into_iter().map(|(keyword, _)| keyword).collect();
        expected.extend(self.names.all_given().map(|(_, name)| name));
        for known in self.bound.iter().chain(&nodes) {
            expected.push(known);
        }
        ScenarioError::unknown_name("selector", name, &expected)
    }

    /// A selector for nodes.
    pub(super) fn parse_node(&self, word: &str) -> Result<Selector, ScenarioError> {
        match self.parse_selector(word)? {
            Selector::Client(_) => Err(format!("expected a node, but {word} is a client").into()),
            selector => Ok(selector),
        }
    }

    pub(super) fn parse_client(&self, word: &str) -> Result<ClientId, ScenarioError> {
        match self.parse_selector(word)? {
            Selector::Client(client) => Ok(client),
            _ => Err(format!("expected a client such as \"c1\", but {word} is a node").into()),
        }
    }
}
