//! The user-facing strings of lanes, logs and boards. The names of phases, roles and entries come from the lab crate.

use quorumscope_core::record::{DiskSpeed, Endpoint, Names};
use quorumscope_core::types::{Digest, LogIndex, NodeId, Term, Time};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_view::View;
use quorumscope_view::lanes::{Flight, FlightEnd};
use quorumscope_view::members::MemberStatus;
use quorumscope_view::snapshots::{SnapshotContents, short_hash};
use quorumscope_view::view_model::{
    Cell, LogNote, NewViewTable, Report, ReportColumn, Seat, ShownValue, Standing, Tally, TallyColumns, Topic,
};

use crate::scene::geometry::FixedDecimal;
use crate::scene::names::ShortNames;
use crate::scene::ring::describe_disk;

pub(super) const NO_ROUND: &str = "No round near this time";
pub(super) const REJECTED: &str = "rejected";
pub(super) const TWO_BATCHES: &str = "solid: batch A, dashed: batch B";

pub(super) const INDEX: &str = "index";
pub(super) const LEADER: &str = "leader";
pub(super) const COMMIT_INDEX: &str = "commitIndex";
pub(super) const SNAPSHOT: &str = "snapshot";
pub(super) const RETAINED: &str = "also in the snapshot";
pub(super) const SNAPSHOT_PART: &str = "part of snapshot";
pub(super) const SIGNED_BY: &str = "signed by";
pub(super) const RETRY_REMARK: &str = ", repeats an earlier entry";
pub(super) const BYZANTINE: &str = "Byzantine";
pub(super) const NOT_ON_DISK: &str = "not on disk";
pub(super) const RECEIVING_SNAPSHOT: &str = "the node is receiving a snapshot";
pub(super) const CONFLICT_REMARK: &str = ", conflicts with other nodes";
pub(super) const COMMITTED: &str = "committed";
pub(super) const STORED_NOT_KNOWN_COMMITTED: &str = "on disk, not known to be committed";
pub(super) const NOT_KNOWN_COMMITTED: &str = "not known to be committed";
pub(super) const NEXT_INDEX: &str = "nextIndex";
pub(super) const MATCH_INDEX: &str = "matchIndex";

pub(super) const DOWN: &str = "not running";
pub(super) const NOTHING: &str = "nothing has been proposed yet";
pub(super) const PROPOSAL_SEAT: &str = "the primary's pre-prepare";
pub(super) const OTHER_VOTE_SEAT: &str = "≠ voted for another";
pub(super) const WHAT_WAS_PREPARED: &str = "What was prepared?";
// Each of these has a long and a short form.
pub(super) const REPORT_HEADINGS: [&str; 2] = [WHAT_WAS_PREPARED, "prepared?"];
pub(super) const NO_REPORT: [&str; 2] = ["no report", ""];
pub(super) const UNTRUSTED: [&str; 2] = ["lies, so its count proves nothing", "lies"];

pub(super) const TREE: &str = "Block tree";
pub(super) const EMPTY: &str = "empty";
pub(super) const QC: &str = "QC";
pub(super) const QC_LEGEND: &str = "QC: a quorum's votes for the parent";
pub(super) const PROPOSED: &str = "proposed";
pub(super) const PREPARED: &str = "prepared";
pub(super) const CERTIFIED: &str = "certified";
pub(super) const ACCEPTED: &str = "accepted";
pub(super) const LOCKED: &str = "locked";

/// Describes a message and whether it arrived.
#[must_use]
pub fn describe_flight(flight: &Flight, names: &Names) -> String {
    let Flight { from, to, departed, end, display, .. } = flight;
    let outcome = match end {
        FlightEnd::Arrived(time) => format!("arrived at {}", format_time(*time)),
        FlightEnd::Lost(time, _) => format!("lost at {}", format_time(*time)),
        FlightEnd::InFlight(_) => "has not arrived".into(),
    };
    let request = if matches!(from, Endpoint::Client(_)) { "request " } else { "" };
    let from = names.given_or_id(*from);
    let to = names.given_or_id(*to);
    format!("{request}{}, {from} to {to}: sent at {}, {outcome}", display.name, format_time(*departed))
}

fn format_time(time: Time) -> String {
    match time.0 {
        ..10_000_000 => format!("{} ms", FixedDecimal(time.0 as f64 / 1_000.0, 1)),
        _ => format!("{} s", FixedDecimal(time.0 as f64 / 1_000_000.0, 3)),
    }
}

