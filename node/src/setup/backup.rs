//! The backup file.
//!
//! It holds 8 bytes of magic, one byte that names the [`Layout`], a body in postcard, and the SHA-256 of all that. Each
//! body begins with the name of its cluster's [`Sort`]. The checksum detects damage. It does not authenticate the file,
//! and the file is not encrypted. Read `signed` next for the backups of the Byzantine protocols.

pub mod groups;
mod signed;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::NodeId;
use serde::Serialize;
use sha2::{Digest as _, Sha256};

use crate::setup::config::ProtocolKind;
use crate::setup::sort::Sort;
pub(crate) use signed::{Signatures, statement};
pub use signed::{Trust, Verified};

const MAGIC: &[u8; 8] = b"QSBACKUP";
const CHECKSUM_BYTES: usize = 32;

/// A restored cluster continues this far above its backup, so that no index that a client saw gets a second meaning.
pub(crate) const RESTORED_ABOVE: u64 = 1 << 32;

/// What follows the name of the sort. The byte is the file's version for releases that know only the first layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// One snapshot.
    Plain = 1,
    /// One snapshot, and a quorum's signatures over it.
    Signed = 2,
    /// The states of several groups.
    Groups = 3,
}

/// Why bytes are not a usable backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    /// The magic is missing.
    #[error("this is not a backup; make one with `quorumscope admin backup`")]
    NotABackup,
    /// A newer release wrote it.
    #[error("the backup has version {0}, which this release does not read; use the release that wrote it")]
    Version(u8),
    /// The checksum or the content is wrong.
    #[error("the backup is damaged or incomplete; use another copy")]
    Damaged,
    /// The new cluster cannot hold the backup's state.
    #[error("the backup comes from {backup}, and {cluster} cannot begin from it; generate one with {}", backup.option())]
    OtherSort {
        /// The sort of cluster that made the backup.
        backup: Sort,
        /// The sort of the new cluster.
        cluster: Sort,
    },
    /// The backup is signed, and the operator has named no keys.
    #[error("the backup is signed by a quorum; name the old cluster's cluster.toml with --trust, to verify it")]
    Unverified,
    /// The operator has named keys, and the backup has no signatures.
    #[error(
        "the backup comes from {0}, which signs no backups; check that it is the right file, and leave out --trust"
    )]
    Unsigned(Sort),
    /// The trusted keys are those of another cluster.
    #[error("the backup names the cluster {found:016x}, not the trusted {trusted:016x}; check both files")]
    Foreign {
        /// The cluster that the backup names.
        found: u64,
        /// The cluster of the trusted keys.
        trusted: u64,
    },
    /// A signer is not among the trusted keys.
    #[error("{0} has signed the backup, and the trusted file lacks its key; use the newest cluster.toml")]
    UnknownSigner(NodeId),
    /// Signatures are wrong or missing.
    #[error("no quorum of the cluster has signed this content, so the backup was altered or forged; use another one")]
    Forged,
    /// The backup's voters are not those that the operator named.
    #[error("the backup comes from other voters than --voters names; check the list, or use another backup")]
    OtherVoters,
}

/// Makes the bytes of a backup file. The body begins with the [name](Sort::name) of its sort.
#[must_use]
pub fn seal(layout: Layout, body: &impl Serialize) -> Bytes {
    let size = postcard::experimental::serialized_size(body).unwrap_or_default();
    let mut bytes = Vec::with_capacity(MAGIC.len() + 1 + size + CHECKSUM_BYTES);
    bytes.extend_from_slice(MAGIC);
    bytes.push(layout as u8);
    postcard::to_io(body, &mut bytes).expect("a backup serializes into a vector");
    let checksum = Sha256::digest(&bytes);
    bytes.extend_from_slice(&checksum);
    bytes.into()
}

/// The layout and the body of a backup file.
///
/// # Errors
/// The bytes are not a complete backup of a known layout.
pub fn unseal(bytes: &[u8]) -> Result<(Layout, &[u8]), BackupError> {
    let rest = bytes.strip_prefix(MAGIC).ok_or(BackupError::NotABackup)?;
    let (&version, rest) = rest.split_first().ok_or(BackupError::Damaged)?;
    let layout = [Layout::Plain, Layout::Signed, Layout::Groups].into_iter().find(|layout| *layout as u8 == version);
    let layout = layout.ok_or(BackupError::Version(version))?;
    let (body, checksum) = rest.split_last_chunk::<CHECKSUM_BYTES>().ok_or(BackupError::Damaged)?;
    if Sha256::digest(&bytes[..bytes.len() - CHECKSUM_BYTES])[..] != checksum[..] {
        return Err(BackupError::Damaged);
    }
    Ok((layout, body))
}

