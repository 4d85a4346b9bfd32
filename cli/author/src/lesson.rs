//! `quorumscope lesson`: runs each page of a lesson file and checks its claims against the run.

use std::fmt::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use quorumscope_figure::lessons::{self, Error, Lesson, link};
use quorumscope_figure::rich_text::plain;
use serde_json::json;

use crate::failure::Failure;
use crate::input::read_text;
use crate::report::{self, Format, Output};

/// Check a lesson file, and print the link that opens it
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorumscope lesson web/figure/lessons/first-election.toml --events")]
pub struct Arguments {
    /// A lesson file, or the name of a built-in lesson
    file: PathBuf,
    /// Also print the events of each page's run, with their times
    #[arg(long)]
    events: bool,
    /// Base URL of the page for the printed link
    #[arg(long, value_name = "URL", default_value = report::DEFAULT_BASE_URL)]
    #[arg(value_parser = report::parse_base_url)]
    base_url: String,
    #[command(flatten)]
    format: Format,
}

/// Prints each page's answer and any claims that its run does not support.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    let format_with_location =
        |error: &Error| format!("{}:{}: {}", arguments.file.display(), error.line, error.message);
    let lesson = match lessons::by_id(&arguments.file.to_string_lossy()) {
        Some(built_in) if !crate::scenario::is_file(&arguments.file) => built_in,
        Some(_) | None => {
            let text = read_text(&arguments.file)?;
            Arc::new(Lesson::read(&text).map_err(|error| Failure::input(format_with_location(&error)))?)
        }
    };
    let mut text = format!("{}\n", lesson.file.name);
    let mut has_problems = false;
    let mut pages = Vec::new();
    // Writing to a string cannot fail.
    for (number, (page, page_check)) in (1..).zip(lesson.file.pages.iter().zip(lesson.check())) {
        let question = plain(&page.question.text);
        let verdict = plain(&page.verdict(None, page_check.answer));
        let _ = writeln!(text, "page {number}, up to {} ms: {question} {verdict}", report::millis(page_check.end));
        let mut events = Vec::new();
        if arguments.events {
            for (at, line) in &page_check.lines {
                events.push(json!({ "at_ms": report::millis(*at), "text": line }));
                let _ = writeln!(text, "{:>12.3} ms  {line}", report::millis(*at));
            }
        }

        for problem in &page_check.problems {
            let _ = writeln!(text, "  {}", format_with_location(problem));
        }
        has_problems |= !page_check.problems.is_empty();
        pages.push(json!({
            "end_ms": report::millis(page_check.end),
            "question": question,
            "answer": page_check.answer.and_then(|index| page.choices.get(index)).map(|choice| plain(&choice.statement)),
            "events": events,
            "problems": page_check.problems.iter().map(format_with_location).collect::<Vec<_>>(),
        }));
    }

    let link = format!("{}{}", arguments.base_url.trim_end_matches('#'), link::fragment(&lesson, 0));
    let _ = writeln!(text, "view (while `quorumscope serve` runs):  {link}");
    arguments.format.print(Output::new(json!({ "name": lesson.file.name, "pages": pages, "link": link }), text))?;
    Ok(report::exit_code(has_problems, false))
}
