//! The text of the first screen.

use quorumscope_core::quorum::{ByzantineQuorum, majority};
use quorumscope_core::record::Role;
use quorumscope_core::types::{NodeId, Term};
use quorumscope_lab::presentation::view_model;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::view::{Liveness, View};

/// Hint for a device with a mouse.
pub const CLICK_HINT: &str = "Click any server to crash or restart it.";
/// Hint for a touch screen.
pub const TAP_HINT: &str = "Tap any server to crash or restart it.";
/// Button that partitions the network.
pub const CUT: &str = "Cut the network";
/// Button that ends the partition.
pub const HEAL: &str = "Heal the network";
/// Button that restarts all stopped nodes.
pub const RESTART: &str = "Restart all";
/// Button that makes a node Byzantine.
pub const MAKE_BYZANTINE: &str = "Make a server lie";
/// Button that makes a second node Byzantine.
pub const MAKE_SECOND_BYZANTINE: &str = "Make another lie";
/// Notice that an old run has been replaced.
pub const RUN_REPLACED: &str = "A new run has started, to free memory. Any faults remain.";
/// Accessible name of the protocol buttons.
pub const PROTOCOL: &str = "Protocol";
/// Accessible name of the links.
pub const NEXT_STEPS: &str = "Next steps";

/// The links to the rest of the site: URL, title and description.
pub const LINKS: [(&str, &str, &str); 4] = [
    ("#learn", "Learn", "how it works, step by step"),
    ("#challenges", "Challenges", "be the network, or the traitor"),
    ("#laboratory", "Laboratory", "inspect and edit a run"),
    ("docs/explanation/raft.html", "How Raft works", "an article with live figures"),
];

/// The lines of the headline.
pub fn headline(view: &View) -> [&'static str; 3] {
    [if view.nodes.len() == 4 { "Four servers." } else { "Five servers." }, "One log.", "Try to break it."]
}

/// Says what the picture is.
pub fn subtitle(view: &View, is_slowed: bool) -> String {
    let pace = if is_slowed { " in slow motion" } else { "" };
    format!("This is a real {} cluster, running{pace} in your browser.", view.presentation().title)
}

/// The protocol's word for its leader.
fn leader_title(view: &View) -> &'static str {
    view_model::role_display(view.protocol_name(), Liveness::Up, Role::Leader).text
}

/// The size of a quorum: `3 of 5`.
fn quorum_size(view: &View) -> String {
    let nodes = view.nodes.len();
    let needed =
        if view.is_bft() { ByzantineQuorum::new(&view.voters, false).needed() } else { majority(nodes as u32) };
    format!("{needed} of {nodes}")
}

/// The main button.
pub fn crash_leader_label(view: &View) -> String {
    format!("Crash the {}", leader_title(view))
}

/// The counts of acknowledged writes and of failed safety checks.
pub fn score_line(committed: u64, violations: usize) -> String {
    let plural = |count: u64| if count == 1 { "" } else { "s" };
    let violations = violations as u64;
    format!("{committed} write{} committed, {violations} safety violation{}", plural(committed), plural(violations))
}

/// Names the leader, for screen readers.
pub fn leader_status(view: &View) -> String {
    match view.leader() {
        Some(node) => format!("{node} is the {}.", leader_title(view)),
        None => format!("No {}.", leader_title(view)),
    }
}

/// Narrates a property violation.
pub fn property_violated(property: &str) -> String {
    format!("{property} is violated.")
}

/// Narrates the start of an attack.
pub fn attack_started(node: NodeId, victim: NodeId) -> String {
    format!("{node} now lies: it sends clients false replies, and runs a second copy of itself for {victim}.")
}

/// Warns that more nodes are Byzantine than the protocol tolerates.
pub fn too_many_byzantine(byzantine_count: usize, nodes: usize) -> String {
    format!("{byzantine_count} of {nodes} servers lie. That is too many, so no guarantee holds.")
}

/// Explains why nothing commits.
pub fn no_quorum(view: &View) -> String {
    format!("A commit needs {} servers, and too few can reach each other. Writes wait.", quorum_size(view))
}

/// Narrates an election.
pub fn election_started(view: &View, candidate: NodeId) -> String {
    let request = if view.protocol_name() == ProtocolName::Paxos { "promises" } else { "votes" };
    format!("{candidate} has timed out and asks for {request}. It needs {}.", quorum_size(view))
}

/// Explains how the protocol replaces its leader.
pub fn no_leader(view: &View) -> &'static str {
    match view.protocol_name() {
        ProtocolName::Raft | ProtocolName::Paxos => {
            "There is no leader. Each ring is a timeout, and the first server to run out campaigns."
        }
        ProtocolName::Pbft | ProtocolName::Hybrid => {
            "There is no primary. When a request has waited too long, the backups change the view."
        }
        ProtocolName::HotStuff => "The leader changes with each view. If a leader fails, its view times out.",
    }
}

/// Describes a leader in a minority.
pub fn leader_in_minority(view: &View, node: NodeId) -> String {
    format!(
        "{node} still acts as the {}, but it cannot reach {} servers, so it cannot commit.",
        leader_title(view),
        quorum_size(view)
    )
}

/// Describes a stale leader and its successor, which leads `term`.
pub fn two_leaders(view: &View, old_leader: NodeId, new_leader: NodeId, term: Term) -> String {
    let term = super::stage::term_name(view, term);
    format!(
        "{old_leader} and {new_leader} both act as {}. {old_leader} has missed {term}, so it cannot commit new writes.",
        leader_title(view)
    )
}

/// Narrates that a stale leader has learned of `term`.
pub fn stepped_down(view: &View, node: NodeId, term: Term) -> String {
    format!(
        "{node} has moved on to {}, and has stepped down as {}.",
        super::stage::term_name(view, term),
        leader_title(view)
    )
}

/// Narrates the removal of an uncommitted entry.
pub fn entry_replaced(node: NodeId, value: &str, term: Term) -> String {
    format!("{node}’s entry {value} from term {} was never committed. The leader’s log has replaced it.", term.0)
}

/// Narrates the response to a write.
pub fn write_acknowledged(client: &str, value: &str) -> String {
    format!("{client}’s write {value} is committed, and {client} knows it.")
}

/// Describes a write that waits after a change of leader.
pub fn write_retried(view: &View, client: &str, value: &str, node: NodeId) -> String {
    format!("{node} is the {}. {client} retries {value} until a response arrives.", leader_title(view))
}

/// Describes a write in progress, and when it commits.
pub fn write_replicating(view: &View, client: &str, value: &str) -> String {
    let condition = match view.protocol_name() {
        ProtocolName::Raft | ProtocolName::Paxos => "servers have stored it",
        ProtocolName::Pbft | ProtocolName::Hybrid => "servers have voted for it twice",
        ProtocolName::HotStuff => "servers have voted for its block and for the next two",
    };
    format!("{client} writes {value}. It commits once {} {condition}.", quorum_size(view))
}
