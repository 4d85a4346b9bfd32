//! A tab's store: frames under rising keys, each written once.
//!
//! A write fails if its key is taken. A start writes the next key, so the tab that ran before fails at its next frame
//! and can promise nothing more. Pruning therefore keeps all start frames. A retired identity keeps them too.
//!
//! A store that cannot be read is a lost one: the tab applies for a new id. Keeping the id would let it vote twice.

use bytes::Bytes;
use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::storage::{DiskImage, Write};
use serde::{Deserialize, Serialize};

use crate::channel::Mark;
use crate::frame;
use crate::message::Admission;

/// The first byte of a frame. It rises when the frames change.
const FORMAT: u8 = 1;

/// An empty frame takes about this much of the browser's storage.
const FRAME_BYTES: usize = 64;

/// A checkpoint follows once the frames since the last one take this much, and more than that one.
const CHECKPOINT_AFTER_BYTES: usize = 64 << 10;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Frame {
    /// A start, with its random number.
    Start(u64),
    /// The whole node. It replaces all frames before it.
    Checkpoint(Box<Saved>),
    /// The writes of one turn, perhaps none.
    Turn(Vec<Write<HardState>>),
    /// The node has given up its id.
    Retired,
}

/// Identity and state are one value, so no loss can keep one without the other.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Saved {
    pub(crate) secret: [u8; 32],
    pub(crate) admission: Admission,
    pub(crate) image: DiskImage<HardState>,
}

/// A frame that the owner must store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Store {
    /// Its key. The write must fail if the key is taken.
    pub key: u64,
    /// Its bytes.
    pub bytes: Bytes,
    /// The owner may delete these ranges of keys once the frame is durable. Both ends belong to a range.
    pub prune: Vec<(u64, u64)>,
}

#[derive(Debug, Default)]
pub(crate) struct Journal {
    last: u64,
    starts: Vec<Mark>,
    /// The frames that the next checkpoint replaces.
    replaced: Vec<(u64, u64)>,
    /// The size of the last checkpoint, and of the frames after it.
    bytes: (usize, usize),
}

impl Journal {
    /// Reads frames in the order of their keys. Also returns the node that they hold, if any.
    pub(crate) fn recover(frames: impl IntoIterator<Item = (u64, Vec<u8>)>) -> (Self, Option<Box<Saved>>) {
        let (mut journal, mut saved) = (Self::default(), None::<Box<Saved>>);
        for (key, bytes) in frames {
            let frame = bytes.strip_prefix(&[FORMAT]).and_then(frame::read::<Frame>);
            if key != journal.last + 1 {
                saved = None;
            }
            journal.last = key;
            // Another release may have written a start frame that this one cannot read, so that frame stays.
            let Some(frame) = frame else {
                saved = None;
                continue;
            };
            journal.count(&frame, bytes.len());
            saved = match frame {
                Frame::Start(_) => saved,
                Frame::Checkpoint(whole) => Some(whole),
                Frame::Turn(writes) => saved.and_then(|mut saved| {
                    writes.iter().try_for_each(|write| saved.image.apply(write)).ok().map(|()| saved)
                }),
                Frame::Retired => None,
            };
        }
        (journal, saved)
    }

    /// The next frame.
    pub(crate) fn append(&mut self, frame: &Frame) -> Store {
        let bytes: Bytes = postcard::to_extend(frame, vec![FORMAT]).expect("a growing list takes any frame").into();
        let replaces = matches!(frame, Frame::Checkpoint(_) | Frame::Retired);
        let prune = if replaces { core::mem::take(&mut self.replaced) } else { Vec::new() };
        self.last += 1;
        self.count(frame, bytes.len());
        Store { key: self.last, bytes, prune }
    }

    /// The last frame, and the start that wrote it.
    pub(crate) fn last(&self) -> Mark {
        Mark { frame: self.last, start: self.start().start }
    }

    /// The frame of the latest start.
    pub(crate) fn start(&self) -> Mark {
        self.starts.last().copied().unwrap_or_default()
    }

    /// A random number that stays the same for as long as the store exists.
    pub(crate) fn name(&self) -> u64 {
        u64::from_le_bytes(crate::trust::digest("store", &self.starts.first()))
    }

    pub(crate) fn starts(&self) -> u32 {
        u32::try_from(self.starts.len()).unwrap_or(u32::MAX)
    }

    pub(crate) fn wants_checkpoint(&self) -> bool {
        self.bytes.1 > self.bytes.0.max(CHECKPOINT_AFTER_BYTES)
    }

    /// Whether this store has held the frame. A count of starts would miss a start that has lost its last frames.
    pub(crate) fn has_held(&self, mark: Mark) -> bool {
        let writer = self.starts.iter().rfind(|start| start.frame <= mark.frame);
        mark == Mark::default() || (mark.frame <= self.last && writer.is_some_and(|start| start.start == mark.start))
    }

    fn count(&mut self, frame: &Frame, bytes: usize) {
        match frame {
            Frame::Start(start) => return self.starts.push(Mark { frame: self.last, start: *start }),
            Frame::Checkpoint(_) | Frame::Retired => self.bytes = (bytes, 0),
            Frame::Turn(_) => self.bytes.1 += bytes + FRAME_BYTES,
        }
        match self.replaced.last_mut() {
            Some((_, end)) if *end + 1 == self.last => *end = self.last,
            Some(_) | None => self.replaced.push((self.last, self.last)),
        }
    }
}
