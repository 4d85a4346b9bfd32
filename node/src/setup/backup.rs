//! The backup file: one snapshot, with its protocol and a checksum.
//!
//! Layout: 8 bytes of magic, one byte of version, the protocol's name and the snapshot in postcard, and the SHA-256 of
//! all that. The checksum detects damage. It does not authenticate the file, and the file is not encrypted.

use bytes::Bytes;
use quorumscope_core::snapshot::Snapshot;
use sha2::{Digest as _, Sha256};

use crate::setup::config::ProtocolKind;

const MAGIC: &[u8; 8] = b"QSBACKUP";
const VERSION: u8 = 1;
const CHECKSUM_BYTES: usize = 32;

/// Why bytes are not a usable backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    /// The magic is missing.
    #[error("this is not a backup; make one with `quorumscope admin backup`")]
    NotABackup,
    /// Another release wrote it.
    #[error("the backup has version {0}, and this release reads version {VERSION}; use the release that wrote it")]
    Version(u8),
    /// The checksum or the content is wrong.
    #[error("the backup is damaged or incomplete; use another copy")]
    Damaged,
}

/// Makes the bytes of a backup file.
#[must_use]
pub fn encode(protocol: ProtocolKind, snapshot: &Snapshot) -> Bytes {
    let mut bytes = Vec::with_capacity(snapshot.data.len() + 1_024);
    bytes.extend_from_slice(MAGIC);
    bytes.push(VERSION);
    postcard::to_io(&(protocol.name(), snapshot), &mut bytes).expect("a snapshot serializes into a vector");
    let checksum = Sha256::digest(&bytes);
    bytes.extend_from_slice(&checksum);
    bytes.into()
}

/// A short name for the content of a backup file.
///
/// # Errors
/// As for [`decode`].
pub fn name(bytes: &[u8]) -> Result<String, BackupError> {
    decode(bytes)?;
    Ok(bytes.iter().rev().take(8).map(|byte| format!("{byte:02x}")).collect())
}

/// Reads the bytes of a backup file.
///
/// # Errors
/// They are not a complete backup of this version.
pub fn decode(bytes: &[u8]) -> Result<(ProtocolKind, Snapshot), BackupError> {
    let rest = bytes.strip_prefix(MAGIC).ok_or(BackupError::NotABackup)?;
    let (&version, rest) = rest.split_first().ok_or(BackupError::Damaged)?;
    if version != VERSION {
        return Err(BackupError::Version(version));
    }
    let (content, checksum) = rest.split_last_chunk::<CHECKSUM_BYTES>().ok_or(BackupError::Damaged)?;
    if Sha256::digest(&bytes[..bytes.len() - CHECKSUM_BYTES])[..] != checksum[..] {
        return Err(BackupError::Damaged);
    }
    let (protocol, snapshot): (&str, Snapshot) = postcard::from_bytes(content).map_err(|_| BackupError::Damaged)?;
    Ok((protocol.parse().map_err(|_| BackupError::Damaged)?, snapshot))
}

#[cfg(test)]
mod tests {
    use quorumscope_core::membership::Membership;
    use quorumscope_core::snapshot::SnapshotMeta;
    use quorumscope_core::types::{Digest, LogIndex, NodeId, Term, Wall};

    use super::*;

    fn snapshot() -> Snapshot {
        let (index, term, log_time, digest) = (LogIndex(9), Term(2), Wall(5), Digest(7));
        let membership = Membership::of(vec![NodeId(1)]);
        let meta = SnapshotMeta { index, term, log_time, membership, digest, subscription: None };
        Snapshot { meta, data: Bytes::from_static(b"state") }
    }

    #[test]
    fn a_backup_returns_its_protocol_and_snapshot() {
        assert_eq!(decode(&encode(ProtocolKind::Paxos, &snapshot())), Ok((ProtocolKind::Paxos, snapshot())));
    }

    #[test]
    fn every_flipped_bit_and_every_truncation_is_refused() {
        let bytes = encode(ProtocolKind::Raft, &snapshot());
        for at in 0..bytes.len() {
            let mut flipped = bytes.to_vec();
            flipped[at] ^= 2;
            let expected = match at {
                0..8 => BackupError::NotABackup,
                8 => BackupError::Version(3),
                _ => BackupError::Damaged,
            };
            assert_eq!(decode(&flipped), Err(expected));
            assert!(decode(&bytes[..at]).is_err());
        }
    }
}
