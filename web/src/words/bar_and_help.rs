//! Text for the top bar, the notices and the help sheet.

/// The tool bar.
pub mod bar {
    use crate::model::selection::Sheet;

    /// The page's heading, for screen readers.
    pub const TITLE: &str = "Laboratory";
    /// The page's heading for a live cluster, for screen readers.
    pub const LIVE_TITLE: &str = "Live cluster";
    /// Label of the scenario picker.
    pub const SCENARIO: &str = "Scenario";
    /// The filter's placeholder.
    pub const SEARCH: &str = "Search: figure 7, split brain, watermark …";
    /// No scenario matches the filter.
    pub const NOT_FOUND: &str = "Nothing matches. Try other words.";

    /// Heading of the lessons in the scenario picker.
    pub const LESSONS: &str = "Lessons";
    /// Heading of the challenges in the scenario picker.
    pub const CHALLENGES: &str = "Challenges";
    /// Heading of the papers' rules in the scenario picker.
    pub const PAPER_RULES: &str = "Rules in the debugger";
    /// Heading of the lessons' pages in the scenario picker.
    pub const QUESTIONS: &str = "Questions";
    /// Heading of the results that match only a part of the query.
    pub const CLOSEST_MATCHES: &str = "Closest matches";
    /// Heading of the rule switches in the scenario picker.
    pub const SWITCHES: &str = "Run without a rule";
    /// Heading of the other pages in the scenario picker.
    pub const OTHER_PAGES: &str = "Other pages";
    /// Each page's URL, title and search keywords.
    pub const PAGES: [(&str, &str, &str); 5] = [
        ("./#learn", "Learn: lessons with questions", "learn lessons tutorial course teach"),
        ("./#live", "Live: watch running nodes", "live running real nodes watch"),
        (
            "analysis.html",
            "Your logs: why did the leader change?",
            "your logs analysis etcd consul nomad vault mongodb ovn zookeeper ceph nats rabbitmq jepsen tlc",
        ),
        ("map.html", "Map: agents, zones and shards", "map agents federation zones regions shards migration"),
        ("docs/", "Docs: guides and reference", "docs documentation manual help reference glossary api"),
    ];

    /// Label of the seed field.
    pub const SEED: &str = "seed";
    /// The typed seed is invalid.
    pub const INVALID_SEED: &str = "A seed must be a whole number below 2^53; the seed was not changed.";
    /// Button that advances to the next seed.
    pub const NEXT_SEED: &str = "Try another seed";
    /// View button for the ring with the log or board.
    pub const RING_AND_TABLE: &str = "Ring and table";
    /// View button for the ring alone.
    pub const RING: &str = "Ring";
    /// View button for the sequence diagram.
    pub const LANES: &str = "Lanes";
    /// View button for the log alone.
    pub const LOG: &str = "Log";
    /// Button that lists the views.
    pub const VIEW: &str = "View";
    /// Badge beside the name of a connected live cluster.
    pub const LIVE: &str = "live";
    /// Badge for a disconnected live cluster.
    pub const OFFLINE: &str = "offline";
    /// Note on the durability of a live cluster's data.
    pub const LIVE_NOTE: &str =
        "A node's stored data survives its crash. Without a data directory, it is lost when the server stops.";
    /// Button that lists the tools in a small window.
    pub const TOOLS: &str = "Tools";
    /// Button that leads to a violated property or a failed expectation.
    pub const FAILED_CHECK: &str = "Check failed";
    /// Accessible name of the button that closes the side panel.
    pub const CLOSE_PANEL: &str = "Close the panel";

    /// The title of the side panel, and the text of the button that opens it.
    #[must_use]
    pub fn panel_title(panel: Sheet) -> &'static str {
        match panel {
            Sheet::About => "About",
            Sheet::Debugger => "Debugger",
            Sheet::Editor => "Edit",
            Sheet::Events => "Events",
            Sheet::Inspector => "Inspector",
        }
    }
}

/// Shared links.
pub mod share {
    /// Accessible name of a share link's note.
    pub const NOTE_LABEL: &str = "Note";
}

