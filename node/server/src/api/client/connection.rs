//! A single HTTP/1.1 client connection, used by the REST client, the OTLP exporter and `quorumscope watch`.

use std::io;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::HOST;
use hyper::http::request::Builder;
use hyper::{Response, Uri};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use quorumscope_node::setup::tls::{ServerName, TlsConnector};

/// An HTTP connection to a base URL. It is closed on drop.
#[derive(Debug)]
pub struct Connection {
    sender: SendRequest<Full<Bytes>>,
    host: String,
    /// Path component of the base URL, without a trailing slash.
    prefix: String,
}

impl Connection {
    /// Connects to the base URL `base`. An `https` URL requires `tls`. On error, no request has been sent.
    pub async fn open(base_url: &str, tls: Option<&TlsConnector>) -> io::Result<Self> {
        let invalid = |problem: &str| io::Error::new(io::ErrorKind::InvalidInput, problem);
        let url: Uri = base_url.parse().map_err(|_| invalid("this is not a URL"))?;
        let (tls, default_port) = match url.scheme_str() {
            Some("http") => (None, 80),
            Some("https") => {
                let tls = tls.ok_or_else(|| invalid("https needs the certificate of the cluster's CA"))?;
                (Some(tls), 443)
            }
            _ => return Err(invalid("the URL must start with http:// or https://")),
        };

        let authority = url.authority().ok_or_else(|| invalid("this URL has no host"))?;
        let host_name = authority.host().trim_matches(['[', ']']);
        let stream = TcpStream::connect((host_name, authority.port_u16().unwrap_or(default_port))).await?;
        stream.set_nodelay(true)?;

        let sender = match tls {
            None => handshake(stream).await?,
            Some(tls) => {
                let host_name = ServerName::try_from(host_name.to_owned()).map_err(io::Error::other)?;
                handshake(tls.connect(host_name, stream).await?).await?
            }
        };
        Ok(Self { sender, host: authority.to_string(), prefix: url.path().trim_end_matches('/').to_owned() })
    }

    /// Returns whether the connection is still open.
    pub fn is_open(&self) -> bool {
        !self.sender.is_closed()
    }

    /// Sends a request and reads a response body of at most `limit` bytes. On error, the server may still have
    /// processed the request.
    pub async fn send(&mut self, request: Builder, body: Bytes, limit: usize) -> io::Result<Response<Bytes>> {
        let (head, body) = self.send_streaming(request, body).await?.into_parts();
        let body = Limited::new(body, limit).collect().await.map_err(io::Error::other)?;
        Ok(Response::from_parts(head, body.to_bytes()))
    }

    /// Sends a request and returns once the response headers have arrived.
    pub(super) async fn send_streaming(&mut self, request: Builder, body: Bytes) -> io::Result<Response<Incoming>> {
        let target = format!("{}{}", self.prefix, request.uri_ref().map(Uri::to_string).unwrap_or_default());
        let request = request.uri(target).header(HOST, &self.host).body(Full::new(body)).map_err(io::Error::other)?;
        self.sender.ready().await.map_err(io::Error::other)?;
        self.sender.send_request(request).await.map_err(io::Error::other)
    }
}

async fn handshake<S>(stream: S) -> io::Result<SendRequest<Full<Bytes>>>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
    // The task ends when the sender is dropped. Connection errors are also reported through the sender.
    tokio::spawn(connection);
    Ok(sender)
}
