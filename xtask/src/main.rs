//! Tasks that build, test, serve and install the project.
//!
//! `cargo xtask page` builds the page, `./run` serves it with live nodes, and `./test` runs the tests. Read next:
//! `gate.rs` for the test steps, `page.rs` for the web assets.

mod bindgen;
mod declarations;
mod dist;
mod element;
mod events;
mod features;
mod gate;
mod handlers;
mod install;
mod licences;
mod load;
mod native;
mod package;
mod page;
mod paths;
mod peers;
#[cfg(feature = "run")]
mod run;
mod site;
mod size;
mod template;
mod tools;

use anyhow::Result;
use clap::{Parser, Subcommand};
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

#[derive(Parser)]
#[command(name = "cargo xtask", about = "Build, test and serve Quorumscope")]
struct Cli {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Build the page into dist/
    Page {
        /// Make a development build: faster to compile, but larger and slower
        #[arg(long)]
        dev: bool,
        /// Build into this directory instead. Its contents are replaced
        #[arg(long, hide = true)]
        out: Option<PathBuf>,
        /// Build only the laboratory
        #[arg(long, hide = true)]
        laboratory: bool,
        #[arg(long, hide = true, default_value = "all")]
        pages: page::Pages,
    },
    /// Build the npm package into target/package/
    Package,
    /// Build the page into dist/ and the documentation site into dist/docs/
    Docs,
    /// Build the documentation site only, using the existing binary
    #[command(hide = true)]
    DocsInto { out: PathBuf },
    /// Install the executable, with the page and the documentation embedded
    Install(install::Install),
    /// Build a release into target/dist/: the executable with the page embedded, the npm tarball, the site, checksums
    Dist,
    /// Test the npm package in site generators, frameworks, runtimes and bundlers
    EmbedMatrix {
        /// Rows of docs/reference/embed-matrix.md to run (default: all)
        names: Vec<String>,
    },
    /// Measure simulated events per second: native, and the npm package under Node and in Chromium
    BenchEvents {
        /// Number of heavy seeds
        #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..))]
        seeds: u64,
        /// Number of rounds
        #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
        rounds: u32,
        /// Compare with this older commit instead. Both run natively, with the older commit's seeds
        #[arg(long, value_name = "COMMIT")]
        against: Option<String>,
    },
    /// Measure the load times of the page and of a figure on a slow link, compared with an older commit
    BenchLoad {
        /// The commit to compare with
        #[arg(long, value_name = "COMMIT")]
        against: String,
        /// Number of visits per page
        #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
        rounds: u32,
    },
    /// Measure a recorded run in `run` and in Chromium, compared with an older build; `-- --help` lists the options
    BenchRecording {
        /// Arguments for extras/bench/node/recording.mjs
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Measure commits per second against other Raft crates, or the cost of a commit as the cluster grows (`nodes`)
    BenchPeers {
        /// Arguments for the benchmark (default: all crates with 3 and 5 nodes, 16 and 256 bytes)
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Measure the cost of a commit in wasm (Node), relative to native
    BenchPeersWasm {
        /// Number of rounds
        #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
        rounds: u32,
    },
    /// Measure native nodes against etcd or another build on this disk; `-- --help` lists the options
    BenchNode {
        /// Arguments for the benchmark
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Measure recovery, migration and placements of a native federation; `-- --help` lists the options
    BenchFederation {
        /// Arguments for the benchmark
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Measure catch-up and large writes on slow links, compared with etcd; `-- --help` lists the options
    BenchLinks {
        /// Arguments for extras/bench/node/slow-links/main.mjs
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Measure how fast `analyze` reads 1 GB of logs, compared with jq; `-- --help` lists the options
    BenchLogs {
        /// Arguments for extras/analyzer/bench/speed.mjs
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Inject faults into real etcd and check the causes that `analyze` reports; `-- --help` lists the options
    EtcdCauses {
        /// Arguments for extras/analyzer/bench/causes.mjs
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Check recorded Raft runs against a TLA+ specification; `-- --help` lists the options
    ValidateTraces {
        /// Arguments for tests/tla/validate.mjs
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Run native nodes under faults and check the client histories: [--minutes 20] [--seed N] [--protocol P]
    Chaos {
        /// Arguments for the chaos program
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Run each kind of cluster against each fault, and write the results into docs/reference/faults.md
    Faults(native::Faults),
    /// Build the laboratory and serve it, with native nodes behind it
    #[cfg(feature = "run")]
    #[command(disable_help_flag = true)]
    Run {
        /// The gate tests `./run` without the extras' modules
        #[arg(long, hide = true, default_value = "all")]
        pages: page::Pages,
        /// Arguments for `./run`
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        serve: Vec<OsString>,
    },
    /// Run suites of tests, or single steps
    Test {
        /// `all`, `extras`, `nightly`, or the name of a step
        #[arg(required = true)]
        steps: Vec<String>,
    },
    /// Run one step of `test` in this process
    #[command(hide = true)]
    Step { name: String },
    /// Run a command in its own session, and print the CPU time of all its descendants
    #[command(hide = true)]
    Supervise {
        #[arg(long, default_value_t = 0)]
        nice: u8,
        #[arg(required = true, last = true)]
        command: Vec<OsString>,
    },
}

fn main() -> ExitCode {
    match start(Cli::parse().task) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn start(task: Task) -> Result<ExitCode> {
    match task {
        Task::Page { dev, out, laboratory, pages } => {
            let build = if dev { page::Build::Dev } else { page::Build::Release };
            let out = out.unwrap_or_else(paths::dist);
            if laboratory {
                page::build_laboratory(build, &out)?;
            } else {
                page::build_into(build, pages, &out)?;
            }
        }
        Task::Package => package::build(package::Profile::Release)?,
        Task::Docs => site::build_with_page()?,
        Task::DocsInto { out } => site::build_with_binary(&out)?,
        Task::Install(install) => install.run()?,
        Task::Dist => dist::build()?,
        Task::EmbedMatrix { names } => package::test_embed_matrix(&names)?,
        Task::BenchEvents { seeds, rounds, against: Some(commit) } => {
            events::compare_with_commit(&commit, seeds, rounds)?
        }
        Task::BenchEvents { seeds, rounds, against: None } => events::run(seeds, rounds)?,
        Task::BenchLoad { against, rounds } => load::compare_with_commit(&against, rounds)?,
        Task::BenchRecording { arguments } => {
            native::run_script("bench/node/recording.mjs", &arguments, native::release_binary)?
        }
        Task::BenchPeers { arguments } => peers::bench_native(&arguments)?,
        Task::BenchPeersWasm { rounds } => peers::bench_wasm(rounds)?,
        Task::BenchNode { arguments } => native::run_bench("bench-node", &arguments)?,
        Task::BenchFederation { arguments } => native::run_federation_bench(&arguments)?,
        Task::BenchLinks { arguments } => {
            native::run_script("bench/node/slow-links/main.mjs", &arguments, native::release_binary)?
        }
        Task::BenchLogs { arguments } => {
            native::run_script("analyzer/bench/speed.mjs", &arguments, native::release_binary)?
        }
        Task::EtcdCauses { arguments } => {
            native::run_script("analyzer/bench/causes.mjs", &arguments, native::sweep_binary)?
        }
        Task::ValidateTraces { arguments } => native::validate_traces(&arguments)?,
        Task::Chaos { arguments } => native::run_chaos(&arguments)?,
        Task::Faults(faults) => faults.run()?,
        #[cfg(feature = "run")]
        Task::Run { pages, serve } => return run::serve(pages, &serve),
        Task::Step { name } => gate::run_step(&name)?,
        Task::Supervise { nice, command } => return gate::supervise(&command, nice),
        Task::Test { steps } => return gate::run(&steps),
    }
    Ok(ExitCode::SUCCESS)
}
