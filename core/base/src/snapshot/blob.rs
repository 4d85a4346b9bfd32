//! Snapshot data, held in memory or in external storage.
//!
//! The simulators and the browser keep the data in memory. A native node keeps a large snapshot only in its file and
//! gives the protocol a [`Source`] that reads it. Protocol steps use [`Blob::try_read_chunk`], which never blocks.
//!
//! A Byzantine replica's checkpoint is a [`StateTree`], which is serialized only when it is written.

use core::fmt;
use core::hash::{Hash, Hasher};
use std::sync::{Arc, MutexGuard, OnceLock, PoisonError};

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{InvalidSnapshot, SnapshotReader};
use crate::crypto::{Hash256, Hasher256};
use crate::tree::StateTree;
use crate::types::Digest;

pub use crate::sink::Sink;

/// The most data in memory that [`Blob::checksum`] hashes. More would delay a node's heartbeats.
const MAX_HASHED_BYTES: usize = 16 << 20;

/// A reader for snapshot data that is not in memory. A successful read returns at least one byte, starting at `offset`.
pub trait Source: Send + Sync {
    /// Reads a chunk, blocking if necessary. Returns `None` if the read fails.
    fn read(&self, offset: usize) -> Option<Bytes>;

    /// Reads a chunk without blocking. Returns `None` if the data is not available yet; a later call may succeed.
    fn try_read(self: Arc<Self>, offset: usize) -> Option<Bytes>;

    /// A checksum of all data, if it is known without reading.
    fn checksum(&self) -> Option<Digest> {
        None
    }
}

/// Immutable snapshot data, shared between clones.
///
/// Comparing, hashing and serializing read all bytes.
#[derive(Clone)]
pub struct Blob {
    length: usize,
    #[expect(clippy::disallowed_types, reason = "a store moves the bytes from another thread; they stay the same")]
    backing: Arc<std::sync::Mutex<Backing>>,
    checksum: Arc<OnceLock<Digest>>,
}

#[derive(Clone)]
enum Backing {
    /// The data is in memory. If `is_released` is set, it is dropped as soon as a `source` is available.
    Memory {
        bytes: Bytes,
        source: Option<Arc<dyn Source>>,
        is_released: bool,
    },
    Stored(Arc<dyn Source>),
    Tree(StateTree),
}

impl Blob {
    fn new(length: usize, backing: Backing) -> Self {
        Self { length, backing: Arc::new(backing.into()), checksum: Arc::default() }
    }

    /// Creates a blob of `length` bytes that is backed by `source`.
    #[must_use]
    pub fn from_source(length: usize, source: Arc<dyn Source>) -> Self {
        Self::new(length, Backing::Stored(source))
    }

