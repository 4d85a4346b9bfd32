//! Renders an analysis as a report: the summary first, then the evidence.
//!
//! The report's length is bounded for any analysis. It states how much it omits; the JSON output has the rest.

mod groups;
mod members;
mod outages;
mod render;
mod unchanged;
mod verdict;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

pub use self::members::{describe_impairment, describe_warning};
pub use self::outages::{Outage, longest_outage, outage_summary, outages};
use self::render::Block;
pub use self::unchanged::stable_leader_notes;
pub(crate) use self::unchanged::wait_for_first_leader_us;
pub use self::verdict::check_summary;
use quorumscope_lab::text::pluralize;

use crate::time;
use crate::{Analysis, Axis, Cause, Ending, LaneId, LaneKind, Leadership, LineId, MarkKind, Span, SpanKind, Timestamp};

/// The maximum number of rows in a table or list: about one screen.
const MAX_ROWS: usize = 40;
/// The maximum number of leader changes described in detail: a few screens.
const MAX_DETAILS: usize = 12;
/// The maximum number of lines quoted per finding.
const MAX_QUOTED: usize = 10;

/// Renders the report as Markdown.
pub fn markdown(analysis: &Analysis) -> String {
    render::render_markdown(&build_blocks(analysis))
}

/// Renders the report for a terminal. The output contains no control characters except line feeds.
pub fn text(analysis: &Analysis) -> String {
    render::render_text(&build_blocks(analysis))
}

/// Whether the input has no known consensus message, so that the analysis has only its warnings and errors.
pub fn is_summary_only(analysis: &Analysis) -> bool {
    analysis.formats == [crate::logs::SUMMARY_FORMAT]
}

/// States the number of leader changes, without a full stop. It is a lower bound if logs are missing.
pub fn leader_count(analysis: &Analysis) -> String {
    let bound = if analysis.coverage.is_empty() { "" } else { "at least " };
    match analysis.leaders.len() {
        0 => "The input names no leader".to_owned(),
        1 => format!("The input shows {bound}one leader"),
        2 if !bound.is_empty() && analysis.leaders[0].leader == analysis.leaders[1].leader => {
            "The input shows at least two leaderships of the same member".to_owned()
        }
        2 => format!("The leader changed {bound}once"),
        leadership_count => format!("The leader changed {bound}{} times", leadership_count - 1),
    }
}

/// Renders one finding for a terminal: two paragraphs followed by the evidence.
pub(crate) fn render_finding(headline: &str, text: &str, lines: &[String]) -> String {
    let mut blocks = vec![Block::Paragraph(headline.to_owned()), Block::Paragraph(text.to_owned())];
    if !lines.is_empty() {
        blocks.push(Block::Quote(lines.to_vec()));
    }
    render::render_text(&blocks)
}

