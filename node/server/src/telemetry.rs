//! Logs as JSON lines. See docs/how-to/monitoring.md for the operator's guide.

mod logs;

pub use logs::init_logs;
#[cfg(test)]
pub(crate) use logs::to_file;