    /// The number of bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.length
    }

    /// Whether the blob is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// Returns up to `limit` bytes starting at `offset`, without blocking. The result is empty at the end of the data.
    ///
    /// Returns `None` if the data is not available yet. The protocol then sends nothing, as if the message were lost.
    #[must_use]
    pub fn try_read_chunk(&self, offset: u64, limit: u32) -> Option<Bytes> {
        let start = usize::try_from(offset).unwrap_or(usize::MAX);
        if start >= self.length {
            return Some(Bytes::new());
        }
        let mut chunk = match self.backing() {
            Backing::Memory { bytes, .. } => bytes.slice(start..),
            Backing::Stored(source) => source.try_read(start)?,
            Backing::Tree(_) => self.load().ok()?.slice(start..),
        };
        chunk.truncate(limit as usize);
        Some(chunk)
    }

    /// All bytes, if they are in memory.
    #[must_use]
    pub fn in_memory(&self) -> Option<Bytes> {
        match self.backing() {
            Backing::Memory { bytes, .. } => Some(bytes),
            Backing::Stored(_) | Backing::Tree(_) => None,
        }
    }

    /// The data as a [tree](StateTree::from_bytes). The first call takes time proportional to the size and may block.
    /// The tree then replaces the bytes in all clones.
    ///
    /// # Errors
    /// Fails if any part cannot be read.
    pub fn tree(&self) -> Result<StateTree, InvalidSnapshot> {
        if let Some(tree) = self.as_tree() {
            return Ok(tree);
        }
        let tree = StateTree::from_bytes(&self.load()?);
        *self.lock() = Backing::Tree(tree.clone());
        Ok(tree)
    }

    /// The tree, if the blob was made from one or [converted](Self::tree) to one.
    #[must_use]
    pub fn as_tree(&self) -> Option<StateTree> {
        if let Backing::Tree(tree) = &*self.lock() { Some(tree.clone()) } else { None }
    }

    /// Writes all data to `out`, blocking if necessary. Stops at the first failed read.
    pub fn write_to(&self, out: Sink<'_>) {
        match self.backing() {
            Backing::Memory { bytes, .. } => out(&bytes),
            Backing::Tree(tree) => tree.write_to(out),
            Backing::Stored(source) => {
                let mut offset = 0;
                while offset < self.length
                    && let Some(piece) = source.read(offset)
                {
                    out(&piece);
                    offset += piece.len();
                }
            }
        }
    }

    /// Reads all data into memory, blocking if necessary.
    ///
    /// # Errors
    /// Fails if any part cannot be read.
    pub fn load(&self) -> Result<Bytes, InvalidSnapshot> {
        if let Some(bytes) = self.in_memory() {
            return Ok(bytes);
        }
        let mut bytes = Vec::with_capacity(self.length);
        self.write_to(&mut |piece| bytes.extend_from_slice(piece));
        if bytes.len() == self.length { Ok(bytes.into()) } else { Err(InvalidSnapshot) }
    }

    /// Returns a reader if the data is not in memory. Always `None` in wasm, which has no files and so needs no second
    /// decoder for each state machine.
    #[inline]
    #[must_use]
    pub fn reader(&self) -> Option<SnapshotReader> {
        if cfg!(target_family = "wasm") {
            return None;
        }
        match self.backing() {
            Backing::Memory { .. } | Backing::Tree(_) => None,
            Backing::Stored(source) => Some(SnapshotReader::new(source, self.length)),
        }
    }

    /// Decodes all data as one postcard value, blocking if necessary. Stored data is not loaded into memory first.
    ///
    /// # Errors
    /// Fails if any part cannot be read, or if the data is not exactly one value.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, InvalidSnapshot> {
        let (value, remaining) = match self.reader() {
            Some(mut reader) => (reader.take()?, reader.remaining()),
            None => {
                let bytes = self.load()?;
                let (value, trailing_bytes) = postcard::take_from_bytes(&bytes).map_err(|_| InvalidSnapshot)?;
                (value, trailing_bytes.len())
            }
        };
        if remaining == 0 { Ok(value) } else { Err(InvalidSnapshot) }
    }

    /// Returns the SHA-256 of the data, blocking if necessary. If a read fails, the hash covers only the preceding
    /// data.
    #[must_use]
    pub fn sha256(&self) -> Hash256 {
        let mut hasher = Hasher256::new();
        self.write_to(&mut |piece| _ = hasher.update(piece));
        hasher.finish()
    }

    /// Identifies the bytes, without blocking, so that another sender can continue their transfer. Two nodes may encode
    /// one state differently, for example a hash map, so equal metadata does not imply equal bytes.
    ///
    /// Returns `None` if that would take long. Equal bytes in memory and in a file have different checksums.
    #[must_use]
    pub fn checksum(&self) -> Option<Digest> {
        if let Some(checksum) = self.checksum.get() {
            return Some(*checksum);
        }
        let checksum = match self.backing() {
            Backing::Memory { .. } if self.length <= MAX_HASHED_BYTES => {
                Digest(u64::from_le_bytes(*self.sha256().0.first_chunk()?))
            }
            Backing::Stored(source) => source.checksum()?,
            Backing::Memory { .. } | Backing::Tree(_) => return None,
        };
        Some(*self.checksum.get_or_init(|| checksum))
    }

    /// Registers a stored copy of the data. The memory is freed once the blob is also [released](Self::release).
    pub fn set_stored_copy(&self, stored_copy: Arc<dyn Source>) {
        self.update_memory(|source, _| *source = Some(stored_copy));
    }

    /// Marks the in-memory data as no longer needed, after the executor has restored the state from it. The memory is
    /// freed for all clones once a stored copy exists.
    pub fn release(&self) {
        self.update_memory(|_, is_released| *is_released = true);
    }

    /// Lets `update` change the source and the release flag of in-memory data. Frees the memory once both are set.
    fn update_memory(&self, update: impl FnOnce(&mut Option<Arc<dyn Source>>, &mut bool)) {
        let mut backing = self.lock();
        let Backing::Memory { source, is_released, .. } = &mut *backing else { return };
        update(source, is_released);
        if *is_released && let Some(source) = source.take() {
            *backing = Backing::Stored(source);
        }
    }

    fn backing(&self) -> Backing {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, Backing> {
        self.backing.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl From<Bytes> for Blob {
    fn from(bytes: Bytes) -> Self {
        Self::new(bytes.len(), Backing::Memory { bytes, source: None, is_released: false })
    }
}

impl From<StateTree> for Blob {
    fn from(tree: StateTree) -> Self {
        Self::new(tree.encoded_len(), Backing::Tree(tree))
    }
}

impl From<Vec<u8>> for Blob {
    fn from(bytes: Vec<u8>) -> Self {
        Bytes::from(bytes).into()
    }
}

impl Default for Blob {
    fn default() -> Self {
        Bytes::new().into()
    }
}

impl PartialEq for Blob {
    fn eq(&self, other: &Self) -> bool {
        if Arc::ptr_eq(&self.backing, &other.backing) {
            return true;
        }
        self.length == other.length && self.load() == other.load()
    }
}

impl Eq for Blob {}

impl Hash for Blob {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.load().unwrap_or_default().hash(state);
    }
}

impl fmt::Debug for Blob {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.in_memory() {
            Some(bytes) => bytes.fmt(formatter),
            None => write!(formatter, "{} stored bytes", self.length),
        }
    }
}

