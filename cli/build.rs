//! Computes the engine's digest: a hash of the sources that decide what a seed does.
//!
//! The version cannot tell two commits apart, and a hash of the binary differs between platforms.

use std::hash::Hasher as _;
use std::{fs, io};

use siphasher::sip::SipHasher13;
use walkdir::WalkDir;

fn main() -> io::Result<()> {
    let mut digest = SipHasher13::new();
    for folder in ["../core/src", "../lab/src"] {
        println!("cargo::rerun-if-changed={folder}");
        for entry in WalkDir::new(folder).sort_by_file_name() {
            let entry = entry?;
            if entry.file_type().is_file() && entry.path().extension().is_some_and(|end| end == "rs") {
                // A checkout may have other line ends.
                digest.write(fs::read_to_string(entry.path())?.replace('\r', "").as_bytes());
            }
        }
    }
    println!("cargo::rustc-env=ENGINE_DIGEST={:016x}", digest.finish());
    Ok(())
}
