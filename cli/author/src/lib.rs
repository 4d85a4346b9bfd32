//! The commands of an author: `embed`, `figure`, `run`, `lesson` and `challenge`.
//!
//! The executable links this crate, and the npm package runs it in wasm (`bin/quorumscope_command`). So it reaches
//! files and output only through `quorumscope_cli_system`, and uses no threads or clocks.

pub mod challenge;
pub mod embed;
pub mod figure;
pub mod lesson;
mod operator;
pub mod run;
mod scenario;

use quorumscope_cli_common::{failure, input, report};

/// The end of the top-level `--help`.
pub const HELP_FOOTER: &str = "Run `quorumscope help COMMAND` for the options and examples of a command.

Exit codes:
  0  success
  1  an expectation or a property failed
  2  invalid input
  3  environment error, such as a file that cannot be written
  4  undecided: nothing failed, but a check did not run or did not finish";
