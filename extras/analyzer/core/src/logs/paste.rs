//! Removes copy-and-paste artifacts from a line: colour codes, quote markers, code fences, line numbers and CSV.
//!
//! This module is server-independent. `wrapper` finds the message in the cleaned text, and `excerpt` reorders the
//! lines.

use std::borrow::Cow;

use super::frame::MAX_LINE_BYTES;
use super::record::MAX_PREFIX;
use super::stamp;

/// The escape character, and the ways in which terminals, syslog and browsers show it.
const ESCAPES: [&str; 9] = ["\x1b", "^[", "\\x1b", "\\u001b", "\\033", "#033", "\\e", "␛", "\u{fffd}"];
/// The characters that editors, browsers and syslog replace, each with its original.
const SUBSTITUTIONS: [(&str, &str); 12] = [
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
const OPENING_MARKS: [&str; 11] = [">", "`", "~~~", "**", "- ", "* ", "+ ", "| ", "│", "<pre>", "<code>"];
const CLOSING_MARKS: [&str; 8] = ["`", "**", " |", "│", "<br>", "<br/>", "</pre>", "</code>"];
/// Column names for the log line and for its writer, in order of preference.
pub(super) const LINE_KEYS: [&str; 9] =
    ["line", "log", "message", "msg", "_raw", "content", "textpayload", "body", "output"];
pub(super) const WRITER_KEYS: [&str; 8] =
    ["pod", "pod_name", "host", "hostname", "instance", "node", "container", "container_name"];
/// The maximum number of consecutive false record starts, which keeps the search within a line linear.
const MAX_FALSE_STARTS: usize = 8;
/// The minimum width at which terminals and mail clients wrap lines.
const MIN_WIDTH: usize = 60;
/// The minimum number of continuation lines that shows wrapping.
const MIN_CONTINUATIONS: usize = 3;
/// The maximum length of a heading, in bytes.
const MAX_HEADING: usize = 120;

/// The number of leading bytes that are compared to see whether two JSON objects start with the same key.
const KEY_START_LENGTH: usize = 5;

/// The per-file state: the CSV header, if there is one.
#[derive(Default)]
pub(super) struct LineCleaner {
    columns: Option<CsvColumns>,
}

#[derive(Clone, Copy)]
struct CsvColumns {
    separator: char,
    /// The number of columns in the header, or 0 without a header.
    count: usize,
    /// The indexes of the columns with the log line and with its writer.
    line: Option<usize>,
    writer: Option<usize>,
}

impl LineCleaner {
    /// Restores the line as its server or collector wrote it. Code fences and CSV headers become empty.
    pub fn clean(&mut self, line: &str) -> String {
        let mut text = strip_colour_codes(line);
        if !text.is_ascii() || text.contains(['&', '#']) {
            for (substitute, original) in SUBSTITUTIONS.iter().filter(|(substitute, _)| line.contains(substitute)) {
                text = Cow::Owned(text.replace(substitute, original));
            }
        }

        let is_fenced = text.trim_start_matches([' ', '>']).starts_with(['`', '~']);
        let text = strip_markup(&text);
        if is_fenced && text.bytes().all(|byte| byte.is_ascii_alphabetic()) {
            return String::new();
        }
        if let Some(columns) = parse_csv_header(text) {
            self.columns = Some(columns);
            return String::new();
        }

        if let Some(line) = normalize_journal_line(text) {
            return line;
        }

        let columns = match self.columns {
            None if is_csv_row(text) => Some(CsvColumns { separator: ',', count: 0, line: None, writer: None }),
            columns => columns,
        };
        columns.and_then(|columns| convert_csv_row(text, columns)).unwrap_or_else(|| strip_grep_line_number(text))
    }
}

fn strip_colour_codes(line: &str) -> Cow<'_, str> {
    let mut cleaned_line = String::new();
    let mut copied_until = 0;
    for bracket in memchr::memchr_iter(b'[', line.as_bytes()) {
        let length = line[bracket + 1..].bytes().take_while(|byte| matches!(byte, b'0'..=b'9' | b';')).count();
        let end = bracket + 1 + length;
        let Some(b'm' | b'K') = line.as_bytes().get(end) else { continue };
        let Some(preceding_text) = line.get(copied_until..bracket) else { continue };

        // Browsers drop the escape character, but `[5m]` is a duration.
        let has_lost_escape = length > 0 && line.as_bytes()[end] == b'm' && !line[end + 1..].starts_with(']');
        let without_escape = ESCAPES.iter().find_map(|escape| preceding_text.strip_suffix(escape));
        if has_lost_escape || without_escape.is_some() {
            cleaned_line += without_escape.unwrap_or(preceding_text);
            copied_until = end + 1;
        }
    }
    if copied_until == 0 { Cow::Borrowed(line) } else { Cow::Owned(cleaned_line + &line[copied_until..]) }
}

