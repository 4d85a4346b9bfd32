//! Runs an application's state machine on its own thread, so that slow code delays no heartbeat.
//!
//! The machine is built, used and dropped on that thread (`worker`). The event loop sends it the executor's tasks
//! (`replica`), and sees only a `summary`. Reads go straight to the thread, and run between two batches of tasks.
//!
//! The results return in batches of about 10 ms. The servers' built-in state machines run on the event loop instead.

mod lock;
mod replica;
mod summary;
mod worker;

use std::sync::Arc;

pub use lock::MachineLock;
use quorumscope_core::types::LogIndex;
pub(super) use replica::AttachedThread;
use summary::MachineSummary;
use tokio::sync::{oneshot, watch};
use worker::SharedQueues;

use super::{Machine, NodeError, Options, StartError};
use crate::os::lock;

/// The maximum number of queued calls, which is also the driver's limit on pending requests.
const MAX_QUEUED_CALLS: usize = 16_384;

/// The usual stack size of a main thread. Serialization recurses as deeply as the state is nested.
const STACK_BYTES: usize = 8 << 20;

const PANIC_REASON: &str =
    "the state machine's thread panicked; the message is on standard error, and the log is intact";

/// Owns a state machine's thread. Dropping it ends the thread after its current batch or call.
pub struct MachineThread {
    handle: MachineHandle,
}

/// Calls a state machine on its thread. Clones refer to the same machine.
#[derive(Clone)]
pub struct MachineHandle {
    shared: Arc<SharedQueues>,
    /// Closes once the thread has dropped the machine and its lock.
    running: watch::Receiver<()>,
}

/// The reason why a call has no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallError {
    /// Too many calls are queued.
    Overloaded,
    /// The node has stopped, or the thread has panicked.
    Stopped,
}

/// Before the node runs, a call can fail only by a panic.
impl From<CallError> for NodeError {
    fn from(_: CallError) -> Self {
        Self::StateMachine(PANIC_REASON.into())
    }
}

impl MachineThread {
    /// Starts a thread that calls `build`. It releases `lock` after it has dropped the machine.
    pub fn start(lock: MachineLock, build: Box<dyn FnOnce() -> Machine + Send>) -> Result<Self, StartError> {
        let shared = Arc::new(SharedQueues::default());
        let (exited, running) = watch::channel(());
        let handle = MachineHandle { shared: Arc::clone(&shared), running };
        let run = move || {
            worker::run(&shared, build);
            drop(lock);
            drop(exited);
        };
        let builder = std::thread::Builder::new().name("state-machine".into()).stack_size(STACK_BYTES);
        builder.spawn(run).map_err(|error| StartError::Thread(error.kind()))?;
        Ok(Self { handle })
    }

    #[must_use]
    pub fn handle(&self) -> MachineHandle {
        self.handle.clone()
    }

    /// The options of a replica that runs this machine, which must have restored the replica's stored snapshot.
    pub async fn into_options(self) -> Result<Options, CallError> {
        let summary = self.handle.call(|machine, _| machine.with_state(MachineSummary::from_machine(machine))).await?;
        Ok(Options { thread: Some(self), ..Options::new(summary) })
    }
}

impl Drop for MachineThread {
    fn drop(&mut self) {
        self.handle.shared.abandon();
    }
}

impl MachineHandle {
    /// Runs `call` between two batches, with the machine and its applied index. The index is 0 until the node runs.
    ///
    /// Dropping the future discards a call that has not started.
    pub async fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut Machine, LogIndex) -> T + Send + 'static,
    ) -> Result<T, CallError> {
        let (response, result) = oneshot::channel();
        let _queued = self.enqueue(Box::new(move |machine, applied| {
            // The caller may have given up by now.
            drop(response.send(call(machine, applied)));
            None
        }))?;
        result.await.map_err(|_| CallError::Stopped)
    }

    /// Whether the machine is running a batch or a call.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        lock(&self.shared.queues).busy_since.is_some()
    }

    /// Waits until the thread has dropped the machine.
    pub async fn exited(&self) {
        let _ = self.running.clone().changed().await;
    }

    fn enqueue(&self, call: worker::Call) -> Result<QueuedCall<'_>, CallError> {
        let mut queues = lock(&self.shared.queues);
        if queues.is_closed {
            return Err(CallError::Stopped);
        }
        if queues.calls.len() >= MAX_QUEUED_CALLS {
            return Err(CallError::Overloaded);
        }
        let key = queues.push_call(call);
        self.shared.wake_worker(queues);
        Ok(QueuedCall { shared: &self.shared, key })
    }
}

/// Removes a call from the queue when its caller stops waiting.
struct QueuedCall<'a> {
    shared: &'a SharedQueues,
    key: u64,
}

impl Drop for QueuedCall<'_> {
    fn drop(&mut self) {
        let call = lock(&self.shared.queues).calls.remove(&self.key);
        drop(call);
    }
}
