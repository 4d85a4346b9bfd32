//! A node's key and certificates, and the TLS endpoints that use them.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use quorumscope_core::types::NodeId;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use tokio_rustls::rustls::server::NoServerSessionStorage;
use tokio_rustls::rustls::{CertificateError, Error, client::Resumption};

use super::{Issuer, TlsAcceptor, TlsConnector};
use crate::setup::error::ConfigError;
use crate::setup::secret::{SecretKey, encode_pem};

// The names of the settings, for error messages.
const CA_SETTING: &str = "credentials.ca";
const CERTIFICATE_SETTING: &str = "credentials.certificate";
const KEY_SETTING: &str = "credentials.key";

/// A node's secret key, its certificate, and the certificate of the cluster's [`Authority`](crate::Authority).
///
/// A data directory belongs to one key, so store the credentials and pass the same ones at every start. The `Debug`
/// output shows only the public key.
///
/// # Examples
///
/// ```
/// use quorumscope_node::{Authority, Credentials, NodeId};
///
/// let issued = Authority::generate()?.issue(NodeId(1))?;
/// let stored = [issued.ca_pem(), issued.certificate_pem(), issued.key_pem()];
///
/// let [ca, certificate, key] = stored;
/// let credentials = Credentials::from_pem(ca, certificate, key)?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct Credentials {
    /// The trusted certificates. The first is the cluster's authority. Never empty.
    pub(crate) ca: Vec<CertificateDer<'static>>,
    /// The node's certificate, then any intermediate ones. Never empty.
    pub(crate) chain: Vec<CertificateDer<'static>>,
    pub(crate) key: SecretKey,
}

impl Credentials {
    /// Parses the authority's certificate, the node's certificate, and the node's Ed25519 key in PKCS #8.
    /// [`Config::new`](crate::Config::new) checks that they belong together.
    ///
    /// # Errors
    /// Fails if an argument is not PEM of the expected kind. The message never quotes the input.
    pub fn from_pem(
        ca: impl AsRef<[u8]>,
        certificate: impl AsRef<[u8]>,
        key: impl AsRef<[u8]>,
    ) -> Result<Self, ConfigError> {
        Ok(Self {
            ca: super::parse_certificates(ca.as_ref(), CA_SETTING)?,
            chain: super::parse_certificates(certificate.as_ref(), CERTIFICATE_SETTING)?,
            key: SecretKey::parse(key.as_ref(), KEY_SETTING)?,
        })
    }

    /// The authority's certificate, which is public.
    #[must_use]
    pub fn ca_pem(&self) -> String {
        to_pem(&self.ca)
    }

    /// The node's certificate, which is public.
    #[must_use]
    pub fn certificate_pem(&self) -> String {
        to_pem(&self.chain)
    }

    /// The node's key, which is **secret**.
    #[must_use]
    pub fn key_pem(&self) -> String {
        self.key.to_pem()
    }

    pub(crate) fn read(ca: &Path, certificate: &Path, key: &Path) -> Result<Self, ConfigError> {
        Ok(Self {
            key: SecretKey::read(key).map_err(|error| ConfigError::new(KEY_SETTING, error))?,
            ca: super::read_certificates(ca).map_err(|error| ConfigError::new(CA_SETTING, error))?,
            chain: super::read_certificates(certificate)
                .map_err(|error| ConfigError::new(CERTIFICATE_SETTING, error))?,
        })
    }

    /// The ID of the authority's cluster.
    pub(crate) fn cluster_id(&self) -> Result<u64, ConfigError> {
        let key = super::public_key(&self.ca[0]);
        let problem = "this certificate has no Ed25519 key; use the output of `Credentials::ca_pem`";
        key.map(|key| super::cluster_id(&key)).ok_or_else(|| ConfigError::new(CA_SETTING, problem))
    }

    pub(crate) fn issuer(&self, cluster: u64) -> Result<Issuer, ConfigError> {
        Issuer::from_certificates(&self.ca, cluster).map_err(|problem| ConfigError::new(CA_SETTING, problem))
    }

    /// Checks that the three parts belong together, and to this node.
    ///
    /// The validity period is left to [`Self::peer_tls`], so that an operator can still recover the data of a node whose
    /// certificate has expired.
    pub(crate) fn check(&self, node: NodeId, cluster: u64) -> Result<(), ConfigError> {
        match self.verify_chain(&self.issuer(cluster)?) {
            Ok(())
            | Err(Error::InvalidCertificate(
                CertificateError::ExpiredContext { .. } | CertificateError::NotValidYetContext { .. },
            )) => {}
            Err(reason) => {
                let remedy = "use the certificate and the `ca` that were issued together";
                let problem = format!("the authority in `ca` has not issued this certificate ({reason}); {remedy}");
                return Err(ConfigError::new(CERTIFICATE_SETTING, problem));
            }
        }
        let Some(certified_key) = super::certified_key(&self.chain[0], node, cluster) else {
            let name = super::node_name(node, cluster);
            let problem = format!("this certificate does not name {name}; use the one that was issued to {node}");
            return Err(ConfigError::new(CERTIFICATE_SETTING, problem));
        };
        if certified_key != self.key.public() {
            let problem = format!("this key does not match the certificate of {node}; use the key that came with it");
            return Err(ConfigError::new(KEY_SETTING, problem));
        }
        Ok(())
    }

    /// Builds the acceptor and connector for mutual TLS. Fails early if peers would reject the certificate.
    pub(crate) fn peer_tls(&self, cluster: u64) -> Result<(TlsAcceptor, TlsConnector), ConfigError> {
        let issuer = self.issuer(cluster)?;
        self.verify_chain(&issuer).map_err(invalid_certificate_error)?;

        let server = super::server_builder().with_client_cert_verifier(issuer.verifier);
        let mut server =
            server.with_single_cert(self.chain.clone(), self.key.pkcs8().into()).map_err(invalid_certificate_error)?;
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;

        let client = super::client_builder().with_root_certificates(issuer.roots);
        let mut client = client
            .with_client_auth_cert(self.chain.clone(), self.key.pkcs8().into())
            .map_err(invalid_certificate_error)?;
        client.resumption = Resumption::disabled();
        Ok((Arc::new(server).into(), Arc::new(client).into()))
    }

    /// Builds an acceptor for HTTP clients, which present no certificate.
    pub(crate) fn http_acceptor(&self) -> Result<TlsAcceptor, ConfigError> {
        super::http_acceptor(self.chain.clone(), self.key.pkcs8().into()).map_err(invalid_certificate_error)
    }

    fn verify_chain(&self, issuer: &Issuer) -> Result<(), Error> {
        issuer.verifier.verify_client_cert(&self.chain[0], &self.chain[1..], UnixTime::now())?;
        Ok(())
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("key", &self.key).finish_non_exhaustive()
    }
}

fn to_pem(certificates: &[CertificateDer<'_>]) -> String {
    certificates.iter().map(|certificate| encode_pem("CERTIFICATE", certificate)).collect()
}

fn invalid_certificate_error(reason: Error) -> ConfigError {
    ConfigError::new(CERTIFICATE_SETTING, format!("the node's certificate is not valid ({reason}); check the clock"))
}
