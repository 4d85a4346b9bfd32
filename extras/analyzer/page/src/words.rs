//! The page's static text. Descriptions of findings come from the `Analysis` itself.

use quorumscope_analysis::{
    Analysis, Axis, Cause, Check, Ending, Leadership, MarkKind, Offset, Span, SpanKind, Timestamp, report, time,
};
use quorumscope_lab::text::pluralize;

pub const TITLE: &str = "Log analysis";
pub const LIVE: &str = "Live";
/// The bar's labels, for a narrow and for a wide window.
pub const OPEN: (&str, &str) = ("Open", "Open files");
pub const PASTE: (&str, &str) = ("Paste", "Paste lines");
pub const CONTINUE: (&str, &str) = ("Continue", "Continue in the laboratory");
pub const CONTINUE_HINT: &str = "Simulate this cluster from the cursor onwards, in a new tab";

pub const WELCOME_HEADING: &str = "Why did the leader change?";
pub const INTRODUCTION: &str =
    "Open the logs of your cluster's members to see who was leader, why the leader changed, or why there is none.";
pub const DROP: &str = "Drop files or folders anywhere on this page";
pub const CHOOSE_FILES: &str = "Choose files";
pub const CHOOSE_DIRECTORY: &str = "Choose a folder";
pub const EXAMPLE: &str = "Open an example";
pub const PASTE_HERE: &str = "Paste log lines";
pub const OR_PASTE_HERE: &str = "Or paste log lines";
pub const PASTE_HINT: &str = "A few lines from one member are enough to start.";
/// The file name given to pasted lines.
pub const PASTED_FILE_NAME: &str = "pasted";
pub const ANALYZE_PASTED: &str = "Analyze the lines";
pub const ANALYZE_AS_NEW: &str = "Start a new analysis";
pub const ANALYZE_SHORTCUT: &str = "Ctrl+Enter";
pub const ADD_PASTED: &str = "Add to this analysis";
pub const MANUAL: &str = "How to collect and read logs";
pub const PRIVACY_NOTE: &str =
    "Your browser reads the files and keeps a copy until you tell it to forget them. Nothing is uploaded.";
pub const FILES_STORED: &str = "This browser keeps a copy of the files, so a reload opens them again.";
pub const FILES_NOT_STORED: &str = "This browser keeps no copy of the files. A reload closes this analysis.";
pub const FORGET: &str = "Forget them";
pub const FORMATS: [(&str, &str); 6] = [
    (
        "Server logs",
        "etcd, Consul, Nomad, Vault, MongoDB, ZooKeeper, ovsdb-server, Ceph monitors, NATS JetStream and RabbitMQ: \
         text or JSON, from journald or Kubernetes, or gzip",
    ),
    ("Histories", "Jepsen and Porcupine, checked for linearizability"),
    ("Counterexamples", "TLC and ITF (Quint, Apalache), state by state"),
    ("Traces", "etcd-io/raft, CCF, ShiViz and OTLP/JSON"),
    ("Journals", "quorumscope test runs of your own nodes"),
    ("Analyses", "saved here, or by quorumscope analyze and watch"),
];

pub const CLOSE: &str = "Close";
pub const CANCEL: &str = "Cancel";
pub const READING: &str = "Reading";
pub const NOTICE: &str = "Notice";
pub const UNSUPPORTED_FORMAT: &str = "The files are not in a supported format. Choose a log, a history or a trace.";
pub const OFFLINE: &str = "The server is not responding. The page shows the last analysis and keeps retrying.";
pub const FOREIGN_ORIGIN: &str =
    "This page can only open files from its own server. Download the file and drop it here.";
pub const TRANSFER_FAILED: &str = "The browser could not transfer the files from the laboratory. Drop them here again.";
pub const OPEN_IN_LABORATORY: &str = "Open it in the laboratory.";

pub const FINDINGS: &str = "Findings";
pub const PROBLEMS: &str = "Problems with the input";
pub const VIOLATIONS: &str = "Violations";
pub const LEADERS: &str = "Leaders, and why each stopped";
pub const NO_LEADER: &str = "Why is there no leader?";
pub const IMPAIRMENTS: &str = "Findings about members";
pub const WARNINGS: &str = "Warnings and errors";
pub const OTHER_WARNINGS: &str = "Other warnings and errors";
pub const NEARBY_LINES: &str = "Other warnings and errors around that time";
pub const NEXT_STEP: &str = "Next: ";
pub const HOW_TO_CONFIRM: &str = "How to confirm";
pub const CHECKS: &str = "Checks";
pub const MISSING: &str = "Missing information";
pub const CLOCKS: &str = "Clocks";
pub const ADD_FILES: &str = "Add files";
pub const NEXT: &str = "Next step: ";
pub const CAUSE_LINES: &str = "Lines that show the cause";
pub const ELECTION_LINES: &str = "Lines that show the election";
pub const QUOTED_LINES: &str = "Input lines";
pub const STILL_LEADS: &str = "The input shows no end of this leadership.";
pub const EARLIER: &str = "Earlier";
pub const LATER: &str = "Later";

