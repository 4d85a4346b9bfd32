//! Verifies the certificates and signatures of clients.
//!
//! The caches save work and never change a result, so replicas with different caches still agree. A replica verifies a
//! certificate once, and one signature for all entries of a batch.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use quorumscope_core::crypto::{Hash256, PublicKey, Signature};
use quorumscope_node::setup::config::Cluster;
use quorumscope_node::setup::credential::ClientCertificate;
use quorumscope_node::setup::secret;

use super::request::{RequestProof, signed_bytes};
use super::{Request, SignedBatch, merkle};

/// The capacity of each cache. A full cache is cleared.
const CACHE_CAPACITY: usize = 1_024;

/// A request whose certificate and signature are valid. The certificate may have expired.
pub(super) struct AuthenticRequest {
    pub(super) request: Request,
    pub(super) hash: Hash256,
    pub(super) client: Arc<ClientCertificate>,
}

/// Verifies requests against the cluster's `client_authority`.
#[derive(Clone, Debug)]
pub(crate) struct Authenticator {
    cluster: u64,
    authority: PublicKey,
    /// Valid certificates, by hash.
    valid_certificates: HashMap<Hash256, Arc<ClientCertificate>>,
    /// The key, root and signature of valid batches.
    valid_batches: HashSet<(PublicKey, Hash256, Signature)>,
}

impl Authenticator {
    pub(super) fn new(cluster: u64, authority: PublicKey) -> Self {
        Self { cluster, authority, valid_certificates: HashMap::new(), valid_batches: HashSet::new() }
    }

    /// Returns `None` if the cluster accepts no signed requests.
    pub(crate) fn for_cluster(cluster: &Cluster) -> Option<Self> {
        Some(Self::new(cluster.id, cluster.client_authority?))
    }

    /// A copy with empty caches.
    pub(super) fn with_empty_caches(&self) -> Self {
        Self::new(self.cluster, self.authority)
    }

    /// Returns the client that has signed `batch`.
    pub(crate) fn verify_batch(&mut self, batch: &SignedBatch) -> Option<Arc<ClientCertificate>> {
        let client = self.verify_certificate(Hash256::of(&batch.certificate), &batch.certificate)?;
        let is_signed = self.verify_signature(client.key, batch.root(), batch.signature);
        if is_signed { Some(client) } else { None }
    }

    /// Returns the request in a log entry's payload, if its client has signed it.
    pub(super) fn verify_entry(&mut self, payload: &[u8]) -> Option<AuthenticRequest> {
        let (request, encoded_proof) = postcard::take_from_bytes(payload).ok()?;
        let proof: RequestProof<'_> = postcard::from_bytes(encoded_proof).ok()?;
        let certificate_hash = Hash256::of(proof.certificate);
        let client = self.verify_certificate(certificate_hash, proof.certificate)?;
        let hash = merkle::leaf_hash(&certificate_hash, payload.strip_suffix(encoded_proof)?);
        let root = merkle::root_from_path(hash, &proof.path);
        if !self.verify_signature(client.key, root, proof.signature) {
            return None;
        }
        Some(AuthenticRequest { request, hash, client })
    }

    fn verify_certificate(&mut self, hash: Hash256, encoded: &[u8]) -> Option<Arc<ClientCertificate>> {
        if let Some(client) = self.valid_certificates.get(&hash) {
            return Some(Arc::clone(client));
        }
        let client = ClientCertificate::verify(encoded, &self.authority)?;
        if client.capability.cluster != self.cluster {
            return None;
        }

        let client = Arc::new(client);
        if self.valid_certificates.len() == CACHE_CAPACITY {
            self.valid_certificates.clear();
        }
        self.valid_certificates.insert(hash, Arc::clone(&client));
        Some(client)
    }

    fn verify_signature(&mut self, key: PublicKey, root: Hash256, signature: Signature) -> bool {
        if self.valid_batches.contains(&(key, root, signature)) {
            return true;
        }
        if !secret::verify(&key, &signed_bytes(&root), &signature) {
            return false;
        }
        if self.valid_batches.len() == CACHE_CAPACITY {
            self.valid_batches.clear();
        }
        self.valid_batches.insert((key, root, signature));
        true
    }
}
