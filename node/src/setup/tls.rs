//! TLS configuration for nodes and clients.
//!
//! All connections use TLS 1.3 and trust only the cluster's CA. Peers authenticate each other. REST clients verify the
//! node and present a token. A node's certificate contains the DNS name `nK.<cluster id>.quorumscope.internal`, which
//! is never resolved. Session resumption is disabled between peers, so each connection proves possession of the key.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorumscope_core::crypto::PublicKey;
use quorumscope_core::types::NodeId;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
pub use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{self, ClientConfig, ConfigBuilder, RootCertStore, ServerConfig, WantsVerifier, client};
pub use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::setup::config::NodeConfig;

/// The DER of an Ed25519 `SubjectPublicKeyInfo` is these bytes, then the key (RFC 8410).
const KEY_INFO_PREFIX: [u8; 12] = [0x30, 42, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 3, 33, 0];

/// An unreadable or invalid certificate or key file.
#[derive(Debug, thiserror::Error)]
#[error("{}: {problem}", path.display())]
pub struct TlsError {
    /// The file's path.
    pub path: PathBuf,
    /// A description of the problem and its fix.
    pub problem: String,
}

/// Builds the acceptor for the REST API, or returns `None` if the API uses plain HTTP.
///
/// # Errors
/// Fails if the certificate is unreadable or does not match the node's key.
pub fn api_acceptor(config: &NodeConfig) -> Result<Option<TlsAcceptor>, TlsError> {
    let tls = &config.federation.tls;
    if !tls.api {
        return Ok(None);
    }
    let builder = server().with_no_client_auth();
    let server = builder.with_single_cert(certificates(&tls.certificate)?, config.key().pkcs8().into());
    let mut server = server.map_err(|error| invalid_certificate(config, &error))?;
    server.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Some(Arc::new(server).into()))
}

/// Builds an acceptor from a certificate chain and its key, both PEM files.
///
/// # Errors
/// Fails if a file is unreadable or the key does not match the certificate.
pub fn acceptor(chain: &Path, key: &Path) -> Result<TlsAcceptor, TlsError> {
    let error = |problem: String| TlsError { path: key.to_owned(), problem };
    let text = std::fs::read(key).map_err(|reason| error(reason.to_string()))?;
    // Discard the parser's error, which may quote the key.
    let key = PrivateKeyDer::from_pem_slice(&text)
        .map_err(|_| error("this file contains no PEM key; specify the certificate's key".into()))?;
    let server = server().with_no_client_auth().with_single_cert(certificates(chain)?, key);
    let mut server = server.map_err(|reason| error(format!("{reason}; specify the key for {}", chain.display())))?;
    server.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Arc::new(server).into())
}

/// Builds a connector for REST clients that trusts only the CA in the file `ca`.
///
/// # Errors
/// Fails if the file is unreadable or contains no certificate.
pub fn connector(ca: &Path) -> Result<TlsConnector, TlsError> {
    Ok(Arc::new(client().with_root_certificates(roots(ca)?).with_no_client_auth()).into())
}

/// Builds the acceptor and connector for mutual TLS. Fails early if peers would reject this node's certificate.
pub(crate) fn peer_tls(config: &NodeConfig) -> Result<(TlsAcceptor, TlsConnector), TlsError> {
    let tls = &config.federation.tls;
    let (roots, chain) = (roots(&tls.ca)?, certificates(&tls.certificate)?);
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider()).build();
    let verifier = verifier.map_err(|error| invalid_certificate(config, &error))?;
    if let Some((own, intermediates)) = chain.split_first() {
        verifier
            .verify_client_cert(own, intermediates, UnixTime::now())
            .map_err(|error| invalid_certificate(config, &error))?;
        if certified_key(own, config.node.id, config.cluster.id).is_none() {
            return Err(invalid_certificate(
                config,
                &format!("it does not name {}", node_name(config.node.id, config.cluster.id)),
            ));
        }
    }
    let server = server().with_client_cert_verifier(verifier);
    let server = server.with_single_cert(chain.clone(), config.key().pkcs8().into());
    let mut server = server.map_err(|error| invalid_certificate(config, &error))?;
    server.session_storage = Arc::new(NoServerSessionStorage {});
    server.send_tls13_tickets = 0;
    let client = client().with_root_certificates(roots);
    let client = client.with_client_auth_cert(chain, config.key().pkcs8().into());
    let mut client = client.map_err(|error| invalid_certificate(config, &error))?;
    client.resumption = client::Resumption::disabled();
    Ok((Arc::new(server).into(), Arc::new(client).into()))
}

