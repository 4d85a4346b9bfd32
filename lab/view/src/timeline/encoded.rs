//! Consecutive records in the wire format.

use bytes::Bytes;
use quorumscope_core::record::Record;
use serde::{Deserialize, Serialize};

/// Records, each encoded with postcard. They take a tenth of the memory of a list of records, and a compressed timeline
/// stores them without encoding them again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EncodedRecords(pub(super) Bytes);

impl EncodedRecords {
    /// Encodes `records`.
    #[must_use]
    pub fn new(records: &[Record]) -> Self {
        Self(records.iter().fold(Vec::new(), encode_onto).into())
    }

    /// Decodes the records one by one.
    pub fn iter(&self) -> impl Iterator<Item = Record> {
        decode(&self.0).map(|(record, _)| record)
    }
}

/// Returns `bytes` followed by the encoding of `record`.
pub(super) fn encode_onto(bytes: Vec<u8>, record: &Record) -> Vec<u8> {
    postcard::to_extend(record, bytes).expect("every list in a record knows its length")
}

/// Decodes the records in `bytes`, and returns each with its encoding. Stops at the first that is malformed.
pub(super) fn decode(mut bytes: &[u8]) -> impl Iterator<Item = (Record, &[u8])> {
    core::iter::from_fn(move || {
        let (record, remaining) = postcard::take_from_bytes(bytes).ok()?;
        let encoding = bytes.get(..bytes.len() - remaining.len())?;
        bytes = remaining;
        Some((record, encoding))
    })
}
