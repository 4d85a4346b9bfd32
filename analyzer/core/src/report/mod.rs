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
pub use self::verdict::verdict as of_checks;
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
    blocks.extend((!lines.is_empty()).then(|| Block::Quote(lines.to_vec())));
    render::text(&blocks)
}

fn blocks(analysis: &Analysis) -> Vec<Block> {
    let mut out = vec![Block::Paragraph(summary(analysis))];
    // Tables would only restate the lines of an excerpt.
    let is_brief = analysis.is_excerpt();
    let in_full = |blocks| if is_brief { Vec::new() } else { blocks };
    if is_brief && analysis.axis == Axis::Wall {
        out.push(Block::Paragraph("Timestamps with a time zone are converted to UTC.".to_owned()));
    } else if !analysis.lanes.is_empty() && !is_summary_only(analysis) {
        out.push(Block::Paragraph(scope(analysis)));
    }
    let mut section = |title: &str, body: Vec<Block>| {
        if !body.is_empty() {
            out.push(Block::Heading(2, title.to_owned()));
            out.extend(body);
        }
    };
    section("Violations", checks(analysis, true));
    section("Why is there no leader?", leaderless(analysis));
    section("Findings about members", members::impairments(analysis));
    section("Other groups", list(&groups::other_groups(analysis)));
    section("Causes", causes(analysis));
    let title = if analysis.group.is_empty() { "Leaders".to_owned() } else { format!("Leaders of {}", analysis.group) };
    let has_duration = endings(analysis).any(|(led, _)| is_seen_to_begin(analysis, led));
    section(&title, if has_duration { leaders(analysis) } else { in_full(leaders(analysis)) });
    section("Why each leadership ended", changes(analysis));
    section("Checks", in_full(checks(analysis, false)));
    if is_brief {
        section("Other events", unquoted_events(analysis));
    } else {
        section("Events", events(analysis));
    }
    groups::sections(analysis).for_each(|(title, body)| section(&title, body));
    section(
        if is_summary_only(analysis) { "Warnings and errors" } else { "Other warnings and errors" },
        members::warnings(analysis),
    );
    section("Members", in_full(members(analysis)));
    section("Missing information", list(&analysis.missing));
    section("Problems with the input", list(&analysis.problems));
    let is_repeated =
        analysis.leaderless.as_ref().is_some_and(|leaderless| leaderless.next.ends_with(&analysis.to_settle))
            || (is_brief && endings(analysis).any(|(_, ending)| ending.next == analysis.to_settle));
    if !analysis.to_settle.is_empty() && !is_repeated {
        section("How to confirm", vec![Block::Paragraph(analysis.to_settle.clone())]);
    }
    out
}