fn build_blocks(analysis: &Analysis) -> Vec<Block> {
    let mut report_blocks = vec![Block::Paragraph(summary_paragraph(analysis))];
    // Tables would only restate the lines of an excerpt.
    let is_brief = analysis.is_excerpt();
    let unless_brief = |blocks| if is_brief { Vec::new() } else { blocks };
    if is_brief && analysis.axis == Axis::Wall {
        report_blocks.push(Block::Paragraph("Timestamps with a time zone are converted to UTC.".to_owned()));
    } else if !analysis.lanes.is_empty() && !is_summary_only(analysis) {
        report_blocks.push(Block::Paragraph(describe_input(analysis)));
    }

    let mut add_section = |title: &str, body: Vec<Block>| {
        if !body.is_empty() {
            report_blocks.push(Block::Heading(2, title.to_owned()));
            report_blocks.extend(body);
        }
    };
    add_section("Violations", checks_section(analysis, true));
    add_section("Why is there no leader?", leaderless_section(analysis));
    add_section("Findings about members", members::impairments_section(analysis));
    add_section("Other groups", bullet_list(&groups::other_group_summaries(analysis)));
    add_section("Causes", causes_section(analysis));
    let title = if analysis.group.is_empty() { "Leaders".to_owned() } else { format!("Leaders of {}", analysis.group) };
    let has_duration = endings(analysis).any(|(leadership, _)| has_known_start(analysis, leadership));
    add_section(&title, if has_duration { leaders_section(analysis) } else { unless_brief(leaders_section(analysis)) });
    add_section("Why each leadership ended", changes_section(analysis));
    add_section("Checks", unless_brief(checks_section(analysis, false)));
    if is_brief {
        add_section("Other events", unquoted_events_section(analysis));
    } else {
        add_section("Events", events_section(analysis));
    }

    for (title, body) in groups::other_group_sections(analysis) {
        add_section(&title, body);
    }
    add_section(
        if is_summary_only(analysis) { "Warnings and errors" } else { "Other warnings and errors" },
        members::warnings_section(analysis),
    );
    add_section("Members", unless_brief(members_section(analysis)));
    add_section("Missing information", bullet_list(&analysis.missing));
    add_section("Problems with the input", bullet_list(&analysis.problems));
    let is_repeated = analysis
        .leaderless
        .as_ref()
        .is_some_and(|leaderless| leaderless.advice.ends_with(&analysis.confirmation_advice))
        || (is_brief && endings(analysis).any(|(_, ending)| ending.advice == analysis.confirmation_advice));
    if !analysis.confirmation_advice.is_empty() && !is_repeated {
        add_section("How to confirm", vec![Block::Paragraph(analysis.confirmation_advice.clone())]);
    }
    report_blocks
}

fn summary_paragraph(analysis: &Analysis) -> String {
    let mut sentences = check_summary(analysis);
    if let Some(leaderless) = &analysis.leaderless {
        sentences.push(leaderless.explanation.clone());
    }
    if let Some(last) = analysis.leaders.last() {
        summarize_leaders(analysis, last, &mut sentences);
        summarize_causes(analysis, &mut sentences);
        sentences.extend(outage_summary(analysis));
    } else if sentences.is_empty() {
        let passed_checks = analysis.checks.iter().filter(|check| check.holds == Some(true));
        sentences.extend(passed_checks.map(|check| format!("Holds: {}.", check.name)));
    }

    let has_outcome = !analysis.impairments.is_empty() || unchanged::unnamed_leader_mark(analysis).is_some();
    if sentences.is_empty() && !is_summary_only(analysis) && !has_outcome {
        let is_empty = analysis.lanes.is_empty() && analysis.marks.is_empty() && analysis.values.is_empty();
        let sentence = if is_empty { "The input contains nothing to analyze." } else { "The input names no leader." };
        sentences.push(sentence.to_owned());
    }

    // The sentences so far concern the group. The findings about members concern whole servers.
    if let Some(first) = sentences.first_mut() {
        *first = groups::prefix_with_group_name(analysis, first);
    }

    // In an excerpt, a member's problem is the answer, and the leader is background.
    let members_come_first =
        analysis.is_excerpt() && analysis.leaderless.is_none() && endings(analysis).next().is_none();
    let position = if members_come_first { 0 } else { sentences.len() };
    sentences.splice(position..position, members::summarize_impairments(analysis));
    sentences.extend(stable_leader_notes(analysis));
    if let Some(quotations) = members::summarize_warnings(analysis) {
        sentences.push(quotations);
    }

    // The caveat follows the main finding, or ends the summary of an excerpt.
    if !analysis.coverage.is_empty() {
        let position = match (is_summary_only(analysis), analysis.is_excerpt()) {
            (true, _) if analysis.impairments.is_empty() => 0,
            (false, true) => sentences.len(),
            _ => 1,
        };
        sentences.insert(position.min(sentences.len()), analysis.coverage.clone());
    }

    if !analysis.problems.is_empty() {
        let problems = pluralize(analysis.problems.len(), "problem");
        sentences.push(format!("Reading the input gave {problems}, listed at the end."));
    }
    if !analysis.other_groups.is_empty() {
        sentences.push(format!("The report also covers {}.", pluralize(analysis.other_groups.len(), "other group")));
        sentences.extend(groups::longer_outage_note(analysis));
    }

    for sentence in &mut sentences {
        crate::logs::capitalize_placeholder(sentence);
    }
    sentences.join(" ")
}

