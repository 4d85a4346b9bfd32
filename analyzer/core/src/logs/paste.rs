//! Removes copy-and-paste artifacts from a line: colour codes, quote markers, code fences, line numbers and CSV.
//!
//! This module is server-independent. `wrapper` finds the message in the cleaned text, and `excerpt` reorders the
//! lines.

use std::borrow::Cow;

use super::frame::MAX_LINE;
use super::record::MAX_PREFIX;
use super::stamp;

/// The escape character, and the ways in which terminals, syslog and browsers show it.
const ESCAPES: [&str; 9] = ["\x1b", "^[", "\\x1b", "\\u001b", "\\033", "#033", "\\e", "␛", "\u{fffd}"];
/// The characters that editors, browsers and syslog replace, each with its original.
const REPLACED: [(&str, &str); 12] = [
    ("\u{a0}", " "),
    ("\u{200b}", ""),
    ("“", "\""),
    ("”", "\""),
    ("&quot;", "\""),
    ("&#34;", "\""),
    ("&#39;", "'"),
    ("&gt;", ">"),
    ("&lt;", "<"),
    ("&nbsp;", " "),
    ("&amp;", "&"),
    ("#011", "\t"),
];
const OPENING: [&str; 11] = [">", "`", "~~~", "**", "- ", "* ", "+ ", "| ", "│", "<pre>", "<code>"];
const CLOSING: [&str; 8] = ["`", "**", " |", "│", "<br>", "<br/>", "</pre>", "</code>"];
/// Column names for the log line and for its writer, in order of preference.
pub(super) const LINE_KEYS: [&str; 9] =
    ["line", "log", "message", "msg", "_raw", "content", "textpayload", "body", "output"];
pub(super) const WRITER_KEYS: [&str; 8] =
    ["pod", "pod_name", "host", "hostname", "instance", "node", "container", "container_name"];
/// The maximum number of consecutive false record starts, which keeps the search within a line linear.
const MAX_FALSE_STARTS: usize = 8;
/// The minimum width at which terminals and mail clients wrap lines.
const MIN_WIDTH: usize = 60;

/// The per-file state: the CSV header, if there is one.
#[derive(Default)]
pub(super) struct Cleaner {
    columns: Option<Columns>,
}

#[derive(Clone, Copy)]
struct Columns {
    separator: char,
    /// The number of columns in the header.
    count: usize,
    line: Option<usize>,
    writer: Option<usize>,
}

impl Cleaner {
    /// Restores the line as its server or collector wrote it. Code fences and CSV headers become empty.
    pub fn clean(&mut self, line: &str) -> String {
        let mut text = without_colours(line);
        if !text.is_ascii() || text.contains(['&', '#']) {
            for (shown, original) in REPLACED.iter().filter(|(shown, _)| line.contains(shown)) {
                text = Cow::Owned(text.replace(shown, original));
            }
        }
        let fenced = text.trim_start_matches([' ', '>']).starts_with(['`', '~']);
        let text = without_marks(&text);
        if fenced && text.bytes().all(|byte| byte.is_ascii_alphabetic()) {
            return String::new();
        }
        if let Some(columns) = head(text) {
            self.columns = Some(columns);
            return String::new();
        }
        if let Some(line) = as_journal(text) {
            return line;
        }
        let guessed = || is_row(text).then_some(Columns { separator: ',', count: 0, line: None, writer: None });
        let row = self.columns.or_else(guessed).and_then(|columns| row(text, columns));
        row.unwrap_or_else(|| without_location(text))
    }
}

fn without_colours(line: &str) -> Cow<'_, str> {
    let (mut clean, mut from) = (String::new(), 0);
    for open in memchr::memchr_iter(b'[', line.as_bytes()) {
        let length = line[open + 1..].bytes().take_while(|byte| matches!(byte, b'0'..=b'9' | b';')).count();
        let end = open + 1 + length;
        let (Some(b'm' | b'K'), Some(before)) = (line.as_bytes().get(end), line.get(from..open)) else { continue };
        // Browsers drop the escape character, but `[5m]` is a duration.
        let lost = (length > 0 && line.as_bytes()[end] == b'm' && !line[end + 1..].starts_with(']')).then_some(before);
        if let Some(before) = ESCAPES.iter().find_map(|escape| before.strip_suffix(escape)).or(lost) {
            clean += before;
            from = end + 1;
        }
    }
    if from == 0 { Cow::Borrowed(line) } else { Cow::Owned(clean + &line[from..]) }
}

