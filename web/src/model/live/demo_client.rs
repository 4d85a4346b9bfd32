//! The client that keeps a teaching cluster busy. It writes whenever the view has nothing else to show.

use quorumscope_core::machine::kv::Operation;
use quorumscope_core::record::{ClientOperation, Command};

/// The only key that the client writes. The request form starts with another one.
const KEY: &str = "tick";

/// How long the view is idle before the next write, in milliseconds.
const IDLE_BEFORE_WRITE_MS: f64 = 1_200.0;

#[derive(Default)]
pub(super) struct DemoClient {
    pub(super) is_stopped: bool,
    idle_ms: f64,
    write_count: u64,
}

impl DemoClient {
    /// Lets `elapsed_ms` pass, and returns the next write if it is due.
    pub(super) fn poll(&mut self, is_idle: bool, elapsed_ms: f64) -> Option<Command> {
        if !is_idle || self.is_stopped {
            self.idle_ms = 0.0;
            return None;
        }
        self.idle_ms += elapsed_ms;
        if self.idle_ms < IDLE_BEFORE_WRITE_MS {
            return None;
        }

        self.idle_ms = 0.0;
        self.write_count += 1;
        let operation = Operation::Set { key: KEY.into(), value: self.write_count.to_string() };
        Some(Command::Propose { to: None, operation: operation.encode() })
    }
}

/// Whether `operation` is a write of this client.
pub(super) fn is_demo_write(operation: &ClientOperation) -> bool {
    matches!(operation.as_kv(), Some(Operation::Set { key, .. }) if key == KEY)
}
