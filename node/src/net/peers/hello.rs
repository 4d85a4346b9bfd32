//! The peer handshake, which checks that two nodes are authentic and compatible.
//!
//! Each side sends a hello: a signature followed by JSON, so that later versions can add fields. Each then responds
//! with a verdict, either `null` or a [`HelloRejection`]. The link opens if both verdicts are `null`.
//!
//! The signature covers the sender's key and a nonce exported from the TLS session (RFC 8446 §7.5). Both sides
//! contribute to the nonce, so a hello cannot be replayed on another connection.

use std::collections::BTreeSet;

use quorumscope_core::clocks::ClockReading;
use quorumscope_core::crypto::{Hash256, Hasher256, PublicKey, Signature};
use quorumscope_core::types::{Incarnation, NodeId};
use quorumscope_core::wire;
use serde::{Deserialize, Serialize};
use tokio_rustls::rustls::pki_types::CertificateDer;

use super::Lane;
use crate::os::entropy::EntropyError;
use crate::setup::config::{self, InitialRole, ReplicaConfig};
use crate::setup::secret::{self, SecretKey};
use crate::setup::tls;
use crate::storage::loss::Loss;
use crate::storage::peer_records::{Repair, Start};

/// Domain separation prefix. The same key also signs TLS handshakes and protocol statements, which never start with it.
const DOMAIN: &[u8] = b"quorumscope hello\0";

/// The TLS exporter label (RFC 5705 §4).
pub(super) const EXPORTER_LABEL: &[u8] = b"EXPERIMENTAL quorumscope hello";

const MAX_HELLO_BYTES: usize = 4096;

/// The handshake message in which a node describes itself.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Hello {
    pub node: NodeId,
    pub cluster: u64,
    /// A digest of the settings that must match on both sides.
    pub configuration: Hash256,
    /// The oldest and newest wire versions that the node supports.
    pub versions: (u8, u8),
    /// The ID of the node's store. `None` during a repair.
    pub store: Option<u32>,
    pub incarnation: Incarnation,
    pub last_repair: Option<Repair>,
    /// The latest starts of the store, oldest first.
    #[serde(default)]
    pub starts: Vec<Start>,
    /// A random ID generated at startup. Distinguishes two processes that claim the same incarnation.
    pub process: u64,
    pub max_format: u8,
    pub api: Option<String>,
    pub zone: Option<String>,
    /// The sender's clock reading. `None` until the hello is sent.
    pub clock: Option<ClockReading>,
    /// The purpose of the link. The side that has dialled decides it.
    #[serde(default)]
    pub lane: Lane,
}

/// Values obtained from the TLS session.
pub(super) struct TlsSession {
    pub nonce: [u8; 32],
    pub certificate: CertificateDer<'static>,
}

/// The reason for rejecting a hello. The message describes the rejected node, and both sides log it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub(super) enum HelloRejection {
    #[error("its hello is malformed; run Quorumscope on both ends")]
    Malformed,
    #[error("it belongs to another cluster; compare id in [cluster]")]
    OtherCluster,
    #[error("its certificate does not name this node of this cluster; use the node's own node.crt")]
    Certificate,
    #[error("its hello is not signed for this connection; a replayed hello is never accepted")]
    Signature,
    #[error("it is not the expected node; compare id in [node] and the peer addresses")]
    OtherNode,
    #[error("its key is not the one in [[cluster.member]]; a node with a new key needs a new id")]
    OtherKey,
    #[error("it speaks wire versions {} to {}, not {} to {}; upgrade one release at a time", has.0, has.1, needs.0, needs.1)]
    Version { has: (u8, u8), needs: (u8, u8) },
    #[error(
        "its protocol, state machine, backup or initial members differ; use the same on all nodes, and list a later \
         node as joining"
    )]
    OtherConfiguration,
    #[error("{}; {}", .0, remedy_for(.0))]
    Loss(Loss),
    #[error("the reason is unknown to this release; read the log of the rejecting node")]
    Unknown,
}

