//! The backup file format.
//!
//! A file consists of an 8-byte magic number, one byte for the [`Layout`], a postcard-encoded body, and the SHA-256 of
//! all of these. The body starts with the name of the cluster's [`ClusterKind`]. The checksum detects corruption but
//! does not authenticate the file, and the file is not encrypted. See `signed` for backups of Byzantine clusters.

pub(crate) mod application;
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
use crate::setup::kind::ClusterKind;
pub(crate) use signed::{Signatures, statement};
pub use signed::{TrustAnchor, VerifiedBackup};

const MAGIC: &[u8; 8] = b"QSBACKUP";
const CHECKSUM_BYTES: usize = 32;

/// The number of checksum bytes in the name of an unsigned backup.
const SHORT_NAME_BYTES: usize = 8;

/// A restored cluster's log starts this far above the backup's index, so that no index that a client saw is reused.
pub const RESTORE_INDEX_GAP: u64 = 1 << 32;

/// The layout of the body after the cluster kind. Its byte is also the version: a new encoding takes unused values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// One snapshot.
    Plain = 8,
    /// One snapshot, and a quorum's signatures over it.
    Signed = 9,
    /// The states of several groups.
    Groups = 10,
}

/// An error reading or verifying a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    /// The magic number is missing.
    #[error("this is not a backup; create one with `quorumscope admin backup`")]
    NotABackup,
    /// The file was written by an older or a newer release.
    #[error("the backup has version {0}, which this release cannot read; use the release that wrote it")]
    Version(u8),
    /// The file holds the state of an application that uses the library.
    #[error("the backup holds an application's state; restore it with `Node::restore` in that application")]
    Application,
    /// The checksum does not match or the content is malformed.
    #[error("the backup is damaged or incomplete; use another copy")]
    Corrupt,
    /// The backup is from an incompatible kind of cluster.
    #[error(
        "the backup comes from {backup}, and {cluster} cannot be restored from it; generate one with {}",
        backup.cli_option()
    )]
    OtherKind {
        /// The kind of cluster that made the backup.
        backup: ClusterKind,
        /// The kind of the new cluster.
        cluster: ClusterKind,
    },
    /// The backup is signed, but no trusted keys were given.
    #[error("the backup is signed by a quorum; pass the old cluster's cluster.toml with --trust to verify it")]
    Unverified,
    /// Trusted keys were given, but the backup is not signed.
    #[error(
        "the backup comes from {0}, which does not sign backups; check that it is the right file, and omit --trust"
    )]
    Unsigned(ClusterKind),
    /// The trusted keys belong to another cluster.
    #[error("the backup is from cluster {found:016x}, not the trusted {trusted:016x}; check both files")]
    Foreign {
        /// The cluster ID in the backup.
        found: u64,
        /// The cluster ID of the trusted keys.
        trusted: u64,
    },
    /// A signer is not among the trusted keys.
    #[error("{0} has signed the backup, and the trusted file lacks its key; use the newest cluster.toml")]
    UnknownSigner(NodeId),
    /// Signatures are invalid or missing.
    #[error("no quorum of the cluster has signed this content, so the backup was altered or forged; use another one")]
    Forged,
    /// The backup's voters differ from those that the operator specified.
    #[error("the backup's voters differ from --voters; check the list, or use another backup")]
    OtherVoters,
}

/// Encodes a backup file. `body` must start with the [name](ClusterKind::name) of the cluster kind.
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

/// Verifies a backup file's checksum and returns its layout and body.
///
/// # Errors
/// Fails if the bytes are not an intact backup with a known layout.
pub fn unseal(bytes: &[u8]) -> Result<(Layout, &[u8]), BackupError> {
    let after_magic = bytes.strip_prefix(MAGIC).ok_or(BackupError::NotABackup)?;
    let (&version, after_version) = after_magic.split_first().ok_or(BackupError::Corrupt)?;
    if version == application::LAYOUT {
        return Err(BackupError::Application);
    }
    let layout = [Layout::Plain, Layout::Signed, Layout::Groups].into_iter().find(|layout| *layout as u8 == version);
    let layout = layout.ok_or(BackupError::Version(version))?;
    let (body, checksum) = after_version.split_last_chunk::<CHECKSUM_BYTES>().ok_or(BackupError::Corrupt)?;
    if Sha256::digest(&bytes[..bytes.len() - CHECKSUM_BYTES])[..] != checksum[..] {
        return Err(BackupError::Corrupt);
    }
    Ok((layout, body))
}

