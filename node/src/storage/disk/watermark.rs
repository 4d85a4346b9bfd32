//! The `watermark` file: the number of the last synced frame, updated before that frame is acknowledged.
//!
//! The file is never synced, so an update only copies one block to the page cache. The number is exact after a crash of
//! the process. After a power loss it may be old or corrupt, but it is never too high. The slots hold a durable copy
//! that lags behind.

use std::io;

use super::directory::{BLOCK_BYTES, Directory, File};
use super::frame::ChecksumSeed;
use super::{IoContext, is_disk_full};
use crate::storage::store::StoreError;

pub(super) const WATERMARK_FILE: &str = "watermark";

/// The open `watermark` file.
pub(super) struct Watermark {
    file: Box<dyn File>,
    seed: ChecksumSeed,
    buffer: Vec<u8>,
}

impl Watermark {
    /// Opens the file, and creates it if it is missing.
    pub(super) fn open(dir: &dyn Directory, secret: u64) -> io::Result<Self> {
        Ok(Self { file: dir.open(WATERMARK_FILE, true)?, seed: watermark_seed(secret), buffer: Vec::new() })
    }

    /// Returns the recorded frame number, or `None` if the file is missing, is corrupt or belongs to another store.
    pub(super) fn read(dir: &dyn Directory, secret: u64) -> Option<u64> {
        let mut block = [0; BLOCK_BYTES];
        let file = dir.open(WATERMARK_FILE, false).ok()?;
        file.read(0, &mut block).ok()?;
        let (body, _) = watermark_seed(secret).decode_frame(&block)?;
        postcard::from_bytes(body).ok()
    }

    /// Records a frame that has been synced.
    pub(super) fn advance(&mut self, frame_number: u64) -> Result<(), StoreError> {
        self.buffer = self.seed.encode_frame(&frame_number, std::mem::take(&mut self.buffer))?;
        match self.file.write(0, &self.buffer) {
            // A copy-on-write file system needs free space even for an overwrite, and a full disk must not stop a node.
            Err(error) if is_disk_full(&error) => Ok(()),
            written => written.context("writing", WATERMARK_FILE),
        }
    }
}

/// Segments are numbered from 1, so no frame has this seed.
fn watermark_seed(secret: u64) -> ChecksumSeed {
    ChecksumSeed::new(secret, 0)
}
