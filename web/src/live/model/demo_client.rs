//! The client that keeps a teaching cluster busy. It writes whenever the view has nothing else to show.

use quorumscope_core::machine::kv::Operation;
use quorumscope_core::record::{ClientOperation, Command};
use quorumscope_core::types::NodeId;
use quorumscope_lab::state::Liveness;
use quorumscope_view::View;

/// The only key that the client writes. The request form starts with another one.
const KEY: &str = "tick";

/// How long the view is idle before the next write, in milliseconds.
const IDLE_BEFORE_WRITE_MS: f64 = 1_200.0;

#[derive(Default)]
pub(super) struct DemoClient {
    /// Whether the user has switched the writes on or off. `None` until they do.
    user_choice: Option<bool>,
    idle_ms: f64,
    write_count: u64,
}

impl DemoClient {
    /// Whether the client writes to the cluster in `view`. By default it gives way to the clients of open browser tabs.
    pub(crate) fn is_on(&self, view: &View) -> bool {
        // A tab that has closed stays in the roster.
        let is_closed = |tab: &NodeId| view.nodes.get(tab).is_some_and(|node| node.liveness == Liveness::Crashed);
        self.user_choice.unwrap_or_else(|| view.tabs.roster.tabs.iter().all(|(tab, _)| is_closed(tab)))
    }

    pub(super) fn toggle(&mut self, view: &View) {
        self.user_choice = Some(!self.is_on(view));
    }

    /// Lets `elapsed_ms` pass, and returns the next write if it is due.
    pub(super) fn poll(&mut self, may_write: bool, elapsed_ms: f64) -> Option<Command> {
        if !may_write {
            self.idle_ms = 0.0;
            return None;
        }
        self.idle_ms += elapsed_ms;
        if self.idle_ms < IDLE_BEFORE_WRITE_MS { None } else { Some(self.next_write()) }
    }

    pub(super) fn next_write(&mut self) -> Command {
        self.idle_ms = 0.0;
        self.write_count += 1;
        let operation = Operation::Set { key: KEY.into(), value: self.write_count.to_string() };
        Command::Propose { to: None, operation: operation.encode() }
    }
}

/// Whether `operation` is a write of this client.
pub(super) fn is_demo_write(operation: &ClientOperation) -> bool {
    matches!(operation.as_kv(), Some(Operation::Set { key, .. }) if key == KEY)
}
