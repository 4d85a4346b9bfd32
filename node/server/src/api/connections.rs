//! Accepts API connections and closes stalled ones.
//!
//! Per-connection timers would add overhead to every request. Instead, each connection records its current phase, and a
//! periodic sweep checks all connections for timeouts. When the table is full, unauthenticated connections are evicted
//! first, oldest first, so idle connections cannot lock out legitimate clients.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::convert::Infallible;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, Ordering::Relaxed};
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::Request;
use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{self, AbortHandle, JoinSet};
use tokio::time::MissedTickBehavior;
use tokio_rustls::TlsAcceptor;

use super::Limits;
use super::router::ApiRouter;

/// Maximum size of a request head, and of a single read.
const BUFFER_BYTES: usize = 32 << 10;

/// Number of sweeps per stall timeout.
const STALL_SWEEPS: u32 = 10;

/// How long to drain input before closing. Closing a socket with unread input sends a TCP reset, which can make the
/// client lose the response.
const LINGER: Duration = Duration::from_secs(1);

/// Delay after a failed `accept`, which gives closed connections time to release their file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(20);

const MAX_CONNECTIONS: usize = 4_096;

/// One eviction closes at most the number of connections divided by this.
const EVICTION_DIVISOR: usize = 16;

/// The file descriptors reserved for the log and for peer connections.
const RESERVED_FILES: u64 = 256;

/// Phase: the connection is new, or part of a request head has arrived.
const PHASE_READING_HEAD: u8 = 0;
/// Phase: a handler is running and enforces its own timeouts.
const PHASE_HANDLING: u8 = 1;
/// Phase: the last request has been handled.
const PHASE_IDLE: u8 = 2;

/// Per-connection state shared with the timeout sweep.
#[derive(Debug, Default)]
struct Activity {
    phase: AtomicU8,
    /// Sweeps since the phase began.
    age: AtomicU32,
    /// 0 if no write is blocked; otherwise 1 plus the number of sweeps since the write blocked.
    blocked_sweeps: AtomicU32,
    is_authenticated: AtomicBool,
}

impl Activity {
    fn enter(&self, phase: u8) {
        self.phase.store(phase, Relaxed);
        self.age.store(0, Relaxed);
    }

    /// Ages the connection by one sweep. Returns whether it has timed out.
    fn tick(&self, idle_sweeps: u32) -> bool {
        let age = self.age.fetch_add(1, Relaxed);
        let is_write_blocked = self.blocked_sweeps.load(Relaxed) > 0;
        if is_write_blocked && self.blocked_sweeps.fetch_add(1, Relaxed) > STALL_SWEEPS {
            return true;
        }
        match self.phase.load(Relaxed) {
            PHASE_READING_HEAD => age >= STALL_SWEEPS,
            PHASE_IDLE => age >= idle_sweeps,
            _ => false,
        }
    }
}

/// Marks the request's connection as authenticated by a valid token or signature.
pub(super) fn mark_authenticated(head: &Parts) {
    if let Some(activity) = head.extensions.get::<Arc<Activity>>() {
        activity.is_authenticated.store(true, Relaxed);
    }
}

/// The connection limit that leaves enough file descriptors for the stores and for peer connections.
pub(super) fn connection_limit(store_files: u64) -> usize {
    #[cfg(unix)]
    if let Some(files) = rustix::process::getrlimit(rustix::process::Resource::Nofile).current {
        return limit_for_open_files(files, store_files);
    }
    limit_for_open_files(u64::MAX, store_files)
}

fn limit_for_open_files(files: u64, store_files: u64) -> usize {
    let files = files.saturating_sub(store_files);
    let available = files.saturating_sub(RESERVED_FILES).max(files / 2);
    usize::try_from(available).unwrap_or(usize::MAX).min(MAX_CONNECTIONS)
}

struct OpenConnection {
    serial: u64,
    activity: Arc<Activity>,
    task: AbortHandle,
}

#[derive(Default)]
struct ConnectionTable(HashMap<task::Id, OpenConnection>);

impl ConnectionTable {
    fn sweep(&mut self, limits: &Limits) {
        let idle_sweeps = (limits.idle_timeout.div_duration_f32(limits.stall_timeout) * STALL_SWEEPS as f32) as u32;
        for (_, connection) in self.0.extract_if(|_, connection| connection.activity.tick(idle_sweeps)) {
            connection.task.abort();
        }
    }

    /// Evicts up to 1/16 of the connections, which amortizes the scan over many accepts during a flood. Authenticated
    /// connections are evicted only if no others remain, and never while a handler is running.
    fn evict(&mut self) {
        let mut candidates = self.eviction_candidates(|activity| !activity.is_authenticated.load(Relaxed));
        if candidates.is_empty() {
            candidates = self.eviction_candidates(|activity| {
                activity.is_authenticated.load(Relaxed) && activity.phase.load(Relaxed) != PHASE_HANDLING
            });
        }

        // Keep the newer half: their first request may still be in flight.
        let older_half = candidates.len().div_ceil(2);
        candidates.truncate(self.0.len().div_ceil(EVICTION_DIVISOR).min(older_half));
        for id in candidates {
            if let Some(connection) = self.0.remove(&id) {
                connection.task.abort();
            }
        }
    }

    /// Returns the tasks of the connections that satisfy `is_evictable`, oldest first.
    fn eviction_candidates(&self, is_evictable: impl Fn(&Activity) -> bool) -> Vec<task::Id> {
        let mut candidates = Vec::new();
        for (id, connection) in &self.0 {
            if is_evictable(&connection.activity) {
                candidates.push((connection.activity.age.load(Relaxed), connection.serial, *id));
            }
        }
        candidates.sort_unstable_by_key(|&(age, serial, _)| (Reverse(age), serial));
        candidates.into_iter().map(|(_, _, id)| id).collect()
    }
}

