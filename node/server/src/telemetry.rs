//! Metrics and logs.
//!
//! `metrics` defines the metrics that are exported through both `/metrics` and OTLP. `logs` writes JSON lines. See
//! docs/how-to/monitoring.md for the operator's guide.

mod logs;
pub(crate) mod metrics;

pub use logs::init_logs;
#[cfg(test)]
pub(crate) use logs::to_file;
pub(crate) use metrics::Meter;
