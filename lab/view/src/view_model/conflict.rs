//! Conflicting commits among honest nodes.
//!
//! Two nodes that commit different entries at one position violate the protocol's safety. This module reports the first
//! such position, where the histories diverge.

use quorumscope_core::entry::EntryRef;
use quorumscope_core::record::Names;
use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_lab::state::NodeView;

use super::entries::entry_display;
use super::labels::{LONG_LABEL_CHARS, RequestIdentity, SHORT_LABEL_CHARS, label_among};
use crate::View;
use crate::text::{named_text, text};

/// A log index at which honest nodes have committed different entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The index.
    pub index: LogIndex,
    /// The entries and their holders; empty if the entries differ only in log time.
    pub sides: Vec<ConflictSide>,
    /// The conflict as a sentence.
    pub text: String,
}

/// An entry and its holders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConflictSide {
    /// Identifies the entry's request.
    pub identity: RequestIdentity,
    /// The entry's label for a picture. It differs from those of the other sides.
    pub label: String,
    /// The entry's label for a sentence.
    pub long_label: String,
    /// The entry in full.
    pub text: String,
    /// The nodes that hold it.
    pub nodes: Vec<NodeId>,
}

impl Conflict {
    /// The entry that `node` holds, if it is part of the conflict.
    #[must_use]
    pub fn side_of(&self, node: NodeId) -> Option<&ConflictSide> {
        self.sides.iter().find(|side| side.nodes.contains(&node))
    }
}

/// The first index at which honest nodes committed different entries. Prefers a later difference in commands to one in
/// log time only.
#[must_use]
pub fn first_conflict(view: &View) -> Option<Conflict> {
    let honest_nodes = || view.nodes.iter().filter(|(_, node)| !node.is_byzantine);
    let highest_commit = honest_nodes().map(|(_, node)| last_committed_index(node)).max()?;
    let lowest_base = honest_nodes().map(|(_, node)| node.base.index.0).min()?;
    let mut time_conflict = None;
    for index in (lowest_base + 1..=highest_commit.0).map(LogIndex) {
        let mut holders = Vec::new();
        let mut entries = Vec::new();
        for (id, node) in honest_nodes().filter(|(_, node)| index <= last_committed_index(node)) {
            let Some(entry) = node.entry(index) else { continue };
            holders.push(*id);
            entries.push(entry.borrowed());
        }
        if entries.windows(2).all(|pair| pair[0] == pair[1]) {
            continue;
        }
        let sides = group_by_request(&holders, &entries, &view.names);
        if sides.len() > 1 {
            return Some(describe_conflict(index, sides, &view.names));
        }
        if time_conflict.is_none() {
            time_conflict = Some(Conflict {
                index,
                text: text!(
                    "Entry {index} differs: honest nodes hold the same command with different log times.",
                    index
                ),
                sides: Vec::new(),
            });
        }
    }
    time_conflict
}

/// Groups `holders` by their `entries`, which are in the same order.
fn group_by_request(holders: &[NodeId], entries: &[EntryRef<'_>], names: &Names) -> Vec<ConflictSide> {
    let mut sides: Vec<ConflictSide> = Vec::new();
    for (holder, entry) in holders.iter().zip(entries) {
        let identity = RequestIdentity::of(*entry);
        match sides.iter_mut().find(|side| side.identity == identity) {
            Some(side) => side.nodes.push(*holder),
            None => sides.push(ConflictSide {
                identity,
                label: label_among(*entry, entries, SHORT_LABEL_CHARS, names),
                long_label: label_among(*entry, entries, LONG_LABEL_CHARS, names),
                text: entry_display(*entry, names).text,
                nodes: vec![*holder],
            }),
        }
    }
    sides
}

fn last_committed_index(node: &NodeView) -> LogIndex {
    node.known_commit().min(node.last_index())
}

fn describe_conflict(index: LogIndex, sides: Vec<ConflictSide>, names: &Names) -> Conflict {
    let describe_side = |side: &ConflictSide| {
        let template = if side.nodes.len() == 1 { "{nodes} holds {entry}" } else { "{nodes} hold {entry}" };
        named_text!(names, template, nodes = side.nodes, entry = side.text)
    };
    let descriptions: Vec<String> = sides.iter().map(describe_side).collect();
    let sentence = text!(
        "Entry {index} differs: {sides}, and each considers its own committed.",
        index,
        sides = descriptions.join(", but ")
    );
    Conflict { index, sides, text: sentence }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorumscope_core::types::Time;
    use quorumscope_lab::scenario::{Run, Scenario};

    fn view_at(scenario: &str, milliseconds: u64) -> View {
        let mut run = Run::new(&Scenario::from_toml(scenario).expect("it is a scenario")).expect("it can run");
        run.run_until(Time(milliseconds * 1_000));
        View::of(run.simulation())
    }

    #[test]
    fn conflict_reports_diverging_honest_replicas() {
        let scenario = include_str!("../../../../scenarios/pbft-two-liars.toml");
        assert_eq!(first_conflict(&view_at(scenario, 900)), None, "nobody lies yet");
        let conflict = first_conflict(&view_at(scenario, 3_000)).expect("they disagree");
        let entry_text_at = |node| conflict.side_of(NodeId(node)).expect("it holds something").text.clone();
        assert!(entry_text_at(3).contains("set coin = Ann"), "{conflict:?}");
        assert!(entry_text_at(4).contains("set coin = Bob"), "{conflict:?}");
        assert!(conflict.text.contains("n3 holds") && conflict.text.contains("n4 holds"), "{}", conflict.text);
        assert_eq!(conflict.side_of(NodeId(1)), None, "a Byzantine node is on no side");
    }

    #[test]
    fn agreeing_replicas_have_no_conflict() {
        let scenario = include_str!("../../../../scenarios/pbft-members.toml");
        assert_eq!(first_conflict(&view_at(scenario, 11_000)), None);
    }
}
