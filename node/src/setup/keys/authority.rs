//! The cluster's certificate authority.

use std::time::Duration;

use quorumscope_core::types::NodeId;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};

use super::{KeysError, SecretKey};
use crate::setup::error::ConfigError;
use crate::setup::secret::encode_pem;
use crate::setup::tls::{self, Credentials};

const DAY: Duration = Duration::from_secs(86_400);

/// How long a certificate is valid.
const VALID_DAYS: u32 = 3_650;

/// A cluster's certificate authority, which issues the [`Credentials`] of its nodes.
///
/// The authority is the cluster's identity, so create a new one for each cluster. Its key can admit any node: keep it
/// away from the nodes. The `Debug` output shows only the public key.
///
/// # Examples
///
/// ```
/// use quorumscope_node::{Authority, NodeId};
///
/// let authority = Authority::generate()?;
/// let first = authority.issue(NodeId(1))?;
/// let stored = authority.key_pem();
///
/// // Later, for a node that joins:
/// let second = Authority::from_pem(stored)?.issue(NodeId(2))?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
pub struct Authority {
    cluster: u64,
    key: SecretKey,
}

impl Authority {
    /// Creates the authority of a new cluster.
    ///
    /// # Errors
    /// Fails if the operating system's random number generator is unavailable.
    pub fn generate() -> Result<Self, KeysError> {
        Ok(Self::from_key(SecretKey::generate()?))
    }

    /// Restores an authority from the output of [`Self::key_pem`], or from the contents of a generated `ca.key`.
    ///
    /// # Errors
    /// Fails if `key` is not an Ed25519 key in PEM. The message never quotes the input.
    pub fn from_pem(key: impl AsRef<[u8]>) -> Result<Self, ConfigError> {
        Ok(Self::from_key(SecretKey::parse(key.as_ref(), "the authority's key")?))
    }

    /// The authority's key, which is **secret**. The authority has no other state.
    #[must_use]
    pub fn key_pem(&self) -> String {
        self.key.to_pem()
    }

    /// The key that signs membership changes under the Byzantine protocols.
    #[must_use]
    pub fn key(&self) -> &SecretKey {
        &self.key
    }

    /// Creates a new key for `node`, with a certificate that is valid for 3650 days. Call it once for each ID.
    ///
    /// # Errors
    /// Fails if the operating system's random number generator is unavailable.
    pub fn issue(&self, node: NodeId) -> Result<Credentials, KeysError> {
        let key = SecretKey::generate()?;
        Ok(Credentials::from_pem(self.certificate()?, self.certify(node, None, &key)?, key.to_pem())?)
    }

    /// An authority for a cluster whose ID is set in a file.
    pub(crate) fn new(cluster: u64, key: SecretKey) -> Self {
        Self { cluster, key }
    }

    pub(crate) fn from_key(key: SecretKey) -> Self {
        Self::new(tls::cluster_id(&key.public()), key)
    }

    pub(crate) fn cluster_id(&self) -> u64 {
        self.cluster
    }

    /// Returns the self-signed CA certificate, as PEM.
    pub(crate) fn certificate(&self) -> Result<String, KeysError> {
        Ok(encode_pem("CERTIFICATE", self.ca_parameters()?.self_signed(&key_pair(&self.key)?)?.der()))
    }

    /// Issues a PEM certificate that names the node and cluster (for peers) and the host (for REST clients).
    pub(crate) fn certify(&self, node: NodeId, host: Option<&str>, key: &SecretKey) -> Result<String, KeysError> {
        let name = tls::node_name(node, self.cluster);
        let mut names = vec![name.clone()];
        if let Some(host) = host {
            names.push(host.to_owned());
        }
        let mut parameters = common_parameters(&name, names)?;
        parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        parameters.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        parameters.use_authority_key_identifier_extension = true;
        let issuer = Issuer::new(self.ca_parameters()?, key_pair(&self.key)?);
        Ok(encode_pem("CERTIFICATE", parameters.signed_by(&key_pair(key)?, &issuer)?.der()))
    }

    fn ca_parameters(&self) -> Result<CertificateParams, KeysError> {
        let mut parameters = common_parameters(&format!("quorumscope {:016x} CA", self.cluster), Vec::new())?;
        parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        Ok(parameters)
    }
}

impl From<rcgen::Error> for KeysError {
    fn from(error: rcgen::Error) -> Self {
        Self::Crypto(error.to_string())
    }
}

fn key_pair(key: &SecretKey) -> Result<KeyPair, KeysError> {
    Ok(KeyPair::from_pkcs8_der_and_sign_algo(&key.pkcs8(), &rcgen::PKCS_ED25519)?)
}

fn common_parameters(common_name: &str, names: Vec<String>) -> Result<CertificateParams, KeysError> {
    let mut parameters = CertificateParams::new(names)?;
    parameters.distinguished_name = DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, common_name);
    let now = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(super::now_s());
    // Valid since 1970, so that a machine whose clock was reset still accepts the certificate.
    parameters.not_before = rcgen::date_time_ymd(1970, 1, 1);
    parameters.not_after = now + DAY * VALID_DAYS;
    Ok(parameters)
}

/// An operator can still load the configuration, and so recover the node's data.
#[cfg(test)]
#[test]
fn expired_certificate_fails_only_at_start() -> Result<(), KeysError> {
    let authority = Authority::generate()?;
    let mut credentials = authority.issue(NodeId(1))?;
    let mut expired = common_parameters("n1", vec![tls::node_name(NodeId(1), authority.cluster)])?;
    expired.not_after = expired.not_before + DAY;
    let issuer = Issuer::new(authority.ca_parameters()?, key_pair(&authority.key)?);
    credentials.chain = vec![expired.signed_by(&key_pair(&credentials.key)?, &issuer)?.into()];

    credentials.check(NodeId(1), authority.cluster)?;
    assert!(credentials.peer_tls(authority.cluster).is_err_and(|error| error.problem.contains("expired")));
    Ok(())
}
