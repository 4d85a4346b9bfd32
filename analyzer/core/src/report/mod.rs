//! Renders an analysis as a report: the summary first, then the evidence.
//!
//! The report's length is bounded for any analysis. It states how much it omits; the JSON output has the rest.

mod groups;
mod members;
mod render;
mod unchanged;
mod verdict;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

pub use self::members::{impairment, warning};
use self::render::Block;
pub use self::unchanged::findings as troubles;
pub use self::verdict::verdict as check_summary;
use crate::time::{self, count};
use crate::{Analysis, Axis, Cause, Ending, LaneId, LaneKind, Leadership, LineId, MarkKind, Span, SpanKind};

/// The maximum number of rows in a table or list: about one screen.
const MAX_ROWS: usize = 40;
/// The maximum number of leader changes described in detail: a few screens.
const MAX_DETAILS: usize = 12;
/// The maximum number of lines quoted per finding.
const MAX_QUOTED: usize = 10;

/// Renders the report as Markdown.
pub fn markdown(analysis: &Analysis) -> String {
    render::markdown(&blocks(analysis))
}

/// Renders the report for a terminal. The output contains no control characters except line feeds.
pub fn text(analysis: &Analysis) -> String {
    render::text(&blocks(analysis))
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
        leaders => format!("The leader changed {bound}{} times", leaders - 1),
    }
}

/// Renders one finding for a terminal: two paragraphs followed by the evidence.
pub(crate) fn finding(head: &str, text: &str, lines: &[String]) -> String {
    let mut blocks = vec![Block::Paragraph(head.to_owned()), Block::Paragraph(text.to_owned())];
    if !lines.is_empty() {
        blocks.push(Block::Quote(lines.to_vec()));
    }
    render::text(&blocks)
}

fn blocks(analysis: &Analysis) -> Vec<Block> {
    let mut out = vec![Block::Paragraph(summary(analysis))];
    // Tables would only restate the lines of an excerpt.
    let is_brief = analysis.is_excerpt();
    let unless_brief = |blocks| if is_brief { Vec::new() } else { blocks };
    if is_brief && analysis.axis == Axis::Wall {
        out.push(Block::Paragraph("Timestamps with a time zone are converted to UTC.".to_owned()));
    } else if !analysis.lanes.is_empty() && !is_summary_only(analysis) {
        out.push(Block::Paragraph(scope(analysis)));
    }

    let mut add_section = |title: &str, body: Vec<Block>| {
        if !body.is_empty() {
            out.push(Block::Heading(2, title.to_owned()));
            out.extend(body);
        }
    };
    add_section("Violations", checks(analysis, true));
    add_section("Why is there no leader?", leaderless(analysis));
    add_section("Findings about members", members::impairments(analysis));
    add_section("Other groups", list(&groups::other_groups(analysis)));
    add_section("Causes", causes(analysis));
    let title = if analysis.group.is_empty() { "Leaders".to_owned() } else { format!("Leaders of {}", analysis.group) };
    let has_duration = endings(analysis).any(|(leadership, _)| has_known_start(analysis, leadership));
    add_section(&title, if has_duration { leaders(analysis) } else { unless_brief(leaders(analysis)) });
    add_section("Why each leadership ended", changes(analysis));
    add_section("Checks", unless_brief(checks(analysis, false)));
    if is_brief {
        add_section("Other events", unquoted_events(analysis));
    } else {
        add_section("Events", events(analysis));
    }

    for (title, body) in groups::sections(analysis) {
        add_section(&title, body);
    }
    add_section(
        if is_summary_only(analysis) { "Warnings and errors" } else { "Other warnings and errors" },
        members::warnings(analysis),
    );
    add_section("Members", unless_brief(members(analysis)));
    add_section("Missing information", list(&analysis.missing));
    add_section("Problems with the input", list(&analysis.problems));
    let is_repeated =
        analysis.leaderless.as_ref().is_some_and(|leaderless| leaderless.next.ends_with(&analysis.to_settle))
            || (is_brief && endings(analysis).any(|(_, ending)| ending.next == analysis.to_settle));
    if !analysis.to_settle.is_empty() && !is_repeated {
        add_section("How to confirm", vec![Block::Paragraph(analysis.to_settle.clone())]);
    }
    out
}

