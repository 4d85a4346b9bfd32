//! The presenter's connection to the host of tabs.
//!
//! It carries JSON as text. The first message is the controller's token. The relay then sends each new overview, and
//! passes each wish to the host. It reads neither.

use axum::Router;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::routing::any;
use quorumscope_core::wire::{MAX_REQUEST_BYTES, Role};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;

use crate::limits::{HELLO_WITHIN, WRITE_WITHIN};
use crate::tokens::Tokens;

/// The ends of the host that a presenter's page talks to.
#[derive(Clone, Debug)]
pub struct Desk {
    /// The room's state.
    pub overview: watch::Receiver<String>,
    /// Wishes, each with the way back for a refusal.
    pub wishes: mpsc::Sender<(String, oneshot::Sender<String>)>,
}

/// The desk of a server without tabs. It closes each connection. A missing one would be an error in the browser.
impl Default for Desk {
    fn default() -> Self {
        Self { overview: watch::channel("{}".into()).1, wishes: mpsc::channel(1).0 }
    }
}

pub(crate) fn route(desk: Desk, tokens: Tokens) -> Router {
    let open = async move |upgrade: WebSocketUpgrade| {
        let upgrade = upgrade.max_message_size(MAX_REQUEST_BYTES).max_frame_size(MAX_REQUEST_BYTES);
        upgrade.on_upgrade(async move |mut socket| {
            converse(&mut socket, desk, &tokens).await;
            // The presenter may be gone.
            let _ = timeout(WRITE_WITHIN, socket.send(Message::Close(None))).await;
        })
    };
    Router::new().route("/desk", any(open))
}

async fn converse(socket: &mut WebSocket, mut desk: Desk, tokens: &Tokens) -> Option<()> {
    let token = timeout(HELLO_WITHIN, socket.recv()).await.ok()??.ok()?;
    if !tokens.admit(Role::Controller, token.to_text().ok()?) {
        return None;
    }
    desk.overview.mark_changed();
    loop {
        let text = tokio::select! {
            changed = desk.overview.changed() => changed.ok().map(|()| desk.overview.borrow_and_update().clone())?,
            message = socket.recv() => {
                let Message::Text(wish) = message?.ok()? else { continue };
                let (refuse, refusal) = oneshot::channel();
                desk.wishes.send((wish.to_string(), refuse)).await.ok()?;
                let Ok(refusal) = refusal.await else { continue };
                refusal
            }
        };
        timeout(WRITE_WITHIN, socket.send(text.into())).await.ok()?.ok()?;
    }
}
