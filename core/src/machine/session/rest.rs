//! The trailer of a snapshot, after sessions and machine state.
//!
//! The trailer has up to three parts, and trailing empty parts are omitted:
//!
//! 1. The ranges of a partial state.
//! 2. A flag that says whether the ranges apply, and the convictions.
//! 3. The owners of the sessions.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Owner;
use crate::conviction::Conviction;
use crate::machine::{InvalidSnapshot, read_state};
use crate::types::ClientId;

/// The decoded snapshot trailer.
#[derive(Default)]
pub(super) struct Rest {
    pub(super) ranges: Option<Vec<u64>>,
    pub(super) convicted: Vec<Conviction>,
    pub(super) owners: BTreeMap<ClientId, Owner>,
}

/// The convictions, which follow the ranges.
#[derive(Serialize, Deserialize)]
struct Verdicts {
    is_a_part: bool,
    convicted: Vec<Conviction>,
}

impl Rest {
    /// Appends the encoded trailer to `bytes`.
    pub(super) fn write(self, mut bytes: Vec<u8>) -> Vec<u8> {
        let Self { ranges, convicted, owners } = self;
        let (is_a_part, goes_on) = (ranges.is_some(), !convicted.is_empty() || !owners.is_empty());
        if is_a_part || goes_on {
            bytes = postcard::to_extend(&ranges.unwrap_or_default(), bytes).expect("numbers always encode");
        }
        if goes_on {
            let verdicts = Verdicts { is_a_part, convicted };
            bytes = postcard::to_extend(&verdicts, bytes).expect("numbers and hashes always encode");
        }
        if owners.is_empty() { bytes } else { postcard::to_extend(&owners, bytes).expect("numbers always encode") }
    }

    /// Decodes a trailer, which must span all of `bytes`.
    pub(super) fn read(bytes: &[u8]) -> Result<Self, InvalidSnapshot> {
        if bytes.is_empty() {
            return Ok(Self::default());
        }
        let (ranges, bytes): (Vec<u64>, &[u8]) = postcard::take_from_bytes(bytes).map_err(|_| InvalidSnapshot)?;
        if bytes.is_empty() {
            return Ok(Self { ranges: Some(ranges), ..Self::default() });
        }
        let (Verdicts { is_a_part, convicted }, bytes) =
            postcard::take_from_bytes(bytes).map_err(|_| InvalidSnapshot)?;
        let owners: BTreeMap<_, _> = if bytes.is_empty() { BTreeMap::new() } else { read_state(bytes)? };
        // Reject non-canonical encodings.
        let last_is_empty = if bytes.is_empty() { convicted.is_empty() } else { owners.is_empty() };
        if last_is_empty || !is_a_part && !ranges.is_empty() {
            return Err(InvalidSnapshot);
        }
        Ok(Self { ranges: is_a_part.then_some(ranges), convicted, owners })
    }
}
