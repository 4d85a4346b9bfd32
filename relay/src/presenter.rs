//! WebSocket connection between the presenter's page and the host of the browser tabs.
//!
//! The first message is the controller token; all later ones are JSON text. The relay sends each overview update to the
//! page and forwards each command to the host, without parsing either.

use std::sync::Arc;

use axum::Router;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::routing::any;
use quorumscope_core::wire::{MAX_REQUEST_BYTES, Role};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::time::timeout;

use crate::limits::{HELLO_TIMEOUT, MAX_RARE_CONNECTIONS, WRITE_TIMEOUT};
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
    let unauthenticated_permits = Arc::new(Semaphore::new(MAX_RARE_CONNECTIONS));
    let handler = async move |upgrade: WebSocketUpgrade| {
        let upgrade = upgrade.max_message_size(MAX_REQUEST_BYTES).max_frame_size(MAX_REQUEST_BYTES);
        upgrade.on_upgrade(async move |mut socket| {
            run_session(&mut socket, presenter, &tokens, &unauthenticated_permits).await;
            // The presenter may have disconnected.
            let _ = timeout(WRITE_TIMEOUT, socket.send(Message::Close(None))).await;
        })
    };
    Router::new().route("/desk", any(handler))
}

/// Serves one connection. Returns `None` when it fails or closes.
///
/// `unauthenticated_permits` limits the connections that have not sent a token yet.
async fn run_session(
    socket: &mut WebSocket,
    mut presenter: PresenterChannels,
    tokens: &Tokens,
    unauthenticated_permits: &Semaphore,
) -> Option<()> {
    let permit = unauthenticated_permits.try_acquire().ok()?;
    let Ok(Some(Ok(token))) = timeout(HELLO_TIMEOUT, socket.recv()).await else { return None };
    if !tokens.verify(Role::Controller, token.to_text().ok()?) {
        return None;
    }
    drop(permit);

    presenter.overview.mark_changed();
    loop {
        let outgoing_text = tokio::select! {
            changed = presenter.overview.changed() => {
                changed.ok()?;
                presenter.overview.borrow_and_update().clone()
            }
            message = socket.recv() => {
                let Message::Text(command) = message?.ok()? else { continue };
                let (rejection_sender, rejection_receiver) = oneshot::channel();
                presenter.commands.send((command.to_string(), rejection_sender)).await.ok()?;
                let Ok(rejection) = rejection_receiver.await else { continue };
                rejection
            }
        };
        let send_result = timeout(WRITE_TIMEOUT, socket.send(outgoing_text.into())).await.ok()?;
        send_result.ok()?;
    }
}
