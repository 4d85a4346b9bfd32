//! `quorumscope serve` as a separate executable, for `./run`.

use std::process::ExitCode;

use clap::{Args as _, Command};
use quorumscope_cli_system::{number, usage};
use quorumscope_serve::serve::{self, Serve};

fn main() -> ExitCode {
    let program = Serve::augment_args(Command::new("serve").bin_name("quorumscope serve"));
    match usage::parse(number::with_negative_numbers(program)) {
        Ok(arguments) => serve::run(&arguments),
        Err(code) => code,
    }
}
