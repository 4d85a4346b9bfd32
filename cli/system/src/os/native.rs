//! The operating system of a native build. `node.rs` has the same items for wasm.

use std::ffi::OsString;
use std::fs::{self, Metadata};
use std::io::{self, Write as _};
use std::path::Path;

pub use std::env::temp_dir;
pub use std::fs::{File, create_dir_all, remove_file, rename};
pub use std::process::id as process_id;

use crate::FileType;

/// Returns the program's name and its arguments.
pub fn arguments() -> Vec<OsString> {
    std::env::args_os().collect()
}

/// Returns the type of the file that `path` leads to, or `None` if it cannot be reached.
pub fn target_type(path: &Path) -> Option<FileType> {
    fs::metadata(path).ok().as_ref().map(type_of)
}

/// Like [`target_type`], but does not follow a symbolic link.
pub fn entry_type(path: &Path) -> Option<FileType> {
    fs::symlink_metadata(path).ok().as_ref().map(type_of)
}

/// Returns the names of the entries of `dir`, in no particular order.
pub fn list(dir: &Path) -> io::Result<Vec<OsString>> {
    fs::read_dir(dir)?.map(|entry| Ok(entry?.file_name())).collect()
}

/// Gives `to` the permissions of `from`.
pub fn copy_permissions(from: &Path, to: &Path) -> io::Result<()> {
    fs::set_permissions(to, fs::metadata(from)?.permissions())
}

/// Creates a file in `dir` for writing and reading, which disappears when it is closed.
pub fn unnamed_file(dir: &Path) -> io::Result<File> {
    tempfile::tempfile_in(dir)
}

/// Writes to standard output, and flushes.
pub fn write_stdout(bytes: &[u8]) -> io::Result<()> {
    let mut output = io::stdout().lock();
    output.write_all(bytes)?;
    output.flush()
}

/// Writes a line to standard error.
pub fn print_error(line: &str) {
    // There is no other place to report a failure.
    let _ = writeln!(io::stderr(), "{line}");
}

/// Prints the help or the version that clap has returned as an error.
pub fn print_help(help: &clap::Error) {
    // The reader may have closed the pipe.
    let _ = help.print();
}

fn type_of(metadata: &Metadata) -> FileType {
    if metadata.is_file() {
        FileType::File
    } else if metadata.is_dir() {
        FileType::Directory
    } else {
        FileType::Other
    }
}