/// The note on a live node whose records reach the relay late.
pub(super) const LATE_REPORTS: &str = "reports late";

pub(super) fn twin(peers: &str) -> String {
    format!("its twin talks to {peers}")
}

pub(super) fn state_hash(digest: Digest) -> String {
    format!("hash {}", short_hash(digest))
}

pub(super) fn commit_learned(node: &str, index: LogIndex) -> String {
    format!("{node} knows that the log up to entry {} is committed", index.0)
}

pub(super) fn next_index(index: LogIndex) -> String {
    format!("{NEXT_INDEX} {}", index.0)
}

/// Compares the term of a follower's entry with the term of the leader's.
pub(super) fn term_comparison(term_word: &str, follower_term: Option<Term>, leader_term: Term) -> String {
    let Some(follower_term) = follower_term else { return "no entry".into() };
    let sign = if follower_term == leader_term { "=" } else { "≠" };
    format!("{} {sign} {}", short_term(term_word, follower_term), short_term(term_word, leader_term))
}

/// The accessible name of a note below a log.
pub(super) fn log_note(note: &LogNote, names: &Names) -> String {
    let mut text = format!("{}: ", note.title);
    let seats = note.seats.iter().map(|(voter, seat)| (names.node(*voter), seat.counts()));
    for (name, is_counted) in seats.chain(note.slots.iter().cloned()) {
        text += &name;
        text += if is_counted { " ✓, " } else { ", " };
    }
    text += &note.result;
    text.trim_end_matches(", ").into()
}

pub(super) fn omitted_messages(count: u64) -> String {
    format!("{count} more messages are not drawn")
}

/// The message count below a phase, in a long and a short form.
pub(super) fn message_count(sent: usize, lost: usize) -> [String; 2] {
    match lost {
        0 => [format!("{sent} sent"), sent.to_string()],
        _ => [format!("{sent} sent, {lost} lost"), format!("{lost} lost")],
    }
}

/// Describes how many matching replies a client has received.
pub(super) fn replies(matching: u32, needed: u32) -> String {
    if matching < needed {
        format!("{matching} of {needed} matching replies")
    } else {
        format!("✓ {matching} matching replies")
    }
}

pub(super) fn instance(label: &str) -> String {
    format!("instance {label}")
}

/// The result of a tally so far.
pub(super) fn standing(standing: Standing) -> String {
    match standing {
        Standing::Short { has, needs, .. } => format!("has {has}, needs {needs}"),
        Standing::Waiting(reason) => reason.into(),
        Standing::Reached(state) => format!("✓ {state}"),
        Standing::Conflict => "committed ≠".into(),
    }
}

/// Like [`standing`], from the longest form to the shortest.
pub(super) fn standings(result: Standing) -> [String; 3] {
    let [shorter, shortest] = match result {
        Standing::Short { has, needs, .. } => [format!("{has} of {needs}"), format!("{has}/{needs}")],
        Standing::Waiting(_) => ["waits".into(), "…".into()],
        Standing::Reached(_) => ["✓".into(), "✓".into()],
        Standing::Conflict => ["differs".into(), "≠".into()],
    };
    [standing(result), shorter, shortest]
}

/// The decision that the tallies in `columns` are about, in a long and a short form.
pub(super) fn vote_position(view: &View, columns: &TallyColumns, index: Option<LogIndex>) -> [String; 2] {
    match (columns.topic, view.protocol_name()) {
        (Topic::Batch(index), ProtocolName::Raft) => [format!("entry {}", index.0), format!("#{}", index.0)],
        (Topic::Batch(index), ProtocolName::Paxos) => [instance(&index.0.to_string()), format!("#{}", index.0)],
        // A batch may hold any number of entries, so its position can differ from the index of its column.
        (Topic::Batch(sequence), _) if index.is_some_and(|index| index.0 != sequence.0) => {
            [format!("batch {}", sequence.0), sequence.to_string()]
        }
        (Topic::Batch(sequence), _) => [format!("position {}", sequence.0), sequence.to_string()],
        (Topic::Block | Topic::Leader | Topic::Checkpoint | Topic::ModeSwitch, _) => {
            [columns.subject.clone().unwrap_or_default(), columns.subject.clone().unwrap_or_default()]
        }
    }
}