fn summary(analysis: &Analysis) -> String {
    let mut sentences = of_checks(analysis);
    sentences.extend(analysis.leaderless.iter().map(|leaderless| leaderless.explanation.clone()));
    if let Some(last) = analysis.leaders.last() {
        let leader = format!("{}{}", name(analysis, last.leader), in_term(last));
        let last_leader =
            format!("The last {}leader was {leader}.", if analysis.coverage.is_empty() { "" } else { "known " });
        let is_first = sentences.is_empty();
        let is_unobserved = |ending: &Ending| ending.cause == Cause::Unknown && !analysis.coverage.is_empty();
        if is_first && analysis.leaders.len() > 1 {
            sentences.push(leader_count(analysis) + ".");
        }
        sentences.push(match analysis.leaders.len() - 1 {
            // A follower that loses its leader does not know whether the leadership has ended.
            0 if last.ending.as_ref().is_some_and(is_unobserved) => last_leader,
            0 if is_first && last.ending.is_some() => {
                let until = last.until.map(|at| time::format(analysis.axis, at)).unwrap_or_default();
                let term = last.term.map(|term| format!(" term {term}")).unwrap_or_default();
                format!("{} led{term} until {until}, and the input shows no later leader.", name(analysis, last.leader))
            }
            0 if is_first => format!("{}, {leader}.", leader_count(analysis)),
            _ => last_leader,
        });
        let mut verdicts = BTreeMap::<String, usize>::new();
        endings(analysis).for_each(|(_, ending)| *verdicts.entry(verdict(ending)).or_default() += 1);
        let mut verdicts: Vec<_> = verdicts.into_iter().collect();
        verdicts.sort_by_key(|&(_, times)| Reverse(times));
        let listed: Vec<String> = verdicts.iter().map(|(verdict, times)| format!("{times} × {verdict}")).collect();
        match endings(analysis).collect::<Vec<_>>()[..] {
            [] => {}
            // In an excerpt, what happened says more than the name of a cause.
            [(_, only)] if is_unobserved(only) => {
                sentences.extend(analysis.leaderless.is_none().then(|| only.explanation.clone()));
            }
            [(_, only)] if !analysis.coverage.is_empty() && analysis.leaderless.is_none() => {
                sentences.push(format!("Cause: {}. {}", verdict(only), only.explanation));
            }
            [(_, only)] => sentences.push(format!("Cause: {}.", verdict(only))),
            _ => sentences.push(format!("Causes: {}.", listed.join(", "))),
        }
    } else if sentences.is_empty() {
        let held = analysis.checks.iter().filter(|check| check.holds == Some(true));
        sentences.extend(held.map(|check| format!("Holds: {}.", check.name)));
    }
    let has_outcome = !analysis.impairments.is_empty() || unchanged::unnamed_leader(analysis).is_some();
    if sentences.is_empty() && !is_summary_only(analysis) && !has_outcome {
        let empty = analysis.lanes.is_empty() && analysis.marks.is_empty() && analysis.values.is_empty();
        sentences.push(
            if empty { "The input contains nothing to analyze." } else { "The input names no leader." }.to_owned(),
        );
    }
    // The sentences so far concern the group. The findings about members concern whole servers.
    if let Some(first) = sentences.first_mut() {
        *first = groups::named(analysis, first);
    }
    // In an excerpt, a member's problem is the answer, and the leader is background.
    let position = if analysis.is_excerpt() && analysis.leaderless.is_none() && endings(analysis).next().is_none() {
        0
    } else {
        sentences.len()
    };
    sentences.splice(position..position, members::summary(analysis));
    sentences.extend(troubles(analysis));
    sentences.extend(members::notable_lines(analysis));
    if !analysis.coverage.is_empty() {
        let position = match (is_summary_only(analysis), analysis.is_excerpt()) {
            (true, _) => usize::from(!analysis.impairments.is_empty()),
            (false, true) => sentences.len(),
            (false, false) => 1,
        };
        sentences.insert(position.min(sentences.len()), analysis.coverage.clone());
    }
    if !analysis.problems.is_empty() {
        sentences
            .push(format!("Reading the input gave {}, listed at the end.", count(analysis.problems.len(), "problem")));
    }
    if !analysis.other_groups.is_empty() {
        sentences.push(format!("The report also covers {}.", count(analysis.other_groups.len(), "other group")));
    }
    sentences.iter_mut().for_each(crate::logs::capitalize);
    sentences.join(" ")
}

fn scope(analysis: &Analysis) -> String {
    let lanes = [(LaneKind::Member, "member"), (LaneKind::Client, "client")].map(|(kind, noun)| {
        let n = analysis.lanes.iter().filter(|lane| lane.kind == kind).count();
        // Partial logs may not mention every member, and may mention one under two names.
        if n == 0 || (kind == LaneKind::Member && !analysis.coverage.is_empty()) {
            String::new()
        } else {
            format!("{}, ", count(n, noun))
        }
    });
    // The last state is drawn one step wide, so `analysis.end` lies past the last step.
    let last_step = analysis.marks.last().filter(|_| analysis.axis == Axis::Step && analysis.coverage.is_empty());
    format!(
        "The input has {} ({}): {}{}from {} to {}{}.",
        count(analysis.files.len(), "file"),
        analysis.formats.join(", "),
        lanes.concat(),
        if analysis.coverage.is_empty() { "" } else { "recognized lines " },
        time::format(analysis.axis, analysis.begin),
        time::format(analysis.axis, last_step.map_or(analysis.end, |mark| mark.at)),
        if analysis.axis == Axis::Wall { " UTC" } else { "" },
    )
}