pub(super) async fn accept(
    listener: TcpListener,
    tls: Option<TlsAcceptor>,
    router: Arc<ApiRouter>,
    limits: Limits,
) -> Infallible {
    let mut tasks = JoinSet::new();
    let mut table = ConnectionTable::default();
    let mut serial = 0;
    let mut sweeps = tokio::time::interval(limits.stall_timeout / STALL_SWEEPS);
    sweeps.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut accept_error = None;
    loop {
        tokio::select! {
            biased;
            Some(ended) = tasks.join_next_with_id() => {
                let id = match ended {
                    Ok((id, ())) => id,
                    Err(error) => error.id(),
                };
                table.0.remove(&id);
            }
            _ = sweeps.tick() => {
                table.sweep(&limits);
                if let Some(error) = accept_error.take() {
                    tracing::warn!(%error, "the API cannot accept a connection; check the limit on open files");
                }
            }
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => {
                    if table.0.len() >= limits.max_connections {
                        table.evict();
                        // Yield so that the aborted tasks release their file descriptors.
                        task::yield_now().await;
                    }
                    if table.0.len() < limits.max_connections {
                        let activity = Arc::new(Activity::default());
                        let task = tasks.spawn(serve_connection(stream, tls.clone(), router.clone(), activity.clone()));
                        serial += 1;
                        table.0.insert(task.id(), OpenConnection { serial, activity, task });
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(error) => {
                    accept_error = Some(error);
                    table.evict();
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            },
        }
    }
}

async fn serve_connection(
    stream: TcpStream,
    tls: Option<TlsAcceptor>,
    router: Arc<ApiRouter>,
    activity: Arc<Activity>,
) {
    // Wait for the first byte before allocating the boxed futures below, so silent connections use no buffers.
    if stream.set_nodelay(true).is_err() || !matches!(stream.peek(&mut [0]).await, Ok(1)) {
        return;
    }
    let Some(tls) = tls else { return Box::pin(serve_http(stream, &router, &activity)).await };
    if let Ok(stream) = Box::pin(tls.accept(stream)).await {
        Box::pin(serve_http(stream, &router, &activity)).await;
    }
}

async fn serve_http(mut stream: impl AsyncRead + AsyncWrite + Unpin, router: &ApiRouter, activity: &Arc<Activity>) {
    let service = service_fn(|mut request: Request<Incoming>| async move {
        request.extensions_mut().insert(activity.clone());
        activity.enter(PHASE_HANDLING);
        let response = router.handle(request).await;
        activity.enter(PHASE_IDLE);
        Ok::<_, Infallible>(response)
    });

    let tracked_stream = TokioIo::new(TrackedStream { stream: &mut stream, activity });
    let mut http = http1::Builder::new();
    // One `writev` sends head and body, and hyper keeps no copy of a large body.
    http.writev(true).max_buf_size(BUFFER_BYTES).header_read_timeout(None);
    // Errors here are caused by the client: a connection reset, or a request head that hyper has already rejected.
    drop(http.serve_connection(tracked_stream, service).await);

    let mut unread = vec![0; 4 << 10];
    let drain = async { while matches!(stream.read(&mut unread).await, Ok(1..)) {} };
    drop(tokio::time::timeout(LINGER, drain).await);
}

/// Stream wrapper that records read and write progress for the timeout sweep.
struct TrackedStream<'a, S> {
    stream: &'a mut S,
    activity: &'a Activity,
}

impl<S> TrackedStream<'_, S> {
    fn record_blocked<T>(&self, poll: Poll<T>) -> Poll<T> {
        if poll.is_pending() {
            self.activity.blocked_sweeps.fetch_max(1, Relaxed);
        }
        poll
    }

    fn record_write<T>(&self, poll: Poll<T>) -> Poll<T> {
        if poll.is_ready() {
            self.activity.blocked_sweeps.store(0, Relaxed);
            if self.activity.phase.load(Relaxed) == PHASE_IDLE {
                self.activity.enter(PHASE_IDLE);
            }
        }
        self.record_blocked(poll)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for TrackedStream<'_, S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let poll = Pin::new(&mut self.stream).poll_read(cx, buffer);
        if poll.is_ready() && self.activity.phase.load(Relaxed) == PHASE_IDLE {
            self.activity.enter(PHASE_READING_HEAD);
        }
        poll
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for TrackedStream<'_, S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let poll = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.record_write(poll)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let poll = Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        self.record_write(poll)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // Hyper flushes only after it has written everything, so a finished flush ends the wait.
        let poll = Pin::new(&mut self.stream).poll_flush(cx);
        if poll.is_ready() {
            self.activity.blocked_sweeps.store(0, Relaxed);
        }
        self.record_blocked(poll)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let poll = Pin::new(&mut self.stream).poll_shutdown(cx);
        self.record_blocked(poll)
    }
}

#[cfg(test)]
mod tests {
    use super::{MAX_CONNECTIONS, limit_for_open_files};

    #[test]
    fn connection_limit_leaves_files_for_stores() {
        assert_eq!(limit_for_open_files(1_024, 0), 768);
        assert_eq!(limit_for_open_files(1_024, 320), 448);
        assert_eq!(limit_for_open_files(65_536, 320), MAX_CONNECTIONS);
    }
}
