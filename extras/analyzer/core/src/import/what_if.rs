//! Generates a simulator scenario from a point in an analysis.
//!
//! The scenario starts with the voters, terms and log lengths at that point. A run cannot start with a leader, so the
//! leader's election timer fires first and it campaigns for the next term. At a leader change, `replay` adds steps for
//! the cause. The scenario's description lists the differences from the analysis. This module only generates text and
//! does not link the simulator.

use std::fmt::Write as _;

use crate::{Analysis, LaneId, LaneKind, Leadership, Span, SpanKind, Timestamp, Value, time};

use super::draft::truncated;
use super::format::Format;
use super::replay::LeaderChange;

/// The laboratory names its nodes `n1` to `n99`.
pub(crate) const MAX_NODES: usize = 99;

/// The maximum generated log length. The simulator accepts 1,000 entries, but that many cannot be displayed legibly.
const MAX_ENTRIES: u64 = 100;

/// Terms from this one on are ignored. TOML integers have 63 bits, and the run needs headroom for higher terms.
const TERM_LIMIT: u64 = 1 << 53;

/// The reason why no scenario can be generated from an analysis.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WhatIfError {
    /// No member has a role or a term.
    #[error("the analysis has no members with roles or terms; open the logs or the trace of a Raft cluster")]
    NoMembers,
    /// The analysis has more members than the simulator supports.
    #[error(
        "the analysis has {0} members, but the simulator supports at most {MAX_NODES}; open the files of fewer members"
    )]
    TooManyMembers(usize),
}

/// A member at the chosen moment.
struct Member<'a> {
    lane: LaneId,
    name: &'a str,
    is_voter: bool,
    term: Option<u64>,
    log_length: Option<u64>,
    /// The member's matchIndex, as last reported by a leader.
    match_index: Option<u64>,
    role: Option<SpanKind>,
}

/// Returns the TOML of a scenario that starts from the cluster's state at time `at`.
///
/// # Errors
/// Fails if the analysis has no Raft members, or more than the simulator supports.
pub fn what_if(analysis: &Analysis, at: Timestamp) -> Result<String, WhatIfError> {
    let cursor = at.min(analysis.end).max(analysis.begin);
    let change = LeaderChange::find_at(analysis, cursor);
    if let Some(change) = &change
        && let Some(scenario) = replay_leader_change(analysis, change, cursor)?
    {
        return Ok(scenario);
    }

    // There is no leader change to replay, so start from the state at the cursor.
    let (members, mut notes) = voters_at(analysis, cursor, None)?;
    let leadership = analysis
        .leaders
        .iter()
        .rfind(|leadership| leadership.from <= cursor && leadership.until.is_none_or(|end| cursor < end));
    let fault_note = match change {
        Some(change) => format!("The cause of the leader change ({}) is not replayed.", change.describe_cause()),
        None => "Partitions, pauses and slow disks are not carried over.".to_owned(),
    };

    let start = StartingPoint { at: cursor, leadership, replays_fault: false };
    notes.push(fault_note);
    Ok(write_scenario(analysis, &start, members, notes, ""))
}

/// Returns a scenario that starts just before `change` and replays its cause, or `None` if that cannot be replayed.
fn replay_leader_change(
    analysis: &Analysis,
    change: &LeaderChange<'_>,
    cursor: Timestamp,
) -> Result<Option<String>, WhatIfError> {
    // Start at the last instant at which the old leader still led.
    let leadership_end = change.ended.until.unwrap_or(cursor);
    let last_instant = leadership_end.saturating_sub(1).max(change.ended.from);
    let (members, mut notes) = voters_at(analysis, last_instant, Some(change.ended.leader))?;

    let node_name = |lane: LaneId| {
        let index = members.iter().position(|member| member.lane == lane)?;
        Some(format!("n{}", index + 1))
    };
    let Some((steps, replay_note)) = change.replay_steps(node_name, members.len()) else {
        return Ok(None);
    };

    let start = StartingPoint { at: last_instant, leadership: Some(change.ended), replays_fault: true };
    notes.push(replay_note);
    Ok(Some(write_scenario(analysis, &start, members, notes, &steps)))
}

/// The starting point of a scenario.
struct StartingPoint<'a> {
    at: Timestamp,
    leadership: Option<&'a Leadership>,
    /// Whether the scenario replays the end of the leadership in `leadership`.
    replays_fault: bool,
}

