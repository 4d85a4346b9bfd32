//! Text for the inspector: its labels, its formatted values and the questions that it answers.

use quorumscope_core::record::{Endpoint, Names, Progress, Role, Timer};
use quorumscope_core::types::{ClientId, LogIndex, NodeId, Time, TimeDelta};
use quorumscope_view::View;
use quorumscope_view::causes::LeaderRounds;
use quorumscope_view::members::MemberStatus;
use quorumscope_view::view_model::{self, RingStyle};

use crate::text::{format_time, join_names};

/// Shown while nothing is selected.
pub const NO_SELECTION: &str = "Click a node, a message or a log entry to see what it knows and why.";
/// Row label for the node's threat level.
pub const THREAT: &str = "[[threat]]";
/// Row label for a conviction of Byzantine behaviour.
pub const CONVICTED: &str = "[[convicted|evidence]]";
/// Row label for a Byzantine node's attacks.
pub const ATTACKS: &str = "[[attacks|Byzantine]]";
/// Row label for a conflict with other nodes' entries.
pub const CONFLICT: &str = "conflict";
/// Row label for the node's epoch.
pub const EPOCH: &str = "[[epoch]]";
/// Row label for the node's membership role, such as voter or learner.
pub const MEMBERSHIP: &str = "membership";
/// Row label for the configuration in effect at the node.
pub const MEMBERS: &str = "members";
/// Row label for a leader's last confirmed heartbeat.
pub const HEARTBEAT: &str = "[[heartbeat]]";
/// Row label for the log summary.
pub const LOG: &str = "[[log]]";
/// Row label for an edge's subscriptions.
pub const SUBSCRIPTIONS: &str = "subscribes to";
/// Row label for the entries that an edge received without their payload.
pub const OMITTED: &str = "omitted";
/// Row label for the node's latest snapshot.
pub const SNAPSHOT: &str = "[[snapshot]]";
/// Row label for the disk state.
pub const DISK: &str = "[[disk|durable]]";
/// Row label for the number of times that the node has restarted.
pub const RESTARTS: &str = "restarts";
/// Value shown for an empty list of nodes.
pub const NOBODY: &str = "nobody";
/// The heading of a node's state machine.
pub const STATE: &str = "State machine";
/// Shown for an empty state machine.
pub const EMPTY: &str = "empty";
/// The heading of a leader's table of followers.
pub const PROGRESS: &str = "Follower progress";
/// The heading of the causal chain.
pub const CAUSAL_CHAIN: &str = "Causal chain";
/// Row label for a message's sender.
pub const FROM: &str = "from";
/// Row label for a message's receiver.
pub const TO: &str = "to";
/// Row label for a message's departure time.
pub const SENT: &str = "sent";
/// Row label for a message's arrival time.
pub const ARRIVES: &str = "arrives";
/// Replaces the arrival time of a held message.
pub const HELD: &str = "held manually";
/// Shown for a message that is no longer in flight.
pub const ARRIVED: &str = "No longer in flight.";
/// Shown for a message that waits for a disk write on its sender.
pub const WAITING_FOR_DISK: &str = "Not sent yet: waiting for a disk write on the sender.";

/// Shown for a message that is sent after the cursor's time.
#[must_use]
pub fn not_sent_until(at: Time) -> String {
    format!("Not sent yet: it will be sent at {}.", format_time(at))
}
/// Row label for the nodes that have an entry.
pub const STORED_ON: &str = "stored on";
/// Row label for the nodes that have persisted an entry.
pub const DURABLE_ON: &str = "[[durable]] on";
/// Row label for the nodes that know an entry to be committed.
pub const COMMITTED_ON: &str = "known [[committed]] on";

/// Title for a selected message.
pub const MESSAGE: &str = "Message";
/// Title for a selected event.
pub const EVENT: &str = "Event";
/// Column heading for the nodes that a leader replicates to.
pub const PEER: &str = "peer";
/// Column heading for matchIndex.
pub const MATCH: &str = "matchIndex";
/// Column heading for nextIndex.
pub const NEXT: &str = "nextIndex";
/// Column heading for the time since a follower's last response.
pub const LAST_REPLY: &str = "last reply";
/// Description of a working link.
pub const LINK_OPEN: &str = "Messages pass in this direction.";
/// Description of a cut link.
pub const LINK_CUT: &str = "Cut: nothing passes in this direction.";
/// Shown if the selected log entry does not exist at the cursor.
pub const NO_ENTRY: &str = "There is no entry here at this moment.";

