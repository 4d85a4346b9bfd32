//! What does the page add to a shape? Clicks, keys, names for assistive technology, and handles for its style sheet.

use quorumscope_core::types::{ClientId, LogIndex, NodeId, RecordId};

use super::Shape;

/// A thing that a reader can select.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selection {
    /// A node.
    Node(NodeId),
    /// One direction of a link.
    Link(NodeId, NodeId),
    /// A message on its way: the record that sent it, and the copy.
    Message(RecordId, u32),
    /// A position of a node's log.
    Entry(NodeId, LogIndex),
    /// A client.
    Client(ClientId),
    /// Something that happened.
    Record(RecordId),
}

impl Selection {
    /// The node that shortcuts and proposals apply to.
    #[must_use]
    pub fn node(self) -> Option<NodeId> {
        match self {
            Self::Node(node) | Self::Entry(node, _) => Some(node),
            Self::Link(..) | Self::Message(..) | Self::Client(_) | Self::Record(_) => None,
        }
    }
}

/// The parts of a shape that only the page uses. A figure keeps the key and `data-node`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Hooks {
    /// Tells it from its siblings, from frame to frame.
    pub key: Option<String>,
    /// Its classes, separated by spaces. A rule of the style sheet overrides the shape's paint.
    pub class: String,
    /// Its `data-testid`.
    pub test: Option<String>,
    /// Its tooltip.
    pub title: Option<String>,
    /// What a click on it selects.
    pub selects: Option<Selection>,
    /// What Enter and Space select while it has the focus.
    pub button: Option<Selection>,
    /// Further attributes.
    pub attributes: Vec<(&'static str, String)>,
}

impl Shape {
    fn hook(&mut self) -> &mut Hooks {
        self.hooks.get_or_insert_default()
    }

    /// Gives it a key that none of its siblings has.
    #[must_use]
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.hook().key = Some(key.into());
        self
    }

    /// Adds classes.
    #[must_use]
    pub fn class(mut self, class: &str) -> Self {
        let all = &mut self.hook().class;
        all.extend([if all.is_empty() { "" } else { " " }, class]);
        self
    }

    /// Adds classes if a condition holds.
    #[must_use]
    pub fn class_if(self, holds: bool, class: &str) -> Self {
        if holds { self.class(class) } else { self }
    }

    /// Names it for tests.
    #[must_use]
    pub fn test(mut self, name: impl Into<String>) -> Self {
        self.hook().test = Some(name.into());
        self
    }

    /// Gives it a tooltip.
    #[must_use]
    pub fn title(mut self, title: impl Into<String>) -> Self {
        self.hook().title = Some(title.into());
        self
    }

    /// Adds an attribute. The page is slower to update such a shape, so use it on what rests.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.hook().attributes.push((name, value.into()));
        self
    }

    /// Makes a click on it select something.
    #[must_use]
    pub fn selects(mut self, selection: Selection) -> Self {
        self.hook().selects = Some(selection);
        self
    }

    /// Makes it a button with this accessible name, for the keyboard. It or a group around it takes the clicks.
    #[must_use]
    pub fn button(mut self, selection: Selection, name: impl Into<String>, pressed: bool) -> Self {
        self.hook().button = Some(selection);
        let shape = self.with("tabindex", "0").with("role", "button").with("data-keys", "");
        shape.with("aria-label", name).with("aria-pressed", if pressed { "true" } else { "false" })
    }

    /// Hides it from assistive technology, because a button's name says the same.
    #[must_use]
    pub fn silent(self) -> Self {
        self.with("aria-hidden", "true")
    }
}
