//! The presenter's wishes and the overview, as JSON.

use qrcodegen::{QrCode, QrCodeEcc};
use quorumscope_live::host::Wish;
use quorumscope_live::policy::Mode;
use serde_json::json;
use tokio::sync::{mpsc, oneshot, watch};

use crate::server::host::Owner;

/// People click no faster.
const WISH_QUEUE: usize = 16;

/// The ends of a host that a presenter talks to.
#[derive(Debug)]
pub struct Presenter {
    /// The first invitation.
    pub link: String,
    /// `quorumscope_live::host::Overview`, with `link`, `code`, `round` and `trouble`.
    pub overview: watch::Receiver<String>,
    /// Each takes a `quorumscope_live::host::Wish`. A refusal comes back as `{"refused": SENTENCE}`.
    pub wishes: mpsc::Sender<(String, oneshot::Sender<String>)>,
    /// Why tabs cannot join, if they cannot.
    pub trouble: watch::Receiver<Option<String>>,
}

pub(super) struct Desk {
    pub(super) wishes: mpsc::Receiver<(String, oneshot::Sender<String>)>,
    overview: watch::Sender<String>,
    trouble: watch::Sender<Option<String>>,
    /// The last link and its code.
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

/// The rows of a link's QR code, with `1` for a dark module. Empty if the link is too long for any code.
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
            Err(_) => Err("The host does not know this wish. Load the page again.".into()),
        };
        if let Err(refusal) = done {
            // The presenter may be gone.
            let _ = refuse.send(json!({ "refused": refusal }).to_string());
        }
        self.show_overview();
    }

    async fn grant_wish(&mut self, wish: Wish) -> Result<(), String> {
        let Some(hosted) = &mut self.tabs else { return Ok(()) };
        match (wish, hosted.settings.mode) {
            (Wish::Cut, Mode::Class { .. }) if hosted.host.overview().is_founding => {
                return Err("The phones hold no seats yet. Wait until they do.".into());
            }
            (Wish::Cut, Mode::Class { .. }) => {
                let sides = hosted.host.sides();
                self.cut_into(&sides, &sides.concat());
            }
            (Wish::Heal, _) => self.cut_into(&[], &[]),
            (Wish::NewRound, Mode::Class { .. }) => self.begin_round().await.map_err(|error| error.to_string())?,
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
        let unreached = |error| format!("the relay {} does not answer: {error}", hosted.settings.relay);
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