fn endings(analysis: &Analysis) -> impl DoubleEndedIterator<Item = (&Leadership, &Ending)> {
    analysis.leaders.iter().filter_map(|led| Some((led, led.ending.as_ref()?)))
}

fn leaderless(analysis: &Analysis) -> Vec<Block> {
    let Some(leaderless) = &analysis.leaderless else { return Vec::new() };
    let since = time::format(analysis.axis, leaderless.since);
    let mut out = vec![Block::Paragraph(format!("At least one member had no leader by {since}."))];
    for fact in leaderless.facts.iter().take(MAX_ROWS) {
        out.push(Block::Paragraph(fact.text.clone()));
        out.extend(quote(analysis, &fact.lines));
    }
    out.extend(omitted(leaderless.facts.len().saturating_sub(MAX_ROWS), "more fact"));
    if analysis.impairments.iter().all(|one| one.next != leaderless.next) {
        out.push(Block::Paragraph(format!("Next: {}", leaderless.next)));
    }
    out
}

/// Groups the ended leaderships by cause, most frequent first.
fn by_cause(analysis: &Analysis) -> Vec<(Cause, Vec<&Leadership>)> {
    let mut causes = BTreeMap::<Cause, Vec<&Leadership>>::new();
    for (led, ending) in endings(analysis) {
        causes.entry(ending.cause).or_default().push(led);
    }
    let mut causes: Vec<_> = causes.into_iter().collect();
    causes.sort_by_key(|(_, all)| Reverse(all.len()));
    causes
}

/// Returns a summary table by cause, if there are too many leader changes to list in detail.
fn causes(analysis: &Analysis) -> Vec<Block> {
    if endings(analysis).count() <= MAX_DETAILS {
        return Vec::new();
    }
    let mut rows = vec![head(&["cause", "times", "confirmed", "leaders", "latest"])];
    for (cause, all) in by_cause(analysis) {
        let sure = all.iter().filter(|led| led.ending.as_ref().is_some_and(|ending| ending.sure)).count();
        let mut leaders = BTreeMap::<&str, usize>::new();
        all.iter().for_each(|led| *leaders.entry(name(analysis, led.leader)).or_default() += 1);
        let leaders: Vec<String> = leaders.iter().map(|(name, n)| format!("{name} ({n})")).collect();
        let latest = all.iter().filter_map(|led| led.until).max().map(|at| time::format(analysis.axis, at));
        let (times, sure) = (all.len().to_string(), sure.to_string());
        rows.push(vec![cause.name().to_owned(), times, sure, leaders.join(", "), latest.unwrap_or_default()]);
    }
    vec![Block::Table(rows)]
}

