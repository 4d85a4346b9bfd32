//! Small files beside the store, which are replaced as a whole.
//!
//! A file holds a CRC-32C and a postcard-encoded value. A crash leaves the old contents or the new ones.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Returns `None` if the file does not exist, and [`ErrorKind::InvalidData`] if it is corrupt.
pub(crate) fn read<T: DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        bytes => bytes?,
    };
    if let Some((checksum, body)) = bytes.split_first_chunk()
        && u32::from_le_bytes(*checksum) == crc32c::crc32c(body)
        && let Ok(value) = postcard::from_bytes(body)
    {
        return Ok(Some(value));
    }
    Err(io::Error::new(ErrorKind::InvalidData, "it is damaged"))
}

/// Durably replaces the file.
pub(crate) fn write(path: &Path, value: &impl Serialize) -> io::Result<()> {
    let body = postcard::to_allocvec(value).map_err(io::Error::other)?;
    replace(path, &[&crc32c::crc32c(&body).to_le_bytes(), &body[..]].concat())
}

/// Like [`write()`], for bytes that need no checksum.
pub(crate) fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("tmp");
    let mut file = File::options().write(true).create(true).truncate(true).mode(0o600).open(&temporary)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    sync_parent(path)
}

/// Durably removes the file.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    fs::remove_file(path)?;
    sync_parent(path)
}

fn sync_parent(path: &Path) -> io::Result<()> {
    match path.parent() {
        Some(dir) => File::open(dir)?.sync_all(),
        None => Ok(()),
    }
}
