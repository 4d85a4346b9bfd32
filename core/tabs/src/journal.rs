//! A tab's persistent store: an append-only journal of frames with increasing keys.
//!
//! A write fails if its key already exists, which provides fencing: a starting tab writes the next key, so the previous
//! tab fails on its next write and cannot acknowledge anything more. For this reason start frames are never pruned,
//! even when the identity is retired.
//!
//! An unreadable store is treated as lost, and the tab applies for a new ID. With the old ID it could vote twice.

use bytes::Bytes;
use quorumscope_core::storage::{DiskImage, Hard, Write};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::channel::JournalMark;
use crate::frame;
use crate::message::Admission;

/// The format version, stored as the first byte of each frame.
const FORMAT_VERSION: u8 = 6;

/// The approximate browser storage overhead per frame.
const FRAME_OVERHEAD_BYTES: usize = 64;

/// A checkpoint is due once the frames since the last checkpoint exceed both this size and that checkpoint's size.
const CHECKPOINT_AFTER_BYTES: usize = 64 << 10;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Frame<H> {
    /// Marks a startup, identified by a random number.
    Start(u64),
    /// The node's complete state, which supersedes all earlier frames.
    Checkpoint(Box<SavedState<H>>),
    /// The writes of one turn. May be empty.
    Turn(Vec<Write<H>>),
    /// The node has given up its id.
    Retired,
}

/// The node's identity and state, stored as one value so that neither can survive without the other.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SavedState<H> {
    pub(crate) secret: [u8; 32],
    pub(crate) admission: Admission,
    pub(crate) image: DiskImage<H>,
}

/// A frame that the caller must persist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JournalWrite {
    /// The frame's key. The write must fail if the key already exists.
    pub key: u64,
    /// The encoded frame.
    pub bytes: Bytes,
    /// Inclusive key ranges that the caller may delete once the frame is durable.
    pub prune: Vec<(u64, u64)>,
}

#[derive(Debug, Default)]
pub(crate) struct Journal {
    /// The key of the last frame.
    last_key: u64,
    /// The marks of all start frames, oldest first.
    starts: Vec<JournalMark>,
    /// The inclusive key ranges that the next checkpoint supersedes.
    superseded: Vec<(u64, u64)>,
    /// The size of the last checkpoint.
    checkpoint_bytes: usize,
    /// The size of the frames after the last checkpoint.
    bytes_since_checkpoint: usize,
}

impl Journal {
    /// Replays frames in key order. Returns the journal and the recovered node state, if any.
    pub(crate) fn recover<H: Hard + DeserializeOwned>(
        frames: impl IntoIterator<Item = (u64, Vec<u8>)>,
    ) -> (Self, Option<Box<SavedState<H>>>) {
        let mut journal = Self::default();
        let mut saved = None;
        for (key, bytes) in frames {
            let frame = bytes.strip_prefix(&[FORMAT_VERSION]).and_then(frame::deserialize::<Frame<H>>);
            // A missing frame invalidates the state until the next checkpoint.
            if key != journal.last_key + 1 {
                saved = None;
            }
            journal.last_key = key;
            // Never prune an unreadable frame: it may be a start frame written by another release.
            let Some(frame) = frame else {
                saved = None;
                continue;
            };
            journal.account_for(&frame, bytes.len());
            saved = match frame {
                Frame::Start(_) => saved,
                Frame::Checkpoint(state) => Some(state),
                Frame::Turn(writes) => saved.and_then(|state| apply_writes(state, &writes)),
                Frame::Retired => None,
            };
        }
        (journal, saved)
    }

    /// Appends a frame and returns the write that the caller must persist.
    pub(crate) fn append<H: Serialize>(&mut self, frame: &Frame<H>) -> JournalWrite {
        let bytes: Bytes =
            postcard::to_extend(frame, vec![FORMAT_VERSION]).expect("encoding into a Vec cannot fail").into();
        let supersedes_earlier = matches!(frame, Frame::Checkpoint(_) | Frame::Retired);
        let prune = if supersedes_earlier { core::mem::take(&mut self.superseded) } else { Vec::new() };
        self.last_key += 1;
        self.account_for(frame, bytes.len());
        JournalWrite { key: self.last_key, bytes, prune }
    }

    /// Returns the mark of the last frame.
    pub(crate) fn last_mark(&self) -> JournalMark {
        JournalMark { frame: self.last_key, startup_id: self.last_start_mark().startup_id }
    }

    /// Returns the mark of the latest start frame.
    pub(crate) fn last_start_mark(&self) -> JournalMark {
        self.starts.last().copied().unwrap_or_default()
    }

    /// Returns a random ID that is stable for the lifetime of the store.
    pub(crate) fn store_id(&self) -> u64 {
        u64::from_le_bytes(crate::trust::digest("store", &self.starts.first()))
    }

    pub(crate) fn startup_count(&self) -> u32 {
        u32::try_from(self.starts.len()).unwrap_or(u32::MAX)
    }

    pub(crate) fn is_checkpoint_due(&self) -> bool {
        self.bytes_since_checkpoint > self.checkpoint_bytes.max(CHECKPOINT_AFTER_BYTES)
    }

    /// Returns whether the marked frame was written to this store. Merely counting startups would not detect that one
    /// of them lost its last frames.
    pub(crate) fn was_written(&self, mark: JournalMark) -> bool {
        if mark == JournalMark::default() {
            return true;
        }
        let writing_startup = self.starts.iter().rfind(|start| start.frame <= mark.frame);
        mark.frame <= self.last_key && writing_startup.is_some_and(|start| start.startup_id == mark.startup_id)
    }

    /// Accounts for the last frame, which has `bytes` bytes.
    fn account_for<H>(&mut self, frame: &Frame<H>, bytes: usize) {
        match frame {
            Frame::Start(startup_id) => {
                self.starts.push(JournalMark { frame: self.last_key, startup_id: *startup_id });
                return;
            }
            Frame::Checkpoint(_) | Frame::Retired => {
                self.checkpoint_bytes = bytes;
                self.bytes_since_checkpoint = 0;
            }
            Frame::Turn(_) => self.bytes_since_checkpoint += bytes + FRAME_OVERHEAD_BYTES,
        }
        match self.superseded.last_mut() {
            Some((_, end)) if *end + 1 == self.last_key => *end = self.last_key,
            Some(_) | None => self.superseded.push((self.last_key, self.last_key)),
        }
    }
}

/// Applies the writes of one turn. Returns `None` if one of them does not fit the state.
fn apply_writes<H: Hard>(mut state: Box<SavedState<H>>, writes: &[Write<H>]) -> Option<Box<SavedState<H>>> {
    for write in writes {
        state.image.apply(write).ok()?;
    }
    Some(state)
}
