//! Reads the logs of real clusters and tells who led, when, and why it changed.

mod model;

pub use model::{
    Arrow, At, Axis, Cause, Check, Ending, Lane, LaneId, LaneKind, Leadership, Line, LineId, Mark, MarkKind, Offset,
    Span, SpanKind, Story, Value,
};