/// Temporary notices.
pub mod notice {
    use quorumscope_core::record::{Command, Names};
    use quorumscope_core::types::Time;

    /// Why a trace cannot be opened.
    pub const TRACE_TOO_LARGE: &str = "it is larger than 4 GB";
    /// The link was copied.
    pub const COPIED: &str = "Link copied. It opens this run at this moment.";
    /// The link could not be copied.
    pub const NOT_COPIED: &str = "The browser blocked clipboard access. Copy the link from the address bar.";
    /// An edit in the past has replaced the rest of the run.
    pub const FUTURE_REPLACED: &str = "The run takes a different course from here. Undo restores the original.";
    /// The link was created by a different version.
    pub const OTHER_VERSION: &str =
        "This link is from another version of Quorumscope; the run may differ from the one that was shared.";
    /// The simulation's worker did not start, or has stopped.
    pub const WORKER_FAILED: &str =
        "The simulation stopped: it failed to load or ran out of memory. Reload the page to return to this run.";
    /// The user tried to open a file while connected to a live cluster.
    pub const NO_FILES_WHILE_LIVE: &str =
        "Go to the laboratory first: files cannot be opened while you watch a live cluster.";
    /// The module that reads and writes traces cannot be fetched.
    pub const TRACE_MODULE_FAILED: &str = "The trace module could not be loaded. Check the connection and try again.";
    /// `./run` has not built the trace module yet.
    pub const TRACES_NOT_BUILT: &str = "The trace module is not built yet. Try again in a few minutes.";
    /// The browser refused to save a file.
    pub const NOT_SAVED: &str = "The browser blocked saving the file.";

    /// A trace is being opened.
    #[must_use]
    pub fn opening_file(name: &str) -> String {
        format!("Opening {name}.")
    }

    /// A trace was saved.
    #[must_use]
    pub fn trace_saved(name: &str) -> String {
        format!("Saved as {name}. Open it on this page or with quorumscope trace show.")
    }

    /// A file cannot be read.
    #[must_use]
    pub fn unreadable_file(name: &str, reason: &str) -> String {
        format!("{name} cannot be opened: {reason}.")
    }

    /// The shortcut requires a selected node.
    pub const SELECT_FIRST: &str = "Select a node first: click it, or press its number.";
    /// The shortcut would modify a read-only trace.
    pub const READ_ONLY_TRACE: &str = "This run is a recording and cannot be changed.";
    /// The live cluster does not support the shortcut's command.
    pub const COMMAND_UNSUPPORTED: &str = "This cluster does not accept that command from the page.";
    /// The URL fragment is not recognized.
    pub const UNKNOWN_ADDRESS: &str = "the URL does not refer to a known run";
    /// A link has a part that does not apply to its target.
    pub const UNKNOWN_OPTION: &str =
        "the URL has an unknown option: any link takes &lecture, and a run also &rule=NAME";
    /// Appended to an invalid-link error on page load.
    pub const OTHER_RUN_OPENED: &str = "Another run is open instead.";
    /// Appended to an invalid-link error while a run is open.
    pub const RUN_STAYS_OPEN: &str = "The current run stays open.";

    /// Joins the reason why a run cannot be opened with the sentence about its replacement.
    #[must_use]
    pub fn with_fallback(reason: &str, replacement: &str) -> String {
        let mut letters = reason.chars();
        let first = letters.next().map(|letter| String::from(letter.to_ascii_uppercase())).unwrap_or_default();
        let full_stop = if reason.ends_with(['.', '?']) { "" } else { "." };
        format!("{first}{}{full_stop} {replacement}", letters.as_str())
    }

    /// A step of the scenario was skipped.
    #[must_use]
    pub fn step_skipped(at: Time, reason: &str) -> String {
        format!("Skipped the scenario's step at {}: {reason}.", crate::words::marks::format_micros(at.0 as f64))
    }

    /// A command was applied to a live cluster while the cursor is in the past.
    #[must_use]
    pub fn command_applied_now(command: &Command, cursor_us: f64, names: &Names) -> String {
        format!(
            "{} now; you are looking at {}.",
            command_applied(command, names),
            crate::words::marks::format_micros(cursor_us)
        )
    }

