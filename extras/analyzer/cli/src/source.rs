//! Queries the status of one running server. All requests are read-only.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Bytes;
use hyper::{Method, Request, StatusCode, Uri};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorumscope_analysis::watch::{Status, etcd, nats};
use quorumscope_cli_common::failure::Failure;
use quorumscope_server::api::client::Connection;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

/// The request timeout, twice etcd's default election timeout. A slower server's status is treated as unknown.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The maximum response size. NATS lists all streams of an account, at under a kilobyte each.
const MAX_RESPONSE_BYTES: usize = 32 << 20;

/// The files for https, under the names that etcdctl gives them.
#[derive(Debug, clap::Args)]
pub struct TlsOptions {
    /// Trust only the CA certificates in this PEM file; required for https
    #[arg(long, value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// Present this client certificate (PEM)
    #[arg(long, value_name = "FILE", requires_all = ["key", "cacert"])]
    cert: Option<PathBuf>,
    /// The key of the client certificate (PEM)
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,
}

impl TlsOptions {
    /// Builds a TLS connector, or returns `None` without `--cacert`. Unlike our own nodes, it allows TLS 1.2, the
    /// newest version that etcd 3.5.1 supports.
    pub fn connector(&self) -> Result<Option<TlsConnector>, Failure> {
        let Some(cacert) = &self.cacert else { return Ok(None) };
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(read_pem_objects::<CertificateDer<'_>>(cacert, "certificate")?);
        let invalid_pair = |error| Failure::input(format!("--cert and --key cannot be used together: {error}"));
        let builder = ClientConfig::builder_with_provider(quorumscope_server::tls::provider());
        let builder =
            builder.with_safe_default_protocol_versions().map_err(invalid_pair)?.with_root_certificates(roots);

        let config = match self.cert.as_ref().zip(self.key.as_ref()) {
            None => builder.with_no_client_auth(),
            Some((cert, key)) => {
                let key = read_pem_objects::<PrivateKeyDer<'_>>(key, "private key")?.swap_remove(0);
                builder.with_client_auth_cert(read_pem_objects(cert, "certificate")?, key).map_err(invalid_pair)?
            }
        };
        Ok(Some(Arc::new(config).into()))
    }
}

/// Reads all PEM objects of type `T` from a file. Fails if there are none.
fn read_pem_objects<T: PemObject>(path: &Path, kind: &str) -> Result<Vec<T>, Failure> {
    let text = std::fs::read(path).map_err(|error| Failure::reading(path, &error))?;
    // Discard the parser's error, which could quote part of a private key.
    let objects: Vec<T> = T::pem_slice_iter(&text).collect::<Result<_, _>>().unwrap_or_default();
    if objects.is_empty() {
        return Err(Failure::input(format!("{} contains no PEM {kind}", path.display())));
    }
    Ok(objects)
}

/// Adds a default scheme to an address and strips its credentials and query. Errors never quote the address.
pub fn base_url(text: &str, has_tls: bool) -> Result<String, Failure> {
    let default_scheme = if has_tls { "https" } else { "http" };
    let (scheme, address) = text.split_once("://").unwrap_or((default_scheme, text));
    if scheme == "https" && !has_tls {
        return Err(Failure::input("https requires --cacert with the CA certificate"));
    }

    let without_credentials = address.rsplit_once('@').map_or(address, |(_, address)| address);
    if matches!(scheme, "http" | "https")
        && let Ok(url) = format!("{scheme}://{without_credentials}").parse::<Uri>()
        && let Some(host) = url.authority()
    {
        let path = url.path().trim_end_matches('/');
        return Ok(format!("{scheme}://{host}{path}"));
    }
    Err(Failure::input("each URL must be http://HOST:PORT or https://HOST:PORT"))
}

/// The Raft group to watch.
#[derive(Clone, Debug)]
pub enum Group {
    /// An etcd cluster.
    Etcd,
    /// A NATS JetStream stream, or the meta group if `None`.
    Nats(Option<nats::Stream>),
}

/// A client for one server's status endpoints.
pub struct StatusClient {
    url: String,
    tls: Option<TlsConnector>,
    connection: Option<Connection>,
    /// The cached response that identifies the server. Fetched again after a failure, in case the server was replaced.
    identity: Option<Bytes>,
}

impl StatusClient {
    /// Creates a client that connects lazily.
    pub fn new(url: String, tls: Option<TlsConnector>) -> Self {
        Self { url, tls, connection: None, identity: None }
    }

    /// Fetches the server's status.
    pub async fn fetch_status(&mut self, group: &Group) -> Result<Status, String> {
        let cached_identity = self.identity.take();
        let (status, identity) = match group {
            Group::Etcd => {
                let variables = self.fetch_body(Method::GET, "/debug/vars").await?;
                let members = match cached_identity {
                    Some(members) => members,
                    None => self.fetch_body(Method::POST, "/v3/cluster/member/list").await.unwrap_or_default(),
                };
                (etcd::status(&variables, &members), members)
            }
            Group::Nats(stream) => {
                let varz = match cached_identity {
                    Some(varz) => varz,
                    None => self.fetch_body(Method::GET, "/varz").await?,
                };
                let account = stream.as_ref().map(|stream| utf8_percent_encode(&stream.account, NON_ALPHANUMERIC));
                let query = account.map(|account| format!("?acc={account}&streams=true")).unwrap_or_default();
                let jsz = self.fetch_body(Method::GET, &format!("/jsz{query}")).await?;
                let raftz = self.fetch_body(Method::GET, &format!("/raftz{query}")).await?;
                (nats::status(stream.as_ref(), &varz, &jsz, &raftz), varz)
            }
        };
        if status.is_ok() {
            self.identity = Some(identity);
        }
        status.map_err(|error| error.to_string())
    }

    /// Sends a request and returns the response body, which is empty for a 404.
    async fn fetch_body(&mut self, method: Method, path: &str) -> Result<Bytes, String> {
        let exchange = async {
            // On an error or timeout, the connection is dropped with this future.
            let mut connection = match self.connection.take().filter(Connection::is_open) {
                Some(connection) => connection,
                None => Connection::open(&self.url, self.tls.as_ref()).await?,
            };
            let body = if method == Method::POST { "{}" } else { "" };
            let request = Request::builder().method(method).uri(path);
            let response = connection.send(request, body.into(), MAX_RESPONSE_BYTES).await?;
            self.connection = Some(connection);
            Ok::<_, std::io::Error>(response)
        };
        let timeout_message = |_| format!("no response within {} s", REQUEST_TIMEOUT.as_secs());
        let response =
            timeout(REQUEST_TIMEOUT, exchange).await.map_err(timeout_message)?.map_err(|error| root_cause(&error))?;
        match response.status() {
            StatusCode::OK => Ok(response.into_body()),
            StatusCode::NOT_FOUND => Ok(Bytes::new()),
            status => Err(format!("the request for {path} returned {status}")),
        }
    }
}

/// Returns the root cause's message. hyper's own message is just "connection error".
fn root_cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base_url_strips_credentials() {
        for text in ["http://root:se/c@ret@etcd:2379/", "etcd:2379", "http://etcd:2379?token=secret"] {
            assert_eq!(base_url(text, false).unwrap(), "http://etcd:2379");
        }
        assert_eq!(base_url("etcd:2379", true).unwrap(), "https://etcd:2379");
        assert!(!base_url("nats://root:secret@n1", false).unwrap_err().to_string().contains("secret"));
    }
}
