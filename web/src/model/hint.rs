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
    let up = |node: &&NodeView| node.liveness == Liveness::Up;
    let leader = view.leader();
    let members = view.members();
    // Only members count: a removed node would learn nothing from a restart.
    let stopped = |paused: bool| {
        let is = |node: &NodeView| match node.liveness {
            Liveness::Crashed | Liveness::Halted => !paused,
            Liveness::Paused => paused,
            Liveness::Up | Liveness::Down => false,
        };
        let found = view.nodes.iter().find(|(id, node)| is(node) && members.contains(**id));
        found.map(|(id, _)| Stopped { node: *id, paused })
    };
    let down = stopped(false).or_else(|| stopped(true));
    // A trace file and a watched cluster take no commands, so no hint suggests one.
    let only_looks = !offers.crash;
    // A pre-vote does not count as an election while a leader exists, because its followers reject it.
    let campaigns = |role| role == Role::Candidate || role == Role::PreCandidate && leader.is_none();
    let asks = view.nodes.values().filter(up).any(|node| campaigns(node.status.role));
    let asked_for = view.clients.values().any(|client| !client.operations.is_empty());
    if let Some(violation) = ring::main_violation(view) {
        let conflict = ring::find_conflict(view);
        if let Some(liars) =
            view_model::byzantine_voters(view).filter(|it| it.too_many && !offers.past && conflict.is_none())
        {
            return liars.text;
        }
        return words::violated(&violation.property, conflict.as_ref(), violation.at == view.at, device);
    }
    if view.nodes.is_empty() {
        return words::WAITING.into();
    }
    if let Some(lacks) = view.explain_stall() {
        return words::lacks(lacks, down.filter(|down| !only_looks && !view.tabs.contains(down.node)), device);
    }
    if offers.network && ring::groups(view).len() > 1 {
        return partition_hint(view);
    }
    if let Some(liars) = view_model::byzantine_voters(view).filter(|liars| liars.too_many) {
        return liars.text;
    }
    if let Some(leader) = leader.filter(|_| only_looks) {
        return words::leader_watched(leader);
    }
    if let Some(hint) = leader.and_then(|leader| tab_hint(view, leader, down)) {
        return hint;
    }
    if view.is_bft() {
        return byzantine_hint(view, down, asked_for, offers, device);
    }
    if members.is_joint() {
        return words::joint(&members);
    }
    let has_ballots = view.protocol_name() == ProtocolName::Paxos;
    match (leader, down) {
        _ if asks && has_ballots => words::BALLOT.into(),
        (None, _) if has_ballots && down.is_none_or(|down| !down.paused) => words::BALLOT_SOON.into(),
        _ if asks && !playing => words::election_paused(device),
        _ if asks => words::ELECTION.into(),
        (None, None) => before_an_election(view, playing, device),
        (None, Some(Stopped { node, paused: true })) if view.nodes.get(&node).is_some_and(|node| view.leads(node)) => {
            words::leader_paused(node)
        }
        (None, Some(_)) => words::NO_LEADER.into(),
        (Some(leader), None) if members.voters == [leader] => words::only_voter(leader, device),
        (Some(winner), _)
            if view
                .nodes
                .get(&winner)
                .is_some_and(|node| view.role_display(node).ring != view_model::RingStyle::Crowned) =>
        {
            words::proposer(winner, device)
        }
        (Some(leader), Some(down)) => words::leader_and_stopped(leader, down, device),
        (Some(leader), None) if !asked_for => words::leader(leader, device),
        (Some(leader), None) => words::leader_and_clients(leader, device),
    }
}

