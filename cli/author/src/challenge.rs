//! `quorumscope challenge`: lists challenges, checks challenge files, and verifies the links of solutions.
//!
//! A link is untrusted. `verify` takes only its moves, and replays them in a built-in challenge or in the teacher's
//! own file. A challenge that is embedded in the link is compared with that file, and is never played.

use std::fmt::Write as _;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use quorumscope_cli_system::{FileType, os};
use quorumscope_figure::challenges::{self, Challenge, Status, link};
use quorumscope_figure::lessons::Error;
use serde_json::json;

use crate::failure::Failure;
use crate::input::read_text;
use crate::report::{self, Format, Output};

const VERIFY_HELP: &str = "Examples:
  quorumscope challenge verify 'http://127.0.0.1:8080/#challenge=two-leaders/partition.n1/timeout.n2'
  quorumscope challenge verify '#challenge=two-leaders/partition.n1/timeout.n2' --challenge two-leaders --json

Exit codes:
  0  the moves solve the challenge
  1  they do not, a move is not allowed, or the link is for a different challenge
  2  the link or the file cannot be read, or the link embeds a challenge and --challenge is missing";

/// List challenges, check a challenge file, or verify a solution
#[derive(Debug, clap::Args)]
pub struct Arguments {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    format: Format,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// List the built-in challenges
    #[command(after_help = "Example:\n  quorumscope challenge list")]
    List,
    /// Check a challenge against its solution and its wrong attempts, and print the links that open it
    #[command(after_help = "Example:\n  quorumscope challenge check web/figure/challenges/split-vote.toml")]
    Check {
        /// A challenge file, or the name of a built-in challenge
        challenge: String,
        /// Base URL of the page for the printed link
        #[arg(long, value_name = "URL", default_value = report::DEFAULT_BASE_URL)]
        #[arg(value_parser = report::parse_base_url)]
        base_url: String,
    },
    /// Replay the moves in a link, and report whether they solve the challenge
    #[command(after_help = VERIFY_HELP)]
    Verify {
        /// The link that the page shows after the last move
        link: String,
        /// The challenge that was assigned: a file, or the name of a built-in challenge
        #[arg(long, value_name = "NAME|FILE")]
        challenge: Option<String>,
    },
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    match &arguments.command {
        Command::List => list_challenges(arguments.format),
        Command::Check { challenge, base_url } => check_challenge(challenge, base_url, arguments.format),
        Command::Verify { link, challenge } => verify_solution(link, challenge.as_deref(), arguments.format),
    }
}

fn list_challenges(format: Format) -> Result<ExitCode, Failure> {
    let mut text = String::new();
    for challenge in challenges::all() {
        let id = challenge.id().unwrap_or_default();
        let file = &challenge.file;
        let protocol = challenge.scenario.protocol.name();
        let json = json!({
            "id": id,
            "name": file.name,
            "about": file.about,
            "protocol": protocol,
            "limit": file.limit,
            "par": file.par,
        });
        text += &format.render(Output::new(json, format!("{id:<24}{protocol:<10}{}", file.name)));
    }
    report::print(&text)?;
    Ok(ExitCode::SUCCESS)
}

/// Loads a built-in challenge, or a file if `name` looks like a path or names an existing file.
fn load_challenge(name: &str) -> Result<Arc<Challenge>, Failure> {
    let path = Path::new(name);
    if !name.contains(['.', '/']) && os::target_type(path) != Some(FileType::File) {
        return challenges::by_id(name).map_err(Failure::input);
    }
    Challenge::read(&read_text(path)?).map(Arc::new).map_err(|error| Failure::input(format_with_location(name, &error)))
}

fn format_with_location(file: &str, error: &Error) -> String {
    format!("{file}:{}: {}", error.line, error.message)
}

fn check_challenge(name: &str, base_url: &str, format: Format) -> Result<ExitCode, Failure> {
    let challenge = load_challenge(name)?;
    let base_url = base_url.trim_end_matches('#');
    let mut text = format!("{}\n", challenge.file.name);
    let mut attempts = Vec::new();
    let mut move_lists = Vec::new();
    if !challenge.solution.is_empty() {
        move_lists.push(("solution", &challenge.solution));
    }
    for moves in &challenge.wrong {
        move_lists.push(("wrong", moves));
    }

    // Writing to a string cannot fail.
    for (kind, moves) in move_lists {
        let labels: Vec<String> = moves.iter().map(|step| challenge.label(step)).collect();
        let verdict = match challenge.play(moves) {
            Ok(attempt) => challenge.verdict(&attempt),
            Err(_) => "rejected".into(),
        };
        let _ = writeln!(text, "{kind}: {}\n  {verdict}", labels.join("; "));
        attempts.push(json!({ "kind": kind, "moves": labels, "verdict": verdict }));
    }

    let problems: Vec<String> = challenge.check().iter().map(|problem| format_with_location(name, problem)).collect();
    for problem in &problems {
        let _ = writeln!(text, "{problem}");
    }

    let link = format!("{base_url}{}", link::fragment(&challenge, &[]));
    let homework_link = format!("{base_url}{}", link::embed(&challenge.file.without_answers()));
    let _ = writeln!(
        text,
        "play (while `quorumscope serve` runs):  {link}\nhomework, without the solution:  {homework_link}"
    );

    let json = json!({
        "name": challenge.file.name,
        "attempts": attempts,
        "problems": problems,
        "link": link,
        "homework_link": homework_link,
    });
    format.print(Output::new(json, text))?;
    Ok(report::exit_code(!problems.is_empty(), false))
}

fn verify_solution(link: &str, assigned: Option<&str>, format: Format) -> Result<ExitCode, Failure> {
    let (linked_challenge, moves) = link::parse(link).map_err(Failure::input)?;
    let challenge = match assigned {
        Some(name) => load_challenge(name)?,
        None if linked_challenge.id().is_some() => Arc::clone(&linked_challenge),
        None => {
            return Err(Failure::input(
                "this link embeds its own challenge, which its sender could have changed: \
                 pass the original file with --challenge FILE",
            ));
        }
    };

    let attempt = if challenge.is_same_task(&linked_challenge) {
        link::replay(&challenge, moves)
    } else {
        Err("the link is for a different challenge, or for a changed copy of this one".into())
    };
    let is_solved = attempt.as_ref().is_ok_and(|attempt| attempt.last_turn().status == Status::Solved);
    let verdict = match &attempt {
        Ok(attempt) => challenge.verdict(attempt),
        Err(reason) => format!("not solved: {reason}"),
    };
    let labels: Vec<String> =
        attempt.iter().flat_map(|attempt| &attempt.turns).skip(1).map(|turn| turn.label.clone()).collect();

    let mut text = format!("{}\n", challenge.file.name);
    let mut score = 0;
    for (played_move, label) in attempt.iter().flat_map(|attempt| &attempt.moves).zip(&labels) {
        // Writing to a string cannot fail.
        if challenge.is_scored(played_move) {
            score += 1;
            let _ = writeln!(text, "{score:>3}. {label}");
        } else {
            let _ = writeln!(text, "     {label}");
        }
    }
    text += &verdict;

    let json = json!({
        "id": challenge.id(),
        "name": challenge.file.name,
        "solved": is_solved,
        "score": score,
        "par": challenge.file.par,
        "verdict": verdict,
        "moves": labels,
        "scenario": attempt.ok().map(|attempt| attempt.scenario.to_toml()),
    });
    format.print(Output::new(json, text))?;
    Ok(report::exit_code(!is_solved, false))
}
