//! Generates a simulator scenario from a point in an analysis.
//!
//! The scenario starts with the voters, terms and log lengths at that point. A run cannot start with a leader, so the
//! leader's election timer fires first and it campaigns for the next term. At a leader change, `replay` adds steps for
//! the cause. The scenario's description lists the differences from the analysis. This module only generates text and
//! does not link the simulator.

use std::fmt::Write as _;

use crate::{Analysis, LaneId, LaneKind, Leadership, Span, SpanKind, Timestamp, Value, time};

use super::draft::cut;
use super::format::Format;
use super::replay::LeaderChange;

/// The laboratory names its nodes `n1` to `n99`.
pub(crate) const MAX_NODES: usize = 99;

/// The maximum generated log length. The simulator accepts 1,000 entries, but that many cannot be displayed legibly.
const MAX_ENTRIES: u64 = 100;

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
    votes: bool,
    term: Option<u64>,
    length: Option<u64>,
    /// The member's matchIndex, as last reported by a leader.
    matched: Option<u64>,
    role: Option<SpanKind>,
}

/// Returns the TOML of a scenario that starts from the cluster's state at time `at`.
///
/// # Errors
/// Fails if the analysis has no Raft members, or more than the simulator supports.
pub fn what_if(analysis: &Analysis, at: Timestamp) -> Result<String, WhatIfError> {
    let cursor = at.min(analysis.end).max(analysis.begin);
    let change = LeaderChange::at(analysis, cursor);
    if let Some(change) = &change {
        let before = change.old.until.unwrap_or(cursor).saturating_sub(1).max(change.old.from);
        let (members, absent) = members(analysis, before, Some(change.old.leader))?;
        let node = |lane| members.iter().position(|it| it.lane == lane).map(|index| format!("n{}", index + 1));
        if let Some((steps, sentence)) = change.steps(node, members.len()) {
            let start = Start { at: before, leading: Some(change.old), replays: true };
            return Ok(write(analysis, &start, members, absent.into_iter().chain([sentence]).collect(), &steps));
        }
    }
    let (members, absent) = members(analysis, cursor, None)?;
    let leading = analysis.leaders.iter().rfind(|it| it.from <= cursor && it.until.is_none_or(|until| cursor < until));
    let fault = match change {
        Some(change) => format!("The cause of the leader change ({}) is not replayed.", change.cause()),
        None => "Partitions, pauses and slow disks are not carried over.".to_owned(),
    };
    let start = Start { at: cursor, leading, replays: false };
    Ok(write(analysis, &start, members, absent.into_iter().chain([fault]).collect(), ""))
}

/// The starting point of a scenario.
struct Start<'a> {
    at: Timestamp,
    leading: Option<&'a Leadership>,
    /// Whether the scenario replays the end of the leadership in `leading`.
    replays: bool,
}

/// Returns the voters at time `at`, and a sentence that lists the other members. `leader` always counts as a voter.
fn members(
    analysis: &Analysis,
    at: Timestamp,
    leader: Option<LaneId>,
) -> Result<(Vec<Member<'_>>, Option<String>), WhatIfError> {
    let lanes = (0..).map(LaneId).zip(&analysis.lanes).filter(|(_, lane)| lane.kind == LaneKind::Member);
    let (mut members, mut absent) = (Vec::new(), Vec::new());
    for (id, lane) in lanes {
        let voter = member(analysis, id, &lane.name, at).filter(|member| member.votes || leader == Some(id));
        voter.map_or_else(|| absent.push(lane.name.as_str()), |voter| members.push(voter));
    }
    if members.iter().all(|member| member.term.is_none() && member.role.is_none()) {
        return Err(WhatIfError::NoMembers);
    }
    if members.len() > MAX_NODES {
        return Err(WhatIfError::TooManyMembers(members.len()));
    }
    let sentence = format!("Omitted because they were not voters at that time: {}.", cut(&absent.join(", ")));
    Ok((members, (!absent.is_empty()).then_some(sentence)))
}