fn leaders(analysis: &Analysis) -> Vec<Block> {
    if analysis.leaders.is_empty() {
        return Vec::new();
    }
    let mut rows = vec![head(&["term", "leader", "from", "led for", "ended by"])];
    let skipped = analysis.leaders.len().saturating_sub(MAX_ROWS);
    for led in &analysis.leaders[skipped..] {
        let length = led.until.unwrap_or(analysis.end).saturating_sub(led.from);
        let seen = is_seen_to_begin(analysis, led);
        rows.push(vec![
            led.term.map_or("?".to_owned(), |term| term.to_string()),
            name(analysis, led.leader).to_owned(),
            format!("{}{}", if seen { "" } else { "by " }, time::format(analysis.axis, led.from)),
            match analysis.axis {
                _ if !seen => "?".to_owned(),
                Axis::Step => count(usize::try_from(length).unwrap_or(0), "step"),
                // Partial logs may show the end only by the next leader's line.
                Axis::Wall
                    if !analysis.coverage.is_empty() && led.ending.as_ref().is_some_and(|ending| !ending.sure) =>
                {
                    format!("up to {}", time::duration(length))
                }
                Axis::Wall | Axis::Elapsed => time::duration(length),
            },
            match (&led.ending, led.until) {
                (Some(ending), _) => verdict(ending),
                (None, Some(_)) => "unknown".to_owned(),
                (None, None) => "(the input ends)".to_owned(),
            },
        ]);
    }
    [Block::Table(rows)].into_iter().chain(omitted(skipped, "earlier leader")).collect()
}

/// Whether the input shows the leader's previous role. If not, the leadership may have started earlier.
pub fn is_seen_to_begin(analysis: &Analysis, led: &Leadership) -> bool {
    let unknown = |span: &Span| (span.lane, span.kind, span.until) == (led.leader, SpanKind::Unknown, led.from);
    analysis.axis != Axis::Wall || (led.from > analysis.begin && !analysis.spans.iter().any(unknown))
}

/// Describes the latest leader change for each cause, plus the most recent others up to `MAX_DETAILS`.
fn changes(analysis: &Analysis) -> Vec<Block> {
    let all: Vec<_> = endings(analysis).collect();
    let mut seen = BTreeSet::new();
    let mut chosen: Vec<usize> = (0..all.len()).rev().collect();
    chosen.sort_by_cached_key(|&n| !seen.insert(all[n].1.cause));
    chosen.truncate(MAX_DETAILS);
    chosen.sort_unstable();
    let (mut out, mut advised) = (Vec::new(), BTreeSet::new());
    for &n in &chosen {
        let (led, ending) = all[n];
        let when = led.until.map(|at| format!(", {}", time::format(analysis.axis, at))).unwrap_or_default();
        out.push(Block::Heading(
            3,
            format!("{}{}{when}: {}", name(analysis, led.leader), in_term(led), verdict(ending)),
        ));
        out.push(Block::Paragraph(ending.explanation.clone()));
        out.extend(quote(analysis, &ending.lines));
        if let Some(nearby) = quote(analysis, &ending.nearby) {
            out.extend([Block::Paragraph("Other warnings and errors around that time:".to_owned()), nearby]);
        }
        if !ending.next.is_empty() && advised.insert(&ending.next) {
            out.push(Block::Paragraph(format!("Next: {}", ending.next)));
        }
    }
    out.extend(omitted(all.len() - chosen.len(), "earlier change"));
    out
}

/// Lists the last events of an analysis without a diagnosed leader change, such as a counterexample's steps.
fn events(analysis: &Analysis) -> Vec<Block> {
    let told = |kind| analysis.leaders.is_empty() || !matches!(kind, MarkKind::Step | MarkKind::Election);
    let marks: Vec<_> = analysis.marks.iter().filter(|mark| told(mark.kind)).collect();
    if marks.is_empty() || is_summary_only(analysis) || endings(analysis).next().is_some() {
        return Vec::new();
    }
    let skipped = marks.len().saturating_sub(MAX_ROWS);
    let mut rows = vec![head(&["when", "where", "what"])];
    rows.extend(marks[skipped..].iter().map(|mark| {
        let times = if mark.count > 1 { format!(" ({} times)", mark.count) } else { String::new() };
        let lane = mark.lane.map_or("", |lane| name(analysis, lane));
        vec![time::format(analysis.axis, mark.at), lane.to_owned(), format!("{}{times}", mark.text)]
    }));
    [Block::Table(rows)].into_iter().chain(omitted(skipped, "earlier event")).collect()
}

