//! The REST interface of a node.
//!
//! `openapi.json` describes it, and docs/rest.md explains it. Read `shell` first: every sort of node shares it. `route`
//! has the operations of a key-value node, `federation` and `shards` those of the other sorts. `keys` serves the
//! keys of ordinary and sharded nodes. `connections`, `body` and `streams` bound what clients can make the node hold.

mod admin;
mod auth;
mod body;
mod capacity;
pub mod client;
mod clock;
mod commits;
mod connections;
mod elsewhere;
mod endpoint;
pub(crate) mod federation;
mod health;
mod keys;
mod kv;
mod losses;
mod metrics;
mod otlp;
mod problem;
mod route;
pub(crate) mod shards;
mod shell;
mod status;
mod streams;
#[cfg(test)]
mod tests;
mod voters;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::mpsc;

use crate::net::peers::Peers;
use crate::node::handle::Handle;
use crate::node::observed::{Observed, Reading, Span};
use crate::node::propose::ProposeError;
use crate::setup::config::NodeConfig;
use crate::storage::disk::Disk;
use problem::Problem;

pub use auth::{proposal_message, session_message};
pub use keys::{MAX_KEY_BYTES, MAX_PAGE_KEYS, MAX_VALUE_BYTES};

/// The parts of a running node that the API uses.
#[derive(Clone, Debug)]
pub struct Context {
    /// Its configuration.
    pub config: Arc<NodeConfig>,
    /// Its event loop.
    pub node: Handle,
    /// Its connections to other nodes.
    pub peers: Peers,
    /// Its data folder.
    pub disk: Disk,
}

impl Context {
    pub(crate) fn reading(&self, now: Observed) -> Reading {
        Reading { group: None, now, disk: self.disk.clone() }
    }

    fn api(self, limits: Limits) -> Api {
        Api::new(self.config.clone(), self.peers.clone(), limits, Store { context: self })
    }
}

/// Bounds on what clients can hold. Tests lower them.
#[derive(Clone, Copy, Debug)]
struct Limits {
    /// Open connections. Each holds up to 40 KiB of buffers, and TLS adds its own.
    connections: usize,
    /// Time for a TLS handshake with the first head, for a later head, for a body, and for a blocked write.
    stall: Duration,
    /// Time between two requests on one connection.
    idle: Duration,
    /// Bytes of large request and response bodies, over all clients with a token.
    body_bytes: usize,
    /// Bytes of large bodies whose signature is not checked yet.
    unverified_bytes: usize,
    /// Open event streams. Each holds one batch of about 1 MiB of changes, and one event as text.
    streams: usize,
    /// Open event streams of one subject.
    subject_streams: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: connections::allowed(4_096),
            stall: Duration::from_secs(10),
            idle: Duration::from_secs(120),
            body_bytes: 64 << 20,
            unverified_bytes: 8 << 20,
            streams: 128,
            subject_streams: 32,
        }
    }
}

/// The service of a key-value node.
struct Store {
    context: Context,
}

type Api = shell::Api<Store>;

/// Serves the API and exports `spans` and metrics until the future is dropped, which closes all its connections. It
/// ends only if the certificate for TLS cannot be used.
pub async fn serve(listener: TcpListener, context: Context, spans: Option<mpsc::Receiver<Span>>) -> io::Error {
    context.api(Limits::default()).serve(listener, connections::Service::Store, spans).await
}

impl Api {
    /// Waits for the event loop, up to the configured request timeout.
    async fn in_time<T>(&self, answer: impl Future<Output = T>) -> Result<T, Problem> {
        tokio::time::timeout(self.timeout(), answer).await.map_err(|_| ProposeError::TimedOut.into())
    }

    async fn observe(&self) -> Result<Observed, Problem> {
        self.in_time(self.context.node.observe()).await.ok().flatten().ok_or_else(Problem::stopped)
    }
}