pub const PICTURE: &str = "Lanes over time";
pub const LANES: &str = "Lanes";
pub const LEGEND: &str = "Legend";
pub const TOOLS: &str = "Files";
pub const TIMELINE: &str = "Timeline";
pub const CURSOR: &str = "Time";
pub const SLOW: &str = "slow";
pub const NORMAL: &str = "normal";
pub const FAST: &str = "fast";
pub const CAUSE: &str = "cause";
pub const SYSTEM: &str = "system";
pub const MESSAGE: &str = "message";
pub const CONTRADICTION: &str = "contradiction";
pub const LOST: &str = "lost";
pub const STDERR: &str = "stderr";
pub const VIOLATION: &str = "violation";
pub const ZOOM_IN: &str = "Zoom in";
pub const ZOOM_OUT: &str = "Zoom out";
pub const FIT: &str = "Show all";
pub const STATE: &str = "State at the cursor";
pub const EVENTS: &str = "Events near the cursor";
pub const NO_EVENTS: &str = "This analysis has no events.";
pub const CHANGED: &str = " (changed)";
pub const IDLE: &str = "Nothing is in progress.";

const DAY_US: u64 = 86_400_000_000;

pub fn and_more(count: usize) -> String {
    format!("and {count} more")
}

pub fn reading_progress(done: f64, total: f64) -> String {
    if total < 1e6 { format!("{READING}…") } else { format!("{READING} {:.0} of {:.0} MB", done / 1e6, total / 1e6) }
}

pub fn trace_notice(name: &str) -> String {
    format!("{name} is a Quorumscope trace. ")
}

pub fn too_many_files(max_files: u32) -> String {
    format!("Too many files (more than {max_files}). Choose the folder that contains the logs.")
}

pub fn read_error(reason: &str) -> String {
    format!("The browser could not read the files ({reason}). Try again, or run quorumscope analyze on them.")
}

pub fn fetch_error(address: &str, reason: &str) -> String {
    format!("Could not fetch {address} ({reason}). Check that the server is running, then reload the page.")
}

pub fn what_if_error(reason: &str) -> String {
    format!("The laboratory cannot continue from here: {}.", reason.trim_end_matches('.'))
}

/// Summarizes the findings in one line.
pub fn headline(analysis: &Analysis) -> String {
    let verdict = report::check_summary(analysis);
    if !verdict.is_empty() {
        // The list of checks has the reasons.
        let first_sentences = verdict.iter().filter_map(|sentences| sentences.split(". ").next());
        return first_sentences.map(|sentence| sentence.trim_end_matches('.')).collect::<Vec<_>>().join(". ");
    }
    if let Some(leaderless) = &analysis.leaderless {
        return leaderless.explanation.split(": ").next().unwrap_or_default().to_owned();
    }
    match analysis.impairments.first() {
        Some(_) if analysis.leaders.is_empty() => "A member reports a problem".into(),
        None if report::is_summary_only(analysis) => WARNINGS.into(),
        _ => report::leader_count(analysis),
    }
}

pub fn group_count(count: usize) -> String {
    format!("{} in these logs", pluralize(count, "group"))
}

pub fn group_label(analysis: &Analysis) -> String {
    format!("{}: {}", analysis.group, headline(analysis))
}

/// Describes the input formats and the time range that they cover.
pub fn input_summary(analysis: &Analysis) -> String {
    let formats = analysis.formats.join(", ");
    let length = format_length(analysis.axis, analysis.begin, analysis.end);
    match analysis.axis {
        Axis::Wall => format!("{formats} · {length} from {} UTC", time::format(analysis.axis, analysis.begin)),
        Axis::Elapsed | Axis::Step => format!("{formats} · {length}"),
    }
}

pub fn format_length(axis: Axis, from: Timestamp, until: Timestamp) -> String {
    match axis {
        Axis::Step => pluralize(until.abs_diff(from) as usize, "step"),
        Axis::Wall | Axis::Elapsed => time::format_duration(until.saturating_sub(from)),
    }
}

