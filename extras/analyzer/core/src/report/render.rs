//! Renders a report's blocks as terminal text or Markdown.
//!
//! Names and quoted lines are untrusted input. All text passes through [`sanitize`], and Markdown syntax is escaped.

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

pub(super) fn render_text(blocks: &[Block]) -> String {
    blocks.iter().map(text_block).collect::<Vec<String>>().join("\n")
}

fn text_block(block: &Block) -> String {
    match block {
        Block::Heading(level, title) => {
            let rule = if *level <= 2 { "=" } else { "-" };
            format!("{}\n{}\n", sanitize(title), rule.repeat(title.chars().count().min(WIDTH)))
        }
        Block::Paragraph(text) => wrap_paragraph(text, ""),
        Block::List(items) => items.iter().map(|item| wrap_paragraph(item, "- ")).collect(),
        Block::Table(rows) => text_table(rows),
        Block::Quote(lines) => lines.iter().map(|line| format!("    {}\n", sanitize(line))).collect(),
    }
}

pub(super) fn render_markdown(blocks: &[Block]) -> String {
    blocks.iter().map(markdown_block).collect::<Vec<String>>().join("\n")
}

fn markdown_block(block: &Block) -> String {
    match block {
        Block::Heading(level, title) => format!("{} {}\n", "#".repeat(*level), escape_markdown(title)),
        Block::Paragraph(text) => format!("{}\n", escape_markdown(text)),
        Block::List(items) => items.iter().map(|item| format!("- {}\n", escape_markdown(item))).collect(),
        Block::Table(rows) => markdown_table(rows),
        Block::Quote(lines) => {
            let body: String = lines.iter().map(|line| format!("{}\n", sanitize(line))).collect();
            // The fence must be longer than any run of backticks in the quoted lines.
            let longest_run = body.split(|c| c != '`').map(str::len).max().unwrap_or(0);
            let fence = "`".repeat(longest_run.max(2) + 1);
            format!("{fence}text\n{body}{fence}\n")
        }
    }
}

fn markdown_table(rows: &[Vec<String>]) -> String {
    let mut table = String::new();
    for (index, cells) in rows.iter().enumerate() {
        table.push('|');
        for cell in cells {
            table += &format!(" {} |", escape_markdown(cell));
        }
        table.push('\n');
        if index == 0 {
            table += &format!("|{}\n", " --- |".repeat(cells.len()));
        }
    }
    table
}

/// Replaces control characters and bidirectional text overrides.
fn sanitize(text: &str) -> String {
    let printable = |c: char| match c {
        '\t' | '\n' => ' ',
        '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{2028}' | '\u{2029}' => '\u{fffd}',
        _ if c.is_control() => '\u{fffd}',
        _ => c,
    };
    text.chars().map(printable).collect()
}

fn escape_markdown(text: &str) -> String {
    let mut escaped = String::new();
    for c in sanitize(text).trim().chars() {
        if "\\`*_[]<>|&#~$".contains(c) || (escaped.is_empty() && "-+=".contains(c)) {
            escaped.push('\\');
        }
        escaped.push(c);
    }
    escaped
}

fn wrap_paragraph(text: &str, bullet: &str) -> String {
    let mut wrapped = bullet.to_owned();
    let mut column = bullet.len();
    for word in sanitize(text).split_whitespace() {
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

fn text_table(rows: &[Vec<String>]) -> String {
    let width = |column: usize| rows.iter().filter_map(|row| row.get(column)).map(|cell| cell.chars().count()).max();
    let widths: Vec<usize> = (0..).map_while(width).map(|width| width.min(WIDTH)).collect();
    let format_row = |row: &Vec<String>| {
        let cells: String =
            row.iter().zip(&widths).map(|(cell, width)| format!("{:width$}  ", sanitize(cell))).collect();
        format!("{}\n", cells.trim_end())
    };
    rows.iter().map(format_row).collect()
}
