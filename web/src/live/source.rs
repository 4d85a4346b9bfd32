//! The source for a live cluster.
//!
//! It connects to the relay over a WebSocket, with the token from the URL that `serve` prints
//! (`#live=ROOM&token=…`). Once admitted, the tab stores the token and the fragment becomes `#live`, so a
//! reload reconnects and a projector does not show the token. Without a token the page does not connect.
//!
//! Records arrive in batches, and each numbered command gets a response. The page offers only the commands that the
//! cluster supports. The wire format is defined in core's `wire` module.

use std::cell::RefCell;
use std::rc::Rc;

use quorumscope_core::types::Time;
use quorumscope_core::wire::{Capability, ClusterInfo, Frame, Hello, Records, Role, StoreKind};
use wasm_bindgen::JsCast as _;
use wasm_bindgen::prelude::*;
use web_sys::{BinaryType, MessageEvent, WebSocket};
use yew::Callback;

use super::backlog::{Backlog, Delivery};
use super::text;
use crate::share::link::{self, Credentials, Target};
use crate::source::{Capabilities, DeliverySizes, Request, Response, Source};
use crate::{js, notice};

/// The relay's WebSocket path for browsers.
const RELAY_PATH: &str = "/live";

/// The fragment that joins the remembered cluster.
const LIVE_FRAGMENT: &str = "#live";

/// The `sessionStorage` key for the fragment with the accepted room and token.
const STORAGE_KEY: &str = "quorumscope.live";

/// The address and the credentials of a live cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attachment {
    /// The relay, as `ws://host/live`.
    pub url: String,
    /// The name of the relay room.
    pub room: String,
    /// The token that authenticates the page as a controller.
    pub token: String,
}

impl Attachment {
    /// Reads `#live=ROOM&token=TOKEN`, or `#live` for what this tab remembers. The relay is the page's own host.
    #[must_use]
    pub fn from_url() -> Option<Self> {
        let Target::Live(credentials) = link::parse(&js::fragment()).target else { return None };
        let stored_credentials = || parse_credentials(&js::tab::load_session(STORAGE_KEY)?);
        let Credentials { room, token } = credentials.or_else(stored_credentials).unwrap_or_default();
        let (host, is_encrypted) = js::host()?;
        let scheme = if is_encrypted { "wss" } else { "ws" };
        Some(Self { url: format!("{scheme}://{host}{RELAY_PATH}"), room, token })
    }

    /// Returns the error message for a failed connection. Empty if the URL names no cluster.
    fn connection_error(&self) -> &'static str {
        match (self.room.as_str(), self.token.as_str()) {
            ("", "") => "",
            (_, "") => text::NO_TOKEN,
            _ => text::NO_RESPONSE,
        }
    }
}

fn parse_credentials(fragment: &str) -> Option<Credentials> {
    if let Target::Live(credentials) = link::parse(fragment).target { credentials } else { None }
}

/// The link to a live cluster in a pasted text, which may be the whole line that `serve` prints.
#[must_use]
pub fn find_pasted_link(text: &str) -> Option<&str> {
    let link = text.split_whitespace().find(|word| word.starts_with("http://") || word.starts_with("https://"))?;
    let fragment = link.get(link.find('#')?..)?;
    let credentials = parse_credentials(fragment)?;
    if credentials.token.is_empty() { None } else { Some(link) }
}

/// The number of every background command. The user's commands count from 1.
const BACKGROUND_COMMAND: u64 = 0;

/// A connection to a live cluster.
pub struct LiveSource {
    socket: Option<WebSocket>,
    state: Rc<RefCell<ConnectionState>>,
    _listeners: Vec<Closure<dyn FnMut(JsValue)>>,
}

#[derive(Default)]
struct ConnectionState {
    /// The number of the user's latest command.
    command_number: u64,
    /// The time up to which the stream is complete.
    known_until: Time,
    backlog: Backlog,
    /// The relay's last error. If the relay then closes the connection, this is the reason.
    last_error: Option<String>,
    /// Whether the relay has accepted the token.
    is_admitted: bool,
}

