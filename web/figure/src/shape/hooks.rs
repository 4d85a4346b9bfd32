//! Interactive properties of a shape: click and keyboard targets, accessible names and CSS classes.

use quorumscope_core::types::{ClientId, LogIndex, NodeId, RecordId};

use super::Shape;

/// An item that the user can select.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selection {
    /// A node.
    Node(NodeId),
    /// One direction of a link.
    Link(NodeId, NodeId),
    /// A message in flight: the record that sent it and the number of the copy.
    Message(RecordId, u32),
    /// An entry in a node's log.
    Entry(NodeId, LogIndex),
    /// A client.
    Client(ClientId),
    /// A recorded event.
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

/// The properties of a shape that only the web app uses. Standalone figures use only the key and `data-node`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Interaction {
    /// Identifies the shape among its siblings across frames.
    pub key: Option<String>,
    /// Space-separated CSS classes. Style sheet rules override the shape's paint.
    pub class: String,
    /// The `data-testid` attribute.
    pub test_id: Option<String>,
    /// The tooltip text.
    pub title: Option<String>,
    /// The item that a click selects.
    pub selects: Option<Selection>,
    /// The item that Enter or Space selects while the shape has focus.
    pub button: Option<Selection>,
    /// Additional SVG attributes.
    pub attributes: Vec<(&'static str, String)>,
}

impl Shape {
    fn interaction_mut(&mut self) -> &mut Interaction {
        self.interaction.get_or_insert_default()
    }

    /// Sets the key, which must be unique among the shape's siblings.
    #[must_use]
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.interaction_mut().key = Some(key.into());
        self
    }

    /// Adds CSS classes.
    #[must_use]
    pub fn class(mut self, class: &str) -> Self {
        let classes = &mut self.interaction_mut().class;
        if !classes.is_empty() {
            classes.push(' ');
        }
        classes.push_str(class);
        self
    }

    /// Adds CSS classes if `condition` is true.
    #[must_use]
    pub fn class_if(self, condition: bool, class: &str) -> Self {
        if condition { self.class(class) } else { self }
    }

    /// Sets the `data-testid` attribute.
    #[must_use]
    pub fn test(mut self, name: impl Into<String>) -> Self {
        self.interaction_mut().test_id = Some(name.into());
        self
    }

    /// Sets the tooltip.
    #[must_use]
    pub fn title(mut self, title: impl Into<String>) -> Self {
        self.interaction_mut().title = Some(title.into());
        self
    }

    /// Adds an attribute. Shapes with attributes are slower to update in the web app, so use this only on static
    /// shapes.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.interaction_mut().attributes.push((name, value.into()));
        self
    }

    /// Sets the item that a click on the shape selects.
    #[must_use]
    pub fn selects(mut self, selection: Selection) -> Self {
        self.interaction_mut().selects = Some(selection);
        self
    }

    /// Makes the shape a keyboard-focusable button with the accessible name `name`. Clicks are handled separately: call
    /// `selects` on the shape or an enclosing group.
    #[must_use]
    pub fn button(mut self, selection: Selection, name: impl Into<String>, pressed: bool) -> Self {
        self.interaction_mut().button = Some(selection);
        let shape = self.with("tabindex", "0").with("role", "button").with("data-keys", "");
        shape.with("aria-label", name).with("aria-pressed", if pressed { "true" } else { "false" })
    }

    /// Hides the shape from assistive technology. Use this if a button's accessible name already has the same text.
    #[must_use]
    pub fn aria_hidden(self) -> Self {
        self.with("aria-hidden", "true")
    }
}
