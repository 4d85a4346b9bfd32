//! An accepted TCP connection that is counted while it is open, and that fails if its peer stops reading.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Sleep, sleep};

/// Counts the open sockets of a listener, including those that have become WebSockets.
#[derive(Debug, Default)]
pub(crate) struct SocketCount {
    /// Each open socket holds a clone.
    token: Arc<()>,
}

/// The bytes that a socket may still read. A WebSocket's limits are fixed when it opens, so only this can keep one
/// without a token from sending a frame as large as a node's.
#[derive(Clone, Debug)]
pub(crate) struct ReadBudget(Arc<AtomicUsize>);

impl ReadBudget {
    pub(crate) const UNLIMITED: usize = usize::MAX;

    pub(crate) fn set(&self, bytes: usize) {
        self.0.store(bytes, Ordering::Relaxed);
    }
}

/// A TCP stream with a write timeout.
pub(crate) struct Socket {
    stream: TcpStream,
    pub(crate) read_budget: ReadBudget,
    write_timeout: Duration,
    /// Runs while a write is blocked.
    write_timer: Option<Pin<Box<Sleep>>>,
    _count_guard: Arc<()>,
}

impl SocketCount {
    pub(crate) fn open_sockets(&self) -> usize {
        Arc::strong_count(&self.token) - 1
    }
}

impl Socket {
    pub(crate) fn new(stream: TcpStream, count: &SocketCount, write_timeout: Duration) -> Self {
        // Disable Nagle's algorithm, which would delay small frames such as votes and heartbeats.
        drop(stream.set_nodelay(true));
        let read_budget = ReadBudget(Arc::new(AtomicUsize::new(ReadBudget::UNLIMITED)));
        Self { stream, read_budget, write_timeout, write_timer: None, _count_guard: Arc::clone(&count.token) }
    }

    /// Passes on the result of a write, or fails if writes have been blocked for `write_timeout`.
    fn apply_write_timeout(
        &mut self,
        context: &mut Context<'_>,
        write_result: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        if write_result.is_ready() {
            self.write_timer = None;
            return write_result;
        }
        let timer = self.write_timer.get_or_insert_with(|| Box::pin(sleep(self.write_timeout)));
        ready!(timer.as_mut().poll(context));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let budget = self.read_budget.0.load(Ordering::Relaxed);
        if budget == 0 {
            return Poll::Ready(Err(io::Error::other("too many bytes have arrived before the hello")));
        }
        let filled = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        if budget != ReadBudget::UNLIMITED {
            self.read_budget.set(budget.saturating_sub(buffer.filled().len() - filled));
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let write_result = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.apply_write_timeout(context, write_result)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let write_result = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.apply_write_timeout(context, write_result)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
