//! Learns the public keys of replicas that are not in the configuration file.
//!
//! A certificate from the cluster's CA binds a node to its key, so any peer may forward it, even a Byzantine one. A
//! replica sees the certificate when the new node connects, stores it in its data directory and forwards it to its
//! peers. The replica can then verify that node's signatures after a restart, as can peers that never connected to the
//! node.
//!
//! Knowing a key does not make its node a voter. Keys are kept after a node is removed, because epoch proofs and stored
//! quorum certificates contain its signatures. Memory use is bounded by the number of certificates the operator has
//! issued.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use quorumscope_core::crypto::Identity;
use quorumscope_core::types::{ClientId, MonoTime, NodeId, TimeDelta};

use crate::runtime::signatures::MemberKeys;
use crate::setup::config::{InitialRole, ReplicaConfig};
use crate::setup::tls::Issuer;
use crate::storage::small_file;

type Certificates = Vec<(NodeId, Bytes)>;

/// The file in the data directory that holds the postcard-encoded certificates.
const FILE_NAME: &str = "certificates";

/// Interval for resending the certificates, since packets can be lost.
const RESEND_INTERVAL: TimeDelta = TimeDelta::from_secs(5);

#[derive(Debug)]
pub(super) struct Keyring {
    members: Arc<MemberKeys>,
    /// `None` if the authority's certificate is invalid, in which case the peer transport fails to start.
    issuer: Option<Issuer>,
    /// The initial members, whose keys are in every configuration file.
    initial_members: Vec<NodeId>,
    certificates: BTreeMap<NodeId, Bytes>,
    file: PathBuf,
    /// The number of certificates in the file. The writing thread holds a clone while it runs.
    saved_count: Arc<AtomicUsize>,
    /// The peers that were connected when the certificates were last sent.
    sent_to: Vec<NodeId>,
    next_resend: MonoTime,
}

impl Keyring {
    /// Loads the stored certificates. A corrupt file is ignored, because peers resend its contents.
    pub(super) fn load(config: &ReplicaConfig, members: Arc<MemberKeys>) -> Self {
        let issuer = config.credentials.issuer(config.cluster.id).ok();
        let is_registered = match issuer.as_ref().and_then(Issuer::key) {
            Some(key) => members.register(Identity::Client(ClientId::OPERATOR), key).is_ok(),
            None => false,
        };
        if !is_registered {
            tracing::warn!("the authority has no Ed25519 key of its own, so this replica rejects membership changes");
        }
        let initial_members = config.cluster.members.iter().filter(|member| member.role != InitialRole::Joining);
        let mut keyring = Self {
            members,
            issuer,
            initial_members: initial_members.map(|member| member.id).collect(),
            certificates: BTreeMap::new(),
            file: config.node.data.join(FILE_NAME),
            saved_count: Arc::default(),
            sent_to: Vec::new(),
            next_resend: MonoTime(0),
        };
        let stored = std::fs::read(&keyring.file).ok().and_then(|bytes| postcard::from_bytes(&bytes).ok());
        keyring.learn(stored.unwrap_or_default());
        keyring.saved_count.store(keyring.certificates.len(), Ordering::Relaxed);
        keyring
    }

    pub(super) fn members(&self) -> &Arc<MemberKeys> {
        &self.members
    }

    pub(super) fn certificates(&self) -> Certificates {
        self.certificates.clone().into_iter().collect()
    }

    /// Adds new certificates, stopping at the first invalid one, so that a malicious packet costs
    /// one failed verification.
    pub(super) fn learn(&mut self, certificates: Vec<(NodeId, Bytes)>) {
        for (node, certificate) in certificates {
            if self.initial_members.contains(&node) || self.certificates.contains_key(&node) {
                continue;
            }
            let Some(issuer) = &self.issuer else { return };
            let Some(key) = issuer.verified_key(&certificate, node) else { return };
            if self.members.register(Identity::Node(node), key).is_err() {
                return;
            }
            tracing::info!(peer = %node, "learned the key of a replica");
            self.certificates.insert(node, certificate);
            self.next_resend = MonoTime(0);
        }
    }

    /// Returns the certificates and the peers that they are due to be sent to. Also starts saving new certificates.
    pub(super) fn poll_broadcast(
        &mut self,
        now: MonoTime,
        connected: impl FnOnce() -> Vec<NodeId>,
    ) -> Option<(Vec<NodeId>, Certificates)> {
        if self.certificates.is_empty() {
            return None;
        }
        let certificates = self.certificates();
        if now >= self.next_resend {
            self.next_resend = now + RESEND_INTERVAL;
            self.sent_to.clear();
            self.save(&certificates);
        }
        let already_sent = std::mem::replace(&mut self.sent_to, connected());
        let recipients = self.sent_to.iter().copied().filter(|peer| !already_sent.contains(peer)).collect();
        Some((recipients, certificates))
    }

