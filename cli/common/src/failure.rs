//! Errors and their exit codes.

use std::io;
use std::path::Path;
use std::process::ExitCode;

use quorumscope_cli_system::os;
#[cfg(not(target_family = "wasm"))]
use quorumscope_serve::serve::ServeError;

const EXIT_INVALID_INPUT: u8 = 2;
const EXIT_ENVIRONMENT: u8 = 3;

/// A command's error: a one-line message and an exit code.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    code: u8,
    message: String,
}

impl Failure {
    /// Invalid input (exit code 2). The message should say what is expected.
    pub fn input(message: impl Into<String>) -> Self {
        Self { code: EXIT_INVALID_INPUT, message: message.into() }
    }

    /// An error in the environment, such as an I/O error (exit code 3).
    pub fn environment(message: impl Into<String>) -> Self {
        Self { code: EXIT_ENVIRONMENT, message: message.into() }
    }

    /// An error with a command-specific exit code, documented in that command's help.
    pub fn with_code(code: u8, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }

    /// An error reading `path`. A wrong path or invalid UTF-8 is an input error; anything else is an environment error.
    pub fn reading(path: &Path, error: &io::Error) -> Self {
        let path = path.display();
        match error.kind() {
            io::ErrorKind::NotFound => Self::input(format!("{path}: no such file")),
            io::ErrorKind::IsADirectory => Self::input(format!("{path} is a directory; expected a file")),
            io::ErrorKind::InvalidData => Self::input(format!("{path}: not valid UTF-8 text")),
            _ => Self::environment(format!("{path}: {error}")),
        }
    }

    /// An error writing `path`. A wrong path is an input error; anything else is an environment error.
    pub fn writing(path: &Path, error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::NotFound => {
                Self::input(format!("{}: parent directory does not exist; create it first", path.display()))
            }
            io::ErrorKind::IsADirectory => Self::reading(path, error),
            _ => Self::environment(format!("{}: {error}", path.display())),
        }
    }

    /// Prints the message to standard error and returns the exit code.
    pub fn report(&self) -> ExitCode {
        os::print_error(&format!("quorumscope: {}", self.message.replace('\n', "; ")));
        ExitCode::from(self.code)
    }
}

#[cfg(not(target_family = "wasm"))]
impl From<ServeError> for Failure {
    fn from(error: ServeError) -> Self {
        Self::with_code(error.code(), error.to_string())
    }
}
