//! The hint that suggests what to try next.
//!
//! It appears below the narrator's headline while the cluster has nothing to do, and says nothing about the past.

use quorumscope_core::types::NodeId;
use quorumscope_figure::glossary::literal;
use quorumscope_lab::state::Liveness;
use quorumscope_view::View;
use quorumscope_view::members::MemberStatus;
use quorumscope_view::view_model::RingStyle;

use super::text::{self, Device};
use crate::source::Capabilities;

/// Returns the hint for `view`, with glossary markup.
#[must_use]
pub fn next_hint(view: &View, capabilities: Capabilities, device: Device) -> Option<String> {
    let Some(leader) = view.leader() else {
        return if view.is_bft() { None } else { Some(text::NEXT_ELECTION.into()) };
    };
    // A trace file and a watched cluster take no commands.
    if !capabilities.crash {
        return None;
    }
    if let Some(hint) = stopped_member_hint(view, capabilities, device) {
        return Some(hint);
    }

    let leader_view = view.nodes.get(&leader)?;
    let leader_name = name(view, leader);
    let has_requests = view.clients.values().any(|client| !client.operations.is_empty());
    // Only a simulated node can be made Byzantine from the page.
    let can_attack = view.is_bft() && capabilities.is_replayable && !leader_view.is_byzantine;
    Some(if view.tabs.contains(leader) {
        text::close_leaders_tab(&leader_name)
    } else if view.role_display(leader_view).ring != RingStyle::Crowned {
        text::start_higher_ballot(device)
    } else if can_attack && has_requests {
        text::attack_or_crash(&leader_name, device)
    } else {
        text::request_or_crash(&leader_name, device)
    })
}

/// The hint for the first member that is down or paused. A removed node would learn nothing from a restart.
fn stopped_member_hint(view: &View, capabilities: Capabilities, device: Device) -> Option<String> {
    let members = view.members();
    let is_stopped = |liveness| matches!(liveness, Liveness::Crashed | Liveness::Halted | Liveness::Paused);
    let (id, node) = view.nodes.iter().find(|(id, node)| members.contains(**id) && is_stopped(node.liveness))?;
    let stopped_name = name(view, *id);
    if view.tabs.contains(*id) {
        return Some(text::reopen_tab(&stopped_name));
    }
    if node.liveness == Liveness::Paused {
        return Some(text::resume(&stopped_name, device));
    }

    let spare = view.nodes.iter().find(|(id, node)| {
        let status = view.member_status_in(**id, &members);
        node.liveness == Liveness::Up && matches!(status, MemberStatus::Standby | MemberStatus::Retired)
    });
    Some(match spare {
        Some((spare, _)) if capabilities.members => text::replace_voter(&stopped_name, &name(view, *spare), device),
        Some(_) | None => text::restart(&stopped_name, device),
    })
}

fn name(view: &View, node: NodeId) -> String {
    literal(&view.names.node(node))
}

#[cfg(test)]
mod tests {
    use quorumscope_core::record::Role;
    use quorumscope_lab::state::NodeView;

    use super::*;

    /// A view with `count` running nodes, of which `voters` vote and n2 leads.
    fn cluster(protocol: &str, count: u32, voters: &[u32]) -> View {
        let voters = voters.iter().copied().map(NodeId).collect();
        let mut view = View { protocol: protocol.into(), voters, ..View::default() };
        for id in 1..=count {
            view.nodes.insert(NodeId(id), NodeView { liveness: Liveness::Up, ..NodeView::default() });
        }
        node_mut(&mut view, 2).status.role = Role::Leader;
        view
    }

    fn node_mut(view: &mut View, id: u32) -> &mut NodeView {
        view.nodes.get_mut(&NodeId(id)).expect("the node exists")
    }

    fn hint(view: &View) -> String {
        next_hint(view, Capabilities::SIMULATION, Device::Keyboard).unwrap_or_default()
    }

    #[test]
    fn hint_fits_device_and_source() {
        let view = cluster("raft", 3, &[1, 2, 3]);
        assert!(hint(&view).ends_with("select n2 and crash it (K)."));
        let touch_hint = next_hint(&view, Capabilities::SIMULATION, Device::Touch).expect("a hint");
        assert!(!touch_hint.contains('('), "{touch_hint}");
        assert_eq!(next_hint(&view, Capabilities::RECORDED, Device::Keyboard), None);
    }

    #[test]
    fn hint_offers_to_bring_back_stopped_member() {
        let mut view = cluster("raft", 3, &[1, 2, 3]);
        for (liveness, expected) in [(Liveness::Paused, "Resume it (Z)"), (Liveness::Crashed, "Restart it (K)")] {
            node_mut(&mut view, 1).liveness = liveness;
            assert!(hint(&view).starts_with("n1 ") && hint(&view).contains(expected), "{}", hint(&view));
        }
    }

    #[test]
    fn hint_names_crashed_voter_and_standby() {
        let mut view = cluster("pbft", 5, &[1, 2, 3, 4]);
        node_mut(&mut view, 4).liveness = Liveness::Crashed;
        assert!(hint(&view).ends_with("replace n4 with n5."), "{}", hint(&view));
    }

    #[test]
    fn hint_ignores_crashed_non_member() {
        let mut view = cluster("raft", 3, &[2, 3]);
        let before = hint(&view);
        node_mut(&mut view, 1).liveness = Liveness::Crashed;
        assert_eq!(hint(&view), before);
    }

    #[test]
    fn hint_calls_a_tab_by_its_name() {
        let mut view = cluster("raft", 3, &[1, 2, 3]);
        view.tabs.roster.tabs.push((NodeId(2), "Ada".into()));
        view.names.nodes.clone_from(&view.tabs.roster.tabs);
        assert_eq!(hint(&view), text::close_leaders_tab("Ada"));
    }
}
