//! Parsing of the command line, with usage errors in one line.

use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{Command, FromArgMatches};

/// Parses the arguments of this process.
///
/// # Errors
///
/// Returns the exit code, after printing the help, the version or a usage error.
pub fn parse<T: FromArgMatches>(program: Command) -> Result<T, ExitCode> {
    let parsed = program.try_get_matches().and_then(|matches| T::from_arg_matches(&matches));
    parsed.map_err(|error| report_usage_error(&error))
}

/// Prints help or the version, or else reports bad input in one line.
fn report_usage_error(error: &clap::Error) -> ExitCode {
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            // Ignore write errors, such as a closed pipe.
            let _ = error.print();
            if error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
                return ExitCode::from(2);
            }
            ExitCode::SUCCESS
        }
        _ => {
            let text = error.to_string();
            let parts = text.lines().map(str::trim).filter(|part| !part.is_empty() && !part.starts_with("Usage:"));
            let line: Vec<&str> = parts.filter(|part| !part.starts_with("For more information")).collect();
            let line = line.join("; ").replace(":; ", ": ");
            eprintln!("quorumscope: {} (see --help)", line.trim_start_matches("error: "));
            ExitCode::from(2)
        }
    }
}
