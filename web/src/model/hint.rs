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
pub fn next(view: &View, playing: bool, offers: Capabilities, device: Device) -> String {
    let leader = view.leader();
    let members = view.members();
    let down = stopped_member(view);
    // A trace file and a watched cluster take no commands, so no hint suggests one.
    let is_read_only = !offers.crash;
    let has_requests = view.clients.values().any(|client| !client.operations.is_empty());

    if let Some(violation) = ring::main_violation(view) {
        let conflict = ring::find_conflict(view);
        if let Some(byzantine) = view_model::byzantine_voters(view)
            && byzantine.too_many
            && !offers.past
            && conflict.is_none()
        {
            return byzantine.text;
        }
        return words::violated(&violation.property, conflict.as_ref(), violation.at == view.at, device);
    }
    if view.nodes.is_empty() {
        return words::WAITING.into();
    }
    if let Some(stall) = view.explain_stall() {
        let restartable = down.filter(|down| !is_read_only && !view.tabs.contains(down.node));
        return words::lacks(stall, restartable, device);
    }
    if offers.network && ring::groups(view).len() > 1 {
        return partition_hint(view);
    }
    if let Some(byzantine) = view_model::byzantine_voters(view)
        && byzantine.too_many
    {
        return byzantine.text;
    }
    if is_read_only && let Some(leader) = leader {
        return words::leader_watched(leader);
    }
    if let Some(hint) = leader.and_then(|leader| tab_hint(view, leader, down)) {
        return hint;
    }
    if view.is_bft() {
        return byzantine_hint(view, down, has_requests, offers, device);
    }
    if members.is_joint() {
        return words::joint(&members);
    }

    // A pre-vote does not count as an election while a leader exists, because its followers reject it.
    let is_campaigning = |role| role == Role::Candidate || (role == Role::PreCandidate && leader.is_none());
    let has_election =
        view.nodes.values().any(|node| node.liveness == Liveness::Up && is_campaigning(node.status.role));
    let has_ballots = view.protocol_name() == ProtocolName::Paxos;
    match (leader, down) {
        _ if has_election && has_ballots => words::BALLOT.into(),
        (None, _) if has_ballots && down.is_none_or(|down| !down.paused) => words::BALLOT_SOON.into(),
        _ if has_election && !playing => words::election_paused(device),
        _ if has_election => words::ELECTION.into(),
        (None, None) => pre_election_hint(view, playing, device),
        (None, Some(Stopped { node, paused: true })) if view.nodes.get(&node).is_some_and(|node| view.is_leader(node)) => {
            words::leader_paused(node)
        }
        (None, Some(_)) => words::NO_LEADER.into(),
        (Some(leader), None) if members.voters == [leader] => words::only_voter(leader, device),
        (Some(winner), _) if is_uncrowned(view, winner) => words::proposer(winner, device),
        (Some(leader), Some(down)) => words::leader_and_stopped(leader, down, device),
        (Some(leader), None) if !has_requests => words::leader(leader, device),
        (Some(leader), None) => words::leader_and_clients(leader, device),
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
fn is_uncrowned(view: &View, winner: NodeId) -> bool {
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
fn tab_hint(view: &View, leader: NodeId, down: Option<Stopped>) -> Option<String> {
    let is_honest = view.nodes.get(&leader).is_some_and(|node| !node.is_byzantine);
    match down {
        Some(down) => view.tabs.contains(down.node).then(|| words::tab_is_down(leader, down.node)),
        None if !view.tabs.contains(leader) => None,
        None if is_honest => Some(words::leader_in_tab(leader)),
        None => Some(words::byzantine_leader(leader)),
    }
}

/// The hint for Byzantine protocols, which have view changes instead of elections.
fn byzantine_hint(
    view: &View,
    down: Option<Stopped>,
    has_requests: bool,
    offers: Capabilities,
    device: Device,
) -> String {
    let spare = view.nodes.iter().find(|(id, node)| {
        node.liveness == Liveness::Up
            && matches!(view.member_status(**id), MemberStatus::Standby | MemberStatus::Retired)
    });
    let clients = view.clients.values().chain(view.tabs.clients.values());
    let is_idle = clients.flat_map(|client| &client.operations).all(|operation| operation.completion.is_some());
    match (view.leader(), down) {
        (None, Some(_)) if !offers.past && offers.propose && is_idle => words::idle_without_leader(device),
        (None, _) => leaderless_hint(view),
        (Some(_), Some(Stopped { node, paused: false }))
            if offers.members
                && let Some((spare, _)) = spare =>
        {
            words::down_and_spare(node, *spare, device)
        }
        (Some(leader), Some(down)) => words::leader_and_stopped(leader, down, device),
        (Some(leader), None) if !has_requests => words::leader(leader, device),
        (Some(leader), None) if view.nodes.get(&leader).is_some_and(|node| node.is_byzantine) => {
            words::byzantine_leader(leader)
        }
        // Only a simulated node can be made Byzantine from the page.
        (Some(leader), None) if !offers.past => words::leader_live(leader, device),
        (Some(leader), None) => words::leader_and_byzantine(leader, device),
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
        None if protocol.rotates_leaders => words::IN_TURN.into(),
        None => words::VIEW_CHANGE.into(),
    }
}

fn pre_election_hint(view: &View, playing: bool, device: Device) -> String {
    let time_left = |node: &NodeView| node.status.timer.map(|timer| timer.deadline.0.saturating_sub(node.clock.mono.0));
    let running = view.nodes.iter().filter(|(_, node)| node.liveness == Liveness::Up);
    let first_timeout = running.filter_map(|(id, node)| Some((time_left(node)?, *id))).min();
    match first_timeout {
        Some((_, node)) if !playing => words::first(node, device),
        Some(_) | None => words::ELECTION_SOON.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hint_tracks_cluster_state() {
        let mut view = View::default();
        for id in 1..=3 {
            view.nodes.insert(NodeId(id), NodeView { liveness: Liveness::Up, ..NodeView::default() });
        }
        let before = next(&view, true, Capabilities::SIMULATION, Device::Keyboard);
        view.nodes.get_mut(&NodeId(2)).expect("n2 is there").status.role = Role::Leader;
        let with_leader = next(&view, true, Capabilities::SIMULATION, Device::Keyboard);
        assert_ne!(before, with_leader);
        view.nodes.get_mut(&NodeId(3)).expect("n3 is there").status.role = Role::PreCandidate;
        assert_eq!(next(&view, true, Capabilities::SIMULATION, Device::Keyboard), with_leader, "no election is on");
        assert!(with_leader.contains("n2") && with_leader.ends_with("crash it (K)."));
        let touch = next(&view, true, Capabilities::SIMULATION, Device::Touch);
        assert!(touch.ends_with("crash it.") && !touch.contains('('), "{touch}");
        view.nodes.get_mut(&NodeId(1)).expect("n1 is there").liveness = Liveness::Crashed;
        assert!(next(&view, true, Capabilities::SIMULATION, Device::Keyboard).contains("n1"));
        assert_eq!(next(&view, true, Capabilities::RECORDED, Device::Keyboard), words::leader_watched(NodeId(2)));
    }

    #[test]
    fn single_voter_gets_dedicated_hint() {
        let mut view = View { voters: vec![NodeId(1)], ..View::default() };
        view.nodes.insert(NodeId(1), NodeView { liveness: Liveness::Up, ..NodeView::default() });
        view.nodes.get_mut(&NodeId(1)).expect("n1 is there").status.role = Role::Leader;
        let hint = next(&view, true, Capabilities::SIMULATION, Device::Keyboard);
        assert_eq!(hint, words::only_voter(NodeId(1), Device::Keyboard));
    }

    #[test]
    fn hint_reports_paused_nodes() {
        let mut view = View::default();
        for id in 1..=3 {
            view.nodes.insert(NodeId(id), NodeView { liveness: Liveness::Up, ..NodeView::default() });
        }
        let pause = |view: &mut View, id| {
            view.nodes.get_mut(&NodeId(id)).expect("it is there").liveness = Liveness::Paused;
            next(view, false, Capabilities::SIMULATION, Device::Keyboard)
        };
        view.nodes.get_mut(&NodeId(2)).expect("n2 is there").status.role = Role::Leader;
        let follower = pause(&mut view.clone(), 1);
        assert!(follower.contains("n2 leads and n1 is paused. Resume n1 (Z)"), "{follower}");
        let leader = pause(&mut view, 2);
        assert!(leader.contains("n2 is paused") && !leader.contains("leads"), "{leader}");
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
            for id in 1..=4 {
                view.nodes.insert(NodeId(id), NodeView { liveness: Liveness::Up, ..NodeView::default() });
            }
            let hint_for = |view: &View| next(view, true, Capabilities::SIMULATION, Device::Keyboard);
            let nobody_leads = if protocol == "hotstuff" { words::IN_TURN } else { words::VIEW_CHANGE };
            assert_eq!(hint_for(&view), nobody_leads);
            view.nodes.get_mut(&NodeId(1)).expect("n1 is there").liveness = Liveness::Crashed;
            assert_eq!(hint_for(&view), nobody_leads, "one of four may be gone");
            view.nodes.get_mut(&NodeId(2)).expect("n2 is there").liveness = Liveness::Crashed;
            assert!(hint_for(&view).contains("3"), "a quorum is three: {}", hint_for(&view));
            assert!(!hint_for(&view).contains("elect") && !hint_for(&view).contains("majority"), "{}", hint_for(&view));
        }
    }

    #[test]
    fn paxos_hints_describe_ballots() {
        let mut view = View { protocol: "paxos".into(), voters: (1..=3).map(NodeId).collect(), ..View::default() };
        for id in 1..=3 {
            view.nodes.insert(NodeId(id), NodeView { liveness: Liveness::Up, ..NodeView::default() });
        }
        for role in [Role::Follower, Role::Candidate] {
            view.nodes.get_mut(&NodeId(1)).expect("n1 is there").status.role = role;
            let hint = next(&view, false, Capabilities::SIMULATION, Device::Keyboard);
            assert!(hint.contains("[[ballot]]") && !hint.contains("vote"), "{hint}");
        }
    }

    #[test]
    fn hint_names_the_violation_in_the_banner() {
        let violations =
            ["Commit is decided", "Agreement", "Durability"].map(|property| quorumscope_lab::view::Violation {
                at: quorumscope_core::types::Time(0),
                node: None,
                property: property.into(),
                detail: String::new(),
            });
        let view = View { violations: violations.into(), ..View::default() };
        let hint = next(&view, false, Capabilities::SIMULATION, Device::Keyboard);
        assert!(hint.contains("Agreement"), "{hint}");
    }

    #[test]
    fn hint_omits_jump_at_violation_time() {
        let at = quorumscope_core::types::Time(7);
        let violation =
            quorumscope_lab::view::Violation { at, node: None, property: "Durability".into(), detail: String::new() };
        let mut view = View { at, violations: vec![violation], ..View::default() };
        let hint = next(&view, false, Capabilities::SIMULATION, Device::Keyboard);
        assert!(hint.contains("Durability") && !hint.contains("Jump back"), "{hint}");
        view.at = quorumscope_core::types::Time(8);
        assert!(next(&view, false, Capabilities::SIMULATION, Device::Keyboard).contains("Jump back"));
    }

    #[test]
    fn hint_recognizes_already_byzantine_leader() {
        let mut view = View { protocol: "pbft".into(), voters: (1..=4).map(NodeId).collect(), ..View::default() };
        for id in 1..=4 {
            view.nodes.insert(NodeId(id), NodeView { liveness: Liveness::Up, ..NodeView::default() });
        }
        let client = view.clients.entry(quorumscope_core::types::ClientId(1)).or_default();
        client.operations.push(quorumscope_lab::view::OperationView {
            number: quorumscope_core::types::RequestNumber(1),
            operation: std::sync::Arc::new(
                quorumscope_core::machine::kv::Operation::Set { key: "x".into(), value: "1".into() }.into(),
            ),
            invoked_at: quorumscope_core::types::Time(0),
            attempts: 1,
            to: NodeId(1),
            replies: Vec::new(),
            completion: None,
            early: None,
        });
        view.nodes.get_mut(&NodeId(1)).expect("n1 is there").status.role = Role::Leader;
        assert!(next(&view, true, Capabilities::SIMULATION, Device::Keyboard).contains("make it [[Byzantine]]"));
        let live = Capabilities { past: false, ..Capabilities::SIMULATION };
        assert_eq!(next(&view, true, live, Device::Touch), words::leader_live(NodeId(1), Device::Touch));
        assert_eq!(next(&view, true, Capabilities::LIVE, Device::Touch), words::leader_watched(NodeId(1)));
        let mut with_tab = view.clone();
        with_tab.tabs.roster.tabs.push((NodeId(1), String::new()));
        assert_eq!(next(&with_tab, true, live, Device::Touch), words::leader_in_tab(NodeId(1)));
        view.nodes.get_mut(&NodeId(1)).expect("n1 is there").is_byzantine = true;
        let hint = next(&view, true, Capabilities::SIMULATION, Device::Keyboard);
        assert!(hint.contains("n1 leads and is Byzantine") && !hint.contains("make it"), "{hint}");
    }

    #[test]
    fn hint_names_crashed_voter_and_standby() {
        let mut view = View { protocol: "pbft".into(), voters: (1..=4).map(NodeId).collect(), ..View::default() };
        for id in 1..=5 {
            view.nodes.insert(NodeId(id), NodeView { liveness: Liveness::Up, ..NodeView::default() });
        }
        view.nodes.get_mut(&NodeId(1)).expect("n1 is there").status.role = Role::Leader;
        view.nodes.get_mut(&NodeId(4)).expect("n4 is there").liveness = Liveness::Crashed;
        let hint = next(&view, true, Capabilities::SIMULATION, Device::Keyboard);
        assert!(hint.contains("n4") && hint.contains("n5"), "{hint}");
    }

    #[test]
    fn hint_warns_of_too_many_byzantine_nodes() {
        let mut view = View { protocol: "pbft".into(), voters: (1..=4).map(NodeId).collect(), ..View::default() };
        for id in 1..=4 {
            let is_byzantine = id > 2;
            view.nodes.insert(NodeId(id), NodeView { liveness: Liveness::Up, is_byzantine, ..NodeView::default() });
        }
        assert!(next(&view, true, Capabilities::SIMULATION, Device::Keyboard).contains("no guarantee holds"));
    }

    #[test]
    fn hint_ignores_crashed_non_member() {
        let mut view = View { voters: vec![NodeId(2), NodeId(3)], ..View::default() };
        for id in 1..=3 {
            view.nodes.insert(NodeId(id), NodeView { liveness: Liveness::Up, ..NodeView::default() });
        }
        view.nodes.get_mut(&NodeId(2)).expect("n2 is there").status.role = Role::Leader;
        let before = next(&view, true, Capabilities::SIMULATION, Device::Keyboard);
        view.nodes.get_mut(&NodeId(1)).expect("n1 is there").liveness = Liveness::Crashed;
        assert_eq!(next(&view, true, Capabilities::SIMULATION, Device::Keyboard), before);
    }
}