/// Formats a time, omitting the date if the analysis is shorter than a day.
pub fn format_time(analysis: &Analysis, at: Timestamp) -> String {
    let is_short = analysis.axis == Axis::Wall && analysis.end.abs_diff(analysis.begin) < DAY_US;
    if is_short { time::format_time_of_day(at) } else { time::format(analysis.axis, at) }
}

/// Formats the time at which a value was last reported, if that is before the cursor. Logs report an index only
/// occasionally.
pub fn reported_at(analysis: &Analysis, at: Timestamp, cursor: Timestamp) -> Option<String> {
    if analysis.axis == Axis::Step || at >= cursor {
        return None;
    }
    Some(format!(" at {}", format_time(analysis, at)))
}

pub fn leadership_period(analysis: &Analysis, leadership: &Leadership) -> String {
    let Leadership { from, until, .. } = *leadership;
    if !report::has_known_start(analysis, leadership) {
        return format!("by {}", format_time(analysis, from));
    }
    format!("{} for {}", format_time(analysis, from), format_length(analysis.axis, from, until.unwrap_or(analysis.end)))
}

pub fn term_label(term: u64) -> String {
    format!("term {term}")
}

pub fn cause_label(ending: &Ending) -> String {
    match ending.cause {
        Cause::Unknown => "cause unknown".into(),
        cause if ending.is_confirmed => cause.name().into(),
        cause => format!("probably {}", cause.name()),
    }
}

pub fn cause_counts(causes: &[(Cause, usize)]) -> String {
    causes.iter().map(|(cause, occurrences)| format!("{occurrences} × {}", cause.name())).collect::<Vec<_>>().join(", ")
}

pub fn page_range(first: usize, last: usize, total: usize) -> String {
    format!("{first} to {last} of {total}")
}

pub fn verdict_label(check: &Check) -> &'static str {
    match check.holds {
        Some(true) => "holds",
        Some(false) => "violated",
        None => "undecided",
    }
}

pub fn clock_offset(name: &str, clock: Offset) -> String {
    let direction = if clock.ahead_us < 0 { "behind" } else { "ahead" };
    let amount = time::format_duration(clock.ahead_us.saturating_abs());
    let uncertainty = time::format_duration(clock.uncertainty_us);
    match (clock.ahead_us, clock.uncertainty_us) {
        (0, 0) => format!("{name}: no offset"),
        (0, _) => format!("{name}: no offset, ± {uncertainty}"),
        _ => format!("{name}: {amount} {direction}, ± {uncertainty}"),
    }
}

pub fn file_count(count: usize) -> String {
    pluralize(count, "file")
}

pub fn hidden_lanes(lanes: usize) -> String {
    format!("{} not shown; zoom in or pan", pluralize(lanes, "lane"))
}

pub fn with_merged_count(text: &str, count: usize) -> String {
    if count > 1 { format!("{text} ({})", and_more(count - 1)) } else { text.into() }
}

pub fn message_label(text: &str, from: &str, to: &str) -> String {
    format!("{from} → {to}: {text}")
}

pub fn span_kind_name(kind: SpanKind) -> &'static str {
    match kind {
        SpanKind::Follower => "follower",
        SpanKind::PreCandidate => "pre-candidate",
        SpanKind::Candidate => "candidate",
        SpanKind::Leader => "leader",
        SpanKind::Down => "down",
        SpanKind::Unknown => "unknown",
        SpanKind::Fault => "fault",
        SpanKind::Done => "succeeded",
        SpanKind::Failed => "failed",
        SpanKind::Indefinite => "outcome unknown",
    }
}

pub fn span_label(span: &Span) -> String {
    match (span.text.as_str(), span.term) {
        ("", Some(number)) => format!("{}, {}", span_kind_name(span.kind), term_label(number)),
        ("", None) => span_kind_name(span.kind).into(),
        (text, _) if matches!(span.kind, SpanKind::Fault | SpanKind::Done) => text.into(),
        (text, _) => format!("{text} ({})", span_kind_name(span.kind)),
    }
}

pub fn mark_kind_name(kind: MarkKind) -> &'static str {
    match kind {
        MarkKind::Process => "start or stop",
        MarkKind::Election => "election",
        MarkKind::Contact => "connection",
        MarkKind::Slow => "slow",
        MarkKind::Members => "members",
        MarkKind::Snapshot => "snapshot",
        MarkKind::Step => "step",
    }
}
