//! JSON interface for the presenter: receives commands and publishes the room overview.

use qrcodegen::{QrCode, QrCodeEcc};
use quorumscope_live::host::PresenterCommand;
use quorumscope_live::policy::Mode;
use serde_json::json;
use tokio::sync::{mpsc, oneshot, watch};

use crate::host::HostLoop;

/// Capacity of the presenter's command queue. Commands come from mouse clicks, so a small queue is enough.
const COMMAND_QUEUE: usize = 16;

/// Channels through which the presenter's page controls a host.
#[derive(Debug)]
pub struct Presenter {
    /// The initial invitation link.
    pub link: String,
    /// The latest `quorumscope_live::host::Overview` as JSON, extended with `link`, `code`, `round` and `trouble`.
    pub overview: watch::Receiver<String>,
    /// Accepts a `quorumscope_live::host::PresenterCommand` as JSON, with a reply channel. If the command is rejected,
    /// the reply is `{"rejected": REASON}`.
    pub commands: mpsc::Sender<(String, oneshot::Sender<String>)>,
    /// The error that currently prevents tabs from joining, if any.
    pub error: watch::Receiver<Option<String>>,
}

pub(super) struct PresenterChannels {
    pub(super) commands: mpsc::Receiver<(String, oneshot::Sender<String>)>,
    overview: watch::Sender<String>,
    error: watch::Sender<Option<String>>,
    /// The most recent invitation link and its cached QR code.
    code: (String, Vec<String>),
}

pub(super) fn open(link: String) -> (PresenterChannels, Presenter) {
    let (command, commands) = mpsc::channel(COMMAND_QUEUE);
    let channels = PresenterChannels {
        commands,
        overview: watch::Sender::new("{}".into()),
        error: watch::Sender::new(None),
        code: Default::default(),
    };
    let presenter = Presenter {
        link,
        overview: channels.overview.subscribe(),
        commands: command,
        error: channels.error.subscribe(),
    };
    (channels, presenter)
}

/// Encodes `link` as a QR code, one string per row, with `1` for a dark module and `0` for a light one. Returns no rows
/// if the link is too long to encode.
#[must_use]
pub fn qr_code(link: &str) -> Vec<String> {
    let Ok(code) = QrCode::encode_text(link, QrCodeEcc::Low) else { return Vec::new() };
    let row = |y| (0..code.size()).map(|x| if code.get_module(x, y) { '1' } else { '0' }).collect();
    (0..code.size()).map(row).collect()
}

impl HostLoop {
    pub(super) async fn on_presenter_command(&mut self, command: &str, reject: oneshot::Sender<String>) {
        let done = match serde_json::from_str(command) {
            Ok(command) => self.run_presenter_command(command).await,
            Err(_) => Err("The host does not recognize this command. Reload the page.".into()),
        };
        if let Err(rejection) = done {
            // The presenter may have disconnected.
            let _ = reject.send(json!({ "rejected": rejection }).to_string());
        }
        self.publish_overview();
    }

    async fn run_presenter_command(&mut self, command: PresenterCommand) -> Result<(), String> {
        let Some(hosted) = &mut self.tabs else { return Ok(()) };
        match (command, hosted.settings.mode) {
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
            (command, _) => hosted.host.on_command(command)?,
        }
        Ok(())
    }

    pub(super) fn publish_overview(&mut self) {
        let Some(hosted) = &mut self.tabs else { return };
        let (overview, link) = (hosted.host.overview(), hosted.host.link(&hosted.settings.public_relay));
        if overview.has_relay && hosted.unwritten.is_none() {
            hosted.error = None;
        }
        let unreached = |error| format!("the relay {} is not responding: {error}", hosted.settings.relay);
        let problem = hosted.socket.failure.borrow().as_ref().map(unreached).or_else(|| hosted.error.clone());
        let channels = &mut hosted.presenter;
        if channels.code.0 != link {
            channels.code = (link.clone(), qr_code(&link));
        }
        let mut whole = json!(overview);
        (whole["link"], whole["code"]) = (link.into(), json!(channels.code.1));
        (whole["round"], whole["trouble"]) = (format!("{:016x}", self.cluster.id).into(), json!(problem));
        let text = whole.to_string();
        channels.overview.send_if_modified(|known| std::mem::replace(known, text) != *known);
        channels.error.send_if_modified(|known| std::mem::replace(known, problem) != *known);
    }
}
