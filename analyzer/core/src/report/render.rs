//! Renders a report's blocks as terminal text or Markdown.
//!
//! Names and quoted lines are untrusted input. All text passes through [`plain`], and Markdown syntax is escaped.

/// A part of a report.
pub(super) enum Block {
    Heading(usize, String),
    Paragraph(String),
    List(Vec<String>),
    /// The first row is the header.
    Table(Vec<Vec<String>>),
    /// Lines of the input.
    Quote(Vec<String>),
}

/// Paragraphs wrap at this column, which fits a terminal beside another window.
const WIDTH: usize = 110;

pub(super) fn text(blocks: &[Block]) -> String {
    let written = blocks.iter().map(|block| match block {
        Block::Heading(level, title) => {
            let rule = if *level <= 2 { "=" } else { "-" };
            format!("{}\n{}\n", plain(title), rule.repeat(title.chars().count().min(WIDTH)))
        }
        Block::Paragraph(text) => wrap(text, ""),
        Block::List(items) => items.iter().map(|item| wrap(item, "- ")).collect(),
        Block::Table(rows) => aligned(rows),
        Block::Quote(lines) => lines.iter().map(|line| format!("    {}\n", plain(line))).collect(),
    });
    written.collect::<Vec<String>>().join("\n")
}

pub(super) fn markdown(blocks: &[Block]) -> String {
    let row =
        |cells: &[String]| format!("|{}\n", cells.iter().map(|c| format!(" {} |", escape(c))).collect::<String>());
    let written = blocks.iter().map(|block| match block {
        Block::Heading(level, title) => format!("{} {}\n", "#".repeat(*level), escape(title)),
        Block::Paragraph(text) => format!("{}\n", escape(text)),
        Block::List(items) => items.iter().map(|item| format!("- {}\n", escape(item))).collect(),
        Block::Table(rows) => {
            let rule = |(n, cells): (usize, &Vec<String>)| match n {
                0 => format!("{}|{}\n", row(cells), " --- |".repeat(cells.len())),
                _ => row(cells),
            };
            rows.iter().enumerate().map(rule).collect()
        }
        Block::Quote(lines) => {
            let body: String = lines.iter().map(|line| format!("{}\n", plain(line))).collect();
            // The fence must be longer than any run of backticks in the quoted lines.
            let fence = "`".repeat(body.split(|c| c != '`').map(str::len).max().unwrap_or(0).max(2) + 1);
            format!("{fence}text\n{body}{fence}\n")
        }
    });
    written.collect::<Vec<String>>().join("\n")
}

/// Replaces control characters and bidirectional text overrides.
fn plain(text: &str) -> String {
    let shown = |c: char| match c {
        '\t' | '\n' => ' ',
        '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{2028}' | '\u{2029}' => '\u{fffd}',
        _ if c.is_control() => '\u{fffd}',
        _ => c,
    };
    text.chars().map(shown).collect()
}

fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for c in plain(text).trim().chars() {
        if "\\`*_[]<>|&#~$".contains(c) || (escaped.is_empty() && "-+=".contains(c)) {
            escaped.push('\\');
        }
        escaped.push(c);
    }
    escaped
}

fn wrap(text: &str, bullet: &str) -> String {
    let (mut wrapped, mut column) = (bullet.to_owned(), bullet.len());
    for word in plain(text).split_whitespace() {
        let length = word.chars().count();
        if column > bullet.len() && column + 1 + length > WIDTH {
            wrapped += &format!("\n{}", " ".repeat(bullet.len()));
            column = bullet.len();
        } else if column > bullet.len() {
            wrapped.push(' ');
            column += 1;
        }
        wrapped += word;
        column += length;
    }
    wrapped + "\n"
}

fn aligned(rows: &[Vec<String>]) -> String {
    let width = |n: usize| rows.iter().filter_map(|row| row.get(n)).map(|cell| cell.chars().count()).max();
    let widths: Vec<usize> = (0..).map_while(width).map(|width| width.min(WIDTH)).collect();
    let line = |row: &Vec<String>| {
        let cells: String = row.iter().zip(&widths).map(|(cell, width)| format!("{:width$}  ", plain(cell))).collect();
        format!("{}\n", cells.trim_end())
    };
    rows.iter().map(line).collect()
}
