//! The range of sequence numbers that a replica accepts (PBFT §4.2, §4.3).

use quorumscope_base::types::Sequence;

/// The window (h, H], which keeps a faulty leader from exhausting the sequence numbers.
#[derive(Clone, Copy, Debug)]
pub struct Watermarks {
    /// The sequence number of the stable checkpoint.
    pub low: Sequence,
    /// The highest sequence number that the replica accepts.
    pub high: Sequence,
}

impl Watermarks {
    /// The `window` sequence numbers after `low`.
    pub fn new(low: Sequence, window: u64) -> Self {
        Self { low, high: Sequence(low.0.saturating_add(window)) }
    }

    /// Whether `sequence` is within the window.
    pub fn contains(self, sequence: Sequence) -> bool {
        self.low < sequence && sequence <= self.high && sequence < Sequence::MAX
    }
}