fn strip_markup(line: &str) -> &str {
    let mut text = line.trim();
    while let Some(rest) =
        OPENING_MARKS.iter().find_map(|mark| text.strip_prefix(mark)).or_else(|| strip_line_number(text))
    {
        text = rest.trim_start();
    }
    while let Some(rest) = CLOSING_MARKS.iter().find_map(|mark| text.strip_suffix(mark)) {
        text = rest.trim_end();
    }
    text
}

/// Strips a line number added by `grep -n` or an editor, but not the leading digits of a date or time.
fn strip_line_number(text: &str) -> Option<&str> {
    let text = text.strip_prefix("Line ").map_or(text, str::trim_start);
    let rest = text.trim_start_matches(|c: char| c.is_ascii_digit());
    let starts_with_time = matches!(text.as_bytes(), [_, _, b':', _, _, b':', ..] | [_, _, _, _, b'-', _, _, b'-', ..]);
    if rest.len() == text.len() || starts_with_time {
        return None;
    }
    rest.strip_prefix([':', '-', ' ', '\t'])
}

/// Strips the line number from a `grep -Hn` prefix such as `m1.log:12:`, so that all lines get the same writer tag.
fn strip_grep_line_number(text: &str) -> String {
    if let Some((file, rest)) = text.split_once(':')
        && file.contains(".log")
        && !file.contains([' ', '|', '│'])
        && let Some(line) = strip_line_number(rest)
    {
        return format!("{file}: {}", line.trim_start());
    }
    text.replacen(" |20", " | 20", 1)
}

/// Normalizes raw syslog formats, journald's `short-full` format and escaped JSON.
fn normalize_journal_line(text: &str) -> Option<String> {
    if text.starts_with("{\\\"") {
        return Some(text.replace("\\\"", "\"").replace("\\\\", "\\"));
    }
    if let Some((priority, rest)) = text.strip_prefix('<').and_then(|rest| rest.split_once('>'))
        && is_number(priority)
    {
        return Some(match rest.splitn(8, ' ').collect::<Vec<_>>()[..] {
            ["1", time, host, program, pid, _, "-", message] => format!("{time} {host} {program}[{pid}]: {message}"),
            _ => rest.to_owned(),
        });
    }

    let weekdays = ["Mon ", "Tue ", "Wed ", "Thu ", "Fri ", "Sat ", "Sun "];
    let after_weekday = weekdays.iter().find_map(|day| text.strip_prefix(day))?;
    let (_, after_time) = stamp::parse_leading(after_weekday)?;
    let (zone, rest) = after_time.strip_prefix(' ')?.split_once(' ')?;
    let time = &after_weekday[..after_weekday.len() - after_time.len()];
    let zone_suffix = if zone == "UTC" { "Z" } else { "" };
    Some(format!("{time}{zone_suffix} {rest}"))
}

fn is_number(text: &str) -> bool {
    text.parse::<u32>().is_ok()
}

/// Rejoins records that a terminal or mail client has wrapped at a fixed width. Continuation lines become empty.
pub(super) fn join_wrapped_lines(lines: &mut [String]) {
    // A single long word may exceed the wrap width.
    let lines_with_spaces = lines.iter().filter(|line| strip_mail_quotes(line).contains(' '));
    let width = lines_with_spaces.map(|line| line.chars().count()).max().unwrap_or(0);

    let mut non_record_count = 0;
    let mut continuations = Vec::new();
    for (index, line) in lines.iter().enumerate().skip(1) {
        if line.is_empty() || looks_like_record(line) {
            continue;
        }
        non_record_count += 1;

        let previous_length = lines[index - 1].chars().count();
        let first_word_length = strip_mail_quotes(line).split(' ').next().map_or(0, str::len);
        if previous_length + first_word_length >= width && !line.starts_with('`') {
            continuations.push(Continuation { index, follows_full_line: previous_length == width });
        }
    }

    let is_mostly_wrapped = 4 * continuations.len() >= 3 * non_record_count;
    if width < MIN_WIDTH || continuations.len() < MIN_CONTINUATIONS || !is_mostly_wrapped {
        return;
    }

    // A terminal breaks at a column, and a mail client between words.
    let full_lines = continuations.iter().filter(|continuation| continuation.follows_full_line).count();
    let breaks_at_column = 4 * full_lines > 3 * continuations.len();
    let mut record_index = 0;
    let mut previous_index = 0;
    for Continuation { index, follows_full_line } in continuations {
        if index != previous_index + 1 {
            record_index = index - 1;
        }
        previous_index = index;

        let continuation_text = std::mem::take(&mut lines[index]);
        let record = &mut lines[record_index];
        if breaks_at_column && follows_full_line {
            record.push_str(&continuation_text);
        } else {
            record.push(' ');
            record.push_str(strip_mail_quotes(&continuation_text));
        }
        record.truncate(record.floor_char_boundary(MAX_LINE_BYTES));
    }
}

