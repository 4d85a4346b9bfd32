//! Accepts connections and serves HTTP on them, within limits on their number and their idle time.
//!
//! Each connection has a task until it closes or becomes a WebSocket. If the relay is full, a new connection evicts the
//! oldest HTTP connection, so idle connections cannot lock out clients. The endpoints of WebSockets have their own
//! limits (`admission`).

#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use hyper::Request;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use crate::limits::{HELLO_TIMEOUT, IDLE_TIMEOUT, SPARE_HTTP_CONNECTIONS};
use crate::socket::{ReadBudget, Socket, SocketCount};

/// Delay after a failed `accept`, which gives an evicted connection time to release its file descriptor.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(20);

/// Maximum size of a request head, and of a connection's buffer.
const BUFFER_BYTES: usize = 64 << 10;

#[derive(Clone, Copy, Debug)]
pub(crate) struct HttpLimits {
    /// The number of WebSockets that the endpoints accept. HTTP connections may use the unused capacity.
    pub(crate) max_websockets: usize,
    /// The number of HTTP connections that are kept in addition.
    pub(crate) spare_connections: usize,
    /// Timeout for the TLS handshake, and for the head of each request. It includes the idle time before the request.
    pub(crate) read_timeout: Duration,
    /// How long a write may be blocked.
    pub(crate) write_timeout: Duration,
}

/// The state that all connections of a listener share.
pub(crate) struct HttpServer {
    pub(crate) router: Router,
    pub(crate) tls: Option<TlsAcceptor>,
    pub(crate) limits: HttpLimits,
    pub(crate) socket_count: Arc<SocketCount>,
    pub(crate) stop: watch::Receiver<bool>,
}

impl HttpLimits {
    pub(crate) fn new(max_websockets: usize) -> Self {
        Self {
            max_websockets,
            spare_connections: SPARE_HTTP_CONNECTIONS,
            read_timeout: HELLO_TIMEOUT,
            write_timeout: IDLE_TIMEOUT,
        }
    }
}

impl HttpServer {
    /// Serves until `stop` is set, and then finishes the requests in progress. Fails if the socket is not listening.
    pub(crate) async fn run(self, listener: TcpListener) -> io::Result<()> {
        let mut stop = self.stop.clone();
        let server = Arc::new(self);
        let HttpLimits { max_websockets, spare_connections, write_timeout, .. } = server.limits;
        let mut tasks = JoinSet::new();
        let mut oldest_first = VecDeque::<AbortHandle>::new();
        loop {
            let accepted = tokio::select! {
                biased;
                _ = stop.wait_for(|stop| *stop) => break,
                Some(_) = tasks.join_next() => continue,
                accepted = listener.accept() => accepted,
            };
            // Pruning only once half of the handles are stale keeps the cost per connection constant.
            if oldest_first.len() > 2 * tasks.len() {
                oldest_first.retain(|task| !task.is_finished());
            }
            match accepted {
                Ok((stream, _)) => {
                    let is_full = tasks.len() >= spare_connections
                        && server.socket_count.open_sockets() >= max_websockets.saturating_add(spare_connections);
                    if is_full {
                        evict_oldest(&mut oldest_first);
                        // An aborted task closes its socket only when it is next scheduled.
                        tasks.join_next().await;
                    }
                    let socket = Socket::new(stream, &server.socket_count, write_timeout);
                    let task = tasks.spawn(Arc::clone(&server).serve_connection(socket));
                    oldest_first.push_back(task);
                }
                Err(error) if error.kind() == io::ErrorKind::InvalidInput => return Err(error),
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                // The process is probably out of file descriptors.
                Err(_) => {
                    evict_oldest(&mut oldest_first);
                    sleep(ACCEPT_BACKOFF).await;
                }
            }
        }
        drop(listener);
        while tasks.join_next().await.is_some() {}
        Ok(())
    }

    async fn serve_connection(self: Arc<Self>, socket: Socket) {
        let read_budget = socket.read_budget.clone();
        let Some(tls) = &self.tls else { return self.serve_http(socket, read_budget).await };
        if let Ok(Ok(stream)) = timeout(self.limits.read_timeout, tls.accept(socket)).await {
            self.serve_http(stream, read_budget).await;
        }
    }

    async fn serve_http(&self, stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static, read_budget: ReadBudget) {
        let mut http = http1::Builder::new();
        http.timer(TokioTimer::new()).header_read_timeout(self.limits.read_timeout).max_buf_size(BUFFER_BYTES);
        let router = TowerToHyperService::new(self.router.clone());
        let service = service_fn(move |mut request: Request<_>| {
            request.extensions_mut().insert(read_budget.clone());
            router.call(request)
        });
        let mut connection = pin!(http.serve_connection(TokioIo::new(stream), service).with_upgrades());
        let mut stop = self.stop.clone();
        // Errors are caused by the client: a reset, a timeout or a malformed request.
        tokio::select! {
            _ = connection.as_mut() => return,
            _ = stop.wait_for(|stop| *stop) => {}
        }
        connection.as_mut().graceful_shutdown();
        drop(connection.await);
    }
}

/// Aborts the oldest task that is still running.
fn evict_oldest(oldest_first: &mut VecDeque<AbortHandle>) {
    while let Some(task) = oldest_first.pop_front() {
        if !task.is_finished() {
            task.abort();
            return;
        }
    }
}