/// Encodes the backup file of a Raft or Paxos cluster.
#[must_use]
pub fn encode(protocol: ProtocolKind, snapshot: &Snapshot) -> Bytes {
    seal(Layout::Plain, &(protocol.name(), snapshot))
}

/// Returns the kind of cluster that made a backup.
///
/// # Errors
/// As for [`unseal`].
pub fn kind(bytes: &[u8]) -> Result<ClusterKind, BackupError> {
    split_kind(bytes).map(|(kind, _)| kind)
}

/// Returns the cluster kind and the rest of the body.
fn split_kind(bytes: &[u8]) -> Result<(ClusterKind, &[u8]), BackupError> {
    let (layout, body) = unseal(bytes)?;
    let (name, contents): (&str, _) = postcard::take_from_bytes(body).map_err(|_| BackupError::Corrupt)?;
    match ClusterKind::ALL.into_iter().find(|kind| kind.name() == name) {
        Some(kind) if layout_of(kind) == layout => Ok((kind, contents)),
        Some(kind) if kind.is_byzantine() => Err(BackupError::Forged),
        Some(_) | None => Err(BackupError::Corrupt),
    }
}

fn layout_of(kind: ClusterKind) -> Layout {
    match kind {
        ClusterKind::KeyValue(protocol) if protocol.is_byzantine() => Layout::Signed,
        ClusterKind::KeyValue(_) => Layout::Plain,
        ClusterKind::Shards | ClusterKind::Federation => Layout::Groups,
    }
}

/// Checks that a backup can be restored into a cluster of this kind. Raft and Paxos backups are interchangeable, as are
/// those of the Byzantine protocols. The latter reject unsigned backups, or a forger could simply omit the signatures.
///
/// # Errors
/// As for [`unseal`], or if the cluster kinds are incompatible.
pub fn check_kind(bytes: &[u8], cluster: ClusterKind) -> Result<(), BackupError> {
    let backup = kind(bytes)?;
    let layout = layout_of(backup);
    let is_interchangeable = layout == layout_of(cluster) && layout != Layout::Groups;
    if backup == cluster || is_interchangeable { Ok(()) } else { Err(BackupError::OtherKind { backup, cluster }) }
}

/// Verifies a backup before generating a cluster from it. Returns `None` if this kind of cluster does not sign backups.
///
/// # Errors
/// As for [`unseal`]. Also fails if a signed backup lacks `trust` or a quorum of valid signatures, or if `trust` is
/// given for an unsigned backup.
pub fn verify(bytes: &[u8], trust: Option<&TrustAnchor>) -> Result<Option<VerifiedBackup>, BackupError> {
    let (kind, contents) = split_kind(bytes)?;
    match kind {
        ClusterKind::KeyValue(protocol) if protocol.is_byzantine() => {
            let (snapshot, signatures): (Snapshot, Signatures) =
                postcard::from_bytes(contents).map_err(|_| BackupError::Corrupt)?;
            let trust = trust.ok_or(BackupError::Unverified)?;
            signatures.verify(protocol, &snapshot, trust).map(Some)
        }
        _ if trust.is_some() => Err(BackupError::Unsigned(kind)),
        _ => Ok(None),
    }
}

/// Returns a name derived from a backup's checksum. A signed backup uses the full checksum, so that no other file can
/// be substituted for the verified one.
///
/// # Errors
/// As for [`unseal`].
pub fn name(bytes: &[u8]) -> Result<String, BackupError> {
    let length = if kind(bytes)?.is_byzantine() { CHECKSUM_BYTES } else { SHORT_NAME_BYTES };
    Ok(bytes.iter().rev().take(length).map(|byte| format!("{byte:02x}")).collect())
}

/// Decodes the backup of a single-group cluster. Does not verify signatures.
///
/// # Errors
/// As for [`unseal`], or if the backup contains several groups.
pub fn decode(bytes: &[u8]) -> Result<(ProtocolKind, Snapshot), BackupError> {
    match split_kind(bytes)? {
        (ClusterKind::KeyValue(protocol), contents) => {
            Ok((protocol, postcard::from_bytes(contents).map_err(|_| BackupError::Corrupt)?))
        }
        (backup, _) => Err(BackupError::OtherKind { backup, cluster: ClusterKind::KeyValue(ProtocolKind::Raft) }),
    }
}