/// A line that seems to continue the previous one.
struct Continuation {
    index: usize,
    /// Whether the previous line fills the whole width.
    follows_full_line: bool,
}

/// Strips the quote markers of a mail, and any indentation.
fn strip_mail_quotes(line: &str) -> &str {
    line.trim_start_matches(['>', ' '])
}

/// Whether a line is a JSON object, or has a timestamp near its start.
fn looks_like_record(line: &str) -> bool {
    let is_object = line.starts_with("{\"") && line.ends_with('}');
    let mut suffixes = (0..line.len().min(MAX_PREFIX)).filter_map(|offset| line.get(offset..));
    is_object || suffixes.any(|text| stamp::parse_leading(text).is_some() || stamp::parse_syslog(text, None).is_some())
}

fn parse_csv_header(text: &str) -> Option<CsvColumns> {
    let is_header_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"\",; _.@-".contains(&byte);
    if !text.bytes().all(is_header_byte) {
        return None;
    }

    let separator = text.chars().find(|c| matches!(c, ',' | ';'))?;
    let titles: Vec<String> = split_cells(text, separator).iter().map(|title| title.to_ascii_lowercase()).collect();
    let is_key = |title: &String, key: &str| !title.contains(' ') && title.rsplit(['.', '@']).next() == Some(key);
    let find_column = |keys: &[&str]| keys.iter().find_map(|key| titles.iter().position(|title| is_key(title, key)));
    Some(CsvColumns {
        separator,
        count: titles.len(),
        line: Some(find_column(&LINE_KEYS)?),
        writer: find_column(&WRITER_KEYS),
    })
}

/// Whether a line is a CSV row without a header. The comma that Java writes before milliseconds does not count.
fn is_csv_row(text: &str) -> bool {
    let starts_next_cell =
        |rest: &str| rest.strip_prefix(',').is_some_and(|rest| !rest.starts_with(|c: char| c.is_ascii_digit()));
    (text.starts_with('"') && text.ends_with('"'))
        || stamp::parse_leading(text).is_some_and(|(_, rest)| starts_next_cell(rest))
}

/// Converts a CSV row to a collector's format: `writer | time line`.
fn convert_csv_row(text: &str, columns: CsvColumns) -> Option<String> {
    let cells = split_cells(text, columns.separator);
    let has_header = columns.count > 0;
    if has_header && (cells.len() > columns.count || text.starts_with('{')) {
        return None;
    }

    // Without a header, the longest cell is the log line.
    let line_column = columns.line.or_else(|| (0..cells.len()).max_by_key(|&index| cells[index].len()))?;
    let other_cells =
        || cells.iter().enumerate().filter(|&(index, _)| index != line_column).map(|(_, cell)| cell.as_str());
    let time = other_cells().find(|cell| stamp::parse_leading(cell).is_some_and(|(_, rest)| rest.is_empty()));
    let is_name =
        |cell: &&str| cell.starts_with(char::is_alphabetic) && !cell.contains(' ') && !super::wrapper::is_level(cell);
    let writer = match columns.line {
        Some(_) => columns.writer.and_then(|index| cells.get(index)).map(String::as_str),
        None => other_cells().find(is_name),
    };

    let writer = match writer {
        Some(name) if !name.is_empty() => format!("{name} | "),
        _ => String::new(),
    };
    let time = time.map(|time| format!("{time} ")).unwrap_or_default();
    Some(format!("{writer}{time}{}", cells.get(line_column)?.trim()))
}

/// Splits one CSV line (RFC 4180). A quoted cell that continues on the next line ends with this line.
fn split_cells(text: &str, separator: char) -> Vec<String> {
    let mut cells = Vec::new();
    let mut cell = String::new();
    let mut is_quoted = false;
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '"' if is_quoted && chars.next_if_eq(&'"').is_some() => cell.push('"'),
            '"' if is_quoted || cell.is_empty() => is_quoted = !is_quoted,
            _ if c == separator && !is_quoted => cells.push(std::mem::take(&mut cell)),
            _ => cell.push(c),
        }
    }
    cells.push(cell);
    cells
}

