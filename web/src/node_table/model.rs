//! The columns of the node table, and their values.

use quorumscope_core::types::NodeId;
use quorumscope_lab::protocols::Feature;
use quorumscope_lab::state::{Liveness, NodeView};
use quorumscope_view::{View, view_model};

/// A variable of a node's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Column {
    /// The role, or the reason why the node is not running.
    Role,
    /// The term, view or ballot.
    Term,
    /// Raft's `votedFor`.
    Vote,
    /// The leader that the node knows of.
    Leader,
    /// The commit index.
    Commit,
    /// The index of the last log entry.
    Last,
    /// The leader's `nextIndex` for the node.
    Next,
    /// The leader's `matchIndex` for the node.
    Match,
}

impl Column {
    /// The columns of the node table for the run's protocol.
    #[must_use]
    pub fn of_table(view: &View) -> &'static [Self] {
        if view.protocol_name().supports(Feature::Votes) {
            &[Self::Role, Self::Term, Self::Vote, Self::Commit, Self::Last, Self::Next, Self::Match]
        } else {
            Self::of_node(view)
        }
    }

    /// The variables that a node of the run's protocol keeps about itself.
    #[must_use]
    pub fn of_node(view: &View) -> &'static [Self] {
        if view.protocol_name().supports(Feature::Votes) {
            &[Self::Role, Self::Term, Self::Vote, Self::Leader, Self::Commit, Self::Last]
        } else {
            &[Self::Role, Self::Term, Self::Leader, Self::Commit, Self::Last]
        }
    }

    /// The variable's value at node `id`, or `None` if it has none. `leader` supplies `nextIndex` and `matchIndex`.
    #[must_use]
    pub fn value(self, view: &View, id: NodeId, leader: Option<NodeId>) -> Option<String> {
        let node = view.nodes.get(&id)?;
        // A node that is down has lost its volatile state.
        let status = if matches!(node.liveness, Liveness::Up | Liveness::Paused) { Some(&node.status) } else { None };
        let progress = || {
            if leader == Some(id) {
                return None;
            }
            let leader = view.nodes.get(&leader?)?;
            leader.status.progress.iter().find(|progress| progress.node == id)
        };

        Some(match self {
            Self::Role => role_label(view, id, node),
            Self::Term => status?.term.within_instance().0.to_string(),
            Self::Vote => view.names.node(status?.voted_for?),
            Self::Leader => view.names.node(status?.leader?),
            Self::Commit => status?.commit.0.to_string(),
            Self::Last if node.liveness == Liveness::Unknown => return None,
            Self::Last => node.last_index().0.to_string(),
            Self::Next => progress()?.next.0.to_string(),
            Self::Match => progress()?.matched.0.to_string(),
        })
    }
}

fn role_label(view: &View, id: NodeId, node: &NodeView) -> String {
    view_model::with_byzantine_remarks(
        &view_model::short_role(view, id, node),
        node.is_byzantine,
        view.convicted.contains_key(&id),
    )
}

/// The leader whose `nextIndex` and `matchIndex` the table shows: the selected node if it leads, or else the newest.
#[must_use]
pub fn tracking_leader(view: &View, selected: Option<NodeId>) -> Option<NodeId> {
    let tracks_progress = |id: &NodeId| view.nodes.get(id).is_some_and(|node| !node.status.progress.is_empty());
    selected.filter(tracks_progress).or(view.leader().filter(tracks_progress))
}

#[cfg(test)]
mod tests {
    use quorumscope_core::record::Command;

    use super::*;
    use crate::model::Action;
    use crate::model::tests::Page;
    use crate::scene::motion::Micros;

    #[test]
    fn table_shows_leaders_progress_for_crashed_follower() {
        let mut page = Page::with_first_scenario();
        page.dispatch(Action::Seek(Micros(900_000.0)));
        let leader = tracking_leader(&page.model.run().cursor.view, None);
        let follower = (1..=2).map(NodeId).find(|node| Some(*node) != leader).expect("at most one leads");
        page.dispatch(Action::Execute(Command::Crash(follower)));
        let view = &page.model.run().cursor.view;
        let last = view.nodes[&follower].last_index().0;
        let cell = |column: &Column| column.value(view, follower, leader).unwrap_or_else(|| "-".into());
        let cells: Vec<String> = Column::of_table(view).iter().map(cell).collect();
        assert_eq!(cells.join(" "), format!("crashed - - - {last} {} {last}", last + 1));
    }
}
