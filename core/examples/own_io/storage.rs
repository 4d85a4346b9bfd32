//! A write-ahead log in one file. Its first record is a [`DiskImage`], and each later one is a batch of [`Write`]s.
//!
//! A record is a length, a checksum and the data. It is synced before the next one begins, so a crash can tear only the
//! last record, which the node has not acknowledged. Caveat: later corruption of the last record looks the same.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use quorumscope_core::crypto::Hash256;
use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::storage::{DiskImage, Write};

use crate::Result;

pub type Image = DiskImage<HardState>;

pub struct Storage {
    path: PathBuf,
    file: File,
    /// Keeps a second process from running the same node.
    _lock: File,
}

impl Storage {
    /// Creates the file of a node that has never run. `open` never does this, because a node that has lost its file
    /// could vote twice in one term.
    pub fn create(path: &Path, image: &Image) -> Result<()> {
        if path.try_exists()? {
            return Err(format!("{} exists already", path.display()).into());
        }
        write_atomically(path, image)?;
        Ok(())
    }

    /// Reads everything that was synced, and begins a new incarnation.
    pub fn open(path: &Path) -> Result<(Self, Image)> {
        let lock = File::create(path.with_extension("lock"))?;
        lock.try_lock()?;

        let corrupt = || format!("{} is corrupt; replace the node", path.display());
        let bytes = fs::read(path)?;
        let (first_record, mut rest) = split_record(&bytes).ok_or_else(corrupt)?;
        let mut image: Image = postcard::from_bytes(first_record)?;
        while let Some((record, remainder)) = split_record(rest) {
            for write in postcard::from_bytes::<Vec<Write<HardState>>>(record)? {
                image.apply(&write)?;
            }
            rest = remainder;
        }
        // If a valid record follows an invalid one, the invalid one had been synced.
        if (1..rest.len()).any(|offset| split_record(&rest[offset..]).is_some()) {
            return Err(corrupt().into());
        }

        // The protocol requires a new, durable incarnation at each start. The rewrite also removes a torn record.
        image.incarnation.0 += 1;
        let file = write_atomically(path, &image)?;
        Ok((Self { path: path.to_owned(), file, _lock: lock }, image))
    }

    /// Makes all of `writes` durable, with one sync.
    pub fn append(&mut self, writes: &[Write<HardState>]) -> Result<()> {
        write_record(&mut self.file, &postcard::to_allocvec(writes)?)
    }

    /// Replaces the whole content, which frees the space of compacted entries.
    pub fn replace(&mut self, image: &Image) -> Result<()> {
        self.file = write_atomically(&self.path, image)?;
        Ok(())
    }
}

/// Returns the new file, positioned at its end.
fn write_atomically(path: &Path, image: &Image) -> Result<File> {
    let temporary_path = path.with_extension("tmp");
    let mut file = File::create(&temporary_path)?;
    write_record(&mut file, &postcard::to_allocvec(image)?)?;
    fs::rename(&temporary_path, path)?;
    // On Unix, a rename is durable only once its directory is synced.
    if cfg!(unix) {
        File::open(path.with_file_name("."))?.sync_all()?;
    }
    Ok(file)
}

fn write_record(file: &mut File, data: &[u8]) -> Result<()> {
    let length = u32::try_from(data.len())?.to_le_bytes();
    file.write_all(&[&length[..], &Hash256::of(data).0, data].concat())?;
    file.sync_data()?;
    Ok(())
}

/// Returns the first record's data and the bytes after it, or `None` if that record is incomplete or corrupt.
fn split_record(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    let (checksum, rest) = rest.split_first_chunk()?;
    let (data, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    if Hash256::of(data) == Hash256(*checksum) { Some((data, rest)) } else { None }
}