fn without_marks(line: &str) -> &str {
    let mut text = line.trim();
    while let Some(rest) = OPENING.iter().find_map(|mark| text.strip_prefix(mark)).or_else(|| without_number(text)) {
        text = rest.trim_start();
    }
    while let Some(rest) = CLOSING.iter().find_map(|mark| text.strip_suffix(mark)) {
        text = rest.trim_end();
    }
    text
}

/// Strips a line number added by `grep -n` or an editor, but not the leading digits of a date or time.
fn without_number(text: &str) -> Option<&str> {
    let text = text.strip_prefix("Line ").map_or(text, str::trim_start);
    let rest = text.trim_start_matches(|c: char| c.is_ascii_digit());
    let timed = matches!(text.as_bytes(), [_, _, b':', _, _, b':', ..] | [_, _, _, _, b'-', _, _, b'-', ..]);
    rest.strip_prefix([':', '-', ' ', '\t']).filter(|_| rest.len() < text.len() && !timed)
}

/// Strips the line number from a `grep -Hn` prefix such as `m1.log:12:`, so that all lines get the same writer tag.
fn without_location(text: &str) -> String {
    let place = || {
        let (file, rest) =
            text.split_once(':').filter(|(file, _)| file.contains(".log") && !file.contains([' ', '|', '│']))?;
        Some(format!("{file}: {}", without_number(rest)?.trim_start()))
    };
    place().unwrap_or_else(|| text.replacen(" |20", " | 20", 1))
}

/// Normalizes raw syslog formats, journald's `short-full` format and escaped JSON.
fn as_journal(text: &str) -> Option<String> {
    if text.starts_with("{\\\"") {
        return Some(text.replace("\\\"", "\"").replace("\\\\", "\\"));
    }
    if let Some((_, rest)) = text.strip_prefix('<').and_then(|it| it.split_once('>')).filter(|it| is_number(it.0)) {
        return Some(match rest.splitn(8, ' ').collect::<Vec<_>>()[..] {
            ["1", time, host, program, pid, _, "-", message] => format!("{time} {host} {program}[{pid}]: {message}"),
            _ => rest.to_owned(),
        });
    }
    let days = ["Mon ", "Tue ", "Wed ", "Thu ", "Fri ", "Sat ", "Sun "];
    let dated = days.iter().find_map(|day| text.strip_prefix(day))?;
    let (_, after) = stamp::leading(dated)?;
    let (zone, rest) = after.strip_prefix(' ')?.split_once(' ')?;
    Some(format!("{}{} {rest}", &dated[..dated.len() - after.len()], if zone == "UTC" { "Z" } else { "" }))
}

fn is_number(text: &str) -> bool {
    text.parse::<u32>().is_ok()
}

/// Rejoins records that a terminal or mail client has wrapped at a fixed width. Continuation lines become empty.
pub(super) fn unwrap(lines: &mut [String]) {
    let has_time = |line: &str| {
        let timed =
            |at| line.get(at..).is_some_and(|it| stamp::leading(it).is_some() || stamp::syslog(it, None).is_some());
        (line.starts_with("{\"") && line.ends_with('}')) || (0..line.len().min(MAX_PREFIX)).any(timed)
    };
    let unquoted = |line: &str| line.len() - line.trim_start_matches(['>', ' ']).len();
    let rests: Vec<usize> = (1..lines.len()).filter(|&n| !lines[n].is_empty() && !has_time(&lines[n])).collect();
    let length = |n: usize| lines[n].chars().count();
    // A single long word may exceed the wrap width.
    let widths = (0..lines.len()).filter(|&n| lines[n][unquoted(&lines[n])..].contains(' ')).map(length);
    let width = widths.max().unwrap_or(0);
    let word = |n: usize| lines[n][unquoted(&lines[n])..].split(' ').next().map_or(0, str::len);
    let broken: Vec<(usize, bool)> = rests
        .iter()
        .filter(|&&n| length(n - 1) + word(n) >= width && !lines[n].starts_with('`'))
        .map(|&n| (n, length(n - 1) == width))
        .collect();
    if width < MIN_WIDTH || broken.len() < 3 || 4 * broken.len() < 3 * rests.len() {
        return;
    }
    let at_column = 4 * broken.iter().filter(|(_, full)| *full).count() > 3 * broken.len();
    let (mut start, mut previous) = (0, 0);
    for (n, full) in broken {
        (start, previous) = (if previous + 1 == n { start } else { n - 1 }, n);
        let rest = std::mem::take(&mut lines[n]);
        if at_column && full {
            lines[start] += &rest;
        } else {
            lines[start].push(' ');
            lines[start] += &rest[unquoted(&rest)..];
        }
        let line = &mut lines[start];
        line.truncate(line.floor_char_boundary(MAX_LINE));
    }
}

