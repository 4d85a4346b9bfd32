//! Feeds files, directories and standard input to the reader in chunks.

use std::fs::{self, File};
use std::io::{self, IsTerminal as _, Read};
use std::path::{Path, PathBuf};

use quorumscope_analysis::import::Reader;
use quorumscope_cli_common::failure::Failure;
use quorumscope_lab::scenario::nearest;
use walkdir::{DirEntry, WalkDir};

/// A chunk is large enough to make system calls rare, and small enough for the processor's cache.
const CHUNK_BYTES: usize = 256 << 10;

/// The path argument that denotes standard input.
const STDIN: &str = "-";

/// The name of the built-in sample: the logs of three etcd 3.4 members whose leader has a slow disk.
const SAMPLE: &str = "etcd-slow-disk";

const SAMPLE_LOGS: [(&str, &str); 3] = [
    ("m1.log", include_str!("../../samples/faults/etcd-3.4-slow-disk/m1.log")),
    ("m2.log", include_str!("../../samples/faults/etcd-3.4-slow-disk/m2.log")),
    ("m3.log", include_str!("../../samples/faults/etcd-3.4-slow-disk/m3.log")),
];

/// An existing file or directory takes precedence over the sample.
fn is_sample(path: &Path) -> bool {
    path == Path::new(SAMPLE) && path.symlink_metadata().is_err()
}

/// Converts an error for `path`, and suggests the sample if `path` looks like a misspelling of its name.
fn read_failure(path: &Path, error: &io::Error) -> Failure {
    let failure = Failure::reading(path, error);
    let name = path.to_string_lossy();
    if error.kind() == io::ErrorKind::NotFound && !name.contains(['.', '/']) && nearest(&name, [SAMPLE]).is_some() {
        return Failure::input(format!("{failure}; did you mean the built-in sample \"{SAMPLE}\"?"));
    }
    failure
}

/// Reads all inputs. Also returns an error message for each file that could not be read.
pub fn read(paths: &[PathBuf]) -> Result<(Reader, Vec<String>), Failure> {
    if paths.is_empty() && io::stdin().is_terminal() {
        return Err(Failure::input("pass each member's log file or their directory, or pipe a log to stdin"));
    }
    // Check all paths first, so that a typo is reported before gigabytes are read.
    for path in paths.iter().filter(|path| *path != Path::new(STDIN) && !is_sample(path)) {
        fs::metadata(path).map_err(|error| read_failure(path, &error))?;
    }

    let mut input = InputFeeder { reader: Reader::default(), chunk: vec![0; CHUNK_BYTES], problems: Vec::new() };
    let stdin = [PathBuf::from(STDIN)];
    let paths = if paths.is_empty() { &stdin[..] } else { paths };
    for path in paths {
        if path == Path::new(STDIN) {
            input.feed("standard input", Ok(io::stdin().lock()));
        } else if is_sample(path) {
            for (name, log) in SAMPLE_LOGS {
                input.feed(&format!("{SAMPLE}/{name}"), Ok(log.as_bytes()));
            }
        } else if path.is_dir() {
            input.feed_dir(path);
        } else {
            input.feed(&path.display().to_string(), File::open(path));
        }
    }
    Ok((input.reader, input.problems))
}

struct InputFeeder {
    reader: Reader,
    chunk: Vec<u8>,
    problems: Vec<String>,
}

impl InputFeeder {
    /// Reads a directory recursively. Follows symlinks, which Kubernetes uses for logs. Skips hidden entries, and
    /// pipes, which may never end.
    fn feed_dir(&mut self, dir: &Path) {
        let is_visible =
            |entry: &DirEntry| entry.depth() == 0 || !entry.file_name().as_encoded_bytes().starts_with(b".");
        let mut is_empty = true;
        for entry in WalkDir::new(dir).follow_links(true).sort_by_file_name().into_iter().filter_entry(is_visible) {
            match entry {
                Ok(entry) if !entry.file_type().is_file() => continue,
                Ok(entry) => self.feed(&entry.path().display().to_string(), File::open(entry.path())),
                Err(error) => {
                    let cause = error.io_error().map(|cause| format!(": {cause}")).unwrap_or_default();
                    self.problems.push(format!("Skipped part of {}: {error}{cause}.", dir.display()));
                }
            }
            is_empty = false;
        }
        if is_empty {
            self.problems.push(format!("{} contains no files.", dir.display()));
        }
    }

    fn feed(&mut self, name: &str, source: io::Result<impl Read>) {
        let result = source.and_then(|source| self.feed_chunks(name, source));
        if let Err(error) = result {
            self.problems.push(format!("{name} cannot be read: {error}."));
        }
    }

    fn feed_chunks(&mut self, name: &str, mut source: impl Read) -> io::Result<()> {
        self.reader.begin_file(name);
        loop {
            match source.read(&mut self.chunk) {
                Ok(0) => return Ok(()),
                Ok(length) => self.reader.push(&self.chunk[..length]),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }
}
