//! The text of the first screen.

use quorumscope_lab::protocols::ProtocolName;
use quorumscope_view::View;

/// Hint for a device with a mouse.
pub const CLICK_HINT: &str = "Click any server to crash or restart it.";
/// Hint for a touch screen.
pub const TAP_HINT: &str = "Tap any server to crash or restart it.";
/// Button that starts a new run without faults.
pub const START_OVER: &str = "Start over";
/// Its short form.
pub const RESET: &str = "Reset";
/// Notice that an old run has been replaced.
pub const RUN_REPLACED: &str = "A new run has started, to free memory. Any faults remain.";
/// Accessible name of the protocol buttons.
pub const PROTOCOL: &str = "Protocol";
/// Accessible names of the buttons that change the number of servers.
pub const FEWER_SERVERS: &str = "Fewer servers";
/// See [`FEWER_SERVERS`].
pub const MORE_SERVERS: &str = "More servers";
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
pub fn headline(view: &View) -> [String; 3] {
    const NUMERALS: [&str; 7] = ["Three", "Four", "Five", "Six", "Seven", "Eight", "Nine"];
    let count = view.nodes.len();
    let servers = match count.checked_sub(3).and_then(|index| NUMERALS.get(index)) {
        Some(numeral) => format!("{numeral} servers."),
        None => format!("{}.", server_count(count)),
    };
    [servers, "One log.".into(), "Try to break it.".into()]
}

/// The number of servers.
pub fn server_count(count: usize) -> String {
    format!("{count} server{}", if count == 1 { "" } else { "s" })
}

/// The error for a link with another number of servers than `counts`.
pub fn invalid_server_count(counts: &core::ops::RangeInclusive<usize>) -> String {
    format!("The link's number of servers must be from {} to {}.", counts.start(), counts.end())
}

/// Says what the picture is.
pub fn subtitle(view: &View, is_slowed: bool) -> String {
    let pace = if is_slowed { " in slow motion" } else { "" };
    format!("This is a real {} cluster, running{pace} in your browser.", view.presentation().title)
}

/// The counts of acknowledged writes and of failed safety checks.
pub fn score_line(committed: u64, violations: usize) -> String {
    let plural = |count: u64| if count == 1 { "" } else { "s" };
    let violations = violations as u64;
    format!("{committed} write{} committed, {violations} safety violation{}", plural(committed), plural(violations))
}
