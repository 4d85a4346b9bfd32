//! TLS configuration for nodes and clients.
//!
//! All connections use TLS 1.3 and trust only the cluster's CA. Peers authenticate each other. REST clients verify the
//! node and present a token. A node's certificate contains the DNS name `nK.<cluster id>.quorumscope.internal`, which
//! is never resolved. Session resumption is disabled between peers, so each connection proves possession of the key.

mod credentials;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorumscope_core::crypto::{Hasher256, PublicKey};
use quorumscope_core::types::NodeId;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
pub use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{self, ClientConfig, ConfigBuilder, RootCertStore, ServerConfig, WantsVerifier, client};
pub use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::setup::error::ConfigError;
pub use credentials::Credentials;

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
    http_acceptor(read_certificates(chain)?, key)
        .map_err(|reason| error(format!("{reason}; specify the key for {}", chain.display())))
}

fn http_acceptor(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<TlsAcceptor, rustls::Error> {
    let mut server = server_builder().with_no_client_auth().with_single_cert(chain, key)?;
    server.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Arc::new(server).into())
}

/// Builds a connector for REST clients that trusts only the CA in the file `ca`.
///
/// # Errors
/// Fails if the file is unreadable or contains no certificate.
pub fn connector(ca: &Path) -> Result<TlsConnector, TlsError> {
    Ok(Arc::new(client_builder().with_root_certificates(read_roots(ca)?).with_no_client_auth()).into())
}

/// Derives a new cluster's ID from its authority's key, so that credentials identify their cluster.
pub(crate) fn cluster_id(authority: &PublicKey) -> u64 {
    let hash = Hasher256::new().update(b"quorumscope cluster\0").update(&authority.0).finish();
    u64::from_be_bytes(std::array::from_fn(|position| hash.0[position]))
}

/// The DNS name that identifies a node in its certificate.
pub(crate) fn node_name(node: NodeId, cluster: u64) -> String {
    format!("{node}.{cluster:016x}.quorumscope.internal")
}

/// Returns the certificate's key if it names this node of this cluster. The chain must already be verified.
pub(crate) fn certified_key(certificate: &CertificateDer<'_>, node: NodeId, cluster: u64) -> Option<PublicKey> {
    let parsed = ParsedCertificate::try_from(certificate).ok()?;
    client::verify_server_name(&parsed, &node_name(node, cluster).try_into().ok()?).ok()?;
    ed25519_key(&parsed)
}

/// Verifies forwarded certificates against the cluster's CA.
#[derive(Debug)]
pub struct Issuer {
    cluster: u64,
    roots: Arc<RootCertStore>,
    verifier: Arc<dyn ClientCertVerifier>,
    key: Option<PublicKey>,
}

impl Issuer {
    /// Trusts the certificates in the PEM file `ca` for the nodes of `cluster`.
    ///
    /// # Errors
    /// Fails if the file is unreadable or contains no certificate.
    pub fn new(ca: &Path, cluster: u64) -> Result<Self, TlsError> {
        Self::from_certificates(&read_certificates(ca)?, cluster)
            .map_err(|problem| TlsError { path: ca.to_owned(), problem })
    }

    fn from_certificates(ca: &[CertificateDer<'static>], cluster: u64) -> Result<Self, String> {
        let roots = root_store(ca)?;
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider()).build();
        let verifier = verifier.map_err(|error| error.to_string())?;
        Ok(Self { cluster, roots, verifier, key: ca.first().and_then(public_key) })
    }

    /// The key of the first certificate in `ca.crt`, if it is an Ed25519 key.
    pub(crate) fn key(&self) -> Option<PublicKey> {
        self.key
    }

    /// Returns the key in a DER certificate if the CA issued it to `node`.
    #[must_use]
    pub fn verified_key(&self, certificate: &[u8], node: NodeId) -> Option<PublicKey> {
        let certificate = CertificateDer::from(certificate);
        self.verifier.verify_client_cert(&certificate, &[], UnixTime::now()).ok()?;
        certified_key(&certificate, node, self.cluster)
    }
}

/// Returns a certificate's key if it is an Ed25519 key. Verifies nothing.
pub(crate) fn public_key(certificate: &CertificateDer<'_>) -> Option<PublicKey> {
    ed25519_key(&ParsedCertificate::try_from(certificate).ok()?)
}

fn ed25519_key(certificate: &ParsedCertificate<'_>) -> Option<PublicKey> {
    certificate.subject_public_key_info().strip_prefix(&KEY_INFO_PREFIX)?.try_into().ok().map(PublicKey)
}

/// Selects the provider explicitly, because a program that embeds the node may link a second one.
///
/// Since 0.23.48, rustls deprecates the `ring` provider because it has no post-quantum key exchange. The only built-in
/// alternative is AWS-LC, a much larger C library that every application would have to compile.
#[allow(deprecated, reason = "`ring` is a deliberate choice, and rustls has no other constructor for it")]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

fn server_builder() -> ConfigBuilder<ServerConfig, WantsVerifier> {
    ServerConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS13]).expect("ring has TLS 1.3")
}

pub(crate) fn client_builder() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    ClientConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS13]).expect("ring has TLS 1.3")
}

pub(crate) fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let error = |problem| TlsError { path: path.to_owned(), problem };
    let text = std::fs::read(path).map_err(|reason| error(reason.to_string()))?;
    decode_certificates(&text)
        .ok_or_else(|| error("this file contains no PEM certificate; specify a generated .crt file".into()))
}

/// Parses PEM that was given in code into at least one certificate. An error names the setting at `location`.
pub(crate) fn parse_certificates(pem: &[u8], location: &str) -> Result<Vec<CertificateDer<'static>>, ConfigError> {
    let problem = "this is not a certificate in PEM; pass the text that begins with -----BEGIN CERTIFICATE-----";
    decode_certificates(pem).ok_or_else(|| ConfigError::new(location, problem))
}

fn decode_certificates(pem: &[u8]) -> Option<Vec<CertificateDer<'static>>> {
    // Discard the parser's error: it may quote the input, which could be a key.
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>().ok()?;
    if certificates.is_empty() { None } else { Some(certificates) }
}

pub(crate) fn read_roots(path: &Path) -> Result<Arc<RootCertStore>, TlsError> {
    root_store(&read_certificates(path)?).map_err(|problem| TlsError { path: path.to_owned(), problem })
}

fn root_store(certificates: &[CertificateDer<'static>]) -> Result<Arc<RootCertStore>, String> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates {
        roots.add(certificate.clone()).map_err(|reason| format!("{reason}; copy the authority's certificate again"))?;
    }
    Ok(Arc::new(roots))
}
