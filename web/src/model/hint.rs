//! The hint that suggests what to try next.
//!
//! It is one line below the stage, chosen from the view at the cursor. It guides a first visit and stays useful later.

use quorumscope_core::record::Role;
use quorumscope_core::types::NodeId;
use quorumscope_lab::presentation::members::MemberStatus;
use quorumscope_lab::presentation::view_model;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::view::{Liveness, NodeView, View};

use crate::scene::ring;
use crate::source::Capabilities;
use crate::words::hints::{self as words, Device, Stopped};

/// Returns the hint for the current view.
#[must_use]
pub fn next_hint(view: &View, is_playing: bool, capabilities: Capabilities, device: Device) -> String {
    let leader = view.leader();
    let members = view.members();
    let stopped = stopped_member(view);
    // A trace file and a watched cluster take no commands, so no hint suggests one.
    let is_read_only = !capabilities.crash;
    let has_requests = view.clients.values().any(|client| !client.operations.is_empty());

    if let Some(violation) = ring::main_violation(view) {
        let conflict = ring::find_conflict(view);
        if let Some(byzantine) = view_model::byzantine_voters(view)
            && byzantine.too_many
            && !capabilities.is_replayable
            && conflict.is_none()
        {
            return byzantine.text;
        }
        return words::property_violated(&violation.property, conflict.as_ref(), violation.at == view.at, device);
    }

    if view.nodes.is_empty() {
        return words::WAITING.into();
    }
    if let Some(stall) = view.explain_stall() {
        let restartable = if is_read_only { None } else { stopped.filter(|stopped| !view.tabs.contains(stopped.node)) };
        return words::no_progress(stall, restartable, device);
    }
    if capabilities.network && ring::groups(view).len() > 1 {
        return partition_hint(view);
    }
    if let Some(byzantine) = view_model::byzantine_voters(view)
        && byzantine.too_many
    {
        return byzantine.text;
    }

    if is_read_only && let Some(leader) = leader {
        return words::read_only_leader(leader);
    }
    if let Some(hint) = leader.and_then(|leader| tab_hint(view, leader, stopped)) {
        return hint;
    }
    if view.is_bft() {
        return byzantine_hint(view, stopped, has_requests, capabilities, device);
    }
    if members.is_joint() {
        return words::joint_consensus(&members);
    }
    crash_tolerant_hint(view, stopped, has_requests, is_playing, device)
}

/// The hint for Raft and Paxos, whose leaders win an election or a ballot.
fn crash_tolerant_hint(
    view: &View,
    stopped: Option<Stopped>,
    has_requests: bool,
    is_playing: bool,
    device: Device,
) -> String {
    let leader = view.leader();

    // A pre-vote does not count as an election while a leader exists, because its followers reject it.
    let is_campaigning = |role| role == Role::Candidate || (role == Role::PreCandidate && leader.is_none());
    let has_election =
        view.nodes.values().any(|node| node.liveness == Liveness::Up && is_campaigning(node.status.role));
    let has_ballots = view.protocol_name() == ProtocolName::Paxos;

    match (leader, stopped) {
        _ if has_election && has_ballots => words::BALLOT.into(),
        (None, _) if has_ballots && stopped.is_none_or(|stopped| !stopped.paused) => words::BALLOT_SOON.into(),
        _ if has_election && !is_playing => words::election_paused(device),
        _ if has_election => words::ELECTION.into(),
        (None, None) => pre_election_hint(view, is_playing, device),
        (None, Some(Stopped { node, paused: true }))
            if view.nodes.get(&node).is_some_and(|node| view.is_leader(node)) =>
        {
            words::leader_paused(node)
        }
        (None, Some(_)) => words::NO_LEADER.into(),
        (Some(leader), None) if view.members().voters == [leader] => words::only_voter(leader, device),
        (Some(winner), _) if is_only_proposer(view, winner) => words::proposer_won_ballot(winner, device),
        (Some(leader), Some(stopped)) => words::leader_and_stopped(leader, stopped, device),
        (Some(leader), None) if !has_requests => words::leader_before_requests(leader, device),
        (Some(leader), None) => words::leader_after_requests(leader, device),
    }
}