/// The heading of one row of seats, from the longest form to the shortest: `position 4: prepare (3 needed)`.
pub(super) fn vote_headings([long, short]: &[String; 2], label: &str, needed: u32) -> [String; 5] {
    // The position and the label of a fetched state both have its hash.
    let is_repeated = |position: &str| position.rsplit(' ').next().is_some_and(|end| label.contains(end));
    let named = |position: &str| if is_repeated(position) { label.to_owned() } else { format!("{position}: {label}") };
    [format!("{} ({needed} needed)", named(long)), named(long), named(short), label.into(), short.clone()]
}

/// A node's vote in its current term, in a long and a short form.
pub(super) fn vote_cast(candidate: &str, term_word: &str, own_term: Term) -> [String; 2] {
    [format!("voted for {candidate} in {}", term(term_word, own_term)), format!("voted for {candidate}")]
}

pub(super) fn no_vote(term_word: &str, own_term: Term) -> String {
    format!("no vote in {}", term(term_word, own_term))
}

/// The proof that a report carries, from the longest form to the shortest.
pub(super) fn proof(report: &Report, names: &Names) -> Vec<String> {
    match report {
        Report::Nothing => vec!["not prepared here".into(), String::new()],
        Report::Matching { .. } => vec!["signed by a quorum".into(), "proof".into()],
        Report::Batch { signers, .. } => {
            let count = format!("{} signatures", signers.len());
            vec![format!("signed by {}", names.list(signers)), format!("proof: {count}"), count, "proof".into()]
        }
    }
}

/// The reason why the reports miss no committed batch (PBFT paper, §4.5.1), from the longest form to the shortest.
pub(super) fn overlap(NewViewTable { reporters, replica_count, .. }: &NewViewTable) -> [String; 3] {
    let quorum = reporters.len();
    [
        format!("If it committed, {quorum} of {replica_count} prepared it, so any {quorum} reports include a proof."),
        format!("If it committed, any {quorum} reports have a proof."),
        String::new(),
    ]
}

/// Introduces the proposal of a new view, from the longest form to the shortest.
pub(super) fn conclusions(view: Term, relies_on_one_proof: bool) -> Vec<String> {
    let proposes = format!("{} proposes", term("view", view));
    let mut texts = vec![format!("so {proposes}"), proposes, "so:".into()];
    if relies_on_one_proof {
        let longest = format!("One proof is enough, {}", texts[0]);
        texts.splice(0..0, [longest, "One proof is enough to keep it:".into(), "One proof suffices:".into()]);
    }
    texts
}

/// The entries that a log lacks, from the longest form to the shortest.
pub(super) fn missing(first: LogIndex, last: LogIndex) -> [String; 3] {
    let range = format!("{}–{}", first.0, last.0);
    [format!("lacks entries {range}"), format!("lacks {range}"), format!("−{}", last.0 + 1 - first.0)]
}

/// The accessible name and the tooltip of a tally.
pub(super) fn describe_tally(node: NodeId, tally: &Tally, names: &Names) -> String {
    let mut text = format!("{} on {}: {}", names.node(node), tally.subject, standing(tally.standing));
    for row in &tally.rows {
        text += &format!(". {}: {} of {}", row.label, row.count(), row.needed);
        for (voter, seat) in &row.seats {
            let remark = match seat {
                Seat::Empty => continue,
                Seat::Vote => "",
                Seat::InFlight => " (in flight)",
                Seat::Proposal => " (pre-prepare)",
                Seat::OtherVote => " (for another request)",
                Seat::Rejection => " (rejected)",
            };
            text += &format!(", {}{remark}", names.node(*voter));
        }
    }
    text
}

/// The heading of a column in the table of a new view: `s15` or `s1–14`.
pub(super) fn sequences(ReportColumn { first, last, .. }: &ReportColumn) -> String {
    if first == last { format!("no. {}", first.0) } else { format!("no. {}–{}", first.0, last.0) }
}

