//! Gives each node an empty working directory, and adapts the user's command to it.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{self, Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::SystemTime;

use tempfile::TempDir;

/// A shell script that removes a directory when its stdin closes, which also happens if this command is killed. A node
/// that is still dying can make the first attempt fail.
const CLEANER_SCRIPT: &str = r#"read -r line; rm -rf -- "$0" || { sleep 1; rm -rf -- "$0"; }"#;

/// The options of interpreters whose value is a list of places to load code from.
const SEARCH_PATH_OPTIONS: [&str; 4] = ["-cp", "-classpath", "--class-path", "-I"];

/// A temporary directory that holds the directories of all nodes.
pub struct ScratchDir {
    path: PathBuf,
    cleaner: Child,
}

impl ScratchDir {
    pub fn new() -> io::Result<Self> {
        let dir = TempDir::with_prefix_in("quorumscope-test-", std::env::temp_dir().canonicalize()?)?;
        let mut cleaner = Command::new("/bin/sh");
        cleaner.args(["-c", CLEANER_SCRIPT]).arg(dir.path()).process_group(0);
        let cleaner = cleaner.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        Ok(Self { path: dir.keep(), cleaner })
    }

    /// Creates an empty directory. All paths have the same length, so that they do not shift a program's addresses.
    pub fn create_dir(&self) -> io::Result<TempDir> {
        TempDir::with_prefix_in("node-", &self.path)
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        // Waiting closes the cleaner's stdin.
        let _ = self.cleaner.wait();
    }
}

/// Makes the program, search paths, and arguments that name existing files absolute.
///
/// Other directories stay relative. An argument such as `--data-dir data` must not make the nodes share their state.
pub fn resolve_paths(command: &[String]) -> Vec<String> {
    let mut resolved = Vec::new();
    for (index, word) in command.iter().enumerate() {
        if index > 0 {
            resolved.push(resolve_argument(&command[index - 1], word));
        } else if word.contains('/') {
            resolved.push(to_absolute(word));
        } else {
            resolved.push(word.clone());
        }
    }
    resolved
}

fn resolve_argument(previous: &str, argument: &str) -> String {
    if SEARCH_PATH_OPTIONS.contains(&previous) {
        return argument.split(':').map(to_absolute).collect::<Vec<_>>().join(":");
    }
    if Path::new(argument).is_file() {
        return to_absolute(argument);
    }
    match argument.split_once('=') {
        Some((option, value)) if Path::new(value).is_file() => format!("{option}={}", to_absolute(value)),
        _ => argument.to_owned(),
    }
}

fn to_absolute(word: &str) -> String {
    match path::absolute(word) {
        Ok(path) => path.display().to_string(),
        Err(_) => word.to_owned(),
    }
}

/// Returns the files that `resolve_paths` makes all nodes share, with their modification times.
pub fn shared_files(command: &[String]) -> Vec<(&str, SystemTime)> {
    let mut files = Vec::new();
    for argument in command.iter().skip(1) {
        let value = argument.split_once('=').map_or(argument.as_str(), |(_, value)| value);
        let path = Path::new(value);
        if path.is_relative()
            && path.is_file()
            && let Ok(modified_at) = path.metadata().and_then(|metadata| metadata.modified())
        {
            files.push((value, modified_at));
        }
    }
    files
}