/// Generates the TOML. `differences` are added to the description, and `steps` run after the first election.
fn write(
    analysis: &Analysis,
    start: &Start<'_>,
    mut members: Vec<Member<'_>>,
    differences: Vec<String>,
    steps: &str,
) -> String {
    let leads = |member: &Member<'_>| start.leading.is_some_and(|it| it.leader == member.lane);
    // Only a leader keeps matchIndex up to date. It reports 0 for a member that has not responded yet.
    if let Some(whole) = members.iter().find(|it| leads(it)).and_then(|it| it.matched).filter(|index| *index > 0) {
        for member in &mut members {
            member.length = member.matched.filter(|index| *index > 0).map(|index| index.min(whole));
        }
    }
    if start.replays {
        // The fault has already begun. Undo its effects, which would prevent the leader from winning the first
        // election.
        let term = members.iter().find(|it| leads(it)).and_then(|it| it.term);
        let has_few = 2 * members.iter().filter(|it| leads(it) || !it.is_down()).count() <= members.len();
        for member in &mut members {
            (member.term, member.role) = (term, member.role.filter(|_| !leads(member) && !has_few));
        }
    }
    let nodes = || (1..).zip(&members);
    let mut toml = format!("protocol = \"raft\"\nnodes = {}\nuntil = \"10s\"\n", members.len());
    let has_entries = write_logs(&mut toml, &members);
    let highest = members.iter().filter_map(|member| member.term).max().unwrap_or(0);
    for (node, member) in nodes() {
        let term = member.term.unwrap_or(highest).max(u64::from(has_entries));
        let note = match member.term {
            None => " # unknown in the input",
            Some(told) if told != term => " # 0 in the input, but entries need a term",
            Some(_) => "",
        };
        let _ = writeln!(toml, "\n[node.n{node}]\nterm = {term}{note}");
    }
    let names: Vec<_> = nodes()
        .filter(|(node, it)| it.name != format!("n{node}"))
        .map(|(node, it)| format!("n{node} is {}", it.name))
        .collect();
    let names = if names.is_empty() { String::new() } else { format!(": {}", names.join(", ")) };
    let when = time::format(analysis.axis, if start.replays { start.at.saturating_add(1) } else { start.at });
    let mut about = vec![format!("A simulated Raft cluster continues from {when}{names}.")];
    for (node, _) in nodes().filter(|(_, member)| member.is_down()) {
        let _ = writeln!(toml, "\n[[step]]\nat = \"0s\"\ncrash = \"n{node}\"");
        about.push(format!("n{node} is down."));
    }
    if let Some((node, _)) = nodes().find(|(_, member)| leads(member) && !member.is_down()) {
        let _ = writeln!(toml, "\n[[step]]\nat = \"0s\"\ntimeout = \"n{node}\"");
        about.push(format!(
            "A run cannot begin with a leader, so n{node} immediately starts an election for the next term."
        ));
    }
    about.extend(differences);
    about.push(if has_entries { "All entries have term 1." } else { "The logs begin empty." }.to_owned());
    about.push("All nodes are voters. Timeouts, network and disks use the simulator's defaults.".to_owned());
    let about = quoted(&about.join(" "));
    format!("name = \"What if\"\nabout = {about}\n{toml}{steps}\n[[expect]]\nalways = true\ninvariant = \"any\"\n")
}

impl Member<'_> {
    fn is_down(&self) -> bool {
        self.role == Some(SpanKind::Down)
    }
}

/// Returns the member's state at time `at`, or `None` if it joins later.
fn member<'a>(analysis: &Analysis, lane: LaneId, name: &'a str, at: Timestamp) -> Option<Member<'a>> {
    let is_state =
        |span: &&Span| !matches!(span.kind, SpanKind::Fault | SpanKind::Done | SpanKind::Failed | SpanKind::Indefinite);
    let states = || analysis.spans.iter().filter(|span| span.lane == lane).filter(is_state);
    // The initial members start at different times, but all before the first leader is elected.
    let founded = analysis.leaders.iter().map(|leadership| leadership.from).min().unwrap_or(Timestamp::MAX);
    if states().next().is_some_and(|first| first.from > at.max(founded)) {
        return None;
    }
    let value = |name: &str| {
        let value = analysis.values.iter().rfind(|it| it.lane == Some(lane) && it.at <= at && it.name == name);
        value.map(|value| value.value.as_str())
    };
    let number = |name: &str| value(name)?.parse::<u64>().ok();
    let past = || states().filter(|span| span.from <= at);
    let term = number("term").or_else(|| past().rev().find_map(|span| span.term));
    Some(Member {
        lane,
        name,
        votes: value(Value::VOTER) != Some("false"),
        // TOML integers have 63 bits, and the run needs headroom for higher terms.
        term: term.filter(|term| *term < 1 << 53),
        length: number("last_index").filter(|_| has_current_indexes(analysis)),
        matched: number("match"),
        role: past().next_back().filter(|span| at <= span.until).map(|span| span.kind),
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
    let lengths = || members.iter().filter_map(|member| member.length);
    let (Some(shortest), Some(longest @ 1..)) = (lengths().min(), lengths().max()) else {
        *toml += match lengths().next() {
            Some(_) => "# The input mentions no entries, so the logs begin empty.\n",
            None => "# The log lengths at this time are unknown, so the logs begin empty.\n",
        };
        return false;
    };
    let cut = shortest.min(longest.saturating_sub(MAX_ENTRIES));
    let scale = (longest - cut).div_ceil(MAX_ENTRIES);
    *toml += "\n# The terms of the entries are unknown, so all have term 1.\n";
    if cut > 0 {
        let _ = writeln!(toml, "# The first {cut} entries of every log are omitted.");
    }
    if scale > 1 {
        let _ = writeln!(toml, "# One entry represents {scale} entries of the input.");
    }
    *toml += "[logs]\n";
    for (node, member) in (1..).zip(members) {
        let entries = (member.length.unwrap_or(shortest) - cut).div_ceil(scale);
        let note = if member.length.is_none() { " # length unknown in the input" } else { "" };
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