/// The first crashed member, or else the first paused one. A removed node would learn nothing from a restart.
fn stopped_member(view: &View) -> Option<Stopped> {
    let members = view.members();
    let mut first_paused = None;
    for (id, node) in view.nodes.iter().filter(|(id, _)| members.contains(**id)) {
        match node.liveness {
            Liveness::Crashed | Liveness::Halted => return Some(Stopped { node: *id, paused: false }),
            Liveness::Paused if first_paused.is_none() => first_paused = Some(Stopped { node: *id, paused: true }),
            Liveness::Paused | Liveness::Up | Liveness::Down => {}
        }
    }
    first_paused
}

/// Whether the winner of a ballot is not shown as a leader, as in single-decree Paxos.
fn is_only_proposer(view: &View, winner: NodeId) -> bool {
    view.nodes.get(&winner).is_some_and(|node| view.role_display(node).ring != view_model::RingStyle::Crowned)
}

fn partition_hint(view: &View) -> String {
    let is_raft_with_tabs = view.protocol_name() == ProtocolName::Raft && !view.tabs.roster.tabs.is_empty();
    if is_raft_with_tabs
        && let Some(new_leader) = view.leader()
        && let Some((old_leader, _)) = view.nodes.iter().find(|(id, node)| **id != new_leader && view.is_leader(node))
    {
        return words::two_leaders(*old_leader, new_leader);
    }
    words::PARTITIONED.into()
}

/// The hint if the next step concerns a browser tab, which the page can neither crash nor restart.
fn tab_hint(view: &View, leader: NodeId, stopped: Option<Stopped>) -> Option<String> {
    let is_honest = view.nodes.get(&leader).is_some_and(|node| !node.is_byzantine);
    match stopped {
        Some(stopped) if view.tabs.contains(stopped.node) => Some(words::tab_is_down(leader, stopped.node)),
        Some(_) => None,
        None if !view.tabs.contains(leader) => None,
        None if is_honest => Some(words::leader_in_tab(leader)),
        None => Some(words::byzantine_leader(leader)),
    }
}

/// The hint for Byzantine protocols, which have view changes instead of elections.
fn byzantine_hint(
    view: &View,
    stopped: Option<Stopped>,
    has_requests: bool,
    capabilities: Capabilities,
    device: Device,
) -> String {
    let spare = view.nodes.iter().find(|(id, node)| {
        node.liveness == Liveness::Up
            && matches!(view.member_status(**id), MemberStatus::Standby | MemberStatus::Retired)
    });
    let clients = view.clients.values().chain(view.tabs.clients.values());
    let is_idle = clients.flat_map(|client| &client.operations).all(|operation| operation.completion.is_some());

    match (view.leader(), stopped) {
        (None, Some(_)) if !capabilities.is_replayable && capabilities.propose && is_idle => {
            words::idle_without_leader(device)
        }
        (None, _) => leaderless_hint(view),
        (Some(_), Some(Stopped { node, paused: false }))
            if capabilities.members
                && let Some((spare, _)) = spare =>
        {
            words::down_and_spare(node, *spare, device)
        }
        (Some(leader), Some(stopped)) => words::leader_and_stopped(leader, stopped, device),
        (Some(leader), None) if !has_requests => words::leader_before_requests(leader, device),
        (Some(leader), None) if view.nodes.get(&leader).is_some_and(|node| node.is_byzantine) => {
            words::byzantine_leader(leader)
        }
        // Only a simulated node can be made Byzantine from the page.
        (Some(leader), None) if !capabilities.is_replayable => words::live_bft_leader(leader, device),
        (Some(leader), None) => words::honest_bft_leader(leader, device),
    }
}

/// The hint while a Byzantine protocol has no leader. That need not be a fault: HotStuff rotates leaders, an epoch
/// ends, or the hybrid switches to PBFT.
fn leaderless_hint(view: &View) -> String {
    let voters = || view.voters.iter().filter_map(|voter| view.nodes.get(voter));
    let is_behind = |node: &NodeView| node.liveness == Liveness::Up && node.epoch() < view.epoch;
    let protocol = view.presentation();
    match (protocol.explain_no_leader)(view) {
        Some(reason) => reason.into(),
        None if voters().any(is_behind) => words::epoch_begins(view.epoch),
        None if protocol.rotates_leaders => words::LEADER_ROTATION.into(),
        None => words::VIEW_CHANGE.into(),
    }
}

