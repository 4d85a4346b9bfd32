//! Decodes a snapshot straight from its file, so that its bytes are never in memory next to the decoded state.

use std::io::{self, BufRead};
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use postcard::de_flavors::Flavor;
use serde::de::DeserializeOwned;

use super::{InvalidSnapshot, Source};

/// Reads postcard values from a stored snapshot in order, with blocking reads. Holds one chunk of the file at a time.
///
/// Every method fails if a read fails, or if the bytes do not encode the value. A value must own its strings and bytes,
/// as `String`, `Vec<u8>` and `Bytes` do.
pub struct SnapshotReader {
    source: Arc<dyn Source>,
    length: usize,
    /// The offset at which `chunk` ends.
    chunk_end: usize,
    /// The unread bytes of the current chunk.
    chunk: Bytes,
    /// The string or bytes that the deserializer is visiting.
    borrowed_bytes: Bytes,
}

impl SnapshotReader {
    pub(super) fn new(source: Arc<dyn Source>, length: usize) -> Self {
        Self { source, length, chunk_end: 0, chunk: Bytes::new(), borrowed_bytes: Bytes::new() }
    }

    /// Decodes the next value.
    ///
    /// # Errors
    /// Fails if the value cannot be read or decoded.
    pub fn take<T: DeserializeOwned>(&mut self) -> Result<T, InvalidSnapshot> {
        T::deserialize(&mut postcard::Deserializer::from_flavor(self)).map_err(|_| InvalidSnapshot)
    }

    /// Decodes a value that is preceded by its length in bytes.
    ///
    /// # Errors
    /// Fails if the value cannot be read or decoded, or has another length.
    pub fn take_prefixed<T: DeserializeOwned>(&mut self) -> Result<T, InvalidSnapshot> {
        let length: usize = self.take()?;
        let remaining_before = self.remaining();
        let value = self.take()?;
        if remaining_before - self.remaining() == length { Ok(value) } else { Err(InvalidSnapshot) }
    }

    /// Reads the next `count` bytes into memory.
    ///
    /// # Errors
    /// Fails if fewer bytes remain or a read fails.
    pub fn take_bytes(&mut self, count: usize) -> Result<Bytes, InvalidSnapshot> {
        if count <= self.chunk.len() {
            return Ok(self.chunk.split_to(count));
        }
        if count > self.remaining() {
            return Err(InvalidSnapshot);
        }
        let mut bytes = Vec::with_capacity(count);
        while bytes.len() < count {
            self.refill_chunk()?;
            let length = self.chunk.len().min(count - bytes.len());
            bytes.extend_from_slice(&self.chunk.split_to(length));
        }
        Ok(bytes.into())
    }

    /// The number of unread bytes.
    #[must_use]
    pub fn remaining(&self) -> usize {
        self.length - self.chunk_end + self.chunk.len()
    }

    /// Ensures that `chunk` is not empty.
    fn refill_chunk(&mut self) -> Result<(), InvalidSnapshot> {
        if self.chunk.is_empty() && self.chunk_end < self.length {
            self.chunk = self.source.read(self.chunk_end).ok_or(InvalidSnapshot)?;
            self.chunk.truncate(self.length - self.chunk_end);
            self.chunk_end += self.chunk.len();
        }
        if self.chunk.is_empty() { Err(InvalidSnapshot) } else { Ok(()) }
    }
}

impl io::Read for SnapshotReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = io::Read::read(&mut self.fill_buf()?, buffer)?;
        self.consume(count);
        Ok(count)
    }
}

impl BufRead for SnapshotReader {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.remaining() > 0 {
            self.refill_chunk().map_err(|_| io::Error::other("the snapshot cannot be read"))?;
        }
        Ok(&self.chunk)
    }

    fn consume(&mut self, count: usize) {
        self.chunk.advance(count.min(self.chunk.len()));
    }
}

impl<'de> Flavor<'de> for &'de mut SnapshotReader {
    type Remainder = ();
    type Source = ();

    fn pop(&mut self) -> postcard::Result<u8> {
        self.refill_chunk().map_err(|_| postcard::Error::DeserializeUnexpectedEnd)?;
        Ok(self.chunk.get_u8())
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.remaining())
    }

    fn try_take_n(&mut self, _: usize) -> postcard::Result<&'de [u8]> {
        Err(postcard::Error::WontImplement)
    }

    fn try_take_n_temp<'a>(&'a mut self, count: usize) -> postcard::Result<&'a [u8]>
    where
        'de: 'a,
    {
        self.borrowed_bytes = self.take_bytes(count).map_err(|_| postcard::Error::DeserializeUnexpectedEnd)?;
        Ok(&self.borrowed_bytes)
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}
