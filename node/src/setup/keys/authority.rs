//! The cluster's certificate authority.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorumscope_core::types::NodeId;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};

use super::{KeysError, SecretKey};
use crate::setup::tls;

const DAY: Duration = Duration::from_secs(86_400);

/// How long a certificate is valid.
const VALID_DAYS: u32 = 3_650;

/// Issues certificates. The CA's name is derived from the cluster ID, so the key and the ID are its only state.
pub(crate) struct Authority {
    cluster: u64,
    parameters: CertificateParams,
    key: KeyPair,
}

impl Authority {
    pub(crate) fn new(cluster: u64, key: &SecretKey) -> Result<Self, KeysError> {
        let mut parameters = parameters(&format!("quorumscope {cluster:016x} CA"), Vec::new())?;
        parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        Ok(Self { cluster, parameters, key: pair(key)? })
    }

    /// Returns the self-signed CA certificate, as PEM.
    pub(crate) fn certificate(&self) -> Result<String, KeysError> {
        Ok(pem("CERTIFICATE", self.parameters.self_signed(&self.key)?.der()))
    }

    /// Issues a PEM certificate that names the node and cluster (for peers) and the host (for REST clients).
    pub(crate) fn issue(&self, node: NodeId, host: &str, key: &SecretKey) -> Result<String, KeysError> {
        let name = tls::node_name(node, self.cluster);
        let mut parameters = parameters(&name, vec![name.clone(), host.to_owned()])?;
        parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        parameters.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        parameters.use_authority_key_identifier_extension = true;
        let issuer = Issuer::from_params(&self.parameters, &self.key);
        Ok(pem("CERTIFICATE", parameters.signed_by(&pair(key)?, &issuer)?.der()))
    }
}

impl From<rcgen::Error> for KeysError {
    fn from(error: rcgen::Error) -> Self {
        Self::Crypto(error.to_string())
    }
}

pub(super) fn pem(label: &str, der: &[u8]) -> String {
    let lines: String = der.chunks(48).map(|chunk| STANDARD.encode(chunk) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

fn pair(key: &SecretKey) -> Result<KeyPair, KeysError> {
    Ok(KeyPair::from_pkcs8_der_and_sign_algo(&key.pkcs8(), &rcgen::PKCS_ED25519)?)
}

fn parameters(common_name: &str, names: Vec<String>) -> Result<CertificateParams, KeysError> {
    let mut parameters = CertificateParams::new(names)?;
    parameters.distinguished_name = DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, common_name);
    let now = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(super::now_s());
    // Valid since 1970, so that a machine whose clock was reset still accepts the certificate.
    parameters.not_before = rcgen::date_time_ymd(1970, 1, 1);
    parameters.not_after = now + DAY * VALID_DAYS;
    Ok(parameters)
}
