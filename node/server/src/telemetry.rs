//! Logs as JSON lines. See docs/how-to/monitoring.md for the operator's guide.

mod logs;

#[cfg(test)]
pub(crate) use logs::file_subscriber;
pub use logs::init_logs;
