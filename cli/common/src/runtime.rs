//! Runs an asynchronous command to completion.

use tokio::runtime::Builder;

use crate::failure::Failure;

/// Runs `work` on a new single-threaded runtime. Does not wait for DNS lookups that are still pending at the end.
pub fn block_on<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    block_on_with(Builder::new_current_thread(), work)
}

/// Like [`block_on`], on the kind of runtime that `builder` selects.
pub fn block_on_with<T>(mut builder: Builder, work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = builder.enable_all().build();
    let runtime = runtime.map_err(|error| Failure::environment(format!("cannot start the runtime: {error}")))?;
    let result = runtime.block_on(work);
    runtime.shutdown_background();
    result
}