/// A replica's report in `column`. It names its view if that decides between different batches.
pub(super) fn report(column: &ReportColumn, report: &Report) -> String {
    let length = column.last.0 - column.first.0 + 1;
    match report {
        Report::Nothing => "none".into(),
        Report::Batch { label, term, .. } => {
            let is_rival = |other: &Report| matches!(other, Report::Batch { label: rival, .. } if rival != label);
            let is_contested = column.reports.iter().any(is_rival);
            if is_contested { format!("{} {label}", short_term("view", *term)) } else { label.clone() }
        }
        Report::Matching { count: 2, .. } if length == 2 => "both".into(),
        Report::Matching { count, .. } if *count == length => format!("all {count}"),
        Report::Matching { count, .. } => format!("{count} of {length}"),
    }
}

/// The primary's proposal in `column`.
pub(super) fn proposal(column: &ReportColumn) -> String {
    match &column.proposal {
        Report::Nothing => "free".into(),
        Report::Batch { label, .. } => label.clone(),
        Report::Matching { .. } => report(column, &column.proposal),
    }
}

/// The accessible name and the tooltip of the table of a new view.
pub(super) fn describe_new_view(table: &NewViewTable, names: &Names) -> String {
    let mut text = String::from(WHAT_WAS_PREPARED);
    for column in &table.columns {
        text += &format!(" {}:", sequences(column));
        for (reporter, cell) in table.reporters.iter().zip(&column.reports) {
            text += &format!(" {} reports {},", names.node(*reporter), report(column, cell));
        }
        text += &format!(" so in {}: {}.", term("view", table.term), proposal(column));
    }
    text
}

/// Describes a subset of `total` nodes, from the longest form to the shortest: `at all`, `at n1, n2` or `at 3 of 5`.
pub(super) fn holders(nodes: &[NodeId], total: usize, names: &Names) -> Vec<String> {
    let count = format!("at {} of {total}", nodes.len());
    match nodes.len() {
        0 => Vec::new(),
        length if length >= total => vec!["at all".into()],
        1 | 2 => vec![format!("at {}", names.list(nodes)), count],
        _ => vec![count],
    }
}

/// The badge character for a membership status, if it has one.
pub(super) fn membership_badge(membership: MemberStatus) -> Option<&'static str> {
    match membership {
        MemberStatus::Voter | MemberStatus::Spare | MemberStatus::Standby | MemberStatus::Retired => None,
        MemberStatus::Joining => Some("+"),
        MemberStatus::Leaving => Some("−"),
        MemberStatus::Learner => Some("L"),
        MemberStatus::Observer => Some("O"),
        MemberStatus::Edge => Some("E"),
    }
}

/// A term, view or ballot with its number. `term_word` is the protocol's word for it.
pub(super) fn term(term_word: &str, term: Term) -> String {
    format!("{term_word} {}", term.within_instance().0)
}

/// The abbreviation of [`term`]: `t3`.
pub(super) fn short_term(term_word: &str, term: Term) -> String {
    format!("{}{}", term_word.get(..1).unwrap_or_default(), term.within_instance().0)
}

/// The legend of a small log cell.
pub(super) fn cell_legend(term_word: &str, example: Term) -> String {
    format!("{}: {}", short_term(term_word, example), term(term_word, example))
}

/// The text of a cell. A retry omits its command, which would look like a second write.
pub(super) fn cell_text(value: &ShownValue) -> &str {
    if value.is_retry { "retry" } else { &value.label }
}

/// The state in a snapshot, from the longest form to the shortest: `x=3 y=2`, `x=3 (+1)`, `2 keys`.
pub(super) fn snapshot_states(SnapshotContents { values, more }: &SnapshotContents) -> impl Iterator<Item = String> {
    (0..=values.len()).rev().map(move |shown| match (shown, values.len() - shown + more) {
        (0, 1) => "1 key".into(),
        (0, hidden) => format!("{hidden} keys"),
        (_, 0) => values.join(" "),
        (_, hidden) => format!("{} (+{hidden})", values[..shown].join(" ")),
    })
}

/// The heading of a folded range, from the longest form to the shortest.
pub(super) fn folded_range(first: LogIndex, last: LogIndex) -> [String; 2] {
    [format!("{}–{}", first.0, last.0), format!("…{}", last.0)]
}

/// The number of entries that a node holds in a folded range, from the longest form to the shortest.
pub(super) fn folded_count(count: u64, is_agreed: bool) -> [String; 2] {
    let (word, sign) = if is_agreed { ("equal", "=") } else { ("more", "+") };
    [format!("{count} {word}"), format!("{sign}{count}")]
}