/// Quotes the lines of the events that no finding and no warning quotes, connection failures and delays first.
fn unquoted_events(analysis: &Analysis) -> Vec<Block> {
    let facts = analysis.leaderless.iter().flat_map(|leaderless| &leaderless.facts).map(|fact| &fact.lines);
    let quoted = facts
        .chain(analysis.impairments.iter().map(|one| &one.lines))
        .chain(analysis.warnings.iter().map(|one| &one.lines));
    let mut seen: Vec<LineId> =
        quoted.flatten().chain(endings(analysis).flat_map(|(_, ending)| &ending.lines)).copied().collect();
    let start = seen.len();
    let (troubles, others): (Vec<_>, Vec<_>) =
        analysis.marks.iter().partition(|mark| matches!(mark.kind, MarkKind::Contact | MarkKind::Slow));
    for line in troubles.into_iter().chain(others).flat_map(|mark| &mark.lines) {
        if !seen.contains(line) {
            seen.push(*line);
        }
    }
    let lines = &seen[start..];
    quote(analysis, lines).into_iter().chain(omitted(lines.len().saturating_sub(MAX_QUOTED), "more event")).collect()
}

fn checks(analysis: &Analysis, violated: bool) -> Vec<Block> {
    let mut out = Vec::new();
    for check in analysis.checks.iter().filter(|check| (check.holds == Some(false)) == violated).take(MAX_ROWS) {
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
    let mut rows =
        vec![head(&["member", "id", "address", "clock ahead by", "slowness warnings", "connection events", "down"])];
    let lanes = (0..).map(LaneId).zip(&analysis.lanes).filter(|(_, lane)| lane.kind == LaneKind::Member);
    for (id, lane) in lanes.take(MAX_ROWS) {
        let tally = |n: usize, noun| if n == 0 { String::new() } else { count(n, noun) };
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
    let filled: Vec<usize> = (0..rows[0].len()).filter(|&n| rows[1..].iter().any(|row| !row[n].is_empty())).collect();
    if filled.len() < 2 {
        return Vec::new();
    }
    vec![Block::Table(rows.iter().map(|row| filled.iter().map(|&n| row[n].clone()).collect()).collect())]
}

fn list(sentences: &[String]) -> Vec<Block> {
    let shown = (!sentences.is_empty()).then(|| Block::List(sentences.iter().take(MAX_ROWS).cloned().collect()));
    shown.into_iter().chain(omitted(sentences.len().saturating_sub(MAX_ROWS), "more sentence")).collect()
}

fn quote(analysis: &Analysis, ids: &[LineId]) -> Option<Block> {
    let lines = ids.iter().filter_map(|id| analysis.lines.get(id.0 as usize)).take(MAX_QUOTED);
    let file = |n: u32| analysis.files.get(n as usize).map_or("?", String::as_str);
    let lines: Vec<String> = lines.map(|line| format!("{}:{}: {}", file(line.file), line.number, line.text)).collect();
    (!lines.is_empty()).then_some(Block::Quote(lines))
}

fn omitted(n: usize, noun: &str) -> Option<Block> {
    (n > 0).then(|| {
        Block::Paragraph(format!("Omitted: {}. The web page and the JSON output show everything.", count(n, noun)))
    })
}

fn verdict(ending: &Ending) -> String {
    let doubt = if ending.sure || ending.cause == Cause::Unknown { "" } else { " (unconfirmed)" };
    format!("{}{doubt}", ending.cause.name())
}

fn head(titles: &[&str]) -> Vec<String> {
    titles.iter().map(|&title| title.to_owned()).collect()
}

fn name(analysis: &Analysis, lane: LaneId) -> &str {
    analysis.lanes.get(lane.0 as usize).map_or("?", |lane| &lane.name)
}

fn in_term(led: &Leadership) -> String {
    led.term.map(|term| format!(" in term {term}")).unwrap_or_default()
}
