//! Prints the report for the given log files: `report [--json | --report] FILE…`.

use std::fs::File;
use std::io::{Read, Write};

use quorumscope_analysis::{LogReader, report};

const CHUNK_BYTES: usize = 64 << 10;

fn main() -> std::io::Result<()> {
    let (flags, files): (Vec<String>, Vec<String>) = std::env::args().skip(1).partition(|arg| arg.starts_with("--"));
    let mut logs = LogReader::default();
    let mut chunk = vec![0; CHUNK_BYTES];
    for name in files {
        logs.begin_file(&name);
        let mut file = File::open(name)?;
        while let length @ 1.. = file.read(&mut chunk)? {
            logs.push(&chunk[..length]);
        }
    }
    let analysis = logs.finish();
    let output = match flags.first().map(String::as_str) {
        Some("--json") => serde_json::to_string(&analysis)?,
        Some("--report") => report::markdown(&analysis),
        _ => report::text(&analysis),
    };
    std::io::stdout().write_all(output.as_bytes())
}