/// Splits a line whose line feeds were lost. `is_record` tests whether a text is a complete record with a message.
pub(super) fn split_joined_records(line: &str, is_record: impl Fn(&str) -> bool) -> Vec<&str> {
    let mut records = Vec::new();
    let mut record_start = 0;
    let mut false_starts = 0;
    for start in (1..line.len()).filter_map(|offset| start_of_record(line, offset)) {
        // Objects in a JSON array have different keys from the record.
        let has_other_key =
            line.get(start..start + KEY_START_LENGTH) != line.get(record_start..record_start + KEY_START_LENGTH);
        let is_array_item = line[..start].ends_with("},") && has_other_key;
        if start <= record_start || false_starts == MAX_FALSE_STARTS || is_array_item {
            continue;
        }

        let record = strip_markup(line[record_start..start].trim_end_matches([' ', '>', ',']));
        let remainder = &line[start..];
        // A paste may begin within a record.
        let is_leading_fragment = record_start == 0 && record.ends_with("\"}") && remainder.starts_with('{');
        if is_terminated(record)
            && (is_leading_fragment || is_record(record))
            && starts_with_record(remainder, &is_record)
        {
            records.push(record);
            record_start = start;
            false_starts = 0;
        } else {
            false_starts += 1;
        }
    }
    records.push(&line[record_start..]);
    records
}

/// Whether `text` ends outside any JSON object and any quoted message.
fn is_terminated(text: &str) -> bool {
    let is_object_closed = !text.contains("{\"")
        || text.ends_with('}')
        || (text.contains("\"}") && text.matches('{').count() <= text.matches('}').count());
    let is_within_quotes = text.rsplit_once(" msg=\"").is_some_and(|(_, message)| !message.contains('"'));
    is_object_closed && !is_within_quotes
}

/// Verifies a start at a date or an object, which a message may also contain. Other kinds of start rarely occur in one.
fn starts_with_record(text: &str, is_record: &impl Fn(&str) -> bool) -> bool {
    if text.starts_with('{') {
        text.split_inclusive("}{").next().is_some_and(is_record)
    } else {
        !text.starts_with('2') || is_record(text)
    }
}

/// If a timestamp or a JSON object starts at `offset`, returns the start of its record, including any prefix.
fn start_of_record(line: &str, offset: usize) -> Option<usize> {
    let bytes = line.as_bytes();
    let is_start = match bytes[offset] {
        b'{' => bytes.get(offset + 1) == Some(&b'"'),
        b'2' => bytes.get(offset + 1) == Some(&b'0') && stamp::parse_leading(&line[offset..]).is_some(),
        b'I' | b'W' | b'E' | b'F' if super::wrapper::parse_klog_time(&line[offset..], None).is_some() => true,
        b'A'..=b'S' => bytes.get(offset + 3) == Some(&b' ') && stamp::parse_syslog(&line[offset..], None).is_some(),
        _ => false,
    };
    if !is_start {
        return None;
    }

    let before = &line[..offset];
    let before = ["raft", "time=\"", "["].iter().find_map(|word| before.strip_suffix(word)).unwrap_or(before);
    // A record may end with an empty value, so a date may follow an equals sign.
    let is_value = before.ends_with('=') && (before.len() < offset || bytes[offset] != b'2');
    let is_quoted_value = before.ends_with("=\"") || before.ends_with(":\"");
    let continues_message = before.ends_with('\t') || before.trim_end().ends_with([':', '[', '(']);
    if is_value || is_quoted_value || continues_message {
        return None;
    }

    let is_name = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let compose_prefix =
        before.trim_end().strip_suffix('|').map(|name| name.trim_end().trim_end_matches(is_name).len());
    // kubectl writes `[pod/NAME/CONTAINER] `, and NATS `[PID] `.
    let is_prefix = |rest: &str| !rest.contains(' ') && (rest.starts_with("[pod/") || is_number(&rest[1..]));
    let bracketed_prefix =
        before.strip_suffix("] ").and_then(|head| head.rfind('[').filter(|&open| is_prefix(&head[open..])));
    Some(compose_prefix.or(bracketed_prefix).unwrap_or(before.len()))
}

/// Whether a non-record line introduces a member's log, such as `second member:` or `$ kubectl logs etcd-1`.
pub(super) fn is_heading(raw: &str, text: &str) -> bool {
    const WORDS: [&str; 9] = ["member", "node", "server", "leader", "follower", "host", "master", "pod", "peer"];
    let lowercase = text.to_ascii_lowercase();
    let may_name_member =
        WORDS.iter().any(|word| lowercase.contains(word)) || lowercase.contains(|c: char| c.is_ascii_digit());
    // Consul's and Nomad's banners start like the file headers that `tail` prints.
    let is_banner = raw.starts_with([' ', '\t']) || (text.starts_with("==> ") && !text.ends_with("<=="));
    let is_short = text.split(' ').count() <= 3 && !text.contains([':', '=', '(', '{', '/']);
    let is_marked = text.ends_with([':', '=', '-']) || text.starts_with(['#', '$']) || text.contains("]# ");
    may_name_member && !is_banner && text.len() <= MAX_HEADING && (is_short || is_marked)
}
