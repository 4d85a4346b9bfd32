//! The session client, and the signed requests and replies of Byzantine protocols.
//!
//! [`Client`] runs in the simulator, in browser tabs and in the host of a live cluster. It does no I/O: it takes the time
//! and incoming responses, and returns [`ClientAction`]s. Read `session` first, then [`request`] and [`reply`].

mod action;
mod config;
mod result;
mod session;
#[cfg(test)]
mod tests;

pub use action::{ClientAction, Completion, RequestKind, Submission, sign};
pub use config::{ClientConfig, Routing};
pub use quorumscope_base::client::*;
pub use result::interpret;
pub use session::{Client, ForgedReply, PendingRequest};
