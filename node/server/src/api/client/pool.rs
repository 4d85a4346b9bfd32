//! A client's idle connections, and the probe that tells a hung node from a slow request.

use std::collections::VecDeque;
use std::io;
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use hyper::{Request, Response, StatusCode};
use quorumscope_node::os::lock;
use quorumscope_node::setup::tls::TlsConnector;
use tokio::time::{sleep, timeout};

use super::retry::LATE_AFTER;
use super::{Connection, MAX_RESPONSE_BYTES};

/// Enough for one connection to each node of a large cluster. The oldest is closed first.
const MAX_IDLE_CONNECTIONS: usize = 16;

/// Reuses connections by their base URL. A clone starts empty.
pub(super) struct ConnectionPool {
    tls: Option<TlsConnector>,
    idle: Mutex<VecDeque<(String, Connection)>>,
}

impl Clone for ConnectionPool {
    fn clone(&self) -> Self {
        Self::new(self.tls.clone())
    }
}

impl ConnectionPool {
    pub(super) fn new(tls: Option<TlsConnector>) -> Self {
        Self { tls, idle: Mutex::default() }
    }

    /// Returns an idle connection to `url`, or opens one.
    pub(super) async fn take(&self, url: &str) -> io::Result<Connection> {
        match self.take_idle(url) {
            Some(connection) => Ok(connection),
            None => Connection::open(url, self.tls.as_ref()).await,
        }
    }

    /// Keeps a connection whose last response has been read.
    pub(super) fn put(&self, url: &str, connection: Connection) {
        let mut idle = lock(&self.idle);
        idle.push_front((url.into(), connection));
        idle.truncate(MAX_IDLE_CONNECTIONS);
    }

    /// Sends one `GET` without a token.
    pub(super) async fn get(&self, url: &str, path: &str, max_bytes: usize) -> io::Result<Response<Bytes>> {
        let mut connection = self.take(url).await?;
        let response = connection.send(Request::get(path), Bytes::new(), max_bytes).await?;
        self.put(url, connection);
        Ok(response)
    }

    /// Succeeds if the node sends any response within `time_limit`. The request passes through the node's event loop.
    pub(super) async fn probe(&self, url: &str, time_limit: Duration) -> io::Result<()> {
        with_timeout(time_limit, self.get(url, "/raft/status", MAX_RESPONSE_BYTES)).await.map(drop)
    }

    /// Whether the node reports that it is not ready, or fails to respond within `time_limit`.
    pub(super) async fn is_unready(&self, url: &str, time_limit: Duration) -> bool {
        match with_timeout(time_limit, self.get(url, "/ready", MAX_RESPONSE_BYTES)).await {
            Ok(response) => response.status() == StatusCode::SERVICE_UNAVAILABLE,
            Err(_) => true,
        }
    }

    /// Probes the node periodically, until a probe takes longer than `time_limit`.
    pub(super) async fn wait_until_hung(&self, url: &str, time_limit: Duration) -> io::Error {
        loop {
            sleep(LATE_AFTER).await;
            if let Err(error) = self.probe(url, time_limit).await
                && error.kind() == io::ErrorKind::TimedOut
            {
                return error;
            }
        }
    }

    fn take_idle(&self, url: &str) -> Option<Connection> {
        let mut idle = lock(&self.idle);
        idle.retain(|(_, connection)| connection.is_open());
        let position = idle.iter().position(|(idle_url, _)| idle_url == url)?;
        idle.remove(position).map(|(_, connection)| connection)
    }
}

/// Fails with [`io::ErrorKind::TimedOut`] if `operation` takes longer than `time_limit`.
pub(super) async fn with_timeout<T>(
    time_limit: Duration,
    operation: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    timeout(time_limit, operation).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}