/// Makes the backup file of a Raft or Paxos cluster.
#[must_use]
pub fn encode(protocol: ProtocolKind, snapshot: &Snapshot) -> Bytes {
    seal(Layout::Plain, &(protocol.name(), snapshot))
}

/// The sort of cluster that made a backup.
///
/// # Errors
/// As for [`unseal`].
pub fn sort(bytes: &[u8]) -> Result<Sort, BackupError> {
    open(bytes).map(|(sort, _)| sort)
}

/// The sort, and the rest of the body.
fn open(bytes: &[u8]) -> Result<(Sort, &[u8]), BackupError> {
    let (layout, body) = unseal(bytes)?;
    let (name, rest): (&str, _) = postcard::take_from_bytes(body).map_err(|_| BackupError::Damaged)?;
    match Sort::ALL.into_iter().find(|sort| sort.name() == name) {
        Some(sort) if layout_of(sort) == layout => Ok((sort, rest)),
        Some(sort) if sort.is_byzantine() => Err(BackupError::Forged),
        Some(_) | None => Err(BackupError::Damaged),
    }
}

fn layout_of(sort: Sort) -> Layout {
    match sort {
        Sort::Keys(protocol) if protocol.is_byzantine() => Layout::Signed,
        Sort::Keys(_) => Layout::Plain,
        Sort::Shards | Sort::Federation => Layout::Groups,
    }
}

/// Checks that a new cluster of this sort can begin from a backup. Raft and Paxos take each other's backups, and so do
/// the Byzantine protocols. These take no unsigned backup, or a forger would simply leave the signatures out.
///
/// # Errors
/// As for [`unseal`], or the sorts do not fit.
pub fn check_sort(bytes: &[u8], cluster: Sort) -> Result<(), BackupError> {
    let backup = sort(bytes)?;
    let fits = backup == cluster || layout_of(backup) == layout_of(cluster) && layout_of(backup) != Layout::Groups;
    if fits { Ok(()) } else { Err(BackupError::OtherSort { backup, cluster }) }
}

/// Verifies a backup before a cluster is generated for it. Returns `None` for a sort that signs no backups.
///
/// # Errors
/// As for [`unseal`]. A signed backup needs `trust`, and a quorum's signatures under those keys. No other takes `trust`.
pub fn verify(bytes: &[u8], trust: Option<&Trust>) -> Result<Option<Verified>, BackupError> {
    match (open(bytes)?, trust) {
        ((Sort::Keys(protocol), rest), trust) if protocol.is_byzantine() => {
            let (snapshot, signatures): (Snapshot, Signatures) =
                postcard::from_bytes(rest).map_err(|_| BackupError::Damaged)?;
            signatures.verify(protocol, &snapshot, trust.ok_or(BackupError::Unverified)?).map(Some)
        }
        ((sort, _), Some(_)) => Err(BackupError::Unsigned(sort)),
        (_, None) => Ok(None),
    }
}

/// A name for the content of a backup file. A signed backup's name is its whole checksum, so that no other file can take
/// the place of the verified one.
///
/// # Errors
/// As for [`unseal`].
pub fn name(bytes: &[u8]) -> Result<String, BackupError> {
    let length = if sort(bytes)?.is_byzantine() { CHECKSUM_BYTES } else { 8 };
    Ok(bytes.iter().rev().take(length).map(|byte| format!("{byte:02x}")).collect())
}

/// Reads the backup of a cluster with one group. It verifies no signature.
///
/// # Errors
/// As for [`unseal`], or the backup holds several groups.
pub fn decode(bytes: &[u8]) -> Result<(ProtocolKind, Snapshot), BackupError> {
    match open(bytes)? {
        (Sort::Keys(protocol), rest) => Ok((protocol, postcard::from_bytes(rest).map_err(|_| BackupError::Damaged)?)),
        (backup, _) => Err(BackupError::OtherSort { backup, cluster: Sort::Keys(ProtocolKind::Raft) }),
    }
}
