//! Decodes a snapshot straight from its file, so that its bytes are never in memory next to the decoded state.

use std::io::{self, BufRead};
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use postcard::de_flavors::Flavor;
use serde::de::DeserializeOwned;

use super::{InvalidSnapshot, Source};

/// Reads postcard values from a stored snapshot in order, with blocking reads. Holds one part of the file at a time.
///
/// Every method fails if a read fails, or if the bytes do not encode the value. A value must own its strings and bytes,
/// as `String`, `Vec<u8>` and `Bytes` do.
pub struct SnapshotReader {
    source: Arc<dyn Source>,
    length: usize,
    /// The offset at which `part` ends.
    end: usize,
    /// The unread bytes of the current part.
    part: Bytes,
    /// The string or bytes that the deserializer is visiting.
    visited: Bytes,
}

impl SnapshotReader {
    pub(super) fn new(source: Arc<dyn Source>, length: usize) -> Self {
        Self { source, length, end: 0, part: Bytes::new(), visited: Bytes::new() }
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
        if count <= self.part.len() {
            return Ok(self.part.split_to(count));
        }
        if count > self.remaining() {
            return Err(InvalidSnapshot);
        }
        let mut bytes = Vec::with_capacity(count);
        while bytes.len() < count {
            self.fill()?;
            let length = self.part.len().min(count - bytes.len());
            bytes.extend_from_slice(&self.part.split_to(length));
        }
        Ok(bytes.into())
    }

    /// The number of unread bytes.
    #[must_use]
    pub fn remaining(&self) -> usize {
        self.length - self.end + self.part.len()
    }

    /// Ensures that `part` is not empty.
    fn fill(&mut self) -> Result<(), InvalidSnapshot> {
        if self.part.is_empty() && self.end < self.length {
            self.part = self.source.read(self.end).ok_or(InvalidSnapshot)?;
            self.part.truncate(self.length - self.end);
            self.end += self.part.len();
        }
        if self.part.is_empty() { Err(InvalidSnapshot) } else { Ok(()) }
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
            self.fill().map_err(|_| io::Error::other("the snapshot cannot be read"))?;
        }
        Ok(&self.part)
    }

    fn consume(&mut self, count: usize) {
        self.part.advance(count.min(self.part.len()));
    }
}

impl<'de> Flavor<'de> for &'de mut SnapshotReader {
    type Remainder = ();
    type Source = ();

    fn pop(&mut self) -> postcard::Result<u8> {
        self.fill().map_err(|_| postcard::Error::DeserializeUnexpectedEnd)?;
        Ok(self.part.get_u8())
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
        self.visited = self.take_bytes(count).map_err(|_| postcard::Error::DeserializeUnexpectedEnd)?;
        Ok(&self.visited)
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}
