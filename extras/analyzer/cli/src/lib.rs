//! The commands that analyze other systems: `analyze`, `watch` and `trace convert`.
//!
//! The feature `analyzer` of `quorumscope` adds them.

pub mod analyze;
pub mod convert;
mod input;
mod page;
mod source;
mod time;
pub mod watch;

use quorumscope_analysis::Analysis;
use quorumscope_cli_common::failure::Failure;

fn to_json(analysis: &Analysis) -> Result<String, Failure> {
    let text = serde_json::to_string(analysis).map_err(|error| Failure::environment(error.to_string()))?;
    Ok(text + "\n")
}