/// Row label for the term, view or ballot, marked as a glossary term.
#[must_use]
pub fn era_label(name: &str) -> String {
    format!("[[{name}]]")
}

/// A node's title.
#[must_use]
pub fn node_title(node: NodeId, names: &Names) -> String {
    format!("Node {node}", node = names.node(node))
}

/// Says when a node became Byzantine and when its current attacks began.
#[must_use]
pub fn attack_period(byzantine_since: Time, attack_since: Time) -> String {
    if byzantine_since == attack_since {
        format!("permanently since {}", format_time(byzantine_since))
    } else {
        format!(
            "permanently since {}; current attack since {}",
            format_time(byzantine_since),
            format_time(attack_since)
        )
    }
}

/// Lists the targets of a Byzantine node's attacks.
#[must_use]
pub fn attack_targets(targets: &[Endpoint], names: &Names) -> String {
    let list = join_names(targets.iter().map(|target| names.given_or_id(*target)), ", ");
    if list.is_empty() { String::new() } else { format!("It targets {list}.") }
}

/// A node's epoch.
#[must_use]
pub fn epoch_status(node_epoch: u64, latest_epoch: u64, is_up: bool) -> String {
    if !is_up {
        format!("not running; the latest epoch is {latest_epoch}")
    } else if node_epoch < latest_epoch {
        format!("{node_epoch}, behind the latest epoch {latest_epoch}")
    } else {
        node_epoch.to_string()
    }
}

/// A client's title.
#[must_use]
pub fn client_title(client: ClientId, names: &Names) -> String {
    format!("Client {client}", client = names.given_or_id(Endpoint::Client(client)))
}

/// An entry's title.
#[must_use]
pub fn entry_title(index: LogIndex, node: NodeId, names: &Names) -> String {
    format!("Entry {} of {node}", index.0, node = names.node(node))
}

/// A link's title.
#[must_use]
pub fn link_title(from: NodeId, to: NodeId, names: &Names) -> String {
    format!("Link {} → {to}", names.node(from), to = names.node(to))
}

/// A short summary of a log.
#[must_use]
pub fn log_summary(length: u64, base: LogIndex, commit: LogIndex, is_up: bool) -> String {
    let entries = if length == 1 { "entry" } else { "entries" };
    if is_up && base > LogIndex::ZERO {
        return format!("{length} {entries} after {}, committed through {}", base.0, commit.0);
    }
    if is_up { format!("{length} {entries}, {} committed", commit.0) } else { format!("{length} {entries} on disk") }
}

/// An edge's subscriptions: the known names, and the number of unnamed ranges.
#[must_use]
pub fn subscription_list(names: &[&str], unnamed_ranges: usize) -> String {
    let mut parts: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
    match unnamed_ranges {
        0 => {}
        1 => parts.push("1 range".to_owned()),
        _ => parts.push(format!("{unnamed_ranges} ranges")),
    }
    parts.join(", ")
}

/// How many commands in an edge's log have no body.
#[must_use]
pub fn omitted_commands(omitted: usize, commands: usize) -> String {
    if omitted == 0 {
        return "nothing".into();
    }
    format!("{omitted} of {commands} commands in its log; only their index, term and digest are stored")
}

/// A node's newest snapshot.
#[must_use]
pub fn snapshot_summary(index: LogIndex) -> String {
    format!("through entry {}", index.0)
}

/// Describes a follower's replication mode: snapshot, probing or window full. Empty for normal replication.
#[must_use]
pub fn replication_mode(progress: &Progress, held_back: u64) -> String {
    match progress.snapshot {
        Some(sent) => format!("snapshot {}, {}/{} B", sent.index.0, sent.offset, sent.total),
        None if progress.probing => "probing".into(),
        None if held_back > 0 => format!("window full, {held_back} held back"),
        None => String::new(),
    }
}

/// Formats an elapsed time in milliseconds.
#[must_use]
pub fn format_elapsed(elapsed: TimeDelta) -> String {
    format!("{:.0} ms ago", elapsed.0 as f64 / 1_000.0)
}

