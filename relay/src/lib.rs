//! The WebSocket relay between browsers and native nodes.
//!
//! The relay groups connections into *rooms*. Within a room, nodes exchange protocol messages and publish records,
//! observers and controllers receive the record stream, and a host executes the controllers' commands. The relay does
//! not parse protocol messages. It may drop or delay them, and notifies the sender of a drop. It also serves the web
//! page.
//!
//! Connections are isolated from each other:
//! - Every queue is bounded. A node or host that stops reading is disconnected.
//! - All viewers read one compressed `stream`. A slow one skips ahead, and gets the rest later (`viewer`).
//! - Each role has a maximum frame size and rate (`limits`).
//! - An invalid frame gets an error code and closes only its own connection (`connection`).
//! - A connection without a request or a token is closed, and evicted first if the relay is full (`listener`,
//!   `admission`).
//! - Cross-origin requests and unknown host names are rejected (`guard`).
//!
//! Browser tabs do not trust the relay, so they use the `switch`, which forwards only end-to-end encrypted packets.
//! Read `room` next.
//!
//! # Examples
//!
//! Start a relay with one room on a free port. Each role has its own token, which must be long and random.
//!
//! ```no_run
//! use quorumscope_relay::{LIVE_PATH, Relay, RoomSettings, Settings, Tokens};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let tokens = Tokens {
//!     node: std::env::var("NODE_TOKEN")?,
//!     observer: std::env::var("OBSERVER_TOKEN")?,
//!     controller: std::env::var("CONTROLLER_TOKEN")?,
//!     host: std::env::var("HOST_TOKEN")?,
//! };
//! let rooms = vec![RoomSettings { name: "main".into(), tokens }];
//! let settings = Settings { listen: "127.0.0.1:0".parse()?, page: None, allowed_hosts: Vec::new(), rooms };
//! let relay = Relay::bind(settings).await?;
//! println!("observers connect to ws://{}{LIVE_PATH}", relay.address());
//!
//! // The relay shuts down when the given future completes. This one never does.
//! relay.run(std::future::pending()).await?;
//! # Ok(())
//! # }
//! ```

mod admission;
mod analysis;
mod built_in;
mod clock;
mod connection;
mod embedding;
mod guard;
mod limits;
mod listener;
mod merge;
mod page;
mod presenter;
mod publisher;
mod room;
mod server;
mod socket;
mod stream;
mod switch;
mod tokens;
mod viewer;

pub use analysis::PublishedAnalysis;
pub use built_in::{Content, EmbeddedFiles};
pub use page::Page;
pub use presenter::PresenterChannels;
pub use server::{LIVE_PATH, PEER_PATH, Relay, RelayError, Settings};
#[cfg(feature = "nats")]
pub use switch::nats::NatsError;
pub use switch::{Switch, SwitchSettings};
pub use tokens::{RoomSettings, Tokens};
