//! Reconstructs the leadership history of real clusters: which member led, when, and why the leader changed.
//!
//! [`LogReader`] parses server logs into an [`Analysis`], and [`watch`] parses the status responses of live servers.
//! [`import`] detects a file's format and also reads traces, histories and counterexamples. [`journal`] checks a run of
//! a user's own program. [`report`] renders an analysis as text.
//!
//! # Examples
//!
//! Find the leader and its term in the log of an etcd member.
//!
//! ```
//! use quorumscope_analysis::LogReader;
//!
//! let log = r#"{"level":"info","ts":"2026-01-05T10:00:00.000Z","msg":"a1 became pre-candidate at term 4"}
//! {"level":"info","ts":"2026-01-05T10:00:00.010Z","msg":"a1 became candidate at term 5"}
//! {"level":"info","ts":"2026-01-05T10:00:00.020Z","msg":"a1 became leader at term 5"}
//! "#;
//! let mut reader = LogReader::default();
//! reader.begin_file("etcd.log");
//! reader.push(log.as_bytes());
//! let analysis = reader.finish();
//!
//! let leadership = analysis.leaders.last().expect("the log contains an election");
//! assert_eq!(leadership.term, Some(5));
//! assert_eq!(analysis.lanes[leadership.leader.0 as usize].name, "a1");
//! ```

pub mod import;
mod logs;
mod model;
pub mod report;
pub mod time;
pub mod watch;

pub use import::journal;
pub use logs::{LogReader, is_log};
pub use model::{
    Analysis, Arrow, Axis, Cause, Check, Ending, Fact, Impairment, Lane, LaneId, LaneKind, Leaderless, Leadership,
    Level, Line, LineId, Mark, MarkKind, Offset, Span, SpanKind, Timestamp, Value, Warning,
};