fn head(text: &str) -> Option<Columns> {
    let is_title = |byte: u8| byte.is_ascii_alphanumeric() || b"\",; _.@-".contains(&byte);
    let separator = text.bytes().all(is_title).then(|| text.chars().find(|c| matches!(c, ',' | ';')))??;
    let titles: Vec<String> = cells(text, separator).iter().map(|title| title.to_ascii_lowercase()).collect();
    let is = |title: &String, key: &str| !title.contains(' ') && title.rsplit(['.', '@']).next() == Some(key);
    let column = |keys: &[&str]| keys.iter().find_map(|key| titles.iter().position(|title| is(title, key)));
    Some(Columns { separator, count: titles.len(), line: Some(column(&LINE_KEYS)?), writer: column(&WRITER_KEYS) })
}

/// Whether a line is a CSV row without a header. The comma that Java writes before milliseconds does not count.
fn is_row(text: &str) -> bool {
    let cell = |rest: &str| rest.strip_prefix(',').is_some_and(|rest| !rest.starts_with(|c: char| c.is_ascii_digit()));
    (text.starts_with('"') && text.ends_with('"')) || stamp::leading(text).is_some_and(|(_, rest)| cell(rest))
}

/// Converts a CSV row to a collector's format: `writer | time line`.
fn row(text: &str, columns: Columns) -> Option<String> {
    let cells = cells(text, columns.separator);
    (columns.count == 0 || (cells.len() <= columns.count && !text.starts_with('{'))).then_some(())?;
    let line = columns.line.or_else(|| (0..cells.len()).max_by_key(|&n| cells[n].len()))?;
    let others = || cells.iter().enumerate().filter(|&(n, _)| n != line).map(|(_, cell)| cell.as_str());
    let time = others().find(|cell| stamp::leading(cell).is_some_and(|(_, rest)| rest.is_empty()));
    let is_name =
        |cell: &&str| cell.starts_with(char::is_alphabetic) && !cell.contains(' ') && !super::wrapper::is_level(cell);
    let writer = match columns.line {
        Some(_) => columns.writer.and_then(|n| cells.get(n)).map(String::as_str),
        None => others().find(is_name),
    };
    let writer = writer.filter(|name| !name.is_empty()).map(|name| format!("{name} | ")).unwrap_or_default();
    Some(format!("{writer}{}{}", time.map(|time| format!("{time} ")).unwrap_or_default(), cells.get(line)?.trim()))
}

/// Splits one CSV line (RFC 4180). A quoted cell that continues on the next line ends with this line.
fn cells(text: &str, separator: char) -> Vec<String> {
    let (mut cells, mut cell, mut quoted) = (Vec::new(), String::new(), false);
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '"' if quoted && chars.next_if_eq(&'"').is_some() => cell.push('"'),
            '"' if quoted || cell.is_empty() => quoted = !quoted,
            _ if c == separator && !quoted => cells.push(std::mem::take(&mut cell)),
            _ => cell.push(c),
        }
    }
    cells.push(cell);
    cells
}

