//! The commands that a Cargo feature adds, and their placeholders in a build without that feature.
//!
//! Their code is in `extras/`. A placeholder is hidden from the help, accepts any arguments, and fails with
//! [`missing`].

#[cfg(feature = "analyzer")]
pub use quorumscope_analysis_cli::{analyze, convert, watch};
#[cfg(feature = "federation")]
pub use quorumscope_federation_cli::{agent, federation, shards};
use quorumscope_server::config::NodeConfig;
#[cfg(feature = "tester")]
pub use quorumscope_tester_cli as test;

use crate::failure::Failure;

/// Defines the module of a command if its feature is off.
macro_rules! placeholder {
    ($module:ident, $command:literal, $feature:literal) => {
        #[cfg(not(feature = $feature))]
        pub mod $module {
            use std::process::ExitCode;

            use crate::failure::Failure;

            const SUBJECT: &str = concat!("the command `", $command, "`");

            #[derive(Debug, clap::Args)]
            #[command(hide = true, about = super::missing(SUBJECT, $feature).to_string())]
            #[command(disable_help_flag = true)]
            #[command(arg = clap::Arg::new("ARGUMENTS").num_args(..).allow_hyphen_values(true).hide(true))]
            pub struct Arguments {}

            pub fn run(_: &Arguments) -> Result<ExitCode, Failure> {
                Err(super::missing(SUBJECT, $feature))
            }
        }
    };
}

placeholder!(analyze, "analyze", "analyzer");
placeholder!(convert, "trace convert", "analyzer");
placeholder!(watch, "watch", "analyzer");
placeholder!(agent, "agent", "federation");
placeholder!(federation, "federation", "federation");
placeholder!(shards, "shards", "federation");
placeholder!(test, "test", "tester");

/// Returns the error for a command, an option or a configuration that needs a feature which this build lacks.
pub fn missing(subject: &str, feature: &str) -> Failure {
    Failure::input(format!(
        "{subject} needs the Cargo feature `{feature}`, which this executable lacks; \
         rebuild it with `--features {feature}`, or install all extras with `cargo xtask install`"
    ))
}

/// Returns whether the node belongs to a federation or a sharded cluster.
pub fn has_groups(config: &NodeConfig) -> bool {
    config.cluster.agents.is_some() || config.cluster.shards.is_some()
}

/// Fails if this build cannot run the node.
pub fn check_node(config: &NodeConfig) -> Result<(), Failure> {
    if has_groups(config) && !cfg!(feature = "federation") {
        return Err(missing("a node of a federation or of a sharded cluster", "federation"));
    }
    Ok(())
}
