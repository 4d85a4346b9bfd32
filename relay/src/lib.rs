//! The WebSocket relay between browsers and native nodes.
//!
//! The relay groups connections into *rooms*. Within a room, nodes exchange protocol messages and publish records,
//! observers and controllers receive the record stream, and a host executes the controllers' commands. The relay does
//! not parse protocol messages. It may drop or delay them, and notifies the sender of a drop. It also serves the web
//! page.
//!
//! Connections are isolated from each other:
//! - Every queue is bounded. A node or host that stops reading is disconnected. A slow observer loses its backlog
//!   and resumes after a gap (`stream`). The history sent to a late observer is also bounded (`chronicle`).
//! - Each role has a maximum frame size and rate (`limits`).
//! - An invalid frame gets an error code and closes only its own connection (`connection`).
//! - Cross-origin requests and unknown host names are rejected (`guard`).
//!
//! Browser tabs do not trust the relay, so they use the `switch`, which forwards only end-to-end encrypted packets.
//! Read `room` next.

mod built_in;
mod chronicle;
mod clock;
mod connection;
mod desk;
mod embedding;
mod guard;
mod limits;
mod order;
mod page;
mod room;
mod server;
mod story;
mod stream;
mod switch;
mod tls;
mod tokens;

pub use built_in::{BuiltIn, Content};
pub use desk::Desk;
pub use page::Page;
pub use server::{LIVE_PATH, PEER_PATH, Relay, RelayError, Settings};
pub use story::Published;
#[cfg(feature = "nats")]
pub use switch::nats::NatsError;
pub use switch::{Switch, SwitchSettings};
pub use tokens::{RoomSettings, Tokens};
