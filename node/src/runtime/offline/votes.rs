//! Encodes a retired replica's hard state, so that an operator can pass it to another survivor.

use quorumscope_core::types::NodeId;
use serde::{Deserialize, Serialize};

use crate::runtime::NodeError;
use crate::setup::config::{ProtocolKind, ReplicaConfig};
use crate::storage::disk::StorableState;

/// A survivor's hard state, and its rank among the survivors. The encoded form is followed by its CRC-32C.
#[derive(Serialize, Deserialize)]
struct Votes<H> {
    cluster: u64,
    node: NodeId,
    rank: (u64, u64),
    hard_state: H,
}

pub(super) fn encode(
    config: &ReplicaConfig,
    rank: (u64, u64),
    hard_state: &impl StorableState,
) -> Result<Vec<u8>, NodeError> {
    if config.cluster.protocol == ProtocolKind::Raft {
        return Ok(Vec::new());
    }
    let votes = Votes { cluster: config.cluster.id, node: config.node.id, rank, hard_state };
    let mut bytes = postcard::to_allocvec(&votes).map_err(NodeError::input)?;
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    Ok(bytes)
}

/// Returns the IDs and hard states of other survivors, none of which may outrank this one.
pub(super) fn decode<H: StorableState>(
    config: &ReplicaConfig,
    rank: (u64, u64),
    encoded: &[Vec<u8>],
) -> Result<Vec<(NodeId, H)>, NodeError> {
    let mut states = Vec::new();
    for (position, bytes) in encoded.iter().enumerate() {
        if bytes.is_empty() && config.cluster.protocol == ProtocolKind::Raft {
            continue;
        }
        let Some(votes) = decode_checked::<H>(bytes).filter(|votes| votes.cluster == config.cluster.id) else {
            return Err(NodeError::Input(format!(
                "`votes[{position}]` is corrupt, or comes from another cluster or release; retire that survivor again"
            )));
        };
        if votes.rank > rank {
            return Err(NodeError::Input(format!("{} has a higher rank; pass the votes to that node", votes.node)));
        }
        states.push((votes.node, votes.hard_state));
    }
    Ok(states)
}

fn decode_checked<H: StorableState>(bytes: &[u8]) -> Option<Votes<H>> {
    let (contents, checksum) = bytes.split_last_chunk()?;
    if crc32c::crc32c(contents) != u32::from_le_bytes(*checksum) {
        return None;
    }
    postcard::from_bytes(contents).ok()
}
