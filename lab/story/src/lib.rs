//! Reconstructs the leadership history of real clusters: which member led, when, and why the leader changed.
//!
//! [`Logs`] parses server logs into a [`Story`], and [`watch`] parses the status responses of live servers. [`import`]
//! detects a file's format and also reads traces, histories and counterexamples. [`journal`] checks a run of a user's
//! own program. [`report`] renders a story as text.

pub mod import;
mod logs;
mod model;
pub mod report;
pub mod time;
pub mod watch;

pub use import::journal;
pub use logs::{Logs, is_log};
pub use model::{
    Arrow, At, Axis, Cause, Check, Ending, Fact, Lane, LaneId, LaneKind, Leaderless, Leadership, Line, LineId, Mark,
    MarkKind, Offset, Span, SpanKind, Story, Value,
};