impl LiveSource {
    /// Connects to the relay. The result is reported through `respond`.
    #[must_use]
    pub fn open(attachment: Attachment, respond: Callback<Response>) -> Self {
        let state = Rc::new(RefCell::new(ConnectionState::default()));
        let socket = if attachment.token.is_empty() { None } else { WebSocket::new(&attachment.url).ok() };
        let Some(socket) = socket else {
            respond.emit(Response::Detached { reason: attachment.connection_error().into() });
            return Self { socket: None, state, _listeners: Vec::new() };
        };
        socket.set_binary_type(BinaryType::Arraybuffer);
        let hello = Frame::Hello(Hello {
            role: Role::Controller,
            room: attachment.room,
            token: attachment.token,
            cluster: None,
        });

        let on_open = {
            let socket = socket.clone();
            Closure::<dyn FnMut(JsValue)>::new(move |_| send_frame(&socket, &hello))
        };
        let on_message = {
            let state = Rc::clone(&state);
            let respond = respond.clone();
            Closure::<dyn FnMut(JsValue)>::new(move |event: JsValue| {
                let bytes = event.dyn_into::<MessageEvent>().ok().map(|event| event.data());
                let Some(bytes) = bytes.filter(|data| data.is_instance_of::<js_sys::ArrayBuffer>()) else { return };
                let bytes = js_sys::Uint8Array::new(&bytes).to_vec();
                match Frame::decode(&bytes) {
                    Ok(frame) => on_frame(frame, bytes.len(), &state, &respond),
                    Err(error) => respond.emit(Response::Failed { reason: error.to_string() }),
                }
            })
        };
        let on_close = {
            let state = Rc::clone(&state);
            Closure::<dyn FnMut(JsValue)>::new(move |_| {
                let mut state = state.borrow_mut();
                let problem = state.last_error.take();
                let is_admitted = state.is_admitted;
                drop(state);
                let reason = match problem {
                    Some(problem) if !is_admitted => {
                        js::tab::remove_session(STORAGE_KEY);
                        text::connection_rejected(&problem)
                    }
                    Some(problem) => problem,
                    None if is_admitted => notice::text::DISCONNECTED.into(),
                    None => text::NO_RESPONSE.into(),
                };
                respond.emit(Response::Detached { reason });
            })
        };

        socket.set_onopen(Some(on_open.as_ref().unchecked_ref()));
        socket.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
        socket.set_onclose(Some(on_close.as_ref().unchecked_ref()));
        Self { socket: Some(socket), state, _listeners: vec![on_open, on_message, on_close] }
    }
}

/// Translates a relay frame into a `Response`.
fn on_frame(frame: Frame, wire_bytes: usize, state: &Rc<RefCell<ConnectionState>>, respond: &Callback<Response>) {
    match frame {
        Frame::Cluster(cluster) => respond.emit(Response::Attached { capabilities: capabilities_of(&cluster) }),
        Frame::Records(Records { at, records, .. }) => {
            let newest = records.iter().map(|record| record.at).max().unwrap_or_default();
            let known_until = at.max(newest).max(state.borrow().known_until);
            state.borrow_mut().known_until = known_until;
            let delivery = state.borrow_mut().backlog.push(records, wire_bytes, known_until, js::now_ms());
            match delivery {
                Delivery::Now => deliver_backlog(state, respond),
                Delivery::After(milliseconds) => {
                    let state = Rc::clone(state);
                    let respond = respond.clone();
                    js::set_timeout(milliseconds, move || deliver_backlog(&state, &respond));
                }
                Delivery::Scheduled => {}
            }
        }
        Frame::Done { number: BACKGROUND_COMMAND, .. } => {}
        Frame::Done { problem: Some(problem), .. } => respond.emit(Response::Rejected { reason: problem.text }),
        Frame::Problem(problem) => {
            state.borrow_mut().last_error = Some(problem.text.clone());
            respond.emit(Response::Rejected { reason: problem.text });
        }
        Frame::Done { problem: None, .. } => {
            respond.emit(Response::Executed { at: state.borrow().known_until, scenario: String::new() });
        }
        Frame::Welcome(_) => {
            state.borrow_mut().is_admitted = true;
            let fragment = js::fragment();
            let route = link::parse(&fragment);
            if matches!(route.target, Target::Live(Some(_))) && js::tab::store_session(STORAGE_KEY, &fragment) {
                js::set_fragment(&link::with_lecture(LIVE_FRAGMENT, route.lecture), false);
            }
        }
        // These are not meant for a controller, so ignore them.
        Frame::Hello(_)
        | Frame::Peer(_)
        | Frame::Request(_)
        | Frame::Read(_)
        | Frame::Signed(_)
        | Frame::Answer(_)
        | Frame::Returned { .. }
        | Frame::Resync { .. }
        | Frame::Command { .. }
        | Frame::Links { .. }
        | Frame::Joined(_)
        | Frame::Left(_) => {}
    }
}