/// Splits a line whose line feeds were lost. `is_record` tests whether a text is a complete record with a message.
pub(super) fn split(line: &str, is_record: impl Fn(&str) -> bool) -> Vec<&str> {
    let (mut parts, mut from, mut misses) = (Vec::new(), 0, 0);
    for start in (1..line.len()).filter_map(|at| start_of_record(line, at)) {
        // Objects in a JSON array have different keys from the record.
        let is_item = line[..start].ends_with("},") && line.get(start..start + 5) != line.get(from..from + 5);
        if start <= from || misses == MAX_FALSE_STARTS || is_item {
            continue;
        }
        let (left, right) = (without_marks(line[from..start].trim_end_matches([' ', '>', ','])), &line[start..]);
        let balanced = || left.matches('{').count() <= left.matches('}').count();
        let closed = !left.contains("{\"") || (left.contains("\"}") && balanced()) || left.ends_with('}');
        // A message may contain a date or an object, so verify those starts. Other kinds of start rarely occur in a
        // message.
        let plain = right.starts_with(['2', '{']);
        let first = || if right.starts_with('{') { right.split_inclusive("}{").next() } else { Some(right) };
        // A paste may begin within a record.
        let is_rest = from == 0 && left.ends_with("\"}") && right.starts_with('{');
        let is_quoted = left.rsplit_once(" msg=\"").is_some_and(|(_, message)| !message.contains('"'));
        if closed && !is_quoted && (is_rest || is_record(left)) && (!plain || first().is_some_and(&is_record)) {
            parts.push(left);
            (from, misses) = (start, 0);
        } else {
            misses += 1;
        }
    }
    parts.push(&line[from..]);
    parts
}

/// If a timestamp or a JSON object starts at `at`, returns the start of its record, including any prefix.
fn start_of_record(line: &str, at: usize) -> Option<usize> {
    let bytes = line.as_bytes();
    let found = match bytes[at] {
        b'{' => bytes.get(at + 1) == Some(&b'"'),
        b'2' => bytes.get(at + 1) == Some(&b'0') && stamp::leading(&line[at..]).is_some(),
        b'I' | b'W' | b'E' | b'F' if super::wrapper::klog(&line[at..], None).is_some() => true,
        b'A'..=b'S' => bytes.get(at + 3) == Some(&b' ') && stamp::syslog(&line[at..], None).is_some(),
        _ => false,
    };
    let before = found.then(|| &line[..at])?;
    let before = ["raft", "time=\"", "["].iter().find_map(|word| before.strip_suffix(word)).unwrap_or(before);
    // A record may end with an empty value, so a date may follow an equals sign.
    let is_value = before.ends_with('=') && (before.len() < at || bytes[at] != b'2');
    if is_value
        || before.ends_with('\t')
        || before.trim_end().ends_with([':', '[', '('])
        || before.ends_with("=\"")
        || before.ends_with(":\"")
    {
        return None;
    }
    let is_name = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let compose = before.trim_end().strip_suffix('|').map(|name| name.trim_end().trim_end_matches(is_name).len());
    // kubectl writes `[pod/NAME/CONTAINER] `, and NATS `[PID] `.
    let is_prefix = |rest: &str| !rest.contains(' ') && (rest.starts_with("[pod/") || is_number(&rest[1..]));
    let bracket = before.strip_suffix("] ").and_then(|head| head.rfind('[').filter(|&open| is_prefix(&head[open..])));
    Some(compose.or(bracket).unwrap_or(before.len()))
}

/// Whether a non-record line introduces a member's log, such as `second member:` or `$ kubectl logs etcd-1`.
pub(super) fn is_heading(raw: &str, text: &str) -> bool {
    const WORDS: [&str; 9] = ["member", "node", "server", "leader", "follower", "host", "master", "pod", "peer"];
    let lower = text.to_ascii_lowercase();
    let names = WORDS.iter().any(|word| lower.contains(word)) || lower.contains(|c: char| c.is_ascii_digit());
    // Consul's and Nomad's banners start like the file headers that `tail` prints.
    let banner = raw.starts_with([' ', '\t']) || (text.starts_with("==> ") && !text.ends_with("<=="));
    let short = text.split(' ').count() <= 3 && !text.contains([':', '=', '(', '{', '/']);
    let marked = text.ends_with([':', '=', '-']) || text.starts_with(['#', '$']) || text.contains("]# ");
    names && !banner && text.len() <= 120 && (short || marked)
}
