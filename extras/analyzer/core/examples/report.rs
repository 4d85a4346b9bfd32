//! Prints the report for the given log files: `report [--json | --report] FILE…`.

use std::fs::File;
use std::io::{Read, Write};

use quorumscope_analysis::{LogReader, report};

const CHUNK_BYTES: usize = 64 << 10;

fn main() -> std::io::Result<()> {
    let (flags, paths): (Vec<String>, Vec<String>) = std::env::args().skip(1).partition(|arg| arg.starts_with("--"));
    let mut reader = LogReader::default();
    let mut chunk = vec![0; CHUNK_BYTES];
    for path in paths {
        reader.begin_file(&path);
        let mut file = File::open(path)?;
        while let length @ 1.. = file.read(&mut chunk)? {
            reader.push(&chunk[..length]);
        }
    }

    let analysis = reader.finish();
    let output = match flags.first().map(String::as_str) {
        Some("--json") => serde_json::to_string(&analysis)?,
        Some("--report") => report::markdown(&analysis),
        _ => report::text(&analysis),
    };
    std::io::stdout().write_all(output.as_bytes())
}
