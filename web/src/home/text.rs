//! The text of the first screen.

use quorumscope_core::record::Role;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::state::Liveness;
use quorumscope_view::{View, view_model};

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
/// Button that crashes a node until it needs a snapshot.
pub const LEAVE_BEHIND: &str = "Leave a server behind";
/// Button that starts a new run without faults.
pub const START_OVER: &str = "Start over";
/// Notice that an old run has been replaced.
pub const RUN_REPLACED: &str = "A new run has started, to free memory. Any faults remain.";
/// Notice that a server will turn Byzantine after the repairs.
pub const LIE_PENDING: &str = "The lie begins once the cluster has recovered.";
/// Accessible name of the protocol buttons.
pub const PROTOCOL: &str = "Protocol";
/// Accessible name of the links.
pub const NEXT_STEPS: &str = "Next steps";

/// The links to the rest of the site: URL, title and description. The last one leads to the article on `protocol`.
pub fn links(protocol: ProtocolName) -> [(&'static str, &'static str, &'static str); 4] {
    let (article_url, article_title) = match protocol {
        ProtocolName::Raft => ("docs/explanation/raft.html", "How Raft works"),
        ProtocolName::Paxos => ("docs/explanation/paxos.html", "How Paxos works"),
        ProtocolName::Pbft => ("docs/explanation/pbft.html", "How PBFT works"),
        ProtocolName::HotStuff => ("docs/explanation/hotstuff.html", "How HotStuff works"),
        ProtocolName::Hybrid => ("docs/explanation/hybrid.html", "How the hybrid works"),
    };
    [
        ("#learn", "Learn", "how it works, step by step"),
        ("#challenges", "Challenges", "be the network, or the traitor"),
        ("#laboratory", "Laboratory", "inspect and edit a run"),
        (article_url, article_title, "an article with live figures"),
    ]
}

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

/// The main button.
pub fn crash_leader_label(view: &View) -> String {
    format!("Crash the {}", leader_title(view))
}

/// The button that makes one more node Byzantine.
pub fn lie_label(view: &View) -> String {
    if view.nodes.values().any(|node| node.is_byzantine) {
        return "Make a second server lie".into();
    }
    if view.presentation().rotates_leaders {
        "Make a server lie".into()
    } else {
        format!("Make the {} lie", leader_title(view))
    }
}

/// The counts of acknowledged writes and of failed safety checks.
pub fn score_line(committed: u64, violations: usize) -> String {
    let plural = |count: u64| if count == 1 { "" } else { "s" };
    let violations = violations as u64;
    format!("{committed} write{} committed, {violations} safety violation{}", plural(committed), plural(violations))
}
