//! The WebSocket relay between browsers and native nodes.
//!
//! The relay keeps *rooms*. Nodes exchange the protocol's messages through their room and publish records; observers
//! and controllers receive the stream of records; a host executes the controllers' commands. The relay does not parse
//! protocol messages. It can drop or delay them, and tells the sender when it does. It also serves the built
//! page.
//!
//! One connection cannot harm the others:
//! - Every queue is bounded. The relay disconnects a node or host that stops reading. A slow observer loses its backlog
//!   and resumes after a gap (`stream`). The past that a late observer gets is bounded too (`chronicle`).
//! - Each role has a maximum frame size and rate (`limits`).
//! - An invalid frame gets an error code and closes only its own connection (`connection`).
//! - The relay refuses foreign origins and host names (`guard`).
//!
//! Browser tabs do not trust a relay, so they use the `switch`, which carries only sealed packets. Read `room` next.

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
