//! The display names of a run's nodes, clients and zones.
//!
//! Protocols, commands and records refer to IDs. A name is only shown to people, and it is untrusted: whoever displays
//! it must treat it as plain text.

use serde::{Deserialize, Serialize};

use super::Endpoint;
use crate::types::{ClientId, NodeId};

/// The maximum length of a name, in Unicode code points.
pub const MAX_NAME_CHARS: usize = 24;

/// The default names of the first clients, in the order of their IDs.
const DEFAULT_CLIENT_NAMES: [&str; 6] = ["Ann", "Bob", "Cat", "Dan", "Eli", "Fay"];

/// The names that an author or the users of browser tabs have chosen, and the zones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Names {
    /// The nodes that have a name.
    pub nodes: Vec<(NodeId, String)>,
    /// The clients that have a name.
    pub clients: Vec<(ClientId, String)>,
    /// The zones, in the author's order.
    pub zones: Vec<Zone>,
}

/// A group of nodes that are close to each other, such as a data centre or a region.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Zone {
    /// The zone's name, if it has one.
    pub name: Option<String>,
    /// The zone's nodes, sorted. A node is in at most one zone.
    pub nodes: Vec<NodeId>,
}

/// The reason why a text cannot be a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The text is empty.
    #[error("a name must not be empty")]
    Empty,
    /// The text has this many code points.
    #[error("a name must have at most {MAX_NAME_CHARS} characters, but this one has {0}")]
    TooLong(usize),
    /// The text contains this character, which is invisible or reorders the text around it.
    #[error("a name must not contain control or direction characters: remove U+{:04X}", u32::from(*.0))]
    Control(char),
    /// The text has white space that a reader cannot see.
    #[error("a name must not begin or end with a space, or have two spaces in a row")]
    Spacing,
}

impl Zone {
    /// A zone without a name.
    #[must_use]
    pub fn unnamed(nodes: Vec<NodeId>) -> Self {
        Self { name: None, nodes }
    }
}

impl Names {
    /// No names and no zones.
    pub const NONE: &'static Self = &Self { nodes: Vec::new(), clients: Vec::new(), zones: Vec::new() };

    /// Checks that `name` is one visible line of 1 to [`MAX_NAME_CHARS`] characters.
    ///
    /// # Errors
    /// Returns the first problem.
    pub fn check(name: &str) -> Result<(), NameError> {
        if let Some(character) = name.chars().find(|character| is_forbidden(*character)) {
            return Err(NameError::Control(character));
        }
        let length = name.chars().count();
        if length == 0 {
            return Err(NameError::Empty);
        }
        if length > MAX_NAME_CHARS {
            return Err(NameError::TooLong(length));
        }
        if name.split(char::is_whitespace).any(str::is_empty) {
            return Err(NameError::Spacing);
        }
        Ok(())
    }

    /// The name that was chosen for a node or a client, if any.
    #[must_use]
    pub fn given(&self, endpoint: Endpoint) -> Option<&str> {
        self.all_given().find(|(other, _)| *other == endpoint).map(|(_, name)| name)
    }

    /// The node or client for which `name` was chosen.
    #[must_use]
    pub fn find(&self, name: &str) -> Option<Endpoint> {
        self.all_given().find(|(_, other)| *other == name).map(|(endpoint, _)| endpoint)
    }

    /// The chosen names: first those of the nodes, then those of the clients.
    pub fn all_given(&self) -> impl Iterator<Item = (Endpoint, &str)> {
        let nodes = self.nodes.iter().map(|(node, name)| (Endpoint::Node(*node), name.as_str()));
        let clients = self.clients.iter().map(|(client, name)| (Endpoint::Client(*client), name.as_str()));
        nodes.chain(clients)
    }

    /// A node's name, or else its ID: `etcd-1`, `n2`.
    #[must_use]
    pub fn node(&self, node: NodeId) -> String {
        self.given(Endpoint::Node(node)).map_or_else(|| node.to_string(), String::from)
    }

    /// A client's chosen or default name, or else its ID: `web-app`, `Bob`, `c7`.
    #[must_use]
    pub fn client(&self, client: ClientId) -> String {
        match self.client_name(client) {
            Some(name) => name.into(),
            None => self.given_or_id(Endpoint::Client(client)),
        }
    }

    /// A client's chosen name, or else its default name: Ann for `c1`, Bob for `c2`, and so on. `None` if the client is
    /// not among the first six, or if its default name was chosen for something else.
    #[must_use]
    pub fn client_name(&self, client: ClientId) -> Option<&str> {
        if let Some(name) = self.given(Endpoint::Client(client)) {
            return Some(name);
        }
        let position = usize::try_from(client.0).ok()?.checked_sub(1)?;
        let default_name = *DEFAULT_CLIENT_NAMES.get(position)?;
        if self.find(default_name).is_some() { None } else { Some(default_name) }
    }

    /// [`Self::node`] or [`Self::client`].
    #[must_use]
    pub fn endpoint(&self, endpoint: Endpoint) -> String {
        match endpoint {
            Endpoint::Node(node) => self.node(node),
            Endpoint::Client(client) => self.client(client),
        }
    }

    /// The chosen name, or else the ID. Unlike [`Self::endpoint`], it calls a client without a name `c1`.
    #[must_use]
    pub fn given_or_id(&self, endpoint: Endpoint) -> String {
        // A node that proposes an entry has a client ID.
        if let Endpoint::Client(client) = endpoint
            && let Some(number) = client.0.checked_sub(ClientId::NODES)
            && let Ok(number) = u32::try_from(number)
        {
            return self.node(NodeId(number));
        }
        self.given(endpoint).map_or_else(|| endpoint.to_string(), String::from)
    }

    /// The names of `nodes`, separated by commas.
    #[must_use]
    pub fn list(&self, nodes: &[NodeId]) -> String {
        let names: Vec<String> = nodes.iter().map(|node| self.node(*node)).collect();
        names.join(", ")
    }

    /// The zones, in the author's order.
    #[must_use]
    pub fn zones(&self) -> &[Zone] {
        &self.zones
    }

    /// The position of a node's zone in [`Self::zones`].
    #[must_use]
    pub fn zone_index(&self, node: NodeId) -> Option<usize> {
        self.zones.iter().position(|zone| zone.nodes.contains(&node))
    }
}

/// Whether `character` is a control character, a line break, a zero-width space, a mark that changes the direction of
/// text, or not allowed in XML. Joiners are allowed, because several scripts and emoji need them.
fn is_forbidden(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            '\u{061C}'
                | '\u{200B}'
                | '\u{200E}'..='\u{200F}'
                | '\u{2028}'..='\u{202E}'
                | '\u{2060}'..='\u{206F}'
                | '\u{FEFF}'
                | '\u{FFF9}'..='\u{FFFB}'
                | '\u{FFFE}'..='\u{FFFF}'
        )
}
