//! Generates the tables of lesson pages and of challenge ids, so that a lookup by name does not embed their texts.

use std::error::Error;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{env, fs};

use quorumscope_lesson::Lesson;

/// The directories of the built-in scenarios. A scenario's id is its file stem.
const SCENARIO_DIRECTORIES: [&str; 2] = ["../scenarios", "../../../scenarios"];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=build.rs");
    let output_dir = PathBuf::from(env::var("OUT_DIR")?);

    let mut rows = String::new();
    for file in toml_files("../lessons")? {
        rows += &page_rows(&file).map_err(|error| format!("{}: {error}", file.display()))?;
    }
    fs::write(output_dir.join("pages.rs"), format!("&[{rows}]"))?;

    let challenge_files = toml_files("../challenges")?;
    let challenge_ids: Vec<_> = challenge_files.iter().filter_map(|file| file.file_stem()?.to_str()).collect();
    fs::write(output_dir.join("challenges.rs"), format!("&{challenge_ids:?}"))?;
    Ok(())
}

/// Returns the TOML files in `dir`, sorted.
fn toml_files(dir: &str) -> Result<Vec<PathBuf>, Box<dyn Error>> {
    println!("cargo::rerun-if-changed={dir}");
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "toml") {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

fn read_scenario(id: &str) -> Result<String, String> {
    let mut candidates = SCENARIO_DIRECTORIES.iter().map(|dir| format!("{dir}/{id}.toml"));
    let Some(file) = candidates.find(|file| Path::new(file).exists()) else {
        return Err(format!("unknown scenario {id}"));
    };
    println!("cargo::rerun-if-changed={file}");
    fs::read_to_string(file).map_err(|error| error.to_string())
}

/// Returns a `NamedRun` expression for each page of the lesson in `file`.
fn page_rows(file: &Path) -> Result<String, Box<dyn Error>> {
    let id = file.file_stem().unwrap_or_default().to_string_lossy();
    let lesson = Lesson::read(&fs::read_to_string(file)?)?;
    let mut rows = String::new();
    for (number, page) in (1..).zip(&lesson.pages) {
        let mut toml = lesson.script(page, &read_scenario)?.text;
        for event in page.events.iter().filter(|event| !event.statement.is_empty()) {
            let time = event.at.as_ref().map_or("", |at| &at.text);
            writeln!(toml, "#: {time} {}", event.statement)?;
        }

        let show: Vec<_> = page.show.iter().map(|name| &name.text).collect();
        let start = &page.at.text;
        let end = page.until.as_ref().map_or("", |until| &until.text);
        writeln!(
            rows,
            "NamedRun {{ id: {id:?}, page: Some({number}), toml: {toml:?}, paper_view: None, key_moment_ms: 0, time_range: [{start:?}, {end:?}], show: &{show:?} }},"
        )?;
    }
    Ok(rows)
}
