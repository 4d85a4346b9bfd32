//! Where are the bytes of a snapshot?
//!
//! In the simulators and in a tab, they are in memory. A native node keeps a large snapshot only in its file, and gives
//! the protocol a [`Source`] that reads it. A step of a protocol asks for [`Blob::part`], which never waits.

use core::fmt;
use core::hash::{Hash, Hasher};
use std::sync::{Arc, MutexGuard, PoisonError};

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::NotAState;
use crate::crypto::{Hash256, Hasher256};

/// Takes bytes piece by piece.
pub type Sink<'a> = &'a mut dyn FnMut(&[u8]);

/// The bytes of a snapshot outside memory. Each answer begins at `offset` and has at least one byte.
pub trait Source: Send + Sync {
    /// Waits for the bytes. `None`: they cannot be read.
    fn read(&self, offset: usize) -> Option<Bytes>;

    /// Does not wait. `None`: the bytes are not at hand, and a later call may find them.
    fn try_read(self: Arc<Self>, offset: usize) -> Option<Bytes>;
}

/// The bytes of a snapshot. They never change, and clones share them.
///
/// Comparing, hashing and serializing read all bytes.
#[derive(Clone)]
pub struct Blob {
    length: usize,
    #[expect(clippy::disallowed_types, reason = "a store moves the bytes from another thread; they stay the same")]
    place: Arc<std::sync::Mutex<Place>>,
}

#[derive(Clone)]
enum Place {
    /// `is_released`: a source replaces the memory as soon as there is one.
    Memory {
        bytes: Bytes,
        source: Option<Arc<dyn Source>>,
        is_released: bool,
    },
    Stored(Arc<dyn Source>),
}

impl Blob {
    /// The `length` bytes of a source.
    #[must_use]
    pub fn of(length: usize, source: Arc<dyn Source>) -> Self {
        Self { length, place: Arc::new(Place::Stored(source).into()) }
    }

    /// The number of bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.length
    }

    /// Whether it has no bytes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// Up to `limit` bytes from `offset` on, and none at the end. `None`: they are not at hand. A protocol then sends
    /// nothing, as if the message were lost.
    #[must_use]
    pub fn part(&self, offset: u64, limit: u32) -> Option<Bytes> {
        let Some(start) = usize::try_from(offset).ok().filter(|start| *start < self.length) else {
            return Some(Bytes::new());
        };
        let mut part = match self.place() {
            Place::Memory { bytes, .. } => bytes.slice(start..),
            Place::Stored(source) => source.try_read(start)?,
        };
        part.truncate(limit as usize);
        Some(part)
    }

    /// All bytes, if they are in memory.
    #[must_use]
    pub fn in_memory(&self) -> Option<Bytes> {
        match self.place() {
            Place::Memory { bytes, .. } => Some(bytes),
            Place::Stored(_) => None,
        }
    }

    /// Waits for the bytes and passes them on. It stops at the first that cannot be read.
    pub fn write_to(&self, out: Sink<'_>) {
        match self.place() {
            Place::Memory { bytes, .. } => out(&bytes),
            Place::Stored(source) => {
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

    /// Waits for all bytes.
    ///
    /// # Errors
    /// Some of them cannot be read.
    pub fn load(&self) -> Result<Bytes, NotAState> {
        let read = || {
            let mut all = Vec::with_capacity(self.length);
            self.write_to(&mut |piece| all.extend_from_slice(piece));
            (all.len() == self.length).then(|| all.into())
        };
        self.in_memory().or_else(read).ok_or(NotAState)
    }

    /// Waits for the bytes, and returns the SHA-256 of those that can be read.
    #[must_use]
    pub fn sha256(&self) -> Hash256 {
        let mut hasher = Hasher256::new();
        self.write_to(&mut |piece| _ = hasher.update(piece));
        hasher.finish()
    }

    /// A store tells that `kept` has the same bytes. The memory is freed once it is also [released](Self::release).
    pub fn keep_in(&self, kept: Arc<dyn Source>) {
        self.change(|source, _| *source = Some(kept));
    }

    /// An executor tells that it has restored the state. The memory of all clones is freed once a store has the bytes.
    pub fn release(&self) {
        self.change(|_, is_released| *is_released = true);
    }

    fn change(&self, change: impl FnOnce(&mut Option<Arc<dyn Source>>, &mut bool)) {
        let mut place = self.lock();
        let Place::Memory { source, is_released, .. } = &mut *place else { return };
        change(source, is_released);
        if let Some(source) = source.take_if(|_| *is_released) {
            *place = Place::Stored(source);
        }
    }

    fn place(&self) -> Place {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, Place> {
        self.place.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl From<Bytes> for Blob {
    fn from(bytes: Bytes) -> Self {
        Self { length: bytes.len(), place: Arc::new(Place::Memory { bytes, source: None, is_released: false }.into()) }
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
        Arc::ptr_eq(&self.place, &other.place) || self.length == other.length && self.load() == other.load()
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

    /// Hands out three bytes at once, and has none at hand.
    struct Slow(&'static [u8]);

    impl Source for Slow {
        fn read(&self, offset: usize) -> Option<Bytes> {
            self.0.get(offset..)?.chunks(3).next().map(Bytes::from_static)
        }

        fn try_read(self: Arc<Self>, _: usize) -> Option<Bytes> {
            None
        }
    }

    #[test]
    fn memory_is_freed_once_the_bytes_are_both_stored_and_restored() {
        let steps: [fn(&Blob); 2] = [|blob| blob.keep_in(Arc::new(Slow(b"a state"))), Blob::release];
        for [first, second] in [[0, 1], [1, 0]] {
            let blob = Blob::from(b"a state".to_vec());
            steps[first](&blob.clone());
            assert_eq!(blob.part(2, 3), Some(Bytes::from_static(b"sta")));
            steps[second](&blob.clone());
            assert_eq!((blob.in_memory(), blob.part(2, 3), blob.part(7, 3)), (None, None, Some(Bytes::new())));
            assert_eq!((blob.sha256(), blob), (Hash256::of(b"a state"), b"a state".to_vec().into()));
        }
    }

    #[test]
    fn a_source_that_fails_gives_no_shorter_state() {
        let blob = Blob::of(9, Arc::new(Slow(b"a state")));
        assert_eq!(blob.load(), Err(NotAState));
        assert!(postcard::to_allocvec(&blob).is_err());
    }
}