    /// Saves the certificates in the background. A failed write is retried at the next resend.
    fn save(&self, certificates: &[(NodeId, Bytes)]) {
        if Arc::strong_count(&self.saved_count) > 1 || self.saved_count.load(Ordering::Relaxed) == certificates.len() {
            return;
        }
        let file = self.file.clone();
        let saved_count = Arc::clone(&self.saved_count);
        let certificates = certificates.to_vec();
        tokio::task::spawn_blocking(move || match write_atomic(&file, &certificates) {
            Ok(()) => saved_count.store(certificates.len(), Ordering::Relaxed),
            Err(error) => tracing::warn!(%error, file = %file.display(), "cannot store the keys of new replicas"),
        });
    }
}

fn write_atomic(file: &Path, certificates: &[(NodeId, Bytes)]) -> io::Result<()> {
    small_file::replace(file, &postcard::to_allocvec(certificates).map_err(io::Error::other)?)
}

#[cfg(test)]
mod tests {
    use quorumscope_core::crypto::{Ed25519Signer, SignatureCheck, Signer as _, Statement, Verifier as _};
    use quorumscope_core::replica::session;

    use super::*;
    use crate::runtime::settings;
    use crate::setup::config::{NodeConfig, ProtocolKind};
    use crate::setup::keys::{self, ClusterPlan};

    /// The configurations of n1 and of n2, which joins later.
    fn generate_configs(dir: &Path) -> [ReplicaConfig; 2] {
        let initial_files =
            keys::generate(dir, &ClusterPlan { nodes: 1, protocol: ProtocolKind::Pbft, ..ClusterPlan::default() })
                .unwrap();
        [&initial_files[0], &keys::add_node(dir, None, None, None).unwrap()]
            .map(|file| NodeConfig::load_with(file, []).unwrap().replica())
    }

    fn certificate(config: &ReplicaConfig) -> Bytes {
        config.credentials.chain[0].to_vec().into()
    }

    fn accepts_signature(keyring: &Keyring, node: NodeId, signer: &ReplicaConfig) -> bool {
        let by = Identity::Node(node);
        let statement = Statement::new(&session(1), 1);
        let signature = Ed25519Signer::new(by, signer.key().bytes()).sign(&statement);
        keyring.members.verify(&[SignatureCheck { by, statement, signature }]).is_ok()
    }

    #[tokio::test]
    async fn keyring_accepts_and_persists_only_certified_keys() {
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [n1_config, n2_config] = generate_configs(dirs[0].path());
        let [_, foreign_config] = generate_configs(dirs[1].path());
        std::fs::create_dir(&n1_config.node.data).unwrap();
        let load = || {
            let (_, keys) = settings::pbft(&n1_config).unwrap();
            Keyring::load(&n1_config, keys.members)
        };
        let mut keyring = load();
        let n2 = NodeId(2);
        let n3 = NodeId(3);

        // A foreign authority, a substituted key, another node's name and an empty certificate are all rejected.
        let mut forged = certificate(&n2_config).to_vec();
        let real_key = n2_config.key().public().0;
        let key_offset = forged.windows(32).position(|window| window == real_key).unwrap();
        forged[key_offset..key_offset + 32].copy_from_slice(&foreign_config.key().public().0);
        for invalid in
            [(n2, certificate(&foreign_config)), (n2, forged.into()), (n3, certificate(&n2_config)), (n2, Bytes::new())]
        {
            keyring.learn(vec![invalid]);
        }
        assert!(keyring.certificates.is_empty());
        assert!(!accepts_signature(&keyring, n2, &foreign_config));
        assert!(!accepts_signature(&keyring, n3, &n2_config));

        // A valid certificate takes effect immediately, but is not stored yet.
        keyring.learn(vec![(n2, certificate(&n2_config))]);
        assert!(accepts_signature(&keyring, n2, &n2_config));
        assert!(!accepts_signature(&load(), n2, &n2_config));

        // Each connected peer gets the certificates once.
        let mut recipients_among = |connected: &[NodeId]| {
            let (recipients, _) = keyring.poll_broadcast(MonoTime(1), || connected.to_vec()).unwrap();
            recipients
        };
        assert_eq!(recipients_among(&[n2]), [n2]);
        assert_eq!(recipients_among(&[n2, n3]), [n3]);
        assert!(recipients_among(&[n2, n3]).is_empty());

        // The first broadcast has started to store them.
        while Arc::strong_count(&keyring.saved_count) > 1 {
            tokio::task::yield_now().await;
        }
        assert!(accepts_signature(&load(), n2, &n2_config));
    }
}
