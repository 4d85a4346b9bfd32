//! Reads the logs of real clusters and tells who led, when, and why it changed.
//!
//! [`Logs`] reads the logs of servers into a [`Story`], and [`watch`] reads the answers of live servers. [`import`] tells a
//! file's format, and reads traces, histories and counterexamples too. [`journal`] checks a run of a user's own program.
//! [`report`] writes a story as text.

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