/// Adds the sentences about the number of leaders and the `last` one. They are shorter after a more urgent sentence.
fn summarize_leaders(analysis: &Analysis, last: &Leadership, sentences: &mut Vec<String>) {
    let opens_summary = sentences.is_empty();
    let has_changed = analysis.leaders.len() > 1;
    if opens_summary && has_changed {
        sentences.push(leader_count(analysis) + ".");
    }

    let leader = lane_name(analysis, last.leader);
    // A follower that loses its leader does not know whether the leadership has ended.
    let is_end_unobserved = last.ending.as_ref().is_some_and(|ending| is_unobserved(analysis, ending));
    if has_changed || !opens_summary || is_end_unobserved {
        let qualifier = if analysis.coverage.is_empty() { "" } else { "known " };
        sentences.push(format!("The last {qualifier}leader was {leader}{}.", term_suffix(last)));
    } else if last.ending.is_some() {
        let end = last.until.map(|at| time::format(analysis.axis, at)).unwrap_or_default();
        let term = last.term.map(|term| format!(" term {term}")).unwrap_or_default();
        sentences.push(format!("{leader} led{term} until {end}, and the input shows no later leader."));
    } else {
        sentences.push(format!("{}, {leader}{}.", leader_count(analysis), term_suffix(last)));
    }
}

/// Adds a sentence about the causes of the leader changes, if there are any.
fn summarize_causes(analysis: &Analysis, sentences: &mut Vec<String>) {
    let all_endings: Vec<&Ending> = endings(analysis).map(|(_, ending)| ending).collect();
    match all_endings[..] {
        [] => {}
        // In an excerpt, what happened says more than the name of a cause.
        [ending] if is_unobserved(analysis, ending) => {
            if analysis.leaderless.is_none() {
                sentences.push(ending.explanation.clone());
            }
        }
        [ending] if !analysis.coverage.is_empty() && analysis.leaderless.is_none() => {
            sentences.push(format!("Cause: {}. {}", cause_label(ending), ending.explanation));
        }
        [ending] => sentences.push(format!("Cause: {}.", cause_label(ending))),
        _ => sentences.push(format!("Causes: {}.", tally_causes(&all_endings))),
    }
}

/// Whether the cause is unknown because logs are missing.
fn is_unobserved(analysis: &Analysis, ending: &Ending) -> bool {
    ending.cause == Cause::Unknown && !analysis.coverage.is_empty()
}

/// Lists the verdicts by frequency: `3 × shutdown, 1 × transfer`.
fn tally_causes(endings: &[&Ending]) -> String {
    let mut counts = BTreeMap::<String, usize>::new();
    for ending in endings {
        *counts.entry(cause_label(ending)).or_default() += 1;
    }
    let mut counts: Vec<_> = counts.into_iter().collect();
    counts.sort_by_key(|&(_, times)| Reverse(times));
    let items: Vec<String> = counts.iter().map(|(verdict, times)| format!("{times} × {verdict}")).collect();
    items.join(", ")
}

fn describe_input(analysis: &Analysis) -> String {
    let lanes = [(LaneKind::Member, "member"), (LaneKind::Client, "client")].map(|(kind, noun)| {
        let lane_count = analysis.lanes.iter().filter(|lane| lane.kind == kind).count();
        // Partial logs may not mention every member, and may mention one under two names.
        if lane_count == 0 || (kind == LaneKind::Member && !analysis.coverage.is_empty()) {
            String::new()
        } else {
            format!("{}, ", pluralize(lane_count, noun))
        }
    });

    // The last state is drawn one step wide, so `analysis.end` lies past the last step.
    let is_model_run = analysis.axis == Axis::Step && analysis.coverage.is_empty();
    let end = match analysis.marks.last() {
        Some(last_step) if is_model_run => last_step.at,
        _ => analysis.end,
    };
    format!(
        "The input has {} ({}): {}{}from {} to {}{}.",
        pluralize(analysis.files.len(), "file"),
        analysis.formats.join(", "),
        lanes.concat(),
        if analysis.coverage.is_empty() { "" } else { "recognized lines " },
        time::format(analysis.axis, analysis.begin),
        time::format(analysis.axis, end),
        if analysis.axis == Axis::Wall { " UTC" } else { "" },
    )
}

