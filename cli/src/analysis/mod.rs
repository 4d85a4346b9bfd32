//! The commands that analyze other systems: `analyze`, `watch` and `trace convert`.

pub mod analyze;
pub mod convert;
mod input;
mod page;
mod source;
mod time;
pub mod watch;

use quorumscope_analysis::Analysis;

use crate::failure::Failure;

fn json(analysis: &Analysis) -> Result<String, Failure> {
    let text = serde_json::to_string(analysis).map_err(|error| Failure::environment(error.to_string()))?;
    Ok(text + "\n")
}

/// Runs `work` on a new single-threaded runtime. Does not wait for DNS lookups that are still pending at the end.
pub fn block_on<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Failure::environment(format!("cannot start the event loop: {error}")))?;
    let result = runtime.block_on(work);
    runtime.shutdown_background();
    result
}