fn summary(analysis: &Analysis) -> String {
    let mut sentences = check_summary(analysis);
    if let Some(leaderless) = &analysis.leaderless {
        sentences.push(leaderless.explanation.clone());
    }
    if let Some(last) = analysis.leaders.last() {
        summarize_leaders(analysis, last, &mut sentences);
        summarize_causes(analysis, &mut sentences);
    } else if sentences.is_empty() {
        let passed_checks = analysis.checks.iter().filter(|check| check.holds == Some(true));
        sentences.extend(passed_checks.map(|check| format!("Holds: {}.", check.name)));
    }

    let has_outcome = !analysis.impairments.is_empty() || unchanged::unnamed_leader(analysis).is_some();
    if sentences.is_empty() && !is_summary_only(analysis) && !has_outcome {
        let is_empty = analysis.lanes.is_empty() && analysis.marks.is_empty() && analysis.values.is_empty();
        let sentence = if is_empty { "The input contains nothing to analyze." } else { "The input names no leader." };
        sentences.push(sentence.to_owned());
    }

    // The sentences so far concern the group. The findings about members concern whole servers.
    if let Some(first) = sentences.first_mut() {
        *first = groups::named(analysis, first);
    }

    // In an excerpt, a member's problem is the answer, and the leader is background.
    let members_come_first =
        analysis.is_excerpt() && analysis.leaderless.is_none() && endings(analysis).next().is_none();
    let position = if members_come_first { 0 } else { sentences.len() };
    sentences.splice(position..position, members::summary(analysis));
    sentences.extend(troubles(analysis));
    if let Some(quotations) = members::notable_lines(analysis) {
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
        let problems = count(analysis.problems.len(), "problem");
        sentences.push(format!("Reading the input gave {problems}, listed at the end."));
    }
    if !analysis.other_groups.is_empty() {
        sentences.push(format!("The report also covers {}.", count(analysis.other_groups.len(), "other group")));
    }

    for sentence in &mut sentences {
        crate::logs::capitalize(sentence);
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

    let leader = name(analysis, last.leader);
    // A follower that loses its leader does not know whether the leadership has ended.
    let is_end_unobserved = last.ending.as_ref().is_some_and(|ending| is_unobserved(analysis, ending));
    if has_changed || !opens_summary || is_end_unobserved {
        let qualifier = if analysis.coverage.is_empty() { "" } else { "known " };
        sentences.push(format!("The last {qualifier}leader was {leader}{}.", in_term(last)));
    } else if last.ending.is_some() {
        let end = last.until.map(|at| time::format(analysis.axis, at)).unwrap_or_default();
        let term = last.term.map(|term| format!(" term {term}")).unwrap_or_default();
        sentences.push(format!("{leader} led{term} until {end}, and the input shows no later leader."));
    } else {
        sentences.push(format!("{}, {leader}{}.", leader_count(analysis), in_term(last)));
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
            sentences.push(format!("Cause: {}. {}", verdict(ending), ending.explanation));
        }
        [ending] => sentences.push(format!("Cause: {}.", verdict(ending))),
        _ => sentences.push(format!("Causes: {}.", tally_verdicts(&all_endings))),
    }
}

/// Whether the cause is unknown because logs are missing.
fn is_unobserved(analysis: &Analysis, ending: &Ending) -> bool {
    ending.cause == Cause::Unknown && !analysis.coverage.is_empty()
}

/// Lists the verdicts by frequency: `3 × shutdown, 1 × transfer`.
fn tally_verdicts(endings: &[&Ending]) -> String {
    let mut counts = BTreeMap::<String, usize>::new();
    for ending in endings {
        *counts.entry(verdict(ending)).or_default() += 1;
    }
    let mut counts: Vec<_> = counts.into_iter().collect();
    counts.sort_by_key(|&(_, times)| Reverse(times));
    let items: Vec<String> = counts.iter().map(|(verdict, times)| format!("{times} × {verdict}")).collect();
    items.join(", ")
}