fn endings(analysis: &Analysis) -> impl DoubleEndedIterator<Item = (&Leadership, &Ending)> {
    analysis.leaders.iter().filter_map(|leadership| Some((leadership, leadership.ending.as_ref()?)))
}

fn leaderless_section(analysis: &Analysis) -> Vec<Block> {
    let Some(leaderless) = &analysis.leaderless else { return Vec::new() };
    let start = time::format(analysis.axis, leaderless.since);
    let mut blocks = vec![Block::Paragraph(format!("At least one member had no leader by {start}."))];
    for fact in leaderless.facts.iter().take(MAX_ROWS) {
        blocks.push(Block::Paragraph(fact.text.clone()));
        blocks.extend(quote_lines(analysis, &fact.lines));
    }
    blocks.extend(omission_note(leaderless.facts.len().saturating_sub(MAX_ROWS), "more fact"));
    if analysis.impairments.iter().all(|impairment| impairment.advice != leaderless.advice) {
        blocks.push(Block::Paragraph(format!("Next: {}", leaderless.advice)));
    }
    blocks
}

/// Groups the ended leaderships by cause, most frequent first.
fn leaderships_by_cause(analysis: &Analysis) -> Vec<(Cause, Vec<&Leadership>)> {
    let mut causes = BTreeMap::<Cause, Vec<&Leadership>>::new();
    for (leadership, ending) in endings(analysis) {
        causes.entry(ending.cause).or_default().push(leadership);
    }
    let mut causes: Vec<_> = causes.into_iter().collect();
    causes.sort_by_key(|(_, leaderships)| Reverse(leaderships.len()));
    causes
}

/// Returns a summary table by cause, if there are too many leader changes to list in detail.
fn causes_section(analysis: &Analysis) -> Vec<Block> {
    if endings(analysis).count() <= MAX_DETAILS {
        return Vec::new();
    }
    let mut rows = vec![header_row(&["cause", "times", "confirmed", "leaders", "latest"])];
    for (cause, leaderships) in leaderships_by_cause(analysis) {
        let confirmed = leaderships
            .iter()
            .filter(|leadership| leadership.ending.as_ref().is_some_and(|ending| ending.is_confirmed))
            .count();
        let mut leaders = BTreeMap::<&str, usize>::new();
        for leadership in leaderships.iter() {
            *leaders.entry(lane_name(analysis, leadership.leader)).or_default() += 1;
        }
        let leaders: Vec<String> = leaders.iter().map(|(name, times)| format!("{name} ({times})")).collect();
        let latest = leaderships
            .iter()
            .filter_map(|leadership| leadership.until)
            .max()
            .map(|at| time::format(analysis.axis, at));
        let times = leaderships.len().to_string();
        let confirmed = confirmed.to_string();
        rows.push(vec![cause.name().to_owned(), times, confirmed, leaders.join(", "), latest.unwrap_or_default()]);
    }
    vec![Block::Table(rows)]
}

