//! Text for a live cluster: connecting, what to try, browser tabs, and warnings about stale or missing records.

use quorumscope_core::record::{Endpoint, Names};
use quorumscope_core::types::{Time, TimeDelta};
use quorumscope_lab::protocols::ProtocolName;

use super::model::{PeriodKind, SlowMotionPeriod};
use crate::text::format_time;

/// Heading of the connection page.
pub const TITLE: &str = "Watch a real cluster";
/// Introduction to the live view.
pub const INTRODUCTION: &str = "The laboratory simulates its nodes. Here, real nodes run on your machine, and the page shows what they report. Crash one or cut a link, and see why the leader changed.";
/// The first setup step.
pub const START: &str = "Start three nodes";
/// The command that starts the nodes.
pub const COMMAND: &str = "quorumscope serve";
/// An alternative way to start the nodes.
pub const START_ALTERNATIVE: &str =
    "In the repository, ./run does the same. If either one is serving this page, its nodes are already running.";
/// The second setup step, which also labels the link field.
pub const PASTE: &str = "Paste the link that it prints after “live cluster”";
/// The field's placeholder.
pub const LINK_PLACEHOLDER: &str = "http://127.0.0.1:8080/#live=…&token=…";
/// Opens the link.
pub const JOIN: &str = "Join";
/// Explains why the link is required.
pub const TOKEN_NOTE: &str = "The link contains a token that lets you crash nodes, so the server never sends it to a page. This tab remembers it until you close the tab.";
/// Error for pasted text that is not a live cluster link.
pub const INVALID_LINK: &str =
    "This is not a live cluster link. Copy the entire link, from http to the end of the token.";
/// Error for a link without a token.
pub const NO_TOKEN: &str = "The link has no token. Copy the entire link, from http to the end of the token.";
/// The link to the manual.
pub const OWN_NODES: &str = "Watch nodes that you run yourself";
/// The link to the laboratory.
pub const SIMULATE: &str = "Simulate a cluster instead";
/// The relay did not accept a connection.
pub const NO_RESPONSE: &str = "No cluster responds at this address. Start one, and open the link that it prints.";

/// Formats the relay's reason for rejecting the connection.
#[must_use]
pub fn connection_rejected(reason: &str) -> String {
    format!("The cluster rejected the connection: {reason}.")
}

/// The connection has ended.
#[must_use]
pub fn connection_ended(last: Time) -> String {
    format!("The connection ended at {}. You can still rewind through the recording.", format_time(last))
}

/// The page has lost the relay, and is trying to reach it again.
#[must_use]
pub fn reconnecting(last: Time) -> String {
    format!("The connection to the relay was lost at {}. The page is reconnecting.", format_time(last))
}

/// The page cannot send a command.
pub const NOT_CONNECTED: &str = "The command was not sent, because the page is reconnecting to the relay.";
/// The relay shows a cluster other than the recorded one.
pub const OTHER_CLUSTER: &str = "The relay now shows another cluster; reload the page to watch it.";
/// The status and the warning while the relay knows no cluster.
pub const WAITING: &str = "Waiting";
/// See [`WAITING`].
pub const NO_NODES: &str = "No node has reported to the relay since it started, so their present state is unknown.";
/// The status while the page has no connection.
pub const RECONNECTING: &str = "Reconnecting";

/// The status of a view whose records arrive late.
#[must_use]
pub fn lag(seconds: u64) -> String {
    format!("{seconds}\u{a0}s behind")
}

/// How far back the page's recording of a live cluster reaches, and how far without a gap.
#[must_use]
pub fn history_length(seconds: u64, unbroken_seconds: Option<u64>) -> String {
    let format = |seconds| if seconds < 600 { format!("{seconds} s") } else { format!("{} min", seconds / 60) };
    match unbroken_seconds {
        Some(unbroken) => format!("History: {}, the last {} unbroken.", format(seconds), format(unbroken)),
        None => format!("History: {}.", format(seconds)),
    }
}

/// Warning shown while the cursor is in a gap in the records.
#[must_use]
pub fn gap_warning((from, to): (Time, Time)) -> String {
    format!(
        "Records from {} to {} are missing, so values may not have been updated since {0}.",
        format_time(from),
        format_time(to)
    )
}