impl Serialize for Blob {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let bytes = self.load().map_err(|_| serde::ser::Error::custom("the snapshot cannot be read"))?;
        crate::readable::serialize(&bytes, serializer)
    }
}

impl<'de> Deserialize<'de> for Blob {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        crate::readable::deserialize(deserializer).map(Self::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A source whose blocking reads return three bytes at a time and whose non-blocking reads always fail.
    struct SlowSource(&'static [u8]);

    impl Source for SlowSource {
        fn read(&self, offset: usize) -> Option<Bytes> {
            self.0.get(offset..)?.chunks(3).next().map(Bytes::from_static)
        }

        fn try_read(self: Arc<Self>, _: usize) -> Option<Bytes> {
            None
        }
    }

    #[test]
    fn memory_is_freed_once_stored_and_restored() {
        let steps: [fn(&Blob); 2] = [|blob| blob.set_stored_copy(Arc::new(SlowSource(b"a state"))), Blob::release];
        for [first, second] in [[0, 1], [1, 0]] {
            let blob = Blob::from(b"a state".to_vec());
            steps[first](&blob.clone());
            assert_eq!(blob.try_read_chunk(2, 3), Some(Bytes::from_static(b"sta")));

            steps[second](&blob.clone());
            assert_eq!(blob.in_memory(), None);
            assert_eq!(blob.try_read_chunk(2, 3), None);
            assert_eq!(blob.try_read_chunk(7, 3), Some(Bytes::new()), "the end needs no read");
            assert_eq!(blob.sha256(), Hash256::of(b"a state"));
            assert_eq!(blob, Blob::from(b"a state".to_vec()));
        }
    }

    #[test]
    fn decode_reads_exactly_one_value() {
        let stored = |bytes: &'static [u8]| Blob::from_source(bytes.len(), Arc::new(SlowSource(bytes)));
        let constructors: [fn(&'static [u8]) -> Blob; 2] = [stored, |bytes| bytes.to_vec().into()];
        for make_blob in constructors {
            assert_eq!(make_blob(b"\x07a state\x09").decode(), Ok((String::from("a state"), 9u8)));
            assert_eq!(make_blob(b"\x07a state\x09").decode::<String>(), Err(InvalidSnapshot));
            assert_eq!(make_blob(b"\xff\xff\xff\x7fa state").decode::<String>(), Err(InvalidSnapshot));
        }
    }

    #[test]
    fn failing_source_errors_instead_of_truncating() {
        let blob = Blob::from_source(9, Arc::new(SlowSource(b"a state")));
        assert_eq!(blob.load(), Err(InvalidSnapshot));
        assert!(postcard::to_allocvec(&blob).is_err());
    }
}
