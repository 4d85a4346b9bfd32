//! WebSocket connection between the presenter's page and the host of the browser tabs.
//!
//! The first message is the controller token; all later ones are JSON text. The relay sends each overview update to the
//! page and forwards each command to the host, without parsing either.

use axum::Router;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::routing::any;
use bytes::Bytes;
use quorumscope_core::wire::{MAX_REQUEST_BYTES, Role};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{interval, timeout};

use crate::admission::Admission;
use crate::limits::{HELLO_TIMEOUT, MAX_RARE_CONNECTIONS, PING_INTERVAL, WRITE_TIMEOUT};
use crate::tokens::Tokens;

/// Channels that connect the presenter's page to the host.
#[derive(Clone, Debug)]
pub struct PresenterChannels {
    /// The latest overview of the room, as JSON.
    pub overview: watch::Receiver<String>,
    /// Presenter commands as JSON, each with a channel for the error response if it is rejected.
    pub commands: mpsc::Sender<(String, oneshot::Sender<String>)>,
}

/// A stub for servers that do not host tabs. It accepts and then closes each connection, because a missing endpoint
/// would cause an error in the browser.
impl Default for PresenterChannels {
    fn default() -> Self {
        let (_, overview) = watch::channel("{}".into());
        let (commands, _) = mpsc::channel(1);
        Self { overview, commands }
    }
}

pub(crate) fn route(presenter: PresenterChannels, tokens: Tokens) -> Router {
    let admission = Admission::new(MAX_RARE_CONNECTIONS);
    let handler = async move |upgrade: WebSocketUpgrade| {
        let upgrade = upgrade.max_message_size(MAX_REQUEST_BYTES).max_frame_size(MAX_REQUEST_BYTES);
        upgrade.on_upgrade(async move |mut socket| {
            run_session(&mut socket, presenter, &tokens, &admission).await;
            // The presenter may have disconnected.
            let _ = timeout(WRITE_TIMEOUT, socket.send(Message::Close(None))).await;
        })
    };
    Router::new().route("/desk", any(handler))
}

/// Serves one connection. Returns `None` when it fails or closes.
///
/// `admission` limits the connections that have not sent a token yet.
async fn run_session(
    socket: &mut WebSocket,
    mut presenter: PresenterChannels,
    tokens: &Tokens,
    admission: &Admission,
) -> Option<()> {
    let handshake = async {
        let Ok(Some(Ok(token))) = timeout(HELLO_TIMEOUT, socket.recv()).await else { return Err(()) };
        if token.to_text().is_ok_and(|token| tokens.verify(Role::Controller, token)) { Ok(()) } else { Err(()) }
    };
    admission.admit()?.authenticate(handshake).await?.ok()?;

    // A proxy closes an idle connection.
    let mut pings = interval(PING_INTERVAL);
    pings.reset();
    presenter.overview.mark_changed();
    loop {
        let message = tokio::select! {
            _ = pings.tick() => Message::Ping(Bytes::new()),
            changed = presenter.overview.changed() => {
                changed.ok()?;
                presenter.overview.borrow_and_update().clone().into()
            }
            message = socket.recv() => {
                let Message::Text(command) = message?.ok()? else { continue };
                let (rejection_sender, rejection_receiver) = oneshot::channel();
                presenter.commands.send((command.to_string(), rejection_sender)).await.ok()?;
                let Ok(rejection) = rejection_receiver.await else { continue };
                rejection.into()
            }
        };
        let send_result = timeout(WRITE_TIMEOUT, socket.send(message)).await.ok()?;
        send_result.ok()?;
    }
}
