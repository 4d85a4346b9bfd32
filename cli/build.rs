//! Computes the engine digest: a hash of the sources that determine the run for a given seed.
//!
//! The crate version does not distinguish commits, and a hash of the binary would differ between platforms.

use std::hash::Hasher as _;
use std::{fs, io};

use siphasher::sip::SipHasher13;
use walkdir::WalkDir;

const ENGINE_CRATES: [&str; 10] = [
    "core",
    "core/base",
    "core/bft",
    "core/hotstuff",
    "core/hybrid",
    "core/machine",
    "core/paxos",
    "core/pbft",
    "core/raft",
    "lab/sim",
];

fn main() -> io::Result<()> {
    let mut digest = SipHasher13::new();
    for name in ENGINE_CRATES {
        let dir = format!("../{name}/src");
        println!("cargo::rerun-if-changed={dir}");
        for entry in WalkDir::new(dir).sort_by_file_name() {
            let entry = entry?;
            if entry.file_type().is_file() && entry.path().extension().is_some_and(|extension| extension == "rs") {
                // Normalize line endings, which may differ between checkouts.
                digest.write(fs::read_to_string(entry.path())?.replace('\r', "").as_bytes());
            }
        }
    }
    println!("cargo::rustc-env=ENGINE_DIGEST={:016x}", digest.finish());
    Ok(())
}
