//! Metrics and logs.
//!
//! `metrics` has the one table that feeds both `/metrics` and OTLP. `logs` writes JSON lines. docs/monitoring.md
//! explains them to operators.

mod logs;
pub(crate) mod metrics;

pub use logs::init_logs;
#[cfg(test)]
pub(crate) use logs::to_file;
pub(crate) use metrics::Meter;