impl Hello {
    pub(super) fn new(config: &ReplicaConfig, incarnation: Incarnation) -> Result<Self, EntropyError> {
        let mut digest = Hasher256::new();
        digest.update(config.service_name().as_bytes()).update(&[0]);
        // All regions and their gateways must agree on the layout.
        let voters = config.cluster.all_members().filter(|member| member.role == InitialRole::Voter);
        let voters: BTreeSet<_> = voters.map(|member| member.id).collect();
        for voter in voters {
            digest.number(voter.0.into());
        }
        digest.update(&config.layout.0);
        // Each node computes the restored state by itself, from the backup and the time of the restore.
        if let Some(backup) = &config.cluster.backup {
            digest.update(b"backup").update(backup.as_bytes()).update(&[0]);
        }
        if let Some(restored_us) = config.cluster.restored_us {
            digest.update(b"restored").number(restored_us);
        }

        let member = config.cluster.member(config.node.id);
        Ok(Self {
            node: config.node.id,
            cluster: config.cluster.id,
            configuration: digest.finish(),
            versions: (wire::VERSION, wire::VERSION),
            store: None,
            incarnation,
            last_repair: None,
            starts: Vec::new(),
            process: crate::os::entropy::random_seed()?,
            max_format: config.offered_format(),
            api: config.cluster.member(config.node.id).and_then(|member| member.api.clone()),
            zone: member.and_then(|member| member.zone.clone()),
            clock: None,
            lane: Lane::Main,
        })
    }

    /// Encodes the hello, preceded by a signature that binds it to the TLS session with this `nonce`.
    pub(super) fn sign(&self, key: &SecretKey, nonce: &[u8; 32]) -> Vec<u8> {
        let body = serde_json::to_vec(self).expect("numbers and text always serialize");
        let signature = key.sign(&signed_message(&key.public(), nonce, &body));
        [signature.0.as_slice(), &body].concat()
    }

    /// Decodes a hello and verifies that its sender is the node that it claims to be, in this cluster.
    pub(super) fn verify(
        bytes: &[u8],
        session: &TlsSession,
        cluster: u64,
    ) -> Result<(Self, PublicKey), HelloRejection> {
        if bytes.len() > MAX_HELLO_BYTES {
            return Err(HelloRejection::Malformed);
        }
        let (signature, body) = bytes.split_first_chunk().ok_or(HelloRejection::Malformed)?;
        let hello: Self = serde_json::from_slice(body).map_err(|_| HelloRejection::Malformed)?;

        // Validate both fields, because the API address is used in redirects and the zone in status pages.
        let has_invalid_api = hello.api.as_ref().is_some_and(|api| config::base_url(api).as_ref() != Ok(api));
        let has_invalid_zone = hello.zone.as_ref().is_some_and(|zone| zone.len() > config::MAX_ZONE_BYTES);
        if has_invalid_api || has_invalid_zone {
            return Err(HelloRejection::Malformed);
        }
        if hello.cluster != cluster {
            return Err(HelloRejection::OtherCluster);
        }
        let key = tls::certified_key(&session.certificate, hello.node, cluster).ok_or(HelloRejection::Certificate)?;
        if !secret::verify(&key, &signed_message(&key, &session.nonce, body), &Signature(*signature)) {
            return Err(HelloRejection::Signature);
        }
        Ok((hello, key))
    }

    /// Checks that `peer` is compatible and returns the negotiated wire version.
    pub(super) fn negotiate(&self, peer: &Self) -> Result<u8, HelloRejection> {
        let (local_oldest, local_newest) = self.versions;
        let (peer_oldest, peer_newest) = peer.versions;
        let version = local_newest.min(peer_newest);
        if peer.node == self.node {
            Err(HelloRejection::OtherNode)
        } else if version < local_oldest.max(peer_oldest) {
            Err(HelloRejection::Version { has: peer.versions, needs: self.versions })
        } else if peer.configuration != self.configuration {
            Err(HelloRejection::OtherConfiguration)
        } else {
            Ok(version)
        }
    }
}

fn remedy_for(loss: &Loss) -> &'static str {
    match loss {
        Loss::Entries(_) => "a Raft node repairs its log from a peer, and any other must be replaced under a new id",
        Loss::OtherStore | Loss::OldIncarnation { .. } | Loss::ClaimedTwice(_) => {
            "replace it with a node under a new id"
        }
    }
}

fn signed_message(key: &PublicKey, nonce: &[u8; 32], body: &[u8]) -> Vec<u8> {
    [DOMAIN, &key.0, nonce, body].concat()
}
