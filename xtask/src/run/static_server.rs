//! Serves the web root until the native server is built.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use hyper::StatusCode;
use hyper::header::{CACHE_CONTROL, HeaderValue};
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tower_http::services::{ServeDir, ServeFile};
use tower_http::set_header::SetResponseHeader;
use tower_http::set_status::SetStatus;

use super::web_root::UNFINISHED;

/// The pause after `accept` fails, for example at the limit on open files.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// Binds an address with the relay's backlog, which is sized for a class that connects at once.
pub fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(4_096)
}

pub struct StaticServer {
    stop: oneshot::Sender<()>,
    task: JoinHandle<TcpListener>,
}

impl StaticServer {
    /// Serves `root`. Like the relay, it responds to a missing file with status 503 and the progress page.
    pub fn start(listener: TcpListener, root: &Path) -> Self {
        let pending = SetStatus::new(ServeFile::new(root.join(UNFINISHED)), StatusCode::SERVICE_UNAVAILABLE);
        let files = ServeDir::new(root).precompressed_br().precompressed_gzip().fallback(pending);
        let files = SetResponseHeader::overriding(files, CACHE_CONTROL, HeaderValue::from_static("no-store"));
        let service = TowerToHyperService::new(files);

        let (stop, mut stopped) = oneshot::channel();
        let task = tokio::spawn(async move {
            loop {
                let accepted = tokio::select! {
                    accepted = listener.accept() => accepted,
                    _ = &mut stopped => return listener,
                };
                let Ok((stream, _)) = accepted else {
                    tokio::time::sleep(ACCEPT_RETRY).await;
                    continue;
                };
                // Without keep-alive, a browser moves on to the native server with its next connection.
                // The timer enables hyper's timeout for a connection that sends no request.
                let connection = http1::Builder::new()
                    .timer(TokioTimer::new())
                    .keep_alive(false)
                    .serve_connection(TokioIo::new(stream), service.clone());
                tokio::spawn(connection);
            }
        });
        Self { stop, task }
    }

    /// Stops accepting connections and returns the listener. Responses in flight are completed.
    pub async fn into_listener(self) -> Result<std::net::TcpListener> {
        drop(self.stop);
        Ok(self.task.await?.into_std()?)
    }
}