fn partition_hint(view: &View) -> String {
    let new = view.leader().filter(|_| view.protocol_name() == ProtocolName::Raft && !view.tabs.roster.tabs.is_empty());
    let old = view.nodes.iter().find(|(id, node)| Some(**id) != new && view.leads(node));
    old.zip(new).map_or_else(|| words::PARTITIONED.into(), |((old, _), new)| words::two_leaders(*old, new))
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
fn byzantine_hint(view: &View, down: Option<Stopped>, asked_for: bool, offers: Capabilities, device: Device) -> String {
    let spare = view.nodes.iter().find(|(id, node)| {
        node.liveness == Liveness::Up
            && matches!(view.member_status(**id), MemberStatus::Standby | MemberStatus::Retired)
    });
    let clients = view.clients.values().chain(view.tabs.clients.values());
    let is_idle = clients.flat_map(|client| &client.operations).all(|operation| operation.completion.is_some());
    match (view.leader(), down) {
        (None, Some(_)) if !offers.past && offers.propose && is_idle => words::idle_without_leader(device),
        (None, _) => without_a_leader(view),
        (Some(_), Some(Stopped { node, paused: false })) if let Some((spare, _)) = spare.filter(|_| offers.members) => {
            words::down_and_spare(node, *spare, device)
        }
        (Some(leader), Some(down)) => words::leader_and_stopped(leader, down, device),
        (Some(leader), None) if !asked_for => words::leader(leader, device),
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
fn without_a_leader(view: &View) -> String {
    let voters = || view.voters.iter().filter_map(|voter| view.nodes.get(voter));
    let behind = |node: &NodeView| node.liveness == Liveness::Up && node.epoch() < view.epoch;
    let protocol = view.presentation();
    match (protocol.leaderless)(view) {
        Some(reason) => reason.into(),
        None if voters().any(behind) => words::epoch_begins(view.epoch),
        None if protocol.rotates => words::IN_TURN.into(),
        None => words::VIEW_CHANGE.into(),
    }
}

fn before_an_election(view: &View, playing: bool, device: Device) -> String {
    let ends = |node: &NodeView| node.status.timer.map(|timer| timer.deadline.0.saturating_sub(node.clock.mono.0));
    let up = view.nodes.iter().filter(|(_, node)| node.liveness == Liveness::Up);
    let first: Option<NodeId> = up.filter_map(|(id, node)| Some((ends(node)?, *id))).min().map(|(_, id)| id);
    match first {
        Some(first) if !playing => words::first(first, device),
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
        let led = next(&view, true, Capabilities::SIMULATION, Device::Keyboard);
        assert_ne!(before, led);
        view.nodes.get_mut(&NodeId(3)).expect("n3 is there").status.role = Role::PreCandidate;
        assert_eq!(next(&view, true, Capabilities::SIMULATION, Device::Keyboard), led, "no election is on");
        assert!(led.contains("n2") && led.ends_with("crash it (K)."));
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
        let said = next(&view, true, Capabilities::SIMULATION, Device::Keyboard);
        assert_eq!(said, words::only_voter(NodeId(1), Device::Keyboard));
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
        let two = pause(&mut view, 1);
        assert!(two.contains("needs 2 of 3") && two.contains("Resume") && !two.contains("Restart"), "{two}");
    }

    #[test]
    fn bft_hints_never_mention_elections() {
        for protocol in ["pbft", "hotstuff", "hybrid"] {
            let mut view = View { protocol: protocol.into(), voters: (1..=4).map(NodeId).collect(), ..View::default() };
            for id in 1..=4 {
                view.nodes.insert(NodeId(id), NodeView { liveness: Liveness::Up, ..NodeView::default() });
            }
            let said = |view: &View| next(view, true, Capabilities::SIMULATION, Device::Keyboard);
            let nobody_leads = if protocol == "hotstuff" { words::IN_TURN } else { words::VIEW_CHANGE };
            assert_eq!(said(&view), nobody_leads);
            view.nodes.get_mut(&NodeId(1)).expect("n1 is there").liveness = Liveness::Crashed;
            assert_eq!(said(&view), nobody_leads, "one of four may be gone");
            view.nodes.get_mut(&NodeId(2)).expect("n2 is there").liveness = Liveness::Crashed;
            assert!(said(&view).contains("3"), "a quorum is three: {}", said(&view));
            assert!(!said(&view).contains("elect") && !said(&view).contains("majority"), "{}", said(&view));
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
        let here = next(&view, false, Capabilities::SIMULATION, Device::Keyboard);
        assert!(here.contains("Durability") && !here.contains("Jump back"), "{here}");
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
        let said = next(&view, true, Capabilities::SIMULATION, Device::Keyboard);
        assert!(said.contains("n1 leads and is Byzantine") && !said.contains("make it"), "{said}");
    }

    #[test]
    fn hint_names_crashed_voter_and_standby() {
        let mut view = View { protocol: "pbft".into(), voters: (1..=4).map(NodeId).collect(), ..View::default() };
        for id in 1..=5 {
            view.nodes.insert(NodeId(id), NodeView { liveness: Liveness::Up, ..NodeView::default() });
        }
        view.nodes.get_mut(&NodeId(1)).expect("n1 is there").status.role = Role::Leader;
        view.nodes.get_mut(&NodeId(4)).expect("n4 is there").liveness = Liveness::Crashed;
        let said = next(&view, true, Capabilities::SIMULATION, Device::Keyboard);
        assert!(said.contains("n4") && said.contains("n5"), "{said}");
    }

    #[test]
    fn hint_warns_of_too_many_byzantine_nodes() {
        let mut view = View { protocol: "pbft".into(), voters: (1..=4).map(NodeId).collect(), ..View::default() };
        for id in 1..=4 {
            let lies = id > 2;
            view.nodes
                .insert(NodeId(id), NodeView { liveness: Liveness::Up, is_byzantine: lies, ..NodeView::default() });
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