/// The view replays a period.
pub const SLOW_MOTION: &str = "Slow motion";
/// The view is behind the cluster.
pub const CATCHING_UP: &str = "Catching up";
/// The view is as fast as the cluster.
pub const REAL_TIME: &str = "Real time";
/// The user has paused or rewound the view.
pub const RECORDING: &str = "History";
/// Requests arrive too fast to replay them all.
pub const SAMPLING: &str = "Only a sample of requests is slowed.";
/// Stops the demo client.
pub const STOP_WRITES: &str = "Stop writes";
/// Starts the demo client.
pub const START_WRITES: &str = "Start writes";

/// States the real duration of a period that is shown in slow motion.
#[must_use]
pub fn real_duration(period: &SlowMotionPeriod, protocol: ProtocolName, names: &Names) -> String {
    /// A longer operation does not fit on a phone.
    const MAX_CHARS: usize = 24;
    let subject = match &period.kind {
        PeriodKind::LeaderChange(Some(leader)) if !matches!(protocol, ProtocolName::Pbft | ProtocolName::HotStuff) => {
            format!("The election of {leader}", leader = names.node(*leader))
        }
        PeriodKind::LeaderChange(_) => "The view change".into(),
        PeriodKind::Snapshot(node) => format!("The snapshot transfer to {node}", node = names.node(*node)),
        PeriodKind::Request(Some(operation)) if operation.to_string().chars().count() <= MAX_CHARS => {
            format!("“{operation}”")
        }
        PeriodKind::Request(_) => "This request".into(),
    };
    let Some(TimeDelta(micros)) = period.duration else { return format!("{subject}.") };
    match micros {
        ..1_000 => format!("{subject} took {micros}\u{a0}µs."),
        1_000..1_000_000 => format!("{subject} took {:.1}\u{a0}ms.", micros as f64 / 1e3),
        _ => format!("{subject} took {:.1}\u{a0}s.", micros as f64 / 1e6),
    }
}

/// Suggestion for a cluster that accepts requests from the page.
pub const TRY_WRITE: &str = "Set a key in the Inspector, then read it back through another node.";
/// Suggestion for a cluster whose links the page can cut.
pub const TRY_PARTITION: &str = "Select a node to start a [[partition]], write again, and then heal it.";
/// Suggestion for a cluster to which the page cannot write.
pub const TRY_OUTSIDE: &str = "This page cannot write. Use the cluster's own client, or stop a node's process.";

/// Suggestion for a cluster whose nodes the page can crash.
#[must_use]
pub fn crash_suggestion(protocol: ProtocolName) -> &'static str {
    match protocol {
        ProtocolName::Raft => {
            "Crash the [[leader]]. Once their [[timers|election timeout]] run out, the others elect a new one."
        }
        ProtocolName::Paxos => "Crash the [[leader]]. Another node takes over with a higher [[ballot]].",
        ProtocolName::Pbft => {
            "Crash the primary, then write. The request times out, and the backups change the [[view]]."
        }
        ProtocolName::HotStuff => "Crash a replica, then write. The others skip each [[view]] that it would lead.",
        ProtocolName::Hybrid => "Crash the [[leader]], then write. The others move on to the next leader.",
    }
}

/// The projector's caption until the seats of a class are full.
pub const SCAN_PROMPT: &str = "Scan the code to join the cluster with your phone.";
/// The legend of the badge on a node that runs in a browser.
pub const TAB: &str = "browser tab";
/// The name of the page's own client in a class.
pub const PRESENTER: &str = "Presenter";
/// The accessible name of the list of requests.
pub const REQUESTS: &str = "Latest requests";
/// The column headings of the table of rejections.
pub const REJECTION_COLUMNS: [&str; 3] = ["Rejected", "by", "because"];

/// Lists the nodes and clients that have rejected something.
#[must_use]
pub fn endpoint_list(endpoints: &[Endpoint], names: &Names) -> String {
    /// The honest replicas of a class of seven all fit.
    const MAX_LISTED: usize = 6;
    let name = |endpoint: &Endpoint| match endpoint {
        Endpoint::Node(_) => names.endpoint(*endpoint),
        Endpoint::Client(_) => format!("client {}", names.endpoint(*endpoint)),
    };
    let listed = endpoints.iter().take(MAX_LISTED).map(name).collect::<Vec<_>>().join(", ");
    if endpoints.len() > MAX_LISTED { format!("{listed} and {} more", endpoints.len() - MAX_LISTED) } else { listed }
}

/// Adds the number of browser tabs to a cluster's name.
#[must_use]
pub fn name_with_tab_count(name: &str, tabs: usize) -> String {
    match tabs {
        0 => name.into(),
        1 => format!("{name} and 1 tab"),
        _ => format!("{name} and {tabs} tabs"),
    }
}
