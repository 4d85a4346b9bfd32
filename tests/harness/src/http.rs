//! A small blocking HTTP/1.1 client with keep-alive.
//!
//! The client never retries or follows redirects, because a history must record whether a request may have reached the
//! node.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::time::Duration;

use serde_json::Value;

/// The maximum number of headers in a response. Our servers and etcd send fewer.
const MAX_HEADERS: usize = 24;

/// A response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The status code.
    pub status: u16,
    /// The body.
    pub body: String,
    /// The header `ETag`, with its quotes.
    pub etag: Option<String>,
}

impl Reply {
    /// The body as JSON, or null.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_default()
    }

    /// A string field of the body.
    pub fn string_field(&self, field: &str) -> Option<String> {
        self.json()[field].as_str().map(str::to_owned)
    }

    /// The revision in the entity tag.
    pub fn revision(&self) -> Option<u64> {
        self.etag.as_ref()?.trim_matches('"').parse().ok()
    }

    /// Whether the API guarantees that the request had no effect and that a retry may succeed.
    pub fn is_rejection(&self) -> bool {
        matches!(self.status, 307 | 429 | 503)
    }
}

/// The reason why a request got no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestError {
    /// The client could not connect.
    NotSent,
    /// The request may have reached the server, but no response arrived.
    NoResponse,
}

/// A connection to a loopback port. It reconnects when needed.
#[derive(Debug)]
pub struct Connection {
    port: u16,
    authorization: String,
    timeout: Duration,
    stream: Option<TcpStream>,
}

impl Connection {
    /// Creates a connection that opens lazily on the first request. An empty token is not sent.
    pub fn new(port: u16, token: &str, timeout: Duration) -> Self {
        let authorization = if token.is_empty() { String::new() } else { format!("Authorization: Bearer {token}\r\n") };
        Self { port, authorization, timeout, stream: None }
    }

    /// Sends a request such as `PUT /kv/x` and waits for the response.
    pub fn request(&mut self, request: &str, body: &str) -> Result<Reply, RequestError> {
        self.request_with_headers(request, "", body)
    }

    /// Like [`Self::request`], with more header lines. Each ends in CRLF.
    pub fn request_with_headers(&mut self, request: &str, headers: &str, body: &str) -> Result<Reply, RequestError> {
        self.send(request, headers, body)?;
        self.receive()
    }

    /// Sends a request without waiting.
    pub fn send(&mut self, request: &str, headers: &str, body: &str) -> Result<(), RequestError> {
        let mut stream = match self.stream.take().filter(is_idle) {
            Some(stream) => stream,
            None => self.connect().map_err(|_| RequestError::NotSent)?,
        };
        let content_type = if body.starts_with('{') { "Content-Type: application/json\r\n" } else { "" };
        let text = format_request(self.port, request, &format!("{}{content_type}{headers}", self.authorization), body);
        stream.write_all(text.as_bytes()).map_err(|_| RequestError::NoResponse)?;
        self.stream = Some(stream);
        Ok(())
    }

    /// Waits for the response to the last request.
    pub fn receive(&mut self) -> Result<Reply, RequestError> {
        let mut stream = self.stream.take().ok_or(RequestError::NotSent)?;
        let mut received = Vec::new();
        let mut body = Vec::new();
        let mut buffer = [0; 16 << 10];
        loop {
            match stream.read(&mut buffer) {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Ok(0) | Err(_) => return Err(RequestError::NoResponse),
                Ok(count) => received.extend_from_slice(&buffer[..count]),
            }
            if let Some(status) = parse_response(&received, &mut body) {
                self.stream = Some(stream);
                return Ok(Reply {
                    status,
                    body: String::from_utf8_lossy(&body).into_owned(),
                    etag: parse_etag(&received),
                });
            }
        }
    }

    fn connect(&self) -> std::io::Result<TcpStream> {
        let stream = TcpStream::connect_timeout(&(Ipv4Addr::LOCALHOST, self.port).into(), self.timeout)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(self.timeout))?;
        stream.set_write_timeout(Some(self.timeout))?;
        Ok(stream)
    }
}

/// Whether the server has neither closed the connection nor sent anything.
fn is_idle(stream: &TcpStream) -> bool {
    stream.set_nonblocking(true).is_ok()
        && stream.peek(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
        && stream.set_nonblocking(false).is_ok()
}

fn parse_etag(response: &[u8]) -> Option<String> {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    httparse::Response::new(&mut headers).parse(response).ok()?;
    let header = headers.iter().find(|header| header.name.eq_ignore_ascii_case("etag"))?;
    Some(String::from_utf8_lossy(header.value).into_owned())
}

/// Formats an HTTP/1.1 request.
pub fn format_request(port: u16, request: &str, headers: &str, body: &str) -> String {
    format!("{request} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len())
}

/// Returns the status and fills `body` once `received` holds a complete response.
///
/// # Panics
/// Panics if `received` is not valid HTTP.
pub fn parse_response(received: &[u8], body: &mut Vec<u8>) -> Option<u16> {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut response = httparse::Response::new(&mut headers);
    let httparse::Status::Complete(head_length) = response.parse(received).expect("the server speaks HTTP") else {
        return None;
    };
    let find_header = |name| response.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
    let mut unparsed = &received[head_length..];
    body.clear();
    if find_header("transfer-encoding").is_none() {
        let length = find_header("content-length").and_then(|header| str::from_utf8(header.value).ok()?.parse().ok());
        body.extend_from_slice(unparsed.get(..length.unwrap_or(0))?);
        return response.code;
    }

    // The body is chunked. Each chunk ends in CRLF, and an empty chunk is the last.
    loop {
        let httparse::Status::Complete((start, size)) = httparse::parse_chunk_size(unparsed).expect("a chunk") else {
            return None;
        };
        if size == 0 {
            let is_complete = unparsed.ends_with(b"\r\n\r\n");
            return if is_complete { response.code } else { None };
        }
        let end = start + size as usize;
        body.extend_from_slice(unparsed.get(start..end)?);
        unparsed = unparsed.get(end + 2..)?;
    }
}

/// The sum of all series of a metric in Prometheus text. `None` if there is no such metric.
pub fn sum_metric(text: &str, name: &str) -> Option<f64> {
    let mut sum: Option<f64> = None;
    for line in text.lines() {
        let Some(labels_and_value) = line.strip_prefix(name) else { continue };
        // Skip a metric whose name only starts with `name`.
        if !labels_and_value.starts_with([' ', '{']) {
            continue;
        }
        if let Some(Ok(value)) = labels_and_value.rsplit(' ').next().map(str::parse::<f64>) {
            sum = Some(sum.unwrap_or(0.0) + value);
        }
    }
    sum
}
