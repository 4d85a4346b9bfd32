//! Marks the node that evaluates a rule, and the nodes whose entries or votes the rule reads.

use quorumscope_core::types::NodeId;
use quorumscope_view::View;
use quorumscope_view::step::{Compared, ComparedEntries};

use super::cluster::ClusterPicture;
use super::text_fit::{SMALL, label};
use super::{node_set, wording};
use crate::shape::colour::{ACCENT, BACKGROUND, BAD, FOREGROUND};
use crate::shape::{Colour, Shape, fill, font};

/// The colour of the marks at `node`.
pub(super) fn mark_colour(compared: &Compared, node: NodeId) -> Colour {
    if compared.is_violated && node == compared.node { BAD } else { FOREGROUND }
}

impl ClusterPicture {
    /// Draws the marks that lie below the nodes: the set of voters, and a dashed ring around the evaluating node.
    #[must_use]
    pub fn compared_nodes(&self, compared: &Compared) -> Vec<Shape> {
        vec![
            node_set::hull(&compared.voters, &self.layout, ACCENT, 0),
            node_set::hull(&[compared.node], &self.layout, mark_colour(compared, compared.node), 1),
        ]
    }

    /// Draws a tag on each node whose vote or entry the rule reads, because the table may be hidden.
    #[must_use]
    pub fn compared_tags(&self, view: &View, compared: &Compared) -> Vec<Shape> {
        let mut tags = Vec::new();
        for (node, node_view) in view.nodes.iter() {
            let entries = compared.entries.iter().find(|entries| entries.node == *node);
            if let Some(ComparedEntries { first, last, .. }) = entries {
                let text = match node_view.term_at(*first) {
                    _ if first < last => format!("log[{first}–{last}]"),
                    Some(term) => format!("log[{first}]: {}", wording::term(view.term_noun(), term)),
                    None if *first < node_view.base.index => format!("log[{first}]: {}", wording::SNAPSHOT),
                    None => format!("log[{first}]: none"),
                };
                tags.extend(self.draw_tag(*node, text, mark_colour(compared, *node), "compared-log"));
            } else if compared.voters.contains(node) {
                let text = compared.phase.map_or("counted", Into::into);
                tags.extend(self.draw_tag(*node, format!("✓ {text}"), ACCENT, "compared-vote"));
            }
        }
        tags
    }

    fn draw_tag(&self, node: NodeId, text: String, colour: Colour, test_id: &str) -> Option<Shape> {
        let font = font(BACKGROUND, self.layout.space.text_size(0.9).max(SMALL)).bold();
        let width = font.width(&text) + font.size;
        let height = font.size * 1.5;
        // The term of a small node reaches almost to its edge.
        let overlap = (self.layout.radius * 0.1).min(height / 2.0);
        let mut centre = self.layout.node_position(node)?.moved(0.0, self.layout.radius + height / 2.0 - overlap);
        centre.x = centre.x.min(self.layout.space.size.width - width / 2.0).max(width / 2.0);
        let backdrop = Shape::rect(centre.moved(-width / 2.0, -height / 2.0), (width, height), 5.0, fill(colour));
        Some(Shape::group(vec![backdrop, label(centre, text, font)]).class("tag").test(test_id))
    }
}
