//! Metrics, spans and logs.
//!
//! `metrics` has the one table that feeds both `/metrics` and OTLP. `otlp` sends to a collector, and `logs` writes JSON
//! lines. docs/monitoring.md explains them to operators.

mod logs;
pub(crate) mod metrics;
mod otlp;

#[cfg(test)]
pub(crate) use logs::JsonLines;
pub use logs::init_logs;
pub(crate) use metrics::Meter;
pub use otlp::export;
