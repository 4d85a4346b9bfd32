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
        Self { overview: watch::channel("{}".into()).1, commands: mpsc::channel(1).0 }
    }
}

pub(crate) fn route(presenter: PresenterChannels, tokens: Tokens) -> Router {
    let unauthenticated = Arc::new(Semaphore::new(MAX_RARE_CONNECTIONS));
    let open = async move |upgrade: WebSocketUpgrade| {
        let upgrade = upgrade.max_message_size(MAX_REQUEST_BYTES).max_frame_size(MAX_REQUEST_BYTES);
        upgrade.on_upgrade(async move |mut socket| {
            run_session(&mut socket, presenter, &tokens, &unauthenticated).await;
            // The presenter may have disconnected.
            let _ = timeout(WRITE_TIMEOUT, socket.send(Message::Close(None))).await;
        })
    };
    Router::new().route("/desk", any(open))
}

/// `unauthenticated` limits the connections that have not sent a token yet.
async fn run_session(
    socket: &mut WebSocket,
    mut presenter: PresenterChannels,
    tokens: &Tokens,
    unauthenticated: &Semaphore,
) -> Option<()> {
    let permit = unauthenticated.try_acquire().ok()?;
    let token = timeout(HELLO_TIMEOUT, socket.recv()).await.ok()??.ok()?;
    if !tokens.verify(Role::Controller, token.to_text().ok()?) {
        return None;
    }
    drop(permit);
    presenter.overview.mark_changed();
    loop {
        let text = tokio::select! {
            changed = presenter.overview.changed() => changed.ok().map(|()| presenter.overview.borrow_and_update().clone())?,
            message = socket.recv() => {
                let Message::Text(command) = message?.ok()? else { continue };
                let (reject, rejection) = oneshot::channel();
                presenter.commands.send((command.to_string(), reject)).await.ok()?;
                let Ok(rejection) = rejection.await else { continue };
                rejection
            }
        };
        timeout(WRITE_TIMEOUT, socket.send(text.into())).await.ok()?.ok()?;
    }
}