fn pre_election_hint(view: &View, is_playing: bool, device: Device) -> String {
    let time_left = |node: &NodeView| node.status.timer.map(|timer| timer.deadline.0.saturating_sub(node.clock.mono.0));
    let running = view.nodes.iter().filter(|(_, node)| node.liveness == Liveness::Up);
    let first_timeout = running.filter_map(|(id, node)| Some((time_left(node)?, *id))).min();
    match first_timeout {
        Some((_, node)) if !is_playing => words::before_first_election(node, device),
        Some(_) | None => words::ELECTION_SOON.into(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorumscope_core::machine::kv::Operation;
    use quorumscope_core::types::{ClientId, RequestNumber, Time};
    use quorumscope_lab::view::{OperationView, Violation};

    use super::*;

    /// Adds the nodes from n1 up to `count`.
    fn add_running_nodes(view: &mut View, count: u32) {
        for id in 1..=count {
            view.nodes.insert(NodeId(id), NodeView { liveness: Liveness::Up, ..NodeView::default() });
        }
    }

    fn node_mut(view: &mut View, id: u32) -> &mut NodeView {
        view.nodes.get_mut(&NodeId(id)).expect("the node exists")
    }

    fn hint_while_playing(view: &View) -> String {
        next_hint(view, true, Capabilities::SIMULATION, Device::Keyboard)
    }

    fn hint_while_paused(view: &View) -> String {
        next_hint(view, false, Capabilities::SIMULATION, Device::Keyboard)
    }

    #[test]
    fn hint_tracks_cluster_state() {
        let mut view = View::default();
        add_running_nodes(&mut view, 3);
        let initial_hint = hint_while_playing(&view);
        node_mut(&mut view, 2).status.role = Role::Leader;
        let leader_hint = hint_while_playing(&view);
        assert_ne!(initial_hint, leader_hint);

        node_mut(&mut view, 3).status.role = Role::PreCandidate;
        assert_eq!(hint_while_playing(&view), leader_hint, "no election is on");
        assert!(leader_hint.contains("n2") && leader_hint.ends_with("crash it (K)."));

        let touch_hint = next_hint(&view, true, Capabilities::SIMULATION, Device::Touch);
        assert!(touch_hint.ends_with("crash it.") && !touch_hint.contains('('), "{touch_hint}");
        node_mut(&mut view, 1).liveness = Liveness::Crashed;
        assert!(hint_while_playing(&view).contains("n1"));
        assert_eq!(
            next_hint(&view, true, Capabilities::RECORDED, Device::Keyboard),
            words::read_only_leader(NodeId(2))
        );
    }

    #[test]
    fn single_voter_gets_dedicated_hint() {
        let mut view = View { voters: vec![NodeId(1)], ..View::default() };
        view.nodes.insert(NodeId(1), NodeView { liveness: Liveness::Up, ..NodeView::default() });
        node_mut(&mut view, 1).status.role = Role::Leader;
        let hint = hint_while_playing(&view);
        assert_eq!(hint, words::only_voter(NodeId(1), Device::Keyboard));
    }

    #[test]
    fn hint_reports_paused_nodes() {
        let mut view = View::default();
        add_running_nodes(&mut view, 3);
        let pause = |view: &mut View, id| {
            node_mut(view, id).liveness = Liveness::Paused;
            hint_while_paused(view)
        };
        node_mut(&mut view, 2).status.role = Role::Leader;

        let follower_paused = pause(&mut view.clone(), 1);
        assert!(follower_paused.contains("n2 leads and n1 is paused. Resume n1 (Z)"), "{follower_paused}");

        let leader_paused = pause(&mut view, 2);
        assert!(leader_paused.contains("n2 is paused") && !leader_paused.contains("leads"), "{leader_paused}");

        let both_paused = pause(&mut view, 1);
        assert!(
            both_paused.contains("needs 2 of 3") && both_paused.contains("Resume") && !both_paused.contains("Restart"),
            "{both_paused}"
        );
    }

    #[test]
    fn bft_hints_never_mention_elections() {
        for protocol in ["pbft", "hotstuff", "hybrid"] {
            let mut view = View { protocol: protocol.into(), voters: (1..=4).map(NodeId).collect(), ..View::default() };
            add_running_nodes(&mut view, 4);
            let nobody_leads = if protocol == "hotstuff" { words::LEADER_ROTATION } else { words::VIEW_CHANGE };
            assert_eq!(hint_while_playing(&view), nobody_leads);
            node_mut(&mut view, 1).liveness = Liveness::Crashed;
            assert_eq!(hint_while_playing(&view), nobody_leads, "one of four may be gone");
            node_mut(&mut view, 2).liveness = Liveness::Crashed;
            let hint = hint_while_playing(&view);
            assert!(hint.contains("3"), "a quorum is three: {hint}");
            assert!(!hint.contains("elect") && !hint.contains("majority"), "{hint}");
        }
    }

    #[test]
    fn paxos_hints_describe_ballots() {
        let mut view = View { protocol: "paxos".into(), voters: (1..=3).map(NodeId).collect(), ..View::default() };
        add_running_nodes(&mut view, 3);
        for role in [Role::Follower, Role::Candidate] {
            node_mut(&mut view, 1).status.role = role;
            let hint = hint_while_paused(&view);
            assert!(hint.contains("[[ballot]]") && !hint.contains("vote"), "{hint}");
        }
    }

    #[test]
    fn hint_names_the_violation_in_the_banner() {
        let violations = ["Commit is decided", "Agreement", "Durability"].map(|property| Violation {
            at: Time(0),
            node: None,
            property: property.into(),
            detail: String::new(),
        });
        let view = View { violations: violations.into(), ..View::default() };
        let hint = hint_while_paused(&view);
        assert!(hint.contains("Agreement"), "{hint}");
    }

    #[test]
    fn hint_omits_jump_at_violation_time() {
        let at = Time(7);
        let violation = Violation { at, node: None, property: "Durability".into(), detail: String::new() };
        let mut view = View { at, violations: vec![violation], ..View::default() };
        let hint = hint_while_paused(&view);
        assert!(hint.contains("Durability") && !hint.contains("Jump back"), "{hint}");
        view.at = Time(8);
        assert!(hint_while_paused(&view).contains("Jump back"));
    }

    #[test]
    fn hint_recognizes_already_byzantine_leader() {
        let mut view = View { protocol: "pbft".into(), voters: (1..=4).map(NodeId).collect(), ..View::default() };
        add_running_nodes(&mut view, 4);
        let client = view.clients.entry(ClientId(1)).or_default();
        client.operations.push(OperationView {
            number: RequestNumber(1),
            operation: Arc::new(Operation::Set { key: "x".into(), value: "1".into() }.into()),
            invoked_at: Time(0),
            attempts: 1,
            to: NodeId(1),
            replies: Vec::new(),
            completion: None,
            early: None,
        });
        node_mut(&mut view, 1).status.role = Role::Leader;
        assert!(hint_while_playing(&view).contains("make it [[Byzantine]]"));

        let live = Capabilities { is_replayable: false, ..Capabilities::SIMULATION };
        assert_eq!(next_hint(&view, true, live, Device::Touch), words::live_bft_leader(NodeId(1), Device::Touch));
        assert_eq!(next_hint(&view, true, Capabilities::LIVE, Device::Touch), words::read_only_leader(NodeId(1)));

        let mut with_tab = view.clone();
        with_tab.tabs.roster.tabs.push((NodeId(1), String::new()));
        assert_eq!(next_hint(&with_tab, true, live, Device::Touch), words::leader_in_tab(NodeId(1)));

        node_mut(&mut view, 1).is_byzantine = true;
        let hint = hint_while_playing(&view);
        assert!(hint.contains("n1 leads and is Byzantine") && !hint.contains("make it"), "{hint}");
    }

    #[test]
    fn hint_names_crashed_voter_and_standby() {
        let mut view = View { protocol: "pbft".into(), voters: (1..=4).map(NodeId).collect(), ..View::default() };
        add_running_nodes(&mut view, 5);
        node_mut(&mut view, 1).status.role = Role::Leader;
        node_mut(&mut view, 4).liveness = Liveness::Crashed;
        let hint = hint_while_playing(&view);
        assert!(hint.contains("n4") && hint.contains("n5"), "{hint}");
    }

    #[test]
    fn hint_warns_of_too_many_byzantine_nodes() {
        let mut view = View { protocol: "pbft".into(), voters: (1..=4).map(NodeId).collect(), ..View::default() };
        for id in 1..=4 {
            let is_byzantine = id > 2;
            view.nodes.insert(NodeId(id), NodeView { liveness: Liveness::Up, is_byzantine, ..NodeView::default() });
        }
        assert!(hint_while_playing(&view).contains("no guarantee holds"));
    }

    #[test]
    fn hint_ignores_crashed_non_member() {
        let mut view = View { voters: vec![NodeId(2), NodeId(3)], ..View::default() };
        add_running_nodes(&mut view, 3);
        node_mut(&mut view, 2).status.role = Role::Leader;
        let before = hint_while_playing(&view);
        node_mut(&mut view, 1).liveness = Liveness::Crashed;
        assert_eq!(hint_while_playing(&view), before);
    }
}