/// The DNS name that identifies a node in its certificate.
pub(crate) fn node_name(node: NodeId, cluster: u64) -> String {
    format!("{node}.{cluster:016x}.quorumscope.internal")
}

/// Returns the certificate's key if it names this node of this cluster. The chain must already be verified.
pub(crate) fn certified_key(certificate: &CertificateDer<'_>, node: NodeId, cluster: u64) -> Option<PublicKey> {
    let parsed = ParsedCertificate::try_from(certificate).ok()?;
    client::verify_server_name(&parsed, &node_name(node, cluster).try_into().ok()?).ok()?;
    key_of(&parsed)
}

/// Verifies forwarded certificates against the cluster's CA.
#[derive(Debug)]
pub struct Issuer {
    cluster: u64,
    verifier: Arc<dyn ClientCertVerifier>,
    key: Option<PublicKey>,
}

impl Issuer {
    /// Trusts the certificates in the PEM file `ca` for the nodes of `cluster`.
    ///
    /// # Errors
    /// Fails if the file is unreadable or contains no certificate.
    pub fn new(ca: &Path, cluster: u64) -> Result<Self, TlsError> {
        let verifier = WebPkiClientVerifier::builder_with_provider(roots(ca)?, provider()).build();
        let key = certificates(ca)?.first().and_then(|first| key_of(&ParsedCertificate::try_from(first).ok()?));
        Ok(Self {
            cluster,
            verifier: verifier.map_err(|error| TlsError { path: ca.to_owned(), problem: error.to_string() })?,
            key,
        })
    }

    /// The key of the first certificate in `ca.crt`, if it is an Ed25519 key.
    pub(crate) fn key(&self) -> Option<PublicKey> {
        self.key
    }

    /// Returns the key in a DER certificate if the CA issued it to `node`.
    #[must_use]
    pub fn certifies(&self, certificate: &[u8], node: NodeId) -> Option<PublicKey> {
        let certificate = CertificateDer::from(certificate);
        self.verifier.verify_client_cert(&certificate, &[], UnixTime::now()).ok()?;
        certified_key(&certificate, node, self.cluster)
    }
}

fn key_of(certificate: &ParsedCertificate<'_>) -> Option<PublicKey> {
    certificate.subject_public_key_info().strip_prefix(&KEY_INFO_PREFIX)?.try_into().ok().map(PublicKey)
}

/// Selects the provider explicitly, because a program that embeds the node may link a second one.
fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

fn server() -> ConfigBuilder<ServerConfig, WantsVerifier> {
    ServerConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS13]).expect("ring has TLS 1.3")
}

pub(crate) fn client() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    ClientConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS13]).expect("ring has TLS 1.3")
}

fn invalid_certificate(config: &NodeConfig, reason: &dyn std::fmt::Display) -> TlsError {
    let fix = "use node.crt, node.key and ca.crt from the same directory of `quorumscope config`, and check the clock";
    let problem = format!("this is not a valid certificate for {} ({reason}); {fix}", config.node.id);
    TlsError { path: config.federation.tls.certificate.clone(), problem }
}

pub(crate) fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let error = |problem| TlsError { path: path.to_owned(), problem };
    let text = std::fs::read(path).map_err(|reason| error(reason.to_string()))?;
    // Discard the parser's error: it may quote the file, which could be a key.
    let found: Vec<_> = CertificateDer::pem_slice_iter(&text).collect::<Result<_, _>>().unwrap_or_default();
    if found.is_empty() {
        return Err(error(
            "this file contains no PEM certificate; specify a .crt file from `quorumscope config`".into(),
        ));
    }
    Ok(found)
}

pub(crate) fn roots(path: &Path) -> Result<Arc<RootCertStore>, TlsError> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(path)? {
        roots.add(certificate).map_err(|reason: rustls::Error| TlsError {
            path: path.to_owned(),
            problem: format!("{reason}; copy the cluster's ca.crt again"),
        })?;
    }
    Ok(Arc::new(roots))
}