    /// A command was applied to a live cluster while the view replays an earlier episode.
    #[must_use]
    pub fn command_applied_during_replay(command: &Command, names: &Names) -> String {
        format!("{}. You will see it after the slow motion.", command_applied(command, names))
    }

    fn command_applied(command: &Command, names: &Names) -> String {
        let (subject, predicate) = match command {
            Command::Crash(node) => (names.node(*node), "was crashed"),
            Command::Restart(node) => (names.node(*node), "was restarted"),
            Command::Pause(node) => (names.node(*node), "was paused"),
            Command::Resume(node) => (names.node(*node), "was resumed"),
            Command::Timeout(node) => (names.node(*node), "was timed out"),
            Command::Propose { .. } => ("The cluster".into(), "received the request"),
            _ => ("The action".into(), "was applied"),
        };
        format!("{subject} {predicate}")
    }

    /// The connection to the live cluster was lost.
    pub const DISCONNECTED: &str =
        "The connection to the live cluster was lost. The recording so far is still available.";
}

/// The help sheet.
pub mod help {
    /// Heading of the symbol legend.
    pub const SYMBOLS_TITLE: &str = "Symbols";
    /// Each symbol and its meaning.
    pub const SYMBOLS: [(&str, &str); 28] = [
        ("△ on the timeline", "a node asks for votes; red with an exclamation mark: a check failed"),
        ("♛", "a node becomes leader"),
        ("● green", "an entry is committed"),
        ("✕ red", "a node crashed; in the cluster view, a message was lost"),
        ("↻", "a node restarted"),
        ("⇄  ↩", "a replica switches to PBFT, or back to two rounds"),
        ("⚑", "a new epoch begins: the voters change"),
        ("▤  →  ⤓", "a snapshot is taken, sent, or installed"),
        ("squiggle", "another intervention: a pause, a cut link, a held message, a network change, a reconfiguration"),
        ("‖", "records are missing here"),
        ("arc around a node", "the time until its timer runs out"),
        (
            "seats beside a node",
            "the votes that it has counted: solid if received, pale if in flight, crossed if rejected",
        ),
        ("small ring", "a learner; with an eye, an observer; dotted, not a member"),
        ("+ − at a node", "during a membership change: votes only in the new (+) or old (−) configuration"),
        ("E at a node", "an edge: it holds the part of the state that it subscribes to"),
        ("striped entry", "a command that an edge does not store: only its index, term and digest"),
        ("grey block in a log", "a snapshot, with the state that it contains; dashed: in transit"),
        ("horned mask", "a Byzantine node; on the timeline, an attack starts or changes"),
        ("≠ at a node", "honest nodes committed different entries; the label shows this node's entry"),
        ("square seat, ≠ seat", "the primary's pre-prepare, which counts; a vote for another request, which does not"),
        ("§ at a node", "convicted: the cluster has decided that it lied"),
        ("bars at a node", "its threat level, from none to critical"),
        ("platter at a node", "the node is writing to its disk"),
        ("box around nodes", "a side of a partition: solid if it holds a quorum, dashed if not"),
        ("dotted ring, bars", "the node is paused"),
        ("log entry", "solid: committed. Dashed: on disk, not known to be committed. Hollow: not on disk yet"),
        ("underlined entry", "matchIndex: the last entry that the leader knows the follower to have stored"),
        ("bar between entries", "nextIndex: the next entry that the leader will send to that follower"),
    ];
    /// Heading of the message legend.
    pub const MESSAGES_TITLE: &str = "Messages";
    /// Each appearance of a message and its meaning.
    pub const MESSAGES: [(&str, &str); 6] = [
        ("Commit x=3", "a message, with the request that it is about"),
        ("Prepare ×15", "a bundle: 15 messages of one kind on one link"),
        ("✓  ✕ in a pill", "a response that accepts, or rejects"),
        ("dot on an arrow", "a message without space for its name; select it to see the name"),
        ("small hollow dot", "a heartbeat, a status report, or a request for missing data"),
        ("dotted outline", "the message is held"),
    ];
}