fn leaders_section(analysis: &Analysis) -> Vec<Block> {
    if analysis.leaders.is_empty() {
        return Vec::new();
    }
    let mut rows = vec![header_row(&["term", "leader", "from", "led for", "ended by"])];
    let skipped = analysis.leaders.len().saturating_sub(MAX_ROWS);
    let mut outages = outages(analysis).into_iter().skip_while(|outage| outage.next_leader < skipped).peekable();
    for (index, leadership) in analysis.leaders.iter().enumerate().skip(skipped) {
        if let Some(outage) = outages.next_if(|outage| outage.next_leader == index) {
            rows.push(outage_row(analysis, outage.from, outage.is_certain, outage.format_length(), ""));
        }
        rows.push(leader_row(analysis, leadership));
    }
    if analysis.leaderless.is_some()
        && analysis.axis != Axis::Step
        && let Some(from) = analysis.leaders.last().and_then(|last| last.until)
    {
        let length = time::format_duration(analysis.end.saturating_sub(from));
        rows.push(outage_row(analysis, from, analysis.coverage.is_empty(), length, "(the input ends)"));
    }

    let mut blocks = vec![Block::Table(rows)];
    blocks.extend(omission_note(skipped, "earlier leader"));
    blocks
}

fn outage_row(analysis: &Analysis, from: Timestamp, is_certain: bool, length: String, ended_by: &str) -> Vec<String> {
    let leader = if is_certain { "(no leader)" } else { "(no known leader)" };
    vec![String::new(), leader.to_owned(), time::format(analysis.axis, from), length, ended_by.to_owned()]
}

fn leader_row(analysis: &Analysis, leadership: &Leadership) -> Vec<String> {
    let term = leadership.term.map_or("?".to_owned(), |term| term.to_string());
    let is_start_known = has_known_start(analysis, leadership);
    let start = format!("{}{}", if is_start_known { "" } else { "by " }, time::format(analysis.axis, leadership.from));

    let length = leadership.until.unwrap_or(analysis.end).saturating_sub(leadership.from);
    // Partial logs may show the end only by the next leader's line.
    let is_upper_bound =
        !analysis.coverage.is_empty() && leadership.ending.as_ref().is_some_and(|ending| !ending.is_confirmed);
    let duration = match analysis.axis {
        _ if !is_start_known => "?".to_owned(),
        Axis::Step => pluralize(usize::try_from(length).unwrap_or(0), "step"),
        Axis::Wall if is_upper_bound => format!("up to {}", time::format_duration(length)),
        Axis::Wall | Axis::Elapsed => time::format_duration(length),
    };

    let cause = match (&leadership.ending, leadership.until) {
        (Some(ending), _) => cause_label(ending),
        (None, Some(_)) => "unknown".to_owned(),
        (None, None) => "(the input ends)".to_owned(),
    };
    vec![term, lane_name(analysis, leadership.leader).to_owned(), start, duration, cause]
}

/// Whether the input shows the leader's previous role. If not, the leadership may have started earlier.
pub fn has_known_start(analysis: &Analysis, leadership: &Leadership) -> bool {
    let is_unknown_before =
        |span: &Span| (span.lane, span.kind, span.until) == (leadership.leader, SpanKind::Unknown, leadership.from);
    analysis.axis != Axis::Wall || (leadership.from > analysis.begin && !analysis.spans.iter().any(is_unknown_before))
}

/// Describes the latest leader change for each cause, plus the most recent others up to `MAX_DETAILS`.
fn changes_section(analysis: &Analysis) -> Vec<Block> {
    let all_endings: Vec<_> = endings(analysis).collect();
    let mut causes = BTreeSet::new();
    let mut chosen = Vec::new();
    let mut repetitions = Vec::new();
    for (index, (_, ending)) in all_endings.iter().enumerate().rev() {
        if causes.insert(ending.cause) {
            chosen.push(index);
        } else {
            repetitions.push(index);
        }
    }

    chosen.extend(repetitions);
    chosen.truncate(MAX_DETAILS);
    chosen.sort_unstable();
    let mut blocks = Vec::new();
    let mut given_advice = BTreeSet::new();
    for &index in &chosen {
        let (leadership, ending) = all_endings[index];
        let end_time = leadership.until.map(|at| format!(", {}", time::format(analysis.axis, at))).unwrap_or_default();
        blocks.push(Block::Heading(
            3,
            format!(
                "{}{}{end_time}: {}",
                lane_name(analysis, leadership.leader),
                term_suffix(leadership),
                cause_label(ending)
            ),
        ));
        blocks.push(Block::Paragraph(ending.explanation.clone()));
        blocks.extend(quote_lines(analysis, &ending.lines));
        if let Some(nearby) = quote_lines(analysis, &ending.nearby) {
            blocks.extend([Block::Paragraph("Other warnings and errors around that time:".to_owned()), nearby]);
        }
        if !ending.advice.is_empty() && given_advice.insert(&ending.advice) {
            blocks.push(Block::Paragraph(format!("Next: {}", ending.advice)));
        }
    }
    blocks.extend(omission_note(all_endings.len() - chosen.len(), "earlier change"));
    blocks
}

