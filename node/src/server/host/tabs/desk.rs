//! JSON interface for the presenter: receives commands and publishes the room overview.

use qrcodegen::{QrCode, QrCodeEcc};
use quorumscope_live::host::PresenterCommand;
use quorumscope_live::policy::Mode;
use serde_json::json;
use tokio::sync::{mpsc, oneshot, watch};

use crate::server::host::Owner;

/// Capacity of the presenter's command queue. Commands come from mouse clicks, so a small queue is enough.
const WISH_QUEUE: usize = 16;

/// Channels through which the presenter's page controls a host.
#[derive(Debug)]
pub struct Presenter {
    /// The initial invitation link.
    pub link: String,
    /// The latest `quorumscope_live::host::Overview` as JSON, extended with `link`, `code`, `round` and `trouble`.
    pub overview: watch::Receiver<String>,
    /// Accepts a `quorumscope_live::host::PresenterCommand` as JSON, with a reply channel. If the command is rejected, the reply is
    /// `{"refused": REASON}`.
    pub wishes: mpsc::Sender<(String, oneshot::Sender<String>)>,
    /// The error that currently prevents tabs from joining, if any.
    pub trouble: watch::Receiver<Option<String>>,
}

pub(super) struct Desk {
    pub(super) wishes: mpsc::Receiver<(String, oneshot::Sender<String>)>,
    overview: watch::Sender<String>,
    trouble: watch::Sender<Option<String>>,
    /// The most recent invitation link and its cached QR code.
    code: (String, Vec<String>),
}

pub(super) fn open(link: String) -> (Desk, Presenter) {
    let (wish, wishes) = mpsc::channel(WISH_QUEUE);
    let desk = Desk {
        wishes,
        overview: watch::Sender::new("{}".into()),
        trouble: watch::Sender::new(None),
        code: Default::default(),
    };
    let presenter =
        Presenter { link, overview: desk.overview.subscribe(), wishes: wish, trouble: desk.trouble.subscribe() };
    (desk, presenter)
}

/// Encodes `link` as a QR code, one string per row, with `1` for a dark module and `0` for a light one. Returns no rows
/// if the link is too long to encode.
#[must_use]
pub fn qr_code(link: &str) -> Vec<String> {
    let Ok(code) = QrCode::encode_text(link, QrCodeEcc::Low) else { return Vec::new() };
    let row = |y| (0..code.size()).map(|x| if code.get_module(x, y) { '1' } else { '0' }).collect();
    (0..code.size()).map(row).collect()
}

impl Owner {
    pub(super) async fn on_wish(&mut self, wish: &str, refuse: oneshot::Sender<String>) {
        let done = match serde_json::from_str(wish) {
            Ok(wish) => self.grant_wish(wish).await,
            Err(_) => Err("The host does not recognize this command. Reload the page.".into()),
        };
        if let Err(refusal) = done {
            // The presenter may have disconnected.
            let _ = refuse.send(json!({ "refused": refusal }).to_string());
        }
        self.show_overview();
    }

    async fn grant_wish(&mut self, wish: PresenterCommand) -> Result<(), String> {
        let Some(hosted) = &mut self.tabs else { return Ok(()) };
        match (wish, hosted.settings.mode) {
            (PresenterCommand::Cut, Mode::Class { .. }) if hosted.host.overview().is_founding => {
                return Err("The phones are not voters yet. Wait until they are.".into());
            }
            (PresenterCommand::Cut, Mode::Class { .. }) => {
                let sides = hosted.host.sides();
                self.cut_into(&sides, &sides.concat());
            }
            (PresenterCommand::Heal, _) => self.cut_into(&[], &[]),
            (PresenterCommand::NewRound, Mode::Class { .. }) => {
                self.begin_round().await.map_err(|error| error.to_string())?
            }
            (wish, _) => hosted.host.wish(wish)?,
        }
        Ok(())
    }

    pub(super) fn show_overview(&mut self) {
        let Some(hosted) = &mut self.tabs else { return };
        let (overview, link) = (hosted.host.overview(), hosted.host.invitation().link(&hosted.settings.public_relay));
        if overview.has_relay && hosted.unwritten.is_none() {
            hosted.trouble = None;
        }
        let unreached = |error| format!("the relay {} is not responding: {error}", hosted.settings.relay);
        let trouble = hosted.socket.failure.borrow().as_ref().map(unreached).or_else(|| hosted.trouble.clone());
        let desk = &mut hosted.desk;
        if desk.code.0 != link {
            desk.code = (link.clone(), qr_code(&link));
        }
        let mut whole = json!(overview);
        (whole["link"], whole["code"]) = (link.into(), json!(desk.code.1));
        (whole["round"], whole["trouble"]) = (format!("{:016x}", self.cluster.id).into(), json!(trouble));
        let text = whole.to_string();
        desk.overview.send_if_modified(|known| std::mem::replace(known, text) != *known);
        desk.trouble.send_if_modified(|known| std::mem::replace(known, trouble) != *known);
    }
}