/// The entries that a live node has left out of its report, from the longest form to the shortest.
pub(super) fn unrecorded(last_index: LogIndex) -> [String; 3] {
    [format!("{} not recorded", entries_up_to(last_index)), "not recorded".into(), "?".into()]
}

pub(super) fn voted(candidate: &str) -> String {
    format!("voted {candidate}")
}

/// The entries from the start of the log to `last`.
fn entries_up_to(last: LogIndex) -> String {
    if last.0 == 1 { "entry 1".into() } else { format!("entries 1–{}", last.0) }
}

/// The entries that a snapshot covers, from the longest form to the shortest.
pub(super) fn snapshot_titles(last_index: LogIndex) -> [String; 2] {
    [format!("snapshot 1–{}", last_index.0), covered_range(last_index)]
}

/// The entries that a snapshot covers: `1–16`.
pub(super) fn covered_range(last_index: LogIndex) -> String {
    format!("1–{}", last_index.0)
}

/// The name of a snapshot or of a part of it, with the entries that it covers: `snapshot 1–16`.
pub(super) fn covering(name: &str, last_index: LogIndex) -> String {
    format!("{name} 1–{}", last_index.0)
}

/// Names the nodes that a Byzantine node has told a value: `told n2, n3`.
pub(super) fn told(recipients: &[NodeId], names: &ShortNames) -> String {
    /// More names would not fit beside a node.
    const MAX_NAMES: usize = 4;
    if recipients.len() > MAX_NAMES {
        return format!("told {} nodes", recipients.len());
    }
    format!("told {}", names.list(recipients))
}

/// The accessible name of the region around these `nodes` of the zone at `index`.
pub(super) fn describe_zone(index: usize, nodes: &[NodeId], names: &Names) -> String {
    let name = names.zones().get(index).and_then(|zone| zone.name.clone()).unwrap_or_else(|| (index + 1).to_string());
    format!("zone {name}: {}", names.list(nodes))
}

/// The lines of the tag of a disk that is slow or hangs, from the widest form to the narrowest.
pub(super) fn slow_disk_tags(speed: DiskSpeed) -> Vec<Vec<String>> {
    let Some([problem, detail]) = describe_disk(speed) else { return Vec::new() };
    let words = detail.split(' ').map(String::from).collect();
    vec![
        vec![format!("{problem} {detail}")],
        vec![problem, detail.clone()],
        vec!["disk".into(), detail.clone()],
        vec![detail],
        words,
    ]
}

pub(super) fn discarded(base: LogIndex) -> String {
    format!("{} discarded", entries_up_to(base))
}

/// Describes a snapshot that ends at `last_index`, in a log that has discarded the entries up to `base`.
pub(super) fn describe_snapshot(last_index: LogIndex, base: LogIndex, state: Option<&SnapshotContents>) -> String {
    let state = state.and_then(|state| snapshot_states(state).next()).unwrap_or_else(|| "contents not known".into());
    let log = if base == LogIndex::ZERO { "no entry".into() } else { entries_up_to(base) };
    format!("snapshot of {}: {state}; the log has discarded {log}", entries_up_to(last_index))
}

pub(super) fn transfer_progress(offset: u64, total: u64) -> [String; 3] {
    let bytes = format!("{offset} of {total} bytes");
    [format!("snapshot: {bytes}"), bytes, format!("{}%", offset.saturating_mul(100) / total.max(1))]
}

/// The notice for entries that are committed without any running node knowing it yet.
pub(super) fn unknown_commits(first: LogIndex, last: LogIndex) -> String {
    if first == last {
        format!("entry {} is committed, but no node knows it yet", first.0)
    } else {
        format!("entries {}–{} are committed, but no node knows it yet", first.0, last.0)
    }
}

pub(super) fn entry_state(committed: bool, durable: bool) -> &'static str {
    match (committed, durable) {
        (true, true) => "committed, on disk",
        (true, false) => "committed, not on this disk yet",
        (false, true) => "on disk, not known to be committed",
        (false, false) => "not on disk yet",
    }
}

/// The label for an acceptor's accepted value.
pub(super) fn accepted(value: &str) -> String {
    format!("accepted {}", if value.is_empty() { "nothing" } else { value })
}

/// The label for a value that a node knows to be chosen.
pub(super) fn chosen(value: &str) -> String {
    format!("✓ chosen {}", if value == Cell::COMPACTED { "" } else { value })
}