/// Returns the voters at time `at`, and a note on any other members. `leader` always counts as a voter.
fn voters_at(
    analysis: &Analysis,
    at: Timestamp,
    leader: Option<LaneId>,
) -> Result<(Vec<Member<'_>>, Vec<String>), WhatIfError> {
    let lanes = (0..).map(LaneId).zip(&analysis.lanes).filter(|(_, lane)| lane.kind == LaneKind::Member);
    let mut members = Vec::new();
    let mut non_voters = Vec::new();
    for (id, lane) in lanes {
        match member_at(analysis, id, &lane.name, at) {
            Some(member) if member.is_voter || leader == Some(id) => members.push(member),
            _ => non_voters.push(lane.name.as_str()),
        }
    }

    if members.iter().all(|member| member.term.is_none() && member.role.is_none()) {
        return Err(WhatIfError::NoMembers);
    }
    if members.len() > MAX_NODES {
        return Err(WhatIfError::TooManyMembers(members.len()));
    }

    let mut notes = Vec::new();
    if !non_voters.is_empty() {
        let names = truncated(&non_voters.join(", "));
        notes.push(format!("Omitted because they were not voters at that time: {names}."));
    }
    Ok((members, notes))
}

/// Generates the TOML. `differences` are added to the description, and `steps` run after the first election.
fn write_scenario(
    analysis: &Analysis,
    start: &StartingPoint<'_>,
    mut members: Vec<Member<'_>>,
    differences: Vec<String>,
    steps: &str,
) -> String {
    use_match_indexes(&mut members, start);
    if start.replays_fault {
        undo_fault(&mut members, start);
    }

    let nodes = || (1..).zip(&members);
    let mut toml = format!("protocol = \"raft\"\nnodes = {}\nuntil = \"10s\"\n", members.len());
    let has_entries = write_logs(&mut toml, &members);
    write_terms(&mut toml, &members, has_entries);

    // The first steps crash the members that were down, and make the leader campaign.
    let mut description = vec![describe_start(analysis, start, &members)];
    for (node, _) in nodes().filter(|(_, member)| member.is_down()) {
        let _ = writeln!(toml, "\n[[step]]\nat = \"0s\"\ncrash = \"n{node}\"");
        description.push(format!("n{node} is down."));
    }

    if let Some((node, _)) = nodes().find(|(_, member)| start.is_led_by(member) && !member.is_down()) {
        let _ = writeln!(toml, "\n[[step]]\nat = \"0s\"\ntimeout = \"n{node}\"");
        description.push(format!(
            "A run cannot begin with a leader, so n{node} immediately starts an election for the next term."
        ));
    }

    description.extend(differences);
    description.push(if has_entries { "All entries have term 1." } else { "The logs begin empty." }.to_owned());
    description.push("All nodes are voters. Timeouts, network and disks use the simulator's defaults.".to_owned());
    let description = quoted(&description.join(" "));
    format!(
        "name = \"What if\"\nabout = {description}\n{toml}{steps}\n[[expect]]\nalways = true\ninvariant = \"any\"\n"
    )
}

/// Writes each node's term. A member whose term is unknown gets the highest known term.
fn write_terms(toml: &mut String, members: &[Member<'_>], has_entries: bool) {
    let highest_term = members.iter().filter_map(|member| member.term).max().unwrap_or(0);
    for (node, member) in (1..).zip(members) {
        let min_term = if has_entries { 1 } else { 0 };
        let term = member.term.unwrap_or(highest_term).max(min_term);
        let note = match member.term {
            None => " # unknown in the input",
            Some(stated_term) if stated_term != term => " # 0 in the input, but entries need a term",
            Some(_) => "",
        };
        let _ = writeln!(toml, "\n[node.n{node}]\nterm = {term}{note}");
    }
}

/// Returns the first sentence of the description, which gives the start time and the members' original names.
fn describe_start(analysis: &Analysis, start: &StartingPoint<'_>, members: &[Member<'_>]) -> String {
    let mut renamings = Vec::new();
    for (node, member) in (1..).zip(members) {
        if member.name != format!("n{node}") {
            renamings.push(format!("n{node} is {}", member.name));
        }
    }
    let names = if renamings.is_empty() { String::new() } else { format!(": {}", renamings.join(", ")) };

    // A replay starts one instant before the leadership ended, but the description names the end itself.
    let displayed_time = if start.replays_fault { start.at.saturating_add(1) } else { start.at };
    let start_time = time::format(analysis.axis, displayed_time);
    format!("A simulated Raft cluster continues from {start_time}{names}.")
}