/// A leader's last confirmed heartbeat, on which its lease and check-quorum rely.
#[must_use]
pub fn heartbeat_status(rounds: &LeaderRounds, now: Time) -> String {
    match rounds.proven {
        Some((_, sent)) => format!("A majority acknowledged the heartbeat sent {}", format_elapsed(now - sent)),
        None => "No majority has acknowledged a recent heartbeat".into(),
    }
}

/// The heading of a state machine, with its applied index.
#[must_use]
pub fn state_heading(applied_index: LogIndex) -> String {
    format!("{} through entry {}", STATE, applied_index.0)
}

/// Formats a timer's total duration.
#[must_use]
pub fn timer_duration(timer: &Timer) -> String {
    let duration_us = timer.deadline.0.saturating_sub(timer.armed.0);
    format!("{:.0} ms, on its own clock", duration_us as f64 / 1_000.0)
}

/// Describes a disk with no pending writes.
#[must_use]
pub fn disk_synced(durable: u64) -> String {
    if durable == 0 { "synced".into() } else { format!("synced through {durable}") }
}

/// Describes a disk with pending writes.
#[must_use]
pub fn disk_writing(writes: usize, durable: u64, waiting: usize) -> String {
    let held = if waiting == 0 { String::new() } else { format!(", {waiting} waiting for the sync") };
    format!("writing ({writes}), synced through {durable}{held}")
}

/// The heading of the causal chain, with its length.
#[must_use]
pub fn chain_heading(length: usize) -> String {
    format!("{} ({length})", CAUSAL_CHAIN)
}

/// Formats the time of the event that an explanation describes.
#[must_use]
pub fn event_time(time: Time) -> String {
    format!("at {}", format_time(time))
}

/// Warns that a live node has not reported for a while.
#[must_use]
pub fn stale_node_warning(node: NodeId, since: Time, names: &Names) -> String {
    format!("{node} last reported at {}. The values below may be stale.", format_time(since), node = names.node(node))
}

/// The question about a selected event.
pub const EVENT_QUESTION: &str = "What happened?";
/// The question about a change of leader.
pub const LEADER_CHANGE_QUESTION: &str = "Why did the leader change?";
/// The question that the incident behind a leader change answers.
pub const INCIDENT_QUESTION: &str = "What did the nodes observe?";

/// The question about a node's role.
#[must_use]
pub fn role_question(view: &View, node: NodeId) -> String {
    let Some(node_view) = view.nodes.get(&node) else { return String::new() };
    let display = view.role_display(node_view);
    let membership = view.member_status(node);
    let node = view.names.node(node);
    let is_voter = matches!(membership, MemberStatus::Voter | MemberStatus::Joining | MemberStatus::Leaving);
    let is_former_or_standby = matches!(membership, MemberStatus::Standby | MemberStatus::Retired);
    if display.ring == RingStyle::Small && (is_voter || is_former_or_standby) {
        return format!("Why does {node} have no vote?");
    }
    if display.ring == RingStyle::Crossed {
        return format!("Why is {node} down?");
    }
    if display.ring == RingStyle::Unknown {
        return format!("Why is the state of {node} unknown?");
    }
    let role = view_model::status_label(display, membership);
    let article = match (display.ring, node_view.status.role) {
        (RingStyle::Paused, _) => "",
        (RingStyle::Small, _) if membership == MemberStatus::Spare => "",
        // A leader with a plain ring is described as "an old leader".
        (RingStyle::Small, Role::Observer | Role::Edge) | (RingStyle::Plain, Role::Leader) => "an ",
        _ => "a ",
    };
    format!("Why is {node} {article}{role}?")
}

/// The question about the set of voters.
#[must_use]
pub fn voters_question(view: &View) -> String {
    let names = view.names.list(&view.voters);
    format!("Why do {names} vote?")
}

/// The question of why an entry is or is not committed.
#[must_use]
pub fn commit_question(index: LogIndex, is_committed: bool) -> String {
    format!("Why is entry {}{} committed?", index.0, if is_committed { "" } else { " not" })
}

/// Explains a crash that the user caused.
#[must_use]
pub fn crashed_by_user(node: NodeId, names: &Names) -> String {
    format!("You crashed {node}. The data on its disk survives.", node = names.node(node))
}