/// Lists the last events of an analysis without a diagnosed leader change, such as a counterexample's steps.
fn events_section(analysis: &Analysis) -> Vec<Block> {
    let is_listed = |kind| analysis.leaders.is_empty() || !matches!(kind, MarkKind::Step | MarkKind::Election);
    let marks: Vec<_> = analysis.marks.iter().filter(|mark| is_listed(mark.kind)).collect();
    if marks.is_empty() || is_summary_only(analysis) || endings(analysis).next().is_some() {
        return Vec::new();
    }
    let skipped = marks.len().saturating_sub(MAX_ROWS);
    let mut rows = vec![header_row(&["when", "where", "what"])];
    rows.extend(marks[skipped..].iter().map(|mark| {
        let times = if mark.count > 1 { format!(" ({} times)", mark.count) } else { String::new() };
        let lane = mark.lane.map_or("", |lane| lane_name(analysis, lane));
        vec![time::format(analysis.axis, mark.at), lane.to_owned(), format!("{}{times}", mark.text)]
    }));

    let mut blocks = vec![Block::Table(rows)];
    blocks.extend(omission_note(skipped, "earlier event"));
    blocks
}

/// Quotes the lines of the events that no finding and no warning quotes, connection failures and delays first.
fn unquoted_events_section(analysis: &Analysis) -> Vec<Block> {
    let facts = analysis.leaderless.iter().flat_map(|leaderless| &leaderless.facts);
    let mut quoted = BTreeSet::<LineId>::new();
    quoted.extend(facts.flat_map(|fact| &fact.lines));
    quoted.extend(analysis.impairments.iter().flat_map(|impairment| &impairment.lines));
    quoted.extend(analysis.warnings.iter().flat_map(|warning| &warning.lines));
    quoted.extend(endings(analysis).flat_map(|(_, ending)| &ending.lines));

    let (troubles, others): (Vec<_>, Vec<_>) =
        analysis.marks.iter().partition(|mark| matches!(mark.kind, MarkKind::Contact | MarkKind::Slow));
    let mut lines = Vec::new();
    for &line in troubles.into_iter().chain(others).flat_map(|mark| &mark.lines) {
        if quoted.insert(line) {
            lines.push(line);
        }
    }

    let mut blocks = Vec::new();
    blocks.extend(quote_lines(analysis, &lines));
    blocks.extend(omission_note(lines.len().saturating_sub(MAX_QUOTED), "more event"));
    blocks
}

fn checks_section(analysis: &Analysis, wants_violations: bool) -> Vec<Block> {
    let mut blocks = Vec::new();
    for check in analysis.checks.iter().filter(|check| (check.holds == Some(false)) == wants_violations).take(MAX_ROWS)
    {
        let result = match check.holds {
            Some(true) => "passed",
            Some(false) => "failed",
            None => "is inconclusive",
        };
        let at = check.at.map(|at| format!(" at {}", time::format(analysis.axis, at))).unwrap_or_default();
        blocks.push(Block::Paragraph(format!("The check of {} {result}{at}. {}", check.name, check.text)));
        blocks.extend(quote_lines(analysis, &check.lines));
    }
    blocks
}