fn scope(analysis: &Analysis) -> String {
    let lanes = [(LaneKind::Member, "member"), (LaneKind::Client, "client")].map(|(kind, noun)| {
        let lane_count = analysis.lanes.iter().filter(|lane| lane.kind == kind).count();
        // Partial logs may not mention every member, and may mention one under two names.
        if lane_count == 0 || (kind == LaneKind::Member && !analysis.coverage.is_empty()) {
            String::new()
        } else {
            format!("{}, ", count(lane_count, noun))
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
        count(analysis.files.len(), "file"),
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

fn leaderless(analysis: &Analysis) -> Vec<Block> {
    let Some(leaderless) = &analysis.leaderless else { return Vec::new() };
    let start = time::format(analysis.axis, leaderless.since);
    let mut out = vec![Block::Paragraph(format!("At least one member had no leader by {start}."))];
    for fact in leaderless.facts.iter().take(MAX_ROWS) {
        out.push(Block::Paragraph(fact.text.clone()));
        out.extend(quote(analysis, &fact.lines));
    }
    out.extend(omitted(leaderless.facts.len().saturating_sub(MAX_ROWS), "more fact"));
    if analysis.impairments.iter().all(|impairment| impairment.next != leaderless.next) {
        out.push(Block::Paragraph(format!("Next: {}", leaderless.next)));
    }
    out
}

/// Groups the ended leaderships by cause, most frequent first.
fn by_cause(analysis: &Analysis) -> Vec<(Cause, Vec<&Leadership>)> {
    let mut causes = BTreeMap::<Cause, Vec<&Leadership>>::new();
    for (leadership, ending) in endings(analysis) {
        causes.entry(ending.cause).or_default().push(leadership);
    }
    let mut causes: Vec<_> = causes.into_iter().collect();
    causes.sort_by_key(|(_, leaderships)| Reverse(leaderships.len()));
    causes
}

/// Returns a summary table by cause, if there are too many leader changes to list in detail.
fn causes(analysis: &Analysis) -> Vec<Block> {
    if endings(analysis).count() <= MAX_DETAILS {
        return Vec::new();
    }
    let mut rows = vec![header_row(&["cause", "times", "confirmed", "leaders", "latest"])];
    for (cause, leaderships) in by_cause(analysis) {
        let confirmed = leaderships
            .iter()
            .filter(|leadership| leadership.ending.as_ref().is_some_and(|ending| ending.sure))
            .count();
        let mut leaders = BTreeMap::<&str, usize>::new();
        for leadership in leaderships.iter() {
            *leaders.entry(name(analysis, leadership.leader)).or_default() += 1;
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

fn leaders(analysis: &Analysis) -> Vec<Block> {
    if analysis.leaders.is_empty() {
        return Vec::new();
    }
    let mut rows = vec![header_row(&["term", "leader", "from", "led for", "ended by"])];
    let skipped = analysis.leaders.len().saturating_sub(MAX_ROWS);
    rows.extend(analysis.leaders[skipped..].iter().map(|leadership| leader_row(analysis, leadership)));

    let mut out = vec![Block::Table(rows)];
    out.extend(omitted(skipped, "earlier leader"));
    out
}

fn leader_row(analysis: &Analysis, leadership: &Leadership) -> Vec<String> {
    let term = leadership.term.map_or("?".to_owned(), |term| term.to_string());
    let is_start_known = has_known_start(analysis, leadership);
    let start = format!("{}{}", if is_start_known { "" } else { "by " }, time::format(analysis.axis, leadership.from));

    let length = leadership.until.unwrap_or(analysis.end).saturating_sub(leadership.from);
    // Partial logs may show the end only by the next leader's line.
    let is_upper_bound = !analysis.coverage.is_empty() && leadership.ending.as_ref().is_some_and(|ending| !ending.sure);
    let duration = match analysis.axis {
        _ if !is_start_known => "?".to_owned(),
        Axis::Step => count(usize::try_from(length).unwrap_or(0), "step"),
        Axis::Wall if is_upper_bound => format!("up to {}", time::duration(length)),
        Axis::Wall | Axis::Elapsed => time::duration(length),
    };

    let cause = match (&leadership.ending, leadership.until) {
        (Some(ending), _) => verdict(ending),
        (None, Some(_)) => "unknown".to_owned(),
        (None, None) => "(the input ends)".to_owned(),
    };
    vec![term, name(analysis, leadership.leader).to_owned(), start, duration, cause]
}

/// Whether the input shows the leader's previous role. If not, the leadership may have started earlier.
pub fn has_known_start(analysis: &Analysis, leadership: &Leadership) -> bool {
    let unknown =
        |span: &Span| (span.lane, span.kind, span.until) == (leadership.leader, SpanKind::Unknown, leadership.from);
    analysis.axis != Axis::Wall || (leadership.from > analysis.begin && !analysis.spans.iter().any(unknown))
}

/// Describes the latest leader change for each cause, plus the most recent others up to `MAX_DETAILS`.
fn changes(analysis: &Analysis) -> Vec<Block> {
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
    let mut out = Vec::new();
    let mut given_advice = BTreeSet::new();
    for &index in &chosen {
        let (leadership, ending) = all_endings[index];
        let end_time = leadership.until.map(|at| format!(", {}", time::format(analysis.axis, at))).unwrap_or_default();
        out.push(Block::Heading(
            3,
            format!("{}{}{end_time}: {}", name(analysis, leadership.leader), in_term(leadership), verdict(ending)),
        ));
        out.push(Block::Paragraph(ending.explanation.clone()));
        out.extend(quote(analysis, &ending.lines));
        if let Some(nearby) = quote(analysis, &ending.nearby) {
            out.extend([Block::Paragraph("Other warnings and errors around that time:".to_owned()), nearby]);
        }
        if !ending.next.is_empty() && given_advice.insert(&ending.next) {
            out.push(Block::Paragraph(format!("Next: {}", ending.next)));
        }
    }
    out.extend(omitted(all_endings.len() - chosen.len(), "earlier change"));
    out
}

/// Lists the last events of an analysis without a diagnosed leader change, such as a counterexample's steps.
fn events(analysis: &Analysis) -> Vec<Block> {
    let is_listed = |kind| analysis.leaders.is_empty() || !matches!(kind, MarkKind::Step | MarkKind::Election);
    let marks: Vec<_> = analysis.marks.iter().filter(|mark| is_listed(mark.kind)).collect();
    if marks.is_empty() || is_summary_only(analysis) || endings(analysis).next().is_some() {
        return Vec::new();
    }
    let skipped = marks.len().saturating_sub(MAX_ROWS);
    let mut rows = vec![header_row(&["when", "where", "what"])];
    rows.extend(marks[skipped..].iter().map(|mark| {
        let times = if mark.count > 1 { format!(" ({} times)", mark.count) } else { String::new() };
        let lane = mark.lane.map_or("", |lane| name(analysis, lane));
        vec![time::format(analysis.axis, mark.at), lane.to_owned(), format!("{}{times}", mark.text)]
    }));

    let mut out = vec![Block::Table(rows)];
    out.extend(omitted(skipped, "earlier event"));
    out
}

/// Quotes the lines of the events that no finding and no warning quotes, connection failures and delays first.
fn unquoted_events(analysis: &Analysis) -> Vec<Block> {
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

    let mut out = Vec::new();
    out.extend(quote(analysis, &lines));
    out.extend(omitted(lines.len().saturating_sub(MAX_QUOTED), "more event"));
    out
}

fn checks(analysis: &Analysis, wants_violations: bool) -> Vec<Block> {
    let mut out = Vec::new();
    for check in analysis.checks.iter().filter(|check| (check.holds == Some(false)) == wants_violations).take(MAX_ROWS)
    {
        let result = match check.holds {
            Some(true) => "passed",
            Some(false) => "failed",
            None => "is inconclusive",
        };
        let at = check.at.map(|at| format!(" at {}", time::format(analysis.axis, at))).unwrap_or_default();
        out.push(Block::Paragraph(format!("The check of {} {result}{at}. {}", check.name, check.text)));
        out.extend(quote(analysis, &check.lines));
    }
    out
}

/// Returns a table of the members' names, clock offsets and problem counts. Empty columns are omitted.
fn members(analysis: &Analysis) -> Vec<Block> {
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
        let tally = |times: usize, noun| if times == 0 { String::new() } else { count(times, noun) };
        let marks = |kind| {
            let marks = analysis.marks.iter().filter(|mark| mark.lane == Some(id) && mark.kind == kind);
            tally(marks.fold(0, |sum: usize, mark| sum.saturating_add(mark.count as usize)), "time")
        };
        let clock = lane.clock.map(|clock| match (clock.ahead_us, clock.uncertainty_us) {
            (0, 0) => "(the reference)".to_owned(),
            (ahead, uncertainty) => format!("{} ± {}", time::duration(ahead), time::duration(uncertainty)),
        });
        rows.push(vec![
            lane.name.clone(),
            lane.id.clone().unwrap_or_default(),
            lane.address.clone().unwrap_or_default(),
            clock.unwrap_or_default(),
            marks(MarkKind::Slow),
            marks(MarkKind::Contact),
            tally(analysis.spans.iter().filter(|span| span.lane == id && span.kind == SpanKind::Down).count(), "time"),
        ]);
    }

    let filled_columns: Vec<usize> =
        (0..rows[0].len()).filter(|&column| rows[1..].iter().any(|row| !row[column].is_empty())).collect();
    if filled_columns.len() < 2 {
        return Vec::new();
    }
    vec![Block::Table(
        rows.iter().map(|row| filled_columns.iter().map(|&column| row[column].clone()).collect()).collect(),
    )]
}

fn list(sentences: &[String]) -> Vec<Block> {
    if sentences.is_empty() {
        return Vec::new();
    }
    let mut out = vec![Block::List(sentences.iter().take(MAX_ROWS).cloned().collect())];
    out.extend(omitted(sentences.len().saturating_sub(MAX_ROWS), "more sentence"));
    out
}

fn quote(analysis: &Analysis, ids: &[LineId]) -> Option<Block> {
    let lines = ids.iter().filter_map(|id| analysis.lines.get(id.0 as usize)).take(MAX_QUOTED);
    let file = |index: u32| analysis.files.get(index as usize).map_or("?", String::as_str);
    let lines: Vec<String> = lines.map(|line| format!("{}:{}: {}", file(line.file), line.number, line.text)).collect();
    if lines.is_empty() { None } else { Some(Block::Quote(lines)) }
}

/// States that `amount` items were left out, unless none were.
fn omitted(amount: usize, noun: &str) -> Option<Block> {
    if amount == 0 {
        return None;
    }
    let items = count(amount, noun);
    Some(Block::Paragraph(format!("Omitted: {items}. The web page and the JSON output show everything.")))
}

fn verdict(ending: &Ending) -> String {
    let doubt = if ending.sure || ending.cause == Cause::Unknown { "" } else { " (unconfirmed)" };
    format!("{}{doubt}", ending.cause.name())
}

fn header_row(titles: &[&str]) -> Vec<String> {
    titles.iter().map(|&title| title.to_owned()).collect()
}

fn name(analysis: &Analysis, lane: LaneId) -> &str {
    analysis.lanes.get(lane.0 as usize).map_or("?", |lane| &lane.name)
}

fn in_term(leadership: &Leadership) -> String {
    leadership.term.map(|term| format!(" in term {term}")).unwrap_or_default()
}
