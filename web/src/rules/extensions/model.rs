//! The switches for Pre-Vote and CheckQuorum, which Ongaro's thesis adds to the Raft of the paper.

use quorumscope_core::types::NodeId;
use quorumscope_lab::protocols::{ProtocolName, Settings};
use quorumscope_lab::scenario::Scenario;
use quorumscope_lab::sim::NodeSetup;

use crate::editor;
use crate::model::{Effect, Laboratory};

/// An optional extension of Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extension {
    /// Thesis §9.6.
    PreVote,
    /// Thesis §6.2.
    CheckQuorum,
}

impl Extension {
    /// The number of nodes that use the extension, or `None` if the protocol is not Raft. A node's own settings
    /// override the cluster's.
    pub fn nodes_using(self, scenario: &Scenario) -> Option<usize> {
        if scenario.protocol != ProtocolName::Raft {
            return None;
        }
        let uses_extension = |node: &&NodeId| self.is_on(settings_of(scenario, **node));
        Some(scenario.nodes.iter().filter(uses_extension).count())
    }

    fn is_on(self, settings: &Settings) -> bool {
        match self {
            Self::PreVote => settings.raft.config.pre_vote,
            Self::CheckQuorum => settings.raft.config.check_quorum,
        }
    }

    fn set(self, settings: &mut Settings, is_on: bool) {
        match self {
            Self::PreVote => settings.raft.config.pre_vote = is_on,
            Self::CheckQuorum => settings.raft.config.check_quorum = is_on,
        }
    }
}

/// The node's own settings, or else the cluster's.
fn settings_of(scenario: &Scenario, node: NodeId) -> &Settings {
    let setup = scenario.node_overrides.iter().find(|setup| setup.node == node);
    setup.and_then(|setup| setup.settings.as_ref()).unwrap_or(&scenario.settings)
}

impl Laboratory {
    /// Reruns the scenario with `extension` on or off at every node. If that scenario is invalid, as with lease reads
    /// without CheckQuorum, a notice gives the reason.
    pub(crate) fn switch_extension(&mut self, extension: Extension, is_on: bool) -> Vec<Effect> {
        let Some(mut scenario) = self.player.run().scenario.parsed().cloned() else { return Vec::new() };
        if !self.player.run().has_rule_switches() {
            return Vec::new();
        }

        extension.set(&mut scenario.settings, is_on);
        for settings in scenario.node_overrides.iter_mut().flat_map(NodeSetup::all_settings_mut) {
            extension.set(settings, is_on);
        }

        match Scenario::from_toml(&scenario.to_toml()) {
            Ok(scenario) => self.player.rerun(scenario.into()),
            Err(error) => {
                self.player.report_error(editor::text::edit_rejected(editor::text::NOT_SET, &error));
                Vec::new()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::record::{Command, Role};

    use super::*;
    use crate::model::Action;
    use crate::model::tests::Page;
    use crate::scene::motion::Micros;
    use crate::share::link;

    /// The Laboratory's opening run, two seconds after `node` was cut off. n4 leads term 1 at the cut.
    fn run_with_isolated_node(node: NodeId) -> Page {
        let mut page = Page::with_first_scenario();
        page.seek(Micros(500_000.0));
        page.dispatch(Action::Execute(Command::Partition(vec![vec![node]])));
        page.seek(Micros(2_500_000.0));
        page
    }

    fn open_scenario(toml: &str) -> Page {
        let mut page = Page::with_first_scenario();
        page.dispatch(Action::Open { scenario: toml.into(), at: None });
        page
    }

    fn nodes_using(page: &Page, extension: Extension) -> Option<usize> {
        extension.nodes_using(page.model.run().scenario.parsed().expect("the scenario is valid"))
    }

    #[test]
    fn partitioned_follower_raises_term_only_without_pre_vote() {
        let term = |page: &Page| page.model.run().cursor.view.nodes[&NodeId(1)].status.term.0;
        let mut page = run_with_isolated_node(NodeId(1));
        let raised_term = term(&page);
        assert!(raised_term > 5);
        assert!(page.model.run().scenario.text().contains("preset = \"paper\""));

        page.dispatch(Action::Extension(Extension::PreVote, true));
        assert_eq!(term(&page), 1);
        assert!(!page.model.run().cursor.view.cut.is_empty());

        // A share link keeps the switch.
        let link = link::make_fragment(&page.model, false).expect("the run has a scenario");
        let shared = open_scenario(link::linked_run(&link).expect("it opens").scenario.text());
        assert_eq!(nodes_using(&shared, Extension::PreVote), Some(5));
        assert_eq!(nodes_using(&shared, Extension::CheckQuorum), Some(0));

        page.dispatch(Action::Undo);
        assert_eq!(term(&page), raised_term);
    }

    #[test]
    fn partitioned_leader_steps_down_only_with_check_quorum() {
        let role = |page: &Page| page.model.run().cursor.view.nodes[&NodeId(4)].status.role;
        let mut page = run_with_isolated_node(NodeId(4));
        assert_eq!(role(&page), Role::Leader);
        page.dispatch(Action::Extension(Extension::CheckQuorum, true));
        assert_ne!(role(&page), Role::Leader);
    }

    #[test]
    fn switch_counts_and_changes_node_overrides() {
        let mut page =
            open_scenario("protocol = 'raft'\nnodes = 3\nnode.n2.pre_vote = false\nnode.n3.heartbeat = '20ms'");
        assert_eq!(nodes_using(&page, Extension::PreVote), Some(2));
        for (is_on, nodes) in [(true, 3), (false, 0)] {
            page.dispatch(Action::Extension(Extension::PreVote, is_on));
            assert_eq!(nodes_using(&page, Extension::PreVote), Some(nodes));
        }
        assert_eq!(nodes_using(&open_scenario("protocol = 'pbft'\nnodes = 4"), Extension::PreVote), None);
    }

    #[test]
    fn lease_reads_keep_check_quorum_on() {
        let mut page = open_scenario("protocol = 'raft'\nnodes = 3\n[[client]]\noperations = 3\nreads = 'lease'");
        page.dispatch(Action::Extension(Extension::CheckQuorum, false));
        assert_eq!(nodes_using(&page, Extension::CheckQuorum), Some(3));
        assert!(page.model.player().notice.as_ref().is_some_and(|notice| notice.text.contains("lease reads")));
    }
}