/// Returns a table of the members' names, clock offsets and problem counts. Empty columns are omitted.
fn members_section(analysis: &Analysis) -> Vec<Block> {
    let mut rows = vec![header_row(&[
        "member",
        "id",
        "address",
        "clock ahead by",
        "slowness warnings",
        "connection events",
        "down",
    ])];

    let lanes = (0..).map(LaneId).zip(&analysis.lanes).filter(|(_, lane)| lane.kind == LaneKind::Member);
    for (id, lane) in lanes.take(MAX_ROWS) {
        let tally = |times: usize, noun| if times == 0 { String::new() } else { pluralize(times, noun) };
        let mark_tally = |kind| {
            let marks = analysis.marks.iter().filter(|mark| mark.lane == Some(id) && mark.kind == kind);
            tally(marks.fold(0, |sum: usize, mark| sum.saturating_add(mark.count as usize)), "time")
        };
        let clock = lane.clock.map(|clock| match (clock.ahead_us, clock.uncertainty_us) {
            (0, 0) => "(the reference)".to_owned(),
            (ahead, uncertainty) => {
                format!("{} ± {}", time::format_duration(ahead), time::format_duration(uncertainty))
            }
        });
        let outage_count = analysis.spans.iter().filter(|span| span.lane == id && span.kind == SpanKind::Down).count();
        rows.push(vec![
            lane.name.clone(),
            lane.id.clone().unwrap_or_default(),
            lane.address.clone().unwrap_or_default(),
            clock.unwrap_or_default(),
            mark_tally(MarkKind::Slow),
            mark_tally(MarkKind::Contact),
            tally(outage_count, "time"),
        ]);
    }

    let filled_columns: Vec<usize> =
        (0..rows[0].len()).filter(|&column| rows[1..].iter().any(|row| !row[column].is_empty())).collect();
    if filled_columns.len() < 2 {
        return Vec::new();
    }
    let keep_filled_cells =
        |row: &Vec<String>| -> Vec<String> { filled_columns.iter().map(|&column| row[column].clone()).collect() };
    vec![Block::Table(rows.iter().map(keep_filled_cells).collect())]
}

fn bullet_list(sentences: &[String]) -> Vec<Block> {
    if sentences.is_empty() {
        return Vec::new();
    }
    let mut blocks = vec![Block::List(sentences.iter().take(MAX_ROWS).cloned().collect())];
    blocks.extend(omission_note(sentences.len().saturating_sub(MAX_ROWS), "more sentence"));
    blocks
}

fn quote_lines(analysis: &Analysis, ids: &[LineId]) -> Option<Block> {
    let lines = ids.iter().filter_map(|id| analysis.lines.get(id.0 as usize)).take(MAX_QUOTED);
    let file = |index: u32| analysis.files.get(index as usize).map_or("?", String::as_str);
    let lines: Vec<String> = lines.map(|line| format!("{}:{}: {}", file(line.file), line.number, line.text)).collect();
    if lines.is_empty() { None } else { Some(Block::Quote(lines)) }
}

/// States that `amount` items were left out, unless none were.
fn omission_note(amount: usize, noun: &str) -> Option<Block> {
    if amount == 0 {
        return None;
    }
    let items = pluralize(amount, noun);
    Some(Block::Paragraph(format!("Omitted: {items}. The web page and the JSON output show everything.")))
}

fn cause_label(ending: &Ending) -> String {
    let doubt = if ending.is_confirmed || ending.cause == Cause::Unknown { "" } else { " (unconfirmed)" };
    format!("{}{doubt}", ending.cause.name())
}

fn header_row(titles: &[&str]) -> Vec<String> {
    titles.iter().map(|&title| title.to_owned()).collect()
}

fn lane_name(analysis: &Analysis, lane: LaneId) -> &str {
    analysis.lanes.get(lane.0 as usize).map_or("?", |lane| &lane.name)
}

fn term_suffix(leadership: &Leadership) -> String {
    leadership.term.map(|term| format!(" in term {term}")).unwrap_or_default()
}
