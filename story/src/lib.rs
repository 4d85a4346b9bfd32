//! Reads the logs of real clusters and tells who led, when, and why it changed.

mod logs;
mod model;
pub mod report;
pub mod time;
pub mod watch;

pub use logs::{Logs, is_log};
pub use model::{
    Arrow, At, Axis, Cause, Check, Ending, Lane, LaneId, LaneKind, Leadership, Line, LineId, Mark, MarkKind, Offset,
    Span, SpanKind, Story, Value,
};
