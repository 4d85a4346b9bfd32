//! JSON interface for the presenter: receives commands and publishes the room overview.

use qrcodegen::{QrCode, QrCodeEcc};
use quorumscope_tabs::host::PresenterCommand;
use quorumscope_tabs::policy::Mode;
use serde_json::json;
use tokio::sync::{mpsc, oneshot, watch};

use crate::host::HostLoop;

/// Capacity of the presenter's command queue. Commands come from mouse clicks, so a small queue is enough.
const COMMAND_QUEUE_CAPACITY: usize = 16;

/// Channels through which the presenter's page controls a host.
#[derive(Debug)]
pub struct Presenter {
    /// The initial invitation link.
    pub link: String,
    /// The latest `quorumscope_tabs::host::Overview` as JSON, extended with `link`, `code`, `round` and `trouble`.
    pub overview: watch::Receiver<String>,
    /// Accepts a `quorumscope_tabs::host::PresenterCommand` as JSON, with a reply channel. If the command is rejected,
    /// the reply is `{"rejected": REASON}`.
    pub commands: mpsc::Sender<(String, oneshot::Sender<String>)>,
    /// The error that currently prevents tabs from joining, if any.
    pub error: watch::Receiver<Option<String>>,
}

pub(super) struct PresenterChannels {
    pub(super) commands: mpsc::Receiver<(String, oneshot::Sender<String>)>,
    overview: watch::Sender<String>,
    error: watch::Sender<Option<String>>,
    /// The most recent invitation link.
    link: String,
    /// The cached QR code of `link`.
    qr_code: Vec<String>,
}

pub(super) fn open(link: String) -> (PresenterChannels, Presenter) {
    let (command_sender, commands) = mpsc::channel(COMMAND_QUEUE_CAPACITY);
    let channels = PresenterChannels {
        commands,
        overview: watch::Sender::new("{}".into()),
        error: watch::Sender::new(None),
        link: String::new(),
        qr_code: Vec::new(),
    };
    let presenter = Presenter {
        link,
        overview: channels.overview.subscribe(),
        commands: command_sender,
        error: channels.error.subscribe(),
    };
    (channels, presenter)
}

/// Encodes `link` as a QR code, one string per row, with `1` for a dark module and `0` for a light one. Returns no rows
/// if the link is too long to encode.
#[must_use]
pub fn qr_code(link: &str) -> Vec<String> {
    let Ok(code) = QrCode::encode_text(link, QrCodeEcc::Low) else { return Vec::new() };
    let encode_row = |y| (0..code.size()).map(|x| if code.get_module(x, y) { '1' } else { '0' }).collect();
    (0..code.size()).map(encode_row).collect()
}

impl HostLoop {
    pub(super) async fn on_presenter_command(&mut self, command: &str, reply: oneshot::Sender<String>) {
        let result = match serde_json::from_str(command) {
            Ok(command) => self.run_presenter_command(command).await,
            Err(_) => Err("The host does not recognize this command. Reload the page.".into()),
        };
        if let Err(rejection) = result {
            // The presenter may have disconnected.
            let _ = reply.send(json!({ "rejected": rejection }).to_string());
        }
        self.publish_overview();
    }

    async fn run_presenter_command(&mut self, command: PresenterCommand) -> Result<(), String> {
        let Some(tab_host) = &mut self.tabs else { return Ok(()) };
        match (command, tab_host.settings.mode) {
            (PresenterCommand::Cut, Mode::Class { .. }) if tab_host.host.overview().is_founding => {
                return Err("The phones are not voters yet. Wait until they are.".into());
            }
            (PresenterCommand::Cut, Mode::Class { .. }) => {
                let sides = tab_host.host.partition_sides();
                self.partition_nodes(&sides, &sides.concat());
            }
            (PresenterCommand::Heal, _) => self.partition_nodes(&[], &[]),
            (PresenterCommand::NewRound, Mode::Class { .. }) => {
                self.begin_round().await.map_err(|error| error.to_string())?
            }
            (command, _) => tab_host.host.on_command(command)?,
        }
        Ok(())
    }

    pub(super) fn publish_overview(&mut self) {
        let Some(tab_host) = &mut self.tabs else { return };
        let overview = tab_host.host.overview();
        let link = tab_host.host.link(&tab_host.settings.public_relay);
        if overview.has_relay && tab_host.unsaved_state.is_none() {
            tab_host.error = None;
        }
        let problem = match tab_host.socket.failure.borrow().as_ref() {
            Some(error) => Some(format!("the relay {} is not responding: {error}", tab_host.settings.relay)),
            None => tab_host.error.clone(),
        };

        let channels = &mut tab_host.presenter;
        if channels.link != link {
            channels.link.clone_from(&link);
            channels.qr_code = qr_code(&link);
        }

        let mut document = json!(overview);
        document["link"] = link.into();
        document["code"] = json!(channels.qr_code);
        document["round"] = format!("{:016x}", self.cluster.id).into();
        document["trouble"] = json!(problem);
        send_if_changed(&channels.overview, document.to_string());
        send_if_changed(&channels.error, problem);
    }
}

/// Stores `value`, and wakes the receivers only if it differs from the current one.
fn send_if_changed<T: PartialEq>(sender: &watch::Sender<T>, value: T) {
    sender.send_if_modified(|current| {
        let has_changed = *current != value;
        *current = value;
        has_changed
    });
}