/// Takes the log lengths from the leader's matchIndex, which only a leader keeps up to date.
fn use_match_indexes(members: &mut [Member<'_>], start: &StartingPoint<'_>) {
    // A leader reports 0 for a member that has not responded yet.
    let known_index = |member: &Member<'_>| member.match_index.filter(|index| *index > 0);
    let Some(leader_length) = members.iter().find(|member| start.is_led_by(member)).and_then(known_index) else {
        return;
    };
    for member in members {
        member.log_length = known_index(member).map(|index| index.min(leader_length));
    }
}

/// Undoes the effects of a fault that has already begun, which would prevent the leader from winning the first
/// election.
fn undo_fault(members: &mut [Member<'_>], start: &StartingPoint<'_>) {
    let leader_term = members.iter().find(|member| start.is_led_by(member)).and_then(|leader| leader.term);
    let running_count = members.iter().filter(|member| start.is_led_by(member) || !member.is_down()).count();
    let lacks_quorum = 2 * running_count <= members.len();
    for member in members {
        member.term = leader_term;
        if lacks_quorum || start.is_led_by(member) {
            member.role = None;
        }
    }
}

impl StartingPoint<'_> {
    fn is_led_by(&self, member: &Member<'_>) -> bool {
        self.leadership.is_some_and(|leadership| leadership.leader == member.lane)
    }
}

impl Member<'_> {
    fn is_down(&self) -> bool {
        self.role == Some(SpanKind::Down)
    }
}

/// Returns the member's state at time `at`, or `None` if it joins later.
fn member_at<'a>(analysis: &Analysis, lane: LaneId, name: &'a str, at: Timestamp) -> Option<Member<'a>> {
    let is_role =
        |span: &&Span| !matches!(span.kind, SpanKind::Fault | SpanKind::Done | SpanKind::Failed | SpanKind::Indefinite);
    let role_spans = || analysis.spans.iter().filter(|span| span.lane == lane).filter(is_role);
    // The initial members start at different times, but all before the first leader is elected.
    let first_election = analysis.leaders.iter().map(|leadership| leadership.from).min().unwrap_or(Timestamp::MAX);
    if role_spans().next().is_some_and(|first| first.from > at.max(first_election)) {
        return None;
    }

    let latest_value = |name: &str| {
        let mut changes = analysis.values.iter().filter(|change| change.lane == Some(lane) && change.name == name);
        changes.rfind(|change| change.at <= at).map(|change| change.value.as_str())
    };
    let latest_number = |name: &str| latest_value(name)?.parse::<u64>().ok();
    let past_role_spans = || role_spans().filter(|span| span.from <= at);
    let term = latest_number("term").or_else(|| past_role_spans().rev().find_map(|span| span.term));

    Some(Member {
        lane,
        name,
        is_voter: latest_value(Value::VOTER) != Some("false"),
        term: term.filter(|term| *term < TERM_LIMIT),
        log_length: if has_current_indexes(analysis) { latest_number("last_index") } else { None },
        match_index: latest_number("match"),
        role: past_role_spans().next_back().filter(|span| at <= span.until).map(|span| span.kind),
    })
}

/// Whether `last_index` is always up to date. A state trace records it with every event, whereas a server log records
/// it only at a start, an election or a snapshot. Histories contribute no members.
fn has_current_indexes(analysis: &Analysis) -> bool {
    let formats = [Format::EtcdTrace, Format::CcfTrace, Format::Jepsen, Format::Porcupine].map(Format::name);
    analysis.formats.iter().all(|format| formats.contains(&format.as_str()))
}

/// Writes `[logs]`, and returns whether a log has entries.
fn write_logs(toml: &mut String, members: &[Member<'_>]) -> bool {
    let lengths = || members.iter().filter_map(|member| member.log_length);
    let (Some(shortest), Some(longest @ 1..)) = (lengths().min(), lengths().max()) else {
        *toml += match lengths().next() {
            Some(_) => "# The input mentions no entries, so the logs begin empty.\n",
            None => "# The log lengths at this time are unknown, so the logs begin empty.\n",
        };
        return false;
    };

    // To fit in `MAX_ENTRIES`, first omit entries that all logs share, then scale down the remainder.
    let omitted_count = shortest.min(longest.saturating_sub(MAX_ENTRIES));
    let scale = (longest - omitted_count).div_ceil(MAX_ENTRIES);
    *toml += "\n# The terms of the entries are unknown, so all have term 1.\n";
    if omitted_count > 0 {
        let _ = writeln!(toml, "# The first {omitted_count} entries of every log are omitted.");
    }

    if scale > 1 {
        let _ = writeln!(toml, "# One entry represents {scale} entries of the input.");
    }

    *toml += "[logs]\n";
    for (node, member) in (1..).zip(members) {
        let log_length = member.log_length.unwrap_or(shortest);
        let entries = (log_length - omitted_count).div_ceil(scale);
        let note = if member.log_length.is_none() { " # length unknown in the input" } else { "" };
        if entries > 0 {
            let _ = writeln!(toml, "n{node} = \"{}\"{note}", "1 ".repeat(entries as usize).trim_end());
        }
    }
    true
}

/// Quotes `text` as a TOML string.
pub(crate) fn quoted(text: &str) -> String {
    serde_json::Value::from(text.replace(char::is_control, " ")).to_string()
}