fn deliver_backlog(state: &RefCell<ConnectionState>, respond: &Callback<Response>) {
    let known_until = state.borrow().known_until;
    let (records, wire_bytes) = state.borrow_mut().backlog.take();
    if !records.is_empty() {
        let sizes = DeliverySizes { wire_bytes, heap_bytes: crate::heap::allocated_bytes() };
        respond.emit(Response::Streamed { records, known_until, sizes });
    }
}

fn capabilities_of(cluster: &ClusterInfo) -> Capabilities {
    let supports = |capability| cluster.abilities.contains(&capability);
    Capabilities {
        is_replayable: false,
        propose: supports(Capability::Propose),
        crash: supports(Capability::Crash),
        pause: supports(Capability::Pause) && supports(Capability::Timeout),
        snapshot: supports(Capability::Snapshot),
        network: supports(Capability::Links),
        messages: false,
        transfer: supports(Capability::Transfer),
        reads: supports(Capability::Read),
        members: supports(Capability::Members),
        // Only `serve` can pause nodes, because they run in its process.
        demo_writes: supports(Capability::Pause) && cluster.store == StoreKind::Memory,
    }
}

fn send_frame(socket: &WebSocket, frame: &Frame) {
    // A closing socket reports that with its own event.
    let _ = socket.send_with_u8_array(&frame.encode());
}

impl Source for LiveSource {
    fn request(&mut self, request: Request) {
        match request {
            Request::Execute { command, .. } => {
                let mut state = self.state.borrow_mut();
                state.command_number += 1;
                if let Some(socket) = &self.socket {
                    send_frame(socket, &Frame::Command { number: state.command_number, command });
                }
            }
            Request::Background(command) => {
                if let Some(socket) = &self.socket {
                    send_frame(socket, &Frame::Command { number: BACKGROUND_COMMAND, command });
                }
            }
            // A live cluster cannot be replayed or run ahead.
            Request::Open { .. } | Request::Until(_) | Request::Search(..) | Request::Second { .. } => {}
        }
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities::LIVE
    }
}

impl Drop for LiveSource {
    fn drop(&mut self) {
        if let Some(socket) = &self.socket {
            socket.set_onopen(None);
            socket.set_onmessage(None);
            socket.set_onclose(None);
            // The socket may already be closed.
            let _ = socket.close();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fragment_parses_room_and_token() {
        let parse_credentials = |fragment| parse_credentials(fragment).map(|Credentials { room, token }| (room, token));
        assert_eq!(parse_credentials("#lecture&token=abc&live=main"), Some(("main".into(), "abc".into())));
        assert_eq!(parse_credentials("#live=main&token=abc"), Some(("main".into(), "abc".into())));
        assert_eq!(parse_credentials("#live=main"), Some(("main".into(), String::new())));
        assert_eq!(parse_credentials("#v1.abc"), None);
        assert_eq!(parse_credentials(""), None);
    }

    #[test]
    fn pasted_link_requires_http_room_and_token() {
        let link = "http://127.0.0.1:8080/#live=main&token=abc";
        assert_eq!(find_pasted_link(&format!("live cluster  {link}\n")), Some(link));
        for text in ["", "abc", "http://127.0.0.1:8080/", "http://a/#live=main", "javascript:f()//#live=a&token=b"] {
            assert_eq!(find_pasted_link(text), None, "{text}");
        }
    }

    #[test]
    fn connection_error_distinguishes_missing_token() {
        let error = |Credentials { room, token }| Attachment { url: String::new(), room, token }.connection_error();
        assert_eq!(parse_credentials("#live=x&token=").map(error), Some(text::NO_TOKEN));
        assert_eq!(parse_credentials("#live=x&token=y").map(error), Some(text::NO_RESPONSE));
        assert_eq!(error(Credentials::default()), "");
    }
}
