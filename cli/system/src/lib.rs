//! The interface between a command and its process: arguments, files and output.
//!
//! The commands of the npm package run in wasm, where `std::fs` and standard output do nothing. They use [`os`] instead,
//! which is the standard library in a native build and Node's API in wasm. WASI would need no such layer, but it would
//! compile the laboratory for one more target, and Node's implementation of it is experimental.

pub mod number;
#[cfg_attr(target_family = "wasm", path = "os/node.rs")]
#[cfg_attr(not(target_family = "wasm"), path = "os/native.rs")]
pub mod os;
pub mod usage;

use std::io::{self, Read as _, Write as _};
use std::path::Path;

/// The type of a directory entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileType {
    /// A regular file.
    File,
    /// A directory.
    Directory,
    /// A symbolic link, a device or a pipe.
    Other,
}

/// Reads a whole file.
///
/// # Errors
/// Fails like [`std::fs::read`].
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut contents = Vec::new();
    os::File::open(path)?.read_to_end(&mut contents)?;
    Ok(contents)
}

/// Creates or replaces a file.
///
/// # Errors
/// Fails like [`std::fs::write`].
pub fn write(path: &Path, contents: &[u8]) -> io::Result<()> {
    os::File::create(path)?.write_all(contents)
}

/// Lets `write_to` create a temporary file, and renames that to `path`. So a failure leaves the old file intact. A
/// regular file keeps its permissions. A symbolic link is replaced, not followed.
///
/// # Errors
/// Fails if `write_to` or the renaming does.
pub fn replace(path: &Path, write_to: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
    let partial_path = path.with_added_extension(format!("{}.part", os::process_id()));
    let result = write_to(&partial_path).and_then(|()| {
        if os::entry_type(path) == Some(FileType::File) {
            // Some file systems have no permissions, and reject this.
            let _ = os::copy_permissions(path, &partial_path);
        }
        os::rename(&partial_path, path)
    });
    if result.is_err() {
        // The temporary file may not have been created.
        let _ = os::remove_file(&partial_path);
    }
    result
}
