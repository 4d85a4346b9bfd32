//! The lock that keeps two instances of a node's state machine from running at once.
//!
//! A thread cannot be killed, so application code may outlive its node and the store's lock.

use std::fs::{File, TryLockError};
use std::path::Path;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::runtime::NodeError;
use crate::storage::store::StoreError;

const FILE_NAME: &str = "machine.lock";

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// An exclusive lock on an empty file in the data directory.
#[derive(Debug)]
pub struct MachineLock(File);

impl MachineLock {
    /// Waits at most `timeout` until the previous state machine of the data directory `dir` has been dropped.
    pub async fn acquire(dir: &Path, timeout: Duration) -> Result<Self, NodeError> {
        let start = Instant::now();
        loop {
            match Self::try_acquire(dir) {
                Err(NodeError::StillRunning(_)) if start.elapsed() < timeout => sleep(POLL_INTERVAL).await,
                result => return result,
            }
        }
    }

    /// Like [`Self::acquire`], without waiting.
    pub fn try_acquire(dir: &Path) -> Result<Self, NodeError> {
        let path = dir.join(FILE_NAME);
        let lock_error = |error| StoreError::Io(format!("locking {}: {error}", path.display()));
        let file = File::options().create(true).append(true).open(&path).map_err(lock_error)?;
        match file.try_lock() {
            Ok(()) => Ok(Self(file)),
            Err(TryLockError::WouldBlock) => Err(NodeError::StillRunning(dir.into())),
            Err(TryLockError::Error(error)) => Err(lock_error(error).into()),
        }
    }
}

/// Unlocks explicitly, because a child process shares the descriptor between fork and exec.
impl Drop for MachineLock {
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}
