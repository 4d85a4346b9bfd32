//! How much does a browser download?
//!
//! Every file of the page counts, compressed with brotli at the highest level,
//! as a server that cares would send it.

use crate::page::TRACES;
use crate::place;
use anyhow::{Result, bail};
use std::fs;
use std::path::Path;
use std::process::Command;

/// What opens the page, brotli: it must be there at once over a slow line. Of 850,000 bytes in all, 18,000 are script
/// and style, and a quarter of the module is the four protocols. Lessons that go on, a board for a lecture hall, disks
/// that hang, and answers to "why" took the last 100,000. What more it learns has to earn its place.
pub const BUDGET_BYTES: u64 = 860_000;

/// What reads and writes trace files, brotli: it is fetched with the first of them. Five protocols take 229,900.
const TRACES_BYTES: u64 = 232_000;

/// Prints a file's three sizes. Node has both compressors, so the build does not compile them.
const COMPRESS: &str = "const raw = fs.readFileSync(process.argv[1]);
    JSON.stringify([raw, zlib.gzipSync(raw, { level: 9 }), zlib.brotliCompressSync(raw)].map(bytes => bytes.length))";

/// One file's sizes in bytes.
pub struct Sizes {
    name: String,
    raw: u64,
    gzip: u64,
    brotli: u64,
}

/// Measures every file below `folder`, in the order of their names.
pub fn measure(folder: &Path) -> Result<Vec<Sizes>> {
    let mut found = Vec::new();
    visit(folder, "", &mut found)?;
    found.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(found)
}

fn visit(folder: &Path, prefix: &str, found: &mut Vec<Sizes>) -> Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
        if entry.file_type()?.is_dir() {
            visit(&entry.path(), &format!("{name}/"), found)?;
            continue;
        }
        let printed = place::output(Command::new("node").args(["--print", COMPRESS]).arg(entry.path()))?;
        let [raw, gzip, brotli] = serde_json::from_slice(&printed)?;
        found.push(Sizes { name, raw, gzip, brotli });
    }
    Ok(())
}

/// Prints a table with a total.
pub fn print(sizes: &[Sizes]) {
    eprintln!("{:<40} {:>10} {:>10} {:>10}", "bytes", "raw", "gzip", "brotli");
    for file in sizes {
        eprintln!("{:<40} {:>10} {:>10} {:>10}", file.name, file.raw, file.gzip, file.brotli);
    }
    let sum = |part: fn(&Sizes) -> u64| sizes.iter().map(part).sum::<u64>();
    eprintln!("{:<40} {:>10} {:>10} {:>10}", "all", sum(|f| f.raw), sum(|f| f.gzip), sum(|f| f.brotli));
}

/// Fails if the files that open the page are larger than the budget, or those that read traces.
pub fn check(sizes: &[Sizes]) -> Result<()> {
    let (traces, page): (Vec<_>, Vec<_>) = sizes.iter().partition(|file| file.name.starts_with(TRACES));
    for (what, files, budget) in [("page", page, BUDGET_BYTES), ("part that reads traces", traces, TRACES_BYTES)] {
        let all: u64 = files.iter().map(|file| file.brotli).sum();
        if all > budget {
            bail!("the {what} has {all} bytes in brotli, {} over its budget of {budget}", all - budget);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_over_its_budget_is_refused() {
        let page = |brotli| [Sizes { name: "a".into(), raw: 0, gzip: 0, brotli }];
        assert!(check(&page(BUDGET_BYTES)).is_ok());
        assert!(check(&page(BUDGET_BYTES + 1)).is_err());
    }
}
