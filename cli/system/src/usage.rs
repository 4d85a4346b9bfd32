//! Parsing of the command line, with usage errors in one line.

use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{Command, FromArgMatches};

use crate::os;

/// The exit code for invalid arguments.
const USAGE_EXIT_CODE: u8 = 2;

/// Parses the arguments of this process.
///
/// # Errors
///
/// Returns the exit code, after printing the help, the version or a usage error.
pub fn parse<T: FromArgMatches>(program: Command) -> Result<T, ExitCode> {
    let parsed = program.try_get_matches_from(os::arguments()).and_then(|matches| T::from_arg_matches(&matches));
    parsed.map_err(|error| report_usage_error(&error))
}

/// Prints help or the version, or else reports bad input in one line.
fn report_usage_error(error: &clap::Error) -> ExitCode {
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            os::print_help(error);
            if error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
                return ExitCode::from(USAGE_EXIT_CODE);
            }
            ExitCode::SUCCESS
        }
        _ => {
            os::print_error(&format!("quorumscope: {} (see --help)", to_single_line(error)));
            ExitCode::from(USAGE_EXIT_CODE)
        }
    }
}

/// Joins the lines of clap's message, without its usage and its pointer to the help.
fn to_single_line(error: &clap::Error) -> String {
    let text = error.to_string();
    let is_relevant =
        |line: &&str| !line.is_empty() && !line.starts_with("Usage:") && !line.starts_with("For more information");
    let lines: Vec<&str> = text.lines().map(str::trim).filter(is_relevant).collect();
    let joined = lines.join("; ").replace(":; ", ": ");
    joined.trim_start_matches("error: ").to_owned()
}
